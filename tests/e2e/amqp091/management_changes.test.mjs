// Tests the changes that scripts make through RabbitMQ's management API. The requests go to a follower.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { closeAll, connect, failure, get, openChannel, publish } from "./support.mjs";

let cluster, admin, leader;
const channel = async (vhost, key = cluster.info.access_key) =>
  openChannel(await connect(cluster.info.nodes[leader - 1].amqp_login, { vhost, key }));

/** Sends a request such as "PUT queues/shop/jobs". */
async function ask(request, fields, api = admin, headers = {}) {
  const [method, path] = request.split(" ");
  const body = typeof fields === "string" ? fields : JSON.stringify(fields);
  // Node.js sends no length for the body of a DELETE.
  if (method === "DELETE" && body) headers = { "content-length": Buffer.byteLength(body), ...headers };
  const response = await api.fetch(method, `/api/${path}`, { headers, body });
  return { ...response, json: response.body.length > 0 && JSON.parse(response.body) };
}

/** Sends requests in order. Each row has the request, its body, the status and perhaps a pattern for the reason. */
async function expect(rows, api) {
  for (const [request, fields, expected, reason] of rows) {
    const { status, json } = await ask(request, fields, api);
    assert.equal(status, expected, `${request} ${JSON.stringify(fields)}: ${json.reason}`);
    if (reason) assert.match(json.reason, reason);
  }
}

const read = async (path) => (await ask(`GET ${path}`)).json;

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  admin = new Api(cluster, (leader % 3) + 1);
});

after(async () => {
  await closeAll();
  await cluster?.down();
});

test("a script publishes with the routing, properties and permissions of AMQP", async () => {
  const ch = await channel("post");
  await ch.assertQueue("jobs", { arguments: { "x-max-length": 2, "x-overflow": "reject-publish" } });
  await ch.assertExchange("events", "topic");
  await ch.assertExchange("inner", "fanout", { internal: true });
  await ch.bindQueue("jobs", "events", "mail.*");
  const path = (exchange) => `POST exchanges/post/${exchange}/publish`;
  const message = { routing_key: "mail.sent", payload: "hello", payload_encoding: "string", properties: {} };
  const routed = async (exchange, fields, api) => (await ask(path(exchange), { ...message, ...fields }, api)).json;

  const headers = { n: 1, list: ["a", true] };
  const properties = { content_type: "a/b", delivery_mode: "2", timestamp: 1800000000, headers, unknown: 1 };
  assert.deepEqual(await routed("events", { payload: "/w\r\nA=\n", payload_encoding: "base64", properties }), {
    routed: true,
  });
  const got = await get(ch, "jobs");
  assert.deepEqual([[...got.content], got.fields.exchange, got.fields.routingKey], [[255, 0], "events", "mail.sent"]);
  assert.partialDeepStrictEqual(got.properties, {
    contentType: "a/b",
    deliveryMode: 2,
    timestamp: 1800000000,
    headers,
  });
  for (const exchange of ["events", "amq.default", "amq.topic"])
    assert.deepEqual(await routed(exchange, { routing_key: "other" }), { routed: false });

  const direct = { ...message, routing_key: "jobs", properties: [] };
  const [publisher, other] = [
    await admin.withKey("poster", "post~jobs:publish"),
    await admin.withKey("non-publisher", "*:consume,manage"),
  ];
  await expect([[path("amq.default"), direct, 403, /publish permission/]], other);
  await expect(
    [
      [path("events"), message, 403, /publish permission/],
      [path("amq.default"), { ...direct, properties: { user_id: "anna" } }, 400, /user_id/],
      [path("amq.default"), { ...direct, properties: { user_id: "poster" } }, 200],
      [path("amq.default"), { ...direct, payload: "" }, 200],
      [path("amq.default"), direct, 400],
    ],
    publisher,
  );
  await expect([
    [path("missing"), message, 404],
    [path("inner"), message, 400, /internal/],
    [path("events"), { payload: "a" }, 400, /routing_key/],
    [path("events"), { routing_key: "a" }, 400, /payload/],
    [path("events"), { ...message, payload_encoding: "base64" }, 400, /base64/],
    [path("events"), { ...message, properties: { priority: 256 } }, 400, /priority/],
    [path("events"), { ...message, properties: { expiration: "soon" } }, 400, /expiration/],
    [path("events"), { ...message, properties: { headers: { BCC: ["a"] } } }, 400, /BCC/],
    [path("events"), { ...message, properties: { headers: { "x-opt-delivery-time": "a" } } }, 400, /delivery-time/],
  ]);
  assert.equal((await ch.checkQueue("jobs")).messageCount, 2);
});

