// Tests that a key cannot exceed its permissions through settings, that downloads and failed authentication leave a trace,
// and that a client's text cannot control the operator's terminal.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, printed, program, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
let leader;
let api; // Connected to a follower.
let node; // The addresses of that follower.

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  api = new Api(cluster, (leader % 3) + 1);
  node = cluster.info.nodes[api.nodeId - 1];
  await api.ok("topic/create", { name: "a-topic" });
  for (const name of ["a-queue", "victim"]) await api.ok("queue/create", { name });
});
after(() => cluster.down());

const sqs = async (key, action, fields) =>
  outcome(await HttpConnection.once(node.sqs, sqsRequest(key, action, fields)));
const arn = (name) => `arn:aws:sqs:local:000000000000:${name}`;

test("manage cannot change the settings that limit or delete a queue or an archive", async () => {
  const manager = await api.withKey("manager", "a-*:publish,consume,inspect,manage");
  const connections = ["max-tasks", "max-write-queue-bytes", "message-timeout-secs"];
  const expected = {
    queue: [...connections, "max-messages", "max-messages-memory", "log-level", "delete-unused-secs"],
    topic: [...connections, "max-messages", "max-messages-memory", "archive-days", "archive-max-bytes"],
  };
  for (const [noun, names] of Object.entries(expected)) {
    const name = `a-${noun}`;
    const denied = [];
    for (const [setting, value] of Object.entries((await api.ok(`${noun}/show`, { name })).settings)) {
      const status = await manager.status(`${noun}/set`, { name, settings: { [setting]: value } });
      if (status === 403) denied.push(setting);
      else assert.equal(status, 200, setting);
    }
    assert.deepEqual(denied.sort(), names.sort());
  }
});

test("a dead-letter or move target requires the publish permission", async () => {
  for (const [permission, isAllowed] of [
    ["manage", false],
    ["publish", true],
  ]) {
    const client = await api.withKey(`target-${permission}`, `a-*:publish,manage,admin victim:${permission}`);
    const settings = { "dead-letter-queue": "victim" };
    const Attributes = { RedrivePolicy: JSON.stringify({ deadLetterTargetArn: arn("victim"), maxReceiveCount: 1 }) };
    const statuses = [
      await client.status("queue/set", { name: "a-queue", settings }),
      await client.status("queue/create", { name: "a-created", settings }),
      await client.status("queue/declare", { name: "a-declared", settings }),
      await client.status("msg/move", { queue: "a-queue", to: "victim" }),
    ];
    assert.deepEqual(statuses, Array(4).fill(isAllowed ? 200 : 403));
    const outcomes = [
      await sqs(client.key, "CreateQueue", { QueueName: "a-sqs", Attributes }),
      await sqs(client.key, "SetQueueAttributes", { QueueUrl: `${node.sqs}/000000000000/a-queue`, Attributes }),
      await sqs(client.key, "StartMessageMoveTask", { SourceArn: arn("a-queue"), DestinationArn: arn("victim") }),
    ];
    assert.deepEqual(
      outcomes.map((text) => /AccessDenied/.test(text)),
      Array(3).fill(!isAllowed),
      outcomes.join(),
    );
  }
});

test("a queue that gets a limit is no longer deleted when unused, unless the command asks for that", async () => {
  const c = await Connection.open(node.amqp_login, { key: api.key });
  await c.sender("automatic");
  c.end();
  const unusedAfter = async (settings) => {
    await api.ok("queue/set", { name: "automatic", settings });
    return (await api.ok("queue/show", { name: "automatic" })).settings["delete-unused-secs"];
  };
  assert.equal(await unusedAfter({ "lease-secs": 5 }), 86400);
  assert.equal(await unusedAfter({ "max-messages": 100 }), 0);
  assert.equal(await unusedAfter({ "max-messages": 50, "delete-unused-secs": 600 }), 600);
});

test("the concurrent archive scans of a key and the operator all complete", async () => {
  await api.administer("a-topic", { cmd: "addmsg", body: "archived", durability: 1 });
  const reader = await api.at(leader).withKey("reader", "a-*:inspect");
  const pages = await Promise.all(
    [...Array(8).fill(reader), api.at(leader)].map((client) => client.ok("archive/find", { name: "a-topic" })),
  );
  assert.deepEqual(
    pages.map((page) => page.messages.length),
    Array(9).fill(1),
  );
});

