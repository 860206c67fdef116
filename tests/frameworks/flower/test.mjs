// Follows the section "Monitor the cluster" of docs/guides/rabbitmq-tools.md.
import assert from "node:assert/strict";
import { once } from "node:events";
import { get } from "node:http";
import { test } from "node:test";
import { until } from "../../e2e/lib/harness.mjs";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("flower");

function login(address, path, name, allow) {
  const { id, secret } = fixture.ctl("key", "create", name, "--allow", allow);
  return `${new URL(address).protocol}//${id}:${secret}@${new URL(address).host}${path}`;
}

test("Flower shows the lengths of the queues", async (t) => {
  const socketPath = `${fixture.cluster.dir}/flower.sock`;
  const env = {
    BROKER: login(fixture.node.amqp_login, "/shop", "shop", "shop~*:publish,consume"),
    SSL_CERT_FILE: fixture.cluster.info.ca,
    FLOWER_UNAUTHENTICATED_API: "true",
  };
  const api = login(fixture.node.admin, "/api/", "watcher", "shop~*:monitor");
  fixture.run(["venv/bin/python", "tasks.py"], env);
  const options = [`--broker-api=${api}`, `--unix-socket=${socketPath}`];
  fixture.start(t, ["venv/bin/celery", "--app", "tasks", "flower", ...options], env);

  async function read(path) {
    const [response] = await once(get({ socketPath, path }), "response");
    return Buffer.concat(await response.toArray()).toString();
  }
  await until(async () => {
    const queues = JSON.parse(await read("/api/queues/length")).active_queues;
    assert.deepEqual(Object.fromEntries(queues.map((q) => [q.name, q.messages])), { celery: 3, "mail:high": 2 });
    return true;
  }, 60000);
  assert.match((await read("/broker")).replace(/<[^>]*>|\s+/g, " "), /mail:high +2 +0 +2 +0/);
});
