// Tests that sealed statistics survive a snapshot installation, a failover, and a backup with a restore. The nodes record
// every second, so the first rows are sealed after about a minute and a half. It therefore runs only with HOLDFAST_LONG=1.
import assert from "node:assert/strict";
import { existsSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";

const skip = process.env.HOLDFAST_LONG !== "1" && "needs HOLDFAST_LONG=1";
const ALL = [1, 2, 3];
const t = new Topics();
const path = (...names) => join(t.cluster.dir, ...names);
const backlogDir = (id) => path(`node${id}`, "data", "backlog");
const files = (id) =>
  existsSync(backlogDir(id)) ? readdirSync(backlogDir(id)).filter((name) => name.startsWith("0000000001-")) : [];
const node = (command, id) => t.cluster.command(command, String(id));
let day;
let firstRows;

async function rows() {
  const client = await t.cluster.admin({ node: t.node });
  const reply = await client.ask({
    cmd: "getstats",
    average: false,
    year: day.getUTCFullYear(),
    month: day.getUTCMonth() + 1,
    day: day.getUTCDate(),
  });
  await client.drop();
  assert.equal(reply.status, "Success.");
  return reply.csv;
}

const expectFirstRows = async () => assert.equal((await until(rows)).slice(0, firstRows.length), firstRows);

before(
  async () => {
    if (skip) return;
    t.cluster = await Cluster.up({ set: { "stats-frequency-secs": 1, "usage-frequency-secs": 1 } });
    await t.cluster.leadBy(1);
    t.node = 0;
    const publisher = await t.cluster.publisher({ node: 0 }); // Without a client, equal rows are not stored.
    await publisher.ask({ body: "keeps the queue busy", durability: 2 });
    firstRows = await until(() => {
      day = new Date();
      return rows();
    });
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test(
  "a node that installs a snapshot fetches the sealed rows, and serves them as the leader",
  { skip, timeout: 300000 },
  async () => {
    await node("kill", 3);
    await until(() => files(1).length > 0, 200000);
    await t.json("topic create noise archive-max-bytes=0");
    const client = await t.client("noise", "publisher");
    for (let i = 0; i < 290; i++) await client.ask({ body: "x".repeat(60000), durability: 1 });
    await client.drop();
    await t.json("backup --queue demo", path("one"));
    await t.json("backup", path("all"));
    await node("start", 3);
    await until(() => files(3).length > 0);
    assert.match(readFileSync(path("node3", "log"), "utf8"), /snapshot\.restored/);
    await t.cluster.leadBy(3);
    await expectFirstRows();
    assert.ok((await t.json("backlog status")).statistics_bytes > 0);
    assert.match(
      (await t.ctl("backlog drop --dry-run", files(3)[0])).out,
      /all statistics in the segment would be deleted/,
    );
  },
);

for (const name of ["one", "all"]) {
  test(`a backup of ${name} of the queues restores the sealed rows`, { skip, timeout: 120000 }, async () => {
    for (const id of ALL) {
      const config = path(`node${id}`, "holdfast.conf");
      await node("kill", id);
      writeFileSync(
        config,
        readFileSync(config, "utf8").replace(/^cluster-token = .*/m, `cluster-token = restored-${name}`),
      );
      rmSync(path(`node${id}`, "data"), { recursive: true });
      const restored = await holdfastctl(["restore", path(name), "--config", config]);
      assert.equal(restored.code, 0, restored.err);
    }
    await Promise.all(ALL.map((id) => node("start", id)));
    await t.cluster.waitLeader();
    await expectFirstRows();
  });
}

test("deleting the queue deletes its files", { skip, timeout: 120000 }, async () => {
  await t.json("queue delete demo --yes");
  await until(() => ALL.every((id) => files(id).length === 0), 60000);
});
