// Tests that "msg history" finds a finished message by the id that its publisher gave it. The tests of Celery are in
// tests/frameworks/kombu.
import assert from "node:assert/strict";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { SQS } from "@aws-sdk/client-sqs";
import rhea from "rhea";
import { closeAll, connect, get, openChannel, publish } from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import { root, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const UUID = "6f1c2b9e-3d4a-4e5f-8a6b-7c8d9e0f1a2b";

let t, channel;
const expected = new Map(); // The steps of each id that a test has checked.

const node = () => t.cluster.info.nodes[t.node];
const stepsIn = ({ outcomes = [] }) => outcomes.map(({ queue, outcome }) => `${queue} ${outcome}`);
const steps = async (id) => stepsIn(await t.ask("msg history", id));

async function hasSteps(id, ...wanted) {
  await until(async () => (assert.deepEqual({ [id]: await steps(id) }, { [id]: wanted }), true));
  expected.set(id, wanted);
}

before(async () => {
  t = await Topics.up(3);
  t.node = (await t.cluster.waitLeader()) % 3;
  channel = await openChannel(await connect(node().amqp));
});
after(async () => {
  await closeAll();
  t?.cluster.down();
});

test("the library's job id comes before its deduplication id, and that before its key", async () => {
  await t.json("queue create library dedup-window-secs=1");
  cpSync(join(root, "src/client/js"), join(t.cluster.dir, "holdfast-mq"), { recursive: true });
  cpSync(join(root, "tests/e2e/node_modules/ws"), join(t.cluster.dir, "node_modules/ws"), { recursive: true });
  const library = await import(join(t.cluster.dir, "holdfast-mq/index.js"));
  const { id, secret } = t.cluster.info.access_key;
  const client = await library.connect({ urls: [node().url], accessKey: `${id}:${secret}`, ca: t.cluster.info.ca });
  try {
    const queue = client.queue("library");
    await queue.publish("x", { key: "key-1" });
    await queue.publish("x", { key: "hidden-1", dedupId: "dedup-1" });
    await queue.publish("x", { dedupId: "dedup-ü", attributes: { tenant: "a" } });
    await queue.publish("x", { key: "hidden-2", dedupId: "hidden-3", jobId: "job-1" });
    await queue.publish("x", { key: "hidden-4", attributes: { task: "add", id: 'task-"1"' } });
    await until(async () => (await t.show("library")).dedup_ids === 0);
    assert.equal((await t.json("msg search library --match dedup-1")).messages.length, 1);
    const attributes = [];
    await queue.consume((message) => void attributes.push({ ...message.attributes }), { concurrency: 1 });
    for (const id of ["key-1", "dedup-1", "dedup-ü", "job-1", 'task-"1"']) await hasSteps(id, "library acked");
    assert.deepEqual(attributes.slice(0, 4), [{}, {}, { tenant: "a" }, {}]);
  } finally {
    await client.close();
  }
  for (const id of ["hidden-1", "hidden-2", "hidden-3", "hidden-4", "key-"]) await hasSteps(id);
  await t.json("job show library job-1");
  await t.refused(4, /no pending job 'key-1' and no outcome/, "job show library key-1");
});

test("a stored deduplication id changes neither the length of a message nor what a filter sees", async () => {
  await t.json("queue create plain");
  const admin = await t.client("plain", "admin");
  for (const attributes of [undefined, { a: "b" }]) {
    const ids = await t.publish("plain", [
      { body: "x", attributes },
      { body: "x", attributes, dedupid: `dedup-${Boolean(attributes)}` },
    ]);
    const [without, withId] = [
      await admin.ask({ cmd: "getmsg", id: ids[0] }),
      await admin.ask({ cmd: "getmsg", id: ids[1] }),
    ];
    assert.ok(without.len > 0);
    assert.deepEqual([withId.len, withId.msg.attributes], [without.len, attributes]);
  }
  await admin.drop();
  const topic = await t.pair("selected", "--selector", "a = 'b'");
  await t.publish(topic, [
    { body: "no", dedupid: "unselected" },
    { body: "yes", dedupid: "selected-1", attributes: { a: "b" } },
  ]);
  assert.equal((await t.consume("selected", 1))[0].body, "yes");
  await hasSteps("selected-1", "selected acked");
});

test("AMQP 0-9-1 has a message id, a correlation id and Celery's headers", async () => {
  await channel.assertQueue("rabbit");
  for (const properties of [
    { messageId: "message-1", correlationId: "hidden-5" },
    { correlationId: "correlation-1" },
    { headers: { id: "task-2", task: "add" } },
    { headers: { id: "hidden-6", other: "task" } },
    { messageId: "m".repeat(255) },
    { messageId: "\x01\x02" },
  ]) {
    await publish(channel, "", "rabbit", "x", properties);
    channel.ack(await get(channel, "rabbit", {}));
  }
  for (const id of ["message-1", "correlation-1", "task-2", "m".repeat(255), "0102"])
    await hasSteps(id, "rabbit acked");
  for (const id of ["hidden-5", "hidden-6"]) await hasSteps(id);
  const { out } = await t.ctl("msg history message-1");
  assert.match(
    out,
    /^\d{4}-\S+Z {2}\S{36} {2}queue rabbit: acked, attempts 1, .*consumer \S+.*, publisher's id message-1\n/,
  );
});

test("the ids of AMQP 1.0 can have any type and can be long", async () => {
  await t.json("queue create typed");
  const long = "é".repeat(400);
  const binary = Buffer.alloc(300, 0xfe);
  const cases = [
    ["string-1", { message_id: "string-1", correlation_id: "hidden-7" }],
    ["1234", { message_id: 1234 }],
    [UUID, { message_id: rhea.string_to_uuid(UUID) }],
    ["00ff10", { message_id: rhea.types.wrap_binary(Buffer.from("00ff10", "hex")) }],
    [binary.toString("hex"), { message_id: rhea.types.wrap_binary(binary) }],
    [`${long}1`, { message_id: `${long}1` }],
    ["correlation-2", { message_id: "x".repeat(5000), correlation_id: "correlation-2" }],
    ["dedup-2", { group_id: "hidden-8", message_annotations: { "x-opt-dedup-id": "dedup-2" } }],
    ["group-1", { group_id: "group-1" }],
  ];
  const connection = await Connection.open(node().amqp);
  const sender = await connection.sender("typed");
  await connection.receiver("typed", { autoaccept: true, credit_window: 10 });
  for (const [, fields] of cases) await sender.send({ body: "x", durable: true, ...fields });
  for (const [id] of cases) await hasSteps(id, "typed acked");
  await connection.close();
  for (const id of ["hidden-7", "hidden-8", `${long}2`]) await hasSteps(id);
  const [{ publisher_id: shortened }] = (await t.ask("msg history", `${long}1`)).outcomes;
  await hasSteps(shortened, "typed acked");
  await t.refused(2, /1 to 4096 bytes/, "msg history", "x".repeat(5000));
});

test("SQS has a deduplication id, or its message group if the id is derived from the body", async () => {
  const { id, secret } = t.cluster.info.access_key;
  const sqs = new SQS({
    endpoint: node().sqs.replace("localhost", "127.0.0.1"),
    region: "local",
    useQueueUrlAsEndpoint: false,
    credentials: { accessKeyId: id, secretAccessKey: secret },
  });
  const Attributes = { FifoQueue: "true", ContentBasedDeduplication: "true" };
  const { QueueUrl } = await sqs.createQueue({ QueueName: "aws.fifo", Attributes });
  for (const fields of [
    { MessageGroupId: "hidden-9", MessageDeduplicationId: "dedup-3" },
    { MessageGroupId: "group-2" },
  ]) {
    await sqs.sendMessage({ QueueUrl, MessageBody: "x", ...fields });
    const [{ ReceiptHandle }] = (await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 20 })).Messages;
    await sqs.deleteMessage({ QueueUrl, ReceiptHandle });
  }
  sqs.destroy();
  for (const id of ["dedup-3", "group-2"]) await hasSteps(id, "aws.fifo acked");
  await hasSteps("hidden-9");
});

