// Tests AMQP transactions and the anonymous relay on a cluster, through a follower. The unit tests in
// tests/unit/protocol/amqp cover the frames and errors in detail.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Cluster } from "../lib/harness.mjs";

const opened = [];
let cluster;
let leader;
let follower;

const ctl = (...args) => cluster.ctl(follower.id, ...args);
const count = (queue) => ctl("queue", "show", queue).messages;

async function open(options) {
  opened.push(await Connection.open(follower.amqp, options));
  return opened.at(-1);
}

/** Publishes an order to the queue, and begins a transaction that accepts the order and sends an invoice. */
async function beginStep(queue, invoice = "invoice") {
  const connection = await open();
  await (await connection.senderTo(queue)).send({ body: "order" });
  const receiver = await connection.receiver(queue, { source: queue });
  const sender = await connection.senderTo(`${queue}-out`);
  const transaction = await (await connection.coordinator()).declare();
  transaction.accept(await receiver.receive());
  transaction.send(sender, { body: invoice });
  await new Promise(setImmediate);
  return { connection, receiver, sender, transaction };
}

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  follower = cluster.info.nodes.find((n) => n.id !== leader);
});
afterEach(() => opened.splice(0).forEach((connection) => connection.end()));
after(() => cluster.down());

test("a commit includes a message of many frames and the work of closed links", async () => {
  const invoice = "x".repeat(300000);
  const { connection, receiver, sender, transaction } = await beginStep("closed", invoice);
  await Promise.all([receiver.close(), sender.close()]);
  assert.deepEqual([count("closed"), count("closed-out")], [1, 0]);
  await transaction.commit();
  assert.equal(count("closed"), 0);
  assert.equal((await (await connection.receiver("closed-out")).receive()).body, invoice);
});

test("a lost connection rolls back", async () => {
  const { connection } = await beginStep("lost");
  await connection.senderTo("lost"); // When the server has answered this attach, it has read the earlier frames.
  connection.end();
  const again = await (await (await open()).receiver("lost")).receive();
  assert.deepEqual([again.body, again.delivery_count, count("lost-out")], ["order", 1, 0]);
});

test("the relay checks the access key for each message", async () => {
  const key = { id: "relay", secret: ctl("key", "create", "relay", "--allow", "shop*:publish").secret };
  const connection = await open({ key });
  const relay = await connection.relay();
  await relay.send({ to: "shop-a", body: "a" });
  await assert.rejects(relay.send({ to: "bank", body: "b" }), /^Error: amqp:unauthorized-access/);
  await relay.send({ to: "/queues/shop-a", body: "c" });
  assert.equal(count("shop-a"), 2);
  ctl("key", "delete", "relay", "--yes");
  assert.match(await connection.ended(), /^amqp:unauthorized-access/);
});

test("open transactions, pending commits and relayed messages survive a failover", async () => {
  const [pending, later] = [await beginStep("pending"), await beginStep("later")];
  const relay = await pending.connection.relay();
  await cluster.command("pause", leader);
  const outcomes = Promise.all([pending.transaction.commit(), relay.send({ to: "relayed", body: "r" })]);
  await cluster.command("kill", leader);
  await outcomes;
  await later.transaction.commit();
  assert.deepEqual(["pending", "pending-out", "later", "later-out", "relayed"].map(count), [0, 1, 0, 1, 1]);
});
