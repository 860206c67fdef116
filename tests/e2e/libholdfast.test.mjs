// Tests the installed libholdfast: pkg-config, exported symbols and the README's program. tests/clients/scenarios.json
// tests its behaviour under faults.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, printed, program, root, until } from "./lib.mjs";

const build = join(root, "build");
const read = (path) => readFileSync(join(root, path), "utf8");
const env = { ...process.env };
let cluster, there, libdir;

const run = (file, ...args) => execFileSync(file, args, { encoding: "utf8", cwd: cluster.dir, env, timeout: 120000 });
const symbols = (...args) => run("nm", "--format=just-symbols", ...args).trim().split("\n").map((name) => name.replace(/@.*/, "")).sort();

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  there = [cluster.info.url, join(cluster.dir, "logins.json"), cluster.info.ca];
  const stage = join(cluster.dir, "stage");
  run("make", "-s", "-C", build, "install-library", `DESTDIR=${stage}`);
  libdir = dirname(run("find", stage, "-name", "libholdfast.a"));
  Object.assign(env, { PKG_CONFIG_SYSROOT_DIR: stage, PKG_CONFIG_PATH: join(libdir, "pkgconfig"), LD_LIBRARY_PATH: libdir });
  writeFileSync(join(cluster.dir, "example.c"), read("src/client/README.md").match(/^```c\n([^]*?)^```$/m)[1]);
}, { timeout: 180000 });
after(() => cluster?.down());

for (const kind of ["shared", "static"])
  test(`the README's program works with the installed ${kind} library`, () => {
    const flags = kind === "shared" ? run("pkg-config", "--cflags", "--libs", "holdfast")
      : run("pkg-config", "--static", "--cflags", "--libs", "holdfast").replace("-lholdfast", "-l:libholdfast.a");
    run("cc", "-std=c99", "-pedantic", "-Wall", "-Wextra", "-Werror", "example.c", "-o", kind, ...flags.trim().split(/ +/));
    assert.equal(run("readelf", "-d", kind).includes("libholdfast.so.0"), kind === "shared");
    assert.equal(run(`./${kind}`, ...there), "got Order 1234 is ready\n");
  });

test("both libraries export exactly the functions in the man page", () => {
  const wanted = read("man/libholdfast.3").match(/(?<=^\.Nm )holdfast_\w+/gm).sort();
  assert.deepEqual(symbols("--defined-only", "--dynamic", join(libdir, "libholdfast.so")), wanted);
  assert.deepEqual(symbols("--defined-only", "--extern-only", join(libdir, "libholdfast.a")), wanted);
});

test("the library needs only OpenSSL, and never prints, exits or sets a signal handler", () => {
  const shared = join(libdir, "libholdfast.so");
  const needed = run("readelf", "-d", shared).match(/(?<=NEEDED.*\[)lib\w+/g);
  assert.deepEqual(needed.sort(), ["libc", "libcrypto", "libssl"]);
  const forbidden = /^_*(std(out|err)|v?[fd]?printf(_chk)?|f?puts|perror|syslog|exit|signal|sigaction|mallopt)$/;
  assert.deepEqual(symbols("--undefined-only", "--dynamic", shared).filter((name) => forbidden.test(name)), []);
});

test("threads, callbacks and consumer limits work", () => {
  run(join(build, "tests/clients/calls"), ...there);
  const { messages, saved_sessions } = cluster.ctl(1, "queue", "show", "demo");
  assert.deepEqual([messages, saved_sessions], [0, 0]);
});

test("a slow handler loses no copy messages", async (t) => {
  const options = ["--copy", "--url", there[0], "--login-file", there[1], "--ca", there[2]];
  const sub = spawn(program("ctl", "holdfastctl"), ["sub", "--capacity", "2", "--count", "101", "--timeout", "120", ...options]);
  const ended = once(sub, "close");
  t.after(() => sub.kill());
  await until(() => printed("pub", "first", ...options) === "1\n");
  const body = "x".repeat(4000);
  printed("pub", body, "--count", "100", ...options); // This is more than the subscriber's output pipe can buffer.
  assert.equal((await sub.stdout.toArray()).join(""), `first\n${`${body}\n`.repeat(100)}`);
  assert.deepEqual(await ended, [0, null]);
});
