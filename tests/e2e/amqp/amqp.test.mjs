// Tests AMQP on a cluster with a real client: message fields, authentication, and the events that end a link.
// tests/unit/protocol/amqp tests the frames in detail.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { copyFileSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { after, afterEach, before, test } from "node:test";
import rhea from "rhea";
import { Connection, askForTls } from "../lib/amqp.mjs";
import { Cluster, createCertificate, until } from "../lib/harness.mjs";

const dir = mkdtempSync(`${tmpdir()}/holdfast-amqp-`);
const nodes = {};
const opened = [];
let cluster;

const certificate = (name, authority) => createCertificate(dir, name, authority);

async function findLeader(not) {
  const id = await cluster.waitLeader(not);
  nodes.leader = cluster.info.nodes[id - 1];
  nodes.follower = cluster.info.nodes.find((n) => n.id !== id && n.id !== not);
}

const ctl = (...args) => cluster.ctl(nodes.leader.id, ...args);
const newKey = (id, rule = "*:publish,consume") => ({ id, secret: ctl("key", "create", id, "--allow", rule).secret });
const bodies = (messages) => messages.map((m) => m.body);

async function open(url = nodes.follower.amqp, options = {}) {
  const connection = await Connection.open(url, { ...options, tls: options.tls && { ca: cluster.ca, ...options.tls } });
  opened.push(connection);
  return connection;
}

async function links(queue, ...openArgs) {
  const connection = await open(...openArgs);
  return { connection, sender: await connection.sender(queue), receiver: await connection.receiver(queue) };
}

async function passMessage({ sender, receiver }) {
  await sender.send({ body: "passed" });
  const message = await receiver.receive();
  assert.equal(message.body, "passed");
  assert.ok(await receiver.settle(message));
}

before(async () => {
  certificate("ours");
  certificate("theirs");
  copyFileSync(`${dir}/ours.pem`, `${dir}/trusted.pem`);
  cluster = await Cluster.up({ set: { "amqp-client-ca": `${dir}/trusted.pem` } });
  await findLeader();
  newKey("shop", "shop*:publish,consume");
});
afterEach(() => opened.splice(0).forEach((connection) => connection.end()));
after(() => {
  rmSync(dir, { recursive: true });
  cluster?.down();
});

// --- Messages ---

for (const [name, valueOf] of [
  ["x-opt-delivery-delay", (ms) => ms],
  ["x-opt-delivery-time", (ms) => new Date(Date.now() + ms)],
]) {
  test(`${name} delays a message`, async () => {
    const { sender, receiver } = await links(name);
    for (const ms of [-1000, 3600000, 300])
      await sender.send({ body: ms, message_annotations: { [name]: valueOf(ms) } });
    assert.deepEqual(
      bodies([await receiver.receive(), await receiver.receive(), ...(await receiver.drain())]),
      [-1000, 300],
    );
    await assert.rejects(sender.send({ message_annotations: { [name]: "soon" } }), /amqp:invalid-field/);
    await passMessage({ sender, receiver });
  });
}

test("a modified outcome with x-opt-delivery-time delays the redelivery, and a deferral is refused", async () => {
  const connection = await open();
  const source = "/queues/modified";
  const [sender, receiver] = [await connection.sender("modified"), await connection.receiver("modified", { source })];
  const modify = async (link, delivery_failed, message_annotations) =>
    (await link.receive()).delivery.modified({ delivery_failed, message_annotations });
  const inAnHour = { "x-opt-delivery-time": new Date(Date.now() + 3600000) };
  for (const body of ["failed", "postponed", "refused"]) await sender.send({ body });
  for (const isFailed of [true, false]) await modify(receiver, isFailed, inAnHour);
  await until(() => {
    const { retrying, delayed } = ctl("queue", "show", "modified");
    assert.deepEqual([retrying, delayed], [1, 1]);
    return true;
  });
  for (const [annotations, error] of [
    [{ ...inAnHour, "x-opt-deferral-token": "order-1" }, /not-implemented.*Deferral/],
    [{ "x-opt-delivery-time": "soon" }, /invalid-field.*x-opt-delivery-time/],
  ]) {
    const link = await connection.receiver("modified", { source });
    await modify(link, false, annotations);
    await assert.rejects(
      link.when("the end", () => false),
      error,
    );
  }
  ctl("msg", "promote", "--all", "--yes", "--queue", "modified");
  const counts = {};
  for (let i = 0; i < 3; i++) {
    const message = await receiver.receive();
    counts[message.body] = message.delivery_count ?? 0;
  }
  assert.deepEqual([counts.failed, counts.postponed, "refused" in counts], [1, 0, true]);
  await assert.rejects(
    connection.receiver("modified", { properties: { "rabbitmq:consumer-timeout": 1000 } }),
    /not-implemented.*ack-timeout-secs/,
  );
});

