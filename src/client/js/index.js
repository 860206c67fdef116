// The public API, which index.d.ts documents. A client owns one Publisher for each destination in use and one
// Consumer for each call of consume(). The handles for queues and topics have no state of their own.
"use strict";
const { after } = require("./connection.js");
const { Consumer, readConsumeOptions } = require("./consumer.js");
const { declare, runCommand } = require("./control.js");
const { Code, HoldfastError, Reject, Retry, Snooze, check } = require("./errors.js");
const jobs = require("./jobs.js");
const { addresses, encodeMessage } = require("./message.js");
const { readOptions } = require("./options.js");
const { Publisher, TimeLimit } = require("./publisher.js");

// With this many publishers, a new one replaces an idle one.
const MAX_IDLE_PUBLISHERS = 256;

const keyOf = ({ kind, name }) => `${kind}/${name}`; // A queue and a topic can have the same name.
const closedError = () => new HoldfastError(Code.CLOSED, "the client is closed");

let connectionsOf; // Gives connect() access to the private field of a Client.

async function connect(options = {}) {
  const client = new Client(options);
  await runCommand(connectionsOf(client).config);
  return client;
}

/** The publishers and consumers of a client. */
class Connections {
  #publishers = new Map();
  #consumers = new Set();
  #acceptsPublishes = true;
  #closing;
  #readConfig;
  #config;

  constructor(options) {
    this.#readConfig = readOptions(options);
  }

