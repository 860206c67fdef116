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

  constructor(reason = "", { after = undefined } = {}) {
    super(reason);
    check(typeof reason === "string", 'the first argument of Retry is the reason: new Retry("busy", { after: 30 })');
    checkRetryDelay(after);
    this.after = after;
  }
}

class Snooze extends Error {
  name = "Snooze";

  constructor(reason, { after = undefined } = {}) {
    super(reason);
    check(
      typeof reason === "string" && after !== undefined,
      'a snooze takes a reason and a delay: "busy", { after: 30 }',
    );
    checkRetryDelay(after);
    this.after = after;
  }
}

class Reject extends Error {
  name = "Reject";
}

/** Throws an error with the code INVALID if the condition is false. */
function check(condition, reason) {
  if (!condition) throw new HoldfastError(Code.INVALID, reason);
}

function checkRetryDelay(after) {
  const isValid = after === undefined || (typeof after === "number" && after >= 0 && after <= MAX_RETRY_SECS);
  check(isValid, `the retry delay ${inspect(after)} is not a number of seconds from 0 to ${MAX_RETRY_SECS}`);
}

/** Throws if `unknown` has a property. The caller passes the options that remain after destructuring the known ones. */
function checkNoOthers(unknown, operation) {
  const names = Object.keys(unknown);
  check(names.length === 0, `unknown option of ${operation}: ${names.join(", ")}`);
}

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
  checkRetryDelay,
  describe,
  typeOf,
};
