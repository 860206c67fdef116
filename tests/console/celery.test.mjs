// Tests the console with an unmodified Celery worker, whose tasks fail into a dead-letter exchange.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { writeFileSync } from "node:fs";
import { after, before, test } from "node:test";
import { closeAll, connect, openChannel } from "../e2e/amqp091/support.mjs";
import { Cluster, PYTHON, root, until } from "../e2e/lib/harness.mjs";
import { DESKTOP, PHONE, Tab, launch } from "./browser.mjs";

const TASK_COUNT = 14; // Two tasks are returned alone, ten as a trial, and at least two as the rest.
const WAIT_MS = 120000;

let cluster, browser, tab, worker;
let output = "";

const ctl = (...words) => cluster.ctl(1, ...words);
const lengthOf = (queue) => ctl("queue", "show", queue).messages;
const fixedPath = () => `${cluster.dir}/fixed`;

/** Returns the ids of the tasks that have printed this word. */
const idsOf = (word) => [...output.matchAll(new RegExp(`${word} ([0-9a-f-]{36})$`, "gm"))].map(([, id]) => id);

const waitForRetries = (count) => until(() => (assert.equal(idsOf("retried").length, count, output), true), WAIT_MS);

function startWorker({ amqp }) {
  const env = {
    ...process.env,
    BROKER_URL: amqp.replace("//", "//guest:guest@"),
    FIXED_PATH: fixedPath(),
    PYTHONDONTWRITEBYTECODE: "1",
  };
  const options = { cwd: `${root}/tests/console`, env, stdio: ["ignore", "pipe", "pipe"], detached: true };
  worker = spawn(PYTHON, ["-m", "celery", "--app", "celery_app", "worker", "--concurrency=1"], options);
  for (const stream of [worker.stdout, worker.stderr]) stream.on("data", (data) => (output += data));
  return until(() => ctl("queue", "show", "celery"), WAIT_MS);
}

/** Lets a schedule start tasks until enough have failed, and returns their number. */
async function failTasks() {
  const attributes = ["content-type=application/json", "task=tasks.report", "id={{occurrence_id}}"];
  const message = [...attributes.flatMap((pair) => ["--attribute", pair]), "--body", '[["sales"], {}, {}]'];
  ctl("schedule", "declare", "sales-report", "--queue", "celery", "--every", "1s", ...message);
  await until(() => idsOf("failed").length >= TASK_COUNT, WAIT_MS);
  ctl("schedule", "delete", "sales-report");
  await until(() => lengthOf("celery") === 0 && lengthOf("failed") === idsOf("failed").length, WAIT_MS);
  return lengthOf("failed");
}

/** Asserts that the element is above the charts and on the first screen, which on a phone ends at the navigation bar. */
async function assertOnFirstScreen(locator) {
  for (const size of [PHONE, DESKTOP]) {
    await tab.page.setViewportSize(size);
    const parts = [locator, tab.page.locator("time-chart"), tab.page.getByRole("navigation")];
    await until(async () => {
      const [box, chart, navigation] = await Promise.all(parts.map((part) => part.first().boundingBox()));
      const [end, limit] = [box.y + box.height, Math.min(chart.y, size === PHONE ? navigation.y : size.height)];
      assert.ok(end < limit, `${locator} ends at ${end} of ${limit} pixels: ${await tab.text()}`);
      return true;
    }, WAIT_MS);
  }
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  const [node] = cluster.info.nodes;
  ctl("queue", "delete", cluster.info.queue, "--yes");
  const channel = await openChannel(await connect(node.amqp));
  await channel.assertExchange("dlx", "fanout");
  await channel.assertQueue("failed");
  await channel.bindQueue("failed", "dlx", "");
  await closeAll();
  await startWorker(node);
  browser = await launch();
  tab = await Tab.open(browser, node.admin);
});

after(async () => {
  if (worker?.pid && worker.exitCode === null) process.kill(-worker.pid, "SIGKILL");
  await browser?.close();
  cluster?.down();
});

let total;
const rows = () => tab.page.getByRole("table", { name: "Messages" }).locator("a.row");
const visitCelery = (dead) =>
  tab.visit("queue/celery", new RegExp(`Dead ${dead} .* ${dead} dead letters .* in failed`));

