// Builds raw AMQP 1.0 frames, for traffic that a client library cannot send or cannot send fast enough.
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";

export const ALL = 2 ** 32 - 1;
const PART_BYTES = 65000;
const FIRST_CODE = 0x10;
const PERFORMATIVES = ["open", "begin", "attach", "flow", "transfer", "disposition", "detach", "end", "close"];

export const join = (...parts) => Buffer.concat(parts.flat(Infinity));
export const times = (count, make) => Array.from({ length: count }, (_, i) => make(i));
const u32 = (n) => Buffer.of(n >>> 24, n >>> 16, n >>> 8, n);
const sized = (code, bytes) => join(Buffer.of(code), u32(bytes.length), bytes);
const described = (code, bytes) => join(Buffer.of(0, 0x53, code), bytes);

/** Encodes a value. A Buffer is treated as already encoded. */
function encode(value) {
  if (value === null) return Buffer.of(0x40);
  if (typeof value === "boolean") return Buffer.of(value ? 0x41 : 0x42);
  if (typeof value === "number") return join(Buffer.of(0x70), u32(value));
  return typeof value === "string" ? sized(0xb1, Buffer.from(value)) : value;
}

const list = (code, fields) => described(code, sized(0xd0, join(u32(fields.length), fields.map(encode))));

export const data = (size) => described(0x75, sized(0xb0, Buffer.alloc(size, "x")));
export const text = (string) => described(0x77, encode(string));
export const emptyProperties = (count) =>
  described(0x74, sized(0xd1, join(u32(2 * count), Buffer.alloc(3 * count, "a10040", "hex"))));

export function frame(name, fields, { channel = 0, payload = [] } = {}) {
  const body = join(list(FIRST_CODE + PERFORMATIVES.indexOf(name), fields), payload);
  return join(u32(8 + body.length), Buffer.of(2, 0, channel >> 8, channel), body);
}

export const HEADER = Buffer.from("AMQP\0\x01\0\0");
export const begin = ({ channel, window = ALL } = {}) => frame("begin", [null, 0, window, ALL], { channel });
export const sender = (handle, { queue = "target", name = "s" } = {}) =>
  frame("attach", [name, handle, false, null, null, null, list(0x29, [`queues/${queue}`])]);
export const receiver = (handle, { channel, isSettled = false } = {}) =>
  frame("attach", ["r", handle, true, Number(isSettled), null, list(0x28, ["queues/target"])], { channel });
export const credit = (handle, count, { channel, window = ALL, echo = false } = {}) =>
  frame("flow", [0, window, 0, ALL, handle, 0, count, null, false, echo], { channel });
export const accept = (first, last, channel) =>
  frame("disposition", [true, first, last, true, list(0x24, [])], { channel });
export const abort = (handle) => frame("transfer", [handle, ...times(8, () => null), true]);
export const detach = (handle) => frame("detach", [handle, true]);

/** Returns the transfer frames of one message. */
export function transfers(handle, message, { id = 0, isSettled = false } = {}) {
  const count = Math.ceil(message.length / PART_BYTES);
  return times(count, (i) =>
    frame("transfer", [handle, id, null, 0, isSettled, i < count - 1], {
      payload: message.subarray(i * PART_BYTES, (i + 1) * PART_BYTES),
    }),
  );
}

/** A connection that counts the received frames of each performative, and complete messages. */
export class Peer {
  heard = Object.fromEntries([...PERFORMATIVES, "message"].map((name) => [name, 0]));
  error = ""; // The last error condition.
  #rest = Buffer.alloc(0);
  #wake = () => {};

  static async open(url, localAddress) {
    const peer = new Peer();
    peer.socket = net.connect({ host: "127.0.0.1", port: new URL(url).port, localAddress, noDelay: true });
    await once(peer.socket, "connect");
    peer.socket
      .on("data", (bytes) => peer.#take(bytes))
      .on("error", () => {})
      .on("close", () => peer.#wake());
    return peer;
  }

  #take(bytes) {
    let rest = Buffer.concat([this.#rest, bytes]);
    while (rest.length >= 8) {
      const size = rest[0] === HEADER[0] ? 8 : rest.readUInt32BE(0);
      if (size > rest.length) break;
      if (size > 8) this.#count(rest.subarray(8, size));
      rest = rest.subarray(size);
    }
    this.#rest = rest;
    this.#wake();
  }

  /** Assumes that the server uses the long list encoding, and that "more" is the last field of its transfers. */
  #count(body) {
    const name = PERFORMATIVES[body[2] - FIRST_CODE];
    this.heard[name]++;
    if (name !== "transfer") this.error = /amqp:[a-z:-]+/.exec(body.toString("latin1"))?.[0] ?? this.error;
    else if (body[7 + body.readUInt32BE(4)] === 0x42) this.heard.message++;
  }

  send(...frames) {
    for (const bytes of frames) this.socket.write(Buffer.isBuffer(bytes) ? bytes : join(bytes));
    return this;
  }

  /** Waits until count frames have arrived since the connection opened. Throws on an error or a disconnect. */
  async hear(name, count = 1) {
    for (;;) {
      assert.ok(!this.error, `a client got ${this.error}`);
      if (this.heard[name] >= count) return this;
      assert.ok(!this.socket.destroyed, `a client was dropped at ${name} ${this.heard[name]} of ${count}`);
      await new Promise((done) => {
        this.#wake = done;
      });
    }
  }

  drop() {
    this.socket.destroy();
  }
}
