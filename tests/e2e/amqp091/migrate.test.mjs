// Tests what `holdfastctl migrate from` and `migrate to` do with a message, and which messages they leave alone.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { EXIT } from "../lib/ctl.mjs";
import { until } from "../lib/harness.mjs";
import { drain, fill, numbers, resultOf } from "../lib/migration.mjs";
import { Host, countOf, useClusters } from "./migration.mjs";
import { consume, get, publish } from "./support.mjs";

const PROPERTIES = {
  persistent: true,
  contentType: "text/plain",
  priority: 3,
  messageId: "m-1",
  timestamp: 1700000000,
  headers: { order: { lines: [1, "two"] }, raw: Buffer.from([0, 255]) },
};
const HOUR_MS = 3600000;

useClusters(1);

test("a moved message keeps its address and properties, and a dead letter its origin and count", async () => {
  const host = await Host.create("keeps", {
    jobs: { deadLetterExchange: "", deadLetterRoutingKey: "failed" },
    failed: {},
  });
  await host.from.assertExchange("events", "topic");
  await host.from.bindQueue("jobs", "events", "job.*");
  for (const body of ["dead", "alive"]) await publish(host.from, "events", `job.${body}`, body, PROPERTIES);
  host.from.reject(await get(host.from, "jobs", {}), false);
  await until(() => countOf(host.from, "failed"));
  const original = await get(host.from, "jobs", {});
  host.from.reject(original, true);
  await until(() => countOf(host.from, "jobs"));

  const { row } = await host.move();
  assert.deepEqual([row.jobs.moved, row.jobs.redelivered, row.failed.moved], [1, 1, 1]);
  const moved = await get(host.to, "jobs");
  assert.deepEqual(
    [moved.fields.exchange, moved.fields.routingKey, moved.fields.redelivered],
    ["events", "job.alive", false],
  );
  assert.deepEqual(moved.properties, original.properties);

  host.ctl("dlq", "redrive", "jobs", "--all", "--yes");
  const returned = await get(host.to, "jobs", {});
  assert.deepEqual([returned.fields.exchange, returned.fields.routingKey], ["events", "job.dead"]);
  host.to.reject(returned, false);
  assert.equal((await get(host.to, "failed")).properties.headers["x-death"][0].count, 2);
});

test("the target's delay and deduplication do not apply, and a large message arrives intact", async () => {
  const host = await Host.create("plain", { jobs: {} });
  const large = randomBytes(3 << 20);
  host.ctl("queue", "set", "jobs", "delay-secs=600", "content-dedup=yes");
  await fill(host.from, "jobs", ["same", "same", "", large]);
  await host.move();
  for (const body of ["same", "same", "", large])
    assert.ok((await get(host.to, "jobs")).content.equals(Buffer.from(body)));
});

test("a dry run and a missing confirmation receive nothing, and each queue has its rule", async () => {
  const delay = { deadLetterExchange: "", deadLetterRoutingKey: "jobs" };
  const host = await Host.create("rules", { jobs: {}, busy: {}, wait: { ...delay, messageTtl: HOUR_MS }, own: delay });
  await host.from.assertQueue("mine", { exclusive: true });
  await host.from.assertQueue("brief", { autoDelete: true });
  await host.from.prefetch(1);
  const { consumerTag, take } = await consume(host.from, "busy");
  for (const queue of ["jobs", "busy", "wait", "mine", "brief"]) await fill(host.from, queue, ["a", "b"]);
  await fill(host.from, "own", ["a", "b"], { expiration: HOUR_MS });

  const rulesOf = ({ queues }) => Object.fromEntries(queues.map(({ name, rule }) => [name, rule]));
  const rules = { jobs: "copy", busy: "consumed", wait: "delay", own: "copy", mine: "temporary", brief: "temporary" };
  assert.deepEqual(rulesOf(await resultOf(host.start("from", "--dry-run"))), rules);
  assert.match((await resultOf(host.start("from"), EXIT.usage)).stderr, /^wait +2 +a delay queue.*use --yes/ms);

  const first = await host.move(EXIT.refused);
  assert.deepEqual(rulesOf(first), { ...rules, own: "delay" });
  assert.deepEqual(
    [first.moved, first.row.jobs.redelivered, first.remaining, first.clients.length > 0],
    [2, 0, 10, true],
  );

  host.from.ack((await take())[0]);
  host.from.ack((await take())[0]);
  await host.from.cancel(consumerTag);
  await fill(host.from, "busy", ["c"]);
  assert.equal((await host.move(0, "--queue", "busy", "--queue", "wait", "--queue", "own")).moved, 5);
  assert.deepEqual([await countOf(host.from, "mine"), await countOf(host.from, "brief")], [2, 2]);
});

test("--follow takes the messages of a delay queue from their destination", async () => {
  const host = await Host.create("follow", {
    jobs: {},
    wait: { deadLetterExchange: "", deadLetterRoutingKey: "jobs", messageTtl: 1500 },
  });
  await fill(host.from, "wait", ["later"]);
  const { row } = await host.move(0, "--follow", "--idle", "1");
  assert.deepEqual([row.jobs.moved, row.wait.moved], [1, 0]);
});

