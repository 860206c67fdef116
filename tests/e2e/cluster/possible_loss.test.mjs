// Tests that a cluster reports each event that may have lost confirmed messages, and no ordinary restart or power cut.
import assert from "node:assert/strict";
import { cpSync, existsSync, mkdtempSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { Cluster, printed, sleep, until } from "../lib/harness.mjs";
import { readLog } from "../lib/monitoring.mjs";

const GRACE_SECS = 3;
let cluster, boots;
const each = (verb, ...ids) => ids.forEach((id) => cluster.run(verb, String(id)));
const nodeOf = (id) => cluster.info.nodes.find((n) => n.id === id);
const data = (id) => join(nodeOf(id).dir, "data");
const logged = (id) => readLog(nodeOf(id)).filter(({ event }) => event === "data.possible_loss");
const reported = () => cluster.ctl(cluster.leader(), "problems").problems.filter((p) => p.kind === "possible-loss");
const lossOf = (id) => until(() => reported().find(({ node }) => node === id));
const pathIn = (problem) => /(\/\S+\/(?:quarantine|loss)-\w+)/.exec(problem.next)[1];
const reboot = (id) => writeFileSync(join(boots, String(id)), `${Math.random()}\n`);

/** Waits until no node recovers any more, and then checks that none has reported a loss. */
async function expectNoLoss() {
  for (const id of [1, 2, 3]) await until(() => !cluster.ctl(id, "cluster", "status").recovering);
  for (const id of [1, 2, 3]) assert.deepEqual(logged(id), []);
}

async function publish(count) {
  const client = await until(() => cluster.publisher({ node: cluster.leader() - 1 }));
  for (let i = 0; i < count; i++) assert.equal((await client.ask({ body: "m", durability: 1 })).status, "Success.");
  await client.drop();
}

beforeEach(async () => {
  boots = mkdtempSync(join(tmpdir(), "holdfast-boots-"));
  [1, 2, 3].forEach(reboot);
  cluster = await Cluster.up({
    set: {
      "boot-id-file": join(boots, "{id}"),
      "recovery-grace-secs": GRACE_SECS,
      "election-timeout-ms": 1000,
      "drain-secs": 0,
    },
  });
});
afterEach(() => {
  cluster?.down();
  rmSync(boots, { recursive: true });
});

test("a stopped node quarantines the committed entries that a rollback of the others has lost", async () => {
  each("stop", 1, 2);
  for (const id of [1, 2]) cpSync(data(id), `${data(id)}.old`, { recursive: true });
  each("start", 1, 2);
  await publish(20);
  await until(() => cluster.ctl(3, "cluster", "status").applied_index > 20);
  const { term } = cluster.ctl(3, "cluster", "status");
  each("stop", 3, 1, 2);
  // A crash of the node must not make it forget the commit index of its last clean stop.
  each("start", 3);
  each("kill", 3);
  for (const id of [1, 2]) {
    rmSync(data(id), { recursive: true });
    renameSync(`${data(id)}.old`, data(id));
  }
  each("start", 1, 2);
  while (cluster.ctl(await cluster.waitLeader(), "cluster", "status").term <= term)
    await cluster.leadBy(3 - cluster.leader());
  each("start", 3);

  const problem = await lossOf(3);
  assert.equal(problem.severity, "critical");
  assert.match(problem.cause, /log in quarantine.*rolled back to a snapshot/);
  assert.ok(existsSync(join(pathIn(problem), "log")));
  assert.equal(logged(3).length, 1);

  await until(() => !cluster.ctl(3, "cluster", "status").recovering);
  for (const id of [3, 1]) {
    await cluster.leadBy(id);
    assert.deepEqual(await lossOf(3), problem);
  }
  rmSync(pathIn(problem), { recursive: true });
  await until(() => reported().length === 0);
});

test("a vote after the grace period is reported until its record is deleted, also after a restart", async () => {
  await publish(5);
  each("kill", 1, 2, 3);
  reboot(1);
  each("start", 3, 1);
  await cluster.waitLeader();
  const problem = await lossOf(1);
  assert.match(problem.cause, /recovery-grace-secs.*Unless a machine was rolled back.*durability 1/);
  assert.match(problem.text, /^Messages of durability 2 are safe, unless a machine was rolled back to a snapshot/);
  assert.match(problem.next, /^If all messages have durability 2/);
  assert.deepEqual([logged(1).length, logged(3).length], [1, 0]);
  assert.match(readFileSync(pathIn(problem), "utf8"), /^reason: after a crash/m);
  each("start", 2);
  each("stop", 1);
  each("start", 1);
  assert.deepEqual(await lossOf(1), problem);
  rmSync(pathIn(problem));
  await until(() => reported().length === 0);
});

test("a power cut is not reported, even if one machine is back long before the others", async () => {
  await publish(5);
  each("kill", 1, 2, 3);
  [1, 2, 3].forEach(reboot);
  each("start", 1);
  await sleep(1000 * (GRACE_SECS + 1));
  // The other two must not wait for each other beyond the short grace period of this test.
  for (const id of [2, 3]) {
    const file = join(nodeOf(id).dir, "holdfast.conf");
    writeFileSync(file, readFileSync(file, "utf8").replace(/(recovery-grace-secs *= *)\d+/, "$1300"));
  }
  // Node 1 hears from both before they hear from each other. It could otherwise be asked for its vote a moment too early.
  const links = () => readLog(nodeOf(1)).filter(({ event }) => event === "peer.up").length;
  const before = links();
  const starts = [cluster.command("start", "2")];
  await until(() => links() === before + 1);
  each("pause", 2);
  starts.push(cluster.command("start", "3"));
  await until(() => links() === before + 2);
  each("resume", 2);
  await Promise.all(starts);
  await publish(1);
  await expectNoLoss();
});

test("cluster recover is reported by the recovered node", async () => {
  each("stop", 1, 2, 3);
  printed("cluster", "recover", "--config", join(nodeOf(1).dir, "holdfast.conf"), "--yes");
  each("start", 1);
  const problem = await until(() => cluster.ctl(1, "problems").problems.find((p) => p.kind === "possible-loss"));
  assert.match(problem.cause, /'cluster recover' made this node the only member, with the log entries up to \d+/);
  assert.match(problem.text, /^Confirmed messages may be missing/);
  assert.equal(logged(1).length, 1);
  rmSync(pathIn(problem));
  await until(() => cluster.ctl(1, "problems").problem_count === 0);
});
