// This version reads the data directory and the backup of every release (tests/fixtures/README.md).
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { readFileSync, readdirSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { readContents } from "../../fixtures/contents.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, root, until } from "../lib/harness.mjs";

const fixtures = join(root, "tests/fixtures");
const versions = readdirSync(fixtures).filter((name) => /^\d+\.\d+\.\d+$/.test(name));

// The cluster provides the configuration and new certificates. Each test replaces the data directory of its only node.
let cluster, node, config, data, originalConfig;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 1, set: { "drain-secs": 0 } });
    [node] = cluster.info.nodes;
    [config, data] = [join(node.dir, "holdfast.conf"), join(node.dir, "data")];
    originalConfig = readFileSync(config, "utf8");
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

/** Stops the node and deletes its data. If a token is given, the node's configuration gets that cluster token. */
function resetNode(token) {
  cluster.run("stop", "1");
  rmSync(data, { recursive: true, force: true });
  writeFileSync(
    config,
    token ? originalConfig.replace(/^cluster-token = .*$/m, `cluster-token = ${token}`) : originalConfig,
  );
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

async function startAndCheck({ contents, rounds, access_key: key }) {
  cluster.run("start", "1");
  const actual = readContents(node.socket);
  // The node may have appended events and statistics since the generator read them.
  const truncate = (lists, known, names) => names.forEach((name) => lists[name].splice(known[name].length));
  truncate(actual, contents, ["audit", "notifications"]);
  for (const [queue, known] of Object.entries(contents.details))
    truncate(actual.details[queue], known, ["stats", "usage"]);
  assert.deepEqual(withKnownFields(actual, contents), contents);
  for (const [round, values] of Object.entries(rounds)) await useRound(round, values, key);
}

test("the fixtures of the first release exist", () => assert.ok(versions.includes("0.1.0")));

for (const version of versions) {
  const file = (name) => join(fixtures, version, name);
  const expected = JSON.parse(readFileSync(file("expected.json"), "utf8"));

  test(`a node starts from a data directory of version ${version} and has all its contents`, async () => {
    resetNode(expected.cluster_token);
    execFileSync("tar", ["-xzf", file("data.tar.gz"), "--no-same-owner", "--touch", "-C", node.dir]);
    const { ok, starts, recovering } = JSON.parse(printed("--json", "data", "check", data));
    assert.deepEqual({ ok, starts, recovering }, { ok: true, starts: true, recovering: false });
    await startAndCheck(expected);
  });

  test(`a backup of version ${version} is restored with all its contents`, async () => {
    resetNode();
    printed("restore", file("backup"), "--config", config);
    await startAndCheck(expected);
    // This queue has settings from the configuration file that are below the range for clients.
    cluster.ctl(1, "queue", "restore", "log-states", file("backup"), "--as", "copy");
    assert.equal(cluster.ctl(1, "queue", "show", "copy").messages, expected.contents.queues["log-states"].messages);
  });
}
