// The dialogs that create exchanges and bindings. They take the names that AMQP 0-9-1 clients use.
import { runCommand, may, mayAdministerCluster, maySee, maySomewhere } from "./api.js";
import { h } from "./dom.js";
import { route, splitHost, topicName } from "./format.js";
import { chosenHost } from "./hosts.js";
import { button, checkField, field, form, selectField } from "./parts.js";
import { closeDialog, closeDialogAndVisit, openDialog, showToast } from "./screen.js";

const TYPES = ["direct", "fanout", "topic", "headers", "x-delayed-message"];
const NAME = { required: true, autofocus: true, maxlength: 255 };

const argumentsField = (example) => field("Arguments (optional)", { name: "arguments" }, `For example, ${example}.`);

function openNewExchangeDialog() {
  async function create({ durable, internal, autoDelete, ...values }) {
    const flags = { transient: !durable, internal: Boolean(internal), "auto-delete": Boolean(autoDelete) };
    const { created, topic } = await runCommand("exchange/create", { ...values, ...flags });
    if (created && maySee(topicName(topic))) closeDialogAndVisit(route("topic", topic));
    else closeDialog();
    showToast(created ? `Created the exchange ${values.name}.` : `${values.name} already exists.`);
  }
  openDialog({
    title: "New exchange",
    view: () =>
      form(
        "Create",
        create,
        h("p", "A client that also declares this exchange must use the same type, flags and arguments."),
        field("Name", { name: "name", ...NAME }),
        h(
          "div.pair",
          field("Virtual host", { name: "vhost", placeholder: "/", value: chosenHost() }),
          selectField("Type", { name: "type" }, TYPES),
        ),
        argumentsField('{"alternate-exchange":"unrouted"} or {"x-delayed-type":"direct"}'),
        checkField("Durable", { name: "durable", checked: true }),
        checkField("Auto-delete", { name: "autoDelete" }),
        checkField("Internal", { name: "internal" }),
      ),
  });
}

export const newExchangeButton = () =>
  (maySomewhere("publish", "consume") || mayAdministerCluster()) && button("New exchange", openNewExchangeDialog);

/** Opens the dialog that creates a binding. `given` has the `vhost`, and either the `source` or the `destination`. */
function openNewBindingDialog(given) {
  async function create({ kind, ...values }) {
    const request = { ...given, ...values, "to-exchange": kind === "exchange" };
    const { created } = await runCommand("binding/create", request);
    closeDialog();
    showToast(`${request.destination} ${created ? "is now" : "was already"} bound to the exchange ${request.source}.`);
  }
  const hint = `Its name in the virtual host "${given.vhost}".`;
  openDialog({
    title: given.source ? `New binding from ${given.source}` : `Bind ${given.destination} to an exchange`,
    view: () =>
      form(
        "Bind",
        create,
        given.source
          ? h(
              "div.pair",
              field("Destination", { name: "destination", ...NAME }, hint),
              selectField("Kind", { name: "kind" }, ["queue", "exchange"]),
            )
          : field("Exchange", { name: "source", ...NAME }, hint),
        field("Routing key", { name: "routing-key" }, "A topic exchange accepts patterns such as order.* and eu.#."),
        argumentsField('{"x-match":"any","region":"eu"} for a headers exchange'),
      ),
  });
}

/** Returns the button of an exchange's screen, if the key may bind to that exchange. */
export const newBindingButton = ({ topic, vhost, original_name: source }) =>
  (may(topicName(topic), "consume") || mayAdministerCluster()) &&
  button("New binding", () => openNewBindingDialog({ vhost, source }));

/** Returns the button of a queue's screen, if the key may bind that queue. */
export const bindToExchangeButton = ({ queue, kind, vhost = "/", original_name: destination = splitHost(queue)[1] }) =>
  kind === "queue" &&
  (may(queue, "publish", "consume") || mayAdministerCluster()) &&
  button("Bind to an exchange", () => openNewBindingDialog({ vhost, destination }));
