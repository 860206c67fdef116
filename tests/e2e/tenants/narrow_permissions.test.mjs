// Runs every admin command and the requests of every protocol with the permissions monitor and backup. Whatever a table
// does not list must be denied, and no reply may contain data of a message, all of which has the word PRIVATE in it.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api, description } from "../lib/api.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, program, until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const words = (text) => text.trim().split(/\s+/);

// These commands accept any key, and omit what it may not see.
const FILTERED = `cluster/leader command/list key/self node/ports overview/show problem/list admin/events
  queue/list topic/list subscription/list schedule/list task/list consumer/list login/list definitions/page
  exchange/list binding/list policy/list vhost/list trash/list msg/find management/check queue/names`;
const ALLOWED = {
  backup: words(`${FILTERED} backup/stream backup/position backup/record`),
  monitor: words(`${FILTERED} cluster/status cluster/members node/health archive/status backlog/status
    queue/show queue/explain queue/inspect stats/history topic/show topic/inspect subscription/show schedule/show task/show
    exchange/show binding/match policy/show topic/declare subscription/declare client/list management/page
    getlivestats getstats getusage getcfg audit notifications
    GetQueueUrl GetQueueAttributes ListQueueTags ListDeadLetterSourceQueues ListMessageMoveTasks GetTopicAttributes`),
};
// These commands search only what the key may see or read, so they can also report that they found nothing.
const SEARCHES = /^(schedule\/|task\/|msg\/inspect)/;
// The arguments of the commands that have no path of their own.
const ARGV = {
  "management/page": ["/api/queues"],
  "management/change": ["PUT", "/api/queues/%2F/new", "{}"],
  "management/check": ["/api/health/checks/local-alarms"],
  "management/close": ["192.0.2.1:1"],
  "backup/stream": [],
  "backup/position": ["state", "1"],
  "queue/fence": ["orders", "status"],
  "definitions/page": ["schedules"],
  "definitions/batch": [
    JSON.stringify({
      items: [{ section: "schedules", parent: "orders", name: "nightly", definition: { every: "1d", body: "" } }],
    }),
  ],
  "key/export": ["local"],
  "key/import": ["AA=="],
  "import/begin": ["AA=="],
  "import/write": ["1", "0", "AA=="],
  "import/finish": ["1", "0"],
};

let cluster, node, api, id, task;
const keys = {};

async function logIn({ id: username, secret: password }, role, more) {
  const client = await Client.open(`${node.url}orders`, cluster.ca);
  return { client, reply: await client.ask({ username, password, role, queuetype: "distribute", ...more }) };
}

// The names are those in the examples of the commands.
before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  [node] = cluster.info.nodes;
  api = new Api(cluster, 1);
  const queue = "orders";
  const message = {
    cmd: "addmsg",
    body: "PRIVATE",
    publisherkey: "PRIVATE",
    attributes: { PRIVATE: "PRIVATE" },
    durability: 1,
  };
  await api.ok("queue/create", { name: queue });
  await api.ok("topic/create", { name: "news" });
  await api.ok("exchange/create", { name: "events" });
  await api.ok("policy/set", { name: "short", pattern: "^events", definition: '{"max-length":1}' });
  await api.ok("subscription/create", { name: "cms", topic: "news" });
  await api.ok("schedule/create", { name: "nightly", queue, every: "1d", body: "PRIVATE", key: "PRIVATE" });
  await api.administer("news", message);
  ({ id } = await api.administer(queue, message));
  const { client } = await logIn(api.key, "subscriber", { capacity: 1 });
  await client.message();
  succeeds(await client.ask({ id, ack: 0, reason: "PRIVATE" }));
  await api.administer(queue, { ...message, jobid: "PRIVATE" });
  await api.administer(queue, message);
  ({ task } = await api.ok("replay/start", { subscription: "cms", from: "1h ago", key: 'PRIVATE"PRIVATE' }));
  await until(async () => /PRIVATE/.test(JSON.stringify(await api.ok("problem/list"))));
  for (const name of Object.keys(ALLOWED)) keys[name] = (await api.withKey(name, `*:${name}`)).key;
});
after(() => cluster.down());

