// Runs each recipe of docs/guides/recipes.md as it is printed, and checks what its text promises.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, globSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { text } from "node:stream/consumers";
import { test } from "node:test";
import { root, until } from "../lib/harness.mjs";
import { startPostgres } from "../lib/postgres.mjs";
import { Reader } from "../lib/transcript.mjs";

/** @typedef {import("node:test").TestContext} Context */

const PAGE = readFileSync(join(root, "docs/guides/recipes.md"), "utf8");
const BLOCK = /^```(\w+)\n(.*?)^```$/gms;
const CLOSE_TIMEOUT_SECS = 10;
const RETRY_AFTER_SECS = 2;

/** @type {Reader} */
let reader;
/** The requests that the provider and the customers' endpoints have received. @type {{path?: string, body: string, atMs: number}[]} */
const calls = [];

/** @type {(condition: () => unknown) => Promise<unknown>} */
const eventually = (condition) => until(condition, 60000, 100);
/** @type {(path: string) => typeof calls} */
const callsOf = (path) => calls.filter((call) => call.path === path);
/** @type {(command: string) => Promise<string>} */
const output = async (command) => (await reader.run(command)).join("\n");
/** @type {(name: string) => Promise<Record<string, number>>} */
const show = async (name) => JSON.parse(await output(`holdfastctl queue show ${name} --json`));
/** @type {(queue: string, count: number) => Promise<string[]>} */
const take = (queue, count) => reader.run(`holdfastctl sub ${queue} --count ${count} --timeout 60`);

/**
 * Starts a program that is killed at the end of the test.
 * @param {Context} t
 * @param {string[]} command
 * @param {Record<string, string>} [env]
 */
function start(t, [name, ...args], env) {
  const child = spawn(name, args, { cwd: reader.home, env: { ...reader.env, ...env } });
  const worker = {
    child,
    lines: /** @type {string[]} */ ([]),
    errors: text(child.stderr),
    closed: once(child, "close"),
  };
  createInterface(child.stdout).on("line", (line) => worker.lines.push(line));
  t.after(() => (child.kill("SIGKILL"), worker.closed));
  return worker;
}

