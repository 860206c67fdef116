// Tests the tags, permissions and stored attributes of SQS queues on a cluster, and how holdfastctl shows them.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { Cluster, printed, program } from "../lib/harness.mjs";
import { HttpConnection, elements, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
let follower; // The zero-based index of the node that receives the requests.
before(
  async () => {
    cluster = await Cluster.up();
    follower = (await cluster.waitLeader()) % 3;
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

const ask = (action, body) =>
  HttpConnection.once(cluster.info.nodes[follower].sqs, sqsRequest(cluster.info.access_key, action, body));
const show = (name) =>
  execFileSync(program("ctl", "holdfastctl"), ["--socket", cluster.info.nodes[0].socket, "queue", "show", name], {
    encoding: "utf8",
  });
const arn = (name) => `arn:aws:sqs:local:000000000000:${name}`;

/** Sends a JSON request that must succeed, and returns the parsed response. */
async function ok(action, parameters) {
  const { status, text } = await ask(action, parameters);
  assert.equal(status, 200, text);
  return JSON.parse(text);
}

/** Sends a JSON request, and checks that the error's name and text match the pattern. */
const fails = async (action, parameters, pattern) => assert.match((await ask(action, parameters)).text, pattern);

/** Sends a query protocol request that must succeed, and returns the XML response. */
async function query(form) {
  const { status, text } = await ask(undefined, form);
  assert.equal(status, 200, text);
  return text;
}

const attributes = async (QueueUrl, ...AttributeNames) =>
  (await ok("GetQueueAttributes", { QueueUrl, AttributeNames })).Attributes ?? {};
const set = (QueueUrl, Attributes) => ok("SetQueueAttributes", { QueueUrl, Attributes });

/** Creates a queue whose messages move to the queue `dead` after one receive. */
async function createPair(source, dead, Attributes = {}) {
  await ok("CreateQueue", { QueueName: dead, Attributes });
  await ok("CreateQueue", {
    QueueName: source,
    Attributes: {
      ...Attributes,
      RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arn(dead), maxReceiveCount: 1 }),
    },
  });
}

/** Receives a message and makes it visible again. Returns undefined if there is none. */
async function failOne(QueueUrl) {
  const [m] = (await ok("ReceiveMessage", { QueueUrl, AttributeNames: ["All"] })).Messages ?? [];
  if (m) await ok("ChangeMessageVisibility", { QueueUrl, ReceiptHandle: m.ReceiptHandle, VisibilityTimeout: 0 });
  return m;
}

test("an exhausted message is delivered again if the dead-letter queue was deleted", async () => {
  await createPair("orphan", "orphan-dead");
  await ok("SendMessage", { QueueUrl: "orphan", MessageBody: "job" });
  await failOne("orphan");
  await ok("DeleteQueue", { QueueUrl: "orphan-dead" });
  for (const count of ["2", "3"]) assert.equal((await failOne("orphan"))?.Attributes.ApproximateReceiveCount, count);
});

test("an exhausted message stays visible until its full dead-letter queue has space", async () => {
  await createPair("crowded", "crowded-dead");
  cluster.ctl(1, "queue", "set", "crowded-dead", "max-messages=1");
  for (const QueueUrl of ["crowded", "crowded-dead"]) await ok("SendMessage", { QueueUrl, MessageBody: QueueUrl });
  for (const count of ["1", "2", "3"])
    assert.equal((await failOne("crowded"))?.Attributes.ApproximateReceiveCount, count);
  assert.equal((await attributes("crowded", "All")).ApproximateNumberOfMessages, "1");
  await ok("PurgeQueue", { QueueUrl: "crowded-dead" });
  assert.equal(await failOne("crowded"), undefined);
  assert.equal((await failOne("crowded-dead")).Body, "crowded");
});

test("a FIFO dead letter has its message id as its deduplication id", async () => {
  await createPair("jobs.fifo", "jobs-dead.fifo", { FifoQueue: "true" });
  const { MessageId } = await ok("SendMessage", {
    QueueUrl: "jobs.fifo",
    MessageBody: "job",
    MessageGroupId: "g",
    MessageDeduplicationId: "d",
  });
  assert.equal((await failOne("jobs.fifo")).Attributes.MessageDeduplicationId, "d");
  assert.equal(await failOne("jobs.fifo"), undefined);
  assert.equal((await failOne("jobs-dead.fifo")).Attributes.MessageDeduplicationId, MessageId);
});

test("tags are shared by both protocols and holdfastctl", async () => {
  const QueueUrl = "tagged";
  await ok("CreateQueue", { QueueName: QueueUrl, tags: { 'a "b"': "<é>", stage: "test" } });
  await query("Action=TagQueue&QueueUrl=tagged&Tag.1.Key=stage&Tag.1.Value=live&Tag.2.Key=gone&Tag.2.Value=");
  await query("Action=UntagQueue&QueueUrl=tagged&TagKey.1=gone&TagKey.2=absent");
  assert.deepEqual(elements(await query("Action=ListQueueTags&QueueUrl=tagged"), "Value"), ["&lt;é&gt;", "live"]);
  await query("Action=TagQueue&QueueUrl=tagged&Tag.Key=single&Tag.Value=1");
  assert.equal((await ok("ListQueueTags", { QueueUrl })).Tags.single, "1");
  await query("Action=UntagQueue&QueueUrl=tagged&TagKey=single");
  assert.deepEqual(cluster.ctl(1, "queue", "tag", "tagged", "sum=1=1").tags, {
    'a "b"': "<é>",
    stage: "live",
    sum: "1=1",
  });
  cluster.ctl(1, "queue", "untag", "tagged", "stage");
  assert.deepEqual(await ok("ListQueueTags", { QueueUrl }), { Tags: { 'a "b"': "<é>", sum: "1=1" } });
  assert.deepEqual(elements(await query("Action=ListQueueTags&QueueUrl=tagged"), "Key"), ["a &quot;b&quot;", "sum"]);
  assert.match(show("tagged"), /^tag sum=1=1$/m);
  await fails("CreateQueue", { QueueName: QueueUrl, tags: { sum: "2" } }, /QueueNameExists.*different tags.*sum/);
  const many = Object.fromEntries(Array.from({ length: 49 }, (_, i) => [`t${i}`, ""]));
  await fails("TagQueue", { QueueUrl, Tags: many }, /InvalidParameterValue.*at most 50 tags/);
});

test("a repeated CreateQueue names the attribute that differs", async () => {
  await ok("CreateQueue", { QueueName: "repeated" });
  await ok("CreateQueue", {
    QueueName: "repeated",
    Attributes: { SqsManagedSseEnabled: "TRUE", KmsDataKeyReusePeriodSeconds: "300", Policy: "" },
  });
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arn("tagged"), maxReceiveCount: 2 });
  for (const [name, value] of Object.entries({
    DelaySeconds: "1",
    KmsMasterKeyId: "k",
    RedrivePolicy,
  }))
    await fails(
      "CreateQueue",
      { QueueName: "repeated", Attributes: { [name]: value } },
      new RegExp(`QueueNameExists.*attribute ${name}"`),
    );
});

