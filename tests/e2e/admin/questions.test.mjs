// Tests that an answer applies only to the messages that its question has counted. Every queue that gets more than a
// few messages is paged out.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { EXIT, hasProgram, onTerminal } from "../lib/ctl.mjs";
import { Cluster, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const t = new Topics();
const ON_TERMINAL = { skip: !hasProgram("script", "--version") };

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 4096 } });
    t.node = (await t.cluster.waitLeader()) % 3; // A follower.
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

const publish = (name, count, body, more) => t.publish(name, Array(count).fill({ body, ...more }));
const idsOf = async (line) => (await t.json(`${line} --count 100`)).messages.map(({ id }) => id);
const pending = (name) => idsOf(`msg list ${name}`);
const dead = (name) => idsOf(`dlq list ${name}`);
const kill = async (name, ...ids) => {
  for (const id of ids) await t.json(`dlq move ${name} ${id}`);
};
const converse = (line, ...steps) =>
  onTerminal([...line.split(" "), "--socket", t.cluster.info.nodes[t.node].socket], 200, steps);
const yesAfter = (meanwhile) => () => meanwhile().then(() => "y\n");

/** Runs a dry run. Its reply gets the function answer(), which runs the command with the reply's as_of. */
async function ask(line) {
  const reply = await t.json(`${line} --dry-run`);
  return { ...reply, answer: (...more) => t.json(`${line} --yes --as-of ${reply.as_of}`, ...more) };
}

/** Receives one message. Returns its id, and a function that returns it to the queue. */
async function hold(name) {
  const consumer = await t.client(name, "subscriber", { capacity: 1 });
  const { id } = await consumer.message();
  return { id, release: () => consumer.ask({ logout: true }) };
}

test("msg purge keeps the messages that arrive or return while it asks", ON_TERMINAL, async () => {
  await t.json("queue create jobs");
  await publish("jobs", 4, "old");
  const held = await hold("jobs");
  let later;
  const meanwhile = async () => {
    later = [...(await publish("jobs", 1, "new")), ...(await publish("jobs", 1, "new", { durability: 0 }))];
    await held.release();
  };
  const r = await converse("msg purge jobs", ["Delete 3 waiting messages", yesAfter(meanwhile)]);
  assert.match(r.out, /purged: 3 messages/);
  assert.deepEqual(await pending("jobs"), [held.id, ...later]);
});

test("a purge with a count takes no other message in place of one that is gone", async () => {
  await t.json("queue create few");
  const ids = await publish("few", 5, "old");
  const question = await ask("msg purge few --count 3");
  await t.json(`msg delete few ${ids[0]} --yes`);
  assert.deepEqual([question.purged, (await question.answer()).purged, (await question.answer()).purged], [3, 2, 0]);
  assert.deepEqual(await pending("few"), ids.slice(3));
});

test("a purge of a paged-out queue keeps the newer messages on disk", async () => {
  await t.json("queue create deep");
  const isPaged = (count) => until(async () => (await t.show("deep")).paged_messages > count);
  await publish("deep", 80, "old");
  await isPaged(40);
  const question = await ask("msg purge deep");
  const later = await publish("deep", 80, "new");
  await isPaged(120);
  assert.deepEqual([question.purged, (await question.answer()).purged, (await question.answer()).purged], [80, 80, 0]);
  assert.deepEqual(await pending("deep"), later);
});

for (const isShared of [false, true]) {
  test(`dlq purge and redrive keep old messages that die later${isShared ? " in another queue" : ""}`, async () => {
    const name = isShared ? "shared" : "own";
    if (isShared) await t.json("queue create failed");
    await t.json(`queue create ${name}${isShared ? " dead-letter-queue=failed" : ""}`);
    const [a, b, c, d] = await publish(name, 4, "old");
    await kill(name, c, d);
    const redrive = await ask(`dlq redrive ${name} --all`);
    await kill(name, b);
    assert.deepEqual([redrive.redriven, (await redrive.answer()).redriven], [2, 2]);
    await kill(name, c);
    assert.equal((await redrive.answer()).redriven, 0);

    const purge = await ask(`dlq purge ${name}`);
    await kill(name, a);
    assert.deepEqual([purge.purged, (await purge.answer()).purged], [2, 2]);
    assert.deepEqual([await dead(name), await pending(name)], [[a], [d]]);
  });
}

test("the filter older= counts from the question", async () => {
  await t.json("queue create aging");
  await kill("aging", ...(await publish("aging", 1, "old")));
  const line = "dlq purge aging --filter older=2";
  const question = await ask(line);
  await until(async () => (await ask(line)).purged === 1);
  assert.equal((await question.answer()).purged, question.purged);
});

test("a promotion keeps the due times of newer messages", async () => {
  await t.json("queue create timed");
  await publish("timed", 2, "old", { delay: 900 });
  const question = await ask("msg promote timed --all --filter state=delayed");
  await publish("timed", 1, "new", { delay: 900 });
  assert.deepEqual([question.promoted, (await question.answer()).promoted], [2, 2]);
  assert.equal((await t.show("timed")).delayed, 1);
  await publish("timed", 60, "on disk", { delay: 900 });
  await until(async () => (await t.show("timed")).paged_messages > 0);
  assert.equal((await ask("msg promote timed --all")).promoted, 61);
  assert.equal((await ask("msg promote timed --all --filter match=disk")).promoted, 60);
});

