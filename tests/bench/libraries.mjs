// Compares the confirmed publish rate of the JavaScript, Python and Go libraries with that of NATS' own clients.
//
//   tests/bench/libraries/install
//   node tests/bench/libraries.mjs NATS_SERVER [--languages javascript,python,go] [--rounds 3] [--seconds 3]
//                                  [--in-flight 256] [--size 1024] [--durability 1]
//
// NATS_SERVER is the path of a nats-server binary. Each system has three nodes on this machine. One publisher connects to
// the leader with TLS, and keeps the same number of publishes in flight with its library's asynchronous API. Nothing
// consumes. The systems take turns, each run has a new queue or stream, and the table shows the medians.
//
// The stream has three replicas in files and NATS' default settings, so it confirms without an fsync, like durability 1.
// Two differences favor NATS: its nodes use no TLS between them, and it does not deduplicate these publishes.
//
// A publisher in libraries/ takes the arguments SYSTEM URL NAME IN_FLIGHT SIZE SECONDS... It runs one phase for each
// duration, of which the first is a warm-up. For each phase it prints a line of JSON with the number of `confirmed`
// messages, the elapsed `seconds` and its own `cpu` time in seconds.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { createServer } from "node:net";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { Cluster, root, until } from "../e2e/lib/harness.mjs";

const WARM_UP_SECS = 1;
const installed = (path) => join(root, "build/bench/libraries", path);
const PUBLISHERS = {
  javascript: [process.execPath, installed("publish.mjs")],
  python: [installed("venv/bin/python"), installed("publish.py")],
  go: [installed("go/publish")],
};

const defaults = {
  languages: "javascript,python,go",
  rounds: 3,
  seconds: 3,
  "in-flight": 256,
  size: 1024,
  durability: 1,
};
const { values, positionals } = parseArgs({
  options: Object.fromEntries(Object.keys(defaults).map((name) => [name, { type: "string" }])),
  allowPositionals: true,
});
const options = { ...defaults, ...values };
if (positionals.length !== 1 || !existsSync(positionals[0]) || !existsSync(PUBLISHERS.go[0])) {
  console.error("usage: libraries.mjs NATS_SERVER [OPTIONS], after running tests/bench/libraries/install");
  process.exit(2);
}

async function freePorts(count) {
  const servers = Array.from({ length: count }, () => createServer().listen(0, "127.0.0.1"));
  await Promise.all(servers.map((server) => once(server, "listening")));
  const ports = servers.map((server) => server.address().port);
  await Promise.all(servers.map((server) => once(server.close(), "close")));
  return ports;
}

// A system has three methods. create(name) creates a queue or stream and returns the address of its leader, count(name)
// returns the number of stored messages, and remove(name) deletes the queue or stream.

function holdfastSystem(cluster) {
  const ctl = (...args) => cluster.ctl(1, ...args);
  return {
    create(name) {
      ctl("queue", "declare", name, `default-durability=${options.durability}`);
      return new URL(cluster.info.nodes[cluster.leader() - 1].url).origin;
    },
    count: (name) => ctl("queue", "show", name).messages,
    remove: (name) => ctl("queue", "delete", name, "--yes"),
  };
}

/** Starts three NATS servers that use the directory and the certificate of the Holdfast cluster. */
async function natsSystem({ dir, info }, servers) {
  const ports = await freePorts(6);
  const routes = ports.slice(3).map((port) => `nats-route://127.0.0.1:${port}`);
  for (const i of [0, 1, 2]) {
    const config = {
      server_name: `n${i}`,
      listen: `127.0.0.1:${ports[i]}`,
      jetstream: { store_dir: join(dir, `nats${i}`) },
      tls: { cert_file: join(dir, "server.pem"), key_file: join(dir, "server.key") },
      cluster: { name: "bench", listen: `127.0.0.1:${ports[3 + i]}`, no_advertise: true, routes },
    };
    writeFileSync(join(dir, `nats${i}.conf`), JSON.stringify(config, null, 2));
    servers.push(spawn(positionals[0], ["-c", join(dir, `nats${i}.conf`)], { stdio: "ignore" }));
  }
  const require = createRequire(installed("publish.mjs"));
  const { connect } = require("@nats-io/transport-node");
  const { jetstreamManager } = require("@nats-io/jetstream");
  const connection = await until(
    () => connect({ servers: `localhost:${ports[0]}`, tls: { caFile: info.ca } }),
    60000,
    200,
  );
  const { streams } = await until(() => jetstreamManager(connection, { timeout: 2000 }), 60000, 200);
  console.log(`nats-server ${connection.info.version}`);
  return {
    async create(name) {
      await until(() => streams.add({ name, subjects: [name], storage: "file", num_replicas: 3 }), 60000, 200);
      const leader = await until(async () => (await streams.info(name)).cluster.leader);
      return `localhost:${ports[leader.slice(1)]}`;
    },
    count: async (name) => (await streams.info(name)).state.messages,
    remove: (name) => streams.delete(name),
  };
}

/** Runs a publisher, checks that its confirmed messages were stored, and returns its rate and its CPU time per message. */
async function measure(systemName, system, language, name, env) {
  const [program, ...args] = PUBLISHERS[language];
  args.push(
    systemName,
    await system.create(name),
    name,
    options["in-flight"],
    options.size,
    WARM_UP_SECS,
    options.seconds,
  );
  const { stdout } = await promisify(execFile)(program, args.map(String), {
    env,
    timeout: (120 + Number(options.seconds)) * 1000,
  });
  const [warmUp, { confirmed, seconds, cpu }] = stdout.trim().split("\n").map(JSON.parse);
  assert.equal(
    await system.count(name),
    warmUp.confirmed + confirmed,
    `the number of messages that ${systemName} has stored`,
  );
  await system.remove(name);
  return { rate: confirmed / seconds, cpuMicros: (cpu * 1e6) / confirmed };
}

const median = (runs, field) => runs.map((run) => run[field]).sort((a, b) => a - b)[runs.length >> 1];
const printRow = (first, ...cells) => console.log(first.padEnd(12) + cells.map((cell) => cell.padStart(16)).join(""));

const natsServers = [];
const cluster = await Cluster.up();
process.on("exit", () => {
  for (const server of natsServers) server.kill("SIGKILL");
  cluster.down();
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const systems = { holdfast: holdfastSystem(cluster), nats: await natsSystem(cluster, natsServers) };
const { id, secret } = cluster.info.access_key;
const env = { ...process.env, HOLDFAST_CA: cluster.info.ca, HOLDFAST_ACCESS_KEY: `${id}:${secret}` };

console.log(
  `${options.size} bytes, ${options["in-flight"]} in flight, durability ${options.durability}; CPU is the client's, in µs per message`,
);
printRow("language", "Holdfast msg/s", "NATS msg/s", "ratio", "Holdfast CPU", "NATS CPU");
for (const language of options.languages.split(",")) {
  const runs = { holdfast: [], nats: [] };
  for (let round = 0; round < options.rounds; round++) {
    for (const name in systems)
      runs[name].push(await measure(name, systems[name], language, `${language}-${round}`, env));
  }
  const [ours, theirs] = [median(runs.holdfast, "rate"), median(runs.nats, "rate")];
  const cpu = [runs.holdfast, runs.nats].map((own) => median(own, "cpuMicros").toFixed(1));
  printRow(language, ours.toFixed(0), theirs.toFixed(0), (ours / theirs).toFixed(2), ...cpu);
}
process.exit(0);
