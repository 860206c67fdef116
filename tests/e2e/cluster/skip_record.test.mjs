// A committed record that cannot be applied stops the nodes. `data check` names it, and `data skip-record` recovers the cluster.
// The tests run in order on one cluster. They create bad records by editing the logs of stopped nodes.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { copyFileSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, crc32c, program, until } from "../lib/harness.mjs";
import { poisonLog } from "../lib/poison.mjs";
import { EARLY, Topics, numbered } from "../lib/subscriptions.mjs";

const [QUEUE_CREATE, PUBLISH, ACCESS_SET] = [3, 7, 40]; // record types
const REFUSED = 7;
const ALL = [1, 2, 3];

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3 });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const path = (id, ...names) => join(cluster.dir, `node${id}`, ...names);
const ctl = (...args) => spawnSync(program("ctl", "holdfastctl"), args, { encoding: "utf8", timeout: 60000 });
const withJson = (result) => ({ ...result, json: JSON.parse(result.stdout) });
const check = (id) => withJson(ctl("data", "check", path(id, "data"), "--json"));
const skip = (id, index, ...more) =>
  withJson(
    ctl("data", "skip-record", "--config", path(id, "holdfast.conf"), "--index", String(index), "--json", ...more),
  );
const each = (command, ids) => Promise.all(ids.map((id) => cluster.command(command, String(id))));
const segments = (id, dir = "") =>
  readdirSync(path(id, "data", dir, "log"))
    .filter((name) => name.endsWith(".seg"))
    .sort();
const quarantines = (id) => readdirSync(path(id, "data")).filter((name) => name.startsWith("quarantine-"));
const summary = (records) => records.map((r) => [r.type, r.id ?? r.queue]);

const poison = (id, ...how) => poisonLog(path(id, "data"), ...how);

/** Gives an access key an expiry time for an old secret that it does not have. The decoder rejects that. */
const poisonKey = (id, name) =>
  poison(id, ACCESS_SET, name, (fields) => {
    fields[1 + name.length + 1 + fields[1 + name.length] + 1] = 1;
  });

/** Runs the nodes until one of them exits, kills the others, and returns that node's exit code and log. */
async function runUntilExit(ids) {
  const nodes = ids.map((id) => {
    const child = spawn(program("server", "holdfastd"), ["--config", path(id, "holdfast.conf")], {
      stdio: ["ignore", "ignore", "pipe"],
      timeout: 60000,
    });
    let log = "";
    child.stderr.on("data", (data) => {
      log += data;
    });
    return {
      child,
      exit: new Promise((done) =>
        child.on("close", (code) => done({ code, log: log + readFileSync(path(id, "log"), "utf8") })),
      ),
    };
  });
  const first = await Promise.race(nodes.map((node) => node.exit));
  for (const node of nodes) node.child.kill("SIGKILL");
  await Promise.all(nodes.map((node) => node.exit));
  return first;
}

/** Waits until the nodes have applied the same entries, with the same applied hash and the same state. */
const converged = (ids = ALL) =>
  until(
    () => {
      const views = ids.map((id) => {
        const status = cluster.ctl(id, "cluster", "status");
        assert.ok(
          status.ready && status.recovering === false && status.applied_index === status.last_index,
          JSON.stringify(status),
        );
        return [status.applied_index, status.applied_hash, cluster.ctl(id, "cluster", "digest").digest];
      });
      for (const view of views) assert.deepEqual(view, views[0]);
      return true;
    },
    60000,
    200,
  );

const keys = () => cluster.ctl(1, "key", "list").keys.map((key) => key.id);

