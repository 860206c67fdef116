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
