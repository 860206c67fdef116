// Tests replays, and subscriptions that catch up from the archive. A prefix such as P2 in a test name is the id of the
// requirement that it checks.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { root, until } from "../lib/harness.mjs";
import { byKey, EARLY, numbered, Topics } from "../lib/subscriptions.mjs";

let t;
let news; // The messages as they were first delivered, with strictly increasing timestamps.

const replay = (name, ...more) => t.json(`replay start --subscription ${name} --from ${EARLY}`, ...more);
const timeOf = (m) => new Date(m.accepted_at).toISOString();
const bodies = (messages) => messages.map((m) => m.body).sort();

before(
  async () => {
    t = await Topics.up(3);
    await t.pair("p");
    for (news = []; news.length < 6;) {
      await t.publish("p-topic", [{ ...numbered(1, news.length)[0], kind: news.length % 2 ? "video" : "article" }]);
      news.push(...(await t.consume("p", 1)));
    }
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

test("P2 a time range includes its start and excludes its end", async () => {
  assert.equal(
    (await t.json(`replay start --subscription p --from ${timeOf(news[1])} --to ${timeOf(news[4])}`)).moved,
    3,
  );
  assert.deepEqual(bodies(await t.consume("p", 3)), ["1", "2", "3"]);
});

test("P2 the error for an invalid range describes the archive's contents", async () => {
  await t.refused(
    7,
    /in the future: topic p-topic has 6 messages from \S+Z up to now/,
    "replay start --subscription p --from 2999-01-01T00:00Z",
  );
  await t.refused(7, /after its end/, "replay start --subscription p --from now --to", "1h ago");
  await t.json(`topic set ${await t.pair("p2")} archive-max-bytes=0`);
  await t.publish("p2-topic", numbered(1));
  for (const line of ["replay start --subscription p2", "subscription create late --topic p2-topic"])
    await t.refused(7, /before the start of the archive: topic p2-topic has 0 messages/, line, "--from", "1h ago");
});

test("P3 a replay reaches only its subscription, through the current filter", async () => {
  await t.json("subscription create p3 --topic p-topic --kinds article");
  await t.json("subscription set p3 --kinds video");
  assert.equal((await replay("p3")).moved, 3);
  assert.deepEqual(bodies(await t.consume("p3", 3)), ["1", "3", "5"]);
  assert.equal((await t.show("p")).messages, 0);
});

test("P4 replayed messages are unchanged, marked as replayed and ordered within each key", async () => {
  await replay("p");
  const got = await t.consume("p", 6);
  assert.deepEqual(byKey(got), byKey(news));
  assert.deepEqual(
    got.sort((a, b) => a.body - b.body),
    news.map((m) => ({ ...m, replayed: true })),
  );
});

test("P9 a dry run reports the count and duration, and delivers nothing", async () => {
  const dry = await replay("p", "--dry-run", "--rate", "1");
  assert.deepEqual(
    [dry.state, dry.moved, dry.estimate_ms],
    ["finished", 6, Math.max(6000, dry.ended_ms - dry.started_ms)],
  );
  assert.match(
    (await t.ctl(`replay start p --from ${EARLY} --key k1 --dry-run`)).out,
    /2 messages would be replayed to p, .* at least [\d.]+ s/,
  );
  const one = await t.ctl(`replay start p --from ${timeOf(news[1])} --to ${timeOf(news[2])} --dry-run`);
  assert.match(one.out, /: 1 message would be replayed/);
  assert.equal((await t.show("p")).messages, 0);
});

test("P5 a replay waits at 10,000 messages, and new ones arrive meanwhile", async () => {
  await t.publish(await t.pair("p5"), numbered(10050));
  await t.json("msg purge --queue p5 --yes");
  const { task: run } = await replay("p5", "--no-wait");
  await until(async () => (await t.show("p5")).messages >= 10000);
  await t.publish("p5-topic", numbered(1));
  const {
    messages,
    replay: { state, moved },
  } = await t.show("p5");
  assert.deepEqual([messages, state, moved], [10001, "running", 10000]);
  await until(async () => /subscription is full/.test((await t.json(`replay show ${run}`)).waits_for));
  await t.json("msg purge --queue p5 --yes");
  assert.equal((await t.json(`replay watch ${run}`)).moved, 10050);
});

test("P6 nothing comes from an earlier topic of the same name", async () => {
  await t.publish(await t.pair("p6"), numbered(3));
  await t.json("subscription delete p6 --yes");
  await t.json("topic delete p6-topic --yes");
  await t.publish(await t.pair("p6"), [{ body: "new" }]);
  await t.consume("p6", 1);
  assert.equal((await replay("p6")).moved, 1);
  assert.deepEqual(bodies(await t.consume("p6", 1)), ["new"]);
});

test("a subscription that was full, paused or made with --from catches up in order while new messages arrive", async () => {
  const topic = await t.pair("full", "max-messages=10");
  await t.json(`subscription create paused --topic ${topic}`);
  await t.json("subscription pause paused");
  await t.publish(topic, numbered(40));
  const states = async () =>
    (await t.json(`subscription list --topic ${topic}`)).subscriptions.map(
      (s) => `${s.state} ${s.messages} ${s.lag} ${s.missed}`,
    );
  assert.deepEqual(await states(), ["behind 10 30 0", "paused 0 40 0"]);
  const [, ...all] = await Promise.all([
    (async () => {
      for (let i = 40; i < 90; i += 5) await t.publish(topic, numbered(5, i));
    })(),
    t.consume("full", 90),
    t.json("subscription resume paused").then(() => t.consume("paused", 90)),
    t.json(`subscription create from --topic ${topic} --from`, "1h ago").then(() => t.consume("from", 90)),
  ]);
  for (const got of all) assert.deepEqual([byKey(got), got.some((m) => m.replayed)], [byKey(numbered(90)), false]);
  await until(async () => (await states()).every((state) => state === "live 0 0 0"));

  await t.json(`subscription create middle --topic p-topic --from ${timeOf(news[4])}`);
  assert.deepEqual(bodies(await t.consume("middle", 2)), ["4", "5"]);
});

/** Runs the commands in a section of a man page and compares their output with the page, where "..." matches
 * anything. */
async function follow(text) {
  for (const [, line, shown] of text.replaceAll("\\e\n", "").matchAll(/^# holdfastctl (.*)\n((?:[^#.].*\n)*)/gm)) {
    const words = line.match(/'[^']*'|\S+/g).map((word) => word.replaceAll("'", ""));
    if (shown === "") await t.json(...words);
    else assert.match((await t.ctl(...words)).out, new RegExp(`^${shown.replaceAll("...", ".*")}$`));
  }
}

test("the recovery example in holdfast-topics(7) works as documented", async () => {
  const [setup, dayAfter] = readFileSync(join(root, "man", "holdfast-topics.7"), "utf8").split(
    ".Ss Recovering from a consumer bug",
  );
  await follow(setup);
  const articles = numbered(40).map((m) => ({ ...m, kind: "article" }));
  await t.publish("news", articles.slice(0, 12));
  await t.consume("cms", 12, { ack: 0 });
  await t.publish("news", [...articles.slice(12), { body: "clip", kind: "video" }]);
  await Promise.all([t.consume("cms", 28), t.consume("app", 41)]);
  const [redelivered] = await Promise.all([t.consume("cms", 12 + 40), follow(dayAfter)]);
  assert.deepEqual(byKey(redelivered.filter((m) => m.replayed)), byKey(articles));
  assert.equal((await t.show("app")).messages, 0);
});

test("P7 a replay continues from its position after a failover", async () => {
  await t.publish(await t.pair("p7"), numbered(90));
  await t.json("msg purge --queue p7 --yes");
  await t.json("subscription set p7 max-messages=40"); // This limit stalls the replay halfway.
  const { task: run } = await replay("p7", "--no-wait");
  await until(async () => (await t.json(`replay show ${run}`)).moved > 0);
  await t.failOver();
  assert.equal((await t.json(`replay show ${run}`)).state, "running");
  assert.deepEqual(byKey(await t.consume("p7", 90)), byKey(numbered(90)));
  assert.equal((await t.json(`replay watch ${run}`)).moved, 90);
});
