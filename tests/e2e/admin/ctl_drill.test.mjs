// Tests `holdfastctl cluster drill`. The last tests take the cluster apart.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import net from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { Cluster, printed, program, until } from "../lib/harness.mjs";

const EXIT = { failed: 1, usage: 2, unreachable: 6, refused: 7 };
let cluster;

const path = (name) => join(cluster.dir, name);
const node = (id) => cluster.info.nodes[id - 1];
const local = (id = 1) => ["--socket", node(id).socket];
const remote = (...ids) => ["--url", ids.map((id) => node(id).admin).join(), "--ca", cluster.info.ca];
const keyFile = () => ["--key-file", path("access-key.json")];
const queues = () => cluster.ctl(1, "queue", "list").queues.map(({ queue }) => queue);
const term = () => cluster.ctl(1, "cluster", "leader").term;
const column = (rows, name) => rows.map((row) => row[name]);

/** Starts a drill in its own process group. `ended` resolves to its exit status and its JSON document. */
function start(args, env = {}) {
  const child = spawn(program("ctl", "holdfastctl"), ["cluster", "drill", "--json", "--timeout", "30", ...args], {
    env: { ...process.env, HOME: cluster.dir, ...env },
    detached: true,
    timeout: 90000,
  });
  const drill = { stdout: "", stderr: "", signal: (name) => process.kill(-child.pid, name) };
  for (const stream of ["stdout", "stderr"]) child[stream].on("data", (data) => (drill[stream] += data));
  drill.ended = once(child, "close").then(([status]) => ({ status, ...JSON.parse(drill.stdout || "{}") }));
  drill.queue = () => until(() => /on the queue (\S+)\n/.exec(drill.stderr)?.[1] ?? assert.fail(drill.stderr));
  return drill;
}

/** Runs a drill, and repeats it if it is refused because a busy machine has made a node slow. */
const run = (...args) =>
  until(async () => {
    const report = await start(args).ended;
    assert.notEqual(report.status, EXIT.refused, report.error);
    return report;
  }, 90000);

/** Calls fault(queue) during a drill with --watch, and returns the report. */
async function watch(args, fault) {
  const drill = start(["--watch", ...args]);
  try {
    await fault(await drill.queue());
  } finally {
    drill.signal("SIGINT");
  }
  return drill.ended;
}

/** Sends a command to the control socket of node 1, and returns the reply. */
async function request(line) {
  const socket = net.connect(node(1).socket);
  socket.write(`${line}\n`);
  const [reply] = await once(createInterface(socket), "line");
  socket.destroy();
  return JSON.parse(reply);
}

/** Returns the options for a control socket that calls edit(argv, json, reply) on each reply of node 1. */
async function edited(t, edit) {
  const server = net.createServer(async (socket) => {
    socket.on("error", () => {}); // An interrupted drill does not read the reply.
    const lines = createInterface(socket);
    const [line] = await once(lines, "line");
    lines.close();
    const reply = await request(line);
    edit(JSON.parse(line).argv.join(" "), reply.json, reply);
    socket.end(`${JSON.stringify(reply)}\n`);
  });
  await once(server.listen(path("edited.sock")), "listening");
  t.after(() => server.close());
  return ["--socket", path("edited.sock")];
}

before(async () => (cluster = await Cluster.up()), { timeout: 120000 });
after(() => cluster?.down());

test("each node leads in turn, and the cluster ends as it began", async () => {
  const firstTerm = term();
  const report = await run(...remote(1, 2, 3), ...keyFile());
  assert.deepEqual([report.error, report.status, report.lost, report.duplicated], [undefined, 0, 0, 0]);
  assert.deepEqual(column(report.transfers, "to").sort(), [1, 2, 3]);
  assert.equal(report.nodes.filter(({ sent }) => sent > 0).length, 3);
  assert.equal(cluster.ctl(1, "cluster", "leader").leader, report.transfers[0].from);
  assert.ok(term() >= firstTerm + 3);
  assert.deepEqual(queues(), ["demo"]);
});

test("lost and duplicated probes fail the drill, and --watch moves no leader", async () => {
  const firstTerm = term();
  const report = await watch([...remote(3), ...keyFile()], async (queue) => {
    assert.equal(cluster.ctl(1, "consumer", "list", queue).sessions.length, 3);
    await until(() => cluster.ctl(1, "queue", "show", queue).acked_total > 0);
    const stolen = printed("sub", queue, "--count", "2", "--capacity", "1", ...remote(1), ...keyFile()).split("\n");
    for (let i = 0; i < 2; i++) cluster.ctl(1, "pub", queue, stolen[0]);
  });
  assert.deepEqual([report.status, report.passed, report.lost, report.duplicated], [EXIT.failed, false, 1, 1]);
  assert.equal(report.error, "the cluster lost 1 confirmed probe");
  assert.deepEqual([term(), queues()], [firstTerm, ["demo"]]);
});

