// The flooder of noisy_neighbor.mjs, which starts it as a child process. It publishes as fast as the node accepts input,
// and ignores all errors. It prepares its requests once, so that it needs far less CPU than the node.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { constants, setPriority } from "node:os";
import { Client } from "../e2e/lib/harness.mjs";
import { frame } from "../e2e/lib/raw.mjs";
import { HttpConnection } from "../e2e/lib/sqs_smq.mjs";
import { connectAmqpSite } from "./amqp.mjs";
import { Work, smq, sqs } from "./clients.mjs";

const WRITE_BYTES = 65536;
const BATCH = 10;

const { protocol, node, ca, key, queue, body } = JSON.parse(process.argv[2]);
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

async function connectWebSocket() {
  const client = await Client.open(node.url + queue, site.cluster.ca, { perMessageDeflate: false });
  const reply = await client.ask({
    username: key.id,
    password: key.secret,
    role: "publisher",
    queuetype: "distribute",
  });
  assert.equal(reply.code, undefined, reply.reason);
  return repeat(client.socket._socket, frame(JSON.stringify({ body, durability: 2 })));
}

async function connectHttp(requests) {
  const { socket } = await HttpConnection.open(node.sqs_tls, { ca: site.cluster.ca });
  return repeat(socket, requests(site).send(BATCH));
}

async function connectAmqp() {
  const connection = await connectAmqpSite({ ...site, ignoresErrors: true });
  return () => connection.publish(new Work(Infinity));
}

const [connections, connect] = {
  websocket: [4, connectWebSocket],
  sqs: [64, () => connectHttp(sqs)],
  smq: [64, () => connectHttp(smq)],
  amqp: [16, connectAmqp],
}[protocol];

process.on("disconnect", () => process.exit()); // The flood ends with the benchmark, however that ends.
const starters = await Promise.all(Array.from({ length: connections }, connect));
setPriority(constants.priority.PRIORITY_LOW);
process.send("started");
for (const start of starters) start();
