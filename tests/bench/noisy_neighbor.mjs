// Measures how much a flood or a drain affects a quiet queue that gets 200 messages a second.
//
//   node tests/bench/noisy_neighbor.mjs [--seconds N] [--size BYTES] [--only REGEX] [--leader] [--apart] [--same-key]
//                                       [--rate N] [--rounds N]
//
// In each of --rounds (3 by default), each load in LOADS whose name matches --only runs three times for --seconds (2 by
// default): alone, beside the quiet queue, and beside it in a modest form with about 256 messages in flight. The output
// has the medians of the rounds: the quiet queue's latencies relative to the modest form, and the load's rate relative
// to being alone. With --rate, the floods instead ignore that max-publish-rate, and the latencies are relative to an
// idle cluster. The last floods have large bodies regardless of --size, and their modest form has four connections.
//
// All publishes have durability 2. The load uses a follower, or the leader with --leader. The quiet client uses the same
// node, or another follower with --apart. It has its own access key unless --same-key is given.
//
// The benchmark fails if the quiet client gets an error. The goals are printed but not enforced. HOLDFAST_BIN selects
// another build directory. Needs 4 GiB in the temporary directory.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { parseArgs } from "node:util";
import { Client, Cluster, REPLY_MS, sleep, until } from "../e2e/lib/harness.mjs";

const text = { type: "string" };
const flag = { type: "boolean" };
const { values: options } = parseArgs({
  options: {
    seconds: text,
    rounds: text,
    rate: text,
    size: text,
    only: text,
    leader: flag,
    apart: flag,
    "same-key": flag,
  },
});
const SECONDS = Number(options.seconds ?? 2);
const ROUNDS = Number(options.rounds ?? 3);
const RATE = options.rate;
const BODY = "x".repeat(options.size ?? 256);
const QUIET_INTERVAL_MS = 5;
const WARM_UP_SECS = 0.5;
const PAGED_BYTES = 80e6; // Every flood adds to a backlog that has reached the disk.
const DRAIN_RATE_MAX = 120e6 / (256 + BODY.length);
// The protocol, the connections, the messages in flight on each, the modest form, and the size of a large body in KiB.
const LOADS = [
  ["websocket", 4, 1000, { depth: 64 }],
  ["websocket", 256, 16, { connections: 16 }],
  ["batches", 4, 4096, { depth: 64 }],
  ["amqp", 4, 1000, { depth: 64 }],
  ["amqp", 256, 16, { connections: 16 }],
  ["sqs", 400, 10, { connections: 25 }],
  ["smq", 400, 10, { connections: 25 }],
  ["websocket", 256, 4, { connections: 4, depth: 1 }, 32],
  ["amqp", 300, 2, { connections: 4, depth: 1 }, 60],
  ["sqs", 400, 1, { connections: 4 }, 16],
];

const quantile = (values, share) => [...values].sort((a, b) => a - b)[Math.floor(values.length * share)] ?? NaN;
const median = (values) => quantile(values, 0.5);
const row = (name, ...cells) => console.log(name.padEnd(30) + cells.map((cell) => String(cell).padStart(11)).join(""));

const cluster = await Cluster.up({ set: { "network-threads": 0 } });
const leader = await cluster.waitLeader();
const node = cluster.info.nodes.find(({ id }) => (id === leader) === Boolean(options.leader));
const ctl = (...args) => cluster.ctl(leader, ...args);
const quietNode = options.apart ? cluster.info.nodes.find(({ id }) => id !== leader && id !== node.id) : node;

/** Creates an access key for both queues, and returns it when the quiet client's node accepts it. */
async function createKey(name, ...quotas) {
  const key = ctl("key", "create", name, ...quotas, "--allow", "*:publish,consume");
  await until(async () => (await logIn(key)).drop());
  return key;
}

async function logIn(key) {
  const client = await Client.open(`${quietNode.url}quiet`, cluster.ca, { perMessageDeflate: false });
  const reply = await client.ask({
    username: key.id,
    password: key.secret,
    role: "publisher",
    queuetype: "distribute",
  });
  assert.equal(reply.code, undefined, reply.reason);
  return client;
}

/** Publishes at a fixed interval without waiting for confirmations, so that a stall counts for every message that it
 * delays. Returns the latencies in ms. */
async function publishQuietly(client, seconds) {
  const [sentAt, ms, errors] = [[], [], []];
  client.socket.removeAllListeners("message").on("message", (data) => {
    ms.push(performance.now() - sentAt[ms.length]);
    const { code, reason } = JSON.parse(data);
    if (code !== undefined) errors.push(`${code} ${reason}`);
  });
  const began = performance.now();
  while (sentAt.length < (1000 * seconds) / QUIET_INTERVAL_MS) {
    await sleep(Math.max(0, began + sentAt.length * QUIET_INTERVAL_MS - performance.now()));
    sentAt.push(performance.now());
    client.send({ body: BODY, durability: 2 });
  }
  const deadline = performance.now() + REPLY_MS;
  while (ms.length < sentAt.length && client.closeCode === undefined && performance.now() < deadline) await sleep(10);
  assert.deepEqual([...new Set(errors)], [], "the quiet client got errors");
  assert.equal(ms.length, sentAt.length, "confirmations are missing");
  return ms;
}

