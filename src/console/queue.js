// The screen for one queue. It starts with what an operator needs in an incident: the problems, the counts, and the
// failed messages with their actions. Charts, consumers and topics follow, and the settings are at the side.
import { runCommand, may } from "./api.js";
import { bar, queueCharts } from "./charts.js";
import { connectionCode, loadAddresses, openConnectDialog } from "./connect.js";
import { confirmEndSession, consumerTable } from "./consumers.js";
import { deleteButton } from "./create.js";
import { deadLetterFinder, deadLetters, deadText, heldDeadLetters, messageCount } from "./dead-letters.js";
import { h } from "./dom.js";
import { bindToExchangeButton } from "./exchanges.js";
import { clock, count, number, route, topicName } from "./format.js";
import { historySection, isRange } from "./history.js";
import { messageList } from "./messages.js";
import { outcomeList } from "./outcomes.js";
import { amount, confirmAction, button, head, localButton, mainButton, section, shownName } from "./parts.js";
import { blamedPolicy, policySection } from "./policies.js";
import { queueProblemList } from "./problems.js";
import { countAndAsk } from "./question.js";
import { badges, bytes, oldest } from "./queues.js";
import { newScheduleButton, scheduleSection } from "./schedules.js";
import { action, showToast } from "./screen.js";
import { isRecent, taskList } from "./tasks.js";
import { openSettingDialog, settingsList, usedSettings } from "./settings.js";
import { openBindDialog, topicsOfQueue } from "./subscriptions.js";
import { tagList } from "./tags.js";
import { openTestMessageDialog } from "./test-message.js";
import { openMoveDialog } from "./transfer.js";
import { countTrash, trashLink } from "./trash.js";
import { purgeOutcome, purgedCount, trashOutlook } from "./undo.js";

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

/** Returns true if the queue has no consumer and was empty throughout its recorded history. */
const isUnused = (queue) =>
  messageCount(queue) + queue.session_count + queue.polls === 0 &&
  ![...queue.history.in, ...queue.depth_history.depth, ...queue.depth_history.dead].some(Boolean);

function pauseButton({ queue: name, paused, held_until_ms }, suffix = "") {
  const resume = action(async () => {
    await runCommand("queue/resume", { name });
    showToast(`Resumed ${name}.`);
  });
  const confirmation = {
    title: `Pause ${name}?`,
    text: "Consumers receive no more messages until you resume the queue. Publishes are still accepted, and consumers can finish their in-flight messages. Messages still expire.",
    verb: "Pause",
    async work() {
      await runCommand("queue/pause", { name });
      return `${name} is paused.`;
    },
  };
  return [
    (paused || held_until_ms) && mainButton(`Resume${suffix}`, resume),
    !paused && button(`Pause${suffix}`, () => confirmAction(confirmation)),
  ];
}

function purgeHandler({ queue }) {
  function ask(dryRun, answer) {
    const total = purgedCount(dryRun);
    if (total === 0) return showToast("There are no waiting, retrying or delayed messages to delete.");
    confirmAction({
      title: `Delete ${count(total, "message")} from ${queue}?`,
      text: [
        "This deletes the waiting, retrying and delayed messages. Newer messages, in-flight messages and dead letters remain. ",
        trashOutlook(dryRun),
      ],
      verb: `Delete ${number(total)}`,
      work: async () => purgeOutcome(queue, await answer()),
    });
  }
  return action(() => countAndAsk("msg/purge", { queue }, ask));
}

/** The labels of the reasons for which a message leaves a queue, other than acks and moves. */
const REMOVALS = {
  deleted: "Deleted",
  expired: "Expired",
  expired_undelivered: "Expired undelivered",
  discarded: "Discarded",
  exhausted: "Exhausted",
  overflowed: "Overflowed",
  unroutable: "Unroutable",
  merged: "Merged",
  lost: "Lost",
};

function figures(queue, dead) {
  const figure = (name, value) => h("div", h("dt", name), h("dd", value));
  return h(
    "dl.figures",
    figure("Waiting", amount(queue.waiting)),
    figure("In flight", amount(queue.in_flight)),
    figure("Retrying", amount(queue.retrying, "warn")),
    figure("Delayed", amount(queue.delayed)),
    figure("Dead", h("span", { class: dead.total > 0 ? (queue.severity ?? "warn") : "zero" }, deadText(dead))),
    figure("Oldest", oldest(queue)),
    Object.entries(REMOVALS).map(([key, label]) => queue.ledger[key] > 0 && figure(label, amount(queue.ledger[key]))),
  );
}

function storage(queue) {
  const item = (name, value) => h("li.setting", h("span", name), h("span", value));
  return section(
    "Storage",
    null,
    h(
      "ul",
      item("In memory", bytes(queue.resident_bytes)),
      item("On disk", bytes(queue.disk_bytes)),
      queue.segments > 0 && [item("Paged out", amount(queue.paged_messages)), item("Segments", amount(queue.segments))],
    ),
  );
}

/**
 * Returns a button for each command in a problem's advice that the screen can carry out. A redrive is not among them,
 * because the dead letters have their own section. showMessages(state) must list the messages in that state.
 */
