// The cluster, the counters from /proc, and minimal WebSocket and SQS clients.
// The WebSocket client parses only the start of each frame, so that it can saturate a server.
import { execFileSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, readdirSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import { fileURLToPath } from "node:url";
import { HttpConnection, sqsRequest } from "../../e2e/lib/sqs_smq.mjs";

const root = fileURLToPath(new URL("../../..", import.meta.url));

export { sleep };
export const range = (count, from = 0) => Array.from({ length: count }, (_, i) => from + i);
export const quantile = (values, share) => [...values].sort((a, b) => a - b)[Math.floor(values.length * share)];
export const median = (values) => quantile(values, 0.5);

export async function until(condition, everyMs = 50) {
  while (!(await condition())) await sleep(everyMs);
}

/** Calls work(item) for all items, `width` at a time, and returns the results in order. */
export async function inParallel(items, width, work) {
  const results = [];
  let next = 0;
  await Promise.all(
    range(width).map(async () => {
      for (let i; (i = next++) < items.length;) results[i] = await work(items[i]);
    }),
  );
  return results;
}

const NOISE = randomBytes(3 << 20).toString("base64");

/** Returns random text of up to 1 MiB. */
export function text(size) {
  const at = Math.floor(Math.random() * (NOISE.length - size));
  return NOISE.slice(at, at + size);
}

// --- The cluster ---

const procField = (path, name) => Number(readFileSync(path, "latin1").match(new RegExp(`^${name}:\\s*(\\d+)`, "m"))[1]);

export class Cluster {
  static started = 0;

  /** Starts a cluster that ends with this process. `preload` has variables for aging.c and ../slow.c. */
  constructor({ nodes = 1, set = {}, preload } = {}) {
    this.dir = mkdtempSync(join(tmpdir(), "shapes-"));
    if (String(execFileSync("stat", ["-f", "-c", "%T", this.dir])).trim() === "tmpfs") {
      rmSync(this.dir, { recursive: true });
      throw new Error("writes to a tmpfs are not counted: set TMPDIR to a directory on a disk");
    }
    this.ageFile = join(this.dir, "aging");
    const port = Number(process.env.SHAPE_PORT ?? 24000) + 100 * (Cluster.started++ % 2);
    this.options = [
      "--nodes",
      nodes,
      "--base-port",
      port,
      ...Object.entries({ "network-threads": 0, ...set }).flatMap((pair) => ["--set", pair.join("=")]),
    ];
    process.on("exit", () => this.remove());
    this.start(preload && { ...preload, SHAPE_AGE_FILE: this.ageFile, LD_PRELOAD: this.buildPreload() });
  }

  buildPreload() {
    const library = join(this.dir, "preload.so");
    execFileSync("cc", [
      "-O2",
      "-shared",
      "-fPIC",
      "-o",
      library,
      ...["aging.c", "../slow.c"].map((source) => fileURLToPath(new URL(source, import.meta.url))),
      "-ldl",
    ]);
    return library;
  }

  command(words, env) {
    const program = join(root, "deploy/local-cluster");
    return String(
      execFileSync(program, [...words, "--dir", join(this.dir, "c")], {
        env: { ...process.env, ...env },
        stdio: "pipe",
      }),
    );
  }

  start(env) {
    this.info = JSON.parse(this.command(["up", "--json", ...this.options], env));
    const leader = Number(this.command(["leader"]));
    this.leader = this.info.nodes.find(({ id }) => id === leader);
    this.follower = this.info.nodes.find(({ id }) => id !== leader);
    this.secureContext = tls.createSecureContext({ ca: readFileSync(this.info.ca) });
    this.controls = [];
    this.sqsConnections = [];
    this.clients = new Set();
  }

  closeClients() {
    for (const client of this.clients ?? []) client.close();
  }

  /** Restarts all nodes without the preloaded library. */
  restart() {
    this.closeClients();
    this.command(["down"]);
    this.start();
  }

  remove() {
    if (this.isRemoved) return;
    this.isRemoved = true;
    this.closeClients();
    this.command(["down", "--purge"]);
    rmSync(this.dir, { recursive: true, force: true });
  }

  /** Runs an admin command on the leader's control socket, and returns its JSON result. */
  async ctl(...argv) {
    let control = this.controls.pop();
    if (control === undefined) {
      const socket = net.connect(this.leader.socket);
      control = { socket, lines: createInterface({ input: socket })[Symbol.asyncIterator]() };
    }
    control.socket.write(`${JSON.stringify({ argv: argv.map(String) })}\n`);
    let reply;
    do reply = JSON.parse((await control.lines.next()).value ?? '{"exit":1,"text":"the control socket has closed"}');
    while (reply.exit === undefined);
    this.controls.push(control);
    if (reply.exit !== 0) throw new Error(`${argv.join(" ")}: ${reply.text}`);
    return reply.json;
  }

  /** Runs holdfastctl, for the commands that have no direct form on the control socket. Returns its output. */
  tool(...words) {
    const program = resolve(process.env.HOLDFAST_BIN ?? join(root, "build"), "src/ctl/holdfastctl");
    return String(
      execFileSync(program, [...words, "--socket", this.leader.socket, "--timeout", "120"], { stdio: "pipe" }),
    );
  }

  createQueues(names, ...settings) {
    return inParallel(names, 12, (name) => this.ctl("queue", "create", name, ...settings));
  }

  /** Returns the mean memory of a node in KiB, according to a field of /proc/PID/status. */
  memoryKib(field = "RssAnon") {
    return (
      this.info.nodes.reduce((sum, { pid }) => sum + procField(`/proc/${pid}/status`, field), 0) /
      this.info.nodes.length
    );
  }

  /** Returns the CPU time (us) and the wakeups of all nodes, the CPU time of the leader's main thread (coreUs), and the
   * mean bytes that a node has written to files (disk). */
  counters() {
    const sum = { us: 0, coreUs: 0, wakeups: 0, disk: 0, wallUs: 1000 * performance.now() };
    for (const { pid } of this.info.nodes) {
      sum.disk += procField(`/proc/${pid}/io`, "write_bytes") / this.info.nodes.length;
      for (const thread of readdirSync(`/proc/${pid}/task`)) {
        const [ns, , runs] = readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "latin1").split(" ").map(Number);
        sum.us += ns / 1000;
        sum.wakeups += runs;
        if (Number(thread) === this.leader.pid) sum.coreUs = ns / 1000;
      }
    }
    return sum;
  }

  /** Runs work(count), and returns the growth of each counter divided by count. */
  async cost(count, work) {
    const before = this.counters();
    await work(count);
    return Object.fromEntries(
      Object.entries(this.counters()).map(([name, value]) => [name, (value - before[name]) / count]),
    );
  }

  idleCost(seconds) {
    return this.cost(seconds, () => sleep(1000 * seconds));
  }

  publisher(queue, options) {
    return new Publisher().open(this, queue, { role: "publisher" }, options);
  }

  /** Opens a consumer that adds each confirmed ack to `settled`. options.answer(delivery) may return other fields than
   * those of an ack, or undefined to keep the message in flight. */
  consumer(queue, settled, { capacity = 500, answer = () => '"ack":1', ...options } = {}) {
    return Object.assign(new Consumer(), { settled, answer }).open(
      this,
      queue,
      { role: "subscriber", capacity },
      options,
    );
  }

  /** Sends one signed SQS request to the leader, and returns the parsed reply. */
  async sqs(action, parameters) {
    let connection = this.sqsConnections.pop();
    if (!connection?.socket.writable) connection = await HttpConnection.open(this.leader.sqs);
    const reply = await connection.ask(sqsRequest(this.info.access_key, action, parameters));
    if (reply.status !== 200) throw new Error(`${action}: ${reply.status} ${reply.text}`);
    this.sqsConnections.push(connection);
    return JSON.parse(reply.text || "{}");
  }
}

