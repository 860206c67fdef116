// Tests topics and subscriptions with every protocol. The tests share one topic and one subscription, and each
// test leaves the subscription empty.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import rhea from "rhea";
import { Connection } from "../lib/amqp.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, elements, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const [topic, sub, dlq] = ["news", "cms", "cms.dlq"];
let cluster, node, everything;
const made = {}; // The output of each create command, by name.
let keys = 0;
let sequence = 0; // The sequence number of the topic's last message.

before(async () => {
  cluster = await Cluster.up();
  node = cluster.info.nodes[(await cluster.waitLeader()) - 1];
  everything = cluster.info.access_key;
  made.demo = cluster.info;
  made[topic] = ctl("topic", "create", topic);
  made[sub] = made[dlq] = ctl(
    "subscription",
    "create",
    sub,
    "--topic",
    topic,
    "max-deliveries=4",
    "saved-session-timeout-secs=10",
  );
});
after(() => cluster?.down());

const ctl = (...args) => cluster.ctl(node.id, ...args);
const keyFor = (rules) => ctl("key", "create", `key${keys++}`, "--allow", rules);
const count = (queue) => ctl("queue", "show", queue).messages;
const defined = (object) => Object.fromEntries(Object.entries(object).filter(([, value]) => value !== undefined));
const numberOf = (value) => (value === undefined ? undefined : Number(value));

function setDuring(t, name, value, usual) {
  ctl("subscription", "set", sub, `${name}=${value}`);
  t.after(() => ctl("subscription", "set", sub, `${name}=${usual}`));
}

// --- Clients, which throw the protocol's error if a request is rejected ---

async function succeed(client, request) {
  const reply = await client.ask(request);
  if (reply.code) throw new Error(String(reply.code));
  return reply;
}
async function logIn(queue, role, more) {
  const client = await Client.open(new URL(queue, node.url), cluster.ca);
  await succeed(client, { ...made[queue].logins[role], role, queuetype: "distribute", ...more });
  return client;
}
async function http(request) {
  const response = await HttpConnection.once(node.sqs, request);
  if (response.status < 200 || response.status > 299) throw new Error(outcome(response));
  return response.text;
}
const sqs = async (queue, action, more, key = everything) =>
  JSON.parse(await http(sqsRequest(key, action, { QueueUrl: `http://localhost/0/${queue}`, ...more })));
const smq = (queue, method, query, body, key = everything) =>
  http(smqRequest(key, method, `/queues/${queue}/messages${query}`, body));
const amqp = (key = everything) => Connection.open(node.amqps, { key, tls: { ca: cluster.ca } });
const redrive = (dlq, key) => sqs(dlq, "StartMessageMoveTask", { SourceArn: `arn:aws:sqs:local:0:${dlq}` }, key);
const ofWebSocket = ({ type, recdat, ...frame }) => ({ deliveries: 1, ...frame });

const systemAttributes = (field) => ({
  publisherkey: field("MessageGroupId"),
  sequence_number: numberOf(field("SequenceNumber")),
  kind: field("Kind"),
  topic: field("Topic"),
  replayed: field("Replayed") && field("Replayed") === "true",
  dead_deliveries: numberOf(field("DeadLetterDeliveries")),
  dead_reason: field("DeadLetterReason"),
  dead_at: numberOf(field("DeadLetterTimestamp")),
});

function checkSums({ Body, MD5OfBody, MessageAttributes, MD5OfMessageAttributes }) {
  const md5 = (text) => createHash("md5").update(text).digest("hex");
  const sized = (text) => `\0\0\0${String.fromCharCode(text.length)}${text}`;
  const encoded = Object.keys(MessageAttributes ?? {})
    .sort()
    .map((name) => `${sized(name)}${sized("String")}\x01${sized(MessageAttributes[name].StringValue)}`)
    .join("");
  assert.deepEqual([MD5OfBody, MD5OfMessageAttributes], [md5(Body), encoded ? md5(encoded) : undefined]);
}

