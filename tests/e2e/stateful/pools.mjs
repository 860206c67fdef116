// The names, ids and credentials from which the stateful fuzzer builds its requests.
//
// The pools of names are small and fixed, so that requests meet each other: the object with a given name exists, was
// deleted or was never created, depending on the earlier steps. Ids and credentials are collected from replies and stay
// in their pools after they have become invalid. The pools are not a model of the server, and no check relies on them.

export const NAMES = {
  queue: ["demo", "q1", "q2", "q3.fifo"],
  topic: ["t1", "t2"],
  subscription: ["s1", "s2", "s3"],
  key: ["k1", "k2", "local"],
};

const DEAD_LETTER_QUEUES = NAMES.subscription.map((name) => `${name}.dlq`);
const KINDS = {
  ...NAMES,
  destination: [...NAMES.queue, ...NAMES.topic, ...NAMES.topic],
  source: [...NAMES.queue, ...NAMES.subscription, ...NAMES.queue, ...NAMES.subscription, ...DEAD_LETTER_QUEUES],
  any: [
    ...Object.values(NAMES).flat(),
    ...DEAD_LETTER_QUEUES,
    "missing",
    "missing.dlq",
    "q1.dlq",
    "n".repeat(116),
    "n".repeat(120),
  ],
};
const EXTREME_IDS = [
  "00000000-0000-0000-0000-000000000000",
  "01900000-0000-7000-8000-000000000000",
  "ffffffff-ffff-7fff-bfff-ffffffffffff",
];
const UUID = /\b[0-9a-f]{8}(?:-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/g;
const POOL_SIZE_MAX = 12;

export class Pools {
  /** `keys` maps an access key's id to the key. `logins` maps "QUEUE ROLE" to a username and a password. */
  credentials = { keys: {}, logins: {} };
  /** Maps the name of each queue setting to its default and the bounds of its range. */
  settings = new Map();
  #values = new Map();

  /** Adds a value to the pool with this name, and drops the oldest value if the pool is full. */
  add(pool, value) {
    this.#values.set(pool, [...this.all(pool).filter((other) => other !== value), value].slice(-POOL_SIZE_MAX));
  }

  all(pool) {
    return this.#values.get(pool) ?? [];
  }

  /** Returns a value of the pool, most often a recent one, or `fallback` if the pool is empty. */
  recent(random, pool, fallback) {
    return random.pick(this.all(pool).slice(random.chance(0.6) ? -2 : 0)) ?? fallback;
  }

  /** Returns a name that is usually of the given kind, which is a key of KINDS. */
  name(random, kind) {
    if (random.chance(random.extremeRate / 3)) return random.extremeText();
    return random.pick(KINDS[random.chance(0.88) && kind in KINDS ? kind : "any"]);
  }

  /** Returns a UUID that is usually from the given pool. */
  id(random, pool) {
    if (random.isExtreme()) return random.text(...EXTREME_IDS, ...this.all("uuid"));
    return this.recent(random, pool, EXTREME_IDS[1]);
  }

  /** Returns a receipt handle, task handle or as_of of the given pool, sometimes with one character changed. */
  handle(random, pool) {
    const handle = this.recent(random, pool, "none");
    if (!random.isExtreme()) return handle;
    const at = random.between(0, handle.length - 1);
    return random.text(handle.slice(0, at), handle.slice(0, at) + random.pick([..."0Af"]) + handle.slice(at + 1));
  }

  /** Collects the UUIDs in the text of a reply as ids of messages of the queue. */
  collectIds(queue, text) {
    for (const id of (text.match(UUID) ?? []).slice(-POOL_SIZE_MAX)) {
      this.add(`message ${queue}`, id);
      this.add("uuid", id);
    }
  }

  /** Collects the ids and credentials in a parsed reply to a request about the queue. */
  collect(queue, reply) {
    if (reply === null || typeof reply !== "object") return;
    const owner = reply.queue ?? queue;
    if (reply.id && reply.secret) this.credentials.keys[reply.id] = { id: reply.id, secret: reply.secret };
    if (reply.password)
      this.credentials.logins[`${owner} ${reply.role ?? reply.username.split("-").pop()}`] = {
        username: reply.username,
        password: reply.password,
      };
    for (const [field, value] of Object.entries(reply)) {
      if (field === "task" && typeof value === "string") this.add("task", value);
      else if (["session", "sessionid", "as_of"].includes(field)) this.add(`${field} ${owner}`, value);
      else if (typeof value === "string") this.collectIds(owner, value.slice(0, 2000));
      else this.collect(owner, value);
    }
  }

  /** Returns up to `max` queue settings with values. */
  someSettings(random, max = 3) {
    return Object.fromEntries(
      random.list(1, max, () => {
        const [name, { initial, min, max: limit, words }] = random.pick([...this.settings]);
        if (random.chance(0.2)) return [name, initial];
        if (words) return [name, random.text(...words)];
        return [name, limit === undefined ? this.name(random, "queue") : random.number(min, limit)];
      }),
    );
  }
}

// These generators are shared by all protocols, so that filters and deduplication sometimes match.
export const messageKey = (random) => random.text("a", "b", "c", "k".repeat(128));
export const messageKind = (random) => random.text("article", "photo", "k".repeat(64));
export const subject = (random) => random.text("news", "news/sport", "weather", "s".repeat(255));
export const dedupId = (random) => random.text(`d${random.between(0, 30)}`, "d".repeat(128));