test("a publish finds a host only if it was created or has an object", async () => {
  const message = { routing_key: "none", payload: "a" };
  const publishes = (host, ...result) =>
    ["amq.default", "amq.topic"].map((name) => [`POST exchanges/${host}/${name}/publish`, message, ...result]);
  await expect([
    ...publishes("%2F", 200),
    ...publishes("pos", 404, /vhost/),
    ["PUT vhosts/created", {}, 201],
    ["PUT queues/with-queue/a", { durable: true }, 201],
    ["PUT exchanges/with-exchange/a", { durable: true }, 201],
    ["PUT policies/with-policy/a", { pattern: "a", definition: { "max-length": 1 } }, 201],
    ...["created", "with-queue", "with-exchange", "with-policy"].flatMap((host) => publishes(host, 200)),
    ...publishes("with", 404, /vhost/),
  ]);
});

test("an application can declare again what a script has declared", async () => {
  const args = { "x-max-length": 2, "x-dead-letter-exchange": "failed", "x-single-active-consumer": true };
  await expect([
    ["PUT exchanges/shop/events", { type: "topic", durable: "true", arguments: { "alternate-exchange": "a" } }, 201],
    ["PUT queues/shop/mail%3Ahigh", { durable: true, arguments: args }, 201],
    ["PUT queues/shop/mail%3Ahigh", { durable: true, arguments: args }, 204],
    ["PUT queues/shop/mail%3Ahigh", { durable: true }, 400, /inequivalent arg 'x-max-length'.* 2$/],
    ["PUT queues/shop/plain", undefined, 201],
    ["PUT queues/shop/plain", { arguments: [], exclusive: true }, 204],
    ["PUT exchanges/shop/events", { type: "fanout" }, 400, /inequivalent arg 'type'/],
    ["POST bindings/shop/e/events/q/mail%3Ahigh", { routing_key: "mail.#" }, 201],
  ]);
  const ch = await channel("shop");
  await ch.assertExchange("events", "topic", { alternateExchange: "a" });
  await ch.assertQueue("mail:high", { arguments: args });
  await ch.assertQueue("plain", { durable: false });
  for (const body of "abc") await publish(ch, "events", "mail.sent", body);
  assert.equal(`${(await get(ch, "mail:high")).content}`, "b");
});

test("a script reads back what it has declared, also the arguments without effect", async () => {
  const ignored = { "x-queue-mode": "lazy", "x-own": { list: [1, "é", null], rate: 1.5, on: true } };
  const args = { ...ignored, "x-queue-type": "quorum", "x-dead-letter-strategy": "at-least-once" };
  const deep = JSON.parse("[".repeat(26) + "]".repeat(26));
  const host = { description: 'The "shop"', tags: ["eu", "live"], tracing: true, default_queue_type: "quorum" };
  await expect([
    ["PUT vhosts/back", { ...host, tags: "eu, live" }, 201],
    ["PUT queues/back/script", { durable: true, arguments: args }, 201],
    ["PUT exchanges/back/script", { arguments: { ...ignored, "x-message-ttl": 1 } }, 201],
    ["PUT queues/back/large", { arguments: { text: "x".repeat(40000) } }, 400, /at most 32768 bytes/],
    ["PUT queues/back/deep", { arguments: { deep } }, 400, /8 levels/],
    ["PUT vhosts/back", { tags: deep }, 400, /8 levels/],
    ["PUT vhosts/back", { description: "x".repeat(5000) }, 400, /at most 4096 bytes/],
  ]);
  const ch = await channel("back");
  await ch.assertQueue("client", { arguments: args });
  await ch.assertExchange("client", "direct", { arguments: { ...ignored, "x-message-ttl": 1 } });
  await ch.assertQueue("large", { arguments: { text: "x".repeat(40000) } });
  for (const name of ["script", "client"]) {
    assert.deepEqual((await read(`queues/back/${name}`)).arguments, args);
    assert.deepEqual((await read(`exchanges/back/${name}`)).arguments, { ...ignored, "x-message-ttl": 1 });
  }
  cluster.ctl(leader, "vhost", "set", "back");
  const { description, tags, tracing, default_queue_type, metadata } = await read("vhosts/back");
  assert.deepEqual({ description, tags, tracing, default_queue_type }, host);
  assert.equal(metadata.description, host.description);
  await expect([["PUT vhosts/back", {}, 204]]);
  assert.deepEqual((await read("vhosts/back")).tags, []);
  assert.deepEqual(await read("queues/back/missing/bindings"), []);
  assert.equal((await read(`nodes/holdfast@node${leader}`)).os_pid, `${cluster.pids()[leader - 1]}`);
});

