// Compares the server CPU time and the rate of Holdfast's SQS protocol with those of another SQS server, such as
// ElasticMQ. Both servers get the same signed JSON requests over HTTP without TLS, in alternating rounds.
//
//   node tests/bench/sqs_peer.mjs [--url http://127.0.0.1:PORT --pid PID] [--nodes N] [--durability N] [--size BYTES]
//                                 [--seconds N] [--rounds N] [--warm-seconds N] [--batches N,...]
//
// The other server must already run on this machine as the process PID, and must accept any access key. The benchmark
// creates a queue there and deletes it at the end. Without --url, only Holdfast is measured.
//
// Each of 32 connections repeatedly sends, receives and deletes one message or one batch. The output has the medians of
// the rounds. "cpu us" is the server's CPU time per message for all three requests. It excludes the compiler threads of a
// JVM, whose time is shown as "jit us". If "jit us" is not small, the other server needs a longer warm-up.
import assert from "node:assert/strict";
import { readFileSync, readdirSync } from "node:fs";
import { parseArgs } from "node:util";
import { Cluster } from "../e2e/lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../e2e/lib/sqs_smq.mjs";
import { sqs } from "./clients.mjs";
import { median } from "./shapes/lib.mjs";

const defaults = {
  url: "",
  pid: "",
  nodes: "1",
  durability: "1",
  size: "1024",
  seconds: "3",
  rounds: "3",
  "warm-seconds": "60",
  batches: "1,10",
};
const { values: arg } = parseArgs({
  options: Object.fromEntries(
    Object.entries(defaults).map(([name, value]) => [name, { type: "string", default: value }]),
  ),
});
assert.equal(arg.url === "", arg.pid === "", "--url and --pid must be used together");
const BATCHES = arg.batches.split(",").map(Number);
const CONNECTIONS = 32;
const TICK_US = 10000; // The unit of the CPU times in /proc.

const sum = (values) => values.reduce((total, value) => total + value, 0);
const row = (name, ...cells) => console.log(name.padEnd(10) + cells.map((cell) => String(cell).padStart(12)).join(""));

/** Returns the name and the CPU time of the process or thread that has this directory in /proc. */
function readStat(directory) {
  const [, name, rest] = /\((.*)\) (.*)/s.exec(readFileSync(`${directory}/stat`, "utf8"));
  return { name, us: sum(rest.split(" ").slice(11, 13).map(Number)) * TICK_US };
}

/** Returns the CPU time of a process's JVM compiler threads in microseconds. */
function compilerUs(pid) {
  return sum(
    readdirSync(`/proc/${pid}/task`).map((task) => {
      try {
        const { name, us } = readStat(`/proc/${pid}/task/${task}`);
        return /^C[12] Compiler/.test(name) ? us : 0;
      } catch (error) {
        assert.match(error.code, /ENOENT|ESRCH/); // The thread has exited.
        return 0;
      }
    }),
  );
}

const usage = ({ pids }) => ({
  all: sum(pids.map((pid) => readStat(`/proc/${pid}`).us)),
  jit: sum(pids.map(compilerUs)),
  ms: performance.now(),
});

async function ask(connection, request) {
  const { status, text } = await connection.ask(request);
  assert.ok(status === 200 && !text.includes("SenderFault"), `${status} ${text}`);
  return text;
}

/** Passes messages through the server's queue until endMs, and returns their number. */
async function passMessages(connection, protocol, batch, endMs) {
  let count = 0;
  for (; performance.now() < endMs; count += batch) {
    await ask(connection, protocol.send(batch));
    for (let left = batch; left > 0;) {
      const handles = protocol.handles(await ask(connection, protocol.receive(left)));
      await ask(connection, protocol.remove(handles));
      left -= handles.length;
    }
  }
  return count;
}

async function measure(server, batch, seconds) {
  const protocol = sqs({ cluster, queue: server.queue, body: "x".repeat(Number(arg.size)), nextKey: () => undefined });
  const connections = await Promise.all(Array.from({ length: CONNECTIONS }, () => HttpConnection.open(server.url)));
  const before = usage(server);
  const count = sum(
    await Promise.all(connections.map((c) => passMessages(c, protocol, batch, before.ms + 1000 * seconds))),
  );
  const after = usage(server);
  for (const c of connections) c.drop();
  const jit = Math.max(0, after.jit - before.jit);
  return {
    rate: (1000 * count) / (after.ms - before.ms),
    cpu: (after.all - before.all - jit) / count,
    jit: jit / count,
  };
}

async function compare(servers, batch) {
  const results = servers.map(() => []);
  for (let round = 0; round < Number(arg.rounds); round++) {
    for (const [i, server] of servers.entries()) results[i].push(await measure(server, batch, Number(arg.seconds)));
  }
  for (const [i, { name }] of servers.entries()) {
    const figure = (field) => median(results[i].map((result) => result[field]));
    const ratio = median(results[i].map((result, round) => result.cpu / results[0][round].cpu));
    row(name, batch, figure("rate").toFixed(0), figure("cpu").toFixed(1), figure("jit").toFixed(1), ratio.toFixed(2));
  }
}

async function askOther(action, parameters) {
  const connection = await HttpConnection.open(arg.url);
  return ask(connection, sqsRequest(cluster.info.access_key, action, parameters)).finally(() => connection.drop());
}

const cluster = await Cluster.up({ nodes: Number(arg.nodes) });
let other;
try {
  const leader = cluster.info.nodes[(await cluster.waitLeader()) - 1];
  const holdfast = {
    name: "Holdfast",
    url: leader.sqs,
    queue: cluster.info.queue,
    pids: cluster.info.nodes.map(({ pid }) => pid),
  };
  cluster.ctl(leader.id, "queue", "set", holdfast.queue, `default-durability=${arg.durability}`);
  if (arg.url !== "") {
    const { QueueUrl } = JSON.parse(await askOther("CreateQueue", { QueueName: `bench-${process.pid}` }));
    other = { name: "other", url: arg.url, queue: QueueUrl, pids: [arg.pid] };
    for (const batch of BATCHES) await measure(other, batch, Number(arg["warm-seconds"]) / BATCHES.length);
  }
  await measure(holdfast, BATCHES[0], 0.5);
  row("server", "batch", "messages/s", "cpu us", "jit us", "cpu ratio");
  for (const batch of BATCHES) await compare(other ? [holdfast, other] : [holdfast], batch);
} finally {
  cluster.down();
  if (other) await askOther("DeleteQueue", { QueueUrl: other.queue });
}
