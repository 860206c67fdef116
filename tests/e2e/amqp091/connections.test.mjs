// Tests AMQP 0-9-1 connections and publishers on a follower: listeners, quotas, heartbeats and failover.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createConnection } from "node:net";
import { after, before, describe, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { closeAll, connect, consume, failure, openChannel, publish } from "./support.mjs";

const BALANCER = "127.0.0.9";
let cluster, leader, node, main;

before(async () => {
  cluster = await Cluster.up({ set: { "proxy-protocol-from": BALANCER } });
  leader = cluster.leader();
  node = cluster.info.nodes.find(({ id }) => id !== leader);
  main = await openChannel(await connect(node.amqp));
});

after(async () => {
  await closeAll();
  cluster?.down();
});

const range = (count) => Array.from({ length: count }, (_, i) => i);
const listed = (prefix) => cluster.ctl(node.id, "client", "list", "--prefix", prefix).connections;

function newKey(id, quota) {
  const { secret } = cluster.ctl(leader, "key", "create", id, "--allow", "*:publish,consume");
  cluster.ctl(leader, "key", "set", id, quota);
  return { id, secret };
}

/** Checks that the queue has exactly the numbers below `count`, in order. */
async function assertSequence(queue, count) {
  assert.equal((await main.checkQueue(queue)).messageCount, count);
  const messages = await (await consume(main, queue, { noAck: true })).take(count);
  assert.deepEqual(
    messages.map(({ content }) => Number(content)),
    range(count),
  );
}

/** Makes amqplib neither send nor expect heartbeats. */
const silence = (connection) => connection.connection.heartbeater.clear();

describe("with a stable leader", { concurrency: true }, () => {
  test("a TLS connection is listed, counts towards its quota and ends with its key", async () => {
    const key = newKey("single", "max-connections=1");
    const options = { key, ca: readFileSync(cluster.info.ca), clientProperties: { connection_name: "billing" } };
    const connection = await connect(node.amqps, { ...options, vhost: "shop" });
    await openChannel(connection);
    const [{ protocol, vhost, channels, tls, library }] = listed("billing");
    assert.deepEqual([protocol, vhost, channels, tls, library.split("/")[0]], ["amqp091", "shop", 1, true, "amqplib"]);
    await assert.rejects(connect(node.amqps, options), /ConnectionClose|530/);
    cluster.ctl(leader, "key", "delete", "single", "--yes");
    assert.equal((await failure(connection)).code, 320);
    await assert.rejects(connect(node.amqps, options), /403/);
    const metrics = async () => (await fetch(new URL("/metrics", node.metrics))).text();
    await until(async () => (await metrics()).includes('holdfast_auth_failures_total{protocol="amqp091"} 1\n'));
  });

  test("a missing permission of an anonymous client names the user guest", async () => {
    const channel = await openChannel(await connect(node.amqp));
    await assert.rejects(channel.deleteQueue(cluster.info.queue), /403.* refused for user 'guest'/);
  });

  test("after close-ok, the server leaves the first step of closing the socket to the client", async () => {
    for (const address of [node.amqp_login, node.amqps]) {
      const connection = await connect(address, { key: cluster.info.access_key, ca: readFileSync(cluster.info.ca) });
      const socket = connection.connection.stream;
      socket.end = () => {};
      await connection.close();
      await main.assertQueue("", { exclusive: true }); // An end of stream would arrive before this reply.
      const hasEnded = socket.readableEnded;
      if (!hasEnded) await Promise.all([once(socket, "end"), socket.write("x")]);
      socket.destroy();
      assert.equal(hasEnded, false);
    }
  });

  test("the version is selected after a PROXY header", async () => {
    const socket = createConnection({ host: "127.0.0.1", port: new URL(node.amqp).port, localAddress: BALANCER });
    socket.write("PROXY TCP4 192.0.2.7 127.0.0.1 1 1\r\nAMQP\0\0\x09\x01");
    assert.match(String(await once(socket, "data")), /Holdfast/);
    socket.destroy();
  });

  test("a blocked publisher outlives a silent client, and loses nothing", async () => {
    const query = { heartbeat: 1 };
    const connection = await connect(node.amqp_login, { key: newKey("small", "max-stored-bytes=4096"), query });
    const channel = await openChannel(connection, { confirms: false });
    await channel.assertQueue("blocked");
    for (const i of range(500)) channel.sendToQueue("blocked", Buffer.from(String(i)));
    await once(connection, "blocked");
    silence(connection);
    const closed = channel.close();
    const idle = await connect(node.amqp, { query });
    silence(idle);
    await failure(idle);
    assert.equal(listed("small")[0].blocked, true);
    const problems = () => cluster.ctl(node.id, "problems").problems;
    const problem = await until(() => problems().find(({ queue }) => queue === "blocked"));
    assert.deepEqual([problem.kind, problem.severity], ["publishes-rejected", "warn"]);
    assert.match(problem.text, /small has exceeded max-stored-bytes/);
    assert.ok(!problems().some(({ kind }) => kind === "quota-exceeded"));
    cluster.ctl(leader, "key", "set", "small", "max-stored-bytes=unlimited");
    await closed;
    await assertSequence("blocked", 500);
  });
});

test("publishes that are pending in a failover are stored once and in order, even if their client has left", async () => {
  const { pid } = cluster.info.nodes[leader - 1];
  const leaving = await openChannel(await connect(node.amqp), { confirms: false });
  await main.assertQueue("left");
  await main.assertQueue("failover", { exclusive: true });
  const send = (i) => publish(main, "", "failover", String(i), { persistent: true });
  const first = range(300).map(send);
  await first[0];
  process.kill(pid, "SIGSTOP");
  for (const i of range(100)) leaving.sendToQueue("left", Buffer.from(String(i)));
  await until(() => leaving.connection.channels[leaving.ch].buffer.readableLength === 0);
  await once(leaving.connection.stream.end(), "finish");
  const second = range(300).map((i) => send(300 + i));
  process.kill(pid, "SIGKILL");
  await Promise.all([...first, ...second]);
  await assertSequence("failover", 600);
  await until(() => leaving.connection.stream.destroyed);
  await assertSequence("left", 100);
});
