// An SQS delete after the visibility timeout removes the message or returns an error. The client is boto3 (late_delete.py).
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { Cluster, PYTHON, root } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 1 });
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

/** Sends one message with a key to `destination`, then runs a function of late_delete.py on `queue`. */
async function check(name, queue, destination = queue) {
  const {
    access_key: key,
    nodes: [{ sqs: endpoint }],
  } = cluster.info;
  const request = sqsRequest(key, "SendMessage", {
    QueueUrl: destination,
    MessageBody: "job",
    MessageGroupId: "customer-7",
  });
  assert.equal((await HttpConnection.once(endpoint, request)).status, 200);
  const env = { ENDPOINT: endpoint, AWS_ACCESS_KEY_ID: key.id, AWS_SECRET_ACCESS_KEY: key.secret };
  execFileSync(PYTHON, [`${root}/tests/e2e/aws/late_delete.py`, name, queue], { env, stdio: "pipe", timeout: 120000 });
}

function checkQueue(name, queue, ...settings) {
  cluster.ctl(1, "queue", "create", queue, ...settings);
  return check(name, queue);
}

function checkSubscription(name, subscription, ...settings) {
  const topic = `${subscription}-topic`;
  cluster.ctl(1, "topic", "create", topic);
  cluster.ctl(1, "subscription", "create", subscription, "--topic", topic, "retry-delay-secs=0", ...settings);
  return check(name, subscription, topic);
}

test("an expired handle deletes from an ordered queue", () => checkQueue("expired", "ordered", "key-mode=ordered"));
test("an expired handle deletes from a subscription", () => checkSubscription("expired", "billing"));
test("an earlier handle deletes a redelivered message from a standard queue", () =>
  checkQueue("redelivered", "standard"));
test("an earlier handle is rejected while another consumer has the ordered key", () =>
  checkSubscription("redelivered_in_order", "shipping"));
test("the handle of a dead-lettered message is rejected", () =>
  checkSubscription("dead_lettered", "audit", "max-deliveries=1"));
