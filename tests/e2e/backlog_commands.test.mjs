// Tests the admin commands on messages that are paged out. The commands go to a follower, which forwards them.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster, until } from "./lib.mjs";
import { numbered, Topics } from "./subscriptions.mjs";

const COUNT = 90;
const t = new Topics();

/** Waits until most of the queue's messages are on disk. */
const pagedOut = (name) => until(async () => (await t.show(name)).paged_messages > COUNT / 2);
const listed = async (line) => (await t.json(line)).messages.map((m) => m.id);

before(async () => {
  t.cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
  await t.cluster.waitLeader();
}, { timeout: 120000 });
after(() => t.cluster?.down());

test("the msg commands find, list, search and purge paged-out messages", async () => {
  await t.json("queue create deep");
  const ids = await t.publish("deep", numbered(COUNT));
  await pagedOut("deep");
  assert.deepEqual(await listed("msg list --queue deep --count 100"), ids);
  assert.deepEqual(await listed(`msg list --queue deep --before ${ids[50]} --count 3`), ids.slice(47, 50));
  assert.deepEqual((await t.ask(`msg search --queue deep --match ${ids[77]}`)).messages.map((m) => m.id), [ids[77]]);
  assert.equal((await t.json(`msg history ${ids[40]} --queue deep`)).state, "waiting");
  const found = await t.ask(`msg inspect ${ids[41]}`);
  assert.deepEqual([found.queue, found.body], ["deep", "41"]);

  await t.json(`msg delete ${ids[42]} --queue deep --yes`);
  await t.refused(4, /no message/, `msg history ${ids[42]} --queue deep`);
  await t.json(`dlq move ${ids[43]} --queue deep`);
  const purged = async (...more) => (await t.json("msg purge --queue deep --yes", ...more)).purged;
  assert.deepEqual([await purged("--dry-run"), await purged("--filter", "key=k2"), await purged()], [COUNT - 2, COUNT / 3, (2 * COUNT) / 3 - 2]);
  assert.deepEqual(await listed("dlq list --queue deep"), [ids[43]]);
});

test("the dlq commands find and redrive a subscription's paged-out dead letters", async () => {
  const ids = await t.publish(await t.pair("cms"), numbered(COUNT));
  await t.consume("cms", COUNT, { ack: 0, reason: "page 7 is missing" });
  await pagedOut("cms.dlq");
  const groups = await t.json("dlq groups --queue cms");
  assert.deepEqual([groups.scanned, groups.total, groups.top.map((g) => [g.text, g.count])], [COUNT, COUNT, [["page # is missing", COUNT]]]);
  assert.deepEqual((await t.json("dlq list --queue cms --count 100 --filter", groups.top[0].filter)).messages.map((m) => m.id), ids);
  assert.deepEqual(await listed("dlq list --queue cms --count 100"), ids);
  const found = await t.ask(`msg inspect ${ids[41]}`);
  assert.deepEqual([found.queue, found.state], ["cms", "dead"]);
  await t.json(`dlq redrive ${ids[40]} --queue cms`);
  const admin = await t.client("cms", "admin");
  const { result } = await admin.ask({ cmd: "dlq redrive", count: 5, filter: "key=k0" });
  assert.deepEqual([result.state, result.moved], ["finished", 5]);
  await admin.drop();
  assert.equal((await t.json("dlq redrive --queue cms --all --dry-run")).redriven, COUNT - 6);
  await t.json("dlq redrive --queue cms --all");
  assert.deepEqual(await listed("msg list --queue cms --count 100"), ids);
});
