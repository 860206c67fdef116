// Lists and searches the messages in one state of a queue. find-screen.js searches all queues.
//
// A place is { queue, state, filter }, which are the fields of such a request.
import { may, runCommand } from "./api.js";
import { h } from "./dom.js";
import { route, size } from "./format.js";

export const STATE_LABELS = {
  waiting: "Waiting",
  in_flight: "In flight",
  retrying: "Retrying",
  delayed: "Delayed",
  dead: "Dead",
};

const MAX_REQUESTS = 200; // Each examines up to 5,000 messages.
const MAX_REQUESTS_WITH_RESULT = 40;

export const mayRead = (queue) => may(queue, "inspect", "manage");

/** Returns the name of a queue's dead-letter-queue, or "". queue is a reply of "queue inspect". */
export const sharedQueueOf = ({ settings }) => settings.find(({ name }) => name === "dead-letter-queue")?.value ?? "";

/** Returns the filter for the messages that have failed in a queue, among those that its exchange has forwarded. */
export const failuresOf = (origin) => `origin=${origin},reason=nack,reason=attempts`;

/** Returns the places of a queue's messages in one state. queue is a reply of "queue inspect". */
export function placesOf(queue, state) {
  const own = { queue: queue.queue, state };
  const holder = queue.dead_letters_in?.[0].queue;
  if (state !== "dead" || !holder || !mayRead(holder)) return [own];
  const forwarded = { queue: holder, state: "waiting", filter: failuresOf(queue.queue) };
  return queue.dead > 0 ? [own, forwarded] : [forwarded];
}

/** Returns a function for searchPlaces() that limits the number of requests, to fewer once there is a result. */
export function requestLimit() {
  let requests = 0;
  return (messages) => ++requests < (messages.length > 0 ? MAX_REQUESTS_WITH_RESULT : MAX_REQUESTS);
}

/**
 * Returns up to `count` messages of the places as { messages, scanned, next }. If the search is incomplete, `next` is
 * the `start` that continues it. The search sends another request only if mayContinue(messages) returns true.
 */
export async function searchPlaces(places, { match, count, start = { place: 0 }, mayContinue }) {
  const messages = [];
  let scanned = 0;
  let next = start;
  while (next.place < places.length) {
    const request = { ...places[next.place], match: match || undefined, after: next.after };
    const reply = await runCommand("msg/search", { ...request, count: count - messages.length });
    messages.push(...reply.messages);
    scanned += reply.scanned;
    next = reply.next ? { place: next.place, after: reply.next } : { place: next.place + 1 };
    if (messages.length === count || !mayContinue(messages)) break;
  }
  return { messages, scanned, next: next.place < places.length ? next : undefined };
}

/** Returns the link to a message of a search, with its name and the start of its body. A job id is always shown. */
export function preview({ id, queue, name, job, key, publisher_id, body, encoding, body_bytes }, showsId = false) {
  const text = encoding === "text" ? body.trim() || "(blank)" : `(binary, ${size(body_bytes)})`;
  const labels = [name, job && `Job ${job}`, showsId && publisher_id && publisher_id !== key && `Id ${publisher_id}`];
  const badges = labels.map((label) => label && [h("span.badge", label), " "]);
  return h("a.row", { href: route("message", id, queue) }, badges, text);
}
