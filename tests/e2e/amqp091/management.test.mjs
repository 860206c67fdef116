// Tests the GET requests of RabbitMQ's management API. The requests go to a follower.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, until } from "../lib/harness.mjs";
import { closeAll, connect, consume, openChannel, publish } from "./support.mjs";

const STANDARD = ["", "amq.direct", "amq.fanout", "amq.headers", "amq.match", "amq.topic"];

let cluster, admin, watcher, leader;
const channel = async (vhost) =>
  openChannel(await connect(cluster.info.nodes[0].amqp_login, { vhost, key: cluster.info.access_key }));
const names = (rows) => rows.map(({ name }) => name);
const routes = (rows) => rows.map((b) => `${b.source}>${b.destination} ${b.routing_key}`).sort();

async function ask(path, api = admin, { method = "GET", headers } = {}) {
  const authorization = `Basic ${Buffer.from(`${api.key.id}:${api.key.secret}`).toString("base64")}`;
  const response = await api.fetch(method, `/api/${path}`, { headers: { authorization, ...headers } });
  return { ...response, json: JSON.parse(response.body) };
}

async function read(path, api) {
  const { status, json } = await ask(path, api);
  assert.equal(status, 200, `${path}: ${JSON.stringify(json)}`);
  return json;
}

async function fails(path, status, reason, api) {
  const response = await ask(path, api);
  assert.equal(response.status, status, path);
  assert.match(response.json.reason, reason);
}

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  admin = new Api(cluster, (leader % 3) + 1);
  await admin.ok("queue/delete", { name: "demo" });
  watcher = await admin.withKey("watcher", "shop~*:monitor");
  for (const vhost of ["/", "secret", "shop"]) {
    const ch = await channel(vhost);
    await ch.assertExchange("events:all", "topic");
    await ch.assertExchange("audit", "headers", { durable: false, internal: true });
    await ch.assertQueue("mail:high", { arguments: { "x-queue-type": "quorum", "x-max-length": 9 } });
    await ch.assertQueue("jobs", { durable: false });
    await ch.bindQueue("mail:high", "events:all", "mail.#");
    await ch.bindQueue("jobs", "amq.match", "", { kind: 1 });
    await ch.bindExchange("audit", "events:all", "#");
    for (const body of "abc") await publish(ch, "events:all", "mail.sent", body);
    await publish(ch, "", "jobs", "d");
    await ch.prefetch(1);
    await (await consume(ch, "mail:high")).take();
  }
  await (await channel("bare")).assertExchange("only", "fanout");
});

after(async () => {
  await closeAll();
  await cluster?.down();
});

test("a queue has its original name, its declaration and its counts", async () => {
  const { message_stats: stats, memory, consumer_details, ...queue } = await read("queues/shop/mail%3Ahigh");
  assert.ok(memory > 0);
  assert.deepEqual(consumer_details, await read("consumers/shop"));
  assert.deepEqual(queue, {
    ...{ name: "mail:high", vhost: "shop", type: "quorum", state: "running", node: `holdfast@node${leader}` },
    ...{ durable: true, auto_delete: false, exclusive: false },
    arguments: { "x-queue-type": "quorum", "x-max-length": 9 },
    effective_policy_definition: {},
    ...{ consumers: 1, messages: 3, messages_ready: 2, messages_unacknowledged: 1 },
  });
  assert.deepEqual([stats.publish, stats.deliver_get, stats.ack], [3, 1, 0]);
  await until(async () => (await read("queues/shop/jobs")).message_stats.publish_details.rate >= 0);
  assert.deepEqual(names(await read("queues/%2F")), ["jobs", "mail:high"]);
  assert.equal((await read("queues//")).length, 6);
  await fails("queues/%2F/shop~jobs", 404, /no queue/);
});

