import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("smq-node");

test("Alibaba's Node.js SDK performs every queue operation", () => {
  assert.equal(fixture.run([process.execPath, "queues.cjs"]).at(-1), "passed");
});
