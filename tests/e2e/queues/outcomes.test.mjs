// Tests "msg history" and "msg outcomes" for finished messages. tests/unit/queue/test_outcomes.c tests the budget.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { sleep, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

let t;

const node = () => t.cluster.info.nodes[t.node];
const history = (queue, id) => t.json(`msg history ${queue} ${id}`);
const outcomes = async (queue, ...more) => (await t.json(`msg outcomes ${queue}`, ...more)).outcomes;
const summary = (o) => [o.outcome, o.attempts, o.consumer, o.last_error];

/** Publishes a message, and settles its deliveries with `answers` after 30 ms each. Returns its history. */
async function runJob(queue, answers, fields) {
  const [id] = await t.publish(queue, [{ body: "secret", ...fields }]);
  const client = await t.client(queue, "subscriber", { capacity: 1, clientname: "pod-1" });
  for (const answer of answers) {
    await client.message();
    await sleep(30);
    await client.ask({ id, ...answer });
  }
  await client.ask({ logout: true });
  return history(queue, id);
}

before(async () => {
  t = await Topics.up(3);
  t.node = (await t.cluster.waitLeader()) % 3;
  for (const queue of ["jobs", "volatile", "failed", "lossy on-reject=discard", "routed dead-letter-queue=failed"])
    await t.json(`queue create ${queue}`);
});
after(() => t?.cluster.down());

test("an acknowledged message has its attempts, consumer, duration and last error", async () => {
  const job = await runJob("jobs", [{ ack: 0, retry: true, reason: "HTTP 500" }, { ack: 1 }]);
  assert.deepEqual([job.state, ...summary(job)], ["finished", "acked", 2, "pod-1", "HTTP 500"]);
  assert.ok(job.duration_ms >= 10);
  assert.match((await t.ctl(`msg history jobs ${job.id}`)).out, /acked, attempts 2, duration \d+ ms, consumer pod-1/);
  await until(async () => {
    const { history: series } = await t.ask("queue inspect jobs");
    return series.handler_ms.includes(job.duration_ms) && series.failed_percent.some(Boolean);
  });
  const job0 = await runJob("volatile", [{ ack: 1 }], { durability: 0 });
  assert.deepEqual(summary(job0), ["acked", 1, "pod-1", undefined]);
});

test("a rejection has its reason, wherever the message goes", async () => {
  for (const [queue, outcome] of Object.entries({ jobs: "dead", routed: "dead", lossy: "discarded" }))
    assert.deepEqual(summary(await runJob(queue, [{ ack: 0, reason: "no user" }])), [outcome, 1, "pod-1", "no user"]);
});

test("every acknowledged job is found by its id, and a snooze is no attempt or error", async () => {
  await t.json("queue create named retry-delay-secs=1000 retry-delay-max-secs=2000");
  const client = await t.client("named", "subscriber", { capacity: 1, clientname: "pod-2", extended: true });
  const snooze = { snooze: 3600, reason: "busy" };
  for (const [jobid, answers, state, attempts, error] of [
    ["first", [], null, 1],
    ["second", [], null, 1],
    ["snoozed", [snooze], "delayed", 1],
    ["failed", [{ retry: true, reason: "HTTP 500" }, snooze], "retrying", 2, "HTTP 500"],
  ]) {
    const show = () => t.json(`job show named ${jobid}`);
    const [id] = await t.publish("named", [{ body: "x", jobid }]);
    for (const answer of answers) {
      await client.message();
      await client.ask({ id, ack: 0, ...answer });
      const job = await show();
      assert.deepEqual([job.state, job.ready_ms], [state, (await t.ask(`msg inspect ${id}`)).ready_ms]);
      await t.json(`msg promote named ${id}`);
    }
    await client.message();
    await client.ask({ id, ack: 1 });
    assert.deepEqual(summary(await show()), ["acked", attempts, "pod-2", error]);
  }
  const [id] = await t.publish("named", [{ body: "x", jobid: "silent" }]);
  await client.message();
  await client.ask({ id, ack: 0, ...snooze });
  await t.json(`msg promote named ${id}`);
  await client.message();
  await client.ask({ id, ack: 0 });
  assert.deepEqual(summary(await t.json("job show named silent")), ["dead", 1, "pod-2", undefined]);
  await t.refused(4, /no pending job 'other' .* reach back to \d{4}-/, "job show named other");
  await client.drop();
});

test("SQS and AMQP consumers are named", async () => {
  const headers = { "user-agent": "sdk/1 app/mailer" };
  const sqs = (action, more) =>
    HttpConnection.once(
      node().sqs,
      sqsRequest(t.cluster.info.access_key, action, { QueueUrl: "http://localhost/0/jobs", ...more }, { headers }),
    );
  const ids = await t.publish("jobs", [{ body: "a" }, { body: "b" }]);
  const [{ ReceiptHandle }] = JSON.parse((await sqs("ReceiveMessage")).text).Messages;
  await sqs("DeleteMessage", { ReceiptHandle });
  assert.deepEqual(summary(await history("jobs", ids[0])), ["acked", 1, "mailer", undefined]);
  const connection = await Connection.open(node().amqp, { container_id: "billing" });
  await connection.receiver("jobs", { autoaccept: true, credit_window: 1 });
  await until(async () => (await history("jobs", ids[1])).consumer === "billing");
  await connection.close();
});

test("the list is filtered and limited, and an unknown id gets the horizon", async () => {
  const names = async (...more) => (await outcomes("jobs", ...more)).map((o) => o.outcome).join();
  assert.equal(await names("--count", "3"), "acked,acked,dead");
  assert.equal(await names("--outcome", "dead"), "dead");
  await t.refused(2, /'done' is not an outcome: .*acked/, "msg outcomes jobs --outcome done");
  const horizon = new Date((await t.json("msg outcomes jobs")).horizon_ms).toISOString();
  await t.refused(4, RegExp(`reach back to ${horizon}`), "msg history jobs 01900000-0000-7000-8000-000000000000");
});

test("outcomes survive a failover, and a backup and restore", async () => {
  const all = () => Promise.all(["jobs", "routed", "lossy", "named"].map((queue) => t.json(`msg outcomes ${queue}`)));
  const expected = await all();
  await t.failOver();
  assert.deepEqual(await all(), expected);
  const file = join(t.cluster.dir, "backup");
  await t.json("backup", file);
  await t.json("queue restore jobs --as copy", file);
  assert.deepEqual(await t.json("msg outcomes copy"), { ...expected[0], queue: "copy" });
});
