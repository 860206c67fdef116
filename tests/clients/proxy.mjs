// A proxy between the drivers of one scenario and the nodes, with one port for each node. It terminates TLS with the
// nodes' own certificate and forwards frames unchanged. This lets it count requests and drop exactly the replies that a
// scenario specifies. It records each entry of a batch like the equivalent JSON frame.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { Writable } from "node:stream";
import { setTimeout as sleep } from "node:timers/promises";
import tls from "node:tls";
import { decodeBatch } from "./batch.mjs";

// The number of requests that a trapped connection still forwards, where each entry of a batch counts as a request.
// Later requests are buffered until the fault.
const PASS_WHEN_CAUGHT = 10;

/**
 * Returns the bytes of the buffer's first frame, or undefined if the frame is incomplete. A text message
 * or a batch also has a list of `entries`, which are JSON objects.
 */
function parseFrame(buffer) {
  const short = buffer[1] & 0x7f;
  const isMasked = buffer[1] & 0x80;
  const start = ({ 126: 4, 127: 10 }[short] ?? 2) + (isMasked ? 4 : 0);
  if (buffer.length < start) return undefined;
  const size = short < 126 ? short : short === 126 ? buffer.readUInt16BE(2) : buffer.readUInt32BE(6);
  if (buffer.length < start + size) return undefined;
  const bytes = buffer.subarray(0, start + size);
  if (bytes[0] !== 0x81 && bytes[0] !== 0x82) return { bytes };
  const raw = bytes.subarray(start);
  const payload = isMasked ? raw.map((byte, i) => byte ^ bytes[start - 4 + (i % 4)]) : raw;
  return { bytes, entries: bytes[0] === 0x81 ? [JSON.parse(payload)] : decodeBatch(payload) };
}

/** Forwards the HTTP header without any compression offer, and then each frame for which mayPass() returns true. */
function forward(from, to, mayPass) {
  let buffer = Buffer.alloc(0);
  let isUpgraded = false;
  from.on("data", (data) => {
    buffer = Buffer.concat([buffer, data]);
    if (!isUpgraded) {
      if (!buffer.includes("\r\n\r\n")) return;
      to.write(String(buffer).replace(/^sec-websocket-extensions:.*\r\n/im, ""));
      buffer = Buffer.alloc(0);
      isUpgraded = true;
    }
    const passing = [];
    for (let frame; (frame = parseFrame(buffer)); buffer = buffer.subarray(frame.bytes.length)) {
      if (mayPass(frame)) passing.push(frame.bytes);
    }
    if (passing.length > 0 && to.writable) to.write(Buffer.concat(passing));
  });
}

/** Returns a stream that writes to the socket at this rate. */
function throttle(socket, bytesPerSecond) {
  const step = bytesPerSecond / 10;
  return new Writable({
    async write(data, _, done) {
      for (let at = 0; at < data.length && socket.writable; at += step) {
        socket.write(data.subarray(at, at + step));
        await sleep(100);
      }
      done();
    },
  });
}

/** Returns a stream that writes the HTTP header to the socket at once, and everything else after a delay. */
function delayFrames(socket, ms) {
  let writes = 0;
  return new Writable({
    write(data, _, done) {
      setTimeout(() => socket.write(data), writes++ === 0 ? 0 : ms);
      done();
    },
  });
}

function kindOf(request) {
  if ("username" in request) return "role" in request ? "login" : "control";
  if ("cmd" in request) return "command";
  return "body" in request ? "publish" : ["ack", "acks", "logout", "capacity"].find((field) => field in request);
}

/** A driver's connection to the proxy, paired with the proxy's connection to the node. */
class ProxiedConnection {
  caught; // The kind of request that triggered the trap. From then on the driver receives only pongs.
  unanswered = 0; // The number of requests for which the driver has received no reply.
  lostReplies = 0;
  isSilent = false;
  #mayStillPass = PASS_WHEN_CAUGHT;
  #held = [];
  #withheld = []; // The frames that the driver has missed since its login was trapped.
  #awaitingReply = []; // The { kind, count } of each frame that the node has not replied to, in order.

