// Tests that the time of a failover is that of a committed change. A deposed leader's later entries can reach the standby
// after another leader has confirmed messages, which a rescue from that later time would skip.
import assert from "node:assert/strict";
import { cpSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Cluster, until } from "../lib/harness.mjs";
import { Topics, holdfastctl } from "../lib/subscriptions.mjs";

const STANDBY = 4;
const BOOT_COMMIT_OFFSET = 176;
const SHORT_ELECTION_MS = 300;
const t = new Topics();
const path = (name) => join(t.cluster.dir, `node${STANDBY}`, name);
let committedMs;
let publishedMs;

function assertCommitted({ out, err }) {
  const ms = JSON.parse(out).complete_as_of_ms;
  assert.ok(committedMs <= ms && ms < publishedMs, `${ms} is not between ${committedMs} and ${publishedMs}`);
  assert.match(err, /except for those up to 20\S+Z that this \w+ has\. A rescue can repeat their messages/);
}

/** Stops the standby, and returns it to the state before its failover. */
function undoFailover() {
  t.cluster.run("kill", String(STANDBY));
  rmSync(path("data"), { recursive: true });
  cpSync(path("saved"), path("data"), { recursive: true });
}

before(async () => {
  t.cluster = await Cluster.up({ set: { "drain-secs": 0 } });
  t.cluster.info = JSON.parse(t.cluster.run("up", "--standby", "--json"));
  const leader = await t.cluster.waitLeader();
  const status = (id) => t.cluster.ctl(id, "cluster", "status");
  t.node = leader - 1;
  await t.json("queue create jobs");
  const publisher = await t.client("jobs", "publisher");
  const { applied_index: index } = status(leader);
  await until(() => status(STANDBY).applied_index >= index && status(STANDBY).complete);
  const copy = status(STANDBY);
  committedMs = copy.complete_as_of_ms;
  // The standby has neither a snapshot nor a clean stop.
  await until(() => readFileSync(path("data/boot")).readBigUInt64LE(BOOT_COMMIT_OFFSET) >= copy.applied_index);

  const pids = t.cluster.pids();
  for (const id of [1, 2, 3]) if (id !== leader) process.kill(pids[id - 1], "SIGSTOP");
  publisher.send({ body: "unconfirmed" });
  await until(() => status(STANDBY).last_index > status(leader).commit_index);
  const { last_index: first } = status(leader);
  await sleep(4 * SHORT_ELECTION_MS);
  publisher.send({ body: "much later" });
  await until(() => status(STANDBY).last_index > first || status(leader).role !== "leader");
  for (const id of [1, 2, 3]) t.cluster.run("kill", String(id));
  await publisher.drop();
  cpSync(path("data"), path("saved"), { recursive: true });
  t.node = STANDBY - 1;
  // By the setting with which the standby restarts, the uncommitted entries span many election timeouts.
  const config = readFileSync(path("holdfast.conf"), "utf8");
  writeFileSync(path("holdfast.conf"), config.replace(/^(election-timeout-ms = ).*/m, `$1${SHORT_ELECTION_MS}`));
});
after(() => t.cluster?.down());

test("a failover keeps uncommitted entries, but does not report their time", async () => {
  const reply = await until(async () => {
    const attempt = await t.ctl("cluster recover --yes --json");
    return attempt.code === 0 && attempt;
  });
  const [{ id }] = await t.consume("jobs", 1);
  publishedMs = parseInt(id.replace("-", "").slice(0, 12), 16);
  assertCommitted(reply);
});

test("neither does a standby that has restarted after a crash", async () => {
  undoFailover();
  t.cluster.run("start", String(STANDBY));
  assertCommitted(await t.ctl("cluster recover --yes --json"));
});

test("nor a stopped node", async () => {
  undoFailover();
  assertCommitted(await holdfastctl(["cluster", "recover", "--yes", "--json", "--config", path("holdfast.conf")]));
});
