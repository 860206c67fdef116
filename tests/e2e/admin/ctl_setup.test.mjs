// Tests `holdfastctl setup` without a service: each node is a directory that is installed with --root. The setup drill
// covers systemd, SSH, the checks of peers and a running cluster.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { X509Certificate } from "node:crypto";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  realpathSync,
  renameSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { createServer } from "node:https";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { afterEach, beforeEach, test } from "node:test";
import { promisify } from "node:util";
import { program, root, until } from "../lib/harness.mjs";
import { expiredPem } from "../lib/setup.mjs";

const HOSTS = ["a.example.net", "b.example.net", "c.example.net"];
const CREATE = ["setup", "create", ...HOSTS, "--no-host-check"];
// Stands in for SSH: runs the command on this machine, in the directory that is named after the host.
const VIA = ["--via", `sh -c '$1 --root {}' sh`];
let home;

beforeEach(() => {
  home = realpathSync(mkdtempSync(join(tmpdir(), "holdfast-setup-")));
});
afterEach(() => rmSync(home, { recursive: true, force: true }));

const path = (name) => join(home, name);
const read = (name) => readFileSync(path(name), "utf8");
const certificate = (name) => new X509Certificate(read(name));
const bundle = (host, dir = "holdfast-cluster") => `${dir}/${host}.bundle`;
const install = (host, file = bundle(host)) => ["setup", "install", file, "--root", host, "--no-host-check"];

function write(name, text) {
  mkdirSync(dirname(path(name)), { recursive: true });
  writeFileSync(path(name), text);
}
function ctl(args, input = "", run = spawnSync) {
  const ctlPath = program("ctl", "holdfastctl");
  const env = {
    PATH: `${dirname(ctlPath)}:${process.env.PATH}`,
    HOME: home,
    SSL_CERT_FILE: path("system-ca.pem"),
    ASAN_OPTIONS: process.env.ASAN_OPTIONS ?? "",
  };
  return run(ctlPath, args, { encoding: "utf8", timeout: 60000, cwd: home, env, input });
}
function must(args, input) {
  const result = ctl(args, input);
  assert.equal(result.status, 0, result.stderr);
  return result.stdout;
}
/** Returns the modes and contents of all files and directories below `name`. */
function tree(name = ".") {
  const info = statSync(path(name));
  return [
    info.mode,
    info.isFile()
      ? read(name)
      : Object.fromEntries(readdirSync(path(name)).map((entry) => [entry, tree(join(name, entry))])),
  ];
}
/** Checks that a command prints one error that matches `pattern`, and changes no file. */
function rejects(args, pattern, input) {
  const before = tree();
  const result = ctl(args, input);
  assert.notEqual(result.status, 0);
  assert.match(result.stderr, /^holdfastctl: .*\n$/);
  assert.match(result.stderr, pattern);
  assert.deepEqual(tree(), before);
}
function setUp(hosts, ...options) {
  must([...CREATE, ...options]);
  for (const host of hosts) {
    mkdirSync(path(host));
    must(install(host));
  }
}
const edited = (host, fields) => JSON.stringify({ ...JSON.parse(read(bundle(host))), ...fields });

