// The faults and checks of the transparent-failover drill. crowd.mjs implements the clients. Times are printed but not
// checked.
import { fork } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { Cluster, sleep, sleepNow, until } from "../../e2e/lib/harness.mjs";
import { Crowd } from "./support/crowd.mjs";
import { Lan } from "./support/lan.mjs";
import { Rng } from "./support/rng.mjs";

const text = { type: "string" };
const { values: options } = parseArgs({
  options: { clients: text, rounds: text, only: text, seed: { ...text, default: "1" } },
});
const CLIENTS = Number(options.clients);
const ROUNDS = Number(options.rounds);
const RATE = Math.min(600, 1.5 * CLIENTS); // Messages per second.
const BURST = 60; // The number of senders that publish just before a fault.
const TIMEOUT_MS = 90000;
const now = () => performance.now();

// Each fault hits the leader and returns when that node is back.
const FAULTS = {
  async killed(leader) {
    crowd.dead = leader;
    process.kill(leader.pid, "SIGKILL");
    await all("are back", (member) => member.line && member.node !== leader);
    crowd.dead = undefined;
    await cluster.command("start", String(leader.id));
  },
  async paused(leader) {
    process.kill(leader.pid, "SIGSTOP");
    await sleep(3000);
    process.kill(leader.pid, "SIGCONT");
  },
  async isolated(leader) {
    const repair = await lan.cutOff(leader.id);
    await sleep(4000);
    await repair();
  },
  async transferred(leader) {
    await control(leader, "cluster", "step-down");
    await until(async () => (await stableLeader()) !== leader, TIMEOUT_MS);
  },
};

const chosen = options.only?.split(",") ?? Object.keys(FAULTS);
if (!(CLIENTS >= 24 && ROUNDS >= 1 && chosen.every((name) => name in FAULTS))) {
  console.error(
    `usage: transparent-failover [--clients N] [--rounds N] [--only ${Object.keys(FAULTS)}] [--seed N]; at least 24 clients`,
  );
  process.exit(2);
}

