// An AMQP 1.0 client for benchmarks. It builds each frame once and patches only the ids, so that it uses less CPU than
// any server.
import assert from "node:assert/strict";
import tls from "node:tls";

export const WINDOW = 250;

const [OPEN, BEGIN, ATTACH, FLOW, TRANSFER, DISPOSITION, DETACH, END, CLOSE] = [
  0x10, 0x11, 0x12, 0x13, 0x14, 0x15, 0x16, 0x17, 0x18,
];
const [ACCEPTED, SOURCE, TARGET, SASL_MECHANISMS, SASL_INIT, SASL_OUTCOME, HEADER, PROPERTIES, DATA] = [
  0x24, 0x28, 0x29, 0x40, 0x41, 0x44, 0x70, 0x73, 0x75,
];
const [SENDER, RECEIVER] = [0, 1]; // Link handles.
const WIDE = 2 ** 30; // The session's window size.

const bytes = (...parts) => Buffer.concat(parts.map((part) => Buffer.from(part)));
const u32 = (n) => [n >>> 24, n >>> 16, n >>> 8, n];
const sized = (code, data) => bytes([code, ...u32(data.length)], data);

/** Encodes a number as uint and a string as ASCII. A Buffer is treated as already encoded. */
function encode(value) {
  if (typeof value === "number") return [0x70, ...u32(value)];
  if (typeof value === "string") return sized(0xb1, value);
  return Buffer.isBuffer(value) ? value : [value === null ? 0x40 : value ? 0x41 : 0x42];
}

const list = (code, ...fields) => bytes([0, 0x53, code], sized(0xd0, bytes(u32(fields.length), ...fields.map(encode))));
const frame = (body, type = 0) => bytes([...u32(8 + body.length), 2, type, 0, 0], body);

/** Returns the leading numeric fields of a performative. A described value ends the list and is returned as its
 * code. */
function numbers(body) {
  const all = [];
  let [count, at] = body[3] === 0xd0 ? [body.readUInt32BE(8), 12] : [body[5], 6];
  for (; count > 0 && body[at] < 0x80; count--) {
    if (body[at] === 0) return [...all, body[at + 2]];
    const width = [0, 1, 2, 4][(body[at] >> 4) - 4];
    all.push(body[at] === 0x40 ? undefined : width === 0 ? 0 : body.readUIntBE(at + 1, width));
    at += 1 + width;
  }
  return all;
}

/** Opens a socket that calls on[code](body) for each frame, and then on.read(). Their output is sent in one write. */
function openSocket(url, options) {
  const socket = tls.connect({ host: url.hostname, port: url.port, ...options }).setNoDelay();
  const fail = (body) => assert.fail(`the server has ended: ${body.toString("latin1")}`);
  const on = { [DETACH]: fail, [END]: fail, [CLOSE]: fail };
  let rest = Buffer.alloc(0);
  socket.on("data", (data) => {
    rest = rest.length === 0 ? data : Buffer.concat([rest, data]);
    socket.cork();
    for (
      let size;
      rest.length >= 8 && (size = rest[0] === 0x41 ? 8 : rest.readUInt32BE(0)) <= rest.length;
      rest = rest.subarray(size)
    ) {
      if (size > 8) on[rest[10]]?.(rest.subarray(8, size));
    }
    on.read?.();
    socket.uncork();
  });
  const ask = (data, answer) =>
    new Promise((done) => {
      on[answer] = done;
      socket.write(data);
    });
  return { socket, on, ask };
}

/** Returns a connection in the format of clients.mjs, with a sender and a receiver. url is
 * amqps://NAME:PASSWORD@HOST:PORT, and options are TLS options. A rejected message is fatal unless ignoresErrors is set. */
async function connectAmqp({
  url,
  options,
  address,
  body,
  durability,
  ignoresErrors,
  depth = WINDOW,
  nextKey = () => undefined,
}) {
  const { socket, on, ask } = openSocket(url, options);
  let [sent, confirmed, credit, window, received, accepted] = [0, 0, 0, 0, 0, 0]; // credit and window are upper limits for sent.
  on[FLOW] = (flow) => {
    const [seen = 0, more, , , handle, count = 0, granted] = numbers(flow);
    window = seen + more;
    if (handle === SENDER) credit = count + granted;
  };
  await ask(bytes("AMQP", [3, 1, 0, 0]), SASL_MECHANISMS);
  const outcome = await ask(
    frame(list(SASL_INIT, sized(0xb3, "PLAIN"), sized(0xb0, `\0${url.username}\0${url.password}`)), 1),
    SASL_OUTCOME,
  );
  assert.equal(numbers(outcome)[0], 0, "the login is refused");
  await ask(bytes("AMQP", [0, 1, 0, 0], frame(list(OPEN, "bench", null, 65536))), OPEN);
  await ask(frame(list(BEGIN, null, 0, WIDE, WIDE)), BEGIN);
  const unsettled = bytes([0x50, 0]);
  await ask(
    frame(list(ATTACH, "s", SENDER, false, unsettled, null, list(SOURCE), list(TARGET, address), null, null, 0)),
    ATTACH,
  );
  await ask(frame(list(ATTACH, "r", RECEIVER, true, unsettled, null, list(SOURCE, address), list(TARGET))), ATTACH);

  const [ID_AT, TAG_AT] = [26, 35];
  const transfer = (key) =>
    frame(
      bytes(
        list(TRANSFER, SENDER, 0, sized(0xb0, u32(0)), 0, false),
        list(HEADER, durability === 2),
        key === undefined ? [] : list(PROPERTIES, ...Array(10).fill(null), key),
        [0, 0x53, DATA],
        sized(0xb0, body),
      ),
    );
  const keyless = transfer();
  return {
    publish(work) {
      on[DISPOSITION] = (disposition) => {
        const [, first, last = first, , state] = numbers(disposition);
        if (!ignoresErrors) assert.equal(state, ACCEPTED);
        confirmed += last - first + 1;
        work.finish(last - first + 1);
      };
      on.read = () => {
        const frames = Array.from(
          { length: work.take(Math.max(0, Math.min(confirmed + depth, credit, window) - sent)) },
          nextKey,
        ).map((key) => (key === undefined ? keyless : transfer(key)));
        const all = Buffer.concat(frames);
        for (let at = 0; at < all.length; at += all.readUInt32BE(at), sent++)
          for (const place of [ID_AT, TAG_AT]) all.writeUInt32BE(sent, at + place);
        if (all.length > 0) socket.write(all);
      };
      on.read();
      return work.finished;
    },
    consume(work) {
      // Each message is one frame, and counts when the server has settled it.
      const grant = () => socket.write(frame(list(FLOW, received, WIDE, sent, WIDE, RECEIVER, received, depth)));
      on[TRANSFER] = () => received++;
      on[DISPOSITION] = (disposition) => {
        const [, first, last = first] = numbers(disposition);
        work.finish(last - first + 1);
      };
      on.read = () => {
        if (accepted === received) return;
        socket.write(frame(list(DISPOSITION, true, accepted, received - 1, false, list(ACCEPTED))));
        accepted = received;
        grant();
      };
      grant();
      return work.finished;
    },
    close: () => socket.destroy(),
  };
}

/** Connects to a site as defined in clients.mjs. */
export function connectAmqpSite(site) {
  const url = Object.assign(new URL(site.node.amqps), {
    username: site.cluster.info.access_key.id,
    password: site.cluster.info.access_key.secret,
  });
  return connectAmqp({ ...site, url, options: { ca: site.cluster.ca }, address: `queues/${site.queue}` });
}
