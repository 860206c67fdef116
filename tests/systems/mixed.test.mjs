// Runs a cluster in which node 3 is the arm64 build in HOLDFAST_ARM64_BIN, and the others are this machine's build.
// `tests/run arm64` builds that program, and runs this file with deploy/with-qemu.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { PROTOCOLS, SQS_PORT } from "../drills/lib/upgrade/protocols.mjs";
import { Api } from "../e2e/lib/api.mjs";
import { Fixture } from "../e2e/lib/fixture.mjs";
import { Cluster, root, until } from "../e2e/lib/harness.mjs";

const MESSAGES = 100;
const BODY_BYTES = 4000;
// The WebSocket operations need an empty queue, but this test keeps its own WebSocket messages there.
const { WebSocket: _, ...OTHER_PROTOCOLS } = PROTOCOLS;

// The limits are so small that the messages cause snapshots and are paged out.
const cluster = await Cluster.up({
  set: { "snapshot-min-bytes": 65536, "resident-bytes": 65536, "sqs-listen": `127.0.0.{id}:${SQS_PORT}` },
});
after(() => cluster.down());
const [native, , emulated] = cluster.info.nodes;
const bodies = [];

/** Restarts node 3 on its data directory, with the arm64 build or with this machine's. */
async function restart({ isArm64 }) {
  await cluster.command("stop", "3");
  execFileSync(join(root, "deploy/local-cluster"), ["start", "3", "--dir", cluster.dir], {
    env: { ...process.env, ...(isArm64 && { HOLDFAST_BIN: process.env.HOLDFAST_ARM64_BIN }) },
  });
  if (isArm64) assert.match(readFileSync(`/proc/${cluster.pids()[2]}/maps`, "utf8"), /aarch64/);
  await until(() => cluster.ctl(3, "cluster", "status").ready);
}

async function publishThrough(node) {
  const publisher = await cluster.publisher({ node: node.id - 1 });
  for (let i = 0; i < MESSAGES; i++) {
    bodies.push(`${bodies.length} ü`.padEnd(BODY_BYTES, "x"));
    assert.equal((await publisher.ask({ body: bodies.at(-1), durability: 2 })).status, "Success.");
  }
  await publisher.drop();
}

const expectSameState = () =>
  until(() => new Set([1, 2, 3].map((id) => cluster.ctl(id, "cluster", "digest").digest ?? id)).size === 1);

test("the arm64 build reads the other build's data directory", async () => {
  await publishThrough(native);
  await restart({ isArm64: true });
  await expectSameState();
});

for (const [title, node, leader] of [
  ["the arm64 node follows", emulated, native],
  ["the arm64 node leads", native, emulated],
])
  test(`${title}, and a follower serves every protocol`, async () => {
    await cluster.leadBy(leader.id);
    for (const run of Object.values(OTHER_PROTOCOLS)) await run({ cluster, node, api: new Api(cluster, node.id) });
    await publishThrough(node);
    await expectSameState();
  });

test("the other build reads the arm64 build's data directory, and delivers every message", async () => {
  await restart({ isArm64: false });
  await expectSameState();
  await cluster.leadBy(emulated.id);
  const fixture = new Fixture(cluster);
  const subscriber = await fixture.subscriber(1, {}, { node: emulated.id - 1 });
  for (const body of bodies) {
    const message = await subscriber.message();
    assert.equal(message.body, body);
    await fixture.ack(subscriber, message.id);
  }
  await subscriber.drop();
});
