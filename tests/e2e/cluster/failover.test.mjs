// Tests failover by killing, stopping and pausing nodes while clients are active.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster, sleep, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3, set: { "saved-session-timeout-secs": 60, "election-timeout-ms": 1000 } });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const LONGEST_MS = 10000; // The longest allowed gap between confirmations. The reply timeout is twice as long.

/** Publishes on any available node until stop() is called, and collects the confirmed bodies in `confirmed`. */
function publishing(name) {
  const confirmed = new Set();
  let isRunning = true;
  let longest = 0;
  const work = (async () => {
    let client = null;
    let node = 0;
    let last = Date.now();
    for (let i = 0; isRunning; i++) {
      const body = `${name}-${i}`;
      try {
        client ??= await cluster.publisher({ node: node++ % 3 });
        const reply = await client.ask({ body, durability: 1 + (i % 2) }, 2 * LONGEST_MS);
        if (reply.status !== "Success.") continue;
        confirmed.add(body);
        longest = Math.max(longest, Date.now() - last);
        last = Date.now();
      } catch {
        client?.drop();
        client = null;
      }
    }
    client?.drop();
  })();
  return {
    confirmed,
    stop: async () => {
      isRunning = false;
      await work;
      return longest;
    },
  };
}

async function drain() {
  const bodies = new Set();
  const subscriber = await until(() => cluster.subscriber(1000, { node: 0 }));
  const admin = await until(() => cluster.admin({ node: 0 }));
  await until(async () => {
    for (;;) {
      let message;
      try {
        message = await subscriber.message(300);
      } catch {
        break;
      }
      bodies.add(message.body);
      await subscriber.ask({ id: message.id, ack: 1 });
    }
    return (await admin.ask({ cmd: "getlivestats" })).csv.startsWith("0,");
  }, 60000);
  await subscriber.ask({ logout: true });
  admin.drop();
  return bodies;
}

for (const how of ["kill", "stop"]) {
  test(`nothing confirmed is lost when the leader is ended by ${how}`, async () => {
    const leader = await cluster.waitLeader();
    const work = publishing(how);
    await until(() => work.confirmed.size > 100);
    await cluster.command(how, String(leader));
    const before = work.confirmed.size;
    await until(() => work.confirmed.size > before + 100);
    const longest = await work.stop();
    assert.notEqual(await cluster.waitLeader(leader), leader);
    await cluster.command("start", String(leader));
    const got = await drain();
    assert.deepEqual(
      [...work.confirmed].filter((body) => !got.has(body)),
      [],
    );
    assert.ok(longest < LONGEST_MS, `${longest} ms without a confirm`);
  });
}

test("a session resumes on the new leader with its in-flight messages and its position in the consumer order", async () => {
  const leader = await cluster.waitLeader();
  const at = cluster.info.nodes.findIndex((n) => n.id === leader);
  const first = await cluster.subscriber(2, { node: at });
  const second = await cluster.subscriber(10, { node: (at + 1) % 3 });
  const publisher = await cluster.publisher({ node: (at + 2) % 3 });
  const ids = [];
  for (const durability of [1, 2]) ids.push((await publisher.ask({ body: `held ${durability}`, durability })).id);
  for (let i = 0; i < 2; i++) await first.message();
  await cluster.command("kill", String(leader));
  await first.closed;
  const again = await until(
    () => cluster.client("subscriber", { node: (at + 1) % 3, sessionid: first.loginReply.sessionid, replay: true }),
    undefined,
    300,
  );
  const replayed = [await again.message(), await again.message()].map((m) => m.id);
  assert.deepEqual(replayed.sort(), ids.sort());
  for (const id of ids) assert.equal((await again.ask({ id, ack: 1 })).status, "Success.");
  assert.deepEqual(second.frames, []);
  for (const client of [again, second]) await client.ask({ logout: true });
  publisher.drop();
  await cluster.command("start", String(leader));
});

test("clients of other nodes stay connected, and pending messages are stored and delivered once", async () => {
  const leader = await cluster.waitLeader();
  const subscriber = await until(() => cluster.subscriber(1000, { node: leader % 3 }));
  const publisher = await until(() => cluster.publisher({ node: (leader + 1) % 3 }));
  const bodies = Array.from({ length: 900 }, (_, i) => `${i} ${"x".repeat(i)}`);
  const publish = (from, to) =>
    bodies.slice(from, to).forEach((body, i) => publisher.send({ body, durability: 1 + (i % 2), context: from + i }));
  publish(0, 600);
  await until(() => publisher.frames.length > 0, undefined, 1);
  process.kill(cluster.pids()[leader - 1], "SIGKILL");
  publish(600, 900);
  for (const [i, body] of bodies.entries()) {
    const [reply, message] = [await publisher.reply(), await subscriber.message()];
    assert.deepEqual([reply.context, message.id, message.body], [i, reply.id, body]);
    subscriber.send({ id: message.id, ack: 1 });
  }
  for (const _ of bodies) assert.equal((await subscriber.reply()).status, "Success.");
  await subscriber.ask({ logout: true });
  assert.deepEqual([publisher.frames, subscriber.frames], [[], []]);
  publisher.drop();
  await cluster.command("start", String(leader));
});

