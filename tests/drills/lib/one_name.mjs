// The faults and checks of the one-name drill. Its argument is a directory that has the Go client.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { PYTHON, program, root, until } from "../../e2e/lib/harness.mjs";
import { hostOf, Lan } from "./support/lan.mjs";
import { must, Operator } from "./support/machines.mjs";

const IDS = [1, 2, 3];
const NAME = "q.example.net";
const CONNECTIONS_PER_MACHINE = 10;
// A client that waits for the silent machine needs over two minutes, which is the kernel's limit for a connection.
const LIMIT_SECS = 30;
const ipv6Of = (id) => `fd99::${id}`;

const C_CLIENT = `#include <holdfast.h>
int main(void) {
    struct holdfast *client = 0;
    struct holdfast_error error;
    return holdfast_connect(0, &client, &error) != 0 ||
           holdfast_publish(client, "orders", &(struct holdfast_publication){.json = "1"}, 0, &error) != 0;
}`;
const CLIENTS = {
  "the C library": "./publish-c",
  "the Go library": "./publish-go",
  "the JavaScript library": `node --input-type=module -e 'const client = await (await import("holdfast-mq")).connect();
    await client.queue("orders").publish("hello"); await client.close()'`,
  "the Python library": `"${PYTHON}" -c 'import holdfast; c = holdfast.connect(); c.queue("orders").publish("hello"); c.close()'`,
  "holdfastctl over WebSocket": "env -u HOLDFAST_ADMIN_URL holdfastctl pub --queue orders hello",
  "holdfastctl over the admin port": `env -u HOLDFAST_URL holdfastctl --url https://${NAME}:9523 queue show orders`,
  "the guide's Python program": `"${PYTHON}" publish.py hello`,
  "the guide's JavaScript program": "node publish.mjs hello",
};

const lan = await Lan.enter();
if (!lan) {
  console.log("skipped: no network namespaces here");
  process.exit(77);
}
const home = process.argv[2];
const operator = new Operator(home, lan, IDS);
const readPage = (page) => readFileSync(join(root, page), "utf8");
const guide = readPage("docs/operations/install.md").split("## One name for all nodes")[1];
let dnsServer;
process.on("exit", () => {
  dnsServer?.kill();
  for (const machine of operator.machines) machine.stop();
});
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

function installClients() {
  for (const [, code, name] of readPage("docs/guides/websocket.md").matchAll(
    /^```\w+\n((?:#|\/\/) (\S+)\n.*?)^```$/gms,
  ))
    writeFileSync(join(home, name), code);
  cpSync(join(root, "src/client/js"), join(home, "node_modules/holdfast-mq"), { recursive: true });
  cpSync(join(root, "src/client/python/holdfast"), join(home, "holdfast"), { recursive: true });
  symlinkSync(join(root, "tests/e2e/node_modules/ws"), join(home, "node_modules/ws"));
  const library = join(dirname(program("ctl", "holdfastctl")), "../client/libholdfast.so.1");
  const words = ["-x", "c", "-", "-x", "none", library, `-I${root}/src/client`, `-Wl,-rpath,${dirname(library)}`];
  execFileSync("cc", [...words, "-o", join(home, "publish-c")], { input: C_CLIENT });
}

/** Serves the guide's records with this network's addresses, and makes that server the only one of this program. */
async function startDns() {
  execFileSync("ip", ["address", "add", `${ipv6Of(100)}/64`, "dev", "lan", "nodad"]);
  for (const id of IDS) lan.at(id, `ip address add ${ipv6Of(id)}/64 dev cable nodad`);
  const records = [...guide.matchAll(/^(\S+) +60 +IN +(A|AAAA|CNAME) +(\S+)$/gm)].map(([, name, type, value]) =>
    type === "CNAME"
      ? `--cname=${name}.example.net,${value}.example.net`
      : `--host-record=${name}.example.net,${(type === "A" ? hostOf : ipv6Of)(value.at(-1))}`,
  );
  assert.equal(records.length, 7);
  const nodes = IDS.map((id) => `--host-record=node${id}.example.net,${hostOf(id)},${ipv6Of(id)}`);
  // dnsmasq supports a wildcard only in a zone for which it is authoritative.
  const zone = [`--auth-server=ns.example.net,${hostOf(100)}`, "--auth-zone=example.net"];
  const options = ["--no-daemon", "--conf-file=/dev/null", "--no-resolv", "--no-hosts", "--pid-file="];
  dnsServer = spawn("dnsmasq", [...options, ...zone, ...records, ...nodes], { stdio: "ignore" });
  writeFileSync(join(home, "resolv.conf"), `nameserver ${hostOf(100)}\n`);
  execFileSync("mount", ["--bind", join(home, "resolv.conf"), "/etc/resolv.conf"]);
  await until(async () => (await must(operator.run(`getent ahosts orders.${NAME} | grep -c STREAM`))) === "6\n");
}

