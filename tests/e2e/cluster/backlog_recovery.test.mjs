// Tests that a backlog on disk survives snapshot installations, the loss of a disk, the replacement of a member, and a
// backup with a restore. Also tests the offline commands on backlog files.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, truncateSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, program, until } from "../lib/harness.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";

const ALL = [1, 2, 3];
const t = new Topics();
// The ids of the messages in the queue "jobs", for each of three priorities. Each priority has its own segments.
const idsByPriority = [[], [], []];
const ids = () => idsByPriority.flat();
const path = (...names) => join(t.cluster.dir, ...names);
const config = (id) => path(`node${id}`, "holdfast.conf");
const backlogDir = (id) => path(`node${id}`, "data", "backlog");
const files = (id) => (existsSync(backlogDir(id)) ? readdirSync(backlogDir(id)).sort() : []);
const logOf = (id) => readFileSync(path(`node${id}`, "log"), "utf8");
const node = (command, id) => t.cluster.command(command, String(id));
const offline = (...args) => holdfastctl([...args, "--json"]);

async function publishJobs() {
  for (const [i, list] of idsByPriority.entries())
    list.push(...(await t.publish("jobs", Array(10).fill({ body: "x".repeat(40000), priority: i + 1 }))));
}

/** Writes more entries and bytes than the leader retains for a stopped node, and forces a snapshot. */
async function outrunTheLog() {
  const client = await t.client("noise", "publisher");
  for (let i = 0; i < 290; i++) await client.ask({ body: "x".repeat(60000), durability: 1 });
  await client.drop();
  await t.json("backup --queue demo --yes", path("for-a-snapshot"));
}

async function followLeader(not) {
  t.node = (await t.cluster.waitLeader(not)) - 1;
  await until(() => t.show("jobs"));
  return t.node + 1;
}

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
    t.node = (await t.cluster.waitLeader()) - 1;
    await until(() => t.json("queue create jobs"));
    await t.json("topic create noise archive-max-bytes=0");
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test(
  "both followers install snapshots in turn, and the leader's disk is destroyed and replaced",
  { timeout: 120000 },
  async () => {
    const leader = t.node + 1;
    await publishJobs();
    for (const id of ALL.filter((other) => other !== leader)) {
      await node("kill", id);
      await publishJobs();
      await outrunTheLog();
      await node("start", id);
      await until(() => /snapshot\.held[^]*snapshot\.restored/.test(logOf(id)));
    }
    await node("kill", leader);
    rmSync(path(`node${leader}`, "data"), { recursive: true });
    const survivor = await followLeader(leader);

    const text = readFileSync(config(1), "utf8")
      .replace(/^(sqs|amqp|admin|metrics)-.*\n/gm, "")
      .replaceAll("/node1/", "/node4/");
    const conf = text
      .replace(/^node-id = 1$/m, "node-id = 4")
      .replace(/^((?:cluster|websocket)-listen = [\d.]+:)(\d+).*/gm, (_, key, port) => key + (Number(port) + 3));
    const address = conf.match(/^cluster-listen = (.*)$/m)[1];
    mkdirSync(path("node4"));
    writeFileSync(config(4), conf);
    await t.json(
      `cluster invite 4 ${address} --ca-cert`,
      path("cluster-ca.pem"),
      "--ca-key",
      path("cluster-ca.key"),
      "--out",
      path("invite"),
    );
    assert.equal((await offline("cluster", "join", "--config", config(4), "--invite", path("invite"))).code, 0);
    const fourth = spawn(program("server", "holdfastd"), ["--config", config(4)], { stdio: "ignore" });
    try {
      await t.json(`cluster replace ${leader} 4 ${address} --yes --timeout 60`);
      // The command must not finish before the new node has every segment.
      assert.ok(files(4).length >= 3, files(4).join());
      assert.deepEqual(files(4), files(survivor));
      for (const name of files(4))
        assert.ok(readFileSync(join(backlogDir(4), name)).equals(readFileSync(join(backlogDir(survivor), name))), name);
      // The command can be resumed after it has removed the old node.
      const again = await t.ctl(`cluster replace ${leader} 4 ${address} --yes --timeout 60`);
      assert.equal(again.code, 0, again.err);
      assert.match(again.err, /is not listed as a member\. Resuming/);
      await t.json("cluster remove 4 --yes --timeout 60");
    } finally {
      if (fourth.kill("SIGKILL")) await once(fourth, "exit");
    }
    await followLeader(4);
    for (const id of ALL) assert.doesNotMatch(logOf(id), /snapshot\.incomplete|backlog\.lost/);
  },
);

