// The shapes. Each compares a cost with that of a reference in the same run. README.md gives the reason for each limit.
import { randomUUID } from "node:crypto";
import { existsSync, writeFileSync } from "node:fs";
import {
  Cluster,
  Counter,
  alternate,
  inParallel,
  median,
  openPipe,
  quantile,
  range,
  sleep,
  text,
  until,
} from "./lib.mjs";

const names = (count, from = 0) => range(count, from).map((i) => `q${i}`);
const total = (fill, drain) => ({ us: fill.us + drain.us, disk: fill.disk + drain.disk, fill, drain });
const addOneEach = (c, queues, size = 1) =>
  inParallel(queues, 32, (queue) => c.sqs("SendMessage", { QueueUrl: queue, MessageBody: text(size) }));

/** Fills a new queue and then drains it. Returns the cost of one message. */
async function fillAndDrain(c, queue, count, options, ...settings) {
  const settled = new Counter();
  await c.createQueues([queue], ...settings);
  const publisher = await c.publisher(queue);
  const fill = await c.cost(count, () => publisher.publish(count, options));
  return total(fill, await c.cost(count, () => c.consumer(queue, settled).then(() => settled.reach(count))));
}

/** Creates a queue and an access key for it, and returns the options with which a client uses them through a follower. */
async function createTenant(c, name) {
  await c.createQueues([name]);
  const key = await c.ctl("key", "create", name, "--allow", `${name}:publish,consume`);
  await sleep(500);
  return { key, node: c.follower };
}

/** Runs work(count) while the quiet publisher sends 200 messages a second. Returns its latencies and the time for one unit of work. */
async function beside(c, quiet, count, work) {
  const cost = c.cost(count, work);
  const latencies = await quiet.probe(cost, { size: 256, durability: 2 });
  return { p50: median(latencies), p99: quantile(latencies, 0.99), wallUs: (await cost).wallUs };
}

