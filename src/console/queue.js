// The screen for one queue: problems, charts, topics, dead letters, messages, consumers and settings.
import { runCommand, may, maySee } from "./api.js";
import { bar, queueCharts } from "./charts.js";
import { connectionCode, loadPorts, openConnectDialog } from "./connect.js";
import { consumerTable } from "./consumers.js";
import { deleteButton } from "./create.js";
import { deadLetterQueue, deadLetters, forwardedDeadLetters, heldDeadLetters } from "./dead-letters.js";
import { h } from "./dom.js";
import { bindToExchangeButton } from "./exchanges.js";
import { capitalize, count, number, route, topicName } from "./format.js";
import { messageList } from "./messages.js";
import { outcomeList } from "./outcomes.js";
import { amount, confirmAction, button, head, localButton, mainButton, mark, section, shownName } from "./parts.js";
import { advice } from "./problems.js";
import { badges, bytes, oldest } from "./queues.js";
import { newScheduleButton, scheduleSection } from "./schedules.js";
import { action, showToast } from "./screen.js";
import { isRecent, taskList } from "./tasks.js";
import { settingsList } from "./settings.js";
import { openBindDialog, topicsOfQueue } from "./subscriptions.js";
import { tagList } from "./tags.js";
import { openTestMessageDialog } from "./test-message.js";

function busiestKeys(keys) {
  if (!keys?.top.some(({ key }) => key)) return null;
  const item = (entry) =>
    h("li", h("span", entry.key || "(no key)"), h("span.n", number(entry.count)), bar(entry.count / keys.scanned));
  return section(
    "Most frequent message keys",
    keys.scanned < keys.total && h("span.soft", `Among the oldest ${number(keys.scanned)} in memory`),
    h("ul.shares", keys.top.map(item)),
  );
}

const messageCount = (queue) => queue.waiting + queue.in_flight + queue.retrying + queue.delayed + queue.dead;

/** Returns true if the queue has no consumer and was empty throughout its recorded history. */
const isUnused = (queue) =>
  messageCount(queue) + queue.session_count + queue.polls === 0 &&
  ![...queue.history.in, ...queue.depth_history.depth, ...queue.depth_history.dead].some(Boolean);

function pauseButton({ queue: name, paused }) {
  const resume = action(async () => {
    await runCommand("queue/resume", { name });
    showToast(`Resumed ${name}.`);
  });
  const confirmation = {
    title: `Pause ${name}?`,
    text: "Consumers receive no more messages until you resume the queue. Publishes are still accepted, and consumers can finish their in-flight messages.",
    verb: "Pause",
    async work() {
      await runCommand("queue/pause", { name });
      return `${name} is paused.`;
    },
  };
  return paused ? mainButton("Resume", resume) : button("Pause", () => confirmAction(confirmation));
}

function purgeHandler({ queue, paged_messages }) {
  return action(async () => {
    const dry = await runCommand("msg/purge", { queue, "dry-run": true });
    const total = dry.purged + (dry.skipped ?? 0);
    if (total === 0) return showToast("There are no waiting, retrying or delayed messages to delete.");
    // Limit the purge to the current number of messages, so that it spares those that arrive while the dialog is open.
    // Omit the limit if messages are paged out to disk, because the server would have to read each of them instead of
    // deleting whole files. A purge with a limit would also leave a subscription's lag.
    const limit = paged_messages > 0 || dry.skipped ? undefined : total;
    confirmAction({
      title: `Delete ${count(total, "message")} from ${queue}?`,
      text: [
        "This deletes the waiting, retrying and delayed messages",
        !limit && ", including any that arrive before you confirm",
        ". In-flight messages and dead letters remain. This cannot be undone.",
      ],
      verb: `Delete ${number(total)}`,
      async work() {
        const { purged, skipped = 0, remaining_archived: lag } = await runCommand("msg/purge", { queue, count: limit });
        return `Deleted ${number(purged + skipped)}.${lag ? ` A lag of ${number(lag)} remains.` : ""}`;
      },
    });
  });
}

/** The labels of the reasons for which a message leaves a queue, other than acks and moves. */
const REMOVALS = {
  deleted: "Deleted",
  expired: "Expired",
  expired_undelivered: "Expired undelivered",
  discarded: "Discarded",
  merged: "Merged",
  lost: "Lost",
};

