// Measures what a standby that is 80 ms away costs the first site, its lag, its rate of fetching a backlog, and the time
// of a failover. The defaults take about three minutes and need 5 GB of disk. A missed goal is only reported.
//
//   node tests/bench/standby.mjs [--seconds 5] [--messages 1000000]
//
// The maximum rate is the median of three runs of throughput_load.c with 1 KiB and durability 2. One publisher with 200
// messages per second measures the confirms. The lag is the leader's metric, read every 50 ms. The backlog has messages
// of 512 bytes. ../e2e/lib/sites.mjs describes the link, whose proxy shares the cores with the nodes.
import { execFile } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { runOne } from "../e2e/lib/control.mjs";
import { Client, root, sleep, until } from "../e2e/lib/harness.mjs";
import { Sites } from "../e2e/lib/sites.mjs";
import { median } from "./shapes/lib.mjs";

const { values: arg } = parseArgs({
  options: { seconds: { type: "string", default: "5" }, messages: { type: "string", default: "1000000" } },
});
const BIN = process.env.HOLDFAST_BIN ?? join(root, "build");
const STEADY_MS = 5;

const s = await Sites.up({ set: { "network-threads": 0, "election-timeout-ms": 1000, "max-messages": "unlimited" } });
const stopped = new AbortController();
process.on("exit", () => (stopped.abort(), s.down()));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
const leader = await s.leader();
const ca = s.cluster.info.ca;

async function generate(name, args, options) {
  const all = {
    publisher: JSON.stringify(s.cluster.login("publisher")),
    subscriber: JSON.stringify(s.cluster.login("subscriber", { capacity: 256 })),
    ...options,
  };
  const words = [...args, ...Object.entries(all).map((pair) => pair.join("="))];
  const { stdout } = await promisify(execFile)(join(BIN, "tests/bench", name), words, { signal: stopped.signal });
  return JSON.parse(stdout);
}

/** Publishes `count` messages through backlog_load.c. */
function publish(count, options) {
  writeFileSync(s.path("seen"), Buffer.alloc(Math.ceil(count / 8)));
  return generate("backlog-load", [s.url(leader).href, ca], { seen: s.path("seen"), publish: count, ...options });
}

async function timed(action) {
  const began = performance.now();
  await action();
  return performance.now() - began;
}

async function publisher(id) {
  const client = await Client.open(s.url(id).href, s.cluster.ca);
  await client.ask(s.cluster.login("publisher"));
  return client;
}

async function confirm(client) {
  const reply = await client.ask({ body: "x".repeat(1024) });
  if (reply.status !== "Success.") throw new Error(reply.status);
}

async function measureFirstSite(name) {
  const [rates, confirms, creations] = [[], [], []];
  const client = await publisher(leader);
  for (let i = 0; i < (1000 * arg.seconds) / STEADY_MS; i++) {
    confirms.push(await timed(() => confirm(client)));
    await sleep(Math.max(0, STEADY_MS - confirms.at(-1)));
  }
  await client.drop();
  await s.json(leader, "msg purge demo --yes");
  for (let i = 0; i < 101; i++)
    creations.push(await timed(() => runOne(s.socket(leader), ["queue", "create", `${name}-${i}`])));
  const ids = [leader, ...[1, 2, 3].filter((id) => id !== leader)];
  for (let i = 0; i < 3; i++) {
    const times = { "warm-ms": 200 * arg.seconds, ms: 1000 * arg.seconds };
    const options = { batch: 0, size: 1024, durability: 2, pids: ids.map(s.pid), ...times };
    const { messages, us } = await generate("throughput-load", [ca, ...ids.map((id) => s.url(id).href)], options);
    rates.push((messages * 1e6) / us);
  }
  return { rate: median(rates), confirmMs: median(confirms), createMs: median(creations) };
}

async function lagSecs() {
  const text = await (await fetch(new URL("/metrics", s.url(leader, "metrics")))).text();
  return Number(/^holdfast_standby_lag_seconds\S* (\S+)/m.exec(text)[1]);
}

async function measureLag(rate) {
  await until(async () => (await lagSecs()) === 0, 60000);
  const [count, samples] = [4 * arg.seconds * rate, []];
  let result;
  const load = publish(count, { consume: count, rate, size: 1024 }).then((done) => (result = done));
  while (!result) samples.push((await Promise.all([lagSecs(), Promise.race([load, sleep(50)])]))[0]);
  return { p99: samples.sort((a, b) => a - b)[Math.floor(samples.length * 0.99)], rate: (count * 1e6) / result.us };
}

/** Replaces the standby with an empty one. The clock starts when that node has its snapshot. */
async function measureFetch() {
  await s.json(leader, "cluster remove 4 --yes");
  await s.cluster.command("kill", "4");
  await publish(Number(arg.messages), { size: 512 });
  s.link.mbit = 200;
  await s.invite(4, leader);
  const added = s.json(leader, `cluster add 4 ${s.address(4)} --standby --timeout 120`);
  await until(() => /snapshot\.restored/.test(s.log(4)), 120000, 20);
  const before = s.link.sentBytes;
  const ms = await timed(() => added);
  return { mbit: (s.link.sentBytes - before) / 125 / ms, megabytes: (s.link.sentBytes - before) / 1e6 };
}

async function measureFailover() {
  await s.loseFirstSite();
  await until(async () => (await s.json(4, "cluster status")).peers.every(({ connected }) => !connected));
  return timed(async () => {
    await s.json(4, "cluster recover --yes");
    await confirm(await publisher(4));
  });
}

const row = (figure, result, goal, isMet) =>
  console.log(`| ${figure} | ${result} | ${goal}${isMet ? "" : " (MISSED)"} |`);

const without = await measureFirstSite("without");
await s.add(4, leader, "--standby");
const near = await measureFirstSite("with");
const pair = (key, digits) => `${near[key].toFixed(digits)}, or ${without[key].toFixed(digits)} without a standby`;
console.log("| Figure | Result | Goal |\n|---|---|---|");
row("Maximum messages per second", pair("rate", 0), "At least 0.7 of it", near.rate >= 0.7 * without.rate);
row("Median confirm in ms", pair("confirmMs", 2), "Within 10%", near.confirmMs <= 1.1 * without.confirmMs);
row("Median time to create a queue in ms", pair("createMs", 2), "Within 10%", near.createMs <= 1.1 * without.createMs);
const lag = await measureLag(Math.round(near.rate / 2));
row(`Lag at ${lag.rate.toFixed(0)} messages per second, 99th percentile`, `${lag.p99} s`, "Below 0.5 s", lag.p99 < 0.5);
const { mbit, megabytes } = await measureFetch();
row(`Fetching ${megabytes.toFixed(0)} MB at 200 Mbit/s`, `${mbit.toFixed(0)} Mbit/s`, "At least 100", mbit >= 100);
const ms = await measureFailover();
row(`Failover with ${arg.messages} waiting messages`, `${(ms / 1000).toFixed(1)} s`, "Below 5 s", ms < 5000);
process.exit(0);
