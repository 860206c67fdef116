// Tests that a backup contains nothing of an erased message, and that a cluster which is restored from it is sound.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { EXIT } from "../lib/ctl.mjs";
import { Cluster, root, until } from "../lib/harness.mjs";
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

/** Runs the commands of a row of the table in the security guide that have a filter. */
async function followGuide(place, queue, text) {
  const guide = readFileSync(join(root, "docs/operations/security.md"), "utf8");
  const row = guide.split("\n").find((line) => line.replace("[", "").startsWith(`| ${place}`));
  const [, command] = row.match(/`holdfastctl ([^`]*TEXT)`/);
  return t.json(`${command.replace("QUEUE", queue).replace("TEXT", text)} --yes`);
}

test("an erased key is gone although a long reason has moved its outcome", async () => {
  await t.json("queue create reasons");
  await t.publish("reasons", [{ body: "b", publisherkey: "PRIVATE-moved" }]);
  assert.equal((await t.remote("reasons", `sub --count 1 --reject ${"r".repeat(150)}`, "subscriber")).code, 0);
  assert.equal((await t.json("dlq purge reasons --filter match=PRIVATE-moved --yes")).purged, 1);
  assert.deepEqual(privateWords(await backup()), []);
});

test("the security guide erases one customer from queues, dead letters, the trash and outcomes", async () => {
  const personal = (name, i) => ({
    body: "PRIVATE-body",
    publisherkey: "PRIVATE-key",
    attributes: { name: "PRIVATE-attribute" },
    jobid: `PRIVATE-job-${name}-${i}`,
  });
  const fill = async (name) => {
    const mixed = Array.from({ length: 100 }, (_, i) => (i % 10 === 0 ? personal(name, i) : { body: "x".repeat(500) }));
    await t.publish(name, mixed);
    await until(async () => (await t.show(name)).paged_messages > 0);
  };
  for (const name of ["shop", "closed"]) {
    await t.json(`queue create ${name}`);
    await t.publish(name, [personal(name, "failed")]);
    await t.consume(name, 1, { ack: 0, reason: "PRIVATE-failure" });
    await fill(name);
  }
  await t.json("msg purge shop --yes");
  await t.json("queue delete closed --yes");
  await fill("shop");
  const words = ["attribute", "body", "failure", "job", "key"].map((word) => `PRIVATE-${word}`);
  assert.deepEqual(privateWords(await backup()), words);

  assert.equal((await followGuide("Unfinished messages", "shop", "PRIVATE")).purged, 10);
  assert.equal((await followGuide("Dead letters", "shop", "PRIVATE")).purged, 1);
  assert.equal((await followGuide("The trash", "", "PRIVATE")).deleted, 11);
  for (t.node of [0, 1, 2]) assert.deepEqual(privateWords(await backup()), []);
  assert.equal((await t.show("shop")).messages, 90);

  // A backlog file goes when its last message has left, also from the trash.
  await t.json("queue delete shop --yes");
  await t.json("trash delete --all --yes");
  await until(() => ALL.flatMap(segments).flatMap(privateWords).length === 0);
});

test("an erased job's id leads to a later job, but not to an earlier one", async () => {
  t.node = (await t.cluster.waitLeader()) - 1;
  await t.json("queue create jobs");
  const finish = async (jobid) => {
    const [id] = await t.publish("jobs", [{ body: "public", jobid }]);
    await t.consume("jobs", 1);
    return id;
  };
  for (const jobid of ["other", "erased", "repeated"]) await finish(jobid);
  for (const jobid of ["erased", "repeated"]) await t.publish("jobs", [{ body: "PRIVATE-body", jobid }]);
  await t.json("msg purge jobs --filter match=PRIVATE --yes");
  const later = await finish("repeated");
  await backup();
  assert.match((await t.ctl("job show jobs repeated")).out, new RegExp(later));
  assert.match((await t.ctl("job show jobs other")).out, /acked/);
  await t.refused(EXIT.notFound, /erased/, "job show jobs erased");
});

for (const version of [3, 1])
  test(`a backup in format version ${version} has only the remaining messages`, { timeout: 240000 }, async () => {
    if (version === 1) await t.startInFirstVersion();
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
    t.restore(file);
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
    await t.start();
    await until(() => backup());
    assert.ok(readFileSync(largest(t.node + 1)).equals(intact));
    await t.json("msg promote later --all --yes");
    assert.deepEqual(bodies(await t.consume("plain", remaining.length)), remaining);
    assert.deepEqual(bodies(await t.consume("later", remaining.length)).sort(), remaining.toSorted());
    for (const id of ALL) assert.doesNotMatch(readFileSync(path(`node${id}`, "log"), "utf8"), /backlog\.lost/);
  });
