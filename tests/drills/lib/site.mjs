// The scenarios of the site drill. Each has its own cluster.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { program, root, until } from "../../e2e/lib/harness.mjs";
import { Sites } from "../../e2e/lib/sites.mjs";
import { holdfastctl, Topics } from "../../e2e/lib/subscriptions.mjs";
import { Clients, WAIT_MS } from "./support/site_clients.mjs";

const SCENARIOS = process.env.DRILL_SHORT ? "failover" : "failover,snapshot,fetch,upgrade";
const { values: arg } = parseArgs({
  options: { only: { type: "string", default: SCENARIOS }, old: { type: "string" } },
});
const LIMIT_MS = process.env.DRILL_SHORT ? 5000 : 1000;
const BIN = process.env.HOLDFAST_BIN ?? join(root, "build");
const EARLY_MESSAGES = 200;

const cleanups = [];
const cleanUp = () =>
  cleanups
    .splice(0)
    .reverse()
    .forEach((cleanup) => cleanup());
process.on("exit", cleanUp);
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

let passed = 0;
async function step(title, action) {
  const began = Date.now();
  const note = await action();
  passed++;
  console.log(`ok ${title} (${((Date.now() - began) / 1000).toFixed(1)} s)${note ? `: ${note}` : ""}`);
}

async function start(options) {
  const s = await Sites.up(options);
  cleanups.push(() => s.down());
  return s;
}

async function connect(s, ids) {
  const clients = await Clients.open(s, ids);
  cleanups.push(() => clients.close());
  return clients;
}

async function offline(...args) {
  const { code, err } = await holdfastctl(args);
  assert.equal(code, 0, err);
}

const messages = async (s, id, queue) => (await s.json(id, `queue show ${queue}`)).messages;

/** Waits until the standby is complete, and has everything that the member `via` has applied. */
async function caughtUp(s, via) {
  const { applied_index: index } = await s.json(via, "cluster status");
  await until(async () => {
    const status = await s.json(4, "cluster status");
    return status.applied_index >= index && status.complete;
  }, WAIT_MS);
}

/** Fails over to node 4, which refuses until it has noticed that the voters are gone. */
async function recover(s) {
  return until(async () => {
    const { code, out, err } = await s.ctl(4, "cluster recover --yes --json");
    assert.equal(code, 0, err);
    return { since: JSON.parse(out).complete_as_of, question: err };
  }, WAIT_MS);
}

// --- Losing a site under load ---

async function prepareState(s, clients) {
  const later = clients.library.queue("later");
  const first = await later.publish("once", { dedupId: "d", delaySecs: 3600 });
  const job = await later.publish("job", { jobId: "j", delaySecs: 3600 });
  await later.publish("due", { delaySecs: 8 });
  await s.json(1, "schedule create tick --queue ticks --every 2s --body tick");
  await clients.library.queue("finished").publish("finished");
  await clients.drain("finished", () => {});
  return { first, job };
}

async function checkState(s, clients, { first, job }) {
  const later = clients.library.queue("later");
  const again = await later.publishWithResult("once", { dedupId: "d", delaySecs: 3600 });
  assert.deepEqual([again.isDuplicate, again.id], [true, first]);
  const kept = await later.publishWithResult("job", { jobId: "j", delaySecs: 3600 });
  assert.deepEqual([kept.job, kept.id], ["kept", job]);
  const due = [];
  const consumer = await later.consume((message) => due.push(message.text()));
  const ticks = await messages(s, 4, "ticks");
  await until(async () => due.length > 0 && (await messages(s, 4, "ticks")) > ticks, WAIT_MS);
  await consumer.stop();
  assert.deepEqual(due, ["due"]);
  assert.equal((await s.json(4, "queue show later")).delayed, 2);
  assert.equal(await messages(s, 4, "finished"), 0);
}

async function rehearse(s, clients) {
  const required = clients.confirmed.size;
  await caughtUp(s, 1);
  await s.json(4, "backup", s.path("rehearsal.backup"));
  const copy = await Topics.up(1);
  try {
    copy.restore(s.path("rehearsal.backup"));
    await copy.start();
    assert.ok((await copy.show("orders")).messages >= required);
  } finally {
    copy.cluster.down();
  }
  await clients.progress();
}

async function hangStandby(s, clients) {
  const { term } = await s.json(1, "cluster status");
  process.kill(s.pid(4), "SIGSTOP");
  clients.takeLongestPause();
  const began = Date.now();
  await s.json(1, "queue create beside-a-hung-standby");
  const createMs = Date.now() - began;
  await clients.progress(100);
  const pauseMs = clients.takeLongestPause();
  process.kill(s.pid(4), "SIGCONT");
  assert.ok(Math.max(createMs, pauseMs) < LIMIT_MS, `${createMs} ms to create a queue, ${pauseMs} ms to confirm`);
  assert.equal((await s.json(1, "cluster status")).term, term);
  await caughtUp(s, 1);
}

