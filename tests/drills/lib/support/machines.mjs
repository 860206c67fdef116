// The machines of the recovery drill and their operator. A machine is a network namespace and a directory that is
// installed with `setup install --root`. The operator's methods follow docs/operations and holdfast-cluster(7).
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { closeSync, existsSync, mkdirSync, openSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { program, until } from "../../../e2e/lib/harness.mjs";
import { hostOf } from "./lan.mjs";

const server = program("server", "holdfastd");
const PATH = `${dirname(program("ctl", "holdfastctl"))}:${dirname(server)}:${process.env.PATH}`;
// A crashed node soon votes without its peers, and most messages are in backlog files.
const SETTINGS = "--set recovery-grace-secs=1 --set resident-bytes=4KiB --set drain-secs=0";

/** Runs a shell command in `home`. Returns whether it succeeded, its output and its error output. */
function sh(home, line) {
  const env = { PATH, HOME: home, ASAN_OPTIONS: process.env.ASAN_OPTIONS ?? "" };
  return new Promise((done) => {
    const child = execFile("sh", ["-c", `umask 077; ${line}`], { cwd: home, env, timeout: 120000 }, (error, out, err) =>
      done({ isOk: !error, out, err, line }),
    );
    child.stdin.end();
  });
}

/** Asserts that a command has succeeded, and returns its output. */
export async function must(command) {
  const { isOk, out, err, line } = await command;
  assert.ok(isOk, `${line}: ${err}${out}`);
  return out;
}

class Machine {
  #child;
  #exit;

  constructor(home, lan, lanId, number) {
    Object.assign(this, { home, lanId, number, host: hostOf(lanId), inside: lan.inside(lanId) });
    this.address = `${this.host}:9453`;
    this.root = join(home, this.host);
    this.config = join(this.root, "etc/holdfast/holdfast.conf");
    this.data = join(this.root, "var/lib/holdfast/data");
    this.log = `${this.root}.log`;
    this.bundle = `holdfast-cluster/${this.host}.bundle`;
    mkdirSync(this.root);
  }

  get id() {
    return Number(/^node-id = (.*)/m.exec(readFileSync(this.config, "utf8"))[1]);
  }

  get isRunning() {
    return this.#child?.exitCode === null && this.#child.signalCode === null;
  }

  /** Runs holdfastctl on this machine. */
  run(words) {
    return sh(this.home, `${this.inside} holdfastctl ${words}`);
  }

  /** Sends a command to the node's control socket. */
  command(words, timeoutSecs = 60) {
    return this.run(`--socket ${this.data}/control.sock --json --timeout ${timeoutSecs} ${words}`);
  }

  /** Returns the node's reply to a command, or undefined if the command fails. */
  async ask(words) {
    const { isOk, out } = await this.command(words, 3);
    return isOk ? JSON.parse(out) : undefined;
  }

  /** Replaces all lines of a key in the configuration. */
  set(key, value) {
    const others = readFileSync(this.config, "utf8").replace(new RegExp(`^${key} =.*\n`, "gm"), "");
    writeFileSync(this.config, `${key} = ${value}\n${others}`);
  }

  /** Installs a bundle, followed by the file `backup` if hasBackup is set. */
  install({ bundle = this.bundle, hasBackup = false } = {}) {
    const backup = hasBackup ? "backup" : "";
    const install = `holdfastctl setup install - --root ${this.root} --no-host-check`;
    return sh(this.home, `cat ${bundle} ${backup} | ${this.inside} ${install}`);
  }

  start() {
    const log = openSync(this.log, "a");
    const [enter, ...options] = this.inside.split(" ");
    this.#child = spawn(enter, [...options, server, "--config", this.config], { stdio: ["ignore", log, log] });
    this.#exit = once(this.#child, "exit");
    closeSync(log);
  }

  async stop(signal = "SIGKILL") {
    this.#child?.kill(signal);
    await this.#exit;
  }

  /** Stops the node and deletes its data directory. */
  async wipe() {
    await this.stop();
    rmSync(this.data, { recursive: true, force: true });
  }

  /** Stops the node and deletes all its files. */
  async clear() {
    await this.stop();
    rmSync(this.root, { recursive: true });
    mkdirSync(this.root);
  }
}

export class Operator {
  /** True if the operator adds nodes with `cluster invite` and `cluster join` instead of the setup commands. */
  isManual = false;

  /** Creates a machine for each of the Lan's nodes `lanIds`. The machines are numbered from 1. */
  constructor(home, lan, lanIds) {
    this.home = home;
    this.machines = lanIds.map((lanId, i) => new Machine(home, lan, lanId, i + 1));
  }

  run(line) {
    return sh(this.home, line);
  }

  async #installAll(machines, hasBackup) {
    for (const m of machines) await m.clear();
    await Promise.all(machines.map((m) => must(m.install({ hasBackup }))));
    for (const m of machines) m.start();
  }

  async create(machines) {
    await must(this.run(`holdfastctl setup create ${machines.map((m) => m.host).join(" ")} ${SETTINGS}`));
    await this.#installAll(machines, false);
  }

  /** Stops all nodes, and restores the file `backup` on the machines. */
  async restore(machines) {
    for (const m of this.machines) await m.stop();
    await must(this.run(`holdfastctl setup restore backup ${machines.map((m) => m.host).join(" ")}`));
    await this.#installAll(machines, true);
    this.isManual = false;
  }

  /** Stops all nodes, and recovers the cluster from the one with the most recent log. Returns that machine, or undefined
   * if no node has a usable log. */
  async recover() {
    const logs = [];
    for (const m of this.machines) await m.stop();
    for (const m of this.machines.filter((one) => existsSync(one.data))) {
      const { isOk, out } = await m.run(`--json data check ${m.data}`);
      if (isOk) logs.push({ m, ...JSON.parse(out) });
    }
    logs.sort((a, b) => b.last_term - a.last_term || b.last_index - a.last_index);
    const best = logs.find((log) => log.last_index > 1)?.m;
    if (!best || !(await best.run(`cluster recover --config ${best.config} --yes`)).isOk) return undefined;
    best.start();
    return best;
  }

  /** Gives the setup commands a key for a new, empty cluster, which may lack the first admin key. */
  async createKey(member) {
    await must(member.command("key create operator --allow '*:admin' >operator.key"));
    await must(this.run("holdfastctl context set holdfast-cluster --key-file operator.key"));
  }

  /** Writes a new bundle for the machine. The command fails for as long as the cluster elects a leader. */
  invite(m) {
    return until(() => must(this.run(`holdfastctl setup invite ${m.host}`)));
  }

  /** Discards the machine's node, and starts a new one for the cluster of the machine `member`. */
  async prepare(m, member) {
    if (this.isManual) {
      await m.wipe();
      await must(member.command(`cluster remove ${m.id} --yes`));
      await must(member.command(`cluster invite ${m.id} ${m.address} --out invitation`));
      const invitation = JSON.parse(readFileSync(join(this.home, "invitation")));
      m.set("cluster-token", invitation.cluster_token);
      m.set("initial-cluster", invitation.initial_cluster);
      await must(m.run(`cluster join --config ${m.config} --invite invitation`));
      rmSync(join(this.home, "invitation"));
    } else {
      await m.clear();
      await this.invite(m);
      await must(m.install());
    }
    m.start();
  }

  /** Makes the machine a voter in the cluster of the machine `member`, with none of its earlier data. */
  async add(m, member) {
    await this.prepare(m, member);
    await must(member.command(`cluster add ${m.id} ${m.address}`));
  }

  /** Waits until the machines are the only members, and each is a voter that has caught up and has all files. */
  async settle(machines) {
    await until(
      async () => {
        const { members } = await machines[0].ask("cluster members");
        assert.deepEqual(members.map((m) => m.address).sort(), machines.map((m) => m.address).sort());
        const { commit_index: index } = await machines[0].ask("cluster status");
        for (const m of machines) {
          const s = await m.ask("cluster status");
          const isSettled =
            s.ready && s.member === "voter" && !s.recovering && !s.rejoining && s.applied_index >= index;
          assert.ok(isSettled, `machine ${m.number}: ${JSON.stringify(s)}`);
        }
        return true;
      },
      undefined,
      200,
    );
  }
}
