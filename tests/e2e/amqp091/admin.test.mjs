// Tests how definitions files and the admin commands treat declared queues, exchanges and bindings.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { createConnection } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, afterEach, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, IS_PAGED, program, root, until } from "../lib/harness.mjs";
import { readLog } from "../lib/monitoring.mjs";
import { closeAll, connect, consume, get, openChannel, publish } from "./support.mjs";

let cluster, initial;
const channel = async (vhost) =>
  openChannel(await connect(cluster.info.nodes[0].amqp_login, { vhost, key: cluster.info.access_key }));
const ctl = (...args) => cluster.ctl(1, ...args);

function write(name, text) {
  writeFileSync(join(cluster.dir, name), text);
  return join(cluster.dir, name);
}

function run(...args) {
  const target = args.includes("--url") ? [] : ["--socket", cluster.info.nodes[0].socket];
  return spawnSync(program("ctl", "holdfastctl"), [...args, ...target], { encoding: "utf8", maxBuffer: 1 << 26 });
}

function ok(...args) {
  const { status, stdout, stderr } = run(...args);
  assert.equal(status, 0, stderr + stdout);
  return stdout;
}

const file = (content) => write("file.json", JSON.stringify(content));
const exported = () => JSON.parse(ok("definitions", "export"));

function apply(content, ...args) {
  const out = ok("definitions", "apply", file(content), ...args);
  ok("definitions", "diff", file(content), ...args);
  return out;
}

function refused(content, pattern, ...args) {
  const { stderr } = run("definitions", "apply", file(content), ...args);
  assert.match(stderr, pattern);
  assert.match(stderr, /nothing was changed/);
}

function using(name, allow) {
  const key = write(name, ok("key", "create", name, "--allow", allow, "--json"));
  return ["--url", cluster.info.nodes[0].admin, "--ca", cluster.info.ca, "--key-file", key];
}

const valuesOf = (queue) =>
  Object.fromEntries(ctl("queue", "show", queue).policy_values.map(({ argument, value }) => [argument, value]));

const declared = (name, more) => ({ [name]: { declaration: { name, ...more } } });

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  initial = exported();
});

afterEach(async () => {
  await closeAll();
  apply(initial, "--prune");
});

after(() => cluster?.down());

test("an export restores declarations, settings and bindings exactly", async () => {
  const [shop, other] = [await channel("shop"), await channel("/")];
  const typed = { "x-match": "any", small: 1, raw: Buffer.from([255]) };
  async function declare() {
    await shop.assertExchange("Order:Paid", "topic", { alternateExchange: "lost\0" });
    await shop.assertExchange("lost\0", "headers", { internal: true, durable: false });
    await shop.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "direct" } });
    await shop.assertQueue("a@b", { messageTtl: 2 ** 37, deadLetterExchange: "", deadLetterRoutingKey: "c.fifo" });
    await shop.assertQueue("c.fifo", { arguments: { "x-single-active-consumer": true, "x-delivery-limit": -1 } });
    await shop.bindQueue("a@b", "Order:Paid", "eu.#");
    await shop.bindQueue("a@b", "amq.direct", "\0");
    await shop.bindQueue("c.fifo", "lost\0", "", typed);
    await shop.bindQueue("c.fifo", "lost\0", "", { region: "eu", n: 100000, list: [true, null, 0.5] });
    await shop.bindExchange("Order:Paid", "later", "eu.de");
    await other.assertExchange("home", "topic");
    await other.bindQueue("demo", "home", "us");
  }
  await declare();
  ctl("queue", "set", "shop~c.fifo", "max-length=7");
  const first = exported();
  assert.deepEqual(first.queues["shop~c.fifo"].settings, { "max-length": 7 });
  assert.deepEqual([first.bindings.length, first.subscriptions], [6, {}]);
  assert.ok(first.bindings.some((binding) => binding.arguments?.region === "eu"));
  assert.equal(apply(first, "--prune"), "no changes\n");

  apply(initial, "--prune");
  ctl("topic", "delete", "shop~amq.direct", "--yes");
  assert.deepEqual(exported(), initial);
  apply(first);
  assert.deepEqual(exported(), first);
  for (const key of ["eu.de", "eu.fr"]) await publish(shop, "later", key, "a");
  await publish(shop, "Order:Paid", "asia", "b", { headers: { small: 1 } });
  for (const queue of ["a@b", "c.fifo"]) assert.equal((await shop.purgeQueue(queue)).messageCount, 1);
  await declare();
  assert.deepEqual(exported(), first);
  await assert.rejects((await channel("shop")).assertQueue("a@b"), { code: 406 });

  await shop.bindQueue("a@b", "Order:Paid", "extra");
  assert.equal(apply(first), "no changes\n");
  assert.match(apply(first, "--prune"), /^delete binding .* "extra"\n1 change applied/);
  apply({ queues: { "shop~c.fifo": {} } });
  assert.deepEqual(exported().queues["shop~c.fifo"], { declaration: first.queues["shop~c.fifo"].declaration });
});

test("the bindings of one pair may exceed a page and a request", async () => {
  const ch = await channel();
  await ch.assertExchange("x", "fanout");
  for (let i = 0; i < 8; i++) await ch.bindQueue("demo", "x", `${i}`, { large: "\x01".repeat(60000) });
  const first = exported();
  assert.equal(first.bindings.length, 8);
  await ch.deleteExchange("x");
  apply(first);
  assert.deepEqual(exported(), first);

  // A client removes an earlier row, and then the last row, before the next page is read.
  async function page(...args) {
    const socket = createConnection(cluster.info.nodes[0].socket);
    socket.write(`${JSON.stringify({ argv: ["definitions", "page", "bindings", ...args] })}\n`);
    const [line] = await once(createInterface({ input: socket }), "line");
    socket.destroy();
    return JSON.parse(line).json;
  }
  const { rows, next } = await page();
  for (const removed of [0, rows.length - 1]) {
    await ch.unbindQueue("demo", "x", `${removed}`, { large: "\x01".repeat(60000) });
    assert.equal((await page("--after", next)).rows[0].definition.routing_key, `${removed ? 1 : rows.length}`);
  }
});

test("a list of bindings continues within an exchange, also after a deleted destination", async () => {
  const ch = await channel("/");
  const all = ["pg1 a 1", "pg1 a 2", "pg1 b 1", "pg1 c 1", "pg2 a 1"];
  for (const [source, queue, key] of all.map((row) => row.split(" ")).reverse()) {
    await ch.assertExchange(source, "direct");
    await ch.assertQueue(queue);
    await ch.bindQueue(queue, source, key);
  }
  const listed = [];
  for (let after = []; after !== null;) {
    const { bindings, next } = ctl("binding", "list", "--prefix=pg", "--count=1", ...after);
    listed.push(...bindings.map((b) => `${b.source} ${b.destination} ${b.routing_key}`));
    if (bindings[0]?.destination === "b") await ch.deleteQueue("b");
    after = next === undefined ? null : ["--after", next];
  }
  assert.deepEqual(listed, all);
});

test("an export can be applied after a restore under another name", async () => {
  await (await channel("shop")).assertQueue("q", { deadLetterExchange: "x" });
  const backup = join(cluster.dir, "q.backup");
  ok("backup", backup, "--queue", "shop~q");
  for (const name of ["shop~copy", "copy"]) ok("queue", "restore", "shop~q", backup, "--as", name);
  const all = exported();
  assert.equal(apply(all), "no changes\n");
  assert.deepEqual(all.queues["shop~copy"].declaration, { vhost: "shop", name: "copy", durable: true, arguments: {} });
});

test("a wrong declaration or binding changes nothing", () => {
  const topics = declared("x", { type: "headers" });
  const queues = declared("q", { arguments: { "x-dead-letter-exchange": "x" } });
  const bound = (more) => ({ topics, bindings: [{ source: "x", destination: "demo", ...more }] });
  refused({ queues: declared("a b") }, /must be called 'a_b-[0-9a-f]{32}'/);
  refused({ queues: declared("q", { arguments: { "x-message-ttl": "1" } }) }, /x-message-ttl must be an integer/);
  refused({ queues: declared("q", { arguments: { "x-ttl": 1 } }) }, /unknown argument 'x-ttl'/);
  refused({ queues: declared("q", { exclusive: true }) }, /unknown member 'exclusive'/);
  refused({ queues: declared("demo") }, /exists without a declaration/);
  refused({ topics: declared("amq.topic", { type: "fanout", durable: true }) }, /is reserved/);
  refused({ topics: { x: { ...topics.x, settings: { "archive-max-bytes": "1GiB" } } } }, /exchange/);
  refused({ topics: { x: { ...topics.x, settings: { "archive-days": 3 } } } }, /no archive/);
  refused({ topics, subscriptions: { x: { demo: {} } } }, /use the section "bindings"/);
  refused(bound({ arguments: { "x-match": "most" } }), /file.json:1: bindings.x -> demo: .*x-match/);
  refused(bound({ destination: "none" }), /there is no queue 'none'/);
  refused(bound({ destination: "a\nb" }), /x -> a\\u000ab: /);
  apply({ topics, queues });
  refused({ queues: declared("q") }, /x-dead-letter-exchange differs/);
  refused({ queues }, /needs 'topics\/x', which --prune would delete/, "--prune");
});

