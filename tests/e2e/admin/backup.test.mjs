// Tests backup and restore. A backup from any node under load must contain every confirmed message, and a corrupt
// backup must be rejected. Three nodes restored from one file must form a cluster that accepts the old credentials.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import {
  chmodSync,
  closeSync,
  copyFileSync,
  existsSync,
  linkSync,
  openSync,
  readFileSync,
  readdirSync,
  renameSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import net from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { succeeds as ok } from "../lib/fixture.mjs";
import { Cluster, program, sleep, until } from "../lib/harness.mjs";

const ctl = (...args) => spawnSync(program("ctl", "holdfastctl"), args, { encoding: "utf8", timeout: 60000 });
/** Runs holdfastctl without blocking this process, so that the clients keep running. */
const ctlAsync = (...args) =>
  new Promise((done) => {
    const child = spawn(program("ctl", "holdfastctl"), args, { stdio: ["ignore", "pipe", "pipe"] });
    const result = { stdout: "", stderr: "" };
    child.stdout.on("data", (data) => {
      result.stdout += data;
    });
    child.stderr.on("data", (data) => {
      result.stderr += data;
    });
    child.on("close", (status) => done({ ...result, status }));
  });

let cluster, leader, follower;
const shared = {}; // Results that earlier tests store for later tests.
const nodeOf = (id) => cluster.info.nodes.find((n) => n.id === id);
const path = (name) => join(cluster.dir, name);
const config = (id) => path(`node${id}/holdfast.conf`);
const logOf = (id) => readFileSync(path(`node${id}/log`), "utf8");
const ids = () => cluster.info.nodes.map((n) => n.id);

