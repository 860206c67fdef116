// The fixture for the tests of publishing, copy mode, subscribers and sessions. Each test starts with an empty queue.
// Afterwards the fixture disconnects the remaining clients and deletes the remaining messages.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Client, until } from "./harness.mjs";

const COLUMNS = [
  "messages",
  "publishers",
  "subscribers",
  "saved",
  "admins",
  "unacknowledged",
  "dead",
  "delayed",
  "durable",
];
const UUID7 = /^[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[89ab][0-9a-f]{3}-[0-9a-f]{12}$/;

/** Asserts that the reply is a failure with this code and no extra fields. Returns its context. */
export function refused(reply, code) {
  const { context, ...rest } = reply;
  assert.deepEqual(Object.keys(rest).sort(), ["code", "reason", "status"], JSON.stringify(reply));
  assert.deepEqual([rest.status, rest.code], ["Failure.", code], JSON.stringify(reply));
  assert.ok(typeof rest.reason === "string" && rest.reason.length > 0);
  return context;
}

export function succeeds(reply) {
  assert.equal(reply.status, "Success.", JSON.stringify(reply));
  return reply;
}

export const isId = (id) => assert.match(String(id), UUID7);

/** A client that also records the raw text of every frame. */
class RecordingClient extends Client {
  static async open(url, ca, options) {
    const c = Object.setPrototypeOf(await Client.open(url, ca, options), RecordingClient.prototype);
    c.texts = [];
    c.socket.on("message", (data) => c.texts.push(String(data)));
    return c;
  }

  send(value) {
    if (Buffer.isBuffer(value)) this.socket.send(value, { binary: true });
    else super.send(value);
  }

  /** Sends several messages in one write, so that the server reads them together. */
  burst(...values) {
    this.socket._socket.cork();
    for (const value of values) this.send(value);
    this.socket._socket.uncork();
  }

  async replies(count) {
    const all = [];
    while (all.length < count) all.push(await this.reply());
    return all;
  }

  async messages(count) {
    const all = [];
    while (all.length < count) all.push(await this.message());
    return all;
  }

  notice() {
    return this.take((f) => f.deleted !== undefined || f.movedtodlq !== undefined, "a notice");
  }

  /** Waits until all earlier output has arrived. It sends an invalid request, whose reply follows that output. */
  async fence() {
    this.send({ context: "fence" });
    await this.take((f) => f.context === "fence", "the reply to the fence request");
  }

  /** Asserts that no frame is unread or in transit. */
  async hasNothing() {
    await this.fence();
    assert.deepEqual(this.frames, []);
  }

  /** Asserts that the connection ends without a close frame, which the client reports as 1006. */
  async endsWithoutCode() {
    assert.equal(await this.closed, 1006);
  }
}

export class Fixture {
  constructor(cluster) {
    this.cluster = cluster;
    this.clients = [];
  }

  async open(node = 0, options = {}) {
    const c = await RecordingClient.open(this.cluster.info.nodes[node].url, this.cluster.ca, options);
    this.clients.push(c);
    return c;
  }

  async login(role, fields = {}, { node = 0, ...options } = {}) {
    const c = await this.open(node, options);
    c.role = role;
    c.fields = fields;
    c.loginReply = succeeds(
      await c.ask(this.cluster.login(role, fields)).catch((error) => {
        c.drop();
        throw error;
      }),
    );
    c.sessionid = c.loginReply.sessionid;
    return c;
  }

  publisher(fields, options) {
    return this.login("publisher", fields, options);
  }

  subscriber(capacity, fields, options) {
    return this.login("subscriber", { capacity, ...fields }, options);
  }

  resume(sessionid, fields, options) {
    return this.login("subscriber", { sessionid, ...fields }, options);
  }

  admin(options) {
    return this.login("admin", {}, options);
  }

  copyPublisher(options) {
    return this.login("publisher", { queuetype: "copy" }, options);
  }

  copySubscriber(options) {
    return this.login("subscriber", { queuetype: "copy" }, options);
  }

  /** Asserts that a login fails with this code and then ends without a close code. Returns the reply. */
  async fails(role, fields, code, { node = 0 } = {}) {
    const c = await this.open(node);
    const reply = await c.ask(this.cluster.login(role, fields));
    refused(reply, code);
    await c.endsWithoutCode();
    return reply;
  }

  /** Asserts that resuming the session fails with 109. */
  failsToResume(sessionid, options) {
    return this.fails("subscriber", { sessionid, replay: true }, 109, options);
  }

  async publish(publisher, body, fields = {}) {
    const reply = succeeds(await publisher.ask({ body, ...fields }));
    isId(reply.id);
    return reply.id;
  }

  async publishAll(publisher, count, fields = {}) {
    const ids = [];
    for (let i = 0; i < count; i++) ids.push(await this.publish(publisher, `${i}`, fields));
    return ids;
  }

  async ack(subscriber, id, ack = 1) {
    assert.deepEqual(await subscriber.ask({ id, ack }), { id, status: "Success." });
  }

  nack(subscriber, id) {
    return this.ack(subscriber, id, 0);
  }

  async logout(subscriber) {
    assert.deepEqual(await subscriber.ask({ logout: true }), { status: "Logout Success." });
    assert.equal(await subscriber.closed, 1000);
  }

  /** Returns the fixture's admin connection. Connects to any available node if there is no open connection. */
  async sharedAdmin() {
    let node = 0;
    if (this.adminClient === undefined || this.adminClient.closeCode !== undefined)
      this.adminClient = await until(
        () => this.admin({ node: node++ % this.cluster.info.nodes.length }),
        undefined,
        200,
      );
    return this.adminClient;
  }

  async command(cmd, fields = {}) {
    return (await this.sharedAdmin()).ask({ cmd, ...fields });
  }

  async stats() {
    const values = succeeds(await this.command("getlivestats"))
      .csv.split(",")
      .map(Number);
    return Object.fromEntries(COLUMNS.map((name, i) => [name, values[i]]));
  }

  untilStats(wanted, ms) {
    return until(async () => {
      const s = await this.stats();
      return wanted(s) && s;
    }, ms);
  }

  async list(cmd = "getmsgs") {
    const { csv } = succeeds(await this.command(cmd, { after: "", count: 1600 }));
    return csv
      .split("\n")
      .slice(0, -1)
      .map((row) => row.split(",")[0]);
  }

  async clear() {
    for (const [list, one] of [
      ["getmsgs", "delmsg"],
      ["getdlqmsgs", "deldlqmsg"],
    ])
      for (const id of await this.list(list)) await this.command(one, { id });
  }

  async end() {
    for (const c of this.clients) {
      if (c === this.adminClient || c.closeCode !== undefined) continue;
      if (c.role === "subscriber" && c.fields.queuetype !== "copy") {
        c.send({ logout: true });
        await Promise.race([c.closed, until(() => c.closeCode !== undefined).catch(() => {})]);
      }
      await c.drop();
    }
    try {
      await this.untilStats((s) => s.publishers === 0 && s.subscribers === 0); // A disconnect takes time to reach the leader.
      await this.clear();
    } finally {
      await this.adminClient?.drop();
    }
  }
}

/** Returns a function it(name, async (fixture) => ...) that defines a test on the cluster that get() returns. */
export function casesOf(get) {
  return (name, fn) =>
    test(name, { timeout: 120000 }, async () => {
      const fixture = new Fixture(get());
      let failure;
      try {
        await fn(fixture);
      } catch (error) {
        failure = error;
      }
      await fixture.end().catch((error) => {
        failure ??= error;
      });
      if (failure) throw failure;
    });
}