function remedies(queue, { cause, next }, showMessages) {
  const advised = (pattern) => new RegExp(`'holdfastctl ${pattern}`).exec(next) ?? [];
  const [, state] = advised("msg search [^']* --state (\\w+)");
  const consumer = queue.sessions.find(({ session }) => `${session}` === advised("consumer end [^']* (\\d+)'")[1]);
  const settings = [...next.matchAll(/'holdfastctl queue set \S+ ([a-z-]+)=/g)]
    .map(([, advisedName]) => usedSettings(queue).find(({ name }) => name === advisedName))
    .filter((setting) => setting?.may_set);
  const policy = blamedPolicy({ queue: queue.queue, cause });
  return [
    policy && localButton("Show the policy", () => location.assign(policy.href)),
    may(queue.queue, "manage") && [
      advised(queue.paused ? "queue resume" : "queue pause").length > 0 && pauseButton(queue, " delivery"),
      consumer && button(`End consumer ${consumer.session} now`, () => confirmEndSession(queue.queue, consumer)),
      advised("msg purge").length > 0 && button("Purge the queue", purgeHandler(queue)),
    ],
    settings.map((setting) => button(`Change ${setting.name}`, () => openSettingDialog(queue.queue, setting))),
    state && queue.keys && localButton("Show the messages", () => showMessages(state)),
  ];
}

function setupButtons(queue) {
  const { queue: name, kind } = queue;
  return h(
    "p.quick",
    localButton("Connect", () => openConnectDialog(name, kind, queue.original_name)),
    kind !== "dlq" && [
      may(name, "publish") && button("Send a test message", () => openTestMessageDialog(name)),
      newScheduleButton(name),
      may(name, "manage", "admin") && button("Bind to a topic", () => openBindDialog({ name })),
    ],
    bindToExchangeButton(queue),
  );
}

export function queueScreen(name, range) {
  let addresses;
  // The order of the messages and the charts is chosen once, so that it does not change under the pointer.
  let startsWithMessages = isRange(range) ? false : undefined;
  const history = historySection({ queue: name, address: route("queue", name), range });
  const findDeadLetters = deadLetterFinder();
  const problems = queueProblemList();
  const messages = messageList(name);
  const outcomes = outcomeList(name);
  const settings = settingsList(name);
  const schedules = scheduleSection(name);

  async function load() {
    const queue = await runCommand("queue/inspect", { name });
    const [dead, inTrash] = await Promise.all([findDeadLetters(queue), countTrash(name), schedules.load()]);
    startsWithMessages ??= dead.total + queue.retrying > 0 || Boolean(queue.forwarded);
    if (isUnused(queue)) addresses ??= await loadAddresses();
    // The server omits the message keys if the access key has no permission to read messages.
    const [page, finished] = queue.keys ? await Promise.all([messages.load(queue, dead), outcomes.load()]) : [];
    return { queue, dead, inTrash, page, finished };
  }

  function incident(queue, dead, inTrash) {
    const hasDead = dead.total > 0 && Boolean(dead.reasons);
    const aboutDead = (hasDead || queue.forwarded) && queue.problems.find(({ kind }) => kind === "dead-letters");
    const tasks = [...queue.tasks, ...dead.tasks].filter(isRecent);
    return h(
      "div",
      head(
        h("div.title", h("h1", shownName(name, queue.original_name)), badges(queue)),
        may(name, "manage") && [
          pauseButton(queue),
          button("Move", () => openMoveDialog(name, { holder: dead.total > 0 && dead.holder }), {
            "aria-label": "Move to another queue",
          }),
          button("Purge", purgeHandler(queue)),
        ],
      ),
      queue.held_until_ms &&
        h("p.soft", `A snooze holds this queue until ${clock(queue.held_until_ms)}. Resume ends the hold.`),
      figures(queue, dead),
      trashLink(name, inTrash),
      problems(
        queue.problems.filter((problem) => problem !== aboutDead),
        (problem) => remedies(queue, problem, messages.show),
      ),
      hasDead && deadLetters(queue, dead, aboutDead, messages.showDead),
      queue.forwarded && heldDeadLetters(queue, !hasDead && aboutDead, messages.showDead),
      tasks.length > 0 && section("Tasks", null, taskList(tasks)),
    );
  }

  function view({ queue, dead, inTrash, page, finished }) {
    const ownsOnlyTopic = queue.kind === "subscription" && queue.topic && may(topicName(queue.topic), "admin");
    const mayDelete = queue.kind !== "dlq" && (may(name, "admin") || ownsOnlyTopic);
    const list = page
      ? messages.view(queue, dead, page)
      : section("Messages", null, h("p.empty", "You need the inspect or manage permission to view messages."));
    const isInUse = !isUnused(queue) || dead.total > 0;
    const isNew = queue.ledger.entered === 0;
    const invitation =
      !isInUse &&
      section(
        "Connect a client",
        null,
        h("div.column", connectionCode(name, queue.kind, addresses, queue.original_name)),
      );
    return h(
      "div.split.queue",
      h(
        "div",
        incident(queue, dead, inTrash),
        startsWithMessages && list,
        isNew && invitation,
        history({ holder: dead.holder, live: isInUse && (() => queueCharts(queue, !dead.holder)) }),
        !isNew && invitation,
        consumerTable(queue),
        topicsOfQueue(queue),
        schedules.view(),
        !startsWithMessages && list,
        finished && outcomes.view(finished),
      ),
      h(
        "div.side",
        policySection(queue),
        section("When a message fails", null, h("p.soft", queue.on_failure)),
        section("Set up", null, setupButtons(queue)),
        busiestKeys(queue.keys),
        settings(queue),
        storage(queue),
        tagList(queue),
        mayDelete && deleteButton(queue.kind, name),
      ),
    );
  }

  return { title: name, load, view };
}
