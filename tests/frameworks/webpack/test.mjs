import assert from "node:assert/strict";
import { test } from "node:test";
import { LibraryFixture } from "../libraries.mjs";

const fixture = new LibraryFixture("webpack");

test("a bundle builds without the optional packages, and publishes", () => {
  assert.deepEqual(fixture.run(["node", "build.cjs"]), []);
  fixture.run(["node", "dist/main.js"], fixture.connection);
  assert.equal(fixture.ctl("queue", "show", "demo").messages, 1);
});
