// Runs one scenario in one language. Each public method of ScenarioRun implements a step of scenarios.json. README.md
// describes the steps.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { mkdtempSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { isDeepStrictEqual } from "node:util";
import { connect, openChannel, publish } from "../e2e/amqp091/support.mjs";
import { sleep, until } from "../e2e/lib/harness.mjs";

const WAIT_MS = 90000;
// The libraries' default timeouts are too short for a busy machine.
const TIMEOUTS = { "connect-timeout": 80, "publish-timeout": 600, "close-timeout": 80, grace: 80 };
const eventually = (condition) => until(condition, WAIT_MS);

/** Returns true if the event matches the pattern. README.md describes the special values. */
function matches(event, pattern) {
  return Object.entries(pattern).every(([name, wanted]) => {
    if (wanted === "*") return Boolean(event[name]);
    if (wanted?.startsWith?.("~")) return new RegExp(wanted.slice(1), "is").test(event[name] ?? "");
    return wanted === null ? !event[name] : isDeepStrictEqual(event[name], wanted);
  });
}

function expandBodies(bodies) {
  if (typeof bodies === "number") return Array.from({ length: bodies }, (_, n) => `message ${n}`);
  return bodies.map((body) => (typeof body === "string" ? body : body.text.repeat(body.times)));
}

export class ScenarioRun {
  notes = [];
  #drivers = {};
  #timeouts;
  #accessKey; // If this is set, the drivers use it instead of the administrator's key.
  #target; // The cluster to which the queue has moved.

  /** `shared` is the SharedCluster of run.mjs. `queueName` is a new queue that only this run uses. */
  constructor(shared, language, queueName, proxy) {
    Object.assign(this, { shared, language, queueName, proxy });
    this.dir = mkdtempSync(join(shared.cluster.dir, "run-"));
  }

