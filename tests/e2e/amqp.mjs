// An AMQP test client that wraps rhea in promises. A pending promise is rejected with the error that ended its link or
// connection.
import net from "node:net";
import tls from "node:tls";
import rhea from "rhea";
import { REPLY_MS } from "./lib.mjs";

const TLS_HEADER = Buffer.from("AMQP\x02\x01\0\0");

// rhea's decoded values do not distinguish all AMQP types, so each message also stores its raw bytes.
const { decode } = rhea.message;
rhea.message.decode = (bytes) => Object.assign(decode(bytes), { bytes });

const errorOf = (error) => new Error(error?.condition ? `${error.condition}: ${error.description}` : `ended: ${error?.message ?? "without an error"}`);

/** Exchanges the AMQP TLS protocol headers and returns the socket, which is then ready for the TLS handshake. */
export function askForTls(url) {
  return new Promise((done, fail) => {
    const socket = net.connect(new URL(url).port, "127.0.0.1").on("error", fail).on("close", () => fail(new Error("the server sent no protocol header")));
    socket.once("data", (header) => (header.equals(TLS_HEADER) ? done(socket) : fail(new Error(`unexpected protocol header ${header.toString("hex")}`))));
    socket.write(TLS_HEADER);
  });
}

/** The base class of connections and links. */
class Endpoint {
  #waiting = new Set();

  /** Waits until the condition returns a true value. The condition is evaluated at each call of wake(). */
  when(what, condition) {
    return new Promise((done, fail) => {
      const finish = (how, value) => { clearTimeout(timer); this.#waiting.delete(check); how(value); };
      const timer = setTimeout(() => finish(fail, new Error(`no ${what} within ${REPLY_MS} ms`)), REPLY_MS);
      const check = () => {
        const value = condition();
        if (value || this.error) finish(value ? done : fail, value || this.error);
      };
      this.#waiting.add(check);
      check();
    });
  }

  wake() {
    for (const check of this.#waiting) check();
  }

  end(error) {
    this.error ??= errorOf(error);
    this.wake();
  }

  /** Waits until the endpoint ends, and returns its error as "condition: description". */
  ended() {
    return this.when("end", () => this.error?.message);
  }

  /** Closes the endpoint. When the server has replied, all earlier outcomes are committed. */
  close() {
    this.rhea.close();
    return this.ended();
  }
}

export class Connection extends Endpoint {
  #links = [];

  /** Opens a connection. `key` is an access key for SASL PLAIN. `tls` has the options of tls.connect(), and selects SASL
   * EXTERNAL if there is no key. All other options are passed to rhea. */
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

  /** Aborts the connection without sending a close frame. */
  end(error) {
    super.end(error);
    for (const link of this.#links) link.end(error);
    this.rhea.abort_socket(this.socket);
    this.socket.on("error", () => {});
  }

  sender(queue, prefix = "queues") {
    return this.#attach(new Sender(), this.rhea.open_sender(`${prefix}/${queue}`), "sender", "target");
  }

  /** Attaches a sender to a target, which is an address or has rhea's fields of a terminus. */
  senderTo(target) {
    return this.#attach(new Sender(), this.rhea.open_sender({ target }), "sender", "target");
  }

  /** Attaches a receiver. It has no credit unless the rhea options grant some. */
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
  /** Sends a rhea message or its encoded bytes, and waits until the server accepts it. */
  async send(message) {
    const delivery = this.rhea.send(Buffer.isBuffer(message) ? message : rhea.message.encode(message), undefined, 0);
    await this.when("outcome", () => delivery.remote_settled);
    if (delivery.remote_state?.constructor.composite_type !== "accepted") throw errorOf(delivery.remote_state?.error);
  }
}

class Receiver extends Endpoint {
  messages = [];

  /** Returns the next message, with its `delivery` field set. */
  receive() {
    if (this.messages.length + this.rhea.credit === 0) this.rhea.add_credit(1);
    return this.when("message", () => this.messages.shift());
  }

  /** Returns all messages that are available now, up to 100. */
  async drain() {
    this.rhea.add_credit(100);
    this.rhea.drain_credit();
    await this.when("end of the drain", () => this.rhea.credit === 0);
    this.rhea.drain = false;
    return this.messages.splice(0);
  }

  /** Sends an unsettled outcome and waits until the server settles. Returns true if the server included an outcome. */
  async settle({ delivery }, outcome = "accepted", fields = {}) {
    delivery.update(false, rhea.message[outcome](fields).described());
    await this.when("settlement", () => delivery.remote_settled);
    delivery.update(true);
    return Boolean(delivery.remote_state);
  }
}