test("a file needs the permissions of a client, and says what happens to the routes of a key", async () => {
  const queues = declared("t-q", { arguments: { "x-dead-letter-exchange": "x" } });
  const bindings = [{ source: "x", destination: "t-q" }];
  apply({ topics: declared("x", { type: "fanout" }) });
  const tenant = using("tenant", "t-*:admin,consume x:manage");
  refused({ queues }, /needs consume on this object, and publish/, ...tenant);
  refused({ queues: declared("t-q"), bindings }, /needs consume on the source/, ...tenant);
  ctl("key", "set", "tenant", "--allow", "t-*:admin,consume x:manage,publish,consume");
  apply({ queues, bindings }, ...tenant);
  const keys = { tenant: { allow: "t-*:admin,consume x:manage,publish" } };
  refused({ keys }, /--unbind.*--keep-routes.*subscription topics\/x -> t-q/);
  assert.match(run("definitions", "apply", file({ keys }), "--unbind", "--keep-routes").stderr, /exclude each other/);
  assert.match(run("definitions", "diff", file({ keys }), "--unbind").stderr, /removed: the subscription topics\/x/);
  assert.equal(ctl("queue", "show", "t-q").binding_count, 1);
  apply({ keys }, "--unbind");
  assert.deepEqual(ctl("subscription", "list", "--queue", "t-q").subscriptions, []);
  apply({ keys: { tenant: { allow: "t-*:admin" } } }, "--keep-routes");
  assert.match(ok("key", "delete", "tenant", "--yes"), /kept: the dead-letter exchange t-q -> topics\/x/);
});

test("a file from RabbitMQ adds what is supported, and lists the rest", async () => {
  const rabbit = JSON.parse(readFileSync(join(root, "tests/fuzz/corpus/definitions/rabbitmq")));
  rabbit.queues.push({ name: "a\nb", vhost: "a b" });
  rabbit.exchanges.push({ name: "hash", vhost: "/", type: "x-consistent-hash" });
  refused(rabbit, /--prune would delete the access keys/, "--prune");
  refused(rabbit, /skip exchange 'hash'.*\(affects messages\).*6 skips would change .*--skip-unsupported/s);
  const { changes, skipped } = JSON.parse(apply(rabbit, "--json", "--skip-unsupported"));
  assert.equal(changes.filter(({ kind }) => kind !== "vhost").length, 6);
  assert.deepEqual(skipped.map(({ kind, name }) => `${kind} ${name.split(" in vhost")[0]}`).sort(), [
    "arguments of queue 'a b'",
    "binding 'Shop.Contracts:OrderPaid' -> 'lost' with key 'k'",
    "binding 'amq.topic' -> 's' with key 'a.#'",
    "binding 'lost' -> 'q' with key ''",
    "exchange 'hash'",
    "global parameter 'cluster_tags'",
    "queue 'a\nb'",
    "queue 's'",
    "user 'guest'",
  ]);
  const shop = await channel("shop");
  await shop.assertQueue("a b", { messageTtl: 5000, deadLetterExchange: "", deadLetterRoutingKey: "q" });
  ctl("queue", "set", "shop~q", "message-ttl-ms=unlimited");
  await publish(shop, "amq.topic", "a.b", "a");
  assert.equal((await shop.purgeQueue("q")).messageCount, 1);
  ctl("queue", "set", "shop~q", "max-length=7");
  assert.match(apply(rabbit, "--skip-unsupported"), /^(skip .*\n){9}no changes\n$/);
  rabbit.queues.push({ name: "q", vhost: "/shop" });
  refused(rabbit, /duplicate name 'shop~q': .* are the same vhost/);
});

test("imported policies take effect, match plain declarations, and survive an export", async () => {
  const entry = (name, more) => ({ vhost: "shop", name, durable: true, ...more });
  const policy = (pattern, definition) => entry(pattern, { pattern, definition });
  const own = { "x-max-length": 5, "x-queue-type": "quorum" };
  const rabbit = {
    queues: [entry("work", { arguments: own }), entry("failed")],
    exchanges: [
      entry("in", { type: "direct" }),
      entry("rest", { type: "fanout" }),
      entry("amq.rabbitmq.log", { type: "topic" }),
    ],
    bindings: [{ vhost: "shop", source: "rest", destination: "failed" }],
    policies: [
      policy("^w", { "dead-letter-exchange": "rest", "max-length": 1, "delivery-limit": 0, "consumer-timeout": 60000 }),
      policy("^in$", { "alternate-exchange": "rest", "ha-mode": "all" }),
    ],
    users: [{ name: "guest" }],
  };
  async function check() {
    const ch = await channel("shop");
    await ch.assertQueue("work", { arguments: own });
    await ch.assertExchange("in", "direct");
    await publish(ch, "in", "", "unroutable");
    for (const body of ["dropped", "exhausted"]) await publish(ch, "", "work", body);
    ch.reject(await ch.get("work"), true);
    const failed = await (await consume(ch, "failed", { noAck: true })).take(3);
    assert.deepEqual(failed.map(({ content }) => String(content)).sort(), ["dropped", "exhausted", "unroutable"]);
    await assert.rejects(ch.assertQueue("work", { maxLength: 1 }), /received '1' but current is '5'/);
    await closeAll();
  }
  assert.match(apply(rabbit), /^create policy \^w of shop$/m);
  await check();
  assert.match(apply(rabbit), /no changes\n$/);
  assert.match(ok("queue", "show", "shop~work"), /^ {2}x-max-length '1' comes from the policy$/m);
  const first = exported();
  assert.equal(first.queues["shop~work"].settings, undefined);
  assert.equal(apply(first), "no changes\n");
  apply(initial, "--prune");
  apply(first);
  assert.deepEqual(exported(), first);
  await check();

  first.queues["shop~work"].settings = { "max-length": 3 };
  first.policies.shop["^w"].definition["max-length"] = 2;
  apply(first);
  assert.equal(ctl("queue", "show", "shop~work").settings["max-length"], 3);

  const backup = join(cluster.dir, "work.backup");
  ok("backup", backup, "--queue", "shop~work");
  ok("queue", "restore", "shop~work", backup, "--as", "shop~copy");
  await (await channel("shop")).assertQueue("copy");
  ok("policy", "set", "all", ".*", '{"max-length":0}', "--vhost=shop");
  assert.match(ok("queue", "show", "shop~copy"), /^no policy applies, because this is a restored copy$/m);

  ok("queue", "delete", "shop~work", "--yes");
  for (const name of ["all", "^w"]) ok("policy", "delete", name, "--vhost=shop");
  ok("queue", "restore", "shop~work", backup);
  assert.match(ctl("queue", "show", "shop~work").on_failure, /goes to the exchange shop~rest/);
  ok("policy", "set", "new", "work", '{"max-length":4}', "--vhost=shop");
  assert.deepEqual(valuesOf("shop~work"), { "x-max-length": "4" });
});

