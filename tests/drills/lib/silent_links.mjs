// The faults and checks of the silent-links drill.
import assert from "node:assert/strict";
import { execSync, spawn } from "node:child_process";
import { join } from "node:path";
import { PYTHON, program, root, sleep, until } from "../../e2e/lib/harness.mjs";
import { run } from "./support/cluster.mjs";
import { Crowd } from "./support/crowd.mjs";
import { Lan } from "./support/lan.mjs";

const MAX_PAUSE_MS = 3000;
const MAX_STALL_MS = 250; // Half of the time for which a queue's creation waits for a silent node.
const CUT_MS = 12000; // Longer than a node without a leader keeps its clients.
const TIMEOUT_MS = 60000;
const now = () => performance.now();

const lan = await Lan.enter();
if (!lan) {
  console.log("skipped: no network namespaces here");
  process.exit(77);
}
const cluster = await lan.up({ "election-timeout-ms": 1000 });
const { nodes, access_key: key } = cluster.info;
const pids = cluster.pids();
let library;
process.on("exit", () => {
  library?.kill();
  for (const { id } of nodes) cluster.run("kill", String(id));
  cluster.down();
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

const ctl = async (id, ...args) =>
  JSON.parse(await run(program("ctl", "holdfastctl"), ["--json", "--socket", nodes[id - 1].socket, ...args]));

/** Waits until all direct links are up, and returns the ids of the leader and the followers. */
function roles() {
  return until(async () => {
    const views = await Promise.all(nodes.map(({ id }) => ctl(id, "cluster", "status")));
    const leader = views.find((view) => view.role === "leader" && view.serving);
    const links = (id) => lan.at(id, "ss -Htn state established dport = :7000").trim().split("\n").length;
    assert.ok(leader.peers.every((peer) => peer.connected && peer.lag < 100));
    assert.ok(nodes.every(({ id }) => links(id) === 2));
    return [leader.node, ...leader.peers.map(({ id }) => id)];
  }, TIMEOUT_MS);
}

const results = [];
function check(name, isOk, detail) {
  results.push(isOk);
  console.log(`${isOk ? "ok  " : "FAIL"} ${name}: ${detail}`);
}
const checkPause = (name, ms, limit) => check(name, ms <= limit, `${Math.round(ms)} ms`);

// Each fault returns the function that ends it.
const SILENCES = {
  suspended(id) {
    process.kill(pids[id - 1], "SIGSTOP");
    return () => process.kill(pids[id - 1], "SIGCONT");
  },
  unplugged(id) {
    lan.at(id, "ip link set cable down");
    return () => lan.at(id, "ip link set cable up");
  },
};

async function drillLibrary() {
  const env = {
    PYTHONPATH: join(root, "src/client/python"),
    HOLDFAST_URL: "wss://localhost:9443",
    HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
    HOLDFAST_CA: cluster.info.ca,
  };
  const args = ["-B", join(root, "tests/drills/lib/silent_links.py"), ...nodes.map(({ host }) => host)];
  library = spawn(PYTHON, args, { env, stdio: ["ignore", "pipe", "inherit"] });
  let times = [];
  library.stdout.on("data", () => times.push(now()));
  const home = () => Number(/10\.99\.0\.(\d):9443/.exec(execSync("ss -Htn state established"))[1]);
  const progress = (count = times.length) => until(() => times.length > count + 20, TIMEOUT_MS);
  async function pauseOf(silence, id, action) {
    times = [now()];
    const repair = silence(id);
    await action?.();
    await progress();
    const pause = Math.max(...times.slice(1).map((at, i) => at - times[i]));
    repair();
    await roles();
    return pause;
  }
  await progress();
  const [leader, ...followers] = await roles();
  const other = followers.find((id) => id !== home());
  const stall = await pauseOf(SILENCES.suspended, other, () => ctl(leader, "queue", "create", "new"));
  checkPause("a queue is created while a follower is silent", stall, MAX_STALL_MS);
  for (const [name, silence] of Object.entries(SILENCES))
    checkPause(`the node of a library client is ${name}`, await pauseOf(silence, home()), MAX_PAUSE_MS);
  library.kill();
}

async function drillLinks() {
  const crowd = new Crowd({ cluster, count: 24, rate: 100, seed: "1" });
  const { members } = crowd;
  await Promise.all(members.map((member) => member.connect()));
  for (const direction of ["to and from", "to", "from"]) {
    const [leader, follower] = await roles();
    const pairs = { to: [follower, leader], from: [leader, follower] };
    for (const member of members) member.longestMs = 0;
    const repair = lan.cutLinks(direction.split(" and ").map((name) => pairs[name]));
    await sleep(CUT_MS);
    repair();
    await roles();
    await sleep(1000);
    const waits = members.flatMap(({ longestMs, asked }) => [longestMs, ...[...asked].map(({ at }) => now() - at)]);
    checkPause(`a follower's link ${direction} the leader is cut`, Math.max(...waits), MAX_PAUSE_MS);
  }
  crowd.isSending = false;
  await until(() => [...crowd.confirmed].every((body) => crowd.received.has(body)), TIMEOUT_MS);
  const faults = [...crowd.closed, ...crowd.storedTwice, ...crowd.disorder, ...crowd.errors];
  check("no disconnection, duplicate or error", faults.length === 0, faults[0] ?? `${crowd.confirmed.size} messages`);
}

const [leader] = await roles();
for (const queue of ["library", ...Crowd.QUEUES]) await ctl(leader, "queue", "create", queue);
await drillLibrary();
await drillLinks();
const failed = results.filter((isOk) => !isOk).length;
console.log(`${results.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
