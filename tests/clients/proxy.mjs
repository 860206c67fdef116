// Stands between the drivers of one scenario and the nodes, with a port for each node. It ends TLS with the nodes' own
// certificate and passes frames on unchanged, so it can lose exactly the answer that a scenario names, and count.
import { once } from "node:events";
import { readFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import tls from "node:tls";

// Of a connection that is caught, so many requests still reach the node. The others are held until the fault.
const PASS_WHEN_CAUGHT = 10;

/** The first frame of the buffer, if it is whole: its bytes, and its JSON if it is text. */
function parseFrame(buffer) {
  const short = buffer[1] & 0x7f;
  const isMasked = buffer[1] & 0x80;
  const start = ({ 126: 4, 127: 10 }[short] ?? 2) + (isMasked ? 4 : 0);
  if (buffer.length < start) return undefined;
  const size = short < 126 ? short : short === 126 ? buffer.readUInt16BE(2) : buffer.readUInt32BE(6);
  if (buffer.length < start + size) return undefined;
  const bytes = buffer.subarray(0, start + size);
  if (bytes[0] !== 0x81) return { bytes };
  const payload = bytes.subarray(start);
  return { bytes, json: JSON.parse(isMasked ? payload.map((byte, i) => byte ^ bytes[start - 4 + (i % 4)]) : payload) };
}

/** Copies HTTP's head, without an offer of compression, and then the frames that mayPass. */
function relay(from, to, mayPass) {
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

function kindOf(request) {
  if ("role" in request) return "login";
  return "body" in request ? "publish" : ["ack", "logout", "capacity"].find((field) => field in request);
}

/** A driver's connection, and ours to the node. */
class Line {
  caught; // the kind of request at which the trap closed: from then on the driver hears only pongs
  unanswered = 0; // as the driver sees it
  lostAnswers = 0;
  isSilent = false;
  #mayStillPass = PASS_WHEN_CAUGHT;
  #held = [];

  constructor(proxy, driver, node, nodeId) {
    Object.assign(this, { proxy, driver, node, nodeId });
    relay(driver, node, (frame) => !this.isSilent && (!frame.json || this.#fromDriver(frame)));
    relay(node, driver, (frame) => !this.isSilent && (!frame.json || this.#fromNode(frame)));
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

  cut() {
    this.driver.destroy();
    this.node.destroy();
  }

  #fromDriver({ bytes, json }) {
    const { events, distinct, trap } = this.proxy;
    const kind = kindOf(json);
    const identity = json.body ?? json.id ?? events.length;
    const seen = (distinct[kind] ??= new Set());
    events.push({ ...json, event: kind, repeated: seen.has(identity), password: undefined });
    seen.add(identity);
    this.unanswered++;
    if (seen.size >= trap[kind]) this.caught ??= kind;
    if (!this.caught || this.#mayStillPass-- > 0) return true;
    this.#held.push(bytes);
    return false;
  }

  #fromNode({ json }) {
    if (!json.status) this.proxy.events.push({ event: "delivery", id: json.id });
    else if (!this.caught) this.unanswered--;
    else if (this.caught !== "login" || !json.code) this.lostAnswers++;
    else this.caught = undefined; // the trap waits for a login that succeeds
    return !this.caught;
  }
}

export class Proxy {
  events = [];
  lines = [];
  distinct = {}; // by kind of request
  trap = {}; // by kind of request: a connection is caught once there were so many distinct ones
  isDown = false;
  via; // a node to which all ports lead
  #servers = [];

  static async start(cluster, host) {
    const proxy = Object.assign(new Proxy(), { host });
    const [cert, key] = ["server.pem", "server.key"].map((name) => readFileSync(join(cluster.dir, name)));
    const secureContext = tls.createSecureContext({ cert, key, ca: cluster.ca });
    for (const node of cluster.info.nodes) {
      const server = net.createServer((socket) => proxy.#accept(socket, node, secureContext));
      proxy.#servers.push(server);
      await once(server.listen(0, host ?? "127.0.0.1"), "listening");
    }
    return proxy;
  }

  get urls() {
    return this.#servers.map((server) => `wss://${this.host ?? "localhost"}:${server.address().port}/`);
  }

  /** The open connection on which requests of this kind were answered without the driver's knowing. */
  caught(kind) {
    return this.lines.find(
      (line) => line.caught === kind && line.lostAnswers > 0 && !line.wasHit && line.driver.writable,
    );
  }

  cut() {
    for (const line of this.lines.splice(0)) line.cut();
  }

  /** A connection to another node than the one that failed would stay; but no answer is lost on one that stays. */
  cutHit(failed) {
    for (const line of this.lines) if (line.wasHit && line.nodeId !== failed.id) line.cut();
  }

  stop() {
    this.cut();
    for (const server of this.#servers) server.close();
  }

  #accept(socket, node, secureContext) {
    this.events.push({ event: "attempt", node: node.id, refused: this.isDown, at: performance.now() });
    if (this.isDown) return socket.destroy();
    const { id, url } = this.via ?? node;
    const { port } = new URL(url);
    const driver = new tls.TLSSocket(socket, { isServer: true, secureContext });
    this.lines.push(
      new Line(this, driver, tls.connect({ host: "127.0.0.1", port, servername: "localhost", secureContext }), id),
    );
  }
}
