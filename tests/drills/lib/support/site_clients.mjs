// The clients of the site drill: the library, the SQS SDK and an AMQP client. They are configured once, with one access
// key. Forwarders stand in for their DNS name, so a change of `ids` affects only new connections.
import { once } from "node:events";
import { cpSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import net from "node:net";
import { join } from "node:path";
import { root, sleep, until } from "../../../e2e/lib/harness.mjs";

const require = createRequire(join(root, "tests/e2e/"));
const { SQS } = require("@aws-sdk/client-sqs");
const rhea = require("rhea");

export const WAIT_MS = 120000;
const PADDING = "x".repeat(200);

export class Clients {
  /** The time of each confirmation, by the label of its message. */
  confirmed = new Map();
  #publishers = [];
  #connections = new Map(); // From a forwarded socket to the id of its node.
  #closers = [];
  #turn = 0;
  #longestMs = 0;
  #isPaused = false;
  #isClosed = false;

  /** Connects the library. The name leads to the nodes in `ids`. */
  static async open(sites, ids) {
    const c = Object.assign(new Clients(), { sites, ids, key: sites.cluster.info.access_key });
    cpSync(join(root, "src/client/js"), sites.path("library"), { recursive: true });
    symlinkSync(join(root, "tests/e2e/node_modules"), sites.path("node_modules"));
    const { connect } = await import(sites.path("library/index.js"));
    c.library = await connect({
      urls: `wss://localhost:${await c.#forward("url")}`,
      accessKey: c.key,
      ca: sites.cluster.ca,
      publishTimeoutSecs: Infinity,
      logger: { info() {}, warn() {}, error() {} },
    });
    c.#closers.push(() => c.library.close().catch(() => {}));
    return c;
  }

  async #forward(listener) {
    const server = net.createServer({ noDelay: true }, (socket) => {
      const id = this.ids[this.#turn++ % this.ids.length];
      const node = net.connect({ host: "127.0.0.1", port: this.sites.url(id, listener).port, noDelay: true });
      socket.on("error", () => node.destroy()).pipe(node);
      node.on("error", () => socket.destroy()).pipe(socket);
      socket.on("close", () => node.destroy());
      node.on("close", () => this.#connections.delete(node));
      this.#connections.set(node, id);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    this.#closers.push(() => server.close());
    return server.address().port;
  }

  connectedTo = () => [...this.#connections.values()];

  async #sqsSender(queue) {
    const sqs = new SQS({
      region: "us-east-1",
      endpoint: `http://127.0.0.1:${await this.#forward("sqs")}`,
      credentials: { accessKeyId: this.key.id, secretAccessKey: this.key.secret },
      maxAttempts: 1,
      useQueueUrlAsEndpoint: false,
    });
    const { QueueUrl } = await sqs.getQueueUrl({ QueueName: queue });
    return (MessageBody) => sqs.sendMessage({ QueueUrl, MessageBody });
  }

  async #amqpSender(queue) {
    const connection = rhea.create_container().connect({
      host: "127.0.0.1",
      port: await this.#forward("amqp_login"),
      username: this.key.id,
      password: this.key.secret,
      max_reconnect_delay: 200,
    });
    const sender = connection.open_sender(`queues/${queue}`);
    let settle = () => {};
    for (const event of ["accepted", "rejected", "disconnected", "error", "connection_error", "sender_error"])
      connection.on(event, () => settle(event));
    this.#closers.push(() => connection.set_reconnect(false));
    return async (body) => {
      await until(() => this.#isClosed || (connection.is_open() && sender.sendable()), WAIT_MS, 10);
      sender.send({ body, durable: true });
      const outcome = await new Promise((done) => (settle = done));
      if (outcome !== "accepted") throw new Error(outcome);
    };
  }

  /** Starts one publisher for each protocol. Each repeats a message until it is confirmed. */
  async startLoad(queue) {
    const senders = {
      library: (body) => this.library.queue(queue).publish(body),
      sqs: await this.#sqsSender(queue),
      amqp: await this.#amqpSender(queue),
    };
    for (const [name, send] of Object.entries(senders)) {
      const publisher = { count: 0, isBusy: false };
      this.#publishers.push(publisher);
      this.#publish(name, send, publisher).catch((error) => this.#isClosed || console.log(error));
    }
    await this.progress();
  }

  async #publish(name, send, publisher) {
    for (; !this.#isClosed; await sleep(10)) {
      if (this.#isPaused) continue;
      const [label, began] = [`${name}-${publisher.count}`, Date.now()];
      publisher.isBusy = true;
      await until(async () => this.#isClosed || (await send(`${label} ${PADDING}`), true), WAIT_MS, 20);
      this.confirmed.set(label, Date.now());
      this.#longestMs = Math.max(this.#longestMs, Date.now() - began);
      Object.assign(publisher, { count: publisher.count + 1, isBusy: false });
    }
  }

  /** Waits until each publisher has some more confirmations. */
  progress(more = 10) {
    const before = this.#publishers.map(({ count }) => count);
    return until(() => this.#publishers.every(({ count }, i) => count >= before[i] + more), WAIT_MS);
  }

  /** Returns the longest time that a message has taken since the previous call. */
  takeLongestPause() {
    const ms = this.#longestMs;
    this.#longestMs = 0;
    return ms;
  }

  async whilePaused(action) {
    this.#isPaused = true;
    await until(() => this.#publishers.every(({ isBusy }) => !isBusy), WAIT_MS);
    await action();
    this.#isPaused = false;
  }

  /** Passes the label of each message to take() until the queue is empty. */
  async drain(queue, take) {
    const consumer = await this.library
      .queue(queue)
      .consume((message) => take(message.text().split(" ")[0]), { concurrency: 64 });
    await until(async () => (await this.sites.json(this.ids[0], `queue show ${queue}`)).messages === 0, WAIT_MS);
    await consumer.stop();
  }

  close() {
    this.#isClosed = true;
    for (const close of this.#closers) close();
  }
}
