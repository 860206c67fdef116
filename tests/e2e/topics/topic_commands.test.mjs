// Tests the topic and subscription commands and their permissions, on the control socket and on the admin port.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest } from "../lib/sqs_smq.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

const DENIED = 660;
const INVALID = "HTTP 400"; // A usage error has no code.
let t;

async function key(name, rules) {
  return { username: name, password: (await t.json(`key create ${name} --allow`, rules)).secret };
}

/** Sends the request of each [code, request] row and asserts its code, where 0 means success. */
async function expect(client, rows) {
  for (const [code, request] of rows) {
    const reply = await client.ask(request);
    assert.equal(reply.code ?? 0, code, JSON.stringify([request, reply]));
  }
}

before(
  async () => {
    t = await Topics.up(1);
    await t.json("topic create news archive-days=30");
    await t.json("subscription create cms --topic news --kinds article,video --prefix news/ max-replays-per-day=9");
    await t.json("subscription create app --topic news");
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

test("queues, topics and subscriptions are listed with their kind and their applicable settings", async () => {
  await t.publish("news", numbered(2));
  const { queues } = await t.json("queue list");
  const has = (q) =>
    ["archive-days", "max-replays-per-day", "lease-secs", "dead-letter-queue"].filter((s) => s in q.settings).join(" ");
  assert.deepEqual(
    queues.slice(-4).map((q) => [q.queue, q.kind, has(q)]),
    [
      ["cms", "subscription", "max-replays-per-day lease-secs"],
      ["cms.dlq", "dlq", "lease-secs"],
      ["demo", "queue", "lease-secs dead-letter-queue"],
      ["topics/news", "topic", "archive-days"],
    ],
  );
  assert.match((await t.ctl("topic list")).out, /^news +2 +2 +2 /m);
  assert.match((await t.ctl("topic show news")).out, /archive: 2 messages[^]*archive-days +30/);
  assert.match((await t.ctl("subscription list --topic news")).out, /^app +news +live +2 .*\ncms +news +live +0 /m);
  assert.match(
    (await t.ctl("subscription show cms")).out,
    /After 5 deliveries[^]*kinds article,video, prefix news\/\n  live: lag 0, missed 0[^]*max-replays-per-day +9/,
  );
});

test("an invalid command fails with an explanation and changes nothing", async () => {
  const all = async () => [
    (await t.json("queue list")).queues.map((q) => q.settings),
    await t.json("subscription list"),
  ];
  const was = await all();
  for (const row of [
    [5, /a topic named 'news' already exists/, "topic create news"],
    [2, /lease-secs does not apply to a topic/, "topic create t lease-secs=5"],
    [2, /archive-days does not apply to a queue/, "queue set demo archive-days=5"],
    [2, /dead-letter-queue does not apply to a subscription/, "queue set cms dead-letter-queue=demo"],
    [7, /is a topic/, "queue set demo dead-letter-queue=news"],
    [2, /requires --topic NAME/, "subscription create s"],
    [4, /no topic 'demo': that name belongs to a queue/, "subscription create s --topic demo"],
    [2, /1 to 116 characters/, `subscription create ${"s".repeat(117)} --topic news`],
    [2, /each kind must have 1 to 64/, "subscription set cms lease-secs=7 --kinds a,,b"],
    [7, /key-mode can be changed only/, "subscription set app key-mode=none --kinds a"],
    [4, /no subscription 'news'/, "subscription delete news --yes"],
    [7, /delete the subscription instead/, "queue delete cms.dlq --yes"],
    [2, /requires --from/, "replay start --subscription cms"],
    [2, /invalid time.* with a zone/, "replay start --subscription cms --from 2026-11-09T10:00"],
  ])
    await t.refused(...row);
  assert.deepEqual(await all(), was);
});

test("a key creates and deletes the topics and subscriptions that its rules cover", async () => {
  const c = await t.withKey("maker", "news*:admin");
  const { result: topic } = await c.ask({ cmd: "topic create", name: "news2" });
  const settings = { "lease-secs": 9, "key-mode": "fair" };
  await expect(c, [[0, { cmd: "subscription create", settings, topic: "news2", kinds: "a", name: "news2-a" }]]);
  const { result: shown } = await c.ask({ cmd: "subscription show", name: "news2-a" });
  assert.deepEqual(shown, await t.json("subscription show news2-a"));
  assert.deepEqual([shown.kinds, shown.settings["key-mode"]], ["a", "fair"]);
  assert.equal((await t.client("news2", "publisher", topic.logins.publisher)).loginReply.status, "Success.");
  await expect(c, [
    [DENIED, { cmd: "topic create", name: "other" }],
    [0, { cmd: "subscription delete", name: "news2-a" }],
    [0, { cmd: "topic delete", name: "news2" }],
    [630, { cmd: "topic show", name: "news2" }],
  ]);
});

test("a connection to a queue rejects every two-word command in its turn, and names the admin port", async () => {
  const names = (await t.ask("command list")).commands.map((usage) => usage.split(" ", 2).join(" "));
  for (const login of [{}, await key("everything", "*:admin,manage")]) {
    const c = await t.client("cms", "admin", login);
    for (const cmd of [...names, "getcfg"]) c.send({ cmd, name: "cms", context: cmd });
    for (const cmd of names) {
      const { context, code, reason } = await c.reply();
      assert.deepEqual([context, code], [cmd, 400]);
      assert.match(reason, /admin port/);
    }
    assert.equal((await c.reply()).status, "Success.");
    assert.equal((await c.ask({ cmd: "nothing" })).reason, "Invalid command (cmd).");
    await expect(c, [[101, { cmd: "topic list", context: {} }]]);
  }
});

test("a request with an invalid field is rejected", async () => {
  const c = await t.withKey("root", "*:admin,manage");
  const many = Object.fromEntries(Array.from({ length: 64 }, (_, i) => [`s${i}`, 1]));
  await expect(c, [
    ...[
      { dryrun: true },
      { "dry-run": "yes" },
      { to: true },
      { to: null },
      { rate: -1 },
      { key: "" },
      { key: "a\0b" },
      { key: "\ud800" },
      { "\ud800": 1 },
      { kinds: "a" },
      { name: "app" },
      { name: "--dry-run" },
      { from: "é".repeat(999) },
      { from: ["now"] },
    ].map((wrong) => [INVALID, { cmd: "replay start", subscription: "cms", from: "1h ago", ...wrong }]),
    ...[{}, [], many, { "lease-secs": {} }, { "lease-secs": 1e30 }].map((settings) => [
      INVALID,
      { cmd: "subscription set", name: "cms", settings },
    ]),
    [631, { cmd: "subscription show", name: "é".repeat(999) }],
  ]);
  assert.deepEqual((await t.json("task list")).tasks, []);
});

test("an access key logs in as an administrator with its own permissions, until it is deleted", async () => {
  const { login: reader, ask } = await t.withKey("reader", "app:inspect");
  const code = async (...args) => (await t.client(...args)).loginReply.code;
  assert.deepEqual(
    [
      await code("cms", "admin", reader),
      await code("app", "publisher", reader),
      await code("app", "admin", { ...reader, password: reader.password.slice(0, -1) }),
    ],
    [DENIED, DENIED, 107],
  );
  assert.equal(await code("app.dlq", "admin", reader), undefined);
  const c = await t.client("app", "admin", reader);
  await expect(c, [
    [0, { cmd: "getmsgs", after: "", count: 1 }],
    [DENIED, { cmd: "purge", state: "all", count: 1 }],
    [DENIED, { cmd: "addmsg", body: "x" }],
    [DENIED, { cmd: "setcfg", "max-ws-msg-len": 2048 }],
  ]);
  await expect({ ask }, [[DENIED, { cmd: "subscription set", name: "app", settings: { "lease-secs": 1 } }]]);
  await t.json("key rotate reader --keep 600 --yes");
  await expect(c, [[0, { cmd: "getcfg" }]]);
  await t.json("key delete reader --yes");
  await key("reader", "*:manage");
  assert.equal(await c.closed, 1006);
});

test("L4 a subscription's administrator cannot override the topic's owner or see other subscriptions", async () => {
  for (const c of [await t.withKey("vendor", "cms:manage"), await t.withKey("wider", "cms:publish,inspect,manage")]) {
    await expect(c, [
      [0, { cmd: "subscription set", name: "cms", settings: { "lease-secs": 90 } }],
      ...[
        { kinds: "" },
        { prefix: "", settings: { "lease-secs": 1 } },
        { settings: { "lease-secs": 1, "max-replays-per-day": 0 } },
        { settings: { "max-redrives-per-day": 0 } },
        { settings: { "max-messages": 999999 } },
      ].map((more) => [DENIED, { cmd: "subscription set", name: "cms", ...more }]),
      ...["pause", "resume", "delete"].map((verb) => [DENIED, { cmd: `subscription ${verb}`, name: "cms" }]),
      ...["app", "absent"].map((name) => [DENIED, { cmd: "subscription show", name }]),
      [DENIED, { cmd: "replay start", subscription: "app", from: "1h ago" }],
      [DENIED, { cmd: "topic set", name: "news", settings: { "archive-days": 1 } }],
    ]);
    assert.deepEqual(
      (await c.ask({ cmd: "subscription list" })).result.subscriptions.map((s) => s.subscription),
      ["cms"],
    );
    assert.deepEqual((await c.ask({ cmd: "topic list" })).result.topics, []);
  }
  const c = await t.withKey("vendor-admin", "cms*:admin,manage");
  await expect(c, [[DENIED, { cmd: "subscription create", name: "cms2", topic: "news" }]]);
  const { kinds, prefix, settings } = await t.show("cms");
  assert.deepEqual(
    [kinds, prefix, settings["lease-secs"], settings["max-replays-per-day"]],
    ["article,video", "news/", 90, 9],
  );
});

test("holdfastctl prints the same output for a topic's manager and for the operator", async () => {
  const { ctl: remote } = await t.withKey("editor", "topics/news:publish,inspect,manage");
  for (const line of [
    "subscription list",
    "subscription show app",
    "topic set news dedup-window-secs=300 --json",
    "topic set news archive-days=0",
    "subscription set cms --kinds , --json",
  ])
    assert.deepEqual(await remote(line), await t.ctl(line));
  assert.equal((await remote("topic delete news --yes")).code, 8);
});

test("confirmed commands survive a client disconnect and a node stop during other commands", async () => {
  const { ask, login } = await t.withKey("hasty", "*:admin");
  const headers = { authorization: `Bearer ${login.username}:${login.password}` };
  const gone = await HttpConnection.open(t.cluster.info.nodes[0].admin, { ca: t.cluster.ca });
  gone.socket.write(httpRequest("POST", "/v1/topic/create", headers, '{"name":"gone"}'), () => gone.drop());
  const replies = Array.from({ length: 8 }, (_, i) =>
    ask({ cmd: "topic create", name: `hasty${i}` }).catch(() => ({})),
  );
  assert.ok((await Promise.race(replies)).result);
  await t.cluster.command("stop", "1");
  const confirmed = (await Promise.all(replies)).filter((reply) => reply.result);
  await t.cluster.command("start", "1");
  for (const { result } of confirmed) await until(() => t.json(`topic show ${result.queue}`));
});
