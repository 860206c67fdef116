// The habits of the clients, and the scenarios of each form of the suite.
import assert from "node:assert/strict";
import { sleep } from "../e2e/lib/harness.mjs";
import { CLIENTS } from "./clients.mjs";

const JOB_SECS = 90;
const LONG_JOB_SECS = 31 * 60;
const IDLE_SECS = 30 * 60;
const FOLLOWED_SECS = 15; // All workers have started by then.
const UNCONFIRMED_EVERY_MS = 50;
const RECONNECT_SECS = 20; // By then, a library has noticed the last restart and has reconnected.
// These alarms are true of a queue whose messages wait for minutes behind a busy worker.
const WAITING = ["growing", "backlog", "HoldfastBacklogOld"];

const repeat = (count, action) => Array.from({ length: count }, action);

/** Submits a job and waits until it runs. */
async function startJob(s, secs) {
  const job = s.submit(secs);
  await s.waitUntil(() => job.starts > 0, "the job has started");
  return job;
}

/** Runs one job, during which the nodes may restart. */
async function runJob(s, secs, restart) {
  await s.start();
  await startJob(s, secs);
  if (restart) {
    await meetRestart(s, restart, () => s.pause(0.5));
    await s.pause(RECONNECT_SECS);
    s.isRestarting = false;
  }
  await s.waitUntilFinished(secs);
}

/** Repeats action() until all nodes have restarted. */
async function meetRestart(s, restart, action) {
  let isOver = false;
  s.isRestarting = true;
  restart().then(() => (isOver = true));
  while (!isOver) await action();
}

/** The prefetched messages fill the socket's buffers during the first job. */
async function prefetchDeeply(s, env = {}) {
  s.explainedAlarms.push(...WAITING);
  await s.start({ PREFETCH: "100", ...env });
  s.submit(JOB_SECS);
  repeat(150, () => s.submit(0, 10000));
  await s.waitUntilFinished(JOB_SECS);
}

/** The server may send the worker a whole backlog, whose first messages take a second each. These are so small that a
 * worker which reads one at a time leaves its receive window closed for over a minute. */
async function readSlowly(s, secs, env) {
  s.explainedAlarms.push("no-consumer", ...WAITING);
  await s.startPublisher();
  repeat(secs, () => s.submit(1, 200));
  repeat(50, () => s.submit(0, 30000));
  await s.waitUntilSent();
  await s.startWorker(env);
  await s.waitUntilFinished(secs);
}

/** The worker gets SIGTERM during a job, with other jobs in its prefetch buffer. A second worker replaces it. */
async function terminate(s, secs) {
  s.explainedAlarms.push("no-consumer", ...WAITING);
  await s.start();
  const job = await startJob(s, secs);
  repeat(5, () => s.submit());
  await s.waitUntilSent();
  await s.terminateWorker(secs);
  if (s.client.graceSecs > secs) assert.ok(job.isFinished, "the worker has exited before the end of its job");
  // Only a job that the worker has interrupted, or has finished after its grace period, may run again.
  else for (const other of s.jobs) if (other.starts > 0) other.startsMax++;
  await s.startWorker();
  await s.waitUntilFinished(secs);
}

/** Each habit plays a scenario. `long` is true in the full form. A habit whose name begins with "restart" calls
 * restart(), which resolves after the rolling restart. The other habits begin after that. */