test("a message whose ttl has expired is not delivered", async () => {
  const { sender, receiver } = await links("ttl");
  await sender.send({ body: "short", ttl: 100 });
  await sender.send({ body: "long", ttl: 2 ** 32 - 1, message_annotations: { "x-opt-delivery-delay": 200 } });
  await until(() => ctl("queue", "show", "ttl").delayed === 0);
  assert.deepEqual(bodies([await receiver.receive(), ...(await receiver.drain())]), ["long"]);
  assert.equal(ctl("queue", "show", "ttl").messages, 1);
});

test("higher priorities are delivered first", async () => {
  const { sender, receiver } = await links("priority");
  for (const priority of [0, 3, undefined, 5, 11, 200]) await sender.send({ body: String(priority), priority });
  assert.deepEqual(bodies(await receiver.drain()), ["11", "200", "5", "undefined", "3", "0"]);
});

for (const [kind, prefix] of [
  ["short", ""],
  ["long", "g".repeat(200)],
]) {
  test(`an ordered queue delivers the messages of a ${kind} group id one at a time`, async () => {
    ctl("queue", "create", kind, "key-mode=ordered");
    const { sender, receiver } = await links(kind);
    for (const body of ["a1", "a2", "b1", "b2"]) await sender.send({ body, group_id: prefix + body[0] });
    const first = await receiver.drain();
    assert.deepEqual(bodies(first), ["a1", "b1"]);
    await receiver.settle(first[0], "released");
    await receiver.settle(first[1]);
    assert.deepEqual(bodies(await receiver.drain()).sort(), ["a1", "b2"]);
  });
}

test("a link creates an ordered queue if the name ends in .fifo", async () => {
  const { sender, receiver } = await links("auto.fifo");
  for (const body of ["a1", "a2", "b1"]) await sender.send({ body, group_id: body[0] });
  assert.deepEqual(bodies(await receiver.drain()), ["a1", "b1"]);
});

test("key-limit counts a group's in-flight messages over all links", async () => {
  ctl("queue", "create", "limit", "key-mode=limit", "key-limit=2");
  const { connection, sender, receiver } = await links("limit");
  for (const body of ["a1", "a2", "a3", "b1"]) await sender.send({ body, group_id: body[0] });
  await receiver.receive();
  assert.deepEqual(bodies(await (await connection.receiver("limit")).drain()).sort(), ["a2", "b1"]);
});

// --- Logging in ---