test("create and install give a valid node, keep secrets private, and change nothing when repeated", () => {
  const [host] = HOSTS;
  const options = ["--queue-domain", "q.example.net", "--dns", "lb.example.net"];
  must([...CREATE, ...options]);
  const sample = readFileSync(join(root, "deploy/holdfast.conf"), "utf8");
  write(`${host}/etc/holdfast/holdfast.conf`, sample);
  must(install(host, "-"), read(bundle(host)));
  assert.equal(read(`${host}/etc/holdfast/holdfast.conf.orig`), sample);
  const init = ctl(["data", "init", "--config", `${host}/etc/holdfast/holdfast.conf`]);
  assert.equal(init.status, 0, init.stderr);
  const server = certificate(`${host}/etc/holdfast/server.pem`);
  for (const name of [...HOSTS, "orders.q.example.net", "lb.example.net"]) assert.ok(server.checkHost(name), name);
  assert.ok(server.verify(certificate("holdfast-cluster/ca.pem").publicKey));
  for (const file of readdirSync(path("holdfast-cluster")).filter((name) => !name.endsWith(".pem"))) {
    assert.equal(statSync(path(`holdfast-cluster/${file}`)).mode & 0o077, 0, file);
  }
  for (const file of ["ca.key", "cluster-ca.key"])
    assert.ok(!read(bundle(host)).includes(read(`holdfast-cluster/${file}`).split("\n")[2]));
  assert.deepEqual(JSON.parse(must(["context", "show", "--json"])), {
    context: "holdfast-cluster",
    url: HOSTS.map((h) => `https://${h}:9523`).join(),
    ca: path("holdfast-cluster/ca.pem"),
    key: { id: "admin" },
    logins: [],
  });
  const before = tree();
  must([...CREATE, ...options]);
  assert.match(must(install(host)), /already installed/);
  assert.deepEqual(tree(), before);
});

test("create rejects bad hosts and never takes over a directory or a context", () => {
  const create = (...args) => ["setup", "create", ...args];
  rejects(create("a", "b"), /use an odd number/);
  rejects(create("a", "b:9453", "c"), /'b:9453' is not a valid host/);
  rejects(create("a;reboot"), /not a valid host/);
  rejects(create("a", "b", "A"), /A is listed twice/);
  rejects(create("::1", "0::1", "127.0.0.1"), /have the same address/);
  for (const host of ["localhost", "127.0.1.1", "::1", "0.0.0.0"])
    rejects(create("192.0.2.1", host, "192.0.2.2"), /other nodes cannot reach/);
  rejects([...CREATE, "--dns", "a/b"], /a\/b: correct --dns/);
  write("full/file", "");
  rejects([...CREATE, "--dir", "full"], /not an empty directory/);
  must(CREATE);
  rejects(create("a", "b", "c"), /other hosts .* 'setup invite'/);
  rejects([...CREATE, "--days", "7"], /use 'setup renew --days'/);
  rejects([...CREATE, "--dir", "second/holdfast-cluster"], /context 'holdfast-cluster' belongs to another cluster/);
  rejects(["setup", "renew", "--dir", "full"], /not a setup directory/);
});

test("install rejects a wrong bundle, an expired certificate and existing data", () => {
  const [a, b] = HOSTS;
  setUp([a]);
  must(["setup", "create", "192.0.2.1", "--dir", "other"]);
  mkdirSync(path(b));
  rejects(install(a, bundle(b)), /for node 2 .* this machine is node 1/);
  rejects(install(a, bundle("192.0.2.1", "other")), /for another cluster/);
  rejects(["setup", "install", bundle("192.0.2.1", "other"), "--root", b], /192.0.2.1.* not this machine/);
  rejects(install(b, "-"), /truncated or is not a bundle/, read(bundle(b)).slice(0, 900));
  rejects(install(b, "-"), /standard input is empty: .*<HOST.bundle/);
  rejects(
    install(b, "-"),
    /node certificate does not cover the name node-3.holdfast.internal: create new bundles/,
    edited(b, { node: 3 }),
  );
  rejects(install(b, "-"), /"cluster_token" is .* a placeholder/, edited(b, { cluster_token: "change-me" }));
  rejects(install(b, "-"), /"queue_domain"/, edited(b, { queue_domain: "q\nallow-plaintext = yes" }));
  rejects(
    install(b, "-"),
    /node certificate has expired.* setup renew/,
    edited(b, { cluster_pem: expiredPem(path("holdfast-cluster"), "cluster-ca", "node-2.holdfast.internal") }),
  );
  rejects([...install(b), "--renew"], /no node to renew/);
  write(`${b}/var/lib/holdfast/data/meta-1`, "data");
  rejects(install(b), /data directory .* is not empty/);
});

