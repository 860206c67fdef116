// Tests WebSocket logins with access keys, and the extended mode that the client libraries use. Clients connect to a
// follower, so that every request and reply also crosses a peer link.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { refused, succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";

const MIB = 1 << 20;
const YEAR_SECS = 31536000;
let cluster, leader, node, everything;
const clients = [];

const ctl = (...args) => cluster.ctl(leader, ...args);
const newKey = (id, allow) => ctl("key", "create", id, "--allow", allow);

/** Connects to a queue and sends a login with an access key. The reply is in the client's `loginReply`. */
async function tryLogin(queue, role, { key = everything, socket = { perMessageDeflate: false }, ...fields } = {}) {
  const client = await until(() => Client.open(node.url + queue, cluster.ca, socket)); // The follower may not know the queue yet.
  clients.push(client);
  client.loginReply = await client.ask({
    username: key.id,
    password: key.secret,
    role,
    queuetype: "distribute",
    extended: true,
    ...fields,
  });
  return client;
}

async function logIn(queue, role, fields) {
  const client = await tryLogin(queue, role, fields);
  succeeds(client.loginReply);
  return client;
}

const publish = async (publisher, request) => succeeds(await publisher.ask(request)).id;

/** Returns the durability and the delay with which a message is stored. */
async function stored(admin, id) {
  const { durability, delay } = succeeds(await admin.ask({ cmd: "getmsg", id }));
  return { durability, delay };
}

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  node = cluster.info.nodes.find((n) => n.id !== leader);
  everything = newKey("everything", "*:publish,consume,inspect,manage");
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.drop())));
after(() => cluster?.down());

test("an access key needs the permission of its role, in both queue types", async () => {
  ctl("queue", "create", "roles");
  const [writer, reader] = [newKey("writer", "roles:publish"), newKey("reader", "roles:consume other:publish")];
  for (const queuetype of ["distribute", "copy"]) {
    const subscriber = await logIn("roles", "subscriber", { key: reader, queuetype, capacity: 1, extended: undefined });
    const publisher = await logIn("roles", "publisher", { key: writer, queuetype, extended: undefined });
    assert.deepEqual(publisher.loginReply, { status: "Success." });
    await publish(publisher, { body: queuetype });
    assert.equal((await subscriber.message()).body, queuetype);
    for (const [role, key, permission] of [
      ["publisher", reader, /publish permission/],
      ["subscriber", writer, /consume permission/],
    ]) {
      const { loginReply } = await tryLogin("roles", role, { key, queuetype, capacity: 1 });
      refused(loginReply, 660);
      assert.match(loginReply.reason, permission);
    }
  }
  refused((await tryLogin("roles", "publisher", { key: { ...writer, secret: reader.secret } })).loginReply, 107);
});

test("an access key works for a topic and its subscription, and needs manage for the subscription's dead letters", async () => {
  ctl("topic", "create", "news");
  ctl("subscription", "create", "cms", "--topic", "news");
  const [app, operator] = [newKey("app", "news:publish cms*:consume"), newKey("operator", "cms:manage")];
  const publisher = await logIn("news", "publisher", { key: app, producerid: "" });
  const id = await publish(publisher, { body: "x", producerseq: 1 });
  assert.equal(await publish(publisher, { body: "x", producerseq: 1 }), id);
  const subscriber = await logIn("cms", "subscriber", { key: app, capacity: 1 });
  succeeds(await subscriber.ask({ id: (await subscriber.message()).id, ack: 0 }));
  refused((await tryLogin("cms.dlq", "subscriber", { key: app, capacity: 1 })).loginReply, 660);
  assert.equal((await (await logIn("cms.dlq", "subscriber", { key: operator, capacity: 1 })).message()).id, id);
  refused((await tryLogin("news", "subscriber", { capacity: 1 })).loginReply, 632);
});

