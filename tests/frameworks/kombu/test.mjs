import assert from "node:assert/strict";
import { appendFileSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { runOne } from "../../e2e/lib/control.mjs";
import { program, root, until } from "../../e2e/lib/harness.mjs";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("kombu");

function subscribedQueues() {
  const [{ TopicArn }] = fixture.aws("sns", "list_topics").Topics;
  return fixture
    .aws("sns", "list_subscriptions_by_topic", { TopicArn })
    .Subscriptions.map(({ Endpoint }) => Endpoint.split(":").at(-1))
    .sort();
}

test("a fanout exchange delivers to every queue, also when the application starts a second time", async () => {
  const queues = ["archive", "mobile", "news"];
  for (let start = 0; start < 2; start++) {
    assert.deepEqual(
      fixture.run(["venv/bin/python", "fanout.py"]),
      queues.flatMap((queue) => [`${queue} first`, `${queue} second`]),
    );
    assert.deepEqual(subscribedQueues(), queues);
    await fixture.waitUntilEmpty(...queues);
  }
});

// The test follows the section "Connect over SQS" of docs/guides/celery.md.
test("a Celery worker connects over HTTPS if botocore's own CA bundle contains the cluster's CA", async (t) => {
  const [bundle] = fixture.run([
    "venv/bin/python",
    "-c",
    "from botocore.httpsession import get_cert_path; print(get_cert_path(True))",
  ]);
  assert.ok(bundle.startsWith(fixture.directory), `the test must not change ${bundle}`);
  const original = readFileSync(bundle);
  t.after(() => writeFileSync(bundle, original));
  appendFileSync(bundle, fixture.cluster.ca);

  const env = { BROKER: new URL(fixture.node.sqs_tls).host, AWS_CA_BUNDLE: fixture.cluster.info.ca };
  fixture.run(["venv/bin/python", "tasks.py"], env);
  const worker = fixture.start(t, ["venv/bin/celery", "--app", "tasks", "worker", "--concurrency=1"], env);
  await worker.waitFor("hello ada");
  await fixture.waitUntilEmpty("celery");
  await worker.stop();
});

/** Returns the code blocks in one language that directly follow a heading of a guide. */
function codeOf(guide, title, language) {
  const sections = readFileSync(`${root}/docs/guides/${guide}.md`, "utf8").split(/^##+ /m);
  const section = sections.find((text) => text.startsWith(`${title}\n`));
  return [...section.matchAll(/^```(\w+)\n(.*?)^```$/gms)]
    .flatMap(([, name, code]) => (name === language ? code : []))
    .join("");
}

function runRecipe(guide, title) {
  const tool = `holdfastctl() { "${program("ctl", "holdfastctl")}" --socket "${fixture.node.socket}" "$@"; }`;
  fixture.run(["sh", "-ec", `${tool}\n${codeOf(guide, title, "sh")}`]);
}

/** Starts a Celery worker, and waits until it consumes. Its queue can already exist from an earlier test. */
async function startWorker(t, app, env) {
  const command = ["venv/bin/celery", "--app", app, "worker", "--concurrency=1", "--loglevel=info"];
  const worker = fixture.start(t, command, env);
  await worker.waitFor(" ready.");
  return worker;
}

const sqsUrl = ({ sqs }) => sqs.replace("http:", "sqs:");
const amqpUrl = ({ amqp }) => amqp.replace("//", "//guest:guest@");

for (const [title, brokerUrl] of [
  ["Over SQS", sqsUrl],
  ["Over AMQP 0-9-1", amqpUrl],
])
  test(`${title}, a schedule replaces Celery beat, and each task has its own id and can be retried`, async (t) => {
    const env = { BROKER_URL: brokerUrl(fixture.node) };
    const worker = await startWorker(t, "beat", env);
    runRecipe("celery", title);
    fixture.ctl("schedule", "set", "sales-report", "--every", "1s");
    const ids = () =>
      new Set(worker.lines().flatMap((line) => /report sales 8 ([0-9a-f-]{36})$/.exec(line)?.[1] ?? []));
    await until(() => (assert.ok(ids().size >= 2, worker.lines().join("\n")), true), 60000);
    fixture.ctl("schedule", "delete", "sales-report");
    await worker.stop();
    fixture.ctl("queue", "delete", "celery", "--yes");
  });

for (const [title, brokerUrl] of [
  ["Over SQS", sqsUrl],
  ["Over AMQP 0-9-1", amqpUrl],
])
  test(`${title}, a finished task and its retry are found by the task's id, also after a failover`, async (t) => {
    const env = { BROKER_URL: brokerUrl(fixture.node) };
    const worker = await startWorker(t, "beat", env);
    const [id] = fixture.run(["venv/bin/python", "-c", "import beat; print(beat.report.delay('sales', 7).id)"], env);
    await worker.waitFor(`report sales 8 ${id}`);
    await fixture.waitUntilEmpty("celery");
    await worker.stop();
    const steps = () => fixture.ctl("msg", "history", id).outcomes.map(({ queue, outcome }) => `${queue} ${outcome}`);
    assert.deepEqual(steps(), ["celery acked", "celery acked"]);
    const old = await fixture.cluster.waitLeader();
    await fixture.cluster.command("kill", String(old));
    await fixture.cluster.waitLeader(old);
    await fixture.cluster.command("start", String(old));
    assert.deepEqual(await until(steps), ["celery acked", "celery acked"]);
    fixture.ctl("queue", "delete", "celery", "--yes");
  });

const TASKS = 12;
const outcomes = () =>
  fixture.ctl("msg", "outcomes", "celery", "--count", "100").outcomes.map(({ outcome }) => outcome);
const inspect = () => runOne(fixture.node.socket, ["queue", "inspect", "celery"]);
const hasFailureRate = async () => (await inspect()).history.failed_percent.some(Boolean);

/** Starts a worker of failing.py, and waits for its queue. The result can also send the tasks, and end their failures. */
async function startFailingWorker(t, brokerUrl, settings) {
  const env = { BROKER_URL: brokerUrl(fixture.node), SETTINGS: settings, FIXED: `${fixture.cluster.dir}/fixed` };
  const worker = await startWorker(t, "failing", env);
  t.after(() => {
    rmSync(env.FIXED, { force: true });
    for (const { queue } of fixture.ctl("queue", "list", "--prefix", "celery").queues)
      fixture.ctl("queue", "delete", queue, "--yes");
  });
  return {
    ...worker,
    send: () => fixture.run(["venv/bin/python", "failing.py"], env),
    fix: () => writeFileSync(env.FIXED, ""),
  };
}

for (const [name, settings] of [
  ["the default settings", ""],
  ["only task_acks_late", "app.conf.task_acks_late = True"],
])
  test(`with ${name}, failed tasks and their retries count as successes`, async (t) => {
    const worker = await startFailingWorker(t, amqpUrl, settings);
    runRecipe("celery", "In the queue, over AMQP 0-9-1");
    worker.send();
    await until(() => worker.lines().filter((line) => line.includes("raised unexpected")).length === TASKS, 60000);
    await fixture.waitUntilEmpty("celery");
    assert.deepEqual(outcomes(), Array(2 * TASKS).fill("acked"));
    assert.equal(await hasFailureRate(), false);
    await worker.stop();
  });

for (const [title, brokerUrl, holder] of [
  ["In the queue, over AMQP 0-9-1", amqpUrl, "celery"],
  ["In a dead-letter queue, over SQS", sqsUrl, "celery-failed"],
  ["Behind a dead-letter exchange, over AMQP 0-9-1", amqpUrl, "celery-failed"],
])
  test(`${title}, failed tasks are counted and kept, and run again after a redrive`, async (t) => {
    const settings = codeOf("celery", "Keep failed tasks", "python") + codeOf("celery", title, "python");
    const worker = await startFailingWorker(t, brokerUrl, settings);
    runRecipe("celery", title);
    worker.send();
    await until(() => outcomes().filter((outcome) => outcome !== "acked").length >= TASKS, 120000);
    await until(() => fixture.ctl("queue", "show", holder).messages >= TASKS);
    await until(hasFailureRate);
    worker.fix();
    runRecipe("celery", "Run failed tasks again");
    for (let number = 0; number < TASKS; number++) await worker.waitFor(`charged ${number}\n`);
    await fixture.waitUntilEmpty("celery", holder);
    await worker.stop();
  });
