// The replay drill. It fills the archive at full speed, while the subscriptions video and sport each consume 1% of the
// messages. It then creates the unfiltered subscription cms and replays the archive to it. The clients check bodies,
// order and duplicates.
import { isDeepStrictEqual } from "node:util";
import { Cluster, until } from "../../e2e/lib/harness.mjs";
import { residentKiB, watchGrowth } from "../../e2e/lib/usage.mjs";
import { TopicLoad, needDiskSpace } from "./topic_load.mjs";

const RATE = 5000;
const SIZE = 100;
const PAST = RATE * Number(process.argv[2]);
if (!/^\d+$/.test(process.argv[2]) || PAST < 20 * RATE) {
  console.error("usage: replay [SECONDS], at least 20");
  process.exit(2);
}
needDiskSpace(1.5 * PAST, SIZE);

// The initial fill has no deduplication ids, so the leader must not change during it.
const cluster = await Cluster.up({ set: { "election-timeout-ms": 10000 } });
const topicLoad = new TopicLoad(cluster, SIZE);
const progress = (text) => console.log(`${process.uptime().toFixed(0).padStart(5)} s  ${text}`);
const results = [];

function check(what, found, wanted) {
  results.push(isDeepStrictEqual(found, wanted));
  console.log(
    results.at(-1) ? `ok   ${what}` : `FAIL ${what}: ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`,
  );
}

/** Waits until goal messages are replayed, and prints each node's memory growth. */
async function watch(cms, goal) {
  const nodes = cluster.pids().map((pid) => [residentKiB(pid), watchGrowth(pid)]);
  await topicLoad.reach(() => cms.replayed, goal);
  progress(
    `${cms.replayed} replayed; MiB of each node, and more at its peak: ${nodes.map(([before, growth]) => `${before >> 10} + ${growth() >> 10}`).join(", ")}`,
  );
}

async function drill() {
  topicLoad.create("topic", "news", "dedup-window-secs=60");
  topicLoad.create("subscription", "video", "--topic", "news", "--kinds", "video");
  topicLoad.create("subscription", "sport", "--topic", "news", "--prefix", "sport");
  const others = [topicLoad.consumer("video", 0), topicLoad.consumer("sport", 0)];
  const past = await topicLoad.fill("news", PAST);
  progress(`${PAST} published`);

  topicLoad.create("subscription", "cms", "--topic", "news");
  // The rate limit keeps a short replay running until both leaders have been killed.
  const { task: run } = topicLoad.replay("cms", "--rate", String(Math.min(PAST / 8, 1000000)));
  const show = () => until(() => cluster.ctl(1, "task", "show", run));
  const present = topicLoad.publisher("news", PAST, Number.MAX_SAFE_INTEGER, RATE);
  const cms = topicLoad.consumer("cms", PAST);
  for (const share of [0.2, 0.5]) {
    await watch(cms, share * PAST);
    const leader = String(await cluster.waitLeader());
    const { state, moved } = await show();
    await cluster.command("kill", leader);
    progress(`leader ${leader} killed; the task was ${state} at ${moved}`);
    await cluster.command("start", leader);
    await topicLoad.reach(() => present.count, present.count + 1);
  }
  await watch(cms, PAST);
  present.stop();
  await topicLoad.reach(() => present.isDone, true);

  const shares = others.map((_, remainder) => Math.ceil((PAST + present.count - remainder) / 100));
  await topicLoad.reach(() => cms.count + others[0].count + others[1].count, present.count + shares[0] + shares[1]);
  await until(
    async () =>
      (await show()).state !== "running" &&
      cluster.ctl(1, "queue", "list").queues.every((queue) => queue.messages === 0),
  );
  for (const consumer of [cms, ...others]) consumer.stop();
  await topicLoad.reach(() => [cms, ...others].every((consumer) => consumer.isDone), true);
  progress(`${present.count} published meanwhile; ${cms.again} came again after a lost ack`);
  const { state, moved } = await show();
  check("the task has finished, and counted each message once", [state, moved], ["finished", PAST]);
  check(
    "every archived message was replayed once, in key order, with its id",
    [cms.replayed, cms.replayedIds],
    [PAST, past.ids],
  );
  check(
    "every new message was delivered once, in key order, with its id",
    [cms.count, cms.ids],
    [present.count, present.ids],
  );
  check(
    "the other subscriptions got their own, and no replay",
    others.map(({ count, replayed }) => [count, replayed]),
    shares.map((count) => [count, 0]),
  );
}

await drill().catch((error) => check("the drill finishes", error.message, "no error"));
const failed = results.filter((isGood) => !isGood).length;
console.log(`${results.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