test(
  "a backup is aborted with the name of a corrupt segment, and works again after the repair",
  { timeout: 120000 },
  async () => {
    const name = files(t.node + 1).at(-1);
    const file = join(backlogDir(t.node + 1), name);
    const bytes = readFileSync(file);
    bytes[1000] ^= 1;
    writeFileSync(file, bytes, { flag: "r+" });
    const first = await t.ctl("backup --queue jobs", path("one"));
    // The scrub may have repaired the file first.
    if (first.code !== 0) assert.match(first.err, new RegExp(`aborted, because backlog/${name} is missing or corrupt`));
    const made = await until(() => t.json("backup --queue jobs --yes", path("one")));
    assert.deepEqual(
      made.queues.map((q) => [q.queue, q.messages]),
      [["jobs", ids().length]],
    );
    truncateSync(path("one"), made.size_bytes - made.backlog_bytes - 28 * made.backlog_segments - 16);
    const refused = await offline("backup", "verify", path("one"));
    assert.equal(refused.code, 1);
    assert.match(refused.err, /lacks \d+ backlog segments with \d+ messages? of queue 'jobs'/);
  },
);

test("no message was lost, and a backup stays complete while its queue is drained", { timeout: 120000 }, async () => {
  const id = t.node + 1;
  const socket = connect(path(`node${id}`, "control.sock"));
  socket.write(`${JSON.stringify({ argv: ["backup", "stream"] })}\n`);
  const chunks = [];
  // Read only the reply until the queue is empty. The node then waits with most segments unsent.
  const reply = await until(
    () => {
      chunks.push(socket.read(64) ?? Buffer.alloc(0));
      return Buffer.concat(chunks)
        .toString("latin1")
        .match(/^\{"exit":0.*"stream":(\d+)\}\n/m);
    },
    undefined,
    5,
  );
  assert.deepEqual(
    (await t.consume("jobs", ids().length)).map((m) => m.id),
    ids(),
  );
  await until(() => ALL.some((other) => other !== id && existsSync(backlogDir(other)) && files(other).length === 0));
  assert.ok(files(id).length > 0);
  for await (const chunk of socket) {
    chunks.push(chunk);
    if (Buffer.concat(chunks.slice(-2)).includes('"complete":true')) break;
  }
  const begin = reply.index + reply[0].length;
  writeFileSync(path("drained"), Buffer.concat(chunks).subarray(begin, begin + Number(reply[1])));
  await until(() => files(id).length === 0);
});

test(
  "a restore gives every node the segments, and the offline commands report damaged ones",
  { timeout: 120000 },
  async () => {
    for (const id of ALL) {
      await node("kill", id).catch(() => {}); // The destroyed node is not running.
      writeFileSync(
        config(id),
        readFileSync(config(id), "utf8").replace(/^cluster-token = .*/m, "cluster-token = restored"),
      );
      rmSync(path(`node${id}`, "data"), { recursive: true, force: true });
      const restored = await offline("restore", path("drained"), "--config", config(id));
      assert.equal(restored.code, 0, restored.err);
      assert.equal(files(id).length, JSON.parse(restored.out).backlog_segments);
    }
    assert.equal((await offline("data", "check", path("node1", "data"))).code, 0);
    const [missing, short] = files(1);
    rmSync(join(backlogDir(1), missing));
    truncateSync(join(backlogDir(1), short), 100);
    const check = await offline("data", "check", path("node1", "data"));
    const damaged = JSON.parse(check.out).files.filter((f) => !f.ok);
    assert.equal(check.code, 1);
    assert.deepEqual(
      damaged.map((f) => f.file),
      [`backlog/${missing}`, `backlog/${short}`],
    );
    assert.match(damaged[0].detail, /holds [1-9]\d* messages of queue 'jobs'/);
    const recover = await offline("cluster", "recover", "--config", config(1)); // Without --yes, nothing changes.
    assert.equal(JSON.parse(recover.out).missing_segments, 2);
    assert.ok(recover.err.includes(missing), recover.err);

    await Promise.all(ALL.map((id) => node("start", id)));
    await followLeader();
    assert.deepEqual(
      (await t.consume("jobs", ids().length)).map((m) => m.id),
      ids(),
    );
  },
);
