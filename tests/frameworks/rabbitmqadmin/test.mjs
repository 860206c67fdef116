// Runs the rabbitmqadmin that RabbitMQ 4.2 serves, as docs/guides/rabbitmq-tools.md describes.
import assert from "node:assert/strict";
import { test } from "node:test";
import { get, publish } from "../../e2e/amqp091/support.mjs";
import { ManagementFixture } from "../management.mjs";

const fixture = new ManagementFixture("rabbitmqadmin");
const SCRIPT = 'exec python3 tools/lib/rabbitmq/plugins/rabbitmq_management-*/priv/www/cli/rabbitmqadmin "$@"';

/** Returns a function that runs a command with the guide's key, and returns the rows of its output. */
function toolOf(name) {
  const { id, secret, hostname, port, ca } = fixture.login(name);
  const options = ["--ssl", `--ssl-ca-cert-file=${ca}`, `--host=${hostname}`, `--port=${port}`, "--vhost=shop"];
  options.push(`--username=${id}`, `--password=${secret}`, "--format=tsv");
  return (command) => fixture.run(["bash", "-c", SCRIPT, "-", ...options, ...command.split(" ")]).slice(1);
}

test("a script sets up and removes a topology and a policy", async () => {
  const [topology, setup] = [toolOf("topology"), toolOf("setup")];
  setup("declare vhost name=shop default_queue_type=quorum");
  topology("declare exchange name=mail type=topic");
  topology('declare queue name=outbox arguments={"x-message-ttl":600000}');
  topology("declare binding source=mail destination=outbox routing_key=mail.#");
  assert.throws(() => topology("declare queue name=outbox"), /inequivalent arg 'x-message-ttl'/);
  const policy = 'declare policy name=short pattern=^outbox$ definition={"max-length":2}';
  assert.throws(() => topology(policy), /403/);
  setup(policy);
  assert.deepEqual(setup("list policies name pattern"), ["short\t^outbox$"]);

  const channel = await fixture.channel();
  await channel.assertQueue("outbox", { messageTtl: 600000 });
  for (const body of "abc") await publish(channel, "mail", "mail.sent", body);
  assert.deepEqual(topology("list queues name type policy messages"), ["outbox\tquorum\tshort\t2"]);
  assert.equal(`${(await get(channel, "outbox")).content}`, "b");
  topology("purge queue name=outbox");
  assert.deepEqual(topology("list queues"), ["outbox\t0"]);

  topology("delete binding source=mail destination_type=queue destination=outbox properties_key=mail.%23");
  assert.deepEqual(topology("list bindings"), ["\toutbox\toutbox"]);
  setup("delete policy name=short");
  topology("delete queue name=outbox");
  topology("delete exchange name=mail");
  assert.deepEqual([topology("list queues"), setup("list policies")], [[], []]);
  assert.throws(() => setup("declare user name=anna password=x tags=none"), /holdfastctl key/);
  assert.throws(() => setup("get queue=outbox"), /holdfastctl msg/);
});

test("a monitor's key lists everything", async () => {
  const monitor = toolOf("monitor");
  await fixture.fill();
  assert.match(monitor("show overview")[0], /^\d+\.\d+/);
  assert.deepEqual(monitor("list vhosts"), ["/\t0", "shop\t3"]);
  assert.deepEqual(monitor("list consumers queue.name prefetch_count"), ["orders\t1"]);
  assert.equal(monitor("list nodes").length, 3);
  for (const list of ["connections", "channels", "exchanges"]) assert.notDeepEqual(monitor(`list ${list}`), []);
});
