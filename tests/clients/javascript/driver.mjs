// The JavaScript library's driver for scenarios.json. ../README.md specifies its interface.
import { once } from "node:events";
import { existsSync, readFileSync } from "node:fs";
import { setTimeout as sleep } from "node:timers/promises";
import { Client, HoldfastError, Reject, Retry, Snooze, connect } from "holdfast-mq";

/** @typedef {import("holdfast-mq").Message} Message */

const [job, ...pairs] = process.argv.slice(2);
const args = Object.fromEntries(pairs.map((pair) => pair.split(/=(.*)/)));
const names = args.queue.split(",");
const number = (name) => args[name] && Number(args[name]);
const deliverAt = args.deliverat && new Date(number("deliverat"));
const emit = (event, fields = {}) => process.stdout.write(JSON.stringify({ event, ...fields }) + "\n");
const terminated = once(process, "SIGTERM");
let isStopped = false;

class DriverError extends Error {}

function failure(error) {
  if (!(error instanceof HoldfastError)) throw error;
  return { code: error.code, reason: error.reason };
}

/** @param {Client} client */
async function declare(client) {
  const [name, value] = args.settings?.split(":") ?? [];
  const settings = name ? { [name]: Number(value) } : {};
  if (args.what === "topic") await client.declareTopic(args.queue, settings);
  else if (args.what === "subscription")
    await client.declareSubscription(args.queue, { topic: args.topic, ...settings });
  else if (args.what === "promotion") await client.promote(args.queue, args.id);
  else if (args.what === "binding")
    await client.bind(args.queue, { topic: args.topic, policy: JSON.parse(args.policy) });
  else await client.declareQueue(args.queue, settings);
  emit("declared");
}

/** @param {Client} client */
async function call(client) {
  const queue = client.queue(args.queue);
  const target = args.what === "topic" ? client.topic(args.queue) : queue;
  const timing = { cron: args.cron, timeZone: args["time-zone"], everySecs: number("every") };
  const options = {
    ...timing,
    skipOverlap: "skip-overlap" in args,
    key: args.key,
    kind: args.kind,
    subject: args.topic,
    attributes: args.task && { task: args.task },
  };
  const codes = { cancelled: 0, rescheduled: 0, not_found: 226, in_flight: 227 };
  const verbs = {
    job: async (name) => (await queue.getJob(name)) ?? { code: 226 },
    cancel: async (name) => ({ code: codes[await queue.cancelJob(name)] }),
    stop: async (name) => ({ code: codes[await queue.cancelJob(name, { inFlight: true })] }),
    at: async (name) => ({ code: codes[await queue.rescheduleJob(name, { deliverAt })] }),
    after: async (name) => ({ code: codes[await queue.rescheduleJob(name, { delaySecs: number("delay") })] }),
    declare: (name) => target.declareSchedule(name, args.body, options),
    schedule: async (name) => (await target.getSchedule(name)) ?? { code: 609 },
    publish: async (body) => void (await queue.publish(body, { timeoutSecs: number("timeout") })),
    wait: waitForGate,
    pause: (name) => target.pauseSchedule(name),
    resume: (name) => target.resumeSchedule(name),
    delete: async (name) => ({ code: (await target.deleteSchedule(name)) ? 0 : 609 }),
  };
  for (const [verb, name] of args.calls.split(",").map((text) => text.split(":"))) {
    const result = await verbs[verb](name).catch((error) => ({ ...failure(error), thrown: true }));
    emit("result", { code: 0, ...result, readyAt: result?.readyAt?.getTime(), hasFinished: result?.finishedAt > 0 });
  }
}

/** @returns {import("holdfast-mq").PublishOptions} */
function publishOptions() {
  const attributes = Object.fromEntries(args.attribute ? [args.attribute.split(":")] : []);
  if (args.traceparent) attributes.traceparent = args.traceparent;
  return {
    key: args.key,
    attributes: Object.keys(attributes).length > 0 ? attributes : undefined,
    delaySecs: number("delay"),
    ttlSecs: number("ttl"),
    durability: number("durability"),
    priority: number("priority"),
    dedupId: args.dedupid,
    deliverAt,
    jobId: args.jobid,
    replace: Boolean(args.replace),
    kind: args.kind,
    subject: args.topic,
    signal: args.timeout && AbortSignal.timeout(number("timeout") * 1000),
  };
}

/** @param {Client} client */
async function publish(client) {
  const targets = names.map((name) => (args.what === "topic" ? client.topic(name) : client.queue(name)));
  const lines = readFileSync(args.bodies, "utf8").split("\n").slice(0, -1);
  const bodies = lines.map((line) => (args.hex ? Buffer.from(line, "hex") : args.json ? JSON.parse(line) : line));
  const report = ({ id, isDuplicate, job = "", started = false, error }, n) =>
    error
      ? emit("failed", { n, ...failure(error) })
      : emit("published", { n, id, duplicate: isDuplicate, job, started });
  if (args.many) {
    const messages = bodies.map((body) => ({ body }));
    return (await targets[0].publishMany(messages, publishOptions())).forEach(report);
  }
  const results = [];
  for (const [n, body] of bodies.entries()) {
    const target = targets[n % targets.length];
    await target.ready();
    if (isStopped) break;
    const result = target.publishWithResult(body, { ...publishOptions(), timeoutSecs: Infinity });
    emit("accepted", { n });
    results.push(result.catch((error) => ({ error })).then((outcome) => report(outcome, n)));
    if (args.serial) await results.at(-1);
  }
  while (args.serial && !isStopped) await sleep(20);
  await Promise.all(results);
}

