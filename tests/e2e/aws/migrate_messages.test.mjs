// Tests `holdfastctl migrate from` and `migrate to` with SQS, and the commands of the guide.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { EXIT } from "../lib/ctl.mjs";
import { root, until } from "../lib/harness.mjs";
import { OldSqs, arn } from "../lib/old_sqs.mjs";
import { Reader } from "../lib/transcript.mjs";

let f;
before(async () => (f = await OldSqs.up()));
afterEach(() => (f.intercept = () => undefined));
after(() => f?.down());

const range = (count) => [...Array(count).keys()];
const numbered = (count) => range(count).map((n) => ({ MessageBody: `${n}` }));
const bodies = (messages) => messages.map(({ Body }) => Number(Body)).sort((a, b) => a - b);
const error = (status, type) => ({ status, text: JSON.stringify({ __type: `a#${type}`, message: "injected" }) });
const migrate = (status, verb, ...queues) =>
  f.exits(status, ["migrate", verb, f.url, "--yes", ...queues.flatMap((name) => ["--queue", name])]);
const RICH = {
  MessageBody: 'a "text" with \\, \r\n and 😀',
  MessageAttributes: {
    z: { DataType: "Number.float", StringValue: "1.5" },
    "a.b": { DataType: "Binary.png", BinaryValue: "AP8A" },
    m: { DataType: "String", StringValue: "ü\t" },
  },
  MessageSystemAttributes: { AWSTraceHeader: { DataType: "String", StringValue: "Root=1-5759e988-bd862e3f" } },
};
const DIRECTIONS = [
  ["from", "old", "fresh"],
  ["to", "fresh", "old"],
];

/** Creates a queue on both sides. `only` adds attributes for the side with that name. */
async function create(name, attributes = {}, only = {}) {
  for (const side of ["old", "fresh"]) {
    const Attributes = { ...(name.endsWith(".fifo") && { FifoQueue: "true" }), ...attributes, ...only[side] };
    await f[side].sqs("CreateQueue", name, { Attributes });
  }
  return name;
}

test("the guide's commands move a queue and its messages", async (t) => {
  await f.old.sqs("CreateQueue", "orders");
  await f.old.send("orders", numbered(25));
  const reader = new Reader(t);
  Object.assign(reader.env, f.env);
  const [, commands] = /```sh\n(.*?)```/s.exec(readFileSync(join(root, "docs/guides/sqs.md"), "utf8"));
  const local = commands.replaceAll(/https:\S+/g, f.url).replace("--follow", "--follow --idle 1 --yes");
  assert.equal(local.split(f.url).length, 3);
  await reader.run(local);
  assert.deepEqual(bodies(await f.fresh.drain("orders")), range(25));
});

for (const [verb, source, target] of DIRECTIONS) {
  test(`migrate ${verb} keeps attributes and the trace header, and does not delay again`, async () => {
    const queue = await create(`rich-${verb}`, {}, { [target]: { DelaySeconds: "900" } });
    await f[source].send(queue, [RICH]);
    await migrate(0, verb, queue);
    const [message, ...others] = await f[target].drain(queue);
    assert.deepEqual([message.Body, message.MessageAttributes, others], [RICH.MessageBody, RICH.MessageAttributes, []]);
    assert.equal(message.Attributes.AWSTraceHeader, RICH.MessageSystemAttributes.AWSTraceHeader.StringValue);
    assert.deepEqual(await f[source].counts(queue), [0, 0, 0]);
  });

  test(`migrate ${verb} keeps each group's order and its equal bodies, although requests fail`, async () => {
    const queue = await create(`${verb}.fifo`, { ContentBasedDeduplication: "true" });
    const entries = range(120).map((n) => ({
      MessageBody: "same",
      MessageGroupId: `g${n % 5}`,
      MessageDeduplicationId: `${n}`,
      MessageAttributes: { n: { DataType: "Number", StringValue: `${n}` } },
    }));
    await f[source].send(queue, entries);
    const failing = ["ReceiveMessage", "DeleteMessageBatch", "SendMessageBatch"];
    const failures = Object.fromEntries(failing.map((name) => [name, [error(403, "RequestThrottled"), { status: 0 }]]));
    f.intercept = (action) => failures[action]?.shift();
    await migrate(0, verb, queue);
    const numbersOf = (list, group) =>
      range(5).map((g) => list.filter((m) => group(m) === `g${g}`).map((m) => m.MessageAttributes.n));
    assert.deepEqual(
      numbersOf(await f[target].drain(queue), (m) => m.Attributes.MessageGroupId),
      numbersOf(entries, (m) => m.MessageGroupId),
    );
  });

  test(`migrate ${verb} leaves a message that is too large, and moves the others`, async () => {
    const queue = await create(`large-${verb}`, {}, { [target]: { MaximumMessageSize: "1024" } });
    const { MessageId } = await f[source].sqs("SendMessage", queue, { MessageBody: "x".repeat(2000) });
    await f[source].send(queue, numbered(15));
    assert.ok((await migrate(EXIT.refused, verb, queue)).err.includes(MessageId));
    assert.deepEqual(bodies(await f[target].drain(queue)), range(15));
    assert.deepEqual(await f[source].counts(queue), [1, 0, 0]);
  });

  test(`migrate ${verb} receives nothing if the target lacks a queue`, async () => {
    await f[source].sqs("CreateQueue", `only-${verb}`);
    await f[source].send(`only-${verb}`, numbered(1));
    await migrate(EXIT.notFound, verb, `only-${verb}`);
    assert.equal((await f[source].drain(`only-${verb}`))[0].Attributes.ApproximateReceiveCount, "1");
  });
}