test("exchanges and bindings include the standard ones", async () => {
  assert.deepEqual(names(await read("exchanges/shop")), [...STANDARD, "audit", "events:all"]);
  // The hosts "secret" and "shop" also use amq.match.
  assert.equal((await read("exchanges")).length, STANDARD.length + 9);
  assert.equal((await read("overview")).object_totals.exchanges, STANDARD.length + 9);
  assert.deepEqual(await read("exchanges/shop/audit"), {
    ...{ name: "audit", vhost: "shop", type: "headers" },
    ...{ durable: false, auto_delete: false, internal: true, arguments: {} },
    message_stats: { publish_in: 0 },
  });
  assert.equal((await read("exchanges/shop/amq.default")).type, "direct");
  assert.equal((await read("exchanges/shop/events:all")).message_stats.publish_in, 3);
  const [{ properties_key: key, ...binding }] = await read("bindings/shop/e/amq.match/q/jobs");
  assert.deepEqual(binding, {
    ...{ source: "amq.match", vhost: "shop", destination: "jobs", destination_type: "queue" },
    ...{ routing_key: "", arguments: { kind: 1 } },
  });
  assert.deepEqual((await read(`bindings/shop/e/amq.match/q/jobs/${key}`)).arguments, { kind: 1 });
  for (const [path, expected] of Object.entries({
    "queues/shop/mail:high/bindings": [">mail:high mail:high", "events:all>mail:high mail.#"],
    "exchanges/shop/events:all/bindings/source": ["events:all>audit #", "events:all>mail:high mail.#"],
    "exchanges/shop/amq.default/bindings/source": [">jobs jobs", ">mail:high mail:high"],
    "exchanges/shop/amq.topic/bindings/source": [],
    "exchanges/shop/audit/bindings/destination": ["events:all>audit #"],
    "bindings/shop/e/events:all/e/audit": ["events:all>audit #"],
    "bindings/shop/e/missing/q/jobs": [],
  }))
    assert.deepEqual(routes(await read(path)), expected, path);
});

async function seesOnlyShop(watcher) {
  const overview = await read("overview", watcher);
  assert.deepEqual(overview.object_totals, { queues: 2, exchanges: 3, consumers: 1 });
  assert.deepEqual(overview.queue_totals, { messages: 4, messages_ready: 3, messages_unacknowledged: 1 });
  for (const [list, total] of Object.entries({ queues: 2, exchanges: 3, bindings: 5 })) {
    const page = await read(`${list}?page=1`, watcher);
    assert.deepEqual([page.total_count, page.items.length], [total, total]);
    assert.deepEqual([...new Set(page.items.map(({ vhost }) => vhost))], ["shop"]);
    for (const host of ["%2F", "secret"]) await fails(`${list}/${host}`, 403, /monitor/, watcher);
  }
  assert.equal(overview.message_stats.publish, 4);
  assert.deepEqual(names(await read("vhosts", watcher)), ["shop"]);
  assert.deepEqual(await read("whoami", watcher), { name: watcher.key.id, tags: ["management"] });
  // As in "consumer list", the address of a consumer needs more than publish or consume.
  const consumers = watcher.key.id === "only-monitor" ? [{ name: "mail:high", vhost: "shop" }] : [];
  assert.deepEqual(
    (await read("consumers", watcher)).map(({ queue }) => queue),
    consumers,
  );
  assert.equal("consumer_details" in (await read("queues/shop/jobs", watcher)), consumers.length > 0);
  const ofCluster = ["nodes", "nodes/holdfast@node1", "nodes/holdfast@node1/memory", "connections", "channels"];
  for (const path of [
    ...ofCluster,
    "vhosts/secret",
    "queues/%2F/jobs",
    "queues/%2F/missing",
    "exchanges/%2F/amq.topic",
  ])
    await fails(path, 403, /monitor/, watcher);
}

for (const permission of ["monitor", "publish", "consume"])
  test(`a key with ${permission} on one virtual host sees nothing else`, async () =>
    seesOnlyShop(await admin.withKey(`only-${permission}`, `shop~*:${permission}`)));

