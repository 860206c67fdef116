// Tests the expiry and the last use of access keys. revocation.test.mjs checks that an expiry ends every holding.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
let api; // Connected to a follower.
let node; // The addresses of that follower.

before(async () => {
  cluster = await Cluster.up();
  api = new Api(cluster, ((await cluster.waitLeader()) % 3) + 1);
  node = cluster.info.nodes[api.nodeId - 1];
});
after(() => cluster.down());

const create = async (name, allow, expires) =>
  new Api(cluster, api.nodeId, await api.ok("key/create", { name, allow, expires }));
const show = (name) => api.ok("key/show", { name });
const expire = (name, expires) => api.ok("key/set", { name, expires });
const problem = async (client) => (await client.ok("problem/list")).problems.find(({ kind }) => kind === "key-expiry");
const control = async (...argv) =>
  JSON.parse((await api.fetch("POST", "/v1/control", { body: JSON.stringify({ argv }) })).body).json;

async function logIn(path, login) {
  const c = await Client.open(node.url + path, cluster.ca);
  succeeds(await c.ask({ ...login, role: "publisher", queuetype: "distribute" }));
  await c.drop();
}

test("an expiry is a problem beforehand, and only --expires changes it", async () => {
  const name = "soon";
  const { key } = await create(name, "a:monitor", "15d");
  assert.equal(key.expires_ms - key.created_ms, 15 * 86400000);
  for (const expires of ["90", "2020-01-01", "1h ago", "soon", "999999999d"])
    assert.equal(await api.status("key/set", { name, expires }), 400, expires);
  await api.ok("key/set", { name, allow: "b:monitor" });
  const tenant = new Api(cluster, api.nodeId, await api.ok("key/rotate", { name }));
  assert.deepEqual([tenant.key.created_ms, tenant.key.expires_ms], [key.created_ms, key.expires_ms]);
  assert.equal(await problem(api), undefined);
  await expire(name, "13d1h");
  assert.match((await problem(api)).text, /'soon' expires in 13 days/);
  assert.equal(await problem(tenant), undefined);
  assert.equal((await expire(name, "2300-01-02")).expires_ms, Date.UTC(2300, 0, 2));
  assert.equal((await expire(name, "never")).expires_ms, undefined);
  assert.equal(await problem(api), undefined);
});

test("an expired key is a problem for only a day", async () => {
  const expireAgo = (hours) => {
    const expires = new Date(Date.now() - hours * 3600000).toISOString().replace(/\.\d+/, "");
    const items = [{ section: "keys", name: "former", definition: { allow: "a:monitor", expires } }];
    return control("definitions", "batch", JSON.stringify({ items }));
  };
  await expireAgo(23);
  assert.match((await problem(api)).text, /'former' expired 23/);
  await expireAgo(25);
  assert.equal(await problem(api), undefined);
});

test("only a key with admin on * can outlast its expiry", async () => {
  const team = await create("team", "t*:admin", "30d");
  for (const verb of ["set", "rotate"])
    assert.equal(await team.status(`key/${verb}`, { name: "team", expires: "never" }), 403);
  assert.equal((await team.ok("queue/create", { name: "t1" })).logins, undefined);
  assert.equal(await team.status("login/rotate", { queue: "t1", role: "admin" }), 403);
  assert.doesNotMatch(JSON.stringify(await team.ok("topic/create", { name: "t2" })), /"password"/);
  const operator = await create("operator", "*:admin", "30d");
  await operator.ok("login/rotate", { queue: "t1", role: "admin" });
  await operator.ok("key/set", { name: "operator", expires: "never" });
});

test("an expired key's binding continues, and its schedule stops until the key is extended", async () => {
  const app = await create("app", "app*:publish,manage,admin");
  await app.ok("topic/create", { name: "app-news" });
  await app.ok("queue/create", { name: "app" });
  await app.ok("subscription/bind", { name: "app", topic: "app-news" });
  await app.ok("schedule/create", { name: "app", queue: "app", every: "1d", body: "x" });
  const failure = async () => (await api.ok("schedule/show", { name: "app" })).failure;
  const messages = async () => (await api.ok("queue/show", { name: "app" })).messages;
  const { routes_kept, schedules_stopped } = await expire("app", "now");
  assert.deepEqual([routes_kept, schedules_stopped], [1, 1]);
  assert.match(await until(failure), /expired/);
  await until(async () => (await app.status("key/self")) === 401);
  assert.equal(
    (await HttpConnection.once(node.sqs, sqsRequest(app.key, null, "Action=GetCallerIdentity", { service: "sts" })))
      .status,
    403,
  );
  await api.administer("app-news", { cmd: "addmsg", body: "x", durability: 1 });
  assert.equal(await messages(), 1);
  await expire("app", "30d");
  await until(async () => (await messages()) === 1 && !(await failure()));
  await app.ok("key/self");
});

