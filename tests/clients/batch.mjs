// Decodes the batches of holdfast-protocol(7) for the proxy. It shares no code with the libraries under test.
import assert from "node:assert/strict";

// The optional fields of a publish, from the flag 0x0002 upwards: [name, size of the number or length, is a string].
const PUBLISH_FIELDS = [
  ["producerseq", 8],
  ["durability", 1],
  ["priority", 1],
  ["delay", 4],
  ["ttl", 4],
  ["publisherkey", 2, true],
  ["dedupid", 2, true],
  ["kind", 2, true],
  ["topic", 2, true],
  ["attributes", 4, true],
  ["deliverat", 8],
  ["jobid", 2, true],
];

/** Returns the entries of a batch as the equivalent JSON frames, each with the number of entries in `batchSize`. */
export function decodeBatch(batch) {
  let at = 0;
  const take = (size) => batch.subarray(at, (at += size));
  const number = (size) => take(size).readUIntLE(0, Math.min(size, 6));
  const id = () =>
    take(16)
      .toString("hex")
      .replace(/^(.{8})(.{4})(.{4})(.{4})/, "$1-$2-$3-$4-");
  const reply = (code) => (code ? { status: "Failure.", code } : { status: "Success." });

  function publish() {
    const [flags, bodySize, json] = [number(2), number(4), { producerack }];
    PUBLISH_FIELDS.forEach(([name, size, isString], i) => {
      if (flags & (2 << i)) json[name] = isString ? String(take(number(size))) : number(size);
    });
    return { ...json, body: take(bodySize).toString(flags & 1 ? "base64" : "utf8") };
  }

  function confirm() {
    const code = number(2);
    if (code === 1) return { ...reply(0), id: id(), duplicate: true };
    if (code >= 2 && code <= 6) return { ...reply(0), id: id() }; // The result of a job id.
    return code ? { ...reply(code), reason: String(take(number(2))) } : { ...reply(code), id: id() };
  }

  function delivery() {
    const json = { id: id(), body: "" };
    take(8 + 4 + 1); // The proxy does not record the content of a delivery.
    take(number(1) + number(4) + number(4));
    return json;
  }

  const [kind, batchSize] = [number(1), number(2)];
  const producerack = kind === 1 ? number(8) : undefined;
  const read = [publish, confirm, delivery, () => ({ id: id(), ack: 1 }), () => reply(number(2))][kind - 1];
  const entries = Array.from({ length: batchSize }, () => ({ ...read(), batchSize }));
  assert.equal(at, batch.length, "the size of a batch");
  return entries;
}
