// Runs scenarios.json with the drivers of the given languages, on one cluster of three nodes.
//
//   node tests/clients/run.mjs [--short] [--only PATTERN] LANGUAGE...
import { execFile } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { Cluster, program, root, sleepNow, until } from "../e2e/lib/harness.mjs";
import { canPartition, isolate } from "./partition.mjs";
import { Proxy } from "./proxy.mjs";
import { ScenarioRun } from "./steps.mjs";

const built = (path) => join(root, "build", path);
// `driver` is the command of a language's driver, and `tests` has the commands of its own tests.
const LANGUAGES = {
  c: {
    driver: [built("tests/clients/driver")],
    tests: [],
  },
  javascript: {
    driver: [process.execPath, built("clients/javascript/driver.mjs")],
    tests: [[process.execPath, "library.test.mjs"]],
  },
  python: {
    driver: [built("clients/python/venv/bin/python"), join(root, "tests/clients/python/driver.py")],
    tests: [
      [built("clients/python/venv/bin/python"), "-B", "-m", "unittest", "discover", join(root, "tests/clients/python")],
    ],
  },
  go: {
    driver: [built("clients/go/driver")],
    tests: [[process.execPath, join(root, "tests/clients/go/library.test.mjs")]],
  },
};

// The session timeout is long, so that no session expires on a slow machine.
const QUEUE_SETTINGS = ["saved-session-timeout-secs=300"];
const OWN_TESTS = "Tests: the tests and examples of the library";
const TESTS_LIMIT_MS = 600000;

/** The cluster that all scenario runs share. */
class SharedCluster {
  participants = new Set(); // The languages that are running a scenario that injects node faults.
  #barrier;
  #victim;
  #endPartition;
  #target; // The cluster to which queues move. It is started for the first move.
  #queueCount = 0;
  #manyQueues = []; // Promises for the names of queues that all languages share.

  constructor(cluster) {
    this.cluster = cluster;
    const { secret } = JSON.parse(readFileSync(join(cluster.dir, "access-key.json")));
    /** The environment variables with which a library connects to the nodes directly. */
    this.variables = {
      HOLDFAST_URL: cluster.info.nodes.map(({ url }) => new URL(url).origin).join(","),
      HOLDFAST_ACCESS_KEY: `local:${secret}`,
      HOLDFAST_CA: cluster.info.ca,
    };
    this.inspectorKey = `inspector:${cluster.ctl(1, "key", "create", "inspector", "--allow", "*:inspect").secret}`;
  }

