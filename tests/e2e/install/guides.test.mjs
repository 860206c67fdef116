// Follows the quickstart and the guides that show their commands with the output, as a new user would.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { homedir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { freeBase, root } from "../lib/harness.mjs";
import { Reader } from "../lib/transcript.mjs";

const readPage = (page) => readFileSync(join(root, page), "utf8");

/** Returns the code of a page's blocks in one language. */
const blocksOf = (page, language) =>
  [...readPage(page).matchAll(/^```(\w+)\n(.*?)^```$/gms)].flatMap(([, name, code]) => (name === language ? code : []));

test("the tutorial and the console repeat the installation commands of the libraries' READMEs", () => {
  for (const library of ["js", "python"]) {
    const command = blocksOf(`src/client/${library}/README.md`, "sh")[0].trim().split("\n").at(-1).split(/\s+#/)[0];
    for (const file of ["docs/tutorial/README.md", "src/console/snippets.js"])
      assert.ok(readPage(file).includes(command), `${file} lacks: ${command}`);
  }
});

test("the commands with which the quickstart ends work in a shell that lacks the tools", async (t) => {
  const reader = new Reader(t);
  // The real cache directory holds the Raft library, so deploy/quickstart finds the existing build up to date.
  reader.env.XDG_CACHE_HOME ??= join(homedir(), ".cache");
  reader.env.PATH = process.env.PATH;
  const text = (await reader.run(`"${root}/deploy/quickstart" --base-port ${await freeBase()}`)).join("\n");
  const commands = [...text.matchAll(/^ {2}(?:[a-z ]+? {2,})?((?:eval|holdfastctl|local-cluster) .*)$/gm)];
  assert.ok(commands.length >= 8, text);
  for (const [, command] of commands) await reader.run(command);
  assert.ok(reader.printed.includes("text"), "the message was not received");
});

test("the application key of the installation guide runs the README's program", async (t) => {
  const [, createKey] = /^\$ (holdfastctl key create .*)$/m.exec(readPage("docs/operations/install.md"));
  const program = blocksOf("README.md", "sh").find((code) => code.includes("import holdfast"));
  const reader = new Reader(t);
  await reader.startDevNode();
  const script = `export "$(${createKey} | tail -n 1)"\n${program.replace("python", "timeout 120 python3")}`;
  assert.deepEqual(await reader.run(script), ["sending to ada@example.org"]);
});

for (const guide of ["dead-letters", "jobs", "topics-and-replay"])
  test(`the commands of the guide ${guide} print what it shows`, async (t) => {
    const reader = new Reader(t);
    await reader.startDevNode();
    await reader.follow(`docs/guides/${guide}.md`);
  });
