// Tests Holdfast's extensions to the base WebSocket protocol, and how holdfastctl displays them. All clients connect to
// a follower and use a queue that can be addressed only by URL path.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";

const QUEUE = "Orders_2.eu";
let cluster, node, made, publisher, subscriber;

const byUrl = (queue = QUEUE) => [
  "--url",
  node.url + queue,
  "--ca",
  cluster.info.ca,
  "--login-file",
  `${cluster.dir}/made.json`,
];
const bySocket = () => ["--socket", node.socket, "--queue", QUEUE];
const byAdminPort = () => [
  "--url",
  node.admin,
  "--ca",
  cluster.info.ca,
  "--key-file",
  `${cluster.dir}/access-key.json`,
  "--queue",
  QUEUE,
];
const bothTransports = () => [byAdminPort(), bySocket()];

async function succeed(client, request) {
  const reply = await client.ask(request);
  assert.equal(reply.status, "Success.", reply.reason);
  return reply.id;
}

async function logIn(role, more) {
  const client = await Client.open(node.url + QUEUE, cluster.ca);
  await succeed(client, { ...made.logins[role], role, queuetype: "distribute", ...more });
  return client;
}

/** Receives the next message, settles it with these fields and returns it. */
async function settleNext(fields = { ack: 1 }) {
  const message = await subscriber.message();
  await succeed(subscriber, { id: message.id, ...fields });
  return message;
}

before(async () => {
  cluster = await Cluster.up();
  const leader = await cluster.waitLeader();
  node = cluster.info.nodes.find((n) => n.id !== leader);
  made = cluster.ctl(leader, "queue", "create", QUEUE, "max-deliveries=3");
  writeFileSync(`${cluster.dir}/made.json`, JSON.stringify(made), { mode: 0o600 });
  [publisher, subscriber] = [await logIn("publisher"), await logIn("subscriber", { capacity: 1 })];
});
after(() => cluster?.down());

test("queue create returns the path of a queue that has no host name", () => {
  assert.equal(made.path, `/${QUEUE}`);
});

test("a path that names no queue is rejected, and holdfastctl reports it", async () => {
  for (const path of ["absent", `${QUEUE}/more`, QUEUE.toLowerCase()])
    await assert.rejects(Client.open(node.url + path, cluster.ca), /400/);
  assert.throws(() => printed("pub", "x", ...byUrl("absent")), /has no queue absent/);
});

test("attributes reach the subscriber and msg get", async () => {
  const attributes = { colour: 'grün "x"', empty: "" };
  const id = await succeed(publisher, { body: "x", attributes });
  for (const transport of bothTransports())
    assert.deepEqual(JSON.parse(/^attributes +(.*)$/m.exec(printed("msg", "get", id, ...transport))[1]), attributes);
  assert.deepEqual((await settleNext()).attributes, attributes);
});

test("a message whose ttl has expired is not delivered", async () => {
  await succeed(publisher, { body: "occupies the subscriber" });
  await succeed(publisher, { body: "short", ttl: 1 });
  for (const transport of [byUrl(), bySocket()]) printed("pub", "short, of pub", "--ttl", "1", ...transport);
  printed("pub", "long", "--ttl", "3600", "--delay", "2", ...byUrl());
  await until(() => cluster.ctl(node.id, "queue", "show", QUEUE).delayed === 0);
  await settleNext();
  assert.equal((await settleNext()).body, "long");
});

function assertDead(id, reason, text) {
  for (const transport of bothTransports()) {
    assert.match(printed("dlq", "list", ...transport), new RegExp(`^${id} .* ${reason} .*\n  ${text}$`, "m"));
    assert.equal(
      JSON.parse(printed("dlq", "list", "--json", ...transport)).messages.find((m) => m.id === id).text,
      text,
    );
    assert.match(
      printed("dlq", "get", id, ...transport),
      new RegExp(`^reason +${reason}\ndead since .* UTC\nfailure +${text}\n\n`, "m"),
    );
    assert.match(printed("msg", "history", id, ...transport), new RegExp(`^last reason given: ${text}$`, "m"));
  }
}

test("a nack with retry redelivers the message until max-deliveries, and the last reason is stored", async () => {
  const id = await succeed(publisher, { body: "x" });
  for (const deliveries of [undefined, 2, 3])
    assert.equal(
      (await settleNext({ ack: 0, retry: 0, reason: `try ${deliveries},\n"failed"` })).deliveries,
      deliveries,
    );
  assertDead(id, "attempts", 'try 3, "failed"');
});

test("a message that waits for its retry uses no capacity", async () => {
  for (const body of ["later", "soon"]) await succeed(publisher, { body });
  const seen = [await settleNext({ ack: 0, retry: 3600 }), await settleNext({ ack: 0, retry: 1 }), await settleNext()];
  assert.deepEqual(
    seen.map((m) => m.body),
    ["later", "soon", "soon"],
  );
});

test("the error of an AMQP rejection is stored as the reason", async () => {
  await succeed(publisher, { body: "fills the subscriber" });
  const id = await succeed(publisher, { body: "x" });
  const connection = await Connection.open(node.amqp);
  const receiver = await connection.receiver(QUEUE);
  await receiver.settle(await receiver.receive(), "rejected", {
    error: { condition: "shop:unknown", description: "no such tea" },
  });
  await connection.close();
  await settleNext();
  assertDead(id, "nack", "no such tea");
});

test("reasons and the dedupid of a deleted message survive a failover", async () => {
  const gone = await succeed(publisher, { body: "first", dedupid: "once" });
  await settleNext();
  const dead = await succeed(publisher, { body: "x" });
  await settleNext({ ack: 0, reason: "kept" });
  await cluster.command("kill", String(await cluster.waitLeader()));
  publisher = await until(() => logIn("publisher"));
  assert.equal(await succeed(publisher, { body: "second", dedupid: "once" }), gone);
  assert.throws(() => printed("msg", "get", gone, ...bySocket()), /no such message/);
  assertDead(dead, "nack", "kept");
});
