// Tests the SQS and SMQ APIs on a cluster: requests to any node, and messages and leases across a failover.
// tests/unit/protocol tests the details of each protocol.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { get, scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, elements, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
before(
  async () => {
    cluster = await Cluster.up();
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

const ask = (node, listener, request) =>
  HttpConnection.once(cluster.info.nodes[node][listener], request, { ca: cluster.ca });

/** Sends an SQS action to the node with this zero-based index, and returns the status and the parsed response. */
async function sqs(
  node,
  action,
  parameters,
  { id = cluster.info.access_key.id, secret = cluster.info.access_key.secret, listener = "sqs" } = {},
) {
  const QueueUrl = `${cluster.info.nodes[node][listener]}/000000000000/${cluster.info.queue}`;
  const { status, text } = await ask(node, listener, sqsRequest({ id, secret }, action, { QueueUrl, ...parameters }));
  return { status, ...JSON.parse(text || "{}") };
}

/** Sends an SMQ request to a node and returns { status, text }. */
const smq = (node, method, path, body = "", listener = "sqs") =>
  ask(node, listener, smqRequest(cluster.info.access_key, method, path, body));

const messages = () => `/queues/${cluster.info.queue}/messages`;
const handleOf = (text) => /<ReceiptHandle>(.*)<\/ReceiptHandle>/.exec(text)?.[1];
const others = (leader) => [1, 2, 3].filter((id) => id !== leader).map((id) => id - 1);

test("messages pass between SQS and SMQ on any node, with and without TLS", async () => {
  const [one, two] = others(await cluster.waitLeader());
  assert.equal((await sqs(one, "SendMessage", { MessageBody: "by SQS" })).status, 200);
  const received = await smq(two, "GET", messages(), "", "sqs_tls");
  assert.match(received.text, /<MessageBody>by SQS<\/MessageBody>/);
  assert.equal((await smq(one, "DELETE", `${messages()}?ReceiptHandle=${handleOf(received.text)}`)).status, 204);

  assert.equal(
    (await smq(two, "POST", messages(), "<Message><MessageBody>by SMQ</MessageBody></Message>")).status,
    201,
  );
  const { Messages } = await sqs(one, "ReceiveMessage", {}, { listener: "sqs_tls" });
  assert.deepEqual(
    Messages.map((m) => m.Body),
    ["by SMQ"],
  );
  assert.equal((await sqs(two, "DeleteMessage", { ReceiptHandle: Messages[0].ReceiptHandle })).status, 200);
});

test("SMQ properties are converted to and from the attributes of SQS and AMQP", async (t) => {
  const [one, two] = others(await cluster.waitLeader());
  const amqp = await Connection.open(cluster.info.nodes[two].amqp);
  t.after(() => amqp.close());
  const properties = [
    ["bytes", "AP8=", "BINARY"],
    ["count", "-3", "NUMBER"],
    ["flag", "true", "BOOLEAN"],
    ["text", "tea", "STRING"],
  ];
  const xml = properties.map(
    ([name, text, type]) =>
      `<PropertyValue><Name>${name}</Name><Value>${text}</Value><Type>${type}</Type></PropertyValue>`,
  );
  const send = () =>
    smq(
      one,
      "POST",
      messages(),
      `<Message><MessageBody>b</MessageBody><UserProperties>${xml.join("")}</UserProperties></Message>`,
    );
  async function receive() {
    const { text } = await smq(one, "GET", messages());
    await smq(one, "DELETE", `${messages()}?ReceiptHandle=${handleOf(text)}`);
    return elements(text, "Name").map((name, i) => [name, elements(text, "Value")[i], elements(text, "Type")[i]]);
  }

  await send();
  const [{ MessageAttributes, ReceiptHandle }] = (await sqs(two, "ReceiveMessage", { MessageAttributeNames: ["All"] }))
    .Messages;
  assert.deepEqual(MessageAttributes, {
    bytes: { DataType: "Binary", BinaryValue: "AP8=" },
    count: { DataType: "Number", StringValue: "-3" },
    flag: { DataType: "String", StringValue: "true" },
    text: { DataType: "String", StringValue: "tea" },
  });
  await sqs(two, "DeleteMessage", { ReceiptHandle });
  await sqs(two, "SendMessage", { MessageBody: "b", MessageAttributes });
  assert.deepEqual(
    await receive(),
    properties.map((p) => (p[0] === "flag" ? ["flag", "true", "STRING"] : p)),
  );

  await send();
  const receiver = await amqp.receiver(cluster.info.queue);
  const message = await receiver.receive();
  assert.deepEqual(message.application_properties, {
    bytes: Buffer.from([0, 255]),
    count: -3,
    flag: true,
    text: "tea",
  });
  await receiver.settle(message);
  await (
    await amqp.sender(cluster.info.queue)
  ).send({ body: "b", application_properties: message.application_properties });
  assert.deepEqual(await receive(), properties);
});

test("a message of the maximum size is accepted even if every character is escaped", async () => {
  const body = `{"QueueUrl":"${cluster.info.queue}","MessageBody":"${"\\u003c".repeat(1 << 20)}"}`;
  assert.equal((await ask(0, "sqs", sqsRequest(cluster.info.access_key, "SendMessage", body))).status, 200);
  const { Messages } = await sqs(1, "ReceiveMessage", {});
  assert.ok(Messages[0].Body === "<".repeat(1 << 20));
  await sqs(2, "DeleteMessage", { ReceiptHandle: Messages[0].ReceiptHandle });
});

test("a poll at a follower is woken by a WebSocket client's message", async () => {
  const [one] = others(await cluster.waitLeader());
  const polled = sqs(one, "ReceiveMessage", { WaitTimeSeconds: 20 });
  const publisher = await cluster.publisher();
  await publisher.ask({ body: "woken", durability: 2 });
  publisher.drop();
  const { Messages } = await polled;
  assert.deepEqual(
    Messages.map((m) => m.Body),
    ["woken"],
  );
  assert.equal((await sqs(one, "DeleteMessage", { ReceiptHandle: Messages[0].ReceiptHandle })).status, 200);
});

test("leases and long polls appear in the metrics, the status page and holdfastctl", async () => {
  const node = cluster.info.nodes[(await cluster.waitLeader()) - 1];
  const queue = "long-name-".repeat(8);
  const { QueueUrl } = await sqs(0, "CreateQueue", { QueueName: queue });
  const receive = (more) => sqs(0, "ReceiveMessage", { QueueUrl, VisibilityTimeout: 600, ...more });
  const metrics = async (...names) =>
    scrape(node).then((page) => names.map((name) => value(page, `holdfast_queue_${name}`, { queue })));
  await sqs(0, "SendMessage", { QueueUrl, MessageBody: "counted" });
  const [first] = (await receive()).Messages;
  const polled = until(async () => (await receive({ WaitTimeSeconds: 20 })).Messages);
  await until(async () => String(await metrics("leased_messages", "long_polls")) === "1,1");
  assert.equal(value(await scrape(node), "holdfast_queue_messages", { queue, state: "in_flight" }), 1);
  const status = JSON.parse((await get(`${node.metrics}/status`)).text).queues.find((q) => q.queue === queue);
  assert.deepEqual([status.in_flight, status.leased, status.polls], [1, 1, 1]);
  assert.match(
    printed("queue", "show", queue, "--socket", node.socket),
    /in flight 1,.*\nretrying 0, delayed 0, leased 1, waiting polls 1\n/,
  );
  assert.match(
    printed("top", "--count", "2", "--socket", node.socket),
    new RegExp(`^${queue} +1 +1 +0 +0 +0 +1$`, "m"),
  );

  await sqs(0, "ChangeMessageVisibility", { QueueUrl, ReceiptHandle: first.ReceiptHandle, VisibilityTimeout: 0 });
  await sqs(0, "DeleteMessage", { QueueUrl, ReceiptHandle: (await polled)[0].ReceiptHandle });
  await until(
    async () =>
      String(await metrics("leased_messages", "long_polls", "requeued_total", "redelivered_total", "acked_total")) ===
      "0,0,1,1,1",
  );
});

test("a message's history shows its leases and the end of the current lease", async () => {
  const { MessageId } = await sqs(0, "SendMessage", { MessageBody: "told" });
  const { socket, admin } = cluster.info.nodes[0];
  const receive = async () => (await sqs(0, "ReceiveMessage", { VisibilityTimeout: 600 })).Messages[0].ReceiptHandle;
  function expect(...events) {
    for (const transport of [
      ["--socket", socket, "--queue", cluster.info.queue],
      [
        "--url",
        admin,
        "--ca",
        cluster.info.ca,
        "--key-file",
        `${cluster.dir}/access-key.json`,
        "--queue",
        cluster.info.queue,
      ],
    ]) {
      const history = JSON.parse(printed("msg", "history", MessageId, "--json", ...transport));
      assert.deepEqual(
        history.events.slice(1).map((e) => `${e.event} ${e.reason}`),
        events,
      );
      assert.equal(Math.round((history.lease_until_ms - history.events.at(-1).at_ms) / 60000), 10);
      assert.match(
        printed("msg", "history", MessageId, ...transport),
        /Z +delivered \(lease\)\n\S+Z +the lease will end\n$/,
      );
    }
  }
  const ReceiptHandle = await receive();
  expect("delivered lease");
  await sqs(0, "ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 });
  const second = await receive();
  expect("delivered lease", "returned released", "delivered lease");
  await sqs(0, "DeleteMessage", { ReceiptHandle: second });
});

test("a wrong secret is refused at every node", async () => {
  for (const node of [0, 1, 2]) {
    const refused = await sqs(node, "SendMessage", { MessageBody: "forged" }, { secret: "guessed" });
    assert.deepEqual([refused.status, refused.__type], [403, "com.amazonaws.sqs#SignatureDoesNotMatch"]);
  }
});

test("a key change is in effect on every node when the command returns", async () => {
  const leader = await cluster.waitLeader();
  const key = (...args) => cluster.ctl(leader, "key", ...args);
  const uses = async (made) =>
    Promise.all(
      [0, 1, 2].map(
        async (node) =>
          (await sqs(node, "GetQueueUrl", { QueueName: cluster.info.queue }, made)).__type?.split("#")[1] ?? "good",
      ),
    );
  const all = (word) => [word, word, word];
  const first = key("create", "brief", "--allow", "dem*:inspect");
  assert.deepEqual(await uses(first), all("good"));
  assert.equal(
    (await sqs(0, "SendMessage", { MessageBody: "not allowed" }, first)).__type,
    "com.amazonaws.sqs#AccessDeniedException",
  );
  const second = key("rotate", "brief", "--keep", "600", "--yes");
  assert.deepEqual([await uses(first), await uses(second)], [all("good"), all("good")]);
  const third = key("rotate", "brief", "--yes");
  assert.deepEqual(
    [await uses(first), await uses(second), await uses(third)],
    [all("SignatureDoesNotMatch"), all("SignatureDoesNotMatch"), all("good")],
  );
  key("delete", "brief", "--yes");
  assert.deepEqual(await uses(third), all("InvalidClientTokenId"));
});

test("a FIFO batch with an invalid entry stores nothing", async () => {
  const { QueueUrl } = await sqs(0, "CreateQueue", {
    QueueName: "whole.fifo",
    Attributes: { FifoQueue: "true", MaximumMessageSize: "1024" },
  });
  const entry = (Id, more) => ({ Id, MessageBody: Id, MessageGroupId: "g", MessageDeduplicationId: Id, ...more });
  for (const invalid of [
    { MessageDeduplicationId: undefined },
    { MessageBody: "x".repeat(1025) },
    { MessageBody: "\0" },
    { DelaySeconds: 1 },
  ])
    assert.equal(
      (await sqs(1, "SendMessageBatch", { QueueUrl, Entries: [entry("a"), entry("b", invalid), entry("c")] })).status,
      400,
    );
  assert.match(
    (
      await sqs(1, "SendMessageBatch", {
        QueueUrl,
        Entries: [entry("a"), entry("b", { MessageBody: "x".repeat(1025) })],
      })
    ).message,
    /1024 bytes/,
  );
  assert.equal((await sqs(1, "ReceiveMessage", { QueueUrl })).Messages, undefined);
});

test("with a RedrivePolicy, a message stays in its queue until it would next be received", async () => {
  const dead = { QueueUrl: (await sqs(0, "CreateQueue", { QueueName: "late-dead" })).QueueUrl };
  const RedrivePolicy = JSON.stringify({
    deadLetterTargetArn: "arn:aws:sqs:us-east-1:000000000000:late-dead",
    maxReceiveCount: 1,
  });
  const { QueueUrl } = await sqs(0, "CreateQueue", { QueueName: "late", Attributes: { RedrivePolicy } });
  await sqs(0, "SendMessage", { QueueUrl, MessageBody: "poison" });
  const [{ ReceiptHandle }] = (await sqs(1, "ReceiveMessage", { QueueUrl })).Messages;
  await sqs(1, "ChangeMessageVisibility", { QueueUrl, ReceiptHandle, VisibilityTimeout: 0 });
  assert.equal((await sqs(2, "ReceiveMessage", dead)).Messages, undefined);
  assert.equal((await sqs(2, "ReceiveMessage", { QueueUrl })).Messages, undefined);
  const [letter] = (await sqs(2, "ReceiveMessage", dead)).Messages;
  assert.equal((await sqs(2, "DeleteMessage", { ...dead, ReceiptHandle: letter.ReceiptHandle })).status, 200);
});

test("a failover between send, receive and delete loses and duplicates nothing", async () => {
  const leader = await cluster.waitLeader();
  const [one, two] = others(leader);
  // Retry a request that got no response or a server error, as SDKs do.
  const again = (...call) => until(() => sqs(...call).then((r) => r.status > 0 && r.status < 500 && r));
  await again(one, "SendMessage", { MessageBody: "held" });
  const held = await again(one, "ReceiveMessage", { VisibilityTimeout: 600 });
  await again(one, "SendMessage", { MessageBody: "waiting" });
  const fifo = {
    QueueUrl: (await again(one, "CreateQueue", { QueueName: "again.fifo", Attributes: { FifoQueue: "true" } }))
      .QueueUrl,
  };
  await again(one, "SendMessage", { ...fifo, MessageBody: "once", MessageGroupId: "g", MessageDeduplicationId: "d" });
  const attempt = { ...fifo, ReceiveRequestAttemptId: "attempt", VisibilityTimeout: 600, AttributeNames: ["All"] };
  const lost = await again(one, "ReceiveMessage", attempt);
  await cluster.command("kill", String(leader));
  assert.deepEqual(await again(two, "ReceiveMessage", attempt), lost);
  assert.equal(
    (await again(two, "DeleteMessage", { ...fifo, ReceiptHandle: lost.Messages[0].ReceiptHandle })).status,
    200,
  );
  const { Messages } = await again(one, "ReceiveMessage", { MaxNumberOfMessages: 10, VisibilityTimeout: 600 });
  assert.deepEqual(
    Messages.map((m) => m.Body),
    ["waiting"],
  );
  for (const [m] of [held.Messages, Messages])
    assert.equal((await again(two, "DeleteMessage", { ReceiptHandle: m.ReceiptHandle })).status, 200);
  await cluster.command("start", String(leader));
  assert.equal((await again(leader - 1, "ReceiveMessage", {})).Messages, undefined);
  const { queues } = cluster.ctl(leader, "queue", "list");
  assert.ok(
    queues.every((q) => q.messages === 0),
    JSON.stringify(queues),
  );
});
