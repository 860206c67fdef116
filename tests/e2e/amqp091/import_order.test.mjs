// Tests that a publisher which runs while definitions are applied loses no delayed message.
import assert from "node:assert/strict";
import { execFile, execFileSync } from "node:child_process";
import { mkdtempSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, test } from "node:test";
import { promisify } from "node:util";
import { Cluster, program, until } from "../lib/harness.mjs";
import { closeAll, connect, openChannel, publish } from "./support.mjs";

const dir = mkdtempSync(join(tmpdir(), "holdfast-import-"));
const file = join(dir, "definitions.json");
const route = { "dead-letter-exchange": "due", "dead-letter-routing-key": "last" };
const binding = (key) => ({ source: "due", destination: "work", destination_type: "queue", routing_key: key });
// The binding that the delay queue needs is stored long after that queue.
writeFileSync(
  file,
  JSON.stringify({
    queues: ["delay", "work"].map((name) => ({ name, durable: true })),
    exchanges: [{ name: "due", type: "direct", durable: true }],
    bindings: [...Array.from({ length: 2000 }, (_, i) => binding(`key.${i}`)), binding("last")],
    policies: [{ name: "delay", pattern: "^delay$", definition: { ...route, "message-ttl": 1 } }],
  }),
);
after(() => rmSync(dir, { recursive: true }));

async function start(t, set) {
  const cluster = await Cluster.up({ nodes: 1, set });
  t.after(async () => (await closeAll(), cluster.down()));
  return cluster;
}

const open = async (cluster) =>
  openChannel(await connect(cluster.info.nodes[0].amqp_login, { key: cluster.info.access_key }));

test("a new queue has its policy from its first message on, and forwards nothing too early", async (t) => {
  const cluster = await start(t);
  const ch = await open(cluster);
  let accepted = 0;
  let isApplied = false;
  ch.on("return", () => accepted--);
  const args = ["--socket", cluster.info.nodes[0].socket, "definitions", "apply", file];
  const applying = promisify(execFile)(program("ctl", "holdfastctl"), args).finally(() => (isApplied = true));
  while (!isApplied) {
    await publish(ch, "", "delay", "job", { mandatory: true });
    // Without the policy's route, the queue would delete this rejected message.
    const message = ++accepted === 1 && (await ch.get("delay"));
    if (message) ch.reject(message, false);
  }
  assert.match((await applying).stdout, /create policy delay of \/\n(  .*\n)*  definition: .*message-ttl/);
  await until(() => cluster.ctl(1, "queue", "show", "work").messages === accepted);
  assert.deepEqual(cluster.ctl(1, "definitions", "diff", file).changes, []);
});

test("a node without data serves no client before its definitions exist", async (t) => {
  const cluster = await start(t, { definitions: file });
  await cluster.command("stop", "1");
  const [node] = cluster.info.nodes;
  rmSync(join(node.dir, "data"), { recursive: true });
  execFileSync(program("ctl", "holdfastctl"), ["data", "init", "--config", join(node.dir, "holdfast.conf")]);
  const starting = cluster.command("start", "1");
  const ch = await openChannel(await until(() => connect(node.amqp), undefined, 1));
  await publish(ch, "due", "last", "job");
  await starting;
  assert.equal(cluster.ctl(1, "queue", "show", "work").messages, 1);
});