test("a deletion with an empty host or an unmet condition keeps the messages", async () => {
  const ch = await channel("/");
  await ch.assertQueue("kept");
  await ch.assertQueue("kept-quorum", { arguments: { "x-queue-type": "quorum" } });
  for (const queue of ["kept", "kept-quorum"]) await publish(ch, "", queue, "order");
  await expect([
    ["DELETE queues//kept", undefined, 404, /empty vhost/],
    ["DELETE queues//kept/contents", undefined, 404, /empty vhost/],
    ["DELETE queues/%2F/kept", { "if-empty": true }, 400],
    ["DELETE queues/%2F/kept-quorum?if-unused=true", undefined, 400],
  ]);
  await get(ch, "kept-quorum", { noAck: false });
  await expect([["DELETE queues/%2F/kept-quorum?if-empty=true", undefined, 400]]);
  assert.equal(`${(await get(ch, "kept")).content}`, "order");
  await expect([["DELETE queues/%2F/kept", { "if-empty": true }, 204]]);
});

test("a binding is deleted by its location or its properties_key", async () => {
  const ch = await channel("keys");
  await ch.assertQueue("q");
  await ch.assertExchange("x", "topic");
  const path = "bindings/keys/e/amq.topic/q/q";
  const bindings = [{}, { routing_key: "a b/é~#" }, { routing_key: "k" }, { routing_key: "k", arguments: { n: 1 } }];
  const locations = [];
  for (const fields of [...bindings, { routing_key: "%".repeat(255) }])
    locations.push((await ask(`POST ${path}`, fields)).headers.location);
  assert.deepEqual(locations.slice(0, 3), ["q/~", "q/a%2Bb%252F%25C3%25A9%257E%2523", "q/k"]);
  for (const [i, location] of locations.entries()) {
    assert.equal((await read(path)).length, locations.length - i);
    await expect([204, 404].map((status) => [`DELETE bindings/keys/e/amq.topic/q/${location}`, undefined, status]));
  }
  // JSON cannot express the type of this argument.
  await ch.bindExchange("x", "amq.match", "", { n: { "!": "short", value: 1 } });
  const [{ properties_key: key }] = await read("bindings/keys/e/amq.match/e/x");
  await expect([[`DELETE bindings/keys/e/amq.match/e/x/${key}`, undefined, 204]]);
  assert.deepEqual(await read("exchanges/keys/x/bindings/destination"), []);
});

test("a purge spares unacknowledged messages, and a deletion obeys its conditions", async () => {
  const ch = await channel("old");
  await ch.assertExchange("x", "fanout");
  await ch.assertQueue("q");
  await ch.bindQueue("q", "x", "");
  for (const body of "ab") await publish(ch, "x", "", body);
  await get(ch, "q", { noAck: false });
  await expect([
    ["DELETE exchanges/old/x?if-unused=true", undefined, 400, /bindings/],
    ["DELETE queues/old/q?if-empty=true", undefined, 400, /has messages/],
    ["DELETE queues/old/q/contents", undefined, 204],
  ]);
  const { messages, messages_ready } = await read("queues/old/q");
  assert.deepEqual([messages, messages_ready], [1, 0]);
  await ch.consume("q", () => {});
  await expect([
    ["DELETE queues/old/q?if-unused=true", undefined, 400, /consumers/],
    ...["queues/old/q", "exchanges/old/x"].flatMap((path) => [204, 404].map((s) => [`DELETE ${path}`, undefined, s])),
    ["DELETE queues/old/q/contents", undefined, 404],
  ]);
});

test("an exclusive queue cannot be deleted, purged or bound", async () => {
  await (await channel("own")).assertQueue("mine", { exclusive: true });
  const requests = [
    "DELETE queues/own/mine",
    "DELETE queues/own/mine/contents",
    "POST bindings/own/e/amq.topic/q/mine",
  ];
  await expect(requests.map((request) => [request, undefined, 400, /exclusive/]));
});

