// The lists of schedules, the screen for one schedule, and the dialog that creates or edits one. A schedule belongs to
// its target, which is the name of a queue or the result of topicName().
import { runCommand, may, mayAdministerCluster, maySee, maySomewhere, self } from "./api.js";
import { attributesField, formatAttributes, parseAttributes } from "./attributes.js";
import { h } from "./dom.js";
import { Edits, NOT_EDITED } from "./edits.js";
import { SECOND, ago, duration, exactDate, now, number, route, splitName, targetParts, topicName } from "./format.js";
import { hostField } from "./hosts.js";
import { fetchRows, pager } from "./pager.js";
import {
  amount,
  button,
  checkField,
  confirmAction,
  detailList,
  field,
  form,
  head,
  mainButton,
  mark,
  noneVisible,
  queueLink,
  section,
  selectField,
  table,
  textField,
} from "./parts.js";
import { plainQuantity } from "./quantity.js";
import { action, closeDialog, closeDialogAndVisit, draw, openDialog, showToast } from "./screen.js";

const MAX_IN_SECTION = 10;
const OVERDUE_AFTER = 5 * SECOND;
const UNIT_SECS = { d: 86400, h: 3600, m: 60, s: 1 };
const [BY_CRON, BY_INTERVAL] = ["by a cron expression", "at an interval"];

const targetOf = (kind, name) => (kind === "topic" ? topicName(name) : name);
const isTopic = (target) => splitName(target)[0] === "topics";
const scheduleRoute = ({ queue, name }) => route("schedule", ...targetParts(queue), name);
const mayPublish = (target) => may(target, "publish") || mayAdministerCluster();

function fromNow(time) {
  if (time < now() - OVERDUE_AFTER) return "overdue";
  return time > now() ? `in ${duration(time - now())}` : "now";
}

/** Formats an interval without rounding, in the syntax of the server. */
function interval(secs) {
  const [unit, size] = Object.entries(UNIT_SECS).find(([, size]) => secs % size === 0);
  return `${secs / size}${unit}`;
}

const timing = ({ cron, time_zone, every_secs }) =>
  cron ? [h("code", cron), ` ${time_zone}`] : `Every ${interval(every_secs)}`;

// --- Creating and editing ---

/** Returns the values that the form has before it is edited. A text area converts all line breaks to "\n". */
const formValues = ({ cron, time_zone, every_secs, body, attributes, key, kind, subject, overlap }) => ({
  cron,
  "time-zone": time_zone,
  every: every_secs && interval(every_secs),
  body: body?.replace(/\r\n?/g, "\n") ?? "",
  attributeLines: formatAttributes(attributes).replace(/\r\n?/g, "\n"),
  key: key ?? "",
  kind: kind ?? "",
  subject: subject ?? "",
  overlap,
});

const toRequest = ({ attributeLines, every, ...values }) => ({
  ...values,
  every: every && plainQuantity(every),
  attributes: attributeLines === undefined ? undefined : parseAttributes(attributeLines),
});

const TIMING = ["every", "cron", "time-zone"];

/** Returns the values that an edit of one field replaces. An interval and a cron expression replace each other. */
const replacedBy = (name) => (TIMING.includes(name) ? TIMING : name === "attributeLines" ? "attributes" : name);

function timingFields(repeat, old) {
  const input = (name, fallback) => ({ name, value: old[name] ?? fallback, required: true });
  return h(
    "div.pair",
    { "data-key": repeat },
    repeat === BY_INTERVAL
      ? field("Interval", input("every"), "For example, 30s, 1h30m or 7d.")
      : [
          field("Cron expression", input("cron"), "Minute, hour, day, month and weekday. 0 2 * * * is daily at 02:00."),
          field("Time zone", input("time-zone", "UTC"), "For example, Europe/Berlin."),
        ],
  );
}

