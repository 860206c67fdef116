// An AMQP client for the tests: rhea, with promises. What is awaited fails with the error that ended its link or connection.
import net from "node:net";
import tls from "node:tls";
import rhea from "rhea";
import { REPLY_MS } from "./lib.mjs";

const TLS_HEADER = Buffer.from("AMQP\x02\x01\0\0");

// rhea's values do not tell all types apart, so a message keeps the bytes that it came in.
const { decode } = rhea.message;
rhea.message.decode = (bytes) => Object.assign(decode(bytes), { bytes });

const errorOf = (error) => new Error(error?.condition ? `${error.condition}: ${error.description}` : `ended: ${error?.message ?? "without an error"}`);

/** The handshake follows an exchange of protocol headers. Gives the socket for it. */
export function askForTls(url) {
  return new Promise((done, fail) => {
    const socket = net.connect(new URL(url).port, "127.0.0.1").on("error", fail).on("close", () => fail(new Error("no header came")));
    socket.once("data", (header) => (header.equals(TLS_HEADER) ? done(socket) : fail(new Error(`the header ${header.toString("hex")} came`))));
    socket.write(TLS_HEADER);
  });
}

/** What connections and links have in common. */
class Endpoint {
  #waiting = new Set();

  /** Until the condition gives something true, at a call of wake(). */
  when(what, condition) {
    return new Promise((done, fail) => {
      const finish = (how, value) => { clearTimeout(timer); this.#waiting.delete(look); how(value); };
      const timer = setTimeout(() => finish(fail, new Error(`no ${what} within ${REPLY_MS} ms`)), REPLY_MS);
      const look = () => {
        const value = condition();
        if (value || this.error) finish(value ? done : fail, value || this.error);
      };
      this.#waiting.add(look);
      look();
    });
  }

  wake() {
    for (const look of this.#waiting) look();
  }

  end(error) {
    this.error ??= errorOf(error);
    this.wake();
  }

  /** "condition: description" */
  ended() {
    return this.when("end", () => this.error?.message);
  }

  /** With the answer, all outcomes before it are committed. */
  close() {
    this.rhea.close();
    return this.ended();
  }
}

export class Connection extends Endpoint {
  #links = [];

  /** options: rhea's, and key: an access key for PLAIN; tls: those of tls.connect(), for EXTERNAL if there is no key. */
  static async open(url, { key, tls: secure, ...options } = {}) {
    const c = new Connection();
    const address = { host: "127.0.0.1", port: Number(new URL(url).port), servername: "localhost", ...secure };
    const connect = (_port, _host, _options, done) => (c.socket = (secure ? tls : net).connect(address, done).on("session", (ticket) => { c.ticket = ticket; }));
    if (secure && !key) (options.sasl_mechanisms = rhea.sasl.client_mechanisms()).enable_external();
    c.rhea = rhea.create_container().connect({ reconnect: false, tcp_no_delay: true, username: key?.id, password: key?.secret, connection_details: () => ({ connect }), ...options });
    c.rhea.on("connection_open", () => c.wake());
    for (const event of ["connection_error", "connection_close", "disconnected"]) c.rhea.on(event, ({ error }) => c.end(c.rhea.error ?? error));
    await c.when("open", () => c.rhea.is_open());
    return c;
  }

  /** Without a word to the server. */
  end(error) {
    super.end(error);
    for (const link of this.#links) link.end(error);
    this.rhea.abort_socket(this.socket);
    this.socket.on("error", () => {});
  }

  sender(queue, prefix = "queues") {
    return this.#attach(new Sender(), this.rhea.open_sender(`${prefix}/${queue}`), "sender", "target");
  }

  /** It has no credit unless the options, which are rhea's, give it some. */
  receiver(queue, options) {
    const link = new Receiver();
    const receiver = this.rhea.open_receiver({ source: `queues/${queue}`, credit_window: 0, autoaccept: false, ...options });
    receiver.on("message", ({ message, delivery }) => link.messages.push(Object.assign(message, { delivery })));
    return this.#attach(link, receiver, "receiver", "source");
  }

  #attach(link, endpoint, role, terminus) {
    link.rhea = endpoint;
    this.#links.push(link);
    for (const event of [`${role}_open`, "message", "settled", "receiver_drained"]) endpoint.on(event, () => link.wake());
    endpoint.on(`${role}_close`, () => link.end(endpoint.error));
    if (this.error) link.end(this.error);
    return link.when("attach", () => endpoint.remote.attach?.[terminus]?.address && link);
  }
}

class Sender extends Endpoint {
  /** Until it is accepted. message: rhea's, or its encoding. */
  async send(message) {
    const delivery = this.rhea.send(Buffer.isBuffer(message) ? message : rhea.message.encode(message), undefined, 0);
    await this.when("outcome", () => delivery.remote_settled);
    if (delivery.remote_state?.constructor.composite_type !== "accepted") throw errorOf(delivery.remote_state?.error);
  }
}

class Receiver extends Endpoint {
  messages = [];

  /** The next message, with its delivery. */
  receive() {
    if (this.messages.length + this.rhea.credit === 0) this.rhea.add_credit(1);
    return this.when("message", () => this.messages.shift());
  }

  /** All that the queue has for it now, up to a hundred. */
  async drain() {
    this.rhea.add_credit(100);
    this.rhea.drain_credit();
    await this.when("end of the drain", () => this.rhea.credit === 0);
    this.rhea.drain = false;
    return this.messages.splice(0);
  }

  /** Gives an outcome without settling, and waits for the server to. True: it did so with an outcome. */
  async settle({ delivery }, outcome = "accepted", fields = {}) {
    delivery.update(false, rhea.message[outcome](fields).described());
    await this.when("settlement", () => delivery.remote_settled);
    delivery.update(true);
    return Boolean(delivery.remote_state);
  }
}
