// Runs the `sh` blocks of "Move a virtual host" in docs/guides/moving-from-rabbitmq.md against a real RabbitMQ.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { readFileSync } from "node:fs";
import { test } from "node:test";
import { closeAll, connect, consume, failure, get, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { root, until } from "../../e2e/lib/harness.mjs";
import { RABBITMQ_URL, startRabbitMQ } from "../rabbitmq.mjs";
import { Fixture } from "../support.mjs";

const PAGE = readFileSync(`${root}/docs/guides/moving-from-rabbitmq.md`, "utf8");
const SECTION = PAGE.slice(PAGE.indexOf("## Move a virtual host"));
const BLOCKS = [...SECTION.matchAll(/```sh\n(.*?)```/gs)].map(([, code]) => code);
const WAIT_MS = 300000;
const BACKLOG = 3000; // More than the shovel's prefetch count.
const MAX_BYTES = 16 << 20;
// Bodies of 1 byte to 16 MiB, each four times as long as the one before.
const SIZED = Array.from({ length: 13 }, (_, i) => randomBytes(4 ** i));
const ARGUMENTS = { "x-queue-type": "quorum", "x-max-length": 100000 };
const PROPERTIES = { persistent: true, contentType: "text/plain", headers: { order: { lines: [1, "two"] } } };

const fixture = new Fixture("rabbitmq-shovel");

const open = async (url, options) => openChannel(await connect(url, { vhost: "shop", ...options }));

const range = (from, count) => Array.from({ length: count }, (_, i) => String(from + i));

const send = (channel, bodies) =>
  Promise.all(bodies.map((body) => publish(channel, "Shop:Events", "order.paid", body, PROPERTIES)));

/** Returns the error with which a channel closes after a message that is too large by one byte. */
async function sizeError(channel) {
  channel.sendToQueue("orders", Buffer.alloc(MAX_BYTES + 1));
  return (await failure(channel)).message;
}

test("the guide moves the definitions, and each message once and in order, through a failover", async (t) => {
  const [copyDefinitions, createKey, createExchange, keepRejected, ...shovel] = BLOCKS;
  const [raiseLimit, startShovel, listQueues, removeShovel] = shovel;
  assert.equal(BLOCKS.length, 8);
  const { cluster, node } = fixture;
  t.after(closeAll);
  const shell = await startRabbitMQ(t, fixture);
  shell("rabbitmqctl add_vhost shop; rabbitmqctl set_permissions --vhost shop guest '.*' '.*' '.*'");
  let source = await open(RABBITMQ_URL);
  await source.assertExchange("Shop:Events", "topic");
  await source.assertQueue("orders", { arguments: ARGUMENTS });
  await source.bindQueue("orders", "Shop:Events", "order.*");
  await send(source, range(0, BACKLOG));
  await closeAll(); // The commands block this process, so that it sends no heartbeats.

  shell(copyDefinitions);
  const key = { id: "shop", secret: /id shop +secret (\S+)/.exec(shell(createKey))[1] };
  shell(createExchange);
  shell(keepRejected);
  shell(raiseLimit);
  shell(
    startShovel
      .replace("SECRET", key.secret)
      .replace("node1.example.net:5671", `localhost:${new URL(node.amqps).port}`)
      .replace("/etc/rabbitmq/holdfast-ca.pem", cluster.info.ca),
  );
  await until(() => fixture.ctl("queue", "show", "shop~orders").messages >= BACKLOG, WAIT_MS, 500);

  // The shovel may repeat messages if it loses its own node, which can have become the leader by now.
  const leader = await cluster.waitLeader();
  source = await open(RABBITMQ_URL);
  const bodies = [...range(0, BACKLOG), ...SIZED, ...range(BACKLOG, BACKLOG), ...SIZED].map((b) => Buffer.from(b));
  const moved = () => fixture.ctl("queue", "show", "shop~orders").messages;
  await Promise.all([
    send(source, bodies.slice(BACKLOG)),
    // The shovel is about to reach the large messages when it has moved the first small one.
    until(() => moved() > BACKLOG, WAIT_MS).then(() => leader !== node.id && cluster.command("kill", String(leader))),
  ]);
  await until(() => moved() >= bodies.length, WAIT_MS, 500);
  await until(() => /^orders\s+0$/m.test(shell(listQueues)), WAIT_MS, 500);
  shell(removeShovel);

  // RabbitMQ keeps a message through more failures than its default delivery limit allows.
  await send(source, ["failing"]);
  for (let failures = 0; failures < 25; failures++) {
    const channel = await open(RABBITMQ_URL);
    await get(channel, "orders", { noAck: false });
    await channel.close();
  }

  const target = await open(node.amqps, { key, ca: [cluster.ca] });
  assert.equal((await target.assertQueue("orders", { arguments: ARGUMENTS })).messageCount, bodies.length);
  bodies.push(Buffer.from("published directly"));
  await send(target, bodies.slice(-1));
  const messages = await (await consume(target, "orders")).take(bodies.length);
  for (const [i, { content }] of messages.entries()) assert.ok(content.equals(bodies[i]), `message ${i} differs`);
  const [{ fields, properties }] = messages;
  assert.deepEqual(
    [fields.exchange, fields.routingKey, properties.deliveryMode, properties.contentType, properties.headers.order],
    ["move-orders", "order.paid", 2, PROPERTIES.contentType, PROPERTIES.headers.order],
  );
  target.reject(messages[0], false);
  await until(() => fixture.ctl("dlq", "list", "shop~orders").messages.length === 1);
  assert.equal(await sizeError(target), await sizeError(await open(RABBITMQ_URL)));
});
