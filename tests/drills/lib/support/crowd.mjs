// The clients of the transparent-failover drill, and the record of their observations. Each protocol has a queue with
// senders and receivers. Publishes have no deduplication ids and are never retried. A publish without a reply may or
// may not be stored, but must not be stored twice. The clients send no pings, because they would then leave a paused
// node on their own.
import tls from "node:tls";
import { smq, sqs } from "../../../bench/clients.mjs";
import { Connection } from "../../../e2e/lib/amqp.mjs";
import { Client, sleep } from "../../../e2e/lib/harness.mjs";
import { HttpConnection, elements, outcome } from "../../../e2e/lib/sqs_smq.mjs";
import { Rng } from "./rng.mjs";

const REFUSED_MS = 5000; // How long to retry a resume that fails with error 109.
const now = () => performance.now();
const when = (emitter, ...events) => new Promise((done) => events.forEach((event) => emitter.on(event, done)));

// Each kind of client is a function that connects, logs in and returns { ended, drop(), send() or receive() }. A
// pending request resolves to undefined if its connection ends.

// --- WebSocket ---

async function openWebSocket(member, login, onMessage) {
  const { crowd, node } = member;
  const { socket, closed } = await Client.open(node.url, undefined, { ...crowd.tls, perMessageDeflate: false });
  const waiting = [];
  let count = 0;
  socket.removeAllListeners("message").on("message", (data) => {
    const frame = JSON.parse(data);
    if (frame.status === undefined) return onMessage(frame, ask);
    const first = waiting.shift();
    if (frame.context !== first?.context)
      crowd.disorder.push(`${member}: reply ${frame.context} in the place of ${first?.context}`);
    return first?.done(frame);
  });
  closed.then(() => waiting.splice(0).forEach(({ done }) => done()));
  const request = (fields) =>
    new Promise((done) => {
      if (socket.readyState !== socket.OPEN) return done();
      waiting.push({ context: ++count, done });
      return socket.send(JSON.stringify({ ...fields, context: count }));
    });
  async function ask(fields) {
    const reply = await member.timed(request(fields));
    if (!reply?.code) return reply;
    return member.reportError(JSON.stringify(reply));
  }
  return { ask, reply: await request(login), ended: closed, drop: () => socket.terminate() };
}

async function publisher(member) {
  const line = await openWebSocket(member, member.crowd.cluster.login("publisher"));
  if (line.reply?.status !== "Success.") throw new Error(`login: ${line.reply?.code}`);
  let last = "";
  async function publish(body) {
    const reply = await line.ask({ body, durability: member.rng.int(1, 2) });
    if (!reply) return;
    member.confirmed(body, reply.id);
    if (reply.id <= last) member.crowd.disorder.push(`${member}: ${body} was stored before the one before it`);
    last = reply.id;
  }
  return { ...line, send: () => Promise.all(member.bodies(4).map(publish)) };
}

async function subscriber(member) {
  const { crowd } = member;
  const seen = new Set();
  async function onMessage({ body, id }, ask) {
    if (seen.has(id)) return member.reportError(`${body} came twice on one connection`);
    seen.add(id);
    member.hasSession = true;
    await member.received(body, id, crowd.periodMs / 2);
    return ask({ id, ack: 1 });
  }
  for (const end = now() + REFUSED_MS; ; await sleep(500)) {
    const resume = member.hasSession && { sessionid: member.sessionid, replay: true };
    const line = await openWebSocket(member, crowd.cluster.login("subscriber", { capacity: 2, ...resume }), onMessage);
    if (line.reply?.status === "Success.") {
      member.sessionid = line.reply.sessionid;
      return line;
    }
    if (line.reply?.code !== 109) throw new Error(`login: ${line.reply?.code}`);
    if (now() < end) continue;
    member.hasSession = false;
    crowd.sessionsLost++;
  }
}

// --- SQS and SMQ ---

const PULL = {
  sqs: {
    protocol: sqs,
    id: (text) => JSON.parse(text).MessageId,
    bodies: (text) => JSON.parse(text).Messages?.map((m) => [m.Body, m.MessageId]) ?? [],
  },
  smq: {
    protocol: smq,
    id: (text) => elements(text, "MessageId")[0],
    bodies: (text) => elements(text, "MessageBody").map((body) => [body, PULL.smq.id(text)]),
  },
};