export const HABITS = {
  job: (s) => runJob(s, JOB_SECS),
  "long-job": (s) => runJob(s, LONG_JOB_SECS),
  prefetch: (s) => prefetchDeeply(s),
  "blocked-loop": (s) => (s.explainedAlarms.push("unresponsive-consumer"), prefetchDeeply(s, { BLOCKING: "1" })),
  "no-ack": (s, { long }) => readSlowly(s, long ? 600 : JOB_SECS, { PREFETCH: "0", NO_ACKS: "1" }),
  "no-prefetch": (s, { long }) => readSlowly(s, long ? 600 : JOB_SECS, { PREFETCH: "0" }),
  sigterm: (s) => terminate(s, 15),
  "sigterm-late": (s) => terminate(s, JOB_SECS),

  async idle(s, { long }) {
    await s.start();
    await s.settle();
    await s.pause(long ? IDLE_SECS : JOB_SECS);
  },

  async "never-reads"(s, { long }) {
    await s.start({ NO_CONFIRMS: "1" });
    for (let i = 0; i < (long ? IDLE_SECS : JOB_SECS) / 3; i++) {
      s.submit(0, 3000);
      await s.pause(3);
    }
  },

  /** The publisher uploads a burst with a large message, and then the worker downloads it with a deep prefetch. */
  async "slow-link"(s, { long }) {
    const count = long ? 100 : 20;
    s.explainedAlarms.push("no-consumer", ...WAITING);
    await s.startPublisher();
    repeat(count, (_, i) => s.submit(0, i === count / 2 ? 900000 : 100000));
    await s.waitUntilSent(2 * count);
    await s.startWorker({ PREFETCH: "100" });
    await s.waitUntilFinished(2 * count);
  },

  /** Sixteen workers meet a backlog of large jobs, and publish a small follow-up job before each ack. The jobs and the
   * node's memory have a quarter of the sizes 16 MiB and 2 GiB. */
  async "follow-up"(s) {
    await s.startPublisher();
    repeat(45, () => s.submitWithFollowUp(FOLLOWED_SECS, 4 << 20));
    await s.waitUntilSent();
    await Promise.all(repeat(16, () => s.startWorker({ PREFETCH: "10" })));
    await s.waitUntilFinished(10 * FOLLOWED_SECS);
  },

  /** Two jobs crash the worker, which is replaced each time. The last worker can run them. */
  async crash(s) {
    s.explainedAlarms.push("no-consumer", "deliveries-failing", "HoldfastDeliveriesFailing", ...WAITING);
    await s.startPublisher();
    const jobs = repeat(22, (_, i) => s.submit(0, 100, [0, 3].includes(i) ? "crash" : ""));
    for (const job of jobs) job.startsMax = Infinity;
    await s.waitUntilSent();
    for (let crashes = 0; jobs.filter((job) => job.isFinished).length < 20; crashes++) {
      assert.ok(crashes < 8, "the crashing jobs hold back the others");
      await s.startWorker({ CRASHES: "1" });
      await s.waitUntil(() => s.worker.status, "the worker has crashed");
    }
    await s.startWorker();
    await s.waitUntilFinished();
  },

  /** The publisher never reads. At each disconnection, only the publishes that are on their way may be lost. */
  async "restart-unconfirmed"(s, { restart }) {
    const submit = () => (s.submit().startsMax = Infinity);
    const isBase = s.client.protocol === "base";
    await s.start({ NO_CONFIRMS: "1" });
    await s.settle();
    s.explainedAlarms.push(...WAITING);
    await meetRestart(s, restart, () => (submit(), sleep(UNCONFIRMED_EVERY_MS)));
    const lost = await s.writeOffLostJobs();
    const { disconnections } = s.publisher;
    console.log(`note ${s.name}: ${lost} of ${s.jobs.length} publishes were lost in ${disconnections} disconnections`);
    assert.ok(disconnections > 0, "the publisher has not noticed the restart");
    assert.ok(lost <= disconnections * (s.route === "haproxy" ? 3 : isBase ? 2 : 1), `${lost} publishes were lost`);
    s.isRestarting = false;
  },

  /** A job of our libraries survives the restart of every node. */
  "restart-job": (s, { long, restart }) => runJob(s, long ? LONG_JOB_SECS : JOB_SECS, restart),

  /** A steady stream of jobs keeps the worker busy. Only our libraries promise that none of them runs twice. */
  async restart(s, { restart }) {
    await s.start();
    await s.settle();
    s.explainedAlarms.push(...WAITING);
    await meetRestart(s, restart, async () => {
      s.submit(0.3).startsMax = s.isLibrary ? 1 : Infinity;
      await s.waitUntilSent();
      await s.pause(0.3);
    });
    s.submit().startsMax = s.isLibrary ? 1 : Infinity;
    await s.waitUntilFinished();
    await s.settle();
    s.isRestarting = false;
    for (const job of s.jobs) job.startsMax = job.starts;
    if (s.client.protocol !== "sqs") assert.ok(s.disconnections > 0, "the program does not report its disconnections");
  },
};

// The programs for PHP and for the plain WebSocket protocol have only the habits that name them.
const ALL = Object.keys(CLIENTS).filter((name) => !["php", "plain"].includes(name));
const LIBRARIES = ["c", "go", "javascript", "python"];
const except = (...names) => ALL.filter((name) => !names.includes(name));
const MAIN = except("pika-threaded", "py-amqp");

/** Each row has a habit, a route and the clients. The longest scenarios come first, because they start in this order. */
export const FULL = [
  ["restart-job", "direct", LIBRARIES],
  ["restart", "direct", LIBRARIES],
  ["restart", "haproxy", MAIN],
  ["restart-unconfirmed", "direct", ["php", "plain"]],
  ["restart-unconfirmed", "haproxy", ["php"]],
  // A blocking pika worker would miss its heartbeats for longer than its protocol allows.
  ["long-job", "direct", except("pika", ...LIBRARIES)],
  ["long-job", "haproxy", ["pika-threaded", "py-amqp", "celery", "jms", "python"]],
  ["idle", "direct", except("pika")],
  ["idle", "haproxy", ["py-amqp", "amqplib", "boto3", "go"]],
  ["never-reads", "direct", ["pika", "py-amqp", "celery"]],
  ["no-ack", "direct", ["pika", "py-amqp", "spring"]],
  ["no-ack", "haproxy", ["py-amqp"]],
  ["no-prefetch", "direct", ["pika", "py-amqp"]],
  ["slow-link", "slow-link", MAIN],
  ["prefetch", "direct", [...ALL, "plain"]],
  ["prefetch", "haproxy", ["pika", "spring", "jms"]],
  ["blocked-loop", "direct", ["javascript"]],
  ["blocked-loop", "haproxy", ["javascript"]],
  ["job", "direct", ["pika", "amqplib", "boto3"]],
  ["follow-up", "small-node", ["amqplib"]],
  ["crash", "direct", ["plain"]],
  ["sigterm-late", "direct", ["celery", "jms", ...LIBRARIES]],
  ["sigterm", "direct", MAIN],
];

/** The short form needs neither Java nor Go. */
export const SHORT = [
  ["restart-job", "direct", ["c", "python"]],
  ["restart", "direct", ["javascript"]],
  ["restart", "haproxy", ["pika", "amqplib"]],
  ["restart-unconfirmed", "direct", ["php", "plain"]],
  ["restart-unconfirmed", "haproxy", ["php"]],
  ["prefetch", "direct", ["pika", "celery"]],
  ["prefetch", "haproxy", ["pika"]],
  ["blocked-loop", "direct", ["javascript"]],
  ["no-ack", "direct", ["pika"]],
  ["no-prefetch", "direct", ["py-amqp"]],
  ["job", "direct", ["pika-threaded", "boto3"]],
  ["idle", "haproxy", ["amqplib"]],
  ["never-reads", "direct", ["py-amqp"]],
  ["slow-link", "slow-link", ["amqplib", "c"]],
  ["follow-up", "small-node", ["amqplib"]],
  ["crash", "direct", ["plain"]],
  ["sigterm", "direct", ["pika", "python"]],
];