test("the figures of the cluster need more than publish and consume", async () => {
  const application = await admin.withKey("application", "*:publish,consume");
  assert.deepEqual(Object.keys((await read("overview", application)).object_totals), [
    "queues",
    "exchanges",
    "consumers",
  ]);
  await fails("nodes", 403, /monitor/, application);
});

test("the hosts have the sums of their queues", async () => {
  const hosts = await read("vhosts");
  assert.deepEqual(
    hosts.map((h) => [h.name, h.messages, h.messages_unacknowledged, h.message_stats.publish]),
    [
      ["/", 4, 1, 4],
      ["bare", 0, 0, 0],
      ["secret", 4, 1, 4],
      ["shop", 4, 1, 4],
    ],
  );
  assert.deepEqual(Object.values(hosts[0].cluster_state), ["running", "running", "running"]);
  assert.equal((await read("vhosts/shop")).messages_ready, 3);
  assert.equal((await read("vhosts/bare")).name, "bare");
  await fails("vhosts/missing", 404, /no objects/);
});

test("the connections, channels and consumers of all nodes are listed", async () => {
  const { id } = cluster.info.access_key;
  const connection = await connect(cluster.info.nodes[2].amqp_login, {
    ...{ vhost: "shop", key: cluster.info.access_key },
    clientProperties: { connection_name: "worker-7" },
  });
  const [, ch] = [await openChannel(connection), await openChannel(connection)];
  await ch.assertQueue("idle");
  await ch.prefetch(7);
  await ch.consume("idle", () => {}, { consumerTag: "tag-7", exclusive: true });
  await ch.get("jobs");
  const { localPort } = connection.connection.stream;
  const name = `127.0.0.1:${localPort}`;
  const { connected_at, ...row } = await until(async () =>
    (await read("connections")).find((c) => c.name === name && c.channels === 2),
  );
  assert.ok(Math.abs(connected_at - Date.now()) < 600000);
  assert.deepEqual(row, {
    ...{ name, node: "holdfast@node3", vhost: "shop", user: id, peer_host: "127.0.0.1", peer_port: localPort },
    ...{ state: "running", type: "network", protocol: "AMQP 0-9-1", ssl: false, channels: 2 },
    ...{ user_provided_name: "worker-7", client_properties: { connection_name: "worker-7" } },
  });
  assert.deepEqual([(await read("connections")).length, (await read("channels")).length], [5, 6]);
  assert.equal((await read("vhosts/shop/connections?page=1")).total_count, 2);
  const { filtered_count, total_count } = await read(`channels?page=1&use_regex=true&name=:${localPort}$`);
  assert.deepEqual([filtered_count, total_count], [2, 6]);
  await until(async () => {
    const { connections, channels } = (await read("overview")).object_totals;
    return connections === 5 && channels === 6;
  });
  const consumers = await read("consumers/shop");
  assert.equal(consumers.length, 2);
  assert.deepEqual(consumers[0], {
    ...{ queue: { name: "idle", vhost: "shop" }, consumer_tag: "tag-7", prefetch_count: 7 },
    ...{ exclusive: true, active: true, activity_status: "up" },
    channel_details: { connection_name: name, peer_host: "127.0.0.1", peer_port: localPort, user: id, number: 2 },
  });
  await ch.deleteQueue("idle");
  await connection.close();
});

test("the counters of the overview do not fall when a queue is deleted", async () => {
  const ch = await channel("brief");
  const counter = async () => (await read("overview")).message_stats.publish;
  const earlier = await counter();
  await ch.assertQueue("brief");
  await publish(ch, "", "brief", "a");
  assert.equal(await counter(), earlier + 1);
  await ch.deleteQueue("brief");
  assert.equal(await counter(), earlier + 1);
});

test("the overview has the leader's listeners", async () => {
  const port = Number(new URL(cluster.info.nodes[leader - 1].amqp_login).port);
  const listener = (await read("overview")).listeners.find((l) => l.port === port);
  assert.deepEqual(listener, { node: `holdfast@node${leader}`, protocol: "amqp", port });
  assert.equal((await read("overview", watcher)).listeners, undefined);
});

