// Admin commands that name something missing or incomplete get a reply and leave the node running.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, renameSync, writeFileSync } from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, printed, program, until } from "../lib/harness.mjs";

// A failed command is freed at once. With these settings glibc overwrites freed memory, so the node
// crashes on a use after free even when it was built without AddressSanitizer.
process.env.GLIBC_TUNABLES = "glibc.malloc.tcache_count=0:glibc.malloc.mxfast=0:glibc.malloc.perturb=165";

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 1 });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

/** Sends one command to the control socket without holdfastctl's own checks, and returns the reply. */
function send(argv) {
  return new Promise((done, fail) => {
    const socket = net.connect(cluster.info.nodes[0].socket);
    let text = "";
    socket.on("error", fail);
    socket.on("close", () => fail(new Error(`the node did not reply to: ${argv.join(" ")}`)));
    socket.on("data", (data) => {
      text += data;
      const reply = text
        .split("\n")
        .slice(0, -1)
        .find((line) => line.startsWith('{"exit"'));
      if (!reply) return;
      done(JSON.parse(reply));
      socket.destroy();
    });
    socket.write(`${JSON.stringify({ argv })}\n`);
  });
}

/** Returns argument lists for a usage line: the required arguments alone, and with each option. Every placeholder becomes `value`. */
function argumentLists(usage, value) {
  const fill = (text) =>
    text
      .split(" ")
      .filter(Boolean)
      .map((word) => word.split("|")[0])
      .map((word) => (/^[A-Z]/.test(word) ? value : word));
  const required = fill(usage.replace(/\[[^\]]*\]/g, ""));
  const options = [...usage.matchAll(/\[([^\]|]*)[^\]]*\]/g)].map((match) => fill(match[1]));
  return [required, ...options.map((option) => [...required, ...option])];
}

test("key rotate --keep works on a key that was restored without its secret", async () => {
  const [backup, config, data] = ["backup", "node1/holdfast.conf", "node1/data"].map((name) => join(cluster.dir, name));
  cluster.ctl(1, "key", "create", "spare", "--allow", "*:publish");
  cluster.ctl(1, "backup", backup, "--no-secrets");
  await cluster.command("stop", "1");
  renameSync(data, `${data}-before`);
  writeFileSync(
    config,
    readFileSync(config, "utf8").replace(/^cluster-token = .*/m, "cluster-token = the-restored-one"),
  );
  printed("restore", backup, "--config", config);
  await cluster.command("start", "1");
  await cluster.waitLeader();

  const first = await until(async () => {
    const reply = await send(["key", "rotate", "spare", "--keep", "3600"]);
    return reply.exit === 0 && reply;
  });
  assert.equal(first.json.old_secret_until_ms, undefined);
  assert.match(first.text, /had no secret/);
  assert.ok((await send(["key", "rotate", "spare", "--keep", "3600"])).json.old_secret_until_ms > Date.now());

  await cluster.command("kill", "1");
  await cluster.command("start", "1");
  await until(() => cluster.ctl(1, "key", "list").keys.find((key) => key.id === "spare").old_secret_until_ms);
});

test("every command survives names and ids that do not exist", async () => {
  const { commands } = (await send(["command", "list"])).json;
  assert.ok(commands.includes("queue pause NAME [--vhost HOST]"));
  for (const usage of commands.filter((line) => !/^(queue|topic|key) create /.test(line)))
    for (const value of ["no-such-name", "0190b6f0-0000-7000-8000-000000000000", "99999"])
      for (const argv of argumentLists(usage, value)) await send(argv);
  assert.equal((await send(["subscription", "pause", "no-such-name"])).exit, 4);
});

test("a node exits cleanly while a command from the admin port is hashing passwords", async (t) => {
  const { id, secret } = cluster.ctl(1, "key", "create", "creator", "--allow", "*:admin");
  await cluster.command("stop", "1");
  // With one worker thread the commands finish one after the other, so some of them outlast the node's shutdown.
  const env = { ...process.env, UV_THREADPOOL_SIZE: "1" };
  const node = spawn(program("server", "holdfastd"), ["--config", join(cluster.dir, "node1/holdfast.conf")], {
    env,
    stdio: "ignore",
  });
  const exited = once(node, "exit");
  t.after(() => node.kill("SIGKILL"));
  const api = new Api(cluster, 1, { id, secret });
  await until(() => api.ok("topic/list"));
  await Promise.any([0, 1, 2].map((i) => api.ok("topic/create", { name: `late-${i}` })));
  node.kill("SIGTERM");
  assert.deepEqual(await exited, [0, null]);
});

test("a command that is pending when its node stops fails with the status of a failover", async (t) => {
  const three = await Cluster.up({ set: { "drain-secs": 0 } });
  t.after(() => three.down());
  await three.leadBy(1);
  for (const id of ["3", "1"]) await three.command("pause", id);
  const socket = net.connect(three.info.nodes[1].socket);
  const reply = socket.toArray();
  await new Promise((done) => socket.write(`${JSON.stringify({ argv: ["queue", "create", "pending"] })}\n`, done));
  three.ctl(2, "cluster", "status"); // After this reply, the node has also read the earlier request.
  await three.command("stop", "2");
  for (const id of ["3", "1"]) await three.command("resume", id);
  const { exit, text } = JSON.parse(Buffer.concat(await reply));
  assert.equal(exit, 3, text);
});
