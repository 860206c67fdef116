// Runs the scenarios of habits.mjs at the same time, and prints the result of each. README.md describes the suite.
//
//   node main.mjs [--short] [--rabbitmq] [--only PATTERN] [--prometheus PATH] TOOLCHAIN...
//
// The toolchains are those whose programs tests/run has installed.
import { mkdirSync, readFileSync, rmSync } from "node:fs";
import { parseArgs } from "node:util";
import { Alarms } from "./alarms.mjs";
import { installJavaScriptLibrary } from "./clients.mjs";
import { FULL, HABITS, SHORT } from "./habits.mjs";
import { LOGS, log } from "./program.mjs";
import { Scenario } from "./scenario.mjs";
import { Holdfast, RabbitMQ } from "./servers.mjs";

const { values: options, positionals: toolchains } = parseArgs({
  allowPositionals: true,
  options: {
    short: { type: "boolean" },
    rabbitmq: { type: "boolean" },
    only: { type: "string" },
    prometheus: { type: "string" },
  },
});
const counts = { passed: 0, failed: 0 };
const failures = [];

function report(name, fault, details = []) {
  counts[fault ? "failed" : "passed"]++;
  console.log(`${fault ? "FAIL" : "ok  "} ${name} after ${Math.round(process.uptime())} s${fault ? `: ${fault}` : ""}`);
  if (fault) failures.push(`${name}: ${fault}`, ...details.map((line) => `    ${line}`));
}

const meetsRestart = ({ habit }) => habit.startsWith("restart");
// The control is a single node, for which our HAProxy configuration does not work.
const suitsRabbitMQ = (s) => s.client.protocol === "amqp091" && s.route !== "haproxy" && !meetsRestart(s);

const scenarios = (options.short ? SHORT : FULL)
  .flatMap(([habit, route, clients]) => clients.map((client) => new Scenario(habit, client, route)))
  .filter((s) => toolchains.includes(s.client.toolchain) && new RegExp(options.only ?? "").test(s.name))
  .filter((s) => !options.rabbitmq || suitsRabbitMQ(s));

async function play(s, restart) {
  log(s.name, "the scenario begins");
  // CI can starve a node for longer than the two seconds after which our libraries replace a silent connection.
  s.mayTimeOut = options.short;
  try {
    await s.run(s.route === "small-node" ? smallNode : server, () =>
      HABITS[s.habit](s, { long: !options.short, restart }),
    );
    report(s.name);
  } catch (error) {
    s.hasFailed = true;
    report(s.name, error.message, readFileSync(`${LOGS}/${s.name}.log`, "utf8").trimEnd().split("\n").slice(-6));
  }
}

/** Starts the scenarios that meet the restart, and restarts the nodes when each of them has asked for that or has
 * failed. Resolves after the restart, to the promises of the scenarios. */
async function playRestart(participants) {
  let announceEnd;
  const ended = new Promise((done) => (announceEnd = done));
  const playing = [];
  const arrive = (s) => new Promise((done) => playing.push(play(s, () => (done(), ended)).then(done)));
  await Promise.all(participants.map(arrive));
  if (participants.length > 0)
    await server.restart().then(
      () => report("the rolling restart"),
      (error) => report("the rolling restart", error.message),
    );
  announceEnd();
  return playing;
}

// The handlers of "exit" stop the servers and the clients.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));
rmSync(LOGS, { recursive: true, force: true });
mkdirSync(LOGS, { recursive: true });
if (toolchains.includes("javascript")) installJavaScriptLibrary();
const server = await (options.rabbitmq ? RabbitMQ.start() : Holdfast.start(toolchains.includes("java")));
const needsSmallNode = !options.rabbitmq && scenarios.some(({ route }) => route === "small-node");
const smallNode = needsSmallNode ? await Holdfast.startSmall() : server;
const alarms = options.rabbitmq ? undefined : new Alarms(server, scenarios, options.prometheus);

const playing = await playRestart(scenarios.filter(meetsRestart));
if (alarms) alarms.restartEnded = performance.now();
await Promise.all([...playing, ...scenarios.filter((s) => !meetsRestart(s)).map((s) => play(s))]);

for (const [name, { polls, falseAlarms }] of alarms?.sources ?? [])
  report(`no false alarm in ${name}`, polls === 0 ? "every poll has failed" : falseAlarms.join("\n    "));
if (!options.rabbitmq) report("no node has cut off a client", server.cutOffs().join("\n    "));
if (failures.length > 0) console.log([...failures, `The logs are in ${LOGS}.`].join("\n"));
console.log(`${counts.passed} passed, ${counts.failed} failed`);
process.stdout.write("", () => process.exit(counts.failed > 0 || scenarios.length === 0 ? 1 : 0));
