// Tests the examples and the features that only the JavaScript library has. ../compile copies this file and
// examples.mjs to build/clients/javascript. The short form lacks the SQLite and OpenTelemetry packages.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { once } from "node:events";
import { readdirSync } from "node:fs";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { promisify } from "node:util";
import { setFlagsFromString } from "node:v8";
import { runInNewContext } from "node:vm";
import { Client, Code, Retry, Snooze, connect } from "holdfast-mq";
import { Tls } from "./node_modules/holdfast-mq/tls.js";
import { ctl, long, testExamples, until } from "./examples.mjs";

async function open(t, options) {
  const client = await connect({
    connectTimeoutSecs: 80,
    publishTimeoutSecs: 80,
    logger: { info() {}, warn() {}, error() {} },
    ...options,
  });
  t.after(() => client.close());
  return client;
}

const node = (variables, file) => ["env", ...variables, process.execPath, file];
testExamples("js", {
  readme: node([], "example.mjs"),
  web: (queue) => node([`QUEUE=${queue}`, "PORT=0"], "examples/web.js"),
  worker: (queue) => node([`QUEUE=${queue}`], "examples/worker.js"),
  outbox: (queue, database) => node([`QUEUE=${queue}`, `DATABASE=${database}`], "examples/outbox.js"),
  loggedFailure: /Error: the mail service closed the connection\n\s+at sendEmail/,
});

test("a TLS session is offered only to its host, and only until its certificate expires", () => {
  for (const [year, expected] of [
    [2999, "ticket"],
    [2001, undefined],
  ]) {
    const tls = new Tls();
    const { options, save } = tls.prepare("wss://a.example.net");
    const certificate = { subjectaltname: "DNS:*.example.net", valid_to: `Jan  1 00:00:00 ${year} GMT` };
    options.checkServerIdentity("a.example.net", certificate);
    save({ getSession: () => "ticket" });
    assert.equal(tls.prepare("wss://a.example.net").options.session, expected);
    assert.equal(tls.prepare("wss://b.example.net").options.session, undefined);
  }
});

test("mistakes in arguments are reported as INVALID", async (t) => {
  const invalid = (message) => ({ code: Code.INVALID, message });
  await assert.rejects(connect("wss://localhost"), invalid(/takes an object/));
  await assert.rejects(connect({ urls: "wss://localhost/jobs" }), invalid(/client\.queue/));
  await assert.rejects(connect({ url: "wss://localhost" }), invalid(/unknown option of the client: url/));
  await assert.rejects(connect({ accessKey: "" }), invalid(/HOLDFAST_ACCESS_KEY/));
  const client = await open(t);
  const queue = client.queue("js-unused");
  await assert.rejects(queue.publish("a", { deliverAt: Date.now() }), invalid(/valid Date/));
  await assert.rejects(queue.rescheduleJob("a", new Date()), invalid(/either/));
  await assert.rejects(queue.declareSchedule("s", Buffer.from("a"), { everySecs: 5 }), invalid(/binary/));
  await assert.rejects(queue.declareSchedule("s", "a", { cron: "0 2 * * *", tz: "UTC" }), invalid(/unknown.*tz/));
  await assert.rejects(queue.declareSchedule("s", "a", { everySecs: 0.5 }), invalid(/whole number.*0\.5/));
  assert.throws(() => client.queue(""), invalid(/name/));
  assert.throws(() => client.queue(JSON.parse('"\\ud800"')), invalid(/name/));
  assert.throws(() => new Retry("busy", { afterSecs: -1 }), invalid(/retry delay/));
  assert.throws(() => new Retry("busy", { afterSecs: "2" }), invalid(/retry delay '2' is not a number/));
  await assert.rejects(queue.publish(undefined), invalid(/JSON/));
  await assert.rejects(queue.publish({ n: 1n }), invalid(/JSON/));
  await assert.rejects(queue.publish(new ArrayBuffer(1)), invalid(/Uint8Array/));
  await assert.rejects(queue.publish("a", { dealy: 1 }), invalid(/dealy/));
  await assert.rejects(
    queue.consume({ concurrency: 1 }, () => {}),
    invalid(/handler/),
  );
  await assert.rejects(
    queue.consume(() => {}, { maxSize: 2 }),
    invalid(/maxSize/),
  );
  assert.equal((await queue.publishMany(["a"]))[0].error.code, Code.INVALID);
  await client.close();
  await assert.rejects(queue.publish("a"), { code: Code.CLOSED });
});