test("a message that went to several queues shows each in order, if the key may read it", async () => {
  await channel.assertExchange("orders", "fanout");
  for (const queue of ["billing", "shipping"]) {
    await channel.assertQueue(queue);
    await channel.bindQueue(queue, "orders", "");
  }
  await publish(channel, "orders", "", "x", { messageId: "order-1" });
  channel.ack(await get(channel, "shipping", {}));
  await hasSteps("order-1", "shipping acked");
  channel.ack(await get(channel, "billing", {}));
  await hasSteps("order-1", "shipping acked", "billing acked");
  assert.deepEqual(stepsIn(await t.json("msg history billing order-1")), ["billing acked"]);
  await hasSteps((await t.json("msg history order-1")).outcomes[0].id, "shipping acked", "billing acked");

  const reader = await t.withKey("reader", "billing:inspect shipping:publish,consume,monitor");
  const ask = (key, fields) => key.ask({ cmd: "msg history", ...fields });
  assert.deepEqual(stepsIn((await ask(reader, { id: "order-1" })).result), ["billing acked"]);
  assert.match((await reader.ctl("msg history message-1")).err, /no finished message has the id/);
  assert.match((await reader.ctl("msg history shipping order-1")).err, /permission/);
  const writer = await t.withKey("writer", "*:publish,consume,monitor");
  assert.match((await writer.ctl("msg history order-1")).err, /permission/);
});

