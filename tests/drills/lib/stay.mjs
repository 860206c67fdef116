// The drill `stay`: the faults, and the verdict. The clients are in crowd.mjs. Times are printed and not judged.
import { fork } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { monitorEventLoopDelay } from "node:perf_hooks";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { Cluster, sleep, sleepNow, until } from "../../e2e/lib.mjs";
import { Crowd } from "./crowd.mjs";
import { Lan } from "./lan.mjs";
import { Rng } from "./rng.mjs";

const text = { type: "string" };
const { values: options } = parseArgs({ options: { clients: text, rounds: text, only: text, seed: { ...text, default: "1" } } });
const CLIENTS = Number(options.clients);
const ROUNDS = Number(options.rounds);
const RATE = Math.min(600, 1.5 * CLIENTS); // messages a second
const BURST = 60; // senders that send just before a fault
const PATIENCE_MS = 90000;
const now = () => performance.now();

// Each strikes the leader, and ends when that is back.
const FAULTS = {
  async killed(leader) {
    crowd.dead = leader;
    process.kill(leader.pid, "SIGKILL");
    await all("are back", (member) => member.line && member.node !== leader);
    crowd.dead = undefined;
    await cluster.command("start", String(leader.id));
  },
  async frozen(leader) {
    process.kill(leader.pid, "SIGSTOP");
    await sleep(3000);
    process.kill(leader.pid, "SIGCONT");
  },
  async cut(leader) {
    const mend = await lan.cutOff(leader.id);
    await sleep(4000);
    await repair();
  },
  async handed(leader) {
    await control(leader, "cluster", "step-down");
    await until(async () => (await whole()) !== leader, PATIENCE_MS);
  },
};

const chosen = options.only?.split(",") ?? Object.keys(FAULTS);
if (!(CLIENTS >= 24 && ROUNDS >= 1 && chosen.every((name) => name in FAULTS))) {
  console.error(`usage: stay [--clients N] [--rounds N] [--only ${Object.keys(FAULTS)}] [--seed N]; at least 24 clients`);
  process.exit(2);
}

