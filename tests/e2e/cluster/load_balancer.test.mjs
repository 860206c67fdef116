// Tests a cluster behind real HAProxy with the shipped configuration. See docs/operations/load-balancer.md.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { BALANCER, startHAProxy } from "../lib/haproxy.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, httpRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const [HTTP_PROXY, CLIENT, FORGED] = ["127.0.0.3", "127.0.0.9", "192.0.2.66"];
const CHECK = "GET /readyz HTTP/1.1\r\nHost: any\r\n\r\n";
const PROXY_HEADER = `PROXY TCP4 ${FORGED} 127.0.0.1 1 1\r\n`;
const forged = { "x-forwarded-for": FORGED };
let cluster, node, key, haproxy;
let front; // The URLs of HAProxy.

const from = (localAddress) => ({ ca: cluster.ca, localAddress, family: 4 });
const ask = (url, request, address = CLIENT) => HttpConnection.once(url, request, from(address));
const create = (QueueName, headers, signer = key) => sqsRequest(signer, "CreateQueue", { QueueName }, { headers });
const ctl = (...args) =>
  printed(...args, "--url", front.admin, "--ca", cluster.info.ca, "--key-file", join(cluster.dir, "access-key.json"));
const addresses = (...names) => {
  const events = ctl("audit", "--json").trim().split("\n").map(JSON.parse);
  return names.map((name) => events.findLast((event) => event.name === name)?.address);
};
const logs = () => [1, 2, 3].map((id) => cluster.run("logs", String(id))).join("\n");

before(async () => {
  // The second network includes the load balancer, which must not let its clients use X-Forwarded-For.
  const set = { "proxy-protocol-from": `2001:db8::/32, ${BALANCER}`, "forwarded-for-from": `${BALANCER}/31` };
  cluster = await Cluster.up({ set: { ...set, "sign-in-key": "sso", "sign-in-groups": "ops=local" } });
  [node, key] = [cluster.info.nodes[0], cluster.info.access_key];
  haproxy = await startHAProxy(cluster);
  front = haproxy.front;
});
after(() => {
  haproxy?.kill();
  cluster?.down();
});

test("the SQS and admin ports answer /readyz and close, and the WebSocket port returns 400", async () => {
  await until(async () => (await ask(node.metrics, CHECK)).status === 200);
  for (const url of [node.sqs, node.sqs_tls, node.admin]) {
    const connection = await HttpConnection.open(url, from(CLIENT));
    const { status, text } = await connection.ask(CHECK + CHECK);
    assert.deepEqual([status, text, (await connection.ask()).status], [200, "ok\n", 0]);
  }
  assert.doesNotMatch(logs(), /auth\.failed|proxy\.rejected|client\.re/);
  assert.equal((await ask(node.url.replace("wss", "https"), CHECK)).status, 400);
});

test("every protocol and holdfastctl work through HAProxy, and the audit log has the real client", async () => {
  const { text } = await ask(front.sqs_tls, create("by-sqs", forged));
  assert.match(JSON.parse(text).QueueUrl, /^https:\/\/localhost\/\d+\/by-sqs$/); // The Host header of the request.
  const amqp = await Connection.open(front.amqps, { key, tls: from(CLIENT) });
  await amqp.sender("by-amqp");
  await amqp.close();
  const admin = await Client.open(`${front.url}$control`, cluster.ca, { ...from(CLIENT), headers: forged });
  await admin.ask({ username: key.id, password: key.secret });
  await admin.ask({ cmd: "topic declare", name: "by-wss" });
  await admin.drop();
  ctl("queue", "create", "by-tool");
  assert.deepEqual(addresses("by-sqs", "by-amqp", "topics/by-wss", "by-tool"), [CLIENT, CLIENT, CLIENT, "127.0.0.1"]);
});

test("the consumer list, the client list and the log have the real client", async () => {
  const consumer = await Client.open(front.url, cluster.ca, from(CLIENT));
  await consumer.ask(cluster.login("subscriber", { capacity: 1 }));
  assert.ok(ctl("consumer", "list", "demo", "--json").includes(`"${CLIENT}:`));
  assert.ok(ctl("client", "list", "--prefix", "websocket", "--json").includes(`"${CLIENT}:`));
  await consumer.drop();
  await ask(front.sqs_tls, create("denied", forged, { ...key, secret: "wrong" }));
  await until(() => new RegExp(`auth.failed.*address="?${CLIENT}`).test(logs()));
});

