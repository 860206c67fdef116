#!/usr/bin/env node
// The slow-disk drill, whose script mounts WORK/disk2. Each scenario has a new cluster, which node 2 leads.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { closeSync, openSync, readFileSync, readdirSync, renameSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { Connection } from "../../e2e/lib/amqp.mjs";
import { Cluster, sleep, until } from "../../e2e/lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../../e2e/lib/sqs_smq.mjs";

const [work, ...wanted] = process.argv.slice(2);
const disk = join(work, "disk2");
assert.notEqual(statSync(disk).dev, statSync(work).dev, "the drill freezes only its own file system");
process.env.LD_PRELOAD = join(work, "slowsync.so");

let cluster;
const up = async (set) => (cluster = await Cluster.up({ set: { "election-timeout-ms": 1000, ...set } }));
const inNode = (id, name) => join(cluster.dir, `node${id}`, name);
const slow = (call, rule) => writeFileSync(inNode(2, `${call}-ms`), rule);
const logOf = (id) => readFileSync(inNode(id, "log"), "utf8");

/** Publishes `count` messages, with at most `window` of them unconfirmed. */
async function publish(client, count = 1, bytes = 10, window = 1) {
  const message = { body: "x".repeat(bytes), durability: 2 };
  for (let i = 0; i < count + window; i++) {
    if (i >= window) assert.equal((await client.reply()).status, "Success.");
    if (i < count) client.send(message);
  }
}

async function consume() {
  const subscriber = await cluster.subscriber(100);
  subscriber.onFrames(({ id, body }) => body && subscriber.send({ id, ack: 1 }));
}

async function frozen() {
  await up({ "data-dir": join(work, "disk{id}", "plain") });
  const node = cluster.info.nodes[1];
  const ready = async () => (await fetch(`${node.metrics}/readyz`)).status;
  cluster.ctl(2, "queue", "create", "empty");
  const [near, far] = [await cluster.publisher({ node: 1 }), await cluster.publisher()];
  const amqp = await Connection.open(node.amqp);
  const admin = await HttpConnection.open(node.admin, { ca: cluster.ca });
  const receive = { QueueUrl: `${node.sqs}/000000000000/empty`, WaitTimeSeconds: 20 };
  const poll = HttpConnection.once(node.sqs, sqsRequest(cluster.info.access_key, "ReceiveMessage", receive));
  let ms;
  try {
    execFileSync("fsfreeze", ["-f", disk]);
    const began = Date.now();
    await publish(far);
    await Promise.race([Promise.all([near.closed, amqp.ended(), admin.closed, poll]), sleep(10000)]);
    ms = Date.now() - began;
    assert.ok(ms <= 5000, `clients were still connected after ${ms} ms`);
    assert.equal((await poll).status, 0);
    for (const url of [node.url, node.amqp, node.amqps, node.sqs, node.admin])
      await assert.rejects(HttpConnection.open(url), /ECONNREFUSED/);
    assert.equal(await ready(), 503);
    await publish(far);
  } finally {
    execFileSync("fsfreeze", ["-u", disk]);
  }
  await until(async () => (await ready()) === 200);
  await publish(await until(() => cluster.publisher({ node: 1 })));
  return `disconnected after ${ms} ms`;
}

/** A frozen follower serves its clients through the leader, until it has to store a new term. */
async function frozenFollower() {
  await up({ "data-dir": join(work, "disk{id}", "follower") });
  await cluster.leadBy(1);
  const [publisher, subscriber] = [await cluster.publisher({ node: 1 }), await cluster.subscriber(100, { node: 1 })];
  try {
    execFileSync("fsfreeze", ["-f", disk]);
    for (let count = 1; count <= 20; count++) {
      await publish(publisher);
      await until(() => subscriber.frames.filter(({ body }) => body).length === count);
      await sleep(400);
    }
    cluster.ctl(1, "cluster", "step-down");
    const closed = Promise.all([publisher.closed, subscriber.closed]);
    assert.ok(await Promise.race([closed, sleep(5000)]), "clients were still connected after 5 s");
  } finally {
    execFileSync("fsfreeze", ["-u", disk]);
  }
  return "served until the next term, and then disconnected";
}

/** Blocks the leader's core thread for 5 s, in a cluster whose other nodes cannot take over in that time. */
async function keepsClients(nodes, set) {
  cluster = await Cluster.up({ nodes, set: { "election-timeout-ms": 1000, ...set } });
  const node = (await cluster.waitLeader()) - 1;
  const client = await cluster.publisher({ node });
  const pem = inNode(node + 1, "cluster.pem");
  let published;
  renameSync(pem, `${pem}.saved`);
  execFileSync("mkfifo", [pem]);
  try {
    process.kill(cluster.pids()[node], "SIGHUP"); // The core thread blocks when it opens the pipe.
    await sleep(1000);
    published = publish(client);
    assert.ok(await Promise.race([published, sleep(4000).then(() => true)]), "the core thread was not blocked");
    assert.equal((await fetch(`${cluster.info.nodes[node].sqs}/readyz`)).status, 503);
  } finally {
    renameSync(pem, `${pem}.pipe`);
    renameSync(`${pem}.saved`, pem);
    closeSync(openSync(`${pem}.pipe`, "r+"));
  }
  await published;
  return "still connected";
}

