// Measures the sustained rate and the server CPU time of the base protocol and of batches, and compares them with the
// floor, which is a cluster that performs only the unavoidable work for a message (floor.c).
//
//   node tests/bench/throughput.mjs [--modes floor,base,batch] [--durabilities 1,2] [--sizes 1024,100]
//                                   [--rounds 3] [--seconds 5] [--old DIR] [--set NAME=VALUE]...
//
// Four publishers with 256 unconfirmed publishes each and four consumers with a capacity of 256 are spread over three
// nodes (throughput_load.c). Each round runs every case once, after a warm-up of a fifth of its duration. The table
// shows the medians of the rounds. --old adds the same cases for the server in another build directory.
//
// "cpu" is the CPU time of all nodes in seconds per 100,000 messages, "core" is that of the leader's core thread, and
// "client" is that of the load generator. "other" is the share of the machine that neither the nodes nor the generator
// used. It includes the kernel's disk threads, and a high value means that other programs disturbed the run.
// The data is in TMPDIR. HOLDFAST_BIN selects another build directory.
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { cpus } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { parseArgs, promisify } from "node:util";
import { Cluster, root, sleep } from "../e2e/lib/harness.mjs";
import { median } from "./shapes/lib.mjs";

const text = (fallback) => ({ type: "string", ...(fallback && { default: fallback }) });
const { values: arg } = parseArgs({
  options: {
    modes: text("floor,base,batch"),
    durabilities: text("1,2"),
    sizes: text("1024,100"),
    rounds: text("3"),
    seconds: text("5"),
    old: text(),
    set: { type: "string", multiple: true, default: [] },
  },
});
const BIN = process.env.HOLDFAST_BIN ?? join(root, "build");
const CAPACITY = 256;

