import assert from "node:assert/strict";
import { test } from "node:test";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("gocloud");

test("gocloud publishes in batches, and decodes both raw messages and SNS envelopes", async () => {
  const count = 25;
  const topic = fixture.createTopic("orders");
  const queues = [
    fixture.createSubscribedQueue("billing", topic),
    fixture.createSubscribedQueue("shipping", topic, { RawMessageDelivery: "true" }),
  ];
  const received = fixture.run(["./program", String(count), topic, ...queues]).map((line) => JSON.parse(line));

  for (const queue of queues) {
    const expected = Array.from({ length: count }, (_, i) => ({
      queue,
      body: Buffer.from(i % 3 === 0 ? [i, 0, 0xff] : `café "order" <${i}>`).toString("base64"),
      metadata: { index: String(i), kind: "Order Created" },
    }));
    assert.deepEqual(
      received.filter((message) => message.queue === queue).sort((a, b) => a.metadata.index - b.metadata.index),
      expected,
    );
  }
  await fixture.waitUntilEmpty("billing", "shipping");
});
