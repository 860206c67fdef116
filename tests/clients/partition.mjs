// Cuts the links between one node and its peers with nftables, while its clients still reach it.
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";

const TABLE = `holdfast_clients_${process.pid}`;

/** Returns true if nft is installed, and the process may change the firewall of its network namespace. */
export const canPartition = () => spawnSync("nft", ["list", "tables"]).status === 0;

/**
 * Isolates the node, and returns a function that ends the partition.
 *
 * All nodes have the same address, so the rules name the ports of the node's open links, and allow no new link.
 * @param {import("../e2e/lib/harness.mjs").Cluster} cluster
 * @param {number} id
 * @returns {() => void}
 */
export function isolate(cluster, id) {
  const config = readFileSync(join(cluster.dir, `node${id}`, "holdfast.conf"), "utf8");
  const members = /^initial-cluster = (.*)$/m.exec(config)?.[1] ?? "";
  const peerPorts = members.match(/(?<=:)\d+/g)?.join(", ");
  const sockets = execFileSync("ss", ["-Htnp", "state", "established"], { encoding: "utf8" }).split("\n");
  const ownPorts = sockets
    .filter((line) => line.includes(`pid=${cluster.pids()[id - 1]},`))
    .map((line) => /:(\d+)/.exec(line)?.[1]);
  const own = [...new Set(ownPorts)].join(", ");
  const rules = `table ip ${TABLE} {
    chain input {
      type filter hook input priority 0
      iif != lo accept
      tcp dport { ${peerPorts} } tcp flags syn drop
      tcp dport { ${peerPorts} } tcp sport { ${own} } drop
      tcp sport { ${peerPorts} } tcp dport { ${own} } drop
      tcp dport ${new RegExp(`\\b${id}=[^,]*:(\\d+)`).exec(members)?.[1]} drop
    }
  }\n`;
  execFileSync("nft", ["-f", "-"], { input: rules });
  return () => void execFileSync("nft", ["delete", "table", "ip", TABLE]);
}