test("deleting a key closes its connections, and so does the end of an old secret's validity", async () => {
  ctl("queue", "create", "revoked");
  const [deleted, rotated] = ["deleted", "rotated"].map((id) => newKey(id, "revoked:publish,consume"));
  const doomed = [
    await logIn("revoked", "publisher", { key: deleted }),
    await logIn("revoked", "subscriber", { key: deleted, capacity: 1 }),
  ];
  const old = await logIn("revoked", "publisher", { key: rotated });
  ctl("key", "delete", "deleted", "--yes");
  for (const client of doomed) await until(() => client.closeCode === 1006);
  await publish(old, { body: "x" });
  const renewed = await logIn("revoked", "publisher", { key: ctl("key", "rotate", "rotated", "--keep", "1", "--yes") });
  await until(() => old.closeCode === 1006);
  await publish(renewed, { body: "x" });
});

test("the login reply has the queue's settings, whose defaults apply to a publish", async () => {
  ctl(
    "queue",
    "create",
    "defaults",
    "max-message-bytes=5000",
    "consumer-timeout-secs=77",
    "max-subscriber-capacity=9",
    "delay-secs=600",
  );
  const [publisher, base, admin] = [
    await logIn("defaults", "publisher", { producerid: "" }),
    await logIn("defaults", "publisher", { extended: false }),
    await logIn("defaults", "admin"),
  ];
  assert.deepEqual(publisher.loginReply.settings, {
    "max-message-bytes": 5000,
    "consumer-timeout-secs": 77,
    "max-subscriber-capacity": 9,
  });
  assert.deepEqual(await stored(admin, await publish(base, { body: "x" })), { durability: 1, delay: 0 });
  assert.deepEqual(await stored(admin, await publish(publisher, { body: "x", producerseq: 1 })), {
    durability: 2,
    delay: 600,
  });
  assert.deepEqual(await stored(admin, await publish(publisher, "plain text")), { durability: 2, delay: 600 });
  assert.deepEqual(await stored(admin, await publish(publisher, { body: "x", durability: 1, delay: 0 })), {
    durability: 1,
    delay: 0,
  });
  ctl("queue", "set", "defaults", "default-durability=0");
  assert.deepEqual(await stored(admin, await publish(publisher, { body: "x", producerseq: 2 })), {
    durability: 0,
    delay: 600,
  });
  assert.deepEqual(await stored(admin, await publish(publisher, { body: "x", dedupid: "d" })), {
    durability: 1,
    delay: 600,
  });
});

test("an excessive delay names its limit", async () => {
  ctl("queue", "create", "delays");
  const publisher = await logIn("delays", "publisher");
  assert.match((await publisher.ask({ body: "x", delay: 31536001 })).reason, /365 days/);
});

test("max-message-bytes limits the decoded message, and an oversized publish leaves the connection open", async () => {
  ctl("queue", "create", "sizes");
  const subscriber = await logIn("sizes", "subscriber", { capacity: 1 });
  for (const perMessageDeflate of [false, true]) {
    const publisher = await logIn("sizes", "publisher", { socket: { perMessageDeflate } });
    const body = (perMessageDeflate ? "x" : "\x01").repeat(MIB); // JSON escapes this control character with six bytes.
    const id = await publish(publisher, { body });
    assert.ok((await subscriber.message()).body === body);
    succeeds(await subscriber.ask({ id, ack: 1 }));
    refused(await publisher.ask({ body: "x".repeat(MIB + 1) }), 605);
  }
  ctl("queue", "set", "sizes", "max-message-bytes=10");
  for (const queuetype of ["copy", "distribute"]) {
    const publisher = await logIn("sizes", "publisher", { queuetype });
    refused(await publisher.ask({ body: "x".repeat(100000) }), 605);
    refused(await publisher.ask({ body: "123456", attributes: { ab: "cde" } }), 605);
    succeeds(await publisher.ask({ body: "123456", attributes: { ab: "cd" } }));
  }
  const publisher = clients.at(-1);
  publisher.send("x".repeat(7 * MIB));
  assert.equal(await publisher.closed, 1009);
});

