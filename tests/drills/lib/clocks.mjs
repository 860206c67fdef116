// The clocks drill. Clocks that are set forward simulate an outage of eight hours.
import assert from "node:assert/strict";
import { Api } from "../../e2e/lib/api.mjs";
import { skip, startWithClock } from "../../e2e/lib/clocks.mjs";
import { Cluster, sleep } from "../../e2e/lib/harness.mjs";

const OUTAGE_SECS = 8 * 3600;
const DELAY_SECS = 25;
const CORRECTION_MS = 8000; // A leader that corrects cluster time does so within this time.
const TOLERANCE_MS = 250;
if (skip) {
  console.log(`skipped: ${skip}`);
  process.exit(77);
}

async function restartWith(cluster, wrongSecs) {
  cluster.ctl(1, "queue", "set", "demo", "retention-secs=3600");
  const key = cluster.ctl(1, "key", "create", "rotated", "--allow", "*:inspect");
  for (const id of [1, 2, 3]) await cluster.command("kill", String(id));
  startWithClock(cluster, 1, OUTAGE_SECS);
  startWithClock(cluster, 2, OUTAGE_SECS + wrongSecs);
  await cluster.waitLeader();
  cluster.ctl(1, "key", "rotate", "rotated", "--keep", "3600", "--yes");
  const publisher = await cluster.publisher();
  const began = performance.now();
  const { id } = await publisher.ask({ body: "delayed", delay: DELAY_SECS, durability: 2 });
  await publisher.drop();

  startWithClock(cluster, 3, OUTAGE_SECS);
  const subscriber = await cluster.subscriber(1, { node: 2 });
  const arrival = subscriber.message(4000 * DELAY_SECS).then((message) => [message, performance.now() - began]);
  await sleep(CORRECTION_MS);
  await cluster.command("kill", (await cluster.waitLeader()) === 1 ? "1" : "2");
  const [message, elapsedMs] = await arrival;
  await subscriber.drop();
  console.log(`With a clock error of ${wrongSecs} s, a delay of ${DELAY_SECS} s took ${Math.round(elapsedMs)} ms.`);
  assert.equal(message.id, id);
  assert.ok(elapsedMs > 1000 * DELAY_SECS - TOLERANCE_MS, "The delay ended early.");
  await new Api(cluster, 3, key).ok("key/self"); // The old secret is still valid.
}

for (const wrongSecs of [-OUTAGE_SECS, OUTAGE_SECS]) {
  const cluster = await Cluster.up();
  try {
    await restartWith(cluster, wrongSecs);
  } finally {
    await cluster.down();
  }
}
console.log("2 passed, 0 failed");