for (const at of ["leader", "follower"]) {
  for (const maxVersion of ["TLSv1.2", "TLSv1.3"]) {
    test(`${at}, ${maxVersion}: a certificate logs in as its access key, but its TLS session is never resumed`, async () => {
      const first = await links("shop", nodes[at].amqps, { tls: { maxVersion, ...certificate("shop", "ours") } });
      const session = first.connection.ticket;
      assert.ok(session);
      await assert.rejects(open(nodes[at].amqps, { tls: { maxVersion, session } }), /server supports PLAIN$/);
      const second = await links("shop", nodes[at].amqps, {
        tls: { maxVersion, session, ...certificate("shop", "ours") },
      });
      assert.ok(!second.connection.socket.isSessionReused());
      for (const client of [first, second]) {
        await passMessage(client);
        await assert.rejects(client.connection.sender("demo"), /amqp:unauthorized-access/);
      }
    });
  }

  test(`${at}: EXTERNAL rejects an untrusted certificate, one that names no key, and a missing one`, async () => {
    await assert.rejects(open(nodes[at].amqps, { tls: certificate("shop", "theirs") }), /unknown ca/);
    await assert.rejects(open(nodes[at].amqps, { tls: certificate("nobody", "ours") }), /Failed to authenticate/);
    const { ticket } = await open(nodes[at].amqps, { tls: {}, key: cluster.info.access_key });
    for (const session of [undefined, ticket])
      await assert.rejects(open(nodes[at].amqps, { tls: { session } }), /server supports PLAIN$/);
  });

  for (const listener of ["amqp", "amqp_login", "amqps"]) {
    test(`${at}, ${listener}: PLAIN and EXTERNAL work after a TLS protocol header`, async () => {
      const url = nodes[at][listener];
      await passMessage(
        await links("shop", url, { tls: { socket: await askForTls(url) }, key: cluster.info.access_key }),
      );
      await passMessage(
        await links("shop", url, { tls: { ...certificate("shop", "ours"), socket: await askForTls(url) } }),
      );
    });
  }

  test(`${at}: a listener that requires authentication rejects unauthenticated clients`, async () => {
    for (const options of [{}, { username: "anonymous" }, { key: { id: "shop", secret: "wrong" } }])
      await assert.rejects(open(nodes[at].amqp_login, options));
    await assert.rejects(
      open(nodes[at].amqps, { key: cluster.info.access_key }),
      "the TLS listener must reject a plaintext client",
    );
  });
}

test("a key's permissions are enforced, and a rejected attach creates no queue", async () => {
  const writer = await open(nodes.follower.amqp_login, { key: newKey("writer", "rights*:publish") });
  const reader = await open(nodes.follower.amqp_login, { key: newKey("reader", "rights:consume") });
  await assert.rejects(writer.receiver("rights"), /amqp:unauthorized-access.*consume/);
  await assert.rejects(reader.sender("rights"), /amqp:unauthorized-access.*publish/);
  await assert.rejects(reader.receiver("rights2"), /amqp:unauthorized-access/);
  assert.deepEqual(
    ctl("queue", "list").queues.filter((q) => q.queue.startsWith("rights")),
    [],
  );
  await passMessage({ sender: await writer.sender("rights"), receiver: await reader.receiver("rights") });
});

for (const verb of ["delete", "rotate"]) {
  test(`after key ${verb}, its connections can neither send nor receive`, async () => {
    const openArgs = [nodes.follower.amqp_login, { key: newKey(verb) }];
    const [sending, receiving, other] = [
      await links(verb, ...openArgs),
      await links(verb, ...openArgs),
      await links(verb),
    ];
    const refused = assert.rejects(receiving.receiver.receive(), /amqp:unauthorized-access/);
    await receiving.sender.close(); // This round trip ensures that the server has received the credit.
    ctl("key", verb, verb, "--yes");
    await assert.rejects(sending.sender.send({ body: "refused" }), /amqp:unauthorized-access/);
    await other.sender.send({ body: "kept" });
    await refused;
    assert.deepEqual(bodies([await other.receiver.receive(), ...(await other.receiver.drain())]), ["kept"]);
    await assert.rejects(open(...openArgs), /Failed to authenticate/);
  });
}

test("a connection is valid as long as its secret, or as long as its key if it uses a certificate", async () => {
  const oldest = await links("kept", nodes.follower.amqp_login, { key: newKey("kept") });
  const certified = await links("kept", nodes.follower.amqps, { tls: certificate("kept", "ours") });
  const { secret } = ctl("key", "rotate", "kept", "--keep", "3600", "--yes");
  await passMessage(oldest);
  const newer = await links("kept-newer", nodes.follower.amqp_login, { key: { id: "kept", secret } });
  ctl("key", "rotate", "kept", "--keep", "1", "--yes");
  await assert.rejects(passMessage(oldest), /amqp:unauthorized-access/);
  await until(() => passMessage(newer).catch((error) => /amqp:unauthorized-access/.test(error.message)));
  await passMessage(certified);
  ctl("key", "delete", "kept", "--yes");
  await assert.rejects(passMessage(certified), /amqp:unauthorized-access/);
});

