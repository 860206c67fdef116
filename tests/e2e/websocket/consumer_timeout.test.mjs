// Tests consumer-timeout-secs with worker processes that use the JavaScript library. All clients connect to a follower.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { succeeds } from "../lib/fixture.mjs";
import { Cluster, root, sleep, until } from "../lib/harness.mjs";

const TIMEOUT_SECS = 3;

// The worker prints a line when it is ready and for each job that it starts. Its handlers run until it gets SIGUSR2.
const WORKER = `
import { connect } from "holdfast-mq";
const released = new Promise((done) => process.once("SIGUSR2", done));
const client = await connect();
await client.queue("demo").consume(async (message) => {
  console.log(message.text());
  await released;
}, { concurrency: Number(process.argv[2]) });
console.log("ready");
`;

let cluster, leader, follower, publisher;
const workers = [];

/** Starts a worker and waits until it has logged in. Its `jobs` are the bodies of the jobs that it has started. */
async function startWorker(concurrency) {
  const { id, secret } = cluster.info.access_key;
  const env = {
    ...process.env,
    HOLDFAST_URL: follower.url.replace(/\/$/, ""),
    HOLDFAST_ACCESS_KEY: `${id}:${secret}`,
    HOLDFAST_CA: cluster.info.ca,
  };
  const worker = spawn(process.execPath, ["worker.mjs", String(concurrency)], {
    cwd: cluster.dir,
    env,
    stdio: ["ignore", "pipe", "inherit"],
  });
  workers.push(worker);
  worker.jobs = [];
  createInterface(worker.stdout).on("line", (line) =>
    line === "ready" ? (worker.isReady = true) : worker.jobs.push(line),
  );
  await until(() => worker.isReady);
  return worker;
}

const timeoutEvents = () =>
  readFileSync(join(follower.dir, "log"), "utf8")
    .split("\n")
    .filter((line) => line.includes("client.cut_off"));

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  follower = cluster.info.nodes.find((n) => n.id !== leader);
  // With this saved-session timeout, the test fails if a consumer timeout only saves the session.
  cluster.ctl(
    leader,
    "queue",
    "set",
    "demo",
    `consumer-timeout-secs=${TIMEOUT_SECS}`,
    "saved-session-timeout-secs=3600",
  );
  publisher = await cluster.publisher({ node: leader - 1 });
  cpSync(join(root, "src/client/js"), join(cluster.dir, "node_modules/holdfast-mq"), { recursive: true });
  symlinkSync(join(root, "tests/e2e/node_modules/ws"), join(cluster.dir, "node_modules/ws"));
  writeFileSync(join(cluster.dir, "worker.mjs"), WORKER);
});
after(() => {
  for (const worker of workers) worker.kill("SIGKILL");
  publisher?.drop();
  cluster?.down();
});

test("the time during which the node is suspended does not count as a consumer's silence", async () => {
  const consumer = await cluster.subscriber(1, { node: follower.id - 1, extended: true });
  const pid = cluster.pids()[follower.id - 1];
  process.kill(pid, "SIGSTOP");
  await sleep(1000 * TIMEOUT_SECS + 200);
  process.kill(pid, "SIGCONT");
  // After a login on each of its two threads, the node has run its overdue timers.
  for (let i = 0; i < 2; i++) await (await cluster.publisher({ node: follower.id - 1 })).drop();
  assert.equal((await consumer.ask({ logout: true })).status, "Logout Success.");
  assert.deepEqual(timeoutEvents(), []);
});

test("a stopped worker loses its 8 jobs to an idle one, and a healthy worker keeps a job for longer than the timeout", async () => {
  const jobs = ["1", "2", "3", "4", "5", "6", "7", "8"];
  const healthy = await startWorker(1);
  succeeds(await publisher.ask({ body: "long" }));
  await until(() => healthy.jobs.length === 1);
  const stopped = await startWorker(8);
  for (const body of jobs) succeeds(await publisher.ask({ body }));
  await until(() => stopped.jobs.length === 8);
  const idle = await startWorker(9);
  assert.deepEqual(idle.jobs, []);

  stopped.kill("SIGSTOP");
  await until(() => idle.jobs.length >= 8);
  assert.deepEqual([...idle.jobs].sort(), jobs);

  // The long job started before the stopped worker logged in, so it has now run for longer than the timeout.
  for (const worker of [healthy, idle]) worker.kill("SIGUSR2");
  const admin = await cluster.admin();
  await until(async () => (await admin.ask({ cmd: "getlivestats" })).csv.startsWith("0,"));
  await admin.drop();
  assert.deepEqual([healthy.jobs, idle.jobs.length], [["long"], 8]);
  assert.equal(timeoutEvents().length, 1);
  assert.match(
    timeoutEvents()[0],
    new RegExp(`address=127\\.0\\.0\\.1:\\d+ .*queue="?demo"? reason=heartbeat .* ${TIMEOUT_SECS} seconds`),
  );
});
