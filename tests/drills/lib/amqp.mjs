// The amqp drill. The clients follow the FAILOVER section of holdfast-amqp(7). A body identifies a publish, and a
// delivery tag identifies a stored message. One sender uses no deduplication ids, so its duplicates show that the kills
// interrupt transfers.
import { Cluster, sleep, until } from "../../e2e/lib/harness.mjs";
import { killLeader, stayConnected } from "./amqp_faults.mjs";

const KILLS = Number(process.argv[2]);
const AT_ONCE = 100; // Concurrent transfers per link.
const BETWEEN_KILLS = 2000; // In settled messages.
const BACKLOG = 3000; // Senders pause above this backlog.
const TIMEOUT_MS = 120000;
if (!Number.isInteger(KILLS) || KILLS < 1) {
  console.error("usage: amqp [KILLS]");
  process.exit(2);
}

const accepted = new Set(); // The bodies that the server accepted.
const tagOfBody = new Map(); // For every received message.
const settled = new Map(); // by tag: { deliveryCount, number }
const storedTwice = new Set();
const cameBack = [];
const errors = [];
let sentAgain = 0;
let isSending = true;

const cluster = await Cluster.up({ set: { "election-timeout-ms": 1000 } });
const { queue } = cluster.info;

function send(name, first) {
  const unconfirmed = new Set();
  let count = 0;
  async function transfer(sender, body) {
    unconfirmed.add(body);
    await sender.send({
      body,
      durable: name === "durable",
      message_annotations: name === "bare" ? {} : { "x-opt-dedup-id": body },
    });
    unconfirmed.delete(body);
    accepted.add(body);
  }
  return stayConnected(
    cluster,
    errors,
    first,
    () => isSending || unconfirmed.size > 0,
    async (connection) => {
      const sender = await connection.sender(queue);
      sentAgain += unconfirmed.size;
      await Promise.all([...unconfirmed].map((body) => transfer(sender, body)));
      await Promise.all(
        Array.from({ length: AT_ONCE }, async () => {
          while (isSending && !sender.error)
            await (accepted.size - tagOfBody.size > BACKLOG ? sleep(20) : transfer(sender, `${name} ${count++}`));
        }),
      );
    },
  );
}

/** settledBefore is the number of settled messages when the link was attached. An older link may still receive an
 * earlier delivery from a dead leader. */
async function consume(receiver, message, settledBefore) {
  const { body, delivery_count: deliveryCount } = message;
  const tag = message.delivery.tag.toString("hex");
  if (settled.get(tag)?.number < settledBefore || settled.get(tag)?.deliveryCount < deliveryCount) cameBack.push(body);
  if ((tagOfBody.get(body) ?? tag) !== tag) storedTwice.add(body);
  tagOfBody.set(body, tag);
  const isConfirmed = await receiver.settle(message).catch(() => false);
  if (isConfirmed && settled.has(tag)) cameBack.push(body);
  if (isConfirmed) settled.set(tag, { deliveryCount, number: settled.size });
}

function receive(first) {
  return stayConnected(
    cluster,
    errors,
    first,
    () => true,
    async (connection) => {
      const settledBefore = settled.size;
      const receiver = await connection.receiver(queue, { credit_window: AT_ONCE });
      for (;;) consume(receiver, await receiver.when("message", () => receiver.messages.shift()), settledBefore);
    },
  );
}

function progress() {
  const goal = settled.size + BETWEEN_KILLS;
  return until(() => settled.size >= goal, TIMEOUT_MS);
}

try {
  let isSent = false;
  Promise.all(["durable", "written", "bare"].map(send)).then(() => {
    isSent = true;
  });
  [0, 1, 2].forEach(receive);
  await progress();
  for (let kill = 1; kill <= KILLS; kill++) {
    await killLeader(cluster, kill, progress);
    await progress();
  }
  isSending = false;
  await until(() => isSent && cluster.ctl(1, "queue", "show", queue).messages === 0, TIMEOUT_MS, 200);
} catch (error) {
  errors.push(`the drill did not finish: ${error.stack}`);
} finally {
  cluster.down();
}

const faults = Object.entries({
  "nothing accepted is lost": [...accepted].filter((body) => !tagOfBody.has(body)),
  "every received message was published": [...tagOfBody.keys()].filter((body) => !accepted.has(body)),
  "nothing with a dedup id is stored twice": [...storedTwice].filter((body) => !body.startsWith("bare")),
  "no settled message is redelivered": cameBack,
  "clients see no error but the end of a connection": errors,
});
console.log(
  `${KILLS} kills; ${accepted.size} accepted, ${settled.size} settled, ${sentAgain} sent again, ${storedTwice.size} stored twice`,
);
for (const [check, found] of faults)
  console.log(
    found.length > 0 ? `FAIL ${check}: ${found.length}, as ${found.slice(0, 5).join("; ")}` : `ok   ${check}`,
  );
const failed = faults.filter(([, found]) => found.length > 0).length;
console.log(`${faults.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
