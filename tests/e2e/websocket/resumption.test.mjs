// Tests which nodes and listeners resume a TLS session. amqp.test.mjs tests sessions with client certificates.
import assert from "node:assert/strict";
import { once } from "node:events";
import { appendFileSync, copyFileSync, mkdtempSync, readFileSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { Duplex } from "node:stream";
import { after, before, test } from "node:test";
import tls from "node:tls";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { readLog } from "../lib/monitoring.mjs";

const dir = mkdtempSync(join(tmpdir(), "holdfast-resumption-"));
const clientCa = join(dir, "first/ca.pem");
let cluster, first, second;

before(
  async () => {
    for (const name of ["first", "second"]) printed("cert", "ca", join(dir, name));
    cluster = await Cluster.up({ nodes: 3, set: { "amqp-client-ca": clientCa } });
    [first, second] = cluster.info.nodes;
  },
  { timeout: 120000 },
);
after(() => {
  cluster?.down();
  rmSync(dir, { recursive: true });
});

/** Performs a handshake with the listener at the URL. Returns whether the session was resumed, and the new session. */
async function handshake(url, options) {
  const socket = tls.connect({
    host: "127.0.0.1",
    port: Number(new URL(url).port),
    servername: "localhost",
    ca: cluster.ca,
    ...options,
  });
  const ticket = new Promise((done) => socket.once("session", done).once("close", () => done()));
  await once(socket, "secureConnect");
  const isResumed = socket.isSessionReused();
  // TLS 1.2 issues no new ticket for a resumed session.
  const session = isResumed && socket.getProtocol() === "TLSv1.2" ? options.session : await ticket;
  socket.destroy();
  assert.ok(session, "the server issued no ticket");
  return { isResumed, session };
}

const newSession = async (url, options) => (await handshake(url, options)).session;
const resumes = async (url, session, options) => (await handshake(url, { session, ...options })).isResumed;

function replaceCertificate() {
  const out = mkdtempSync(join(dir, "server-"));
  printed(
    "cert",
    "server",
    "--dns",
    "localhost",
    "--ca-cert",
    cluster.info.ca,
    "--ca-key",
    join(cluster.dir, "ca.key"),
    "--out",
    out,
  );
  for (const name of ["server.pem", "server.key"]) copyFileSync(join(out, name), join(cluster.dir, name));
}

async function reload(node) {
  const count = () =>
    readLog(node).filter(({ event, client_certificate }) => event === "node.reloaded" && client_certificate === "new")
      .length;
  const before = count();
  process.kill(node.pid, "SIGHUP");
  await until(() => count() > before);
}

test("a session resumes at every node, but only on the listener that issued its ticket", async () => {
  const listeners = ["url", "sqs_tls", "amqps", "admin"];
  for (const issuer of listeners) {
    const session = await newSession(first[issuer]);
    for (const listener of listeners)
      assert.equal(await resumes(second[listener], session), listener === issuer, `${issuer} to ${listener}`);
  }
});

test("a resumed session gets a new ticket, which also resumes", async () => {
  let session = await newSession(first.url);
  for (const node of cluster.info.nodes) {
    const result = await handshake(node.url, { session });
    assert.ok(result.isResumed);
    assert.notDeepEqual(result.session, session);
    ({ session } = result);
  }
});

test("a TLS 1.2 session resumes only at its own node", async () => {
  const options = { maxVersion: "TLSv1.2" };
  const session = await newSession(first.url, options);
  assert.ok(await resumes(first.url, session, options));
  assert.ok(!(await resumes(second.url, session, options)));
});

test("a resumed session still needs a valid login", async () => {
  const { secret } = cluster.ctl(first.id, "key", "create", "shop", "--allow", "*:publish");
  const session = await newSession(first.url);
  async function logIn() {
    const client = await Client.open(first.url, cluster.ca, { session });
    assert.ok(client.socket._socket.isSessionReused());
    return (
      await client.ask(cluster.login("publisher", { username: "shop", password: secret })).finally(() => client.drop())
    ).code;
  }
  assert.equal(await logIn(), undefined);
  cluster.ctl(first.id, "key", "delete", "shop", "--yes");
  assert.equal(await logIn(), 107);
});

test("a reload keeps tickets valid unless the client CA or the certificate has changed", async () => {
  const changes = [() => appendFileSync(clientCa, readFileSync(join(dir, "second/ca.pem"))), replaceCertificate];
  for (const change of changes) {
    const session = await newSession(first.url);
    await reload(first);
    assert.ok(await resumes(first.url, session));
    change();
    await reload(first);
    assert.ok(!(await resumes(first.url, session)));
    assert.ok(await resumes(second.url, session), "the second node has not reloaded its files yet");
    await reload(second);
    assert.ok(!(await resumes(second.url, session)));
    assert.ok(await resumes(second.url, await newSession(first.url)));
  }
});

test("a handshake that spans a certificate change gets no valid ticket", async () => {
  const session = await newSession(first.url);
  const tcp = net.connect(Number(new URL(first.url).port), "127.0.0.1");
  const socket = new Duplex({ read() {}, write: (data, _, done) => tcp.write(data, done) });
  const renewed = handshake(first.url, { socket, session });
  await once(tcp, "readable"); // The server has accepted the old ticket, and waits for the client's Finished message.
  replaceCertificate();
  await reload(first);
  tcp.on("data", (data) => socket.push(data)).on("close", () => socket.destroy());
  const result = await renewed.finally(() => tcp.destroy());
  assert.ok(result.isResumed);
  assert.ok(!(await resumes(first.url, result.session)));
});