function fieldsOf(name) {
  const { example, schema } = description.paths[`/v1/${name}`].post.requestBody.content["application/json"];
  const fields = { ...Object.fromEntries((schema.required ?? []).map((field) => [field, "x"])), ...example };
  if (typeof fields.id === "string") fields.id = name.startsWith("task/") ? task : id;
  if (name === "subscription/unbind") fields.name = "cms";
  return fields;
}

/** Yields [name, outcome, text] for each admin command, and for each request of a queue's administrator. */
async function* adminReplies(key) {
  const c = await HttpConnection.open(node.admin, { ca: cluster.ca });
  const post = (path, fields) =>
    c.ask(
      httpRequest("POST", `/v1/${path}`, { authorization: `Bearer ${key.id}:${key.secret}` }, JSON.stringify(fields)),
    );
  for (const usage of (await api.ok("command/list")).commands) {
    const command = usage.split(" ", 2);
    const name = command.join("/");
    if (description.paths[`/v1/${name}`]) {
      const { status, text } = await post(name, fieldsOf(name));
      JSON.parse(text);
      yield [name, status === 404 && SEARCHES.test(name) ? 403 : status, text];
    } else {
      const body = JSON.stringify({ argv: [...command, ...(ARGV[name] ?? [])] });
      const response = await new Api(cluster, 1, key).fetch("POST", "/v1/control", { body });
      const [text] = /.*"exit":.*/.exec(response.body);
      const reply = JSON.parse(text);
      const { exit } = (name === "definitions/batch" && reply.json.results[0].failure) || reply;
      yield [name, exit === 0 ? 200 : /requires (the \w+|a) permission/.test(text) && 403, text];
    }
  }
  for (const request of adminRequests()) {
    const { status, text } = await post("admin/request", { queue: "orders", request });
    yield [request.cmd, status, text];
  }
  c.drop();
}

const today = new Date();
const adminRequests = () => [
  ...words("getlivestats getcfg audit notifications").map((cmd) => ({ cmd })),
  ...words("getmsgs getdlqmsgs").map((cmd) => ({ cmd, after: id, count: 1 })),
  ...words("getstats getusage").map((cmd) => ({
    cmd,
    year: today.getUTCFullYear(),
    month: today.getUTCMonth() + 1,
    day: today.getUTCDate(),
    average: false,
    totals: false,
  })),
  ...words("getmsg getdlqmsg history delmsg movetodlq deldlqmsg redrive").map((cmd) => ({ cmd, id })),
  { cmd: "addmsg", body: "x" },
  { cmd: "setcfg", "max-subscriber-capacity": 1 },
  { cmd: "purge", count: 1, state: "all" },
];

async function* awsReplies(key) {
  const arn = (service, name) => `arn:aws:${service}:local:000000000000:${name}`;
  const send = async (name, request) => {
    const reply = await HttpConnection.once(node.sqs, request);
    return [name, /AccessDenied|AuthorizationError/.test(outcome(reply)) ? 403 : reply.status, reply.text];
  };
  const fields = { QueueUrl: "orders", QueueName: "orders", AttributeNames: ["All"], SourceArn: arn("sqs", "orders") };
  for (const action of words(`GetQueueUrl GetQueueAttributes ListQueueTags ListDeadLetterSourceQueues ListMessageMoveTasks
    CreateQueue DeleteQueue SetQueueAttributes PurgeQueue TagQueue UntagQueue AddPermission RemovePermission SendMessage
    SendMessageBatch ReceiveMessage DeleteMessage DeleteMessageBatch ChangeMessageVisibility ChangeMessageVisibilityBatch
    StartMessageMoveTask`))
    yield send(action, sqsRequest(key, action, fields));
  yield send("browse cms.dlq", sqsRequest(key, "ReceiveMessage", { QueueUrl: "cms.dlq" }));
  for (const Action of words("GetTopicAttributes Publish Subscribe DeleteTopic")) {
    const form = {
      Action,
      Version: "2010-03-31",
      TopicArn: arn("sns", "news"),
      Message: "x",
      Protocol: "sqs",
      Endpoint: arn("sqs", "orders"),
    };
    yield send(Action, sqsRequest(key, null, `${new URLSearchParams(form)}`, { service: "sns" }));
  }
  yield send("GetQueueAttributes", smqRequest(key, "GET", "/queues/orders"));
  for (const path of ["orders/messages", "orders/messages?peekonly=true", "cms.dlq/messages?peekonly=true"])
    yield send(path, smqRequest(key, "GET", `/queues/${path}`));
}

