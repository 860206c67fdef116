// Samples the nodes' resources, compares the thirds of a run, and writes every result to a file as soon as it is known.
import { appendFileSync, mkdirSync, readdirSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { until } from "../e2e/lib/harness.mjs";
import { processorUs, residentKiB } from "../e2e/lib/usage.mjs";

const GROWTH_MAX = 0.1;
const RESOURCES = ["memory_kib", "descriptors", "disk_kib"];
const PARTS = ["log", "backlog", "archive"];
const COLUMNS = ["seconds", "third", "node", "pid", "cpu_ms", ...RESOURCES, ...PARTS.map((part) => `${part}_kib`)];

function diskKiB(path) {
  const stat = statSync(path, { throwIfNoEntry: false });
  if (!stat?.isDirectory()) return (stat?.blocks ?? 0) / 2;
  return readdirSync(path).reduce((sum, name) => sum + diskKiB(join(path, name)), 0);
}

/** Compares means, because the log makes a sawtooth whose median and extremes jump by a whole segment. */
export function compareThirds(samples, node) {
  return RESOURCES.map((resource) => {
    const [second, last] = [2, 3].map((third) => {
      const values = samples.filter((s) => s.node === node && s.third === third).map((s) => s[resource]);
      return values.reduce((sum, value) => sum + value, 0) / values.length;
    });
    const growth = last / second - 1;
    const text = `node ${node} ${resource}: ${second.toFixed(1)} -> ${last.toFixed(1)} (${(100 * growth).toFixed(1)}%)`;
    return { text, isStable: growth <= GROWTH_MAX };
  });
}

export class Report {
  samples = [];
  errors = {}; // The number of times that the clients have seen each error. Faults make errors normal.
  passed = 0;
  failed = 0;

  constructor(dir) {
    this.dir = dir;
    mkdirSync(dir, { recursive: true });
    writeFileSync(join(dir, "report.txt"), "");
    writeFileSync(join(dir, "samples.csv"), `${COLUMNS}\n`);
  }

  print(line) {
    console.log(line);
    appendFileSync(join(this.dir, "report.txt"), `${line}\n`);
  }

  progress(text, ledger) {
    const { counts, violations } = ledger;
    const missing = ledger.missing();
    this.print(
      `${Math.round(process.uptime())} s: ${text}; ${counts.confirmed} confirmed, ${missing.length} outstanding`,
    );
    writeFileSync(
      join(this.dir, "ledger.json"),
      JSON.stringify({ ...counts, errors: this.errors, violations, missing }, null, 2),
    );
  }

  /** Passes if find() neither throws nor returns a problem. A failure does not end the run. */
  async check(name, find) {
    let problems;
    try {
      problems = (await find()) ?? [];
    } catch (error) {
      problems = [error.stack];
    }
    this[problems.length > 0 ? "failed" : "passed"]++;
    this.print(
      problems.length > 0 ? `FAIL ${name}: ${problems.length}, as ${problems.slice(0, 5).join("; ")}` : `ok   ${name}`,
    );
  }

  /** Throws if a node has crashed. A reading is repeated if a thread or directory disappears during it. */
  async sample(cluster, third) {
    const pids = cluster.pids();
    for (const { id, dir } of cluster.info.nodes) {
      const pid = pids[id - 1];
      const row = await until(() => [
        ...[Math.round(process.uptime()), third, id, pid, Math.round(processorUs(pid) / 1000)],
        ...[residentKiB(pid), readdirSync(`/proc/${pid}/fd`).length],
        ...["", ...PARTS].map((part) => diskKiB(join(dir, "data", part))),
      ]);
      this.samples.push(Object.fromEntries(COLUMNS.map((name, i) => [name, row[i]])));
      appendFileSync(join(this.dir, "samples.csv"), `${row}\n`);
    }
  }
}
