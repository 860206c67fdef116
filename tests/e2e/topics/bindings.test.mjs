// Tests queues that are bound to several topics. A prefix such as P2 in a test name is the id of the requirement that it
// checks. replay.test.mjs and redrive.test.mjs check the same requirements for a queue with one subscription.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { byKey, EARLY, holdfastctl, numbered, Topics } from "../lib/subscriptions.mjs";

const DENIED = 660;
let t;

const bodies = (messages) => messages.map((m) => m.body).sort();
const texts = (...list) => list.map((body) => ({ body }));
const topicsOf = async (queue) => (await t.ask(`subscription list --queue ${queue}`)).subscriptions.map((s) => s.topic);

/** Sends a command that must succeed to the control socket, which is cheaper than starting holdfastctl. */
async function run(line, ...more) {
  const result = await t.ask(line, ...more);
  assert.equal(result?.code, undefined, `${line}: ${JSON.stringify(result)}`);
  if (result?.logins) t.made[result.queue] = result;
  return result;
}

/** Creates the queue NAME, binds it to the new topics NAME-a and NAME-b, and returns the names of the topics. */
async function withTwoTopics(name, { isDedicated = false, settings = [] } = {}) {
  const topics = [`${name}-a`, `${name}-b`];
  for (const topic of topics) await run(`topic create ${topic}`);
  await run(isDedicated ? `subscription create ${name} --topic ${topics[0]}` : `queue create ${name}`, ...settings);
  for (const topic of topics) await run(`subscription bind ${name} --topic ${topic}`);
  return topics;
}

const codeOf = async (client, request) => (await client.ask(request)).code ?? 0;

