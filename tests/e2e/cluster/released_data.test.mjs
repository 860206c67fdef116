// This version reads the data directories and the backup of every released commit (tests/fixtures/README.md).
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { existsSync, readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { MEMBER_SETTINGS, SPOOLED, readContents, readTrash, spoolSubscriber } from "../../fixtures/contents.mjs";
import { Connection } from "../lib/amqp.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, program, root, until } from "../lib/harness.mjs";
import { poisonLog } from "../lib/poison.mjs";

const ACCESS_DELETE = 41; // The type of that record.
const fixtures = join(root, "tests/fixtures");
const names = readdirSync(fixtures).filter((name) => existsSync(join(fixtures, name, "expected.json")));

// The clusters provide the configuration and new certificates. Each test replaces the data directories of one of them.
let single, triple;
let cluster, node; // The cluster of the current test, and its first node.
before(
  async () => {
    single = await Cluster.up({ nodes: 1, set: { "drain-secs": 0 } });
    triple = await Cluster.up({ set: { "drain-secs": 0, "election-timeout-ms": 1000, ...MEMBER_SETTINGS } });
    triple.run("down");
  },
  { timeout: 120000 },
);
after(() => [single, triple].forEach((c) => c?.down()));

const pathOf = (id, ...parts) => join(cluster.dir, `node${id}`, ...parts);
const statusOf = (id) => cluster.ctl(id, "cluster", "status");
const run = (dir, name, ...args) => spawnSync(program(dir, name), args, { encoding: "utf8", timeout: 60000 });
const unpack = (file, dir) => execFileSync("tar", ["-xzf", file, "--no-same-owner", "--touch", "-C", dir]);

/** Selects a cluster, stops it and deletes its data and logs. Its configuration gets the cluster token. */
function reset(chosen, token) {
  cluster = chosen;
  [node] = cluster.info.nodes;
  cluster.run("down");
  for (const { id } of cluster.info.nodes) {
    const config = readFileSync(pathOf(id, "holdfast.conf"), "utf8");
    rmSync(pathOf(id, "data"), { recursive: true, force: true });
    writeFileSync(pathOf(id, "log"), "");
    writeFileSync(pathOf(id, "holdfast.conf"), config.replace(/^cluster-token = .*$/m, `cluster-token = ${token}`));
  }
}

/** Returns `actual` without the object fields that `expected` lacks, because a later version may report more fields. */
function withKnownFields(actual, expected) {
  if (typeof actual !== "object" || typeof expected !== "object" || actual === null || expected === null) return actual;
  if (Array.isArray(actual)) return actual.map((element, i) => withKnownFields(element, expected[i]));
  return Object.fromEntries(Object.keys(expected).map((name) => [name, withKnownFields(actual[name], expected[name])]));
}

/** Logs in to a queue, passes the client to `use`, and disconnects. */
async function withClient(queue, login, use) {
  const client = await Client.open(node.url + queue, cluster.ca);
  try {
    succeeds(await client.ask({ queuetype: "distribute", ...login }));
    await use?.(client);
  } finally {
    await client.drop();
  }
}

/** Checks the state that only clients can observe: secrets, saved sessions, duplicate detection and archived bodies. */
async function useRound(
  round,
  { logins, session, deduplicated, producerid, produced },
  { id: username, secret: password },
) {
  const queue = `${round}-states`;
  for (const login of logins) await withClient(queue, { ...login, role: "publisher" });
  await withClient(queue, { username, password, role: "publisher", producerid }, async (client) => {
    assert.equal((await client.ask({ body: "from a producer", durability: 2, producerseq: 1 })).id, produced);
    assert.equal((await client.ask({ body: "a duplicate", durability: 2, dedupid: "once" })).id, deduplicated);
  });
  await withClient(
    queue,
    { username, password, role: "subscriber", sessionid: session.sessionid, replay: true },
    async (client) => {
      assert.equal((await client.message()).id, session.id);
      succeeds(await client.ask({ id: session.id, ack: 1 }));
    },
  );
  cluster.ctl(1, "subscription", "resume", `${round}-filtered`, "--topic", `${round}-topic`);
  await until(
    () =>
      cluster.ctl(1, "msg", "search", "--queue", `${round}-filtered`, "--match", "only in the archive").messages
        .length === 1,
  );
}

async function readSpool(round, key) {
  const connection = await Connection.open(node.amqp, { key, container_id: round });
  const subscriber = await connection.receiver("", spoolSubscriber(round));
  for (const body of SPOOLED) {
    const message = await subscriber.receive();
    assert.equal(message.body, body);
    message.delivery.accept();
  }
  await connection.close();
}

async function checkContents({ contents, rounds, access_key: key }) {
  const actual = await readContents(node.socket);
  // The node may have appended events and statistics since the generator read them.
  const truncate = (lists, known, names) => names.forEach((name) => lists[name].splice(known[name].length));
  truncate(actual, contents, ["audit", "notifications"]);
  for (const [queue, known] of Object.entries(contents.details))
    truncate(actual.details[queue], known, ["stats", "usage"]);
  assert.deepEqual(withKnownFields(actual, contents), contents);
  for (const [round, values] of Object.entries(rounds)) {
    await useRound(round, values, key);
    if (`${round}-spooled` in contents.topics) await readSpool(round, key);
    // A migrated dead letter knows its source.
    if (`${round}-migrated` in contents.queues)
      assert.equal(cluster.ctl(1, "dlq", "redrive", "--all", "--queue", `${round}-migrated`).moved, 1);
  }
}

/** Restores what a bin has from format version 3 on: a definition, later messages, a lag and the key of its removal. */
function undoRemovals(round, { id, secret }) {
  const ctl = (...args) => cluster.ctl(1, ...args);
  const [removed, deleted, purged] = ["removed", "lag-deleted", "lag-purged"].map((name) => `${round}-${name}`);
  assert.partialDeepStrictEqual(ctl("trash", "restore", removed, "--all"), {
    created: true,
    moved: 4,
    left_out_count: 0,
  });
  assert.partialDeepStrictEqual(ctl("queue", "show", removed), {
    settings: { "dead-letter-queue": `${round}-rejects`, "max-deliveries": 7 },
    tags: { team: "billing" },
  });
  assert.deepEqual(
    ctl("schedule", "list", "--queue", removed).schedules.map(({ name }) => name),
    ["kept"],
  );
  ctl("pub", "--topic", `${round}-bare`, "after the undo");
  assert.equal(ctl("queue", "show", removed).messages, 5);

  writeFileSync(pathOf(1, "team.key"), `${id}:${secret}\n`, { mode: 0o600 });
  const remote = ["--url", node.admin, "--ca", cluster.info.ca, "--key-file", pathOf(1, "team.key")];
  ctl("queue", "set", purged, "max-messages=6");
  assert.equal(JSON.parse(printed("--json", "trash", "restore", purged, "--all", ...remote)).moved, 6);
  assert.equal(ctl("trash", "restore", deleted, "--all", "--dry-run").moved, 6);
}

/** Checks the bins, and then restores those with adopted segments. */
async function checkTrash({ trash, rounds }) {
  assert.deepEqual(withKnownFields(await readTrash(node.socket), trash), trash);
  for (const [round, { team }] of Object.entries(rounds)) {
    if (team) undoRemovals(round, team);
    cluster.ctl(1, "trash", "restore", `${round}-purged`, "--all");
    assert.equal(cluster.ctl(1, "queue", "show", `${round}-purged`).messages, 400);
  }
}

function expectIntact(id) {
  const { ok, starts, rejoining } = JSON.parse(printed("--json", "data", "check", pathOf(id, "data")));
  assert.deepEqual({ ok, starts, rejoining }, { ok: true, starts: true, rejoining: false });
}

/** Waits until the nodes vote, and have the same history id and state. */
const converged = (ids) =>
  until(() => {
    const views = ids.map((id) => {
      const { ready, recovering, history } = statusOf(id);
      assert.deepEqual({ ready, recovering }, { ready: true, recovering: false });
      return [history, cluster.ctl(id, "cluster", "digest").digest];
    });
    for (const view of views) assert.deepEqual(view, views[0]);
    return true;
  });

const startAll = (ids) => Promise.all(ids.map((id) => cluster.command("start", String(id))));

async function checkMembers(file, expected) {
  reset(triple, expected.cluster_token);
  for (const id of [1, 2, 3]) unpack(file(`node${id}.tar.gz`), pathOf(id));
  for (const id of [1, 2, 3]) expectIntact(id);
  cluster.run("start", "1");
  cluster.run("kill", "1"); // The first start has not reached a leader.
  await startAll([1, 2, 3]);
  await converged([1, 2, 3]);
  for (const id of [1, 2, 3]) assert.doesNotMatch(readFileSync(pathOf(id, "log"), "utf8"), /node\.empty_data_dir/);

  // Only node 1 has a snapshot. It sends that snapshot and the entries after it to an empty node. After an election on a
  // busy machine, node 2 may have sent its log instead.
  let term;
  do {
    await cluster.leadBy(1);
    ({ term } = statusOf(1));
    cluster.run("stop", "3");
    rmSync(pathOf(3, "data"), { recursive: true });
    printed("data", "init", "--config", pathOf(3, "holdfast.conf"));
    await startAll([3]);
    await converged([1, 2, 3]);
  } while (statusOf(1).term !== term);
  assert.match(readFileSync(pathOf(3, "log"), "utf8"), /event=snapshot\.restored/);
  await cluster.leadBy(3);
  await checkContents(expected);
  if (expected.trash) await checkTrash(expected);

  cluster.run("kill", "3");
  await cluster.waitLeader(3);
  await converged([1, 2]);
}

test("the fixtures of the first released commits exist", () => {
  for (const commit of ["fb7bd1db0", "a4eb0e1b2"])
    assert.ok(names.includes(commit) && names.includes(`${commit}-members`));
  assert.ok(names.includes("fdb1b3e98") && names.includes("dffea2d12"));
});

for (const name of names) {
  const file = (base) => join(fixtures, name, base);
  const expected = JSON.parse(readFileSync(file("expected.json"), "utf8"));

  if (existsSync(file("node1.tar.gz")))
    test(`a cluster starts from the data directories of ${name} and has all their contents`, { timeout: 240000 }, () =>
      checkMembers(file, expected),
    );
  else
    test(`a node starts from the data directory of ${name} and has all its contents`, async () => {
      reset(single, expected.cluster_token);
      unpack(file("data.tar.gz"), node.dir);
      expectIntact(1);
      cluster.run("start", "1");
      cluster.run("kill", "1"); // The log now ends with entries of this version.
      expectIntact(1);
      cluster.run("start", "1");
      await checkContents(expected);
    });

  test(`the backup of ${name} is restored with all its contents`, async () => {
    reset(single, "0123456789abcdef".repeat(4));
    printed("restore", file("backup"), "--config", pathOf(1, "holdfast.conf"));
    cluster.run("start", "1");
    const { format_version: version, max_format_version: highest } = cluster.ctl(1, "cluster", "format-version");
    assert.equal(version, highest);
    await checkContents(expected);
    // This queue has settings from the configuration file that are below the range for clients.
    cluster.ctl(1, "queue", "restore", "log-states", file("backup"), "--as", "copy");
    assert.equal(cluster.ctl(1, "queue", "show", "copy").messages, expected.contents.queues["log-states"].messages);
  });
}

/** Checks that the node and the offline commands blame the version, and keep the node's term, vote and files. */
function expectRefused(id) {
  const config = ["--config", pathOf(id, "holdfast.conf")];
  const kept = () =>
    readdirSync(pathOf(id, "data"), { recursive: true })
      .filter((name) => /^meta-|^(snapshots|archive|backlog)\//.test(name))
      .sort()
      .map((name) => {
        const bytes = readFileSync(pathOf(id, "data", name));
        // Each start increments the sequence number of a meta file, which changes its checksum.
        return [name, (name.startsWith("meta-") ? bytes.subarray(24, 124) : bytes).toString("base64")];
      });
  const lastIndex = () =>
    JSON.parse(run("ctl", "holdfastctl", "--json", "data", "check", pathOf(id, "data")).stdout).last_index;
  const original = [kept(), lastIndex()];
  for (const { status, stdout, stderr } of [
    run("server", "holdfastd", ...config),
    run("ctl", "holdfastctl", "data", "check", pathOf(id, "data")),
    run("ctl", "holdfastctl", "data", "skip-record", "--index", "2", "--rejoin", "--yes", ...config),
  ]) {
    assert.equal(status, 1, stderr);
    assert.match(stdout + stderr, /run (the version that wrote it|that version)/);
    assert.doesNotMatch(stdout + stderr, /damaged|skip-record|quarantine/i);
  }
  assert.deepEqual([kept(), lastIndex()], original);
}

test("a snapshot from before the first released commit is refused because of its version", () => {
  reset(single, readFileSync(join(fixtures, "unreleased/cluster-token"), "utf8").trim());
  unpack(join(fixtures, "unreleased/data.tar.gz"), node.dir);
  expectRefused(1);
});

test("an early log with a record that does not decode is refused because of its version", () => {
  const file = (base) => join(fixtures, "fb7bd1db0-members", base);
  reset(triple, JSON.parse(readFileSync(file("expected.json"), "utf8")).cluster_token);
  unpack(file("node3.tar.gz"), pathOf(3));
  poisonLog(pathOf(3, "data"), ACCESS_DELETE, "log-deleted", (fields) => fields[0]++);
  expectRefused(3);
});
