// Tests the examples and the features that only the JavaScript library has. ../run.mjs runs this file in
// build/clients/javascript, with a cluster in the environment. The short form lacks the SQLite and OpenTelemetry packages.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, rmSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { Code, Retry, connect } from "holdfast";

const { HOLDFAST_TEST_CTL, HOLDFAST_TEST_SOCKET, HOLDFAST_TEST_SHORT } = process.env;
const long = { skip: Boolean(HOLDFAST_TEST_SHORT) };
const ctl = (...args) => JSON.parse(execFileSync(HOLDFAST_TEST_CTL, ["--json", "--socket", HOLDFAST_TEST_SOCKET, ...args]));

async function until(condition) {
  for (const end = Date.now() + 90000; !condition(); await sleep(100)) assert.ok(Date.now() < end, `timed out: ${condition}`);
}

/** Starts a program. The result collects its output, and has its exit code once it has ended. */
function start(t, args, env) {
  const child = spawn(process.execPath, args, { env: { ...process.env, ...env } });
  const program = { child, output: "" };
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (program.output += data));
  program.exit = once(child, "close").then(([code]) => code);
  t.after(() => child.kill("SIGKILL"));
  return program;
}

async function open(t, options) {
  const client = await connect({ connectTimeout: 80, logger: { info() {}, warn() {}, error() {} }, ...options });
  t.after(() => client.close());
  return client;
}

test("the README's program greets and stops at SIGINT", async (t) => {
  const program = start(t, ["example.mjs"]);
  await until(() => program.output.includes("hello Ada"));
  program.child.kill("SIGINT");
  assert.equal(await program.exit, 0);
});

test("the worker retries and rejects the web server's jobs, and finishes its job at SIGTERM", long, async (t) => {
  const env = { QUEUE: "js-emails", PORT: "0" };
  const web = start(t, ["examples/web.js"], env);
  const worker = start(t, ["examples/worker.js"], env);
  await until(() => /port \d+\n/.test(web.output));
  const url = `http://127.0.0.1:${web.output.match(/port (\d+)/)[1]}/emails`;
  const post = async (to, headers) => {
    const response = await fetch(url, { method: "POST", body: JSON.stringify({ to }), headers });
    return { status: response.status, ...(await response.json()) };
  };
  assert.equal((await post(7)).status, 400);
  const first = await post("ada@example.org", { "idempotency-key": "a" });
  assert.equal(first.status, 202);
  assert.deepEqual(await post("ada@example.org", { "idempotency-key": "a" }), first);
  for (const to of ["busy@example.org", "flaky@example.org", "nobody"]) await post(to);
  await until(() => ["ada", "busy", "flaky"].every((name) => worker.output.includes(`sent to ${name}@`)));
  assert.match(worker.output, /Error: the mail service closed the connection\n\s+at sendEmail/);

  await post("last@example.org");
  await until(() => worker.output.includes("sending to last@"));
  for (const { child } of [web, worker]) child.kill("SIGTERM");
  assert.deepEqual([await web.exit, await worker.exit], [0, 0]);
  assert.match(worker.output, /sent to last@example.org\nstopped\n$/);
  const { messages, dead_letter } = ctl("queue", "show", env.QUEUE);
  assert.deepEqual({ messages, dead_letter }, { messages: 1, dead_letter: 1 });
});

test("the outbox publishes each committed job once, also if the relay repeats its work", long, () => {
  const env = { ...process.env, QUEUE: "js-outbox", DATABASE: "outbox.db" };
  const run = (...args) => spawnSync(process.execPath, ["examples/outbox.js", ...args], { env, encoding: "utf8" });
  rmSync("outbox.db", { force: true });
  const statuses = ["a@example.org", "b@example.org", "a@example.org"].map((email) => run("register", email).status);
  assert.deepEqual(statuses, [0, 0, 1]);
  copyFileSync("outbox.db", "before.db");
  assert.equal(run("relay").stdout, "published 2 jobs\n");
  assert.equal(run("relay").stdout, "");
  copyFileSync("before.db", "outbox.db"); // This is the state after a crash between publishing and deleting.
  assert.equal(run("relay").stdout, "published 2 jobs\n");
  assert.equal(ctl("queue", "show", env.QUEUE).messages, 2);
});

