// Runs the commands that the bug report template asks for, after a crash of every kind of thread. Their output must lead
// to function names and lines, and must contain no secret or body.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { appendFileSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { constants } from "node:os";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, program, root, until } from "../lib/harness.mjs";
import { readLog } from "../lib/monitoring.mjs";

const server = program("server", "holdfastd");
const output = (...words) => execFileSync(words[0], words.slice(1), { encoding: "utf8" });
const secrets = [];
let cluster, node, config;

function secret() {
  secrets.push(randomBytes(16).toString("hex"));
  return secrets.at(-1);
}

/** Returns the lines of the console blocks in a Markdown text. */
const commandsIn = (text) => [...text.matchAll(/^# ((?:holdfast|journalctl).*)$/gm)].map((m) => m[1]);
const commands = commandsIn(readFileSync(join(root, ".github/ISSUE_TEMPLATE/bug_report.md"), "utf8"));

/** Runs a command of the template for the test's node, and returns all that it prints. */
function run(command, env = {}) {
  const [first, filter = "cat"] = command.split(" | ");
  const [name, ...args] = first.replace("/etc/holdfast/holdfast.conf", config).split(" ");
  if (name === "journalctl") return readFileSync(join(node.dir, "log"), "utf8");
  const options = { encoding: "utf8", env: { ...process.env, ...env } };
  const r =
    name === "holdfastd"
      ? spawnSync(server, args, options)
      : spawnSync(program("ctl", name), ["--socket", node.socket, ...args], options);
  assert.notEqual(r.stdout, "", `${command}: ${r.stderr}`);
  return execFileSync("sh", ["-c", filter], { input: r.stdout, encoding: "utf8" }) + r.stderr;
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1, set: { "log-level": "debug", "max-deliveries": 7 } });
  [node] = cluster.info.nodes;
  config = join(node.dir, "holdfast.conf");
  appendFileSync(config, `\n# An old token: ${secret()}\ninitial-admin-key: first:${secret()}\n`);
  secrets.push(/^cluster-token = (.*)/m.exec(readFileSync(config, "utf8"))[1]);
  secrets.push(...Object.values(cluster.info.logins).map((login) => login.password));
  secrets.push(cluster.ctl(1, "key", "create", "app", "--allow", "*:publish").secret);
  const publisher = await cluster.publisher();
  for (let i = 0; i < 3; i++) await publisher.ask({ body: secret(), durability: 2 });
  const subscriber = await cluster.subscriber(1);
  // A parser's error often quotes the body, and a worker passes it on as the failure reason.
  const reason = `"${secret()}" is not valid JSON`;
  await subscriber.ask({ id: (await subscriber.message()).id, ack: 0, reason });
  await Promise.all([publisher.drop(), subscriber.drop()]);
});
after(() => cluster.down());

test("the template asks for the commands of the troubleshooting page", () => {
  const page = readFileSync(join(root, "docs/operations/troubleshooting.md"), "utf8");
  assert.deepEqual(commands, commandsIn(page.split("## Reporting a bug")[1]));
});

test("holdfastctl and the shared library have build ids", () => {
  const library = join(dirname(program("ctl", "holdfastctl")), "../client/libholdfast.so.1");
  // HOLDFAST_BIN may name a directory that has only the programs.
  for (const file of [program("ctl", "holdfastctl"), ...(process.env.HOLDFAST_BIN ? [] : [library])])
    assert.match(output("readelf", "--notes", file), /Build ID: \w+/, file);
});

// A sanitizer writes its own report.
const skip = /__[at]san_init/.test(readFileSync(server, "latin1")) && "the server has a sanitizer";

for (const [thread, file] of [
  ["holdfastd", "src/server/main.c"],
  ["hf-network", "src/net/thread.c"],
  ["hf-disk", "raft/disk/"],
  ["hf-backlog", "src/store/disk/thread.c"],
  ["hf-metrics", "src/metrics/http.c"],
  ["hf-log", "src/base/log_relay.c"],
])
  test(`a crash of the thread ${thread} logs a backtrace`, { skip }, async (t) => {
    const [pid] = cluster.pids();
    const crashes = () => readLog(node).filter((line) => line.event === "process.crashed");
    const count = crashes().length;
    const task = readdirSync(`/proc/${pid}/task`).find(
      (id) => readFileSync(`/proc/${pid}/task/${id}/comm`, "utf8") === `${thread}\n`,
    );
    // Linux prefers the thread whose id is given, unless that thread blocks the signal.
    process.kill(Number(task), "SIGSEGV");
    t.after(async () => {
      await until(() => !JSON.parse(cluster.run("status", "--json")).nodes[0].pid);
      cluster.run("start", "1");
      await cluster.waitLeader();
    });
    const crash = await until(() => crashes()[count]);
    assert.deepEqual([crash.signal, crash.thread], ["SIGSEGV", thread]);
    assert.equal(`holdfastd ${crash.version}\n`, output(server, "--version"));
    assert.ok(output("readelf", "--notes", server).includes(`Build ID: ${crash.build_id}\n`), crash.build_id);
    const functions = output("addr2line", "-fip", "-e", server, ...crash.backtrace.split(" "));
    assert.match(functions, new RegExp(`\\w at \\S*${file}\\S*:\\d+`));
  });

test("no thread of holdfastctl blocks a fault, and its crash is logged", { skip }, async (t) => {
  const logins = join(cluster.dir, "test-logins.json");
  writeFileSync(logins, JSON.stringify(cluster.info.logins));
  const options = ["--url", node.url, "--ca", cluster.info.ca, "--login-file", logins];
  const sub = spawn(program("ctl", "holdfastctl"), ["sub", "--no-ack", ...options]);
  t.after(() => sub.kill());
  let errors = "";
  sub.stderr.on("data", (data) => (errors += data));
  await once(sub.stdout, "data");
  for (const id of readdirSync(`/proc/${sub.pid}/task`)) {
    const blocked = /^SigBlk:\s*(\w+)/m.exec(readFileSync(`/proc/${sub.pid}/task/${id}/status`, "utf8"))[1];
    assert.equal((BigInt(`0x${blocked}`) >> BigInt(constants.signals.SIGSEGV - 1)) & 1n, 0n);
  }
  sub.kill("SIGSEGV");
  assert.deepEqual(await once(sub, "close"), [null, "SIGSEGV"]);
  assert.match(errors, / event=process\.crashed signal=SIGSEGV .* backtrace="/);
});

test("the commands print the settings, but no secret or body", async () => {
  await until(() => run("holdfastctl problems").includes("is not valid JSON"));
  const environment = { HOLDFAST_CLUSTER_TOKEN: secret(), HOLDFAST_DRAIN_SECS: "9" };
  const report = [{}, environment]
    .flatMap((env) => [...commands, "holdfastctl queue show demo"].map((command) => run(command, env)))
    .join("\n");
  for (const line of [
    "max-deliveries = 7",
    "drain-secs = 9",
    "cluster-token = (hidden)",
    "initial-admin-key = (hidden)",
  ])
    assert.ok(report.includes(`\n${line}\n`), line);
  for (const text of secrets)
    for (const form of [text, Buffer.from(text).toString("base64"), Buffer.from(text).toString("hex")])
      assert.ok(!report.includes(form), `${form} is in the report`);
});
