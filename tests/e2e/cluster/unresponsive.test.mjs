// A follower that is stopped or cut off gets no new deliveries, and reports that it is not ready.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { Cluster, sleep, until } from "../lib/harness.mjs";
import { get, readLog, scrape, value } from "../lib/monitoring.mjs";
import { PeerProxies } from "../lib/proxy.mjs";
import { HttpConnection, elements, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const ELECTION_MS = 2000;
let proxies, cluster, key, leader, follower, other, followerPid;

before(async () => {
  proxies = await PeerProxies.open(3);
  cluster = await Cluster.up({ set: { "election-timeout-ms": ELECTION_MS, ...proxies.settings } });
  key = cluster.info.access_key;
  [follower, leader, other] = cluster.info.nodes;
  followerPid = cluster.pids()[0];
  for (const node of cluster.info.nodes) await until(async () => (await readyz(node)).status === 200);
});
after(async () => {
  cluster?.down();
  await proxies?.close();
});

const readyz = (node) => get(`${node.metrics}/readyz`);
const gauge = async (name, queue) => value(await scrape(leader), name, { queue });
const countEvents = (event) =>
  readLog(leader).filter((line) => line.event === event && Number(line.peer) === follower.id).length;
const receiveRequest = (queue) =>
  sqsRequest(key, "ReceiveMessage", {
    QueueUrl: queue,
    WaitTimeSeconds: 20,
    VisibilityTimeout: 600,
    AttributeNames: ["All"],
  });

async function sqs(node, action, parameters) {
  const { status, text } = await HttpConnection.once(node.sqs, sqsRequest(key, action, parameters));
  assert.equal(status, 200, text);
  return JSON.parse(text);
}

const send = (queue, body) => sqs(leader, "SendMessage", { QueueUrl: queue, MessageBody: body });
const sqsPoll = async (node, queue) =>
  JSON.parse((await HttpConnection.once(node.sqs, receiveRequest(queue))).text).Messages?.[0];

/**
 * Polls until it gets a body, and returns it with the number of empty replies before it. No poll may fail.
 *
 * A follower that continues may first echo an old heartbeat. The leader then resumes it and pauses it again, which can
 * empty the reply to a long poll.
 */
async function receiveBody(node, queue, usesSqs) {
  for (let emptyReplies = 0; emptyReplies < 3; emptyReplies++) {
    const request = usesSqs
      ? receiveRequest(queue)
      : smqRequest(key, "GET", `/queues/${queue}/messages?waitseconds=20`);
    const reply = await HttpConnection.once(node.sqs, request);
    assert.match(outcome(reply), /^(200|404 MessageNotExist)$/, reply.text);
    const body = usesSqs ? JSON.parse(reply.text).Messages?.[0]?.Body : elements(reply.text, "MessageBody")[0];
    if (body !== undefined) return { body, emptyReplies };
  }
  assert.fail(`node ${node.id} has delivered nothing`);
}

/** Causes the fault, and waits until the leader has noticed it. */
async function silence(fault) {
  const earlier = countEvents("gateway.paused");
  await fault();
  await until(() => countEvents("gateway.paused") > earlier);
}

const FAULTS = {
  stopped: [() => process.kill(followerPid, "SIGSTOP"), () => process.kill(followerPid, "SIGCONT")],
  "cut off": [() => proxies.block(followerPid, [leader.id, other.id]), () => proxies.heal()],
};

for (const [name, [fault, heal]] of Object.entries(FAULTS)) {
  test(`the long polls of a follower that is ${name} get no messages until it is back`, async () => {
    const queue = name.replace(" ", "-");
    await sqs(leader, "CreateQueue", { QueueName: queue });
    const got = { [leader.id]: [], [follower.id]: [], [other.id]: [] };
    const earlierPauses = countEvents("gateway.paused");
    let maxEmptyReplies = 0;
    const workers = Array.from({ length: 30 }, async (_, i) => {
      const node = cluster.info.nodes[i % 3];
      const { body, emptyReplies } = await receiveBody(node, queue, i % 2 === 1);
      got[node.id].push(body);
      if (node.id === follower.id) maxEmptyReplies = Math.max(maxEmptyReplies, emptyReplies);
    });
    await until(async () => (await gauge("holdfast_queue_long_polls", queue)) === 30);
    try {
      await silence(fault);
      await Promise.all(Array.from({ length: 30 }, (_, i) => send(queue, `job${i}`)));
      await until(() => got[leader.id].length + got[other.id].length === 20);
      const { Attributes } = await sqs(leader, "GetQueueAttributes", { QueueUrl: queue, AttributeNames: ["All"] });
      assert.deepEqual(
        [Attributes.ApproximateNumberOfMessages, Attributes.ApproximateNumberOfMessagesNotVisible],
        ["10", "20"],
      );
    } finally {
      await heal();
    }
    await Promise.all(workers);
    assert.equal(new Set(Object.values(got).flat()).size, 30);
    // The first pause must leave the polls waiting, so each empty reply needs another pause.
    await until(() => countEvents("gateway.paused") > earlierPauses + maxEmptyReplies);
  });
}

test("the WebSocket subscribers and AMQP links of a stopped follower get no messages until it is back", async () => {
  const subscriber = await cluster.subscriber(1, { node: 0 });
  const connection = await Connection.open(follower.amqp);
  const links = [await connection.receiver("demo"), await connection.receiver("demo", { snd_settle_mode: 1 })];
  const received = Promise.all([subscriber.message(), ...links.map((link) => link.receive())]);
  await connection.sender("demo"); // The leader answers this attach after it has seen the credit.
  const [stop, resume] = FAULTS.stopped;
  try {
    await silence(stop);
    for (const body of ["a", "b", "c", "d"]) await send("demo", body);
    assert.equal((await sqsPoll(other, "demo")).Body, "a");
  } finally {
    resume();
  }
  assert.deepEqual((await received).map(({ body }) => body).sort(), ["b", "c", "d"]);
  await Promise.all([subscriber.drop(), connection.close()]);
});

test("a message whose client disconnected before the reply was written is released and not counted", async () => {
  await sqs(leader, "CreateQueue", { QueueName: "abandoned" });
  const client = await HttpConnection.open(follower.sqs);
  client.ask(receiveRequest("abandoned"));
  await until(async () => (await gauge("holdfast_queue_long_polls", "abandoned")) === 1);
  try {
    // The leader does not learn of the disconnect, and the reply arrives after it.
    await proxies.block(followerPid, [leader.id, other.id]);
    client.socket.end();
    await client.closed;
    await send("abandoned", "job");
  } finally {
    await proxies.heal();
  }
  assert.equal((await sqsPoll(other, "abandoned"))?.Attributes.ApproximateReceiveCount, "1");
});

test("a follower whose packets reach no other node is not ready after two election timeouts", async () => {
  await until(async () => (await readyz(follower)).status === 200);
  try {
    await proxies.block(followerPid, [leader.id, other.id]);
    await sleep(2 * ELECTION_MS); // A loaded machine only makes the next request later, which cannot fail the test.
    const { status, text } = await readyz(follower);
    assert.equal(status, 503);
    assert.match(text, /does not acknowledge this node's heartbeats/);
    await until(async () => (await get(`${follower.sqs}/readyz`)).status === 503);
    assert.equal((await readyz(other)).status, 200);
  } finally {
    await proxies.heal();
  }
  await until(async () => (await readyz(follower)).status === 200);
});

test("a read-only command that was forwarded to a stopped leader is still answered", async () => {
  const id = await cluster.waitLeader();
  const pid = cluster.pids()[id - 1];
  process.kill(pid, "SIGSTOP");
  try {
    assert.equal(cluster.ctl((id % 3) + 1, "cluster", "members").members.length, 3);
  } finally {
    process.kill(pid, "SIGCONT");
  }
});
