// Tests which messages the limits of queues and policies delete, and how an operator learns of it.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, printed, sleep, until } from "../lib/harness.mjs";
import { closeAll, connect, get, openChannel, publish } from "./support.mjs";

let cluster, leader, ch;
const ctl = (line, ...more) => cluster.ctl(leader, ...line.split(" "), ...more);
const show = (queue) => ctl(`queue show ${queue}`);
const setPolicy = (name, definition, ...options) =>
  ctl(`policy set ${name} ^${name}`, JSON.stringify(definition), "--yes", ...options);
const problemOf = (name) =>
  ctl("problems").problems.find(({ kind, queue }) => kind === "messages-dropped" && queue === name);
const open = async (key = cluster.info.access_key) =>
  openChannel(await connect(cluster.info.nodes[leader - 1].amqp_login, { key }));

async function fill(queue, count, options) {
  for (let i = 0; i < count; i++) await publish(ch, "", queue, String(i).padEnd(500), options);
}

async function changeLeader() {
  await closeAll();
  leader = (leader % 3) + 1;
  await cluster.leadBy(leader);
  ch = await until(() => open());
}

before(async () => {
  cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
  leader = await cluster.waitLeader();
  ch = await open();
});

after(async () => {
  await closeAll();
  await cluster?.down();
});

test("a policy's new time to live spares older messages, on disk, with another leader and after a restore", async () => {
  await ch.assertQueue("parked");
  await fill("parked", 20);
  await until(() => show("parked").paged_messages > 0);
  assert.match(setPolicy("parked", { "message-ttl": 1 }).warning, /pending messages keep their time to live/);
  await fill("parked", 5);
  await changeLeader();
  const file = join(cluster.dir, "backup");
  ctl("backup --yes", file);
  ctl("queue delete parked --yes");
  ctl("queue restore parked", file);
  for (let i = 0; i < 15; i++) assert.equal(`${(await get(ch, "parked")).content}`.trim(), `${i}`);
  assert.match(ctl("queue set parked message-ttl-ms=1 --yes").warning, /that a policy has spared/);
  await until(() => show("parked").messages === 0);
});

test("a delay queue forwards its messages although its policy is deleted and created again", async () => {
  const route = { "dead-letter-exchange": "", "dead-letter-routing-key": "due" };
  await ch.assertQueue("due");
  await ch.assertQueue("delay");
  await changeLeader(); // The times in the next message ids are later than the changes of the policy.
  setPolicy("delay", { ...route, "message-ttl": 4000 });
  await fill("delay", 10);
  ctl("policy delete delay --yes");
  setPolicy("delay", { ...route, "message-ttl": 3600000 });
  setPolicy("delay", route);
  await until(() => show("due").messages === 10);
  assert.equal(problemOf("delay"), undefined);
});

test("a time to live applies again when its policy returns, and the change warns of that", async () => {
  await ch.assertQueue("bounded");
  setPolicy("bounded", { "message-ttl": 4000 });
  await fill("bounded", 3);
  ctl("policy delete bounded --yes");
  const waits = show("bounded").messages > 0;
  const { warning } = setPolicy("bounded", { "message-ttl": 4000 });
  if (waits) assert.match(warning, /may remove pending messages/);
  await until(() => show("bounded").messages === 0);
});

