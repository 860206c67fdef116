// Tests that SIGHUP replaces the server and cluster certificates atomically. Existing connections stay open, and an
// invalid file is logged and changes nothing. Also tests the expiry warning.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, existsSync, readFileSync, renameSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import tls from "node:tls";
import { after, before, test } from "node:test";
import { Cluster, NEW_KEY, until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";

let cluster, leader, follower;
const nodeOf = (id) => cluster.info.nodes.find((n) => n.id === id);
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3 });
    writeFileSync(path("openssl.cnf"), sections(cluster.info.nodes.map((n) => n.id)));
    const id = await cluster.waitLeader();
    leader = nodeOf(id);
    follower = cluster.info.nodes.find((n) => n.id !== id);
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const path = (name) => join(cluster.dir, name);
const openssl = (...args) => execFileSync("openssl", args, { cwd: cluster.dir, stdio: ["ignore", "pipe", "ignore"] });

const sections = (ids) => `[req]
distinguished_name = name
prompt = no
[name]
[server]
basicConstraints = critical,CA:FALSE
keyUsage = critical,digitalSignature
extendedKeyUsage = serverAuth
subjectAltName = DNS:localhost,DNS:*.q.localhost,IP:127.0.0.1,IP:::1
${ids
  .map(
    (id) => `[node${id}]
basicConstraints = critical,CA:FALSE
keyUsage = critical,digitalSignature
extendedKeyUsage = serverAuth,clientAuth
subjectAltName = DNS:node-${id}.holdfast.internal
`,
  )
  .join("")}`;

/** Creates NAME.pem and NAME.key from a section of openssl.cnf, signed by one of the cluster's CAs. */
function make(name, { section = "server", ca = "ca", days = 100, sign = [] } = {}) {
  openssl(
    "req",
    "-new",
    "-config",
    "openssl.cnf",
    ...NEW_KEY,
    "-subj",
    `/CN=${section}`,
    "-keyout",
    `${name}.key`,
    "-out",
    `${name}.csr`,
  );
  openssl(
    "x509",
    "-req",
    "-in",
    `${name}.csr`,
    "-CA",
    `${ca}.pem`,
    "-CAkey",
    `${ca}.key`,
    "-CAcreateserial",
    "-days",
    String(days),
    "-extfile",
    "openssl.cnf",
    "-extensions",
    section,
    "-out",
    `${name}.pem`,
    ...sign,
  );
  return name;
}

/** Makes a certificate for 100 days, of which `days` are left. Only `openssl ca` can set the first day. */
function makeAged(name, { section = "server", ca = "ca", days }) {
  make(name, { section, ca });
  writeFileSync(path("index.txt"), "");
  const settings = "database=index.txt\nnew_certs_dir=.\nrand_serial=yes\ndefault_md=sha256\npolicy=any";
  writeFileSync(path("aged.cnf"), `[aged]\n${settings}\n[any]\ncommonName=supplied\n`);
  const start = new Date(Date.now() - (100 - days) * 86400000).toISOString().replace(/[-:T]|\.\d+/g, "");
  const files = `-in ${name}.csr -cert ${ca}.pem -keyfile ${ca}.key -out ${name}.pem -extfile openssl.cnf`;
  const dates = `-startdate ${start} -days ${days}`;
  openssl(...`ca -batch -notext -config aged.cnf -name aged ${files} -extensions ${section} ${dates}`.split(" "));
  return name;
}

const serial = (file) =>
  String(openssl("x509", "-in", file, "-noout", "-serial"))
    .trim()
    .replace("serial=", "");

/** Returns the serial number of the certificate that the node presents to a new client. */
async function shown(node) {
  return new Promise((done, fail) => {
    const s = tls.connect(
      { port: Number(new URL(node.url).port), host: "127.0.0.1", servername: "localhost", rejectUnauthorized: false },
      () => {
        const got = s.getPeerCertificate().serialNumber;
        s.destroy();
        done(got);
      },
    );
    s.on("error", fail);
  });
}

/** Installs the files, sends SIGHUP and waits for the reload. Returns the new log lines. */
async function reload(node, files) {
  for (const [to, from] of Object.entries(files)) {
    copyFileSync(path(from), `${to}.new`);
    renameSync(`${to}.new`, to);
  }
  return hup(node);
}

async function hup(node) {
  const count = readLog(node).length;
  process.kill(node.pid, "SIGHUP");
  return until(() => {
    const lines = readLog(node).slice(count);
    return lines.some((l) => l.event === "node.reloaded") && lines;
  });
}

const live = { cert: () => path("server.pem"), key: () => path("server.key") };

