// Tests pausing, round-robin dispatch, ack timeouts and the isolation of crashing jobs with worker processes (worker.mjs).
// The workers connect to a node that never leads, so that they stay connected when the leader changes.
import assert from "node:assert/strict";
import { fork } from "node:child_process";
import { after, afterEach, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, root, until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, elements, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster, leader, node, key;
const workers = new Set();

const ctl = (...args) => cluster.ctl(leader, ...args);
const show = (queue) => ctl("queue", "show", queue);
const numbered = (prefix, count) => Array.from({ length: count }, (_, i) => prefix + i);

/** Starts a worker process and waits until it consumes. Its reports are collected in `reports`, and its jobs in `bodies`. */
async function startWorker(protocol, queue, capacity = 10) {
  const options = { protocol, node, ca: String(cluster.ca), key, queue, capacity };
  const worker = Object.assign(fork(`${root}/tests/e2e/lib/worker.mjs`, [JSON.stringify(options)], { execArgv: [] }), {
    reports: [],
    bodies: [],
  });
  workers.add(worker);
  worker.on("message", (report) =>
    report.body === undefined ? worker.reports.push(report) : worker.bodies.push(report.body),
  );
  await until(() => worker.reports.length + worker.bodies.length > 0);
  return worker;
}

/** Publishes messages and returns their ids. The node knows the queue afterwards. */
async function publish(queue, bodies) {
  const client = await until(() => Client.open(node.url + queue, cluster.ca));
  succeeds(await client.ask({ username: key.id, password: key.secret, role: "publisher", queuetype: "distribute" }));
  const ids = [];
  for (const body of bodies) ids.push(succeeds(await client.ask({ body, durability: 1 })).id);
  await client.drop();
  return ids;
}

async function createQueue(queue, ...settings) {
  ctl("queue", "create", queue, ...settings);
  await publish(queue, []);
}

async function changeLeader() {
  leader = cluster.info.nodes.find(({ id }) => id !== leader && id !== node.id).id;
  await cluster.leadBy(leader);
}

before(async () => {
  cluster = await Cluster.up({ set: { "saved-session-timeout-secs": 1 } });
  leader = await cluster.waitLeader();
  node = cluster.info.nodes.find(({ id }) => id !== leader);
  key = ctl("key", "create", "workers", "--allow", "*:publish,consume");
});
afterEach(() => {
  for (const worker of workers) worker.kill("SIGKILL");
  workers.clear();
});
after(() => cluster?.down());

test("a paused queue accepts publishes, and delivers them in no protocol until it is resumed", async () => {
  await createQueue("paused");
  const worker = await startWorker("base", "paused");
  assert.equal(ctl("queue", "pause", "paused").paused, true);
  await publish("paused", numbered("job", 3));
  await changeLeader();

  const amqp = await Connection.open(node.amqp);
  assert.deepEqual(await (await amqp.receiver("paused")).drain(), []);
  amqp.end();
  const poll = await HttpConnection.once(
    node.sqs,
    sqsRequest(key, "ReceiveMessage", { QueueUrl: "paused", WaitTimeSeconds: 1 }),
  );
  assert.deepEqual([poll.status, elements(poll.text, "Body")], [200, []]);
  const { paused, messages, unacknowledged } = show("paused");
  assert.deepEqual([paused, messages, unacknowledged, worker.bodies], [true, 3, 0, []]);
  await until(
    async () => value(await scrape(cluster.info.nodes[leader - 1]), "holdfast_queue_paused", { queue: "paused" }) === 1,
  );

  assert.equal(ctl("queue", "resume", "paused").paused, false);
  await until(() => worker.bodies.length === 3);
  assert.match(printed("--socket", node.socket, "audit", "paused"), /queue\.pause.*queue\.resume/s);
});

test("queue pause on a subscription stops delivery, but not the messages of its topic", async () => {
  ctl("topic", "create", "news");
  ctl("subscription", "create", "reader", "--topic", "news");
  assert.throws(() => ctl("queue", "pause", "news"));
  ctl("queue", "pause", "reader");
  await publish("news", ["job"]);
  const worker = await startWorker("extended", "reader");
  const { state, messages, unacknowledged } = show("reader");
  assert.deepEqual([state, messages, unacknowledged], ["live", 1, 0]);
  ctl("queue", "resume", "reader");
  await until(() => worker.bodies.length === 1);
});

test("round-robin spreads jobs evenly over workers with a large capacity", async () => {
  await createQueue("spread", "dispatch=round-robin");
  const three = await Promise.all([1, 2, 3].map(() => startWorker("base", "spread")));
  await publish("spread", numbered("keep", 12));
  await until(() => three.flatMap((worker) => worker.bodies).length === 12);
  assert.deepEqual(
    three.map((worker) => worker.bodies.length),
    [4, 4, 4],
  );
});

test("stopped workers of every kind lose their jobs at the ack timeout, which a new leader enforces", async () => {
  await createQueue("hung", "dispatch=round-robin");
  const [base, extended, amqp] = await Promise.all(
    ["base", "extended", "amqp"].map((protocol) => startWorker(protocol, "hung", 1)),
  );
  const ids = await publish("hung", numbered("keep", 3));
  await until(() => [base, extended, amqp].every((worker) => worker.bodies.length === 1));
  for (const worker of [base, extended, amqp]) worker.kill("SIGSTOP");
  const healthy = await startWorker("extended", "hung");
  await changeLeader();
  ctl("queue", "set", "hung", "ack-timeout-secs=2");

  await until(() => new Set(healthy.bodies).size === 3);
  ctl("queue", "set", "hung", "ack-timeout-secs=0");
  for (const id of ids)
    assert.match(JSON.stringify(ctl("msg", "history", id, "--queue", "hung")), /"returned","reason":"ack-timeout"/);
  for (const worker of [base, extended, amqp]) worker.kill("SIGCONT");
  await until(() => extended.reports.some((frame) => frame.timedout === true && ids.includes(frame.id)));
  await until(() => amqp.reports.some((report) => report.settledWithoutState));
  assert.deepEqual(base.reports, [{ isReady: true }]);
});

/** Attaches an AMQP receiver with a large prefetch, and waits until it has all `count` messages. */
async function prefetch(connection, queue, count) {
  const link = await connection.receiver(queue, { credit_window: 100 });
  await link.when(`${count} messages`, () => link.messages.length === count);
  return link;
}

test("an AMQP client that prefetches, takes one message and closes in any way receives every message", async () => {
  await createQueue("take-one", "max-deliveries=2");
  await publish("take-one", numbered("job", 9));
  for (let left = 9; left > 0; left--) {
    const amqp = await Connection.open(node.amqp);
    const link = await prefetch(amqp, "take-one", left);
    await link.settle(link.messages[0]);
    if (left % 3 === 0) await link.close();
    if (left % 3 === 1) link.rhea.session.close();
    await amqp.close();
  }
  const { messages, acked_total } = show("take-one");
  assert.deepEqual([messages, acked_total], [0, 9]);
});

test("only the job on which an AMQP client always closes its link is dead-lettered", async () => {
  await createQueue("throws", "max-deliveries=1");
  const ids = await publish("throws", ["first", "bad", "next", "last"]);
  const amqp = await Connection.open(node.amqp);
  const first = await prefetch(amqp, "throws", 4);
  await first.settle(first.messages[0]);
  await first.close();
  await (await prefetch(amqp, "throws", 3)).close();
  await prefetch(amqp, "throws", 2);
  assert.deepEqual(
    ctl("dlq", "list", "--queue", "throws").messages.map(({ id }) => id),
    [ids[1]],
  );
  amqp.end();
});

for (const [protocol, ...settings] of [["base", "max-deliveries=3"], ["amqp", "max-deliveries=1"], ["extended"]]) {
  test(`only the job that crashes ${protocol} workers is dead-lettered with ${settings[0] ?? "default settings"}`, async () => {
    const queue = `crash-${protocol}`;
    await createQueue(queue, ...settings);
    const ids = await publish(queue, [...numbered("job", 4), "crash", ...numbered("other", 5)]);
    let worker = await startWorker(protocol, queue);
    await until(
      async () => {
        const { messages, dead_letter, unacknowledged } = show(queue);
        if (messages === dead_letter) return true;
        if (worker.signalCode !== null && unacknowledged === 0) worker = await startWorker(protocol, queue);
      },
      60000,
      200,
    );
    const { messages, acked_total } = show(queue);
    assert.deepEqual([messages, acked_total], [1, 9]);
    assert.match(
      JSON.stringify(ctl("msg", "history", ids[4], "--queue", queue)),
      /the consumer was lost while it had only this message/,
    );
  });
}
