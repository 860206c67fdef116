import assert from "node:assert/strict";
import { test } from "node:test";
import { AmqpFixture } from "../amqp.mjs";

const fixture = new AmqpFixture("spring-amqp");

test("AmqpClient sends and receives, and AmqpListener methods accept, reject and reply", async (t) => {
  fixture.prepare();
  fixture.configure("Spring Boot's AMQP starter");
  // There are more orders than the 100 credits that a listener grants at first.
  const orders = Array.from({ length: 150 }, (_, number) => `order ${number}`);
  const application = fixture.start(t, fixture.java("example.Application", "poison", ...orders));
  await application.waitFor("received receipt for invoice for order 0");
  await fixture.waitForQueue("shop.orders", { messages: 1, dead_letter: 1 });
  await fixture.waitForQueue("shop.receipts", { messages: orders.length - 1 });
  await application.stop();
  assert.deepEqual(
    await fixture.takeAll("shop.receipts"),
    orders
      .slice(1)
      .map((order) => `receipt for invoice for ${order}`)
      .sort(),
  );
});
