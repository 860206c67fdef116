// Tests SIGTERM. The node must transfer its leadership, close its clients gradually over drain-secs, and exit with 0.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { after, before, test } from "node:test";
import tls from "node:tls";
import { Cluster, Client, program, sleep, until } from "../lib/harness.mjs";
import { get, parseLogfmt, readLog } from "../lib/monitoring.mjs";

const DRAIN_SECS = 8;
const SOON_MS = 6000; // A node that takes longer than this has waited for drain-secs.
const CLIENTS = 60;

let cluster;
const children = [];
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3, set: { "drain-secs": DRAIN_SECS } });
    await cluster.waitLeader();
  },
  { timeout: 120000 },
);
after(() => {
  for (const child of children) if (child.exitCode === null) child.kill("SIGKILL");
  cluster?.down();
});

const nodeOf = (id) => cluster.info.nodes.find((n) => n.id === id);

/** Returns the id of the serving leader, or 0. Queries the nodes directly, because local-cluster does not know the nodes
 * that this test started. */
async function serving() {
  for (const node of cluster.info.nodes) {
    const page = await get(`${node.metrics}/status`).catch(() => null);
    if (page && JSON.parse(page.text).serving) return node.id;
  }
  return 0;
}

async function makeLeader(id) {
  await until(
    async () => {
      const leader = await serving();
      if (leader !== id && leader !== 0)
        spawnSync(program("ctl", "holdfastctl"), [
          "--socket",
          nodeOf(leader).socket,
          "cluster",
          "step-down",
          "--to",
          String(id),
        ]);
      return leader === id;
    },
    undefined,
    300,
  );
}

/** Restarts a node as a child process of this test, so that its exit code is available. */
async function adopt(id) {
  const node = nodeOf(id);
  cluster.run("stop", String(id));
  const child = spawn(program("server", "holdfastd"), ["--config", join(node.dir, "holdfast.conf")], {
    stdio: ["ignore", "ignore", "pipe"],
  });
  children.push(child);
  child.text = "";
  child.stderr.on("data", (d) => {
    child.text += d;
  });
  child.ended = new Promise((done) => child.on("exit", (code, signal) => done({ code, signal })));
  await until(async () => (await get(`${node.metrics}/readyz`)).status === 200, 30000);
  return child;
}

async function term(child) {
  const from = performance.now();
  child.kill("SIGTERM");
  const end = await child.ended;
  return { ...end, ms: performance.now() - from };
}

test("a follower closes its clients one after the other, and exits with 0", async () => {
  const leader = await cluster.waitLeader();
  const id = [1, 2, 3].find((n) => n !== leader);
  const child = await adopt(id);
  const clients = await Promise.all(Array.from({ length: CLIENTS }, () => Client.open(nodeOf(id).url, cluster.ca)));
  for (const c of clients) c.send(cluster.login("publisher"));
  for (const c of clients) assert.equal((await c.reply()).status, "Success.");
  const times = clients.map((c) => c.closed.then(() => Date.now()));
  const ended = term(child);
  const draining = await until(() =>
    child.text
      .split("\n")
      .slice(0, -1)
      .find((line) => line.includes("event=node.draining")),
  );
  const from = Date.parse(parseLogfmt(draining).ts);
  const refused = await until(() =>
    Client.open(nodeOf(id).url, cluster.ca).then(
      (c) => c.drop().then(() => false),
      () => true,
    ),
  );
  assert.ok(refused, "a draining node must reject new connections");
  assert.match((await get(`${nodeOf(id).metrics}/readyz`)).text, /stopping/);
  const isThere = (c) => c.closeCode === undefined;
  await until(
    async () => {
      // Retry, because the chosen client may be the next one to be closed.
      const reply = await clients.findLast(isThere).ask({ body: "while draining", durability: 1 });
      assert.equal(reply.status, "Success.");
      return true;
    },
    DRAIN_SECS * 1000,
    0,
  );
  const at = (await Promise.all(times)).map((t) => t - from).sort((a, b) => a - b);
  const end = await ended;
  assert.deepEqual([end.code, end.signal], [0, null], child.text);
  const windowMs = DRAIN_SECS * 1000;
  for (const part of [0.25, 0.5, 0.75]) {
    // A slow machine can only delay the closes.
    const closed = at.filter((t) => t < windowMs * part).length / CLIENTS;
    assert.ok(closed < part + 0.2, `${closed} of all were closed after ${part} of the time`);
  }
  assert.ok(at[CLIENTS / 4] < windowMs * 0.75, "the closes must be spread over drain-secs");
  assert.ok(at.at(-1) < 1.5 * windowMs && end.ms < 2 * windowMs, `${at.at(-1)} ms, ${end.ms} ms`);
  cluster.run("start", String(id));
});

