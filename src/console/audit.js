// The audit log screen, which lists changes newest first. holdfast-audit(7) describes the events.
import { mayAdministerCluster, runCommand, self } from "./api.js";
import { h } from "./dom.js";
import { count, exactSize, splitName, zonedDate } from "./format.js";
import { withOriginalNames } from "./names.js";
import { buttonRow, button, filterField, head, noneVisible, table } from "./parts.js";
import { TASK_KINDS } from "./tasks.js";
import { refresh } from "./screen.js";

const PAGE_SIZE = 50;
const INITIAL_STRIDE = 200;
const CLOCK_TOLERANCE = 1000;
const LIST = new Intl.ListFormat("en-GB");
// These details are omitted because the description of the action already includes them or does not need them.
const OMITTED_DETAILS = [
  "task",
  "kind",
  "state",
  "count",
  "format_version",
  "supported",
  "role",
  "schedule",
  "exchange",
  "previous",
  "ended",
  "others",
  "by_text",
];

const taskKind = ({ kind }) => TASK_KINDS[kind]?.toLowerCase() ?? kind;
const TASK_OUTCOMES = { finished: "finished", cancelled: "stopped", failed: "could not finish" };

/** Describes the change of a key. The events of earlier releases have no previous values. */
function keyChange({ at_ms: at, details: { previous, expires_ms: expires } }) {
  if (!previous) return "changed the key";
  const { expires_ms: expiredBefore, allow, ...quotas } = previous;
  const isOver = (time) => time > 0 && time <= at + CLOCK_TOLERANCE;
  const others = [allow !== undefined && "permissions", Object.keys(quotas).length > 0 && "quotas"].filter(Boolean);
  const changed = (parts) => `changed the ${LIST.format(parts)} of`;
  if (expiredBefore === undefined)
    return others.length > 0 ? `${changed(others)} the key` : "made no change to the key";
  if (isOver(expires) === isOver(expiredBefore)) return `${changed(["expiry", ...others])} the key`;
  return `${isOver(expires) ? "disabled" : "enabled"}${others.length > 0 ? `, and ${changed(others)},` : ""} the key`;
}

