// Tests that the messages of an undo go before the newer ones of an ordered queue.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { byKey, numbered, Topics } from "../lib/subscriptions.mjs";

let t;
before(async () => (t = await Topics.up(3)), { timeout: 120000 });
after(() => t?.cluster.down());

/** Deletes a queue, and returns the task of a slow undo. */
async function beginUndo(noun, name, rate) {
  const [bin] = (await t.json(`${noun} delete ${name} --yes`)).bins;
  return (await t.json(`trash restore --bin ${bin} --rate ${rate} --no-wait`)).task;
}

test("newer messages of a key wait for its restored ones, also across a failover", async () => {
  await t.json("queue create steps key-mode=ordered");
  await t.publish("steps", numbered(60));
  await beginUndo("queue", "steps", 10);
  await t.publish("steps", numbered(3, 60));
  await t.failOver();
  await t.publish("steps", numbered(3, 63));
  assert.deepEqual(byKey(await t.consume("steps", 66)), byKey(numbered(66)));
});

test("newer messages of a key wait for the restored lag of a subscription", async () => {
  const topic = await t.pair("reader", "key-mode=ordered");
  await t.publish(topic, numbered(3));
  const [bin] = (await t.json("subscription delete reader --yes")).bins;
  await t.publish(topic, numbered(18, 3));
  await t.json(`trash restore --bin ${bin} --rate 10 --no-wait`);
  await t.publish(topic, numbered(3, 21));
  assert.deepEqual(byKey(await t.consume("reader", 24)), byKey(numbered(24)));
});

test("a queue that is too small for its undo delivers again", async () => {
  await t.json("queue create small key-mode=ordered");
  await t.publish("small", numbered(30));
  await t.json("queue set small max-messages=10");
  await beginUndo("queue", "small", 1000);
  assert.deepEqual(byKey(await t.consume("small", 30)), byKey(numbered(30)));
});

test("a waiting consumer gets the restored messages when the undo is cancelled", async () => {
  await t.json("queue create slow key-mode=ordered");
  await t.publish("slow", numbered(600));
  const task = await beginUndo("queue", "slow", 1);
  const first = t.consume("slow", 1);
  await until(async () => (await t.show("slow")).messages > 0);
  await t.json(`task cancel ${task}`);
  assert.equal((await first)[0].body, "0");
});
