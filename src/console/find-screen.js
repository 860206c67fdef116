// Searches all queues and the trash for a text, such as the id of a framework's task, and shows the results as they
// arrive. A short search is repeated with each overview. A long one states its time instead.
import { runCommand } from "./api.js";
import { describeReason } from "./dead-letters.js";
import { h } from "./dom.js";
import { STATE_LABELS, preview } from "./find.js";
import {
  MESSAGE_ID,
  clock,
  count,
  date,
  decoded,
  exactDate,
  isBin,
  now,
  number,
  route,
  sentence,
  withLocalTimes,
} from "./format.js";
import { outcomeLabel } from "./outcomes.js";
import { amount, button, buttonRow, queueLink, section, table } from "./parts.js";
import { draw, isShown, refresh } from "./screen.js";
import { causeText } from "./trash.js";

const FIRST_RESULTS = 20;
const MORE_RESULTS = 100;
const MAX_SCANNED_TO_REPEAT = 20000;
const MAX_REQUESTS_TO_REPEAT = 3;
const COUNTS = ["scanned", "unreadable", "unreadable_bins", "damaged", "lag"];

/**
 * @typedef {object} Result It also has the sums of COUNTS.
 * @property {any[]} messages
 * @property {any[]} outcomes
 * @property {number} requests
 * @property {number} at The time at which the search began.
 * @property {boolean} [isDone]
 * @property {boolean} [hasOmitted] True if there are more matches than were wanted.
 * @property {boolean} [has_more] True if there are older outcomes.
 * @property {string} [reach] A sentence on how far back the outcomes go.
 */

/** @typedef {{ title: string, kind?: string, cell: (row: any) => any }} Column */

/** @type {(text?: string) => string | undefined} */
const reachSentence = (text) => text && sentence(withLocalTimes(text));

/** @type {(id: string, queue?: string) => Promise<Partial<Result>>} */
async function findOutcomes(id, queue) {
  try {
    const reply = await runCommand("msg/history", { id, queue });
    // For a message id in a cluster with one queue, the reply is the history of that message.
    const outcomes = reply.outcomes ?? (reply.outcome ? [reply] : []);
    return { outcomes, has_more: reply.has_more, reach: reachSentence(reply.reach) };
  } catch (/** @type {any} */ error) {
    if (![400, 403, 404].includes(error.status)) throw error;
    return { reach: reachSentence(/.*: (the records of .*)\. For a message/.exec(error.message)?.[1]) };
  }
}

/**
 * Returns the message with this id from the server's indexes, or null.
 *
 * @type {(id: string, queue?: string) => Promise<any>}
 */
const lookUp = (id, queue) =>
  runCommand("msg/inspect", { id: id.toLowerCase(), queue }).catch((error) => {
    if (error.status !== 404) throw error;
    return null;
  });

/**
 * Yields the result after each request. With `wanted` partial matches, it continues only for exact ones.
 *
 * @param {string} text
 * @param {string | undefined} queue
 * @param {number} wanted
 * @returns {AsyncGenerator<Result>}
 */
async function* search(text, queue, wanted) {
  /** @type {Result & Record<string, any>} */
  const result = { messages: [], outcomes: [], requests: 0, at: now() };
  const known = MESSAGE_ID.test(text) && (await lookUp(text, queue));
  if (known && !isBin(known.queue)) {
    // Other copies of a topic's message may have finished.
    const finished = known.sequence && (await findOutcomes(text));
    return yield { ...result, ...finished, messages: [{ ...known, exact: true }], isDone: true };
  }
  const matches = { exact: 0, partial: 0 };
  let after;
  do {
    const reply = await runCommand("msg/find", { text, queue, after, exact: matches.partial > wanted, count: 100 });
    for (const message of reply.messages)
      if (++matches[message.exact ? "exact" : "partial"] <= wanted) result.messages.push(message);
    result.hasOmitted = Math.max(matches.exact, matches.partial) > wanted;
    result.requests++;
    for (const name of COUNTS) result[name] = (result[name] ?? 0) + reply[name];
    after = matches.exact > wanted ? undefined : reply.next;
    if (after) yield result;
  } while (after);
  // The outcomes come last, so that a message which finishes during the search is not missed.
  yield { ...result, ...(await findOutcomes(text, queue)), isDone: true };
}

