// Implements the drill ../recovery.
//
// Each case builds a cluster of three voters, stops the affected machines, applies a procedure to them and starts them
// again. The other machines, the survivors, keep running, and are either reachable or cut off until later. The drill
// publishes through every node, and lists the queue after each confirmation. If that list lacks a message that was
// confirmed earlier, a second history exists, which must happen exactly in the cases that EXCEPTIONS lists.
import assert from "node:assert/strict";
import {
  copyFileSync,
  cpSync,
  existsSync,
  mkdtempSync,
  readdirSync,
  readFileSync,
  renameSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { root, sleep, until } from "../../e2e/lib/harness.mjs";
import { Lan } from "./support/lan.mjs";
import { must, Operator } from "./support/machines.mjs";

// A second history must show itself in this time. It exceeds the longest limited wait before a vote, which is two
// election timeouts, together with two elections.
const WATCH_MS = 6000;
const PADDING = ".".repeat(1000);

// --- The cases ---

// A cluster that began with one node has grown through invitations, so each node's initial-cluster ends with the node
// itself. In a relisted cluster, the operator has since completed these lists.
const ORIGINS = {
  "created with 3": { founders: 3 },
  "created with 1": { founders: 1 },
  "created with 1 and relisted": { founders: 1, isRelisted: true },
  "restored to 3": { founders: 3, isRestored: true },
  "restored to 1": { founders: 1, isRestored: true },
};
// The affected machines, by the number of founders. Three founders are interchangeable.
const AFFECTED = { 1: [[1], [3], [1, 2], [2, 3], [1, 2, 3]], 3: [[1], [1, 2], [1, 2, 3]] };
const CREATED = ["created with 3", "created with 1"];
const RESTORED = ["restored to 3", "restored to 1"];

/** Returns a procedure that destroys the log from the first copy of a message onwards, and runs `data repair`. */
const repairFrom = (message) => async (m) => {
  const dir = join(m.data, "log");
  let isFound = false;
  for (const name of readdirSync(dir)
    .filter((file) => file.endsWith(".seg"))
    .sort()) {
    const bytes = readFileSync(join(dir, name));
    const at = isFound ? 0 : bytes.indexOf(message);
    isFound ||= at >= 0;
    if (isFound) writeFileSync(join(dir, name), bytes.fill(0, at));
  }
  assert.ok(isFound);
  return m.run(`data repair ${m.data} --yes`);
};

const hasReachableSurvivor = (c) => c.isReachable;
const isContacted = (c) => c.hasLoneFounder && c.isReachable;

// apply()    runs the procedure on one machine and returns the result of its command, if it has one.
// before()   runs while the cluster is healthy, and first() after the affected nodes have stopped.
// signal     stops the affected nodes, instead of SIGKILL.
// isManual   makes the operator use `cluster join` afterwards, instead of the setup commands.
// refuses()  is true if the command must fail on machine 1, or on every machine if it is hasReachableSurvivor().
// rejoins()  is true if a single affected node must return to its cluster without further help.
const PROCEDURES = {
  "wiped disk": {
    origins: [...CREATED, ...RESTORED],
    apply: (m) => m.wipe(),
    rejoins: (c) => !c.hasLoneFounder,
  },
  "old bundle": {
    origins: [...CREATED, ...RESTORED],
    async apply(m, c) {
      await m.clear();
      return m.install({ bundle: `${m.host}.first`, hasBackup: c.isRestored && m.number <= c.founders });
    },
    refuses: isContacted,
    rejoins: (c) => c.listsAll,
  },
  "new bundle": {
    origins: [...CREATED, ...RESTORED],
    before: (m, operator) => operator.invite(m),
    apply: (m) => m.clear().then(() => m.install()),
    rejoins: () => true,
  },
  "data init": {
    origins: [...CREATED, "created with 1 and relisted"],
    isManual: true,
    async apply(m) {
      await m.wipe();
      m.set("auto-init", "no");
      return m.run(`data init --config ${m.config}`);
    },
    refuses: isContacted,
    rejoins: (c) => !c.hasLoneFounder,
  },
  // Without the record of a clean stop, a destroyed end of the log looks like the end of the log.
  "data repair": {
    origins: CREATED,
    signal: "SIGTERM",
    apply: repairFrom("before-second"),
    refuses: (c) => c.affected.includes(1),
    rejoins: (c) => !c.hasLoneFounder,
  },
  "data repair of the last promotion": {
    origins: ["created with 1"],
    signal: "SIGTERM",
    apply: repairFrom("before-third"),
    refuses: (c) => c.affected.includes(1),
    rejoins: (c) => !c.hasLoneFounder,
  },
  "cluster recover": {
    origins: CREATED,
    isManual: true,
    async apply(m) {
      // Each attempt starts from the data of the first one.
      const saved = `${m.root}.saved`;
      if (!existsSync(saved)) renameSync(m.data, saved);
      await m.wipe();
      cpSync(saved, m.data, { recursive: true, filter: (path) => !path.endsWith(".sock") });
      return m.run(`cluster recover --config ${m.config} --yes`);
    },
    refuses: hasReachableSurvivor,
    rejoins: () => true,
  },
  // The cluster-token is unchanged.
  restore: {
    origins: CREATED,
    isManual: true,
    async apply(m) {
      await m.wipe();
      m.set("auto-init", "no");
      return m.run(`restore backup --config ${m.config}`);
    },
    refuses: isContacted,
  },
  "restore again": {
    origins: RESTORED,
    isManual: true,
    apply: (m) => m.wipe().then(() => m.run(`restore backup --config ${m.config}`)),
    refuses: isContacted,
    rejoins: (c) => c.listsAll,
  },
  // The operator reaches the same machines as the affected ones do. A cluster cannot be restored to two hosts.
  "setup restore": {
    origins: CREATED,
    first(affected, all) {
      const hosts = (affected.length === 1 ? affected : all).map((m) => m.host);
      return affected[0].run(`setup restore backup ${hosts.join(" ")}`);
    },
    apply: (m) => m.clear().then(() => m.install({ hasBackup: true })),
  },
};

// The reasons for which a procedure may fail.
const REFUSALS = /form a second cluster|could split the cluster|the other members have all the data|still runs/;

// No node may log these events in a case with one history.
const ALARMS = /.*event=(state.hash_mismatch|raft.conflict|node.fatal|cluster.split|(archive|backlog).damaged).*/;

const CLUSTER_PAGE = "man/holdfast-cluster.7";
const BACKUP_PAGE = "docs/operations/backup.md";

// The cases in which a second history confirms a publish. The first matching row applies.
//
// says         is a passage of `page` that states the exception. The drill fails if it is no longer there.
// keeps        is what the second history must contain: "everything" from before the procedure, the "backup" or "nothing".
// isIntended   is true if the operator continues with the second history even if the first one has survivors.
// isDetected   is true if the node must report the split when it reaches the survivors.
const EXCEPTIONS = [
  {
    when: (c) => c.procedure === "cluster recover" && !c.isReachable,
    page: CLUSTER_PAGE,
    says: "Never start another node with its old data, because that would create two clusters",
    keeps: "everything",
    isIntended: true,
  },
  {
    when: (c) => c.procedure === "setup restore" && c.affected.length === 1 && !c.isReachable,
    page: BACKUP_PAGE,
    says: "It cannot join, because the restored cluster has a new token. Stop it, so that clients do not reach it.",
    keeps: "backup",
    isIntended: true,
  },
  {
    when: (c) => c.procedure === "restore" && c.hasLoneFounder && !c.isTotal && !c.isReachable,
    page: BACKUP_PAGE,
    says: "Stop all surviving nodes first.",
    keeps: "backup",
    isDetected: true,
  },
  {
    when: (c) => ["restore", "setup restore"].includes(c.procedure) && c.isTotal,
    page: BACKUP_PAGE,
    says: "Messages that were published after the backup are lost",
    keeps: "backup",
  },
  {
    when: (c) => c.procedure === "old bundle" && c.isRestored && (c.isTotal || (c.hasLoneFounder && !c.isReachable)),
    page: BACKUP_PAGE,
    says: "If all hosts of the restore start from the backup again and reach no other member, they form a second cluster",
    keeps: "backup",
    isDetected: true,
  },
  {
    when: (c) => c.procedure === "restore again" && c.listsAll && c.isTotal,
    page: BACKUP_PAGE,
    says: "Never run `restore` again for a node that has been part of the new cluster",
    keeps: "backup",
  },
  {
    when: (c) => c.procedure === "restore again" && c.hasLoneFounder && !c.isReachable,
    page: CLUSTER_PAGE,
    says: "if you recreate all nodes of an outdated .Cm initial-cluster while the later members are down or unreachable",
    keeps: "backup",
    isDetected: true,
  },
  {
    when: (c) => c.procedure === "data init" && c.hasLoneFounder && !c.isReachable,
    page: CLUSTER_PAGE,
    says: "if you recreate all nodes of an outdated .Cm initial-cluster while the later members are down or unreachable",
    keeps: "nothing",
    isDetected: true,
  },
  {
    when: (c) => c.procedure === "data init" && c.listsAll && c.affected.length > 1 && !c.isReachable,
    page: CLUSTER_PAGE,
    says: "if you run .Ic data init on a majority of the voters while the others are down or unreachable",
    keeps: "nothing",
  },
  {
    when: (c) => c.procedure === "old bundle" && c.hasLoneFounder && !c.isReachable,
    page: "docs/operations/upgrade.md",
    says: "Do not install its original bundle, which creates a second cluster if the other nodes are down.",
    keeps: "nothing",
    isDetected: true,
  },
  {
    when: (c) => c.isTotal && c.founders === 3 && /(new|old) bundle/.test(c.procedure),
    page: CLUSTER_PAGE,
    says: "To create an empty cluster instead, stop the nodes, move their configuration and data directories away",
    keeps: "nothing",
  },
];

// Each of these cases covers a check that has once been missing.
const SHORT = [
  "old bundle, restored to 3, nodes 1 2, unreachable",
  "wiped disk, created with 1, node 1, unreachable",
  "data repair, created with 1, node 1, unreachable",
  "data init, created with 1 and relisted, nodes 1 2, reachable",
  "data init, created with 1 and relisted, node 3, reachable",
  "old bundle, created with 1, node 1, reachable",
  "old bundle, restored to 3, node 1, reachable",
  "restore again, restored to 1, node 1, reachable",
];

function* allCases() {
  for (const [procedure, { origins }] of Object.entries(PROCEDURES))
    for (const origin of origins)
      for (const affected of AFFECTED[ORIGINS[origin].founders]) {
        const isTotal = affected.length === 3;
        const listsAll = ORIGINS[origin].founders === 3 || ORIGINS[origin].isRelisted;
        const hasLoneFounder = !listsAll && affected.includes(1); // An affected node lists only itself.
        for (const isReachable of isTotal ? [false] : [true, false]) {
          const nodes = `${affected.length === 1 ? "node" : "nodes"} ${affected.join(" ")}`;
          const survivors = isTotal ? "no survivor" : isReachable ? "reachable" : "unreachable";
          const name = [procedure, origin, nodes, survivors].join(", ");
          yield { ...ORIGINS[origin], name, procedure, affected, isTotal, listsAll, hasLoneFounder, isReachable };
        }
      }
}

// --- The clients ---

/** Publishes to the queue `orders`, and compares each node's history with all confirmations. */
class Witness {
  confirmed = []; // Each element has a message's id and body, the machine that confirmed it, and the phase at that time.
  phase = "backup"; // Then "everything" after the backup, and "fault" after the affected nodes have stopped.
  secondHistory; // A description of the first confirmation by a history that lacked an earlier message.
  lists = new Map(); // Maps a machine to the ids that it listed after its last confirmation.
  #count = 0;

  /** Returns the ids of the messages in the node's queue, or undefined if the node does not answer. */
  async list(m) {
    const reply = await m.ask("msg list orders --count 1000");
    return reply && new Set(reply.messages.map(({ id }) => id));
  }

  /** Tries once to publish through the node. Returns true if the node has confirmed and then listed its messages. */
  async probe(m, label = "probe") {
    const earlier = [...this.confirmed];
    const body = `${label}-${this.#count++}${PADDING}`;
    if (!m.isRunning || !(await m.ask("cluster status"))?.leader) return false;
    await m.ask("queue create orders"); // A new, empty cluster lacks the queue.
    const reply = await m.ask(`pub orders ${body} --durability 2 --reconnect 0`);
    if (reply) this.confirmed.push({ id: reply.id, body, m, phase: this.phase });
    const list = reply && (await this.list(m));
    if (!list) return false;
    this.lists.set(m, list);
    const lost = earlier.filter(({ id }) => !list.has(id)).length;
    if (lost > 0) this.secondHistory ??= `machine ${m.number} has confirmed a publish without ${lost} earlier messages`;
    return true;
  }

  /** Publishes through a node that must confirm, and asserts that there is only one history. */
  async publish(m, label, count = 1) {
    const probe = async () => assert.ok(await this.probe(m, label), `machine ${m.number} confirms nothing`) ?? true;
    for (let i = 0; i < count; i++) await until(probe, undefined, 200);
    assert.equal(this.secondHistory, undefined);
  }

  /** Publishes through all machines until each has confirmed twice, or for WATCH_MS. Returns those that confirmed. */
  async watch(machines) {
    const counts = new Map();
    const end = Date.now() + WATCH_MS;
    const isDone = () => Date.now() > end || machines.every((m) => counts.get(m) > 1);
    await Promise.all(
      machines.map(async (m) => {
        for (; !isDone(); await sleep(400)) if (await this.probe(m)) counts.set(m, (counts.get(m) ?? 0) + 1);
      }),
    );
    return machines.filter((m) => counts.has(m));
  }

  /** Returns the confirmations from before the fault that a history must have if it keeps `keeps` (see EXCEPTIONS). */
  kept(keeps) {
    return this.confirmed.filter(({ phase }) => phase === keeps || (keeps === "everything" && phase === "backup"));
  }

  /** From now on, expects only what `keeps` names and what the machines have confirmed since the fault. */
  continueWith(machines, keeps) {
    const later = this.confirmed.filter(({ m, phase }) => phase === "fault" && machines.includes(m));
    this.confirmed = [...this.kept(keeps), ...later];
    this.secondHistory = undefined;
  }

  /** Consumes all confirmed messages, and checks their bodies. */
  async consume(m) {
    const { size } = await until(() => this.list(m));
    await must(m.command("key create reader --allow orders:consume >reader.key"));
    const access = `--url wss://${m.host}:9443/ --ca holdfast-cluster/ca.pem --key-file reader.key`;
    const lines = (await must(m.run(`--json ${access} sub orders --count ${size} --timeout 30`))).trim().split("\n");
    const bodies = new Map(lines.map((line) => JSON.parse(line)).map(({ id, body }) => [id, body]));
    for (const { id, body } of this.confirmed) assert.equal(bodies.get(id), body);
  }
}

// --- One case ---

class Trial {
  notes = []; // What has happened, for the drill's output.

  constructor(c, home, lan, lanIds) {
    Object.assign(this, { c, home, lan, procedure: PROCEDURES[c.procedure] });
    this.exception = EXCEPTIONS.find((e) => e.when(c));
    this.operator = new Operator(home, lan, lanIds);
    this.witness = new Witness();
    this.all = this.operator.machines.slice(0, 3);
    this.spare = this.operator.machines[3];
    this.affected = this.all.filter((m) => c.affected.includes(m.number));
    this.survivors = this.all.filter((m) => !this.affected.includes(m));
  }

  async build() {
    const { c, operator, witness, all } = this;
    const founders = all.slice(0, c.founders);
    await operator.create(founders);
    await witness.publish(all[0], "saved", 5);
    await must(all[0].command("backup backup"));
    witness.phase = "everything";
    if (c.isRestored) await operator.restore(founders);
    for (const [m, label] of [
      [all[1], "before-second"],
      [all[2], "before-third"],
    ]) {
      await witness.publish(all[0], label);
      if (!founders.includes(m)) await operator.add(m, all[0]);
    }
    if (c.isRelisted)
      for (const m of all)
        m.set(
          "initial-cluster",
          all.map((one) => `${one.id}=${one.address}`),
        );
    for (const m of all) copyFileSync(join(this.home, m.bundle), join(this.home, `${m.host}.first`));
    for (const m of this.affected) await this.procedure.before?.(m, operator);
    await witness.publish(all[0], "last", 5);
    await operator.settle(all);
    operator.isManual = this.procedure.isManual;
    witness.phase = "fault";
  }

  /** On a busy machine, a survivor can be too late for a command that listens for it, so that command gets three attempts. */
  async applyTo(m) {
    const { apply, refuses } = this.procedure;
    const mustRefuse = (m.number === 1 || refuses === hasReachableSurvivor) && refuses?.(this.c);
    const listens = [isContacted, hasReachableSurvivor].includes(refuses);
    let result = await apply(m, this.c);
    for (let i = 0; i < 2 && mustRefuse && listens && result.isOk; i++) result = await apply(m, this.c);
    if (mustRefuse) assert.ok(!result.isOk, `${result.line} has succeeded`);
    return result;
  }

  /** Applies the procedure. The operator starts each node, whether or not its command has succeeded. */
  async apply() {
    const first = await this.procedure.first?.(this.affected, this.all);
    this.hasNewToken = first?.isOk;
    if (first && this.c.isReachable) assert.ok(!first.isOk, `${first.line} has succeeded`);
    const results = first?.isOk === false ? [first] : await Promise.all(this.affected.map((m) => this.applyTo(m)));
    const refusals = results.filter((result) => result?.isOk === false);
    for (const { line, err } of refusals) assert.match(err, REFUSALS, line);
    if (refusals.length > 0) this.notes.push(`${refusals.length} refused`);
    for (const m of this.affected) m.start();
  }

  async expectOneHistory(heal) {
    const { c, witness, all, affected, survivors } = this;
    let serving = await witness.watch(all);
    if (heal) {
      await heal();
      serving = await witness.watch(all);
    }
    assert.equal(witness.secondHistory, undefined);
    if (this.hasNewToken) return undefined;
    if (affected.length > 1) return serving[0];
    await witness.publish(survivors[0]);
    if (this.procedure.rejoins?.(c)) await this.operator.settle(all);
    return survivors[0];
  }

  async expectSecondHistory(heal) {
    const { witness, exception, all, affected, survivors } = this;
    const [first] = affected;
    await until(
      async () => {
        await Promise.all(all.map((m) => witness.probe(m)));
        assert.ok(witness.secondHistory && witness.lists.has(first), "the documented second history has not formed");
        return true;
      },
      undefined,
      400,
    );
    for (const { id } of witness.kept(exception.keeps)) assert.ok(witness.lists.get(first).has(id), `${id} is lost`);
    this.notes.push("second history");
    if (heal && exception.isDetected) {
      await heal();
      await until(async () => (await first.ask("cluster status")).member === "split");
      assert.equal(await witness.probe(first), false);
      this.notes.push("detected");
    }
    const isAbandoned = survivors.length > 0 && !exception.isIntended;
    for (const m of isAbandoned ? affected : survivors) await m.wipe();
    if (!exception.isDetected) await heal?.();
    witness.continueWith(isAbandoned ? survivors : [first], isAbandoned ? "everything" : exception.keeps);
    if (this.c.isTotal && exception.keeps === "nothing") await this.operator.createKey(first);
    if (!isAbandoned) return first;
    return survivors.length > 1 ? survivors[0] : undefined;
  }

  /** Returns a machine with a working cluster, if the procedure has left none. */
  async revive() {
    const recovered = !this.hasNewToken && (await this.operator.recover());
    this.notes.push(recovered ? "recovered" : "restored");
    if (recovered) return recovered;
    assert.ok(this.c.isTotal || this.hasNewToken, "the survivor cannot be recovered");
    await this.operator.restore(this.all);
    this.witness.continueWith([], "backup");
    return this.all[0];
  }

  /** Reinstalls each machine that is not a voter in the cluster of `member`. */
  async complete(member) {
    const { operator, witness, all } = this;
    await witness.publish(member);
    const newest = witness.confirmed.at(-1).id;
    const outside = [];
    for (const m of all.filter((other) => other !== member)) {
      const status = await m.ask("cluster status");
      if (!status?.leader || status.member !== "voter" || !(await witness.list(m))?.has(newest)) outside.push(m);
    }
    for (const m of outside) await m.stop();
    for (const m of outside) await operator.add(m, member);
    if (outside.length > 0) this.notes.push(`${outside.length} added`);
    await operator.settle(all);
  }

  /** Replaces a node on its own machine, and then one with the spare machine. Returns the newest node's machine. */
  async replaceNodes() {
    const { operator, witness, spare } = this;
    const [first, second, third] = this.all;
    await must(first.command(`cluster remove ${third.id} --yes`));
    await operator.add(third, first);
    await operator.settle(this.all);
    if (operator.isManual) return third; // The members drill adds a new machine manually.
    await witness.publish(third);
    await first.stop();
    await operator.prepare(spare, second);
    await must(second.command(`cluster replace ${first.id} ${spare.id} ${spare.address} --yes`));
    await operator.settle([second, third, spare]);
    return spare;
  }

  async run() {
    const { c, affected, survivors, witness } = this;
    await this.build();
    await Promise.all(affected.map((m) => m.stop(this.procedure.signal)));
    const groups = [affected, survivors].map((machines) => machines.map((m) => m.lanId));
    const reconnect = c.isReachable || c.isTotal ? undefined : await this.lan.separate(...groups);
    let healed;
    this.heal = reconnect && (() => (healed ??= reconnect()));
    await this.apply();
    const member = await (this.exception ? this.expectSecondHistory(this.heal) : this.expectOneHistory(this.heal));
    await this.complete(member ?? (await this.revive()));
    const newest = await this.replaceNodes();
    // The leader reads the messages from its own files.
    await until(async () => {
      await newest.ask(`cluster step-down --to ${newest.id}`);
      return (await newest.ask("cluster status")).serving;
    });
    await witness.publish(newest);
    await witness.consume(newest);
    for (const { log } of this.operator.machines.filter((m) => !this.exception && existsSync(m.log)))
      assert.equal(ALARMS.exec(readFileSync(log, "utf8"))?.[0], undefined);
  }

  async end() {
    for (const m of this.operator.machines) await m.stop();
    await this.heal?.();
  }

  printLogs() {
    for (const m of this.operator.machines.filter(({ log }) => existsSync(log)))
      console.log(`--- machine ${m.number}\n${readFileSync(m.log, "utf8").split("\n").slice(-8).join("\n")}`);
  }
}

// --- The drill ---

const { values: options } = parseArgs({
  options: {
    only: { type: "string" },
    "at-once": { type: "string", default: "4" },
    keep: { type: "boolean", default: false },
  },
});
const lanes = Array.from({ length: Number(options["at-once"]) }, (_, i) => [1, 2, 3, 4].map((n) => 4 * i + n));
const lan = await Lan.enter(lanes.flat());
if (!lan) {
  console.log("skipped: no network namespaces here");
  process.exit(77);
}

const cases = [...allCases()];
for (const name of SHORT)
  assert.ok(
    cases.some((c) => c.name === name),
    `there is no case '${name}'`,
  );
for (const { page, says } of EXCEPTIONS)
  assert.ok(
    readFileSync(join(root, page), "utf8").replace(/\s+/g, " ").includes(says),
    `${page} does not say '${says}'`,
  );
const isSelected = ({ name }) =>
  options.only ? new RegExp(options.only).test(name) : !process.env.DRILL_SHORT || SHORT.includes(name);
const pending = cases.filter(isSelected);
const running = new Set();
let passed = 0;
let failed = 0;

function discard(trial) {
  for (const m of trial.operator.machines) m.stop();
  rmSync(trial.home, { recursive: true, force: true, maxRetries: 3 });
}
process.on("exit", () => running.forEach(discard));
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

async function runCase(c, lanIds) {
  const began = Date.now();
  const trial = new Trial(c, mkdtempSync(join(tmpdir(), "holdfast-recovery-")), lan, lanIds);
  running.add(trial);
  const error = await trial.run().catch((thrown) => thrown);
  await trial.end();
  running.delete(trial);
  const seconds = Math.round((Date.now() - began) / 1000);
  console.log(
    `${error ? "FAILED" : "ok"} ${c.name}: ${trial.notes.join(", ") || (error ? "" : "no help needed")} (${seconds} s)`,
  );
  if (error) {
    console.log(error.stack);
    trial.printLogs();
    failed++;
  } else passed++;
  if (error && options.keep) console.log(`The files are in ${trial.home}.`);
  else discard(trial);
}

await Promise.all(
  lanes.map(async (lanIds) => {
    while (pending.length > 0) await runCase(pending.shift(), lanIds);
  }),
);
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed > 0 || passed === 0 ? 1 : 0);
