// The audit log, newest first: who changed what. holdfast-audit(7) describes the events.
import { call } from "./api.js";
import { h } from "./dom.js";
import { count, date } from "./format.js";
import { answers, button, filterField, head, table } from "./parts.js";
import { TASK_KINDS } from "./tasks.js";
import { refresh } from "./screen.js";

const PAGE_SIZE = 50;
const FIRST_STRIDE = 200;
const LEFT_OUT = ["task", "kind", "state", "count", "format_version", "role"]; // details that add nothing to the sentence

const taskKind = ({ kind }) => TASK_KINDS[kind]?.toLowerCase() ?? kind;
const TASK_ENDS = { finished: "finished", cancelled: "stopped", failed: "could not finish" };

/** The name of what it was done to follows these words. */
const DEEDS = {
  "archive.drop": () => "gave up a part of the archive of",
  "archive.trimmed": () => "made room on the disks with a part of the archive of",
  "cluster.format_version": (details) => `raised the format version to ${details.format_version}`,
  "dlq.purge": (details) => `deleted ${count(details.count, "dead letter")} of`,
  "dlq.redrive": (details) => `retried ${count(details.count, "dead letter")} of`,
  "key.create": () => "created the key",
  "key.delete": () => "revoked the key",
  "key.rotate": () => "made a new secret for the key",
  "login.rotate": ({ role }) => `made a new ${role} password for`,
  "msg.purge": (details) => `deleted ${count(details.count, "message")} of`,
  "queue.create": () => "created the queue",
  "queue.delete": () => "deleted the queue",
  "task.end": (details) => `${TASK_ENDS[details.state]} a ${taskKind(details)} in`,
  "task.start": (details) => `started a ${taskKind(details)} in`,
  "settings.set": () => "changed the settings of",
  "subscription.create": () => "created the subscription",
  "subscription.delete": () => "deleted the subscription",
  "subscription.filter": () => "changed the filter of",
  "subscription.pause": () => "paused",
  "subscription.resume": () => "resumed",
  "topic.create": () => "created the topic",
  "topic.delete": () => "deleted the topic",
};

export const actor = ({ who, by }) => who ?? by ?? "somebody";
export const deed = ({ action, details, name = "" }) => `${DEEDS[action]?.(details) ?? action} ${name}`;

function particulars({ details, dropped_before: dropped }) {
  const parts = Object.entries(details)
    .filter(([name, value]) => value !== "" && !LEFT_OUT.includes(name))
    .map(([name, value]) =>
      name.endsWith("_ms") ? `${name.replace(/_ms$/, "").replaceAll("_", " ")} ${date(value)}` : `${name} ${value}`,
    );
  if (dropped) parts.push(`${count(dropped, "earlier event")} like this no longer kept`);
  return parts.join(" · ");
}

const readPage = (after) => call("admin/events", { request: { cmd: "audit", after, count: 1000 } });

/** The events whose numbers are greater than after and at most upTo, as rows, newest first. */
async function readRange(after, upTo) {
  const events = [];
  let page = { last: after, more: true };
  while (page.more && page.last < upTo) {
    page = await readPage(page.last);
    events.push(...page.events.filter((event) => event.number <= upTo));
  }
  return events
    .reverse()
    .map((event) => ({ ...event, words: [actor(event), deed(event), particulars(event)].join(" ").toLowerCase() }));
}

export function auditScreen() {
  let events = []; // all that we may see with numbers greater than oldest, up to newest
  let oldest, newest;
  let wanted = PAGE_SIZE;
  let match = "";

  const matching = () => events.filter(({ words }) => words.includes(match.toLowerCase()));

  // The server reads only forwards. We go back in strides that double, since most numbers may be of events that are
  // no longer kept, or that we may not see.
  async function load() {
    const { last } = await readPage(Number.MAX_SAFE_INTEGER);
    oldest ??= last;
    events = (await readRange(newest ?? last, last)).concat(events);
    newest = last;
    for (let stride = FIRST_STRIDE; oldest > 0 && matching().length <= wanted; stride *= 2) {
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
      head(h("h1", "Audit"), filterField("Person, queue or action", match, filter)),
      table({
        label: "Audit",
        columns: [
          { title: "When", kind: "time mid", cell: (event) => date(event.at_ms) },
          {
            title: "What",
            cell: (event) => [
              h("small.narrow", date(event.at_ms)),
              h("b", actor(event)),
              ` ${deed(event)}`,
              h("small", particulars(event)),
            ],
          },
          { title: "How", kind: "time mid", cell: ({ by, via }) => via && `${by}, by ${via}` },
        ],
        rows: rows.slice(0, wanted),
        key: (event) => event.number,
        empty: match ? "Nothing matches." : "Nothing has been changed that this key may see.",
      }),
      rows.length > wanted && answers(button("Show older ones", showOlder)),
    );

  return { title: "Audit", load, view };
}
