// The AMQP cases of tests/drills/hostile, in the format of attacks.mjs.
import assert from "node:assert/strict";
import { sleep, until } from "../../e2e/lib/harness.mjs";
import { ATTACK_MS, MIB, dump, hammer } from "./attacks.mjs";
import {
  ALL,
  HEADER,
  abort,
  accept,
  begin,
  credit,
  data,
  detach,
  emptyProperties,
  frame,
  join,
  receiver,
  sender,
  text,
  times,
  transfers,
} from "./support/frames.mjs";

const LONG = data(MIB - 8);
const CLOSE = frame("close", []);
const ECHOES = Buffer.alloc(4 * MIB, credit(0, 0, { echo: true }));
const LINKS = 4096;

const each = (peers, act) => Promise.all(peers.map(act));
const shown = (t) => t.cluster.ctl(t.leader.id, "queue", "show", "target");

/** Opens connections with one session each. */
async function connect(t, count) {
  return each(await t.openAmqp(count), (p) => p.send([HEADER, frame("open", ["drill"]), begin()]).hear("begin"));
}

async function producers(t, count, links = 1, queue = "target") {
  const attaches = join(times(links, (handle) => sender(handle, { queue })));
  return each(await connect(t, count), (p) => p.send(attaches).hear("flow", links));
}

/** Publishes the message count times on each link. count must not exceed a link's initial credit. */
async function fill(t, message, count, { links = 1, queue } = {}) {
  const [p] = await producers(t, 1, links, queue);
  for (let handle = 0; handle < links; handle++) {
    const frames = join(transfers(handle, message, { isSettled: true }));
    if (links > 1) p.send(Buffer.alloc(count * frames.length, frames));
    else p.send(...times(count, () => frames));
  }
  await p.send(CLOSE).hear("close");
}

/** Sends the bytes repeatedly on each connection, and reads the responses. */
function flood(peers, bytes, pauseMs = 0) {
  for (const p of peers) {
    const again = (error) => error || setTimeout(() => p.socket.write(bytes, again), pauseMs);
    again();
  }
  return sleep(ATTACK_MS);
}

async function fillBySqs(t, count) {
  const request = t.sqs("SendMessage", { MessageBody: '{"a line":"of text"}\n'.repeat(49000) });
  for (let i = 0; i < count; i++) await t.expect(request);
}

/** Opens receivers that each request one message and wait briefly before they read. */
async function crowdReceives(t, count, options) {
  const all = await connect(t, count);
  await dump(all, join(receiver(0, options), credit(0, 1)), 1500);
  for (const p of all) p.socket.resume();
  await each(all, (p) => p.hear("message"));
}

/** Puts 900,000 messages in flight on one connection. */
async function holdMany(t) {
  await fill(t, data(1), 1000, { links: 900 });
  [t.holder] = await connect(t, 1);
  await t.holder.send(times(900, (handle) => [receiver(handle), credit(handle, 1000)])).hear("message", 900000);
}