  async run(steps) {
    const text = JSON.stringify(steps)
      .replaceAll("$queue", this.queueName)
      .replaceAll("$inspector", this.shared.inspectorKey);
    // On a loaded machine the proxy itself can be silent for seconds, so only the scenarios that test the detection of
    // silence use the default heartbeat.
    this.#timeouts = /"(silence|ignoreNextAttempt|slow[A-Z]\w+)"/.test(text) ? TIMEOUTS : { ...TIMEOUTS, heartbeat: 6 };
    let step;
    try {
      for (step of JSON.parse(text)) await this[step[0]](...step.slice(1));
    } catch (error) {
      const last = (source) =>
        this.#events(source)
          .slice(-5)
          .map((event) => `${source}: ${JSON.stringify(event).slice(0, 250)}`);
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

  async publishWithAmqp(bodies) {
    this.bodies = expandBodies(bodies);
    const connection = await connect((await this.shared.node("leader")).amqp);
    const channel = await openChannel(connection);
    for (const body of this.bodies) await publish(channel, "", this.queueName, body);
    await connection.close();
  }

  async publishToMany(queueCount, bodies, options) {
    const names = await this.shared.manyQueues(queueCount);
    this.publish(bodies, { queue: names.join(","), ...options });
  }

  consume(options) {
    this.#start("consumer", "consume", { concurrency: 1, gate: join(this.dir, "gate"), ...options });
  }

  startDeclare(options) {
    this.#start("declarer", "declare", options);
  }

  async declare(options) {
    this.startDeclare(options);
    await this.ends("declarer", { event: "declared" });
  }

  startCalls(calls, { body = "", ...options } = {}) {
    const gate = join(this.dir, "gate");
    this.#start("caller", "call", { gate, calls: calls.join(","), body: expandBodies([body])[0], ...options });
  }

  async calls(pairs, options) {
    this.startCalls(
      pairs.map(([call]) => call),
      options,
    );
    await this.ends("caller");
    const results = this.#events("caller", { event: "result" });
    for (const [n, [call, pattern]] of pairs.entries())
      assert.ok(results[n] && matches(results[n], pattern), `${call} returned ${JSON.stringify(results[n])}`);
  }

  async ownKey(...quotas) {
    const { secret } = await this.shared.ctl(
      "key",
      "create",
      this.queueName,
      "--allow",
      `${this.queueName}${quotas.length > 0 ? "*" : ""}:publish,consume`,
    );
    if (quotas.length > 0) await this.shared.ctl("key", "set", this.queueName, ...quotas);
    this.#accessKey = `${this.queueName}:${secret}`;
  }

  delay(kind) {
    this.proxy.delayed = kind;
    if (!kind) for (const connection of this.proxy.connections) connection.release();
  }

  openGate() {
    writeFileSync(join(this.dir, "gate"), "");
  }

  close(source) {
    this.kill(source, "SIGTERM");
  }

  kill(source, signal) {
    this.#drivers[source].child.kill(signal);
  }

  async ends(source, pattern = { event: "closed", code: null }) {
    const driver = this.#drivers[source];
    await eventually(() => driver.exit !== undefined);
    assert.equal(driver.stderr, "");
    assert.equal(driver.exit, 0);
    assert.ok(this.#events(source, pattern).length > 0, "the driver exited without the expected event");
  }

  // --- Faults ---

  trap(counts) {
    this.proxy.trap = counts;
  }

  failNext(codes) {
    this.proxy.failures = codes;
  }

  async caught() {
    await eventually(() => Object.keys(this.proxy.trap).every((kind) => this.proxy.caught(kind)));
  }

  cut() {
    this.#hit("connections cut");
    this.proxy.cut();
  }

  completeLogin() {
    this.proxy.trap = {};
    for (const connection of this.proxy.connections) connection.completeLogin();
  }

  outage(isDown) {
    this.proxy.isDown = isDown;
    if (isDown) this.cut();
  }

  onlyHost(host) {
    this.proxy.onlyHost = host;
    this.cut();
  }

  silence() {
    for (const connection of this.proxy.connections) connection.isSilent = true;
  }

  ignoreNextAttempt() {
    this.proxy.ignoresNext = true;
  }

  slowReplies(seconds) {
    this.proxy.replyDelayMs = seconds * 1000;
  }

  slowUpload(bytesPerSecond) {
    this.proxy.uploadRate = bytesPerSecond;
  }

  /** Sleeps. Use this step only in scenarios that test a timeout. */
  async seconds(count) {
    await sleep(count * 1000);
  }

  async viaFollower() {
    this.proxy.via = await this.shared.together(this, () => this.shared.node("follower"));
  }

  async signal(which, signal) {
    await this.shared.together(this, async (runs) => {
      const node = which === "follower" ? this.proxy.via : await this.shared.node("leader");
      await Promise.all(runs.map((run) => run.caught()));
      for (const run of runs) {
        run.#hit(`${signal} to the ${which}`);
        run.proxy.via = undefined;
      }
      this.shared.signal(node, signal);
      for (const run of runs) run.proxy.cutHit(node);
    });
  }

  async onlyNode(role) {
    this.proxy.onlyNode = (await this.shared.together(this, () => this.shared.node(role))).id;
  }

  async isolate() {
    await this.shared.together(this, () => this.shared.isolate(this.proxy.onlyNode));
    this.proxy.onlyNode = undefined;
  }

  async heal() {
    await this.shared.together(this, () => this.shared.heal());
  }

  async move() {
    this.#target = await this.shared.together(this, (runs) => this.shared.move(runs.map(({ queueName }) => queueName)));
  }

  followMove() {
    this.proxy.via = { ...this.#target.info.nodes[0], ca: this.#target.ca };
  }

  async endSessions() {
    await this.shared.endSessions(this.queueName);
  }

  async set(settings) {
    await this.shared.set(this.queueName, settings);
  }

  async purge() {
    await this.shared.ctl("msg", "purge", "--all", "--queue", this.queueName, "--yes");
  }

  async promoteFirst() {
    const [{ id }] = this.#events("consumer", { event: "message" });
    await this.declare({ what: "promotion", id });
  }

  async deleteFirst() {
    const [{ id }] = this.#events("consumer", { event: "message" });
    await this.shared.ctl("msg", "delete", id, "--queue", this.queueName, "--yes");
  }

  // --- Checks ---

  async await(source, count, pattern) {
    const isMet = () => this.#events(source, pattern).length >= count;
    await eventually(() => isMet() || this.#drivers[source]?.exit !== undefined);
    assert.ok(isMet(), `the ${source} has ended: ${this.#drivers[source]?.stderr}`);
  }

  async awaitEach(source, count, pattern) {
    for (let n = 1; n <= count; n++) await this.await(source, n, pattern);
  }

  /** Waits for one more matching event. Time is counted in sleeps, so that a stall of the machine does not count. */
  async within(seconds, source, pattern) {
    const before = this.#events(source, pattern).length;
    for (let sleeps = 0; this.#events(source, pattern).length === before; sleeps++) {
      assert.ok(sleeps < seconds * 10, "the event did not occur in time");
      await sleep(100);
    }
  }

  count(source, count, pattern) {
    assert.equal(this.#events(source, pattern).length, count);
  }

  atMost(source, count, pattern) {
    const { length } = this.#events(source, pattern);
    assert.ok(length <= count, `${length} matching events`);
  }

  async openConnections(count) {
    await eventually(() => this.proxy.connections.filter(({ driver }) => driver.writable).length === count);
  }

  inFlightAtMost(count) {
    for (const { unanswered } of this.proxy.connections)
      assert.ok(unanswered <= count, `${unanswered} requests in flight`);
  }

  async stderr(source, text) {
    await eventually(() => this.#drivers[source].stderr.includes(text));
  }

  async settings(queue, pattern) {
    const { settings } = await this.shared.ctl("queue", "show", queue);
    assert.ok(matches(settings, pattern), JSON.stringify(settings));
  }

  async queue(counters, name = this.queueName) {
    const isMet = async () => {
      const { settings, ...shown } =
        this.#target?.ctl(1, "queue", "show", name) ?? (await this.shared.ctl("queue", "show", name));
      assert.ok(matches(shown, counters), JSON.stringify(shown));
      return true;
    };
    await until(isMet, WAIT_MS, 250);
  }

  async deadLetter(reason) {
    const listed = JSON.stringify(await this.shared.ctl("dlq", "list", "--queue", this.queueName));
    assert.ok(listed.includes(reason), listed);
  }

  /**
   * While the proxy is stalled, a client may try further addresses in parallel. The proxy then accepts those connections
   * in one turn and in an arbitrary order, so they count as one attempt.
   */
  backsOff({ attempts, atLeastSeconds }) {
    const all = this.#events("proxy", { refused: true });
    const isAlone = (i) => !all[i].concurrent && !all[i + 1]?.concurrent;
    assert.ok(
      !all.some(({ node }, i) => node === all[i - 1]?.node && isAlone(i - 1) && isAlone(i)),
      "the same address twice in a row",
    );
    const refused = all.filter(({ concurrent }) => !concurrent).slice(0, attempts);
    const ms = refused.at(-1).at - refused[0].at;
    assert.ok(ms >= atLeastSeconds * 1000, `${attempts} attempts in ${ms} ms`);
  }

  handledIntact() {
    const handled = this.#events("consumer", { event: "message" });
    const isSame = ({ body }, n) => body === this.bodies[n];
    assert.ok(handled.length === this.bodies.length && handled.every(isSame), "the bodies differ");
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
      "a confirmed id belongs to a different message",
    );
    assert.ok(
      ids.every((id, n) => n === 0 || ids[n - 1] < id),
      "not stored in the order of publishing",
    );
    assert.ok(lost > 0 || handled.length === stored.size, `handled twice within one session: ${counts}`);
  }

  async schedule(name, target, pattern) {
    const shown = await this.shared.ctl("schedule", "show", name, "--queue", target);
    assert.ok(matches(shown, pattern), JSON.stringify(shown));
  }

  confirmedIds(bodies) {
    const confirmed = this.#events("publisher", { event: "published" }).map(({ n, id }) => [id, this.bodies[n]]);
    const handled = this.#events("consumer", { event: "message" }).map(({ id, body }) => [id, body]);
    assert.deepEqual(handled.sort(), confirmed.sort());
    assert.deepEqual(
      confirmed.map(([, body]) => body),
      bodies,
    );
  }

  ackedInOrder() {
    const idsOf = (source, pattern) => this.#events(source, pattern).map(({ id }) => id);
    assert.deepEqual(idsOf("proxy", { event: "ack" }), idsOf("consumer", { event: "message" }));
  }

  /** The driver's option `forward` gives each output the id of its input as the message key. */
  forwardedOnce() {
    const inputs = this.#events("publisher", { event: "published" }).map(({ n, id }) => `${id} ${this.bodies[n]}`);
    const outputs = new Map(
      this.#events("consumer", { event: "message" }).map(({ id, key, body }) => [id, `${key} ${body}`]),
    );
    const repeated = this.#events("proxy", { event: "acks", repeated: true }).length;
    const ended = this.#events("proxy", { event: "reply", to: "acks", code: 617 }).length;
    this.notes.push(
      `${inputs.length} inputs, ${outputs.size} outputs; repeated ${repeated} requests, ${ended} failed with 617`,
    );
    assert.equal(inputs.length, this.bodies.length);
    assert.deepEqual([...outputs.values()].sort(), inputs.sort());
  }

  // --- Helpers ---

  #events(source, pattern = {}) {
    return (source === "proxy" ? this.proxy : this.#drivers[source]).events.filter((event) => matches(event, pattern));
  }

  /** Prepares a fault by releasing the trapped requests, so that the node is processing them when the fault occurs. */
  #hit(fault) {
    const hits = Object.keys(this.proxy.trap).map((kind) => {
      const connection = this.proxy.caught(kind);
      assert.ok(connection?.unanswered > 0, `no ${kind} is in flight`);
      connection.wasHit = true;
      connection.release();
      return `${kind}: ${connection.unanswered} in flight, ${connection.lostReplies} replies lost`;
    });
    this.notes.push([fault, ...hits].join("; "));
    this.proxy.trap = {};
  }

  #start(source, job, { direct, environment, ...given } = {}) {
    const { cluster } = this.shared;
    const variables = { ...this.shared.variables, ...(direct ? {} : { HOLDFAST_URL: this.proxy.urls.join(",") }) };
    variables.HOLDFAST_ACCESS_KEY = this.#accessKey ?? variables.HOLDFAST_ACCESS_KEY;
    const connection = {
      urls: variables.HOLDFAST_URL,
      ca: variables.HOLDFAST_CA,
      "access-key": variables.HOLDFAST_ACCESS_KEY,
    };
    const options = { ...(environment ? {} : connection), queue: this.queueName, ...this.#timeouts, ...given };
    const pairs = Object.entries(options).filter(([, value]) => value !== null);
    const [program, ...args] = [...this.language.driver, job, ...pairs.map((pair) => pair.join("="))];
    if (environment) {
      // The key and the CA are as an editor on Windows saves them.
      variables.HOLDFAST_ACCESS_KEY = `\ufeff${variables.HOLDFAST_ACCESS_KEY}\r\n`;
      variables.HOLDFAST_CA = join(cluster.dir, `${this.queueName}.pem`);
      writeFileSync(variables.HOLDFAST_CA, `\ufeff${readFileSync(connection.ca, "utf8").replaceAll("\n", "\r\n")}`);
    }
    const env = { ...process.env, ...(environment ? variables : {}) };
    const child = spawn(program, args, { cwd: cluster.dir, env, stdio: ["ignore", "pipe", "pipe"] });
    const driver = (this.#drivers[source] = { child, events: [], stderr: "" });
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
