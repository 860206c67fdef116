// A new cluster uses the current format from its first log entry, and data in a pre-release format is refused.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, crc32c, printed, program, until } from "../lib/harness.mjs";

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3, set: { "election-timeout-ms": 1000 } });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const configOf = (id) => join(cluster.dir, `node${id}`, "holdfast.conf");
const dataOf = (id) => join(cluster.dir, `node${id}`, "data");
const run = (dir, name, ...args) =>
  spawnSync(program(dir, name), args, { encoding: "utf8", timeout: 60000, stdio: ["ignore", "pipe", "pipe"] });

/** Sets the version in a file's header to the pre-release value 1, and corrects the header's checksum. */
function markAsPreRelease(path, headerBytes) {
  const bytes = readFileSync(path);
  bytes.writeUInt32LE(1, 8);
  bytes.writeUInt32LE(crc32c(bytes.subarray(0, headerBytes - 4)), headerBytes - 4);
  writeFileSync(path, bytes);
}

test("a cluster whose first queue is created before its last node starts has every feature", async () => {
  cluster.run("down");
  for (const id of [1, 2, 3]) {
    rmSync(dataOf(id), { recursive: true });
    printed("data", "init", "--config", configOf(id));
  }
  await Promise.all([cluster.command("start", "1"), cluster.command("start", "2")]);
  cluster.info.logins = cluster.ctl(await cluster.waitLeader(), "queue", "create", "demo").logins;
  await cluster.command("start", "3");
  await until(() => cluster.ctl(3, "cluster", "status").recovering === false);

  const leader = await cluster.waitLeader();
  assert.equal(cluster.ctl(leader, "key", "create", "app", "--allow", "*:publish").id, "app");
  cluster.ctl(leader, "topic", "create", "news");

  const follower = leader === 1 ? 2 : 1;
  const subscriber = await until(() => cluster.subscriber(1, { node: follower - 1 }));
  await cluster.command("kill", String(leader));
  await cluster.waitLeader(leader);
  const publisher = await until(() => cluster.publisher({ node: follower - 1 }));
  assert.equal((await publisher.ask({ body: "after the failover" })).status, "Success.");
  assert.equal((await subscriber.message()).body, "after the failover");
  await Promise.all([subscriber.drop(), publisher.drop()]);
});

test("a pre-release backup is refused", async () => {
  const file = join(cluster.dir, "old.backup");
  cluster.ctl(await cluster.waitLeader(), "backup", file);
  cluster.run("down");
  markAsPreRelease(file, 512);
  rmSync(dataOf(3), { recursive: true });
  for (const args of [
    ["backup", "verify", file],
    ["restore", file, "--config", configOf(3)],
  ]) {
    const result = run("ctl", "holdfastctl", ...args);
    assert.equal(result.status, 1, result.stderr);
    assert.match(result.stderr, /written by a pre-release version of Holdfast, whose backups this version cannot read/);
  }
});

test("a pre-release data directory is refused and left unchanged", () => {
  cluster.run("down");
  const metas = ["meta-1", "meta-2"].map((name) => join(dataOf(1), name));
  for (const path of metas) markAsPreRelease(path, 128);
  const contents = () => [
    readdirSync(dataOf(1), { recursive: true }).sort(),
    ...metas.map((path) => readFileSync(path)),
  ];
  const original = contents();
  const config = ["--config", configOf(1)];
  for (const result of [
    run("server", "holdfastd", ...config),
    run("ctl", "holdfastctl", "data", "check", dataOf(1)),
    run("ctl", "holdfastctl", "data", "repair", dataOf(1), "--yes"),
    run("ctl", "holdfastctl", "cluster", "recover", "--yes", ...config),
  ]) {
    assert.ok(result.status > 0, result.stderr);
    assert.match(result.stderr, /meta-1: written by a pre-release version of Holdfast.*run the version that wrote it/);
    assert.deepEqual(contents(), original);
  }
});
