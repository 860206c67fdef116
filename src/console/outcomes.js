// The outcomes of finished messages: the list on a queue's screen, and the details of one outcome.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { DAY, MESSAGE_ID, ago, capitalize, clock, date, fineDuration, now, route } from "./format.js";
import { amount, button, buttonRow, detailList, filterField, head, table } from "./parts.js";
import { action } from "./screen.js";

const ROWS = 10;
const MORE_ROWS = 100;
const LABELS = { acked: "Acknowledged", dead: "Dead-lettered" };
const TABS = [undefined, "acked", "dead", "discarded", "exhausted"];

export const outcomeLabel = (outcome) => LABELS[outcome] ?? capitalize(outcome.replace("_", " "));
const handlerTime = ({ duration_ms: time }) => (time == null ? null : fineDuration(time));

export const outcomeDetails = (message) =>
  detailList([
    ["Finished", date(message.finished_ms)],
    ["Job id", message.job_id],
    ["Publisher's id", message.publisher_id],
    ["Attempts", message.attempts],
    ["Consumer", message.consumer],
    ["Duration", handlerTime(message)],
    ["Last error", message.last_error],
  ]);

export function outcomeList(queue) {
  let query = { count: ROWS };
  let page = null;
  let typed = "";

  /** The rows stay in place while the user points at them. */
  async function load() {
    const asked = query;
    if (page?.query !== asked || !document.querySelector("#outcomes tbody:is(:hover, :focus-within)"))
      page = { ...(await runCommand("msg/outcomes", { queue, ...asked })), query: asked };
    return page;
  }

  const change = (fields) => action(async () => (query = { ...query, ...fields }));

  function lookUp(event) {
    event?.preventDefault();
    if (typed.trim()) location.hash = route("find", typed.trim(), queue);
  }

  /** Only a message id is known to be complete. Any other id waits for the Enter key. */
  function onInput(text) {
    typed = text;
    if (MESSAGE_ID.test(text.trim())) lookUp();
  }

  const columns = [
    { title: "Finished", kind: "time", cell: ({ finished_ms: at }) => (now() - at < DAY ? clock(at) : ago(at)) },
    { title: "Outcome", cell: (row) => h("a", { href: route("message", row.id, queue) }, outcomeLabel(row.outcome)) },
    { title: "Consumer", kind: "cut mid", cell: (row) => row.consumer ?? amount(null) },
    { title: "Last error", kind: "cut mid", cell: (row) => row.last_error ?? amount(null) },
    { title: "Attempts", kind: "n mid", cell: (row) => amount(row.attempts) },
    { title: "Duration", kind: "n", cell: (row) => handlerTime(row) ?? amount(null) },
  ];

  function view({ outcomes, horizon_ms, has_more, query: shown }) {
    const tab = (outcome) =>
      button(outcome ? outcomeLabel(outcome) : "All outcomes", change({ outcome }), {
        class: null,
        "aria-pressed": String(outcome === shown.outcome),
      });
    return h(
      "section",
      { id: "outcomes" },
      head(h("h2", "Recent outcomes"), h("span.soft", `Recorded since ${date(horizon_ms)}`)),
      h(
        "div.tabs",
        { role: "group", "aria-label": "Outcome" },
        TABS.map(tab),
        h("form.contents", { onsubmit: lookUp }, filterField("Look up an id", typed, onInput)),
      ),
      table({
        label: "Recent outcomes",
        columns,
        rows: outcomes,
        key: (row) => `${row.id} ${row.finished_ms} ${row.outcome}`,
        empty: shown.outcome ? "No recorded message has this outcome." : "No message has finished in this period.",
      }),
      has_more && shown.count === ROWS && buttonRow(button("Show more outcomes", change({ count: MORE_ROWS }))),
    );
  }

  return { load, view };
}
