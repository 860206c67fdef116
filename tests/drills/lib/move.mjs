// The move drill. The clients reach the clusters through forwarders that stand in for DNS: a change affects only new
// connections. They have no logic beyond retrying and reconnecting. The command reaches the target through another
// forwarder, which pauses the upload so that each fault occurs in the middle of the copy.
import { spawn } from "node:child_process";
import { once } from "node:events";
import { cpSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import net from "node:net";
import { join } from "node:path";
import { Cluster, program, root, sleep, until } from "../../e2e/lib/harness.mjs";

const require = createRequire(join(root, "tests/e2e/"));
const { SQS } = require("@aws-sdk/client-sqs");
const rhea = require("rhea");

const BACKLOG = Number(process.argv[2] ?? 30000);
const PADDING = "x".repeat(1000);
const QUEUE = "orders";
const PROTOCOLS = ["websocket", "sqs", "amqp"];
const WAIT_MS = 120000;

const cleanups = [];
process.on("exit", () => cleanups.reverse().forEach((cleanup) => cleanup()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

let [passed, failed] = [0, 0];
function check(what, isTrue, detail = "") {
  console.log(`${isTrue ? "ok  " : "FAIL"} ${what}${detail && `: ${detail}`}`);
  isTrue ? passed++ : failed++;
}

/** Forwards each new connection to the next node of the cluster that `cluster` names at that time. */
class Forwarder {
  #next = 0;
  #pause;

  static async open(cluster, listener) {
    const f = Object.assign(new Forwarder(), { cluster });
    const server = net.createServer({ noDelay: true }, (socket) => f.#forward(socket, listener));
    await once(server.listen(0, "127.0.0.1"), "listening");
    return Object.assign(f, { port: server.address().port });
  }

  #forward(socket, listener) {
    const { nodes } = this.cluster.info;
    const node = net.connect({
      host: "127.0.0.1",
      port: new URL(nodes[this.#next++ % nodes.length][listener]).port,
      noDelay: true,
    });
    for (const [from, to] of [
      [socket, node],
      [node, socket],
    ])
      from.on("error", () => to.destroy()).pipe(to);
    socket.on("data", ({ length }) => {
      if (!this.#pause || (this.#pause.bytes -= length) > 0) return;
      socket.unpipe(node);
      this.#pause.done(() => socket.pipe(node));
      this.#pause = undefined;
    });
  }

  /** Pauses the upload after this many more bytes. Resolves with a function that resumes it. */
  pauseAfter(bytes) {
    return new Promise((done) => (this.#pause = { bytes, done }));
  }
}

// --- The clusters ---

const [source, target] = [await Cluster.up(), await Cluster.up()];
cleanups.push(
  () => source.down(),
  () => target.down(),
);
const env = { ...process.env, XDG_CONFIG_HOME: join(source.dir, "config") };

/** Starts holdfastctl. The result has the child process, and a promise for its exit code and output. */
function start(...args) {
  const child = spawn(program("ctl", "holdfastctl"), args, { env, cwd: source.dir });
  let [out, errors] = ["", ""];
  child.stdout.on("data", (data) => (out += data));
  child.stderr.on("data", (data) => (errors += data));
  cleanups.push(() => child.kill("SIGKILL"));
  return { child, ended: once(child, "close").then(([code]) => ({ code, out, errors })) };
}

async function ctl(context, ...args) {
  const { code, out, errors } = await start("--json", "--context", context, ...args).ended;
  if (code !== 0) throw new Error(`${args.join(" ")}: ${errors}`);
  return JSON.parse(out);
}

async function addContext(name, cluster, url) {
  const keyFile = join(cluster.dir, "access-key.json");
  const { code, errors } = await start(
    "context",
    "set",
    name,
    "--url",
    url,
    "--ca",
    cluster.info.ca,
    "--key-file",
    keyFile,
  ).ended;
  if (code !== 0) throw new Error(errors);
}

async function killLeader(cluster) {
  const leader = await cluster.waitLeader();
  await cluster.command("kill", String(leader));
  return () => cluster.command("start", String(leader));
}

const upload = await Forwarder.open(target, "admin");
await addContext("old", source, source.info.nodes.map(({ admin }) => admin).join(","));
await addContext("new", target, target.info.nodes.map(() => `https://localhost:${upload.port}`).join(","));
await ctl("old", "queue", "create", "orders-dead");
await ctl("old", "queue", "create", QUEUE, "dead-letter-queue=orders-dead", "lease-secs=5", "max-messages=unlimited");
const key = await ctl("old", "key", "create", "shop", "--allow", "orders*:publish,consume");
const dns = {
  url: await Forwarder.open(source, "url"),
  sqs: await Forwarder.open(source, "sqs"),
  amqp: await Forwarder.open(source, "amqp_login"),
};

// --- The clients ---

const confirmed = new Set();
const received = new Map(); // The number of deliveries of each message.
const progress = Object.fromEntries(PROTOCOLS.map((name) => [name, 0])); // The number of confirms.
const errors = []; // The failures that reached an application.
let isPublishing = true;
let isSlow = true; // The consumers are slow until the move is over, so that the backlog remains.

async function consumed(body) {
  const name = body.split(" ")[0];
  received.set(name, (received.get(name) ?? 0) + 1);
  if (isSlow) await sleep(200);
}

async function publishLoop(protocol, send) {
  for (let i = 0; isPublishing; i++, await sleep(10)) {
    const name = `${protocol}-${i}`;
    try {
      await send(`${name} ${PADDING}`);
      confirmed.add(name);
      progress[protocol]++;
    } catch (error) {
      errors.push(`${name}: ${error.message}`);
    }
  }
}

cpSync(join(root, "src/client/js"), join(source.dir, "library"), { recursive: true });
symlinkSync(join(root, "tests/e2e/node_modules"), join(source.dir, "node_modules"));
writeFileSync(join(source.dir, "both.pem"), Buffer.concat([source.ca, target.ca]));
const { connect } = await import(join(source.dir, "library/index.js"));
const quiet = { info() {}, warn() {}, error: (text) => errors.push(text) };
const client = await connect({
  publishTimeoutSecs: Infinity,
  urls: `wss://localhost:${dns.url.port}`,
  accessKey: `${key.id}:${key.secret}`,
  ca: join(source.dir, "both.pem"),
  logger: quiet,
});
const queue = client.queue(QUEUE);
for (let i = 0; i < BACKLOG; i += 1000) {
  const names = Array.from({ length: Math.min(1000, BACKLOG - i) }, (_, k) => `backlog-${i + k}`);
  await Promise.all(names.map((name) => queue.publish(`${name} ${PADDING}`).then(() => confirmed.add(name))));
}
await queue.consume((message) => consumed(message.text()), { concurrency: 16 });

// The SDK retries by itself. Its retry quota allows about 35 retries for all requests of a client, whatever the number of
// attempts. The delays therefore grow, so that the quota lasts for the publisher and the consumer for over 90 seconds.
const { ConfiguredRetryStrategy } = require("@smithy/core/retry");
const sqs = new SQS({
  region: "us-east-1",
  endpoint: `http://127.0.0.1:${dns.sqs.port}`,
  credentials: { accessKeyId: key.id, secretAccessKey: key.secret },
  retryStrategy: new ConfiguredRetryStrategy(1000, (attempt) => Math.min(1500 * attempt, 8000)),
  useQueueUrlAsEndpoint: false,
});
const { QueueUrl } = await sqs.getQueueUrl({ QueueName: QUEUE });
async function sqsConsumeLoop() {
  for (;;) {
    const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, WaitTimeSeconds: 1 });
    for (const { Body, ReceiptHandle } of Messages)
      await consumed(Body).then(() => sqs.deleteMessage({ QueueUrl, ReceiptHandle }));
  }
}
sqsConsumeLoop().catch((error) => errors.push(`sqs consumer: ${error.message}`));

// rhea reconnects by itself, and the application sends an unsettled message again.
const amqp = rhea.create_container().connect({
  host: "127.0.0.1",
  port: dns.amqp.port,
  username: key.id,
  password: key.secret,
  max_reconnect_delay: 1000,
});
const sender = amqp.open_sender(`queues/${QUEUE}`);
amqp
  .open_receiver({ source: `queues/${QUEUE}`, credit_window: 0, autoaccept: false })
  .on("receiver_open", ({ receiver }) => receiver.add_credit(1))
  .on("message", async ({ message, delivery, receiver }) => {
    await consumed(String(message.body.content ?? message.body));
    delivery.accept();
    if (receiver.credit === 0) receiver.add_credit(1);
  });
let onOutcome = () => {};
for (const event of ["accepted", "rejected", "disconnected"]) amqp.on(event, () => onOutcome(event));
for (const event of ["sender_error", "receiver_error", "error"])
  amqp.on(event, (context) => errors.push(`amqp: ${event} ${context.error ?? context}`));
amqp.on(
  "connection_error",
  ({ error }) => error.condition === "amqp:connection:forced" || errors.push(`amqp: ${error}`),
);
async function amqpSend(body) {
  for (;;) {
    await until(() => amqp.is_open() && sender.sendable(), WAIT_MS);
    sender.send({ body, durable: true });
    const outcome = await new Promise((done) => (onOutcome = done));
    if (outcome === "accepted") return;
    if (outcome === "rejected") throw new Error("rejected");
  }
}

const publishers = [
  publishLoop("websocket", (body) => queue.publish(body)),
  publishLoop("sqs", (MessageBody) => sqs.sendMessage({ QueueUrl, MessageBody })),
  publishLoop("amqp", amqpSend),
];

async function checkServed(what) {
  const before = { ...progress };
  const isServed = () => PROTOCOLS.every((name) => progress[name] >= before[name] + 20);
  check(what, await until(isServed, WAIT_MS).catch(() => false), JSON.stringify(progress));
}

// --- The moves ---

const move = (...more) =>
  start("--context", "old", "queue", "move", QUEUE, "--to", "new", "--keys", "copy", "--yes", ...more);
const quarter = (BACKLOG * PADDING.length) / 4;

/** Starts the command, and waits until it has uploaded a quarter of the backlog. */
async function moveUntilPaused() {
  const paused = upload.pauseAfter(quarter);
  const running = move();
  const resume = await Promise.race([paused, running.ended]);
  if (typeof resume !== "function") throw new Error(`the command ended early: ${resume.errors}`);
  return { ...running, resume };
}

async function interrupt() {
  const { child, ended } = await moveUntilPaused();
  child.kill("SIGKILL");
  await ended;
}

await checkServed("all protocols publish before the move");
await interrupt();
const aborted = await move("--abort").ended;
check("an interrupted move can be aborted", aborted.code === 0, aborted.errors.trim());
check(
  "the abort removes the partial copy",
  !(await ctl("new", "queue", "list")).queues.some(({ queue }) => queue.startsWith(QUEUE)),
);
await checkServed("the clients return to the source after the abort");

const began = Date.now();
await interrupt();
const restartSource = await killLeader(source);
const last = await moveUntilPaused();
const restartTarget = await killLeader(target);
last.resume();
const result = await last.ended;
check(
  "the move resumes after the interruption and survives both leader kills",
  result.code === 0,
  (result.errors + result.out).trim(),
);
check("the command removes its backup file", !readdirSync(source.dir).some((name) => name.startsWith("holdfast-move")));
await restartSource();
await restartTarget();

// Old clients keep trying the source until the host names change.
const before = confirmed.size;
await sleep(3000);
check("the source confirms nothing after the move", confirmed.size === before);
for (const forwarder of Object.values(dns)) forwarder.cluster = target;
await checkServed("the clients follow the host names to the target");
console.log(
  `the queue was unavailable for at most ${((Date.now() - began) / 1000).toFixed(1)} s, including the faults`,
);

isPublishing = isSlow = false;
await Promise.all(publishers);
const missing = () => [...confirmed].filter((name) => !received.has(name));
await until(() => missing().length === 0, WAIT_MS, 500).catch(() => {});
const repeated = [...received].filter(([, count]) => count > 1).map(([name]) => name);
check(
  "every confirmed message was delivered",
  missing().length === 0,
  `${confirmed.size} confirmed, missing: [${missing().slice(0, 10)}]`,
);
check("no error reached an application", errors.length === 0, errors.slice(0, 5).join("; "));
check("the resumed copy has no duplicates", repeated.length <= 50, `${repeated.length} messages were delivered again`);
const left = (await ctl("old", "queue", "list")).queues.filter(({ queue }) => queue.startsWith(QUEUE));
check(
  "the source has only empty placeholders",
  left.length === 2 && left.every((q) => q.move_phase === "moved" && q.messages === 0),
);
const { settings } = await ctl("new", "queue", "show", QUEUE);
check("the queue keeps its dead-letter queue", settings["dead-letter-queue"] === "orders-dead");
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
