// Shows the connection code for a queue, subscription or topic.
import { runCommand } from "./api.js";
import { h } from "./dom.js";
import { buttonRow, closeButton, copyButton, localButton } from "./parts.js";
import { draw, openDialog } from "./screen.js";
import { CLIENT_NAMES, snippet } from "./snippets.js";

let chosen = CLIENT_NAMES[0];

/** Returns the ports of the node that served this page, by the configuration keys of their listeners. */
export async function loadPorts() {
  const { listeners } = await runCommand("node/ports");
  return Object.fromEntries(listeners.map(({ key, port }) => [key, port]));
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

/** Returns the connection code with a tab for each client. ports is the result of loadPorts(). */
export function connectionCode(name, kind, ports) {
  const target = {
    name,
    host: location.hostname,
    ports,
    publishes: ["queue", "topic"].includes(kind),
    consumes: kind !== "topic",
  };
  const { missing, needs, install, setup, code } = snippet(chosen, target);
  return [
    h("div.tabs", { role: "group", "aria-label": "Client" }, CLIENT_NAMES.map(tab)),
    missing
      ? h("p.empty", "This node has no listener for this client. Set ", h("code", missing), " in holdfast.conf.")
      : [
          install && codeBlock("Installation", "Install the library in your project's directory.", install),
          codeBlock("Setup", "Create an access key, then insert its secret and the path of the cluster's CA.", setup),
          codeBlock("Program", `Run this program, which needs ${needs}.`, code),
        ],
  ];
}

export function openConnectDialog(name, kind) {
  openDialog({
    title: `Connect to ${name}`,
    load: loadPorts,
    view: (ports) => [ports && connectionCode(name, kind, ports), buttonRow(closeButton("Close", { autofocus: true }))],
  });
}