test("a client reads the environment at the first use that finds it", async (t) => {
  const { name } = await (await open(t)).declareQueue("js-lazy");
  const client = new Client({ publishTimeoutSecs: 80, closeTimeoutSecs: 80 });
  t.after(() => client.close());
  const { HOLDFAST_URL } = process.env;
  delete process.env.HOLDFAST_URL;
  const early = client.queue(name).publish("a");
  const unused = new Client().close();
  Object.assign(process.env, { HOLDFAST_URL });
  await assert.rejects(early, { code: Code.INVALID, message: /HOLDFAST_URL/ });
  await unused;
  const late = client.queue(name).publish("a");
  await client.close();
  assert.ok(await late);
});

test("a duration without its unit is an unknown option, and the error has the right name", async (t) => {
  const queue = (await open(t)).queue("js-unused");
  const calls = {
    "connectTimeout publishTimeout outageTimeout gracePeriod closeTimeout heartbeat": connect,
    "delay delayMs ttl timeout": (options) => queue.publish("a", options),
    delay: (options) => queue.rescheduleJob("a", options),
    every: (options) => queue.declareSchedule("s", "a", options),
    timeout: (options) => queue.consume(() => {}, options),
    maxWait: (options) => queue.consumeBatch(() => {}, options),
    after: async (options) => new Retry("busy", options),
    "after afterMs": async (options) => new Snooze("busy", options),
  };
  for (const [names, call] of Object.entries(calls)) {
    for (const name of names.split(" ")) {
      const message = new RegExp(`unknown option .* ${name} \\(use ${name.replace(/Ms$/, "")}Secs`);
      await assert.rejects(call({ [name]: 60000 }), { code: Code.INVALID, message });
    }
  }
});

test("a handler that uses a duration without its unit keeps its job, and the error has the right name", async (t) => {
  const logged = [];
  const logger = { info() {}, warn() {}, error: (...words) => logged.push(words.join(" ")) };
  const queue = await (await open(t, { logger })).declareQueue("js-units");
  await queue.publish("a", { jobId: "a" });
  await queue.consume((message) => {
    if (message.deliveries === 1) throw new Snooze("busy", { after: 30 });
  });
  await until(async () => (await queue.getJob("a")).state === "finished");
  assert.match(logged.join(), /unknown option of Snooze: after \(use afterSecs/);
  const job = await queue.getJob("a");
  assert.equal(job.outcome, "acked");
  assert.throws(() => job.duration, { code: Code.INVALID, message: /use durationSecs/ });
  job.duration = "a program's own text";
  assert.equal({ ...job }.duration, "a program's own text");
  for (const Verdict of [Retry, Snooze])
    assert.throws(() => new Verdict("busy", { afterSecs: 1 }).after, { code: Code.INVALID, message: /use afterSecs/ });
});

test("the signal of publishMany also ends its wait for other pending messages", async (t) => {
  const queue = await (await open(t, { maxPending: 1 })).declareQueue("js-signal");
  const controller = new AbortController();
  const other = queue.publish("a").then(() => []);
  const many = queue.publishMany([{ body: "b" }, { body: "c" }], { signal: controller.signal });
  controller.abort();
  const results = await Promise.race([many, other, sleep(0, [])]);
  assert.deepEqual(
    results.map(({ error }) => error.code),
    [Code.TIMEOUT, Code.TIMEOUT],
  );
});

test("a pending publish does not keep its body beside the encoded copy", async (t) => {
  const client = new Client({ urls: "wss://localhost:1", telemetry: false, closeTimeoutSecs: 0.001 });
  t.after(() => client.close().catch(() => {}));
  const body = new WeakRef({ to: "ada@example.org" });
  client
    .queue("js-unused")
    .publish(body.deref())
    .catch(() => {});
  await sleep(0);
  setFlagsFromString("--expose-gc");
  runInNewContext("gc")();
  assert.equal(body.deref(), undefined);
});

test("a blocked event loop does not use up the time limit of a publish", long, async (t) => {
  const queue = await (await open(t)).declareQueue("js-blocked");
  await queue.publish("a");
  const confirmed = queue.publish("b", { timeoutSecs: 5 });
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 5500);
  await confirmed;
});

