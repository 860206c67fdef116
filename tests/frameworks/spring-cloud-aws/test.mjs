import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("spring-cloud-aws");

test("SqsListener methods receive what SnsTemplate publishes to a standard topic and a FIFO topic", async () => {
  const orders = fixture.createTopic("orders");
  fixture.createSubscribedQueue("billing", orders);
  fixture.createSubscribedQueue("shipping", orders, { RawMessageDelivery: "true" });
  fixture.createSubscribedQueue("ledger.fifo", fixture.createTopic("payments.fifo"), { RawMessageDelivery: "true" });
  const output = fixture.run(fixture.java("example.Application"));

  const received = (queue) => output.filter((line) => line.startsWith(`received ${queue} `));
  const expected = (queue, detail) => [0, 1, 2, 3, 4].map((id) => `received ${queue} ${id} tea ${detail}`);
  assert.deepEqual(received("billing").sort(), expected("billing", "created"));
  assert.deepEqual(received("shipping").sort(), expected("shipping", "high"));
  assert.deepEqual(received("ledger.fifo"), expected("ledger.fifo", "ada"));
  assert.deepEqual(
    output.filter((line) => / ERROR /.test(line)),
    [],
  );
  await fixture.waitUntilEmpty("billing", "shipping", "ledger.fifo");
});
