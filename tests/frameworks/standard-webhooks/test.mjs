// Follows docs/guides/http.md with each of its receivers, and with a receiver in Go.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { dirname } from "node:path";
import { test } from "node:test";
import { freeBase, program } from "../../e2e/lib/harness.mjs";
import { Fixture, codeBlocks } from "../support.mjs";

const fixture = new Fixture("standard-webhooks", { nodes: 1 });
const port = (await freeBase()) - 1000; // Below the ports of all clusters.
const block = (title, language) => codeBlocks("docs/guides/http.md", title, language)[0].replaceAll("8000", port);
const shell = (script) => ["bash", "-ec", script];

/** Returns the variables with which holdfastctl finds the cluster. */
function variables() {
  const key = fixture.cluster.info.access_key;
  return {
    PATH: `${dirname(program("ctl", "holdfastctl"))}:${process.env.PATH}`,
    HOLDFAST_URL: new URL(fixture.node.url).origin,
    HOLDFAST_ADMIN_URL: fixture.node.admin,
    HOLDFAST_CA: fixture.cluster.info.ca,
    HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
  };
}

for (const [language, command, file] of [
  ["python", ["venv/bin/python", "receiver.py"], "receiver.py"],
  ["js", ["node", "receiver.mjs"], "receiver.mjs"],
  ["go", ["./program", `127.0.0.1:${port}`]],
]) {
  test(`the ${language} library accepts the signatures, also during a rotation, and rejects another secret`, async (t) => {
    const run = (script) => fixture.run(shell(script), variables());
    const start = (script) => fixture.start(t, shell(script.replace("holdfastctl forward", "exec $&")), variables());
    const forward = block("Forward the queue", "sh");
    run(block("Write a receiver", "sh"));
    if (file) writeFileSync(`${fixture.directory}/${file}`, block("Write a receiver", language));
    const receiver = fixture.start(t, command);
    const first = start(forward);
    await receiver.waitFor('got {"user":42}');
    run(block("Call a URL on a schedule", "sh"));
    await receiver.waitFor('got {"job":"digest"}');
    run(`holdfastctl pub signups 'grüß dich' && holdfastctl pub signups --binary $'\\xff\\xfe'`);
    await receiver.waitFor("got grüß dich");
    await fixture.waitUntilEmpty("signups");
    await first.stop();

    run('echo "whsec_$(openssl rand -base64 32)" >new.key && cat new.key hook.key >both.key');
    const wrong = start(forward.replace("hook.key", "new.key"));
    await wrong.waitFor("HTTP 401");
    await wrong.stop();
    assert.equal(receiver.count('got {"user":42}'), 1);
    start(forward.replace("hook.key", "both.key"));
    await receiver.waitFor('got {"user":42}\n');
    await fixture.waitUntilEmpty("signups");
    await receiver.stop();
    run("holdfastctl queue delete signups --yes");
  });
}