test("a handler can publish while the client closes, and only its first settlement counts", async (t) => {
  const client = await open(t);
  const queue = await client.declareQueue("js-closing", { maxDeliveries: 3, contentDedup: false });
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
  assert.deepEqual([messages, dead_letter, settings["max-deliveries"]], [1, 0, 3]);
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
  const { InMemorySpanExporter, NodeTracerProvider, SimpleSpanProcessor } =
    await import("@opentelemetry/sdk-trace-node");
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
  await queue.consumeBatch(() => {}, { maxSize: 2, maxWaitSecs: 600 });
  await until(() => named("process js-traced").length === 1);
  const [batch] = named("process js-traced");
  assert.equal(batch.attributes["messaging.batch.message_count"], 2);
  assert.deepEqual(
    batch.links.map(({ context }) => context.spanId),
    named("send js-traced").map(idOf),
  );
});

test("a handler can cancel a job during the grace period", async (t) => {
  const client = await open(t);
  const queue = await client.declareQueue("js-grace-job");
  await queue.publishMany([{ body: "reminder", jobId: "a", delaySecs: 3600 }, { body: "paid" }]);
  let result;
  await queue.consume(async () => {
    client.close();
    result = await queue.cancelJob("a").catch((error) => error);
  });
  await until(() => result);
  assert.equal(result, "cancelled");
});

test("an idle control connection does not keep the process running", async () => {
  const script = `const client = await (await import("holdfast-mq")).connect({ heartbeatSecs: 600, connectTimeoutSecs: 80 });
    const queue = await client.declareQueue("js-job-exit");
    console.log(await queue.cancelJob("a"));`;
  const { stdout } = await promisify(execFile)(process.execPath, ["--input-type=module", "--eval", script]);
  assert.equal(stdout, "not_found\n");
});

test("a burst of cancellations needs few file descriptors", long, async (t) => {
  const queue = await (await open(t)).declareQueue("js-job-burst");
  const ids = Array.from({ length: 1000 }, (_, n) => String(n));
  await queue.publishMany(ids.map((jobId) => ({ body: "a", jobId })));
  const cancel = async (id) => {
    assert.equal(await queue.cancelJob(id), "cancelled");
    assert.ok(readdirSync("/proc/self/fd").length < 200);
  };
  await Promise.all(ids.map(cancel));
});

test("a burst of publishes to many queues opens few connections at a time, and none times out", long, async (t) => {
  const declarer = await open(t);
  const names = Array.from({ length: 400 }, (_, n) => `js-burst-${n}`);
  await Promise.all(names.map((name) => declarer.declareQueue(name)));
  let dialing = 0;
  let mostDialing = 0;
  const { prepare } = Tls.prototype;
  t.mock.method(Tls.prototype, "prepare", function (url) {
    if (url.includes("/js-burst-")) mostDialing = Math.max(mostDialing, ++dialing);
    return prepare.call(this, url);
  });
  const client = await open(t, { publishTimeoutSecs: undefined, listener: () => dialing-- });
  await Promise.all(names.map((name) => client.queue(name).publish("a")));
  assert.ok(mostDialing > 1 && mostDialing < 100, `${mostDialing} connections were opened at once`);
});
