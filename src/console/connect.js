// Shows the connection code for a queue, subscription or topic.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { buttonRow, closeButton, copyButton, localButton } from "./parts.js";
import { draw, openDialog } from "./screen.js";
import { CLIENT_NAMES, snippet } from "./snippets.js";

let chosen = CLIENT_NAMES[0];

/** Returns the addresses that clients should use, as lists of HOST:PORT by the configuration keys of the listeners. */
export async function loadAddresses() {
  const { listeners } = await runCommand("node/ports", { host: location.hostname.replace(/[[\]]/g, "") });
  return Object.fromEntries(listeners.map(({ key, addresses }) => [key, addresses]));
}

function tab(client) {
  function choose() {
    chosen = client;
    draw();
  }
  return localButton(client, choose, { class: null, "aria-pressed": String(client === chosen) });
}

const codeBlock = (label, intro, text) =>
  h(
    "div.code",
    h("div.head", h("p", intro), copyButton("Copy", text, { "aria-label": `Copy the ${label.toLowerCase()}` })),
    h("pre", { tabindex: 0, role: "region", "aria-label": label }, text),
  );

const singleNodeNote = (otherUrls) =>
  h(
    "p.soft",
    `This client takes one address, so it depends on one node. The others are ${otherUrls.join(" and ")}. `,
    "To avoid that, give all nodes one DNS name, and set ",
    h("code", "client-host"),
    " in holdfast.conf.",
  );

/** Returns the connection code with a tab for each client. addresses is the result of loadAddresses(). */
export function connectionCode(name, kind, addresses) {
  const target = {
    name,
    addresses,
    publishes: ["queue", "topic"].includes(kind),
    consumes: kind !== "topic",
  };
  const { missing, needs, install, setup, code, otherUrls } = snippet(chosen, target);
  return [
    h("div.tabs", { role: "group", "aria-label": "Client" }, CLIENT_NAMES.map(tab)),
    missing
      ? h("p.empty", "This node has no listener for this client. Set ", h("code", missing), " in holdfast.conf.")
      : [
          install && codeBlock("Installation", "Install the library in your project's directory.", install),
          codeBlock("Setup", "Create an access key, then insert its secret and the path of the cluster's CA.", setup),
          codeBlock("Program", `Run this program, which needs ${needs}.`, code),
          otherUrls.length > 0 && singleNodeNote(otherUrls),
        ],
  ];
}

export function openConnectDialog(name, kind) {
  openDialog({
    title: `Connect to ${name}`,
    load: loadAddresses,
    view: (addresses) => [
      addresses && connectionCode(name, kind, addresses),
      buttonRow(closeButton("Close", { autofocus: true })),
    ],
  });
}
