// Tests temporary queues and topics, JMS topic subscribers and unique client ids on a cluster. The attach frames are those
// that Qpid JMS sends.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readdirSync, rmSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import rhea from "rhea";
import { Connection } from "../lib/amqp.mjs";
import { Client, Cluster, printed, program, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const SOLE = { desired_capabilities: ["sole-connection-for-container"] };
const NO_LOCAL = { "no-local": rhea.types.wrap_described([], 0x468c00000003) };
const opened = [];
let cluster, leader, follower, alice, bob;

async function findLeader(not) {
  const id = await cluster.waitLeader(not);
  leader = cluster.info.nodes[id - 1];
  follower = cluster.info.nodes.find((n) => n.id !== id && n.id !== not);
}

const ctl = (...args) => cluster.ctl(leader.id, ...args);
const newKey = (id, rule) => ({ id, secret: ctl("key", "create", id, "--allow", rule).secret });
const queueNames = () => ctl("queue", "list").queues.map((q) => q.queue);
const deleted = (name) => until(() => !queueNames().some((q) => q.includes(name)));
const drained = async (receiver) => (await receiver.drain()).map((m) => (m.delivery.accept(), m.body));
const topic = (address, fields = {}) => ({
  address,
  ...fields,
  capabilities: ["topic", ...(fields.capabilities ?? [])],
});
const subscribe = (connection, address, fields, name) =>
  connection.receiver("", { source: topic(address, fields), name });
const durable = (connection, address, name, fields) =>
  subscribe(connection, address, { durable: 2, expiry_policy: "never", distribution_mode: "copy", ...fields }, name);
const consume = (connection, source) => connection.receiver("", { source });

async function open(options = {}, node = follower) {
  const connection = await Connection.open(node.amqp, options);
  opened.push(connection);
  if (connection.rhea.properties["amqp:connection-establishment-failed"]) throw new Error(await connection.ended());
  return connection;
}

/** Creates a dynamic node. `policy` is the descriptor of a lifetime policy. */
async function temporary(connection, capability = "temporary-queue", policy = 0x2b) {
  const properties = { "lifetime-policy": rhea.types.wrap_described([], policy) };
  const link = await connection.senderTo({
    dynamic: true,
    dynamic_node_properties: properties,
    capabilities: [capability],
  });
  return Object.assign(link, { address: link.rhea.remote.attach.target.address });
}

async function publish(connection, target, ...messages) {
  const sender = await connection.senderTo(target);
  for (const message of messages) await sender.send(typeof message === "string" ? { body: message } : message);
  await sender.close();
}

/** Attaches a link without a source. rhea would replace a missing source with an empty one, so the field is removed afterwards. */
function lookUp(connection, name, options) {
  const attached = connection.receiver("", { name, ...options });
  connection.rhea.find_receiver((link) => link.name === name && !link.remote.attach).local.attach.source = null;
  return attached;
}

function detach(link) {
  link.rhea.detach();
  return link.ended();
}

before(async () => {
  cluster = await Cluster.up();
  await findLeader();
  alice = newKey("alice", "news*:publish,consume");
  bob = newKey("bob", "news*:publish,consume");
});
afterEach(() => opened.splice(0).forEach((connection) => connection.end()));
after(() => cluster?.down());

// --- Temporary queues and topics ---

test("any key can reply to a temporary queue, but only its own connection can consume", async () => {
  const owner = await open({ key: alice });
  const replies = await temporary(owner);
  await publish(await open({ key: bob }, leader), replies.address, "pong");
  for (const key of [alice, newKey("everything", "*:consume"), undefined]) {
    for (const address of [replies.address, `queues/${replies.address}`])
      await assert.rejects(consume(await open({ key }), address), /unauthorized-access/);
  }
  await assert.rejects(temporary(await open({ key: newKey("viewer", "*:inspect") })), /unauthorized-access/);
  assert.deepEqual(await drained(await consume(owner, replies.address)), ["pong"]);
  assert.equal(ctl("queue", "show", replies.address).amqp_purpose, "temporary");

  assert.match(await replies.close(), /without an error/);
  await assert.rejects(owner.senderTo(replies.address), /not-found/);
  assert.throws(
    () => ctl("queue", "create", replies.address),
    ({ stdout, stderr }) => /reserved/.test(stdout + stderr),
  );
});

test("temporary queues count against the key's quota until their connection ends", async () => {
  const key = newKey("small", "work:publish");
  ctl("key", "set", "small", "max-queues=1");
  const first = await open({ key });
  const { address } = await temporary(first, "temporary-queue", 0x2d);
  await publish(first, address, "unread");
  await assert.rejects(temporary(first), /max-queues/);
  first.end();
  await deleted(address);
  await temporary(await open({ key }));
});

test("a lifetime policy keeps a temporary queue after the link that created it", async () => {
  const connection = await open();
  const [untilNoLinks, untilEmpty] = [
    await temporary(connection, "temporary-queue", 0x2c),
    await temporary(connection, "temporary-queue", 0x2d),
  ];
  const receiver = await consume(connection, untilNoLinks.address);
  await untilEmpty.send({ body: "kept" });
  await untilNoLinks.close();
  await untilEmpty.close();
  await publish(connection, untilNoLinks.address, "late");
  assert.deepEqual(await drained(receiver), ["late"]);
  await receiver.close();
  await deleted(untilNoLinks.address);
  assert.deepEqual(await drained(await consume(connection, untilEmpty.address)), ["kept"]);
  await deleted(untilEmpty.address);
});

test("a temporary topic has subscribers only on its own connection", async () => {
  const [owner, other] = [await open({ key: alice }), await open({ key: bob })];
  const { address } = await temporary(owner, "temporary-topic");
  const subscribers = [await consume(owner, address), await consume(owner, address)];
  await assert.rejects(consume(other, address), /unauthorized-access/);
  await assert.rejects(durable(owner, address, "d"), /unauthorized-access/);
  await publish(other, address, "both");
  for (const subscriber of subscribers) assert.deepEqual(await drained(subscriber), ["both"]);
  owner.end();
  await deleted("_amqp.");
});

// --- Topic subscribers ---

test("a non-durable subscriber gets the messages that match its filters while it is attached", async () => {
  const [local, remote] = [await open({ key: alice }), await open({ key: bob }, leader)];
  await publish(remote, topic("news1"), "before");
  assert.equal(ctl("topic", "show", "news1").settings["archive-max-bytes"], 0);
  const all = await subscribe(local, "news1");
  const foreign = await subscribe(local, "news1", { filter: NO_LOCAL });
  const red = await subscribe(local, "news1", { filter: rhea.filter.selector("color = 'red'") });
  await publish(local, topic("news1"), { body: "local", application_properties: { color: "red" } });
  await publish(remote, topic("news1"), "remote");
  assert.deepEqual(
    [await drained(all), await drained(foreign), await drained(red)],
    [["local", "remote"], ["remote"], ["local"]],
  );
  await assert.rejects(subscribe(local, "secrets"), /unauthorized-access/);
  await local.close();
  await deleted("_amqp.sub.");
});

test("a durable subscriber belongs to its key and client id until it unsubscribes", async () => {
  const connection = await open({ key: alice, container_id: "app" });
  await detach(await durable(connection, "news2", "audit"));
  await publish(connection, topic("news2"), "kept");
  for (const options of [
    { key: bob, container_id: "app" },
    { key: alice, container_id: "other" },
  ]) {
    await assert.rejects(lookUp(await open(options), "audit"), /not-found/);
  }
  const queue = queueNames().find((name) => name.startsWith("_amqp.durable.app.audit."));
  await assert.rejects(consume(await open(), queue), /unauthorized-access/);
  await assert.rejects((await open()).senderTo(queue), /unauthorized-access/);
  await assert.rejects(durable(connection, "news2", "audit", { filter: rhea.filter.selector("(") }), /invalid-field/);

  const later = await open({ key: alice, container_id: "app" }, leader);
  const subscriber = await durable(later, "news2", "audit");
  assert.deepEqual(await drained(subscriber), ["kept"]);
  await detach(subscriber);
  const found = await lookUp(await open({ key: alice, container_id: "app" }), "audit");
  assert.equal(found.rhea.remote.attach.source.address, "news2");
  assert.match(await found.close(), /without an error/);
  assert.ok(!queueNames().includes(queue));
  const events = printed("audit", "--socket", leader.socket);
  assert.match(events, /queue.delete name=_amqp.durable.app.audit.* via=amqp client_address=/);
});

test("a durable subscriber with another selector or topic replaces the old one", async () => {
  const connection = await open({ container_id: "changing" });
  const old = await durable(connection, "news3", "d");
  for (const [address, fields] of [
    ["news3", { filter: rhea.filter.selector("TRUE") }],
    ["news4", {}],
  ]) {
    await publish(connection, topic("news3"), "old");
    const subscriber = await durable(await open({ container_id: "changing" }), address, "d", fields);
    await publish(connection, topic(address), "new");
    assert.deepEqual(await drained(subscriber), ["new"]);
  }
  assert.match(await old.ended(), /amqp:link:stolen/);
  assert.equal(queueNames().filter((name) => name.startsWith("_amqp.durable.changing.")).length, 1);
});

test("a shared subscriber cannot be changed or deleted while it has another consumer", async () => {
  const shared = { capabilities: ["shared", "global"] };
  const [one, two] = [await open({ key: alice }), await open({ key: alice }, leader)];
  const consumers = [await durable(one, "news5", "s|global", shared), await durable(two, "news5", "s|global2", shared)];
  await publish(one, topic("news5"), "once");
  assert.deepEqual([await drained(consumers[0]), await drained(consumers[1])], [["once"], []]);
  await assert.rejects(durable(two, "news6", "s|global3", shared), /resource-locked/);
  const unsubscribe = async () =>
    (await lookUp(await open({ key: alice }), "s|global", { desired_capabilities: ["shared", "global"] })).close();
  assert.match(await unsubscribe(), /resource-locked/);
  for (const consumer of consumers) await detach(consumer);
  assert.match(await unsubscribe(), /without an error/);
  await deleted("_amqp.durable.global.");
});

test("a command that would change a subscriber's filter changes nothing, also in a dry run", async () => {
  await durable(await open({ key: alice, container_id: "fixed" }), "news19", "d");
  const queue = queueNames().find((name) => name.startsWith("_amqp.durable.fixed."));
  const before = ctl("subscription", "show", queue).settings;
  assert.ok(before);
  for (const more of [[], ["--dry-run"], ["lease-secs=7"]])
    assert.throws(
      () => ctl("subscription", "set", queue, "--prefix", "a", ...more),
      (e) => /belongs to an AMQP client/.test(e.stdout + e.stderr),
    );
  assert.deepEqual(ctl("subscription", "show", queue).settings, before);
});

// --- Isolation of tenants ---

test("no other protocol can consume from a reserved queue or add messages to a subscriber's queue", async () => {
  const owner = await open({ key: alice, container_id: "private" });
  const replies = await temporary(owner);
  const subscriber = await durable(owner, "news9", "d");
  const queue = queueNames().find((name) => name.startsWith("_amqp.durable.private."));
  await replies.send({ body: "reply" });
  await publish(owner, topic("news9"), "news");
  const { secret } = ctl("key", "create", "wildcard", "--allow", "*:publish,consume", "--allow", "own:admin");
  const key = { id: "wildcard", secret };
  const sqs = async (action, request) =>
    outcome(await HttpConnection.once(follower.sqs, sqsRequest(key, action, request)));
  const url = (name) => `http://localhost/0/${name}`;
  const logIn = async (name, role, queuetype) => {
    const client = await Client.open(new URL(name, follower.url), cluster.ca);
    const reply = await client.ask({ username: key.id, password: secret, role, queuetype, capacity: 1 });
    await client.drop();
    return reply.code;
  };

  for (const name of [replies.address, queue]) {
    assert.match(await sqs("ReceiveMessage", { QueueUrl: url(name) }), /^403/);
    assert.match(
      outcome(await HttpConnection.once(follower.sqs, smqRequest(key, "GET", `/queues/${name}/messages`))),
      /^40[03]/,
    );
    for (const queuetype of ["distribute", "copy"])
      assert.ok([660, 691].includes(await logIn(name, "subscriber", queuetype)));
  }
  assert.equal(await logIn(queue, "publisher", "distribute"), 660);
  assert.match(await sqs("SendMessage", { QueueUrl: url(queue), MessageBody: "forged" }), /^403/);
  const RedrivePolicy = JSON.stringify({
    deadLetterTargetArn: `arn:aws:sqs:local:000000000000:${queue}`,
    maxReceiveCount: 1,
  });
  assert.match(await sqs("CreateQueue", { QueueName: "own", Attributes: { RedrivePolicy } }), /^403/);
  assert.deepEqual(
    [await drained(await consume(owner, replies.address)), await drained(subscriber)],
    [["reply"], ["news"]],
  );
});

test("a durable subscriber stops collecting messages when its key is deleted", async () => {
  const [leaving, staying] = [
    await open({ key: newKey("leaving", "news*:consume"), container_id: "leaving" }),
    await open({ key: bob }),
  ];
  await detach(await durable(leaving, "news10", "d"));
  const subscriber = await durable(staying, "news10", "d");
  const queue = queueNames().find((name) => name.startsWith("_amqp.durable.leaving."));
  await publish(staying, topic("news10"), "before");
  ctl("key", "delete", "leaving", "--yes");
  newKey("leaving", "news*:consume"); // A new key with the same id cannot reach the subscriber either.
  await until(() => ctl("subscription", "list").subscriptions.every((s) => !JSON.stringify(s).includes(queue)));
  await publish(staying, topic("news10"), "after");
  assert.deepEqual(await drained(subscriber), ["before", "after"]);
  assert.equal(ctl("queue", "show", queue).messages, 1);
});

test("a subscriber's queue has the limits of its topic", async () => {
  const connection = await open({ key: alice, container_id: "bounded" });
  ctl("topic", "create", "news11", "max-messages=2");
  const subscriber = await durable(connection, "news11", "d");
  const queue = queueNames().find((name) => name.startsWith("_amqp.durable.bounded."));
  await publish(await open({ key: bob }), topic("news11"), "1", "2", "3");
  assert.equal(ctl("queue", "show", queue).messages, 2);
  for (const body of ["1", "2", "3"]) {
    const message = await subscriber.receive();
    assert.equal(message.body, body);
    message.delivery.accept();
  }

  const { address } = await temporary(connection, "temporary-topic");
  await connection.receiver("", { source: { address, capabilities: ["shared"] }, name: "s" });
  const replies = queueNames().find((name) => name.startsWith("_amqp.sub.bounded."));
  assert.equal(ctl("queue", "show", replies).settings["max-messages-memory"], 64 << 20);
});

for (const [name, archiveBytes] of [
  ["news12", 1 << 30],
  ["news13", 0],
]) {
  test(`a subscriber's expensive selector does not block a topic with archive-max-bytes=${archiveBytes}`, async () => {
    const [hostile, publisher] = [
      await open({ key: newKey(`hostile-${name}`, "news*:consume") }),
      await open({ key: bob }),
    ];
    ctl("topic", "create", name, `archive-max-bytes=${archiveBytes}`);
    // Matching this pattern against the long text takes more than the 5 million steps that one message may use.
    const expensive = await subscribe(hostile, name, {
      filter: rhea.filter.selector(`text LIKE '%${"_".repeat(3000)}z'`),
    });
    const cheap = await subscribe(publisher, name, { filter: rhea.filter.selector("text = 'short'") });
    const message = (body, text) => ({ body, application_properties: { text } });
    await publish(
      publisher,
      topic(name),
      message("long", "a".repeat(6000)),
      message("short", "short"),
      message("last", "z".repeat(3001)),
    );
    assert.deepEqual(await drained(cheap), ["short"]);
    assert.deepEqual([(await expensive.receive()).body, (await expensive.receive()).body], ["long", "last"]);
  });
}

test("no-local applies to the messages that a subscriber reads from the spool", async () => {
  const [local, remote] = [await open({ key: alice }), await open({ key: bob })];
  ctl("topic", "create", "news14", "archive-max-bytes=0", "max-messages=1");
  const [foreign, all] = [await subscribe(local, "news14", { filter: NO_LOCAL }), await subscribe(local, "news14")];
  await publish(remote, topic("news14"), "1", "2");
  await publish(local, topic("news14"), "own");
  await publish(remote, topic("news14"), "3");
  for (const [subscriber, bodies] of [
    [foreign, ["1", "2", "3"]],
    [all, ["1", "2", "own", "3"]],
  ]) {
    for (const body of bodies) {
      const message = await subscriber.receive();
      assert.equal(message.body, body);
      message.delivery.accept();
    }
  }
});

for (const order of [["topic"], ["queue"], ["topic", "queue"], ["queue", "topic"]]) {
  test(`a subscriber gets its spool once after a restore of its ${order.join(" and ")}`, async () => {
    const name = `news15-${order.join("-")}`;
    const connection = await open({ key: alice, container_id: name });
    ctl("topic", "create", name, "archive-max-bytes=0", "max-messages=1");
    await detach(await durable(connection, name, name));
    await publish(connection, topic(name), "1", "2", "3");
    const names = { topic: name, queue: ctl("subscription", "list", "--topic", name).subscriptions[0].subscription };
    const file = `${cluster.dir}/${name}.backup`;
    ctl("backup", file, "--no-secrets");
    for (const noun of [...order].sort()) ctl(noun, "delete", names[noun], "--yes");
    for (const noun of order) {
      // The subscriber must not replace a restored queue that waits for its topic.
      if (noun === "topic" && order[0] === "queue") await assert.rejects(durable(connection, name, name));
      ctl(noun, "restore", names[noun], file);
    }
    await publish(connection, topic(name), "4");
    const subscriber = await durable(connection, name, name);
    for (const body of ["1", "2", "3", "4"]) {
      const message = await subscriber.receive();
      assert.equal(message.body, body);
      message.delivery.accept();
    }
  });
}

test("a durable subscriber keeps its messages if it reconnects after its topic was deleted", async () => {
  for (const isRecreated of [false, true]) {
    const name = `news16-${isRecreated}`;
    const connection = await open({ key: alice, container_id: name });
    await detach(await durable(connection, name, name));
    await publish(connection, topic(name), "1", "2");
    ctl("topic", "delete", name, "--yes");
    if (isRecreated) ctl("topic", "create", name);
    const subscriber = await durable(connection, name, name);
    assert.deepEqual(await drained(subscriber), ["1", "2"]);
    await detach(subscriber);
    await publish(connection, topic(name), "3");
    assert.deepEqual(await drained(await durable(connection, name, name)), ["3"]);
  }
});

test("the end of a subscription does not release its messages to a key that has lost the topic", async () => {
  for (const how of ["delete", "unbind"]) {
    const name = `secret-${how}`;
    const key = newKey(name, "secret*:publish,consume");
    await detach(await durable(await open({ key, container_id: name }), name, name));
    ctl("key", "set", name, "--allow", "news*:publish,consume");
    await publish(await open(), topic(name), "secret");
    const queue = queueNames().find((q) => q.includes(`.${name}.`));
    if (how === "delete") ctl("topic", "delete", name, "--yes");
    else ctl("subscription", "unbind", queue, "--topic", name, "--yes");
    const connection = await open({ key, container_id: name });
    for (const attach of [() => lookUp(connection, name), () => durable(connection, "news-other", name)]) {
      const link = await attach();
      assert.deepEqual(await drained(link), []);
      await detach(link);
    }
    ctl("queue", "resume", queue);
    assert.deepEqual(await drained(await durable(connection, "news-other", name)), ["secret"]);
  }
});

test("a link without a source cannot read a restored subscriber whose topic is missing", async () => {
  const name = "news-missing";
  const file = `${cluster.dir}/missing.backup`;
  const connection = await open({ key: alice, container_id: name });
  await detach(await durable(connection, name, name));
  await publish(connection, topic(name), "1");
  const queue = queueNames().find((q) => q.includes(`.${name}.`));
  ctl("backup", file, "--yes");
  ctl("queue", "delete", queue, "--yes");
  ctl("topic", "delete", name, "--yes");
  ctl("queue", "restore", queue, file);
  await assert.rejects(lookUp(connection, name), /not-found/);
});

test("an incomplete restore refuses links, and their connection stays open", async () => {
  const file = `${cluster.dir}/half.backup`;
  const connection = await open({ key: alice, container_id: "half" });
  const control = Object.assign(new Topics(), { cluster, node: leader.id - 1 });
  ctl("queue", "create", "news-half");
  ctl("topic", "create", "news-part");
  ctl("backup", file, "--yes");
  for (const [noun, name] of Object.entries({ queue: "news-half", topic: "news-part" })) {
    ctl(noun, "delete", name, "--yes");
    const stream = execFileSync(program("server", "holdfastd"), ["--backup-export", file, "--queue", name]);
    await control.ask("import begin", stream.subarray(0, 5 + stream.readUInt32LE(1)).toString("base64"));
    const attach = () => (noun === "queue" ? connection.receiver(name) : subscribe(connection, name));
    await assert.rejects(attach(), /resource-locked/);
    ctl(noun, "restore", name, file);
    await attach();
  }
});

test("a lost spool fails a default backup, but a lost archive that nobody needs does not", async () => {
  const connection = await open({ key: alice, container_id: "lost" });
  const backup = () => ctl("backup", `${cluster.dir}/lost.backup`, "--yes");
  const loseSegments = async (name) => {
    const { number } = ctl("archive", "status").topics.find((t) => t.topic === name);
    for (const { id } of cluster.info.nodes) await until(() => cluster.ctl(id, "archive", "verify", name));
    for (const dir of cluster.info.nodes.map((node) => `${node.dir}/data/archive`)) {
      const files = () => readdirSync(dir).filter((file) => parseInt(file, 10) === number);
      await until(() => files().length > 0);
      for (const file of files()) rmSync(`${dir}/${file}`);
    }
  };
  for (const [name, archiveBytes] of [
    ["news17", 0],
    ["news18", 1 << 30],
  ]) {
    ctl("topic", "create", name, `archive-max-bytes=${archiveBytes}`, "max-messages=1");
    if (archiveBytes === 0) await detach(await durable(connection, name, name));
    await publish(connection, topic(name), "1", "2");
  }
  await loseSegments("news18");
  backup(); // The fsync for this backup's snapshot is the first operation that misses the file.
  assert.throws(() => ctl("archive", "verify", "news18"));
  backup();
  await loseSegments("news17");
  assert.throws(() => ctl("archive", "verify", "news17"));
  assert.throws(backup, /is missing 1 archive segments/);
  for (const name of ["news17", "news18"]) ctl("topic", "delete", name, "--yes");
});

// --- Client ids and failures ---

test("a client id is unique in the cluster for one access key", async () => {
  const first = await open({ ...SOLE, key: alice, container_id: "only" });
  await open({ ...SOLE, key: bob, container_id: "only" });
  await assert.rejects(open({ ...SOLE, key: alice, container_id: "only" }, leader), /invalid-field/);
  assert.deepEqual(opened.at(-1).rhea.error.info, { "invalid-field": "container-id" });
  first.end();
  const second = await open({ ...SOLE, key: alice, container_id: "only" }, leader);
  await open({ ...SOLE, key: alice, container_id: "only", properties: { "sole-connection-enforcement-policy": 1 } });
  assert.match(await second.ended(), /resource-locked/);
});

test("a client gets its client id and subscriber back while its old node is not responding", async (t) => {
  const app = { ...SOLE, container_id: "stalled" };
  const old = await open(app);
  await durable(old, "news8", "d");
  const { pid } = follower;
  process.kill(pid, "SIGSTOP");
  t.after(() => process.kill(pid, "SIGCONT"));
  const again = await until(() => open(app, leader));
  const subscriber = await durable(again, "news8", "d");
  await publish(again, topic("news8"), "moved");
  assert.deepEqual(await drained(subscriber), ["moved"]);
  process.kill(pid, "SIGCONT");
  await old.ended();
  await until(() => open());
});

test("the death of the leader ends only the queues and client ids of its own connections", async () => {
  const [lost, survivor] = [
    await open({ ...SOLE, container_id: "lost" }, leader),
    await open({ ...SOLE, container_id: "survivor" }),
  ];
  const [gone, kept, unlinked] = [
    await temporary(lost),
    await temporary(survivor),
    await temporary(survivor, "temporary-queue", 0x2d),
  ];
  await unlinked.send({ body: "unlinked" });
  await unlinked.close();
  await subscribe(lost, "news7", { capabilities: ["shared"] }, "v|volatile1");
  await durable(lost, "news7", "d");
  const subscriber = await subscribe(survivor, "news7");
  await cluster.command("kill", String(leader.id));
  await findLeader(leader.id);

  const again = await open({ ...SOLE, container_id: "lost" });
  await deleted(gone.address);
  await deleted("_amqp.sub.lost.");
  await publish(again, topic("news7"), "after");
  await publish(again, kept.address, "reply");
  assert.deepEqual(await drained(await durable(again, "news7", "d")), ["after"]);
  assert.deepEqual(await drained(subscriber), ["after"]);
  assert.deepEqual(await drained(await consume(survivor, kept.address)), ["reply"]);
  assert.deepEqual(await drained(await consume(survivor, unlinked.address)), ["unlinked"]);
  await assert.rejects(open({ ...SOLE, container_id: "survivor" }), /invalid-field/);
});
