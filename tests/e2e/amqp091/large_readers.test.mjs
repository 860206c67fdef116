// Tests that every protocol and tool can receive a message above 1 MiB, and that such messages cost no slow client its
// connection. All clients use a follower.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import net from "node:net";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import { deliveries } from "../lib/batch.mjs";
import { Cluster, program, sleep, until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, elements, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";
import { closeAll, connect, consume, get, openChannel, publish } from "./support.mjs";

const IS_LONG = process.env.HOLDFAST_LONG === "1";
const MIB = 1 << 20;
const LARGEST = 16 * MIB;
// Each body has the encoding in which JSON and XML carry it.
const BODIES = [
  ["control characters", Buffer.alloc(IS_LONG ? LARGEST : 2 * MIB, "\x01\x02\x1f"), "base64"],
  ["text", Buffer.from('"żółć" & a long line of text without escapes\n'.repeat(25000)), "utf8"],
  ["text with a late invalid byte", Buffer.concat([Buffer.alloc(MIB, "a"), Buffer.of(255)]), "base64"],
];
let cluster, node, main, key;

before(async () => {
  // With four threads, each has the smallest budgets that a node with much memory can have.
  cluster = await Cluster.up({ set: { "network-threads": 4 } });
  const leader = cluster.leader();
  node = cluster.info.nodes.find(({ id }) => id !== leader);
  key = cluster.info.access_key;
  main = await openChannel(await connect(node.amqp));
});

after(async () => {
  await closeAll();
  cluster?.down();
});

// assert.deepEqual() would need minutes to print the difference.
const assertSame = (actual, expected) => assert.ok(expected.equals(actual), `wrong body of ${actual.length} bytes`);
const md5 = (text) => createHash("md5").update(text).digest("hex");
const unescapeXml = (text) => text.replaceAll("&quot;", '"').replaceAll("&amp;", "&");
const ctl = (...args) =>
  JSON.parse(execFileSync(program("ctl", "holdfastctl"), ["--json", ...args], { maxBuffer: 2 * LARGEST }));
const asClient = () => ["--url", node.url, "--ca", cluster.info.ca, "--login-file", `${cluster.dir}/logins.json`];
const cutoffs = async () => value(await scrape(node), "holdfast_clients_cut_off_total", { reason: "memory" });

async function sendWithAmqp10(queue, body, url = node.amqp) {
  const connection = await Connection.open(url);
  const sender = await connection.sender(queue);
  const delivery = sender.rhea.send({ body: String(body) });
  await until(() => delivery.remote_settled || sender.error, 300000); // sender.send() would time out on a slow link.
  assert.equal(delivery.remote_state?.constructor.composite_type, "accepted", sender.error?.message);
  await connection.close();
}

for (const [i, [name, body, encoding]] of BODIES.entries()) {
  test(`every protocol and tool receives a large message of ${name}`, async () => {
    const isBase64 = encoding === "base64";
    const check = ({ type, body: text }) => {
      assert.equal(type, isBase64 ? 2 : 1);
      assertSame(Buffer.from(text, encoding), body);
    };
    if (i === 1) await sendWithAmqp10("demo", body);
    else await publish(main, "", "demo", body);

    const { id } = cluster.ctl(node.id, "msg", "list", "--queue", "demo").messages[0];
    check(ctl("--socket", node.socket, "msg", "get", id, "--queue", "demo").msg);
    check(
      ctl(
        "msg",
        "get",
        id,
        ...[
          "--url",
          node.admin,
          "--ca",
          cluster.info.ca,
          "--key-file",
          `${cluster.dir}/access-key.json`,
          "--queue",
          "demo",
        ],
      ).msg,
    );
    const api = new Api(cluster, node.id);
    const part = await api.administer("demo", { cmd: "getmsg", id, offset: MIB });
    assert.equal(part.body_bytes, body.length);
    assertSame(Buffer.from(part.body_part, "base64"), body.subarray(MIB, 2 * MIB));
    const shown = await api.ok("msg/inspect", { queue: "demo", id });
    assert.deepEqual([shown.body_bytes, shown.body_truncated], [body.length, true]);

    const ask = async (request) => (await HttpConnection.once(node.sqs, request)).text;
    const receive = { QueueUrl: `${node.sqs}/000000000000/demo`, VisibilityTimeout: 0, WaitTimeSeconds: 20 };
    const [json] = JSON.parse(
      await ask(sqsRequest(key, "ReceiveMessage", { ...receive, AttributeNames: ["All"] })),
    ).Messages;
    check({ type: json.Attributes.BodyEncoding === "base64" ? 2 : 1, body: json.Body });
    assert.equal(json.MD5OfBody, md5(json.Body));
    const form = new URLSearchParams({ Action: "ReceiveMessage", ...receive, "AttributeName.1": "All" });
    for (const [request, bodyName, md5Name] of [
      [sqsRequest(key, "", String(form)), "Body", "MD5OfBody"],
      [smqRequest(key, "GET", "/queues/demo/messages?peekonly=true"), "MessageBody", "MessageBodyMD5"],
    ]) {
      const xml = await until(async () => {
        const text = await ask(request);
        return text.includes(bodyName) && text;
      });
      const text = unescapeXml(elements(xml, bodyName)[0]);
      check({ type: xml.includes(">base64<") ? 2 : 1, body: text });
      assert.equal(elements(xml, md5Name)[0].toLowerCase(), md5(text));
    }

    const plain = await cluster.subscriber(1, { node: node.id - 1 });
    check(await plain.message());
    await plain.ask({ logout: true });
    const connection = await Connection.open(node.amqp);
    const received = (await (await connection.receiver("demo")).receive()).body;
    assertSame(Buffer.from(received.content ?? received), body);
    await connection.close();
    const channel = await openChannel(await connect(node.amqp, { query: { frameMax: 4096 } }));
    assertSame((await get(channel, "demo", { noAck: false })).content, body);
    await channel.close();
    const batched = await cluster.subscriber(1, { node: node.id - 1, extended: true, batch: true });
    assertSame((await deliveries(batched))[0].body, body);
    await batched.ask({ logout: true });
    check(ctl("sub", "--count", "1", ...asClient()));
  });
}

test("busy workers with large messages keep their connections, and do not hold up other consumers", async () => {
  const WORKERS = 12; // Copies of their messages would exceed the output budget of every thread.
  const body = Buffer.alloc(LARGEST, "task");
  await main.assertExchange("fan", "fanout");
  const workers = [];
  for (let i = 0; i <= WORKERS; i++) {
    await main.assertQueue(`worker-${i}`);
    await main.bindQueue(`worker-${i}`, "fan", "");
    const connection = await connect(node.amqp);
    workers.push({
      socket: connection.connection.stream,
      ...(await consume(await openChannel(connection), `worker-${i}`)),
    });
  }
  const [reader, ...busy] = workers;
  // amqplib reads only when its socket signals input.
  const listeners = busy.map(({ socket }) => socket.listeners("readable"));
  for (const { socket } of busy) socket.removeAllListeners("readable").on("readable", () => {});
  await publish(main, "fan", "", body);
  assertSame((await reader.take())[0].content, body);
  await until(() => busy.every(({ socket }) => socket.readableLength > 0 || socket.destroyed));
  assert.equal(await cutoffs(), 0);
  for (const listener of listeners[0]) busy[0].socket.on("readable", listener).emit("readable");
  assertSame((await busy[0].take())[0].content, body);
  for (const { socket } of busy) socket.destroy(new Error("the worker stops"));
});

test("an unroutable large message returns to its publisher", async () => {
  const [, body] = BODIES[1];
  const returned = new Promise((done) => main.once("return", done));
  await publish(main, "", "nowhere", body, { mandatory: true });
  assertSame((await returned).content, body);
});

/** Starts a proxy for the node's AMQP listener that forwards 1 MB per second from each client. */
async function startSlowProxy() {
  const server = net.createServer(async (client) => {
    const upstream = net.connect(new URL(node.amqp).port, "127.0.0.1");
    upstream.on("error", () => client.destroy()).pipe(client);
    try {
      for await (const chunk of client) {
        if (!upstream.write(chunk)) await once(upstream, "drain");
        await sleep(chunk.length / 1000);
      }
    } catch {
      client.destroy(); // Its publish then fails.
    }
    upstream.end();
  });
  await once(server.listen(0, "127.0.0.1").unref(), "listening");
  return `amqp://127.0.0.1:${server.address().port}`;
}

test(
  "slow uploads of the largest size succeed beside each other and beside fast ones",
  { skip: !IS_LONG },
  async () => {
    const slow = await startSlowProxy();
    const body = Buffer.alloc(LARGEST, "x");
    const send = async (url, content) => publish(await openChannel(await connect(url)), "", "uploads", content);
    await main.assertQueue("uploads");
    await consume(main, "uploads", { noAck: true });
    const uploads = [];
    for (let i = 0; i < 4; i++) uploads.push(send(slow, body), sendWithAmqp10("uploads", body, slow));
    let isDone = false;
    const all = Promise.all(uploads).finally(() => (isDone = true));
    const others = async (size, pauseMs) => {
      while (!isDone) await Promise.all([send(node.amqp, body.subarray(0, size)), sleep(pauseMs)]);
    };
    await Promise.all([all, others(100000, 200), others(LARGEST, 5000)]);
  },
);