async function openPull(member, queue) {
  const { crowd, node } = member;
  const api = PULL[queue];
  const requests = (body) => api.protocol({ cluster: crowd.cluster, queue, body, nextKey: () => undefined });
  const connection = await HttpConnection.open(node.sqs_tls, { ...crowd.tls, host: node.host });
  /** Returns the body of a successful response. usual matches the failures that are expected. */
  async function ask(request, usual) {
    const response = await connection.ask(request);
    if (response.status >= 200 && response.status < 300) return response.text;
    return response.status === 0 || usual?.test(outcome(response)) ? undefined : member.reportError(outcome(response));
  }
  if ((await ask(requests().hello())) === undefined) {
    connection.drop();
    throw new Error("no hello");
  }
  async function send() {
    const [body] = member.bodies(1);
    const text = await member.timed(ask(requests(body).send(1)));
    if (text) member.confirmed(body, api.id(text));
  }
  async function receive() {
    const text = await ask(requests().receive(1), /MessageNotExist/);
    for (const [body, id] of text ? api.bodies(text) : []) {
      await member.received(body, id, 0);
      // The lease may have ended.
      await member.timed(ask(requests().remove(requests().handles(text)), /MessageNotExist|ReceiptHandle/));
    }
  }
  return { ended: connection.closed, drop: () => connection.drop(), ...(member.isSender ? { send } : { receive }) };
}

// --- AMQP ---

async function openAmqp(member) {
  const { crowd, node } = member;
  const connection = await Connection.open(node.amqps, {
    key: crowd.cluster.info.access_key,
    tls: { ...crowd.tls, host: node.host },
  });
  const link = await (member.isSender ? connection.sender("amqp") : connection.receiver("amqp"));
  const ended = Promise.race([
    when(connection.socket, "close"),
    when(connection.rhea, "connection_close", "session_close"),
    when(link.rhea, "sender_close", "receiver_close"),
  ]);
  const ask = (promise) =>
    member.timed(
      promise.then(
        () => true,
        (error) => (link.error ? undefined : member.reportError(error.message)),
      ),
    );
  async function transfer(body) {
    if (await ask(link.send({ body, durable: member.rng.chance(0.5) }))) member.confirmed(body);
  }
  async function consume() {
    const message = link.messages.shift();
    await member.received(message.body, message.delivery.tag.toString("hex"), crowd.periodMs / 2);
    if (!link.error && (await ask(link.settle(message)))) link.rhea.add_credit(1);
  }
  if (!member.isSender) link.rhea.on("message", consume).add_credit(2);
  function drop() {
    connection.end();
    connection.socket.destroy();
  }
  return { ended, drop, ...(member.isSender && { send: () => Promise.all(member.bodies(2).map(transfer)) }) };
}

// --- All protocols ---

const KINDS = Object.entries({
  "WebSocket sender": publisher,
  "WebSocket receiver": subscriber,
  "SQS sender": (member) => openPull(member, "sqs"),
  "SQS receiver": (member) => openPull(member, "sqs"),
  "SMQ sender": (member) => openPull(member, "smq"),
  "SMQ receiver": (member) => openPull(member, "smq"),
  "AMQP sender": openAmqp,
  "AMQP receiver": openAmqp,
});

/** One client. It prefers its home node, and connects to another node if that fails. */
class Member {
  line; // The connection, while the client is logged in.
  asked = new Set(); // { at } for each pending request.
  longestMs = 0; // The longest wait for a reply or a new login.
  wake = () => {};
  #count = 0;
  #awaySince;

  constructor(crowd, number) {
    Object.assign(this, { crowd, number, rng: new Rng(crowd.seed, `client ${number}`) });
    [this.kind, this.open] = KINDS[number % KINDS.length];
    this.isSender = this.kind.endsWith("sender");
    this.node = this.home = crowd.nodes[number % crowd.nodes.length];
  }

  toString() {
    return `${this.kind} ${this.number} at node ${this.node.id}`;
  }

