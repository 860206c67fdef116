// Measures the CPU time of an idle cluster of three nodes, first without and then with schedules that are not due.
//
//   node tests/bench/schedules.mjs [--schedules 10000] [--queues 1000] [--seconds 60]
//
// Each measurement follows a pause of the same length, in which the queues become idle. HOLDFAST_BIN selects another
// build directory.
import { readFileSync, readdirSync } from "node:fs";
import { parseArgs } from "node:util";
import { runAll } from "../e2e/lib/control.mjs";
import { Cluster, sleep } from "../e2e/lib/harness.mjs";

const text = { type: "string" };
const { values } = parseArgs({ options: { schedules: text, queues: text, seconds: text } });
const { schedules = 10000, queues = 1000, seconds = 60 } = values;

const cpuMs = (pid) =>
  readdirSync(`/proc/${pid}/task`).reduce(
    (sum, thread) => sum + parseInt(readFileSync(`/proc/${pid}/task/${thread}/schedstat`, "utf8")) / 1e6,
    0,
  );

async function measure(cluster, count) {
  const [pids, leader] = [cluster.pids(), await cluster.waitLeader()];
  const lastIndex = () => cluster.ctl(leader, "cluster", "status").last_index;
  await sleep(1000 * seconds);
  const [index, start] = [lastIndex(), pids.map(cpuMs)];
  await sleep(1000 * seconds);
  const rates = pids.map((pid, i) => ((cpuMs(pid) - start[i]) / seconds).toFixed(2));
  console.log(
    `${count} schedules: ${rates.join(", ")} CPU ms per second (node ${leader} leads), ${lastIndex() - index} log entries`,
  );
}

const cluster = await Cluster.up();
try {
  const { socket } = cluster.info.nodes[(await cluster.waitLeader()) - 1];
  const repeat = (length, command) =>
    runAll(
      socket,
      Array.from({ length }, (_, i) => command(i)),
    );
  await repeat(queues, (i) => ["queue", "declare", `q${i}`]);
  await measure(cluster, 0);
  const hour = (new Date().getUTCHours() + 12) % 24;
  await repeat(schedules, (i) => [
    ...`schedule create s${i} --queue q${i % queues} --body x --time-zone Europe/Berlin --cron`.split(" "),
    `${i % 60} ${hour} * * *`,
  ]);
  await measure(cluster, schedules);
} finally {
  cluster.down();
}
