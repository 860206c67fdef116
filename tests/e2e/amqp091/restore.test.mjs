// Tests that a backup has the declarations, bindings and paged-out messages of AMQP 0-9-1 clients.
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { closeAll, connect, consume, get, openChannel, publish } from "./support.mjs";

const BODIES = Array.from({ length: 20 }, (_, i) => String(i).padEnd(500));
const DELAY = { messageTtl: 1, expires: 600000, deadLetterExchange: "Shop:Dead", deadLetterRoutingKey: "late" };
let cluster, key, ch;
const path = (name) => join(cluster.dir, name);
const ctl = (line, ...more) => cluster.ctl(1, ...line.split(" "), ...more);
const open = async () => openChannel(await connect(cluster.info.nodes[0].amqp_login, { key, vhost: "shop" }));

async function declare() {
  await ch.assertExchange("Shop:In", "topic", { alternateExchange: "amq.fanout" });
  await ch.assertExchange("Shop:Dead", "direct", { internal: true });
  await ch.assertQueue("delay@shop", DELAY);
  await ch.assertQueue("full", { maxLength: 1, overflow: "reject-publish" });
  await ch.assertQueue("other", { autoDelete: true });
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1, set: { "resident-bytes": 2048 } });
  key = { id: "shop", secret: ctl("key create shop --allow shop~*:publish,consume").secret };
  ch = await open();
  await declare();
  await ch.assertQueue("private", { exclusive: true });
  await ch.bindExchange("amq.match", "Shop:In", "order.#");
  await ch.bindQueue("delay@shop", "amq.match", "", { size: 1 });
  await ch.bindQueue("full", "Shop:Dead", "late");
  await ch.bindQueue("other", "amq.fanout", "");
  await publish(ch, "", "private", "mine");
  for (const body of BODIES) await publish(ch, "Shop:In", "order.paid", body, { headers: { size: 1 } });
  await until(() => {
    const { backlog_segments, dead_letter } = ctl("backup --yes", path("backup"));
    return backlog_segments > 0 && dead_letter === BODIES.length - 1;
  });
  await closeAll();
  await cluster.command("stop", "1");
  const config = path("node1/holdfast.conf");
  writeFileSync(config, readFileSync(config, "utf8").replace(/^cluster-token = .*/m, "$&-restored"));
  rmSync(path("node1/data"), { recursive: true });
  printed("restore", path("backup"), "--config", config);
  await cluster.command("start", "1");
  ch = await until(open);
});

after(async () => {
  await closeAll();
  cluster?.down();
});

test("a restored cluster forwards the pending dead letters, and routes and expires as before", async () => {
  await publish(ch, "Shop:In", "unbound", "alternate");
  assert.equal(String((await get(ch, "other")).content), "alternate");
  await publish(ch, "Shop:In", "order", "new", { headers: { size: 1 } });
  const messages = await (await consume(ch, "full", { noAck: true })).take(BODIES.length + 1);
  assert.deepEqual(
    messages.map(({ content, properties }) => [String(content), properties.headers["x-first-death-queue"]]),
    [...BODIES, "new"].map((body) => [body, "delay@shop"]),
  );
  await assert.rejects((await open()).assertQueue("delay@shop"), { code: 406 });
  await declare();
});

test("a copy of a delay queue neither receives, forwards nor deletes anything", async () => {
  const show = (name) => ctl(`queue show shop~${name}`);
  await ch.assertExchange("later", "fanout");
  await ch.assertQueue("work");
  const target = { deadLetterExchange: "", deadLetterRoutingKey: "work" };
  await ch.assertQueue("wait", { ...target, messageTtl: 4000, expires: 600000, maxLength: 100 });
  await ch.bindQueue("wait", "later", "");
  for (const [i, body] of BODIES.entries()) await publish(ch, "later", "", body, i % 2 ? { expiration: 3500 } : {});
  ctl("backup --yes", path("waiting"));
  ctl("queue restore shop~wait --as shop~copy", path("waiting"));
  await publish(ch, "later", "", "new");
  await until(() => show("wait").messages === 0);
  assert.deepEqual([show("work").messages, show("copy").messages], [BODIES.length + 1, BODIES.length]);
  await ch.assertQueue("copy");
  assert.equal(show("copy").settings["on-reject"], "dead");
  assert.equal(ctl("msg move --queue shop~copy --to shop~wait").moved, BODIES.length);
  await until(() => show("work").messages === 2 * BODIES.length + 1);
});

test("a message that a copy has held keeps its delay when an admin key moves it back", async () => {
  const holding = "shop~_amqp.delayed.delayed";
  await ch.assertExchange("delayed", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } });
  await publish(ch, "delayed", "", "m", { expiration: 600000, headers: { "x-delay": 300000 } });
  ctl("backup --yes", path("delayed"));
  ctl(`msg purge --all --yes --queue ${holding}`);
  ctl(`queue restore ${holding} --as shop~delayed-old`, path("delayed"));
  await new Api(cluster, 1).ok("msg/move", { queue: "shop~delayed-old", to: holding });
  await until(() => ctl(`queue show ${holding}`).delayed === 1);
});

test("a schedule that ends with its queue leaves an audit event", async () => {
  await ch.assertQueue("brief", { expires: 3000 });
  ctl("schedule create hourly --queue shop~brief --every 1h --body x");
  await until(() => /schedule\.delete.*hourly/.test(printed("--socket", cluster.info.nodes[0].socket, "audit")));
});

test("an exclusive queue returns only if it is restored by name", async () => {
  await assert.rejects((await open()).checkQueue("private"), { code: 404 });
  ctl("queue restore shop~private", path("backup"));
  assert.equal(String((await get(ch, "private")).content), "mine");
});
