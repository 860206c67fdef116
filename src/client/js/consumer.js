// Runs an application's handler for the messages of one session.
//
// A consumer has `concurrency` slots. A call of the handler occupies one slot until the handler has returned and its
// messages are settled. That also applies after the call was cancelled, because JavaScript cannot interrupt a function.
// The consumer's capacity, which is the server's limit of in-flight messages, covers only the unsettled messages, the
// free slots and the prefetch. The rest of a partial batch can be in transit when that batch starts. Those messages wait
// for the next call, because later ones could overtake them if they were returned. A handler for single messages is a
// batch handler with size 1.
"use strict";
const { inspect } = require("node:util");
const { after } = require("./connection.js");
const {
  Code,
  HoldfastError,
  Reject,
  Retry,
  Snooze,
  check,
  checkNoOthers,
  checkPositive,
  describe,
} = require("./errors.js");
const { Message, Settlement } = require("./message.js");
const { Session } = require("./session.js");

/** Validates the arguments of consume() or consumeBatch(), and returns the options of a Consumer. */
function readConsumeOptions(handler, given, isBatch) {
  const operation = isBatch ? "consumeBatch" : "consume";
  const { concurrency = 1, prefetch = 0, timeoutSecs = Infinity, manualAck = false, ...others } = given;
  const { maxSize = 10, maxWaitSecs = 1, ...unknown } = others;
  check(typeof handler === "function", `the first argument of ${operation} must be the handler function`);
  checkNoOthers(isBatch ? unknown : others, operation, isBatch ? ["timeoutSecs", "maxWaitSecs"] : ["timeoutSecs"]);
  for (const [name, value] of Object.entries({ concurrency, maxSize })) {
    check(Number.isInteger(value) && value > 0, `${name} must be a positive integer, but is ${value}`);
  }
  check(Number.isInteger(prefetch) && prefetch >= 0, `prefetch must be an integer of at least 0, but is ${prefetch}`);
  checkPositive("timeoutSecs", timeoutSecs);
  check(
    Number.isFinite(maxWaitSecs) && maxWaitSecs >= 0,
    `maxWaitSecs must be a number of seconds, but is ${maxWaitSecs}`,
  );
  return {
    handler,
    concurrency,
    prefetch,
    timeoutSecs,
    manualAck,
    isBatch,
    maxSize: isBatch ? maxSize : 1,
    maxWaitSecs,
  };
}

/** One call of the handler. */
class Call {
  controller = new AbortController();
  hasReturned = false;
  timer;

  constructor(deliveries) {
    this.size = deliveries.length;
    this.unsettled = new Set(deliveries);
    const others = deliveries.length > 1 ? ` and ${deliveries.length - 1} more` : "";
    this.label = `message ${deliveries[0].frame.id}${others}`;
  }
}

class Consumer {
  isStopping = false;
  #config;
  #queue;
  #options;
  #session;
  #calls = new Set();
  #callOf = new Map(); // Maps each unsettled delivery to its call.
  #waiting = []; // The deliveries of the next batch, and the prefetched ones.
  #batchTimer;
  #isBatchDue = false; // The batch timer has fired.
  #graceTimer;
  // The server delivered a message although no slot was free. That happens if a handler still works on a message that
  // the server no longer considers in flight, for example one that was deleted during an outage. The capacity is 0
  // until a slot is free.
  #isOverrun = false;
  #onDrained;