test("a length limit makes the tool wait even with drop-head, and holds up no other queue", async () => {
  const host = await Host.create("limit", { z: {} });
  await host.from.assertQueue("counted");
  await host.to.assertQueue("counted", { maxLength: 10 });
  await fill(host.from, "counted", numbers(25));
  await fill(host.from, "z", ["other"]);
  const run = host.start("from", "--yes");
  await until(() => run.stderr.includes("waiting for the queue 'counted'"));
  assert.deepEqual([await countOf(host.to, "counted"), await countOf(host.to, "z")], [10, 1]);
  const arrived = [];
  while (arrived.length < 25) arrived.push(String((await get(host.to, "counted")).content));
  assert.deepEqual(arrived, numbers(25));
  assert.equal((await resultOf(run)).row.counted.redelivered, 0);
});

for (const [verb, source, target] of [
  ["from", "from", "to"],
  ["to", "to", "from"],
])
  test(`migrate ${verb} waits for a limit in bytes, which holds up no other queue`, async () => {
    const host = await Host.create(`bytes-${verb}`, { z: {} });
    const bodies = numbers(1500).map((n) => n.padStart(100));
    await host[source].assertQueue("sized");
    await host[target].assertQueue("sized", { arguments: { "x-max-length-bytes": 90000 } });
    await fill(host[source], "sized", bodies);
    await fill(host[source], "z", numbers(600));
    const run = host.start(verb, "--yes");
    await until(async () => (await countOf(host[target], "z")) === 600);
    const { take } = await consume(host[target], "sized", { noAck: true });
    for (const body of bodies) assert.equal(String((await take())[0].content), body);
    const { moved, row } = await resultOf(run);
    assert.deepEqual([moved, row.sized.redelivered], [2100, 0]);
  });

test("a quorum queue with a single active consumer and a limit moves in both directions", async () => {
  const single = { maxLength: 3, arguments: { "x-queue-type": "quorum", "x-single-active-consumer": true } };
  const host = await Host.create("single", { single });
  await fill(host.from, "single", numbers(3));
  assert.equal((await host.move()).moved, 3);
  assert.equal((await resultOf(host.start("to", "--yes"))).row.single.redelivered, 0);
  assert.deepEqual(await drain(host.from, "single"), numbers(3));
});

test("the others pass a message that is too large, which stays at the source", async () => {
  const host = await Host.create("large", { jobs: {} });
  host.ctl("queue", "set", "jobs", "max-message-bytes=1024");
  await fill(host.from, "jobs", ["before"]);
  await fill(host.from, "jobs", ["x".repeat(2000)], { messageId: "big\u001b[2J" });
  await fill(host.from, "jobs", numbers(100));
  const { row, stderr } = await host.move(EXIT.refused);
  assert.deepEqual([row.jobs.moved, row.jobs.refused, row.jobs.remaining], [101, 1, 1]);
  assert.match(stderr, /message of 2000 bytes with the id 'big\\u001b\[2J' stays/);
  assert.deepEqual(await drain(host.to, "jobs"), ["before", ...numbers(100)]);
  assert.equal((await get(host.from, "jobs")).content.length, 2000);
});

test("migrate to keeps the routing key, respects a length limit, and counts what it cannot take", async () => {
  const host = await Host.create("back", { jobs: {}, other: {} });
  await host.from.assertQueue("short", { maxLength: 2 });
  await host.to.assertQueue("short");
  await host.to.assertExchange("events", "topic");
  await host.to.bindQueue("jobs", "events", "#");
  await publish(host.to, "events", "other", "first", PROPERTIES);
  await fill(host.to, "jobs", numbers(1500));
  await fill(host.to, "short", numbers(5));
  await fill(host.to, "other", ["later"], { headers: { "x-opt-delivery-time": Date.now() + HOUR_MS } });

  const run = host.start("to", "--yes");
  await until(() => run.stderr.includes("waiting for the queue 'short'"));
  for (const body of numbers(5)) assert.equal(String((await get(host.from, "short")).content), body);
  const { row } = await resultOf(run, EXIT.refused);
  assert.deepEqual([row.jobs.moved, row.jobs.remaining, row.other.remaining], [1501, 0, 1]);
  const { fields, properties } = await get(host.from, "jobs");
  assert.deepEqual([fields.routingKey, properties.messageId, properties.headers], ["other", "m-1", PROPERTIES.headers]);
  assert.deepEqual(await drain(host.from, "jobs"), numbers(1500));
  assert.equal(await countOf(host.from, "other"), 0);

  // Celery retries a job by publishing it to the exchange and the routing key of its delivery.
  await publish(host.from, fields.exchange, fields.routingKey, "retry");
  assert.deepEqual(await drain(host.from, "jobs"), ["retry"]);
  await host.from.assertExchange(fields.exchange, "fanout", { durable: true, autoDelete: true });
});
