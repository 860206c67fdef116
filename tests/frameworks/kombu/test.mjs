import assert from "node:assert/strict";
import { appendFileSync, readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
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
