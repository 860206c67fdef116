// Tests the dead letters of subscriptions, their redrive, and the limits on tasks. A prefix such as D1 in a test name
// is the id of the requirement that it checks.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { EARLY, numbered, Topics } from "../lib/subscriptions.mjs";

const REJECT = { ack: 0, reason: "no such author" };
let t;

/** Creates a subscription with `count` dead letters and returns their ids. */
async function withDead(name, count, ...options) {
  const ids = await t.publish(await t.pair(name, ...options), numbered(count));
  await t.consume(name, count, REJECT);
  return ids;
}
const listed = async (noun, name, ...more) =>
  (await t.json(`${noun} list --queue ${name}`, ...more)).messages.map((m) => m.id);

before(
  async () => {
    t = await Topics.up(3);
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

test("D1 each subscription has its own dead letters, which the dlq commands find", async () => {
  const topic = await t.pair("d1");
  await t.json(`subscription create d1-other --topic ${topic}`);
  const ids = await t.publish(topic, numbered(5));
  await t.json(`dlq move ${ids[4]} --queue d1`);
  await t.consume("d1", 4, REJECT);
  const counts = async () =>
    (await t.json(`subscription list --topic ${topic}`)).subscriptions.map((s) => [s.messages, s.dead_letter]);
  assert.deepEqual(await counts(), [
    [0, 5],
    [5, 0],
  ]);
  assert.deepEqual([await listed("dlq", "d1"), await listed("dlq", "d1-other")], [ids, []]);
  assert.deepEqual(await listed("dlq", "d1", "--before", ids[3], "--count", "2"), ids.slice(1, 3));
  assert.deepEqual(await listed("dlq", "d1", "--filter", "reason=moved"), [ids[4]]);
  assert.match((await t.ctl("dlq list --queue d1")).out, /nack +\d\d-\d\d \d\d:\d\d.*\n.*no such author/);
  assert.match(
    (await t.ctl(`dlq get ${ids[0]} --queue d1`)).out,
    /deliveries +1\nreason +nack\ndead since +.* UTC\nfailure +.*no such author.*\n\n0/,
  );
  assert.equal((await t.json(`msg history ${ids[0]} --queue d1`)).state, "dead");
  assert.match(
    (await t.ctl("top --count 1")).out,
    /^d1 +0 +0 +5 .*\nd1-other .*\ndemo .*\ntopics\/d1-topic +- +- +- /m,
  );

  await t.json(`dlq delete ${ids[0]} --queue d1 --yes`);
  const purged = async (...more) => (await t.json("dlq purge --queue d1 --yes", ...more)).purged;
  assert.deepEqual(
    [
      await purged("--filter", "older=3600"),
      await purged("--filter", "reason=moved"),
      await purged("--dry-run"),
      await purged(),
    ],
    [0, 1, 3, 3],
  );
  assert.deepEqual(await counts(), [
    [0, 0],
    [5, 0],
  ]);
  await until(() => new Set([1, 2, 3].map((id) => t.cluster.ctl(id, "cluster", "digest").digest ?? id)).size === 1);
});

test("a dead letter that stayed in its subscription because of an id conflict is listed with the others", async () => {
  await t.json("msg purge --queue d1-other --yes");
  const ids = await t.publish("d1-topic", numbered(3));
  await t.json("msg move --queue d1-other --to d1.dlq --filter key=k1"); // This message's id now exists in the dead-letter queue.
  await t.consume("d1", 3, REJECT);
  await t.json(`msg delete ${ids[1]} --queue d1.dlq --yes`);
  assert.deepEqual([await listed("msg", "d1.dlq"), await listed("dlq", "d1")], [[ids[0], ids[2]], ids]);
  assert.deepEqual(await listed("dlq", "d1", "--before", ids[2], "--count", "1"), [ids[1]]);
});

test("a redrive includes that dead letter, and a move counts the copies that it merges", async () => {
  assert.equal((await t.json("dlq redrive --queue d1 --all")).moved, 3);
  assert.match((await t.ctl("msg move --queue d1 --to d1-other")).out, /3 of 3 .* 2 merged/);
});

test("D3 D4 a message is dead-lettered after max-deliveries, and blocks only its own key until then", async () => {
  const messages = [
    { body: "poison", publisherkey: "a" },
    { body: "behind", publisherkey: "a" },
    { body: "other", publisherkey: "b" },
  ];
  const ids = await t.publish(await t.pair("d3"), messages);
  const c = await t.client("d3", "subscriber", { capacity: 10 });
  const seen = [];
  while (seen.at(-1) !== "behind") {
    const { id, body } = await c.message();
    seen.push(body);
    await c.ask(body === "poison" ? { id, ack: 0, retry: 0 } : { id, ack: 1 });
  }
  assert.deepEqual(seen, ["poison", "other", "poison", "poison", "poison", "poison", "behind"]);
  assert.deepEqual(await listed("dlq", "d3", "--filter", "reason=attempts"), [ids[0]]);
});

test("R2 a redrive of one message or of the oldest messages completes before the reply", async () => {
  const ids = await withDead("r2", 6);
  const admin = await t.withKey("r2", "r2:manage");
  assert.equal((await t.json("dlq redrive --queue r2 --count 2 --dry-run")).redriven, 2);
  const { result } = await admin.ask({ cmd: "dlq redrive", queue: "r2", count: 2 });
  assert.deepEqual([result.state, result.moved], ["finished", 2]);
  await t.json(`dlq redrive ${ids[4]} --queue r2`);
  assert.deepEqual(await listed("msg", "r2"), [ids[0], ids[1], ids[4]]);
  await t.refused(4, /no such message/, `dlq redrive ${ids[4]} --queue r2`);
  await t.refused(2, /at most 1000/, "dlq redrive --queue r2 --count 1001");
  await t.refused(2, /specify the subscription/, "dlq redrive --queue r2.dlq --all");
  const refusal = await (await t.client("r2", "admin")).ask({ cmd: "redrive", count: 1 });
  assert.equal(refusal.code, 663);
  assert.match(refusal.reason, /dlq redrive on the admin port/);
  assert.match((await admin.ctl("dlq redrive r2 --all")).out, /finished: 3 of 3/);
});

test("R4 a redriven message follows newer messages of its key, unchanged and with a reset delivery count", async () => {
  const [id] = await withDead("r4", 1, "max-deliveries=2");
  const [newer] = await t.publish("r4-topic", numbered(1, 3));
  await t.json("dlq redrive --queue r4 --all");
  const got = await t.consume("r4", 4, { ack: 0, retry: 0 });
  assert.deepEqual(
    got.map((m) => [m.id, m.sequence_number]),
    [
      [newer, 2],
      [newer, 2],
      [id, 1],
      [id, 1],
    ],
  );
  assert.equal((await t.json("dlq redrive --queue r4 --all")).moved, 2);
});

test("L1 L3 S1 only one task of each kind runs at a time, and a command or a pause cancels it", async () => {
  await withDead("l1", 300);
  const starts = [
    "dlq redrive --queue l1 --all --rate 1 --no-wait",
    `replay start --subscription l1 --from ${EARLY} --rate 1 --no-wait`,
  ];
  const [redrive, replay] = [await t.json(starts[0]), await t.json(starts[1])];
  for (const start of [...starts, "dlq redrive --queue l1 --count 1"]) await t.refused(7, /is already running/, start);
  assert.deepEqual(
    (await t.json("replay list --subscription l1")).tasks.map((r) => [r.task, r.state]),
    [
      [replay.task, "running"],
      [redrive.task, "running"],
    ],
  );
  const cancelled = await t.json(`replay cancel ${replay.task}`);
  assert.ok(cancelled.ended_ms >= replay.started_ms);
  await t.refused(1, /cancelled: \d+ of at most 300 messages replayed to l1/, `replay watch ${replay.task}`);

  await t.json("subscription pause l1");
  const shown = await t.show("l1");
  assert.deepEqual([shown.replay, shown.redrive.state], [cancelled, "cancelled"]);
  for (const start of starts) await t.refused(7, /is paused/, start);
  await t.json("subscription resume l1");
  await t.json("dlq redrive --queue l1 --all");
});

test("S1 a failed task reports the reason", async () => {
  await withDead("s1", 3);
  await t.json("subscription set s1 max-messages=1");
  await t.refused(1, /failed: 1 of 3 .*message count/, "dlq redrive --queue s1 --count 3");
});

test("L3 L4 tasks require manage on the subscription, and the topic's administrator sees them without the actor", async () => {
  await withDead("l4", 1);
  const [vendor, reader, owner] = [
    await t.withKey("vendor", "l4:manage"),
    await t.withKey("reader", "l4:inspect,consume"),
    await t.withKey("owner", "topics/l4-topic:publish,inspect,manage"),
  ];
  const tasks = [];
  for (const request of [
    { cmd: "dlq redrive", queue: "l4", count: 1 },
    { cmd: "replay start", subscription: "l4", from: "1h ago" },
  ]) {
    for (const other of [reader, owner]) assert.equal((await other.ask(request)).code, 660);
    tasks.unshift((await vendor.ask(request)).result.task);
  }
  const seen = await owner.ask({ cmd: "task list" });
  assert.deepEqual(
    seen.result.tasks.map((r) => r.task),
    tasks,
  );
  assert.doesNotMatch(JSON.stringify([seen, await owner.ctl("task list")]), /vendor/);
  const audit = async (name, login) =>
    JSON.stringify(await (await t.client(name, "admin", login)).ask({ cmd: "audit" }));
  assert.match(await audit("l4", vendor.login), /vendor/);
  for (const login of [owner.login, {}]) {
    assert.match(await audit("l4-topic", login), /replay/);
    assert.doesNotMatch(await audit("l4-topic", login), /vendor/);
  }
  assert.equal((await owner.ask({ cmd: "replay cancel", id: tasks[0] })).code, 660);
  const outsider = await t.withKey("outsider", "demo:publish,inspect,manage");
  assert.equal((await outsider.ask({ cmd: "replay show", id: tasks[0] })).code, 607);
  assert.equal((await owner.ask({ cmd: "subscription pause", name: "l4" })).result.state, "paused");
  assert.equal((await vendor.ask({ cmd: "replay start", subscription: "l4", from: "1h ago" })).code, 637);
});

test("R1 L2 a full redrive and the daily counts survive a failover and a restart", async () => {
  const ids = await withDead("r1", 100, "max-redrives-per-day=1", "max-replays-per-day=1");
  const replay = "replay start --subscription r1 --key none --from";
  await t.refused(7, /in the future/, replay, "2999-01-01");
  await t.json(replay, "1h ago", "--dry-run");
  const first = await t.json(replay, "1h ago");
  const { task: run, state } = await t.json(
    "dlq redrive --queue r1 --all --rate 25 --no-wait --filter",
    `text=${REJECT.reason}`,
  );
  assert.equal(state, "running");
  await until(() => t.json(`dlq move ${ids[0]} --queue r1`)); // This message is dead-lettered again while the task runs.
  await t.failOver();
  for (const verb of ["kill", "start"]) for (const id of ["1", "2", "3"]) await t.cluster.command(verb, id);
  assert.equal((await until(() => t.json(`task watch ${run}`))).moved, 100);
  assert.deepEqual([await listed("dlq", "r1"), await listed("msg", "r1")], [[ids[0]], ids.slice(1)]);

  for (const again of [
    await t.ctl(replay, "1h ago", "--json"),
    await t.ctl(`dlq redrive ${ids[0]} --queue r1 --json`),
  ]) {
    const { code, started_ms } = JSON.parse(again.out);
    const isNextDay = Math.floor(started_ms / 86400000) > Math.floor(first.started_ms / 86400000);
    assert.ok(code === 638 || isNextDay, again.out);
  }
});
