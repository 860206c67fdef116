// The test rows for setcfg, with every setting of the base protocol.
import { HUGE_NUMBERS, NOT_NUMBER, raw } from "./json.mjs";
import { badContexts, row, rows, several, unknownFields } from "./rows.mjs";

export const WRITABLE = {
  "max-ws-msg-len": [1024, 1048576],
  "max-subscriber-capacity": [1, 1024],
  "saved-session-timeout-secs": [10, 86400],
  "no-reply-timeout-secs": [1, 300],
  "stats-frequency-secs": [300, 3600],
  "stats-retention-period-yrs": [1, 10],
  "usage-frequency-secs": [1800, 86400],
  "usage-retention-period-yrs": [1, 20],
};
export const READ_ONLY = [
  "max-tasks",
  "max-messages",
  "max-messages-memory",
  "messages-memory-used",
  "max-write-queue-bytes",
  "message-timeout-secs",
  "log-level",
];

const BASE = [["cmd", '"setcfg"']];

/** Returns values that a setting must reject. Only plain integers are valid, so this includes other notations of values
 * in range. */
function badValues([min, max]) {
  const forms = [min, max].flatMap((n) => [`${n}.0`, `${n}e0`, `${n}E0`, `${n}0e-1`, `${n}.5`, raw(String(n))]);
  const outside = [min - 1, max + 1, -1, -min, -max, max * 1000].map(String);
  const wrapped = [16n, 32n, 63n, 64n]
    .flatMap((bits) => [BigInt(min) + 2n ** bits, BigInt(max) - 2n ** bits])
    .filter((n) => n < min || n > max)
    .map(String);
  return [...new Set([...NOT_NUMBER, ...HUGE_NUMBERS, ...forms, ...outside, ...wrapped, "0", "-0", "0.0"])];
}

export const REFUSED = [
  ...Object.entries(WRITABLE).flatMap(([name, range]) => rows(BASE, name, badValues(range), 414)),
  ...READ_ONLY.flatMap((name) =>
    rows(BASE, name, ["1000", "1", "0", "-1", "null", "1.5", "1e999", "true", '"info"', '""', "[]", "{}"], 415),
  ),
  row(BASE, "nothing", "1", 416),
  row(BASE, "MAX-WS-MSG-LEN", "5000", 416),
  row(BASE, "max-ws-msg-len ", "5000", 416),
  row(BASE, "cmd", '"setcfg"', 416),
  row(BASE, "", "5000", 416),
  row(BASE, "max_ws_msg_len", "5000", 416),
  ...badContexts([...BASE, ["no-reply-timeout-secs", "20"]]),
  several(BASE, { "no-reply-timeout-secs": "0", "max-tasks": "5" }, 414),
  several(BASE, { "max-tasks": "5", "no-reply-timeout-secs": "0" }, 414),
  several(BASE, { "no-reply-timeout-secs": "0", context: "null" }, 101),
];

/** Rows with one invalid setting among valid ones, in several positions. No setting may be applied. */
export const MIXED = Object.entries(WRITABLE).flatMap(([name, [min, max]], i, all) => {
  const others = all.filter((_, j) => j !== i).map(([other, [l]]) => [other, String(l + 1)]);
  const at = (member, code, position) => ({
    name: `${member.join(" = ")} among good ones, at ${position}`,
    members: [...BASE, ...others.slice(0, position), member, ...others.slice(position)],
    code,
  });
  return [
    at([name, String(max + 1)], 414, 0),
    at([name, String(min - 1)], 414, others.length),
    at([name, "null"], 414, 3),
    at([READ_ONLY[i % READ_ONLY.length], "1"], 415, i),
  ];
});

/** Valid rows: each setting at both ends of its range, alone and together with all others. */
export const ACCEPTED = [
  ...Object.entries(WRITABLE).flatMap(([name, range]) =>
    range.map((value) => ({ ...row(BASE, name, String(value), 0), settings: { [name]: value } })),
  ),
  ...[0, 1].map((end) => {
    const settings = Object.fromEntries(Object.entries(WRITABLE).map(([name, range]) => [name, range[end]]));
    return {
      name: `all at their ${end === 0 ? "minimum" : "maximum"}`,
      members: [...BASE, ...Object.entries(settings).map(([n, v]) => [n, String(v)])],
      code: 0,
      settings,
    };
  }),
  { ...unknownFields([...BASE, ["no-reply-timeout-secs", "21"]]), settings: { "no-reply-timeout-secs": 21 } },
  { ...row(BASE, "no-reply-timeout-secs", "22", 0, { context: "1.50" }), settings: { "no-reply-timeout-secs": 22 } },
];
