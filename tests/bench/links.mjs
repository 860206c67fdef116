// Compares two builds when network bandwidth is the bottleneck.
//
//   node tests/bench/links.mjs --old DIR [--followers] [--rounds N] [--seconds N] [--mbit N]
//
// Each of three nodes has its own network namespace and may send 100 Mbit/s in total. WebSocket publishers and
// subscribers are spread evenly over all nodes, or over the two followers. Messages have 1 KiB and durability 1, and
// each ack triggers another publish. The builds alternate for three rounds of six seconds, and the medians are printed.
// The goals are not enforced. HOLDFAST_BIN selects the directory of the new build. Needs iproute2.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Lan } from "../drills/lib/support/lan.mjs";
import { Client, root, sleep } from "../e2e/lib/harness.mjs";
import { processorUs } from "../e2e/lib/usage.mjs";
import { onFrames } from "./clients.mjs";

const text = (value) => ({ type: "string", default: value });
const { values: options } = parseArgs({
  options: { old: text(""), followers: { type: "boolean" }, rounds: text("3"), seconds: text("6"), mbit: text("100") },
});
const BODY = randomBytes(768).toString("base64");
const IN_FLIGHT = 600; // The total of published but unacknowledged messages.
const builds = { old: options.old, new: process.env.HOLDFAST_BIN ?? join(root, "build") };
const sum = (values) => values.reduce((a, b) => a + b, 0);
const median = (values) => values.sort((a, b) => a - b)[Math.floor(values.length / 2)];
const row = (name, ...cells) =>
  console.log(
    name.padEnd(44) +
      cells.map((cell = "") => (typeof cell === "number" ? cell.toFixed(2) : cell).padStart(12)).join(""),
  );

assert.ok(options.old, "--old DIR names the build to compare with");
const lan = await Lan.enter();
assert.ok(lan, "there are no network namespaces here");
for (const id of [1, 2, 3])
  lan.at(id, `tc qdisc add dev cable root tbf rate ${options.mbit}mbit burst 128kb latency 50ms`);
let cluster;
process.on("exit", () => cluster?.down());
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Creates a queue per subscriber, because the first subscriber of a shared queue would get all messages. Each queue has
 * a publisher on every node. */
async function startLoad(leader) {
  const nodes = cluster.info.nodes.filter(({ id }) => !options.followers || id !== leader);
  const load = { confirms: 0, clients: [] };
  async function enter(node, queue, login) {
    const client = await Client.open(node.url + queue, cluster.ca, {
      servername: "localhost",
      perMessageDeflate: false,
    });
    assert.equal((await client.ask({ queuetype: "distribute", ...login })).status, "Success.");
    load.clients.push(client);
    return client;
  }
  const publishers = [];
  const request = JSON.stringify({ body: BODY, durability: 1 });
  let count = 0;
  const publish = () => publishers[count++ % publishers.length].send(request);
  for (const node of nodes) {
    const queue = `at${node.id}`;
    const { logins } = cluster.ctl(leader, "queue", "create", queue);
    const subscriber = await enter(node, queue, { ...logins.subscriber, role: "subscriber", capacity: IN_FLIGHT });
    onFrames(subscriber, ({ id, status }) => (status === undefined ? subscriber.send({ id, ack: 1 }) : publish()));
    for (const other of nodes) publishers.push(await enter(other, queue, { ...logins.publisher, role: "publisher" }));
  }
  for (const publisher of publishers) onFrames(publisher, () => load.confirms++);
  while (count < IN_FLIGHT) publish();
  return load;
}

function counters(leader, load) {
  const us = cluster.pids().map(processorUs);
  const sent = lan.at(leader, "tc -s qdisc show dev cable; ss -tni");
  const bytes = (pattern) => sum([...sent.matchAll(pattern)].map((match) => Number(match[1])));
  return {
    ms: performance.now(),
    confirms: load.confirms,
    allUs: sum(us),
    leaderUs: us[leader - 1],
    wire: bytes(/Sent (\d+)/g),
    payload: bytes(/bytes_acked:(\d+)/g),
  };
}

/** Measures one round. Snapshots are disabled, because they would distort single rounds. */
async function measure(build) {
  process.env.HOLDFAST_BIN = build;
  cluster = await lan.up({ "snapshot-min-bytes": 2 ** 33, "max-subscriber-capacity": IN_FLIGHT });
  const leader = await cluster.waitLeader();
  const load = await startLoad(leader);
  await sleep(1000);
  const before = counters(leader, load);
  await sleep(1000 * options.seconds);
  const after = counters(leader, load);
  assert.ok(
    cluster.leader() === leader && load.clients.every((client) => client.closeCode === undefined),
    "the leader has changed, or a client was closed",
  );
  await Promise.all(load.clients.map((client) => client.drop()));
  cluster.down();
  cluster = undefined;
  const each = (key) => (after[key] - before[key]) / (after.confirms - before.confirms);
  return {
    rate: 1000 / each("ms"),
    wire: each("wire") / BODY.length,
    payload: each("payload") / BODY.length,
    allUs: each("allUs"),
    leaderUs: each("leaderUs"),
  };
}

const results = { old: [], new: [] };
for (let round = 0; round < options.rounds; round++)
  for (const [name, build] of Object.entries(builds)) results[name].push(await measure(build));

row(
  `${options.mbit} Mbit/s, clients at ${options.followers ? "the followers" : "all nodes"}`,
  "old",
  "new",
  "ratio",
  "goal",
);
for (const [name, key, goal] of [
  ["confirms a second", "rate", "ratio>=1.4"],
  ["bodies' worth that leaves the leader", "wire", "new<=2.2"],
  ["  without the headers of TCP, IP, Ethernet", "payload"],
  ["processor us a message, all nodes", "allUs", "ratio<=1.1"],
  ["processor us a message, the leader", "leaderUs", "ratio<=0.7"],
]) {
  const [old, fresh] = Object.values(results).map((rounds) => median(rounds.map((result) => result[key])));
  row(name, old, fresh, fresh / old, goal);
}
process.exit(0);
