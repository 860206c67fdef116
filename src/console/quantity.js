// Converts a number, size or duration that is typed as the console prints it to the stricter syntax of the server.

/** @type {Record<string, number>} */
const SIZE_UNITS = {
  B: 1,
  KiB: 2 ** 10,
  MiB: 2 ** 20,
  GiB: 2 ** 30,
  TiB: 2 ** 40,
  KB: 1e3,
  MB: 1e6,
  GB: 1e9,
  TB: 1e12,
};
const LONG_UNITS = new Map(Object.entries({ byte: "B", bytes: "B", min: "m", day: "d", days: "d" }));
const QUANTITY = /^([1-9]\d{0,2}(?:,\d{3})+|\d+)(?:\.(\d+))?\s*([a-z]*)$/i;

/**
 * Returns "10GiB" for "10.0 GiB", "1536B" for "1.5 KiB" and "1200" for "1,200". Returns any other kind of text unchanged.
 *
 * @param {string} text
 * @returns {string}
 */
export function plainQuantity(text) {
  const [, grouped, fraction = "0", word] = QUANTITY.exec(text) ?? [];
  if (!grouped) return text;
  const [whole, unit] = [grouped.replaceAll(",", ""), LONG_UNITS.get(word) ?? word];
  if (Number(fraction) === 0) return whole + unit;
  return Object.hasOwn(SIZE_UNITS, unit) ? `${Math.round(Number(`${whole}.${fraction}`) * SIZE_UNITS[unit])}B` : text;
}
