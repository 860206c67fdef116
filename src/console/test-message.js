// Sending a test message, and watching whether it gets through.
import { askQueue, may } from "./api.js";
import { h } from "./dom.js";
import { now, route } from "./format.js";
import { followMessage, life, whereabouts } from "./message.js";
import { answers, closeButton, field, form } from "./parts.js";
import { closeDialog, openDialog, say } from "./screen.js";

function watchMessage(id, queue) {
  // A quick consumer has acknowledged it before our first look.
  const sent = { queue, events: [{ event: "received", at_ms: now() }] };
  openDialog({
    title: `Sent to ${queue}`,
    load: followMessage(id, queue, sent),
    view: (message) => [
      h("p", { role: "status" }, "Accepted. ", message && whereabouts(message)),
      life(message ?? sent),
      answers(
        closeButton("Close", { autofocus: true }),
        message?.state !== "gone" &&
          h("a", { href: route("message", id, message?.queue ?? queue) }, "Open the message"),
      ),
    ],
  });
}

export function askTestMessage(name, { isTopic = false } = {}) {
  async function send({ body = "", delay, ...labels }) {
    const { id } = await askQueue(name, { cmd: "addmsg", body, delay: delay && Number(delay), ...labels });
    if (!isTopic && may(name, "inspect", "manage")) return watchMessage(id, name);
    closeDialog();
    say(`Accepted as ${id}.`);
  }
  openDialog({
    title: `Send a test message to ${name}`,
    view: () => [
      h("p", "It is a real message, and real consumers will get it."),
      form(
        "Send",
        send,
        h(
          "label.field",
          "Body",
          h("textarea", { name: "body", rows: 5, autofocus: true, spellcheck: "false" }, '{"test":true}'),
        ),
        h(
          "div.pair",
          field("Key, if any", { name: "publisherkey" }),
          field("Delay in seconds, if any", { name: "delay", type: "number", min: 0 }),
          isTopic && [field("Kind, if any", { name: "kind" }), field("Path, if any", { name: "topic" })],
        ),
      ),
    ],
  });
}
