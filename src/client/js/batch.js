// Encodes and decodes the binary messages that holdfast-protocol(7) describes under BATCHES.
"use strict";
const { Code, HoldfastError, check } = require("./errors.js");

const MAX_BATCH_ENTRIES = 1024;
// The server confirms a batch as a whole. With batches below its limit of 256 KiB, it can process one batch while the
// application fills the next.
const MAX_BATCH_BYTES = 64 * 1024;
const Kind = { PUBLISHES: 1, CONFIRMS: 2, DELIVERIES: 3, ACKS: 4, ACK_RESULTS: 5 };

const HEADER_BYTES = 3;
const ID_BYTES = 16;
const MAX_ENTRY_BYTES = 6 * 1024 * 1024; // The server closes the connection at a slightly longer message.
const MAX_LABEL_CHARACTERS = 1024; // This exceeds the server's limit for every label.
const CONFIRM_DUPLICATE = 1;
const CONFIRM_STARTED = 6;
const JOB_RESULTS = { 2: "created", 3: "kept", 4: "replaced", 5: "in_flight" }; // The keys are confirm codes.
const TYPE_TEXT = 1;
const FLAG_BINARY = 0x1;
const FLAG_SEQUENCE = 0x2;

/** Encodes a number. A value that does not fit becomes the maximum, which the server rejects with the field's code. */
const number = (size) => (value) => {
  const max = 2 ** (8 * size) - 1;
  const bytes = Buffer.allocUnsafe(size);
  bytes.writeUIntLE(Number.isInteger(value) && value >= 0 && value < max ? value : max, 0, size);
  return bytes;
};

function withLength(lengthSize, text) {
  const size = Buffer.byteLength(text);
  const bytes = Buffer.allocUnsafe(lengthSize + size);
  bytes.write(text, bytes.writeUIntLE(size, 0, lengthSize));
  return bytes;
}

/** Encodes a short string. A very long one is truncated, and the server still rejects it with the field's code. */
const label = (option) => (value) => {
  check(typeof value === "string" && !/\p{Surrogate}/u.test(value), `${option} must be a well-formed string`);
  return withLength(2, value.slice(0, MAX_LABEL_CHARACTERS));
};

/** The optional fields of a publish, in the order of their encoding. */
const FIELDS = [
  { flag: 0x004, name: "durability", encode: number(1) },
  { flag: 0x008, name: "priority", encode: number(1) },
  { flag: 0x010, name: "delay", encode: number(4) },
  { flag: 0x020, name: "ttl", encode: number(4) },
  { flag: 0x040, name: "publisherkey", encode: label("key") },
  { flag: 0x080, name: "dedupid", encode: label("dedupId") },
  { flag: 0x100, name: "kind", encode: label("kind") },
  { flag: 0x200, name: "topic", encode: label("subject") },
  { flag: 0x400, name: "attributes", encode: (value) => withLength(4, JSON.stringify(value)) },
  { flag: 0x800, name: "deliverat", encode: encodeTime },
  { flag: 0x1000, name: "jobid", encode: label("jobId") },
  { flag: 0x2000, name: "replace", encode: () => Buffer.alloc(0) },
];

function writeU64(bytes, value, at) {
  return bytes.writeUInt32LE(Math.floor(value / 2 ** 32), bytes.writeUInt32LE(value % 2 ** 32, at));
}

function encodeTime(ms) {
  const bytes = Buffer.allocUnsafe(8);
  writeU64(bytes, Math.max(ms, 0), 0);
  return bytes;
}

function formatId(bytes, at) {
  const hex = bytes.toString("hex", at, at + ID_BYTES);
  return `${hex.slice(0, 8)}-${hex.slice(8, 12)}-${hex.slice(12, 16)}-${hex.slice(16, 20)}-${hex.slice(20)}`;
}

function newBatch(kind, count, size) {
  const bytes = Buffer.allocUnsafe(HEADER_BYTES + size);
  bytes.writeUInt16LE(count, bytes.writeUInt8(kind));
  return bytes;
}

