// The table of dead letters by reason, and the dialogs that confirm a redrive or a deletion. A group consists of the dead
// letters whose reasons are the same after the server has masked ids and numbers, as reported by "queue inspect". An
// undefined group means all dead letters. A group with an `origin` consists of forwarded dead letters, which an
// exchange has brought from that queue. The origin "*" stands for all queues.
import { runCommand, may } from "./api.js";
import { bar } from "./charts.js";
import { h } from "./dom.js";
import { ago, count, number } from "./format.js";
import { buttonRow, confirmAction, button, closeButton, mainButton, queueLink, section, table } from "./parts.js";
import { isRecent, isRedriving, taskList } from "./tasks.js";
import { action, closeDialog, openDialog, showToast } from "./screen.js";

const TRIAL_COUNT = 10;
const MAX_REDRIVE_COUNT = 1000; // the limit of "dlq redrive --count" with a dead-letter queue

const REASONS = {
  nack: "Rejected by a consumer",
  attempts: "Delivery or failure limit reached",
  moved: "Moved here by an administrator",
  damaged: "Corrupt on disk",
  expired: "Expired",
  maxlen: "Dropped by a length limit",
};

export const describeReason = (reason) => REASONS[reason] ?? "Unknown reason";

/** Returns the reason text that the consumer gave for a group or message, or a generic description if it gave none. */
export const reasonText = ({ reason, text }) => text || describeReason(reason);

const groupKey = ({ reason, text, origin }) => `${reason} ${text ?? origin ?? ""}`;

/** Returns the group of all forwarded dead letters from one origin. */
const allFrom = (origin) => ({ origin, filter: `origin=${origin}` });

const ORIGIN_COLUMN = {
  title: "Origin",
  kind: "name",
  cell: ({ origin, origin_gone }) =>
    origin_gone ? [origin, h("small", "This queue does not exist.")] : queueLink(origin),
};

function groupNote({ reason, text, example, retried, retried_ms }) {
  const retries =
    retried > 0 ? `${number(retried)} failed again after a redrive ${ago(retried_ms)}.` : "Not redriven yet.";
  return [
    example && example !== text && h("small", `For example: ${example}`),
    h("small", text && `${describeReason(reason)}. `, retries),
  ];
}

/** Returns the list items that say where redriven messages go, and when they are delivered. */
function destinationItems(queue, group, total, isTask) {
  const subject = count(total, "message goes", "messages go");
  const later = isTask && " Messages that are dead-lettered before you start are included.";
  if (group?.origin)
    return [
      h("li", `${subject} back to ${group.origin === "*" ? "the queue of origin" : group.origin}.`, later),
      h("li", "The original exchange and routing key are restored. No other queue gets a copy."),
    ];
  const hasConsumers = queue.consumers + queue.polls + queue.leases.count > 0;
  return [
    h(
      "li",
      `${subject} back to the queue`,
      queue.waiting > 0 && `, behind the ${number(queue.waiting)} that are waiting`,
      ".",
      later,
    ),
    h(
      "li",
      hasConsumers
        ? "Consumers receive them as capacity becomes available."
        : "No consumer is connected, so they will wait.",
    ),
  ];
}

function selectedReasons(queue, group, total) {
  const isWholeOrigin = group?.origin && !group.reason && !group.text;
  const ofOrigin = (row) => [row.origin, "*"].includes(group.origin) && !row.origin_gone;
  const note = (row) => row.reason && !row.origin && groupNote(row);
  return table({
    label: "Reasons",
    columns: [
      { title: "Reason", kind: "name", cell: (row) => [reasonText(row), note(row)] },
      isWholeOrigin && { title: "Origin", cell: (row) => row.origin },
      { title: "Count", kind: "n", cell: (row) => number(row === group ? total : row.count) },
    ],
    rows: isWholeOrigin ? (queue.forwarded?.top.filter(ofOrigin) ?? []) : group ? [group] : queue.reasons.top,
    key: groupKey,
  });
}

