// Tests a node under hostile conditions: garbage input, descriptor and memory exhaustion, and a corrupt log. Also
// checks that no password remains in memory.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import { existsSync, openSync, readFileSync, readdirSync, readSync, statSync, writeSync, closeSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Client, Cluster, program, root, until } from "../lib/harness.mjs";

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 1 });
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

const config = () => readFileSync(join(cluster.dir, "node1", "holdfast.conf"), "utf8");
const port = (key) => Number(config().match(new RegExp(`^${key} *=.*?:(\\d+)`, "m"))[1]);

/** Sends the bytes and waits until the server closes the connection, or for 100 ms. */
function sendBytes(where, bytes) {
  return new Promise((done) => {
    const socket = net.connect(where);
    socket.on("error", () => done());
    socket.on("close", () => done());
    socket.on("data", () => {});
    socket.write(bytes, () => setTimeout(() => socket.destroy(), 100));
  });
}

/** Counts the occurrences of the strings in the process's writable memory. Returns null if the memory cannot be
 * read. */
function countInMemory(pid, words) {
  let count = 0;
  let memory;
  try {
    memory = openSync(`/proc/${pid}/mem`, "r");
  } catch {
    return null;
  }
  for (const [, from, to] of readFileSync(`/proc/${pid}/maps`, "utf8").matchAll(
    /^(\w+)-(\w+) rw.. .*(?<!\[vvar\])$/gm,
  )) {
    const data = Buffer.alloc(parseInt(to, 16) - parseInt(from, 16));
    readSync(memory, data, 0, data.length, parseInt(from, 16));
    for (const word of words) for (let at = data.indexOf(word); at >= 0; at = data.indexOf(word, at + 1)) count++;
  }
  closeSync(memory);
  return count;
}

test("a node's memory contains no generated or received password", async (t) => {
  const { pid } = cluster.info.nodes[0];
  if (countInMemory(pid, ["no"]) === null) return t.skip("needs root");
  const passwords = Object.values(cluster.info.logins).map((login) => login.password);
  for (const role of ["publisher", "subscriber", "admin"]) await (await cluster[role](1)).drop();
  const wrong = { ...cluster.login("publisher"), password: `not-${passwords[0]}` };
  const client = await Client.open(cluster.info.nodes[0].url, cluster.ca);
  client.send(wrong);
  await client.closed;
  const plain = `\0id\0${wrong.password}`; // Also send the password with SASL over AMQP.
  const sized = (text) => String.fromCharCode(text.length) + text;
  const init = `\x02\x01\0\0\0SA\xc0${sized(`\x02\xa3${sized("PLAIN")}\xa0${sized(plain)}`)}`;
  const socket = net.connect(port("amqp-listen"), "127.0.0.1").resume();
  socket.write(`AMQP\x03\x01\0\0\0\0\0${String.fromCharCode(4 + init.length)}${init}`, "latin1");
  await once(socket, "close");
  assert.equal(countInMemory(pid, passwords), 0);
  assert.ok(countInMemory(pid, [cluster.login("publisher").username]) > 0); // This proves that the search works.
});

test("a node keeps working after garbage on every port", async () => {
  const addresses = [
    "websocket-listen",
    "sqs-listen",
    "sqs-tls-listen",
    "amqp-anonymous-listen",
    "amqp-listen",
    "amqp-tls-listen",
    "cluster-listen",
  ]
    .map(port)
    .map((p) => ({ host: "127.0.0.1", port: p }));
  addresses.push({ path: cluster.info.nodes[0].socket });
  const loads = [
    Buffer.alloc(0),
    Buffer.from("GET / HTTP/1.1\r\n\r\n"),
    Buffer.from("\r\n\r\n\0\r\nQUIT\n"),
    Buffer.from('{"argv":[]}\n'),
    Buffer.from('{"argv":["cluster",7]}\n'),
    Buffer.from("{}\n".repeat(1000)),
    Buffer.alloc(2 << 20, 0x16),
    Buffer.from([0x16, 3, 1, 0xff, 0xff]),
    randomBytes(100000),
    Buffer.alloc(100000, 0xff),
  ];
  for (const address of addresses) await Promise.all(loads.map((bytes) => sendBytes(address, bytes)));
  const subscriber = await cluster.subscriber(1);
  const publisher = await cluster.publisher();
  const { id } = await publisher.ask({ body: "still here", durability: 2 });
  assert.equal((await subscriber.message()).id, id);
  await subscriber.ask({ id, ack: 1 });
  subscriber.drop();
  publisher.drop();
  assert.ok(existsSync(`/proc/${cluster.info.nodes[0].pid}`));
});

