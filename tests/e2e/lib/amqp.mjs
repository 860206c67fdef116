// An AMQP test client that wraps rhea in promises. A pending promise is rejected with the error that ended its link or
// connection.
import net from "node:net";
import tls from "node:tls";
import rhea from "rhea";
import terminus from "rhea/lib/terminus.js";
import { REPLY_MS } from "./harness.mjs";

const TLS_HEADER = Buffer.from("AMQP\x02\x01\0\0");
const AMQP_VALUE_DESCRIPTOR = Buffer.from([0x00, 0x53, 0x77]);

// rhea's decoded values do not distinguish all AMQP types, so each message also stores its raw bytes.
const { decode } = rhea.message;
rhea.message.decode = (bytes) => Object.assign(decode(bytes), { bytes });

// rhea has no support for transactions, and would print a warning for each of their described types.
const [COORDINATOR, DECLARE, DISCHARGE, DECLARED, TRANSACTIONAL_STATE] = [0x30, 0x31, 0x32, 0x33, 0x34];
const described = (code, ...fields) => rhea.types.wrap_described(fields, code);
const { unwrap_outcome: unwrapOutcome } = rhea.message;
const { unwrap: unwrapTerminus } = terminus;
rhea.message.unwrap_outcome = (state) => {
  if (state?.descriptor?.value === DECLARED) return { txnId: state.value[0].value };
  return unwrapOutcome(state?.descriptor?.value === TRANSACTIONAL_STATE ? state.value[1] : state);
};
terminus.unwrap = (field) => (field?.descriptor?.value === COORDINATOR ? null : unwrapTerminus(field));

const errorOf = (error) =>
  new Error(
    error?.condition ? `${error.condition}: ${error.description}` : `ended: ${error?.message ?? "without an error"}`,
  );

/** Exchanges the AMQP TLS protocol headers and returns the socket, which is then ready for the TLS handshake. */
export function askForTls(url) {
  return new Promise((done, fail) => {
    const socket = net
      .connect(new URL(url).port, "127.0.0.1")
      .on("error", fail)
      .on("close", () => fail(new Error("the server sent no protocol header")));
    socket.once("data", (header) =>
      header.equals(TLS_HEADER)
        ? done(socket)
        : fail(new Error(`unexpected protocol header ${header.toString("hex")}`)),
    );
    socket.write(TLS_HEADER);
  });
}

/** The base class of connections and links. */
class Endpoint {
  #waiting = new Set();