test("a long queue moves with concurrent requests, and each message arrives once", async () => {
  await f.old.send(await create("long"), numbered(1500));
  const { promise, resolve } = Promise.withResolvers();
  let receives = 0;
  // The second receive is held until three more have arrived.
  f.intercept = async (action) => {
    if (action === "ReceiveMessage" && ++receives === 2) await promise;
    if (receives === 5) resolve();
  };
  await migrate(0, "from", "long");
  assert.deepEqual(bodies(await f.fresh.drain("long")), range(1500));
});

test("a dead letter keeps its source through a restart, and is redriven to it", async () => {
  const RedrivePolicy = JSON.stringify({ deadLetterTargetArn: arn("sqs", await create("dead")), maxReceiveCount: 1 });
  await f.old.send(await create("work", { RedrivePolicy }), numbered(1));
  await until(async () => {
    await f.old.sqs("ReceiveMessage", "work", { VisibilityTimeout: 0 });
    return (await f.old.counts("dead"))[0] === 1;
  });
  await migrate(0, "from", "dead");
  for (const command of ["kill", "start"]) await f.fresh.cluster.command(command, "1");
  await f.fresh.cluster.waitLeader();
  await f.fresh.sqs("StartMessageMoveTask", "dead", { SourceArn: arn("sqs", "dead") });
  await until(async () => (await f.fresh.counts("work"))[0] === 1);
});

test("delayed and in-flight messages stay at the source, and --follow waits for them", async () => {
  await f.old.send(await create("later"), numbered(2));
  const { Messages } = await f.old.sqs("ReceiveMessage", "later", { VisibilityTimeout: 900 });
  await migrate(EXIT.refused, "from", "later");
  assert.deepEqual(await f.old.counts("later"), [0, 1, 0]);
  await f.old.send("later", [{ MessageBody: "2", DelaySeconds: 3 }]);
  const following = f.ctl(["migrate", "from", f.url, "--queue", "later", "--follow", "--idle", "1", "--yes"]);
  await until(async () => (await f.fresh.counts("later"))[0] === 2);
  await f.old.sqs("ChangeMessageVisibility", "later", {
    ReceiptHandle: Messages[0].ReceiptHandle,
    VisibilityTimeout: 0,
  });
  assert.equal((await following).code, 0);
  assert.deepEqual(bodies(await f.fresh.drain("later")), range(3));
});

test("a token that expires before the deletion gives the status 8, and loses nothing", async () => {
  await f.old.send(await create("expiring"), numbered(5));
  f.intercept = (action) => (action === "DeleteMessageBatch" ? error(400, "ExpiredTokenException") : undefined);
  assert.match((await migrate(EXIT.denied, "from", "expiring")).err, /ExpiredToken/);
  assert.deepEqual(bodies(await f.fresh.drain("expiring")), range(5));
});

test("a message that SQS cannot carry stays in Holdfast", async () => {
  await f.fresh.send(await create("odd"), numbered(3));
  await f.exits(0, ["pub", "--queue", "odd", "a\u0001b"]);
  await migrate(EXIT.refused, "to", "odd");
  assert.deepEqual(bodies(await f.old.drain("odd")), range(3));
  assert.deepEqual(await f.fresh.counts("odd"), [1, 0, 0]);
});

test("concurrent responses of several MiB arrive whole", async () => {
  const MessageBody = '"'.repeat(150_000);
  await f.old.send(await create("growing"), numbered(10));
  for (let n = 0; n < 20; n++) await f.old.sqs("SendMessage", "growing", { MessageBody });
  await migrate(0, "from", "growing");
  const large = (await f.fresh.drain("growing")).filter(({ Body }) => Body === MessageBody);
  assert.equal(large.length, 20);
});