/** Returns the entry of a publish batch for a request from encodeMessage(). `seq` is 0 if the message has no number. */
function encodePublish(request, seq) {
  const { body } = request;
  const isText = typeof body === "string";
  const bodySize = Buffer.byteLength(body);
  let flags = (isText ? 0 : FLAG_BINARY) | (seq ? FLAG_SEQUENCE : 0);
  let size = 6 + (seq ? 8 : 0) + bodySize;
  const fields = [];
  for (const { flag, name, encode } of FIELDS) {
    if (request[name] === undefined) continue;
    fields.push(encode(request[name]));
    flags |= flag;
    size += fields.at(-1).length;
  }
  if (size > MAX_ENTRY_BYTES) throw new HoldfastError(Code.TOO_LARGE, `the encoded message has ${size} bytes`);
  const entry = Buffer.allocUnsafe(size);
  let at = entry.writeUInt32LE(bodySize, entry.writeUInt16LE(flags));
  if (seq) at = writeU64(entry, seq, at);
  for (const field of fields) at += field.copy(entry, at);
  if (isText) entry.write(body, at);
  else entry.set(body, at);
  return entry;
}

/** Returns a batch of entries from encodePublish(). No publish up to `repliedSeq` will be sent again. */
function encodePublishes(entries, repliedSeq) {
  const header = newBatch(Kind.PUBLISHES, entries.length, 8);
  writeU64(header, repliedSeq, HEADER_BYTES);
  return Buffer.concat([header, ...entries]);
}

function encodeAcks(ids) {
  const batch = newBatch(Kind.ACKS, ids.length, ids.length * ID_BYTES);
  batch.write(ids.join("").replaceAll("-", ""), HEADER_BYTES, "hex");
  return batch;
}

/** Reads the fields of a batch in order. A read past the end throws an error. */
class Reader {
  at = 0;

  constructor(bytes) {
    this.bytes = bytes;
  }

  /** Advances by `size` bytes, and returns the previous position. */
  skip(size) {
    if (this.at + size > this.bytes.length) throw new RangeError("the batch is truncated");
    return (this.at += size) - size;
  }

  number(size) {
    return this.bytes.readUIntLE(this.skip(size), size);
  }

  text(size) {
    return this.bytes.toString("utf8", this.skip(size), this.at);
  }

  id() {
    return formatId(this.bytes, this.skip(ID_BYTES));
  }
}

/** Returns a string for a text body that is valid UTF-8. Otherwise returns a copy, which does not retain the batch. */
function decodeBody(bytes, isText) {
  const text = isText ? bytes.toString() : undefined;
  // Decoding replaces each invalid sequence with U+FFFD.
  return isText && (!text.includes("\ufffd") || bytes.equals(Buffer.from(text))) ? text : Buffer.from(bytes);
}

function readDelivery(reader) {
  const id = reader.id();
  const receivedMs = reader.number(4) + reader.number(4) * 2 ** 32;
  const [deliveries, type, keySize, otherSize, bodySize] = [4, 1, 1, 4, 4].map((size) => reader.number(size));
  const publisherkey = keySize > 0 ? reader.text(keySize) : undefined;
  const other = otherSize > 0 ? JSON.parse(reader.text(otherSize)) : undefined;
  const body = decodeBody(reader.bytes.subarray(reader.skip(bodySize), reader.at), type === TYPE_TEXT);
  return { id, receivedMs, deliveries, publisherkey, body, ...other };
}

const ENTRY_READERS = {
  [Kind.CONFIRMS](reader) {
    const code = reader.number(2);
    if (code === CONFIRM_STARTED) return { id: reader.id(), isDuplicate: false, job: "replaced", started: true };
    if (code in JOB_RESULTS) return { id: reader.id(), isDuplicate: false, job: JOB_RESULTS[code] };
    if (code > CONFIRM_DUPLICATE) return { code, reason: reader.text(reader.number(2)) };
    return { id: reader.id(), isDuplicate: code === CONFIRM_DUPLICATE };
  },
  [Kind.DELIVERIES]: readDelivery,
  [Kind.ACK_RESULTS]: (reader) => ({ code: reader.number(2), reason: "the server rejected an ack" }),
};

/** Returns the kind and the entries of a batch from the server. An entry resembles the corresponding JSON frame. */
function decodeBatch(bytes) {
  const reader = new Reader(bytes);
  const kind = reader.number(1);
  const entries = [];
  for (let left = reader.number(2); left > 0; left--) entries.push(ENTRY_READERS[kind](reader));
  return { kind, entries };
}

module.exports = { Kind, MAX_BATCH_BYTES, MAX_BATCH_ENTRIES, decodeBatch, encodeAcks, encodePublish, encodePublishes };
