// A Connection is one WebSocket. A Link makes one connection after the other, until it is stopped.
import dns from "node:dns";
import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";
import { Code, HoldfastError, refusal } from "./errors.js";

const DEAD_AFTER_BEATS = 3;
const FIRST_PAUSE_MS = 100;
const LONGEST_PAUSE_MS = 3000;
const STABLE_MS = 5000;
// A session that cannot be resumed, an oversize message, a busy server: the next connection may do better.
const PASSING = [109, 500, 501, 502, 503, 504, 505, 620, Code.TOO_LARGE, Code.CERTIFICATE, Code.CONNECTION];

/** setTimeout in seconds, which never fires for Infinity (setTimeout would at once). */
export const after = (secs, action) => (secs * 1000 < 2 ** 31 ? setTimeout(action, secs * 1000) : undefined);

/** One name may stand for all nodes: each turn begins with another of its addresses. */
const rotatingLookup = (turn) => (host, options, done) =>
  dns.lookup(host, { ...options, all: true }, (error, found) => {
    if (error) return done(error);
    found.sort((a, b) => a.address.localeCompare(b.address));
    done(null, [...found.splice(turn % found.length), ...found]);
  });

class Connection {
  replies = 0;
  onPush = (frame) => {};
  #socket;
  #error;
  #onReplies = []; // replies come in the order of the requests
  #silentBeats = 1; // counts the beat that is under way, unless something was heard in it

  constructor(url, turn, { ca, heartbeat }, onOpen) {
    const options = { ca, perMessageDeflate: false, autoSelectFamily: true, lookup: rotatingLookup(turn) };
    const socket = (this.#socket = new WebSocket(url, options));
    const fail = (code, reason) => this.end(new HoldfastError(code, `${url}: ${reason}`));
    // Beats are counted, not time: a handler that blocks the event loop must not make the line look dead.
    const beat = setInterval(() => {
      if (++this.#silentBeats > DEAD_AFTER_BEATS) fail(Code.CONNECTION, "no sign of life");
      else if (this.#silentBeats > 1 && socket.readyState === WebSocket.OPEN) socket.ping();
    }, heartbeat * 1000);
    socket.on("open", () => {
      this.#silentBeats = 0;
      onOpen(this);
    });
    socket.on("pong", () => (this.#silentBeats = 0));
    socket.on("message", (data) => this.#receive(data));
    socket.on("unexpected-response", (_, { statusCode }) => {
      if (statusCode === 400) fail(Code.NO_SUCH_QUEUE, "there is no such queue");
      else fail(Code.CONNECTION, `HTTP status ${statusCode}`);
    });
    socket.on("error", (/** @type {NodeJS.ErrnoException} */ { code, message }) => {
      if (/CERT|UNABLE_TO_VERIFY|INVALID_CA/.test(code)) fail(Code.CERTIFICATE, `${message}; see the option ca`);
      else fail(Code.CONNECTION, message || code);
    });
    /** Resolves with the reason, a HoldfastError. */
    this.ended = new Promise((resolve) =>
      socket.on("close", (code) => {
        clearInterval(beat);
        if (code === 1009) fail(Code.TOO_LARGE, "the message is longer than the queue's max-ws-msg-len");
        else fail(Code.CONNECTION, "the connection has ended");
        resolve(this.#error);
      }),
    );
  }

  /** onReply is not called if the connection ends first. */
  request(text, onReply = (reply) => {}) {
    this.#onReplies.push(onReply);
    this.#socket.send(text);
  }

  end(error) {
    this.#error ??= error;
    this.#socket.terminate();
  }

  #receive(data) {
    if (this.#error) return;
    this.#silentBeats = 0;
    try {
      const frame = JSON.parse(data);
      if (frame.status === undefined) return this.onPush(frame);
      this.replies++;
      this.#onReplies.shift()(frame);
    } catch (error) {
      this.end(new HoldfastError(Code.CONNECTION, `the server is not understood: ${error}`));
    }
  }
}

/**
 * role has login(), which gives the request, loggedIn(connection, reply) and lost(error).
 * Without a role the link only finds out whether the queue can be reached, and stops.
 */
export class Link {
  #options;
  #role;
  #connection;
  #outage;
  #lastError;
  #stopped = new AbortController();

  constructor(options, role) {
    this.#options = options;
    this.#role = role;
    /** Resolves with the error that has stopped the link, or with null. */
    this.done = this.#run();
  }

  stop(error = null) {
    this.#stopped.abort({ error });
    this.#connection.end(error ?? new HoldfastError(Code.CLOSED, "closed"));
  }

  tell(type, details) {
    // Later, so that the listener may throw, or call the library.
    queueMicrotask(() => this.#options.listener?.({ type, ...details }));
  }

  async #run() {
    const { urls } = this.#options;
    const { signal } = this.#stopped;
    let pause = FIRST_PAUSE_MS;
    for (let attempt = Math.floor(Math.random() * 2 ** 16); !signal.aborted; attempt++) {
      this.#outage ??= after(this.#options.outageTimeout, () => this.#giveUp());
      const url = urls[attempt % urls.length];
      const turn = Math.floor(attempt / urls.length) + (attempt % urls.length);
      const began = performance.now();
      this.#connection = new Connection(url, turn, this.#options, (open) => this.#logIn(open, url));
      const error = (this.#lastError = await this.#connection.ended);
      if (!PASSING.includes(error.code) || (!this.#role && error.code === Code.CERTIFICATE)) this.stop(error);
      this.#role?.lost(error);
      if (signal.aborted) break;
      this.tell("disconnected", { url, error });
      if (this.#connection.replies > 1 || performance.now() - began > STABLE_MS) pause = FIRST_PAUSE_MS;
      await sleep(pause * (0.5 + Math.random() / 2), null, { signal }).catch(() => {});
      pause = Math.min(2 * pause, LONGEST_PAUSE_MS);
    }
    clearTimeout(this.#outage);
    return signal.reason.error;
  }

  #logIn(connection, url) {
    if (!this.#role) return this.stop();
    connection.request(JSON.stringify(this.#role.login()), (reply) => {
      if (reply.code) return connection.end(refusal(reply));
      clearTimeout(this.#outage);
      this.#outage = undefined;
      this.tell("connected", { url });
      this.#role.loggedIn(connection, reply);
    });
  }

  #giveUp() {
    const cause = this.#lastError?.reason ?? "no answer";
    this.stop(new HoldfastError(Code.TIMEOUT, `no connection for ${this.#options.outageTimeout} s: ${cause}`));
  }
}
