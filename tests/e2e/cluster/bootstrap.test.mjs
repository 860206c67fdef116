// Tests auto-init: the first start without `data init`, and the return of nodes that have lost their data directories.
// The tests share one cluster and run in order.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, readdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, printed, program, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const ALL = [1, 2, 3];
const JOBS = 20;
const t = new Topics();
const running = new Map();
const nodeOf = (id) => t.cluster.info.nodes[id - 1];
const config = (id) => join(nodeOf(id).dir, "holdfast.conf");
const data = (id, ...names) => join(nodeOf(id).dir, "data", ...names);
const files = (id, store) =>
  existsSync(data(id, store)) ? readdirSync(data(id, store), { recursive: true }).sort() : [];
const status = (id) => t.cluster.ctl(id, "cluster", "status");
const logOf = (id) => running.get(id).log;

const env = { ...process.env, HOLDFAST_AUTO_INIT: "yes" };

/** Starts a node directly, because local-cluster would wait for it to become ready. */
function start(id) {
  const child = spawn(program("server", "holdfastd"), ["--config", config(id)], {
    env,
    stdio: ["ignore", "ignore", "pipe"],
  });
  child.log = "";
  child.stderr.on("data", (text) => {
    child.log += text;
  });
  child.exited = once(child, "exit");
  running.set(id, child);
}

async function kill(id) {
  running.get(id)?.kill("SIGKILL");
  await running.get(id)?.exited;
  running.delete(id);
}

async function loseVolume(id) {
  await kill(id);
  rmSync(data(id), { recursive: true });
}

async function probe(id, page) {
  const reply = await fetch(`${nodeOf(id).metrics}/${page}`, { headers: { connection: "close" } });
  return `${reply.status} ${await reply.text()}`;
}

const ready = (id) => until(async () => (await probe(id, "readyz")).startsWith("200"), 30000, 10);

/** Waits until a node explains in its log and on /readyz why it waits, and checks that it counts as alive. */
async function waits(id, reason) {
  await until(async () => reason.test(await probe(id, "readyz")) && reason.test(logOf(id)));
  assert.match(await probe(id, "readyz"), /^503/);
  assert.match(await probe(id, "livez"), /^200/);
  assert.match(await probe(id, "startupz"), /^200/);
  assert.equal(status(id).term, 0);
}

function problemOf(id) {
  try {
    return JSON.stringify(t.cluster.ctl(id, "problems"));
  } catch (error) {
    return error.stdout; // The command also fails if it lists a problem.
  }
}

async function followLeader() {
  t.node = (await until(() => [...running.keys()].find((id) => status(id).serving))) - 1;
  return t.node + 1;
}

before(
  async () => {
    // The cluster supplies only the configuration files and certificates.
    t.cluster = await Cluster.up({ set: { "resident-bytes": 2048, "election-timeout-ms": 1000 } });
    for (const id of ALL) t.cluster.run("kill", String(id));
    for (const id of ALL) rmSync(data(id), { recursive: true });
  },
  { timeout: 120000 },
);
after(async () => {
  for (const id of ALL) await kill(id);
  t.cluster?.down();
});

test("the first start waits for every member, survives a crash, and creates one cluster", async () => {
  start(1);
  start(2);
  await waits(1, /node 3 has not answered/);
  await kill(2);
  start(2);
  start(3);
  for (const id of ALL) await ready(id);
  assert.ok(ALL.filter((id) => logOf(id).includes("event=bootstrap.founded")).length >= 2);
  await followLeader();
  await until(() => t.json("queue create jobs"));
  await t.json("topic create news");
  await t.publish("jobs", Array(JOBS).fill({ body: "x".repeat(40000), durability: 2 }));
  await t.publish("news", Array(5).fill({ body: "x".repeat(40000), durability: 2 }));
  await until(() => ALL.every((id) => files(id, "backlog").length > 0 && files(id, "archive").length > 0));
});

test("a node that lost its volume waits for all members, and is ready only when it has all files", async () => {
  // After a snapshot and many entries, the node cannot rebuild the files from the leader's log.
  await t.json("topic create noise archive-max-bytes=0");
  const client = await t.client("noise", "publisher");
  for (let i = 0; i < 290; i++) await client.ask({ body: "x".repeat(60000), durability: 1 });
  await client.drop();
  await t.json("backup --queue jobs --yes", join(t.cluster.dir, "for-a-snapshot"));
  const leader = await followLeader();
  const [lost, down] = ALL.filter((id) => id !== leader);
  await kill(down);
  await loseVolume(lost);
  start(lost);
  await waits(lost, new RegExp(`node ${down} has not answered`));
  assert.match(problemOf(lost), new RegExp(`node-empty.*node ${down} has not answered`));
  start(down);
  await ready(lost);
  assert.deepEqual(files(lost, "backlog"), files(leader, "backlog"));
  await until(() => logOf(lost).includes("bootstrap.complete")); // The log can arrive after the probe's reply.
  assert.match(logOf(lost), /bootstrap\.rejoining[^]*snapshot\.restored[^]*backlog\.fetched[^]*bootstrap\.complete/);
  assert.match(logOf(lost), /archive\.fetched[^]*bootstrap\.complete/);
  assert.doesNotMatch(logOf(lost), /bootstrap\.founded/);
  assert.equal(status(lost).member, "voter");
});

test("two nodes that lost their volumes create no cluster, and follow the survivor after a recovery", async () => {
  for (const id of ALL) await kill(id);
  for (const id of [1, 2]) await loseVolume(id);
  // An operator's `data init` must not let a node skip the questions to its peers.
  execFileSync(program("ctl", "holdfastctl"), ["data", "init", "--config", config(1)], { env });
  for (const id of [1, 2]) start(id);
  await waits(1, /node 3 has not answered/);
  start(3);
  for (const id of [1, 2]) await waits(id, /cluster recover/);
  await kill(3);
  printed("cluster", "recover", "--config", config(3), "--yes");
  start(3);
  await ready(3);
  const addresses = await until(() => t.cluster.ctl(1, "cluster", "members").members.map((m) => m.address));
  for (const id of [1, 2]) t.cluster.ctl(3, "cluster", "add", String(id), addresses[id - 1]);
  for (const id of ALL) await ready(id);
  await followLeader();
  assert.equal((await t.show("jobs")).messages, JOBS);
  assert.ok(ALL.every((id) => !logOf(id).includes("event=bootstrap.founded")));
});
