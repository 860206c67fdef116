// Tests the pages and prefixes of the list commands, in the admin API and in holdfastctl.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { runAll } from "../lib/control.mjs";
import { Cluster } from "../lib/harness.mjs";

let cluster, api;
const words = (line) => line.split(" ");
const run = (lines, parallel = 1) => runAll(cluster.info.nodes[0].socket, lines.map(words), parallel);
const ctl = (line) => cluster.ctl(1, ...words(line));
const names = (rows) => rows.map((row) => row.queue);

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  api = new Api(cluster, await cluster.waitLeader());
  await run([
    ...["z", "t", "hidden", "a2", "a1", "tz"].map((name) => `queue create ${name}`),
    ...["n2", "n1", "hidden"].map((name) => `topic create ${name}`),
    ...["s2", "s1"].map((name) => `subscription create ${name} --topic n1`),
    ...["s1", "a1"].map((name) => `subscription bind ${name} --topic n2`),
    "subscription create hidden2 --topic hidden",
    ...["k2", "k1"].map((name) => `key create ${name} --allow z:publish`),
  ]);
});
after(() => cluster?.down());

/** Returns all rows of a list, which it fetches one at a time. */
async function oneByOne(client, command, array, fields) {
  const rows = [];
  let after;
  do {
    const page = await client.ok(command, { ...fields, after, count: 1 });
    assert.ok(page[array].length <= 1 && rows.length < 100);
    rows.push(...page[array]);
    after = page.next;
    if (client !== api) assert.doesNotMatch(after ?? "", /hidden/);
  } while (after);
  return rows;
}

test("the pages of every list add up to the list, and a prefix selects names", async () => {
  await Promise.all([cluster.subscriber(1), cluster.subscriber(1)]);
  const from = ctl("topic show n1").archive_since_ms;
  for (const name of ["s1", "s2", "s2"])
    ctl(`replay start --subscription ${name} --topic n1 --from ${new Date(from).toISOString()}`);
  for (const [command, array, name, prefix, count, fields] of [
    ["queue/list", "queues", "queue", "a", 2],
    ["topic/list", "topics", "topic", "n", 2],
    ["archive/status", "topics", "topic", "n", 2],
    ["subscription/list", "subscriptions", "subscription", "s", 3],
    ["subscription/list", "subscriptions", "subscription", "s2", 1, { topic: "n1" }],
    ["subscription/list", "subscriptions", "subscription", "x", 0, { queue: "s1" }],
    ["key/list", "keys", "id", "k", 2],
    ["login/list", "logins", "queue", "t", 3, { queue: "t" }],
    ["consumer/list", "sessions", "queue", "d", 2],
    ["task/list", "tasks", "queue", "s2", 2],
  ]) {
    const ids = (rows) => rows.map((row) => [row[name], row.topic, row.role, row.session, row.task].join());
    const all = ids((await api.ok(command, fields))[array]);
    assert.deepEqual(ids(await oneByOne(api, command, array, fields)), all, command);
    const matching = ids(await oneByOne(api, command, array, { ...fields, prefix }));
    assert.deepEqual([command, matching.length, matching], [command, count, all.filter((id) => id.startsWith(prefix))]);
  }
});

test("a key gets each visible entry once, and no hidden name", async () => {
  for (const [index, [allow, queues, subscriptions]] of [
    ["queues/t*:inspect a2:manage z:publish", "a2 t tz", ""],
    ["s1:inspect", "s1 s1.dlq", "s1 s1"],
    ["n*:inspect", "topics/n1 topics/n2 s2 s1", "s1 s2 a1 s1"], // A queue is listed under its oldest topic.
    ["topics/n1:admin s2:admin", "s2 topics/n1 s1", "s2 s1"],
  ].entries()) {
    const client = await api.withKey(`viewer${index}`, allow);
    assert.equal(names(await oneByOne(client, "queue/list", "queues")).join(" "), queues);
    const rows = await oneByOne(client, "subscription/list", "subscriptions");
    assert.equal(rows.map((row) => row.subscription).join(" "), subscriptions);
  }
});

test("a list continues after a deleted name, and rejects a malformed position", async () => {
  const { next } = await api.ok("queue/list", { count: 2 });
  await run(["queue delete a2"]);
  assert.deepEqual(names((await api.ok("queue/list", { after: next, count: 1 })).queues), ["demo"]);
  for (const after of ["a,", "a,1x", "a,1,b"]) assert.equal(await api.status("queue/list", { after }), 400);
});

test("holdfastctl prints all pages unless it has --count", async () => {
  const many = Array.from({ length: 340 }, (_, n) => `many${1000 + n}`);
  await run(
    many.map((name) => `queue create ${name}`),
    12,
  );
  const rows = many.flatMap((name) => [name, name, name]);
  assert.equal((await api.ok("login/list", { prefix: "many" })).logins.length, 1000);
  const all = ctl("login list --prefix many");
  assert.deepEqual([names(all.logins), all.next], [rows, undefined]);
  const first = ctl("login list --prefix many --count 1003");
  assert.deepEqual(first.logins, all.logins.slice(0, 1003));
  assert.deepEqual(ctl(`login list --prefix many --after ${first.next}`).logins, all.logins.slice(1003));
});

test("a page that ends at its work limit can be empty, and the next one continues there", async () => {
  // Under each of its topics, the list examines the older subscriptions of "hub" to the hidden topics.
  const numbered = (prefix, length) => Array.from({ length }, (_, n) => `${prefix}${100 + n}`);
  const [hidden, own] = [numbered("hidden", 180), numbered("own", 100)];
  await run(["queue create hub"]);
  for (const lines of [
    hidden.map((topic) => `topic create ${topic}`),
    own.map((topic) => `topic create ${topic}`),
    [...hidden, ...own].map((topic) => `subscription bind hub --topic ${topic}`),
    own.map((topic) => `subscription create of-${topic} --topic ${topic}`),
  ])
    await run(lines, 12);
  const client = await api.withKey("owner", "topics/own*:inspect");
  for (const [command, array, expected] of [
    ["task/list", "tasks", []],
    ["queue/list", "queues", [...own.map((topic) => `topics/${topic}`), ...own.map((topic) => `of-${topic}`)]],
  ]) {
    const first = await client.ok(command);
    assert.match(first.next, /^(|hub|of-own\d+),\d+,topics\/own\d+$/);
    const second = await client.ok(command, { after: first.next });
    assert.deepEqual([names([...first[array], ...second[array]]), second.next], [expected, undefined]);
  }
});
