// Topics, and one topic with its subscriptions: who gets what, and can they have it again?
import { call, may, maySomewhere } from "./api.js";
import { connection } from "./connection.js";
import { askNewSubscription, askNewTopic, deleteButton } from "./create.js";
import { h } from "./dom.js";
import { capitalize, count, number, rate, route, size } from "./format.js";
import { amount, askFirst, button, head, mainButton, mark, queueLink, section, table } from "./parts.js";
import { archiveChart, askReplay } from "./replay.js";
import { isRecent, taskList } from "./tasks.js";
import { action, say } from "./screen.js";
import { askTestMessage } from "./test-message.js";

export function topicsScreen() {
  const view = ({ topics }) =>
    h(
      "div.column",
      head(h("h1", "Topics"), maySomewhere("admin") && mainButton("New topic", askNewTopic)),
      h(
        "p.intro",
        "A topic gives each message to all its subscriptions, and keeps it in an archive from which it can be replayed.",
      ),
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
        empty: "There is no topic that this key may see.",
      }),
    );
  return { title: "Topics", load: () => call("topic/list"), view };
}

function subscriptionName({ queue, severity, kinds, prefix, state, lag }) {
  const filter = [kinds && `kinds ${kinds}`, prefix && `paths that begin with ${prefix}`].filter(Boolean).join("; ");
  return h(
    "div.marked",
    mark(severity),
    h(
      "div",
      queueLink(queue),
      h("small", capitalize(filter || "all messages")),
      state !== "live" && h("small.warn", `${capitalize(state)}, ${number(lag)} to catch up on`),
    ),
  );
}

function pauseButton({ queue: name, state }) {
  const resume = action(async () => {
    await call("subscription/resume", { name });
    say(`${name} gets messages again.`);
  });
  const question = {
    title: `Pause ${name}?`,
    text: "It gets no new messages, and its tasks are stopped. When it is resumed, it catches up on what the archive still has.",
    verb: "Pause",
    async work() {
      await call("subscription/pause", { name });
      return `${name} is paused.`;
    },
  };
  if (state === "paused") return button("Resume", resume, { "aria-label": `Resume ${name}` });
  return button("Pause", () => askFirst(question), { "aria-label": `Pause ${name}` });
}

function subscriptions(topic) {
  const { topic: name, subscriptions: rows, subscription_count: all } = topic;
  const isOwner = may(name, "manage", "admin");
  const buttons = (row) => [
    topic.archive_since_ms &&
      row.state !== "paused" &&
      may(row.queue, "manage") &&
      button("Replay", () => askReplay(row.queue, topic), { "aria-label": `Replay to ${row.queue}` }),
    isOwner && pauseButton(row),
  ];
  return section(
    "Subscriptions",
    isOwner && maySomewhere("admin") && button("New subscription", () => askNewSubscription(name)),
    table({
      label: "Subscriptions",
      columns: [
        { title: "Subscription", kind: "name", cell: subscriptionName },
        { title: "Waiting", kind: "n", cell: (row) => amount(row.waiting) },
        { title: "Dead", kind: "n mid", cell: (row) => amount(row.dead, row.severity) },
        { title: "Consumers", kind: "n mid", cell: (row) => amount(row.consumers) },
        { kind: "do", cell: buttons },
      ],
      rows,
      key: (row) => row.queue,
      empty: "Nobody has subscribed yet.",
    }),
    all > rows.length && h("p.empty", `And ${number(all - rows.length)} more. Find them by name.`),
  );
}

export function topicScreen(name) {
  function view(topic) {
    const isOurs = (task) => topic.subscriptions.some(({ queue }) => queue === task.queue);
    const tasks = connection.overview.tasks.filter(isRecent).filter(isOurs);
    const archive = topic.archive_since_ms
      ? `The archive keeps them for ${count(topic.archive_days, "day")}.`
      : "It has no archive.";
    return h(
      "div.column",
      head(
        h("h1", name),
        may(name, "publish") && button("Send a test message", () => askTestMessage(name, { isTopic: true })),
      ),
      h(
        "p.lead",
        topic.in > 0 ? `${rate(topic.in)} messages a second come in. ` : "No messages come in just now. ",
        archive,
      ),
      topic.archive_since_ms && archiveChart(topic),
      subscriptions(topic),
      tasks.length > 0 && section("Tasks", null, taskList(tasks)),
      topic.subscription_count === 0 && may(name, "admin") && deleteButton("topic", name, "its archive"),
    );
  }
  return { title: name, load: () => call("topic/inspect", { name }), view };
}
