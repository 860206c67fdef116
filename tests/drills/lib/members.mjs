// Implements the drill ../members, whose first comment describes it.
import { execFile, spawn, spawnSync } from "node:child_process";
import {
  appendFileSync,
  closeSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { setTimeout as sleep } from "node:timers/promises";
import { fileURLToPath } from "node:url";
import { parseArgs, promisify } from "node:util";
import { NEW_KEY } from "../../e2e/lib/harness.mjs";
import { isRunning } from "../../e2e/lib/usage.mjs";
import { poll, run } from "./support/cluster.mjs";
import { Load } from "./support/load.mjs";

const { values: arg } = parseArgs({
  options: {
    only: { type: "string", default: "" },
    seed: { type: "string", default: String(Date.now() % 1000000007) },
    "base-port": { type: "string", default: process.env.DRILL_PORT ?? "24400" },
    keep: { type: "boolean", default: false },
  },
});
const root = join(dirname(fileURLToPath(import.meta.url)), "../../..");
const base = Number(arg["base-port"]);
const dir = mkdtempSync(join(tmpdir(), "holdfast-members-"));
const script = process.env.QX_LOCAL_CLUSTER ?? join(root, "deploy", "local-cluster");
const bin = process.env.HOLDFAST_BIN ?? join(root, "build");
const program = (directory, name) => [join(bin, name), join(bin, "src", directory, name)].find(existsSync);
const ctl = program("ctl", "holdfastctl");
const print = (line) => console.log(line);
let passed = 0;
let failed = 0;
function expect(isGood, what) {
  print(`  ${isGood ? "ok" : "FAILED"}: ${what}`);
  if (isGood) passed++;
  else failed++;
  return isGood;
}
const until = (fn, what, ms = 60000) => poll(fn, what, ms, 50);

// ---- Nodes, from local-cluster or added later. This program starts and stops all of them.
const nodes = new Map(); // id -> { id, url, dir, config, socket, pid }
const directory = (id) => join(dir, `node${id}`);
function nodeOf(id) {
  const n = id - 1;
  return {
    id,
    url: `wss://localhost:${base + n}/`,
    dir: directory(id),
    config: join(directory(id), "holdfast.conf"),
    socket: join(directory(id), "control.sock"),
  };
}
const live = () => [...nodes.values()].filter((n) => n.pid);
async function ask(node, ...words) {
  const { code, out } = await command(node, "--timeout", "5", ...words);
  try {
    return { code, ...JSON.parse(out) };
  } catch {
    return { code };
  }
}
/** Runs holdfastctl asynchronously, so that the load continues. */
function command(node, ...words) {
  return new Promise((done) =>
    execFile(ctl, ["--json", "--socket", node.socket, ...words], { timeout: 120000 }, (error, out, err) =>
      done({ code: error ? (error.code ?? 1) : 0, out, err }),
    ),
  );
}
function start(node) {
  const log = openSync(join(node.dir, "log"), "a");
  const child = spawn(program("server", "holdfastd"), ["--config", node.config], {
    stdio: ["ignore", log, log],
    detached: true,
  });
  child.unref();
  node.pid = child.pid;
}
async function stop(node, signal = "SIGTERM") {
  const { pid } = node;
  if (!isRunning(pid)) return print(`  node ${node.id} was not running`);
  process.kill(pid, signal);
  await until(() => !isRunning(pid), `node ${node.id} ends`);
  node.pid = 0;
}
const isReady = async (node) => (await ask(node, "cluster", "status")).ready === true;
async function leader() {
  return until(async () => {
    for (const node of live()) {
      const { serving } = await ask(node, "cluster", "status");
      if (serving) return node;
    }
    return null;
  }, "there is a leader");
}
const members = async () => (await ask(await leader(), "cluster", "members")).members;

/** Creates the directory and configuration of a new node from a copy of node 1's configuration. */
function configure(id, peers) {
  const node = nodeOf(id);
  const n = id - 1;
  mkdirSync(node.dir, { mode: 0o700 });
  const lines = readFileSync(join(directory(1), "holdfast.conf"), "utf8")
    .split("\n")
    .filter((line) => !/^(sqs|amqp|admin)-/.test(line))
    .map((line) => {
      const [key] = line.split(" = ");
      const values = {
        "node-id": id,
        "initial-cluster": peers,
        "data-dir": join(node.dir, "data"),
        "control-socket": node.socket,
        "websocket-listen": `127.0.0.1:${base + n},[::1]:${base + n}`,
        "cluster-listen": `127.0.0.1:${base + 10 + n}`,
        "metrics-listen": `127.0.0.1:${base + 20 + n}`,
        "cluster-cert": join(node.dir, "cluster.pem"),
        "cluster-key": join(node.dir, "cluster.key"),
      };
      return key in values ? `${key} = ${values[key]}` : line;
    });
  writeFileSync(node.config, lines.join("\n"));
  return node;
}
const clusterAddress = (id) => `127.0.0.1:${base + 10 + id - 1}`;

async function join_(id, at) {
  const invite = join(dir, `invite-${id}.json`);
  const made = await command(
    at,
    "cluster",
    "invite",
    String(id),
    clusterAddress(id),
    "--ca-cert",
    join(dir, "cluster-ca.pem"),
    "--ca-key",
    join(dir, "cluster-ca.key"),
    "--out",
    invite,
  );
  expect(made.code === 0, `node ${id} is invited${made.code === 0 ? "" : `: ${made.err}`}`);
  const node = configure(id, JSON.parse(readFileSync(invite, "utf8")).initial_cluster);
  const joined = spawnSync(ctl, ["cluster", "join", "--config", node.config, "--invite", invite], { encoding: "utf8" });
  expect(
    joined.status === 0,
    `node ${id} has a data directory to join with${joined.status === 0 ? "" : `: ${joined.stderr}`}`,
  );
  if (joined.status !== 0) throw new Error("it cannot join");
  start(node);
  nodes.set(id, node);
  return node;
}

// ---- Steps
let load;
async function step(name, gapMs, fn) {
  if (arg.only && !arg.only.split(",").includes(name)) return;
  print(`${name}:`);
  load.mark();
  const before = load.confirmed.size;
  const began = Date.now();
  try {
    await fn();
  } catch (error) {
    expect(false, `${name}: ${error.message}`);
    for (const node of live().filter((n) => !isRunning(n.pid)))
      print(`  node ${node.id} has exited:\n${readFileSync(join(node.dir, "log"), "utf8").slice(-1500)}`);
  }
  await sleep(300);
  print(
    `  ${((Date.now() - began) / 1000).toFixed(1)} s, ${load.confirmed.size - before} confirmed, longest pause of publishing ${load.gap()} ms${load.gapEnd ? `, until ${load.gapEnd.toISOString().slice(11, 23)}` : ""}`,
  );
  expect(load.gap() <= gapMs, `it is at most ${gapMs} ms`);
}

async function grow() {
  for (const id of [4, 5]) {
    const node = await join_(id, await leader());
    const added = await command(await leader(), "cluster", "add", String(id), clusterAddress(id));
    expect(added.code === 0, `node ${id} is a voter${added.code === 0 ? "" : `: ${added.err}`}`);
    await until(() => isReady(node), `node ${id} is ready`);
  }
  const all = await members();
  expect(all.length === 5 && all.every((m) => m.role !== "standby" && m.connected), "five voters, all connected");
}

async function shrink() {
  const first = await leader();
  const other = live().find((n) => n.id !== first.id);
  const asked = live().find((n) => n.id !== first.id && n.id !== other.id);
  for (const node of [first, other]) {
    const removed = await command(asked, "cluster", "remove", String(node.id), "--yes");
    expect(
      removed.code === 0,
      `node ${node.id} ${node === first ? "(it led) " : ""}is removed${removed.code === 0 ? "" : `: ${removed.err}`}`,
    );
    await until(
      async () => (await ask(node, "cluster", "status")).member === "removed",
      `node ${node.id} knows that it is removed`,
    );
    expect(!(await isReady(node)), `node ${node.id} is not ready`);
    await stop(node);
    start(node); // The node restarts with its old data.
    await until(
      () => /not a member of this cluster/.test(readFileSync(join(node.dir, "log"), "utf8")),
      "its old disk is refused by name",
    );
    await stop(node);
    nodes.delete(node.id);
  }
  expect((await members()).length === 3, "three members");
}

async function replace() {
  const lead = await leader();
  const dead = live().find((n) => n.id !== lead.id);
  await stop(dead, "SIGKILL");
  rmSync(join(dead.dir, "data"), { recursive: true });
  nodes.delete(dead.id);
  const id = 6;
  const node = await join_(id, lead);
  const replaced = await command(lead, "cluster", "replace", String(dead.id), String(id), clusterAddress(id), "--yes");
  expect(replaced.code === 0, `node ${dead.id} is replaced by ${id}${replaced.code === 0 ? "" : `: ${replaced.err}`}`);
  await until(() => isReady(node), `node ${id} is ready`);
  const all = await members();
  expect(
    all.length === 3 && all.every((m) => m.connected) && !all.some((m) => m.id === dead.id),
    "three members, all connected",
  );
  // A voter with a wiped disk has forgotten the entries that it acknowledged, so the cluster must reject it.
  const again = live().find((n) => n.id !== lead.id && n.id !== id) ?? node;
  await stop(again, "SIGKILL");
  rmSync(join(again.dir, "data"), { recursive: true });
  spawnSync(ctl, ["cluster", "join", "--config", again.config], { encoding: "utf8" });
  start(again);
  await until(
    () => /the voter has lost its data/.test(readFileSync(join(again.dir, "log"), "utf8")),
    "a voter whose disk was wiped is refused by name",
  );
  expect(
    (await ask(again, "cluster", "status")).member === "joining",
    `node ${again.id} without its data takes no part`,
  );
  for (const words of [
    ["remove", String(again.id), "--yes"],
    ["add", String(again.id), clusterAddress(again.id)],
  ]) {
    const done = await command(await leader(), "cluster", ...words);
    expect(done.code === 0, `cluster ${words.slice(0, 2).join(" ")}${done.code === 0 ? "" : `: ${done.err}`}`);
  }
  await until(() => isReady(again), `node ${again.id} is ready`);
}

/** Checks that a node quarantines a corrupt log and catches up, although its initial-cluster lists no other current
 * member. */
async function damage() {
  const lead = await leader();
  const node = live().find((n) => n.id !== lead.id);
  await stop(node, "SIGKILL");
  const conf = readFileSync(node.config, "utf8");
  writeFileSync(
    node.config,
    conf.replace(/^initial-cluster = .*$/m, `initial-cluster = ${node.id}=${clusterAddress(node.id)},99=127.0.0.1:1`),
  );
  const log = join(node.dir, "data", "log");
  const [first] = readdirSync(log)
    .filter((name) => name.endsWith(".seg"))
    .sort();
  const fd = openSync(join(log, first), "r+");
  writeSync(fd, Buffer.alloc(64, 0xff), 0, 64, 1024);
  closeSync(fd);
  start(node);
  await until(() => isReady(node), `node ${node.id} is ready`);
  expect(
    readdirSync(join(node.dir, "data")).some((name) => name.startsWith("quarantine-")),
    "the damaged log was quarantined",
  );
  await until(async () => (await ask(node, "cluster", "status")).recovering === false, "it has everything again");
  expect(
    (await members()).every((m) => m.connected),
    "all members are connected",
  );
}

/** Runs deploy/rolling with a shell script in place of systemd. */
async function restart() {
  const again = join(dir, "restart.sh");
  writeFileSync(
    again,
    `set -eu
pid=$(cat "$1/drill.pid")
kill -TERM "$pid"
while kill -0 "$pid" 2>/dev/null; do sleep 0.02; done
setsid ${program("server", "holdfastd")} --config "$1/holdfast.conf" >>"$1/log" 2>&1 &
echo $! >"$1/drill.pid"
`,
  );
  for (const node of live()) writeFileSync(join(node.dir, "drill.pid"), String(node.pid));
  const old = live().map((n) => n.pid);
  const rolling = new Promise((done) =>
    execFile(
      join(root, "deploy", "rolling"),
      [
        "--via",
        "env HERE={} bash -c",
        "--ctl",
        `${ctl} --socket $HERE/control.sock`,
        "--do",
        `bash ${again} $HERE`,
        "--wait",
        "60",
        ...live().map((n) => n.dir),
      ],
      { timeout: 200000 },
      (error, out, err) => done({ code: error ? 1 : 0, out, err }),
    ),
  );
  const { code, out, err } = await rolling;
  expect(code === 0, `deploy/rolling: ${code === 0 ? out.trim().split("\n").at(-1) : `${out}${err}`}`);
  for (const node of live()) node.pid = Number(readFileSync(join(node.dir, "drill.pid"), "utf8"));
  expect(
    live().every((n) => isRunning(n.pid) && !old.includes(n.pid)),
    "all were restarted, one by one",
  );
}

/** Replaces the cluster certificates and reloads them with SIGHUP. Connections must survive. */
async function certificates() {
  const before = await members();
  for (const node of live()) {
    const conf = Object.fromEntries(
      readFileSync(node.config, "utf8")
        .split("\n")
        .filter((l) => l.includes(" = "))
        .map((l) => l.split(" = ")),
    );
    const make = async (ca, out, ext) => {
      const cnf = join(dir, "swap.cnf");
      writeFileSync(cnf, `[req]\ndistinguished_name=dn\n[dn]\n[x]\n${ext}\n`);
      await promisify(execFile)("openssl", [
        "req",
        "-x509",
        "-config",
        cnf,
        "-extensions",
        "x",
        ...NEW_KEY,
        "-days",
        "30",
        "-subj",
        "/CN=swapped",
        "-keyout",
        `${out}.key`,
        "-out",
        `${out}.pem`,
        "-CA",
        join(dir, `${ca}.pem`),
        "-CAkey",
        join(dir, `${ca}.key`),
      ]);
      return out;
    };
    const own = await make(
      "cluster-ca",
      join(dir, `swap-${node.id}`),
      `extendedKeyUsage=serverAuth,clientAuth\nsubjectAltName=DNS:node-${node.id}.holdfast.internal`,
    );
    for (const [from, to] of [
      [`${own}.key`, conf["cluster-key"]],
      [`${own}.pem`, conf["cluster-cert"]],
    ])
      writeFileSync(to, readFileSync(from), { mode: 0o600 });
    const mark = readFileSync(join(node.dir, "log"), "utf8").length;
    process.kill(node.pid, "SIGHUP");
    await until(
      () => /event=certificate.loaded use=cluster/.test(readFileSync(join(node.dir, "log"), "utf8").slice(mark)),
      `node ${node.id} has its new certificate`,
    );
  }
  expect((await members()).length === before.length, "all have new certificates");
}

/** Takes and verifies a backup from the leader and from a follower. tests/e2e/admin/backup.test.mjs tests the restore. */
async function backup() {
  const lead = await leader();
  for (const node of [lead, live().find((n) => n.id !== lead.id)]) {
    const file = join(dir, `backup-${node.id}`);
    const done = await command(node, "backup", file);
    expect(done.code === 0, `a backup from node ${node.id}${done.code === 0 ? "" : `: ${done.err}`}`);
    const verified = await promisify(execFile)(ctl, ["backup", "verify", file]).then(
      () => true,
      () => false,
    );
    expect(verified, "the backup is valid");
  }
}

// ---- Main
const info = JSON.parse(
  await run(script, ["up", "--nodes", "3", "--dir", dir, "--base-port", String(base), "--json"], {
    timeoutMs: 180000,
  }).then((t) => t.slice(t.indexOf("{"))),
);
for (const n of info.nodes) nodes.set(n.id, { ...nodeOf(n.id), pid: n.pid });
print(`seed ${arg.seed}, ${dir}`);
load = new Load({ seed: arg.seed, nodes: live, logins: info.logins, ca: readFileSync(info.ca) });
await until(() => load.confirmed.size > 100, "load runs");
await step("grow", 5000, grow);
await step("shrink", 5000, shrink);
await step("replace", 15000, replace);
await step("damage", 5000, damage);
await step("restart", 5000, restart);
await step("backup", 5000, backup);
await step("certificates", 5000, certificates);
const missing = await load.finish();
expect(
  missing.length === 0,
  `nothing that was confirmed is lost: ${load.confirmed.size} confirmed, ${missing.length} missing`,
);
expect(load.broken === 0, "no body is corrupt");
for (const node of live()) await stop(node);
if (failed === 0 && !arg.keep) rmSync(dir, { recursive: true, force: true });
else (appendFileSync(join(dir, "drill"), "kept\n"), print(`kept: ${dir}`));
print(`${passed} passed, ${failed} failed`);
process.exit(failed === 0 ? 0 : 1);
