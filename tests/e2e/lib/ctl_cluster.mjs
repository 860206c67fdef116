// Runs a cluster of one node during the test file that imports this module, and provides the holdfastctl options for it.
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before } from "node:test";
import { home } from "./ctl.mjs";
import { Cluster } from "./harness.mjs";

export let cluster, socket;
export const logins = join(home, "logins.json");
export const wss = () => ["--url", cluster.info.url, "--ca", cluster.info.ca, "--login-file", logins];
export const https = () => [
  "--url",
  cluster.info.nodes[0].admin,
  "--ca",
  cluster.info.ca,
  "--key-file",
  join(cluster.dir, "access-key.json"),
];
export const node = () => ["--socket", socket];

before(
  async () => {
    cluster = await Cluster.up({ nodes: 1 });
    socket = cluster.info.nodes[0].socket;
    writeFileSync(logins, JSON.stringify(cluster.info.logins), { mode: 0o600 });
  },
  { timeout: 60000 },
);
after(() => cluster?.down());