// Messages use the WebSocket field names. listen() returns a function that waits for one message and returns { message,
// ack(), lose() }.
const PROTOCOLS = {
  websocket: {
    send: async (queue, message) => succeed(await logIn(queue, "publisher"), message),
    async listen(queue) {
      const client = await logIn(queue, "subscriber", { capacity: 1 });
      return async () => {
        const { attributes, ...message } = ofWebSocket(await client.message());
        return {
          message,
          lose: () => client.drop(),
          ack: () => succeed(client, { id: message.id, ack: 1 }).then(() => client.ask({ logout: true })),
        };
      };
    },
  },
  sqs: {
    send: (queue, { body, publisherkey, ...labels }) =>
      sqs(queue, "SendMessage", {
        MessageBody: body,
        MessageGroupId: publisherkey,
        MessageAttributes: Object.fromEntries(
          Object.entries(labels).map(([name, StringValue]) => [name, { DataType: "String", StringValue }]),
        ),
      }),
    listen(queue, key) {
      const answer = sqs(
        queue,
        "ReceiveMessage",
        { WaitTimeSeconds: 20, AttributeNames: ["All"], MessageAttributeNames: ["All"] },
        key,
      );
      return async () => {
        const [m] = (await answer).Messages;
        const { Attributes: a, ReceiptHandle } = m;
        checkSums(m);
        assert.deepEqual(
          [m.MessageAttributes?.kind?.StringValue, m.MessageAttributes?.topic?.StringValue],
          [a.Kind, a.Topic],
        );
        const message = defined({
          id: m.MessageId,
          body: m.Body,
          accepted_at: Number(a.SentTimestamp),
          deliveries: Number(a.ApproximateReceiveCount),
          ...systemAttributes((name) => a[name]),
        });
        return { message, lose() {}, ack: () => sqs(queue, "DeleteMessage", { ReceiptHandle }, key) };
      };
    },
  },
  smq: {
    send(queue, { body, publisherkey, kind, topic }) {
      const fields = Object.entries(
        defined({ MessageBody: body, MessageGroupId: publisherkey, Kind: kind, Topic: topic }),
      );
      return smq(
        queue,
        "POST",
        "",
        `<Message>${fields.map(([name, value]) => `<${name}>${value}</${name}>`).join("")}</Message>`,
      );
    },
    listen(queue, key) {
      const answer = smq(queue, "GET", "?waitseconds=20", "", key);
      return async () => {
        const xml = await answer;
        const field = (name) => elements(xml, name)[0];
        const message = defined({
          id: field("MessageId"),
          body: field("MessageBody"),
          accepted_at: Number(field("EnqueueTime")),
          deliveries: Number(field("DequeueCount")),
          ...systemAttributes(field),
        });
        return {
          message,
          lose() {},
          ack: () => smq(queue, "DELETE", `?ReceiptHandle=${field("ReceiptHandle")}`, "", key),
        };
      };
    },
  },
  amqp: {
    async send(queue, { body, publisherkey, kind, topic }) {
      const sender = await (await amqp()).sender(queue, queue === "news" ? "topics" : "queues");
      await sender.send({ body, group_id: publisherkey, subject: kind, application_properties: defined({ topic }) });
    },
    async listen(queue, key) {
      const connection = await amqp(key);
      const receiver = await connection.receiver(queue);
      const next = receiver.receive();
      return async () => {
        const m = await next;
        const annotation = (name) => m.message_annotations?.[`x-opt-${name}`];
        assert.deepEqual([m.subject, m.application_properties?.topic], [annotation("kind"), annotation("topic")]);
        const message = defined({
          id: rhea.uuid_to_string(m.delivery.tag),
          body: m.body,
          publisherkey: m.group_id,
          deliveries: m.delivery_count + 1,
          sequence_number: annotation("sequence-number"),
          kind: annotation("kind"),
          topic: annotation("topic"),
          accepted_at: numberOf(annotation("enqueued-time")),
          replayed: annotation("replayed"),
          dead_deliveries: annotation("dead-deliveries"),
          dead_reason: annotation("dead-reason"),
          dead_at: numberOf(annotation("dead-time")),
        });
        return { message, lose: () => connection.end(), ack: () => receiver.settle(m) };
      };
    },
  },
};
const EACH = Object.keys(PROTOCOLS);
const BY_KEY = ["sqs", "smq", "amqp"];
const DENIED = /403 AccessDenied|amqp:unauthorized-access/;
const STORY = { body: "one", publisherkey: "story-1", kind: "article", topic: "news/sport" };