/** Explains the dead letters that a redrive or its dry run has skipped. Returns "" if there are none. */
function remainingText({ remaining = 0, remaining_in_flight: inFlight = 0, forwarded }) {
  const cause = forwarded ? "a missing origin, a missing permission" : "a pending job with the same id";
  const sentences = [
    remaining > inFlight &&
      `${count(remaining - inFlight, "dead letter")} cannot return, because of ${cause} or corruption.`,
    inFlight > 0 && `${count(inFlight, "dead letter is", "dead letters are")} in flight.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

function redriveDialog(queue, group, total, remainder) {
  // A large redrive runs as a task, which can be stopped.
  const isTask = total > MAX_REDRIVE_COUNT;
  const redrive = (howMany) =>
    action(async () => {
      const reply = await runCommand("dlq/redrive", { queue: queue.queue, filter: group?.filter, ...howMany });
      closeDialog();
      showToast(
        reply.state === "running"
          ? "The redrive has started. You can stop it at any time."
          : `${count(reply.redriven, "message is", "messages are")} back in ${reply.to ?? "the queue"}. ${reply.failure ?? remainingText(reply)}`.trim(),
      );
    });
  const view = () => [
    h("p", "No messages have been moved yet. If you continue:"),
    h(
      "ul",
      destinationItems(queue, group, total, isTask),
      remainder !== "" && h("li", remainder),
      h("li", "Delivery counts are reset. Messages that fail again are dead-lettered again."),
    ),
    selectedReasons(queue, group, total),
    !group && sampleNote(queue.reasons),
    buttonRow(
      mainButton(`Redrive ${number(total)}`, redrive(isTask ? { all: true } : { count: total })),
      total > TRIAL_COUNT && button(`Try ${TRIAL_COUNT} first`, redrive({ count: TRIAL_COUNT })),
      closeButton("Cancel", { autofocus: true }),
    ),
  ];
  return { title: `Redrive ${count(total, "dead letter")} ${group?.origin ? "from" : "of"} ${queue.queue}?`, view };
}

/** Returns a click handler that counts the dead letters with a dry run and then opens the redrive dialog. */
export function redriveHandler(name, group) {
  return action(async () => {
    const [queue, dryRun] = await Promise.all([
      runCommand("queue/inspect", { name }),
      runCommand("dlq/redrive", { queue: name, filter: group?.filter, all: true, "dry-run": true }),
    ]);
    const remainder = remainingText(dryRun);
    if (dryRun.redriven === 0) showToast(`No dead letters can be redriven. ${remainder}`.trim());
    else openDialog(redriveDialog(queue, group, dryRun.redriven, remainder));
  });
}

function deleteHandler(queue, group) {
  return action(async () => {
    const which = { queue, filter: group?.filter };
    const { purged: total } = await runCommand("dlq/purge", { ...which, "dry-run": true });
    if (total === 0) return showToast("There are no dead letters left.");
    confirmAction({
      title: `Delete ${count(total, "dead letter")} of ${queue}?`,
      text: [
        "This cannot be undone. ",
        group ? `Reason: ${reasonText(group)}` : "Dead letters with any reason are deleted.",
      ],
      verb: `Delete ${number(total)}`,
      async work() {
        // The count limits the deletion to the number on the button, even if more dead letters have arrived since.
        const { purged } = await runCommand("dlq/purge", { ...which, count: total });
        return `Deleted ${number(purged)}.`;
      },
    });
  });
}

/** Returns the buttons that act on the dead letters which contain the search text. group is optional. */
export function matchButtons(queue, match, group) {
  const filter = [`match=${match.replaceAll(",", ",,")}`, group?.filter].filter(Boolean).join(",");
  const matches = {
    filter,
    origin: group?.origin,
    text: `${group?.reason ? reasonText(group) : "Any"}, if the message contains "${match}"`,
  };
  return h(
    "p.quick",
    button("Redrive the matches", redriveHandler(queue, matches)),
    !group?.origin && button("Delete the matches", deleteHandler(queue, matches)),
  );
}

function sampleNote({ top, scanned, total }) {
  const others = scanned - top.reduce((sum, group) => sum + group.count, 0);
  if (others === 0 && scanned === total) return null;
  return h(
    "p.empty",
    scanned < total && `The counts cover ${number(scanned)} of the ${number(total)} dead letters. `,
    others > 0 && `${number(others)} more have other reasons.`,
  );
}

function reasonTable(queue, reasons, mayAct, showMessages) {
  function show(group) {
    closeDialog();
    showMessages(group);
  }
  const reasonCell = (group) => [
    h("button.link", { type: "button", onclick: () => show(group) }, reasonText(group)),
    groupNote(group),
  ];
  const buttons = (group) =>
    group.filter && [
      group.reason !== "damaged" &&
        button("Redrive", redriveHandler(queue, group), { "aria-label": `Redrive: ${reasonText(group)}` }),
      button("Delete", deleteHandler(queue, group), { "aria-label": `Delete: ${reasonText(group)}` }),
    ];
  return table({
    label: "Dead letters by reason",
    columns: [
      { title: "Reason", kind: "name", cell: reasonCell },
      { title: "Count", kind: "n", cell: (group) => number(group.count) },
      { title: "Share", kind: "part wide", cell: (group) => bar(group.count / reasons.scanned, "critical") },
      { title: "Last", kind: "n mid", cell: (group) => ago(group.last_ms) },
      mayAct && { kind: "do", cell: buttons },
    ],
    rows: reasons.top,
    key: groupKey,
  });
}

/** Returns the dead letters section. showMessages(group) must list the dead letters of the group. */
export function deadLetters({ queue, dead, reasons, tasks }, showMessages) {
  const mayAct = may(queue, "manage") && !isRedriving(tasks, queue);
  // "dlq groups" also reads the dead letters on disk, so it runs only on request.
  const showAllReasons = action(async () => {
    const all = await runCommand("dlq/groups", { queue });
    openDialog({
      title: `Dead letters of ${queue} by reason`,
      view: () => [
        reasonTable(queue, all, mayAct, showMessages),
        sampleNote(all),
        buttonRow(closeButton("Close", { autofocus: true })),
      ],
    });
  });
  const note = sampleNote(reasons);
  return section(
    "Dead letters",
    mayAct && [
      mainButton(`Redrive ${number(dead)}`, redriveHandler(queue)),
      button(`Delete ${number(dead)}`, deleteHandler(queue)),
    ],
    reasonTable(queue, reasons, mayAct, showMessages),
    note && [note, button("Show more reasons", showAllReasons)],
  );
}

/** Returns the group within which the matches among the waiting messages can be redriven, or null. */
export const forwardedGroup = (queue, group) => (queue.forwarded ? (group ?? allFrom("*")) : null);

/** Returns the section for the dead letters that an exchange has forwarded to this queue. */
export function heldDeadLetters({ queue, forwarded, tasks }, showMessages) {
  const mayAct = may(queue, "manage") && !isRedriving(tasks, queue);
  const mayReturn = (group) => !group.origin_gone && may(group.origin, "publish", "manage");
  const redrive = (group) =>
    mayReturn(group) &&
    button("Redrive", redriveHandler(queue, group), {
      "aria-label": `Redrive to ${group.origin}: ${reasonText(group)}`,
    });
  const reason = (group) => h("button.link", { type: "button", onclick: () => showMessages(group) }, reasonText(group));
  return section(
    "Dead letters of other queues",
    mayAct && forwarded.top.some(mayReturn) && mainButton("Redrive all", redriveHandler(queue, allFrom("*"))),
    h("p.intro", "A dead-letter exchange has forwarded these messages. A redrive returns each one to its origin."),
    table({
      label: "Dead letters by origin and reason",
      columns: [
        ORIGIN_COLUMN,
        { title: "Reason", kind: "name", cell: reason },
        { title: "Count", kind: "n", cell: (group) => number(group.count) },
        { title: "Last", kind: "n mid", cell: (group) => ago(group.last_ms) },
        mayAct && { kind: "do", cell: redrive },
      ],
      rows: forwarded.top,
      key: groupKey,
    }),
    sampleNote(forwarded),
  );
}

/** Returns the section that leads from a queue to the dead letters that its exchange has forwarded. */
export function forwardedDeadLetters({ queue, dead_letters_in: holders }) {
  const redrive = (holder) =>
    may(holder.queue, "manage") &&
    may(queue, "publish", "manage") &&
    button("Redrive", redriveHandler(holder.queue, allFrom(queue)), { "aria-label": `Redrive from ${holder.queue}` });
  return section(
    "Forwarded dead letters",
    null,
    table({
      label: "Queues with dead letters of this queue",
      columns: [
        { title: "Waiting in", kind: "name", cell: (holder) => queueLink(holder.queue) },
        { title: "Count", kind: "n", cell: (holder) => `${holder.exact ? "" : "at least "}${number(holder.count)}` },
        { kind: "do", cell: redrive },
      ],
      rows: holders,
      key: (holder) => holder.queue,
    }),
  );
}

function confirmMoveBack(target) {
  const start = action(async () => {
    await runCommand("msg/move", { queue: target.queue });
    closeDialog();
  });
  openDialog({
    title: `Redrive the waiting messages in ${target.queue}?`,
    view: () => [
      h("p", "Each message returns to its own source queue, which may differ from the queue on this page."),
      buttonRow(mainButton(`Redrive ${number(target.waiting)}`, start), closeButton("Cancel", { autofocus: true })),
    ],
  });
}

/**
 * Returns the section for a queue that has the dead-letter-queue setting. name is the dead-letter queue's name. target
 * is the "queue inspect" reply for it, and is falsy if the signed-in key cannot view that queue.
 */
export function deadLetterQueue(name, target) {
  const mayRedrive = target?.waiting > 0 && may(name, "manage") && !isRedriving(target.tasks, name);
  return section(
    "Dead-letter queue",
    mayRedrive && mainButton(`Redrive ${number(target.waiting)}`, () => confirmMoveBack(target)),
    h(
      "p.intro",
      "Dead letters go to ",
      target
        ? [queueLink(name), `, where ${count(target.waiting, "message is waiting", "messages are waiting")}`]
        : name,
      ".",
    ),
    target && taskList(target.tasks.filter(isRecent)),
  );
}
