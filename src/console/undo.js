// Says in a question what the trash will keep, and undoes a purge or deletion from the toast that reports it.
import { ApiError, may, runCommand } from "./api.js";
import { queueExists, recreateQueue } from "./definitions.js";
import { HOUR, SECOND, count, route, sentence } from "./format.js";
import { withCommands } from "./parts.js";
import { showToast, watchFront } from "./screen.js";
import { runWithExpiryCheck } from "./transfer.js";

const POLL_INTERVAL = SECOND / 2;
const RETRY_DURATION = 24 * HOUR; // An Undo that has failed must outlast the outage.

export const DEAD_LETTERS_RETURN = "Dead letters return as waiting messages.";

/**
 * Returns the sentences that end the question about a purge or deletion.
 *
 * @param {{ restorable?: boolean, trash_note?: string, in_trash?: number }} dryRun
 * @returns {any[]}
 */
export function trashOutlook({ restorable, trash_note: note, in_trash: inTrash = 0 }) {
  return [
    inTrash > 0 && `This also deletes ${count(inTrash, "message")} in the trash. `,
    note ? withCommands(sentence(note)) : !restorable && "This cannot be undone.",
  ];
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
 * Restores the bins to their sources, and returns the text of the toast. A queue runs only one restore at a time.
 * Removes each bin from the array when its restore has ended.
 *
 * @param {string[]} bins
 * @returns {Promise<string>}
 */
async function restoreBins(bins) {
  let [restored, remaining] = [0, 0];
  while (bins.length > 0) {
    const task = await waitForEnd(await runWithExpiryCheck("trash/restore", { bin: bins[0] }));
    bins.shift();
    restored += task.moved;
    remaining += task.remaining ?? 0;
    if (task.state !== "finished")
      return `The restore has stopped after ${count(restored, "message")}. ${task.failure ?? ""} The rest are in the trash.`;
  }
  const rest = remaining > 0 ? ` The trash keeps ${count(remaining, "message")} that cannot return.` : "";
  return `Restored ${count(restored, "message")}.${rest}`;
}

/**
 * Throws if the bins have more than the purged messages. The purges of one minute share their bins.
 *
 * @param {string[]} bins
 * @param {number} purged
 */
async function requireOnlyPurge(bins, purged) {
  let held = 0;
  for (const bin of bins) held += (await runCommand("trash/restore", { bin, "dry-run": true })).moved;
  if (held > purged) throw new ApiError(409, "Undo would also restore the messages of another purge.");
}

/** @type {(bin: string) => Promise<boolean>} */
const binExists = (bin) =>
  runCommand("trash/restore", { bin, "dry-run": true }).then(
    () => true,
    (error) => (error.status === 404 ? false : Promise.reject(error)),
  );

/** @type {() => Promise<boolean>} */
const hasUnroutable = async () =>
  (await runCommand("trash/list", {})).bins.some((/** @type {{ source: string }} */ bin) =>
    bin.source.startsWith("topics/"),
  );

/**
 * Returns the function for the Undo button, or undefined if the key can undo nothing. `saved` is the result of
 * saveQueue() if the queue was deleted.
 *
 * @param {string} queue
 * @param {{ bins?: string[], purged?: number }} reply
 * @param {import("./definitions.js").SavedQueue | null} [saved]
 * @returns {(() => Promise<void>) | undefined}
 */
export function undoOf(queue, { bins = [], purged }, saved) {
  const mayRestore = bins.every((bin) => may(bin, "manage") && may(queue, "publish"));
  if (!mayRestore || (saved ? !may(queue, "admin") : bins.length === 0)) return undefined;
  const left = [...bins];
  let isRetry = false;
  let hasMissedBin = false;
  return async function undo() {
    const isStillThere = watchFront();
    showToast(`Restoring ${queue}. Keep this tab open until that has finished.`);
    const notes = [];
    try {
      const errors = saved ? await recreateQueue(saved) : [];
      if (errors.length > 0) notes.push(`Some bindings or settings of ${queue} may be missing.`, errors[0]);
      // A restore may have run although its reply was lost.
      if (isRetry && left.length > 0 && (await queueExists(queue)) && !(await binExists(left[0]))) {
        left.shift();
        hasMissedBin = true;
      }
      if (hasMissedBin)
        notes.push("Check its messages: either the earlier attempt has restored them, or their bin was deleted.");
      if (purged) await requireOnlyPurge(left, purged);
      if (isStillThere()) location.assign(route("queue", queue));
      notes.unshift(left.length > 0 ? await restoreBins(left) : `Restored ${queue}.`);
      if (saved && (await hasUnroutable()))
        notes.push("The Trash page has unroutable messages, which may have been sent to it meanwhile.");
    } catch (error) {
      if (!(error instanceof ApiError)) throw error;
      isRetry = true;
      // Only this page has the definitions of a deleted queue.
      if (error.isOutage)
        return showToast(`${error.message} ${queue} is not yet restored.`, { undo, undoDuration: RETRY_DURATION });
      notes.unshift(error.message, "The Trash page has the messages that were not restored.");
    }
    showToast(notes.join(" "));
  };
}