test("a delay and a retry may last a year", async () => {
  ctl("queue", "create", "year");
  const [publisher, subscriber] = [
    await logIn("year", "publisher"),
    await logIn("year", "subscriber", { capacity: 1 }),
  ];
  const delayed = await publish(publisher, { body: "delayed", delay: YEAR_SECS });
  const retried = await publish(publisher, { body: "retried" });
  assert.equal((await subscriber.message()).id, retried);
  succeeds(await subscriber.ask({ id: retried, ack: 0, retry: YEAR_SECS }));
  for (const id of [delayed, retried]) {
    const { ready_ms } = await new Api(cluster, leader).ok("msg/inspect", { queue: "year", id });
    assert.equal(Math.round((ready_ms - Date.now()) / 86400000), 365);
  }
});

test("a message key with special characters is delivered, and selects its message in a purge", async () => {
  ctl("queue", "create", "keys");
  const transports = [
    ["--socket", node.socket, "--queue", "keys"],
    ["--url", node.admin, "--ca", cluster.info.ca, "--key-file", `${cluster.dir}/access-key.json`, "--queue", "keys"],
  ];
  const publisherkey = '"Müller, Jo" <jo@example.org>\\,text=🐋,';
  const publisher = await logIn("keys", "publisher");
  await publish(publisher, { body: "stays", publisherkey: '"Müller' });
  for (const transport of transports) {
    await publish(publisher, { body: "purged", publisherkey });
    assert.match(
      printed("msg", "purge", "--filter", `key=${publisherkey.replaceAll(",", ",,")}`, "--yes", ...transport),
      /\b1 message\b/,
    );
  }
  await publish(publisher, { body: "delivered", publisherkey });
  const subscriber = await logIn("keys", "subscriber", { capacity: 2 });
  assert.deepEqual(
    [(await subscriber.message()).body, (await subscriber.message()).publisherkey],
    ["stays", publisherkey],
  );
});

test("a capacity above max-subscriber-capacity is reduced", async () => {
  cluster.ctl(1, "queue", "declare", "reduced", "max-subscriber-capacity=2");
  const publisher = await logIn("reduced", "publisher");
  for (const body of ["a", "b", "c"]) succeeds(await publisher.ask({ body }));
  const subscriber = await logIn("reduced", "subscriber", { capacity: 3 });
  succeeds(await subscriber.ask({ capacity: 1024 }));
  refused(await subscriber.ask({ capacity: 1025 }), 300);
  assert.equal(cluster.ctl(1, "queue", "show", "reduced").unacknowledged, 2);
});

test("unseen messages return to their places without a delivery, and capacity 0 stops deliveries", async () => {
  ctl("queue", "create", "unseen", "max-deliveries=1");
  const [publisher, leaving] = [
    await logIn("unseen", "publisher"),
    await logIn("unseen", "subscriber", { capacity: 0 }),
  ];
  for (const body of ["a", "b", "c"]) await publish(publisher, { body });
  succeeds(await leaving.ask({ capacity: 0 }));
  assert.deepEqual(leaving.frames, []);
  succeeds(await leaving.ask({ capacity: 2 }));
  const taken = [await leaving.message(), await leaving.message()];
  succeeds(await leaving.ask({ capacity: 0 }));
  for (const { id } of taken.reverse()) succeeds(await leaving.ask({ id, ack: 0, unseen: true }));
  const next = await logIn("unseen", "subscriber", { capacity: 3 });
  for (const expected of ["a", "b", "c"]) {
    const { body, deliveries } = await next.message();
    assert.deepEqual([body, deliveries], [expected, 1]);
  }
  assert.deepEqual(leaving.frames, []);
});

