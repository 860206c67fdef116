// The errors that the library throws, and the errors that a handler throws to settle its message.
"use strict";
const { inspect } = require("node:util");

const MAX_RETRY_SECS = 365 * 86400;

const Code = Object.freeze({
  WRONG_LOGIN: 107,
  QUEUE_FULL: 210,
  QUEUE_MEMORY_FULL: 211,
  NO_SUCH_QUEUE: 600,
  TOO_LARGE: 605,
  NOT_FOUND: 609,
  MEMORY_SHARE: 649,
  NOT_PERMITTED: 660,
  QUOTA_CONNECTIONS: 670,
  QUOTA_QUEUES: 673,
  QUOTA_STORED_BYTES: 674,
  QUOTA_PUBLISH_RATE: 675,
  QUOTA_PUBLISH_BYTES_RATE: 676,
  INVALID: 901,
  CLOSED: 902,
  TIMEOUT: 903,
  CERTIFICATE: 904,
  UNCERTAIN: 905,
  CONNECTION: 906,
  REVOKED: 907,
});

class HoldfastError extends Error {
  name = "HoldfastError";

  constructor(code, reason, options) {
    super(`${reason} (code ${code})`, options);
    this.code = code;
    this.reason = reason;
  }
}

class Retry extends Error {
  name = "Retry";

  constructor(reason = "", options = {}) {
    super(reason);
    this.afterSecs = readRetryDelay("Retry", reason, options);
  }
}

class Snooze extends Error {
  name = "Snooze";

  constructor(reason, options = {}) {
    super(reason);
    const { holdQueue = false, ...others } = options;
    this.afterSecs = readRetryDelay("Snooze", reason, typeof options === "object" ? others : options);
    this.holdQueue = holdQueue;
    check(typeof holdQueue === "boolean", "holdQueue must be true or false");
    check(this.afterSecs !== undefined, 'a snooze takes a reason and a delay: "busy", { afterSecs: 30 }');
  }
}

class Reject extends Error {
  name = "Reject";
}

/** Throws an error with the code INVALID if the condition is false. */
function check(condition, reason) {
  if (!condition) throw new HoldfastError(Code.INVALID, reason);
}

function checkPositive(name, value) {
  check(typeof value === "number" && value > 0, `${name} must be a positive number, but is ${inspect(value)}`);
}

/** Validates the arguments of a retry or a snooze, and returns its optional delay in seconds. */
function readRetryDelay(operation, reason, options) {
  const hasForm = typeof reason === "string" && typeof options === "object";
  check(hasForm, `the arguments of ${operation} are a reason and options: "busy", { afterSecs: 30 }`);
  const { afterSecs: secs, ...unknown } = options;
  checkNoOthers(unknown, operation, ["afterSecs"]);
  const isValid = secs === undefined || (typeof secs === "number" && secs >= 0 && secs <= MAX_RETRY_SECS);
  check(isValid, `the retry delay ${inspect(secs)} is not a number of seconds from 0 to ${MAX_RETRY_SECS}`);
  return secs;
}

/**
 * Throws if `unknown` has a property. The caller passes the options that remain after destructuring the known ones.
 * `durations` lists the known options that end in Secs, which the error suggests for a name without that unit.
 */
function checkNoOthers(unknown, operation, durations) {
  const names = Object.keys(unknown).map((name) => {
    const meant = `${name.replace(/Ms$/, "")}Secs`;
    return durations.includes(meant) ? `${name} (use ${meant}, which is in seconds)` : name;
  });
  check(names.length === 0, `unknown option of ${operation}: ${names.join(", ")}`);
}

/** Makes the reading of a duration without its unit an error, unless the program has assigned to that name. */
function requireUnit(object, name) {
  const get = () => check(false, `there is no property ${name}: use ${name}Secs, which is in seconds`);
  function set(value) {
    Object.defineProperty(this, name, { value, writable: true, enumerable: true, configurable: true });
  }
  return Object.defineProperty(object, name, { get, set, configurable: true });
}

requireUnit(Retry.prototype, "after");
requireUnit(Snooze.prototype, "after");

/** Returns the type of a thrown value. A subclass of Error that sets no name is identified by its class. */
function typeOf(error) {
  if (!(error instanceof Error)) return typeof error;
  return error.name === "Error" ? error.constructor.name || "Error" : String(error.name);
}

/** Returns the text "Type: message" for a thrown value. */
function describe(error) {
  if (error instanceof Error) return `${typeOf(error)}: ${error.message}`;
  return typeof error === "string" ? error : inspect(error);
}

module.exports = {
  Code,
  HoldfastError,
  Reject,
  Retry,
  Snooze,
  check,
  checkNoOthers,
  checkPositive,
  describe,
  readRetryDelay,
  requireUnit,
  typeOf,
};
