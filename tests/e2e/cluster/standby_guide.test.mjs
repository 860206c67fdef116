// Follows docs/operations/standby.md, and compares the output with that on the page.
import { test } from "node:test";
import { freeBase } from "../lib/harness.mjs";
import { Reader } from "../lib/transcript.mjs";

const DEFAULT_BASE_PORT = 9443;

test("a team adds, rehearses, fails over, rescues and fails back as the guide says", async (t) => {
  const base = await freeBase();
  const reader = new Reader(t);
  const printedTime = () => /--since (\S+)/.exec(reader.printed.join("\n"))[1];
  await reader.follow("docs/operations/standby.md", (command) =>
    command
      .replace("local-cluster up", `$& --base-port ${base} --set election-timeout-ms=4000 --set drain-secs=0`)
      .replace("9452", 9452 - DEFAULT_BASE_PORT + base)
      .replace(/(?<=--since )\S+/, printedTime),
  );
});
