// Moves two Celery applications and a retry topology from a real RabbitMQ and back, under steady load, in the order of
// docs/guides/moving-from-rabbitmq.md. The jobs of stages 1 and 3 are sent to RabbitMQ, and those of stage 2 to Holdfast.
import assert from "node:assert/strict";
import { readFileSync, writeFileSync } from "node:fs";
import { test } from "node:test";
import { until } from "../../e2e/lib/harness.mjs";
import { startMigration } from "../../e2e/lib/migration.mjs";
import { RABBITMQ_API_URL, RABBITMQ_URL, startRabbitMQ } from "../rabbitmq.mjs";
import { codeBlocks, Fixture } from "../support.mjs";

const WAIT_MS = 90000;
const APP = { id: "app.eu@example.net", secret: "only.a/test!" };
const PASSWORD = "of-admin";

const fixture = new Fixture("rabbitmq-move-apps");

/** Returns the commands of a section of the guide, with the addresses of the test's RabbitMQ. */
const commands = (title) =>
  codeBlocks("docs/guides/moving-from-rabbitmq.md", title, "sh")[0]
    .replaceAll("rabbit.example.net/shop", `${new URL(RABBITMQ_URL).host}/shop --management ${RABBITMQ_API_URL}`)
    .split("\n");

/** Returns the jobs that have this event in the journal and match the pattern, with repetitions. */
const jobs = (event, pattern = /./) =>
  readFileSync(`${fixture.cluster.dir}/journal`, "utf8")
    .split("\n")
    .map((line) => line.split(" "))
    .filter(([name, job]) => name === event && pattern.test(job))
    .map(([, job]) => job);

/** Waits until each job that was sent and matches the pattern has this event. */
const waitForAll = (event, pattern) =>
  until(
    () => (assert.deepEqual([...new Set(jobs("sent", pattern)).difference(new Set(jobs(event)))], []), true),
    WAIT_MS,
    500,
  );

const repair = (stage) => writeFileSync(`${fixture.cluster.dir}/repaired-${stage}`, "");

function start(t, broker, command) {
  const url = Object.assign(new URL("/shop", broker), { username: APP.id, password: APP.secret });
  const env = { AMQP_URL: url.href, SSL_CERT_FILE: fixture.cluster.info.ca, JOURNAL_DIR: fixture.cluster.dir };
  return fixture.start(t, ["venv/bin/python", ...command.split(" ")], env, "SIGTERM");
}

async function stop(program) {
  assert.deepEqual(await program.stop("SIGTERM"), [0, null], program.lines().join("\n"));
}

async function startWorkers(t, broker) {
  const celery = (app) => `-m celery --app tasks:${app} worker --hostname ${app} --concurrency 1 --loglevel info`;
  const workers = [celery("classic"), celery("quorum"), "retry.py"].map((command) => start(t, broker, command));
  for (const worker of workers) await worker.waitFor("ready.");
  return workers;
}

/** Starts a publisher, and waits until its first orders are parked. */
async function startPublisher(t, broker, stage, previous) {
  const publisher = start(t, broker, `publish.py ${stage}`);
  const wait = (event) =>
    until(() => (assert.ok(jobs(event, RegExp(`^${stage}`)).length > 0, publisher.lines().join("\n")), true), WAIT_MS);
  await wait("sent");
  if (previous) await stop(previous);
  await wait("parked");
  return publisher;
}

/** Runs steps 2 to 4 of the guide. `running` has the programs that use the old broker, and gets the new ones. */
async function move(t, running, broker, stage, command) {
  await Promise.all(running.workers.map(stop));
  running.workers = await startWorkers(t, broker);
  const args = [...command.split(" ").slice(2), "--idle", "10", "--yes"];
  const migration = startMigration(fixture.cluster, args, { HOLDFAST_BROKER_PASSWORD: PASSWORD });
  running.publisher = await startPublisher(t, broker, stage, running.publisher);
  await until(() => (assert.notEqual(migration.child.exitCode, null, migration.stderr), true), WAIT_MS);
  const { status, stdout, stderr } = await migration.ended;
  t.diagnostic(stderr + stdout);
  assert.equal(status, 0, stderr + stdout);
}

test("Celery and a retry topology move to Holdfast and back under load, and finish every job", async (t) => {
  const run = await startRabbitMQ(t, fixture, { hasApi: true });
  const shell = (...lines) => run(`exec 2>&1; export HOLDFAST_BROKER_PASSWORD=${PASSWORD}\n${lines.join("\n")}`);
  const permissions = { vhost: "shop", configure: ".*", write: ".*", read: ".*" };
  const definitions = {
    vhosts: [{ name: "shop" }],
    users: [
      { name: "admin", password: PASSWORD, tags: ["administrator"] },
      { name: APP.id, password: APP.secret, tags: [] },
    ],
    permissions: ["admin", APP.id].map((user) => ({ user, ...permissions })),
  };
  const response = await fetch(`${RABBITMQ_API_URL}/api/definitions`, {
    method: "POST",
    headers: { authorization: `Basic ${btoa("guest:guest")}`, "content-type": "application/json" },
    body: JSON.stringify(definitions),
  });
  assert.ok(response.ok, await response.text());
  const running = { workers: await startWorkers(t, RABBITMQ_URL) };
  running.publisher = await startPublisher(t, RABBITMQ_URL, 1);

  const [readDefinitions, apply, migrateFrom] = commands("Move a virtual host");
  shell(readDefinitions, apply);
  await move(t, running, fixture.node.amqps, 2, migrateFrom);
  await waitForAll("finished", /^1-\w+-(?!dead)/);
  await waitForAll("parked", /^1-order-dead/);
  for (const job of jobs("sent", /^1-order-dead/))
    assert.equal(jobs("rejected", RegExp(`^${job}$`)).length, 3, `${job} keeps its count in x-death`);

  repair(1);
  // The worker published the parked orders itself, so they are not dead letters of a queue.
  t.diagnostic(
    shell(
      "holdfastctl dlq redrive mails.failed --vhost shop --all --filter origin=mails --yes",
      "holdfastctl msg move orders.parked --vhost shop --to orders",
    ),
  );
  await waitForAll("finished", /^1/);

  const [exportFile, importFile, migrateTo] = commands("Move back");
  t.diagnostic(shell(exportFile, importFile));
  await move(t, running, RABBITMQ_URL, 3, migrateTo);
  await stop(running.publisher);
  await waitForAll("parked", /^[23]-order-dead/);
  for (const stage of [2, 3]) repair(stage);
  start(t, RABBITMQ_URL, "retry.py orders.parked mails.failed");
  await waitForAll("finished");
  await Promise.all(running.workers.map(stop));
  t.diagnostic(`${jobs("sent").length} jobs were sent, and ${jobs("finished").length} were finished`);
});
