import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("smq-python");

test("Alibaba's Python SDK performs every queue operation", () => {
  assert.equal(fixture.run(["venv/bin/python", "queues.py"]).at(-1), "passed");
});
