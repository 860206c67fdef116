// Opens and closes connections of every role on all nodes, both cleanly and abruptly, and checks that no counter, file
// descriptor or memory is leaked. Set CHURN=10000 in the environment for the long run.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { after, before, test } from "node:test";
import { CAPACITY, cutMidMessage, kinds } from "../lib/churn_kinds.mjs";
import { Cluster, sleep, until } from "../lib/harness.mjs";

const TOTAL = Number(process.env.CHURN ?? 1500);
const IS_LONG = TOTAL >= 10000;
const WAVE = 84; // A multiple of the number of kinds and of nodes, so that every kind reaches every node.
const CUT = { connections: IS_LONG ? 500 : 150, rounds: IS_LONG ? 20 : 6 };
const TASKS = CUT.connections + 20;
const LOGIN_SECS = 60; // One process performs all handshakes, which can exceed the default login timeout on a busy machine.
const RESIDENTS = 2; // The administrator and the publisher that stay connected.
const LOG_CACHE_BYTES = 32 << 20;
// The memory that the log and the allocator may retain. Per connection, this is about 1.5 KiB in the short run and 0.2
// KiB in the long run.
const ALLOWED_KIB = IS_LONG ? 2048 : 1536;

let cluster;
let admin;
let publisher;
const patient = []; // Connections that wait until the server closes them.
before(
  async () => {
    cluster = await Cluster.up({
      nodes: 3,
      set: { "max-tasks": TASKS, "saved-session-timeout-secs": 4, "no-reply-timeout-secs": LOGIN_SECS },
    });
    admin = await cluster.admin({ node: 0 });
    publisher = await cluster.publisher({ node: 1 });
    await fillLogCache();
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const pids = () => cluster.info.nodes.map((node) => node.pid);
const descriptors = (pid) => readdirSync(`/proc/${pid}/fd`).length;
const residentKib = (pid) => Number(readFileSync(`/proc/${pid}/status`, "utf8").match(/^VmRSS:\s+(\d+)/m)[1]);

async function live() {
  const columns = (await admin.ask({ cmd: "getlivestats" })).csv.split(",").map(Number);
  const [messages, publishers, subscribers, saved, admins, held, dead, delayed, durable] = columns;
  return { messages, publishers, subscribers, saved, admins, held, dead, delayed, durable };
}

async function publish(count, fields) {
  for (let i = 0; i < count; i++) publisher.send({ durability: i % 3, ...fields });
  for (let i = 0; i < count; i++) assert.equal((await publisher.reply()).status, "Success.");
}

/** Consumes messages until the queue is empty and only the permanent clients are connected. */
async function settle() {
  const drain = await cluster.subscriber(1024, { node: 2 });
  drain.onFrames(({ id, body }) => body !== undefined && drain.send({ id, ack: 1 }));
  const wanted = {
    messages: 0,
    publishers: 1,
    subscribers: 1,
    saved: 0,
    admins: 1,
    held: 0,
    dead: 0,
    delayed: 0,
    durable: 0,
  };
  await until(async () => {
    assert.deepEqual(await live(), wanted);
    return true;
  });
  drain.send({ logout: true });
  await drain.closed;
}

/** Fills each node's cache of recent log entries to its limit, so that its growth is not mistaken for a leak. */
async function fillLogCache() {
  const body = "x".repeat(60000);
  for (let bytes = 0; bytes < LOG_CACHE_BYTES * 1.1; bytes += 50 * body.length) {
    await publish(50, { body, durability: 1 }); // Large entries do not fragment the heap.
    await settle();
  }
}

/** Returns each node's descriptors and memory. Uses the minimum of several readings, because a password check briefly
 * needs 32 MiB. */
async function inUse() {
  const readings = [];
  for (let i = 0; i < 5; i++) {
    readings.push(pids().map((pid) => ({ fds: descriptors(pid), kib: residentKib(pid) })));
    await sleep(50);
  }
  const min = (what) => pids().map((_, i) => Math.min(...readings.map((reading) => reading[i][what])));
  return { fds: min("fds"), kib: min("kib") };
}

/** Waits until only the permanent clients remain and the nodes' resource usage has returned to `base`. */
async function sample(t, what, base, allowedKib = ALLOWED_KIB) {
  await admin.ask({ cmd: "setcfg", "no-reply-timeout-secs": 1 });
  await Promise.all(patient.splice(0));
  await admin.ask({ cmd: "setcfg", "no-reply-timeout-secs": LOGIN_SECS });
  await settle();
  let now;
  await until(async () => {
    now = await inUse();
    if (!base) return true;
    assert.deepEqual(now.fds, base.fds, "file descriptors were leaked");
    const growth = now.kib.map((kib, i) => kib - base.kib[i]);
    assert.ok(Math.max(...growth) <= allowedKib, `the nodes grew by ${growth.join(", ")} KiB; at most ${allowedKib}`);
    return true;
  });
  t.diagnostic(`${what}: descriptors ${now.fds.join(" ")}, resident KiB ${now.kib.join(" ")}`);
  return now;
}

async function wave() {
  const names = Object.keys(kinds);
  const waiting = (CAPACITY * WAVE) / 2;
  await publish(waiting, { body: "waiting" });
  const jobs = Array.from({ length: WAVE }, (_, i) => {
    const name = names[i % names.length];
    const job = kinds[name](cluster, Math.floor(i / names.length) % 3).catch((error) => {
      throw new Error(`${name}: ${error.message}`, { cause: error });
    });
    job.catch(() => {}); // The code that awaits the job still receives the error.
    return name.endsWith("waits") ? void patient.push(job) : job;
  });
  for (const result of await Promise.allSettled(jobs)) if (result.status === "rejected") throw result.reason;
}

test(`${TOTAL} short-lived connections leak nothing`, async (t) => {
  const waves = Math.ceil(TOTAL / WAVE);
  let base;
  for (let i = 1; i <= waves; i++) {
    await wave();
    if (i % 6 === 0 || i === waves) {
      const now = await sample(t, `wave ${i}`, base);
      base ??= now;
    }
  }
});

// The allocator retains more memory after a round that happened to have more concurrent connections. Only a leak grows
// in every round.
test(`${CUT.rounds} rounds of ${CUT.connections} compressed connections that end in mid-message leak nothing`, async (t) => {
  const rounds = [];
  const roles = ["publisher", "subscriber", "admin", ""];
  for (let i = 1; i <= CUT.rounds; i++) {
    await Promise.all(
      Array.from({ length: CUT.connections }, (_, k) => cutMidMessage(cluster, k % 3, roles[k % roles.length])),
    );
    rounds.push(await sample(t, `round ${i}`, rounds[0], 4 * ALLOWED_KIB));
  }
  for (const node of pids().keys()) {
    const steps = rounds.slice(1).map((round, i) => round.kib[node] - rounds[i].kib[node]);
    assert.ok(Math.min(...steps) <= ALLOWED_KIB / steps.length, `node ${node + 1} grew by ${steps.join(", ")} KiB`);
  }
});

test("every connection slot is free again", async () => {
  const clients = [];
  for (let i = RESIDENTS; i < TASKS; i++)
    clients.push(await cluster.publisher({ node: i % 3, queuetype: i % 2 ? "copy" : "distribute" }));
  await assert.rejects(cluster.publisher(), /closed|hang up|ECONNRESET/);
  for (const client of clients) client.drop();
  await settle();
});