async function failBack(s, clients) {
  s.link.isUp = true;
  await Promise.all([1, 2, 3].map((id) => s.invite(id, 4)));
  for (const id of [1, 2, 3]) await s.json(4, `cluster add ${id} ${s.address(id)} --standby --timeout 120`);
  clients.takeLongestPause();
  for (const id of [1, 2, 3]) {
    await s.json(id, `cluster add ${id} --timeout 120`);
    await until(async () => (await s.json(id, "cluster status")).ready, WAIT_MS);
    clients.ids = [1, 2, 3, 4, 5, 6].filter((other) => other <= id || other > id + 3);
    await s.json(id, `cluster add ${id + 3} --standby --timeout 120`);
  }
  await until(() => clients.connectedTo().every((id) => id <= 3), WAIT_MS);
  await clients.progress();
  const pauseMs = clients.takeLongestPause();
  assert.deepEqual(await s.roles(1), { 1: "voter", 2: "voter", 3: "voter", 4: "standby", 5: "standby", 6: "standby" });
  assert.ok(pauseMs < LIMIT_MS, `a client waited for ${pauseMs} ms`);
  return `the longest pause was ${pauseMs} ms`;
}

async function failover() {
  const s = await start({ set: { "drain-secs": 1 } });
  const received = new Set();
  const missing = () => [...clients.confirmed].filter(([label]) => !received.has(label));
  for (const queue of ["orders", "later", "ticks", "finished"]) await s.json(1, `queue create ${queue}`);
  const clients = await connect(s, [1, 2, 3]);
  let state, lostMs, since;
  await step("a standby is added under the load of three protocols", async () => {
    await clients.startLoad("orders");
    assert.equal((await s.add(4, 1, "--standby")).complete, true);
  });
  await step("a backup from the standby restores a second cluster", () => rehearse(s, clients));
  await step("a hung standby delays nothing", () => hangStandby(s, clients));
  await step("the first site is lost, and the clients continue at the second with their keys", async () => {
    state = await prepareState(s, clients);
    await caughtUp(s, 1);
    await clients.progress();
    lostMs = Date.now();
    s.cut();
    await clients.progress(2); // The rescue needs a confirmed message that the standby lacks.
    await s.loseFirstSite();
    ({ since } = await recover(s));
    clients.ids = [4];
    await clients.progress();
  });
  await step("delays, schedules, job ids, deduplication and acks continue", () => checkState(s, clients, state));
  await step("only the last moment is missing", async () => {
    await clients.whilePaused(() => clients.drain("orders", (label) => received.add(label)));
    const lost = missing();
    const oldestMs = lostMs - Math.min(lostMs, ...lost.map(([, at]) => at));
    assert.ok(lost.length > 0, "nothing is missing, so the rescue would prove nothing");
    assert.ok(oldestMs < LIMIT_MS, `a message from ${oldestMs} ms before the loss is missing`);
    return `${lost.length} messages, from ${oldestMs} ms before the loss on`;
  });
  await step("the rescue from one old disk returns every confirmed message", async () => {
    // A follower may lack the very last entries.
    const [, id] = (await Promise.all([1, 2, 3].map(async (id) => [await lastIndex(s, id), id]))).sort(
      ([a], [b]) => b - a,
    )[0];
    await offline("data", "backup", s.path(`node${id}/data`), s.path("old.backup"));
    await s.json(4, "queue restore orders", s.path("old.backup"), "--as", "orders-late", "--since", since);
    const count = await messages(s, 4, "orders-late");
    await s.json(4, "msg move orders-late --to orders");
    await clients.whilePaused(async () => {
      await clients.drain("orders", (label) => received.add(label));
      assert.deepEqual(missing(), []);
    });
    return `${count} messages were rescued`;
  });
  await step("the second site gets two more voters", async () => {
    await Promise.all([5, 6].map((id) => s.invite(id, 4)));
    for (const id of [5, 6]) await s.json(4, `cluster add ${id} ${s.address(id)} --timeout 120`);
  });
  await step("the votes return to the first site", () => failBack(s, clients));
  await step("the failback has lost no message", async () => {
    await clients.whilePaused(async () => {
      await clients.drain("orders", (label) => received.add(label));
      assert.deepEqual(missing(), []);
    });
    return `${clients.confirmed.size} were confirmed`;
  });
}

async function lastIndex(s, id) {
  return JSON.parse((await holdfastctl(["data", "check", s.path(`node${id}/data`), "--json"])).out).last_index;
}

// --- Losing a site during a catch-up ---

/** Starts one voter and a complete standby. The voter then outruns its log while the link is cut. The link returns with
 * a low rate. Returns the labels that the standby had. */
