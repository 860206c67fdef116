// Moves messages between a real RabbitMQ and a cluster with `holdfastctl migrate`, for what only RabbitMQ has.
// HF_MIGRATE_MESSAGES changes the number of messages that move while processes are killed.
import assert from "node:assert/strict";
import { randomBytes } from "node:crypto";
import { once } from "node:events";
import http from "node:http";
import net from "node:net";
import { test } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { EXIT } from "../../e2e/lib/ctl.mjs";
import { sleep, until } from "../../e2e/lib/harness.mjs";
import { drain, fill, numbers, resultOf, startMigration } from "../../e2e/lib/migration.mjs";
import { RABBITMQ_API_URL, RABBITMQ_URL, startRabbitMQ } from "../rabbitmq.mjs";
import { Fixture } from "../support.mjs";

const COUNT = 5000;
const KILLED_COUNT = Number(process.env.HF_MIGRATE_MESSAGES ?? 40000);
const WAIT_MS = 300000;
const QUORUM = { arguments: { "x-queue-type": "quorum" } };
// What RabbitMQ 3.10 says about a quorum queue without the metrics collector.
const BARE_ROW = { state: "live", leader: "a", members: ["a", "b", "c"], online: ["a", "b"] };
const BROKER = [RABBITMQ_URL.replace("//", "//guest:guest@"), "--management", RABBITMQ_API_URL, "--json", "--yes"];

const fixture = new Fixture("rabbitmq-migrate");

const start = (verb, queue, ...more) =>
  startMigration(fixture.cluster, [verb, ...BROKER, ...(queue ? ["--queue", queue] : []), ...more]);
const countOf = async (channel, queue) => (await channel.checkQueue(queue)).messageCount;

async function api(method, path, body) {
  const headers = { authorization: `Basic ${btoa("guest:guest")}`, "content-type": "application/json" };
  const response = await fetch(`${RABBITMQ_API_URL}/api/${path}`, { method, headers, body: JSON.stringify(body) });
  assert.ok(response.ok, `${path}: ${response.status}`);
  return response;
}

/** Closes the tool's connections. The management API lists them late, and also some that have ended. */
async function disconnectTool() {
  for (const { name, client_properties: client } of await (await api("GET", "connections")).json())
    if (client?.connection_name === "holdfastctl migrate")
      await api("DELETE", `connections/${encodeURIComponent(name)}`).catch(() => {});
}

/** Creates a user of RabbitMQ who may read all queues, and whose password is its name. Returns its URL. */
async function addUser(name, tags, write) {
  await api("PUT", `users/${name}`, { password: name, tags });
  await api("PUT", `permissions/%2F/${name}`, { configure: ".*", write, read: ".*" });
  return RABBITMQ_URL.replace("//", `//${name}:${name}@`);
}

/** Starts a relay to RabbitMQ that reports neither messages nor consumers for any queue after 250 ms, as RabbitMQ does
 * for a quorum queue that is slow to answer. Returns its URL. */
async function startSlowCounts(t) {
  const DECLARE_OK = 0x0032000b;
  const server = net.createServer((client) => {
    const broker = net.connect(new URL(RABBITMQ_URL).port, "127.0.0.1");
    let rest = Buffer.alloc(0);
    let sent = Promise.resolve();
    async function forward(frame) {
      if (frame[0] === 1 && frame.readUInt32BE(7) === DECLARE_OK) {
        frame.fill(0, frame.length - 9, frame.length - 1);
        await sleep(252);
      }
      client.write(frame);
    }
    client.on("error", () => broker.destroy()).pipe(broker);
    broker.on("error", () => {}).on("close", () => sent.then(() => client.destroy()));
    broker.on("data", (data) => {
      rest = Buffer.concat([rest, data]);
      for (let end; rest.length >= 7 && (end = rest.readUInt32BE(3) + 8) <= rest.length; rest = rest.subarray(end))
        sent = sent.then(forward.bind(null, rest.subarray(0, end)));
    });
  });
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return `amqp://guest:guest@127.0.0.1:${server.address().port}`;
}

