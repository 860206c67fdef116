// The Trash screen, which lists the bins with their actions, and the screen with the messages of one bin.
import { ApiError, may, maySee, runCommand } from "./api.js";
import { h } from "./dom.js";
import { mayRead, preview, searchPlaces } from "./find.js";
import { count, date, decoded, number, route, sentence, size, splitName } from "./format.js";
import { hostOfTyped } from "./hosts.js";
import { originalName, withOriginalNames } from "./names.js";
import { fetchRows } from "./pager.js";
import {
  amount,
  button,
  buttonRow,
  confirmAction,
  field,
  filterField,
  form,
  head,
  hostNote,
  mark,
  noneVisible,
  queueLink,
  section,
  shownName,
  table,
  withCommands,
} from "./parts.js";
import { countAndAsk } from "./question.js";
import { action, closeDialog, draw, openDialog, refresh, showToast, watchFront } from "./screen.js";
import { MAX_LISTED, isRecent, taskList } from "./tasks.js";
import { confirmTransfer, destinationField, runWithExpiryCheck } from "./transfer.js";
import { followRestore, leftOutList, showLeftOut } from "./undo.js";

/**
 * @typedef {{ bin: string, source: string, source_exists: boolean, cause: string, dead: boolean, messages: number,
 *   bytes: number, created_ms: number, ends_ms: number, incomplete: boolean, missed: number,
 *   definition?: boolean }} Bin
 */

const MAX_BINS = 4000; // TRASH_BINS_MAX in src/queue/trash/trash_fields.h
const PAGE_SIZE = 50;

/** @type {Record<string, string>} */
const CAUSES = {
  rejected: "Rejected",
  exhausted: "Out of attempts",
  expired: "Expired",
  overflowed: "Over a length limit",
  unroutable: "Unroutable",
  purged: "Purged",
  deleted: "Queue deleted",
  ended: "Queue deleted automatically",
};

/** @type {(bin: Bin) => boolean} */
const isOfExchange = ({ source }) => splitName(source)[0] === "topics";
/** @type {(bin: Bin) => string} */
const sourceName = ({ source }) => splitName(source)[1];
/** @type {(bin: Bin) => string} */
export const causeText = ({ cause, dead }) => (CAUSES[cause] ?? cause) + (dead ? " (dead letters)" : "");

/** @type {(queue?: string) => Promise<{ rows: Bin[], reply: any }>} */
const fetchBins = (queue) => fetchRows("trash/list", "bins", { queue, count: MAX_BINS });

/**
 * Returns the number of a queue's messages in the trash. The queue's screen must also appear without that number.
 *
 * @param {string} queue
 * @returns {Promise<number>}
 */
export async function countTrash(queue) {
  if (!maySee(queue.replace(/[^~]*$/, "_amqp.trash."))) return 0;
  const { rows } = await fetchBins(queue).catch(() => ({ rows: [] }));
  return rows.filter(({ source }) => source === queue).reduce((sum, bin) => sum + bin.messages, 0);
}

/** @type {(queue: string, total: number) => Element | false} */
export const trashLink = (queue, total) =>
  total > 0 && h("p.quick", h("a", { href: route("trash", queue) }, `${count(total, "message")} in the trash`));

/** @type {(bin: Bin, request: object, dryRun: any) => void} */
function confirmRecreation(bin, request, dryRun) {
  const name = sourceName(bin);
  async function proceed() {
    const reply = await runWithExpiryCheck("trash/restore", request);
    closeDialog();
    showToast(followRestore(name, reply));
    showLeftOut(name, reply);
  }
  const { earlier, left_out_count: leftOut } = dryRun;
  openDialog({
    title: `Create ${name} again, with ${count(dryRun.moved, "message")}?`,
    view: () =>
      form(
        "Restore",
        proceed,
        h(
          "p",
          "It returns with its settings, passwords, bindings and schedules.",
          leftOut > 0 && " These are left out:",
        ),
        leftOutList(dryRun),
        earlier && h("p", `${count(earlier.messages, "older message")} of this queue will stay in other bins.`),
      ),
  });
}