async function* webSocketReplies(key) {
  const status = (reply) => (reply.status === "Success." ? 200 : reply.code === 660 && 403);
  for (const [role, more] of [
    ["publisher"],
    ["subscriber", { capacity: 1 }],
    ["subscriber", { queuetype: "copy" }],
    ["admin"],
  ]) {
    const { client, reply } = await logIn(key, role, more);
    if (role === "admin" && key.id === "monitor") {
      for (const request of adminRequests()) {
        const answer = await client.ask(request);
        yield [request.cmd, status(answer), JSON.stringify(answer)];
      }
    } else {
      yield [role, status(reply), JSON.stringify(reply)];
    }
    await client.drop();
  }
}

for (const [permission, allowed] of Object.entries(ALLOWED)) {
  for (const replies of [adminReplies, awsReplies, webSocketReplies]) {
    test(`${permission} allows only what its table lists: ${replies.name}`, async () => {
      const hidden = permission === "backup" ? /PRIVATE|orders|news|cms/ : /PRIVATE/;
      const wrong = [];
      for await (const [name, status, text] of replies(keys[permission]))
        if (status !== (allowed.includes(name) ? 200 : 403) || (status === 200 ? hidden : /PRIVATE/).test(text))
          wrong.push(`${name}: ${status} ${text.slice(0, 300)}`);
      assert.deepEqual(wrong, []);
    });
  }

  test(`${permission} allows no AMQP link`, async () => {
    const c = await Connection.open(node.amqp_login, { key: keys[permission] });
    await assert.rejects(c.sender("orders"), /unauthorized-access/);
    for (const address of ["orders", "cms.dlq"])
      for (const distribution_mode of ["move", "copy"])
        await assert.rejects(c.receiver("", { source: { address, distribution_mode } }), /unauthorized-access/);
    await c.end();
  });
}

test("inspect shows the data that monitor omits", async () => {
  const inspector = await api.withKey("inspector", "*:inspect");
  for (const name of words("queue/inspect schedule/show task/show admin/events problem/list"))
    assert.match(JSON.stringify(await inspector.ok(name, fieldsOf(name))), /PRIVATE/, name);
});

test("holdfastctl works with each permission, and backup needs the pattern *", async () => {
  const ctl = (key, ...args) => {
    writeFileSync(`${cluster.dir}/key`, `${key.id}:${key.secret}`, { mode: 0o600 });
    const remote = ["--url", node.admin, "--ca", cluster.info.ca, "--key-file", `${cluster.dir}/key`];
    return execFileSync(program("ctl", "holdfastctl"), [...args, ...remote], { encoding: "utf8" });
  };
  assert.match(ctl(keys.backup, "backup", `${cluster.dir}/backup`), /orders/);
  assert.match(ctl(keys.backup, "backup", "expect"), /overdue after/);
  for (const age of ["off", "366d"]) assert.throws(() => ctl(keys.backup, "backup", "expect", age), /admin permission/);
  assert.match(ctl(keys.monitor, "queue", "show", "orders"), /orders/);
  for (const allow of ["orders:backup", "o*:backup", "queues/*:backup"])
    assert.equal(await api.status("key/create", { name: "partial", allow }), 400);
});