test("a node reports the memory that it uses", async () => {
  const node = await until(async () => (await read("nodes?sort=")).find((n) => n.name.endsWith("2") && n.mem_used));
  assert.ok(node.mem_used < node.mem_limit / 2 && node.uptime > 0, JSON.stringify(node));
  assert.equal((await read("nodes/rabbit%40node2")).name, "holdfast@node2");
  assert.ok((await read("nodes/holdfast@node2/memory")).memory.total.rss < node.mem_limit / 2);
  await fails("nodes/holdfast@node4", 404, /no single node/);
});

test("the parameters select pages and names", async () => {
  const { items, ...page } = await read("queues?page=2&page_size=2&name=L:H");
  assert.deepEqual(
    items.map(({ vhost, name }) => [vhost, name]),
    [["shop", "mail:high"]],
  );
  assert.deepEqual(page, {
    item_count: 1,
    filtered_count: 3,
    total_count: 6,
    page: 2,
    page_size: 2,
    page_count: 2,
  });
  const search = (name) => `queues/shop?page=1&use_regex=true&pagination=false&name=${encodeURIComponent(name)}`;
  assert.deepEqual(names((await read(search("^\\w+:(high|low)$"))).items), ["mail:high"]);
  assert.deepEqual((await read(search("^high"))).items, []);
  assert.equal((await read("queues?page=1&name=.")).filtered_count, 0);
  await fails(search("("), 400, /regular expression/);
  await fails(search("(?:(?1)(?2)){900}()()"), 400, /repeats groups/);
  await fails(search("a\0"), 400, /NUL/);
  assert.equal(await admin.status("overview/show", { match: "a".repeat(257) }), 400);
  await fails(search("(.?){30}(.?){30}\\d"), 400, /too many steps/);
  await fails("queues?page=2", 400, /out of range/);
  await fails("queues?page=1&page_size=0", 400, /page_size/);
  await fails("queues?sort=messages", 400, /order/);
});

test("a regular expression is charged for the bytes that it scans", async () => {
  const ch = await channel("long");
  const name = "a".repeat(255);
  await ch.assertQueue(name);
  const search = (text) => `queues/long?page=1&use_regex=true&name=${encodeURIComponent(text)}`;
  assert.equal((await read(search("^\\w+$"))).filtered_count, 1);
  // This search has few items, but each repetition of the class compares 60 properties.
  await fails(search(`(?:.?){2}(?=[${"\\pM".repeat(60)}\\pL]*+)\\d`), 400, /too many steps/);
  await fails(search("()".repeat(128)), 400, /255 bytes/);
  await ch.deleteQueue(name);
});

test("other requests get an error, and a browser gets no login dialog", async () => {
  await fails("extensions", 404, /does not implement/);
  await fails("queues/%zz", 400, /hexadecimal/);
  const long = await admin.withKey("long", `${"h".repeat(200)}*:monitor`);
  await fails(`queues/${"h".repeat(300)}`, 404, /at most 64/, long);
  await fails(`queues/shop/${"x".repeat(256)}`, 404, /255/);
  assert.equal((await ask("queues/shop/jobs", admin, { method: "POST" })).status, 405);
  assert.equal((await ask("overview", admin, { headers: { "sec-fetch-site": "cross-site" } })).status, 403);
  const unknown = new Api(cluster, admin.nodeId, { id: "guest", secret: "guest" });
  for (const [headers, challenge] of [
    [{}, 'Basic realm="RabbitMQ Management"'],
    [{ authorization: undefined }, 'Basic realm="RabbitMQ Management"'],
    [{ "user-agent": "Mozilla/5.0" }, 'Bearer realm="holdfast"'],
    [{ "sec-fetch-site": "none", authorization: undefined }, 'Bearer realm="holdfast"'],
  ]) {
    const response = await ask("overview", unknown, { headers });
    assert.deepEqual([response.status, response.headers["www-authenticate"]], [401, challenge]);
  }
});

