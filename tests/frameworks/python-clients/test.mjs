import assert from "node:assert/strict";
import { test } from "node:test";
import { StackFixture } from "../stacks.mjs";

const fixture = new StackFixture("python-clients");
const sender = (program) => (job) => fixture.call(["venv/bin/python", program, job]);

test("Celery retries a task, and returns results while each node is down", async (t) => {
  fixture.paste("Celery", "python", "celery_config.py");
  const worker = fixture.start(t, ["venv/bin/celery", "-A", "with_celery", "worker", "-c", "1", "-l", "info"]);
  const send = async (job) => assert.deepEqual(await sender("with_celery.py")(job), [job.toUpperCase()]);
  await send("flaky");
  await assert.rejects(send("abandoned"), /TimeoutError/);
  await fixture.checkQuietLateReplies();
  await fixture.checkFailover(worker, "shop~celery", send);
  await worker.stop();
});

test("Dramatiq retries a job, and works while each node is down", async (t) => {
  fixture.paste("Dramatiq", "python", "dramatiq_config.py");
  const worker = fixture.start(t, ["venv/bin/dramatiq", "with_dramatiq", "--processes", "1"]);
  await sender("with_dramatiq.py")("flaky");
  await worker.waitFor("handled flaky");
  await fixture.checkFailover(worker, "shop~default", sender("with_dramatiq.py"));
  await worker.stop();
});

test("pika works while each node is down", async (t) => {
  fixture.paste("pika", "python", "pika_config.py");
  const worker = fixture.start(t, ["venv/bin/python", "with_pika.py"]);
  await fixture.checkFailover(worker, "shop~orders", sender("with_pika.py"));
});

test("boto3 works while each node is down", async (t) => {
  fixture.source();
  fixture.paste("boto3", "python", "boto3_config.py");
  const worker = fixture.start(t, ["venv/bin/python", "with_boto3.py"]);
  await fixture.checkFailover(worker, "shop-orders", sender("with_boto3.py"));
});
