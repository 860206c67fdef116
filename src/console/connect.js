// Shows the connection code for a queue, subscription or topic.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { splitHost } from "./format.js";
import { buttonRow, closeButton, codeBlock, localButton } from "./parts.js";
import { draw, openDialog } from "./screen.js";
import { CLIENT_NAMES, installCommands, snippet } from "./snippets.js";

let chosen = CLIENT_NAMES[0];

/** Returns the reply of `node ports`, with the addresses that clients should use. */
export const loadAddresses = () => runCommand("node/ports", { host: location.hostname.replace(/[[\]]/g, "") });

function tab(client) {
  function choose() {
    chosen = client;
    draw();
  }
  return localButton(client, choose, { class: null, "aria-pressed": String(client === chosen) });
}

const singleNodeNote = (otherUrls) =>
  h(
    "p.soft",
    otherUrls.length > 0
      ? `This client takes one address, so it depends on one node. The others are ${otherUrls.join(" and ")}. `
      : "The program uses this console's host. Unless that leads to all nodes, the program depends on one of them. ",
    "To give all nodes one DNS name, run ",
    h("code", "holdfastctl setup renew --dns NAME"),
    ", or set ",
    h("code", "client-host"),
    " in holdfast.conf.",
  );

/** Returns the connection code with a tab for each client. addresses is the result of loadAddresses(). */
export function connectionCode(name, kind, addresses, originalName) {
  const [vhost, localName] = splitHost(name);
  const target = {
    name,
    kind,
    vhost,
    localName,
    originalName: originalName ?? localName,
    addresses: Object.fromEntries(addresses.listeners.map((listener) => [listener.key, listener.addresses])),
    publishes: ["queue", "topic"].includes(kind),
    consumes: kind !== "topic",
  };
  const { missing, run, setup, code, urlCount, otherUrls } = snippet(chosen, target);
  const namesOneNode = urlCount === 1 && addresses.members > 1 && !addresses.client_host;
  return [
    h("div.tabs", { role: "group", "aria-label": "Client" }, CLIENT_NAMES.map(tab)),
    missing
      ? h("p.empty", "This node has no listener for this client. Set ", h("code", missing), " in holdfast.conf.")
      : [
          codeBlock("Installation", "Install the library in a new directory.", installCommands(chosen)),
          codeBlock("Setup", "Create an access key, then insert its secret and the path of the cluster's CA.", setup),
          codeBlock("Program", [`Save this program as ${run.split(" ").at(-1)}, and run `, h("code", run), "."], code),
          namesOneNode && singleNodeNote(otherUrls),
        ],
  ];
}

export function openConnectDialog(name, kind, originalName) {
  openDialog({
    title: `Connect to ${name}`,
    load: loadAddresses,
    view: (addresses) => [
      addresses && connectionCode(name, kind, addresses, originalName),
      buttonRow(closeButton("Close", { autofocus: true })),
    ],
  });
}