  constructor(config, queue, options) {
    this.#config = config;
    this.#queue = queue;
    this.#options = options;
    let onLogin;
    /** Resolves at the first login. */
    this.started = new Promise((resolve) => (onLogin = resolve));
    /** Resolves when the consumer has stopped and no longer waits for any handler. */
    this.drained = new Promise((resolve) => (this.#onDrained = resolve));
    this.#session = new Session(config, queue, {
      capacity: () => this.#capacity(),
      onLogin,
      onDelivery: (delivery) => this.#onDelivery(delivery),
      onRevocation: (delivery, error) => this.#onRevocation(delivery, error),
      onWithdrawal: (delivery, error) => this.#onWithdrawal(delivery, error),
    });
    /** Resolves with the error that ended the consumer, or with null after a normal stop. */
    this.ended = this.#session.done.then((error) => {
      this.#returnWaiting();
      this.#abandonCalls(error);
      return error;
    });
    this.drained.then(() => this.#session.close());
  }

  /** Takes no more messages, waits for the handlers during the grace period, and then requeues what is left. */
  stop() {
    if (this.isStopping) return;
    this.isStopping = true;
    this.#returnWaiting();
    if (this.#calls.size === 0) return this.#onDrained();
    const { gracePeriodSecs, log } = this.#config;
    this.#graceTimer = after(gracePeriodSecs, () => {
      const reason = `the grace period of ${gracePeriodSecs} s has ended`;
      log("warn", `queue "${this.#queue}": ${reason}; requeuing ${this.#callOf.size} unfinished messages`);
      this.#abandonCalls(new HoldfastError(Code.CLOSED, reason));
    });
  }

  #capacity() {
    if (this.isStopping || this.#isOverrun) return 0;
    const { concurrency, maxSize } = this.#options;
    return this.#callOf.size + (concurrency - this.#calls.size) * maxSize + this.#prefetch();
  }

  /** Returns the number of messages that may wait for a slot. That is 0 if all calls are cancelled and may be hung. */
  #prefetch() {
    const { concurrency, prefetch } = this.#options;
    if (prefetch === 0 || this.#calls.size < concurrency) return prefetch;
    return this.#calls.values().every((call) => call.controller.signal.aborted) ? 0 : prefetch;
  }

  // --- Starting calls ---

  #onDelivery(delivery) {
    this.#waiting.push(delivery);
    this.#dispatch();
  }

  /** Starts the calls that are due, and returns the messages that may not wait. */
  #dispatch() {
    const { concurrency, maxSize, maxWaitSecs } = this.#options;
    if (this.isStopping || this.#isOverrun || this.#session.isHolding()) return this.#returnWaiting();
    while (this.#calls.size < concurrency && this.#waiting.length >= (this.#isBatchDue ? 1 : maxSize))
      this.#startCall();
    if (this.#waiting.length === 0) return;
    const excess = this.#waiting.length - this.#prefetch();
    this.#isOverrun = this.#calls.size === concurrency && excess > 0 && excess > this.#unusedRoom();
    if (this.#isOverrun) return this.#returnWaiting();
    this.#batchTimer ??= after(maxWaitSecs, () => {
      this.#isBatchDue = true;
      this.#dispatch();
    });
  }

  /** Defers #dispatch(), because the session may be about to revoke the waiting messages too. */
  #dispatchSoon() {
    if (this.#waiting.length > 0) queueMicrotask(() => this.#dispatch());
  }

  /** Returns how many messages the running calls lack to be full. A cancelled call may be hung and does not count. */
  #unusedRoom() {
    const running = [...this.#calls].filter((call) => !call.controller.signal.aborted);
    return running.reduce((sum, call) => sum + this.#options.maxSize - call.size, 0);
  }

  #takeWaiting(count = Infinity) {
    if (count >= this.#waiting.length) {
      clearTimeout(this.#batchTimer);
      this.#batchTimer = undefined;
      this.#isBatchDue = false;
    }
    return this.#waiting.splice(0, count);
  }

  #returnWaiting() {
    for (const delivery of this.#takeWaiting()) this.#session.settle(delivery, Settlement.UNSEEN);
    this.#session.update();
  }

  async #startCall() {
    const deliveries = this.#takeWaiting(this.#options.maxSize);
    const { handler, timeoutSecs, manualAck, isBatch } = this.#options;
    const call = new Call(deliveries);
    const { signal } = call.controller;
    const messages = deliveries.map((delivery) => this.#messageFor(delivery, signal));
    this.#calls.add(call);
    for (const delivery of deliveries) this.#callOf.set(delivery, call);
    call.timer = after(timeoutSecs, () => this.#onTimeout(call));
    this.#session.update();
    try {
      await null; // The handler starts after the session has processed the frame, so that it can call the library.
      const invoke = () => (isBatch ? handler(messages, signal) : handler(messages[0]));
      await this.#config.telemetry.process(this.#queue, messages, isBatch, invoke);
      if (!manualAck) this.#decide(deliveries, Settlement.ACK);
    } catch (error) {
      this.#onFailure(call, error);
    }
    call.hasReturned = true;
    this.#releaseIfFinished(call);
  }

  #messageFor(delivery, signal) {
    const addOutput = (request) => {
      check(!delivery.isDecided, `publishOnAck() was called after message ${delivery.frame.id} had been settled`);
      delivery.outputs.push(JSON.stringify(this.#config.telemetry.withContext(request)));
    };
    return new Message(this.#queue, delivery.frame, signal, (how) => this.#decide([delivery], how), addOutput);
  }

  // --- Ending calls ---

  /**
   * Applies the application's settlement to those deliveries for which it has not chosen one before. Returns false if
   * that settles nothing.
   *
   * An ack with outputs also lists the revoked deliveries, because the outputs may depend on them. The server then
   * rejects the whole request.
   */
  #decide(deliveries, how) {
    const undecided = deliveries.filter(({ isDecided }) => !isDecided);
    const settlement = how === Settlement.ACK ? Settlement.ackAll(undecided) : how;
    for (const delivery of undecided) delivery.isDecided = true;
    return undecided.filter((delivery) => this.#settle(delivery, settlement)).length > 0;
  }

  #onFailure(call, error) {
    if (error instanceof Snooze) return this.#settleAll(call, Settlement.snooze(error));
    if (error instanceof Retry) return this.#settleAll(call, Settlement.retry(error.message, error.afterSecs));
    if (error instanceof Reject) return this.#settleAll(call, Settlement.reject(error.message));
    const { aborted, reason } = call.controller.signal;
    // The cancellation has been logged. Only a withdrawn job can still be unsettled.
    if (aborted && (error === reason || error?.name === "AbortError")) return this.#settleAll(call, Settlement.REQUEUE);
    this.#config.log("error", `queue "${this.#queue}": the handler failed on ${call.label}: ${inspect(error)}`);
    this.#settleAll(call, Settlement.retry(describe(error)));
  }

  #onTimeout(call) {
    const reason = `the handler timed out after ${this.#options.timeoutSecs} s`;
    this.#config.log("error", `queue "${this.#queue}": ${reason} on ${call.label}`);
    this.#settleAll(call, Settlement.retry(`TimeoutError: ${reason}`));
    call.controller.abort(new HoldfastError(Code.TIMEOUT, reason));
    this.#dispatchSoon();
  }

  /**
   * Handles a message that the server has taken back. The handler is cancelled only if it has no other unsettled
   * message, so that the rest of a batch can still succeed.
   */
  #onRevocation(delivery, error) {
    const call = this.#callOf.get(delivery);
    if (!call) return this.#removeWaiting(delivery);
    this.#detach(call, delivery);
    this.#cancelIfUseless(call, error);
  }

  /** Works like #onRevocation(), but leaves the message of a handler unsettled. */
  #onWithdrawal(delivery, error) {
    const call = this.#callOf.get(delivery);
    if (call) return this.#cancelIfUseless(call, error);
    this.#removeWaiting(delivery);
    this.#session.settle(delivery, Settlement.UNSEEN);
  }

  #removeWaiting(delivery) {
    this.#waiting = this.#waiting.filter((other) => other !== delivery);
    if (this.#waiting.length === 0) this.#takeWaiting(); // This stops the batch timer.
  }

  #cancelIfUseless(call, error) {
    if (call.unsettled.values().every(({ isWithdrawn }) => isWithdrawn)) call.controller.abort(error);
    this.#session.update();
    this.#dispatchSoon();
  }

  /** Cancels all calls, requeues their messages and stops waiting for them. */
  #abandonCalls(error) {
    clearTimeout(this.#graceTimer);
    for (const call of this.#calls) {
      clearTimeout(call.timer);
      this.#settleAll(call, Settlement.REQUEUE);
      call.controller.abort(error);
    }
    this.#calls.clear();
    this.#onDrained();
  }

  #settleAll(call, settlement) {
    for (const delivery of call.unsettled) this.#settle(delivery, settlement);
  }

  /** Returns false if the delivery has already been settled, revoked or withdrawn. */
  #settle(delivery, settlement) {
    const call = this.#callOf.get(delivery);
    if (!call) return false;
    this.#session.settle(delivery, settlement);
    if (settlement.hold) this.#returnWaiting();
    this.#detach(call, delivery);
    return !delivery.isWithdrawn;
  }

  #detach(call, delivery) {
    this.#callOf.delete(delivery);
    call.unsettled.delete(delivery);
    this.#session.update();
    this.#releaseIfFinished(call);
  }

  #releaseIfFinished(call) {
    if (!call.hasReturned || call.unsettled.size > 0) return;
    clearTimeout(call.timer);
    this.#calls.delete(call);
    this.#isOverrun = false;
    this.#dispatchSoon();
    this.#session.update();
    if (this.isStopping && this.#calls.size === 0) {
      clearTimeout(this.#graceTimer);
      this.#onDrained();
    }
  }
}

module.exports = { Consumer, readConsumeOptions };
