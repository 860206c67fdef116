// Follows every lesson of docs/tutorial in both languages, and compares the output with that on the page.
import assert from "node:assert/strict";
import { describe, test } from "node:test";
import { freeBase } from "../lib/harness.mjs";
import { LESSONS, Reader } from "../lib/transcript.mjs";

const basePorts = new Set();
while (basePorts.size < 2) basePorts.add(await freeBase());

// The lessons mostly wait, so both languages run at the same time.
describe("the lessons print what the tutorial shows", { concurrency: true }, () => {
  for (const [i, language] of ["python", "js"].entries())
    test(language, async (t) => {
      assert.ok(LESSONS.length >= 6);
      const reader = new Reader(t, language);
      await reader.startDevNode();
      // A busy machine must not cause further elections in the cluster of the failover lesson.
      const up = `local-cluster up --base-port ${[...basePorts][i]} --set election-timeout-ms=4000`;
      for (const lesson of LESSONS) await reader.follow(lesson, (command) => command.replace("local-cluster up", up));
    });
});