/** Adds the outputs that the options request, and prints the message. @param {Message} message */
function receive(message) {
  const { body, attributes, receivedAt, acceptedAt, subject, ...rest } = message;
  if (args.forward) message.publishOnAck(client.queue(args.forward), body, { key: message.id, deliverAt });
  if (args.announce) message.publishOnAck(client.topic(args.announce), body);
  emit("message", {
    ...rest,
    ...(typeof body === "string" ? { body } : { hex: Buffer.from(body).toString("hex") }),
    json: attributes["content-type"] === "application/json" ? message.json() : undefined,
    attributes,
    traceparent: attributes.traceparent,
    topic: subject,
    receivedAt: receivedAt.getTime() / 1000,
    acceptedAt: acceptedAt?.getTime(),
  });
}

/** Returns the word of README.md that applies to this delivery, if there is one. */
function actionFor(/** @type {Message} */ message) {
  const lastDelivery = { wait: Infinity, reject: Infinity, fail: 2, block: 1, later: 1, snooze: 1, hold: 1 };
  return Object.keys(lastDelivery).find(
    (word) => message.text().startsWith(word) && message.deliveries <= lastDelivery[word],
  );
}

async function waitForGate() {
  while (!existsSync(args.gate)) await sleep(20);
}

/** @param {Message} message */
async function handle(message) {
  receive(message);
  const action = actionFor(message);
  if (action === "fail") throw new DriverError(message.text());
  if (action === "snooze" && !existsSync(args.gate)) throw new Snooze("busy", { afterSecs: 3600 });
  if (action === "hold" && !existsSync(args.gate)) throw new Snooze("busy", { afterSecs: 5, holdQueue: true });
  if (action === "later") throw new Retry("later", { afterSecs: 2 });
  if (action === "reject") throw new Reject(message.text());
  if (action === "wait") await waitForGate();
  if (action === "block") {
    if (!message.signal.aborted) await once(message.signal, "abort");
    emit("cancelled");
  }
}

/** Applies the words `later` and `reject` through the message's methods. Returns false for other messages. */
function nack(/** @type {Message} */ message) {
  const action = actionFor(message);
  return action === "later"
    ? message.retry("later", { afterSecs: 2 })
    : action === "reject" && message.reject(message.text());
}

/** @param {Message} message */
function handleManually(message) {
  receive(message);
  waitForGate().then(() => nack(message) || message.ack());
}

/** @param {Message[]} messages */
async function handleBatch(messages) {
  emit("batch", { size: messages.length });
  messages.forEach(receive);
  if (actionFor(messages[0]) === "wait") await waitForGate();
  messages.forEach(nack);
  const failing = messages.find((message) => actionFor(message) === "fail");
  if (failing) throw new DriverError(failing.text());
}

/** @param {import("holdfast-mq").Queue} queue */
async function consumeOne(queue) {
  const options = {
    concurrency: number("concurrency"),
    prefetch: number("prefetch"),
    timeoutSecs: number("timeout"),
    manualAck: Boolean(args.manual),
  };
  const consumer = args.batch
    ? await queue.consumeBatch(handleBatch, { ...options, maxSize: number("batch"), maxWaitSecs: number("batch-wait") })
    : await queue.consume(args.manual ? handleManually : handle, options);
  if (args.cancel) terminated.then(() => consumer.stop());
  await consumer.done;
}

/** @param {Client} client */
const consume = (client) => Promise.all(names.map((name) => consumeOne(client.queue(name))));

const logAs = (level) => (text) => emit("log", { level, text });
let client;
try {
  /** @type {import("holdfast-mq").ClientOptions} */
  const options = {
    urls: args.urls,
    accessKey: args["access-key"],
    ca: args.ca,
    logger: args["default-log"] ? undefined : { info: logAs("info"), warn: logAs("warning"), error: logAs("error") },
    listener: ({ type, error }) => emit(type, { reason: error?.message }),
    connectTimeoutSecs: number("connect-timeout"),
    publishTimeoutSecs: args["publish-timeout"] === "none" ? Infinity : number("publish-timeout"),
    outageTimeoutSecs: number("outage-timeout"),
    gracePeriodSecs: number("grace"),
    closeTimeoutSecs: number("close-timeout"),
    heartbeatSecs: number("heartbeat"),
    maxPending: number("max-pending"),
  };
  client = args.lazy ? new Client(options) : await connect(options);
  const finished = { declare, publish, consume, call }[job]?.(client);
  await (args.cancel ? finished : Promise.race([terminated, finished]));
} catch (error) {
  emit("error", failure(error));
}
isStopped = true;
if (client) emit("closed", await client.close().then(() => ({}), failure));
