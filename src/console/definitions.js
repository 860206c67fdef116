// Saves the definition of a queue before its deletion, and creates the queue from it again. The requests are those of
// "holdfastctl definitions", which src/admin/commands/definitions/sections.c describes.
import { ApiError, runArguments, runCommand } from "./api.js";

/** @typedef {{ section: string, parent: string, name: string, definition: Record<string, any>, planned?: object }} Item */
/** @typedef {{ queue: Item, others: Item[], isPaused: boolean, pausedTopics: string[], users: string[] }} SavedQueue */

/**
 * Returns the items of a section. With `first` and `last`, it reads only the pages that have this range of names.
 *
 * @param {string} section
 * @param {string} [first]
 * @param {string} [last]
 * @returns {Promise<Item[]>}
 */
async function readSection(section, first, last = first) {
  /** @type {Item[]} */
  const items = [];
  let after = first && `${first},0`; // The position before the first row of that name. See src/admin/page.c.
  do {
    const { rows, next } = await runArguments("definitions", "page", section, ...(after ? [`--after=${after}`] : []));
    items.push(
      ...rows.map((/** @type {Item} */ { parent, name, definition }) => ({ section, parent, name, definition })),
    );
    after = next;
  } while (after && !(last && items.some(({ name }) => name > last)));
  return items;
}

/**
 * Returns the queue with its subscriptions and bindings, or null if definitions omit it, as they do a temporary queue.
 *
 * @param {string} name
 * @returns {Promise<SavedQueue | null>}
 */
export async function saveQueue(name) {
  const dlqName = `${name}.dlq`;
  const [{ paused, bindings: links = [] }, queues, subscriptions, bindings] = await Promise.all([
    runCommand("queue/inspect", { name }),
    readSection("queues"),
    readSection("subscriptions", name),
    readSection("bindings"),
  ]);
  const queue = queues.find((item) => item.name === name);
  if (!queue) return null;
  const dlq = queues.filter((item) => queue.definition.dedicated && item.name === dlqName);
  const others = [
    ...dlq.map((item) => ({ ...item, planned: { [name]: queue.definition } })),
    ...subscriptions.filter((item) => item.name === name),
    // The name of a binding is "SOURCE -> DESTINATION KEY".
    ...bindings.filter((item) => item.name.split(" ")[2] === name).map((item) => ({ ...item, name: "" })),
  ];
  const pausedTopics = /** @type {{ state: string, topic: string }[]} */ (links)
    .filter(({ state }) => state === "paused")
    .map(({ topic }) => topic);
  const users = queues
    .filter((item) => item.definition.settings?.["dead-letter-queue"] === name)
    .map((item) => item.name);
  return { queue, others, isPaused: paused, pausedTopics, users };
}

/** The saved queues that this page has begun to create again. */
const recreated = new WeakSet();

/** @type {(item: Item) => Promise<void>} */
async function define(item) {
  const { results } = await runArguments("definitions", "batch", JSON.stringify({ items: [item] }));
  if (results[0].failure) throw new ApiError(409, results[0].failure.error);
}

/** @type {(name: string, vhost?: string) => Promise<boolean>} */
export const queueExists = (name, vhost) =>
  runCommand("queue/show", { name, vhost }).then(
    () => true,
    (error) => (error.status === 404 ? false : Promise.reject(error)),
  );

/**
 * Creates the queue again with its bindings, and makes it the dead-letter queue of its users. A queue that a client has
 * declared meanwhile keeps its settings. Returns the errors of the other parts, because the messages can return without these.
 * Throws if the cluster does not answer, and can then be repeated.
 *
 * @param {SavedQueue} saved
 * @returns {Promise<string[]>}
 */
export async function recreateQueue(saved) {
  const { queue, others, isPaused, pausedTopics, users } = saved;
  const { name } = queue;
  /** @type {string[]} */
  const errors = [];
  /** @type {(error: ApiError) => unknown} */
  const collect = (error) => (error.isOutage ? Promise.reject(error) : errors.push(error.message));
  if (!(await queueExists(name))) {
    recreated.add(saved);
    await define(queue);
  } else if (!recreated.has(saved)) errors.push("It was declared again, so check its settings.");
  if (isPaused) await runCommand("queue/pause", { name });
  for (const item of others) await define(item).catch(collect);
  for (const topic of pausedTopics) await runCommand("subscription/pause", { name, topic }).catch(collect);
  for (const user of users)
    await runCommand("queue/set", { name: user, settings: { "dead-letter-queue": name } }).catch(collect);
  return errors;
}