  /** Waits until the condition returns a true value. The condition is evaluated at each call of wake(). */
  when(what, condition) {
    return new Promise((done, fail) => {
      const finish = (how, value) => {
        clearTimeout(timer);
        this.#waiting.delete(check);
        how(value);
      };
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
    const connect = (_port, _host, _options, done) =>
      (c.socket = (secure ? tls : net).connect(address, done).on("session", (ticket) => {
        c.ticket = ticket;
      }));
    if (secure && !key) (options.sasl_mechanisms = rhea.sasl.client_mechanisms()).enable_external();
    c.rhea = rhea.create_container().connect({
      reconnect: false,
      tcp_no_delay: true,
      username: key?.id,
      password: key?.secret,
      connection_details: () => ({ connect }),
      ...options,
    });
    c.rhea.on("connection_open", () => c.wake());
    for (const event of ["connection_error", "connection_close", "disconnected"])
      c.rhea.on(event, ({ error }) => c.end(c.rhea.error ?? error));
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
  senderTo(target, options) {
    return this.#attach(new Sender(), this.rhea.open_sender({ target, ...options }), "sender", "target");
  }

  /** Attaches a sender to the anonymous relay. */
  relay(options) {
    const sender = this.rhea.open_sender({ target: {}, ...options });
    return this.#attach(new Sender(), sender, "sender", "target", () => sender.credit > 0);
  }

  /** Attaches a link to the transaction coordinator. */
  coordinator() {
    const sender = this.rhea.open_sender({ target: {} });
    sender.local.attach.target = described(COORDINATOR);
    return this.#attach(new Coordinator(), sender, "sender", "target", () => sender.credit > 0);
  }

  /** Attaches a receiver. It has no credit unless the rhea options grant some. */
  receiver(queue, options) {
    const link = new Receiver();
    const receiver = this.rhea.open_receiver({
      source: `queues/${queue}`,
      credit_window: 0,
      autoaccept: false,
      ...options,
    });
    receiver.on("message", ({ message, delivery }) => link.messages.push(Object.assign(message, { delivery })));
    return this.#attach(link, receiver, "receiver", "source");
  }

  #attach(link, endpoint, role, end, isReady = () => endpoint.remote.attach?.[end]?.address) {
    link.rhea = endpoint;
    this.#links.push(link);
    for (const event of [`${role}_open`, "message", "sendable", "settled", "receiver_drained"])
      endpoint.on(event, () => link.wake());
    endpoint.on(`${role}_close`, () => link.end(endpoint.error));
    if (this.error) link.end(this.error);
    return link.when("attach", () => isReady() && link);
  }
}

class Sender extends Endpoint {
  /** Starts a transfer of a rhea message or its encoded bytes, and returns the delivery. Throws if the link has ended.
   * rhea would send the transfer after its own detach, which is a session error (AMQP 1.0, section 2.8.17). */
  transfer(message) {
    if (this.error) throw this.error;
    return this.rhea.send(Buffer.isBuffer(message) ? message : rhea.message.encode(message), undefined, 0);
  }

  /** Sends a message like transfer(), and waits until the server accepts it. */
  async send(message) {
    const delivery = this.transfer(message);
    await this.when("outcome", () => delivery.remote_settled);
    if (delivery.remote_state?.constructor.composite_type !== "accepted") throw errorOf(delivery.remote_state?.error);
  }
}

class Coordinator extends Sender {
  /** Sends a declare or discharge, and returns its outcome. Throws the error of a rejected outcome. */
  async command(code, ...fields) {
    const writer = new rhea.types.Writer();
    writer.write(described(code, ...fields));
    const delivery = this.transfer(Buffer.concat([AMQP_VALUE_DESCRIPTOR, writer.toBuffer()]));
    await this.when("outcome", () => delivery.remote_settled);
    if (delivery.remote_state.error) throw errorOf(delivery.remote_state.error);
    return delivery.remote_state;
  }

  async declare() {
    return new Transaction(this, (await this.command(DECLARE)).txnId);
  }
}

/** Makes the session add a state to the transfers whose delivery tags are keys of the returned map. */
function transferStates(session) {
  if (session.transferStates) return session.transferStates;
  const output = session.output.bind(session);
  session.output = (frame, payload) => {
    const state = payload && session.transferStates.get(frame.delivery_tag);
    if (state) frame.value.push(rhea.types.wrap(null), state); // The fields rcv-settle-mode and state.
    output(frame, payload);
  };
  return (session.transferStates = new WeakMap());
}

class Transaction {
  constructor(coordinator, id) {
    Object.assign(this, { coordinator, id });
  }

  /** Sends a message in the transaction without waiting for its outcome, as Qpid JMS does. */
  send(sender, message) {
    const delivery = sender.transfer(message);
    transferStates(sender.rhea.session).set(delivery.tag, described(TRANSACTIONAL_STATE, this.id));
  }

  /** Accepts and settles a received message in the transaction. */
  accept({ delivery }) {
    delivery.update(true, described(TRANSACTIONAL_STATE, this.id, rhea.message.accepted().described()));
  }

  async #discharge(isRollback) {
    await new Promise(setImmediate); // rhea writes transfers before dispositions, so let it write the dispositions first.
    await this.coordinator.command(DISCHARGE, this.id, isRollback);
  }

  commit() {
    return this.#discharge(false);
  }

  rollBack() {
    return this.#discharge(true);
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
