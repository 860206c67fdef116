// Tests starting, watching, listing and cancelling tasks with holdfastctl, across failovers and restarts.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { after, before, test } from "node:test";
import { Cluster, program, until } from "../lib/harness.mjs";

const COUNT = 200;
let cluster;

/** Runs holdfastctl on a node and returns its exit code and output. */
function ctl(id, ...args) {
  const { socket } = cluster.info.nodes.find((n) => n.id === id);
  return new Promise((done) =>
    execFile(program("ctl", "holdfastctl"), [...args, "--socket", socket], (error, out, err) =>
      done({ code: error?.code ?? 0, out, err }),
    ),
  );
}
async function json(id, ...args) {
  const r = await ctl(id, ...args, "--json");
  assert.equal(r.code, 0, r.err);
  return JSON.parse(r.out);
}
const messages = async (queue) => (await json(1, "queue", "list")).queues.find((q) => q.queue === queue).messages;

before(
  async () => {
    cluster = await Cluster.up({ nodes: 3 });
    await cluster.waitLeader();
    await json(1, "queue", "create", "dlq");
    await json(1, "queue", "set", "demo", "dead-letter-queue=dlq");
    const [publisher, admin] = [await cluster.publisher(), await cluster.admin()];
    for (let i = 0; i < COUNT; i++)
      await admin.ask({ cmd: "movetodlq", id: (await publisher.ask({ body: `job ${i}`, durability: 1 })).id });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

test("a task is listed, blocks a second task, survives a restart of all nodes and can be cancelled", async () => {
  const { task: run, state, total } = await json(1, "msg", "move", "--queue", "dlq", "--rate", "1", "--no-wait");
  assert.deepEqual([state, total], ["running", COUNT]);
  assert.match((await ctl(2, "task", "list")).out, new RegExp(`${run} +dlq +move +running`));
  assert.match((await ctl(3, "msg", "move", "--queue", "dlq")).err, /a move of queue dlq is already running/);
  for (const verb of ["kill", "start"]) for (const id of ["1", "2", "3"]) cluster.run(verb, id);
  const moved = async (id = 1) => JSON.parse((await ctl(id, "task", "show", run, "--json")).out).moved;
  for (const id of [1, 2, 3]) await until(async () => (await moved(id)) >= 0);
  const atRestart = await moved();
  await until(async () => (await moved()) > atRestart);
  const watching = ctl(2, "task", "watch", run);
  const cancelled = await json(3, "task", "cancel", run);
  assert.deepEqual([await messages("demo"), await messages("dlq")], [cancelled.moved, COUNT - cancelled.moved]);
  assert.equal((await watching).code, 1);
  assert.match((await watching).err, /cancelled: \d+ of 200 messages of queue dlq moved/);
  assert.match((await ctl(1, "task", "cancel", run)).err, /has already ended: cancelled/);
});

test("a command that waits for a task completes despite a failover", async () => {
  const leader = await cluster.waitLeader();
  const other = 1 + (leader % 3);
  const [before, left] = [await messages("demo"), await messages("dlq")];
  const waiting = json(other, "msg", "move", "--queue", "dlq", "--rate", "100");
  await until(async () => (await messages("demo")) > before + 20);
  cluster.run("kill", String(leader));
  const end = await waiting;
  assert.deepEqual([end.state, end.moved], ["finished", left]);
  cluster.run("start", String(leader));
  await until(async () => (await ctl(1, "task", "list")).code === 0);
  assert.deepEqual([await messages("demo"), await messages("dlq")], [COUNT, 0]);
});

test("the dry run of a move counts the messages and moves none", async () => {
  const dryRun = (...words) => json(1, "msg", "move", "--queue", "demo", "--to", "dlq", "--dry-run", ...words);
  const { as_of, ...counted } = await dryRun();
  assert.equal(typeof as_of, "string");
  assert.deepEqual(counted, { queue: "demo", to: "dlq", moved: COUNT, remaining: 0, dry_run: true });
  assert.equal((await dryRun("--count", "7")).moved, 7);
  assert.equal((await dryRun("--filter", "match=job 19")).moved, 11);
  assert.deepEqual([await messages("demo"), await messages("dlq")], [COUNT, 0]);
});

test("invalid task commands fail with an explanation", async () => {
  for (const [code, text, ...args] of [
    [1, /failed: 0 of 200 .* not dead letters/, "msg", "move", "--queue", "demo"],
    [4, /no other queue 'none'/, "msg", "move", "--queue", "demo", "--to", "none"],
    [4, /no other queue 'demo'/, "msg", "move", "--queue", "demo", "--to", "demo", "--dry-run"],
    [2, /requires --to/, "msg", "move", "--queue", "dlq", "--dry-run"],
    [2, /require --all/, "dlq", "redrive", "--queue", "demo", "--count", "1", "--rate", "5"],
    [2, /not a valid task id/, "task", "watch", "7"],
    [4, /no such task/, "task", "cancel", "01a1c09f-62da-7000-a30b-0817c9a42e3f"],
  ]) {
    const r = await ctl(1, ...args);
    assert.match(r.err, text);
    assert.equal(r.code, code, r.err);
  }
});
