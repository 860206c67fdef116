// One message: where it is, what happened to it, and what is in it.
import { ApiError, askQueue, call, may } from "./api.js";
import { causeOfDeath, reasonText } from "./dead-letters.js";
import { h } from "./dom.js";
import { clock, count, date, duration, route, size } from "./format.js";
import { lastListed } from "./messages.js";
import { askFirst, button, copyButton, facts, head, mainButton, mark, queueLink, section } from "./parts.js";
import { action, say } from "./screen.js";

const MOST_GROWTH = 8; // of a body by indenting it

const EVENTS = {
  received: "Published",
  held: "Delivered",
  returned: "Given back",
  dead: "Dead",
  redriven: "Retried",
  gone: "Gone",
};

const EVENT_REASONS = {
  lease: "By SQS or SMQ",
  "lease-over": "No answer came in time",
  "link-end": "The consumer's AMQP link ended",
  released: "The consumer asked for another try",
  "session-end": "The consumer's session ended",
  "session-ended-by-operator": "An operator ended the session",
  timeout: "The consumer lost its connection and did not come back",
};

const DURABILITIES = [
  "0: in the leader's memory only",
  "1: written by a majority of nodes",
  "2: synced to disk by a majority of nodes",
];

/** Null if it is not there. Without a queue, the server looks in all of them. */
async function findMessage(id, queue) {
  try {
    return await call("msg/inspect", { id, queue });
  } catch (error) {
    if (error.status === 404) return null;
    throw error;
  }
}

/**
 * Returns a load() for a message. The server keeps nothing of one that is acknowledged, so what was known of it
 * before then stays, with the state "gone".
 */
export function followMessage(id, queue, known) {
  return async () => {
    if (known?.state === "gone") return known;
    let found = await findMessage(id, known?.queue ?? queue);
    // It may have moved to a queue of dead letters, or back. Of a topic's message we would find another copy instead.
    if (!found && known && !known.sequence) found = await findMessage(id);
    if (!found && !known)
      throw new ApiError(404, "There is no such message. Nothing is kept of one that was acknowledged or deleted.");
    known = found ?? { ...known, state: "gone", events: [...known.events, { event: "gone" }] };
    return known;
  };
}

export function whereabouts(message) {
  switch (message.state) {
    case "dead":
      return [
        mark("wrong"),
        ` Dead after ${count(message.deliveries, "delivery", "deliveries")}: `,
        reasonText(message),
      ];
    case "held":
      return message.session
        ? `A consumer has it: session ${message.session}.`
        : `A consumer has it until ${clock(message.lease_until_ms)}.`;
    case "delayed":
      return `It is delayed for ${duration(message.ready_ms - message.at_ms)} more.`;
    case "gone":
      return "It has left the queue: acknowledged, unless it expired or was deleted or moved.";
    default:
      return message.events.at(-1).event === "dead"
        ? [mark("wrong"), ` It died, and now waits in ${message.queue}.`]
        : "It waits for a consumer.";
  }
}

export function life({ events, dropped }) {
  function step({ event, at_ms, reason, session }, index) {
    const before = events[index - 1]?.at_ms;
    return h(
      "li",
      { class: event },
      h("div.at", at_ms && [clock(at_ms), before && h("small", `${duration(at_ms - before)} later`)]),
      h(
        "div.step",
        h("b", EVENTS[event]),
        session && `, session ${session}`,
        h("small", event === "dead" ? causeOfDeath(reason) : (EVENT_REASONS[reason] ?? reason)),
      ),
    );
  }
  return [
    h("ol.life", events.map(step)),
    dropped > 0 && h("p.soft", `${count(dropped, "event")} in between went unrecorded.`),
  ];
}

/** Indents JSON, but only if nothing else changes by that: parsing rounds long numbers, for one. */
function indented(body) {
  try {
    const value = JSON.parse(body);
    const text = JSON.stringify(value, null, 2);
    return JSON.stringify(value) === body && text.length <= MOST_GROWTH * body.length ? text : body;
  } catch {
    return body;
  }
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
      facts([
        ["Published", date(message.received_ms)],
        ["Key", message.key],
        ["Kind", message.kind],
        ["Path", message.path],
        ["Sequence number", message.sequence],
        ["Priority", message.priority],
        ["Durability", DURABILITIES[message.durability]],
        ["Last reason given", message.text],
        ["Also in", elsewhere.length > 0 ? elsewhere : null],
      ]),
    ),
    (own.length > 0 || message.attributes_truncated) &&
      section("Attributes", message.attributes_truncated && h("span.soft", "Some are left out"), facts(own)),
  ];
}

function buttons({ id, queue, state, reason }) {
  const retry = action(async () => {
    await call("dlq/redrive", { queue, id });
    say("It is back in the queue.");
  });
  const question = {
    title: "Delete this message?",
    text: "It is gone for good: nobody can bring it back.",
    verb: "Delete 1",
    async work() {
      await askQueue(queue, { cmd: state === "dead" ? "deldlqmsg" : "delmsg", id });
      location.hash = route("queue", queue);
      return "Deleted 1.";
    },
  };
  const mayAct = may(queue, "manage") && state !== "gone";
  return [
    mayAct && state === "dead" && reason !== "damaged" && mainButton("Retry 1", retry),
    mayAct && button("Delete 1", () => askFirst(question)),
  ];
}

function crumbs({ id, queue }) {
  const place = lastListed.findIndex((other) => other.id === id && other.queue === queue);
  const link = (other, rel, text) =>
    place >= 0 && other && h("a", { href: route("message", other.id, queue), rel }, text);
  return head(
    h("p.soft", queueLink(queue), " / message"),
    link(lastListed[place - 1], "prev", "Previous"),
    link(lastListed[place + 1], "next", "Next"),
  );
}

export function messageScreen(id, queue) {
  let body;

  function view(message) {
    const isText = message.encoding === "text";
    body ??= isText ? indented(message.body) : message.body;
    return [
      crumbs(message),
      head(h("h1.id", id), buttons(message), copyButton("Copy as JSON", JSON.stringify(message, null, 2))),
      h("p.lead", whereabouts(message)),
      h(
        "div.split.turned",
        section("Its life", null, life(message)),
        h(
          "div",
          section(
            "Body",
            h("span.soft", message.body_truncated && "The beginning of ", size(message.body_bytes), !isText && ", in base64"),
            h("pre", { tabindex: 0, role: "region", "aria-label": "Body" }, body),
          ),
          attributes(message),
        ),
      ),
    ];
  }

  return { title: "Message", load: followMessage(id, queue), view };
}
