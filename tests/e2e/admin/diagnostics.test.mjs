// Tests the commands of holdfast-diagnostics(7) on a real cluster. tests/unit/diagnostics tests the rules that take
// minutes.
import assert from "node:assert/strict";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { request } from "node:https";
import { join } from "node:path";
import { json } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { Topics, numbered } from "../lib/subscriptions.mjs";

const TIMEOUT = 'smtp, "timeout"';
let t;

const ask = (...args) => t.ask(...args);
const problem = async (kind, on) =>
  (await ask("problem list")).problems.find((p) => p.kind === kind && (p.queue ?? p.node) === on);
const groups = async (name) => (await ask(`queue inspect ${name}`)).reasons.top;
const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);

/** Creates an access key, and returns a function that sends requests to the admin port with it. */
async function keyWith(id, rules) {
  const { secret } = await t.json(`key create ${id} --allow`, rules);
  const options = {
    method: "POST",
    ca: t.cluster.ca,
    agent: false,
    auth: `${id}:${secret}`,
    headers: { "Content-Type": "application/json" },
  };
  const post = async (path, body = {}) => {
    const [response] = await once(
      request(`${t.cluster.info.nodes[t.node].admin}/v1/${path}`, options).end(JSON.stringify(body)),
      "response",
    );
    return { status: response.statusCode, ...(await json(response)) };
  };
  await until(async () => (await post("key/self")).status === 200);
  return post;
}

/** Rejects one message with each of the reasons. */
async function reject(name, reasons) {
  const c = await t.client(name, "subscriber", { capacity: 100 });
  for (const reason of reasons)
    assert.equal((await c.ask({ id: (await c.message()).id, ack: 0, reason })).status, "Success.");
  await c.ask({ logout: true });
}

