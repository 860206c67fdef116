// Requests on the control connection, which needs no queue. Such requests are rare and idempotent, so each one opens
// its own connection and is repeated after a failure.
import { Reconnector, after, isTransient, serverError } from "./connection.js";
import { Code, HoldfastError } from "./errors.js";

/**
 * Sends a command and resolves with its result. Without a command, it only verifies the certificate and the access key.
 * It fails with the code TIMEOUT after connectTimeout.
 */
export async function runCommand(config, command) {
  let reply;
  const onReply = (connection, received) => {
    if (isTransient(received.code)) return connection.end(serverError(received));
    reply = received;
    reconnector.stop();
  };
  const reconnector = new Reconnector({ ...config, outageTimeout: Infinity }, undefined, {
    login: () => ({}),
    loggedIn(connection, loginReply) {
      if (command) connection.request(JSON.stringify(command), (received) => onReply(connection, received));
      else onReply(connection, loginReply);
    },
    lost(error) {
      // A certificate error during the client's initial login check indicates a wrong configuration, and is permanent.
      // Later certificate errors are retried like an outage.
      if (!command && error.code === Code.CERTIFICATE) reconnector.stop(error);
    },
  });
  const timer = after(config.connectTimeout, () => reconnector.stop(reconnector.timeoutError(config.connectTimeout)));
  const error = await reconnector.done;
  clearTimeout(timer);
  if (error) throw error;
  if (reply.code) throw new HoldfastError(reply.code, `${command.cmd} ${command.name ?? command.id}: ${reply.reason}`);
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

/** Converts names such as maxFailures to the server's spelling max-failures, and booleans to "yes" or "no". */
function encodeSettings(settings) {
  const entries = Object.entries(settings).map(([name, value]) => [
    name.replace(/[A-Z]/g, (letter) => `-${letter.toLowerCase()}`),
    typeof value === "boolean" ? (value ? "yes" : "no") : value,
  ]);
  return Object.fromEntries(entries);
}
