// Compares the rate of confirmed durable transfers over AMQP 1.0 and TLS between three Holdfast nodes and another
// broker, in alternating rounds.
//
//   node tests/bench/amqp_peer.mjs amqps://NAME:PASSWORD@HOST:PORT ADDRESS
//
// The other broker must already run on this machine, and its certificate is not verified. For RabbitMQ 3, use three
// nodes with the rabbitmq_amqp1_0 plugin, the node that leads a quorum queue, and the address /amq/queue/NAME. The
// first measurement has consumers. The second has none, so the queues grow.
import assert from "node:assert/strict";
import { cpus } from "node:os";
import { Cluster, sleep, until } from "../e2e/lib/harness.mjs";
import { connectAmqp, connectAmqpSite } from "./amqp.mjs";
import { Work } from "./clients.mjs";

const [ROUNDS, PRODUCERS, COUNT] = [5, 4, 30000];
const load = { body: "x".repeat(1024), durability: 2 };
const [url, address] = process.argv.slice(2);
assert.ok(address, "usage: amqp_peer.mjs amqps://NAME:PASSWORD@HOST:PORT ADDRESS");

/** Returns true if the machine is idle, so that one broker's background work does not slow down the other. */
async function isIdle() {
  const idleMs = () => cpus().reduce((sum, { times }) => sum + times.idle, 0) / cpus().length;
  const before = idleMs();
  await sleep(500);
  return idleMs() - before >= 450;
}

async function rate(connect, consumers) {
  await until(isIdle);
  const connections = await Promise.all(Array.from({ length: PRODUCERS + consumers }, connect));
  const [sent, taken] = [new Work(COUNT), new Work(COUNT)];
  const taking = connections.slice(PRODUCERS).map((c) => c.consume(taken));
  const began = performance.now();
  await Promise.all(connections.slice(0, PRODUCERS).map((c) => c.publish(sent)));
  const ms = performance.now() - began;
  await Promise.all(taking);
  for (const c of connections) c.close();
  return Math.round((1000 * COUNT) / ms);
}

async function compare(site, consumers) {
  const ratios = [];
  for (let round = 0; round <= ROUNDS; round++) {
    const ours = await rate(() => connectAmqpSite(site), consumers);
    const theirs = await rate(
      () => connectAmqp({ ...load, url: new URL(url), options: { rejectUnauthorized: false }, address }),
      consumers,
    );
    console.log(`${round === 0 ? "warming" : `round ${round}`}: Holdfast ${ours} a second, the other ${theirs}`);
    if (round > 0) ratios.push(ours / theirs);
  }
  console.log(
    `${PRODUCERS} producers, ${consumers} consumers: median ratio ${ratios.sort((a, b) => a - b)[ROUNDS >> 1].toFixed(1)}`,
  );
}

const cluster = await Cluster.up();
try {
  const site = {
    ...load,
    cluster,
    node: cluster.info.nodes[(await cluster.waitLeader()) - 1],
    queue: cluster.info.queue,
  };
  for (const consumers of [PRODUCERS, 0]) await compare(site, consumers);
} finally {
  cluster.down();
}
