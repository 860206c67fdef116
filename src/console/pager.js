// Shows a list command one page at a time, with a filter on the start of the names.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { chosenHost, hostFilter } from "./hosts.js";
import { button, buttonRow, filterField } from "./parts.js";
import { refresh } from "./screen.js";

/**
 * Returns up to `count` rows of a list as { rows, next, reply }. `array` is the member of the reply that has the rows.
 * A node may end a page early, so this function can send several requests. `reply` is the last reply.
 */
export async function fetchRows(command, array, { count, after = undefined, ...fields }) {
  const rows = [];
  let next = after;
  let reply;
  do {
    reply = await runCommand(command, { ...fields, after: next, count: count - rows.length });
    rows.push(...reply[array]);
    next = reply.next;
  } while (next && rows.length < count);
  return { rows, next, reply };
}

/** Returns the state and the controls of a paged list. `fields` are added to each request. A list with
 * `isByHost` follows the filter by virtual host. With `isOfQueues`, the rows have the names of queues or topics, and
 * the filter also finds them by their names within their virtual hosts. */
export function pager(command, array, { isByHost, isOfQueues, ...fields } = {}) {
  const vhost = () => (isByHost ? chosenHost() : undefined);
  let prefix = "";
  let starts = []; // The "after" values of the pages from the second to the current one.

  function go(pages) {
    starts = pages;
    scrollTo(0, 0);
    refresh();
  }

  function filter(text) {
    prefix = text.trim();
    go([]);
  }

  return {
    async load() {
      const pages = starts;
      const filters = { vhost: vhost(), [isOfQueues ? "name-prefix" : "prefix"]: prefix || undefined };
      return { pages, ...(await fetchRows(command, array, { count: 50, ...fields, ...filters, after: pages.at(-1) })) };
    },
    filter: (label = "Name begins with") => [isByHost && hostFilter(() => go([])), filterField(label, prefix, filter)],
    /** Returns the text for a page without rows. `text` applies if the whole list is empty. */
    empty: (text, noMatch = "No name begins with this text.") =>
      starts.length > 0 ? "The list has ended." : prefix ? noMatch : vhost() ? "This virtual host has none." : text,
    buttons: ({ pages, next }) =>
      (pages.length > 0 || next) &&
      buttonRow(
        button("Previous page", () => go(pages.slice(0, -1)), pages.length === 0 && { disabled: true }),
        button("Next page", () => go([...pages, next]), !next && { disabled: true }),
        h("span.soft", `Page ${pages.length + 1}`),
      ),
  };
}
