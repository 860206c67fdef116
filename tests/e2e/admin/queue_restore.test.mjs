// Tests `queue restore`, `topic restore` and `backup -` on a cluster that pages out almost every message.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, program, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { byKey, EARLY, holdfastctl, numbered, Topics } from "../lib/subscriptions.mjs";

const t = new Topics();
const path = (name) => join(t.cluster.dir, name);
const bodies = (messages) => messages.map((m) => m.body);
const bindings = async (topic) => (await t.json(`subscription list --topic ${topic}`)).subscriptions;
let backups = 0;

async function backup(...options) {
  const file = path(`backup-${backups++}`);
  await t.json("backup", file, ...options);
  return file;
}

/** Returns the header frame and the remaining frames of a queue's import stream. */
function exported(file, name) {
  const stream = execFileSync(program("server", "holdfastd"), ["--backup-export", file, "--queue", name]);
  const size = 5 + stream.readUInt32LE(1);
  return { header: stream.subarray(0, size).toString("base64"), frames: stream.subarray(size) };
}

/** Runs holdfastctl on the admin port with a new access key that has the permissions in `rules`. */
async function withKey(id, rules, line) {
  writeFileSync(path(id), `${id}:${(await t.json(`key create ${id} --allow`, rules)).secret}\n`, { mode: 0o600 });
  const url = t.cluster.info.nodes[2].admin;
  return holdfastctl([...line.split(" "), "--url", url, "--ca", t.cluster.info.ca, "--key-file", path(id)]);
}

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 8192 } });
    t.node = 1;
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test("a deleted queue returns with its settings, passwords, order, dead letters and in-flight messages", async () => {
  await t.json("queue create orders lease-secs=77 key-mode=ordered max-ws-msg-len=1048576");
  await t.json("queue set orders delivery-rate=100000/s key-delivery-rate=900000/m");
  await t.json("queue tag orders team=billing");
  const sent = [...numbered(300), { body: "x".repeat(900000), publisherkey: "k0" }, { body: "later", delay: 3600 }];
  const ids = await t.publish("orders", sent);
  const consumer = await t.client("orders", "subscriber", { capacity: 1 });
  const dead = await consumer.message();
  await consumer.ask({ id: dead.id, ack: 0 });
  await consumer.message();
  await until(
    async () => JSON.parse((await t.ctl("backup", path("probe"), "--yes", "--json")).out).backlog_segments > 0,
  );
  const was = await t.show("orders");
  const file = await backup();
  await t.refused(5, /'orders' already exists.*--as/, `queue restore orders ${file}`);
  await t.refused(4, /the backup has no queue 'absent'/, `queue restore absent ${file}`);
  await t.refused(2, /queue name must have/, `queue restore orders ${file} --as a/b`);
  await t.json("queue delete orders --yes");
  consumer.drop();

  assert.equal((await t.json(`queue restore orders ${file}`)).messages, sent.length);
  await t.refused(5, /already been restored/, `queue restore orders ${file}`);
  const now = await t.show("orders");
  assert.deepEqual([now.settings, now.tags], [was.settings, { team: "billing" }]);
  assert.deepEqual(
    (await t.json("dlq list --queue orders")).messages.map((m) => m.id),
    [dead.id],
  );
  const got = await t.consume("orders", 300);
  assert.deepEqual(byKey(got), byKey(sent.slice(1, 301)));
  assert.deepEqual(got.map((m) => m.id).sort(), ids.slice(1, 301).sort());
  assert.equal((await t.show("orders")).delayed, 1);
});

test("an ordered queue keeps its order although its delayed messages are stored by ready time", async () => {
  await t.json("queue create timed key-mode=ordered");
  const sent = numbered(200).map((m, i) => ({ ...m, delay: 4 - (i % 4) }));
  await t.publish("timed", sent);
  const file = await backup();
  assert.deepEqual(byKey(await t.consume("timed", sent.length)), byKey(sent));
  await t.json("queue delete timed --yes");
  await t.json(`queue restore timed ${file}`);
  assert.deepEqual(byKey(await t.consume("timed", sent.length)), byKey(sent));
});

