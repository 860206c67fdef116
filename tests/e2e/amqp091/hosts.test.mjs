// Tests that virtual hosts are separate for AMQP 0-9-1 clients and access keys, and that the other interfaces reach them.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, program, until } from "../lib/harness.mjs";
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
  await assert.rejects(publish(await channel("rpc", keyFor("forger", "~*:publish")), "", replyTo, "forged"));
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

test("--vhost applies to every name of a command", async () => {
  const inTools = (...words) => ctl(...words, "--vhost", "tools");
  const ch = await declare("tools", "a:b");
  for (const vhost of ["/", "tools"])
    for (const name of ["work", "failed"]) await admin.ok("queue/declare", { name, vhost });
  inTools("queue", "set", "work", "dead-letter-queue=failed");
  assert.equal(inTools("queue", "show", "tools~work").settings["dead-letter-queue"], "tools~failed");
  inTools("topic", "create", "news");
  inTools("subscription", "bind", "work", "--topic", "news");
  inTools("pub", "--topic", "news", "first");
  const key = join(cluster.dir, "tools.key");
  writeFileSync(key, JSON.stringify(keyFor("tools", "tools~*:publish")));
  const remote = ["--url", node.admin, "--ca", cluster.info.ca, "--key-file", key, "--vhost", "/tools"];
  execFileSync(program("ctl", "holdfastctl"), ["pub", "a:b", "second", ...remote]);
  await until(() => inTools("msg", "list", "work").messages.length === 1);
  inTools("msg", "move", "work", "--to", "a:b");
  const file = join(cluster.dir, "tools.backup");
  inTools("backup", file, "--queue", "a:b");
  inTools("queue", "restore", "a:b", file, "--as", "copy");
  for (const name of ["a:b", "copy"]) assert.equal((await ch.checkQueue(name)).messageCount, 2);
  assert.deepEqual([messagesIn("work"), messagesIn("failed")], [0, 0]);

  assert.throws(() => inTools("msg", "purge", "--yes"), /requires the name/);
  assert.throws(() => inTools("queue", "create", "c:d"), /not a valid name/);
  assert.throws(() => ctl("queue", "create", "tools~new", "--vhost", "/"), /not a valid name/);
  assert.throws(() => ctl("queue", "delete", "tools~work", "--vhost", "/", "--yes"), /no queue/);
  assert.throws(() => ctl("exchange", "create", "tools~x"), /select its host with --vhost/);
  assert.throws(() => ctl("queue", "list", "--vhost", "a~b"), /invalid --vhost/);
});

test("--vhost restricts a list to one host, on every page", async () => {
  for (const host of ["/", "list", "list.eu", "lists"]) {
    const ch = await channel(host);
    await ch.assertExchange("list-x", "fanout");
    for (const name of ["list-a", "list-b", "listz"]) {
      await ch.assertQueue(name);
      await ch.bindQueue(name, "list-x", "");
    }
  }
  const hostsIn = (rows) => rows.map((row) => row.vhost);
  for (const vhost of ["/", "list"]) {
    const list = (noun, ...more) => ctl(noun, "list", "--vhost", vhost, "--prefix", "list", ...more);
    assert.deepEqual(hostsIn(list("queue").queues), [vhost, vhost, vhost]);
    assert.deepEqual(hostsIn(list("exchange").exchanges), [vhost]);
    assert.deepEqual(hostsIn(list("binding").bindings), [vhost, vhost, vhost]);
    assert.equal(list("subscription").subscriptions.length, 3);
    const { next } = await admin.ok("queue/list", { vhost, prefix: "list", count: 2 });
    for (const after of [next, "list-b"])
      assert.deepEqual(
        list("queue", "--after", after).queues.map((row) => row.original_name),
        ["listz"],
      );
  }
  const overview = await until(async () => {
    const reply = await admin.ok("overview/show", { vhost: "list" });
    return reply.vhosts.includes("lists") && reply;
  });
  assert.deepEqual(hostsIn(overview.queues), ["list", "list", "list"]);
});

test("--vhost lists both the queues and the topics of a host, wherever its name sorts", () => {
  const hosts = ["alpha", "topics", "zoo"];
  for (const host of hosts)
    for (const noun of ["queue", "topic"]) {
      ctl(noun, "create", "timed", "--vhost", host);
      ctl("schedule", "create", "s", `--${noun}`, "timed", "--every", "1h", "--body", "x", "--vhost", host);
    }
  for (const host of hosts) {
    const list = (...more) => ctl("schedule", "list", "--vhost", host, ...more).schedules;
    const targets = list().map((row) => row.queue);
    assert.deepEqual(targets.sort(), [`${host}~timed`, `topics/${host}~timed`].sort());
    assert.equal(list("--topic", "timed").length, 1);
  }
});

test("the management API and definitions report a host as it was created, and refuse its second spelling", async () => {
  async function ask(method, path, fields) {
    const { status, body } = await admin.fetch(method, `/api/${path}`, { body: JSON.stringify(fields) });
    return method === "GET" ? JSON.parse(body) : status;
  }
  assert.deepEqual([await ask("PUT", "vhosts/%2Fslash"), await ask("PUT", "vhosts/bare")], [201, 201]);
  assert.deepEqual([await ask("PUT", "vhosts/slash"), await ask("PUT", "vhosts/%2Fbare")], [400, 400]);
  assert.equal(await ask("PUT", "vhosts/%2Fslash", { default_queue_type: "quorum" }), 204);
  await ask("PUT", "policies/%2Fslash/p", { pattern: "^q", definition: { "max-length": 9 } });
  const ch = await declare("slash", "q");
  await ch.bindQueue("q", "amq.topic", "#");
  await consume(ch, "q");
  for (const list of ["queues", "exchanges", "bindings", "policies"])
    for (const host of ["slash", "%2Fslash"])
      assert.deepEqual(new Set((await ask("GET", `${list}/${host}`)).map((row) => row.vhost)), new Set(["/slash"]));
  assert.equal((await ask("GET", "vhosts/%2Fslash/connections"))[0].vhost, "/slash");
  assert.equal((await ask("GET", "consumers/%2Fslash"))[0].queue.vhost, "/slash");

  const file = join(cluster.dir, "hosts.json");
  const { vhosts } = ctl("definitions", "export");
  writeFileSync(file, JSON.stringify({ vhosts }));
  ctl("vhost", "delete", "slash");
  ctl("definitions", "apply", file);
  await cluster.command("stop", "1");
  await cluster.command("start", "1");
  const names = (await ask("GET", "vhosts")).map(({ name }) => name);
  assert.deepEqual(
    names.filter((name) => /slash|bare/.test(name)),
    ["bare", "/slash"],
  );
  for (const spellings of [["slash"], ["twin", "/twin"]]) {
    writeFileSync(file, JSON.stringify({ rabbit_version: "4.2.0", vhosts: spellings.map((name) => ({ name })) }));
    assert.throws(() => ctl("definitions", "apply", file), /another spelling|the same vhost/);
  }
});
