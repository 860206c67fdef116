// Runs scenarios.json with the drivers of the given languages, on one cluster of three nodes.
//
//   node tests/clients/run.mjs [--short] [--only PATTERN] LANGUAGE...
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { Cluster, program, root, sleepNow, until } from "../e2e/lib.mjs";
import { Proxy } from "./proxy.mjs";
import { ScenarioRun } from "./steps.mjs";

const built = (path) => join(root, "build", path);
const LANGUAGES = {
  c: {
    driver: [built("tests/clients/driver")],
    dir: "src/client",
    sources: /\.c$/,
    // The C library has a higher limit, because it also implements connections, WebSocket frames and JSON.
    underLines: 3200,
    dependenciesOf: (read) => read("holdfast.pc.in").match(/^Requires.*/m)[0].match(/lib(?!crypto)\w+/g),
  },
  javascript: {
    driver: [process.execPath, built("clients/javascript/driver.mjs")],
    dir: "src/client/js",
    sources: /\.[jt]s$/,
    dependenciesOf: (read) => Object.keys(JSON.parse(read("package.json")).dependencies),
  },
  python: {
    driver: [built("clients/python/venv/bin/python"), join(root, "tests/clients/python/driver.py")],
    dir: "src/client/python/holdfast",
    sources: /\.py$/,
    dependenciesOf: (read) => JSON.parse(read("../pyproject.toml").match(/^dependencies = (.*)/m)[1]),
  },
  go: {
    driver: [built("clients/go/driver")],
    dir: "src/client/go",
    sources: /(?<!_test)\.go$/,
    dependenciesOf: (read) => read("go.mod").match(/ v\d/g),
  },
};

// The initial value of every setting that a scenario changes. The session timeout is long, so that no session expires
// on a slow machine.
const SETTINGS = {
  "saved-session-timeout-secs": 300,
  "max-messages": 100000,
  "max-ws-msg-len": 65536,
  "dedup-window-secs": 300,
};

/** The cluster that all scenario runs share. */
class SharedCluster {
  participants = new Set(); // The concurrent runs of a scenario that injects node faults.
  #barrier;
  #victim;
  #creating = Promise.resolve();

  constructor(cluster) {
    this.cluster = cluster;
  }

  async ctl(...args) {
    const { socket } = this.cluster.info.nodes.find(({ id }) => id !== this.#victim?.id);
    const all = ["--json", "--socket", socket, "--timeout", "60", ...args];
    return JSON.parse((await promisify(execFile)(program("ctl", "holdfastctl"), all)).stdout);
  }

  /** Creates objects one at a time, because concurrent creations can time out on a busy machine. */
  async create(kind, name, ...args) {
    this.#creating = this.#creating.then(() => this.ctl(kind, "create", name, ...args));
    writeFileSync(join(this.cluster.dir, `${name}.json`), JSON.stringify(await this.#creating));
    return name;
  }

  async set(queue, settings) {
    await this.ctl("queue", "set", queue, ...Object.entries(settings).map((pair) => pair.join("=")));
  }

  async endSessions(queue) {
    await until(async () => {
      const { sessions } = await this.ctl("session", "list", "--queue", queue);
      for (const { session } of sessions) await this.ctl("session", "end", String(session), "--queue", queue, "--yes");
      return true;
    });
  }

  /** Empties a queue and restores its settings. Queues are reused because password hashing is deliberately slow. */
  async reset(queue) {
    await this.endSessions(queue);
    const { messages, settings } = await this.ctl("queue", "show", queue);
    if (messages > 0) {
      await this.ctl("msg", "purge", "--all", "--queue", queue, "--yes");
      await this.ctl("dlq", "purge", "--queue", queue, "--yes");
    }
    if (Object.keys(SETTINGS).some((name) => settings[name] !== SETTINGS[name])) await this.set(queue, SETTINGS);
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

  async heal() {
    if (this.#victim) await this.cluster.command(this.#victim.recovery, String(this.#victim.id));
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

async function perform(shared, scenario, language, queue) {
  const queues = { publish: queue, consume: queue };
  const proxy = await Proxy.start(shared.cluster, scenario.host);
  const run = new ScenarioRun(shared, LANGUAGES[language], queues, proxy);
  const began = Date.now();
  if (scenario.together) shared.participants.add(run);
  try {
    await shared.reset(queue);
    if (scenario.topic) {
      queues.publish = await shared.create("topic", `${queue}-topic`);
      queues.consume = await shared.create("subscription", `${queue}-subscription`, "--topic", queues.publish);
    }
    await run.run(scenario.steps);
    console.log(`ok   ${language}: ${scenario.name} (${Math.round((Date.now() - began) / 1000)} s)`);
    if (scenario.report) for (const note of run.notes) console.log(`note ${language}: ${note}`);
  } catch (error) {
    failures.push(`FAIL ${language}: ${scenario.name}\n    ${error.message}`);
  } finally {
    shared.participants.delete(run);
    proxy.stop();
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
const scenarios = JSON.parse(readFileSync(join(root, "tests/clients/scenarios.json"))).filter(
  ({ name, long }) => new RegExp(flags.only).test(name) && !(long && flags.short),
);
const failures = []; // Failures are printed last, because tests/run shows only the end of the output.
const shared = new SharedCluster(await Cluster.up());
process.on("exit", () => shared.cluster.down());
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

// Scenarios without node faults mostly wait, so each language runs several at once, on separate queues.
const lanes = flags.short || flags.only ? [1] : [1, 2, 3];
await Promise.all(
  languages.flatMap((language) => {
    const left = scenarios.filter(({ together }) => !together);
    return lanes.map(async (lane) => {
      const queue = await shared.create("queue", `${language}-${lane}`);
      while (left.length > 0) await perform(shared, left.shift(), language, queue);
    });
  }),
);
for (const scenario of scenarios.filter(({ together }) => together)) {
  await Promise.all(languages.map((language) => perform(shared, scenario, language, `${language}-1`)));
  await shared.heal();
}
for (const failure of failures) console.log(failure);
console.log(`${scenarios.length * languages.length - failures.length} passed, ${failures.length} failed`);
process.exitCode = failures.length > 0 || scenarios.length === 0 ? 1 : 0;
