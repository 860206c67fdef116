// Tests that a node that has only its backup keeps that data if the other members were not restored.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { readFileSync, rmSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, program, sleep, until } from "../lib/harness.mjs";

const ELECTION_MS = 1000;
const REFUSAL =
  /restored from another backup or from none: keep the nodes whose data you need, replace the others \(.*\)/;
const OVERWRITTEN = /event=node.empty_data_dir|quarantine|event=raft.conflict/;

const run = (...args) => spawnSync(program("ctl", "holdfastctl"), ["--json", ...args], { encoding: "utf8" });
const at = ({ socket }, ...args) => run("--socket", socket, "--timeout", "5", ...args);
const queue = (node, ...args) => at(node, "queue", ...args).status === 0;
const isReady = (node) => JSON.parse(at(node, "cluster", "status").stdout).ready;
const kill = ({ child }) => !child || until(() => child.signalCode !== null || !child.kill("SIGKILL"));
const configOf = ({ dir }) => join(dir, "holdfast.conf");

function start(node) {
  node.child = spawn(program("server", "holdfastd"), ["--config", configOf(node)], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  node.log = "";
  node.child.stderr.on("data", (text) => {
    node.log += text;
  });
}

/** Replaces the data directory of a stopped node with the one that the command creates. */
function create(node, ...command) {
  const config = configOf(node);
  rmSync(join(node.dir, "data"), { recursive: true });
  assert.equal(run(...command, "--config", config).status, 0);
}

/** Returns the nodes of a stopped cluster, and a backup that contains the queue `kept`. */
async function lostCluster(t, count) {
  const c = await Cluster.up({ nodes: count, set: { "election-timeout-ms": ELECTION_MS } });
  const nodes = c.info.nodes.map((node) => ({ ...node }));
  t.after(() => Promise.all(nodes.map(kill)).then(() => c.down()));
  const backup = join(c.dir, "backup");
  await until(() => queue(nodes[0], "create", "kept"));
  c.ctl(nodes[0].id, "backup", backup);
  c.run("down");
  return { nodes, backup };
}

async function expectRefusal(node) {
  await until(() => REFUSAL.test(node.log) || OVERWRITTEN.test(node.log));
  assert.doesNotMatch(node.log, OVERWRITTEN);
}

test("nodes from data init neither outvote nor overwrite a node that was restored alone", async (t) => {
  const { nodes, backup } = await lostCluster(t, 3);
  const [restored, second, third] = nodes;
  create(restored, "restore", backup);
  for (const node of [second, third]) create(node, "data", "init");

  // A node that has met the restored node does not vote, even if that node then fails.
  [restored, second].forEach(start);
  await until(() => second.log.includes("event=peer.up"));
  await kill(restored);
  start(third);
  await until(() => second.log.includes("event=peer.up peer=3"));
  for (const end = performance.now() + 8 * ELECTION_MS; performance.now() < end; await sleep(500))
    assert.ok(!queue(second, "create", "forked"));
  await until(() => second.log.includes("Node 1 was restored from a backup"));

  // Nodes that know nothing of the restore form an empty cluster, which the restored node does not join.
  await kill(second);
  start(second);
  await until(() => queue(second, "create", "forked"));
  start(restored);
  await expectRefusal(restored);

  // It does not join after a change of that cluster's members either.
  await kill(restored);
  const [, address] = /^initial-cluster =.*?\b1=([^,\s]+)/m.exec(readFileSync(configOf(restored), "utf8"));
  await until(() => at(second, "cluster", "remove", "1", "--yes").status === 0);
  at(second, "cluster", "add", "1", address); // This times out, and leaves the node a standby.
  start(restored);
  await expectRefusal(restored);

  await Promise.all([second, third].map(kill));
  create(second, "restore", backup);
  create(third, "data", "init"); // A minority without the backup copies it from the leader.
  [second, third].forEach(start);
  await until(() => queue(third, "show", "kept") && isReady(third));
  assert.doesNotMatch(restored.log, /quarantine/);
});

test("a node that is restored again after all its peers were replaced can be replaced too", async (t) => {
  const { nodes, backup } = await lostCluster(t, 3);
  const [first, ...others] = nodes;
  async function replace(node) {
    await kill(node);
    create(node, "data", "init");
    start(node);
    await until(() => queue(node, "show", "newer") && node.log.includes("event=disk.rejoined"));
  }
  for (const node of nodes) create(node, "restore", backup);
  nodes.forEach(start);
  await until(() => queue(first, "create", "newer"));
  for (const node of others) await replace(node);

  await kill(first);
  create(first, "restore", backup);
  start(first);
  await expectRefusal(first);
  await replace(first);
});

test("a peer that was new when it connected cannot overwrite a restored node later", async (t) => {
  const { nodes, backup } = await lostCluster(t, 5);
  const [restored, late, ...founders] = nodes;
  create(restored, "restore", backup);
  for (const node of [late, ...founders]) create(node, "data", "init");
  founders.forEach(start);
  await until(() => queue(founders[0], "create", "forked"));
  await Promise.all(founders.map(kill));

  [restored, late].forEach(start);
  await until(() => late.log.includes("event=peer.up peer=1"));
  founders.forEach(start);
  await until(() => {
    at(late, "cluster", "step-down", "--to", "2");
    return JSON.parse(at(late, "cluster", "status").stdout).serving;
  });
  await until(() => queue(late, "create", "later"));
  await sleep(3 * ELECTION_MS);
  assert.doesNotMatch(restored.log, OVERWRITTEN);
  assert.ok(!queue(restored, "show", "forked"));
});
