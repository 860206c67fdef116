// Tests the member "attributes" of definitions files, and `holdfastctl migrate definitions` for SQS and SNS.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { EXIT } from "../lib/ctl.mjs";
import { OLD_ACCOUNT, OldSqs, arn, snsMap } from "../lib/old_sqs.mjs";
import { elements } from "../lib/sqs_smq.mjs";

const redrive = (name, maxReceiveCount) => JSON.stringify({ deadLetterTargetArn: arn("sqs", name), maxReceiveCount });
const QUEUES = {
  "waste.fifo": {
    Attributes: {
      FifoQueue: "true",
      MessageRetentionPeriod: "1209600",
      RedriveAllowPolicy: JSON.stringify({ redrivePermission: "byQueue", sourceQueueArns: [arn("sqs", "jobs.fifo")] }),
    },
  },
  "jobs.fifo": {
    Attributes: {
      FifoQueue: "true",
      ContentBasedDeduplication: "true",
      DeduplicationScope: "messageGroup",
      FifoThroughputLimit: "perMessageGroupId",
      VisibilityTimeout: "77",
      RedrivePolicy: redrive("waste.fifo", 4),
      KmsMasterKeyId: "alias/jobs",
      KmsDataKeyReusePeriodSeconds: "600",
    },
    tags: { team: "Büro <&>", empty: "" },
  },
  german: {
    Attributes: {
      DelaySeconds: "5",
      MaximumMessageSize: "2048",
      ReceiveMessageWaitTimeSeconds: "3",
      SqsManagedSseEnabled: "true",
      Policy: JSON.stringify({ Statement: [{ Sid: "s", Condition: { ArnEquals: { x: arn("sns", "news") } } }] }),
    },
  },
  lost: {},
};
const attributes = (map) => snsMap("Attributes.entry", ["key", "value"], map);
const TOPICS = [
  {
    Name: "news",
    ...attributes({ DisplayName: "News & <more>", TracingConfig: "Active" }),
    ...snsMap("Tags.member", ["Key", "Value"], { team: "press" }),
  },
  {
    Name: "events.fifo",
    ...attributes({
      FifoTopic: "true",
      ContentBasedDeduplication: "true",
      FifoThroughputScope: "MessageGroup",
      ArchivePolicy: '{"MessageRetentionPeriod": 30}',
    }),
  },
];
const SUBSCRIPTIONS = [
  ["news", "german", { FilterPolicy: '{"country": ["DE"]}', RawMessageDelivery: "true" }],
  ["news", "absent", { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arn("sqs", "lost") }) }],
  ["events.fifo", "jobs.fifo", { FilterPolicy: '{"a": {"b": [1]}}', FilterPolicyScope: "MessageBody" }],
];

let f;
before(async () => (f = await OldSqs.up()));
afterEach(() => (f.intercept = () => undefined));
after(() => f?.down());

/** Runs the requests with which an application starts, and returns all that it can then read. */
async function startApplication(aws) {
  const seen = [];
  for (const [name, request] of Object.entries(QUEUES)) {
    await aws.sqs("CreateQueue", name, request);
    const { Attributes } = await aws.sqs("GetQueueAttributes", name, { AttributeNames: ["All"] });
    seen.push({ ...Attributes, CreatedTimestamp: 0, LastModifiedTimestamp: 0 }, await aws.sqs("ListQueueTags", name));
  }
  for (const topic of TOPICS) await aws.sns("CreateTopic", topic);
  for (const [topic, queue, map] of SUBSCRIPTIONS) {
    const request = { TopicArn: arn("sns", topic), Protocol: "sqs", Endpoint: arn("sqs", queue), ...attributes(map) };
    const [SubscriptionArn] = elements(await aws.sns("Subscribe", request), "SubscriptionArn");
    const described = await aws.snsAttributes("GetSubscriptionAttributes", { SubscriptionArn });
    seen.push({ ...described, SubscriptionArn: 0, SubscriptionPrincipal: 0 });
  }
  for (const { Name } of TOPICS) {
    const described = await aws.snsAttributes("GetTopicAttributes", { TopicArn: arn("sns", Name) });
    const tags = await aws.sns("ListTagsForResource", { ResourceArn: arn("sns", Name) });
    seen.push({ ...described, BeginningArchiveTime: 0 }, elements(tags, "Key"), elements(tags, "Value"));
  }
  return seen;
}

