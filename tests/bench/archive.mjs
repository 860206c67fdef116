// What the archive of a topic costs, on three real nodes.
//
//   node tests/bench/archive.mjs [--short] [--only publish|memory] [--rounds N] [--size BYTES]
//
// The load is tests/drills/lib/stories.c. It prints the goals and judges nothing. It needs 21 GiB in the folder for temporary files.
import { parseArgs } from "node:util";
import { Stories, needRoom } from "../drills/lib/stories.mjs";
import { Cluster } from "../e2e/lib.mjs";
import { processorUs, residentKiB, watchGrowth } from "../e2e/usage.mjs";

const { values: options } = parseArgs({ options: { short: { type: "boolean" }, only: { type: "string" }, rounds: { type: "string" }, size: { type: "string" } } });
const ROUNDS = Number(options.rounds ?? (options.short ? 1 : 7));
const median = (values) => values.sort((a, b) => a - b)[values.length >> 1].toFixed(2);

async function withStories(size, use) {
  const stories = new Stories(await Cluster.up({ set: { "election-timeout-ms": 10000 } }), size);
  await use(stories, stories.cluster).finally(() => stories.down());
}

/** Microseconds a message, of all nodes' processors and of the clock, for a new topic. */
async function publish(stories, name, hasConsumer, ...settings) {
  const count = Math.round(1e8 / (stories.size + 200));
  const now = () => [stories.cluster.pids().reduce((sum, pid) => sum + processorUs(pid), 0), performance.now() * 1000];
  stories.create("topic", name, ...settings);
  if (hasConsumer) stories.create("subscription", `${name}-all`, "--topic", name);
  const consumer = hasConsumer && stories.consumer(`${name}-all`, 0);
  const before = now();
  await stories.fill(name, count);
  if (hasConsumer) await stories.reach(() => consumer.count, count).then(consumer.stop);
  return now().map((us, i) => (us - before[i]) / count);
}

async function comparePublishing(stories, hasConsumer) {
  const rounds = [];
  await publish(stories, "warm", hasConsumer, "archive-max-bytes=0");
  for (let i = 0; i < ROUNDS; i++) rounds.push([await publish(stories, `bare${i}`, hasConsumer, "archive-max-bytes=0"), await publish(stories, `kept${i}`, hasConsumer)]);
  const columns = (i) => `${median(rounds.map(([bare]) => bare[i]))} to ${median(rounds.map(([, kept]) => kept[i]))} us, ratio ${median(rounds.map(([bare, kept]) => kept[i] / bare[i]))}`;
  console.log(`${stories.size} bytes, ${hasConsumer ? "one subscription, consumed" : "no subscription"}: processor ${columns(0)}; clock ${columns(1)}; goal 1.10`);
}

/** The nodes start anew before the replay: memory that publishing has left free would hide what it takes. */
async function replay(stories, cluster) {
  const count = Math.ceil(((options.short ? 0.25 : 5) * 2 ** 30) / stories.size);
  stories.create("topic", "news");
  await stories.fill("news", count);
  stories.create("subscription", "cms", "--topic", "news");
  for (const verb of ["stop", "start"]) for (const { id } of cluster.info.nodes) await cluster.command(verb, String(id));
  const leader = await cluster.waitLeader();
  const nodes = cluster.pids().map((pid) => [residentKiB(pid), watchGrowth(pid)]);
  const consumer = stories.consumer("cms", count);
  stories.replay("cms");
  await stories.reach(() => consumer.replayed, count);
  for (const [i, [before, growth]] of nodes.entries()) {
    console.log(`replay of ${count} messages of ${stories.size} bytes, ${i + 1 === leader ? "leader" : "follower"}: ${before >> 10} MiB before, ${growth() >> 10} more at the peak; goal 64`);
  }
}

needRoom((options.short ? 0.25 : 5) * 2 ** 18, 4096);
if (options.only !== "memory") {
  for (const size of options.size ? [Number(options.size)] : [100, 1024]) {
    for (const hasConsumer of [true, false]) await withStories(size, (stories) => comparePublishing(stories, hasConsumer));
  }
}
if (options.only !== "publish") await withStories(Number(options.size ?? 4096), replay);
