#!/usr/bin/env node
// The detection drill. Its script describes the scenarios and preloads slowsync.c.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { rmSync, writeFileSync } from "node:fs";
import { availableParallelism } from "node:os";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { Cluster, program, sleep, until } from "../../e2e/lib/harness.mjs";
import { PeerProxies } from "../../e2e/lib/proxy.mjs";
import { Lan } from "./support/lan.mjs";

const { values: arg } = parseArgs({
  options: {
    only: { type: "string" },
    rounds: { type: "string", default: "7" },
    seconds: { type: "string", default: "60" },
  },
});
const IDS = [1, 2, 3];
const DEFAULTS = { "election-timeout-ms": 1000 }; // The harness would raise it.
const CALM_MS = 4000; // The suspicion time of a new cluster reaches its minimum within this time.
const socket = { servername: "localhost" }; // The certificates lack the addresses of the LAN.
const execute = promisify(execFile);
const lan = spawnSync("nft", ["--version"]).status === 0 && (await Lan.enter());
if (!lan) {
  console.log("skipped: needs network namespaces, iproute2 and nftables");
  process.exit(77);
}

/** Makes a node drop the packets that match an nftables expression, at all of the hooks at once. */
function drop(id, hooks, match = "tcp dport 7000") {
  const rules = hooks.map(
    (hook) => `add chain ip t ${hook} { type filter hook ${hook} priority 0; }; add rule ip t ${hook} ${match} drop`,
  );
  lan.at(id, `nft "add table ip t; ${rules.join("; ")}"`);
}

const heal = () => IDS.forEach((id) => lan.at(id, "nft flush ruleset"));
const suspend = (cluster, id) => process.kill(cluster.pids()[id - 1], "SIGSTOP");
const losePackets = (id) => drop(id, ["input"], "ip saddr 10.99.0.1-10.99.0.3 numgen random mod 100 < 5");

async function publish(client, body = "probe") {
  assert.equal((await client.ask({ body }, 60000)).status, "Success.");
}

async function publishFor(client, ms) {
  for (const end = performance.now() + ms; performance.now() < end; await sleep(20)) await publish(client);
}

/** Returns the milliseconds for which a follower's publisher waits after a fault of the leader. */
async function pauseAfter(cluster, inject) {
  const leader = await cluster.waitLeader();
  const client = await until(() => cluster.publisher({ node: leader % IDS.length, socket }));
  try {
    await publishFor(client, CALM_MS);
    const began = performance.now();
    inject(cluster, leader);
    await publish(client);
    return Math.round(performance.now() - began);
  } finally {
    process.kill(cluster.pids()[leader - 1], "SIGCONT");
    heal();
    await client.drop();
    await sleep(1500); // TCP retransmits what the fault has dropped.
  }
}

async function expectShortPauses(cluster, inject) {
  const pauses = [];
  for (let i = 0; i < Number(arg.rounds); i++) pauses.push(await pauseAfter(cluster, inject));
  const text = `pauses of ${pauses.join(", ")} ms`;
  pauses.sort((a, b) => a - b);
  assert.ok(pauses[pauses.length >> 1] <= 300 && pauses.at(-1) <= 600, text);
  return text;
}

async function expectNoElection(cluster, begin) {
  const term = () => Math.max(...IDS.map((id) => cluster.ctl(id, "cluster", "status").term));
  const before = term();
  const client = await cluster.publisher({ socket });
  await publishFor(client, CALM_MS);
  await Promise.all([begin(), publishFor(client, 1000 * arg.seconds)]);
  await client.drop();
  const terms = term() - before;
  assert.equal(terms, 0, `${terms} new terms`);
  return `no election in ${arg.seconds} s`;
}

async function electWithSlowFsyncs(cluster) {
  const files = IDS.map((id) => join(cluster.dir, `node${id}`, "sync-ms"));
  for (const file of files) writeFileSync(file, "500");
  const ms = await pauseAfter(cluster, suspend);
  for (const file of files) rmSync(file);
  assert.ok(ms <= 10000, `a pause of ${ms} ms`);
  return `a pause of ${ms} ms`;
}

function saturate({ info, dir }) {
  const target = ["--url", info.nodes[0].url, "--ca", info.ca, "--login-file", join(dir, "logins.json")];
  const load = "--yes --durability 1 --publishers 4 --subscribers 8 --window 1000 --capacity 1000".split(" ");
  return execute(program("ctl", "holdfastctl"), ["bench", ...target, ...load, "--seconds", arg.seconds]);
}

function occupyCpus() {
  const spin = () => execute("bash", ["-c", `while ((SECONDS < ${arg.seconds})); do :; done`]);
  return Promise.all(Array.from({ length: 8 * availableParallelism() }, spin));
}

/** Stops only the leader's core thread for 600 ms, with PTRACE_SEIZE and PTRACE_INTERRUPT. */
async function stallCore(cluster) {
  const pid = cluster.pids()[(await cluster.waitLeader()) - 1];
  const script = `import ctypes, time
for request in 0x4206, 0x4207: assert ctypes.CDLL(None).ptrace(request, ${pid}, None, None) == 0
time.sleep(0.6)`;
  await execute("python3", ["-c", script]);
}

/** Publishes large messages, each of which occupies the leader's network for about 500 ms. */
async function sendBurst(cluster) {
  const leader = await cluster.waitLeader();
  const client = await cluster.publisher({ node: leader - 1, socket });
  lan.at(leader, "tc qdisc add dev cable root tbf rate 2mbit burst 4k latency 1s");
  try {
    for (let i = 0; i < 3; i++) await publish(client, "x".repeat(60000));
  } finally {
    lan.at(leader, "tc qdisc del dev cable root");
    await client.drop();
  }
}

const proxies = await PeerProxies.open(IDS.length);
const scenarios = {
  suspended: (c) => expectShortPauses(c, suspend),
  cut: (c) => expectShortPauses(c, (_, id) => drop(id, ["input", "output"])),
  mute: (c) => expectShortPauses(c, (_, id) => drop(id, ["output"])),
  deaf: (c) => expectShortPauses(c, (_, id) => drop(id, ["input"])),
  "slow-fsync": electWithSlowFsyncs,
  loss: (c) => expectNoElection(c, () => IDS.forEach(losePackets)),
  load: (c) => expectNoElection(c, () => saturate(c)),
  busy: (c) => expectNoElection(c, occupyCpus),
  stall: (c) => expectNoElection(c, () => stallCore(c)),
  burst: (c) => expectNoElection(c, () => sendBurst(c)),
  latency: (c) => expectNoElection(c, () => proxies.delay(20)),
};

function up(name) {
  if (name === "latency") return Cluster.up({ set: { ...DEFAULTS, ...proxies.settings } });
  return name === "load" ? Cluster.up({ set: DEFAULTS }) : lan.up(DEFAULTS);
}

const names = arg.only?.split(",") ?? Object.keys(scenarios);
const bin = process.env.HOLDFAST_BIN;
let failed = 0;
for (const name of names) {
  assert.ok(scenarios[name], `--only ${name}: expected one of ${Object.keys(scenarios)}`);
  const cluster = await up(name);
  try {
    console.log(`ok ${name}: ${await scenarios[name](cluster)}`);
  } catch (error) {
    failed++;
    console.log(`FAIL ${name}: ${error.message}`);
  } finally {
    heal();
    cluster.down();
    // lan.up() has pointed this variable to its wrapper.
    if (bin) process.env.HOLDFAST_BIN = bin;
    else delete process.env.HOLDFAST_BIN;
  }
}
console.log(`${names.length - failed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);
