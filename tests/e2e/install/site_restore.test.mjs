// Restores a lost cluster with `holdfastctl setup`. Each host is a loopback address and a directory that is installed
// with --root. The setup drill covers systemd and SSH.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { chmodSync, mkdtempSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { after, test } from "node:test";
import { connect } from "../amqp091/support.mjs";
import { program, until } from "../lib/harness.mjs";

const home = mkdtempSync(join(tmpdir(), "holdfast-site-"));
const [old, a, b, c] = [1, 2, 3, 4].map((n) => `127.49.${process.pid % 256}.${n}`);
const server = program("server", "holdfastd");
const env = {
  PATH: `${dirname(program("ctl", "holdfastctl"))}:${process.env.PATH}`,
  HOME: home,
  ASAN_OPTIONS: process.env.ASAN_OPTIONS ?? "",
};
const asRoot = { skip: process.getuid() !== 0 && "needs root" };
const nodes = new Map();
chmodSync(home, 0o755);

const read = (name) => readFileSync(join(home, name), "utf8");
const sh = (line) => spawnSync("bash", ["-eo", "pipefail", "-c", line], { cwd: home, env, encoding: "utf8" });
function must(line) {
  const result = sh(line);
  assert.equal(result.status, 0, `${line}: ${result.stderr}`);
  return result.stdout;
}
/** Checks that a command fails with `pattern`, and changes nothing below `dir`. */
function rejects(line, pattern, dir) {
  const list = () => must(`find ${dir} -printf '%p %u %m\\n' -type f -exec cksum {} +`);
  const before = list();
  const result = sh(line);
  assert.notEqual(result.status, 0);
  assert.match(result.stderr, pattern);
  assert.equal(list(), before);
}
const config = (host) => `${host}/etc/holdfast/holdfast.conf`;
const data = (host) => `${host}/var/lib/holdfast/data`;
const install = (host, source) =>
  `${source} | cat holdfast-cluster/${host}.bundle - | holdfastctl setup install - --root ${host}`;
const ready = () => until(() => sh("holdfastctl --timeout 1 queue list").status === 0);
const logged = (host, text) => until(() => read(`${host}.log`).includes(text));

function start(host, prefix = "") {
  const ports = { CLUSTER: 9453, WEBSOCKET: 9443, SQS_TLS: 9513, AMQP_TLS: 5671, ADMIN: 9523, METRICS: 9463 };
  const listeners = Object.entries(ports).map(([name, port]) => [`HOLDFAST_${name}_LISTEN`, `${host}:${port}`]);
  const stdio = ["ignore", "ignore", openSync(join(home, `${host}.log`), "w")];
  const child = spawn("sh", ["-c", `exec ${prefix} "$0" --config ${config(host)}`, server], {
    cwd: home,
    env: { ...env, ...Object.fromEntries(listeners) },
    stdio,
  });
  nodes.set(host, { child, exit: once(child, "exit") });
}
async function kill(...hosts) {
  for (const host of hosts) {
    nodes.get(host).child.kill("SIGKILL");
    await nodes.get(host).exit;
  }
}
after(async () => {
  await kill(...nodes.keys());
  rmSync(home, { recursive: true });
});

