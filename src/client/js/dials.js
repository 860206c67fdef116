// Limits the connections that a client opens at the same time. Thousands of simultaneous TLS handshakes would each take
// longer than their timeout, and be repeated without end.
"use strict";

const MAX_DIALS = 32;

/** Gives out turns in order. A turn lasts from the start of a connection until its login has succeeded or failed. */
class DialLimit {
  loggedInAt = -Infinity; // The performance.now() of the last successful login.
  #count = 0;
  /** @type {Set<() => void>} */
  #waiting = new Set();

  /**
   * Resolves with a function that ends the turn and may be called repeatedly. If the signal aborts, it resolves at once
   * with a turn that exceeds the limit, which the caller must end without opening a connection.
   * @param {AbortSignal} signal
   * @returns {Promise<() => void>}
   */
  acquire(signal) {
    return new Promise((resolve) => {
      let hasEnded = false;
      const end = () => {
        if (hasEnded) return;
        hasEnded = true;
        if (--this.#count < MAX_DIALS) this.#waiting.values().next().value?.();
      };
      const begin = () => {
        this.#waiting.delete(begin);
        signal.removeEventListener("abort", begin);
        this.#count++;
        resolve(end);
      };
      if (this.#count < MAX_DIALS) return begin();
      this.#waiting.add(begin);
      signal.addEventListener("abort", begin);
    });
  }
}

module.exports = { DialLimit };