test("clients with an access key stay connected and in extended mode after a failover", async () => {
  ctl("queue", "create", "failover");
  const [publisher, subscriber] = [
    await logIn("failover", "publisher", { producerid: "" }),
    await logIn("failover", "subscriber", { capacity: 0 }),
  ];
  await cluster.command("kill", String(leader));
  leader = await cluster.waitLeader(leader);
  const id = await publish(publisher, { body: "x", producerseq: 1 });
  succeeds(await subscriber.ask({ capacity: 0 }));
  assert.deepEqual(subscriber.frames, []);
  succeeds(await subscriber.ask({ capacity: 1 }));
  const message = await subscriber.message();
  assert.deepEqual([message.id, message.deliveries], [id, 1]);
  ctl("key", "delete", everything.id, "--yes");
  for (const client of [publisher, subscriber]) await until(() => client.closeCode === 1006);
});

test("ack and publish is atomic, and checks the permission and the limits of each destination", async () => {
  for (const name of ["step", "next", "private"]) ctl("queue", "create", name);
  ctl("queue", "set", "next", "max-messages=3");
  ctl("topic", "create", "steps");
  const key = newKey("stepper", "step*:consume,publish next*:consume,publish");
  const publisher = await logIn("step", "publisher", { key });
  const acks = [await publish(publisher, { body: "a" }), await publish(publisher, { body: "b" })];
  const subscriber = await logIn("step", "subscriber", { key, capacity: 2 });
  for (const id of acks) assert.equal((await subscriber.message()).id, id);

  const valid = { to: "next", body: "x" };
  const then = (second) => ({ acks, publish: [valid, second] });
  for (const [request, code, index] of [
    [{ id: acks[0], ack: 1, publish: [valid] }, 309],
    [{ acks: [], publish: [valid] }, 309],
    [{ acks: [acks[0], 7] }, 309],
    [{ acks, Publish: [valid] }, 309],
    [{ acks, publish: valid }, 310],
    [then({ ...valid, delaySecs: 60 }), 310, 1],
    [then([valid]), 310, 1],
    [then({ body: "x" }), 310, 1],
    [then({ to: "next\0", body: "x" }), 310, 1],
    [then({ to: "private", body: "x" }), 660, 1],
    [then({ to: "private-missing", body: "x" }), 660, 1],
    [then({ to: "next-missing", body: "x" }), 600, 1],
    [then({ to: "topics/steps-missing", body: "x" }), 630, 1],
    [then({ to: "steps", body: "x" }), 655, 1],
    [then({ ...valid, body: "x".repeat(MIB + 1) }), 605, 1],
    [{ acks, publish: Array(4).fill(valid) }, 210, 3],
    [{ acks, publish: Array(10001).fill(valid) }, 616, 10000],
    [{ acks: [acks[0], acks[0]], publish: [valid] }, 617],
  ]) {
    const reply = await subscriber.ask({ ...request, context: code });
    assert.deepEqual([reply.context, reply.code, reply.index], [code, code, index], reply.reason);
  }

  const large = { to: "next", body: "y".repeat(MIB), publisherkey: "k" };
  const request = { acks, publish: [large, { to: "topics/steps", body: "z" }, { ...valid, durability: 0 }] };
  const { ids } = succeeds(await subscriber.ask(request));
  refused(await subscriber.ask(request), 617);
  assert.deepEqual(
    ["step", "next", "private"].map((name) => ctl("queue", "show", name).messages),
    [0, 2, 0],
  );
  const next = await logIn("next", "subscriber", { key, capacity: 2 });
  const [first, second] = [await next.message(), await next.message()];
  assert.deepEqual([first.id, first.body, first.publisherkey, second.id], [ids[0], large.body, "k", ids[2]]);
});

test("a queue password allows an atomic ack, but no publish with it", async () => {
  ctl("queue", "create", "unreachable");
  const [publisher, subscriber] = [await cluster.publisher(), await cluster.subscriber(1, { extended: true })];
  clients.push(publisher, subscriber);
  const acks = [await publish(publisher, { body: "a" })];
  await subscriber.message();
  for (const to of ["unreachable", cluster.info.queue]) {
    assert.equal((await subscriber.ask({ acks, publish: [{ to, body: "x" }] })).code, 660);
  }
  assert.deepEqual(await subscriber.ask({ acks }), { status: "Success.", ids: [] });
});
