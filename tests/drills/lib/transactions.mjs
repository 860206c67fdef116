// The transactions drill. Three clients receive numbered messages and send a copy of each to a second queue, in
// transactions of varying size. They use no deduplication ids and resend nothing after a reconnect. Each copy has the
// number of its transaction, so the drill can compare what a client was told with what took effect.
import { Connection } from "../../e2e/lib/amqp.mjs";
import { Cluster, sleep, until } from "../../e2e/lib/harness.mjs";
import { killLeader, stayConnected } from "./amqp_faults.mjs";

const [MESSAGES, KILLS] = process.argv.slice(2).map(Number);
const MAX_SIZE = 40; // The maximum number of messages that one transaction moves.
const ROLLBACK_EVERY = 25;
const PAUSE_MS = 200; // While the next kill is overdue, the clients pause so that the messages last for all kills.
const TIMEOUT_MS = 120000;
if (![MESSAGES, KILLS].every((n) => Number.isInteger(n) && n > 0)) {
  console.error("usage: transactions [MESSAGES [KILLS]]");
  process.exit(2);
}

const transactions = []; // { size, told, waitedMs }, where told is "committed", "rolled back" or "nothing".
const copies = []; // The bodies in the second queue, as [message number, transaction number].
const errors = [];
let moved = 0; // The number of messages whose commit was confirmed.
let kills = 0;
let isMoving = true;

const cluster = await Cluster.up({ set: { "election-timeout-ms": 1000 } });
const show = (queue) => cluster.ctl(1, "queue", "show", queue);
const nextKill = () => (MESSAGES * (kills + 1)) / (KILLS + 1); // In moved messages.

async function fill() {
  const connection = await Connection.open(cluster.info.nodes[0].amqp);
  const [sender, coordinator] = await Promise.all([connection.senderTo("from"), connection.coordinator()]);
  for (let number = 0; number < MESSAGES;) {
    const transaction = await coordinator.declare();
    for (const end = Math.min(number + 1000, MESSAGES); number < end; number++)
      transaction.send(sender, { body: number, durable: true });
    await transaction.commit();
  }
  await connection.close();
}

async function moveSome(coordinator, receiver, sender) {
  if (receiver.error) throw receiver.error;
  if (receiver.messages.length === 0) return sleep(5);
  if (moved > nextKill() + MESSAGES / (KILLS + 1) / 2) await sleep(PAUSE_MS);
  const transaction = await coordinator.declare();
  const number = transactions.length;
  const messages = receiver.messages.splice(0, 1 + ((number * 7) % MAX_SIZE));
  const record = { size: messages.length, told: number % ROLLBACK_EVERY === 0 ? "rolled back" : "nothing" };
  transactions.push(record);
  for (const message of messages) {
    transaction.accept(message);
    transaction.send(sender, { body: [message.body, number], durable: true });
  }
  if (record.told === "rolled back") return transaction.rollBack();
  const startedMs = Date.now();
  await transaction.commit();
  Object.assign(record, { told: "committed", waitedMs: Date.now() - startedMs });
  moved += messages.length;
}

function move(first) {
  return stayConnected(
    cluster,
    errors,
    first,
    () => isMoving,
    async (connection) => {
      const coordinator = await connection.coordinator();
      const receiver = await connection.receiver("from", { source: "from" });
      const sender = await connection.senderTo("to");
      while (isMoving) {
        const granted = 2 * MAX_SIZE - receiver.messages.length - receiver.rhea.credit;
        if (granted > 0) receiver.rhea.add_credit(granted);
        await moveSome(coordinator, receiver, sender);
      }
    },
  );
}

/** Waits until `goal` messages have been moved. Unconfirmed commits count too, because they may have taken effect. */
function reach(goal) {
  const unconfirmed = () => transactions.reduce((sum, t) => sum + (t.told === "nothing" ? t.size : 0), 0);
  return until(() => moved + unconfirmed() >= Math.min(goal, MESSAGES), TIMEOUT_MS);
}

async function readCopies() {
  const { messages } = show("to");
  const connection = await Connection.open(cluster.info.nodes[0].amqp);
  const receiver = await connection.receiver("to", { source: "to", credit_window: 1000, autoaccept: true });
  while (copies.length < messages) {
    await receiver.when("message", () => receiver.messages.length > 0);
    copies.push(...receiver.messages.splice(0).map((m) => m.body));
  }
  await connection.close();
}

let movedAtLastKill;
try {
  await fill();
  [0, 1, 2].forEach(move);
  for (; kills < KILLS; kills++) {
    await reach(nextKill());
    movedAtLastKill = moved;
    await killLeader(cluster, kills, () => reach(moved + 4 * MAX_SIZE));
  }
  await until(() => show("from").messages === 0, TIMEOUT_MS, 200);
  isMoving = false;
  await readCopies();
} catch (error) {
  errors.push(`the drill did not finish: ${error.stack}`);
} finally {
  cluster.down();
}

const arrivals = new Uint32Array(MESSAGES);
const stored = new Uint32Array(transactions.length);
for (const [message, transaction] of copies) {
  arrivals[message]++;
  stored[transaction]++;
}
const where = (list, test) => [...list.keys()].filter((i) => test(list[i], i));
const faults = Object.entries({
  "every message arrives": where(arrivals, (count) => count === 0),
  "no message arrives twice": where(arrivals, (count) => count > 1),
  "no transaction is partly applied": where(transactions, (t, i) => stored[i] !== 0 && stored[i] !== t.size),
  "every confirmed commit takes effect": where(transactions, (t, i) => t.told === "committed" && stored[i] !== t.size),
  "no rollback takes effect": where(transactions, (t, i) => t.told === "rolled back" && stored[i] !== 0),
  "clients see no error but the end of a connection": errors,
  "messages remain to be moved at the last kill": movedAtLastKill < MESSAGES ? [] : [movedAtLastKill],
});
const count = (test) => where(transactions, test).length;
console.log(
  `${kills} kills; ${copies.length} messages arrived; ${count((t) => t.told === "committed")} commits confirmed, the slowest after ${transactions.reduce((max, t) => Math.max(max, t.waitedMs ?? 0), 0)} ms; ` +
    `${count((t) => t.told === "rolled back")} rollbacks; ${count((t) => t.told === "nothing")} commits lost their connection, and ${count((t, i) => t.told === "nothing" && stored[i] > 0)} of them took effect`,
);
for (const [check, found] of faults)
  console.log(
    found.length > 0 ? `FAIL ${check}: ${found.length}, as ${found.slice(0, 5).join("; ")}` : `ok   ${check}`,
  );
const failed = faults.filter(([, found]) => found.length > 0).length;
console.log(`${faults.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
