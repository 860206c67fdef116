// Tests how key-limit is set, shown and exported, and what the management API counts as ready.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

let t, api;

const UNLIMITED = 1000000;
const limitOf = async (name) => (await t.json(`queue show ${name}`)).settings["key-limit"];
const jobs = (count, publisherkey) => Array.from({ length: count }, () => ({ body: publisherkey, publisherkey }));

async function sqs(action, parameters) {
  const response = await HttpConnection.once(t.cluster.info.nodes[0].sqs, sqsRequest(api.key, action, parameters));
  return JSON.parse(response.text);
}

/** Leases up to ten messages, and returns how many it got. */
async function lease(name) {
  const { QueueUrl } = await sqs("GetQueueUrl", { QueueName: name });
  const { Messages = [] } = await sqs("ReceiveMessage", { QueueUrl, MaxNumberOfMessages: 10, VisibilityTimeout: 600 });
  return Messages.length;
}

async function counts(name) {
  const authorization = `Basic ${Buffer.from(`${api.key.id}:${api.key.secret}`).toString("base64")}`;
  const queue = JSON.parse((await api.fetch("GET", `/api/queues/%2F/${name}`, { headers: { authorization } })).body);
  return [queue.messages_ready, queue.messages];
}

before(async () => {
  t = await Topics.up(1);
  api = await new Api(t.cluster, 1).withKey("worker", "*:admin,manage,inspect,publish,consume");
});
after(() => t?.cluster.down());

test("a queue that SQS has created is unlimited until it gets a limit, which may be 1", async () => {
  const { QueueUrl } = await sqs("CreateQueue", { QueueName: "standard" });
  for (let i = 0; i < 12; i++) await sqs("SendMessage", { QueueUrl, MessageBody: "job", MessageGroupId: "acme" });
  assert.equal(await limitOf("standard"), UNLIMITED);
  assert.match((await t.ctl("queue set standard key-limit=1")).out, /^key-limit +1, was unlimited\n$/);
  assert.equal(await limitOf("standard"), 1);
  assert.equal(await lease("standard"), 1);
  await t.json("queue set standard key-limit=unlimited");
  assert.equal(await lease("standard"), 10);
});

test("a limit is shown, compared and exported as it was given, also after a restart", async () => {
  const queues = {
    one: ["key-mode=fair key-limit=1", 1],
    three: ["key-mode=auto key-limit=3", 3],
    free: ["key-mode=fair", UNLIMITED],
    usual: ["key-mode=limit", 1],
    repeated: ["key-mode=limit key-limit=1", 1],
  };
  for (const [name, [settings]] of Object.entries(queues)) await t.json(`queue create ${name} ${settings}`);
  assert.match((await t.ctl("queue show one")).out, /key-limit +1 \(default unlimited\)/);
  assert.deepEqual((await t.json("queue declare free key-limit=1")).differences, { "key-limit": UNLIMITED });
  const file = join(t.cluster.dir, "definitions.json");
  writeFileSync(file, (await t.ctl("definitions export")).out);
  for (const name of ["one", "three"]) await t.json(`queue set ${name} key-limit=7`);
  await t.json("definitions apply", file);
  t.cluster.run("stop", "1");
  t.cluster.run("start", "1");
  await t.cluster.waitLeader();
  for (const [name, [settings, limit]] of Object.entries(queues)) {
    assert.equal(await limitOf(name), limit, name);
    assert.deepEqual((await t.json(`queue declare ${name} ${settings}`)).differences, {}, name);
  }
});

test("a chosen limit of 1 outlasts a change from limit to fair, and the default of limit does not", async () => {
  await t.json("queue create created key-mode=limit key-limit=1");
  for (const name of ["set", "unset", "applied"]) await t.json(`queue create ${name} key-mode=limit`);
  await t.json("queue set set key-limit=1");
  const file = join(t.cluster.dir, "definitions.json");
  const definitions = JSON.parse((await t.ctl("definitions export")).out);
  const settingsOf = (name) => definitions.queues[name].settings;
  assert.deepEqual([settingsOf("created")["key-limit"], settingsOf("unset")["key-limit"]], [1, undefined]);
  Object.assign(settingsOf("applied"), { "key-mode": "fair", "key-limit": 1 });
  writeFileSync(file, JSON.stringify(definitions));
  await t.json("definitions apply", file);
  for (const [name, limit] of Object.entries({ created: 1, set: 1, applied: 1, unset: UNLIMITED })) {
    await t.json(`queue set ${name} key-mode=fair`);
    assert.equal(await limitOf(name), limit, name);
  }
});

test("the management API counts no message as ready while a snooze holds its queue", async () => {
  await t.json("queue create held");
  await t.publish("held", jobs(5, "acme"));
  const consumer = await t.client("held", "subscriber", { capacity: 2 });
  const { id } = await consumer.message();
  assert.deepEqual(await counts("held"), [3, 5]);
  await consumer.ask({ id, ack: 0, snooze: 2, hold: true });
  assert.deepEqual(await counts("held"), [0, 1]);
  await until(async () => (await counts("held"))[0] === 3);
  await consumer.drop();
});

test("the management API does not count the messages that wait for their keys", async () => {
  for (const [name, settings, slots] of [
    ["capped", "key-mode=fair key-limit=3", 6],
    ["ordered", "key-mode=ordered", 2],
    ["uncapped", "key-mode=fair", 100],
  ]) {
    await t.json(`queue create ${name} ${settings}`);
    await t.publish(name, [...jobs(50, "acme"), ...jobs(50, "bolt")]);
    assert.deepEqual(await counts(name), [slots, slots], name);
  }
  assert.equal(await lease("capped"), 6);
  assert.deepEqual(await counts("capped"), [0, 6]);
});
