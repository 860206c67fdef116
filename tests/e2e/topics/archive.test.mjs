// Tests that archive files are identical on every node, including new and lagging nodes. Also tests their repair,
// search, backup and restore.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import {
  copyFileSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  truncateSync,
  writeFileSync,
} from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, program, until } from "../lib/harness.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";

const ALL = [1, 2, 3];
const t = new Topics();
const ids = []; // The ids of all messages published to the topic "news".
const path = (...names) => join(t.cluster.dir, ...names);
const archiveDir = (id) => path(`node${id}`, "data", "archive");
const files = (id) =>
  readdirSync(archiveDir(id))
    .sort()
    .map((name) => join(archiveDir(id), name));
const logOf = (id) => readFileSync(path(`node${id}`, "log"), "utf8");
const at = (id, line, ...more) =>
  holdfastctl([...line.split(" "), ...more, "--socket", path(`node${id}`, "control.sock")]);
const each = (command) => Promise.all(ALL.map((id) => t.cluster.command(command, String(id))));

async function json(running) {
  const { code, out, err } = await running;
  assert.equal(code, 0, err);
  return JSON.parse(out);
}

/** Publishes large messages. 25 of them fill a segment, unless the end of an hour closes it earlier. */
async function publish(count) {
  ids.push(
    ...(await t.publish(
      "news",
      Array.from({ length: count }, (_, i) => ({ body: "x".repeat(20000), publisherkey: `k${(ids.length + i) % 7}` })),
    )),
  );
}

function flip(file, offset = 1000) {
  const bytes = readFileSync(file);
  bytes[offset] ^= 1;
  writeFileSync(file, bytes, { flag: "r+" });
}

/** Waits until these nodes have archived every accepted message, and returns the archive's hash. */
function waitForSameArchive(nodes = ALL) {
  return until(async () => {
    const answers = await Promise.all(
      nodes.map(async (id) => (await json(at(id, "archive verify news --json"))).topics),
    );
    for (const answer of answers) assert.deepEqual(answer, answers[0]);
    return answers[0][0].sha256;
  });
}

/** Writes more entries and bytes than the leader retains for a stopped node, and forces a snapshot. */
async function outrunTheLog() {
  await t.json("topic create noise archive-max-bytes=0");
  const client = await t.client("noise", "publisher");
  for (let i = 0; i < 500; i++) await client.ask({ body: "x".repeat(40000), durability: 1 });
  await client.drop();
  await t.json("backup", path("for-a-snapshot"));
}

async function replayed(count) {
  await t.json("replay start --subscription cms --no-wait --from", "1h ago");
  return (await t.consume("cms", count)).map((m) => m.id).sort();
}

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "snapshot-min-bytes": 1 << 20 } });
    await t.cluster.waitLeader();
    assert.match((await t.ctl("archive status")).out, /no topics/);
    await until(() => t.json("topic create news archive-max-bytes=4000000"));
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test("P1 messages that match no subscription are archived on every node and can be replayed", async () => {
  await publish(80);
  const hash = await waitForSameArchive();
  for (const id of ALL)
    assert.equal(
      createHash("sha256")
        .update(Buffer.concat(files(id).map((f) => readFileSync(f))))
        .digest("hex"),
      hash,
    );
  await t.json("subscription create cms --topic news");
  assert.deepEqual(await replayed(80), ids);
  await t.json("subscription pause cms");
  assert.match((await t.ctl("archive status")).out, /^topic news .*80 messages.* in [45] segments\nnode 1: /);
});

test("P8 messages are found by time and key without reading the entire archive", async () => {
  await publish(10);
  await waitForSameArchive();
  const all = await t.json("archive find news");
  assert.deepEqual(
    all.messages.map((m) => m.id),
    ids,
  );
  const time = new Date(all.messages[80].accepted_ms).toISOString();
  const late = await t.json("archive find news --key k3 --from", time);
  assert.deepEqual(
    late.messages.map((m) => m.sequence_number),
    [81, 88],
  );
  assert.ok(late.read_bytes < all.read_bytes / 2);
  assert.equal((await t.json("archive find news --to", time)).messages.length, 80);
  assert.ok(
    (await t.ctl("archive find news --count 80")).out.endsWith(
      `80 messages; for the next page, use --from ${time} --after 80\n`,
    ),
  );
  const paged = [];
  for (let next = []; next;) {
    const page = await t.json("archive find news --count 7", ...next);
    paged.push(...page.messages.map((m) => m.id));
    assert.ok(paged.length <= ids.length, "a message is on two pages");
    next = page.next_ms && ["--from", new Date(page.next_ms).toISOString(), "--after", String(page.next_after)];
  }
  assert.deepEqual(paged, ids);
  await t.refused(2, /--after takes an integer from 1 to/, "archive find news --after x");
  await t.refused(4, /no topic 'demo'/, "archive find demo");
  await t.refused(2, /invalid time/, "archive find news --from yesterday");
  await t.refused(2, /later than --from/, "archive verify --from now --to 2020-01-01");
  await t.refused(2, /segment file name is required/, "archive drop news --yes");
  await t.refused(4, /no topic has/, "archive drop 0000000001-00000000000000000000.seg --yes");
});

