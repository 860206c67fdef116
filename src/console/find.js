// Searches messages for a text, such as the id of a framework's task, and shows the screen with the results.
//
// The server searches one state of one queue at a time. A place is { queue, state, filter }, which are the fields of
// such a request.
import { may, runCommand } from "./api.js";
import { describeReason } from "./dead-letters.js";
import { h } from "./dom.js";
import { MESSAGE_ID, count, decoded, exactDate, route, sentence, size } from "./format.js";
import { outcomeLabel } from "./outcomes.js";
import { amount, queueLink, section, table } from "./parts.js";

export const STATE_LABELS = {
  waiting: "Waiting",
  in_flight: "In flight",
  retrying: "Retrying",
  delayed: "Delayed",
  dead: "Dead",
};

const MAX_RESULTS = 20;
const MAX_PAGE = 100; // SEARCH_COUNT_MAX in src/diagnostics/browse.h
const MAX_REQUESTS = 200; // Each examines up to 5,000 messages.
const MAX_REQUESTS_WITH_RESULT = 40;

export const mayRead = (queue) => may(queue, "inspect", "manage");

/** Returns the name of a queue's dead-letter-queue, or "". queue is a reply of "queue inspect". */
export const sharedQueueOf = ({ settings }) => settings.find(({ name }) => name === "dead-letter-queue")?.value ?? "";

/** Returns the filter for the messages that have failed in a queue, among those that its exchange has forwarded. */
export const failuresOf = (origin) => `origin=${origin},reason=nack,reason=attempts`;

/** Returns the places of a queue's messages in one state. queue is a reply of "queue inspect". */
export function placesOf(queue, state) {
  const own = { queue: queue.queue, state };
  const holder = queue.dead_letters_in?.[0].queue;
  if (state !== "dead" || !holder || !mayRead(holder)) return [own];
  const forwarded = { queue: holder, state: "waiting", filter: failuresOf(queue.queue) };
  return queue.dead > 0 ? [own, forwarded] : [forwarded];
}

/** Returns a function for searchPlaces() that limits the number of requests, to fewer once there is a result. */
export function requestLimit() {
  let requests = 0;
  return (messages) => ++requests < (messages.length > 0 ? MAX_REQUESTS_WITH_RESULT : MAX_REQUESTS);
}

/**
 * Returns up to `count` messages of the places as { messages, scanned, next }. If the search is incomplete, `next` is
 * the `start` that continues it. The search sends another request only if mayContinue(messages) returns true.
 */
export async function searchPlaces(places, { match, count, start = { place: 0 }, mayContinue }) {
  const messages = [];
  let scanned = 0;
  let next = start;
  while (next.place < places.length) {
    const request = { ...places[next.place], match: match || undefined, after: next.after };
    const reply = await runCommand("msg/search", { ...request, count: count - messages.length });
    messages.push(...reply.messages);
    scanned += reply.scanned;
    next = reply.next ? { place: next.place, after: reply.next } : { place: next.place + 1 };
    if (messages.length === count || !mayContinue(messages)) break;
  }
  return { messages, scanned, next: next.place < places.length ? next : undefined };
}

/**
 * Returns true if the text is a message's id, or the id that its publisher gave it. The whole body stands in for the
 * latter if there is none.
 */
const isExact = ({ id, job, publisher_id, body, body_truncated }, text) =>
  id === text.toLowerCase() || (job ?? publisher_id ?? (!body_truncated && body)) === text;

/**
 * Returns { messages, isPartial, hasOmitted } with the exact matches first. The search continues after it has enough
 * partial matches, because an exact one may follow. hasOmitted is true if it has left some out.
 */
async function searchExactFirst(places, text) {
  const mayContinue = requestLimit();
  const [exact, partial] = [[], []];
  let next;
  do {
    const page = await searchPlaces(places, { match: text, count: MAX_PAGE, start: next, mayContinue: () => false });
    for (const message of page.messages) (isExact(message, text) ? exact : partial).push(message);
    next = page.next;
  } while (next && exact.length < MAX_RESULTS && mayContinue(exact));
  const messages = [...exact, ...partial.slice(0, MAX_RESULTS)];
  return { messages, isPartial: Boolean(next), hasOmitted: partial.length > MAX_RESULTS };
}

