// Tests that virtual hosts are separate for AMQP 0-9-1 clients and access keys, and that the other interfaces reach them.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { closeAll, connect, consume, get, openChannel, publish } from "./support.mjs";

const REPLY_TO = "amq.rabbitmq.reply-to";
let cluster, node, admin;
const ctl = (...args) => cluster.ctl(1, ...args);
const channel = async (vhost, key = cluster.info.access_key) =>
  openChannel(await connect(node.amqp_login, { vhost, key }));
const keyFor = (id, rules) => ({ id, secret: ctl("key", "create", id, "--allow", rules).secret });
const messagesIn = (queue) => ctl("queue", "show", queue).messages;
const denied = (promise) => assert.rejects(promise, { code: 403 });

async function declare(vhost, name, options) {
  const ch = await channel(vhost);
  await ch.assertQueue(name, options);
  return ch;
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  node = cluster.info.nodes[0];
  admin = new Api(cluster, 1);
});
afterEach(closeAll);
after(() => cluster?.down());

test("names that look alike in different hosts are different queues, with the policies of their own hosts", async () => {
  ctl("policy", "set", "short", ".*", '{"max-length":1}', "--vhost=billing");
  const pairs = [
    ["/", "billing.eu.invoices"],
    ["/", "billing~eu.invoices"],
    ["billing.eu", "invoices"],
    ["amq", "invoices"],
    ["billing", "eu.invoices"],
  ];
  for (const [host, name] of pairs) {
    const ch = await declare(host, name);
    for (let i = 0; i < 3; i++) await publish(ch, "", name, host + name);
  }
  for (const [host, name] of pairs) {
    const ch = await channel(host);
    assert.equal((await ch.checkQueue(name)).messageCount, host === "billing" ? 1 : 3);
    assert.equal(`${(await get(ch, name)).content}`, host + name);
  }
});

test("a rule covers one host, and only * covers several", async () => {
  const hosts = ["/", "mall", "mall.eu", "mallet"];
  for (const host of hosts) await declare(host, "mall.q");
  for (const [i, [pattern, allowed]] of [
    ["*", hosts],
    ["queues/*", hosts],
    ["~*", ["/"]],
    ["mall*", ["/"]],
    ["~mall.q", ["/"]],
    ["mall~*", ["mall"]],
    ["queues/mall.eu~mall*", ["mall.eu"]],
  ].entries()) {
    const key = keyFor(`rule${i}`, `${pattern}:publish,consume,monitor`);
    for (const host of hosts) {
      const purged = (await channel(host, key)).get("mall.q");
      await (allowed.includes(host) ? purged : denied(purged));
    }
    const { queues } = await new Api(cluster, 1, key).ok("queue/list");
    const listed = queues.filter((row) => row.original_name === "mall.q").map((row) => row.vhost);
    assert.deepEqual(listed.sort(), allowed, pattern);
  }
  for (const pattern of ["~", "mall~", "a~b~*", "/mall~*", "*~a"])
    assert.equal(await admin.status("key/create", { name: "wrong", allow: `${pattern}:publish` }), 400, pattern);
});

test("the administrator of the default host has no power over the cluster or an operator policy", async () => {
  const own = await admin.withKey("default-admin", "~*:admin");
  const policy = { name: "own", pattern: "^nothing$", definition: '{"max-length":5}' };
  await own.ok("policy/set", policy);
  await admin.ok("policy/set", { ...policy, operator: true });
  for (const [command, request] of [
    ["policy/set", { ...policy, operator: true }],
    ["policy/delete", { name: "own", operator: true }],
    ["policy/set", { ...policy, vhost: "mall" }],
    ["queue/create", { name: "mall~new" }],
    ["key/create", { name: "more", allow: "*:admin" }],
  ])
    assert.equal(await own.status(command, request), 403, command);
});

test("a new host takes nothing from a key for a prefix in the default host", async () => {
  const key = keyFor("orders", "orders.*:publish,consume");
  ctl("vhost", "set", "orders");
  await (await channel("/", key)).assertQueue("orders.new");
  await denied((await channel("orders", key)).assertQueue("new"));
});

test("no name, routing key, CC header or binding leaves the host", async () => {
  const vault = await declare("vault", "gold");
  await vault.assertExchange("in", "fanout");
  await vault.bindQueue("gold", "in", "");
  const ch = await declare("/", "near");
  await ch.assertExchange("lossy", "direct", { alternateExchange: "vault~in" });
  await publish(ch, "lossy", "", "alternate");
  for (const name of ["vault~gold", "vault.gold"]) {
    await publish(ch, "", name, "key");
    await publish(ch, "", "near", "copy", { CC: [name], BCC: [name] });
  }
  for (const step of [
    (c) => c.checkQueue("vault~gold"),
    (c) => c.get("vault~gold"),
    (c) => c.consume("vault~gold", () => {}),
    (c) => c.purgeQueue("vault~gold"),
    (c) => c.checkExchange("vault~in"),
    (c) => c.bindQueue("near", "vault~in", ""),
    (c) => c.bindQueue("vault~gold", "lossy", ""),
    (c) => c.bindExchange("vault~in", "lossy", ""),
  ])
    await assert.rejects(step(await channel("/")), { code: 404 }, `${step}`);
  await assert.rejects(publish(await channel("/"), "vault~in", "", "exchange"));
  await ch.deleteQueue("vault~gold");
  assert.deepEqual([messagesIn("near"), messagesIn("vault~gold")], [2, 0]);
});

