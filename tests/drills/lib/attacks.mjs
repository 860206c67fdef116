// The cases of tests/drills/hostile. run(trial) attacks, and throws when a promise of its own is broken; what
// prepare(trial) does is not counted. hostile.mjs has the trial, and the promises of all cases.
import assert from "node:assert/strict";
import { sleep, until } from "../../e2e/lib.mjs";
import { elements, httpRequest, outcome, smqRequest, sqsRequest } from "../../e2e/pull.mjs";

export const MIB = 1 << 20;
export const ATTACK_MS = 4000;
const MESSAGES = "/queues/target/messages";

export const repeated = (bytes, count) => Buffer.concat(Array(count).fill(bytes));
const longMessage = (t, character = "x") => t.sqs("SendMessage", { MessageBody: character.repeat(MIB) });
const peek = (t) => smqRequest(t.key, "GET", `${MESSAGES}?peekonly=true&numOfMessages=16`);

/** Each connection asks again as soon as it is answered. */
export async function hammer(connections, request) {
  const end = Date.now() + ATTACK_MS;
  await Promise.all(connections.map(async (c) => { while (Date.now() < end && (await c.ask(request)).status !== 0); }));
}

/** Each connection sends the bytes, and reads nothing. */
export async function dump(connections, bytes, ms = ATTACK_MS) {
  for (const c of connections) c.socket.pause().write(bytes);
  await sleep(ms);
}

/** Sixteen messages of a MiB, each six times as long in XML. */
async function fillWithQuotes(t) {
  for (let i = 0; i < 16; i++) await t.expect(longMessage(t, '"'));
}

/** Nothing is committed meanwhile, as when the disks are slow. */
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

  "slow-heads": {
    async run(t) {
      const all = await t.open(2000);
      await dump(all, `POST / HTTP/1.1\r\nfiller: ${"x".repeat(7000)}`, 0);
      await until(() => all.filter((c) => c.socket.writable && c.socket.resume().write("x")).length === 0, 40000, 500);
    },
  },

  "strangers-half-bodies": {
    async run(t) {
      await dump(await t.open(300), httpRequest("POST", "/", {}, "x".repeat(4 * MIB)).subarray(0, -1));
      await t.expect(longMessage(t));
    },
  },

  "strangers-unread-errors": {
    run: async (t) => dump(await t.open(300), repeated(httpRequest("GET", "/"), 50000)),
  },

  "tiny-chunks": {
    run: async (t) => hammer(await t.open(50), httpRequest("POST", "/", { "content-length": undefined, "transfer-encoding": "chunked" }, `${"1\r\nx\r\n".repeat(200000)}0\r\n\r\n`)),
  },

  "guessed-secrets": {
    run: async (t) => hammer(await t.open(300), sqsRequest({ ...t.key, secret: "guessed" }, "SendMessage", "x".repeat(30000))),
  },

  // --- With a key ---

  "half-bodies": {
    async run(t) {
      await dump(await t.open(300, { isKnown: true }), longMessage(t).subarray(0, -1));
      await t.expect(longMessage(t));
    },
  },

  "small-half-bodies": {
    run: async (t) => dump(await t.open(5000, { isKnown: true }), t.sqs("SendMessage", { MessageBody: "x".repeat(64000) }).subarray(0, -1)),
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

  "sends-and-hang-ups": {
    async run(t) {
      const request = t.sqs("SendMessage", { QueueUrl: "missing", MessageBody: "x".repeat(MIB) });
      await withoutFollowers(t, async () => {
        for (const end = Date.now() + 2000; Date.now() < end; await sleep(10)) {
          for (const c of await t.open(4, { urls: [t.leader.sqs] })) c.socket.end(request);
        }
      });
    },
  },

  "long-answers": {
    growthMiB: 64,
    prepare: fillWithQuotes,
    async run(t) {
      assert.ok(elements((await t.expect(peek(t))).text, "MessageId").length > 0);
      await t.expect(sqsRequest(t.key, undefined, "Action=ReceiveMessage&QueueUrl=target&MaxNumberOfMessages=10"));
    },
  },

  "unread-answers": {
    growthMiB: 384, // the node allows 128 for unread output, and the allocator keeps some of what was dropped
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

  "leases-of-no-time": {
    prepare: (t) => t.expect(t.sqs("SendMessageBatch", { Entries: [..."0123456789"].map((Id) => ({ Id, MessageBody: Id })) })),
    run: async (t) => hammer(await t.open(200), t.sqs("ReceiveMessage", { MaxNumberOfMessages: 10, VisibilityTimeout: 0, WaitTimeSeconds: 1 })),
  },

  "vanishing-queues": {
    async run(t) {
      const requests = [t.sqs("CreateQueue", { QueueName: "target" }), t.sqs("DeleteQueue"), t.sqs("PurgeQueue"), t.sqs("SendMessage", { MessageBody: "brief" }), t.sqs("ReceiveMessage", { WaitTimeSeconds: 1, VisibilityTimeout: 0 }), peek(t)];
      await Promise.all((await t.open(10 * requests.length)).map((c, i) => hammer([c], requests[Math.floor(i / 10)])));
    },
  },

  // No attack, but what the defences must not hurt.
  "crowd-of-long-messages": {
    async run(t) {
      const request = longMessage(t);
      const responses = await Promise.all((await t.open(100, { isKnown: true })).map((c) => c.ask(request)));
      assert.equal(String([...new Set(responses.map(outcome))]), "200");
    },
  },
};
