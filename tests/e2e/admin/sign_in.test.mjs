// Tests sign-in through an authenticating proxy by sending that proxy's headers. tests/console/sign_in.test.mjs uses a
// real proxy and a browser.
import assert from "node:assert/strict";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, until } from "../lib/harness.mjs";

const ADDRESS = "203.0.113.7";
const keys = {};
let cluster;
let api; // Connected to a follower, so that commands are forwarded to the leader.

const basic = ({ id, secret }) => `Basic ${btoa(`any:user:${id}:${secret}`)}`;
const member = (groups, more) => ({
  authorization: basic(keys.sso),
  "content-type": "application/json",
  "x-forwarded-user": "ann@example.net",
  "x-forwarded-groups": groups,
  "x-forwarded-for": ADDRESS,
  ...more,
});

async function ok(name, fields, headers, node = api) {
  const { status, json } = await node.ask(name, fields, headers);
  assert.equal(status, 200, `${name}: ${json.error}`);
  return json;
}

async function refused(headers, reason) {
  const { status, json } = await api.ask("queue/list", {}, headers);
  assert.equal(status, 403, JSON.stringify(headers));
  assert.match(json.error, reason);
}

async function lastEvent(action) {
  const { events } = await api.ok("admin/events", { request: { cmd: "audit", after: 0, count: 1000 } });
  return events.findLast((event) => event.action === action);
}

before(async () => {
  const set = {
    "sign-in-key": "sso",
    "sign-in-groups": "old=absent, ops=operators, /Shop Team=shop, dev=readers, qa=readers, git=defined",
    "forwarded-for-from": "127.0.0.1,::1",
  };
  cluster = await Cluster.up({ set });
  api = new Api(cluster, ((await cluster.waitLeader()) % 3) + 1);
  const rules = { operators: "*:publish,manage,admin", shop: "shop*:admin", readers: "*:inspect", sso: "*:admin" };
  for (const [name, allow] of Object.entries(rules)) keys[name] = await api.ok("key/create", { name, allow });
});
after(() => cluster.down());

test("every node signs a person in, and the audit log names the person and the address", async () => {
  for (const id of [1, 2, 3]) {
    await ok("queue/create", { name: `q${id}` }, member("ops"), api.at(id));
    const { name, who, person, address } = await lastEvent("queue.create");
    assert.deepEqual([name, who, person, address], [`q${id}`, "operators", "ann@example.net", ADDRESS]);
  }
  await ok("key/self", {}, member("dev", { authorization: `Bearer sso:${keys.sso.secret}` }));
  assert.equal(await api.status("queue/create", { name: "no" }, member("dev")), 403);
});

test("a person in several groups gets the first valid key, and can select only their other keys", async () => {
  const self = await ok("key/self", {}, member("qa,dev, /Shop Team,,old,other"));
  assert.deepEqual([self.id, self.keys, self.person], ["shop", ["shop", "readers"], "ann@example.net"]);
  assert.equal((await ok("key/self", {}, member("ops,dev", { "holdfast-key": "readers" }))).id, "readers");
  for (const key of ["operators", "sso"]) await refused(member("dev", { "holdfast-key": key }), /selected access key/);
});

test("missing, repeated and similar headers give no access", async () => {
  for (const groups of [undefined, "", "OPS", "op,opsx,x ops", "operators", ["dev", "ops"]])
    await refused(member(groups, { x_forwarded_groups: "ops" }), /ann@example.net is in no group/);
  await refused(member("old"), /no group with a valid access key/);
  for (const user of [undefined, "", ["ann", "bob"], "a".repeat(129), `${"a".repeat(127)}%`])
    await refused(member("ops", { "x-forwarded-user": user }), /one X-Forwarded-User/);
});

test("the proxy's cookies and the groups may use up to 64 KiB", async () => {
  const groups = `${"other,".repeat(1200)}dev`;
  await ok("key/self", {}, member(groups, { cookie: "c".repeat(57000) }));
  const headers = member(groups, { cookie: "c".repeat(59000) });
  assert.equal((await api.fetch("POST", "/v1/key/self", { headers })).status, 431);
});

test("a forged identity has no effect, even from the proxy's address", async () => {
  assert.equal(await api.status("queue/list", {}, member("ops", { authorization: undefined })), 401);
  for (const key of [{ id: "sso", secret: "guess" }, keys.readers])
    await refused(member("ops", { authorization: basic(key) }), /proxy is not authenticated/);
  const self = await ok("key/self", {}, member("ops", { authorization: `Bearer readers:${keys.readers.secret}` }));
  assert.deepEqual([self.id, self.person], ["readers", undefined]);
  const body = JSON.stringify({ argv: ["queue", "create", "forged"], person: "bob" });
  await api.fetch("POST", "/v1/control", { body, headers: { "x-forwarded-user": "bob" } });
  const { name, person } = await lastEvent("queue.create");
  assert.deepEqual([name, person], ["forged", undefined]);
});

