// Tests the SNS and STS APIs through a follower, so that every request and reply also crosses a peer link.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { until } from "../lib/harness.mjs";
import { HttpConnection, elements, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

let t, everything;
before(async () => {
  t = await Topics.up(3);
  t.node = (await t.cluster.waitLeader()) % 3;
  everything = t.cluster.info.access_key;
});
after(() => t?.cluster.down());

const node = () => t.cluster.info.nodes[t.node];
const topicArn = (name) => `arn:aws:sns:local:000000000000:${name}`;
const queueArn = (name) => `arn:aws:sqs:local:000000000000:${name}`;
const entities = { "&quot;": '"', "&amp;": "&", "&lt;": "<", "&gt;": ">" };
const texts = (xml, name) => elements(xml, name).map((text) => text.replace(/&\w+;/g, (entity) => entities[entity]));
const md5 = (text) => createHash("md5").update(text).digest("hex");

/** Returns the parameters for a list of objects, such as Tags.member.1.Key. */
const rows = (list, objects) =>
  Object.fromEntries(
    objects.flatMap((o, i) => Object.entries(o).map(([field, value]) => [`${list}.${i + 1}.${field}`, value])),
  );
const attributes = (map) =>
  rows(
    "Attributes.entry",
    Object.entries(map).map(([key, value]) => ({
      key,
      value: typeof value === "object" ? JSON.stringify(value) : value,
    })),
  );
const tags = (map) =>
  rows(
    "Tags.member",
    Object.entries(map).map(([Key, Value]) => ({ Key, Value })),
  );
const strings = (map) =>
  rows(
    "MessageAttributes.entry",
    Object.entries(map).map(([Name, text]) => ({ Name, "Value.DataType": "String", "Value.StringValue": text })),
  );
const batch = (entries) =>
  rows(
    "PublishBatchRequestEntries.member",
    entries.map((entry, i) => ({ Id: `e${i}`, ...entry })),
  );

function call(Action, parameters, { key = everything, service = "sns", headers } = {}) {
  return HttpConnection.once(
    node().sqs,
    sqsRequest(key, undefined, new URLSearchParams({ Action, ...parameters }).toString(), { service, headers }),
  );
}
async function sns(...request) {
  const response = await call(...request);
  assert.equal(response.status, 200, response.text);
  return response.text;
}
async function refused(expected, pattern, ...request) {
  const response = await call(...request);
  assert.equal(outcome(response), expected, response.text);
  assert.match(response.text, pattern);
}
async function attributesOf(...request) {
  const xml = await sns(...request);
  const values = texts(xml, "value");
  return Object.fromEntries(texts(xml, "key").map((key, i) => [key, values[i]]));
}
const sqsCall = (action, name, more) =>
  HttpConnection.once(node().sqs, sqsRequest(everything, action, { QueueUrl: `http://localhost/0/${name}`, ...more }));
async function createQueue(name) {
  const Attributes = name.endsWith(".fifo") ? { FifoQueue: "true" } : {};
  assert.equal(
    (await HttpConnection.once(node().sqs, sqsRequest(everything, "CreateQueue", { QueueName: name, Attributes })))
      .status,
    200,
  );
}
const createTopic = async (Name, map = {}, options = {}) =>
  texts(await sns("CreateTopic", { Name, ...attributes(map) }, options), "TopicArn")[0];
const subscription = (topic, queue, map = {}) => ({
  TopicArn: topicArn(topic),
  Protocol: "sqs",
  Endpoint: queueArn(queue),
  ...attributes(map),
});
const subscribe = async (topic, queue, map, options) =>
  texts(await sns("Subscribe", subscription(topic, queue, map), options), "SubscriptionArn")[0];
const publish = (topic, Message, more, options) =>
  sns("Publish", { TopicArn: topicArn(topic), Message, ...more }, options);
const change = (SubscriptionArn, AttributeName, AttributeValue) => [
  "SetSubscriptionAttributes",
  { SubscriptionArn, AttributeName, AttributeValue },
];
async function receive(queue) {
  const { text } = await sqsCall("ReceiveMessage", queue, {
    MaxNumberOfMessages: 10,
    AttributeNames: ["All"],
    MessageAttributeNames: ["All"],
  });
  return JSON.parse(text).Messages ?? [];
}
const bodies = async (queue) => (await receive(queue)).map((m) => m.Body);

/** Creates an access key, and returns the options with which call() uses it. */
async function keyFor(id, rules, ...more) {
  const key = await t.json(`key create ${id} --allow`, rules, ...more);
  await until(async () => (await call("GetCallerIdentity", {}, { key, service: "sts" })).status === 200);
  return { key };
}

test("the signed service selects the API", async () => {
  const identity = await sns("GetCallerIdentity", {}, { service: "sts" });
  assert.deepEqual(texts(identity, "Arn"), [`arn:aws:iam::000000000000:user/${everything.id}`]);
  await refused(
    "403 SignatureDoesNotMatch",
    /sts/,
    "GetCallerIdentity",
    {},
    { service: "sts", key: { ...everything, secret: "wrong" } },
  );
  await refused("400 InvalidAction", /AssumeRole/, "AssumeRole", {}, { service: "sts" });
  await refused("400 InvalidAction", /ConfirmSubscription/, "ConfirmSubscription", {});
  await refused("400 UnsupportedOperation", /cloudformation/, "ListStacks", {}, { service: "cloudformation" });
  const json = await call(
    "ListTables",
    {},
    { service: "dynamodb", headers: { "x-amz-target": "DynamoDB_20120810.ListTables" } },
  );
  assert.match(JSON.parse(json.text).message, /'dynamodb' is not supported/);
});

test("a topic keeps its attributes, tags and policy, and a rejected change has no effect", async () => {
  const TopicArn = await createTopic("kept.fifo", {
    FifoTopic: "TRUE",
    DisplayName: "a<b",
    FifoThroughputScope: "Topic",
  });
  const set = (AttributeName, AttributeValue) => ["SetTopicAttributes", { TopicArn, AttributeName, AttributeValue }];
  await sns(...set("ArchivePolicy", '{ "MessageRetentionPeriod": "30" }'));
  await sns("AddPermission", {
    TopicArn,
    Label: "partner",
    "AWSAccountId.member.1": "1",
    "ActionName.member.1": "Publish",
  });
  const kept = await attributesOf("GetTopicAttributes", { TopicArn });
  assert.deepEqual(
    [kept.DisplayName, kept.FifoThroughputScope, kept.ArchivePolicy],
    ["a<b", "Topic", '{ "MessageRetentionPeriod": "30" }'],
  );
  assert.deepEqual(
    JSON.parse(kept.Policy).Statement.map((s) => s.Sid),
    ["__default_statement_ID", "partner"],
  );
  assert.match((await t.ctl("topic show kept.fifo")).out, /archive-days\W+30/);

  await refused("400 InvalidParameter", /Colour/, ...set("Colour", "red"));
  await refused("400 InvalidParameter", /Policy/, ...set("Policy", "{"));
  await refused("400 InvalidParameter", /MaximumMessageSize/, ...set("MaximumMessageSize", "1023"));
  await refused("400 InvalidParameter", /different attributes/, "CreateTopic", {
    Name: "kept.fifo",
    ...attributes({ FifoTopic: "true", DisplayName: "c" }),
  });
  await refused("400 InvalidParameter", /FifoTopic/, "CreateTopic", { Name: "kept.fifo" });
  assert.deepEqual(await attributesOf("GetTopicAttributes", { TopicArn }), kept);

  await sns("TagResource", { ResourceArn: TopicArn, ...tags({ a: "1", b: "2" }) });
  const create = (map) => ["CreateTopic", { Name: "kept.fifo", ...attributes({ FifoTopic: "true" }), ...tags(map) }];
  await sns(...create({ a: "1" }));
  await refused("400 InvalidParameter", /different tags/, ...create({ a: "2" }));
  await sns("UntagResource", { ResourceArn: TopicArn, "TagKeys.member.1": "a" });
  await refused("400 TagLimitExceeded", /50/, "TagResource", {
    ResourceArn: TopicArn,
    ...tags(Object.fromEntries(Array.from({ length: 50 }, (_, i) => [i, ""]))),
  });
  assert.deepEqual(texts(await sns("ListTagsForResource", { ResourceArn: TopicArn }), "Key"), ["b"]);
  assert.match(
    (await sqsCall("SendMessage", "kept.fifo", { MessageBody: "x", MessageGroupId: "g" })).text,
    /QueueDoesNotExist/,
  );
});

test("consumers of every protocol receive the same notification", async () => {
  await createTopic("wrapped");
  const arns = {};
  for (const queue of ["by-sqs", "by-smq", "by-websocket", "by-amqp"]) {
    await createQueue(queue);
    arns[queue] = await subscribe("wrapped", queue);
  }
  const Message = `"quoted" \\ ü\n${"long ".repeat(20000)}`;
  const more = { Subject: 'the "subject"', ...strings({ kind: "Not a label" }) };
  const [MessageId] = texts(
    await publish("wrapped", Message, more, { headers: { "x-amzn-trace-id": "Root=1-2" } }),
    "MessageId",
  );

  const [copy] = await receive("by-sqs");
  const notification = JSON.parse(copy.Body);
  assert.deepEqual(
    [notification.MessageId, notification.TopicArn, notification.Subject],
    [MessageId, topicArn("wrapped"), more.Subject],
  );
  assert.equal(notification.Message, Message);
  assert.deepEqual(notification.MessageAttributes, { kind: { Type: "String", Value: "Not a label" } });
  assert.ok(Math.abs(Date.parse(notification.Timestamp) - Date.now()) < 600000, notification.Timestamp);
  assert.deepEqual(
    [copy.MD5OfBody, copy.MessageAttributes, copy.Attributes.AWSTraceHeader],
    [md5(copy.Body), undefined, "Root=1-2"],
  );
  assert.notEqual(copy.MessageId, MessageId);
  assert.ok(notification.UnsubscribeURL.endsWith(`=${arns["by-sqs"]}`), notification.UnsubscribeURL);

  const expected = (queue) => copy.Body.replace(arns["by-sqs"], arns[queue]);
  const smq = await HttpConnection.once(node().sqs, smqRequest(everything, "GET", "/queues/by-smq/messages"));
  assert.deepEqual(texts(smq.text, "MessageBody"), [expected("by-smq")]);
  const client = await t.client("by-websocket", "subscriber", {
    username: everything.id,
    password: everything.secret,
    capacity: 1,
  });
  assert.equal((await client.message()).body, expected("by-websocket"));
  await client.drop();
  const amqp = await Connection.open(node().amqps, { key: everything, tls: { ca: t.cluster.ca } });
  const receiver = await amqp.receiver("by-amqp");
  assert.equal((await receiver.receive()).body, expected("by-amqp"));

  await (await amqp.sender("wrapped", "topics")).send({ body: "from AMQP", application_properties: { n: 7 } });
  const converted = JSON.parse((await receiver.receive()).body);
  assert.deepEqual(
    [converted.Message, converted.MessageAttributes],
    ["from AMQP", { n: { Type: "Number", Value: "7" } }],
  );
  amqp.end();
});

test("changes to a subscription apply to later messages, and survive a failover", async () => {
  await createTopic("changing");
  await createQueue("changing");
  await refused("400 InvalidParameter", /email.* is not supported/, "Subscribe", {
    ...subscription("changing", "changing"),
    Protocol: "email",
  });
  await refused("404 NotFound", /Topic/, "Subscribe", { ...subscription("missing", "changing"), Protocol: "email" });
  const policy = '{"a": {"b": [1]}}';
  const arn = await subscribe("changing", "changing", { RawMessageDelivery: "true" });
  await refused("400 InvalidParameter", /Nested keys/, ...change(arn, "FilterPolicy", policy));
  await sns(...change(arn, "FilterPolicyScope", "MessageBody"));
  await sns(...change(arn, "FilterPolicy", policy));
  await refused("400 InvalidParameter", /Nested keys/, ...change(arn, "FilterPolicyScope", "MessageAttributes"));
  await refused(
    "400 InvalidParameter",
    /exists/,
    "Subscribe",
    subscription("changing", "changing", { FilterPolicy: {} }),
  );
  const kept = await attributesOf("GetSubscriptionAttributes", { SubscriptionArn: arn });
  assert.deepEqual([kept.FilterPolicy, kept.FilterPolicyScope], [policy, "MessageBody"]);

  await t.failOver();
  t.node = (await t.cluster.waitLeader()) % 3;
  await until(async () => (await call("GetSubscriptionAttributes", { SubscriptionArn: arn })).status === 200);
  assert.deepEqual(await attributesOf("GetSubscriptionAttributes", { SubscriptionArn: arn }), kept);
  await publish("changing", '{"a":{"b":2}}');
  await publish("changing", JSON.stringify({ default: "unused", sqs: '{"a":{"b":1}}' }), { MessageStructure: "json" });
  await sns(...change(arn, "FilterPolicy", "{}"));
  await publish("changing", "unfiltered");
  await sns("Unsubscribe", { SubscriptionArn: arn });
  await sns("Unsubscribe", { SubscriptionArn: arn });
  await publish("changing", "too late");
  assert.deepEqual(await bodies("changing"), ['{"a":{"b":1}}', "unfiltered"]);
  await refused("404 NotFound", /Subscription/, "GetSubscriptionAttributes", { SubscriptionArn: arn });
});

test("an empty FilterPolicy removes an operator's selector", async () => {
  await createTopic("selected");
  await createQueue("selected");
  const arn = await subscribe("selected", "selected", { RawMessageDelivery: "true" });
  await t.json("subscription set selected --topic selected --selector a=1");
  await sns(...change(arn, "FilterPolicy", "{}"));
  await publish("selected", "unfiltered");
  assert.deepEqual(await bodies("selected"), ["unfiltered"]);
});

test("the RedrivePolicy of a subscription applies while its queue is missing", async () => {
  await createTopic("absent");
  await createQueue("undelivered");
  await subscribe("absent", "late", {
    RawMessageDelivery: "true",
    RedrivePolicy: { deadLetterTargetArn: queueArn("undelivered") },
  });
  await publish("absent", "early");
  await createQueue("late");
  await publish("absent", "in time");
  assert.deepEqual([await bodies("undelivered"), await bodies("late")], [["early"], ["in time"]]);
});

test("a FIFO topic deduplicates within its scope and keeps the order", async () => {
  const TopicArn = await createTopic("ordered.fifo", { FifoTopic: "true", FifoThroughputScope: "MessageGroup" });
  await createQueue("ordered.fifo");
  await subscribe("ordered.fifo", "ordered.fifo");
  const entry = (Message, MessageGroupId, MessageDeduplicationId) => ({
    Message,
    MessageGroupId,
    MessageDeduplicationId,
  });
  await refused("400 InvalidParameter", /ContentBasedDeduplication/, "PublishBatch", {
    TopicArn,
    ...batch([entry("lost", "g", "0"), { Message: "x", MessageGroupId: "g" }]),
  });
  const reply = await sns("PublishBatch", {
    TopicArn,
    ...batch([entry("a", "g", "1"), entry("b", "g", "2"), entry("again", "g", "1"), entry("c", "h", "1")]),
  });
  const [a, b, again, c] = texts(reply, "SequenceNumber");
  assert.ok(a < b && b < c && again === a, reply);
  const received = (await receive("ordered.fifo")).map((m) => JSON.parse(m.Body));
  assert.deepEqual(
    received.filter((n) => n.Message !== "c").map((n) => [n.Message, n.SequenceNumber]),
    [
      ["a", a],
      ["b", b],
    ],
  );
  assert.deepEqual([received.length, received[0].Signature], [3, undefined]);
});

test("MaximumMessageSize limits a message and the sum of a batch", async () => {
  const TopicArn = await createTopic("small", { MaximumMessageSize: "1024" });
  await publish("small", "x".repeat(1016), strings({ a: "b" }));
  await refused("400 InvalidParameter", /too long/, "Publish", {
    TopicArn,
    Message: "x".repeat(1017),
    ...strings({ a: "b" }),
  });
  await refused("400 BatchRequestTooLong", /total size/, "PublishBatch", {
    TopicArn,
    ...batch([{ Message: "x".repeat(512) }, { Message: "x".repeat(513) }]),
  });
  assert.equal((await t.json("topic show small")).published, 1);
});

test("lists have pages of 100 and show only what the access key may see", async () => {
  const names = Array.from({ length: 101 }, (_, i) => `paged-${100 + i}`);
  await Promise.all(names.map((name) => createTopic(name)));
  await Promise.all([
    ...names.map((name) => subscribe("paged-150", name)),
    subscribe("paged-100", "z"),
    subscribe("paged-200", "a"),
  ]);
  const viewer = await keyFor("viewer", "topics/paged-*:inspect");
  async function pages(action, parameters, element) {
    const all = [];
    for (let token = {}; token;) {
      const xml = await sns(action, { ...parameters, ...token }, viewer);
      all.push(texts(xml, element));
      token = texts(xml, "NextToken").map((NextToken) => ({ NextToken }))[0];
    }
    assert.deepEqual([all.length, all[0].length], [2, 100]);
    return all.flat();
  }
  assert.deepEqual(await pages("ListTopics", {}, "TopicArn"), names.map(topicArn));
  assert.deepEqual(
    await pages("ListSubscriptionsByTopic", { TopicArn: topicArn("paged-150") }, "Endpoint"),
    names.map(queueArn),
  );
  assert.deepEqual(await pages("ListSubscriptions", {}, "Endpoint"), ["z", ...names, "a"].map(queueArn));
  await refused("400 InvalidParameter", /NextToken/, "ListTopics", { NextToken: "nonsense" });
});

test("subscribing needs permission on both ends, and unsubscribing on one", async () => {
  await createTopic("guarded");
  const [topicOnly, queueOnly, both, neither] = await Promise.all([
    keyFor("topic-only", "topics/guarded:manage"),
    keyFor("queue-only", "queues/guarded:manage"),
    keyFor("both", "guarded:manage"),
    keyFor("neither", "other:admin"),
  ]);
  const denied = (...request) => refused("403 AuthorizationError", /permission/, ...request);
  const RedrivePolicy = { deadLetterTargetArn: queueArn("other") };
  for (const key of [topicOnly, queueOnly]) await denied("Subscribe", subscription("guarded", "guarded"), key);
  await denied("Subscribe", subscription("guarded", "guarded", { RedrivePolicy }), both);
  await denied("Publish", { TopicArn: topicArn("guarded"), Message: "x" }, both);
  await denied("DeleteTopic", { TopicArn: topicArn("guarded") }, both);
  const SubscriptionArn = await subscribe("guarded", "guarded", {}, both);
  await denied(...change(SubscriptionArn, "FilterPolicy", "{}"), queueOnly);
  await denied(...change(SubscriptionArn, "RawMessageDelivery", "true"), topicOnly);
  await denied(...change(SubscriptionArn, "RedrivePolicy", JSON.stringify(RedrivePolicy)), both);
  await denied("GetSubscriptionAttributes", { SubscriptionArn }, neither);
  await denied("Unsubscribe", { SubscriptionArn }, neither);
  await denied("ListSubscriptionsByTopic", { TopicArn: topicArn("guarded") }, neither);
  assert.deepEqual(texts(await sns("ListSubscriptions", {}, neither), "Endpoint"), []);
  await sns("Unsubscribe", { SubscriptionArn }, queueOnly);
  assert.equal(
    (await attributesOf("GetTopicAttributes", { TopicArn: topicArn("guarded") })).SubscriptionsConfirmed,
    "0",
  );
});

test("a delegate cannot end a topic's control over a dedicated queue", async () => {
  await t.pair("delegated");
  const [delegate, owner] = await Promise.all([
    keyFor("delegate", "delegated:consume,manage"),
    keyFor("owner", "delegated:admin"),
  ]);
  const [SubscriptionArn] = texts(await sns("ListSubscriptions", {}, delegate), "SubscriptionArn");
  await refused("403 AuthorizationError", /permission/, "Unsubscribe", { SubscriptionArn }, delegate);
  await sns("Unsubscribe", { SubscriptionArn }, owner);
  assert.equal((await t.json("subscription list --queue delegated")).subscriptions.length, 0);
});

test("topics and subscriptions count against max-queues", async () => {
  const limited = await keyFor("limited", "limited*:admin", "max-queues=2");
  await createTopic("limited", {}, limited);
  await subscribe("limited", "limited-1", {}, limited);
  await refused(
    "403 SubscriptionLimitExceeded",
    /max-queues/,
    "Subscribe",
    subscription("limited", "limited-2"),
    limited,
  );
  await refused("403 TopicLimitExceeded", /max-queues/, "CreateTopic", { Name: "limited-2" }, limited);
});

test("a quiet group overtakes a noisy one in a standard queue", async () => {
  await Promise.all([createTopic("fair"), createQueue("fair")]);
  await subscribe("fair", "fair", { RawMessageDelivery: "true" });
  const noisy = batch(Array(10).fill({ Message: "noisy", MessageGroupId: "noisy" }));
  for (let i = 0; i < 3; i++) await sns("PublishBatch", { TopicArn: topicArn("fair"), ...noisy });
  assert.equal((await bodies("fair")).length, 10);
  await publish("fair", "published", { MessageGroupId: "a" });
  await sqsCall("SendMessage", "fair", { MessageBody: "sent", MessageGroupId: "b" });
  assert.deepEqual((await bodies("fair")).slice(0, 3), ["published", "sent", "noisy"]);
});

test("a QueueUrl may end in a slash", async () => {
  await createQueue("slash");
  await sqsCall("SendMessage", "slash/", { MessageBody: "x" });
  assert.deepEqual(await bodies("slash/"), ["x"]);
});

test("a missing queue is reported before an invalid receipt handle or batch entry", async () => {
  await createQueue("present");
  const entry = { ReceiptHandle: "nonsense", VisibilityTimeout: 1 };
  const entries = { Entries: [{ Id: "a", ...entry }] };
  const requests = {
    DeleteMessage: entry,
    ChangeMessageVisibility: entry,
    DeleteMessageBatch: entries,
    ChangeMessageVisibilityBatch: entries,
    SendMessageBatch: { Entries: [{ Id: "a", MessageBody: "x", DelaySeconds: -1 }] },
  };
  for (const [action, fields] of Object.entries(requests)) {
    assert.match((await sqsCall(action, "absent", fields)).text, /QueueDoesNotExist/, action);
    assert.match(
      (await sqsCall(action, "present", fields)).text,
      action === "SendMessageBatch" ? /Failed.*DelaySeconds/ : /ReceiptHandleIsInvalid.*nonsense/,
    );
  }
});

const ARCHIVED = { FifoTopic: "true", ContentBasedDeduplication: "true", ArchivePolicy: { MessageRetentionPeriod: 1 } };
const replayPolicy = (StartingPoint, EndingPoint) =>
  JSON.stringify({ PointType: "Timestamp", StartingPoint, EndingPoint });

test("a topic with an ArchivePolicy cannot be deleted", async () => {
  for (const AttributeValue of ["{}", ""]) {
    const TopicArn = await createTopic("protected.fifo", ARCHIVED);
    await refused("400 InvalidState", /ArchivePolicy/, "DeleteTopic", { TopicArn });
    await sns("SetTopicAttributes", { TopicArn, AttributeName: "ArchivePolicy", AttributeValue });
    assert.equal((await attributesOf("GetTopicAttributes", { TopicArn })).BeginningArchiveTime, undefined);
    await sns("DeleteTopic", { TopicArn });
  }
});

test("a topic validates and returns the attributes that it only stores", async () => {
  const TopicArn = await createTopic("stored-only");
  for (const [AttributeName, valid, invalid] of [
    ["KmsMasterKeyId", "alias/a", "x".repeat(2049)],
    ["SignatureVersion", "2", "3"],
    ["TracingConfig", "Active", "Passive"],
    ["SQSSuccessFeedbackSampleRate", "100", "101"],
  ]) {
    const set = (AttributeValue) => ["SetTopicAttributes", { TopicArn, AttributeName, AttributeValue }];
    await sns(...set(valid));
    await refused("400 InvalidParameter", /The value must be/, ...set(invalid));
    assert.equal((await attributesOf("GetTopicAttributes", { TopicArn }))[AttributeName], valid);
  }
  await sns("DeleteTopic", { TopicArn });
});

test("RemovePermission removes only the statement with its label", async () => {
  const TopicArn = await createTopic("statements");
  const grant = { TopicArn, "AWSAccountId.member.1": "111122223333" };
  await refused("400 ValidationError", /is missing/, "AddPermission", { ...grant, Label: "incomplete" });
  for (const Label of ["kept", "removed"])
    await sns("AddPermission", { ...grant, Label, "ActionName.member.1": "Publish" });
  await sns("RemovePermission", { TopicArn, Label: "removed" });
  const { Policy } = await attributesOf("GetTopicAttributes", { TopicArn });
  assert.match(Policy, /"kept"/);
  assert.doesNotMatch(Policy, /"removed"/);
  await sns("DeleteTopic", { TopicArn });
});

test("a subscription returns its RedrivePolicy as it was written", async () => {
  const TopicArn = await createTopic("verbatim");
  for (const name of ["verbatim-jobs", "verbatim-dead"]) await createQueue(name);
  const RedrivePolicy = `{ "deadLetterTargetArn": "${queueArn("verbatim-dead")}" }`;
  const SubscriptionArn = await subscribe("verbatim", "verbatim-jobs", { RedrivePolicy });
  assert.equal((await attributesOf("GetSubscriptionAttributes", { SubscriptionArn })).RedrivePolicy, RedrivePolicy);
  await sns("DeleteTopic", { TopicArn });
});

test("an invalid message attribute is rejected with its name and a reason", async () => {
  const TopicArn = await createTopic("bad-attribute");
  const request = { TopicArn, Message: "x", ...strings({ "a..b": "x" }) };
  await refused("400 ParameterValueInvalid", /a\.\.b.* is invalid\. \w/, "Publish", request);
  await sns("DeleteTopic", { TopicArn });
});

test("a request that the HTTP server rejects gets an SNS error", async () => {
  const headers = { "content-length": "999999999" };
  await refused("413 MalformedQueryString", /too long/, "ListTopics", {}, { headers });
});

test("PublishBatch lists the entries that exceed a quota as failed", async () => {
  const limited = await keyFor("no-room", "no-room:admin,publish");
  await sns("CreateTopic", { Name: "no-room" }, limited);
  await t.json("key set no-room max-stored-bytes=1");
  const TopicArn = topicArn("no-room");
  const reply = await sns("PublishBatch", { TopicArn, ...batch([{ Message: "a" }, { Message: "b" }]) }, limited);
  assert.match(reply, /<Failed>.*<Id>e1<\/Id><Code>\w+<\/Code><Message>[^<]*max-stored-bytes/);
  await sns("DeleteTopic", { TopicArn });
});

test("a ReplayPolicy delivers archived messages before new ones, and pauses at its EndingPoint", async () => {
  const name = "replay.fifo";
  const TopicArn = await createTopic(name, ARCHIVED);
  const start = (await attributesOf("GetTopicAttributes", { TopicArn })).BeginningArchiveTime;
  const send = (body) => publish(name, body, { MessageGroupId: "g" });
  const times = {};
  /** Consumes the expected bodies. An asterisk marks a replayed message. */
  async function consume(...expected) {
    const got = [];
    await until(async () => {
      for (const { Body, ReceiptHandle } of await receive(name)) {
        const { Message, Replayed, Timestamp } = JSON.parse(Body);
        got.push(Message + (Replayed ? "*" : ""));
        assert.equal(Timestamp, (times[Message] ??= Timestamp));
        await sqsCall("DeleteMessage", name, { ReceiptHandle });
      }
      return got.length >= expected.length;
    });
    assert.deepEqual(got, expected);
  }
  // The ids of a new leader are ahead of the clock, but the Timestamp must not be.
  const leader = await t.cluster.waitLeader();
  await t.cluster.leadBy([1, 2, 3].find((id) => id !== leader && id !== t.node + 1));
  await send("a");
  const SubscriptionArn = await subscribe(name, name, { ReplayPolicy: replayPolicy(start) });
  const status = async () => (await attributesOf("GetSubscriptionAttributes", { SubscriptionArn })).ReplayStatus;
  const replay = (...points) => change(SubscriptionArn, "ReplayPolicy", replayPolicy(...points));
  const paused = () =>
    until(async () => (await t.json(`subscription list --queue ${name}`)).subscriptions[0].state === "paused");
  assert.equal(await status(), "Pending");
  await send("b");
  await createQueue(name);
  await consume("a*", "b");
  assert.equal(await status(), "Completed");
  await subscribe(name, name, { ReplayPolicy: replayPolicy(start) }); // This starts nothing.
  await send("c");
  await consume("c");

  const afterB = new Date(Date.parse(times.b) + 1).toISOString();
  await sns(...replay(start, afterB));
  await send("d");
  await paused();
  await consume("a*", "b*");
  assert.equal(await status(), "Completed");
  await sns(...replay(afterB));
  await send("e");
  await consume("c*", "d*", "e");

  await send("f");
  await sns(...replay(afterB));
  assert.equal(await status(), "In Progress"); // The replay of f waits for the original.
  await until(async () => (await t.json(`queue show ${name}`)).messages === 4);
  const counted = await sqsCall("GetQueueAttributes", name, { AttributeNames: ["ApproximateNumberOfMessages"] });
  assert.match(counted.text, /"5"/, "the count includes the lag");
  await send("g");
  await sns(...change(SubscriptionArn, "ReplayPolicy", "{}"));
  await consume("f", "c*", "d*", "e*", "g");
  assert.equal(await status(), undefined);

  // A second replay of a closed range must not forget what was published during the pause.
  for (const body of ["h", "i"]) {
    await sns(...replay(start, afterB));
    await paused();
    await send(body);
    await consume("a*", "b*");
  }

  // A queue that is restored before its topic gets nothing from after the EndingPoint.
  const file = `${t.cluster.dir}/replay.backup`;
  await t.json("backup", file);
  for (const noun of ["topic", "queue"]) await t.json(`${noun} delete ${name} --yes`);
  const restored = await t.json(`queue restore ${name} ${file}`);
  assert.deepEqual([restored.messages, restored.remaining_archived], [0, 7]);
  await t.json(`topic restore ${name} ${file}`);
  await sns(...change(SubscriptionArn, "ReplayPolicy", "{}"));
  await send("j");
  await consume("h", "i", "j");
});

test("a future EndingPoint pauses a dedicated queue's subscription, and a new ReplayPolicy resumes it", async () => {
  const TopicArn = await createTopic("future.fifo", ARCHIVED);
  await t.json("subscription create future --topic future.fifo");
  const [arn] = texts(await sns("ListSubscriptionsByTopic", { TopicArn }), "SubscriptionArn");
  const isPaused = async () => (await t.json("subscription list --queue future")).subscriptions[0].state === "paused";
  const start = new Date();
  await sns(...change(arn, "ReplayPolicy", replayPolicy(start, new Date(Date.now() + 500))));
  let count = 0;
  await until(async () => {
    await publish("future.fifo", `m${count++}`, { MessageGroupId: "g" });
    return isPaused();
  });
  await sns(...change(arn, "ReplayPolicy", replayPolicy(start)));
  assert.equal(await isPaused(), false);
});

test("a ReplayPolicy needs permissions on the topic and the queue, and fails if the archive is trimmed", async () => {
  const TopicArn = await createTopic("gap.fifo", ARCHIVED);
  const ReplayPolicy = replayPolicy((await attributesOf("GetTopicAttributes", { TopicArn })).BeginningArchiveTime);
  await publish("gap.fifo", "a", { MessageGroupId: "g" });
  const SubscriptionArn = await subscribe("gap.fifo", "gap", { ReplayPolicy });
  for (const kind of ["topics", "queues"])
    await refused(
      "403 AuthorizationError",
      /./,
      ...change(SubscriptionArn, "ReplayPolicy", ReplayPolicy),
      await keyFor(`gap-${kind}`, `${kind}/gap*:manage`),
    );
  await t.json("topic set gap.fifo archive-max-bytes=1");
  await until(
    async () =>
      (await attributesOf("GetTopicAttributes", { TopicArn })).BeginningArchiveTime !==
      JSON.parse(ReplayPolicy).StartingPoint,
  );
  await createQueue("gap");
  await until(
    async () => (await attributesOf("GetSubscriptionAttributes", { SubscriptionArn })).ReplayStatus === "Failed",
  );
});

test("a ReplayPolicy counts against max-replays-per-day", async () => {
  const TopicArn = await createTopic("daily.fifo", ARCHIVED);
  await t.json("subscription create daily --topic daily.fifo max-replays-per-day=1");
  const [arn] = texts(await sns("ListSubscriptionsByTopic", { TopicArn }), "SubscriptionArn");
  const replay = change(arn, "ReplayPolicy", replayPolicy(new Date()));
  await sns(...replay);
  await refused("403 ReplayLimitExceeded", /day|daily/, ...replay);
});

test("an invalid ReplayPolicy creates no subscription", async () => {
  const TopicArn = await createTopic("strict.fifo", ARCHIVED);
  const now = new Date().toISOString();
  for (const [ReplayPolicy, reason] of [
    ["[", /JSON/],
    [{ StartingPoint: now }, /PointType/],
    [replayPolicy("now"), /StartingPoint/],
    [replayPolicy(now, "2001-01-01"), /EndingPoint/],
    [replayPolicy("2001-01-01"), /BeginningArchiveTime/],
    [replayPolicy("2999-01-01"), /BeginningArchiveTime/],
  ])
    await refused("400 InvalidParameter", reason, "Subscribe", subscription("strict.fifo", "q", { ReplayPolicy }));
  await sns("SetTopicAttributes", { TopicArn, AttributeName: "ArchivePolicy", AttributeValue: "{}" });
  await refused(
    "400 InvalidParameter",
    /ArchivePolicy/,
    "Subscribe",
    subscription("strict.fifo", "q", { ReplayPolicy: replayPolicy(now) }),
  );
  assert.equal((await attributesOf("GetTopicAttributes", { TopicArn })).SubscriptionsConfirmed, "0");
});
