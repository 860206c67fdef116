// The jobs drill. Each node has a sender and a worker of the application, and a job is identified by its number. Jobs
// are sent at a fixed rate, so that a fast machine sees as many leader kills as a slow one.
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { Cluster, PYTHON, root, sleep, until } from "../../e2e/lib/harness.mjs";

const JOBS = process.env.DRILL_SHORT ? 2000 : 10000;
const JOBS_A_SECOND = 150;
const LEASE_SECS = 15;
const STALL_MS = 120000; // The time limit without a job being sent or done.

const celery = [PYTHON, join(root, "tests/e2e/jobs/celery_app.py")];
const sqs = { killsMin: 1, killEveryMs: 10000 };
const applications = {
  celery: { command: celery, ...sqs },
  "celery-amqp": { command: celery, isAmqp: true, killsMin: process.env.DRILL_SHORT ? 3 : 20, killEveryMs: 6000 },
  "sqs-consumer": { command: [process.execPath, join(root, "tests/e2e/jobs/consumer_app.mjs")], ...sqs },
};

class Run {
  total; // The number of jobs, once the senders have been given all of them.
  sent = new Set();
  done = new Set();
  repeated = 0;
  kills = 0;
  progressAt = Date.now();
  errors = ""; // The tail of the programs' error output.
  children = [];

  constructor(cluster, application) {
    Object.assign(this, { cluster, application });
  }

  get isOver() {
    return (this.sent.size === this.total && this.done.size === this.total) || Date.now() > this.progressAt + STALL_MS;
  }

  start(node, role) {
    const { id, secret } = this.cluster.info.access_key;
    const { command, isAmqp } = this.application;
    const env = {
      ...process.env,
      AWS_ENDPOINT_URL_SQS: node.sqs,
      AWS_ACCESS_KEY_ID: id,
      AWS_SECRET_ACCESS_KEY: secret,
      AMQP_ENDPOINT: isAmqp ? node.amqp_login : "",
      no_proxy: "localhost",
    };
    const child = spawn(command[0], [command[1], role], { env, detached: true });
    child.stdin.on("error", () => {}); // The missing jobs reveal a sender that has exited.
    child.stderr.on("data", (text) => {
      this.errors = (this.errors + text).slice(-4000);
    });
    createInterface(child.stdout).on("line", (line) => this.note(...line.split(" ")));
    this.children.push(child);
    return child;
  }

  note(what, number) {
    if (what !== "sent" && what !== "done") return;
    if (this[what].has(number)) this.repeated++;
    else this.progressAt = Date.now();
    this[what].add(number);
  }

  async feed(senders) {
    let number = 0;
    for (; !this.isOver && (number < JOBS || this.kills < this.application.killsMin); number++) {
      senders[number % senders.length].stdin.write(`${number}\n`);
      await sleep(1000 / JOBS_A_SECOND);
    }
    this.total = number;
  }

  async killLeaders() {
    for (let due = Date.now(); ;) {
      const before = this.done.size;
      await sleep((due += this.application.killEveryMs) - Date.now());
      // A kill proves nothing while all workers are still connecting.
      while (this.done.size === before && !this.isOver) await sleep(100);
      due = Date.now();
      if (this.isOver) return;
      const leader = String(await until(() => this.cluster.command("leader")));
      await this.cluster.command("kill", leader);
      this.kills++;
      await sleep(1000);
      await this.cluster.command("start", leader);
    }
  }

  /** Runs the application and returns the result of each check by name. */
  async work() {
    const { nodes } = this.cluster.info;
    // An AMQP application declares its own queue.
    if (!this.application.isAmqp) this.cluster.ctl(1, "queue", "create", "jobs", `lease-secs=${LEASE_SECS}`);
    for (const node of nodes) this.start(node, "work");
    await Promise.all([this.feed(nodes.map((node) => this.start(node, "send"))), this.killLeaders()]);
    const isEmpty = await until(
      () => this.cluster.ctl(1, "queue", "show", "jobs").messages === 0,
      4000 * LEASE_SECS,
      500,
    ).catch(() => false);
    return {
      "enough leaders were killed": this.kills >= this.application.killsMin,
      "each job was sent": this.sent.size === this.total,
      "each job was done, and no other":
        this.done.size === this.sent.size && [...this.sent].every((number) => this.done.has(number)),
      "nothing is left in the queue": isEmpty,
    };
  }

  end() {
    // Kills the process group, including the worker pool.
    for (const child of this.children)
      if (child.exitCode === null && child.signalCode === null) process.kill(-child.pid, "SIGKILL");
    this.cluster.down();
  }
}

let [passed, failed] = [0, 0];
for (const name of process.argv.length > 2 ? process.argv.slice(2) : Object.keys(applications)) {
  if (!(name in applications))
    throw new Error(`there is no application ${name}, but ${Object.keys(applications).join(", ")}`);
  const began = Date.now();
  const run = new Run(await Cluster.up({ set: { "election-timeout-ms": 1000 } }), applications[name]);
  const checks = await run.work().finally(() => run.end());
  const broken = Object.keys(checks).filter((check) => !checks[check]);
  if (broken.length > 0) console.log(`${run.errors}\nFAIL ${name}: it is not true that ${broken.join("; ")}`);
  console.log(
    `${name}: ${run.sent.size} jobs sent, ${run.done.size} done, ${run.repeated} again, ${run.kills} leaders killed, ${Math.round((Date.now() - began) / 1000)} s`,
  );
  passed += Object.keys(checks).length - broken.length;
  failed += broken.length;
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
