// Tests what can be done to a job in flight: a replacement, a cancellation, and a snooze that holds its queue. Requests
// go to a follower.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import * as amqp091 from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { publish } from "../lib/batch.mjs";
import { until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const HOUR_MS = 3600000;
const BATCHES = { extended: true, batch: true, producerid: "" };
let t;

const node = () => t.cluster.info.nodes[t.node];
const revocation = (consumer) => consumer.take((frame) => frame.deleted, "a revocation");

before(
  async () => {
    t = await Topics.up(3);
    t.node = (await t.cluster.waitLeader()) % 3;
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

async function sqs(queue, action, fields) {
  const request = sqsRequest(t.cluster.info.access_key, action, { QueueUrl: `http://localhost/0/${queue}`, ...fields });
  const { status, text } = await HttpConnection.once(node().sqs, request);
  assert.equal(status, 200, text);
  return JSON.parse(text);
}

/** Creates a queue whose job `a` is in flight to a WebSocket consumer. */
async function startJob(queue) {
  await t.json(`queue create ${queue}`);
  await t.json(`pub ${queue} one --job-id a`);
  const consumer = await t.client(queue, "subscriber", { capacity: 1 });
  return { consumer, id: (await consumer.message()).id };
}

test("a replacement withdraws the delivery, and a retry after a failover gets the same result", async () => {
  const { consumer, id } = await startJob("replaced");
  const publisher = await t.client("replaced", "publisher", { ...BATCHES, confirmstarted: true });
  const second = { body: "two", jobid: "a", replace: true, producerseq: 1 };
  const [result] = await publish(publisher, [second]);
  assert.deepEqual(result, { id: result.id, job: "replaced", started: true });
  assert.equal((await revocation(consumer)).id, id);
  const { waits_for } = await t.json("job show replaced a");
  assert.equal(waits_for.id, id);
  assert.ok(waits_for.until_ms <= Date.now() + 30000, "a plain subscriber need not settle");
  assert.equal((await consumer.ask({ id, ack: 0 })).code, 301);
  assert.equal((await consumer.message()).id, result.id);
  assert.equal((await t.json(`msg history replaced ${id}`)).outcome, "replaced");
  await Promise.all([consumer.ask({ id: result.id, ack: 1 }), publisher.drop()]);
  await consumer.drop();

  await t.failOver();
  t.node = (t.node + 1) % 3;
  const { producerid } = publisher.loginReply;
  const resumed = await t.client("replaced", "publisher", { ...BATCHES, producerid });
  assert.deepEqual(await resumed.ask(second), { ...result, status: "Success." });
  // A client that has not asked for the code would read it as a failure.
  assert.deepEqual(await publish(resumed, [second]), [{ id: result.id, job: "replaced" }]);
  assert.equal((await t.show("replaced")).messages, 0);
  await resumed.drop();
});

// Each function opens a consumer, whose receive() returns a body and a function that acknowledges it.
const CONSUMERS = {
  sqs: (queue) => ({
    async receive() {
      const { Messages } = await sqs(queue, "ReceiveMessage", { WaitTimeSeconds: 20, VisibilityTimeout: 600 });
      const [{ Body, ReceiptHandle }] = Messages;
      return { body: Body, ack: () => sqs(queue, "DeleteMessage", { ReceiptHandle }) };
    },
    close() {},
  }),
  async amqp091(queue) {
    const connection = await amqp091.connect(node().amqp);
    const channel = await amqp091.openChannel(connection);
    await channel.prefetch(1);
    const consumer = await amqp091.consume(channel, queue);
    return {
      async receive() {
        const [message] = await consumer.take();
        return { body: String(message.content), ack: () => (channel.ack(message), channel.checkQueue(queue)) };
      },
      close: () => connection.close(),
    };
  },
  async amqp10(queue) {
    const connection = await Connection.open(node().amqp);
    const receiver = await connection.receiver(queue, { source: queue });
    return {
      async receive() {
        const message = await receiver.receive();
        return { body: message.body, ack: () => receiver.settle(message, "accepted") };
      },
      close: () => connection.close(),
    };
  },
};

for (const [name, open] of Object.entries(CONSUMERS)) {
  test(`a replacement waits for the late ack of a consumer of ${name}, which does not remove it`, async () => {
    await t.json(`queue create ${name}`);
    await t.json(`pub ${name} one --job-id a`);
    const consumer = await open(name);
    const first = await consumer.receive();
    const { id, job, started } = await t.json(`pub ${name} two --job-id a --replace`);
    assert.deepEqual([first.body, job, started], ["one", "replaced", true]);
    assert.match((await t.ctl(`job show ${name} a`)).out, /: waiting, .*\nit waits for message /);
    await first.ack();
    const second = await consumer.receive();
    assert.equal(second.body, "two");
    assert.equal((await t.json(`job show ${name} a`)).id, id);
    await second.ack();
    await until(async () => (await t.json(`job show ${name} a`)).outcome === "acked");
    await consumer.close();
  });
}

test("a publisher cancels a job in flight only if it asks for that, and a repeat spares the next job", async () => {
  const { consumer, id } = await startJob("cancelled");
  await t.refused(7, /already in flight.*--in-flight/, "job cancel cancelled a");
  const api = await new Api(t.cluster, t.node + 1).withKey("canceller", "cancelled:publish");
  const job = { queue: "cancelled", job: "a" };
  const request = { ...job, "in-flight": true, "request-id": "first" };
  assert.deepEqual(await api.ok("job/cancel", request), { ...job, result: "cancelled", started: true, id });
  assert.equal((await revocation(consumer)).id, id);
  assert.equal((await t.json("job show cancelled a")).outcome, "cancelled");

  const successor = await t.json("pub cancelled two --job-id a");
  assert.equal((await t.json("job show cancelled a")).waits_for.id, id);
  assert.equal((await t.json(`msg promote cancelled ${successor.id}`)).promoted, 1);
  assert.equal((await consumer.message()).body, "two");
  assert.deepEqual(await api.ok("job/cancel", request), { ...job, result: "cancelled" });
  assert.match((await t.ctl("job cancel cancelled a --in-flight")).out, /: cancelled in flight, message /);
  await consumer.drop();
});

test("a snooze holds its queue for all consumers, and the hold ends by itself", async () => {
  const { consumer, id } = await startJob("held");
  await t.json("pub held two");
  const begun = Date.now();
  assert.equal((await consumer.ask({ id, ack: 0, snooze: 3, hold: true })).held, true);
  const bodies = await Promise.all([
    consumer.message().then(({ body }) => [body, Date.now()]),
    CONSUMERS.sqs("held")
      .receive()
      .then(({ body }) => [body, Date.now()]),
  ]);
  assert.deepEqual(bodies.map(([body]) => body).sort(), ["one", "two"]);
  for (const [body, at] of bodies) assert.ok(at >= begun + 2990, `${body} came after ${at - begun} ms`);
  assert.equal((await t.show("held")).held_until_ms, undefined);
  await consumer.drop();
});

test("a hold lasts at most an hour, is never shortened, and is shown as a rate limit", async () => {
  const { consumer, id } = await startJob("long");
  await t.json("pub long two");
  await consumer.ask({ capacity: 2 });
  const other = await consumer.message();
  for (const fields of [{ hold: true }, { retry: 5, hold: true }, { snooze: 5, hold: 1 }])
    assert.equal((await consumer.ask({ id, ack: 0, ...fields })).code, 307);
  await consumer.ask({ id, ack: 0, snooze: 86400, hold: true });
  await consumer.ask({ id: other.id, ack: 0, snooze: 1, hold: true });
  await t.json("queue set long max-deliveries=7");
  const left = (await t.show("long")).held_until_ms - Date.now();
  assert.ok(Math.abs(left - HOUR_MS) < 60000, `${left}`);
  assert.match((await t.ctl("queue show long")).out, /delivery is rate-limited until \d{4}-/);
  const leader = await t.cluster.waitLeader();
  await until(
    async () =>
      value(await scrape(t.cluster.info.nodes[leader - 1]), "holdfast_queue_rate_limited", { queue: "long" }) === 1,
  );
  await consumer.drop();
});

// This test replaces the cluster, so it must be the last one.
test("in format version 1, each option works or reports that it needs the next version", async () => {
  await t.startInFirstVersion();
  t.node = (t.node + 1) % 3;
  assert.equal((await t.json("cluster format-version")).format_version, 1);
  const { consumer, id } = await startJob("first-format");

  const replacement = await t.json("pub first-format two --job-id a --replace");
  assert.deepEqual([replacement.job, replacement.started], ["replaced", undefined]);
  assert.equal((await revocation(consumer)).id, id);
  assert.equal((await consumer.message()).id, replacement.id);

  assert.equal((await t.json("job cancel first-format a --in-flight")).started, true);
  assert.equal((await revocation(consumer)).id, replacement.id);

  for (const body of ["snoozed", "next"]) await t.json(`pub first-format ${body}`);
  const snooze = async ({ id }) => (await consumer.ask({ id, ack: 0, snooze: 3600, hold: true })).held;
  assert.equal(await snooze(await consumer.message()), false);
  const next = await consumer.message();
  assert.equal(next.body, "next");

  await t.json("queue create first-limit key-mode=limit key-limit=1");
  await t.refused(7, /cluster format-version/, "queue set first-limit key-mode=fair key-limit=1");

  await t.json("cluster format-version 2");
  assert.equal(await snooze(next), true);
  await consumer.drop();
});
