// Measures a cluster whose backlog is on disk, and compares the results with their targets.
//
//   node tests/bench/backlog.mjs [MODE...] [--count N] [--size BYTES] [--nodes N] [--set NAME=VALUE]...
//
// The default mode is `targets`. The defaults are 10 million messages of 1 KiB and three nodes.
//
//   targets   Fills one queue once and measures the rows memory, restart, publish, drain, together, latency and
//             instructions. --rows a,b selects some of them, and --rounds N is the number of restarts (3).
//   small     Fills and drains one node. The defaults are 100 million messages of 100 bytes.
//   queues    Spreads the messages over --queues N queues (9,999, because `demo` also counts). It uses SQS batches, because
//             a WebSocket login to each queue would take longer than the load. The default is 2 million messages.
//   keys      Measures how soon a new message key is served behind a blocked group, and behind a noisy tenant.
//   delays    Gives the messages random delays, so that 10,000 become due in each second. Every hundredth is delayed by two
//             days. It then waits at most --settle SECS (900) for compaction.
//   redrive   Dead-letters all messages, redrives half of them with a filter, and kills the leader meanwhile.
//
// backlog_load.c generates the load and verifies the deliveries. A lost, duplicated or corrupt message fails the
// benchmark, but a missed target is only reported. The data is in TMPDIR. HOLDFAST_BIN selects another build directory.
import assert from "node:assert/strict";
import { execFile, spawn, spawnSync } from "node:child_process";
import { readFileSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { Client, Cluster, program, root, sleep, until } from "../e2e/lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../e2e/lib/sqs_smq.mjs";
import { isRunning } from "../e2e/lib/usage.mjs";
import { median } from "./shapes/lib.mjs";

const text = (fallback) => ({ type: "string", ...(fallback && { default: fallback }) });
const { values: arg, positionals: modes } = parseArgs({
  allowPositionals: true,
  options: {
    count: text(),
    size: text(),
    nodes: text(),
    set: { type: "string", multiple: true, default: [] },
    rows: text("memory,restart,publish,drain,together,latency,instructions"),
    rounds: text("3"),
    queues: text("9999"),
    settle: text("900"),
  },
});
const BIN = process.env.HOLDFAST_BIN ?? join(root, "build");
const MIB = 2 ** 20;
const TICKS = 100; // /proc clock ticks per second.
const CAPACITY = 1000;
const SHORT_DEPTH = 2000; // The publisher to an "empty" queue is at most this far ahead of the consumer.
const PROBE = { window: 1, rate: 200 }; // The load of the short queue whose latency is measured.
const PROBE_SECS = 10;
const DUE_PER_SECOND = 10000;
const CLOCK_MS = 20; // The leader reads its clock once per iteration, which can be before a client sends its message.
const FOREVER = 10 ** 9; // A message count for a load that is stopped by a signal.

const sum = (numbers) => numbers.reduce((a, b) => a + b, 0);
const perSecond = (count, us) => Math.round((count * 1e6) / us);
const mib = (bytes) => `${Math.round(bytes / MIB)} MiB`;
const progress = (line) => console.log(`# ${new Date().toISOString().slice(11, 19)} ${line}`);
/** Prints one result. isMet is undefined if the result has no target. */
const report = (name, result, target = "", isMet = undefined) =>
  console.log(
    `${name.padEnd(13)} ${isMet === undefined ? "      " : isMet ? "met   " : "MISSED"} ${result}${target && ` (target: ${target})`}`,
  );

// ---- Processes

const stat = (pid) => readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
/** Returns the wall-clock time at which a process started, in milliseconds. */
const startedAt = (pid) =>
  Date.now() - (Number(readFileSync("/proc/uptime", "utf8").split(" ")[0]) - Number(stat(pid)[19]) / TICKS) * 1000;
function anonymousBytes(node) {
  try {
    const pid = Number(readFileSync(join(node.dir, "pid"), "utf8"));
    return 1024 * Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
  } catch {
    return 0; // The node is restarting.
  }
}

const cleanups = new Set();
process.on("exit", () => [...cleanups].reverse().forEach((cleanup) => cleanup()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** A cluster whose memory use is sampled continuously. */
class Bench {
  peakBytes = 0;

  static async up({ nodes, size }) {
    const set = { "election-timeout-ms": 1000, ...Object.fromEntries(arg.set.map((pair) => pair.split("="))) };
    const bench = Object.assign(new Bench(), {
      size,
      cluster: await Cluster.up({ nodes, set: { "network-threads": 0, ...set } }),
    });
    bench.sampler = setInterval(() => bench.sample(), 100);
    cleanups.add(bench.down);
    await bench.findLeader();
    return bench;
  }

  down = () => {
    cleanups.delete(this.down);
    clearInterval(this.sampler);
    this.cluster.down();
  };

  async findLeader() {
    const id = await this.cluster.waitLeader();
    this.leader = this.cluster.info.nodes.find((node) => node.id === id);
    this.pids = this.cluster.pids();
  }

  sample() {
    this.peakBytes = Math.max(this.peakBytes, ...this.cluster.info.nodes.map(anonymousBytes));
  }

  /** Returns the highest anonymous memory of any node since the previous call. */
  takePeak() {
    this.sample();
    return [this.peakBytes, (this.peakBytes = 0)][0];
  }

  /** Returns the CPU time of all nodes in microseconds. */
  spentUs() {
    return (sum(this.pids.map((pid) => Number(stat(pid)[11]) + Number(stat(pid)[12]))) * 1e6) / TICKS;
  }

  /** Returns the size of the leader's backlog files. */
  diskBytes() {
    const dir = join(this.leader.dir, "data", "backlog");
    if (!statSync(dir, { throwIfNoEntry: false })) return 0;
    return sum(readdirSync(dir).map((name) => statSync(join(dir, name), { throwIfNoEntry: false })?.size ?? 0));
  }

  ctl(...words) {
    const args = ["--json", "--socket", this.leader.socket, ...words];
    return new Promise((done, fail) =>
      execFile(program("ctl", "holdfastctl"), args, (error, out) => (error ? fail(error) : done(JSON.parse(out)))),
    );
  }

  /** Creates a queue for at most `capacity` verified messages. */
  async queue(name, capacity, ...settings) {
    return new Queue(this, name, (await this.ctl("queue", "create", name, ...settings)).logins, capacity);
  }

  /** Kills all nodes and starts them. Returns the seconds from the last node's start to the first confirmed publish. */
  async restart() {
    for (const pid of this.pids) process.kill(pid, "SIGKILL");
    await until(() => !this.pids.some(isRunning), 120000, 5);
    const up = this.cluster.command("up", "--json");
    const confirmedAt = await until(
      async () => {
        const client = await this.cluster.publisher();
        const reply = await client.ask({ body: "first" }).finally(() => client.drop());
        return reply.status === "Success." && Date.now();
      },
      600000,
      10,
    );
    await up;
    await this.findLeader();
    return (confirmedAt - Math.max(...this.pids.map(startedAt))) / 1000;
  }

  async restarts() {
    const times = [];
    while (times.length < Number(arg.rounds)) times.push(await this.restart());
    return times;
  }
}

/** A queue of numbered messages, with a bitmap file of the numbers that were delivered. */
class Queue {
  published = 0;
  consumed = 0;

  constructor(bench, name, logins, capacity) {
    Object.assign(this, { bench, name, logins, capacity, seen: join(bench.cluster.dir, `${name}.seen`) });
    this.forget();
  }

  forget() {
    writeFileSync(this.seen, Buffer.alloc(Math.ceil(this.capacity / 8)));
    this.consumed = 0;
  }

  url = () => new URL(this.name, this.bench.leader.url).href;
  login = (role, more) => ({ ...this.logins[role], role, queuetype: "distribute", ...more });
  show = () => this.bench.ctl("queue", "show", this.name);

  /** Runs backlog-load with the options. Returns a promise of its results, whose stop() ends the load early. */
  load(options) {
    const all = {
      publisher: JSON.stringify(this.login("publisher")),
      subscriber: JSON.stringify(this.login("subscriber", { capacity: CAPACITY })),
      seen: this.seen,
      size: this.bench.size,
      first: this.published,
      ...options,
    };
    const child = spawn(
      join(BIN, "tests/bench/backlog-load"),
      [this.url(), this.bench.cluster.info.ca, ...Object.entries(all).map((pair) => pair.join("="))],
      { stdio: ["ignore", "pipe", "inherit"] },
    );
    const stop = () => child.kill();
    cleanups.add(stop);
    const results = child.stdout.toArray().then((chunks) => {
      cleanups.delete(stop);
      assert.ok(chunks.length > 0, `the load on ${this.name} has failed`);
      const result = JSON.parse(chunks.join(""));
      this.published += result.confirmed;
      this.consumed += result.acked;
      return result;
    });
    return Object.assign(results, { stop });
  }

  async client(role, more) {
    const client = await Client.open(this.url(), this.bench.cluster.ca);
    assert.equal((await client.ask(this.login(role, more))).status, "Success.");
    return client;
  }

  /** Checks that the delivered messages are exactly the published ones for which isExpected(number) is true. */
  verify(isExpected = () => true) {
    const bits = readFileSync(this.seen);
    for (let n = 0; n < this.published; n++)
      if (Boolean((bits[n >> 3] >> (n & 7)) & 1) !== isExpected(n))
        assert.fail(`message ${n} of ${this.name} was ${isExpected(n) ? "not " : ""}delivered`);
  }

  /** Consumes the remaining messages and checks that all were delivered. Returns the results of the load. */
  async drain() {
    const result = await this.load({ consume: this.published - this.consumed });
    this.verify();
    assert.equal((await this.show()).messages, 0);
    return result;
  }
}

// ---- The targets

/** Publishes to a short queue and consumes from it at a low rate. */
const probe = (queue, count) => queue.load({ ...PROBE, publish: count, consume: count });

/** Measures the figures of an empty cluster. For the latency, that cluster is busy while `idle` has only the probe. */
async function baselines(shape, rows, idle, short) {
  const empty = await Bench.up(shape);
  const base = {};
  if (rows.has("restart")) base.restarts = await empty.restarts();
  const count = Math.min(shape.count, 1000000);
  const queue = await empty.queue("empty", FOREVER);
  if (rows.has("drain") || rows.has("together"))
    base.rate = perSecond(count, (await queue.load({ publish: count, consume: count, ahead: SHORT_DEPTH })).us);
  if (rows.has("latency")) {
    const busy = queue.load({ publish: FOREVER - count, consume: FOREVER - count, ahead: SHORT_DEPTH });
    base.p99Us = (await probe(short, PROBE.rate * Math.min(PROBE_SECS, Math.ceil(count / 50000)))).p99Us;
    busy.stop();
    await busy;
  }
  empty.down();
  idle.takePeak();
  return base;
}

async function together(queue, count, base) {
  const rates = ({ confirmed, acked, us }) =>
    `${perSecond(confirmed, us)} published and ${perSecond(acked, us)} consumed per second`;
  const paced = await queue.load({ publish: 2 * count, consume: count, rate: Math.ceil(0.4 * base.rate) });
  report(
    "together",
    `publishing at 0.4 of an empty queue's rate: ${rates(paced)}`,
    "the backlog shrinks",
    paced.acked > paced.confirmed,
  );
  report("together", `both at full speed: ${rates(await queue.load({ publish: 2 * count, consume: count }))}`);
  const even = await queue.load({ publish: count, consume: count, ahead: SHORT_DEPTH });
  const rate = perSecond(even.acked, even.us);
  report(
    "together",
    `at a constant depth: ${rate} per second, ratio ${(rate / base.rate).toFixed(2)} to an empty queue (the design expects 0.5)`,
  );
}

function instructions() {
  const { stdout, stderr } = spawnSync(join(root, "tests/bench/instructions"), { encoding: "utf8" });
  const [, now, before] = /^all +(\d+) instructions per message, baseline +(\d+)/m.exec(stdout) ?? [];
  if (!now) return report("instructions", `not measured: ${(stdout + stderr).trim()}`);
  report(
    "instructions",
    `${now} per message, baseline ${before}, ratio ${(now / before).toFixed(3)}`,
    "at most 1.02",
    now / before <= 1.02,
  );
}

async function measureBacklog(shape, rows) {
  const { count } = shape;
  const bench = await Bench.up(shape);
  const [deep, short] = [await bench.queue("deep", 2 * count), await bench.queue("short", FOREVER)];
  const base = await baselines(shape, rows, bench, short);
  progress(`empty cluster: ${JSON.stringify(base)}`);

  const { tenthUs, us } = await deep.load({ publish: count });
  const peaks = { filling: bench.takePeak() };
  progress(`${count} messages wait, ${perSecond(count, us)} per second, ${mib(bench.diskBytes())} in backlog files`);
  const tenths = tenthUs.map((end, i) => perSecond(count / 10, end - (tenthUs[i - 1] ?? 0)));
  const slowdown = tenths[9] / tenths[0];
  if (rows.has("publish"))
    report(
      "publish",
      `${tenths.join(" ")} per second in each tenth, ratio ${slowdown.toFixed(2)}`,
      "at least 0.9",
      slowdown >= 0.9,
    );

  if (rows.has("restart")) {
    const times = await bench.restarts();
    const [now, limit] = [median(times), 1.5 * median(base.restarts) + 0.3];
    const list = (all) => all.map((time) => time.toFixed(2)).join(" ");
    report(
      "restart",
      `median ${now.toFixed(2)} s of ${list(times)}, empty ${list(base.restarts)}, ratio ${(now / median(base.restarts)).toFixed(2)}`,
      `at most ${limit.toFixed(2)} s`,
      now <= limit,
    );
    peaks.restarting = bench.takePeak();
  }
  if (rows.has("together")) {
    await together(deep, Math.ceil(count / 20), base);
    peaks.together = bench.takePeak();
  }

  const probing = rows.has("latency") && probe(short, FOREVER / 2);
  const drained = await deep.drain();
  peaks.draining = bench.takePeak();
  const rate = perSecond(drained.acked, drained.us);
  if (rows.has("drain"))
    report(
      "drain",
      `${rate} per second, empty queue ${base.rate}, ratio ${(rate / base.rate).toFixed(2)}`,
      "at least 0.8",
      rate >= 0.8 * base.rate,
    );
  if (probing) {
    probing.stop();
    const { p99Us } = await probing;
    if (p99Us === 0) report("latency", "not measured, because the drain was too short");
    else
      report(
        "latency",
        `p99 ${p99Us} us, beside another busy cluster ${base.p99Us} us, ratio ${(p99Us / base.p99Us).toFixed(2)}`,
        "at most 2",
        p99Us <= 2 * base.p99Us,
      );
  }
  if (rows.has("memory"))
    report(
      "memory",
      `highest anonymous memory of a node: ${Object.entries(peaks)
        .map(([phase, bytes]) => `${phase} ${mib(bytes)}`)
        .join(", ")}`,
      `at most ${mib(shape.memoryBytes)}`,
      Math.max(...Object.values(peaks)) <= shape.memoryBytes,
    );
  // Each of the three loads of together() ends with messages in flight, which its logout puts at the back.
  assert.ok(drained.descents <= (rows.has("together") ? 6 : 0), `${drained.descents} messages were out of order`);
  report("delivered", `all ${deep.published} messages, once each and in order`);
  bench.down();
}

async function targets(shape) {
  const rows = new Set(arg.rows.split(","));
  if ([...rows].some((row) => row !== "instructions")) await measureBacklog({ ...shape, memoryBytes: 300 * MIB }, rows);
  if (rows.has("instructions")) instructions();
}

const small = (shape) =>
  measureBacklog({ ...shape, memoryBytes: 1024 * MIB }, new Set(["memory", "restart", "publish", "drain"]));

// ---- Many deep queues

async function queues(shape) {
  const CONNECTIONS = 64;
  const BATCH = 10;
  const bench = await Bench.up(shape);
  const connections = await Promise.all(
    Array.from({ length: CONNECTIONS }, () => HttpConnection.open(bench.leader.sqs)),
  );
  const sqs = async (connection, action, parameters) => {
    const reply = await connection.ask(sqsRequest(bench.cluster.info.access_key, action, parameters));
    assert.equal(reply.status, 200, `${action}: ${reply.text}`);
    const json = JSON.parse(reply.text);
    assert.ok(!json.Failed?.length, reply.text);
    return json;
  };
  /** Calls work(connection, i) for each i below count. Returns the elapsed time and the nodes' CPU time. */
  const each = async (count, work) => {
    const [begin, spent] = [performance.now(), bench.spentUs()];
    let next = 0;
    await Promise.all(
      connections.map(async (connection) => {
        while (next < count) await work(connection, next++);
      }),
    );
    return { us: 1000 * (performance.now() - begin), cpuUs: bench.spentUs() - spent };
  };
  const urls = [];
  await each(
    Number(arg.queues),
    async (c, i) =>
      (urls[i] = (
        await sqs(c, "CreateQueue", { QueueName: `q${i}`, Attributes: { VisibilityTimeout: "600" } })
      ).QueueUrl),
  );

  const rounds = Math.ceil(shape.count / BATCH / urls.length);
  const batches = rounds * urls.length;
  const body = (number) => String(number).padEnd(shape.size, "m");
  const seen = new Uint8Array(batches * BATCH);
  const send = (c, QueueUrl, batch) =>
    sqs(c, "SendMessageBatch", {
      QueueUrl,
      Entries: Array.from({ length: BATCH }, (_, k) => ({ Id: `m${k}`, MessageBody: body(batch * BATCH + k) })),
    });
  const take = async (c, QueueUrl) => {
    for (let left = BATCH; left > 0;) {
      const { Messages } = await sqs(c, "ReceiveMessage", { QueueUrl, MaxNumberOfMessages: left, WaitTimeSeconds: 20 });
      assert.ok(Messages?.length > 0, `${QueueUrl} delivers nothing`);
      for (const { Body } of Messages)
        assert.ok(
          Body === body(parseInt(Body)) && seen[parseInt(Body)]++ === 0,
          `a wrong or repeated message: ${Body}`,
        );
      await sqs(c, "DeleteMessageBatch", {
        QueueUrl,
        Entries: Messages.map(({ ReceiptHandle }, k) => ({ Id: `m${k}`, ReceiptHandle })),
      });
      left -= Messages.length;
    }
  };
  const cost = ({ us, cpuUs }, count) =>
    `${perSecond(count * BATCH, us)} per second, ${(cpuUs / count / BATCH).toFixed(1)} us of the nodes' CPU time per message`;

  // The baseline alternates between publishing and consuming, so that the queues stay short.
  const STEP = 500;
  const base = { publish: { us: 0, cpuUs: 0 }, drain: { us: 0, cpuUs: 0 }, batches: 0 };
  const add = (total, part) => Object.assign(total, { us: total.us + part.us, cpuUs: total.cpuUs + part.cpuUs });
  for (; base.batches + STEP <= Math.min(batches, 40 * STEP); base.batches += STEP) {
    add(base.publish, await each(STEP, (c, i) => send(c, urls[(base.batches + i) % urls.length], base.batches + i)));
    add(base.drain, await each(STEP, (c, i) => take(c, urls[(base.batches + i) % urls.length])));
  }
  seen.fill(0);
  const compare = (name, result) =>
    report(
      name,
      `${cost(result, batches)}; short queues ${cost(base[name], base.batches)}; ratio of the CPU times ` +
        (base[name].cpuUs / base.batches / (result.cpuUs / batches)).toFixed(2),
    );
  compare("publish", await each(batches, (c, i) => send(c, urls[i % urls.length], i)));
  progress(`${batches * BATCH} messages wait in ${urls.length} queues, ${mib(bench.diskBytes())} in backlog files`);
  const filling = bench.takePeak();
  compare("drain", await each(batches, (c, i) => take(c, urls[i % urls.length])));
  report("memory", `highest anonymous memory of a node: filling ${mib(filling)}, draining ${mib(bench.takePeak())}`);
  assert.ok(seen.every((times) => times === 1));
  report("delivered", `all ${seen.length} messages, once each`);
  for (const connection of connections) connection.drop();
  bench.down();
}

// ---- Message keys

/** Fills a queue with one message key, and measures how soon a slow consumer gets messages with new keys. */
async function behindOneKey(bench, count, mode) {
  const SAMPLES = 20;
  const queue = await bench.queue(mode, count, `key-mode=${mode}`);
  await queue.load({ publish: count, keys: 1 });
  progress(`${count} messages wait with key-mode=${mode}, ${mib(bench.diskBytes())} in backlog files`);
  const [publisher, consumer] = [await queue.client("publisher"), await queue.client("subscriber", { capacity: 4 })];
  const bits = readFileSync(queue.seen);
  const times = [];
  for (let sample = 0; sample < SAMPLES; sample++) {
    await sleep(100);
    const begin = performance.now();
    assert.equal((await publisher.ask({ body: "new", publisherkey: `new-${sample}` })).status, "Success.");
    for (let isNew = false; !isNew;) {
      const message = await consumer.message(120000);
      isNew = message.body === "new";
      if (isNew) times.push(performance.now() - begin);
      // In an ordered queue, the first message stays in flight and blocks its group.
      if (!isNew && mode === "ordered") continue;
      assert.equal((await consumer.ask({ id: message.id, ack: 1 })).status, "Success.");
      if (isNew) continue;
      const number = Number(message.body.slice(0, 16));
      bits[number >> 3] |= 1 << (number & 7);
      queue.consumed++;
    }
  }
  await consumer.ask({ logout: true });
  for (const client of [publisher, consumer]) client.drop();
  writeFileSync(queue.seen, bits);
  const worst = Math.max(...times);
  report(
    mode === "ordered" ? "blocked group" : "noisy tenant",
    `a new key is served after ${median(times).toFixed(1)} ms (median), at most ${worst.toFixed(1)} ms; memory ${mib(bench.takePeak())}`,
    "at most 100 ms",
    worst <= 100,
  );
  if (mode === "ordered") {
    // One key allows one message per round trip, so draining the entire group would take hours.
    const { acked, descents } = await queue.load({ consume: Math.min(count, 10000, Math.ceil(count / 100)) });
    queue.verify((n) => n < acked);
    assert.deepEqual([descents, (await queue.show()).messages], [0, count - acked]);
    report("delivered", `the first ${acked} messages in order, and the others still wait`);
  } else {
    const { acked, us } = await queue.drain();
    report("delivered", `all ${count} messages, once each, ${perSecond(acked, us)} per second`);
  }
}

async function keys(shape) {
  for (const mode of ["ordered", "fair"]) {
    const bench = await Bench.up(shape);
    await behindOneKey(bench, shape.count, mode);
    bench.down();
  }
}

// ---- Delays

async function delays(shape) {
  const { count, size } = shape;
  const bench = await Bench.up(shape);
  const queue = await bench.queue("delays", count);
  const remaining = Math.ceil(count / 100);
  // The lead lets the fill end before the first message is due, if it reaches 40,000 messages per second.
  const [lead, spread] = [Math.ceil(count / 40000) + 1, Math.ceil(count / DUE_PER_SECOND)];
  progress(`the messages become due from ${lead} s to ${lead + spread} s`);
  const { earlyMs, lateMs, tenthUs } = await queue.load({ publish: count, consume: count - remaining, lead, spread });
  progress(`the fill took ${(tenthUs[9] / 1e6).toFixed(0)} s`);
  queue.verify((n) => n % 100 !== 0);
  assert.equal((await queue.show()).messages, remaining);
  report(
    "early",
    `at most ${earlyMs} ms`,
    `none, with ${CLOCK_MS} ms of tolerance for cluster time`,
    earlyMs <= CLOCK_MS,
  );
  report("late", `at most ${lateMs} ms after the publisher's time plus the delay`, "at most 1000 ms", lateMs <= 1000);
  const limit = 4 * remaining * size;
  const begin = Date.now();
  while (bench.diskBytes() >= limit && Date.now() < begin + 1000 * Number(arg.settle)) await sleep(1000);
  report(
    "compaction",
    `${mib(bench.diskBytes())} on disk for ${mib(remaining * size)} of bodies, after ${Math.round((Date.now() - begin) / 1000)} s`,
    "below four times",
    bench.diskBytes() < limit,
  );
  report("memory", `highest anonymous memory of a node: ${mib(bench.takePeak())}`);
  report("delivered", `all ${count - remaining} messages that became due, once each`);
  bench.down();
}

// ---- A filtered redrive

async function redrive(shape) {
  const { count, nodes } = shape;
  const bench = await Bench.up(shape);
  const queue = await bench.queue("redrive", count);
  await queue.load({ publish: count, consume: count, ahead: SHORT_DEPTH, keys: 2, reject: 1 });
  queue.verify();
  queue.forget();
  progress(`${(await queue.show()).dead_letter} dead letters, ${mib(bench.diskBytes())} in backlog files`);
  const matches = Math.ceil(count / 2);
  const begin = Date.now();
  // The rate makes a small redrive last long enough for the kill, and does not limit a large one.
  const rate = count < 2000000 ? ["--rate", String(Math.ceil(matches / 5))] : [];
  const { task } = await bench.ctl(
    "dlq",
    "redrive",
    "--queue",
    queue.name,
    "--all",
    "--filter",
    "key=k0",
    "--no-wait",
    ...rate,
  );
  const when = (isSo) =>
    until(
      async () => {
        const shown = await bench.ctl("task", "show", task);
        return (shown.state !== "running" || isSo(shown)) && shown;
      },
      3600000,
      200,
    );
  const { moved, state } = await when((shown) => shown.moved >= matches / 3);
  assert.equal(state, "running", "the task ended before the failover");
  const killed = String(bench.leader.id);
  bench.cluster.run("kill", killed);
  if (nodes > 1) await bench.cluster.waitLeader(bench.leader.id);
  await bench.cluster.command("start", killed);
  await bench.findLeader();
  const ended = await when(() => false);
  assert.deepEqual([ended.state, ended.moved], ["finished", matches]);
  report(
    "redrive",
    `${matches} of ${count} dead letters in ${((Date.now() - begin) / 1000).toFixed(1)} s, with the leader killed after ${moved}`,
  );
  await queue.load({ consume: matches });
  queue.verify((n) => n % 2 === 0);
  const { messages, dead_letter } = await queue.show();
  assert.deepEqual([messages, dead_letter], [count - matches, count - matches]);
  report("memory", `highest anonymous memory of a node: ${mib(bench.takePeak())}`);
  report("delivered", `all ${matches} matching messages, once each, and no other`);
  bench.down();
}

const MODES = { targets, small, queues, keys, delays, redrive };
const DEFAULTS = { small: { count: 100000000, size: 100, nodes: 1 }, queues: { count: 2000000 } };
for (const mode of modes.length > 0 ? modes : ["targets"]) {
  assert.ok(MODES[mode], `there is no mode ${mode}: use one of ${Object.keys(MODES).join(", ")}`);
  const shape = { count: 10000000, size: 1024, nodes: 3, ...DEFAULTS[mode] };
  for (const name of Object.keys(shape)) shape[name] = Number(arg[name] ?? shape[name]);
  progress(`${mode}: ${JSON.stringify(shape)}`);
  await MODES[mode](shape);
}
process.exit(0);
