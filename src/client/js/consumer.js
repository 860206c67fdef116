// One consumer session. A message is in flight from its delivery until the server confirms its settlement, which is an
// ack or a nack.
import { Code, HoldfastError, serverError } from "./errors.js";
import { Reconnector, after } from "./connection.js";

const CANNOT_RESUME = 109;
const NOT_IN_FLIGHT = 301;
const CANNOT_BE_DEAD_LETTER = 305;
const RESUME_TIMEOUT_MS = 5000;
const MAX_RETRY_DELAY_SECS = 300;
const REASON_BYTES = 256;

class Rejection extends Error {}
export const reject = (reason) => new Rejection(reason);

/** Converts an error to a reason that the server accepts: one line of valid UTF-8 with at most REASON_BYTES bytes. */
function reasonOf(error) {
  const line = String(error?.message || error).replace(/\p{Cc}/gu, " ");
  const bytes = Buffer.alloc(REASON_BYTES);
  return bytes.toString("utf8", 0, bytes.write(line));
}

const decode = (frame) => ({
  id: frame.id,
  body: frame.type === 2 ? Buffer.from(frame.body, "base64") : frame.body,
  key: frame.publisherkey,
  attributes: frame.attributes ?? {},
  traceparent: frame.attributes?.traceparent,
  deliveries: frame.deliveries ?? 1,
  receivedAt: new Date(frame.recdat * 1000),
  sequenceNumber: frame.sequence_number,
  kind: frame.kind,
  topic: frame.topic,
  acceptedAt: frame.accepted_at && new Date(frame.accepted_at),
  replayed: frame.replayed ?? false,
  deadDeliveries: frame.dead_deliveries,
  deadReason: frame.dead_reason,
  deadAt: frame.dead_at && new Date(frame.dead_at),
});

/** Returns true if a delivery is the new attempt after a requested retry, as opposed to a replay after a resume. */
const isRetry = ({ settlement, message }, redelivery) =>
  settlement?.retry !== undefined && redelivery.deliveries > message.deliveries;

export class Consumer {
  #options;
  #reconnector;
  #connection; // set from login until logout or disconnection
  #session;
  // Maps message ids to { message, settlement, redelivery }.
  #inFlight = new Map();
  #waiting = []; // entries that wait for a handler because the handlers of a lost session still use the capacity
  #running = 0;
  #isStopping = false;
  #isCatchingUp = false; // true while settlements are deferred until the replay shows which of them took effect
  #deadline;

  constructor(options) {
    this.#options = options;
    this.#reconnector = new Reconnector(options, this);
    /** Resolves with the error that stopped the consumer, or with null after a normal stop. */
    this.done = this.#reconnector.done.finally(() => {
      this.#waiting = [];
      clearTimeout(this.#deadline);
    });
  }

  stop() {
    if (this.#isStopping) return;
    this.#isStopping = true;
    const late = new HoldfastError(Code.TIMEOUT, "stopped with unacknowledged messages, which may be redelivered");
    this.#deadline = after(this.#options.closeTimeout, () => this.#reconnector.stop(late))?.unref();
    // The protocol has no capacity 0. With capacity 1, no new message arrives until the last ack, and the logout
    // follows that ack immediately.
    this.#connection?.request('{"capacity":1}');
    this.#advance();
  }

  login() {
    const capacity = this.#isStopping ? 1 : this.#options.capacity;
    const resume = this.#session && { sessionid: this.#session.id, replay: true };
    return { ...this.#options.logins.subscriber, capacity, ...resume };
  }

  loggedIn(connection, reply) {
    this.#connection = connection;
    this.#session = { id: reply.sessionid, hasReceived: this.#session !== undefined };
    connection.onPush = (frame) => frame.body !== undefined && this.#deliver(decode(frame));
    // The reply to a capacity request marks the end of the replay. The request is also needed if stop() was called
    // during the login.
    this.#isCatchingUp = this.#isStopping || [...this.#inFlight.values()].some((entry) => entry.settlement);
    if (this.#isCatchingUp) connection.request(`{"capacity":${this.login().capacity}}`, () => this.#caughtUp());
  }

  #caughtUp() {
    this.#isCatchingUp = false;
    for (const entry of this.#inFlight.values()) if (entry.settlement) this.#sendSettlement(entry);
    this.#advance();
  }

  lost(error) {
    this.#connection = undefined;
    // the server redelivers these messages
    for (const { message } of this.#waiting.splice(0)) this.#inFlight.delete(message.id);
    if (error.code === CANNOT_RESUME) {
      // The server may not have noticed yet that the old connection is closed, so retry for a while. The server does
      // not save a session that never received a message, so such a session is abandoned immediately.
      const since = (this.#session.refusedAt ??= performance.now());
      if (!this.#session.hasReceived || performance.now() - since > RESUME_TIMEOUT_MS) {
        this.#session = undefined;
        this.#reconnector.emit("session-lost", { error });
      }
    }
    if (this.#isStopping && this.#inFlight.size === 0) this.#reconnector.stop();
  }

  #deliver(message) {
    if (!this.#connection) return; // the logout requeues the message
    this.#session.hasReceived = true;
    const known = this.#inFlight.get(message.id);
    if (known && !(this.#isCatchingUp && isRetry(known, message))) {
      known.redelivery = message;
      return;
    }
    const entry = { message };
    this.#inFlight.set(message.id, entry);
    this.#waiting.push(entry);
    this.#advance();
  }

  #advance() {
    while (this.#waiting.length > 0 && this.#running < this.#options.capacity) this.#handle(this.#waiting.shift());
    if (!this.#isStopping || this.#running > 0 || (this.#connection && this.#isCatchingUp)) return;
    if (this.#connection) this.#connection.request('{"logout":true}', () => this.#reconnector.stop());
    else if (this.#inFlight.size === 0) this.#reconnector.stop();
    this.#connection = undefined;
  }

  async #handle(entry) {
    const { id, deliveries } = entry.message;
    const { handler, retryDelay } = this.#options;
    this.#running++;
    try {
      await Promise.resolve(entry.message).then(handler); // deferred, so that the handler can safely call the library
      entry.settlement = { id, ack: 1 };
    } catch (error) {
      const doubled = retryDelay * 2 ** Math.min(deliveries - 1, 10);
      const retry = Math.max(retryDelay, Math.min(doubled, MAX_RETRY_DELAY_SECS));
      entry.settlement = {
        id,
        ack: 0,
        reason: reasonOf(error),
        retry: error instanceof Rejection ? undefined : retry,
      };
      this.#reconnector.emit("handler-failed", { error });
    }
    this.#running--;
    if (!this.#isCatchingUp) this.#sendSettlement(entry);
    this.#advance();
  }

  #sendSettlement(entry) {
    entry.redelivery = undefined;
    this.#connection?.request(JSON.stringify(entry.settlement), (reply) => this.#onReply(entry, reply));
  }

  #onReply(entry, reply) {
    const { settlement, redelivery } = entry;
    if (reply.code === CANNOT_BE_DEAD_LETTER) {
      entry.settlement = { id: settlement.id, ack: 1 };
      return this.#sendSettlement(entry);
    }
    if (reply.code && reply.code !== NOT_IN_FLIGHT) return this.#connection?.end(serverError(reply));
    this.#inFlight.delete(settlement.id);
    // A delivery that arrived while the settlement was pending is only a replay, unless the server rejected the
    // settlement or the delivery is the requested retry.
    if (redelivery && (reply.code === NOT_IN_FLIGHT || isRetry(entry, redelivery))) this.#deliver(redelivery);
  }
}
