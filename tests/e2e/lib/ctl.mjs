// Runs holdfastctl with a temporary home directory, and checks its JSON output.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import { program as programOf, until } from "./harness.mjs";

export const program = programOf("ctl", "holdfastctl");
export const hasProgram = (name, ...args) => spawnSync(name, args).error === undefined;
export const EXIT = {
  done: 0,
  failed: 1,
  usage: 2,
  noLeader: 3,
  notFound: 4,
  exists: 5,
  unreachable: 6,
  refused: 7,
  denied: 8,
  timeout: 9,
};

export const home = mkdtempSync(join(tmpdir(), "holdfast-ctl-")); // The home and working directory of each command.
process.on("exit", () => rmSync(home, { recursive: true, force: true }));
const documents = []; // The JSON outputs, which the last test passes to jq together because jq is slow to start.

/** Returns a minimal environment without the caller's HOLDFAST_ variables. */
export function environment(more = {}) {
  const env = { PATH: process.env.PATH, HOME: home, ...more };
  if (process.env.ASAN_OPTIONS) env.ASAN_OPTIONS = process.env.ASAN_OPTIONS;
  return env;
}
export function ctl(args, { env = {}, input = "" } = {}) {
  const r = spawnSync(program, args, {
    encoding: "utf8",
    timeout: 60000,
    input,
    env: environment(env),
    cwd: home,
  });
  assert.equal(r.error, undefined, `${args.join(" ")}: ${r.error}`);
  return r;
}

/**
 * Runs holdfastctl on a terminal of the given width. Each step waits for an output text and then types its keys, which
 * may be the result of an async function.
 */
export async function onTerminal(args, columns, steps, env = {}) {
  const line = `stty cols ${columns} rows 20; exec "$CTL" "$@"`;
  const quoted = args.map((a) => `'${a}'`).join(" ");
  const child = spawn("script", ["-qec", `sh -c '${line}' sh ${quoted.replaceAll("'", '"')}`, "/dev/null"], {
    env: environment({ CTL: program, TERM: "xterm", SHELL: "/bin/sh", ...env }),
  });
  let out = "";
  child.stdout.on("data", (d) => {
    out += d;
  });
  const ended = new Promise((done) => child.on("close", done));
  for (const [wanted, keys] of steps) {
    await until(() => out.includes(wanted), 15000).catch(() => assert.fail(`'${wanted}' did not appear: ${out}`));
    child.stdin.write(typeof keys === "function" ? await keys() : keys);
  }
  const status = await ended;
  return { status, out };
}

/** Parses standard output as one JSON document. Asserts that a failure includes its error and exit code. */
export function document(r, what) {
  let value;
  assert.doesNotThrow(() => {
    value = JSON.parse(r.stdout);
  }, `${what}: not a single JSON document: '${r.stdout}' (${r.stderr})`);
  assert.equal(typeof value, "object", what);
  documents.push(r.stdout);
  if (r.status !== 0 && value.ok === undefined) {
    assert.equal(typeof value.error, "string", `${what}: no error in ${r.stdout}`);
    assert.notEqual(value.error, "", what);
    assert.equal(value.exit, r.status, what);
  }
  return value;
}
export const words = (c) => (c.verb ? [c.noun, c.verb] : [c.noun]);
export const name = (c) => words(c).join(" ");
let commands;
export const table = () => (commands ??= JSON.parse(ctl(["help", "--json"]).stdout).commands);

/** Adds the test of all outputs that document() has seen. Call it at the end of a test file. */
export function testDocumentsWithJq() {
  test("jq parses each collected output as one document", { skip: !hasProgram("jq", "--version") }, () => {
    const jq = spawnSync("jq", ["-s", "length"], { input: documents.join("\n"), encoding: "utf8" });
    assert.equal(jq.stdout, `${documents.length}\n`, jq.stderr);
  });
}