test("a key cannot disable itself", async () => {
  const own = await create("own", "*:admin");
  for (const expires of ["now", "0s"])
    assert.match((await own.ask("key/set", { name: "own", expires })).json.error, /lock you out/);
  await own.ok("key/set", { name: "own", expires: "90d" });
});

test("max-connections of an expired key still applies to the passwords of its queues", async () => {
  const owner = await create("owner", "owned:admin");
  const { logins } = await owner.ok("queue/create", { name: "owned" });
  cluster.ctl(1, "key", "set", "owner", "max-connections=1", "--expires", "now");
  // The quota is per node, and the owner's HTTP connection has not used this one.
  const other = (api.nodeId % 3) + 1;
  await until(async () => (await new Api(cluster, other).ok("key/show", { name: "owner" })).expired);
  const open = () => Client.open(`${cluster.info.nodes[other - 1].url}owned`, cluster.ca);
  const [first, second] = [await open(), await open()];
  const login = { ...logins.publisher, role: "publisher", queuetype: "distribute" };
  succeeds(await first.ask(login));
  assert.equal((await second.ask({ ...login, body: "x", durability: 1 })).code, 670);
  assert.equal((await api.ok("queue/show", { name: "owned" })).messages, 0);
  await first.drop();
  await second.drop();
  await api.ok("key/delete", { name: "owner" });
});

test("a key keeps its expiry in a move, and in a backup without secrets", async () => {
  const { key } = await create("moved", "*:publish", "now");
  const { data } = await control("key", "export", key.id);
  await api.ok("key/delete", { name: key.id });
  await control("key", "import", data);
  const copy = await show(key.id);
  assert.deepEqual([copy.created_ms, copy.expires_ms, copy.expired], [key.created_ms, key.expires_ms, true]);
  cluster.ctl(1, "backup", `${cluster.dir}/backup`, "--no-secrets");
  const times = Buffer.from(BigUint64Array.from([key.created_ms, 0, key.expires_ms], BigInt).buffer);
  assert.ok(readFileSync(`${cluster.dir}/backup`).includes(times));
});

test("a use in any protocol on a follower is recorded, and survives a failover and a restart", async () => {
  // Neither a wrong secret nor the password of a queue that the key owns is a use.
  await (await create("unused", "own:admin")).ok("queue/create", { name: "own" });
  await api.ok("key/delete", { name: "unused" });
  await create("unused", "own:admin");
  const { username, password } = await api.ok("login/rotate", { queue: "own", role: "publisher" });
  await logIn("own", { username, password });
  assert.equal(await new Api(cluster, api.nodeId, { id: "unused", secret: "wrong" }).status("key/self"), 401);

  const uses = {
    https: (key) => new Api(cluster, api.nodeId, key).ok("key/self"),
    sqs: (key) => HttpConnection.once(node.sqs, sqsRequest(key, "ListQueues", {})),
    smq: (key) => HttpConnection.once(node.sqs, smqRequest(key, "GET", "/queues/demo")),
    amqp: async (key) => (await Connection.open(node.amqp_login, { key })).end(),
    websocket: (key) => logIn("demo", { username: key.id, password: key.secret }),
    control: (key) => logIn("$control", { username: key.id, password: key.secret }),
  };
  for (const [name, use] of Object.entries(uses)) await use((await create(name, "*:publish")).key);
  const times = ({ keys }) => keys.filter(({ id }) => id in uses).map((key) => key.last_used_ms - key.created_ms);
  await until(async () => times(await api.ok("key/list")).every((ms) => ms >= 0));
  assert.equal((await show("unused")).last_used_ms, undefined);

  const table = printed("--socket", node.socket, "key", "list");
  assert.match(table, /stored +created \(UTC\) +last used \(UTC\) +expires \(UTC\) +allows/);
  assert.match(table, /^amqp +0 +0( +[\d-]+ [\d:]+){2} +- +\*:publish/m);

  const recorded = times(await api.ok("key/list"));
  await cluster.command("kill", api.nodeId);
  await cluster.command("start", api.nodeId);
  await until(() => api.ok("cluster/step-down", { to: api.nodeId }));
  assert.deepEqual(times(await until(() => api.ok("key/list"))), recorded);
  assert.equal((await show("moved")).expired, true);
});
