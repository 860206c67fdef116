// One scenario in one language: each public method of Play is a step of scenarios.json. README.md describes them.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, readdirSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { isDeepStrictEqual } from "node:util";
import { root, sleep, until } from "../e2e/lib.mjs";

const PATIENCE_MS = 90000;
const TIMEOUTS = { "connect-timeout": 80, "close-timeout": 80 }; // the defaults are for machines that are not overloaded
const eventually = (condition) => until(condition, PATIENCE_MS);

/** "*" stands for any value that is not empty, null for an empty or missing one. */
function matches(event, pattern) {
  return Object.entries(pattern).every(([name, wanted]) => {
    if (wanted === "*") return Boolean(event[name]);
    return wanted === null ? !event[name] : isDeepStrictEqual(event[name], wanted);
  });
}

function expandBodies(bodies) {
  if (typeof bodies === "number") return Array.from({ length: bodies }, (_, n) => `message ${n}`);
  return bodies.map((body) => (typeof body === "string" ? body : body.text.repeat(body.times)));
}

export class Play {
  notes = [];
  #drivers = {};

  /** stage: see run.mjs. queues: the names of those to publish to and to consume from. */
  constructor(stage, language, queues, proxy) {
    Object.assign(this, { stage, language, queues, proxy });
    this.dir = mkdtempSync(join(stage.cluster.dir, "play-"));
  }