test("install replaces only a sample configuration, and only if it can keep a copy", () => {
  const [a] = HOSTS;
  const config = `${a}/etc/holdfast/holdfast.conf`;
  const sample = readFileSync(join(root, "deploy/holdfast.conf"), "utf8");
  must(CREATE);
  write(config, "# The token comes from the environment.\nnode-id = 1\n");
  rejects(install(a), /holdfast.conf is not the sample configuration.* move it away/);
  write(config, `${sample}\0more`);
  rejects(install(a), /holdfast.conf: the file contains a NUL byte/);
  write(config, `${sample}log-level = debug\n`);
  write(`${config}.orig`, sample);
  rejects(install(a), /holdfast.conf.orig already exists/);
  write(config, sample); // An interrupted installation leaves two equal files.
  must(install(a));
});

test("an interrupted create or install is completed by running it again", () => {
  const [host] = HOSTS;
  write("holdfast-cluster/incomplete", "");
  write("holdfast-cluster/ca.key", "truncated");
  write("holdfast-cluster/.ca.pem.tmp", "truncated");
  setUp([host]);
  assert.ok(!existsSync(path("holdfast-cluster/incomplete")));
  const complete = tree();
  rmSync(path(".config"), { recursive: true });
  must(CREATE);
  assert.deepEqual(tree(), complete);
  const steps = [
    "etc/holdfast/holdfast.conf",
    "var",
    "etc/holdfast/cluster-ca.pem",
    "etc/holdfast/cluster.pem",
    "etc/holdfast/server.pem",
  ];
  for (let done = 0; done < steps.length; done++) {
    for (const file of steps.slice(done)) rmSync(path(`${host}/${file}`), { recursive: true });
    if (steps[done] !== "var") write(`${host}/${steps[done].replace(/[^/]*$/, ".$&.tmp")}`, "truncated");
    must(install(host));
    assert.deepEqual(tree(), complete, steps[done]);
  }
});

test("renew replaces expired certificates on all nodes or on none, and an old bundle does not undo it", () => {
  const [a, b, c] = HOSTS;
  setUp([a, b]);
  copyFileSync(path(bundle(a)), path("old.bundle"));
  rejects(["setup", "renew", ...VIA], /cannot renew c.example.net .* Nothing was changed/);
  rejects(["setup", "renew", "d.example.net", ...VIA], /not a node of this cluster/);
  write(`${a}/etc/holdfast/server.pem`, expiredPem(path("holdfast-cluster"), "ca", a));
  rejects(install(a), /has expired: add --renew/);
  const [config, untouched] = [read(`${a}/etc/holdfast/holdfast.conf`), read(bundle(c))];
  must(["setup", "renew", a, b, "--days", "7", ...VIA]);
  for (const file of [`${a}/etc/holdfast/server.pem`, `${b}/etc/holdfast/cluster.pem`]) {
    assert.equal(Math.round((Date.parse(certificate(file).validTo) - Date.now()) / 86400000), 7);
  }
  assert.deepEqual([read(`${a}/etc/holdfast/holdfast.conf`), read(bundle(c))], [config, untouched]);
  const renewed = tree(a);
  must(install(a, "old.bundle"));
  assert.deepEqual(tree(a), renewed);
});