test("an expired or dropped message is deleted only if its route leads nowhere", async () => {
  await ch.assertExchange("unbound", "fanout");
  const lossy = {
    cycle: { deadLetterExchange: "", deadLetterRoutingKey: "cycle", messageTtl: 1 },
    unmatched: { deadLetterExchange: "unbound", maxLength: 0 },
    missing: { deadLetterExchange: "nothing", messageTtl: 1 },
  };
  await ch.assertQueue("small");
  ctl("queue set small max-message-bytes=10");
  const keeping = {
    "to-small": { deadLetterExchange: "", deadLetterRoutingKey: "small", messageTtl: 1 },
    strict: { ...lossy.missing, arguments: { "x-dead-letter-strategy": "at-least-once" } },
    "by-policy": { ...lossy.missing, arguments: { "x-queue-type": "quorum" } },
  };
  setPolicy("by-policy", { "dead-letter-strategy": "at-least-once" });
  await ch.assertQueue("rejected", { deadLetterExchange: "nothing" });
  await fill("rejected", 1);
  ch.reject(await get(ch, "rejected", { noAck: false }), false);
  for (const [queue, options] of Object.entries({ ...keeping, ...lossy })) {
    await ch.assertQueue(queue, options);
    await fill(queue, 10);
  }
  for (const queue of Object.keys(lossy)) {
    await until(() => show(queue).ledger.unroutable === 10);
    assert.match((await until(() => problemOf(queue))).cause, /was a cycle or led to no queue/);
  }
  for (const queue of Object.keys(keeping)) await until(() => show(queue).dead_letter === 10);
  assert.equal(show("rejected").dead_letter, 1);
});

test("a delay queue with x-expires reports a route that leads nowhere, and a reply queue does not", async () => {
  const route = { deadLetterExchange: "", deadLetterRoutingKey: "mistyped" };
  setPolicy("brief", { "dead-letter-exchange": "nothing" });
  const quiet = {
    "brief-transient": { durable: false },
    "brief-auto-delete": { autoDelete: true },
    "brief-exclusive": { exclusive: true, ...route },
  };
  const reported = { "brief-delay": { durable: false, ...route }, "brief-delay-by-policy": {} };
  for (const [queue, options] of Object.entries({ ...quiet, ...reported })) {
    await ch.assertQueue(queue, { expires: 600000, messageTtl: 1, ...options });
    await fill(queue, 1);
    await until(() => show(queue).ledger.unroutable === 1);
  }
  for (const queue of Object.keys(reported)) await until(() => problemOf(queue));
  for (const queue of Object.keys(quiet)) assert.equal(problemOf(queue), undefined, queue);
});

test("the loss of a delay queue is a notification when that queue expires", async () => {
  const route = { messageTtl: 1, deadLetterExchange: "", deadLetterRoutingKey: "mistyped" };
  const queues = { "short-delay": {}, "short-intended": {}, "short-exclusive": { exclusive: true } };
  for (const [queue, options] of Object.entries(queues)) {
    await ch.assertQueue(queue, { expires: 600000, ...route, ...options });
    await fill(queue, 2);
    await until(() => show(queue).ledger.unroutable === 2);
  }
  ctl("queue set short-intended expect-drops=yes");
  setPolicy("short-", { expires: 1 }, "--operator");
  await until(() => !ctl("queue list --show-temporary").queues.some(({ queue }) => queue in queues));
  const events = printed("notifications", "--socket", cluster.info.nodes[leader - 1].socket);
  assert.deepEqual(events.match(/name=short-\S+/g), ["name=short-delay"]);
  assert.match(events, /msg.expired name=short-delay .*count=2 unroutable=true/);
});

test("a binding that was removed with its key keeps the expired messages", async () => {
  const key = { id: "binder", secret: ctl("key create binder --allow *:publish,consume").secret };
  await ch.assertExchange("revoked", "direct", { autoDelete: true });
  await ch.assertQueue("revoked-failed");
  await (await open(key)).bindQueue("revoked-failed", "revoked", "revoked-work");
  await ch.assertQueue("revoked-work", { deadLetterExchange: "revoked", messageTtl: 1 });
  ctl("key delete binder --unbind --yes");
  await ch.bindQueue("revoked-failed", "revoked", "unrelated");
  await ch.unbindQueue("revoked-failed", "revoked", "unrelated");
  await fill("revoked-work", 3);
  await until(() => show("revoked-work").dead_letter === 3);
  await changeLeader();
  assert.equal(show("revoked-work").dead_letter, 3);
});