// --- WebSocket clients ---

/** A count for which one caller at a time can wait. */
export class Counter {
  value = 0;

  add() {
    if (++this.value === this.goal) this.wake();
  }

  async reach(goal) {
    if (this.value < goal) await new Promise((wake) => Object.assign(this, { goal, wake }));
  }
}

/** A connection in extended mode. Any rejection or unexpected close ends the shape with an error. */
class Connection {
  output = "";

  async open(cluster, queue, fields, { node = cluster.leader, key = cluster.info.access_key } = {}) {
    const { port, host } = new URL(node.url);
    this.socket = tls.connect({
      host: "127.0.0.1",
      port,
      servername: "localhost",
      secureContext: cluster.secureContext,
    });
    this.socket.setNoDelay().on("close", () => {
      if (!this.isClosed) throw new Error(`the server has closed a connection to ${queue}`);
    });
    cluster.clients.add(this);
    this.socket.write(
      `GET /${queue} HTTP/1.1\r\nHost: ${host}\r\nConnection: Upgrade\r\nUpgrade: websocket\r\n` +
        `Sec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${randomBytes(16).toString("base64")}\r\n\r\n`,
    );
    const [head] = await once(this.socket, "data");
    if (!head.includes(" 101 ")) throw new Error(`cannot connect to ${queue}: ${head}`);
    this.readFrames();
    this.send(
      JSON.stringify({ username: key.id, password: key.secret, queuetype: "distribute", extended: true, ...fields }),
    );
    await new Promise((loggedIn) => {
      this.onFrame = () => {
        delete this.onFrame;
        loggedIn();
      };
    });
    return this;
  }