const receive = async (protocol, queue, key) => (await PROTOCOLS[protocol].listen(queue, key))();
const publish = (protocol, message) => PROTOCOLS[protocol].send(topic, message).then((reply) => ++sequence && reply);
async function consume(protocol, queue, key) {
  const { message, ack } = await receive(protocol, queue, key);
  await ack();
  return message;
}
const getmsg = async (queue, id) =>
  ofWebSocket((await succeed(await logIn(queue, "admin"), { cmd: "getmsg", id })).msg);

/** Publishes a message, dead-letters it and returns its id. */
async function addDeadLetter() {
  const { id } = await publish("websocket", STORY);
  await succeed(await logIn(sub, "admin"), { cmd: "movetodlq", id });
  return id;
}

// --- Every pair of protocols ---

for (const from of EACH) {
  for (const to of EACH) {
    test(`from ${from} through a topic to ${to}, and again by a replay`, async () => {
      const story = { ...STORY, publisherkey: `${from}-${to}` };
      for (const sent of [story, { body: "bare" }]) {
        await publish(from, sent);
        const { message, ack } = await receive(to, sub);
        const { id, accepted_at } = await getmsg(sub, message.id);
        assert.deepEqual(message, { ...sent, id, accepted_at, sequence_number: sequence, deliveries: 1 });
        await ack();
        if (sent !== story) continue;
        ctl("replay", "start", "--subscription", sub, "--from", "12h ago", "--key", story.publisherkey);
        assert.deepEqual(await consume(to, sub), { ...message, replayed: true });
      }
    });
  }
}

const REFUSALS = {
  // The errors for an invalid label and for consuming from a topic.
  websocket: [/217/, /632/],
  sqs: [/400 InvalidParameterValue/, /400 UnsupportedOperation/],
  smq: [/400 InvalidArgument/, /400 InvalidArgument/],
  amqp: [/invalid-field/, /not-found.*topics\/NAME/],
};
for (const protocol of EACH) {
  test(`labels from ${protocol} are filtered by a subscription, validated by a topic and ignored by a queue`, async (t) => {
    ctl("subscription", "set", sub, "--kinds", "article", "--prefix", "news/");
    t.after(() => ctl("subscription", "set", sub, "--kinds", "", "--prefix", ""));
    for (const other of [{ kind: "video" }, { topic: "ads/" }, {}]) await publish(protocol, { ...STORY, ...other });
    assert.equal((await consume(protocol, sub)).sequence_number, sequence);
    for (const wrong of [{ kind: "a b" }, { kind: "k".repeat(65) }, { topic: "p".repeat(256) }]) {
      await assert.rejects(PROTOCOLS[protocol].send(topic, { ...STORY, ...wrong }), REFUSALS[protocol][0]);
      await PROTOCOLS[protocol].send("demo", { ...STORY, ...wrong });
      assert.deepEqual(Object.keys(await consume("websocket", "demo")), ["deliveries", "id", "publisherkey", "body"]);
    }
    await assert.rejects(receive(protocol, topic), REFUSALS[protocol][1]);
  });
}

