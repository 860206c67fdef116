// Publishes to one queue or topic. The publisher keeps every message until its reply arrives, and resends the
// unconfirmed messages in order after each login. The producer id and the sequence numbers let the server recognize a
// message that it has already stored.
//
// The messages that the application publishes in one iteration of the event loop share a batch. No timer delays them.
//
// The time limit of a call restarts at every reply, so a message that only waits for its turn does not time out. The
// limits use their own clock, which skips the time in which the event loop was blocked and could not read a reply, and
// the time in which the connection waits behind other logins that succeed.
"use strict";
const { MAX_BATCH_BYTES, MAX_BATCH_ENTRIES, encodePublish, encodePublishes } = require("./batch.js");
const { Reconnector, after, serverError } = require("./connection.js");
const { Code, HoldfastError, checkPositive } = require("./errors.js");

// The number of publishes per producer for which the server can recognize a retry.
const MAX_IN_FLIGHT = 4096;
const IDLE_HEARTBEATS = 15;
const OUTCOME_FORGOTTEN = 219;
const CLOCK_TICK_SECS = 0.1;
const MAX_TICK_SECS = 0.5; // A longer interval between two ticks counts only this much.

const uncertain = () =>
  new HoldfastError(Code.UNCERTAIN, "the message may or may not be stored: the server can no longer check a retry");

const outcomeOf = (wasSent) => (wasSent ? "the message may or may not be stored" : "the message was not sent");

const cancelled = ({ reason }, wasSent) =>
  new HoldfastError(Code.TIMEOUT, `the publish was cancelled, and ${outcomeOf(wasSent)}: ${reason}`, { cause: reason });

/** The time limit of one call. The messages of publishMany() share it, so they all fail once it has passed. */
class TimeLimit {
  startedAt; // By the publisher's clock.
  hasPassed = false;

  constructor(secs) {
    checkPositive("timeoutSecs", secs);
    this.secs = secs;
  }
}

/** A message that waits to be sent or confirmed. */
class Entry {
  wasSent = false;

  constructor(request, seq, limit) {
    this.limit = limit;
    this.seq = seq;
    this.isDurable = request.durability !== 0;
    this.bytes = encodePublish(request, this.isDurable ? seq : 0);
    this.result = new Promise((resolve, reject) => {
      this.resolve = resolve;
      this.reject = reject;
    });
  }
}

class Publisher {
  #config;
  #target;
  #reconnector; // This is set from the first publish until a permanent error.
  #connection; // This is set while the publisher is logged in.
  #unsent = new Set();
  #sent = new Set();
  #inFlight = 0; // The messages since the last login that have no reply. Unlike #sent, it includes the cancelled ones.
  #addedBytes = 0; // The size of the messages that were published since the last call of #send().
  #isSendScheduled = false;
  #readyWaiters = new Map(); // Maps the function that ends a wait to its optional TimeLimit.
  #producerId = "";
  #lastSeq = 0;
  #repliedSeq = 0; // No publish up to this sequence number is sent again.
  #idleTimer;
  #clock = 0; // In seconds. It advances only while #tickTimer is set.
  #repliedAt = 0; // By #clock.
  #tickTimer;
  #shortestLimitSecs = Infinity; // No current limit is shorter.