test("max-admin-operations applies to searches, purges, tasks and archive scans", async () => {
  const worker = await api.withKey("worker", "a-*:manage victim:manage"); // "victim" is the dead-letter queue.
  const queue = "a-queue";
  const requests = [
    ["msg/search", { queue }],
    ["dlq/groups", { queue }],
    ["dlq/purge", { queue }],
    ["dlq/redrive", { queue, count: 1 }],
    ["archive/find", { name: "a-topic" }],
  ];
  for (const [limit, expected] of [
    [1, 200],
    [0, 429],
  ]) {
    cluster.ctl(leader, "key", "set", "worker", `max-admin-operations=${limit}`);
    for (const request of requests) {
      const { status, json } = await worker.ask(...request);
      assert.equal(status, expected, request[0]);
      if (status === 429) assert.match(json.error, /max-admin-operations/);
    }
  }
  await worker.ok("queue/show", { name: queue });
});

test("a download from any node is in the audit log before its first byte", async () => {
  const taker = await api.withKey("taker", "*:admin");
  const newest = async () => (await api.ok("admin/events", { request: { cmd: "audit", count: 1000 } })).events.at(-1);
  for (const id of [api.nodeId, leader]) {
    for (const [options, action] of [
      [[], "backup.download"],
      [["--with-archive"], "archive.download"],
    ]) {
      const response = await taker
        .at(id)
        .open("POST", "/v1/control", { body: JSON.stringify({ argv: ["backup", "stream", ...options] }) });
      let text = "";
      response.on("data", (chunk) => {
        text += chunk.toString("latin1");
      });
      await until(() => text.includes('{"exit":0'));
      const event = await newest();
      assert.deepEqual([event.action, event.who, event.details], [action, "taker", { node: id }]);
      await until(() => response.complete);
    }
  }
  await taker.ok("cluster/invite", { id: 4, address: "127.0.0.1:1" });
  assert.deepEqual((await newest()).details, { node: 4, address: "127.0.0.1:1" });
  // An argument that is larger than an audit event must not stop the leader.
  await taker.fetch("POST", "/v1/control", {
    body: JSON.stringify({ argv: ["backup", "stream", "--with-archive", "--queue", "\x01".repeat(9000)] }),
  });
  assert.equal(cluster.leader(), leader);
});

test("every protocol counts and logs a failed authentication", async () => {
  const logIn = async (url, { id, secret }) => {
    const c = await Client.open(url, cluster.ca);
    assert.equal(
      (await c.ask({ username: id, password: secret, role: "publisher", queuetype: "distribute" })).code,
      107,
    );
  };
  const attempts = {
    websocket: (key) => logIn(node.url, key),
    control: (key) => logIn(`${new URL(node.url).origin}/$control`, key),
    sqs: (key) => sqs(key, "ListQueues", {}),
    smq: (key) => HttpConnection.once(node.sqs, smqRequest(key, "GET", "/queues")),
    amqp: (key) => assert.rejects(Connection.open(node.amqp_login, { key })),
    admin: (key) => new Api(cluster, api.nodeId, key).status("key/self"),
  };
  for (const [protocol, attempt] of Object.entries(attempts)) {
    const id = protocol === "websocket" ? leader : api.nodeId;
    const metrics = async () => (await fetch(`${cluster.info.nodes[id - 1].metrics}/metrics`)).text();
    assert.ok((await metrics()).includes(`holdfast_auth_failures_total{protocol="${protocol}"} 0\n`));
    const known = protocol === "websocket" ? cluster.info.logins.publisher.username : api.key.id;
    const hasLogged = (key) =>
      new RegExp(`auth.failed protocol=${protocol} address=\\S*(127.0.0.1|::1)\\S* key="?${key}"? `).test(
        cluster.run("logs", String(id)),
      );
    await attempt({ id: known, secret: "chosen-secret" });
    await until(async () => (await metrics()).includes(`holdfast_auth_failures_total{protocol="${protocol}"} 1\n`));
    await until(() => hasLogged(known));
    // This client has swapped its id and its secret.
    await attempt({ id: "chosen-secret", secret: known });
    await until(() => hasLogged("\\(unknown\\)"));
    assert.ok(!cluster.run("logs", String(id)).includes("chosen-secret"));
  }
});

test("holdfastctl escapes a client's text, but pipes a body unchanged", async () => {
  const text = "\x1b]0;title\x07\x9b\u202e";
  const { id } = await api.administer("victim", { cmd: "addmsg", body: text, durability: 1 });
  const get = ["--socket", node.socket, "msg", "get", id, "--queue", "victim"];
  assert.ok(printed(...get).endsWith(`\n\n${text}\n`));
  const json = printed(...get, "--json");
  assert.doesNotMatch(json, /[\x1b\x9b\u202e]/);
  assert.equal(JSON.parse(json).msg.body, text);
  const onTerminal = execFileSync(
    "python3",
    ["-c", "import pty, sys; pty.spawn(sys.argv[1:])", program("ctl", "holdfastctl"), ...get],
    { encoding: "utf8" },
  );
  assert.ok(onTerminal.includes("\\u001b]0;title\\u0007\\u009b\\u202e"), onTerminal);
});

