// Runs the programs of README.md, and follows the guides that show their commands with the output, as a new user would.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { homedir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { root } from "../lib/harness.mjs";
import { Reader } from "../lib/transcript.mjs";

const DEFAULT_PORT = 9443;

const readPage = (page) => readFileSync(join(root, page), "utf8");

/** Returns the code of a page's blocks in one language. */
const blocksOf = (page, language) =>
  [...readPage(page).matchAll(/^```(\w+)\n(.*?)^```$/gms)].flatMap(([, name, code]) => (name === language ? code : []));

const isPortFree = (port) =>
  new Promise((resolve) => {
    const server = createServer().on("error", () => resolve(false));
    server.listen(port, "127.0.0.1", () => server.close(() => resolve(true)));
  });

/** Returns a reader who has started a development node, and has saved a program under the name. */
async function readerWith(t, name, code) {
  const reader = new Reader(t);
  writeFileSync(join(reader.home, name), code);
  await reader.startDevNode();
  return reader;
}

test("the tutorial and the console repeat the installation commands of the libraries' READMEs", () => {
  for (const library of ["js", "python"]) {
    const command = blocksOf(`src/client/${library}/README.md`, "sh")[0].trim().split("\n").at(-1).split(/\s+#/)[0];
    for (const file of ["docs/tutorial/README.md", "src/console/snippets.js"])
      assert.ok(readPage(file).includes(command), `${file} lacks: ${command}`);
  }
});

test("the commands of Getting started print what the page shows", async (t) => {
  if (!(await isPortFree(DEFAULT_PORT))) return t.skip(`the page needs port ${DEFAULT_PORT}, which is in use`);
  const reader = new Reader(t);
  reader.cwd = root;
  // The real cache directory holds the Raft library, so deploy/quickstart finds the existing build up to date.
  reader.env.XDG_CACHE_HOME ??= join(homedir(), ".cache");
  // The programs of this build take the place of the download.
  await reader.follow("docs/getting-started.md", (command) => (command.startsWith("curl ") ? "" : command));
});

test("the application key of the installation guide runs the README's program", async (t) => {
  const [, createKey] = /^\$ (holdfastctl key create .*)$/m.exec(readPage("docs/operations/install.md"));
  const exitAtOutput = "console.log = (job) => process.stdout.write(job.to, () => process.exit());\n";
  const reader = await readerWith(t, "emails.mjs", exitAtOutput + blocksOf("README.md", "javascript")[0]);
  const printed = await reader.run(`export "$(${createKey} | tail -n 1)"; timeout 120 node emails.mjs`);
  assert.deepEqual(printed, ["ada@example.org"]);
});

test("the README's Celery program runs its task with only a broker URL", async (t) => {
  const reader = await readerWith(t, "emails.py", blocksOf("README.md", "python")[0]);
  await reader.run(`
    CELERY_BROKER_URL=$AMQP_URL timeout 120 python3 emails.py >worker.log 2>&1 &
    worker=$!
    trap 'kill $worker; wait; cat worker.log' EXIT
    until grep -qs "sending to ada@example.org" worker.log; do kill -0 $worker; sleep 0.2; done`);
});

test("the README's boto3 program receives its message", async (t) => {
  const reader = await readerWith(t, "emails.py", blocksOf("README.md", "python")[1]);
  assert.deepEqual(await reader.run("timeout 120 python3 emails.py"), ["ada@example.org"]);
});

for (const guide of ["dead-letters", "jobs", "topics-and-replay"])
  test(`the commands of the guide ${guide} print what it shows`, async (t) => {
    const reader = new Reader(t);
    await reader.startDevNode();
    await reader.follow(`docs/guides/${guide}.md`);
  });