test("a purge skips only the lag that it has counted", async () => {
  const topic = await t.pair("reader", "max-messages=2");
  await publish(topic, 10, "old");
  const question = await ask("msg purge reader");
  const later = await publish(topic, 5, "new");
  const { purged, skipped } = await question.answer();
  assert.deepEqual([question.purged, question.skipped, purged, skipped], [2, 8, 2, 8]);
  await until(async () => (await t.show("reader")).messages === 2);
  assert.equal((await question.answer()).purged, 0);
  assert.deepEqual(
    (await t.consume("reader", 5)).map(({ id }) => id),
    later,
  );
});

test("a move and a filtered purge leave the lag that enters the queue meanwhile", async () => {
  const topic = await t.pair("slow", "max-messages=2");
  await t.json("queue create aside");
  const ids = await publish(topic, 4, "old");
  const [move, purge] = [await ask("msg move slow --to aside"), await ask("msg purge slow --filter match=old")];
  await t.json("subscription set slow max-messages=10");
  await until(async () => (await t.show("slow")).messages === 4);
  assert.deepEqual([move.moved, (await move.answer()).moved, (await purge.answer()).purged], [2, 2, 0]);
  assert.deepEqual(await pending("slow"), ids.slice(2));

  await t.json("subscription pause slow");
  const { as_of } = await ask("msg purge slow");
  await t.json("subscription resume slow");
  await t.refused(EXIT.refused, /setup has changed/, `msg purge slow --yes --as-of ${as_of}`);
});

test("queue delete asks again after an arrival, and then includes all later ones", ON_TERMINAL, async () => {
  await t.json("queue create busy");
  const arrive = yesAfter(() => publish("busy", 2, "new"));
  const second = "Delete the queue busy with 2 messages, and all that still arrive?";
  const declined = await converse("queue delete busy", ["with 0 messages?", arrive], [second, "n\n"]);
  assert.equal(declined.status, EXIT.usage, declined.out);
  const r = await converse("queue delete busy", ["with 2 messages?", arrive], ["with 4 messages, and all", arrive]);
  assert.match(r.out, /more messages have arrived.*is deleted with 6 messages/s);
});

test("a deletion fails if only the lag of a subscription has grown", async () => {
  const topic = await t.pair("lagging", "max-messages=1");
  await publish(topic, 3, "old");
  const question = await ask("subscription delete lagging");
  assert.deepEqual([question.messages, question.lag], [1, 2]);
  await publish(topic, 1, "new");
  await t.refused(EXIT.refused, /have arrived/, `subscription delete lagging --yes --as-of ${question.as_of}`);
  assert.equal((await (await ask("subscription delete lagging")).answer()).lag, 3);
});

test("no answer applies to a new queue of the same name", async () => {
  await t.json("queue create twin");
  const { as_of } = await ask("queue delete twin");
  await t.json("queue delete twin --yes");
  await t.json("queue create twin");
  for (const line of ["queue delete twin", "queue delete twin --force", "msg purge twin", "msg promote twin --all"])
    await t.refused(EXIT.refused, /another queue/, `${line} --yes --as-of ${as_of}`);
  for (const token of ["x", "AAAA", as_of.slice(0, 8)])
    await t.refused(EXIT.usage, /--as-of takes/, `queue delete twin --yes --as-of ${token}`);
  await t.refused(EXIT.usage, /--as-of takes/, `msg purge twin --dry-run --as-of ${as_of}`);
  assert.equal((await t.show("twin")).queue, "twin");
});

test("a failover repeats an open question, and a running move keeps its bound", ON_TERMINAL, async () => {
  for (const name of ["asked", "source", "target"]) await t.json(`queue create ${name}`);
  await publish("asked", 2, "old", { durability: 2 });
  const ids = await publish("source", 4, "old", { durability: 2 });
  const held = await hold("source");
  const move = await ask("msg move source --to target");
  await held.release();
  const later = await publish("source", 1, "new", { durability: 2 });
  // The full target holds the move back until the new leader runs it.
  await t.json("queue set target max-messages=1");
  await publish("target", 1, "filler", { durability: 2 });
  const { task } = await move.answer("--no-wait");

  const meanwhile = () => publish("asked", 1, "new", { durability: 2 }).then(() => t.failOver());
  const r = await converse("msg purge asked", ["Delete 2 waiting", yesAfter(meanwhile)], ["Delete 3 waiting", "n\n"]);
  assert.match(r.out, /nothing was changed, because the leader/);
  assert.equal((await t.show("asked")).messages, 3);

  await t.json("queue set target max-messages=10");
  assert.equal((await t.json(`task watch ${task}`)).moved, 3);
  assert.deepEqual(await pending("source"), [ids[0], ...later]);
});
