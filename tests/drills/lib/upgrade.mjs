// The upgrade drill. The load comes from Holdfast's JavaScript library and from the AWS SDK, both with default settings.
// The drill never retries a call, so every error that a library passes to the application fails the drill.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import dns from "node:dns";
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import net from "node:net";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { Cluster, root, sleep, until } from "../../e2e/lib/harness.mjs";

const SQS_HOST = "sqs.holdfast.test";
const SQS_PORT = Number(process.env.DRILL_PORT ?? 24400);
const SENDERS = 3; // The number of concurrent senders of each library.
const SEND_PAUSE_MS = 20;

const build = process.env.HOLDFAST_BIN ?? join(root, "build");
const { values: options } = parseArgs({
  options: {
    old: { type: "string", default: build },
    new: { type: "string", default: join(build, "tests/drills/next") },
  },
});

/** Returns the directory of a build and the paths of its programs. Skips the drill if a program is missing. */
function findBuild(dir) {
  const find = (subdir, name) => [resolve(dir, name), resolve(dir, "src", subdir, name)].find(existsSync);
  const found = { dir: resolve(dir), server: find("server", "holdfastd"), ctl: find("ctl", "holdfastctl") };
  if (found.server && found.ctl) return found;
  console.log(`${dir} lacks holdfastd or holdfastctl: run tests/run drills upgrade, which builds them`);
  return process.exit(77);
}

/** Runs a program without blocking the load, and returns its exit status and its output. */
const run = (file, ...args) =>
  new Promise((done) => {
    execFile(file, args, { timeout: 300000 }, (error, out, err) =>
      done({ code: error ? (error.code ?? 1) : 0, out, text: out + err }),
    );
  });

/** Sends numbered messages through one library, and records what the application observes. */
class Load {
  confirmed = new Set();
  received = new Set();
  errors = [];
  repeats = 0;
  longestMs = 0;
  isSending = true;
  #next = 0;

  constructor(name) {
    this.name = name;
  }

  fail = (error) => {
    this.errors.push(`${new Date().toISOString()} ${error.name}: ${error.message}`);
  };

  receive(body) {
    if (this.received.has(body)) this.repeats++;
    this.received.add(body);
  }

