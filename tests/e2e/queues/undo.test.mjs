// Tests that one `trash restore` creates a deleted queue, topic or subscription again as it was.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import { EXIT } from "../lib/ctl.mjs";
import { until } from "../lib/harness.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

let t;
before(async () => (t = await Topics.up(3)), { timeout: 120000 });
after(async () => {
  await closeAll();
  await t?.cluster.down();
});

const node = () => t.cluster.info.nodes[t.node];
const open = async (key = t.cluster.info.access_key) =>
  openChannel(await until(() => connect(node().amqp_login, { key })));
const keyOf = ({ login }) => ({ id: login.username, secret: login.password });
const exported = async () => (await t.ctl("definitions export")).out;
const binsOf = async (name) => (await t.json(`trash list ${name}`)).bins;
const restore = (name) => t.json(`trash restore ${name} --all`);
const leftOut = ({ left_out }) => left_out.map(({ kind, name, reason }) => `${kind} ${name}: ${reason}`);
const settingOf = async (name, setting) => (await t.show(name)).settings[setting];
const bodies = (...texts) => texts.map((body) => ({ body }));

/** Deletes an object, runs the command that the deletion prints, and compares all definitions. */
async function roundTrip(noun, name) {
  const old = await exported();
  const { out } = await t.ctl(`${noun} delete ${name} --yes`);
  assert.notEqual(await exported(), old);
  const reply = await t.json(/'(trash restore [^']*)'/.exec(out)?.[1] ?? assert.fail(out));
  assert.deepEqual([reply.created, reply.left_out, reply.state], [true, [], "finished"]);
  assert.equal(await exported(), old);
  return reply;
}

test("an operator's queue returns with its settings, tags, passwords, pause, schedules and dead letters", async () => {
  await t.json("queue create native key-mode=ordered max-deliveries=3 message-ttl-ms=3600000");
  await t.json("queue tag native team=billing");
  await t.json("schedule create report --queue native --every 1h --body tick");
  const [dead, ...ids] = await t.publish("native", numbered(7));
  await t.json(`dlq move native ${dead}`);
  await t.json("queue pause native");
  const { next_ms } = await t.json("schedule show report");
  const old = t.made.native.logins.subscriber;
  const rotated = await t.json("login rotate subscriber --queue native --keep 3600 --yes");

  assert.equal((await roundTrip("queue", "native")).moved, 7);
  const { paused, dead_letter } = await t.show("native");
  assert.deepEqual([paused, dead_letter, (await t.json("schedule show report")).next_ms], [true, 1, next_ms]);
  for (const { username, password } of [old, rotated]) {
    const client = await t.client("native", "subscriber", { username, password, capacity: 1 });
    assert.equal(client.loginReply.code ?? 0, 0);
    client.send({ logout: true });
    await client.closed;
  }
  await t.json("queue resume native");
  assert.deepEqual((await t.consume("native", 6)).map(({ id }) => id).sort(), ids.sort());
  assert.equal((await t.json("dlq redrive native --all --yes")).redriven, 1);

  const again = await restore("native");
  assert.deepEqual([again.created, again.moved, await binsOf("native")], [false, 0, []]);
});

test("a queue and an exchange of AMQP 0-9-1 return with their arguments and bindings", async () => {
  const ch = await open();
  const declare = async () => {
    await ch.assertExchange("spare", "fanout");
    await ch.assertExchange("events", "headers", { alternateExchange: "spare" });
    await ch.assertQueue("mail", { deadLetterExchange: "spare", arguments: { "x-queue-type": "quorum" } });
  };
  await declare();
  await ch.bindQueue("mail", "events", "", { "x-match": "all", kind: "mail" });
  await ch.bindQueue("mail", "amq.topic", "mail.#");
  await ch.bindExchange("events", "amq.fanout", "");
  await roundTrip("queue", "mail");
  await roundTrip("exchange", "events");
  await declare();
  await publish(ch, "amq.fanout", "", "routed", { headers: { kind: "mail" } });
  assert.equal(`${(await get(ch, "mail")).content}`, "routed");

  const old = await exported();
  await ch.deleteQueue("mail");
  await ch.deleteExchange("events");
  assert.match(
    leftOut(await restore("mail")).join(),
    /^binding topics\/events -> mail: .*restore that, and then repeat/,
  );
  await restore("events");
  assert.deepEqual([leftOut(await restore("mail")), await exported()], [[], old]);
});

