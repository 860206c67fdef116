// Tests that a move from or to SQS loses nothing and keeps the order of each FIFO group when something goes wrong.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { EXIT } from "../lib/ctl.mjs";
import { until } from "../lib/harness.mjs";
import { OldSqs } from "../lib/old_sqs.mjs";

let f;
before(async () => (f = await OldSqs.up()));
afterEach(() => (f.intercept = () => undefined));
after(() => f?.down());

const GROUPS = 3;
const NUMBERS = [...Array(90).keys()];
const command = (verb, queue) => ["migrate", verb, f.url, "--yes", "--queue", queue];
const byGroup = (numbers) => Object.groupBy(numbers, (n) => n % GROUPS);
const arrived = async (side, queue) => (await side.drain(queue)).map(({ Body }) => Number(Body));

/** Creates a FIFO queue on both sides, and sends NUMBERS to `source`. The body of the number `large` has 2,000 bytes. */
async function fill(source, queue, large) {
  for (const side of [f.old, f.fresh]) await side.sqs("CreateQueue", queue, { Attributes: { FifoQueue: "true" } });
  await source.send(
    queue,
    NUMBERS.map((n) => ({
      MessageBody: `${n}`.padEnd(n === large ? 2000 : 0),
      MessageGroupId: `g${n % GROUPS}`,
      MessageDeduplicationId: `${n}`,
    })),
  );
  return queue;
}

for (const verb of ["from", "to"])
  test(`in migrate ${verb}, no message passes one of its group that is too large, and --follow ends`, async () => {
    const [source, target] = verb === "from" ? [f.old, f.fresh] : [f.fresh, f.old];
    const queue = await fill(source, `large-${verb}.fifo`, 4);
    const limit = (MaximumMessageSize) =>
      target.sqs("SetQueueAttributes", queue, { Attributes: { MaximumMessageSize } });
    await limit("1024");
    await f.exits(EXIT.refused, [...command(verb, queue), "--follow", "--idle", "1"]);
    const first = await arrived(target, queue);
    assert.deepEqual(byGroup(first), { __proto__: null, ...byGroup(NUMBERS), 1: [1] });
    await limit("4096");
    await f.exits(0, command(verb, queue));
    assert.deepEqual(byGroup([...first, ...(await arrived(target, queue))]), byGroup(NUMBERS));
  });

test("a full target takes the messages in their order", async () => {
  const queue = await fill(f.old, "full.fifo");
  await f.exits(0, ["queue", "set", queue, "max-messages=25"]);
  const moving = f.exits(0, command("from", queue));
  const all = [];
  await until(async () => (await f.fresh.counts(queue))[0] === 25);
  await until(async () => all.push(...(await arrived(f.fresh, queue))) >= NUMBERS.length);
  await moving;
  assert.deepEqual(byGroup(all), byGroup(NUMBERS));
});

test("a queue that is full in bytes holds up no other queue, and is reported while those move", async () => {
  const bodies = NUMBERS.slice(0, 30).map((n) => `${n}`.padEnd(100));
  for (const side of [f.old, f.fresh]) for (const queue of ["sized", "steady"]) await side.sqs("CreateQueue", queue);
  await f.exits(0, ["queue", "set", "sized", "max-length-bytes=1000"]);
  await f.old.send(
    "sized",
    bodies.map((MessageBody) => ({ MessageBody })),
  );
  // Each count finds a new message in the other queue.
  f.intercept = async (action, body) => {
    if (action === "GetQueueAttributes" && body.includes("steady")) await f.old.send("steady", [{ MessageBody: "x" }]);
  };
  const moving = f.ctl([...command("from", "sized"), "--queue", "steady", "--follow", "--idle", "1"]);
  let notes = "";
  moving.child.stderr.on("data", (text) => (notes += text));
  try {
    await until(async () => (await f.fresh.counts("steady"))[0] >= 3 && notes.includes("for the queue 'sized'"));
    f.intercept = () => undefined;
    const all = [];
    await until(async () => all.push(...(await arrived(f.fresh, "sized"))) >= bodies.length);
    assert.deepEqual(all.sort(), bodies.map(Number).sort());
    const { code, out } = await moving;
    assert.deepEqual([code, out.includes("redelivered")], [0, false], out + notes);
  } finally {
    moving.child.kill("SIGKILL");
  }
});

test("a kill of the tool before a deletion loses nothing", async () => {
  const queue = await fill(f.old, "kill.fifo");
  const hidden = [];
  const moving = f.ctl(command("from", queue));
  f.intercept = async (action, body) => {
    if (action === "DeleteMessageBatch") {
      moving.child.kill("SIGKILL");
      return { status: 0 };
    }
    if (action !== "ReceiveMessage") return undefined;
    const response = await f.old.sqs(action, queue, JSON.parse(body));
    hidden.push(...(response.Messages ?? []));
    return { status: 200, text: JSON.stringify(response) };
  };
  assert.equal((await moving).code, "SIGKILL");
  const first = await arrived(f.fresh, queue);
  assert.equal(first.length, hidden.length);
  // This replaces the wait for the visibility timeout.
  for (const { ReceiptHandle } of hidden)
    await f.old.sqs("ChangeMessageVisibility", queue, { ReceiptHandle, VisibilityTimeout: 0 });
  f.intercept = (action, body) => (hidden.some((m) => body.includes(m.ReceiptHandle)) ? { status: 0 } : undefined);
  await f.exits(0, command("from", queue));
  assert.deepEqual(byGroup(await arrived(f.fresh, queue)), byGroup(NUMBERS));
});

test("received messages stay hidden while the target is down, and then arrive once", async () => {
  const queue = await fill(f.old, "down.fifo");
  const renewal = Promise.withResolvers();
  let killed;
  f.intercept = async (action, body) => {
    if (action === "ReceiveMessage") await (killed ??= f.fresh.cluster.command("kill", "1"));
    if (action === "ChangeMessageVisibilityBatch") renewal.resolve(JSON.parse(body).Entries);
  };
  const moving = f.exits(0, command("from", queue));
  const [{ VisibilityTimeout }] = await Promise.race([renewal.promise, moving]);
  assert.equal(VisibilityTimeout, 60);
  await f.fresh.cluster.command("start", "1");
  await moving;
  assert.deepEqual(byGroup(await arrived(f.fresh, queue)), byGroup(NUMBERS));
});
