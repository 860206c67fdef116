// Tests that an exporter of the audit log sees every event after a restore or a recovery.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, printed, root, until } from "../lib/harness.mjs";

let cluster;
before(async () => (cluster = await Cluster.up({ nodes: 1, set: { "drain-secs": 0 } })));
after(() => cluster?.down());

const path = (...parts) => join(cluster.dir, "node1", ...parts);
const config = () => ["--config", path("holdfast.conf")];
const exported = (number) =>
  printed("audit", "--json", "--after", String(number), "--socket", cluster.info.nodes[0].socket)
    .split("\n")
    .filter(Boolean)
    .map((line) => JSON.parse(line));

function loseData() {
  cluster.run("stop", "1");
  rmSync(path("data"), { recursive: true });
}

/** Starts the node and makes a change. Returns the events that follow `number`, whose last one is that change. */
async function continueAfter(number, queue) {
  cluster.run("start", "1");
  await until(() => cluster.ctl(1, "queue", "declare", queue));
  const events = exported(number);
  assert.equal(events.at(-1)?.action, "queue.create");
  assert.ok(Number.isSafeInteger(events.at(-1).number));
  return events;
}

test("each restore of one backup is an event, and continues with unused numbers", async () => {
  cluster.ctl(1, "backup", path("backup"));
  for (let i = 0; i < 5; i++) cluster.ctl(1, "queue", "declare", `lost-${i}`);
  let last = exported(0).at(-1).number;
  for (const queue of ["first", "second"]) {
    loseData();
    printed("restore", path("backup"), ...config());
    const events = await continueAfter(last, queue);
    assert.deepEqual(
      events.map(({ action }) => action),
      ["cluster.restore", "queue.create"],
    );
    last = events.at(-1).number;
  }
  cluster.run("kill", "1");
  const [event, ...more] = await continueAfter(last, "third");
  assert.deepEqual(more, [], "a restart is no restore");
  assert.ok(event.number < last + 10);
});

test("a recovery makes the numbers jump in a released format version, which stays", async () => {
  const fixture = join(root, "tests/fixtures/a4eb0e1b2-members");
  const { cluster_token: token, contents } = JSON.parse(readFileSync(join(fixture, "expected.json"), "utf8"));
  const text = readFileSync(path("holdfast.conf"), "utf8");
  writeFileSync(path("holdfast.conf"), text.replace(/^cluster-token = .*$/m, `cluster-token = ${token}`));
  loseData();
  execFileSync("tar", ["-xzf", join(fixture, "node1.tar.gz"), "--no-same-owner", "-C", path()]);
  printed("cluster", "recover", "--yes", ...config());
  const events = await continueAfter(contents.audit.at(-1).number + 1000000, "recovered");
  assert.deepEqual(
    events
      .filter(({ action }) => /^cluster\.(?!format_version)/.test(action))
      .map(({ action, details }) => [action, details.node]),
    [2, 3].map((node) => ["cluster.remove", node]),
  );
  assert.equal(cluster.ctl(1, "cluster", "status").format_version, 1);
});
