// The list of topics, and the screen for one topic with its subscriptions and archive.
import { runCommand, may, maySomewhere } from "./api.js";
import { openConnectDialog } from "./connect.js";
import { connection } from "./connection.js";
import { openNewSubscriptionDialog, openNewTopicDialog, deleteButton } from "./create.js";
import { h } from "./dom.js";
import { capitalize, count, number, rate, route, size, topicName } from "./format.js";
import {
  amount,
  confirmAction,
  button,
  head,
  localButton,
  mainButton,
  mark,
  queueLink,
  section,
  table,
} from "./parts.js";
import { archiveChart, openReplayDialog } from "./replay.js";
import { isRecent, taskList } from "./tasks.js";
import { action, showToast } from "./screen.js";
import { openTestMessageDialog } from "./test-message.js";

export function topicsScreen() {
  const view = ({ topics }) =>
    h(
      "div.column",
      head(h("h1", "Topics"), maySomewhere("admin") && mainButton("New topic", openNewTopicDialog)),
      h("p.intro", "A topic copies each message to its matching subscriptions and stores it in an archive for replay."),
      table({
        label: "Topics",
        columns: [
          { title: "Topic", kind: "name", cell: ({ topic }) => h("a.row", { href: route("topic", topic) }, topic) },
          { title: "Subscriptions", kind: "n", cell: (row) => amount(row.subscriptions) },
          { title: "Published", kind: "n mid", cell: (row) => amount(row.published) },
          { title: "Archived", kind: "n", cell: (row) => amount(row.archive_messages) },
          { title: "Size", kind: "n mid", cell: (row) => size(row.archive_bytes ?? 0) },
        ],
        rows: topics,
        key: (row) => row.topic,
        empty: "There are no topics that this key can view.",
      }),
    );
  return { title: "Topics", load: () => runCommand("topic/list"), view };
}

function subscriptionName({ queue, severity, kinds, prefix, state, lag }) {
  const filter = [kinds && `kinds ${kinds}`, prefix && `subject prefix ${prefix}`].filter(Boolean).join("; ");
  return h(
    "div.marked",
    mark(severity),
    h(
      "div",
      queueLink(queue),
      h("small", capitalize(filter || "all messages")),
      state !== "live" && h("small.warn", `${capitalize(state)}, ${count(lag, "message")} behind`),
    ),
  );
}

function pauseButton({ queue: name, state }) {
  const resume = action(async () => {
    await runCommand("subscription/resume", { name });
    showToast(`Resumed ${name}.`);
  });
  const confirmation = {
    title: `Pause ${name}?`,
    text: "The subscription stops receiving messages, and its tasks are stopped. When you resume it, it catches up on the messages that are still in the archive.",
    verb: "Pause",
    async work() {
      await runCommand("subscription/pause", { name });
      return `${name} is paused.`;
    },
  };
  if (state === "paused") return button("Resume", resume, { "aria-label": `Resume ${name}` });
  return button("Pause", () => confirmAction(confirmation), { "aria-label": `Pause ${name}` });
}

function subscriptions(topic) {
  const { topic: name, subscriptions: rows, subscription_count: all } = topic;
  const isOwner = may(topicName(name), "manage", "admin");
  const buttons = (row) => [
    topic.archive_since_ms &&
      row.state !== "paused" &&
      may(row.queue, "manage") &&
      button("Replay", () => openReplayDialog(row.queue, topic), { "aria-label": `Replay to ${row.queue}` }),
    isOwner && pauseButton(row),
  ];
  return section(
    "Subscriptions",
    isOwner && maySomewhere("admin") && button("New subscription", () => openNewSubscriptionDialog(name)),
    table({
      label: "Subscriptions",
      columns: [
        { title: "Subscription", kind: "name", cell: subscriptionName },
        { title: "Ready", kind: "n", cell: (row) => amount(row.waiting) },
        { title: "Retrying", kind: "n mid", cell: (row) => amount(row.retrying, "warn") },
        { title: "Dead", kind: "n mid", cell: (row) => amount(row.dead, row.severity) },
        { title: "Consumers", kind: "n mid", cell: (row) => amount(row.consumers) },
        { kind: "do", cell: buttons },
      ],
      rows,
      key: (row) => row.queue,
      empty: "This topic has no subscriptions.",
    }),
    all > rows.length && h("p.empty", `And ${number(all - rows.length)} more. Find them by name.`),
  );
}

export function topicScreen(name) {
  function view(topic) {
    const isOwn = (task) => topic.subscriptions.some(({ queue }) => queue === task.queue);
    const tasks = connection.overview.tasks.filter(isRecent).filter(isOwn);
    const archive = topic.archive_since_ms
      ? `The archive retains messages for ${count(topic.archive_days, "day")}.`
      : "The topic has no archive.";
    return h(
      "div.column",
      head(
        h("h1", name),
        localButton("Connect", () => openConnectDialog(name, "topic")),
        may(topicName(name), "publish") &&
          button("Send a test message", () => openTestMessageDialog(name, { isTopic: true })),
      ),
      h(
        "p.lead",
        topic.in > 0 ? `${rate(topic.in)} messages are published per second. ` : "No messages are being published. ",
        archive,
      ),
      topic.archive_since_ms && archiveChart(topic),
      subscriptions(topic),
      tasks.length > 0 && section("Tasks", null, taskList(tasks)),
      topic.subscription_count === 0 && may(topicName(name), "admin") && deleteButton("topic", name, "its archive"),
    );
  }
  return { title: name, load: () => runCommand("topic/inspect", { name }), view };
}
