// The protocol side of a consumer. A Session tracks the in-flight messages, sends their settlements (acks and nacks)
// and the capacity (the limit of in-flight messages), and resumes after a lost connection. consumer.js decides which
// handler runs when.
//
// A message is in flight from its delivery until the server confirms its settlement or revokes it. After a resume, the
// server replays all in-flight messages. The session filters out these duplicates, and then resends the settlements
// that are still unconfirmed.
"use strict";
const { MAX_BATCH_ENTRIES, encodeAcks } = require("./batch.js");
const { CANNOT_RESUME, Reconnector, after, serverError } = require("./connection.js");
const { Code, HoldfastError } = require("./errors.js");
const { Settlement } = require("./message.js");

const NOT_IN_FLIGHT = 301;
const CANNOT_BE_DEAD_LETTER = 305;
const TRANSACTION_TOO_LARGE = 616;
const DELIVERY_ENDED = 617;
const MAX_REQUEST_BYTES = 6 * 1024 * 1024 + 64 * 1024; // The server closes the connection at a longer request.
const RESUME_TIMEOUT_MS = 5000;
const MAX_PING_INTERVAL_SECS = 5;

/** Returns true if the frame is a redelivery that a nack has caused, and false if it was only resent after a resume. */
function isNewAttempt({ settlement, deliveries }, frame) {
  return settlement?.ack === 0 && (settlement.unseen || "snooze" in settlement || frame.deliveries > deliveries);
}

class Session {
  #config;
  #queue;
  #owner;
  #reconnector;
  #connection; // This is set from the login until the logout or the disconnection.
  #saved; // The session that the next login resumes: { id, hasReceived, refusedAt }.
  // Maps message ids to deliveries: { frame, deliveries, settlement, duplicate, outputs, isDecided, isWithdrawn }.
  // `outputs` has the JSON texts of the messages that are published with the ack. `isDecided` is true when the
  // application has chosen a settlement, even if it came too late. `isWithdrawn` is true for a replaced or cancelled
  // job, which counts as running until it is settled.
  #inFlight = new Map();
  #unsent = []; // The deliveries whose settlements the next flush sends.
  #acks = []; // During a flush, the consecutive acks that will share a batch.
  #capacity; // The capacity that was last sent to the server.
  #holds = []; // The deliveries whose snoozes hold the queue and may be unconfirmed.
  // The number of replies that the logout must wait for, because they can require another request.
  #repliesBeforeLogout = 0;
  // True while the server resends the in-flight messages after a resume. Settlements wait, because the resent messages
  // show which earlier settlements took effect.
  #isCatchingUp = false;
  #resendsLeft = 0; // The number of deliveries after which the server has resent all in-flight messages.
  #notResent = new Map(); // The entries of #inFlight from before the resume that it has not resent yet.
  #isFlushScheduled = false;
  #isClosing = false;
  // True during a login or a logout. A session that closes waits for the reply, because it may have messages in flight.
  #awaitsReply = false;
  #isLoggingOut = false; // Only the reply to the logout confirms that the acks have reached the disks.

  /**
   * `owner` has the callbacks capacity(), onLogin(), onDelivery(delivery), onRevocation(delivery, error) and
   * onWithdrawal(delivery, error). A revoked delivery must not be settled, but a withdrawn one must.
   */
  constructor(config, queue, owner) {
    this.#config = config;
    this.#queue = queue;
    this.#owner = owner;
    this.#reconnector = new Reconnector(config, { kind: "queue", name: queue }, this, config.consumerDials);
    /** Resolves with the error that ended the session, or with null after close(). */
    this.done = this.#reconnector.done;
  }

  settle(delivery, settlement) {
    delivery.settlement = settlement;
    this.#unsent.push(delivery);
    if (settlement.hold) this.#holds.push(delivery);
    this.update();
  }