test("an import is closed to clients, ignores repeated data, continues after a failover, and can be cancelled", async () => {
  await t.json("queue create jobs");
  await t.publish("jobs", numbered(200));
  const file = await backup("--queue", "jobs");
  const { header, frames } = exported(file, "jobs");
  const half = frames.subarray(0, frames.length / 2).toString("base64");
  await t.json("queue delete jobs --yes");

  let { task } = await t.ask("import begin", header);
  const corrupt = Buffer.from(frames);
  corrupt[corrupt.length - 5] ^= 1;
  assert.match((await t.ask(`import write ${task} 0`, corrupt.toString("base64"))).error, /invalid or incomplete/);
  assert.match((await t.ask(`import finish ${task} ${frames.length}`)).error, /invalid or incomplete/);
  assert.equal((await t.json(`task cancel ${task}`)).state, "cancelled");
  await t.refused(4, /no queue/, "queue show jobs");

  ({ task } = await t.ask("import begin", header));
  const first = await t.ask(`import write ${task} 0`, half);
  assert.deepEqual(await t.ask(`import write ${task} 0`, half), first);
  assert.deepEqual(
    (await t.json("task list --queue jobs")).tasks.map((x) => [x.kind, x.state, x.moved, x.total]),
    [["import", "running", first.messages, 200]],
  );
  const early = await t.client("jobs", "subscriber", { capacity: 1 }).catch(() => null);
  assert.notEqual(early?.loginReply.status, "Success.");
  early?.drop();
  await t.failOver();
  const resumed = await t.ctl(`queue restore jobs ${file}`);
  assert.match(resumed.err, new RegExp(`continuing the import after ${first.messages} of 200`));
  assert.deepEqual(bodies(await t.consume("jobs", 200)), bodies(numbered(200)));
  assert.equal((await t.show("jobs")).messages, 0);
});

test("a queue and its dead-letter queue are linked again by name", async () => {
  await t.json("queue create failed");
  await t.json("queue create work dead-letter-queue=failed");
  await t.publish("work", numbered(3));
  await t.consume("work", 3, { ack: 0 });
  const file = await backup();
  for (const name of ["work", "failed"]) await t.json(`queue delete ${name} --yes`);
  assert.match((await t.ctl(`queue restore work ${file}`)).err, /dead-letter queue 'failed' does not exist/);
  await t.json(`queue restore failed ${file}`);
  assert.equal((await t.show("work")).settings["dead-letter-queue"], "failed");
  await t.json("msg move --queue failed");
  assert.deepEqual(bodies(await t.consume("work", 3)), ["0", "1", "2"]);
});

