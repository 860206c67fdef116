// Tests what happens to AMQP 0-9-1 clients on a follower at the limits of size, count and time.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";
import { closeAll, connect, consume, failure, get, openChannel, publish } from "./support.mjs";

const CAPACITY = 65535;
let cluster, leader, node, connection, main;

before(async () => {
  cluster = await Cluster.up();
  leader = cluster.info.nodes.find(({ id }) => id === cluster.leader());
  node = cluster.info.nodes.find(({ id }) => id !== leader.id);
  connection = await connect(node.amqp);
  main = await openChannel(connection);
});

after(async () => {
  await closeAll();
  cluster?.down();
});

const problem = (queue, kind) =>
  until(
    () => cluster.ctl(leader.id, "problems").problems.find((p) => p.kind === kind && p.queue === queue),
    20000,
    500,
  );

test("an oversized message is logged and reported with its queue, key and size", async () => {
  const key = cluster.info.access_key;
  const channel = await openChannel(await connect(node.amqp_login, { key }), { confirms: false });
  await main.assertQueue("tasks");
  channel.sendToQueue("tasks", Buffer.alloc(16777217));
  assert.match((await failure(channel)).message, /406.*size 16777217 is larger than configured max size 16777216/);
  const line = await until(() => readLog(leader).find(({ event }) => event === "publish.too_large"));
  assert.deepEqual([line.queue, line.key, line.bytes], ["tasks", key.id, "16777217"]);
  assert.match((await problem("tasks", "publishes-rejected")).text, new RegExp(`16777217 bytes from '${key.id}'`));
  assert.equal((await main.checkQueue("tasks")).messageCount, 0);
});

test("a consumer's own timeout and a timeout for disconnected consumers are refused", async () => {
  await main.assertQueue("untimed");
  const own = consume(await openChannel(connection), "untimed", { arguments: { "x-consumer-timeout": 500 } });
  await assert.rejects(own, /406.*own x-consumer-timeout: declare the queue with that argument/);
  const declaration = (await openChannel(connection)).assertQueue("patient", {
    arguments: { "x-consumer-disconnected-timeout": 500 },
  });
  await assert.rejects(declaration, /406.*x-consumer-disconnected-timeout.*not supported/);
});

test("x-consumer-timeout closes the channel, and a declaration need not repeat it", async () => {
  await main.assertQueue("slow", { arguments: { "x-consumer-timeout": 500 } });
  await main.assertQueue("slow");
  await publish(main, "", "slow", "task");
  const channel = await openChannel(connection);
  const { messages } = await consume(channel, "slow");
  assert.match((await failure(channel)).message, /406.*timed out.*x-consumer-timeout.* queue 'slow'/);
  const line = await until(() => readLog(node).find(({ event }) => event === "client.cut_off"));
  assert.deepEqual([line.queue, line.reason], ["slow", "ack_timeout"]);
  assert.equal(messages.length, 1);
  assert.equal((await get(main, "slow")).fields.redelivered, true);
});

test("a worker that keeps missing its heartbeats is logged, counted and reported", async () => {
  const key = cluster.info.access_key;
  await main.assertQueue("frozen");
  const lines = () => readLog(node).filter(({ event, queue }) => event === "client.cut_off" && queue === "frozen");
  for (let round = 1; round <= 3; round++) {
    const worker = await connect(node.amqp_login, { key, query: { heartbeat: 1 } });
    const socket = worker.connection.stream;
    const address = `127.0.0.1:${socket.localPort}`;
    await consume(await openChannel(worker), "frozen");
    worker.connection.heartbeater.clear();
    const line = await until(() => lines()[round - 1]);
    assert.deepEqual([line.reason, line.address, line.key], ["heartbeat", address, key.id]);
  }
  assert.match((await problem("frozen", "consumers-cut-off")).text, /cut off 3 times/);
  assert.equal(value(await scrape(node), "holdfast_clients_cut_off_total", { reason: "heartbeat" }), 3);
});

test("a worker whose channel keeps failing is logged with its queue and reported", async () => {
  await main.assertQueue("careless");
  for (let round = 1; round <= 3; round++) {
    const channel = await openChannel(connection);
    await consume(channel, "careless");
    channel.ack({ fields: { deliveryTag: 99 } });
    assert.match((await failure(channel)).message, /406/);
  }
  await until(() => readLog(node).find(({ event, queue }) => event === "client.rejected" && queue === "careless"));
  assert.match((await problem("careless", "consumers-cut-off")).text, /cut off 3 times/);
});

test("a follower logs a quorum declaration of an operator's queue without a delivery limit", async () => {
  cluster.ctl(leader.id, "queue", "create", "op");
  assert.equal((await main.assertQueue("op", { arguments: { "x-queue-type": "quorum" } })).queue, "op");
  const line = await until(() => readLog(node).find(({ event }) => event === "declaration.differs"));
  assert.match(line.reason, /needs max-deliveries=21$/);
});

test("the advice for a consumer at max-subscriber-capacity names that setting", async () => {
  cluster.ctl(leader.id, "queue", "create", "narrow", "max-subscriber-capacity=2");
  for (const body of ["a", "b", "c"]) await publish(main, "", "narrow", body);
  const channel = await openChannel(connection);
  await consume(channel, "narrow");
  const { cause, next } = await problem("narrow", "consumer-limit");
  assert.match(cause, /has 2 unacknowledged messages, .* max-subscriber-capacity/);
  assert.match(next, /queue set narrow max-subscriber-capacity=auto/);
  await channel.close();
});

test("a consumer is reported at its capacity, and keeps that many messages in a failover", async () => {
  await main.assertQueue("scheduled");
  for (let i = 0; i < CAPACITY; i++) main.sendToQueue("scheduled", Buffer.from("later"));
  await publish(main, "", "scheduled", "last");
  const channel = await openChannel(connection, { confirms: false });
  const consumer = await consume(channel, "scheduled");
  const held = await consumer.take(CAPACITY);
  assert.match((await problem("scheduled", "consumer-limit")).cause, /65,535 unacknowledged .* no setting raises/);
  process.kill(leader.pid, "SIGKILL");
  channel.ack(held.at(-1));
  assert.equal(String((await consumer.take())[0].content), "last");
  await channel.close();

  const shared = await openChannel(connection, { confirms: false });
  await shared.prefetch(CAPACITY, true);
  const again = await consume(shared, "scheduled");
  shared.nack((await again.take(CAPACITY)).at(-1), true);
  await again.take(CAPACITY);
  shared.ackAll();
  await shared.close();
  assert.equal((await main.checkQueue("scheduled")).messageCount, 0);
});