test("an import gives its policies to declared objects, and a second one changes them", async () => {
  const entry = (name, more) => ({ vhost: "shop", name, durable: true, ...more });
  const own = { "x-max-length": 5 };
  const file = (definition) => ({
    vhosts: [{ name: "shop", default_queue_type: "quorum" }],
    queues: [entry("work", { arguments: own })],
    exchanges: [entry("in", { type: "direct" })],
    policies: definition ? [entry("p", { pattern: "^(work|in)$", definition })] : [],
  });
  const ch = await channel("shop");
  async function declare() {
    await ch.assertQueue("work", { arguments: own });
    await ch.assertExchange("in", "direct");
  }
  const shown = () => exported().queues["shop~work"];
  await declare();
  await ch.assertExchange("rest", "fanout");
  await ch.assertQueue("failed");
  await ch.bindQueue("failed", "rest", "");
  const failed = await consume(ch, "failed", { noAck: true });
  const nextFailed = async () => String((await failed.take(1))[0].content);
  for (const body of ["dead", "dropped", "rejected"]) await publish(ch, "", "work", body);
  ctl("queue", "set", "shop~work", "on-reject=dead");
  ch.reject(await ch.get("work"), false);
  await ch.checkQueue("work");

  const routes = { "dead-letter-exchange": "rest", "alternate-exchange": "rest" };
  const first = file({ ...routes, "max-length": 1, "consumer-timeout": 60000 });
  assert.match(apply(first), /declaration.type: classic -> quorum/);
  await declare();
  assert.deepEqual([await nextFailed(), await nextFailed()].sort(), ["dead", "dropped"]);
  ch.reject(await ch.get("work"), true);
  const again = await ch.get("work");
  assert.equal(again.properties.headers["x-delivery-count"], 1);
  ch.reject(again, false);
  assert.equal(await nextFailed(), "rejected");
  await publish(ch, "in", "", "unroutable");
  assert.equal(await nextFailed(), "unroutable");
  assert.equal(valuesOf("shop~work")["x-consumer-timeout"], "60000");

  ctl("queue", "set", "shop~work", "max-length=2");
  assert.match(apply(first), /no changes\n$/);
  assert.match(apply(file(null)), /^no changes\n$/);
  assert.equal(shown().settings["max-length"], 2);
  apply(file({ "message-ttl": 9000, "alternate-exchange": "other" }));
  await declare();
  assert.deepEqual(valuesOf("shop~work"), { "x-message-ttl": "9000" });
  assert.deepEqual(Object.keys(shown().settings), ["on-reject"]);
  apply(file({ "max-length": 9 }));
  assert.deepEqual(valuesOf("shop~work"), {});

  ctl("queue", "set", "shop~work", "dead-letter-queue=shop~failed");
  apply(first);
  assert.match(
    ctl("queue", "show", "shop~work").policy_note,
    /'p' is skipped, because a queue with a dead-letter-queue/,
  );
  ok("definitions", "apply", write("expires.json", JSON.stringify(file({ expires: 1 }))));
  await until(() => !ok("queue", "list").includes("shop~work"));
});

test("pruning two stacked policies warns about an empty queue that loses its route", async () => {
  await (await channel("shop")).assertQueue("work");
  const without = exported();
  for (const name of ["first", "second"])
    ok("policy", "set", name, "^work", '{"dead-letter-exchange":"failed"}', "--vhost=shop");
  const stacked = exported();
  const warnings = (content) => run("definitions", "diff", file(content), "--prune").stderr;
  assert.match(
    warnings({ ...stacked, policies: without.policies ?? {} }),
    /in shop~work, .* may remove the dead-letter route/,
  );
  for (const policy of Object.values(stacked.policies.shop)) policy.definition["consumer-timeout"] = 60000;
  assert.doesNotMatch(warnings(stacked), /shop~work/);
});

test("an export from RabbitMQ without a default type changes only the description of a host", () => {
  ok("vhost", "set", "shop", "--default-queue-type=quorum", '--details={"description":"old"}');
  apply({ rabbit_version: "3.12.0", vhosts: [{ name: "shop", metadata: { description: "new" } }] });
  assert.deepEqual(exported().vhosts.shop, { default_queue_type: "quorum", details: { description: "new" } });
});

test("an import creates its bindings before a policy dead-letters the messages of an existing queue", async () => {
  const ch = await channel();
  await ch.assertExchange("dlx", "fanout");
  for (const name of ["work", "audit"]) await ch.assertQueue(name);
  await ch.bindQueue("audit", "dlx", "");
  for (const body of ["old", "new"]) await publish(ch, "", "work", body);
  apply({
    queues: ["work", "failed"].map((name) => ({ vhost: "/", name, durable: true })),
    bindings: [{ source: "dlx", destination: "failed", destination_type: "queue", routing_key: "" }],
    policies: [{ name: "p", pattern: "^work$", definition: { "dead-letter-exchange": "dlx", "max-length": 1 } }],
  });
  await until(async () => (await ch.checkQueue("audit")).messageCount === 1);
  for (const name of ["failed", "audit", "work"]) assert.equal((await ch.purgeQueue(name)).messageCount, 1, name);
});

test("an import makes a queue or exchange durable unless the file or an existing object says otherwise", async () => {
  const ch = await channel("shop");
  await ch.assertQueue("existing", { durable: false });
  const entry = (name, more) => ({ vhost: "shop", name, arguments: [], ...more });
  apply({
    vhosts: [{ name: "strict", metadata: { default_queue_type: "quorum" } }],
    queues: [entry("orders"), entry("brief", { durable: false }), entry("existing"), { vhost: "strict", name: "paid" }],
    exchanges: [entry("events", { type: "fanout" })],
    bindings: [{ vhost: "shop", source: "events", destination: "orders", routing_key: "", arguments: [] }],
  });
  await ch.assertExchange("events", "fanout", { durable: true });
  await publish(ch, "events", "", "order");
  assert.equal((await ch.assertQueue("orders", { durable: true })).messageCount, 1);
  for (const name of ["brief", "existing"]) await ch.assertQueue(name, { durable: false });
  assert.equal(ctl("queue", "show", "strict~paid").settings["max-priority"], "quorum");
  refused({ queues: [entry("listed", { arguments: ["x"] })] }, /"arguments" must be an object/);
  await ch.purgeQueue("orders");
});

test("a file with only policies and users is one from RabbitMQ, and an invalid policy is a skip", async () => {
  const policies = [
    { name: "p", pattern: "", definition: { "max-length": 1 } },
    { name: "bad", pattern: "(", definition: { expires: 1 } },
  ];
  const file = { policies, users: [{ name: "ann" }] };
  refused(file, /skip policy 'bad' in vhost '\/': the pattern is not .*\(affects messages\)/);
  assert.match(apply(file, "--skip-unsupported"), /skip user 'ann'/);
  await (await channel()).assertQueue("later");
  assert.deepEqual(valuesOf("later"), { "x-max-length": "1" });
});

test("a policy that may delete messages warns, is audited and logged, and spares other queues", async () => {
  const ch = await channel();
  await ch.assertQueue("declared");
  ok("queue", "create", "plain");
  for (const queue of ["declared", "plain"]) for (const body of "ab") await publish(ch, "", queue, body);
  const set = ["policy", "set", "short", ".*", '{"max-length":1}', "--priority=-2"];
  assert.match(
    ctl(...set, "--dry-run").warning,
    /^in declared, .* may remove pending messages \(the trash keeps .*\)$/,
  );
  assert.deepEqual(ctl("policy", "list").policies, []);
  assert.match(ok(...set), /is created\nwarning: in declared/);
  assert.match(ok("policy", "list"), /^\/ +short +\.\* +all +-2 /m);
  await until(() => lengthOf("declared") === 1);
  assert.equal(lengthOf("plain"), 2);
  assert.match(ok("audit", "declared"), /policy\.apply name=declared by=user .*policy=short .*max-length=1 .*warning=/);
  await until(() =>
    readLog(cluster.info.nodes[0]).some((l) => l.event === "policy.may_delete" && l.queue === "declared"),
  );
  ok("policy", "delete", "short");
  assert.equal((await new Api(cluster, 1).ok("queue/show", { name: "declared" })).user_policy, undefined);
  await publish(ch, "", "declared", "c");
  for (const queue of ["declared", "plain"]) assert.equal((await ch.purgeQueue(queue)).messageCount, 2);
});

test("policy set refuses what it cannot do, and needs permissions on the whole host", () => {
  const [admin, narrow] = [using("shop-admin", "shop~*:admin"), using("some", "shop~a*:admin topics/shop~*:admin")];
  const set = (definition, ...more) => run("policy", "set", "p", "^a", JSON.stringify(definition), ...more);
  for (const [definition, pattern, ...more] of [
    [{ "federation-upstream": "u" }, /'federation-upstream' is not supported/],
    [{ overflow: "reject-publish-dlx" }, /'overflow' must be/],
    [{ "max-length": "1" }, /'max-length' must be an integer/],
    [{}, /at least one key/],
    [{ "ha-params": Array(64).fill(0) }, /and 64 values/],
    [{ expires: 1 }, /integer of 32 bits/, "--priority=x"],
    [{ expires: 1 }, /admin permission on '~\*'/, ...admin],
    [{ expires: 1 }, /admin permission on '\*'/, "--vhost=shop", "--operator", ...admin],
    [{ expires: 1 }, /admin permission on 'shop~\*'/, "--vhost=shop", ...narrow],
    [{ "dead-letter-exchange": "x" }, /consume permission on 'shop~\*'/, "--vhost=shop", ...admin],
  ])
    assert.match(set(definition, ...more).stderr, pattern);
  assert.match(
    set({ expires: 1, "ha-mode": "all" }, "--vhost=shop", ...admin).stdout,
    /note: Holdfast ignores ha-mode/,
  );
  ok("vhost", "set", "shop", ...admin);
  for (const words of [
    ["policy", "delete", "p", "--vhost=shop"],
    ["vhost", "set", "shop"],
    ["vhost", "delete", "shop"],
  ])
    assert.match(run(...words, ...narrow).stderr, /requires the admin permission/);
  assert.match(ok("policy", "list", ...narrow), /^no policies/);
  assert.match(ok("policy", "list", ...admin), /^shop +p /m);
});