test(
  "a record that does not decode is skipped with its dependents, also with a lagging and a forgotten node",
  { timeout: 240000 },
  async () => {
    await each("stop", [3]);
    await cluster.waitLeader();
    cluster.ctl(1, "key", "create", "poisoned", "--allow", "*:publish");
    await each("kill", [1, 2]); // A restart begins a new segment, so the dependent record is in another file.
    await each("start", [1, 2]);
    await converged([1, 2]);
    cluster.ctl(1, "key", "delete", "poisoned", "--yes");
    cluster.ctl(1, "key", "create", "later", "--allow", "*:publish");
    const confirmed = cluster.ctl(1, "pub", "confirmed later", "--queue", "demo");
    await converged([1, 2]);
    await each("kill", [1, 2]);
    const index = poisonKey(1, "poisoned");
    assert.equal(poisonKey(2, "poisoned"), index);
    const logLine = new RegExp(`event=raft.apply_failed index=${index} .*data skip-record.*SKIPPING A LOG RECORD`);

    const first = await runUntilExit([1, 2]);
    assert.equal(first.code, 1);
    assert.match(first.log, logLine);
    const found = check(1);
    const expected = [
      ["access-set", "poisoned"],
      ["access-delete", "poisoned"],
    ];
    assert.deepEqual([found.status, found.json.starts, found.json.failed_records[0].index], [1, false, index]);
    assert.deepEqual(summary(found.json.failed_records), expected);
    assert.match(
      ctl("data", "check", path(1, "data")).stdout,
      new RegExp(`entry ${index} .*access-set poisoned[^]*--index ${index}`),
    );

    assert.equal(skip(1, index).status, 2, "it needs confirmation");
    assert.equal(skip(1, index - 1, "--yes").status, REFUSED, "it skips only the entry that fails");
    assert.deepEqual(quarantines(1), []);
    const originals = new Map(segments(1).map((name) => [name, readFileSync(path(1, "data", "log", name))]));
    const done = skip(1, index, "--yes");
    assert.deepEqual([done.status, done.json.outcome, summary(done.json.skipped)], [0, "skipped", expected]);
    const saved = segments(1, done.json.quarantine_dir);
    assert.equal(saved.length, 2);
    for (const name of saved)
      assert.ok(readFileSync(path(1, "data", done.json.quarantine_dir, "log", name)).equals(originals.get(name)));

    // This is the state after a crash between the two segments. Running the command again finishes the work.
    const rewritten = readFileSync(path(1, "data", "log", saved[0]));
    copyFileSync(path(1, "data", done.json.quarantine_dir, "log", saved[0]), path(1, "data", "log", saved[0]));
    assert.deepEqual(summary(skip(1, index, "--yes").json.skipped), expected.slice(0, 1));
    assert.ok(readFileSync(path(1, "data", "log", saved[0])).equals(rewritten));
    assert.equal(skip(1, index, "--yes").json.outcome, "already_skipped");
    assert.equal(check(1).status, 0);
    assert.equal(skip(3, index, "--yes").json.outcome, "absent");

    await each("start", [1, 3]);
    await converged([1, 3]);
    assert.equal(skip(1, index, "--yes").status, 5, "it refuses a running node");
    const forgotten = await runUntilExit([2]);
    assert.equal(forgotten.code, 1);
    assert.match(forgotten.log, logLine);
    assert.deepEqual(summary(skip(2, index, "--yes").json.skipped), expected);
    await each("start", [2]);
    await converged();
    assert.ok(keys().includes("later"));
    assert.deepEqual(
      cluster.ctl(1, "msg", "list", "--queue", "demo").messages.map((m) => m.id),
      [confirmed.id],
    );
    assert.match(
      ctl("--json", "--socket", cluster.info.nodes[0].socket, "audit").stdout,
      /key\.create[^}]*poisoned/,
      "the audit record in the same entry is kept",
    );
    assert.deepEqual(
      [2, 3].map((id) => quarantines(id).length),
      [1, 0],
      "no node had to rejoin",
    );
  },
);