const lan = await Lan.enter();
const set = {
  "election-timeout-ms": 1000,
  "max-tasks": 2 * CLIENTS,
  "no-reply-timeout-secs": 60,
  "lease-secs": 5,
  "saved-session-timeout-secs": CLIENTS > 1000 ? 30 : 10,
};
const cluster = await (lan ? lan.up(set) : Cluster.up({ set }));
process.on("exit", () => {
  for (const id of ["1", "2", "3"]) cluster.run("kill", id); // A clean stop would wait for the clients.
  cluster.down();
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const { nodes } = cluster.info;
for (const node of nodes) node.host ??= "127.0.0.1";
const crowd = new Crowd({ cluster, count: CLIENTS, rate: RATE, seed: options.seed });
const { members } = crowd;
const rng = new Rng(options.seed, "faults");

/** Works like holdfastctl --json. Starting a process would block all clients. */
async function control(node, ...argv) {
  const socket = net.connect(node.socket);
  socket.write(`${JSON.stringify({ argv })}\n`);
  const [line] = await once(createInterface(socket), "line", { signal: AbortSignal.timeout(TIMEOUT_MS) }).finally(() =>
    socket.destroy(),
  );
  return JSON.parse(line).json;
}

/** Waits until all nodes follow one leader, and returns it. */
function stableLeader() {
  return until(async () => {
    const states = await Promise.all(nodes.map((node) => control(node, "cluster", "status")));
    const leader = states.find((state) => state.role === "leader" && state.serving);
    const isStable =
      leader?.peers.every((peer) => peer.connected && peer.lag < 100) &&
      states.every((state) => state.leader === leader.node);
    return isStable && nodes[leader.node - 1];
  }, TIMEOUT_MS);
}

function all(what, condition) {
  return until(() => members.every(condition), TIMEOUT_MS).catch(() => {
    const others = members.filter((member) => !condition(member));
    throw new Error(
      `not all clients ${what}: ${others.length}, as ${others
        .slice(0, 5)
        .map((m) => (m.line ? m : `${m} (${m.failure})`))
        .join("; ")}`,
    );
  });
}

/** Waits until all clients are logged in and have the replies to all their current requests. */
function served() {
  const since = now();
  return all("are served", (member) => member.line && [...member.asked].every(({ at }) => at > since));
}

/** Runs the action for 50 clients at a time. */
async function inBatches(some, action) {
  const left = some.values();
  const done = Promise.all(
    Array.from({ length: 50 }, async () => {
      for (const member of left) await action(member);
    }),
  );
  await Promise.race([done, sleep(TIMEOUT_MS)]);
  await all("are let in", (member) => member.line);
}

/** Checks that every receiver gets a message. An open connection does not prove that the leader still knows the
 * receiver. */
async function callTheRoll() {
  crowd.absent = new Set(members.filter((member) => !member.isSender));
  await (crowd.rollCall = all("are given messages", (member) => !crowd.absent.has(member)).catch((error) =>
    crowd.errors.push(`${crowd.phase}: ${error.message}`),
  ));
}

/** Sends the leader a burst of publishes. It is faster than these clients and otherwise rarely has requests in
 * progress. */
async function makeBusy(leader) {
  process.kill(leader.pid, "SIGSTOP");
  for (const member of rng.shuffle(members.filter(({ isSender }) => isSender)).slice(0, BURST)) member.wake();
  await sleep(10);
  process.kill(leader.pid, "SIGCONT");
  sleepNow(4 * rng.next());
}

let witnesses;

function startWitnesses(leader) {
  const login = cluster.ctl(leader, "queue", "create", "witness").logins.subscriber;
  witnesses = nodes.map(({ url }) => {
    const child = fork(new URL("witness.mjs", import.meta.url));
    child.send({ url: `${url}witness`, ca: String(cluster.ca), login });
    return child;
  });
}

/** Returns the longest pause on the other nodes since the previous call. */
async function askWitnesses(leader) {
  const pauses = await Promise.all(witnesses.map(async (child) => (child.send(0), await once(child, "message"))[0]));
  return Math.max(...pauses.filter((_, i) => nodes[i] !== leader));
}

async function round(fault) {
  await inBatches(
    members.filter((member) => member.node !== member.home),
    (member) => member.goHome(),
  );
  const leader = await stableLeader();
  leader.pid = cluster.pids()[leader.id - 1];
  await sleep(300);
  await served();
  const own = members.filter((member) => member.node === leader);
  const others = members.filter((member) => member.node !== leader);
  const closedBefore = crowd.closed.length;
  await askWitnesses(leader);
  await makeBusy(leader);
  for (const member of members) member.longestMs = 0;
  crowd.faultAt = now();
  await fault(leader);
  await stableLeader();
  await sleep(300);
  await served();
  const longest = (some) => some.reduce((ms, member) => Math.max(ms, member.longestMs), 0);
  const backMs = own.reduce((ms, member) => Math.max(ms, member.backAt - crowd.faultAt), 0);
  return {
    closed: crowd.closed.length - closedBefore,
    othersMs: longest(others),
    witnessMs: await askWitnesses(leader),
    ownMs: fault === FAULTS.killed ? backMs : longest(own),
  };
}

async function drill(name) {
  const rounds = [];
  while (rounds.length < ROUNDS) {
    crowd.phase = `${name} ${rounds.length + 1}`;
    rounds.push(await round(FAULTS[name]));
  }
  const quantiles = (key) =>
    [0.5, 0.99].map((share) => Math.round(rounds.map((r) => r[key]).sort((a, b) => a - b)[Math.floor(ROUNDS * share)]));
  const times = (key) => `p50 ${quantiles(key).join(" ms, p99 ")} ms`;
  const own = name === "killed" ? "the dead node's clients are all back after" : "at the old leader";
  console.log(
    `${name} x ${ROUNDS}: ${rounds.reduce((sum, r) => sum + r.closed, 0)} closed on running nodes; longest pause at the other nodes ${times("othersMs")} (of a client in its own process ${times("witnessMs")}); ${own} ${times("ownMs")}`,
  );
  await callTheRoll();
}

async function drain() {
  crowd.phase = "at the end";
  crowd.isSending = false;
  await served();
  for (const queue of [cluster.info.queue, ...Crowd.QUEUES]) {
    await until(
      async () => (await control(await stableLeader(), "queue", "show", queue)).messages === 0,
      TIMEOUT_MS,
    ).catch(() => crowd.errors.push(`the queue ${queue} does not get empty`));
  }
}

const delay = monitorEventLoopDelay();
try {
  const { id } = await stableLeader();
  for (const queue of Crowd.QUEUES) cluster.ctl(id, "queue", "create", queue);
  startWitnesses(id);
  await inBatches(members, (member) => member.connect());
  delay.enable();
  for (const name of chosen) {
    if (name === "isolated" && !lan)
      console.log("note transparent-failover: no leader is isolated, since there are no network namespaces here");
    else await drill(name);
  }
  await drain();
} catch (error) {
  crowd.errors.unshift(`the drill did not finish (${crowd.phase}): ${error.message}`);
}

const unconfirmed = [...crowd.received].filter((body) => !crowd.confirmed.has(body));
const faults = Object.entries({
  "no connection is closed on a running node": crowd.closed,
  "nothing confirmed is lost": [...crowd.confirmed].filter((body) => !crowd.received.has(body)),
  "nothing is stored twice": [...crowd.storedTwice],
  "replies come in order": crowd.disorder,
  "all clients are served, and see no error": crowd.errors,
});
console.log(
  `${CLIENTS} clients, seed ${options.seed}: ${crowd.confirmed.size} confirmed, ${crowd.sent - crowd.confirmed.size} without a reply (${unconfirmed.length} of them stored), ${crowd.sessionsLost} sessions not resumed`,
);
console.log(`pauses include the clients' own process, which was late by up to ${Math.round(delay.max / 1e6)} ms`);
for (const [check, found] of faults)
  console.log(
    found.length > 0 ? `FAIL ${check}: ${found.length}, as ${found.slice(0, 5).join("; ")}` : `ok   ${check}`,
  );
const failed = faults.filter(([, found]) => found.length > 0).length;
console.log(`${faults.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