test("a revocation list in amqp-client-ca rejects only its certificates, even if it has expired", async () => {
  const [unlisted, valid, revoked] = ["theirs", "ours", "ours"].map((authority) => certificate("shop", authority));
  writeFileSync(`${dir}/ca.cnf`, "[ca]\ndefault_ca=ca\ndatabase=index\ndefault_md=sha256\n");
  writeFileSync(`${dir}/index`, "");
  const ca = (options) =>
    execFileSync("openssl", `ca -config ca.cnf -cert ours.pem -keyfile ours.key ${options}`.split(" "), {
      cwd: dir,
      stdio: "pipe",
    });
  ca("-revoke shop.pem");
  const list = ca("-gencrl -crl_lastupdate 20200101000000Z -crl_nextupdate 20200102000000Z");
  writeFileSync(
    `${dir}/trusted.pem`,
    [readFileSync(`${dir}/ours.pem`), readFileSync(`${dir}/theirs.pem`), list].join(""),
  );
  const node = cluster.info.nodes.find((n) => n !== nodes.leader && n !== nodes.follower);
  process.kill(node.pid, "SIGHUP");
  await until(() => open(node.amqps, { tls: unlisted }));
  await open(node.amqps, { tls: valid });
  await assert.rejects(open(node.amqps, { tls: revoked }));
});

test("after amqp-client-ca is reloaded, TLS sessions of the old CA are not resumed", async () => {
  const { ticket } = await open(nodes.leader.amqps, { tls: certificate("shop", "ours") });
  copyFileSync(`${dir}/theirs.pem`, `${dir}/trusted.pem`);
  process.kill(nodes.leader.pid, "SIGHUP");
  await until(() => open(nodes.leader.amqps, { tls: certificate("shop", "theirs") }));
  await assert.rejects(open(nodes.leader.amqps, { tls: { session: ticket } }), /server supports PLAIN$/);
});

// --- Events that end a link ---

test("deleting a queue ends its links but not their connection", async () => {
  const { connection, sender, receiver } = await links("doomed");
  await sender.send({ body: "held" });
  await receiver.receive();
  ctl("queue", "delete", "doomed", "--yes");
  for (const link of [sender, receiver]) assert.match(await link.ended(), /amqp:link:detach-forced/);
  await assert.rejects(sender.send({ body: "late" }), /amqp:link:detach-forced/);
  await passMessage({ sender: await connection.sender("doomed"), receiver: await connection.receiver("doomed") });
});

test("consumer list distinguishes links from sessions, and consumer end requeues a link's messages", async () => {
  const { sender, receiver } = await links("demo");
  await sender.send({ body: "held" });
  await receiver.receive();
  const subscriber = await cluster.subscriber(1);
  const sessions = ctl("consumer", "list", "--queue", "demo").sessions.sort((a, b) => a.session - b.session);
  assert.deepEqual(
    sessions.map((s) => [s.protocol, s.state, s.in_flight]),
    [
      ["amqp", "connected", 1],
      ["websocket", "connected", 0],
    ],
  );
  ctl("consumer", "end", String(sessions[0].session), "--queue", "demo", "--yes");
  assert.match(await receiver.ended(), /amqp:link:detach-forced/);
  assert.equal((await subscriber.message()).body, "held");
  await subscriber.drop();
});

