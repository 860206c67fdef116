import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("smq-go");

test("Alibaba's Go SDK performs every queue operation", () => {
  assert.equal(fixture.run(["./program"]).at(-1), "passed");
});
