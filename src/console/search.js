// The search field in the header. It finds queues by part of their name, pages by title, and messages by id or text.
// A job id is unique only within its queue, so a separate dialog finds jobs.
import { maySomewhere, runCommand } from "./api.js";
import { connection } from "./connection.js";
import { byId, fill, h } from "./dom.js";
import { mayFind } from "./find-screen.js";
import { route } from "./format.js";
import { fetchRows } from "./pager.js";
import { field, form } from "./parts.js";
import { closeDialogAndVisit, openDialog, showToast } from "./screen.js";

const MAX_QUEUES = 7;
const MANY_QUEUES = 1000;

const input = byId("search");
let results = [];
let chosen = 0;
let searching; // the promise of the latest search

/** A search for a part of a name examines every queue, so a large cluster is first searched by prefix. */
async function findQueues(text) {
  if (connection.overview?.total.queues > MANY_QUEUES) {
    const { rows } = await fetchRows("queue/list", "queues", { "name-prefix": text, count: MAX_QUEUES });
    const queues = rows.filter(({ kind }) => kind !== "topic");
    if (queues.length > 0) return queues;
  }
  return (await runCommand("overview/show", { match: text })).queues;
}

async function find(text, pages) {
  if (!text) return [];
  const queues = await findQueues(text).catch(() => []);
  queues.sort((a, b) => a.queue.length - b.queue.length); // the closest match first
  return [
    ...queues.slice(0, MAX_QUEUES).map(({ queue, kind }) => ({ name: queue, kind, address: route("queue", queue) })),
    ...pages
      .filter(({ title }) => title.toLowerCase().startsWith(text.toLowerCase()))
      .map(({ title, path }) => ({ name: title, kind: "page", address: route(path) })),
    ...(maySomewhere("inspect", "manage") ? [{ name: text, kind: "in messages", address: route("find", text) }] : []),
  ];
}

function option(result, index) {
  const attributes = {
    id: `found-${index}`,
    role: "option",
    "aria-selected": String(index === chosen),
    onmousedown: () => visit(result),
  };
  return h("li", attributes, result.name, h("span.soft", result.kind));
}

function show(found, index = 0) {
  results = found;
  chosen = index;
  fill("found", results.map(option));
  byId("found").hidden = results.length === 0;
  input.setAttribute("aria-expanded", results.length > 0);
  input.setAttribute("aria-activedescendant", results.length > 0 ? `found-${chosen}` : "");
}

function visit({ address }) {
  input.blur();
  // The same search must run again, although its address causes no event.
  if (location.hash === address) dispatchEvent(new HashChangeEvent("hashchange"));
  else location.hash = address;
}

async function search(pages) {
  const typed = input.value;
  await searching; // Only one search runs at a time, and outdated ones are skipped.
  if (input.value !== typed) return;
  const found = await find(typed.trim(), pages);
  if (input.value === typed) show(found);
}

async function onKey(event) {
  const direction = { ArrowDown: 1, ArrowUp: -1 }[event.key];
  if (direction && results.length > 0) {
    event.preventDefault();
    show(results, (chosen + direction + results.length) % results.length);
  } else if (event.key === "Escape") {
    input.blur();
  } else if (event.key === "Enter") {
    await searching;
    if (results.length > 0) visit(results[chosen]);
    else showToast("Nothing was found.");
  }
}

export function openFindJobDialog(queue) {
  async function open({ job = "" }) {
    try {
      closeDialogAndVisit(route("message", (await runCommand("job/show", { queue, job })).id, queue));
    } catch (error) {
      // The id of a framework's task is not a job id.
      const found = error.status === 404 && (await mayFind(job, queue));
      if (!found) throw error;
      closeDialogAndVisit(route("find", job, queue));
    }
  }
  const hint = "The id that the publisher chose. The job can be pending or recently finished.";
  openDialog({
    title: `Find a job in ${queue}`,
    view: () => form("Find", open, field("Job id", { name: "job", required: true, autofocus: true }, hint)),
  });
}

/** Installs the search field's handlers. pages() must return the pages in the navigation bar. */
export function startSearch(pages) {
  input.onkeydown = onKey;
  input.oninput = () => {
    searching = search(pages());
  };
  input.onblur = () => {
    input.value = "";
    show([]);
  };
}