  /** Resolves when the client has logged in. The client then runs in the background. */
  async connect() {
    for (
      let pauseMs = 10;
      !(this.line = await this.open(this).catch((error) => {
        this.failure = error.message;
      }));
      pauseMs = Math.min(2 * pauseMs, 1000)
    ) {
      this.node = this.rng.pick(this.crowd.nodes.filter((node) => node !== this.node));
      await sleep(pauseMs);
    }
    this.backAt = now();
    this.#waited(this.#awaySince ?? now());
    const { line } = this;
    line.ended.then(() => this.line === line && this.#lost());
    this.#work(line);
  }

  async #work(line) {
    while (this.line === line && line.receive) await Promise.all([line.receive(), sleep(1)]);
    for (let share = this.rng.next(); this.line === line && line.send; share = 0.5 + this.rng.next()) {
      await new Promise((done) => setTimeout((this.wake = done), share * this.crowd.periodMs));
      if (this.line === line && this.crowd.isSending) await line.send();
    }
  }

  #leave() {
    this.line.drop();
    this.line = undefined;
  }

  #lost() {
    if (this.node !== this.crowd.dead) this.crowd.closed.push(`${this} (${this.crowd.phase})`);
    this.#awaySince = Math.min(now(), ...[...this.asked].map(({ at }) => at));
    this.#leave();
    this.connect();
  }

  goHome() {
    if (!this.line) return undefined;
    this.#leave();
    this.node = this.home;
    return this.connect();
  }

  #waited(since) {
    this.longestMs = Math.max(this.longestMs, now() - Math.max(since, this.crowd.faultAt));
  }

  async timed(promise) {
    const request = { at: now() };
    this.asked.add(request);
    const reply = await promise;
    this.#waited(request.at);
    setImmediate(() => this.asked.delete(request)); // Deferred, so that #lost() still sees the request.
    return reply;
  }

  reportError(text) {
    this.crowd.errors.push(`${this} (${this.crowd.phase}): ${text}`);
  }

  bodies(count) {
    this.crowd.sent += count;
    return Array.from({ length: count }, () => `${this.number}-${++this.#count}`);
  }

  confirmed(body, id) {
    this.crowd.confirmed.add(body);
    if (id) this.crowd.stored(body, id);
  }

  /** Records a delivery and delays its ack, so that messages are in flight at every fault. */
  async received(body, id, maxMs) {
    this.crowd.received.add(body);
    this.crowd.stored(body, id);
    this.crowd.absent.delete(this);
    await this.crowd.rollCall;
    if (this.crowd.isSending) await sleep(this.rng.next() * maxMs);
  }
}

export class Crowd {
  static QUEUES = ["sqs", "smq", "amqp"]; // In addition to the cluster's default queue.
  isSending = true;
  phase = "at the start";
  faultAt = 0; // When the last fault began.
  dead; // The node that was killed.
  rollCall; // While this promise is pending, receivers do not ack, so that the others get messages.
  absent = new Set(); // The receivers that have received nothing since the roll call began.
  sent = 0;
  sessionsLost = 0;
  confirmed = new Set(); // bodies
  received = new Set();
  storedTwice = new Set();
  closed = []; // These three arrays contain one description per failure.
  disorder = [];
  errors = [];
  #idOfBody = new Map();

  /** rate is the total in messages per second. One round of all senders publishes one message per client. */
  constructor({ cluster, count, rate, seed }) {
    Object.assign(this, { cluster, seed, nodes: cluster.info.nodes, periodMs: (1000 * count) / rate });
    // One process performs thousands of handshakes, so it skips certificate verification to save time.
    this.tls = {
      secureContext: tls.createSecureContext({ ca: [], ecdhCurve: "X25519" }),
      rejectUnauthorized: false,
      servername: "localhost",
    };
    this.members = Array.from({ length: count }, (_, number) => new Member(this, number));
  }

  stored(body, id) {
    const plain = id.replaceAll("-", "").toLowerCase();
    if ((this.#idOfBody.get(body) ?? plain) !== plain) this.storedTwice.add(body);
    this.#idOfBody.set(body, plain);
  }
}
