// The dialogs of the actions that put messages into a queue. They confirm a redrive or a move after its dry run, choose
// a move's destination, and warn that a time to live may delete the messages.
import { ApiError, may, runCommand } from "./api.js";
import { connection } from "./connection.js";
import { h } from "./dom.js";
import { count, number, sentence, splitHost } from "./format.js";
import { hostOfTyped } from "./hosts.js";
import { originalName } from "./names.js";
import { button, buttonRow, closeButton, field, form, mainButton, queueLink } from "./parts.js";
import { countAndAsk } from "./question.js";
import { action, closeDialog, dismissDialog, openDialog, showToast } from "./screen.js";

const TRIAL_COUNT = 10;
const CODE_MAY_EXPIRE = 629; // FAILURE_MAY_EXPIRE in src/rpc/error.h

export const warningAlert = (warning) => warning && h("p.error", sentence(`Warning: ${warning}`));

/**
 * Runs a command that has had no dry run. If the server refuses it because a time to live may delete the messages, asks
 * the user and repeats it. Throws an ApiError if the user declines.
 */
export async function runWithExpiryCheck(command, fields) {
  try {
    return await runCommand(command, fields);
  } catch (error) {
    if (error.code !== CODE_MAY_EXPIRE) throw error;
  }
  const isAccepted = await new Promise((answer) => {
    function accept() {
      answer(true);
      dismissDialog();
    }
    openDialog({
      title: "The messages may expire",
      view: () => [
        h("p", "A time to live removes the messages that no consumer takes in time. Nothing has been changed yet."),
        buttonRow(closeButton("Cancel", { autofocus: true }), button("Continue anyway", accept, { class: "danger" })),
      ],
      onclose: () => answer(false),
    });
  });
  if (!isAccepted) throw new ApiError(409, "Nothing was changed.");
  return runCommand(command, { ...fields, yes: true });
}

/** Returns the condition of a filter that selects the messages which contain the text. */
export const matchFilter = (text) => `match=${text.replaceAll(",", ",,")}`;

/**
 * Opens the dialog that offers to transfer all `total` messages, or a trial. `effects` are list items, and details()
 * returns further elements. `warning` is the server's warning that the destination may delete the messages.
 * start(count, confirmation) runs the command with the fields of `confirmation`, and returns the text of the toast.
 */
export function confirmTransfer({ title, verb, total, effects, details, warning, start }) {
  const run = (howMany) =>
    action(async () => {
      const outcome = await start(howMany, warning ? { yes: true } : {});
      closeDialog();
      showToast(outcome);
    });
  openDialog({
    title,
    view: () => [
      warningAlert(warning),
      h("p", "No messages have been moved yet. If you continue:"),
      h(
        "ul",
        effects.filter(Boolean).map((effect) => h("li", effect)),
      ),
      details?.(),
      buttonRow(
        warning
          ? button(`${verb} ${number(total)} anyway`, run(total), { class: "danger" })
          : mainButton(`${verb} ${number(total)}`, run(total)),
        total > TRIAL_COUNT && button(`Try ${TRIAL_COUNT} first`, run(TRIAL_COUNT)),
        closeButton("Cancel", { autofocus: true }),
      ),
    ],
  });
}

function confirmMove({ queue, to, moved: total, remaining, warning }, answer) {
  const staying =
    remaining > 0 &&
    `${count(remaining, "message")} cannot move, because of durability 0, a pending job with the same id or corruption.`;
  if (total === 0) return showToast(staying || "There are no waiting, retrying or delayed messages to move.");
  confirmTransfer({
    title: `Move ${count(total, "message")} from ${queue} to ${to}?`,
    verb: "Move",
    total,
    warning,
    effects: [
      `${count(total, "message goes", "messages go")} to the end of ${to}, oldest first.`,
      staying,
      "Retrying and delayed messages keep their due times.",
      `Newer messages, in-flight messages and dead letters stay in ${queue}.`,
    ],
    async start(howMany, confirmation) {
      await answer({ count: howMany, ...confirmation });
      return `Moving up to ${count(howMany, "message")} to ${to}.`;
    },
  });
}

/**
 * Returns the field `to`, which suggests the queues in the virtual host of the queue or topic `own`. `attributes` are
 * those of the field, and `except` is a queue that is not suggested.
 */
export function destinationField(label, own, { except = "", ...attributes }) {
  const names = connection.overview.queues
    .filter((row) => row.queue !== except && !row.temporary && may(row.queue, "publish"))
    .filter((row) => splitHost(row.queue)[0] === splitHost(own)[0])
    .map((row) => originalName(row.queue));
  return [
    field(label, { name: "to", list: "destinations", required: true, autofocus: true, ...attributes }),
    h(
      "datalist",
      { id: "destinations" },
      names.sort().map((value) => h("option", { value })),
    ),
  ];
}

/**
 * Opens the dialog that moves a queue's messages, or only those that contain the text `match`. `holder` is the other
 * queue that has its dead letters, if there is one.
 */
export function openMoveDialog(queue, { match, holder }) {
  const filter = match && matchFilter(match);
  openDialog({
    title: `Move messages from ${queue}`,
    view: () =>
      form(
        "Count the messages",
        ({ to = "" }) => countAndAsk("msg/move", { queue, to, vhost: hostOfTyped(to, queue), filter }, confirmMove),
        h("p", "This moves the waiting, retrying and delayed messages", match && ` that contain "${match}"`, "."),
        holder && h("p", "To move the dead letters, go to ", queueLink(holder), "."),
        destinationField("Destination queue", queue, { except: queue }),
      ),
  });
}
