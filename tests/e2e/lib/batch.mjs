// Encodes and decodes the binary messages of the batch extension (BATCHES in holdfast-protocol(7)) for a Client of harness.mjs.
// Publishes and deliveries have the field names of their JSON forms, but each body is a Buffer.
import assert from "node:assert/strict";

function integer(value, size) {
  const bytes = Buffer.alloc(8);
  bytes.writeBigUInt64LE(BigInt(value));
  return bytes.subarray(0, size);
}
const number = (size) => (value) => [integer(value, size)];
const text = (size) => (value) => [integer(Buffer.byteLength(value), size), Buffer.from(value)];
const header = (kind, count) => Buffer.concat([integer(kind, 1), integer(count, 2)]);

// The optional fields of a publish, in the order of their flags.
const FIELDS = Object.entries({
  producerseq: number(8),
  durability: number(1),
  priority: number(1),
  delay: number(4),
  ttl: number(4),
  publisherkey: text(2),
  dedupid: text(2),
  kind: text(2),
  topic: text(2),
  attributes: (value) => text(4)(JSON.stringify(value)),
  deliverat: number(8),
  jobid: text(2),
  replace: () => [],
});

function encodePublish(publish) {
  const body = Buffer.from(publish.body);
  const flags = FIELDS.reduce((sum, [name], i) => sum + (name in publish ? 2 << i : 0), publish.type === 2 ? 1 : 0);
  return [
    integer(flags, 2),
    integer(body.length, 4),
    ...FIELDS.flatMap(([name, encode]) => (name in publish ? encode(publish[name]) : [])),
    body,
  ];
}

export const encodePublishes = (publishes, producerack = 0) =>
  Buffer.concat([header(1, publishes.length), integer(producerack, 8), ...publishes.flatMap(encodePublish)]);
export const encodeAcks = (ids) =>
  Buffer.concat([header(4, ids.length), ...ids.map((id) => Buffer.from(id.replaceAll("-", ""), "hex"))]);

/** Waits for the client's next batch of this kind, and returns the results of calling readEntry for each entry. */
async function takeBatch(client, kind, readEntry) {
  const { binary } = await client.take((frame) => frame.binary?.[0] === kind, `a batch of kind ${kind}`);
  let at = 3;
  const bytes = (size) => binary.subarray(at, (at += size));
  const read = {
    bytes,
    integer: (size) => bytes(size).readUIntLE(0, Math.min(size, 6)),
    id: () =>
      bytes(16)
        .toString("hex")
        .replace(/(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-"),
  };
  const entries = Array.from({ length: binary.readUInt16LE(1) }, () => readEntry(read));
  assert.equal(at, binary.length);
  return entries;
}

/** Returns { id } or { code, reason } for each publish of the client's next confirmed batch. */
export const confirms = (client) =>
  takeBatch(client, 2, (read) => {
    const code = read.integer(2);
    if (code === 1) return { id: read.id(), duplicate: true };
    if (code === 6) return { id: read.id(), job: "replaced", started: true };
    const job = ["created", "kept", "replaced", "in_flight"][code - 2];
    if (job) return { id: read.id(), job };
    return code === 0 ? { id: read.id() } : { code, reason: String(read.bytes(read.integer(2))) };
  });

/** Returns the messages of the client's next delivery batch. */
export const deliveries = (client) =>
  takeBatch(client, 3, (read) => {
    const fixed = { id: read.id(), received: read.integer(8), deliveries: read.integer(4), type: read.integer(1) };
    const [key, others, body] = [1, 4, 4].map(read.integer).map(read.bytes);
    return {
      ...fixed,
      ...(key.length > 0 && { publisherkey: String(key) }),
      ...JSON.parse(String(others) || "{}"),
      body,
    };
  });

export function publish(client, publishes, producerack) {
  client.socket.send(encodePublishes(publishes, producerack));
  return confirms(client);
}

/** Acknowledges the messages, and returns the code of each ack. */
export function ack(client, ids) {
  client.socket.send(encodeAcks(ids));
  return takeBatch(client, 5, (read) => read.integer(2));
}

/** Returns the next `count` delivered messages. */
export async function receive(client, count) {
  const messages = [];
  while (messages.length < count) messages.push(...(await deliveries(client)));
  return messages;
}
