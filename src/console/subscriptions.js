// The parts that show and change subscriptions. The topic screen and the queue screen share them.
import { ApiError, runCommand, may, maySee } from "./api.js";
import { h } from "./dom.js";
import { capitalize, count, decoded, number, route, topicName } from "./format.js";
import { hostOfTyped } from "./hosts.js";
import { rememberName } from "./names.js";
import { pager } from "./pager.js";
import {
  amount,
  button,
  buttonRow,
  closeButton,
  confirmAction,
  field,
  fieldLabel,
  form,
  head,
  hostNote,
  section,
  selectField,
  shownName,
  table,
} from "./parts.js";
import { openReplayDialog } from "./replay.js";
import { describeBinding, fetchBindings, openRoutingKeysDialog } from "./routing.js";
import { action, closeDialog, openDialog, showToast, watchFront } from "./screen.js";

const FORM_TEXTS = { raw: "Raw SNS delivery", sns: "Delivered in the SNS envelope" };

export const ownsTopic = (topic) => may(topicName(topic), "manage", "admin");

function filterText({ kinds, prefix, policy, policy_scope, selector, binding_keys }) {
  if (binding_keys) return ["Routing keys: ", h("code", binding_keys)];
  if (selector) return ["JMS selector: ", h("code", selector)];
  if (policy) return [`Filter policy on the ${policy_scope}: `, h("code", policy)];
  const conditions = [kinds && `kinds ${kinds}`, prefix && `subject prefix ${prefix}`];
  return capitalize(conditions.filter(Boolean).join("; ") || "all messages");
}

async function showFilter({ subscription: name, topic }) {
  const complete = await runCommand("subscription/show", { name, topic });
  openDialog({
    title: `Filter of ${name}`,
    view: () => [h("p", filterText(complete)), buttonRow(closeButton("Close", { autofocus: true }))],
  });
}

/** Returns the button that shows what a list has no space for. It also leads to the removal of one routing key. */
function detailsButton(row) {
  const [text, open] = row.binding_keys
    ? [row.binding_keys.endsWith("...") ? "Show all" : "Edit", openRoutingKeysDialog]
    : row.policy_truncated || row.selector_truncated
      ? ["Show all", showFilter]
      : [];
  const label = `${text}: ${row.binding_keys ? "routing keys" : "filter"} from ${row.topic} to ${row.subscription}`;
  return (
    text &&
    !row.queue_missing && [
      " ",
      button(
        text,
        action(() => open(row)),
        { class: "link accent", "aria-label": label },
      ),
    ]
  );
}

/** Returns the lines that describe a subscription's filter, delivery form and state. */
export const subscriptionNotes = (row) => [
  h("small", filterText(row), detailsButton(row)),
  FORM_TEXTS[row.form] && h("small", FORM_TEXTS[row.form]),
  row.queue_missing && h("small.warn", "The queue does not exist."),
  row.state !== "live" && h("small.warn", `${capitalize(row.state)}, ${count(row.lag, "message")} behind`),
];

/** Returns the form fields for a subscription's filter and delivery form. */
export const subscriptionFields = () => [
  field("Kind filter", { name: "kinds" }, "For example, article,photo. Leave empty to receive all kinds."),
  field("Subject prefix", { name: "prefix" }, "For example, news/sport. Leave empty to receive all subjects."),
  field(
    "SNS filter policy",
    { name: "policy" },
    'For example, {"region":["eu"]}. Use it instead of the filters above.',
  ),
  field("JMS selector", { name: "selector" }, "For example, price > 10. Use it instead of the filters above."),
  h(
    "div.pair",
    selectField("Policy scope", { name: "policy-scope" }, ["attributes", "body"]),
    selectField("Delivery form", { name: "form" }, ["native", "raw", "sns"]),
  ),
];

/** Returns the values of subscriptionFields() without the policy scope if no policy was entered. */
export const withoutUnusedScope = (values) => (values.policy ? values : { ...values, "policy-scope": undefined });

/** Opens the dialog that binds a queue to a topic. `given` has either the queue's `name` or the `topic`. */
export function openBindDialog(given) {
  const [label, name] = given.topic ? ["Queue", "name"] : ["Topic", "topic"];
  async function bind(values, element) {
    const vhost = hostOfTyped(values[name], given.topic ?? given.name);
    const request = { ...given, ...withoutUnusedScope(values), vhost };
    const { created, differences } = await runCommand("subscription/bind", request);
    const bound = `${request.name} ${created ? "is now" : "was already"} bound to the topic ${request.topic}`;
    const kept = Object.entries(differences).map(
      ([option, value]) => `${fieldLabel(element, option)} remains ${value ? `'${value}'` : "empty"}`,
    );
    if (kept.length > 0)
      throw new ApiError(
        409,
        `Nothing was changed, because ${bound}: ${kept.join(", and ")}. To change that, run 'holdfastctl subscription set'.`,
      );
    closeDialog();
    showToast(created ? `${bound}.` : `${bound}, and keeps its filter.`);
  }
  openDialog({
    title: given.topic ? `Bind a queue to ${given.topic}` : `Bind ${given.name} to a topic`,
    view: () => form("Bind", bind, field(label, { name, required: true, autofocus: true }), subscriptionFields()),
  });
}

