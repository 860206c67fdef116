// Tests that an access key that fills the memory or the disk through many queues is rejected, while another key sees no
// error.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { mkdtempSync, rmdirSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, sqsRequest } from "../lib/sqs_smq.mjs";

const MIB = 1 << 20;
const DISK_BYTES = 256 * MIB;
const FLOODED = ["shared", "flood-1", "flood-2", "flood-3"];

/** Creates the queues and two keys that may both publish everywhere. */
function setUp(cluster) {
  for (const queue of [...FLOODED, "quiet"]) cluster.ctl(1, "queue", "create", queue);
  return ["flooder", "quiet"].map((name) => cluster.ctl(1, "key", "create", name, "--allow", "*:publish"));
}

const send = (cluster, key, QueueUrl, bytes) =>
  HttpConnection.once(
    cluster.info.nodes[0].sqs,
    sqsRequest(key, "SendMessage", { QueueUrl, MessageBody: "x".repeat(bytes) }),
  );

const OVER_QUOTA = { error: /RequestThrottled/, text: /max-stored-bytes/ };
const MEMORY_SHARE = { error: /RequestThrottled/, text: /share of the node's memory/ };
const DISK_SHARE = { error: /ServiceUnavailable/, text: /out of disk space/ };

function assertRejected(response, expected) {
  assert.match(outcome(response), expected.error, response.text);
  assert.match(response.text, expected.text);
}

/** Publishes with smaller and smaller messages until each size is rejected. The quiet key publishes all the time. Returns
 * the bytes that were accepted from the flooder. */
async function flood(cluster, flooder, quiet, maxBytes, expected) {
  let accepted = 0;
  for (const bytes of [1000000, 50000]) {
    for (let i = 0; ; i++) {
      assert.ok(accepted < maxBytes, "the flooder was never rejected");
      const response = await send(cluster, flooder, FLOODED[i % FLOODED.length], bytes);
      assert.equal(outcome(await send(cluster, quiet, "quiet", 1000)), "200");
      if (response.status !== 200) {
        assertRejected(response, expected);
        break;
      }
      accepted += bytes;
    }
  }
  for (let i = 0; i < 20; i++) assert.equal(outcome(await send(cluster, quiet, "quiet", 10000)), "200");
  return accepted;
}

test("a key that fills the memory is rejected, also after a restart, and another key is not", async (t) => {
  // The node counts half of this limit as usable, and has two fifths of that for messages.
  const messagesBytes = (640 * MIB) / 5;
  const cluster = await Cluster.up({ nodes: 1, set: { "resident-bytes": 0 }, dataKiB: 640 << 10 });
  t.after(() => cluster.down());
  const [flooder, quiet] = setUp(cluster);
  const accepted = await flood(cluster, flooder, quiet, messagesBytes, MEMORY_SHARE);
  assert.ok(accepted > 0.75 * messagesBytes, `the flooder got only ${accepted} bytes`);
  assert.equal(outcome(await send(cluster, quiet, "shared", 1000)), "200");

  cluster.ctl(1, "key", "set", flooder.id, `max-stored-bytes=${accepted}`);
  cluster.run("stop", "1");
  cluster.run("start", "1");
  await until(async () => (await send(cluster, quiet, "shared", 1000)).status === 200);
  assertRejected(await send(cluster, flooder, "quiet", 1), OVER_QUOTA);
  cluster.ctl(1, "queue", "delete", "flood-1", "--yes");
  await until(async () => (await send(cluster, flooder, "quiet", 1)).status === 200);
});

test("a key that fills the disk is rejected, and another key is not", async (t) => {
  const disk = mkdtempSync(join(tmpdir(), "holdfast-disk-"));
  if (spawnSync("mount", ["-t", "tmpfs", "-o", `size=${DISK_BYTES}`, "tmpfs", disk]).status !== 0) {
    rmdirSync(disk);
    return t.skip("mounting a small file system needs root");
  }
  let cluster;
  t.after(() => {
    try {
      cluster?.down();
    } finally {
      spawnSync("umount", ["--lazy", disk]);
      rmdirSync(disk);
    }
  });
  cluster = await Cluster.up({
    nodes: 1,
    set: { "resident-bytes": 4 * MIB, "snapshot-min-bytes": 8 * MIB },
    under: disk,
  });
  const [flooder, quiet] = setUp(cluster);
  const accepted = await flood(cluster, flooder, quiet, DISK_BYTES, DISK_SHARE);
  // A third of so small a disk is kept free, and the Raft log needs part of the rest.
  assert.ok(accepted > DISK_BYTES / 5, `the flooder got only ${accepted} bytes`);
  for (const queue of FLOODED) cluster.ctl(1, "queue", "delete", queue, "--yes");
  await until(async () => (await send(cluster, flooder, "quiet", 1000000)).status === 200);
});
