// Formats numbers, times and URLs for display. Times and durations are in milliseconds.

export const SECOND = 1000;
export const MINUTE = 60 * SECOND;
export const HOUR = 60 * MINUTE;
export const DAY = 24 * HOUR;
export const MESSAGE_ID = /^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$/i;

const SIZE_UNITS = ["KiB", "MiB", "GiB", "TiB"];
const NUMBER = new Intl.NumberFormat("en", { maximumFractionDigits: 0 });
const CLOCK = new Intl.DateTimeFormat("en-GB", { timeStyle: "medium" });
const DATE = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "short" });
const DAY_OF_MONTH = new Intl.DateTimeFormat("en-GB", { day: "numeric", month: "short" });
const MOMENT = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "long" });
const PERIOD = new Intl.DateTimeFormat("en-GB", { dateStyle: "medium", timeStyle: "medium" });

// The browser's clock may be wrong, so ages are calculated from cluster time.
let clockOffset = 0;
export const now = () => Date.now() + clockOffset;
export function setClusterTime(time) {
  clockOffset = time - Date.now();
}

export const number = (n) => NUMBER.format(n);
export const rate = (n) => (n < 100 ? n.toFixed(1) : number(n));
export const count = (n, one, many = `${one}s`) => `${number(n)} ${Math.round(n) === 1 ? one : many}`;
export const clock = (time) => CLOCK.format(time);
export const date = (time) => DATE.format(time);
export const dayOfMonth = (time) => DAY_OF_MONTH.format(time);
export const exactDate = (time) => PERIOD.format(time);
export const zonedDate = (time) => MOMENT.format(time);
export const period = (from, to) => PERIOD.formatRange(from, to);
export const ago = (time) => (now() - time < 5 * SECOND ? "just now" : `${duration(now() - time)} ago`);
export const capitalize = (text) => text.charAt(0).toUpperCase() + text.slice(1);
export const sentence = (text) => capitalize(text) + (text.endsWith(".") ? "" : ".");

/** Converts the UTC times in a text of the server, except in quotes, to the local time that the forms take. */
export const withLocalTimes = (text) =>
  text.replace(/(?<!\w)'[^']*'|\b\d{4}-\d\d-\d\dT[\d:.]+Z/g, (time) =>
    time.startsWith("'") || Number.isNaN(Date.parse(time)) ? time : exactDate(Date.parse(time)),
  );

export function duration(time) {
  if (time < SECOND) return "< 1 s";
  if (time < 100 * SECOND) return `${number(time / SECOND)} s`;
  if (time < 90 * MINUTE) return `${number(time / MINUTE)} min`;
  if (time < 36 * HOUR) return `${number(time / HOUR)} h`;
  return `${number(time / DAY)} days`;
}

/** Works like duration(), but is precise for short times. */
export function fineDuration(time) {
  if (time < SECOND) return `${number(time)} ms`;
  return time < 10 * SECOND ? `${rate(time / SECOND)} s` : duration(time);
}

export function size(bytes) {
  if (bytes < 1024) return count(bytes, "byte");
  const power = Math.min(4, Math.floor(Math.log2(bytes) / 10));
  return `${rate(bytes / 1024 ** power)} ${SIZE_UNITS[power - 1]}`;
}

/** Works like size(), but does not round. */
export function exactSize(bytes) {
  const power = [4, 3, 2, 1].find((exponent) => bytes > 0 && bytes % 1024 ** exponent === 0);
  return power ? `${number(bytes / 1024 ** power)} ${SIZE_UNITS[power - 1]}` : count(bytes, "byte");
}

/** Returns the name that selects a topic where a queue is also possible. */
export const topicName = (name) => `topics/${name}`;

/** Splits a name or pattern into "queues", "topics" or undefined, and the rest after the slash. */
export const splitName = (name) => /^(?:(queues|topics)\/)?(.*)$/s.exec(name).slice(1);

/** Splits a stored name or a pattern into its virtual host, which is "/" for the default host, and the rest. */
export function splitHost(name) {
  const [, host, rest] = /^(?:([^~]*)~)?(.*)$/s.exec(splitName(name)[1]);
  return [host || "/", rest];
}

/** Returns true if the stored name is that of a bin of the trash. */
export const isBin = (name) => splitHost(name)[1].startsWith("_amqp.trash.");

/** Returns the parts of a route that identify a queue, bin or topic, such as ["topic", "news"] for "topics/news". */
export function targetParts(name) {
  const [scope, plain] = splitName(name);
  return [scope === "topics" ? "topic" : isBin(name) ? "bin" : "queue", plain];
}

/** Returns the URL fragment of a screen. For example, route("queue", "emails") returns "#/queue/emails". */
export const route = (...parts) => `#/${parts.map(encodeURIComponent).join("/")}`;

/** Returns the text of one part of a route. A part that route() cannot have made is returned as it is. */
export function decoded(part) {
  try {
    return decodeURIComponent(part);
  } catch {
    return part;
  }
}