/** @type {(bin: Bin, request: object) => Promise<void>} */
async function confirmRestore(bin, request) {
  const isStillOpen = watchFront();
  const dryRun = await runCommand("trash/restore", { ...request, "dry-run": true });
  const { to, moved: total, remaining, warning } = dryRun;
  if (!isStillOpen()) return;
  if (dryRun.created) return confirmRecreation(bin, request, dryRun);
  const staying = remaining > 0 && `${count(remaining, "message")} cannot return now, and will stay in the trash.`;
  if (total === 0) throw new ApiError(409, staying || "No message in this bin matches.");
  confirmTransfer({
    title: `Restore ${count(total, "message")} to ${to}?`,
    verb: "Restore",
    total,
    warning,
    details: undefined,
    effects: [
      `${count(total, "message goes", "messages go")} to the end of ${to}, oldest first.`,
      staying,
      "They keep their ids and due times, and get new attempts and a new retention period.",
    ],
    /** @type {(howMany: number, confirmation: object) => Promise<string>} */
    async start(howMany, confirmation) {
      return followRestore(to, await runCommand("trash/restore", { ...request, count: howMany, ...confirmation }));
    },
  });
}

/** @type {(bin: Bin) => void} */
function openRestoreDialog(bin) {
  /** @type {(values: { to?: string, key?: string }) => Promise<void>} */
  async function proceed({ to = "", key }) {
    const filter = key && `routing-key=${key.replaceAll(",", ",,")}`;
    await confirmRestore(bin, { bin: bin.bin, to, vhost: hostOfTyped(to, bin.source), filter });
  }
  const isGone = !isOfExchange(bin) && !bin.source_exists;
  const value = !isOfExchange(bin) && originalName(bin.source);
  openDialog({
    title: `Restore messages of ${sourceName(bin)}`,
    view: () =>
      form(
        "Count the messages",
        proceed,
        isGone && h("p", "This queue no longer exists. Keep its name to restore it too, or name another queue."),
        destinationField("Target queue", bin.source, { value }),
        isOfExchange(bin) && field("Routing key", { name: "key" }, "Leave empty to restore all messages."),
      ),
  });
}

/** @type {(bin: Bin) => (event: Event) => Promise<void>} */
function deleteHandler(bin) {
  /** @type {(dryRun: { deleted: number }, answer: (more: object) => Promise<any>, outdated?: string) => void} */
  function ask({ deleted: total }, answer, outdated) {
    // A bin that keeps filling could never be deleted if the second question also excluded new messages.
    const force = outdated === "messages";
    confirmAction({
      title: `Delete ${count(total, "message")} of ${sourceName(bin)} from the trash?`,
      text: [force && "All messages that still enter this bin are deleted too. ", "This cannot be undone."],
      verb: `Delete ${number(total)}${force ? " or more" : ""}`,
      work: async () => `Deleted ${number((await answer({ force })).deleted)} for good.`,
    });
  }
  return action(() => countAndAsk("trash/delete", { bin: bin.bin }, ask));
}

/** @type {(bin: Bin) => any[]} */
function binButtons(bin) {
  /** @type {(verb: string) => object} */
  const label = (verb) => ({ "aria-label": `${verb}: ${sourceName(bin)}, ${causeText(bin)}` });
  const inspect = () => location.assign(route("bin", bin.bin));
  // Only messages can go to another queue.
  const isOnlyDefinition = bin.definition && (bin.messages === 0 || isOfExchange(bin));
  const restore = isOnlyDefinition ? action(() => confirmRestore(bin, { bin: bin.bin })) : () => openRestoreDialog(bin);
  return [
    mayRead(bin.bin) && bin.messages > 0 && button("Inspect", inspect, label("Inspect")),
    (may(bin.bin, "manage") || may(bin.source, "manage")) && button("Restore", restore, label("Restore")),
    may(bin.bin, "manage") && button("Delete", deleteHandler(bin), label("Delete")),
  ];
}

/** @type {(bin: Bin) => any[]} */
const sourceCell = (bin) => [
  bin.source_exists ? queueLink(bin.source, null) : shownName(sourceName(bin)),
  hostNote(bin.source),
  !bin.source_exists && h("small", isOfExchange(bin) ? "Exchange" : "This queue does not exist."),
  h("small.narrow", causeText(bin)),
];

/** @type {(bin: Bin) => any[]} */
const countCell = ({ messages, incomplete, missed }) => [
  number(messages),
  incomplete && h("small.warn", mark("warn"), ` Incomplete: lacks ${number(missed)}`),
];

/** @type {{ title?: string, kind: string, cell: (bin: Bin) => any }[]} */
const BIN_COLUMNS = [
  { title: "Source", kind: "name", cell: sourceCell },
  { title: "Cause", kind: "mid", cell: (bin) => [causeText(bin), h("small", date(bin.created_ms))] },
  { title: "Messages", kind: "n", cell: countCell },
  { title: "Size", kind: "n mid", cell: (bin) => size(bin.bytes) },
  { title: "Kept until", kind: "n mid", cell: (bin) => date(bin.ends_ms) },
  { kind: "do", cell: binButtons },
];

