// Plays scenarios.json with the drivers of the given languages, on one cluster of three nodes.
//
//   node tests/clients/run.mjs [--short] [--only PATTERN] LANGUAGE...
import { execFile } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs, promisify } from "node:util";
import { Cluster, program, root, sleepNow, until } from "../e2e/lib.mjs";
import { Proxy } from "./proxy.mjs";
import { Play } from "./steps.mjs";

const built = (path) => join(root, "build", path);
const LANGUAGES = {
  c: {
    driver: [built("tests/clients/driver")],
    folder: "src/client",
    sources: /\.c$/,
    // C misses the goal of the others. Connecting, frames and JSON are in this count too.
    underLines: 3200,
    dependenciesOf: (read) => read("holdfast.pc.in").match(/^Requires.*/m)[0].match(/lib(?!crypto)\w+/g),
  },
  javascript: {
    driver: [process.execPath, built("clients/javascript/driver.mjs")],
    folder: "src/client/js",
    sources: /\.[jt]s$/,
    dependenciesOf: (read) => Object.keys(JSON.parse(read("package.json")).dependencies),
  },
  python: {
    driver: [built("clients/python/venv/bin/python"), join(root, "tests/clients/python/driver.py")],
    folder: "src/client/python/holdfast",
    sources: /\.py$/,
    dependenciesOf: (read) => JSON.parse(read("../pyproject.toml").match(/^dependencies = (.*)/m)[1]),
  },
  go: {
    driver: [built("clients/go/driver")],
    folder: "src/client/go",
    sources: /(?<!_test)\.go$/,
    dependenciesOf: (read) => read("go.mod").match(/ v\d/g),
  },
};

// Every setting that a scenario changes. No session is to end only because the machine is slow.
const SETTINGS = {
  "saved-session-timeout-secs": 300,
  "max-messages": 100000,
  "max-ws-msg-len": 65536,
  "dedup-window-secs": 300,
};

/** The cluster, as all plays share it. */
class Stage {
  cast = new Set(); // the plays of a scenario with faults of nodes
  #meeting;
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

  /** One after the other: on a busy machine, many at once take longer than the server waits. */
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

  /** Queues are used again, because making and checking their passwords is slow on purpose. */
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
    sleepNow(Math.random() * 5); // somewhere in the work that it has just been given
    process.kill(this.cluster.pids()[id - 1], signal);
    this.#victim = { id, cure: signal === "SIGKILL" ? "start" : "resume" };
  }

  async heal() {
    if (this.#victim) await this.cluster.command(this.#victim.cure, String(this.#victim.id));
    this.#victim = undefined;
  }

  /** Does the action once, when all of the cast have come to this step or have failed. */
  together(play, action) {
    const meeting = (this.#meeting ??= { plays: [] });
    meeting.plays.push(play);
    meeting.result ??= until(() => meeting.plays.length === this.cast.size, Infinity).then(() => {
      this.#meeting = undefined;
      return action(meeting.plays);
    });
    return meeting.result;
  }
}

async function perform(stage, scenario, language, queue) {
  const queues = { publish: queue, consume: queue };
  const proxy = await Proxy.start(stage.cluster, scenario.host);
  const play = new Play(stage, LANGUAGES[language], queues, proxy);
  const began = Date.now();
  if (scenario.together) stage.cast.add(play);
  try {
    await stage.reset(queue);
    if (scenario.topic) {
      queues.publish = await stage.create("topic", `${queue}-topic`);
      queues.consume = await stage.create("subscription", `${queue}-subscription`, "--topic", queues.publish);
    }
    await play.run(scenario.steps);
    console.log(`ok   ${language}: ${scenario.name} (${Math.round((Date.now() - began) / 1000)} s)`);
    if (scenario.report) for (const note of play.notes) console.log(`note ${language}: ${note}`);
  } catch (error) {
    failures.push(`FAIL ${language}: ${scenario.name}\n    ${error.message}`);
  } finally {
    stage.cast.delete(play);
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
const failures = []; // printed last, where tests/run looks
const stage = new Stage(await Cluster.up());
process.on("exit", () => stage.cluster.down());
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

// What only the proxy disturbs mostly waits, so a language plays several at once, on a queue each.
const lanes = flags.short || flags.only ? [1] : [1, 2, 3];
await Promise.all(
  languages.flatMap((language) => {
    const left = scenarios.filter(({ together }) => !together);
    return lanes.map(async (lane) => {
      const queue = await stage.create("queue", `${language}-${lane}`);
      while (left.length > 0) await perform(stage, left.shift(), language, queue);
    });
  }),
);
for (const scenario of scenarios.filter(({ together }) => together)) {
  await Promise.all(languages.map((language) => perform(stage, scenario, language, `${language}-1`)));
  await stage.heal();
}
for (const failure of failures) console.log(failure);
console.log(`${scenarios.length * languages.length - failures.length} passed, ${failures.length} failed`);
process.exitCode = failures.length > 0 || scenarios.length === 0 ? 1 : 0;
