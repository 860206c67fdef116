// Tests that the console's dialogs, forms and searches do what they say, and nothing else. The tests share one node and
// one tab.
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../e2e/amqp091/support.mjs";
import { Cluster, until } from "../e2e/lib/harness.mjs";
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
      const reply = await response.text();
      await released.promise;
      setTimeout(read.resolve);
      return Object.assign(response, { text: async () => reply });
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

/** @type {(vhost?: string) => Promise<any>} */
const channelIn = async (vhost = "/") => openChannel(await connect(cluster.info.nodes[0].amqp, { vhost }));

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  browser = await launch();
  tab = await Tab.open(browser, cluster.info.nodes[0].admin);
  page = tab.page;
  await tab.signIn(cluster.info.access_key);
});

afterEach(() => assert.deepEqual(tab.errors.splice(0), []));

after(async () => {
  await closeAll();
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
      await tab.sees(/Cancel|this program/);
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

  it("names the queues that use a dead-letter queue or exchange before it deletes that", async () => {
    const channel = await channelIn();
    await channel.assertQueue("graveyard");
    await channel.assertExchange("undertaker", "direct");
    await channel.bindQueue("graveyard", "undertaker", "dead");
    const via = (deadLetterExchange, deadLetterRoutingKey) => ({ deadLetterExchange, deadLetterRoutingKey });
    newQueue("by-setting", "dead-letter-queue=graveyard");
    await channel.assertQueue("by-name", via("", "graveyard"));
    await channel.assertQueue("by-exchange", via("undertaker", "dead"));
    await channel.assertQueue("elsewhere", via("undertaker", "other"));
    for (const [path, sources] of Object.entries({
      "queue/graveyard": "by-setting, by-name, by-exchange",
      "topic/undertaker": "by-exchange, elsewhere",
    })) {
      await tab.visit(path, "Delete this");
      await tab.click(/^Delete this/);
      await tab.sees(`It receives the dead letters of ${sources}.`);
      await tab.answer("Cancel");
    }
  });

  it("deletes only the counted matches, and says what a move to a full queue waits for", async () => {
    const [queue, full] = [newQueue("mixed"), newQueue("full", "max-messages=1")];
    await queue.publish(5, (n) => ({ body: n < 3 ? "spam, eggs" : "ham" }));
    await tab.visit("queue/mixed", "Waiting 5");
    await tab.fill({ "Id, key": " spam, eggs " });
    await tab.click("Delete the matches");
    await tab.sees("Delete 3 messages from mixed?");
    await queue.publish(1, () => ({ body: "spam, eggs again" }));
    await tab.answer("Delete 3");
    const bodies = ctl("msg", "search", "mixed").messages.map(({ body }) => body);
    assert.deepEqual(bodies, ["ham", "ham", "spam, eggs again"]);

    await tab.click("Move to another queue");
    await tab.fill({ Destination: "full" });
    await tab.click("Count the messages");
    await tab.answer("Move 3");
    await tab.sees(/1 of at most 3 .* Waiting for a consumer or a higher limit: the destination queue is full/);
    ctl("queue", "set", "full", "max-messages=3");
    await until(() => full.show().messages === 3);
  });
});

