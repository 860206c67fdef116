// Tests the files of the trash in backups, in the offline commands and after their loss, and that the trash catches what
// expires when an old backup is restored.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { skip, startWithClock } from "../lib/clocks.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";

const ALL = [1, 2, 3];
const COUNT = 100;
const DAY_SECS = 86400;
const t = new Topics();
const path = (...names) => join(t.cluster.dir, ...names);
const config = (id) => path(`node${id}`, "holdfast.conf");
const data = (id, ...names) => path(`node${id}`, "data", ...names);
const files = (id) => readdirSync(data(id, "backlog")).sort();
const offline = async (...args) => JSON.parse((await holdfastctl([...args, "--json"])).out);
const binsOf = async (name) => (await t.json(`trash list ${name}`)).bins;
const ids = {};

async function fill(name, ...settings) {
  await t.json(`queue create ${name}`, ...settings);
  ids[name] = await t.publish(name, Array(COUNT).fill({ body: `body of ${name}`.padEnd(2000) }));
  await until(async () => (await t.show(name)).paged_messages > COUNT / 2);
}

async function start(nodes = ALL) {
  await Promise.all(nodes.map((id) => t.cluster.command("start", String(id))));
  t.node = (await t.cluster.waitLeader()) - 1;
  await until(() => t.json("queue list"));
}

function restore(file, token) {
  t.cluster.run("down");
  for (const { id } of t.cluster.info.nodes) {
    writeFileSync(
      config(id),
      readFileSync(config(id), "utf8").replace(/^cluster-token = .*/m, `cluster-token = ${token}`),
    );
    rmSync(data(id), { recursive: true });
    printed("restore", file, "--config", config(id));
  }
}

async function expectReturn(name) {
  assert.equal((await t.json(`trash restore ${name} --all`)).moved, COUNT);
  assert.deepEqual(
    (await t.consume(name, COUNT)).map((m) => m.id),
    ids[name],
  );
}

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 16384, "drain-secs": 0 } });
    t.node = (await t.cluster.waitLeader()) - 1;
    await fill("live", `retention-secs=${4 * DAY_SECS}`);
    for (const name of ["purged", "deleted"]) await fill(name);
    await t.json("msg purge purged --yes");
    await t.json("queue delete deleted --yes");
    await fill("mixed");
    await t.json("msg purge mixed --yes");
    await t.publish("mixed", [{ body: "resident" }]);
    await t.json("msg purge mixed --yes");
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test("a backup omits the files of the trash, and that of one queue has no bins", async () => {
  const live = await t.show("live");
  for (const [name, ...options] of [["all"], ["one", "--queue", "live"], ["public", "--no-secrets"]]) {
    const made = await t.json("backup", path(name), ...options);
    const { messages, backlog_segments, backlog_bytes, size_bytes } = await offline("backup", "verify", path(name));
    assert.deepEqual(
      [messages, backlog_segments, backlog_bytes, size_bytes],
      [COUNT, live.segments, live.disk_bytes, statSync(path(name)).size],
    );
    assert.equal(made.size_bytes, size_bytes);
    const trashed = readFileSync(path(name), "latin1").match(/body of (purged|deleted)/g) ?? [];
    assert.ok(trashed.length < (name === "one" ? 1 : COUNT / 2), `${name}: ${trashed.length}`);
  }
  await t.json(`queue restore purged ${path("all")} --as copy`);
  assert.deepEqual([(await t.show("copy")).messages, await binsOf("copy")], [0, []]);
});

test("the offline commands know the files of the trash, and a node fetches them again", async () => {
  const id = t.node + 1; // The backups have made this node take a snapshot.
  const all = files(id);
  await t.cluster.command("kill", String(id));
  assert.ok((await offline("data", "check", data(id))).ok);
  rmSync(data(id, "backlog"), { recursive: true });
  const details = (await offline("data", "check", data(id))).files.filter((f) => !f.ok).map((f) => f.detail);
  for (const place of ["of queue 'live'", "in the trash of 'purged'", "in the trash of 'deleted'"])
    assert.ok(details.join().includes(place), details.join());
  const { missing_segments } = await offline("cluster", "recover", "--config", config(id)); // It changes nothing.
  assert.equal(missing_segments, details.filter((detail) => !detail.includes("trash")).length);

  await start([id]);
  await until(() => files(id).join() === all.join());
  await t.cluster.leadBy(id);
  t.node = id - 1;
  await until(() => t.show("purged"));
  await expectReturn("purged");
});

test("a file of the trash that no node has is dropped without a problem", { timeout: 120000 }, async () => {
  await t.json("trash delete mixed --all --yes");
  for (t.node of [0, 1, 2]) await t.json("backup --yes", path("for-a-snapshot"));
  t.cluster.run("down");
  for (const id of ALL)
    for (const name of files(id))
      if (readFileSync(data(id, "backlog", name)).includes("body of deleted")) rmSync(data(id, "backlog", name));
  await start();
  const seen = new Set();
  await until(async () => {
    for (const { kind } of JSON.parse((await t.ctl("problems --json")).out).problems) seen.add(kind);
    for (const { file } of (await t.json("backlog status")).unreadable) seen.add(`segment ${file}`);
    return (await t.json("backlog status")).trash_bytes === 0;
  });
  assert.doesNotMatch([...seen].join(), /segment/);
  assert.doesNotMatch((await t.ctl("notifications")).out, /segment|backlog/);
  assert.ok((await binsOf("deleted")).every((bin) => bin.incomplete));
});

test("a restored bin keeps its resident messages, and counts the others as missed", async () => {
  restore(path("all"), "restored");
  await start();
  const [deleted] = await binsOf("deleted");
  const { moved } = await t.json("trash restore mixed --all");
  assert.ok(moved < COUNT / 2 && deleted.messages < COUNT / 2, JSON.stringify([moved, deleted]));
  assert.equal(deleted.messages + deleted.missed, COUNT);
  assert.equal((await t.consume("mixed", moved)).at(-1).body, "resident");
  await t.json("backup", path("again"));
});

test(
  "what expires when an old backup is restored returns from the trash",
  { skip, timeout: 120000 },
  async (context) => {
    const expire = async () => {
      await until(async () => (await t.show("live")).messages === 0);
      await expectReturn("live");
    };
    const [old, one, all] = [t.cluster, path("one"), path("all")];
    context.after(() => old.down());
    t.cluster = await Cluster.up({ nodes: 1, set: { "drain-secs": 0 } });
    restore(one, "five-days-later");
    startWithClock(t.cluster, 1, 5 * DAY_SECS);
    t.node = (await t.cluster.waitLeader()) - 1;
    await expire();
    await t.json("queue delete live --yes");
    await t.json(`queue restore live ${all}`);
    await expire();
  },
);