test("the first node of a cluster that has grown does not create another one after it loses its disk", async (t) => {
  const hosts = [5, 6, 7].map((n) => `127.49.${process.pid % 256}.${n}`);
  const [first, ...later] = hosts;
  const ctl = "HOME=$PWD/grown.home holdfastctl";
  const installOn = (host, bundle = `grown/${host}.bundle`) =>
    `HOLDFAST_CLUSTER_LISTEN=${host}:9453 holdfastctl setup install ${bundle} --root ${host}`;
  const succeeds = (line) => until(() => sh(line).status === 0);
  t.after(() => kill(...hosts.filter((host) => nodes.has(host))));
  must(`mkdir grown.home ${hosts.join(" ")}; ${ctl} setup create ${first} --dir grown
    cp grown/${first}.bundle alone.bundle; ${installOn(first)}`);
  // An installation that was interrupted before it created the data can be repeated.
  must(`rm -rf ${data(first)} ${first}/etc/holdfast/server.pem; ${installOn(first)}`);
  start(first);
  await succeeds(`${ctl} --timeout 1 queue declare kept`);
  for (const [i, host] of later.entries()) {
    must(`${ctl} setup invite ${host} --dir grown; ${installOn(host)}`);
    start(host);
    must(`${ctl} cluster add ${i + 2} ${host}:9453`);
  }
  await kill(...hosts);
  must(`rm -r ${data(first)}`);
  start(first);
  await until(() => /no data here|bootstrap.started/.test(read(`${first}.log`)));
  assert.match(read(`${first}.log`), /no data here/);
  await nodes.get(first).exit;
  rejects(installOn(first, "alone.bundle"), /has lost its data.*setup invite/, first);
  must(`sed -i /^auto-init/d ${config(first)}`); // The default is no.
  rejects(installOn(first, "alone.bundle"), /has lost its data/, first);

  for (const host of later) start(host);
  // On a busy machine, the later members can be too late for one attempt.
  await until(() => /second cluster/.test(sh(`rm -rf ${first}/*; ${installOn(first, "alone.bundle")}`).stderr));
  await succeeds(`${ctl} --timeout 1 queue list`);
  must(`${ctl} setup invite ${first} --dir grown`);
  rejects(installOn(first), /has lost its data/, first);
  must(`rm -r ${first}/etc/holdfast; ${installOn(first)}`);
  start(first);
  await succeeds(`holdfastctl --socket ${data(first)}/control.sock --timeout 1 queue list | grep kept`);
});

test("nodes without their volumes create no cluster, and only nodes with data prevent a restore", async (t) => {
  const hosts = [8, 9, 10].map((n) => `127.49.${process.pid % 256}.${n}`);
  const ctl = "HOME=$PWD/volumes.home holdfastctl";
  const local = (host) => `holdfastctl --socket ${data(host)}/control.sock --timeout 1`;
  const restore = "HOME=$PWD/copy holdfastctl setup restore volumes.backup --dir copy/volumes";
  const copy = () => must("rm -rf copy; mkdir copy; cp -a volumes copy");
  const mount = async (host) => {
    await kill(host);
    must(`rm -r ${data(host)}; mv ${host}.volume ${data(host)}`);
    start(host);
  };
  t.after(() => kill(...hosts));
  must(`mkdir volumes.home ${hosts.join(" ")}; ${ctl} setup create ${hosts.join(" ")} --dir volumes`);
  for (const host of hosts) must(`holdfastctl setup install volumes/${host}.bundle --root ${host}`);
  for (const host of hosts) start(host);
  await until(() => sh(`${ctl} --timeout 1 queue declare kept`).status === 0);
  must(`${ctl} backup volumes.backup`);
  await until(
    () => sh(`ls ${hosts.map((host) => `${host}/var/lib/holdfast`).join(" ")} | grep admin.key`).status !== 0,
  );
  await kill(...hosts);
  for (const host of hosts) must(`mv ${data(host)} ${host}.volume; mkdir ${data(host)}`);
  for (const host of hosts) start(host);
  for (const host of hosts) await until(() => /Mount the data volume/.test(sh(`${local(host)} problems`).stdout));
  assert.match(sh(`${ctl} --timeout 1 queue list`).stderr, /has no data/);
  copy();
  must(restore);

  // The last node has no leader and accepts no access key.
  await mount(hosts[2]);
  await until(() => /mount it and restart/.test(sh(`${local(hosts[0])} problems`).stdout));
  copy();
  rejects(restore, /still runs.*cluster recover/, "copy");
  nodes.get(hosts[2]).child.kill("SIGSTOP");
  rejects(restore, /still runs/, "copy");
  nodes.get(hosts[2]).child.kill("SIGCONT");

  // The first node has really lost its volume.
  await mount(hosts[1]);
  await until(() => sh(`${local(hosts[0])} queue list | grep kept`).status === 0);
});

