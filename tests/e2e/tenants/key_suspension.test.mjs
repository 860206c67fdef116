// Tests that a node without contact to a leader stops accepting credentials, because it would miss their revocation.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";

test("an isolated node suspends all credentials, keeps its control socket, and resumes with a leader", async (t) => {
  const cluster = await Cluster.up({ set: { "election-timeout-ms": 1000 } });
  t.after(() => cluster.down());
  const [node] = cluster.info.nodes;
  const key = cluster.info.access_key;
  const api = new Api(cluster, node.id);
  const stream = await api.watch();
  const amqp = await Connection.open(node.amqp_login, { key });
  const sqs = await HttpConnection.open(node.sqs);
  const publisher = await cluster.publisher();
  const control = await Client.open(`${node.url}$control`, cluster.ca);
  succeeds(await control.ask({ username: key.id, password: key.secret }));
  assert.equal((await sqs.ask(sqsRequest(key, "ListQueues", {}))).status, 200);

  await Promise.all([2, 3].map((id) => cluster.command("kill", String(id))));
  await until(
    () => stream.response.destroyed && amqp.error && sqs.socket.destroyed && publisher.closeCode && control.closeCode,
  );
  assert.match(amqp.error.message, /^ended: /);
  for (const command of ["cluster/status", "key/self", "overview/show"]) {
    const { status, json } = await api.ask(command);
    assert.equal(status, 503, command);
    assert.match(json.error, /out of contact with the leader.*control socket/);
  }
  assert.ok(cluster.ctl(node.id, "cluster", "status"));
  assert.match(cluster.run("logs", String(node.id)), /keys\.suspended/);

  await cluster.command("start", "2");
  await until(() => api.ok("key/self"));
  assert.match(cluster.run("logs", String(node.id)), /keys\.resumed/);
});
