// Tests what the trash does with messages that reach no queue, with lags, and with the earlier bins of a queue.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../amqp091/support.mjs";
import { Cluster, program, until } from "../lib/harness.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

const t = new Topics();
const PERSISTENT = { persistent: true };

before(
  async () => {
    t.cluster = await Cluster.up();
    t.node = (await t.cluster.waitLeader()) % 3; // A follower.
  },
  { timeout: 120000 },
);
after(async () => {
  await closeAll();
  await t.cluster?.down();
});

const connection = (options) =>
  connect(t.cluster.info.nodes[t.node].amqp_login, { key: t.cluster.info.access_key, ...options });
const open = async (options) => openChannel(await connection(options));
const binsOf = async (name) => (await t.json(`trash list ${name}`)).bins;
const problemsOf = async (name) => (await t.json("problems")).problems.filter(({ queue }) => queue === name);
const notices = async (name) =>
  (await t.ctl("notifications --count 1000")).out
    .split("\n")
    .filter((line) => line.includes("msg.unroutable") && line.includes(name));

/** Runs a purge or deletion, and returns its text and the command that undoes it. */
async function remove(line) {
  const { out } = await t.ctl(`${line} --yes`);
  return { out, undo: out.match(/to undo this.*run '(.*)'/)[1] };
}

async function takeAll(ch, queue) {
  const bodies = [];
  for (let left = (await ch.checkQueue(queue)).messageCount; left > 0; left--)
    bodies.push(`${(await get(ch, queue)).content}`);
  return bodies;
}

const ROUTES = {
  default: { key: "for-default" },
  direct: { pattern: "a", key: "a", other: "b" },
  fanout: { pattern: "", key: "any" },
  topic: { pattern: "a.*", key: "a.x", other: "b.x" },
  headers: { pattern: "", key: "", args: { color: "red" } },
};
for (const [type, { pattern, key, other, args }] of Object.entries(ROUTES)) {
  test(`the undo of a deletion returns what the ${type} exchange has got for the queue meanwhile`, async () => {
    const [ch, queue, exchange] = [await open(), `for-${type}`, type === "default" ? "" : `of-${type}`];
    await ch.assertQueue(queue, { arguments: { "x-queue-type": "quorum" } });
    if (exchange) await ch.assertExchange(exchange, type);
    if (exchange) await ch.bindQueue(queue, exchange, pattern, args);
    const send = (body, options) => publish(ch, exchange, key, body, { headers: args, ...options });
    await send("before");
    assert.match((await t.ctl(`queue delete ${queue} --dry-run`)).out, /not a message that reaches another queue/);
    const { undo } = await remove(`queue delete ${queue}`);
    await Promise.all([send("transient"), send("returned", { mandatory: true }), send("also transient")]);
    await send("persistent", PERSISTENT);
    if (other || args) await publish(ch, exchange, other ?? key, "for nobody");
    assert.equal((await problemsOf(queue)).length, 1);
    const sequel = (await binsOf(queue)).at(-1).bin;
    assert.equal((await t.json(`trash restore --bin ${sequel} --dry-run`)).earlier.messages, 1);
    await t.json(undo);
    await send("after");
    assert.deepEqual(await takeAll(ch, queue), ["before", "transient", "also transient", "persistent", "after"]);
    await until(async () => (await problemsOf(queue)).length === 0);
  });
}

test("each deleted queue gets a copy, also behind another exchange, in a transaction and from WebSocket", async () => {
  const ch = await open();
  for (const name of ["outer", "inner"]) await ch.assertExchange(name, "fanout");
  await ch.bindExchange("inner", "outer", "");
  for (const [queue, exchange] of Object.entries({ left: "outer", right: "inner" })) {
    await ch.assertQueue(queue);
    await ch.bindQueue(queue, exchange, "");
  }
  const first = await remove("queue delete left");
  await publish(ch, "outer", "", "reaches right");
  const second = await remove("queue delete right");
  const tx = await openChannel(await connection(), { confirms: false });
  await tx.rpc(5898250, {}, 5898251); // tx.select
  tx.publish("outer", "", Buffer.from("returned"), { mandatory: true });
  tx.publish("outer", "", Buffer.from("committed"));
  await tx.rpc(5898260, {}, 5898261); // tx.commit
  await t.json("pub --topic outer native");
  for (const { undo } of [first, second]) await t.json(undo);
  assert.deepEqual(await takeAll(ch, "left"), ["committed", "native"]);
  assert.deepEqual(await takeAll(ch, "right"), ["reaches right", "committed", "native"]);
});