test("setup renew accepts the new address of a node whose old one is gone", async (t) => {
  const [before, later] = [11, 12].map((n) => `127.49.${process.pid % 256}.${n}`);
  const ctl = "HOME=$PWD/moved.home holdfastctl";
  must(`mkdir moved.home ${later}; ${ctl} setup create ${before} --dir moved
    HOLDFAST_CLUSTER_LISTEN=${later}:9453 holdfastctl setup install moved/${before}.bundle --root ${later}`);
  start(later);
  t.after(() => kill(later));
  const renew = `${ctl} setup renew ${later} --dir moved --no-install`;
  const local = `holdfastctl --socket ${data(later)}/control.sock`;
  await until(() => sh(`${local} key show admin`).status === 0);
  rejects(renew, /not a node of this cluster.*cluster add/, "moved");
  must(`${local} cluster add 1 ${later}:9453; ${renew}
    holdfastctl setup install moved/${later}.bundle --renew --root ${later}`);
  nodes.get(later).child.kill("SIGHUP");
  await until(() => sh(`${ctl} queue list`).status === 0);
});

let created;

test("a node keeps no file with the admin key, even if its installation is repeated", async () => {
  const installCopy = `holdfastctl setup install ${old}/bundle --root ${old}`;
  const copies = () => sh(`grep -rlFf first.key ${old}`).stdout;
  created = must(`holdfastctl setup create ${old} --set election-timeout-ms=300 --set resident-bytes=4KiB
    mkdir ${old} ${a} ${b} ${c}; cp holdfast-cluster/${old}.bundle ${old}/bundle
    cp holdfast-cluster/admin.key first.key; cp holdfast-cluster/ca.pem .; ${installCopy}`);
  assert.equal(copies(), `${old}/var/lib/holdfast/admin.key\n`);
  start(old);
  await ready();
  await until(() => copies() === "");
  must(`${installCopy}; ${install(old, "true")}`);
  assert.equal(copies(), "");
});

test("a RabbitMQ client can use the URL that setup prints, but cannot log in as guest", async () => {
  const [url] = /amqps:\S+/.exec(created);
  const login = (key) => connect(url.replace("ID:SECRET", key), { ca: [read("ca.pem")] });
  await (await login(read("first.key").trim())).close();
  await assert.rejects(login("guest:guest"), /403/);
});

test("the announced admin key works if the backup's one has expired or has no secret", async () => {
  const local = `holdfastctl --socket ${data(old)}/control.sock`;
  const keys = { admin: { allow: "*:admin", expires: "2020-01-01" } };
  must(`${local} backup secretless --no-secrets
    ${local} definitions export >before.json; ${local} key create spare --allow '*:admin'
    echo '${JSON.stringify({ keys })}' | ${local} definitions apply -; ${local} backup expired
    ${local} definitions apply before.json; ${local} key set admin --expires never
    ${local} key delete spare --yes`);
  for (const backup of ["expired", "secretless"]) {
    const inCopy = `cd ${backup}.home; HOME=$PWD`;
    must(`mkdir ${backup}.home; cp -a holdfast-cluster ${backup}.home`);
    assert.match(must(`${inCopy} holdfastctl setup restore ../${backup} ${a} --force`), /adds the key admin-/);
    must(`cat ${backup}.home/holdfast-cluster/${a}.bundle ${backup} | holdfastctl setup install - --root ${a}`);
    assert.match(read(config(a)), /^auto-init = no$/m);
    start(a);
    await until(() => sh(`${inCopy} holdfastctl --timeout 1 key list`).status === 0);
    await kill(a);
    must(`rm -r ${a}/*`);
  }
});

