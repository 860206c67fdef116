// Measures the memory of pending jobs with ids, and the time to change one.
//
//   deploy/build && node tests/bench/job_ids.mjs [COUNT]      (Run `tests/run e2e` once to install the npm packages.)
//
// One node gets COUNT jobs (default 1,000,000) that are due at random times within 30 days. The benchmark fails if
// the node's anonymous memory grows by more than 150 MiB.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { publish } from "../e2e/lib/batch.mjs";
import { sleep } from "../e2e/lib/harness.mjs";
import { Topics } from "../e2e/lib/subscriptions.mjs";

const COUNT = Number(process.argv[2] ?? 1000000);
const BATCH = 500;
const SAMPLES = 20;
const DAY_MS = 86400000;
const LIMIT_MIB = 150;
const idOf = (i) => `reminder-${String(i).padStart(27, "0")}`;

async function timeCommands(t) {
  for (const command of ["show", "reschedule --delay 1d", "cancel"]) {
    const start = performance.now();
    for (let i = 0; i < SAMPLES; i++)
      assert.ok((await t.ask(`job ${command} --queue jobs`, idOf(Math.floor((i * COUNT) / SAMPLES)))).id);
    console.log(`job ${command}: ${((performance.now() - start) / SAMPLES).toFixed(1)} ms`);
  }
}

/** Returns by how many MiB the jobs make a new node grow. */
async function measure() {
  const t = await Topics.up(1);
  try {
    const status = `/proc/${t.cluster.info.nodes[0].pid}/status`;
    const usedMiB = () => /RssAnon:\s+(\d+)/.exec(readFileSync(status, "utf8"))[1] / 1024;
    await t.json("queue create jobs");
    const client = await t.client("jobs", "publisher", { extended: true, batch: true });
    const before = usedMiB();
    for (let first = 0; first < COUNT; first += BATCH) {
      const jobs = Array.from({ length: Math.min(BATCH, COUNT - first) }, (_, i) => ({
        body: "x".repeat(200),
        durability: 1,
        deliverat: Date.now() + Math.floor((1 + 29 * Math.random()) * DAY_MS),
        jobid: idOf(first + i),
      }));
      for (const { id, reason } of await publish(client, jobs)) assert.ok(id, reason);
    }
    await client.drop();
    await sleep(5000);
    const grown = usedMiB() - before;
    console.log(`${COUNT} jobs with ids: ${grown.toFixed(0)} MiB (limit ${LIMIT_MIB})`);
    await timeCommands(t);
    return grown;
  } finally {
    t.cluster.down();
  }
}

process.exitCode = (await measure()) > LIMIT_MIB ? 1 : 0;
