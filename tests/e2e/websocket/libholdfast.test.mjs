// Tests the installed libholdfast: pkg-config, exported symbols, the README's program, the examples,
// and programs that were built with an earlier header.
// tests/clients/scenarios.json tests its behaviour under faults.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, readFileSync, writeFileSync } from "node:fs";
import { createServer } from "node:net";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { breaksBetween, withLaterFields } from "../lib/c_header.mjs";
import { Cluster, printed, program, root, until } from "../lib/harness.mjs";

const build = join(root, "build");
const read = (path) => readFileSync(join(root, path), "utf8");
const env = { ...process.env };
let cluster, there, libdir;

const run = (file, ...args) => execFileSync(file, args, { encoding: "utf8", cwd: cluster.dir, env, timeout: 120000 });
const symbols = (...args) =>
  run("nm", "--format=just-symbols", ...args)
    .trim()
    .split("\n")
    .filter((name) => !/^__(covrec|prof[cd]|llvm_profile)_/.test(name)) // `tests/run coverage` adds these symbols.
    .map((name) => name.replace(/@.*/, ""))
    .sort();

before(
  async () => {
    cluster = await Cluster.up({ nodes: 1 });
    there = [cluster.info.url, join(cluster.dir, "logins.json"), cluster.info.ca];
    const { secret } = JSON.parse(readFileSync(join(cluster.dir, "access-key.json")));
    Object.assign(env, {
      HOLDFAST_URL: new URL(cluster.info.url).origin,
      HOLDFAST_ACCESS_KEY: `local:${secret}`,
      HOLDFAST_CA: cluster.info.ca,
    });
    const stage = join(cluster.dir, "stage");
    run("make", "-s", "-C", build, "install-library", `DESTDIR=${stage}`);
    libdir = dirname(run("find", stage, "-name", "libholdfast.a"));
    Object.assign(env, {
      PKG_CONFIG_SYSROOT_DIR: stage,
      PKG_CONFIG_PATH: join(libdir, "pkgconfig"),
      LD_LIBRARY_PATH: libdir,
    });
    writeFileSync(join(cluster.dir, "example.c"), read("src/client/README.md").match(/^```c\n([^]*?)^```$/m)[1]);
  },
  { timeout: 180000 },
);
after(() => cluster?.down());

for (const kind of ["shared", "static"])
  test(`the README's program works with the installed ${kind} library`, () => {
    const flags =
      kind === "shared"
        ? run("pkg-config", "--cflags", "--libs", "holdfast")
        : run("pkg-config", "--static", "--cflags", "--libs", "holdfast").replace("-lholdfast", "-l:libholdfast.a");
    run(
      "cc",
      "-std=c99",
      "-pedantic",
      "-Wall",
      "-Wextra",
      "-Werror",
      "example.c",
      "-o",
      kind,
      ...flags.trim().split(/ +/),
    );
    assert.equal(run("readelf", "-d", kind).includes("libholdfast.so.1"), kind === "shared");
    assert.equal(run(`./${kind}`), 'got {"order":1234}\n');
  });

test("both libraries export exactly the functions in the man page", () => {
  const wanted = read("man/libholdfast.3")
    .match(/(?<=^\.Nm )holdfast_\w+/gm)
    .sort();
  assert.deepEqual(symbols("--defined-only", "--dynamic", join(libdir, "libholdfast.so")), wanted);
  assert.deepEqual(symbols("--defined-only", "--extern-only", join(libdir, "libholdfast.a")), wanted);
});