test("a list that exceeds the work of one turn has every row once", async () => {
  const ch = await channel("large");
  const expected = Array.from({ length: 1200 }, (_, i) => `q${1000 + i}`);
  await ch.assertExchange("keys", "direct");
  const channels = await Promise.all(Array.from({ length: 20 }, () => channel("large")));
  await Promise.all(expected.map((name, i) => channels[i % 20].assertQueue(name)));
  await Promise.all(expected.map((key, i) => channels[i % 20].bindQueue("q1000", "keys", key.padEnd(100, "."))));
  const { headers, json } = await ask("queues/large");
  assert.equal(headers["transfer-encoding"], "chunked");
  assert.deepEqual(names(json), expected);
  assert.deepEqual(names((await read("queues/large?page=3&page_size=500")).items), expected.slice(1000));
  const bindings = routes(await read("bindings/large"));
  assert.deepEqual([bindings.length, new Set(bindings).size], [2400, 2400]);
  const { queues, exchanges } = (await read("overview")).object_totals;
  assert.deepEqual([queues, exchanges], [1206, STANDARD.length + 10]);
  assert.deepEqual(names(await read("vhosts")), ["/", "bare", "large", "secret", "shop"]);
  await Promise.all(expected.map((key, i) => channels[i % 20].consume("q1000", () => {}, { consumerTag: key })));
  assert.deepEqual((await read("consumers/large")).map((c) => c.consumer_tag).sort(), expected);
});

test("a list of more hosts than one part has is complete and sorted", async () => {
  const expected = Array.from({ length: 300 }, (_, i) => `h${1000 + i}`);
  const exchanges = expected.map((vhost) => ({ name: "only", vhost, type: "fanout", durable: true }));
  writeFileSync(`${cluster.dir}/hosts.json`, JSON.stringify({ rabbit_version: "4.2.0", exchanges }));
  cluster.ctl(leader, "definitions", "apply", `${cluster.dir}/hosts.json`);
  assert.deepEqual(
    names(await read("vhosts")).filter((name) => name.startsWith("h")),
    expected,
  );
});

test("a queue at its length is a warning and no alarm", async () => {
  const ch = await channel("full");
  await ch.assertQueue("short", { arguments: { "x-max-length": 1, "x-overflow": "reject-publish" } });
  await publish(ch, "", "short", "a");
  await publish(ch, "", "short", "b").catch(() => {});
  const problem = await until(async () =>
    (await admin.ok("problem/list")).problems.find(({ queue }) => queue === "full~short"),
  );
  assert.deepEqual([problem.kind, problem.severity], ["publishes-rejected", "warn"]);
  assert.match(problem.text, /max-length=1/);
  assert.deepEqual(await read("health/checks/alarms"), { status: "ok" });
});

test("the health checks and the nodes report the loss of a node", async () => {
  const { port } = new URL(cluster.info.nodes[admin.nodeId - 1].amqp_login);
  const checks = ["alarms", "local-alarms", "virtual-hosts", "node-is-quorum-critical", "protocol-listener/amqp"];
  for (const check of [...checks, `port-listener/${port}`, "certificate-expiration/1/days"])
    assert.deepEqual(await read(`health/checks/${check}`, watcher), { status: "ok" });
  assert.deepEqual(await read("aliveness-test/shop", watcher), { status: "ok" });
  await fails("health/checks/port-listener/1", 503, /no listener/);
  await fails("health/checks/certificate-expiration/200/years", 503, /expires/);
  await until(async () => (await read("nodes")).every((node) => node.running && node.mem_used > 0));
  await cluster.command("kill", leader);
  await until(
    async () => (await read("nodes")).find(({ name }) => name === `holdfast@node${leader}`).running === false,
  );
  await until(async () => (await ask("health/checks/node-is-quorum-critical")).json.status === "failed");
});