test("a message of any protocol keeps its id through a retry queue", async () => {
  const via = (queue) => ({ deadLetterExchange: "", deadLetterRoutingKey: queue });
  await channel.assertQueue("work", via("retry"));
  await channel.assertQueue("retry", { messageTtl: 1, ...via("work") });
  const { login } = await t.withKey("publisher", "work:publish");
  const client = await t.client("work", "publisher", login);
  const connection = await Connection.open(node().amqp);
  const sender = await connection.sender("work");
  for (const [id, send] of Object.entries({
    "retried-1": () => publish(channel, "", "work", "x", { messageId: "retried-1" }),
    "retried-2": () => client.ask({ body: "x", durability: 1, jobid: "retried-2" }),
    "retried-3": () => client.ask({ body: "x", durability: 1, publisherkey: "retried-3" }),
    "retried-4": () => sender.send({ body: "x", durable: true, correlation_id: "retried-4" }),
  })) {
    await send();
    channel.reject(await get(channel, "work", {}), false);
    channel.ack(await get(channel, "work", {}));
    await hasSteps(id, "work dead", "work moved", "retry dead", "retry moved", "work acked");
  }
  await client.drop();
  await connection.close();
});

test("a search lists the newest 50 outcomes, and an unknown id gets the time of the oldest record", async () => {
  await t.json("queue create busy");
  const ids = await t.publish("busy", Array(60).fill({ body: "x", publisherkey: "customer-1" }));
  await t.consume("busy", ids.length);
  const { outcomes, has_more } = await t.json("msg history customer-1");
  assert.deepEqual([outcomes.map(({ id }) => id), has_more], [ids.slice(-50), true]);
  const oldest = new Date((await t.json(`msg outcomes ${t.cluster.info.queue}`)).horizon_ms).toISOString();
  await t.refused(
    4,
    RegExp(`no finished message has the id 'order-2': .* reach back to ${oldest}`),
    "msg history order-2",
  );
});

test("if several queues have lost outcomes, the answer gives a time that holds for all of them", async () => {
  const queues = ["flood-1", "flood-2"];
  for (const queue of queues) {
    await channel.assertQueue(queue, { maxLength: 1 });
    for (let i = 0; i < 15000; i++) channel.sendToQueue(queue, Buffer.from("x"), { messageId: String(i).padEnd(255) });
    await channel.waitForConfirms();
    await until(async () => (await t.show(queue)).messages === 1);
  }
  const [first, latest] = await Promise.all(
    queues.map(async (queue) => (await t.json(`msg outcomes ${queue}`)).horizon_ms),
  );
  assert.ok(first < latest);
  await t.refused(
    4,
    RegExp(`reach back to ${new Date(latest).toISOString()} \\(in queue flood-2, `),
    "msg history order-2",
  );
  assert.equal((await t.json("msg history order-1")).horizon_ms, latest);
});

test("every id is found after a failover", async () => {
  await t.failOver();
  for (const [id, wanted] of expected) assert.deepEqual({ [id]: await steps(id) }, { [id]: wanted });
});
