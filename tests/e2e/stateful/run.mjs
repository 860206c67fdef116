#!/usr/bin/env node
// A stateful fuzzer that sends random admin commands and protocol requests to a real cluster. README.md explains it.
import { randomInt } from "node:crypto";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { root, sleep } from "../lib.mjs";
import { get } from "../monitoring.mjs";
import { Admin } from "./admin.mjs";
import { amqpActions } from "./amqp.mjs";
import { Failure, HANG_MS, Nodes } from "./nodes.mjs";
import { Pools } from "./pools.mjs";
import { Random } from "./random.mjs";
import { sqsAndSmqActions } from "./sqs.mjs";
import { webSocketActions } from "./websocket.mjs";

const USAGE = `usage: run.mjs [OPTION...]

  --seed N        the first seed (default: random)
  --seeds N       the number of consecutive seeds, each with a new cluster (default: 1, or unlimited with --seconds)
  --steps N       the number of steps for each seed (default: 2000)
  --seconds N     begin no step after this time
  --nodes N       the number of nodes (default: 3)
  --exclude NAME  never choose this action, for example "subscription pause" or "restore"; may be repeated
  --keep DIR      copy the cluster's directory to DIR/seed-N after a failure
  --verbose       print each request, and how often each action succeeded
  --help          print this text`;

// The next step begins after this time even if a request is still waiting, as a long poll does.
const STEP_WAIT_MS = 100;
const PENDING_STEPS_MAX = 24;
// Each round gives the actions new weights, and ends with a check of the cluster and a disruption.
const ROUND_STEPS = 200;
const HISTORY_LINES = 40;
const LINE_LENGTH_MAX = 400;

/** Shortens a line for the history. A long repetition is replaced by its unit and its count, and control characters are escaped. */
function abbreviate(line) {
  const short = line.replace(/(.{1,6}?)\1{20,}/gs, (all, unit) => `${unit}{${all.length / unit.length} times}`).slice(0, LINE_LENGTH_MAX);
  return short.replace(/[\0-\x1f]/g, (character) => JSON.stringify(character).slice(1, -1));
}

class Fuzzer {
  step = 0;
  pools = new Pools();
  webSockets = [];
  amqpLinks = [];
  history = [];
  #pending = new Set();
  #failure;

  /** `successes` maps the name of each action to the number of times that it succeeded, over all seeds. */
  constructor(seed, options, successes) {
    Object.assign(this, { seed, options, successes });
  }

  log(text) {
    const line = `${this.step}: ${text.slice(0, 20000)}`;
    if (this.options.verbose) console.log(`${process.uptime().toFixed(3)} s, step ${abbreviate(line)}`);
    if (this.history.push(line) > HISTORY_LINES) this.history.shift();
  }

  /** Usually returns the access key with all permissions, and otherwise one that random commands change and delete. */
  accessKey(random) {
    const key = random.pick(Object.values(this.pools.credentials.keys));
    return key && random.chance(0.15) ? key : this.nodes.rootKey;
  }

  /** Records a failure of concurrent work. The main loop throws it. */
  fail(error) {
    this.#failure ??= error;
  }