test("idle unauthenticated connections above the descriptor limit block neither clients nor the node's own files", async () => {
  cluster.run("stop", "1");
  const start = [join(root, "deploy", "local-cluster"), "start", "1", "--dir", cluster.dir];
  execFileSync("sh", ["-c", 'ulimit -n 512 && exec "$@"', "sh", ...start], { timeout: 60000 });
  await cluster.waitLeader();
  assert.match(readFileSync(join(cluster.dir, "node1", "log"), "utf8"), /event=fd_limit.low limit=512 clients=256 /);
  const publisher = await cluster.publisher();
  let ended = 0;
  const idleSockets = Array.from({ length: 600 }, (_, i) =>
    net.connect({ host: "127.0.0.1", port: port(i % 2 ? "websocket-listen" : "sqs-listen") }),
  );
  for (const socket of idleSockets)
    socket
      .on("error", () => {})
      .on("close", () => ended++)
      .resume();
  await until(() => ended > 300); // Older unauthenticated connections are evicted for newer ones.
  (await cluster.subscriber(1)).drop();
  // This makes the node open another segment.
  for (let i = 0; i < 300; i++) await publisher.ask({ body: "x".repeat(60000), durability: 2 });
  publisher.drop();
  cluster.ctl(1, "cluster", "status");
  for (const socket of idleSockets) socket.destroy();
});

test("a corrupt record header stops the start with the file and offset, and the disk is unchanged", async () => {
  const publisher = await cluster.publisher();
  for (let i = 0; i < 50; i++) await publisher.ask({ body: `body ${i} ${"x".repeat(500)}`, durability: 2 });
  publisher.drop();
  cluster.run("stop", "1");
  const dir = join(cluster.dir, "node1", "data", "log");
  const file = readdirSync(dir)
    .map((name) => join(dir, name))
    .find((path) => readFileSync(path).includes("body 10 "));
  const size = statSync(file).size;
  const at = readFileSync(file).indexOf("body 10 ") - 2; // This is the checksum of the record's header.
  const fd = openSync(file, "r+");
  const byte = Buffer.alloc(1);
  readSync(fd, byte, 0, 1, at);
  byte[0] ^= 0x10;
  writeSync(fd, byte, 0, 1, at);
  closeSync(fd);
  const before = readFileSync(file);
  const names = readdirSync(dir);
  const result = spawnSync(program("server", "holdfastd"), ["--config", join(cluster.dir, "node1", "holdfast.conf")], {
    encoding: "utf8",
    timeout: 15000,
  });
  assert.equal(result.status, 1, result.stderr);
  assert.match(result.stderr, new RegExp(file.replaceAll("/", "\\/")));
  assert.match(result.stderr, /\.seg: at \d+: damaged record/);
  assert.ok(readFileSync(file).equals(before));
  assert.equal(statSync(file).size, size);
  assert.deepEqual(readdirSync(dir), names);
});

test("a node under memory pressure rejects messages, and still admits clients that remove them", async () => {
  // Paging is off, so that the messages fill the memory. With this limit, the publisher's share is 128 MiB.
  const small = await Cluster.up({
    nodes: 1,
    dataKiB: 790 << 10,
    set: { "max-messages-memory": 1 << 30, "resident-bytes": 0 },
  });
  try {
    let publisher = await small.publisher();
    const body = "x".repeat(60000);
    const publish = () => publisher.ask({ body });
    let codes = [];
    for (let i = 0; i < 100 && !codes.includes(501); i++) {
      codes = (await Promise.all(Array.from({ length: 50 }, publish))).map((reply) => reply.code ?? 0);
      assert.ok(
        codes.every((code) => code === 0 || code === 501),
        String(codes),
      );
    }
    assert.ok(codes.includes(501));
    publisher.drop();
    small.run("stop", "1");
    const start = [join(root, "deploy", "local-cluster"), "start", "1", "--dir", small.dir];
    execFileSync("sh", ["-c", 'ulimit -s 1024 && ulimit -d 294912 && exec "$@"', "sh", ...start], { timeout: 60000 });
    const log = () => readFileSync(join(small.dir, "node1", "log"), "utf8");
    await until(() => log().includes("event=memory.pressure "));
    const admin = await until(() => small.admin());
    while ((await admin.ask({ cmd: "purge", state: "waiting", count: 400 })).more);
    await until(() => log().includes("event=memory.recovered "));
    publisher = await small.publisher();
    await until(async () => (await publish()).status === "Success.");
    admin.drop();
    publisher.drop();
  } finally {
    small.down();
  }
});
