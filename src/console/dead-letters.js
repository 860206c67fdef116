// The sections that show dead letters by reason, and the dialogs that confirm a redrive or a deletion. A group consists of
// the dead letters whose reasons are the same after the server has masked ids and numbers, as reported by "queue inspect".
// An undefined group means all dead letters. A group with an `origin` consists of forwarded dead letters, which an
// exchange has brought from that queue. The origin "*" stands for all queues.
import { runCommand, may } from "./api.js";
import { bar } from "./charts.js";
import { h } from "./dom.js";
import { mayRead, sharedQueueOf } from "./find.js";
import { ago, count, number } from "./format.js";
import {
  buttonRow,
  confirmAction,
  button,
  closeButton,
  head,
  mainButton,
  mark,
  queueLink,
  table,
  withCommands,
} from "./parts.js";
import { countAndAsk } from "./question.js";
import { isRedriving } from "./tasks.js";
import { action, dismissDialog, openDialog, showToast } from "./screen.js";
import { confirmTransfer, matchFilter } from "./transfer.js";
import { purgeOutcome, purgedCount, trashOutlook } from "./undo.js";

const RECOUNT_PAUSE_FACTOR = 10; // the pause between two runs of "dlq groups", as a multiple of its duration
const MAX_REDRIVE_COUNT = 1000; // the limit of "dlq redrive --count" with a dead-letter queue

const REASONS = {
  nack: "Rejected by a consumer",
  attempts: "Delivery or failure limit reached",
  moved: "Moved here by an administrator",
  damaged: "Corrupt on disk",
  expired: "Expired",
  maxlen: "Dropped by a length limit",
};

/** The advice for a forwarded dead letter that was rejected. Only its reason is recorded, and no error text. */
export const SEE_CONSUMER_LOG = "Look for the error in the consumer's log.";

export const describeReason = (reason) => REASONS[reason] ?? "Unknown reason";

/** Returns the reason text that the consumer gave for a group or message, or a generic description if it gave none. */
export const reasonText = ({ reason, text }) => text || describeReason(reason);

const groupKey = ({ reason, text, origin }) => `${reason} ${text ?? origin ?? ""}`;

export const ALL_ORIGINS = { origin: "*", filter: "origin=*" };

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

/** Returns the sentences that say where redriven messages go, and when they are delivered. */
function destinationEffects(queue, group, total) {
  const subject = count(total, "message goes", "messages go");
  if (group?.origin && group.origin !== queue.queue)
    return [
      `${subject} back to ${group.origin === "*" ? "the queue of origin" : group.origin}.`,
      "The original exchange and routing key are restored. No other queue gets a copy.",
    ];
  const behind = queue.waiting > 0 ? `, behind the ${number(queue.waiting)} that are waiting` : "";
  return [
    `${subject} back to ${queue.queue}${behind}.`,
    queue.consumers + queue.polls + queue.leases.count > 0
      ? "Consumers receive them as capacity becomes available."
      : "No consumer is connected, so they will wait.",
  ];
}

function selectedReasons(queue, group, reasons, total) {
  const isAllOrigins = group === ALL_ORIGINS;
  const rows = isAllOrigins ? queue.forwarded?.top.filter((row) => !row.origin_gone) : group ? [group] : reasons?.top;
  if (!rows?.length) return null;
  return [
    table({
      label: "Reasons",
      columns: [
        { title: "Reason", kind: "name", cell: (row) => [reasonText(row), row.reason && groupNote(row)] },
        isAllOrigins && { title: "Origin", cell: (row) => row.origin },
        { title: "Count", kind: "n", cell: (row) => number(rows.length === 1 ? total : row.count) },
      ],
      rows,
      key: groupKey,
    }),
    !group && sampleNote(reasons),
  ];
}

/** Explains the dead letters that a redrive or its dry run has skipped. Returns "" if there are none. */
function remainingText({ remaining = 0, remaining_in_flight: inFlight = 0, forwarded }) {
  const cause = forwarded ? "a missing origin, a missing permission" : "a pending job with the same id";
  const sentences = [
    remaining > inFlight &&
      `${count(remaining - inFlight, "dead letter")} cannot return, because of ${cause} or corruption.`,
    remaining > inFlight &&
      forwarded &&
      "If the origin's exchange leads to several queues or to a retry, use the button in the origin's row.",
    inFlight > 0 && `${count(inFlight, "dead letter is", "dead letters are")} in flight.`,
  ];
  return sentences.filter(Boolean).join(" ");
}

/**
 * Returns a click handler that counts the dead letters with a dry run and then opens the redrive dialog. The command
 * goes to group.holder if there is one. `reasons` are the groups to show, if the queue does not hold them itself.
 */
