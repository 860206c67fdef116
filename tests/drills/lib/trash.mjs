// Implements the drill ../trash, whose first comment describes it.
import { execFile, execFileSync } from "node:child_process";
import { mkdirSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { promisify } from "node:util";
import * as amqp from "../../e2e/amqp091/support.mjs";
import { Cluster, program, sleep, until } from "../../e2e/lib/harness.mjs";

const DISK_MIB = 512;
const BODY_BYTES = 32768;
// The leader subtracts all growth from a node's last report of free space. On such small disks, a faster flood can use up
// that estimate for a moment, also while the trash is empty.
const MIB_MS = 50;
const LOAD_MS_MAX = 180000; // A blocked publisher waits for ever.
const PAUSE_MS_MAX = 1000;
const SETTINGS = { "drain-secs": 0, "election-timeout-ms": 1000 };
const PERSISTENT = { persistent: true };
let passed = 0;
let failed = 0;

function expect(isGood, what) {
  console.log(`  ${isGood ? "ok" : "FAILED"}: ${what}`);
  if (isGood) passed++;
  else failed++;
}

/** Runs holdfastctl without blocking the clients, and returns the JSON value of each line. */
async function ctl(cluster, ...args) {
  const words = ["--json", "--socket", cluster.info.nodes[0].socket, ...args];
  // `problems` has an exit code other than 0 if it lists one.
  const { stdout } = await promisify(execFile)(program("ctl", "holdfastctl"), words, { maxBuffer: 64 << 20 }).catch(
    (error) => (args[0] === "problems" ? error : Promise.reject(error)),
  );
  return stdout.trim().split("\n").filter(Boolean).map(JSON.parse);
}

const openChannel = async (cluster) => amqp.openChannel(await amqp.connect(cluster.info.nodes[0].amqp));

/** Publishes `count` messages, and waits for their confirms. Throws if one is rejected. */
async function publishMany(channel, queue, count, bytes) {
  const body = Buffer.alloc(bytes, "x");
  for (let i = 0; i < count; i++) channel.sendToQueue(queue, body, PERSISTENT);
  await channel.waitForConfirms();
}

/** Lets 20,000 messages of 1 KiB expire in each second, which fills the bin of that day. */
async function expiry(channel) {
  await channel.assertQueue("expiring", { messageTtl: 500 });
  const began = Date.now();
  const batches = [];
  for (let tick = 1; tick <= 600; tick++) {
    batches.push(publishMany(channel, "expiring", 1000, 1024));
    await batches.at(-4);
    await sleep(Math.max(0, began + 50 * tick - Date.now()));
  }
  await Promise.all(batches);
  return `${Math.round(600000 / ((Date.now() - began) / 1000))} messages per second`;
}

/** Deletes 10,000 queues that each have a message, which is ten times the number of bins. */
async function deletions(_, cluster) {
  await Promise.all(
    Array.from({ length: 20 }, async (_, worker) => {
      const channel = await openChannel(cluster);
      for (let i = 0; i < 500; i++) {
        const { queue } = await channel.assertQueue(`test-${worker}-${i}`);
        await publishMany(channel, queue, 1, 100);
        await channel.deleteQueue(queue);
      }
    }),
  );
  return "10,000 queues";
}

/** Returns how many MiB the empty disks accept, and leaves them empty. The WebSocket protocol rejects what does not fit. */
async function measureDisks(cluster) {
  const publisher = await cluster.publisher();
  const message = { body: "x".repeat(BODY_BYTES), durability: 2 };
  let count = 0;
  while ((await publisher.ask(message)).status === "Success.") count++;
  await publisher.drop();
  // The queue would report its rejection for another minute.
  await ctl(cluster, "queue", "delete", "demo", "--yes");
  await ctl(cluster, "trash", "delete", "--all", "--yes");
  await until(async () => (await ctl(cluster, "problems"))[0].problems.length === 0, 120000);
  return Math.floor((count * BODY_BYTES) / 2 ** 20);
}

/** Fills 85% of the space and purges the queue, twice. The trash must make room for the second backlog. */
async function disk(channel, _, capacityMiB) {
  await channel.assertQueue("filling");
  for (let round = 0; round < 2; round++) {
    for (let mib = 0; mib < 0.85 * capacityMiB; mib++)
      await Promise.all([publishMany(channel, "filling", 2 ** 20 / BODY_BYTES, BODY_BYTES), sleep(MIB_MS)]);
    await channel.purgeQueue("filling");
  }
  return `two backlogs on disks that accept ${capacityMiB} MiB`;
}

const isIncomplete = (bins) => bins.some((bin) => bin.incomplete && bin.messages > 0);

/** Each part lists the problems and notifications that its own load causes, also without a trash. */
const PARTS = {
  expiry: { load: expiry, expected: ["messages-dropped", "msg.expired"], hasReachedBound: isIncomplete },
  deletions: { load: deletions, expected: [], hasReachedBound: (bins) => bins.length === 1000 },
  disk: { load: disk, prepare: measureDisks, expected: [], hasReachedBound: isIncomplete, diskMiB: DISK_MIB },
};

/** Runs the load beside a publisher and a consumer, and checks what they and the operator see. */
async function watch(cluster, { load, prepare, expected, hasReachedBound }) {
  const prepared = await prepare?.(cluster);
  const beganMs = Date.now();
  const term = async () => (await ctl(cluster, "cluster", "status"))[0].term;
  const firstTerm = await term();
  const bystander = await openChannel(cluster);
  const seen = { sent: 0, received: 0, pauseMs: 0, reports: new Set() };
  let isLoading = true;
  await bystander.assertQueue("bystander");
  await bystander.consume("bystander", () => seen.received++, { noAck: true });
  const publishing = async () => {
    for (; isLoading; seen.sent++, await sleep(10)) {
      const began = Date.now();
      await publishMany(bystander, "bystander", 1, 100);
      seen.pauseMs = Math.max(seen.pauseMs, Date.now() - began);
    }
  };
  const polling = async () => {
    for (; isLoading; await sleep(500))
      for (const { kind } of (await ctl(cluster, "problems"))[0].problems) seen.reports.add(kind);
  };
  const loading = load(await openChannel(cluster), cluster, prepared).finally(() => (isLoading = false));
  const limit = sleep(LOAD_MS_MAX).then(() => Promise.reject(new Error("a publisher is blocked")));
  const [summary] = await Promise.race([Promise.all([loading, publishing(), polling()]), limit]);
  await sleep(1000);

  console.log(`  ${summary}`);
  expect(seen.received === seen.sent, `the other queue delivers ${seen.received} of ${seen.sent} messages`);
  expect(seen.pauseMs <= PAUSE_MS_MAX, `its slowest confirm takes ${seen.pauseMs} ms`);
  expect((await term()) === firstTerm, "there is no election");
  for (const { action, at_ms: atMs } of await ctl(cluster, "notifications", "--count", "1000"))
    if (atMs > beganMs) seen.reports.add(action);
  const unexpected = seen.reports.difference(new Set(expected));
  expect(unexpected.size === 0, `there is no further problem or notification ${[...unexpected].join(", ")}`);
  const [{ bins }] = await ctl(cluster, "trash", "list", "--count", "2000").catch(() => [{ bins: [] }]);
  expect(hasReachedBound(bins), `the trash has reached its bound, and keeps ${bins.length} bins`);
}

async function runPart(name, part) {
  console.log(`${name}:`);
  const disks = mkdtempSync(join(tmpdir(), "holdfast-trash-"));
  const mounts = part.diskMiB ? ["1", "2", "3"].map((id) => join(disks, id)) : [];
  for (const dir of mounts) {
    mkdirSync(dir);
    execFileSync("mount", ["-t", "tmpfs", "-o", `size=${part.diskMiB}m,mode=700`, "tmpfs", dir]);
  }
  const cluster = await Cluster.up({ set: { ...SETTINGS, ...(part.diskMiB && { "data-dir": `${disks}/{id}/data` }) } });
  try {
    await watch(cluster, part);
  } catch (error) {
    expect(false, error.stack);
  } finally {
    await amqp.closeAll();
    cluster.down();
    for (const dir of mounts) execFileSync("umount", [dir]);
    rmSync(disks, { recursive: true });
  }
}

const names = process.argv.length > 2 ? process.argv.slice(2) : Object.keys(PARTS);
for (const name of names) await runPart(name, PARTS[name]);
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
