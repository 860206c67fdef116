// The operations of each protocol that the upgrade drill sends through one node. Together they use every kind of RPC
// message. No operation is retried, and each function deletes what it has created.
import assert from "node:assert/strict";
import * as amqp091 from "../../../e2e/amqp091/support.mjs";
import { Connection } from "../../../e2e/lib/amqp.mjs";
import * as batch from "../../../e2e/lib/batch.mjs";
import { Fixture, succeeds } from "../../../e2e/lib/fixture.mjs";
import { until } from "../../../e2e/lib/harness.mjs";
import { HttpConnection, elements, smqRequest, sqsRequest } from "../../../e2e/lib/sqs_smq.mjs";

/** Each node listens on this port, at the loopback address that ends with its id. */
export const SQS_PORT = Number(process.env.DRILL_PORT ?? 24400);

const arn = (service, name) => `arn:aws:${service}:local:000000000000:${name}`;

/** Returns functions that send one request of each HTTP API, check its status and return its body. */
export function httpApis({ cluster, node }) {
  const key = cluster.info.access_key;
  const send = async (what, request, expected) => {
    const { status, text } = await HttpConnection.once(`http://localhost:${SQS_PORT}`, request, {
      host: `127.0.0.${node.id}`,
    });
    const problem = `${what}: ${status === 0 ? "the connection was closed" : `${status} ${text}`}`;
    assert.ok(expected ? status === expected : status >= 200 && status < 300, problem);
    return text;
  };
  return {
    sqs: async (action, fields, expected) =>
      JSON.parse((await send(action, sqsRequest(key, action, fields), expected)) || "{}"),
    sns: (Action, fields) =>
      send(Action, sqsRequest(key, undefined, String(new URLSearchParams({ Action, ...fields })), { service: "sns" })),
    smq: (method, path, body, expected) => send(`${method} ${path}`, smqRequest(key, method, path, body), expected),
  };
}

async function websocket({ cluster, node }) {
  const f = new Fixture(cluster);
  const at = { node: node.id - 1 };
  f.adminClient = await f.admin(at);
  const admin = async (cmd, fields) => succeeds(await f.command(cmd, fields));
  const publisher = await f.publisher({}, at);
  const [first, second] = await f.publishAll(publisher, 2, {
    durability: 1,
    publisherkey: "k",
    attributes: { a: "b" },
  });
  assert.equal((await publisher.ask({ body: "x", delay: -1 })).code, 203);
  assert.deepEqual(await f.list(), [first, second]);
  await admin("getmsg", { id: first });
  await admin("getcfg");
  await admin("setcfg", { "no-reply-timeout-secs": 11 });
  assert.equal((await f.command("setcfg", { "max-tasks": 5 })).code, 415);
  assert.match(JSON.stringify(await f.command("setcfg", { "messages-memory-used": 5 })), /messages-memory-used/);
  await admin("getlivestats");

  const lost = await f.subscriber(2, {}, at);
  await lost.messages(2);
  await lost.drop();
  const subscriber = await f.resume(lost.sessionid, { replay: true }, at);
  await subscriber.messages(2);
  succeeds(await subscriber.ask({ capacity: 3 }));
  await f.nack(subscriber, first);
  await admin("getdlqmsg", { id: first });
  await admin("history", { id: first });
  await admin("delmsg", { id: second });
  await subscriber.notice();
  await admin("redrive", { count: 1 });
  await f.ack(subscriber, (await subscriber.message()).id);
  await f.logout(subscriber);

  const extended = { extended: true, batch: true };
  const producer = await f.publisher(extended, at);
  const ids = (await batch.publish(producer, [{ body: "a" }, { body: "b" }])).map(({ id }) => id);
  const consumer = await f.subscriber(2, extended, at);
  await batch.receive(consumer, 2);
  assert.deepEqual(await batch.ack(consumer, [ids[0]]), [0]);
  succeeds(await consumer.ask({ acks: [ids[1]] }));

  const listener = await f.copySubscriber(at);
  succeeds(await (await f.copyPublisher(at)).ask({ body: "to all" }));
  await listener.message();
  await f.end();
}