describe("a typed name", () => {
  it("means the queue or topic of the page's virtual host", async () => {
    for (const host of ["", "shop~"]) {
      for (const name of ["audit", "ledger", "failed"]) ctl("queue", "create", host + name);
      ctl("topic", "create", `${host}news`);
    }
    await new Queue(cluster, "queue", "shop~orders").publish(1);
    await tab.visit("queue/shop~audit", "Set up");
    await tab.click("Bind to a topic");
    await tab.fill({ Topic: "news " });
    await tab.answer("Bind");
    await tab.visit("topic/shop~news", "Subscriptions");
    await tab.click("Bind a queue");
    await tab.fill({ Queue: "ledger" });
    await tab.answer("Bind");
    const bindings = ctl("subscription", "list").subscriptions.filter(({ topic }) => topic.endsWith("news"));
    assert.deepEqual(
      bindings.map(({ subscription, topic }) => `${subscription} ${topic}`),
      ["shop~audit shop~news", "shop~ledger shop~news"],
    );

    await tab.visit("queue/shop~orders", "Waiting 1");
    await tab.click("Move to another queue");
    await tab.fill({ Destination: "audit" });
    await tab.click("Count the messages");
    await tab.answer("Move 1");
    await until(() => ctl("queue", "show", "shop~audit").messages === 1);
    await tab.click(/^Show all/);
    await tab.click(/^Change dead-letter-queue/);
    await tab.fill({ Value: "failed" });
    await tab.answer("Save");
    assert.equal(ctl("queue", "show", "shop~orders").settings["dead-letter-queue"], "shop~failed");
  });

  it("filters each list by the names that it shows, in all virtual hosts", async () => {
    const name = "App.Events:Order Placed";
    const channel = await channelIn("mall");
    await channel.assertExchange(name, "fanout");
    for (const queue of [name, "basket"]) {
      await channel.assertQueue(queue);
      await channel.bindQueue(queue, name, "");
    }
    ctl("topic", "create", "mall~offers");
    for (const [schedule, topic] of Object.entries({ placed: name, offered: "offers" }))
      ctl("schedule", "create", schedule, "--topic", topic, "--vhost", "mall", "--every", "1d", "--body", "x");
    for (const queue of [name, "basket"]) ctl("msg", "promote", "--queue", queue, "--vhost", "mall", "--all");
    const { topic } = ctl("topic", "show", name, "--vhost", "mall");
    for (const [path, typed, wanted, other] of [
      ["topics", "App.Events:Order P", name, "offers"],
      ["topics", "off", "offers", name],
      ["schedules", "App.Events:O", "placed", "offered"],
      ["schedules", "offers", "offered", "placed"],
      ["queues/all", "bask", "basket", name],
      [`subscriptions/${topic}`, "App.Events:", name, "basket"],
      ["tasks", "bask", "basket", "App.Events"],
    ]) {
      await tab.visit(path, other);
      await page.getByLabel(/name begins with/i).fill(typed);
      await tab.sees(new RegExp(`^(?!.*${other}).*${wanted}`));
    }
  });
});