  /** The first successful use reads the environment. Throws an error with the code INVALID. */
  get config() {
    return (this.#config ??= {
      ...this.#readConfig(),
      onConnectionQuota: () => this.#closeIdleConnections(),
      // In a burst, no publisher is idle yet when the next one is created.
      onPublisherLogin: () => this.#closeIdlePublishers(MAX_IDLE_PUBLISHERS),
    });
  }

  checkOpen() {
    if (this.#closing) throw closedError();
  }

  checkAcceptsPublishes() {
    if (!this.#acceptsPublishes) throw closedError();
  }

  /** Returns a function that sends a command for this queue or topic. Handlers may use it in the grace period. */
  commandsFor({ kind, name }) {
    this.checkAcceptsPublishes();
    return (command) => runCommand(this.config, { ...command, [kind]: name });
  }

  publish(target, request, signal, limit) {
    this.checkAcceptsPublishes();
    const key = keyOf(target);
    if (!this.#publishers.has(key)) {
      this.#closeIdlePublishers(MAX_IDLE_PUBLISHERS - 1);
      this.#publishers.set(key, new Publisher(this.config, target, () => this.#closeIfIdle(key)));
    }
    return this.#publishers.get(key).publish(request, signal, limit);
  }

  ready(target, signal, limit) {
    return this.#publishers.get(keyOf(target))?.ready(signal, limit);
  }

  #closeIdleConnections() {
    this.#closeIdlePublishers(0);
    this.config.controlPool.closeIdle();
  }

  /** Closes idle publishers, oldest first, until the client has at most `max` publishers. */
  #closeIdlePublishers(max) {
    for (const key of this.#publishers.keys()) if (this.#publishers.size > max) this.#closeIfIdle(key);
  }

  #closeIfIdle(key) {
    const publisher = this.#publishers.get(key);
    if (!publisher.isIdle) return;
    this.#publishers.delete(key);
    publisher.stop();
  }

  /** Starts a consumer, and resolves with its public handle when it has logged in. */
  async consume(queue, options) {
    this.checkOpen();
    const consumer = new Consumer(this.config, queue, options);
    this.#consumers.add(consumer);
    consumer.ended.then(() => this.#consumers.delete(consumer));
    const loginError = await Promise.race([consumer.started, consumer.ended]);
    if (loginError) throw loginError;
    let stopped;
    return {
      done: consumer.ended.then((error) => {
        if (error && !consumer.isStopping) throw error; // During a stop, stop() or close() reports the error.
      }),
      stop() {
        consumer.stop();
        return (stopped ??= consumer.ended.then((error) => {
          if (error) throw error;
        }));
      },
    };
  }

  close() {
    return (this.#closing ??= this.#close());
  }

  async #close() {
    // The consumers stop first, because their handlers may still publish.
    const consumers = [...this.#consumers];
    for (const consumer of consumers) consumer.stop();
    await Promise.all(consumers.map((consumer) => consumer.drained));
    this.#acceptsPublishes = false;
    if (!this.#config) return; // The client was never used.
    const errors = await Promise.all([this.#closePublishers(), ...consumers.map((consumer) => consumer.ended)]);
    await this.config.controlPool.closeIdle(Infinity);
    if (errors.some(Boolean)) throw errors.find(Boolean);
  }

  /** Resolves with an error if a publish is still unconfirmed after closeTimeoutSecs. */
  async #closePublishers() {
    const publishers = [...this.#publishers.values()];
    let timer;
    const isLate = await new Promise((resolve) => {
      timer = after(this.config.closeTimeoutSecs, () => resolve(true));
      Promise.all(publishers.map((publisher) => publisher.flush())).then(() => resolve(false));
    });
    clearTimeout(timer);
    await Promise.all(publishers.map((publisher) => publisher.stop()));
    return isLate ? new HoldfastError(Code.TIMEOUT, "close timed out before all publishes were confirmed") : null;
  }
}

class Client {
  #connections;

  static {
    connectionsOf = (client) => client.#connections;
  }

  constructor(options = {}) {
    this.#connections = new Connections(options);
  }

  queue(name) {
    return new Queue(this.#connections, "queue", name);
  }

  topic(name) {
    return new Destination(this.#connections, "topic", name);
  }

  async declareQueue(name, settings = {}) {
    return this.#declare(this.queue(name), "queue", settings);
  }

  async declareTopic(name, settings = {}) {
    return this.#declare(this.topic(name), "topic", settings);
  }

  async declareSubscription(name, options = {}) {
    const { fields, settings } = splitSubscription("declareSubscription", options);
    return this.#declare(this.queue(name), "subscription", settings, fields);
  }

  async bind(queue, options = {}) {
    const { fields, settings } = splitSubscription("bind", options);
    check(Object.keys(settings).length === 0, `bind has no option ${Object.keys(settings)[0]}`);
    await this.#declare(this.queue(queue), "subscription", settings, { cmd: "subscription bind", ...fields });
  }

  async promote(queue, id) {
    this.#connections.checkOpen();
    await runCommand(this.#connections.config, { cmd: "msg promote", queue, id });
  }

  close() {
    return this.#connections.close();
  }

  async #declare(handle, kind, settings, fields) {
    this.#connections.checkOpen();
    await declare(this.#connections.config, kind, handle.name, settings, fields);
    return handle;
  }
}

/** A queue or topic as a destination for messages. */
class Destination {
  #connections;
  #target;

  constructor(connections, kind, name) {
    const isValid = typeof name === "string" && /[^.]/.test(name) && !/\p{Surrogate}/u.test(name);
    check(isValid, `"${name}" is not a valid name for a ${kind}`);
    this.#connections = connections;
    this.#target = { kind, name };
    addresses.set(this, kind === "topic" ? `topics/${name}` : name);
  }

  get name() {
    return this.#target.name;
  }

  publish(body, options) {
    // An await would keep the body in memory, beside its encoded copy, until the confirmation.
    return this.publishWithResult(body, options).then(({ id }) => id);
  }

  async publishWithResult(body, { timeoutSecs = undefined, ...options } = {}) {
    return this.#publish(body, options, this.#limitOf(timeoutSecs));
  }

  async publishMany(messages, { timeoutSecs = undefined, ...options } = {}) {
    const limit = this.#limitOf(timeoutSecs);
    const results = [];
    for (const message of messages) {
      await this.#connections.ready(this.#target, message?.signal ?? options.signal, limit);
      results.push(this.#publishOneOfMany(message, options, limit));
    }
    return Promise.all(results);
  }

  async ready() {
    this.#connections.checkAcceptsPublishes();
    await this.#connections.ready(this.#target);
  }

  async declareSchedule(name, body, options = {}) {
    return jobs.declareSchedule(this.#run, name, body, options);
  }

  async getSchedule(name) {
    return jobs.getSchedule(this.#run, name);
  }

  async pauseSchedule(name) {
    await this.#run({ cmd: "schedule pause", name });
  }

  async resumeSchedule(name) {
    await this.#run({ cmd: "schedule resume", name });
  }

  async deleteSchedule(name) {
    return jobs.deleteSchedule(this.#run, name);
  }

  get #run() {
    return this.#connections.commandsFor(this.#target);
  }

  #limitOf(timeoutSecs) {
    this.#connections.checkAcceptsPublishes();
    return new TimeLimit(timeoutSecs ?? this.#connections.config.publishTimeoutSecs);
  }

  #publish(body, { signal = undefined, ...options }, limit) {
    const request = encodeMessage(body, options, ["timeoutSecs"]);
    const send = (traced) => this.#connections.publish(this.#target, traced, signal, limit);
    return this.#connections.config.telemetry.send(this.name, request, send);
  }

  async #publishOneOfMany(message, common, limit) {
    try {
      check(message?.body !== undefined, "each message of publishMany must have the form { body, ...options }");
      const { body, ...options } = message;
      return await this.#publish(body, { ...common, ...options }, limit);
    } catch (error) {
      return { error };
    }
  }
}

class Queue extends Destination {
  #connections;

  constructor(connections, kind, name) {
    super(connections, kind, name);
    this.#connections = connections;
  }

  async consume(handler, options = {}) {
    return this.#connections.consume(this.name, readConsumeOptions(handler, options, false));
  }

  async consumeBatch(handler, options = {}) {
    return this.#connections.consume(this.name, readConsumeOptions(handler, options, true));
  }

  async getJob(jobId) {
    return jobs.getJob(this.#run, jobId);
  }

  async cancelJob(jobId, options = {}) {
    return jobs.cancelJob(this.#run, jobId, options);
  }

  async rescheduleJob(jobId, options = {}) {
    return jobs.rescheduleJob(this.#run, jobId, options);
  }

  get #run() {
    return this.#connections.commandsFor({ kind: "queue", name: this.name });
  }
}

/** Separates the options of a subscription into the fields of the admin command and the settings of the queue. */
function splitSubscription(method, { topic, kinds, prefix, from, policy, policyScope, form, ...settings }) {
  check(typeof topic === "string", `${method} requires the option topic, which is the name of a topic`);
  const text = typeof policy === "object" ? JSON.stringify(policy) : policy;
  const fields = {
    topic,
    kinds: kinds && String(kinds),
    prefix,
    from,
    policy: text,
    "policy-scope": policyScope,
    form,
  };
  return { fields, settings };
}

module.exports = { Client, Code, HoldfastError, Reject, Retry, Snooze, connect };
