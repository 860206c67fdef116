// Confirmed durable transfers a second over AMQP 1.0 and TLS: three nodes of Holdfast, in turn with another broker.
//
//   node tests/bench/amqp_peer.mjs amqps://NAME:PASSWORD@HOST:PORT ADDRESS
//
// The other one runs already, on this machine; its certificate is not checked. For RabbitMQ 3: three nodes with the plugin
// rabbitmq_amqp1_0, the node that leads a quorum queue, and /amq/queue/NAME. Both queues keep what they are sent.
import assert from "node:assert/strict";
import { Cluster } from "../e2e/lib.mjs";
import { connectAmqp, connectAmqpSite } from "./amqp.mjs";
import { Work } from "./clients.mjs";

const [ROUNDS, CONNECTIONS, COUNT] = [5, 4, 30000];
const load = { body: "x".repeat(1024), durability: 2 };
const [url, address] = process.argv.slice(2);
assert.ok(address, "usage: amqp_peer.mjs amqps://NAME:PASSWORD@HOST:PORT ADDRESS");

async function rate(connect) {
  const connections = await Promise.all(Array.from({ length: CONNECTIONS }, connect));
  const work = new Work(COUNT);
  const began = performance.now();
  await Promise.all(connections.map((c) => c.publish(work)));
  const ms = performance.now() - began;
  for (const c of connections) c.close();
  return Math.round((1000 * COUNT) / ms);
}

const cluster = await Cluster.up();
try {
  const site = { ...load, cluster, node: cluster.info.nodes[(await cluster.waitLeader()) - 1], queue: cluster.info.queue };
  const ratios = [];
  for (let round = 0; round <= ROUNDS; round++) {
    const ours = await rate(() => connectAmqpSite(site));
    const theirs = await rate(() => connectAmqp({ ...load, url: new URL(url), options: { rejectUnauthorized: false }, address }));
    console.log(`${round === 0 ? "warming" : `round ${round}`}: Holdfast ${ours} a second, the other ${theirs}`);
    if (round > 0) ratios.push(ours / theirs);
  }
  console.log(`median ratio ${ratios.sort((a, b) => a - b)[ROUNDS >> 1].toFixed(1)}`);
} finally {
  cluster.down();
}