/** The description of each action. The name of the affected object is appended to it. */
const ACTION_TEXTS = {
  "archive.download": () => "downloaded topic archives",
  "archive.drop": () => "dropped part of the archive of",
  "archive.trimmed": () => "freed disk space by trimming the archive of",
  "backlog.drop": (details) => `deleted ${count(details.count, "unreadable message")} from`,
  "backup.download": () => "downloaded a backup",
  "backup.expect": ({ secs }) => (secs ? "set the maximum age of backups" : "stopped expecting backups"),
  "backup.record": () => "recorded a good backup",
  "cluster.add": ({ node }) => `added node ${node}`,
  "cluster.invite": ({ node }) => `invited node ${node}`,
  "cluster.recover": ({ node }) => `recovered the cluster from node ${node}`,
  "cluster.restore": () => "started from a backup",
  "cluster.remove": ({ node }) => `removed node ${node}`,
  "cluster.step_down": ({ node }) => `asked node ${node} to hand over the leadership`,
  "cluster.step_time": () => "stepped cluster time forward",
  "cluster.format_version": ({ format_version: version, supported }) =>
    supported
      ? `found that all members support format version ${supported}`
      : `raised the format version to ${version}`,
  "connection.close": ({ address, node }) => `closed the connection from ${address} to node ${node}`,
  "consumer.end": ({ session }) => `ended the consumer ${session} of`,
  "dlq.purge": (details) => `deleted ${count(details.count, "dead letter")} from`,
  "dlq.redrive": (details) => `redrove ${count(details.count, "dead letter")} from`,
  "key.create": () => "created the key",
  "key.delete": () => "revoked the key",
  "key.export": () => "exported the secret of the key",
  "key.rotate": () => "rotated the secret of the key",
  "key.set": (_, event) => keyChange(event),
  "login.rotate": ({ role }) => `rotated the ${role} password of`,
  "metadata.set": () => "changed the tags or attributes of",
  "msg.delete": () => "deleted a message from",
  "msg.promote": () => "promoted a message in",
  "msg.purge": (details) => `deleted ${count(details.count, "message")} from`,
  "msg.read": () => "read messages of",
  "msg.reschedule": () => "rescheduled a job in",
  "policy.apply": () => "applied a change of policies to",
  "policy.delete": () => "deleted the policy",
  "policy.set": () => "set the policy",
  "queue.create": () => "created the queue",
  "queue.delete": ({ ended }) => (ended ? "automatically deleted the queue" : "deleted the queue"),
  "queue.fence": () => "changed the phase of the move of",
  "task.end": (details) => `${TASK_OUTCOMES[details.state]} a ${taskKind(details)} in`,
  "task.start": (details) => `started a ${taskKind(details)} in`,
  "schedule.create": ({ schedule }) => `created the schedule ${schedule} of`,
  "schedule.delete": ({ schedule }) => `deleted the schedule ${schedule} of`,
  "schedule.pause": ({ schedule }) => `paused the schedule ${schedule} of`,
  "schedule.resume": ({ schedule }) => `resumed the schedule ${schedule} of`,
  "schedule.run": ({ schedule }) => `ran the schedule ${schedule} of`,
  "schedule.set": ({ schedule }) => `changed the schedule ${schedule} of`,
  "settings.set": () => "changed the settings of",
  "subscription.create": ({ bindings }) => (bindings ? "created a binding for" : "created the subscription"),
  "subscription.delete": ({ bindings }) => (bindings === 0 ? "deleted the bindings for" : "deleted the subscription"),
  "subscription.filter": ({ bindings }) => (bindings ? "changed the bindings for" : "changed the filter of"),
  "queue.pause": () => "paused",
  "queue.resume": () => "resumed",
  "subscription.pause": () => "paused",
  "subscription.resume": () => "resumed",
  "subscription.skip": (details) => `skipped ${count(details.count, "topic message")} by purging`,
  "topic.create": ({ exchange }) => `created the ${exchange ? "exchange" : "topic"}`,
  "topic.delete": ({ exchange }) => `deleted the ${exchange ? "exchange" : "topic"}`,
  "trash.delete": (details) =>
    `erased ${count(details.count, "message")} from ${details.others > 0 ? `${count(details.others + 1, "bin")} of the trash, starting with one` : "the trash"} of`,
  "trash.evict": ({ count: messages, bin, others }) =>
    `evicted ${count(messages, "message")} from the trash${bin === undefined ? "" : others > 0 ? ", starting with those of" : " of"}`,
  "vhost.delete": () => "deleted the stored host",
  "vhost.set": () => "stored the host",
};

export const actor = ({ person, who, by }) => (person ? `${person} (${who})` : who) ?? by ?? "unknown user";

export function describeAction(event) {
  const { action, details, name = "" } = event;
  const text = `${ACTION_TEXTS[action]?.(details, event) ?? action} ${details.exchange ? splitName(name)[1] : name}`;
  return details.by_text ? `${text}, selected by a text search` : text;
}

const source = ({ by, via, address }) => via && `${by} via ${via}${address ? ` from ${address}` : ""}`;
const searchable = (text) => withOriginalNames(text).toLowerCase().replace(/\s+/g, " ").trim();

function shownValue(name, value, absent) {
  if (name.endsWith("_ms")) return value ? zonedDate(value) : "never";
  if (name.includes("bytes") && typeof value === "number") return exactSize(value);
  return value === "" ? "none" : (value ?? absent);
}

/** A rotation also ends the grace period of an earlier one. Without a grace period, the event has no old_until_ms. */
function describeGrace(action, until, earlierUntil) {
  const [secret, isRotation] = [action.startsWith("key.") ? "secret" : "password", action.endsWith(".rotate")];
  return [
    (isRotation || earlierUntil) && `the old ${secret} ${until ? `ends on ${zonedDate(until)}` : "ended at once"}`,
    isRotation && earlierUntil && "the secret before it ended too",
  ].filter(Boolean);
}