before(
  async () => {
    t = await Topics.up(3);
    t.node = (await t.cluster.waitLeader()) % 3; // This is the index of a follower.
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

test("the leader reports the disk space and fsync time of every node", async () => {
  await until(
    async () => (await ask("overview show")).nodes.filter((n) => n.disk_free_bytes > 0 && n.sync_us > 0).length === 3,
  );
  const { nodes, leader, recent } = await ask("overview show");
  assert.deepEqual(
    nodes.map((n) => n.role),
    [1, 2, 3].map((id) => (id === leader ? "leader" : "follower")),
  );
  assert.ok(recent[0].number > recent[1].number);
});

for (const kind of ["queue", "subscription"]) {
  test(`dead letters of a ${kind} are a problem, and are retried and deleted by their reason`, async () => {
    const name = `mail-${kind}`;
    const target = kind === "queue" ? (await t.json(`queue create ${name}`)).queue : await t.pair(name);
    const ids = await t.publish(target, numbered(7));
    await reject(name, [TIMEOUT, "unknown", TIMEOUT, TIMEOUT, undefined, "unknown", TIMEOUT]);
    const text = `7 dead letters, mostly "${TIMEOUT}".`;
    await until(async () => (await problem("dead-letters", name))?.text === text);
    assert.ok((await t.ctl("problems")).out.includes(text));
    const { queues, leader } = await ask("overview show");
    const { history } = await ask(`queue inspect ${name}`);
    assert.deepEqual([queues[0].queue, queues[0].kind, sum(history.dead)], [name, kind, 7]);
    assert.ok(sum(history.in) > 0);
    assert.equal(
      value(await scrape(t.cluster.info.nodes[leader - 1]), "holdfast_problems", {
        kind: "dead-letters",
        severity: "warn",
      }),
      1,
    );

    const dead = await ask(`msg inspect ${ids[0]}`);
    assert.deepEqual(
      [dead.queue, dead.state, dead.text, dead.deliveries, dead.events.at(-1).event],
      [name, "dead", TIMEOUT, 1, "dead"],
    );
    assert.deepEqual(
      (await ask(`msg search --queue ${name} --state dead --match unknown`)).messages.map((m) => m.body),
      ["1", "5"],
    );

    const [timeout, unknown, silent] = await groups(name);
    assert.deepEqual([timeout.count, unknown.count, silent.count, timeout.retried], [4, 2, 1, 0]);
    assert.equal((await ask(`dlq redrive --queue ${name} --all --dry-run --filter`, timeout.filter)).redriven, 4);
    assert.equal((await ask(`dlq redrive --queue ${name} --count 2 --filter`, timeout.filter)).redriven, 2);
    assert.deepEqual(
      (await ask(`msg search --queue ${name}`)).messages.map((m) => m.body),
      ["0", "2"],
    );
    await reject(name, [TIMEOUT, TIMEOUT]);
    assert.equal((await ask(`dlq purge --queue ${name} --filter`, silent.filter)).purged, 1);
    assert.deepEqual(
      (await groups(name)).map((g) => [g.text, g.count, g.retried]),
      [
        [TIMEOUT, 4, 2],
        ["unknown", 2, 0],
      ],
    );
    assert.equal((await t.json(`dlq redrive --queue ${name} --all --filter`, unknown.filter)).redriven, 2);

    await ask(`dlq purge --queue ${name}`);
    const { events } = await ask("admin events", JSON.stringify({ cmd: "audit", count: 1000 }));
    const changes = events.filter((e) => e.name === name && /purge|redrive|task\.start/.test(e.action));
    assert.deepEqual(
      changes.map((e) => e.details.by_text),
      [true, true, true, undefined],
    );
    assert.doesNotMatch(JSON.stringify(changes), /smtp/);
    await ask(`msg purge --queue ${name}`);
    await until(async () => !(await problem("dead-letters", name)));
  });
}

test("messages are searched by state and text, in pages, without being consumed", async () => {
  await t.json("queue create jobs");
  const long = `a${"é".repeat(200)} "end"`;
  const ids = await t.publish("jobs", [
    ...numbered(4),
    { body: long, attributes: { trace: "7" } },
    { body: "later", delay: 3600 },
  ]);
  const consumer = await t.client("jobs", "subscriber", { capacity: 1 });
  await consumer.message();
  const found = async (...words) =>
    (await ask("msg search --queue jobs", ...words)).messages.map((m) => ids.indexOf(m.id));
  assert.deepEqual(
    [await found("--state", "in_flight"), await found(), await found("--state", "delayed")],
    [[0], [1, 2, 3, 4], [5]],
  );
  assert.deepEqual(await found("--after", (await ask("msg search --queue jobs --count 2")).next), [3, 4]);
  assert.deepEqual([await found("--match", "k2"), await found("--match", ids[3])], [[2], [3]]);
  const [cut] = (await ask("msg search --queue jobs --match", '"end"')).messages;
  assert.deepEqual([cut.body, cut.body_truncated], [long.slice(0, 100), true]);
  const whole = await ask(`msg inspect ${ids[4]}`);
  assert.deepEqual([whole.body, whole.attributes, whole.deliveries], [long, { trace: "7" }, 0]);

  const q = await ask("queue inspect jobs");
  assert.deepEqual([q.waiting, q.in_flight, q.delayed, q.consumers, q.history.in.length], [4, 1, 1, 1, 60]);
  assert.deepEqual(
    q.sessions.map((s) => [s.state, s.capacity, s.in_flight, s.oldest_in_flight_ms >= 0]),
    [["connected", 1, 1, true]],
  );
  assert.deepEqual(q.keys.top[0], { key: "k0", count: 2 });
  const { help, ...leaseSecs } = q.settings.find((s) => s.name === "lease-secs");
  assert.match(help, /visibility timeout/);
  assert.match((await t.ctl("queue explain jobs")).out, /^ {2}lease-secs=30s\n {4}The visibility timeout/m);
  assert.deepEqual(leaseSecs, {
    name: "lease-secs",
    protocols: ["sqs", "smq"],
    may_set: true,
    value: 30,
    min: 0,
    max: 43200,
    text: "30s",
    range: "a duration from 0 to 12h, in whole seconds (units: d, h, m, s)",
  });

  await consumer.ask({ id: ids[0], ack: 1 });
  assert.match((await ask(`msg inspect ${ids[0]}`)).error, /acknowledged/);
  assert.match((await ask("msg search --queue jobs --state gone")).error, /--state takes/);
  await consumer.ask({ logout: true });
});

test("the advice for a shared dead-letter queue returns the messages of only one source", async () => {
  const sources = ["letters", "payments"];
  await t.json("queue create common max-messages=2");
  for (const name of sources) {
    await t.json(`queue create ${name} dead-letter-queue=common`);
    await t.publish(name, numbered(1));
    await reject(name, ["broken"]);
  }
  const advised = async (kind, name) =>
    /'holdfastctl ((?:dlq redrive|msg move)[^']*)'/.exec((await until(() => problem(kind, name))).next)[1];
  assert.equal(await advised("nearly-full", "common"), "dlq redrive --queue letters --all");
  await t.json(await advised("dead-letters", "payments"));
  const counts = await Promise.all([...sources, "common"].map(async (name) => (await t.show(name)).messages));
  assert.deepEqual(counts, [0, 1, 1]);
  for (const name of [...sources, "common"]) await t.json(`queue delete ${name} --yes`);
});

