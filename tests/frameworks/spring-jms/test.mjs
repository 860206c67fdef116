import assert from "node:assert/strict";
import { test } from "node:test";
import { AmqpFixture } from "../amqp.mjs";

const fixture = new AmqpFixture("spring-jms");
const invoicesFor = (orders) => orders.map((order) => `invoice for ${order}`).sort();

test("a JmsListener answers what JmsTemplate sends, and a failing order becomes a dead letter", async (t) => {
  fixture.prepare();
  fixture.configure("Spring Boot with JMS");
  const application = fixture.start(t, fixture.java("example.Application", "tea", "poison", "milk"));
  await application.waitFor("handling milk");
  await fixture.waitForQueue("shop.orders", { messages: 1, dead_letter: 1 });
  await application.stop();
  assert.deepEqual(await fixture.takeAll("shop.invoices"), invoicesFor(["tea", "milk"]));
  assert.equal(application.count("handling poison"), 5);
});

test("each order gets exactly one invoice while the leader and the listener's own node are killed", async (t) => {
  const { cluster } = fixture;
  const orders = Array.from({ length: 1200 }, (_, number) => `order ${number}`);
  await fixture.send("shop.orders", orders);
  const application = fixture.start(t, fixture.java("example.Application"));
  // The listener connects to fixture.node, which is a follower at first.
  for (const [victim, order] of [
    [cluster.leader(), 20],
    [fixture.node.id, 400],
  ]) {
    await application.waitFor(`handling order ${order}\n`);
    await cluster.command("kill", String(victim));
    await cluster.waitLeader(victim);
    await cluster.command("start", String(victim));
  }
  await fixture.waitForQueue("shop.orders", { messages: 1, dead_letter: 1 });
  await application.stop();
  assert.deepEqual(await fixture.takeAll("shop.invoices"), invoicesFor(orders));
});
