// Tests that the console's dialogs, forms and searches do what they say, and nothing else. The tests share one node and
// one tab.
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { Cluster } from "../e2e/lib/harness.mjs";
import { DESKTOP, Tab, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

let cluster, browser, tab, page;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(1, ...words);
/** @type {(name: string, ...settings: string[]) => Queue} */
const newQueue = (name, ...settings) => new Queue(cluster, "queue", name, ...settings);

/**
 * Delays the reply to the next request of a command. The returned function lets it pass, and waits until the page has it.
 *
 * @param {string} command
 * @returns {Promise<() => Promise<void>>}
 */
async function holdReply(command) {
  await page.evaluate((path) => {
    const original = globalThis.fetch;
    const [released, read] = [Promise.withResolvers(), Promise.withResolvers()];
    globalThis.releaseReply = () => {
      released.resolve();
      return read.promise;
    };
    globalThis.fetch = async (url, options) => {
      if (!url.endsWith(path)) return original(url, options);
      globalThis.fetch = original;
      const response = await original(url, options);
      const reply = await response.json();
      await released.promise;
      setTimeout(read.resolve);
      return Object.assign(response, { json: async () => reply });
    };
  }, command);
  return () => page.evaluate(() => globalThis.releaseReply());
}

/**
 * Submits the open form, and waits for an error in it.
 *
 * @param {string} verb
 * @param {string | RegExp} error
 */
async function isRefused(verb, error) {
  await tab.click(verb);
  await tab.sees(error);
  await tab.dialog.getByRole("alert").waitFor();
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  browser = await launch();
  tab = await Tab.open(browser, cluster.info.nodes[0].admin);
  page = tab.page;
  await tab.signIn(cluster.info.access_key);
});

afterEach(() => assert.deepEqual(tab.errors.splice(0), []));

after(async () => {
  await browser?.close();
  cluster?.down();
});

describe("a dialog", () => {
  it("is not answered by the second click of a double click, or by a key that is held down", async () => {
    const [from, to] = [newQueue("clicked"), newQueue("unclicked")];
    await from.publish(3);
    await tab.visit("queue/clicked", "Waiting 3");
    await tab.click("Move to another queue");
    await tab.fill({ Destination: "unclicked" });
    await tab.click("Count the messages");
    await tab.button("Move 3").hover();
    await page.mouse.down({ clickCount: 2 });
    await page.mouse.up({ clickCount: 2 });
    assert.ok(await tab.hasFocus(tab.button("Cancel")));
    await tab.answer("Cancel");

    await tab.button("Purge").focus();
    await page.keyboard.down("Enter");
    await tab.dialog.waitFor();
    await page.keyboard.down("Enter");
    await page.keyboard.up("Enter");
    await tab.answer("Cancel");
    assert.deepEqual([from.show().messages, to.show().messages], [3, 0]);
  });

  it("is neither closed nor replaced by the late reply to another dialog", async () => {
    ctl("key", "create", "slow", "--allow", "slow:publish");
    async function abandon(command, verb) {
      const release = await holdReply(command);
      await tab.click(verb);
      await page.keyboard.press("Escape");
      return release;
    }
    async function createKey(id) {
      await tab.click("New key");
      await tab.fill({ "Key id": id, "Queues and topics": id });
      await page.getByLabel(/^publish/).check();
    }
    await tab.visit("topics", "New exchange");
    await tab.click("New exchange");
    await tab.fill({ Name: "belated" });
    const finishCreation = await abandon("exchange/create", "Create");
    await tab.visit("access", "slow");
    await createKey("first");
    await tab.click("Create");
    await tab.sees("Secret for first");
    await finishCreation();
    assert.match(await tab.text(), /^Secret for first/);
    await tab.answer("Close");
    assert.match(page.url(), /access$/);

    await tab.click("New secret for slow");
    const finishRotation = await abandon("key/rotate", "Rotate the secret");
    await createKey("second");
    await tab.click("Create");
    await tab.sees("Secret for second");
    await finishRotation();
    assert.match(await tab.text(), /^Secret for second/);
    await page.keyboard.press("Escape");
    await tab.sees(/^Secret for slow/);
    await tab.answer("Close");
  });

  it("asks nothing after its count was cancelled", async () => {
    await newQueue("undecided").publish(1);
    await tab.visit("queue/undecided", "Waiting 1");
    await tab.click("Move to another queue");
    await tab.fill({ Destination: cluster.info.queue });
    const release = await holdReply("msg/move");
    await tab.click("Count the messages");
    await tab.answer("Cancel");
    await release();
    assert.equal(await tab.dialog.count(), 0);
  });

  it("opens at its top", async (t) => {
    t.after(() => page.setViewportSize(DESKTOP));
    await page.setViewportSize({ width: 1000, height: 300 });
    await tab.visit(`queue/${cluster.info.queue}`, "Set up");
    for (const opener of ["Send a test message", "Bind to a topic", "Connect"]) {
      await tab.click(opener);
      await tab.sees(/Cancel|Run this program/);
      assert.equal(await tab.dialog.evaluate((dialog) => dialog.scrollTop), 0, opener);
      await tab.answer(/^(Cancel|Close)$/);
    }
  });

  it("names its field in an error, and keeps the user's text", async () => {
    await tab.visit(`queue/${cluster.info.queue}`, "Set up");
    await tab.click("Move to another queue");
    await tab.fill({ Destination: " no--to " });
    await isRefused("Count the messages", `"Destination queue": there is no other queue 'no--to'`);
    await tab.answer("Cancel");
    await tab.click("New schedule");
    await tab.dialog.getByRole("combobox").selectOption("at an interval");
    await tab.fill({ Name: "often", Interval: "soon" });
    await isRefused("Create", `Invalid interval 'soon': "Interval" takes`);
    await tab.answer("Cancel");
  });
});