test("settings reach every node, and renew keeps the earlier settings, names and edits", () => {
  const [a, b] = HOSTS;
  const file = (host) => `${host}/etc/holdfast/holdfast.conf`;
  const values = (host, key) => [...read(file(host)).matchAll(new RegExp(`^${key} = (.*)`, "gm"))].map((m) => m[1]);
  const names = () => certificate(`${a}/etc/holdfast/server.pem`).subjectAltName.match(/lb\d/g);
  rejects([...CREATE, "--set", "log-levle=warn"], /unknown key 'log-levle'/);
  rejects([...CREATE, "--set", "log-level=loud"], /log-level: invalid value 'loud'/);
  for (const text of ["node-id=7", "region"]) rejects([...CREATE, "--set", text], /cannot set/);
  setUp([a, b], "--dns", "lb1", "--set", "region=x=1, y=2", "--set", "metrics-listen=0.0.0.0:9999");
  assert.deepEqual(values(b, "metrics-listen"), ["0.0.0.0:9999"]);
  rejects([...CREATE, "--set", "region=z"], /use 'setup renew --set'/);
  write(file(a), `${read(file(a))}drain-secs = 9\nheartbeat-interval-ms = 300\n`);
  rejects(["setup", "renew", b, a, "--set", "election-timeout-ms=600", ...VIA], /three times.* Nothing was changed/);
  must(["setup", "renew", a, b, "--dns", "lb2,lb3", "--set", "metrics-listen=", "--set", "drain-secs=1", ...VIA]);
  for (const host of [a, b])
    assert.deepEqual(
      ["cluster-name", "region", "metrics-listen", "drain-secs"].flatMap((key) => values(host, key)),
      ["holdfast-cluster", "x=1, y=2", "9463", "1"],
    );
  assert.deepEqual(names(), ["lb1", "lb2", "lb3"]);
  must(["setup", "renew", a, "--dns", "-lb1,lb2,-lb3", "--set", "drain-secs=", ...VIA]);
  assert.deepEqual([names(), values(a, "drain-secs")], [["lb2"], ["9"]]);
});

test("setup rejects listen addresses with which a node would not start", () => {
  const [a] = HOSTS;
  const set = (text) => ["--set", text];
  rejects([...CREATE, ...set("websocket-listen=:443")], /websocket-listen: :443: expected an IP address/);
  rejects([...CREATE, ...set("amqp-tls-listen=mq.example.net:5671")], /expected an IP address/);
  rejects([...CREATE, ...set("websocket-listen=0.0.0.0:9453")], /already used by websocket-listen/);
  rejects([...CREATE, ...set("metrics-listen=9523")], /already used by admin-listen/);
  // The operator's machine need not have a node's address.
  setUp([a], ...set("websocket-listen=192.0.2.1:443"));
  rejects(["setup", "renew", a, ...set("websocket-listen=:443"), ...VIA], /expected an IP address/);
  rejects(["setup", "renew", a, ...set("websocket-listen=192.0.2.2:443"), ...VIA], /192.0.2.2.* Nothing was changed/);
  must(["setup", "renew", a, ...set("websocket-listen=0.0.0.0:443"), ...VIA]);
});

test("the only name of --dns that can stand for all nodes becomes their client-host", () => {
  const [a] = HOSTS;
  const clientHost = () => /^client-host = (.*)/m.exec(read(`${a}/etc/holdfast/holdfast.conf`))?.[1];
  const renew = (...options) => (must(["setup", "renew", a, ...options, ...VIA]), clientHost());
  const names = ["--dns", `${a},*.example.net,mq.example.net,192.0.2.1,localhost`];
  setUp([a], ...names);
  assert.equal(clientHost(), "mq.example.net");
  assert.match(must([...CREATE, ...names]), /amqps:\/\/ID:SECRET@mq.example.net:5671/);
  assert.equal(renew("--dns", "third.example.net"), "mq.example.net");
  assert.equal(renew("--dns", "-mq.example.net,new.example.net"), "new.example.net");
  assert.equal(renew("--dns", "-new.example.net"), undefined);
  assert.equal(renew("--dns", "n1.example.net,n2.example.net"), undefined, "each name may lead to one node");
  assert.equal(renew("--set", "client-host=mq.example.org"), "mq.example.org");
  assert.ok(certificate(`${a}/etc/holdfast/server.pem`).checkHost("mq.example.org"));
  rejects(["setup", "renew", a, "--set", "client-host=mq:443", ...VIA], /without a port/);
});

