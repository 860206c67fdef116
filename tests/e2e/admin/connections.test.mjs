// Tests `client list` with clients of each protocol on three nodes.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster, sqs, publisher;
const list = (...words) => cluster.ctl(2, "client", "list", ...words);
const brief = ({ connections }) =>
  connections.map((c) => `${c.node} ${c.protocol} ${c.tls ? "tls" : "plain"} ${c.access_key ?? "-"} ${c.queue ?? "-"}`);
const ALL = ["1 websocket tls - demo", "1 websocket tls shop demo", "2 amqp tls shop -", "3 sqs plain shop -"];

before(async () => {
  cluster = await Cluster.up();
  await cluster.leadBy(1);
  const { nodes } = cluster.info;
  const key = cluster.ctl(1, "key", "create", "shop", "--allow", "demo:publish");
  publisher = await cluster.publisher();
  await cluster.publisher({ username: key.id, password: key.secret });
  await until(() => Connection.open(nodes[1].amqps, { key, tls: { ca: cluster.ca } }));
  await until(async () => {
    sqs = await HttpConnection.open(nodes[2].sqs);
    return (await sqs.ask(sqsRequest(key, "ListQueues", {}))).status === 200;
  });
  await HttpConnection.open(nodes[2].sqs); // This connection never authenticates.
});
after(() => cluster?.down());

test("a follower lists the authenticated connections of all nodes, and filters them", () => {
  assert.deepEqual(brief(list()), ALL);
  assert.deepEqual(brief(list("--node", "1")), ALL.slice(0, 2));
  assert.deepEqual(brief(list("--prefix", "sho")), ALL.slice(1));
  assert.deepEqual(brief(list("--prefix", `127.0.0.1:${sqs.socket.localPort}`)), ALL.slice(3));
  for (const prefix of ['"\\', "--count", ""]) assert.deepEqual(brief(list(`--prefix=${prefix}`)), prefix ? [] : ALL);
  assert.throws(() => list("--node", "4"), { status: 4 });
  assert.throws(() => list("--after", "x"), { status: 2 });
});

test("pages continue after a connection that has closed", async () => {
  let page = list("--count", "1");
  const rows = brief(page);
  publisher.drop();
  await until(() => list().connections.length === 3);
  while (page.next) rows.push(...brief((page = list("--count", "1", "--after", page.next))));
  assert.deepEqual(rows, ALL);
});

test("an HTTP connection has the key of its latest request", async () => {
  await sqs.ask(sqsRequest(cluster.info.access_key, "ListQueues", {}));
  assert.deepEqual(brief(list("--node", "3")), ["3 sqs plain local -"]);
});

test("the list skips and names a node that stops responding during the command", () => {
  process.kill(cluster.pids()[2], "SIGSTOP");
  const text = printed("--socket", cluster.info.nodes[1].socket, "client", "list", "--prefix", "sqs");
  assert.equal(text.trim(), "the list omits the unreachable nodes: 3");
});

test("the list names the unreachable nodes, and needs no leader", async () => {
  await cluster.command("kill", "3");
  await until(() => list().unreachable.length === 1);
  assert.deepEqual(brief(list()), ALL.slice(1, 3));
  await cluster.command("kill", "1");
  await until(() => list().unreachable.length === 2);
  assert.match(printed("--socket", cluster.info.nodes[1].socket, "client", "list"), /unreachable nodes: 1, 3/);
});
