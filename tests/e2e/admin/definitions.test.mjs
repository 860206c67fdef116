// Tests the definitions commands, and the loading of a file at startup. HOLDFAST_TEST_DEFINITIONS sets the number of queues
// in the test of interruptions.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Cluster, program, root, until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const [, EXAMPLE] = /```jsonc\n(.*?)```/s.exec(readFileSync(join(root, "docs/operations/definitions.md"), "utf8"));
const tool = program("ctl", "holdfastctl");
const dir = mkdtempSync(join(tmpdir(), "holdfast-e2e-definitions-"));
process.env.SHOP_SECRET = "first-PRIVATE";
let cluster, api, startupFile;
let files = 0;

function write(content) {
  const path = join(dir, `${++files}.json`);
  writeFileSync(path, typeof content === "string" ? content : JSON.stringify(content, null, 1));
  return path;
}

async function run(file, args, env = {}) {
  const result = await new Promise((done) =>
    execFile(file, args, { env: { ...process.env, ...env }, maxBuffer: 1 << 28 }, (error, out, err) =>
      done({ code: error ? (error.code ?? error.signal) : 0, out, err }),
    ),
  );
  assert.doesNotMatch(result.out + result.err, /PRIVATE/);
  return result;
}

/** Runs a definitions command. It uses the socket of a follower unless the arguments name another target. */
function definitions(...args) {
  const hasTarget = args.includes("--url") || args.includes("--socket");
  return run(tool, ["definitions", ...args, ...(hasTarget ? [] : ["--socket", cluster.info.nodes[0].socket])]);
}

async function ok(running) {
  const { code, out, err } = await running;
  assert.equal(code, 0, err + out);
  return out;
}

const ctl = (line) => cluster.ctl(1, ...line.split(" "));
const exported = async (...args) => JSON.parse(await ok(definitions("export", ...args)));
const dev = (args, env) => run(program("server", "holdfastd"), ["--dev", "--base-port", "0", ...args], env);
const logsIn = async (id, secret) =>
  (await new Api(cluster, cluster.leader(), { id, secret }).status("key/self")) === 200;

function using({ id, secret }) {
  return ["--url", cluster.info.nodes[1].admin, "--ca", cluster.info.ca, "--key-file", write(`${id}:${secret}`)];
}

/** Applies a file, and checks that no difference remains. */
async function apply(content, ...args) {
  const out = await ok(definitions("apply", write(content), ...args));
  assert.equal(await ok(definitions("diff", write(content), ...args)), "no changes\n");
  return out;
}

/** Checks that a file is refused with these errors, and that nothing changes. */
async function refused(content, patterns, ...args) {
  const original = await exported();
  const { code, err } = await definitions("apply", write(content), ...args);
  assert.ok(code > 1, `${code} ${err}`);
  for (const pattern of [patterns, /nothing was changed/].flat()) assert.match(err, pattern);
  assert.deepEqual(await exported(), original);
}

/** Applies a file through a relay that calls `hook` with each batch of changes. If that returns "lose", the node runs the
 * batch, but its reply is lost. */
async function applyWithHook(content, hook, ...args) {
  const relay = createServer(async (client) => {
    const [line] = await once(createInterface({ input: client }), "line");
    const { argv } = JSON.parse(line);
    const verdict = argv[1] === "batch" && !argv.includes("--dry-run") && (await hook());
    const node = connect(cluster.info.nodes[0].socket);
    node.write(`${line}\n`);
    const [reply] = await once(createInterface({ input: node }), "line");
    node.destroy();
    client.end(verdict === "lose" ? "" : `${reply}\n`);
  }).listen(join(dir, `${++files}.sock`));
  return definitions("apply", write(content), "--socket", relay.address(), ...args).finally(() => relay.close());
}

