// An access key of the pressure test, with its queues and a client for each protocol.
import rhea from "rhea";
import { connect, openChannel, publish } from "../../amqp091/support.mjs";
import { Connection } from "../../lib/amqp.mjs";
import { Client } from "../../lib/harness.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../../lib/sqs_smq.mjs";

const CONNECTIONS_MAX = 100;
const BLOCKED_MS_MAX = 1000;
const SELECTOR_FILTER = 0x468c00000004;

/**
 * The clients report a rejection, a timeout or a lost connection with a plain Error, and amqplib has its own error for a
 * closed channel. Any other error is a bug or a Failure.
 */
export const isClientError = (error) => error.constructor === Error || error.name === "IllegalOperationError";

/** Returns the result of the promise, or undefined after a client's error. */
export const attempt = (promise) =>
  promise.catch((error) => {
    if (!isClientError(error)) throw error;
  });

/** Returns the filter set of an AMQP source. */
export const selector = (text) => ({ selector: rhea.types.wrap_described(text, SELECTOR_FILTER) });

/** Attaches an AMQP receiver that calls handle(delivery, receiver) for each message, and keeps no bodies. */
export async function receive(connection, source, credit, handle = () => {}) {
  const link = await connection.receiver("", { source });
  link.rhea.on("message", () => handle(link.messages.pop().delivery, link.rhea));
  link.rhea.add_credit(credit);
  return link;
}

/** Each request goes to a random node, and throws if it is rejected. */
export class Tenant {
  /** The requests that end the long SQS leases that the tenant may hold. */
  leases = [];
  #closers = [];

  /** The key may use the names that begin with its id. */
  constructor(test, key, random) {
    Object.assign(this, { test, key, random, name: key.id });
  }

  #node() {
    return this.random.pick(this.test.nodes.running()) ?? this.test.nodes.all[0];
  }

  #body({ status, text }) {
    if (status < 200 || status >= 300) throw Object.assign(new Error(`${status} ${text.slice(0, 300)}`), { status });
    return text;
  }

  async #http(request) {
    return this.#body(await HttpConnection.once(this.#node().sqs, request));
  }

  async admin(command, fields) {
    return JSON.parse(
      this.#body(
        await this.test.admin.request(this.#node(), this.key, "POST", `/v1/${command.replace(" ", "/")}`, {
          body: JSON.stringify(fields),
        }),
      ),
    );
  }

  async sqs(action, queue, fields) {
    return JSON.parse((await this.#http(sqsRequest(this.key, action, { QueueUrl: queue, ...fields }))) || "{}");
  }

  /** Sends an SQS request several times on a connection that never reads. */
  async sqsUnread(action, queue, fields, count) {
    const connection = await HttpConnection.open(this.#node().sqs);
    this.#keep(() => connection.drop());
    connection.socket.pause();
    for (let i = 0; i < count; i++) connection.ask(sqsRequest(this.key, action, { QueueUrl: queue, ...fields }));
  }

  sns(Action, fields) {
    return this.#http(
      sqsRequest(this.key, undefined, new URLSearchParams({ Action, ...fields }).toString(), { service: "sns" }),
    );
  }

  smq(method, path, body) {
    return this.#http(smqRequest(this.key, method, path, body));
  }

  /** Returns an AMQP connection, which stays open after the action. */
  async amqp() {
    const connection = await Connection.open(this.#node().amqp_login, { key: this.key, session_buffer_size: 1 << 16 });
    for (const event of ["error", "protocol_error", "session_error"])
      connection.rhea.on(event, (error) => connection.end(error));
    this.#keep(() => connection.error || connection.end());
    return connection;
  }

  /**
   * Returns an AMQP 0-9-1 channel, whose connection stays open after the action. Its send() publishes a persistent message
   * and waits for the confirm. It throws once the connection has been blocked for a while, and leaves the message pending.
   */
  async amqp091() {
    const connection = await connect(this.#node().amqp_login, { key: this.key });
    this.#keep(() => connection.connection.stream.destroy(new Error("the tenant has disconnected")));
    const channel = await openChannel(connection);
    let timer, error;
    const blocked = new Promise((done) => {
      connection.on("blocked", (reason) => {
        timer = setTimeout(() => done((error = new Error(`blocked: ${reason}`))), BLOCKED_MS_MAX);
      });
      connection.on("unblocked", () => clearTimeout(timer));
    });
    channel.send = async (exchange, key, body, options) => {
      if (
        error ||
        (await Promise.race([publish(channel, exchange, key, body, { persistent: true, ...options }), blocked]))
      )
        throw error;
    };
    return channel;
  }

  /** Returns a WebSocket client that has logged in, and stays connected after the action. */
  async webSocket(queue, role, fields) {
    const client = await Client.open(this.#node().url + queue, this.test.nodes.cluster.ca);
    this.#keep(() => client.drop());
    const reply = await client.ask({
      username: this.key.id,
      password: this.key.secret,
      role,
      queuetype: "distribute",
      ...fields,
    });
    if (reply.code) throw new Error(JSON.stringify(reply));
    return client;
  }

  #keep(close) {
    if (this.#closers.push(close) > CONNECTIONS_MAX) this.#closers.shift()();
  }

  disconnect() {
    for (const close of this.#closers.splice(0)) close();
  }
}
