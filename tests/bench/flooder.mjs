// The flooder of noisy_neighbor.mjs, which starts it as a child process. Each of its connections publishes or consumes
// with `depth` messages in flight. Without a depth, it publishes as fast as the node accepts input, and ignores all
// errors. It prepares its requests once, so that it needs far less CPU than the node.
//
// The flooder sends "started", and then replies to any message with the number of messages that it has passed.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { Client } from "../e2e/lib/harness.mjs";
import { frame } from "../e2e/lib/raw.mjs";
import { HttpConnection } from "../e2e/lib/sqs_smq.mjs";
import { connectAmqpSite } from "./amqp.mjs";
import { Work, clients, smq, sqs } from "./clients.mjs";

const WRITE_BYTES = 65536;
const BATCH = 10;
const WEBSOCKET_BATCH = 64;

const { protocol, node, ca, key, queue, body, connections, depth, drains } = JSON.parse(process.argv[2]);
const work = new Work(Number.MAX_SAFE_INTEGER);
const site = {
  cluster: { ca: readFileSync(ca), info: { access_key: key } },
  node,
  queue,
  body,
  durability: 2,
  nextKey: () => undefined,
};

/** Returns a function that starts writing the request to the socket repeatedly. The responses are discarded. */
function repeat(socket, request) {
  const data = Buffer.concat(Array(Math.ceil(WRITE_BYTES / request.length)).fill(request));
  const write = () => socket.write(data, () => setImmediate(write));
  socket
    .removeAllListeners("data")
    .on("close", () => assert.fail("the node has closed a connection"))
    .resume();
  return write;
}

/** Returns a text frame of less than 126 bytes with a mask of zero. */
const shortFrame = (json) => `\x81${String.fromCharCode(128 + json.length)}\0\0\0\0${json}`;

/** Passes the payloads of the data frames of each read to onRead(). */
function readFrames(socket, onRead) {
  let rest = Buffer.alloc(0);
  socket.removeAllListeners("data").on("data", (part) => {
    const [data, payloads] = [Buffer.concat([rest, part]), []];
    let at = 0;
    while (at + 10 <= data.length) {
      const code = data[at + 1];
      const start = at + (code < 126 ? 2 : code === 126 ? 4 : 10);
      const end = start + (code < 126 ? code : code === 126 ? data.readUInt16BE(at + 2) : data.readUInt32BE(at + 6));
      if (end > data.length) break;
      if ((data[at] & 8) === 0) payloads.push(data.latin1Slice(start, end));
      at = end;
    }
    rest = data.subarray(at);
    onRead(payloads);
  });
}

function batchFrame() {
  const entry = Buffer.concat([Buffer.from([4, 0, 0, 0, 0, 0, 2]), Buffer.from(body)]);
  entry.writeUInt32LE(body.length, 2);
  const header = Buffer.from([1, WEBSOCKET_BATCH, ...Array(9).fill(0)]);
  return frame(Buffer.concat([header, ...Array(WEBSOCKET_BATCH).fill(entry)])).fill(0x82, 0, 1);
}

function drainWebSocket(socket) {
  readFrames(socket, (payloads) => {
    const deliveries = payloads.filter((payload) => !payload.includes('"status"'));
    socket.write(deliveries.map((json) => shortFrame(`{${json.match(/"id":"[^"]*"/)[0]},"ack":1}`)).join(""), "latin1");
    work.finish(payloads.length - deliveries.length);
  });
  return () => socket.write(shortFrame(`{"capacity":${depth}}`), "latin1");
}

async function connectWebSocket(batch) {
  // readFrames() ignores pings, so the one after the login must not be answered either.
  const client = await Client.open(node.url + queue, site.cluster.ca, { perMessageDeflate: false, autoPong: false });
  const reply = await client.ask({
    username: key.id,
    password: key.secret,
    queuetype: "distribute",
    extended: true,
    ...(drains ? { role: "subscriber", capacity: 0 } : { role: "publisher", batch }),
  });
  assert.equal(reply.code, undefined, reply.reason);
  const socket = client.socket._socket;
  if (drains) return drainWebSocket(socket);
  const [request, each] = batch ? [batchFrame(), WEBSOCKET_BATCH] : [frame(JSON.stringify({ body, durability: 2 })), 1];
  if (depth === undefined) return repeat(socket, request);
  const all = Buffer.concat(Array(depth / each).fill(request));
  readFrames(socket, (replies) => {
    assert.ok(!replies[0]?.includes("Failure"), replies[0]);
    socket.write(all.subarray(0, replies.length * request.length));
    work.finish(replies.length * each);
  });
  return () => socket.write(all);
}

async function connectHttp(requests) {
  if (drains) {
    const consumer = await clients[`${protocol}-${BATCH}`].connect(site);
    return () => consumer.consume(work);
  }
  const connection = await HttpConnection.open(node.sqs_tls, { ca: site.cluster.ca });
  await connection.ask(requests(site).hello()); // Ends the login timeout.
  const batch = Math.min(depth ?? BATCH, BATCH);
  const request = requests(site).send(batch);
  if (depth === undefined) return repeat(connection.socket, request);
  return async () => {
    for (; ; work.finish(batch)) assert.ok((await connection.ask(request)).status < 300);
  };
}

async function connectAmqp() {
  const connection = await connectAmqpSite({ ...site, depth, ignoresErrors: depth === undefined });
  return () => (drains ? connection.consume(work) : connection.publish(work));
}

const connect = {
  websocket: () => connectWebSocket(false),
  batches: () => connectWebSocket(true),
  sqs: () => connectHttp(sqs),
  smq: () => connectHttp(smq),
  amqp: connectAmqp,
}[protocol];

process.on("disconnect", () => process.exit()); // The flood ends with the benchmark, however that ends.
process.on("message", () => process.send(Number.MAX_SAFE_INTEGER - work.unfinished));
const starters = [];
while (starters.length < connections)
  starters.push(...(await Promise.all(Array.from({ length: Math.min(32, connections - starters.length) }, connect))));
if (depth === undefined) setPriority(constants.priority.PRIORITY_LOW);
process.send("started");
for (const start of starters) start();