test("the queue's page starts with the failed tasks, has one number for them, and explains only AMQP 0-9-1", async () => {
  total = await failTasks();
  await tab.signIn(cluster.info.access_key);
  await tab.sees(`${total} messages from a dead-letter exchange`);
  await tab.examine("celery-overview");
  await visitCelery(total);
  await tab.examine("celery-origin");
  await assertOnFirstScreen(tab.button(`Redrive ${total}`));
  await assertOnFirstScreen(rows());
  await tab.sees(new RegExp(`Redrive ${total} .* holdfastctl dlq redrive celery`));
  await tab.click(/^Show all/);
  const text = await tab.text();
  assert.deepEqual(text.match(/\bDead \d+/g), [`Dead ${total}`, `Dead ${total}`]);
  assert.doesNotMatch(text, /WebSocket|base protocol|client librar|SQS|SMQ|AMQP 1\.0/);
  await tab.click(/^Show \d+ more for other protocols/);
  await tab.sees("lease-secs");

  await tab.link("failed").click();
  await tab.sees(`celery Rejected by a consumer ${total}`);
  await tab.sees("Look for the error in the consumer's log.");
  await tab.examine("celery-destination");
  await assertOnFirstScreen(tab.button("Redrive all"));
});

test("every search field leads from a task's id to the task in its dead-letter queue", async () => {
  const wanted = idsOf("failed").at(-1);
  const searches = [
    () => tab.search(wanted),
    () => tab.fill({ "Look up an id": wanted }),
    async () => {
      await tab.click("Find a job");
      await tab.fill({ "Job id": wanted });
      await tab.answer("Find");
    },
    async () => {
      await tab.click("Waiting 0");
      await tab.sees("No messages are waiting.");
      await tab.fill({ "Id, key, header or text": wanted });
      await rows().click();
    },
  ];
  for (const search of searches) {
    await visitCelery(total);
    await search();
    await tab.sees(new RegExp(`dead-lettered in celery: Rejected by a consumer.* ${wanted}`));
  }
  await tab.examine("celery-task");
});

test("an operator returns single tasks, then ten and then all, and their retries run", async () => {
  writeFileSync(fixedPath(), "");
  const [first, second] = idsOf("failed").slice(-2);
  await tab.search(first);
  await tab.sees(new RegExp(`dead-lettered in celery.* ${first}`));
  await tab.click("Redrive 1");
  await waitForRetries(1);
  await visitCelery(total - 1);
  await tab.fill({ "Id, key, header or text": second });
  await tab.button("Redrive the matches").waitFor();
  await tab.examine("celery-search");
  await tab.click("Redrive the matches");
  await tab.answer("Redrive 1");
  await waitForRetries(2);
  assert.deepEqual(idsOf("retried"), [first, second]);

  await tab.visit("queue/failed", `celery Rejected by a consumer ${total - 2}`);
  await tab.click("Redrive to celery: Rejected by a consumer");
  await tab.sees(`${total - 2} messages go back to celery.`);
  await tab.examine("celery-redrive");
  await tab.answer("Try 10 first");
  await waitForRetries(12);

  await visitCelery(total - 12);
  await tab.click(`Redrive ${total - 12}`);
  await tab.sees(`${total - 12} messages go back to celery`);
  await tab.examine("celery-redrive-rest");
  await tab.answer(`Redrive ${total - 12}`);
  await waitForRetries(total);
  assert.deepEqual(idsOf("retried").sort(), idsOf("failed").sort());
  await until(() => lengthOf("celery") + lengthOf("failed") === 0, WAIT_MS);
  await tab.sees(/Dead 0 /);
  assert.deepEqual(tab.errors, []);
});

test("ending a consumer requires a second confirmation if its queue would delete messages", async () => {
  const channel = await openChannel(await connect(cluster.info.nodes[0].amqp));
  await channel.assertQueue("short", { maxLength: 1 });
  let received = 0;
  await channel.consume("short", () => received++);
  for (const sent of [1, 2]) {
    channel.sendToQueue("short", Buffer.from("job"));
    await until(() => received === sent, WAIT_MS);
  }
  await tab.visit("queue/short", "In flight 2");
  await tab.click(/^End consumer \d+$/);
  await tab.click("End it and requeue 2");
  await tab.sees("short cannot keep all in-flight messages");
  assert.equal(lengthOf("short"), 2);
  await tab.answer("End it and lose messages");
  await until(() => lengthOf("short") === 1, WAIT_MS);
  await closeAll();
});

test("a redrive reports the dead letters that cannot return", async () => {
  const channel = await openChannel(await connect(cluster.info.nodes[0].amqp));
  for (const name of ["kept", "gone"]) {
    await channel.assertQueue(name, { deadLetterExchange: "dlx" });
    channel.sendToQueue(name, Buffer.from(name));
    channel.reject(await until(() => channel.get(name)), false);
  }
  await until(() => lengthOf("failed") === 2, WAIT_MS);
  await channel.deleteQueue("gone");
  await closeAll();

  await tab.visit("queue/failed", "kept Rejected by a consumer 1");
  await tab.click("Redrive all");
  await tab.sees("1 dead letter cannot return");
  await tab.answer("Redrive 1");
  await until(() => lengthOf("kept") === 1, WAIT_MS);
  assert.equal(lengthOf("failed"), 1);
});
