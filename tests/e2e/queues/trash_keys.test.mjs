// Tests which bins a key may list and restore if it has no rule for the whole virtual host.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { closeAll, connect, openChannel } from "../amqp091/support.mjs";
import { until } from "../lib/harness.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

const RULES = "billing.*:admin,manage";
let t, team, other;

before(
  async () => {
    t = await Topics.up(3);
    team = await t.withKey("team", RULES);
    other = await t.withKey("other", RULES);
  },
  { timeout: 120000 },
);
after(async () => {
  await closeAll();
  await t?.cluster.down();
});

async function ok(key, request) {
  const reply = await key.ask(request);
  assert.ok(reply.result, JSON.stringify(reply));
  return reply.result;
}

const countsOf = async (key, queue) => (await ok(key, { cmd: "trash list", queue })).bins.map((bin) => bin.messages);
const isDenied = async (key, line) => assert.match((await key.ctl(line)).err, /permission/, line);

async function purge(key, queue, count) {
  await t.publish(queue, numbered(count));
  return (await ok(key, { cmd: "msg purge", queue })).bins[0];
}

test("a key restores its own purges after a failover, and none between them", async () => {
  const queue = "billing.invoices";
  await t.json(`queue create ${queue}`);
  const own = await purge(team, queue, 1);
  const foreign = await purge(other, queue, 2);
  await purge(team, queue, 4);
  await t.failOver();
  assert.deepEqual([await countsOf(team), await countsOf(other, queue)], [[1, 4], [2]]);
  await isDenied(team, `trash restore --bin ${foreign}`);
  await isDenied(team, `trash delete --bin ${own} --yes`);
  assert.equal((await team.ctl(`trash restore ${queue} --all`)).code, 0);
  assert.equal((await t.show(queue)).messages, 5);
  assert.deepEqual([await countsOf(team, queue), await countsOf(other)], [[], [2]]);
});

test("a change of keys ends a key's own restore only if that key has lost the queue", async () => {
  const queue = "billing.slow";
  await t.json(`queue create ${queue}`);
  const key = await t.withKey("slow", RULES);
  const bin = await purge(key, queue, 200);
  const { task } = await ok(key, { cmd: "trash restore", bin, rate: 1 });
  await t.json("key set slow --allow billing.*:manage");
  const { moved } = await t.json(`task show ${task}`);
  await until(async () => (await t.json(`task show ${task}`)).moved > moved);
  await t.json("key set slow --allow billing.*:publish");
  await until(async () => (await t.json(`task show ${task}`)).state !== "running");
});

test("the bin of a purge through AMQP belongs to the connection's key", async () => {
  await t.json("queue create billing.amqp");
  await t.publish("billing.amqp", numbered(3));
  const { login, ...key } = await t.withKey("client", "billing.*:admin,manage,consume");
  const connection = await connect(t.cluster.info.nodes[t.node].amqp_login, {
    key: { id: login.username, secret: login.password },
  });
  await (await openChannel(connection)).purgeQueue("billing.amqp");
  assert.deepEqual(await countsOf(key), [3]);
});

test("a key loses its bin with its permission, and a new key with its name gets none", async () => {
  const queue = "billing.refunds";
  await t.json(`queue create ${queue}`);
  await t.json("queue create elsewhere");
  const key = await t.withKey("leaving", `${RULES} elsewhere:publish`);
  const bin = await purge(key, queue, 1);
  await isDenied(key, `trash restore --bin ${bin} --to elsewhere`);
  await t.json("key set leaving --allow elsewhere:manage,publish");
  assert.deepEqual(await countsOf(key), []);
  await isDenied(key, `trash restore --bin ${bin} --to elsewhere`);
  await t.json("key delete leaving --yes");
  assert.deepEqual(await countsOf(await t.withKey("leaving", RULES)), []);
});

test("a key undoes its own deletion", async () => {
  await t.json("queue create billing.gone");
  await t.publish("billing.gone", numbered(2));
  const { bins } = await ok(team, { cmd: "queue delete", name: "billing.gone" });
  assert.equal((await team.ctl(`trash restore --bin ${bins[0]}`)).code, 0);
  assert.equal((await t.show("billing.gone")).messages, 2);
});

test("a key needs no publish permission for its own purge after another key has undone a deletion", async () => {
  const queue = "billing.again";
  await t.json(`queue create ${queue}`);
  await ok(team, { cmd: "queue delete", name: queue });
  await ok(team, { cmd: "trash restore", queue, all: true });
  const key = await t.withKey("wide", "*:manage");
  await purge(key, queue, 2);
  assert.equal((await key.ctl(`trash restore ${queue} --all`)).err, "");
  assert.equal((await t.show(queue)).messages, 2);
});

test("the question says who can restore if the caller cannot", async () => {
  await t.json("topic create news");
  await t.json("subscription create reader --topic news");
  await t.publish("reader", numbered(1));
  const owner = await t.withKey("owner", "news:admin");
  const noteOf = async (key, request) => (await ok(key, { ...request, "dry-run": true })).trash_note;
  assert.match(await noteOf(owner, { cmd: "subscription delete", name: "reader" }), /by a key that may manage all/);
  assert.doesNotMatch(await noteOf(team, { cmd: "msg purge", queue: "billing.invoices" }), /by a key/);
});

test("msg history shows a message in a bin", async () => {
  await t.json("queue create history");
  const [id, missing] = await t.publish("history", numbered(2));
  const [bin] = (await t.json("msg purge history --count 1 --yes")).bins;
  assert.equal((await t.json(`msg history ${id} --queue ${bin}`)).id, id);
  assert.notEqual((await t.ctl(`msg history ${missing} --queue ${bin}`)).code, 0);
});