const cleanups = new Set();
process.on("exit", () => [...cleanups].reverse().forEach((cleanup) => cleanup()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Starts three nodes of the server in a build directory. */
async function startCluster(bin) {
  process.env.HOLDFAST_BIN = bin;
  const set = {
    "max-messages": 1000000,
    "max-messages-memory": 2 ** 32,
    ...Object.fromEntries(arg.set.map((pair) => pair.split("="))),
  };
  const cluster = await Cluster.up({ nodes: 3, set: { "network-threads": 0, ...set } });
  cleanups.add(() => cluster.down());
  return cluster;
}

/** Runs a program until it ends or this script exits. Returns its JSON output. */
async function run(path, args) {
  const running = promisify(execFile)(join(BIN, path), args);
  const stop = () => running.child.kill();
  cleanups.add(stop);
  return JSON.parse((await running.finally(() => cleanups.delete(stop))).stdout);
}

/** Returns the share of one CPU that the main thread of a process uses in the middle of the measured time. In the server,
 * that thread is the core thread. */
async function mainThreadLoad(pid) {
  const cpuMs = () => Number(readFileSync(`/proc/${pid}/task/${pid}/schedstat`, "utf8").split(" ")[0]) / 1e6;
  await sleep(350 * arg.seconds);
  const [usedMs, beganMs] = [cpuMs(), performance.now()];
  await sleep(750 * arg.seconds);
  return (cpuMs() - usedMs) / (performance.now() - beganMs);
}

/** Runs the load against the nodes, of which the first is the leader. Returns the figures of one table row. */
async function load({ cluster, mode, size, durability }, nodes, login) {
  const isBatched = mode !== "base";
  const more = isBatched ? { extended: true, batch: true } : {};
  const options = {
    publisher: JSON.stringify(login("publisher", more)),
    subscriber: JSON.stringify(login("subscriber", { capacity: CAPACITY, ...more })),
    batch: Number(isBatched),
    size,
    durability,
    "warm-ms": Math.round(200 * arg.seconds),
    ms: Math.round(1000 * arg.seconds),
    pids: nodes.map(({ pid }) => pid),
  };
  const coreLoad = mainThreadLoad(nodes[0].pid);
  const r = await run("tests/bench/throughput-load", [
    cluster.info.ca,
    ...nodes.map(({ url }) => url),
    ...Object.entries(options).map((pair) => pair.join("=")),
  ]);
  const idle = r.idleTicks / r.allTicks;
  const other = Math.max(0, 1 - idle - (r.serverUs + r.ownUs) / r.us / cpus().length);
  const core = ((await coreLoad) * r.us) / r.messages / 10;
  return {
    core,
    rate: (r.messages * 1e6) / r.us,
    cpu: r.serverUs / r.messages / 10,
    client: r.ownUs / r.messages / 10,
    idle,
    other,
  };
}

function measureServer(one) {
  const { cluster } = one;
  const leader = cluster.leader();
  const nodes = [...cluster.info.nodes].sort((a, b) => (b.id === leader) - (a.id === leader));
  return load(one, nodes, (role, more) => cluster.login(role, more));
}

async function measureFloor(one) {
  const { dir } = one.cluster;
  const floor = spawn(
    join(BIN, "tests/bench/bench-floor"),
    [join(dir, "server.pem"), join(dir, "server.key"), dir, `fsync=${Number(one.durability === 2)}`],
    { stdio: ["ignore", "pipe", "inherit"] },
  );
  const stop = () => floor.kill();
  cleanups.add(stop);
  const [line] = await once(createInterface(floor.stdout), "line");
  const result = await load(
    one,
    JSON.parse(line).map(({ port, pid }) => ({ url: `wss://localhost:${port}/`, pid })),
    (role) => ({ role }),
  );
  stop();
  await once(floor, "exit");
  cleanups.delete(stop);
  return result;
}

function printTable(cases) {
  const row = (...columns) =>
    console.log(columns.map((column, i) => (i ? String(column).padStart(11) : column.padEnd(10))).join(""));
  const figure = ({ results }, name) => median(results.map((result) => result[name]));
  const percent = (share) => `${Math.round(100 * share)}%`;
  /** Returns a figure of one case relative to the case that differs from it in the given properties. */
  const ratio = (one, name, differences) => {
    const wanted = { ...one, ...differences };
    const other = cases.find((c) => ["mode", "size", "durability", "isOld"].every((key) => c[key] === wanted[key]));
    return other === undefined || other === one ? "" : (figure(one, name) / figure(other, name)).toFixed(2);
  };
  row(
    "mode",
    "bytes",
    "durability",
    "rate/s",
    "cpu",
    "core",
    "client",
    "idle",
    "other",
    "cpu/floor",
    "rate/base",
    "rate/d1",
    arg.old ? "cpu/old" : "",
  );
  for (const one of cases)
    row(
      `${one.isOld ? "old " : ""}${one.mode}`,
      one.size,
      one.durability,
      figure(one, "rate").toFixed(0),
      figure(one, "cpu").toFixed(3),
      figure(one, "core").toFixed(3),
      figure(one, "client").toFixed(3),
      percent(figure(one, "idle")),
      percent(figure(one, "other")),
      ratio(one, "cpu", { mode: "floor", isOld: false }),
      ratio(one, "rate", { mode: "base" }),
      ratio(one, "rate", { durability: 1 }),
      ratio(one, "cpu", { isOld: true }),
    );
}

const builds = arg.old ? [{ isOld: true, cluster: await startCluster(resolve(arg.old)) }] : [];
builds.push({ isOld: false, cluster: await startCluster(BIN) });
const cases = [];
for (const size of arg.sizes.split(",").map(Number))
  for (const durability of arg.durabilities.split(",").map(Number))
    for (const mode of arg.modes.split(","))
      for (const build of builds)
        if (mode !== "floor" || !build.isOld) cases.push({ ...build, mode, size, durability, results: [] });
for (let round = 0; round < Number(arg.rounds); round++)
  for (const one of cases) one.results.push(await (one.mode === "floor" ? measureFloor : measureServer)(one));
printTable(cases);
process.exit(0);
