// Tests the notes about settings that do not do what their names suggest, and the word "unlimited".
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Topics } from "../lib/subscriptions.mjs";

let t;
let queues = 0;

before(async () => {
  t = await Topics.up(1);
  await t.json("queue create failed");
  await t.json("topic create news");
});
after(() => t?.cluster.down());

const pairs = (settings) => Object.fromEntries(settings.split(" ").map((setting) => setting.split("=")));

/** Applies a definitions file, and returns the standard error. */
async function apply(content) {
  const path = join(t.cluster.dir, "definitions.json");
  writeFileSync(path, JSON.stringify(content));
  const { code, err } = await t.ctl("definitions apply", path);
  assert.equal(code, 0, err);
  return err;
}

/** Each row has the settings, their note, and the change that gives them an effect. */
const NOTED = [
  [
    "dead-letter-queue=failed dlq-retention-secs=2",
    /dlq-retention-secs .*dead-letter-queue: set retention-secs on that queue/,
    "dead-letter-queue=",
  ],
  ["max-messages=2 on-overflow=drop-head", /on-overflow .*max-messages .*: set max-length/, "max-length=1"],
  ["max-messages=2 max-length=2 on-overflow=drop-head", /max-length .*: set max-messages above/, "max-messages=3"],
  [
    "max-messages-memory=1MiB max-length-bytes=2MiB",
    /max-length-bytes .*: set max-messages-memory above/,
    "max-length-bytes=1000",
  ],
  ["delivery-burst=5", /delivery-burst has no effect .* delivery-rate=/, "delivery-rate=1/s"],
  [
    "delivery-rate=1/s key-delivery-burst=5",
    /key-delivery-burst has no effect .* key-delivery-rate=/,
    "key-delivery-rate=1/s",
  ],
  ["key-limit=3", /key-limit has no effect .*: set key-mode=auto/, "key-mode=auto"],
  ["key-limit=1", /key-limit has no effect .*: set key-mode=auto/, "key-mode=ordered"],
  ["exhaust-on=delivery", /exhaust-on has no effect .*: set max-deliveries/, "max-deliveries=3"],
  [
    "on-exhausted=dead max-deliveries=unlimited",
    /on-exhausted has no effect .*: set max-deliveries/,
    "max-deliveries=auto",
  ],
  [
    "retry-delay-secs=5 max-deliveries=1",
    /retry-delay-secs has no effect .*: raise max-deliveries/,
    "max-deliveries=2",
  ],
  [
    "retry-delay-secs=60 retry-delay-max-secs=10",
    /retry-delay-max-secs has no effect .*: lower retry-delay-secs/,
    "retry-delay-secs=10",
  ],
  [
    "dead-letter-queue=failed on-reject=discard on-exhausted=discard",
    /dead-letter-queue receives no .*: set on-reject=dead/,
    "on-reject=dead",
  ],
  [
    "dlq-retention-secs=7d on-reject=discard on-exhausted=discard",
    /dlq-retention-secs keeps no .*: set on-reject=dead/,
    "on-reject=dead",
  ],
  [
    "default-durability=0 content-dedup=yes",
    /default-durability=0 means 1 with content-dedup=yes.*: set content-dedup=no/,
    "content-dedup=no",
  ],
  ...["dead-letter-queue=failed", "dlq-retention-secs=7d", "on-exhausted=dead", "on-reject=dead"].map((setting) => [
    `default-durability=0 ${setting}`,
    new RegExp(`${setting.split("=")[0]} has no effect .* default-durability=0.*: set default-durability=2`),
    "default-durability=1",
  ]),
  ["delay-secs=9 retention-secs=9", /delay-secs is not below retention-secs/, "retention-secs=unlimited"],
  [
    "message-ttl-ms=0",
    /message-ttl-ms=0 expires each message at once .* message-ttl-ms=unlimited/,
    "message-ttl-ms=unlimited",
  ],
  ["max-length=0", /max-length=0 lets no message wait.* max-length=unlimited/, "max-length=unlimited"],
  ["max-length-bytes=0", /max-length-bytes=0 lets no message wait.*=unlimited/, "max-length-bytes=unlimited"],
  ["max-priority=0", /max-priority=0 ignores .*=unlimited/, "max-priority=unlimited"],
  ["lease-secs=0", /lease-secs=0 lets other .* again at once/, "lease-secs=1"],
];

for (const [settings, note, remedy] of NOTED)
  test(`${settings} is stored with a note, and ${remedy} gets none`, async () => {
    const name = `q${++queues}`;
    assert.match((await t.ctl(`queue create ${name} ${settings}`)).out, note);
    assert.match((await t.ask(`queue declare ${name}-declared ${settings}`)).note, note);
    await t.ask(`queue declare ${name}-set`);
    assert.match((await t.ask(`queue set ${name}-set ${settings}`)).note, note);
    const file = { queues: { [`${name}-file`]: { settings: pairs(settings) } } };
    assert.match(await apply(file), note);
    assert.doesNotMatch(await apply(file), note, "an unchanged definition sets nothing");
    const stored = async (queue) => (await t.ask(`queue show ${queue}`)).settings;
    assert.deepEqual(await stored(`${name}-file`), await stored(name));
    assert.equal((await t.ask(`queue set ${name} wait-secs=1`)).note, undefined, "another setting gets no note");
    assert.equal((await t.ask(`queue set ${name} ${remedy}`)).note, undefined);
  });

