// Tests that a message for a quorum queue has durability 2, and keeps the delivery mode with which it was sent.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";
import { closeAll, connect, get, openChannel, publish } from "./support.mjs";

const QUORUM = { arguments: { "x-queue-type": "quorum" } };
let t, address, ch;

const durabilities = async (queue) => (await t.json(`msg list ${queue}`)).messages.map((m) => m.durability);

before(async () => {
  t = await Topics.up(1);
  address = t.cluster.info.nodes[0].amqp;
  ch = await openChannel(await connect(address));
});

after(async () => {
  await closeAll();
  await t?.cluster.down();
});

test("a transient message has durability 2 only if one of its queues is a quorum queue", async () => {
  await ch.assertExchange("mixed", "direct");
  await ch.assertQueue("safe", QUORUM);
  await ch.assertQueue("plain");
  for (const [queue, key] of [
    ["safe", "both"],
    ["plain", "both"],
    ["plain", "one"],
  ])
    await ch.bindQueue(queue, "mixed", key);
  await publish(ch, "mixed", "one", "x");
  await publish(ch, "", "plain", "x");
  assert.deepEqual(await durabilities("plain"), [1, 1]);
  await publish(ch, "", "safe", "x", { deliveryMode: 1 });
  await publish(ch, "mixed", "both", "x");
  await publish(ch, "", "plain", "x", { CC: ["safe"] });
  assert.deepEqual(await durabilities("safe"), [2, 2, 2]);
  assert.equal((await get(ch, "safe")).properties.deliveryMode, 1);
  assert.equal((await get(ch, "safe")).properties.deliveryMode, undefined);
});

test("a host's default type, a topic and a dead-letter exchange also lead to durability 2", async () => {
  await t.json("vhost set strict --default-queue-type quorum");
  const strict = await openChannel(await connect(address, { vhost: "strict" }));
  await strict.assertQueue("jobs");
  await publish(strict, "", "jobs", "x");
  assert.deepEqual(await durabilities("strict~jobs"), [2]);

  await ch.assertQueue("target", QUORUM);
  await t.json("topic create news");
  await t.json("subscription bind target --topic news");
  await t.publish("news", [{ body: "x", durability: 1 }]);
  await ch.assertQueue("source", { messageTtl: 0, deadLetterExchange: "", deadLetterRoutingKey: "target" });
  await publish(ch, "", "source", "x");
  await until(async () => (await durabilities("target")).length === 2);
  assert.deepEqual(await durabilities("target"), [2, 2]);
});

test("the two versions of AMQP see each other's transient messages as transient", async () => {
  await ch.assertQueue("shared", QUORUM);
  const connection = await Connection.open(address);
  await (await connection.senderTo("shared")).send({ body: "x", durable: false });
  assert.deepEqual(await durabilities("shared"), [2]);
  assert.equal((await get(ch, "shared")).properties.deliveryMode, 1);
  for (const deliveryMode of [1, 2]) await publish(ch, "", "shared", "x", { deliveryMode });
  const receiver = await connection.receiver("shared", { source: "shared" });
  for (const isDurable of [false, true]) {
    const message = await receiver.receive();
    assert.equal(message.durable ?? false, isDurable);
    await receiver.settle(message, "accepted");
  }
  await connection.close();
});
