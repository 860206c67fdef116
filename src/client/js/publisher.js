// Publishes to one queue or topic. The publisher keeps every message until its reply arrives, and resends the
// unconfirmed messages in order after each login. The producer id and the sequence numbers let the server recognize a
// message that it has already stored.
import { Reconnector, serverError } from "./connection.js";
import { Code, HoldfastError } from "./errors.js";

// The number of publishes per producer for which the server can recognize a retry.
const MAX_IN_FLIGHT = 4096;
const OUTCOME_FORGOTTEN = 219;

const uncertain = () =>
  new HoldfastError(Code.UNCERTAIN, "the message may or may not be stored: the server can no longer check a retry");

export class Publisher {
  #config;
  #target;
  #reconnector; // This is set from the first publish until a permanent error.
  #connection; // This is set while the publisher is logged in.
  #unsent = new Set();
  #sent = new Set();
  #readyWaiters = [];
  #producerId = "";
  #lastSeq = 0;
  #repliedSeq = 0; // No publish up to this sequence number is sent again.

  constructor(config, target) {
    this.#config = config;
    this.#target = target;
  }

  /** Sends a request from encodeMessage(), and resolves with the message id. */
  async publish(request, signal) {
    const cancelled = () =>
      new HoldfastError(Code.TIMEOUT, `the publish was cancelled: ${signal.reason}`, { cause: signal.reason });
    if (signal?.aborted) throw cancelled();
    const seq = ++this.#lastSeq;
    const isDurable = request.durability !== 0;
    const text = JSON.stringify(isDurable ? { ...request, producerseq: seq, producerack: this.#repliedSeq } : request);
    const entry = { text, seq, isDurable, wasSent: false };
    entry.result = new Promise((resolve, reject) => Object.assign(entry, { resolve, reject }));
    const cancel = () => {
      this.#finish(entry, cancelled());
      this.#send();
    };
    signal?.addEventListener("abort", cancel);
    this.#unsent.add(entry);
    if (!this.#reconnector) this.#start();
    this.#send();
    return entry.result.finally(() => signal?.removeEventListener("abort", cancel));
  }

  /** Resolves when fewer than maxPending messages are unconfirmed. */
  async ready() {
    if (this.#isFull()) await new Promise((resolve) => this.#readyWaiters.push(resolve));
  }

  /** Resolves when all messages that are unconfirmed now have an outcome. */
  async flush() {
    await Promise.allSettled(this.#pending().map((entry) => entry.result));
  }

  /** Closes the connection, and fails the unconfirmed messages. */
  async stop() {
    this.#reconnector?.stop(new HoldfastError(Code.CLOSED, "the client was closed before the message was confirmed"));
    await this.#reconnector?.done;
  }

  // --- Callbacks of the Reconnector ---

  login() {
    return { role: "publisher", queuetype: "distribute", extended: true, producerid: this.#producerId };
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
    if (error.code === Code.TOO_LARGE && this.#sent.size > 0) {
      // The server closed the connection because of an oversized frame, so the longest frame is certainly too large.
      const longest = [...this.#sent].reduce((a, b) => (Buffer.byteLength(b.text) > Buffer.byteLength(a.text) ? b : a));
      this.#finish(longest, error);
    }
    this.#connection = undefined;
    this.#unsent = new Set(this.#pending());
    this.#sent.clear();
  }

  // --- Helpers ---

  #pending() {
    return [...this.#sent, ...this.#unsent];
  }

  #maxInFlight() {
    return Math.min(this.#config.maxPending, MAX_IN_FLIGHT);
  }

  #isFull() {
    return this.#sent.size + this.#unsent.size >= this.#config.maxPending;
  }

  async #start() {
    this.#reconnector = new Reconnector(this.#config, this.#target, this);
    const error = await this.#reconnector.done;
    this.#reconnector = undefined; // The next publish reconnects.
    for (const entry of this.#pending()) this.#finish(entry, error);
  }

  #send() {
    for (const entry of this.#unsent) {
      if (!this.#connection || this.#sent.size >= this.#maxInFlight()) return;
      entry.wasSent = true;
      this.#unsent.delete(entry);
      this.#sent.add(entry);
      this.#connection.request(entry.text, (reply) => this.#onReply(entry, reply));
    }
  }

  #onReply(entry, reply) {
    this.#repliedSeq = entry.seq;
    this.#finish(entry, reply.code === OUTCOME_FORGOTTEN ? uncertain() : reply.code && serverError(reply), reply.id);
    if (this.#sent.size <= this.#maxInFlight() / 2) this.#send(); // Refilling in batches saves system calls.
  }

  #finish(entry, error, id) {
    this.#sent.delete(entry);
    this.#unsent.delete(entry);
    if (error) entry.reject(error);
    else entry.resolve(id);
    if (!this.#isFull()) for (const wake of this.#readyWaiters.splice(0)) wake();
  }
}