describe("a form", () => {
  it("does not enable a key that was disabled after it opened", async () => {
    ctl("key", "create", "billing", "--allow", "billing:publish");
    const shown = () => ctl("key", "show", "billing");
    await tab.visit("access", "billing");
    await tab.click("Expiry of billing");
    ctl("key", "set", "billing", "--expires", "now");
    await tab.answer("Save");
    assert.equal(shown().expired, true);

    await tab.sees("Expired");
    await tab.click("Expiry of billing");
    ctl("key", "set", "billing", "--expires", "2099-01-01");
    await tab.fill({ Expires: "30 days" });
    await isRefused("Save", `"Expires" is now '2099-01-01`);
    assert.equal(shown().expires_ms, Date.UTC(2099, 0));
    await tab.answer("Save");
    assert.equal(Math.round((shown().expires_ms - Date.now()) / 86400000), 30);
  });

  it("changes only the edited quotas, and takes a size as the console prints it", async () => {
    ctl("key", "create", "limited", "--allow", "limited:publish");
    const limits = (...names) => names.map((name) => ctl("key", "show", "limited").quotas[name].limit);
    await tab.visit("access", "limited");
    await tab.click("Quotas of limited");
    await tab.fill({ "max-stored-bytes": "1.5 GiB", "max-links": "1,200" });
    ctl("key", "set", "limited", "max-publish-rate=50", "max-links=9");
    await isRefused("Save", `form: "max-links" is now '9'.`);
    await tab.examineIfFull("form-conflict");
    await tab.answer("Save");
    assert.deepEqual(limits("max-publish-rate", "max-links", "max-stored-bytes"), [50, 1200, 1.5 * 2 ** 30]);
  });

  it("shows a setting's newer value before it replaces that, also after a warning", async () => {
    const queue = newQueue("contested", "max-deliveries=7", "retention-secs=9d", "max-message-bytes=1KiB");
    const setting = (name) => queue.show().settings[name];
    await queue.publish(1);
    await tab.visit("queue/contested", "Settings");
    await tab.click("Change max-deliveries, now 7");
    ctl("queue", "set", "contested", "max-deliveries=12");
    await tab.answer("Save");
    assert.equal(setting("max-deliveries"), 12);

    await tab.click("Change max-deliveries, now 12");
    ctl("queue", "set", "contested", "max-deliveries=15");
    await tab.fill({ Value: "20" });
    await isRefused("Save", "max-deliveries is now '15'");
    await tab.fill({ Value: "12" });
    await tab.answer("Save");
    await tab.sees("max-deliveries is now 12. It was 15.");

    await tab.click(/^Change retention-secs/);
    await tab.fill({ Value: "90 min" });
    await tab.click("Save");
    await tab.sees("Warning");
    ctl("queue", "set", "contested", "retention-secs=10d");
    await isRefused("Change the setting", "retention-secs is now '10d'");
    await tab.answer("Change the setting");
    await tab.click(/^Change max-message-bytes/);
    await tab.fill({ Value: "2.0 KiB" });
    await tab.answer("Save");
    assert.deepEqual([setting("retention-secs"), setting("max-message-bytes")], [5400, 2048]);
  });

  it("shows the newer timing of a schedule or a job before it replaces that", async () => {
    const [id] = await newQueue("timed").publish(1, () => ({ body: "x", jobid: "late", delay: 3600 }));
    ctl("schedule", "create", "timer", "--queue", "timed", "--cron", "@daily", "--time-zone", "Asia/Tokyo", "--body=x");
    await tab.visit("schedule/queue/timed/timer", "Next occurrences");
    await tab.click("Edit");
    ctl("schedule", "set", "timer", "--every", "2h");
    await tab.fill({ Cron: "0 3 * * *" });
    await isRefused("Save", "every is now '2h'");
    await tab.answer("Save");
    const { cron, time_zone } = ctl("schedule", "show", "timer");
    assert.deepEqual([cron, time_zone], ["0 3 * * *", "Asia/Tokyo"]);

    await tab.visit(`message/${id}/timed`, "delayed");
    await tab.click("Reschedule");
    ctl("job", "reschedule", "timed", "late", "--at", "2060-01-01T00:00Z");
    await tab.fill({ "Delivery time": "2061-01-01T05:30" });
    await isRefused("Reschedule", `"Delivery time" is now '1 Jan 2060, 05:30:00'`);
    await tab.answer("Reschedule");
    assert.equal(ctl("job", "show", "timed", "late").ready_ms, Date.UTC(2061, 0));
  });

  it("says that binding again does not change the filter", async () => {
    newQueue("reader");
    ctl("topic", "create", "press");
    ctl("subscription", "bind", "reader", "--topic", "press", "--kinds", "sport");
    await tab.visit("queue/reader", "Set up");
    await tab.click("Bind to a topic");
    await tab.fill({ Topic: "press", "Kind filter": "weather" });
    await isRefused("Bind", /Nothing was changed.* "Kind filter" remains 'sport'/);
    await tab.answer("Cancel");
  });
});

describe("a test message", () => {
  it("gets the queue's defaults and limits, and can have any key", async () => {
    newQueue("ordinary", "delay-secs=1h", "max-message-bytes=1KiB");
    await tab.visit("queue/ordinary", "Set up");
    await tab.click("Send a test message");
    await tab.fill({ Body: "x".repeat(2000) });
    await isRefused("Send", "max-message-bytes");
    await tab.fill({ Body: "short", "Job id": "x".repeat(200) });
    await isRefused("Send", '"Job id": Invalid');
    await tab.fill({ "Job id": "", "Message key": "ada@example.org" });
    await tab.click("Send");
    await tab.sees("The message is delayed");
    await tab.answer("Close");
    const [{ durability, key }] = ctl("msg", "search", "ordinary", "--state", "delayed").messages;
    assert.deepEqual([durability, key], [2, "ada@example.org"]);
  });

  it("is not reported as accepted if it is a duplicate or unroutable", async () => {
    const queue = newQueue("unique", "content-dedup=yes");
    await queue.publish(1, () => ({ body: "twin" }));
    await tab.visit("queue/unique", "Set up");
    await tab.click("Send a test message");
    await tab.fill({ Body: "twin" });
    await isRefused("Send", "Nothing was sent, because this is a duplicate");
    await tab.answer("Cancel");

    const channel = await channelIn();
    await channel.assertExchange("signpost", "direct");
    await channel.bindQueue("unique", "signpost", "known");
    await tab.visit("topic/signpost", "Bindings");
    await tab.click("Send a test message");
    await tab.fill({ "Routing key": "unknown" });
    await isRefused("Send", "The message was unroutable");
    await tab.fill({ "Routing key": "known" });
    await tab.click("Send");
    await tab.sees("Accepted as");
    await tab.answer("Close");
    assert.equal(queue.show().messages, 2);
  });
});

