// Tests how AMQP 1.0 clients reach virtual hosts, exchanges and declared queues through RabbitMQ's addresses.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Cluster } from "../lib/harness.mjs";
import { closeAll, connect, get, openChannel, publish } from "./support.mjs";

let cluster, node;
const opened = [];
const ctl = (...args) => cluster.ctl(node.id, ...args);
const channel = async (vhost) => openChannel(await connect(node.amqp, { vhost }));
const messagesIn = (queue) => ctl("queue", "show", queue).messages;
const keyFor = (id, rule) => ({ id, secret: ctl("key", "create", id, "--allow", rule).secret });
const receive = async (connection, source) => (await connection.receiver("", { source })).receive();

async function open(vhost, options = {}) {
  const connection = await Connection.open(options.key ? node.amqp_login : node.amqp, {
    hostname: `vhost:${vhost}`,
    ...options,
  });
  opened.push(connection);
  return connection;
}

/** Sends a message and returns the name of its outcome. */
async function outcomeOf(sender, message) {
  const delivery = sender.transfer(message);
  await sender.when("outcome", () => delivery.remote_settled);
  return delivery.remote_state.constructor.composite_type;
}

async function bind(ch, queue, exchange, key, { queueOptions, bindingArguments } = {}) {
  await ch.assertQueue(queue, queueOptions);
  await ch.bindQueue(queue, exchange, key, bindingArguments);
}

before(async () => {
  cluster = await Cluster.up();
  const leader = await cluster.waitLeader();
  node = cluster.info.nodes.find(({ id }) => id !== leader);
});
afterEach(async () => {
  for (const connection of opened.splice(0)) connection.end();
  await closeAll();
});
after(() => cluster?.down());

test("every form of address stays in the connection's virtual host", async () => {
  await (await channel("/")).assertQueue("jobs");
  const shop = await open("shop");
  for (const address of ["jobs", "/queues/jobs", "queue://jobs", "queues/jobs"])
    await (await shop.senderTo(address)).send({ body: address });
  await (await shop.relay()).send({ to: "/queues/jobs", body: "relay" });
  const transaction = await (await shop.coordinator()).declare();
  transaction.send(await shop.senderTo("jobs"), { body: "transaction" });
  await transaction.commit();
  await shop.senderTo("topic://news");
  assert.deepEqual([messagesIn("shop~jobs"), messagesIn("jobs")], [6, 0]);
  ctl("topic", "show", "shop~news");
  assert.equal((await receive(shop, "/queues/jobs")).body, "jobs");

  for (const connection of [await open("/"), await open("", { hostname: "mq.example.net" })])
    await (await connection.senderTo("/queues/jobs")).send({ body: "default" });
  assert.equal(messagesIn("jobs"), 2);
  for (const host of ["a~b", "a/b", "_amqp.x", "x".repeat(65)])
    assert.match(await open(host).then((connection) => connection.ended(), String), /not-allowed: .*vhost/);
});

test("no form of address accepts the separator of a stored name", async () => {
  await (await channel("vault")).assertQueue("gold");
  await (await channel("vault")).assertExchange("news", "fanout");
  const outsider = await open("/");
  const queues = ["", "queue://", "queues/", "/queues/"].map((form) => `${form}vault~gold`);
  const topics = ["topic://", "topics/", "/exchanges/"].map((form) => `${form}vault~news`);
  for (const address of [...queues, "/queues/vault%7Egold", ...topics]) {
    await assert.rejects(outsider.senderTo(address), address);
    await assert.rejects(outsider.receiver("", { source: address }), address);
    await assert.rejects((await outsider.relay()).send({ to: address, body: "in" }), address);
  }
  assert.equal(messagesIn("vault~gold"), 0);
});

test("a temporary queue is reachable only from its own host", async () => {
  const host = "h".repeat(64);
  const replies = await (await open(host)).receiver("", { source: { dynamic: true } });
  const { address } = replies.rhea.remote.attach.source;
  const neighbor = await open(host);
  for (const target of [address, `/queues/${address}`]) {
    for (const other of ["/", "other"]) await assert.rejects((await open(other)).senderTo(target), /not-found/);
    await (await neighbor.senderTo(target)).send({ body: target });
    assert.equal((await replies.receive()).body, target);
    await assert.rejects(neighbor.receiver("", { source: target }));
  }
});

