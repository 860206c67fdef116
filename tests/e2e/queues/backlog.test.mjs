// Tests backlogs on disk in a cluster of three nodes: the default limits, what an operator sees, a restart, and corrupt
// segments.
import assert from "node:assert/strict";
import { readdirSync, readFileSync, truncateSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, sleep, until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const ALL = [1, 2, 3];
const COUNT = 300;
const BUDGET = 32768;
const HEADER_BYTES = 40;
const t = new Topics();

const each = (command) => Promise.all(ALL.map((id) => t.cluster.command(command, String(id))));
const leader = async () => t.cluster.info.nodes[(await t.cluster.waitLeader()) - 1];
const directory = (id) => join(t.cluster.dir, `node${id}`, "data", "backlog");
const body = (i) => `<${i}>`.padEnd(1000, ".");
const numbers = (messages) => messages.map((m) => Number(/\d+/.exec(m.body)));
const range = (from, to) => Array.from({ length: to - from }, (_, i) => from + i);
const isVictim = (n, i, all) => n >= COUNT / 2 && all[i - 1] === n - 1 && all[i + 1] === n + 1;
const allExcept = (missing) => range(0, COUNT).filter((n) => !missing.includes(n));

/** Creates a queue with COUNT messages, and waits until most of them are in equal files on all nodes. Returns a file
 * and a victim, which is the number of a message in the second half of the queue. The file also has both neighbours of
 * the victim, because segments can overlap, and a corrupt header after a gap holds back the messages of that gap too.
 * It chooses the file with the most messages after the victim. Otherwise a consumer would page in the next segment and
 * keep it resident. */
async function fill(queue) {
  await t.json(`queue create ${queue}`);
  await t.publish(
    queue,
    range(0, COUNT).map((i) => ({ body: body(i) })),
  );
  return until(async () => {
    const status = await t.json("backlog status");
    const { number, paged_messages } = status.queues.find((q) => q.queue === queue);
    assert.ok(paged_messages > 200 && status.resident_bytes < 3 * BUDGET);
    assert.deepEqual(
      status.nodes.map((node) => node.file_bytes),
      ALL.map(() => status.disk_bytes + status.trash_bytes),
    );
    return readdirSync(directory(1))
      .filter((file) => parseInt(file, 10) === number)
      .map((file) => ({ file, victim: stored(file).find(isVictim) }))
      .filter(({ victim }) => victim)
      .sort((a, b) => tail(b.file, b.victim).length - tail(a.file, a.victim).length)[0];
  });
}

const read = (id, file) => readFileSync(join(directory(id), file));

/** Returns the numbers of the messages in a file of node 1. */
const stored = (file) => [...String(read(1, file)).matchAll(/<(\d+)>\.{10}/g)].map((match) => Number(match[1]));

/** Returns the numbers of the victim and of the later messages in its file. */
const tail = (file, victim) => stored(file).filter((n) => n >= victim);

/** Returns the offset of the last HEADER_BYTES of the victim's header, which lies just before its body. */
const headerOffset = (id, file, victim) => read(id, file).indexOf(body(victim)) - HEADER_BYTES;

function corrupt(id, file, victim) {
  const offset = headerOffset(id, file, victim);
  writeFileSync(join(directory(id), file), read(id, file).fill(0xff, offset, offset + HEADER_BYTES), { flag: "r+" });
}

/** Starts a consumer that acknowledges every message. Returns the growing list of its messages. */
async function consume(queue) {
  const consumer = await t.client(queue, "subscriber", { capacity: 50 });
  const received = [];
  consumer.onFrames((message) => {
    if (!message.body) return;
    received.push(message);
    consumer.send({ id: message.id, ack: 1 });
  });
  return received;
}

const problem = (kind) => until(async () => (await t.json("problems")).problems.find((p) => p.kind === kind));

before(async () => {
  t.cluster = await Cluster.up({ set: { "resident-bytes": BUDGET } });
});
after(() => t.cluster.down());

test("a new queue is unlimited, its limits can change, and rejected publishes are counted and logged", async () => {
  assert.equal((await t.show("demo")).settings["max-messages"], 1000000);
  await t.json("queue create limited");
  assert.match(
    (await t.ctl("queue explain limited")).out,
    /max-messages=unlimited\n[^]*max-messages-memory=unlimited\n/,
  );
  assert.equal((await t.ctl("consumer list")).out, "there are no consumers\n");
  await t.publish("limited", [{ body: "first" }]);
  assert.match((await t.ctl("queue set limited max-messages=1")).out, /1, was unlimited\nthe queue has 1 message:/);
  const publisher = await t.client("limited", "publisher");
  for (let i = 0; i < 20; i++) assert.equal((await publisher.ask({ body: "more" })).code, 210);
  const node = await leader();
  assert.equal(
    value(await scrape(node), "holdfast_queue_rejected_total", { queue: "limited", reason: "max_messages" }),
    20,
  );
  const lines = readLog(node).filter((line) => line.event === "publish.rejected");
  assert.ok(lines.length < 5, "the log is rate-limited");
  assert.deepEqual([lines[0].queue, lines[0].reason, lines[0].code], ["limited", "max_messages", "210"]);
  await t.json("queue set limited max-messages=unlimited");
  assert.equal((await publisher.ask({ body: "more" })).status, "Success.");
  await publisher.drop();
  await t.json("queue delete limited --yes");
});

test("a backlog on disk is visible, survives a restart of all nodes, and drains in order", async () => {
  const queue = "deep";
  await fill(queue);
  await until(async () => {
    const [shown, m] = [await t.show(queue), await scrape(await leader())];
    assert.ok(
      shown.messages === COUNT && shown.disk_bytes > 1000 * shown.paged_messages && shown.resident_bytes < 3 * BUDGET,
    );
    for (const name of ["resident_bytes", "disk_bytes", "paged_messages", "segments"])
      assert.equal(value(m, `holdfast_queue_${name}`, { queue }), shown[name]);
    assert.equal(value(m, "holdfast_queue_paged_out_total", { queue }), shown.paged_messages);
    assert.equal(value(m, "holdfast_backlog_file_bytes"), shown.disk_bytes);
    assert.equal(value(m, "holdfast_backlog_resident_budget_bytes"), BUDGET);
    assert.match((await t.ctl("queue list")).out, new RegExp(`deep .* ${shown.resident_bytes} +${shown.disk_bytes} `));
    return true;
  });
  await each("kill");
  await each("start");
  await until(() => t.show(queue));
  assert.deepEqual(numbers(await t.consume(queue, COUNT)), range(0, COUNT));
  const m = await scrape(await leader());
  assert.ok(value(m, "holdfast_queue_paged_in_total", { queue }) > 200);
  await until(() => ALL.every((id) => readdirSync(directory(id)).length === 0));
});

test("a corrupt segment is repaired from a peer", async () => {
  const { file, victim } = await fill("repaired");
  const node = await leader();
  corrupt(node.id, file, victim);
  assert.deepEqual(numbers(await t.consume("repaired", COUNT)), range(0, COUNT));
  await until(async () => value(await scrape(node), "holdfast_backlog_damaged_total") > 0);
});

test("without an intact copy, a problem names the queue, other queues go on, and backlog drop resolves it", async () => {
  const { file, victim } = await fill("broken");
  for (const id of ALL) corrupt(id, file, victim);
  const received = await consume("broken");
  const found = await problem("segment-unreadable");
  await until(() => received.length === victim);
  const [listed] = (await t.json("backlog status")).unreadable;
  assert.deepEqual([found.queue, found.severity, listed.queue, listed.file], ["broken", "critical", "broken", file]);
  assert.match(
    (await problem("segment-unreadable")).text,
    new RegExp(`^${listed.messages} messages in 1 backlog segment`),
  );
  assert.equal(
    value(await scrape(await leader()), "holdfast_queue_unreadable_messages", { queue: "broken" }),
    listed.messages,
  );

  const search = new Api(t.cluster, 1).status("msg/search", { queue: "broken" });
  await fill("healthy");
  assert.equal(await search, 503);
  assert.deepEqual(numbers(await t.consume("healthy", COUNT)), range(0, COUNT));
  assert.equal(received.length, victim);

  await t.refused(2, /use --yes/, `backlog drop ${file}`);
  assert.equal((await t.json(`backlog drop ${file} --dry-run`)).messages, listed.messages);
  const result = await t.json(`backlog drop ${file} --yes`);
  assert.deepEqual([result.recovered, result.dropped], [listed.messages - 1, 1]);
  await until(() => received.length === COUNT - 1);
  assert.deepEqual(numbers(received), allExcept([victim]));
  assert.match(
    (await t.ctl("audit broken")).out,
    new RegExp(`backlog.drop.*count\\W+1\\W+recovered\\W+${result.recovered}`),
  );
  await until(async () => (await t.json("problems")).problems.every((p) => p.kind !== "segment-unreadable"));
  await t.refused(4, /no queue has a segment/, `backlog drop ${file} --yes`);
});

test("the problem ends when an operator restores the file, even if the queue has no consumer", async () => {
  const { file, victim } = await fill("restored");
  const intact = read(1, file);
  for (const id of ALL) corrupt(id, file, victim);
  const consumer = await t.client("restored", "subscriber", { capacity: COUNT });
  await problem("segment-unreadable");
  consumer.drop();
  await sleep(11000); // The leader stops reading 10 seconds after the last consumer has left.
  writeFileSync(join(directory(1), file), intact, { flag: "r+" });
  await until(async () => (await t.json("problems")).problems.every((p) => p.kind !== "segment-unreadable"), 60000);
  assert.equal((await t.show("restored")).messages, COUNT);
  await t.json("queue delete restored --yes");
});

test("backlog drop deletes nothing while a stopped node may have the segment, and recovers a truncated one", async () => {
  const { file, victim } = await fill("cut");
  const { id } = await leader();
  const stopped = (id % 3) + 1;
  // A backup forces a snapshot. Otherwise the restarted node would rewrite the whole file from its log.
  t.node = stopped - 1;
  await t.json("backup --queue demo --yes", join(t.cluster.dir, "for-a-snapshot"));
  t.node = id - 1;
  await t.cluster.command("stop", String(stopped));
  const lost = tail(file, victim);
  for (const node of ALL) truncateSync(join(directory(node), file), headerOffset(node, file, victim));
  // The first attempt can fail for another reason, because a leader that lacks a segment transfers its leadership.
  await until(() =>
    t
      .refused(7, /no message was deleted, because another node may have an intact copy/, `backlog drop ${file} --yes`)
      .then(() => true),
  );
  assert.equal((await t.show("cut")).messages, COUNT);

  await t.cluster.command("start", String(stopped));
  const { dropped } = await until(() => t.json(`backlog drop ${file} --yes`));
  assert.equal(dropped, lost.length);
  assert.deepEqual(numbers(await t.consume("cut", COUNT - dropped)), allExcept(lost));
});