/** Includes the forwarded dead letters. Several queues can hold copies, so the fullest one counts. */
function deadCount({ dead, severity, dead_letters_in = [] }) {
  const holders = dead_letters_in.filter((holder) => !holder.delay_queue);
  if (holders.length === 0) return amount(dead, severity);
  const fullest = holders.reduce((a, b) => (b.count > a.count ? b : a));
  const isMinimum = holders.length > 1 || !fullest.exact;
  return h("a", { href: route("queue", fullest.queue) }, number(dead + fullest.count), isMinimum && "+");
}

function summary(queue) {
  const figure = (name, value) => h("div", h("dt", name), h("dd", value));
  const problem = (found) =>
    h("div.lead.marked", mark(found.severity), h("p", capitalize(found.text), h("small", advice(found))));
  return [
    h("div", queue.problems.map(problem)),
    h(
      "dl.figures",
      figure("Waiting", amount(queue.waiting)),
      figure("In flight", amount(queue.in_flight)),
      figure("Retrying", amount(queue.retrying, "warn")),
      figure("Delayed", amount(queue.delayed)),
      figure("Dead", deadCount(queue)),
      figure("Oldest", oldest(queue)),
      figure("In memory", bytes(queue.resident_bytes)),
      figure("On disk", bytes(queue.disk_bytes)),
      queue.segments > 0 && figure("Paged out", amount(queue.paged_messages)),
      queue.segments > 0 && figure("Segments", amount(queue.segments)),
      Object.entries(REMOVALS).map(([key, label]) => queue.ledger[key] > 0 && figure(label, amount(queue.ledger[key]))),
    ),
    h("p.intro", queue.on_failure),
  ];
}

export function queueScreen(name) {
  let ports;
  const messages = messageList(name);
  const outcomes = outcomeList(name);
  const settings = settingsList(name);
  const schedules = scheduleSection(name);

  async function load() {
    const queue = await runCommand("queue/inspect", { name });
    await schedules.load();
    const targetName = queue.settings.find((setting) => setting.name === "dead-letter-queue")?.value;
    const target = targetName && maySee(targetName) && (await runCommand("queue/inspect", { name: targetName }));
    if (isUnused(queue)) ports ??= await loadPorts();
    // The server omits the message keys if the access key has no permission to read messages.
    const [page, finished] = queue.keys ? await Promise.all([messages.load(queue), outcomes.load()]) : [];
    return { queue, targetName, target, page, finished };
  }

  function view({ queue, targetName, target, page, finished }) {
    const tasks = queue.tasks.filter(isRecent);
    const all = messageCount(queue);
    const maySend = queue.kind !== "dlq" && may(name, "publish");
    const mayBind = queue.kind !== "dlq" && may(name, "manage", "admin");
    const ownsOnlyTopic = queue.kind === "subscription" && queue.topic && may(topicName(queue.topic), "admin");
    const mayDelete = queue.kind !== "dlq" && (may(name, "admin") || ownsOnlyTopic);
    return [
      head(
        h("div.title", h("h1", shownName(name, queue.original_name)), badges(queue)),
        localButton("Connect", () => openConnectDialog(name, queue.kind)),
        maySend && button("Send a test message", () => openTestMessageDialog(name)),
        queue.kind !== "dlq" && newScheduleButton(name),
        mayBind && button("Bind to a topic", () => openBindDialog({ name })),
        bindToExchangeButton(queue),
        may(name, "manage") && [pauseButton(queue), button("Purge", purgeHandler(queue))],
      ),
      summary(queue),
      isUnused(queue)
        ? section("Connect a client", null, h("div.column", connectionCode(name, queue.kind, ports)))
        : queueCharts(queue),
      h(
        "div.split",
        h(
          "div",
          topicsOfQueue(queue),
          schedules.view(),
          consumerTable(queue),
          tasks.length > 0 && section("Tasks", null, taskList(tasks)),
          queue.reasons?.total > 0 && deadLetters(queue, messages.showDead),
          queue.dead_letters_in && forwardedDeadLetters(queue),
          queue.forwarded && heldDeadLetters(queue, messages.showDead),
          targetName && deadLetterQueue(targetName, target),
          page
            ? messages.view(queue, page)
            : section("Messages", null, h("p.empty", "You need the inspect or manage permission to view messages.")),
          finished && outcomes.view(finished),
        ),
        h(
          "div.side",
          busiestKeys(queue.keys),
          settings(queue),
          tagList(queue),
          mayDelete && deleteButton(queue.kind, name, count(all, "message")),
        ),
      ),
    ];
  }

  return { title: name, load, view };
}
