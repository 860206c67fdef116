// Measures a reconnect storm: the time until all clients of a killed node have logged in at the other two nodes.
//
//   node tests/bench/reconnect.mjs [--connections 2000] [--rounds 3] [--kill leader|follower] [--old CHECKOUT]
//
// The clients use the JavaScript library with its default options, and verify the server's certificate. Half of the
// connections are publishers and half are consumers that resume a session with one message in flight. Each round starts
// a new cluster and a new client process. --old alternates with the server and the library of another built checkout. The
// table shows the medians of the rounds.
//
// "first", "half" and "all" are the milliseconds from the kill until that many connections have logged in again. "server"
// and "client" are the CPU milliseconds of the two remaining nodes and of the client process until "all". All clients share
// one thread, so the client's CPU time dominates a large storm. Use --connections 10 to see the library's backoff and the
// election instead. "retries" counts the failed attempts.
//
// The cost of a handshake depends on the key exchange group that the system's OpenSSL configuration prefers. Set
// OPENSSL_CONF=/dev/null for OpenSSL's default, which is X25519. HOLDFAST_BIN selects another build directory.
import { fork } from "node:child_process";
import { once } from "node:events";
import { cpSync, readFileSync, readdirSync, symlinkSync } from "node:fs";
import { join, resolve } from "node:path";
import { fileURLToPath } from "node:url";
import { parseArgs } from "node:util";
import { Cluster, root, sleep, until } from "../e2e/lib/harness.mjs";
import { median } from "./shapes/lib.mjs";

const QUEUES = ["q0", "q1", "q2", "q3", "q4"]; // Each instance of the library publishes to all of them and consumes from all.
const LIMIT_MS = 60000; // The time limit for all connections to return.

/** Returns the CPU time in ms that all threads of the processes have used. */
function cpuMs(pids) {
  const files = pids.flatMap((pid) =>
    readdirSync(`/proc/${pid}/task`).map((thread) => `/proc/${pid}/task/${thread}/schedstat`),
  );
  return files.reduce((sum, file) => sum + parseInt(readFileSync(file, "utf8")), 0) / 1e6;
}

/** Runs in the client process. Connects to the victim, kills it, and returns the figures of one round. */
async function storm({ library, connections, victim, others, accessKey, ca }) {
  const { connect } = await import(library);
  const loginTimes = [];
  let disconnects = 0;
  function listener({ type, queue }) {
    if (queue && type === "connected") loginTimes.push(performance.now());
    if (queue && type === "disconnected") disconnects++;
  }
  const logger = { info() {}, warn() {}, error: console.error };

  // The library chooses its first address with Math.random(). With this replacement, all connections start at the victim.
  const { random } = Math;
  Math.random = () => 0;
  let handled = 0;
  const handler = () => new Promise(() => handled++); // It never finishes, so each consumer keeps one message in flight.
  while (loginTimes.length < connections) {
    const urls = [victim, ...others.reverse()].map(({ url }) => new URL(url).origin);
    const client = await connect({ urls, accessKey, ca, logger, listener });
    const queues = QUEUES.map((name) => client.queue(name));
    await Promise.all(queues.flatMap((queue) => [queue.consume(handler, { concurrency: 1 }), queue.publish("hello")]));
  }
  Math.random = random;
  await until(() => 2 * handled === loginTimes.length, 5000);
  await sleep(500);

  const count = loginTimes.splice(0).length;
  const pids = others.map(({ pid }) => pid);
  const before = { server: cpuMs(pids), client: cpuMs([process.pid]), disconnects, at: performance.now() };
  process.kill(victim.pid, "SIGKILL");
  await until(() => loginTimes.length >= count, LIMIT_MS, 10);
  const [first, half, all] = [0, count >> 1, count - 1].map((index) => loginTimes[index] - before.at);
  return {
    first,
    half,
    all,
    server: cpuMs(pids) - before.server,
    client: cpuMs([process.pid]) - before.client,
    retries: disconnects - before.disconnects - count,
  };
}

/** Runs one round with the server and the library of a build. */
async function round({ checkout, bin }, { connections, kill }) {
  process.env.HOLDFAST_BIN = bin;
  const cluster = await Cluster.up({ nodes: 3, set: { "election-timeout-ms": 1000 } }); // The server's default.
  const child = fork(fileURLToPath(import.meta.url));
  function cleanUp() {
    process.off("exit", cleanUp);
    child.kill("SIGKILL");
    cluster.down();
  }
  process.on("exit", cleanUp);
  try {
    // The copy of the library finds the ws package through the link.
    cpSync(join(checkout, "src/client/js"), join(cluster.dir, "library"), { recursive: true });
    symlinkSync(join(root, "tests/e2e/node_modules"), join(cluster.dir, "node_modules"));
    const { nodes, access_key: accessKey, ca } = cluster.info;
    const leader = cluster.leader();
    for (const name of QUEUES) cluster.ctl(leader, "queue", "create", name, "max-tasks=10000");
    const victim = nodes.find(({ id }) => (id === leader) === (kill === "leader"));
    const others = nodes.filter((node) => node !== victim);
    child.send({
      library: join(cluster.dir, "library/index.js"),
      connections: Number(connections),
      victim,
      others,
      accessKey,
      ca,
    });
    const [result] = await Promise.race([once(child, "message"), once(child, "exit")]);
    if (!result?.all) throw new Error("the client process failed");
    return result;
  } finally {
    cleanUp();
  }
}

async function compare() {
  const text = (fallback) => ({ type: "string", ...(fallback && { default: fallback }) });
  const { values: arg } = parseArgs({
    options: { connections: text("2000"), rounds: text("3"), kill: text("leader"), old: text() },
  });
  const builds = arg.old
    ? [{ name: "old", checkout: resolve(arg.old), bin: resolve(arg.old, "build"), results: [] }]
    : [];
  builds.push({ name: "new", checkout: root, bin: process.env.HOLDFAST_BIN ?? join(root, "build"), results: [] });
  for (let i = 0; i < arg.rounds; i++)
    for (const build of builds) {
      build.results.push(await round(build, arg));
      console.error(`round ${i + 1}, ${build.name}: ${build.results[i].all.toFixed(0)} ms`);
    }

  const columns = ["first", "half", "all", "server", "client", "retries"];
  const row = (name, cells) => console.log(name.padEnd(8) + cells.map((cell) => cell.padStart(9)).join(""));
  const medians = builds.map(({ results }) => columns.map((column) => median(results.map((result) => result[column]))));
  row("", columns);
  builds.forEach(({ name }, i) =>
    row(
      name,
      medians[i].map((value) => value.toFixed(0)),
    ),
  );
  if (arg.old)
    row(
      "new/old",
      medians[1].map((value, i) => (medians[0][i] ? (value / medians[0][i]).toFixed(2) : "")),
    );
}

if (process.send) {
  process.on("disconnect", () => process.exit(1));
  process.once("message", async (job) => process.send(await storm(job)));
} else {
  for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
  await compare();
}