test("the library needs only OpenSSL, and never writes to standard output, exits or sets a signal handler", () => {
  const shared = join(libdir, "libholdfast.so");
  const needed = run("readelf", "-d", shared).match(/(?<=NEEDED.*\[)lib\w+/g);
  assert.deepEqual(needed.sort(), ["libc", "libcrypto", "libssl"]);
  const forbidden = /^_*(stdout|v?d?printf(_chk)?|puts|perror|syslog|exit|signal|sigaction|mallopt)$/;
  assert.deepEqual(
    symbols("--undefined-only", "--dynamic", shared).filter((name) => forbidden.test(name)),
    [],
  );
});

test("the header and pkg-config state the same version", () => {
  assert.equal(
    read("src/client/holdfast.h").match(/HOLDFAST_VERSION "(.*?)"/)[1],
    run("pkg-config", "--modversion", "holdfast").trim(),
  );
});

test("threads, callbacks, kept messages, tracing hooks and consumer limits work", () => {
  run(join(build, "tests/clients/calls"));
  const { messages, saved_sessions } = cluster.ctl(1, "queue", "show", "calls");
  assert.deepEqual([messages, saved_sessions], [0, 0]);
});

const RELEASED = "tests/clients/c/released";
const releasedHeader = read(`${RELEASED}/1/holdfast.h`);

test("the header keeps every released field, constant and function", () => {
  assert.deepEqual(breaksBetween(releasedHeader, read("src/client/holdfast.h")), []);
});

test("the comparison of headers accepts fields in the reserved space, and finds other changes", () => {
  const header = releasedHeader;
  assert.deepEqual(breaksBetween(header, withLaterFields(header)), []);
  for (const [from, to, expected] of [
    ["uint32_t grace_ms;", "uint32_t later; uint32_t grace_ms;", /holdfast_options.grace_ms/],
    ["bool is_copy;", "bool is_copy; bool later;", /holdfast_options.later/], // Padding can have any value.
    ["char last_error[257];", "char last_error[300];", /holdfast_job/],
    ["HOLDFAST_JOB_NONE,", "HOLDFAST_JOB_NONE, HOLDFAST_LATER,", /HOLDFAST_JOB_CREATED/],
    ["holdfast_flush(", "holdfast_flush(int later, ", /holdfast_flush/],
  ])
    assert.match(breaksBetween(header, header.replace(from, to)).join(), expected);
});

test("a program that was built with the released header works with this library, and after new fields", () => {
  const [directory, built] = [join(root, RELEASED), join(cluster.dir, "released")];
  run("cc", "-std=c99", `-I${directory}/1`, `${directory}/program.c`, join(libdir, "libholdfast.so"), "-o", built);
  assert.equal(run(built, "released"), "ok\n");

  // The later library fails a call unless each new option has its default.
  const later = join(cluster.dir, "later");
  mkdirSync(join(later, "client"), { recursive: true });
  writeFileSync(join(later, "client/holdfast.h"), withLaterFields(read("src/client/holdfast.h")));
  const check = "#undef CLIENT_CHECK_RESERVED\n#define CLIENT_CHECK_RESERVED(type, s, error) ((s)->later != 0)\n";
  writeFileSync(join(later, "client/client.h"), read("src/client/client.h") + check);
  const sources = "$(addprefix $(srcdir)/,$(filter %.c,$(src_client_libpic_a_SOURCES)))";
  const flags = `-iquote ${later} -O0 -g0 -w -fno-lto -fPIC -shared -o ${later}/libholdfast.so.1`;
  run("make", "-s", "-C", build, `--eval=later: ; $(COMPILE) ${flags} ${sources} $(OPENSSL_LIBS)`, "later");
  assert.ok(run("env", `LD_LIBRARY_PATH=${later}`, "ldd", built).includes(later));
  assert.equal(run("env", `LD_LIBRARY_PATH=${later}`, built, "later"), "ok\n");
});

function compileExample(name, ...libraries) {
  const flags = run("pkg-config", "--cflags", "--libs", "holdfast").trim().split(/ +/);
  run(
    "cc",
    "-Wall",
    "-Wextra",
    "-Werror",
    join(root, `src/client/examples/${name}.c`),
    "-o",
    name,
    ...flags,
    ...libraries,
  );
}

/** Starts an example, and collects what it prints in the properties `printed` and `logged`. */
function startExample(t, name, ...args) {
  const child = Object.assign(spawn(`./${name}`, args, { cwd: cluster.dir, env }), { printed: "", logged: "" });
  child.stdout.on("data", (data) => (child.printed += data));
  child.stderr.on("data", (data) => (child.logged += data));
  t.after(() => child.kill("SIGKILL"));
  return child;
}

async function freePort() {
  const server = createServer().listen(0, "127.0.0.1");
  await once(server, "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

test("the web example publishes, and the worker example retries, rejects and shuts down", async (t) => {
  compileExample("web", "-levent", "-levent_pthreads");
  compileExample("worker");
  const port = await freePort();
  const worker = startExample(t, "worker");
  startExample(t, "web", String(port));
  await until(() => cluster.ctl(1, "queue", "show", "emails")); // The worker declares the queue.
  for (const body of ["ann@example.org", "flaky@example.org", "throttled@example.org", "nobody"]) {
    const reply = await until(() =>
      fetch(`http://127.0.0.1:${port}/`, { method: "POST", body, headers: { "Idempotency-Key": body } }),
    );
    assert.equal(reply.status, 202, await reply.text());
  }
  await until(() => worker.printed.match(/^sent /gm)?.length === 3);
  worker.kill("SIGTERM");
  assert.deepEqual(await once(worker, "close"), [0, null]);
  assert.match(worker.logged, /^holdfast: error: emails: .*SmtpError/m);
  const { messages, dead_letter, saved_sessions } = cluster.ctl(1, "queue", "show", "emails");
  assert.deepEqual([messages, dead_letter, saved_sessions], [1, 1, 0]);
});

test("the web example starts without its configuration, and responds with the status 503", async (t) => {
  compileExample("web", "-levent", "-levent_pthreads");
  const port = await freePort();
  const web = spawn("./web", [String(port)], { cwd: cluster.dir, env: { ...env, HOLDFAST_URL: "" }, stdio: "ignore" });
  t.after(() => web.kill("SIGKILL"));
  const reply = await until(() => fetch(`http://127.0.0.1:${port}/`, { method: "POST", body: "ann@example.org" }));
  assert.equal(reply.status, 503);
});

const hasSqlite = spawnSync("pkg-config", ["--exists", "sqlite3"]).status === 0;
test(
  "the outbox example stores each row once, even if the relay repeats it",
  { skip: !hasSqlite && "libsqlite3-dev is not installed" },
  () => {
    compileExample("outbox", "-lsqlite3");
    for (const address of ["ann@example.org", "bob@example.org"]) run("./outbox", "shop.db", "order", address);
    run("cp", "shop.db", "crashed.db"); // The copy is the database of a relay that crashed before it deleted the rows.
    for (const database of ["shop.db", "crashed.db"]) run("./outbox", database, "relay");
    const { messages, dead_letter } = cluster.ctl(1, "queue", "show", "emails");
    assert.equal(messages - dead_letter, 2);
    const bodies = run(program("ctl", "holdfastctl"), "sub", "--queue", "emails", "--count", "2");
    assert.equal(bodies, '{"to":"ann@example.org","order":1}\n{"to":"bob@example.org","order":2}\n');
  },
);

test("holdfastctl publishes and consumes with an access key, and the queue's size limit applies", () => {
  const ctl = (...args) => run(program("ctl", "holdfastctl"), ...args);
  const body = "x".repeat(100000);
  ctl("pub", body, "--queue", "demo", "--key", "user@example.org");
  const keyFile = join(cluster.dir, "access-key.json");
  assert.match(
    ctl("stats", "live", "demo", "--url", cluster.info.nodes[0].admin, "--key-file", keyFile, "--json"),
    /"messages":1\b/,
  );
  assert.equal(ctl("sub", "--queue", "demo", "--count", "1", "--key-file", keyFile), `${body}\n`);
});

test("a slow handler loses no copy messages", async (t) => {
  const options = ["--copy", "--url", there[0], "--login-file", there[1], "--ca", there[2]];
  const sub = spawn(program("ctl", "holdfastctl"), [
    "sub",
    "--capacity",
    "2",
    "--count",
    "101",
    "--timeout",
    "120",
    ...options,
  ]);
  const ended = once(sub, "close");
  t.after(() => sub.kill());
  await until(() => printed("pub", "first", ...options) === "1\n");
  const body = "x".repeat(4000);
  printed("pub", body, "--count", "100", ...options); // This is more than the subscriber's output pipe can buffer.
  assert.equal((await sub.stdout.toArray()).join(""), `first\n${`${body}\n`.repeat(100)}`);
  assert.deepEqual(await ended, [0, null]);
});
