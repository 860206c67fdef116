// The paged list of a queue's messages, filtered by state and text.
import { may, runCommand } from "./api.js";
import { forwardedGroup, matchButtons, reasonText } from "./dead-letters.js";
import { byId, h } from "./dom.js";
import { DAY, ago, clock, date, now, number, route, size } from "./format.js";
import { amount, buttonRow, button, confirmAction, filterField, head, table } from "./parts.js";
import { refresh } from "./screen.js";
import { openFindJobDialog } from "./search.js";

const PAGE_SIZE = 12;

function consumerName({ session }, { sessions }) {
  if (!session) return "SQS or SMQ";
  return sessions.find((consumer) => consumer.session === session)?.client_name ?? `Consumer ${session}`;
}

/** The message states. Each has the label of its tab and a column that is specific to that state. */
const STATES = {
  waiting: { label: "Waiting", title: "Key", cell: ({ key }) => key ?? amount(null) },
  in_flight: {
    label: "In flight",
    title: "Consumer",
    cell: consumerName,
  },
  retrying: { label: "Retrying", title: "Last error", kind: "failure", cell: ({ text }) => text ?? amount(null) },
  delayed: { label: "Delayed", title: "Due", cell: ({ ready_ms }) => date(ready_ms) },
  dead: { label: "Dead", title: "Reason", kind: "failure", cell: reasonText },
};

/** Replaces the column of the waiting messages in a queue that has forwarded dead letters. */
const ORIGIN = { title: "Origin", cell: ({ origin }) => origin ?? amount(null) };

/** The most recently listed messages. The message screen uses them for its Previous and Next links. */
export let lastListed = [];

function preview({ id, queue, name, job, body, encoding, body_bytes }) {
  const text = encoding === "text" ? body.trim() || "(blank)" : `(binary, ${size(body_bytes)})`;
  const badges = [name, job && `Job ${job}`].map((label) => label && [h("span.badge", label), " "]);
  return h("a.row", { href: route("message", id, queue) }, badges, text);
}

const published = ({ received_ms: time }) => (now() - time < DAY ? clock(time) : ago(time));
const isHoveredOrFocused = () => document.querySelector("#messages tbody:is(:hover, :focus-within)") !== null;

/** The states from which a message can be promoted, and the labels of its button. */
export const PROMOTE_VERBS = { retrying: "Retry now", delayed: "Deliver now" };

function promoteAllButton(name, state) {
  const verb = "Promote all";
  const confirmation = {
    title: `Promote all ${state} messages of ${name}?`,
    text: "They become ready at once, and their due times cannot be restored.",
    verb,
    async work() {
      await runCommand("msg/promote", { queue: name, all: true, filter: `state=${state}` });
      return "The promotion has started.";
    },
  };
  return button(verb, () => confirmAction(confirmation));
}

export function messageList(name) {
  // The query is { state, match, group, starts }. `group` optionally selects the dead letters with one reason. `starts`
  // holds the "after" cursor of every page except the first.
  let query = null;
  let page = null;

  function change(changes) {
    query = { ...query, starts: [], ...changes };
    refresh();
  }

  async function load(queue) {
    // Retrying messages are shown first, because their errors explain an incident.
    query ??= {
      state: ["retrying", ...Object.keys(STATES)].find((state) => queue[state] > 0) ?? "waiting",
      match: "",
      starts: [],
    };
    const requested = query;
    const { state, match, group, starts } = requested;
    const reply = await runCommand("msg/search", {
      queue: name,
      state,
      match: match || undefined,
      filter: group?.filter,
      count: PAGE_SIZE,
      after: starts.at(-1),
    });
    // Updates pause while the list is hovered or focused. Otherwise the rows of a busy queue change too fast to click.
    if (page?.query !== requested || !isHoveredOrFocused()) page = { ...reply, query: requested };
    lastListed = page.messages;
    return page;
  }

  function showDead(group) {
    change({ state: group.origin ? "waiting" : "dead", match: "", group: group.filter && group });
    byId("messages").focus();
  }

  function view(queue, { messages, next, scanned, query: { state, match, group, starts } }) {
    const tab = (which) =>
      button(`${STATES[which].label} ${number(queue[which])}`, () => change({ state: which, group: null }), {
        class: null,
        "aria-pressed": String(which === state),
      });
    const held = state === "waiting" ? forwardedGroup(queue, group) : null;
    const column = held ? ORIGIN : STATES[state];
    const condition = match || group ? "match" : `are ${STATES[state].label.toLowerCase()}`;
    const holders = state === "dead" ? queue.dead_letters_in?.map((holder) => holder.queue).join(", ") : null;
    const elsewhere = holders ? ` The forwarded dead letters are in ${holders}.` : "";
    const none = `${starts.length > 0 ? "No more messages" : "No messages"} ${condition}.${elsewhere}`;
    return h(
      "section",
      { id: "messages", tabindex: -1 },
      head(
        h("h2", "Messages"),
        h("span.soft", isHoveredOrFocused() ? "Updates paused" : "Viewing does not consume messages"),
        state in PROMOTE_VERBS && queue[state] > 0 && !match && may(name, "manage") && promoteAllButton(name, state),
      ),
      h(
        "div.tabs",
        { role: "group", "aria-label": "Message state" },
        Object.keys(STATES).map(tab),
        filterField("Id, key, header or text", query.match, (text) => change({ match: text })),
        button("Find a job", () => openFindJobDialog(name)),
      ),
      match && may(name, "manage") && (state === "dead" || held) && matchButtons(name, match, held ?? group),
      group &&
        h(
          "p.soft.quick",
          `Only the reason "${reasonText(group)}"${group.origin ? ` in ${group.origin}` : ""}.`,
          button("Show all reasons", () => change({ group: null }), { class: "link accent" }),
        ),
      table({
        label: "Messages",
        columns: [
          { title: "Published", kind: "time", cell: published },
          {
            title: column.title,
            kind: `cut mid ${column.kind ?? ""}`,
            cell: (message) => column.cell(message, queue),
          },
          { title: "Body", kind: "cut body", cell: preview },
          { title: "Deliveries", kind: "n", cell: (message) => amount(message.deliveries) },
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

  return { load, view, showDead };
}