/** Edits a schedule. If `schedule` has no name, creates one, and also asks for the target if it has no `queue`. */
function openScheduleDialog(schedule) {
  const { name, queue } = schedule;
  const old = formValues(schedule);
  let repeat = old.every ? BY_INTERVAL : BY_CRON;

  async function create(values) {
    const created = await runCommand("schedule/create", { queue, body: "", ...toRequest(values) });
    closeDialogAndVisit(scheduleRoute(created));
  }

  // Only edited fields are sent, which preserves concurrent changes and the fields that this key cannot read.
  const edits = new Edits(old, { body: schedule.body, attributes: JSON.stringify(schedule.attributes ?? {}) });
  async function save(values, element) {
    const all = { body: "", attributeLines: "", key: "", kind: "", subject: "", overlap: "allow", ...values };
    const edited = edits.among(all);
    const names = Object.keys(edited).flatMap(replacedBy);
    const isEdited = names.length > 0;
    if (isEdited) await edits.save("schedule/set", { queue, name, ...toRequest(edited) }, names, element);
    closeDialog();
    showToast(isEdited ? `Saved ${name}.` : NOT_EDITED);
  }

  function onchange({ target }) {
    repeat = target.value;
    draw();
  }

  const optional = (label, option) => field(`${label} (optional)`, { name: option, value: old[option] });
  const hasLabels = !queue || isTopic(queue) || Boolean(old.kind || old.subject);
  const takesOver = name && schedule.owner !== self.id && !mayAdministerCluster();
  openDialog({
    title: name ? `Edit ${name}` : `New schedule${queue ? ` for ${queue}` : ""}`,
    view: () =>
      form(
        name ? "Save" : "Create",
        name ? save : create,
        takesOver && h("p", "If you save a change, your access key becomes the owner of this schedule."),
        h(
          "div.pair",
          !name && field("Name", { name: "name", required: true, autofocus: true, maxlength: 120 }),
          !queue &&
            field("Queue or topic", { name: "queue", required: true }, "Write a topic or exchange as topics/NAME."),
        ),
        !queue && hostField(),
        selectField("Repeat", { onchange }, [BY_CRON, BY_INTERVAL], repeat),
        timingFields(repeat, old),
        (!name || "body" in schedule) && [
          textField("Body", { name: "body", rows: 3 }, old.body),
          attributesField(old.attributeLines),
          optional("Message key", "key"),
          hasLabels && h("div.pair", optional("Kind", "kind"), optional("Subject or routing key", "subject")),
        ],
        checkField("Skip an occurrence while the previous message is unfinished", {
          name: "overlap",
          value: "skip",
          checked: old.overlap === "skip",
        }),
      ),
  });
}

/** Returns a button if the key may create a schedule. If `target` is undefined, the dialog asks for it. */
export function newScheduleButton(target, kindOfButton = button) {
  const isOffered = target ? mayPublish(target) : maySomewhere("publish") || mayAdministerCluster();
  return isOffered && kindOfButton("New schedule", () => openScheduleDialog({ queue: target }));
}

// --- Lists ---

function scheduleTable(rows, { showsTarget, empty }) {
  const name = (row) =>
    h(
      "div.marked",
      mark(row.failure ? "critical" : row.warning && "warn"),
      h(
        "div",
        h("a.row", { href: scheduleRoute(row) }, row.name),
        showsTarget && h("small.narrow", row.queue),
        row.failure && h("small.critical", row.failure),
        row.warning && h("small.warn", row.warning),
      ),
    );
  const next = ({ state, next_ms }) =>
    state === "paused" ? h("span.badge.paused", "Paused") : next_ms ? fromNow(next_ms) : amount(null);
  return table({
    label: "Schedules",
    columns: [
      { title: "Schedule", kind: "name", cell: name },
      showsTarget && { title: "Queue or topic", kind: "mid", cell: (row) => row.queue },
      { title: "Repeats", kind: "mid timing", cell: timing },
      { title: "Last", kind: "n wide", cell: (row) => (row.last_ms ? ago(row.last_ms) : amount(null)) },
      { title: "Next", kind: "n", cell: next },
    ],
    rows,
    key: scheduleRoute,
    empty,
  });
}

/** Returns the section of a queue's or topic's screen. It is hidden if the target has no schedules. */
export function scheduleSection(target) {
  let page;
  return {
    async load() {
      // The owner of a topic can see a subscription, but not its schedules.
      page =
        maySee(target) || may(target, "publish")
          ? await fetchRows("schedule/list", "schedules", { queue: target, count: MAX_IN_SECTION })
          : { rows: [] };
    },
    view: () =>
      page.rows.length > 0 &&
      section(
        "Schedules",
        page.next && h("a", { href: route("schedules", ...targetParts(target)) }, "All schedules"),
        scheduleTable(page.rows, {}),
      ),
  };
}

