// Tests of "queue move" and "topic move" between two clusters of one node. tests/drills/move adds load and failovers.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { copyFileSync, writeFileSync } from "node:fs";
import { connect } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import * as rabbit from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import { Client, Cluster, program, until } from "../lib/harness.mjs";
import { HttpConnection, outcome, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let source, target;

/** Runs holdfastctl on the source's control socket, or without a socket for "context". */
function ctl(...args) {
  const socket = args[0].endsWith("context") ? [] : ["--socket", source.info.nodes[0].socket];
  const env = { ...process.env, XDG_CONFIG_HOME: join(source.dir, "config") };
  return spawnSync(program("ctl", "holdfastctl"), [...socket, ...args], { env, cwd: source.dir, encoding: "utf8" });
}

const move = (noun, name, ...more) => ctl(noun, "move", name, "--to", "new", "--yes", "--drain", "0", ...more);
const succeeds = ({ status, stderr }) => assert.equal(status, 0, stderr);
const show = (cluster, name) => cluster.ctl(1, "queue", "show", name);

function fails({ status, stderr }, text) {
  assert.notEqual(status, 0);
  assert.match(stderr, text);
}

/** Sends a command that holdfastctl does not offer to a control socket. Returns the JSON of the reply. */
async function send(cluster, ...argv) {
  const socket = connect(cluster.info.nodes[0].socket);
  socket.write(`${JSON.stringify({ argv })}\n`);
  const [line] = await once(createInterface(socket), "line").finally(() => socket.destroy());
  assert.equal(JSON.parse(line).exit, 0, line);
  return JSON.parse(line).json;
}

const sendFence = (cluster, ...args) => send(cluster, "queue", "fence", ...args);

/** Takes a move through the phases, as a command does that is then interrupted. */
async function fence(name, ...phases) {
  const ids = [randomUUID(), (await sendFence(target, name, "status")).cluster];
  for (const phase of phases) await sendFence(source, name, phase, ...ids);
  return ids[0];
}

const sqs = (cluster, action, name, more = {}, key = cluster.info.access_key) =>
  HttpConnection.once(
    cluster.info.nodes[0].sqs,
    sqsRequest(key, action, { QueueUrl: `http://localhost/000000000000/${name}`, ...more }),
  );

before(async () => {
  [source, target] = [await Cluster.up({ nodes: 1 }), await Cluster.up({ nodes: 1 })];
  for (const [name, { info, dir }] of Object.entries({ new: target, old: source }))
    succeeds(
      ctl(
        "context",
        "set",
        name,
        "--url",
        info.nodes[0].admin,
        "--ca",
        info.ca,
        "--key-file",
        join(dir, "access-key.json"),
      ),
    );
});
after(() => [source, target].forEach((cluster) => cluster?.down()));

test("exchanges keep their names, flags and bindings in a restore and a move", async (t) => {
  t.after(rabbit.closeAll);
  const open = async (cluster) =>
    rabbit.openChannel(await rabbit.connect(cluster.info.nodes[0].amqp, { vhost: "shop" }));
  const long = `Contracts:${"x".repeat(240)}`;
  async function declare(channel) {
    await channel.assertExchange("in", "topic", { alternateExchange: "rest" });
    await channel.assertExchange("middle", "fanout", { autoDelete: true, internal: true });
    await channel.assertExchange(long, "direct");
    await channel.assertExchange("rest", "fanout");
  }
  async function check(channel) {
    for (const key of ["a.1", "a.2", "a.3", "b"]) await rabbit.publish(channel, "in", key, key);
    for (const key of ["a.1", "a.3", "b"]) assert.equal(String((await rabbit.get(channel, "out")).content), key);
    await declare(channel);
    await assert.rejects(channel.assertExchange(long, "fanout"), /406.*inequivalent arg 'type'/);
  }
  const channel = await open(source);
  await declare(channel);
  await channel.assertQueue("out");
  await channel.bindExchange("middle", "in", "a.*");
  await channel.bindExchange(long, "middle", "");
  await channel.bindExchange("middle", long, "a.1");
  for (const key of ["a.1", "a.2", "a.3"]) await channel.bindQueue("out", long, key);
  await channel.unbindQueue("out", long, "a.2");
  await channel.bindQueue("out", "rest", "");
  const listed = ctl("subscription", "list", "--json").stdout;
  assert.match(listed, /topics\/shop~middle/);
  assert.doesNotMatch(listed, /queue_missing/);

  succeeds(ctl("backup", "exchanges.backup"));
  await channel.deleteExchange("middle");
  succeeds(ctl("topic", "restore", "shop~middle", "exchanges.backup"));
  await check(channel);
  await rabbit.closeAll();

  fails(move("queue", "shop~out"), /would stay/);
  succeeds(move("topic", "shop~middle", "--keys", "ignore"));
  await check(await open(target));
});

test("a queue moves with its dead-letter exchange, and goes on forwarding", async (t) => {
  t.after(rabbit.closeAll);
  const open = async (cluster) => rabbit.openChannel(await rabbit.connect(cluster.info.nodes[0].amqp));
  let channel = await open(source);
  await channel.assertExchange("due", "fanout");
  await channel.assertQueue("narrow", { maxLength: 1, overflow: "reject-publish" });
  await channel.bindQueue("narrow", "due", "");
  await channel.assertQueue("second", { messageTtl: 0, deadLetterExchange: "due" });
  await channel.assertQueue("first", { messageTtl: 0, deadLetterExchange: "", deadLetterRoutingKey: "second" });
  for (const body of "ab") await rabbit.publish(channel, "", "second", body);
  await rabbit.closeAll();
  succeeds(move("queue", "second", "--keys", "ignore"));
  channel = await open(target);
  await rabbit.publish(channel, "", "first", "c");
  for (const body of "abc") assert.equal(String((await rabbit.get(channel, "narrow")).content), body);
});

test("queues that are each other's dead-letter queue keep the sources of their dead letters in a move", async () => {
  const names = ["ping", "pong"];
  for (const name of names) source.ctl(1, "queue", "create", name);
  for (const [i, name] of names.entries()) {
    source.ctl(1, "queue", "set", name, `dead-letter-queue=${names[1 - i]}`);
    const { MessageId } = JSON.parse((await sqs(source, "SendMessage", name, { MessageBody: name })).text);
    succeeds(ctl("dlq", "move", MessageId, "--queue", name));
  }
  const moved = move("queue", "ping", "--keys", "ignore");
  succeeds(moved);
  assert.doesNotMatch(moved.stderr, /does not exist/);
  for (const name of names) target.ctl(1, "dlq", "redrive", "--count", "1", "--queue", name);
  for (const name of names) {
    const { Messages } = JSON.parse((await sqs(target, "ReceiveMessage", name, { MaxNumberOfMessages: 10 })).text);
    assert.deepEqual(
      Messages?.map((m) => m.Body),
      [name],
    );
  }
});

test("a dead letter keeps its source in a move after the source has changed its dead-letter queue", async () => {
  for (const name of ["former", "holder"]) source.ctl(1, "queue", "create", name);
  source.ctl(1, "queue", "set", "former", "dead-letter-queue=holder");
  const { MessageId } = JSON.parse((await sqs(source, "SendMessage", "former", { MessageBody: "left" })).text);
  succeeds(ctl("dlq", "move", MessageId, "--queue", "former"));
  succeeds(ctl("queue", "set", "former", "dead-letter-queue="));
  source.ctl(1, "queue", "set", "holder", "dead-letter-queue=former");
  succeeds(move("queue", "holder", "--keys", "ignore"));
  target.ctl(1, "msg", "move", "--queue", "holder", "--count", "1");
  const { Messages } = JSON.parse((await sqs(target, "ReceiveMessage", "former")).text);
  assert.equal(Messages?.[0].Body, "left");
});

test("the contexts are listed by name", () => {
  assert.match(ctl("context", "list").stdout, /\bnew\b[^]*\bold\b/);
});

test("a closed fence disconnects or rejects the clients of every protocol, also after a restart", async () => {
  const node = source.info.nodes[0];
  const key = source.info.access_key;
  const subscriber = await source.subscriber(1);
  assert.equal((await (await source.publisher()).ask({ body: "in flight" })).status, "Success.");
  await subscriber.message();
  const attached = await Connection.open(node.amqp);
  await attached.sender("demo");
  await fence("demo", "draining", "closed");
  await subscriber.closed;
  assert.match(await attached.ended(), /^amqp:connection:forced/);
  source.run("stop", "1");
  source.run("start", "1");

  await assert.rejects(source.publisher(), /closed/);
  assert.equal(
    (await (await Client.open(node.url, source.ca)).ask(source.login("publisher", { extended: true }))).code,
    508,
  );
  await assert.rejects((await Connection.open(node.amqp)).receiver("demo"), /amqp:connection:forced/);
  await assert.rejects(
    (await (await Connection.open(node.amqp)).relay()).send({ to: "queues/demo", body: "x" }),
    /amqp:connection:forced/,
  );
  const http = await HttpConnection.open(node.sqs);
  assert.equal((await http.ask(sqsRequest(key, "CreateQueue", { QueueName: "demo" }))).status, 503);
  await http.closed;
  assert.equal(
    outcome(await HttpConnection.once(node.sqs, smqRequest(key, "GET", "/queues/demo/messages"))),
    "500 InternalError",
  );

  source.ctl(1, "queue", "create", "other");
  source.ctl(1, "topic", "create", "other");
  fails(ctl("pub", "x", "--queue", "demo"), /moved|moving/);
  fails(ctl("msg", "purge", "--queue", "demo", "--yes"), /moving/);
  fails(ctl("msg", "move", "--queue", "other", "--to", "demo"), /moved|moving/);
  fails(ctl("queue", "delete", "demo", "--yes"), /moving/);
  fails(ctl("queue", "set", "other", "dead-letter-queue=demo"), /moving/);
  fails(ctl("subscription", "bind", "demo", "--topic", "other"), /moved|moving/);
});

test("an abort reopens the queue with its messages, but is rejected after the commit", async () => {
  succeeds(move("queue", "demo", "--abort"));
  const subscriber = await source.subscriber(1);
  assert.equal((await subscriber.message()).body, "in flight");
  await subscriber.drop();
  await fence("other", "draining", "closed", "committed");
  fails(move("queue", "other", "--abort"), /cannot abort/);
  succeeds(move("queue", "other")); // The move resumes without its backup file.
  assert.equal(show(source, "other").move_phase, "moved");
  assert.equal(outcome(await sqs(target, "SendMessage", "other", { MessageBody: "x" })), "200");
});

test("a move waits for a withdrawn job like for a message in flight, and leaves it behind", async () => {
  source.ctl(1, "queue", "create", "withdrawn");
  source.ctl(1, "pub", "withdrawn", "old", "--job-id", "a");
  await sqs(source, "ReceiveMessage", "withdrawn", { VisibilityTimeout: 600 });
  source.ctl(1, "pub", "withdrawn", "new", "--job-id", "a", "--replace");
  const moved = ctl("queue", "move", "withdrawn", "--to", "new", "--yes", "--drain", "1");
  succeeds(moved);
  assert.match(moved.stderr, /waiting up to 1 s for 1 message in flight\n.*does not wait for 1 withdrawn job/);
  assert.doesNotMatch(moved.stderr, /redeliver/);
  const { Messages } = JSON.parse((await sqs(target, "ReceiveMessage", "withdrawn", { MaxNumberOfMessages: 9 })).text);
  assert.deepEqual(
    Messages.map(({ Body }) => Body),
    ["new"],
  );
});

test("a moved queue keeps its delivery rates", async () => {
  source.ctl(1, "queue", "create", "limited");
  for (const MessageGroupId of "aabc")
    await sqs(source, "SendMessage", "limited", { MessageBody: "x", MessageGroupId });
  source.ctl(1, "queue", "set", "limited", "key-delivery-rate=1/h", "delivery-rate=90/m", "delivery-burst=9");
  const { settings } = show(source, "limited");
  succeeds(move("queue", "limited"));
  await sqs(target, "ReceiveMessage", "limited", { MaxNumberOfMessages: 10 });
  const moved = show(target, "limited");
  assert.deepEqual([moved.settings, moved.messages, moved.delivered_total], [settings, 4, 3]);
});

test("a move continues the ledger and the outcomes, including durability 0, and does not report old expiry again", async () => {
  source.ctl(1, "queue", "create", "counted", "default-durability=0", "retention-secs=1");
  const add = () => sqs(source, "SendMessage", "counted", { MessageBody: "x" });
  await add();
  await until(
    async () =>
      (await sqs(source, "GetQueueAttributes", "counted", { AttributeNames: ["All"] })) &&
      show(source, "counted").messages === 0,
  );
  source.ctl(1, "queue", "set", "counted", "retention-secs=3600");
  await add();
  fails(move("queue", "counted"), /messages of durability 0, which a move would lose/);
  succeeds(ctl("msg", "purge", "--queue", "counted", "--yes"));
  source.ctl(1, "queue", "set", "counted", "default-durability=2");
  await add();
  assert.match(ctl("queue", "show", "counted").stdout, /^removed without an ack: deleted 1, expired_undelivered 1$/m);
  const { ledger } = show(source, "counted");
  const finished = source.ctl(1, "msg", "outcomes", "counted");
  assert.equal(finished.outcomes.length, 2);
  succeeds(move("queue", "counted"));
  assert.deepEqual(target.ctl(1, "msg", "outcomes", "counted"), finished);
  assert.deepEqual(show(target, "counted").ledger, { ...ledger, entered: 3 });
  target.ctl(1, "queue", "set", "counted", "retention-secs=7200"); // This schedules the notifications that are due.
  const { status, stdout } = ctl("notifications", "--socket", target.info.nodes[0].socket);
  assert.deepEqual([status, /msg.expired/.test(stdout)], [0, false]);
});

test("a moved job keeps its id and its time, and cannot be changed behind the fence", async () => {
  source.ctl(1, "queue", "create", "pending");
  for (const job of ["a", "b"]) succeeds(ctl("pub", "pending", "x", "--job-id", job, "--at", "2099-01-01"));
  succeeds(ctl("job", "cancel", "pending", "b", "--request-id", "r"));
  succeeds(ctl("pub", "pending", "x", "--job-id", "b"));
  const shown = source.ctl(1, "job", "show", "pending", "a");
  await fence("pending", "draining", "closed");
  fails(ctl("job", "cancel", "pending", "a"), /moving/);
  succeeds(move("queue", "pending"));
  assert.deepEqual(target.ctl(1, "job", "show", "pending", "a"), shown);
  target.ctl(1, "job", "cancel", "pending", "b", "--request-id", "r");
  assert.equal(target.ctl(1, "pub", "pending", "y", "--job-id", "b").job, "kept");
});

test("a control connection that only reads learns that its queue has moved", async () => {
  const { nodes, access_key: key } = source.info;
  source.ctl(1, "queue", "create", "polled");
  const control = await Client.open(`${nodes[0].url}$control`, source.ca);
  await control.ask({ username: key.id, password: key.secret });
  const reads = [
    { cmd: "queue show", name: "polled" },
    { cmd: "job show", queue: "polled", job: "a" },
    { cmd: "schedule show", queue: "polled", name: "a" },
    { cmd: "schedule list", queue: "polled" },
  ];
  assert.equal((await control.ask(reads[0])).result.messages, 0);
  succeeds(move("queue", "polled", "--keys", "ignore"));
  const codes = [];
  for (const read of reads) codes.push((await control.ask(read)).code);
  await control.drop();
  assert.deepEqual(codes, [508, 508, 508, 508]);
  assert.equal(show(source, "polled").move_phase, "moved");
});

test("a move that is not safe is rejected and changes nothing", () => {
  source.ctl(1, "queue", "create", "shared");
  for (const name of ["a", "b"]) source.ctl(1, "queue", "create", name, "dead-letter-queue=shared");
  fails(move("queue", "a"), /the queue b would stay, but sends its dead letters to shared/);
  fails(move("queue", "demo"), /already has a queue or topic named demo/);
  fails(ctl("queue", "move", "demo", "--to", "old", "--yes"), /refers to the source cluster/);
  fails(move("queue", "missing"), /there is no queue/);
  assert.equal(show(source, "a").move_phase, undefined);
});

test("a move stops if the target has gained a queue with the same name, and offers only remedies that work", async () => {
  source.ctl(1, "queue", "create", "taken");
  target.ctl(1, "queue", "create", "taken");
  await fence("taken", "draining");
  const closed = move("queue", "taken");
  fails(closed, /the target cluster has a queue or topic named taken .* Save any messages[^]*add --abort/);
  assert.doesNotMatch(closed.stderr, /--as/);
  succeeds(move("queue", "taken", "--abort"));

  await fence("taken", "draining", "closed", "committed");
  const committed = move("queue", "taken");
  fails(committed, /Repeat the command to resume it/);
  assert.doesNotMatch(committed.stderr, /--abort/);
  target.ctl(1, "queue", "delete", "taken", "--yes");
  succeeds(move("queue", "taken"));
});

test("a committed move does not mistake a restore for its own copy", async () => {
  const older = join(source.dir, "older.backup");
  source.ctl(1, "queue", "create", "replaced");
  succeeds(ctl("backup", older));
  succeeds(ctl("pub", "newer", "--queue", "replaced"));
  await fence("replaced", "draining", "closed", "committed");
  target.ctl(1, "queue", "restore", "replaced", older);
  fails(move("queue", "replaced"), /the target cluster has a queue or topic named replaced/);
  assert.equal(show(source, "replaced").messages, 1);
  target.ctl(1, "queue", "delete", "replaced", "--yes");
  succeeds(move("queue", "replaced"));
  assert.equal(show(target, "replaced").messages, 1);
});

/** Imports a queue from a new backup of the source into the target, but does not open it. Returns the task and its offset. */
async function sendImport(name, ...moveId) {
  const file = join(source.dir, `${randomUUID()}.backup`);
  succeeds(ctl("backup", file));
  const stream = spawnSync(program("server", "holdfastd"), ["--backup-export", file, "--queue", name]).stdout;
  const headerSize = 5 + stream.readUInt32LE(1);
  const { task } = await send(target, "import", "begin", stream.subarray(0, headerSize).toString("base64"), ...moveId);
  return send(target, "import", "write", task, "0", stream.subarray(headerSize).toString("base64"));
}

test("a move and its abort leave an unrelated restore running", async () => {
  source.ctl(1, "queue", "create", "busy");
  succeeds(ctl("pub", "x", "--queue", "busy"));
  const { task } = await sendImport("busy");
  await fence("busy", "draining", "closed");
  fails(move("queue", "busy"), /the target cluster has a queue or topic named busy/);
  succeeds(move("queue", "busy", "--abort"));
  assert.equal((await send(target, "task", "show", task)).state, "running");
});

test("a move without its backup file replaces its own partial copy", async () => {
  source.ctl(1, "queue", "create", "partial");
  succeeds(ctl("pub", "x", "--queue", "partial"));
  const { task } = await sendImport("partial", await fence("partial", "draining", "closed"));
  succeeds(move("queue", "partial"));
  assert.notEqual(target.ctl(1, "task", "list", "--queue", "partial").tasks[0].task, task);
});

test("a resumed move keeps a copy that it has opened from an earlier backup file", async () => {
  source.ctl(1, "queue", "create", "half-dead");
  source.ctl(1, "queue", "create", "half", "dead-letter-queue=half-dead");
  succeeds(ctl("pub", "old", "--queue", "half"));
  const id = await fence("half", "draining", "closed", "committed");
  const { task, offset } = await sendImport("half-dead", id);
  await send(target, "import", "finish", task, String(offset));
  target.ctl(1, "pub", "new", "--queue", "half-dead");
  // The first attempt fails and leaves a new backup file, from which the opened queue was not imported.
  target.ctl(1, "queue", "create", "half");
  fails(move("queue", "half"), /has a queue or topic named half that/);
  target.ctl(1, "queue", "delete", "half", "--yes");
  succeeds(move("queue", "half"));
  assert.deepEqual(
    ["half", "half-dead"].map((name) => show(target, name).messages),
    [1, 1],
  );
});

test("a topic moves with its subscribed queues, their dead letters and their access keys", async () => {
  const key = source.ctl(1, "key", "create", "news", "--allow", "news*:publish,consume");
  source.ctl(1, "topic", "create", "news");
  source.ctl(1, "subscription", "create", "news-own", "--topic", "news");
  source.ctl(1, "queue", "create", "news-dead");
  source.ctl(1, "queue", "create", "news-bound", "dead-letter-queue=news-dead");
  source.ctl(1, "subscription", "bind", "news-bound", "--topic", "news");
  for (const MessageBody of ["1", "2"])
    assert.equal(outcome(await sqs(source, "SendMessage", "news", { MessageBody }, key)), "200");
  for (const queue of ["news-own", "news-bound"]) {
    const [{ MessageId }] = JSON.parse((await sqs(source, "ReceiveMessage", queue)).text).Messages;
    source.ctl(1, "dlq", "move", MessageId, "--queue", queue);
  }
  fails(move("queue", "news-bound"), /Use 'topic move news'/);
  fails(move("topic", "news"), /the access key 'news'/);
  succeeds(move("topic", "news", "--keys", "copy"));

  assert.equal((await sqs(source, "SendMessage", "news", { MessageBody: "old" }, key)).status, 503);
  assert.equal(outcome(await sqs(target, "SendMessage", "news", { MessageBody: "3" }, key)), "200");
  const names = ["news-own", "news-own.dlq", "news-bound", "news-dead"];
  assert.deepEqual(
    names.map((name) => show(target, name).messages),
    [2, 1, 2, 1],
  );
  assert.deepEqual(
    names.map((name) => show(source, name).messages),
    [0, 0, 0, 0],
  );
  target.ctl(1, "msg", "move", "--queue", "news-dead"); // The dead letter still knows its source queue.
  assert.equal(show(target, "news-bound").messages, 3);
  succeeds(move("topic", "news"));
  succeeds(ctl("queue", "delete", "news-own", "--yes"));
});

test("a move checks and copies the keys of its queues, but does not resume a revoked key's schedule", async () => {
  const { secret } = source.ctl(1, "key", "create", "deployer", "--allow", "wire*:admin,publish");
  source.ctl(1, "topic", "create", "wire");
  const node = ["--url", source.info.nodes[0].admin, "--ca", source.info.ca];
  for (const line of [
    "subscription create wire-own --topic wire",
    "schedule create s --topic wire --every 1d --body x",
  ])
    succeeds(
      spawnSync(program("ctl", "holdfastctl"), [...node, ...line.split(" ")], {
        env: { ...process.env, HOLDFAST_ACCESS_KEY: `deployer:${secret}` },
        encoding: "utf8",
      }),
    );
  fails(move("topic", "wire"), /the access key 'deployer'/);
  target.ctl(1, "key", "create", "deployer", "--allow", "wire*:admin");
  fails(move("topic", "wire", "--keys", "copy"), /'deployer' has another secret/);
  target.ctl(1, "key", "delete", "deployer", "--yes");
  succeeds(move("topic", "wire", "--keys", "copy"));
  assert.equal(target.ctl(1, "subscription", "show", "wire-own").state, "live");

  // Another move must not undo the revocation in the target.
  target.ctl(1, "key", "delete", "deployer", "--yes");
  source.ctl(1, "queue", "create", "wire2");
  for (const more of [["--dry-run"], []])
    fails(move("queue", "wire2", "--keys", "copy", ...more), /--force.*schedule s -> topics\/wire/);
  fails(move("queue", "wire2", "--keys", "copy", "--force", "--abort"), /cannot be combined/);
  succeeds(move("queue", "wire2", "--keys", "copy", "--force"));
  assert.equal(target.ctl(1, "key", "show", "deployer").id, "deployer");
});

test("a move copies a key without a secret, which clients with certificates can use", () => {
  const input = JSON.stringify({ keys: { device: { allow: "sensor:publish" } }, queues: { sensor: {} } });
  const script = 'cat | "$0" definitions apply - --socket "$1"';
  const args = ["-c", script, program("ctl", "holdfastctl"), source.info.nodes[0].socket];
  succeeds(spawnSync("sh", args, { input, encoding: "utf8" }));
  fails(move("queue", "sensor"), /the access key 'device'/);
  succeeds(move("queue", "sensor", "--keys", "copy"));
  assert.ok(target.ctl(1, "key", "list").keys.some(({ id }) => id === "device"));
});

test("a move copies the expiry of a key, and is refused if the key has expired only in the target", () => {
  const key = source.ctl(1, "key", "create", "brief", "--allow", "brief*:publish", "--expires", "30d");
  for (const name of ["brief1", "brief2"]) source.ctl(1, "queue", "create", name);
  succeeds(move("queue", "brief1", "--keys", "copy"));
  assert.equal(target.ctl(1, "key", "show", "brief").expires_ms, key.expires_ms);
  target.ctl(1, "key", "set", "brief", "--expires", "now");
  fails(move("queue", "brief2", "--keys", "copy"), /'brief' has expired in the target/);
  target.ctl(1, "key", "set", "brief", "--expires", "never");
  const moved = move("queue", "brief2");
  succeeds(moved);
  assert.match(moved.stderr, /another expiry/);
});

test("a move stops before its commit if the target lacks a subscription or a dead-letter link", async () => {
  source.ctl(1, "topic", "create", "feed");
  for (const name of ["feed-bound", "work", "work-dead"]) source.ctl(1, "queue", "create", name);
  // This backup predates the links, so its import has the same result as an import whose links the target rejects.
  const unlinked = join(source.dir, "unlinked.backup");
  succeeds(ctl("backup", unlinked));
  source.ctl(1, "subscription", "bind", "feed-bound", "--topic", "feed");
  source.ctl(1, "queue", "set", "work", "dead-letter-queue=work-dead");
  for (const name of ["topics/feed", "work"])
    copyFileSync(unlinked, join(source.dir, `holdfast-move-${await fence(name, "draining", "closed")}.backup`));

  fails(move("topic", "feed"), /accepted only 0 of the 1 subscriptions of topics\/feed.*repeat the command/);
  assert.equal((await sendFence(source, "topics/feed", "status")).phase, "closed");
  succeeds(move("topic", "feed"));
  assert.equal(target.ctl(1, "subscription", "list", "--topic", "feed").subscriptions.length, 1);

  fails(move("queue", "work"), /work does not send its dead letters to work-dead/);
  succeeds(move("queue", "work", "--abort"));
  assert.equal(show(source, "work").move_phase, undefined);
  assert.equal((await sendFence(target, "work", "status")).phase, "absent");
});

test("a moved topic does not repeat the messages that it accepted at the time of the backup", async () => {
  // An import sets the topic's clock ten minutes ahead, so that no message is older than the backup.
  const file = join(source.dir, "template.backup");
  source.ctl(1, "topic", "create", "template");
  succeeds(ctl("backup", file));
  const stream = spawnSync(program("server", "holdfastd"), [
    "--backup-export",
    file,
    "--queue",
    "topics/template",
    "--as",
    "late",
  ]).stdout;
  const position = stream.subarray(5 + stream.readUInt32LE(1));
  position.writeBigUInt64LE(BigInt(Date.now() + 600000), position.length - 16);
  const { task } = await send(source, "import", "begin", stream.subarray(0, -position.length).toString("base64"));
  await send(source, "import", "write", task, "0", position.toString("base64"));
  await send(source, "import", "finish", task, String(position.length));

  source.ctl(1, "subscription", "create", "late-own", "--topic", "late");
  assert.equal(outcome(await sqs(source, "SendMessage", "late", { MessageBody: "old" })), "200");
  succeeds(ctl("msg", "purge", "--queue", "late-own", "--yes"));
  succeeds(move("topic", "late"));
  await until(() => target.ctl(1, "subscription", "list", "--topic", "late").subscriptions[0].state === "live");
  assert.equal(show(target, "late-own").messages, 0);
});

test("a dead letter cannot be deleted while its dead-letter queue is moving", async () => {
  source.ctl(1, "queue", "create", "leaving-dead");
  source.ctl(1, "queue", "create", "leaving", "dead-letter-queue=leaving-dead");
  const { id } = source.ctl(1, "pub", "x", "--queue", "leaving");
  source.ctl(1, "dlq", "move", id, "--queue", "leaving");
  await fence("leaving", "draining", "closed");
  fails(ctl("dlq", "delete", id, "--queue", "leaving", "--yes"), /moved|moving/);
  assert.equal(show(source, "leaving-dead").messages, 1);
});

test("a subscription cannot be paused, resumed or unbound while its topic is moving", async () => {
  source.ctl(1, "topic", "create", "sealed");
  source.ctl(1, "queue", "create", "sealed-bound");
  source.ctl(1, "subscription", "bind", "sealed-bound", "--topic", "sealed");
  await fence("topics/sealed", "draining", "closed");
  for (const [verb, ...more] of [["pause"], ["resume"], ["unbind", "--yes"], ["pause", "--topic", "sealed"]])
    fails(ctl("subscription", verb, "sealed-bound", ...more), /is moving to another cluster/);
  assert.equal(source.ctl(1, "subscription", "show", "sealed-bound").state, "live");
});

test("a restore rejects a truncated export", () => {
  // holdfastctl runs the holdfastd in its own directory to export the queue.
  const [copy, backup] = ["holdfastctl", "truncated.backup"].map((name) => join(target.dir, name));
  copyFileSync(program("ctl", "holdfastctl"), copy);
  writeFileSync(join(target.dir, "holdfastd"), "#!/bin/sh\nprintf x\n", { mode: 0o700 });
  target.ctl(1, "backup", backup);
  const argv = ["--socket", target.info.nodes[0].socket, "queue", "restore", "truncated", backup];
  fails(spawnSync(copy, argv, { encoding: "utf8" }), /the backup does not match/);
});

test("the history of a moved dead letter still gives its reason", () => {
  source.ctl(1, "queue", "create", "failed");
  const { id } = source.ctl(1, "pub", "x", "--queue", "failed");
  source.ctl(1, "dlq", "move", id, "--queue", "failed");
  succeeds(move("queue", "failed", "--keys", "ignore"));
  const { event, reason } = target.ctl(1, "msg", "history", id, "--queue", "failed").events.at(-1);
  assert.deepEqual([event, reason], ["dead", "moved"]);
});

test("an operator's schedule continues in the target cluster", async () => {
  source.ctl(1, "queue", "declare", "beats");
  succeeds(ctl("--context", "old", "schedule", "create", "beat", "--queue", "beats", "--every", "1s", "--body", "x"));
  source.ctl(1, "schedule", "set", "beat", "--attribute", "task=add");
  source.ctl(1, "schedule", "run", "beat");
  succeeds(move("queue", "beats", "--keys", "ignore"));
  assert.deepEqual(source.ctl(1, "schedule", "list").schedules, []);
  const { published, owner, attributes } = target.ctl(1, "schedule", "show", "beat");
  assert.deepEqual([owner, attributes], [undefined, { task: "add" }]);
  await until(() => show(target, "beats").messages > published);
  assert.equal(target.ctl(1, "schedule", "pause", "beat").published, show(target, "beats").messages);
});

test("a delayed exchange moves with the messages that are not due", async () => {
  const open = async (cluster) => rabbit.openChannel(await rabbit.connect(cluster.info.nodes[0].amqp));
  const old = await open(source);
  await old.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } });
  await old.assertQueue("reminders");
  await old.bindQueue("reminders", "later", "");
  await rabbit.publish(old, "later", "", "m", { headers: { "x-delay": 3600000 } });
  await rabbit.closeAll();
  assert.notEqual(move("queue", "_amqp.delayed.later").status, 0);
  succeeds(move("topic", "later"));
  target.ctl(1, "msg", "promote", "--all", "--yes", "--queue", "_amqp.delayed.later");
  assert.equal(String((await rabbit.get(await open(target), "reminders")).content), "m");
  await rabbit.closeAll();
});