const startupProblem = () => ctl("problems").problems.find(({ kind }) => kind === "definitions-failed");
const skippedKeys = (log) => [...log.matchAll(/definitions\.skipped .*"key (\w+):/g)].map(([, id]) => id).sort();
const isReady = async (id) => (await fetch(new URL("/readyz", cluster.info.nodes[id - 1].metrics))).ok;

before(async () => {
  startupFile = write(EXAMPLE);
  cluster = await Cluster.up({ set: { definitions: startupFile } });
  api = new Api(cluster, 2);
});
after(() => {
  cluster.down();
  rmSync(dir, { recursive: true });
});

test("three nodes apply the guide's file at startup, and another run changes nothing", async () => {
  for (const id of ["1", "2", "3"]) assert.match(cluster.run("logs", id), /definitions\.applied/);
  assert.ok(await logsIn("shop", "first-PRIVATE"));
  assert.equal(ctl("queue show cms").kind, "subscription");
  assert.deepEqual((await exported()).queues.orders, {
    settings: { "dead-letter-queue": "failed", "lease-secs": 120, "max-deliveries": 5 },
    tags: { team: "billing" },
  });
  const audit = JSON.stringify(await api.administer("orders", { cmd: "audit" }));
  assert.equal(audit.match(/queue\.create/g).length, 1);
  assert.equal(await apply(EXAMPLE), "no changes\n");
  assert.equal(JSON.stringify(await api.administer("orders", { cmd: "audit" })), audit);
});

test("what a definition omits returns to its default, and a pause remains", async () => {
  ctl("schedule pause nightly");
  const file = {
    keys: { shop: { allow: "orders:publish" } },
    queues: { orders: { tags: { empty: "" } } },
    schedules: { orders: { nightly: { body: "", every: "1d" } } },
    subscriptions: { news: { cms: { form: "raw" } } },
  };
  const diff = await definitions("diff", write(file));
  assert.equal(diff.code, 1);
  assert.match(diff.out, /change queue orders\n.*settings.lease-secs: 2m -> 30s\n.*tags.team: billing -> \(not set\)/s);
  assert.equal(JSON.parse((await definitions("diff", write(file), "--json")).out).changes.length, 4);
  assert.equal(await apply(file), diff.out.replace("to apply", "applied"));
  const now = await exported();
  for (const [section, objects] of Object.entries(file))
    for (const [name, definition] of Object.entries(objects)) assert.deepEqual(now[section][name], definition);
  assert.equal(ctl("schedule show nightly").state, "paused");
  assert.ok(await logsIn("shop", "first-PRIVATE"));
});

test("settings imply the same further settings as in a create command", async () => {
  const cases = [
    { "max-deliveries": "auto" },
    { "max-deliveries": 3, "key-delivery-rate": "5/s", "key-mode": "none" },
    {},
  ];
  for (const [i, settings] of cases.entries()) {
    await api.ok("subscription/declare", { name: `implied${i}`, topic: "news", settings });
    await apply({ queues: { cms: { dedicated: true, settings } } });
    assert.deepEqual(ctl("queue show cms").settings, ctl(`queue show implied${i}`).settings);
  }
});

test("the settings of NAME.dlq are exported, and survive a change of the dedicated queue", async () => {
  await apply({ queues: { kept: { dedicated: true, settings: { "max-messages": 9 } } } });
  assert.equal((await exported()).queues["kept.dlq"], undefined);
  ctl("queue set kept.dlq retention-secs=60d");
  const { kept, "kept.dlq": dlq } = (await exported()).queues;
  assert.deepEqual(dlq, { settings: { "retention-secs": 60 * 86400 } });
  kept.settings["dlq-retention-secs"] = "20d";
  dlq.settings["dlq-retention-secs"] = "14d";
  await apply({ queues: { kept, "kept.dlq": dlq } });
  assert.equal(ctl("queue show kept.dlq").settings["retention-secs"], 60 * 86400);
});

test("a queue whose name ends in .fifo is ordered by default", async () => {
  const queues = { "a.fifo": {}, "b.fifo": { dedicated: true }, "loose.fifo": { settings: { "key-mode": "none" } } };
  await apply({ queues, topics: { "t.fifo": {} } });
  ctl("queue create c.fifo");
  for (const name of "abc") assert.equal(ctl(`queue show ${name}.fifo`).settings["key-mode"], "ordered");
  const now = await exported();
  for (const name in queues) assert.deepEqual(now.queues[name], queues[name]);
  const input = { QueueName: "a.fifo", Attributes: { FifoQueue: "true" } };
  const request = sqsRequest(cluster.info.access_key, "CreateQueue", input);
  assert.equal((await HttpConnection.once(cluster.info.nodes[0].sqs, request)).status, 200);
});

test("an export gives the same export in an empty cluster", async () => {
  const to = (name) => ({ settings: { "dead-letter-queue": name } });
  await apply({
    keys: {
      dev: { allow: "*:admin" },
      old: { allow: "*:monitor,backup", expires: "2020-01-01", quotas: { "max-links": "unlimited" } },
    },
    queues: {
      a: to("b"),
      b: to("c"),
      c: to("a"),
      d: to("e"),
      e: { dedicated: true },
      f: to("gone"),
      gone: {},
      news: { tier: "dev", settings: { "max-messages": "unlimited" }, tags: { 'é"\\': "\u202e😀" } },
    },
    schedules: {
      "topics/news": { tick: { every: "36h", body: "a\n\u001b", kind: "k", subject: "s", key: "x", overlap: "skip" } },
      failed: { task: { every: "2d", body: "", attributes: { id: "{{occurrence_id}}", 'é"=': "a\nb", z: "" } } },
    },
    subscriptions: {
      news: {
        a: { selector: "n > 1" },
        absent: { "outlives-queue": true, fallback: "b", form: "sns", policy: '{"n": [1]}', "policy-scope": "body" },
      },
    },
  });
  ctl("queue delete gone --yes");
  const text = await ok(definitions("export"));
  JSON.parse(text, (name, value) => {
    if (typeof value === "object") assert.deepEqual(Object.keys(value), Object.keys(value).sort(), name);
    return value;
  });
  assert.equal(await ok(dev(["--definitions", write(text), "--", tool, "definitions", "export"])), text);
  assert.equal(await apply(text, "--prune"), "no changes\n");
});

test("a wrong file gives the line and the rule, and changes nothing", async () => {
  await refused('{\n"queues": {\n"x": {},,\n}}', /json:3: parse error: invalid/);
  await refused('{"queues": {\n"x": {}, // Last.\n}}', /json:3: .*trailing comma/);
  await refused('{"queues": {\n"x": {},\n"x": {}}}', /json:3: duplicate name 'x': line 2/);
  await refused('{"queues": {"x": {}},\n"queue": {}}', /json:2: queue: unknown section/);
  await refused(
    '{"queues": {"x": {"settings": {\n\n"lease-sec": 1}}}}',
    /json:3: queues.x.settings.lease-sec: .*lease-secs\?/,
  );
  await refused({ queues: { x: { dedicated: true }, "x.dlq": { tier: "dev" } } }, /x.dlq: .*only settings/);
  await refused({ queues: { "cms.dlq": {} } }, /cms.dlq: .*define that queue too/);
  await refused({ keys: { x: { "secret-env": "UNSET" }, y: { "secret-file": "none" } } }, [
    /UNSET/,
    /secret-file .*: No such/,
  ]);
  ctl("pub x --queue failed");
  const file = { queues: { small: { settings: { "max-message-bytes": 1024 } } } };
  const patterns = [
    ["keys.k1", { allow: "x:publish", secret: "PRIVATE" }, "secret: unknown member"],
    ["keys.forced", { allow: "x:publish", force: "yes" }, "force: unknown member"],
    ["keys.k2", { allow: "x:fly" }, "allow: "],
    ["keys.k3", { allow: "x:publish", expires: "90d" }, "invalid expiry"],
    ["keys.k4", { allow: "x:publish", "secret-file": write("very\tPRIVATE") }, "invalid secret"],
    ["keys.k5", { allow: "x:publish", quotas: { "max-links": -1 } }, "max-links: .*not valid"],
    ["queues.a b", {}, "not a valid queue name"],
    ["queues.cms", {}, "dedicated: the value is true and cannot be changed"],
    ["queues.orders", { tier: "dev" }, "tier: .*cannot be changed"],
    ["queues.failed", { settings: { "key-mode": "ordered" } }, "only while the queue is empty"],
    ["queues.q1", { settings: { "dead-letter-queue": "none" } }, "no queue 'none'"],
    ["queues.q2", { settings: { "dead-letter-queue": "q2" } }, "the queue itself"],
    ["queues.q3", { tags: { a: [] } }, "a string or a number"],
    ["topics.t1", { settings: { "lease-secs": 1 } }, "does not apply to a topic"],
    ["subscriptions.none", { small: {} }, "no topic 'none'"],
    ["subscriptions.news", { small: { selector: "(" } }, "invalid filter"],
    ["schedules.small", { s: { every: "1h", body: "x".repeat(1025) } }, "max-message-bytes"],
    ["schedules.orders", { s: { cron: "0 0 * * *", "time-zone": "Mars", body: "" } }, "unknown time zone"],
    ["schedules.t1", { s: { every: "1h", body: "" } }, "write 'topics/t1'"],
    ["schedules.failed", { s: { every: "1h" } }, '"body" is required'],
  ].map(([path, definition, rule]) => {
    const [section, name] = path.split(".");
    (file[section] ??= {})[name] = definition;
    return new RegExp(`json:\\d+: ${path}.*${rule}`);
  });
  await refused(file, patterns);
  const { code, out, err } = await dev(["--", "echo", "started"], { HOLDFAST_DEFINITIONS: write(file) });
  assert.deepEqual([code, out], [1, ""]);
  assert.match(err, patterns[0]);
});

test("the checks add the file's subscriptions and tags to what a queue already has", async () => {
  const file = { topics: {}, subscriptions: {} };
  for (let i = 0; i < 10000; i++) [file.topics[`t${i}`], file.subscriptions[`t${i}`]] = [{}, { cms: {} }];
  file.subscriptions.t5.failed = {};
  await refused(file, /^.*json:\d+: subscriptions.t9999.cms: .*at most 10000 subscriptions/);

  const Attributes = {
    Policy: JSON.stringify({ Id: "x".repeat(20400), Statement: [] }),
    KmsMasterKeyId: "k".repeat(1000),
  };
  const request = sqsRequest(cluster.info.access_key, "CreateQueue", { QueueName: "tagged", Attributes });
  const created = await HttpConnection.once(cluster.info.nodes[0].sqs, request);
  assert.equal(created.status, 200, created.text);
  const wide = (i, length) => String.fromCodePoint(0x20000 + i).repeat(length);
  const tags = Object.fromEntries(Array.from({ length: 50 }, (_, i) => [wide(i, 128), wide(i, 256)]));
  await refused({ queues: { earlier: {}, tagged: { tags } } }, /json:\d+: queues.tagged: .*96 KiB/);
  ctl("queue delete tagged --yes");
});

test("a changed secret is replaced, and a new key without one cannot log in", async () => {
  writeFileSync(join(dir, "shop.secret"), "second-PRIVATE\n");
  const keys = { shop: { allow: "orders:publish", "secret-file": "shop.secret" }, later: { allow: "*:inspect" } };
  assert.match(await apply({ keys }), /key rotate.*change key shop\n {2}secret: .*stops working/s);
  assert.ok(await logsIn("shop", "second-PRIVATE"));
  assert.ok(!(await logsIn("shop", "first-PRIVATE")) && !(await logsIn("later", "")));
  const empty = { id: "later", secret: "" };
  for (const request of [sqsRequest(empty, "ListQueues", {}), smqRequest(empty, "GET", "/queues")])
    assert.equal((await HttpConnection.once(cluster.info.nodes[1].sqs, request)).status, 403);
  const { secret } = ctl("key rotate later --yes");
  assert.equal(await apply({ keys }), "no changes\n");
  assert.ok(await logsIn("later", secret));
});

test("an expired key stays expired unless the file states an expiry", async () => {
  const keys = { disabled: { allow: "orders:publish", "secret-file": write("disabled-PRIVATE") } };
  await apply({ keys });
  ctl("key set disabled --expires now");
  keys.disabled.allow = "orders:consume";
  const { code, err } = await definitions("apply", write({ keys }));
  assert.equal(code, 0);
  assert.match(err, /keys.disabled: the key stays expired/);
  assert.ok(!(await logsIn("disabled", "disabled-PRIVATE")));
  keys.disabled.expires = "never";
  await apply({ keys });
  assert.ok(await logsIn("disabled", "disabled-PRIVATE"));
});

test("diff does not need the variables with the secrets", async () => {
  const shop = { allow: "orders:publish", "secret-env": "UNSET" };
  const same = await definitions("diff", write({ keys: { shop } }));
  assert.deepEqual([same.code, same.out], [0, "no changes\n"]);
  assert.match(same.err, /keys.shop: the secret was not compared.*UNSET/);
  const added = await dev(["--", tool, "definitions", "diff", write(EXAMPLE)], { SHOP_SECRET: "" });
  assert.equal(added.code, 1);
  assert.match(added.out, /secret: \(new\)/);
});

test("a monitor key can compare its own export, but can neither read nor guess a body or a secret", async () => {
  await apply({ schedules: { failed: { hidden: { body: "confidential", every: "1d" } } } });
  const watcher = using(ctl("key create watcher --allow news:monitor --allow failed:monitor"));
  assert.match((await definitions("export", ...watcher)).err, /warning: .*omits all keys.*--prune/);
  assert.equal((await definitions("export", ...using(cluster.info.access_key))).err, "");
  const seen = await exported(...watcher);
  assert.deepEqual([seen.keys, seen.schedules, "cms" in seen.subscriptions.news], [{}, {}, true]);
  assert.equal(await ok(definitions("diff", write(seen), ...watcher)), "no changes\n");
  const guess = async (body, secret) => {
    const keys = { shop: { allow: "orders:publish", "secret-file": write(secret) } };
    const path = write({ keys, schedules: { failed: { hidden: { body, every: "1d" } } } });
    return JSON.stringify(await definitions("diff", path, ...watcher)).replaceAll(path, "");
  };
  assert.equal(await guess("confidential", "second-PRIVATE"), await guess("wrong", "wrong"));
});

test("a file can take a permission from the caller's key that its other changes need", async () => {
  const queues = { narrowed: { settings: { "dead-letter-queue": "failed" } } };
  await apply({ keys: { ci: { allow: "*:admin" } }, queues }, ...using(ctl("key create ci --allow *:admin,publish")));
  ctl("key delete ci --yes");
});

test("a limited key works within its names and its quota, and its objects survive its deletion", async () => {
  const original = await exported();
  const team = using(ctl("key create team max-queues=5 --allow t-*:admin,publish --allow orders:monitor"));
  const file = {
    queues: { "t-a": { settings: { "dead-letter-queue": "t-b" } }, "t-b": {} },
    schedules: { "t-a": { s: { body: "x", every: "1d" } } },
    subscriptions: { "t-news": { "t-a": {} } },
    topics: { "t-news": {} },
  };
  await apply(file, "--prune", ...team);
  assert.deepEqual(await exported(...team), {
    ...file,
    keys: {},
    queues: { ...file.queues, orders: original.queues.orders },
  });
  assert.equal(ctl("schedule show s").owner, "team");
  await refused(
    {
      keys: { team: { allow: "*:admin" } },
      queues: { orders: {}, failed: {}, "t-c": { settings: { "dead-letter-queue": "orders" } }, "t-d": {}, "t-e": {} },
      schedules: { orders: { nightly: { body: "guess", every: "1d" } } },
      subscriptions: { news: { "t-a": {} } },
    },
    [
      /keys.team: .*admin/,
      /queues.orders: .*manage/,
      /failed: .*permission/,
      /t-c.*publish/,
      /t-e: .*max-queues/,
      /nightly: .*inspect/,
      /news.t-a: .*manage/,
    ],
    ...team,
  );
  await refused(
    { queues: { "t-c": {} }, subscriptions: { "t-news": { "t-c": {} } } },
    /t-news.t-c: .*max-queues/,
    ...team,
  );
  const withTeam = await exported();
  ctl("key delete team --yes");
  await refused(withTeam, /keys.team: .*--force.*schedule s -> t-a/);
  await apply(withTeam, "--force");
  await apply({ ...(await exported()), keys: original.keys }, "--prune");
  assert.equal(ctl("schedule show s").owner, undefined);
  assert.equal(ctl("subscription show t-a").state, ctl("subscription show cms").state);
  await apply(original, "--prune");
  assert.deepEqual(await exported(), original);
});

test("--prune deletes no message, even one that arrives after the check", async () => {
  const original = await exported();
  await apply({
    queues: { dead: {}, delayed: {}, lagging: {}, own: { dedicated: true } },
    subscriptions: { full: { lagging: {} } },
    topics: { full: {} },
  });
  await refused({ ...original, schedules: { dead: { s: { body: "", every: "1d" } } } }, /needs 'dead'/, "--prune");
  const steps = [() => ctl("pub x --queue own.dlq")];
  const late = await applyWithHook(original, () => steps.shift()?.(), "--prune");
  assert.match(late.err, /queues.own: .* has 1 message.*partly applied/s);
  ctl("subscription bind lagging --topic full");
  ctl("subscription pause lagging");
  ctl("pub x --queue topics/full");
  ctl("pub x --queue delayed --delay 1h");
  await api.addDeadLetter("dead");
  const names = ["dead", "delayed", "lagging", "own"];
  const paths = [...names.map((name) => `queues.${name}`), "topics.full", "subscriptions.full.lagging"];
  await refused(
    { ...original, topics: { ...original.topics, added: {} } },
    paths.map((path) => new RegExp(`${path}: .*has messages`)),
    "--prune",
  );
  for (const name of names) ctl(`queue delete ${name} --yes`);
  ctl("topic delete full --yes");
});

test("--prune keeps a topic or exchange that gets a subscriber after the check", async () => {
  const original = await exported();
  const kept = { ...original, queues: { ...original.queues, late: {} } };
  await apply(kept);
  for (const [create, subscribe] of [
    ["topic create wanted", (queue) => `subscription bind ${queue} --topic wanted`],
    ["exchange create wanted", (queue) => `binding create wanted ${queue}`],
  ]) {
    for (const line of [create, "queue create early", subscribe("early")]) ctl(line);
    const steps = [() => ctl(subscribe("late"))];
    const { err } = await applyWithHook(kept, () => steps.shift()?.(), "--prune");
    assert.match(err, /topics.wanted: .*a subscriber or another queue still uses it/);
    await apply(kept, "--prune");
  }
  await apply(original, "--prune");
});

test("between two batches, each queue has its old or new definition, and receivers precede senders", async () => {
  const original = await exported();
  const to = (name) => ({ settings: { "dead-letter-queue": name, "dlq-retention-secs": 2 } });
  // A batch ends after a definition with these tags.
  const tags = Object.fromEntries(Array.from({ length: 40 }, (_, i) => [`t${i}`, "😀".repeat(256)]));
  const own = {
    own: { dedicated: true },
    "own.dlq": { settings: { "retention-secs": "14d", "dlq-retention-secs": "14d" } },
  };
  await apply({ queues: { ...own, m1: {}, r1: {} }, subscriptions: { news: { m1: {} } } });
  own.own.settings = { "dlq-retention-secs": 2 };
  const chain = { m1: to("m2"), m2: { ...to("m3"), tags }, m3: to("failed") };
  const file = {
    queues: { ...own, ...chain, r1: to("r2"), r2: to("r3"), r3: to("r1") },
    subscriptions: { news: { m1: { kinds: "a" }, r2: { kinds: "b" } } },
  };
  const faults = new Set();
  const inspect = async () => {
    const { queues, subscriptions } = await exported();
    if (ctl("queue show own.dlq").settings["retention-secs"] !== 14 * 86400) faults.add("own.dlq");
    for (const name of ["m1", "m2", "r1", ...(subscriptions.news.r2 ? ["r2"] : [])])
      if (queues[name]?.settings && !queues[name].settings["dead-letter-queue"]) faults.add(name);
  };
  const out = await ok(applyWithHook(file, inspect));
  assert.deepEqual([...faults], []);
  assert.match(out, /create subscription r2.*change subscription m1/s);
  assert.equal(await apply(file), "no changes\n");
  await apply({ queues: { own: { dedicated: true, settings: { "dlq-retention-secs": 99 } } } });
  assert.equal(ctl("queue show own.dlq").settings["retention-secs"], 99);
  await apply(original, "--prune");
});

test("--prune keeps a neighbour's fallback queue and dead-letter queue", async () => {
  const original = await exported();
  const team = using(ctl("key create pruner --allow p-*:admin"));
  const to = (fallback) => ({ "outlives-queue": true, fallback });
  const dedicated = { dedicated: true };
  const queues = { "p-a": {}, "p-b": {}, "p-c": dedicated };
  await apply({
    queues: { ...queues, "p-d": dedicated, n1: { settings: { "dead-letter-queue": "p-b" } } },
    subscriptions: { news: { n2: to("p-a"), n3: to("p-c.dlq"), "p-own": to("p-d") } },
  });
  await refused({}, [/p-a: .*still uses/, /p-b: .*still uses/, /p-c: .*still uses/], "--prune", ...team);
  assert.match(await apply({ queues }, "--prune", ...team), /delete queue p-d/);
  await apply(original, "--prune");
});

test("a file is refused whole if it names the dead-letter queue of a new dedicated queue", async () => {
  const queues = { planned: { dedicated: true }, other: { settings: { "dead-letter-queue": "planned.dlq" } } };
  await refused({ queues }, /belongs to a subscription/);
});

test("a schedule may keep a body that exceeds a later max-message-bytes", async () => {
  const schedules = (letter) => ({ shrunk: { s: { every: "1d", body: letter.repeat(3000) } } });
  await apply({ queues: { shrunk: {} }, schedules: schedules("x") });
  ctl("queue set shrunk max-message-bytes=1024");
  assert.equal(await apply(await exported()), "no changes\n");
  await refused({ schedules: schedules("y") }, /max-message-bytes/);
  const larger = { ...schedules("x").shrunk.s, attributes: { a: "b" } };
  await refused({ schedules: { shrunk: { s: larger } } }, /max-message-bytes/);
  await refused({ schedules: { shrunk: { s: { ...larger, attributes: { n: 1 } } } } }, /'n' must be a string/);
  ctl("queue delete shrunk --yes");
});

test("--prune leaves temporary queues and does not lock the operator out", async () => {
  const own = cluster.info.access_key;
  const amqp = await Connection.open(cluster.info.nodes[1].amqp_login, { key: own });
  await amqp.receiver("", { source: { dynamic: true } });
  const file = { ...(await exported()), keys: { boss: { allow: "*:admin" } } };
  await apply(file, "--prune");
  assert.deepEqual(Object.keys((await exported()).keys), ["boss", own.id]);
  assert.equal(ctl("queue list --prefix _amqp").queues.length, 1);
  await amqp.end();
  await refused({ keys: { [own.id]: { allow: "*:inspect" } } }, /would remain/, "--keep-routes");
  const boss = ctl("key rotate boss --yes");
  await refused({ keys: { boss: { allow: "*:admin", expires: "2020-01-01" } } }, /runs with that key/, ...using(boss));
  assert.equal(await apply(file, "--prune", ...using(own)), "no changes\n");
  assert.match(await apply(file, "--prune"), new RegExp(`delete key ${own.id}`));
});

/** Returns RabbitMQ's definitions of the queues NAME and NAME-retry, and a policy for each [NAME, TTL, TARGET]. */
const delayQueues = (...all) => ({
  vhosts: [{ name: "/" }],
  queues: all.flatMap(([name]) => [name, `${name}-retry`]).map((name) => ({ name, vhost: "/" })),
  policies: all.map(([name, ttl, target = name]) => ({
    name,
    vhost: "/",
    pattern: `^${name}-retry$`,
    definition: { "message-ttl": ttl, "dead-letter-exchange": "", "dead-letter-routing-key": target },
  })),
});

async function removeDelayQueues(original, ...names) {
  for (const name of names) for (const queue of [`${name}-retry`, name]) ctl(`queue delete ${queue} --yes`);
  await apply(original, "--prune");
}

test("a second run completes a delay queue, wherever the first was interrupted", async () => {
  const original = await exported();
  // The second kind of policy is not stored early, because it has no other key.
  const plain = delayQueues(["mail", 1]);
  const onlyTtl = structuredClone(plain);
  onlyTtl.queues[1].arguments = { "x-dead-letter-exchange": "", "x-dead-letter-routing-key": "mail" };
  onlyTtl.policies[0].definition = { "message-ttl": 1 };
  for (const [file, ...args] of [[plain], [onlyTtl], [plain, "--startup"]])
    for (let last = 1, isComplete = false; !isComplete; last++) {
      let batches = 0;
      isComplete = (await applyWithHook(file, () => ++batches === last && "lose", "--reconnect", "0")).code === 0;
      const early = "mail-retry" in (await exported()).queues ? 1 : 0;
      if (early) ctl("pub first --queue mail-retry");
      assert.doesNotMatch(await ok(definitions("apply", write(file), ...args)), /skip/);
      assert.equal(await apply(file), "no changes\n");
      ctl("pub second --queue mail-retry");
      await until(() => ctl("queue show mail").messages === early + 1);

      // The queue is no longer new, so a later time to live spares its messages.
      const expiring = { name: "short", vhost: "/", pattern: "^mail$", definition: { "message-ttl": 1 } };
      const { err } = await definitions("diff", write({ ...file, policies: [expiring] }));
      assert.match(err, /in mail, pending messages keep their time to live/);
      await removeDelayQueues(original, "mail");
    }
});

test("a wrong route for delayed messages is refused before any change, unless the file creates its target", async () => {
  const original = await exported();
  await apply(delayQueues(["billing", 600000]));
  ctl("pub job --queue billing-retry");
  const mistyped = delayQueues(["alerts", 1], ["billing", 600000, "biling"]);
  await refused(mistyped, /cannot store the policy, because billing-retry would lose its dead-letter route/);
  assert.equal((await definitions("diff", write(mistyped))).code, (await definitions("apply", write(mistyped))).code);
  await apply(delayQueues(["billing", 600000, "mail"], ["mail", 1]));
  await removeDelayQueues(original, "billing", "mail");
});

test("a run that is refused later prints what it has stored, and the corrected file completes it", async () => {
  const original = await exported();
  await apply(delayQueues(["billing", 600000]));
  const steps = [() => ctl("pub late --queue billing-retry")];
  const first = await applyWithHook(delayQueues(["billing", 600000, "biling"], ["mail", 1]), () => steps.shift()?.());
  assert.match(first.err, /cannot store the policy.*partly applied/s);
  assert.match(first.out, /create policy mail of \/\n( {2}.*\n)* {2}definition: .*dead-letter-routing-key/);
  assert.doesNotMatch(first.out, /message-ttl|billing/);
  ctl("pub first --queue mail-retry");
  assert.match(await apply(delayQueues(["billing", 600000], ["mail", 1])), /change policy mail.*message-ttl/s);
  await until(() => ctl("queue show mail").messages === 1);
  await removeDelayQueues(original, "billing", "mail");
});

test("a queue from a refused run keeps its backlog under a later time to live, unless it is a delay queue", async () => {
  const original = await exported();
  await apply(delayQueues(["billing", 600000]));
  const steps = [() => ctl("pub late --queue billing-retry")];
  const first = await applyWithHook(delayQueues(["billing", 600000, "biling"], ["mail", 1]), () => steps.shift()?.());
  assert.match(first.err, /partly applied/);
  const spares = async (queue, policy) => {
    const { err } = await definitions("apply", write({ vhosts: [{ name: "/" }], policies: [policy] }));
    assert.match(err, new RegExp(`in ${queue}, pending messages keep their time to live`));
    assert.equal(ctl(`queue show ${queue}`).messages, 1);
  };
  ctl("pub pending --queue mail");
  await spares("mail", { name: "short", vhost: "/", pattern: "^mail$", definition: { "message-ttl": 1 } });

  // A queue with a dead-letter route is no delay queue if it has had a consumer.
  for (const body of ["done", "pending"]) ctl(`pub ${body} --queue mail-retry`);
  const key = ctl("key create mailer --allow mail-retry:consume");
  await until(async () => (await run(tool, ["sub", "mail-retry", "--count", "1", ...using(key)])).code === 0);
  ctl("key delete mailer --yes");
  await spares("mail-retry", delayQueues(["mail", 1]).policies[0]);
  await removeDelayQueues(original, "billing", "mail");
});

test("a large file survives an interruption, a lost reply and a failover", async () => {
  const original = await exported();
  const file = structuredClone(original);
  for (let i = 0; i < (process.env.HOLDFAST_TEST_DEFINITIONS ?? 1100); i++)
    file.queues[`many${i}`] = { settings: { "lease-secs": 77 } };
  assert.match((await applyWithHook(file, () => "lose", "--reconnect", "0")).err, /partly applied/);
  const steps = [() => "lose", () => cluster.command("kill", "2")];
  await ok(applyWithHook(file, () => steps.shift()?.()));
  assert.equal(steps.length, 0);
  assert.deepEqual(await exported(), file);
  await apply(original, "--prune");
});

test("a node of a cluster is not ready while it loads its file, and survives a wrong one", async () => {
  rmSync(startupFile);
  await ok(run("mkfifo", [startupFile]));
  const starting = cluster.command("start", "2");
  const readiness = new URL("/readyz", cluster.info.nodes[1].metrics);
  await until(async () => /applying its definitions/.test(await (await fetch(readiness)).text()));
  const { sqs, sqs_tls, admin } = cluster.info.nodes[1];
  const check = async (url) =>
    (await HttpConnection.once(url, httpRequest("GET", "/readyz"), { ca: cluster.ca })).status;
  for (const url of [sqs, sqs_tls, admin]) assert.equal(await check(url), 503, url);
  writeFileSync(startupFile, "{");
  await starting;
  for (const url of [sqs, sqs_tls, admin]) await until(async () => (await check(url)) === 200);
  await until(() => isReady(2));
  assert.match(cluster.run("logs", "2"), /definitions\.failed/);
  assert.equal((await until(startupProblem)).node, 2);
});

test("a restart does not undo a revocation, but applies a key that has changed in the file", async () => {
  const key = { allow: "orders:publish", "secret-file": write("restart-PRIVATE") };
  const keys = { boss: { allow: "*:admin" }, deleted: key, rotated: key };
  const restart = async () => {
    await cluster.command("stop", "2");
    rmSync(startupFile);
    writeFileSync(startupFile, JSON.stringify({ keys }));
    await cluster.command("start", "2");
    await until(() => isReady(2));
  };
  keys.renewed = { allow: key.allow, "secret-file": write("old-PRIVATE") };
  await restart();
  await until(() => !startupProblem());
  ctl("key delete deleted --yes");
  const { secret } = ctl("key rotate rotated --yes");
  writeFileSync(keys.renewed["secret-file"], "new-PRIVATE");
  await restart();
  assert.ok(await logsIn("renewed", "new-PRIVATE"));
  assert.ok(await logsIn("rotated", secret));
  assert.ok(!(await logsIn("deleted", "restart-PRIVATE")));
});

test("a node with a new disk undoes no revocation, also of a key that was applied by hand", async () => {
  const key = { allow: "*:publish", "secret-file": write("disk-PRIVATE") };
  const keys = { lost: key, changed: key, narrowed: key, intact: key };
  const later = { ...key, "secret-file": write("later-PRIVATE") };
  const node = cluster.info.nodes[1];
  await apply({ keys });
  await until(() => ctl("key create adopted --allow *:publish"));
  keys.adopted = { allow: "*:publish" };
  assert.equal(await apply({ keys }), "no changes\n");
  ctl("key delete adopted --yes");
  ctl("key delete lost --yes");
  const { secret } = ctl("key rotate changed --yes");
  ctl("key set narrowed --allow orders:publish");
  const revoked = (await exported()).keys;

  await cluster.command("stop", "2");
  writeFileSync(startupFile, JSON.stringify({ keys: { ...keys, later }, queues: { added: {} } }));
  rmSync(join(node.dir, "data"), { recursive: true });
  await ok(run(tool, ["data", "init", "--config", join(node.dir, "holdfast.conf")]));
  const logged = cluster.run("logs", "2").length;
  await cluster.command("start", "2");
  await until(() => isReady(2));
  const now = await exported();
  assert.deepEqual(now.keys, { ...revoked, later: { allow: key.allow } });
  assert.ok(now.queues.added);
  assert.ok(await logsIn("changed", secret));
  assert.deepEqual(skippedKeys(cluster.run("logs", "2").slice(logged)), ["adopted", "changed", "lost", "narrowed"]);

  await refused({ keys }, [/keys.lost: .*has been revoked/, /keys.changed: .*has been revoked/]);
  await apply({ keys }, "--reinstate", "lost,changed");
  assert.ok(await logsIn("lost", "disk-PRIVATE"));
});

test("apply brings back a revoked secret only for a key that --reinstate names", async () => {
  const file = (id, secret) => ({ keys: { [id]: { allow: "*:publish", "secret-file": write(secret) } } });
  for (const [id, revoke] of Object.entries({
    spun: () => ctl("key rotate spun --yes"),
    dropped: () => ctl("key delete dropped --yes"),
    replaced: () => apply(file("replaced", "b-PRIVATE")),
  })) {
    const first = file(id, `${id}-PRIVATE`);
    await apply(first);
    await revoke();
    const error = new RegExp(`keys.${id}: the file's secret has been revoked: .*--reinstate ${id}\n`);
    await refused(first, error, "--force", "--reinstate", "another");
    assert.equal((await definitions("diff", write(first))).code, 7);
    assert.ok(!(await logsIn(id, `${id}-PRIVATE`)));
    await apply(first, "--reinstate", id);
    assert.ok(await logsIn(id, `${id}-PRIVATE`));
    assert.equal(await apply(first), "no changes\n");
  }
});

/** Applies one key as a starting node does. */
function startWith(id, secret, definition, ...args) {
  const file = write({ keys: { [id]: { "secret-file": write(secret), ...definition } } });
  return ok(definitions("apply", file, "--startup", ...args));
}

test("a start applies a reverted definition, but no revoked secret", async () => {
  const start = (allow, secret) => startWith("rolled", secret, { allow });
  assert.match(await start("orders:publish", "rolled-a-PRIVATE"), /create key rolled/);
  assert.match(await start("*:admin", "rolled-a-PRIVATE"), /change key rolled/);
  assert.match(await start("orders:publish", "rolled-a-PRIVATE"), /change key rolled/);
  assert.equal((await exported()).keys.rolled.allow, "orders:publish");
  assert.match(await start("orders:publish", "rolled-b-PRIVATE"), /change key rolled/);
  assert.match(await start("c:publish", "rolled-a-PRIVATE"), /^skip key rolled: .*secret has been revoked/);
  assert.equal(await start("orders:publish", "rolled-b-PRIVATE"), "no changes\n");
  assert.ok(await logsIn("rolled", "rolled-b-PRIVATE"));
});

test("a start brings back no revoked secret that no file has supplied before", async () => {
  for (const [id, revocation] of Object.entries({ gone: "delete", turned: "rotate", eased: "rotate --keep 600" })) {
    const { secret } = ctl(`key create ${id} --allow *:publish`);
    ctl(`key ${revocation} ${id} --yes`);
    assert.match(await startWith(id, secret, { allow: "*:publish" }), /^skip key .*secret has been revoked/);
  }
});

test("a start revives an expired key only with a new secret", async () => {
  const start = (allow, secret) => startWith("ended", secret, { allow, expires: "2300-01-01" });
  await start("a:publish", "ended-a-PRIVATE");
  ctl("key set ended --expires now");
  assert.match(await start("b:publish", "ended-a-PRIVATE"), /^skip key ended: .*has expired/);
  assert.ok(ctl("key show ended").expired);
  assert.match(await start("b:publish", "ended-b-PRIVATE"), /change key ended/);
  assert.ok(await logsIn("ended", "ended-b-PRIVATE"));
});

test("a start extends a key that has expired as its file said", async () => {
  await startWith("timed", "timed-a-PRIVATE", { allow: "a:publish", expires: "2020-01-01" });
  assert.ok(ctl("key show timed").expired);
  await startWith("timed", "timed-a-PRIVATE", { allow: "a:publish", expires: "2300-01-01" });
  assert.ok(await logsIn("timed", "timed-a-PRIVATE"));
});

test("a new secret in the file keeps a restriction and an expiry", async () => {
  const start = (secret) => startWith("kept", secret, { allow: "*:publish", expires: "2300-01-01" });
  await start("kept-a-PRIVATE");
  ctl("key set kept --allow a:publish");
  await start("kept-b-PRIVATE");
  assert.equal((await exported()).keys.kept.allow, "a:publish");
  assert.ok(await logsIn("kept", "kept-b-PRIVATE"));
  ctl("key set kept --expires now");
  await start("kept-c-PRIVATE");
  assert.ok(ctl("key show kept").expired);
});

test("a restriction survives a rotation and a start, which lists the key with --json", async () => {
  await startWith("limited", "limited-a-PRIVATE", { allow: "*:publish" });
  ctl("key set limited --allow a:publish");
  const { secret } = ctl("key rotate limited --yes");
  const { changes, skipped } = JSON.parse(await startWith("limited", secret, { allow: "*:publish" }, "--json"));
  assert.deepEqual([changes, skipped.map(({ kind, name }) => `${kind} ${name}`)], [[], ["key limited"]]);
  assert.match(skipped[0].reason, /after this definition was applied/);
});

test("a start does not undo a deletion that follows its dry run", async () => {
  const keys = { raced: { allow: "*:publish" } };
  await apply({ keys });
  const out = await ok(applyWithHook({ keys }, () => ctl("key delete raced --yes"), "--startup"));
  assert.match(out, /^skip key raced/);
  assert.equal((await exported()).keys.raced, undefined);
});

test("a restored node keeps the backup's revocations, and applies a secret that is newer", async (t) => {
  const key = (secret) => ({ allow: "*:publish", "secret-file": write(secret) });
  const file = write({ keys: { leaked: key("leaked-PRIVATE"), renewed: key("old-PRIVATE") } });
  const single = await Cluster.up({ nodes: 1, set: { definitions: file } });
  t.after(() => single.down());
  const { dir: home, socket } = single.info.nodes[0];
  const [config, whole, bare] = [join(home, "holdfast.conf"), join(dir, "whole"), join(dir, "bare")];
  single.ctl(1, "key", "delete", "leaked", "--yes");
  await ok(run(tool, ["--socket", socket, "backup", whole]));
  await ok(run(tool, ["--socket", socket, "backup", bare, "--no-secrets"]));
  const hasDigest = (backup, text) =>
    readFileSync(backup).includes(createHash("sha256").update(text).digest().subarray(0, 8));
  assert.ok(hasDigest(whole, "\0leaked-PRIVATE"));
  for (const text of ["\0leaked-PRIVATE", "\0old-PRIVATE"]) assert.ok(!hasDigest(bare, text));

  await single.command("stop", "1");
  writeFileSync(file, JSON.stringify({ keys: { leaked: key("leaked-PRIVATE"), renewed: key("new-PRIVATE") } }));
  writeFileSync(
    config,
    readFileSync(config, "utf8").replace(/^cluster-token = .*/m, "cluster-token = the-restored-one"),
  );
  rmSync(join(home, "data"), { recursive: true });
  await ok(run(tool, ["restore", whole, "--config", config]));
  await single.command("start", "1");
  await until(() => skippedKeys(single.run("logs", "1")).includes("leaked"));
  const status = (id, secret) => new Api(single, 1, { id, secret }).status("key/self");
  assert.deepEqual([await status("leaked", "leaked-PRIVATE"), await status("renewed", "new-PRIVATE")], [401, 200]);
});

test("a node of an empty cluster exits if its file is wrong", async (t) => {
  const empty = await Cluster.up({ nodes: 1 });
  t.after(() => empty.down());
  empty.ctl(1, "queue", "delete", "demo", "--yes");
  await empty.command("stop", "1");
  const args = ["60", program("server", "holdfastd"), "--config", join(empty.dir, "node1/holdfast.conf")];
  const { code, err } = await run("timeout", args, { HOLDFAST_DEFINITIONS: write("{") });
  assert.equal(code, 1);
  assert.match(err, /json:1: parse error/);
});
