// Tests what the server does and reports when the handlers of worker processes throw: the retrying state, max-deliveries,
// blocked message keys, problems and the groups of dead letters. tests/unit/diagnostics tests the rules that take minutes.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, describe, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { root, until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

let t;
let key;

const node = () => t.cluster.info.nodes[t.node];
const inspect = (name) => t.ask(`queue inspect ${name}`);
const problem = async (name, kind) => (await inspect(name)).problems.find((p) => p.kind === kind);
const slowly = (condition) => until(condition, 60000, 500);
const badJobs = (count, more) => Array.from({ length: count }, (_, i) => ({ body: `bad${i}`, ...more }));
const sqs = async (action, parameters) =>
  JSON.parse((await HttpConnection.once(node().sqs, sqsRequest(key, action, parameters))).text);

/** Starts a worker that ends with the test. Returns the bodies of its completed jobs and a function that stops it. */
function startWorker(context, options) {
  const child = spawn(process.execPath, [join(root, "tests/e2e/jobs/failing_worker.mjs"), JSON.stringify(options)], {
    stdio: ["pipe", "pipe", "inherit"],
  });
  const done = [];
  createInterface({ input: child.stdout }).on("line", (line) => done.push(line));
  const stop = () => child.kill();
  context.after(stop);
  return { done, stop };
}

const overWebSocket = (name, nack) => ({
  url: t.url(name),
  ca: t.cluster.info.ca,
  login: t.made[name].logins.subscriber,
  nack,
});
const overSqs = (queue, returns) => ({ url: node().sqs, key, queue, returns });

before(
  async () => {
    t = await Topics.up(3);
    t.node = (await t.cluster.waitLeader()) - 1;
    key = await t.json("key create worker --allow", "*:admin,manage,inspect,publish,consume");
  },
  { timeout: 120000 },
);
after(() => t?.cluster.down());