test("a restored queue keeps its expired messages for a destination that is restored later", async () => {
  const file = join(cluster.dir, "early");
  await ch.assertQueue("late", { maxLength: 1, overflow: "reject-publish" });
  await ch.assertQueue("early", { deadLetterExchange: "", deadLetterRoutingKey: "late", messageTtl: 1 });
  await fill("early", 4);
  await until(() => show("early").dead_letter === 3);
  ctl("backup --yes", file);
  for (const queue of ["early", "late"]) ctl(`queue delete ${queue} --yes`);
  ctl("trash delete late --all --yes"); // Its bin would get the new message.
  ctl("queue restore early", file);
  await fill("early", 1);
  await until(() => show("early").ledger.unroutable > 0);
  assert.equal(show("early").dead_letter, 3);
});

test("a policy's time to live spares an older message that is not due yet", async () => {
  await ch.assertQueue("scheduled");
  ctl("queue set scheduled delay-secs=2");
  await fill("scheduled", 1);
  setPolicy("scheduled", { "message-ttl": 0 });
  await until(() => show("scheduled").delayed === 0);
  assert.notEqual(await get(ch, "scheduled"), false);
});

test("the problem names the count and the policy, also after its deletion and a leader change", async () => {
  const quiet = { "typo-temporary": { autoDelete: true }, "typo-marked": {}, own: {}, purged: {}, refused: {} };
  for (const [queue, options] of Object.entries({ ...quiet, typo: {} })) await ch.assertQueue(queue, options);
  await ch.assertQueue("poison", { arguments: { "x-queue-type": "quorum", "x-delivery-limit": 0 } });
  ctl("queue set typo-marked expect-drops=yes");
  setPolicy("typo", { "max-length": 1, expires: 1800000 });
  await fill("own", 3, { expiration: "1" });
  for (const queue of ["purged", "refused", "poison"]) await fill(queue, 1);
  await ch.purgeQueue("purged");
  ch.reject(await get(ch, "refused", { noAck: false }), false);
  ch.reject(await get(ch, "poison", { noAck: false }), true);
  await until(() => show("own").messages === 0);
  for (const queue of ["typo-temporary", "typo-marked", "typo"]) await fill(queue, 4);
  await until(() => show("typo").ledger.overflowed === 3);
  ctl("policy delete typo --yes");
  await changeLeader();
  const { text, cause } = await until(() => problemOf("typo"));
  assert.match(text, /deleted 3 messages/);
  assert.match(cause, /max-length.*the policy 'typo', which no longer exists/);
  assert.match((await until(() => problemOf("poison"))).cause, /reached max-deliveries\.$/);
  assert.deepEqual(Object.keys(quiet).filter(problemOf), []);
});

test("the problem names the time to live, and still the policy after a setting has replaced it", async () => {
  await ch.assertQueue("replaced");
  setPolicy("replaced", { "message-ttl": 5 });
  await fill("replaced", 2);
  await until(() => show("replaced").messages === 0);
  assert.match((await until(() => problemOf("replaced"))).cause, /message-ttl-ms \(now 5\).*the policy 'replaced'/);
  ctl("queue set replaced message-ttl-ms=unlimited");
  assert.match(problemOf("replaced").cause, /message-ttl-ms \(now unlimited\).*the policy 'replaced'/);
  assert.deepEqual(
    ctl("policy show replaced").matches.map(({ stored_name }) => stored_name),
    ["replaced"],
  );
});

test("a dry run lists the matches, and warns about an empty queue that loses its route", async () => {
  await ch.assertQueue("orders");
  await ch.assertExchange("orders-in", "direct");
  setPolicy("orders", { "dead-letter-exchange": "amq.fanout" });
  const reply = ctl("policy set timeout ^orders", '{"consumer-timeout":1000}', "--priority", "1", "--dry-run");
  assert.match(reply.warning, /in orders, the dead-letter exchange is removed/);
  assert.deepEqual(reply.matches.map(({ kind, name, user_policy }) => `${kind} ${name} ${user_policy}`).sort(), [
    "exchange orders-in orders",
    "queue orders orders",
  ]);
  assert.match(setPolicy("orders", { "dead-letter-exchange": "amq.topic" }, "--dry-run").warning, /route changes/);
  assert.match(ctl("policy delete orders --dry-run").warning, /the dead-letter exchange is removed/);
});

