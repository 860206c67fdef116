// Tests that a backup contains nothing of an erased message, and that a cluster which is restored from it is sound.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, printed, root, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const ALL = [1, 2, 3];
const t = new Topics();
const path = (...names) => join(t.cluster.dir, ...names);
const data = (id, ...names) => path(`node${id}`, "data", ...names);
/** Returns the distinct words in a file that begin with PRIVATE. */
const privateWords = (file) => [...new Set(readFileSync(file, "latin1").match(/PRIVATE-[a-z]+/g))].sort();
const segments = (id) => readdirSync(data(id, "backlog")).map((name) => data(id, "backlog", name));
let serial = 0;

async function backup(...options) {
  const file = path(`backup-${serial++}`);
  await t.json("backup", file, ...options);
  return file;
}

/** Replaces the cluster with one that is restored from a backup. */
async function restore(file) {
  t.cluster.run("down");
  const token = `cluster-token = restored-${serial++}`;
  for (const id of ALL) {
    const config = path(`node${id}`, "holdfast.conf");
    writeFileSync(config, readFileSync(config, "utf8").replace(/^cluster-token = .*/m, token));
    writeFileSync(path(`node${id}`, "log"), "");
    rmSync(data(id), { recursive: true });
    printed("restore", file, "--config", config);
    assert.ok(JSON.parse(printed("--json", "data", "check", data(id))).ok);
  }
}

async function start() {
  await Promise.all(ALL.map((id) => t.cluster.command("start", String(id))));
  t.node = (await t.cluster.waitLeader()) - 1;
  await until(() => t.json("queue list"));
}

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 8192, "drain-secs": 0 } });
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

/** Every seventh message is private. Messages 70 and 71 are larger than a chunk of a backup. */
const orders = (more) =>
  Array.from({ length: 300 }, (_, i) => ({
    body: `${i % 7 === 0 ? "PRIVATE-body" : "public"} ${i} `.padEnd(i === 70 || i === 71 ? 700000 : 3000 + i, "."),
    publisherkey: `key${i}`,
    ...(i % 7 === 0 && { attributes: { name: "PRIVATE-attribute" } }),
    ...more,
  }));
const isPublic = (m) => m.body.startsWith("public");
const bodies = (messages) => messages.map((m) => m.body);

for (const version of [2, 1])
  test(`a backup in format version ${version} has only the remaining messages`, { timeout: 240000 }, async () => {
    if (version === 1) {
      await restore(join(root, "tests/fixtures/a4eb0e1b2/backup"));
      await start();
    }
    assert.equal((await t.json("cluster format-version")).format_version, version);
    // The delayed messages of an ordered queue are in segments that have a key table.
    const queues = { plain: ["key-mode=none", {}], later: ["key-mode=ordered", { delay: 3600 }] };
    for (const [name, [setting, more]] of Object.entries(queues)) {
      await t.json(`queue create ${name} max-ws-msg-len=1048576 ${setting}`);
      await t.publish(name, orders(more));
      await until(async () => (await t.show(name)).paged_messages > 250);
      await t.json(`msg purge ${name} --all --filter match=PRIVATE --yes`);
    }
    assert.deepEqual([...new Set(segments(1).flatMap(privateWords))].sort(), ["PRIVATE-attribute", "PRIVATE-body"]);
    const file = await backup();
    for (const each of [file, await backup("--queue", "later"), await backup("--no-secrets")])
      assert.deepEqual(privateWords(each), []);

    await t.json(`queue restore plain ${file} --as copy`);
    t.made.copy = t.made.plain;
    const remaining = bodies(orders().filter(isPublic));
    assert.deepEqual(bodies(await t.consume("copy", remaining.length)), remaining);

    // No node has an intact copy of the largest segment, so the repair must merge single messages.
    await restore(file);
    const size = (name) => readFileSync(name).length;
    const largest = (id) => segments(id).reduce((a, b) => (size(b) > size(a) ? b : a));
    const intact = readFileSync(largest(1));
    for (const id of ALL) {
      const part = (n) => Math.floor((intact.length * n) / 3);
      const starts = [];
      for (let at = 0; at < intact.length; at += intact.readUInt32LE(at)) starts.push(at);
      const damaged = Buffer.from(intact);
      for (const at of starts.filter((start) => start >= part(id - 1) && start < part(id)))
        damaged[at + intact.readUInt32LE(at) - 50] ^= 1;
      writeFileSync(largest(id), damaged);
    }
    await start();
    await until(() => backup());
    assert.ok(readFileSync(largest(t.node + 1)).equals(intact));
    await t.json("msg promote later --all --yes");
    assert.deepEqual(bodies(await t.consume("plain", remaining.length)), remaining);
    assert.deepEqual(bodies(await t.consume("later", remaining.length)).sort(), remaining.toSorted());
    for (const id of ALL) assert.doesNotMatch(readFileSync(path(`node${id}`, "log"), "utf8"), /backlog\.lost/);
  });
