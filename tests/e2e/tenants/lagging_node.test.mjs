// Tests that a follower which lags behind its leader gives no final denial for a new key, permission or queue.
import assert from "node:assert/strict";
import { test } from "node:test";
import { closeAll, connect, openChannel } from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, sleep, until } from "../lib/harness.mjs";
import { PeerProxies } from "../lib/proxy.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

// The leader confirms a change after half of this time, and the follower suspects it only after nearly all of it.
const ELECTION_MS = 8000;

const messageOf = (attempt) =>
  attempt.then(
    () => "accepted",
    (error) => error.message,
  );

test("a follower that lags denies nothing, and denies a wrong key once it has caught up", async (t) => {
  const proxies = await PeerProxies.open(3);
  const cluster = await Cluster.up({ set: { ...proxies.settings, "election-timeout-ms": ELECTION_MS } });
  t.after(async () => {
    await closeAll();
    cluster.down();
    await proxies.close();
  });
  const leader = cluster.leader();
  const node = cluster.info.nodes.find(({ id }) => id !== leader);
  const operator = new Api(cluster, leader);
  const old = await operator.ok("key/create", { name: "old", allow: "other:publish" });
  const connection = await connect(node.amqp_login, { key: old });
  const channel = await openChannel(connection);

  const logIn = async (key) => {
    const control = await Client.open(`${node.url}$control`, cluster.ca);
    const replies = await Promise.all([
      HttpConnection.once(node.sqs, sqsRequest(key, "ListQueues", {})).then(({ status }) => status),
      HttpConnection.once(node.sqs, smqRequest(key, "GET", "/queues")).then(({ status }) => status),
      new Api(cluster, node.id, key).status("key/self"),
      messageOf(connect(node.amqp_login, { key })),
      messageOf(Connection.open(node.amqp_login, { key })),
      control.ask({ username: key.id, password: key.secret }).finally(() => control.drop()),
    ]);
    const [sqs, smq, admin, amqp091, amqp, websocket] = replies;
    return {
      sqs: sqs === 403,
      smq: smq === 403,
      admin: admin === 401,
      amqp091: /403/.test(amqp091),
      amqp: /authenticate: 1\b/.test(amqp),
      control: /Authentication failed/.test(websocket.reason),
    };
  };
  const useChanges = async () => {
    channel.sendToQueue("demo", Buffer.of());
    const [admin, queue] = await Promise.all([
      new Api(cluster, node.id, old).status("cluster/status"),
      messageOf(Client.open(`${node.url}new`, cluster.ca)),
    ]);
    return { command: admin === 403, queue: /400/.test(queue) };
  };
  const namesOf = (denials, wanted) => Object.keys(denials).filter((name) => denials[name] === wanted);

  // A new leader delays every confirmation during its first lease, which would hide the ordinary wait for the follower.
  await sleep(ELECTION_MS / 2);
  // Both directions are blocked. Otherwise the leader would renew the lease and delay the later changes once more, and
  // by then the follower could suspect the leader and accept no connection.
  const others = cluster.info.nodes.map(({ id }) => id).filter((id) => id !== node.id);
  await proxies.block(cluster.pids()[node.id - 1], others);
  await proxies.block(null, [node.id]);
  const [fresh] = await Promise.all([
    operator.ok("key/create", { name: "new", allow: "*:admin" }),
    operator.ok("key/set", { name: "old", allow: "*:publish,monitor" }),
    operator.ok("queue/create", { name: "new" }),
  ]);
  const denials = Object.assign(...(await Promise.all([logIn(fresh), useChanges()])));
  await proxies.heal();
  denials.permission = (await until(() => channel.failure ?? connection.failure)).code === 403;
  assert.deepEqual(namesOf(denials, true), []);

  await until(() => new Api(cluster, node.id, fresh).ok("key/self"));
  await until(async () => {
    assert.deepEqual(namesOf(await logIn({ ...fresh, secret: old.secret }), false), []);
    return true;
  });
  await until(async () => /400/.test(await messageOf(Client.open(`${node.url}missing`, cluster.ca))));
});