test("the console's requests have the policy and the changed settings, but no event for each queue", async () => {
  await ch.assertQueue("shown");
  await ch.assertExchange("shown-in", "direct");
  setPolicy("shown", { "message-ttl": 60000 });
  const api = new Api(cluster, leader);
  const ask = async (path, fields) => (await api.ask(path, fields)).json;
  const queue = await ask("queue/inspect", { name: "shown" });
  assert.deepEqual([queue.user_policy, queue.changed_settings], ["shown", ["message-ttl-ms"]]);
  assert.equal((await ask("topic/inspect", { name: "shown-in" })).user_policy, "shown");
  assert.equal(ctl("queue list --prefix shown").queues[0].user_policy, "shown");
  assert.equal((await ask("overview/show", {})).recent[0].action, "policy.set");
});

test("a policy's length limit leaves an operator's reject-publish", async () => {
  const choices = { "strict-limit": "max-length=1", "strict-choice": "on-overflow=reject-publish" };
  for (const [queue, setting] of Object.entries(choices)) {
    await ch.assertQueue(queue);
    ctl(`queue set ${queue} ${setting}`);
  }
  await ch.assertQueue("strict-default");
  setPolicy("strict-", { "max-length-bytes": 100 });
  for (const queue of Object.keys(choices)) assert.equal(show(queue).settings["on-overflow"], "reject-publish");
  assert.equal(show("strict-default").settings["on-overflow"], "drop-head");
});

test("a quorum queue outlasts its x-expires while a get is unacknowledged", async () => {
  await ch.assertQueue("held", { expires: 2000, arguments: { "x-queue-type": "quorum" } });
  await fill("held", 1);
  const message = await get(ch, "held", { noAck: false });
  await sleep(3500);
  assert.equal(show("held").messages, 1);
  ch.ack(message);
  await until(() => !ctl("queue list --show-temporary").queues.some(({ queue }) => queue === "held"));
});

test("a transaction through a follower keeps its routes after the unbinds and a leader change", async () => {
  const follower = cluster.info.nodes[(leader + 1) % 3].amqp_login;
  const tx = await openChannel(await connect(follower, { key: cluster.info.access_key }), { confirms: false });
  const call = (id) => new Promise((done) => tx._rpc(id, {}, id + 1, done));
  const queues = Array.from({ length: 20 }, (_, i) => `tx-${i}`);
  await tx.assertExchange("tx", "fanout");
  for (const queue of queues) await Promise.all([tx.assertQueue(queue), tx.bindQueue(queue, "tx", "")]);
  assert.equal(await call((90 << 16) + 10), null); // tx.select
  for (let i = 0; i < 100; i++) tx.publish("tx", "", Buffer.from(`${i}`));
  for (const queue of queues) await tx.unbindQueue(queue, "tx", "");
  leader = (leader % 3) + 1;
  await cluster.leadBy(leader);
  assert.equal(await call((90 << 16) + 20), null); // tx.commit
  for (const queue of queues) assert.equal((await tx.checkQueue(queue)).messageCount, 100);
});

test("a name with a line break is refused, because RabbitMQ would route the plain name to it", async () => {
  await assert.rejects((await open()).assertQueue("read-from-a-file\n.retry"), /406.*line break/);
  await assert.rejects((await open()).assertExchange("read-from-a-file\r", "direct"), /406.*line break/);
});

test("msg search continues over several pages", async () => {
  await ch.assertQueue("search");
  for (const body of ["first 7777", ...Array(5).fill("x".repeat(1e6)), "second 7777", "third 7777"])
    await publish(ch, "", "search", body);
  const words = ["--socket", cluster.info.nodes[leader - 1].socket, "msg", "search", "search", "--match", "7777"];
  assert.match(printed(...words), /^(.* deliveries 0\n){3}listed 3 of the 8 messages[^;]*$/);
  const { messages, next } = ctl("msg search search --match 7777 --count 2");
  assert.equal(messages.length, 2);
  assert.equal(ctl(`msg search search --match 7777 --after ${next}`).messages.length, 1);
});