export const amqpAttacks = {
  "amqp-unauthenticated-half-frames": {
    async run(t) {
      const all = await t.openAmqp(2000);
      for (const p of all) p.send([HEADER, frame("open", ["x".repeat(8000)]).subarray(0, -1)]);
      await until(() => all.every((p) => p.socket.destroyed));
    },
  },

  "amqp-half-frames": {
    run: async (t) => dump(await producers(t, 3000), transfers(0, LONG)[0].subarray(0, -1)),
  },

  "amqp-half-messages": {
    async run(t) {
      await dump(await producers(t, 100, 8), join(times(8, (handle) => transfers(handle, LONG).slice(0, -1))));
      await fill(t, LONG, 1);
    },
  },

  // The senders always have a long message in progress, but abort each one quickly.
  "amqp-aborted-messages": {
    async run(t) {
      const all = await producers(t, 80);
      const part = frame("transfer", [0, 0, null, 0, false, true], { payload: data(17000) });
      for (const p of all) p.send(part);
      await flood(all, join(abort(0), part), 300);
      await fill(t, LONG, 1);
    },
  },

  // The senders reserve memory for a long message. The node then stops reading from them, because they do not read.
  "amqp-stalled-messages": {
    async run(t) {
      await dump(await producers(t, 80), join(transfers(0, LONG)[0], ECHOES));
      await Promise.race([fill(t, LONG, 1), sleep(20000).then(() => assert.fail("a long message got no memory"))]);
    },
  },

  "amqp-links": {
    // The maximum number of links needs 380 MiB. Rejected links count towards a node's budget for pending output.
    // With overhead, they were measured to add at most about 230 MiB, with up to 1,600 connections.
    growthMiB: 680,
    async run(t) {
      const attaches = times(4, (i) =>
        join(times(LINKS, (handle) => (i ? sender(handle, { queue: `q${handle % 50}` }) : receiver(handle)))),
      );
      const all = await connect(t, 800);
      all.forEach((p, i) => p.send(attaches[i % 4]));
      await until(() => all.every((p) => p.socket.destroyed || p.heard.attach === LINKS), 100000);
      for (const p of all) p.drop();
      await sleep(ATTACK_MS);
    },
  },

  "amqp-sessions": {
    run: async (t) => dump(await connect(t, 1000), join(times(1023, (i) => begin({ channel: i + 1 })))),
  },

  "amqp-long-attaches": {
    run: async (t) =>
      dump(await connect(t, 200), join(times(200, (handle) => sender(handle, { name: "x".repeat(60000) })))),
  },

  "amqp-new-queues": {
    async run(t) {
      const all = await connect(t, 4);
      all.forEach((p, i) => p.send(times(LINKS, (handle) => sender(handle, { queue: `q${i}.${handle}` }))));
      await until(() => all.every((p) => p.heard.attach === LINKS));
      await t.expect(t.sqs("CreateQueue", { QueueName: "wanted" }));
    },
  },

  "amqp-attach-flood": {
    prepare: (t) => fill(t, data(1), 1000, { links: 50 }),
    run: async (t) =>
      flood(
        await connect(t, 50),
        join(
          times(100, (h) => [receiver(h), credit(h, ALL, { window: 0 })]),
          times(100, detach),
        ),
      ),
  },

  "amqp-unread-echoes": {
    growthMiB: 384, // As for unread-responses.
    async run(t) {
      const [idle] = await producers(t, 1, 1000);
      await dump(await producers(t, 300), ECHOES, 2 * ATTACK_MS);
      await idle.send(CLOSE).hear("close");
    },
  },

  // Each message is accepted after its first frame, so the queue has capacity for more.
  "amqp-closed-windows": {
    growthMiB: 384,
    async run(t) {
      const [p] = await connect(t, 1);
      for (let first = 1; first < 600 && !p.socket.destroyed; first += 20) {
        const channels = times(20, (i) => ({ channel: first + i, window: 1 }));
        await fill(t, LONG, 20);
        await p
          .send(channels.map((c) => [begin(c), receiver(0, c), credit(0, 1, c)]))
          .hear("transfer", first + 19)
          .catch(() => {});
        p.send(channels.map((c) => accept(0, 0, c.channel)));
      }
    },
  },

  "amqp-closed-windows-presettled": {
    prepare: (t) => t.cluster.ctl(t.leader.id, "queue", "set", "target", `max-messages-memory=${32 * MIB}`),
    async run(t) {
      const [p] = await connect(t, 1);
      await p
        .send(times(600, (h) => [receiver(h, { isSettled: true }), credit(h, ALL, { window: 0 })]))
        .hear("attach", 600);
      await fill(t, LONG, 600);
    },
  },

  "amqp-huge-range": {
    growthMiB: 64,
    prepare: holdMany,
    async run(t) {
      await t.holder.send(accept(0, ALL), CLOSE).hear("close");
      assert.equal(shown(t).messages, 0);
    },
  },

  "amqp-links-ending": {
    prepare: holdMany,
    async run(t) {
      t.holder.drop();
      await until(() => shown(t).unacknowledged === 0);
    },
  },

  "amqp-properties-by-sqs": {
    prepare: (t) => fill(t, emptyProperties(340000), 10),
    run: async (t) =>
      hammer(
        await t.open(200, { isKnown: true }),
        t.sqs("ReceiveMessage", { MaxNumberOfMessages: 10, VisibilityTimeout: 0, WaitTimeSeconds: 1 }),
      ),
  },

  // --- Legitimate load that the defences must not reject ---

  "amqp-crowd": {
    growthMiB: 1536, // 600 MiB of messages, and twice that on a follower that installs a snapshot.
    async run(t) {
      const frames = join(transfers(0, LONG));
      await each(await producers(t, 300), (p) => p.send(frames, frames).hear("disposition", 2));
      await crowdReceives(t, 600);
    },
  },

  "amqp-crowd-presettled": {
    prepare: (t) => fill(t, LONG, 300),
    run: (t) => crowdReceives(t, 300, { isSettled: true }),
  },

  // The messages stay in memory, because paging them in would count as growth. Only the converted copies are measured.
  "amqp-crowd-converted": {
    settings: { "resident-bytes": 512 * MIB },
    prepare: (t) => fillBySqs(t, 300),
    run: (t) => crowdReceives(t, 300),
  },

  "amqp-interleaved-messages": {
    async run(t) {
      const [p] = await producers(t, 1, 24);
      const messages = times(24, (handle) => transfers(handle, LONG, { id: handle }));
      await p
        .send(
          messages[0].map((_, i) => messages.map((frames) => frames[i])),
          CLOSE,
        )
        .hear("close");
    },
  },

  "amqp-long-text-by-websocket": {
    prepare: (t) => fill(t, text("\0".repeat(MIB - 8)), 10, { queue: "demo" }),
    async run(t) {
      const c = await t.cluster.subscriber(10, { node: t.leader.id - 1, socket: { perMessageDeflate: false } });
      for (let i = 0; i < 10; i++) c.send({ id: (await c.message()).id, ack: 1 });
    },
  },

  // The senders close their sockets without waiting for a reply.
  "amqp-fire-and-forget": {
    async run(t) {
      const frames = join(
        times(4, (h) => [times(100, (id) => transfers(h, data(10), { id, isSettled: true })), detach(h)]),
        CLOSE,
      );
      for (const p of await producers(t, 50, 4)) p.socket.write(frames, () => p.drop());
      await until(() => assert.equal(shown(t).messages, 50 * 400) ?? true, 10000);
    },
  },
};
