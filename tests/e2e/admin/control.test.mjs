// Tests the declare commands, the control connection and the environment that `local-cluster env` prints.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { refused, succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, program, until } from "../lib/harness.mjs";

let cluster;
let leader;
let follower;
const clients = [];

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  follower = (leader % 3) + 1;
});
after(async () => {
  await Promise.all(clients.map((c) => c.drop()));
  cluster.down();
});

async function open(path = "$control", node = follower) {
  const c = await Client.open(cluster.info.nodes[node - 1].url + path, cluster.ca);
  clients.push(c);
  return c;
}

async function control(key = cluster.info.access_key, node = follower) {
  const c = await open("$control", node);
  assert.deepEqual(await c.ask({ username: key.id, password: key.secret }), { status: "Success." });
  return c;
}

const ctl = (...args) => cluster.ctl(leader, ...args);
const declare = (c, noun, name, fields) => c.ask({ cmd: `${noun} declare`, name, ...fields });
const result = async (reply) => succeeds(await reply).result;

test("a declaration creates a queue without passwords, and never changes an existing queue", async () => {
  const c = await control();
  assert.deepEqual(await declare(c, "queue", "jobs", { context: 7, settings: { "max-deliveries": 5 } }), {
    context: 7,
    status: "Success.",
    result: { created: true, differences: {} },
  });
  const { settings } = await result(c.ask({ cmd: "queue show", name: "jobs" }));
  assert.deepEqual([settings["max-deliveries"], settings.dispatch], [5, "auto"]);
  assert.deepEqual(
    ctl("login", "list", "--queue", "jobs").logins.map((login) => login.username),
    ["", "", ""],
  );

  ctl("queue", "set", "jobs", "max-deliveries=9");
  assert.deepEqual(await result(declare(c, "queue", "jobs", { settings: { "max-deliveries": 5, dispatch: "auto" } })), {
    created: false,
    differences: { "max-deliveries": 9 },
  });
  assert.equal(ctl("queue", "show", "jobs").settings["max-deliveries"], 9);

  const { username, password } = ctl("login", "rotate", "publisher", "--queue", "jobs", "--yes");
  succeeds(await (await open("jobs")).ask({ username, password, role: "publisher", queuetype: "distribute" }));
});

test("topics and subscriptions can be declared, and only a topic may have the name of a queue", async () => {
  const c = await control();
  refused(await declare(c, "subscription", "cms", { topic: "news" }), 630);
  assert.equal((await result(declare(c, "topic", "news"))).created, true);
  assert.equal((await result(declare(c, "subscription", "cms", { topic: "news", kinds: "a" }))).created, true);
  assert.deepEqual(await result(declare(c, "subscription", "cms", { topic: "other", kinds: "b", prefix: "" })), {
    created: false,
    differences: { topic: "news", kinds: "a" },
  });
  refused(await declare(c, "queue", "cms"), 633);
  assert.equal((await result(declare(c, "queue", "news"))).created, true);
  assert.equal((await result(declare(c, "topic", "cms"))).created, true);
  for (const created of [true, false])
    assert.deepEqual(await result(c.ask({ cmd: "subscription bind", name: "news", topic: "news" })), {
      created,
      differences: {},
    });
  refused(await declare(c, "queue", "no spaces"), 621);
  refused(await declare(c, "queue", "odd", { settings: { "max-retrys": 1 } }), 661);
});

test("the audit log names the interface, and omits the cancellations of a publisher that can also manage", async () => {
  for (const node of [leader, follower]) {
    const [c, queue] = [await control(undefined, node), `audited-${node}`];
    await result(declare(c, "queue", queue));
    ctl("pub", queue, "x", "--job-id", "a");
    assert.equal((await result(c.ask({ cmd: "job cancel", queue, job: "a", "request-id": "r" }))).result, "cancelled");
    const { events } = await new Api(cluster, leader).ok("admin/events", { request: { cmd: "audit", count: 1000 } });
    assert.deepEqual(
      events.filter((e) => e.name === queue).map((e) => [e.action, e.via]),
      [["queue.create", "wss"]],
    );
  }
});

test("concurrent declarations all succeed, and only the creation is audited", async () => {
  const workers = await Promise.all(Array.from({ length: 30 }, (_, i) => control(undefined, (i % 3) + 1)));
  const results = await Promise.all(workers.map((c) => result(declare(c, "queue", "shared"))));
  assert.equal(results.filter((r) => r.created).length, 1);
  const { events } = await new Api(cluster, leader).ok("admin/events", { request: { cmd: "audit" } });
  assert.equal(events.filter((event) => JSON.stringify(event).includes('"shared"')).length, 1);
});

