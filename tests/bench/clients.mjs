// The load for protocols.mjs. `clients` has an entry for each protocol and batch size.
//
// A site is the target of the load: { cluster, node, queue, body, durability, nextKey() }. nextKey() may return
// undefined. A client has these members:
//   inFlight          The maximum number of outstanding messages per connection.
//   goal              The maximum cost of a message relative to the first client. Optional.
//   connect(site)     Returns an authenticated TLS connection with these methods:
//     publish(work)   Publishes until work.take() returns 0, and waits for all confirmations.
//     prepare()       Does the unmeasured setup for consume(). Optional.
//     consume(work)   Receives and acknowledges the messages, and reports each with work.finish().
//     close()
import assert from "node:assert/strict";
import { setImmediate } from "node:timers/promises";
import { Client } from "../e2e/lib/harness.mjs";
import { HttpConnection, elements, smqRequest, sqsRequest } from "../e2e/lib/sqs_smq.mjs";
import { WINDOW, connectAmqpSite } from "./amqp.mjs";

/** A number of messages that several connections share. */
export class Work {
  constructor(count) {
    this.left = this.unfinished = count;
    this.finished = new Promise((done) => {
      this.done = done;
    });
  }

  /** Claims up to max messages and returns their number. */
  take(max) {
    const count = Math.min(max, this.left);
    this.left -= count;
    return count;
  }

  finish(count) {
    this.unfinished -= count;
    if (this.unfinished === 0) this.done();
  }
}

// --- WebSocket ---

/** Passes each frame to take(). All responses to one read are sent in one write, as a fast client would do. */
function onFrames({ socket, frames }, take) {
  const stream = socket._socket;
  for (const frame of frames.splice(0)) take(frame);
  socket.removeAllListeners("message").on("message", (data) => {
    if (stream.writableCorked === 0) {
      stream.cork();
      setImmediate().then(() => stream.uncork());
    }
    const frame = JSON.parse(data);
    assert.equal(frame.code, undefined, frame.status);
    take(frame);
  });
}

async function connectWebSocket({ cluster, node, body, durability, nextKey }, window) {
  const socket = { perMessageDeflate: false };
  const publisher = await cluster.publisher({ node: node.id - 1, socket });
  let subscriber;
  return {
    publish(work) {
      const send = () => work.take(1) && publisher.send({ body, durability, publisherkey: nextKey() });
      onFrames(publisher, () => {
        work.finish(1);
        send();
      });
      for (let i = 0; i < window; i++) send();
      return work.finished;
    },
    async prepare() {
      subscriber = await Client.open(node.url, cluster.ca, socket);
    },
    async consume(work) {
      await subscriber.ask(cluster.login("subscriber", { capacity: window }));
      onFrames(subscriber, ({ id, status }) =>
        status === undefined ? subscriber.send({ id, ack: 1 }) : work.finish(1),
      );
      await work.finished;
    },
    close: () => Promise.all([publisher.drop(), subscriber?.drop()]),
  };
}

// --- SQS and SMQ: each function builds one protocol's requests and extracts its receipt handles ---

const entries = (items) => items.map((item, i) => ({ Id: String(i), ...item }));

export function sqs({ cluster, queue, body, nextKey }) {
  const request = (action, parameters) =>
    sqsRequest(cluster.info.access_key, action, { QueueUrl: queue, ...parameters });
  const oneOrBatch = (action, items) =>
    items.length === 1 ? request(action, items[0]) : request(`${action}Batch`, { Entries: entries(items) });
  return {
    hello: () => request("GetQueueAttributes"),
    send: (count) =>
      oneOrBatch(
        "SendMessage",
        Array.from({ length: count }, () => ({ MessageBody: body, MessageGroupId: nextKey() })),
      ),
    receive: (count) => request("ReceiveMessage", { MaxNumberOfMessages: count, WaitTimeSeconds: 20 }),
    handles: (text) => JSON.parse(text).Messages.map((m) => m.ReceiptHandle),
    remove: (handles) =>
      oneOrBatch(
        "DeleteMessage",
        handles.map((ReceiptHandle) => ({ ReceiptHandle })),
      ),
  };
}

export function smq({ cluster, queue, body }) {
  const request = (method, path, xml) => smqRequest(cluster.info.access_key, method, `/queues/${queue}${path}`, xml);
  const element = (name, text) => `<${name}>${text}</${name}>`;
  const message = element("Message", element("MessageBody", body));
  return {
    hello: () => request("GET", ""),
    send: (count) => request("POST", "/messages", count === 1 ? message : element("Messages", message.repeat(count))),
    receive: (count) => request("GET", `/messages?waitseconds=20${count === 1 ? "" : `&numOfMessages=${count}`}`),
    handles: (text) => elements(text, "ReceiptHandle"),
    remove: (handles) =>
      handles.length === 1
        ? request("DELETE", `/messages?ReceiptHandle=${handles[0]}`)
        : request(
            "DELETE",
            "/messages",
            element("ReceiptHandles", handles.map((handle) => element("ReceiptHandle", handle)).join("")),
          ),
  };
}

async function connectPull(site, protocol, batch) {
  const connection = await HttpConnection.open(site.node.sqs_tls, { ca: site.cluster.ca });
  async function ask(request) {
    await setImmediate(); // Sends the requests of one event loop iteration together, like the WebSocket client.
    const { status, text } = await connection.ask(request);
    assert.ok(status >= 200 && status < 300 && !text.includes("SenderFault"), `${status} ${text}`);
    return text;
  }
  await ask(protocol.hello());
  return {
    async publish(work) {
      for (let count; (count = work.take(batch)) > 0; work.finish(count)) await ask(protocol.send(count));
    },
    async consume(work) {
      for (let owed = 0; (owed += work.take(batch - owed)) > 0;) {
        const handles = protocol.handles(await ask(protocol.receive(owed)));
        await ask(protocol.remove(handles));
        work.finish(handles.length);
        owed -= handles.length;
      }
    },
    close: () => connection.drop(),
  };
}

const websocket = (window) => ({ inFlight: window, connect: (site) => connectWebSocket(site, window) });
const pull = (protocol, batch, goal) => ({
  inFlight: batch,
  goal,
  connect: (site) => connectPull(site, protocol(site), batch),
});

export const clients = {
  websocket: websocket(WINDOW),
  amqp: { inFlight: WINDOW, goal: 1.1, connect: connectAmqpSite },
  "websocket-10": websocket(10),
  "sqs-10": pull(sqs, 10, 1),
  "smq-10": pull(smq, 10, 1),
  "websocket-1": websocket(1),
  "sqs-1": pull(sqs, 1, 3),
  "smq-1": pull(smq, 1, 3),
};