function pauseButton({ subscription: name, topic, state }, label) {
  const resume = action(async () => {
    await runCommand("subscription/resume", { name, topic });
    showToast(`Resumed ${name}.`);
  });
  const confirmation = {
    title: `Pause ${name}?`,
    text: `The queue stops receiving messages from ${topic}, and the tasks of the subscription are stopped. When you resume the subscription, it catches up on the messages that are still in the archive.`,
    verb: "Pause",
    async work() {
      await runCommand("subscription/pause", { name, topic });
      return `${name} is paused.`;
    },
  };
  if (state === "paused") return button("Resume", resume, { "aria-label": `Resume ${label}` });
  return button("Pause", () => confirmAction(confirmation), { "aria-label": `Pause ${label}` });
}

function unbindButton(row, label) {
  const { subscription: name, topic, from_exchange } = row;
  const confirmation = (bindings) => ({
    title: `Unbind ${name} from ${topic}?`,
    text: from_exchange
      ? [
          `This deletes ${count(bindings.length, "binding")}. The destination and its messages remain, but it gets none that are still delayed. Routing keys: `,
          h("code", bindings.map(describeBinding).join(", ")),
        ]
      : "The queue receives no more messages from the topic, including its lag. The queue and its messages remain.",
    verb: "Unbind",
    async work() {
      await runCommand("subscription/unbind", { name, topic });
      return `Unbound ${name} from ${topic}.`;
    },
  });
  const ask = action(async () => {
    const isStillWanted = watchFront();
    const bindings = from_exchange && (await fetchBindings(row));
    if (isStillWanted()) confirmAction(confirmation(bindings));
  });
  return button("Unbind", ask, { "aria-label": `Unbind ${label}` });
}

/**
 * Returns the buttons that the signed-in key may use on a subscription. label identifies the subscription for screen
 * readers. replay() opens the replay dialog.
 */
export function subscriptionButtons(row, label, replay) {
  const mayReplay = row.has_archive && row.state !== "paused" && !row.queue_missing && may(row.subscription, "manage");
  return [
    mayReplay && button("Replay", replay, { "aria-label": `Replay to ${label}` }),
    ownsTopic(row.topic) && !row.from_exchange && pauseButton(row, label),
    (ownsTopic(row.topic) || may(row.subscription, "admin")) && unbindButton(row, label),
  ];
}

/** Returns the sections that list the exchanges and topics to which a queue or exchange is bound, if there are any. */
export function topicsOfQueue({ queue, bindings = [], binding_count: all }, exchangesLabel = "Bindings") {
  const link = ({ topic, original_source: original }) => {
    rememberName(topic, original); // The key may see the binding, but not the exchange.
    const name = shownName(topic, original);
    return [maySee(topicName(topic)) ? h("a", { href: route("topic", topic) }, name) : name, hostNote(topic)];
  };
  const replay = ({ topic }) =>
    action(async () => {
      const details = maySee(topicName(topic)) ? await runCommand("topic/inspect", { name: topic }) : undefined;
      openReplayDialog(queue, topic, details);
    });
  const list = (label, title, rows) =>
    rows.length > 0 &&
    section(
      label,
      null,
      table({
        label,
        columns: [
          { title, kind: "name", cell: (row) => h("div", link(row), subscriptionNotes(row)) },
          !rows[0].from_exchange && { title: "Missed", kind: "n mid", cell: (row) => amount(row.missed, "warn") },
          { kind: "do", cell: (row) => subscriptionButtons(row, `${queue} from ${row.topic}`, replay(row)) },
        ],
        rows,
        key: (row) => row.topic,
      }),
    );
  const ofExchanges = bindings.filter((row) => row.from_exchange);
  const ofTopics = bindings.filter((row) => !row.from_exchange);
  return [
    list(exchangesLabel, "Exchange", ofExchanges),
    list("Topics", "Topic", ofTopics),
    all > bindings.length &&
      h(
        "p.empty",
        `And ${number(all - bindings.length)} more. `,
        h("a", { href: route("sources", queue) }, "All sources"),
      ),
  ];
}

/** @type {(encoded: string) => object} Lists all exchanges and topics to which a queue or exchange is bound. */
export function sourcesScreen(encoded) {
  const queue = decoded(encoded);
  const list = pager("subscription/list", "subscriptions", { queue });
  const title = `Sources of ${queue}`;
  /** @type {(page: { rows: any[] }) => Element} */
  const view = (page) =>
    h(
      "div.column",
      head(h("h1", title)),
      topicsOfQueue({ queue, bindings: page.rows }),
      page.rows.length === 0 && h("p.empty", list.empty("There are no sources.")),
      list.buttons(page),
    );
  return { title, load: list.load, view };
}
