// Runs the publishers and consumers of topic_load.c.
import { spawn } from "node:child_process";
import { statfsSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { root, sleep } from "../../e2e/lib/harness.mjs";

const PROGRAM = join(process.env.HOLDFAST_BIN ?? join(root, "build"), "tests/drills/topic-load");
const STALL_MS = 180000;

// Runs the exit handlers, so that an interrupted drill deletes its data.
for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => process.exit(1));

/** Exits as skipped unless the disk has space for three archives of count messages. */
export function needDiskSpace(count, size) {
  const { bavail, bsize } = statfsSync(tmpdir());
  const bytes = 4 * count * (size + 100);
  if (bavail * bsize > bytes) return;
  console.log(`needs ${Math.ceil(bytes / 2 ** 30)} GiB in ${tmpdir()}`);
  process.exit(77);
}

export class TopicLoad {
  #clients = [];
  #logins = {};

  constructor(cluster, size) {
    Object.assign(this, { cluster, size });
    process.on("exit", this.down);
  }

  create(noun, name, ...more) {
    this.#logins[name] = this.cluster.ctl(1, noun, "create", name, ...more).logins;
  }

  // Returns a client with its latest counts and stop(). Its isDone becomes true after a clean exit.
  publisher(name, first, end, rate = 0) {
    return this.#start("publish", name, { role: "publisher" }, [first, end, rate]);
  }

  consumer(name, first) {
    return this.#start("consume", name, { role: "subscriber", capacity: 1000 }, [first]);
  }

  #start(verb, name, login, numbers) {
    const { nodes, ca } = this.cluster.info;
    const leader = this.cluster.leader();
    const urls = [...nodes]
      .sort((a, b) => (b.id === leader) - (a.id === leader))
      .map((node) => new URL(name, node.url))
      .join(",");
    const members = JSON.stringify({ ...this.#logins[name][login.role], queuetype: "distribute", ...login }).slice(
      1,
      -1,
    );
    const child = spawn(PROGRAM, [verb, urls, ca, members, this.size, ...numbers], {
      stdio: ["ignore", "pipe", "inherit"],
    });
    const client = { name, count: 0, replayed: 0, stop: () => child.kill() };
    createInterface(child.stdout).on("line", (line) => Object.assign(client, JSON.parse(line)));
    child
      .on("error", (error) => console.error(error.message))
      .on("close", (code) => Object.assign(client, { isDone: code === 0, hasFailed: code !== 0 }));
    this.#clients.push(client);
    return client;
  }

  /** Waits until number() reaches goal. Throws if it stops growing or a client fails. */
  async reach(number, goal) {
    for (let last, since; ; await sleep(50)) {
      const failed = this.#clients.find((client) => client.hasFailed);
      if (failed) throw new Error(`the client of ${failed.name} has failed`);
      const now = number();
      if (now >= goal) return;
      if (now !== last) [last, since] = [now, Date.now()];
      if (Date.now() - since > STALL_MS) throw new Error(`${number} stays at ${now} of ${goal}`);
    }
  }

  /** Publishes the numbers below count at full speed. */
  async fill(name, count) {
    const publisher = this.publisher(name, 0, count);
    await this.reach(() => publisher.count, count);
    return publisher;
  }

  replay(subscription, ...more) {
    return this.cluster.ctl(
      1,
      "replay",
      "start",
      "--subscription",
      subscription,
      "--from",
      "12h ago",
      "--no-wait",
      ...more,
    );
  }

  down = () => {
    process.off("exit", this.down);
    for (const client of this.#clients) client.stop();
    this.cluster.down();
  };
}