test("mistakes in arguments are reported as INVALID", async (t) => {
  const invalid = (message) => ({ code: Code.INVALID, message });
  await assert.rejects(connect("wss://localhost"), invalid(/takes an object/));
  await assert.rejects(connect({ urls: "wss://localhost/jobs" }), invalid(/client\.queue/));
  await assert.rejects(connect({ url: "wss://localhost" }), invalid(/unknown option of connect: url/));
  await assert.rejects(connect({ accessKey: "" }), invalid(/HOLDFAST_ACCESS_KEY/));
  const client = await open(t);
  const queue = client.queue("js-unused");
  assert.throws(() => client.queue(""), invalid(/name/));
  assert.throws(() => new Retry("busy", { after: -1 }), invalid(/retry delay/));
  await assert.rejects(queue.publish(undefined), invalid(/JSON/));
  await assert.rejects(queue.publish({ n: 1n }), invalid(/JSON/));
  await assert.rejects(queue.publish(new ArrayBuffer(1)), invalid(/Uint8Array/));
  await assert.rejects(queue.publish("a", { dealy: 1 }), invalid(/dealy/));
  await assert.rejects(queue.consume({ concurrency: 1 }, () => {}), invalid(/handler/));
  await assert.rejects(queue.consume(() => {}, { maxSize: 2 }), invalid(/maxSize/));
  assert.equal((await queue.publishMany(["a"]))[0].error.code, Code.INVALID);
  await client.close();
  await assert.rejects(queue.publish("a"), { code: Code.CLOSED });
});

test("a handler can publish while the client closes, and only its first settlement counts", async (t) => {
  const client = await open(t);
  const queue = await client.declareQueue("js-closing", { maxRetries: 3, contentDedup: false });
  await queue.publish("first");
  let settled;
  const consumer = await queue.consume(async (message) => {
    client.close();
    settled = [message.ack(), message.reject("too late")];
    await queue.publish("second");
  });
  await consumer.done;
  await client.close();
  assert.deepEqual(settled, [true, false]);
  const { messages, dead_letter, settings } = ctl("queue", "show", queue.name);
  assert.deepEqual([messages, dead_letter, settings["max-retries"]], [1, 0, 3]);
});

test("a consumer whose queue is deleted cancels its handler and rejects done", long, async (t) => {
  const queue = await (await open(t)).declareQueue("js-deleted");
  await queue.publish("a");
  let signal;
  const consumer = await queue.consume((message) => once((signal = message.signal), "abort"));
  await until(() => signal);
  ctl("queue", "delete", queue.name, "--yes");
  await assert.rejects(consumer.done, { code: Code.NO_SUCH_QUEUE });
  assert.ok(signal.aborted);
});

test("spans follow the messaging conventions, and the trace continues across the queue", long, async (t) => {
  const { SpanKind, SpanStatusCode, trace } = await import("@opentelemetry/api");
  const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } = await import("@opentelemetry/sdk-trace-node");
  const exporter = new InMemorySpanExporter();
  new NodeTracerProvider({ spanProcessors: [new SimpleSpanProcessor(exporter)] }).register();
  const named = (name) => exporter.getFinishedSpans().filter((span) => span.name === name);
  const idOf = (span) => span.spanContext().spanId;
  const tracer = trace.getTracer("test");
  const queue = await (await open(t)).declareQueue("js-traced");

  const id = await tracer.startActiveSpan("request", (span) => queue.publish({ n: 1 }).finally(() => span.end()));
  const consumer = await queue.consume(async (message) => {
    if (message.deliveries === 1) throw new RangeError("first attempt");
    await sleep(1);
    tracer.startSpan("query").end();
  });
  await until(() => named("process js-traced").length === 2);
  await consumer.stop();
  const [send] = named("send js-traced");
  const [failed, processed] = named("process js-traced");
  const attributesOf = (operation) => ({
    "messaging.system": "holdfast",
    "messaging.destination.name": "js-traced",
    "messaging.operation.name": operation,
    "messaging.operation.type": operation,
    "messaging.message.id": id,
  });
  assert.deepEqual([send.kind, send.attributes], [SpanKind.PRODUCER, attributesOf("send")]);
  assert.deepEqual([processed.kind, processed.attributes], [SpanKind.CONSUMER, attributesOf("process")]);
  assert.deepEqual([failed.status.code, failed.attributes["error.type"]], [SpanStatusCode.ERROR, "RangeError"]);
  const parents = [send, processed, named("query")[0]].map((span) => span.parentSpanContext.spanId);
  assert.deepEqual(parents, [named("request")[0], send, processed].map(idOf));

  exporter.reset();
  await queue.publishMany([{ body: "a" }, { body: "b" }]);
  await queue.consumeBatch(() => {}, { maxSize: 2, maxWait: 600 });
  await until(() => named("process js-traced").length === 1);
  const [batch] = named("process js-traced");
  assert.equal(batch.attributes["messaging.batch.message_count"], 2);
  assert.deepEqual(batch.links.map(({ context }) => context.spanId), named("send js-traced").map(idOf));
});
