// Stores every publish until its reply arrives, and resends the unconfirmed publishes in order after each login.
// The producer id and the sequence numbers let the server recognize a publish that it has already stored.
import { Code, HoldfastError, check, serverError } from "./errors.js";
import { Reconnector } from "./connection.js";

// The minimum and maximum of the queue setting max-ws-msg-len.
const MIN_SIZE_LIMIT = 1024;
const MAX_SIZE_LIMIT = 1024 * 1024;
// The number of publishes that the server remembers for each producer.
const MAX_IN_FLIGHT = 4096;
const OUTCOME_FORGOTTEN = 219;

const uncertain = () =>
  new HoldfastError(Code.UNCERTAIN, "the message may or may not be stored: the server can no longer check a retry");

function encode(body, options, sequence) {
  const { key, attributes, traceparent, dedupid, delay, durability, priority, ttl, kind, topic, ...unknown } = options;
  const isText = typeof body === "string";
  check(isText || body instanceof Uint8Array, "the body must be a string or a Uint8Array");
  check(Object.keys(unknown).length === 0, `unknown publish option: ${Object.keys(unknown)}`);
  const fields = {
    body: isText ? body : Buffer.from(body).toString("base64"),
    type: isText ? 1 : 2,
    publisherkey: key,
    attributes: traceparent ? { ...attributes, traceparent } : attributes,
    ...(durability === 0 ? {} : sequence),
  };
  try {
    return JSON.stringify({ ...fields, dedupid, delay, durability, priority, ttl, kind, topic });
  } catch (error) {
    throw new HoldfastError(Code.INVALID, error.message);
  }
}

export class Publisher {
  #options;
  #reconnector;
  #connection;
  #unsent = new Set();
  #sent = new Set();
  #readyWaiters = [];
  #producerId = "";
  #lastSeq = 0;
  #repliedSeq = 0; // no publish up to this sequence number is sent again
  // The server closes the connection on an oversize message without identifying the message. A message that is larger
  // than every message accepted so far is therefore a size probe: nothing is sent after it until its reply arrives.
  #maxAcceptedSize = MIN_SIZE_LIMIT;
  #sizeProbe;

  constructor(options) {
    this.#options = options;
  }

  async publish(body, { signal = undefined, ...options } = {}) {
    const seq = ++this.#lastSeq;
    const text = encode(body, options, { producerseq: seq, producerack: this.#repliedSeq });
    const entry = { text, seq, size: Buffer.byteLength(text), isDurable: options.durability !== 0 };
    const cancelled = () => new HoldfastError(Code.TIMEOUT, `publish was cancelled: ${signal.reason}`);
    if (entry.size > MAX_SIZE_LIMIT) throw new HoldfastError(Code.TOO_LARGE, "the message is longer than 1 MiB");
    if (signal?.aborted) throw cancelled();
    const cancel = () => this.#finish(entry, cancelled());
    signal?.addEventListener("abort", cancel);
    entry.result = new Promise((resolve, reject) => Object.assign(entry, { resolve, reject }));
    this.#unsent.add(entry);
    if (!this.#reconnector) this.#start();
    this.#send();
    return entry.result.finally(() => signal?.removeEventListener("abort", cancel));
  }

  async ready() {
    if (this.#isFull()) await new Promise((resolve) => this.#readyWaiters.push(resolve));
  }

  async flush() {
    await Promise.allSettled(this.#pending().map((entry) => entry.result));
  }

  async stop() {
    this.#reconnector?.stop(new HoldfastError(Code.CLOSED, "closed before the message was confirmed"));
    await this.#reconnector?.done;
  }

  login() {
    return { ...this.#options.logins.publisher, producerid: this.#producerId };
  }

  loggedIn(connection, { producerid }) {
    if (producerid !== this.#producerId) {
      for (const entry of this.#pending()) if (entry.wasSent && entry.isDurable) this.#finish(entry, uncertain());
    }
    this.#producerId = producerid;
    this.#connection = connection;
    this.#send();
  }

  lost(error) {
    if (error.code === Code.TOO_LARGE) {
      // If no probe was pending, the limit has been lowered. Probes on the next connection will find the new limit.
      const tooLong = this.#sizeProbe?.size ?? Infinity;
      for (const entry of this.#pending()) if (entry.size >= tooLong) this.#finish(entry, error);
      this.#maxAcceptedSize = MIN_SIZE_LIMIT;
    }
    this.#connection = this.#sizeProbe = undefined;
    this.#unsent = new Set(this.#pending());
    this.#sent.clear();
  }

  #pending() {
    return [...this.#sent, ...this.#unsent];
  }

  #maxInFlight() {
    return Math.min(this.#options.maxPending, MAX_IN_FLIGHT);
  }

  #isFull() {
    return this.#sent.size + this.#unsent.size >= this.#options.maxPending;
  }

  async #start() {
    this.#reconnector = new Reconnector(this.#options, this);
    const error = await this.#reconnector.done;
    this.#reconnector = undefined; // the next publish reconnects
    for (const entry of this.#pending()) this.#finish(entry, error);
  }

  #send() {
    for (const entry of this.#unsent) {
      if (!this.#connection || this.#sizeProbe || this.#sent.size >= this.#maxInFlight()) return;
      entry.wasSent = true;
      this.#unsent.delete(entry);
      this.#sent.add(entry);
      if (entry.size > this.#maxAcceptedSize) this.#sizeProbe = entry;
      this.#connection.request(entry.text, (reply) => this.#onReply(entry, reply));
    }
  }

  #onReply(entry, reply) {
    if (entry === this.#sizeProbe) this.#sizeProbe = undefined;
    this.#maxAcceptedSize = Math.max(this.#maxAcceptedSize, entry.size);
    this.#repliedSeq = entry.seq;
    this.#finish(entry, reply.code === OUTCOME_FORGOTTEN ? uncertain() : reply.code && serverError(reply), reply.id);
    if (this.#sent.size <= this.#maxInFlight() / 2) this.#send(); // refill in batches
  }

  #finish(entry, error, id) {
    this.#sent.delete(entry);
    this.#unsent.delete(entry);
    if (error) entry.reject(error);
    else entry.resolve(id);
    if (!this.#isFull()) for (const wake of this.#readyWaiters.splice(0)) wake();
  }
}
