// The public API, which index.d.ts documents.
import { readFile } from "node:fs/promises";
import { Consumer } from "./consumer.js";
import { Code, HoldfastError, check } from "./errors.js";
import { Reconnector, after } from "./connection.js";
import { Publisher } from "./publisher.js";

export { reject } from "./consumer.js";
export { Code, HoldfastError };

const DEFAULTS = {
  connectTimeout: 15,
  outageTimeout: Infinity,
  closeTimeout: 30,
  maxPending: 1000,
  heartbeat: 2,
};

export async function connect(addresses, given = {}) {
  const options = await readOptions(addresses, given).catch((error) => {
    throw new HoldfastError(Code.INVALID, error.reason ?? error.message);
  });
  const error = await new Reconnector({ ...options, outageTimeout: options.connectTimeout }).done;
  if (error) throw error;
  return new Queue(options);
}

async function readOptions(addresses, given) {
  const urls = String(addresses).split(/\s*,\s*/);
  for (const url of urls) check(/^wss:\/\/[^#]+$/.test(url) && new URL(url), `"${url}" is not a wss:// address`);
  const ca = typeof given.ca === "string" ? await readFile(given.ca) : given.ca;
  const options = { urls, ca, logins: await readLogins(given.login), listener: given.listener, ...DEFAULTS };
  for (const name in DEFAULTS) {
    options[name] = given[name] ?? DEFAULTS[name];
    check(options[name] > 0, `${name} must be greater than 0`);
  }
  return options;
}

/** Returns the login request for each role that has credentials. */
async function readLogins(login) {
  if (typeof login === "string") {
    const text = await readFile(login, "utf8");
    try {
      login = JSON.parse(text);
    } catch {
      throw new Error(`${login} is not valid JSON`); // the parser's error message could quote a password
    }
  }
  const logins = {};
  for (const role of ["publisher", "subscriber"]) {
    const { username, password } = login?.logins?.[role] ?? login?.[role] ?? login ?? {};
    if (username) logins[role] = { username, password, role, queuetype: "distribute" };
  }
  check(Object.keys(logins).length > 0, "login must contain a username for a publisher or a subscriber");
  return logins;
}

class Queue {
  #options;
  #publisher;
  #consumers = new Set();
  #closing;
  #acceptsPublishes = true;

  constructor(options) {
    this.#options = options;
    this.#publisher = new Publisher(options);
  }

  async publish(body, options) {
    if (!this.#acceptsPublishes) throw new HoldfastError(Code.CLOSED, "the queue is closed");
    check(this.#options.logins.publisher, "login has no publisher credentials");
    return this.#publisher.publish(body, options);
  }

  ready() {
    return this.#publisher.ready();
  }

  async consume({ capacity = 1, retryDelay = 1, signal = undefined }, handler) {
    if (this.#closing) throw new HoldfastError(Code.CLOSED, "the queue is closed");
    check(this.#options.logins.subscriber, "login has no subscriber credentials");
    check(typeof handler === "function", "consume requires options and a handler function");
    check(
      Number.isInteger(retryDelay) && retryDelay >= 0,
      "retryDelay must be a non-negative integer number of seconds",
    );
    if (signal?.aborted) return;
    const consumer = new Consumer({ ...this.#options, capacity, retryDelay, handler });
    const stop = () => consumer.stop();
    signal?.addEventListener("abort", stop);
    this.#consumers.add(consumer);
    const error = await consumer.done;
    this.#consumers.delete(consumer);
    signal?.removeEventListener("abort", stop);
    if (error && !this.#closing) throw error; // during a close, close() reports the error
  }

  close() {
    return (this.#closing ??= this.#close());
  }

  async #close() {
    let timer;
    const late = new Promise((resolve) => (timer = after(this.#options.closeTimeout, resolve))).then(
      () => new HoldfastError(Code.TIMEOUT, "close timed out before all messages were confirmed"),
    );
    // Stop the consumers first, because their handlers may still publish.
    for (const consumer of this.#consumers) consumer.stop();
    const errors = await Promise.all([...this.#consumers].map((consumer) => consumer.done));
    this.#acceptsPublishes = false;
    errors.push(await Promise.race([this.#publisher.flush(), late]));
    clearTimeout(timer);
    await this.#publisher.stop();
    if (errors.some(Boolean)) throw errors.find(Boolean);
  }
}
