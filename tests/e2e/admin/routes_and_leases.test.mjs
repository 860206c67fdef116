// Tests the commands that find the queues of a message, name hashed queues and end a lease, through a follower.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { closeAll, connect, openChannel } from "../amqp091/support.mjs";
import { until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

let t, channel;

/** @type {(...words: string[]) => Promise<string[]>} */
const reached = async (...words) => (await t.json("binding match", ...words)).queues.sort();

/** @type {(key: { id: string, secret: string }, path: string, fields: object) => Promise<any>} */
async function post({ id, secret }, path, fields) {
  const c = await HttpConnection.open(t.cluster.info.nodes[t.node].admin, { ca: t.cluster.ca });
  const headers = { authorization: `Bearer ${id}:${secret}` };
  const { status, text } = await c.ask(httpRequest("POST", `/v1/${path}`, headers, JSON.stringify(fields)));
  c.socket.destroy();
  return { status, ...JSON.parse(text) };
}

/** @type {(id: string, allow: string) => Promise<{ id: string, secret: string }>} */
async function newKey(id, allow) {
  const key = { id, secret: (await t.json(`key create ${id} --allow`, allow)).secret };
  await until(async () => (await post(key, "key/self", {})).status === 200);
  return key;
}

before(
  async () => {
    t = await Topics.up(3);
    t.node = (await t.cluster.waitLeader()) % 3;
    channel = await openChannel(await connect(t.cluster.info.nodes[t.node].amqp));
  },
  { timeout: 120000 },
);

after(async () => {
  await closeAll();
  t?.cluster.down();
});

test("binding match follows any routing key, headers and alternates, and publishes nothing", async () => {
  await channel.assertExchange("rest", "headers");
  await channel.assertExchange("orders", "direct", { alternateExchange: "rest" });
  for (const queue of ["paid", "eu"]) await channel.assertQueue(queue, { maxLength: 0, overflow: "reject-publish" });
  await channel.bindQueue("paid", "orders", 'Größe, "XL"');
  await channel.bindQueue("eu", "rest", "", { region: "eu" });
  assert.deepEqual(await reached("orders", "--routing-key", 'Größe, "XL"'), ["paid"]);
  assert.deepEqual(await reached("orders", "--attribute", "region=eu"), ["eu"]);
  assert.deepEqual(await reached("orders", "--attribute", "region=us"), []);
  const { published, unroutable } = await t.json("exchange show orders");
  assert.deepEqual([published, unroutable], [0, 0]);
  await t.refused(4, /no exchange 'missing'/, "binding match missing");
});

test("a queue's owner lists its own routing keys, and learns no other team's names", async () => {
  await channel.assertExchange("shared", "direct");
  for (const queue of ["a:mine", "b:theirs"]) {
    await channel.assertQueue(queue);
    await channel.bindQueue(queue, "shared", `to ${queue}`);
  }
  const [mine, theirs] = [(await t.json("queue show a:mine")).queue, (await t.json("queue show b:theirs")).queue];
  const key = await newKey("team", `${mine}:monitor`);
  const { bindings } = await post(key, "binding/list", { topic: "shared", queue: mine });
  assert.deepEqual(
    bindings.map((row) => row.routing_key),
    ["to a:mine"],
  );
  for (const fields of [{ topic: "shared" }, { topic: "shared", queue: theirs }])
    assert.equal((await post(key, "binding/list", fields)).status, 403);
  assert.deepEqual((await post(key, "queue/names", { names: `${mine} ${theirs}` })).names, { [mine]: "a:mine" });
});

test("msg promote --force ends a lease without using an attempt, and a new leader agrees", async () => {
  const { nodes, access_key } = t.cluster.info;
  const lease = { QueueUrl: "http://localhost/0/held", VisibilityTimeout: 36000, WaitTimeSeconds: 10 };
  const receive = async () =>
    (await HttpConnection.once(nodes[t.node].sqs, sqsRequest(access_key, "ReceiveMessage", lease))).text;
  await t.json("queue create held max-deliveries=1");
  const { id } = await t.json("pub held body");
  assert.ok((await receive()).includes(id));
  assert.equal((await t.json(`msg promote held ${id}`)).promoted, 0);
  await t.refused(2, /requires an ID/, "msg promote held --all --force");
  assert.equal((await t.json(`msg promote held ${id} --force`)).promoted, 1);
  await t.cluster.leadBy(t.node + 1);
  const { state, events } = await until(() => t.json(`msg history held ${id}`));
  assert.deepEqual([state, events.at(-1).reason], ["waiting", "session-ended-by-operator"]);
  assert.ok((await receive()).includes(id));
});
