// Creates a network namespace for each node, connected to a bridge in this program's namespace. A node's
// interface is named "cable". The namespaces are anonymous, so they disappear with their processes.
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join, resolve } from "node:path";
import { Cluster, program } from "../../../e2e/lib/harness.mjs";
import { run } from "./cluster.mjs";

const IDS = [1, 2, 3];
export const hostOf = (id) => `10.99.0.${id}`;
const shell = (line) => execFileSync("sh", ["-ec", line], { encoding: "utf8" });

export class Lan {
  #holders = {}; // node id -> the process that keeps its namespace alive

  /** Restarts this program in a new network namespace, where the call returns a Lan with the nodes `ids`, which are
   * below 100. Returns undefined if namespaces are unavailable. */
  static async enter(ids = IDS) {
    if (process.env.DRILL_OWN_LAN) return new Lan().#lay(ids);
    const own = process.geteuid() === 0 ? ["--net"] : ["--user", "--map-root-user", "--net"];
    if (spawnSync("unshare", [...own, "sh", "-c", "ip link add type bridge && ip link add type veth"]).status !== 0)
      return undefined;
    const again = spawn("unshare", [...own, ...process.argv], {
      stdio: "inherit",
      env: { ...process.env, DRILL_OWN_LAN: "1" },
    });
    for (const signal of ["SIGINT", "SIGTERM"]) process.on(signal, () => again.kill(signal));
    process.exit((await once(again, "exit"))[0] ?? 1);
  }

  async #lay(ids) {
    shell(
      `ip link set lo up; ip link add lan type bridge; ip address add ${hostOf(100)}/24 dev lan; ip link set lan up`,
    );
    for (const id of ids) {
      const holder = spawn("unshare", ["--net", "sh", "-c", "echo; exec cat"]);
      await once(holder.stdout, "data");
      this.#holders[id] = holder.pid;
      shell(`ip link add node${id} type veth peer name cable netns ${holder.pid}; ip link set node${id} master lan up`);
      this.at(id, `ip address add ${hostOf(id)}/24 dev cable; ip link set lo up; ip link set cable up`);
    }
    return this;
  }

  /** Returns the words that precede a command which must run in the node's namespace. */
  inside(id) {
    return `nsenter --net=/proc/${this.#holders[id]}/ns/net`;
  }

  /** Runs a shell command in the node's namespace and returns its output. */
  at(id, line) {
    return shell(`${this.inside(id)} sh -ec '${line}'`);
  }

  /** Starts a Cluster from the programs in HOLDFAST_BIN, with the TLS listeners. */
  async up(set) {
    const bin = mkdtempSync(join(tmpdir(), "holdfast-lan-"));
    process.on("exit", () => rmSync(bin, { recursive: true }));
    const starts = IDS.map(
      (id) => `*/node${id}/*) exec ${this.inside(id)} "${resolve(program("server", "holdfastd"))}" "$@" ;;`,
    );
    const listeners = "# local-cluster searches this file for the supported listeners: amqp-tls-listen sqs-tls-listen";
    writeFileSync(join(bin, "holdfastd"), ["#!/bin/sh", listeners, "case $2 in", ...starts, "esac\n"].join("\n"), {
      mode: 0o755,
    });
    symlinkSync(resolve(program("ctl", "holdfastctl")), join(bin, "holdfastctl"));
    const ports = { "cluster-listen": 7000, "websocket-listen": 9443, "amqp-tls-listen": 5671, "sqs-tls-listen": 9444 };
    const addresses = Object.fromEntries(
      Object.entries(ports).map(([key, port]) => [key, `${hostOf("{id}")}:${port}`]),
    );
    process.env.HOLDFAST_BIN = bin; // Restarted nodes need the wrapper too.
    const cluster = await Cluster.up({
      set: { "initial-cluster": IDS.map((id) => `${id}=${hostOf(id)}:7000`).join(), ...addresses, ...set },
    });
    for (const node of cluster.info.nodes) {
      const host = hostOf(node.id);
      Object.assign(node, {
        host,
        url: `wss://${host}:9443/`,
        amqps: `amqps://${host}:5671`,
        sqs_tls: `https://${host}:9444`,
      });
    }
    return cluster;
  }

  /** Silently drops the packets of the peer link that each [from, to] pair of nodes uses for sending. Returns a function
   * that repairs the links. */
  cutLinks(pairs) {
    const rules = (verb) => {
      for (const [from, to] of pairs)
        this.at(from, `ip rule ${verb} to ${hostOf(to)} ipproto tcp dport 7000 blackhole`);
    };
    rules("add");
    return () => rules("delete");
  }

  /** Silently drops all packets between this node and the others. Clients can still reach the node. Returns a function
   * that ends the partition. */
  cutOff(id) {
    return this.separate(
      [id],
      IDS.filter((other) => other !== id),
    );
  }

  /** Works like cutOff(), but between two groups of nodes. */
  async separate(left, right) {
    const pairs = left.flatMap((a) =>
      right.flatMap((b) => [
        [a, b],
        [b, a],
      ]),
    );
    const neighbours = (verb, more) =>
      pairs.map(([from, to]) => `${this.inside(from)} ip neighbour ${verb} ${hostOf(to)} dev cable ${more}`).join("; ");
    await run("sh", ["-ec", neighbours("replace", "lladdr 02:00:00:00:00:00")]);
    return () => run("sh", ["-ec", neighbours("delete", "")]);
  }
}