test("a topic without an archive keeps what only deleted subscriptions would have received, in their forms", async () => {
  await t.json("topic create bare archive-max-bytes=0");
  const options = { red: "--prefix red", wrapped: "--prefix r --form sns", live: "--prefix red.live" };
  for (const [name, more] of Object.entries(options)) await t.json(`subscription create ${name} --topic bare ${more}`);
  const send = (subject) => t.json(`pub --topic bare --subject ${subject} ${subject}`);
  await send("red.before");
  const removals = [await remove("subscription delete red"), await remove("subscription delete wrapped")];
  for (const subject of ["red.meanwhile", "rose", "blue", "red.live"]) await send(subject);
  await t.failOver();
  await send("red.later");
  for (const { undo } of removals) await t.json(undo);
  const bodies = async (name) => (await t.consume(name, (await t.show(name)).messages)).map(({ body }) => body);
  assert.deepEqual(await bodies("red"), ["red.before", "red.meanwhile", "red.later"]);
  assert.deepEqual(
    (await bodies("wrapped"))
      .map((body) => JSON.parse(body))
      .map(({ Message, TopicArn }) => [Message, TopicArn.split(":").at(-1)]),
    ["red.before", "red.meanwhile", "rose", "red.later"].map((body) => [body, "bare"]),
  );
});

test("the undo returns the delayed and expired messages that were forwarded to the deleted queue", async () => {
  const ch = await open();
  await ch.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } });
  await ch.assertQueue("due");
  await ch.bindQueue("due", "later", "");
  await ch.assertQueue("retry", { messageTtl: 1, deadLetterExchange: "", deadLetterRoutingKey: "due" });
  const { undo } = await remove("queue delete due");
  const sends = [
    () => publish(ch, "later", "", "delayed", { headers: { "x-delay": 50 } }),
    () => publish(ch, "", "retry", "expired", PERSISTENT),
  ];
  for (const [i, send] of sends.entries()) {
    await send();
    await until(async () => (await t.json(`${undo} --dry-run`)).moved === i + 1, 20000);
  }
  await t.json(undo);
  assert.deepEqual(await takeAll(ch, "due"), ["delayed", "expired"]);
  assert.deepEqual(await binsOf("retry"), []);
});

test("a mistyped name causes one notification, and a warning whose advice restores the messages", async () => {
  const [ch, source] = [await open({ vhost: "typo" }), "topics/typo~amq.default"];
  const key = "ord'ers, $(false)\n\u001b";
  await ch.assertQueue("orders");
  for (let i = 0; i < 20; i++) await publish(ch, "", key, `order ${i}`, PERSISTENT);
  const [problem] = await problemsOf(source);
  assert.match(problem.text, /20 unroutable messages.*routing key 'ord'/);
  assert.doesNotMatch(JSON.stringify([problem.redacted, await notices("typo~")]), /false\)/);

  const watcher = await t.withKey("watcher", "typo~*:monitor");
  const seen = (await watcher.ask({ cmd: "problem list" })).result.problems.filter(({ bin }) => bin);
  assert.deepEqual([seen.length, /false\)/.test(JSON.stringify(seen))], [1, false]);
  const outsider = await t.withKey("outsider", "other~*:manage,consume");
  assert.doesNotMatch(JSON.stringify(await outsider.ask({ cmd: "problem list" })), /typo/);

  await t.failOver();
  await publish(await open({ vhost: "typo" }), "", key, "order 20", PERSISTENT);
  assert.equal((await notices("typo~")).length, 1);
  const command = (await problemsOf(source))[0].next.match(/run: holdfastctl (.*)/)[1].replace("QUEUE", "typo~orders");
  const socket = t.cluster.info.nodes[t.node].socket;
  execFileSync("bash", ["-c", `"$0" ${command} --socket "$1"`, program("ctl", "holdfastctl"), socket]);
  assert.equal((await t.show("typo~orders")).messages, 21);
  await until(async () => (await problemsOf(source)).length === 0);
});

