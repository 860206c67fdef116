// Uses the additions of next.edits: the setting min-message-bytes, the weight of a schedule, the field ifempty of a
// publish, the traceid of a message, and the error code 850.
import assert from "node:assert/strict";
import { Client, until } from "../../../e2e/lib/harness.mjs";
import { httpApis } from "./protocols.mjs";

const CONDITION = 850;
const FORMAT_VERSION = 683;
const REFUSAL = /needs a higher format version/;
const SCHEDULE = { queue: "guarded", cron: "@yearly", body: "long enough" };
const TRACES = Array.from({ length: 20 }, (_, i) => i + 1);
const TRACED_BODY = "x".repeat(20000); // These messages exceed the drill's resident-bytes, so some are paged out.

export class Additions {
  #logins = {};

  /** apiOf(node) returns an Api, and ctl(node, ...args) runs the node's holdfastctl. */
  constructor(cluster, apiOf, ctl) {
    Object.assign(this, { cluster, apiOf, ctl });
  }

  /** Creates the queues, a topic, a schedule that has never had a weight, and messages without a traceid. */
  async prepare(node) {
    const api = this.apiOf(node);
    for (const name of ["guarded", "sealed", "traced"])
      this.#logins[name] = (await api.ok("queue/create", { name })).logins;
    await api.ok("topic/create", { name: "kept" });
    await api.ok("schedule/create", { name: "plain", ...SCHEDULE });
    await this.#publishTraced(
      node,
      TRACES.map(() => undefined),
    );
  }

  /** Publishes a message with each traceid, and waits until more of the queue's messages are on disk. */
  async #publishTraced(node, traces) {
    const paged = async () => (await this.apiOf(node).ok("queue/show", { name: "traced" })).paged_messages;
    const before = await paged();
    await this.#publish(node, "traced", ...traces.map((traceid) => ({ body: TRACED_BODY, traceid })));
    await until(async () => (await paged()) > before);
  }

  /** Returns the traceid of each message in the queue. */
  async #traces(node, queue) {
    const traces = [];
    for (let after; ;) {
      const page = await this.apiOf(node).ok("msg/search", { queue, after });
      traces.push(...page.messages.map((message) => message.traceid));
      if (!(after = page.next)) return traces;
    }
  }

  /** Sends the publishes on one connection without waiting, and returns their replies. */
  async #publish(node, queue, ...publishes) {
    const client = await Client.open(new URL(queue, node.url).href, this.cluster.ca);
    const login = { ...this.#logins[queue].publisher, role: "publisher", queuetype: "distribute" };
    assert.equal((await client.ask(login)).status, "Success.");
    for (const [context, publish] of publishes.entries()) client.send({ durability: 1, context, ...publish });
    const replies = [];
    while (replies.length < publishes.length) replies.push(await client.reply());
    await client.drop();
    assert.deepEqual(
      replies.map((reply) => reply.context),
      [...publishes.keys()],
    );
    return replies;
  }

  /** Works like #publish() for the queue "guarded", but returns the error codes, with 0 for success. */
  async #codes(node, ...publishes) {
    return (await this.#publish(node, "guarded", ...publishes)).map((reply) => reply.code ?? 0);
  }

  /** Sets the new setting through SQS, and returns the reply and then the value. */
  async #setThroughSqs(node, value, status) {
    const { sqs } = httpApis({ cluster: this.cluster, node });
    const queue = await sqs("GetQueueUrl", { QueueName: "guarded" });
    const reply = await sqs("SetQueueAttributes", { ...queue, Attributes: { MinimumMessageSize: `${value}` } }, status);
    const { Attributes } = await sqs("GetQueueAttributes", { ...queue, AttributeNames: ["All"] });
    return [reply, Number(Attributes.MinimumMessageSize)];
  }

  /** Checks that only the requests with the new field or setting fail, and that they do so in their turn. */
  async expectRequestsRefused(node) {
    const codes = await this.#codes(node, { body: "a" }, { body: "b", ifempty: true }, { body: "c", ifempty: false });
    assert.deepEqual(codes, [0, FORMAT_VERSION, 0]);
    assert.deepEqual(await this.#codes(node, { body: "d", traceid: 1 }), [FORMAT_VERSION]);
    const [{ message }, value] = await this.#setThroughSqs(node, 9, 400);
    assert.match(message, REFUSAL);
    assert.equal(value, 0);
  }

  /** Checks that no addition can be used through these nodes of the new build. One of them must be the leader. */
  async expectRefused(nodes) {
    const settings = { "min-message-bytes": 5 };
    for (const node of nodes) {
      await this.expectRequestsRefused(node);
      for (const [command, fields] of [
        ["queue/set", { name: "guarded", settings }],
        ["queue/create", { name: "early", settings }],
        ["topic/create", { name: "early", settings }],
        ["subscription/create", { name: "early", topic: "kept", settings }],
        ["schedule/create", { name: "early", ...SCHEDULE, weight: 7 }],
        ["schedule/set", { name: "plain", weight: 7 }],
      ]) {
        const { status, json } = await this.apiOf(node).ask(command, fields);
        assert.equal(status, 409, `${command}: ${JSON.stringify(json)}`);
        assert.match(JSON.stringify(json), REFUSAL, command);
      }
    }
  }

  /** Checks how nodes of both builds report the new error code. The new build must lead. */
  async expectErrorCode({ old, next }) {
    for (const [node, text] of [
      [old, /conflicts with the current state/],
      [next, /A condition of the publish is not met/],
    ]) {
      const [reply] = await this.#publish(node, "sealed", { body: "a" });
      assert.equal(reply.code, CONDITION);
      assert.match(JSON.stringify(reply), text);
    }
  }

  /** Uses the additions through each node, after the format version has been raised. */
  async use(nodes) {
    for (const node of nodes) {
      const api = this.apiOf(node);
      await api.ok("msg/purge", { queue: "guarded", all: true });
      assert.deepEqual(await this.#setThroughSqs(node, 100 + node.id), [{}, 100 + node.id]);
      await api.ok("queue/set", { name: "guarded", settings: { "min-message-bytes": 2 + node.id } });
      const [short, long] = [1, 2].map((more) => "x".repeat(more + node.id));
      const codes = await this.#codes(
        node,
        { body: short },
        { body: long, ifempty: true },
        { body: long, ifempty: true },
      );
      assert.deepEqual(codes, [CONDITION, 0, CONDITION]);
      await api.ok("schedule/declare", { name: "weighted", ...SCHEDULE, weight: node.id });
      assert.equal((await api.ok("schedule/show", { name: "weighted" })).weight, node.id);
    }
    await this.#publishTraced(nodes[0], TRACES);
  }

  /** Checks the values that use() has left, on the leader and in queues that are restored from both backups. */
  async expectKept(leader, backupBefore, backupAfter) {
    const api = this.apiOf(leader);
    const describe = async (queue) => {
      const { settings } = await api.ok("queue/show", { name: queue });
      const { schedules } = await api.ok("schedule/list", { queue });
      return [settings["min-message-bytes"], Object.fromEntries(schedules.map((s) => [s.name, s.weight]))];
    };
    const used = [2 + 3, { plain: 0, weighted: 3 }];
    assert.deepEqual(await describe("guarded"), used);
    const untraced = TRACES.map(() => 0);
    assert.deepEqual(await this.#traces(leader, "traced"), [...untraced, ...TRACES]);
    for (const [suffix, backup, expected, traces] of [
      ["before", backupBefore, [0, { plain: 0 }], untraced],
      ["after", backupAfter, used, [...untraced, ...TRACES]],
    ]) {
      for (const queue of ["guarded", "traced"]) {
        const result = await this.ctl(leader, "queue", "restore", queue, backup, "--as", `${queue}-${suffix}`);
        assert.equal(result.code, 0, result.text);
      }
      assert.deepEqual(await describe(`guarded-${suffix}`), expected);
      assert.deepEqual(await this.#traces(leader, `traced-${suffix}`), traces);
    }
  }
}
