// Tests the failover to a standby, and the rescue of the messages that only the old site has. The cases continue each other.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, renameSync, rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { ctl } from "../lib/ctl.mjs";
import { Cluster, printed, root, until } from "../lib/harness.mjs";
import { Topics, holdfastctl } from "../lib/subscriptions.mjs";

const [VOTER, STANDBY] = [1, 2];
const PAGED = 300; // So many messages do not fit in memory.
const t = new Topics();
const path = (...parts) => join(t.cluster.dir, ...parts);
const data = (id, ...parts) => path(`node${id}`, "data", ...parts);
const status = (id) => t.cluster.ctl(id, "cluster", "status");
const offline = (...args) => JSON.parse(printed("--json", ...args));
const bodies = (name, count, more) =>
  Array.from({ length: count }, (_, i) => ({ body: `${name}-${i}-`.padEnd(8000, "x"), ...more }));
const idsIn = async (queue, count) => (await t.consume(queue, count)).map(({ id }) => id);
const old = {}; // The ids of the messages that both sites have, by queue or topic.
const late = {}; // The ids of those that only the voter has.
let since, lateDead, lateDelayed;

before(async () => {
  t.cluster = await Cluster.up({ nodes: 1, set: { "drain-secs": 0, "resident-bytes": 1 << 20 } });
  t.cluster.info = JSON.parse(t.cluster.run("up", "--standby", "--json"));
  for (const queue of ["jobs", "failed", "timers"]) await t.json(`queue create ${queue}`);
  await t.pair("ledger");
  await t.json("subscription pause ledger");
  old.jobs = await t.publish("jobs", bodies("old", PAGED));
  old.topic = await t.publish("ledger-topic", bodies("old", 20));
  await until(() => readdirSync(data(STANDBY, "backlog")).length > 0);
  await t.json("queue tag jobs copied=yes"); // The standby's last change is then no publish.
  const { applied_index: index } = status(VOTER);
  await until(() => status(STANDBY).applied_index >= index);
});
after(() => t.cluster?.down());

test("neither a voter nor a standby with a connected voter takes over", async () => {
  await t.refused(7, /not a standby/, "cluster recover --yes");
  t.node = STANDBY - 1;
  await t.refused(7, /node 1 is a voter and is connected/, "cluster recover --yes");
  assert.equal(status(STANDBY).member, "standby");
});

test("a standby makes a backup without the leader", async () => {
  t.cluster.run("pause", String(VOTER));
  const backup = await t.json("backup", path("rehearsal")).finally(() => t.cluster.run("resume", String(VOTER)));
  assert.equal(backup.messages, PAGED);
  assert.ok(backup.queues.some(({ archive_bytes: bytes }) => bytes > 20 * 8000));
  assert.doesNotMatch(printed("audit", "--socket", t.cluster.info.nodes[0].socket), /backup/);
});

test("the question lists the messages whose files are missing, by queue and topic", async () => {
  t.cluster.run("stop", String(STANDBY));
  t.node = VOTER - 1;
  late.jobs = await t.publish("jobs", bodies("late", PAGED));
  late.topic = await t.publish("ledger-topic", bodies("late", 30));
  [lateDelayed] = await t.publish("timers", [{ body: "tomorrow", delay: 86400 }]);
  [lateDead] = await t.publish("failed", [{ body: "poison" }]);
  await t.json(`dlq move ${lateDead} --queue failed`);
  t.cluster.run("kill", String(VOTER));

  for (const store of ["backlog", "archive"]) renameSync(data(STANDBY, store), path(store));
  const { code, err } = await holdfastctl(["cluster", "recover", "--config", path("node2/holdfast.conf")]);
  assert.equal(code, 2);
  assert.match(
    err,
    /has the log up to 20\S+Z, but .*\n {2}queue jobs: \d+ messages in backlog\/.*\n {2}topic ledger-topic: 20 messages in archive\//,
  );

  const refused = await holdfastctl(["data", "backup", data(STANDBY), path("part")]);
  assert.match(refused.err, /queue jobs: .*\n.*topic ledger-topic: .* 20 messages\n.*--force/);
  assert.deepEqual([refused.code, existsSync(path("part"))], [1, false]);
  const lost = Number(/(\d+) messages/.exec(refused.err)[1]);
  assert.equal(offline("data", "backup", data(STANDBY), path("part"), "--force").messages, PAGED - lost);
  for (const store of ["backlog", "archive"]) renameSync(path(store), data(STANDBY, store));
});