/**
 * Lists the bins, newest first. The optional argument selects those of one source.
 *
 * @param {string} [encoded]
 * @returns {object}
 */
export function trashScreen(encoded) {
  const source = encoded ? decoded(encoded) : undefined;
  let match = "";
  let wanted = PAGE_SIZE;

  async function load() {
    const [{ rows, reply }, tasks] = await Promise.all([
      fetchBins(source),
      fetchRows("task/list", "tasks", { count: MAX_LISTED }),
    ]);
    const restores = tasks.rows.filter((task) => task.kind === "restore" && isRecent(task));
    return { bins: rows.reverse(), note: reply.trash_note, restores };
  }

  /** @type {(text: string, rows: number) => void} */
  function change(text, rows) {
    [match, wanted] = [text, rows];
    draw();
  }

  /** @type {(data: { bins: Bin[], note?: string, restores: object[] }) => Element} */
  function view({ bins, note, restores }) {
    const rows = bins.filter((bin) =>
      `${withOriginalNames(bin.source)}\n${bin.source}`.toLowerCase().includes(match.trim().toLowerCase()),
    );
    const empty = !maySee("*")
      ? noneVisible("bins")
      : source
        ? "The trash has nothing of this source."
        : "The trash is empty.";
    const intro =
      "A durable message that leaves its queue unfinished can be restored for seven days. Each row is a bin, which has the messages that one source has lost for one cause.";
    return h(
      "div.column.trash",
      head(
        h("h1", source ? ["Trash of ", shownName(source)] : "Trash"),
        source
          ? h("a", { href: route("trash") }, "Show all sources")
          : filterField("Source contains", match, (/** @type {string} */ text) => change(text, PAGE_SIZE)),
      ),
      h("p.intro", note ? withCommands(sentence(note)) : intro),
      restores.length > 0 && section("Restores", null, taskList(restores)),
      table({
        label: "Bins",
        columns: BIN_COLUMNS,
        rows: rows.slice(0, wanted),
        key: (/** @type {Bin} */ bin) => bin.bin,
        empty: bins.length > 0 ? "No source contains this text." : empty,
      }),
      rows.length > wanted && buttonRow(button("Show older bins", () => change(match, wanted + PAGE_SIZE))),
    );
  }

  return { title: "Trash", load, view };
}

/**
 * Lists the messages of one bin, and offers no action on them.
 *
 * @param {string} encoded
 * @returns {object}
 */
export function binScreen(encoded) {
  const name = decoded(encoded);
  let match = "";
  /** @type {any[]} */
  let starts = []; // The start of every page except the first.

  async function load() {
    const pages = starts;
    const query = { match: match.trim(), count: PAGE_SIZE, start: pages.at(-1), mayContinue: () => false };
    const [page, { rows }] = await Promise.all([searchPlaces([{ queue: name }], query), fetchBins()]);
    return { ...page, pages, bin: rows.find(({ bin }) => bin === name) };
  }

  /** @type {(text: string, pages: any[]) => void} */
  function change(text, pages) {
    [match, starts] = [text, pages];
    refresh();
  }

  /** @type {(data: { bin?: Bin, messages: any[], next?: object, scanned: number, pages: any[] }) => Element} */
  const view = ({ bin, messages, next, scanned, pages }) =>
    h(
      "div.column",
      head(h("p.soft", h("a", { href: route("trash") }, "Trash"), ` / ${name}`)),
      head(
        h("h1", bin ? ["Messages of ", shownName(sourceName(bin))] : "Messages"),
        filterField("Id, key, header or text", match, (/** @type {string} */ text) => change(text, [])),
      ),
      bin && h("p.intro", `${causeText(bin)}: ${count(bin.messages, "message")}, kept until ${date(bin.ends_ms)}.`),
      table({
        label: "Messages",
        columns: [
          { title: "Published", kind: "time", cell: (/** @type {any} */ message) => date(message.received_ms) },
          messages.some((message) => message.routing_key) && {
            title: "Routing key",
            kind: "cut",
            cell: (/** @type {any} */ message) => message.routing_key ?? amount(null),
          },
          { title: "Body", kind: "cut body", cell: (/** @type {any} */ message) => preview(message, Boolean(match)) },
        ],
        rows: messages,
        key: (/** @type {any} */ message) => message.id,
        empty: next
          ? `No match in ${number(scanned)} messages. The next page continues the search.`
          : "No messages match.",
      }),
      (next || pages.length > 0) &&
        buttonRow(
          pages.length > 0 && button("Previous page", () => change(match, pages.slice(0, -1))),
          next && button("Next page", () => change(match, [...pages, next])),
        ),
    );

  return { title: "Trash", load, view };
}
