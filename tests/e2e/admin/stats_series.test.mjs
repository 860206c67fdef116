// Tests "stats history": its counts across a failover and a restart, its sum over queues, and its permissions.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const RANGES = { hour: [13, 5], day: [289, 5], week: [337, 30], month: [361, 120] }; // The steps, and their minutes.
const bodies = (count) => Array(count).fill({ body: "x", durability: 2 });
const latest = ({ steps }, name) => steps[name].at(-1);

let t;
before(async () => (t = await Topics.up(3)), { timeout: 120000 });
after(() => t?.cluster.down());

const hasTotals = (line, totals) =>
  until(async () => {
    assert.deepEqual((await t.ask(line)).totals, totals);
    return true;
  });

test("every range has the counts, and holdfastctl prints them", { timeout: 60000 }, async () => {
  await t.json("queue create orders --logins");
  await t.publish("orders", bodies(3));
  await t.consume("orders", 3);
  await t.publish("orders", bodies(2));
  await t.consume("orders", 2, { ack: 0 });
  await t.publish("orders", bodies(4));
  await hasTotals("stats history --queue orders", { published: 9, finished: 3, failed: 2 });
  for (const [range, [count, minutes]] of Object.entries(RANGES)) {
    const history = await t.json(`stats history orders --range ${range}`);
    assert.deepEqual(history.totals, { published: 9, finished: 3, failed: 2 });
    assert.deepEqual([history.steps.backlog.length, history.step_ms], [count, minutes * 60000]);
    assert.equal(Math.floor((history.at_ms - history.from_ms) / history.step_ms), count - 1);
    assert.deepEqual([latest(history, "backlog"), latest(history, "dead")], [4, 2]);
    assert.equal(history.steps.backlog[0], null, "the queue did not exist");
  }
  const { out } = await t.ctl("stats history orders");
  assert.match(out, /^FROM \(UTC\) +BACKLOG +CONSUMERS +DEAD +PUBLISHED +FINISHED +FAILED\n/);
  assert.match(out, /\n\d{4}-\d\d-\d\d \d\d:\d[05] +4 +0 +2 .*\ntotal +9 +3 +2\n$/);
  await t.refused(2, /hour/, "stats history orders --range year");
  await t.refused(4, /absent/, "stats history absent");
});

test("the counts survive a failover and a crash of all nodes", { timeout: 120000 }, async () => {
  const leader = await t.cluster.waitLeader();
  await t.publish("orders", bodies(1)); // Its confirmation shows that the earlier counts are on disk.
  await t.cluster.command("kill", String(leader));
  t.node = leader % 3;
  await hasTotals("stats history --queue orders", { published: 10, finished: 3, failed: 2 });
  const ids = t.cluster.info.nodes.map(({ id }) => id);
  for (const id of ids.filter((id) => id !== leader)) await t.cluster.command("kill", String(id));
  await Promise.all(ids.map((id) => t.cluster.command("start", String(id))));
  await hasTotals("stats history --queue orders", { published: 10, finished: 3, failed: 2 });
});

test("a subscription's dead letters are counted once in the sum", { timeout: 60000 }, async () => {
  const topic = await t.pair("feed");
  await t.json(`topic create other`);
  await t.refused(7, /topic/, "stats history other");
  const key = await t.withKey("feed-key", "feed*:publish,consume,monitor");
  t.made[topic] = t.made.feed = { logins: { publisher: key.login, subscriber: key.login } };
  await t.publish(topic, bodies(2));
  await t.consume("feed", 2, { ack: 0 });
  await t.publish(topic, bodies(1));
  await until(async () => {
    const { result: sum } = await key.ask({ cmd: "stats history" });
    assert.deepEqual(sum.queues, ["feed"]);
    assert.deepEqual([Math.max(...sum.steps.backlog), latest(sum, "dead"), sum.totals.published], [2, 2, 3]);
    return true;
  });
});

test("the backlog of a subscription includes its lag", { timeout: 60000 }, async () => {
  await t.json("subscription pause feed");
  await t.publish("feed-topic", bodies(5));
  assert.equal(latest(await t.json("stats history feed"), "backlog"), 1 + 5);
  await t.json("subscription resume feed");
  await t.consume("feed", 6);
  assert.equal(Math.max(...(await t.json("stats history feed")).steps.backlog), 6, "the peak counts no message twice");
});

test("a key gets only the queues that it may see", { timeout: 60000 }, async () => {
  const key = await t.withKey("watcher", "orders:monitor feed:publish,consume");
  const { result: sum } = await key.ask({ cmd: "stats history" });
  assert.deepEqual([sum.queues, sum.queue_count, sum.complete], [["orders"], 1, true]);
  assert.deepEqual(sum.totals, { published: 10, finished: 3, failed: 2 });
  for (const queue of ["feed", "absent"]) assert.equal((await key.ask({ cmd: "stats history", queue })).exit, 8);
  assert.match((await key.ctl("stats history --range hour")).out, /total +10 +3 +2\n.*all queues \(1\)/);
});

test("the sum counts all queues, and names the 50 busiest", { timeout: 120000 }, async () => {
  const key = await t.withKey("many", "many*:publish,monitor");
  const names = Array.from({ length: 55 }, (_, i) => `many${i}`);
  for (const name of names) await t.ask(`queue create ${name}`);
  for (const name of names) t.made[name] = { logins: { publisher: key.login } };
  for (const name of names) await t.publish(name, bodies(name === "many7" ? 9 : 2));
  const { result: sum } = await key.ask({ cmd: "stats history" });
  assert.deepEqual([sum.queue_count, sum.queues.length, sum.queues[0]], [55, 50, "many7"]);
  assert.deepEqual([sum.totals.published, latest(sum, "backlog")], [9 + 54 * 2, 9 + 54 * 2]);
  assert.match((await key.ctl("stats history")).out, /the sum of all queues \(55\)/);
});
