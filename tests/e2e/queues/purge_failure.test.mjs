// Tests a purge that meets an unreadable segment after it has removed some messages.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, truncateSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";

const COUNT = 18000; // The first of two segments has more than the 10,000 messages of one step.
const LONG = { skip: !process.env.HOLDFAST_LONG };
const body = (i) => `<${i}>`.padEnd(1000, ".");

test("a purge that stops says how many messages it has moved to the trash", LONG, async (context) => {
  const t = new Topics();
  t.cluster = await Cluster.up({ nodes: 1, set: { "resident-bytes": 262144 } });
  context.after(() => t.cluster.down());
  const [{ dir, socket }] = t.cluster.info.nodes;
  await t.json("queue create jobs");
  await t.publish(
    "jobs",
    Array.from({ length: COUNT }, (_, i) => ({ body: body(i) })),
  );
  const backlog = join(dir, "data", "backlog");
  const segment = await until(() =>
    readdirSync(backlog)
      .map((name) => join(backlog, name))
      .find((path) => readFileSync(path).includes(body(COUNT - 1000))),
  );
  await t.json("backup --yes", join(t.cluster.dir, "for-a-snapshot")); // The log could otherwise repair the segment.
  truncateSync(segment, 100);

  const { code, err } = await holdfastctl(["msg", "purge", "jobs", "--count", `${COUNT}`, "--yes", "--socket", socket]);
  assert.notEqual(code, 0);
  assert.match(err, /the purge has stopped after \d+ messages/);
  const purged = Number(/after (\d+)/.exec(err)[1]);
  assert.equal((await t.show("jobs")).messages, COUNT - purged);
  const { bins } = await t.json("trash list jobs");
  assert.deepEqual(
    bins.map((bin) => bin.messages),
    [purged],
  );
});