async function sqsOperations(context) {
  const { sqs } = httpApis(context);
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arn("sqs", "sqs-dead"), maxReceiveCount: 5 });
  const dead = await sqs("CreateQueue", { QueueName: "sqs-dead" });
  const queue = await sqs("CreateQueue", { QueueName: "sqs", Attributes: { RedrivePolicy }, tags: { a: "b" } });
  assert.deepEqual(await sqs("GetQueueUrl", { QueueName: "sqs" }), queue);
  await sqs("CreateQueue", { QueueName: "sqs", Attributes: { DelaySeconds: "9" } }, 400);
  await sqs("CreateQueue", { QueueName: "sqs", Attributes: { KmsMasterKeyId: "alias/other" } }, 400);
  await sqs("SetQueueAttributes", { ...queue, Attributes: { VisibilityTimeout: "77" } });
  const { Attributes } = await sqs("GetQueueAttributes", { ...queue, AttributeNames: ["All"] });
  assert.equal(Attributes.VisibilityTimeout, "77");
  await sqs("TagQueue", { ...queue, Tags: { c: "d" } });
  assert.deepEqual((await sqs("ListQueueTags", queue)).Tags, { a: "b", c: "d" });
  assert.equal((await sqs("ListQueues", { QueueNamePrefix: "sqs" })).QueueUrls.length, 2);
  assert.deepEqual((await sqs("ListDeadLetterSourceQueues", dead)).queueUrls, [queue.QueueUrl]);
  await sqs("SendMessageBatch", { ...queue, Entries: ["a", "b"].map((Id) => ({ Id, MessageBody: Id })) });
  const [{ ReceiptHandle, Body }] = (await sqs("ReceiveMessage", { ...queue, WaitTimeSeconds: 5 })).Messages;
  assert.equal(Body, "a");
  await sqs("ChangeMessageVisibility", { ...queue, ReceiptHandle, VisibilityTimeout: 60 });
  await sqs("DeleteMessage", { ...queue, ReceiptHandle });
  await sqs("StartMessageMoveTask", { SourceArn: arn("sqs", "sqs-dead") });
  assert.equal((await sqs("ListMessageMoveTasks", { SourceArn: arn("sqs", "sqs-dead") })).Results.length, 1);
  await sqs("PurgeQueue", queue);
  for (const each of [queue, dead]) await sqs("DeleteQueue", each);
}

async function snsOperations(context) {
  const { sqs, sns } = httpApis(context);
  const queue = await sqs("CreateQueue", { QueueName: "sns-reader" });
  const [TopicArn] = elements(await sns("CreateTopic", { Name: "sns" }), "TopicArn");
  await sns("SetTopicAttributes", { TopicArn, AttributeName: "DisplayName", AttributeValue: "shown" });
  assert.match(await sns("GetTopicAttributes", { TopicArn }), /shown/);
  assert.ok(elements(await sns("ListTopics"), "TopicArn").includes(TopicArn));
  const subscribed = await sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: arn("sqs", "sns-reader") });
  const [SubscriptionArn] = elements(subscribed, "SubscriptionArn");
  await sns("SetSubscriptionAttributes", {
    SubscriptionArn,
    AttributeName: "RawMessageDelivery",
    AttributeValue: "true",
  });
  assert.match(await sns("GetSubscriptionAttributes", { SubscriptionArn }), /sns-reader/);
  assert.deepEqual(elements(await sns("ListSubscriptionsByTopic", { TopicArn }), "SubscriptionArn"), [SubscriptionArn]);
  await sns("Publish", { TopicArn, Message: "news" });
  assert.equal((await sqs("ReceiveMessage", { ...queue, WaitTimeSeconds: 5 })).Messages[0].Body, "news");
  await sns("Unsubscribe", { SubscriptionArn });
  await sns("DeleteTopic", { TopicArn });
  await sqs("DeleteQueue", queue);
}