/** Lists the schedules of one target, or of all targets if there are no arguments. */
export function schedulesScreen(kind, name) {
  const target = name && targetOf(kind, name);
  const list = pager("schedule/list", "schedules", { queue: target, isOfQueues: true });
  const title = target ? `Schedules of ${target}` : "Schedules";
  const view = (page) =>
    h(
      "div.column",
      head(h("h1", title), !target && list.filter("Queue name begins with"), newScheduleButton(target, mainButton)),
      h("p.intro", "A schedule publishes a message to a queue or topic at fixed times or at an interval."),
      scheduleTable(page.rows, {
        showsTarget: !target,
        empty: list.empty(noneVisible("schedules")),
      }),
      list.buttons(page),
    );
  return { title, load: list.load, view };
}

// --- One schedule ---

function buttons(schedule) {
  const { name, queue, state, owner } = schedule;
  if (!may(queue, "manage", "admin") && !(owner === self.id && may(queue, "publish"))) return null;
  const send = (verb) => runCommand(`schedule/${verb}`, { queue, name });
  const confirmed = (verb, title, text, work) => button(verb, () => confirmAction({ title, text, verb, work }));
  const resume = action(async () => {
    const { failure } = await send("resume");
    showToast(failure ? `${name} still cannot publish. ${failure}` : `Resumed ${name}.`);
  });
  async function run() {
    const { last_id: id, warning } = await send("run");
    return warning ? "No queue has received the message." : `Published as ${id}.`;
  }
  async function pause() {
    await send("pause");
    return `${name} is paused.`;
  }
  async function remove() {
    await send("delete");
    closeDialogAndVisit(route("schedules"));
    return `Deleted ${name}.`;
  }
  return [
    mayPublish(queue) && [
      state !== "active" && mainButton("Resume", resume),
      confirmed("Run now", `Run ${name} now?`, `This publishes one extra message to ${queue}.`, run),
      button("Edit", () => openScheduleDialog(schedule)),
    ],
    state !== "paused" && confirmed("Pause", `Pause ${name}?`, "Occurrences during the pause are dropped.", pause),
    confirmed("Delete", `Delete the schedule ${name}?`, "Its messages remain. This cannot be undone.", remove),
  ];
}

function describeState({ state, failure, next_ms }) {
  if (state === "paused") return "The schedule is paused and publishes nothing.";
  if (!failure && !next_ms) return "No further message is due.";
  if (!failure) return `The next message is due ${next_ms > now() ? fromNow(next_ms) : "now"}.`;
  return [
    mark("critical"),
    ` The schedule cannot publish. ${failure}`,
    h("small", "It continues when the cause is fixed. If its access key was revoked, Resume makes your key the owner."),
  ];
}

function details(schedule) {
  const { queue, last_id: id, last_ms: time } = schedule;
  const mayOpen = !isTopic(queue) && may(queue, "inspect", "manage");
  return detailList([
    ["Repeats", timing(schedule)],
    ["Overlap", schedule.overlap === "skip" ? "Skipped while the previous message is unfinished" : "Allowed"],
    ["Owner", schedule.owner],
    ["Published", number(schedule.published)],
    ["Skipped", number(schedule.skipped)],
    [
      "Last message",
      id && (mayOpen ? h("a", { href: route("message", id, queue) }, exactDate(time)) : exactDate(time)),
    ],
    ["Key", schedule.key],
    ["Kind", schedule.kind],
    ["Subject or routing key", schedule.subject],
    ["Attributes", schedule.attributes && h("pre", formatAttributes(schedule.attributes))],
  ]);
}

const occurrences = ({ upcoming }) =>
  table({
    label: "Next occurrences",
    columns: [
      { title: "Your local time", cell: exactDate },
      { title: "Due", kind: "n", cell: fromNow },
    ],
    rows: upcoming.map(Date.parse),
    key: String,
    empty: "There are none.",
  });

export function scheduleScreen(kind, targetName, name) {
  const queue = targetOf(kind, targetName);
  const view = (schedule) => [
    head(h("p.soft", queueLink(queue), " / schedule")),
    head(h("h1", name), buttons(schedule)),
    h("p.lead", describeState(schedule)),
    schedule.warning && h("p.lead", mark("warn"), ` ${schedule.warning}`),
    h(
      "div.split.turned",
      section("Next occurrences", null, occurrences(schedule)),
      h(
        "div",
        section("Details", null, details(schedule)),
        section(
          "Body",
          null,
          "body" in schedule
            ? h("pre", { tabindex: 0, role: "region", "aria-label": "Body" }, schedule.body)
            : h("p.empty", "You need the inspect or manage permission to view the message."),
        ),
      ),
    ),
  ];
  return { title: name ?? "Schedule", load: () => runCommand("schedule/show", { queue, name }), view };
}
