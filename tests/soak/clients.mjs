// Gives the real client of each protocol the same interface:
//
//   publish(target, body, delaySecs)   resolves when the cluster has confirmed the message
//   consume(queue, accept)             acknowledges the messages for which accept(body) is true, until the client ends
//   close()
import { once } from "node:events";
import { cpSync, existsSync, symlinkSync } from "node:fs";
import { createRequire } from "node:module";
import { join } from "node:path";
import * as amqplib from "../e2e/amqp091/support.mjs";
import { Connection } from "../e2e/lib/amqp.mjs";
import { REPLY_MS, root, sleep } from "../e2e/lib/harness.mjs";

const require = createRequire(join(root, "tests/e2e/package.json"));
const { SNS } = require("@aws-sdk/client-sns");
const { SQS } = require("@aws-sdk/client-sqs");
const MNS = require("@alicloud/mns");

export const TOPIC = "news";
const PREFETCH = 10;
const POLL_PAUSE_MS = 500; // This lets batches form, which saves CPU time.

async function websocket({ cluster, node, key }) {
  const library = join(cluster.dir, "library");
  if (!existsSync(library)) {
    cpSync(join(root, "src/client/js"), library, { recursive: true });
    symlinkSync(join(root, "tests/e2e/node_modules"), join(cluster.dir, "node_modules"));
  }
  const { connect } = await import(join(library, "index.js"));
  const logger = { info() {}, warn() {}, error() {} };
  const client = await connect({
    urls: node.url,
    accessKey: key,
    ca: cluster.ca,
    logger,
    publishTimeoutSecs: Infinity,
  });
  return {
    publish: (target, body, delaySecs) =>
      client[target === TOPIC ? "topic" : "queue"](target).publish(body, { delaySecs }),
    async consume(queue, accept) {
      const handle = (message) => accept(message.text()) || message.reject("poison");
      const consumer = await client.queue(queue).consume(handle, { concurrency: PREFETCH });
      await consumer.done;
    },
    close: () => client.close(),
  };
}

async function amqp({ cluster, node, key }) {
  const connection = await Connection.open(node.amqps, { key, tls: { ca: cluster.ca } });
  const senders = {};
  return {
    async publish(target, body, delaySecs) {
      const sender = await (senders[target] ??= connection.sender(target, target === TOPIC ? "topics" : "queues"));
      const annotations = delaySecs > 0 ? { "x-opt-delivery-delay": 1000 * delaySecs } : {};
      await sender.send({ body, durable: true, message_annotations: annotations });
    },
    async consume(queue, accept) {
      const receiver = await connection.receiver(queue, { credit_window: PREFETCH });
      for (;;) {
        const message = await receiver.when("message", () => receiver.messages.shift());
        // If two consecutive deliveries are settled in one tick, rhea 3.0 sends the first one's outcome for both.
        await new Promise(setImmediate);
        await receiver.settle(message, accept(String(message.body.content ?? message.body)) ? "accepted" : "rejected");
      }
    },
    close: () => connection.close().finally(() => connection.end()),
  };
}

async function amqp091({ node, key }) {
  const connection = await amqplib.connect(node.amqp_login, { key, timeout: REPLY_MS });
  const channel = await amqplib.openChannel(connection);
  await channel.prefetch(PREFETCH);
  let isOpen = true;
  return {
    publish: (queue, body) =>
      amqplib.publish(channel, "", queue, body, { persistent: true, contentType: "text/plain" }),
    async consume(queue, accept) {
      await channel.consume(queue, (message) => {
        if (!message || !isOpen) return;
        if (accept(String(message.content))) channel.ack(message);
        else channel.reject(message, false);
      });
      await once(channel, "close");
    },
    close() {
      isOpen = false;
      return connection.close();
    },
  };
}

/** Returns a client for a protocol without push delivery. poll(queue, accept) returns the number of messages. */
function polling({ publish, poll, close }) {
  let isOpen = true;
  return {
    publish,
    poll,
    async consume(queue, accept) {
      while (isOpen) if ((await poll(queue, accept)) < PREFETCH) await sleep(POLL_PAUSE_MS);
    },
    async close() {
      isOpen = false;
      close?.();
    },
  };
}

const awsOptions = ({ node, key, clockSecs }) => ({
  endpoint: node.sqs,
  region: "local",
  credentials: { accessKeyId: key.id, secretAccessKey: key.secret },
  systemClockOffset: 1000 * clockSecs,
  maxAttempts: 1, // A retry could replace a lost message, and would reconnect a closed client.
});

function sqs(options) {
  const client = new SQS(awsOptions(options));
  const url = (queue) => `${options.node.sqs}/000000000000/${queue}`;
  return polling({
    publish: (queue, MessageBody, DelaySeconds) =>
      client.sendMessage({ QueueUrl: url(queue), MessageBody, DelaySeconds }),
    async poll(queue, accept) {
      const QueueUrl = url(queue);
      const { Messages = [] } = await client.receiveMessage({
        QueueUrl,
        MaxNumberOfMessages: PREFETCH,
        WaitTimeSeconds: 1,
      });
      const Entries = Messages.filter((m) => accept(m.Body)).map(({ ReceiptHandle }, i) => ({
        Id: `m${i}`,
        ReceiptHandle,
      }));
      if (Entries.length > 0) await client.deleteMessageBatch({ QueueUrl, Entries });
      return Messages.length;
    },
    close: () => client.destroy(),
  });
}

function sns(options) {
  const client = new SNS(awsOptions(options));
  return {
    publish: (topic, Message) => client.publish({ TopicArn: `arn:aws:sns:local:000000000000:${topic}`, Message }),
    close: async () => client.destroy(),
  };
}

function smq({ node, key, clockSecs }) {
  const client = new MNS("any", { endpoint: node.sqs, accessKeyId: key.id, accessKeySecret: key.secret });
  // This SDK has no option for a clock offset.
  const sign = client.sign.bind(client);
  client.sign = (method, headers, resource) => {
    headers.date = headers["x-mns-date"] = new Date(Date.now() + 1000 * clockSecs).toUTCString();
    return sign(method, headers, resource);
  };
  return polling({
    publish: (queue, MessageBody, DelaySeconds) => client.sendMessage(queue, { MessageBody, DelaySeconds }),
    async poll(queue, accept) {
      const { body } = await client.batchReceiveMessage(queue, PREFETCH, 1).catch((error) => {
        if (error.name !== "MNSMessageNotExistError") throw error;
        return { body: [] };
      });
      const messages = [body].flat();
      const handles = messages.filter((m) => accept(m.MessageBody)).map((m) => m.ReceiptHandle);
      if (handles.length > 0) await client.batchDeleteMessage(queue, handles);
      return messages.length;
    },
  });
}

const openers = { websocket, amqp, amqp091, sqs, smq, sns };
export const PROTOCOLS = Object.keys(openers);

/** Connects to a node, whose clock is clockSecs ahead. */
export async function openClient(protocol, cluster, node, { key = cluster.info.access_key, clockSecs = 0 } = {}) {
  return { protocol, ...(await openers[protocol]({ cluster, node, key, clockSecs })) };
}
