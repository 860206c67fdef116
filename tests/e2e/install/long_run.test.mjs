// Tests how `tests/run long` and `tests/run nightly` record and resume their parts. A copy of the script runs in its own
// repository, with a stub in place of each suite.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { cpSync, mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { root } from "../lib/harness.mjs";

// A stub passes, and then runs the shell code in the variable STUB_<suite>.
const STUBS = `
stub() {
    local action=STUB_$suite
    count 1 0 "$suite"
    eval "\${!action:-}"
}
for function in $(compgen -A function suite_); do eval "$function() { stub; }"; done
drill_names() { echo light; }
framework_names() { echo untimed; }
heavy_drills=(heavy) timed_drills=(timed)
set_own_network() { :; }
main "$@"
`;

const FUZZERS = ["a", "b", "c", "d"];

const tree = mkdtempSync(join(tmpdir(), "holdfast-long-"));
const git = (...args) =>
  execFileSync("git", ["-c", "user.name=a", "-c", "user.email=a@example.net", ...args], { cwd: tree }).toString();

function write(path, text) {
  mkdirSync(dirname(join(tree, path)), { recursive: true });
  writeFileSync(join(tree, path), text, { mode: 0o755 });
}

/** Runs `tests/run NAME`, and returns its exit status, its output and the sorted suites that it started. */
function run(name, options, stubs = {}) {
  const env = { PATH: process.env.PATH, ...stubs };
  const { status, stdout } = spawnSync("tests/run", [name, ...options], { cwd: tree, env, encoding: "utf8" });
  return { status, stdout, started: [...stdout.matchAll(/^== (\w+)/gm)].map(([, suite]) => suite).sort() };
}

const runLong = (...args) => run("long", ...args);

let complete;
before(() => {
  write(
    "tests/run",
    readFileSync(join(root, "tests/run"), "utf8").replace(/^main "\$@"$/m, () => STUBS),
  );
  for (const file of ["tests/e2e/one", "tests/e2e/lib/end_after_failure.mjs"])
    cpSync(join(root, file), join(tree, file));
  write("skips.mjs", 'import test from "node:test";\ntest("mounts", { skip: "needs root" }, () => {});\n');
  write("deploy/check-toolchain", "#!/bin/sh\n");
  write("deploy/install-deps", "#!/bin/sh\n");
  for (const name of FUZZERS) write(`tests/fuzz/fuzz_${name}.c`, "");
  write(".gitignore", "/build/\n");
  git("init", "-q");
  git("add", "-A");
  git("commit", "-qm", "one");
  complete = runLong([]);
});
after(() => rmSync(tree, { recursive: true, force: true }));

test("a resumed run repeats only the parts that failed, were aborted or skipped a test", () => {
  const commit = git("rev-parse", "--short=12", "HEAD").trim();
  const first = runLong([], {
    STUB_cron: "count 0 1 cron",
    STUB_tidy: "false; true",
    STUB_clang: "skip no clang",
    STUB_console: "tests/e2e/one skips.mjs",
  });
  assert.deepEqual([first.status, first.started], [1, complete.started]);
  assert.match(first.stdout, new RegExp(`^cron +failed +${commit} +\\d+ +1 +1$`, "m"));
  assert.match(first.stdout, /^clang +skipped .*\n +skipped no clang$/m);
  assert.match(first.stdout, /^console +skipped .*\n +skipped skips.mjs: mounts: needs root$/m);
  const second = runLong(["--resume"]);
  assert.deepEqual([second.status, second.started], [0, ["build", "clang", "console", "cron", "tidy"]]);
  assert.match(second.stdout, new RegExp(`^soak +passed +${commit} `, "m"));
  assert.ok(second.stdout.endsWith(`\n${complete.started.length} passed, 0 failed\n`), "each part has its own record");
});

test("an interrupted part loses its earlier pass", () => {
  // Only the last part, which runs alone, is interrupted.
  const STUB_frameworks = "[[ $name != frameworks-timed ]] || { kill $$; while [[ -d $work ]]; do sleep 0.1; done; }";
  assert.equal(runLong([], { STUB_frameworks }).status, 143);
  assert.deepEqual(runLong(["--resume"]).started, ["build", "frameworks"]);
});

test("a run fails if a concurrent run has marked one of its parts as interrupted", () => {
  // The last part starts the second run, which is interrupted in its first part.
  const STUB_frameworks = "[[ $name != frameworks-timed ]] || STUB_build=$INTERRUPT tests/run long --resume || true";
  const INTERRUPT = "kill $$; while [[ -d $work ]]; do sleep 0.1; done";
  rmSync(join(tree, "build/long/frameworks-timed"));
  const { status, stdout } = runLong(["--resume"], { STUB_frameworks, INTERRUPT });
  assert.match(stdout, /^build +interrupted /m);
  assert.equal(status, 1);
});

test("the nightly run continues with the part that was interrupted, and repeats one that failed", () => {
  const STUB_sim = "[[ $name != sim-2 ]] || { kill $$; while [[ -d $work ]]; do sleep 0.1; done; }";
  assert.equal(run("nightly", [], { STUB_spec: "count 0 1 spec", STUB_sim }).status, 143);
  assert.match(readFileSync(join(tree, "build/nightly/sim-1"), "utf8"), /^passed /);
  const { status, stdout, started } = run("nightly", ["--resume"]);
  const remaining = ["build", "fuzz", "fuzz", "fuzz", "model", "pressure", "sim", "sim", "spec", "stateful"];
  assert.deepEqual([status, started], [0, remaining]);
  assert.match(stdout, /^unit-broker +passed /m);
  const fuzzed = [...stdout.matchAll(/ fuzz-([a-z])\b/g)].map(([, name]) => name);
  assert.deepEqual(fuzzed.sort(), FUZZERS);
  assert.deepEqual(run("nightly", ["--resume"]).started, ["build"]);
});

test("the passes of another commit or a dirty tree count only with --any-commit", () => {
  git("commit", "-qm", "two", "--allow-empty");
  assert.deepEqual(runLong(["--resume", "--any-commit"]).started, ["build"]);
  const changed = runLong(["--resume"], { STUB_build: "touch change" });
  assert.deepEqual(changed.started, complete.started);
  assert.match(changed.stdout, /^soak +passed +\w+-dirty /m);
  assert.deepEqual(runLong(["--resume"]).started, complete.started);
  assert.equal(runLong(["--any-commit"]).status, 2);
});