test("setup restore refuses a running cluster, and a truncated or partial backup", async () => {
  must("holdfastctl queue create orders; seq -f %04000g 600 | holdfastctl pub orders -");
  await until(() => JSON.parse(must("holdfastctl backup early --yes --json")).backlog_segments > 0);
  rejects("holdfastctl queue restore orders <(cat early) --as piped", /is a pipe/, "holdfast-cluster");
  assert.doesNotMatch(must("holdfastctl queue list"), /piped/);
  must("holdfastctl backup part --queue orders; holdfastctl key rotate admin --yes >rotated.key");
  must(`holdfastctl --socket ${data(old)}/control.sock backup late`);
  const keys = Array.from({ length: 999 }, (_, i) => [`k${i}`, { allow: "orders:publish" }]);
  writeFileSync(join(home, "keys.json"), JSON.stringify({ keys: Object.fromEntries(keys) }));
  for (const line of ["definitions apply keys.json", "backup full"])
    must(`holdfastctl --socket ${data(old)}/control.sock ${line}`);
  must("holdfastctl context set holdfast-cluster --key-file first.key");
  rejects("holdfastctl setup restore early", /still runs/, "holdfast-cluster");
  must("holdfastctl context set holdfast-cluster --key-file rotated.key");
  rejects("holdfastctl setup restore early", /still runs/, "holdfast-cluster");
  await kill(old);
  rejects("head -c -1 early | holdfastctl setup restore -", /incomplete/, "holdfast-cluster");
  rejects("holdfastctl setup restore part", /only one queue/, "holdfast-cluster");
  rejects(install(old, "cat early"), /use the bundles from 'setup restore'/, old);
});

test("an encrypted backup is recognized, and can be verified through a pipe", () => {
  must("age-keygen -o identity; age -e -i identity -o binary early; age -e -a -i identity -o armored early");
  for (const line of ["setup restore binary", "backup verify armored"])
    rejects(`holdfastctl ${line}`, /^.*age -d.*\n$/, "holdfast-cluster");
  assert.match(must("age -d -i identity binary | holdfastctl backup verify -"), /orders/);
});

test("a rehearsal is reminded to change the cluster's name", () => {
  const restore = `HOME=$PWD/other holdfastctl setup restore early ${a} --dir rehearsal --force`;
  assert.match(must(`mkdir other; cp -a holdfast-cluster rehearsal; ${restore}`), /--set cluster-name=/);
  assert.doesNotMatch(must(`${restore} --set cluster-name=rehearsal`), /--set/);
  assert.match(read(`rehearsal/${a}.bundle`), /cluster-name=rehearsal/);
});

test("a rehearsal inherits no name and no host of the original", () => {
  const restore = (options) => `HOME=$PWD/named.home holdfastctl setup restore early ${options} --force`;
  must(`mkdir named.home
    HOME=$PWD/named.home holdfastctl setup create ${b} --dir named --dns q.example.net --queue-domain queues.example.net
    cp -a named trial; cp -a named chosen`);
  for (const hosts of ["", b]) rejects(restore(`${hosts} --dir trial`), /name other hosts/, "trial");
  rejects(restore(`${a} --dir named`), /under another name/, "named named.home");
  must(restore("--dir named"));
  assert.match(read(`named/${b}.bundle`), /client-host=q\.example\.net/);
  const text = must(restore(`${a} --dir trial`));
  assert.match(text, new RegExp(`^AMQP: .*@${a}:`, "m"));
  assert.doesNotMatch(text + read(`trial/${a}.bundle`), new RegExp(`example\\.net|${b}`));
  must(restore(`${a} --dir chosen --set client-host=test.example.net --queue-domain tests.example.net`));
  assert.match(read(`chosen/${a}.bundle`), /client-host=test\.example\.net/);
  assert.match(read(`chosen/${a}.bundle`), /tests\.example\.net/);
});

test("no new admin key is announced if the backup has no room for it", () => {
  const text = must("holdfastctl setup restore full");
  assert.match(text, /no room for another key/);
  assert.doesNotMatch(text, /adds the key/);
  assert.equal(read("holdfast-cluster/admin.key"), read("first.key"));
});

test("the admin key is kept if the backup accepts it, and a surviving node is not overwritten", () => {
  must("holdfastctl setup restore early");
  assert.equal(read("holdfast-cluster/admin.key"), read("first.key"));
  assert.ok(!read(config(old)).includes(read("holdfast-cluster/cluster-token")));
  rejects(install(old, "cat early"), /may be newer than the backup/, old);
});

