// The cluster under the stateful fuzzer: the checks of its health, and the actions that stop, restart, back up and
// restore its nodes.
import { execFile } from "node:child_process";
import {
  closeSync,
  existsSync,
  fstatSync,
  openSync,
  readFileSync,
  readSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { Cluster, program, sleep } from "../lib/harness.mjs";

/** A node counts as hung if a request or a check takes this long. The longest legitimate wait is a 30 s long poll. */
export const HANG_MS = 90000;
const ROOT_KEY = "fuzzer";
export const EXIT_USAGE = 2;
export const EXIT_NOT_FOUND = 4;
export const EXIT_EXISTS = 5;
export const EXIT_REFUSED = 7;

/** An error that is reported without a JavaScript stack trace. */
export class Failure extends Error {}

/**
 * Sends a command to the node's control socket. Returns the first line of the reply, parsed, or undefined if the
 * connection ended first. Throws if the node hangs.
 */
export function control(node, argv) {
  return new Promise((done, fail) => {
    const socket = net
      .connect(node.socket)
      .setEncoding("utf8")
      .on("error", () => {})
      .on("close", () => done(undefined));
    let text = "";
    socket.setTimeout(HANG_MS, () =>
      fail(new Failure(`Node ${node.id} did not reply to ${JSON.stringify(argv).slice(0, 200)} within ${HANG_MS} ms.`)),
    );
    socket.on("data", (more) => {
      text = (text + more).replaceAll('{"progress":{}}\n', ""); // These lines only keep a client waiting.
      if (!text.includes("\n")) return;
      done(JSON.parse(text.split("\n", 1)[0]));
      socket.destroy();
    });
    socket.write(`${JSON.stringify({ argv })}\n`);
  });
}

/** Runs holdfastctl and returns { exit, output }. Throws if it crashes or prints a sanitizer report. */
export function holdfastctl(...args) {
  return new Promise((done, fail) => {
    execFile(program("ctl", "holdfastctl"), args, { timeout: HANG_MS }, (error, stdout, stderr) => {
      if (error?.signal || /Sanitizer|runtime error/.test(stderr))
        fail(new Failure(`holdfastctl ${args.join(" ")} crashed or hung:\n${stderr}`));
      else done({ exit: error?.code ?? 0, output: stdout + stderr });
    });
  });
}

export async function mustSucceed(...args) {
  const { exit, output } = await holdfastctl(...args);
  if (exit !== 0) throw new Failure(`holdfastctl ${args.join(" ")} failed with exit code ${exit}:\n${output}`);
}

function isAlive(pid) {
  try {
    return !/\) [ZX] /.test(readFileSync(`/proc/${pid}/stat`, "utf8"));
  } catch {
    return false;
  }
}

export class Nodes {
  #backups = [];
  #backupCount = 0;
  #restoreCount = 0;

  /** `log` is called with a description of each operation. */
  constructor(cluster, log) {
    Object.assign(this, { cluster, log });
    // A node's pid is 0 while the node is meant to be stopped.
    this.all = cluster.info.nodes.map((node) => {
      const config = join(node.dir, "holdfast.conf");
      const setting = (name) => new RegExp(`^${name} = (.*)`, "m").exec(readFileSync(config, "utf8"))[1];
      return { ...node, config, data: setting("data-dir"), address: setting("cluster-listen"), logOffset: 0 };
    });
  }

  /** Starts a new cluster that takes a snapshot after a random, small amount of log. */
  static async start(random, count, log) {
    const set = {
      "election-timeout-ms": 1000,
      "drain-secs": 0,
      "snapshot-min-bytes": random.pick([4096, 65536, 1 << 20]),
      "auto-create": random.pick(["yes", "no", "no"]),
    };
    return new Nodes(await Cluster.up({ nodes: count, set }), log);
  }

  close() {
    this.cluster.down();
  }

  running() {
    return this.all.filter((node) => node.pid !== 0);
  }

  /** Returns a running node. The leader is the most likely one, because the control socket of a follower rejects most commands. */
  pick(random) {
    const node = random.pick(this.running());
    return random.chance(0.3) && this.leader?.pid ? this.leader : node;
  }

  archiveFiles() {
    const directory = join(this.all[0].data, "archive");
    return existsSync(directory) ? readdirSync(directory).sort() : [];
  }

