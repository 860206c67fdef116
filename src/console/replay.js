// Replaying a range of a topic's archive to one subscription. A dry run counts the messages first. It reads the whole
// range from the disk, so it is started by a button and not by each change of the form.
import { call } from "./api.js";
import { axis, drawing } from "./charts.js";
import { h } from "./dom.js";
import { HOUR, MINUTE, count, date, duration, now, number, period } from "./format.js";
import { answers, closeButton, field, form, localButton, mainButton } from "./parts.js";
import { action, closeDialog, draw, openDialog, say } from "./screen.js";

const FEWEST_HOURS = 24;
const QUICK_RANGES = { hour: HOUR, "6 hours": 6 * HOUR, day: 24 * HOUR, "3 days": 72 * HOUR };

/** Messages by the hour. Those of a range stand out. */
export function archiveChart(topic, { from = 0, to = Infinity } = {}) {
  const hours = topic.hours.slice(-Math.max(FEWEST_HOURS, topic.hours.filter((n) => n !== null).length));
  const start = topic.hours_from_ms + (topic.hours.length - hours.length) * HOUR;
  const most = Math.max(...hours);
  function column(messages, hour) {
    const height = messages > 0 ? Math.max(0.03, messages / most) : 0;
    const isChosen = start + (hour + 1) * HOUR > from && start + hour * HOUR < to;
    return h("rect", { class: isChosen && "chosen", x: hour + 0.15, width: 0.7, y: 1 - height, height });
  }
  return h(
    "div",
    drawing("archive", hours.length, 1, hours.map(column)),
    axis(date(start), `Busiest hour: ${number(most)}`, "now"),
  );
}

const utc = (time) => time && new Date(time).toISOString();
const localTime = (time) =>
  time && utc(time - new Date(time).getTimezoneOffset() * MINUTE).slice(0, "2000-01-01T00:00".length);

function findings(task) {
  if (task.state === "running") return `Counting: ${number(task.moved)} so far.`;
  if (task.state !== "finished") return task.failure ?? "The count was stopped.";
  if (task.moved === 0) return "No message of this range passes the filter.";
  return [
    h("b", count(task.moved, "message")),
    task.rate && `, which take at least ${duration(task.estimate_ms)}`,
    ". Nothing has been sent yet.",
  ];
}

function confirmReplay(request, dryRun, goBack) {
  const start = action(async () => {
    // Exactly the range that was counted, though "now" has moved on.
    await call("replay/start", { ...request, from: utc(dryRun.from_ms), to: utc(dryRun.to_ms) });
    closeDialog();
    say(`Replaying ${count(dryRun.moved, "message")} to ${request.subscription}.`);
  });
  openDialog({
    title: `Replay to ${request.subscription}?`,
    async load() {
      if (dryRun.state === "running") dryRun = await call("replay/show", { id: dryRun.task });
    },
    view: () => [
      h("p", `Messages of ${period(dryRun.from_ms, dryRun.to_ms)}.`),
      h("p.lead", { role: "status" }, findings(dryRun)),
      answers(
        dryRun.state === "finished" && dryRun.moved > 0
          ? mainButton(`Replay ${number(dryRun.moved)}`, start)
          : mainButton("Replay", null, { disabled: true }),
        localButton("Back", goBack, { autofocus: true }),
        closeButton("Cancel"),
      ),
    ],
    onclose() {
      // If this fails, the count has ended or will end by itself.
      if (dryRun.state === "running") call("replay/cancel", { id: dryRun.task }).catch(() => {});
    },
  });
}

/** topic: what "topic inspect" says, if our key may see it. */
export function askReplay(subscription, topic) {
  const last = (time) => ({ from: Math.max(now() - time, topic?.archive_since_ms ?? 0), to: undefined });
  let range = last(HOUR);
  let options = {};

  function choose(changes) {
    range = { ...range, ...changes };
    draw();
  }

  function timeField(label, end, required) {
    const onchange = (event) => choose({ [end]: Date.parse(event.target.value) || undefined });
    return field(label, {
      type: "datetime-local",
      value: localTime(range[end]) ?? "",
      max: "9999-12-31T00:00",
      required,
      onchange,
    });
  }

  async function countMessages(values) {
    options = values;
    const request = { subscription, from: utc(range.from), to: utc(range.to), ...options };
    confirmReplay(request, await call("replay/start", { ...request, "dry-run": true }), () => openDialog(dialog));
  }

  const dialog = {
    title: `Replay to ${subscription}`,
    view: () => [
      h(
        "p",
        "Only this subscription gets the messages, through its filter and in their old order. New ones go on arriving.",
      ),
      topic && archiveChart(topic, range),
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
          timeField("To, if not up to now", "to", false),
          field("Only this key, if any", { name: "key", value: options.key }),
          field("Most per second, if limited", { name: "rate", type: "number", min: 1, value: options.rate }),
        ),
      ),
    ],
  };
  openDialog(dialog);
}
