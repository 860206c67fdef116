// Tests that "cluster remove" keeps a node that is down and has the only copy of paged-out messages.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const t = new Topics();
const node = (command, id) => t.cluster.command(command, String(id));
const backlogDir = (id) => join(t.cluster.dir, `node${id}`, "data", "backlog");
const publish = () => t.publish("jobs", Array(10).fill({ body: "x".repeat(40000) }));

async function followLeader() {
  t.node = (await t.cluster.waitLeader(3)) - 1;
  await until(() => t.show("jobs"));
}

/** Leaves the only copy of new messages on node 3, which is down. Returns their ids. */
async function strand() {
  const ids = await publish();
  await until(async () => (await t.json("backlog status")).queue_count > 0);
  // A backup makes a node apply the page-out and take a snapshot. Without one, it would rebuild the file from its log.
  for (t.node of [0, 1, 2]) await t.json("backup --queue demo --yes", join(t.cluster.dir, "for-a-snapshot"));
  await Promise.all([1, 2, 3].map((id) => node("stop", id)));
  for (const id of [1, 2]) rmSync(backlogDir(id), { recursive: true });
  await Promise.all([1, 2].map((id) => node("start", id)));
  await followLeader();
  return ids;
}

/** Checks that the removal fails. Until the restarted nodes have reported their files, it gives another reason. */
async function expectRefusal() {
  const { code } = await until(async () => {
    const reply = await t.ctl("cluster remove 3 --yes --timeout 2");
    return (reply.code === 0 || /may have the only copy .*'cluster remove 3 --force'/.test(reply.err)) && reply;
  });
  assert.notEqual(code, 0);
}

before(async () => {
  t.cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
  t.node = (await t.cluster.waitLeader()) - 1;
  await until(() => t.json("queue create jobs"));
});
after(() => t.cluster?.down());

test("a node that is down stays a member until its messages have another copy", async () => {
  const ids = await strand();
  await expectRefusal();
  await node("start", 3);
  assert.deepEqual(
    (await t.consume("jobs", ids.length)).map((m) => m.id),
    ids,
  );
});

test("--force removes it", async () => {
  await strand();
  await expectRefusal();
  await t.json("cluster remove 3 --force --yes");
  assert.equal((await t.json("cluster members")).members.length, 2);
});
