// Requests on control connections, which need no queue. A connection runs one command at a time, and then stays open for
// the next one. All commands are idempotent, so they are repeated after a failure.
"use strict";
const { Reconnector, after, isTransient, serverError } = require("./connection.js");
const { Code, HoldfastError } = require("./errors.js");

const MAX_COMMAND_BYTES = 16 * 1024; // The server closes a control connection at a longer message.
const MAX_CONNECTIONS = 8; // Without a limit, a burst of calls would exhaust the file descriptors or time out.
const IDLE_HEARTBEATS = 15;
const QUOTA_PAUSE_SECS = 5; // This exceeds the longest back-off of a login that waits for the quota.

/** A control connection, which reconnects only while it has a call. */
class ControlConnection {
  #config;
  #reconnector;
  #connection; // Set while logged in.
  #call;
  #timer; // The timeout of the call, or else the idle timeout.

  constructor(config) {
    this.#config = config;
    this.#reconnector = new Reconnector({ ...config, outageTimeoutSecs: Infinity }, undefined, {
      login: () => ({}),
      loggedIn: (connection, reply) => {
        this.#connection = connection;
        if (this.#call.text) this.#send();
        else this.#onReply(reply);
      },
      lost: () => {
        this.#connection = undefined;
        if (!this.#call) this.close();
      },
    });
    this.#reconnector.done.then((error) => {
      clearTimeout(this.#timer);
      this.#call?.reject(error);
    });
  }

  get isOpen() {
    return this.#connection !== undefined;
  }

  /** Resolves with the reply to the command, or with that to the login if `text` is empty. */
  run(text, secs) {
    const reconnector = this.#reconnector;
    clearTimeout(this.#timer);
    this.#timer = after(secs, () => reconnector.stop(reconnector.timeoutError(this.#config.connectTimeoutSecs)));
    return new Promise((resolve, reject) => {
      this.#call = { text, resolve, reject };
      if (this.isOpen) this.#send();
    });
  }

  /** Resolves when the socket is closed. */
  close() {
    this.#connection?.keepProcessAlive(true);
    this.#connection = undefined;
    this.#reconnector.stop();
    return this.#reconnector.done;
  }

  #send() {
    this.#connection.keepProcessAlive(true);
    this.#connection.request(this.#call.text, (reply) => this.#onReply(reply));
  }

  #onReply(reply) {
    if (isTransient(reply.code)) return this.#connection.end(serverError(reply));
    this.#config.lastSuccess.attempt = this.#reconnector.attempt;
    this.#reconnector.lastError = undefined;
    clearTimeout(this.#timer);
    this.#timer = after(IDLE_HEARTBEATS * this.#config.heartbeatSecs, () => this.close())?.unref();
    this.#connection.keepProcessAlive(false);
    this.#call.resolve(reply);
    this.#call = undefined;
  }
}

/** Limits and reuses the control connections of a client. Further calls wait in order. */
class ControlPool {
  repliedAt = 0; // The performance.now() of the last reply to any call.
  #calls = 0;
  #waiting = [];
  #idle = []; // The most recently used connection is last, so that the others reach their idle timeout.
  #keepsFrom = 0; // Before this performance.now(), a connection is closed after its call.

  async acquire() {
    if (++this.#calls > MAX_CONNECTIONS) await new Promise((resolve) => this.#waiting.push(resolve));
  }

  release() {
    this.#calls--;
    this.#waiting.shift()?.();
  }

  /** Works like ControlConnection.run(). The caller must have called acquire(). */
  async send(config, text, secs) {
    this.#idle = this.#idle.filter((idle) => idle.isOpen);
    const connection = this.#idle.pop() ?? new ControlConnection(config);
    const reply = await connection.run(text, secs);
    this.repliedAt = performance.now();
    if (text && this.repliedAt >= this.#keepsFrom) this.#idle.push(connection);
    else await connection.close();
    return reply;
  }

  /** Closes the idle connections, and keeps none for `secs`. */
  closeIdle(secs = QUOTA_PAUSE_SECS) {
    this.#keepsFrom = Math.max(this.#keepsFrom, performance.now() + 1000 * secs);
    return Promise.all(this.#idle.splice(0).map((connection) => connection.close()));
  }
}

/**
 * Sends a command and resolves with its result. Without a command, it only verifies the certificate and the access key.
 * It fails with the code TIMEOUT after connectTimeoutSecs. The wait for a slot counts only while no call gets a reply.
 */
async function runCommand(config, command) {
  const text = command ? JSON.stringify(command) : "";
  const size = Buffer.byteLength(text);
  if (size > MAX_COMMAND_BYTES) {
    throw new HoldfastError(Code.TOO_LARGE, `the request has ${size} bytes, but the limit is ${MAX_COMMAND_BYTES}`);
  }
  const pool = config.controlPool;
  const calledAt = performance.now();
  let reply;
  await pool.acquire();
  try {
    const secs = config.connectTimeoutSecs - (performance.now() - Math.max(calledAt, pool.repliedAt)) / 1000;
    if (secs <= 0) {
      throw new HoldfastError(Code.TIMEOUT, `control connection: no response for ${config.connectTimeoutSecs} s`);
    }
    reply = await pool.send(config, text, secs);
  } finally {
    pool.release();
  }
  if (reply.code)
    throw new HoldfastError(reply.code, `${command.cmd} ${command.name ?? command.job ?? command.id}: ${reply.reason}`);
  return reply.result;
}

/** Creates a queue, topic or subscription if it is missing, and logs a warning if it exists with other settings. */
async function declare(config, kind, name, settings, fields = {}) {
  const command = { cmd: `${kind} declare`, name, settings: encodeSettings(settings), ...fields };
  const { differences = {} } = await runCommand(config, command);
  const requested = { ...fields, ...command.settings };
  const texts = Object.entries(differences).map(
    ([setting, actual]) => `${setting} is ${actual} instead of ${requested[setting]}`,
  );
  if (texts.length === 0) return;
  const remedy = `To change it, run holdfastctl ${kind} set.`;
  config.log("warn", `the ${kind} "${name}" already exists and was not changed: ${texts.join(", ")}. ${remedy}`);
}

/** Converts names such as maxDeliveries to the server's spelling max-deliveries, and booleans to "yes" or "no". */
function encodeSettings(settings) {
  const entries = Object.entries(settings).map(([name, value]) => [
    name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`),
    typeof value === "boolean" ? (value ? "yes" : "no") : value,
  ]);
  return Object.fromEntries(entries);
}

module.exports = { ControlPool, declare, runCommand };
