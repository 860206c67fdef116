// Tests the batch extension of the WebSocket protocol. Clients connect to a follower, so that every batch also crosses a
// peer link. cross_protocol.test.mjs tests the conversion of bodies between batches and the other protocols.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import * as batch from "../lib/batch.mjs";
import { refused, succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, until } from "../lib/harness.mjs";

let cluster, leader, node, everything;
const clients = [];

const ctl = (...args) => cluster.ctl(leader, ...args);
const idsOf = (entries) => entries.map((entry) => entry.id);
const codesOf = (results) => results.map((result) => result.code ?? 0);
const numbered = (count, fields) =>
  Array.from({ length: count }, (_, i) => ({ body: String(i).padEnd(200), ...fields?.(i) }));

async function logIn(queue, role, { key = everything, socket = { perMessageDeflate: false }, ...fields } = {}) {
  const client = await until(() => Client.open(node.url + queue, cluster.ca, socket)); // The follower may not know the queue yet.
  clients.push(client);
  client.loginReply = succeeds(
    await client.ask({
      username: key.id,
      password: key.secret,
      role,
      queuetype: "distribute",
      extended: true,
      batch: true,
      ...fields,
    }),
  );
  return client;
}

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  node = cluster.info.nodes.find((n) => n.id !== leader);
  everything = ctl("key", "create", "everything", "--allow", "*:publish,consume,inspect,manage");
});
afterEach(() => Promise.all(clients.splice(0).map((client) => client.drop())));
after(() => cluster?.down());

test("batches need the extended mode and the distribute mode", async () => {
  assert.equal((await logIn("demo", "publisher")).loginReply.batch, true);
  for (const fields of [{ extended: false }, { queuetype: "copy" }, { batch: false }]) {
    const publisher = await logIn("demo", "publisher", fields);
    assert.equal(publisher.loginReply.batch, undefined);
    publisher.socket.send(Buffer.from("an ordinary binary message"));
    succeeds(await publisher.reply());
  }
});

test("the largest batch is confirmed, delivered and acknowledged in order", async () => {
  ctl("queue", "create", "full");
  const [publisher, subscriber] = [
    await logIn("full", "publisher"),
    await logIn("full", "subscriber", { capacity: 1024 }),
  ];
  const sent = numbered(1024, (i) => ({ durability: 1 + (i % 2) }));
  const ids = idsOf(await batch.publish(publisher, sent));
  const first = await batch.deliveries(subscriber);
  const received = [...first, ...(await batch.receive(subscriber, 1024 - first.length))];
  assert.ok(first.length > 1);
  assert.deepEqual(
    received.map((m) => [m.id, String(m.body), m.type, m.deliveries]),
    sent.map((m, i) => [ids[i], m.body, 1, 1]),
  );
  assert.ok(Math.abs(received[0].received - Date.now()) < 600000);
  assert.deepEqual(await batch.ack(subscriber, [...ids.slice(1), ids[1]]), [...Array(1023).fill(0), 301]);
  succeeds(await subscriber.ask({ id: ids[0], ack: 1 }));
});

test("each publish has its own result, and a JSON reply keeps its place between batches", async () => {
  ctl("queue", "create", "mixed", "max-messages=3", "max-message-bytes=1024");
  const publisher = await logIn("mixed", "publisher");
  const publishes = [
    { dedupid: "d" },
    { priority: 17 },
    { body: "x".repeat(1025) },
    { durability: 0 },
    { dedupid: "d" },
    { producerseq: 1 },
    {},
    {},
  ];
  publisher.socket.send(batch.encodePublishes(publishes.map((fields) => ({ body: "x", ...fields }))));
  publisher.send({ body: "x" });
  publisher.socket.send(batch.encodePublishes([{ body: "x" }]));
  await until(() => publisher.frames.length === 3);
  assert.equal(publisher.frames[1].code, 210);
  const results = await batch.confirms(publisher);
  assert.deepEqual(codesOf(results), [0, 212, 605, 0, 0, 218, 0, 210]);
  assert.deepEqual([results[0].duplicate, results[4]], [undefined, { id: results[0].id, duplicate: true }]);
  assert.equal(results[7].reason, publisher.frames[0].reason);
});

