import assert from "node:assert/strict";
import { test } from "node:test";
import { until } from "../../e2e/lib/harness.mjs";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("qpid-jms-topics");

test("Qpid JMS uses temporary destinations, topic subscribers and client ids, and leaves no queue behind", async () => {
  assert.equal(fixture.run(fixture.java("Topics", fixture.node.amqp)).at(-1), "passed");
  await until(
    () => (
      assert.deepEqual(
        fixture.ctl("queue", "list").queues.filter((q) => q.amqp_purpose),
        [],
      ),
      true
    ),
  );
});