describe("failing handlers", { concurrency: true }, () => {
  test("a handler that always throws is an outage until a job succeeds", async (context) => {
    await t.json("queue create broken retry-delay-secs=3600");
    await t.publish("broken", [...badJobs(5), { body: "later", delay: 3600 }]);
    startWorker(context, overWebSocket("broken", { retry: true }));
    const failing = await slowly(() =>
      problem("broken", "deliveries-failing").then((p) => p?.severity === "critical" && p),
    );
    assert.match(failing.text, /^5 deliveries have failed .* retry: "RangeError: order 4 not found"\.$/);
    assert.match(failing.next, /'holdfastctl queue pause broken'/);

    const shown = await t.show("broken");
    assert.deepEqual([shown.retrying, shown.delayed, shown.failed_total], [5, 1, 5]);
    assert.equal((await t.json("stats live --queue broken")).delayed, 6, "the base protocol counts retries as delayed");
    const { Attributes } = await sqs("GetQueueAttributes", {
      QueueUrl: "http://localhost/0/broken",
      AttributeNames: ["All"],
    });
    assert.equal(Attributes.ApproximateNumberOfMessagesDelayed, "6");
    const { messages } = await t.json("msg search --queue broken --state retrying");
    assert.deepEqual(
      messages.map((m) => [m.state, m.retries]),
      Array(5).fill(["retrying", 1]),
    );
    assert.match(
      (await t.ctl("msg search --queue broken --state retrying")).out,
      /deliveries 1 {2}RangeError: order 0 not found\n/,
    );
    const metrics = await scrape(node());
    assert.equal(value(metrics, "holdfast_queue_messages", { queue: "broken", state: "retrying" }), 5);
    assert.equal(value(metrics, "holdfast_queue_failing", { queue: "broken", cause: "retried" }), 1);

    await t.publish("broken", [{ body: "good" }]);
    await until(async () => !(await problem("broken", "deliveries-failing")));
    assert.equal(value(await scrape(node()), "holdfast_queue_failing", { queue: "broken" }), 0);
  });

  test("expired leases are an outage", async (context) => {
    await t.json("queue create leases");
    await t.publish("leases", badJobs(3));
    startWorker(context, overSqs("leases", false));
    const failing = await slowly(() =>
      problem("leases", "deliveries-failing").then((p) => p?.severity === "critical" && p),
    );
    assert.match(failing.text, /exceeded its visibility timeout/);
  });

  for (const [name, worker] of [
    ["mostly-retried", (queue) => overWebSocket(queue, { retry: true })],
    ["mostly-expired", (queue) => overSqs(queue, false)],
  ])
    test(`a queue in which nine of ten jobs fail is critical: ${name}`, async (context) => {
      await t.json(`queue create ${name} max-deliveries=1`);
      startWorker(context, worker(name));
      const failing = await slowly(async () => {
        await t.publish(name, [{ body: "good" }, ...badJobs(9)]);
        return problem(name, "deliveries-failing").then((p) => p?.severity === "critical" && p);
      });
      assert.match(failing.text, /^\d\d% of the last [\d,]+ deliveries have failed\./);
    });

  test("ack timeouts are an outage", async (context) => {
    await t.json("queue create hanging ack-timeout-secs=1");
    await t.publish("hanging", Array(3).fill({ body: "hang" }));
    startWorker(context, overWebSocket("hanging"));
    const failing = await slowly(() =>
      problem("hanging", "deliveries-failing").then((p) => p?.severity === "critical" && p),
    );
    assert.match(failing.text, /exceeded ack-timeout-secs/);
  });

  test("deliveries that an AMQP consumer reports as failed are an outage", async (context) => {
    await t.json("queue create links retry-delay-secs=3600");
    await t.publish("links", badJobs(3));
    const connection = await Connection.open(node().amqp_login, { key });
    context.after(() => connection.end());
    const receiver = await connection.receiver("links");
    for (const message of await receiver.drain()) await receiver.settle(message, "modified", { delivery_failed: true });
    const failing = await slowly(() =>
      problem("links", "deliveries-failing").then((p) => p?.severity === "critical" && p),
    );
    assert.match(failing.text, /^3 deliveries have failed .* returned for a retry/);
  });

  test("a single dead letter is described in the singular", async () => {
    await t.json("queue create single");
    const [first, second] = await t.publish("single", badJobs(2));
    for (const [id, text, cause] of [
      [first, "1 dead letter.", /dead-lettered it\./],
      [second, "2 dead letters.", /dead-lettered them\./],
    ]) {
      await t.json(`dlq move ${id} --queue single`);
      assert.match(
        (await slowly(() => problem("single", "dead-letters").then((p) => p?.text === text && p))).cause,
        cause,
      );
    }
  });

  test("one bad job is only a warning", async (context) => {
    await t.json("queue create quiet");
    await t.publish("quiet", badJobs(1));
    startWorker(context, overWebSocket("quiet", { retry: true }));
    assert.equal((await slowly(() => problem("quiet", "deliveries-failing"))).severity, "warn");
    assert.equal(value(await scrape(node()), "holdfast_queue_failing", { queue: "quiet" }), 0);
  });

  test("a job is dead-lettered at its 20th retry, and a redrive resets the count", async (context) => {
    await t.json("queue create limited");
    const [id] = await t.publish("limited", [...badJobs(1), ...badJobs(1, { durability: 0 })]);
    startWorker(context, overWebSocket("limited", { retry: 0 }));
    for (const failed of [40, 60]) {
      await until(async () => (await t.ask("queue show limited")).failed_total === failed);
      const dead = await t.ask(`msg inspect ${id}`);
      assert.deepEqual([dead.state, dead.reason, dead.deliveries], ["dead", "attempts", 20]);
      assert.match(
        (await t.ctl(`msg history ${id} --queue limited`)).out,
        /Z +received\n(\S+Z +delivered, .*\n\S+Z +returned \(retry\), .*\n){2}\S+Z +delivered, .*\n\.\.\. +\(\d+ events not retained\)/,
      );
      assert.equal((await t.show("limited")).messages, 1, "the message of durability 0 is deleted");
      await t.json("dlq redrive --queue limited --all");
    }
  });

  test("jobs behind a failing one in a batch of a subscription keep their attempts", async (context) => {
    const topic = await t.pair("orders");
    await t.json("queue set orders max-deliveries=2 retry-delay-secs=0");
    await t.publish(
      topic,
      ["first", "bad1", "third", "fourth"].map((body) => ({ body, publisherkey: "k" })),
    );
    const { done } = startWorker(context, overSqs("orders", false));
    await until(() => done.length === 3);
    assert.deepEqual(done, ["first", "third", "fourth"]);
    assert.deepEqual(
      (await t.ask("msg search --queue orders --state dead")).messages.map((m) => m.body),
      ["bad1"],
    );
  });

  test("jobs that are returned with a failing one in a FIFO queue keep their attempts", async (context) => {
    const { QueueUrl } = await sqs("CreateQueue", {
      QueueName: "steps.fifo",
      Attributes: { FifoQueue: "true", ContentBasedDeduplication: "true" },
    });
    await t.json("queue set steps.fifo max-deliveries=1");
    for (const MessageBody of ["bad1", "second", "bad3", "fourth"])
      await sqs("SendMessage", { QueueUrl, MessageBody, MessageGroupId: "k" });
    const { done } = startWorker(context, overSqs("steps.fifo", true));
    await until(() => done.length === 2);
    assert.deepEqual(done, ["second", "fourth"]);
    assert.deepEqual(
      (await t.ask("msg search --queue steps.fifo --state dead")).messages.map((m) => m.body),
      ["bad1", "bad3"],
    );
  });

  test("a queue that is full of dead letters says so, and its dead letters are grouped", async (context) => {
    await t.json("queue create full max-messages=10");
    const [moved] = await t.publish("full", badJobs(10));
    await t.json(`dlq move ${moved} --queue full`);
    const worker = startWorker(context, overWebSocket("full", {}));
    const full = await until(() => problem("full", "nearly-full").then((p) => /10 dead letters/.test(p?.cause) && p));
    assert.match(full.next, /'holdfastctl dlq purge --queue full'/);
    assert.doesNotMatch(full.next, /consumers/);
    worker.stop();

    const { top, scanned, total } = await t.json("dlq groups --queue full");
    assert.deepEqual(
      [scanned, total, ...top.map((g) => [g.reason, g.text, g.count])],
      [10, 10, ["nack", "RangeError: order # not found", 9], ["moved", undefined, 1]],
    );
    assert.deepEqual((await inspect("full")).reasons.top, top);
    assert.match((await t.ctl("dlq groups --queue full")).out, /^ +9 {2}nack +RangeError: order # not found$/m);
    assert.match(top[0].example, /order \d not found/);
    assert.equal((await t.json("dlq list --queue full --filter", top[0].filter)).messages.length, 9);
    assert.equal(
      (await t.json("dlq list --queue full --count 2 --filter", "text=RangeError: order # not found")).messages.length,
      2,
    );
    assert.deepEqual(
      (await t.json("dlq list --queue full --filter text=")).messages.map((m) => m.id),
      [moved],
    );
    assert.equal((await t.json("msg search --queue full --state dead --filter", top[0].filter)).messages.length, 9);
    assert.equal((await t.json("dlq purge --queue full --yes --filter", top[0].filter)).purged, 9);
  });
});
