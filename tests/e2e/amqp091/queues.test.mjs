// Tests the replies and errors of the methods of queues. tests/unit/broker/test_declare.c tests the broker's rules.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { closeAll, connect, openChannel, publish } from "./support.mjs";

let cluster;
const open = (vhost) => connect(cluster.info.nodes[0].amqp, { vhost });
const channel = async (vhost) => openChannel(await open(vhost));

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
});

after(async () => {
  await closeAll();
  cluster?.down();
});

test("a queue keeps its original name within its virtual host", async () => {
  const [queue, shop] = ["celery@größe", await channel("shop")];
  await shop.assertQueue(queue);
  await publish(shop, "", queue, "a");
  assert.deepEqual(await shop.checkQueue(queue), { queue, messageCount: 1, consumerCount: 0 });
  await assert.rejects((await channel("/")).checkQueue(queue), /NOT_FOUND - no queue 'celery@größe' in vhost '\/'/);
  await assert.rejects((await channel("/shop")).deleteQueue(queue, { ifEmpty: true }), /406.*not empty/);
  assert.deepEqual(await shop.purgeQueue(""), { messageCount: 1 });
});

test("an error names the invalid or differing argument", async () => {
  const declare = async (options) => (await channel()).assertQueue("q", options);
  await assert.rejects(declare({ expires: 0 }), /406.*invalid arg 'x-expires'/);
  await declare({ deadLetterExchange: "x" });
  await assert.rejects(declare({}), /406.*'x-dead-letter-exchange'.*received 'none' but current is 'x'/);
});

test("SQS explains why a queue with a dead-letter exchange takes no RedrivePolicy", async () => {
  await (await channel()).assertQueue("forwards", { deadLetterExchange: "x" });
  const policy = { deadLetterTargetArn: "arn:aws:sqs:local:000000000000:demo", maxReceiveCount: 1 };
  const request = sqsRequest(cluster.info.access_key, "SetQueueAttributes", {
    QueueUrl: "http://localhost/0/forwards",
    Attributes: { RedrivePolicy: JSON.stringify(policy) },
  });
  assert.match((await HttpConnection.once(cluster.info.nodes[0].sqs, request)).text, /dead-letter exchange/);
});

test("an exclusive queue is gone when its connection has closed", async () => {
  const owner = await open("shop");
  const { queue } = await (await openChannel(owner)).assertQueue("", { exclusive: true });
  assert.match(queue, /^amq\.gen-\w{32}$/);
  await assert.rejects((await channel("shop")).checkQueue(queue), { code: 405 });
  await owner.close();
  await assert.rejects((await channel("shop")).checkQueue(queue), { code: 404 });
});