  /** Returns true until the server has confirmed each hold. It then sends nothing until the hold ends. */
  isHolding() {
    if (this.#holds.length === 0) return false;
    this.#holds = this.#holds.filter((delivery) => this.#inFlight.get(delivery.frame.id) === delivery);
    return this.#holds.length > 0;
  }

  /**
   * Sends the settlements and the owner's capacity soon. The delay combines changes, so a capacity that falls and rises
   * again needs no request.
   */
  update() {
    if (this.#isFlushScheduled) return;
    this.#isFlushScheduled = true;
    process.nextTick(() => {
      this.#isFlushScheduled = false;
      this.#flush();
    });
  }

  /** Sends the remaining settlements and logs out, within closeTimeoutSecs. The owner's capacity must be 0. */
  close() {
    this.#isClosing = true;
    const timer = after(this.#config.closeTimeoutSecs, () => {
      const { size } = this.#inFlight;
      const reason = `queue "${this.#queue}": ${size || "the latest"} unconfirmed messages may be delivered again`;
      this.#reconnector.stop(size > 0 || this.#isLoggingOut ? new HoldfastError(Code.TIMEOUT, reason) : null);
    });
    this.done.then(() => clearTimeout(timer));
    this.update();
  }

  // --- Callbacks of the Reconnector ---

  login() {
    this.#awaitsReply = true;
    this.#capacity = this.#owner.capacity();
    const resume = this.#saved && { sessionid: this.#saved.id, replay: true };
    return { role: "subscriber", capacity: this.#capacity, unconfirmedacks: true, settleswithdrawn: true, ...resume };
  }

  loggedIn(connection, { sessionid, settings, resent }) {
    const isResumed = this.#saved !== undefined;
    this.#connection = connection;
    this.#awaitsReply = false;
    this.#saved = { id: sessionid, hasReceived: isResumed };
    this.#repliesBeforeLogout = 0;
    connection.onPush = (frame) => (frame.body === undefined ? this.#onRevocation(frame) : this.#onPushed(frame));
    connection.pingEvery(Math.min(settings["consumer-timeout-secs"] / 3 || Infinity, MAX_PING_INTERVAL_SECS));
    // After a resume, the server resends the in-flight messages before it replies to a capacity request. That reply
    // therefore marks the end of the resent messages.
    this.#isCatchingUp = isResumed;
    if (isResumed) this.#sendCapacity(this.#owner.capacity(), () => this.#onCaughtUp());
    this.#resendsLeft = resent ?? 0; // The field is absent if the leader has revoked no message of the session.
    this.#notResent = new Map(this.#inFlight);
    if (resent === 0) this.#revokeNotResent();
    this.#owner.onLogin();
    this.update();
  }

  lost(error) {
    this.#connection = undefined;
    this.#awaitsReply = this.#isLoggingOut = false;
    if (error.code === CANNOT_RESUME) {
      // The server may not have noticed yet that the old connection is closed, so the resume is retried for a while.
      // The server does not save a session that never received a message, so such a session is abandoned immediately.
      const since = (this.#saved.refusedAt ??= performance.now());
      if (!this.#saved.hasReceived || performance.now() - since > RESUME_TIMEOUT_MS) this.#abandon(error);
    }
    if (this.#isClosing && this.#inFlight.size === 0) this.#reconnector.stop();
  }

  // --- Frames from the server ---

  #onPushed(frame) {
    this.#onDelivery(frame);
    this.#countResent(frame.id);
  }

  #countResent(id) {
    if (this.#resendsLeft === 0) return;
    this.#notResent.delete(id);
    if (--this.#resendsLeft === 0) this.#revokeNotResent();
  }

  /** Revokes the unsettled messages that the server took back while there was no connection to report that on. */
  #revokeNotResent() {
    for (const [id, delivery] of this.#notResent) {
      if (this.#inFlight.get(id) !== delivery || delivery.settlement) continue;
      this.#revokeBecause(delivery, "its delivery ended while the consumer was reconnecting");
    }
    this.#notResent.clear();
  }

  #onDelivery(frame) {
    if (!this.#connection) return; // The logout has been sent, so the server will requeue this message.
    this.#saved.hasReceived = true;
    const known = this.#inFlight.get(frame.id);
    if (known && !isNewAttempt(known, frame)) {
      known.duplicate = frame;
      known.deliveries = frame.deliveries;
      return;
    }
    const delivery = { frame, deliveries: frame.deliveries, outputs: [], isDecided: false, isWithdrawn: false };
    this.#inFlight.set(frame.id, delivery);
    this.#owner.onDelivery(delivery);
  }

  /** Passes a withdrawn job to the owner, or releases it if it never arrived. The server repeats this notice. */
  #onWithdrawal(id) {
    const delivery = this.#inFlight.get(id);
    if (!delivery) return this.#connection?.request(JSON.stringify({ id, ...Settlement.UNSEEN }), () => {});
    delivery.duplicate = undefined;
    if (!delivery.settlement && !delivery.isWithdrawn) {
      delivery.isWithdrawn = true;
      this.#owner.onWithdrawal(delivery, this.#reportRevocation(delivery, "its job was replaced or cancelled"));
    }
    if (this.#notResent.has(id)) this.#countResent(id);
  }

  #onRevocation({ id, timedout, withdrawn }) {
    if (withdrawn) return this.#onWithdrawal(id);
    const delivery = this.#inFlight.get(id);
    if (!delivery) return;
    const cause = timedout ? "the queue's ack-timeout-secs has passed" : "it was deleted or dead-lettered";
    this.#revokeBecause(delivery, cause);
  }

  #revokeBecause(delivery, cause) {
    this.#revoke(delivery, this.#reportRevocation(delivery, cause));
  }

  #reportRevocation(delivery, cause) {
    const error = new HoldfastError(Code.REVOKED, `the server revoked message ${delivery.frame.id}, because ${cause}`);
    this.#config.log("warn", `queue "${this.#queue}": ${error.reason}`);
    return error;
  }

  #onCaughtUp() {
    this.#isCatchingUp = false;
    this.#unsent = [...this.#inFlight.values()].filter(({ settlement }) => settlement);
  }

  #onSettled(delivery, reply) {
    const { id } = delivery.frame;
    if (delivery.settlement.hold && !reply.code && !reply.held) {
      const advice = "upgrade all nodes, and raise the format version";
      this.#config.log(
        "error",
        `queue "${this.#queue}": message ${id} was snoozed, but its queue was not held: ${advice}`,
      );
    }
    if (this.#inFlight.get(id) !== delivery) return;
    if (reply.code === CANNOT_BE_DEAD_LETTER) return this.settle(delivery, Settlement.ACK);
    if (reply.code && reply.code !== NOT_IN_FLIGHT) return this.#connection?.end(serverError(reply));
    this.#inFlight.delete(id);
    // NOT_IN_FLIGHT means that the settlement had no effect. A delivery that arrived while the settlement was pending
    // is then a new attempt, and needs a handler.
    if (reply.code === NOT_IN_FLIGHT && delivery.duplicate) this.#onDelivery(delivery.duplicate);
  }

  /** A rejected "ack and publish" leaves its messages in flight, so they are retried as after a failed handler. */
  #onTransactionReply(settlement, reply) {
    const deliveries = settlement.deliveries.filter((delivery) => delivery.settlement === settlement);
    if (!reply.code) return deliveries.forEach((delivery) => this.#onSettled(delivery, reply));
    const reason = `ack and publish failed with code ${reply.code}: ${reply.reason}`;
    // DELIVERY_ENDED follows a revocation, or the repetition of a request that has succeeded.
    if (reply.code !== DELIVERY_ENDED) {
      this.#config.log("error", `queue "${this.#queue}": message ${deliveries[0].frame.id} will be retried: ${reason}`);
    }
    for (const delivery of deliveries) this.settle(delivery, Settlement.retry(reason));
  }

  /** Gives up the saved session. The server delivers its messages again, possibly to another consumer. */
  #abandon(cause) {
    const reason = `the session was lost with ${this.#inFlight.size} messages in flight`;
    const error = new HoldfastError(Code.REVOKED, reason, { cause });
    if (this.#saved.hasReceived) this.#config.log("warn", `queue "${this.#queue}": ${reason}`);
    this.#config.emit({ type: "session-lost", queue: this.#queue, error });
    this.#saved = undefined;
    for (const delivery of this.#inFlight.values()) this.#revoke(delivery, error);
  }

  #revoke(delivery, error) {
    this.#inFlight.delete(delivery.frame.id);
    if (!delivery.settlement) this.#owner.onRevocation(delivery, error);
  }

  // --- Requests to the server ---

  #flush() {
    if (!this.#connection) {
      if (this.#isClosing && this.#inFlight.size === 0 && !this.#awaitsReply) this.#reconnector.stop();
      return;
    }
    // A lower capacity is sent before the settlements, and a higher capacity after them. In the other order, the server
    // could deliver a message for which the consumer has no free slot.
    const capacity = this.#owner.capacity();
    if (capacity < this.#capacity) this.#sendCapacity(capacity);
    if (this.#isCatchingUp) return;
    for (const delivery of this.#unsent.splice(0)) this.#sendSettlement(delivery);
    this.#sendAcks();
    if (capacity > this.#capacity) this.#sendCapacity(capacity);
    if (this.#isClosing && this.#repliesBeforeLogout === 0) {
      this.#connection.request('{"logout":true}', () => this.#reconnector.stop());
      this.#connection = undefined;
      this.#awaitsReply = this.#isLoggingOut = true;
    }
  }

  #sendCapacity(capacity, onReply = () => {}) {
    this.#capacity = capacity;
    this.#requestBeforeLogout(JSON.stringify({ capacity }), onReply);
  }

  #sendSettlement(delivery) {
    const { frame, settlement } = delivery;
    if (this.#inFlight.get(frame.id) !== delivery) return;
    delivery.duplicate = undefined;
    if (settlement.ack === 1 && !settlement.request) {
      if (this.#acks.push(delivery) === MAX_BATCH_ENTRIES) this.#sendAcks();
      return;
    }
    this.#sendAcks(); // The settlements reach the server in the order in which they were made.
    if (settlement.request) return this.#sendTransaction(settlement);
    const request = JSON.stringify({ id: frame.id, ...settlement });
    const onReply = (reply) => this.#onSettled(delivery, reply);
    // A message of durability 0 cannot become a dead letter, so its rejection fails and is replaced by an ack.
    if (Settlement.isRejection(settlement)) this.#requestBeforeLogout(request, onReply);
    else this.#connection.request(request, onReply);
  }

  #sendAcks() {
    const deliveries = this.#acks.splice(0);
    if (deliveries.length === 0) return;
    const batch = encodeAcks(deliveries.map(({ frame }) => frame.id));
    this.#connection.requestBatch(batch, deliveries, (delivery, reply) => this.#onSettled(delivery, reply));
  }

  /**
   * Sends the request of Settlement.ackAll(), at most once on each connection. Repeating it after a resume is safe: if
   * it has already taken effect, its messages are no longer in flight, and the server publishes nothing.
   */
  #sendTransaction(settlement) {
    if (settlement.sentOn === this.#connection) return;
    settlement.sentOn = this.#connection;
    const size = Buffer.byteLength(settlement.request);
    if (size <= MAX_REQUEST_BYTES) {
      return this.#requestBeforeLogout(settlement.request, (reply) => this.#onTransactionReply(settlement, reply));
    }
    const reason = `the request has ${size} bytes, but the limit is ${MAX_REQUEST_BYTES}`;
    // The failure changes the settlements, so it waits until the flush has visited all deliveries of the request.
    process.nextTick(() => this.#onTransactionReply(settlement, { code: TRANSACTION_TOO_LARGE, reason }));
  }

  /** Sends a request whose reply must arrive before the logout is sent. */
  #requestBeforeLogout(text, onReply) {
    this.#repliesBeforeLogout++;
    this.#connection.request(text, (reply) => {
      this.#repliesBeforeLogout--;
      onReply(reply);
      this.update();
    });
  }
}

module.exports = { Session };
