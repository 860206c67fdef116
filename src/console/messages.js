// The paged list of a queue's messages, filtered by state and text.
import { may } from "./api.js";
import { deadText, forwardedGroup, matchButtons, reasonText } from "./dead-letters.js";
import { byId, h } from "./dom.js";
import { STATE_LABELS, mayRead, placesOf, preview, requestLimit, searchPlaces } from "./find.js";
import { DAY, ago, clock, count, date, duration, now, number } from "./format.js";
import { amount, buttonRow, button, confirmAction, filterField, head, table } from "./parts.js";
import { countAndAsk } from "./question.js";
import { action, refresh, showToast } from "./screen.js";
import { openFindJobDialog } from "./search.js";
import { matchFilter, openMoveDialog } from "./transfer.js";
import { purgeOutcome, purgedCount, trashOutlook } from "./undo.js";

const PAGE_SIZE = 12;

function consumerName({ session, lease_until_ms: until }, { sessions }) {
  if (!session) return ["SQS or SMQ", until && h("small", `Hidden for another ${duration(until - now())}`)];
  return sessions.find((consumer) => consumer.session === session)?.client_name ?? `Consumer ${session}`;
}

/** The column that is specific to each message state. */
const COLUMNS = {
  waiting: { title: "Key", cell: ({ key }) => key ?? amount(null) },
  in_flight: { title: "Consumer", cell: consumerName },
  retrying: { title: "Last error", kind: "failure", cell: ({ text }) => text ?? amount(null) },
  delayed: { title: "Due", cell: ({ ready_ms }) => date(ready_ms) },
  dead: { title: "Reason", kind: "failure", cell: reasonText },
};

/** The states in the order in which the list chooses one. Failed messages come first, because they explain an incident. */
const PREFERRED_STATES = ["dead", "retrying", "waiting", "in_flight", "delayed"];

/** Replaces the column of the waiting messages in a queue that has forwarded dead letters. */
const ORIGIN = { title: "Origin", cell: ({ origin }) => origin ?? amount(null) };

/** The most recently listed messages. The message screen uses them for its Previous and Next links. */
export let lastListed = [];

const shortTime = (time) => (now() - time < DAY ? clock(time) : ago(time));
const timeCell = (state) => (message) => shortTime((state === "dead" && message.dead_ms) || message.received_ms);
const isHoveredOrFocused = () => document.querySelector("#messages tbody:is(:hover, :focus-within)") !== null;

/** The states from which a message can be promoted, and the labels of its button. */
export const PROMOTE_VERBS = { retrying: "Retry now", delayed: "Deliver now" };
/** Follows the result of a promotion in a held queue. */
export const HOLD_NOTE = " A snooze holds the queue until you resume it or the hold ends.";

function promoteAllButton(queue, state) {
  function ask({ promoted: total, remaining_archived, warning }, answer) {
    const lag = state === "delayed" && remaining_archived;
    if (total === 0 && !lag) return showToast(`There are no ${state} messages left.`);
    confirmAction({
      title: `Promote ${count(total, `${state} message`)} of ${queue}?`,
      text: [
        "They become ready at once, and their due times cannot be restored. Newer messages keep theirs.",
        lag && ` The delayed messages in the lag of ${number(lag)} are promoted too.`,
        warning && ` Warning: ${warning}.`,
      ],
      verb: warning ? "Promote all anyway" : "Promote all",
      async work() {
        const { held_until_ms } = await answer(warning ? { yes: true } : {});
        return `The promotion has started.${held_until_ms ? HOLD_NOTE : ""}`;
      },
    });
  }
  const open = action(() => countAndAsk("msg/promote", { queue, all: true, filter: `state=${state}` }, ask));
  return button("Promote all", open);
}

/** Returns the button that deletes the waiting, retrying and delayed messages which contain a text. */
function deleteMatchesButton(queue, match) {
  function ask(dryRun, answer) {
    const total = purgedCount(dryRun);
    if (total === 0) return showToast("No waiting, retrying or delayed message contains this text.");
    confirmAction({
      title: `Delete ${count(total, "message")} from ${queue}?`,
      text: [
        `This deletes the waiting, retrying and delayed messages that contain "${match}". Newer messages, in-flight messages and dead letters remain. `,
        trashOutlook(dryRun),
      ],
      verb: `Delete ${number(total)}`,
      work: async () => purgeOutcome(queue, await answer()),
    });
  }
  const open = action(() => countAndAsk("msg/purge", { queue, filter: matchFilter(match) }, ask));
  return button("Delete the matches", open);
}

