// The message screen, which shows the state, history and content of one message.
import { ApiError, sendAdminRequest, runCommand, may } from "./api.js";
import { SEE_CONSUMER_LOG, describeReason, reasonText } from "./dead-letters.js";
import { h } from "./dom.js";
import { Edits } from "./edits.js";
import { clock, count, date, duration, exactDate, isBin, route, size } from "./format.js";
import { formatJson } from "./json.js";
import { HOLD_NOTE, PROMOTE_VERBS, lastListed } from "./messages.js";
import { outcomeDetails, outcomeLabel } from "./outcomes.js";
import {
  confirmAction,
  button,
  copyButton,
  dateField,
  detailList,
  form,
  head,
  localButton,
  mainButton,
  mark,
  queueLink,
  section,
} from "./parts.js";
import { action, closeDialog, closeDialogAndVisit, draw, openDialog, showToast } from "./screen.js";
import { runWithExpiryCheck } from "./transfer.js";

const EVENTS = {
  received: "Published",
  delivered: "Delivered",
  returned: "Requeued",
  dead: "Dead-lettered",
  redriven: "Redriven",
  promoted: "Promoted",
  gone: "Left the queue",
};

const EVENT_REASONS = {
  "ack-timeout": "The acknowledgement timeout expired",
  blocked: "An earlier message with the same key failed",
  "consumer-lost": "The consumer disconnected and did not resume its session",
  lease: "Through SQS or SMQ",
  "lease-over": "The visibility timeout expired",
  "link-end": "The consumer's AMQP link ended",
  released: "The consumer requested a retry",
  snoozed: "The consumer postponed it without using an attempt",
  "session-end": "The consumer's session ended",
  "node-lost": "The node that the consumer was connected to shut down or failed",
  "credential-revoked": "The consumer's access key or password was revoked",
  "session-ended-by-operator": "An operator ended the consumer",
};

const DURABILITIES = [
  "0: in the leader's memory only",
  "1: written by a quorum of nodes",
  "2: fsynced by a quorum of nodes",
];

/** Returns the message, or null if it does not exist. If queue is undefined, the server searches all queues. */
async function findMessage(id, queue) {
  try {
    return await runCommand("msg/inspect", { id, queue });
  } catch (error) {
    if (error.status === 404) return null;
    throw error;
  }
}

/** Returns true if a short search finds the message in the queue's trash. */
const isInTrashOf = (queue, id) =>
  runCommand("msg/find", { text: id, queue, exact: true }).then(
    ({ messages }) => messages.some(({ trash }) => trash),
    () => false,
  );

/** Returns the outcome of a message with the state "gone". `known` is the last known data, if there is any. */
async function findFinished(id, queue, known) {
  if (!queue) throw new ApiError(404, "The message was not found. If it has finished, search for its id.");
  const outcome = await runCommand("msg/history", { id, queue }).catch((error) => {
    if (!known || error.status !== 404) throw error;
  });
  const events = known?.events ?? outcome.events.slice(0, -1);
  const isInTrash = outcome?.outcome !== "acked" && (await isInTrashOf(queue, id));
  return {
    ...known,
    ...outcome,
    isInTrash,
    state: "gone",
    events: [...events, { event: "gone", at_ms: outcome?.finished_ms }],
  };
}

/** Returns a load() function that tracks a message until it has finished. */
export function followMessage(id, queue, known) {
  return async () => {
    if (known?.state === "gone") return known;
    let found = await findMessage(id, known?.queue ?? queue);
    // The message may have moved to or from a dead-letter queue, so search all queues. Skip this for a topic message,
    // because the search would find the copy in another subscription.
    if (!found && known && !known.sequence) found = await findMessage(id);
    known = found ?? (await findFinished(id, known?.queue ?? queue, known));
    return known;
  };
}

/** Describes the withdrawn job for which a job waits. */
function describePredecessor({ session, until_ms }) {
  const consumer = session ? `consumer ${session}` : "a consumer of SQS or SMQ";
  const end = until_ms ? `, at most until ${clock(until_ms)}` : "";
  return `The job waits for the replaced or cancelled job with its id, which ${consumer} may still be running${end}.`;
}

