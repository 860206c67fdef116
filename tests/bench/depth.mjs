// Compares the cost of one operation with a million waiting messages and with a thousand.
//
//   deploy/build && node tests/bench/depth.mjs [DEPTH]      (Run `tests/run e2e` once to install the npm packages.)
//
// Two three-node clusters run on this machine. One has 1,000 waiting messages, and the other has DEPTH. The default is
// 999,000, because a queue holds at most 1,000,000. The measurements alternate, so that background load affects both
// equally. For each operation, the benchmark prints the CPU time of all nodes (with many requests outstanding), the
// median latency (with one outstanding), and the ratios of deep to shallow. The figures include snapshots.
// No limit is enforced, but a ratio far above 1 needs an explanation.
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { Cluster, program, root, sleep, until } from "../e2e/lib/harness.mjs";

const DEPTHS = [1000, Number(process.argv[2] ?? 999000)];
const ROUNDS = 100;
const ROUND = 800; // Messages published and then consumed per round, so the depth stays about constant.
const SINGLES = 1000;
const CAPACITY = 100;
const PAGE_ROUNDS = 150;
const PAGES = 20; // Concurrent page requests.
const PAGE = 400;
const LIST_MAX = 1600;
const TICK_US = 10000;
const body = "sixteen letters.";

async function ok(reply) {
  const answer = await reply;
  if (answer.status !== "Success.") throw new Error(JSON.stringify(answer));
  return answer;
}

/** One cluster with a publisher, an administrator and a subscriber that always uses its full capacity. */
class Side {
  static async up() {
    const side = new Side();
    side.cluster = await Cluster.up({ nodes: 3, set: { "max-messages": 1000000, "max-messages-memory": 2 ** 31 } });
    side.publisher = await side.cluster.publisher();
    side.admin = await side.cluster.admin();
    return side;
  }

  /** Returns the total CPU time of all nodes, in microseconds. */
  spent() {
    let ticks = 0;
    for (const { pid } of this.cluster.info.nodes) {
      const fields = readFileSync(`/proc/${pid}/stat`, "utf8").split(") ")[1].split(" ");
      ticks += Number(fields[11]) + Number(fields[12]); // utime, stime
    }
    return ticks * TICK_US;
  }

  async depth() {
    return Number((await ok(this.admin.ask({ cmd: "getlivestats" }))).csv.split(",")[0]);
  }

  /** Publishes with holdfastctl bench, and waits until the nodes are idle. */
  async fill(count) {
    const { info, dir } = this.cluster;
    const args = [
      "--json",
      "bench",
      "--durability=1",
      "--url",
      info.url,
      "--ca",
      info.ca,
      "--login-file",
      join(dir, "logins.json"),
      "--publishers",
      "4",
      "--subscribers",
      "0",
      "--size",
      String(body.length),
      "--window",
      "1000",
      "--seconds",
      "3600",
      "--count",
      String(count),
    ];
    const out = await new Promise((done, fail) =>
      execFile(program("ctl", "holdfastctl"), args, (error, text) => (error ? fail(error) : done(text))),
    );
    if (JSON.parse(out).confirmed !== count) throw new Error(out);
    await until(async () => {
      const begin = this.spent();
      await sleep(1000);
      return this.spent() - begin < 5 * TICK_US;
    }, 120000);
  }

  async publish(count) {
    for (let i = 0; i < count; i++) this.publisher.send({ body });
    for (let i = 0; i < count; i++) await ok(this.publisher.reply());
  }

  async beginTaking() {
    this.subscriber = await this.cluster.subscriber(CAPACITY);
    this.held = [];
    await this.take(0);
  }

  /** Acknowledges count messages, and waits for the replies and the deliveries that replace them. */
  async take(count) {
    let [sent, done] = [0, 0];
    while (done < count || this.held.length < CAPACITY) {
      while (sent < count && this.held.length > 0) {
        this.subscriber.send({ id: this.held.shift(), ack: 1 });
        sent++;
      }
      const frame = await this.subscriber.take(() => true, "an answer");
      if (frame.body !== undefined) this.held.push(frame.id);
      else done += (await ok(frame)) ? 1 : 0;
    }
  }