/**
 * Returns false if a short search shows that a queue has nothing for this text.
 *
 * @type {(text: string, queue: string) => Promise<boolean>}
 */
export async function mayFind(text, queue) {
  const { value } = await search(text, queue, FIRST_RESULTS).next();
  return !value.isDone || value.messages.length + value.outcomes.length > 0;
}

/**
 * Returns the exact match whose own screen shows all that the search has found, if there is one.
 *
 * @type {(result: Result) => any}
 */
function soleResult({ messages, outcomes }) {
  const [message] = messages;
  if (messages.length === 0) return outcomes.length === 1 ? outcomes[0] : undefined;
  // A dead letter's screen names the queue in which it failed.
  /** @type {(row: any) => boolean} */
  const isItsDeath = ({ id, queue, outcome }) =>
    id === outcomes[0].id && (id === message.id || queue === message.origin) && ["dead", "moved"].includes(outcome);
  return messages.length === 1 && message.exact && !message.trash && outcomes.every(isItsDeath) ? message : undefined;
}

/** @type {(outcomes: any[]) => Element} */
function outcomeTable(outcomes) {
  /** @type {(row: any) => any[]} */
  const outcomeOf = ({ id, queue, outcome, reason }) => [
    h("a", { href: route("message", id, queue) }, outcomeLabel(outcome)),
    reason && h("span.soft", ` ${describeReason(reason)}`),
  ];
  return table({
    label: "Outcomes",
    columns: /** @type {Column[]} */ ([
      { title: "Time", cell: (row) => exactDate(row.finished_ms) },
      { title: "Queue", cell: (row) => queueLink(row.queue) },
      { title: "Outcome", cell: outcomeOf },
      { title: "Consumer", kind: "cut mid", cell: (row) => row.consumer ?? amount(null) },
      { title: "Attempts", kind: "n mid", cell: (row) => amount(row.attempts) },
    ]),
    empty: undefined,
    rows: outcomes,
    key: (/** @type {any} */ row) => String(outcomes.indexOf(row)),
  });
}

/** @type {(message: any) => boolean} */
const hasFailed = ({ state, reason }) => state === "dead" || (state === "waiting" && Boolean(reason));

/**
 * Lists the exact matches first, and within both kinds the failed messages. A further exact match replaces the
 * table, which would otherwise put it last while the pointer is there.
 *
 * @type {(label: string, messages: any[], places: Column[]) => Element}
 */
const messageTable = (label, messages, places) =>
  h(
    "div",
    { "data-key": messages.filter(({ exact }) => exact).length },
    table({
      label,
      columns: /** @type {Column[]} */ ([
        { title: "Match", cell: ({ exact }) => (exact ? h("b.word", "Exact") : h("span.badge", "Partial")) },
        { title: "Publisher's id", kind: "name", cell: ({ job, publisher_id }) => job ?? publisher_id ?? amount(null) },
        ...places,
        { title: "Body", kind: "cut body", cell: (message) => preview({ ...message, job: undefined }) },
      ]),
      empty: undefined,
      rows: messages.toSorted((a, b) => b.exact - a.exact || Number(hasFailed(b)) - Number(hasFailed(a))),
      key: (/** @type {any} */ message) => `${message.queue} ${message.id}`,
    }),
  );

/** @type {Record<string, string>} */
const LABELS = STATE_LABELS;

/** @type {Column[]} */
const QUEUE_COLUMNS = [
  { title: "Queue", kind: "cut", cell: (message) => queueLink(message.queue) },
  {
    title: "State",
    kind: "cut mid",
    cell: ({ state, origin }) => (origin && state === "waiting" ? ["From ", queueLink(origin)] : LABELS[state]),
  },
];

/** @type {Column[]} */
const TRASH_COLUMNS = [
  { title: "Source", kind: "cut", cell: ({ trash }) => queueLink(trash.source) },
  { title: "Cause", kind: "cut mid", cell: ({ trash }) => causeText(trash) },
  {
    title: "Can be restored",
    cell: ({ trash }) => h("a", { href: route("trash", trash.source) }, `Until ${date(trash.ends_ms)}`),
  },
];

