// The shared helpers of the end-to-end tests: clusters of real processes, and WebSocket clients based on the ws
// package.
import { execFile, execFileSync } from "node:child_process";
import { existsSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createSecureContext } from "node:tls";
import { fileURLToPath } from "node:url";
import WebSocket from "ws";

export const root = join(dirname(fileURLToPath(import.meta.url)), "../../..");
/** The Python that has the packages of tests/requirements.txt. tests/run installs them. */
export const PYTHON = join(root, "build/venv/tests/bin/python3");
/** The Python that has Qpid Proton, which only the suites that need it install, because pip must compile it. */
export const PROTON_PYTHON = join(root, "build/venv/tests-e2e-amqp-python/bin/python3");
const script = join(root, "deploy", "local-cluster");
export const sleep = (ms) => new Promise((done) => setTimeout(done, ms));
/** Sleeps synchronously, which blocks the entire process. */
export const sleepNow = (ms) => Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);

// These timeouts are long, so that only a fault reaches them and a busy machine does not.
export const REPLY_MS = 20000;
const CONDITION_MS = 30000;
// A long election timeout prevents a short stall from causing an election during an unrelated test. A leader that exits
// is still replaced immediately. Tests that pause a leader set the default of 1000 ms.
const CALM_ELECTION_MS = 4000;
// Node 1 almost always leads a new cluster. Choosing another node exposes tests that rely on that by accident.
const FIRST_LEADER = 2;
// With a tiny HOLDFAST_TEST_RESIDENT_BYTES, the tests run against queues whose messages are paged out.
export const IS_PAGED = Boolean(process.env.HOLDFAST_TEST_RESIDENT_BYTES);
const PAGING = IS_PAGED ? { "resident-bytes": process.env.HOLDFAST_TEST_RESIDENT_BYTES } : {};

/** Returns the path of a built program, in HOLDFAST_BIN if that is set. `dir` is its directory below src. */
export function program(dir, name) {
  const base = process.env.HOLDFAST_BIN ?? join(root, "build");
  return [join(base, name), join(base, "src", dir, name)].find((path) => existsSync(path));
}

/** Polls until fn returns a true value, and returns that value. Throws fn's last error after `ms`. */
export async function until(fn, ms = CONDITION_MS, every = 50) {
  const end = Date.now() + ms;
  let last = new Error("the condition was not met");
  for (;;) {
    try {
      const value = await fn();
      if (value) return value;
    } catch (error) {
      last = error;
    }
    if (Date.now() > end) throw last;
    await sleep(every);
  }
}

/** Returns the CRC-32C of a buffer. */
export function crc32c(bytes) {
  let crc = 0xffffffff;
  for (const byte of bytes) {
    crc ^= byte;
    for (let i = 0; i < 8; i++) crc = (crc >>> 1) ^ (crc & 1 ? 0x82f63b78 : 0);
  }
  return (crc ^ 0xffffffff) >>> 0;
}

/** The arguments with which `openssl req` generates an unencrypted key. */
export const NEW_KEY = ["-newkey", "ec", "-pkeyopt", "ec_paramgen_curve:P-256", "-nodes"];

/** Creates a certificate in `dir`, signed by `authority`, or a self-signed CA certificate if there is none. */
export function createCertificate(dir, name, authority) {
  const signer = authority
    ? ["-CA", `${authority}.pem`, "-CAkey", `${authority}.key`, "-addext", "basicConstraints=CA:false"]
    : [];
  execFileSync(
    "openssl",
    ["req", "-x509", ...NEW_KEY, "-subj", `/CN=${name}`, "-keyout", `${name}.key`, "-out", `${name}.pem`, ...signer],
    { cwd: dir, stdio: "pipe" },
  );
  return { cert: readFileSync(`${dir}/${name}.pem`), key: readFileSync(`${dir}/${name}.key`) };
}

const PORTS = 90; // The number of ports that one cluster uses.

async function isFree(port) {
  return new Promise((done) => {
    const server = net.createServer();
    server.once("error", () => done(false));
    server.listen(port, "127.0.0.1", () => server.close(() => done(true)));
  });
}

