// Tests consumers that miss their heartbeats. They are connected to a follower.
import assert from "node:assert/strict";
import { after, before, describe, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const FOLLOWER = 3;
const IDLE_SECS = 12; // A link is unresponsive for half of this time before it is closed.
let cluster;

const ask = (command) => Object.assign(new Topics(), { cluster, node: FOLLOWER - 1 }).ask(command);
const problem = async () => (await ask("queue inspect demo")).problems.find((p) => p.kind === "unresponsive-consumer");

async function expectStates(queue, expected) {
  const { sessions } = await ask(`consumer list --queue ${queue}`);
  assert.deepEqual(
    sessions.sort((a, b) => a.session - b.session).map((c) => `${c.state} ${c.in_flight}`),
    expected,
  );
  return true;
}

async function silenceLink(t, queue) {
  await ask(`queue create ${queue}`);
  const key = cluster.ctl(FOLLOWER, "key", "create", queue, "--allow", `${queue}:publish,consume`);
  const open = () => Connection.open(cluster.info.nodes[FOLLOWER - 1].amqp_login, { key });
  const [silent, healthy] = [await open(), await open()];
  t.after(() => [silent, healthy].forEach((connection) => connection.end()));
  await silent.receiver(queue, { credit_window: 5 });
  await silent.sender(queue); // The credit has been sent by now.
  await healthy.receiver(queue);
  const sender = await healthy.sender(queue);
  silent.socket.cork();
  await until(() => expectStates(queue, ["unresponsive 0", "connected 0"]));
  await sender.send({ body: "job" });
  await expectStates(queue, ["unresponsive 0", "connected 0"]);
  silent.socket.uncork();
  await until(() => expectStates(queue, ["connected 1", "connected 0"]));
}

before(async () => {
  cluster = await Cluster.up({ set: { "amqp-idle-secs": IDLE_SECS } });
  await cluster.leadBy(1);
});
after(() => cluster?.down());

describe("a silent consumer gets no messages until it answers", { concurrency: true }, () => {
  const amqp = test("AMQP", (t) => silenceLink(t, "links"));

  test("WebSocket, through a change of leader", async (t) => {
    const node = FOLLOWER - 1;
    // This consumer is silent for the longest time, but it has never answered a ping.
    const pongless = await cluster.subscriber(0, { node, extended: true, socket: { autoPong: false } });
    // This consumer sends nothing but the answers to the server's pings.
    const healthy = await cluster.subscriber(1, { node, extended: true });
    const silent = await cluster.subscriber(5, { node, extended: true });
    const publisher = await cluster.publisher({ node });
    t.after(() => [pongless, healthy, silent, publisher].forEach((client) => client.drop()));
    succeeds(await silent.ask({ capacity: 5 })); // The ping after the login has been answered by now.
    silent.socket.pause();
    assert.equal((await until(problem)).text, "1 of 3 consumers stopped sending heartbeats.");
    await amqp;
    for (const leader of [1, 2]) {
      await cluster.leadBy(leader);
      for (const body of ["a", "b"]) succeeds(await publisher.ask({ body }));
      await expectStates("demo", ["connected 0", "connected 1", "unresponsive 0"]);
    }
    const { socket } = cluster.info.nodes[node];
    assert.match(printed("--socket", socket, "consumer", "list", "--queue", "demo"), /unresponsive/);
    await until(problem);
    silent.socket.resume();
    await silent.message();
    await until(() => expectStates("demo", ["connected 0", "connected 1", "connected 3"]));
    await until(async () => !(await problem()));
  });
});
