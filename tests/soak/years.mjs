// The run with a fast clock. Each month creates and deletes queues, topics, keys and connections, and then the clocks of
// all nodes step forward. No node restarts.
import { setClock, startWithClock } from "../e2e/lib/clocks.mjs";
import { sleep } from "../e2e/lib/harness.mjs";
import { PROTOCOLS, openClient } from "./clients.mjs";
import { tally } from "./ledger.mjs";
import { PATIENCE_MS, change, command, leadBy, patiently, within } from "./nodes.mjs";
import { consumeAll, extendBacklog, publishMixed, shortenBacklog, withClient } from "./workload.mjs";

const MONTH_SECS = (365.25 * 86400) / 12;
const TENANTS = 120; // In each month. Their events fill the audit log in the first third of five years.
const AT_ONCE = 12;
const MESSAGES = 22; // For each protocol and month.
const BACKLOG_TURNOVER = 400;
const DELAY_SECS = 900; // These messages arrive in the next month.

export async function useFastClocks(cluster) {
  await cluster.command("down");
  for (const { id } of cluster.info.nodes) startWithClock(cluster, id, 0);
  await leadBy(cluster, 1);
}

const arrival = (name) => [
  `key create ${name} --allow ${name}*:publish,consume --expires 20d`,
  `queue declare ${name} retention-secs=86400`,
  `queue tag ${name} owner=${name}`,
  `topic declare ${name}-events`,
  `subscription bind ${name} --topic ${name}-events`,
  `schedule declare ${name} --queue ${name} --every 1d --body ${name}`,
];
const departure = (name) => [`topic delete ${name}-events`, `queue delete ${name}`, `key delete ${name}`];

/** Replaces a tenant of the last month, whose key has expired. The new tenant leaves a message in its queue, which is
 * meant to expire and is therefore not in the ledger. */
async function replaceTenant(cluster, clockSecs, month, number) {
  const name = `t${month}-${number}`;
  for (const text of [...(month > 0 ? departure(`t${month - 1}-${number}`) : []), ...arrival(name)])
    await change(cluster, text);
  if (number % 5 !== 0) return;
  const protocol = PROTOCOLS[number % PROTOCOLS.length];
  await patiently(async () => {
    const { secret } = await command(cluster, `key rotate ${name} --keep 3600`);
    const node = cluster.info.nodes[(month + number) % 3];
    const client = await openClient(protocol, cluster, node, { key: { id: name, secret }, clockSecs });
    await client.publish(protocol === "sns" ? `${name}-events` : name, name, 0).finally(() => client.close());
    return true;
  });
}

async function runMonth(cluster, ledger, report, month) {
  const { clockSecs } = ledger;
  const note = (error) => tally(report.errors, error.message);
  const open = (protocol, i) =>
    patiently(() => openClient(protocol, cluster, cluster.info.nodes[(month + i) % 3], { clockSecs }));
  const clients = await Promise.all(PROTOCOLS.map(open));
  const consumers = Promise.allSettled(clients.flatMap((client) => consumeAll(ledger, client)));
  const numbers = Array(TENANTS).keys();
  await Promise.all([
    ...clients.map(async (client) => {
      for (let i = 0; i < MESSAGES; i++) await publishMixed(ledger, client, i, DELAY_SECS).catch(note);
    }),
    ...Array.from({ length: AT_ONCE }, async () => {
      for (const number of numbers) await replaceTenant(cluster, clockSecs, month, number);
    }),
    withClient(cluster, ledger, "websocket", (client) => extendBacklog(ledger, client, BACKLOG_TURNOVER)).catch(note),
  ]);
  await withClient(cluster, ledger, "sqs", (client) => shortenBacklog(cluster, ledger, client)).catch(note);
  await Promise.allSettled(clients.map((client) => client.close()));
  await consumers;
}

/** Returns cluster time, as the creation time of a key. */
async function clusterTimeMs(cluster) {
  await command(cluster, "key delete clock").catch(() => {});
  return (await command(cluster, "key create clock --allow none:inspect")).created_ms;
}

export async function runYears(cluster, ledger, report, years) {
  const months = 12 * years;
  await report.check(`the cluster serves ${months * TENANTS} tenants in ${months} months`, async () => {
    for (let month = 0; month < months; month++) {
      await within(2 * PATIENCE_MS, runMonth(cluster, ledger, report, month));
      ledger.clockSecs += MONTH_SECS;
      const dueMs = Date.now() + 1000 * ledger.clockSecs;
      for (const { id } of cluster.info.nodes) setClock(cluster, id, ledger.clockSecs);
      // A new leader steps cluster time at once. Every other month, a sitting leader does so after five seconds.
      await sleep(2000);
      await leadBy(cluster, 1 + (Math.floor(month / 2) % 3));
      await patiently(async () => (await clusterTimeMs(cluster)) >= dueMs);
      await report.sample(cluster, 1 + Math.floor((3 * month) / months));
      report.progress(new Date(dueMs).toISOString().slice(0, 10), ledger);
    }
  });
}
