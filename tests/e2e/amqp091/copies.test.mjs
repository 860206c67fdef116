// Tests the headers CC and BCC of AMQP 0-9-1 on a follower.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster } from "../lib/harness.mjs";
import { closeAll, connect, failure, get, openChannel, publish } from "./support.mjs";

let cluster, node, connection, main;

before(async () => {
  cluster = await Cluster.up();
  node = cluster.info.nodes.find(({ id }) => id !== cluster.leader());
  connection = await connect(node.amqp, { vhost: "shop" });
  main = await openChannel(connection);
  for (const type of ["direct", "topic", "fanout", "headers"]) await main.assertExchange(type, type);
  for (const queue of "abcd") {
    await main.assertQueue(queue);
    await main.bindQueue(queue, "direct", queue);
    await main.bindQueue(queue, "topic", `${queue}.#`);
  }
});

after(async () => {
  await closeAll();
  cluster?.down();
});

/** Empties the queues, and returns the name of a queue for each of its messages. */
async function reached(queues = "abcd") {
  let names = "";
  for (const queue of queues) names += queue.repeat((await main.purgeQueue(queue)).messageCount);
  return names;
}

for (const exchange of ["", "direct", "topic"]) {
  test(`the exchange '${exchange}' gives each queue one copy, without the header BCC`, async () => {
    const body = "x".repeat(50000);
    const CC = ["b", "a", "b", 7, "missing"];
    await publish(main, exchange, "a", body, { headers: { CC, BCC: ["c", "b"] } });
    const { fields, properties, content } = await get(main, "c");
    assert.deepEqual([fields.routingKey, properties.headers, String(content)], ["a", { CC }, body]);
    assert.equal(await reached(), "ab");
  });

  test(`the exchange '${exchange}' returns a message only if no key has a queue`, async () => {
    const channel = await openChannel(connection);
    const returned = [];
    channel.on("return", ({ properties }) => returned.push(properties.headers));
    await publish(channel, exchange, "missing", "", { mandatory: true, BCC: ["d"] });
    await publish(channel, exchange, "missing", "", { mandatory: true, CC: ["no"], BCC: ["none"] });
    assert.deepEqual(returned, [{ CC: ["no"] }]);
    assert.equal(await reached(), "d");
  });

  test(`the exchange '${exchange}' takes thousands of keys, also in a transaction`, async () => {
    const channel = await openChannel(connection, { confirms: false });
    const call = (id) => new Promise((done) => channel._rpc(id, {}, id + 1, done));
    assert.equal(await call((90 << 16) + 10), null); // tx.select
    channel.publish(exchange, "a", Buffer.alloc(0), { CC: [...Array(5000).keys(), "d"].map(String) });
    channel.publish(exchange, "b", Buffer.alloc(0), { BCC: ["d"] });
    assert.equal(await reached(), "");
    assert.equal(await call((90 << 16) + 20), null); // tx.commit
    assert.equal(await reached(), "abdd");
  });

  for (const key of [undefined, "d"]) {
    test(`a dead letter for the exchange '${exchange}' ${key ? "loses" : "keeps"} its keys`, async () => {
      const { queue } = await main.assertQueue("", { deadLetterExchange: exchange, deadLetterRoutingKey: key });
      await main.bindQueue(queue, "fanout", "");
      await publish(main, "fanout", "a", "", { CC: ["b"], BCC: ["c"] });
      main.reject(await get(main, queue, {}), false);
      const { headers } = (await get(main, key ?? "c")).properties;
      assert.deepEqual(
        [headers.CC, headers.BCC, headers["x-death"][0]["routing-keys"]],
        [["b"], undefined, ["a", "b"]],
      );
      assert.equal(await reached(), key ? "" : "ab");
      await main.deleteQueue(queue);
    });
  }
}

test("the keys pass bound exchanges, and one match keeps a message from the alternate exchange", async () => {
  await main.assertExchange("front", "direct", { alternateExchange: "direct" });
  await main.bindExchange("topic", "front", "a.1");
  await publish(main, "front", "b.1", "", { CC: ["a.1"] });
  await publish(main, "front", "missing", "", { BCC: ["d"] });
  assert.equal(await reached(), "abd");
});

test("a headers exchange does not see BCC", async () => {
  await main.bindQueue("a", "headers", "", { CC: null });
  await main.bindQueue("b", "headers", "", { BCC: null });
  await publish(main, "headers", "", "", { CC: ["c"], BCC: ["d"] });
  assert.equal(await reached(), "a");
});

test("a full queue rejects only its own copy", async () => {
  await main.assertQueue("f", { maxLength: 0, overflow: "reject-publish" });
  await assert.rejects(publish(main, "", "a", "", { CC: ["f", "b"] }), /nack/);
  assert.equal(await reached("abf"), "ab");
});

test("a header that is not an array closes the channel", async () => {
  for (const headers of [{ CC: "b" }, { BCC: null }]) {
    const channel = await openChannel(connection);
    await assert.rejects(publish(channel, "", "a", "", { headers }));
    assert.equal((await failure(channel)).code, 406);
  }
  assert.equal(await reached(), "");
});

test("the default exchange needs a permission for each key", async () => {
  const allowed = ["--allow", "shop~a:publish", "--allow", "shop~b:publish"];
  const { secret } = cluster.ctl(cluster.leader(), "key", "create", "narrow", ...allowed);
  const leader = cluster.info.nodes.find(({ id }) => id === cluster.leader());
  const narrow = await connect(leader.amqp_login, { vhost: "shop", key: { id: "narrow", secret } });
  const channel = await openChannel(narrow);
  await publish(channel, "", "a", "", { CC: ["b"] });
  await assert.rejects(publish(channel, "", "a", "", { CC: ["b"], BCC: ["c"] }));
  assert.match((await failure(channel)).message, /403.*queue 'c'/);
  assert.equal(await reached(), "ab");
});
