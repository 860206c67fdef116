// The list of topics and exchanges, and the screen for one of them with its subscriptions or bindings.
import { runCommand, may, maySee, maySomewhere } from "./api.js";
import { openConnectDialog } from "./connect.js";
import { connection } from "./connection.js";
import { openNewSubscriptionDialog, openNewTopicDialog, deleteButton } from "./create.js";
import { h } from "./dom.js";
import { newBindingButton, newExchangeButton } from "./exchanges.js";
import { count, number, rate, route, size, splitHost, splitName, topicName } from "./format.js";
import { pager } from "./pager.js";
import {
  amount,
  button,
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
import { policyBadges, policySection } from "./policies.js";
import { archiveChart, openReplayDialog } from "./replay.js";
import { openRouteDialog } from "./routing.js";
import { newScheduleButton, scheduleSection } from "./schedules.js";
import { openBindDialog, ownsTopic, subscriptionButtons, subscriptionNotes, topicsOfQueue } from "./subscriptions.js";
import { isRecent, taskList } from "./tasks.js";
import { tagList } from "./tags.js";
import { openTestMessageDialog } from "./test-message.js";

const exchangeBadge = ({ exchange_type: type }) => type && h("span.badge", `Exchange: ${type}`);

const topicCell = (row) => [
  h("a.row", { href: route("topic", row.topic) }, shownName(row.topic, row.original_name)),
  row.exchange_type && [" ", exchangeBadge(row), policyBadges(row)],
  hostNote(row.topic),
];

const UNROUTABLE = { title: "Unroutable", kind: "n", cell: (row) => amount(row.unroutable, "warn") };

/** Returns the names of a subscription's queue or exchange. Only a visible one gets a link. */
function destination({ subscription: name, original_destination: original }, hasCounters) {
  const [scope, plain] = splitName(name);
  const isVisible = hasCounters || (scope === "topics" && maySee(name));
  return [
    isVisible ? queueLink(name, original ?? splitHost(name)[1]) : shownName(plain, original),
    scope === "topics" && [" ", h("span.badge", "Exchange")],
    hostNote(name),
  ];
}

export function topicsScreen() {
  const list = pager("topic/list", "topics", { isByHost: true, isOfQueues: true });
  const view = (page) =>
    h(
      "div.column",
      head(
        h("h1", "Topics and exchanges"),
        list.filter(),
        newExchangeButton(),
        maySomewhere("admin") && mainButton("New topic", openNewTopicDialog),
      ),
      h(
        "p.intro",
        "A topic copies each message to its matching subscriptions and stores it in an archive for replay. ",
        "An exchange routes each message to the queues whose bindings match it.",
      ),
      table({
        label: "Topics",
        columns: [
          { title: "Name", kind: "name", cell: topicCell },
          { title: "Destinations", kind: "n", cell: (row) => amount(row.subscriptions) },
          { title: "Published", kind: "n mid", cell: (row) => amount(row.published) },
          page.rows.some((row) => row.exchange_type) && UNROUTABLE,
          { title: "Archived", kind: "n", cell: (row) => amount(row.exchange_type ? null : row.archive_messages) },
          {
            title: "Size",
            kind: "n mid",
            cell: (row) => (row.exchange_type ? amount(null) : size(row.archive_bytes ?? 0)),
          },
        ],
        rows: page.rows,
        key: (row) => row.topic,
        empty: list.empty(noneVisible("topics or exchanges")),
      }),
      list.buttons(page),
    );
  return { title: "Topics", load: list.load, view };
}

function subscriptionName(row) {
  const name = destination(row, row.kind); // The kind is absent if the queue is missing or hidden.
  return h("div.marked", mark(row.queue_missing ? "warn" : row.severity), h("div", name, subscriptionNotes(row)));
}

function subscriptions(topic) {
  const { topic: name, subscriptions: rows, subscription_count: all } = topic;
  const buttons = (row) => subscriptionButtons(row, row.queue, () => openReplayDialog(row.queue, name, topic));
  const isExchange = Boolean(topic.exchange_type);
  const label = isExchange ? "Bindings" : "Subscriptions";
  return section(
    label,
    isExchange
      ? newBindingButton(topic)
      : ownsTopic(name) && [
          maySomewhere("manage", "admin") && button("Bind a queue", () => openBindDialog({ topic: name })),
          maySomewhere("admin") && button("New subscription", () => openNewSubscriptionDialog(name)),
        ],
    table({
      label,
      columns: [
        { title: isExchange ? "Destination" : "Subscription", kind: "name", cell: subscriptionName },
        { title: "Waiting", kind: "n", cell: (row) => amount(row.waiting) },
        { title: "Retrying", kind: "n mid", cell: (row) => amount(row.retrying, "warn") },
        { title: "Dead", kind: "n mid", cell: (row) => amount(row.dead, row.severity) },
        { title: "Consumers", kind: "n mid", cell: (row) => amount(row.consumers) },
        { kind: "do", cell: buttons },
      ],
      rows,
      key: (row) => row.queue,
      empty: isExchange ? "This exchange has no bindings." : "This topic has no subscriptions.",
    }),
    all > rows.length &&
      h(
        "p.empty",
        `And ${number(all - rows.length)} more. `,
        h("a", { href: route("subscriptions", name) }, `All ${label.toLowerCase()}`),
      ),
  );
}

export function subscriptionsScreen(topic) {
  const list = pager("subscription/list", "subscriptions", { topic, isOfQueues: true });
  const title = `Destinations of ${topic}`;
  const name = (row) => [destination(row, row.messages != null), subscriptionNotes(row)];
  const view = (page) =>
    h(
      "div.column",
      head(h("h1", title), list.filter()),
      table({
        label: "Destinations",
        columns: [
          { title: "Destination", kind: "name", cell: name },
          { title: "Messages", kind: "n", cell: (row) => amount(row.messages) },
          { title: "Dead", kind: "n", cell: (row) => amount(row.dead_letter) },
        ],
        rows: page.rows,
        key: (row) => row.subscription,
        empty: list.empty("There are no destinations."),
      }),
      list.buttons(page),
    );
  return { title, load: list.load, view };
}

export function topicScreen(name) {
  const schedules = scheduleSection(topicName(name));

  async function load() {
    const topic = await runCommand("topic/inspect", { name });
    await schedules.load();
    return topic;
  }

  function view(topic) {
    const isSubscribed = (task) => topic.subscriptions.some(({ queue }) => queue === task.queue);
    const isOwn = (task) => (task.topic ? task.topic === name : isSubscribed(task));
    const tasks = connection.overview.tasks.filter(isRecent).filter(isOwn);
    const archive = topic.archive_since_ms
      ? `The archive retains messages for ${count(topic.archive_days, "day")}.`
      : "The topic has no archive.";
    const isExchange = Boolean(topic.exchange_type);
    const isInternal = topic.declaration?.internal;
    const bound = topic.subscription_count;
    const contents = bound > 0 ? `its archive and ${count(bound, "subscription")}` : "its archive";
    return h(
      "div.column",
      head(
        h("div.title", h("h1", shownName(name, topic.original_name)), exchangeBadge(topic), hostNote(name)),
        isExchange && button("Try a routing key", () => openRouteDialog(topic)),
        !isInternal && [
          localButton("Connect", () => openConnectDialog(name, "topic", topic.original_name)),
          may(topicName(name), "publish") &&
            button("Send a test message", () => openTestMessageDialog(name, { isTopic: true, isExchange })),
          newScheduleButton(topicName(name)),
        ],
      ),
      h(
        "p.lead",
        topic.in > 0 ? `${rate(topic.in)} messages are published per second. ` : "No messages are being published. ",
        isExchange ? `${count(topic.unroutable, "message was", "messages were")} unroutable.` : archive,
        isInternal && " The exchange is internal, so clients cannot publish to it.",
      ),
      topic.archive_since_ms && archiveChart(topic),
      subscriptions(topic),
      topicsOfQueue({ ...topic, queue: topicName(name) }, "Receives from"),
      schedules.view(),
      tasks.length > 0 && section("Tasks", null, taskList(tasks)),
      policySection(topic),
      tagList(topic),
      may(topicName(name), "admin") &&
        (isExchange ? deleteButton("exchange", name, "its bindings") : deleteButton("topic", name, contents)),
    );
  }
  return { title: name, load, view };
}