test("a stopping node closes its idle HTTP connections at once, and lets the others finish a request", async (t) => {
  const slow = await Cluster.up({ set: { "drain-secs": 600, "network-threads": 1 } });
  t.after(() => slow.down());
  const follower = slow.info.nodes.find(({ id }) => id !== slow.leader());
  const { hostname, port } = new URL(follower.admin);
  const { id, secret } = slow.info.access_key;
  const header = `POST /v1/queue/list HTTP/1.1\r\nHost: h\r\nAuthorization: Bearer ${id}:${secret}\r\nContent-Length: 2\r\n`;
  const ask = async (socket, text = `${header}\r\n{}`) => {
    socket.received = "";
    socket.write(text);
    return until(() => socket.received);
  };
  const open = async () => {
    const socket = tls.connect({ host: hostname, port, ca: slow.ca }).setEncoding("latin1");
    socket.on("data", (text) => (socket.received += text));
    await once(socket, "secureConnect");
    return socket;
  };
  const pool = [];
  while (pool.length < 8) pool.push(await open());
  for (const socket of pool) assert.match(await ask(socket), /^HTTP\/1\.1 200/);
  const [busy, ...idle] = pool;
  assert.match(await ask(busy, `${header}Expect: 100-continue\r\n\r\n`), /^HTTP\/1\.1 100/);
  const unused = await open();

  const stopped = slow.command("stop", String(follower.id));
  await until(() => idle.every((socket) => socket.destroyed));
  await sleep(200); // The drain gets several turns in which it could interrupt the other two.
  assert.match(await ask(busy, "{}"), /^HTTP\/1\.1 200[^]*Connection: close/);
  assert.match(await ask(unused), /^HTTP\/1\.1 200/);
  unused.destroy();
  await stopped;
});

test("a follower without clients does not wait", async () => {
  const leader = await cluster.waitLeader();
  const id = [1, 2, 3].find((n) => n !== leader);
  const child = await adopt(id);
  const end = await term(child);
  assert.deepEqual([end.code, end.signal], [0, null], child.text);
  assert.ok(end.ms < SOON_MS, `${end.ms} ms`);
  cluster.run("start", String(id));
});

test("a leader transfers leadership, then closes its clients and exits with 0", async () => {
  const id = await cluster.waitLeader();
  const child = await adopt(id); // The restart has made another node the leader.
  await makeLeader(id);
  const c = await cluster.publisher({ node: id - 1 });
  const elsewhere = await until(() => cluster.publisher({ node: id % 3 }));
  const end = await term(child);
  assert.deepEqual([end.code, end.signal], [0, null], child.text);
  assert.match(child.text, /event=leader\.ended[^]*event=node\.draining/);
  assert.match(child.text, /event=node\.stopped clean=yes/);
  await c.closed;
  const next = await cluster.waitLeader(id);
  assert.notEqual(next, id);
  assert.equal((await elsewhere.ask({ body: "after", durability: 2 })).status, "Success.");
  await elsewhere.drop();
  cluster.run("start", String(id));
  for (const node of cluster.info.nodes) readLog(node);
});

test("two nodes that stop together do not keep passing leadership to each other", async () => {
  const pair = [await adopt(1), await adopt(2)];
  await makeLeader(1);
  cluster.run("stop", "3"); // Each stopping node is now the other's only possible successor.
  // The clients keep both nodes in the draining phase.
  const clients = await Promise.all(
    Array.from({ length: 20 }, (_, i) => until(() => cluster.publisher({ node: i % 2 }))),
  );
  for (const child of pair) child.text = "";
  const ends = await Promise.all(pair.map(term));
  await Promise.all(clients.map((c) => c.closed));
  for (const id of [1, 2, 3]) cluster.run("start", String(id));
  for (const end of ends) assert.deepEqual([end.code, end.signal], [0, null]);
  const terms = pair.flatMap((child) => [...child.text.matchAll(/ term=(\d+)/g)].map((match) => Number(match[1])));
  const elections = Math.max(...terms) - Math.min(...terms);
  assert.ok(elections >= 1 && elections <= 10, `the term rose by ${elections}`);
});

test("a node without a quorum still exits with 0", async () => {
  const leader = await cluster.waitLeader();
  const id = [1, 2, 3].find((n) => n !== leader);
  const child = await adopt(id);
  for (const other of [1, 2, 3]) if (other !== id) cluster.run("kill", String(other));
  await until(async () => (await get(`${nodeOf(id).metrics}/readyz`)).status === 503);
  const end = await term(child);
  assert.deepEqual([end.code, end.signal], [0, null], child.text);
  assert.ok(end.ms < SOON_MS, `${end.ms} ms`);
});
