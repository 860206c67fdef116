// Measures the cost of each protocol relative to WebSocket in the same run.
//
//   node tests/bench/protocols.mjs [--short] [--only cost|keys|idle|polls] [--clients NAME,...] [--rounds N] [--size BYTES] [--durability N] [--curve NAME]
//
// Three nodes and the load (clients.mjs) share this machine. The clients connect to the leader with TLS, and the CPU
// time is the sum of all three nodes. The goals are printed but not enforced. HOLDFAST_BIN selects another build
// directory. Needs 11,000 descriptors (ulimit -Hn) and 8 GiB in the temporary directory.
import assert from "node:assert/strict";
import tls from "node:tls";
import { parseArgs } from "node:util";
import { Cluster, sleep, until } from "../e2e/lib/harness.mjs";
import { HttpConnection, outcome, sqsRequest } from "../e2e/lib/sqs_smq.mjs";
import { processorUs, residentKiB } from "../e2e/lib/usage.mjs";
import { Work, clients } from "./clients.mjs";
import { quantile } from "./shapes/lib.mjs";

const text = { type: "string" };
const { values: options } = parseArgs({
  options: {
    short: { type: "boolean" },
    only: text,
    clients: text,
    rounds: text,
    size: text,
    durability: text,
    curve: text,
  },
});
// X25519 is the usual client default. The curve affects memory, because OpenSSL keeps the handshake keys and P-384 keys
// are larger.
tls.DEFAULT_ECDH_CURVE = options.curve ?? "X25519";
const SCALE = options.short ? 0.1 : 1;
const ROUNDS = Number(options.rounds ?? (options.short ? 1 : 3));
const IN_FLIGHT = 1000; // The total for all connections.
const COUNT = 30000 * SCALE;
const KEYS = 100000 * SCALE;
const CONNECTIONS = 10000 * SCALE;
const WAKEUPS = 1000 * SCALE;

const chosen = (all) => options.clients?.split(",") ?? all;
const row = (name, ...cells) =>
  console.log(
    name.padEnd(34) +
      cells.map((cell = "") => (typeof cell === "number" ? cell.toFixed(2) : cell).padStart(10)).join(""),
  );
const ofNodes = (site, measure) => site.cluster.info.nodes.reduce((sum, { pid }) => sum + measure(pid), 0);
const queueCommand = (site, verb, ...more) => site.cluster.ctl(site.node.id, "queue", verb, site.queue, ...more);

/** Runs use() on a new cluster without snapshots, which would distort one client's measurement. */
async function withSite(use) {
  const cluster = await Cluster.up({
    set: { "network-threads": 0, "max-tasks": 10 * CONNECTIONS, "snapshot-min-bytes": 2 ** 33 },
  });
  try {
    const node = cluster.info.nodes[(await cluster.waitLeader()) - 1];
    const site = {
      cluster,
      node,
      queue: cluster.info.queue,
      body: "x".repeat(options.size ?? 1024),
      durability: Number(options.durability ?? 2),
      nextKey: () => undefined,
    };
    queueCommand(site, "set", `default-durability=${site.durability}`, "lease-secs=3600", "no-reply-timeout-secs=60");
    await use(site);
  } finally {
    cluster.down();
  }
}

/** Opens 20 connections at a time, because the nodes would retain the memory of many concurrent handshakes. */
async function openMany(count, open) {
  const all = [];
  while (all.length < count)
    all.push(...(await Promise.all(Array.from({ length: Math.min(20, count - all.length) }, open))));
  return all;
}

/** Fills and then empties the queue. Returns the CPU microseconds per message for each phase and for both. */
async function passThrough(site, client, count) {
  const connections = await openMany(Math.ceil(IN_FLIGHT / client.inFlight), () => client.connect(site));
  const us = {};
  for (const phase of ["publish", "consume"]) {
    if (phase === "consume") await Promise.all(connections.map((c) => c.prepare?.()));
    const work = new Work(count);
    const before = ofNodes(site, processorUs);
    await Promise.all(connections.map((c) => c[phase](work)));
    us[phase] = (ofNodes(site, processorUs) - before) / count;
  }
  await Promise.all(connections.map((c) => c.close()));
  assert.equal(queueCommand(site, "show").messages, 0);
  return { ...us, both: us.publish + us.consume };
}

/** Warms up the nodes and then runs the candidates in rotation. Prints medians, with ratios to the first candidate of
 * the same round. */