const read = (status = 0, env = {}) => f.exits(status, ["migrate", "definitions", f.url], env);
const exported = async () => JSON.parse((await f.exits(0, ["definitions", "export"])).out);
const error = (status, type, message = "") => ({ status, text: JSON.stringify({ __type: `a#${type}`, message }) });

test("an application sees no difference after its definitions have moved", async () => {
  const original = await startApplication(f.old);
  const { out, err } = await read();
  assert.equal(err, "");
  assert.ok(!out.includes(OLD_ACCOUNT), out);
  await f.definitions(0, "apply", out);
  assert.equal((await f.definitions(0, "diff", out)).out, "no changes\n");
  const applied = await exported();
  assert.deepEqual(await startApplication(f.fresh), original);
  assert.deepEqual(await exported(), applied);
  const settingsIn = ({ cluster }, name) => cluster.ctl(1, "queue", "show", name).settings;
  assert.deepEqual(settingsIn(f.fresh, "german"), settingsIn(f.old, "german"));
  assert.deepEqual(settingsIn(f.fresh, "jobs.fifo"), {
    ...settingsIn(f.old, "jobs.fifo"),
    "max-message-bytes": 1 << 20,
  });
});

test("attributes replace the stored ones, settings override them, and a file without them keeps them", async () => {
  const stored = async () => (await f.fresh.sqs("GetQueueAttributes", "q", { AttributeNames: ["All"] })).Attributes;
  const apply = (q) => f.definitions(0, "apply", { queues: { q } });
  await apply({ attributes: { KmsMasterKeyId: "one", VisibilityTimeout: 9, RedrivePolicy: redrive("q", 2) } });
  assert.equal((await stored()).RedrivePolicy, redrive("q", 2));
  await apply({});
  assert.equal((await stored()).KmsMasterKeyId, "one");
  const q = { attributes: { SqsManagedSseEnabled: true, VisibilityTimeout: 9 }, settings: { "lease-secs": 11 } };
  assert.match((await apply(q)).out, /KmsMasterKeyId.*one/);
  const { KmsMasterKeyId, RedrivePolicy, SqsManagedSseEnabled, VisibilityTimeout } = await stored();
  assert.deepEqual(
    [KmsMasterKeyId, RedrivePolicy, SqsManagedSseEnabled, VisibilityTimeout],
    [undefined, undefined, "true", "11"],
  );
});

test("invalid attributes change nothing, and the error names the cause", async () => {
  const before = await exported();
  const queue = (attributes, more) => ({ queues: { bad: { attributes, ...more } } });
  for (const [status, file, pattern] of [
    [EXIT.usage, queue({ DelaySeconds: "901" }), /queues\.bad\.attributes.*DelaySeconds/],
    [EXIT.usage, queue({ Delay: "1" }), /Unknown Attribute Delay/],
    [EXIT.usage, queue({ FifoQueue: "true" }), /\.fifo/],
    [EXIT.usage, queue({ RedrivePolicy: {} }), /must be a string/],
    [EXIT.usage, queue({}, { dedicated: true }), /cannot have attributes/],
    [EXIT.notFound, queue({ RedrivePolicy: redrive("nowhere", 1) }), /no queue 'nowhere'/],
    [EXIT.usage, { topics: { bad: { attributes: { TracingConfig: "x" } } } }, /TracingConfig/],
  ])
    assert.match((await f.definitions(status, "apply", file)).err, pattern);
  assert.deepEqual(await exported(), before);
});

