import assert from "node:assert/strict";
import { test } from "node:test";
import { StackFixture } from "../stacks.mjs";

const fixture = new StackFixture("node-clients");
const sender = (program) => (job) => fixture.call(["node", program, job]);

test("amqplib works while each node is down", async (t) => {
  fixture.paste("amqplib", "js", "amqplib_config.mjs");
  const worker = fixture.start(t, ["node", "with_amqplib.mjs"]);
  await fixture.checkFailover(worker, "shop~orders", sender("with_amqplib.mjs"));
});

test("NestJS handles events and requests while each node is down", async (t) => {
  fixture.paste("NestJS", "js", "nestjs_config.mjs");
  const worker = fixture.start(t, ["node", "with_nestjs.mjs"]);
  await fixture.checkFailover(worker, "shop~events", async (job) =>
    assert.deepEqual(await sender("with_nestjs.mjs")(job), [job.toUpperCase()]),
  );
});

test("sqs-consumer works while each node is down", async (t) => {
  fixture.source();
  fixture.paste("sqs-consumer", "js", "consumer.mjs");
  await sender("send_to_sqs.mjs")("early");
  const worker = fixture.start(t, ["node", "consumer.mjs"]);
  await fixture.checkFailover(worker, "shop-orders", sender("send_to_sqs.mjs"));
});