test("a policy applies to existing and later queues until it is deleted", async () => {
  const ch = await channel("rules");
  await ch.assertQueue("jobs.old");
  for (const body of "abc") await publish(ch, "", "jobs.old", body);
  const policy = { pattern: "^jobs", definition: { "max-length": 2 }, priority: -1 };
  await expect([
    ["PUT policies/rules/--short", policy, 201],
    ["PUT policies/rules/--short", policy, 204],
    ["PUT operator-policies/rules/cap", { pattern: "", definition: { "message-ttl": 600000 } }, 201],
    ["PUT queues/rules/jobs.new", { durable: true }, 201],
    ["PUT policies/rules/bad", { ...policy, pattern: "(" }, 400],
    ["PUT policies/rules/bad", { ...policy, definition: { "federation-upstream-set": "all" } }, 400],
    ["PUT policies/rules/bad", { ...policy, priority: "1" }, 400, /number/],
    ["PUT policies/rules/bad", { pattern: "a" }, 400, /definition/],
    ["PUT policies/rules/bad%00name", policy, 400, /NUL/],
  ]);
  const stored = { vhost: "rules", name: "--short", "apply-to": "all", ...policy };
  assert.deepEqual([await read("policies/rules"), await read("policies/rules/--short")], [[stored], stored]);
  assert.equal((await read("operator-policies")).length, 1);
  assert.equal(`${(await get(ch, "jobs.old")).content}`, "b");
  for (const queue of await read("queues/rules"))
    assert.deepEqual(
      [queue.policy, queue.operator_policy, queue.effective_policy_definition, queue.arguments],
      ["--short", "cap", { "max-length": 2, "message-ttl": 600000 }, { "x-queue-type": "classic" }],
    );
  const outsider = await admin.withKey("outsider", "other~*:admin rules~jobs*:admin");
  assert.deepEqual((await ask("GET policies", undefined, outsider)).json, []);
  await expect(
    ["GET policies/rules", "GET policies/rules/--short", "DELETE policies/rules/--short"].map((r) => [
      r,
      undefined,
      403,
    ]),
    outsider,
  );
  await expect([204, 404].map((status) => ["DELETE policies/rules/--short", undefined, status]));
  assert.equal((await read("queues/rules/jobs.new")).policy, undefined);
});

test("a host has a default queue type, and is deleted only when it is empty", async () => {
  await expect([
    ["GET vhosts/typed", undefined, 404],
    ["PUT vhosts/typed", undefined, 201],
    ["PUT vhosts/typed", { default_queue_type: "quorum", description: "ignored" }, 204],
    ["PUT vhosts/typed", { default_queue_type: "stream" }, 400],
  ]);
  assert.equal((await read("vhosts")).find(({ name }) => name === "typed").default_queue_type, "quorum");
  await expect([["PUT queues/typed/q", { durable: true }, 201]]);
  const queue = await read("queues/typed/q");
  assert.deepEqual([queue.type, queue.arguments], ["quorum", { "x-queue-type": "quorum" }]);
  await expect([
    ["DELETE vhosts/typed", undefined, 400, /not empty/],
    ["DELETE queues/typed/q", undefined, 204],
    ...[204, 404].map((status) => ["DELETE vhosts/typed", undefined, status]),
  ]);
});

