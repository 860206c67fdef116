// The list of queues. The server sends the queues with the most severe problems, and totals for the rest. The filter
// searches all queues.
import { runCommand, maySomewhere } from "./api.js";
import { sparkline } from "./charts.js";
import { connection } from "./connection.js";
import { openNewQueueDialog } from "./create.js";
import { h } from "./dom.js";
import { count, duration, number, rate, route, size } from "./format.js";
import { amount, buttonRow, filterField, head, mainButton, mark, section, table } from "./parts.js";
import { draw, refresh } from "./screen.js";

export const oldest = (queue) => (queue.waiting > 0 ? duration(queue.oldest_age_ms) : amount(null));
export const bytes = (value) => (value > 0 ? size(value) : amount(null));
const perSecond = (value) => (value > 0 ? rate(value) : amount(value));

const COLUMNS = [
  {
    title: "Queue",
    field: "queue",
    kind: "name",
    cell: ({ queue, severity }) => h("div.marked", mark(severity), h("a.row", { href: route("queue", queue) }, queue)),
  },
  { title: "Waiting", field: "waiting", kind: "n", cell: (queue) => amount(queue.waiting) },
  { title: "In flight", field: "in_flight", kind: "n mid", cell: (queue) => amount(queue.in_flight) },
  { title: "Dead", field: "dead", kind: "n", cell: (queue) => amount(queue.dead, queue.severity) },
  { title: "Oldest", field: "oldest_age_ms", kind: "n", cell: oldest },
  { title: "On disk", field: "disk_bytes", kind: "n mid", cell: (queue) => bytes(queue.disk_bytes) },
  { title: "Last 20 minutes", kind: "flow mid", cell: (queue) => sparkline(queue.history) },
  { title: "In /s", field: "in", kind: "n wide", cell: (queue) => perSecond(queue.in) },
  { title: "Out /s", field: "out", kind: "n wide", cell: (queue) => perSecond(queue.out) },
];

/**
 * Returns a table for the queues of an overview. Clicking a column title sorts by that column, and clicking it again
 * restores the order by severity.
 */
export function queueTable() {
  let sortedBy = null;

  function sortable(column) {
    if (!column.field) return column;
    function toggle() {
      sortedBy = sortedBy === column ? null : column;
      draw();
    }
    const sort = sortedBy === column && (column.field === "queue" ? "ascending" : "descending");
    return { ...column, sort, title: h("button.sort", { type: "button", onclick: toggle }, column.title) };
  }

  function compare(a, b) {
    const { field } = sortedBy;
    return field === "queue" ? a.queue.localeCompare(b.queue) : (b[field] ?? 0) - (a[field] ?? 0);
  }

  return {
    order: () => (sortedBy ? `By ${sortedBy.title.toLowerCase()}` : "By severity"),
    view: ({ queues, rest }) => [
      table({
        label: "Queues",
        columns: COLUMNS.map(sortable),
        rows: sortedBy ? [...queues].sort(compare) : queues,
        key: (row) => row.queue,
        empty: "No queue name matches the filter.",
      }),
      rest.queues > 0 &&
        h(
          "p.empty",
          `Not listed: ${count(rest.queues, "more queue")}, with ${number(rest.waiting)} waiting and ${number(rest.dead)} dead. Find them by name.`,
        ),
    ],
  };
}

export function noQueues() {
  if (!maySomewhere("admin")) return h("p.lead", "There are no queues that this key can view.");
  return section(
    "No queues yet",
    null,
    h("p", "A queue stores messages until a consumer acknowledges them. Create one, then send it a test message."),
    buttonRow(mainButton("New queue", openNewQueueDialog)),
  );
}

export function queuesScreen() {
  const queues = queueTable();
  let match = "";

  function filter(text) {
    match = text.trim();
    refresh();
  }

  function view(overview) {
    if (connection.overview.total.queues === 0) return [h("h1", "Queues"), noQueues()];
    return [
      head(
        h("h1", "Queues"),
        filterField("Filter by name", match, filter),
        maySomewhere("admin") && mainButton("New queue", openNewQueueDialog),
      ),
      queues.view(overview),
    ];
  }

  return { title: "Queues", load: () => (match ? runCommand("overview/show", { match }) : connection.overview), view };
}
