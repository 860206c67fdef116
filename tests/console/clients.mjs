// Creates queues, publishers and consumers, so that the console has data to show.
import assert from "node:assert/strict";
import { Client } from "../e2e/lib/harness.mjs";

/** A queue, topic or subscription. */
export class Queue {
  constructor(cluster, kind, name, ...options) {
    this.cluster = cluster;
    this.name = name;
    this.logins = cluster.ctl(1, kind, "create", name, ...options).logins;
  }

  async client(role, more, nodeIndex = 0) {
    const client = await Client.open(this.cluster.info.nodes[nodeIndex].url + this.name, this.cluster.ca);
    await askAll(client, [{ ...this.logins[role], role, queuetype: "distribute", ...more }]);
    return client;
  }

  consumer(capacity) {
    return this.client("subscriber", { capacity });
  }

  /** Publishes message(0) to message(count - 1), and returns their ids. */
  async publish(count, message = (n) => ({ body: `message ${n}` })) {
    this.publisher ??= await this.client("publisher");
    const replies = await askAll(
      this.publisher,
      Array.from({ length: count }, (_, n) => message(n)),
    );
    return replies.map((reply) => reply.id);
  }

  /** Dead-letters all waiting messages. `count` must be their number. */
  async reject(count, reason) {
    const consumer = await this.consumer(count);
    const nacks = [];
    while (nacks.length < count) nacks.push({ id: (await consumer.message()).id, ack: 0, reason });
    await askAll(consumer, nacks);
    await consumer.ask({ logout: true });
  }

  async addDeadLetters(count, reason, message) {
    const ids = await this.publish(count, message);
    await this.reject(count, reason);
    return ids;
  }

  /** Returns the result of `holdfastctl queue show`. */
  show() {
    return this.cluster.ctl(1, "queue", "show", this.name);
  }
}

async function askAll(client, requests) {
  for (const request of requests) client.send(request);
  const replies = [];
  while (replies.length < requests.length) {
    const reply = await client.reply();
    assert.equal(reply.status, "Success.", reply.reason);
    replies.push(reply);
  }
  return replies;
}