test("the default exchange of a policy needs no permission, and leads only to declared queues of its host", async () => {
  ok("policy", "set", "back", "^mine$", '{"dead-letter-exchange":""}');
  ok("queue", "create", "plain");
  await (await channel("shop")).assertQueue("orders");
  await (await channel()).assertQueue("work");
  const key = ctl("key", "create", "app", "--allow", "mine*:publish,consume");
  const ch = await openChannel(await connect(cluster.info.nodes[0].amqp_login, { key }));
  await ch.assertExchange("mine", "fanout");
  await ch.assertQueue("mine");
  await ch.bindQueue("mine", "mine", "");
  for (const [name, options] of [["plain"], ["shop~orders"], ["work", { CC: ["plain", "shop~orders"] }]]) {
    await publish(ch, "mine", name, "m", options);
    ch.reject(await get(ch, "mine", { noAck: false }), false);
  }
  await until(() => lengthOf("work") === 1);
  assert.deepEqual(["plain", "shop~orders"].map(lengthOf), [0, 0]);
  ok("key", "delete", "app", "--unbind", "--yes");
  assert.equal(ctl("queue", "show", "mine").user_policy, "back");
  assert.match(ok("policy", "delete", "back"), /is deleted\nwarning: in mine, the dead-letter exchange is removed/);
  assert.equal(ctl("queue", "show", "mine").dead_letter, 2);
  for (const name of ["mine", "work"]) ok("queue", "delete", name, "--yes");
});

test("a key for one host creates nothing in another, whose policies would give it routes", async () => {
  const open = async (key, vhost) => openChannel(await connect(cluster.info.nodes[0].amqp_login, { key, vhost }));
  for (const host of ["/", "bank"]) ok("policy", "set", "all", ".*", '{"dead-letter-exchange":""}', `--vhost=${host}`);
  const tenant = ctl("key", "create", "tenant", "--allow", "shop~*:publish,consume *:monitor");
  const both = ctl("key", "create", "both", "--allow", "shop~*:publish,consume bank~*:consume");
  const mixed = ctl("key", "create", "mixed", "--allow", "orders.*:publish,consume shop.b:consume");
  for (const [key, vhost, name] of [
    [tenant, "/", "shop.a"],
    [both, "/", "shop~a"],
    [tenant, "/", ""],
    [tenant, "bank", ""],
  ])
    await assert.rejects(async () => (await open(key, vhost)).assertQueue(name, { exclusive: !name }), /403/);
  await assert.rejects((await open(tenant, "/")).assertExchange("shop~x", "fanout"), { code: 403 });
  for (const name of ["a", ""]) await (await open(tenant, "shop")).assertQueue(name, { exclusive: !name });
  for (const name of ["orders.new", "shop.b"]) {
    await (await open(mixed, "/")).assertQueue(name);
    assert.equal(ctl("queue", "show", name).user_policy, "all");
  }
});

const rule = (pattern, priority, definition) => ({ pattern, priority, definition });
const own = (policies) => ({ ...exported(), policies: { "/": policies } });
const [forwards, harmless] = [{ "dead-letter-exchange": "x" }, { "max-length": 9 }];
for (const [what, stored, wanted, ...options] of [
  [
    "a policy uncovers a changed one",
    { a: rule("work", 1, harmless), b: rule("work", 0, harmless) },
    () => own({ a: rule("other", 1, harmless), b: rule("work", 0, { "max-length": 1 }) }),
  ],
  ["two policies are pruned", { a: rule("work", 1, forwards), b: rule("work", 0, forwards) }, () => own({}), "--prune"],
  [
    "a pruned policy uncovers a changed one",
    { a: rule("work", 1, harmless) },
    () => own({ b: rule("work", 0, { "max-length": 1 }) }),
    "--prune",
  ],
  [
    "a new type makes a new policy match",
    {},
    () => ({
      rabbit_version: "4.2.0",
      queues: [{ vhost: "/", name: "work", durable: true, arguments: { "x-queue-type": "quorum" } }],
      policies: [{ vhost: "/", name: "a", "apply-to": "quorum_queues", ...rule("work", 0, { "message-ttl": 1 }) }],
    }),
  ],
])
  test(`definitions warn about a queue with messages if ${what}`, async () => {
    const ch = await channel();
    await ch.assertQueue("work");
    if (what.includes("type")) ok("queue", "set", "work", "max-deliveries=21", "on-exhausted=discard");
    apply(own(stored));
    const warnings = () => run("definitions", "diff", file(wanted()), ...options).stderr;
    assert.equal(/\bwork\b/.test(warnings()), stored.a?.definition === forwards);
    for (const body of "ab") await publish(ch, "", "work", body);
    const text = warnings();
    await ch.purgeQueue("work");
    assert.match(text, /policies\.[ab]: in work, /);
  });

test("a host's default type applies to new durable queues without a type, and survives an export", async () => {
  const ch = await channel("shop");
  const typeOf = (name) => (ctl("queue", "show", `shop~${name}`).settings["max-deliveries"] === 21 ? "q" : "c");
  await ch.assertQueue("early");
  ok("vhost", "set", "shop", "--default-queue-type=quorum");
  ok("vhost", "set", "shop");
  for (const name of ["early", "late", "late"]) await ch.assertQueue(name);
  await ch.assertQueue("stated", { arguments: { "x-queue-type": "classic" } });
  await ch.assertQueue("transient", { durable: false });
  await ch.assertQueue("late", { arguments: { "x-queue-type": "quorum" } });
  const first = exported();
  for (let round = 0; round < 2; round++) {
    assert.equal(["early", "late", "stated", "transient"].map(typeOf).join(""), "cqcc");
    apply(initial, "--prune");
    apply(first);
  }
  assert.deepEqual(exported(), first);
});

test("a declaration matches an operator's queue only if the queue has its values", async () => {
  ctl("queue", "create", "q", "message-ttl-ms=5000", "max-deliveries=3", "delete-unused-secs=7200");
  ctl("topic", "create", "t");
  const before = exported();
  const declare = async (args) => (await channel()).assertQueue("q", { arguments: args });
  await declare({ "x-queue-type": "quorum", "x-custom": 1 });
  await declare({ "x-message-ttl": 5000, "x-delivery-limit": 2, "x-expires": 7200000 });
  await declare({ "x-expires": 7199500 });
  for (const [name, value, text] of [
    ["x-message-ttl", 1, "message-ttl-ms=5000, but needs message-ttl-ms=1"],
    ["x-max-length", 1, "max-length=unlimited, but needs max-length=1"],
    ["x-overflow", "drop-head", "on-overflow=reject-publish, but needs on-overflow=drop-head"],
    ["x-delivery-limit", 3, "max-deliveries=3, but needs max-deliveries=4"],
    ["x-expires", 1500, "delete-unused-secs=7200, but needs delete-unused-secs=2"],
    ["x-consumer-timeout", 60000, "ack-timeout-secs=0, but needs ack-timeout-secs=60"],
    ["x-single-active-consumer", true, "needs dispatch=single-active"],
    ["x-dead-letter-exchange", "", "only a declaration or definitions can give it this argument"],
  ])
    await assert.rejects(declare({ [name]: value }), new RegExp(`406.*'${name}'.*${text}"`));
  await (await channel()).assertExchange("t", "topic");
  await assert.rejects((await channel()).assertExchange("t", "topic", { alternateExchange: "x" }), { code: 406 });
  assert.deepEqual(exported(), before);
});

