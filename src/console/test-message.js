// The dialogs that send a test message and track its delivery.
import { ApiError, sendAdminRequest, may } from "./api.js";
import { attributesField, parseAttributes } from "./attributes.js";
import { h } from "./dom.js";
import { count, now, route, topicName } from "./format.js";
import { followMessage, messageHistory, describeState } from "./message.js";
import {
  buttonRow,
  checkField,
  closeButton,
  dateField,
  field,
  fieldLabel,
  form,
  selectField,
  textField,
} from "./parts.js";
import { queuesOfRoute } from "./routing.js";
import { closeDialog, openDialog, showToast } from "./screen.js";

const UNIT_SECS = { seconds: 1, minutes: 60, hours: 3600, days: 86400 };

/** The results of a publish with a job id that store no message, and their explanations. */
const NOT_STORED = {
  kept: "Nothing was sent, because a pending job already has this id.",
  in_flight: "Nothing was sent, because the job with this id is in flight.",
};

/** The fields to which the error codes of src/rpc/error.h refer. The server's texts use the names of the protocol. */
const FIELDS_BY_CODE = { 200: "body", 203: "delay", 205: "publisherkey", 224: "at", 225: "jobid" };

/** Throws an ApiError if the reply says that no queue has received the message. */
function checkStored({ id, job, duplicate, unroutable }) {
  if (job in NOT_STORED) throw new ApiError(409, NOT_STORED[job]);
  if (duplicate) throw new ApiError(409, `Nothing was sent, because this is a duplicate of the message ${id}.`);
  if (unroutable) throw new ApiError(409, "The message was unroutable: no binding leads it to a queue.");
}

function watchMessage(id, queue, result) {
  // A fast consumer may acknowledge the message before the first poll, so start with a placeholder.
  const sent = { queue, events: [{ event: "received", at_ms: now() }] };
  openDialog({
    title: `Sent to ${queue}`,
    load: followMessage(id, queue, sent),
    view: (message) => [
      h("p", { role: "status" }, `${result}. `, message && describeState(message)),
      messageHistory(message ?? sent),
      buttonRow(
        closeButton("Close", { autofocus: true }),
        message?.state !== "gone" &&
          h("a", { href: route("message", id, message?.queue ?? queue) }, "Open the message"),
      ),
    ],
  });
}

function showRoute(exchange, reply) {
  openDialog({
    title: `Sent to ${exchange}`,
    view: () => [
      h("p", { role: "status" }, `Accepted as ${reply.id}. It went to ${count(reply.queue_count, "queue")}:`),
      queuesOfRoute(reply),
      buttonRow(closeButton("Close", { autofocus: true })),
    ],
  });
}

export function openTestMessageDialog(name, { isTopic = false, isExchange = false } = {}) {
  async function send({ body = "", attributeLines, delay, unit, at, replace, ...labels }, element) {
    if (delay && at) throw new ApiError(400, "Enter either a delay or a delivery time.");
    if (replace && !labels.jobid) throw new ApiError(400, "Enter the id of the job to replace.");
    const target = isTopic ? topicName(name) : name;
    const reply = await sendAdminRequest(target, {
      cmd: "addmsg",
      extended: true,
      body,
      attributes: attributeLines && parseAttributes(attributeLines),
      delay: delay && delay * UNIT_SECS[unit],
      deliverat: at && Date.parse(at),
      replace: replace && true,
      ...labels,
    }).catch((error) => {
      const label = error.code in FIELDS_BY_CODE && fieldLabel(element, FIELDS_BY_CODE[error.code]);
      if (label) error.message = `${label}: ${error.message}`;
      throw error;
    });
    checkStored(reply);
    const { id, job } = reply;
    const result = job === "replaced" ? "Accepted in place of the pending job" : "Accepted";
    if (!isTopic && may(name, "inspect", "manage")) return watchMessage(id, name, result);
    if (reply.queues) return showRoute(name, reply);
    closeDialog();
    showToast(`${result} as ${id}.`);
  }
  openDialog({
    title: `Send a test message to ${name}`,
    view: () => [
      h("p", "This is a real message, and the consumers will receive it."),
      form(
        "Send",
        send,
        textField("Body", { name: "body", rows: 5, autofocus: true }, '{"test":true}'),
        attributesField(),
        field("Message key (optional)", { name: "publisherkey" }),
        h(
          "div.pair",
          field("Delay (optional)", { name: "delay", type: "number", min: 0 }),
          selectField("Unit", { name: "unit" }, Object.keys(UNIT_SECS), "seconds"),
          isExchange && field("Routing key", { name: "topic" }),
          isTopic &&
            !isExchange && [field("Kind (optional)", { name: "kind" }), field("Subject (optional)", { name: "topic" })],
        ),
        dateField("Delivery time (optional)", { name: "at" }, "In your local time. Use it instead of a delay."),
        !isTopic && [
          field("Job id (optional)", { name: "jobid" }, "Only one pending message of the queue can have this id."),
          checkField("Replace a pending job with this id", { name: "replace" }),
        ],
      ),
    ],
  });
}
