// Flips bits in the log, snapshots and metadata, and creates logs that conflict with the cluster's. A node in a cluster
// must recover from its peers. A single node must refuse to start or expose the remaining data. Corrupt files must be
// preserved.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import {
  closeSync,
  cpSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  openSync,
  readFileSync,
  readdirSync,
  readSync,
  rmSync,
  statSync,
  writeFileSync,
  writeSync,
} from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { Cluster, crc32c, program, until } from "../lib/harness.mjs";

const server = program("server", "holdfastd");
const ctl = (...args) => spawnSync(program("ctl", "holdfastctl"), args, { encoding: "utf8", timeout: 30000 });

const data = (cluster, id) => join(cluster.dir, `node${id}`, "data");
const nodeLog = (cluster, id) => readFileSync(join(cluster.dir, `node${id}`, "log"), "utf8");
const quarantines = (cluster, id) => readdirSync(data(cluster, id)).filter((name) => name.startsWith("quarantine-"));
const listed = (dir) =>
  readdirSync(dir)
    .map((name) => join(dir, name))
    .filter((path) => statSync(path).isFile());

function flip(file, at, mask = 0x10) {
  const fd = openSync(file, "r+");
  const byte = Buffer.alloc(1);
  assert.equal(readSync(fd, byte, 0, 1, at), 1);
  byte[0] ^= mask;
  writeSync(fd, byte, 0, 1, at);
  closeSync(fd);
}

const ask = (cluster, id, ...words) => {
  const socket = cluster.info.nodes.find((n) => n.id === id).socket;
  const result = ctl("--json", "--socket", socket, ...words);
  return result.status === 0 ? JSON.parse(result.stdout) : null;
};

/** Waits until all nodes have finished recovering and have applied the same entry. Returns their common digest. */
async function converged(cluster, ids = cluster.info.nodes.map((n) => n.id)) {
  return until(
    () => {
      const states = ids.map((id) => ask(cluster, id, "cluster", "status"));
      if (!states.every((s) => s && s.recovering === false && !s.rejoining && s.leader !== 0)) return false;
      const digests = ids.map((id) => ask(cluster, id, "cluster", "digest"));
      if (!digests.every((d) => d && d.applied_index === digests[0].applied_index)) return false;
      assert.deepEqual(
        digests.map((d) => d.digest),
        ids.map(() => digests[0].digest),
      );
      return digests[0];
    },
    60000,
    200,
  );
}

/** Publishes on any available node until stop() is called, and collects the confirmed bodies in `confirmed`. */
function publishing(cluster, name, size) {
  const confirmed = new Set();
  let isRunning = true;
  const work = (async () => {
    let client = null;
    for (let i = 0; isRunning; i++) {
      const body = `${name}-${i}-${"x".repeat(size)}`;
      try {
        client ??= await cluster.publisher({ node: i % 3 });
        const reply = await client.ask({ body, durability: 1 + (i % 2) }, 8000);
        if (reply.status === "Success.") confirmed.add(body.split("x")[0]);
      } catch {
        client?.drop();
        client = null;
      }
    }
    client?.drop();
  })();
  return {
    confirmed,
    stop: async () => {
      isRunning = false;
      await work;
    },
  };
}

/** Consumes all messages and returns their bodies without the padding. */
async function drain(cluster) {
  const bodies = new Set();
  const subscriber = await until(() => cluster.subscriber(200, { node: 0 }), 30000, 300);
  const admin = await until(() => cluster.admin({ node: 0 }), 30000, 300);
  await until(async () => {
    for (;;) {
      let message;
      try {
        message = await subscriber.message(500);
      } catch {
        break;
      }
      bodies.add(message.body.split("x")[0]);
      await subscriber.ask({ id: message.id, ack: 1 });
    }
    return (await admin.ask({ cmd: "getlivestats" })).csv.startsWith("0,");
  }, 90000);
  await subscriber.ask({ logout: true });
  admin.drop();
  return bodies;
}