for (const exchange of ["", "amq.direct", "jobs"]) {
  test(`the exchange '${exchange}' can be silenced as the warning says`, async () => {
    const [ch, source] = [await open({ vhost: "quiet" }), `topics/quiet~${exchange || "amq.default"}`];
    if (exchange === "jobs") await ch.assertExchange(exchange, "direct");
    await publish(ch, exchange, "nobody", "first", PERSISTENT);
    await t.json((await problemsOf(source))[0].next.match(/'holdfastctl (topic set [^']*)'/)[1]);
    await publish(ch, exchange, "nobody", "second", PERSISTENT);
    assert.deepEqual(await problemsOf(source), []);
    assert.deepEqual(
      (await binsOf(source)).map(({ messages }) => messages),
      [1],
    );
    assert.doesNotMatch(JSON.stringify([await t.json("topic list"), await t.json("archive status")]), /amq\.default/);
    await assert.rejects(publish(ch, "amq.default", "nobody", "third"));
  });
}

test("an event without subscribers and a reply to an ended queue are not reported", async () => {
  const [ch, client] = [await open({ vhost: "rpc" }), await connection({ vhost: "rpc" })];
  const caller = await openChannel(client);
  await ch.assertExchange("events", "topic");
  await ch.assertExchange("replies", "direct");
  await caller.assertQueue("answers-of-7", { exclusive: true, durable: false });
  await caller.bindQueue("answers-of-7", "replies", "caller-7");
  await client.close();
  await until(async () => (await t.ctl("queue show rpc~answers-of-7")).code !== 0);
  await publish(ch, "events", "order.paid", "event", PERSISTENT);
  await publish(ch, "", "answers-of-7", "reply", PERSISTENT);
  await publish(ch, "replies", "caller-7", "reply", PERSISTENT);
  await publish(ch, "", "amq.gen-from-before-the-start", "reply", PERSISTENT);
  await publish(ch, "", "3f2b1c1e-7d65-3a52-9c1b-0e8f4a6d2b90", "result", { ...PERSISTENT, correlationId: "task" });
  assert.deepEqual(await notices("rpc~"), []);
  assert.doesNotMatch(JSON.stringify(await t.json("problems")), /rpc~/);
});

test("an undo names the earlier bins, and one command restores all of them in order", async () => {
  await t.json("queue create layers");
  const purged = await t.publish("layers", numbered(20));
  await remove("msg purge layers");
  const again = await t.publish("layers", numbered(3));
  const second = await remove("msg purge layers");
  assert.equal((await t.json(`${second.undo} --dry-run`)).moved, 3);
  const newer = await t.publish("layers", numbered(5));
  const { out, undo } = await remove("queue delete layers");
  assert.match(out, /earlier bins: _amqp\.trash\.\d+ \(20 purged\), _amqp\.trash\.\d+ \(3 purged\)/);
  const dryRun = await t.json(`${undo} --dry-run`);
  assert.deepEqual([dryRun.moved, dryRun.earlier.messages], [5, 23]);
  await t.json(out.match(/oldest first, run '(.*)'/)[1]);
  assert.deepEqual(
    (await t.consume("layers", 28)).map(({ id }) => id),
    [...purged, ...again, ...newer],
  );
});

for (const [name, removal] of Object.entries({ purged: "msg purge", deleted: "subscription delete" })) {
  test(`a ${name} subscription gets its lag back in order, once, and after a failover`, async () => {
    const large = (count, first) => numbered(count, first).map((m) => ({ body: m.body.padEnd(20000) }));
    const numbers = (messages) => messages.map(({ body }) => Number(body));
    const topic = await t.pair(name);
    // The subscriptions of a topic share the space for their backlogs.
    for (let i = 0; i < 31; i++) await t.ask(`subscription create ${name}-${i} --topic ${topic} --kinds none`);
    await t.publish(topic, large(120, 0));
    const dryRun = await t.json(`${removal} ${name} --dry-run`);
    assert.ok((dryRun.skipped ?? dryRun.lag) > 0);
    const { undo } = await remove(`${removal} ${name}`);
    await t.publish(topic, large(2, 120));
    if (name === "purged") assert.deepEqual(numbers(await t.consume(name, 2)), [120, 121]);
    else await t.failOver();
    const total = name === "purged" ? 120 : 122;
    assert.equal((await t.json(`${undo} --dry-run`)).moved, total);
    assert.partialDeepStrictEqual(await t.json(undo), { moved: total, total });
    await t.publish(topic, large(1, total));
    assert.deepEqual(numbers(await t.consume(name, total + 1)), [...Array(total + 1).keys()]);
    assert.equal((await t.show(name)).messages, 0);
  });
}

