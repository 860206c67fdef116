// The soak test. README.md describes it.
import assert from "node:assert/strict";
import { copyFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { skip } from "../e2e/lib/clocks.mjs";
import { Cluster, root } from "../e2e/lib/harness.mjs";
import { runFaults } from "./faults.mjs";
import { Ledger } from "./ledger.mjs";
import { SMALL_NODES, command, fillOutcomes, logLines } from "./nodes.mjs";
import { Report, compareThirds } from "./report.mjs";
import { BACKLOG, BACKLOG_MESSAGES, createQueues, drain, extendBacklog, gaps, withClient } from "./workload.mjs";
import { runYears, useFastClocks } from "./years.mjs";

const text = { type: "string" };
const { minutes, years, out } = parseArgs({ options: { minutes: text, years: text, out: text } }).values;
const length = Number(years ?? minutes ?? 60);
if (!Number.isInteger(length) || length < 1 || (minutes && years)) {
  console.error("usage: main.mjs [--minutes N | --years N] [--out DIR]");
  process.exit(2);
}
if (years && skip) {
  console.log(`skipped: ${skip}`);
  process.exit(77);
}

const report = new Report(out ?? join(root, "build/soak", years ? "years" : "minutes"));
const ledger = new Ledger();
const cluster = await Cluster.up(SMALL_NODES);
process.on("exit", () => {
  try {
    for (const { id, dir } of cluster.info.nodes) copyFileSync(join(dir, "log"), join(report.dir, `node${id}.log`));
  } finally {
    cluster.down();
  }
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
process.on("uncaughtException", (error) => report.check("no exception escapes from a client", () => [error.stack]));

/** Destroys a confirmed message, and expects a ledger to miss exactly that one. */
async function checkLedger() {
  const trial = new Ledger();
  const lost = await withClient(cluster, trial, "websocket", async (client) => {
    const key = await trial.publish(client, BACKLOG);
    await command(cluster, `msg purge --queue ${BACKLOG}`);
    await trial.publish(client, BACKLOG);
    return key;
  });
  await drain(cluster, trial);
  assert.deepEqual(trial.missing(), [`${lost} in ${BACKLOG}`]);
  trial.receive("none", BACKLOG, "corrupt");
  assert.equal(trial.violations.length, 1);
}

function checkComparison() {
  const samples = [
    { node: 1, third: 2, memory_kib: 100, descriptors: 100, disk_kib: 100 },
    { node: 1, third: 3, memory_kib: 111, descriptors: 109 },
  ];
  assert.deepEqual(
    compareThirds(samples, 1).map(({ isStable }) => isStable),
    [false, true, false],
  );
}

await report.check("the comparison detects growth and missing samples", checkComparison);
await report.check("the run ends with empty queues", async () => {
  if (years) await useFastClocks(cluster);
  await createQueues(cluster);
  await report.check("the ledger detects a lost and a corrupt message", checkLedger);
  await fillOutcomes(cluster);
  await withClient(cluster, ledger, "websocket", (client) => extendBacklog(ledger, client, BACKLOG_MESSAGES));
  await (years ? runYears : runFaults)(cluster, ledger, report, length);
  await drain(cluster, ledger);
});
report.progress("the end", ledger);
report.print(`note ledger: ${ledger.missing().length} missing, ${JSON.stringify(ledger.counts)}`);
await report.check("every confirmed message arrives", () => ledger.missing());
await report.check("no message is corrupt, early or in the wrong queue", () => ledger.violations);
await report.check("every node is running and has logged no error", async () => {
  for (const { id } of cluster.info.nodes) await command(cluster, "cluster status", id);
  return cluster.info.nodes.flatMap(logLines).filter((line) => line.includes(" level=error "));
});
await report.check("every part of the workload ran", () => gaps(ledger));
await report.check("the backlog was paged out", () => assert.ok(report.samples.at(-1).backlog_kib > 0));
await report.check("node 1 was one process in all samples", () =>
  assert.equal(new Set(report.samples.filter(({ node }) => node === 1).map(({ pid }) => pid)).size, 1),
);
for (const { id } of cluster.info.nodes) {
  const results = compareThirds(report.samples, id);
  for (const result of results) report.print(`note ${result.text}`);
  await report.check(`node ${id} does not grow`, () => results.filter((r) => !r.isStable).map((r) => r.text));
}
report.print(`note the samples, the ledger and the nodes' logs are in ${report.dir}`);
report.print(`${report.passed} passed, ${report.failed} failed`);
process.exit(report.failed > 0 ? 1 : 0);