test("no dead-letter route leaves the host", async () => {
  const safe = await declare("safe", "cash");
  await safe.assertExchange("in", "fanout");
  await safe.bindQueue("cash", "in", "");
  const ch = await declare("/", "witness");
  await ch.assertExchange("entry", "fanout");
  for (const [i, route] of [
    { deadLetterExchange: "" },
    { deadLetterExchange: "", deadLetterRoutingKey: "safe~cash" },
    { deadLetterExchange: "safe~in" },
    { deadLetterExchange: "", deadLetterRoutingKey: "witness" },
  ].entries()) {
    await ch.assertQueue(`source${i}`, route);
    await ch.bindQueue(`source${i}`, "entry", "");
    for (const options of [{}, { CC: ["safe.cash", "safe~cash"] }]) {
      await publish(ch, "entry", "safe~cash", "m", options);
      ch.reject(await get(ch, `source${i}`, { noAck: false }), false);
    }
  }
  await until(() => messagesIn("witness") === 2);
  assert.equal(messagesIn("safe~cash"), 0);
});

test("a direct reply address works only in its host", async () => {
  const client = await declare("rpc", "requests");
  const replies = await consume(client, REPLY_TO, { noAck: true });
  await publish(client, "", "requests", "question", { replyTo: REPLY_TO });
  const server = await channel("rpc", keyFor("server", "rpc~requests:consume"));
  const { replyTo } = (await get(server, "requests")).properties;
  for (const host of ["/", "other"]) {
    const outsider = await declare(host, "near");
    await publish(outsider, "", replyTo, "forged");
    await publish(outsider, "", "near", "forged", { CC: [replyTo] });
  }
  await assert.rejects(publish(await channel("rpc", keyFor("stranger", "~*:publish")), "", replyTo, "forged"));
  await publish(server, "", replyTo, "answer");
  assert.equal(`${(await replies.take())[0].content}`, "answer");
});

test("the other protocols reach a queue by its full name, if their key allows it", async () => {
  const ch = await declare("shop.eu", "orders");
  const name = "shop.eu~orders";
  const [key, outsider] = [keyFor("shop", "shop.eu~*:publish,consume"), keyFor("outsider", "shop*:publish ~*:publish")];
  const send = (request) => HttpConnection.once(node.sqs, request);
  const { QueueUrl } = JSON.parse((await send(sqsRequest(key, "GetQueueUrl", { QueueName: name }))).text);
  const bySmq = "<Message><MessageBody>smq</MessageBody></Message>";
  for (const [sender, status] of [
    [key, /^20/],
    [outsider, /^403/],
  ]) {
    assert.match(outcome(await send(sqsRequest(sender, "SendMessage", { QueueUrl, MessageBody: "sqs" }))), status);
    assert.match(outcome(await send(smqRequest(sender, "POST", `/queues/${name}/messages`, bySmq))), status);
  }
  const publisher = await Client.open(node.url + name, cluster.ca);
  const login = ({ id, secret }) => ({ username: id, password: secret, role: "publisher", queuetype: "distribute" });
  const refused = await Client.open(node.url + name, cluster.ca);
  assert.notEqual((await refused.ask(login(outsider))).status, "Success.");
  assert.equal((await publisher.ask(login(key))).status, "Success.");
  assert.equal((await publisher.ask({ body: "websocket" })).status, "Success.");
  for (const client of [publisher, refused]) client.drop();
  for (const body of ["sqs", "smq", "websocket"]) assert.equal(`${(await get(ch, "orders")).content}`, body);
});

test("a restore keeps a queue in its host, and a copy belongs to the host of its new name", async () => {
  const ch = await declare("old", "a:b", { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
  await ch.assertQueue("failed");
  await publish(ch, "", "a:b", "kept", { persistent: true });
  const { queue: stored } = ctl("queue", "show", "old~a:b");
  const file = join(cluster.dir, "old.backup");
  ctl("backup", file);
  await ch.deleteQueue("a:b");
  ctl("queue", "restore", stored, file);
  ctl("queue", "restore", stored, file, "--as", "new~copy");
  assert.equal(`${(await get(await channel("new"), "copy")).content}`, "kept");
  ch.reject(await get(ch, "a:b", { noAck: false }), false);
  assert.equal(`${(await get(ch, "failed")).content}`, "kept");
});
