// A Connection is one WebSocket. A Reconnector opens a new Connection whenever the previous one ends, until it is stopped.
import dns from "node:dns";
import { setTimeout as sleep } from "node:timers/promises";
import WebSocket from "ws";
import { Code, HoldfastError, serverError } from "./errors.js";

const MAX_IDLE_INTERVALS = 3;
const MIN_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 3000;
const STABLE_MS = 5000;
// The errors after which a new connection may succeed, such as a session that cannot be resumed, an oversize message or
// a busy server.
const RETRYABLE = [109, 500, 501, 502, 503, 504, 505, 620, Code.TOO_LARGE, Code.CERTIFICATE, Code.CONNECTION];

/** Like setTimeout, but takes seconds and never fires for Infinity (setTimeout would fire immediately). */
export const after = (secs, action) => (secs * 1000 < 2 ** 31 ? setTimeout(action, secs * 1000) : undefined);

/** Returns a DNS lookup function. One name may cover all nodes, so rotation selects the address to try first. */
const rotatingLookup = (rotation) => (host, options, done) =>
  dns.lookup(host, { ...options, all: true }, (error, found) => {
    if (error) return done(error);
    found.sort((a, b) => a.address.localeCompare(b.address));
    done(null, [...found.splice(rotation % found.length), ...found]);
  });

class Connection {
  replies = 0;
  onPush = (frame) => {};
  #socket;
  #error;
  #onReplies = []; // reply callbacks, in request order, which is also the order of the replies
  #idleIntervals = 1; // heartbeat intervals without input, including the current interval

  constructor(url, rotation, { ca, heartbeat }, onOpen) {
    const options = { ca, perMessageDeflate: false, autoSelectFamily: true, lookup: rotatingLookup(rotation) };
    const socket = (this.#socket = new WebSocket(url, options));
    const fail = (code, reason) => this.end(new HoldfastError(code, `${url}: ${reason}`));
    // Counting intervals instead of elapsed time avoids a false timeout after a handler has blocked the event loop.
    const heartbeatTimer = setInterval(() => {
      if (++this.#idleIntervals > MAX_IDLE_INTERVALS) fail(Code.CONNECTION, "heartbeat timeout");
      else if (this.#idleIntervals > 1 && socket.readyState === WebSocket.OPEN) socket.ping();
    }, heartbeat * 1000);
    socket.on("open", () => {
      this.#idleIntervals = 0;
      onOpen(this);
    });
    socket.on("pong", () => (this.#idleIntervals = 0));
    socket.on("message", (data) => this.#receive(data));
    socket.on("unexpected-response", (_, { statusCode }) => {
      if (statusCode === 400) fail(Code.NO_SUCH_QUEUE, "the queue does not exist");
      else fail(Code.CONNECTION, `HTTP status ${statusCode}`);
    });
    socket.on("error", (/** @type {NodeJS.ErrnoException} */ { code, message }) => {
      if (/CERT|UNABLE_TO_VERIFY|INVALID_CA/.test(code)) fail(Code.CERTIFICATE, `${message} (check the ca option)`);
      else fail(Code.CONNECTION, message || code);
    });
    /** Resolves with a HoldfastError that gives the reason when the connection closes. */
    this.ended = new Promise((resolve) =>
      socket.on("close", (code) => {
        clearInterval(heartbeatTimer);
        if (code === 1009) fail(Code.TOO_LARGE, "the message is longer than the queue's max-ws-msg-len");
        else fail(Code.CONNECTION, "the connection was closed");
        resolve(this.#error);
      }),
    );
  }

  /** Sends a request. onReply is not called if the connection ends before the reply arrives. */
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
    this.#idleIntervals = 0;
    try {
      const frame = JSON.parse(data);
      if (frame.status === undefined) return this.onPush(frame);
      this.replies++;
      this.#onReplies.shift()(frame);
    } catch (error) {
      this.end(new HoldfastError(Code.CONNECTION, `cannot process a frame from the server: ${error}`));
    }
  }
}

/**
 * Maintains a logged-in connection, and reconnects with exponential backoff.
 *
 * role is a Publisher or a Consumer. Its login() returns the login request, and its loggedIn(connection, reply) and
 * lost(error) are called when a connection starts and ends. Without a role, the object only checks that the queue is
 * reachable and then stops.
 */
export class Reconnector {
  #options;
  #role;
  #connection;
  #outage;
  #lastError;
  #stopped = new AbortController();

  constructor(options, role) {
    this.#options = options;
    this.#role = role;
    /** Resolves with the error that stopped the reconnection loop, or with null after a normal stop. */
    this.done = this.#run();
  }

  stop(error = null) {
    this.#stopped.abort({ error });
    this.#connection.end(error ?? new HoldfastError(Code.CLOSED, "closed"));
  }

  emit(type, details) {
    // The call is deferred so that the listener can safely throw or call the library.
    queueMicrotask(() => this.#options.listener?.({ type, ...details }));
  }

  async #run() {
    const { urls } = this.#options;
    const { signal } = this.#stopped;
    let backoff = MIN_BACKOFF_MS;
    for (let attempt = Math.floor(Math.random() * 2 ** 16); !signal.aborted; attempt++) {
      this.#outage ??= after(this.#options.outageTimeout, () => this.#onOutageTimeout());
      const url = urls[attempt % urls.length];
      const rotation = Math.floor(attempt / urls.length) + (attempt % urls.length);
      const began = performance.now();
      this.#connection = new Connection(url, rotation, this.#options, (open) => this.#logIn(open, url));
      const error = (this.#lastError = await this.#connection.ended);
      if (!RETRYABLE.includes(error.code) || (!this.#role && error.code === Code.CERTIFICATE)) this.stop(error);
      this.#role?.lost(error);
      if (signal.aborted) break;
      this.emit("disconnected", { url, error });
      if (this.#connection.replies > 1 || performance.now() - began > STABLE_MS) backoff = MIN_BACKOFF_MS;
      await sleep(backoff * (0.5 + Math.random() / 2), null, { signal }).catch(() => {});
      backoff = Math.min(2 * backoff, MAX_BACKOFF_MS);
    }
    clearTimeout(this.#outage);
    return signal.reason.error;
  }

  #logIn(connection, url) {
    if (!this.#role) return this.stop();
    connection.request(JSON.stringify(this.#role.login()), (reply) => {
      if (reply.code) return connection.end(serverError(reply));
      clearTimeout(this.#outage);
      this.#outage = undefined;
      this.emit("connected", { url });
      this.#role.loggedIn(connection, reply);
    });
  }

  #onOutageTimeout() {
    const cause = this.#lastError?.reason ?? "no response";
    this.stop(new HoldfastError(Code.TIMEOUT, `no connection for ${this.#options.outageTimeout} s: ${cause}`));
  }
}