  /** Runs the action to its end, counts its success and records its failure. */
  async #perform(action, random) {
    const { step } = this;
    const pending = { name: action.name, step, deadline: Date.now() + (action.isDisruption ? 3 : 1) * HANG_MS };
    this.#pending.add(pending);
    try {
      if (await action.run(random)) this.successes.set(action.name, this.successes.get(action.name) + 1);
    } catch (error) {
      this.fail(error);
    }
    this.#pending.delete(pending);
  }

  #check() {
    this.nodes.checkProcesses();
    if (this.#failure) throw this.#failure;
    const hung = [...this.#pending].find(({ deadline }) => Date.now() > deadline);
    if (hung) throw new Failure(`Step ${hung.step} (${hung.name}) hangs: it has neither a reply nor a closed connection.`);
  }

  /** Waits for the promise, and checks the nodes in the meantime. */
  async #supervise(promise) {
    let isDone = false;
    const done = promise.catch((error) => this.fail(error)).then(() => { isDone = true; });
    do {
      await Promise.race([done, sleep(STEP_WAIT_MS)]);
      this.#check();
    } while (!isDone);
  }

  /** Returns the actions that run between two rounds, in their order. Requests of the previous round may still be in flight. */
  #disruptions() {
    const { nodes, pools } = this;
    const how = (random) => random.pick(["stop", "kill"]);
    const restart = async (some, random) => {
      await nodes.stop(some, how(random));
      await nodes.startStopped();
      return true;
    };
    // A stopped follower stays down for one round, and then has to catch up from the log or from a snapshot.
    const stopFollower = (random) => nodes.stop([random.pick(nodes.all.filter((node) => node !== nodes.leader))], how(random)).then(() => true);
    return [
      { name: "restore", run: (random) => nodes.restore(random, pools) },
      { name: "restart leader", run: (random) => restart([nodes.leader], random) },
      ...(nodes.all.length > 2 ? [{ name: "stop follower", run: stopFollower }] : []),
      { name: "restart all", run: (random) => restart(nodes.all, random) },
    ].map((action) => ({ ...action, isDisruption: true }));
  }

  async #actions() {
    const { nodes, pools } = this;
    const monitor = (random) => {
      const url = nodes.pick(random).metrics + random.pick(["/metrics", "/readyz", "/healthz"]);
      this.log(`GET ${url}`);
      return get(url, { timeout: HANG_MS }).then(({ status }) => status === 200, () => false);
    };
    const actions = [
      ...(await this.admin.actions()), ...webSocketActions(this), ...sqsAndSmqActions(this), ...amqpActions(this), ...this.#disruptions(),
      { name: "metrics", weight: 1, run: monitor },
      { name: "backup", weight: 0.3, run: (random) => nodes.backup(random, pools) },
    ];
    const unknown = this.options.exclude.find((name) => !actions.some((action) => action.name === name));
    if (unknown) throw new Failure(`Cannot exclude "${unknown}". The actions are: ${actions.map((action) => action.name).join(", ")}.`);
    return actions.filter((action) => !this.options.exclude.includes(action.name));
  }

  /** Runs the steps of one round. Some actions are much more frequent than usual, so that they meet each other. */
  async #round(actions, lastStep, deadline) {
    const roundRandom = new Random(this.seed, "round", this.step);
    const factors = new Map();
    const factor = (word) => factors.get(word) ?? factors.set(word, roundRandom.pick([0.3, 1, 1, 1, 4])).get(word);
    const weights = new Map(actions.map((action) => [action, action.weight * factor(action.name.split(" ")[0]) * factor(action.name)]));
    while (this.step < lastStep && Date.now() < deadline) {
      // Each step has its own random source, so a difference in timing does not change the choices of later steps.
      const random = new Random(this.seed, "step", ++this.step);
      const action = random.pickWeighted(actions, (candidate) => weights.get(candidate));
      if (action.isPossible?.() === false) continue;
      const isConcurrent = random.chance(0.25);
      const done = this.#perform(action, random);
      if (!isConcurrent) await Promise.race([done, sleep(STEP_WAIT_MS)]);
      this.#check();
      while (this.#pending.size >= PENDING_STEPS_MAX) await this.#supervise(sleep(10));
    }
  }

  /** Runs the seed on a new cluster. Throws if a check fails. */
  async run(deadline) {
    const nodes = (this.nodes = await Nodes.start(new Random(this.seed), this.options.nodes, (text) => this.log(text)));
    this.admin = new Admin(this);
    this.pools.collect("demo", [nodes.cluster.info.logins, nodes.cluster.info.access_key]);
    await this.#supervise(nodes.createRootKey().then(() => this.admin.createBaseObjects()).then(() => this.admin.learnSettings()));
    const actions = await this.#actions();
    for (const { name } of actions) this.successes.set(name, this.successes.get(name) ?? 0);
    const disruptions = actions.filter((action) => action.isDisruption);
    for (let round = 0; ; round++) {
      await this.#round(actions.filter((action) => !action.isDisruption), Math.min(this.step + ROUND_STEPS, this.options.steps), deadline);
      await this.#supervise(nodes.startStopped().then(() => nodes.waitForArchives()));
      if (this.step >= this.options.steps || Date.now() >= deadline) break;
      if (disruptions.length > 0) await this.#supervise(this.#perform(disruptions[round % disruptions.length], new Random(this.seed, "disruption", round)));
      await this.#supervise(this.admin.createBaseObjects());
    }
    // A clean exit runs the leak checker. The restart then shows that every node can load what the run has written.
    await this.#supervise(nodes.stop(nodes.all, "stop").then(() => nodes.startStopped()).then(() => nodes.stop(nodes.all, "kill")));
  }

  async report(error) {
    // A sanitizer needs a moment to resolve the symbols of its report.
    await sleep(3000);
    console.log(`Last requests:\n${this.history.map(abbreviate).join("\n")}\n\n${this.nodes?.describeLogs() ?? ""}\n`);
    console.log(`Seed ${this.seed} failed at step ${this.step}. ${error instanceof Failure ? error.message : error.stack}`);
    const exclusions = this.options.exclude.map((name) => ` --exclude '${name}'`).join("");
    console.log(`To repeat it: tests/run stateful --seed ${this.seed} --steps ${this.options.steps} --nodes ${this.options.nodes}${exclusions}`);
    if (this.options.keep && this.nodes) cpSync(this.nodes.cluster.dir, join(this.options.keep, `seed-${this.seed}`), { recursive: true, filter: (path) => !path.endsWith(".sock") });
  }

  close() {
    this.admin?.close();
    this.nodes?.cluster.down();
  }
}