test("X-Forwarded-For applies to one request, and only from a trusted proxy", async () => {
  const sqs = await HttpConnection.open(node.sqs, from(HTTP_PROXY));
  await sqs.ask(create("first", { "x-forwarded-for": `${FORGED}, 192.0.2.1` }));
  await sqs.ask(create("second", { "x-forwarded-for": "2001:db8::2" }));
  assert.match(ctl("client", "list"), /\[2001:db8::2\](?!:)/);
  await sqs.ask(create("third"));
  sqs.drop();
  await ask(node.sqs, create("direct", forged));
  const command =
    `POST /v1/queue/create HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer ${key.id}:${key.secret}\r\n` +
    'X-Forwarded-For: 192.0.2.4\r\nContent-Length: 14\r\n\r\n{"name":"api"}';
  await ask(node.admin, command, HTTP_PROXY);
  const expected = { first: "192.0.2.1", second: "[2001:db8::2]", third: HTTP_PROXY, direct: CLIENT, api: "192.0.2.4" };
  assert.deepEqual(addresses(...Object.keys(expected)), Object.values(expected));
});

test("a sign-in proxy in front of HAProxy reports the person's address only if it is trusted", async () => {
  const { secret } = cluster.ctl(1, "key", "create", "sso", "--allow", "none:monitor");
  const headers = {
    authorization: `Basic ${btoa(`ann:sso:${secret}`)}`,
    "content-type": "application/json",
    "x-forwarded-user": "ann",
    "x-forwarded-groups": "ops",
    "x-forwarded-for": "192.0.2.5",
  };
  for (const [name, address] of Object.entries({ trusted: HTTP_PROXY, untrusted: CLIENT }))
    await ask(front.admin, httpRequest("POST", "/v1/queue/create", headers, JSON.stringify({ name })), address);
  assert.deepEqual(addresses("trusted", "untrusted"), ["192.0.2.5", CLIENT]);
  assert.match(ctl("audit"), /name=trusted .*person=ann .*client_address=192\.0\.2\.5/);
});

test("X-Forwarded-Proto counts only from a trusted proxy", async () => {
  const request = create("scheme", { "x-forwarded-proto": "https" });
  assert.match((await ask(node.sqs, request, HTTP_PROXY)).text, /"https:/);
  assert.match((await ask(node.sqs, request)).text, /"http:/);
});

test("the load balancer must send exactly one PROXY header, and nobody else may send one", async () => {
  assert.equal((await ask(node.sqs, PROXY_HEADER + CHECK, BALANCER)).status, 200);
  assert.equal((await ask(node.sqs, PROXY_HEADER + PROXY_HEADER + CHECK, BALANCER)).status, 400);
  assert.equal((await ask(node.sqs, PROXY_HEADER + CHECK)).status, 400);
  assert.equal((await ask(node.sqs, PROXY_HEADER + CHECK, HTTP_PROXY)).status, 400);
  assert.equal((await ask(node.sqs, CHECK, BALANCER)).status, 0);
  await until(() => /proxy\.rejected.*127\.0\.0\.2/.test(cluster.run("logs", "1")));
});

test("HAProxy avoids a stopped leader, and keeps the admin port available without a quorum", async () => {
  await cluster.command("stop", "2");
  for (let i = 0; i < 3; i++) assert.equal((await ask(front.sqs_tls, create(`later-${i}`))).status, 200);
  const leader = await cluster.waitLeader(2);
  const last = cluster.info.nodes.find(({ id }) => id !== 2 && id !== leader);
  await cluster.command("kill", String(leader));
  await until(() => new RegExp(`ready/node${last.id} is DOWN.*code: 503`).test(haproxy.log));
  for (const url of [last.sqs, last.sqs_tls, front.admin])
    await until(async () => (await ask(url, CHECK)).text === "not ready\n");
  await cluster.command("start", "2");
  await until(async () => (await ask(front.sqs_tls, create("recovered"))).status === 200);
});
