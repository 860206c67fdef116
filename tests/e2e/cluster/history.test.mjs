// Tests the history id: what happens when nodes with the same cluster-token but different data meet.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, readdirSync, readFileSync, renameSync, rmSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, program, until } from "../lib/harness.mjs";

const CTL = program("ctl", "holdfastctl");
const run = (...args) => spawnSync(CTL, args, { encoding: "utf8" });
const at = ({ socket }, ...args) => run("--socket", socket, "--timeout", "5", ...args);
const json = (node, ...args) => JSON.parse(at(node, "--json", ...args).stdout);
const status = (node) => json(node, "cluster", "status");
const problem = (node, kind) => json(node, "problems").problems.find((p) => p.kind === kind);
const create = (node, name) => until(() => at(node, "queue", "declare", name).status === 0);
const has = (node, name) => status(node).ready && at(node, "queue", "show", name).status === 0;
const data = ({ dir }, name = "data") => join(dir, name);
const config = ({ dir }) => join(dir, "holdfast.conf");

function start(node, env = {}) {
  node.child = spawn(program("server", "holdfastd"), ["--config", config(node)], {
    env: { ...process.env, HOLDFAST_AUTO_INIT: "yes", ...env },
    stdio: ["ignore", "ignore", "pipe"],
  });
  node.exited = once(node.child, "exit");
  node.log = "";
  node.child.stderr.on("data", (text) => (node.log += text));
}

const stop = (...nodes) => Promise.all(nodes.map((node) => node.child?.kill("SIGKILL") && node.exited));

/** Returns the nodes of a stopped cluster that has the queue `real`. Each node's field `history` is the id. */
async function stoppedCluster(t, count = 3) {
  const c = await Cluster.up({ nodes: count, set: { "election-timeout-ms": 1000 } });
  const nodes = c.info.nodes.map((node) => ({ ...node }));
  t.after(() => stop(...nodes).then(() => c.down()));
  await create(nodes[0], "real");
  await until(() => nodes.every((node) => has(node, "real")));
  const { history } = status(nodes[0]);
  assert.match(history, /^[0-9a-f]{16}$/);
  c.run("down");
  return nodes.map((node) => Object.assign(node, { history }));
}

async function mount(node) {
  await stop(node);
  rmSync(data(node), { recursive: true });
  renameSync(data(node, "volume"), data(node));
  start(node);
}

