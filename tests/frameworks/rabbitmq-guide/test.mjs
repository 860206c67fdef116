// Runs the `sh` blocks of docs/guides/moving-from-rabbitmq.md against a real RabbitMQ: the move, and the way back.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { test } from "node:test";
import { closeAll, connect, consume, failure, get, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { until } from "../../e2e/lib/harness.mjs";
import { RABBITMQ_API_URL, RABBITMQ_URL, startRabbitMQ } from "../rabbitmq.mjs";
import { codeBlocks, Fixture } from "../support.mjs";

const WAIT_MS = 300000;
const MAX_BYTES = 16 << 20;
// More small bodies than one batch has, and bodies of 1 byte to 16 MiB.
const BODIES = [
  ...Array.from({ length: 3000 }, (_, i) => Buffer.from(String(i))),
  ...Array.from({ length: 13 }, (_, i) => randomBytes(4 ** i)),
];
const ARGUMENTS = { "x-queue-type": "quorum", "x-max-length": 100000 };
const PROPERTIES = { persistent: true, contentType: "text/plain", headers: { order: { lines: [1, "two"] } } };
const APP = { id: "app.eu@example.net", secret: "only.a/test!" };

// The printed commands run unchanged. This function adds the test's port, and what replaces a person at a terminal.
const PRELUDE = `export HOLDFAST_BROKER_PASSWORD=of-admin
holdfastctl() {
  [[ $1 != migrate ]] || set -- "\${@/rabbit.example.net/${new URL(RABBITMQ_URL).host}}" --management ${RABBITMQ_API_URL}
  [[ $* != *--follow* ]] || set -- "$@" --idle 1 --yes
  command holdfastctl "$@"
}
`;

const fixture = new Fixture("rabbitmq-guide");
const blocks = (title) => codeBlocks("docs/guides/moving-from-rabbitmq.md", title, "sh");
const open = async (url) => openChannel(await connect(url, { vhost: "shop", key: APP, ca: [fixture.cluster.ca] }));

/** Sends a request to RabbitMQ's management API. */
async function api(method, path, body) {
  const headers = {
    authorization: `Basic ${btoa("guest:guest")}`,
    "content-type": "application/json",
    connection: "close",
  };
  const response = await fetch(`${RABBITMQ_API_URL}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  const text = await response.text();
  assert.ok(response.ok, `${path}: ${text}`);
  return text && JSON.parse(text);
}

const permit = (name) => api("PUT", `permissions/shop/${name}`, { configure: ".*", write: ".*", read: ".*" });

/** Checks the queue `orders`, and leaves its messages in it. */
async function checkOrders(url) {
  const channel = await open(url);
  assert.equal((await channel.assertQueue("orders", { arguments: ARGUMENTS })).messageCount, BODIES.length);
  const { messages } = await consume(channel, "orders");
  for (const [i, body] of BODIES.entries()) {
    const message = await until(() => messages[i], WAIT_MS, 5);
    assert.ok(message.content.equals(body), `message ${i} differs`);
    assert.equal(message.fields.routingKey, "order.paid");
    assert.deepEqual(message.properties.headers.order, PROPERTIES.headers.order);
    if (url === RABBITMQ_URL)
      channel.ack(message); // A quorum queue limits the unacknowledged messages.
    else assert.equal(message.fields.exchange, "Shop:Events");
  }
  await closeAll(); // The commands block this process, so that it sends no heartbeats.
}

/** Returns the error with which a channel closes after a message that is too large by one byte. */
async function sizeError(url) {
  const channel = await open(url);
  channel.sendToQueue("orders", Buffer.alloc(MAX_BYTES + 1));
  return (await failure(channel)).message;
}

async function fillRabbitMQ() {
  await api("PUT", "vhosts/shop", { description: "The shop" });
  await api("PUT", "queues/%2F/elsewhere", { durable: true });
  for (const [name, password, tags] of [
    ["admin", "of-admin", "administrator"],
    [APP.id, APP.secret, "management"],
  ]) {
    await api("PUT", `users/${name}`, { password, tags });
    await permit(name);
  }
  await api("PUT", "policies/shop/limit", { pattern: "^orders$", definition: { "max-length-bytes": 1e9 } });
  await api("PUT", "operator-policies/shop/cap", {
    pattern: "^orders$",
    definition: { "delivery-limit": 9 },
    "apply-to": "queues",
  });
  const channel = await open(RABBITMQ_URL);
  await channel.assertExchange("Shop:Events", "topic");
  await channel.assertExchange("inner", "headers", { internal: true });
  await channel.bindExchange("inner", "Shop:Events", "audit.#");
  await channel.assertQueue("orders", { arguments: ARGUMENTS });
  await channel.bindQueue("orders", "Shop:Events", "order.*");
  await channel.bindQueue("orders", "inner", "", { "x-match": "any", level: 3 });
  await Promise.all(BODIES.map((body) => publish(channel, "Shop:Events", "order.paid", body, PROPERTIES)));
  await closeAll();
}

/** Returns what RabbitMQ has in the host shop, with each list sorted. */
async function topology() {
  const all = await api("GET", "definitions");
  const sorted = (list) =>
    all[list]
      .filter(({ vhost }) => vhost === "shop")
      .sort((a, b) => JSON.stringify(a).localeCompare(JSON.stringify(b)));
  return Object.fromEntries(
    ["queues", "exchanges", "bindings", "policies", "parameters"].map((list) => [list, sorted(list)]),
  );
}

test("the guide moves a virtual host to Holdfast and back", async (t) => {
  t.after(closeAll);
  const run = await startRabbitMQ(t, fixture, { hasApi: true });
  const shell = (script) => run(PRELUDE + script);
  await fillRabbitMQ();
  const original = await topology();

  await t.test("three commands move the definitions, the users and each message once and in order", async () => {
    shell(blocks("Move a virtual host")[0]);
    assert.doesNotMatch(shell("holdfastctl definitions export"), /elsewhere/);
    await checkOrders(fixture.node.amqps);
    assert.equal(await sizeError(fixture.node.amqps), await sizeError(RABBITMQ_URL));
    await closeAll();
  });

  await t.test("a user without the tag administrator gets the same definitions, without users", async () => {
    const channel = await open(RABBITMQ_URL);
    await channel.bindQueue((await channel.assertQueue("", { exclusive: true })).queue, "Shop:Events", "#");
    const login = `${encodeURIComponent(APP.id)}:${encodeURIComponent(APP.secret)}`;
    const file = JSON.parse(
      shell(`holdfastctl migrate definitions 'amqp://${login}@rabbit.example.net/shop' | tee app.json`),
    );
    assert.equal(file.users, undefined);
    for (const [list, entries] of Object.entries(original)) assert.equal(file[list].length, entries.length, list);
    assert.equal(shell("holdfastctl definitions diff app.json"), "no changes");
    await closeAll();
  });

  await t.test("three commands move it into a new virtual host of RabbitMQ", async () => {
    await api("DELETE", "vhosts/shop");
    const [exportFile, importFile, migrate] = blocks("Move back")[0].split("\n");
    shell(`${exportFile}\n${importFile}`);
    await until(async () => (assert.deepEqual(await topology(), original), true), WAIT_MS, 500);
    for (const name of ["admin", APP.id]) await permit(name);
    shell(migrate);
    await checkOrders(RABBITMQ_URL);
  });

  await t.test("RabbitMQ imports the export of a cluster that uses what RabbitMQ lacks", async () => {
    const channel = await open(fixture.node.amqps);
    const all = {
      "x-max-priority": 5,
      "x-delivery-limit": 3,
      "x-queue-mode": "lazy",
      "x-queue-version": 2,
      "x-max-age": "1D",
      "x-queue-master-locator": "random",
      "x-max-in-memory-length": 1,
      "x-quorum-initial-group-size": 1,
      "x-own": 1,
      "x-dead-letter-exchange": "",
      "x-dead-letter-strategy": "at-least-once",
      "x-overflow": "reject-publish",
    };
    for (const type of ["classic", "quorum"])
      await channel.assertQueue(type, { arguments: { ...all, "x-queue-type": type } });
    await closeAll();
    const notes = shell(`holdfastctl queue create shop~dead
      holdfastctl queue create shop~native.jobs max-length=2 dead-letter-queue=shop~dead lease-secs=7
      holdfastctl topic create news
      holdfastctl subscription create readers --topic news
      holdfastctl policy set mirror '^classic$' '{"ha-mode":"all"}' --vhost shop
      holdfastctl definitions export --format rabbitmq 2>&1 >all.json`);
    for (const note of [
      /shop~quorum: .* x-max-priority/,
      /native\.jobs: .* lease-secs/,
      /topics\.news: omitted/,
      /ha-mode/,
    ])
      assert.match(notes, note);
    await api("POST", "definitions", JSON.parse(shell("cat all.json")));
    const policy = async () =>
      (await api("GET", "queues/shop/native.jobs?disable_stats=true")).effective_policy_definition;
    await until(async () => (await policy())["max-length"], WAIT_MS, 500);
    assert.deepEqual(await policy(), {
      "max-length": 2,
      overflow: "reject-publish",
      "dead-letter-exchange": "",
      "dead-letter-routing-key": "dead",
    });
    await api("GET", "queues/%2F/readers.dlq");
  });

  await t.test("the commands for policies keep a rejected message", async () => {
    shell(blocks("Keep policies").join(""));
    const channel = await open(fixture.node.amqps);
    await publish(channel, "", "orders", "rejected");
    channel.reject(await get(channel, "orders", { noAck: false }), false);
    await until(() => fixture.ctl("dlq", "list", "shop~orders").messages.length === 1);
  });
});
