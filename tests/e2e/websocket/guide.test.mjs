// Follows docs/guides/websocket.md in both languages.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { freeBase } from "../lib/harness.mjs";
import { Terminals } from "../lib/terminals.mjs";
import { Reader } from "../lib/transcript.mjs";

const basePorts = new Set();
while (basePorts.size < 2) basePorts.add(await freeBase());

describe("the WebSocket guide shows what the server sends", { concurrency: true }, () => {
  for (const [i, language] of ["python", "js"].entries())
    test(language, { timeout: 600000 }, async (t) => {
      const port = [...basePorts][i];
      const reader = new Reader(t, language);
      const terminals = new Terminals(t, reader);
      // A busy machine must not cause an election, which would resend messages.
      await reader.run(
        `local-cluster up --base-port ${port} --set election-timeout-ms=4000; eval "$(local-cluster env)"`,
      );
      const edit = (command) => command.replace("localhost:9443", `localhost:${port}`);
      await reader.follow("docs/guides/websocket.md", edit, (comment, block) => terminals.play(comment, block));

      await assert.rejects(reader.run(`HOLDFAST_ACCESS_KEY=local:wrong ${publish(language)}`), /code 107/);
      await assert.rejects(
        reader.run(`HOLDFAST_CA=~/.holdfast-local/cluster-ca.pem ${publish(language)}`),
        /certificate/,
      );
    });
});

function publish(language) {
  return language === "js" ? "node publish.mjs x" : "python3 publish.py x";
}