describe("a search", () => {
  it("opens an exact match, and only lists a partial one", async () => {
    await newQueue("numbered").publish(1, () => ({ body: "work", jobid: "j-12345" }));
    const channel = await channelIn();
    await channel.assertQueue("buried");
    await channel.assertQueue("placed", { deadLetterExchange: "", deadLetterRoutingKey: "buried" });
    for (const messageId of ["o-1234", "o-12345"]) {
      await publish(channel, "", "placed", "order", { messageId });
      channel.reject(await get(channel, "placed", {}), false);
    }
    await until(() => ctl("queue", "show", "buried").messages === 2);
    ctl("msg", "purge", "buried", "--count", "1", "--yes");
    await tab.visit("queues", /buried 1 .* numbered 1 |numbered 1 .* buried 1 /);

    await tab.search("j-12");
    await tab.sees(/Found 1 message .* Partial j-12345 numbered/);
    await tab.search("o-1234");
    await tab.sees(/placed Dead-lettered .* Partial o-12345 buried/);
    await tab.examine("find-partial");
    await tab.search("o-12345");
    await tab.sees(/dead-lettered in placed.* Publisher's id o-12345/);
    await tab.visit("queue/numbered", "Find a job");
    await tab.click("Find a job");
    await tab.fill({ "Job id": " j-12345 " });
    await tab.answer("Find");
    await tab.sees("Cancel the job");
  });

  it("puts the exact match before any number of partial ones", async () => {
    const queue = newQueue("crowded");
    await queue.publish(151, (n) => ({ body: "work", jobid: n < 150 ? `c-1234${n}` : "c-1234" }));
    await tab.visit("queues", "crowded 151");
    await tab.search("c-1234");
    await tab.sees(/Further matches are not shown .* Body Exact c-1234 crowded Waiting work Partial c-12340 /);
  });

  it("does not say that there is no message if it has skipped queues", async () => {
    for (const name of ["filler-0", "filler-1"]) newQueue(name);
    await tab.switchKey(ctl("key", "create", "partial", "--allow", "filler-0:monitor filler-1:inspect"));
    await tab.search("c-1234");
    await tab.sees(/The search is incomplete .* 1 queue whose messages this key may not read/);
    await tab.switchKey(cluster.info.access_key);
  });
});

describe("a wait", () => {
  it("ends when a held queue is resumed", async () => {
    const queue = newQueue("snoozing");
    await queue.publish(2);
    const consumer = await queue.client("subscriber", { capacity: 1, extended: true });
    await consumer.ask({ id: (await consumer.message()).id, ack: 0, snooze: 3600, hold: true });
    await tab.visit("queues", /snoozing ?Held/);
    await tab.examineIfFull("held-queues");
    await tab.visit("queue/snoozing", "A snooze holds this queue until");
    await tab.examineIfFull("held-queue");
    await tab.click("Resume");
    assert.equal((await consumer.message()).body, "message 1");
    await tab.button("Resume").waitFor({ state: "hidden" });
    await consumer.drop();
  });

  it("ends when a successor is started anyway", async () => {
    const queue = newQueue("debounced");
    ctl("pub", "debounced", "old", "--job-id", "record");
    const consumer = await queue.client("subscriber", { capacity: 2, extended: true, settleswithdrawn: true });
    await consumer.message();
    ctl("pub", "debounced", "new", "--job-id", "record", "--replace");
    await tab.visit("queue/debounced", "Find a job");
    await tab.click("Find a job");
    await tab.fill({ "Job id": "record" });
    await tab.answer("Find");
    await tab.sees(/waits for the replaced or cancelled job with its id, which consumer \d+ may still be running/);
    await tab.examineIfFull("successor");
    await tab.click("Start anyway");
    assert.equal((await consumer.message()).body, "new");
    await consumer.drop();
  });
});
