// The tests of the example programs, which behave alike in JavaScript and Go. run.mjs runs the files that import this
// one in build/clients/LANGUAGE, with a cluster in the environment.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, rmSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";

const { HOLDFAST_TEST_CTL, HOLDFAST_TEST_SOCKET, HOLDFAST_TEST_SHORT } = process.env;
export const long = { skip: Boolean(HOLDFAST_TEST_SHORT) };
export const ctl = (...args) =>
  JSON.parse(execFileSync(HOLDFAST_TEST_CTL, ["--json", "--socket", HOLDFAST_TEST_SOCKET, ...args]));

export async function until(condition) {
  for (const end = Date.now() + 90000; !(await condition()); await sleep(100))
    assert.ok(Date.now() < end, `timed out: ${condition}`);
}

/** Starts a program. The result collects its output, and has its exit code once it has ended. */
function start(t, [command, ...args]) {
  const child = spawn(command, args);
  const program = { child, output: "" };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (program.output += data));
  program.exit = once(child, "close").then(([code]) => code);
  t.after(() => child.kill("SIGKILL"));
  return program;
}

/** `programs` has the command of each example, and the pattern of the failure that the worker logs. */
export function testExamples(language, programs) {
  test("the README's program greets and stops at SIGINT", async (t) => {
    const program = start(t, programs.readme);
    await until(() => program.output.includes("hello Ada"));
    program.child.kill("SIGINT");
    assert.equal(await program.exit, 0);
  });

  test("the worker retries and rejects the web server's jobs, and finishes its job at SIGTERM", long, async (t) => {
    const queue = `${language}-emails`;
    const web = start(t, programs.web(queue));
    const worker = start(t, programs.worker(queue));
    await until(() => /listening on .*\n/.test(web.output));
    const url = `http://${web.output.match(/listening on (.*)/)[1]}/emails`;
    const post = async (to, headers) => {
      const response = await fetch(url, { method: "POST", body: JSON.stringify({ to }), headers });
      return { status: response.status, text: await response.text() };
    };
    assert.equal((await post(7)).status, 400);
    const first = await post("ada@example.org", { "idempotency-key": "a" });
    assert.equal(first.status, 202);
    assert.deepEqual(await post("ada@example.org", { "idempotency-key": "a" }), first);
    for (const to of ["busy@example.org", "flaky@example.org", "nobody"]) await post(to);
    await until(() => ["ada", "busy", "flaky"].every((name) => worker.output.includes(`sent to ${name}@`)));
    assert.match(worker.output, programs.loggedFailure);

    await post("last@example.org");
    await until(() => worker.output.includes("sending to last@"));
    for (const { child } of [web, worker]) child.kill("SIGTERM");
    assert.deepEqual([await web.exit, await worker.exit], [0, 0]);
    assert.match(worker.output, /sent to last@example.org/);
    const { messages, dead_letter } = ctl("queue", "show", queue);
    assert.deepEqual({ messages, dead_letter }, { messages: 1, dead_letter: 1 });
  });

  test("the web server starts without the cluster, and responds with the status 503", long, async (t) => {
    const web = start(t, ["env", "HOLDFAST_URL=wss://localhost:1", ...programs.web("unused")]);
    await until(() => /listening on .*\n/.test(web.output));
    const url = `http://${web.output.match(/listening on (.*)/)[1]}/emails`;
    assert.equal((await fetch(url, { method: "POST", body: '{"to": "ada@example.org"}' })).status, 503);
  });

  test("the outbox publishes each committed job once, also if the relay repeats its work", long, () => {
    const queue = `${language}-outbox`;
    const [command, ...options] = programs.outbox(queue, "outbox.db");
    const run = (...args) => spawnSync(command, [...options, ...args], { encoding: "utf8" });
    rmSync("outbox.db", { force: true });
    const statuses = ["a@example.org", "b@example.org", "a@example.org"].map((email) => run("register", email).status);
    assert.deepEqual(statuses, [0, 0, 1]);
    copyFileSync("outbox.db", "before.db");
    assert.equal(run("relay").stdout, "published 2 jobs\n");
    assert.equal(run("relay").stdout, "");
    copyFileSync("before.db", "outbox.db"); // This is the state after a crash between publishing and deleting.
    assert.equal(run("relay").stdout, "published 2 jobs\n");
    assert.equal(ctl("queue", "show", queue).messages, 2);
  });
}
