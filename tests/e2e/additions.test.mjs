// What the WebSocket protocol has beyond its manual, so as to equal the other doors, and what holdfastctl shows of it.
// All of it at a follower, in a queue that only a path can name.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Connection } from "./amqp.mjs";
import { Client, Cluster, printed, until } from "./lib.mjs";

const QUEUE = "Orders_2.eu";
let cluster, node, made, publisher, subscriber;

const byUrl = (queue = QUEUE) => ["--url", node.url + queue, "--ca", cluster.info.ca, "--login-file", `${cluster.dir}/made.json`];
const bothWays = () => [byUrl(), ["--socket", node.socket, "--queue", QUEUE]];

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

/** The next message, which is answered so. */
async function answer(fields = { ack: 1 }) {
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

test("queue create says the path of a queue that has no host name", () => {
  assert.equal(made.path, `/${QUEUE}`);
  assert.match(printed("queue", "create", "A.b", "--socket", node.socket), /wss:\/\/HOST:PORT\/A\.b\n/);
});

test("a path that names no queue is refused, and holdfastctl says so", async () => {
  for (const path of ["absent", `${QUEUE}/more`, QUEUE.toLowerCase()]) await assert.rejects(Client.open(node.url + path, cluster.ca), /400/);
  assert.throws(() => printed("pub", "x", ...byUrl("absent")), /has no queue absent/);
});

test("attributes reach the subscriber and msg get", async () => {
  const attributes = { colour: "grün \"x\"", empty: "" };
  const id = await succeed(publisher, { body: "x", attributes });
  for (const way of bothWays()) assert.deepEqual(JSON.parse(/^attributes +(.*)$/m.exec(printed("msg", "get", id, ...way))[1]), attributes);
  assert.deepEqual((await answer()).attributes, attributes);
});

test("nobody gets a message whose ttl is over", async () => {
  await succeed(publisher, { body: "short", ttl: 1, delay: 2 });
  printed("pub", "short, of pub", "--ttl", "1", "--delay", "2", ...byUrl());
  for (const way of bothWays()) printed("msg", "add", "short, of msg add", "--ttl", "1", "--delay", "2", ...way);
  printed("pub", "long", "--ttl", "3600", "--delay", "2", ...byUrl());
  assert.equal((await answer()).body, "long");
});

function assertDead(id, reason, text) {
  for (const way of bothWays()) {
    assert.match(printed("dlq", "list", ...way), new RegExp(`^${id} .* ${reason} .*\n  ${text}$`, "m"));
    assert.equal(JSON.parse(printed("dlq", "list", "--json", ...way)).messages.find((m) => m.id === id).text, text);
    assert.match(printed("msg", "history", id, ...way), new RegExp(`^last reason given: ${text}$`, "m"));
  }
}

test("a nack with retry brings the message again, counted, until max-deliveries; the last reason stays", async () => {
  const id = await succeed(publisher, { body: "x" });
  for (const deliveries of [undefined, 2, 3]) assert.equal((await answer({ ack: 0, retry: 0, reason: `try ${deliveries},\n"failed"` })).deliveries, deliveries);
  assertDead(id, "attempts", "try 3, \"failed\"");
});

test("a message that waits for its retry uses no capacity", async () => {
  for (const body of ["later", "soon"]) await succeed(publisher, { body });
  const seen = [await answer({ ack: 0, retry: 3600 }), await answer({ ack: 0, retry: 1 }), await answer()];
  assert.deepEqual(seen.map((m) => m.body), ["later", "soon", "soon"]);
});

test("the error with which an AMQP client rejects is a reason too", async () => {
  await succeed(publisher, { body: "fills the subscriber" });
  const id = await succeed(publisher, { body: "x" });
  const connection = await Connection.open(node.amqp);
  const receiver = await connection.receiver(QUEUE);
  await receiver.settle(await receiver.receive(), "rejected", { error: { condition: "shop:unknown", description: "no such tea" } });
  await connection.close();
  await answer();
  assertDead(id, "nack", "no such tea");
});

test("a new leader knows the reasons, and the dedupid of a message that is gone", async () => {
  const gone = await succeed(publisher, { body: "first", dedupid: "once" });
  await answer();
  const dead = await succeed(publisher, { body: "x" });
  await answer({ ack: 0, reason: "kept" });
  await cluster.command("kill", String(await cluster.waitLeader()));
  publisher = await until(() => logIn("publisher"));
  assert.equal(await succeed(publisher, { body: "second", dedupid: "once" }), gone);
  assert.throws(() => printed("msg", "get", gone, ...byUrl()));
  assertDead(dead, "nack", "kept");
});