test("the node logs how a declaration differs from an operator's queue", async () => {
  const long = "n".repeat(115);
  const declare = async (name, args) => (await channel("shop")).assertQueue(name, { arguments: args });
  ctl("queue", "create", "shop~limited", "max-deliveries=5");
  for (const name of ["plain", "op", long]) ctl("queue", "create", `shop~${name}`);
  await declare("plain", {});
  for (const name of ["limited", "op", "op"]) await declare(name, { "x-queue-type": "quorum" });
  await assert.rejects(declare(long, { "x-max-length-bytes": 1e9 }), /needs max-length-bytes=1000000000"/);
  const lines = () =>
    readLog(cluster.info.nodes[0]).filter((l) => l.event === "declaration.differs" && l.queue.startsWith("shop~"));
  await until(() => lines().length >= 2);
  assert.deepEqual(
    lines().map(({ queue, reason }) => [queue, reason]),
    [
      ["shop~op", "ignored x-queue-type=quorum: it has max-deliveries=auto, but needs max-deliveries=21"],
      [
        `shop~${long}`,
        "rejected x-max-length-bytes: it has max-length-bytes=unlimited, but needs max-length-bytes=1000000000",
      ],
    ],
  );
});

test("queue show lists the arguments without effect", async () => {
  const ch = await channel();
  await ch.assertQueue("q", { arguments: { "x-queue-mode": "lazy", "a b\n": 1, ["x".repeat(255)]: 1 }, maxLength: 1 });
  await ch.assertQueue("q", { maxLength: 1 });
  for (const priority of [1, 2]) await consume(ch, "q", { priority });
  const shown = () => new Api(cluster, 1).ok("queue/show", { name: "q" });
  assert.deepEqual((await shown()).ignored_arguments, ["x-queue-mode", "a?b?", "..."]);
  assert.match(ok("queue", "show", "q"), /^ignored arguments of consumers: x-priority$/m);
  await ch.close();
  await until(async () => (await shown()).ignored_consumer_arguments === undefined);
});

test("an unknown argument is logged and listed when a declaration first brings it", async () => {
  const ch = await channel("odd");
  ok("queue", "declare", "odd~operated");
  await ch.assertQueue("known", { maxLength: 1 });
  for (const name of ["x-a", "x-a", "x-b", "x-a", "x-b"]) await ch.assertQueue("q", { arguments: { [name]: 1 } });
  await ch.assertQueue("operated", { arguments: { "x-c": 1 } });
  await ch.assertExchange("x", "direct", { alternateExchange: "other", arguments: { "x-d": 1 } });
  assert.deepEqual(ctl("queue", "show", "odd~q").ignored_arguments, ["x-a", "x-b"]);
  assert.deepEqual(ctl("queue", "show", "odd~operated").ignored_arguments, ["x-c"]);
  assert.match(ok("exchange", "show", "x", "--vhost", "odd"), /^ignored arguments of declarations: x-d$/m);
  const logged = () =>
    readLog(cluster.info.nodes[0])
      .filter((line) => line.event === "declaration.ignored" && line.queue.includes("odd~"))
      .map((line) => `${line.queue} ${line.reason.split(": ")[1]}`);
  await until(() => logged().length >= 4);
  assert.deepEqual(logged(), ["odd~q x-a", "odd~q x-b", "odd~operated x-c", "topics/odd~x x-d"]);
  apply(exported());
});

test("an imported queue matches its clients, whatever the default queue type was", async () => {
  const typed = (type) => ({ arguments: type ? { "x-queue-type": type } : {} });
  const ch = await channel();
  await ch.assertQueue("early");
  apply({ queues: ["early", "q"].map((name) => ({ name, vhost: "/", durable: true, ...typed("quorum") })) });
  const first = exported();
  await ch.deleteQueue("q");
  apply(first);
  for (const type of [null, "quorum", "classic"]) await ch.assertQueue("q", typed(type));
  assert.match(ok("queue", "show", "q"), /^the type quorum comes from an import .*either type or none$/m);
  await assert.rejects(ch.assertQueue("q", { maxLength: 1 }), { code: 406 });
  for (const type of [null, "quorum"]) await (await channel()).assertQueue("early", typed(type));
});

test("the export of a single host is imported into that host", () => {
  const queues = [{ name: "q", zone: 1 }];
  const bindings = [{ source: "x", destination: "q" }];
  const exchanges = [{ name: "x", type: "direct" }];
  const out = apply({ original_vhost_name: "shop", metadata: { tags: [] }, queues, exchanges, bindings });
  assert.match(out, /create binding shop~x -> shop~q ""\n3 changes applied/);
});

test("the commands show and accept original names, which cannot control the terminal", async () => {
  const [queue, shown] = ["a@b\v\x1b[2J", "a@b\\u000b\\u001b[2J"];
  const shop = await channel("shop");
  await shop.assertExchange("A:B", "direct");
  await shop.assertQueue(queue, { deadLetterExchange: "A:B" });
  await shop.bindQueue(queue, "A:B", "red\n", { n: 1 });
  await shop.prefetch(5);
  await consume(shop, queue, { consumerTag: "worker", exclusive: true });
  await publish(shop, "A:B", "blue", "a");
  function prints(args, ...parts) {
    const text = ok(...args).replace(/ +/g, " ");
    for (const part of parts) assert.ok(text.includes(part), `${part} is not in ${text}`);
  }
  const [name, keys] = [`shop~${queue}`, `'red\\u000a' {"n":1}`];
  prints(["queue", "list"], shown);
  prints(["queue", "show", name], `'${shown}' in vhost 'shop', durable`, '"x-dead-letter-exchange":"A:B"', keys);
  prints(["topic", "list"], "A:B", "direct 1");
  prints(["topic", "show", "shop~A:B"], "type 'direct'", "unroutable 1", `('${shown}'), routing keys ${keys}`);
  prints(["subscription", "list", "--topic=shop~A:B"], "A:B", shown, keys);
  prints(["consumer", "list", name], "amqp091", "1 worker exclusive");
  await until(() => / shop +1 /.test(ok("client", "list")));
  ok("msg", "list", "--queue", name);

  const api = new Api(cluster, 1); // It checks each reply against the OpenAPI document.
  const { queue: stored, sessions } = await api.ok("queue/inspect", { name });
  assert.equal(sessions[0].capacity, 5);
  assert.equal((await api.ok("queue/show", { name: stored })).original_name, queue);
  for (const verb of ["show", "inspect"])
    assert.equal((await api.ok(`topic/${verb}`, { name: "shop~A:B" })).unroutable, 1);
  for (const noun of ["topic", "subscription"]) await api.ok(`${noun}/list`);
  assert.ok(!run("queue", "show", name, ...using("other", "other:admin")).stderr.includes(stored));
  ok("queue", "delete", name, "--yes", ...using("owner", `${stored}:admin`));
});

test("exchange create and binding create make what a client's declarations make", async () => {
  const shop = await channel("shop");
  const inShop = (...args) => ok(...args, "--vhost", "shop");
  const match = { "x-match": "any", size: 1 };
  await shop.assertQueue("a@b");
  const create = ["exchange", "create", "A:B", "--type=topic", '--arguments={"alternate-exchange":"rest"}'];
  assert.equal(inShop(...create), "exchange 'A:B' is created in vhost 'shop'\n");
  assert.match(inShop(...create), /already exists/);
  inShop("exchange", "create", "rest", "--type=headers", "--internal", "--transient");
  await shop.assertExchange("A:B", "topic", { alternateExchange: "rest" });
  await shop.assertExchange("rest", "headers", { internal: true, durable: false });
  assert.match(inShop("binding", "create", "A:B", "a@b", "--routing-key=eu.#"), /routing key 'eu.#' is created/);
  assert.match(inShop("binding", "create", "A:B", "a@b", "--routing-key=eu.#"), /already exists/);
  inShop("binding", "create", "rest", "a@b", "--arguments", JSON.stringify(match));
  inShop("binding", "create", "amq.fanout", "A:B", "--to-exchange");
  await publish(shop, "amq.fanout", "eu.de", "m");
  await publish(shop, "A:B", "us", "m", { headers: { size: 1 } });
  await publish(shop, "A:B", "us", "m");
  assert.equal((await shop.purgeQueue("a@b")).messageCount, 2);

  ok("topic", "declare", "ordinary");
  assert.match(ok("exchange", "list"), /^shop +A:B +topic +1 /m);
  assert.doesNotMatch(ok("exchange", "list"), /ordinary/);
  assert.match(ok("binding", "list"), /^shop +A:B +a@b +queue +eu\.# /m);
  assert.doesNotMatch(ok("queue", "list"), /^topics\/shop\./m);
  const shown = inShop("exchange", "show", "A:B");
  assert.match(shown, /^exchange .*^binding to queue .*routing keys 'eu\.#'/ms);
  assert.doesNotMatch(shown.split("\n\n")[0], /subscription|archive|lag/);

  inShop("binding", "delete", "A:B", "a@b", "--routing-key=eu.#", "--yes");
  inShop("binding", "delete", "rest", "a@b", "--arguments", JSON.stringify(match), "--yes");
  assert.match(inShop("exchange", "delete", "A:B", "--yes"), /^exchange .* is deleted/);
  assert.deepEqual(ctl("binding", "list", "--prefix=shop~").bindings, []);
});

test("a binding is listed in its virtual host, also if an operator has created one of its ends", async () => {
  const shop = await channel("shop");
  await shop.assertExchange("events", "topic");
  await shop.assertQueue("a@b");
  ok("queue", "declare", "shop~orders");
  ok("topic", "declare", "shop~news");
  ok("binding", "create", "events", "orders", "--vhost=shop");
  ok("binding", "create", "news", "a@b", "--vhost=shop");
  assert.match(ok("binding", "list", "--prefix=shop~"), /^shop +events +orders .*\nshop +news +a@b /m);
  assert.equal(apply(exported(), "--prune"), "no changes\n");
});

test("exchange create and binding create reject what AMQP rejects", async () => {
  const shop = await channel("shop");
  await shop.assertExchange("x", "headers");
  await shop.assertQueue("q");
  await shop.assertQueue("private", { exclusive: true });
  const [writer, monitor] = [using("writer", "shop~*:publish"), using("monitor", "shop~*:monitor,manage")];
  for (const [line, pattern, key = []] of [
    ["exchange create y --type=random", /type must be direct/],
    ["exchange create y --type=x-delayed-message", /x-delayed-type must be/],
    ['exchange create y --arguments={"x":1}', /only the members/],
    ["exchange create y --arguments=[", /must be a JSON object/],
    ["exchange create amq.y", /must not start with "amq\."/],
    ["exchange create amq.topic", /standard exchange/],
    ["exchange create x", /another value of type/],
    ["exchange create y", /requires the publish permission/, monitor],
    ['exchange create y --arguments={"alternate-exchange":"x"}', /alternate exchange requires/, writer],
    ["exchange show y", /no exchange 'y' in vhost 'shop'/],
    ["exchange delete x --yes", /requires the admin permission/, monitor],
    ["binding create y q", /no exchange 'y'/],
    ["binding create x r", /no queue 'r'/],
    ["binding create x private", /exclusive to another connection/],
    ['binding create x q --arguments={"x-match":"most"}', /Invalid binding/],
    ["binding create x q", /requires the consume permission/, writer],
    ["binding create x q", /requires the consume permission/, monitor],
    ["binding delete x q --yes", /there is no binding/],
  ])
    assert.match(run(...line.split(" "), "--vhost=shop", ...key).stderr, pattern, line);
  assert.match(run("exchange", "create", "y", "--vhost=a~b").stderr, /invalid --vhost/);

  const app = using("app", "shop~*:publish,consume");
  ok("exchange", "create", "y", "--vhost=shop", ...app);
  ok("binding", "create", "y", "q", "--vhost=shop", ...app);
  assert.match(run("exchange", "create", "y", "--vhost=zoo", ...app).stderr, /permission/);
  assert.equal(ctl("subscription", "show", "shop~q").creator, "app");
  assert.deepEqual(JSON.parse(ok("binding", "list", "--json", ...using("zoo", "zoo.*:admin"))).bindings, []);
});

test("queue list, top and status fold temporary queues, and status shows delayed and retrying messages", async () => {
  const ch = await channel("/");
  await ch.assertQueue("fold-exclusive", { exclusive: true });
  await ch.assertQueue("fold-brief", { expires: 3600000, exclusive: true });
  await ch.assertQueue("lasting", { expires: 3600001 });
  await publish(ch, "", "fold-brief", "m");
  for (const text of [ok("queue", "list"), ok("queue", "list", "--prefix=fold"), ok("top", "--count=1")]) {
    assert.doesNotMatch(text, /fold-/);
    assert.match(text, /^and 2 temporary queues with 1 message:/m);
  }
  assert.match(ok("queue", "list"), /^lasting /m);
  assert.match(ok("queue", "list", "--show-temporary"), /^fold-brief /m);
  assert.equal(ctl("queue", "list", "--prefix=fold").queues.filter((row) => row.temporary).length, 2);
  await until(() => /, 2 of them temporary/.test(ok("status")));
  assert.doesNotMatch(ok("status"), /fold-|retrying/i);

  ok("queue", "create", "again", "retry-delay-secs=600");
  for (const body of ["a", "b"]) await publish(ch, "", "again", body);
  for (let i = 0; i < 2; i++) ch.reject(await until(() => ch.get("again")), true);
  await new Api(cluster, 1).administer("again", { cmd: "addmsg", body: "later", delay: 600 });
  await until(() => /in flight +retrying +delayed +dead .*^again +0 +0 +2 +1 +0 /ims.test(ok("status")));
  await ch.deleteQueue("again");
});

test("topic set rejects archive settings for an exchange", async () => {
  await (await channel("/")).assertExchange("plain", "direct");
  for (const setting of ["archive-days=3", "archive-max-bytes=1GiB"])
    assert.match(run("topic", "set", "plain", setting).stderr, /no archive/);
});

test("topic list shows the unroutable messages of built-in exchanges to those who may see them", async () => {
  const [fresh, other] = [await channel("fresh"), await channel("zoo")];
  for (const exchange of ["", "", "amq.topic"]) await publish(other, exchange, "none", "m");
  await publish(fresh, "amq.direct", "none", "m");
  const own = "fresh~amq.direct: unroutable 1 before any binding\n";
  assert.equal(ok("topic", "list", ...using("fresh", "fresh~*:monitor")), `there are no topics\n${own}`);
  assert.equal(ok("topic", "list", "--prefix=fresh~"), own);
  await other.assertExchange("x", "direct");
  assert.match(
    ok("topic", "list"),
    /^zoo~x .*\namq.default: unroutable 2 in all vhosts\nzoo~amq.topic: unroutable 1 /m,
  );
});

test("a change of credentials interrupts nothing, and --unbind removes only the routes of the old key", async () => {
  const channels = {};
  for (const name of ["leaver", "heir"]) {
    const key = JSON.parse(ok("key", "create", name, "--allow", "*:publish,consume", "--json"));
    const ch = (channels[name] = await openChannel(await connect(cluster.info.nodes[0].amqp_login, { key })));
    await ch.assertExchange("events", "direct", { alternateExchange: "rest" });
    await ch.assertQueue("kept", { deadLetterExchange: "events" });
    await ch.bindQueue("kept", "events", "k");
  }
  const { leaver } = channels;
  await leaver.assertQueue("gone", { deadLetterExchange: "events" });
  await leaver.bindQueue("gone", "events", "k");
  await closeAll();
  const ch = await channel("/");
  assert.equal(ctl("key", "delete", "leaver", "--yes").routes_kept, 2);
  await publish(ch, "events", "k", "m");
  const { dependents } = ctl("key", "delete", "leaver", "--yes", "--unbind");
  assert.deepEqual(
    dependents.map((d) => Object.values(d).join(" ")),
    ["subscription topics/events gone removed", "dead-letter exchange gone topics/events removed"],
  );
  assert.equal(run("key", "delete", "leaver", "--yes", "--unbind").status, 4);
  assert.match(ok("audit"), /subscription\.delete/);
  await publish(ch, "events", "k", "m");
  assert.deepEqual([ctl("queue", "show", "kept").messages, ctl("queue", "show", "gone").messages], [2, 1]);
  assert.match(run("subscription", "pause", "kept").stderr, /is an exchange.*queue pause/);
  for (const name of ["kept", "gone"]) await ch.purgeQueue(name);
});

test("a redrive into a time to live needs --yes, and its messages keep their place", async () => {
  const ch = await channel("/");
  await ch.assertQueue("brief");
  ok("queue", "declare", "brief-dead");
  ok("queue", "set", "brief", "dead-letter-queue=brief-dead");
  await publish(ch, "", "brief", "old", { priority: 0 });
  ch.reject(await until(() => ch.get("brief")), false);
  await until(() => ctl("queue", "show", "brief-dead").messages === 1);
  ok("queue", "set", "brief", "message-ttl-ms=3600000");
  for (const command of ["dlq redrive brief --all", "dlq redrive brief --count 1", "msg move brief-dead --to brief"]) {
    const { status, stderr } = run(...command.split(" "));
    assert.deepEqual([status, /time to live.*--yes/.test(stderr)], [7, true], command);
  }
  assert.match(ctl("dlq", "redrive", "brief", "--all", "--dry-run").warning, /time to live/);
  assert.equal(ctl("dlq", "redrive", "brief", "--all", "--yes").redriven, 1);
  await publish(ch, "", "brief", "new", { priority: 0 });
  assert.equal(String((await ch.get("brief", { noAck: true })).content), "old");
  for (const name of ["brief", "brief-dead"]) ok("queue", "delete", name, "--yes");
});

test("a dead-letter-queue takes effect in a declared queue, and queue show says so", async () => {
  const ch = await channel("/");
  const onFailure = (name) => ctl("queue", "show", name).on_failure;
  await ch.assertQueue("work");
  await ch.assertQueue("failed");
  assert.equal(onFailure("work"), "There is no delivery limit. After a rejection, a message is removed.");
  ok("queue", "set", "work", "dead-letter-queue=failed", "max-deliveries=2");
  await ch.assertQueue("work");
  assert.deepEqual(exported().queues.work.settings, { "max-deliveries": 2, "dead-letter-queue": "failed" });
  apply(exported());
  assert.match(
    ok("queue", "show", "work"),
    /^After 2 deliveries, or a rejection, a message goes to the queue failed\.$/m,
  );
  for (const body of ["rejected", "exhausted"]) await publish(ch, "", "work", body);
  for (const requeue of [false, true, true]) ch.reject(await until(() => ch.get("work")), requeue);
  await until(async () => (await ch.checkQueue("failed")).messageCount === 2);
  await ch.purgeQueue("failed");
  ok("queue", "set", "work", "on-reject=discard");
  assert.equal(
    onFailure("work"),
    "After 2 deliveries, a message goes to the queue failed. After a rejection, it is removed.",
  );

  const { both } = declared("both", { arguments: { "x-dead-letter-exchange": "x" } });
  refused(
    { queues: { both: { ...both, settings: { "dead-letter-queue": "failed" } } } },
    /cannot have a dead-letter-queue/,
  );
  apply({ queues: { both } });
  assert.match(onFailure("both"), /a rejection, a message goes to the exchange x\. An expired or dropped message goes/);
});

test("queue show explains only AMQP 0-9-1 for an undeclared queue with forwarded dead letters", async () => {
  const ch = await channel("/");
  const onFailure = () => ctl("queue", "show", "parked").on_failure;
  ok("queue", "create", "parked");
  assert.match(onFailure(), /WebSocket/);
  await ch.assertQueue("parking", { deadLetterExchange: "", deadLetterRoutingKey: "parked" });
  await publish(ch, "", "parking", "rejected");
  ch.reject(await until(() => ch.get("parking")), false);
  await until(() => ctl("queue", "show", "parked").messages === 1);
  assert.match(onFailure(), /^There is no delivery limit\./);
  for (const name of ["parking", "parked"]) ok("queue", "delete", name, "--yes");
});

test("queue show gives the stored name of a dead-letter destination, and says if it is missing", async () => {
  const shop = await channel("shop");
  const onFailure = (name) => ctl("queue", "show", `shop~${name}`).on_failure;
  await shop.assertQueue("a", { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
  await shop.assertQueue("b", { deadLetterExchange: "dlx" });
  await shop.assertQueue("c", { deadLetterExchange: "amq.direct" });
  assert.match(onFailure("a"), /goes to the queue shop~failed\. The queue shop~failed does not exist\.$/);
  assert.match(onFailure("b"), /goes to the exchange shop~dlx\. The exchange shop~dlx does not exist\.$/);
  await shop.assertQueue("failed");
  await shop.assertExchange("dlx", "direct");
  for (const name of "abc") assert.doesNotMatch(onFailure(name), /does not exist/);
});

const lengthOf = (queue) => ctl("queue", "show", queue).messages;

/** Declares queues that are bound to the exchange "jobs" by their names, and dead-letter to the queue "dead". */
async function declareOrigins(vhost, ...names) {
  const ch = await channel(vhost);
  await ch.assertExchange("jobs", "topic");
  await ch.assertExchange("dlx", "direct");
  await ch.assertQueue("dead");
  await ch.bindQueue("dead", "dlx", "failed");
  for (const name of names) {
    await ch.assertQueue(name, { deadLetterExchange: "dlx", deadLetterRoutingKey: "failed" });
    await ch.bindQueue(name, "jobs", `${name}.#`);
  }
  return ch;
}

/** Publishes and rejects a message, and waits until the queue "dead" has it. */
async function fail(ch, queue, body, options) {
  const { messageCount } = await ch.checkQueue("dead");
  await publish(ch, "jobs", `${queue}.run`, body, options);
  ch.reject(await get(ch, queue, { noAck: false }), false);
  await until(async () => (await ch.checkQueue("dead")).messageCount > messageCount);
}

/** Returns true if a report's count is right. Reports do not read the disk, so the count can be marked as a minimum. */
const isCountOf = (expected, count, exact) => (exact ? count === expected : IS_PAGED && count <= expected);

const addressOf = ({ content, fields }) => `${content} ${fields.exchange} ${fields.routingKey}`;

test("forwarded dead letters are grouped, and return to their origin alone with their original address", async () => {
  const ch = await declareOrigins("/", "w", "v", "gone");
  for (const body of "abcde") await fail(ch, "w", body);
  for (const queue of ["v", "gone"]) await fail(ch, queue, queue);
  await ch.deleteQueue("gone");
  await ch.assertQueue("audit");
  await ch.bindQueue("audit", "jobs", "#");

  const holders = ctl("queue", "show", "w").dead_letters_in;
  assert.deepEqual(
    holders.map(({ queue, count, exact }) => [queue, isCountOf(5, count, exact)]),
    [["dead", true]],
  );
  assert.match(ok("dlq", "groups", "dead"), /5 +nack +w\n(?=.*1 +nack +v\n)(?=.*1 +nack +gone \(no such queue\))/s);
  assert.deepEqual(
    ctl("dlq", "groups", "w").top.map((group) => group.filter),
    ["origin=w,reason=nack"],
  );
  assert.match(run("dlq", "list", "dead").stderr, /'msg search dead' lists them/);
  // This problem is only detected from a message in memory.
  if (!IS_PAGED) await until(() => (assert.match(run("problems").stdout, /dlq groups --queue dead/), true));
  assert.equal(ctl("dlq", "redrive", "dead", "--all", "--dry-run").redriven, 6);
  assert.match(ok("dlq", "redrive", "dead", "--all", "--dry-run"), /remaining: 1 dead \(their origin.*msg move --to/);
  assert.equal(ctl("dlq", "redrive", "w", "--all", "--dry-run").remaining, undefined);
  assert.equal(ctl("dlq", "redrive", "dead", "--all", "--filter", "reason=attempts").redriven, 0);
  assert.equal(run("dlq", "purge", "dead", "--filter", "origin=w", "--yes").status, 2);

  const { messages } = ctl("msg", "search", "dead", "--filter", "origin=w,reason=nack");
  const withKey = using("operator", "*:manage");
  assert.match(run("dlq", "get", "w", messages[4].id).stderr, /'msg get' on the queue that 'queue show w' names/);
  assert.match(ok("msg", "get", "dead", messages[4].id), /\ne\n?$/);
  ok("dlq", "redrive", messages[4].id, "--queue", "w", ...withKey);
  assert.match(ok("dlq", "redrive", "w", "--count", "2", ...withKey), /2 of 2 .* redriven to w/);
  for (const body of "eab") assert.equal(addressOf(await get(ch, "w")), `${body} jobs w.run`);
  assert.match(ok("dlq", "redrive", "dead", "--all"), /3 of 3 .*remaining: 1 dead \(their origin is gone.*--to/);
  assert.doesNotMatch(ok("queue", "show", "w"), /redrives 0/);
  assert.deepEqual(["w", "v", "dead", "audit"].map(lengthOf), [2, 1, 1, 0]);
  assert.equal(run("dlq", "redrive", "dead", "--all").status, 1);

  ch.reject(await get(ch, "v", { noAck: false }), false);
  await until(() => lengthOf("dead") === 2);
  assert.match(run("msg", "move", "dead").stderr, /--queue dead --to QUEUE.*dlq redrive dead --all/);
  ok("msg", "move", "dead", "--to", "v");
  assert.equal(addressOf(await get(ch, "v")), "gone dlx failed");
  const again = await get(ch, "v");
  assert.equal(addressOf(again), "v jobs v.run");
  assert.deepEqual(
    [again.properties.headers["x-death"][0].count, again.properties.headers["x-last-death-exchange"]],
    [2, "jobs"],
  );
  await ch.purgeQueue("w");
});

test("a forged x-death, another virtual host or a narrow key returns no message to a foreign queue", async () => {
  const [home, other] = [await declareOrigins("home", "w", "victim"), await declareOrigins("other", "w")];
  const forged = {
    headers: {
      "x-death": [{ queue: "victim", reason: "rejected", exchange: "secret", "routing-keys": ["k"], count: 1 }],
    },
  };
  await publish(home, "dlx", "failed", "direct", forged);
  assert.match(ok("dlq", "redrive", "home~dead", "--all"), /0 of 0 .*x-death that a publisher wrote is ignored/);
  await fail(home, "w", "rejected", forged);
  await fail(other, "w", "foreign");
  ok("msg", "move", "other~dead", "--to", "home~dead");

  const redriveWith = (name, allow, ...words) => run("dlq", "redrive", ...words, ...using(name, allow));
  assert.match(redriveWith("reader", "home~dead:manage", "home~dead", "--all").stderr, /0 of 0 .*remaining: 2 dead/);
  assert.match(redriveWith("owner", "home~w:manage", "home~w", "--all").stderr, /needs the same permission/);
  assert.match(redriveWith("host", "home~*:manage", "home~dead", "--all").stdout, /1 of 1 .*remaining: 1 dead/);
  assert.equal(addressOf(await get(home, "w")), "rejected jobs w.run");
  const named = ["home~dead", "--all", "--filter", "origin=other~w"];
  assert.notEqual(redriveWith("guest", "home~*:manage", ...named).status, 0);
  ok("dlq", "redrive", "home~dead", "--all", "--filter", "origin=other~w");
  assert.deepEqual(["home~w", "home~victim", "other~w", "home~dead"].map(lengthOf), [0, 0, 1, 1]);
  await Promise.all([home.purgeQueue("dead"), other.purgeQueue("w")]);
});

test("--vhost applies to the origin in a filter", async () => {
  const ch = await declareOrigins("home", "w");
  await fail(ch, "w", "rejected");
  const found = (filter) => ctl("msg", "search", "dead", "--vhost", "home", "--filter", filter).messages.length;
  const filters = ["origin=w", "origin=home~w", "origin=*", "reason=nack,origin=w,match=rejected", "origin=w,match=no"];
  assert.deepEqual(filters.map(found), [1, 1, 1, 1, 0]);
  assert.equal(ctl("dlq", "redrive", "dead", "--vhost", "home", "--all", "--filter", "origin=w").redriven, 1);
  assert.equal(addressOf(await get(ch, "w")), "rejected jobs w.run");
});

test("a redrive does not choose among several destinations, even if all but one are empty", async () => {
  const ch = await declareOrigins("/", "w");
  await ch.purgeQueue("dead");
  await ch.assertQueue("copies");
  await ch.bindQueue("copies", "dlx", "failed");
  await fail(ch, "w", "a");
  await ch.purgeQueue("copies");
  for (const words of [
    ["redrive", "w", "--all"],
    ["redrive", "w", "--count", "1", "--dry-run"],
    ["groups", "w"],
  ]) {
    const { stderr } = run("dlq", ...words);
    for (const holder of ["dead", "copies"])
      assert.match(stderr, RegExp(`'dlq redrive ${holder} --all --filter origin=w'`));
  }
  const { stderr } = run("dlq", "redrive", "w", "--all", ...using("narrow", "w:manage"));
  assert.match(stderr, /origin: 'dlq redrive QUEUE --all --filter origin=w'/);
  assert.equal(ctl("queue", "show", "w").dead_letters_in, undefined);
  assert.match(run("dlq", "redrive", "dead", "--all").stderr, /0 of 0 .*remaining: 1 dead .*origin=ORIGIN/);
  assert.equal(ctl("dlq", "redrive", "dead", "--all", "--filter", "origin=w").redriven, 1);
  await ch.deleteQueue("copies");
  await ch.purgeQueue("w");
});

test("an expired message is no dead letter, and returns only if the operator names its holder and origin", async () => {
  const ch = await declareOrigins("/");
  await ch.assertQueue("timed", { deadLetterExchange: "dlx", deadLetterRoutingKey: "failed" });
  await ch.bindQueue("timed", "jobs", "timed.#");
  await publish(ch, "jobs", "timed.run", "expired", { expiration: "1" });
  await until(() => lengthOf("dead") === 1);
  assert.equal((await new Api(cluster, 1).ok("queue/inspect", { name: "dead" })).forwarded, undefined);
  assert.equal(ctl("queue", "show", "timed").dead_letters_in[0].count, 0);
  for (const queue of ["timed", "dead"]) {
    assert.equal(ctl("dlq", "groups", queue).total, 0);
    assert.match(ok("dlq", "redrive", queue, "--all"), /0 of 0 .*'msg search dead --filter origin=\*'.*due work/);
    assert.match(run("dlq", "redrive", queue, "--all", "--filter", "reason=expired").stderr, /'dlq redrive dead /);
    await fail(ch, "timed", "rejected");
    assert.equal(ctl("dlq", "redrive", queue, "--all").redriven, 1);
    assert.equal(addressOf(await get(ch, "timed")), "rejected jobs timed.run");
  }
  assert.equal(ctl("dlq", "redrive", "dead", "--all", "--filter", "origin=*").redriven, 0);
  assert.equal(ctl("dlq", "redrive", "dead", "--all", "--filter", "origin=timed").redriven, 1);
  await ch.deleteQueue("timed");
});

test("a redrive that finds nothing says where to look", async () => {
  const ch = await declareOrigins("/", "w");
  await ch.assertQueue("plain");
  const withKey = using("seeker", "*:manage");
  for (const queue of ["plain", "w"])
    for (const words of [["--all"], ["--count", "1"], ["--all", "--dry-run"], ["--all", ...withKey]])
      assert.match(ok("dlq", "redrive", queue, ...words), /no dead letter matched.*'queue show'.*'queue list'/);
  await ch.deleteQueue("plain");
});

/** Adds more messages to a queue than a report examines. */
async function bury(ch, queue) {
  const length = lengthOf(queue) + 5000;
  for (let i = 0; i < 5000; i++) ch.sendToQueue(queue, Buffer.from("x"));
  await until(() => lengthOf(queue) === length);
}

test("a redrive with an access key finds a dead letter that no report counts", async () => {
  const ch = await declareOrigins("/", "w");
  const withKey = using("remote", "*:manage");
  for (const queue of ["w", "dead"]) {
    await fail(ch, "w", "a");
    await bury(ch, "dead");
    assert.match(ok("dlq", "redrive", queue, "--all", ...withKey), /1 of 1 /);
    await ch.purgeQueue("w");
    await ch.purgeQueue("dead");
  }
});

test("lists count forwarded dead letters at their origin, except those that wait for a retry", async (t) => {
  if (IS_PAGED) return t.skip("lists count only the messages in memory");
  const ch = await declareOrigins("/", "w", "v");
  await ch.assertQueue("retry", { messageTtl: 600000, deadLetterExchange: "", deadLetterRoutingKey: "loop" });
  await ch.assertQueue("loop", { deadLetterExchange: "", deadLetterRoutingKey: "retry" });
  await publish(ch, "", "loop", "a");
  ch.reject(await get(ch, "loop", { noAck: false }), false);
  await until(() => lengthOf("retry") === 1);
  for (const body of "ab") await fail(ch, "w", body);

  const counts = ({ queues }) =>
    ["w", "v", "loop"].map((name) => queues.find(({ queue }) => queue === name).dead_forwarded);
  const api = new Api(cluster, 1);
  assert.deepEqual(counts(await api.ok("queue/list")), [2, undefined, undefined]);
  await until(async () => (assert.deepEqual(counts(await api.ok("overview/show")), [2, undefined, undefined]), true));
  assert.equal((await api.ok("queue/show", { name: "loop" })).dead_letters_in, undefined);
  assert.match(
    run("dlq", "redrive", "loop", "--all").stderr,
    /forwards them again.*redrive retry --all --filter origin=loop/,
  );
  assert.match(ok("queue", "list"), /^w +0 +0 +0 +2 /m);
  await bury(ch, "dead");
  assert.match(ok("queue", "list"), /^w +0 +0 +0 +0\+ /m);

  // The work budget of the overview suffices for these origins only if it examines their destination once.
  const origins = Array.from({ length: 8 }, (_, i) => `origin${i}`);
  await declareOrigins("/", ...origins);
  for (const queue of origins) await fail(ch, queue, "a");
  await until(async () => {
    const { queues } = await api.ok("overview/show");
    return origins.every((name) => queues.find(({ queue }) => queue === name)?.dead_forwarded === 1);
  });
  for (const queue of ["dead", "retry"]) await ch.purgeQueue(queue);
});
