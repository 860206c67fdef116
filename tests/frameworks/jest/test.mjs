import assert from "node:assert/strict";
import { test } from "node:test";
import { LibraryFixture } from "../libraries.mjs";
import { codeBlocks } from "../support.mjs";

const fixture = new LibraryFixture("jest");
const passedTests = (file, env) => JSON.parse(fixture.run(["npx", "jest", "--json", file], env)[0]).numPassedTests;

test("the README's test of a handler passes without any configuration or cluster", () => {
  fixture.write("greet.test.js", codeBlocks("src/client/js/README.md", "Test a handler", "js")[0]);
  assert.equal(passedTests("greet.test.js"), 1);
});

test("a test can publish and consume", () => {
  assert.equal(passedTests("client.test.js", fixture.connection), 1);
});