async function leadershipMoves() {
  await until(() => /event=leader\.transfer .*reason=disk_slow/.test(logOf(2)));
  const leader = await cluster.waitLeader(2);
  // The new leader learns this from the first reply of node 2, which may wait for its disk.
  await until(() => cluster.ctl(leader, "cluster", "status").peers.find(({ id }) => id === 2).disk_slow);
  return logOf(2).match(/disk\.slow (busy_ms=\d+)/)[1];
}

async function slowWrites(call, rule, count, set) {
  await up(set);
  const publisher = await cluster.publisher();
  slow(call, rule);
  await publish(publisher, count, 30000, 4);
  return leadershipMoves();
}

async function slowerFsync(ms) {
  await up({ "snapshot-min-bytes": 16 << 20 });
  await consume();
  slow("sync", `${ms} log/`);
  await publish(await cluster.publisher(), 6000, 30000, 4);
  const [normal, slower] = [1, 2].map((id) => ({
    snapshots: logOf(id).split("snapshot.begun").length - 1,
    segments: readdirSync(inNode(id, "data/log")).length,
  }));
  const figures = JSON.stringify({ normal, slower });
  assert.ok(slower.snapshots >= normal.snapshots - 2 && slower.segments <= normal.segments + 2, figures);
  return figures;
}

const PAGED = { "resident-bytes": 1 << 20 };
const scenarios = {
  frozen,
  async "frozen-log"() {
    await up({ "log-file": join(disk, "log{id}"), "log-level": "debug" });
    const client = await cluster.publisher({ node: 1 });
    try {
      execFileSync("fsfreeze", ["-f", disk]);
      for (const pid of cluster.pids()) process.kill(pid, "SIGHUP");
      await sleep(4000);
      await publish(client);
    } finally {
      execFileSync("fsfreeze", ["-u", disk]);
    }
    return "still serving";
  },
  "frozen-follower": frozenFollower,
  "frozen-single": () => keepsClients(1),
  "frozen-pair": () => keepsClients(2),
  "frozen-patient": () => keepsClients(3, { "election-timeout-ms": 10000 }),
  async paused() {
    await up();
    const client = await cluster.publisher({ node: 1 });
    for (const pid of cluster.pids()) process.kill(pid, "SIGSTOP");
    await sleep(5000);
    for (const pid of cluster.pids()) process.kill(pid, "SIGCONT");
    await sleep(1000);
    await publish(client);
    for (const id of [1, 2, 3]) assert.doesNotMatch(logOf(id), /loop\.blocked|disk\.slow/);
    return "still connected";
  },
  marker: () => slowWrites("single", "3000 log/0", 1),
  snapshot: () => slowWrites("sync", "2000 snapshots/", 100, { "snapshot-min-bytes": 1 << 20 }),
  "backlog-write": () => slowWrites("write", "1200 backlog/", 100, PAGED),
  async "backlog-read"() {
    await up(PAGED);
    await publish(await cluster.publisher(), 700, 30000, 8);
    slow("read", "300 backlog/");
    await consume();
    return leadershipMoves();
  },
  async archive() {
    await up();
    cluster.ctl(2, "topic", "create", "news");
    const sender = await (await Connection.open(cluster.info.nodes[0].amqp)).sender("news", "topics");
    slow("write", "2000 archive/");
    await sender.send({ body: "x", durable: true });
    return leadershipMoves();
  },
  async metadata() {
    await up();
    slow("sync", "1200 meta-1");
    await cluster.leadBy(1);
    return until(() => logOf(2).match(/disk\.slow (busy_ms=\d+)/)?.[1]);
  },
  "slower-fsync": () => slowerFsync(20),
  // On a busy machine, the other nodes are not always faster than 20 ms.
  "much-slower-fsync": () => slowerFsync(250),
};

const names = wanted.length > 0 ? wanted : Object.keys(scenarios);
let failed = 0;
for (const name of names) {
  try {
    console.log(`ok: ${name}: ${await scenarios[name]()}`);
  } catch (error) {
    failed++;
    console.log(`FAILED: ${name}: ${error.stack}`);
  }
  if (!cluster) continue;
  for (const call of ["sync", "read", "write", "single"]) rmSync(inNode(2, `${call}-ms`), { force: true });
  cluster.down();
  cluster = undefined;
}
console.log(`${names.length - failed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);
