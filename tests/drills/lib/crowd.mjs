// The clients of the drill `stay`, and the ledger of what they saw. Each door has a queue with senders and receivers.
// No publish has a dedup id and none is repeated: one whose connection ended without a reply may be stored or not, but not twice.
// Clients send no pings: they would leave a frozen node by themselves.
import tls from "node:tls";
import { smq, sqs } from "../../bench/clients.mjs";
import { Connection } from "../../e2e/amqp.mjs";
import { Client, sleep } from "../../e2e/lib.mjs";
import { HttpConnection, elements, outcome } from "../../e2e/pull.mjs";
import { Rng } from "./rng.mjs";

const REFUSED_MS = 5000; // for so long a resume that is told 109 is tried again
const now = () => performance.now();
const when = (emitter, ...events) => new Promise((done) => events.forEach((event) => emitter.on(event, done)));

// A kind of client is a function that connects and logs in. It gives a line: { ended, drop(), send() or receive() }.
// What is asked over a line that ends is answered with undefined.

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
    if (frame.context !== first?.context) crowd.disorder.push(`${member}: reply ${frame.context} in the place of ${first?.context}`);
    return first?.done(frame);
  });
  closed.then(() => waiting.splice(0).forEach(({ done }) => done()));
  const request = (fields) => new Promise((done) => {
    if (socket.readyState !== socket.OPEN) return done();
    waiting.push({ context: ++count, done });
    return socket.send(JSON.stringify({ ...fields, context: count }));
  });
  async function ask(fields) {
    const reply = await member.timed(request(fields));
    if (!reply?.code) return reply;
    return member.surprise(JSON.stringify(reply));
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
    if (seen.has(id)) return member.surprise(`${body} came twice on one connection`);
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

// --- The pull API ---

const PULL = {
  sqs: { protocol: sqs, id: (text) => JSON.parse(text).MessageId, bodies: (text) => JSON.parse(text).Messages?.map((m) => [m.Body, m.MessageId]) ?? [] },
  smq: { protocol: smq, id: (text) => elements(text, "MessageId")[0], bodies: (text) => elements(text, "MessageBody").map((body) => [body, PULL.smq.id(text)]) },
};

async function openPull(member, queue) {
  const { crowd, node } = member;
  const door = PULL[queue];
  const requests = (body) => door.protocol({ cluster: crowd.cluster, queue, body, nextKey: () => undefined });
  const connection = await HttpConnection.open(node.sqs_tls, { ...crowd.tls, host: node.host });
  /** The text of a success. usual: the failures that are no surprise. */
  async function ask(request, usual) {
    const response = await connection.ask(request);
    if (response.status >= 200 && response.status < 300) return response.text;
    return response.status === 0 || usual?.test(outcome(response)) ? undefined : member.surprise(outcome(response));
  }
  if ((await ask(requests().hello())) === undefined) {
    connection.drop();
    throw new Error("no hello");
  }
  async function send() {
    const [body] = member.bodies(1);
    const text = await member.timed(ask(requests(body).send(1)));
    if (text) member.confirmed(body, door.id(text));
  }
  async function receive() {
    const text = await ask(requests().receive(1), /MessageNotExist/);
    for (const [body, id] of text ? door.bodies(text) : []) {
      await member.received(body, id, 0);
      await member.timed(ask(requests().remove(requests().handles(text)), /MessageNotExist|ReceiptHandle/)); // its lease may be over
    }
  }
  return { ended: connection.closed, drop: () => connection.drop(), ...(member.isSender ? { send } : { receive }) };
}

// --- AMQP ---

async function openAmqp(member) {
  const { crowd, node } = member;
  const connection = await Connection.open(node.amqps, { key: crowd.cluster.info.access_key, tls: { ...crowd.tls, host: node.host } });
  const link = await (member.isSender ? connection.sender("amqp") : connection.receiver("amqp"));
  const ended = Promise.race([when(connection.socket, "close"), when(connection.rhea, "connection_close", "session_close"), when(link.rhea, "sender_close", "receiver_close")]);
  const ask = (promise) => member.timed(promise.then(() => true, (error) => (link.error ? undefined : member.surprise(error.message))));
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

// --- All of them ---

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

/** One client. It has a home, and goes to another node when that does not let it in. */
class Member {
  line; // while it is logged in
  asked = new Set(); // { at } of each request without a reply
  longestMs = 0; // that it has waited for a reply, or to be logged in again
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

  /** Until it is logged in; then it works by itself. */
  async connect() {
    for (let pauseMs = 10; !(this.line = await this.open(this).catch((error) => { this.failure = error.message; })); pauseMs = Math.min(2 * pauseMs, 1000)) {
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
    this.longestMs = Math.max(this.longestMs, now() - Math.max(since, this.crowd.struck));
  }

  async timed(promise) {
    const request = { at: now() };
    this.asked.add(request);
    const reply = await promise;
    this.#waited(request.at);
    setImmediate(() => this.asked.delete(request)); // if its line has ended, #lost() still sees it
    return reply;
  }

  surprise(text) {
    this.crowd.surprises.push(`${this} (${this.crowd.phase}): ${text}`);
  }

  bodies(count) {
    this.crowd.sent += count;
    return Array.from({ length: count }, () => `${this.number}-${++this.#count}`);
  }

  confirmed(body, id) {
    this.crowd.confirmed.add(body);
    if (id) this.crowd.stored(body, id);
  }

  /** Until it is time to acknowledge: so there are held messages at every fault. */
  async received(body, id, mostMs) {
    this.crowd.received.add(body);
    this.crowd.stored(body, id);
    this.crowd.absent.delete(this);
    await this.crowd.rollCall;
    if (this.crowd.isSending) await sleep(this.rng.next() * mostMs);
  }
}

export class Crowd {
  static QUEUES = ["sqs", "smq", "amqp"]; // beside the cluster's own
  isSending = true;
  phase = "at the start";
  struck = 0; // when the last fault began
  dead; // the node that was killed
  rollCall; // while this promise is open, receivers keep what they get, so that the next ones have their turn
  absent = new Set(); // receivers that have got nothing since it began
  sent = 0;
  sessionsLost = 0;
  confirmed = new Set(); // bodies
  received = new Set();
  storedTwice = new Set();
  closed = []; // these three: a sentence for each case
  disorder = [];
  surprises = [];
  #idOfBody = new Map();

  /** rate: messages a second, of all together. A round of all senders is as many messages as there are clients. */
  constructor({ cluster, count, rate, seed }) {
    Object.assign(this, { cluster, seed, nodes: cluster.info.nodes, periodMs: (1000 * count) / rate });
    // Thousands of handshakes in one process: as cheap for it as they can be, so the certificate is not looked at.
    this.tls = { secureContext: tls.createSecureContext({ ca: [], ecdhCurve: "X25519" }), rejectUnauthorized: false, servername: "localhost" };
    this.members = Array.from({ length: count }, (_, number) => new Member(this, number));
  }

  stored(body, id) {
    const plain = id.replaceAll("-", "").toLowerCase();
    if ((this.#idOfBody.get(body) ?? plain) !== plain) this.storedTwice.add(body);
    this.#idOfBody.set(body, plain);
  }
}