test("a producer can retry a batch with other boundaries on a new connection", async () => {
  ctl("queue", "create", "retried");
  const sent = numbered(120, (i) => ({ producerseq: i + 1 }));
  const first = await logIn("retried", "publisher", { producerid: "" });
  const stored = idsOf(await batch.publish(first, sent.slice(0, 70)));
  const second = await logIn("retried", "publisher", { producerid: first.loginReply.producerid });
  const ids = idsOf(await batch.publish(second, sent.slice(10), 10));
  assert.deepEqual(ids.slice(0, 60), stored.slice(10));
  assert.deepEqual(idsOf(await batch.receive(await logIn("retried", "subscriber", { capacity: 200 }), 120)), [
    ...stored.slice(0, 10),
    ...ids,
  ]);
});

test("a topic filters on the labels and the raw bodies of a batch", async () => {
  ctl("topic", "create", "news");
  ctl("subscription", "create", "cms", "--topic", "news", "--policy", '{"n":[1]}', "--policy-scope", "body");
  const sent = [
    { body: '{"n":2}' },
    { body: '{"n":1}', kind: "a b" },
    { body: '{"n":1}', kind: "article", topic: "a/b", attributes: { a: "é" } },
  ];
  const results = await batch.publish(await logIn("news", "publisher"), sent);
  assert.deepEqual(codesOf(results), [0, 217, 0]);
  const [{ id, kind, topic, attributes, sequence_number }] = await batch.deliveries(
    await logIn("cms", "subscriber", { capacity: 9 }),
  );
  assert.deepEqual([id, kind, topic, attributes, sequence_number], [results[2].id, "article", "a/b", { a: "é" }, 2]);
});

for (const perMessageDeflate of [false, true]) {
  test(`short and long messages arrive intact, ${perMessageDeflate ? "with" : "without"} compression`, async () => {
    const queue = `sizes-${perMessageDeflate}`;
    ctl("queue", "create", queue);
    const publisher = await logIn(queue, "publisher", { socket: { perMessageDeflate } });
    const bodies = [0, 1, 84, 900, 900, 16383, 16384, 49152, 5, 1 << 20, 65536, 0].map((size) =>
      Buffer.alloc(size, `${size} `),
    );
    for (const body of bodies) assert.deepEqual(codesOf(await batch.publish(publisher, [{ body, type: 2 }])), [0]);
    const received = await batch.receive(
      await logIn(queue, "subscriber", { capacity: 99, socket: { perMessageDeflate } }),
      bodies.length,
    );
    assert.ok(received.every((m, i) => m.type === 2 && m.body.equals(bodies[i])));
  });
}

test("a rate quota applies to each publish of a batch", async () => {
  ctl("queue", "create", "limited");
  const key = ctl("key", "create", "limited", "--allow", "limited:publish");
  ctl("key", "set", "limited", "max-publish-rate=10");
  const codes = codesOf(await batch.publish(await logIn("limited", "publisher", { key }), numbered(40)));
  assert.deepEqual(codes, [...Array(10).fill(0), ...Array(30).fill(675)]);
});

test("a malformed batch stores nothing and closes the connection", async () => {
  ctl("queue", "create", "malformed");
  const publisher = await logIn("malformed", "publisher");
  publisher.socket.send(batch.encodePublishes(numbered(200)).subarray(0, -1));
  const reply = await publisher.reply();
  refused(reply, 100);
  assert.match(reply.reason, /not a valid batch/);
  await publisher.closed;
  assert.match(succeeds(await (await logIn("malformed", "admin")).ask({ cmd: "getlivestats" })).csv, /^0,/);
});

test("batches that are in flight when the leader is killed take effect exactly once", async () => {
  ctl("queue", "create", "failover");
  const [publisher, subscriber] = [
    await logIn("failover", "publisher"),
    await logIn("failover", "subscriber", { capacity: 1024 }),
  ];
  const [rounds, size] = [30, 120];
  for (let i = 0; i < rounds; i++)
    publisher.socket.send(batch.encodePublishes(numbered(size, () => ({ durability: 2 }))));
  const received = [];
  for (let killed; received.length < rounds * size;) {
    const ids = idsOf(await batch.deliveries(subscriber));
    const acked = batch.ack(subscriber, ids);
    await (killed ??= cluster.command("kill", String(leader)));
    assert.deepEqual(
      await acked,
      ids.map(() => 0),
    );
    received.push(...ids);
  }
  const confirmed = [];
  for (let i = 0; i < rounds; i++) confirmed.push(...idsOf(await batch.confirms(publisher)));
  assert.deepEqual(received, confirmed);
  assert.match(succeeds(await (await logIn("failover", "admin")).ask({ cmd: "getlivestats" })).csv, /^0,/);
});
