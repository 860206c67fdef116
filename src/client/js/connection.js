// A Connection is one WebSocket. A Reconnector opens a new Connection whenever the previous one ends, until it is
// stopped. Publishers, consumer sessions and control connections each have a Reconnector.
"use strict";
const dns = require("node:dns");
const { setTimeout: sleep } = require("node:timers/promises");
const WebSocket = require("ws");
const { Kind, decodeBatch } = require("./batch.js");
const { Code, HoldfastError } = require("./errors.js");

// Silence is counted in ticks instead of elapsed time, which avoids a false timeout after a handler has blocked the event
// loop.
const TICKS_PER_HEARTBEAT = 5;
const MAX_SILENT_TICKS = 3 * TICKS_PER_HEARTBEAT;
const PING_AT_WAITING_TICK = 3;
const MIN_BACKOFF_MS = 100;
const MAX_BACKOFF_MS = 3000;
// The delay after a refused resume. It is short, because the refusal shows that the node is up.
const RESUME_BACKOFF_MS = 500;
const STABLE_MS = 5000;
const WARNING_INTERVAL_MS = 60000;
// A node that is catching up may not know a queue yet, and one node may have a wrong certificate. These errors are
// therefore permanent only after several attempts have reported them.
const MIN_REPORTS = 3;
const CLIENT_LIMIT = 620;
const CANNOT_RESUME = 109;

/** Returns true for the codes of a temporary server failure. */
const isTransient = (code) => (code >= 500 && code <= 505) || [508, 643, 644].includes(code) || code >= 960;

/** Returns true if a new connection may succeed after one that ended with this code. */
const isRetryable = (code) =>
  isTransient(code) ||
  [CANNOT_RESUME, CLIENT_LIMIT, Code.QUOTA_CONNECTIONS, Code.TOO_LARGE, Code.CONNECTION].includes(code);

const serverError = (reply) => new HoldfastError(reply.code, reply.reason);

/** Like setTimeout, but takes seconds and never fires for Infinity (setTimeout would fire immediately). */
const after = (secs, action) => (secs * 1000 < 2 ** 31 ? setTimeout(action, secs * 1000) : undefined);

/**
 * Returns a DNS lookup function. One name may resolve to several nodes, and `rotation` selects the address to try
 * first.
 */
const rotatingLookup = (rotation) => (host, options, done) =>
  dns.lookup(host, { ...options, all: true }, (error, found) => {
    if (error) return done(error);
    found.sort((a, b) => a.address.localeCompare(b.address));
    done(null, [...found.splice(rotation % found.length), ...found]);
  });

class Connection {
  replies = 0;
  hasOpenTimedOut = false;
  wasLeftEarly = false;
  onPush = (frame) => {};
  #socket;
  #error;
  #heartbeatTimer;
  #onReplies = []; // reply callbacks, in request order, which is also the order of the replies
  #transport; // the TLS socket, from the upgrade on
  #bytesRead; // its count at the last tick
  #silentTicks = 0; // the ticks since the last input
  #waitingTicks = 0; // those of them at which a request was pending

