// The random source of the stateful fuzzer, and the generators of values that do not depend on the cluster's state.
//
// Every generator returns an ordinary value most of the time, so that requests succeed and build up state. It returns
// an extreme value with the probability `extremeRate`, which is chosen for each step.
import { createHash } from "node:crypto";

/** A number that is written into a request exactly as given, also if JavaScript cannot represent it. */
class Literal {
  constructor(text) {
    this.text = String(text);
  }

  toString() {
    return this.text;
  }

  toJSON() {
    return `@literal:${this.text}@`;
  }
}

export const literal = (text) => new Literal(text);

/** Works like JSON.stringify(), and writes the values of literal() without quotes. */
export const toJson = (value) => JSON.stringify(value).replace(/"@literal:([^@]*)@"/g, "$1");

const EXTREME_NUMBERS = [
  ...[8n, 16n, 31n, 32n, 53n, 63n, 64n].flatMap((bits) => [-1n, 0n, 1n].map((offset) => (1n << bits) + offset)),
  // These values overflow when seconds are converted to milliseconds.
  4294968,
  9223372036854775n,
  18446744073709551n,
  18446744073709552n,
  0,
  0,
  -1,
  -(1n << 31n),
  -(1n << 63n),
  "1.5",
  "1e3",
  "1e999",
  "-0",
  "9".repeat(40),
].map(literal);

const EXTREME_TEXTS = [
  "",
  " ",
  "\0",
  "a\0b",
  "\n",
  "%s%n%s",
  "../..",
  "*",
  "--all",
  "-",
  ".",
  ",",
  "=",
  '"\\',
  "<&>",
  "é😀",
  "\ud800",
  "\x7f\x01",
];
const EXTREME_LENGTHS = [
  63, 64, 65, 80, 116, 117, 120, 121, 127, 128, 129, 255, 256, 257, 1023, 1024, 1025, 5000, 70000,
];
const BODY_LENGTHS = [0, 1, 1024, 4096, 65535, 65536, 65537, 262144, 1048000, 1048576, 1048577];

export class Random {
  #state;

  /** The same labels always produce the same sequence. */
  constructor(...labels) {
    this.#state = createHash("sha256").update(labels.join("/")).digest().readUInt32LE() || 1;
    this.extremeRate = this.pick([0, 0, 0, 0.1, 0.1, 0.4]);
  }

  /** Returns a number from 0 to less than 1. The generator is Marsaglia's 32-bit xorshift. */
  fraction() {
    this.#state ^= this.#state << 13;
    this.#state ^= this.#state >>> 17;
    this.#state ^= this.#state << 5;
    return (this.#state >>> 0) / 2 ** 32;
  }

  /** Returns an independent random source, for work that runs concurrently. */
  fork() {
    return new Random(this.fraction());
  }

  chance(probability) {
    return this.fraction() < probability;
  }

  isExtreme() {
    return this.chance(this.extremeRate);
  }

  /** Both bounds are included. */
  between(min, max) {
    return min + Math.floor(this.fraction() * (max - min + 1));
  }

  /** Returns undefined if the list is empty. */
  pick(list) {
    return list[Math.floor(this.fraction() * list.length)];
  }

  pickWeighted(list, weightOf) {
    const weights = list.map(weightOf);
    let rest = this.fraction() * weights.reduce((sum, weight) => sum + weight, 0);
    return list.find((_, i) => (rest -= weights[i]) < 0);
  }

  /** Returns a list of min to max values, each created by make(index). */
  list(min, max, make) {
    return Array.from({ length: this.between(min, max) }, (_, i) => make(i));
  }

  /** Returns an object that has each of the fields with the given probability. `generators` maps names to functions. */
  fields(generators, probability = 0.3) {
    return Object.fromEntries(
      Object.entries(generators)
        .filter(() => this.chance(probability))
        .map(([name, make]) => [name, make()]),
    );
  }

  /** Returns a number for a field whose valid range is min to max. Values near min are the most likely. */
  number(min, max) {
    if (this.isExtreme()) return this.chance(0.3) ? this.pick([min - 1, max + 1]) : this.pick(EXTREME_NUMBERS);
    return this.chance(0.15) ? max : Math.min(max, min + this.pick([0, 0, 1, 1, 2, 3, 9, 60]));
  }

  extremeText() {
    return this.chance(0.5)
      ? this.pick(EXTREME_TEXTS)
      : this.pick(["x", "x", "x", "é", '"', "a/", "a,"]).repeat(this.pick(EXTREME_LENGTHS));
  }

  /** Returns one of the ordinary texts, or an extreme text. */
  text(...ordinary) {
    return this.isExtreme() ? this.extremeText() : this.pick(ordinary);
  }

  /** Returns a message body. The repeated characters include those that grow when they are escaped. */
  body() {
    if (!this.isExtreme() && this.chance(0.95)) return `body ${this.between(0, 20)}`;
    return this.pick(["x", "x", '"', "\x01", "\t", "é", "<"]).repeat(this.pick(BODY_LENGTHS));
  }

  /** Returns a value of any JSON type. */
  anyValue() {
    return this.pick([
      null,
      true,
      false,
      [],
      {},
      [[1]],
      { a: { b: 1 } },
      this.pick(EXTREME_NUMBERS),
      this.extremeText(),
    ]);
  }

  /** Returns the request, or sometimes a copy in which one field is missing, unknown or of another type. */
  mutate(request) {
    if (!this.chance(this.extremeRate / 2)) return request;
    return {
      ...request,
      [this.pick([...Object.keys(request), "unknown"])]: this.chance(0.3) ? undefined : this.anyValue(),
    };
  }
}