/** Starts a relay to the management API that replies with `edit(path, text)`, or with that status if it is a number.
 * Returns the arguments for it. */
async function startEditedApi(t, edit) {
  const server = http.createServer(async ({ url, headers: { authorization } }, response) => {
    const reply = await fetch(RABBITMQ_API_URL + url, { headers: { authorization } });
    const result = edit(url, await reply.text());
    if (typeof result === "number") response.writeHead(result).end();
    else response.writeHead(reply.status).end(result);
  });
  t.after(() => server.close());
  await once(server.listen(0, "127.0.0.1"), "listening");
  return BROKER.with(2, `http://127.0.0.1:${server.address().port}`);
}

/** Starts a relay that refuses the status of a quorum queue with `status`, as RabbitMQ 3.10 does. `row` replaces the
 * reply about a single queue. */
const startOldApi = (t, status, row) =>
  startEditedApi(t, (path, text) => {
    if (path.endsWith("/status")) return status;
    return row && path.startsWith("/api/queues/%2F/") ? JSON.stringify(row) : text;
  });

/** Interrupts a run as soon as it reports a queue that does not answer. Returns how it has ended. */
async function interruptWhenSilent(t, run) {
  t.after(() => run.child.kill("SIGKILL"));
  await until(() => run.stderr.includes("does not report its length") || run.child.exitCode !== null, WAIT_MS);
  run.child.kill("SIGINT");
  return run.ended;
}