/** @type {(result: any) => (string | false)[]} */
const omissions = ({ unreadable, unreadable_bins: bins, damaged, lag }) =>
  [
    unreadable > 0 && `It omits ${count(unreadable, "queue")} whose messages this key may not read. `,
    bins > 0 && `It omits ${count(bins, "bin")} of the trash that this key may not read. `,
    damaged > 0 && `It omits a part of ${count(damaged, "queue")} with files that cannot be read. `,
    lag > 0 && `It omits ${count(lag, "message")} that subscriptions have yet to read from an archive. `,
  ].filter(Boolean);

/** @type {(result: Result) => string} */
function heading(result) {
  const { messages, outcomes, hasOmitted, isDone } = result;
  const counts = [
    outcomes.length > 0 && count(outcomes.length, "outcome"),
    messages.length > 0 &&
      `${count(messages.length, "message")} with this text${hasOmitted || !isDone ? " so far" : ""}`,
  ].filter(Boolean);
  if (counts.length > 0) return `Found ${counts.join(", and ")}`;
  return !isDone ? "Searching" : omissions(result).length > 0 ? "The search is incomplete" : "Found no message";
}

/** @type {(result: any) => boolean} */
const isShort = ({ scanned = 0, requests }) => scanned <= MAX_SCANNED_TO_REPEAT && requests <= MAX_REQUESTS_TO_REPEAT;

/**
 * If the first search has a sole result, the screen is replaced by that of the message.
 *
 * @param {string} encoded
 * @param {string} [queue]
 * @returns {object}
 */
export function findScreen(encoded, queue) {
  const text = decoded(encoded).trim();
  /** @type {Record<string, unknown>} */
  const screen = { title: "Search", load, view };
  let wanted = FIRST_RESULTS;
  let isFirst = true;
  /** @type {any} */
  let result; // the latest complete result

  async function load() {
    if (result && !isShort(result)) return result;
    for await (const step of search(text, queue, wanted)) {
      if (!isShown(screen)) return step;
      if (step.isDone) {
        result = step;
      } else if (!result) {
        screen.data = step;
        draw();
      }
    }
    const only = isFirst && soleResult(result);
    isFirst = false;
    if (only) location.replace(route("message", only.id, only.queue));
    return result;
  }

  /** @type {(more: number) => void} */
  function searchAgain(more) {
    wanted += more;
    result = undefined;
    refresh();
  }

  /** @type {(shown: any) => Element} */
  function view(shown) {
    const { messages, outcomes, hasOmitted, has_more, isDone } = shown;
    const { queued = [], trashed = [] } = Object.groupBy(messages, ({ trash }) => (trash ? "trashed" : "queued"));
    const omitted = hasOmitted && h("span.soft", "Further matches are not shown");
    const isDated = isDone && !isShort(shown);
    return h(
      "div.column",
      h("h1", heading(shown)),
      h("p.lead", "The search was for ", h("code", text), queue && [" in ", queueLink(queue)], "."),
      h(
        "p.intro",
        !isDone && `It is still running, and has examined ${number(shown.scanned)} messages. `,
        isDated && h("b", `The results are from ${clock(shown.at)}. `),
        omissions(shown),
        "A finished message is found only by its complete message id, or by the id that its publisher gave it. ",
        shown.reach,
      ),
      (isDated || (isDone && hasOmitted)) &&
        buttonRow(
          isDated && button("Search again", () => searchAgain(0)),
          hasOmitted && button("Show more matches", () => searchAgain(MORE_RESULTS)),
        ),
      outcomes.length > 0 &&
        section(
          "Outcomes of exactly this id",
          has_more && h("span.soft", "Older ones are not shown"),
          outcomeTable(outcomes),
        ),
      queued.length > 0 &&
        section(
          "Messages with this text that are still in a queue",
          omitted,
          h("p.intro", "Partial matches only contain the text, for example in a longer id."),
          messageTable("Messages", queued, QUEUE_COLUMNS),
        ),
      trashed.length > 0 &&
        section("Messages with this text in the trash", omitted, messageTable("Trash", trashed, TRASH_COLUMNS)),
    );
  }

  return screen;
}
