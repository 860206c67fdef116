// Accounts for every message. A copy is a message in one queue, so a publish to a topic has several copies.
import { makeBody, readBody } from "../drills/lib/support/body.mjs";

export const DEAD = "dead"; // The dead-letter queue.
const EARLY_SLACK_MS = 1000;

export function tally(counts, name) {
  counts[name] = (counts[name] ?? 0) + 1;
}

export class Ledger {
  #messages = new Map(); // By key. `unseen` has the queues whose copy no consumer has accepted yet.
  #open = new Set(); // The confirmed messages that have such a copy.
  counts = { sent: 0, confirmed: 0, delayed: 0, deadLetters: 0, duplicates: 0, confirmedBy: {}, acceptedBy: {} };
  violations = [];
  clockSecs = 0; // How far the cluster's clock has been set forward.

  #nowMs() {
    return Date.now() + 1000 * this.clockSecs;
  }

  /** Publishes one message that must arrive in `queues`. Consumers reject a poison message until it is a dead letter.
   * If this function throws, the message may or may not arrive. */
  async publish(client, target, { queues = [target], delaySecs = 0, length = 300, isPoison = false } = {}) {
    const key = `${client.protocol}.${++this.counts.sent}`;
    const message = { key, queues, unseen: new Set(queues), isPoison, dueMs: this.#nowMs() + 1000 * delaySecs };
    this.#messages.set(key, message);
    // SMQ clients expect base64.
    await client.publish(target, Buffer.from(makeBody(key, 2, delaySecs, length)).toString("base64"), delaySecs);
    if (message.unseen.size > 0) this.#open.add(message);
    this.counts.confirmed++;
    if (delaySecs > 0) this.counts.delayed++;
    tally(this.counts.confirmedBy, client.protocol);
    return key;
  }

  /** Records a delivery. Returns true if the consumer must acknowledge it, and false if it must reject it. */
  receive(protocol, queue, body) {
    const { k: key, bad } = readBody(Buffer.from(body, "base64").toString());
    const message = this.#messages.get(key);
    const source = queue === DEAD && message?.isPoison ? message.queues[0] : queue;
    if (bad || !message?.queues.includes(source)) {
      this.violations.push(`${protocol} received the ${bad ? "corrupt" : "unexpected"} message ${key} from ${queue}`);
      return true;
    }
    const earlyMs = message.dueMs - this.#nowMs();
    if (earlyMs > EARLY_SLACK_MS) this.violations.push(`${key} arrived ${earlyMs} ms early`);
    if (message.isPoison && queue !== DEAD) return false;
    if (message.unseen.delete(source)) {
      tally(this.counts.acceptedBy, protocol);
      if (queue === DEAD) this.counts.deadLetters++;
    } else {
      this.counts.duplicates++;
    }
    if (message.unseen.size === 0) this.#open.delete(message);
    return true;
  }

  /** Returns the confirmed copies that no consumer has accepted, as "KEY in QUEUE". */
  missing() {
    return [...this.#open].flatMap(({ key, unseen }) => [...unseen].map((queue) => `${key} in ${queue}`));
  }

  /** Runs backUp(), and returns the ledger for a cluster that is restored from that backup. It expects the copies that
   * were confirmed before the backup began, and were not accepted before it ended. */
  async during(backUp) {
    const confirmed = new Set(this.#open);
    await backUp();
    const restored = new Ledger();
    for (const [key, message] of this.#messages) {
      const copy = { ...message, unseen: new Set(message.unseen) };
      restored.#messages.set(key, copy);
      if (confirmed.has(message) && copy.unseen.size > 0) restored.#open.add(copy);
    }
    return restored;
  }
}