test("the queues of SQS, SMQ and AMQP 1.0 return so that their declarations succeed", async () => {
  const key = t.cluster.info.access_key;
  const Attributes = { FifoQueue: "true", ContentBasedDeduplication: "true", VisibilityTimeout: "77" };
  const requests = {
    "sqs.fifo": () => sqsRequest(key, "CreateQueue", { QueueName: "sqs.fifo", Attributes, tags: { a: "b" } }),
    smq: () => smqRequest(key, "PUT", "/queues/smq", "<Queue><DelaySeconds>5</DelaySeconds></Queue>"),
  };
  for (const [name, request] of Object.entries(requests)) {
    assert.ok((await HttpConnection.once(node().sqs, request())).status < 300);
    await roundTrip("queue", name);
    assert.ok((await HttpConnection.once(node().sqs, request())).status < 300);
  }
  const connection = await Connection.open(node().amqp);
  await connection.sender("linked");
  await roundTrip("queue", "linked");
  await connection.sender("linked");
  connection.end();
});

test("a subscription returns with its filter and dead letters, and a topic with its subscriptions", async () => {
  const topic = await t.pair("reader", "--selector", "color IS NULL", "max-deliveries=7");
  await t.json("queue set reader.dlq max-messages=50");
  await t.publish(topic, bodies("dead", "waiting"));
  await t.json(`dlq move reader ${(await t.json("msg list reader")).messages[0].id}`);
  assert.equal((await roundTrip("subscription", "reader")).moved, 2);
  assert.equal((await t.json("dlq list reader")).messages.length, 1);
  assert.equal((await t.json("dlq redrive reader --all")).redriven, 1);
  await t.json(`schedule create pulse --topic ${topic} --every 1h --body tick`);
  await roundTrip("topic", topic);
  await t.publish(topic, bodies("later"));
  assert.deepEqual((await t.consume("reader", 3)).map(({ body }) => body).sort(), ["dead", "later", "waiting"]);
});

test("a dead-letter queue gets its sources back, except one that has another since", async () => {
  for (const name of ["failed", "other"]) await t.json(`queue create ${name}`);
  for (const name of ["stays", "moves"]) await t.json(`queue create ${name} dead-letter-queue=failed`);
  await roundTrip("queue", "failed");
  await t.json("queue delete failed --yes");
  await t.json("queue set moves dead-letter-queue=other");
  const { out } = await t.ctl("trash restore failed --all");
  assert.match(out, /failed is created again\nleft out: dead-letter queue moves -> failed: somebody has changed it/);
  assert.deepEqual(
    [await settingOf("stays", "dead-letter-queue"), await settingOf("moves", "dead-letter-queue")],
    ["failed", "other"],
  );
});

test("a restored queue has the dead letters that it left in a shared dead-letter queue", async () => {
  await t.json("queue create shared");
  for (const name of ["first", "second"]) {
    await t.json(`queue create ${name} dead-letter-queue=shared`);
    await t.json(`dlq move ${name} ${(await t.publish(name, bodies(name)))[0]}`);
    await roundTrip("queue", name);
  }
  assert.equal((await t.json("dlq list first")).messages.length, 1);
  assert.equal((await t.json("dlq redrive first --all --yes")).redriven, 1);
  assert.equal((await t.json("msg move --queue shared")).moved, 1);
  for (const name of ["first", "second"]) assert.equal((await t.consume(name, 1))[0].body, name);
});

test("a name that exists again gets only the messages", async () => {
  await t.json("queue create reused max-deliveries=3");
  await t.publish("reused", bodies("one"));
  await t.json("queue delete reused --yes");
  await t.json("queue create reused max-deliveries=9");
  const reply = await restore("reused");
  assert.deepEqual([reply.created, reply.moved, await settingOf("reused", "max-deliveries")], [false, 1, 9]);
  assert.match(leftOut(reply).join(), /^settings reused: the name exists again/);
});

test("a restore of two deletions lists the definition that its older messages do not get", async () => {
  await t.json("queue create twice key-mode=ordered");
  await t.publish("twice", numbered(3));
  await t.json("queue delete twice --yes");
  await t.json("queue create twice");
  await t.json("queue delete twice --yes");
  const reply = await restore("twice");
  assert.deepEqual([reply.created, reply.moved], [true, 3]);
  assert.match(leftOut(reply).join(), /^settings twice: the name exists again[^:]*$/);
});

test("a queue that --prune has deleted returns with its bindings, subscriptions and schedules", async () => {
  const file = `${t.cluster.dir}/before.json`;
  const ch = await open();
  await t.json("topic create pruned-news");
  writeFileSync(file, await exported());
  await ch.assertQueue("pruned");
  await ch.bindQueue("pruned", "amq.direct", "k");
  await t.json("schedule create beat --queue pruned --every 1h --body x");
  await t.json("subscription create pruned-reader --topic pruned-news");
  const old = await exported();
  const changes = ({ out }) => JSON.parse(out).changes.map(JSON.stringify).sort();
  const planned = changes(await t.ctl("definitions diff --prune --json", file));
  assert.deepEqual([planned.length, changes(await t.ctl("definitions apply --prune --json", file))], [5, planned]);
  for (const name of ["pruned", "pruned-reader"]) await restore(name);
  assert.equal(await exported(), old);
});

