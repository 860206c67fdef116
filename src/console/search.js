// The search field in the header. It finds queues by part of their name, pages by title, and messages by id.
import { runCommand } from "./api.js";
import { byId, fill, h } from "./dom.js";
import { route } from "./format.js";
import { showToast } from "./screen.js";

const MESSAGE_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;
const MAX_QUEUES = 7;

const input = byId("search");
let results = [];
let chosen = 0;
let searching; // the promise of the latest search

async function find(text, pages) {
  if (!text) return [];
  const { queues } = await runCommand("overview/show", { match: text }).catch(() => ({ queues: [] }));
  queues.sort((a, b) => a.queue.length - b.queue.length); // the closest match first
  return [
    ...queues.slice(0, MAX_QUEUES).map(({ queue, kind }) => ({ name: queue, kind, address: route("queue", queue) })),
    ...pages
      .filter(({ title }) => title.toLowerCase().startsWith(text.toLowerCase()))
      .map(({ title, path }) => ({ name: title, kind: "page", address: route(path) })),
    ...(MESSAGE_ID.test(text) ? [{ name: text, kind: "message", address: route("message", text.toLowerCase()) }] : []),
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
  location.hash = address;
}

async function search(pages) {
  const typed = input.value;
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
    else showToast("Nothing was found. To find a message, enter its complete id.");
  }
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