export function redriveHandler(name, group, reasons) {
  const request = { queue: group?.holder ?? name, filter: group?.filter, all: true };

  // A large redrive runs as a task, which can be stopped.
  async function start(answer, howMany, confirmation) {
    const amount = howMany > MAX_REDRIVE_COUNT ? {} : { all: undefined, count: howMany };
    const reply = await answer({ ...amount, ...confirmation });
    if (reply.state === "running") return "The redrive has started. You can stop it at any time.";
    return `${count(reply.redriven, "message is", "messages are")} back in ${reply.to ?? "the queue"}. ${reply.failure ?? remainingText(reply)}`.trim();
  }

  function ask(queue, dryRun, answer) {
    const { redriven: total, warning } = dryRun;
    const remainder = remainingText(dryRun);
    if (total === 0) return showToast(`No dead letters can be redriven. ${remainder}`.trim());
    confirmTransfer({
      title: `Redrive ${count(total, "dead letter")} ${group?.origin && group.origin !== name ? "from" : "of"} ${name}?`,
      verb: "Redrive",
      total,
      warning,
      effects: [
        ...destinationEffects(queue, group, total),
        remainder,
        "Delivery counts are reset. Messages that fail again are dead-lettered again.",
      ],
      details: () => selectedReasons(queue, group, reasons ?? queue.reasons, total),
      start: (howMany, confirmation) => start(answer, howMany, confirmation),
    });
  }

  return action(async () => {
    const queue = await runCommand("queue/inspect", { name });
    await countAndAsk("dlq/redrive", request, (dryRun, answer) => ask(queue, dryRun, answer));
  });
}

function deleteHandler(queue, group) {
  function ask(dryRun, answer) {
    const total = purgedCount(dryRun);
    if (total === 0) return showToast("There are no dead letters left.");
    confirmAction({
      title: `Delete ${count(total, "dead letter")} of ${queue}?`,
      text: [
        trashOutlook(dryRun),
        " ",
        group ? `Reason: ${reasonText(group)}` : "Dead letters with any reason are deleted.",
      ],
      verb: `Delete ${number(total)}`,
      work: async () => purgeOutcome(queue, await answer()),
    });
  }
  return action(() => countAndAsk("dlq/purge", { queue, filter: group?.filter }, ask));
}

/** Returns true if the key may return forwarded dead letters from the queue `holder` to the queue `origin`. */
const mayReturn = (holder, origin) => may(holder, "manage") && (origin === "*" || may(origin, "publish", "manage"));

/** Returns the buttons that act on the dead letters which contain the search text. group is optional. */
export function matchButtons(queue, match, group) {
  if (!(group?.origin ? mayReturn(group.holder ?? queue, group.origin) : may(queue, "manage"))) return null;
  const matches = {
    filter: [matchFilter(match), group?.filter].filter(Boolean).join(","),
    origin: group?.origin,
    holder: group?.holder,
    text: `${group?.reason ? reasonText(group) : "Any"}, if the message contains "${match}"`,
  };
  return [
    button("Redrive the matches", redriveHandler(queue, matches)),
    !group?.origin && button("Delete the matches", deleteHandler(queue, matches)),
  ];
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
    dismissDialog();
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
      !group.origin && button("Delete", deleteHandler(queue, group), { "aria-label": `Delete: ${reasonText(group)}` }),
    ];
  const hasSeveral = reasons.top[0]?.count < reasons.total;
  return table({
    label: "Dead letters by reason",
    columns: [
      { title: "Reason", kind: "name", cell: reasonCell },
      { title: "Count", kind: "n", cell: (group) => number(group.count) },
      hasSeveral && {
        title: "Share",
        kind: "part wide",
        cell: (group) => bar(group.count / reasons.scanned, "critical"),
      },
      { title: "Last", kind: "n mid", cell: (group) => ago(group.last_ms) },
      mayAct && hasSeveral && { kind: "do", cell: buttons },
    ],
    rows: reasons.top,
    key: groupKey,
  });
}

/**
 * Returns a function that finds the dead letters of a queue, wherever they are. It takes a reply of "queue inspect", and
 * returns:
 *
 *   total      The number that every part of the screen shows. isMinimum is true if there may be more.
 *   holder     The name of the other queue that receives the dead letters, if there is one.
 *   isShared   True if that queue is a dead-letter-queue, and false if an exchange leads to it.
 *   reasons    The groups that a redrive of the queue selects, if the key may read them.
 *   tasks      The tasks of the holder that return the dead letters.
 */