test("topics and queues that --prune has deleted together return with all that joined them", async () => {
  const file = `${t.cluster.dir}/before.json`;
  const ch = await open();
  await ch.assertQueue("staying");
  writeFileSync(file, await exported());
  await ch.assertQueue("leaving");
  for (const name of ["front", "back"]) await ch.assertExchange(name, "direct");
  await ch.bindExchange("back", "front", "k");
  for (const name of ["staying", "leaving"]) await ch.bindQueue(name, "back", "k");
  const topic = await t.pair("joined");
  await t.json(`schedule create pulse --topic ${topic} --every 1h --body x`);
  await t.json("schedule create beat --queue leaving --every 1h --body x");
  const old = await exported();
  const changes = ({ out }) => JSON.parse(out).changes.map(JSON.stringify).sort();
  const planned = changes(await t.ctl("definitions diff --prune --json", file));
  assert.deepEqual(changes(await t.ctl("definitions apply --prune --json", file)), planned);
  for (const name of ["back", "front", topic, "leaving", "joined"]) assert.deepEqual(leftOut(await restore(name)), []);
  assert.equal(await exported(), old);
});

test("a restore lists an SNS subscription that was deleted after its queue", async () => {
  const file = `${t.cluster.dir}/before.json`;
  await t.json("topic create alerts");
  const without = await exported();
  const { queues, subscriptions, ...rest } = JSON.parse(without);
  const alerts = { paged: { "outlives-queue": true, form: "sns" } };
  const wanted = { ...rest, queues: { ...queues, paged: {} }, subscriptions: { ...subscriptions, alerts } };
  writeFileSync(file, JSON.stringify(wanted));
  await t.json("definitions apply", file);
  await roundTrip("queue", "paged");
  writeFileSync(file, without);
  await t.json("definitions apply --prune", file);
  assert.match(leftOut(await restore("paged")).join(), /^subscription \S*alerts -> paged: it was deleted after/);
  assert.equal(JSON.parse(await exported()).subscriptions.alerts, undefined);
});

test("a restore leaves out the passwords, routes and schedules of a deleted or unbound key", async () => {
  const gone = await t.withKey("gone", "*:publish,consume,manage team-*:admin,publish,consume,manage");
  const narrowed = await t.withKey("narrowed", "*:publish,consume");
  await t.json("queue create team-failed");
  const { result } = await gone.ask({
    cmd: "queue create",
    name: "team-q",
    settings: { "dead-letter-queue": "team-failed" },
  });
  assert.equal((await gone.ctl("schedule create nightly --queue team-q --every 1h --body x")).code, 0);
  await (await open(keyOf(gone))).bindQueue("team-q", "amq.direct", "a");
  await (await open(keyOf(narrowed))).bindQueue("team-q", "amq.topic", "b");
  await (await open()).bindQueue("team-q", "amq.match", "");
  await (await open(keyOf(await t.withKey("earlier", "*:publish,consume")))).bindQueue("team-q", "amq.fanout", "");
  await t.json("key delete earlier --yes");
  await t.json("queue delete team-q --yes");
  await t.json("key delete gone --yes");
  await t.withKey("gone", "*:publish,consume,manage");
  await t.json("key set narrowed --allow other:publish --unbind");
  assert.deepEqual(leftOut(await restore("team-q")).sort(), [
    "admin password team-q: its access key was deleted",
    "binding topics/amq.direct -> team-q: its access key was deleted",
    "binding topics/amq.fanout -> team-q: its access key was deleted",
    "binding topics/amq.topic -> team-q: its access key has lost the permission",
    "dead-letter queue team-q -> team-failed: its access key was deleted",
    "publisher password team-q: its access key was deleted",
    "schedule nightly -> team-q: its access key was deleted",
    "subscriber password team-q: its access key was deleted",
  ]);
  const { settings, bindings } = await t.ask("queue inspect team-q");
  assert.deepEqual([!settings["dead-letter-queue"], bindings.length], [true, 1]);
  const revoked = await t.client("team-q", "publisher", result.logins.publisher);
  assert.ok(revoked.loginReply.code > 0, JSON.stringify(revoked.loginReply));
});

