// The run in real time: a steady load, a fault every minute, backups, a rolling restart and a restore.
import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { join } from "node:path";
import { Cluster, sleep } from "../e2e/lib/harness.mjs";
import { PROTOCOLS, openClient } from "./clients.mjs";
import { tally } from "./ledger.mjs";
import { SMALL_NODES, command, holdfastctl, leadBy, logLines, patiently, within } from "./nodes.mjs";
import { BACKLOG_MESSAGES, consumeAll, drain, extendBacklog, publishMixed, shortenBacklog } from "./workload.mjs";

const ROUND_MS = 60000;
const OUTAGE_MS = 8000; // Longer than an election.
const SAMPLE_MS = 2000;
const TICK_MS = 500; // Each client works once in each tick.
const TICKS_PER_CONNECTION = 90;
const REQUEST_MS = 60000;
const DELAY_SECS = 20;

// Node 1 is never restarted, because a restart would hide a leak. Each third restarts this list.
const FAULTS = [
  { leader: 2, verb: "kill", ids: [2] },
  { leader: 1, verb: "kill", ids: [3] },
  { leader: 1, verb: "pause", ids: [1] },
  { leader: 3, verb: "stop", ids: [3] },
  { leader: 1, verb: "pause", ids: [2, 3] },
  { leader: 3, verb: "kill", ids: [2, 3] },
  { leader: 2, verb: "pause", ids: [1] },
  { leader: 2, verb: "pause", ids: [2] },
  { leader: 1, verb: "stop", ids: [2] },
  { leader: 3, verb: "kill", ids: [3] },
];

/** Throws if a node has crashed before the fault or during its shutdown, which the restart would hide. */
async function interrupt(cluster, verb, ids, outageMs) {
  for (const id of ids) await command(cluster, "cluster status", id);
  await Promise.all(ids.map((id) => cluster.command(verb, id)));
  if (verb === "stop")
    for (const id of ids) assert.match(logLines(cluster.info.nodes[id - 1]).at(-1), /event=node\.stopped clean=yes/);
  await sleep(outageMs);
  const recover = (id) => cluster.command(verb === "pause" ? "resume" : "start", id);
  await Promise.all(ids.map(recover));
}

/** Connects a client of each protocol to each node, so that the nodes' descriptors do not depend on where clients have
 * failed over to. Returns a function that stops them. */
function startLoad(cluster, ledger, report) {
  let isRunning = true;
  async function keepWorking(protocol, node, queues, work) {
    const note = (error) =>
      tally(report.errors, `${protocol}: ${(error.message || error.code).replace(/[\w-]*\d[\w-]{3,}/g, "N")}`);
    for (let number = 0; isRunning;) {
      let client;
      try {
        client = await within(REQUEST_MS, openClient(protocol, cluster, node));
        const ended = Promise.race(consumeAll(ledger, client, queues));
        ended.catch(() => {});
        for (let i = 0; i < TICKS_PER_CONNECTION && isRunning; i++) {
          await within(REQUEST_MS, Promise.all([work(client, number++), sleep(TICK_MS)]));
          await Promise.race([ended, null]); // This throws if a consumer has failed.
        }
      } catch (error) {
        note(error);
        await sleep(TICK_MS);
      }
      await within(REQUEST_MS, client?.close()).catch(() => {});
    }
  }
  const { nodes } = cluster.info;
  const publish = (client, number) => publishMixed(ledger, client, number, DELAY_SECS);
  const workers = [
    ...nodes.flatMap((node) => PROTOCOLS.map((protocol) => keepWorking(protocol, node, undefined, publish))),
    keepWorking("websocket", nodes[0], [], (client) => extendBacklog(ledger, client, 10)),
    keepWorking("sqs", nodes[0], [], (client) => shortenBacklog(cluster, ledger, client)),
  ];
  return () => {
    isRunning = false;
    return Promise.all(workers);
  };
}

/** Waits until every protocol has published and consumed again. */
function resumed({ counts }) {
  const before = structuredClone(counts);
  return patiently(() => {
    for (const kind of ["confirmedBy", "acceptedBy"])
      for (const [protocol, count] of Object.entries(before[kind]))
        assert.ok(counts[kind][protocol] > count, `${kind} ${protocol} stays at ${count}`);
    return true;
  });
}

/** Restores the backup into a new cluster and drains that. Returns the problems. */
async function restore(file, ledger, accessKey, report) {
  const expected = ledger.missing().length;
  assert.ok(expected > BACKLOG_MESSAGES / 2, `only ${expected} messages are expected in the backup`);
  const cluster = await Cluster.up(SMALL_NODES);
  try {
    await cluster.command("down");
    for (const { dir } of cluster.info.nodes) {
      rmSync(join(dir, "data"), { recursive: true });
      await holdfastctl("restore", file, "--config", join(dir, "holdfast.conf"));
    }
    await Promise.all(cluster.info.nodes.map(({ id }) => cluster.command("start", id)));
    cluster.info.access_key = accessKey;
    await drain(cluster, ledger);
  } finally {
    cluster.down();
  }
  report.print(`note restore: ${expected} messages expected, ${ledger.missing().length} missing`);
  return [...ledger.missing(), ...ledger.violations];
}

export async function runFaults(cluster, ledger, report, minutes) {
  const rounds = Math.ceil(minutes / 3);
  const file = join(cluster.dir, "backup");
  const backUp = () => holdfastctl("--socket", cluster.info.nodes[0].socket, "backup", file, "--yes");
  const stopLoad = startLoad(cluster, ledger, report);
  let backedUp;
  async function runRound(third, round) {
    const endMs = performance.now() + ROUND_MS;
    const { leader, verb, ids } = FAULTS[round % FAULTS.length];
    await leadBy(cluster, leader);
    await resumed(ledger);
    await interrupt(cluster, verb, ids, OUTAGE_MS);
    await resumed(ledger);
    if (round === Math.floor(rounds / 2))
      await report.check("a backup succeeds under load", async () => {
        backedUp = await patiently(() => ledger.during(backUp));
      });
    do {
      await sleep(SAMPLE_MS);
      await report.sample(cluster, third);
    } while (performance.now() + SAMPLE_MS / 2 < endMs);
    report.progress(`third ${third}, ${verb} ${ids.join(" and ")} with leader ${leader}`, ledger);
  }
  await report.check(`every protocol resumes after each of ${3 * rounds} faults`, async () => {
    for (const third of [1, 2, 3]) for (let round = 0; round < rounds; round++) await runRound(third, round);
  });
  await report.check("a rolling restart succeeds under load", async () => {
    for (const { id } of cluster.info.nodes) {
      await interrupt(cluster, "stop", [id], 0);
      await resumed(ledger);
    }
  });
  await stopLoad();
  await report.check("the last backup restores every message", () =>
    restore(file, backedUp, cluster.info.access_key, report),
  );
}