/** Returns the first of enough free ports for a cluster. */
export async function freeBase() {
  for (let i = 0; i < 60; i++) {
    const base = 31000 + Math.floor(Math.random() * 10) * PORTS;
    let free = true;
    for (let p = base; p < base + PORTS && free; p++) free = await isFree(p);
    if (free) return base;
  }
  throw new Error("no free ports");
}

/** Runs holdfastctl and returns its standard output. Throws an error with its standard error if it fails. */
export const printed = (...args) =>
  execFileSync(program("ctl", "holdfastctl"), args, { encoding: "utf8", maxBuffer: 64 << 20, stdio: "pipe" });

export class Cluster {
  dataKiB = "unlimited";
  #limited = ["-c", 'exec "$0" "$@"', script]; // The arguments of sh that run local-cluster under the limits of the nodes.

  /** Starts a cluster with the settings in `set`. `dataKiB` limits each node's memory (RLIMIT_DATA), and `files` its
   * descriptors, also after a restart. The cluster's directory is created in `under`. */
  static async up({ nodes = 3, set = {}, dataKiB = "unlimited", files, under = tmpdir() } = {}) {
    const c = new Cluster();
    c.dataKiB = dataKiB;
    c.#limited = ["-c", `ulimit -d ${dataKiB} ${files ? `&& ulimit -n ${files} ` : ""}&& exec "$0" "$@"`, script];
    const settings = Object.entries({ "election-timeout-ms": CALM_ELECTION_MS, ...PAGING, ...set }).flatMap(
      ([name, value]) => ["--set", `${name}=${value}`],
    );
    for (let tries = 3; ; tries--) {
      c.dir = mkdtempSync(join(under, "holdfast-e2e-"));
      const args = [
        "up",
        "--nodes",
        String(nodes),
        "--dir",
        c.dir,
        "--base-port",
        String(await freeBase()),
        "--json",
        ...settings,
      ];
      try {
        c.info = JSON.parse(execFileSync("sh", [...c.#limited, ...args], { encoding: "utf8", timeout: 90000 }));
        break;
      } catch (error) {
        rmSync(c.dir, { recursive: true, force: true });
        if (tries === 1 || !/ in use/.test(error.stderr)) throw error; // Retry only if another process took a port first.
      }
    }
    c.ca = readFileSync(c.info.ca);
    if (nodes > 1 && c.leader() !== FIRST_LEADER) {
      await c.leadBy(FIRST_LEADER);
      // The transfer needs only a majority, so the other nodes may not know the new leader yet.
      for (const { id } of c.info.nodes) await until(() => c.ctl(id, "cluster", "status").leader === FIRST_LEADER);
    }
    return c;
  }

  /** Transfers leadership to the node, unless it is already the leader. */
  leadBy(id) {
    return until(
      () => this.leader() === id || (this.ctl(id, "cluster", "step-down", "--to", String(id)) && this.leader() === id),
    );
  }

  run(...args) {
    return execFileSync("sh", [...this.#limited, ...args, "--dir", this.dir], {
      encoding: "utf8",
      timeout: 60000,
    }).trim();
  }

  /** Runs local-cluster like run(), but without blocking the event loop. */
  async command(...args) {
    return new Promise((done, fail) => {
      execFile(
        "sh",
        [...this.#limited, ...args, "--dir", this.dir],
        { encoding: "utf8", timeout: 60000 },
        (error, out) => (error ? fail(error) : done(out.trim())),
      );
    });
  }

  leader() {
    try {
      return Number(this.run("leader"));
    } catch {
      return 0;
    }
  }

  /** Returns the current process ids of the nodes. */
  pids() {
    return this.info.nodes.map(({ id }) => Number(readFileSync(join(this.dir, `node${id}`, "pid"), "utf8")));
  }

  /** Waits for a leader other than `not`, and returns its id. */
  async waitLeader(not = 0) {
    return until(() => {
      const id = this.leader();
      return id !== not && id;
    });
  }

  /** Runs holdfastctl on a node's control socket and returns the parsed --json output. */
  ctl(id, ...args) {
    const socket = this.info.nodes.find((n) => n.id === id).socket;
    return JSON.parse(
      execFileSync(program("ctl", "holdfastctl"), ["--json", "--socket", socket, ...args], {
        encoding: "utf8",
        timeout: 30000,
      }),
    );
  }

  down() {
    try {
      this.run("down", "--purge");
    } finally {
      rmSync(this.dir, { recursive: true, force: true });
    }
  }

  login(role, more = {}) {
    return { ...this.info.logins[role], role, queuetype: "distribute", ...more };
  }

  /** Returns a logged-in client. `node` is a zero-based index, and `socket` has options for the ws package. */
  async client(role, { node = 0, socket, ...more } = {}) {
    const c = await Client.open(this.info.nodes[node].url, this.ca, socket);
    // An open connection could block the next attempt.
    c.loginReply = await c.ask(this.login(role, more)).catch((error) => {
      c.drop();
      throw error;
    });
    if (c.loginReply.status !== "Success.") throw new Error(`login: ${JSON.stringify(c.loginReply)}`);
    return c;
  }

  publisher(options) {
    return this.client("publisher", options);
  }

  subscriber(capacity, options) {
    return this.client("subscriber", { capacity, ...options });
  }

  admin(options) {
    return this.client("admin", options);
  }
}

const contexts = new WeakMap(); // TLS contexts, cached by CA. Creating one takes 1 ms, and some tests connect thousands of times.

/** Returns the TLS options that trust the CA. A cached context would override other options, so it is used only without
 * them. */
function trusting(ca, options) {
  if (!Buffer.isBuffer(ca) || Object.keys(options).length > 0) return { ca };
  if (!contexts.has(ca)) contexts.set(ca, createSecureContext({ ca }));
  return { secureContext: contexts.get(ca) };
}

export class Client {
  static async open(url, ca, options = {}) {
    const c = new Client();
    c.frames = [];
    c.waiting = [];
    c.socket = new WebSocket(url, { ...trusting(ca, options), handshakeTimeout: REPLY_MS, ...options });
    c.closed = new Promise((done) =>
      c.socket.on("close", (code) => {
        c.closeCode = code;
        c.wake();
        done(code);
      }),
    );
    c.socket.on("message", (data, isBinary) => {
      c.frames.push(isBinary ? { binary: data } : JSON.parse(String(data)));
      c.wake();
    });
    await new Promise((done, fail) => {
      c.socket.on("open", done);
      c.socket.on("error", fail);
      c.socket.on("close", () => fail(new Error("closed before it was open")));
    });
    return c;
  }

  wake() {
    for (const done of this.waiting.splice(0)) done();
  }

  async take(wanted, what, ms = REPLY_MS) {
    const end = Date.now() + ms;
    for (;;) {
      const i = this.frames.findIndex(wanted);
      if (i >= 0) return this.frames.splice(i, 1)[0];
      if (this.closeCode !== undefined) throw new Error(`closed (${this.closeCode}) while waiting for ${what}`);
      if (Date.now() > end) throw new Error(`no ${what} within ${ms} ms`);
      await new Promise((done) => {
        const timer = setTimeout(done, Math.max(1, end - Date.now()));
        this.waiting.push(() => {
          clearTimeout(timer);
          done();
        }); // A pending timer would delay the exit of the process.
      });
    }
  }

  /** Passes every frame to take() instead of collecting it. It begins with the frames that are already here, because
   * deliveries can arrive in the same tick as the reply to the login. Replies are then no longer available to ask(). */
  onFrames(take) {
    const pass = () => this.frames.splice(0).forEach((frame) => take(frame));
    this.socket.on("message", pass);
    pass();
  }

  send(value) {
    this.socket.send(typeof value === "string" ? value : JSON.stringify(value));
  }

  reply(ms) {
    return this.take((f) => f.status !== undefined, "a reply", ms);
  }

  message(ms) {
    return this.take((f) => f.body !== undefined && f.status === undefined, "a message", ms);
  }

  async ask(value, ms) {
    this.send(value);
    return this.reply(ms);
  }

  drop() {
    this.socket.terminate();
    return this.closed;
  }
}
