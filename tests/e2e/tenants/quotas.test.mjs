// Tests the commands for quotas, the quota max-queues, and how an exceeded quota is reported.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster, leader, follower, operator, shop;
const queuesOf = async (name) => (await operator.ok("key/show", { name })).quotas["max-queues"];

before(
  async () => {
    cluster = await Cluster.up();
    const id = await cluster.waitLeader();
    [leader, follower] = [cluster.info.nodes.find((n) => n.id === id), cluster.info.nodes.find((n) => n.id !== id)];
    operator = new Api(cluster, follower.id);
    const key = cluster.ctl(follower.id, "key", "create", "shop", "max-queues=6", "--allow", "shop*:publish,admin");
    shop = new Api(cluster, follower.id, key);
    await until(async () => (await shop.status("key/self")) === 200);
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

async function attach(name) {
  const connection = await Connection.open(follower.amqp, { key: shop.key });
  try {
    await connection.sender(name);
  } finally {
    await connection.close();
  }
}
const createBySqs = (name) =>
  HttpConnection.once(follower.sqs, sqsRequest(shop.key, "CreateQueue", { QueueName: name }));
const createBySmq = (name) => HttpConnection.once(follower.sqs, smqRequest(shop.key, "PUT", `/queues/${name}`));

test("every way to create a queue counts towards max-queues and is rejected at the limit", async () => {
  await attach("shop-amqp");
  assert.equal((await createBySqs("shop-sqs")).status, 200);
  assert.equal((await createBySmq("shop-smq")).status, 201);
  await shop.ok("topic/declare", { name: "shop-news" });
  await shop.ok("subscription/declare", { name: "shop-cms", topic: "shop-news" });
  assert.equal((await queuesOf("shop")).usage, 6);

  await assert.rejects(attach("shop-more"), (error) =>
    /resource-limit-exceeded.*max-queues/s.test(`${error.condition} ${error.message} ${error.description}`),
  );
  assert.match((await createBySqs("shop-more")).text, /OverLimit.*max-queues/s);
  assert.match((await createBySmq("shop-more")).text, /QueueNumExceededLimit.*max-queues/s);
  for (const command of ["queue/create", "queue/declare", "topic/declare"]) {
    const { status, json } = await shop.ask(command, { name: "shop-more" });
    assert.deepEqual([status, json.code], [429, 673]);
    assert.match(json.error, /'shop' has max-queues=6 and uses 6.*key set shop max-queues=N/);
  }
  // Queues that exist remain usable, and a subscription needs space for its dead-letter queue too.
  await attach("shop-amqp");
  await shop.ok("queue/delete", { name: "shop-smq" });
  assert.equal(await shop.status("subscription/declare", { name: "shop-more", topic: "shop-news" }), 429);
  const { limit, usage, rejected } = await queuesOf("shop");
  assert.deepEqual([limit, usage, rejected], [6, 5, 7]);
});

test("an exceeded quota appears in the log, the problems, the list of keys and the metrics", async () => {
  const problem = await until(async () =>
    (await operator.ok("problem/list")).problems.find(({ kind }) => kind === "quota-exceeded"),
  );
  assert.match(problem.text, /shop has exceeded max-queues/);
  const line = await until(() => readLog(leader).find(({ event }) => event === "quota.exceeded"));
  assert.deepEqual([line.tenant, line.quota, line.limit], ["shop", "max-queues", "6"]);
  const row = (await operator.ok("key/list")).keys.find(({ id }) => id === "shop");
  assert.deepEqual([row.queues, row.limits, row.exceeded], [5, "max-queues=6", "max-queues"]);
  await until(async () => {
    const metrics = await scrape(leader);
    const values = ["usage", "limit", "rejected_total"].map((name) =>
      value(metrics, `holdfast_quota_${name}`, { tenant: "shop", quota: "max-queues" }),
    );
    return values.join() === "5,6,7";
  });
  assert.match(printed("key", "show", "shop", "--socket", follower.socket), /^max-queues +6 +5 +7$/m);
});

test("a key may read its own quotas, but may not change them or read another key's", async () => {
  assert.equal((await shop.ok("key/show", { name: "shop" })).quotas["max-links"].limit, "auto");
  const own = await shop.ok("key/self");
  assert.deepEqual(
    [own.node, own.quotas["max-queues"].limit, own.quotas["max-links"].usage],
    [follower.id, 6, undefined],
  );
  assert.equal(await shop.status("key/set", { name: "shop", settings: { "max-queues": 7 } }), 403);
  for (const name of [operator.key.id, "unknown"]) assert.equal(await shop.status("key/show", { name }), 403);
  assert.equal((await queuesOf(operator.key.id)).limit, "unlimited");
});

test("key set validates its arguments, is audited, and changes nothing else", async () => {
  for (const settings of [{}, { "max-queue": 1 }, { "max-links": -1 }, { "max-links": "" }, { "max-links": 2 ** 53 }])
    assert.equal(await operator.status("key/set", { name: "shop", settings }), 400);
  await operator.ok("key/set", {
    name: "shop",
    allow: "shop*:admin",
    settings: { "max-links": 0, "max-long-polls": "unlimited" },
  });
  const { action, details } = JSON.parse(
    printed("audit", "--json", "--socket", leader.socket).trim().split("\n").at(-1),
  );
  assert.deepEqual(
    [action, details],
    [
      "key.set",
      {
        allow: "shop*:admin",
        "max-links": 0,
        "max-long-polls": "unlimited",
        "max-queues": 6,
        previous: details.previous,
      },
    ],
  );
  assert.equal(details.previous["max-long-polls"], "auto");
  await shop.ok("key/self");
  assert.equal(
    (await operator.ok("key/rotate", { name: "shop" })).limits,
    "max-links=0 max-long-polls=unlimited max-queues=6",
  );
});

test("a key that is deleted and created again still owns its queues, also on a new leader", async () => {
  await operator.ok("key/delete", { name: "shop" });
  await cluster.leadBy(follower.id);
  await operator.ok("key/create", { name: "shop", allow: "shop*:admin", force: true });
  const { limit, usage } = await queuesOf("shop");
  assert.deepEqual([limit, usage], ["auto", 5]);
});