before(
  async () => {
    t = await Topics.up(3);
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

test("a queue receives from two topics and directly, and remains after an unbind and the deletion of a topic", async () => {
  const [a, b] = await withTwoTopics("mixed");
  for (const name of [a, b, "mixed"]) await t.publish(name, texts(name));
  assert.deepEqual(await t.json(`subscription bind mixed --topic ${a} --kinds x`), {
    created: false,
    differences: { kinds: "" },
  });
  assert.match((await t.ctl("queue show mixed")).out, /^topic mixed-a, form native.*\n {2}live.*\ntopic mixed-b, /m);
  assert.match((await t.ctl(`topic show ${a}`)).out, /^queue mixed, form native/m);
  await t.refused(
    2,
    /bound to several topics, such as mixed-a and mixed-b: select one with --topic/,
    "subscription pause mixed",
  );
  await t.refused(2, /use 'subscription unbind'/, "subscription delete mixed --yes");
  await t.refused(5, /use 'subscription bind'/, `subscription create mixed --topic ${a}`);
  await t.refused(4, /there is no queue 'absent'/, `subscription bind absent --topic ${a}`);

  await run(`subscription unbind mixed --topic ${a}`);
  await t.publish(a, texts("too late"));
  assert.equal((await run("subscription show mixed")).topic, b);
  await run(`topic delete ${b}`);
  assert.deepEqual([await topicsOf("mixed"), (await run("queue show mixed")).messages], [[], 3]);
  assert.deepEqual(bodies(await t.consume("mixed", 3)), ["mixed", a, b]);
  assert.match(
    (await t.ctl("audit mixed")).out,
    /subscription\.create.*mixed-a[^]*subscription\.create.*mixed-b[^]*subscription\.delete.*mixed-a/,
  );
});

test("a subscription's filter can be a JMS selector", async () => {
  const [a] = await withTwoTopics("selective");
  const selector = "JMSType IN ('video', 'photo') AND topic LIKE 'eu/%' AND JMSTimestamp > 0";
  await t.json(`subscription set selective --topic ${a} --selector`, selector);
  await t.refused(2, /invalid at character 3: expected/, `subscription set selective --topic ${a} --selector a=`);
  await t.refused(2, /cannot be combined/, `subscription set selective --topic ${a} --selector a --kinds x`);
  assert.equal((await run(`subscription show selective --topic ${a}`)).selector, selector);
  assert.ok((await t.ctl(`subscription show selective --topic ${a}`)).out.includes(`selector ${selector}`));
  await t.publish(a, [
    { body: "text", kind: "article", topic: "eu/news" },
    { body: "far", kind: "video", topic: "us/news" },
    { body: "film", kind: "video", topic: "eu/news" },
  ]);
  assert.equal((await run("queue show selective")).messages, 1);
  assert.deepEqual(bodies(await t.consume("selective", 1)), ["film"]);
});

test("each subscription has its own filter and delivery form, and an invalid filter changes nothing", async () => {
  const [a, b] = await withTwoTopics("picky");
  const policy = '{"price": [{"numeric": [">", 10]}]}';
  await t.json(`subscription set picky --topic ${a} --policy-scope body --policy`, policy);
  await run(`subscription set picky --topic ${b} --kinds video --form sns`);
  await t.refused(
    2,
    /invalid filter policy: /,
    `subscription set picky lease-secs=7 --topic ${a} --policy {"price":1}`,
  );
  await t.refused(2, /cannot be combined/, `subscription set picky --topic ${a} --kinds x --policy {}`);
  await t.refused(2, /requires a filter policy/, `subscription set picky --topic ${b} --policy-scope body`);
  const shown = await run(`subscription show picky --topic ${a}`);
  assert.deepEqual([shown.policy, shown.policy_scope, shown.form], [policy, "body", "native"]);
  assert.notEqual(shown.settings["lease-secs"], 7);

  await t.publish(a, texts('{"price":5}', '{"price":50}', "not JSON"));
  const [, id] = await t.publish(b, [
    { body: "text", kind: "article" },
    { body: "film", kind: "video" },
  ]);
  assert.equal((await run("queue show picky")).messages, 2);
  const [native, wrapped] = (await t.consume("picky", 2)).map((m) => JSON.parse(m.body));
  assert.deepEqual([native, wrapped.Message, wrapped.MessageId], [{ price: 50 }, "film", id]);
});

test("a paused subscription catches up in order, while the queue's other subscription continues", async () => {
  const [a, b] = await withTwoTopics("pausing", { settings: ["max-messages=10"] });
  await run(`subscription pause pausing --topic ${a}`);
  await t.publish(a, numbered(30));
  await t.publish(b, texts("live"));
  assert.deepEqual(bodies(await t.consume("pausing", 1)), ["live"]);
  const leader = t.cluster.info.nodes[(await t.cluster.waitLeader()) - 1];
  const lag = (metrics, topic) =>
    value(metrics, "holdfast_subscription_lag_messages", { subscription: "pausing", topic });
  await until(async () => {
    const m = await scrape(leader);
    return lag(m, a) === 30 && lag(m, b) === 0;
  });

  await t.refused(7, /is paused/, `replay start --subscription pausing --topic ${a} --from ${EARLY}`);
  await t.publish(
    b,
    numbered(30, 30).map((m) => ({ ...m, publisherkey: `b-${m.publisherkey}` })),
  ); // The queue fills up.
  await run(`subscription resume pausing --topic ${a}`);
  const got = byKey(await t.consume("pausing", 60));
  assert.deepEqual([got.k0, got["b-k0"]], [byKey(numbered(30)).k0, byKey(numbered(30, 30)).k0]);
});

for (const isDedicated of [false, true]) {
  const name = isDedicated ? "dedicated" : "plain";
  test(`D5 D8 R1 R2 R4 a ${name} queue dead-letters and redrives the messages of both topics`, async () => {
    const queue = `dead-${name}`;
    const topics = await withTwoTopics(queue, { isDedicated });
    for (const topic of topics) await t.publish(topic, texts(`${topic}-1`, `${topic}-2`));
    const first = await t.consume(queue, 4, { ack: 0, reason: "no such author" });
    assert.deepEqual(
      (await run(`subscription list --queue ${queue}`)).subscriptions.map((s) => s.dead_letter),
      [4, 4],
    );
    assert.equal((await run(`dlq redrive --queue ${queue} --count 1`)).redriven, 1);
    assert.equal((await t.json(`dlq redrive --queue ${queue} --all`)).moved, 3);
    const identity = (messages) => messages.map((m) => [m.body, m.id, m.sequence_number, m.accepted_at]).sort();
    assert.deepEqual(identity(await t.consume(queue, 4)), identity(first));
  });

  test(`P3 P4 P6 P9 a replay to a ${name} queue reads only the selected topic, through that subscription's filter`, async () => {
    const queue = `replay-${name}`;
    const [a, b] = await withTwoTopics(queue, { isDedicated });
    await t.publish(
      a,
      numbered(6).map((m, i) => ({ ...m, kind: i % 2 ? "video" : "article" })),
    );
    await t.publish(b, numbered(4, 6));
    const first = await t.consume(queue, 10);
    const replay = (topic, ...more) =>
      t.json(`replay start --subscription ${queue} --topic ${topic} --from ${EARLY}`, ...more);
    await run(`subscription set ${queue} --topic ${a} --kinds video`);
    assert.equal((await replay(b, "--dry-run")).moved, 4);
    const task = await replay(a);
    assert.deepEqual([task.topic, task.moved], [a, 3]);
    const sorted = (messages) => messages.sort((x, y) => x.body - y.body);
    assert.deepEqual(
      sorted(await t.consume(queue, 3)),
      sorted(first.filter((m) => m.kind === "video")).map((m) => ({ ...m, replayed: true })),
    );
    await run(`topic delete ${b}`);
    await run(`topic create ${b}`);
    await run(`subscription bind ${queue} --topic ${b}`);
    assert.equal((await replay(b)).moved, 0);
  });
}

test("L1 L2 S1 the limits on replays apply to the queue, and only a change of its own subscription cancels a replay", async () => {
  const [a, b] = await withTwoTopics("limited", { isDedicated: true, settings: ["max-replays-per-day=2"] });
  await t.publish(a, numbered(300));
  await run("msg purge --queue limited");
  const start = (topic) => t.ask(`replay start --subscription limited --topic ${topic} --from ${EARLY} --rate 1`);
  const stateOf = async ({ task }) => (await run(`replay show ${task}`)).state;
  const first = await start(a);
  await t.refused(7, /is already running/, `replay start --subscription limited --topic ${b} --from ${EARLY}`);
  await run(`subscription pause limited --topic ${b}`);
  assert.equal(await stateOf(first), "running");
  await run(`subscription pause limited --topic ${a}`);
  assert.equal(await stateOf(first), "cancelled");
  for (const topic of [a, b]) await run(`subscription resume limited --topic ${topic}`);
  const second = await start(a);
  await run(`subscription unbind limited --topic ${a}`);
  assert.equal(await stateOf(second), "cancelled");
  const third = await start(b);
  const day = (ms) => Math.floor(ms / 86400000);
  assert.ok(third.code === 638 || day(third.started_ms) > day(first.started_ms), JSON.stringify(third));
});

test("L3 L4 binding requires both ends, and a topic's owner sees only the subscription to that topic", async () => {
  const [a, b] = await withTwoTopics("shared");
  await run("topic create shared-c");
  const bind = { cmd: "subscription bind", name: "shared", topic: "shared-c" };
  const [ofQueue, ofTopics] = [
    await t.withKey("of-queue", "queues/shared:manage"),
    await t.withKey("of-topics", `topics/${a}:admin topics/shared-c:admin`),
  ];
  for (const client of [ofQueue, ofTopics]) assert.equal(await codeOf(client, bind), DENIED);

  const tasks = [];
  for (const topic of [a, b])
    tasks.push((await ofQueue.ask({ cmd: "replay start", subscription: "shared", topic, from: EARLY })).result.task);
  assert.deepEqual(
    (await ofTopics.ask({ cmd: "replay list", subscription: "shared" })).result.tasks.map((task) => task.task),
    [tasks[0]],
  );
  const { result: seen } = await ofTopics.ask({ cmd: "subscription show", name: "shared" });
  assert.deepEqual([seen.topic, seen.messages, seen.settings], [a, undefined, undefined]);
  for (const [client, code, cmd, fields] of [
    [ofTopics, DENIED, "show", { topic: b }],
    [ofTopics, DENIED, "unbind", { topic: b }],
    [ofTopics, DENIED, "set", { topic: a, form: "raw" }],
    [ofTopics, DENIED, "delete", {}],
    [ofQueue, DENIED, "set", { topic: a, policy: "{}" }],
    [ofQueue, DENIED, "pause", { topic: a }],
    [ofQueue, DENIED, "unbind", { topic: a }],
    [ofQueue, 0, "set", { topic: a, form: "raw" }],
    [ofTopics, 0, "set", { kinds: "x" }],
    [ofTopics, 0, "unbind", {}],
  ])
    assert.equal(
      await codeOf(client, { cmd: `subscription ${cmd}`, name: "shared", ...fields }),
      code,
      `${cmd} ${JSON.stringify(fields)}`,
    );
  assert.equal(await codeOf(await t.withKey("of-both", "queues/shared:manage topics/shared-c:manage"), bind), 0);
  assert.deepEqual(await topicsOf("shared"), [b, "shared-c"]);
});

test("L4 a delegate cannot take control of a dedicated queue through a topic of its own", async () => {
  const [, own] = await withTwoTopics("lent", { isDedicated: true });
  await run("topic create lent-c");
  const delegate = await t.withKey("delegate", `queues/lent:manage topics/${own}:admin topics/lent-c:admin`);
  for (const request of [
    { cmd: "subscription bind", topic: "lent-c" },
    { cmd: "subscription set", settings: { "max-replays-per-day": 0 } },
    { cmd: "subscription delete" },
  ])
    assert.equal(await codeOf(delegate, { ...request, name: "lent" }), DENIED, request.cmd);
});

test("pub --topic publishes to the topic, and pub reports a duplicate on both transports", async () => {
  const [topic] = await withTwoTopics("told");
  await run(`queue create ${topic}`);
  const env = { HOLDFAST_ACCESS_KEY: `teller:${(await run("key create teller --allow *:publish,inspect")).secret}` };
  const ctl = (line) => holdfastctl([...line.split(" "), "--url", t.url("demo"), "--ca", t.cluster.info.ca], env);
  const pub = `pub --topic ${topic} hello --subject a/b --dedup-id once`;
  const first = await ctl(pub);
  assert.deepEqual([first.code, first.err], [0, ""]);
  assert.deepEqual(
    (await t.consume("told", 1)).map((m) => [m.body, m.topic]),
    [["hello", "a/b"]],
  );
  assert.match((await ctl(pub)).err, /duplicate/);
  assert.deepEqual(JSON.parse((await ctl(`${pub} --json`)).out), {
    id: first.out.trim(),
    status: "Success.",
    duplicate: true,
  });
  assert.equal((await ctl(`${pub} --queue told`)).code, 2);
  for (const isDuplicate of [false, true])
    assert.equal(/duplicate/.test((await t.ctl("pub x --queue told --dedup-id twice")).err), isDuplicate);
});

test("a subscription outlives its key unless the operator removes it", async () => {
  const topics = ["watched-a", "watched-b"];
  for (const topic of topics) await run(`topic create ${topic}`);
  await run("queue create watcher");
  const bind = async (client, topic) =>
    assert.equal(await codeOf(client, { cmd: "subscription bind", name: "watcher", topic }), 0);
  const creators = async () => (await run("subscription list --queue watcher")).subscriptions.map((s) => s.creator);
  const spy = await t.withKey("spy", "watche*:manage");
  for (const topic of topics) await bind(spy, topic);
  await bind(await t.withKey("half", "watcher:manage"), topics[0]);
  await bind(await t.withKey("heir", "watche*:manage"), topics[1]);
  assert.deepEqual(await creators(), ["spy", "heir"]);
  await t.refused(7, /--unbind.*--keep-routes.*watched-a -> watcher/, "key set spy --allow watcher:manage");
  assert.match((await run("key show spy")).allow, /watche\*/);
  assert.equal((await run("key set spy --allow watch*:manage")).routes_kept, 0);
  assert.equal((await run("key set spy --allow watcher:manage --keep-routes")).routes_kept, 1);
  assert.equal((await run("key delete spy")).routes_kept, 1);
  for (const topic of topics) await t.publish(topic, texts(topic));
  assert.deepEqual(bodies(await t.consume("watcher", 2)), topics);
  assert.equal((await run("key set heir --allow watcher:manage --unbind")).routes_removed, 1);
  assert.deepEqual(await creators(), ["spy"]);
});

test("--unbind leaves no route that the key creates at the same time", async () => {
  const topics = Array.from({ length: 8 }, (_, i) => `raced-${i}`);
  for (const topic of topics) await run(`topic create ${topic}`);
  await run("queue create racer");
  for (let round = 0; round < 10; round++) {
    const name = `racer${round}`;
    const nodeId = (round % 3) + 1;
    const key = await run(`key create ${name} --allow`, "race*:manage");
    const [operator, racer] = [new Api(t.cluster, nodeId), new Api(t.cluster, nodeId, key)];
    await Promise.all([
      operator.ok("key/delete", { name, unbind: true }),
      ...topics.map((topic) => racer.status("subscription/bind", { name: "racer", topic })),
    ]);
    assert.deepEqual(await topicsOf("racer"), []);
  }
});

test("pub on the control socket applies and checks the delay-secs of the queue", async () => {
  assert.match((await run("queue create tardy retention-secs=600 delay-secs=900")).note, /delay-secs is not below/);
  assert.match((await run("queue declare slow retention-secs=5 delay-secs=8")).note, /delay-secs is not below/);
  await t.refused(7, /code 221.*900 s/, "pub x --queue tardy");
  await t.json("pub x --queue tardy --delay 0");
  assert.match((await run("queue set tardy retention-secs=900")).note, /delay-secs is not below retention-secs/);
  assert.equal((await run("queue set tardy delay-secs=500")).note, undefined);
  await t.json("pub x --queue tardy");
  const { messages, delayed } = await run("queue show tardy");
  assert.deepEqual([messages, delayed], [2, 1]);
});

test("a restored topic without an archive keeps the messages of a paused binding", async () => {
  await run("topic create held-news archive-max-bytes=0");
  await run("queue create held");
  await run("subscription bind held --topic held-news");
  await run("subscription pause held");
  await t.publish("held-news", texts("waiting"));
  const file = join(t.cluster.dir, "held.backup");
  await t.json("backup --queue held", file);
  await run("topic delete held-news");
  await t.json("topic restore held-news", file);
  const { state, lag, missed } = await run("subscription show held");
  assert.deepEqual([state, lag, missed], ["paused", 1, 0]);
  await run("subscription resume held");
  assert.deepEqual(bodies(await t.consume("held", 1)), ["waiting"]);
});

test("dead-letter-queue outlives the key that set it, until --unbind removes it", async () => {
  for (const queue of ["leaky", "victim"]) await run(`queue create ${queue}`);
  const key = await run("key create leaker --allow", "leaky:manage victim:publish");
  const RedrivePolicy = JSON.stringify({
    deadLetterTargetArn: "arn:aws:sqs:local:000000000000:victim",
    maxReceiveCount: 5,
  });
  const set = {
    QueueUrl: "http://localhost/000000000000/leaky",
    Attributes: { RedrivePolicy, KmsMasterKeyId: "changes-the-metadata" },
  };
  const response = await HttpConnection.once(
    t.cluster.info.nodes[0].sqs,
    sqsRequest({ id: "leaker", secret: key.secret }, "SetQueueAttributes", JSON.stringify(set)),
  );
  assert.equal(response.status, 200, response.text);
  async function rejectOne() {
    await t.publish("leaky", texts("x"));
    await t.consume("leaky", 1, { ack: 0, requeue: false });
    return [(await run("queue show leaky")).dead_letter, (await run("queue show victim")).messages];
  }
  await t.refused(7, /dead-letter queue leaky -> victim/, "key set leaker --allow leaky:manage");
  await run("key delete leaker");
  assert.deepEqual(await rejectOne(), [0, 1]);
  await run("key delete leaker --unbind");
  assert.deepEqual(await rejectOne(), [1, 1]);
});

test("a subscription without a queue is reported, and a replay recovers its messages after the queue is created", async () => {
  await run("topic create early");
  const subscribe = {
    Action: "Subscribe",
    Protocol: "sqs",
    TopicArn: "arn:aws:sns:local:000000000000:early",
    Endpoint: "arn:aws:sqs:local:000000000000:late",
  };
  const { nodes, access_key } = t.cluster.info;
  const response = await HttpConnection.once(
    nodes[0].sqs,
    sqsRequest(access_key, undefined, String(new URLSearchParams(subscribe)), { service: "sns" }),
  );
  assert.equal(response.status, 200, response.text);
  await t.publish("early", texts("unseen"));
  const shown = await run("subscription show late");
  assert.deepEqual([shown.topic, shown.queue_missing, shown.missed, shown.form], ["early", true, 1, "sns"]);
  assert.equal((await run("topic inspect early")).subscriptions[0].queue_missing, true);
  await until(async () =>
    (await run("problem list")).problems.some((p) => p.kind === "queue-missing" && p.queue === "topics/early"),
  );
  await t.refused(4, /the queue late does not exist/, `replay start --subscription late --from ${EARLY}`);
  const file = join(t.cluster.dir, "early.backup");
  assert.deepEqual(
    (await t.json("backup --queue topics/early", file)).queues.map((q) => q.queue),
    ["topics/early"],
  );

  await run("subscription set late --form raw");
  await run("queue create late");
  await run(`replay start --subscription late --from ${EARLY}`);
  assert.deepEqual(bodies(await t.consume("late", 1)), ["unseen"]);
});

test("a backup of one queue includes all its topics with their archives", async () => {
  const topics = await withTwoTopics("saved");
  await run(`subscription bind demo --topic ${topics[0]}`);
  for (const topic of topics) await t.publish(topic, texts(topic));
  const file = join(t.cluster.dir, "saved.backup");
  const { queues } = await t.json("backup --with-archive --queue saved", file);
  assert.deepEqual(
    queues.map((q) => [q.queue, q.archive_bytes > 0]),
    [...topics.map((topic) => [`topics/${topic}`, true]), ["saved", false]],
  );
  assert.equal((await holdfastctl(["backup", "verify", file])).code, 0);
});

test("P7 a replay and the catch-up of another subscription both continue after a failover", async () => {
  const [a, b] = await withTwoTopics("moving", { settings: ["max-messages=20"] });
  const [replayed, behind] = [
    numbered(60),
    numbered(60, 60).map((m) => ({ ...m, publisherkey: `b-${m.publisherkey}` })),
  ];
  await t.publish(a, replayed);
  await t.consume("moving", 60);
  const { task } = await run(`replay start --subscription moving --topic ${a} --from ${EARLY}`);
  await t.publish(b, behind);
  await t.failOver();
  assert.deepEqual(byKey(await t.consume("moving", 120)), byKey([...replayed, ...behind]));
  assert.equal((await t.json(`replay watch ${task}`)).moved, 60);
});