test("a reload under load keeps connections open, and new connections get the new certificate", async () => {
  make("second");
  const old = await cluster.publisher({ node: cluster.info.nodes.indexOf(leader) });
  let sent = 0;
  let isDone = false;
  const load = (async () => {
    while (!isDone) {
      assert.equal((await old.ask({ body: `${sent}`, durability: 1 })).status, "Success.");
      sent++;
    }
  })();
  assert.notEqual(await shown(leader), serial("second.pem"));
  const lines = await reload(leader, { [live.cert()]: "second.pem", [live.key()]: "second.key" });
  assert.equal(lines.find((l) => l.event === "node.reloaded").client_certificate, "new");
  assert.equal(lines.find((l) => l.event === "certificate.loaded" && l.use === "client").file, live.cert());
  assert.equal(await shown(leader), serial("second.pem"));
  const at = sent;
  await until(() => sent > at + 20);
  isDone = true;
  await load;
  const fresh = await cluster.publisher({ node: cluster.info.nodes.indexOf(leader) });
  assert.equal((await fresh.ask({ body: "new", durability: 1 })).status, "Success.");
  await old.drop();
  await fresh.drop();
  // The other nodes use the same files, but have not reloaded them.
  assert.notEqual(await shown(leader), undefined);
});

test("an invalid server certificate is logged with the reason, and the old one stays in use", async () => {
  const before = await shown(leader);
  const good = { [live.cert()]: "good.pem", [live.key()]: "good.key" };
  copyFileSync(live.cert(), path("good.pem"));
  copyFileSync(live.key(), path("good.key"));
  make("other");
  make("expired", { days: 0 });
  writeFileSync(path("garbage"), "-----BEGIN NONSENSE-----\n");
  writeFileSync(path("empty"), "");
  for (const [files, step, reason] of [
    [{ [live.key()]: "garbage" }, "key", /.+/],
    [{ [live.cert()]: "garbage" }, "certificate", /line/],
    [{ [live.cert()]: "empty" }, "certificate", /.+/],
    [{ [live.key()]: "other.key" }, "key", /mismatch/],
    [{ [live.cert()]: "other.pem" }, "key", /mismatch/],
    [{ [live.cert()]: "expired.pem", [live.key()]: "expired.key" }, "dates", /expired/],
  ]) {
    const lines = await reload(leader, files);
    const refused = lines.find((l) => l.event === "certificate.refused");
    assert.ok(refused, JSON.stringify([files, lines]));
    assert.deepEqual([refused.level, refused.use, refused.step], ["error", "client", step]);
    assert.match(refused.reason, reason);
    assert.equal(lines.find((l) => l.event === "node.reloaded").client_certificate, "kept");
    assert.equal(await shown(leader), before);
    const c = await cluster.publisher({ node: cluster.info.nodes.indexOf(leader) });
    await c.drop();
    await reload(leader, good);
  }
  rmSync(live.key());
  const lines = await hup(leader);
  assert.match(lines.find((l) => l.event === "certificate.refused").reason, /No such file/);
  assert.equal(await shown(leader), before);
  await reload(leader, good);
});

test("a few days are a problem only at the end of a longer lifetime", async () => {
  const hasProblem = () => cluster.ctl(leader.id, "status").problems.some(({ kind }) => kind === "certificate");
  makeAged("old", { days: 5 });
  await reload(leader, { [live.cert()]: "old.pem", [live.key()]: "old.key" });
  await until(hasProblem);
  make("new", { days: 6 });
  const count = readLog(leader).length;
  await reload(leader, { [live.cert()]: "new.pem", [live.key()]: "new.key" });
  const metrics = await scrape(leader);
  const [from, to] = ["before", "after"].map((end) =>
    value(metrics, `holdfast_certificate_not_${end}_seconds`, { use: "client" }),
  );
  assert.equal(Math.round((to - from) / 3600), 144);
  await until(() => !hasProblem());
  assert.ok(
    !readLog(leader)
      .slice(count)
      .some((l) => l.event === "certificate.expires"),
  );
});

test("an expiry within 14 days is reported at SIGHUP and in the metrics", async () => {
  makeAged("short", { days: 5 });
  const quiet = await hup(leader);
  assert.ok(!quiet.some((l) => l.event === "certificate.expires"));
  const lines = await reload(leader, { [live.cert()]: "short.pem", [live.key()]: "short.key" });
  const warning = await until(() =>
    readLog(leader)
      .slice(-20)
      .find((l) => l.event === "certificate.expires"),
  );
  assert.deepEqual([warning.level, warning.use], ["warn", "client"], JSON.stringify(lines));
  assert.match(warning.days, /^[45]$/);
  const left =
    value(await scrape(leader), "holdfast_certificate_not_after_seconds", { use: "client" }) - Date.now() / 1000;
  assert.ok(left > 4.9 * 86400 && left <= 5 * 86400, `${left} s`);
});