describe("three nodes", () => {
  let cluster;
  before(
    async () => {
      cluster = await Cluster.up({ nodes: 3, set: { "snapshot-min-bytes": 200000 } });
    },
    { timeout: 120000 },
  );
  after(() => cluster?.down());

  /** For each kind of file, a function that returns a file of a stopped node and an offset that holds data. */
  const targets = {
    log: (dir) => {
      const file = listed(join(dir, "log")).find((path) => readFileSync(path).lastIndexOf("xxxxxxxx") > 0);
      return { file, at: readFileSync(file).lastIndexOf("xxxxxxxx") };
    },
    snapshot: (dir) => {
      const file = listed(join(dir, "snapshots")).findLast((path) => path.endsWith(".snap"));
      return { file, at: Math.floor(statSync(file).size / 2) };
    },
    head: (dir) => ({ file: listed(join(dir, "log")).at(-2), at: 20 }),
  };

  for (const kind of Object.keys(targets)) {
    test(`corruption in the ${kind === "head" ? "header of a segment" : kind} is repaired from the peers without loss`, async () => {
      const load = publishing(cluster, kind, 3000);
      await until(() => load.confirmed.size > 150, 60000);
      const id = kind === "log" ? await cluster.waitLeader() : 1 + (Object.keys(targets).indexOf(kind) % 3);
      await until(() => ask(cluster, id, "cluster", "status")?.snapshot_index > 0, 60000);
      await cluster.command("stop", String(id));
      const { file, at } = targets[kind](data(cluster, id));
      flip(file, at);
      const damaged = readFileSync(file);
      const kept = quarantines(cluster, id);
      await cluster.command("start", String(id));
      await load.stop();
      const digest = await converged(cluster);
      assert.ok(digest.applied_index > 150);
      const made = quarantines(cluster, id).filter((name) => !kept.includes(name));
      assert.equal(made.length, 1);
      const where = join(data(cluster, id), made[0]);
      assert.ok(
        readFileSync(file.replace(data(cluster, id), where)).equals(damaged),
        "the damaged file is kept as it was",
      );
      assert.match(readFileSync(join(where, "reason"), "utf8"), /reason: .* at \d+: /);
      const lines = nodeLog(cluster, id)
        .split("\n")
        .filter((line) => line.includes(`quarantine_dir=${made[0]}`));
      assert.equal(lines.length, 1);
      assert.match(lines[0], /level=error .*event=disk\.damaged file=\S+ offset=\d+ detail=.* consequence="rejoining/);
      const got = await drain(cluster);
      assert.deepEqual(
        [...load.confirmed].filter((body) => !got.has(body)),
        [],
      );
    });
  }

  for (const name of ["meta-1", "meta-2", "boot"]) {
    test(`a corrupt ${name} is harmless`, async () => {
      const id = 2;
      await converged(cluster);
      await cluster.command("stop", String(id));
      flip(join(data(cluster, id), name), 50);
      const kept = quarantines(cluster, id);
      await cluster.command("start", String(id));
      await converged(cluster);
      assert.deepEqual(quarantines(cluster, id), kept);
      await cluster.command("stop", String(id));
      const result = ctl("data", "check", data(cluster, id));
      assert.equal(result.status, 0, result.stdout);
      await cluster.command("start", String(id));
    });
  }

  for (const [kind, place] of Object.entries({
    "whose machine crashed": (dir) => ({ file: join(dir, "boot"), at: 50 }),
    "that lost its log": targets.log,
  })) {
    test(`a follower ${kind} rejoins without disturbing the clients of other nodes`, async () => {
      await converged(cluster);
      const leader = await cluster.waitLeader();
      const { term } = ask(cluster, leader, "cluster", "status");
      const [id, other] = [1, 2, 3].filter((n) => n !== leader);
      const clients = await Promise.all([leader, other].map((n) => cluster.publisher({ node: n - 1 })));
      const publish = async () => {
        for (const client of clients)
          assert.equal((await client.ask({ body: "x".repeat(2000), durability: 1 })).status, "Success.");
      };
      for (let i = 0; i < 20; i++) await publish();
      await cluster.command("kill", String(id));
      const { file, at } = place(data(cluster, id));
      flip(file, at);
      await publish();
      await cluster.command("start", String(id));
      await until(async () => {
        await publish();
        const status = ask(cluster, id, "cluster", "status");
        return status?.recovering === false && status.leader === leader;
      }, 60000);
      await publish();
      assert.equal(ask(cluster, leader, "cluster", "status").term, term);
      for (const client of clients) client.drop();
    });
  }

  test("a node with two corrupt metadata copies refuses to start and changes nothing", async () => {
    const id = 3;
    await converged(cluster);
    await cluster.command("stop", String(id));
    const names = readdirSync(data(cluster, id));
    for (const name of ["meta-1", "meta-2"]) flip(join(data(cluster, id), name), 50);
    const result = spawnSync(server, ["--config", join(cluster.dir, `node${id}`, "holdfast.conf")], {
      encoding: "utf8",
      timeout: 15000,
    });
    assert.equal(result.status, 1);
    assert.match(result.stderr, /meta-1 .*meta-2: both copies are damaged/);
    assert.match(result.stderr, /term and vote are lost and cannot be reconstructed/);
    assert.match(result.stderr, /holdfastctl data check /);
    assert.deepEqual(readdirSync(data(cluster, id)), names);
    const repair = ctl(
      "data",
      "repair",
      data(cluster, id),
      "--yes",
      "--config",
      join(cluster.dir, `node${id}`, "holdfast.conf"),
    );
    assert.equal(repair.status, 1);
    assert.match(repair.stderr, /not the only voter/);
    for (const name of ["meta-1", "meta-2"]) flip(join(data(cluster, id), name), 50);
    await cluster.command("start", String(id));
    await converged(cluster);
  });
});

describe("a log that contradicts the cluster's", () => {
  let cluster;
  const saved = mkdtempSync(join(tmpdir(), "holdfast-e2e-saved-"));
  before(
    async () => {
      cluster = await Cluster.up({ nodes: 3, set: { "snapshot-min-bytes": 4096 } });
    },
    { timeout: 120000 },
  );
  after(() => {
    cluster?.down();
    rmSync(saved, { recursive: true, force: true });
  });

  test("is quarantined with its committed entries, and the node rejoins", async () => {
    const start = (...ids) => Promise.all(ids.map((id) => cluster.command("start", String(id))));
    await converged(cluster);
    cluster.run("down");
    for (const id of [1, 2]) cpSync(data(cluster, id), join(saved, String(id)), { recursive: true });
    await start(1, 2, 3);
    const before = await converged(cluster);
    let publisher = await until(() => cluster.publisher());
    for (let i = 0; i < 60; i++) await publisher.ask({ body: `old ${i} ${"y".repeat(1000)}`, durability: 2 });
    publisher.drop();
    await until(() => ask(cluster, 3, "cluster", "status")?.snapshot_index > before.applied_index + 10, 30000);
    cluster.run("down");
    // Read the highest term from the logs, because stopping the nodes transfers leadership and raises the term. The
    // restored nodes must exceed that term, or node 3 could win an election with its longer log.
    const term = Math.max(
      ...[1, 2, 3].flatMap((id) => [...nodeLog(cluster, id).matchAll(/ term=(\d+)/g)].map((match) => Number(match[1]))),
    );
    // Restore two of the three nodes from an old copy, so that the majority loses committed entries.
    for (const id of [1, 2]) {
      rmSync(data(cluster, id), { recursive: true });
      cpSync(join(saved, String(id)), data(cluster, id), { recursive: true });
    }
    await start(1, 2);
    await until(
      async () => {
        const status = ask(cluster, cluster.leader() || 1, "cluster", "status");
        if (status && status.term > term) return true;
        if (status?.role === "leader") ask(cluster, status.node, "cluster", "step-down");
        return false;
      },
      60000,
      300,
    );
    publisher = await until(() => cluster.publisher());
    for (let i = 0; i < 5; i++) await publisher.ask({ body: `new ${i}`, durability: 2 });
    publisher.drop();
    await start(3);
    const pid = readFileSync(join(cluster.dir, "node3", "pid"), "utf8").trim();
    await converged(cluster);
    assert.ok(existsSync(`/proc/${pid}`), "the node must recover without a restart");
    assert.equal(quarantines(cluster, 3).length, 1);
    const lines = nodeLog(cluster, 3)
      .split("\n")
      .filter((line) => line.includes("event=raft.conflict"));
    assert.equal(lines.length, 1);
    assert.match(
      lines[0],
      new RegExp(`level=error .* quarantine_dir=${quarantines(cluster, 3)[0]} consequence="rejoining`),
    );
    const got = await drain(cluster);
    assert.deepEqual(
      [...got].sort(),
      [0, 1, 2, 3, 4].map((i) => `new ${i}`),
    );
    assert.ok(listed(join(data(cluster, 3), quarantines(cluster, 3)[0], "snapshots")).length > 0);
  });
});

describe("a node whose applied hash differs although no file is corrupt", () => {
  let cluster;
  before(
    async () => {
      cluster = await Cluster.up({ nodes: 3, set: { "snapshot-min-bytes": 4096 } });
    },
    { timeout: 120000 },
  );
  after(() => cluster?.down());

  /** Changes the applied hash in the node's newest snapshot, and corrects the checksum. */
  function diverge(id) {
    const file = listed(join(data(cluster, id), "snapshots"))
      .filter((path) => path.endsWith(".snap"))
      .sort()
      .at(-1);
    const head = readFileSync(file).subarray(0, 4096);
    head[48] ^= 1;
    head.writeUInt32LE(crc32c(head.subarray(0, 4092)), 4092);
    const fd = openSync(file, "r+");
    writeSync(fd, head, 0, head.length, 0);
    closeSync(fd);
  }

  async function prepare() {
    const { applied_index: applied } = await converged(cluster);
    const publisher = await until(() => cluster.publisher());
    for (let i = 0; i < 30; i++) await publisher.ask({ body: `kept ${i} ${"y".repeat(1000)}`, durability: 2 });
    publisher.drop();
    await until(
      () => [1, 2, 3].every((id) => ask(cluster, id, "cluster", "status")?.snapshot_index > applied + 10),
      30000,
    );
    await converged(cluster);
  }

  async function assertRepaired(id, others) {
    await until(() => quarantines(cluster, id).length === 1, 30000);
    await converged(cluster);
    await until(
      () => {
        const states = [1, 2, 3].map((n) => ask(cluster, n, "cluster", "status"));
        return states.every(
          (s) => s.applied_index === states[0].applied_index && s.applied_hash === states[0].applied_hash,
        );
      },
      30000,
      100,
    );
    assert.match(
      nodeLog(cluster, id),
      /level=error .*event=state\.hash_mismatch peer=\d index=\d+ applied_hash=[0-9a-f]{16} peer_applied_hash=[0-9a-f]{16} consequence="/,
    );
    const lines = nodeLog(cluster, id)
      .split("\n")
      .filter((line) => line.includes("event=raft.conflict"));
    assert.equal(lines.length, 1);
    assert.match(
      lines[0],
      new RegExp(
        `level=error .*a majority has applied different entries.* quarantine_dir=${quarantines(cluster, id)[0]} consequence="rejoining`,
      ),
    );
    for (const other of others) assert.deepEqual(quarantines(cluster, other), []);
  }

  test("a follower quarantines its data and recovers from its peers", async () => {
    await prepare();
    const leader = await cluster.waitLeader();
    const [id, other] = [1, 2, 3].filter((n) => n !== leader);
    cluster.run("stop", String(id));
    diverge(id);
    await cluster.command("start", String(id));
    await assertRepaired(id, [leader, other]);
  });

  test("a leader quarantines its data and recovers from its peers", async () => {
    await converged(cluster);
    const id = [1, 2, 3].find((n) => quarantines(cluster, n).length === 0);
    const others = [1, 2, 3].filter((n) => n !== id);
    cluster.run("down");
    diverge(id);
    await Promise.all([1, 2, 3].map((n) => cluster.command("start", String(n))));
    await until(
      async () => {
        // Make the node the leader, unless the mismatch is detected first.
        if (quarantines(cluster, id).length > 0) return true;
        const status = ask(cluster, cluster.leader() || 1, "cluster", "status");
        if (status?.role === "leader" && status.node !== id)
          ask(cluster, status.node, "cluster", "step-down", "--to", String(id));
        return false;
      },
      60000,
      100,
    );
    await assertRepaired(
      id,
      others.filter((n) => quarantines(cluster, n).length === 0),
    );
  });
});

describe("a single node", () => {
  let cluster;
  before(
    async () => {
      cluster = await Cluster.up({ nodes: 1 });
    },
    { timeout: 60000 },
  );
  after(() => cluster?.down());

  const conf = () => join(cluster.dir, "node1", "holdfast.conf");
  const find = (text) => {
    const file = listed(join(data(cluster, 1), "log")).find((path) => readFileSync(path).includes(text));
    return { file, at: readFileSync(file).indexOf(text) };
  };

  test("dead-letters a message with a corrupt body and marks it as damaged", async () => {
    const publisher = await cluster.publisher();
    const ids = [];
    for (let i = 0; i < 10; i++)
      ids.push((await publisher.ask({ body: `body ${i}, in full`, durability: 1 + (i % 2) })).id);
    const taker = await cluster.subscriber(1);
    const first = await taker.message();
    await taker.ask({ id: first.id, ack: 1 });
    await taker.ask({ logout: true });
    publisher.drop();
    cluster.run("stop", "1");
    for (const text of ["body 0, in full", "body 3, in full"]) {
      // The first of these messages was acknowledged.
      const { file, at } = find(text);
      flip(file, at, 0x20);
    }
    const check = ctl("data", "check", data(cluster, 1));
    assert.equal(check.status, 1, check.stdout);
    assert.match(check.stdout, /\.seg +DAMAGED .*; at \d+: damaged body of a message/);
    assert.match(check.stdout, /2 entries contain messages with damaged bodies: the node can start/);
    const repair = ctl("data", "repair", data(cluster, 1), "--yes");
    assert.equal(repair.status, 0, repair.stderr);
    assert.match(repair.stderr, /nothing to repair/);
    await cluster.command("start", "1");
    const admin = await until(() => cluster.admin());
    const reply = await admin.ask({ cmd: "getdlqmsg", id: ids[3] });
    assert.deepEqual(reply.msg, { id: ids[3], damaged: true, file: Buffer.from("Body 3, in full").toString("base64") });
    assert.equal((await admin.ask({ cmd: "getdlqmsg", id: ids[0] })).code, 301);
    const dry = ctl("dlq", "redrive", ids[3], "--dry-run", "--queue", "demo", "--socket", cluster.info.nodes[0].socket);
    assert.match(dry.stderr, /its body is corrupt/);
    const subscriber = await cluster.subscriber(20);
    const got = [];
    for (let i = 0; i < 8; i++) got.push((await subscriber.message()).body);
    assert.deepEqual(
      got.sort(),
      [1, 2, 4, 5, 6, 7, 8, 9].map((i) => `body ${i}, in full`),
    );
    await assert.rejects(subscriber.message(300));
    subscriber.drop();
    assert.equal((await admin.ask({ cmd: "deldlqmsg", id: ids[3] })).status, "Success.");
    admin.drop();
    cluster.run("stop", "1");
    await cluster.command("start", "1"); // The state survives another restart.
    const again = await until(() => cluster.admin());
    assert.match((await again.ask({ cmd: "getlivestats" })).csv, /^8,/);
    again.drop();
  });

  test("refuses to start on other corruption and names the repair command, which reports the lost entries", async () => {
    const publisher = await cluster.publisher();
    for (let i = 0; i < 10; i++) await publisher.ask({ body: `later ${i}`, durability: 2 });
    publisher.drop();
    cluster.run("stop", "1");
    const { file, at } = find("later 4");
    flip(file, at - 2); // This is the checksum of the record's header.
    const damaged = readFileSync(file);
    const names = readdirSync(data(cluster, 1));
    const refused = spawnSync(server, ["--config", conf()], { encoding: "utf8", timeout: 15000 });
    assert.equal(refused.status, 1);
    const dir = data(cluster, 1);
    assert.match(refused.stderr, /event=disk\.damaged file=log\/[0-9a-f]{16}\.seg offset=\d+ /);
    assert.ok(
      refused.stderr.includes(
        `run: holdfastctl data check ${dir}, then: holdfastctl data repair ${dir} --config ${conf()}`,
      ),
      refused.stderr,
    );
    assert.deepEqual(readdirSync(dir), names);
    assert.ok(readFileSync(file).equals(damaged));
    const check = ctl("data", "check", dir, "--json");
    assert.equal(check.status, 1);
    const found = JSON.parse(check.stdout);
    assert.equal(found.starts, false);
    const bad = found.files.filter((f) => !f.ok && join(dir, f.file) === file);
    assert.equal(bad.length, 1);
    assert.match(found.damage, new RegExp(`at ${bad[0].offset}: damaged record`));
    assert.equal(ctl("data", "repair", dir).status, 2);
    assert.ok(readFileSync(file).equals(damaged));
    const segment = "backlog/0000000001-00000000000000000001.seg";
    mkdirSync(join(dir, "backlog"), { recursive: true });
    writeFileSync(join(dir, segment), "paged out");
    const repair = ctl("data", "repair", dir, "--yes", "--json");
    assert.equal(readFileSync(join(dir, JSON.parse(repair.stdout).quarantine_dir, segment), "utf8"), "paged out");
    assert.equal(repair.status, 0, repair.stderr);
    const report = JSON.parse(repair.stdout);
    assert.match(repair.stderr, new RegExp(`Entries ${report.lost_first} to ${report.lost_last} will be LOST`));
    assert.ok(
      readFileSync(file.replace(dir, join(dir, report.quarantine_dir))).equals(damaged),
      "the original file must be in quarantine",
    );
    const repaired = JSON.parse(ctl("data", "check", dir, "--json").stdout);
    assert.equal(repaired.starts, true);
    assert.equal(repaired.last_index, report.lost_first - 1);
    assert.equal(repaired.damaged_bodies, 2); // The previous test corrupted these bodies.
    await cluster.command("start", "1");
    const got = await drain(cluster);
    for (let i = 0; i < 10; i++) assert.equal(got.has(`later ${i}`), i < 4);
    assert.ok(got.has("body 9, in full".split("x")[0]));
  });

  test("starts with one corrupt metadata copy, and data repair recreates both copies", async () => {
    const dir = data(cluster, 1);
    cluster.run("stop", "1");
    flip(join(dir, "meta-1"), 50);
    await cluster.command("start", "1");
    cluster.run("stop", "1");
    for (const name of ["meta-1", "meta-2"]) flip(join(dir, name), 50);
    const refused = spawnSync(server, ["--config", conf()], { encoding: "utf8", timeout: 15000 });
    assert.equal(refused.status, 1);
    assert.match(refused.stderr, /both copies are damaged/);
    assert.equal(ctl("data", "repair", dir, "--yes").status, 1); // Without --config, the node's identity is unknown.
    const repair = ctl("data", "repair", dir, "--yes", "--config", conf());
    assert.equal(repair.status, 0, repair.stderr);
    assert.match(repair.stderr, /recreated with term \d+ and no vote\.\nNo data will be lost\./);
    await cluster.command("start", "1");
    const publisher = await until(() => cluster.publisher());
    assert.equal((await publisher.ask({ body: "after all", durability: 2 })).status, "Success.");
    publisher.drop();
  });

  test("data check and data repair reject a directory that is in use or is not a data directory", () => {
    assert.equal(ctl("data", "check", data(cluster, 1)).status, 5);
    assert.equal(ctl("data", "repair", data(cluster, 1), "--yes").status, 5);
    assert.equal(ctl("data", "check", tmpdir()).status, 4);
    assert.equal(ctl("data", "check").status, 2);
  });
});
