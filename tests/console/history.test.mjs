// Tests the history's peaks and outages in Chromium, on a node whose clock jumps to the next change of daylight saving.
import assert from "node:assert/strict";
import { test } from "node:test";
import { setClock, skip, startWithClock } from "../e2e/lib/clocks.mjs";
import { Cluster, printed, until } from "../e2e/lib/harness.mjs";
import { Tab, WAIT_MS, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

const ZONE = "Europe/Berlin";
const MINUTE = 60000;
const change = Temporal.Now.zonedDateTimeISO(ZONE).add({ hours: 1 }).getTimeZoneTransition("next");
/** The local times around the change, in spring or in autumn. */
const [BEFORE, AFTER] =
  change.offset === "+02:00" ? ["01:5. GMT\\+1", "03:0. GMT\\+2"] : ["02:5. GMT\\+2", "02:0. GMT\\+1"];

/**
 * @param {number} minutes
 * @returns {number} the time that many minutes after the change
 */
const at = (minutes) => change.epochMilliseconds + minutes * MINUTE;
/** @param {number} minutes */
const offsetSecs = (minutes) => Math.round((at(minutes) - Date.now()) / 1000);

test("the history has the peaks and outages within a step and across two", { skip }, async (t) => {
  const cluster = await Cluster.up({ nodes: 1 });
  t.after(() => cluster.down());
  const history = (range = "hour") => cluster.ctl(1, "stats", "history", "orders", "--range", range);
  /** Stops the node until that many minutes after the change, and returns the time at which it has stopped. */
  async function stopUntil(/** @type {number} */ minutes, stoppedAt = history().at_ms) {
    await cluster.command("kill", "1");
    startWithClock(cluster, 1, offsetSecs(minutes));
    await cluster.waitLeader();
    return stoppedAt;
  }
  async function jumpTo(/** @type {number} */ minutes) {
    setClock(cluster, 1, offsetSecs(minutes));
    await until(() => history().at_ms > at(minutes) - 2000);
  }
  /** Returns a consumer that has acknowledged that many messages. */
  async function drain(/** @type {number} */ count) {
    const consumer = await queue.consumer(1);
    for (let n = 0; n < count; n++) await consumer.ask({ id: (await consumer.message()).id, ack: 1 });
    return consumer;
  }

  await stopUntil(-14, 0);
  const queue = new Queue(cluster, "queue", "orders");
  const worker = await drain(0);
  await jumpTo(-9.9);
  await worker.ask({ logout: true });
  await queue.publish(40);
  await drain(40);
  const { steps } = history();
  assert.deepEqual([steps.backlog.at(-1), steps.consumers.at(-1)], [40, 0]);

  const outages = [[await stopUntil(-6.5), at(-6.5)]];
  await jumpTo(-2);
  queue.publisher = undefined;
  await queue.publish(25);
  outages.push([await stopUntil(2), at(2)]);
  queue.publisher = undefined;
  await queue.publish(5);
  await drain(30);

  assert.deepEqual(history().steps.backlog.slice(-5), [null, 0, 40, 25, 30]);
  for (const range of ["hour", "day", "week", "month"]) {
    const reply = history(range);
    assert.equal(Math.max(...reply.steps.backlog), 40, range);
    assert.equal(reply.outages.length, 2, range);
    for (const [i, [from, to]] of outages.entries())
      assert.ok(Math.abs(reply.outages[i].from_ms - from) < MINUTE && Math.abs(reply.outages[i].to_ms - to) < MINUTE);
  }
  const text = printed("stats", "history", "orders", "--socket", cluster.info.nodes[0].socket);
  assert.match(text, /\nthe cluster had no leader from \S+T00:5[78]\S+ to \S+T01:0[12]\S+\n$/);

  const browser = await launch();
  t.after(() => browser.close());
  const tab = await Tab.open(browser, cluster.info.nodes[0].admin, ZONE);
  await tab.signIn(cluster.info.access_key);
  const chart = tab.page.getByRole("group", { name: "Chart: Backlog" });
  const shaded = () =>
    chart.locator("canvas").evaluate((canvas) => globalThis.Chart.getChart(canvas).options.plugins.gaps.periods.flat());
  for (const [range, name] of [
    ["week", "7 days"],
    ["hour", "hour"],
  ]) {
    await tab.visit(`queue/orders/${range}`, new RegExp(`In the last ${name}, .* The backlog peaked at 40 `));
    await tab.sees(new RegExp(`The cluster had no leader: [^,]+, \\d+ \\w+ ${BEFORE}–${AFTER}\\.`));
    const expected = history(range).outages.flatMap(({ from_ms, to_ms }) => [from_ms, to_ms]);
    await until(async () => String(await shaded()) === String(expected), WAIT_MS);
  }
  await chart.press("ArrowLeft");
  await tab.sees(new RegExp(`Backlog \\d+ \\w+ ${BEFORE}–${AFTER} Highest 25`));
  await tab.examineIfFull("history-outages");
  assert.deepEqual(tab.errors, []);
});
