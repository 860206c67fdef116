// The silent-clients drill. Its script starts this file in a network namespace of its own.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, describe, test } from "node:test";
import { closeAll, connect, consume, get, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { Connection } from "../../e2e/lib/amqp.mjs";
import { Cluster, sleep, until } from "../../e2e/lib/harness.mjs";
import { readLog, scrape, value } from "../../e2e/lib/monitoring.mjs";
import { HttpConnection, outcome, sqsRequest } from "../../e2e/lib/sqs_smq.mjs";

const JOB_MS = 290000; // A job outlasts every timer that is meant for a vanished host.
const BODY = "x".repeat(200000);
const COUNT = 30; // This many messages fill both socket buffers and half of max-write-queue-bytes.
let cluster, node, key, main;

before(async () => {
  cluster = await Cluster.up({ nodes: 1, set: { "amqp-idle-secs": 600 } });
  [node, key] = [cluster.info.nodes[0], cluster.info.access_key];
  main = await openChannel(await open());
  execFileSync("nft", ["add table ip t; add chain ip t c { type filter hook input priority 0; }"]);
});
after(async () => {
  await closeAll();
  cluster?.down();
});

const open = () => connect(node.amqp_login, { key, query: { heartbeat: 0 } });
const cutoffs = (queue) => readLog(node).filter((line) => line.event === "client.cut_off" && line.queue === queue);

async function fill(queue, count) {
  await main.assertQueue(queue);
  for (let i = 0; i < count; i++) await publish(main, "", queue, BODY);
}

/** Starts a consumer of a new queue, and returns its socket and its take(). */
async function startWorker(queue) {
  await fill(queue, 0);
  const connection = await open();
  const { take } = await consume(await openChannel(connection), queue);
  return { socket: connection.connection.stream, take };
}

/** Stops reading from the socket. amqplib ignores pause(), because it calls read() itself. */
const stopReading = (socket) => (socket.read = () => null);

function resumeReading(socket) {
  delete socket.read;
  socket.emit("readable");
}

/** Drops all packets of the socket, calls meanwhile(), and expects that the node notices within limitMs. */
async function vanish(socket, queue, limitMs, meanwhile = () => {}) {
  const port = socket.localPort;
  execFileSync("nft", [`add rule ip t c tcp sport ${port} drop; add rule ip t c tcp dport ${port} drop`]);
  await meanwhile();
  const line = await until(() => cutoffs(queue)[0], limitMs, 1000);
  assert.deepEqual([line.reason, line.address, line.key], ["unreachable", `127.0.0.1:${port}`, key.id]);
  await get(main, queue);
  socket.destroy(new Error("vanished"));
}

describe("clients without heartbeats", { concurrency: true }, () => {
  test("a vanished idle worker loses its job after about a minute", async () => {
    const { socket, take } = await startWorker("idle");
    await fill("idle", 1);
    await take();
    await vanish(socket, "idle", 70000);
  });

  test("a worker that vanishes before a delivery loses it after about a minute", async () => {
    const { socket } = await startWorker("sent");
    await vanish(socket, "sent", 70000, () => fill("sent", 1));
  });

  test("a vanished worker with a closed window loses its jobs within five minutes", async () => {
    const { socket } = await startWorker("closed");
    stopReading(socket);
    await fill("closed", COUNT);
    await sleep(5000);
    await vanish(socket, "closed", 300000);
    assert.equal(value(await scrape(node), "holdfast_clients_cut_off_total", { reason: "unreachable" }), 3);
  });

  test("a busy AMQP 0-9-1 worker keeps its prefetched jobs", async () => {
    const { socket, take } = await startWorker("busy");
    stopReading(socket);
    await fill("busy", COUNT);
    await sleep(JOB_MS);
    resumeReading(socket);
    assert.ok((await take(COUNT)).every((message) => !message.fields.redelivered));
  });

  test("a busy AMQP 1.0 worker keeps its prefetched jobs", async (t) => {
    await fill("links", 0);
    const connection = await Connection.open(node.amqp_login, { key });
    t.after(() => connection.end());
    const receiver = await connection.receiver("links", { credit_window: COUNT });
    connection.socket.pause();
    await fill("links", COUNT);
    await sleep(JOB_MS);
    connection.socket.resume();
    await until(() => receiver.messages.length === COUNT);
  });

  test("a busy WebSocket worker keeps its prefetched jobs, also if it has sent a request", async (t) => {
    const worker = await cluster.subscriber(COUNT, { socket: { perMessageDeflate: false } });
    t.after(() => worker.drop());
    worker.socket.pause();
    const queueUrl = `${node.sqs}/queues/demo`;
    for (let i = 0; i < COUNT; i++) {
      const request = sqsRequest(key, "SendMessage", { QueueUrl: queueUrl, MessageBody: BODY });
      assert.equal(outcome(await HttpConnection.once(node.sqs, request)), "200");
    }
    worker.socket.ping();
    await sleep(JOB_MS);
    worker.socket.resume();
    for (let i = 0; i < COUNT; i++) await worker.message();
  });

  test("an AMQP 0-9-1 publisher may pause within a message", async () => {
    await fill("paused", 0);
    const connection = await open();
    const channel = await openChannel(connection);
    const socket = connection.connection.stream;
    const rest = [];
    socket.write = (bytes) => rest.push(bytes) > 0;
    const confirmed = publish(channel, "", "paused", BODY);
    await until(() => Buffer.concat(rest).length > BODY.length);
    delete socket.write;
    socket.write(Buffer.concat(rest).subarray(0, 50000));
    await sleep(JOB_MS);
    socket.write(Buffer.concat(rest).subarray(50000));
    await confirmed;
  });

  test("the first request of an SQS connection may arrive at 25 KB/s", async (t) => {
    await fill("upload", 0);
    const parameters = { QueueUrl: `${node.sqs}/queues/upload`, MessageBody: BODY.repeat(5) };
    const request = sqsRequest(key, "SendMessage", parameters);
    const connection = await HttpConnection.open(node.sqs);
    t.after(() => connection.drop());
    const response = connection.ask();
    for (let at = 0; at < request.length; at += 25000) {
      connection.socket.write(request.subarray(at, at + 25000));
      await sleep(1000);
    }
    assert.equal(outcome(await response), "200");
  });
});