test(
  "a record that decodes but fails an assertion is skipped, and a node with it in its snapshot rejoins",
  { timeout: 240000 },
  async () => {
    cluster.ctl(1, "queue", "create", "demx");
    const { id } = cluster.ctl(1, "pub", "lost", "--queue", "demx");
    cluster.ctl(1, "queue", "create", "survivor");
    cluster.ctl(2, "backup", join(cluster.dir, "first-backup")); // Node 2 takes a snapshot for it.
    await converged();
    await each("kill", ALL);
    const [index] = [1, 3].map((node) =>
      poison(node, QUEUE_CREATE, "demx", (fields) => fields.write("demo", fields.indexOf("demx"))),
    );

    for (const node of [1, 3]) {
      const { skipped } = skip(node, index, "--yes").json;
      assert.deepEqual(summary(skipped).slice(0, 2), [
        ["queue-create", "demo"],
        ["publish", id],
      ]);
      assert.match(skipped[0].reason, /a queue with this name already exists/);
    }
    const refused = skip(2, index, "--yes");
    assert.equal(refused.status, REFUSED);
    assert.match(refused.stderr, /--rejoin/);
    assert.equal(skip(2, index, "--rejoin").status, 2);
    assert.equal(skip(2, index, "--rejoin", "--yes").json.outcome, "rejoining");
    assert.equal(skip(2, index, "--rejoin", "--yes").json.outcome, "absent");

    await each("start", ALL);
    await converged();
    assert.deepEqual(
      cluster.ctl(2, "queue", "list").queues.map((q) => q.queue),
      ["demo", "survivor"],
    );
  },
);

test(
  "an entry with a bad header is skipped entirely, and a forgotten node that applied it is outvoted",
  { timeout: 240000 },
  async () => {
    cluster.ctl(1, "key", "create", "backdated", "--allow", "*:publish");
    cluster.ctl(2, "backup", join(cluster.dir, "second-backup"));
    await converged();
    await each("kill", ALL);
    for (const node of [1, 3]) {
      const index = poison(node, ACCESS_SET, "backdated", (_, entry) => entry.writeBigUInt64LE(1n, 8));
      assert.deepEqual(
        skip(node, index, "--yes").json.skipped.map((r) => [r.type, r.record]),
        [["entry", 0]],
      );
    }
    const before = quarantines(2).length;
    await each("start", [1, 3]);
    await converged([1, 3]);
    await each("start", [2]);
    await converged();
    assert.equal(quarantines(2).length, before + 1);
    assert.ok(!keys().includes("backdated"));
  },
);

test(
  "a mistyped index names the entry that fails, and only a node without such an entry is offered --rejoin",
  { timeout: 240000 },
  async () => {
    // A node limits its quarantines per hour, and the earlier tests have used them up.
    for (const node of ALL) for (const name of quarantines(node)) rmSync(path(node, "data", name), { recursive: true });
    cluster.ctl(1, "backup", join(cluster.dir, "third-backup"));
    cluster.ctl(1, "key", "create", "mistyped", "--allow", "*:publish");
    cluster.ctl(2, "backup", join(cluster.dir, "fourth-backup"));
    await converged();
    await each("kill", ALL);
    const [index] = [1, 3].map((node) => poisonKey(node, "mistyped"));
    for (const more of [[], ["--rejoin"]]) {
      const refused = skip(1, 2, "--yes", ...more);
      assert.equal(refused.status, REFUSED);
      assert.match(refused.stderr, new RegExp(`first entry that fails on this node is ${index}, not 2`));
      assert.doesNotMatch(refused.stderr, /--rejoin/);
    }
    assert.deepEqual(quarantines(1), []);
    assert.match(skip(2, index, "--yes").stderr, /no record fails on this node[^]*Never use --rejoin on a majority/);

    // The checksum of the snapshot's first chunk is correct, but the state in it does not load.
    const snapshot = path(
      2,
      "data",
      "snapshots",
      readdirSync(path(2, "data", "snapshots"))
        .sort()
        .at(-1),
    );
    const file = readFileSync(snapshot);
    const chunk = file.subarray(4104, 4104 + file.readUInt32LE(4096));
    chunk[chunk.length - 1] ^= 1;
    file.writeUInt32LE(crc32c(Buffer.concat([Buffer.alloc(8), chunk])), 4100);
    writeFileSync(snapshot, file);
    assert.match(skip(2, index, "--yes").stderr, /snapshot does not load[^]*Never use --rejoin on a majority/);
    assert.equal(skip(2, index, "--rejoin", "--yes").json.outcome, "rejoining");
    for (const node of [1, 3]) assert.equal(skip(node, index, "--yes").json.outcome, "skipped");
    await each("start", ALL);
    await converged();
  },
);

