// One subscriber's session. A message is in hand from its delivery until the server confirms our answer.
import { Code, HoldfastError, refusal } from "./errors.js";
import { Link, after } from "./connection.js";

const CANNOT_RESUME = 109;
const NOT_HELD = 301;
const CANNOT_BE_DEAD_LETTER = 305;
const RESUME_PATIENCE_MS = 5000;
const LONGEST_RETRY_SECS = 300;
const REASON_BYTES = 256;

class Rejection extends Error {}
export const reject = (reason) => new Rejection(reason);

/** What the server keeps of a reason: one short line of valid UTF-8. */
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

/** The delivery is the next one after our give-back, and no replay. */
const cameBack = ({ answer, message }, again) => answer?.retry !== undefined && again.deliveries > message.deliveries;

export class Consumer {
  #options;
  #link;
  #connection; // from the login until the logout
  #session;
  #inHand = new Map(); // by id: { message, answer, again }
  #waiting = []; // for a handler, while those of a lost session use up the capacity
  #running = 0;
  #isStopping = false;
  #isCatchingUp = false; // answers wait until the replay has shown which of them have counted
  #deadline;

  constructor(options) {
    this.#options = options;
    this.#link = new Link(options, this);
    /** Resolves with the error that has ended the consumer, or with null. */
    this.done = this.#link.done.finally(() => {
      this.#waiting = [];
      clearTimeout(this.#deadline);
    });
  }

  stop() {
    if (this.#isStopping) return;
    this.#isStopping = true;
    const late = new HoldfastError(Code.TIMEOUT, "stopped with messages in hand, which may come again");
    this.#deadline = after(this.#options.closeTimeout, () => this.#link.stop(late))?.unref();
    // There is no capacity 0. With 1, nothing new comes until the last ack, which the logout follows.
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
    // The reply comes after the replay. And stop() may have come during the login.
    this.#isCatchingUp = this.#isStopping || [...this.#inHand.values()].some((entry) => entry.answer);
    if (this.#isCatchingUp) connection.request(`{"capacity":${this.login().capacity}}`, () => this.#caughtUp());
  }

  #caughtUp() {
    this.#isCatchingUp = false;
    for (const entry of this.#inHand.values()) if (entry.answer) this.#sendAnswer(entry);
    this.#advance();
  }

  lost(error) {
    this.#connection = undefined;
    for (const { message } of this.#waiting.splice(0)) this.#inHand.delete(message.id); // they come again
    if (error.code === CANNOT_RESUME) {
      // The server may still take the old connection for open. It keeps no session that has had no message.
      const since = (this.#session.refusedAt ??= performance.now());
      if (!this.#session.hasReceived || performance.now() - since > RESUME_PATIENCE_MS) {
        this.#session = undefined;
        this.#link.tell("session-lost", { error });
      }
    }
    if (this.#isStopping && this.#inHand.size === 0) this.#link.stop();
  }

  #deliver(message) {
    if (!this.#connection) return; // the logout gives it back
    this.#session.hasReceived = true;
    const known = this.#inHand.get(message.id);
    if (known && !(this.#isCatchingUp && cameBack(known, message))) {
      known.again = message;
      return;
    }
    const entry = { message };
    this.#inHand.set(message.id, entry);
    this.#waiting.push(entry);
    this.#advance();
  }

  #advance() {
    while (this.#waiting.length > 0 && this.#running < this.#options.capacity) this.#handle(this.#waiting.shift());
    if (!this.#isStopping || this.#running > 0 || (this.#connection && this.#isCatchingUp)) return;
    if (this.#connection) this.#connection.request('{"logout":true}', () => this.#link.stop());
    else if (this.#inHand.size === 0) this.#link.stop();
    this.#connection = undefined;
  }

  async #handle(entry) {
    const { id, deliveries } = entry.message;
    const { handler, retryDelay } = this.#options;
    this.#running++;
    try {
      await Promise.resolve(entry.message).then(handler); // later, so that it may call the library
      entry.answer = { id, ack: 1 };
    } catch (error) {
      const doubled = retryDelay * 2 ** Math.min(deliveries - 1, 10);
      const retry = Math.max(retryDelay, Math.min(doubled, LONGEST_RETRY_SECS));
      entry.answer = {
        id,
        ack: 0,
        reason: reasonOf(error),
        retry: error instanceof Rejection ? undefined : retry,
      };
      this.#link.tell("handler-failed", { error });
    }
    this.#running--;
    if (!this.#isCatchingUp) this.#sendAnswer(entry);
    this.#advance();
  }

  #sendAnswer(entry) {
    entry.again = undefined;
    this.#connection?.request(JSON.stringify(entry.answer), (reply) => this.#answered(entry, reply));
  }

  #answered(entry, reply) {
    const { answer, again } = entry;
    if (reply.code === CANNOT_BE_DEAD_LETTER) {
      entry.answer = { id: answer.id, ack: 1 };
      return this.#sendAnswer(entry);
    }
    if (reply.code && reply.code !== NOT_HELD) return this.#connection?.end(refusal(reply));
    this.#inHand.delete(answer.id);
    // A delivery that has crossed our answer is a mere replay, unless the answer did not end it.
    if (again && (reply.code === NOT_HELD || cameBack(entry, again))) this.#deliver(again);
  }
}