/** Returns the link to a message of a search, with its name and the start of its body. A job id is always shown. */
export function preview({ id, queue, name, job, key, publisher_id, body, encoding, body_bytes }, showsId = false) {
  const text = encoding === "text" ? body.trim() || "(blank)" : `(binary, ${size(body_bytes)})`;
  const labels = [name, job && `Job ${job}`, showsId && publisher_id && publisher_id !== key && `Id ${publisher_id}`];
  const badges = labels.map((label) => label && [h("span.badge", label), " "]);
  return h("a.row", { href: route("message", id, queue) }, badges, text);
}

/** Returns the places of one queue, with those of its dead letters first. */
async function placesInQueue(name) {
  const queue = await runCommand("queue/inspect", { name });
  const states = Object.keys(STATE_LABELS).filter((state) => state === "dead" || queue[state] > 0);
  const holder = queue.dead_letters_in?.[0].queue ?? sharedQueueOf(queue);
  const unreadable = holder && !mayRead(holder) ? 1 : 0;
  return { places: states.reverse().flatMap((state) => placesOf(queue, state)), unlisted: 0, unreadable };
}

/** Returns the places of the queues in the overview. Failed messages come first, and then the smaller places. */
async function placesInCluster() {
  const { queues, problems, rest } = await runCommand("overview/show");
  const holders = problems.filter(({ kind }) => kind === "dead-letters").map(({ queue }) => queue);
  const hasFailed = ({ row, state }) => state === "dead" || (state === "waiting" && holders.includes(row.queue));
  const places = queues
    .filter((row) => mayRead(row.queue))
    .flatMap((row) => Object.keys(STATE_LABELS).map((state) => ({ row, state })))
    .filter(({ row, state }) => row[state] > 0)
    .sort((a, b) => hasFailed(b) - hasFailed(a) || a.row[a.state] - b.row[b.state])
    .map(({ row, state }) => ({ queue: row.queue, state }));
  return { places, unlisted: rest.queues, unreadable: queues.filter((row) => !mayRead(row.queue)).length };
}

/** Returns the reply, or null if the server has found nothing. */
const lookUp = (command, fields) =>
  runCommand(command, fields).catch((error) => {
    if (error.status !== 404) throw error;
    return null;
  });

/** Returns the server's text on how far back its records go as a sentence with local times. */
const reachSentence = (text) =>
  text && sentence(text.replace(/\d{4}-[\d-]+T[\d:.]+Z/g, (at) => exactDate(Date.parse(at))));

/** Returns { outcomes, has_more, reach }, where `reach` is a result of reachSentence(). */
async function findOutcomes(id, queue) {
  try {
    const reply = await runCommand("msg/history", { id, queue });
    // For a message id in a cluster with one queue, the reply is the history of that message.
    const outcomes = reply.outcomes ?? (reply.outcome ? [reply] : []);
    return { outcomes, has_more: reply.has_more, reach: reachSentence(reply.reach) };
  } catch (error) {
    if (error.status !== 404 && error.status !== 400) throw error;
    return { outcomes: [], reach: reachSentence(/.*: (the records of .*)\. For a message/.exec(error.message)?.[1]) };
  }
}

/**
 * Returns { unlisted, unreadable } and the fields of searchExactFirst() and findOutcomes(). Without a queue, the messages
 * are from the queues of the overview, and `unlisted` is the number of the others. `unreadable` is the number of queues
 * that the key may not search.
 */
export async function findMessages(text, queue) {
  if (MESSAGE_ID.test(text)) {
    const message = await lookUp(queue ? "msg/history" : "msg/inspect", { id: text.toLowerCase(), queue });
    // Other copies of a topic's message may have finished.
    if (message?.sequence) return { messages: [message], ...(await findOutcomes(text)) };
    if (message?.state) return { messages: [message], outcomes: [] };
  }
  const { places, ...skipped } = await (queue ? placesInQueue(queue) : placesInCluster());
  const found = await searchExactFirst(places, text);
  // The outcomes come last, so that a message which finishes during the search is not missed.
  return { ...found, ...skipped, ...(await findOutcomes(text, queue)) };
}