test("a restore needs the key's permissions and the owner's quota", async () => {
  const team = await t.withKey("billing", "billing.*:admin,manage,publish,consume");
  await t.json("key set billing max-queues=1");
  assert.equal((await team.ctl("queue create billing.a")).code, 0);
  await (await open()).bindQueue("billing.a", "amq.direct", "a");
  assert.equal((await team.ctl("queue delete billing.a --yes")).code, 0);
  assert.equal((await team.ctl("queue create billing.b")).code, 0);
  await t.refused(EXIT.refused, /cannot create 'billing.a' again.*max-queues/, "trash restore billing.a --all");
  await t.json("queue delete billing.b --yes");
  const manager = await t.withKey("manager", "*:manage,publish");
  assert.match((await manager.ctl("trash restore billing.a --all")).err, /admin permission/);
  assert.match(
    (await team.ctl("trash restore billing.a --all")).out,
    /created again\n.*binding .* lacks the permission/,
  );
  assert.equal((await t.ask("queue inspect billing.a")).bindings?.length ?? 0, 0);
  await restore("billing.a");
  assert.equal((await t.ask("queue inspect billing.a")).bindings.length, 1);
});

test("a repeated restore adds the link that a key could not, and the binding that a quota has refused", async () => {
  const team = await t.withKey("shop", "shop.*:admin,manage,publish,consume");
  await t.json("queue create shop.failed");
  await t.json("queue create foreign dead-letter-queue=shop.failed");
  assert.equal((await team.ctl("queue delete shop.failed --yes")).code, 0);
  assert.match((await team.ctl("trash restore shop.failed --all")).out, /foreign -> shop.failed: the restoring key/);
  await restore("shop.failed");
  assert.equal(await settingOf("foreign", "dead-letter-queue"), "shop.failed");

  const owner = await t.withKey("limited", "*:publish,consume");
  const ch = await open(keyOf(owner));
  await ch.assertQueue("limited");
  await ch.bindQueue("limited", "amq.direct", "k");
  await t.json("queue delete limited --yes");
  await t.json("key set limited max-queues=1");
  assert.match(leftOut(await restore("limited")).join(), /^binding .*max-queues/);
  await t.json("key set limited max-queues=2");
  await restore("limited");
  assert.equal((await t.ask("queue inspect limited")).bindings.length, 1);
});

test("a schedule does not catch up, and trash delete erases schedules and definitions", async () => {
  await t.json("queue create timed");
  await t.json("schedule create often --queue timed --every 1s --body tick");
  await t.json("schedule create personal --queue timed --every 1h --body customer-4711");
  await t.json("queue delete timed --yes");
  const deleted = Date.now();
  assert.doesNotMatch(JSON.stringify(await binsOf("timed")), /hash|salt|password/);
  assert.equal((await t.json("trash delete --filter match=customer-4711 --yes")).schedules, 1);
  await until(() => Date.now() > deleted + 1100);
  const restored = Date.now();
  await restore("timed");
  const [often, ...others] = (await t.json("schedule list --queue timed")).schedules;
  assert.deepEqual([often.name, often.next_ms > restored, others], ["often", true, []]);
  await t.json("queue delete timed --yes");
  assert.equal((await t.json("trash delete timed --all --yes")).definitions, 1);
  await t.refused(EXIT.notFound, /no messages of timed/, "trash restore timed --all");
});

test("a definition of several steps and its messages return once, across a failover", async () => {
  const ch = await open();
  await t.json("queue create wide");
  for (let i = 0; i < 300; i++) {
    await ch.assertExchange(`wide-${i}`, "direct");
    await ch.bindQueue("wide", `wide-${i}`, "k");
  }
  const ids = await t.publish("wide", numbered(40));
  const old = await exported();
  const [bin] = (await t.json("queue delete wide --yes")).bins;
  const first = await t.json(`trash restore --bin ${bin} --rate 20 --no-wait`);
  await t.failOver();
  await t.json(`trash restore --bin ${bin}`);
  assert.deepEqual(
    [first.created, (await t.json(`task watch ${first.task}`)).moved, await exported()],
    [true, 40, old],
  );
  assert.deepEqual(
    (await t.consume("wide", 40)).map(({ id }) => id),
    ids,
  );
});

test("a backup without secrets has the definition of a deleted queue, but not its passwords", async () => {
  await t.json("queue create secretive max-deliveries=3");
  await t.json("queue delete secretive --yes");
  const file = `${t.cluster.dir}/public.backup`;
  await t.json("backup --no-secrets", file);
  await closeAll();
  t.restore(file);
  await t.start();
  await restore("secretive");
  assert.equal(await settingOf("secretive", "max-deliveries"), 3);
  assert.ok((await t.client("secretive", "publisher")).loginReply.code > 0);
});