async function fallBehind(set) {
  const s = await start({ nodes: 1, set: { "snapshot-min-bytes": 1 << 20, ...set } });
  await s.add(4, 1, "--standby");
  await s.json(1, "queue create orders");
  const clients = await connect(s, [1]);
  const queue = clients.library.queue("orders");
  const early = Array.from({ length: EARLY_MESSAGES }, (_, i) => `early-${i}`);
  await Promise.all(early.map((label) => queue.publish(`${label} ${"x".repeat(4000)}`)));
  await caughtUp(s, 1);
  s.cut();
  const { last_index: index } = await s.json(4, "cluster status");
  await until(
    async () => {
      for (let i = 0; i < 50; i++) await queue.publish(`late ${"x".repeat(60000)}`, { durability: 1 });
      return (await s.json(1, "cluster status")).first_index > index + 1;
    },
    WAIT_MS,
    0,
  );
  Object.assign(s.link, { mbit: 8, sentBytes: 0, isUp: true });
  return { s, clients, early };
}

async function checkEarly(clients, queue, early) {
  const received = new Set();
  clients.ids = [4];
  await clients.drain(queue, (label) => received.add(label));
  assert.deepEqual(received, new Set(early));
}

async function snapshot() {
  await step("a failover during a snapshot transfer keeps the last complete state", async () => {
    const { s, clients, early } = await fallBehind({});
    await until(() => s.link.sentBytes > 1 << 20, WAIT_MS);
    await s.loseFirstSite();
    assert.doesNotMatch(s.log(4), /snapshot\.restored/);
    await recover(s);
    await checkEarly(clients, "orders", early);
  });
}

async function fetch() {
  await step("after a failover during a fetch, the kept copy has the last complete state", async () => {
    const { s, clients, early } = await fallBehind({ "resident-bytes": 2 << 20 });
    await until(() => /snapshot\.restored/.test(s.log(4)), WAIT_MS);
    await s.loseFirstSite();
    const { question } = await recover(s);
    const kept = readdirSync(s.path("node4/data")).find((name) => name.startsWith("complete-"));
    assert.ok(kept && question.includes(kept), question);
    assert.match(question, /orders/);
    await offline("data", "backup", s.path("node4/data", kept), s.path("kept.backup"));
    await s.json(4, "queue restore orders", s.path("kept.backup"), "--as", "orders-kept");
    await checkEarly(clients, "orders-kept", early);
  });
}

// --- Upgrading ---

/** Runs deploy/rolling over the nodes, and restarts each with this build. */
async function roll(s) {
  const via = s.path("via");
  writeFileSync(via, 'ID=$1 exec sh -c "$2"\n');
  const local = (command) => `HOLDFAST_BIN=${BIN} ${root}/deploy/local-cluster ${command} $ID --dir ${s.path()}`;
  const ctl = `${program("ctl", "holdfastctl")} --socket ${s.path()}/node$ID/control.sock`;
  const options = ["--via", `sh ${via} {}`, "--ctl", ctl, "--do", `${local("stop")} && ${local("start")}`];
  return (await promisify(execFile)(join(root, "deploy/rolling"), [...options, "1", "2", "3", "4"])).stdout;
}

/** Runs an action whose nodes start with the old build. */
async function withOldBuild(action) {
  process.env.HOLDFAST_BIN = arg.old ?? BIN;
  return action().finally(() => (process.env.HOLDFAST_BIN = BIN));
}

async function upgrade() {
  const s = await withOldBuild(() => start({ set: { "drain-secs": 0 } }));
  await withOldBuild(() => s.invite(4, 1));
  await s.json(1, `cluster add 4 ${s.address(4)} --standby --timeout 120`);
  const raise = `cluster format-version ${(await s.json(1, "cluster status")).format_version + 1}`;
  await step("a rolling upgrade skips a standby that is down", async () => {
    await s.cluster.command("kill", "4");
    assert.match(await roll(s), /^skipping the unreachable standby 4[^]*^done: 3 nodes/m);
    assert.match((await s.ctl(1, raise)).err, /node 4, is down.*'cluster remove 4'/);
  });
  await step("a rolling upgrade includes a running standby", async () => {
    await withOldBuild(() => s.cluster.command("start", "4"));
    await until(async () => (await s.json(4, "cluster status")).leader, WAIT_MS);
    assert.match(await roll(s), /^4: ready[^]*^done: 4 nodes/m);
    if (arg.old) await s.json(1, raise);
    await caughtUp(s, 1);
  });
}

let failed = 0;
for (const scenario of arg.only.split(",")) {
  await { failover, snapshot, fetch, upgrade }[scenario]().catch((error) => {
    console.log(`FAIL ${scenario}:`, error);
    failed++;
  });
  cleanUp();
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
