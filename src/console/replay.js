// The dialogs that replay a time range of a topic's archive to one subscription. A dry run first counts the messages.
// The dry run reads the entire range from disk, so a button starts it instead of every change to the form.
import { runCommand } from "./api.js";
import { axis, drawing } from "./charts.js";
import { h } from "./dom.js";
import { HOUR, MINUTE, count, date, duration, now, number, period } from "./format.js";
import { buttonRow, closeButton, dateField, field, form, localButton, mainButton } from "./parts.js";
import { action, closeDialog, dismissDialog, draw, openDialog, showToast, watchFront } from "./screen.js";
import { warningAlert } from "./transfer.js";

const MIN_HOURS = 24;
const QUICK_RANGES = { hour: HOUR, "6 hours": 6 * HOUR, day: 24 * HOUR, "3 days": 72 * HOUR };

/** Returns a bar chart of the messages per hour. The hours between from and to are highlighted. */
export function archiveChart(topic, { from = 0, to = Infinity } = {}) {
  const hours = topic.hours.slice(-Math.max(MIN_HOURS, topic.hours.filter((n) => n !== null).length));
  const start = topic.hours_from_ms + (topic.hours.length - hours.length) * HOUR;
  const max = Math.max(...hours);
  function column(messages, hour) {
    const height = messages > 0 ? Math.max(0.03, messages / max) : 0;
    const isChosen = start + (hour + 1) * HOUR > from && start + hour * HOUR < to;
    return h("rect", { class: isChosen && "chosen", x: hour + 0.15, width: 0.7, y: 1 - height, height });
  }
  return h(
    "div",
    drawing("archive", hours.length, 1, hours.map(column)),
    axis(date(start), `Busiest hour: ${number(max)}`, "now"),
  );
}

const utc = (time) => time && new Date(time).toISOString();
const localTime = (time) =>
  time && utc(time - new Date(time).getTimezoneOffset() * MINUTE).slice(0, "2000-01-01T00:00".length);

function dryRunResult(task) {
  if (task.state === "running") return `Counting: ${number(task.moved)} so far.`;
  if (task.state !== "finished") return task.failure ?? "The count was stopped.";
  if (task.moved === 0) return "No message in this range matches the filter.";
  return [
    h("b", count(task.moved, "message")),
    task.rate && `, which will take at least ${duration(task.estimate_ms)}`,
    ". Nothing has been sent yet.",
  ];
}

/** Stops a dry run. Errors are ignored, because the dry run has already ended or will end by itself. */
function stopCounting({ state, task }) {
  if (state === "running") runCommand("task/cancel", { id: task }).catch(() => {});
}

function confirmReplay(request, dryRun, goBack) {
  const start = action(async () => {
    // Use exactly the range that was counted, although the current time has advanced since.
    const range = { from: utc(dryRun.from_ms), to: utc(dryRun.to_ms) };
    await runCommand("replay/start", { ...request, ...range, yes: dryRun.warning ? true : undefined });
    closeDialog();
    showToast(`Replaying ${count(dryRun.moved, "message")} to ${request.subscription}.`);
  });
  openDialog({
    title: `Replay to ${request.subscription}?`,
    async load() {
      if (dryRun.state === "running") dryRun = await runCommand("task/show", { id: dryRun.task });
    },
    view: () => [
      h("p", `Time range: ${period(dryRun.from_ms, dryRun.to_ms)}.`),
      h("p.lead", { role: "status" }, dryRunResult(dryRun)),
      warningAlert(dryRun.warning),
      buttonRow(
        dryRun.state === "finished" && dryRun.moved > 0
          ? mainButton(`Replay ${number(dryRun.moved)}${dryRun.warning ? " anyway" : ""}`, start)
          : mainButton("Replay", null, { disabled: true }),
        localButton("Back", goBack, { autofocus: true }),
        closeButton("Cancel"),
      ),
    ],
    onclose: () => stopCounting(dryRun),
  });
}

/**
 * Opens the dialog that replays from the topic topicName to the queue `subscription`. topic is the "topic inspect"
 * reply, or undefined if the signed-in key cannot view the topic.
 */
export function openReplayDialog(subscription, topicName, topic) {
  const last = (time) => ({ from: Math.max(now() - time, topic?.archive_since_ms ?? 0), to: undefined });
  let range = last(HOUR);
  let options = {};

  function choose(changes) {
    range = { ...range, ...changes };
    draw();
  }

  function timeField(label, end, required) {
    const onchange = (event) => choose({ [end]: Date.parse(event.target.value) || undefined });
    return dateField(label, { name: end, value: localTime(range[end]) ?? "", required, onchange });
  }

  function goBack() {
    dismissDialog();
    openDialog(dialog);
  }

  async function countMessages({ key, rate }) {
    options = { key, rate };
    const request = { subscription, topic: topicName, from: utc(range.from), to: utc(range.to), ...options };
    const isCountWanted = watchFront();
    const dryRun = await runCommand("replay/start", { ...request, "dry-run": true });
    if (isCountWanted()) confirmReplay(request, dryRun, goBack);
    else stopCounting(dryRun);
  }

  const dialog = {
    title: `Replay ${topicName} to ${subscription}`,
    view: () => [
      h(
        "p",
        "Only this subscription receives the replayed messages, filtered and in their original order. It continues to receive new messages.",
      ),
      topic?.archive_since_ms && archiveChart(topic, range),
      form(
        "Count the messages",
        countMessages,
        h(
          "p.quick",
          "Last ",
          Object.entries(QUICK_RANGES).map(([text, time]) => localButton(text, () => choose(last(time)))),
        ),
        h(
          "div.pair",
          timeField("From", "from", true),
          timeField("To (default: now)", "to", false),
          field("Message key (optional)", { name: "key", value: options.key }),
          field("Maximum per second (optional)", { name: "rate", type: "number", min: 1, value: options.rate }),
        ),
      ),
    ],
  };
  openDialog(dialog);
}
