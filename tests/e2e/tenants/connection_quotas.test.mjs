// Tests the quotas max-connections, max-links and max-long-polls in every protocol, and the admin port's reserve.
import assert from "node:assert/strict";
import net from "node:net";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const FILES = 512; // Half of the descriptors are for clients, and a sixteenth of those for the admin port.
const SLOTS = FILES / 2 - FILES / 2 / 16;
let cluster;
let leader;
let follower;
let node; // The addresses of the follower.

before(async () => {
  cluster = await Cluster.up({ files: FILES });
  leader = await cluster.waitLeader();
  follower = (leader % 3) + 1;
  node = cluster.info.nodes[follower - 1];
});
after(() => cluster.down());

const operator = (id = follower) => new Api(cluster, id);
const quota = async (key, name, id = follower) => (await new Api(cluster, id, key).ok("key/self")).quotas[name];
const listQueues = (key) => sqsRequest(key, "ListQueues", {});

/** Creates an access key, and waits until the follower knows it. */
async function newKey(name, settings = {}) {
  const key = await operator().ok("key/create", {
    name,
    allow: `${name}*:admin,publish,consume shared:publish,consume`,
    settings,
  });
  await operator().ok("key/self");
  await until(async () => (await new Api(cluster, follower, key).status("key/self")) !== 401);
  return key;
}

/** Returns an SQS connection that is charged to the key. It waits until a closed connection has freed its slot. */
function hold(key) {
  return until(async () => {
    const c = await HttpConnection.open(node.sqs);
    return (await c.ask(listQueues(key))).status === 200 && c;
  });
}

async function logIn(path, request) {
  const c = await until(() => Client.open(node.url + path, cluster.ca));
  return Object.assign(c, { code: (await c.ask({ queuetype: "distribute", ...request })).code });
}

test("max-connections applies to every protocol, and to the passwords of the key's queues", async () => {
  const key = await newKey("one", { "max-connections": 1 });
  const { logins } = await new Api(cluster, leader, key).ok("queue/create", { name: "one" });
  const held = await hold(key);
  const byKey = { username: key.id, password: key.secret };
  const sqs = await HttpConnection.once(node.sqs, listQueues(key));
  assert.equal(outcome(sqs), "403 RequestThrottled");
  assert.match(sqs.text, /max-connections/);
  assert.equal(outcome(await HttpConnection.once(node.sqs, smqRequest(key, "GET", "/queues"))), "429 QpsLimitExceeded");
  await assert.rejects(
    async () => (await Connection.open(node.amqp_login, { key })).sender("one"),
    /resource-limit-exceeded.*max-connections/,
  );
  const admin = await new Api(cluster, follower, key).ask("key/self");
  assert.equal(admin.status, 429);
  assert.match(admin.json.error, /max-connections/);
  assert.equal((await logIn("$control", byKey)).code, 670);
  assert.equal((await logIn("one", { ...byKey, role: "subscriber", capacity: 1 })).code, 670);
  assert.equal((await logIn("one", { ...logins.publisher, role: "publisher", body: "rejected" })).code, 670);
  assert.notEqual((await logIn("one", { ...byKey, password: "wrong", role: "publisher" })).code, 670);
  assert.equal((await operator().ok("queue/show", { name: "one" })).messages, 0);
  held.drop();
  (
    await until(async () => {
      const c = await logIn("one", { ...logins.publisher, role: "publisher" });
      return c.code === undefined && c;
    })
  ).drop();
});

test("concurrent logins do not exceed max-connections", async () => {
  const key = await newKey("race", { "max-connections": 3 });
  await operator().ok("queue/create", { name: "race" });
  const clients = await Promise.all(
    Array.from({ length: 8 }, () => until(() => Client.open(`${node.url}race`, cluster.ca))),
  );
  const login = { username: key.id, password: key.secret, role: "subscriber", queuetype: "distribute", capacity: 1 };
  const replies = await Promise.all(clients.map((c) => c.ask(login)));
  assert.deepEqual(replies.map((r) => r.code ?? 0).sort(), [0, 0, 0, 670, 670, 670, 670, 670]);
  await Promise.all(clients.map((c) => c.drop()));
});

test("a connection that carries several keys is charged to the latest one", async () => {
  const [a, b] = [await newKey("proxy-a", { "max-connections": 1 }), await newKey("proxy-b", { "max-connections": 1 })];
  const proxy = await hold(a);
  await until(async () => (await proxy.ask(listQueues(b))).status === 200);
  const direct = await hold(a);
  assert.equal(outcome(await proxy.ask(listQueues(a))), "403 RequestThrottled");
  assert.equal((await proxy.ask(httpRequest("POST", "/"))).status, 403); // An unsigned request changes nothing.
  assert.equal(outcome(await HttpConnection.once(node.sqs, listQueues(b))), "403 RequestThrottled");
  await operator().ok("key/delete", { name: b.id });
  await until(() => proxy.socket.destroyed);
  direct.drop();
});

