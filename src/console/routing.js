// The dialogs that list the routing keys between an exchange and one destination, and that find the queues of a message.
import { may, mayAdministerCluster, maySee, runCommand } from "./api.js";
import { attributesField, parseAttributes } from "./attributes.js";
import { h } from "./dom.js";
import { count, number, topicName } from "./format.js";
import { fetchRows } from "./pager.js";
import {
  button,
  buttonRow,
  closeButton,
  confirmAction,
  field,
  filterField,
  form,
  queueLink,
  shownName,
  table,
} from "./parts.js";
import { action, draw, openDialog } from "./screen.js";

/** @typedef {{ topic: string, subscription: string }} Pair */
/** @typedef {{ vhost: string, source: any, destination: any, destination_type: string, routing_key: any,
 *   arguments?: any, arguments_text?: string }} Binding */

const MAX_BINDINGS = 200000; // more than BINDINGS_TEXT_BYTES in src/filter/bindings.h can hold
const PAGE_SIZE = 100;

/** @type {(binding: Binding) => string} Arguments of different types can look alike, so a description is not unique. */
const bindingKey = ({ routing_key: key, arguments: more }) => JSON.stringify([key, more]);

/** @type {(pair: Pair) => Promise<Binding[]>} */
export async function fetchBindings({ topic, subscription: queue }) {
  const { rows } = await fetchRows("binding/list", "bindings", { topic, queue, count: MAX_BINDINGS });
  return [...new Map(rows.map((row) => [bindingKey(row), row])).values()]; // Pages can overlap.
}

/** @type {(binding: Binding) => string} */
export const describeBinding = ({ routing_key: key, arguments: more, arguments_text: text }) =>
  (typeof key === "string" ? `'${key}'` : JSON.stringify(key)) + (more ? ` ${text ?? JSON.stringify(more)}` : "");

/** @type {(pair: Pair, binding: Binding) => Element | false} */
function removeButton({ topic, subscription: name }, binding) {
  const { vhost, source, destination, destination_type: type, routing_key: key, arguments: more } = binding;
  const confirmation = {
    title: `Remove this routing key from ${name}?`,
    text: [h("code", describeBinding(binding)), ` will no longer lead from ${topic} to it. Its messages remain.`],
    verb: "Remove 1",
    async work() {
      const ends = { vhost, source, destination, "to-exchange": type === "exchange" };
      await runCommand("binding/delete", { ...ends, "routing-key": key, arguments: more && JSON.stringify(more) });
      return `Removed the routing key ${describeBinding(binding)}.`;
    },
  };
  const isAllowed = mayAdministerCluster() || (may(topicName(topic), "consume") && may(name, "publish", "consume"));
  const ask = action(async () => confirmAction(confirmation));
  return (
    isAllowed &&
    typeof key === "string" &&
    button("Remove", ask, { "aria-label": `Remove ${describeBinding(binding)}` })
  );
}

/** @type {(pair: Pair) => Promise<void>} */
export async function openRoutingKeysDialog(pair) {
  const bindings = await fetchBindings(pair);
  let [match, wanted] = ["", PAGE_SIZE];

  /** @type {(text: string, rows: number) => void} */
  function change(text, rows) {
    [match, wanted] = [text, rows];
    draw();
  }

  /** @type {() => any[]} */
  function view() {
    const rows = bindings.filter((binding) => describeBinding(binding).includes(match.trim()));
    return [
      filterField("Routing key contains", match, (/** @type {string} */ text) => change(text, PAGE_SIZE)),
      table({
        label: "Routing keys",
        columns: [
          { title: "Routing key", kind: "name", cell: (/** @type {Binding} */ row) => h("code", describeBinding(row)) },
          { kind: "do", cell: (/** @type {Binding} */ row) => removeButton(pair, row) },
        ],
        rows: rows.slice(0, wanted),
        key: bindingKey,
        empty: "No routing key matches.",
      }),
      buttonRow(
        closeButton("Close", { autofocus: true }),
        rows.length > wanted && button("Show more", () => change(match, wanted + PAGE_SIZE)),
      ),
    ];
  }
  openDialog({ title: `${count(bindings.length, "routing key")} from ${pair.topic} to ${pair.subscription}`, view });
}

/** @type {(route: { queues: string[], queue_count: number }) => Element} */
export const queuesOfRoute = ({ queues, queue_count: all }) =>
  h(
    "ul",
    queues.map((queue) => h("li", maySee(queue) ? queueLink(queue, null) : shownName(queue))),
    all > queues.length && h("li", `${number(all - queues.length)} not listed`),
  );

/** @type {(exchange: { topic: string, vhost: string, original_name: string, exchange_type: string }) => void} */
export function openRouteDialog({ topic, vhost, original_name: source }) {
  /** @type {{ queues: string[], queue_count: number, key: string } | undefined} */
  let found;

  /** @type {(values: Record<string, string>) => Promise<void>} */
  async function find({ attributeLines, "routing-key": key = "" }) {
    found = undefined;
    const attributes = attributeLines && parseAttributes(attributeLines);
    found = { ...(await runCommand("binding/match", { source, vhost, "routing-key": key, attributes })), key };
  }

  openDialog({
    title: `Which queues does a message of ${topic} reach?`,
    view: () => [
      form("Find the queues", find, field("Routing key", { name: "routing-key", autofocus: true }), attributesField()),
      h(
        "div",
        { role: "status" },
        found && [
          h("p.lead", `The routing key '${found.key}' reaches ${count(found.queue_count, "queue")}. Nothing was sent.`),
          queuesOfRoute(found),
        ],
      ),
    ],
  });
}