test("a killed drill leaves no queue", async () => {
  const drill = start(["--watch", ...remote(1), ...keyFile()]);
  const { settings } = cluster.ctl(1, "queue", "show", await drill.queue());
  drill.signal("SIGKILL");
  assert.ok(settings["retention-secs"] > 3600 && settings["delete-unused-secs"] > 0);
  await until(() => queues().length === 1);
});

test("an interrupted drill fails and leaves no queue", async (t) => {
  const socket = await edited(t, (command, json) => {
    if (command === "problem list") json.problems = [];
    if (command === "cluster leader") drill.signal("SIGTERM");
  });
  const drill = start(socket);
  const { status, error, transfers } = await drill.ended;
  assert.deepEqual([status, error, transfers, queues()], [EXIT.failed, "the drill was interrupted", [], ["demo"]]);
});

test("a problem of a node stops the drill before the next transfer, unlike a problem of a queue", async (t) => {
  const problems = [
    { kind: "no-consumer", severity: "critical", queue: "demo" },
    { kind: "certificate", severity: "warn", node: 1 },
    { kind: "logins-failing", severity: "warn" },
    { kind: "two-voters", severity: "warn" },
    { kind: "node-crashing", severity: "critical", node: 2 },
  ];
  const socket = await edited(t, (command, json) => {
    if (command === "problem list") json.problems = problems;
    if (command.startsWith("cluster step-down")) problems.push({ kind: "disk-slow", node: 3, text: "slow disk" });
  });
  const { status, error, transfers } = await start(socket).ended;
  assert.match(error, /unhealthy cluster: node 3: slow disk/);
  assert.deepEqual([status, transfers.length, queues()], [EXIT.refused, 1, ["demo"]]);
});

test("the drill is refused if critical problems of queues may hide those of a node", async (t) => {
  const problems = Array(50).fill({ kind: "nearly-full", severity: "critical", queue: "demo" });
  const socket = await edited(t, (command, json) => {
    if (command === "problem list") Object.assign(json, { problems, problem_count: 51 });
  });
  const { status, error } = await start(socket).ended;
  assert.equal(status, EXIT.refused);
  assert.match(error, /at least 50 critical problems/);
});

test("a listener must present the certificate that its node has reported", async (t) => {
  const socket = await edited(t, (command, json) => {
    if (command.startsWith("node endpoint")) json.certificate = "0".repeat(64);
  });
  const { status, error } = await start(["--watch", ...socket], { SSL_CERT_FILE: cluster.info.ca }).ended;
  assert.match(error, /cannot probe node 1: .*certificate/);
  assert.deepEqual([status, queues()], [EXIT.unreachable, ["demo"]]);
});

test("only --watch skips a connected node that does not respond", async (t) => {
  const silent = cluster.ctl(1, "cluster", "leader").leader === 2 ? 3 : 2;
  const socket = await edited(t, (command, json, reply) => {
    if (command === "problem list") json.problems = [];
    if (command === `node endpoint ${silent}`) Object.assign(reply, { exit: EXIT.refused, text: "no endpoint" });
  });
  assert.equal((await start(socket).ended).error, "no endpoint");
  const { status, nodes } = await watch(socket, () => {});
  assert.deepEqual([status, column(nodes, "id")], [0, [1, 2, 3].filter((id) => id !== silent)]);
});

test("the drill requires a cluster administrator", async () => {
  const { id, secret } = cluster.ctl(1, "key", "create", "viewer", "--allow", "*:inspect,manage");
  const env = { HOLDFAST_ACCESS_KEY: `${id}:${secret}` };
  await until(async () => /permission/.test((await start(["--watch", ...remote(1)], env).ended).error));
  assert.equal((await start(["--seconds", "1", ...local()]).ended).status, EXIT.usage);
});

test("--watch passes if the leader is killed", async () => {
  await cluster.leadBy(3);
  const report = await watch(local(), async () => {
    process.kill(cluster.pids()[2], "SIGKILL");
    await until(() => [1, 2].includes(cluster.ctl(1, "cluster", "leader").leader));
  });
  assert.deepEqual([report.error, report.status, report.lost, report.duplicated], [undefined, 0, 0, 0]);
  assert.deepEqual(column(report.nodes, "disconnected"), [false, false, true]);
});

test("a cluster with a stopped node is not disturbed, but can be watched", async () => {
  const firstTerm = term();
  const { status, error } = await start(local()).ended;
  assert.match(error, /unhealthy cluster: node 3 is not connected/);
  assert.deepEqual([status, term(), queues()], [EXIT.refused, firstTerm, ["demo"]]);
  assert.deepEqual(column((await watch(local(), () => {})).nodes, "id"), [1, 2]);
});

test("a standby is not probed and does not lead", async (t) => {
  const socket = await edited(t, (command, json) => {
    if (command === "problem list") json.problems = [];
    if (command !== "cluster members") return;
    json.members.pop();
    json.members.find(({ role }) => role === "voter").role = "standby";
  });
  const { status, transfers, nodes } = await start(socket).ended;
  assert.deepEqual([status, transfers, column(nodes, "voter").sort()], [0, [], [true]]);
});
