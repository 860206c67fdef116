import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("dramatiq");

function tagsOf(queue) {
  const { QueueUrl } = fixture.aws("sqs", "get_queue_url", { QueueName: queue });
  return fixture.aws("sqs", "list_queue_tags", { QueueUrl }).Tags;
}

test("Dramatiq tags its queues, runs jobs, and moves a failed job to its dead-letter queue", async (t) => {
  // The sender passes the tags to CreateQueue. The worker finds the queues and calls TagQueue.
  fixture.run(["venv/bin/python", "tasks.py"], { TEAM: "sales" });
  assert.deepEqual(tagsOf("shop_default"), { team: "sales" });
  const worker = fixture.start(t, ["venv/bin/dramatiq", "tasks", "--processes", "1"], { TEAM: "billing" });
  await worker.waitFor("1/2 is 0.5");
  await worker.waitFor("1/4 is 0.25");
  await fixture.waitUntilEmpty("shop_default");
  await worker.stop();

  assert.deepEqual([tagsOf("shop_default"), tagsOf("shop_default_dlq")], [{ team: "billing" }, { team: "billing" }]);
  assert.equal(fixture.ctl("queue", "show", "shop_default_dlq").messages, 1);
});
