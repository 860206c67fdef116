// The SQS and SMQ cases of tests/drills/hostile. A case's run(trial) attacks, and throws if one of its own checks
// fails. Its prepare(trial) is not measured, and its `settings` go into the configuration of every node. hostile.mjs
// defines Trial and the checks that apply to all cases.
import assert from "node:assert/strict";
import { sleep, until } from "../../e2e/lib/harness.mjs";
import { elements, httpRequest, outcome, smqRequest, sqsRequest } from "../../e2e/lib/sqs_smq.mjs";

export const MIB = 1 << 20;
export const ATTACK_MS = 4000;
const MESSAGES = "/queues/target/messages";

export const repeated = (bytes, count) => Buffer.concat(Array(count).fill(bytes));
const longMessage = (t, character = "x") => t.sqs("SendMessage", { MessageBody: character.repeat(MIB) });
const peek = (t) => smqRequest(t.key, "GET", `${MESSAGES}?peekonly=true&numOfMessages=16`);

/** Repeats the request on each connection as soon as the response arrives. */
export async function hammer(connections, request) {
  const end = Date.now() + ATTACK_MS;
  await Promise.all(
    connections.map(async (c) => {
      while (Date.now() < end && (await c.ask(request)).status !== 0);
    }),
  );
}

/** Sends the bytes on each connection and reads nothing. */
export async function dump(connections, bytes, ms = ATTACK_MS) {
  for (const c of connections) c.socket.pause().write(bytes);
  await sleep(ms);
}

/** Publishes 16 messages of 1 MiB, which XML escaping makes six times as long. */
async function fillWithQuotes(t) {
  for (let i = 0; i < 16; i++) await t.expect(longMessage(t, '"'));
}

/** Runs act() with the followers stopped, so that nothing commits, as with slow disks. */
async function withoutFollowers(t, act) {
  const began = Date.now();
  for (const { pid } of t.followers) process.kill(pid, "SIGSTOP");
  try {
    await act();
  } finally {
    for (const { pid } of t.followers) process.kill(pid, "SIGCONT");
    t.stoppedMs += Date.now() - began;
  }
}

export const attacks = {
  // --- Without a key ---

  "slow-headers": {
    async run(t) {
      const all = await t.open(2000);
      await dump(all, `POST / HTTP/1.1\r\nfiller: ${"x".repeat(7000)}`, 0);
      await until(() => all.filter((c) => c.socket.writable && c.socket.resume().write("x")).length === 0, 40000, 500);
    },
  },

  "unauthenticated-half-bodies": {
    async run(t) {
      await dump(await t.open(300), httpRequest("POST", "/", {}, "x".repeat(4 * MIB)).subarray(0, -1));
      await t.expect(longMessage(t));
    },
  },

  "unauthenticated-unread-errors": {
    run: async (t) => dump(await t.open(300), repeated(httpRequest("GET", "/"), 50000)),
  },

  "tiny-chunks": {
    run: async (t) =>
      hammer(
        await t.open(50),
        httpRequest(
          "POST",
          "/",
          { "content-length": undefined, "transfer-encoding": "chunked" },
          `${"1\r\nx\r\n".repeat(200000)}0\r\n\r\n`,
        ),
      ),
  },

  "guessed-secrets": {
    run: async (t) =>
      hammer(await t.open(300), sqsRequest({ ...t.key, secret: "guessed" }, "SendMessage", "x".repeat(30000))),
  },

  // --- With a key ---

  "half-bodies": {
    async run(t) {
      await dump(await t.open(300, { isKnown: true }), longMessage(t).subarray(0, -1));
      await t.expect(longMessage(t));
    },
  },

  "small-half-bodies": {
    run: async (t) =>
      dump(
        await t.open(5000, { isKnown: true }),
        t.sqs("SendMessage", { MessageBody: "x".repeat(64000) }).subarray(0, -1),
      ),
  },

  "xml-attributes": {
    async run(t) {
      const attributes = Array.from({ length: 400000 }, (_, i) => ` a${i.toString(36)}=""`).join("");
      await hammer(await t.open(8, { isKnown: true }), smqRequest(t.key, "POST", MESSAGES, `<Message${attributes}/>`));
    },
  },

  "sends-without-commits": {
    async run(t) {
      const all = await t.open(600, { isKnown: true, urls: [t.leader.sqs] });
      const request = t.sqs("SendMessage", { QueueUrl: "missing", MessageBody: "x".repeat(MIB) });
      await withoutFollowers(t, async () => {
        for (let i = 0; i < all.length; i += 30) await dump(all.slice(i, i + 30), request, 80);
      });
    },
  },

  "sends-and-disconnects": {
    async run(t) {
      const request = t.sqs("SendMessage", { QueueUrl: "missing", MessageBody: "x".repeat(MIB) });
      await withoutFollowers(t, async () => {
        for (const end = Date.now() + 2000; Date.now() < end; await sleep(10)) {
          for (const c of await t.open(4, { urls: [t.leader.sqs] })) c.socket.end(request);
        }
      });
    },
  },

  "long-responses": {
    growthMiB: 64,
    prepare: fillWithQuotes,
    async run(t) {
      assert.ok(elements((await t.expect(peek(t))).text, "MessageId").length > 0);
      await t.expect(sqsRequest(t.key, undefined, "Action=ReceiveMessage&QueueUrl=target&MaxNumberOfMessages=10"));
    },
  },

  "unread-responses": {
    growthMiB: 384, // The node allows 128 MiB of pending output, and the allocator retains some freed memory.
    prepare: fillWithQuotes,
    run: async (t) => dump(await t.open(400, { isKnown: true }), repeated(peek(t), 10)),
  },

  "abandoned-polls": {
    async run(t) {
      const polls = () => t.cluster.ctl(t.leader.id, "queue", "show", "target").polls;
      const all = await t.open(3000);
      await dump(all, smqRequest(t.key, "GET", `${MESSAGES}?waitseconds=30`), 0);
      await until(() => polls() === all.length);
      for (const c of all) c.drop();
      await until(() => polls() === 0, 10000);
      await t.expect(t.sqs("SendMessage", { MessageBody: "for the living" }));
      assert.match((await t.expect(t.sqs("ReceiveMessage"))).text, /for the living/);
    },
  },

  "zero-length-leases": {
    prepare: (t) =>
      t.expect(t.sqs("SendMessageBatch", { Entries: [..."0123456789"].map((Id) => ({ Id, MessageBody: Id })) })),
    run: async (t) =>
      hammer(
        await t.open(200),
        t.sqs("ReceiveMessage", { MaxNumberOfMessages: 10, VisibilityTimeout: 0, WaitTimeSeconds: 1 }),
      ),
  },

  "vanishing-queues": {
    async run(t) {
      const requests = [
        t.sqs("CreateQueue", { QueueName: "target" }),
        t.sqs("DeleteQueue"),
        t.sqs("PurgeQueue"),
        t.sqs("SendMessage", { MessageBody: "brief" }),
        t.sqs("ReceiveMessage", { WaitTimeSeconds: 1, VisibilityTimeout: 0 }),
        peek(t),
      ];
      await Promise.all((await t.open(10 * requests.length)).map((c, i) => hammer([c], requests[Math.floor(i / 10)])));
    },
  },

  // Legitimate load that the defences must not reject.
  "crowd-of-long-messages": {
    async run(t) {
      const request = longMessage(t);
      const responses = await Promise.all((await t.open(100, { isKnown: true })).map((c) => c.ask(request)));
      assert.equal(String([...new Set(responses.map(outcome))]), "200");
    },
  },
};
