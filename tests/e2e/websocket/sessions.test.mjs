// Tests consumer sessions: when a session is saved, the deliveries after a resume, the six causes of error 109, and
// sessions across a failover and a full restart.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { after, before, describe } from "node:test";
import { casesOf, isId, refused, succeeds } from "../lib/fixture.mjs";
import { Cluster, REPLY_MS, sleep, until } from "../lib/harness.mjs";

const WRITE_QUEUE_BYTES = 262144;
const MAX_TASKS = 12;
const SHORT_MS = 4000;
let cluster; // Three nodes with a session timeout of one minute.
let short; // One node with a session timeout of SHORT_MS.
let tier; // The result of creating a dev-tier queue on the three nodes.
const it = casesOf(() => cluster);
const shortly = casesOf(() => short);

const ids = (messages) => messages.map((m) => m.id);
const at = (node) => ({ node: node % 3 });

async function begin() {
  cluster = await Cluster.up({ nodes: 3, set: { "max-write-queue-bytes": WRITE_QUEUE_BYTES } });
  short = await Cluster.up({
    nodes: 1,
    set: { "saved-session-timeout-secs": SHORT_MS / 1000, "max-tasks": MAX_TASKS },
  });
  tier = cluster.ctl(await cluster.waitLeader(), "queue", "create", "tier", "--tier", "dev");
  const a = await cluster.admin();
  succeeds(await a.ask({ cmd: "setcfg", "saved-session-timeout-secs": 60 }));
  await a.drop();
}

async function logInAtTier(fixture, role, fields = {}) {
  const host = "tier.q.localhost";
  const c = await fixture.open(0, { servername: host, headers: { Host: host } });
  c.loginReply = await c.ask({ ...tier.logins[role], role, queuetype: "distribute", ...fields });
  return c;
}

/** Drops the subscribers' connections and waits until the queue has noticed. */
async function drop(fixture, ...subscribers) {
  const { subscribers: count } = await fixture.stats();
  for (const s of subscribers) await s.drop();
  return fixture.untilStats((s) => s.subscribers === count - subscribers.length);
}

/** Kills the leader and waits for a new one. */
async function killLeader() {
  const leader = await cluster.waitLeader();
  await cluster.command("kill", String(leader));
  return { leader, other: await cluster.waitLeader(leader) };
}