async function smqOperations(context) {
  const { smq } = httpApis(context);
  const [queue, messages] = ["/queues/smq", "/queues/smq/messages"];
  const timeout = (secs) => `<Queue><VisibilityTimeout>${secs}</VisibilityTimeout></Queue>`;
  await smq("PUT", queue, timeout(40));
  await smq("PUT", queue, timeout(50), 409);
  await smq("PUT", `${queue}?metaoverride=true`, timeout(77));
  assert.deepEqual(elements(await smq("GET", queue), "VisibilityTimeout"), ["77"]);
  assert.match(await smq("GET", "/queues"), /smq/);
  await smq("POST", messages, "<Message><MessageBody>job</MessageBody></Message>");
  assert.deepEqual(elements(await smq("GET", `${messages}?peekonly=true`), "MessageBody"), ["job"]);
  const [first] = elements(await smq("GET", messages), "ReceiptHandle");
  const [second] = elements(
    await smq("PUT", `${messages}?ReceiptHandle=${first}&VisibilityTimeout=60`),
    "ReceiptHandle",
  );
  await smq("DELETE", `${messages}?ReceiptHandle=${second}`);
  await smq("DELETE", queue);
}

async function amqp10({ node, api }) {
  await api.ok("queue/declare", { name: "amqp" });
  const connection = await Connection.open(node.amqp);
  const sender = await connection.senderTo("amqp");
  for (const body of ["a", "b", "c"]) await sender.send({ body, durable: true });
  const receiver = await connection.receiver("amqp", { source: "amqp" });
  await receiver.settle(await receiver.receive());
  await receiver.settle(await receiver.receive(), "rejected");
  const transaction = await (await connection.coordinator()).declare();
  transaction.accept(await receiver.receive());
  transaction.send(sender, { body: "d", durable: true });
  await transaction.commit();
  assert.deepEqual(
    (await receiver.drain()).map((message) => message.body),
    ["d"],
  );
  await api.ok("queue/delete", { name: "amqp" });
  await until(() => receiver.error);
  await connection.close();
}

async function amqp091Operations({ node }) {
  const connection = await amqp091.connect(node.amqp);
  const channel = await amqp091.openChannel(connection);
  const persistent = { persistent: true };
  await channel.assertExchange("events", "topic");
  await channel.assertQueue("work", { arguments: { "x-max-length": 10, "x-max-priority": 5 } });
  await channel.assertQueue("", { exclusive: true });
  await channel.bindQueue("work", "events", "a.*");
  for (const body of ["a", "b", "c"]) await amqp091.publish(channel, "events", "a.b", body, persistent);
  assert.equal((await channel.checkQueue("work")).messageCount, 3);
  channel.ack(await amqp091.get(channel, "work", {}));
  await channel.prefetch(1);
  const consumer = await amqp091.consume(channel, "work");
  channel.reject((await consumer.take())[0], false);
  assert.equal(String((await consumer.take())[0].content), "c");
  await channel.cancel(consumer.consumerTag);
  const other = await amqp091.openChannel(connection);
  await assert.rejects(other.assertQueue("work", { arguments: { "x-max-length": 11 } }), { code: 406 });
  await channel.purgeQueue("work");
  await channel.unbindQueue("work", "events", "a.*");
  await channel.deleteQueue("work");
  await channel.deleteExchange("events");
  await connection.close();
}

/** The operations by protocol. Each takes the cluster, the node and an Api for that node. */
export const PROTOCOLS = {
  WebSocket: websocket,
  SQS: sqsOperations,
  SNS: snsOperations,
  SMQ: smqOperations,
  "AMQP 1.0": amqp10,
  "AMQP 0-9-1": amqp091Operations,
};