  async ctl(...args) {
    const { socket } = this.cluster.info.nodes.find(({ id }) => id !== this.#victim?.id);
    return JSON.parse(await this.#runCtl("--json", "--socket", socket, "--timeout", "60", ...args));
  }

  async #runCtl(...args) {
    const options = {
      cwd: this.cluster.dir,
      env: { ...process.env, XDG_CONFIG_HOME: join(this.cluster.dir, "config") },
    };
    return (await promisify(execFile)(program("ctl", "holdfastctl"), args, options)).stdout;
  }

  /** Moves the queues and their access keys to a second cluster of one node, and returns that cluster. */
  async move(queues) {
    if (!this.#target) {
      const { info, dir } = (this.#target = await Cluster.up({ nodes: 1 }));
      const keyFile = join(dir, "access-key.json");
      await this.#runCtl(
        "context",
        "set",
        "target",
        "--url",
        info.nodes[0].admin,
        "--ca",
        info.ca,
        "--key-file",
        keyFile,
      );
    }
    for (const queue of queues)
      await this.ctl("queue", "move", queue, "--to", "target", "--keys", "copy", "--drain", "0", "--yes");
    return this.#target;
  }

  down() {
    this.#endPartition?.();
    this.cluster.down();
    this.#target?.down();
  }

  /** Creates a queue and returns its name. */
  async newQueue(language) {
    const name = `${language}-${++this.#queueCount}`;
    await this.ctl("queue", "declare", name, ...QUEUE_SETTINGS);
    return name;
  }

  async manyQueues(count) {
    const names = [];
    for (let n = 0; n < count; n++) names.push(await (this.#manyQueues[n] ??= this.newQueue("many")));
    return names;
  }

  async set(queue, settings) {
    await this.ctl("queue", "set", queue, ...Object.entries(settings).map((pair) => pair.join("=")));
  }

  async endSessions(queue) {
    await until(async () => {
      const { sessions } = await this.ctl("consumer", "list", "--queue", queue);
      for (const { session } of sessions) await this.ctl("consumer", "end", String(session), "--queue", queue, "--yes");
      return true;
    });
  }

  async node(role) {
    const leader = Number(await until(() => this.cluster.command("leader")));
    return this.cluster.info.nodes.find(({ id }) => (id === leader) === (role === "leader"));
  }

  signal({ id }, signal) {
    sleepNow(Math.random() * 5); // The random delay makes the signal arrive while the node processes the released requests.
    process.kill(this.cluster.pids()[id - 1], signal);
    this.#victim = { id, recovery: signal === "SIGKILL" ? "start" : "resume" };
  }

  isolate(id) {
    this.#endPartition = isolate(this.cluster, id);
    this.#victim = { id };
  }

  async heal() {
    this.#endPartition?.();
    this.#endPartition = undefined;
    if (this.#victim?.recovery) await this.cluster.command(this.#victim.recovery, String(this.#victim.id));
    this.#victim = undefined;
  }

  /** Runs the action once, when all participants have reached this step or have failed. */
  together(run, action) {
    const barrier = (this.#barrier ??= { runs: [] });
    barrier.runs.push(run);
    barrier.result ??= until(() => barrier.runs.length === this.participants.size, Infinity).then(() => {
      this.#barrier = undefined;
      return action(barrier.runs);
    });
    return barrier.result;
  }
}

async function perform(shared, scenario, language) {
  if (scenario.together) shared.participants.add(language);
  const proxy = await Proxy.start(shared.cluster, scenario.host);
  const run = new ScenarioRun(shared, LANGUAGES[language], await shared.newQueue(language), proxy);
  const began = Date.now();
  try {
    await run.run(scenario.steps);
    console.log(`ok   ${language}: ${scenario.name} (${Math.round((Date.now() - began) / 1000)} s)`);
    passed++;
    if (scenario.report) for (const note of run.notes) console.log(`note ${language}: ${note}`);
  } catch (error) {
    failures.push(`FAIL ${language}: ${scenario.name}\n    ${error.message}`);
  } finally {
    shared.participants.delete(language);
    proxy.stop();
  }
}

/** Runs one of a language's own test commands, which reaches the cluster through the environment variables. */
async function runTests(shared, language, [command, ...args]) {
  const socket = shared.cluster.info.nodes[0].socket;
  const tools = { HOLDFAST_TEST_CTL: program("ctl", "holdfastctl"), HOLDFAST_TEST_SOCKET: socket };
  const env = { ...process.env, ...shared.variables, ...tools, ...(flags.short ? { HOLDFAST_TEST_SHORT: "1" } : {}) };
  try {
    await promisify(execFile)(command, args, { env, cwd: built(`clients/${language}`), timeout: TESTS_LIMIT_MS });
    console.log(`ok   ${language}: ${OWN_TESTS}`);
    passed++;
  } catch (error) {
    failures.push(`FAIL ${language}: ${OWN_TESTS}\n${error.stdout?.slice(-4000)}${error.message.slice(-4000)}`);
  }
}

const { values: flags, positionals: languages } = parseArgs({
  options: { short: { type: "boolean" }, only: { type: "string" } },
  allowPositionals: true,
});
if (languages.length === 0 || !languages.every((name) => name in LANGUAGES)) {
  console.error(`usage: run.mjs [--short] [--only PATTERN] ${Object.keys(LANGUAGES).join("|")}...`);
  process.exit(2);
}
for (const name of ["HOLDFAST_URL", "HOLDFAST_ACCESS_KEY", "HOLDFAST_CA"]) delete process.env[name];
const scenarios = JSON.parse(readFileSync(join(root, "tests/clients/scenarios.json"))).filter(
  ({ name, long }) => new RegExp(flags.only).test(name) && !(long && flags.short),
);
let passed = 0;
const failures = []; // Failures are printed last, because tests/run shows only the end of the output.
let shared = new SharedCluster(await Cluster.up());
process.on("exit", () => shared.down());
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

// Scenarios without node faults mostly wait, so each language runs several at once, on separate queues.
const lanes = [1, 2, 3];
await Promise.all(
  languages.flatMap((language) => {
    const tests = new RegExp(flags.only).test(OWN_TESTS) ? LANGUAGES[language].tests : [];
    const left = [
      ...tests.map((command) => () => runTests(shared, language, command)),
      ...scenarios
        .filter(({ together, except }) => !together && except !== language)
        .map((scenario) => () => perform(shared, scenario, language)),
    ];
    return lanes.map(async () => {
      while (left.length > 0) await left.shift()();
    });
  }),
);
for (const scenario of scenarios.filter(({ together }) => together)) {
  if (scenario.partition && !canPartition()) {
    console.log(`note skipped without nft and the right to use it: ${scenario.name}`);
    continue;
  }
  if (scenario.partition) {
    shared.down();
    shared = new SharedCluster(await Cluster.up({ set: { "election-timeout-ms": 1000 } }));
  }
  await Promise.all(languages.map((language) => perform(shared, scenario, language)));
  await shared.heal();
}
for (const failure of failures) console.log(failure);
console.log(`${passed} passed, ${failures.length} failed`);
process.exitCode = failures.length > 0 || passed === 0 ? 1 : 0;
