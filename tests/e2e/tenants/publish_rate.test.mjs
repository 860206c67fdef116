// Tests the quotas max-publish-rate and max-publish-bytes-rate in every protocol. The clients connect to followers.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster, leader, followers, key, shop;
const setQuotas = (...quotas) => cluster.ctl(leader, "key", "set", "shop", ...quotas);
const stored = (queue) => cluster.ctl(leader, "queue", "show", queue).messages;
const rejected = () => cluster.ctl(leader, "key", "show", "shop").quotas["max-publish-rate"].rejected;

before(
  async () => {
    cluster = await Cluster.up();
    leader = await cluster.waitLeader();
    followers = cluster.info.nodes.filter(({ id }) => id !== leader);
    key = cluster.ctl(leader, "key", "create", "shop", "--allow", "shop*:publish,consume,manage,admin");
    shop = new Api(cluster, followers[0].id, key);
    await until(async () => (await shop.status("key/self")) === 200);
    for (const name of ["shop-a", "shop-order", "shop-flood"]) await shop.ok("queue/declare", { name });
    await shop.ok("topic/declare", { name: "shop-news" });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

async function logIn(queue, more = {}, node = followers[0]) {
  const client = await until(() => Client.open(node.url + queue, cluster.ca));
  client.loginReply = await client.ask({
    username: key.id,
    password: key.secret,
    role: "publisher",
    queuetype: "distribute",
    ...more,
  });
  return client;
}

async function askOnce(queue, login, request, node) {
  const client = await logIn(queue, login, node);
  const reply = request === undefined ? client.loginReply : await client.ask(request);
  await client.drop();
  return `${reply.code} ${reply.reason ?? reply.status}`;
}

async function byHttp(request) {
  const response = await HttpConnection.once(followers[0].sqs, request);
  return `${outcome(response)} ${response.text}`;
}

async function byAmqp(name, prefix) {
  const connection = await Connection.open(followers[0].amqp, { key });
  const result = await (await connection.sender(name, prefix)).send({ body: "x" }).catch((error) => error.message);
  await connection.close();
  return result;
}

/** Sends all requests before it reads the first reply. */
async function pipeline(client, requests) {
  const replies = [];
  for (const request of requests) client.send(request);
  while (replies.length < requests.length) replies.push(await client.reply());
  return replies;
}

test("every way to publish is limited, and the error names the quota", async () => {
  setQuotas("max-publish-rate=0");
  const entries = [
    { Id: "a", MessageBody: "x" },
    { Id: "b", MessageBody: "y" },
  ];
  const message = "<Message><MessageBody>x</MessageBody></Message>";
  const { username, password } = (await shop.ok("queue/create", { name: "shop-owned" })).logins.publisher;
  const ways = [
    [/^675 /, () => askOnce("shop-a", {}, { body: "x" })],
    [/^675 /, () => askOnce("shop-a", {}, { body: "x", durability: 0 })],
    [/^675 /, () => askOnce("shop-a", { body: "x" })],
    [/^675 /, () => askOnce("shop-a", { queuetype: "copy" }, { body: "x" })],
    [/^675 /, () => askOnce("shop-a", { role: "admin" }, { cmd: "addmsg", body: "x" })],
    [/^675 /, () => askOnce("shop-news", {}, { body: "x", durability: 2 })],
    [/^675 /, () => askOnce("shop-owned", { username, password }, { body: "x" })],
    [/^403 RequestThrottled/, () => byHttp(sqsRequest(key, "SendMessage", { QueueUrl: "shop-a", MessageBody: "x" }))],
    [
      /^403 RequestThrottled/,
      () => byHttp(sqsRequest(key, "SendMessageBatch", { QueueUrl: "shop-news", Entries: entries })),
    ],
    [/^429 QpsLimitExceeded/, () => byHttp(smqRequest(key, "POST", "/queues/shop-a/messages", message))],
    [
      /^429 QpsLimitExceeded/,
      () => byHttp(smqRequest(key, "POST", "/queues/shop-a/messages", `<Messages>${message}${message}</Messages>`)),
    ],
    [/resource-limit-exceeded/, () => byAmqp("shop-a", "queues")],
    [/resource-limit-exceeded/, () => byAmqp("shop-news", "topics")],
  ];
  for (const [error, publish] of ways) {
    const text = await publish();
    assert.match(text, error, String(publish));
    assert.match(text, /max-publish-rate/, String(publish));
  }
  assert.deepEqual([stored("shop-a"), rejected()], [0, ways.length + 2]);
});

test("a message above the byte rate is admitted, and then counts on every node and queue", async () => {
  setQuotas("max-publish-rate=auto", "max-publish-bytes-rate=1");
  assert.match(await askOnce("shop-a", {}, { body: "x".repeat(10000) }), /Success/);
  assert.match(await askOnce("shop-order", {}, { body: "x" }, followers[1]), /^676 .*max-publish-bytes-rate/);
  const other = await cluster.publisher();
  assert.equal((await other.ask({ body: "x" })).code, undefined);
  await other.drop();
});

test("a throttled producer's messages are stored once and in order, also if it retries all of them", async () => {
  setQuotas("max-publish-rate=200", "max-publish-bytes-rate=auto");
  const requests = Array.from({ length: 400 }, (_, i) => ({
    body: String(i),
    durability: 1,
    producerseq: i + 1,
    producerack: 0,
  }));
  const first = await logIn("shop-order", { producerid: "" });
  const replies = await pipeline(first, requests);
  assert.deepEqual(
    replies.filter(({ code }) => code !== undefined && code !== 675),
    [],
  );
  await first.drop();

  // An empty bucket must not turn the retry of a stored message into an error.
  setQuotas("max-publish-rate=0");
  const second = await logIn("shop-order", { producerid: first.loginReply.producerid }, followers[1]);
  const retried = await pipeline(second, requests);
  assert.deepEqual(
    retried.map(({ id }) => id),
    replies.map(({ id }) => id),
  );
  await second.drop();

  const confirmed = requests.filter((_, i) => replies[i].id !== undefined).map(({ body }) => body);
  assert.equal(stored("shop-order"), confirmed.length);
  const consumer = await logIn("shop-order", { role: "subscriber", capacity: requests.length });
  for (const body of confirmed) assert.equal((await consumer.message()).body, body);
  await consumer.drop();
});

test("a node forwards only a few requests at a time for a client that ignores the errors", async () => {
  const count = 2000; // Fewer than a connection may normally have pending.
  const client = await logIn("shop-flood");
  const rejectedBefore = rejected();
  client.socket._socket.cork();
  for (let i = 0; i < count; i++) client.send({ body: "x".repeat(400) });
  client.socket._socket.uncork();
  assert.equal((await client.reply()).code, 675);
  // The requests that the node has not read yet succeed after this change. The node would need more than ten seconds to reject
  // all of them.
  setQuotas("max-publish-rate=unlimited");
  for (let i = 1; i < count; i++) await client.reply();
  assert.ok(stored("shop-flood") > 0, "all requests were forwarded at once");
  assert.equal(stored("shop-flood") + rejected() - rejectedBefore, count);
  await client.drop();
});

const PRESETTLED = { snd_settle_mode: 1 };

for (const [queue, quota, attach] of [
  ["shop-plain", "max-publish-rate=100", (c) => c.senderTo("shop-plain", PRESETTLED)],
  ["shop-restricted", "max-publish-bytes-rate=3500", (c) => c.senderTo("queues/shop-restricted", PRESETTLED)],
  ["shop-relayed", "max-publish-rate=100", (c) => c.relay(PRESETTLED)],
]) {
  test(`a presettled sender to ${queue} waits for credit at ${quota} and loses nothing`, async (t) => {
    setQuotas("max-publish-rate=unlimited", "max-publish-bytes-rate=unlimited");
    setQuotas(quota);
    // The follower chooses the first credit from its own copy of the quota.
    const [name, limit] = quota.split("=");
    await until(async () => (await shop.ok("key/self")).quotas[name].limit === Number(limit));
    const connection = await Connection.open(followers[0].amqp, { key });
    t.after(() => connection.end());
    const sender = await attach(connection);
    const count = 250;
    const started = performance.now();
    for (let body = 0; body < count; body++) {
      await sender.when("credit", () => sender.rhea.sendable());
      sender.rhea.send({ to: queue, body: String(body) });
      await new Promise(setImmediate); // rhea uses the credit when it writes the transfer.
    }
    await connection.close();
    assert.equal(stored(queue), count);
    assert.ok(performance.now() - started > 1000, "the sender has exceeded its quota");
    const consumer = await logIn(queue, { role: "subscriber", capacity: count });
    for (let body = 0; body < count; body++) assert.equal((await consumer.message()).body, String(body));
    await consumer.drop();
  });
}

test("a presettled message that cannot be stored detaches its link with the reason", async (t) => {
  const connection = await Connection.open(followers[0].amqp, { key });
  t.after(() => connection.end());
  const errorOf = (sender) => sender.rhea.send({ to: "shop-a", body: "x" }) && sender.ended();
  setQuotas("max-publish-rate=0");
  assert.match(await errorOf(await connection.senderTo("queues/shop-a", PRESETTLED)), /max-publish-rate/);
  setQuotas("max-publish-rate=unlimited");
  cluster.ctl(leader, "queue", "set", "shop-a", "max-messages=1");
  assert.match(await errorOf(await connection.senderTo("shop-a", PRESETTLED)), /message count exceeded/);
  assert.match(await errorOf(await connection.relay(PRESETTLED)), /message count exceeded/);
});
