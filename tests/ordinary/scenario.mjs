// A scenario is one client with one habit, on a queue of its own. It runs the client's workers and its publisher,
// keeps a record of each job, and fails at the first event that the habit has not explained.
import { root, sleep, until } from "../e2e/lib/harness.mjs";
import { CLIENTS } from "./clients.mjs";
import { PATIENCE_SECS, Program, log } from "./program.mjs";

const STARTING_MAX = 3; // More interpreters and JVMs that start at once would delay the heartbeats of the others.
// Each of these alarms is false unless a job has taken about this many seconds since its submission.
const ALARM_AGE_SECS = { "no-consumer": 55, growing: 55, backlog: 295, HoldfastBacklogOld: 295 };
const CLEAR_MS = 30000; // By then, the alarm about a missing consumer has noticed a new worker.
let starting = 0;
const waitingToStart = [];

/** Calls start() when few enough programs are starting. */
async function inTurn(start) {
  if (starting < STARTING_MAX) starting++;
  else await new Promise((done) => waitingToStart.push(done));
  try {
    return await start();
  } finally {
    if (waitingToStart.length > 0) waitingToStart.shift()();
    else starting--;
  }
}

export class Scenario {
  jobs = []; // The index is the job's id.
  explainedAlarms = []; // The problems and alerts that are true of this queue.
  isRestarting = false; // While this is true, the restart of the nodes explains a disconnection.
  disconnections = 0; // The number that the restart has explained.
  mayTimeOut = false; // If true, one of our libraries may also reconnect at other times.
  hasFailed = false;
  #programs = [];
  #fault;

  /** `route` is "direct", "haproxy", "slow-link" or "small-node". */
  constructor(habit, clientName, route) {
    this.name = `${habit}-${clientName}${route === "haproxy" ? "-haproxy" : ""}`;
    this.habit = habit;
    this.client = CLIENTS[clientName];
    this.route = route;
    this.isLibrary = this.client.protocol === "websocket";
  }