async function compare(title, candidates) {
  const results = candidates.map(() => []);
  await candidates[0].run();
  for (let round = 0; round < ROUNDS; round++)
    for (const [i, { run }] of candidates.entries()) results[i].push(await run());
  row(title, "publish", "ratio", "consume", "ratio", "both", "ratio", "goal");
  for (const [i, { name, goal }] of candidates.entries()) {
    const medians = (phase) =>
      [results[i].map((us) => us[phase]), results[i].map((us, round) => us[phase] / results[0][round][phase])].map(
        (values) => quantile(values, 0.5),
      );
    row(name, ...["publish", "consume", "both"].flatMap(medians), goal);
  }
}

function cost() {
  const candidate = (site, name) => ({
    name,
    goal: clients[name].goal,
    run: () => passThrough(site, clients[name], COUNT),
  });
  return withSite((site) =>
    compare(
      "processor us a message",
      chosen(Object.keys(clients)).map((name) => candidate(site, name)),
    ),
  );
}

/** Compares the key modes. Each key has two messages that are far apart. */
async function keys() {
  function run(site, client, mode) {
    let count = 0;
    queueCommand(site, "set", `key-mode=${mode}`);
    return passThrough(
      { ...site, nextKey: () => `key${count < KEYS ? count++ : (count++ * 7919) % KEYS}` },
      client,
      2 * KEYS,
    );
  }
  for (const name of chosen(["websocket", "sqs-10"])) {
    const candidates = (site) =>
      ["none", "ordered", "fair"].map((mode, i) => ({
        name: mode,
        goal: i > 0 ? 1.3 : undefined,
        run: () => run(site, clients[name], mode),
      }));
    await withSite((site) => compare(`${KEYS} keys, ${name}, us`, candidates(site)));
  }
}

async function idle() {
  row(`${CONNECTIONS} idle connections`, "KiB each");
  for (const name of chosen(["websocket", "amqp", "sqs-1"])) {
    await withSite(async (site) => {
      await (await clients[name].connect(site)).close(); // Excludes the one-time cost of the first login.
      const before = ofNodes(site, residentKiB);
      const connections = await openMany(CONNECTIONS, () => clients[name].connect(site));
      row(name, (ofNodes(site, residentKiB) - before) / CONNECTIONS);
      await Promise.all(connections.map((c) => c.close()));
    });
  }
}

/** Measures long polls. The wakeup latency runs from the send to the poll's response, so it includes the commit. */
async function measurePolls(site, listener, count) {
  const request = (action, parameters) =>
    sqsRequest(site.cluster.info.access_key, action, { QueueUrl: site.queue, ...parameters });
  const open = () => HttpConnection.open(site.node[listener], { ca: site.cluster.ca });
  const poll = request("ReceiveMessage", { WaitTimeSeconds: 20 });
  const ended = [];
  let wake;
  async function keepPolling(c) {
    let response;
    while ((response = await c.ask(poll)).status === 200) if (response.text !== "{}") wake(performance.now());
    ended.push(outcome(response));
  }
  const before = ofNodes(site, residentKiB);
  await openMany(count, async () => {
    keepPolling(await open());
  });
  await until(() => ended.length > 0 || queueCommand(site, "show").polls >= 0.95 * count); // Some polls have just timed out.
  assert.equal(ended.length, 0, `${ended.length} polls have failed: ${[...new Set(ended)]}`);
  const kib = (ofNodes(site, residentKiB) - before) / count;
  const sender = await open();
  const send = request("SendMessage", { MessageBody: site.body });
  const ms = [];
  for (; ms.length < WAKEUPS; await sleep(2)) {
    const began = performance.now();
    const [woken] = await Promise.all([
      new Promise((done) => {
        wake = done;
      }),
      sender.ask(send),
    ]);
    ms.push(woken - began);
  }
  row(
    `${count} ${listener === "sqs_tls" ? "with" : "without"} TLS`,
    count > 1 ? kib : undefined,
    20,
    quantile(ms, 0.5),
    quantile(ms, 0.99),
    5,
  );
}

async function polls() {
  row("waiting polls", "KiB each", "goal", "p50 ms", "p99 ms", "goal");
  for (const [listener, count] of [
    ["sqs_tls", 1],
    ["sqs_tls", CONNECTIONS],
    ["sqs", CONNECTIONS],
  ])
    await withSite((site) => measurePolls(site, listener, count));
}

const tables = { cost, keys, idle, polls };
for (const name of chosen([]))
  assert.ok(name in clients, `there is no client ${name}, but ${Object.keys(clients).join(", ")}`);
for (const name of options.only ? [options.only] : Object.keys(tables)) {
  assert.ok(name in tables, `there is no table ${name}, but ${Object.keys(tables).join(", ")}`);
  await tables[name]();
  console.log("");
}
process.exit(0);
