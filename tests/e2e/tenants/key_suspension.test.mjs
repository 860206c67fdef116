// Tests that a node without contact to a leader stops accepting credentials, because it would miss their revocation.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { ctl, EXIT } from "../lib/ctl.mjs";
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
  const remote = ["--url", cluster.info.nodes.map(({ admin }) => admin).join(), "--ca", cluster.info.ca];
  const env = { HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}` };
  for (const command of [["status"], ["queue", "create", "x"], ["pub", "demo", "x"]]) {
    const { status, stdout, stderr } = ctl([...command, ...remote], { env });
    assert.equal(status, EXIT.noLeader, stderr);
    assert.match(stderr, /no node can serve: .*node 1 reaches 0 of 2 peers: /);
    for (const { admin } of cluster.info.nodes.slice(1))
      assert.match(stderr, new RegExp(`:${new URL(admin).port}[^;]*: Connection refused`));
    if (command[0] === "status") assert.match(stdout, /: node 1 reaches 0 of 2 peers: .*\n(.*refused\n)+/);
  }
  assert.ok(cluster.ctl(node.id, "cluster", "status"));
  assert.match(cluster.run("logs", String(node.id)), /keys\.suspended/);

  await cluster.command("start", "2");
  await until(() => api.ok("key/self"));
  await until(() => /keys\.resumed/.test(cluster.run("logs", String(node.id))));
});
