// Tests the replies from which an AWS SDK decides whether and when to repeat a request.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

/** @type {Cluster} */
let cluster;
before(async () => (cluster = await Cluster.up({ nodes: 1 })));
after(() => cluster?.down());

/**
 * Sends bytes on a new connection. `reply` also has the value of x-amz-retry-after.
 * @param {Buffer} bytes
 */
async function send(bytes) {
  const connection = await HttpConnection.open(cluster.info.nodes[0].sqs);
  let received = "";
  connection.socket.prependListener("data", (/** @type {Buffer} */ data) => (received += data));
  const reply = connection.ask(bytes).then((response) => ({
    ...response,
    retryAfter: /^x-amz-retry-after: (\d+)\r$/m.exec(received)?.[1],
  }));
  return { connection, reply };
}

for (const service of ["sqs", "sns"])
  test(`an upload to ${service} that exceeds the memory for new connections is told to wait`, async () => {
    const request = sqsRequest(cluster.info.access_key, undefined, "x".repeat(1000000), { service });
    const uploads = await Promise.all(Array.from({ length: 50 }, () => send(request.subarray(0, -1))));
    const first = await Promise.race(uploads.map(({ reply }) => reply));
    for (const { connection } of uploads) connection.drop();
    assert.deepEqual([outcome(first), first.retryAfter], ["503 ServiceUnavailable", "3000"]);
  });

test("a stopping node ends a long poll with an empty reply, and lets other requests go elsewhere at once", async () => {
  const key = cluster.info.access_key;
  const creation = { QueueName: "jobs", Attributes: { ReceiveMessageWaitTimeSeconds: "20" } };
  assert.equal((await (await send(sqsRequest(key, "CreateQueue", creation))).reply).status, 200);
  const upload = await send(sqsRequest(key, "SendMessage", { QueueUrl: "jobs", MessageBody: "m" }).subarray(0, -1));
  const polls = await Promise.all(
    [
      sqsRequest(key, "ReceiveMessage", { QueueUrl: "jobs", WaitTimeSeconds: 20 }),
      sqsRequest(key, "ReceiveMessage", { QueueUrl: "jobs" }),
      sqsRequest(key, undefined, "Action=ReceiveMessage&QueueUrl=jobs"),
      smqRequest(key, "GET", "/queues/jobs/messages?waitseconds=20"),
    ].map(send),
  );
  await until(() => cluster.ctl(1, "queue", "show", "jobs").polls === polls.length);
  await cluster.command("stop", "1");
  const replies = await Promise.all(polls.map(({ reply }) => reply));
  assert.deepEqual(replies.map(outcome), ["200", "200", "200", "404 MessageNotExist"]);
  assert.deepEqual([replies[0].text, replies[1].text], ["{}", "{}"]);
  assert.match(replies[2].text, /<ReceiveMessageResult\/>/);
  const interrupted = await upload.reply;
  assert.deepEqual([outcome(interrupted), interrupted.retryAfter], ["503 ServiceUnavailable", "50"]);
});
