#!/usr/bin/env node
// The bitflips drill. It flips one bit in a stopped node's data directory and starts the node, under continuous load.
// The node must recover, either because the flip is harmless or by fetching its data from the others.
import { spawnSync } from "node:child_process";
import {
  closeSync,
  existsSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { Rng } from "./support/rng.mjs";
import { RESIDENT_BYTES, segmentCounts, segmentFiles } from "./backlog.mjs";
import { makeBody, readBody } from "./support/body.mjs";
import { Cluster, ctl, poll, run } from "./support/cluster.mjs";

const { values: arg } = parseArgs({
  options: {
    count: { type: "string", default: process.env.DRILL_SHORT ? "6" : "30" },
    seed: { type: "string", default: String(Date.now() % 1000000007) },
    "base-port": { type: "string", default: process.env.DRILL_PORT ?? "24200" },
    "wait-ms": { type: "string", default: "60000" }, // The time limit for a node to recover.
    keep: { type: "boolean", default: false },
  },
});
const count = Number(arg.count);
const LAG = 600; // The consumers stay this many messages behind, so that there is a backlog on disk.
const seed = arg.seed;
const rng = new Rng(seed, "flips");
const dir = mkdtempSync(join(tmpdir(), "holdfast-flips-"));
const root = dirname(dirname(dirname(dirname(fileURLToPath(import.meta.url)))));
const print = (line) => console.log(line);
const cluster = new Cluster({
  script: process.env.QX_LOCAL_CLUSTER ?? join(root, "deploy", "local-cluster"),
  dir,
  basePort: Number(arg["base-port"]),
  nodes: 3,
});
const failures = [];
const fail = (text) => {
  failures.push(text);
  print(`FAILED: ${text}`);
};

const until = (fn, what, ms = Number(arg["wait-ms"])) => poll(fn, what, ms, 100);

// ---- Load: publishers record confirmations, and subscribers record deliveries
const confirmed = new Map(); // key -> durability
const received = new Set();
let broken = 0; // The number of corrupt bodies.
let loading = true;
let draining = true;
let paused = false;

async function publisher(i) {
  const own = new Rng(seed, `p${i}`);
  for (let n = 0; loading;) {
    let link = null;
    try {
      link = await cluster.logIn("publisher", {}, own.pick(cluster.nodes));
      while (loading && !link.shut) {
        if (paused) {
          await sleep(50);
          continue;
        }
        const key = `${seed}-p${i}-${++n}`;
        const durability = own.int(1, 2);
        const reply = await link.request({
          body: makeBody(key, durability, 0, own.chance(0.1) ? own.int(5000, 40000) : own.int(0, 2000)),
          durability,
        });
        if (reply.status === "Success.") confirmed.set(key, durability);
        await sleep(own.int(0, 25));
      }
      link.drop("bye");
    } catch {
      link?.drop("failed");
      await sleep(200);
    }
  }
}

async function subscriber(i) {
  const own = new Rng(seed, `s${i}`);
  while (draining) {
    let link = null;
    try {
      link = await cluster.logIn("subscriber", { capacity: 30 }, own.pick(cluster.nodes), (frame, from) => {
        if (frame.body === undefined) return;
        const { k, bad } = readBody(frame.body);
        if (bad) broken++;
        received.add(k);
        const acknowledge = () => {
          if (from.shut) return;
          if (loading && confirmed.size - received.size < LAG) setTimeout(acknowledge, 50);
          else from.request({ id: frame.id, ack: 1 }).catch(() => {});
        };
        // Some acks are delayed further, so that old messages are in flight.
        setTimeout(acknowledge, own.chance(0.05) ? own.int(1000, 8000) : 0);
      });
      const end = Date.now() + own.int(5000, 40000);
      while (draining && !link.shut && Date.now() < end) await sleep(100);
      if (!link.shut) await link.request({ logout: true });
      link.drop("bye");
    } catch {
      link?.drop("failed");
      await sleep(200);
    }
  }
}

// ---- Nodes
const data = (id) => join(dir, `node${id}`, "data");
const nodeLog = (id) => readFileSync(join(dir, `node${id}`, "log"), "utf8");
const status = (id) => cluster.ask(id, "cluster", "status");

/** Waits until the node has left the recovering state and has reached the commit index that the leader first reported.
 * With a fresh index on each poll, the leader would always be one entry ahead. A follower learns of a commit with the
 * next entry, and polling blocks this process's load. */
async function untilRecovered(id) {
  let mark = 0;
  await until(async () => {
    const leader = mark === 0 && (await cluster.leader());
    if (leader) mark = status(leader)?.commit_index ?? 0;
    const mine = mark && status(id);
    return mine && mine.recovering === false && !mine.rejoining && mine.applied_index >= mark;
  }, `node ${id} has recovered`);
}

async function compareDigests() {
  paused = true;
  try {
    await until(() => {
      const states = cluster.ids().map((id) => cluster.ask(id, "cluster", "digest"));
      if (!states.every((s) => s && s.applied_index === states[0].applied_index)) return false;
      if (states.every((s) => s.digest === states[0].digest)) return true;
      throw new Error(`digests differ at ${states[0].applied_index}: ${states.map((s) => s.digest)}`);
    }, "the nodes are at one entry");
  } finally {
    paused = false;
  }
}

// ---- Bit flips
const MARK = 48; // The size of the sync marker after the last record.

/** Returns the file's content without trailing zeros. */
function used(file) {
  const bytes = readFileSync(file);
  let size = bytes.length;
  while (size > 0 && bytes[size - 1] === 0) size--;
  return bytes.subarray(0, size);
}

/** Returns true if the file is unchanged, except for startup cleanup of trailing space, the sync marker or a
 * preallocated segment. */
function isKept(file, was) {
  if (!existsSync(file)) return was.length <= 64;
  const is = used(file);
  return was.subarray(0, is.length).equals(is) && was.length - is.length <= MARK + 8;
}

const filesIn = (id, subdirectory) =>
  readdirSync(join(data(id), subdirectory))
    .filter((name) => name !== "next.tmp")
    .map((name) => join(subdirectory, name));

/** Picks a random bit, usually in the used part of a file and sometimes in the space after it. */
function pickBit(id, n) {
  const kind =
    process.env.DRILL_BACKLOG || n % 3 === 1 ? "backlog" : rng.weighted({ log: 55, snapshots: 25, meta: 12, boot: 8 });
  let files =
    kind === "meta"
      ? ["meta-1", "meta-2"]
      : kind === "boot"
        ? ["boot"]
        : kind === "backlog"
          ? segmentFiles(data(id))
          : filesIn(id, kind);
  if (kind === "backlog") files = files.filter((file) => statSync(join(data(id), file)).size > 0);
  if (kind === "backlog" && files.length === 0) throw new Error(`node ${id} has no segment file`);
  if (files.length === 0) files = ["meta-1"];
  const file = rng.pick(files);
  const bytes = readFileSync(join(data(id), file));
  let end = bytes.length;
  if (kind === "log" && rng.chance(0.85)) while (end > 64 && bytes[end - 1] === 0) end--;
  // Many log flips are near the end, because the last records are the hardest case.
  // The end of a backlog segment has usually not been read yet.
  const from =
    kind === "log" && rng.chance(0.4)
      ? Math.max(0, end - 3000)
      : kind === "backlog" && rng.chance(0.8)
        ? Math.max(0, end - 100000)
        : 0;
  return { kind, file, at: rng.int(from, end - 1), bit: rng.int(0, 7) };
}

/** Returns the new value of the byte. */
function flip(id, { file, at, bit }) {
  const fd = openSync(join(data(id), file), "r+");
  const byte = Buffer.alloc(1);
  readSync(fd, byte, 0, 1, at);
  byte[0] ^= 1 << bit;
  writeSync(fd, byte, 0, 1, at);
  closeSync(fd);
  return byte[0];
}

/** Checks that the quarantine directory contains all the old files. Then deletes it, so that the node can create
 * another. */
function checkQuarantine(id, name, before) {
  for (const [file, bytes] of before)
    if (!isKept(join(data(id), name, file), bytes)) fail(`node ${id}: ${name} does not have ${file} as it was`);
  if (!existsSync(join(data(id), name, "reason"))) fail(`node ${id}: ${name} has no reason file`);
  rmSync(join(data(id), name), { recursive: true });
}

/** Makes the node the leader, so that it reads its corrupt segment file. Waits until the file is consumed or repaired. */
async function readFlipped(id, { file, at }, flipped) {
  await until(
    () => status(id)?.serving || (cluster.ask(id, "cluster", "step-down", "--to", id) && false),
    `node ${id} leads`,
  );
  return until(() => {
    try {
      const byte = readFileSync(join(data(id), file))[at];
      return byte !== undefined && byte !== flipped && "repaired from the others";
    } catch {
      return "consumed, or repaired and consumed";
    }
  }, `${file} of node ${id} is repaired or consumed`);
}

const tally = {};
async function oneFlip(n, id) {
  await until(() => segmentCounts(cluster).every((files) => files > 0), "every node has segment files");
  const how = rng.chance(0.35) ? "kill" : "stop";
  await cluster.verb(how, id);
  const place = pickBit(id, n);
  const flipped = flip(id, place);
  const before = [...filesIn(id, "log"), ...filesIn(id, "snapshots")].map((file) => [file, used(join(data(id), file))]);
  const examined = spawnSync(ctl, ["data", "check", data(id), "--json"], { encoding: "utf8", timeout: 60000 });
  const starts = JSON.parse(examined.stdout).starts;
  const logged = nodeLog(id).length;
  await cluster.verb("start", id);
  await untilRecovered(id);
  const said = nodeLog(id).slice(logged);
  const quarantines = readdirSync(data(id)).filter((name) => name.startsWith("quarantine"));
  const outcome =
    quarantines.length > 0
      ? "quarantined and repaired from the others"
      : place.kind === "backlog"
        ? await readFlipped(id, place, flipped)
        : said.includes("event=raft.tail_truncated")
          ? "truncated as a torn tail"
          : place.kind === "meta"
            ? "repaired from the other copy"
            : place.kind === "boot"
              ? "taken as a crash"
              : "harmless";
  const where = `flip ${n}: node ${id} after ${how}, ${place.file} byte ${place.at} bit ${place.bit}`;
  if (quarantines.length > 1) fail(`${where}: ${quarantines}`);
  if (starts !== (quarantines.length === 0))
    fail(`${where}: data check said ${starts ? "good" : "damaged"}, and it was ${outcome}`);
  if ((said.match(/event=disk\.damaged/g) ?? []).length !== quarantines.length)
    fail(`${where}: expected one log line per quarantine`);
  for (const name of quarantines) checkQuarantine(id, name, before);
  if (!quarantines.length)
    for (const [file] of before)
      if (file.endsWith(".snap") && !existsSync(join(data(id), file)) && filesIn(id, "snapshots").length === 0)
        fail(`${where}: ${file} is gone`);
  const key = `${place.kind}: ${outcome}`;
  tally[key] = (tally[key] ?? 0) + 1;
  print(`${where}: ${outcome}`);
}

async function drained() {
  const admin = await cluster.logIn("admin", {}, cluster.nodes[0]);
  try {
    return (await admin.request({ cmd: "getlivestats" })).csv.startsWith("0,");
  } finally {
    admin.drop("bye");
  }
}

// ---- Main
let done = 0;
try {
  const text = await run(
    cluster.script,
    [
      "up",
      "--nodes",
      "3",
      "--dir",
      dir,
      "--base-port",
      arg["base-port"],
      "--set",
      "snapshot-min-bytes=300000",
      "--set",
      `resident-bytes=${RESIDENT_BYTES}`,
      "--set",
      "recovery-grace-secs=300",
      "--json",
    ],
    { timeoutMs: 180000 },
  );
  cluster.info = JSON.parse(text);
  cluster.nodes = cluster.info.nodes;
  cluster.ca = readFileSync(cluster.info.ca);
  print(`seed ${seed}, ${count} flips, ${dir}`);
  const publishers = [publisher(0), publisher(1), publisher(2)];
  const subscribers = [subscriber(0), subscriber(1)];
  await until(() => confirmed.size > LAG, "the load runs");
  for (let last = null; done < count; done++) {
    const id = rng.pick(cluster.ids().filter((x) => x !== last));
    last = id;
    await oneFlip(done + 1, id);
    if (done % 10 === 9) await compareDigests();
    const mark = confirmed.size;
    await until(() => confirmed.size > mark + 10, "publishing goes on");
  }
  loading = false;
  await Promise.all(publishers);
  await until(() => drained().catch(() => false), "the queue is drained", 120000);
  await until(() => segmentCounts(cluster).every((files) => files === 0), "the segment files are deleted");
  await compareDigests();
  draining = false;
  await Promise.all(subscribers);
} catch (error) {
  fail(error.message);
}
loading = draining = false;
const lost = [...confirmed.keys()].filter((key) => !received.has(key));
for (const key of lost.slice(0, 10)) fail(`lost: ${key}, durability ${confirmed.get(key)}`);
if (broken > 0) fail(`${broken} bodies are corrupt`);
await cluster.downAll().catch((error) => fail(error.message));
for (const id of failures.length ? [] : cluster.ids()) {
  const examined = spawnSync(ctl, ["data", "check", data(id)], { encoding: "utf8", timeout: 60000 });
  if (examined.status !== 0) fail(`node ${id} at the end: ${examined.stdout}`);
}
for (const key of Object.keys(tally).sort()) print(`${String(tally[key]).padStart(5)}  ${key}`);
print(`${done} of ${count} flips; ${confirmed.size} messages confirmed, ${lost.length} lost`);
if (!arg.keep && !failures.length) rmSync(dir, { recursive: true, force: true });
else print(`kept: ${dir}; again: bitflips --seed ${seed} --count ${count}`);
print(`${done} passed, ${failures.length} failed`);
process.exit(failures.length || done < count ? 1 : 0);
