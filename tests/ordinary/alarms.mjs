// Watches `holdfastctl problems` and the shipped alert rules in a real Prometheus, and collects the false alarms.
import { readFileSync, writeFileSync } from "node:fs";
import { root, sleep } from "../e2e/lib/harness.mjs";
import { get } from "../e2e/lib/monitoring.mjs";
import { Program, log } from "./program.mjs";

const EVERY_MS = 3000;
const AFTER_RESTART_MS = 60000; // An alert lags behind its cause by a scrape and an evaluation.
// Other tests share the machine, so these alarms can be true without any fault of the cluster. They are only printed.
const OF_THE_MACHINE = [
  ...["disk-slow", "disk-low", "disk-filling", "node-behind"],
  ...["HoldfastDiskSlow", "HoldfastSyncSlow", "HoldfastCommitSlow", "HoldfastDiskFilling", "HoldfastDiskFullSoon"],
];
const OF_A_RESTART = ["node-down", "no-leader", "HoldfastNodeDown", "HoldfastPeerUnreachable"];
// A busy machine can stall a node for seconds, so these problems count only if this many polls in a row report them.
const OF_A_STALL = ["node-down", "no-leader"];
const STALL_POLLS = 5;

export class Alarms {
  /** Each source has its number of successful polls and the texts of its false alarms. */
  sources = new Map();
  restartEnded = Infinity;
  #seen = new Set();

  /** Watches until the process exits. `prometheus` is the path of that program. Without it, the alert rules are not evaluated. */
  constructor(server, scenarios, prometheus) {
    this.scenarios = scenarios;
    this.#watch("problems", async () => (await server.ctl("problems")).problems);
    if (!prometheus) return;
    const url = startPrometheus(prometheus, server.cluster);
    this.#watch("alert rules", async () => {
      const { alerts } = JSON.parse((await get(`${url}/api/v1/alerts`)).text).data;
      return alerts
        .filter(({ state }) => state === "firing")
        .map(({ labels, annotations }) => ({ kind: labels.alertname, queue: labels.queue, text: annotations.summary }));
    });
  }

  async #watch(name, poll) {
    const source = { polls: 0, falseAlarms: [] };
    let streaks = new Map(); // The number of consecutive polls that have reported each kind.
    this.sources.set(name, source);
    for (; ; await sleep(EVERY_MS)) {
      try {
        const alarms = await poll();
        streaks = new Map(alarms.map(({ kind }) => [kind, (streaks.get(kind) ?? 0) + 1]));
        for (const alarm of alarms) this.#judge(source, alarm, streaks.get(alarm.kind));
        source.polls++;
      } catch (error) {
        log("alarms", `${name}: ${error.message.trim()}`); // The node or Prometheus is starting.
      }
    }
  }

  #judge(source, { kind, queue, text }, streak) {
    if (OF_A_RESTART.includes(kind) && performance.now() < this.restartEnded + AFTER_RESTART_MS) return;
    const subject = queue ? `${kind} of ${queue}` : kind;
    const scenario = this.scenarios.find(({ name }) => name === queue);
    // A failed scenario leaves its jobs in its queue.
    const isExplained = scenario?.hasFailed || scenario?.explains(kind);
    const isOfMachine = OF_THE_MACHINE.includes(kind) || (OF_A_STALL.includes(kind) && streak < STALL_POLLS);
    const verdict = isExplained ? "explained" : isOfMachine ? "note" : "false";
    if (this.#seen.has(`${verdict} ${subject}`)) return;
    this.#seen.add(`${verdict} ${subject}`);
    log("alarms", `${verdict} ${subject}: ${text}`);
    if (verdict === "note") console.log(`note ${subject}: ${text}`);
    if (verdict === "false") source.falseAlarms.push(`${subject}: ${text}`);
  }
}

/** Starts Prometheus with the shipped configuration, and returns its URL. */
function startPrometheus(path, cluster) {
  const hosts = cluster.info.nodes.map(({ metrics }) => new URL(metrics).host);
  const file = `${cluster.dir}/prometheus.yml`;
  const configuration = readFileSync(`${root}/deploy/prometheus/prometheus.yml`, "utf8")
    .replace(/node(\d)\.example\.net:9463/g, (_, id) => hosts[id - 1])
    .replace("- holdfast.rules.yml", `- ${root}/deploy/prometheus/holdfast.rules.yml`);
  writeFileSync(file, configuration);
  const address = hosts[0].replace(/\d+$/, (port) => Number(port) + 8);
  const options = [
    `--config.file=${file}`,
    `--storage.tsdb.path=${cluster.dir}/prometheus`,
    `--web.listen-address=${address}`,
  ];
  new Program("prometheus", "prometheus", [path, ...options]);
  return `http://${address}`;
}