test("a key that may manage everything closes a connection of any node, and its messages return", async () => {
  const weak = [await admin.withKey("watcher", "*:monitor,inspect"), await admin.withKey("partial", "shop~*:manage")];
  const manager = await admin.withKey("manager", "*:manage");
  const spared = await channel("shop");
  await spared.assertQueue("closing");
  await publish(spared, "", "closing", "job");
  const pathOf = async (isWanted) => {
    const { name } = await until(async () => (await read("connections")).find(isWanted));
    return `DELETE connections/${encodeURIComponent(name)}`;
  };
  const closings = () =>
    printed("audit", "--json", "--socket", cluster.info.nodes[0].socket).match(/.*"connection\.close".*/g) ?? [];
  for (const [i, node] of cluster.info.nodes.entries()) {
    const options = { vhost: "shop", key: cluster.info.access_key, clientProperties: { connection_name: `c${i}` } };
    const connection = await connect(node.amqp_login, options);
    await get(await openChannel(connection), "closing", { noAck: false });
    const request = await pathOf(({ user_provided_name }) => user_provided_name === `c${i}`);
    for (const api of weak) await expect([[request, undefined, 403]], api);
    await expect([[request, undefined, 204]], manager);
    assert.match((await failure(connection)).message, /320.*An operator has closed/);
    await until(async () => (await ask(request)).status === 404);
    const { who, details } = JSON.parse(await until(() => closings()[i]));
    assert.deepEqual([who, details.node, closings().length], ["manager", node.id, i + 1]);
    assert.equal(request, `DELETE connections/${encodeURIComponent(details.address)}`);
  }
  assert.equal(String((await get(spared, "closing")).content), "job");

  const others = {
    "AMQP 1-0": await Connection.open(cluster.info.nodes[0].amqp),
    websocket: await cluster.publisher(),
  };
  for (const wanted of Object.keys(others)) {
    await expect([[await pathOf(({ protocol }) => protocol === wanted), undefined, 204]]);
    await until(async () => !(await read("connections")).some(({ protocol }) => protocol === wanted));
  }
  await others.websocket.closed;
  await expect(["x", "--node", "192.0.2.1%3A1%00"].map((name) => [`DELETE connections/${name}`, undefined, 404]));
});

test("invalid requests get a reason, and the parts that are left out name Holdfast's way", () =>
  expect([
    ["PUT queues/shop/new", "{", 400, /not valid JSON/],
    ["PUT queues/shop/new", "[]", 400, /JSON object/],
    ["PUT queues/shop/new", "{}\0", 400, /JSON/],
    ["PUT queues/shop/new", { durable: 1 }, 400, /'durable' must be/],
    ["PUT queues/shop/new", { arguments: { "x-max-length": "1" } }, 400, /invalid arg 'x-max-length'/],
    ["PUT queues/shop/new", { arguments: { "x-queue-type": "stream" } }, 400, /invalid arg 'x-queue-type'/],
    ["PUT queues/shop/new", { padding: "x".repeat(70000) }, 400, /65536/],
    ["PUT queues/shop/%FF", {}, 400, /UTF-8/],
    ["PUT queues/a~b/new", {}, 400, /a vhost must/],
    ["PUT queues/shop/amq.new", {}, 403, /amq\./],
    ["GET queues/shop/new", undefined, 404],
    ["PUT exchanges/shop/new", { type: "ring" }, 400, /invalid arg 'type'/],
    ["PUT exchanges/shop/amq.topic", { type: "topic", durable: true }, 204],
    ["PUT exchanges/shop/amq.topic", { type: "direct", durable: true }, 400, /inequivalent/],
    ["DELETE exchanges/shop/amq.topic", undefined, 403, /standard/],
    ["POST bindings/shop/e/amq.default/q/plain", {}, 403, /default exchange/],
    ["DELETE bindings/shop/e/amq.default/q/plain/plain", undefined, 403, /default exchange/],
    ["POST bindings/shop/e/missing/q/plain", {}, 404],
    ["POST bindings/shop/e/events/q/missing", {}, 404],
    ["POST bindings/shop/e/events/q/plain", { routing_key: "k".repeat(256) }, 400, /255/],
    ["GET users", undefined, 405, /holdfastctl key/],
    ["PUT users/anna", { password: "x" }, 405, /holdfastctl key/],
    ["PUT permissions/shop/anna", {}, 405, /holdfastctl key/],
    ["POST queues/shop/plain/get", {}, 405, /holdfastctl msg/],
    ["POST definitions", {}, 405, /definitions apply/],
    ["DELETE channels/x", undefined, 405, /holdfast-management/],
  ]));

test("a page on another site can change nothing", async () => {
  const form = { "user-agent": "Mozilla/5.0", "content-type": "text/plain" };
  const bind = "POST bindings/shop/e/events/q/plain";
  for (const headers of [{ origin: "https://evil.example" }, { origin: "null" }, { "sec-fetch-site": "same-site" }])
    for (const request of [bind, "PUT queues/shop/new", "DELETE queues/shop/plain"])
      assert.equal((await ask(request, undefined, admin, headers)).status, 403);
  assert.equal((await ask(bind, {}, admin, form)).status, 403);
  const preflight = await ask("OPTIONS queues/shop/plain", undefined, admin, { authorization: undefined });
  assert.deepEqual([preflight.status, preflight.headers["access-control-allow-origin"]], [405, undefined]);
  assert.deepEqual(await read("bindings/shop/e/events/q/plain"), []);
  assert.equal((await ask(bind, {}, admin, { ...form, "content-type": "application/json" })).status, 201);
});

