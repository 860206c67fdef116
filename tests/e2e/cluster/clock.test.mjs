// Cluster time on real processes whose wall clocks are set by libfaketime. The simulator covers the other clock faults.
import assert from "node:assert/strict";
import { once } from "node:events";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { test } from "node:test";
import { setClock, skip, startWithClock } from "../lib/clocks.mjs";
import { until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";
import { Topics, numbered } from "../lib/subscriptions.mjs";

const OUTAGE_SECS = 8 * 3600;

/** Sends the first request of "queue move" to a node, and returns the reply as text. */
async function planMove(node, queue) {
  const socket = connect(node.socket);
  socket.write(`${JSON.stringify({ argv: ["queue", "fence", queue, "plan"] })}\n`);
  return (await once(createInterface(socket), "line").finally(() => socket.destroy()))[0];
}

test(
  "cluster time recovers from a stale clock after an outage, and the skew is reported",
  { skip, timeout: 180000 },
  async (context) => {
    const t = await Topics.up(3);
    const { cluster } = t;
    context.after(() => cluster.down());
    const topic = await t.pair("news");
    const nodes = cluster.info.nodes;
    const problems = async () => JSON.parse((await t.ctl("problems --json")).out).problems;
    const skewed = async () =>
      (await problems()).filter((p) => p.kind.endsWith("-skew")).map((p) => `${p.kind} ${p.node}`);
    const metric = async (id, name) => value(await scrape(nodes[id - 1]), name);

    // Node 1 returns with a stale clock and node 3 stays down, so no majority knows the time.
    for (const { id } of nodes) await cluster.command("kill", String(id));
    startWithClock(cluster, 1, 0);
    startWithClock(cluster, 2, OUTAGE_SECS);
    const leader = await cluster.waitLeader();
    t.node = leader - 1;
    const from = new Date(Date.now() + 1000 * OUTAGE_SECS - 60000).toISOString();
    const future = new Date(Date.now() + 2000 * OUTAGE_SECS).toISOString();
    const refusal = await t.ctl("replay start --subscription news --from", future);
    assert.notEqual(refusal.code, 0, refusal.out);
    assert.match(refusal.err, /in the future/);
    await until(async () => (await skewed()).join() === "clock-skew 2");
    assert.ok(Math.abs((await metric(2, "holdfast_clock_skew_seconds")) - OUTAGE_SECS) < 60);

    // The step of cluster time makes this consumer's message old enough for the problem stuck-consumer.
    const consumer = await cluster.subscriber(1, { node: leader - 1, clientname: "pod-7" });
    const publisher = await cluster.publisher({ node: leader - 1 });
    await publisher.ask({ body: "held" });
    await consumer.message();
    await t.json("queue create brief retention-secs=3600");
    await t.publish("brief", [{ body: "ready" }, { body: "delayed", delay: 1800 }]);
    await t.publish(topic, numbered(2));
    await t.consume("news", 2);
    const replay = async (start, count) => {
      assert.equal((await t.json("replay start --subscription news --from", start)).total, count);
      await t.consume("news", count);
    };

    await t.json("queue create hourly");
    await t.json("schedule create hourly --queue hourly --cron @hourly --body x");
    const startTime = await metric(1, "process_start_time_seconds");
    setClock(cluster, 1, OUTAGE_SECS);
    // The cluster holds a message, so only an operator may step cluster time.
    await until(async () => (await problems()).some((p) => JSON.stringify(p).includes("cluster step-time")));
    await context.test("the start time of the process stays the same, so no alert takes it for a restart", async () =>
      assert.equal(await metric(1, "process_start_time_seconds"), startTime),
    );
    await context.test("a replay from a wall clock time allows for the time offset", () => replay(from, 2));
    await context.test("a cron schedule follows the corrected clocks without a step", () =>
      until(async () => (await t.json("schedule show hourly")).next_ms > Date.parse(from)),
    );
    await context.test("only an archive prevents a move", async () => {
      assert.match(await planMove(nodes[0], `topics/${topic}`), /cannot move \S+ cluster time/);
      assert.match(await planMove(nodes[0], "demo"), /"exit":0/);
    });
    const file = `${cluster.dir}/offset.backup`;
    await t.json("backup --queue brief", file);
    await t.json("backup --with-archive", `${file}.all`);
    assert.ok(Math.abs((await t.json("cluster step-time --yes")).step_ms / 1000 - OUTAGE_SECS) < 60);
    assert.match(await planMove(nodes[0], `topics/${topic}`), /"exit":0/);
    assert.match((await t.ctl("audit")).out, /cluster\.step_time/);
    await until(() => nodes.slice(0, 2).some((node) => readLog(node).some((line) => line.event === "clock.stepped")));
    await until(async () => (await skewed()).length === 0);
    assert.ok(Math.abs(await metric(leader, "holdfast_cluster_time_skew_seconds")) < 2);
    const stuck = await until(async () => (await problems()).find((p) => p.kind === "stuck-consumer"));
    assert.match(stuck.text, /^Consumer \d+ \(pod-7 at \S+:\d+\) has had a message in flight for [78] hours\.$/);
    for (const client of [consumer, publisher]) await client.drop();
    await t.publish(topic, numbered(3));
    await t.consume("news", 3);
    await context.test("time ranges include the offset after the step", async () => {
      await replay(from, 5);
      await replay("10m ago", 5);
      await t.json(`subscription create late --topic ${topic} --from`, from);
      await t.consume("late", 5);
      assert.match((await t.ctl("audit --from", from)).out, /queue\.create.*brief/);
    });
    await context.test("a queue from a backup with an offset does not age early", async () => {
      await t.json("queue delete brief --yes");
      await t.json(`queue restore brief ${file}`);
      const { messages, delayed } = await t.show("brief");
      assert.deepEqual({ messages, delayed }, { messages: 2, delayed: 1 });
    });
    await context.test("another cluster allows for the offset after the step and a second export", async (sub) => {
      await t.json(`topic restore ${topic} ${file}.all --as copy`);
      await t.json("backup --with-archive", `${file}.stepped`);
      const target = await Topics.up(1);
      sub.after(() => target.cluster.down());
      await target.cluster.command("kill", "1");
      startWithClock(target.cluster, 1, OUTAGE_SECS);
      await target.cluster.waitLeader();
      for (const [name, count] of Object.entries({ [topic]: 5, copy: 2 })) {
        await target.json(`topic restore ${name} ${file}.stepped`);
        await target.json(`subscription create of-${name} --topic ${name}`);
        assert.equal((await target.json(`replay start --subscription of-${name} --from`, from)).total, count);
        await target.consume(`of-${name}`, count);
      }
    });

    // When both clocks go back, cluster time stays ahead of them and that is a problem of the cluster.
    for (const id of [1, 2]) setClock(cluster, id, 0);
    await until(async () => (await problems()).some((p) => p.kind === "time-skew"));
    assert.ok((await metric(leader, "holdfast_cluster_time_skew_seconds")) > OUTAGE_SECS - 60);
  },
);
