// TCP proxies in front of the nodes' peer listeners, which can block the traffic of one node to others.
//
// A node sends only on connections that it has dialled, so blocking those is a one-way loss. The proxies run in a worker
// thread, because the helpers of harness.mjs block the main thread while they wait for the cluster.
import { once } from "node:events";
import { readFileSync, readdirSync, readlinkSync } from "node:fs";
import net from "node:net";
import { Worker, isMainThread, parentPort, workerData } from "node:worker_threads";

export class PeerProxies {
  static async open(nodes) {
    const p = new PeerProxies();
    p.worker = new Worker(new URL(import.meta.url), { workerData: nodes });
    const [ports] = await once(p.worker, "message");
    /** Settings for Cluster.up(). Each node listens on a loopback address of its own, at the first proxy's port. */
    p.settings = {
      "initial-cluster": ports.map((port, i) => `${i + 1}=127.0.0.1:${port}`).join(","),
      "cluster-listen": `127.0.1.{id}:${ports[0]}`,
    };
    return p;
  }

  /** Stops forwarding what the process pid, or with null every process, sends to the node ids in the list `to`. No
   * connection is closed. Each call adds a rule, until heal() removes them all. */
  block(pid, to) {
    return this.#order({ pid, to });
  }

  /** Delays all traffic by ms in each direction, for the rest of the proxies' life. */
  delay(ms) {
    return this.#order({ delayMs: ms });
  }

  heal() {
    return this.#order({});
  }

  close() {
    return this.worker.terminate();
  }

  #order(rule) {
    this.worker.postMessage(rule);
    return once(this.worker, "message");
  }
}

/** Returns true if the process pid owns the other end of an accepted loopback connection. */
export function isFrom(socket, pid) {
  const hex = (port) => `:${port?.toString(16).toUpperCase().padStart(4, "0")}`;
  const rows = readFileSync("/proc/net/tcp", "utf8")
    .split("\n")
    .map((row) => row.trim().split(/\s+/));
  const inode = rows.find(
    ([, local, remote]) => local?.endsWith(hex(socket.remotePort)) && remote.endsWith(hex(socket.localPort)),
  )?.[9];
  return readdirSync(`/proc/${pid}/fd`).some((fd) => {
    try {
      return readlinkSync(`/proc/${pid}/fd/${fd}`) === `socket:[${inode}]`;
    } catch {
      return false; // The descriptor was closed after the directory was read.
    }
  });
}

async function serve(nodes) {
  const accepted = new Map(); // from a socket to the id of the node that it leads to
  const ports = [];
  let blocks = [];
  let delayMs = 0;
  const applyRule = (to, socket) =>
    blocks.some((rule) => rule.to.includes(to) && (rule.pid === null || isFrom(socket, rule.pid)))
      ? socket.pause()
      : socket.resume();
  for (let to = 1; to <= nodes; to++) {
    const server = net.createServer({ noDelay: true }, (socket) => {
      const target = net.connect({ host: `127.0.1.${to}`, port: ports[0], noDelay: true });
      for (const [from, other] of [
        [socket, target],
        [target, socket],
      ]) {
        from
          .on("data", (data) => (delayMs ? setTimeout(() => other.write(data), delayMs) : other.write(data)))
          .on("error", () => {})
          .on("close", () => other.destroy());
      }
      accepted.set(
        socket.on("close", () => accepted.delete(socket)),
        to,
      );
      applyRule(to, socket);
    });
    await once(server.listen(0, "127.0.0.1"), "listening");
    ports.push(server.address().port);
  }
  parentPort.on("message", (rule) => {
    if ("delayMs" in rule) delayMs = rule.delayMs;
    else blocks = "to" in rule ? [...blocks, rule] : [];
    accepted.forEach(applyRule);
    parentPort.postMessage("applied");
  });
  parentPort.postMessage(ports);
}

if (!isMainThread) await serve(workerData);