const lan = await Lan.enter();
const set = { "election-timeout-ms": 1000, "max-tasks": 2 * CLIENTS, "no-reply-timeout-secs": 60, "lease-secs": 5, "saved-session-timeout-secs": CLIENTS > 1000 ? 30 : 10 };
const cluster = await (lan ? lan.up(set) : Cluster.up({ set }));
process.on("exit", () => {
  for (const id of ["1", "2", "3"]) cluster.run("kill", id); // else they would take their time over the clients
  cluster.down();
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const { nodes } = cluster.info;
for (const node of nodes) node.host ??= "127.0.0.1";
const crowd = new Crowd({ cluster, count: CLIENTS, rate: RATE, seed: options.seed });
const { members } = crowd;
const rng = new Rng(options.seed, "faults");

/** As holdfastctl --json, but without a process: to start one would hold up all clients. */
async function control(node, ...argv) {
  const socket = net.connect(node.socket);
  socket.write(`${JSON.stringify({ argv })}\n`);
  const [line] = await once(createInterface(socket), "line", { signal: AbortSignal.timeout(PATIENCE_MS) }).finally(() => socket.destroy());
  return JSON.parse(line).json;
}

/** The leader, when all nodes follow it. */
function whole() {
  return until(async () => {
    const states = await Promise.all(nodes.map((node) => control(node, "cluster", "status")));
    const leader = states.find((state) => state.role === "leader" && state.serving);
    const isWhole = leader?.peers.every((peer) => peer.connected && peer.lag < 100) && states.every((state) => state.leader === leader.node);
    return isWhole && nodes[leader.node - 1];
  }, PATIENCE_MS);
}

function all(what, condition) {
  return until(() => members.every(condition), PATIENCE_MS).catch(() => {
    const others = members.filter((member) => !condition(member));
    throw new Error(`not all clients ${what}: ${others.length}, as ${others.slice(0, 5).map((m) => (m.line ? m : `${m} (${m.failure})`)).join("; ")}`);
  });
}

/** Until all are logged in, and have the replies to what they have asked by now. */
function served() {
  const since = now();
  return all("are served", (member) => member.line && [...member.asked].every(({ at }) => at > since));
}

/** Fifty at a time. */
async function inTurn(some, action) {
  const left = some.values();
  const done = Promise.all(Array.from({ length: 50 }, async () => { for (const member of left) await action(member); }));
  await Promise.race([done, sleep(PATIENCE_MS)]);
  await all("are let in", (member) => member.line);
}

/** A receiver that the leader has forgotten still has its connection: only a message shows that it counts. */
async function callTheRoll() {
  crowd.absent = new Set(members.filter((member) => !member.isSender));
  await (crowd.rollCall = all("are given messages", (member) => !crowd.absent.has(member)).catch((error) => crowd.surprises.push(`${crowd.phase}: ${error.message}`)));
}

/** A leader is faster than these clients, and has seldom anything under way. So it gets many publishes at once. */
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

/** The longest pause since they were last asked, at the other nodes. */
async function askWitnesses(leader) {
  const pauses = await Promise.all(witnesses.map(async (child) => (child.send(0), await once(child, "message"))[0]));
  return Math.max(...pauses.filter((_, i) => nodes[i] !== leader));
}

async function round(fault) {
  await inTurn(members.filter((member) => member.node !== member.home), (member) => member.goHome());
  const leader = await whole();
  leader.pid = cluster.pids()[leader.id - 1];
  await sleep(300);
  await served();
  const own = members.filter((member) => member.node === leader);
  const others = members.filter((member) => member.node !== leader);
  const closedBefore = crowd.closed.length;
  await askWitnesses(leader);
  await makeBusy(leader);
  for (const member of members) member.longestMs = 0;
  crowd.struck = now();
  await fault(leader);
  await whole();
  await sleep(300);
  await served();
  const longest = (some) => some.reduce((ms, member) => Math.max(ms, member.longestMs), 0);
  const backMs = own.reduce((ms, member) => Math.max(ms, member.backAt - crowd.struck), 0);
  return { closed: crowd.closed.length - closedBefore, othersMs: longest(others), witnessMs: await askWitnesses(leader), ownMs: fault === FAULTS.killed ? backMs : longest(own) };
}

async function drill(name) {
  const rounds = [];
  while (rounds.length < ROUNDS) {
    crowd.phase = `${name} ${rounds.length + 1}`;
    rounds.push(await round(FAULTS[name]));
  }
  const quantiles = (key) => [0.5, 0.99].map((share) => Math.round(rounds.map((r) => r[key]).sort((a, b) => a - b)[Math.floor(ROUNDS * share)]));
  const times = (key) => `p50 ${quantiles(key).join(" ms, p99 ")} ms`;
  const own = name === "killed" ? "the dead node's clients are all back after" : "at the old leader";
  console.log(`${name} x ${ROUNDS}: ${rounds.reduce((sum, r) => sum + r.closed, 0)} closed on living nodes; longest pause at the other nodes ${times("othersMs")} (of a client in its own process ${times("witnessMs")}); ${own} ${times("ownMs")}`);
  await callTheRoll();
}

async function drain() {
  crowd.phase = "at the end";
  crowd.isSending = false;
  await served();
  for (const queue of [cluster.info.queue, ...Crowd.QUEUES]) {
    await until(async () => (await control(await whole(), "queue", "show", queue)).messages === 0, PATIENCE_MS).catch(() => crowd.surprises.push(`the queue ${queue} does not get empty`));
  }
}

const delay = monitorEventLoopDelay();
try {
  const { id } = await whole();
  for (const queue of Crowd.QUEUES) cluster.ctl(id, "queue", "create", queue);
  startWitnesses(id);
  await inTurn(members, (member) => member.connect());
  delay.enable();
  for (const name of chosen) {
    if (name === "cut" && !lan) console.log("note stay: no leader is cut off, since there are no network namespaces here");
    else await drill(name);
  }
  await drain();
} catch (error) {
  crowd.surprises.unshift(`the drill did not come to its end (${crowd.phase}): ${error.message}`);
}

const unconfirmed = [...crowd.received].filter((body) => !crowd.confirmed.has(body));
const faults = Object.entries({
  "no connection is closed on a living node": crowd.closed,
  "nothing confirmed is lost": [...crowd.confirmed].filter((body) => !crowd.received.has(body)),
  "nothing is stored twice": [...crowd.storedTwice],
  "replies come in order": crowd.disorder,
  "all clients are served, and see no error": crowd.surprises,
});
console.log(`${CLIENTS} clients, seed ${options.seed}: ${crowd.confirmed.size} confirmed, ${crowd.sent - crowd.confirmed.size} without a reply (${unconfirmed.length} of them stored), ${crowd.sessionsLost} sessions not resumed`);
console.log(`pauses include the clients' own process, which was late by up to ${Math.round(delay.max / 1e6)} ms`);
for (const [check, found] of faults) console.log(found.length > 0 ? `FAIL ${check}: ${found.length}, as ${found.slice(0, 5).join("; ")}` : `ok   ${check}`);
const failed = faults.filter(([, found]) => found.length > 0).length;
console.log(`${faults.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
