// Compares two versions of holdfast.h as a built program sees them. The compiler measures the layouts.
import { execFileSync, spawnSync } from "node:child_process";
import { mkdtempDisposableSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const STRUCT = /^struct (\w+) \{(.*?)^\};/gms;
const ENUM = /^enum \w+ \{.*?\};/gms;
// Programs only get pointers to these structures, so they can grow at the end.
const OWNED_BY_LIBRARY = ["holdfast_message", "holdfast_span"];

const withoutComments = (header) => header.replace(/\/\*.*?\*\//gs, "");

/** Returns two numbers for each name: a structure's alignment and size, a field's offset and size, or a constant and 0. */
function measure(header) {
  const expressions = {};
  for (const [, struct, body] of header.matchAll(STRUCT)) {
    expressions[struct] = [`_Alignof(struct ${struct})`, `sizeof(struct ${struct})`];
    for (const [, field] of body.matchAll(/(\w+)(?:\[.*?\])?;/g))
      expressions[`${struct}.${field}`] = [
        `offsetof(struct ${struct}, ${field})`,
        `sizeof((struct ${struct} *)0)->${field}`,
      ];
  }
  for (const constant of header.match(/\bHOLDFAST_(?!H\b|VERSION\b)\w+/g)) expressions[constant] = [constant, 0];
  const prints = Object.values(expressions).map(([a, b]) => `printf("%ld %ld\\n", (long)${a}, (long)${b});`);
  using directory = mkdtempDisposableSync(join(tmpdir(), "holdfast-header-"));
  const program = join(directory.path, "measure");
  execFileSync("cc", ["-x", "c", "-", "-o", program], {
    input: `${header}\n#include <stdio.h>\nint main(void) {${prints.join("\n")}}`,
  });
  const lines = execFileSync(program, { encoding: "utf8" }).split("\n");
  return new Map(Object.keys(expressions).map((name, i) => [name, lines[i].split(" ").map(Number)]));
}

/** Returns the compiler's errors for the functions and callbacks whose types differ. */
function conflicts(released, current) {
  const declarations = released
    .replace(STRUCT, "")
    .replace(ENUM, "")
    .replace(/^#(define|if|endif).*|^extern "C" \{|^\}$/gm, "");
  const options = { input: current + declarations, encoding: "utf8" };
  const { status, stderr } = spawnSync("cc", ["-fsyntax-only", "-x", "c", "-"], options);
  return status === 0 ? [] : [stderr];
}

/** Returns a text for each difference that can break a program which was built with the released header. */
export function breaksBetween(...headers) {
  const [released, current] = headers.map(withoutComments);
  const [before, now] = [measure(released), measure(current)];
  const breaks = conflicts(released, current);
  for (const [name] of released.matchAll(/\bholdfast_\w+\(/g))
    if (!current.includes(name)) breaks.push(`${name}) is gone`);
  for (const [name, numbers] of before) {
    const mayChange = name.endsWith(".reserved") || OWNED_BY_LIBRARY.includes(name);
    if (!mayChange && String(now.get(name)) !== String(numbers))
      breaks.push(`${name} was ${numbers}, and is ${now.get(name)}`);
  }
  for (const [name, [offset]] of now) {
    const [struct] = name.split(".");
    if (before.has(name) || !before.has(struct) || OWNED_BY_LIBRARY.includes(struct)) continue;
    const [start, size] = before.get(`${struct}.reserved`) ?? [0, 0];
    if (offset < start || offset >= start + size) breaks.push(`${name} is outside the reserved space`);
  }
  return breaks;
}

/** Returns the header with the field `later` in each structure that can get new fields. */
export function withLaterFields(header) {
  return header.replace(STRUCT, (text, struct) =>
    OWNED_BY_LIBRARY.includes(struct)
      ? text.replace(/\};$/, "uint64_t later;\n};")
      : text.replace(/reserved\[(\d+)\];/, (_, words) => `reserved[${words - 1}]; uint64_t later;`),
  );
}