test("a second restore of the same backup excludes the nodes of the first one", () => {
  must(`rm -r ${old}/*; ${install(old, "cat early")}; holdfastctl setup restore early`);
  rejects(install(old, "cat early"), /node of an earlier cluster/, old);
});

test("a cluster returns on new hosts in any order, despite wrong, interrupted and repeated commands", async () => {
  const restore = `cat late | holdfastctl setup restore - ${a} ${b} ${c}`;
  assert.match(must(restore), /adds the key admin-/);
  rejects(install(c, "true"), /backup must follow/, c);
  rejects(install(c, "head -c -1 late"), /incomplete/, c);
  rejects(install(c, "cat early"), /for another backup/, c);
  // The file size limit ends the restore in the middle of its first large file.
  must(`${install(c, "cat late")}; rm -r ${data(c)} ${c}/etc/holdfast/*.pem`);
  rejects(`holdfastctl restore <(cat late) --config ${config(c)}`, /is a pipe/, c);
  assert.notEqual(sh(`ulimit -c 0 -f 1; holdfastctl restore late --config ${config(c)}`).status, 0);
  assert.match(must(install(c, "cat late")), /Node 3 is restored/);
  start(c);
  for (const host of [a, b]) {
    must(install(host, "cat late"));
    start(host);
  }
  await ready();
  const client = `holdfastctl --url https://${a}:9523 --host ${old} --ca ca.pem queue list --key-file`;
  await until(() => sh(`${client} rotated.key`).status === 0);
  assert.notEqual(sh(`${client} first.key`).status, 0);
  const bodies = must("holdfastctl sub orders --count 600 | cut -c 3990-").trim().split("\n");
  assert.deepEqual(
    bodies.map(Number),
    Array.from({ length: 600 }, (_, i) => i + 1),
  );
  assert.match(must(install(a, "cat late")), /already installed/);
  assert.match(read(config(b)), /^resident-bytes = 4KiB$/m);
  assert.equal(sh(`grep -rlFf holdfast-cluster/admin.key ${a} ${b} ${c}`).stdout, "");
});

test("a node that is restored a second time does not vote until it has caught up", async () => {
  await until(() => {
    const status = JSON.parse(sh(`holdfastctl --socket ${data(b)}/control.sock --json cluster status`).stdout);
    return status.ready && !status.rejoining;
  });
  await kill(c);
  must(`rm -r ${c}/*; ${install(c, "cat late")}`);
  start(c);
  await logged(c, "node.empty_data_dir");
  await until(() => sh(`holdfastctl --socket ${data(c)}/control.sock --timeout 1 queue declare later`).status === 0);
  must(`holdfastctl setup invite ${old}`);
  const invited = JSON.parse(read(`holdfast-cluster/${old}.bundle`));
  assert.deepEqual([invited.backup, /resident-bytes=4KiB/.test(invited.settings)], ["", true]);
  await kill(a, b, c);
});

for (const autoInit of ["yes", "no"])
  test(`a majority that is restored again does not outvote newer data with auto-init = ${autoInit}`, async (t) => {
    t.after(() => kill(a, b, c));
    const prefix = `env HOLDFAST_AUTO_INIT=${autoInit}`;
    must(`mv ${a} newer-${autoInit}`);
    for (const host of [a, b, c]) must(`rm -rf ${host}; mkdir ${host}; ${install(host, "cat late")}`);
    // Node 2 hears from a node 1 without newer data, so it votes freely. Node 3 must vote neither for it nor for itself.
    for (const host of [a, b]) start(host, prefix);
    await logged(b, "peer.up");
    await kill(a);
    must(`rm -r ${a}; mv newer-${autoInit} ${a}`);
    start(c, prefix);
    await logged(c, "peer.up");
    assert.notEqual(sh(`holdfastctl --socket ${data(c)}/control.sock --timeout 4 queue create forked`).status, 0);
    await logged(c, "node 1 has not answered");
    start(a, prefix);
    for (const host of [b, c]) await logged(host, "node.empty_data_dir");
  });