test("a standby that has restarted without its site takes over in place", async () => {
  t.cluster.run("start", String(STANDBY));
  t.node = STANDBY - 1;
  const pid = t.cluster.pids()[STANDBY - 1];
  await t.refused(
    2,
    /This standby is complete as of 20\S+Z\. Later changes will be lost.*\. Continue\?/,
    "cluster recover",
  );
  since = (await t.json("cluster recover --yes")).complete_as_of;
  assert.deepEqual([status(STANDBY).serving, t.cluster.pids()[STANDBY - 1]], [true, pid]);
  assert.equal((await t.show("jobs")).messages, PAGED);
  assert.match((await t.ctl("audit")).out, /^\d{16} \S+ cluster\.recover by=user/m);
  const { cause } = await until(() =>
    t.cluster.ctl(STANDBY, "problems").problems.find((p) => p.kind === "possible-loss"),
  );
  assert.ok(cause.includes(since), cause);
});

test("the rescue returns exactly the messages that only the old site has", async () => {
  // A power cut takes what the files have gained since the snapshot, and the voter has never made one.
  cpSync(data(VOTER), path("disk"), { recursive: true, filter: (file) => !/\/(backlog|archive)$/.test(file) });
  offline("data", "backup", path("disk"), path("old"));
  const restore = async (noun, name) =>
    (await t.json(`${noun} restore ${name} ${path("old")} --as ${name}-late --since ${since}`)).messages;
  for (const [queue, count] of Object.entries({ jobs: PAGED, ledger: 30, timers: 1, failed: 1 })) {
    assert.equal(await restore("queue", queue), count);
    if (queue === "failed") await t.json("dlq redrive failed-late --all");
    await t.json(`msg move ${queue}-late --to ${queue}`);
  }
  assert.deepEqual(await idsIn("jobs", 2 * PAGED), [...old.jobs, ...late.jobs]);
  assert.deepEqual(await idsIn("failed", 1), [lateDead]);
  assert.equal((await t.show("timers")).delayed, 1);
  await t.json(`msg get timers ${lateDelayed}`);
  await t.json("subscription resume ledger");
  assert.deepEqual((await idsIn("ledger", 50)).sort(), [...old.topic, ...late.topic]);

  assert.equal(await restore("topic", "ledger-topic"), 30);
  await t.json("subscription create again --topic ledger-topic-late --from", since);
  assert.deepEqual(await idsIn("again", 30), late.topic);
});

test("a backup file can have the name of the verb of data backup", () => {
  assert.equal(ctl(["backup", "backup", "--socket", t.cluster.info.nodes[STANDBY - 1].socket]).status, 0);
});

test("a quarantine is backed up with the files of its data directory", () => {
  const quarantine = data(STANDBY, "quarantine-20270109T120000Z");
  t.cluster.run("stop", String(STANDBY));
  mkdirSync(quarantine);
  for (const name of ["log", "snapshots", "boot", "meta-1", "meta-2"])
    cpSync(data(STANDBY, name), join(quarantine, name), { recursive: true });
  const { queues } = offline("data", "backup", quarantine, path("quarantined"));
  assert.ok(queues.find(({ queue }) => queue.endsWith("ledger-topic")).archive_bytes > 20 * 8000);
  rmSync(quarantine, { recursive: true });
  t.cluster.run("start", String(STANDBY));
});

test("the replaced voter records its split", async () => {
  await t.cluster.command("start", String(VOTER)).catch(() => {}); // It stops a node that is split.
  await until(() => readdirSync(data(VOTER)).some((name) => name.startsWith("split-")));
  for (const id of [STANDBY, VOTER]) await t.cluster.command("kill", String(id)).catch(() => {});
  await assert.rejects(t.cluster.command("start", String(VOTER)), /has split/);
});

test("the data directories of the releases are backed up with all their messages", () => {
  for (const name of ["fb7bd1db0/data", "a4eb0e1b2/data", "fdb1b3e98/node1"]) {
    const fixture = join(root, "tests/fixtures", name);
    const { contents } = JSON.parse(readFileSync(join(fixture, "../expected.json"), "utf8"));
    rmSync(path("data"), { recursive: true, force: true });
    execFileSync("tar", ["-xzf", `${fixture}.tar.gz`, "--no-same-owner", "-C", path()]);
    const { queues } = offline("data", "backup", path("data"), path("released"), "--yes");
    for (const [queue, { messages }] of Object.entries(contents.queues))
      assert.equal(queues.find((q) => q.queue === queue)?.messages, messages, `${name}: ${queue}`);
  }
});