/** @param {Context} t */
async function startEndpoints(t) {
  const server = createServer(async (request, response) => {
    calls.push({ path: request.url, body: await text(request), atMs: performance.now() });
    if (request.url === "/provider" && callsOf("/provider").length === 1)
      response.writeHead(429, { "Retry-After": RETRY_AFTER_SECS });
    else response.writeHead(request.url === "/dead" ? 503 : 200);
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return `http://127.0.0.1:${/** @type {import("node:net").AddressInfo} */ (server.address()).port}`;
}

/**
 * The check of each recipe. `blocks` has the code of its section by language, and its programs are saved.
 * @type {Record<string, (t: Context, blocks: Record<string, string>) => Promise<void>>}
 */
const CHECKS = {
  async "Let customers take turns"(t, { sh }) {
    await reader.run(sh);
    await reader.run("seq 50 | holdfastctl pub exports - --key acme; holdfastctl pub exports small --key bolt");
    const worker = start(t, ["holdfastctl", "sub", "exports", "--count", "2"]);
    await worker.closed;
    assert.deepEqual(worker.lines, ["annual report", "small"]);
  },

  async "Cancel a running job"(t, { sh }) {
    const worker = start(t, ["python3", "export.py"]);
    await eventually(() => worker.lines.filter((line) => line.endsWith(" step 3")).length >= 3);
    assert.equal((await show("exports")).unacknowledged, 3, "the customer exceeds its limit");
    await reader.run("holdfastctl pub exports long --key bolt --job-id export-7");
    await eventually(() => worker.lines.includes("long step 0"));
    await reader.run(sh);
    await eventually(() => worker.lines.includes("long ended"));
    assert.equal(worker.lines.filter((line) => line.endsWith(" ended")).length, 1);
  },

  async "Deploy workers with long jobs"(t, { yaml }) {
    /** @type {(pattern: RegExp, code: string) => string} */
    const find = (pattern, code) => pattern.exec(code)?.[1] ?? assert.fail(`no ${pattern}`);
    const graceSecs = Number(find(/grace_period=(\d+)/, PAGE));
    assert.ok(Number(find(/terminationGracePeriodSeconds: (\d+)/, yaml)) > graceSecs + CLOSE_TIMEOUT_SECS);
    await reader.run("holdfastctl queue delete exports --yes; holdfastctl queue declare exports key-mode=fair");
    await reader.run("holdfastctl pub exports short");
    const worker = start(t, find(/command: \[(.*)\]/, yaml).split(", "));
    await eventually(() => worker.lines.length > 0);
    worker.child.kill("SIGTERM");
    assert.deepEqual(await worker.closed, [0, null]);
    assert.ok(worker.lines.includes("short step 19"));
    assert.equal((await show("exports")).messages, 0);
  },

  async Debounce(t) {
    await reader.run("for record in rec-7 rec-8 rec-7 rec-7; do python3 changed.py $record; done");
    assert.equal((await show("search")).messages, 2);
    const worker = start(t, ["holdfastctl", "sub", "search", "--no-ack"]);
    await eventually(() => worker.lines.length === 2);
    await reader.run("python3 changed.py rec-7");
    await eventually(() => worker.lines.length === 3);
    assert.deepEqual(worker.lines, ["rec-8", "rec-7", "rec-7"]);
    worker.child.kill("SIGTERM");
    await worker.closed;
    await reader.run("holdfastctl msg purge search --yes");
    copyFileSync(join(root, "tests/e2e/jobs/debounce.py"), join(reader.home, "debounce.py"));
    const { lines, errors, closed } = start(t, ["python3", "debounce.py"]);
    assert.deepEqual(await closed, [0, null], await errors);
    assert.deepEqual(lines, ["100 of 100 records have their last version, 0 overlaps"]);
  },

  async "Hold a queue after a 429"(t) {
    await reader.run("holdfastctl queue declare translations; holdfastctl pub translations first");
    start(t, ["python3", "translate.py"]);
    await eventually(async () => callsOf("/provider").length > 0 && (await show("translations")).unacknowledged === 0);
    await reader.run("seq 20 | holdfastctl pub translations -");
    await eventually(async () => (await show("translations")).messages === 0);
    const [refused, next, ...rest] = callsOf("/provider");
    assert.ok(next.atMs - refused.atMs > 1000 * RETRY_AFTER_SECS - 100, "a call has ignored Retry-After");
    assert.equal(rest.length, 20);
  },

  async "Send webhooks with a deadline"(t, { sh }) {
    await reader.run(
      `${sh}seq 100 | holdfastctl pub webhooks - --key dead; seq 3 | holdfastctl pub webhooks - --key acme`,
    );
    const today = start(t, ["python3", "webhooks.py"]);
    await eventually(() => callsOf("/dead").length >= 2 && callsOf("/acme").length === 3);
    today.child.kill("SIGTERM");
    await today.closed;
    const bodiesOf = (/** @type {string} */ path) => callsOf(path).map(({ body }) => Number(body));
    assert.deepEqual(bodiesOf("/acme"), [1, 2, 3]);
    assert.deepEqual([...new Set(bodiesOf("/dead"))], [1]);
    const before = callsOf("/dead").length;
    const [library] = globSync("/usr/lib/*/faketime/libfaketimeMT.so.1");
    start(t, ["python3", "webhooks.py"], { LD_PRELOAD: library, FAKETIME: "+25h", FAKETIME_DONT_FAKE_MONOTONIC: "1" });
    await eventually(async () => (await show("webhooks")).dead_letter === 100);
    assert.equal(callsOf("/dead").length, before + 100);
  },

  async "Fan out and join"(t, { sh }) {
    await reader.run(sh);
    for (const id of ["whole", "torn"])
      await reader.run(`holdfastctl pub documents '{"id":"${id}","pages":12}' --key ${id}`);
    start(t, ["python3", "pipeline.py"]);
    const results = (await take("finished", 2)).map((line) => JSON.parse(line));
    assert.deepEqual(Object.fromEntries(results.map(({ id, failed }) => [id, failed])), { whole: 0, torn: 1 });
    await eventually(async () => (await show("pages")).messages + (await show("failed-pages")).messages === 0);
    assert.equal((await show("finished")).messages, 0);
  },

  async "Publish from a database transaction"(t, { sh }) {
    /** @type {(statements: string) => Promise<string>} */
    const sql = (statements) => output(`psql -Atq -v ON_ERROR_STOP=1 <<'SQL'\n${statements}\nSQL`);
    await reader.run(sh);
    // The trigger fails the relay's commit, which follows its publishes.
    await sql(`BEGIN; INSERT INTO outbox (body) VALUES ('{"rolled": "back"}'); ROLLBACK;
      INSERT INTO outbox (body) SELECT jsonb_build_object('n', n) FROM generate_series(1, 600) n;
      CREATE FUNCTION crash() RETURNS trigger LANGUAGE plpgsql AS 'BEGIN RAISE ''no commit''; END';
      CREATE CONSTRAINT TRIGGER crash AFTER DELETE ON outbox INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION crash();`);
    assert.match(await start(t, ["python3", "relay.py"]).errors, /no commit/);
    assert.equal((await show("orders")).messages, 500);
    await sql("DROP TRIGGER crash ON outbox");
    start(t, ["python3", "relay.py"]);
    await eventually(async () => (await sql("SELECT count(*) FROM outbox")) === "0");
    assert.equal((await show("orders")).messages, 601);
    assert.deepEqual(
      (await take("orders", 601)).map((line) => JSON.parse(line)),
      [{ email: "ada@example.org" }, ...Array.from({ length: 600 }, (_, i) => ({ n: i + 1 }))],
    );
  },

  async "Publish with curl"(_, { sh }) {
    assert.match(await output(sh), /<MessageId>/);
    assert.match(await output("holdfastctl msg search --queue exports --filter key=acme --json"), /sales & costs/);
  },
};

test("the page of recipes", async (t) => {
  const sections = PAGE.split(/^## /m).slice(1);
  assert.deepEqual(
    sections.map((section) => section.split("\n")[0]),
    Object.keys(CHECKS),
  );
  reader = new Reader(t);
  await reader.startDevNode();
  Object.assign(reader.env, startPostgres(t), { TEST_HTTP_URL: await startEndpoints(t), no_proxy: "*" });
  copyFileSync(join(root, "tests/e2e/jobs/recipes_app.py"), join(reader.home, "app.py"));
  for (const section of sections) {
    const [heading] = section.split("\n");
    const blocks = Object.fromEntries([...section.matchAll(BLOCK)].map(([, language, code]) => [language, code]));
    if (blocks.python) writeFileSync(join(reader.home, blocks.python.split(/\s/)[1]), blocks.python);
    await t.test(heading, (context) => CHECKS[heading](context, blocks));
  }
});
