// Requests on the control connection, which needs no queue. Each request opens its own connection. All are idempotent,
// so they are repeated after a failure.
import { Reconnector, after, isTransient, serverError } from "./connection.js";
import { Code, HoldfastError } from "./errors.js";

const MAX_COMMAND_BYTES = 16 * 1024; // The server closes a control connection at a longer message.
const MAX_CONNECTIONS = 8; // Without a limit, a burst of calls would exhaust the file descriptors or time out.

/** Limits the control connections of a client. Further calls wait in order. */
export class ControlSlots {
  repliedAt = 0; // The performance.now() of the last reply to any call.
  #calls = 0;
  #waiting = [];

  async acquire() {
    if (++this.#calls > MAX_CONNECTIONS) await new Promise((resolve) => this.#waiting.push(resolve));
  }

  release() {
    this.#calls--;
    this.#waiting.shift()?.();
  }
}

/**
 * Sends a command and resolves with its result. Without a command, it only verifies the certificate and the access key.
 * It fails with the code TIMEOUT after connectTimeout. The wait for a slot counts only while no call gets a reply.
 */
export async function runCommand(config, command) {
  const text = command ? JSON.stringify(command) : "";
  const size = Buffer.byteLength(text);
  if (size > MAX_COMMAND_BYTES) {
    throw new HoldfastError(Code.TOO_LARGE, `the request has ${size} bytes, but the limit is ${MAX_COMMAND_BYTES}`);
  }
  const slots = config.controlSlots;
  const calledAt = performance.now();
  await slots.acquire();
  try {
    const secs = config.connectTimeout - (performance.now() - Math.max(calledAt, slots.repliedAt)) / 1000;
    if (secs > 0) return await send(config, command, text, secs);
    throw new HoldfastError(Code.TIMEOUT, `control connection: no response for ${config.connectTimeout} s`);
  } finally {
    slots.release();
  }
}

async function send(config, command, text, secs) {
  let reply;
  const onReply = (connection, received) => {
    if (isTransient(received.code)) return connection.end(serverError(received));
    reply = received;
    config.controlSlots.repliedAt = performance.now();
    config.lastSuccess.attempt = reconnector.attempt;
    reconnector.stop();
  };
  const reconnector = new Reconnector({ ...config, outageTimeout: Infinity }, undefined, {
    login: () => ({}),
    loggedIn(connection, loginReply) {
      if (command) connection.request(text, (received) => onReply(connection, received));
      else onReply(connection, loginReply);
    },
    lost(error) {
      // A certificate error during the client's initial login check indicates a wrong configuration, and is permanent.
      // Later certificate errors are retried like an outage.
      if (!command && error.code === Code.CERTIFICATE) reconnector.stop(error);
    },
  });
  const timer = after(secs, () => reconnector.stop(reconnector.timeoutError(config.connectTimeout)));
  const error = await reconnector.done;
  clearTimeout(timer);
  if (error) throw error;
  if (reply.code)
    throw new HoldfastError(reply.code, `${command.cmd} ${command.name ?? command.job ?? command.id}: ${reply.reason}`);
  return reply.result;
}

/** Creates a queue, topic or subscription if it is missing, and logs a warning if it exists with other settings. */
export async function declare(config, kind, name, settings, fields = {}) {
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