function describeDetails({ action, details: { old_until_ms: until, ...details }, dropped_before: dropped }) {
  const { old_until_ms: earlierUntil, ...previous } = details.previous ?? {};
  const omitted = action === "connection.close" ? ["address", "node"] : OMITTED_DETAILS;
  const absent = action.startsWith("key.") ? "auto" : "none";
  const label = (name) => (name.endsWith("_ms") ? name.replace(/_ms$/, "").replaceAll("_", " ") : name);
  const changes = Object.entries(previous).map(
    ([name, old]) => `${label(name)} from ${shownValue(name, old)} to ${shownValue(name, details[name], absent)}`,
  );
  // The event of a changed key also repeats what has stayed the same.
  const others = Object.entries(action === "key.set" && details.previous ? {} : details)
    .filter(([name, value]) => value !== "" && !omitted.includes(name) && !Object.hasOwn(previous, name))
    .map(([name, value]) => `${label(name)} ${shownValue(name, value)}`);
  const parts = [...changes, ...others, ...describeGrace(action, until, earlierUntil)];
  if (dropped) parts.push(`${count(dropped, "earlier event")} of this type discarded`);
  return parts.join(" · ");
}

const readPage = (after) => runCommand("admin/events", { request: { cmd: "audit", after, count: 1000 } });

/** Returns the events with numbers in the range (after, upTo] as table rows, newest first. */
async function readRange(after, upTo) {
  const events = [];
  let page = { last: after, more: true };
  while (page.more && page.last < upTo) {
    page = await readPage(page.last);
    events.push(...page.events.filter((event) => event.number <= upTo));
  }
  return events.reverse().map((event) => ({
    ...event,
    searchText: searchable(
      [zonedDate(event.at_ms), actor(event), describeAction(event), describeDetails(event), source(event)].join(" "),
    ),
  }));
}

export function auditScreen() {
  let events = []; // the visible events with numbers in the range (oldest, newest]
  let oldest, newest;
  let rules; // those of the access key when it read the events
  let wanted = PAGE_SIZE;
  let match = "";

  const matching = () => events.filter(({ searchText }) => searchText.includes(searchable(match)));

  // The server reads the log only forwards, so this function steps back through it in ranges. The range doubles each
  // time, because most event numbers may belong to events that were discarded or that this key cannot view.
  async function load() {
    if (rules !== self?.allow) [rules, events, oldest, newest] = [self?.allow, []];
    const { last } = await readPage(Number.MAX_SAFE_INTEGER);
    oldest ??= last;
    events = (await readRange(newest ?? last, last)).concat(events);
    newest = last;
    for (let stride = INITIAL_STRIDE; oldest > 0 && matching().length <= wanted; stride *= 2) {
      const after = Math.max(0, oldest - stride);
      events = events.concat(await readRange(after, oldest));
      oldest = after;
    }
    return matching();
  }

  function filter(text) {
    match = text;
    refresh();
  }

  function showOlder() {
    wanted += PAGE_SIZE;
    refresh();
  }

  const view = (rows) =>
    h(
      "div.column",
      head(h("h1", "Audit"), filterField("Time, user, action or source", match, filter)),
      table({
        label: "Audit",
        columns: [
          { title: "Time", kind: "time mid", cell: (event) => zonedDate(event.at_ms) },
          {
            title: "Event",
            cell: (event) => [
              h("small.narrow", zonedDate(event.at_ms)),
              h("b", actor(event)),
              ` ${describeAction(event)}`,
              h("small", describeDetails(event)),
            ],
          },
          { title: "Source", kind: "time mid", cell: source },
        ],
        rows: rows.slice(0, wanted),
        key: (event) => event.number,
        empty: match ? "No events match." : noneVisible("events", mayAdministerCluster()),
      }),
      rows.length > wanted && buttonRow(button("Show older events", showOlder)),
    );

  return { title: "Audit", load, view };
}