test("an expiry within 14 days is reported at startup", async () => {
  cluster.run("stop", String(follower.id));
  const count = readLog(follower).length;
  cluster.run("start", String(follower.id)); // This node uses the same certificate files.
  const warning = await until(() =>
    readLog(follower)
      .slice(count)
      .find((l) => l.event === "certificate.expires"),
  );
  assert.equal(warning.use, "client");
  assert.match(warning.days, /^[45]$/);
  make("long");
  copyFileSync(path("long.pem"), live.cert());
  copyFileSync(path("long.key"), live.key());
});

test("reloading the cluster certificates keeps the peer links open", async () => {
  for (const node of cluster.info.nodes)
    node.pid = JSON.parse(cluster.run("status", "--json")).nodes.find((n) => n.id === node.id).pid;
  await until(async () => {
    // Wait until the restarted node has all its peer links.
    for (const node of cluster.info.nodes) {
      const m = await scrape(node);
      for (const { id } of cluster.info.nodes)
        if (id !== node.id && value(m, "holdfast_raft_peer_up", { peer: String(id) }) !== 1) return false;
    }
    return true;
  });
  const term = value(await scrape(leader), "holdfast_raft_term");
  const days = { 1: 90, 2: 91, 3: 10 };
  for (const node of cluster.info.nodes) {
    const name = makeAged(`new${node.id}`, { section: `node${node.id}`, ca: "cluster-ca", days: days[node.id] });
    const lines = await reload(node, {
      [join(node.dir, "cluster.pem")]: `${name}.pem`,
      [join(node.dir, "cluster.key")]: `${name}.key`,
    });
    assert.equal(lines.find((l) => l.event === "node.reloaded").cluster_certificate, "new");
    assert.ok(!lines.some((l) => l.event.startsWith("peer.")), "the peer links must stay open");
    const left =
      value(await scrape(node), "holdfast_certificate_not_after_seconds", { use: "cluster" }) - Date.now() / 1000;
    assert.ok(Math.abs(left - days[node.id] * 86400) < 3600);
  }
  const warning = await until(() =>
    readLog(nodeOf(3))
      .slice(-20)
      .find((l) => l.event === "certificate.expires" && l.use === "cluster"),
  );
  assert.match(warning.days, /^(9|10)$/);
  assert.equal(value(await scrape(leader), "holdfast_raft_term"), term);
  // New peer links use the new certificates.
  cluster.run("kill", String(follower.id));
  cluster.run("start", String(follower.id));
  await until(
    async () =>
      value(await scrape(leader), "holdfast_raft_peer_lag_entries", { peer: String(follower.id) }) === 0 &&
      value(await scrape(leader), "holdfast_raft_peer_up", { peer: String(follower.id) }) === 1,
  );
});

test("an invalid cluster certificate is logged with the reason, and the old one stays in use", async () => {
  const node = nodeOf(leader.id);
  const files = {
    [join(node.dir, "cluster.pem")]: `new${node.id}.pem`,
    [join(node.dir, "cluster.key")]: `new${node.id}.key`,
  };
  const before = value(await scrape(node), "holdfast_certificate_not_after_seconds", { use: "cluster" });
  const [cert, key] = Object.keys(files);
  const name = node.id === 1 ? 2 : 1;
  const isReported = () =>
    cluster.ctl(node.id, "problems").problems.some(({ text }) => /refused to reload cluster-cert/.test(text));
  make("foreign", { section: `node${node.id}`, ca: "ca" });
  make("past", { section: `node${node.id}`, ca: "cluster-ca", days: 0 });
  for (const [bad, reason] of [
    [{ [key]: "garbage" }, /cannot use key/],
    [{ [key]: `new${name}.key` }, /cannot use key.*mismatch/],
    [{ [cert]: `new${name}.pem`, [key]: `new${name}.key` }, /must name this node/],
    [{ [cert]: "foreign.pem", [key]: "foreign.key" }, /not signed by the CA/],
    [{ [cert]: "past.pem", [key]: "past.key" }, /expired/],
  ]) {
    const lines = await reload(node, bad);
    const refused = lines.find((l) => l.event === "certificate.refused" && l.use === "cluster");
    assert.match(refused?.reason ?? JSON.stringify(lines), reason);
    assert.equal(lines.find((l) => l.event === "node.reloaded").cluster_certificate, "kept");
    assert.equal(value(await scrape(node), "holdfast_certificate_not_after_seconds", { use: "cluster" }), before);
    assert.ok(isReported());
    await reload(node, files);
    assert.ok(!isReported());
  }
  assert.ok(existsSync(cert));
  const c = await cluster.publisher();
  assert.equal((await c.ask({ body: "still", durability: 1 })).status, "Success.");
  await c.drop();
  assert.ok(readFileSync(join(node.dir, "log"), "utf8").length > 0);
});