  /** onIdleTimeout is called every IDLE_HEARTBEATS intervals, counted from when the publisher last became idle. */
  constructor(config, target, onIdleTimeout) {
    this.#config = config;
    this.#target = target;
    this.#idleTimer = after(IDLE_HEARTBEATS * config.heartbeatSecs, () => {
      this.#idleTimer.refresh();
      if (this.#inFlight > 0 && !this.#reconnector) this.#start(); // The login fences the old connection.
      onIdleTimeout();
    })?.unref();
  }

  /** A cancelled message in flight counts, because it could be stored after the messages of the next publisher. */
  get isIdle() {
    return this.#inFlight + this.#unsent.size === 0;
  }

  /** Sends a request from encodeMessage(), and returns a promise for its confirm. Throws if it is invalid. */
  publish(request, signal, limit) {
    if (signal?.aborted) throw cancelled(signal, false);
    if (limit.hasPassed) throw this.#timedOut(limit, false);
    const entry = new Entry(request, ++this.#lastSeq, limit);
    this.#watch(limit);
    this.#unsent.add(entry);
    if (!this.#reconnector) this.#start();
    this.#addedBytes += entry.bytes.length;
    if (this.#addedBytes >= MAX_BATCH_BYTES) this.#send();
    else this.#sendSoon();
    if (!signal) return entry.result;
    const cancel = () => this.#finish(entry, cancelled(signal, entry.wasSent));
    signal.addEventListener("abort", cancel);
    return entry.result.finally(() => signal.removeEventListener("abort", cancel));
  }

  /** Resolves when fewer than maxPending messages are unconfirmed, or when the optional signal or limit ends the wait. */
  async ready(signal, limit) {
    if (!this.#isFull() || signal?.aborted || limit?.hasPassed) return;
    if (limit) this.#watch(limit);
    await new Promise((resolve) => {
      const wake = () => {
        this.#readyWaiters.delete(wake);
        signal?.removeEventListener("abort", wake);
        resolve();
      };
      signal?.addEventListener("abort", wake);
      this.#readyWaiters.set(wake, limit);
    });
  }

  /** Resolves when all messages that are unconfirmed now have an outcome. */
  async flush() {
    await Promise.allSettled(this.#pending().map((entry) => entry.result));
  }

  /** Closes the connection, and fails the unconfirmed messages. */
  async stop() {
    clearTimeout(this.#idleTimer);
    this.#idleTimer = undefined;
    clearTimeout(this.#tickTimer);
    this.#reconnector?.stop(new HoldfastError(Code.CLOSED, "the client was closed before the message was confirmed"));
    await this.#reconnector?.done;
  }

  // --- Callbacks of the Reconnector ---

  login() {
    return { role: "publisher", producerid: this.#producerId, confirmstarted: true };
  }

  loggedIn(connection, { producerid }) {
    if (producerid !== this.#producerId) {
      for (const entry of this.#pending()) if (entry.wasSent && entry.isDurable) this.#finish(entry, uncertain());
    }
    this.#producerId = producerid;
    this.#connection = connection;
    this.#inFlight = 0;
    this.#send();
    this.#config.onPublisherLogin();
  }

  lost() {
    this.#connection = undefined;
    this.#unsent = new Set(this.#pending());
    this.#sent.clear();
  }

  // --- Time limits ---

  #watch(limit) {
    if (limit.secs === Infinity) return;
    limit.startedAt ??= this.#clock + (this.#tickTimer ? CLOCK_TICK_SECS : 0); // The current tick has begun earlier.
    this.#shortestLimitSecs = Math.min(this.#shortestLimitSecs, limit.secs);
    if (!this.#tickTimer) this.#scheduleTick();
  }

  #scheduleTick() {
    const scheduledAt = performance.now();
    this.#tickTimer = after(CLOCK_TICK_SECS, () => {
      const secs = Math.min((performance.now() - scheduledAt) / 1000, MAX_TICK_SECS);
      if (!this.#reconnector?.isBehindOthers) this.#clock += secs;
      if (this.#clock >= this.#repliedAt + this.#shortestLimitSecs) this.#expire();
      if (this.#sent.size + this.#unsent.size > 0) return this.#scheduleTick();
      this.#tickTimer = undefined;
      this.#shortestLimitSecs = Infinity;
    }).unref();
  }

  #expire() {
    const hasPassed = (limit) =>
      limit && (limit.hasPassed ||= this.#clock >= Math.max(limit.startedAt, this.#repliedAt) + limit.secs);
    for (const [wake, limit] of this.#readyWaiters) if (hasPassed(limit)) wake();
    for (const entry of this.#pending()) {
      if (hasPassed(entry.limit)) this.#finish(entry, this.#timedOut(entry.limit, entry.wasSent));
    }
  }

  #timedOut({ secs }, wasSent) {
    const cause = this.#connection ? undefined : this.#reconnector?.lastError;
    const what = `the publish to "${this.#target.name}" timed out after ${secs} s, and ${outcomeOf(wasSent)}`;
    return new HoldfastError(Code.TIMEOUT, `${what}: ${cause?.reason ?? "no reply"}`, { cause });
  }

  // --- Helpers ---

  #pending() {
    return [...this.#sent, ...this.#unsent];
  }

  /** Returns the number of messages that may be sent now. */
  #sendableCount() {
    return Math.min(this.#config.maxPending - this.#sent.size, MAX_IN_FLIGHT - this.#inFlight);
  }

  #isFull() {
    return this.#sent.size + this.#unsent.size >= this.#config.maxPending;
  }

  async #start() {
    this.#reconnector = new Reconnector(this.#config, this.#target, this, this.#config.publisherDials);
    const error = await this.#reconnector.done;
    this.#reconnector = undefined; // The next publish reconnects.
    if (error.code !== Code.TIMEOUT) this.#inFlight = 0;
    const sentError = new HoldfastError(error.code, `${error.reason}; ${outcomeOf(true)}`, { cause: error.cause });
    for (const entry of this.#pending()) this.#finish(entry, entry.wasSent ? sentError : error);
  }

  /**
   * An idle publisher sends as soon as the current callback has returned. A busy one also collects the messages from
   * the other I/O callbacks of this iteration, such as those of a web server's requests.
   */
  #sendSoon() {
    if (this.#isSendScheduled) return;
    this.#isSendScheduled = true;
    (this.#sent.size === 0 ? process.nextTick : setImmediate)(() => {
      this.#isSendScheduled = false;
      this.#send();
    });
  }

  #send() {
    this.#addedBytes = 0;
    while (this.#connection && this.#unsent.size > 0 && this.#sendableCount() > 0) this.#sendBatch();
  }

  #sendBatch() {
    const maxCount = Math.min(this.#sendableCount(), MAX_BATCH_ENTRIES);
    const entries = [];
    let size = 0;
    for (const entry of this.#unsent) {
      // A batch ends with the entry that fills it. A larger entry needs a batch of its own.
      if (entries.length > 0 && entry.bytes.length > MAX_BATCH_BYTES) break;
      entry.wasSent = true;
      this.#unsent.delete(entry);
      this.#sent.add(entry);
      size += entry.bytes.length;
      if (entries.push(entry) === maxCount || size >= MAX_BATCH_BYTES) break;
    }
    this.#inFlight += entries.length;
    const encoded = entries.map(({ bytes }) => bytes);
    const batch = encodePublishes(encoded, this.#repliedSeq);
    this.#connection.requestBatch(batch, entries, (entry, reply) => this.#onReply(entry, reply));
  }

  #onReply(entry, reply) {
    this.#repliedSeq = entry.seq;
    this.#repliedAt = this.#clock + CLOCK_TICK_SECS;
    this.#inFlight--;
    this.#finish(entry, reply.code === OUTCOME_FORGOTTEN ? uncertain() : reply.code && serverError(reply), reply);
  }

  #finish(entry, error, confirm) {
    this.#sent.delete(entry);
    this.#unsent.delete(entry);
    if (error) entry.reject(error);
    else entry.resolve(confirm);
    if (this.#unsent.size > 0) this.#sendSoon();
    if (this.isIdle) this.#idleTimer?.refresh();
    if (this.#readyWaiters.size > 0 && !this.#isFull()) for (const wake of this.#readyWaiters.keys()) wake();
  }
}

module.exports = { Publisher, TimeLimit };
