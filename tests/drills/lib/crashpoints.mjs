// Implements the drill ../crashpoints, whose first comment describes it.
import { parseArgs } from "node:util";
import { ROUNDS, SET, Ledger, initOnce, live, missingParts, prepare } from "./rounds.mjs";
import { World, obstacle } from "./victim.mjs";

const isShort = Boolean(process.env.DRILL_SHORT);
const { values: arg } = parseArgs({
  options: {
    rounds: {
      type: "string",
      default: `init,${Object.keys(ROUNDS)
        .filter((name) => !isShort || name !== "paging")
        .join(",")}`,
    },
    how: { type: "string", default: isShort ? "whole,half" : "whole,half,send" },
    sends: { type: "string", default: "7" },
    seconds: { type: "string", default: isShort ? "50" : "" },
    at: { type: "string", default: "" },
    port: { type: "string", default: process.env.DRILL_PORT ?? "24300" },
  },
});
const HOW = {
  whole: ["--calls", "write,change"],
  half: ["--calls", "write", "--half"],
  send: ["--calls", "send"],
};
const rounds = arg.rounds.split(",");
const ways = arg.how.split(",");
const deadline = Date.now() + Number(arg.seconds) * 1000;
let sweeps = rounds.length * ways.length; // The number of sweeps that remain.
let world = null; // Reused between rounds.
let passed = 0;
let failed = 0;
const killedAt = new Map(); // system call and file -> number of kills
const print = (line) => console.log(line);

function verdict(name, wrong) {
  if (wrong.length) {
    failed++;
    print(`FAIL ${name}: ${wrong.join("; ")}`);
  } else passed++;
}

function tally({ call, path, to }) {
  const short = (text) =>
    text
      .replace(/[0-9a-f]{16}/g, "N")
      .replace(/quarantine-[0-9TZ-]+/, "quarantine-DATE")
      .replace(/socket:.*/, "socket");
  const key = `${call} ${short(path)}${to ? ` to ${short(to)}` : ""}`;
  killedAt.set(key, (killedAt.get(key) ?? 0) + 1);
}

/** Yields the crash points to test. With a deadline, they are evenly spread whenever the iteration stops. */
function* choose(total, step, end) {
  if (arg.at) return yield* arg.at.split(",").map(Number);
  if (!end) {
    for (let n = 1; n <= total; n += step) yield n;
    return;
  }
  const first = Math.random();
  for (let i = 0; i < total && (i === 0 || Date.now() < end); i++)
    yield 1 + Math.floor(((first + i * 0.618033988749895) % 1) * total);
}

/** Runs a round without a kill to list its system calls, and checks that every expected step occurs. */
async function count(name, how, once) {
  const whole = await once(HOW[how].filter((word) => word !== "--half"));
  const missing = !whole.survived
    ? ["its end"]
    : how === "whole" && name !== "init"
      ? missingParts(ROUNDS[name], whole.calls)
      : [];
  verdict(`${name} ${how}, not killed`, [...whole.wrong, ...missing.map((part) => `there is no sign of ${part}`)]);
  return whole.calls;
}

/** Tests the crash points of one round in one mode. calls lists the system calls of a run without a kill. */
async function sweep(name, how, once, calls) {
  const from = Date.now();
  let points = 0;
  const one = async (n) => {
    const life = await once([...HOW[how], "--at", String(n)]);
    if (!life.survived) {
      points++;
      tally(life.calls.at(-1) ?? { call: "?", path: "?" });
    }
    const last = life.calls.at(-1);
    verdict(`${name} ${how} ${n} (${last?.call} ${last?.path})`, life.wrong);
    if (n % 50 === 0 && !arg.seconds) print(`${name} ${how}: at ${n}, ${failed} failed`);
    return life.survived;
  };
  let n = 0;
  const end = arg.seconds ? from + (deadline - from) / sweeps : 0;
  sweeps = Math.max(1, sweeps - 1);
  for (const at of choose(calls.length, how === "send" ? Number(arg.sends) : 1, end)) await one((n = at));
  // Other runs may make more calls than the first, so continue until a run ends before its kill.
  const isAll = how !== "send" && !end && !arg.at;
  const most = 2 * calls.length + 50;
  if (isAll) while (n < most && !(await one(++n)));
  if (isAll && n === most)
    verdict(`${name} ${how}`, [`the runs keep growing: ${calls.length} calls in the first, over ${most} now`]);
  print(`${name} ${how}: ${calls.length} calls, killed at ${points}, ${((Date.now() - from) / 1000).toFixed(0)} s`);
  return points;
}

/** Returns a prepared cluster of that size, and reuses the current cluster if possible. */
async function worldOf(nodes, round, ledger) {
  if (world?.nodes === nodes && world.set === round.set) return world;
  await world?.down();
  world = await World.up({ nodes, victim: nodes, port: Number(arg.port), set: { ...SET, ...round.set } });
  world.set = round.set;
  await prepare(world, round, ledger);
  return world;
}

async function runRound(name) {
  const round = ROUNDS[name] ?? ROUNDS.alone;
  const ledger = new Ledger();
  const w = await worldOf(round.nodes, round, ledger);
  const once = name === "init" ? async (crash) => initOnce(w, crash) : (crash) => live(w, round, ledger, crash);
  let all = null;
  let points = 0;
  for (const how of ways.filter((how) => name !== "init" || how !== "send")) {
    const calls = how === "half" && all ? all.filter((c) => c.call.includes("write")) : await count(name, how, once);
    if (how === "whole") all = calls;
    points += await sweep(name, how, once, calls);
  }
  return points;
}

for (const signal of ["SIGTERM", "SIGINT"])
  process.on(signal, async () => {
    await world?.down();
    process.exit(1);
  });
const why = obstacle();
if (why) {
  print(`skipped: ${why}`);
  process.exit(77);
}
let points = 0;
try {
  for (const name of rounds) points += await runRound(name);
} finally {
  await world?.down();
}
for (const [key, count] of [...killedAt].sort()) print(`  ${String(count).padStart(5)} at ${key}`);
print(`crash points: ${points}`);
print(`${passed} passed, ${failed} failed`);
process.exit(failed || !passed ? 1 : 0);