  /** Unless mayOpenSlowly is set, opening has the same timeout as a request. isPatient disables that timeout. */
  constructor(url, { rotation, mayOpenSlowly, isPatient }, { tls, heartbeatSecs }, onOpen) {
    const secure = tls.prepare(url);
    const options = { perMessageDeflate: false, autoSelectFamily: true, lookup: rotatingLookup(rotation) };
    const socket = (this.#socket = new WebSocket(url, { ...options, ...secure.options }));
    socket.on("upgrade", (response) => secure.save((this.#transport = response.socket)));
    const fail = (code, reason) => this.end(new HoldfastError(code, `${url}: ${reason}`));
    const tick = () => this.#checkSilence(mayOpenSlowly, isPatient) || fail(Code.CONNECTION, "heartbeat timeout");
    this.#heartbeatTimer = setInterval(tick, (heartbeatSecs * 1000) / TICKS_PER_HEARTBEAT);
    socket.on("open", () => onOpen(this));
    socket.on("message", (data, isBinary) => this.#receive(data, isBinary));
    socket.on("unexpected-response", (_, { statusCode }) => {
      if (statusCode === 400) fail(Code.NO_SUCH_QUEUE, "HTTP status 400");
      else fail(Code.CONNECTION, `HTTP status ${statusCode}`);
    });
    socket.on("error", (/** @type {NodeJS.ErrnoException} */ { code, message }) => {
      if (/CERT|UNABLE_TO_VERIFY|INVALID_CA/.test(code)) fail(Code.CERTIFICATE, `${message} (check the ca option)`);
      else fail(Code.CONNECTION, message || code);
    });
    /** Resolves with a HoldfastError that gives the reason when the connection closes. */
    this.ended = new Promise((resolve) =>
      socket.on("close", (code) => {
        clearInterval(this.#heartbeatTimer);
        if (code === 1009) fail(Code.TOO_LARGE, "the message is too large");
        else fail(Code.CONNECTION, "the connection was closed");
        resolve(this.#error);
      }),
    );
  }

  /** Sends a request. onReply is not called if the connection ends before the reply arrives. */
  request(message, onReply = (reply) => {}) {
    this.#onReplies.push(onReply);
    this.#socket.send(message);
  }

  /** Sends a batch that has one entry for each item, and calls onOutcome(item, reply) for each item in order. */
  requestBatch(batch, items, onOutcome) {
    // If the batch fails as a whole, the reply is one JSON failure instead of a list.
    this.request(batch, (reply) => {
      items.forEach((item, i) => onOutcome(item, Array.isArray(reply) ? reply[i] : reply));
    });
  }

  /** Sends a ping at this interval for the rest of the connection's life. */
  pingEvery(secs) {
    const timer = setInterval(() => this.#socket.ping(), secs * 1000);
    this.ended.then(() => clearInterval(timer));
  }

  /** Sets whether the open connection prevents the process from exiting, as it does at first. */
  keepProcessAlive(isNeeded) {
    for (const handle of [this.#transport, this.#heartbeatTimer]) handle[isNeeded ? "ref" : "unref"]();
  }

  /** Closes the connection at once. The first error becomes the result of `ended`. */
  end(error) {
    this.#error ??= error;
    this.#socket.terminate();
  }

  /** Counts a tick and sends a ping if one is due. Returns false if the node has been silent for too long. */
  #checkSilence(mayOpenSlowly, isPatient) {
    if (this.#transport?.bytesRead !== this.#bytesRead) this.#silentTicks = this.#waitingTicks = 0;
    this.#bytesRead = this.#transport?.bytesRead;
    this.#silentTicks++;
    if (!isPatient && (this.#transport ? this.#onReplies.length > 0 : !mayOpenSlowly)) this.#waitingTicks++;
    if (this.#silentTicks > MAX_SILENT_TICKS || this.#waitingTicks > TICKS_PER_HEARTBEAT) {
      this.hasOpenTimedOut = !this.#transport;
      this.wasLeftEarly = !this.hasOpenTimedOut && this.#waitingTicks > TICKS_PER_HEARTBEAT;
      return false;
    }
    const isPingDue = this.#waitingTicks === PING_AT_WAITING_TICK || this.#silentTicks % TICKS_PER_HEARTBEAT === 0;
    if (isPingDue && this.#socket.readyState === WebSocket.OPEN) this.#socket.ping();
    return true;
  }

  #receive(data, isBinary) {
    if (this.#error) return;
    try {
      if (isBinary) {
        const { kind, entries } = decodeBatch(data);
        if (kind === Kind.DELIVERIES) for (const entry of entries) this.onPush(entry);
        else this.#onReply(entries);
      } else {
        const frame = JSON.parse(data);
        if (frame.status === undefined) this.onPush(frame);
        else this.#onReply(frame);
      }
    } catch (error) {
      this.end(new HoldfastError(Code.CONNECTION, `cannot process a frame from the server: ${error}`));
    }
  }

  #onReply(reply) {
    this.replies++;
    this.#onReplies.shift()(reply);
  }
}

/**
 * Maintains a logged-in connection, and reconnects with exponential backoff.
 *
 * `target` is { kind, name } for a queue or topic, and undefined for a control connection. `role` uses the connection:
 * its login() returns the additional fields of the login request, and its loggedIn(connection, reply) and lost(error)
 * are called when a connection starts and ends. `dials` is an optional DialLimit.
 */
class Reconnector {
  lastError;
  attempt; // Selects the address.
  #config;
  #target;
  #role;
  #dials;
  #isQueued = false; // True while it waits for a turn of #dials.
  #connection;
  #outageTimer;
  #missingReports = 0;
  #certificateReports = 0;
  #warnedAt = -Infinity;
  #isOutageLogged = false;
  #stopped = new AbortController();

  constructor(config, target, role, dials) {
    this.#dials = dials;
    this.#config = config;
    this.#target = target;
    this.#role = role;
    /** Resolves with the error that stopped the reconnection loop, or with null after a normal stop. */
    this.done = this.#run();
  }

  stop(error = null) {
    this.#stopped.abort({ error });
    this.#connection?.end(error ?? new HoldfastError(Code.CLOSED, "closed"));
  }

  /** True if the connection only waits for its turn behind others that succeed. */
  get isBehindOthers() {
    return this.#isQueued && performance.now() - this.#dials.loggedInAt < 1000 * this.#config.heartbeatSecs;
  }

  get #label() {
    return this.#target ? `${this.#target.kind} "${this.#target.name}"` : "control connection";
  }

  async #run() {
    const { urls, outageTimeoutSecs } = this.#config;
    const { signal } = this.#stopped;
    const prefix = this.#target?.kind === "topic" ? "topics/" : "";
    const path = this.#target ? prefix + encodeURIComponent(this.#target.name) : "$control";
    let backoff = MIN_BACKOFF_MS;
    let isPatient = false;
    while (!signal.aborted) {
      this.#outageTimer ??= after(outageTimeoutSecs, () => this.stop(this.timeoutError(outageTimeoutSecs)));
      this.#isQueued = this.#dials !== undefined;
      const endTurn = (await this.#dials?.acquire(signal)) ?? (() => {});
      this.#isQueued = false;
      if (signal.aborted) {
        endTurn();
        break;
      }
      const attempt = (this.attempt ??= this.#config.lastSuccess.attempt); // A dead node must not delay every connection.
      const url = `${urls[attempt % urls.length]}/${path}`;
      const rotation = Math.floor(attempt / urls.length) + (attempt % urls.length);
      const began = performance.now();
      // A silent address is left early. The next attempt gets more time, in case the network is just slow.
      const mayOpenSlowly = this.#connection?.hasOpenTimedOut;
      this.#connection = new Connection(url, { rotation, mayOpenSlowly, isPatient }, this.#config, (open) =>
        this.#logIn(open, url, endTurn),
      );
      const error = (this.lastError = await this.#connection.ended);
      endTurn();
      // If a connection is left early before it has served a request, the network may just be slow.
      isPatient = this.#connection.replies <= 1 && (isPatient || this.#connection.wasLeftEarly);
      if (this.#isPermanent(error)) this.stop(this.#explain(error));
      this.#role.lost(error);
      if (error.code === Code.QUOTA_CONNECTIONS) this.#config.onConnectionQuota?.();
      if (signal.aborted) break;
      const wasStable = this.#connection.replies > 0 && performance.now() - began > STABLE_MS;
      this.#reportDisconnection(url, error, wasStable);
      if (wasStable || this.#connection.replies > 1) backoff = MIN_BACKOFF_MS;
      if (error.code === CANNOT_RESUME) backoff = Math.min(backoff, RESUME_BACKOFF_MS);
      else this.attempt++; // After a refused resume this node is up, whereas the next may be the silent one.
      await sleep(backoff * (0.5 + Math.random() / 2), null, { signal }).catch(() => {});
      backoff = Math.min(2 * backoff, MAX_BACKOFF_MS);
    }
    clearTimeout(this.#outageTimer);
    return signal.reason.error;
  }

  /** Returns the error for an operation that has not succeeded within the time, with the last failure as its cause. */
  timeoutError(secs) {
    const cause = this.lastError;
    const reason = `${this.#label}: no response for ${secs} s${cause ? `: ${cause.reason}` : ""}`;
    return new HoldfastError(Code.TIMEOUT, reason, { cause });
  }

  #logIn(connection, url, endTurn) {
    const mode = this.#target && { queuetype: "distribute", extended: true, batch: true };
    connection.request(JSON.stringify({ ...this.#config.login, ...mode, ...this.#role.login() }), (reply) => {
      if (reply.code) return connection.end(serverError(reply));
      if (mode && !reply.batch) {
        return connection.end(new HoldfastError(Code.INVALID, `${url} does not support batches`));
      }
      endTurn();
      if (this.#dials) this.#dials.loggedInAt = performance.now();
      clearTimeout(this.#outageTimer);
      this.#outageTimer = undefined;
      this.#missingReports = 0;
      this.#config.lastSuccess.hasLoggedIn = true;
      if (this.#isOutageLogged) this.#config.log("info", `${this.#label}: connected to ${url}`);
      this.#isOutageLogged = false;
      if (this.#target) {
        this.#config.lastSuccess.attempt = this.attempt;
        this.#config.emit({ type: "connected", queue: this.#target.name, url });
      }
      this.#role.loggedIn(connection, reply);
    });
  }

  #isPermanent({ code }) {
    const { urls, lastSuccess } = this.#config;
    const minReports = Math.max(MIN_REPORTS, urls.length);
    // A certificate that was valid earlier is probably being renewed.
    if (code === Code.CERTIFICATE) return !lastSuccess.hasLoggedIn && ++this.#certificateReports >= minReports;
    return code === Code.NO_SUCH_QUEUE ? ++this.#missingReports >= minReports : !isRetryable(code);
  }

  /** Adds context, such as the name of the queue or access key, and a remedy to a permanent error. */
  #explain(error) {
    const { kind, name } = this.#target ?? {};
    const key = `the access key "${this.#config.login.username}"`;
    const method = kind === "topic" ? "declareTopic" : "declareQueue";
    const remedy = `call client.${method}("${name}") or run holdfastctl ${kind} declare ${name}`;
    const reason = {
      [Code.WRONG_LOGIN]: `${key} is unknown or has expired, or its secret is wrong`,
      [Code.NOT_PERMITTED]: `${this.#label}: ${key} lacks a permission: ${error.reason}`,
      [Code.NO_SUCH_QUEUE]: name && `the ${this.#label} does not exist: ${remedy}`,
    }[error.code];
    return new HoldfastError(error.code, reason ?? `${this.#label}: ${error.reason}`);
  }

  /** Reports every failure to the listener, but logs only the start of an outage and then one failure per minute. */
  #reportDisconnection(url, error, wasStable) {
    this.#config.emit({ type: "disconnected", queue: this.#target?.name, url, error });
    if (error.code === Code.NO_SUCH_QUEUE) return;
    if (!wasStable && performance.now() - this.#warnedAt < WARNING_INTERVAL_MS) return;
    this.#warnedAt = performance.now();
    this.#isOutageLogged = true;
    this.#config.log("warn", `${this.#label}: ${error.reason}; reconnecting`);
  }
}

module.exports = { CANNOT_RESUME, Reconnector, after, isTransient, serverError };