/** Starts a flooder, and returns the result of use(passed). passed() returns the flooder's number of messages. */
async function withFlooder(load, use) {
  const site = { ...load, node, ca: cluster.info.ca, queue: "flood" };
  const flooder = fork(new URL("flooder.mjs", import.meta.url), [JSON.stringify(site)]);
  const exited = once(flooder, "exit");
  async function receive() {
    const [message] = await Promise.race([once(flooder, "message"), exited]);
    assert.equal(flooder.exitCode, null, "the flooder has failed");
    return message;
  }
  try {
    await receive();
    return await use(() => {
      flooder.send("report");
      return receive();
    });
  } finally {
    flooder.kill();
    await exited;
  }
}

/** Returns the load's messages per second, and the latencies of the quiet client if there is one. */
async function measure(load, quiet) {
  const stored = () => ctl("queue", "show", "flood").messages;
  const wanted = load.drains ? DRAIN_RATE_MAX * (SECONDS + WARM_UP_SECS) : PAGED_BYTES / (256 + load.body.length);
  const missing = wanted - stored();
  if (missing > 0 && RATE === undefined)
    await withFlooder(
      { ...load, drains: false, protocol: "websocket", connections: 4, depth: 1024 },
      async (passed) => {
        while ((await passed()) < missing) await sleep(100);
      },
    );
  const wait = (seconds) => (quiet ? publishQuietly(quiet, seconds) : sleep(1000 * seconds));
  if (!quiet) await sleep(1000); // The cluster must forget the quiet client.
  return withFlooder(load, async (passed) => {
    const count = RATE === undefined ? passed : stored;
    await wait(WARM_UP_SECS);
    const [before, began] = [await count(), performance.now()];
    const ms = await wait(SECONDS);
    const rate = Math.round((1000 * ((await count()) - before)) / (performance.now() - began));
    assert.ok(stored() > 0, "the backlog was too short: raise DRAIN_RATE_MAX");
    return { ms, rate };
  });
}

/** Measures a load in its three forms, and prints its row. */
async function compare(name, load, modest, quiet, idle) {
  const [beside, alone, reference] = [[], [], []];
  for (let round = 0; round < ROUNDS; round++) {
    beside.push(await measure(load, quiet));
    if (!idle) alone.push(await measure(load));
    reference.push(idle ?? (await measure({ ...load, ...modest }, quiet)));
  }
  const latencies = [0.5, 0.99].flatMap((share) => {
    const [ms, referenceMs] = [beside, reference].map((runs) => median(runs.map((run) => quantile(run.ms, share))));
    return [ms.toFixed(2), (ms / referenceMs).toFixed(2)];
  });
  const [rate, aloneRate, modestRate] = [beside, alone, reference].map((runs) => median(runs.map((run) => run.rate)));
  row(name, ...latencies, rate, ...(idle ? [] : [aloneRate, (rate / aloneRate).toFixed(2), modestRate]));
}

async function run() {
  for (const queue of ["quiet", "flood"]) ctl("queue", "create", queue, "default-durability=2", "max-tasks=1000");
  const key = await createKey("flood", `max-publish-rate=${RATE ?? "unlimited"}`);
  const quiet = await logIn(options["same-key"] ? key : await createKey("quiet"));
  await publishQuietly(quiet, WARM_UP_SECS);
  const idle = RATE && { ms: await publishQuietly(quiet, SECONDS) };
  row("load", "p50 ms", "ratio", "p99 ms", "ratio", "messages/s", "alone", "ratio", "modest");
  row("goal", "", "<= 3", "", "<= 3", "", "", ">= 0.7");
  row("goal with large bodies", "", "<= 4");
  for (const drains of RATE ? [false] : [false, true]) {
    for (const [protocol, connections, depth, modest, kib] of LOADS) {
      const name = `${drains ? "drain" : "flood"} ${protocol} ${connections}x${depth}${kib ? ` ${kib} KiB` : ""}`;
      if (!name.match(options.only ?? "") || (drains && (protocol === "batches" || kib))) continue;
      const body = kib ? "x".repeat(kib * 1024) : BODY;
      const load = { key, protocol, body, connections, drains, depth: RATE ? undefined : depth };
      await compare(name, load, modest, quiet, idle);
      if (!drains) ctl("msg", "purge", "--all", "--yes", "--queue", "flood");
    }
  }
  await quiet.drop();
}

try {
  await run();
} finally {
  cluster.down();
}
