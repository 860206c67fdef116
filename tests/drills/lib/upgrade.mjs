// The upgrade drill. The load comes from Holdfast's JavaScript library and from the AWS SDK, both with default settings.
// The drill never retries a call, so every error that a library passes to the application fails the drill.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import dns from "node:dns";
import { cpSync, existsSync, mkdirSync, readFileSync, readdirSync, symlinkSync, writeFileSync } from "node:fs";
import { createRequire } from "node:module";
import { join, resolve } from "node:path";
import { parseArgs } from "node:util";
import { ADMIN_TOUR } from "../../e2e/lib/admin_tour.mjs";
import { Cluster, root, sleep, until } from "../../e2e/lib/harness.mjs";
import { Additions } from "./upgrade/additions.mjs";
import { Bins } from "./upgrade/bins.mjs";
import { PROTOCOLS, SQS_PORT } from "./upgrade/protocols.mjs";

const SQS_HOST = "sqs.holdfast.test";
const SENDERS = 3; // The number of concurrent senders of each library.
const SEND_PAUSE_MS = 20;
// These messages exceed both limits on the entries that stay in the log after a snapshot (raft/internal.h).
const FILLER = { count: 400, bytes: 60000 };
const IS_SHORT = process.env.DRILL_SHORT === "1";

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
  cpSync(join(root, "src/client/js"), join(modules, "holdfast-mq"), { recursive: true });
  symlinkSync(join(root, "tests/e2e/node_modules/ws"), join(modules, "ws"));
  const { connect } = await import(join(modules, "holdfast-mq/index.js"));
  const load = new Load("the Holdfast library");
  const logger = { info() {}, warn() {}, error: (text) => load.fail(new Error(text)) };
  const client = await connect({
    publishTimeoutSecs: Infinity,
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
const { Api } = await import("../../e2e/lib/api.mjs"); // This module runs the build in HOLDFAST_BIN.
Api.validates = false;
const cluster = await Cluster.up({
  set: {
    "election-timeout-ms": 1000,
    "resident-bytes": 65536,
    "sqs-listen": `127.0.0.{id}:${SQS_PORT}`,
    ...(IS_SHORT && { "drain-secs": 1 }),
  },
});
const { nodes } = cluster.info;
const ctl = (node, ...args) => run(join(node.dir, "bin/holdfastctl"), "--json", "--socket", node.socket, ...args);
const query = async (node, ...args) => JSON.parse((await ctl(node, ...args)).out);
const apiOf = (node) => new Api(cluster, node.id);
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
const localCluster = (verb, node) => [join(root, "deploy/local-cluster"), verb, String(node.id), "--dir", cluster.dir];
const isReady = async (node) => (await query(node, "cluster", "status")).ready;
const install = (node, { server, ctl: tool }) => run("env", `NODE=${node.dir}`, installer, server, tool);

/** Installs a build on the given nodes with deploy/rolling, checks that they run its version, and returns the
 * script's output. */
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
  return result.out;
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
// Only the test build has the additions of next.edits.
const additions = newBuild.dir.endsWith("/tests/drills/next") ? new Additions(cluster, apiOf, ctl) : undefined;
const TRASH_SINCE = 2;
let bins; // It stays undefined if the old build has no trash.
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

/** Transfers leadership without blocking the load. */
const leadBy = (node) =>
  until(async () => {
    if ((await query(node, "cluster", "status")).leader === node.id) return true;
    await ctl(node, "cluster", "step-down", "--to", String(node.id));
    return false;
  });

async function expectSameState() {
  const digestOf = async (node) => (await query(node, "cluster", "digest")).digest ?? node.id;
  await until(async () => new Set(await Promise.all(nodes.map(digestOf))).size === 1);
}

/** Runs the operations of every protocol and the admin commands through one node while another node leads. */
async function operateThrough(node, leader) {
  await leadBy(leader);
  const api = apiOf(node);
  const bystander = await cluster.admin({ node: node.id - 1 });
  const parts = [
    ...Object.entries(PROTOCOLS).map(([name, run]) => [name, () => run({ cluster, node, api })]),
    ...Object.entries(ADMIN_TOUR).map(([name, run]) => [
      `admin commands for ${name}`,
      () => run(api, { isMixed: true }),
    ]),
    ["another client", async () => assert.equal((await bystander.ask({ cmd: "getcfg" })).status, "Success.")],
  ];
  const errors = [];
  for (const [name, run] of parts) await run().catch((error) => errors.push(`${name}: ${error.stack}`));
  await bystander.drop();
  assert.equal(errors.length, 0, errors.join("\n"));
  assert.equal((await query(node, "cluster", "status")).leader, leader.id, "the leader has changed");
}

/** Makes node 1 send a snapshot to node 3, which has missed too many entries. The loader checks the digest. */
async function transferSnapshot() {
  const [sender, , receiver] = nodes;
  const logged = logOf(receiver).length;
  await leadBy(sender);
  await cluster.command("stop", String(receiver.id));
  const publisher = await cluster.publisher();
  for (let i = 0; i < FILLER.count; i++)
    assert.equal((await publisher.ask({ body: "x".repeat(FILLER.bytes), durability: 1 })).status, "Success.");
  await publisher.drop();
  await apiOf(sender).ok("msg/purge", { queue: "demo", all: true });
  const started = await run("env", `HOLDFAST_BIN=${receiver.dir}/bin`, ...localCluster("start", receiver));
  assert.equal(started.code, 0, started.text);
  await until(() => {
    assert.match(logOf(receiver).slice(logged), /event=snapshot\.restoring .*event=snapshot\.restored /s);
    return isReady(receiver);
  });
}

/** Tests a cluster in which nodes 1 and 2 run one build, and node 3 runs the other. */
async function runMixed(majority, minority, { operates }) {
  const [one, , three] = nodes;
  if (operates) {
    await step(`the ${majority} build leads, and clients use the ${minority} build`, () => operateThrough(three, one));
    await step(`the ${minority} build leads, and clients use the ${majority} build`, () => operateThrough(one, three));
  }
  await step(`the ${majority} build sends a snapshot to the ${minority} build`, transferSnapshot);
}

async function backUp(name) {
  const backup = join(cluster.dir, name);
  const result = await ctl(nodes[0], "backup", backup);
  assert.equal(result.code, 0, result.text);
  return backup;
}

async function upgradeAndRollBack() {
  const [one, two, three] = nodes;
  first = (await formatVersions()).current;
  await additions?.prepare(one);
  if (first >= TRASH_SINCE) bins = new Bins(ctl);
  await bins?.fill(one);
  await step("upgrade two nodes", () => roll(newBuild, [one, two]));
  await runMixed("new", "old", { operates: true });
  if (additions)
    await step("the additions are refused while one node runs the old build", async () => {
      const early = await ctl(one, "cluster", "format-version", String(first + 1));
      assert.match(early.text, /every member must be running a release that supports it/);
      await additions.expectRefused([one, two]);
      await additions.expectErrorCode({ old: three, next: two });
      await leadBy(three);
      await additions.expectRequestsRefused(one);
    });
  await step("upgrade the last node", async () => {
    await roll(newBuild, [three]);
    const { current, max } = await formatVersions();
    assert.equal(current, first, "an upgrade must not raise the format version");
    raised = max;
    await additions?.expectRefused(nodes);
    const result = await run(oldBuild.ctl, "backup", "verify", await backUp("before.backup"));
    assert.equal(result.code, 0, `the old build must read a backup of the new build: ${result.text}`);
  });
  await step("roll back two nodes", () => roll(oldBuild, [one, two]));
  await runMixed("old", "new", { operates: !IS_SHORT });
  await step("roll back the last node", () => roll(oldBuild, [three]));
  await step("upgrade again", async () => {
    const printed = await roll(newBuild);
    if (raised > first) assert.match(printed, new RegExp(`run: holdfastctl cluster format-version ${raised}$`, "m"));
  });
  if (bins) await step("the old build's bins are restored before the raise", () => bins.restore(two, "before"));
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
  const endings = logOf(node)
    .slice(logged)
    .match(/^.*(node\.fatal|assertion).*$/gm);
  assert.deepEqual(endings, [line]);
  const check = await run(oldBuild.ctl, "data", "check", dataOf(node));
  assert.match(check.text, /^unsupported: .*newer version/m);
  assert.doesNotMatch(check.text, /damaged|skip/i);
  assert.deepEqual(
    readdirSync(dataOf(node)).filter((name) => name.startsWith("quarantine")),
    [],
  );
  const result = await install(node, newBuild);
  assert.equal(result.code, 0, result.text);
  await until(() => isReady(node));
}

async function raiseFormatVersion() {
  await step(`raise the format version from ${first} to ${raised}`, async () => {
    await leadBy(nodes[1]);
    const result = await ctl(nodes[0], "cluster", "format-version", String(raised));
    assert.equal(result.code, 0, result.text);
    await until(() => snapshotVersion(nodes[0]) === raised);
    assert.ok(snapshotVersion(nodes[2]) < raised);
  });
  if (additions) await step("the additions work", () => additions.use(nodes));
  await step("the old build refuses a snapshot in the new format", () => refuseOldBuild(nodes[0]));
  await step("the old build refuses a log in the new format", () => refuseOldBuild(nodes[2]));
  await step("the old build refuses a backup in the new format", async () => {
    const result = await run(oldBuild.ctl, "backup", "verify", await backUp("after.backup"));
    assert.equal(result.code, 1);
    assert.match(result.text, REFUSAL);
  });
  await step("a snapshot in the new format is transferred", transferSnapshot);
  if (additions)
    await step("the additions survive a snapshot and a restore", async () => {
      await leadBy(nodes[2]);
      await additions.expectKept(nodes[2], join(cluster.dir, "before.backup"), join(cluster.dir, "after.backup"));
    });
  if (bins)
    await step("the old build's bins are restored after the raise", async () => {
      await leadBy(nodes[2]);
      await bins.restore(nodes[0], "after");
    });
  await step("clients use a follower in the new format", () => operateThrough(nodes[0], nodes[2]));
}

async function expectNewClusterInNewFormat() {
  process.env.HOLDFAST_BIN = newBuild.dir;
  const fresh = await Cluster.up({ nodes: 1 });
  try {
    assert.equal(fresh.ctl(1, "cluster", "format-version").format_version, raised);
  } finally {
    fresh.down();
  }
  console.log(`a new cluster starts with format version ${raised}`);
  passed++;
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
    symlinkSync(oldBuild.server, join(node.dir, "bin/holdfastd"));
    symlinkSync(oldBuild.ctl, join(node.dir, "bin/holdfastctl"));
  }
  // After its first restart, node 1 takes frequent snapshots, and node 3 takes none. The old build therefore meets the
  // new format in a snapshot on node 1, and in the log on node 3.
  writeFileSync(join(nodes[0].dir, "holdfast.conf"), "snapshot-min-bytes = 65536\n", { flag: "a" });
  writeFileSync(join(nodes[2].dir, "holdfast.conf"), `snapshot-min-bytes = ${2 ** 40}\n`, { flag: "a" });
  loads = [await startLibraryLoad(cluster), await startSdkLoad(cluster)];
  await upgradeAndRollBack();
  if (raised > first) await raiseFormatVersion();
  else assert.ok(process.argv.length > 2, "the test build must support a higher format version");
  for (const load of loads) await load.finish().then(() => checkLoad(load));
  await expectSameState();
  for (const node of nodes) assert.doesNotMatch(logOf(node), /event=client\.undecodable .*/);
  console.log("all nodes have the same state, and have decoded every message");
  passed++;
  await expectNewClusterInNewFormat();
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
