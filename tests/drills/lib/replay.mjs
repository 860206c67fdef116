// The drill `replay`. The past is published as fast as it goes, while the subscriptions video and sport take a hundredth each.
// Then cms is made, which takes everything, and the past is replayed to it. The clients check bodies, order and duplicates.
import { isDeepStrictEqual } from "node:util";
import { Cluster, until } from "../../e2e/lib.mjs";
import { residentKiB, watchGrowth } from "../../e2e/usage.mjs";
import { Stories, needRoom } from "./stories.mjs";

const RATE = 5000;
const SIZE = 100;
const PAST = RATE * Number(process.argv[2]);
if (!/^\d+$/.test(process.argv[2]) || PAST < 20 * RATE) {
  console.error("usage: replay [SECONDS], at least 20");
  process.exit(2);
}
needRoom(1.5 * PAST, SIZE);

const cluster = await Cluster.up({ set: { "election-timeout-ms": 10000 } }); // the past has no dedupids: its leader has to stay
const stories = new Stories(cluster, SIZE);
const say = (text) => console.log(`${process.uptime().toFixed(0).padStart(5)} s  ${text}`);
const results = [];

function check(what, found, wanted) {
  results.push(isDeepStrictEqual(found, wanted));
  console.log(results.at(-1) ? `ok   ${what}` : `FAIL ${what}: ${JSON.stringify(found)}, not ${JSON.stringify(wanted)}`);
}

/** Until so many are replayed. */
async function watch(cms, goal) {
  const nodes = cluster.pids().map((pid) => [residentKiB(pid), watchGrowth(pid)]);
  await stories.reach(() => cms.replayed, goal);
  say(`${cms.replayed} replayed; MiB of each node, and more at its peak: ${nodes.map(([before, growth]) => `${before >> 10} + ${growth() >> 10}`).join(", ")}`);
}

async function drill() {
  stories.create("topic", "news", "dedup-window-secs=60");
  stories.create("subscription", "video", "--topic", "news", "--kinds", "video");
  stories.create("subscription", "sport", "--topic", "news", "--prefix", "sport");
  const others = [stories.consumer("video", 0), stories.consumer("sport", 0)];
  const past = await stories.fill("news", PAST);
  say(`${PAST} published`);

  stories.create("subscription", "cms", "--topic", "news");
  // The rate keeps a short run from ending before its leaders do.
  const { task: run } = stories.replay("cms", "--rate", String(Math.min(PAST / 8, 1000000)));
  const show = () => until(() => cluster.ctl(1, "task", "show", run));
  const present = stories.publisher("news", PAST, Number.MAX_SAFE_INTEGER, RATE);
  const cms = stories.consumer("cms", PAST);
  for (const share of [0.2, 0.5]) {
    await watch(cms, share * PAST);
    const leader = String(await cluster.waitLeader());
    const { state, moved } = await show();
    await cluster.command("kill", leader);
    say(`leader ${leader} killed; the run was ${state} at ${moved}`);
    await cluster.command("start", leader);
    await stories.reach(() => present.count, present.count + 1);
  }
  await watch(cms, PAST);
  present.stop();
  await stories.reach(() => present.isDone, true);

  const shares = others.map((_, remainder) => Math.ceil((PAST + present.count - remainder) / 100));
  await stories.reach(() => cms.count + others[0].count + others[1].count, present.count + shares[0] + shares[1]);
  await until(async () => (await show()).state !== "running" && cluster.ctl(1, "queue", "list").queues.every((queue) => queue.messages === 0));
  for (const consumer of [cms, ...others]) consumer.stop();
  await stories.reach(() => [cms, ...others].every((consumer) => consumer.isDone), true);
  say(`${present.count} published meanwhile; ${cms.again} came again after a lost ack`);
  const { state, moved } = await show();
  check("the run has finished, and counted each message once", [state, moved], ["finished", PAST]);
  check("the past came whole, in order by key, once, with its ids", [cms.replayed, cms.replayedIds], [PAST, past.ids]);
  check("so did what was published meanwhile", [cms.count, cms.ids], [present.count, present.ids]);
  check("the other subscriptions got their own, and no replay", others.map(({ count, replayed }) => [count, replayed]), shares.map((count) => [count, 0]));
}

await drill().catch((error) => check("the drill comes to its end", error.message, "no error"));
const failed = results.filter((isGood) => !isGood).length;
console.log(`${results.length - failed} passed, ${failed} failed`);
process.exit(failed > 0 ? 1 : 0);