test("a restart of all nodes rewrites no archive file", async () => {
  const changed = () => ALL.flatMap(files).map((f) => statSync(f).mtimeMs);
  const was = [await waitForSameArchive(), changed()];
  await each("kill");
  await each("start");
  await until(async () => (await waitForSameArchive()) === was[0]);
  assert.deepEqual(changed(), was[1]);
});

test("corrupt, truncated and missing segments are reported and fetched, including the open segment", async () => {
  const hash = await waitForSameArchive();
  flip(files(1)[0]);
  truncateSync(files(2)[1], 5);
  rmSync(files(3).at(-1));
  const found = await at(1, "archive verify");
  // The scrub may find the corruption first.
  assert.match(found.code === 1 ? found.err : logOf(1), /-0+\.seg is corrupt|archive\.damaged/);
  assert.equal(await waitForSameArchive(), hash);
});

test("a lagging node, a node with a quarantined log and a new node get the same archive", async (context) => {
  const leader = await t.cluster.waitLeader();
  const [away, damaged] = ALL.filter((id) => id !== leader);
  t.node = leader - 1;
  await t.cluster.command("kill", String(away));
  await publish(40);
  await outrunTheLog();
  await t.cluster.command("start", String(away));
  await t.cluster.command("stop", String(damaged));
  const snapshots = path(`node${damaged}`, "data", "snapshots");
  for (const name of readdirSync(snapshots).filter((n) => n.endsWith(".snap"))) flip(join(snapshots, name), 4200);
  await t.cluster.command("start", String(damaged));

  const text = readFileSync(path("node1", "holdfast.conf"), "utf8")
    .replace(/^(sqs|amqp|admin|metrics)-.*\n/gm, "")
    .replaceAll("/node1/", "/node4/");
  const conf = text
    .replace(/^node-id = 1$/m, "node-id = 4")
    .replace(/^((?:cluster|websocket)-listen = [\d.]+:)(\d+).*/gm, (_, key, port) => key + (Number(port) + 3));
  const address = conf.match(/^cluster-listen = (.*)$/m)[1];
  mkdirSync(path("node4"));
  writeFileSync(path("node4", "holdfast.conf"), conf);
  await t.json(
    `cluster invite 4 ${address} --ca-cert`,
    path("cluster-ca.pem"),
    "--ca-key",
    path("cluster-ca.key"),
    "--out",
    path("invite"),
  );
  await json(
    holdfastctl(["cluster", "join", "--json", "--config", path("node4", "holdfast.conf"), "--invite", path("invite")]),
  );
  const fourth = spawn(program("server", "holdfastd"), ["--config", path("node4", "holdfast.conf")], {
    stdio: "ignore",
  });
  try {
    await t.json(`cluster add 4 ${address}`);
    await publish(5);
    await waitForSameArchive([...ALL, 4]);
    for (const id of [...ALL, 4]) context.diagnostic((await at(id, "archive verify")).out.replaceAll("\n", "  "));
    assert.match(logOf(away), /snapshot\.restoring[^]*archive\.fetched/);
    assert.match(logOf(damaged), /disk\.damaged/);
    await t.json("cluster remove 4 --yes");
  } finally {
    if (fourth.kill("SIGKILL")) await once(fourth, "exit");
  }
});

