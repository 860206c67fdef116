// The parts that the stateful fuzzer and the pressure test share: options, seeds, random steps, supervision and the report.
import { randomInt } from "node:crypto";
import { cpSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { sleep } from "../lib/harness.mjs";
import { Failure, HANG_MS } from "./nodes.mjs";
import { Random } from "./random.mjs";

const usage = ({ suite, steps, flags }) => `usage: tests/run ${suite} [OPTION...]

  --seed N        the first seed (default: random)
  --seeds N       the number of consecutive seeds, each with a new cluster (default: 1, or unlimited with --seconds)
  --steps N       the number of steps for each seed (default: ${steps})
  --seconds N     begin no step after this time
  --nodes N       the number of nodes (default: 3)
  --exclude NAME  never choose this action, for example "backup" or "restart all"; may be repeated
  --only NAME     choose only this action and the disruptions; may be repeated
  --keep DIR      copy the cluster's directory to DIR/seed-N after a failure
${Object.entries(flags)
  .map(([name, help]) => `  --${name.padEnd(14)}${help}\n`)
  .join("")}  --verbose       print each request, and how often each action succeeded
  --help          print this text`;

// The next step begins after this time even if a request is still waiting, as a long poll does.
const STEP_WAIT_MS = 100;
const HISTORY_LINES = 40;
const LINE_LENGTH_MAX = 400;

/** Shortens a line for the history. A long repetition is replaced by its unit and its count, and control characters are escaped. */
function abbreviate(line) {
  const short = line
    .replace(/(.{1,6}?)\1{20,}/gs, (all, unit) => `${unit}{${all.length / unit.length} times}`)
    .slice(0, LINE_LENGTH_MAX);
  return short.replace(/[\0-\x1f]/g, (character) => JSON.stringify(character).slice(1, -1));
}

/**
 * Runs one seed. A subclass has the method run(deadline), which sets `nodes`, and these static fields:
 * - suite is its name in tests/run.
 * - steps is the default number of steps for a seed.
 * - pendingMax is the number of steps that may run at once.
 * - flags maps its additional options to their help texts.
 */
export class Runner {
  static flags = {};
  step = 0;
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

  /** Records a failure of concurrent work. The main loop throws it. */
  fail(error) {
    this.#failure ??= error;
  }

  /** Runs the action to its end, counts its success and records its failure. */
  async perform(action, random) {
    const { step } = this;
    const pending = {
      name: action.name,
      step,
      deadline: Date.now() + (action.isDisruption || action.isLong ? 3 : 1) * HANG_MS,
    };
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
    if (hung)
      throw new Failure(`Step ${hung.step} (${hung.name}) hangs: it has neither a reply nor a closed connection.`);
  }

  /** Waits for the promise, and checks the nodes in the meantime. */
  async supervise(promise) {
    let isDone = false;
    const done = promise
      .catch((error) => this.fail(error))
      .then(() => {
        isDone = true;
      });
    do {
      await Promise.race([done, sleep(STEP_WAIT_MS)]);
      this.#check();
    } while (!isDone);
  }

  /** Returns the actions that run between two rounds, in their order. Requests of the previous round may still be in flight. */
  disruptions() {
    const { nodes } = this;
    // A short run has only one restart, so it takes the harder kind.
    const how = (random) => (this.options.short ? "kill" : random.pick(["stop", "kill"]));
    const restart = async (some, random) => {
      await nodes.stop(some, how(random));
      await nodes.startStopped();
      return true;
    };
    // A stopped follower stays down for one round, and then has to catch up from the log or from a snapshot.
    const stopFollower = (random) =>
      nodes.stop([random.pick(nodes.all.filter((node) => node !== nodes.leader))], how(random)).then(() => true);
    return [
      { name: "restart leader", run: (random) => restart([nodes.leader], random) },
      ...(nodes.all.length > 2 ? [{ name: "stop follower", run: stopFollower }] : []),
      { name: "restart all", run: (random) => restart(nodes.all, random) },
    ].map((action) => ({ ...action, isDisruption: true }));
  }

  /** Returns the actions that the options do not exclude, and begins to count their successes. */
  select(actions) {
    const { exclude, only } = this.options;
    const unknown = [...exclude, ...only].find((name) => !actions.some((action) => action.name === name));
    if (unknown)
      throw new Failure(
        `There is no action "${unknown}". The actions are: ${actions.map((action) => action.name).join(", ")}.`,
      );
    const selected = actions.filter(
      ({ name, isDisruption }) => !exclude.includes(name) && (isDisruption || only.length === 0 || only.includes(name)),
    );
    for (const { name } of selected) this.successes.set(name, this.successes.get(name) ?? 0);
    return selected;
  }

  /** Runs the steps of one round. Some actions are much more frequent than usual, so that they meet each other. */
  async round(actions, lastStep, deadline) {
    const roundRandom = new Random(this.seed, "round", this.step);
    const factors = new Map();
    const factor = (word) => factors.get(word) ?? factors.set(word, roundRandom.pick([0.3, 1, 1, 1, 4])).get(word);
    const weights = new Map(
      actions.map((action) => [action, action.weight * factor(action.name.split(" ")[0]) * factor(action.name)]),
    );
    while (this.step < lastStep && Date.now() < deadline) {
      // Each step has its own random source, so a difference in timing does not change the choices of later steps.
      const random = new Random(this.seed, "step", ++this.step);
      const action = random.pickWeighted(actions, (candidate) => weights.get(candidate));
      if (action.isPossible?.() === false) continue;
      const isConcurrent = random.chance(0.25);
      const done = this.perform(action, random);
      if (!isConcurrent) await Promise.race([done, sleep(STEP_WAIT_MS)]);
      this.#check();
      while (this.#pending.size >= this.constructor.pendingMax) await this.supervise(sleep(10));
    }
  }

  async waitForSteps() {
    while (this.#pending.size > 0) await this.supervise(sleep(10));
  }

  async report(error) {
    // A sanitizer needs a moment to resolve the symbols of its report.
    await sleep(3000);
    console.log(`Last requests:\n${this.history.map(abbreviate).join("\n")}\n\n${this.nodes?.describeLogs() ?? ""}\n`);
    console.log(
      `Seed ${this.seed} failed at step ${this.step}. ${error instanceof Failure ? error.message : error.stack}`,
    );
    const selection = ["exclude", "only"]
      .flatMap((option) => this.options[option].map((name) => ` --${option} '${name}'`))
      .join("");
    const flags = Object.keys(this.constructor.flags)
      .filter((name) => this.options[name])
      .map((name) => ` --${name}`)
      .join("");
    console.log(
      `To repeat it: tests/run ${this.constructor.suite} --seed ${this.seed} --steps ${this.options.steps} --nodes ${this.options.nodes}${flags}${selection}`,
    );
    if (this.options.keep && this.nodes)
      cpSync(this.nodes.cluster.dir, join(this.options.keep, `seed-${this.seed}`), {
        recursive: true,
        filter: (path) => !path.endsWith(".sock"),
      });
  }

  close() {
    this.nodes?.close();
  }
}

function parseOptions(Test) {
  const [text, list, flag] = [{ type: "string" }, { type: "string", multiple: true }, { type: "boolean" }];
  try {
    const { values } = parseArgs({
      options: {
        seed: text,
        seeds: text,
        steps: text,
        seconds: text,
        nodes: text,
        keep: text,
        exclude: list,
        only: list,
        verbose: flag,
        help: flag,
        ...Object.fromEntries(Object.keys(Test.flags).map((name) => [name, flag])),
      },
    });
    if (values.help) {
      console.log(usage(Test));
      process.exit(0);
    }
    const numbers = {
      seed: randomInt(1e9),
      seeds: values.seconds ? Infinity : 1,
      steps: Test.steps,
      seconds: Infinity,
      nodes: 3,
    };
    for (const name of Object.keys(numbers).filter((key) => key in values)) {
      if (!/^\d+$/.test(values[name])) throw new Error(`--${name} needs an integer, not "${values[name]}".`);
      numbers[name] = Number(values[name]);
    }
    return { exclude: [], only: [], ...values, ...numbers };
  } catch (error) {
    console.error(`${error.message}\n${usage(Test)}`);
    return process.exit(2);
  }
}

/** Runs the seeds that the command line asks for, and exits. `Test` is a subclass of Runner. */
export async function main(Test) {
  const options = parseOptions(Test);
  const deadline = Date.now() + options.seconds * 1000;
  const successes = new Map();
  const totals = { passed: 0, failed: 0, steps: 0 };
  let test;

  process.on("uncaughtException", (error) => test.fail(error));
  for (const signal of ["SIGINT", "SIGTERM"])
    process.on(signal, () => {
      test.close();
      process.exit(1);
    });

  for (let seed = options.seed; seed < options.seed + options.seeds && Date.now() < deadline; seed++) {
    test = new Test(seed, options, successes);
    try {
      await test.run(deadline);
      console.log(`Seed ${seed} passed ${test.step} steps.`);
      totals.passed++;
    } catch (error) {
      await test.report(error);
      totals.failed++;
    } finally {
      totals.steps += test.step;
      test.close();
    }
  }
  if (options.verbose) console.log(`Successes: ${[...successes].map((entry) => entry.join(" ")).join(", ")}.`);
  console.log(
    `${totals.steps} steps from seed ${options.seed}. Actions that never succeeded: ${[...successes.keys()].filter((name) => !successes.get(name)).join(", ") || "none"}.`,
  );
  console.log(`${totals.passed} passed, ${totals.failed} failed`);
  process.exit(totals.failed > 0 ? 1 : 0);
}
