// The filter by virtual host, which the lists of queues, topics and policies share, and the host of a typed name.
import { connection } from "./connection.js";
import { h } from "./dom.js";
import { splitHost } from "./format.js";
import { field } from "./parts.js";
import { refresh } from "./screen.js";

let chosen = "";

/** Returns the chosen host, or undefined if the lists show all hosts. */
export const chosenHost = () => chosen || undefined;

/** Returns true if anything is outside the default host. Otherwise the console does not mention hosts. */
export const hasHosts = () => chosen !== "" || connection.overview?.vhosts?.length > 0;

/**
 * Returns the field `vhost` for a command in which the user has typed a name on the screen of the queue or topic `own`.
 * The name belongs to the same virtual host, unless it has the form HOST~NAME.
 */
export const hostOfTyped = (typed, own) => (/^[\w./-]+~/.test(typed) ? undefined : splitHost(own)[0]);

/** Returns the field `vhost` of a form that creates something, unless the console does not mention hosts. */
export const hostField = () =>
  hasHosts() && field("Virtual host", { name: "vhost", placeholder: "/", value: chosenHost() });

/** Returns the menu of hosts. `onchange` runs after a new choice. */
export function hostFilter(onchange = refresh) {
  if (!hasHosts()) return false;
  function choose(event) {
    chosen = event.target.value;
    onchange();
  }
  const hosts = new Set(["", "/", ...(connection.overview?.vhosts ?? []), chosen]);
  return h(
    "select.hosts",
    { "aria-label": "Virtual host", onchange: choose },
    [...hosts].map((host) => h("option", { value: host, selected: host === chosen }, host || "All virtual hosts")),
  );
}