/** Runs the guide's command, installs and starts the nodes, and returns the output of `holdfastctl env`. */
async function setUp() {
  await must(operator.run(/^\$ (holdfastctl setup create .*\\\n.*)$/m.exec(guide)[1]));
  for (const machine of operator.machines) {
    await must(machine.install({ bundle: `holdfast-cluster/node${machine.number}.example.net.bundle` }));
    machine.start();
  }
  await until(() => must(operator.run("holdfastctl queue declare orders")), 120000, 500);
  return must(operator.run("holdfastctl env"));
}

/** Makes a machine drop everything except neighbor discovery, without which a connection would fail by itself. */
function silence(id) {
  const rules = `table inet drill {
    chain input { type filter hook input priority 0; icmpv6 type { nd-neighbor-solicit, nd-neighbor-advert } accept
      tcp dport { 443, 9523 } tcp flags syn counter; drop; }
    chain output { type filter hook output priority 0; meta l4proto tcp drop; }
  }`;
  execFileSync("sh", ["-c", `${lan.inside(id)} nft -f -`], { input: rules });
}
const droppedAttempts = (id) => Number(/packets (\d+)/.exec(lan.at(id, "nft list table inet drill"))[1]);

/** Waits until the other two nodes have a leader. A client that connects earlier is not what the drill measures. */
function awaitQuorum(silentId) {
  const others = operator.machines.filter(({ number }) => number !== silentId);
  return until(() => Promise.all(others.map((machine) => must(machine.command("queue show orders", 3)))), 120000, 200);
}

const results = [];
function check(name, isOk, detail) {
  console.log(`${isOk ? "ok  " : "FAIL"} ${name}: ${detail}`);
  results.push(isOk);
}

installClients();
await startDns();
const variables = await setUp();
const hosts = ["HOLDFAST_URL", "AMQP_URL", "AWS_ENDPOINT_URL"].map(
  (name) => new URL(new RegExp(`^export ${name}=(.*)`, "m").exec(variables)[1]).hostname,
);
check(
  "env prints the one name",
  hosts.every((host) => host === NAME),
  hosts.join(),
);

const tallies = Object.fromEntries(Object.keys(CLIENTS).map((name) => [name, { successes: 0, dropped: 0, error: "" }]));
for (const id of IDS) {
  silence(id);
  await awaitQuorum(id);
  for (const [name, command] of Object.entries(CLIENTS)) {
    const before = droppedAttempts(id);
    for (let i = 0; i < CONNECTIONS_PER_MACHINE; i++) {
      const line = `${variables}\nQUEUE_URL=wss://orders.${NAME}/ timeout ${LIMIT_SECS} ${command}`;
      const { isOk, err } = await operator.run(line);
      if (isOk) tallies[name].successes++;
      else tallies[name].error = `, and one failed: ${err.trim().split("\n").at(-1) || "no answer"}`;
    }
    tallies[name].dropped += droppedAttempts(id) - before;
  }
  lan.at(id, "nft delete table inet drill");
  await until(() => must(operator.machines[id - 1].command("queue show orders", 3)), 120000, 200);
}
const total = IDS.length * CONNECTIONS_PER_MACHINE;
// A client that never tried the silent machine would prove nothing.
for (const [name, { successes, dropped, error }] of Object.entries(tallies))
  check(name, successes === total && dropped > 0, `${successes} of ${total}, with ${dropped} dropped attempts${error}`);
const failed = results.filter((isOk) => !isOk).length;
console.log(`${results.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
