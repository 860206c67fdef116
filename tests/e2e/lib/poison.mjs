// Changes a record in the log of a stopped node. holdfast-files(5) describes the layouts.
import { readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { crc32c } from "./harness.mjs";

/** Calls edit(fields, entry) on the first record of that type which contains `text`, repairs the checksums, and returns the entry's index. */
export function poisonLog(dataDir, type, text, edit) {
  for (const name of readdirSync(join(dataDir, "log"))
    .filter((file) => file.endsWith(".seg"))
    .sort()) {
    const file = readFileSync(join(dataDir, "log", name));
    for (
      let at = 64;
      at + 48 <= file.length && file[at + 12] >= 1 && file[at + 12] <= 3;
      at += 48 + Math.ceil(file.readUInt32LE(at + 4) / 8) * 8
    ) {
      const entry = file.subarray(at + 48, at + 48 + file.readUInt32LE(at + 4));
      for (
        let record = 16;
        file[at + 12] === 1 && record < entry.length;
        record += 5 + entry.readUInt32LE(record + 1)
      ) {
        const fields = entry.subarray(record + 9, record + 5 + entry.readUInt32LE(record + 1));
        if (entry[record] !== type || !fields.includes(text)) continue;
        edit(fields, entry);
        file.writeUInt32LE(crc32c(entry), at + 8);
        file.writeUInt32LE(crc32c(Buffer.concat([file.subarray(24, 32), file.subarray(at + 4, at + 48)])), at);
        writeFileSync(join(dataDir, "log", name), file);
        return Number(file.readBigUInt64LE(at + 24));
      }
    }
  }
  throw new Error(`${dataDir} has no record with "${text}"`);
}
