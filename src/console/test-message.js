// The dialogs that send a test message and track its delivery.
import { sendAdminRequest, may } from "./api.js";
import { h } from "./dom.js";
import { now, route, topicName } from "./format.js";
import { followMessage, messageHistory, describeState } from "./message.js";
import { buttonRow, closeButton, field, form, selectField } from "./parts.js";
import { closeDialog, openDialog, showToast } from "./screen.js";

const UNIT_SECS = { seconds: 1, minutes: 60, hours: 3600, days: 86400 };

function watchMessage(id, queue) {
  // A fast consumer may acknowledge the message before the first poll, so start with a placeholder.
  const sent = { queue, events: [{ event: "received", at_ms: now() }] };
  openDialog({
    title: `Sent to ${queue}`,
    load: followMessage(id, queue, sent),
    view: (message) => [
      h("p", { role: "status" }, "Accepted. ", message && describeState(message)),
      messageHistory(message ?? sent),
      buttonRow(
        closeButton("Close", { autofocus: true }),
        message?.state !== "gone" &&
          h("a", { href: route("message", id, message?.queue ?? queue) }, "Open the message"),
      ),
    ],
  });
}

export function openTestMessageDialog(name, { isTopic = false } = {}) {
  async function send({ body = "", delay, unit, ...labels }) {
    const target = isTopic ? topicName(name) : name;
    const { id } = await sendAdminRequest(target, {
      cmd: "addmsg",
      body,
      delay: delay && delay * UNIT_SECS[unit],
      ...labels,
    });
    if (!isTopic && may(name, "inspect", "manage")) return watchMessage(id, name);
    closeDialog();
    showToast(`Accepted as ${id}.`);
  }
  openDialog({
    title: `Send a test message to ${name}`,
    view: () => [
      h("p", "This is a real message, and the consumers will receive it."),
      form(
        "Send",
        send,
        h(
          "label.field",
          "Body",
          h("textarea", { name: "body", rows: 5, autofocus: true, spellcheck: "false" }, '{"test":true}'),
        ),
        field("Message key (optional)", { name: "publisherkey" }),
        h(
          "div.pair",
          field("Delay (optional)", { name: "delay", type: "number", min: 0 }),
          selectField("Unit", { name: "unit" }, Object.keys(UNIT_SECS), "seconds"),
          isTopic && [field("Kind (optional)", { name: "kind" }), field("Subject (optional)", { name: "topic" })],
        ),
      ),
    ],
  });
}
