// Converts between the application's view of a message and the frames of the protocol.
"use strict";
const { Code, HoldfastError, Snooze, check, checkNoOthers, readRetryDelay } = require("./errors.js");

const BINARY = 2;
const MAX_BODY_BYTES = 1024 * 1024;
const MAX_REASON_BYTES = 256;

/**
 * Returns the publish request for a body and the options of a message. Its body is a string or a Uint8Array.
 * `otherDurations` names the options that the caller has removed, for the error about an unknown option.
 */
function encodeMessage(body, options, otherDurations = []) {
  const { key, attributes, delaySecs, ttlSecs, durability, priority, dedupId, kind, subject, json, ...others } =
    options;
  const { deliverAt, jobId, replace, ...unknown } = others;
  checkNoOthers(unknown, "publish", ["delaySecs", "ttlSecs", ...otherDurations]);
  const isJson = json || !(typeof body === "string" || body instanceof Uint8Array);
  const content = isJson ? toJson(body) : body;
  const size = Buffer.byteLength(content);
  if (size > MAX_BODY_BYTES) {
    throw new HoldfastError(Code.TOO_LARGE, `the body has ${size} bytes, but the limit is ${MAX_BODY_BYTES}`);
  }
  // A string with one byte for each character is ASCII, and so needs no search for unpaired surrogates.
  check(size === content.length || !/\p{Surrogate}/u.test(content), "a text body must be a well-formed string");
  return {
    body: content,
    publisherkey: key,
    attributes: isJson ? { "content-type": "application/json", ...attributes } : attributes,
    delay: wholeSeconds("delaySecs", delaySecs),
    ttl: wholeSeconds("ttlSecs", ttlSecs),
    durability,
    priority,
    dedupid: dedupId,
    kind,
    topic: subject,
    deliverat: timeOf("deliverAt", deliverAt),
    jobid: jobId,
    replace: replace ? true : undefined,
  };
}

/** Returns a request from encodeMessage() in the JSON form that an output of an ack needs. */
function toOutput(to, { body, ...fields }) {
  check(fields.jobid === undefined && !fields.replace, "a message that is published with an ack cannot have a job id");
  const content = typeof body === "string" ? { body } : { body: Buffer.from(body).toString("base64"), type: BINARY };
  return { to, ...content, ...fields };
}

function toJson(value) {
  // JSON.stringify() would silently turn these types into an empty or meaningless object.
  const isBinary = value instanceof ArrayBuffer || ArrayBuffer.isView(value);
  check(!isBinary, "a binary body must be a Uint8Array, and cannot be JSON");
  let text;
  try {
    text = JSON.stringify(value);
  } catch (cause) {
    throw new HoldfastError(Code.INVALID, `the body cannot be encoded as JSON: ${cause.message}`, { cause });
  }
  check(text !== undefined, `the body cannot be encoded as JSON, because its type is ${typeof value}`);
  return text;
}

/** Returns the milliseconds of a Date. A number is rejected, because the library's other numbers are seconds. */
function timeOf(name, value) {
  if (value === undefined) return undefined;
  check(value instanceof Date && !Number.isNaN(value.getTime()), `${name} must be a valid Date, but is ${value}`);
  return value.getTime();
}

function wholeSeconds(name, value) {
  if (value === undefined) return undefined;
  check(Number.isFinite(value), `${name} must be a number of seconds, but is ${value}`);
  return Math.ceil(value);
}

/** Returns a reason that the server accepts: one line of valid UTF-8 with at most MAX_REASON_BYTES bytes. */
function encodeReason(text) {
  if (!text) return undefined;
  const bytes = Buffer.alloc(MAX_REASON_BYTES);
  return bytes.toString("utf8", 0, bytes.write(String(text).replace(/\p{Cc}/gu, " ")));
}

/** The fields of the requests that settle a message. */
const Settlement = {
  ACK: { ack: 1 },
  /**
   * Acknowledges the deliveries and publishes their outputs atomically. The deliveries share the result, and the session
   * sends its `request` once for all of them. Without outputs, the result is an ordinary ack.
   */
  ackAll(deliveries) {
    const outputs = deliveries.flatMap((delivery) => delivery.outputs);
    if (outputs.length === 0) return Settlement.ACK;
    const acks = JSON.stringify(deliveries.map(({ frame }) => frame.id));
    return { ack: 1, deliveries, request: `{"acks":${acks},"publish":[${outputs.join(",")}]}` };
  },
  /** Requeues a message that no handler has started. This does not count as a delivery. */
  UNSEEN: { ack: 0, unseen: true },
  /** Requeues a message whose handler was interrupted by a shutdown. This does not count as a failure. */
  REQUEUE: { ack: 0, requeue: true },
  /** Without a delay, the queue's backoff applies. */
  retry: (reason, secs) => ({ ack: 0, retry: wholeSeconds("afterSecs", secs) ?? true, reason: encodeReason(reason) }),
  snooze: ({ message, afterSecs, holdQueue }) => ({
    ack: 0,
    snooze: wholeSeconds("afterSecs", afterSecs),
    hold: holdQueue || undefined,
    reason: encodeReason(message),
  }),
  reject: (reason) => ({ ack: 0, reason: encodeReason(reason) }),
  isRejection: ({ ack, retry, snooze, unseen, requeue }) =>
    ack === 0 && (retry ?? snooze) === undefined && !unseen && !requeue,
};

/** Maps the handle of each queue and topic to the name by which a request addresses it. */
const addresses = new WeakMap();

const dateOf = (ms) => (ms === undefined ? undefined : new Date(ms));

class Message {
  #signal;
  #settle;
  #addOutput;

  /**
   * `settle` takes a Settlement, and returns false if the message was already settled or revoked. `addOutput` takes a
   * publish request that is sent with the message's ack.
   */
  constructor(queue, frame, signal, settle, addOutput) {
    this.#signal = signal;
    this.#settle = settle;
    this.#addOutput = addOutput;
    this.queue = queue;
    this.id = frame.id;
    this.body = frame.body;
    this.key = frame.publisherkey;
    this.attributes = frame.attributes ?? {};
    this.deliveries = frame.deliveries;
    this.receivedAt = dateOf(frame.receivedMs);
    if (frame.sequence_number === undefined) return;
    this.sequenceNumber = frame.sequence_number;
    this.kind = frame.kind;
    this.subject = frame.topic;
    this.acceptedAt = dateOf(frame.accepted_at);
    this.replayed = frame.replayed ?? false;
    this.deadDeliveries = frame.dead_deliveries;
    this.deadReason = frame.dead_reason;
    this.deadAt = dateOf(frame.dead_at);
  }

  get signal() {
    return this.#signal;
  }

  text() {
    return this.body.toString();
  }

  json() {
    return JSON.parse(this.text());
  }

  publishOnAck(destination, body, options = {}) {
    const to = addresses.get(destination);
    check(to !== undefined, "the first argument of publishOnAck() must be a handle, such as client.queue(name)");
    this.#addOutput(toOutput(to, encodeMessage(body, options)));
  }

  ack() {
    return this.#settle(Settlement.ACK);
  }

  retry(reason = "", options = {}) {
    return this.#settle(Settlement.retry(reason, readRetryDelay("retry", reason, options)));
  }

  snooze(reason, options) {
    return this.#settle(Settlement.snooze(new Snooze(reason, options)));
  }

  reject(reason = "") {
    return this.#settle(Settlement.reject(reason));
  }
}

module.exports = { Message, Settlement, addresses, dateOf, encodeMessage, timeOf, wholeSeconds };