test("a backup includes the archives on request, and verify detects corruption in them", async () => {
  const backup = async (name, ...more) =>
    (await t.json("backup", path(name), ...more)).queues.map((q) => [q.queue, q.archive_bytes]);
  const { bytes } = (await t.json("archive status")).topics[0];
  const [, unread] = (await backup("without"))[1];
  assert.ok(unread > 0 && unread < bytes, `${unread} of ${bytes} bytes`);
  writeFileSync(path("spoiled"), readFileSync(path("without")));
  truncateSync(path("spoiled"), readFileSync(path("spoiled")).indexOf("HFARCHIV"));
  assert.match(
    (await holdfastctl(["backup", "verify", path("spoiled")])).err,
    /lacks \d+ archive segments with \d+ messages? of topic 'news'/,
  );
  assert.deepEqual((await backup("with", "--with-archive"))[1], ["topics/news", bytes]);
  assert.deepEqual(await backup("one", "--with-archive", "--queue", "cms"), [
    ["topics/news", bytes],
    ["cms.dlq", undefined],
    ["cms", undefined],
  ]);
  assert.deepEqual(await backup("other", "--with-archive", "--queue", "demo"), [["demo", undefined]]);
  const original = readFileSync(path("with"));
  const begin = original.indexOf("HFARCHIV");
  for (const [pattern, corrupt] of [
    [/is not a backlog or archive section/, (f) => flip(f, begin + 9)],
    [/segment header is corrupt/, (f) => flip(f, begin + 30)],
    [/\.seg is corrupt/, (f) => flip(f, original.length - 1)],
    [/incomplete/, (f) => truncateSync(f, original.length - 1)],
    [/incomplete/, (f) => truncateSync(f, begin)],
    [/follows the last/, (f) => truncateSync(f, original.length + 1)],
  ]) {
    writeFileSync(path("spoiled"), original);
    corrupt(path("spoiled"));
    assert.match((await holdfastctl(["backup", "verify", path("spoiled")])).err, pattern);
  }
});

test("a backup does not mistake a deleted segment file for a dropped segment", async () => {
  const { bytes } = (await t.json("archive status")).topics[0];
  const backup = () => t.ctl("backup --with-archive --json --yes", path("after-rm"));
  rmSync(files(t.node + 1)[0]);
  const made = await until(() => json(backup())); // The first attempt fails and makes the node fetch the file.
  assert.equal(made.queues[1].archive_bytes, bytes);
});

test("a backup includes unread segments that are dropped while it is copied", async () => {
  const count = files(t.node + 1).length;
  t.node = (await t.cluster.waitLeader()) - 1;
  await t.json("topic create brief archive-max-bytes=8000000");
  await t.json("topic create witness");
  await t.publish("witness", [{ body: "x" }]);
  await t.json("subscription create slow --topic brief");
  await t.json("subscription pause slow");
  await t.publish("brief", Array(150).fill({ body: "x".repeat(40000) }));
  const socket = connect(path(`node${t.node + 1}`, "control.sock"));
  socket.write(`${JSON.stringify({ argv: ["backup", "stream"] })}\n`);
  let bytes = Buffer.alloc(0);
  await until(() => (bytes = Buffer.concat([bytes, socket.read() ?? Buffer.alloc(0)])).includes("HFBACKUP"));
  // The node now waits for this client to read. It removes the file of the topic that nobody reads.
  const witness = files(t.node + 1).at(-1);
  for (const what of ["subscription delete slow", "topic delete brief", "topic delete witness"])
    await t.json(`${what} --yes`);
  await until(() => !existsSync(witness));
  for await (const chunk of socket) {
    bytes = Buffer.concat([bytes, chunk]);
    if (bytes.includes('"complete":true', -100)) break;
  }
  writeFileSync(path("raw"), bytes.subarray(bytes.indexOf("HFBACKUP"), bytes.lastIndexOf('{"exit"')));
  const { queues } = await json(holdfastctl(["backup", "verify", path("raw"), "--json"]));
  assert.ok(queues.find((q) => q.queue === "topics/brief").archive_bytes > 150 * 40000);
  await until(() => files(t.node + 1).length === count);
});

test("data check reports corrupt and missing archive files", async () => {
  const id = t.node + 1;
  const check = () => holdfastctl(["data", "check", path(`node${id}`, "data"), "--json"]);
  await t.json("backup", path("for-a-manifest"));
  await t.cluster.command("stop", String(id));
  const good = await check();
  const [oldest, damaged, gone] = files(id);
  // Log recovery can append to a segment that a later entry drops. The part that the snapshot lists is then a hole.
  writeFileSync(oldest, Buffer.concat([Buffer.alloc(statSync(oldest).size), Buffer.from("appended")]));
  const recreated = await check();
  rmSync(oldest); // A missing oldest segment is valid, because it may have been dropped since the snapshot.
  flip(damaged);
  rmSync(gone);
  const bad = await check();
  await t.cluster.command("start", String(id));
  await waitForSameArchive();
  assert.deepEqual([good.code, recreated.code, bad.code], [0, 0, 1]);
  const found = JSON.parse(bad.out);
  assert.deepEqual(
    found.files.filter((f) => !f.ok).map((f) => join(found.dir, f.file)),
    [damaged, gone],
  );
  assert.ok(found.starts);
});