/** Returns the exact match whose own screen shows all that a search for the text has found, if there is one. */
function soleResult({ messages, outcomes, isPartial, unlisted }, text) {
  const [message] = messages;
  if (messages.length === 0) return outcomes.length === 1 && !isPartial && !unlisted ? outcomes[0] : undefined;
  // A dead letter's screen names the queue in which it failed.
  const isItsDeath = ({ id, queue, outcome }) =>
    id === outcomes[0].id && (id === message.id || queue === message.origin) && ["dead", "moved"].includes(outcome);
  return messages.length === 1 && isExact(message, text) && outcomes.every(isItsDeath) ? message : undefined;
}

function outcomeTable(outcomes) {
  const outcomeOf = ({ id, queue, outcome, reason }) => [
    h("a", { href: route("message", id, queue) }, outcomeLabel(outcome)),
    reason && h("span.soft", ` ${describeReason(reason)}`),
  ];
  return table({
    label: "Outcomes",
    columns: [
      { title: "Time", cell: (row) => exactDate(row.finished_ms) },
      { title: "Queue", cell: (row) => queueLink(row.queue) },
      { title: "Outcome", cell: outcomeOf },
      { title: "Consumer", kind: "cut mid", cell: (row) => row.consumer ?? amount(null) },
      { title: "Attempts", kind: "n mid", cell: (row) => amount(row.attempts) },
    ],
    rows: outcomes,
    key: (row) => String(outcomes.indexOf(row)),
  });
}

/** Searches once. If it has a sole result, the screen is replaced by that of the message. */
export function findScreen(encoded, queue) {
  const text = decoded(encoded).trim();
  const address = location.hash;
  let result;

  async function load() {
    if (result) return result;
    result = await findMessages(text, queue);
    const only = soleResult(result, text);
    if (only && location.hash === address) location.replace(route("message", only.id, only.queue));
    return result;
  }

  const stateOf = ({ state, origin }) => (origin && state === "waiting" ? `From ${origin}` : STATE_LABELS[state]);

  const matchOf = (message) => (isExact(message, text) ? h("b", "Exact") : h("span.badge", "Partial"));

  function view({ messages, isPartial, hasOmitted, unlisted, unreadable, outcomes, has_more, reach }) {
    if (soleResult(result, text)) return h("h1", "Found 1 message");
    const counts = [
      outcomes.length > 0 && count(outcomes.length, "outcome"),
      messages.length > 0 &&
        `${count(messages.length, "message")} with this text${isPartial || hasOmitted ? " so far" : ""}`,
    ];
    const found = counts.filter(Boolean).join(", and ");
    const isIncomplete = isPartial || unlisted > 0 || unreadable > 0;
    const messageTable = table({
      label: "Messages",
      columns: [
        { title: "Match", cell: matchOf },
        { title: "Publisher's id", kind: "name", cell: ({ job, publisher_id }) => job ?? publisher_id ?? amount(null) },
        { title: "Queue", kind: "cut", cell: (message) => message.queue },
        { title: "State", kind: "cut mid", cell: stateOf },
        { title: "Body", kind: "cut body", cell: (message) => preview({ ...message, job: undefined }) },
      ],
      rows: messages,
      key: (message) => `${message.queue} ${message.id}`,
    });
    return h(
      "div.column",
      h("h1", found ? `Found ${found}` : isIncomplete ? "The search is incomplete" : "Found no message"),
      h("p.lead", "The search was for ", h("code", text), queue && [" in ", queueLink(queue)], "."),
      h(
        "p.intro",
        isPartial && "It has stopped before the end. The list on a queue's page can search all of its messages. ",
        unlisted > 0 &&
          `It omits the unfinished messages of the ${count(unlisted, "queue")} that the overview does not list. `,
        unreadable > 0 && `It omits ${count(unreadable, "queue")} whose messages this key may not read. `,
        "A finished message is found only by its complete message id, or by the id that its publisher gave it. ",
        reach,
      ),
      outcomes.length > 0 &&
        section(
          "Outcomes of exactly this id",
          has_more && h("span.soft", "Older ones are not shown"),
          outcomeTable(outcomes),
        ),
      messages.length > 0 &&
        section(
          "Messages with this text that are still in a queue",
          hasOmitted && h("span.soft", "Further partial matches are not shown"),
          h("p.intro", "Partial matches only contain the text, for example in a longer id."),
          messageTable,
        ),
    );
  }

  return { title: "Search", load, view };
}