test("a topic shows its hourly counts and subscriptions, and a paused subscription and a failed task are problems", async () => {
  const topic = await t.pair("app");
  await t.json(`subscription create cms --topic ${topic}`);
  const [id] = await t.publish(topic, numbered(3));
  assert.deepEqual((await ask(`msg inspect ${id}`)).also_in, ["cms"]);
  await t.json("subscription pause cms");
  await t.publish(topic, numbered(2));
  const { hours, subscriptions } = await ask(`topic inspect ${topic}`);
  assert.deepEqual([hours.length, hours[0], sum(hours)], [168, null, 5]);
  assert.deepEqual(subscriptions.map((s) => [s.queue, s.state, s.waiting]).sort(), [
    ["app", "live", 5],
    ["cms", "paused", 3],
  ]);
  await until(async () => (await problem("paused", "cms"))?.text === "Paused, 2 messages behind its topic.");
  await until(async () => (await t.publish(topic, numbered(1))) && (await ask(`topic inspect ${topic}`)).in > 0);

  const { task } = await ask("msg move --queue jobs");
  await until(() => problem("task-failed", "jobs"));
  assert.equal((await ask("overview show")).tasks[0].task, task);
});

test("logins that fail on a follower after a key rotation are a problem, which a tenant does not see", async () => {
  const tenant = await keyWith("bystander", "own*:monitor");
  const rotated = await keyWith("rotated", "own*:monitor");
  const failures = async () => (await ask("node health")).failed_logins;
  await t.json("key rotate rotated --yes");
  await until(async () => (await rotated("key/self")).status === 401);
  for (let i = 0; i < 3; i++) await rotated("key/self");
  await until(async () => (await failures()) >= 4);
  await until(async () => /logins have failed, the latest .* ago on node/.test((await t.ctl("status")).out));
  assert.deepEqual((await tenant("problem/list")).problems, []);
});

test("msg inspect searches more queues than fit in one turn", async (context) => {
  const one = await Topics.up(1);
  context.after(() => one.cluster.down());
  const file = join(one.cluster.dir, "many.json");
  const queues = Object.fromEntries(Array.from({ length: 3700 }, (_, i) => [`m${i}`, {}]));
  writeFileSync(file, JSON.stringify({ queues }));
  const topic = await one.pair("a");
  await one.json(`subscription create z --topic ${topic}`);
  await one.json(`definitions apply ${file}`);
  const [id] = await one.publish(topic, numbered(1));
  assert.deepEqual((await one.ask(`msg inspect ${id}`)).also_in, ["z"]);
  assert.deepEqual((await one.ask(`msg inspect ${id} --queue z`)).also_in, ["a"]);
  await one.ask("msg purge --queue a");
  assert.equal((await one.ask(`msg inspect ${id}`)).queue, "z");
  await one.ask("msg purge --queue z");
  assert.match((await one.ask(`msg inspect ${id}`)).error, /no such message/);
});

