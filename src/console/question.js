// Limits an action to the messages that its question has counted. See "A question fixes its messages" in
// holdfastctl(8).
import { ApiError, runCommand } from "./api.js";
import { closeDialog, watchFront } from "./screen.js";

/**
 * Counts the messages of a command with a dry run, and calls ask() to open the dialog about them. ask() receives the
 * reply, and a function that runs the command on those messages, with further fields. If the server finds the count
 * outdated, that function counts and asks again, with the server's cause, and then throws the server's error.
 * Nothing is asked if the user has meanwhile cancelled or gone elsewhere.
 *
 * @param {string} command
 * @param {object} fields
 * @param {(dryRun: any, answer: (more?: object) => Promise<any>, outdated?: string) => void} ask
 * @param {string} [outdated]
 * @returns {Promise<void>}
 */
export async function countAndAsk(command, fields, ask, outdated) {
  const isCountWanted = watchFront();
  const dryRun = await runCommand(command, { ...fields, "dry-run": true });
  if (!isCountWanted()) return;
  // Without the token, the command would also affect messages that the question has not counted.
  if (!dryRun.as_of) throw new ApiError(502, "the dry run has returned no as_of, so nothing was changed");

  async function answer(more = {}) {
    const isStillOpen = watchFront();
    try {
      return await runCommand(command, { ...fields, ...more, "as-of": dryRun.as_of });
    } catch (error) {
      if (error instanceof ApiError && error.outdated && isStillOpen())
        await countAndAsk(command, fields, ask, error.outdated);
      throw error;
    }
  }
  ask(dryRun, answer, outdated);
  closeDialog(); // ask() opens no dialog if there is nothing to do.
}