test("SQS and SMQ return specific errors for unsupported deletes, changes and redrives", async (t) => {
  setDuring(t, "max-redrives-per-day", 1, 0);
  await assert.rejects(sqs(topic, "DeleteQueue"), /400 QueueDoesNotExist/);
  await assert.rejects(sqs(dlq, "DeleteQueue"), /400 UnsupportedOperation/);
  await assert.rejects(http(smqRequest(everything, "DELETE", `/queues/${dlq}`)), /400 InvalidArgument/);
  await assert.rejects(
    sqs(sub, "SetQueueAttributes", { Attributes: { RedrivePolicy: "" } }),
    /400 UnsupportedOperation/,
  );
  ctl("subscription", "pause", sub);
  await assert.rejects(redrive(dlq), /400 UnsupportedOperation/);
  ctl("subscription", "resume", sub);
  await redrive(dlq);
  await until(() =>
    redrive(dlq).then(
      () => false,
      (error) => error.message === "403 OverLimit",
    ),
  );
});

test("holdfastctl pub sets labels, and sub --json and msg get show them", () => {
  function at(queue, ...args) {
    const file = join(cluster.dir, `${queue}.json`);
    writeFileSync(file, JSON.stringify(made[queue]), { mode: 0o600 });
    return printed(
      ...args,
      "--url",
      new URL(queue, node.url).href,
      "--ca",
      cluster.info.ca,
      "--login-file",
      file,
    ).trim();
  }
  assert.throws(() => at(topic, "pub", "one", "--kind", "a b"), /Invalid kind or topic/);
  const id = at(topic, "pub", "one", "--key", STORY.publisherkey, "--kind", STORY.kind, "--subject", STORY.topic);
  assert.match(
    printed("msg", "get", sub, id, "--socket", node.socket),
    /^sequence +\d+\nkind +article\ntopic +news\/sport\naccepted +20.* UTC$/m,
  );
  const { accepted_at, ...shown } = ofWebSocket(JSON.parse(at(sub, "sub", "--count", "1", "--json")));
  assert.deepEqual(shown, { ...STORY, id, sequence_number: ++sequence, deliveries: 1 });
});

// --- Dead letters ---

test("D2 an expired lease, a lost link and a lost session each requeue a message and count as a delivery", async (t) => {
  setDuring(t, "lease-secs", 1, 60);
  const { id } = await publish("websocket", STORY);
  for (const [i, protocol] of ["amqp", "sqs", "websocket", "smq"].entries()) {
    const { message, lose } = await receive(protocol, sub);
    assert.deepEqual([message.id, message.deliveries], [id, i + 1]);
    await lose();
  }
  const dead = await consume("sqs", dlq);
  assert.deepEqual([dead.id, dead.dead_deliveries, dead.dead_reason], [id, 4, "attempts"]);
});

test("D6 the consume permission gives no access to dead letters", async () => {
  await addDeadLetter();
  for (const key of [keyFor(`${sub}:consume`), keyFor("*:consume")]) {
    assert.deepEqual(await sqs(sub, "ReceiveMessage", {}, key), {});
    for (const protocol of BY_KEY) await assert.rejects(receive(protocol, dlq, key), DENIED);
    await assert.rejects(smq(dlq, "GET", "?peekonly=true", "", key), DENIED);
  }
  await assert.rejects(receive("websocket", dlq), /107/);
  await consume("sqs", dlq);
});