test("a segment that no node has is reported, and a subscription continues after it is dropped", async () => {
  await each("kill");
  const name = readdirSync(archiveDir(1)).sort().at(-2);
  for (const id of ALL) rmSync(join(archiveDir(id), name));
  await each("start");
  await until(() => t.json("subscription resume cms"));
  const lost = await until(async () => (await t.json("archive status")).lost[0]);
  assert.deepEqual([lost.topic, lost.file], ["news", name]);
  assert.match(logOf(t.node + 1), /level=error .*archive\.lost/);
  await t.refused(7, /is missing 1 archive segments/, "backup --with-archive", path("never"));
  const { messages } = await t.json(`archive drop ${name} --dry-run`);
  assert.equal((await t.json(`archive drop ${name} --yes`)).messages, messages);
  assert.match((await t.ctl("audit")).out, /archive\.drop/);
  await until(async () => /live: lag 0, missed [1-9]/.test((await t.ctl("subscription show cms")).out));
  await until(() => ALL.every((id) => files(id).length === 1));
});

test("the files of a deleted topic are removed, also on a node that was down", async () => {
  t.node = 0;
  await t.cluster.command("stop", "3");
  await until(() => t.json("subscription delete cms --yes"));
  await t.json("topic delete news --yes");
  await t.cluster.command("start", "3");
  await until(() => ALL.every((id) => files(id).length === 0));
});

async function restore(name) {
  await each("kill");
  for (const id of ALL) {
    const conf = path(`node${id}`, "holdfast.conf");
    writeFileSync(conf, readFileSync(conf, "utf8").replace(/^cluster-token = .*/m, `cluster-token = restored-${name}`));
    rmSync(path(`node${id}`, "data"), { recursive: true });
    await json(holdfastctl(["restore", path(name), "--json", "--config", conf]));
  }
  await each("start");
  await until(() => t.json("subscription resume cms"));
}

test("a cluster that is restored with its archives catches up and replays from them", async () => {
  await restore("with");
  await waitForSameArchive();
  assert.deepEqual((await t.consume("cms", ids.length - 80)).map((m) => m.id).sort(), ids.slice(80));
  assert.deepEqual(await replayed(ids.length), ids);
});

test("a node that is recovered alone can replay a segment that is copied from another node's disk", async () => {
  await until(async () => (await t.show("cms")).messages === 0);
  await t.json("backup", path("before-recovery")); // The backup ensures that node 1 has applied all entries.
  await each("kill");
  const lacking = files(1)[1];
  rmSync(lacking);
  await json(holdfastctl(["cluster", "recover", "--yes", "--json", "--config", path("node1", "holdfast.conf")]));
  await t.cluster.command("start", "1");
  const lost = await until(async () => (await t.json("archive status")).lost[0]);
  copyFileSync(join(archiveDir(2), lost.file), lacking);
  assert.deepEqual(await replayed(ids.length), ids);
});

test("a cluster that is restored from a default backup delivers what its subscriptions had yet to read", async () => {
  await restore("without");
  assert.deepEqual((await t.consume("cms", ids.length - 80)).map((m) => m.id).sort(), ids.slice(80));
  await until(async () => (await t.ctl("subscription show cms")).out.includes("live: lag 0, missed 0"));
  await t.refused(7, /archive/, "replay start --subscription cms --from", "1h ago");
  await publish(1);
  await waitForSameArchive();
  assert.deepEqual(
    (await t.json(`archive find news --after ${ids.length - 1}`)).messages.map((m) => m.sequence_number),
    [ids.length],
  );
});

test("a queue from a newer backup gets its unread messages although the restored cluster has reused their numbers", async () => {
  const topic = await t.pair("fork", "max-messages=100");
  await t.json("subscription pause fork");
  for (const body of ["older", "newer"]) {
    await t.publish(topic, [{ body }]);
    await t.json("backup", path(body));
  }
  await restore("older");
  await t.publish(topic, [{ body: "reused" }]);
  await t.json("queue delete fork --yes");
  assert.equal((await t.json("queue restore fork", path("newer"))).messages, 2);
  await t.json("subscription resume fork");
  assert.deepEqual(
    (await t.consume("fork", 3)).map((m) => m.body),
    ["older", "newer", "reused"],
  );
});
