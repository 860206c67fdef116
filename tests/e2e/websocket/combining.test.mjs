// Sends the same requests one by one and in a single write, which the server combines into batches. A client must get
// the same replies and deliveries, and the queue must have the same messages.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { closeAll, connect, consume, openChannel } from "../amqp091/support.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const NO_SUCH_ID = "01900000-0000-7000-8000-000000000000";
const DAY_SECS = 86400;
let t;
let queues = 0;

before(async () => (t = await Topics.up(3)), { timeout: 120000 });
after(() => t?.cluster.down());

async function oneByOne(client, requests) {
  const replies = [];
  for (const request of requests) replies.push(await client.ask(request));
  return replies;
}

async function inOneWrite(client, requests) {
  client.socket._socket.cork();
  for (const request of requests) client.send(request);
  client.socket._socket.uncork();
  const replies = [];
  while (replies.length < requests.length) replies.push(await client.reply());
  return replies;
}

/** Replaces each id by its position among the distinct ids, and removes the timestamps. */
function normalized(transcript) {
  const ids = new Map();
  const numberOf = (id) => ids.get(id) ?? ids.set(id, ids.size).get(id);
  const text = JSON.stringify(transcript, (name, value) => (name === "recdat" ? undefined : value));
  return JSON.parse(text.replace(/"[0-9a-f-]{36}"/g, numberOf));
}

/** Publishes to a new queue with one consumer, acks the first `capacity` deliveries, and returns all that it has seen. */
async function play(send, { settings = [], login, capacity, publishes }) {
  const name = `q${queues++}`;
  await t.json(`queue create ${name}`, ...settings);
  const admin = await t.client(name, "admin");
  const subscriber = await t.client(name, "subscriber", { capacity, extended: true });
  const publisher = await t.client(name, "publisher", login);
  const replies = await send(publisher, publishes);
  const reads = replies.filter(({ id }) => id).map(({ id }) => ({ cmd: "getmsg", id }));
  const stored = await inOneWrite(admin, reads);
  const deliveries = [];
  while (deliveries.length < capacity) deliveries.push(await subscriber.message());
  const ids = deliveries.map(({ id }) => id);
  const acks = [...ids, ids[0], NO_SUCH_ID].map((id, context) => ({ id, ack: 1, context }));
  const confirmations = await send(subscriber, acks);
  const { csv } = await admin.ask({ cmd: "getmsgs", after: "", count: 1000 });
  const left = csv.split("\n").map((row) => row.split(",").slice(0, -1));
  await Promise.all([admin, subscriber, publisher].map((client) => client.drop()));
  return normalized({ replies, stored, deliveries, confirmations, left });
}

const numbered = (count, fields) => Array.from({ length: count }, (_, i) => ({ body: `${i}`, ...fields?.(i) }));

// `errors` is the number of publishes that fail.
const CASES = {
  "mixed publishes": {
    capacity: 6,
    publishes: [
      "plain",
      { body: "context", context: "x" },
      { body: "long context", context: "y".repeat(100) },
      { body: "aGk=", type: 1 },
      { body: "invalid", durability: 9, context: 1 },
      ...[0, 0, 1, 1, 2, 2].map((durability) => ({ body: "z".repeat(200 + durability), durability })),
      { body: "delayed", durability: 2, delay: 900 },
      { body: "original", durability: 2, dedupid: "d" },
      { body: "duplicate", durability: 2, dedupid: "d" },
      { body: "attributes", durability: 2, attributes: { a: "b" } },
      ...numbered(55, (i) => ({ context: i })),
    ],
    errors: 1,
  },
  "a producer's retries and the leader's rejections": {
    settings: ["max-messages=4", "max-message-bytes=1024"],
    login: { extended: true, producerid: "" },
    capacity: 2,
    publishes: [
      ...[1, 2, 2, 4, 3].map((producerseq) => ({ body: `${producerseq}`, producerseq })),
      { body: "z".repeat(2000) },
      { body: "expires first", delay: DAY_SECS, ttl: 3600 },
      { body: "in seconds", deliverat: 1800000000 },
      ...numbered(2),
    ],
    errors: 5,
  },
  "a length limit": {
    settings: ["max-length=1", "on-overflow=reject-publish"],
    capacity: 3,
    publishes: numbered(5),
    errors: 1,
  },
  "rising priorities": { capacity: 2, publishes: numbered(3, (i) => ({ priority: 3 - i })), errors: 0 },
  "fair keys": {
    settings: ["key-mode=fair"],
    capacity: 3,
    publishes: [..."aaab"].map((publisherkey, i) => ({ body: `${i}`, publisherkey })),
    errors: 0,
  },
  "a job that is delivered at once": {
    capacity: 1,
    publishes: numbered(2, () => ({ jobid: "j", durability: 1 })),
    errors: 0,
  },
};

for (const [node, role] of ["the leader", "a follower"].entries())
  for (const [name, scenario] of Object.entries(CASES))
    test(`one write through ${role} equals single requests: ${name}`, async () => {
      t.node = ((await t.cluster.waitLeader()) - 1 + node) % 3;
      const singly = await play(oneByOne, scenario);
      const failures = singly.replies.filter(({ code }) => code);
      assert.equal(failures.length, scenario.errors, JSON.stringify(failures));
      assert.deepEqual(await play(inOneWrite, scenario), singly);
    });

test("a consumer without acks keeps a small queue from filling within one write", async (context) => {
  context.after(closeAll);
  await t.json("queue create small", "max-messages=4");
  const { nodes, access_key: key } = t.cluster.info;
  const channel = await openChannel(await connect(nodes[t.node].amqp_login, { key }));
  const consumer = await consume(channel, "small", { noAck: true });
  const publisher = await t.client("small", "publisher");
  for (const send of [oneByOne, inOneWrite]) {
    const failures = (await send(publisher, numbered(20))).filter(({ code }) => code);
    assert.deepEqual(failures, [], send.name);
    await consumer.take(20);
  }
  await publisher.drop();
});
