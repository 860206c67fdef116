// Tests that a command which works in steps may take longer than the time limit for one reply.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, root } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const BINS = 32;
const SYNC_MS = 400;

/** Starts a cluster whose nodes delay each fsync by the time in their file sync-ms. */
async function startWithSlowDisks(context) {
  const dir = mkdtempSync(join(tmpdir(), "holdfast-slow-"));
  context.after(() => rmSync(dir, { recursive: true }));
  execFileSync("cc", ["-shared", "-fPIC", "-o", join(dir, "slow.so"), join(root, "tests/drills/lib/slowsync.c")]);
  process.env.LD_PRELOAD = join(dir, "slow.so");
  const cluster = await Cluster.up({ set: { "drain-secs": 0 } }).finally(() => delete process.env.LD_PRELOAD);
  context.after(() => cluster.down());
  return cluster;
}

test("an erasure of more than ten seconds succeeds through a follower", { timeout: 240000 }, async (context) => {
  const t = new Topics();
  t.cluster = await startWithSlowDisks(context);
  t.node = (await t.cluster.waitLeader()) % 3;
  for (let i = 0; i < BINS; i++) {
    await t.json(`queue create q${i}`);
    await t.publish(`q${i}`, [{ body: "private", durability: 2 }]);
    await t.json(`queue delete q${i} --yes`);
  }
  for (const node of t.cluster.info.nodes) writeFileSync(join(node.dir, "sync-ms"), String(SYNC_MS));
  const began = Date.now();
  assert.equal((await t.json("trash delete --filter match=private --yes")).deleted, BINS);
  assert.ok(Date.now() - began > 11000, "each bin takes a step with an fsync");
  for (const node of t.cluster.info.nodes) rmSync(join(node.dir, "sync-ms"));
});
