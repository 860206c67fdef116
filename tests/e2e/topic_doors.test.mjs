// Topics and subscriptions through every door. The tests share one of each, whose passwords are slow to make, and leave it empty.
import assert from "node:assert/strict";
import { createHash } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import rhea from "rhea";
import { Connection } from "./amqp.mjs";
import { Client, Cluster, printed, until } from "./lib.mjs";
import { HttpConnection, elements, outcome, smqRequest, sqsRequest } from "./pull.mjs";

const [topic, sub, dlq] = ["news", "cms", "cms.dlq"];
let cluster, node, everything;
const made = {}; // by name: what its creation printed
let keys = 0;
let sequence = 0; // of the topic's last message

before(async () => {
  cluster = await Cluster.up();
  node = cluster.info.nodes[(await cluster.waitLeader()) - 1];
  everything = cluster.info.access_key;
  made.demo = cluster.info;
  made[topic] = ctl("topic", "create", topic);
  made[sub] = made[dlq] = ctl("subscription", "create", sub, "--topic", topic, "max-deliveries=4", "saved-session-timeout-secs=10");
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

// --- Clients. A refusal is thrown, in the protocol's words. ---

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
const sqs = async (queue, action, more, key = everything) => JSON.parse(await http(sqsRequest(key, action, { QueueUrl: `http://localhost/0/${queue}`, ...more })));
const smq = (queue, method, query, body, key = everything) => http(smqRequest(key, method, `/queues/${queue}/messages${query}`, body));
const amqp = (key = everything) => Connection.open(node.amqps, { key, tls: { ca: cluster.ca } });
const redrive = (dlq, key) => sqs(dlq, "StartMessageMoveTask", { SourceArn: `arn:aws:sqs:local:0:${dlq}` }, key);
const ofWebSocket = ({ type, recdat, ...frame }) => ({ deliveries: 1, ...frame });

const factsOfPull = (field) => ({
  publisherkey: field("MessageGroupId"), sequence_number: numberOf(field("SequenceNumber")), kind: field("Kind"), topic: field("Topic"), replayed: field("Replayed") && field("Replayed") === "true",
  dead_deliveries: numberOf(field("DeadLetterDeliveries")), dead_reason: field("DeadLetterReason"), dead_at: numberOf(field("DeadLetterTimestamp")),
});

function checkSums({ Body, MD5OfBody, MessageAttributes, MD5OfMessageAttributes }) {
  const md5 = (text) => createHash("md5").update(text).digest("hex");
  const sized = (text) => `\0\0\0${String.fromCharCode(text.length)}${text}`;
  const encoded = Object.keys(MessageAttributes ?? {}).sort().map((name) => `${sized(name)}${sized("String")}\x01${sized(MessageAttributes[name].StringValue)}`).join("");
  assert.deepEqual([MD5OfBody, MD5OfMessageAttributes], [md5(Body), encoded ? md5(encoded) : undefined]);
}

// Messages have the names of WebSocket. listen() gives a function that waits for one: { message, ack(), lose() }.
const DOORS = {
  websocket: {
    send: async (queue, message) => succeed(await logIn(queue, "publisher"), message),
    async listen(queue) {
      const client = await logIn(queue, "subscriber", { capacity: 1 });
      return async () => {
        const { attributes, ...message } = ofWebSocket(await client.message());
        return { message, lose: () => client.drop(), ack: () => succeed(client, { id: message.id, ack: 1 }).then(() => client.ask({ logout: true })) };
      };
    },
  },
  sqs: {
    send: (queue, { body, publisherkey, ...labels }) => sqs(queue, "SendMessage", {
      MessageBody: body, MessageGroupId: publisherkey, MessageAttributes: Object.fromEntries(Object.entries(labels).map(([name, StringValue]) => [name, { DataType: "String", StringValue }])),
    }),
    listen(queue, key) {
      const answer = sqs(queue, "ReceiveMessage", { WaitTimeSeconds: 20, AttributeNames: ["All"], MessageAttributeNames: ["All"] }, key);
      return async () => {
        const [m] = (await answer).Messages;
        const { Attributes: a, ReceiptHandle } = m;
        checkSums(m);
        assert.deepEqual([m.MessageAttributes?.kind?.StringValue, m.MessageAttributes?.topic?.StringValue], [a.Kind, a.Topic]);
        const message = defined({ id: m.MessageId, body: m.Body, accepted_at: Number(a.SentTimestamp), deliveries: Number(a.ApproximateReceiveCount), ...factsOfPull((name) => a[name]) });
        return { message, lose() {}, ack: () => sqs(queue, "DeleteMessage", { ReceiptHandle }, key) };
      };
    },
  },
  smq: {
    send(queue, { body, publisherkey, kind, topic }) {
      const fields = Object.entries(defined({ MessageBody: body, MessageGroupId: publisherkey, Kind: kind, Topic: topic }));
      return smq(queue, "POST", "", `<Message>${fields.map(([name, value]) => `<${name}>${value}</${name}>`).join("")}</Message>`);
    },
    listen(queue, key) {
      const answer = smq(queue, "GET", "?waitseconds=20", "", key);
      return async () => {
        const xml = await answer;
        const field = (name) => elements(xml, name)[0];
        const message = defined({ id: field("MessageId"), body: field("MessageBody"), accepted_at: Number(field("EnqueueTime")), deliveries: Number(field("DequeueCount")), ...factsOfPull(field) });
        return { message, lose() {}, ack: () => smq(queue, "DELETE", `?ReceiptHandle=${field("ReceiptHandle")}`, "", key) };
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
        const fact = (name) => m.message_annotations?.[`x-opt-${name}`];
        assert.deepEqual([m.subject, m.application_properties?.topic], [fact("kind"), fact("topic")]);
        const message = defined({
          id: rhea.uuid_to_string(m.delivery.tag), body: m.body, publisherkey: m.group_id, deliveries: m.delivery_count + 1, sequence_number: fact("sequence-number"),
          kind: fact("kind"), topic: fact("topic"), accepted_at: numberOf(fact("enqueued-time")), replayed: fact("replayed"),
          dead_deliveries: fact("dead-deliveries"), dead_reason: fact("dead-reason"), dead_at: numberOf(fact("dead-time")),
        });
        return { message, lose: () => connection.end(), ack: () => receiver.settle(m) };
      };
    },
  },
};
const EACH = Object.keys(DOORS);
const BY_KEY = ["sqs", "smq", "amqp"];
const DENIED = /403 AccessDenied|amqp:unauthorized-access/;
const STORY = { body: "one", publisherkey: "story-1", kind: "article", topic: "news/sport" };

const receive = async (door, queue, key) => (await DOORS[door].listen(queue, key))();
const publish = (door, message) => DOORS[door].send(topic, message).then((reply) => ++sequence && reply);
async function consume(door, queue, key) {
  const { message, ack } = await receive(door, queue, key);
  await ack();
  return message;
}
const getmsg = async (queue, id) => ofWebSocket((await succeed(await logIn(queue, "admin"), { cmd: "getmsg", id })).msg);

/** Publishes a message and makes it a dead letter. Gives its id. */
async function bury() {
  const { id } = await publish("websocket", STORY);
  await succeed(await logIn(sub, "admin"), { cmd: "movetodlq", id });
  return id;
}

// --- All directions ---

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

const REFUSALS = { // of a wrong label; of a consumer at a topic
  websocket: [/217/, /632/], sqs: [/400 InvalidParameterValue/, /400 UnsupportedOperation/], smq: [/400 InvalidArgument/, /400 InvalidArgument/], amqp: [/invalid-field/, /not-found.*topics\/NAME/],
};
for (const door of EACH) {
  test(`labels from ${door} are filtered by a subscription, checked by a topic and nothing to a queue`, async (t) => {
    ctl("subscription", "set", sub, "--kinds", "article", "--prefix", "news/");
    t.after(() => ctl("subscription", "set", sub, "--kinds", "", "--prefix", ""));
    for (const other of [{ kind: "video" }, { topic: "ads/" }, {}]) await publish(door, { ...STORY, ...other });
    assert.equal((await consume(door, sub)).sequence_number, sequence);
    for (const wrong of [{ kind: "a b" }, { kind: "k".repeat(65) }, { topic: "p".repeat(256) }]) {
      await assert.rejects(DOORS[door].send(topic, { ...STORY, ...wrong }), REFUSALS[door][0]);
      await DOORS[door].send("demo", { ...STORY, ...wrong });
      assert.deepEqual(Object.keys(await consume("websocket", "demo")), ["deliveries", "id", "publisherkey", "body"]);
    }
    await assert.rejects(receive(door, topic), REFUSALS[door][1]);
  });
}

test("the pull API says why it does not delete, change or redrive", async (t) => {
  setDuring(t, "max-redrives-per-day", 1, 0);
  for (const queue of [topic, dlq]) {
    await assert.rejects(sqs(queue, "DeleteQueue"), /400 UnsupportedOperation/);
    await assert.rejects(http(smqRequest(everything, "DELETE", `/queues/${queue}`)), /400 InvalidArgument/);
  }
  await assert.rejects(sqs(sub, "SetQueueAttributes", { Attributes: { RedrivePolicy: "" } }), /400 UnsupportedOperation/);
  ctl("subscription", "pause", sub);
  await assert.rejects(redrive(dlq), /400 UnsupportedOperation/);
  ctl("subscription", "resume", sub);
  await redrive(dlq);
  await until(() => redrive(dlq).then(() => false, (error) => error.message === "403 OverLimit"));
});

test("holdfastctl pub gives labels, and sub --json and msg get show them", () => {
  function at(queue, ...args) {
    const file = join(cluster.dir, `${queue}.json`);
    writeFileSync(file, JSON.stringify(made[queue]), { mode: 0o600 });
    return printed(...args, "--url", new URL(queue, node.url).href, "--ca", cluster.info.ca, "--login-file", file).trim();
  }
  assert.throws(() => at(topic, "pub", "one", "--kind", "a b"), /Invalid kind or topic/);
  const id = at(topic, "pub", "one", "--key", STORY.publisherkey, "--kind", STORY.kind, "--topic", STORY.topic);
  assert.match(at(sub, "msg", "get", id), /^sequence_number \d+\nkind +article\ntopic +news\/sport\naccepted_at +20.* UTC$/m);
  const { accepted_at, ...shown } = ofWebSocket(JSON.parse(at(sub, "sub", "--count", "1", "--json")));
  assert.deepEqual(shown, { ...STORY, id, sequence_number: ++sequence, deliveries: 1 });
});

// --- Dead letters ---

test("D2 a lease that runs out, a lost link and a lost session bring a message back, and count alike", async (t) => {
  setDuring(t, "lease-secs", 1, 60);
  const { id } = await publish("websocket", STORY);
  for (const [i, door] of ["amqp", "sqs", "websocket", "smq"].entries()) {
    const { message, lose } = await receive(door, sub);
    assert.deepEqual([message.id, message.deliveries], [id, i + 1]);
    await lose();
  }
  const dead = await consume("sqs", dlq);
  assert.deepEqual([dead.id, dead.dead_deliveries, dead.dead_reason], [id, 4, "attempts"]);
});

test("D6 consume gives no dead letter", async () => {
  await bury();
  for (const key of [keyFor(`${sub}:consume`), keyFor("*:consume")]) {
    assert.deepEqual(await sqs(sub, "ReceiveMessage", {}, key), {});
    for (const door of BY_KEY) await assert.rejects(receive(door, dlq, key), DENIED);
    await assert.rejects(smq(dlq, "GET", "?peekonly=true", "", key), DENIED);
  }
  await assert.rejects(receive("websocket", dlq), /107/);
  await consume("sqs", dlq);
});

for (const name of [sub, dlq]) {
  test(`D6 inspect on ${name} reads every dead letter, and neither removes nor hides one`, async () => {
    const key = keyFor(`${name}:inspect,consume`);
    const first = receive("sqs", dlq, key);
    const ids = [await bury(), await bury(), await bury()];
    const seen = [await first];
    for (const door of ["smq", "sqs", "smq"]) seen.push(await receive(door, dlq, key));
    assert.deepEqual(seen.map(({ message }) => message.id), [...ids, ids[0]]);
    assert.deepEqual(elements(await smq(dlq, "GET", "?peekonly=true&numOfMessages=16", "", key), "MessageId"), ids);
    assert.equal((await sqs(dlq, "ListQueues", { QueueNamePrefix: dlq }, key)).QueueUrls.length, 1);
    const admin = await logIn(dlq, "admin", { username: key.id, password: key.secret });
    await succeed(admin, { cmd: "getmsg", id: ids[0] });
    await assert.rejects(succeed(admin, { cmd: "delmsg", id: ids[0] }), /660/);
    for (const harm of [seen[0].ack, seen[1].ack, () => sqs(dlq, "PurgeQueue", {}, key), () => redrive(dlq, key), () => receive("amqp", dlq, key)]) await assert.rejects(harm, DENIED);
    for (const id of ids) assert.equal((await consume("sqs", dlq)).id, id);
  });

  test(`D6 manage on ${name} deletes and redrives dead letters`, async () => {
    const key = keyFor(`${name}:manage`);
    for (const door of BY_KEY) assert.equal(await bury(), (await consume(door, dlq, key)).id);
    assert.equal(count(dlq), 0);
    const id = await bury();
    await until(() => redrive(dlq, key));
    await assert.rejects(receive("sqs", sub, key), DENIED);
    assert.equal((await consume("sqs", sub)).id, id);
  });
}

test("D6 a plain queue whose name ends in .dlq has the rights of any queue", async () => {
  const [neighbour, consumer] = [keyFor("jobs:inspect,manage"), keyFor("jobs.dlq:consume")];
  await assert.rejects(receive("amqp", "jobs.dlq", neighbour), DENIED); // and it is not created
  ctl("queue", "create", "jobs.dlq");
  await assert.rejects(sqs("jobs.dlq", "PurgeQueue", {}, neighbour), DENIED);
  assert.deepEqual((await sqs("jobs.dlq", "ListQueues", {}, neighbour)).QueueUrls ?? [], []);
  for (const door of BY_KEY) {
    await DOORS.sqs.send("jobs.dlq", { body: door });
    await assert.rejects(receive(door, "jobs.dlq", neighbour), DENIED);
    assert.equal((await consume(door, "jobs.dlq", consumer)).body, door);
  }
});

test("D8 a dead letter is unchanged, and tells deliveries, reason and time of death however often it is read", async () => {
  const { id } = await publish("websocket", { ...STORY, attributes: { a: "1", z: "2" } });
  const alive = await getmsg(sub, id);
  const subscriber = await logIn(sub, "subscriber", { capacity: 1 });
  for (const how of [{ retry: 0 }, {}]) await succeed(subscriber, { id: (await subscriber.message()).id, ack: 0, ...how });
  await subscriber.ask({ logout: true });
  const dead = await getmsg(dlq, id);
  assert.deepEqual(dead, { ...alive, dead_deliveries: 2, dead_reason: "nack", dead_at: dead.dead_at });
  assert.ok(dead.dead_at >= alive.accepted_at);
  for (let i = 0; i < 20; i++) await sqs(dlq, "ReceiveMessage", { VisibilityTimeout: 0, WaitTimeSeconds: 20 });
  const inspector = keyFor(`${sub}:inspect`);
  for (const door of BY_KEY) {
    const message = door === "amqp" ? await consume(door, dlq) : (await receive(door, dlq, inspector)).message;
    assert.deepEqual({ ...message, deliveries: 1, attributes: alive.attributes }, dead);
  }
});

for (const door of EACH) {
  test(`R5 a consumer that waits at ${door} gets a redriven message`, async () => {
    const id = await bury();
    const next = await DOORS[door].listen(sub);
    await sqs(sub, "GetQueueAttributes"); // a request behind the consumer's
    await until(() => redrive(dlq)); // when the run before has ended
    const { message: { accepted_at, ...message }, ack } = await next();
    await ack();
    assert.deepEqual(message, { ...STORY, id, sequence_number: sequence, deliveries: 1 });
  });
}