test("a restore says so if a part of the lag has left the archive", async () => {
  const topic = await t.pair("trimmed", "max-messages=2");
  await t.publish(topic, numbered(6));
  const { undo } = await remove("msg purge trimmed");
  await t.json(`topic set ${topic} archive-max-bytes=0 --yes`);
  await until(async () => (await t.json(`topic show ${topic}`)).archive_bytes === 0);
  assert.partialDeepStrictEqual(await binsOf("trimmed"), [{ messages: 2, missed: 4, incomplete: true }]);
  const dryRun = await t.json(`${undo} --dry-run`);
  assert.equal(dryRun.moved, 2);
  assert.match(dryRun.definition_note, /4 messages of the lag cannot return/);
  const { code, out, err } = await t.ctl(undo);
  assert.notEqual(code, 0);
  assert.match(out + err, /2 of 6 messages/);
  assert.match(out + err, /trimmed from the archive/);
});

test("a restore still reports a trimmed lag after a failover", async () => {
  const topic = await t.pair("gap", "max-messages=2");
  await t.publish(topic, numbered(6));
  await remove("msg purge gap");
  await t.json(`topic set ${topic} archive-max-bytes=0 --yes`);
  await t.publish(topic, numbered(2));
  await remove("msg purge gap");
  await until(async () => (await t.json(`topic show ${topic}`)).archive_bytes === 0);
  const { task } = await t.json("trash restore gap --all --yes --no-wait");
  await until(async () => (await binsOf("gap")).length === 1); // The second bin waits for a consumer.
  await t.failOver();
  await t.consume("gap", 4);
  const { out, err } = await t.ctl(`task watch ${task}`);
  assert.match(out + err, /trimmed from the archive/);
});

test("the question does not promise a lag that has left the archive", async () => {
  const topic = await t.pair("behind");
  await t.json("subscription pause behind");
  await t.json(`topic set ${topic} archive-max-bytes=1 --yes`);
  await t.publish(topic, numbered(5));
  assert.doesNotMatch((await t.ctl("subscription delete behind --dry-run")).out, /the messages can be restored/);
});

test("the question counts the messages that cannot return", async () => {
  await t.publish(await t.pair("counted"), numbered(7));
  assert.match((await t.ctl("topic delete counted-topic --dry-run")).out, /the 7 messages in its archive cannot be/);
  assert.match((await t.ctl("subscription delete counted --dry-run")).out, /returns what its topic has archived/);
  await t.json("topic set counted-topic archive-max-bytes=0 --yes");
  const { out } = await t.ctl("subscription delete counted --dry-run");
  assert.match(out, /is kept too, but not a message that reaches another queue/);
  assert.doesNotMatch(out, /has archived/);
});

// Of three dead letters, `moved` fit into the dead-letter queue, and the others stay in their source.
for (const [temporary, moved, kept, note] of [
  ["source", 3, 3, /can be restored for 7 days$/],
  ["source", 2, 2, /can be restored for 7 days\. Those that are still in the temporary queue cannot$/],
  ["dlq", 3, 0, /^the messages cannot be restored$/],
  ["dlq", 2, 1, /can be restored for 7 days\. Those in the temporary dead-letter queue cannot$/],
]) {
  test(`dlq purge says what the trash keeps with a temporary ${temporary} and ${moved} moved dead letters`, async () => {
    const [ch, queue] = [await open(), `temporary-${temporary}-${moved}`];
    const dlq = `${queue}-dead`;
    await ch.assertQueue(queue, { exclusive: temporary === "source" });
    await ch.assertQueue(dlq, { exclusive: temporary === "dlq" });
    await t.json(`queue set ${dlq} max-length=${moved}`);
    await t.json(`queue set ${queue} dead-letter-queue=${dlq}`);
    for (const body of ["a", "b", "c"]) {
      await publish(ch, "", queue, body, PERSISTENT);
      ch.reject(await get(ch, queue, {}), false);
    }
    await until(async () => {
      const shown = await t.show(queue);
      return shown.dead_forwarded === moved && shown.dead_letter === 3 - moved;
    });
    const question = await t.json(`dlq purge --queue ${queue} --dry-run`);
    assert.match(question.trash_note, note);
    assert.equal(question.restorable, kept > 0);
    const { purged, bins = [] } = await t.json(`dlq purge --queue ${queue} --yes`);
    assert.equal(purged, 3);
    const inTrash = await binsOf(temporary === "source" ? dlq : queue);
    assert.deepEqual(
      inTrash.map(({ bin, messages }) => [bin, messages]),
      kept > 0 ? [[bins[0], kept]] : [],
    );
  });
}
