// `cluster digest` succeeds on every node of a busy cluster, and repeating it stops neither clients nor snapshots.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { test } from "node:test";
import { promisify } from "node:util";
import { Cluster, program, until } from "../lib/harness.mjs";
import { readLog } from "../lib/monitoring.mjs";

const MIN_ROUNDS = 20;

async function digestOf({ socket }) {
  const args = ["--json", "--socket", socket, "cluster", "digest"];
  return JSON.parse((await promisify(execFile)(program("ctl", "holdfastctl"), args)).stdout);
}

const hasSnapshot = (node) => readLog(node).some((line) => line.event === "snapshot.encoded");

test("the nodes of a busy cluster print the same digest for the same index", async (t) => {
  const cluster = await Cluster.up({ nodes: 3, set: { "snapshot-min-bytes": 1 << 20 } });
  t.after(() => cluster.down());
  const { nodes } = cluster.info;
  const allReplies = [];
  const askAll = async () => {
    const replies = await Promise.all(nodes.map(digestOf));
    allReplies.push(...replies);
    return new Set(replies.map((reply) => reply.applied_index));
  };

  const publisher = await cluster.publisher();
  t.after(() => publisher.drop());
  let isBusy = true;
  const publish = async () => {
    while (isBusy) assert.equal((await publisher.ask({ body: "x".repeat(2000), durability: 2 })).status, "Success.");
  };
  const repeat = async () => {
    for (let round = 0; round < MIN_ROUNDS || !nodes.every(hasSnapshot); round++) {
      assert.ok(round < 5000, "a node has written no snapshot");
      await askAll();
    }
  };
  await Promise.all([publish(), repeat().finally(() => (isBusy = false))]);
  await until(async () => (await askAll()).size === 1);

  const digests = new Map(allReplies.map((reply) => [reply.applied_index, reply.digest]));
  assert.ok(digests.size > 1);
  for (const { node, applied_index: index, digest } of allReplies)
    assert.equal(digest, digests.get(index), `node ${node} at entry ${index}`);
});