export function describeState(message) {
  if (message.state !== "gone" && isBin(message.queue)) return "The message is in the trash.";
  if (message.waits_for) {
    const delay = message.ready_ms
      ? ` It is also delayed for another ${duration(message.ready_ms - message.at_ms)}.`
      : "";
    return describePredecessor(message.waits_for) + delay;
  }
  switch (message.state) {
    case "dead":
      return [
        mark("critical"),
        ` Dead-lettered after ${count(message.deliveries, "delivery", "deliveries")}: `,
        reasonText(message),
      ];
    case "in_flight":
      return message.session
        ? `The message is in flight to consumer ${message.session}.`
        : `An SQS or SMQ consumer holds the message until its visibility timeout ends, on ${exactDate(message.lease_until_ms)}.`;
    case "retrying":
      return [
        mark("warn"),
        ` A delivery has failed. The next attempt is in ${duration(message.ready_ms - message.at_ms)}.`,
      ];
    case "delayed":
      return `The message is delayed for another ${duration(message.ready_ms - message.at_ms)}.`;
    case "gone":
      if (message.outcome)
        return [
          `The message has left the queue: ${outcomeLabel(message.outcome).toLowerCase()}.`,
          message.isInTrash && [
            " ",
            h("a", { href: route("find", message.id) }, "It can be restored from the trash"),
            ".",
          ],
        ];
      return "The message has left the queue. It was acknowledged, deleted or moved, or it expired.";
    default:
      if (message.origin)
        return [
          mark("critical"),
          " The message was dead-lettered in ",
          queueLink(message.origin),
          `: ${describeReason(message.reason)}.`,
          message.reason === "nack" && ` ${SEE_CONSUMER_LOG}`,
        ];
      return message.events.at(-1).event === "dead"
        ? [mark("critical"), ` The message was dead-lettered and is waiting in ${message.queue}.`]
        : "The message is waiting for a consumer.";
  }
}

export function messageHistory({ events, dropped, outcome }) {
  function step({ event, at_ms, reason, session }, index) {
    const before = events[index - 1]?.at_ms;
    return h(
      "li",
      { class: event },
      h("div.at", at_ms && [clock(at_ms), before && h("small", `${duration(at_ms - before)} later`)]),
      h(
        "div.step",
        h("b", event === "gone" && outcome ? outcomeLabel(outcome) : EVENTS[event]),
        session && `, consumer ${session}`,
        h("small", event === "dead" ? describeReason(reason) : (EVENT_REASONS[reason] ?? reason)),
      ),
    );
  }
  return [
    h("ol.history", events.map(step)),
    dropped > 0 && h("p.soft", `The history omits ${count(dropped, "intermediate event")}.`),
  ];
}

function attributes(message) {
  const own = Object.entries(message.attributes);
  const elsewhere = message.also_in.map((queue) =>
    h("div", h("a", { href: route("message", message.id, queue) }, queue)),
  );
  return [
    section(
      "Details",
      null,
      detailList([
        ["Published", date(message.received_ms)],
        ["Due", message.state === "delayed" ? date(message.ready_ms) : null],
        ["Task or type", message.name],
        ["Job id", message.job],
        ["Publisher's id", message.outcome ? null : message.publisher_id],
        ["Key", message.key],
        ["Exchange", message.exchange === "" ? "(default)" : message.exchange],
        ["Routing key", message.routing_key],
        ["Kind", message.kind || null],
        ["Subject", message.path || null],
        ["Sequence number", message.sequence],
        ["Priority", message.priority],
        ["Durability", DURABILITIES[message.durability]],
        ["Last reason given", message.text],
        ["Also in", elsewhere.length > 0 ? elsewhere : null],
      ]),
    ),
    (own.length > 0 || message.attributes_truncated) &&
      section("Attributes", message.attributes_truncated && h("span.soft", "Some are omitted"), detailList(own)),
  ];
}

function buttons({ id, queue, state, reason, origin, waits_for, lease_until_ms }) {
  const redrive = action(async () => {
    const { failure } = await runWithExpiryCheck("dlq/redrive", { queue, id });
    showToast(failure ?? `The message is back in ${origin ?? "the queue"}.`);
  });
  const promote = action(async () => {
    const { held_until_ms } = await runWithExpiryCheck("msg/promote", { queue, id });
    showToast(`The message is ready.${held_until_ms ? HOLD_NOTE : ""}`);
  });
  const confirmation = {
    title: "Delete this message?",
    text: "This cannot be undone.",
    verb: "Delete 1",
    async work() {
      const request = { cmd: state === "dead" ? "deldlqmsg" : "delmsg", id };
      // With details, the request also searches a shared dead-letter queue, but needs the permission for that queue.
      await sendAdminRequest(queue, request).catch((error) => {
        if (state !== "dead" || error.status !== 404) throw error;
        return sendAdminRequest(queue, { ...request, details: true });
      });
      closeDialogAndVisit(route("queue", queue));
      return "Deleted 1.";
    },
  };
  const release = {
    title: "Release this message?",
    text: "It returns to the queue without using an attempt. Its consumer is not told, and may still finish and delete it.",
    verb: "Release 1",
    async work() {
      const { promoted } = await runCommand("msg/promote", { queue, id, force: true });
      return promoted ? "The message is back in the queue." : "The lease had already ended.";
    },
  };
  const mayAct = may(queue, "manage") && state !== "gone";
  return [
    mayAct &&
      (origin ? state !== "in_flight" : state === "dead" && reason !== "damaged") &&
      mainButton("Redrive 1", redrive),
    mayAct &&
      (waits_for || state in PROMOTE_VERBS) &&
      mainButton(waits_for ? "Start anyway" : PROMOTE_VERBS[state], promote),
    mayAct && lease_until_ms && button("Release", () => confirmAction(release)),
    mayAct && button("Delete 1", () => confirmAction(confirmation)),
  ];
}