  /** Lists all messages and returns the middle id. Throws if their order or number is wrong. */
  async findMiddle() {
    const count = await this.depth();
    let [last, middle, seen] = ["", "", 0];
    for (;;) {
      const { csv } = await ok(this.admin.ask({ cmd: "getmsgs", after: last, count: LIST_MAX }));
      const ids = csv
        .split("\n")
        .slice(0, -1)
        .map((row) => row.split(",")[0]);
      if (ids.length === 0) break;
      for (const id of ids) {
        if (id <= last) throw new Error(`${id} is listed behind ${last}`);
        last = id;
        if (seen++ === count >> 1) middle = id;
      }
    }
    if (seen !== count) throw new Error(`${seen} messages are listed, ${count} are counted`);
    return middle;
  }

  async page(count, where) {
    for (let i = 0; i < count; i++) this.admin.send({ cmd: "getmsgs", count: PAGE, ...where });
    for (let i = 0; i < count; i++) await ok(this.admin.reply());
  }
}

/** The cost of an operation in microseconds: us is the CPU time, and median is the median latency. */
class Cost {
  total = 0;
  operations = 0;
  times = [];

  get us() {
    return this.total / this.operations;
  }

  get median() {
    return this.times.sort((a, b) => a - b)[this.times.length >> 1];
  }
}

async function many(side, cost, operations, work) {
  const begin = side.spent();
  await work(operations);
  cost.total += side.spent() - begin;
  cost.operations += operations;
}

async function one(cost, work) {
  const begin = performance.now();
  await work(1);
  cost.times.push((performance.now() - begin) * 1000);
}

/** Calls work(side, which) for both sides in alternating order. */
async function alternate(sides, rounds, work) {
  for (let i = 0; i < rounds; i++) for (const which of i % 2 ? [0, 1] : [1, 0]) await work(sides[which], which);
}

const pair = () => [new Cost(), new Cost()];

async function measureMessages(sides) {
  const [publish, take] = [pair(), pair()];
  for (const side of sides) await side.beginTaking();
  await alternate(sides, ROUNDS, async (side, which) => {
    await many(side, publish[which], ROUND, (count) => side.publish(count));
    await many(side, take[which], ROUND, (count) => side.take(count));
  });
  await alternate(sides, SINGLES, async (side, which) => {
    await one(publish[which], (count) => side.publish(count));
    await one(take[which], (count) => side.take(count));
  });
  return { publish, "deliver and ack": take };
}

async function measurePages(sides) {
  const costs = {};
  const middles = [await sides[0].findMiddle(), await sides[1].findMiddle()];
  for (const name of ["start", "middle", "end"]) {
    const cost = pair();
    const where = (which) => (name === "end" ? { before: "" } : { after: name === "start" ? "" : middles[which] });
    await alternate(sides, PAGE_ROUNDS, (side, which) =>
      many(side, cost[which], PAGES, (count) => side.page(count, where(which))),
    );
    await alternate(sides, SINGLES, (side, which) => one(cost[which], (count) => side.page(count, where(which))));
    costs[`page, ${name}`] = cost;
  }
  return costs;
}

function print(costs) {
  const row = (...columns) =>
    console.log(columns.map((text, i) => (i ? String(text).padStart(11) : text.padEnd(16))).join(""));
  row("", "cpu us", "cpu us", "ratio", "median us", "median us", "ratio");
  row("", ...DEPTHS, "", ...DEPTHS, "");
  for (const [name, [shallow, deep]] of Object.entries(costs))
    row(
      name,
      shallow.us.toFixed(1),
      deep.us.toFixed(1),
      (deep.us / shallow.us).toFixed(2),
      shallow.median.toFixed(0),
      deep.median.toFixed(0),
      (deep.median / shallow.median).toFixed(2),
    );
}

const sides = [];
try {
  for (const count of DEPTHS) {
    sides.push(await Side.up());
    await sides.at(-1).fill(count);
    console.log(`${await sides.at(-1).depth()} messages wait`);
  }
  print({ ...(await measureMessages(sides)), ...(await measurePages(sides)) });
} finally {
  for (const side of sides) side.cluster.down();
}
process.exit(0);
