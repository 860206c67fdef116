// The list of queues. The server sends the queues with the most severe problems, and totals for the rest. The filter
// searches all queues. A second screen lists all queues by name, one page at a time.
import { runCommand, maySomewhere } from "./api.js";
import { sparkline } from "./charts.js";
import { connection } from "./connection.js";
import { openNewQueueDialog } from "./create.js";
import { h } from "./dom.js";
import { count, duration, number, rate, route, size } from "./format.js";
import { chosenHost, hostFilter } from "./hosts.js";
import { pager } from "./pager.js";
import {
  amount,
  buttonRow,
  filterField,
  head,
  hostNote,
  localButton,
  mainButton,
  mark,
  noneVisible,
  queueLink,
  section,
  shownName,
  table,
} from "./parts.js";
import { policiesScreen, policyBadges } from "./policies.js";
import { draw, refresh } from "./screen.js";

export const oldest = (queue) => (queue.waiting > 0 ? duration(queue.oldest_age_ms) : amount(null));
export const bytes = (value) => (value > 0 ? size(value) : amount(null));
const perSecond = (value) => (value > 0 ? rate(value) : amount(value));

/** Returns the number of dead letters in a row of a list, including the forwarded ones. */
function deadCell(row, own) {
  const cell = amount(own + (row.dead_forwarded ?? 0), row.severity);
  return row.dead_forwarded_exact === false ? [cell, "+"] : cell;
}

/** Returns true if a queue delivers nothing, or if a subscription takes no messages from its topic. */
const isPaused = ({ paused, state }) => paused || state === "paused";

/** Returns true for a temporary queue that needs no attention. Frameworks create several for each worker. */
const isFoldable = ({ temporary, severity, dead }) => temporary && !severity && !dead;

/** Returns the labels that follow a queue's name. */
export const badges = (queue) => [
  queue.kind === "subscription" && h("span.badge", "Subscription"),
  queue.exchange_type && h("span.badge", "Exchange"),
  queue.temporary && h("span.badge", "Temporary"),
  isPaused(queue) && h("span.badge.paused", "Paused"),
  queue.held_until_ms && h("span.badge.paused", "Held"),
  policyBadges(queue),
  hostNote(queue.queue),
];

function nameCell(queue) {
  const link = h("a.row", { href: route("queue", queue.queue) }, shownName(queue.queue, queue.original_name));
  return h("div.marked", mark(queue.severity), h("div", link, " ", badges(queue)));
}

/** Returns the number of consumers. SQS and SMQ consumers count while they wait for messages. */
function consumerCount({ consumers, polls, waiting, in_flight }) {
  if (consumers == null) return amount(null);
  return consumers + polls + in_flight === 0 && waiting > 0 ? h("span.warn", "0") : amount(consumers + polls);
}

// The columns of the queue table. Those with isDetail set are omitted on the overview screen.
const COLUMNS = [
  { title: "Queue", field: "queue", kind: "name", cell: nameCell },
  { title: "Waiting", field: "waiting", kind: "n", cell: (queue) => amount(queue.waiting) },
  { title: "In flight", field: "in_flight", kind: "n mid", cell: (queue) => amount(queue.in_flight) },
  { title: "Retrying", field: "retrying", kind: "n", cell: (queue) => amount(queue.retrying, "warn") },
  { title: "Delayed", field: "delayed", kind: "n mid", cell: (queue) => amount(queue.delayed) },
  { title: "Dead", field: "dead", kind: "n", cell: (queue) => deadCell(queue, queue.dead) },
  { title: "Consumers", field: "consumers", kind: "n mid", cell: consumerCount },
  { title: "Oldest", field: "oldest_age_ms", kind: "n mid", cell: oldest },
  { title: "Recent depth", kind: "flow wide", cell: (queue) => sparkline(queue.depth_history) },
  { title: "On disk", field: "disk_bytes", kind: "n wide", isDetail: true, cell: (queue) => bytes(queue.disk_bytes) },
  { title: "In /s", field: "in", kind: "n wide", isDetail: true, cell: (queue) => perSecond(queue.in) },
  { title: "Out /s", field: "out", kind: "n wide", cell: (queue) => perSecond(queue.out) },
];

/**
 * Returns a table for the queues of an overview. Clicking a column title sorts by that column, and clicking it again
 * restores the order by severity. Temporary queues are folded into one button, unless view() gets `isFiltered`.
 */