test("--set configures sign-in, and a definitions file that exists only on the nodes", () => {
  const [a] = HOSTS;
  const settings = [
    "sign-in-key=sso",
    "sign-in-groups=cn=ops=operators, /Team #1=shop",
    "definitions=/etc/absent.json",
  ];
  rejects([...CREATE, "--set", settings[0]], /must be set together/);
  setUp([a], ...settings.flatMap((text) => ["--set", text]));
  const lines = read(`${a}/etc/holdfast/holdfast.conf`).split("\n");
  for (const text of settings) assert.ok(lines.includes(text.replace("=", " = ")), text);
});

test("renew ends a remote shell that hangs", async () => {
  const [a] = HOSTS;
  must(CREATE);
  const result = ctl(["setup", "renew", a, "--timeout", "1", "--via", "sh -c 'echo $$ >pid; exec sleep 100' {}"]);
  assert.match(result.stderr, /cannot renew a.example.net \(.* within 1 s.*\). Nothing was changed/);
  if (!existsSync(path("pid"))) return; // On a busy machine, the timeout can precede the start of the shell.
  const status = `/proc/${read("pid").trim()}/status`;
  const isRunning = () => spawnSync("grep", ["-q", "^State:.[^Z]", status]).status === 0;
  await until(() => !isRunning());
});

test("renew keeps a CA that the operator has set in the context, and follows a directory that has moved", () => {
  const renew = (...more) => {
    must(["setup", "renew", "--no-install", ...more]);
    return JSON.parse(must(["context", "show", "--json"])).ca;
  };
  must(CREATE);
  renameSync(path("holdfast-cluster"), path("moved"));
  assert.equal(renew("--dir", "moved"), path("moved/ca.pem"));
  must(["cert", "ca", "pki"]);
  must(["context", "set", "holdfast-cluster", "--ca", path("pki/ca.pem")]);
  assert.equal(renew("--dir", "moved"), path("pki/ca.pem"));
  // A load balancer with a public certificate needs a context without a CA.
  must(["context", "delete", "holdfast-cluster", "--yes"]);
  must(["context", "set", "holdfast-cluster", "--url", "https://127.0.0.1:1", "--key-file", "moved/admin.key"]);
  assert.ok(!renew("--dir", "moved"));
});

test("renew --no-install does not mark a member that was added later as joining", async (t) => {
  const [added, invited] = ["d.example.net", "e.example.net"];
  must([...CREATE, "--dns", "localhost"]);
  const state = JSON.parse(read("holdfast-cluster/cluster.json"));
  write(
    "holdfast-cluster/cluster.json",
    JSON.stringify({ ...state, nodes: `${state.nodes},4=${added}:9453,5=${invited}:9453`, next_id: 6 }),
  );
  // This server stands in for an admin port, and replies to "cluster members".
  const members = [...HOSTS, added].map((host, i) => ({ id: i + 1, address: `${host}:9453` }));
  const server = createServer(
    { cert: read("holdfast-cluster/server.pem"), key: read("holdfast-cluster/server.key") },
    (_, response) => response.end(`${JSON.stringify({ exit: 0, json: { leader: 1, members }, text: "" })}\n`),
  );
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  must(["context", "set", "holdfast-cluster", "--url", `https://localhost:${server.address().port}`]);
  const renew = async () => {
    await ctl(["setup", "renew", "--no-install"], "", promisify(execFile));
    return [added, invited].map((host) => JSON.parse(read(bundle(host))).joining);
  };
  assert.deepEqual(await renew(), [false, true]);
  await new Promise((resolve) => server.close(resolve));
  assert.deepEqual(await renew(), [false, true]);
});