test("migrate moves messages from RabbitMQ and back", async (t) => {
  const shell = await startRabbitMQ(t, fixture, { hasApi: true });
  t.after(closeAll);
  const rabbit = await openChannel(await connect(RABBITMQ_URL));
  const key = fixture.cluster.info.access_key;
  const here = await openChannel(await connect(fixture.node.amqp_login, { key }));
  const declare = (queue, options) => Promise.all([rabbit, here].map((channel) => channel.assertQueue(queue, options)));
  const take = async (queue) => String((await until(() => rabbit.get(queue, { noAck: true }), WAIT_MS)).content);

  // This test moves all queues, so it runs before the others leave messages behind.
  await t.test("the way back respects the limit of a queue that is created meanwhile", async () => {
    await declare("first");
    await here.assertQueue("late");
    await fill(here, "first", ["x"]);
    const run = start("to", undefined, "--follow");
    await until(() => countOf(rabbit, "first"), WAIT_MS);
    await rabbit.assertQueue("late", { maxLength: 2 });
    await fill(here, "late", numbers(5));
    await until(() => countOf(rabbit, "late"), WAIT_MS);
    try {
      for (const body of numbers(5)) assert.equal(String((await get(rabbit, "late")).content), body);
    } finally {
      run.child.kill("SIGINT");
      await run.ended;
      for (const queue of ["first", "late"]) await rabbit.deleteQueue(queue);
    }
  });

  await t.test(
    "a signal leaves a quorum queue without redeliveries, and the order stays in both directions",
    async () => {
      await declare("ordered", QUORUM);
      await fill(rabbit, "ordered", numbers(COUNT));
      const run = start("from", "ordered", "--follow");
      await until(() => countOf(here, "ordered"), WAIT_MS, 1);
      run.child.kill("SIGINT");
      await run.ended;
      assert.equal((await resultOf(start("from", "ordered"))).row.ordered.redelivered, 0);
      assert.equal((await resultOf(start("to", "ordered"))).moved, COUNT);
      assert.deepEqual(await drain(rabbit, "ordered"), numbers(COUNT));
    },
  );

  await t.test("a dead letter returns to its origin, and a redelivery loses x-delivery-count", async () => {
    await declare("failed");
    await declare("jobs", { ...QUORUM, deadLetterExchange: "", deadLetterRoutingKey: "failed" });
    await fill(rabbit, "jobs", ["dead", "retried"], { userId: "guest", headers: { a: 1 } });
    rabbit.reject(await get(rabbit, "jobs", {}), false);
    rabbit.reject(await get(rabbit, "jobs", {}), true);
    await until(async () => (await countOf(rabbit, "failed")) + (await countOf(rabbit, "jobs")) === 2);
    await resultOf(start("from"));
    const { headers, userId } = (await get(here, "jobs")).properties;
    assert.deepEqual([headers, userId], [{ a: 1 }, "guest"]);
    fixture.ctl("dlq", "redrive", "jobs", "--all", "--yes");
    assert.equal(String((await get(here, "jobs")).content), "dead");
  });

  await t.test("a quorum queue with a single active consumer and a dead-letter exchange moves", async () => {
    const options = { arguments: { ...QUORUM.arguments, "x-single-active-consumer": true } };
    await declare("single", { ...options, deadLetterExchange: "amq.direct" });
    await fill(rabbit, "single", numbers(3));
    assert.equal((await resultOf(start("from"))).row.single.moved, 3);
  });

  await t.test(
    "the way back removes a foreign user-id, and respects both length limits and the size limit",
    async () => {
      await here.assertQueue("limited");
      await rabbit.assertQueue("limited", { arguments: { "x-max-length-bytes": 3 } });
      await api("PUT", "policies/%2F/short", { pattern: "^limited$", definition: { "max-length": 2 } });
      const bodies = ["1", "2", "3", "44", "55", "666"];
      await fill(here, "limited", [...bodies, "7777"], { userId: key.id });
      const run = start("to", "limited");
      await until(() => run.stderr.includes("waiting for the queue 'limited'"), WAIT_MS);
      for (const body of bodies) {
        const { content, properties } = await get(rabbit, "limited");
        assert.deepEqual([String(content), properties.userId], [body, undefined]);
      }
      assert.equal((await resultOf(run, EXIT.refused)).row.limited.refused, 1);
      await rabbit.deleteQueue("limited");
    },
  );

  /** Checks that `run` waits at a queue with space for two messages, and loses none of numbers(5). */
  async function checkLimit(run, queue) {
    await until(() => run.stderr.includes(`'${queue}', which is full`) || run.child.exitCode !== null, WAIT_MS);
    for (const body of numbers(5)) assert.equal(await take(queue), body);
    await resultOf(run);
  }

  await t.test("the way back respects the limit of a quorum queue", async () => {
    await here.assertQueue("short");
    await rabbit.assertQueue("short", { ...QUORUM, maxLength: 2 });
    await fill(here, "short", numbers(5));
    await checkLimit(start("to", "short"), "short");
  });

  await t.test("the way back respects an operator policy without statistics", async (t) => {
    const disableStatistics = (value) =>
      shell(`rabbitmqctl eval "application:set_env(rabbitmq_management, disable_management_stats, ${value})."`);
    disableStatistics(true);
    t.after(() => disableStatistics(false));
    for (const [name, pattern, priority, length] of [
      ["outranked", "^capped", -1, 0],
      ["applied", "^capped$", 0, 2],
      ["unrelated", "^nothing$", 1, 0],
    ])
      await api("PUT", `operator-policies/%2F/${name}`, { pattern, priority, definition: { "max-length": length } });
    await declare("capped");
    await fill(here, "capped", numbers(5));
    await checkLimit(start("to", "capped"), "capped");
  });

  for (const [queue, kind, options] of [
    ["narrowed", "policies", QUORUM],
    ["restricted", "operator-policies", {}],
  ])
    await t.test(`the way back respects ${kind} that are set meanwhile`, async (t) => {
      await declare(queue, options);
      await fill(here, queue, ["x"]);
      const run = start("to", queue, "--follow");
      t.after(() => (run.child.kill("SIGINT"), run.ended));
      await get(rabbit, queue);
      await api("PUT", `${kind}/%2F/${queue}`, { pattern: `^${queue}$`, definition: { "max-length": 2 } });
      await fill(here, queue, numbers(4));
      await until(async () => run.stderr.includes(`'${queue}'`) || (await countOf(here, queue)) === 0, WAIT_MS, 3000);
      for (const body of numbers(4)) assert.equal(await take(queue), body);
    });

  await t.test("the way back respects a policy that RabbitMQ shows before it has applied it", async (t) => {
    const policy = { pattern: "^gradual$", definition: { "max-length": 2 } };
    let shown;
    const broker = await startEditedApi(t, (path, text) => (path.startsWith("/api/policies") && shown) || text);
    await declare("gradual");
    const run = startMigration(fixture.cluster, ["to", ...broker, "--queue", "gradual", "--follow"]);
    t.after(() => (run.child.kill("SIGINT"), run.ended));
    await fill(here, "gradual", ["before"]);
    await take("gradual");
    shown = JSON.stringify([{ name: "gradual", ...policy }]);
    await fill(here, "gradual", ["meanwhile"]);
    await take("gradual");
    await api("PUT", "policies/%2F/gradual", policy);
    await fill(here, "gradual", numbers(4));
    await until(() => countOf(rabbit, "gradual"), WAIT_MS);
    for (const body of numbers(4)) assert.equal(await take("gradual"), body);
  });

  await t.test("the way back waits for the plugins of a RabbitMQ that has just started", async (t) => {
    let blanks = 2;
    const broker = await startEditedApi(t, (path, text) =>
      path.startsWith("/api/nodes") && blanks-- > 0 ? "[{}]" : text,
    );
    await declare("early");
    await here.bindQueue("early", "amq.direct", "early");
    await publish(here, "amq.direct", "early", "x");
    await resultOf(startMigration(fixture.cluster, ["to", ...broker, "--queue", "early"]));
    assert.deepEqual(await drain(rabbit, "early"), ["x"]);
  });

  await t.test("messages that exceed the target's limit in bytes wait without a redelivery", async () => {
    const bodies = numbers(1500).map((n) => n.padStart(100));
    await rabbit.assertQueue("sized", QUORUM);
    await here.assertQueue("sized", { arguments: { "x-max-length-bytes": 50000 } });
    await declare("unlimited");
    await fill(rabbit, "sized", bodies);
    await fill(rabbit, "unlimited", ["other"]);
    const run = start("from", "sized", "--queue", "unlimited");
    await until(() => countOf(here, "unlimited"), WAIT_MS);
    for (const body of bodies) assert.equal(String((await get(here, "sized")).content), body);
    const { moved, row } = await resultOf(run);
    assert.deepEqual([moved, row.sized.redelivered], [1501, 0]);
  });

  await t.test("a broken connection loses nothing, and large messages arrive intact", async () => {
    const large = [randomBytes(8 << 20), randomBytes(16 << 20)];
    await declare("large");
    await declare("resumed", QUORUM);
    await fill(rabbit, "large", large);
    await fill(rabbit, "resumed", numbers(COUNT));
    const run = start("from", "resumed", "--queue", "large", "--follow");
    await until(() => countOf(here, "resumed"), WAIT_MS, 1);
    await until(async () => run.stderr.includes("connecting again") || void (await disconnectTool()), WAIT_MS, 1000);
    await fill(rabbit, "resumed", ["last"]);
    await until(async () => (await countOf(rabbit, "resumed")) + (await countOf(rabbit, "large")) === 0, WAIT_MS);
    run.child.kill("SIGTERM");
    await run.ended;
    await resultOf(start("from", "resumed", "--queue", "large", "--follow", "--idle", "2"));
    assert.deepEqual([...new Set(await drain(here, "resumed"))].sort(), [...numbers(COUNT), "last"].sort());
    for (const body of large) assert.ok((await get(here, "large")).content.equals(body));
  });

  await t.test("a stream and a queue whose policy delays it are not consumed", async () => {
    await rabbit.assertQueue("log", { arguments: { "x-queue-type": "stream" } });
    await declare("wait");
    const definition = { "message-ttl": 3600000, "dead-letter-exchange": "amq.direct" };
    await api("PUT", "policies/%2F/wait", { pattern: "^wait$", definition });
    for (const queue of ["log", "wait"]) await publish(rabbit, "", queue, "stays");
    const { row, moved, clients } = await resultOf(start("from"), EXIT.refused);
    assert.deepEqual([row.log.rule, row.wait.rule, moved], ["stream", "delay", 0]);
    assert.ok(clients.every((client) => client.startsWith("guest at 127.0.0.1:")));
  });

  await t.test("after the way back, a worker may publish a retry to the address of its delivery", async (t) => {
    const permit = (write) => addUser("worker", "", write);
    const worker = await openChannel(await connect(await permit("^(amq\\.default|tasks)$")));
    t.after(() => api("DELETE", "users/worker"));
    const retry = async () => {
      const { fields, content } = await get(worker, "work");
      await publish(worker, fields.exchange, fields.routingKey, `${content} again`);
      return [fields.routingKey, ...(await drain(rabbit, "work"))];
    };
    await declare("work");
    await declare("audit");
    await here.assertExchange("tasks", "topic");
    await here.bindQueue("work", "tasks", "#");
    for (const exchange of ["", "tasks"]) {
      await publish(here, exchange, "work", "a");
      await resultOf(start("to", "work"));
      assert.deepEqual(await retry(), ["work", "a again"]);
    }

    await publish(here, "tasks", "mail.send", "b");
    const refused = await resultOf(start("to", "work"), EXIT.denied);
    assert.match(refused.stderr, /'worker'.*write permission on the exchange 'holdfast.migrate.work'/);
    // A user who is not an administrator cannot know about a worker that connects later.
    const mover = [await addUser("mover", "management", ".*"), ...BROKER.slice(1), "--queue", "work"];
    const unknown = await resultOf(startMigration(fixture.cluster, ["to", ...mover]), EXIT.denied);
    assert.match(unknown.stderr, /'work'.*tag administrator/);
    assert.deepEqual([await countOf(here, "work"), await countOf(rabbit, "work")], [1, 0]);

    await permit("^(amq\\.default|tasks|holdfast\\.migrate\\..*)$");
    await resultOf(start("to", "work"));
    assert.deepEqual(await retry(), ["mail.send", "b again"]);

    // The list of permissions lacks the users of such a plugin.
    const switchPlugin = async (verb) => {
      shell(`rabbitmq-plugins ${verb} rabbitmq_auth_backend_oauth2`);
      const plugins = async () => (await (await api("GET", "nodes")).json())[0].enabled_plugins;
      await until(
        async () => (await plugins()).includes("rabbitmq_auth_backend_oauth2") === (verb === "enable"),
        WAIT_MS,
      );
    };
    await switchPlugin("enable");
    await publish(here, "tasks", "mail.send", "d");
    const external = await resultOf(start("to", "work"), EXIT.denied);
    assert.match(external.stderr, /'work'.*OAuth.*'holdfast.migrate.work'.*--force/);
    assert.deepEqual([await countOf(here, "work"), await countOf(rabbit, "work")], [1, 0]);
    await resultOf(start("to", "work", "--force"));
    assert.deepEqual(await retry(), ["mail.send", "d again"]);
    await switchPlugin("disable");

    // The default exchange would also route by this header.
    await publish(here, "", "work", "c", { CC: "audit" });
    await resultOf(start("to", "work"));
    assert.deepEqual([await drain(rabbit, "work"), await drain(here, "audit")], [["c"], ["c"]]);
    assert.equal(await countOf(rabbit, "audit"), 0);

    const hasExchange = async () => (await (await api("GET", "exchanges")).text()).includes("migrate.work");
    assert.ok(await hasExchange());
    await rabbit.deleteQueue("work");
    await until(async () => !(await hasExchange()));
  });

  for (const verb of ["from", "to"])
    await t.test(`migrate ${verb} drops no message that is at the delivery limit of a slow quorum queue`, async (t) => {
      const queue = `slow-${verb}`;
      const waiting = verb === "to" ? ["x"] : [];
      await here.assertQueue(queue);
      await rabbit.assertQueue(queue, { arguments: { ...QUORUM.arguments, "x-delivery-limit": 0 }, maxLength: 3 });
      await fill(rabbit, queue, numbers(3));
      await fill(here, queue, waiting);
      const broker = await startEditedApi(t, (_, text) => text.replaceAll(/"messages":\d+/g, '"messages":0'));
      const run = startMigration(fixture.cluster, [
        verb,
        ...broker.with(0, await startSlowCounts(t)),
        "--queue",
        queue,
      ]);
      assert.notEqual((await interruptWhenSilent(t, run)).status, 0);
      assert.deepEqual([await drain(rabbit, queue), await drain(here, queue)], [numbers(3), waiting]);
    });

  await t.test("a quorum queue of an older RabbitMQ moves, and counts as empty afterwards", async (t) => {
    await declare("older", QUORUM);
    for (const broker of [await startOldApi(t, 400), await startOldApi(t, 404, BARE_ROW)]) {
      await fill(rabbit, "older", numbers(3));
      const run = startMigration(fixture.cluster, ["from", ...broker, "--queue", "older"]);
      assert.equal((await resultOf(run)).moved, 3);
    }
  });

  await t.test("a quorum queue that has no leader does not count as empty", async (t) => {
    await declare("silent", QUORUM);
    await fill(rabbit, "silent", numbers(3));
    await until(async () => (await (await api("GET", "queues/%2F/silent")).json()).messages === 3, WAIT_MS);
    shell(`rabbitmqctl eval "ra:stop_server(quorum_queues, {'%2F_silent', node()})."`);
    assert.equal(await countOf(rabbit, "silent"), 0);
    const rows = [undefined, { ...BARE_ROW, leader: null }, { ...BARE_ROW, online: ["a"] }];
    const olderBrokers = await Promise.all(rows.map((row) => startOldApi(t, 400, row)));
    const runs = [BROKER, ...olderBrokers].map((broker) =>
      interruptWhenSilent(t, startMigration(fixture.cluster, ["from", ...broker, "--queue", "silent"])),
    );
    for (const { status, stdout, stderr } of await Promise.all(runs))
      assert.equal(status, EXIT.unreachable, stdout + stderr);
  });

  await t.test("kills of the tool, the leader and RabbitMQ lose nothing", async (t) => {
    const bodies = numbers(KILLED_COUNT);
    await declare("killed", QUORUM);
    for (let i = 0; i < bodies.length; i += COUNT) await fill(rabbit, "killed", bodies.slice(i, i + COUNT));
    const leader = await fixture.cluster.waitLeader();
    const survivor = await openChannel(await connect(fixture.cluster.info.nodes[leader % 3].amqp_login, { key }));
    const follow = (...more) => start("from", "killed", "--queue", "silent", "--follow", ...more);
    async function reach(share, event) {
      const arrived = () => countOf(survivor, "killed").then((count) => count >= share * KILLED_COUNT && count);
      t.diagnostic(`${event} after ${await until(arrived, WAIT_MS, 1)} messages`);
    }
    const killed = follow();
    await reach(0.1, "killed the tool");
    killed.child.kill("SIGKILL");
    await killed.ended;
    const run = follow();
    await reach(0.4, "killed the leader");
    process.kill(fixture.cluster.pids()[leader - 1], "SIGKILL");
    await reach(0.7, "killed RabbitMQ");
    await shell.restart();
    await until(() => run.stderr.includes("connecting again"), WAIT_MS);
    // The tool gives up if RabbitMQ starts slowly.
    await until(async () => run.child.exitCode !== null || (await countOf(survivor, "silent")) >= 3, WAIT_MS);
    run.child.kill("SIGTERM");
    await run.ended;
    await resultOf(follow("--idle", "5"));
    const arrived = await drain(survivor, "killed");
    const distinct = new Set(arrived);
    t.diagnostic(`${arrived.length - distinct.size} messages were repeated`);
    assert.deepEqual([bodies.filter((body) => !distinct.has(body)).slice(0, 10), distinct.size], [[], KILLED_COUNT]);
    assert.deepEqual(await drain(survivor, "silent"), numbers(3));
  });
});
