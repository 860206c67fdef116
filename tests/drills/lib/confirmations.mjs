// The first part of the powercut drill. Usage: confirmations.mjs DIR CLUSTER-JSON [CASE...]
//
// Each case gets a confirmation in one way, and returns a check of what that has promised. All nodes are paused as soon
// as the confirmation arrives, because the periodic fsync or a later request would hide a missing fsync. They then
// lose power, and the check runs after their restart. A slow machine can thus miss a defect, but cannot report a false one.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { promisify } from "node:util";
import { connect, consume, get, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { Connection } from "../../e2e/lib/amqp.mjs";
import * as batch from "../../e2e/lib/batch.mjs";
import { Cluster, root, sleep, until } from "../../e2e/lib/harness.mjs";
import { HttpConnection, elements, smqRequest, sqsRequest } from "../../e2e/lib/sqs_smq.mjs";
import { Topics } from "../../e2e/lib/subscriptions.mjs";

const ATTEMPTS = 3; // An election on a busy machine can fail a request.
const TIMEOUT_MS = 60000;
// The short form cuts the power only after these cases, and checks the earlier ones at the same time.
const SHORT_CUTS = ["websocket-logout", "websocket-jobs", "amqp091-pipeline", "amqp091-channel-close", "amqp10-detach"];
// The durabilities of a pipeline, whose bodies are m0, m1 and so on. The last message needs no fsync.
const PIPELINE = [1, 2, 1, 2, 1].map((durability, i) => ({ body: `m${i}`, durability }));
const PERSISTENT = PIPELINE.filter((m) => m.durability === 2).map((m) => m.body);
const LIBRARY_WORKER = { capacity: 1, batch: true, unconfirmedacks: true }; // As the client libraries log in.

// amqplib has no methods for transactions. These are their ids, and that of a reply is 1 more.
const [TX_SELECT, TX_COMMIT] = [10, 20].map((method) => (90 << 16) + method);

const [dir, description, ...selected] = process.argv.slice(2);
const info = JSON.parse(description);
const cluster = Object.assign(new Cluster(), { info, dir, ca: readFileSync(info.ca) });
const t = Object.assign(new Topics(), { cluster });
const node = () => info.nodes[t.node];

// --- Clients ---

const channel = async (options) => openChannel(await connect(node().amqp), options);
const amqp10 = () => Connection.open(node().amqp, { key: info.access_key });
const sendAll = (ch, exchange, key) =>
  Promise.all(PIPELINE.map((m) => publish(ch, exchange, key, m.body, { persistent: m.durability === 2 })));

async function websocket(queue, role, more) {
  const { id: username, secret: password } = info.access_key;
  const client = await t.client(queue, role, { username, password, extended: true, ...more });
  succeeded(client.loginReply);
  return client;
}

function succeeded(reply) {
  assert.equal(reply.status, "Success.", JSON.stringify(reply));
}

async function http(request) {
  const { status, text } = await HttpConnection.once(node().sqs, request);
  assert.ok(status >= 200 && status < 300, `${status} ${text}`);
  return text;
}

const sqs = async (action, parameters) => JSON.parse(await http(sqsRequest(info.access_key, action, parameters)));
const smq = (...request) => http(smqRequest(info.access_key, ...request));
const sns = (parameters) =>
  http(sqsRequest(info.access_key, undefined, new URLSearchParams(parameters).toString(), { service: "sns" }));
const arn = (service, name) => `arn:aws:${service}:local:000000000000:${name}`;
const lease = async (QueueUrl, more) =>
  (await sqs("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 20, ...more })).Messages[0].ReceiptHandle;

/** Creates a queue with persistent messages that have these bodies, and returns its name. */
async function create(queue, bodies = [], options = {}) {
  const ch = await channel();
  await ch.assertQueue(queue, options);
  for (const body of bodies) await publish(ch, "", queue, body, { persistent: true });
  return queue;
}

/** Creates a queue with one message, whose dead letters are forwarded to the queue with the suffix -dead. */
async function createForwarding(queue) {
  return create(queue, ["input"], { deadLetterExchange: "", deadLetterRoutingKey: await create(`${queue}-dead`) });
}

/** Returns a channel without confirms, and the delivery of the queue's first message on it. */
async function take091(queue) {
  const ch = await channel({ confirms: false });
  return { ch, message: await get(ch, queue, { noAck: false }) };
}

async function take10(queue) {
  const connection = await amqp10();
  connection.socket.setNoDelay();
  const receiver = await connection.receiver(await create(queue, ["input"]));
  return { connection, receiver, message: await receiver.receive() };
}

/** Accepts a message without asking for a confirmation. rhea would otherwise write a later frame first. */
async function accept(message) {
  await sleep(100); // The periodic fsync that the delivery has scheduled must not cover the outcome.
  message.delivery.accept();
  await new Promise(setImmediate);
}

// --- Checks ---

class BrokenPromise extends Error {}

function demand(condition, failure) {
  if (!condition) throw new BrokenPromise(failure);
}

/** Returns the number of messages in a queue, including those in flight. */
const count = async (queue) => (await t.show(queue)).messages;
const isEmpty = (queue) => async () => demand((await count(queue)) === 0, `the message is back in ${queue}`);
const all =
  (...checks) =>
  () =>
    Promise.all(checks.map((check) => check()));

/** Forwarding may have to be repeated after the restart. */
const isForwarded = (queue) => () =>
  until(async () => (await count(queue)) === 0 && (await count(`${queue}-dead`)) === 1, TIMEOUT_MS, 200);

function has(queue, bodies) {
  return async () => {
    const ch = await channel();
    const found = [];
    for (let m; (m = await ch.get(queue));) found.push(String(m.content));
    await ch.close();
    assert.equal(await count(queue), found.length, "an interrupted check still has messages");
    for (const body of bodies)
      demand(
        found.some((stored) => stored.includes(body)),
        `${queue} has lost ${body}`,
      );
  };
}

// --- Cases. Each gets an unused name. ---

const CASES = {
  async "websocket-publish"(q) {
    const client = await websocket(await create(q), "publisher");
    for (const m of PIPELINE) client.send(m);
    for (let i = 0; i < PIPELINE.length; i++) succeeded(await client.reply());
    return has(q, PERSISTENT);
  },
  async "websocket-batch"(q) {
    const client = await websocket(await create(q), "publisher", { batch: true });
    assert.ok((await batch.publish(client, PIPELINE)).every((confirm) => confirm.id));
    return has(q, PERSISTENT);
  },
  async "websocket-ack"(q) {
    const client = await websocket(await create(q, ["input"]), "subscriber", { capacity: 1 });
    succeeded(await client.ask({ id: (await client.message()).id, ack: 1 }));
    return isEmpty(q);
  },
  async "websocket-batch-ack"(q) {
    const client = await websocket(await create(q, ["input"]), "subscriber", { capacity: 1, batch: true });
    assert.deepEqual(await batch.ack(client, [(await batch.receive(client, 1))[0].id]), [0]);
    return isEmpty(q);
  },
  async "websocket-logout"(q) {
    const client = await websocket(await create(q, ["input"]), "subscriber", LIBRARY_WORKER);
    const [{ id }] = await batch.receive(client, 1);
    await sleep(100); // The periodic fsync that the delivery has scheduled must not cover the ack.
    assert.deepEqual(await batch.ack(client, [id]), [0]);
    assert.equal((await client.ask({ logout: true })).status, "Logout Success.");
    return isEmpty(q);
  },
  // Nothing confirms the acks, so finished jobs may be repeated, but no other job may be lost.
  async "websocket-jobs"(q) {
    const jobs = Array.from({ length: 400 }, (_, n) => `job ${n}`);
    const publisher = await websocket(await create(q), "publisher", { batch: true });
    const confirms = await batch.publish(
      publisher,
      jobs.map((body) => ({ body })),
    );
    const unfinished = new Set(confirms.map(({ id }) => id));
    const worker = await websocket(q, "subscriber", LIBRARY_WORKER);
    while (unfinished.size > jobs.length / 2) {
      const [{ id }] = await batch.receive(worker, 1);
      assert.deepEqual(await batch.ack(worker, [id]), [0]);
      unfinished.delete(id);
    }
    return async () => {
      const successor = await websocket(q, "subscriber", { ...LIBRARY_WORKER, capacity: jobs.length });
      const left = await batch.receive(successor, await count(q)).finally(() => successor.drop());
      const lost = unfinished.difference(new Set(left.map(({ id }) => id)));
      demand(lost.size === 0, `${q} has lost ${lost.size} jobs`);
      console.log(`note ${left.length - unfinished.size} of ${jobs.length / 2} finished jobs were repeated`);
    };
  },
  async "websocket-transaction"(q) {
    const to = await create(`${q}-out`);
    const client = await websocket(await create(q, ["input"]), "subscriber", { capacity: 1 });
    const acks = [(await client.message()).id];
    succeeded(await client.ask({ acks, publish: [{ to, body: "output", durability: 1 }] }));
    return all(isEmpty(q), has(to, ["output"]));
  },

  async "amqp091-declarations"(q) {
    const ch = await channel();
    await ch.assertExchange(q, "fanout");
    await ch.assertQueue(q);
    await ch.bindQueue(q, q, "");
    return async () => {
      await publish(await channel(), q, "", "routed");
      await has(q, ["routed"])();
    };
  },
  async "amqp091-exchange"(q) {
    const ch = await channel();
    await ch.assertExchange(q, "fanout");
    for (const copy of [`${q}-a`, `${q}-b`]) await ch.bindQueue(await create(copy), q, "");
    await sendAll(ch, q, "");
    return all(has(`${q}-a`, PERSISTENT), has(`${q}-b`, PERSISTENT));
  },
  async "amqp091-pipeline"(q) {
    await sendAll(await channel(), "", await create(q));
    return has(q, PERSISTENT);
  },
  async "amqp091-publish-close"(q) {
    const ch = await channel({ confirms: false });
    await create(q);
    for (const m of PIPELINE) ch.sendToQueue(q, Buffer.from(m.body), { persistent: m.durability === 2 });
    await ch.close();
    return has(q, PERSISTENT);
  },
  async "amqp091-transaction"(q) {
    const to = await create(`${q}-out`);
    const { ch, message } = await take091(await create(q, ["input"]));
    await ch.rpc(TX_SELECT, {}, TX_SELECT + 1);
    ch.sendToQueue(to, Buffer.from("output"));
    ch.ack(message);
    await ch.rpc(TX_COMMIT, {}, TX_COMMIT + 1);
    return all(isEmpty(q), has(to, ["output"]));
  },
  async "amqp091-no-ack"(q) {
    await get(await channel(), await create(q, ["input"]));
    return isEmpty(q);
  },
  // Nothing confirms the publish or the ack. The second delivery only shows that both are committed.
  async "amqp091-publish-then-ack"(q) {
    const to = await create(`${q}-out`);
    const { ch, message } = await take091(await create(q, ["input", "next"]));
    ch.sendToQueue(to, Buffer.from("output"));
    ch.ack(message);
    await get(ch, q, { noAck: false });
    return async () => demand((await count(q)) + (await count(to)) >= 2, "the ack has outlived the publish");
  },
  // The consumer of the dead letter has seen it, although nothing has confirmed the rejection.
  async "amqp091-dead-letter"(q) {
    const { ch, message } = await take091(await createForwarding(q));
    const dead = await consume(ch, `${q}-dead`);
    ch.reject(message, false);
    await dead.take();
    return isForwarded(q);
  },
  async "amqp091-reject-close"(q) {
    const { ch, message } = await take091(await createForwarding(q));
    ch.reject(message, false);
    await ch.close();
    return isForwarded(q);
  },
  // The consumer has ended before the close, so the connection has no link any more.
  async "amqp091-connection-close"(q) {
    const connection = await connect(node().amqp);
    const ch = await openChannel(connection);
    const consumer = await consume(ch, await create(q, ["input"]));
    const [message] = await consumer.take();
    await ch.cancel(consumer.consumerTag);
    ch.ack(message);
    await ch.checkQueue(q);
    await connection.close();
    return isEmpty(q);
  },
  async "amqp091-channel-close"(q) {
    const { ch, message } = await take091(await create(q, ["input"]));
    ch.ack(message);
    await ch.close();
    return isEmpty(q);
  },

  async "sqs-create"(q) {
    await sqs("CreateQueue", { QueueName: q });
    return () => t.show(q);
  },
  async "sqs-send"(q) {
    await sqs("SendMessage", { QueueUrl: await create(q), MessageBody: "m" });
    return has(q, ["m"]);
  },
  async "sqs-send-batch"(q) {
    const Entries = PERSISTENT.map((body) => ({ Id: body, MessageBody: body }));
    assert.equal((await sqs("SendMessageBatch", { QueueUrl: await create(q), Entries })).Successful.length, 2);
    return has(q, PERSISTENT);
  },
  async "sqs-delete"(q) {
    await sqs("DeleteMessage", { QueueUrl: q, ReceiptHandle: await lease(await create(q, ["input"])) });
    return isEmpty(q);
  },
  // The delete succeeds without a record of its own, because an unconfirmed ack has removed the message.
  async "sqs-late-delete"(q) {
    const ReceiptHandle = await lease(await create(q, ["input"]), { VisibilityTimeout: 1 });
    const { ch, message } = await take091(q);
    ch.ack(message);
    await ch.get(q);
    await sqs("DeleteMessage", { QueueUrl: q, ReceiptHandle });
    return isEmpty(q);
  },
  async "sns-publish"(q) {
    const TopicArn = arn("sns", `${q}-topic`);
    await sns({ Action: "CreateTopic", Name: `${q}-topic` });
    for (const copy of [`${q}-a`, `${q}-b`])
      await sns({ Action: "Subscribe", TopicArn, Protocol: "sqs", Endpoint: arn("sqs", await create(copy)) });
    await sns({ Action: "Publish", TopicArn, Message: "news" });
    return all(has(`${q}-a`, ["news"]), has(`${q}-b`, ["news"]));
  },
  async "smq-send"(q) {
    await smq("POST", `/queues/${await create(q)}/messages`, "<Message><MessageBody>m</MessageBody></Message>");
    return has(q, ["m"]);
  },
  async "smq-delete"(q) {
    const path = `/queues/${await create(q, ["input"])}/messages`;
    await smq("DELETE", `${path}?ReceiptHandle=${elements(await smq("GET", path), "ReceiptHandle")[0]}`);
    return isEmpty(q);
  },

  async "amqp10-pipeline"(q) {
    const sender = await (await amqp10()).sender(await create(q));
    await Promise.all(PIPELINE.map(({ body, durability }) => sender.send({ body, durable: durability === 2 })));
    return has(q, PERSISTENT);
  },
  async "amqp10-topic"(q) {
    const sender = await (await amqp10()).sender(await t.pair(q), "topics");
    await Promise.all(PIPELINE.map(({ body, durability }) => sender.send({ body, durable: durability === 2 })));
    return has(q, PERSISTENT);
  },
  async "amqp10-transaction"(q) {
    const connection = await amqp10();
    const sender = await connection.senderTo(await create(`${q}-out`));
    const receiver = await connection.receiver(q, { source: await create(q, ["input"]) });
    const transaction = await (await connection.coordinator()).declare();
    transaction.accept(await receiver.receive());
    transaction.send(sender, { body: "output" });
    await transaction.commit();
    return all(isEmpty(q), has(`${q}-out`, ["output"]));
  },
  async "amqp10-settlement"(q) {
    const { receiver, message } = await take10(q);
    assert.ok(await receiver.settle(message));
    return isEmpty(q);
  },
  async "amqp10-close"(q) {
    const { connection, message } = await take10(q);
    await accept(message);
    await connection.close();
    assert.ok(connection.rhea.remote.close && !connection.rhea.error);
    return isEmpty(q);
  },
  async "amqp10-end"(q) {
    const { receiver, message } = await take10(q);
    const { session } = receiver.rhea;
    await accept(message);
    session.on("session_close", () => receiver.wake()).close();
    await receiver.when("end", () => session.remote.end);
    return isEmpty(q);
  },
  async "amqp10-detach"(q) {
    const { receiver, message } = await take10(q);
    await accept(message);
    await receiver.close();
    assert.ok(receiver.rhea.remote.detach);
    return isEmpty(q);
  },
};

// --- The drill ---

const power = (verb) => promisify(execFile)(join(root, "tests/drills/lib/support/power.sh"), [verb, dir, 1, 2, 3]);

async function play(name) {
  for (let attempt = 1; ; attempt++) {
    try {
      const timeout = sleep(TIMEOUT_MS).then(() => assert.fail("no reply has come"));
      return await Promise.race([CASES[name](`${name}-${attempt}`), timeout]);
    } catch (error) {
      if (attempt === ATTEMPTS) throw error;
      console.log(`note ${name} is repeated: ${error.message}`);
      await awaitService();
    }
  }
}

async function awaitService() {
  for (const { amqp } of info.nodes)
    await until(async () => (await connect(amqp)).close().then(() => true), TIMEOUT_MS);
}

/** Runs a check, and repeats it after an error that is not a broken promise. */
async function failureOf(check) {
  for (const end = Date.now() + TIMEOUT_MS; ; await sleep(500)) {
    try {
      await check();
      return undefined;
    } catch (error) {
      if (error instanceof BrokenPromise || Date.now() > end) return error;
    }
  }
}

const names = selected.length > 0 ? selected : Object.keys(CASES);
const unchecked = [];
let passed = 0;
for (const name of names) {
  const pids = cluster.pids();
  t.node = (t.node + 1) % info.nodes.length;
  unchecked.push([name, await play(name)]);
  if (process.env.DRILL_SHORT && !SHORT_CUTS.includes(name) && name !== names.at(-1)) continue;
  for (const pid of pids) process.kill(pid, "SIGSTOP");
  await power("cut");
  await power("start");
  await awaitService();
  for (const [promise, check] of unchecked.splice(0)) {
    const error = await failureOf(check);
    console.log(error ? `FAIL ${promise}: ${error.message}` : `ok   ${promise}`);
    passed += !error;
  }
}
console.log(`${passed} passed, ${names.length - passed} failed`);
process.exit(passed === names.length ? 0 : 1);
