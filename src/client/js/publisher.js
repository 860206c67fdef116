// Keeps every publish until it is answered, and sends the unanswered ones again, in order, after each login.
import { randomUUID } from "node:crypto";
import { Code, HoldfastError, check, refusal } from "./errors.js";
import { Link } from "./connection.js";

// The range of a queue's max-ws-msg-len.
const ALWAYS_FITS = 1024;
const NEVER_FITS_ABOVE = 1024 * 1024;
// A repeated publish needs time to arrive, so the end of the dedup window is not used.
const USABLE_WINDOW = 0.9;

function encode(body, options) {
  const { key, attributes, traceparent, dedupid, delay, durability, priority, ttl, kind, topic, ...unknown } = options;
  const isText = typeof body === "string";
  check(isText || body instanceof Uint8Array, "the body must be a string or a Uint8Array");
  check(Object.keys(unknown).length === 0, `publish has no option ${Object.keys(unknown)}`);
  const fields = {
    body: isText ? body : Buffer.from(body).toString("base64"),
    type: isText ? 1 : 2,
    publisherkey: key,
    attributes: traceparent ? { ...attributes, traceparent } : attributes,
    dedupid: dedupid ?? (durability === 0 ? undefined : randomUUID()),
  };
  try {
    return JSON.stringify({ ...fields, delay, durability, priority, ttl, kind, topic });
  } catch (error) {
    throw new HoldfastError(Code.INVALID, error.message);
  }
}

export class Publisher {
  #options;
  #link;
  #connection;
  #unsent = new Set();
  #sent = new Set();
  #roomWaiters = [];
  // The server closes the connection over an oversize message without saying which one it was. So nothing
  // is sent after a message that is longer than any that has fitted, until it is answered.
  #fittedSize = ALWAYS_FITS;
  #onTrial;

  constructor(options) {
    this.#options = options;
  }

  async publish(body, { signal = undefined, ...options } = {}) {
    const text = encode(body, options);
    const entry = { text, size: Buffer.byteLength(text) };
    const cancelled = () => new HoldfastError(Code.TIMEOUT, `publish was cancelled: ${signal.reason}`);
    if (entry.size > NEVER_FITS_ABOVE) throw new HoldfastError(Code.TOO_LARGE, "the message is longer than 1 MiB");
    if (signal?.aborted) throw cancelled();
    const cancel = () => this.#finish(entry, cancelled());
    signal?.addEventListener("abort", cancel);
    entry.result = new Promise((resolve, reject) => Object.assign(entry, { resolve, reject }));
    this.#unsent.add(entry);
    if (!this.#link) this.#start();
    this.#send();
    return entry.result.finally(() => signal?.removeEventListener("abort", cancel));
  }

  async ready() {
    if (this.#isFull()) await new Promise((resolve) => this.#roomWaiters.push(resolve));
  }

  async flush() {
    await Promise.allSettled(this.#pending().map((entry) => entry.result));
  }

  async stop() {
    this.#link?.stop(new HoldfastError(Code.CLOSED, "closed before the message was confirmed"));
    await this.#link?.done;
  }

  login() {
    return this.#options.logins.publisher;
  }

  loggedIn(connection) {
    this.#connection = connection;
    this.#send();
  }

  lost(error) {
    if (error.code === Code.TOO_LARGE) {
      // Without a trial the limit was lowered, and the next connection's trials will show to what.
      const tooLong = this.#onTrial?.size ?? Infinity;
      for (const entry of this.#pending()) if (entry.size >= tooLong) this.#finish(entry, error);
      this.#fittedSize = ALWAYS_FITS;
    }
    this.#connection = this.#onTrial = undefined;
    this.#unsent = new Set(this.#pending());
    this.#sent.clear();
  }

  #pending() {
    return [...this.#sent, ...this.#unsent];
  }

  #isFull() {
    return this.#sent.size + this.#unsent.size >= this.#options.maxPending;
  }

  async #start() {
    this.#link = new Link(this.#options, this);
    const error = await this.#link.done;
    this.#link = undefined; // the next publish tries anew
    for (const entry of this.#pending()) this.#finish(entry, error);
  }

  #send() {
    for (const entry of this.#unsent) {
      if (!this.#connection || this.#onTrial || this.#sent.size >= this.#options.maxPending) return;
      entry.firstSent ??= Date.now();
      if (Date.now() - entry.firstSent > USABLE_WINDOW * this.#options.dedupWindow * 1000) {
        const reason = "the message may be stored or not: the outage was longer than the dedup window";
        this.#finish(entry, new HoldfastError(Code.UNCERTAIN, reason));
        continue;
      }
      this.#unsent.delete(entry);
      this.#sent.add(entry);
      if (entry.size > this.#fittedSize) this.#onTrial = entry;
      this.#connection.request(entry.text, (reply) => this.#answered(entry, reply));
    }
  }

  #answered(entry, reply) {
    if (entry === this.#onTrial) this.#onTrial = undefined;
    this.#fittedSize = Math.max(this.#fittedSize, entry.size);
    this.#finish(entry, reply.code && refusal(reply), reply.id);
    if (this.#sent.size <= this.#options.maxPending / 2) this.#send(); // in batches
  }

  #finish(entry, error, id) {
    this.#sent.delete(entry);
    this.#unsent.delete(entry);
    if (error) entry.reject(error);
    else entry.resolve(id);
    if (!this.#isFull()) for (const wake of this.#roomWaiters.splice(0)) wake();
  }
}
