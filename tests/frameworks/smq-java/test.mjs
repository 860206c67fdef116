import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("smq-java");

for (const version of ["default", "V4"]) {
  test(`Alibaba's Java SDK performs every queue operation with the ${version} signature`, () => {
    assert.equal(fixture.run(fixture.java("Queues", version)).at(-1), "passed");
  });
}