test("the queue of a subscriber belongs to its host, however long the names are", async () => {
  const host = "s".repeat(64);
  const connection = await open(host, { container_id: "c".repeat(100) });
  const source = { address: "topic://feed", durable: 1, expiry_policy: "never" };
  const subscribers = [
    await connection.receiver("", { name: "n".repeat(100), source }),
    await connection.receiver("", { source: "topic://feed" }),
  ];
  await (await connection.senderTo("topic://feed")).send({ body: "news" });
  for (const subscriber of subscribers) assert.equal((await subscriber.receive()).body, "news");
  assert.equal(ctl("subscription", "list", "--prefix", `${host}~_amqp.`).subscriptions.length, 2);
});

test("durable subscribers with the same names in two hosts keep their own messages", async () => {
  const options = { name: "mine", source: { address: "topic://feed", durable: 1, expiry_policy: "never" } };
  const subscribe = async (host) => (await open(host, { container_id: "app" })).receiver("", options);
  const subscribers = { east: await subscribe("east"), west: await subscribe("west") };
  for (const [host, subscriber] of Object.entries(subscribers)) {
    await (await (await open(host)).senderTo("topic://feed")).send({ body: host });
    assert.equal((await subscriber.receive()).body, host);
  }
});

test("a percent-encoded name reaches the declared queue, and creates none", async () => {
  const [ch, shop] = [await channel("shop"), await open("shop")];
  for (const name of ["new orders/é+100%", "topics/news", "a-b", "é".repeat(127)]) {
    const address = `/queues/${encodeURIComponent(name).replace("-", "%2d")}`;
    await ch.assertQueue(name);
    await (await shop.senderTo(address)).send({ body: "there" });
    assert.equal(String((await get(ch, name)).content), "there");
    await publish(ch, "", name, "back");
    assert.equal((await receive(shop, address)).body, "back");
  }
  await assert.rejects(shop.senderTo("/queues/not%20declared"), /not-found/);
  await assert.rejects((await shop.relay()).send({ to: "/queues/not%20declared" }), /not-found/);
  for (const name of ["a%", "a%2", "a%zz", "a/b", "%ff", "x".repeat(256)])
    for (const prefix of ["/queues/", "/exchanges/amq.topic/"])
      await assert.rejects(shop.senderTo(prefix + name), /invalid-field/, prefix + name);
});

test("an exchange routes by the key in the address, which consumers of both versions see", async () => {
  const [ch, shop] = [await channel("shop"), await open("shop")];
  const [exchange, key] = ["all events", 'order.paid, "é"/1'];
  const address = `/exchanges/${encodeURIComponent(exchange)}/${encodeURIComponent(key)}`;
  await ch.assertExchange(exchange, "topic");
  for (const [queue, pattern] of Object.entries({ old: "order.*", new: key, none: "order.sent", empty: "" }))
    await bind(ch, queue, exchange, pattern);
  const message = {
    body: { total: 7 },
    group_id: "ada",
    application_properties: { topic: "order.sent" },
    message_annotations: { "x-routing-key": "forged", "x-own": 1 },
  };
  await (await shop.senderTo(address)).send(message);
  await (await shop.relay()).send({ to: address, body: "relay" });
  const transaction = await (await shop.coordinator()).declare();
  transaction.send(await shop.senderTo(address), { body: "transaction" });
  await transaction.commit();
  await (await shop.senderTo("/exchanges/all%20events")).send({ body: "no key" });
  assert.deepEqual(
    ["old", "new", "none", "empty"].map((queue) => messagesIn(`shop~${queue}`)),
    [3, 3, 0, 1],
  );

  const { fields, properties } = await get(ch, "old");
  assert.deepEqual([fields.exchange, fields.routingKey, properties.headers.topic], [exchange, key, "order.sent"]);
  const received = await receive(shop, "/queues/new");
  assert.deepEqual([received.body, received.group_id], [message.body, "ada"]);
  const annotations = ["x-exchange", "x-routing-key", "x-own"].map((name) => received.message_annotations[name]);
  assert.deepEqual(annotations, [exchange, key, 1]);
  assert.ok(!received.bytes.includes("forged"));
});

