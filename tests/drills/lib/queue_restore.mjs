// The queue-restore drill. Most messages of the restored queue are paged out, both in the backup and after the restore.
import { join } from "node:path";
import { Cluster, until } from "../../e2e/lib/harness.mjs";
import { Topics } from "../../e2e/lib/subscriptions.mjs";

const MESSAGES = Number(process.argv[2]);
const WINDOW = 500; // The number of publishes in flight.
const MAX_PAUSE_MS = 2000;
if (!Number.isInteger(MESSAGES) || MESSAGES <= 0) {
  console.error("usage: queue-restore [MESSAGES]");
  process.exit(2);
}

const t = new Topics();
t.cluster = await Cluster.up({ set: { "resident-bytes": 8 << 20, "election-timeout-ms": 1000 } });
const file = join(t.cluster.dir, "backup");
const bodyOf = (number) => String(number).padEnd(500, ".");
const checks = [];
const check = (name, holds, detail = "") => checks.push({ name, holds, detail });

async function fill() {
  const ids = [];
  const publisher = await t.client("orders", "publisher");
  for (let sent = 0; ids.length < MESSAGES;) {
    for (; sent < MESSAGES && sent - ids.length < WINDOW; sent++) publisher.send({ body: bodyOf(sent), durability: 1 });
    ids.push((await publisher.reply()).id);
  }
  publisher.drop();
  return ids;
}

/** Publishes, receives and acknowledges one message after another on the queue "demo" until `work` completes. */
async function serveDuring(work) {
  const [publisher, subscriber] = await Promise.all([
    t.cluster.publisher({ node: t.node }),
    t.cluster.subscriber(1, { node: t.node }),
  ]);
  const served = { count: 0, errors: 0, slowestMs: 0 };
  let isRunning = true;
  const result = work().finally(() => {
    isRunning = false;
  });
  for (; isRunning; served.count++) {
    const began = performance.now();
    const { id } = await publisher.ask({ body: "ping", durability: 1 });
    const message = await subscriber.message();
    if (message.id !== id || (await subscriber.ask({ id, ack: 1 })).status !== "Success.") served.errors++;
    served.slowestMs = Math.max(served.slowestMs, Math.round(performance.now() - began));
  }
  publisher.drop();
  await subscriber.ask({ logout: true });
  return { ...served, result: await result };
}

/** Consumes the queue with the password from before its deletion. */
async function checkMessages(round, ids) {
  const subscriber = await t.client("orders", "subscriber", { capacity: 100 });
  const got = [];
  while (got.length < MESSAGES) {
    const frame = await subscriber.take(() => true, "a message"); // Also removes the replies to acks.
    if (frame.status !== undefined) continue;
    got.push(frame);
    subscriber.send({ id: frame.id, ack: 1 });
  }
  subscriber.send({ logout: true });
  await subscriber.closed;
  const wrong = got.findIndex((m, i) => m.id !== ids[i] || m.body !== bodyOf(i));
  check(
    `${round}: all messages return in order with their ids, to a client with the old password`,
    wrong < 0,
    `message ${wrong}`,
  );
  check(`${round}: no message is stored twice`, (await t.show("orders")).messages === 0);
}

/** Restores the queue, and kills the leader as soon as it has imported some messages. */
async function restoreWithFailover() {
  const leader = await t.cluster.waitLeader();
  t.node = leader % 3;
  const restore = t.ctl(`queue restore orders ${file}`);
  const task = await until(async () => (await t.ask("task list")).tasks.find((x) => x.moved > 0), 60000, 5);
  process.kill(t.cluster.pids()[leader - 1], "SIGKILL");
  const { code, err } = await restore;
  console.log(`the leader was killed after ${task.moved} of ${task.total} messages`);
  check("failover: the restore was running when the leader was killed", task.state === "running");
  check("failover: the same command completes the restore", code === 0, err);
}

try {
  t.node = (await t.cluster.waitLeader()) % 3;
  await t.json("queue create orders");
  const ids = await fill();
  const backup = await t.json("backup", file);
  check("the backup has paged-out messages", backup.backlog_segments > 0);
  await t.json("queue delete orders --yes");

  const began = performance.now();
  const served = await serveDuring(() => t.ctl(`queue restore orders ${file}`));
  console.log(
    `${served.result.out.trim()} in ${((performance.now() - began) / 1000).toFixed(1)} s; another queue served ` +
      `${served.count} messages meanwhile, the slowest in ${served.slowestMs} ms`,
  );
  check("the restore succeeds", served.result.code === 0, served.result.err);
  check("another queue keeps serving", served.count > 1 && served.errors === 0 && served.slowestMs < MAX_PAUSE_MS);
  await checkMessages("restore", ids);

  await t.json("queue delete orders --yes");
  await restoreWithFailover();
  await checkMessages("failover", ids);
} finally {
  t.cluster.down();
}

for (const { name, holds, detail } of checks) console.log(holds ? `ok   ${name}` : `FAIL ${name}: ${detail}`);
const failed = checks.filter((c) => !c.holds).length;
console.log(`${checks.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