test("any permission declares an existing queue, and only admin creates a queue", async () => {
  ctl("queue", "declare", "work.dead");
  ctl("queue", "declare", "work", "dead-letter-queue=work.dead");
  const c = await control(ctl("key", "create", "worker", "--allow", "work:consume more:consume"));
  assert.deepEqual(await result(declare(c, "queue", "work", { settings: { "dead-letter-queue": "work.dead" } })), {
    created: false,
    differences: {},
  });
  assert.deepEqual(
    (await result(declare(c, "queue", "work", { settings: { "dead-letter-queue": "missing" } }))).differences,
    { "dead-letter-queue": "work.dead" },
  );
  refused(await declare(c, "queue", "more"), 660);
  const [existing, missing] = [await declare(c, "queue", "demo"), await declare(c, "queue", "dumo")];
  refused(existing, 660);
  assert.equal(existing.reason, missing.reason.replace("dumo", "demo"));

  ctl("key", "delete", "worker", "--yes");
  await until(() => c.closeCode !== undefined);
});

test("a key can show only its own queue", async () => {
  ctl("queue", "declare", "private");
  const c = await control(ctl("key", "create", "own", "--allow", "demo:publish,inspect,manage"));
  const show = (name) => c.ask({ cmd: "queue show", name });
  assert.equal((await result(show("demo"))).queue, "demo");
  const [existing, missing] = [await show("private"), await show("missing")];
  refused(existing, 660);
  assert.equal(existing.reason, missing.reason.replace("missing", "private"));
});

test("a control connection requires an access key", async () => {
  const { id, secret } = cluster.info.access_key;
  const logins = [
    [{ username: id, password: `${secret}x` }, 107],
    [cluster.login("admin"), 107],
    [{ username: `${id}:${secret}`, password: "" }, 107],
    [{ cmd: "queue declare", name: "anonymous" }, 103],
    [{ username: id }, 104],
    ["[", 100],
  ];
  await Promise.all(
    logins.map(async ([login, code]) => {
      const c = await open();
      refused(await c.ask(login), code);
      await c.closed;
    }),
  );
});

test("a control connection runs only its four commands, in order, and limits their size", async () => {
  const c = await control();
  for (const cmd of [
    "queue delete",
    "topic create",
    "key list",
    "admin request",
    "queue  show",
    "queue show\0",
    "getcfg",
    "purge",
    undefined,
  ])
    refused(await c.ask({ cmd, name: "demo" }), 400);
  refused(await c.ask({ cmd: "queue show", name: "demo", context: {} }), 101);
  for (let context = 0; context < 20; context++)
    c.send({ context, cmd: context % 2 === 0 ? "queue show" : "nothing", name: "demo" });
  for (let context = 0; context < 20; context++) assert.equal((await c.reply()).context, context);
  c.send({ cmd: "queue declare", name: "x".repeat(17000) });
  assert.equal(await c.closed, 1009);
});

test("holdfastctl works with the variables that local-cluster env prints", () => {
  const run = (...args) =>
    JSON.parse(
      execFileSync("sh", [
        "-c",
        `${cluster.run("env")}\nexec "$0" --json "$@"`,
        program("ctl", "holdfastctl"),
        ...args,
      ]),
    );
  assert.equal(run("queue", "declare", "from-shell").created, true);
  assert.equal(run("queue", "show", "from-shell").queue, "from-shell");
  const { id } = run("pub", "--queue", "from-shell", "hello");
  assert.equal(run("msg", "list", "--queue", "from-shell").messages[0].id, id);
  assert.equal(run("sub", "--queue", "from-shell", "--count", "1").body, "hello");
  assert.equal(run("cluster", "members").members.length, 3);
});

test("declarations that wait for a hung leader do not delay an operator's commands", async () => {
  const workers = await Promise.all(Array.from({ length: 8 }, () => control()));
  cluster.run("pause", String(leader));
  try {
    for (const c of workers) c.send({ cmd: "queue declare", name: "jobs" });
    // The node has read the declarations by the end of another login on each of its two threads.
    await Promise.all([control(), control()]);
    await new Api(cluster, follower).ok("node/health", {});
    assert.deepEqual(
      workers.flatMap((c) => c.frames),
      [],
    );
  } finally {
    cluster.run("resume", String(leader));
  }
  await Promise.all(workers.map((c) => c.reply()));
  await cluster.leadBy(leader);
});

test("a control connection on a follower survives a failover", async () => {
  const c = await control();
  cluster.run("kill", String(leader));
  // The server gives up after a few seconds without a leader, so a client repeats the request.
  await until(async () => {
    const reply = await declare(c, "queue", "after-failover");
    if (reply.code !== undefined) refused(reply, 504);
    return reply.code === undefined;
  });
  assert.equal(cluster.ctl(follower, "queue", "show", "after-failover").queue, "after-failover");
});