export function queueTable({ isBrief = false } = {}) {
  let sortedBy = null;
  let isUnfolded = false;

  function foldButton(foldable) {
    function toggle() {
      isUnfolded = !isUnfolded;
      draw();
    }
    const text = `${isUnfolded ? "Hide" : "Show"} ${count(foldable.length, "temporary queue")}`;
    const waiting = foldable.reduce((sum, queue) => sum + queue.waiting, 0);
    return buttonRow(
      localButton(text, toggle, { "aria-expanded": String(isUnfolded) }),
      waiting > 0 && h("span.soft", `${number(waiting)} waiting`),
    );
  }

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
    const name = (row) => row.original_name ?? row.queue;
    const value = (row) => (row[field] ?? 0) + (field === "dead" ? (row.dead_forwarded ?? 0) : 0);
    return field === "queue" ? name(a).localeCompare(name(b)) : value(b) - value(a);
  }

  function view({ queues, rest }, isFiltered = false) {
    const foldable = isFiltered ? [] : queues.filter(isFoldable);
    const rows = queues.filter((queue) => isUnfolded || !foldable.includes(queue));
    const retrying = rest.retrying > 0 ? `, ${number(rest.retrying)} retrying` : "";
    return [
      table({
        label: "Queues",
        columns: COLUMNS.filter((column) => !(isBrief && column.isDetail)).map(sortable),
        rows: sortedBy ? rows.sort(compare) : rows,
        key: (row) => row.queue,
        empty: foldable.length > 0 ? "All queues are temporary." : "No queue matches the filter.",
      }),
      foldable.length > 0 && foldButton(foldable),
      rest.queues > 0 &&
        h(
          "p.empty",
          `Not listed: ${count(rest.queues, "more queue")}, with ${number(rest.waiting)} waiting${retrying} and ${number(rest.dead)} dead. `,
          h("a", { href: route("queues", "all") }, "All queues by name"),
        ),
    ];
  }

  return { order: () => (sortedBy ? `By ${sortedBy.title.toLowerCase()}` : "By severity"), view };
}

export function noQueues() {
  if (!maySomewhere("admin")) return h("p.lead", noneVisible("queues"));
  return section(
    "No queues yet",
    null,
    h("p", "A queue stores messages until a consumer acknowledges them. Create one, then send it a test message."),
    buttonRow(mainButton("New queue", openNewQueueDialog)),
  );
}

const total = () => count(connection.overview.total.queues, "queue");

function allQueuesScreen() {
  const list = pager("queue/list", "queues", { isByHost: true, isOfQueues: true });
  const view = (page) => [
    head(h("h1", "Queues by name"), h("span.soft", total()), list.filter()),
    table({
      label: "Queues",
      columns: [
        {
          title: "Queue",
          kind: "name",
          cell: (row) => [queueLink(row.queue, row.original_name ?? null), " ", badges(row)],
        },
        { title: "Messages", kind: "n", cell: (row) => amount(row.messages) },
        { title: "In flight", kind: "n mid", cell: (row) => amount(row.unacknowledged) },
        { title: "Retrying", kind: "n mid", cell: (row) => amount(row.retrying, "warn") },
        { title: "Dead", kind: "n", cell: (row) => deadCell(row, row.dead_letter) },
        { title: "Consumers", kind: "n mid", cell: (row) => amount(row.subscribers + row.polls) },
        { title: "On disk", kind: "n wide", cell: (row) => bytes(row.disk_bytes) },
      ],
      rows: page.rows,
      key: (row) => row.queue,
      empty: list.empty(noneVisible("queues")),
    }),
    list.buttons(page),
  ];
  return { title: "Queues", load: list.load, view };
}

export function queuesScreen(which) {
  if (which === "all") return allQueuesScreen();
  if (which === "policies") return policiesScreen();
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
        connection.overview.rest.queues > 0 && h("a", { href: route("queues", "all") }, `All ${total()}`),
        h("a", { href: route("queues", "policies") }, "Policies"),
        hostFilter(),
        filterField("Filter by name", match, filter),
        maySomewhere("admin") && mainButton("New queue", openNewQueueDialog),
      ),
      queues.view(overview, match !== ""),
    ];
  }

  const load = () =>
    match || chosenHost() ? runCommand("overview/show", { match, vhost: chosenHost() }) : connection.overview;
  return { title: "Queues", load, view };
}