test("a key sees no other queues, and needs inspect or manage to read messages", async () => {
  const topic = await t.pair("private");
  const [id] = await t.publish(topic, [{ body: "secret body" }]);
  await reject("private", ["secret reason"]);
  await t.publish(topic, [{ body: "secret body", publisherkey: "secretkey" }]);
  await until(() => problem("dead-letters", "private"));

  const outsider = await keyWith("outsider", "app:inspect *:publish,consume");
  await ask("overview show"); // This caches the operator's overview, which the limited key must not receive.
  const seen = await outsider("overview/show");
  assert.deepEqual([seen.total.queues, seen.total.dead, seen.tasks, seen.nodes], [1, 0, [], undefined]);
  assert.doesNotMatch(JSON.stringify(seen), /private|jobs|cms|outsider/);
  assert.deepEqual(
    (await outsider("problem/list")).problems.filter((p) => p.queue !== "app"),
    [],
  );
  const [shared] = (await outsider("msg/search", { queue: "app" })).messages;
  assert.deepEqual((await outsider("msg/inspect", { id: shared.id })).also_in, []);
  assert.ok((await outsider("queue/inspect", { name: "app" })).settings.every((s) => !s.may_set));
  for (const [path, name] of [
    ["queue/inspect", "private"],
    ["queue/inspect", "absent"],
    ["topic/inspect", topic],
    ["node/health"],
    ["client/list"],
  ])
    assert.equal((await outsider(path, { name })).status, 403, path);

  const onlookers = [await keyWith("maker", "private*:admin"), await keyWith("owner", `${topic}:inspect`)];
  for (const post of onlookers) {
    const answers = [await post("overview/show"), await post("queue/inspect", { name: "private" })];
    for (const { problems } of answers) assert.equal(problems[0].text, "1 dead letter.");
    assert.doesNotMatch(JSON.stringify(answers), /secret/);
  }
  const overviews = await Promise.all(
    [onlookers[0], outsider, onlookers[0], outsider].map((post) => post("overview/show")),
  );
  assert.deepEqual(
    overviews.map((o) => o.queues.map((q) => q.queue)),
    [["private"], ["app"], ["private"], ["app"]],
  );
  for (const post of [outsider, ...onlookers]) {
    assert.equal((await post("msg/inspect", { id })).status, 404);
    for (const queue of ["private", "private.dlq"]) {
      assert.equal((await post("msg/inspect", { id, queue })).status, 403);
      assert.equal((await post("msg/search", { queue, state: "dead" })).status, 403);
    }
  }
  const reader = await keyWith("reader", "private:inspect");
  for (const queue of [undefined, "private", "private.dlq"])
    assert.equal((await reader("msg/inspect", { id, queue })).body, "secret body");
});

test("a new leader keeps the depth history but restarts the rates, and an isolated node reports that there is no leader", async () => {
  await reject("jobs", ["broken"]);
  // The queue "burst" has a message only under the first leader. It stays for long enough that every node samples it.
  const peakDepth = async () => Math.max(...(await ask("queue inspect burst")).depth_history.depth);
  await ask("queue create burst");
  await ask("admin request --queue burst", JSON.stringify({ cmd: "addmsg", body: "hello" }));
  await until(async () => Math.max(...(await ask("queue inspect burst")).depth_history.oldest_age_secs) >= 3);
  await ask("msg purge --queue burst");
  const first = await ask("overview show");
  // A silent node is a problem. The unit tests of the keepalives check how soon.
  await t.cluster.command("pause", String(first.leader));
  t.node = (await t.cluster.waitLeader(first.leader)) - 1;
  await until(() => problem("node-down", first.leader));
  await t.cluster.command("kill", String(first.leader));
  await until(() => problem("dead-letters", "jobs"));
  assert.match((await problem("node-down", first.leader)).cause, /nothing listens there \(Connection refused\)/);
  assert.match((await problem("node-down", first.leader)).cause, /will lose its quorum if another voter fails/);
  const second = await ask("queue inspect jobs");
  assert.ok(second.measured_since_ms > first.measured_since_ms);
  assert.equal(sum(second.history.in), 0);
  assert.equal(await peakDepth(), 1);

  await t.cluster.command("kill", String(second.leader));
  t.node = [1, 2, 3].findIndex((id) => id !== first.leader && id !== second.leader);
  await until(async () => /can reach 1 of 3/.test((await problem("no-leader"))?.cause));
  const alone = await ask("overview show --match jobs");
  assert.deepEqual(
    [alone.leader, alone.problems[0].kind, alone.queues[0].dead, alone.queues[0].in],
    [0, "no-leader", 1, undefined],
  );
  assert.match((await t.ctl("problems")).out, /^critical +the cluster, for \d+ .*\n +Node \d has no leader/);
});
