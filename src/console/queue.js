// The screen for one queue or subscription: problems, rates, dead letters, messages, consumers and settings.
import { runCommand, may, maySee } from "./api.js";
import { bar, rateChart } from "./charts.js";
import { deleteButton } from "./create.js";
import { deadLetterQueue, deadLetters } from "./dead-letters.js";
import { h } from "./dom.js";
import { capitalize, count, duration, now, number, route } from "./format.js";
import { messageList } from "./messages.js";
import { amount, confirmAction, button, head, mark, section, table } from "./parts.js";
import { bytes, oldest } from "./queues.js";
import { openReplayDialog } from "./replay.js";
import { isRecent, taskList } from "./tasks.js";
import { settingsList } from "./settings.js";
import { openTestMessageDialog } from "./test-message.js";

const PROTOCOLS = { websocket: "WebSocket", amqp: "AMQP" };

function confirmEndSession(queue, { session, in_flight }) {
  confirmAction({
    title: `End session ${session}?`,
    text: "The connection is closed, and its in-flight messages are delivered to other consumers.",
    verb: `End it and requeue ${number(in_flight)}`,
    async work() {
      await runCommand("session/end", { queue, id: session });
      return `Session ${session} has ended.`;
    },
  });
}

function sessionName({ session, state, protocol, since_ms, until_ms }) {
  const note =
    state === "saved"
      ? h("small.warn", `Disconnected, expires in ${duration(until_ms - now())}`)
      : h("small", `${PROTOCOLS[protocol]}, for ${duration(now() - since_ms)}`);
  return [`Session ${session}`, note];
}

function consumers({ queue, sessions, session_count, consumers: connected, leases, polls }) {
  const isPolled = leases.count > 0 || polls > 0;
  const endButton = (row) =>
    button("End", () => confirmEndSession(queue, row), { "aria-label": `End session ${row.session}` });
  return section(
    "Consumers",
    h("span.soft", `${number(connected)} connected`),
    table({
      label: "Consumers",
      columns: [
        { title: "Consumer", kind: "name", cell: sessionName },
        { title: "In flight", kind: "n", cell: ({ in_flight, capacity }) => `${number(in_flight)} of ${number(capacity)}` },
        {
          title: "Oldest",
          kind: "n",
          cell: ({ longest_age_ms: age }) => (age == null ? amount(null) : duration(age)),
        },
        may(queue, "manage") && { kind: "do", cell: endButton },
      ],
      rows: sessions,
      key: (row) => row.session,
      empty: "No consumers are connected.",
    }),
    session_count > sessions.length && h("p.empty", `And ${number(session_count - sessions.length)} more.`),
    isPolled &&
      h("p.empty", `SQS and SMQ: ${count(leases.count, "message")} in flight, ${count(polls, "request")} waiting.`),
  );
}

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

function summary(queue) {
  const figure = (name, value) => h("div", h("dt", name), h("dd", value));
  const problem = ({ severity, text, cause, next }) =>
    h("div.lead.marked", mark(severity), h("p", capitalize(text), h("small", `${cause} ${next}`)));
  const topic =
    queue.topic && maySee(queue.topic) ? h("a", { href: route("topic", queue.topic) }, queue.topic) : queue.topic;
  return [
    topic && h("p.soft", "A subscription of ", topic, "."),
    h("div", queue.problems.map(problem)),
    h(
      "dl.figures",
      figure("Waiting", amount(queue.waiting)),
      figure("In flight", amount(queue.in_flight)),
      figure("Delayed", amount(queue.delayed)),
      figure("Dead", amount(queue.dead, queue.severity)),
      figure("Oldest", oldest(queue)),
      figure("In memory", bytes(queue.resident_bytes)),
      figure("On disk", bytes(queue.disk_bytes)),
      queue.segments > 0 && figure("Paged out", amount(queue.paged_messages)),
      queue.segments > 0 && figure("Segments", amount(queue.segments)),
    ),
  ];
}

export function queueScreen(name) {
  const chart = rateChart();
  const messages = messageList(name);
  const settings = settingsList(name);

  async function load() {
    const queue = await runCommand("queue/inspect", { name });
    const targetName = queue.settings.find((setting) => setting.name === "dead-letter-queue")?.value;
    const target = targetName && maySee(targetName) && (await runCommand("queue/inspect", { name: targetName }));
    // The server omits the message keys if the access key has no permission to read messages.
    return { queue, targetName, target, page: queue.keys && (await messages.load(queue)) };
  }

  function view({ queue, targetName, target, page }) {
    const tasks = queue.tasks.filter(isRecent);
    const all = queue.waiting + queue.in_flight + queue.delayed + queue.dead;
    const maySend = queue.kind === "queue" && may(name, "publish");
    // A user who can view the topic starts replays from the topic screen, which shows the archive.
    const mayReplay = queue.topic && !maySee(queue.topic) && queue.state !== "paused" && may(name, "manage");
    const mayDelete = queue.kind !== "dlq" && (may(name, "admin") || (queue.topic && may(queue.topic, "admin")));
    return [
      head(
        h("h1", name),
        maySend && button("Send a test message", () => openTestMessageDialog(name)),
        mayReplay && button("Replay", () => openReplayDialog(name)),
      ),
      summary(queue),
      h(
        "div.split",
        h(
          "div",
          chart(queue.history),
          tasks.length > 0 && section("Tasks", null, taskList(tasks)),
          queue.reasons?.top.length > 0 && deadLetters(queue, messages.showDead),
          targetName && deadLetterQueue(targetName, target),
          page
            ? messages.view(queue, page)
            : section("Messages", null, h("p.empty", "You need the inspect or manage permission to view messages.")),
        ),
        h(
          "div.side",
          consumers(queue),
          busiestKeys(queue.keys),
          settings(queue),
          mayDelete && deleteButton(queue.kind, name, count(all, "message")),
        ),
      ),
    ];
  }

  return { title: name, load, view };
}