  constructor(proxy, driver, node, nodeId) {
    Object.assign(this, { proxy, driver, node, nodeId });
    const upload = proxy.uploadRate ? throttle(node, proxy.uploadRate) : node;
    forward(driver, upload, (frame) => !this.isSilent && (!frame.entries || this.#fromDriver(frame)));
    const download = proxy.replyDelayMs ? delayFrames(driver, proxy.replyDelayMs) : driver;
    forward(node, download, (frame) => !this.isSilent && (!frame.entries || this.#fromNode(frame)));
    for (const [one, other] of [
      [driver, node],
      [node, driver],
    ]) {
      one.setNoDelay();
      one.on("error", () => {});
      one.on("close", () => this.isSilent || other.end());
    }
  }

  release() {
    if (this.#held.length > 0) this.node.write(Buffer.concat(this.#held.splice(0)));
  }

  completeLogin() {
    if (this.caught !== "login") return;
    this.caught = undefined;
    this.driver.write(Buffer.concat(this.#withheld.splice(0)));
  }

  cut() {
    this.driver.destroy();
    this.node.destroy();
  }

  #fromDriver({ bytes, entries }) {
    const { events, distinct, trap } = this.proxy;
    const kind = kindOf(entries[0]);
    const seen = (distinct[kind] ??= new Set());
    for (const json of entries) {
      const identity = json.body ?? json.id ?? json.acks?.[0] ?? events.length;
      events.push({ ...json, event: kind, repeated: seen.has(identity), password: undefined });
      seen.add(identity);
    }
    const code = this.proxy.failures[kind];
    if (code) {
      delete this.proxy.failures[kind];
      const reply = Buffer.from(JSON.stringify({ status: "Failure.", code, reason: "Injected." }));
      this.driver.write(Buffer.from([0x81, reply.length, ...reply]));
      return false;
    }
    this.#awaitingReply.push({ kind, count: entries.length });
    this.unanswered += entries.length;
    if (seen.size >= trap[kind]) this.caught ??= kind;
    if (this.proxy.delayed && (kind === this.proxy.delayed || this.#held.length > 0)) {
      this.#held.push(bytes);
      return false;
    }
    if (!this.caught) return true;
    const mayPass = this.#mayStillPass > 0;
    this.#mayStillPass -= entries.length;
    if (!mayPass) this.#held.push(bytes);
    return mayPass;
  }

  #fromNode({ bytes, entries }) {
    const { events } = this.proxy;
    const [{ status, code }] = entries;
    const { kind: to, count } = status ? this.#awaitingReply.shift() : {};
    if (!status) {
      for (const json of entries) events.push({ ...json, event: "body" in json ? "delivery" : "revocation" });
    } else if (!this.caught) {
      this.unanswered -= count;
      for (const json of entries) events.push({ event: "reply", to, code: json.code, batchSize: json.batchSize });
    } else if (this.caught !== "login" || !code) this.lostReplies += count;
    else this.caught = undefined; // Only a successful login triggers the trap.
    if (this.caught === "login") this.#withheld.push(bytes);
    return !this.caught;
  }
}

export class Proxy {
  events = [];
  connections = [];
  distinct = {}; // Maps each kind of request to the set of distinct requests seen.
  trap = {}; // Maps a kind of request to the number of distinct requests that triggers the trap.
  delayed; // If this is set, a connection buffers its requests from the first one of this kind on.
  failures = {}; // Maps a kind of request to the code with which the proxy rejects the next such request.
  isDown = false;
  ignoresNext = false; // If this is set, the next connection gets no response.
  replyDelayMs; // If this is set, new connections receive each frame this much later.
  uploadRate; // If this is set, new connections send this many bytes per second to their node.
  via; // If this is set, all ports lead to this node. A node of another cluster also has that cluster's `ca`.
  onlyHost; // If this is set, the addresses of other hosts refuse connections.
  onlyNode; // If this is set, the addresses of nodes with another id refuse connections.
  urls = [];
  #servers = [];
  #hasAccepted = false; // True if this turn of the event loop has accepted a connection.

  /** `host` is the host of all addresses, or a list with one host for each node. */
  static async start(cluster, host = "localhost") {
    const proxy = new Proxy();
    const [cert, key] = ["server.pem", "server.key"].map((name) => readFileSync(join(cluster.dir, name)));
    const secureContext = tls.createSecureContext({ cert, key, ca: cluster.ca });
    for (const [index, node] of cluster.info.nodes.entries()) {
      const name = Array.isArray(host) ? host[index] : host;
      const server = net.createServer((socket) => proxy.#accept(socket, node, name, secureContext));
      proxy.#servers.push(server);
      await once(server.listen(0, name === "localhost" ? "127.0.0.1" : name), "listening");
      proxy.urls.push(`wss://${name}:${server.address().port}`);
    }
    return proxy;
  }

  /** Returns the open connection that was trapped by this kind of request and has lost at least one reply. */
  caught(kind) {
    return this.connections.find(
      (connection) =>
        connection.caught === kind && connection.lostReplies > 0 && !connection.wasHit && connection.driver.writable,
    );
  }

  cut() {
    for (const connection of this.connections.splice(0)) connection.cut();
  }

  /** Cuts the trapped connections to the surviving nodes, because a connection that stays open never loses a reply. */
  cutHit(failed) {
    for (const connection of this.connections)
      if (connection.wasHit && connection.nodeId !== failed.id) connection.cut();
  }

  stop() {
    this.cut();
    for (const server of this.#servers) server.close();
  }

  #accept(socket, node, host, secureContext) {
    const refused = this.isDown || host !== (this.onlyHost ?? host) || node.id !== (this.onlyNode ?? node.id);
    this.events.push({
      event: "attempt",
      node: node.id,
      refused,
      concurrent: this.#hasAccepted,
      at: performance.now(),
    });
    this.#hasAccepted = true;
    setImmediate(() => (this.#hasAccepted = false));
    if (refused) return socket.destroy();
    if (this.ignoresNext) {
      this.ignoresNext = false;
      return socket.on("error", () => {}).resume();
    }
    const { id, url, ca } = this.via ?? node;
    const { port } = new URL(url);
    const driver = new tls.TLSSocket(socket, { isServer: true, secureContext });
    driver.once("data", () => this.events.push({ event: "handshake", host, resumed: driver.isSessionReused() }));
    const toNode = tls.connect({
      host: "127.0.0.1",
      port,
      servername: "localhost",
      ...(ca ? { ca } : { secureContext }),
    });
    this.connections.push(new ProxiedConnection(this, driver, toNode, id));
  }
}
