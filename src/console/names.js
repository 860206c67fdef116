// Shows the names that AMQP 0-9-1 clients use in place of stored names with a hash. Requests and addresses always have
// stored names. api.js learns the names in each reply before anything shows it, and dom.js replaces them in all text
// except code. A hash never changes its meaning, so a name is learnt only once.
import { SECOND, splitHost } from "./format.js";

const MAX_PER_REQUEST = 100; // NAMES_MAX in src/admin/commands/original_names.c
const MAX_PER_REPLY = 1000;
const ASK_AGAIN_AFTER = 10 * SECOND;
const IN_JSON = /(?<=")(?:topics\/)?[\w.~-]{1,223}-[0-9a-f]{32}(?=")/g;
/** A quoted command is matched too, because it must keep the stored name. */
const IN_TEXT = /'holdfastctl [^']+'|(?<![\w.-])[\w.-]{1,223}-[0-9a-f]{32}(?![\w-])/g;

/** @type {Map<string, string>} The original names, by the stored names without their virtual hosts. */
const originals = new Map();
/** @type {Map<string, number>} The times at which the unknown names were requested. */
const requested = new Map();

/** @type {(stored: string, original?: string) => void} */
export function rememberName(stored, original) {
  if (original?.trim() && original !== splitHost(stored)[1]) originals.set(splitHost(stored)[1], original);
}

/** @type {(stored: string) => string} Returns the name of a queue or topic within its virtual host. */
export const originalName = (stored) => originals.get(splitHost(stored)[1]) ?? splitHost(stored)[1];

/** @type {(text: string) => string} */
export const withOriginalNames = (text) =>
  originals.size === 0 ? text : text.replace(IN_TEXT, (stored) => originals.get(stored) ?? stored);

/**
 * Learns the hashed names in the text of a reply. lookUp() must run "queue names". If it fails, the names stay unknown.
 *
 * @param {string} json
 * @param {(names: string) => Promise<{ names: Record<string, string> }>} lookUp
 * @returns {Promise<void>}
 */
export async function learnNames(json, lookUp) {
  for (const [name, time] of requested) if (performance.now() - time > ASK_AGAIN_AFTER) requested.delete(name);
  const unknown = [...new Set(json.match(IN_JSON))]
    .filter((name) => !originals.has(splitHost(name)[1]) && !requested.has(name))
    .slice(0, MAX_PER_REPLY);
  while (unknown.length > 0) {
    const some = unknown.splice(0, MAX_PER_REQUEST);
    const reply = await lookUp(some.join(" ")).catch(() => null);
    for (const name of some) requested.set(name, performance.now());
    if (!reply) return;
    for (const [stored, original] of Object.entries(reply.names)) rememberName(stored, original);
  }
}