test("a change that takes away the effect of another setting gets its note", async () => {
  const settings = "dlq-retention-secs=7d delivery-rate=1/s delivery-burst=5";
  assert.equal((await t.ask(`queue declare later ${settings}`)).note, undefined);
  const { note } = await t.ask("queue set later dead-letter-queue=failed delivery-rate=unlimited");
  assert.match(note, /^delivery-burst .*\ndlq-retention-secs .*$/);
  await apply({ queues: { filed: { settings: pairs(settings) } } });
  const planned = { settings: pairs("dlq-retention-secs=7d delivery-burst=5 dead-letter-queue=planned") };
  assert.match(
    await apply({ queues: { filed: planned, planned: {} } }),
    /queues\.filed: delivery-burst .*\n.*queues\.filed: dlq-retention-secs /,
  );
});

test("dlq-retention-secs gets a note wherever the failed messages escape it, and none on a subscription", async () => {
  await t.ask("queue declare target");
  await t.ask("queue declare source dead-letter-queue=target");
  assert.match((await t.ask("queue set target dlq-retention-secs=1d")).note, /: set retention-secs$/);
  assert.match((await t.ask("queue set target delete-unused-secs=1d")).note, /^delete-unused-secs has no effect/);
  await t.json("queue delete target --yes");
  assert.equal((await t.ask("queue set source dlq-retention-secs=1d")).note, undefined);
  const declared = (name, args) => ({
    queues: {
      [name]: { declaration: { name, durable: true, arguments: args }, settings: { "dlq-retention-secs": 9 } },
    },
  });
  assert.match(await apply(declared("classic", {})), /keeps no rejected message.*: set on-reject=dead/);
  assert.match(
    await apply(declared("forwarding", { "x-dead-letter-exchange": "" })),
    /dead-letter exchange has forwarded/,
  );
  assert.equal((await t.json("subscription create cms --topic news dlq-retention-secs=2")).note, undefined);
  assert.equal((await t.json("subscription set cms dlq-retention-secs=3")).note, undefined);
  assert.equal((await t.show("cms.dlq")).settings["retention-secs"], 3);
  assert.match((await t.json("subscription set cms content-dedup=yes")).note, /set content-dedup on the topic/);
});

test("a topic's default-durability=0 means 1 whatever content-dedup is", async () => {
  const note = /^default-durability=0 means 1 in a topic[^\n]*$/;
  assert.match((await t.json("topic create brief default-durability=0")).note, note);
  assert.match((await t.json("topic create unique default-durability=0 content-dedup=yes")).note, note);
});

test("a topic without an archive gets notes", async () => {
  assert.match(
    (await t.json("topic create bare archive-max-bytes=0")).note,
    /^archive-max-bytes=0 turns the archive off.*$/,
  );
  assert.match((await t.json("topic set bare archive-days=30")).note, /^archive-days .*archive-max-bytes=0/);
  assert.equal((await t.json("topic set bare archive-max-bytes=1GiB")).note, undefined);
});

test("unlimited is stored as 0 where 0 sets no limit, and refused where 0 means something else", async () => {
  await t.json("subscription create open --topic news");
  const common = ["retention-secs", "dlq-retention-secs", "consumer-timeout-secs", "ack-timeout-secs"];
  for (const [name, settings] of [
    ["demo", [...common, "delete-unused-secs"]],
    ["open", [...common, "max-replays-per-day", "max-redrives-per-day"]],
  ])
    for (const setting of settings) {
      await t.ask(`queue set ${name} ${setting}=100`);
      await t.ask(`queue set ${name} ${setting}=unlimited`);
      assert.equal((await t.ask(`queue show ${name}`)).settings[setting], 0, setting);
    }
  await t.refused(2, /'forever' is not .* or 'unlimited'/, "queue set demo retention-secs=forever");
  for (const setting of ["delay-secs", "lease-secs", "delivery-burst"])
    await t.refused(2, /'unlimited' is not/, `queue set demo ${setting}=unlimited`);
  await t.refused(2, /'unlimited' is not/, "topic set news archive-max-bytes=unlimited");
});

test("a dead-letter-queue gets a note if that queue has dlq-retention-secs in place of retention-secs", async () => {
  const note = /dead-letter-queue names a queue whose dlq-retention-secs .*: set retention-secs on that queue/;
  await t.ask("queue declare week dlq-retention-secs=7d");
  assert.match((await t.ask("queue declare weekly dead-letter-queue=week")).note, note);
  const queues = {
    day: { settings: pairs("dlq-retention-secs=1d") },
    daily: { settings: pairs("dead-letter-queue=day") },
  };
  assert.match(await apply({ queues }), note);
  assert.equal((await t.ask("queue set week retention-secs=7d")).note, undefined);
  assert.equal((await t.ask("queue set weekly dead-letter-queue=week")).note, undefined);
});