test("another site cannot use the proxy's cookie", async () => {
  await refused(member("ops", { origin: "https://evil.example" }), /cross-site/);
  await refused(member("ops", { "sec-fetch-site": "same-site" }), /cross-site/);
  for (const type of [undefined, "text/plain;application/json", "application/json,text/plain"])
    await refused(member("ops", { "content-type": type }), /Content-Type/);
});

test("a name cannot inject fields into a forwarded command or the audit log", async () => {
  await ok("queue/create", { name: "odd" }, member("ops", { "x-forwarded-user": 'a","key":"\\\t x%' }));
  assert.equal((await lastEvent("queue.create")).person, "a%22,%22key%22:%22%5C%09%20x%25");
});

test("a person without admin on * gets no lasting credential", async () => {
  const shop = member("/Shop Team");
  assert.doesNotMatch(JSON.stringify(await ok("queue/create", { name: "shop1" }, shop)), /"password"/);
  assert.equal(await api.status("login/rotate", { queue: "shop1", role: "admin" }, shop), 403);
  assert.equal(await api.status("key/create", { name: "mine", allow: "shop*:admin" }, shop), 403);
  assert.equal(await api.status("key/rotate", { name: "shop" }, shop), 403);
  assert.ok(!JSON.stringify(await ok("key/self", {}, shop)).includes(keys.shop.secret));
});

test("tasks and schedules belong to the group's key, and their events name the person", async () => {
  const schedule = { name: "nightly", queue: "q1", cron: "30 2 * * *", body: "go" };
  assert.equal((await ok("schedule/create", schedule, member("ops"))).owner, "operators");
  await api.addDeadLetter("q1");
  await ok("dlq/redrive", { queue: "q1", all: true, rate: 100 }, member("ops"));
  for (const action of ["schedule.create", "task.start", "task.end"])
    assert.equal((await until(() => lastEvent(action))).person, "ann@example.net", action);
});

test("the proxy's key and the group's key both count as used", async () => {
  for (const name of ["sso", "operators"]) await until(async () => (await api.ok("key/show", { name })).last_used_ms);
});

function define(keys) {
  writeFileSync(`${cluster.dir}/keys.json`, JSON.stringify({ keys }));
  cluster.ctl(api.nodeId, "definitions", "apply", `${cluster.dir}/keys.json`);
}

test("--prune refuses to delete the keys of the proxy and of the groups", () => {
  const file = cluster.ctl(api.nodeId, "definitions", "export");
  const path = `${cluster.dir}/pruned.json`;
  for (const name of ["sso", "readers"]) {
    writeFileSync(path, JSON.stringify({ ...file, keys: { ...file.keys, [name]: undefined } }));
    assert.throws(() => cluster.ctl(api.nodeId, "definitions", "apply", path, "--prune"), /no key that sign-in-key/);
  }
});

test("a group's key needs no secret, and only the proxy can use such a key", async () => {
  define({ defined: { allow: "git*:admin" } });
  for (const id of [1, 2, 3]) {
    await until(() => ok("key/self", {}, member("git"), api.at(id)));
    await ok("queue/create", { name: `git${id}` }, member("git"), api.at(id));
    assert.equal((await lastEvent("queue.create")).who, "defined");
    assert.equal(await api.at(id).status("queue/create", { name: "no" }, member("git")), 403);
  }
  for (const authorization of ["Bearer defined:", "Bearer defined", "Bearer defined:x", `Basic ${btoa("defined:")}`])
    assert.equal(await api.status("key/self", {}, member("git", { authorization })), 401);
  await refused(member("git", { authorization: basic({ id: "defined", secret: "" }) }), /proxy is not authenticated/);
});

test("the expiry of the group's key or the proxy's key ends streams and access until it is extended", async () => {
  for (const [name, reason] of [
    ["defined", /no group with a valid access key/],
    ["sso", /proxy is not authenticated/],
  ]) {
    const stream = await api.watch("", member("git"));
    await stream.next();
    define({ [name]: { allow: "git*:admin", expires: "2020-01-01" } });
    await until(() => stream.response.destroyed, 20000);
    await until(() => refused(member("git"), reason).then(() => true));
    define({ [name]: { allow: "git*:admin", expires: "never" } });
    await until(() => ok("key/self", {}, member("git")));
  }
});

test("deleting the group's key or the proxy's key ends streams and access", async () => {
  for (const [group, name, reason] of [
    ["dev", "readers", /no group with a valid access key/],
    ["ops", "sso", /proxy is not authenticated/],
  ]) {
    const stream = await api.watch("", member(group));
    await stream.next();
    await api.ok("key/delete", { name });
    await until(() => stream.response.destroyed, 20000); // Every stream ends after a minute.
    await until(() => refused(member(group), reason).then(() => true));
  }
});