describe("sessions", { concurrency: true }, () => {
  before(begin, { timeout: 120000 });
  after(() => {
    cluster?.down();
    short?.down();
  });

  describe("on three nodes", { concurrency: 1 }, () => {
    it("a resume returns a new session id, and replay redelivers every in-flight message", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(4);
      await fixture.publish(p, "0", { durability: 0 });
      await fixture.publish(p, "1", { publisherkey: "k" });
      await fixture.publish(p, "Mg==", { type: 2, durability: 2 });
      const held = await s.messages(3);
      await drop(fixture, s);
      const r = await fixture.resume(s.sessionid, { replay: true, context: 5 }, at(1));
      isId(r.sessionid);
      assert.notEqual(r.sessionid, s.sessionid);
      assert.equal(r.texts[0], `{"context":5,"status":"Success.","sessionid":"${r.sessionid}"}`);
      assert.deepEqual(await r.messages(3), held);
      await r.hasNothing();
      await fixture.failsToResume(s.sessionid);
      await fixture.ack(r, held[0].id);
      refused(await r.ask({ id: held[0].id, ack: 1 }), 301);
      await drop(fixture, r);
      await fixture.failsToResume(s.sessionid);
      const again = await fixture.resume(r.sessionid, { replay: true }, at(2));
      assert.deepEqual(await again.messages(2), held.slice(1));
      assert.equal(new Set([s.sessionid, r.sessionid, again.sessionid]).size, 3);
      await fixture.nack(again, held[1].id);
      await fixture.ack(again, held[2].id);
    });

    for (const fields of [{}, { replay: false }])
      it(`a resume with ${JSON.stringify(fields)} redelivers nothing, and earlier deliveries can still be settled`, async (fixture) => {
        const p = await fixture.publisher();
        const s = await fixture.subscriber(3);
        const [a, b] = await fixture.publishAll(p, 2);
        await s.messages(2);
        await drop(fixture, s);
        const r = await fixture.resume(s.sessionid, fields);
        await r.hasNothing();
        await fixture.ack(r, a);
        const c = await fixture.publish(p, "new");
        assert.equal((await r.message()).id, c);
        await fixture.nack(r, b);
        await r.hasNothing();
      });

    it("a resume without replay delivers the unsent messages of a stalled subscriber once", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(1024, {}, { perMessageDeflate: false });
      const next = await fixture.subscriber(1);
      s.socket._socket.pause();
      const body = "w".repeat(60000);
      const all = [];
      while (all.length < 600) {
        all.push(await fixture.publish(p, body));
        await next.fence();
        if (next.frames.length > 0) break; // The first subscriber's output buffer is full.
      }
      const held = all.slice(0, -1);
      assert.equal((await fixture.stats()).unacknowledged, all.length);
      await drop(fixture, s);
      const r = await fixture.resume(s.sessionid, { capacity: held.length });
      const unsent = [];
      do {
        unsent.push(...ids(r.frames.splice(0)));
        await r.fence();
      } while (r.frames.length > 0);
      assert.ok(
        unsent.length > 0 && unsent.length < held.length,
        `${unsent.length} of ${held.length} were not sent before`,
      );
      assert.deepEqual(unsent, held.slice(-unsent.length), "the newest, in their order");
      for (const id of held) await fixture.ack(r, id);
    });

    it("a session can be resumed and can acknowledge messages during a redelivery", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(40, {}, { perMessageDeflate: false });
      const body = "r".repeat(60000);
      const held = [];
      for (let i = 0; i < 40; i++) held.push(await fixture.publish(p, body));
      await s.messages(40);
      await drop(fixture, s);
      const first = await fixture.resume(s.sessionid, { replay: true }, { perMessageDeflate: false });
      first.socket.pause();
      first.socket._socket.pause();
      await fixture.failsToResume(first.sessionid);
      await drop(fixture, first);
      const second = await fixture.resume(first.sessionid, { replay: true }, { perMessageDeflate: false, node: 1 });
      second.burst(...held.slice(20).map((id) => ({ id, ack: 1 })));
      assert.ok((await second.replies(20)).every((r) => r.status === "Success."));
      const got = [];
      while (!got.includes(held[19])) got.push((await second.message()).id);
      assert.deepEqual(
        got.filter((id) => held.indexOf(id) < 20),
        held.slice(0, 20),
      );
      const next = await fixture.publish(p, "new ones wait behind the replay");
      let m;
      do m = await second.message();
      while (held.includes(m.id));
      assert.equal(m.id, next);
      await second.hasNothing();
    });

    it("a resume restores the position in the consumer order, and a new login goes last", async (fixture) => {
      const p = await fixture.publisher();
      const consumers = [];
      for (const node of [0, 1, 2]) consumers.push(await fixture.subscriber(1, {}, at(node)));
      await fixture.publishAll(p, 3);
      for (const s of consumers) await fixture.ack(s, (await s.message()).id);
      await drop(fixture, consumers[0], consumers[1]);
      const newcomer = await fixture.subscriber(1);
      const second = await fixture.resume(consumers[1].sessionid, {}, at(2));
      const first = await fixture.resume(consumers[0].sessionid, {}, at(1));
      for (const s of [first, second, consumers[2], newcomer]) {
        const id = await fixture.publish(p, "x");
        assert.equal((await s.message()).id, id);
      }
    });

    it("a saved session keeps its messages, and new messages go to the next subscriber", async (fixture) => {
      const p = await fixture.publisher();
      const a = await fixture.subscriber(5);
      const b = await fixture.subscriber(1);
      const held = await fixture.publish(p, "held");
      await a.message();
      await drop(fixture, a);
      const next = await fixture.publish(p, "next");
      assert.equal((await b.message()).id, next);
      refused(await b.ask({ id: held, ack: 1 }), 301);
      const waiting = await fixture.publish(p, "waiting");
      await b.hasNothing();
      const { saved, unacknowledged, subscribers } = await fixture.stats();
      assert.deepEqual([saved, unacknowledged, subscribers], [1, 2, 1]);
      const r = await fixture.resume(a.sessionid);
      assert.equal(
        (await r.message()).id,
        waiting,
        "a resumed session with spare capacity must get the waiting message",
      );
    });

    it("a resume can keep, raise or lower the capacity, and rejects an invalid one", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(2);
      const all = await fixture.publishAll(p, 8);
      await s.messages(2);
      await drop(fixture, s);
      for (const capacity of [0, 1025, -1, 1.5, "2", null])
        await fixture.fails("subscriber", { sessionid: s.sessionid, capacity }, 300);
      await fixture.fails("subscriber", { sessionid: s.sessionid, replay: "true" }, 110);
      await fixture.fails("subscriber", { sessionid: s.sessionid, password: "wrong" }, 107);
      await fixture.fails("subscriber", { sessionid: s.sessionid, capacity: 0, replay: 1 }, 110);
      const kept = await fixture.resume(s.sessionid);
      await kept.hasNothing();
      await fixture.ack(kept, all[0]);
      assert.equal((await kept.message()).id, all[2]);
      await kept.hasNothing();
      await drop(fixture, kept);
      const larger = await fixture.resume(kept.sessionid, { capacity: 4 });
      assert.deepEqual(ids(await larger.messages(2)), all.slice(3, 5));
      await larger.hasNothing();
      await drop(fixture, larger);
      succeeds(await fixture.command("setcfg", { "max-subscriber-capacity": 3 }));
      try {
        await fixture.fails("subscriber", { sessionid: larger.sessionid, capacity: 4 }, 300);
        const bound = await fixture.resume(larger.sessionid);
        await fixture.ack(bound, all[1]);
        assert.equal((await bound.message()).id, all[5], "a lower limit must not affect an existing session");
        await drop(fixture, bound);
        const smaller = await fixture.resume(bound.sessionid, { capacity: 1, replay: true });
        assert.deepEqual(ids(await smaller.messages(4)), all.slice(2, 6));
        for (const id of all.slice(2, 5)) await fixture.ack(smaller, id);
        await smaller.hasNothing();
        await fixture.ack(smaller, all[5]);
        assert.equal((await smaller.message()).id, all[6]);
      } finally {
        succeeds(await fixture.command("setcfg", { "max-subscriber-capacity": 1024 }));
      }
    });

    it("a session is saved only if it has received a message", async (fixture) => {
      const p = await fixture.publisher();
      const never = await fixture.subscriber(1);
      await fixture.ack(
        never,
        await fixture.publish(p, "x").then(async (id) => {
          await never.message();
          return id;
        }),
      );
      await fixture.logout(never);
      const ends = {
        "an ack": (s, id) => fixture.ack(s, id),
        "a nack": (s, id) => fixture.nack(s, id),
        "a delete": async (s, id) => {
          await fixture.command("delmsg", { id });
          await s.notice();
        },
        "a move": async (s, id) => {
          await fixture.command("movetodlq", { id });
          await s.notice();
        },
      };
      for (const [name, end] of Object.entries(ends)) {
        for (const durability of name === "an ack" ? [0, 1, 2] : [1]) {
          const s = await fixture.subscriber(1);
          const id = await fixture.publish(p, name, { durability });
          await s.message();
          await end(s, id);
          await drop(fixture, s);
          const r = await fixture.resume(s.sessionid);
          await r.hasNothing();
          await drop(fixture, r);
          const again = await fixture.resume(r.sessionid, { replay: true });
          await again.hasNothing();
          await fixture.logout(again);
        }
      }
      const nothing = await fixture.subscriber(5);
      succeeds(await nothing.ask({ capacity: 6 }));
      refused(await nothing.ask({}), 304);
      await drop(fixture, nothing);
      assert.equal((await fixture.stats()).saved, 0);
      await fixture.failsToResume(nothing.sessionid);
    });

    it("every disconnect other than a logout saves the session", async (fixture) => {
      const p = await fixture.publisher();
      const id = await fixture.publish(p, "held");
      let s = await fixture.subscriber(1);
      await s.message();
      const raw =
        (...bytes) =>
        (c) =>
          c.socket._socket.write(Buffer.from(bytes));
      const ways = [
        [1000, (c) => c.socket.close(1000)],
        [1005, (c) => c.socket.close()],
        [4321, (c) => c.socket.close(4321, "bye")],
        [1006, (c) => c.socket.terminate()],
        [1002, raw(0x81, 0x02, 0x7b, 0x7d)],
        [1007, raw(0x81, 0x81, 0, 0, 0, 0, 0xff)],
        [1009, (c) => c.send(randomBytes(65537).toString("base64"))],
        [1011, raw(0xc1, 0x85, 0, 0, 0, 0, 7, 255, 255, 18, 52)],
        [1006, (c) => c.send("no JSON")],
      ];
      for (const [code, way] of ways) {
        way(s);
        assert.equal(await s.closed, code);
        const { sessionid } = s;
        s = await until(() => fixture.resume(sessionid, { replay: true }, { node: 1 }));
        assert.equal((await s.message()).id, id);
      }
      await fixture.ack(s, id);
    });

    it("109: a session that is still connected cannot be resumed on any node, and is not disturbed", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(2);
      const id = await fixture.publish(p, "held");
      await s.message();
      for (const node of [0, 1, 2])
        await fixture.fails("subscriber", { sessionid: s.sessionid, replay: true, context: node }, 109, { node });
      await s.hasNothing();
      await fixture.ack(s, id);
    });

    it("109: exactly one of several concurrent resumes succeeds", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(1);
      const id = await fixture.publish(p, "held");
      await s.message();
      await drop(fixture, s);
      const rivals = await Promise.all([0, 1, 2, 0, 1, 2].map((node) => fixture.open(node)));
      const replies = await Promise.all(
        rivals.map((c) => c.ask(cluster.login("subscriber", { sessionid: s.sessionid, replay: true }))),
      );
      const winners = rivals.filter((c, i) => replies[i].status === "Success.");
      assert.equal(winners.length, 1);
      for (const [i, c] of rivals.entries()) {
        if (c === winners[0]) continue;
        refused(replies[i], 109);
        await c.endsWithoutCode();
      }
      winners[0].role = "subscriber";
      winners[0].fields = {};
      assert.equal((await winners[0].message()).id, id);
    });

    it("109: the session has logged out, never existed or belongs to another queue", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(1);
      const id = await fixture.publish(p, "held");
      await s.message();
      await fixture.logout(s);
      for (const sessionid of [s.sessionid, id, "01a1c09f-64be-7000-99d3-a74b8cef2465", "", "x", 5, null, true, {}])
        await fixture.fails("subscriber", { sessionid, capacity: 1, replay: "x" }, 109);
      const held = await fixture.subscriber(1);
      await held.message();
      await drop(fixture, held);
      const other = await logInAtTier(fixture, "subscriber", { sessionid: held.sessionid });
      refused(other.loginReply, 109);
      await other.endsWithoutCode();
      await fixture.resume(held.sessionid);
    });

    it("a dev-tier queue has a session timeout of one hour", async (fixture) => {
      const a = await logInAtTier(fixture, "admin");
      const cfg = succeeds(await a.ask({ cmd: "getcfg" }));
      assert.deepEqual(cfg["saved-session-timeout-secs"], ["w", 3600]);
      assert.deepEqual(
        [cfg["max-tasks"], cfg["stats-frequency-secs"], cfg["stats-retention-period-yrs"]],
        [
          ["r", 100],
          ["w", 3600],
          ["w", 1],
        ],
      );
    });

    it("a message that is removed from a saved session is not redelivered or announced, and its ack returns 301", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(4);
      const [gone, moved, stays] = await fixture.publishAll(p, 3);
      const memory = await fixture.publish(p, "memory", { durability: 0 });
      await s.messages(4);
      await drop(fixture, s);
      succeeds(await fixture.command("delmsg", { id: gone }));
      succeeds(await fixture.command("movetodlq", { id: moved }));
      succeeds(await fixture.command("delmsg", { id: memory }));
      assert.equal((await fixture.stats()).unacknowledged, 1);
      const r = await fixture.resume(s.sessionid, { replay: true });
      assert.equal((await r.message()).id, stays);
      await r.hasNothing();
      for (const id of [gone, moved, memory]) for (const ack of [0, 1]) refused(await r.ask({ id, ack }), 301);
      // After a resume without replay, the message is still in flight, so the subscriber is notified.
      await drop(fixture, r);
      const again = await fixture.resume(r.sessionid);
      succeeds(await fixture.command("delmsg", { id: stays }));
      assert.deepEqual(await again.notice(), { deleted: true, id: stays });
    });

    it("after a failover, sessions resume on any node in their old order, and in-flight messages are redelivered", async (fixture) => {
      const leader = await cluster.waitLeader();
      const [one, two] = [at(leader), at(leader + 1)];
      const p = await fixture.publisher({}, one);
      const a = await fixture.subscriber(3, {}, { node: leader - 1 });
      const b = await fixture.subscriber(2, {}, { node: leader - 1 });
      const received = await fixture.subscriber(1, {}, { node: leader - 1 });
      const memory = await fixture.subscriber(1, {}, { node: leader - 1 });
      const never = await fixture.subscriber(9, {}, { node: leader - 1 });
      const held = await fixture.publishAll(p, 2, { durability: 1 });
      const lost = await fixture.publish(p, "in memory", { durability: 0 });
      assert.deepEqual(ids(await a.messages(3)), [...held, lost]);
      const both = await fixture.publishAll(p, 2, { durability: 2 });
      await b.messages(2);
      const last = await fixture.publish(p, "x");
      await received.message();
      await fixture.publish(p, "the only one it received", { durability: 0 });
      await memory.message();
      await fixture.ack(received, last);
      await fixture.ack(a, held[0]);
      await killLeader();
      for (const s of [a, b, received, memory, never]) assert.equal(await s.closed, 1006);
      const found = async (s, fields, options) =>
        until(() => fixture.resume(s.sessionid, fields, options), undefined, 200);
      const c = await found(received, {}, two);
      const rb = await found(b, {}, one);
      assert.deepEqual(ids(await rb.messages(2)), both, "the new leader cannot know what was sent");
      const ra = await found(a, { replay: true }, two);
      assert.equal((await ra.message()).id, held[1]);
      await ra.hasNothing();
      refused(await ra.ask({ id: lost, ack: 1 }), 301);
      refused(await ra.ask({ id: held[0], ack: 1 }), 301);
      await (await found(memory, {}, one)).hasNothing();
      await fixture.failsToResume(never.sessionid, two);
      const q = await until(() => fixture.publisher({}, one));
      const newcomer = await fixture.subscriber(1, {}, one);
      const goes = [];
      for (let i = 0; i < 5; i++) goes.push(await fixture.publish(q, `${i}`));
      assert.deepEqual(
        ids(await ra.messages(2)),
        goes.slice(0, 2),
        "the resumed session must keep its capacity and position",
      );
      assert.equal((await c.message()).id, goes[2]);
      assert.equal((await newcomer.message()).id, goes[4]);
      await cluster.command("start", String(leader));
    });

    it("after a failover, the previous session id is also accepted, but no older id", async (fixture) => {
      const leader = await cluster.waitLeader();
      const p = await fixture.publisher({}, at(leader));
      const s = await fixture.subscriber(1, {}, at(leader));
      const id = await fixture.publish(p, "held");
      await s.message();
      await drop(fixture, s);
      const r = await fixture.resume(s.sessionid, {}, at(leader));
      await drop(fixture, r);
      const lost = await fixture.resume(r.sessionid, {}, at(leader + 1)); // Act as if the reply to this resume were lost.
      assert.notEqual(lost.sessionid, r.sessionid);
      await drop(fixture, lost); // Only the current leader knows about this disconnect.
      await killLeader();
      fixture.adminClient = undefined;
      await fixture.untilStats((x) => x.saved === 1);
      await fixture.failsToResume(s.sessionid, at(leader));
      const back = await until(() => fixture.resume(r.sessionid, {}, at(leader + 1)));
      assert.equal((await back.message()).id, id);
      await drop(fixture, back);
      await fixture.failsToResume(r.sessionid, at(leader));
      await fixture.failsToResume(lost.sessionid, at(leader));
      const again = await fixture.resume(back.sessionid, {}, at(leader));
      await again.hasNothing();
      await fixture.ack(again, id);
      await fixture.logout(again);
      await cluster.command("start", String(leader));
    });

    it("if the leader is paused, the session resumes on another node and the old connection is ignored", async (fixture) => {
      const leader = await cluster.waitLeader();
      const p = await fixture.publisher({}, at(leader));
      const s = await fixture.subscriber(1, {}, { node: leader - 1 });
      const id = await fixture.publish(p, "held", { durability: 2 });
      await s.message();
      await cluster.command("pause", String(leader));
      await cluster.waitLeader(leader);
      const r = await until(() => fixture.resume(s.sessionid, {}, at(leader)), undefined, 200);
      assert.equal((await r.message()).id, id);
      s.send({ id, ack: 1 });
      await cluster.command("resume", String(leader));
      assert.equal(await s.closed, 1006);
      assert.deepEqual(s.frames, []);
      await fixture.ack(r, id);
      fixture.adminClient = undefined;
    });

    it("a leadership transfer and a clean stop keep sessions, and lose messages of durability 0", async (fixture) => {
      for (const how of ["step-down", "stop"]) {
        const leader = await cluster.waitLeader();
        const p = await fixture.publisher({}, at(leader));
        const s = await fixture.subscriber(1, {}, how === "stop" ? { node: leader - 1 } : at(leader + 1));
        const firm = await fixture.publish(p, "firm", { durability: 1 });
        await s.message();
        await fixture.publish(p, "lost", { durability: 0 });
        const waits = await fixture.publish(p, "waits", { durability: 1 });
        assert.equal(cluster.ctl(leader, "cluster", "members").volatile_messages, 1);
        if (how === "stop") await cluster.command("stop", String(leader));
        else {
          assert.throws(() => cluster.ctl(leader, "cluster", "drill"), /would lose 1 message of durability 0/);
          assert.equal(cluster.ctl(leader, "cluster", "step-down").volatile_messages, 1);
        }
        await cluster.waitLeader(leader);
        fixture.adminClient = undefined;
        let r = s; // The subscriber stays connected unless its own node stops.
        if (how === "stop") {
          await s.closed;
          r = await until(() => fixture.resume(s.sessionid, { replay: true }, at(leader)), undefined, 100);
          assert.equal((await r.message()).id, firm);
        }
        await fixture.ack(r, firm);
        assert.equal((await r.message()).id, waits);
        await fixture.ack(r, waits);
        await fixture.logout(r);
        if (how === "stop") await cluster.command("start", String(leader));
      }
    });

    it("a subscriber whose follower is killed resumes on another node", async (fixture) => {
      const leader = await cluster.waitLeader();
      const node = leader % 3;
      const p = await fixture.publisher({}, { node: leader - 1 });
      const s = await fixture.subscriber(2, {}, { node });
      const all = await fixture.publishAll(p, 2);
      await s.messages(2);
      await cluster.command("kill", String(node + 1));
      assert.equal(await s.closed, 1006);
      const r = await until(() => fixture.resume(s.sessionid, { replay: true }, at(leader + 1)), undefined, 100);
      assert.deepEqual(ids(await r.messages(2)), all);
      for (const id of all) await fixture.ack(r, id);
      await fixture.logout(r);
      await p.drop();
      await cluster.command("start", String(node + 1));
      fixture.adminClient = undefined;
    });

    it("sessions keep their messages, capacity and order across a restart of all nodes", async (fixture) => {
      const p = await fixture.publisher();
      const a = await fixture.subscriber(2);
      const b = await fixture.subscriber(3);
      const c = await fixture.subscriber(1);
      const held = await fixture.publishAll(p, 6, { durability: 1 });
      for (const [s, n] of [
        [a, 2],
        [b, 3],
        [c, 1],
      ])
        await s.messages(n);
      await drop(fixture, b); // One session is already saved, and the others are connected.
      await fixture.ack(c, held[5]);
      await fixture.publish(p, "in memory", { durability: 0 });
      for (const { id } of cluster.info.nodes) await cluster.command("stop", String(id));
      for (const { id } of cluster.info.nodes) await cluster.command("start", String(id));
      await cluster.waitLeader();
      fixture.adminClient = undefined;
      const stats = await until(() => fixture.stats());
      assert.deepEqual([stats.saved, stats.unacknowledged, stats.subscribers, stats.messages], [3, 5, 0, 5]);
      const rb = await until(() => fixture.resume(b.sessionid, { replay: false }, at(1)));
      assert.deepEqual(ids(await rb.messages(3)), held.slice(2, 5));
      const rc = await until(() => fixture.resume(c.sessionid, {}, at(2)));
      await rc.hasNothing();
      const ra = await until(() => fixture.resume(a.sessionid, { replay: true }));
      assert.deepEqual(ids(await ra.messages(2)), held.slice(0, 2));
      for (const id of held.slice(0, 2)) await fixture.ack(ra, id);
      await fixture.ack(rb, held[2]);
      const q = await fixture.publisher({}, at(1));
      const more = await fixture.publishAll(q, 4);
      assert.deepEqual(ids(await ra.messages(2)), more.slice(0, 2));
      assert.equal((await rb.message()).id, more[2]);
      assert.equal((await rc.message()).id, more[3]);
    });
  });

  describe("with a short session timeout", { concurrency: 1 }, () => {
    shortly(
      "109: the session has expired, and its messages go to the first subscribers with spare capacity",
      async (fixture) => {
        const p = await fixture.publisher();
        const a = await fixture.subscriber(2);
        const b = await fixture.subscriber(1);
        const c = await fixture.subscriber(1);
        const d = await fixture.subscriber(5);
        const held = [...(await fixture.publishAll(p, 1)), await fixture.publish(p, "memory", { durability: 0 })];
        await a.messages(2);
        const mine = await fixture.publish(p, "b's");
        await b.message();
        const begin = Date.now();
        await a.drop();
        while (c.frames.length === 0) {
          // If rejected resumes extended the timeout, this loop would never end.
          assert.ok(Date.now() - begin < 3 * SHORT_MS, "it is still saved");
          const refusal = await fixture.open();
          const { code } = await refusal.ask(short.login("subscriber", { sessionid: a.sessionid, capacity: 0 }));
          assert.ok(code === 300 || code === 109, `code ${code}`); // The code is 109 once the session has expired.
          await refusal.endsWithoutCode();
        }
        const [first] = await c.messages(1);
        assert.ok(Date.now() - begin >= SHORT_MS - 10, `after ${Date.now() - begin} ms`);
        const [second] = await d.messages(1);
        assert.deepEqual([first.id, second.id].sort(), [...held].sort());
        await b.hasNothing();
        await fixture.failsToResume(a.sessionid);
        await fixture.ack(b, mine);
        assert.equal((await fixture.stats()).saved, 0);
      },
    );

    shortly(
      "the timeout starts at the last disconnect, and expired messages are requeued at the back",
      async (fixture) => {
        const p = await fixture.publisher();
        let s = await fixture.subscriber(1);
        const held = await fixture.publish(p, "held");
        const waits = await fixture.publish(p, "waits");
        await s.message();
        const begin = Date.now();
        while (Date.now() - begin < 1.5 * SHORT_MS) {
          await drop(fixture, s);
          await sleep(SHORT_MS / 10); // Each pause is shorter than the timeout, and the pauses must not add up.
          s = await fixture.resume(s.sessionid);
          await s.hasNothing();
        }
        await drop(fixture, s);
        await fixture.untilStats((x) => x.saved === 0);
        await fixture.failsToResume(s.sessionid);
        const t = await fixture.subscriber(5);
        assert.deepEqual(ids(await t.messages(2)), [waits, held]);
      },
    );

    shortly("109: at max-tasks saved sessions, only a session with in-flight messages is saved", async (fixture) => {
      succeeds(await fixture.command("setcfg", { "saved-session-timeout-secs": 600 }));
      const p = await fixture.publisher();
      const dropped = async (answers) => {
        const s = await fixture.subscriber(1);
        const id = await fixture.publish(p, "x");
        await s.message();
        if (answers) await fixture.ack(s, id);
        await drop(fixture, s);
        return s;
      };
      const saved = [];
      while (saved.length < MAX_TASKS) saved.push(await dropped(true));
      assert.equal((await fixture.stats()).saved, MAX_TASKS);
      await fixture.failsToResume((await dropped(true)).sessionid);
      const holds = await dropped(false);
      assert.equal((await fixture.stats()).saved, MAX_TASKS + 1);
      const r = await fixture.resume(holds.sessionid, { replay: true });
      await r.message();
      await drop(fixture, r); // The message is still in flight.
      const again = await fixture.resume(r.sessionid);
      await fixture.logout(again);
      for (const { id } of [await (await fixture.subscriber(1)).message()])
        succeeds(await fixture.command("delmsg", { id }));
      assert.equal((await fixture.stats()).saved, MAX_TASKS);
      await fixture.logout(await fixture.resume(saved.pop().sessionid)); // This frees one slot for a saved session.
      for (const s of fixture.clients)
        if (s.role === "subscriber" && s.closeCode === undefined) await fixture.logout(s);
      saved.push(await dropped(true));
      assert.equal((await fixture.stats()).saved, MAX_TASKS);
      for (const s of saved) await fixture.logout(await fixture.resume(s.sessionid));
      assert.equal((await fixture.stats()).saved, 0);
    });

    shortly("a restart of the node restarts the timeout of a saved session", async (fixture) => {
      const p = await fixture.publisher();
      const s = await fixture.subscriber(1);
      succeeds(await fixture.command("setcfg", { "saved-session-timeout-secs": 10 }));
      const id = await fixture.publish(p, "held");
      await s.message();
      await drop(fixture, s);
      const dropped = Date.now();
      await sleep(3000); // Let part of the timeout pass.
      await short.command("stop", "1");
      const stopped = Date.now();
      await short.command("start", "1");
      fixture.adminClient = undefined;
      const other = await until(() => fixture.subscriber(1));
      assert.equal((await other.message(2 * REPLY_MS)).id, id);
      assert.ok(stopped - dropped > 3000 && Date.now() - stopped >= 9990, `${Date.now() - stopped} ms after the stop`);
      await fixture.failsToResume(s.sessionid);
    });
  });
});