/** Returns a publisher that has logged in with a password, or undefined if the password is rejected. */
async function publisher(t, queue, { username, password }) {
  const c = await Client.open(node.url + queue, cluster.ca);
  t.after(() => c.drop());
  return (await c.ask({ username, password, role: "publisher", queuetype: "distribute" })).code ? undefined : c;
}
const rotate = (client, queue, fields) => client.ok("login/rotate", { queue, role: "publisher", ...fields });

test("deleting a key revokes the passwords that it generated, and nothing revives them", async (t) => {
  const thief = await api.withKey("thief", "p-*:admin");
  const created = (await thief.ok("queue/create", { name: "p-new" })).logins.publisher;
  const honest = (await api.ok("queue/create", { name: "p-old" })).logins.publisher;
  const rotated = await rotate(thief, "p-old", { keep: 3600 });
  const kept = (await thief.ok("queue/create", { name: "p-kept" })).logins.publisher;
  const successor = await rotate(api, "p-kept", { keep: 3600 });
  const stolen = Object.entries({ "p-new": created, "p-old": rotated, "p-kept": kept });
  const logInAll = () => Promise.all(stolen.map((entry) => publisher(t, ...entry)));
  const clients = await logInAll();
  await api.ok("key/delete", { name: "thief" });
  await until(() => clients.every((c) => c.closeCode !== undefined));
  assert.equal((await api.ok("login/list", { queue: "p-new" })).logins[0].issuer, "(deleted)");
  const survivor = await publisher(t, "p-kept", successor);
  assert.ok(await publisher(t, "p-old", honest));

  await api.withKey("thief", "p-*:admin");
  const renewed = await rotate(api, "p-new", { keep: 3600 });
  assert.equal(renewed.keep_secs, 0);
  assert.deepEqual((await logInAll()).filter(Boolean), []);
  assert.ok(await publisher(t, "p-new", renewed));
  await rotate(api, "p-kept");
  await api.ok("key/delete", { name: "thief" });
  assert.ok((await survivor.ask({ body: "x", durability: 1 })).id);
});

test("each command that shows message bodies is audited once for each queue", async () => {
  const reader = await api.withKey("body-reader", "read-*:inspect");
  const reads = {
    "read-get": (queue, id) => reader.administer(queue, { cmd: "getmsg", id }),
    "read-search": (queue) => reader.ok("msg/search", { queue }),
    "read-inspect": (_, id) => reader.ok("msg/inspect", { id }),
  };
  for (const name in reads) await api.ok("queue/create", { name });
  for (const [queue, read] of [...Object.entries(reads), ...Object.entries(reads)])
    await read(queue, (await api.administer(queue, { cmd: "addmsg", body: "x", durability: 1 })).id);
  const { events } = await api.ok("admin/events", { request: { cmd: "audit", count: 1000 } });
  assert.deepEqual(
    events.filter((e) => e.who === "body-reader").map((e) => `${e.action} ${e.name}`),
    Object.keys(reads).map((queue) => `msg.read ${queue}`),
  );
});

test("a restored password needs no key, and is valid only if it was at the time of the backup", async (t) => {
  const maker = await api.withKey("maker", "made:admin");
  const login = (await maker.ok("queue/create", { name: "made" })).logins.publisher;
  const backups = (name) => {
    cluster.ctl(leader, "backup", `${cluster.dir}/${name}-all`);
    cluster.ctl(leader, "backup", `${cluster.dir}/${name}-one`, "--queue", "made");
  };
  backups("valid");
  await api.ok("key/delete", { name: "maker" });
  backups("revoked");
  for (const name of ["valid-all", "valid-one", "revoked-all", "revoked-one"]) {
    cluster.ctl(leader, "queue", "restore", "made", `${cluster.dir}/${name}`, "--as", name);
    assert.equal(Boolean(await publisher(t, name, login)), name.startsWith("valid"), name);
  }
});

test("a new key resumes the schedules of a deleted key of its name only with --force", async () => {
  await api.ok("queue/create", { name: "a-left" });
  const key = { name: "planner", allow: "a-*:publish,manage" };
  const schedule = { name: "s", queue: "a-left", every: "1h", body: "x" };
  await (await api.withKey(key.name, key.allow)).ok("schedule/create", schedule);
  assert.deepEqual((await api.ok("key/delete", { name: key.name })).dependents, [
    { kind: "schedule", source: "s", destination: "a-left", outcome: "stopped" },
  ]);
  assert.match((await api.ask("key/create", key)).json.error ?? "created", /--force.*schedule s -> a-left/);
  await api.ok("key/create", { ...key, force: true });
});