export function deadLetterFinder() {
  let counted = null;

  /** "dlq groups" reads all dead letters, so it runs only after a change, and not at once if it is slow. */
  async function groupsOf(queue, holder) {
    const version = JSON.stringify([holder.queue, holder.ledger, queue.dead]);
    const start = performance.now();
    if (counted?.version !== version && start >= (counted?.next ?? 0)) {
      const reply = await runCommand("dlq/groups", { queue: queue.queue });
      const top = reply.top.map((group) => (reply.forwarded ? { ...group, holder: reply.queue } : group));
      const next = start + RECOUNT_PAUSE_FACTOR * (performance.now() - start);
      // If the queue has no dead letters, the command reports those that it holds for other queues.
      const isOfOthers = reply.forwarded && reply.queue === queue.queue;
      counted = { version, next, reasons: isOfOthers ? queue.reasons : { ...reply, top } };
    }
    return counted.reasons;
  }

  return async (queue) => {
    const [forwarded] = queue.dead_letters_in ?? [];
    const name = forwarded?.queue ?? sharedQueueOf(queue);
    const found = {
      total: queue.dead + (forwarded?.count ?? queue.dead_forwarded ?? 0),
      isMinimum: (forwarded?.exact ?? queue.dead_forwarded_exact) === false,
      holder: name,
      isShared: !forwarded,
      reasons: queue.reasons,
      tasks: [],
    };
    if (!name || !mayRead(name) || !queue.reasons) return found;
    const holder = await runCommand("queue/inspect", { name });
    found.tasks = holder.tasks.filter((task) => [undefined, queue.queue].includes(task.to));
    const isEmpty = forwarded ? forwarded.count === 0 && forwarded.exact : messageCount(holder) === 0;
    if (isEmpty || (forwarded && queue.dead > 0)) return found;
    // The command can be refused, for example by a quota, and the rest of the screen must still appear.
    const reasons = await groupsOf(queue, holder).catch(() => null);
    if (!reasons) return found;
    return { ...found, reasons, total: reasons.scanned, isMinimum: reasons.scanned < reasons.total };
  };
}

export const messageCount = (queue) => queue.waiting + queue.in_flight + queue.retrying + queue.delayed + queue.dead;

/** Returns the number of dead letters as the screen shows it. */
export const deadText = ({ total, isMinimum }) => number(total) + (isMinimum ? "+" : "");

const trialAdvice = (queue) =>
  `On the command line, 'holdfastctl dlq redrive ${queue} --count 10' returns the first ten.`;

const failureSection = (severity, title, buttons, ...children) =>
  h("section.failures", head(h("div.marked", mark(severity ?? "warn"), h("h2", title)), buttons), children);

/**
 * Returns the section for a queue's dead letters. `found` is the result of deadLetterFinder(). The section replaces
 * `problem`, which is the optional problem about them. showMessages(group) must list the dead letters of the group.
 */
export function deadLetters({ queue, dead, tasks }, found, problem, showMessages) {
  const { holder, isShared, reasons } = found;
  const isForwarded = !isShared && dead === 0;
  const mayAct =
    may(queue, "manage") &&
    (!holder || (!isShared && dead > 0) || may(holder, "manage")) &&
    !isRedriving(tasks, queue) &&
    !isRedriving(found.tasks, holder);
  // A queue's own dead letters are redriven before those that it has forwarded.
  const selected = isShared || isForwarded ? deadText(found) : number(dead);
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
  const ownProblem = dead > 0 ? problem : null;
  const note = sampleNote(reasons);
  return failureSection(
    problem?.severity,
    `${deadText(found)} dead ${found.total === 1 ? "letter" : "letters"}`,
    mayAct && [
      mainButton(`Redrive ${selected}`, redriveHandler(queue, undefined, reasons)),
      !isForwarded && button(`Delete ${selected}`, deleteHandler(queue)),
    ],
    h(
      "p",
      ownProblem && `${ownProblem.cause} `,
      holder &&
        found.total > dead && [
          dead > 0
            ? `This queue has ${number(dead)} of them, and the rest wait in `
            : "Messages that fail here wait in ",
          queueLink(holder),
          ". ",
        ],
      "After you have fixed the cause, a redrive returns them to this queue.",
    ),
    reasons.top.length > 0 && reasonTable(queue, reasons, mayAct, showMessages),
    note && [note, reasons.queue === undefined && button("Show more reasons", showAllReasons)],
    h("small.advice", withCommands(ownProblem?.next ?? trialAdvice(queue))),
  );
}

/** Returns the group within which the matches among the waiting messages can be redriven, or null. */
export const forwardedGroup = (queue, group) => (queue.forwarded ? (group ?? ALL_ORIGINS) : null);

/** Returns the section for the dead letters that an exchange has forwarded to this queue. It replaces `problem`. */
export function heldDeadLetters({ queue, forwarded, tasks }, problem, showMessages) {
  const mayAct = may(queue, "manage") && !isRedriving(tasks, queue);
  const isReturnable = (group) => !group.origin_gone && mayReturn(queue, group.origin);
  const redrive = (group) =>
    isReturnable(group) &&
    button("Redrive", redriveHandler(queue, group), {
      "aria-label": `Redrive to ${group.origin}: ${reasonText(group)}`,
    });
  const reason = (group) => h("button.link", { type: "button", onclick: () => showMessages(group) }, reasonText(group));
  return failureSection(
    problem?.severity,
    "Failed in other queues",
    mayAct && forwarded.top.some(isReturnable) && mainButton("Redrive all", redriveHandler(queue, ALL_ORIGINS)),
    h(
      "p",
      "A dead-letter exchange has forwarded these messages. A redrive returns each one to its origin.",
      forwarded.top.some(({ reason }) => reason === "nack") && ` ${SEE_CONSUMER_LOG}`,
    ),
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
    h("small.advice", withCommands(problem?.next ?? trialAdvice(queue))),
  );
}
