// Dead letters by reason, and the questions before they are retried or deleted. A group is the dead letters of one
// reason, as "queue inspect" reports them; no group means all.
import { call, may } from "./api.js";
import { bar } from "./charts.js";
import { h } from "./dom.js";
import { ago, count, number } from "./format.js";
import { answers, askFirst, button, closeButton, mainButton, queueLink, section, table } from "./parts.js";
import { isRecent, isRetrying, taskList } from "./tasks.js";
import { action, closeDialog, openDialog, say } from "./screen.js";

const TRIAL = 10;
const MOST_AT_ONCE = 1000; // the limit of "dlq redrive --count" for a subscription

const REASONS = {
  nack: "Rejected by a consumer",
  attempts: "Delivered too many times",
  moved: "Moved here by an administrator",
  damaged: "Damaged on the disk",
};

export const causeOfDeath = (reason) => REASONS[reason] ?? "Reason not known";

/** Of a group or a message: the consumer's own words, if it gave any. */
export const reasonText = ({ reason, text }) => text || causeOfDeath(reason);

const groupKey = ({ reason, text }) => `${reason} ${text ?? ""}`;

function groupNote({ reason, text, retried, retried_ms }) {
  const retries = retried > 0 ? `${number(retried)} died again after a retry ${ago(retried_ms)}.` : "Not retried yet.";
  return h("small", text && `${causeOfDeath(reason)}. `, retries);
}

function retryDialog(queue, group, total) {
  // Many go back in a task, which can be stopped. But a task cannot choose by the consumer's words.
  const isTask = total > MOST_AT_ONCE && !group;
  const offered = queue.kind === "subscription" && !isTask ? Math.min(total, MOST_AT_ONCE) : total;
  const hasConsumers = queue.consumers + queue.polls + queue.leases.count > 0;
  const retry = (howMany) =>
    action(async () => {
      const answer = await call("dlq/redrive", { queue: queue.queue, filter: group?.filter, ...howMany });
      closeDialog();
      say(
        answer.state === "running"
          ? "The retry has started. You can stop it at any time."
          : `${count(answer.redriven, "message is", "messages are")} back in the queue.`,
      );
    });
  const view = () => [
    h("p", "Nothing has been moved yet. This will happen:"),
    h(
      "ul",
      h(
        "li",
        `${count(offered, "message goes", "messages go")} back to the queue`,
        queue.waiting > 0 && `, in line behind the ${number(queue.waiting)} waiting now`,
        ".",
        isTask && " So do any that die before you start.",
      ),
      offered < total && h("li", "That is the most at one time for one reason. Do it again for the rest."),
      h(
        "li",
        hasConsumers ? "Its consumers get them as they have room." : "No consumer is connected, so they will wait.",
      ),
      h("li", "Each has all its deliveries again. What fails again comes back here."),
    ),
    table({
      label: "Reasons",
      columns: [
        { title: "Reason", kind: "name", cell: (row) => [reasonText(row), groupNote(row)] },
        { title: "Count", kind: "n", cell: (row) => number(group ? total : row.count) },
      ],
      rows: group ? [group] : queue.reasons.top,
      key: groupKey,
    }),
    !group && sampleNote(queue.reasons),
    answers(
      mainButton(`Retry ${number(offered)}`, retry(isTask ? { all: true } : { count: offered })),
      total > TRIAL && button(`Try ${TRIAL} first`, retry({ count: TRIAL })),
      closeButton("Cancel", { autofocus: true }),
    ),
  ];
  return { title: `Retry ${count(total, "dead letter")} of ${queue.queue}?`, view };
}

/** Returns the handler of a button. The number in the question is that of a dry run. */
export function askRetry(name, group) {
  return action(async () => {
    const [queue, { redriven }] = await Promise.all([
      call("queue/inspect", { name }),
      call("dlq/redrive", { queue: name, filter: group?.filter, all: true, "dry-run": true }),
    ]);
    if (redriven === 0) say("None are left that can be retried.");
    else openDialog(retryDialog(queue, group, redriven));
  });
}

function askDelete(queue, group) {
  return action(async () => {
    const which = { queue, filter: group?.filter };
    const { purged: total } = await call("dlq/purge", { ...which, "dry-run": true });
    if (total === 0) return say("None are left.");
    askFirst({
      title: `Delete ${count(total, "dead letter")} of ${queue}?`,
      text: [
        "They are gone for good: nobody can bring them back. ",
        group ? `Reason: ${reasonText(group)}` : "This is about all reasons.",
      ],
      verb: `Delete ${number(total)}`,
      async work() {
        // Never more than the button says, however many have died since.
        const { purged } = await call("dlq/purge", { ...which, count: total });
        return `Deleted ${number(purged)}.`;
      },
    });
  });
}

function sampleNote({ top, looked, of }) {
  const others = looked - top.reduce((sum, group) => sum + group.count, 0);
  if (others === 0 && looked === of) return null;
  return h(
    "p.empty",
    looked < of && `Counted among the newest ${number(looked)}. `,
    others > 0 && `${number(others)} more died of other reasons.`,
  );
}

/** showMessages(text) lists the dead letters that have a text. */
export function deadLetters({ queue, dead, reasons, tasks }, showMessages) {
  const mayAct = may(queue, "manage") && !isRetrying(tasks, queue);
  const reasonCell = (group) => [
    h("button.link", { type: "button", onclick: () => showMessages(group.text ?? "") }, reasonText(group)),
    groupNote(group),
  ];
  const buttons = (group) =>
    group.filter && [
      group.reason !== "damaged" &&
        button("Retry", askRetry(queue, group), { "aria-label": `Retry: ${reasonText(group)}` }),
      button("Delete", askDelete(queue, group), { "aria-label": `Delete: ${reasonText(group)}` }),
    ];
  return section(
    "Dead letters",
    mayAct && [
      mainButton(`Retry ${number(dead)}`, askRetry(queue)),
      button(`Delete ${number(dead)}`, askDelete(queue)),
    ],
    table({
      label: "Dead letters by reason",
      columns: [
        { title: "Reason", kind: "name", cell: reasonCell },
        { title: "Count", kind: "n", cell: (group) => number(group.count) },
        { title: "Share", kind: "part wide", cell: (group) => bar(group.count / reasons.scanned, "wrong") },
        { title: "Last", kind: "n mid", cell: (group) => ago(group.last_ms) },
        mayAct && { kind: "do", cell: buttons },
      ],
      rows: reasons.top,
      key: groupKey,
    }),
    sampleNote(reasons),
  );
}

function askMoveBack(target) {
  const start = action(async () => {
    await call("msg/move", { queue: target.queue });
    closeDialog();
  });
  openDialog({
    title: `Retry what waits in ${target.queue}?`,
    view: () => [
      h("p", "Each message goes back to the queue in which it died, also if that is another one than this."),
      answers(mainButton(`Retry ${number(target.waiting)}`, start), closeButton("Cancel", { autofocus: true })),
    ],
  });
}

/** For a queue with the setting dead-letter-queue. target: the queue of that name, if our key may see it. */
export function deadLetterQueue(name, target) {
  const mayRetry = target?.waiting > 0 && may(name, "manage") && !isRetrying(target.tasks, name);
  return section(
    "Queue of dead letters",
    mayRetry && mainButton(`Retry ${number(target.waiting)}`, () => askMoveBack(target)),
    h(
      "p.intro",
      "Dead letters go to ",
      target ? [queueLink(name), `, where ${count(target.waiting, "message waits", "messages wait")}`] : name,
      ".",
    ),
    target && taskList(target.tasks.filter(isRecent)),
  );
}