before(
  async () => {
    cluster = await Cluster.up({ nodes: 3 });
    leader = await cluster.waitLeader();
    follower = ids().find((id) => id !== leader);
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const backup = (id, name, ...more) => ctl("--socket", nodeOf(id).socket, "backup", path(name), ...more);

function verify(name) {
  const result = ctl("--json", "backup", "verify", path(name));
  return { status: result.status, stderr: result.stderr, ...JSON.parse(result.stdout) };
}

/** Publishes until stop() is called, and collects the confirmed bodies in `confirmed`. */
function publishing() {
  const confirmed = new Set();
  let isRunning = true;
  const work = (async () => {
    const client = await cluster.publisher();
    for (let i = 0; isRunning; i++) {
      const body = `load-${i}-${"x".repeat(500)}`;
      ok(await client.ask({ body, durability: 1 + (i % 2) }));
      confirmed.add(body);
    }
    client.drop();
  })();
  return {
    confirmed,
    stop: async () => {
      isRunning = false;
      await work;
    },
  };
}

test(
  "a backup from a follower or the leader under load contains all previously confirmed messages",
  { timeout: 120000 },
  async () => {
    const admin = await cluster.admin();
    const publisher = await cluster.publisher();
    const subscriber = await cluster.subscriber(1);
    ok(await publisher.ask({ body: "dead one", durability: 2 }));
    const dead = await subscriber.message();
    ok(await subscriber.ask({ id: dead.id, ack: 0 }));
    await subscriber.ask({ logout: true });
    ok(await admin.ask({ cmd: "setcfg", "max-ws-msg-len": 200000 }));
    shared.dead = dead.id;
    admin.drop();
    publisher.drop();
    const schedule = "schedule create s --queue demo --every 1d --body x --attribute task=add";
    shared.schedule = cluster.ctl(leader, ...schedule.split(" "));
    shared.key = cluster.ctl(leader, ..."key create ended --allow demo:publish --expires now".split(" "));
    const load = publishing();
    for (const [name, id] of [
      ["of-follower", follower],
      ["of-leader", leader],
    ]) {
      await until(() => load.confirmed.size >= 200);
      const before = new Set(load.confirmed);
      const result = await ctlAsync("--json", "--socket", nodeOf(id).socket, "backup", path(name));
      assert.equal(result.status, 0, result.stderr);
      const summary = JSON.parse(result.stdout);
      assert.equal(summary.file, path(name));
      assert.equal(summary.node, id);
      assert.ok(summary.messages > before.size, `${summary.messages} messages, ${before.size} were confirmed`);
      await until(() => load.confirmed.size > before.size); // Publishing must continue after the backup.
      shared[name] = before;
    }
    await load.stop();
    const { age_ms, max_age_ms } = cluster.ctl(leader, "status").backup;
    assert.ok(age_ms < 120000 && max_age_ms === 0, "a manual backup counts, but no further ones are expected");
    for (const name of ["of-follower", "of-leader"]) {
      const found = verify(name);
      assert.equal(found.status, 0);
      assert.equal(found.dead_letter, 1);
      assert.equal(found.all_queues, true);
      assert.deepEqual(
        found.queues.map((q) => q.queue),
        ["demo"],
      );
      assert.equal(statSync(path(name)).mode & 0o777, 0o600);
    }
    assert.deepEqual(
      readdirSync(cluster.dir).filter((name) => name.includes(".part")),
      [],
    );
  },
);

test("an existing file is replaced only with --yes", () => {
  writeFileSync(path("precious"), "mine");
  const refused = backup(leader, "precious");
  assert.equal(refused.status, 5);
  assert.match(refused.stderr, /exists: --yes replaces it/);
  assert.equal(readFileSync(path("precious"), "utf8"), "mine");
  assert.equal(backup(leader, "precious", "--yes").status, 0);
  assert.equal(verify("precious").status, 0);
});

test("a backup does not inherit the mode or the links of a leftover partial file", () => {
  writeFileSync(path("shared"), "");
  chmodSync(path("shared"), 0o666);
  linkSync(path("shared"), path("private.partial"));
  assert.equal(backup(leader, "private").status, 0);
  assert.deepEqual([statSync(path("private")).mode & 0o777, statSync(path("shared")).size], [0o600, 0]);
});

test("a backup that runs out of disk space reports it and leaves no file", () => {
  const line = `ulimit -f 4; trap "" XFSZ; exec "$0" "$@"`;
  const full = spawnSync(
    "bash",
    ["-c", line, program("ctl", "holdfastctl"), "--socket", nodeOf(leader).socket, "backup", path("big")],
    { encoding: "utf8", timeout: 30000 },
  );
  assert.equal(full.status, 1);
  assert.match(full.stderr, /big\.partial: File too large/);
  assert.equal(existsSync(path("big")) || existsSync(path("big.partial")), false);
});

/** Writes a copy of node 1's configuration with a data directory that does not exist, and returns its path. */
function elsewhere() {
  writeFileSync(
    path("elsewhere.conf"),
    readFileSync(config(1), "utf8").replace(/^data-dir = .*/m, `data-dir = ${path("elsewhere")}`),
  );
  return path("elsewhere.conf");
}

test("verify and restore report a flipped byte or a truncation with its offset", () => {
  const size = statSync(path("of-leader")).size;
  const corruptions = {
    head: () => flip("spoiled", 100),
    middle: () => flip("spoiled", Math.floor(size / 2)),
    end: () => flip("spoiled", size - 10),
    cut: () => truncateSync(path("spoiled"), size - 1),
    half: () => truncateSync(path("spoiled"), Math.floor(size / 2)),
    longer: () => writeFileSync(path("spoiled"), "x", { flag: "a" }),
  };
  for (const [how, damage] of Object.entries(corruptions)) {
    copyFileSync(path("of-leader"), path("spoiled"));
    damage();
    const found = verify("spoiled");
    assert.equal(found.status, 1, how);
    assert.match(found.error, /spoiled: at offset \d+: /, how);
    const restored = ctl("restore", path("spoiled"), "--config", elsewhere());
    assert.equal(restored.status, 1, how);
    assert.match(restored.stderr, /at offset \d+: /, how);
  }
  assert.equal(verify("no-such-file").status, 4);
});

function flip(name, at) {
  const bytes = readFileSync(path(name));
  const fd = openSync(path(name), "r+");
  writeSync(fd, Buffer.from([bytes[at] ^ 0x10]), 0, 1, at);
  closeSync(fd);
}

test("a backup contains the secrets of access keys unless --no-secrets is given", () => {
  const { secret } = JSON.parse(
    ctl("--socket", nodeOf(leader).socket, "key", "create", "spare", "--allow", "*:publish", "--json").stdout,
  );
  const has = (name) => readFileSync(path(name)).includes(secret);
  assert.equal(backup(leader, "whole").status, 0);
  assert.equal(backup(leader, "bare", "--no-secrets").status, 0);
  assert.deepEqual([has("whole"), has("bare")], [true, false]);
  assert.ok(readFileSync(path("bare")).includes("spare"), "the key's id must be in the backup");
});

test("--queue backs up a single queue", () => {
  assert.equal(ctl("--socket", nodeOf(leader).socket, "queue", "create", "other").status, 0);
  assert.equal(backup(follower, "only-other", "--queue", "other").status, 0);
  const found = verify("only-other");
  assert.equal(found.all_queues, false);
  assert.deepEqual(
    found.queues.map((q) => [q.queue, q.messages]),
    [["other", 0]],
  );
  assert.equal(backup(follower, "only-demo", "--queue", "demo").status, 0);
  assert.deepEqual(
    verify("only-demo").queues.map((q) => q.queue),
    ["demo"],
  );
  const missing = backup(leader, "none", "--queue", "nobody");
  assert.equal(missing.status, 4);
  assert.match(missing.stderr, /there is no queue 'nobody'/);
  assert.equal(existsSync(path("none")), false);
  assert.equal(existsSync(path("none.partial")), false);
  assert.equal(backup(leader, "both").status, 0);
  assert.equal(verify("both").queues.length, 2);
});

/** Requests a backup stream and returns the paused socket after the first reply. */
async function ask(id) {
  const socket = net.connect(nodeOf(id).socket);
  const head = await new Promise((done, fail) => {
    let text = "";
    socket.on("error", fail);
    socket.on("data", function take(data) {
      text += data.toString("latin1");
      if (!/"stream":\d+/.test(text)) return;
      socket.pause();
      socket.off("data", take);
      done(text);
    });
    socket.write('{"argv":["backup","stream"]}\n');
  });
  return { socket, size: Number(/"stream":(\d+)/.exec(head)[1]) };
}

test("a backup client that disconnects or stalls does not affect other clients", { timeout: 120000 }, async () => {
  const publisher = await cluster.publisher();
  const body = "y".repeat(100000);
  for (let i = 0; i < 80; i++) ok(await publisher.ask({ body, durability: 1 }));
  for (let i = 0; i < 5; i++) (await ask(leader)).socket.destroy();
  const { socket, size } = await ask(leader);
  assert.ok(size > 8000000);
  const begin = Date.now();
  const closed = new Promise((done) => socket.once("close", done));
  assert.equal(backup(leader, "beside").status, 0); // The stalled client must not block another backup.
  for (let last = 0; logOf(leader).includes("control.stream_stuck") === false;) {
    assert.ok(Date.now() - begin < 60000, "the server did not close the stalled stream");
    const at = Date.now();
    ok(await publisher.ask({ body: "meanwhile", durability: 2 }));
    last = Math.max(last, Date.now() - at);
    assert.ok(last < 10000, `the leader did not serve for ${last} ms`);
    await sleep(500);
  }
  assert.ok(Date.now() - begin > 25000, "the server closed the stalled stream too early");
  socket.resume();
  await closed;
  publisher.drop();
  assert.equal(backup(leader, "afterwards").status, 0);
});

test("a restore over data is refused", () => {
  writeFileSync(
    path("other.conf"),
    readFileSync(config(1), "utf8").replace(/^cluster-token = .*/m, "cluster-token = the-restored-one"),
  );
  const full = ctl("restore", path("of-leader"), "--config", path("other.conf"));
  assert.equal(full.status, 5);
  assert.match(
    full.stderr,
    /node1\/data: not empty .*it already contains a node's data; nothing was changed; a restore requires a new/,
  );
});

test(
  "nodes restored from one backup form a complete cluster, and reject a node restored from another",
  { timeout: 180000 },
  async () => {
    cluster.run("down");
    for (const id of ids()) {
      writeFileSync(
        config(id),
        readFileSync(config(id), "utf8").replace(/^cluster-token = .*/m, "cluster-token = the-restored-one"),
      );
      renameSync(path(`node${id}/data`), path(`node${id}/before`));
    }
    const restore = (id, name) => {
      const result = ctl("--json", "restore", path(name), "--config", config(id));
      assert.equal(result.status, 0, result.stderr);
      return JSON.parse(result.stdout).origin;
    };
    assert.equal(restore(1, "of-follower"), restore(2, "of-follower"));
    assert.notEqual(restore(3, "of-leader"), undefined);
    assert.equal(ctl("data", "check", path("node1/data")).status, 0);
    const third = cluster.command("start", "3").catch(() => {}); // This command waits in vain, because node 3 cannot join.
    const others = Promise.all([1, 2].map((id) => cluster.command("start", String(id))));
    await until(() => /restored from another backup/.test(logOf(3)), 30000);
    await until(() => /node 3 has not answered/.test(logOf(1)));
    const problems = () => ctl("--socket", nodeOf(1).socket, "problems").stdout;
    await until(() => /^critical +the cluster.*\n.*\n.*node 3 has not answered.*\n.*setup restore/.test(problems()));
    assert.doesNotMatch(problems(), /An election|replace it/);
    await cluster.command("stop", "3");
    await third;
    rmSync(path("node3/data"), { recursive: true });
    restore(3, "of-follower");
    await Promise.all([others, cluster.command("start", "3")]);
    const admin = await until(() => cluster.admin(), 30000, 300); // The password from before the backup still works.
    const cfg = await admin.ask({ cmd: "getcfg" });
    assert.equal(cfg["max-ws-msg-len"][1], 200000);
    assert.deepEqual(cluster.ctl(1, "schedule", "show", "s"), shared.schedule);
    // This backup was the cluster's first, so its state has no record of one.
    assert.ok(cluster.ctl(1, "status").backup.age_ms < 600000);
    const { created_ms, expires_ms } = cluster.ctl(1, "key", "show", "ended");
    assert.deepEqual([created_ms, expires_ms], [shared.key.created_ms, shared.key.expires_ms]);
    assert.match((await admin.ask({ cmd: "getdlqmsgs", after: "", count: 10 })).csv, new RegExp(`^${shared.dead},`));
    const bodies = new Set();
    const subscriber = await until(() => cluster.subscriber(200, { node: 2 }));
    for (const wanted = shared["of-follower"]; ;) {
      const message = await subscriber.message();
      bodies.add(message.body);
      ok(await subscriber.ask({ id: message.id, ack: 1 }));
      if ([...wanted].every((body) => bodies.has(body))) break;
    }
    subscriber.drop();
    admin.drop();
    const digests = await until(
      () => {
        const all = ids().map((id) =>
          JSON.parse(ctl("--json", "--socket", nodeOf(id).socket, "cluster", "digest").stdout),
        );
        return all.every((d) => d.applied_index === all[0].applied_index) && all;
      },
      20000,
      200,
    );
    assert.deepEqual(
      digests.map((d) => d.digest),
      digests.map(() => digests[0].digest),
    );
  },
);

test("a backup without a leader fails with exit code 3", { timeout: 60000 }, async () => {
  for (const id of [2, 3]) await cluster.command("kill", String(id));
  await until(
    () => {
      const result = backup(1, "lonely");
      assert.notEqual(result.status, 0);
      return result.status === 3;
    },
    40000,
    300,
  );
  assert.equal(existsSync(path("lonely")), false);
  assert.equal(existsSync(path("lonely.partial")), false);
});
