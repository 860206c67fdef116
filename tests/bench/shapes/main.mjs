// Runs each shape in a process of its own, so that a shape that hangs or fails cannot disturb the next one.
import { fork } from "node:child_process";
import { once } from "node:events";
import { fileURLToPath, pathToFileURL } from "node:url";

const TIMEOUT_MS = 1000 * Number(process.env.SHAPE_SECS ?? 300);
const files = process.argv.slice(2).filter((word) => word.endsWith(".mjs"));
const names = process.argv.slice(2).filter((word) => !word.endsWith(".mjs"));
const { shapes } = await import(files.length > 0 ? pathToFileURL(files[0]) : "./shapes.mjs");
const short = (number) => String(Number(number.toPrecision(3)));

async function runShape(name) {
  let passes = true;
  const print = (mark, what, value, reference, unit, limit) =>
    console.log(
      `  ${mark.padEnd(5)}${what}: ${short(value)} / ${short(reference)} ${unit} = ${short(value / reference)}${limit}`,
    );
  const report = {
    note: (what, value, reference, unit) => print("", what, value, reference, unit, ""),
    check(what, value, reference, unit, limit) {
      const holds = reference > 0 && value / reference <= limit;
      passes &&= holds;
      print(holds ? "ok" : "OVER", what, value, reference, unit, ` (limit ${limit})`);
    },
  };
  const fail = (error) => {
    console.log(`  error: ${error.message ?? error}`);
    process.exit(2);
  };
  for (const event of ["uncaughtException", "SIGINT", "SIGTERM"]) process.on(event, fail);
  process.on("disconnect", () => process.exit(2));
  setTimeout(fail, TIMEOUT_MS, `no result after ${TIMEOUT_MS / 1000} s`);
  await shapes[name](report);
  process.exit(passes ? 0 : 1);
}

async function runAll() {
  const counts = { ok: 0, FAIL: 0 };
  for (const name of names.length > 0 ? names : Object.keys(shapes)) {
    const began = Date.now();
    console.log(name);
    const [status] = await once(fork(fileURLToPath(import.meta.url), [...files, name]), "exit");
    const verdict = status === 0 ? "ok" : "FAIL";
    counts[verdict]++;
    console.log(`${verdict} ${name} (${Math.round((Date.now() - began) / 1000)} s)`);
  }
  console.log(`${counts.ok} passed, ${counts.FAIL} failed`);
  process.exit(counts.FAIL === 0 ? 0 : 1);
}

if (names.some((name) => !Object.hasOwn(shapes, name))) {
  console.log(`shapes: ${Object.keys(shapes).join(" ")}`);
  process.exit(names[0] === "--list" ? 0 : 2);
}
await (process.send ? runShape(names[0]) : runAll());
