// Runs real HAProxy with the shipped configuration in front of a test cluster.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { root, until } from "./harness.mjs";
import { HttpConnection } from "./sqs_smq.mjs";

/** The address from which HAProxy connects. The cluster must have it in proxy-protocol-from. */
export const BALANCER = "127.0.0.2";
const LISTENERS = { 9443: "url", 9513: "sqs_tls", 5671: "amqps", 9523: "admin" };
const CHECK = "GET /readyz HTTP/1.1\r\nHost: any\r\n\r\n";

/** Returns the shipped configuration with the addresses of the test. */
function configuration(cluster, front) {
  return readFileSync(join(root, "deploy/haproxy/haproxy.cfg"), "utf8")
    .replace(/^ +(user|group) .*\n/gm, "")
    .replace("log /dev/log local0", "log stderr local0\n    maxconn 300\n    nbthread 1")
    .replace("mode tcp", `mode tcp\n    source ${BALANCER}`)
    .replace("inter 2s", "inter 2s fastinter 100ms downinter 300ms")
    .replace("option httpchk", "timeout check 20s\n    option httpchk")
    .replaceAll("/etc/haproxy/holdfast-ca.pem", cluster.info.ca)
    .replace(/bind :(\d+)/g, (_, port) => `bind 127.0.0.1:${new URL(front[LISTENERS[port]]).port}`)
    .replace(
      /node(\d)\.example\.net:(\d+)/g,
      (_, id, port) => `127.0.0.1:${new URL(cluster.info.nodes[id - 1][LISTENERS[port]]).port}`,
    );
}

/** Starts HAProxy, and waits until it reaches a node. The result has its URLs in `front`, under the names that a node
 * uses for them, and its output in `log`. The caller must call kill(). */
export async function startHAProxy(cluster) {
  const front = {};
  for (const name of Object.values(LISTENERS))
    front[name] = cluster.info.nodes[0][name].replace(/:(\d+)/, (_, port) => `:${Number(port) + 8}`);
  const file = join(cluster.dir, "haproxy.cfg");
  writeFileSync(file, configuration(cluster, front));
  const child = spawn("/usr/sbin/haproxy", ["-db", "-f", file], { stdio: ["ignore", "ignore", "pipe"] });
  const haproxy = { front, log: "", kill: () => child.kill() };
  child.stderr.on("data", (data) => (haproxy.log += data));
  const check = () => HttpConnection.once(front.sqs_tls, CHECK, { ca: cluster.ca, family: 4 });
  await until(async () => (await check()).status === 200).catch(() => (haproxy.kill(), assert.fail(haproxy.log)));
  return haproxy;
}
