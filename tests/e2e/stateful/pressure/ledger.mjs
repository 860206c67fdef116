// Checks that each message that has entered a queue is still in it, or is counted as removed.
import assert from "node:assert/strict";
import { join } from "node:path";
import { allRows } from "../../lib/control.mjs";
import { Cluster } from "../../lib/harness.mjs";
import { Failure, mustSucceed } from "../nodes.mjs";
import { attempt } from "./tenant.mjs";

function checkBalance({ queue, messages, ledger }) {
  const { entered, ...removed } = ledger;
  if (entered === Object.values(removed).reduce((sum, count) => sum + count, messages)) return;
  throw new Failure(`The queue ${queue} holds ${messages} messages, but its ledger is ${JSON.stringify(ledger)}.`);
}

/** Checks all queues, or only the named one if there are so many that their list has no ledgers. */
export async function checkLedgers(operator, name) {
  const queues = await attempt(allRows("queues", (after) => operator.admin("queue list", { after })));
  for (const queue of queues?.every((row) => row.ledger)
    ? queues
    : [await attempt(operator.admin("queue show", { name }))])
    if (queue) checkBalance(queue);
}

/**
 * Checks that routing and forwarding have neither lost nor repeated a message. The queues must be drained.
 *
 * Each of a flow's `queues` must have received between `confirmed` and `sent` messages. Each of its `sinks` must have
 * received exactly those that the queues have forwarded. Only a consumer or a purge may have removed any other message.
 */
export async function checkFlows(nodes, flows) {
  const check = async (name, min, max) => {
    const queue = await nodes.command(["queue", "show", name]);
    const { entered, acked, moved, deleted } = queue.ledger;
    if (entered >= min && entered <= max && entered === acked + moved + deleted + queue.messages) return moved;
    throw new Failure(
      `The queue ${name} should have received ${min} to ${max} messages and dropped none, but its ledger is ${JSON.stringify(queue.ledger)}.`,
    );
  };
  const totals = { confirmed: 0, copies: 0, forwarded: 0 };
  for (const { queues, sinks, confirmed, sent } of flows) {
    let moved = 0;
    for (const name of queues) moved += await check(name, confirmed, sent);
    for (const name of sinks) await check(name, moved, moved);
    if (sinks.length === 0 && moved > 0)
      throw new Failure(`${moved} messages have left ${queues} without a destination.`);
    totals.confirmed += confirmed;
    totals.copies += confirmed * queues.length;
    totals.forwarded += moved;
  }
  console.log(`Routed messages that are accounted for: ${JSON.stringify(totals)}`);
}

/** Takes the busiest of the named queues through a backup, a restore and a move. The queues must be idle. */
export async function checkLedgerIsCarried(nodes, names) {
  const show = (name) => nodes.command(["queue", "show", name]);
  // A queue that has a topic or a dead-letter queue cannot move alone.
  const movable = (await Promise.all(names.map(show))).filter(
    (queue) => !queue.bindings?.length && !queue.settings["dead-letter-queue"],
  );
  const [{ queue, ledger }] = movable.sort((a, b) => b.ledger.entered - a.ledger.entered);
  const [file, socket] = [join(nodes.cluster.dir, "ledger-backup"), ["--socket", (await nodes.waitForLeader()).socket]];
  await mustSucceed(...socket, "backup", file, "--queue", queue);
  await mustSucceed(...socket, "queue", "restore", queue, file, "--as", "carried");
  assert.deepEqual((await show("carried")).ledger, ledger);
  await mustSucceed(...socket, "pub", "held", "--queue", "carried");
  const target = await Cluster.up({ nodes: 1 });
  try {
    process.env.XDG_CONFIG_HOME = join(target.dir, "config");
    await mustSucceed(
      "context",
      "set",
      "target",
      "--url",
      target.info.nodes[0].admin,
      "--ca",
      target.info.ca,
      "--key-file",
      join(target.dir, "access-key.json"),
    );
    await mustSucceed(
      ...socket,
      "queue",
      "move",
      "carried",
      "--to",
      "target",
      "--yes",
      "--drain",
      "0",
      "--work-dir",
      target.dir,
    );
    const moved = target.ctl(1, "queue", "show", "carried");
    assert.deepEqual(moved.ledger, { ...ledger, entered: ledger.entered + 1 });
    checkBalance(moved);
  } finally {
    target.down();
  }
}
