// Checks the queue operations of Alibaba's Node.js SDK, and prints "passed" at the end.
const assert = require("node:assert/strict");
const MNS = require("@alicloud/mns");

const {
  SMQ_ENDPOINT: endpoint,
  ALIBABA_CLOUD_ACCESS_KEY_ID: accessKeyId,
  ALIBABA_CLOUD_ACCESS_KEY_SECRET: accessKeySecret,
} = process.env;
const client = new MNS("any", { endpoint, accessKeyId, accessKeySecret });
const queue = "node-a";

// The SDK has no types for properties, but it converts nested objects to XML elements and back.
const property = { Name: "count", Value: "3", Type: "NUMBER" };
const newMessage = (body) => ({
  MessageBody: body,
  MessageGroupId: `group of ${body}`,
  UserProperties: { PropertyValue: property },
});
const fails = (code, promise) => assert.rejects(promise, { name: `MNS${code}Error` });

function checkMessage(body, message) {
  assert.deepEqual([message.MessageBody, message.MessageGroupId], [body, `group of ${body}`]);
  assert.deepEqual(message.UserProperties, [{ PropertyValue: [property] }]);
}

async function checkQueues() {
  assert.equal((await client.createQueue(queue)).headers.location, `${endpoint}/queues/node-a`);
  await client.createQueue("node-b");
  await fails("QueueAlreadyExist", client.createQueue(queue, { VisibilityTimeout: 600 }));
  await client.setQueueAttributes(queue, { VisibilityTimeout: 600 });
  assert.equal((await client.getQueueAttributes(queue)).body.VisibilityTimeout, "600");
  assert.deepEqual(
    (await client.listQueue(undefined, 10, "node-")).body,
    ["a", "b"].map((name) => ({ QueueURL: `${endpoint}/queues/node-${name}` })),
  );
}

async function checkOneMessage() {
  await fails("MessageNotExist", client.receiveMessage(queue));
  const sent = (await client.sendMessage(queue, newMessage("one"))).body;
  checkMessage("one", (await client.peekMessage(queue)).body);
  const received = (await client.receiveMessage(queue, 10)).body;
  checkMessage("one", received);
  assert.equal(received.MessageId, sent.MessageId);
  const changed = (await client.changeMessageVisibility(queue, received.ReceiptHandle, 300)).body;
  assert.equal((await client.deleteMessage(queue, changed.ReceiptHandle)).code, 204);
}

async function checkBatches() {
  const bodies = ["first", "second"];
  assert.equal((await client.batchSendMessage(queue, bodies.map(newMessage))).body.length, 2);
  const peeked = (await client.batchPeekMessage(queue, 16)).body;
  const received = (await client.batchReceiveMessage(queue, 16, 10)).body;
  for (const messages of [peeked, received]) bodies.forEach((body, i) => checkMessage(body, messages[i]));
  const handles = received.map((message) => message.ReceiptHandle);
  assert.equal((await client.batchDeleteMessage(queue, handles)).code, 204);
  const errors = (await client.batchDeleteMessage(queue, handles)).body;
  assert.deepEqual(
    errors.map((error) => [error.ErrorCode, error.ReceiptHandle]),
    handles.map((handle) => ["MessageNotExist", handle]),
  );
}

async function main() {
  await checkQueues();
  await checkOneMessage();
  await checkBatches();
  await fails("SignatureDoesNotMatch", new MNS("any", { endpoint, accessKeyId, accessKeySecret: "wrong" }).listQueue());
  await client.deleteQueue(queue);
  await fails("QueueNotExist", client.batchSendMessage(queue, [newMessage("lost")]));
  console.log("passed");
}

main();