  startSenders(send) {
    this.senders = Promise.all(
      Array.from({ length: SENDERS }, async () => {
        while (this.isSending) {
          const [body, began] = [String(this.#next++), Date.now()];
          await send(body).then(() => this.confirmed.add(body), this.fail);
          this.longestMs = Math.max(this.longestMs, Date.now() - began);
          await sleep(SEND_PAUSE_MS);
        }
      }),
    );
  }

  /** Stops sending, waits for every confirmed message, and closes the client. */
  async finish() {
    this.isSending = false;
    await this.senders;
    await until(() => [...this.confirmed].every((body) => this.received.has(body)), 90000, 200).catch(() => {});
    await this.close();
  }
}

async function startLibraryLoad(cluster) {
  // The library is copied to a directory in which it finds its dependency.
  const modules = join(cluster.dir, "node_modules");
  cpSync(join(root, "src/client/js"), join(modules, "holdfast"), { recursive: true });
  symlinkSync(join(root, "tests/e2e/node_modules/ws"), join(modules, "ws"));
  const { connect } = await import(join(modules, "holdfast/index.js"));
  const load = new Load("the Holdfast library");
  const logger = { info() {}, warn() {}, error: (text) => load.fail(new Error(text)) };
  const client = await connect({
    urls: cluster.info.nodes.map((node) => node.url),
    accessKey: cluster.info.access_key,
    ca: cluster.info.ca,
    logger,
  });
  const queue = await client.declareQueue("library");
  const consumer = await queue.consume((message) => load.receive(message.body), { concurrency: 10 });
  consumer.done.catch(load.fail);
  load.startSenders((body) => queue.publish(body));
  load.close = () => client.close().catch(load.fail);
  return load;
}

/** Makes SQS_HOST resolve to all nodes in rotation, like a DNS name with three addresses and no health checks. */
function resolveToAllNodes() {
  const { lookup } = dns;
  let turn = 0;
  dns.lookup = (name, how, done) => {
    if (name !== SQS_HOST) return lookup(name, how, done);
    turn++;
    return process.nextTick(
      done,
      null,
      [0, 1, 2].map((i) => ({ address: `127.0.0.${1 + ((turn + i) % 3)}`, family: 4 })),
    );
  };
  net.setDefaultAutoSelectFamily(true); // Trying every address is the default from Node.js 20 on.
}

async function startSdkLoad(cluster) {
  const { SQS } = createRequire(join(root, "tests/e2e/"))("@aws-sdk/client-sqs");
  const { id: accessKeyId, secret: secretAccessKey } = cluster.info.access_key;
  resolveToAllNodes();
  const sqs = new SQS({
    endpoint: `http://${SQS_HOST}:${SQS_PORT}`,
    region: "us-east-1",
    credentials: { accessKeyId, secretAccessKey },
  });
  const { QueueUrl } = await sqs.createQueue({ QueueName: "sdk" });
  const load = new Load("the AWS SDK");
  let isReceiving = true;
  const receiveOnce = async () => {
    const { Messages = [] } = await sqs.receiveMessage({ QueueUrl, MaxNumberOfMessages: 10, WaitTimeSeconds: 2 });
    for (const message of Messages) load.receive(message.Body);
    await Promise.all(
      Messages.map(({ ReceiptHandle }) => sqs.deleteMessage({ QueueUrl, ReceiptHandle }).catch(load.fail)),
    );
  };
  const receiver = (async () => {
    while (isReceiving)
      await receiveOnce()
        .catch(load.fail)
        .then(() => sleep(SEND_PAUSE_MS));
  })();
  load.startSenders((MessageBody) => sqs.sendMessage({ QueueUrl, MessageBody }));
  load.close = async () => {
    isReceiving = false;
    await receiver;
    sqs.destroy();
  };
  return load;
}

const [oldBuild, newBuild] = [findBuild(options.old), findBuild(options.new)];
process.env.HOLDFAST_BIN = oldBuild.dir;
const cluster = await Cluster.up({ set: { "election-timeout-ms": 1000, "sqs-listen": `127.0.0.{id}:${SQS_PORT}` } });
const { nodes } = cluster.info;
const ctl = (node, ...args) => run(join(node.dir, "bin/holdfastctl"), "--json", "--socket", node.socket, ...args);
const query = async (node, ...args) => JSON.parse((await ctl(node, ...args)).out);
const dataOf = (node) => join(node.dir, "data");
const logOf = (node) => readFileSync(join(node.dir, "log"), "utf8");

// This script stands in for the package manager and systemd. It installs a build in NODE/bin and restarts the node.
const installer = join(cluster.dir, "install");
writeFileSync(
  installer,
  `#!/bin/sh -e
ln -sf "$1" "$2" "$NODE/bin/"
'${root}/deploy/local-cluster' stop "\${NODE##*node}" --dir "$NODE/.."
HOLDFAST_BIN="$NODE/bin" exec '${root}/deploy/local-cluster' start "\${NODE##*node}" --dir "$NODE/.."
`,
  { mode: 0o755 },
);
const install = (node, { server, ctl: tool }) => run("env", `NODE=${node.dir}`, installer, server, tool);

/** Installs a build on the given nodes with deploy/rolling, and checks that they run its version. */
async function roll(to, which = nodes) {
  const result = await run(
    join(root, "deploy/rolling"),
    "--via",
    "env NODE={} sh -c",
    "--ctl",
    "$NODE/bin/holdfastctl --socket $NODE/control.sock",
    "--do",
    `${installer} ${to.server} ${to.ctl}`,
    "--wait",
    "60",
    ...which.map((node) => node.dir),
  );
  assert.equal(result.code, 0, result.text);
  const { version } = JSON.parse((await run(to.ctl, "--json", "--version")).out);
  for (const node of which) assert.equal((await query(node, "cluster", "status")).version, version);
  console.log(`  ${result.out.trim().split("\n").at(-1)}`);
}

const formatVersions = () =>
  until(async () => {
    const { format_version: current, max_format_version: max } = await query(nodes[0], "cluster", "format-version");
    return current && { current, max };
  });

/** Returns the format version in the header of the node's newest snapshot (holdfast-files(5)), or 0 if it has none. */
function snapshotVersion(node) {
  const dir = join(dataOf(node), "snapshots");
  const newest = readdirSync(dir)
    .filter((name) => name.endsWith(".snap"))
    .sort()
    .at(-1);
  return newest ? readFileSync(join(dir, newest)).readUInt16LE(4096 + 8 + 8) : 0;
}

let [passed, failed] = [0, 0];
let loads = [];
let first; // The format version of the old build.
let raised; // The format version of the new build.
const REFUSAL =
  /the data has format version \d+, but this program supports only versions up to \d+: run a newer version/;

/** Runs one step of the drill while both libraries make progress. Throws if the step fails. */
async function step(title, body) {
  console.log(title);
  const before = loads.map((load) => load.confirmed.size);
  for (const load of loads) load.longestMs = 0;
  await body();
  const after = loads.map((load) => load.confirmed.size);
  await until(() => loads.every((load, i) => load.confirmed.size > after[i] + 20));
  for (const [i, load] of loads.entries())
    console.log(
      `  ${load.name}: ${load.confirmed.size - before[i]} sent, the slowest in ${load.longestMs} ms, ${load.errors.length} errors`,
    );
  passed++;
}

async function upgradeAndRollBack() {
  first = (await formatVersions()).current;
  await step("upgrade", async () => {
    await roll(newBuild);
    const { current, max } = await formatVersions();
    assert.equal(current, first, "an upgrade must not raise the format version");
    raised = max;
  });
  await step("roll back", async () => {
    const backup = join(cluster.dir, "before.backup");
    assert.equal((await ctl(nodes[0], "backup", backup)).code, 0);
    assert.equal(
      (await run(oldBuild.ctl, "backup", "verify", backup)).code,
      0,
      "the old build reads a backup of the new build",
    );
    await roll(oldBuild);
  });
  await step("upgrade again", async () => {
    await roll(newBuild, nodes.slice(0, 2));
    const early = await ctl(nodes[0], "cluster", "format-version", String(raised));
    if (raised > first) assert.match(early.text, /every member must be running a release that supports it/);
    await roll(newBuild, nodes.slice(2));
  });
}

/** Starts the old build on a node, checks that it exits and says why, and returns to the new build. */
async function refuseOldBuild(node) {
  const logged = logOf(node).length;
  await install(node, oldBuild);
  const line = await until(() =>
    logOf(node)
      .slice(logged)
      .split("\n")
      .find((text) => REFUSAL.test(text)),
  );
  await until(async () => JSON.parse(await cluster.command("status", "--json")).nodes[node.id - 1].pid === 0);
  console.log(`  ${line}`);
  const check = await run(oldBuild.ctl, "data", "check", dataOf(node));
  assert.match(check.text, /^unsupported: .*newer version/m);
  assert.doesNotMatch(check.text, /damaged|skip/i);
  assert.deepEqual(
    readdirSync(dataOf(node)).filter((name) => name.startsWith("quarantine")),
    [],
  );
  const result = await install(node, newBuild);
  assert.equal(result.code, 0, result.text);
  await until(async () => (await query(node, "cluster", "status")).ready);
}

async function raiseFormatVersion() {
  await step(`raise the format version from ${first} to ${raised}`, async () => {
    const result = await ctl(nodes[0], "cluster", "format-version", String(raised));
    assert.equal(result.code, 0, result.text);
    await until(() => snapshotVersion(nodes[0]) === raised);
    assert.ok(snapshotVersion(nodes[2]) < raised);
  });
  await step("the old build refuses a snapshot in the new format", () => refuseOldBuild(nodes[0]));
  await step("the old build refuses a log in the new format", () => refuseOldBuild(nodes[2]));
  await step("the old build refuses a backup in the new format", async () => {
    const backup = join(cluster.dir, "after.backup");
    assert.equal((await ctl(nodes[0], "backup", backup)).code, 0);
    const result = await run(oldBuild.ctl, "backup", "verify", backup);
    assert.equal(result.code, 1);
    assert.match(result.text, REFUSAL);
  });
}

function checkLoad({ name, confirmed, received, errors, repeats }) {
  const lost = [...confirmed].filter((body) => !received.has(body));
  console.log(
    `${name}: ${confirmed.size} confirmed, ${lost.length} lost, ${repeats} received again, ${errors.length} errors`,
  );
  for (const error of errors.slice(0, 10)) console.log(`  FAILED: ${error}`);
  for (const problems of [lost, errors]) {
    if (problems.length === 0) passed++;
    else failed++;
  }
}

try {
  for (const node of nodes) {
    mkdirSync(join(node.dir, "bin"));
    symlinkSync(oldBuild.ctl, join(node.dir, "bin/holdfastctl"));
  }
  // After its first restart, node 1 takes frequent snapshots, and the other nodes take none. The old build therefore
  // meets the new format in a snapshot on node 1, and in the log on node 3.
  writeFileSync(join(nodes[0].dir, "holdfast.conf"), "snapshot-min-bytes = 65536\n", { flag: "a" });
  loads = [await startLibraryLoad(cluster), await startSdkLoad(cluster)];
  await upgradeAndRollBack();
  if (raised > first) await raiseFormatVersion();
  else assert.ok(process.argv.length > 2, "the test build must support a higher format version");
  for (const load of loads) await load.finish().then(() => checkLoad(load));
  await until(
    async () =>
      new Set(await Promise.all(nodes.map(async (node) => (await query(node, "cluster", "digest")).digest ?? node.id)))
        .size === 1,
  );
  console.log("all nodes have the same state");
  passed++;
} catch (error) {
  console.log(`FAILED: ${error.stack}`);
  failed++;
}
if (failed === 0) {
  cluster.down();
} else {
  cluster.run("down");
  console.log(`kept: ${cluster.dir}`);
}
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