  /** Plays the habit, and rejects with the first fault. */
  async run(server, play) {
    try {
      const urls = server.addresses(this.route);
      this.server = server;
      this.env = server.environment(this.route === "slow-link" ? await this.#startSlowLink(urls) : urls);
      if (this.client.protocol === "base") await server.ctl("queue", "create", this.name);
      await play(this);
      // A client that was cut off while it was busy or idle may notice that only when it uses its connection again.
      await this.settle();
    } finally {
      for (const program of this.#programs) program.kill();
    }
  }

  /** Resolves to URLs that lead to the given ones through a slow link. */
  async #startSlowLink(urls) {
    const command = ["python3", `${root}/tests/ordinary/slow_link.py`, ...urls.map((url) => new URL(url).port)];
    const link = await this.#start("link", command);
    return urls.map((url, i) => url.replace(/:\d+/, `:${link.readyWords[i]}`));
  }

  #start(label, command, env) {
    return inTurn(async () => {
      const program = new Program(this.name, label, command, env);
      program.isTerminated = Boolean(env?.CRASHES); // Its exit is expected.
      this.#programs.push(program);
      program.on("line", (line) => this.#onLine(program, label, line));
      program.on("exit", (status) => program.isTerminated || this.fail(`the ${label} has exited with ${status}`));
      await this.waitUntil(() => program.readyWords, `the ${label} is ready`);
      return program;
    });
  }

  async startWorker(env = {}) {
    this.worker = await this.#startClient("worker", "work", env);
    this.worker.readyAt = performance.now();
  }

  async startPublisher(env = {}) {
    this.publisher = await this.#startClient("publisher", "publish", env);
  }

  #startClient(label, role, env) {
    return this.#start(label, [...this.client.command, role], {
      ...this.env,
      ...this.client.env,
      QUEUE: this.name,
      ...env,
    });
  }

  /** Starts a worker and a publisher, both with these environment variables. */
  start(env = {}) {
    return Promise.all([this.startWorker(env), this.startPublisher(env)]);
  }

  #onLine(program, label, line) {
    const [event, ...words] = line.split(" ");
    const job = this.jobs[words[0]];
    if (event === "disconnected" && program.isConnected) program.disconnections++;
    if (["ready", "disconnected"].includes(event)) program.isConnected = event === "ready";
    if (event === "ready") program.readyWords = words;
    else if (event === "sent") job.isSent = true;
    else if (event === "finished") Object.assign(job, { isFinished: true, finishedAt: performance.now() });
    else if (event === "started" && ++job.starts > job.startsMax)
      this.fail(`job ${job.id} has started ${job.starts} times`);
    else if (event === "disconnected" && this.isRestarting) this.disconnections++;
    else if (event === "disconnected" && this.mayTimeOut && this.isLibrary) console.log(`note ${this.name}: ${line}`);
    else if (["disconnected", "session-lost", "failed"].includes(event)) this.fail(`the ${label} reports: ${line}`);
  }

  /** Returns true if the habit expects this alarm for its queue, and the alarm can be true by now. */
  explains(kind) {
    const now = performance.now();
    const hasWorker = this.worker && !this.worker.isTerminated && now > this.worker.readyAt + CLEAR_MS;
    if (!this.explainedAlarms.includes(kind) || (kind === "no-consumer" && hasWorker)) return false;
    return this.jobs.some((job) => (job.finishedAt ?? now) - job.submittedAt >= 1000 * (ALARM_AGE_SECS[kind] ?? 0));
  }

  fail(text) {
    log(this.name, `FAULT: ${text}`);
    this.#fault ??= new Error(text);
  }

  #addJob() {
    const job = { id: this.jobs.length, starts: 0, startsMax: 1, submittedAt: performance.now() };
    this.jobs.push(job);
    return job;
  }

  /** Passes a job to the publisher, and returns its record. The job takes `secs`, and its message has `bytes`. */
  submit(secs = 0, bytes = 100, words = "") {
    const job = this.#addJob();
    this.publisher.child.stdin.write(`${`${job.id} ${secs} ${words}`.padEnd(bytes, "x")}\n`);
    return job;
  }

  /** Submits a job whose worker publishes another one. */
  submitWithFollowUp(secs, bytes) {
    const followUp = Object.assign(this.#addJob(), { isSent: true });
    return this.submit(secs, bytes, `then ${followUp.id} `);
  }

  /** Waits until the worker has finished a job that follows all others. Resolves to the number of jobs that have never
   * arrived, which count as finished afterwards. */
  async writeOffLostJobs() {
    await this.waitUntilSent();
    const last = this.submit();
    await this.waitUntil(() => last.isFinished, "the last job is finished");
    await until(() => this.server.isEmpty(this.name), 1000 * PATIENCE_SECS, 500);
    await this.pause(1); // The worker's last lines may still be in its pipe.
    const lost = this.jobs.filter((job) => !job.isFinished);
    for (const job of lost) Object.assign(job, { isFinished: true, finishedAt: job.submittedAt });
    return lost.length;
  }

  /** Waits until the condition holds, which should take about `secs`. Throws the first fault of the scenario. */
  async waitUntil(condition, what, secs = 0) {
    const end = performance.now() + 1000 * (secs + PATIENCE_SECS);
    for (;;) {
      if (this.#fault) throw this.#fault;
      if (condition()) return;
      if (performance.now() > end) throw new Error(`timed out while waiting until ${what}`);
      await sleep(200);
    }
  }

  /** Lets this much time pass, unless a fault occurs. */
  pause(secs) {
    const end = performance.now() + 1000 * secs;
    return this.waitUntil(() => performance.now() >= end, "a pause has ended", secs);
  }

  waitUntilSent(secs = 0) {
    return this.waitUntil(() => this.jobs.every((job) => job.isSent), "all jobs are sent", secs);
  }

  /** Waits until a worker has finished each job. Any other job counts as lost. */
  async waitUntilFinished(secs = 0) {
    await this.waitUntilSent(secs);
    const missing = () => this.jobs.filter((job) => !job.isFinished).map(({ id }) => id);
    await this.waitUntil(() => missing().length === 0, "all jobs are finished", secs).catch((error) => {
      throw (
        this.#fault ??
        new Error(`${missing().length} sent jobs are lost or stuck: ${missing().slice(0, 10)}`, { cause: error })
      );
    });
  }

  /** Runs one more job, and waits until the server has the acks of all jobs. */
  async settle() {
    this.submit();
    await this.waitUntilFinished();
    await until(async () => this.#fault || (await this.server.isEmpty(this.name)), 1000 * PATIENCE_SECS, 500).catch(
      (error) => this.fail(`the queue is not empty after all jobs: ${error.message}`),
    );
    await this.pause(0);
  }

  /** Sends SIGTERM to the worker, and waits until it has exited, which should take at most `secs`. */
  terminateWorker(secs) {
    this.worker.isTerminated = true;
    this.worker.child.kill("SIGTERM");
    return this.waitUntil(() => this.worker.status, "the worker has exited", secs);
  }
}