// Each change has its request, its body, and the same step for an AMQP channel. An operator has declared "theirs", and
// the key has tried to declare "own".
const DEAD = { arguments: { "x-dead-letter-exchange": "theirs" } };
const CHANGES = [
  ["PUT queues/HOST/own", { durable: true }, (ch) => ch.assertQueue("own")],
  ["PUT queues/HOST/routed", { durable: true, ...DEAD }, (ch) => ch.assertQueue("routed", DEAD)],
  ["PUT exchanges/HOST/own", { durable: true }, (ch) => ch.assertExchange("own", "direct")],
  ["POST bindings/HOST/e/theirs/q/own", {}, (ch) => ch.bindQueue("own", "theirs", "")],
  ["POST bindings/HOST/e/theirs/q/theirs", {}, (ch) => ch.bindQueue("theirs", "theirs", "")],
  ["POST bindings/HOST/e/theirs/e/own", {}, (ch) => ch.bindExchange("own", "theirs", "")],
  ["DELETE bindings/HOST/e/theirs/q/theirs/k", undefined, (ch) => ch.unbindQueue("theirs", "theirs", "k")],
  ...["own", "theirs"].flatMap((name) => [
    [`DELETE queues/HOST/${name}/contents`, undefined, (ch) => ch.purgeQueue(name)],
    [`DELETE queues/HOST/${name}`, undefined, (ch) => ch.deleteQueue(name)],
    [`DELETE exchanges/HOST/${name}`, undefined, (ch) => ch.deleteExchange(name)],
  ]),
];

async function contentsOf(host) {
  return {
    queues: (await read(`queues/${host}`)).map((q) => [q.name, q.messages]),
    exchanges: (await read(`exchanges/${host}`)).map((x) => x.name),
    bindings: (await read(`bindings/${host}`)).map((b) => [b.source, b.destination, b.routing_key]),
  };
}

for (const permissions of ["monitor", "publish", "consume", "publish,consume"])
  test(`a key with ${permissions} changes exactly what it can change over AMQP`, async () => {
    const name = permissions.replace(",", "-");
    const [http, amqp] = [`${name}-http`, `${name}-amqp`];
    const api = await admin.withKey(name, `${http}~*:${permissions} ${amqp}~*:${permissions}`);
    for (const ch of [await channel(http), await channel(amqp)]) {
      await ch.assertExchange("theirs", "direct");
      await ch.assertQueue("theirs");
      await ch.bindQueue("theirs", "theirs", "k");
      await publish(ch, "theirs", "k", "a");
    }
    for (const [request, fields, step] of CHANGES) {
      const { status } = await ask(request.replace("HOST", http), fields, api);
      const error = await channel(amqp, api.key)
        .then(step)
        .then(
          () => null,
          (e) => e,
        );
      assert.ok(status >= 400 || !error, `${request}: ${status}, but ${error}`);
      assert.ok(status !== 403 || error || permissions === "monitor", `${request} is denied only in the API`);
    }
    assert.deepEqual(await contentsOf(http), await contentsOf(amqp));
    assert.deepEqual((await contentsOf(http)).queues.at(-1), ["theirs", 1]);
    const policy = { pattern: ".*", definition: { "max-length": 0 } };
    const paths = ["queues/shop/intruder", `policies/${http}/p`, `operator-policies/${http}/p`, `vhosts/${http}`];
    await expect(
      paths.map((path) => [`PUT ${path}`, policy, 403]),
      api,
    );
  });

test("a change counts against the key's quotas, and has its name in the audit log", async () => {
  const api = await admin.withKey("small", "small~*:consume");
  cluster.ctl(leader, "key", "set", "small", "max-queues=1");
  await expect(
    [
      ["PUT queues/small/a", { durable: true }, 201],
      ["PUT queues/small/b", { durable: true }, 429, /max-queues/],
      ["DELETE queues/small/a", undefined, 204],
    ],
    api,
  );
  const watcher = await admin.withKey("auditor", "small~*:monitor");
  const { events } = await watcher.ok("admin/events", { request: { cmd: "audit" } });
  assert.deepEqual(
    events.filter(({ name }) => name === "small~a").map(({ action, who }) => [action, who]),
    ["queue.create", "queue.delete"].map((action) => [action, "small"]),
  );
});