test("the operator's own certificates are verified and used, and the own CA key is not copied", () => {
  const [a] = HOSTS;
  const own = [...CREATE, "--certs", "own"];
  const sign = (...args) =>
    must(["cert", ...args, "--ca-cert", "pki/ca.pem", "--ca-key", "pki/ca.key", "--out", "own", "--yes"]);
  must(["cert", "ca", "pki"]);
  mkdirSync(path("own"));
  rejects(own, /contains none of server.pem/);
  sign("server", "--dns", "*.example.net");
  rejects(own, /server.pem is not trusted.* ca.pem/);
  copyFileSync(path("pki/ca.pem"), path("own/ca.pem"));
  rejects(
    ["setup", "create", "a.example.org", "--no-host-check", "--certs", "own"],
    /does not cover the name a.example.org/,
  );
  copyFileSync(path("pki/ca.pem"), path("own/cluster-ca.pem"));
  rejects(own, /put node-1.pem and node-1.key, or cluster-ca.key/);
  copyFileSync(path("pki/ca.key"), path("own/cluster-ca.key"));
  sign("node", "1");
  setUp([a], "--certs", "own");
  assert.equal(certificate(`${a}/etc/holdfast/cluster.pem`).fingerprint, certificate("own/node-1.pem").fingerprint);
  assert.ok(certificate("holdfast-cluster/node-2.pem").verify(certificate("pki/ca.pem").publicKey));
  assert.ok(!existsSync(path("holdfast-cluster/cluster-ca.key")));
  for (const file of ["own/server.pem", "own/server.key"]) write(file, expiredPem(path("pki"), "ca", a));
  rejects(["setup", "renew", a, ...VIA], /server.pem has expired/);
  sign("server", "--dns", "*.example.net");
  must(["setup", "renew", a, ...VIA]);
  assert.equal(certificate(`${a}/etc/holdfast/server.pem`).fingerprint, certificate("own/server.pem").fingerprint);
});

/** Issues NAME/server.pem or NAME/node-1.pem with `holdfastctl cert`. Returns the certificate and its key. */
function issueOwn(name, ca, kind = ["server", "--dns", "*.example.net"]) {
  must(["cert", ...kind, "--ca-cert", `${ca}.pem`, "--ca-key", `${ca}.key`, "--out", name]);
  const file = `${name}/${kind[0] === "node" ? "node-1" : "server"}`;
  return read(`${file}.pem`) + read(`${file}.key`);
}

test("renew keeps the server certificate of the manual's Certbot hook until the operator supplies one", () => {
  const [a] = HOSTS;
  const [installed, renew] = [`${a}/etc/holdfast/server.pem`, ["setup", "renew", a, ...VIA]];
  setUp([a]);
  must(["cert", "ca", "public"]);
  const own = issueOwn("live", "public/ca");
  renameSync(path("live/server.pem"), path("live/fullchain.pem"));
  renameSync(path("live/server.key"), path("live/privkey.pem"));
  const [, hook] = /### With Certbot[^]*?```sh\n([^]*?)```/.exec(
    readFileSync(join(root, "docs/operations/install.md"), "utf8"),
  );
  const script = `chgrp() { :; }; systemctl() { :; }\n${hook.replaceAll("/etc/", `${path(a)}/etc/`)}`;
  for (const lineage of ["live", "another-site"]) {
    const env = { ...process.env, RENEWED_LINEAGE: path(lineage) };
    assert.equal(spawnSync("sh", ["-ec", script.replace("NAME", "live")], { env }).status, 0);
  }
  for (const kept of [
    own,
    issueOwn("more", "holdfast-cluster/ca"),
    expiredPem(path("public"), "ca", a),
    read("live/privkey.pem"),
  ]) {
    if (kept !== own) write(installed, kept);
    const node = read(`${a}/etc/holdfast/cluster.pem`);
    const result = ctl(renew);
    assert.equal(result.status, 0, result.stderr);
    assert.match(result.stderr, /has a new node certificate.* keeps your own .*server.pem/);
    assert.equal(read(installed), kept);
    assert.notEqual(read(`${a}/etc/holdfast/cluster.pem`), node);
  }
  renameSync(path(installed), path("moved.pem"));
  must(renew);
  assert.ok(certificate(installed).verify(certificate("holdfast-cluster/ca.pem").publicKey));

  write(installed, own);
  issueOwn("own", "public/ca");
  copyFileSync(path("public/ca.pem"), path("own/ca.pem"));
  must([...renew, "--certs", "own"]);
  assert.equal(certificate(installed).fingerprint, certificate("own/server.pem").fingerprint);
});