for (const name of [sub, dlq]) {
  test(`D6 inspect on ${name} reads every dead letter, and neither removes nor hides one`, async () => {
    const key = keyFor(`${name}:inspect,consume`);
    const first = receive("sqs", dlq, key);
    const ids = [await addDeadLetter(), await addDeadLetter(), await addDeadLetter()];
    const seen = [await first];
    for (const protocol of ["smq", "sqs", "smq"]) seen.push(await receive(protocol, dlq, key));
    assert.deepEqual(
      seen.map(({ message }) => message.id),
      [...ids, ids[0]],
    );
    assert.deepEqual(elements(await smq(dlq, "GET", "?peekonly=true&numOfMessages=16", "", key), "MessageId"), ids);
    assert.equal((await sqs(dlq, "ListQueues", { QueueNamePrefix: dlq }, key)).QueueUrls.length, 1);
    const admin = await logIn(dlq, "admin", { username: key.id, password: key.secret });
    await succeed(admin, { cmd: "getmsg", id: ids[0] });
    await assert.rejects(succeed(admin, { cmd: "delmsg", id: ids[0] }), /660/);
    for (const harm of [
      seen[0].ack,
      seen[1].ack,
      () => sqs(dlq, "PurgeQueue", {}, key),
      () => redrive(dlq, key),
      () => receive("amqp", dlq, key),
    ])
      await assert.rejects(harm, DENIED);
    for (const id of ids) assert.equal((await consume("sqs", dlq)).id, id);
  });

  test(`D6 manage on ${name} deletes and redrives dead letters`, async () => {
    const key = keyFor(`${name}:manage`);
    for (const protocol of BY_KEY) assert.equal(await addDeadLetter(), (await consume(protocol, dlq, key)).id);
    assert.equal(count(dlq), 0);
    const id = await addDeadLetter();
    await until(() => redrive(dlq, key));
    await assert.rejects(receive("sqs", sub, key), DENIED);
    assert.equal((await consume("sqs", sub)).id, id);
  });
}

test("D6 a plain queue whose name ends in .dlq has ordinary permissions", async () => {
  const [neighbour, consumer] = [keyFor("jobs:inspect,manage"), keyFor("jobs.dlq:consume")];
  await assert.rejects(receive("amqp", "jobs.dlq", neighbour), DENIED); // The attach must not create the queue.
  ctl("queue", "create", "jobs.dlq");
  await assert.rejects(sqs("jobs.dlq", "PurgeQueue", {}, neighbour), DENIED);
  assert.deepEqual((await sqs("jobs.dlq", "ListQueues", {}, neighbour)).QueueUrls ?? [], []);
  for (const protocol of BY_KEY) {
    await PROTOCOLS.sqs.send("jobs.dlq", { body: protocol });
    await assert.rejects(receive(protocol, "jobs.dlq", neighbour), DENIED);
    assert.equal((await consume(protocol, "jobs.dlq", consumer)).body, protocol);
  }
});

test("D8 a dead letter keeps its content, delivery count, reason and time however often it is read", async () => {
  const { id } = await publish("websocket", { ...STORY, attributes: { a: "1", z: "2" } });
  const alive = await getmsg(sub, id);
  const subscriber = await logIn(sub, "subscriber", { capacity: 1 });
  // After two retries, the death is no longer among the first events of the history, which are never evicted.
  for (const how of [{ retry: 0 }, { retry: 0 }, {}])
    await succeed(subscriber, { id: (await subscriber.message()).id, ack: 0, ...how });
  await subscriber.ask({ logout: true });
  const dead = await getmsg(dlq, id);
  assert.deepEqual(dead, { ...alive, dead_deliveries: 3, dead_reason: "nack", dead_at: dead.dead_at });
  assert.ok(dead.dead_at >= alive.accepted_at);
  for (let i = 0; i < 20; i++) await sqs(dlq, "ReceiveMessage", { VisibilityTimeout: 0, WaitTimeSeconds: 20 });
  const inspector = keyFor(`${sub}:inspect`);
  for (const protocol of BY_KEY) {
    const message =
      protocol === "amqp" ? await consume(protocol, dlq) : (await receive(protocol, dlq, inspector)).message;
    assert.deepEqual({ ...message, deliveries: 1, attributes: alive.attributes }, dead);
  }
});

for (const protocol of EACH) {
  test(`R5 a waiting ${protocol} consumer receives a redriven message`, async () => {
    const id = await addDeadLetter();
    const next = await PROTOCOLS[protocol].listen(sub);
    await sqs(sub, "GetQueueAttributes"); // This request follows the consumer's, so the consumer is waiting when it returns.
    await until(() => redrive(dlq)); // Retry until the previous task has ended.
    const {
      message: { accepted_at, ...message },
      ack,
    } = await next();
    await ack();
    assert.deepEqual(message, { ...STORY, id, sequence_number: sequence, deliveries: 1 });
  });
}
