import assert from "node:assert/strict";
import { test } from "node:test";
import { AmqpFixture } from "../amqp.mjs";

const fixture = new AmqpFixture("camel");

test("InOut routes get their replies, and a transacted route rolls back its send when it fails", async (t) => {
  fixture.prepare();
  fixture.configure("Apache Camel");
  const application = fixture.start(t, fixture.java("example.Application", "tea", "poison", "milk"));
  for (const queue of ["temporary", "shared"]) {
    for (const item of ["tea", "milk"]) await application.waitFor(`${queue} queue: price of ${item}`);
  }
  await fixture.waitForQueue("shop.orders", { messages: 1, dead_letter: 1 });
  assert.deepEqual(await fixture.takeAll("shop.invoices"), ["milk", "tea"]);
  await application.stop();
  assert.equal(application.count("handling poison"), 5);
});