test("pages are joined, failed requests are repeated, and what cannot move is reported", async () => {
  const whole = JSON.parse((await read()).out);
  const failures = [error(403, "RequestThrottled"), { status: 0 }, error(500, "InternalError")];
  const row = (protocol, endpoint) =>
    `<member><Protocol>${protocol}</Protocol><Endpoint>${endpoint}</Endpoint><SubscriptionArn>arn:s</SubscriptionArn></member>`;
  const rows = row("https", "https://a:PRIVATE@hook.invalid") + row("sqs", arn("sqs", "theirs", "999999999999"));
  const page = (names, NextToken) => ({ status: 200, text: JSON.stringify({ QueueUrls: names, NextToken }) });
  f.intercept = (action, body) => {
    if (action === "ListQueueTags") return failures.shift();
    if (action === "ListQueues")
      return body.includes("second") ? page(Object.keys(QUEUES).slice(1)) : page(["waste.fifo", "deleted"], "second");
    if (action !== "ListSubscriptionsByTopic" || !body.includes("events")) return undefined;
    const result = body.includes("NextToken=a%2Bb")
      ? `<Subscriptions>${rows}</Subscriptions>`
      : "<Subscriptions/><NextToken>a+b</NextToken>";
    return { status: 200, text: `<R><${action}Result>${result}</${action}Result></R>` };
  };
  const { out, err } = await read();
  assert.deepEqual(JSON.parse(out), { ...whole, subscriptions: { ...whole.subscriptions, "events.fifo": {} } });
  assert.match(err, /skipped the https subscription/);
  assert.match(err, /theirs.*another account or region/);
});

test("a subscription moves if its endpoint has the client's shorter name for the region", async () => {
  const endpoint = `arn:aws:sqs:eu:${OLD_ACCOUNT}:lost`;
  const row = `<Protocol>sqs</Protocol><Endpoint>${endpoint}</Endpoint><SubscriptionArn>arn:s</SubscriptionArn>`;
  const results = {
    ListTopics: `<Topics><member><TopicArn>arn:aws:sns:us-east-1:${OLD_ACCOUNT}:news</TopicArn></member></Topics>`,
    GetTopicAttributes: "<Attributes/>",
    ListTagsForResource: "<Tags/>",
    ListSubscriptionsByTopic: `<Subscriptions><member>${row}</member></Subscriptions>`,
    GetSubscriptionAttributes: "<Attributes/>",
  };
  f.intercept = (action) =>
    results[action] && { status: 200, text: `<R><${action}Result>${results[action]}</${action}Result></R>` };
  const { out, err } = await read(0, { AWS_REGION: "eu" });
  assert.deepEqual([err, Object.keys(JSON.parse(out).subscriptions.news)], ["", ["lost"]]);
});

test("without a permission for SNS, the file has the queues and a note", async () => {
  const text = "<ErrorResponse><Error><Code>AuthorizationError</Code><Message>no</Message></Error></ErrorResponse>";
  f.intercept = (action) => (action === "ListTopics" ? { status: 403, text } : undefined);
  const { out, err } = await read();
  assert.deepEqual(Object.keys(JSON.parse(out).queues).sort(), Object.keys(QUEUES).sort());
  assert.match(err, /no topics or subscriptions.*AuthorizationError/);
});

test("wrong credentials give the status 8 and no file, and the error shows no secret", async () => {
  const wrong = await read(EXIT.denied, { AWS_SECRET_ACCESS_KEY: "PRIVATE", HOLDFAST_ACCESS_KEY: "other:key" });
  assert.match(wrong.err, /check AWS_ACCESS_KEY_ID/);
  assert.equal(wrong.out, "");
  const own = await read(EXIT.denied, { AWS_SECRET_ACCESS_KEY: "PRIVATE", AWS_ENDPOINT_URL_SQS: f.fresh.url });
  assert.match(own.err, /those for Holdfast/);
  let headers;
  f.intercept = (action, body, given) => ((headers = given), error(400, "ExpiredTokenException", "PRIVATE-token"));
  assert.match((await read(EXIT.denied, { AWS_SESSION_TOKEN: "PRIVATE-token\r" })).err, /ExpiredToken/);
  assert.equal(headers["x-amz-security-token"], "PRIVATE-token");
  assert.match(headers.authorization, /SignedHeaders=[^,]*x-amz-security-token/);
});