/** Explains the refusal of a job command if the job id has passed to another message, as by a replacement. */
function explainReplaced(error) {
  throw error.current?.id
    ? new ApiError(409, "Nothing was changed, because another message now has this job id.")
    : error;
}

function openRescheduleDialog({ id, queue, job, ready_ms: due }) {
  const expected = { at: due ? new Date(due).toISOString() : "now" };
  const edits = new Edits({}, expected, (text) => (text === "now" ? text : exactDate(Date.parse(text))));
  async function reschedule({ at }, element) {
    const request = { queue, job, at: new Date(at).toISOString(), expect: { id } };
    const { ready_ms } = await edits.save("job/reschedule", request, ["at"], element).catch(explainReplaced);
    closeDialog();
    showToast(`${job} is due on ${date(ready_ms)}.`);
  }
  const time = () =>
    dateField(
      "Delivery time",
      { name: "at", required: true, autofocus: true },
      "In your local time. A past time means now.",
    );
  openDialog({ title: `Reschedule the job ${job}`, view: () => form("Reschedule", reschedule, time()) });
}

function jobButtons(message) {
  const { queue, job, state } = message;
  if (!job || !["waiting", "delayed", "retrying"].includes(state) || !may(queue, "publish", "manage")) return null;
  const confirmation = {
    title: `Cancel the job ${job}?`,
    text: "Its message is deleted, unless it is already in flight. This cannot be undone.",
    verb: "Delete the job",
    async work() {
      await runCommand("job/cancel", { queue, job, expect: { id: message.id } }).catch(explainReplaced);
      closeDialogAndVisit(route("queue", queue));
      return `Cancelled ${job}.`;
    },
  };
  return [
    button("Reschedule", () => openRescheduleDialog(message)),
    button("Cancel the job", () => confirmAction(confirmation)),
  ];
}

function crumbs({ id, queue }) {
  const position = lastListed.findIndex((other) => other.id === id && other.queue === queue);
  const link = (other, rel, text) =>
    position >= 0 && other && h("a", { href: route("message", other.id, other.queue), rel }, text);
  return head(
    h("p.soft", queueLink(queue), " / message"),
    link(lastListed[position - 1], "prev", "Previous"),
    link(lastListed[position + 1], "next", "Next"),
  );
}

export function messageScreen(id, queue) {
  let formatted; // The indented body, or null if the body is not JSON.
  let showsRaw = false;

  function toggleRaw() {
    showsRaw = !showsRaw;
    draw();
  }

  function body(message) {
    const isText = message.encoding === "text";
    if (formatted === undefined) formatted = isText ? formatJson(message.body) : null;
    return section(
      "Body",
      [
        h("span.soft", message.body_truncated && "Truncated from ", size(message.body_bytes), !isText && ", in base64"),
        formatted && localButton(showsRaw ? "Show formatted" : "Show raw", toggleRaw, { class: "link accent" }),
      ],
      h("pre", { tabindex: 0, role: "region", "aria-label": "Body" }, (!showsRaw && formatted) || message.body),
    );
  }

  function view(message) {
    return [
      crumbs(message),
      head(
        h("h1.id", id),
        !isBin(message.queue) && [jobButtons(message), buttons(message)],
        copyButton("Copy as JSON", JSON.stringify(message, null, 2)),
      ),
      h("p.lead", describeState(message)),
      h(
        "div.split.turned",
        section("History", null, messageHistory(message)),
        h(
          "div",
          message.outcome && section("Outcome", null, outcomeDetails(message)),
          message.encoding && [body(message), attributes(message)],
        ),
      ),
    ];
  }

  return { title: "Message", load: followMessage(id, queue), view };
}
