// A local cluster with a second site. Nodes 1 to 3 are the first site, and the nodes from 4 upwards are the second.
//
// The members reach a node of the second site through a proxy in this process, so the synchronous helpers of
// harness.mjs would stall the link. A node sends only on connections that it has dialled. The proxy therefore adds the
// whole round trip to what the first site sends, and the replies arrive directly.
import assert from "node:assert/strict";
import { once } from "node:events";
import { mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { Cluster, sleep } from "./harness.mjs";
import { isFrom } from "./proxy.mjs";
import { holdfastctl } from "./subscriptions.mjs";

const SECOND_SITE = 4;
const NODES_MAX = 9;

export class Sites {
  /** The link from the first site to the second. A rate of 0 is unlimited. */
  link = { delayMs: 80, mbit: 0, sentBytes: 0, isUp: true };
  #freeMs = 0;
  #crossing = new Set();
  #proxies = new Map();

  /** Starts the first site with the options of Cluster.up(). */
  static async up(options) {
    const s = new Sites();
    s.cluster = await Cluster.up(options);
    s.template = readFileSync(s.path("node1/holdfast.conf"), "utf8");
    const state = JSON.parse(readFileSync(s.path("cluster.json"), "utf8"));
    writeFileSync(s.path("cluster.json"), JSON.stringify({ ...state, nodes: NODES_MAX, standby: true }));
    return s;
  }

  path = (...names) => join(this.cluster.dir, ...names);
  socket = (id) => this.path(`node${id}`, "control.sock");
  log = (id) => readFileSync(this.path(`node${id}`, "log"), "utf8");
  pid = (id) => Number(readFileSync(this.path(`node${id}`, "pid"), "utf8"));
  leader = async () => Number(await this.cluster.command("leader"));

  /** Returns a node's URL for a listener, which is a field of the output of `local-cluster up --json`. */
  url(id, listener = "url") {
    const url = new URL(this.cluster.info.nodes[0][listener]);
    url.port = Number(url.port) + id - 1;
    return url;
  }

  address(id) {
    return `${id < SECOND_SITE ? "127.0.0.1" : `127.0.1.${id}`}:${Number(this.url(id).port) + 10}`;
  }

  /** Runs holdfastctl on a node's control socket. `line` is split at spaces, and `more` is not. */
  ctl = (id, line, ...more) => holdfastctl([...line.split(" "), ...more, "--socket", this.socket(id)]);

  async json(id, line, ...more) {
    const { code, out, err } = await this.ctl(id, line, ...more, "--json");
    assert.equal(code, 0, `${line}: ${err}`);
    return JSON.parse(out);
  }

  /** Returns the role of each member by id. The leader counts as a voter. */
  async roles(id) {
    const { members } = await this.json(id, "cluster members");
    return Object.fromEntries(members.map((m) => [m.id, m.role.replace("leader", "voter")]));
  }

  /** Starts an empty node that the member `via` has invited. Deletes any earlier data of that id. */
  async invite(id, via) {
    const [dir, invitation] = [this.path(`node${id}`), this.path(`node${id}`, "invitation")];
    rmSync(dir, { recursive: true, force: true });
    mkdirSync(dir);
    const ca = ["--ca-cert", this.path("cluster-ca.pem"), "--ca-key", this.path("cluster-ca.key")];
    await this.json(via, `cluster invite ${id} ${this.address(id)}`, ...ca, "--out", invitation);
    const config = this.template
      .replaceAll("/node1/", `/node${id}/`)
      .replace(/^node-id = .*/m, `node-id = ${id}`)
      .replace(/^.*-listen = .*/gm, (line) => line.replace(/\d{4,5}/g, (port) => Number(port) + id - 1))
      .replace(/^(initial-cluster = ).*/m, `$1${JSON.parse(readFileSync(invitation, "utf8")).initial_cluster}`);
    writeFileSync(join(dir, "holdfast.conf"), config);
    const joined = await holdfastctl([
      "cluster",
      "join",
      "--config",
      join(dir, "holdfast.conf"),
      "--invite",
      invitation,
    ]);
    assert.equal(joined.code, 0, joined.err);
    if (id >= SECOND_SITE && !this.#proxies.has(id)) await this.#listen(id);
    await this.cluster.command("start", String(id));
  }

  /** Invites a node, and adds it with the options of `cluster add`. */
  async add(id, via, ...options) {
    await this.invite(id, via);
    return this.json(via, `cluster add ${id} ${this.address(id)} --timeout 120`, ...options);
  }

  /** Cuts the link, which loses the data in transit. Set link.isUp to repair it. */
  cut() {
    this.link.isUp = false;
    for (const socket of this.#crossing) socket.destroy();
  }

  /** Kills the nodes of the first site at the same moment, and cuts the link. */
  async loseFirstSite() {
    const ids = this.cluster.info.nodes.map(({ id }) => id);
    this.cut();
    for (const id of ids) process.kill(this.pid(id), "SIGKILL");
    await Promise.all(ids.map((id) => this.cluster.command("kill", String(id))));
  }

  down() {
    this.cut();
    for (const proxy of this.#proxies.values()) proxy.close();
    this.cluster.down();
  }

  async #listen(id) {
    const [host, port] = this.address(id).split(":");
    const proxy = net.createServer({ noDelay: true }, (socket) => this.#forward(socket, Number(port)));
    this.#proxies.set(id, proxy);
    await once(proxy.listen(Number(port), host), "listening");
  }

  #isLocal(socket) {
    return [...this.#proxies.keys()].some((id) => {
      try {
        return isFrom(socket, this.pid(id));
      } catch {
        return false; // The node is not running.
      }
    });
  }

  #forward(socket, port) {
    const isLocal = this.#isLocal(socket);
    if (!isLocal && !this.link.isUp) return socket.destroy();
    const target = net.connect({ host: "127.0.0.1", port, noDelay: true });
    socket.on("error", () => {}).on("close", () => target.destroy());
    target.on("error", () => {}).on("close", () => socket.destroy());
    target.pipe(socket);
    if (isLocal) return socket.pipe(target);
    this.#crossing.add(socket.on("close", () => this.#crossing.delete(socket)));
    return this.#carry(socket, target).catch(() => socket.destroy());
  }

  async #carry(socket, target) {
    let delivered = Promise.resolve();
    for await (const data of socket) {
      const { mbit, delayMs } = this.link;
      this.#freeMs = Math.max(this.#freeMs, performance.now()) + (mbit && data.length / 125 / mbit);
      const dueMs = this.#freeMs + delayMs;
      this.link.sentBytes += data.length;
      delivered = delivered.then(async () => {
        const waitMs = dueMs - performance.now();
        if (waitMs > 0) await sleep(waitMs);
        target.write(data);
      });
      // The sender may be 10 ms ahead of the rate, which hides the granularity of the timers.
      const aheadMs = this.#freeMs - performance.now();
      if (aheadMs > 10) await sleep(aheadMs - 5);
      if (target.writableLength > 1 << 20) await once(target, "drain");
    }
  }
}