test("a headers exchange reads the application properties, and a dead letter keeps its routing key", async () => {
  const [ch, shop] = [await channel("shop"), await open("shop")];
  await bind(ch, "failed", "amq.direct", "invoice");
  await bind(ch, "german", "amq.headers", "", {
    queueOptions: { deadLetterExchange: "amq.direct" },
    bindingArguments: { country: "DE" },
  });
  const sender = await shop.senderTo("/exchanges/amq.headers/invoice");
  const send = (country) => outcomeOf(sender, { body: country, application_properties: { country } });
  assert.deepEqual([await send("US"), await send("DE")], ["released", "accepted"]);
  ch.reject(await get(ch, "german", {}), false);
  const { content, properties } = await get(ch, "failed");
  const [death] = properties.headers["x-death"];
  assert.deepEqual([String(content), properties.headers.country], ["DE", "DE"]);
  assert.deepEqual([death.exchange, death["routing-keys"]], ["amq.headers", ["invoice"]]);
});

test("the outcome tells a sender that no queue, or not every queue, has its message", async () => {
  const [ch, depot] = [await channel("depot"), await open("depot")];
  const sender = await depot.senderTo("/exchanges/amq.fanout");
  assert.equal(await outcomeOf(sender, { body: "early" }), "released");
  await bind(ch, "large", "amq.fanout", "");
  await bind(ch, "small", "amq.fanout", "", { queueOptions: { maxLength: 1, overflow: "reject-publish" } });
  await sender.send({ body: "first" });
  await assert.rejects(sender.send({ body: "second" }), /resource-limit-exceeded/);
  assert.deepEqual([messagesIn("depot~large"), messagesIn("depot~small")], [2, 1]);

  await assert.rejects(depot.senderTo("/exchanges/missing/key"), /not-found/);
  await assert.rejects((await depot.relay()).send({ to: "/exchanges/missing/key" }), /not-found/);
  await assert.rejects(depot.senderTo("/exchanges//large"), /not-found.*default exchange/);
  await assert.rejects(depot.receiver("", { source: "/exchanges/amq.fanout" }), /cannot be a source/);
  await ch.assertExchange("inner", "fanout", { internal: true });
  await ch.bindQueue("large", "inner", "");
  await assert.rejects((await depot.senderTo("/exchanges/inner")).send({ body: "in" }), /internal/);
  assert.equal(messagesIn("depot~large"), 2);
});

test("permissions apply to the stored names behind the addresses", async () => {
  for (const host of ["own", "foreign", "/"]) {
    const ch = await channel(host);
    await ch.assertExchange("x", "fanout");
    await bind(ch, "q", "x", "");
    await bind(ch, "q", "amq.topic", "#");
  }
  const key = keyFor("tenant", "own~*:publish");
  const addresses = ["q", "/queues/q", "/queues/%71", "/exchanges/x/k", "/exchanges/amq.topic/k"];
  for (const host of ["foreign", "/"]) {
    const connection = await open(host, { key });
    const relay = await connection.relay();
    for (const address of [...addresses, "/exchanges/amq.direct", "/queues/..%2Fown~q"]) {
      await assert.rejects(connection.senderTo(address), /unauthorized-access/, address);
      await assert.rejects(relay.send({ to: address }), /unauthorized-access/, address);
    }
  }
  const own = await open("own", { key });
  await assert.rejects(own.receiver("", { source: "/queues/q" }), /unauthorized-access/);
  const senders = await Promise.all(addresses.map((address) => own.senderTo(address)));
  for (const sender of senders) await sender.send({ body: "allowed" });

  ctl("key", "set", "tenant", "--allow", "own~other:publish");
  // The link to a standard exchange stays attached.
  const standard = senders.pop();
  for (const sender of senders) assert.match(await sender.ended(), /unauthorized-access/);
  await assert.rejects(standard.send({ body: "revoked" }), /unauthorized-access/);
  assert.deepEqual(["own~q", "foreign~q", "q"].map(messagesIn), [addresses.length, 0, 0]);
});