  /** Passes the first 200 bytes of each text frame to onFrame(), and skips the rest. */
  readFrames() {
    let [rest, skip] = [Buffer.alloc(0), 0];
    this.socket.on("data", (part) => {
      const data = rest.length > 0 ? Buffer.concat([rest, part]) : part;
      let at = skip;
      while (at + 10 <= data.length) {
        const code = data[at + 1];
        const [start, size] =
          code < 126
            ? [at + 2, code]
            : code === 126
              ? [at + 4, data.readUInt16BE(at + 2)]
              : [at + 10, data.readUInt32BE(at + 6)];
        const end = start + Math.min(size, 200);
        if (end > data.length) break;
        const frame = data.latin1Slice(start, end);
        if (frame.includes('"Failure."')) throw new Error(frame);
        if ((data[at] & 15) === 1) this.onFrame(frame);
        at = start + size;
      }
      [rest, skip] = [data.subarray(at), Math.max(0, at - data.length)];
    });
  }

  /** Queues an ASCII text frame with a mask of zero. The frames of one event loop iteration share a write. */
  send(json) {
    const n = json.length;
    if (this.output === "")
      setImmediate(() => {
        if (!this.isClosed) this.socket.write(this.output, "latin1");
        this.output = "";
      });
    const size =
      n < 126 ? [128 + n] : n < 65536 ? [254, n >> 8, n & 255] : [255, 0, 0, 0, 0, 0, n >> 16, (n >> 8) & 255, n & 255];
    this.output += String.fromCharCode(0x81, ...size, 0, 0, 0, 0) + json;
  }

  close() {
    this.isClosed = true;
    this.socket.destroy();
  }
}

class Publisher extends Connection {
  sent = 0;
  confirmed = new Counter();

  onFrame() {
    this.confirmed.add();
    this.onConfirm?.();
  }

  /** Publishes without waiting. fields(number) returns further JSON members, each followed by a comma. */
  post({ size = 1024, durability = 1, fields, body = text } = {}) {
    this.send(`{${fields?.(this.sent) ?? ""}"durability":${durability},"body":"${body(size)}"}`);
    this.sent++;
  }

  /** Publishes in rounds, so that the size of the server's batches hardly depends on the machine's load. Each round waits
   * for its confirms, and then for options.after(the number published so far). */
  async publish(count, { round = 500, after, ...options } = {}) {
    for (let done = 0; done < count;) {
      for (let i = 0; i < round && done < count; i++, done++) this.post(options);
      await this.confirmed.reach(this.sent);
      await after?.(done);
    }
  }

  /** Publishes in rounds, each of which also waits until the consumers have settled its messages. */
  pass(count, settled, { copies = 1, ...options } = {}) {
    const before = settled.value;
    return this.publish(count, { ...options, after: (done) => settled.reach(before + done * copies) });
  }

  /** Keeps `window` publishes unconfirmed until `count` are confirmed. */
  async stream(count, window, options) {
    const end = this.sent + count;
    this.onConfirm = () => this.sent < end && this.post(options);
    range(window).forEach(this.onConfirm);
    await this.confirmed.reach(end);
    this.onConfirm = undefined;
  }

  /** Publishes every `everyMs` without waiting for confirms, until the promise `work` is fulfilled. Returns the latencies in ms. */
  async probe(work, options, everyMs = 5) {
    const [sentAt, latencies] = [[], []];
    this.onConfirm = () => latencies.push(performance.now() - sentAt[latencies.length]);
    const timer = setInterval(() => {
      sentAt.push(performance.now());
      this.post(options);
    }, everyMs);
    await work;
    clearInterval(timer);
    await this.confirmed.reach(this.sent);
    this.onConfirm = undefined;
    return latencies;
  }
}

class Consumer extends Connection {
  onFrame(frame) {
    const at = frame.indexOf('"id":"');
    if (at < 0) return;
    if (frame.includes('"status":"')) return this.settled.add();
    const answer = this.answer(frame);
    if (answer !== undefined) this.send(`{${frame.slice(at, at + 43)},${answer}}`);
  }
}

/** Creates a queue with one publisher and one consumer. Returns a function that passes messages through the queue and
 * returns the cost of one. */
export async function openPipe(cluster, queue, ...settings) {
  const settled = new Counter();
  await cluster.createQueues([queue], ...settings);
  await cluster.consumer(queue, settled);
  const publisher = await cluster.publisher(queue);
  await publisher.pass(5000, settled);
  return (count, options) => cluster.cost(count, () => publisher.pass(count, settled, options));
}

/** Runs the measurements in turn, three times, and returns the medians of each one's counters. */
export async function alternate(...measurements) {
  const runs = measurements.map(() => []);
  for (let round = 0; round < 3; round++)
    for (const [i, measure] of measurements.entries()) runs[i].push(await measure());
  return runs.map((costs) =>
    Object.fromEntries(Object.keys(costs[0]).map((name) => [name, median(costs.map((cost) => cost[name]))])),
  );
}