test("records that refer to a skipped queue need no process of their own", { timeout: 240000 }, async () => {
  const t = Object.assign(new Topics(), { cluster });
  await t.json("queue create demy");
  await t.publish("demy", numbered(500));
  await t.consume("demy", 500);
  await converged();
  await each("kill", [3]);
  const originals = segments(3)
    .map((name) => path(3, "data", "log", name))
    .map((file) => [file, readFileSync(file)]);
  // Each new process costs dozens of page faults, so their number reveals forks without a time limit.
  const childFaults = () => Number(readFileSync("/proc/self/stat", "utf8").split(") ").at(-1).split(" ")[8]);
  const measure = () => {
    const start = childFaults();
    return { failed: check(3).json.failed_records, faults: childFaults() - start };
  };
  const healthy = measure();
  const index = poison(3, QUEUE_CREATE, "demy", (fields) => fields.write("demo", fields.indexOf("demy")));
  const { failed, faults } = measure();
  assert.equal(failed[0].index, index);
  assert.deepEqual(
    ["publish", "assign", "ack"].map((type) => failed.filter((r) => r.type === type).length),
    [500, 500, 500],
  );
  assert.ok(
    faults < 2 * healthy.faults + 10 * failed.length,
    `${faults} page faults, and ${healthy.faults} for the healthy log`,
  );
  for (const [file, original] of originals) writeFileSync(file, original);
  await each("start", [3]);
  await converged();
});

test(
  "later publishes to a topic survive a skipped one, and the archive stays usable",
  { timeout: 240000 },
  async () => {
    const t = Object.assign(new Topics(), { cluster });
    const topic = await t.pair("live");
    await t.json(`subscription create paused --topic ${topic}`);
    await t.json("subscription pause paused");
    for (const body of ["POISON-first", "a", "POISON-middle", "b", "POISON-entry", "c"])
      await t.publish(topic, [{ body }]);
    await converged();
    await each("kill", ALL);
    for (const node of ALL) {
      const breakChecksum = (fields) => {
        fields[48] ^= 1;
      };
      const index = poison(node, PUBLISH, "POISON-first", breakChecksum);
      poison(node, PUBLISH, "POISON-middle", breakChecksum);
      poison(node, PUBLISH, "POISON-entry", (_, entry) => entry.writeBigUInt64LE(1n, 8));
      assert.deepEqual(
        skip(node, index, "--yes").json.skipped.map((r) => r.type),
        ["publish", "publish", "entry"],
      );
      assert.equal(skip(node, index, "--yes").json.outcome, "already_skipped");
    }
    await each("start", ALL);
    await converged();
    await t.publish(topic, [{ body: "d" }]);
    const expectAll = async (name) => {
      assert.deepEqual(
        (await t.consume(name, 4)).map((m) => m.body),
        ["a", "b", "c", "d"],
      );
      await until(() => cluster.ctl(1, "msg", "list", "--queue", name).messages.length === 0);
    };
    await expectAll("live");
    await t.json("subscription resume paused");
    await expectAll("paused");
    await t.json("replay start --subscription live --from", EARLY);
    await expectAll("live");
    assert.equal((await t.json(`archive find ${topic}`)).messages.length, 4);
    for (t.node of [0, 1, 2]) await t.json("archive verify");
  },
);