test("the commands explain how to recover the dead letters from before a queue was deleted", async () => {
  await t.json("queue create left");
  await t.json("queue create reborn dead-letter-queue=left");
  await t.publish("reborn", numbered(3));
  await t.consume("reborn", 3, { ack: 0 });
  const file = await backup();
  await t.json("queue delete reborn --yes");
  for (const line of [
    `queue restore reborn ${file}`,
    "dlq groups --queue reborn",
    "dlq redrive --all --queue reborn",
    "msg move --queue left",
  ]) {
    const { out, err } = await t.ctl(line);
    assert.match(out + err, /deleted.*'msg move --queue left --to /, line);
  }
  assert.equal((await t.json("dlq list --queue reborn")).left_in, "left");
  await t.json("msg move --queue left --to reborn");
  assert.deepEqual(bodies(await t.consume("reborn", 3)), ["0", "1", "2"]);
  assert.equal((await t.ctl("dlq groups --queue reborn")).out, "there are no dead letters\n");
});

test("the commands report the dead letters in former dead-letter queues", async () => {
  for (const name of ["old1", "old2", "fickle dead-letter-queue=old1", "loyal dead-letter-queue=old1"])
    await t.json(`queue create ${name}`);
  const fail = async (name) => {
    await t.publish(name, numbered(2));
    await t.consume(name, 2, { ack: 0 });
  };
  await fail("loyal");
  await fail("fickle");
  const { total, messages, left_in } = await t.json("msg search --state dead --queue fickle");
  assert.deepEqual([total, messages.length, left_in], [2, 2, undefined]);
  assert.equal((await t.ask(`msg inspect ${messages[0].id} --queue fickle`)).state, "dead");
  await t.json("queue set fickle dead-letter-queue=old2");
  await fail("fickle");
  await t.json("queue set fickle dead-letter-queue=");
  for (const line of ["dlq list", "dlq groups", "dlq purge --yes", "dlq redrive --count 1", "msg search --state dead"])
    assert.equal((await t.json(`${line} --queue fickle`)).left_in, "old2", line);
  await t.json("msg move --queue old2");
  const { code, out, err } = await t.ctl("dlq redrive --all --queue fickle");
  assert.match(out + err, /'old1' may hold dead letters/);
  assert.ok(code > 0);
  await t.json("queue set fickle dead-letter-queue=old1");
  assert.equal((await t.json("dlq redrive --all --queue fickle")).redriven, 2);
  await t.json("queue set fickle dead-letter-queue=");
  assert.equal((await t.json("dlq list --queue fickle")).left_in, undefined);
});

test("a topic returns with its archive and bindings, and a subscription catches up from that archive", async () => {
  const topic = await t.pair("cms");
  await t.json(`subscription create gone --topic ${topic}`);
  await t.publish(topic, numbered(20));
  await t.consume("cms", 20);
  await t.json("queue create marker"); // Advances the time of the state past that of the last message.
  const file = await backup("--with-archive");
  await t.json(`topic delete ${topic} --yes`);
  await t.json("queue delete gone --yes");
  const restored = await t.ctl(`topic restore ${topic} ${file}`);
  assert.match(restored.out, /20 archived messages/);
  assert.match(restored.err, /'gone' is not bound/);
  await t.publish(topic, numbered(2, 20));
  assert.deepEqual(byKey(await t.consume("cms", 2)), byKey(numbered(2, 20)));
  const since = new Date((await t.json(`topic show ${topic}`)).archive_since_ms).toISOString();
  await t.json(`replay start --subscription cms --from ${since}`);
  assert.deepEqual(byKey(await t.consume("cms", 22)), byKey(numbered(22)));

  await t.json(`queue restore gone ${file}`);
  assert.equal((await bindings(topic)).length, 2);
  assert.equal((await t.show("gone.dlq")).kind, "dlq");
  assert.deepEqual(byKey(await t.consume("gone", 22)), byKey(numbered(22)));

  await t.json(`topic restore ${topic} ${file} --as copy`);
  assert.deepEqual(await bindings("copy"), []);
});

test("a restored subscription and its copy keep their dead letters", async () => {
  const topic = await t.pair("failing");
  const ids = await t.publish(topic, numbered(3));
  await t.consume("failing", 3, { ack: 0 });
  const file = await backup();
  await t.json("subscription delete failing --yes");
  await t.json(`queue restore failing ${file}`);
  await t.json(`queue restore failing ${file} --as failing-old`);
  for (const name of ["failing", "failing-old"]) {
    const { messages, note } = await t.json(`dlq list --queue ${name}`);
    assert.deepEqual([messages.map((m) => m.id), note], [ids, undefined]);
  }
});

test("a copy has the unread messages of the original, but not its subscription or retention", async () => {
  await t.json("topic create feed");
  await t.json("subscription create reader --topic feed retention-secs=3600");
  await t.publish("feed", numbered(3));
  await t.json("subscription pause reader");
  await t.publish("feed", numbered(4));
  const { out, err } = await t.ctl(`queue restore reader ${await backup()} --as reader-old`);
  assert.match(out, /with 7 messages/);
  assert.match(err, /does nothing by itself.*msg move --queue reader-old --to reader'/);
  await t.publish("feed", numbered(1));
  const copy = await t.show("reader-old");
  assert.deepEqual([copy.messages, copy.settings["retention-secs"], (await bindings("feed")).length], [7, 0, 1]);
  await t.json("subscription bind reader-old --topic feed");
  await t.publish("feed", numbered(1));
  t.made["reader-old"] = t.made.reader;
  await t.consume("reader-old", 8);
});

async function subscribeWithSns(topic, queue) {
  const key = { id: queue, secret: (await t.ask(`key create ${queue} --allow *:admin`)).secret };
  const form = new URLSearchParams({
    Action: "Subscribe",
    Protocol: "sqs",
    TopicArn: `arn:aws:sns:local:000000000000:${topic}`,
    Endpoint: `arn:aws:sqs:local:000000000000:${queue}`,
  });
  await until(
    async () =>
      (
        await HttpConnection.once(
          t.cluster.info.nodes[t.node].sqs,
          sqsRequest(key, undefined, String(form), { service: "sns" }),
        )
      ).status === 200,
  );
}

/** Checks that the queue delivers exactly these bodies in this order, and that it has missed nothing. */
async function deliversOnce(name, expected) {
  const got = bodies(await t.consume(name, expected.length));
  assert.deepEqual(
    got.map((body) => JSON.parse(body).Message ?? body),
    expected,
    name,
  );
  const own = async () => (await t.ask("subscription list")).subscriptions.filter((s) => s.subscription === name);
  await until(async () => (await own()).every((s) => s.state === "live" && s.missed === 0));
  await until(async () => (await t.ask(`queue show ${name}`)).messages === 0);
}

const plain = (count, first) => numbered(count, first).map(({ body }) => ({ body, kind: body % 2 ? "odd" : "even" }));

for (const [number, [what, options, steps]] of [
  ["the topic and then the queues", [], ["-queues", "-topic", "topic", "queues"]],
  ["the queues and then the topic", ["--with-archive"], ["-queues", "-topic", "queues", "topic"]],
  ["only the queues", ["--no-secrets"], ["-queues", "queues"]],
  ["only the topic", [], ["-topic", "topic"]],
  ["the queues beside a new topic of the same name", [], ["-queues", "-topic", "new", "queues"]],
].entries()) {
  test(`subscriptions get each unread message once after a restore of ${what}`, async () => {
    const names = ["behind", "paused", "odd", "sns", "live"].map((kind) => kind + number);
    const [behind, paused, odd, sns, live] = names;
    const topic = await t.pair(behind, "max-messages=4");
    for (const name of [paused, live]) await t.json(`subscription create ${name} --topic ${topic}`);
    for (const name of [odd, sns]) await t.json(`queue create ${name} max-messages=4`);
    await t.json(`subscription bind ${odd} --topic ${topic} --kinds odd`);
    await subscribeWithSns(topic, sns);
    await t.publish(topic, plain(2));
    await t.json(`subscription pause ${paused}`);
    await t.publish(topic, plain(18, 2));
    const file = await backup(...options);
    for (const step of steps) {
      if (step === "-queues") for (const name of names) await t.json(`queue delete ${name} --yes`);
      if (step === "queues") for (const name of names) await t.json(`queue restore ${name} ${file}`);
      if (step === "-topic") await t.json(`topic delete ${topic} --yes`);
      if (step === "topic") await t.json(`topic restore ${topic} ${file}`);
      if (step === "new") await t.json(`topic create ${topic}`).then(() => t.publish(topic, plain(22, 20)));
    }
    assert.equal((await bindings(topic)).find((s) => s.subscription === paused).state, "paused");
    await t.json(`subscription resume ${paused}`);
    if (!steps.includes("new")) await t.publish(topic, plain(22, 20));
    await Promise.all(
      names.map((name) =>
        deliversOnce(
          name,
          bodies(plain(42)).filter((body) => name !== odd || body % 2),
        ),
      ),
    );
  });
}

test("a restored topic does not repeat what its queue has read since the backup", async () => {
  const topic = await t.pair("onward", "max-messages=4");
  await t.publish(topic, plain(12));
  const file = await backup();
  await deliversOnce("onward", bodies(plain(12)));
  await t.json(`topic delete ${topic} --yes`);
  assert.match((await t.ctl(`topic restore ${topic} ${file}`)).err, /'onward' skips 8 messages/);
  await t.publish(topic, plain(2, 12));
  await deliversOnce("onward", bodies(plain(2, 12)));
});

test("a restored queue does not mistake reused sequence numbers for its unread messages", async () => {
  const topic = await t.pair("fork", "max-messages=100");
  const save = (name) => t.json("backup", path(name), "--with-archive");
  const restoreTopic = async (name) => {
    await t.json(`topic delete ${topic} --yes`);
    return t.ctl(`topic restore ${topic} ${path(name)}`);
  };
  await t.json("subscription pause fork");
  await t.publish(topic, plain(2));
  await save("older");
  await t.publish(topic, plain(2, 2));
  await save("newer");
  assert.doesNotMatch((await restoreTopic("older")).err, /will again receive/);
  await t.json("queue delete fork --yes");
  await t.publish(topic, plain(3, 4));
  await save("forked");
  await restoreTopic("forked");
  assert.equal((await t.json(`queue restore fork ${path("newer")}`)).messages, 4);
  await t.json("subscription resume fork");
  await deliversOnce("fork", bodies(plain(7)));
});

test("a restored queue gets the rest of a running replay, with and without its topic", async () => {
  const topic = await t.pair("again", "max-messages=4");
  await t.publish(topic, plain(12));
  await deliversOnce("again", bodies(plain(12)));
  await t.json(`replay start --subscription again --from ${EARLY} --no-wait`);
  await until(async () => (await t.show("again")).messages === 2);
  const file = await backup("--queue", "again");
  for (const hasTopic of [true, false]) {
    await t.json("queue delete again --yes");
    if (!hasTopic) await t.json(`topic delete ${topic} --yes`);
    assert.equal((await t.json(`queue restore again ${file}`)).messages, hasTopic ? 2 : 12);
    await deliversOnce("again", bodies(plain(12)));
  }
});

test("a restore counts and reports the messages that neither the backup nor the archive has", async () => {
  await t.json("topic create bare archive-max-bytes=0");
  await t.json("subscription create gap --topic bare");
  await t.json("subscription pause gap");
  await t.publish("bare", plain(3));
  const file = await backup();
  await t.json("queue delete gap --yes");
  await t.publish("bare", plain(4));
  assert.match((await t.ctl(`queue restore gap ${file}`)).err, /'gap' has missed 4 messages of the topic 'bare'/);
  assert.equal((await bindings("bare"))[0].missed, 4);
  await until(async () => /has missed 4 messages/.test((await t.ctl("problems")).out));
  assert.deepEqual(bodies(await t.consume("gap", 3)), bodies(plain(3)));
});

test("only an administrator of the cluster can restore, also under a new name and over the admin port", async () => {
  await t.json("queue create mail");
  await t.publish("mail", numbered(5));
  const file = await backup("--queue", "mail");
  assert.equal((await withKey("narrow", "mail*:admin", `queue restore mail ${file} --as mail2`)).code, 8);
  const allowed = await withKey("wide", "*:admin", `queue restore mail ${file} --as mail2`);
  assert.equal(allowed.out, "queue mail2 is restored with 5 messages\n", allowed.err);
  t.made.mail2 = t.made.mail;
  assert.deepEqual(bodies(await t.consume("mail2", 5)), bodies(numbered(5)));
  assert.equal((await t.show("mail")).messages, 5);
});

test("backup - writes a valid backup to standard output, and a truncated backup restores nothing", async () => {
  for (const options of [["--with-archive"], ["--queue", "mail"]]) {
    const args = ["backup", "-", ...options, "--socket", t.cluster.info.nodes[t.node].socket];
    const result = spawnSync(program("ctl", "holdfastctl"), args, {
      maxBuffer: 1 << 28,
      env: { ...process.env, TMPDIR: t.cluster.dir },
    });
    assert.equal(result.status, 0, String(result.stderr));
    writeFileSync(path("piped"), result.stdout);
    assert.match((await holdfastctl(["backup", "verify", path("piped")])).out, /queue mail +5 messages/);
  }
  writeFileSync(path("short"), readFileSync(path("piped")).subarray(0, -1));
  await t.refused(1, /incomplete/, `queue restore mail ${path("short")} --as mail3`);
  await t.refused(4, /no queue/, "queue show mail3");
});
