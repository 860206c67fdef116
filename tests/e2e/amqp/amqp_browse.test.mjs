// Tests AMQP browsers and the filter set of a source on a cluster.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import rhea from "rhea";
import { Connection } from "../lib/amqp.mjs";
import { Cluster } from "../lib/harness.mjs";

const opened = [];
let cluster, leader, follower;

const ctl = (...args) => cluster.ctl(leader.id, ...args);
const newKey = (id, rule) => ({ id, secret: ctl("key", "create", id, "--allow", rule).secret });
const described = (value, descriptor = 0x468c00000004) => rhea.types.wrap_described(value, descriptor);
const browse = (connection, address, filter) =>
  connection.receiver("", { source: { address, distribution_mode: "copy", filter } });
const bodies = async (receiver) => (await receiver.drain()).map((m) => m.body);
const numbers = (from, to) => Array.from({ length: to - from }, (_, i) => from + i);

async function open(options = {}) {
  opened.push(await Connection.open(follower.amqp, options));
  return opened.at(-1);
}

async function publish(connection, address, messages) {
  const sender = await connection.senderTo({ address });
  await Promise.all(messages.map((message) => sender.send(message)));
}

before(async () => {
  cluster = await Cluster.up();
  const id = await cluster.waitLeader();
  leader = cluster.info.nodes[id - 1];
  follower = cluster.info.nodes.find((n) => n.id !== id);
});
afterEach(() => opened.splice(0).forEach((connection) => connection.end()));
after(() => cluster?.down());

test("a browser gets settled copies of the ready messages in delivery order, and changes nothing", async () => {
  const c = await open();
  await publish(c, "plain", [{ body: "taken" }, { body: "low", priority: 1 }, { body: "normal" }]);
  const consumer = await c.receiver("", { source: "plain" });
  (await consumer.receive()).delivery.accept();
  await publish(c, "plain", [
    { body: "late", message_annotations: { "x-opt-delivery-delay": 600000 } },
    { body: "high", priority: 9 },
  ]);
  const browser = await browse(c, "plain");
  assert.equal(browser.rhea.remote.attach.source.distribution_mode, "copy");
  const copies = await browser.drain();
  assert.deepEqual(
    copies.map((m) => [m.body, m.delivery.remote_settled]),
    [
      ["high", true],
      ["normal", true],
      ["low", true],
    ],
  );
  assert.deepEqual(await bodies(browser), []);
  assert.deepEqual(
    (await consumer.drain()).map((m) => [m.body, m.delivery_count]),
    [
      ["high", 0],
      ["normal", 0],
      ["low", 0],
    ],
  );
  await assert.rejects(browse(c, "queues/plain"), /invalid-field/);
});

test("the attach reply lists only the filters that are in effect", async () => {
  const c = await open();
  await publish(
    c,
    "filtered",
    numbers(0, 4).map((n) => ({ body: n, application_properties: { n } })),
  );
  const ignored = { "no-local": described([], 0x468c00000003), other: described("x", "example:unknown") };
  for (const descriptor of [0x468c00000004, "apache.org:selector-filter:string"]) {
    const browser = await browse(c, "filtered", { ...ignored, mine: described("n % 2 = 1", descriptor) });
    const { filter } = browser.rhea.remote.attach.source;
    assert.deepEqual([Object.keys(filter), filter.mine.value], [["mine"], "n % 2 = 1"]);
    assert.deepEqual(await bodies(browser), [1, 3]);
  }
  const unfiltered = await browse(c, "filtered", { ...ignored, blank: described(" ") });
  assert.ok(!unfiltered.rhea.remote.attach.source.filter);
  assert.deepEqual(await bodies(unfiltered), numbers(0, 4));
});

test("an invalid filter ends only its link, and creates no queue", async () => {
  const c = await open();
  await assert.rejects(browse(c, "never", { s: described("n = = 1") }), /invalid-field.*character 5/);
  await assert.rejects(browse(c, "never", { s: described(5) }), /invalid-field/);
  await assert.rejects(browse(c, "never", { s: described("a"), t: described("b") }), /invalid-field/);
  await assert.rejects(
    c.receiver("", { source: { address: "queues/never", filter: { s: described("a") } } }),
    /not-implemented/,
  );
  assert.ok(!ctl("queue", "list").queues.some((q) => q.queue === "never"));
  await publish(c, "alive", [{ body: "x" }]);
});

test("browsing needs the consume or the inspect permission, and only consume creates a queue", async () => {
  await publish(await open(), "secret", [{ body: "x" }]);
  const inspector = await open({ key: newKey("inspector", "secret*:inspect") });
  const consumer = await open({ key: newKey("consumer", "secret*:consume") });
  const browser = await browse(inspector, "secret");
  assert.deepEqual(await bodies(browser), ["x"]);
  assert.deepEqual(await bodies(await browse(consumer, "secret")), ["x"]);
  await assert.rejects(
    browse(await open({ key: newKey("publisher", "secret*:publish") }), "secret"),
    /unauthorized-access/,
  );
  await assert.rejects(inspector.receiver("", { source: "secret" }), /unauthorized-access/);
  await assert.rejects(browse(inspector, "secret-new"), /not-found/);
  assert.deepEqual(await bodies(await browse(consumer, "secret-new")), []);
  ctl("key", "set", "inspector", "--allow", "other:inspect");
  assert.match(await browser.ended(), /unauthorized-access/);
});

test("a browser continues after a failover without gaps or repeats", async () => {
  const c = await open();
  await publish(
    c,
    "long",
    numbers(0, 300).map((n) => ({ body: n, application_properties: { n } })),
  );
  const browser = await browse(c, "long", { s: described("n >= 20 AND n < 190") });
  assert.deepEqual(await bodies(browser), numbers(20, 120));
  await cluster.command("kill", String(leader.id));
  await cluster.waitLeader(leader.id);
  assert.deepEqual(await bodies(browser), numbers(120, 190));
});