export const shapes = {
  // 4,000 queues without consumers, each with one message of 64 KiB, against the same queues with one small message each.
  async dormant({ check }) {
    const measure = async (size) => {
      const c = new Cluster();
      await c.createQueues(names(4000));
      await addOneEach(c, names(4000), size);
      await sleep(3000);
      const [idle] = await alternate(() => c.idleCost(2));
      c.remove();
      return idle.coreUs;
    };
    check("core thread time of an idle second", await measure(65536), await measure(1), "us", 3);
  },

  // 200 queues that have not been empty for 90 days, against the same queues on their first day.
  async age({ check, note }) {
    const [young, old] = [new Cluster(), new Cluster({ preload: { SHAPE_AGE_DAYS: 90 } })];
    for (const c of [young, old]) {
      await c.createQueues(names(200));
      await addOneEach(c, names(200));
    }
    writeFileSync(old.ageFile, "");
    await until(() => !existsSync(old.ageFile));
    for (const c of [young, old]) c.restart();
    const [year, month, day] = new Date(Date.now() - 80 * 86400e3).toISOString().slice(0, 10).split("-").map(Number);
    const stats = await old.ctl(
      "admin",
      "request",
      JSON.stringify({ cmd: "getstats", average: false, year, month, day }),
      "--queue",
      "q7",
    );
    check(
      "statistics of an old day, due against returned",
      288,
      JSON.stringify(stats).split("\\n").length - 1,
      "rows",
      1.1,
    );
    check("memory after a restart", old.memoryKib() / 1024, young.memoryKib() / 1024, "MiB", 2);
    note("CPU time of that restart", old.counters().us / 1000, young.counters().us / 1000, "ms");
    const [a, b] = [await (await openPipe(old, "hot"))(200000), await (await openPipe(young, "hot"))(200000)];
    check("disk writes per message of a new queue", a.disk, b.disk, "bytes", 1.25);
  },

  // A quiet tenant beside four publishers with 4,096 unconfirmed publishes each, against the same with 64 each.
  async flood({ check, note }) {
    const c = new Cluster({ nodes: 3 });
    const quiet = await c.publisher("quiet", await createTenant(c, "quiet"));
    const tenant = await createTenant(c, "flood");
    const flooders = await inParallel(range(4), 4, () => c.publisher("flood", tenant));
    const load = (window) => () =>
      beside(c, quiet, 200000, (count) =>
        Promise.all(flooders.map((p) => p.stream(count / 4, window, { size: 256, durability: 2 }))),
      );
    const idle = await beside(c, quiet, 2000, sleep);
    await load(512)(); // The backlog reaches the disk before the measurement.
    const [flood, modest] = await alternate(load(4096), load(64));
    check("median confirm latency of the quiet tenant", flood.p50, modest.p50, "ms", 3);
    check("its p99", flood.p99, modest.p99, "ms", 3);
    check("time per message of the flood", flood.wallUs, modest.wallUs, "us", 1.25);
    note("the p99 against an idle cluster", flood.p99, idle.p99, "ms");
  },

  // A quiet tenant beside four consumers that drain a backlog with a prefetch of 1,000 each, against 64 each.
  async drain({ check, note }) {
    const c = new Cluster({ nodes: 3 });
    const quiet = await c.publisher("quiet", await createTenant(c, "quiet"));
    const tenant = await createTenant(c, "deep");
    const idle = await beside(c, quiet, 2000, sleep);
    await (await c.publisher("deep")).publish(560000, { size: 512, round: 2000 });
    const settled = new Counter();
    const consumers = await inParallel(range(4), 4, () => c.consumer("deep", settled, { ...tenant, capacity: 0 }));
    const load = (capacity) => async () => {
      for (const consumer of consumers) consumer.send(`{"capacity":${capacity}}`);
      await settled.reach(settled.value + 8000);
      return beside(c, quiet, 70000, (count) => settled.reach(settled.value + count));
    };
    const [greedy, modest] = await alternate(load(1000), load(64));
    check("median confirm latency of the quiet tenant", greedy.p50, modest.p50, "ms", 3);
    check("its p99", greedy.p99, modest.p99, "ms", 3);
    check("time per drained message", greedy.wallUs, modest.wallUs, "us", 1.25);
    note("the p99 against an idle cluster", greedy.p99, idle.p99, "ms");
  },

  // Messages of 4 KiB that pass through a backlog on disk, against messages that are consumed at once.
  async paged({ note }) {
    const c = new Cluster({ nodes: 3 });
    const options = { size: 4096, round: 250 };
    const direct = await (await openPipe(c, "direct"))(60000, options);
    const paged = await fillAndDrain(c, "deep", 100000, options);
    note("disk writes per message", paged.disk, direct.disk, "bytes");
    note("disk writes per drained message against its size", paged.drain.disk, options.size, "bytes");
    note("CPU time per message", paged.us, direct.us, "us");
    note("CPU time of the drain against the fill", paged.drain.us, paged.fill.us, "us");
  },

  // A busy queue beside 45,000 messages of 1 KiB that nobody consumes, against the same queue alone.
  async standing({ check, note }) {
    const c = new Cluster();
    const pass = await openPipe(c, "hot");
    const alone = await pass(250000);
    await c.createQueues(["standing"]);
    await (await c.publisher("standing")).publish(45000);
    await pass(150000);
    const shared = await pass(800000);
    check("disk writes per message", shared.disk, alone.disk, "bytes", 1.25);
    note("CPU time per message", shared.us, alone.us, "us");
  },

  // A busy queue beside 600,000 deduplication ids of consumed messages, against the same queue alone.
  async "dedup-ids"({ check, note }) {
    const c = new Cluster();
    const pass = await openPipe(c, "hot");
    const alone = await pass(250000);
    const passWithIds = await openPipe(c, "ids", "dedup-window-secs=3600");
    await passWithIds(600000, { size: 1, round: 2000, fields: () => `"dedupid":"${randomUUID()}",` });
    await pass(150000);
    const shared = await pass(800000);
    check("disk writes per message", shared.disk, alone.disk, "bytes", 1.25);
    note("CPU time per message", shared.us, alone.us, "us");
  },

  // A restart with 45,000 waiting messages that replays 512 MiB of log, against 64 MiB.
  async replay({ check, note }) {
    const measure = async (count) => {
      const c = new Cluster({ set: { "snapshot-min-bytes": 2 ** 33 } });
      await c.createQueues(["standing"]);
      await (await c.publisher("standing")).publish(45000);
      const pass = await openPipe(c, "hot");
      await pass(count);
      c.restart();
      await (await c.publisher("hot")).publish(1);
      const cost = { ms: c.counters().us / 1000, mib: c.memoryKib("VmHWM") / 1024 };
      c.remove();
      return cost;
    };
    const [short, long] = [await measure(7000), await measure(405000)];
    note("CPU time until the first confirm", long.ms, short.ms, "ms");
    check("peak memory", long.mib, short.mib, "MiB", 1.5);
  },

  // 9,000 queues with one message each, against 10.
  async queues({ check, note }) {
    const [many, few] = [new Cluster(), new Cluster()];
    for (const [c, count] of [
      [many, 9000],
      [few, 10],
    ]) {
      await c.createQueues(names(count));
      await addOneEach(c, names(count));
    }
    await sleep(1500);
    const both = (measure) =>
      alternate(
        () => measure(many),
        () => measure(few),
      ).then((costs) => costs.map(({ us }) => us));
    note("KiB of memory per queue", many.memoryKib() - few.memoryKib(), 8990, "queues");
    check("CPU time of an idle second", ...(await both((c) => c.idleCost(2))), "us", 8);
    const series = async (c) =>
      (await (await fetch(new URL("/metrics", c.leader.metrics))).text()).match(/^[a-z]/gm).length;
    check("metrics of a default scrape", await series(many), await series(few), "series", 100);
    const churn = async (c, count) => {
      for (let i = 0; i < count; i++)
        await c.sqs("DeleteQueue", await c.sqs("CreateQueue", { QueueName: `reply${Math.random()}`.replace(".", "") }));
    };
    check(
      "CPU time to create and delete a queue",
      ...(await both((c) => c.cost(200, (count) => churn(c, count)))),
      "us",
      2,
    );
    for (const c of [many, few]) c.pass = await openPipe(c, "hot");
    check("CPU time per message of one busy queue", ...(await both((c) => c.pass(60000))), "us", 1.5);
  },

  // A busy queue beside 100,000 empty queues, against the same queue alone. SHAPE_QUEUES selects another number.
  async "idle-queues"({ check, note }) {
    const [many, none] = [new Cluster(), new Cluster()];
    const count = Number(process.env.SHAPE_QUEUES ?? 100000) - 2; // `demo` and `hot` also count.
    await many.createQueues(names(count));
    await sleep(3000);
    check("KiB of memory per queue", many.memoryKib() - none.memoryKib(), count, "queues", 6);
    const [idle, empty] = await Promise.all([many.idleCost(20), none.idleCost(20)]);
    check("CPU time of an idle second", idle.us, empty.us, "us", 8);
    // These are means and not medians, so that they include the rare large snapshots.
    const sides = [];
    for (const c of [many, none]) sides.push({ pass: await openPipe(c, "hot"), us: 0, disk: 0 });
    for (const side of sides) await side.pass(100000);
    for (let round = 0; round < 10; round++) {
      for (const side of sides) {
        const cost = await side.pass(100000);
        side.us += cost.us / 10;
        side.disk += cost.disk / 10;
      }
    }
    check("CPU time per message", sides[0].us, sides[1].us, "us", 1.1);
    check("disk writes per message", sides[0].disk, sides[1].disk, "bytes", 1.25);
    note("KiB of memory per queue after the load", many.memoryKib() - none.memoryKib(), count, "queues");
  },

  // A backlog of 300,000 messages in 2,000 queues, against the same backlog in one.
  async backlogs({ check }) {
    const c = new Cluster();
    const [count, queues, settled] = [300000, names(2000), new Counter()];
    const one = await fillAndDrain(c, "deep", count);
    await c.createQueues(queues);
    const publishers = await inParallel(queues, 32, (queue) => c.publisher(queue));
    const fill = await c.cost(count, async () => {
      for (let round = 0; round < 15; round++) await inParallel(publishers, 50, (publisher) => publisher.publish(10));
    });
    const consumers = await inParallel(queues, 32, (queue) => c.consumer(queue, settled, { capacity: 0 }));
    const many = total(
      fill,
      await c.cost(count, () => {
        for (const consumer of consumers) consumer.send('{"capacity":10}');
        return settled.reach(count);
      }),
    );
    check("CPU time per message", many.us, one.us, "us", 3);
    check("disk writes per message", many.disk, one.disk, "bytes", 2);
  },

  // 5,000 consumers that take turns, against 50. Each has a prefetch of 1, and 50 messages are in flight.
  async consumers({ check }) {
    const c = new Cluster({ set: { "max-tasks": 10000 } });
    const open = async (queue, count) => {
      const settled = new Counter();
      await c.createQueues([queue], "dispatch=round-robin", "ack-timeout-secs=30");
      await inParallel(range(count), 32, () => c.consumer(queue, settled, { capacity: 1 }));
      const publisher = await c.publisher(queue);
      return () => c.cost(10000, (messages) => publisher.pass(messages, settled, { round: 50 }));
    };
    const [few] = await alternate(await open("few", 50));
    const [many] = await alternate(await open("many", 5000));
    check("CPU time per message", many.us, few.us, "us", 2);
  },

  // 5,000 waiting SQS long polls, against 50.
  async polls({ check }) {
    const c = new Cluster({ set: { "max-tasks": 10000 } });
    const open = async (QueueName, count) => {
      const settled = new Counter();
      const queue = await c.sqs("CreateQueue", { QueueName });
      const poll = async () => {
        for (;;) {
          const { Messages } = await c.sqs("ReceiveMessage", { ...queue, WaitTimeSeconds: 20 });
          for (const { ReceiptHandle } of Messages ?? [])
            await c.sqs("DeleteMessage", { ...queue, ReceiptHandle }).then(() => settled.add());
        }
      };
      await inParallel(range(count), 50, () => {
        poll();
        return sleep(20);
      });
      const publisher = await c.publisher(QueueName);
      return () => c.cost(2000, (messages) => publisher.pass(messages, settled, { round: 50 }));
    };
    const [few] = await alternate(await open("few", 50));
    const [many] = await alternate(await open("many", 5000));
    check("CPU time per message", many.us, few.us, "us", 2);
  },

  // A million messages with random delays of up to 20 seconds, against a million without a delay.
  async delays({ check }) {
    const c = new Cluster();
    const options = { size: 100, round: 2000 };
    const plain = await fillAndDrain(c, "plain", 1000000, options);
    const delayed = await fillAndDrain(c, "delayed", 1000000, {
      ...options,
      fields: () => `"delay":${1 + Math.floor(20 * Math.random())},`,
    });
    check("CPU time per message", delayed.us, plain.us, "us", 4);
    check("disk writes per message", delayed.disk, plain.disk, "bytes", 2);
  },

  // An ordered queue with a backlog in 100,000 or 1,000 message groups, against a backlog without groups.
  async groups({ check }) {
    const c = new Cluster();
    const plain = await fillAndDrain(c, "plain", 300000);
    for (const groups of [100000, 1000]) {
      const fields = () => `"publisherkey":"g${Math.floor(groups * Math.random())}",`;
      const ordered = await fillAndDrain(c, `ordered${groups}`, 300000, { fields }, "key-mode=ordered");
      check(`CPU time per message with ${groups} groups`, ordered.us, plain.us, "us", 3);
      check(`disk writes per message with ${groups} groups`, ordered.disk, plain.disk, "bytes", 2);
    }
  },

  // Other groups of an ordered queue behind 200,000 messages of a blocked group, against the same groups alone.
  async blocked({ check }) {
    const c = new Cluster();
    const settled = new Counter();
    await c.createQueues(["jobs"], "key-mode=ordered");
    await c.consumer("jobs", settled, {
      capacity: 1000,
      answer: (delivery) => (delivery.includes('"stuck"') ? undefined : '"ack":1'),
    });
    const publisher = await c.publisher("jobs");
    const measure = () =>
      c.cost(30000, (count) => publisher.pass(count, settled, { fields: (i) => `"publisherkey":"g${i % 500}",` }));
    const [alone] = await alternate(measure);
    await publisher.publish(200000, { fields: () => '"publisherkey":"stuck",' });
    const [behind] = await alternate(measure);
    check("CPU time per message", behind.us, alone.us, "us", 2);
  },

  // 100 messages a second for new groups, while 2,000 groups each have one message in flight and 150 waiting, against the
  // same groups with none waiting.
  async "busy-groups"({ check, note }) {
    const c = new Cluster();
    const settled = new Counter();
    await c.createQueues(["jobs"], "key-mode=ordered");
    const answer = (delivery) => (delivery.includes('"busy') ? undefined : '"ack":1');
    await inParallel(range(3), 3, () => c.consumer("jobs", settled, { capacity: 1000, answer }));
    const [filler, publisher] = [await c.publisher("jobs"), await c.publisher("jobs")];
    const fresh = { fields: (i) => `"publisherkey":"new${i}",` };
    const fill = (count) =>
      c.cost(count, async () => {
        await filler.publish(count, { fields: (i) => `"publisherkey":"busy${i % 2000}",` });
        await publisher.publish(1, fresh);
        await settled.reach(publisher.sent);
        await sleep(2000);
      });
    const measure = () => c.cost(150, (count) => publisher.probe(settled.reach(settled.value + count), fresh, 10));
    await fill(2000);
    const [shallow] = await alternate(measure);
    note("disk writes per waiting message against its size", (await fill(300000)).disk, 1024, "bytes");
    const [deep] = await alternate(measure);
    check("CPU time per message of a new group", deep.us, shallow.us, "us", 2);
  },

  // A topic with 1,000 subscribed queues, against messages that are published to one queue.
  async fanout({ check }) {
    const c = new Cluster();
    const [queues, settled] = [names(1000), new Counter()];
    const direct = await (await openPipe(c, "direct"))(50000, { round: 20 });
    await c.ctl("topic", "create", "events");
    await c.createQueues(queues);
    await inParallel(queues, 12, (queue) => c.ctl("subscription", "bind", queue, "--topic", "events"));
    await inParallel(queues, 32, (queue) => c.consumer(queue, settled));
    const publisher = await c.publisher("events");
    const copy = await c.cost(200000, () => publisher.pass(200, settled, { round: 20, copies: 1000 }));
    check("CPU time per delivered copy", copy.us, direct.us, "us", 1.5);
    check("disk writes per delivered copy", copy.disk, direct.disk, "bytes", 0.25);
  },

  // 2,000 topic messages of 4 KiB that wait in 200 subscribed queues and are then consumed.
  async "fanout-backlog"({ note }) {
    const c = new Cluster();
    const [queues, settled] = [names(200), new Counter()];
    await c.ctl("topic", "create", "events");
    await c.createQueues(queues);
    await inParallel(queues, 12, (queue) => c.ctl("subscription", "bind", queue, "--topic", "events"));
    const publisher = await c.publisher("events");
    const copy = await c.cost(400000, async (copies) => {
      await publisher.publish(2000, { size: 4096, round: 20 });
      await sleep(2000);
      await inParallel(queues, 32, (queue) => c.consumer(queue, settled, { capacity: 20 }));
      await settled.reach(copies);
    });
    note("disk writes per copy against its size", copy.disk, 4096, "bytes");
    note("disk writes against the published bytes", 200 * copy.disk, 4096, "bytes");
  },

  // Bodies of 256 KiB and 1 MiB, against 16 KiB.
  async bodies({ check }) {
    const c = new Cluster({ nodes: 3 });
    const pass = await openPipe(c, "large");
    const sizes = [16, 256, 1024];
    const [small, ...large] = await alternate(
      ...sizes.map((kib) => () => pass(65536 / kib, { size: 1024 * kib, round: 2048 / kib })),
    );
    for (const [i, kib] of sizes.slice(1).entries()) {
      check(`CPU time per KiB at ${kib} KiB`, large[i].us / kib, small.us / 16, "us", 1.5);
      check(`disk writes per KiB at ${kib} KiB`, large[i].disk / kib, small.disk / 16, "bytes", 1.25);
    }
  },

  // Purging, expiring and redriving 200,000 messages, against publishing them.
  async bulk({ check }) {
    const c = new Cluster();
    const [count, settled] = [200000, new Counter()];
    await c.createQueues(["jobs"]);
    const publisher = await c.publisher("jobs");
    const fill = () => c.cost(count, () => publisher.publish(count));
    const run = (counter, ...command) =>
      c.cost(count, async () => {
        c.tool(...command);
        await until(async () => (await c.ctl("queue", "show", "jobs"))[counter] === 0, 200);
      });
    const publish = await fill();
    const consumer = await c.consumer("jobs", settled, { answer: () => '"ack":0' });
    await settled.reach(count);
    consumer.close();
    check(
      "CPU time per redriven message",
      (await run("dead_letter", "dlq", "redrive", "--all", "--queue", "jobs")).us,
      publish.us,
      "us",
      2.5,
    );
    check(
      "CPU time per purged message",
      (await run("messages", "msg", "purge", "--all", "--yes", "--queue", "jobs")).us,
      publish.us,
      "us",
      0.5,
    );
    await fill();
    check(
      "CPU time per expired message",
      (await run("messages", "queue", "set", "jobs", "retention-secs=1")).us,
      publish.us,
      "us",
      1,
    );
  },

  // Three nodes without work, and with 100 messages a second at durability 2.
  async idle({ check, note }) {
    const c = new Cluster({ nodes: 3 });
    const settled = new Counter();
    await c.createQueues(["jobs"]);
    await c.consumer("jobs", settled);
    const publisher = await c.publisher("jobs");
    await sleep(2000);
    const idle = await c.idleCost(5);
    check("CPU time of an idle node against one core", idle.us / 3, 1e6, "us", 0.005);
    check("its disk writes per second against one page", idle.disk, 4096, "bytes", 1);
    note("wakeups per second and node", idle.wakeups, 3, "nodes");
    const slow = await c.cost(500, () => publisher.probe(settled.reach(500), { durability: 2 }, 10));
    note("CPU time of a node at 100 messages a second against one core", (100 * slow.us) / 3, 1e6, "us");
    note("wakeups per message and node", slow.wakeups, 3, "nodes");
    check("disk writes per message against one page", slow.disk, 4096, "bytes", 3);
  },

  // Disks that need 4 ms more for each fsync, against this machine's disks.
  async fsync({ check, note }) {
    const measure = async (c) => {
      const settled = new Counter();
      await c.createQueues(["jobs", "other"]);
      const [publisher, other] = [await c.publisher("jobs"), await c.publisher("other")];
      const single = median(await other.probe(sleep(2000), { durability: 2 }, 20));
      await inParallel(range(2), 2, () => c.consumer("jobs", settled, { capacity: 1000 }));
      const mixed = median(await other.probe(publisher.probe(sleep(2000), { durability: 2 }, 3), { durability: 1 }));
      const cost = await c.cost(100000, (count) =>
        publisher.stream(count, 2000, { durability: 2 }).then(() => settled.reach(publisher.sent)),
      );
      c.remove();
      return { single, mixed, ...cost };
    };
    const fast = await measure(new Cluster({ nodes: 3 }));
    const slow = await measure(new Cluster({ nodes: 3, preload: { SLOW_FSYNC_US: 4000 } }));
    check("added latency of one publish against the added fsync time", slow.single - fast.single, 4, "ms", 1.5);
    check("time per message with 2,000 in flight", slow.wallUs, fast.wallUs, "us", 2);
    note("CPU time per message", slow.us, fast.us, "us");
    note("latency at durability 1 beside a queue with durability 2", slow.mixed, fast.mixed, "ms");
  },
};