export function messageList(name) {
  // The query is { state, match, group, starts, isTyped }. `group` optionally selects the dead letters with one reason.
  // `starts` holds the start of every page except the first. isTyped is true until a new `match` has been searched.
  let query = null;
  let page = null;

  function change(changes) {
    query = { ...query, starts: [], isTyped: false, ...changes };
    refresh();
  }

  function placesFor(queue, { state, group }) {
    if (!group) return placesOf(queue, state);
    return [{ queue: group.holder ?? name, state: group.origin ? "waiting" : state, filter: group.filter }];
  }

  /** The list is reloaded every second, so each reload examines only one page of each place. */
  function search(queue, wanted) {
    const places = placesFor(queue, wanted);
    let requests = 0;
    const mayContinue = () => ++requests < places.length;
    return searchPlaces(places, { match: wanted.match, count: PAGE_SIZE, start: wanted.starts.at(-1), mayContinue });
  }

  /** Returns the query for the page of the first match in any state, or null. The current state is searched first. */
  async function locate(queue, typed, states) {
    const mayContinue = requestLimit();
    for (const state of new Set([typed.state, ...states])) {
      const wanted = { ...typed, state, group: null, starts: [] };
      for (let hasMore = true; hasMore;) {
        if (query !== typed || !mayContinue([])) return null;
        const { messages, next } = await search(queue, wanted);
        if (messages.length > 0) return wanted;
        wanted.starts = [next];
        hasMore = Boolean(next);
      }
    }
    return null;
  }

  async function load(queue, dead) {
    const states = PREFERRED_STATES.filter((state) => (state === "dead" ? dead.total : queue[state]) > 0);
    query ??= { state: states[0] ?? "waiting", match: "", starts: [] };
    let requested = query;
    let reply = await search(queue, requested);
    const located = requested.isTyped && reply.messages.length === 0 && (await locate(queue, requested, states));
    if (located && query === requested) {
      requested = query = located;
      reply = await search(queue, requested);
    }
    requested.isTyped = false;
    // Updates pause while the list is hovered or focused. Otherwise the rows of a busy queue change too fast to click.
    if (page?.query !== requested || !isHoveredOrFocused()) page = { ...reply, query: requested };
    lastListed = page.messages;
    return page;
  }

  function show(state, group) {
    change({ state, match: "", group });
    byId("messages").focus();
  }

  const showDead = (group) => show(group.origin && !group.holder ? "waiting" : "dead", group.filter && group);

  /** Returns the buttons for the messages that contain the search text. */
  function buttonsForMatches(queue, { state, match, group }, held) {
    const [{ queue: holder, filter }] = placesOf(queue, state);
    const forwarded = filter && { origin: name, holder, filter };
    const mayMove = !["dead", "in_flight"].includes(state) && !group && may(name, "manage");
    return h(
      "p.quick",
      (state === "dead" || held) && matchButtons(name, match, held ?? group ?? forwarded),
      mayMove && [button("Move the matches", () => openMoveDialog(name, { match })), deleteMatchesButton(name, match)],
    );
  }

  function view(queue, dead, { messages, next, scanned, query: shown }) {
    const { state, match, group, starts } = shown;
    const tab = ([which, label]) =>
      button(
        `${label} ${which === "dead" ? deadText(dead) : number(queue[which])}`,
        () => change({ state: which, group: null }),
        { class: null, "aria-pressed": String(which === state) },
      );
    const held = state === "waiting" ? forwardedGroup(queue, group) : null;
    const column = held ? ORIGIN : COLUMNS[state];
    const condition = match || group ? "match" : `are ${STATE_LABELS[state].toLowerCase()}`;
    const isHidden = state === "dead" && dead.holder && !mayRead(dead.holder);
    const elsewhere = isHidden ? ` You have no permission to view the dead letters in ${dead.holder}.` : "";
    const none = `${starts.length > 0 ? "No more messages" : "No messages"} ${condition}.${elsewhere}`;
    return h(
      "section",
      { id: "messages", tabindex: -1 },
      head(
        h("h2", "Messages"),
        h("span.soft.mid", isHoveredOrFocused() ? "Updates paused" : "Viewing does not consume messages"),
        state in PROMOTE_VERBS && queue[state] > 0 && !match && may(name, "manage") && promoteAllButton(name, state),
      ),
      h(
        "div.tabs",
        { role: "group", "aria-label": "Message state" },
        Object.entries(STATE_LABELS).map(tab),
        filterField("Id, key, header or text", query.match, (text) =>
          change({ match: text.trim(), isTyped: text.trim() !== "" }),
        ),
        button("Find a job", () => openFindJobDialog(name)),
      ),
      match && messages.length > 0 && buttonsForMatches(queue, shown, held),
      group &&
        h(
          "p.soft.quick",
          `Only the reason "${reasonText(group)}"${group.origin && !group.holder ? ` in ${group.origin}` : ""}.`,
          button("Show all reasons", () => change({ group: null }), { class: "link accent" }),
        ),
      table({
        label: "Messages",
        columns: [
          { title: state === "dead" ? "Failed" : "Published", kind: "time", cell: timeCell(state) },
          {
            title: column.title,
            kind: column.kind && messages.some(({ text }) => text) ? `cut mid ${column.kind}` : "cut mid",
            cell: (message) => column.cell(message, queue),
          },
          { title: "Body", kind: "cut body", cell: (message) => preview(message, Boolean(match)) },
          // Forwarding resets the count.
          !messages.some(({ origin }) => origin) && {
            title: "Deliveries",
            kind: "n mid",
            cell: (message) => amount(message.deliveries),
          },
        ],
        rows: messages,
        key: (message) => message.id,
        empty: next ? `No match in ${number(scanned)} messages. The next page continues the search.` : none,
      }),
      (next || starts.length > 0) &&
        buttonRow(
          starts.length > 0 && button("Previous page", () => change({ starts: starts.slice(0, -1) })),
          next && button("Next page", () => change({ starts: [...starts, next] })),
        ),
    );
  }

  return { load, view, show, showDead };
}