test("a paused leader confirms nothing, and its clients get their replies from the new leader when it resumes", async () => {
  const leader = await cluster.waitLeader();
  const at = cluster.info.nodes.findIndex((n) => n.id === leader);
  const publisher = await cluster.publisher({ node: at });
  await cluster.command("pause", String(leader));
  publisher.send({ body: "into the ice", durability: 0, context: 1 });
  const next = await cluster.waitLeader(leader);
  assert.notEqual(next, leader);
  const other = await until(() => cluster.publisher({ node: cluster.info.nodes.findIndex((n) => n.id === next) }));
  assert.equal((await other.ask({ body: "meanwhile" })).status, "Success.");
  await cluster.command("resume", String(leader));
  assert.equal((await publisher.reply()).status, "Success.");
  for (const client of [publisher, other]) client.drop();
  assert.deepEqual([...(await drain())], ["meanwhile", "into the ice"]);
});

test("a paused leader answers no lookup or receive from its old state when it resumes", async () => {
  const request = (action, parameters) => sqsRequest(cluster.info.access_key, action, parameters);
  const sqsOf = (id) => cluster.info.nodes.find((n) => n.id === id).sqs;
  const succeeds = (id, ...args) =>
    until(async () => (await HttpConnection.once(sqsOf(id), request(...args))).status === 200);
  const leader = await cluster.waitLeader();
  await succeeds(leader, "CreateQueue", { QueueName: "empty-before" });
  const [lookup, receive] = await Promise.all([1, 2].map(() => HttpConnection.open(sqsOf(leader))));
  await cluster.command("pause", String(leader));
  const next = await cluster.waitLeader(leader);
  await succeeds(next, "CreateQueue", { QueueName: "absent-before" });
  await succeeds(next, "SendMessage", { QueueUrl: "empty-before", MessageBody: "meanwhile" });
  const replies = Promise.all([
    lookup.ask(request("GetQueueUrl", { QueueName: "absent-before" })),
    receive.ask(request("ReceiveMessage", { QueueUrl: "empty-before" })),
  ]);
  await cluster.command("resume", String(leader));
  const [found, received] = await replies;
  for (const connection of [lookup, receive]) connection.drop();
  assert.equal(found.status, 200, found.text);
  assert.match(received.text, /meanwhile/);
});

test("a client whose node hangs resumes its session on another node", async () => {
  const leader = await cluster.waitLeader();
  const at = cluster.info.nodes.findIndex((n) => n.id === leader);
  const hanging = cluster.info.nodes[(at + 1) % 3].id;
  const first = await until(() => cluster.subscriber(1, { node: (at + 1) % 3 }));
  const publisher = await cluster.publisher({ node: at });
  const { id } = await publisher.ask({ body: "held" });
  assert.equal((await first.message()).id, id);
  await cluster.command("pause", String(hanging)); // The leader still considers this node's clients connected.
  const again = await until(
    () => cluster.client("subscriber", { node: (at + 2) % 3, sessionid: first.loginReply.sessionid, replay: true }),
    undefined,
    300,
  );
  assert.equal((await again.message()).id, id);
  assert.equal((await again.ask({ id, ack: 1 })).status, "Success.");
  await again.ask({ logout: true });
  publisher.drop();
  await cluster.command("resume", String(hanging));
  await first.closed;
});

test("pausing and resuming all nodes causes no election and no disconnect", async () => {
  const term = () => cluster.ctl(1, "cluster", "status").term;
  for (let round = 1; ; round++) {
    // Retry, because a busy machine can stall the leader further and cause an election.
    await cluster.waitLeader();
    const before = term();
    const clients = await until(() =>
      Promise.all(cluster.info.nodes.map((_, node) => cluster.subscriber(1, { node }))),
    );
    const all = cluster.info.nodes.map((n) => String(n.id));
    await Promise.all(all.map((id) => cluster.command("pause", id)));
    await sleep(2500);
    await Promise.all(all.map((id) => cluster.command("resume", id)));
    const replies = await Promise.allSettled(clients.map((c) => c.ask({ capacity: 2 })));
    await cluster.waitLeader();
    const isSame = term() === before;
    for (const c of clients) c.drop();
    if (isSame)
      return assert.deepEqual(
        replies.map((r) => r.value?.status ?? r.reason.message),
        all.map(() => "Success."),
      );
    assert.ok(round < 5, "the term changed in every round");
  }
});
