// Tests that the consumers of all four protocols are listed with their identities. All clients use a follower.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import {
  ChangeMessageVisibilityCommand,
  DeleteMessageCommand,
  ReceiveMessageCommand,
  SQSClient,
} from "@aws-sdk/client-sqs";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, elements, smqRequest } from "../lib/sqs_smq.mjs";

let cluster;
let leader;
let node; // The follower that all clients use.
let api;
let key;
let websocket;
let amqp;
let sqs;
let received; // The message that the SQS client has leased.
const QueueUrl = "http://localhost/000000000000/jobs";

before(async () => {
  cluster = await Cluster.up();
  leader = await cluster.waitLeader();
  node = cluster.info.nodes[leader % 3];
  api = new Api(cluster, node.id);
  key = await api.ok("key/create", { name: "worker", allow: "jobs:consume" });
  await api.ok("queue/declare", { name: "jobs", settings: { "lease-secs": 600 } });
  for (let i = 0; i < 5; i++) await api.administer("jobs", { cmd: "addmsg", body: `job ${i}`, durability: 1 });
});
after(async () => {
  await websocket?.drop();
  amqp?.end();
  sqs?.destroy();
  cluster.down();
});

async function subscribe(fields) {
  const c = await Client.open(`${node.url}jobs`, cluster.ca);
  c.loginReply = succeeds(
    await c.ask({
      username: key.id,
      password: key.secret,
      role: "subscriber",
      queuetype: "distribute",
      capacity: 1,
      ...fields,
    }),
  );
  return c;
}

const receiveSmq = () =>
  HttpConnection.once(
    node.sqs,
    smqRequest(key, "GET", "/queues/jobs/messages", "", {
      headers: { "user-agent": "aliyun-sdk-python/1.1.5 (Linux)" },
    }),
  );
const list = async () => (await api.ok("consumer/list", { queue: "jobs" })).sessions;
const find = async (protocol) => (await list()).find((row) => row.protocol === protocol);
const summary = (row) => [
  row.protocol,
  row.state,
  row.address,
  row.client_name,
  row.client_library,
  row.access_key,
  row.in_flight,
];
const port = (socket) => `127.0.0.1:${socket.localPort}`;
const sessions = () => [
  ["websocket", "connected", websocket.address, "pod-1:7", "holdfast-test/1.0", "worker", 1],
  ["amqp", "connected", port(amqp.socket), "pod-2", "rhea/3.0.5", "worker", 1],
];

test("every consumer shows its identity, its in-flight count and the age of its oldest message", async () => {
  const startedMs = Date.now();
  websocket = await subscribe({ clientname: "pod-1:7", clientlibrary: "holdfast-test/1.0" });
  const { localAddress, localPort, localFamily } = websocket.socket._socket;
  websocket.address = localFamily === "IPv6" ? `[${localAddress}]:${localPort}` : `${localAddress}:${localPort}`;
  await websocket.message();
  amqp = await Connection.open(node.amqp_login, {
    key,
    container_id: "pod-2",
    properties: { platform: "node", product: "rhea", version: "3.0.5" },
  });
  await (await amqp.receiver("jobs")).receive();
  sqs = new SQSClient({
    endpoint: node.sqs.replace("localhost", "127.0.0.1"),
    region: "local",
    useQueueUrlAsEndpoint: false,
    userAgentAppId: "pod-3",
    credentials: { accessKeyId: key.id, secretAccessKey: key.secret },
  });
  [received] = (await sqs.send(new ReceiveMessageCommand({ QueueUrl }))).Messages;
  await sqs.send(new ReceiveMessageCommand({ QueueUrl }));
  assert.equal(elements((await receiveSmq()).text, "MessageBody").length, 1);

  const rows = await list();
  assert.match(rows[2].client_library, /^aws-sdk-js\/3\.[\d.]+$/);
  assert.deepEqual(rows.map(summary), [
    ...sessions(),
    ["sqs", "polling", "127.0.0.1", "pod-3", rows[2].client_library, "worker", 2],
    ["smq", "polling", "127.0.0.1", undefined, "aliyun-sdk-python/1.1.5", "worker", 1],
  ]);
  for (const row of rows)
    assert.ok(
      row.oldest_in_flight_ms >= 0 && row.oldest_in_flight_ms < Date.now() - startedMs + 60000,
      JSON.stringify(row),
    );
  await until(async () => (await list()).every((row, i) => row.oldest_in_flight_ms > rows[i].oldest_in_flight_ms));

  const inspected = await api.ok("queue/inspect", { name: "jobs" });
  assert.deepEqual(inspected.sessions.map(summary), rows.map(summary));
  assert.deepEqual([inspected.session_count, inspected.leases.count, inspected.leases.unattributed], [4, 3, 0]);
  const table = printed("--socket", node.socket, "consumer", "list");
  assert.match(table, /^jobs +2 +amqp +connected +1 +\d+s +pod-2 +127\.0\.0\.1:\d+ +rhea\/3\.0\.5 +worker$/m);
  assert.match(table, /^jobs +- +smq +polling +1 +\d+s +- +127\.0\.0\.1 +aliyun-sdk-python\/1\.1\.5 +worker$/m);
});

test("a new leader learns the identities again, and attributes a lease when it is extended", async () => {
  cluster.run("kill", String(leader));
  await cluster.waitLeader(leader);
  await until(async () =>
    (await api.ask("consumer/list", { queue: "jobs" })).json.sessions?.every((row) => row.state === "connected"),
  );
  assert.deepEqual((await list()).map(summary), sessions());
  assert.ok((await list()).every((row) => row.oldest_in_flight_ms > 0));
  assert.equal((await api.ok("queue/inspect", { name: "jobs" })).leases.unattributed, 3);

  await sqs.send(
    new ChangeMessageVisibilityCommand({ QueueUrl, ReceiptHandle: received.ReceiptHandle, VisibilityTimeout: 600 }),
  );
  const row = await find("sqs");
  assert.deepEqual([row.client_name, row.in_flight], ["pod-3", 1]);
  await sqs.send(new DeleteMessageCommand({ QueueUrl, ReceiptHandle: received.ReceiptHandle }));
  assert.equal((await find("sqs")).in_flight, 0);
  await receiveSmq();
  assert.equal((await find("smq")).in_flight, 0, "a poller that received nothing is listed");
});

test("a saved session keeps its identity until another client resumes it", async () => {
  await websocket.drop();
  const saved = await until(async () => (await list()).find((row) => row.state === "saved"));
  assert.deepEqual(
    summary(saved),
    sessions()[0].map((value, i) => (i === 1 ? "saved" : value)),
  );

  const hostile = `\x1b[2J"a\\\n\u009b\u202e${"é".repeat(100)}`;
  websocket = await subscribe({ sessionid: websocket.loginReply.sessionid, clientname: hostile, clientlibrary: 7 });
  const row = await find("websocket");
  assert.deepEqual(
    [row.session, row.client_name, row.client_library],
    [saved.session, `?[2J"a\\???${"é".repeat(59)}`, undefined],
  );
});
