// Tests the console's rotation of keys, and what its audit log says about changes. The tests share one node and one tab.
import assert from "node:assert/strict";
import { after, afterEach, before, test } from "node:test";
import { Cluster } from "../e2e/lib/harness.mjs";
import { Tab, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

let cluster, browser, tab;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(1, ...words);

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  browser = await launch();
  tab = await Tab.open(browser, cluster.info.nodes[0].admin);
  await tab.signIn(cluster.info.access_key);
});

afterEach(() => assert.deepEqual(tab.errors.splice(0), []));

after(async () => {
  await browser?.close();
  cluster?.down();
});

test("a rotation asks before it ends a grace period, also one that began while its dialog was open", async () => {
  const gracePeriodEnd = () => ctl("key", "show", "shop").old_secret_until_ms;
  ctl("key", "create", "shop", "--allow", "orders:publish");
  await tab.visit("access", "shop");
  await tab.click("New secret for shop");
  const promised = ctl("key", "rotate", "shop", "--keep", "7200", "--yes").old_secret_until_ms;
  await tab.click("Rotate the secret");
  await tab.sees(/^End the old secret of shop now\? The secret from before the last rotation is valid until /);
  await tab.answer("Cancel");
  assert.equal(gracePeriodEnd(), promised);
  await tab.click("New secret for shop");
  await tab.click("Rotate the secret");
  await tab.click("End it and rotate");
  await tab.sees(/Secret \w{32}/);
  await tab.answer("Close");
  assert.ok(gracePeriodEnd() < promised);
});

test("the new secret of an expired key has a note", async () => {
  ctl("key", "create", "old", "--allow", "orders:publish", "--expires", "now");
  await tab.visit("access", "Expired");
  await tab.click("New secret for old");
  await tab.click("Rotate the secret");
  await tab.sees(/The key is not accepted, because it expired at .* Secret \w{32}/);
  await tab.answer("Close");
});

test("an event says what has changed and from what, and the filter finds every column", async () => {
  const time = String.raw`\d+ \w+ \d{4},? (at )?\d\d:\d\d:\d\d GMT\+5:30`;
  ctl("key", "create", "billing", "--allow", "orders:publish", "max-links=5");
  ctl("key", "set", "billing", "--expires", "now");
  ctl("key", "set", "billing", "--expires", "never");
  ctl("key", "set", "billing", "max-links=auto", "max-publish-rate=50");
  const queue = new Queue(cluster, "queue", "orders", "max-deliveries=7");
  ctl("queue", "set", "orders", "max-deliveries=12");
  await queue.consumer(1);
  const [{ session }] = ctl("consumer", "list", "orders").sessions;
  ctl("consumer", "end", "orders", String(session), "--yes");

  await tab.visit("audit", new RegExp(`${time} \\S+ disabled the key billing expires from never to ${time}`));
  await tab.sees(new RegExp(`enabled the key billing expires from ${time} to never`));
  await tab.sees(/changed the quotas of the key billing (?=[^:]*max-links from 5 to auto)[^:]*rate from auto to 50/);
  await tab.sees("changed the settings of orders max-deliveries from 7 to 12");
  await tab.sees(`ended the consumer ${session} of orders`);
  const rows = tab.page.getByRole("table", { name: "Audit" }).getByRole("row");
  const cells = await rows.filter({ hasText: "rotated the secret of the key old" }).getByRole("cell").allInnerTexts();
  for (const cell of cells) {
    await tab.fill({ Time: "no such event" });
    await tab.sees("No events match.");
    await tab.fill({ Time: ` ${cell.split("\n")[0]} ` });
    await tab.sees("rotated the secret of the key old");
  }
  assert.equal(cells.length, 3);
});
