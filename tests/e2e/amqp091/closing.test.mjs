// Tests how a node ends AMQP connections. The next write of a client that never reads must fail, a stopping node must
// store what it has read, and a client that reads must get all of its output.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Cluster, until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";
import { closeAll, connect, consume, failure, openChannel, publish } from "./support.mjs";

const COUNT = 100;
let cluster, leader, followers, main;

before(async () => {
  cluster = await Cluster.up({ set: { "drain-secs": 0 } });
  const id = cluster.leader();
  leader = cluster.info.nodes.find((node) => node.id === id);
  followers = cluster.info.nodes.filter((node) => node !== leader);
  main = await openChannel(await connect(leader.amqp));
});

after(async () => {
  await closeAll();
  cluster?.down();
});

const open = (url, options) => connect(url, { key: cluster.info.access_key, ca: cluster.ca, ...options });
const countOf = async (queue) => (await main.checkQueue(queue)).messageCount;
const portOf = (port) => `:${port.toString(16).toUpperCase().padStart(4, "0")} `;

function frame(type, payload) {
  const header = Buffer.of(type, 0, 1, 0, 0, 0, 0);
  header.writeUInt32BE(payload.length, 3);
  return Buffer.concat([header, payload, Buffer.of(0xce)]);
}

/** Opens a connection that never reads and sends no heartbeats. Its write() and publish() resolve to false if the
 * socket reports an error. */
async function openWriter(url, queue, query) {
  const connection = await open(url, { query });
  await (await openChannel(connection, { confirms: false })).assertQueue(queue);
  const socket = connection.connection.stream;
  const port = portOf(socket.localPort);
  connection.connection.heartbeater?.clear();
  socket._handle.readStop();
  const write = (bytes) => new Promise((done) => socket.write(bytes, (error) => done(!error)));
  const message = Buffer.concat([
    frame(1, Buffer.concat([Buffer.of(0, 60, 0, 40, 0, 0, 0, queue.length), Buffer.from(queue), Buffer.of(0)])),
    frame(2, Buffer.of(0, 60, 0, 0, 0, 0, 0, 0, 0, 0, 0, 100, 0x10, 0, 2)),
    frame(3, Buffer.alloc(100)),
  ]);
  // The kernel's table shows the end of the connection without a read or a write. The state 01 is "established".
  const isEstablished = () =>
    ["tcp", "tcp6"].some((table) =>
      new RegExp(`: \\w+${port}\\S+ 01 `).test(readFileSync(`/proc/net/${table}`, "utf8")),
    );
  return { write, message, publish: () => write(message), ended: () => until(() => !isEstablished(), undefined, 5) };
}

for (const listener of ["amqp_login", "amqps"]) {
  test(`the first publish to ${listener} after missed heartbeats fails`, async () => {
    const writer = await openWriter(followers[0][listener], "silent", { heartbeat: 1 });
    await writer.ended();
    assert.equal(await writer.publish(), false);
  });

  test(`the first publish to ${listener} after an error fails, and the discarded input is reported`, async () => {
    const [node] = followers;
    const discarded = async () => value(await scrape(node), "holdfast_network_discarded_bytes_total");
    const earlier = await discarded();
    const writer = await openWriter(node[listener], listener);
    await writer.write(Buffer.concat([writer.message, frame(9, Buffer.of()), writer.message]));
    await writer.ended();
    assert.equal(await writer.publish(), false);
    await until(async () => (await discarded()) === earlier + writer.message.length);
    await until(() => readLog(node).some((line) => line.event === "client.discarded" && line.level === "warn"));
    await until(async () => (await countOf(listener)) === 1);
  });
}

test("a client that has yet to publish is reset without a delay", async () => {
  const [node] = followers;
  const rejections = async () => value(await scrape(node), "holdfast_clients_cut_off_total", { reason: "refused" });
  const earlier = await rejections();
  const writer = await openWriter(node.amqp_login, "new");
  await writer.write(frame(9, Buffer.of()));
  await until(async () => (await rejections()) > earlier, undefined, 1);
  assert.equal(await writer.publish(), false);
});

test("the first publish after SIGKILL fails", async () => {
  const [, node] = followers;
  const writer = await openWriter(node.amqp_login, "killed");
  await cluster.command("kill", String(node.id));
  await writer.ended();
  assert.equal(await writer.publish(), false);
  await cluster.command("start", String(node.id));
});

test("a stopping node resets its writers at once, stores what it has read, and lets readers finish", async () => {
  const [node] = followers;
  const warnings = () => readLog(node).filter(({ event }) => event === "client.unconfirmed").length;
  const earlierWarnings = warnings();
  const writer = await openWriter(node.amqps, "unconfirmed");
  for (const queue of ["confirmed", "presettled", "unread"]) await main.assertQueue(queue);
  const sender = await (await Connection.open(node.amqp)).senderTo("presettled", { snd_settle_mode: 1 });
  await until(() => sender.rhea.sendable());
  const confirming = await open(node.amqps);
  const channel = await openChannel(confirming);

  // The socket buffers of this client cannot take its messages.
  const slow = await open(node.amqps);
  const { messages } = await consume(await openChannel(slow), "unread");
  slow.connection.stream._handle.readStop();
  await publish(main, "", "unread", Buffer.alloc(900000));

  // No publish gets a result while the leader is paused.
  process.kill(leader.pid, "SIGSTOP");
  let confirms, stopped;
  try {
    const [bytes, written] = [confirming.connection.stream.bytesWritten, sender.rhea.connection.socket.bytesWritten];
    confirms = Promise.all(Array.from({ length: COUNT }, () => publish(channel, "", "confirmed", "x")));
    for (let i = 0; i < COUNT; i++) sender.rhea.send({ durable: true, body: "x" });
    for (let i = 0; i < COUNT; i++) assert.ok(await writer.publish());
    await until(() => confirming.connection.channels[channel.ch].buffer.readableLength === 0);
    await until(() => confirming.connection.stream.bytesWritten > bytes);
    await until(() => sender.rhea.connection.socket.bytesWritten > written);
    stopped = cluster.command("stop", String(node.id));
    await writer.ended();
    assert.equal(await writer.publish(), false);
  } finally {
    process.kill(leader.pid, "SIGCONT");
  }
  slow.connection.stream._handle.readStart();
  await Promise.all([confirms, stopped]);
  assert.equal((await failure(confirming)).code, 320);
  assert.equal((await failure(slow)).code, 320);
  assert.equal(messages.length, 1);
  for (const queue of ["unconfirmed", "confirmed", "presettled"]) assert.equal(await countOf(queue), COUNT, queue);
  assert.equal(warnings(), earlierWarnings);
});
