// Says in a question what the trash will keep, and undoes a purge or deletion from the toast that reports it.
import { ApiError, runCommand } from "./api.js";
import { h } from "./dom.js";
import { HOUR, SECOND, count, number, route, sentence } from "./format.js";
import { button, buttonRow, closeButton, withCommands } from "./parts.js";
import { dismissDialog, openDialog, showToast, watchFront } from "./screen.js";
import { runWithExpiryCheck, warningAlert } from "./transfer.js";

/** @typedef {{ kind: string, name: string, reason: string }} Part */
/** @typedef {{ created?: boolean, left_out?: Part[], left_out_count?: number }} Recreation */
/** @typedef {{ bins: string[], bin_count: number, messages: number }} Earlier */

const POLL_INTERVAL = SECOND / 2;
const RETRY_DURATION = 24 * HOUR; // An Undo that has failed must outlast the outage.

/**
 * Returns the sentences that end the question about a purge or deletion.
 *
 * @param {{ restorable?: boolean, trash_note?: string, in_trash?: number }} dryRun
 * @returns {any[]}
 */
export function trashOutlook({ restorable, trash_note: note, in_trash: inTrash = 0 }) {
  return [
    inTrash > 0 && `This includes ${count(inTrash, "message")} in the trash. `,
    note ? withCommands(sentence(note)) : !restorable && "This cannot be undone.",
  ];
}

/** @type {(reply: { purged: number, skipped?: number, in_trash?: number }) => number} */
export const purgedCount = ({ purged, skipped = 0, in_trash: inTrash = 0 }) => purged + skipped + inTrash;

/**
 * Returns the toast for the reply to a purge. It names the queue, because its Undo button outlasts the screen.
 *
 * @param {string} queue
 * @param {any} reply
 * @returns {{ text: string, undo?: () => Promise<void> }}
 */
export function purgeOutcome(queue, reply) {
  const { in_trash: inTrash, remaining_archived: lag } = reply;
  const where = inTrash > 0 ? `, including ${number(inTrash)} in the trash` : "";
  const rest = lag ? ` A lag of ${number(lag)} remains.` : "";
  return { text: `Deleted ${number(purgedCount(reply))} from ${queue}${where}.${rest}`, undo: undoOf(queue, reply) };
}

/** @type {(task: any) => Promise<any>} */
async function waitForEnd(task) {
  while (task.state === "running") {
    await new Promise((resume) => setTimeout(resume, POLL_INTERVAL));
    // A task continues after a failover.
    task = await runCommand("task/show", { id: task.task }).catch((error) =>
      error.isRejection ? Promise.reject(error) : task,
    );
  }
  return task;
}

/**
 * Returns the list of the parts of a definition that a restore leaves out, or false if there are none.
 *
 * @param {Recreation} reply
 * @returns {any}
 */
export function leftOutList({ left_out: parts = [], left_out_count: total = 0 }) {
  const rows = parts.map(({ kind, name, reason }) => h("li", `${kind} ${name}: ${reason}`));
  return total > 0 && h("ul", rows, total > parts.length && h("li", `and ${total - parts.length} more`));
}

/** @type {(name: string, reply: Recreation) => void} */
export function showLeftOut(name, reply) {
  if (!reply.left_out_count) return;
  openDialog({
    title: `The restore of ${name} has left out ${count(reply.left_out_count, "part")}`,
    view: () => [leftOutList(reply), buttonRow(closeButton("Close", { autofocus: true }))],
  });
}

/**
 * Asks whether the earlier bins of a queue should return too, because they would otherwise follow the newer messages.
 * Returns the requests that the user has chosen, or null.
 *
 * @param {string} queue
 * @param {Earlier} earlier
 * @param {object[]} requests
 * @returns {Promise<object[] | null>}
 */
async function chooseBins(queue, { bins, bin_count: total, messages }, requests) {
  const all = { queue, all: true };
  const { warning } = await runCommand("trash/restore", { ...all, "dry-run": true });
  const names = bins.join(", ") + (total > bins.length ? ` and ${total - bins.length} more` : "");
  return new Promise((answer) => {
    /** @type {(label: string, choice: object[]) => Element} */
    const choose = (label, choice) => button(label, () => (answer(choice), dismissDialog()));
    openDialog({
      title: `Also restore ${count(messages, "earlier message")} of ${queue}?`,
      view: () => [
        h("p", `They are in ${names}. If you restore them later, they follow the newer messages.`),
        warningAlert(warning),
        buttonRow(
          closeButton("Cancel", { autofocus: true }),
          choose("Undo only this", requests),
          choose("Restore all, oldest first", [{ ...all, yes: true }]),
        ),
      ],
      onclose: () => answer(null),
    });
  });
}

/**
 * Runs the restores, and returns the text of the toast. A queue runs only one restore at a time. Removes each request
 * from the array when its restore has ended.
 *
 * @param {string} queue
 * @param {object[]} requests
 * @param {() => void} started
 * @returns {Promise<string>}
 */
async function restore(queue, requests, started) {
  let [restored, remaining] = [0, 0];
  while (requests.length > 0) {
    const reply = await runWithExpiryCheck("trash/restore", requests[0]);
    started();
    const task = await waitForEnd(reply);
    requests.shift();
    showLeftOut(queue, reply);
    restored += task.moved;
    remaining += task.remaining ?? 0;
    if (task.state !== "finished") return describeRestore(queue, { ...task, moved: restored });
  }
  return describeRestore(queue, { state: "finished", moved: restored, remaining, created: true });
}

/** @type {(queue: string, task: any) => string} */
function describeRestore(queue, { state, moved, remaining, failure = "", created }) {
  if (state !== "finished")
    return `The restore has stopped after ${count(moved, "message")}. ${failure} The rest are in the trash.`;
  const rest = remaining > 0 ? ` The trash keeps ${count(remaining, "message")} that cannot return.` : "";
  return `Restored ${moved === 0 && created ? queue : count(moved, "message")}.${rest}`;
}

/**
 * Returns the toast for a restore that has started. Only its end tells the number of messages, so a second toast follows.
 *
 * @param {string} queue
 * @param {any} reply
 * @returns {string}
 */
export function followRestore(queue, reply) {
  if (reply.state !== "running") return describeRestore(queue, reply);
  waitForEnd(reply).then(
    (task) => showToast(describeRestore(queue, { ...task, created: reply.created })),
    () => {}, // The Trash page lists the task.
  );
  return `Restoring messages to ${queue}.`;
}

/**
 * Returns the function for the Undo button, or undefined if the reply to a purge or deletion names no bin.
 *
 * @param {string} queue
 * @param {{ bins?: string[], earlier?: Earlier }} reply
 * @param {string} [screen] The route of the restored object.
 * @returns {(() => Promise<void>) | undefined}
 */
export function undoOf(queue, { bins = [], earlier }, screen = route("queue", queue)) {
  if (bins.length === 0) return undefined;
  const own = bins.map((bin) => ({ bin }));
  /** @type {object[] | null} */
  let requests = earlier ? null : own;
  return async function undo() {
    try {
      requests ??= await chooseBins(queue, /** @type {Earlier} */ (earlier), own);
      if (!requests) return showToast("Nothing was restored.", { undo });
      const isStillThere = watchFront();
      showToast(`Restoring ${queue}.`);
      showToast(await restore(queue, requests, () => isStillThere() && location.assign(screen)));
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      if (error.isOutage)
        return showToast(`${error.message} ${queue} is not yet restored.`, { undo, undoDuration: RETRY_DURATION });
      showToast(`${error.message} The Trash page has what can still be restored.`);
    }
  };
}
