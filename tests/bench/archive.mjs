// Measures the cost of a topic's archive on three real nodes.
//
//   node tests/bench/archive.mjs [--short] [--only publish|memory] [--rounds N] [--size BYTES]
//
// tests/drills/lib/topic_load.c generates the load. The goals are printed but not enforced. Needs 21 GiB in the
// temporary directory.
import { parseArgs } from "node:util";
import { TopicLoad, needDiskSpace } from "../drills/lib/topic_load.mjs";
import { Cluster } from "../e2e/lib/harness.mjs";
import { processorUs, residentKiB, watchGrowth } from "../e2e/lib/usage.mjs";

const { values: options } = parseArgs({
  options: {
    short: { type: "boolean" },
    only: { type: "string" },
    rounds: { type: "string" },
    size: { type: "string" },
  },
});
const ROUNDS = Number(options.rounds ?? (options.short ? 1 : 7));
const median = (values) => values.sort((a, b) => a - b)[values.length >> 1].toFixed(2);

async function withTopicLoad(size, use) {
  const topicLoad = new TopicLoad(await Cluster.up({ set: { "election-timeout-ms": 10000 } }), size);
  await use(topicLoad, topicLoad.cluster).finally(() => topicLoad.down());
}

/** Publishes to a new topic. Returns the CPU time of all nodes and the elapsed time, in microseconds per message. */
async function publish(topicLoad, name, hasConsumer, ...settings) {
  const count = Math.round(1e8 / (topicLoad.size + 200));
  const now = () => [
    topicLoad.cluster.pids().reduce((sum, pid) => sum + processorUs(pid), 0),
    performance.now() * 1000,
  ];
  topicLoad.create("topic", name, ...settings);
  if (hasConsumer) topicLoad.create("subscription", `${name}-all`, "--topic", name);
  const consumer = hasConsumer && topicLoad.consumer(`${name}-all`, 0);
  const before = now();
  await topicLoad.fill(name, count);
  if (hasConsumer) await topicLoad.reach(() => consumer.count, count).then(consumer.stop);
  return now().map((us, i) => (us - before[i]) / count);
}

async function comparePublishing(topicLoad, hasConsumer) {
  const rounds = [];
  await publish(topicLoad, "warm", hasConsumer, "archive-max-bytes=0");
  for (let i = 0; i < ROUNDS; i++)
    rounds.push([
      await publish(topicLoad, `bare${i}`, hasConsumer, "archive-max-bytes=0"),
      await publish(topicLoad, `kept${i}`, hasConsumer),
    ]);
  const columns = (i) =>
    `${median(rounds.map(([bare]) => bare[i]))} to ${median(rounds.map(([, kept]) => kept[i]))} us, ratio ${median(rounds.map(([bare, kept]) => kept[i] / bare[i]))}`;
  console.log(
    `${topicLoad.size} bytes, ${hasConsumer ? "one subscription, consumed" : "no subscription"}: processor ${columns(0)}; clock ${columns(1)}; goal 1.10`,
  );
}

/** Restarts the nodes before the replay, because memory that was freed after publishing would hide the replay's
 * growth. */
async function replay(topicLoad, cluster) {
  const count = Math.ceil(((options.short ? 0.25 : 5) * 2 ** 30) / topicLoad.size);
  topicLoad.create("topic", "news");
  await topicLoad.fill("news", count);
  topicLoad.create("subscription", "cms", "--topic", "news");
  for (const verb of ["stop", "start"])
    for (const { id } of cluster.info.nodes) await cluster.command(verb, String(id));
  const leader = await cluster.waitLeader();
  const nodes = cluster.pids().map((pid) => [residentKiB(pid), watchGrowth(pid)]);
  const consumer = topicLoad.consumer("cms", count);
  topicLoad.replay("cms");
  await topicLoad.reach(() => consumer.replayed, count);
  for (const [i, [before, growth]] of nodes.entries()) {
    console.log(
      `replay of ${count} messages of ${topicLoad.size} bytes, ${i + 1 === leader ? "leader" : "follower"}: ${before >> 10} MiB before, ${growth() >> 10} more at the peak; goal 64`,
    );
  }
}

needDiskSpace((options.short ? 0.25 : 5) * 2 ** 18, 4096);
if (options.only !== "memory") {
  for (const size of options.size ? [Number(options.size)] : [100, 1024]) {
    for (const hasConsumer of [true, false])
      await withTopicLoad(size, (topicLoad) => comparePublishing(topicLoad, hasConsumer));
  }
}
if (options.only !== "publish") await withTopicLoad(Number(options.size ?? 4096), replay);
