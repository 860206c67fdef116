import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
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

// The test follows the section "Celery" of docs/guides/sqs.md.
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

/** Runs the commands in a section of docs/guides/celery-beat.md. */
function runRecipe(title) {
  const sections = readFileSync(`${root}/docs/guides/celery-beat.md`, "utf8").split(/^## /m);
  const [, commands] = /^```sh\n(.*?)^```$/ms.exec(sections.find((text) => text.startsWith(`${title}\n`)));
  const tool = `holdfastctl() { "${program("ctl", "holdfastctl")}" --socket "${fixture.node.socket}" "$@"; }`;
  fixture.run(["sh", "-ec", `${tool}\n${commands}`]);
}

for (const [title, brokerUrl] of [
  ["Over SQS", ({ sqs }) => sqs.replace("http:", "sqs:")],
  ["Over AMQP 0-9-1", ({ amqp }) => amqp.replace("//", "//guest:guest@")],
])
  test(`${title}, a schedule replaces Celery beat, and each task has its own id and can be retried`, async (t) => {
    const env = { BROKER_URL: brokerUrl(fixture.node) };
    const worker = fixture.start(t, ["venv/bin/celery", "--app", "beat", "worker", "--concurrency=1"], env);
    await until(() => fixture.ctl("queue", "show", "celery"), 60000);
    runRecipe(title);
    fixture.ctl("schedule", "set", "sales-report", "--every", "1s");
    const ids = () =>
      new Set(worker.lines().flatMap((line) => /report sales 8 ([0-9a-f-]{36})$/.exec(line)?.[1] ?? []));
    await until(() => (assert.ok(ids().size >= 2, worker.lines().join("\n")), true), 60000);
    fixture.ctl("schedule", "delete", "sales-report");
    await worker.stop();
    fixture.ctl("queue", "delete", "celery", "--yes");
  });
