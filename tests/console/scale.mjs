// Creates many queues, and measures how long the console takes to show each screen. See screenshot.mjs.
import { runAll } from "../e2e/lib/control.mjs";

const nameOf = (n) => `customer-${String(n).padStart(6, "0")}`;

/** Adds queues to a new cluster until it has `count`, and adds messages to some of them. */
export async function createQueues(cluster, count) {
  const { socket } = cluster.info.nodes[(await cluster.waitLeader()) - 1];
  const add = JSON.stringify({ cmd: "addmsg", body: "order", durability: 1 });
  await runAll(
    socket,
    Array.from({ length: count - 1 }, (_, n) => ["queue", "create", nameOf(n + 1)]),
  );
  await runAll(
    socket,
    Array.from({ length: 200 }, (_, n) => ["admin", "request", add, "--queue", nameOf(1 + (n ** 2 % 21))]),
  );
}

/** Prints the time of each step, and ends on the list of all queues. */
export async function timeScreens(tab, count) {
  const { page } = tab;
  const last = nameOf(count - 1);
  const open = (path) => () => page.evaluate((hash) => (location.hash = hash), `#/${path}`);
  const total = `${count.toLocaleString("en")} queues`;
  async function step(name, act, text, absent = "Waiting for the cluster") {
    const start = performance.now();
    await act();
    const isShown = ([text, absent]) =>
      document.body.innerText.includes(text) && !document.body.innerText.includes(absent);
    while (!(await page.evaluate(isShown, [text, absent])))
      if (performance.now() - start > 120000) throw new Error(`${name}: "${text}" did not appear`);
      else await page.waitForTimeout(10);
    console.log(`${name.padEnd(20)}${(performance.now() - start).toFixed(0).padStart(6)} ms`);
  }
  await step("queues by severity", open("queues"), total);
  await step("filter", () => tab.fill({ "Filter by name": last }), last, "Not listed");
  await step("queues by name", open("queues/all"), "Page 1");
  await step("next page", () => tab.click("Next page"), "Page 2");
  await step("prefix", () => tab.fill({ "Name begins with": last }), last, "Page 2");
  await step("topics", open("topics"), "There are no topics");
  await step("tasks", open("tasks"), "There are no tasks");
  await step("search", () => page.locator("#search").fill(last), last);
  await step("one queue", () => page.keyboard.press("Enter"), "Send a test message");
  await step("overview", open(""), "By severity");
  await step("queues by name", open("queues/all"), "Page 1");
}
