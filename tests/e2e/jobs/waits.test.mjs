// Creates each cause for which ready messages wait, finds it in `queue explain`, and takes the way out that it prints.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import rhea from "rhea";
import { Connection } from "../lib/amqp.mjs";
import { root, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

/** tests/unit/diagnostics/test_monitor.c has these causes, which need a fault, a shortage or a second cluster. */
const IN_UNIT_TEST = ["moving", "unreadable", "unresponsive", "look-ahead", "memory"];
let t;
const clients = [];

before(async () => (t = await Topics.up(1)), { timeout: 120000 });
after(() => t?.cluster.down());

async function consumer(queue, capacity = 5) {
  clients.push(await t.client(queue, "subscriber", { capacity, extended: true, settleswithdrawn: true }));
  return clients.at(-1);
}

/** Creates a queue with these messages, and returns a consumer that has received the first. */
async function start(queue, settings, messages, capacity) {
  await t.json(`queue create ${queue} ${settings}`.trim());
  for (const message of messages) await t.json(`pub ${queue} ${message}`);
  const client = await consumer(queue, capacity);
  return { client, id: (await client.message()).id };
}

/** Runs the first command of a way out, with a value for its placeholder. */
async function follow(next) {
  const line = next.match(/'holdfastctl (.*?)'/)[1].replace(/=(N|SECONDS)\b/, "=1000");
  await t.json(line.startsWith("consumer end") ? `${line} --yes` : line);
}

/** Returns a way out that follows the advice, after which the client must get the message "next". */
const delivers = (client) => async (next) => {
  await follow(next);
  await client.take(({ body }) => body === "next", "the waiting message");
};

// Each function creates its cause in the queue, and returns a function that ends it.
const CAUSES = {
  async paused(queue) {
    const { client } = await start(queue, "", ["first"]);
    await t.json(`queue pause ${queue}`);
    await t.json(`pub ${queue} next`);
    return delivers(client);
  },
  async held(queue) {
    const { client, id } = await start(queue, "", ["first", "next"], 1);
    await client.ask({ id, ack: 0, snooze: 3600, hold: true });
    for (const line of [`queue show ${queue}`, `msg promote ${queue} --all`, `msg promote ${queue} ${id}`])
      assert.match((await t.ctl(line)).out, /'queue resume held'/, line);
    return delivers(client);
  },
  "delivery-rate": async (queue) => delivers((await start(queue, "delivery-rate=1/h", ["first", "next"])).client),
  async "withdrawn-job"(queue) {
    const { client } = await start(queue, "", ["first --job-id a"]);
    await t.json(`pub ${queue} next --job-id a --replace`);
    return delivers(client);
  },
  async "key-withdrawn-job"(queue) {
    await start(queue, "key-mode=ordered", ["first --key k --job-id a", "next --key k"]);
    await t.json(`job cancel ${queue} a --in-flight`);
    return delivers(await consumer(queue));
  },
  async "key-delayed"(queue) {
    const { client } = await start(queue, "key-mode=ordered", ["other", "next --key k --delay 7d", "last --key k"]);
    return async (next) => {
      await delivers(client)(next);
      await t.json(`msg purge ${queue} --yes`);
    };
  },
  async "key-retrying"(queue) {
    const { client, id } = await start(queue, "key-mode=ordered", ["next --key k", "last --key k"]);
    await client.ask({ id, ack: 0, retry: 3600 });
    return delivers(client);
  },
  "key-delivery-rate": async (queue) =>
    delivers((await start(queue, "key-delivery-rate=1/h", ["first --key k", "next --key k"])).client),
  async selector(queue) {
    await t.json(`queue create ${queue}`);
    await t.json(`pub ${queue} next`);
    const connection = await Connection.open(t.cluster.info.nodes[0].amqp);
    clients.push({ drop: () => connection.close() });
    const filter = rhea.filter.selector("color = 'red'");
    await connection.receiver(queue, { source: { address: queue, filter }, credit_window: 1 });
    return async (next) => (await follow(next), (await consumer(queue)).message());
  },
  async "stalled-consumer"(queue) {
    const { client } = await start(queue, "ack-timeout-secs=1 max-deliveries=unlimited", ["first", "next"]);
    return async (next) => (await follow(next), client.drop(), (await consumer(queue)).message());
  },
  async isolation(queue) {
    await t.json(`queue create ${queue} max-deliveries=2 saved-session-timeout-secs=10`);
    await t.json(`pub ${queue} crash`);
    const lost = await t.client(queue, "subscriber", { capacity: 5 });
    await lost.message();
    await lost.drop();
    const client = await consumer(queue);
    const { id } = await client.message();
    await t.json(`pub ${queue} next`);
    return async () => (await client.ask({ id, ack: 1 }), client.message());
  },
  async "key-in-flight"(queue) {
    const { client, id } = await start(queue, "key-mode=fair key-limit=1", ["first --key k", "next --key k"]);
    return () => client.ask({ id, ack: 1 });
  },
  async standby(queue) {
    const { client } = await start(queue, "dispatch=single-active", ["first", "next"], 1);
    await consumer(queue);
    return async (next) => (await follow(next), client.ask({ logout: true }));
  },
  async "no-consumer"(queue) {
    await t.json(`queue create ${queue}`);
    await t.json(`pub ${queue} next`);
    return () => consumer(queue);
  },
  async capacity(queue) {
    const { client } = await start(queue, "", ["first", "next"], 1);
    return () => client.ask({ capacity: 2 });
  },
};

test("each cause in the server's list has a test", () => {
  const listed = readFileSync(join(root, "src/diagnostics/waits.h"), "utf8").matchAll(/X\(WAIT_\w+, "(.*?)"\)/g);
  assert.deepEqual([...listed].map(([, name]) => name).sort(), [...Object.keys(CAUSES), ...IN_UNIT_TEST].sort());
});

for (const [name, create] of Object.entries(CAUSES)) {
  test(`queue explain names the cause ${name} until its way out is taken`, async () => {
    const find = async () => (await t.json(`queue explain ${name}`)).waits.find(({ cause }) => cause === name);
    const end = await create(name);
    const { text, next } = await until(find);
    assert.ok((await t.ctl(`queue explain ${name}`)).out.includes(`${text}\n    ${next}`));
    await end(next);
    await until(async () => !(await find()));
    for (const client of clients.splice(0)) await client.drop();
  });
}

test("an operator frees a key from the lease of a withdrawn job", async () => {
  const { nodes, access_key } = t.cluster.info;
  const lease = { QueueUrl: "http://localhost/0/leased", VisibilityTimeout: 43200 };
  await t.json("queue create leased key-mode=ordered");
  const { id } = await t.json("pub leased first --key k --job-id a");
  await t.json("pub leased next --key k");
  await HttpConnection.once(nodes[0].sqs, sqsRequest(access_key, "ReceiveMessage", lease));
  await t.json("job cancel leased a --in-flight");
  const client = await consumer("leased");
  const [{ cause, next }] = (await t.json("queue explain leased")).waits;
  assert.equal(cause, "key-withdrawn-job");
  await delivers(client)(next);
  await t.refused(4, /no pending message/, `msg promote leased ${id}`);
  await client.drop();
});
