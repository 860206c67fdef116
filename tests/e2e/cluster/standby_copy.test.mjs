// Tests that a standby keeps its last complete copy during a catch-up, and that the cluster reports its lag.
import assert from "node:assert/strict";
import { existsSync, readdirSync, rmSync, statSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Client, sleep, until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { Sites } from "../lib/sites.mjs";
import { holdfastctl } from "../lib/subscriptions.mjs";

const SLOW = { timeout: 180000 };
const FIRST_MESSAGES = 50;
let s, cutMs, behindMs;

const own = () => s.json(4, "cluster status");
const seen = async (id) => (await s.json(id, "status")).nodes.find((node) => node.id === 4);
const keptCopies = () => readdirSync(s.path("node4/data")).filter((name) => /^(complete-|keeping)/.test(name));
const isCurrent = async () => {
  const node = await seen(1);
  return node.complete && node.standby_lag_ms === 0;
};

async function publish(count, bytes) {
  const client = await Client.open(s.url(await s.leader()).href, s.cluster.ca);
  await client.ask(s.cluster.login("publisher"));
  for (let i = 0; i < count; i++)
    assert.equal((await client.ask({ body: "x".repeat(bytes), durability: 1 })).status, "Success.");
  await client.drop();
}

async function restart(id) {
  await s.cluster.command("kill", String(id));
  await s.cluster.command("start", String(id));
}

before(async () => {
  s = await Sites.up({ set: { "resident-bytes": 1 << 20, "snapshot-min-bytes": 1 << 20 } });
  s.link.delayMs = 10;
  await s.add(4, 1, "--standby");
  await publish(FIRST_MESSAGES, 40000);
}, SLOW);
after(() => s?.down());

test("the lag is 0 in an idle cluster", SLOW, async () => {
  await until(isCurrent);
  await until(async () => (await s.ctl(1, "status")).out.includes("node 4: standby, complete, 0.0 s behind\n"));
  const metrics = s.url(await s.leader(), "metrics").origin;
  await until(async () => value(await scrape({ metrics }), "holdfast_standby_lag_seconds", { peer: "4" }) === 0);
  assert.equal(value(await scrape({ metrics: s.url(4, "metrics").origin }), "holdfast_standby"), 1);
});

test("a standby that restarts without a leader knows that it is complete", SLOW, async () => {
  const { complete_as_of_ms: asOfMs } = await own();
  s.cut();
  await restart(4);
  cutMs = Date.now();
  const status = await own();
  assert.ok(status.complete && status.complete_as_of_ms >= asOfMs, JSON.stringify(status));
});

test("the lag includes the whole outage, also for a leader that has started since", SLOW, async () => {
  await s.cluster.command("stop", "4");
  await publish(1, 10);
  // The standby reports even over the cut link, and lacked nothing until this message.
  behindMs = Date.now();
  await sleep(2000);
  const id = ((await s.leader()) % 3) + 1;
  const outageMs = Date.now() - behindMs;
  await restart(id);
  await until(async () => (await s.leader()) === id || !(await s.ctl(id, `cluster step-down --to ${id}`)));
  const node = await until(() => seen(id));
  assert.ok(node.standby_lag_ms >= outageMs && node.complete_as_of_ms < cutMs, JSON.stringify({ node, outageMs }));
  assert.ok(!(await s.json(id, "problems")).problems.some(({ kind }) => kind === "node-down"));
});

test("the lag includes the whole outage after all voters were down together", SLOW, async () => {
  const { complete_as_of_ms: asOfMs } = await seen(1);
  await until(() => [1, 2, 3].every((id) => statSync(s.path(`node${id}/data/standby-outages`)).size > 0));
  for (const id of ["1", "2", "3"]) await s.cluster.command("kill", id);
  const outageMs = Date.now() - behindMs;
  for (const id of ["1", "2", "3"]) await s.cluster.command("start", id);
  const node = await until(async () => seen(await s.leader()));
  assert.ok(node.standby_lag_ms >= outageMs && node.complete_as_of_ms === asOfMs, JSON.stringify({ node, outageMs }));
});

test("the last complete copy outlasts a snapshot and a kill, and can be backed up", SLOW, async () => {
  await publish(500, 60000);
  Object.assign(s.link, { isUp: true, mbit: 20 });
  await s.cluster.command("start", "4");
  await until(() => /event=snapshot\.restoring.*event=snapshot\.restored/s.test(s.log(4)), 90000);
  s.cut();
  await restart(4);
  const status = await own();
  assert.deepEqual([status.complete, keptCopies()], [false, [status.kept_copy]]);
  const backup = await holdfastctl(["data", "backup", s.path("node4/data", status.kept_copy), s.path("kept.backup")]);
  assert.equal(backup.code, 0, backup.err);
  await s.json(1, "queue restore demo", s.path("kept.backup"), "--as", "kept");
  assert.equal((await s.json(1, "queue show kept")).messages, FIRST_MESSAGES);
});

test("the standby deletes that copy when it is complete again", SLOW, async () => {
  Object.assign(s.link, { isUp: true, mbit: 0 });
  await until(isCurrent, 90000);
  await until(() => keptCopies().length === 0);
  await until(() => !existsSync(s.path("node1/data/standby-outages")));
});

test("a file that no node has does not keep the standby incomplete", SLOW, async () => {
  const dir = s.path("node4/data/backlog");
  const file = readdirSync(dir)
    .sort()
    .find((name) => statSync(join(dir, name)).size > 100000);
  await s.cluster.command("stop", "4");
  for (const id of [1, 2, 3, 4]) rmSync(s.path(`node${id}/data/backlog`, file));
  await s.cluster.command("start", "4");
  await until(() => s.log(4).includes("event=backlog.lost"), 90000);
  await until(() => /event=backlog\.lost.*event=standby\.complete/s.test(s.log(4)));
  await until(isCurrent);
});

test("a standby describes itself when the first site is lost", SLOW, async () => {
  await s.loseFirstSite();
  await until(async () => (await s.ctl(4, "status")).out.includes("node 4: standby, complete, "));
  assert.match((await s.ctl(4, "problems")).out, /run 'holdfastctl cluster recover' on this node/);
});
