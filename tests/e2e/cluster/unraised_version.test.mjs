// Tests what a cluster notes about a format version that was never raised, and the version of a restored cluster.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

let t;

before(
  async () => {
    t = await Topics.up(1);
    await t.startInFirstVersion();
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

test("an upgraded cluster notes when its members begin to support a higher version", async () => {
  const { max_format_version: highest } = await t.json("cluster format-version");
  await until(async () => (await t.ctl("--json audit")).out.includes(`"format_version":1,"supported":${highest}`));
  assert.doesNotMatch((await t.ctl("--json problems")).out, /format-version/);
});

test("the messages of a backup in format version 1 can enter the trash at once", async () => {
  const file = join(t.cluster.dir, "first.backup");
  await t.json("queue create invoices");
  await t.publish("invoices", numbered(20));
  await t.json(`backup ${file}`);
  t.restore(file);
  await t.start();
  await t.json("msg purge invoices --yes");
  assert.equal((await t.json("trash list invoices")).bins[0].messages, 20);
});
