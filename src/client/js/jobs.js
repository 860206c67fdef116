// The commands for pending jobs and schedules. In each function, `run` sends a command for one queue or topic.
"use strict";
const { randomUUID } = require("node:crypto");
const { Code, check, checkNoOthers, requireUnit } = require("./errors.js");
const { dateOf, encodeMessage, timeOf, wholeSeconds } = require("./message.js");

const NO_SUCH_JOB = 226;
const JOB_IN_FLIGHT = 227;

/** Returns an error handler that converts the codes in `values` to results. */
const expect = (values) => (error) => {
  if (error.code in values) return values[error.code];
  throw error;
};

function decodeJob({ id, state, ready_ms, outcome, finished_ms, attempts, duration_ms, consumer, last_error }) {
  if (state !== "finished") return { id, state, readyAt: dateOf(ready_ms) };
  const durationSecs = duration_ms && duration_ms / 1000;
  const finishedAt = dateOf(finished_ms);
  const job = { id, state, outcome, finishedAt, attempts, durationSecs, consumer, lastError: last_error };
  return requireUnit(job, "duration");
}

function getJob(run, job) {
  return run({ cmd: "job show", job }).then(decodeJob, expect({ [NO_SUCH_JOB]: null }));
}

/** The request id lets the server recognize a retry, which could otherwise change a newer job with the same id. */
function changeJob(run, command) {
  const tooLate = expect({ [NO_SUCH_JOB]: "not_found", [JOB_IN_FLIGHT]: "in_flight" });
  return run({ ...command, "request-id": randomUUID() }).then(({ result }) => result, tooLate);
}

function cancelJob(run, job, { inFlight = false, ...unknown }) {
  checkNoOthers(unknown, "cancelJob", []);
  check(typeof inFlight === "boolean", "inFlight must be true or false");
  return changeJob(run, { cmd: "job cancel", job, "in-flight": inFlight || undefined });
}

function rescheduleJob(run, job, { deliverAt, delaySecs, ...unknown }) {
  checkNoOthers(unknown, "rescheduleJob", ["delaySecs"]);
  check(
    (deliverAt === undefined) !== (delaySecs === undefined),
    "rescheduleJob needs either { deliverAt } or { delaySecs }",
  );
  const at = dateOf(timeOf("deliverAt", deliverAt))?.toISOString();
  return changeJob(run, { cmd: "job reschedule", job, at, delay: wholeSeconds("delaySecs", delaySecs) });
}

function decodeStatus({ state, failure, next_ms, last_ms, last_id, published, skipped }) {
  return { state, failure, nextAt: dateOf(next_ms), lastAt: dateOf(last_ms), lastId: last_id, published, skipped };
}

async function declareSchedule(run, name, content, options) {
  const { cron, timeZone, everySecs, skipOverlap, key, kind, subject, attributes, ...unknown } = options;
  checkNoOthers(unknown, "declareSchedule", ["everySecs"]);
  check(
    (cron === undefined) !== (everySecs === undefined),
    "declareSchedule needs either the option cron or everySecs",
  );
  const encoded = encodeMessage(content, { attributes });
  check(typeof encoded.body === "string", "the body of a schedule must be text or JSON, not binary data");
  check(
    everySecs === undefined || Number.isInteger(everySecs),
    `everySecs must be a whole number, but is ${everySecs}`,
  );
  const timing = { cron, "time-zone": timeZone, every: everySecs };
  const overlap = skipOverlap ? "skip" : undefined;
  const message = { body: encoded.body, attributes: encoded.attributes, key, kind, subject };
  const result = await run({ cmd: "schedule declare", name, ...timing, overlap, ...message });
  return { ...decodeStatus(result), created: result.created, changed: result.changed };
}

function getSchedule(run, name) {
  return run({ cmd: "schedule show", name }).then(decodeStatus, expect({ [Code.NOT_FOUND]: null }));
}

function deleteSchedule(run, name) {
  return run({ cmd: "schedule delete", name }).then(() => true, expect({ [Code.NOT_FOUND]: false }));
}

module.exports = { cancelJob, declareSchedule, deleteSchedule, getJob, getSchedule, rescheduleJob };
