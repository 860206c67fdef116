// Implements the drill ../search, whose first comment describes it.
import * as amqp from "../../e2e/amqp091/support.mjs";
import { Api } from "../../e2e/lib/api.mjs";
import { Cluster } from "../../e2e/lib/harness.mjs";

const QUEUES = 1000;
const PER_QUEUE = process.env.DRILL_SHORT ? 100 : 1000;
const FIRST_RESULT_MS_MAX = 2000;
const verdicts = [];

/** @type {(isGood: boolean, what: string) => void} */
function report(isGood, what) {
  verdicts.push(isGood);
  console.log(`${isGood ? "ok" : "FAILED"}: ${what}`);
}

/** @type {(cluster: Cluster) => Promise<void>} */
async function fill(cluster) {
  const channel = await amqp.openChannel(await amqp.connect(cluster.info.nodes[0].amqp));
  for (let n = 0; n < QUEUES; n++) {
    const { queue } = await channel.assertQueue(`orders-${String(n).padStart(4, "0")}`);
    for (let i = 0; i < PER_QUEUE; i++) {
      const body = Buffer.from(JSON.stringify({ customer: `<${n}/${i}>`, items: "x".repeat(80) }));
      channel.sendToQueue(queue, body, { persistent: true, messageId: `order-${n}-${i}` });
    }
    await channel.waitForConfirms();
  }
}

/** @type {(api: Api, text: string, expected: number) => Promise<void>} */
async function measure(api, text, expected) {
  const began = performance.now();
  let [found, scanned, requests, firstMs, after] = [0, 0, 0];
  do {
    const page = await api.ok("msg/find", { text, after });
    [found, scanned, after] = [found + page.messages.length, scanned + page.scanned, page.next];
    requests++;
    if (found > 0) firstMs ??= Math.round(performance.now() - began);
  } while (after);
  const totalMs = Math.round(performance.now() - began);
  report(
    found === expected && scanned === QUEUES * PER_QUEUE,
    `'${text}' has ${found} matches among ${scanned} messages, after ${totalMs} ms and ${requests} requests`,
  );
  if (expected > 0) report(firstMs <= FIRST_RESULT_MS_MAX, `its first result took ${firstMs} ms`);
}

const cluster = await Cluster.up({ set: { "election-timeout-ms": 1000 } });
try {
  await fill(cluster);
  const api = new Api(cluster, ((await cluster.waitLeader()) % 3) + 1);
  const { term } = await api.ok("cluster/leader");
  for (const n of [0, QUEUES / 2, QUEUES - 1]) await measure(api, `<${n}/${PER_QUEUE - 1}>`, 1);
  await Promise.all([1, 2, 3].map((id) => measure(api.at(id), "nowhere", 0)));
  report((await api.ok("cluster/leader")).term === term, "there was no election");
} catch (error) {
  report(false, error.stack);
} finally {
  await amqp.closeAll();
  cluster.down();
}
const failed = verdicts.filter((isGood) => !isGood).length;
console.log(`${verdicts.length - failed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