function parseOptions() {
  const [text, flag] = [{ type: "string" }, { type: "boolean" }];
  try {
    const { values } = parseArgs({
      options: { seed: text, seeds: text, steps: text, seconds: text, nodes: text, keep: text, exclude: { ...text, multiple: true }, verbose: flag, help: flag },
    });
    if (values.help) {
      console.log(USAGE);
      process.exit(0);
    }
    const numbers = { seed: randomInt(1e9), seeds: values.seconds ? Infinity : 1, steps: 2000, seconds: Infinity, nodes: 3 };
    for (const name of Object.keys(numbers).filter((key) => key in values)) {
      if (!/^\d+$/.test(values[name])) throw new Error(`--${name} needs an integer, not "${values[name]}".`);
      numbers[name] = Number(values[name]);
    }
    return { exclude: [], ...values, ...numbers };
  } catch (error) {
    console.error(`${error.message}\n${USAGE}`);
    return process.exit(2);
  }
}

const options = parseOptions();
const deadline = Date.now() + options.seconds * 1000;
const successes = new Map();
const totals = { passed: 0, failed: 0, steps: 0 };
let fuzzer;

process.env.HOLDFAST_BIN ??= join(root, "build-asan");
process.env.ASAN_OPTIONS ??= "handle_abort=1:hard_rss_limit_mb=2048";
process.env.UBSAN_OPTIONS ??= "print_stacktrace=1";
process.on("uncaughtException", (error) => fuzzer.fail(error));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => { fuzzer.close(); process.exit(1); });

for (let seed = options.seed; seed < options.seed + options.seeds && Date.now() < deadline; seed++) {
  fuzzer = new Fuzzer(seed, options, successes);
  try {
    await fuzzer.run(deadline);
    console.log(`Seed ${seed} passed ${fuzzer.step} steps.`);
    totals.passed++;
  } catch (error) {
    await fuzzer.report(error);
    totals.failed++;
  } finally {
    totals.steps += fuzzer.step;
    fuzzer.close();
  }
}
if (options.verbose) console.log(`Successes: ${[...successes].map((entry) => entry.join(" ")).join(", ")}.`);
console.log(`${totals.steps} steps from seed ${options.seed}. Actions that never succeeded: ${[...successes.keys()].filter((name) => !successes.get(name)).join(", ") || "none"}.`);
console.log(`${totals.passed} passed, ${totals.failed} failed`);
process.exit(totals.failed > 0 ? 1 : 0);