  // --- Checks ---

  /** A sanitizer's report is not a log event. A failed assertion and a corrupt file are log events of the level "error". */
  isErrorLine(line) {
    return !line.startsWith("ts=") || line.split(" ", 2)[1] === "level=error";
  }

  /** Throws if a node has exited or has written an error to its log. */
  checkProcesses() {
    for (const node of this.all) {
      const hasExited = node.pid !== 0 && !isAlive(node.pid);
      const report = this.#newLogLines(node).filter((line) => this.isErrorLine(line));
      if (hasExited || report.length > 0)
        throw new Failure(`Node ${node.id} ${hasExited ? "exited" : "reported an error"}. ${report[0] ?? ""}`);
    }
  }

  #newLogLines(node) {
    const fd = openSync(join(node.dir, "log"));
    const data = Buffer.alloc(fstatSync(fd).size - node.logOffset);
    readSync(fd, data, 0, data.length, node.logOffset);
    closeSync(fd);
    const size = data.lastIndexOf("\n") + 1;
    node.logOffset += size;
    return data.toString("utf8", 0, size).split("\n").slice(0, -1);
  }

  /** Returns the last log events of each node, and the start of its first error. */
  describeLogs() {
    return this.all
      .map((node) => {
        const lines = readFileSync(join(node.dir, "log"), "utf8").trimEnd().split("\n");
        const report = lines.findIndex((line) => this.isErrorLine(line));
        return `Log of node ${node.id}:\n${(report < 0 ? lines.slice(-6) : lines.slice(Math.max(0, report - 4), report + 45)).join("\n")}`;
      })
      .join("\n\n");
  }

  /** Polls until the function returns a true value, and returns that value. Throws if a node fails first. */
  async poll(describe, attempt) {
    for (const end = Date.now() + HANG_MS; Date.now() < end; await sleep(30)) {
      this.checkProcesses();
      const result = await attempt();
      if (result) return result;
    }
    throw new Failure(`The test waited ${HANG_MS} ms for ${describe()}.`);
  }

  async waitForLeader() {
    this.leader = await this.poll(
      () => "a leader",
      async () => {
        const states = await Promise.all(
          this.all.map(async (node) => (await control(node, ["cluster", "status"]))?.json),
        );
        return this.all.find((_, i) => states[i]?.role === "leader" && states[i].serving);
      },
    );
    return this.leader;
  }

  /** Runs a command on the leader until it succeeds or ends with one of the accepted exit codes. Returns its JSON result. */
  async command(argv, ...acceptedExits) {
    let reply;
    await this.poll(
      () => `the success of "${argv.join(" ")}". The last reply was ${JSON.stringify(reply)}`,
      async () => {
        reply = await control(await this.waitForLeader(), argv);
        return [0, ...acceptedExits].includes(reply?.exit);
      },
    );
    return reply.json;
  }

  /** Creates or replaces an access key with all permissions on the names that match the pattern, and returns it. */
  async createKey(name, pattern, ...quotas) {
    for (;;) {
      await this.command(["key", "delete", name], EXIT_NOT_FOUND);
      // If the reply is lost in a failover, the retry finds that the key exists.
      const key = await this.command(
        ["key", "create", name, ...quotas, "--force", "--allow", `${pattern}:publish,consume,inspect,manage,admin`],
        EXIT_EXISTS,
      );
      if (key.secret) return key;
    }
  }

  /** Creates the access key with all permissions. No random command names this key, but a restore can remove its secret. */
  async createRootKey() {
    this.rootKey = await this.createKey(ROOT_KEY, "*");
  }

  /** Gives each node its real address again. A random "cluster add" may have cut a minority of the nodes off. */
  async #resetAddresses() {
    const { members } = await this.command(["cluster", "members"]);
    for (const { id, address } of this.all.filter(
      (node) => !members.some((member) => member.id === node.id && member.address === node.address),
    )) {
      this.log(`reset the address of node ${id}`);
      await this.command(["cluster", "add", String(id), address], EXIT_REFUSED);
    }
  }

  /** Throws unless the cluster commits a write and all running nodes then have the same state digest at some log index. */
  async checkAgreement() {
    await this.command(["key", "create", "probe", "--allow", "probe:inspect"], EXIT_EXISTS);
    await this.command(["key", "delete", "probe"], EXIT_NOT_FOUND);
    // The nodes can be at different indexes when they reply, so the replies of all rounds are compared.
    const seen = new Set();
    let replies;
    await this.poll(
      () => `all nodes to have the same state. The last digests were ${JSON.stringify(replies)}`,
      async () => {
        await this.#resetAddresses();
        replies = await Promise.all(
          this.running().map(async (node) => (await control(node, ["cluster", "digest"]))?.json),
        );
        return replies
          .filter((reply) => reply?.digest)
          .some(({ node, applied_index: index, digest }) => {
            seen.add(`${node} ${index} ${digest}`);
            return this.running().every(({ id }) => seen.has(`${id} ${index} ${digest}`));
          });
      },
    );
  }

  /**
   * Throws unless all running nodes obtain their missing archive segments. A node that has installed the leader's snapshot
   * fetches them afterwards, and "data check" would rightly report them if the node stopped earlier.
   */
  async waitForArchives() {
    await Promise.all(
      this.running().map((node) =>
        this.poll(
          () => `node ${node.id} to fetch its archive segments`,
          async () => {
            const reply = await control(node, ["archive", "status"]);
            return (
              reply?.exit === 0 && !reply.json.nodes.some((report) => report.node === node.id && report.missing > 0)
            );
          },
        ),
      ),
    );
  }

  // --- Restarts, backups and restores ---

  /** Stops the nodes with "stop" (SIGTERM) or "kill" (SIGKILL), and checks their data directories. */
  async stop(nodes, how) {
    this.checkProcesses();
    this.log(`${how} node ${nodes.map((node) => node.id)}`);
    for (const node of nodes) node.pid = 0;
    await Promise.all(nodes.map((node) => this.cluster.command(how, String(node.id))));
    this.checkProcesses();
    await this.checkStopped(nodes);
  }

  async checkStopped(nodes) {
    await Promise.all(nodes.map((node) => mustSucceed("data", "check", node.data)));
  }

  /** Starts all stopped nodes, and checks that they agree with the others. */
  async startStopped() {
    const nodes = this.all.filter((node) => node.pid === 0);
    if (nodes.length > 0) this.log(`start node ${nodes.map((node) => node.id)}`);
    await Promise.all([...nodes.map((node) => this.cluster.command("start", String(node.id))), this.#resetAddresses()]);
    for (const node of nodes) node.pid = this.cluster.pids()[node.id - 1];
    await this.checkStarted();
  }

  async checkStarted() {
    await this.checkAgreement();
  }

  /** Takes a backup with random options and verifies it. Returns false if the cluster rejects the request. */
  async backup(random, pools) {
    const file = join(this.cluster.dir, `backup-${++this.#backupCount}`);
    const options = ["--no-secrets", "--with-archive"].filter(() => random.chance(0.5));
    if (random.chance(0.15)) options.push("--queue", random.pick(["demo", "q1", "t1", "s1", "s1.dlq", "missing"]));
    const node = this.pick(random);
    const credentials = structuredClone(pools.credentials);
    this.log(`node ${node.id}: backup ${file} ${options.join(" ")}`);
    if ((await holdfastctl("--socket", node.socket, "backup", file, ...options)).exit !== 0) return false;
    await mustSucceed("backup", "verify", file);
    this.#backups.push({ file, credentials });
    return true;
  }

  /** Replaces the cluster with one that is restored from a new or an earlier backup. Returns false if there is no backup. */
  async restore(random, pools) {
    const isNew = (this.#backups.length === 0 || random.chance(0.8)) && (await this.backup(random, pools));
    const backup = isNew ? this.#backups.at(-1) : random.pick(this.#backups);
    if (!backup) return false;
    await this.stop(this.running(), random.pick(["stop", "kill"]));
    this.log(`restore ${backup.file}`);
    const token = `cluster-token = restored-${++this.#restoreCount}`;
    await Promise.all(
      this.all.map((node) => {
        writeFileSync(node.config, readFileSync(node.config, "utf8").replace(/^cluster-token = .*/m, token));
        rmSync(node.data, { recursive: true });
        return mustSucceed("restore", backup.file, "--config", node.config);
      }),
    );
    pools.credentials = structuredClone(backup.credentials);
    await this.startStopped();
    await this.createRootKey();
    return true;
  }
}
