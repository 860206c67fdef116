// Tests that a queue and a topic with the same name stay separate, and that long topic names work everywhere.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { Topics } from "../lib/subscriptions.mjs";

let t, node;
before(async () => {
  t = await Topics.up(1);
  node = t.cluster.info.nodes[0];
});
after(() => t?.cluster.down());

const count = async (name) => (await t.show(name)).messages;
const published = async (name) => (await t.json(`topic show ${name}`)).published;
const keyFor = (id, rules) => t.json(`key create ${id} --allow`, rules);
const sqs = (action, request, key = t.cluster.info.access_key) =>
  HttpConnection.once(node.sqs, sqsRequest(key, action, request));
const send = (name, key) => sqs("SendMessage", { QueueUrl: `http://localhost/0/${name}`, MessageBody: "x" }, key);

/** Creates a topic and a queue with one name. t.made has the topic's credentials under topics/NAME. */
async function twins(name) {
  t.made[`topics/${name}`] = await t.json(`topic create ${name}`);
  await t.json(`queue create ${name}`);
}

test("queue delete removes a topic only if it has no subscription and no archived message", async () => {
  await twins("unused");
  await t.json("queue create reader");
  await t.json("subscription bind reader --topic unused");
  await t.json("queue delete unused --yes");
  await t.refused(4, /use 'topic delete'/, "queue delete unused --yes");
  await t.json("subscription unbind reader --topic unused --yes");
  await t.json("queue delete unused --yes");
  await t.refused(4, /unused/, "topic show unused");
});

test("a plain name reaches the topic only while no queue has the name", async () => {
  t.made["topics/one"] = await t.json("topic create one");
  await t.publish("one", [{ body: "a" }]);
  assert.equal((await send("one")).status, 200);
  assert.match((await sqs("GetQueueUrl", { QueueName: "one" })).text, /QueueDoesNotExist/);
  assert.doesNotMatch((await sqs("ListQueues", {})).text, /one/);
  assert.match((await sqs("DeleteQueue", { QueueUrl: "http://localhost/0/one" })).text, /QueueDoesNotExist/);
  await t.refused(4, /use 'topic delete'/, "queue delete one --yes");

  assert.equal((await sqs("CreateQueue", { QueueName: "one" })).status, 200);
  assert.equal((await send("one")).status, 200);
  await t.publish("topics/one", [{ body: "b" }]);
  assert.deepEqual([await count("one"), await published("one")], [1, 3]);
  await t.json("topic delete one --yes");
  assert.equal(await count("one"), 1);
});

test("a password or key applies only to the queue or topic that it was made for", async () => {
  await twins("two");
  for (const [own, other] of [
    ["two", "topics/two"],
    ["topics/two", "two"],
  ]) {
    const client = await t.client(other, "publisher", t.made[own].logins.publisher);
    assert.ok(client.loginReply.code > 0, `the password of ${own} was accepted by ${other}`);
    await client.drop();
  }
  const [ofQueue, ofTopic] = [
    await t.withKey("of-queue", "queues/two:manage"),
    await t.withKey("of-topic", "topics/two:manage"),
  ];
  assert.match((await ofQueue.ctl("topic show two")).err, /requires the monitor permission on 'topics\/two'/);
  assert.match((await ofTopic.ctl("subscription show two")).err, /requires the monitor permission on 'two'/);
  assert.equal((await ofTopic.ctl("topic show two")).code, 0);
});

test("a rule for queues or topics does not cover the other kind", async () => {
  await twins("three");
  await t.json("topic create three-alone");
  const keys = {
    queues: await keyFor("q", "queues/three*:publish"),
    topics: await keyFor("t", "topics/three*:publish"),
  };
  for (const [kind, { id, secret }] of Object.entries(keys)) {
    for (const path of ["three", "topics/three", "three-alone"]) {
      const client = await t.client(path, "publisher", { username: id, password: secret });
      assert.equal(!client.loginReply.code, (kind === "queues") === (path === "three"), `${kind} on ${path}`);
      await client.drop();
    }
  }
  assert.equal((await send("three", keys.queues)).status, 200);
  assert.notEqual((await send("three-alone", keys.queues)).status, 200);
  assert.notEqual((await send("three", keys.topics)).status, 200);
  assert.deepEqual([await count("three"), await published("three"), await published("three-alone")], [1, 0, 0]);
});

test("a topic name can have 256 characters", async () => {
  const name = "n".repeat(256);
  await t.refused(2, /1 to 256 characters/, `topic create ${name}n`);
  await t.refused(2, /not a valid queue name/, "queue create topics/x");
  t.made[`topics/${name}`] = await t.json(`topic create ${name}`);
  await t.json(`subscription create long --topic ${name}`);
  await t.publish(`topics/${name}`, [{ body: "a" }]);
  const key = await keyFor("long", `topics/${name}:publish`);
  const amqp = await Connection.open(node.amqps, { key, tls: { ca: t.cluster.ca } });
  await (await amqp.sender(name, "topics")).send({ body: "b" });
  amqp.end();

  const file = join(t.cluster.dir, "long.backup");
  const { queues } = await t.json("backup", file, "--queue", `topics/${name}`);
  assert.deepEqual(
    queues.map(({ queue }) => queue),
    [`topics/${name}`],
  );
  assert.equal((await t.json(`subscription show long`)).topic, name);
  assert.equal(await count("long"), 2);
});