  async run(steps) {
    let step;
    try {
      for (step of steps) await this[step[0]](...step.slice(1));
    } catch (error) {
      const last = (who) =>
        this.#events(who)
          .slice(-5)
          .map((event) => `${who}: ${JSON.stringify(event).slice(0, 250)}`);
      const lines = ["proxy", ...Object.keys(this.#drivers)].flatMap(last);
      throw new Error([`${JSON.stringify(step)}: ${error.message.slice(0, 1000)}`, ...lines].join("\n    "));
    } finally {
      for (const { child } of Object.values(this.#drivers)) child.kill("SIGKILL");
    }
  }

  // --- Drivers ---

  publish(bodies, options) {
    const file = join(this.dir, "bodies");
    this.bodies = expandBodies(bodies);
    writeFileSync(file, this.bodies.join("\n") + "\n");
    this.#start("publisher", "publish", { bodies: file, ...options });
  }

  consume(options) {
    this.#start("consumer", "consume", { capacity: 1, gate: join(this.dir, "gate"), ...options });
  }

  openGate() {
    writeFileSync(join(this.dir, "gate"), "");
  }

  close(who) {
    this.#drivers[who].child.kill("SIGTERM");
  }

  async ends(who, pattern = { event: "closed", code: null }) {
    const driver = this.#drivers[who];
    await eventually(() => driver.exit !== undefined);
    assert.equal(driver.stderr, "");
    assert.equal(driver.exit, 0);
    assert.ok(this.#events(who, pattern).length > 0, "it has ended in another way");
  }

  // --- Faults ---

  trap(counts) {
    this.proxy.trap = counts;
  }

  async caught() {
    await eventually(() => Object.keys(this.proxy.trap).every((kind) => this.proxy.caught(kind)));
  }

  cut() {
    this.#hit("connections cut");
    this.proxy.cut();
  }

  outage(isDown) {
    this.proxy.isDown = isDown;
    if (isDown) this.cut();
  }

  silence() {
    for (const line of this.proxy.lines) line.isSilent = true;
  }

  /** For what is about time itself. */
  async seconds(count) {
    await sleep(count * 1000);
  }

  async viaFollower() {
    this.proxy.via = await this.stage.together(this, () => this.stage.node("follower"));
  }

  async signal(which, signal) {
    await this.stage.together(this, async (plays) => {
      const node = which === "follower" ? this.proxy.via : await this.stage.node("leader");
      await Promise.all(plays.map((play) => play.caught()));
      for (const play of plays) {
        play.#hit(`${signal} to the ${which}`);
        play.proxy.via = undefined;
      }
      this.stage.signal(node, signal);
      for (const play of plays) play.proxy.cutHit(node);
    });
  }

  async heal() {
    await this.stage.together(this, () => this.stage.heal());
  }

  async endSessions() {
    await this.stage.endSessions(this.queues.consume);
  }

  async set(settings) {
    await this.stage.set(this.queues.consume, settings);
  }

  // --- Checks ---

  async await(who, count, pattern) {
    const isMet = () => this.#events(who, pattern).length >= count;
    await eventually(() => isMet() || this.#drivers[who]?.exit !== undefined);
    assert.ok(isMet(), `the ${who} has ended: ${this.#drivers[who]?.stderr}`);
  }

  /** Time is counted in naps, so that it stands still while the machine does. */
  async within(seconds, who, pattern) {
    const before = this.#events(who, pattern).length;
    for (let naps = 0; this.#events(who, pattern).length === before; naps++) {
      assert.ok(naps < seconds * 10, "too late");
      await sleep(100);
    }
  }

  count(who, count, pattern) {
    assert.equal(this.#events(who, pattern).length, count);
  }

  async queue(counters) {
    const isMet = async () => {
      const { settings, ...shown } = await this.stage.ctl("queue", "show", this.queues.consume);
      assert.ok(matches(shown, counters), JSON.stringify(shown));
      return true;
    };
    await until(isMet, PATIENCE_MS, 250);
  }

  async deadLetter(reason) {
    const listed = JSON.stringify(await this.stage.ctl("dlq", "list", "--queue", this.queues.consume));
    assert.ok(listed.includes(reason), listed);
  }

  backsOff({ attempts, atLeastSeconds }) {
    const refused = this.#events("proxy", { refused: true }).slice(0, attempts);
    assert.ok(
      refused.every(({ node }, i) => node !== refused[i - 1]?.node),
      "the same address twice in a row",
    );
    const ms = refused.at(-1).at - refused[0].at;
    assert.ok(ms >= atLeastSeconds * 1000, `${attempts} attempts in ${ms} ms`);
  }

  storedOnce() {
    const ids = this.#events("publisher", { event: "published" })
      .sort((a, b) => a.n - b.n)
      .map(({ id }) => id);
    const handled = this.#events("consumer", { event: "message" });
    const stored = new Map(handled.map(({ id, body }) => [id, body]));
    const repeated = (event) => this.#events("proxy", { event, repeated: true }).length;
    const lost = this.#events("consumer", { event: "session-lost" }).length;
    const counts = `published ${ids.length}, stored ${stored.size}, handled ${handled.length}`;
    this.notes.push(
      `${counts}; repeated ${repeated("publish")} publishes and ${repeated("ack")} acks; ${lost} sessions lost`,
    );
    assert.ok(ids.length === this.bodies.length && stored.size === ids.length, counts);
    assert.ok(
      ids.every((id, n) => stored.get(id) === this.bodies[n]),
      "an id is not that of its message",
    );
    assert.ok(
      ids.every((id, n) => n === 0 || ids[n - 1] < id),
      "not stored in the order of publishing",
    );
    assert.ok(lost > 0 || handled.length === stored.size, `handled twice within one session: ${counts}`);
  }

  size({ underLines, dependencies }) {
    const { folder, sources, dependenciesOf } = this.language;
    const read = (name) => readFileSync(join(root, folder, name), "utf8");
    const names = readdirSync(join(root, folder)).filter((name) => sources.test(name));
    const lines = names.map(read).join("").trimEnd().split("\n");
    const code = lines.filter((line) => !/^\s*($|\/[/*]|\*[ /]|# |""")/.test(line)).length;
    this.notes.push(`${code} lines of code, ${lines.length} with comments and blank lines`);
    if (code >= underLines) this.notes.push(`that is above the goal of ${underLines}`);
    assert.ok(code > 0 && code < (this.language.underLines ?? underLines), this.notes[0]);
    assert.ok(dependenciesOf(read).length <= dependencies);
  }

  // --- Not steps ---

  #events(who, pattern = {}) {
    return (who === "proxy" ? this.proxy : this.#drivers[who]).events.filter((event) => matches(event, pattern));
  }

  /** A fault comes now: what the trap holds goes to the node, to be in the middle of its work. */
  #hit(fault) {
    const hits = Object.keys(this.proxy.trap).map((kind) => {
      const line = this.proxy.caught(kind);
      assert.ok(line?.unanswered > 0, `no ${kind} is in flight`);
      line.wasHit = true;
      line.release();
      return `${kind}: ${line.unanswered} in flight, ${line.lostAnswers} answers lost`;
    });
    this.notes.push([fault, ...hits].join("; "));
    this.proxy.trap = {};
  }

  #start(who, job, { queue = this.queues[job], direct, ...given }) {
    const { cluster } = this.stage;
    const urls = (direct ? cluster.info.nodes.map(({ url }) => url) : this.proxy.urls).map((url) => url + queue);
    const options = { urls, ca: "ca.pem", login: `${this.queues[job]}.json`, ...TIMEOUTS, ...given };
    const [program, ...args] = [...this.language.driver, job, ...Object.entries(options).map((pair) => pair.join("="))];
    const child = spawn(program, args, { cwd: cluster.dir, stdio: ["ignore", "pipe", "pipe"] });
    const driver = (this.#drivers[who] = { child, events: [], stderr: "" });
    createInterface(child.stdout).on("line", (line) => {
      try {
        driver.events.push(JSON.parse(line));
      } catch {
        driver.stderr += line;
      }
    });
    child.stderr.on("data", (data) => (driver.stderr += data));
    child.on("error", (error) => (driver.stderr += error));
    child.on("close", (code, signal) => (driver.exit = code ?? signal));
  }
}