/** Returns the first message that `holdfastctl notify` sends for the node and that matches. */
async function notification(t, node, pattern) {
  const bodies = [];
  const server = createServer(async (request, response) => {
    bodies.push(Buffer.concat(await request.toArray()).toString());
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const env = { ...process.env, HOLDFAST_WEBHOOK_URL: `http://127.0.0.1:${server.address().port}/` };
  const args = ["--socket", node.socket, "notify", "--dir", node.dir, "--grace", "1"];
  const child = spawn(CTL, args, { env, stdio: "ignore" });
  t.after(() => (child.kill("SIGKILL"), server.close()));
  return until(() => bodies.find((body) => pattern.test(body)));
}

test("an empty cluster and the real one report each other, and the real data returns with its volumes", async (t) => {
  const nodes = await stoppedCluster(t);
  const [first, second, third] = nodes;
  const real = first.history;
  assert.match(run("data", "check", data(first)).stdout, new RegExp(`^history ${real}$`, "m"));
  for (const node of nodes) renameSync(data(node), data(node, "volume"));
  for (const node of nodes) start(node);
  await create(first, "empty");
  await until(() => nodes.every((node) => has(node, "empty")));
  const empty = status(first).history;
  assert.notEqual(empty, real);

  await mount(first);
  await create(second, "later");
  const { last_index, term } = await until(() => status(first).role && status(first));
  for (const node of [first, second]) {
    const found = await until(() => problem(node, "other-history"));
    assert.equal(found.severity, "critical");
    assert.match(found.text, new RegExp(`node 1 at \\S+ has history ${real} up to entry ${last_index}\\b`));
    assert.match(found.text, new RegExp(`has history ${empty}`));
    assert.match(at(node, "status").stdout, new RegExp(`history: ${status(node).history}\n.*different clusters`, "s"));
    await until(() => node.log.includes("event=cluster.other_history"));
    await notification(t, node, /different clusters/);
  }
  assert.deepEqual([status(first).last_index, status(first).term, status(first).ready], [last_index, term, false]);

  // A node without data does not choose between the two.
  await stop(second);
  rmSync(data(second), { recursive: true });
  start(second);
  await until(() => second.log.includes("have the data of different clusters"));
  assert.equal(status(second).history, "none");

  await mount(third);
  await until(() => nodes.every((node) => has(node, "real") && status(node).history === real));
  await until(() => json(first, "problems").problem_count === 0);
  assert.ok(nodes.every((node) => !readdirSync(data(node)).some((name) => name.startsWith("quarantine"))));
});

test("the nodes that `cluster recover` has replaced stop serving, allow a backup, and can be added again", async (t) => {
  const [survivor, ...lost] = await stoppedCluster(t);
  assert.equal(run("cluster", "recover", "--config", config(survivor), "--yes").status, 0);
  for (const node of lost) start(node);
  await create(lost[0], "forked");

  start(survivor);
  await until(() => lost.every((node) => status(node).member === "split"));
  assert.match(status(survivor).history, new RegExp(`^${survivor.history}-1-[0-9a-f]{8}$`));
  for (const node of [survivor, ...lost]) await until(() => problem(node, "other-history").cause.includes("recover"));
  for (const node of lost) {
    assert.notEqual(at(node, "queue", "declare", "more").status, 0);
    await until(() => at(node, "backup", data(node, "backup")).status === 0);
  }

  // The second replaced node keeps running while the first one is added.
  const addresses = new Map(json(lost[0], "status").nodes.map(({ id, address }) => [id, address]));
  for (const node of lost) {
    await stop(node);
    rmSync(data(node), { recursive: true });
    start(node);
    await until(() => at(survivor, "cluster", "add", String(node.id), addresses.get(node.id)).status === 0);
    await until(() => has(node, "real") && !has(node, "forked"));
  }
});

test("split nodes help no other node to serve, and serve again when their files are deleted", async (t) => {
  const [recovered, ...old] = await stoppedCluster(t);
  assert.equal(run("cluster", "recover", "--config", config(recovered), "--yes").status, 0);
  for (const node of [recovered, ...old]) start(node);
  await until(() => old.every((node) => status(node).member === "split"));
  await stop(recovered);
  rmSync(data(recovered), { recursive: true });
  start(recovered);
  await until(() => recovered.log.includes("one of the two nodes is split"));
  assert.equal(status(recovered).history, "none");
  assert.match(problem(old[0], "no-leader").next, /delete split-DATE/);
  for (const node of old) {
    await stop(node);
    start(node);
    await until(() => status(node).member === "split");
  }
  const isSplitFile = (name) => name.startsWith("split-");
  for (const node of old) rmSync(join(data(node), readdirSync(data(node)).find(isSplitFile)));
  await until(() => [recovered, ...old].every((node) => has(node, "real")));
});

test("a surviving node cannot join a restore that has the same token", async (t) => {
  const nodes = await stoppedCluster(t);
  const [survivor] = nodes;
  const backup = data(survivor, "backup");
  for (const node of nodes) start(node);
  await until(() => at(survivor, "backup", backup).status === 0);
  await create(survivor, "later");
  await stop(...nodes);
  renameSync(data(survivor), data(survivor, "volume"));
  for (const node of nodes) {
    rmSync(data(node), { recursive: true, force: true });
    assert.equal(run("restore", backup, "--config", config(node)).status, 0);
    start(node);
  }
  await until(() => nodes.every((node) => has(node, "real")));
  await mount(survivor);
  await until(() => problem(survivor, "other-history") && problem(nodes[1], "other-history"));
  await until(() => has(nodes[1], "real") && !has(nodes[1], "later"));
  assert.equal(status(survivor).ready, false);
});

test("a clone of the leader is refused, and its address is reported", async (t) => {
  const nodes = await stoppedCluster(t);
  const clone = { dir: join(nodes[0].dir, "..", "clone") };
  t.after(() => stop(clone));
  cpSync(data(nodes[0]), data(clone), { recursive: true, filter: (path) => !path.endsWith(".sock") });
  cpSync(config(nodes[0]), config(clone));
  for (const node of nodes) start(node);
  await until(() => nodes.every((node) => has(node, "real")));
  const listeners = [...readFileSync(config(clone), "utf8").matchAll(/^(\S*listen) *= *[^\s,]*:(\d+)/gm)];
  const moved = listeners.map(([, key, port]) => [
    `HOLDFAST_${key.toUpperCase().replaceAll("-", "_")}`,
    `127.0.0.2:${port}`,
  ]);
  // The leader replies to `problems`, but only the other nodes meet its own clone.
  await until(() => status(nodes[0]).serving || (at(nodes[0], "cluster", "step-down", "--to", "1"), false));
  const downs = nodes[1].log.split("event=peer.down").length;
  start(clone, {
    ...Object.fromEntries(moved),
    HOLDFAST_DATA_DIR: data(clone),
    HOLDFAST_CONTROL_SOCKET: data(clone, "control.sock"),
  });
  const found = await until(() => problem(nodes[1], "node-copy"));
  assert.deepEqual([found.node, /from 127\.0\.0\.\d/.test(found.text)], [1, true]);
  assert.equal(nodes[1].log.split("event=peer.down").length, downs);
});
