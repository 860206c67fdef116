// The messages of a queue, by state and text, a page at a time.
import { call } from "./api.js";
import { reasonText } from "./dead-letters.js";
import { byId, h } from "./dom.js";
import { DAY, ago, capitalize, clock, date, now, number, route, size } from "./format.js";
import { amount, answers, button, filterField, head, table } from "./parts.js";
import { refresh } from "./screen.js";

const PAGE_SIZE = 12;

/** The states, each with the column that says most about its messages. */
const STATES = {
  waiting: { title: "Key", cell: ({ key }) => key ?? amount(null) },
  held: { title: "Held by", cell: ({ session }) => (session ? `Session ${session}` : "SQS or SMQ") },
  delayed: { title: "Due", cell: ({ ready_ms }) => date(ready_ms) },
  dead: { title: "Reason", cell: reasonText },
};

/** The messages that were listed last: the screen of one of them offers its neighbours. */
export let lastListed = [];

function preview({ id, queue, body, encoding, body_bytes }) {
  const text = encoding === "text" ? body.trim() || "(blank)" : `(binary, ${size(body_bytes)})`;
  return h("a.row", { href: route("message", id, queue) }, text);
}

const published = ({ received_ms: time }) => (now() - time < DAY ? clock(time) : ago(time));
const isPointedAt = () => document.querySelector("#messages tbody:is(:hover, :focus-within)") !== null;

export function messageList(name) {
  let query = null; // { state, match, starts }: starts has the id after which each page but the first begins
  let page = null;

  function change(changes) {
    query = { ...query, starts: [], ...changes };
    refresh();
  }

  async function load(queue) {
    query ??= { state: Object.keys(STATES).find((state) => queue[state] > 0) ?? "waiting", match: "", starts: [] };
    const asked = query;
    const { state, match, starts } = asked;
    const answer = await call("msg/search", {
      queue: name,
      state,
      match: match || undefined,
      count: PAGE_SIZE,
      after: starts.at(-1),
    });
    // In a busy queue no row would stay long enough to be clicked.
    if (page?.query !== asked || !isPointedAt()) page = { ...answer, query: asked };
    lastListed = page.messages;
    return page;
  }

  function showDead(match) {
    change({ state: "dead", match });
    byId("messages").focus();
  }

  function view(queue, { messages, next, looked, query: { state, match, starts } }) {
    const tab = (which) =>
      button(`${capitalize(which)} ${number(queue[which])}`, () => change({ state: which }), {
        class: null,
        "aria-pressed": String(which === state),
      });
    const none = `${starts.length > 0 ? "No more" : "None"} ${match ? "match" : `are ${state}`}.`;
    return h(
      "section",
      { id: "messages", tabindex: -1 },
      head(
        h("h2", "Messages"),
        h("span.soft", isPointedAt() ? "Paused while you point" : "Looking does not take them"),
      ),
      h(
        "div.tabs",
        { role: "group", "aria-label": "Which messages" },
        Object.keys(STATES).map(tab),
        filterField("Id, key, reason or text", query.match, (text) => change({ match: text })),
      ),
      table({
        label: "Messages",
        columns: [
          { title: "Published", kind: "time", cell: published },
          { ...STATES[state], kind: "cut mid" },
          { title: "Body", kind: "cut body", cell: preview },
          { title: "Tries", kind: "n", cell: (message) => amount(message.deliveries) },
        ],
        rows: messages,
        key: (message) => message.id,
        empty: next ? `None among these ${number(looked)}. The next page looks further.` : none,
      }),
      (next || starts.length > 0) &&
        answers(
          starts.length > 0 && button("Previous page", () => change({ starts: starts.slice(0, -1) })),
          next && button("Next page", () => change({ starts: [...starts, next] })),
        ),
    );
  }

  return { load, view, showDead };
}
