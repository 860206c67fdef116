// Crosses every kind of credential with everything that a credential can hold and with every way to revoke it. Each way
// gets its own credential and its own instance of each holding, and all credentials are revoked at the same time.
//
// The leader changes before the revocation, so the new leader must know who holds what. With HOLDFAST_LONG=1, the test
// opens each holding on every node, and also runs without a change of leader.
import assert from "node:assert/strict";
import { mkdtempSync, rmSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, createCertificate, until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const IS_LONG = process.env.HOLDFAST_LONG === "1";
// A holding must end before the shortest timeout that would end it without a revocation, which is 10 s.
const END_MS = 8000;
const EVERYTHING = "*:publish,consume,inspect,manage,admin";
const dir = mkdtempSync(`${tmpdir()}/holdfast-revocation-`);
const cleanups = [];
let cluster;
let lastName = 0;

/** Runs a command on a control socket without blocking the event loop, and returns its JSON reply. */
async function ctl(...argv) {
  const socket = net.connect(cluster.info.nodes[0].socket);
  socket.write(`${JSON.stringify({ argv: argv.map(String) })}\n`);
  for await (const line of createInterface(socket)) {
    const reply = JSON.parse(line);
    if (reply.progress) continue;
    socket.destroy();
    assert.equal(reply.exit, 0, `${argv.join(" ")}: ${line}`);
    return reply.json;
  }
}

const certificate = (name, authority) => createCertificate(dir, name, authority);

async function webSocket(node, path, login) {
  const c = await Client.open(node.url + path, cluster.ca);
  cleanups.push(() => c.drop());
  succeeds(await c.ask(login));
  return c;
}

/** Publishes messages with the cluster's own access key. */
async function fill(queue, count, body = "x") {
  const { id, secret } = cluster.info.access_key;
  const c = await webSocket(cluster.info.nodes[0], queue, {
    username: id,
    password: secret,
    role: "publisher",
    queuetype: "distribute",
  });
  for (let i = 0; i < count; i++) c.send({ body, durability: 1 });
  for (let i = 0; i < count; i++) succeeds(await c.reply());
  await c.drop();
}

/** Returns a function that tells whether the promise has been fulfilled. */
function hasHappened(promise) {
  let isDone = false;
  promise.then(() => {
    isDone = true;
  });
  return () => isDone;
}

/** The client of one holding. It has its own queue, and the credential of its way. */
class Holder {
  constructor(way, credential, node) {
    Object.assign(this, { way, credential, node, key: way.key, name: `q${++lastName}` });
  }

  /** Creates the holder's queue or subscription, and publishes `count` messages to it. */
  async create(count = 0, noun = "queue", ...more) {
    this.logins = (await ctl(noun, "create", this.name, ...more)).logins;
    if (count > 0) await fill(this.name, count);
  }

  subscribe() {
    return this.create(0, "subscription", "--topic", "short");
  }

  async logIn(role, fields = {}, suffix = "") {
    const hasPassword = this.credential === "password";
    if (hasPassword) this.role = role;
    if (hasPassword) await this.way.prepare?.(this);
    const login = hasPassword ? this.logins[role] : { username: this.key.id, password: this.key.secret };
    return webSocket(this.node, this.name + suffix, { ...login, role, queuetype: "distribute", ...fields });
  }

  async amqp() {
    const c = await (this.credential === "certificate"
      ? Connection.open(this.node.amqps, { tls: { ca: cluster.ca, ...this.way.certificate } })
      : Connection.open(this.node.amqp_login, { key: this.key }));
    cleanups.push(() => c.end());
    return c;
  }

  async http(url = this.node.sqs) {
    const c = await HttpConnection.open(url, { ca: cluster.ca });
    cleanups.push(() => c.drop());
    return c;
  }

  receiveRequest(waitSecs) {
    return this.credential === "SMQ signature"
      ? smqRequest(this.key, "GET", `/queues/${this.name}/messages?waitseconds=${waitSecs}`)
      : sqsRequest(this.key, "ReceiveMessage", {
          QueueUrl: this.name,
          WaitTimeSeconds: waitSecs,
          VisibilityTimeout: 43200,
        });
  }

  get api() {
    return new Api(cluster, this.node.id, this.key);
  }

  async hasNoSession() {
    return (await ctl("consumer", "list", "--queue", this.name)).sessions.length === 0;
  }

  async taskIsCancelled() {
    return (await ctl("task", "list", "--queue", this.name)).tasks[0].state === "cancelled";
  }
}

const isClosed = (c) => () => c.closeCode !== undefined;
const isDenied = (endpoint) => () => /^amqp:unauthorized-access/.test(endpoint.error?.message);

/** Starts a download and stops reading. The result reads the rest, and returns true if the download is incomplete. */
async function download(holder, ...argv) {
  let response;
  await until(async () => {
    // A node prepares one backup at a time.
    response = await holder.api.open("POST", "/v1/control", { body: JSON.stringify({ argv }) });
    cleanups.push(() => response.destroy());
    let head = "";
    response.on("error", () => {});
    await until(() => /"exit":.*\n/.test((head += response.read()?.toString("latin1") ?? "")), undefined, 5);
    return /"stream":\d+/.test(head);
  });
  let result;
  return () =>
    (result ??= new Promise((done) => {
      let tail = "";
      response.on("data", (data) => {
        tail = (tail + data.toString("latin1", Math.max(0, data.length - 100))).slice(-100);
      });
      response.on("close", () => done(!tail.includes('"complete":true')));
      if (response.destroyed) done(true);
    }));
}

const SIGNATURES = ["SQS signature", "SMQ signature"];
const SASL = ["PLAIN", "certificate"];
const WEBSOCKET = ["WebSocket login", "password"];

// Each entry has the credentials that can have the holding, and a function that acquires it. That function returns a
// function that tells whether the holding has ended. A holding with `isBare` needs no permission.
const HOLDINGS = {
  "keep-alive connection": {
    credentials: [...SIGNATURES, "bearer"],
    isBare: true,
    async acquire(h) {
      const c = await h.http(h.credential === "bearer" ? h.node.admin : h.node.sqs);
      const request =
        h.credential === "bearer"
          ? httpRequest("POST", "/v1/key/self", { authorization: `Bearer ${h.key.id}:${h.key.secret}` })
          : h.credential === "SQS signature"
            ? sqsRequest(h.key, "ListQueues", { MaxResults: 1 })
            : smqRequest(h.key, "GET", "/queues/short-lived");
      assert.equal((await c.ask(request)).status, 200);
      assert.equal((await c.ask(httpRequest("GET", "/nothing"))).status >= 400, true); // An unsigned request changes nothing.
      return hasHappened(c.closed);
    },
  },
  "long poll": {
    credentials: SIGNATURES,
    async acquire(h) {
      await h.create();
      const c = await h.http();
      let status;
      (async () => {
        // The client polls again until it is rejected.
        do ({ status } = await c.ask(h.receiveRequest(20)));
        while (status === 200 || status === 404);
      })();
      await until(async () => (await ctl("queue", "show", h.name)).polls === 1, undefined, 5);
      return async () => status === 403 && (await ctl("queue", "show", h.name)).polls === 0;
    },
  },
  lease: {
    credentials: SIGNATURES,
    async acquire(h) {
      await h.create(1, "queue", "lease-secs=43200");
      assert.equal((await HttpConnection.once(h.node.sqs, h.receiveRequest(1))).status, 200);
      return async () => (await ctl("queue", "show", h.name)).leased === 0;
    },
  },
  "AMQP connection": { credentials: SASL, isBare: true, acquire: async (h) => isDenied(await h.amqp()) },
  "AMQP links": {
    credentials: SASL,
    async acquire(h) {
      await h.create();
      const c = await h.amqp();
      const [sender, receiver] = [await c.sender(h.name), await c.receiver(h.name)];
      await sender.send({ body: "x" });
      await receiver.receive();
      return () => isDenied(sender)() && isDenied(receiver)() && h.hasNoSession();
    },
  },
  publisher: {
    credentials: WEBSOCKET,
    async acquire(h) {
      await h.create();
      return isClosed(await h.logIn("publisher"));
    },
  },
  subscriber: {
    credentials: WEBSOCKET,
    async acquire(h) {
      await h.create(1, "queue", "saved-session-timeout-secs=900");
      const c = await h.logIn("subscriber", { capacity: 1 });
      await c.message();
      return () => isClosed(c)() && h.hasNoSession();
    },
  },
  "saved session": {
    credentials: WEBSOCKET,
    async acquire(h) {
      await h.create(1, "queue", "saved-session-timeout-secs=900");
      const c = await h.logIn("subscriber", { capacity: 1 });
      await c.message();
      await c.drop();
      return () => h.hasNoSession();
    },
  },
  "copy subscriber": {
    credentials: WEBSOCKET,
    async acquire(h) {
      await h.create();
      return isClosed(await h.logIn("subscriber", { queuetype: "copy" }));
    },
  },
  "administrator with pushes": {
    credentials: WEBSOCKET,
    async acquire(h) {
      await h.create();
      const c = await h.logIn("admin");
      succeeds(await c.ask({ cmd: "getlivestats", subscribe: 30 }));
      return isClosed(c);
    },
  },
  "administrator of NAME.dlq": {
    credentials: WEBSOCKET,
    async acquire(h) {
      await h.subscribe();
      return isClosed(await h.logIn("admin", {}, ".dlq"));
    },
  },
  replay: {
    credentials: ["bearer"],
    async acquire(h) {
      await h.subscribe();
      await h.api.ok("replay/start", { subscription: h.name, from: "1h ago", rate: 1 });
      return () => h.taskIsCancelled();
    },
  },
  move: {
    credentials: ["bearer"],
    async acquire(h) {
      await h.create(200);
      await h.api.ok("msg/move", { queue: h.name, to: "short-lived", rate: 1 });
      return () => h.taskIsCancelled();
    },
  },
  "control connection": {
    credentials: ["WebSocket login"],
    isBare: true,
    acquire: async (h) => isClosed(await webSocket(h.node, "$control", { username: h.key.id, password: h.key.secret })),
  },
  // The console signs in with the access key as its bearer token, and keeps this stream open.
  "event stream": {
    credentials: ["bearer"],
    isBare: true,
    async acquire(h) {
      const stream = await h.api.watch("/audit");
      cleanups.push(stream.close);
      assert.equal(stream.response.statusCode, 200);
      return () => stream.response.destroyed;
    },
  },
  "backup download": {
    credentials: ["bearer"],
    isDownload: true,
    acquire: (h) => download(h, "backup", "stream", "--queue", "large"),
  },
  "archive download": {
    credentials: ["bearer"],
    isDownload: true,
    acquire: (h) => download(h, "backup", "stream", "--with-archive", "--queue", "long"),
  },
};

const rotatePassword = (h, ...options) => ctl("login", "rotate", h.role, "--queue", h.name, ...options);
const hasSecret = (holding, credential) => credential !== "certificate";

// Each way either changes an access key, or changes the password of each holder. `ends` tells which holdings it ends.
const WAYS = [
  { name: "key delete", change: (id) => ctl("key", "delete", id), ends: () => true },
  {
    name: "key delete and key create",
    ends: () => true,
    async change(id) {
      await ctl("key", "delete", id);
      await ctl("key", "create", id, "--allow", EVERYTHING);
    },
  },
  {
    name: "key set without the permission",
    change: (id) => ctl("key", "set", id, "--allow", "short:inspect"),
    ends: (holding) => !holding.isBare,
  },
  { name: "the expiry of the key", change: (id) => ctl("key", "set", id, "--expires", "1s"), ends: () => true },
  { name: "key rotate", change: (id) => ctl("key", "rotate", id), ends: hasSecret },
  { name: "the end of key rotate --keep", change: (id) => ctl("key", "rotate", id, "--keep", 1), ends: hasSecret },
  {
    name: "key rotate --keep, and key set with the permission",
    ends: () => false,
    async change(id) {
      await ctl("key", "rotate", id, "--keep", 3600);
      await ctl("key", "set", id, "--allow", "q*:publish,consume,manage short-lived:publish *:admin");
    },
  },
  { name: "login rotate --close", changePassword: (h) => rotatePassword(h, "--close"), ends: () => true },
  {
    name: "login rotate --close, for the previous password",
    prepare: (h) => rotatePassword(h, "--keep", 3600),
    changePassword: (h) => rotatePassword(h, "--close"),
    ends: () => true,
  },
  { name: "login rotate without --close", changePassword: (h) => rotatePassword(h), ends: () => false },
];

/** Creates the way's credential and acquires every holding that it can have. Returns one case for each. */
async function acquireAll(template, index) {
  const way = { ...template };
  const cases = [];
  if (way.change) {
    way.key = await ctl("key", "create", `key${++lastName}`, "--allow", EVERYTHING);
    way.certificate = certificate(way.key.id, "clients");
  }
  for (const [name, holding] of Object.entries(HOLDINGS)) {
    for (const credential of holding.credentials.filter((c) => (c === "password") === !way.change)) {
      for (const node of IS_LONG ? cluster.info.nodes : [cluster.info.nodes[(index + cases.length) % 3]]) {
        const holder = new Holder(way, credential, node);
        cases.push({
          title: `${way.name}: ${name} by ${credential} on node ${node.id}`,
          holder,
          holding,
          mustEnd: way.ends(holding, credential),
          hasEnded: await holding.acquire(holder),
        });
      }
    }
  }
  return { way, cases };
}

async function revoke({ way, cases }) {
  if (way.change) await way.change(way.key.id);
  else for (const { holder } of cases) await way.changePassword(holder);
}

/** Returns the titles of the cases whose holding has ended, or with `hasEnded` false, has not. */
async function titles(cases, hasEnded) {
  const found = [];
  for (const c of cases) if (Boolean(await c.hasEnded()) === hasEnded) found.push(c.title);
  return found;
}

before(async () => {
  certificate("clients");
  cluster = await Cluster.up({ set: { "amqp-client-ca": `${dir}/clients.pem` } });
  await Promise.all(
    [
      ["queue", "large"],
      ["queue", "short-lived"],
      ["topic", "long"],
      ["topic", "short"],
    ].map(([noun, name]) => ctl(noun, "create", name)),
  );
  // A download must be larger than the socket buffers.
  await Promise.all([fill("large", 150, "x".repeat(60000)), fill("long", 150, "x".repeat(60000)), fill("short", 200)]);
});
after(() => {
  rmSync(dir, { recursive: true });
  cluster.down();
});

for (const changesLeader of IS_LONG ? [true, false] : [true]) {
  test(`a revocation ends exactly the holdings that are no longer permitted${changesLeader ? ", after a change of leader" : ""}`, async (t) => {
    t.after(() => Promise.all(cleanups.splice(0).map((cleanup) => cleanup())));
    const groups = await Promise.all(WAYS.map(acquireAll));
    const cases = groups.flatMap((group) => group.cases);
    // Checking a download consumes it, so the downloads are checked last.
    const [downloads, others] = [true, false].map((wanted) =>
      cases.filter((c) => Boolean(c.holding.isDownload) === wanted),
    );
    if (changesLeader) await ctl("cluster", "step-down");
    assert.deepEqual(await until(() => titles(others, true)), []);

    await Promise.all(groups.map(revoke));
    const revokedAt = Date.now();
    let pending = others.filter((c) => c.mustEnd);
    await until(async () => {
      const left = await titles(pending, false);
      pending = pending.filter((c) => left.includes(c.title));
      assert.deepEqual(left, []);
      return true;
    }, END_MS);
    t.diagnostic(`the last holding ended within ${Date.now() - revokedAt} ms, which includes the second of --keep`);
    assert.deepEqual(
      await titles(
        downloads.filter((c) => c.mustEnd),
        false,
      ),
      [],
    );
    assert.deepEqual(
      await titles(
        cases.filter((c) => !c.mustEnd),
        true,
      ),
      [],
    );
    t.diagnostic(`${cases.filter((c) => c.mustEnd).length} of ${cases.length} holdings have ended`);
  });
}

test("a key that rotates itself on the admin port gets its new secret", async () => {
  for (const { id } of cluster.info.nodes) {
    const api = await new Api(cluster, id).withKey(`self${id}`, "*:admin");
    const renewed = await api.ok("key/rotate", { name: api.key.id });
    await new Api(cluster, id, renewed).ok("key/delete", { name: api.key.id });
  }
});