test("SqsManagedSseEnabled is false until a client sets it, and only a chosen value makes CreateQueue fail", async () => {
  const request = (SqsManagedSseEnabled) => ({ QueueName: "clear", Attributes: { SqsManagedSseEnabled } });
  await ok("CreateQueue", { QueueName: "clear" });
  for (const value of ["false", "true"]) await ok("CreateQueue", request(value));
  assert.equal((await attributes("clear", "All")).SqsManagedSseEnabled, "false");
  for (const [value, other] of [
    ["true", "false"],
    ["false", "true"],
  ]) {
    await set("clear", { SqsManagedSseEnabled: value });
    assert.equal((await attributes("clear", "All")).SqsManagedSseEnabled, value);
    await ok("CreateQueue", request(value));
    await fails("CreateQueue", request(other), /QueueNameExists.*attribute SqsManagedSseEnabled"/);
  }
});

test("one kind of encryption replaces the other, and queue show says that neither has an effect", async () => {
  const names = ["KmsMasterKeyId", "KmsDataKeyReusePeriodSeconds", "SqsManagedSseEnabled"];
  await ok("CreateQueue", { QueueName: "secret", Attributes: { KmsMasterKeyId: "alias/k" } });
  assert.deepEqual(Object.values(await attributes("secret", ...names)), ["alias/k", "300", "false"]);
  await set("secret", { KmsDataKeyReusePeriodSeconds: "900" });
  assert.deepEqual(Object.values(await attributes("secret", ...names)), ["alias/k", "900", "false"]);
  await set("secret", { SqsManagedSseEnabled: "True" });
  assert.deepEqual(await attributes("secret", ...names), { SqsManagedSseEnabled: "true" });
  assert.match(show("secret"), /^SqsManagedSseEnabled is stored but has no effect/m);
  const explain = () => printed("queue", "explain", "secret", "--socket", cluster.info.nodes[0].socket);
  assert.match(explain(), /^SqsManagedSseEnabled is stored .* does not encrypt/m);
  await set("secret", { SqsManagedSseEnabled: "false" });
  assert.doesNotMatch(explain(), /encrypt/);
});

test("AddPermission and RemovePermission edit the policy", async () => {
  const QueueUrl = "shared";
  await ok("CreateQueue", { QueueName: QueueUrl });
  const grant = { QueueUrl, Label: "one", AWSAccountIds: ["111111111111"], Actions: ["SendMessage", "PurgeQueue"] };
  await ok("AddPermission", grant);
  await fails("AddPermission", grant, /InvalidParameterValue.*Value one for parameter Label/);
  await query("Action=AddPermission&QueueUrl=shared&Label=two&AWSAccountId.1=222222222222&ActionName.1=*");
  await ok("RemovePermission", { QueueUrl, Label: "two" });
  assert.deepEqual(JSON.parse((await attributes(QueueUrl, "Policy")).Policy), {
    Version: "2008-10-17",
    Id: `${arn(QueueUrl)}/SQSDefaultPolicy`,
    Statement: [
      {
        Sid: "one",
        Effect: "Allow",
        Principal: { AWS: "arn:aws:iam::111111111111:root" },
        Action: ["SQS:SendMessage", "SQS:PurgeQueue"],
        Resource: arn(QueueUrl),
      },
    ],
  });
  await ok("RemovePermission", { QueueUrl, Label: "one" });
  assert.deepEqual(await attributes(QueueUrl, "Policy"), {});
});

test("RedrivePolicy comes back as it was written, until an operator changes the settings", async () => {
  const RedrivePolicy = `{ "maxReceiveCount": 4, "deadLetterTargetArn": "${arn("dead")}" }`;
  await ok("CreateQueue", { QueueName: "dead" });
  await ok("CreateQueue", { QueueName: "work", Attributes: { RedrivePolicy } });
  assert.deepEqual(await attributes("work", "RedrivePolicy"), { RedrivePolicy });
  cluster.ctl(1, "queue", "set", "work", "max-deliveries=5");
  assert.deepEqual(await attributes("work", "RedrivePolicy"), {
    RedrivePolicy: `{"deadLetterTargetArn":"${arn("dead")}","maxReceiveCount":5}`,
  });
  await set("dead", { RedrivePolicy });
  assert.deepEqual(await attributes("dead", "RedrivePolicy"), { RedrivePolicy });
  assert.equal(cluster.ctl(1, "queue", "show", "dead").settings["max-deliveries"], "auto");
  await set("dead", { RedriveAllowPolicy: '{"redrivePermission":"denyAll"}' });
  await fails(
    "CreateQueue",
    { QueueName: "late", Attributes: { RedrivePolicy } },
    /InvalidParameterValue.*RedriveAllowPolicy/,
  );
  assert.throws(
    () => cluster.ctl(1, "queue", "create", "late", "dead-letter-queue=dead"),
    ({ stdout }) => stdout.includes("RedriveAllowPolicy"),
  );
});
