// Measures how much one access key that floods the cluster affects another key that sends 100 messages a second.
//
//   node tests/bench/noisy_neighbor.mjs [--seconds N] [--rate N] [--size BYTES] [--leader] [--only PROTOCOL,...]
//
// The flooder uses each protocol in turn for --seconds (8 by default), first with max-publish-rate set to --rate (1,000)
// and then without a quota. The idle cluster is measured for twice as long. Both keys publish with durability 2 through
// the same follower, or through the leader with --leader. The flooder runs at the lowest CPU priority, because it stands
// for another machine.
//
// The benchmark fails if the quiet key gets an error. The goal for the latency is printed but not enforced. HOLDFAST_BIN
// selects another build directory. Needs 4 GiB in the temporary directory.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { once } from "node:events";
import { parseArgs } from "node:util";
import { Client, Cluster, REPLY_MS, sleep, until } from "../e2e/lib/harness.mjs";
import { processorUs } from "../e2e/lib/usage.mjs";

const text = { type: "string" };
const { values: options } = parseArgs({
  options: { seconds: text, rate: text, size: text, only: text, leader: { type: "boolean" } },
});
const SECONDS = Number(options.seconds ?? 8);
const RATE = Number(options.rate ?? 1000);
const BODY = "x".repeat(options.size ?? 256);
const PROTOCOLS = options.only?.split(",") ?? ["websocket", "sqs", "smq", "amqp"];
const QUIET_INTERVAL_MS = 10;
const GOAL = 3;

const quantile = (values, share) => [...values].sort((a, b) => a - b)[Math.floor(values.length * share)] ?? NaN;
const row = (name, ...cells) => console.log(name.padEnd(22) + cells.map((cell) => String(cell).padStart(11)).join(""));

const cluster = await Cluster.up();
const leader = await cluster.waitLeader();
const node = cluster.info.nodes.find(({ id }) => (id === leader) === Boolean(options.leader));
const ctl = (...args) => cluster.ctl(leader, ...args);
const nodesUs = () => cluster.info.nodes.reduce((sum, { pid }) => sum + processorUs(pid), 0);

/** Creates a queue and an access key with this name, and returns the key when the node accepts it. */
async function createTenant(name, ...quotas) {
  ctl("queue", "create", name);
  ctl("queue", "set", name, "default-durability=2");
  const key = ctl("key", "create", name, ...quotas, "--allow", `${name}:publish,consume`);
  await until(async () => (await logIn(name, key)).drop());
  return key;
}

async function logIn(queue, key) {
  const client = await Client.open(node.url + queue, cluster.ca, { perMessageDeflate: false });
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
 * delays. Returns the latencies in ms and the errors. */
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
  return { ms, errors: [...errors, ...sentAt.slice(ms.length).map(() => "no confirmation")] };
}

/** Measures the quiet key, and the CPU usage of all nodes together. */
async function measure(quietKey, seconds) {
  const client = await logIn("quiet", quietKey);
  const [began, beganUs] = [performance.now(), nodesUs()];
  const result = await publishQuietly(client, seconds);
  const cpuPercent = Math.round((nodesUs() - beganUs) / (performance.now() - began) / 10);
  await client.drop();
  return { ...result, cpuPercent, stored: 0, rejected: 0 };
}

/** Measures the quiet key during a flood, and adds the flooder's stored and rejected messages per second. */
async function measureFlood(quietKey, protocol, rate) {
  const key = await createTenant("flood", `max-publish-rate=${rate}`);
  const site = { protocol, node, ca: cluster.info.ca, key, queue: "flood", body: BODY };
  const flooder = fork(new URL("flooder.mjs", import.meta.url), [JSON.stringify(site)]);
  const exited = once(flooder, "exit");
  try {
    await Promise.race([once(flooder, "message"), exited]);
    const began = performance.now();
    const result = await measure(quietKey, SECONDS);
    assert.equal(flooder.exitCode, null, "the flooder has failed");
    const counts = [
      ctl("queue", "show", "flood").messages,
      ctl("key", "show", "flood").quotas["max-publish-rate"].rejected,
    ];
    const [stored, rejected] = counts.map((count) => Math.round((1000 * count) / (performance.now() - began)));
    return { ...result, stored, rejected };
  } finally {
    flooder.kill();
    await exited;
  }
}

async function run() {
  const quietKey = await createTenant("quiet");
  await measure(quietKey, 1); // Warms up the client and the nodes.
  const idle = await measure(quietKey, 2 * SECONDS);
  const errors = [];
  function report(name, result, goal = "") {
    const [p50, p99] = [0.5, 0.99].map((share) => quantile(result.ms, share));
    const ratio = p99 / quantile(idle.ms, 0.99);
    row(
      name,
      result.errors.length,
      p50.toFixed(2),
      p99.toFixed(2),
      ratio.toFixed(2),
      goal,
      result.stored,
      result.rejected,
      result.cpuPercent,
    );
    errors.push(...result.errors);
  }
  row("", "quiet key", "", "", "", "", "flooder", "", "nodes");
  row("flood", "errors", "p50 ms", "p99 ms", "p99 ratio", "goal", "stored/s", "rejected/s", "CPU %");
  report("none", idle);
  // The floods without a quota come last, because the snapshots that they cause would disturb later measurements.
  for (const rate of [RATE, "unlimited"]) {
    for (const protocol of PROTOCOLS) {
      report(`${protocol}, ${rate}`, await measureFlood(quietKey, protocol, rate), rate === RATE ? GOAL : "");
      // Deleting the key also discards the requests that the node has not read yet.
      ctl("key", "delete", "flood", "--yes");
      ctl("queue", "delete", "flood", "--yes");
    }
  }
  assert.deepEqual([...new Set(errors)], [], "the quiet key got errors");
}

try {
  await run();
} finally {
  cluster.down();
}