test("the available nodes start if the restore lists only them", async (t) => {
  t.after(() => kill(b, c));
  const prefix = `env HOLDFAST_CLUSTER_TOKEN=fewer HOLDFAST_INITIAL_CLUSTER=2=${b}:9453,3=${c}:9453`;
  for (const host of [b, c]) {
    must(`rm -r ${data(host)}; ${prefix} holdfastctl restore late --config ${config(host)}`);
    start(host, prefix);
  }
  await until(() => sh(`holdfastctl --socket ${data(c)}/control.sock --timeout 1 queue declare fewer`).status === 0);
});

test("root leaves only files of the node's user", asRoot, async () => {
  must(`rm -r ${data(c)}; chown -R nobody: ${c}; mkdir ${data(c)}; ${install(c, "cat late")}`);
  start(c);
  await until(() => sh(`test -S ${data(c)}/control.sock`).status === 0);
  await kill(c);
  must(`rm ${data(c)}/{lock,meta-2}`);
  for (const verb of ["check", "repair --yes"]) sh(`holdfastctl data ${verb} ${data(c)}`);
  const cert = "holdfastctl cert node 3 --ca-cert ca.pem --ca-key holdfast-cluster/ca.key --yes --out";
  must(`${cert} ${c}/tls`);
  assert.equal(must(`find ${c} ! -user nobody`), "");
  must(`install -D -m 640 -g 65534 /dev/null etc/holdfast.conf; ${cert} etc/tls; holdfastctl cert ca etc`);
  assert.equal(must("stat -c %g:%a etc/tls etc/tls/node-3.key etc/ca.key"), "65534:750\n65534:640\n0:600\n");
});

test("root does not follow a link of the node's user to another user's directory", asRoot, () => {
  must(`rm -r ${data(c)}; mkdir victim; ln -s ${home}/victim ${data(c)}; chown -h nobody ${data(c)}`);
  for (const line of [
    `holdfastctl data init --config ${config(c)}`,
    `holdfastctl cert ca ${data(c)}`,
    `setpriv --bounding-set -setuid holdfastctl cert ca ${data(c)}`,
    `timeout 20 ${server} --config ${config(c)}`,
    install(c, "cat late"),
  ])
    rejects(line, /Permission denied/, "victim");
});

for (const [name, prefix, uid] of [
  ["with keys that only root can read", "", 4321],
  ["without CAP_SETUID", "setpriv --bounding-set -setuid", 0],
  ["in a user namespace", "unshare -r", 0],
])
  test(`root runs a node in another user's directory ${name}`, asRoot, async (t) => {
    if (sh(`${prefix} true`).status !== 0) return t.skip(`cannot run ${prefix}`);
    must(`rm -rf ${data(b)}; chown 4321 ${dirname(data(b))}; chmod 777 ${dirname(data(b))}
      sed -i /^one-time-admin-key-file/d ${config(b)}; ${prefix} holdfastctl data init --config ${config(b)}`);
    start(b, prefix);
    const status = `holdfastctl --socket ${data(b)}/control.sock --json cluster status`;
    await until(() => sh(status).stdout.includes('"ready"'));
    nodes.get(b).child.kill("SIGHUP");
    await until(() => /client_certificate="?new"? cluster_certificate="?new/.test(read(`${b}.log`)));
    const threads = must(`cat /proc/${nodes.get(b).child.pid}/task/*/status`);
    if (uid !== 0) assert.doesNotMatch(threads, /^(Uid:.*\b0\b|CapEff:\t(?!0+(400)?$))/m);
    await kill(b);
    assert.equal(must(`find ${data(b)} ! -uid ${uid}`), "");
  });

test("keys that only root can read do not let the directory's owner write as root", asRoot, () => {
  const log = `${dirname(data(b))}/log`;
  must(`rm -rf ${data(b)}; ln -s ${home}/victim/planted ${log}; chown -h 4321 ${log}`);
  rejects(`HOLDFAST_LOG_FILE=${log} timeout 20 ${server} --config ${config(b)}`, /Permission denied/, "victim");
});
