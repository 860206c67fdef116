// Tests a node whose memory limit is too low for the resident messages. It must report how much memory it needs, exit
// without an abort, and start with that amount. Also tests that a backup needs little memory.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import { Cluster, printed, program, root, until } from "../lib/harness.mjs";

const LOW_KIB = 64 << 10;
const BODY_BYTES = 60000;
const COUNT = 900;
const LIMITED = 'ulimit -s 1024 && ulimit -d "$0" && exec "$@"';
// At any time, the kernel may merge a sparse heap into huge pages, which adds 10 MiB. The option 41 is PR_SET_THP_DISABLE.
const WITHOUT_HUGE_PAGES =
  "import ctypes, os, sys; ctypes.CDLL(None).prctl(41, 1, 0, 0, 0); os.execv(sys.argv[1], sys.argv[1:])";

function publish(cluster, node) {
  printed(
    "bench",
    "--durability=1",
    "--yes",
    "--url",
    cluster.info.nodes[node - 1].url,
    "--ca",
    cluster.info.ca,
    "--login-file",
    join(cluster.dir, "logins.json"),
    "--publishers",
    "1",
    "--subscribers",
    "0",
    "--size",
    String(BODY_BYTES),
    "--window",
    "20",
    "--count",
    String(COUNT),
    "--seconds",
    "600",
  );
}

/** Runs a stopped node with too little memory until it exits, and then starts it with the memory that it asked for. */
function startTwice(cluster, id, stage) {
  const server = [program("server", "holdfastd"), "--config", join(cluster.dir, `node${id}`, "holdfast.conf")];
  const low = spawnSync("sh", ["-c", LIMITED, String(LOW_KIB), ...server], { encoding: "utf8", timeout: 60000 });
  assert.equal(low.status, 1, low.stderr);
  const line = low.stderr.trim().split("\n").at(-1);
  assert.match(
    line,
    new RegExp(
      `event=memory.insufficient stage=${stage} needed_bytes=\\d+ limit_bytes=${LOW_KIB << 10} limited_by=data `,
    ),
  );
  const neededMiB = Number(/raise the data limit \(.*\) to about (\d+) MiB/.exec(line)[1]);
  assert.ok(neededMiB < (16 * COUNT * BODY_BYTES) / 2 ** 20, line);
  execFileSync(
    "sh",
    [
      "-c",
      LIMITED,
      String(neededMiB << 10),
      join(root, "deploy", "local-cluster"),
      "start",
      String(id),
      "--dir",
      cluster.dir,
    ],
    { timeout: 60000 },
  );
}

test("a node without the memory to replay its log says how much it needs", async (t) => {
  const cluster = await Cluster.up({ nodes: 1, set: { "resident-bytes": 0, "snapshot-min-bytes": 1 << 30 } });
  t.after(() => cluster.down());
  publish(cluster, 1);
  cluster.run("kill", "1");
  startTwice(cluster, 1, "replay");
  assert.equal(cluster.ctl(1, "queue", "show", "demo").messages, COUNT);
});

test("a node without a backlog on disk releases the memory in which it has read its log", async (t) => {
  const cluster = await Cluster.up({ nodes: 1, set: { "resident-bytes": 0, "snapshot-min-bytes": 1 << 30 } });
  t.after(() => cluster.down());
  const heapKiB = () => {
    const pid = Number(readFileSync(join(cluster.dir, "node1", "pid"), "utf8"));
    return Number(/RssAnon:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
  };
  const before = heapKiB();
  publish(cluster, 1);
  cluster.ctl(1, "msg", "purge", "--queue", "demo", "--yes");
  cluster.ctl(1, "trash", "delete", "--all", "--yes");
  cluster.run("kill", "1");
  const start = [join(root, "deploy", "local-cluster"), "start", "1", "--dir", cluster.dir];
  execFileSync("python3", ["-c", WITHOUT_HUGE_PAGES, ...start], { timeout: 60000 });
  await cluster.waitLeader();
  await until(() => heapKiB() < before + 8192);
});

test("a backup needs less memory than one segment", async (t) => {
  const SEGMENT_KIB = 16 << 10;
  const cluster = await Cluster.up({ nodes: 1, set: { "resident-bytes": 1000000 } });
  t.after(() => cluster.down());
  publish(cluster, 1);
  await until(() => cluster.ctl(1, "queue", "show", "demo").resident_bytes < 2000000);
  // The first backup takes a snapshot. A restart then discards the free memory that the backup could reuse unnoticed.
  cluster.ctl(1, "backup", join(cluster.dir, "first"), "--yes");
  cluster.run("stop", "1");
  cluster.run("start", "1");
  await cluster.waitLeader();
  const pid = Number(readFileSync(join(cluster.dir, "node1", "pid"), "utf8"));
  const peakKiB = () => Number(/VmHWM:\s*(\d+)/.exec(readFileSync(`/proc/${pid}/status`, "utf8"))[1]);
  writeFileSync(`/proc/${pid}/clear_refs`, "5"); // Resets the peak.
  const before = peakKiB();
  cluster.ctl(1, "backup", join(cluster.dir, "second"), "--yes");
  const growth = peakKiB() - before;
  t.diagnostic(`the backup took ${growth} KiB`);
  assert.ok(growth < (SEGMENT_KIB * 3) / 4, `${growth} KiB`);
});

async function snapshotCases(t) {
  const cluster = await Cluster.up({ nodes: 3, set: { "resident-bytes": 0, "snapshot-min-bytes": 1 << 20 } });
  t.after(() => cluster.down());
  const { last_index } = cluster.ctl(3, "cluster", "status");
  cluster.run("stop", "3");
  publish(cluster, 2);
  // More traffic makes the leader take a snapshot and trim the entries that node 3 needs.
  const admin = await cluster.admin({ node: 1 });
  t.after(() => admin.drop());
  await until(async () => {
    for (let i = 0; i < 100; i++)
      await admin.ask({ cmd: "delmsg", id: (await admin.ask({ cmd: "addmsg", body: "x".repeat(BODY_BYTES) })).id });
    return cluster.ctl(2, "cluster", "status").first_index > last_index + 10;
  }, 120000);
  startTwice(cluster, 3, "install");
  const isCaughtUp = () => cluster.ctl(3, "cluster", "digest").digest === cluster.ctl(2, "cluster", "digest").digest;
  await until(isCaughtUp);
  cluster.run("stop", "3");
  startTwice(cluster, 3, "snapshot");
  await until(isCaughtUp);
}
// tests/drills/low-memory sets this variable.
if (process.env.LOW_MEMORY_SNAPSHOTS)
  test("a node without the memory to install or load a snapshot says how much it needs", snapshotCases);
