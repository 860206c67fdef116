// Starts and controls the cluster without blocking the clients, which run in the same process.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { run } from "../drills/lib/support/cluster.mjs";
import { runOne } from "../e2e/lib/control.mjs";
import { program, until } from "../e2e/lib/harness.mjs";

export const PATIENCE_MS = 180000; // Only a defect exceeds this, and a busy machine does not.
// The nodes are small, so that everything that has a bound reaches it in the first third of a run.
export const SMALL_NODES = {
  dataKiB: 512 << 10,
  set: { "snapshot-min-bytes": 4 << 20, "resident-bytes": 1 << 20, "election-timeout-ms": 2000 },
};
const OUTCOMES = 110000; // More than such a node retains.

export const patiently = (attempt) => until(attempt, PATIENCE_MS, 250);
export const holdfastctl = (...args) => run(program("ctl", "holdfastctl"), args, { timeoutMs: PATIENCE_MS });

/** Returns the promise's result, or throws after timeoutMs. */
export function within(timeoutMs, promise) {
  let timer;
  const timeout = new Promise((_, fail) => (timer = setTimeout(() => fail(new Error("timed out")), timeoutMs)));
  return Promise.race([promise, timeout]).finally(() => clearTimeout(timer));
}

export const logLines = ({ dir }) => readFileSync(join(dir, "log"), "utf8").trimEnd().split("\n");

/** Runs a command on a node's control socket, and returns its result. */
export const command = (cluster, text, id = 1) =>
  within(PATIENCE_MS, runOne(cluster.info.nodes[id - 1].socket, text.split(" ")));

/** Runs a command that is repeated if an election interrupts it. */
export function change(cluster, text) {
  let wasInterrupted = false;
  return patiently(async () => {
    await command(cluster, text).catch((error) => {
      const isDone = /"exit":[45]\b/.test(error.message); // The object does not exist, or exists already.
      wasInterrupted ||= !isDone;
      if (!isDone || !wasInterrupted) throw error;
    });
    return true;
  });
}

export const leadBy = (cluster, id) =>
  patiently(async () => {
    if ((await command(cluster, "cluster status", id)).role === "leader") return true;
    await command(cluster, `cluster step-down --to ${id}`, id);
  });

/** Fills the nodes' record of finished messages, which the modest load would need more than a third of the run to do. */
export function fillOutcomes({ info }) {
  process.env.HOLDFAST_ACCESS_KEY = `${info.access_key.id}:${info.access_key.secret}`;
  const load = `--count ${OUTCOMES} --seconds 160 --size 32 --durability 1 --publishers 1 --subscribers 1 --window 64 --yes`;
  return holdfastctl("bench", info.queue, "--url", info.url, "--ca", info.ca, ...load.split(" "));
}
