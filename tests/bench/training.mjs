// The load from which deploy/packaging/train creates the compiler's profile. It measures nothing, and fails if a request
// is rejected or a message stays in the queue.
//
//   node tests/bench/training.mjs
//
// Every protocol publishes and consumes at the same time on three nodes with TLS, with several body sizes and both
// durabilities. The clients move between the leader and the followers. HOLDFAST_BIN selects another build directory.
import assert from "node:assert/strict";
import { connect as connectAmqp091 } from "../e2e/amqp091/support.mjs";
import * as batch from "../e2e/lib/batch.mjs";
import { Cluster, until } from "../e2e/lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../e2e/lib/sqs_smq.mjs";
import { Work, clients } from "./clients.mjs";

const SIZES = [60, 700, 5000, 40000];
// Only the first text needs escapes in JSON.
const TEXTS = ['{"order":1234567,"customer":"Ada Lovelace, 12 Example Street, London"}', "SG9sZGZhc3Qgb3JkZXJz"];
const PASS_BYTES = 3e6;
const MESSAGE_OVERHEAD_BYTES = 500; // Limits the number of small messages in a pass.
const BATCH_BYTES = 200000;
const SMQ_BATCH_MAX_BYTES = 65536;
const TOPIC_ARN = "arn:aws:sns:local:000000000000:training";
const WINDOW = 100;

/** A client of the batch extension, as clients.mjs defines a client. */
function connectBatches({ cluster, node, body, durability }) {
  const login = { node: node.id - 1, extended: true, batch: true, socket: { perMessageDeflate: false } };
  let client;
  return {
    async publish(work) {
      client = await cluster.publisher(login);
      for (let count; (count = work.take(Math.min(WINDOW, Math.floor(BATCH_BYTES / body.length)))) > 0;) {
        const confirms = await batch.publish(client, Array(count).fill({ body, durability }));
        assert.ok(confirms.every(({ id }) => id));
      }
    },
    async consume(work) {
      client = await cluster.subscriber(WINDOW, login);
      while (work.unfinished > 0) {
        const ids = (await batch.deliveries(client)).map(({ id }) => id);
        assert.ok((await batch.ack(client, ids)).every((code) => code === 0));
        work.finish(ids.length);
      }
    },
    close: () => client.drop(),
  };
}

async function connectAmqplib({ cluster, node, queue, body, durability }) {
  const connection = await connectAmqp091(node.amqps, { key: cluster.info.access_key, ca: cluster.ca });
  const channel = await connection.createConfirmChannel();
  const properties = { persistent: durability === 2, contentType: "application/json", headers: { tenant: "a" } };
  return {
    async publish(work) {
      for (let count; (count = work.take(WINDOW)) > 0; await channel.waitForConfirms())
        while (count-- > 0) channel.sendToQueue(queue, Buffer.from(body), properties);
    },
    async consume(work) {
      await channel.prefetch(WINDOW);
      await channel.consume(queue, (message) => {
        channel.ack(message);
        work.finish(1);
      });
      await work.finished;
      await channel.close(); // The connection's close could overtake the last acks.
    },
    close: () => connection.close(),
  };
}

/** Returns a connection whose ask() sends a request of SNS for the training's topic. */
async function openSns({ cluster, node }) {
  const connection = await HttpConnection.open(node.sqs_tls, { ca: cluster.ca });
  async function ask(Action, fields) {
    const form = String(new URLSearchParams({ Action, TopicArn: TOPIC_ARN, ...fields }));
    const response = await connection.ask(sqsRequest(cluster.info.access_key, undefined, form, { service: "sns" }));
    assert.equal(response.status, 200, response.text);
  }
  return { ask, close: () => connection.drop() };
}

async function connectSns(site) {
  const { ask, close } = await openSns(site);
  return {
    async publish(work) {
      while (work.take(1)) await ask("Publish", { Message: site.body });
    },
    close,
  };
}

// `share` reduces the number of messages for the slower protocols, and `connections` keeps several requests in flight.
const LOADS = [
  { connect: clients.websocket.connect },
  { connect: connectBatches },
  { connect: clients.amqp.connect },
  { connect: connectAmqplib },
  { connect: clients["websocket-1"].connect, share: 0.05 },
  { connect: clients["sqs-10"].connect, share: 0.5, connections: 4, perRequest: 10 },
  { connect: clients["smq-10"].connect, share: 0.3, connections: 4, perRequest: 10 },
  { connect: clients["sqs-1"].connect, share: 0.1, connections: 8 },
  { connect: clients["smq-1"].connect, share: 0.05, connections: 8 },
  { connect: connectSns, consumer: clients["sqs-10"].connect, share: 0.1, connections: 8 },
];

/** Publishes on one site and consumes on another, until the queue is empty. */
async function pass({ connect, consumer = connect, share = 1, connections = 1 }, from, to) {
  const count = Math.ceil((share * PASS_BYTES) / (from.body.length + MESSAGE_OVERHEAD_BYTES));
  const open = (opener, site) => Promise.all(Array.from({ length: connections }, () => opener(site)));
  const [publishers, consumers] = [await open(connect, from), await open(consumer, to)];
  await Promise.all(consumers.map((c) => c.prepare?.()));
  const [sent, received] = [new Work(count), new Work(count)];
  await Promise.all([...publishers.map((c) => c.publish(sent)), ...consumers.map((c) => c.consume(received))]);
  await Promise.all([...publishers, ...consumers].map((c) => c.close()));
  await until(() => from.cluster.ctl(from.node.id, "queue", "show", from.queue).messages === 0);
}

const cluster = await Cluster.up({ set: { "network-threads": 0, "snapshot-min-bytes": 32 << 20 } });
process.on("exit", () => cluster.down());
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const { nodes, queue } = cluster.info;
const sns = await openSns({ cluster, node: nodes[0] });
await sns.ask("CreateTopic", { Name: "training" });
await sns.ask("Subscribe", { Protocol: "sqs", Endpoint: `arn:aws:sqs:local:000000000000:${queue}` });

let passes = 0;
for (const [i, size] of SIZES.entries()) {
  for (const durability of [1, 2]) {
    const body = "".padEnd(size, TEXTS[(i + durability) % 2]);
    cluster.ctl(nodes[0].id, "queue", "set", queue, `default-durability=${durability}`, "lease-secs=600");
    const site = (turn) => ({ cluster, node: nodes[turn % 3], queue, body, durability, nextKey() {} });
    for (const load of LOADS.filter(({ perRequest = 1 }) => perRequest * size < SMQ_BATCH_MAX_BYTES))
      await pass(load, site(++passes), site(Math.floor(passes / 3)));
  }
}
console.log(`${passes} passes are complete`);
process.exit(0);