test("renew refuses to replace the operator's node certificate, CA or file in the setup directory", () => {
  const [a] = HOSTS;
  const renew = ["setup", "renew", a, ...VIA];
  setUp([a]);
  must(["cert", "ca", "pki"]);
  for (const [file, text] of [
    [`${a}/etc/holdfast/cluster.pem`, issueOwn("node", "holdfast-cluster/cluster-ca", ["node", "1"])],
    [`${a}/etc/holdfast/cluster-ca.pem`, read("holdfast-cluster/cluster-ca.pem") + read("pki/ca.pem")],
    ["holdfast-cluster/server.pem", issueOwn("own", "pki/ca")],
  ]) {
    write(file, text);
    rejects(renew, new RegExp(`${file} has a certificate that setup did not issue`));
    renameSync(path(file), path("moved.pem"));
    must(renew);
  }
});

test("renew replaces the certificates that it has issued with an earlier CA", () => {
  const [a] = HOSTS;
  for (const name of ["first", "second"]) must(["cert", "ca", name]);
  setUp([a], "--certs", "first");
  must(["setup", "renew", a, "--certs", "second", ...VIA]);
  assert.ok(certificate(`${a}/etc/holdfast/server.pem`).verify(certificate("second/ca.pem").publicKey));
});

test("a server certificate that the system trusts retires the generated CA", () => {
  must(CREATE);
  const generated = read("holdfast-cluster/ca.pem");
  must(["cert", "ca", "pki"]);
  copyFileSync(path("pki/ca.pem"), path("system-ca.pem"));
  must([
    "cert",
    "server",
    "--dns",
    "*.example.net",
    "--ca-cert",
    "pki/ca.pem",
    "--ca-key",
    "pki/ca.key",
    "--out",
    "own",
  ]);
  must(["setup", "renew", "--no-install", "--certs", "own"]);
  assert.ok(!existsSync(path("holdfast-cluster/ca.pem")));
  assert.equal(read("holdfast-cluster/ca.pem.old"), generated);
});

test("a CA file that also contains a private key is rejected, because setup publishes CA files", () => {
  must(["cert", "ca", "pki"]);
  for (const name of ["ca", "cluster-ca"]) {
    write(`${name}/${name}.pem`, read("pki/ca.pem") + read("pki/ca.key"));
    write(`${name}/${name}.key`, read("pki/ca.key"));
    rejects(
      [...CREATE, "--certs", name],
      new RegExp(`/${name}.pem contains a private key.* move the key to ${name}.key`),
    );
  }
});

test("a new cluster CA issues certificates only after the nodes trust it", () => {
  const [a] = HOSTS;
  const renew = ["setup", "renew", a, "--certs", "own", ...VIA];
  setUp([a]);
  must(["cert", "ca", "pki"]);
  const [oldCa, newCa] = [read("holdfast-cluster/cluster-ca.pem"), read("pki/ca.pem")];
  write("own/cluster-ca.pem", newCa + oldCa);
  write("own/cluster-ca.key", read("pki/ca.key"));
  rejects(renew, /do not trust the new cluster CA yet/);
  renameSync(path("own/cluster-ca.key"), path("new.key"));
  write("own/cluster-ca.pem", oldCa + newCa);
  must(renew);
  renameSync(path("new.key"), path("own/cluster-ca.key"));
  write("own/cluster-ca.pem", newCa + oldCa);
  must(renew);
  assert.ok(certificate(`${a}/etc/holdfast/cluster.pem`).verify(certificate("pki/ca.pem").publicKey));
});