test("selectors, undeliverable-here and message groups apply before and after a change of leader", async () => {
  const connection = await open();
  const sender = await connection.sender("choice");
  const filter = { "jms-selector": rhea.types.wrap_described("JMSCorrelationID = 'mine'", 0x468c00000004) };
  const selecting = await connection.receiver("", { source: { address: "choice", filter } });
  const [owner, other] = [
    await connection.receiver("", { source: "choice" }),
    await connection.receiver("", { source: "choice" }),
  ];
  await sender.send({ body: "refused" });
  await sender.send({ body: "g1", group_id: "g" });
  await owner.settle((await owner.drain())[0], "modified", { undeliverable_here: true });
  await sender.send({ body: "g2", group_id: "g" });
  await sender.send({ body: "reply", correlation_id: "mine" });
  assert.deepEqual(bodies(await selecting.drain()), ["reply"]);

  ctl("cluster", "step-down", "--to", String(nodes.follower.id));
  await findLeader(nodes.leader.id);
  assert.deepEqual(bodies(await selecting.drain()), []);
  assert.deepEqual(bodies(await owner.drain()), ["g2"]);
  await sender.send({ body: "g3", group_id: "g" });
  assert.deepEqual(bodies(await other.drain()), ["refused"]);
  const { sessions } = ctl("consumer", "list", "--queue", "choice");
  assert.deepEqual(
    sessions.map((s) => [s.selector, s.groups]),
    [
      ["JMSCorrelationID = 'mine'", undefined],
      [undefined, 1],
      [undefined, undefined],
    ],
  );
  await owner.close();
  assert.deepEqual(bodies(await other.drain()), ["g1", "g2", "g3"]);
});

test("a failover preserves dedup ids, delays and other links, and requeues the failed node's messages once", async () => {
  const once = (body) => ({ body, message_annotations: { "x-opt-dedup-id": body } });
  const old = await links("failover", nodes.leader.amqp);
  const staying = await links("staying");
  await staying.sender.send({ body: "kept" });
  const kept = await staying.receiver.receive();
  for (const body of ["done", "held"]) await old.sender.send(once(body));
  await old.receiver.settle((await old.receiver.drain())[0]);
  await old.sender.send({ body: "delayed", message_annotations: { "x-opt-delivery-delay": 3600000 } });
  // The loss of the node must not use up the only attempt of the message "held".
  ctl("queue", "set", "failover", "max-deliveries=1");
  await cluster.command("kill", String(nodes.leader.id));
  await old.connection.ended();
  await findLeader(nodes.leader.id);
  const { sender, receiver } = await until(() => links("failover"));
  for (const body of ["done", "held", "new"]) await sender.send(once(body));
  assert.deepEqual(
    (await receiver.drain()).map((m) => [m.body, m.delivery_count]),
    [
      ["held", 1],
      ["new", 0],
    ],
  );
  assert.ok(await staying.receiver.settle(kept));
  await passMessage(staying);
});

/** Starts a single node with these settings for the duration of the test, and returns its AMQP address. */
async function nodeWith(t, set) {
  const lone = await Cluster.up({ nodes: 1, set });
  t.after(() => lone.down());
  return lone.info.nodes[0].amqp;
}

test("with auto-create off, only existing queues can be used", async (t) => {
  const client = await links("demo", await nodeWith(t, { "auto-create": "no" }));
  for (const role of ["sender", "receiver"]) await assert.rejects(client.connection[role]("absent"), /amqp:not-found/);
  await passMessage(client);
});

test("an idle client is closed and its messages are requeued, while heartbeats keep another client open", async (t) => {
  const url = await nodeWith(t, { "amqp-idle-secs": 2 });
  const beating = await links("demo", url, { idle_time_out: 4000 });
  const beats = [];
  beating.connection.socket.on("data", (bytes) => beats.push(bytes.toString("hex", 0, 8)));
  const silent = await links("demo", url);
  await silent.sender.send({ body: "held" });
  await silent.receiver.receive();
  silent.connection.socket.cork();
  assert.match(await silent.connection.ended(), /amqp:resource-limit-exceeded.*idle-time-out/);
  await until(() => beats.includes("0000000802000000"));
  assert.equal((await beating.receiver.receive()).body, "held");
});