test("max-links rejects an attach before it creates a queue", async () => {
  const key = await newKey("links", { "max-links": 2 });
  const c = await Connection.open(node.amqp_login, { key });
  const links = [await c.sender("links"), await c.receiver("links")];
  await assert.rejects(c.sender("links-other"), /resource-limit-exceeded.*max-links/);
  assert.equal(await operator().status("queue/show", { name: "links-other" }), 404);
  assert.equal((await quota(key, "max-links", leader)).usage, 2);
  await links[0].close();
  await c.sender("links-other");
  await c.close();
  await until(async () => (await quota(key, "max-links", leader)).usage === 0);
});

test("a key cannot take all clients of a queue that it does not own", async () => {
  await operator().ok("queue/create", { name: "shared", settings: { "max-tasks": 10 } });
  const greedy = await Connection.open(node.amqp_login, { key: await newKey("greedy") });
  for (let i = 0; i < 9; i++) await greedy.sender("shared");
  await assert.rejects(greedy.sender("shared"), /max-links/);
  const modest = await Connection.open(node.amqp_login, { key: await newKey("modest") });
  await modest.sender("shared");
  await Promise.all([greedy.close(), modest.close()]);
});

test("max-long-polls rejects only the requests that would have to wait", async () => {
  const key = await newKey("polls", { "max-long-polls": 1 });
  const sqs = (action, fields) => HttpConnection.once(node.sqs, sqsRequest(key, action, fields));
  for (const QueueName of ["polls", "polls-ready"]) await sqs("CreateQueue", { QueueName });
  await sqs("SendMessage", { QueueUrl: "polls-ready", MessageBody: "ready" });
  const waiting = sqs("ReceiveMessage", { QueueUrl: "polls", WaitTimeSeconds: 20 });
  await until(async () => (await quota(key, "max-long-polls", leader)).usage === 1);
  assert.match(
    (await sqs("ReceiveMessage", { QueueUrl: "polls", WaitTimeSeconds: 20 })).text,
    /RequestThrottled.*max-long-polls/,
  );
  assert.equal(
    outcome(await HttpConnection.once(node.sqs, smqRequest(key, "GET", "/queues/polls/messages?waitseconds=20"))),
    "429 QpsLimitExceeded",
  );
  assert.equal(outcome(await sqs("ReceiveMessage", { QueueUrl: "polls", WaitTimeSeconds: 0 })), "200");
  assert.match((await sqs("ReceiveMessage", { QueueUrl: "polls-ready", WaitTimeSeconds: 20 })).text, /"ready"/);
  await sqs("SendMessage", { QueueUrl: "polls", MessageBody: "awaited" });
  assert.match((await waiting).text, /awaited/);
  assert.equal((await quota(key, "max-long-polls", leader)).usage, 0);
});

test("one key gets nine tenths of the connections, and the operator gets in when none are left", async () => {
  const full = cluster.info.nodes[leader - 1];
  const held = [];
  async function fill(key) {
    for (let count = 0; ; count++) {
      const c = await HttpConnection.open(full.sqs);
      if ((await c.ask(listQueues(key))).status !== 200) return count;
      held.push(c);
    }
  }
  const [first, second, unlimited] = [
    await newKey("first"),
    await newKey("second"),
    await newKey("all", { "max-connections": "unlimited" }),
  ];
  assert.equal(await fill(first), SLOTS * 0.9);
  await until(() => cluster.ctl(leader, "key", "show", "first").quotas["max-connections"].usage === SLOTS * 0.9);
  assert.ok((await fill(second)) >= 20);
  await until(async () => (await fill(unlimited)) === 0 && held.length === SLOTS);
  assert.equal(await new Api(cluster, leader, second).status("key/self"), 429);
  const idle = Array.from({ length: 40 }, (_, i) =>
    net.connect(new URL(i % 2 ? full.admin : full.sqs).port, "127.0.0.1").on("error", () => {}),
  );
  for (const id of [leader, follower]) {
    await operator(id).ok("queue/create", { name: `by-admin-port-${id}` });
    cluster.ctl(id, "queue", "create", `by-control-socket-${id}`);
  }
  for (const socket of idle) socket.destroy();
  for (const c of held) c.drop();
});
