// Consumers of four libraries connect to one node, which is then suspended. They know no other node. The test itself
// publishes and replies through another node.
import assert from "node:assert/strict";
import { randomUUID } from "node:crypto";
import { test } from "node:test";
import { closeAll, connect, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { Connection } from "../../e2e/lib/amqp.mjs";
import { sleep, until } from "../../e2e/lib/harness.mjs";
import { Fixture } from "../support.mjs";

const SUSPENSIONS = [
  ["leader", 5],
  ["leader", 15],
  ["follower", 15],
  ["leader", 60],
];
const DURABLE_QUEUES = ["pika", "celery", "spring", "jms"];
const RECOVERY_MS = 120000;
const TEXT = { persistent: true, contentType: "text/plain" };
const JSON_TEXT = { persistent: true, contentType: "application/json", contentEncoding: "utf-8" };

const fixture = new Fixture("suspended-node", { set: { "election-timeout-ms": 1000 } });

/** Starts the programs, and returns their consumers. A program prints "KIND TEXT" for each message. */
function startConsumers(t) {
  const { amqp } = fixture.node;
  const env = { AMQP_URL: amqp.replace("//", "//guest:guest@") };
  const start = (library, command, kinds) => {
    const program = fixture.start(t, command, env);
    return kinds.map((kind) => ({ library, kind, program }));
  };
  return [
    ...["durable", "exclusive", "auto-delete", "reply"].flatMap((kind) =>
      start("pika", ["venv/bin/python", "with_pika.py", kind], [kind]),
    ),
    ...start("Celery", ["venv/bin/celery", "--app", "with_celery", "worker"], ["durable", "control"]),
    ...start("Spring AMQP", fixture.java("WithSpring"), ["durable", "exclusive", "reply"]),
    ...start("Qpid JMS", fixture.java("WithJms", `failover:(${amqp})`), ["durable", "subscriber", "reply"]),
  ];
}

/** Sends the text to each durable queue, and waits for the confirms. */
function sendDurable(channel, text) {
  const task = { ...JSON_TEXT, headers: { task: "report", id: randomUUID() } };
  return Promise.all(
    DURABLE_QUEUES.map((queue) =>
      queue === "celery"
        ? publish(channel, "", queue, JSON.stringify([[text], {}, {}]), task)
        : publish(channel, "", queue, text, TEXT),
    ),
  );
}

/** Sends the text to each consumer whose queue ends with its connection, and replies with it to the waiting requests. */
async function sendTransient(node, text) {
  const connection = await connect(node.amqp);
  const channel = await openChannel(connection);
  await publish(channel, "amq.fanout", "", text, TEXT);
  await publish(channel, "celery.pidbox", "", JSON.stringify({ method: "report", arguments: { text } }), JSON_TEXT);
  for (let request; (request = await channel.get("requests", { noAck: true }));) {
    const { replyTo, correlationId } = request.properties;
    await publish(channel, "", replyTo, text, { ...TEXT, correlationId });
  }
  await publish(channel, "news", "", text, TEXT);
  await connection.close();
}

/** Throws an error that lists each consumer which has not printed all texts, with the end of its program's log. */
function assertReceived(consumers, texts) {
  const failures = consumers.flatMap(({ library, kind, program }) => {
    const missing = texts.filter((text) => program.count(`${kind} ${text}`) === 0);
    const log = program.lines().filter((line) => !/^(\s|$|reply )/.test(line));
    return missing.length > 0 ? [`${library}, ${kind}, lacks "${missing.join('", "')}":`, ...log.slice(-4)] : [];
  });
  assert.ok(failures.length === 0, failures.join("\n"));
  return true;
}

/** Waits until each consumer has received a new message, and the durable ones also the `confirmed` texts. */
async function waitUntilWorking(consumers, node, text, confirmed) {
  const durable = consumers.filter(({ kind }) => kind === "durable");
  await sendDurable(await openChannel(await connect(node.amqp)), text);
  // A message is not kept for a transient consumer that is reconnecting, so the test repeats it.
  await until(async () => (await sendTransient(node, text), assertReceived(consumers, [text])), RECOVERY_MS, 500);
  await until(() => assertReceived(durable, confirmed));
  await fixture.waitUntilEmpty(...DURABLE_QUEUES);
}

/** Suspends the consumers' node while messages are sent through it and through the other node. Returns the texts of the
 * confirmed messages. */
async function suspend(seconds, other, name) {
  const { cluster, node } = fixture;
  const [near, far] = await Promise.all([node, other].map(async ({ amqp }) => openChannel(await connect(amqp))));
  const confirmed = [];
  const send = (channel, text) => sendDurable(channel, text).then(() => confirmed.push(text));
  await send(near, `before ${name}`);
  await cluster.command("pause", String(node.id));
  // The suspended node may close its connection instead of confirming.
  const uncertain = send(near, `through ${name}`).catch(() => {});
  await Promise.all([send(far, `during ${name}`), sleep(1000 * seconds)]);
  await cluster.command("resume", String(node.id));
  await uncertain;
  return confirmed;
}

test("all consumers work again after each suspension of their node, and no confirmed message is lost", async (t) => {
  const { cluster, node } = fixture;
  const other = cluster.info.nodes.find(({ id }) => id !== node.id);
  t.after(closeAll);
  const channel = await openChannel(await connect(other.amqp));
  for (const queue of [...DURABLE_QUEUES, "requests"]) await channel.assertQueue(queue);
  fixture.ctl("topic", "create", "news");
  const consumers = startConsumers(t);
  await waitUntilWorking(consumers, other, "at the start", []);

  for (const [role, seconds] of SUSPENSIONS) {
    const name = `the ${role}'s suspension for ${seconds} s`;
    await cluster.leadBy(role === "leader" ? node.id : other.id);
    const confirmed = await suspend(seconds, other, name);
    const resumed = performance.now();
    await waitUntilWorking(consumers, other, `after ${name}`, confirmed);
    t.diagnostic(`all consumers worked ${((performance.now() - resumed) / 1000).toFixed(1)} s after ${name}`);
  }
});
