// Tests the console in Chromium against three real nodes. The tests share the cluster and one tab, because starting
// them is slow. Each test creates its own queues, and verifies the effect of a button with holdfastctl or a client.
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { closeAll, connect, consume, get, openChannel, publish } from "../e2e/amqp091/support.mjs";
import { Cluster, printed, until } from "../e2e/lib/harness.mjs";
import { DESKTOP, PHONE, Tab, WAIT_MS, isFull, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

let cluster, browser, tab, page;
let served; // The node that serves the tab. It is initially a follower.

const ctl = (...words) => cluster.ctl(1, ...words);
const newQueue = (name, ...settings) => new Queue(cluster, "queue", name, ...settings);
const newKey = (name, allow) => ctl("key", "create", name, "--allow", allow);
const email = (n) => ({
  body: JSON.stringify({ to: `reader${n}@mail.example`, template: "digest" }),
  publisherkey: n % 3 ? "digest-de" : "digest-en",
  attributes: { campaign: "winter" },
});

const NAME = "payments/production-eu-west";
const ONLY_FULL = { skip: !isFull };

/** Checks that the queue screen has drawn a chart, and that the pointer and the keys move the cursor of all charts. */
async function checkCharts() {
  const chart = page.getByRole("group", { name: "Chart: Depth" });
  const canvas = chart.locator("canvas");
  const isDrawn = (element) =>
    element.getContext("2d").getImageData(0, 0, element.width, element.height).data.some(Boolean);
  assert.ok(await canvas.evaluate(isDrawn));
  const withCursor = /Depth \d\d:\d\d:\d\d Pending .* Oldest age \d\d:\d\d:\d\d Waiting for/;
  // A new problem can appear above the chart, which then moves away from the pointer.
  await until(async () => {
    await canvas.hover();
    return withCursor.test(await tab.text());
  }, WAIT_MS);
  await page.mouse.move(0, 0);
  await tab.sees("Depth Pending");
  await chart.press("ArrowLeft");
  await tab.sees(withCursor);
  await chart.blur();
  await tab.sees("Depth Pending");
}

describe("the console", () => {
  before(async () => {
    cluster = await Cluster.up({ set: { "cluster-name": NAME } });
    const leader = await cluster.waitLeader();
    served = cluster.info.nodes.find((node) => node.id !== leader);
    ctl("queue", "delete", cluster.info.queue, "--yes");
    browser = await launch();
    tab = await Tab.open(browser, served.admin);
    page = tab.page;
  });

  afterEach(() => assert.deepEqual(tab.errors.splice(0), []));

  after(async () => {
    await browser?.close();
    cluster?.down();
  });

  it("signs in only with a valid key, and stores the secret in no browser storage", async () => {
    await tab.sees("holdfastctl key create");
    await tab.submitKey({ id: "local", secret: "wrong" });
    await tab.sees("The key id or secret is incorrect, or the key has expired.");
    await tab.examine("sign-in");
    await tab.signIn(cluster.info.access_key);
    await page.reload();
    await tab.isLive();
    const { secret } = cluster.info.access_key;
    const stored = await page.evaluate(() => JSON.stringify([localStorage, sessionStorage, window.name]));
    for (const encoding of ["utf8", "hex"]) assert.ok(!stored.includes(Buffer.from(secret).toString(encoding)));
    assert.deepEqual(await page.context().cookies(), []);
  });

  it("signs in a new tab, and signs out all tabs together", async () => {
    const second = await tab.openSibling(served.admin);
    await second.isLive();
    // This tab misses the sign-out, because it shows another page at that time.
    const otherPage = {
      headers: { "Content-Type": "text/html", "Cross-Origin-Opener-Policy": "same-origin" },
      body: '<link rel="icon" href="icon.svg">',
    };
    await page.route("**/other", (route) => route.fulfill(otherPage), { times: 1 });
    await page.goto(`${served.admin}/other`);
    assert.notEqual(await page.evaluate(() => window.name), "");
    await second.click(/^Signed in as/);
    await second.click("Sign out");
    await second.sees("Enter an access key");
    await page.goto(served.admin);
    await tab.sees("Enter an access key");

    await tab.signIn(cluster.info.access_key);
    await second.isLive();
    await tab.click(/^Signed in as/);
    await tab.click("Sign out");
    await second.sees("Enter an access key");
    await second.page.close();
    await tab.signIn(cluster.info.access_key);
  });

  it("leads from an empty cluster to a test message that a consumer acknowledges", async () => {
    await tab.visit("tasks", "There are no tasks yet.");
    await tab.visit("topics", "There are no topics");
    await tab.visit("", "No queues yet");
    await tab.examineIfFull("overview-empty");
    await tab.click("New queue");
    await tab.fill({ Name: "not a name" });
    await tab.click("Create");
    await tab.dialog.getByRole("alert").waitFor();
    await tab.examineIfFull("new-queue");
    await tab.fill({ Name: "demo" });
    await tab.click("Create");
    await tab.sees("shown only once");
    const nodes = [served, ...cluster.info.nodes.filter(({ id }) => id !== served.id)];
    await tab.sees(`HOLDFAST_URL=${nodes.map(({ url }) => url.slice(0, -1)).join()}`);
    await tab.click("SQS");
    await tab.sees(`The others are ${nodes[1].sqs_tls} and ${nodes[2].sqs_tls}.`);
    await tab.examineIfFull("new-queue-one-address");
    await tab.click("Python");
    await tab.examineIfFull("new-queue-logins");
    const [, password] = (await tab.dialog.innerText()).match(/demo-subscriber\s+(\w+)/);
    await tab.link("Open the queue").click();
    await tab.sees(/Connect a client .* client\.queue\("demo"\).* No messages are waiting\./);
    await tab.examineIfFull("queue-empty");

    await tab.click("Send a test message");
    await tab.fill({ Body: "is anybody there?", Attributes: "task=add\nquery=a=b" });
    await tab.examine("test-message");
    await tab.click("Send");
    await tab.sees("The message is waiting for a consumer.");
    const consumer = await cluster.subscriber(1, { password });
    const { id, body, attributes } = await consumer.message();
    assert.deepEqual([body, attributes], ["is anybody there?", { task: "add", query: "a=b" }]);
    await tab.sees("The message is in flight");
    await consumer.ask({ id, ack: 1 });
    await tab.sees("The message has left the queue: acknowledged");
    await tab.examineIfFull("test-message-life");
    await tab.answer("Close");
    await tab.sees(/Handler duration Mean from delivery to ack \d/);
    await tab.link("Acknowledged").waitFor();
    await tab.click("Discarded");
    await tab.sees("No recorded message has this outcome.");
    await page.getByLabel("Look up an id").fill(id);
    await tab.sees(/Attempts 1 Consumer \S+ Duration \d/);
    await tab.examineIfFull("message-finished");
    await tab.visit("queue/demo", "Recent outcomes");
    await tab.search(id);
    await tab.sees("The message has left the queue: acknowledged");
    await tab.visit("queue/demo", "Recent outcomes");

    await tab.click("Delete this queue");
    await tab.answer(/^Delete it with/);
    assert.deepEqual(ctl("queue", "list").queues, []);
    await tab.visit("queue/demo", "Not found");
  });

  it("reports problems, lists the worst queue first, and shows its consumers, keys and messages", async () => {
    newQueue("alerts");
    const emails = newQueue("emails");
    await emails.addDeadLetters(30, "smtp timeout", email);
    await emails.addDeadLetters(4, "mailbox unknown", email);
    await emails.publish(18, email);
    const consumer = await emails.client("subscriber", {
      capacity: 3,
      clientname: "mailer:7",
      clientlibrary: "test/1.0",
    });

    await tab.visit("", /emails: 34 dead letters.*smtp timeout/);
    await page.mouse.move(0, 0);
    await tab.sees(/emails 15 3 0 0 34 1 .* alerts 0 0 0 0 0 0/);
    await tab.sees(/Node \d leader/);
    await tab.examine("overview");
    await tab.visit("queues", "Queue Waiting In flight Retrying Delayed Dead Consumers");
    await tab.examine("queues");
    await tab.fill({ "Filter by name": "lert" });
    await tab.sees(/Out \/s alerts 0 0 0(?!.*emails)/);

    await tab.visit("queue/emails", "Waiting 15 In flight 3 Retrying 0 Delayed 0 Dead 34");
    await tab.sees(/mailer:7 \S+:\d+, consumer \d+.* WebSocket test\/1\.0 .* 3 of 3/);
    await tab.sees(/Depth Pending \d+ Dead 34 Oldest age/);
    await checkCharts();
    await tab.click(/^Show all/);
    await tab.sees("max-deliveries auto The maximum number of deliveries of a message, in every protocol.");
    await tab.click("Show fewer");
    await tab.sees("digest-de 12 digest-en 6");
    await tab.sees("After 20 failures in WebSocket consumers, or a rejection, a message stays");
    await tab.examine("queue");
    await tab.click("Waiting 15");
    await tab.sees("Published Key Body"); // The dead letters have a next page too.
    await tab.click("Next page");
    await tab.sees("reader17@");
    await tab.fill({ "Id, key": "reader9@" });
    await tab.sees(/Deliveries \S+ digest-en \S+reader9@\S+ 0 History/);
    await tab.click(/^End consumer/);
    await tab.answer("End it and requeue 3");
    await until(() => consumer.closeCode);
  });

  it("lets a dead letter be found, understood and redriven with the keyboard alone", async () => {
    const invoices = newQueue("invoices");
    await invoices.addDeadLetters(2, "printer on fire");
    const [id] = await invoices.addDeadLetters(1, "no such customer", email);
    const consumer = await invoices.consumer(5);

    await tab.visit("tasks", "Tasks");
    await page.keyboard.press("?");
    await tab.examineIfFull("shortcuts");
    await page.keyboard.press("Escape");
    await page.keyboard.type("go");
    await tab.sees(/Dead letters .*invoices/);
    await tab.reachAndEnter(tab.link("invoices"));
    await tab.reachAndEnter(tab.button("no such customer"));
    await tab.sees(/Deliveries \S+ no such customer/);
    await page.keyboard.press("j");
    await page.keyboard.press("Enter");
    await tab.sees("Dead-lettered after 1 delivery: no such customer");
    await tab.sees(/Published .* Rejected by a consumer .* "to": "reader0@mail.example".* campaign winter/);
    await tab.examine("message");
    await tab.reachAndEnter(tab.button("Redrive 1"));
    assert.equal((await consumer.message()).id, id);
    await tab.sees("Redriven");

    await page.keyboard.type("/invo");
    // Each keystroke starts a new search, and earlier results may be visible until it completes.
    await page.getByRole("option", { name: "invoices", selected: true }).waitFor();
    await tab.examineIfFull("search");
    await page.keyboard.press("Enter");
    await tab.reachAndEnter(tab.button("Redrive 2"));
    await tab.sees("Redrive 2 dead letters of invoices?");
    await tab.reachAndEnter(tab.button("Redrive 2"));
    await tab.sees("In flight 3 Retrying 0 Delayed 0 Dead 0");
    await page.keyboard.press("/");
    await page.keyboard.insertText(id);
    await page.keyboard.press("Enter");
    await tab.sees("The message is in flight");
  });

  it("names a task, finds it by a header and redrives only the matches", async () => {
    const tasks = newQueue("payments");
    await tasks.addDeadLetters(2, "declined");
    await tasks.addDeadLetters(1, "declined", () => ({ body: "[]", attributes: { task: "shop.pay", id: "7,f3" } }));
    await tab.visit("queue/payments", "shop.pay");
    await tab.fill({ "Id, key": "7,f3" });
    await tab.click("Redrive the matches");
    await tab.sees("Redrive 1 dead letter of payments?");
    await tab.answer("Redrive 1");
    await tab.sees("Waiting 1 In flight 0 Retrying 0 Delayed 0 Dead 2");
  });

  for (const kind of isFull ? ["queue", "subscription"] : ["queue"]) {
    it(`shows the count before it retries or deletes the dead letters with one reason in a ${kind}`, async () => {
      const source = kind === "queue" ? newQueue("webhooks") : new Queue(cluster, "topic", "events");
      const queue = kind === "queue" ? source : new Queue(cluster, kind, "partner", "--topic", "events");
      async function addDeadLetters(count, reason) {
        await source.publish(count);
        await queue.reject(count, reason);
      }
      await addDeadLetters(3, "Gone");
      await addDeadLetters(20, "order 1234, key=busy");
      await addDeadLetters(5, "order 98765, key=busy");

      await tab.visit(`queue/${queue.name}`, "Dead 28");
      await tab.click("Redrive: order #, key=busy");
      await tab.sees(/Redrive 25 dead letters .* No consumer is connected/);
      assert.equal(queue.show().dead_letter, 28);
      await tab.examine(`retry-${kind}`);
      await tab.answer("Try 10 first");
      assert.equal(queue.show().dead_letter, 18);
      await queue.reject(10, "order 5, key=busy");
      await tab.sees("10 failed again after a redrive");

      await tab.click("Delete: Gone");
      assert.ok(await tab.hasFocus(tab.button("Cancel")));
      await tab.examineIfFull(`delete-${kind}`);
      await addDeadLetters(1, "Gone");
      await tab.answer("Delete 3");
      assert.equal(queue.show().dead_letter, 26);

      await tab.click("Gone");
      await tab.sees(/Deliveries \S+ Gone message 0 1 History/);
      await tab.link("message 0").click();
      await tab.click("Delete 1");
      await tab.answer("Delete 1");
      assert.equal(queue.show().dead_letter, 25);
    });
  }

  it("shows retrying messages, and pauses, purges and resumes a queue", async () => {
    const queue = newQueue("charges", "retry-delay-secs=3600");
    await queue.publish(1);
    const consumer = await queue.consumer(1);
    await consumer.ask({ id: (await consumer.message()).id, ack: 0, retry: true, reason: "gateway is down" });
    await tab.visit("queue/charges", /Retrying 1 Delayed 0 .* gateway is down/);
    await tab.click("Pause");
    await tab.answer("Pause");
    await queue.publish(2);
    await tab.visit("queues", "charges Paused 2 0 1 0 0 1");
    await tab.visit("queue/charges", "Waiting 2");
    await tab.click("Purge");
    await tab.sees("Delete 3 messages from charges?");
    const [late] = await queue.publish(1);
    await tab.answer("Delete 3");
    await tab.visit("queue/charges", /Oldest .{1,12} Deleted 3/);
    assert.equal(queue.show().messages, 1);
    await tab.sees(/Delivery is paused.* Resume delivery .* holdfastctl queue resume charges/);
    await tab.examineIfFull("queue-paused");
    await tab.click("Resume delivery");
    assert.equal((await consumer.message()).id, late);
    ctl("queue", "delete", "charges", "--yes");
  });

  it("applies each answer only to the messages that its question has counted", async () => {
    const [queue, aside] = [newQueue("asked"), newQueue("aside")];
    const counts = () => ["messages", "dead_letter", "delayed"].map((name) => queue.show()[name]);
    const ids = (noun) => ctl(noun, "list", "asked").messages.map(({ id }) => id);
    const kill = (id) => ctl("dlq", "move", "asked", id);
    /** Opens a question, calls meanwhile(), and returns its result after the answer. */
    async function converse(opener, question, meanwhile, answer) {
      await tab.click(opener);
      await tab.sees(question);
      await tab.examineIfFull(`question-${answer.replace(" ", "-")}`);
      const result = await meanwhile();
      await tab.answer(answer);
      return result;
    }

    // The reply to the first click is lost, and an old message leaves before the second.
    const [gone] = await queue.publish(3);
    await tab.visit("queue/asked", "Waiting 3");
    async function loseReply() {
      const later = await queue.publish(2);
      ctl("msg", "delete", "asked", gone, "--yes");
      await page.evaluate(() => {
        const original = globalThis.fetch;
        globalThis.fetch = async (url, options) => {
          const response = await original(url, options);
          if (!url.endsWith("msg/purge")) return response;
          globalThis.fetch = original;
          throw new TypeError("The reply is lost.");
        };
      });
      await tab.click("Delete 3");
      await tab.sees("The action may still have succeeded.");
      return later;
    }
    const [a, b] = await converse("Purge", "Delete 3 messages from asked?", loseReply, "Delete 3");
    assert.deepEqual(ids("msg"), [a, b]);

    kill(b);
    await converse("Redrive 1", "Redrive 1 dead letter of asked?", () => kill(a), "Redrive 1");
    assert.deepEqual([ids("msg"), ids("dlq")], [[b], [a]]);
    const [c] = await queue.publish(1);
    const swap = () => [kill(c), ctl("dlq", "redrive", "asked", a), kill(a)];
    await converse("Delete 1", "Delete 1 dead letter of asked?", swap, "Delete 1");
    assert.deepEqual(ids("dlq"), [a, c]);
    ctl("dlq", "purge", "asked", "--yes");

    await tab.click("Move to another queue");
    await tab.fill({ Destination: "aside" });
    const replace = () => queue.publish(1).finally(() => ctl("msg", "delete", "asked", b, "--yes"));
    const later = await converse("Count the messages", "Move 1 message from asked", replace, "Move 1");
    await tab.sees("Move in asked: finished with 0 messages");
    assert.deepEqual([ids("msg"), aside.show().messages], [later, 0]);

    ctl("msg", "purge", "asked", "--yes");
    const addDelayed = (count) => queue.publish(count, () => ({ body: "later", delay: 900 }));
    await addDelayed(2);
    await tab.visit("queues", "asked");
    await tab.visit("queue/asked", "Delayed 2");
    await converse("Promote all", "Promote 2 delayed messages of asked?", () => addDelayed(1), "Promote all");
    await until(() => ctl("task", "list", "--queue", "asked").tasks[0].state === "finished");
    assert.deepEqual(counts(), [3, 0, 1]);

    await tab.click("Delete this queue");
    await tab.sees("Delete it with 3 messages");
    ctl("queue", "delete", "asked", "--yes");
    const twin = newQueue("asked");
    await tab.click("Delete it with 3 messages");
    await tab.sees(/Delete it with 0 messages .*counted in another queue/);
    await twin.publish(2);
    await tab.click("Delete it with 0 messages");
    await tab.sees(/All messages that still arrive are deleted too.* more messages have arrived/);
    await tab.examine("question-repeated");
    assert.equal(twin.show().messages, 2);
    await twin.publish(1);
    await tab.answer("Delete it with 2 messages or more");
    await tab.sees("Deleted asked.");
    ctl("queue", "delete", "aside", "--yes");
  });

  it("counts a move, tries ten messages, and then moves the matches and the rest", async () => {
    const [from, to] = [newQueue("misrouted"), newQueue("rerouted")];
    await from.publish(25, (n) => ({ body: n < 23 ? "order" : "refund, late" }));
    await from.publish(1, () => ({ body: "volatile", durability: 0 }));
    async function countMove(destination) {
      await tab.fill({ Destination: destination });
      await tab.click("Count the messages");
    }
    await tab.visit("queue/misrouted", "Waiting 26");
    await tab.click("Move to another queue");
    await countMove("nowhere");
    await tab.sees("no other queue 'nowhere'");
    await tab.examineIfFull("move");
    await countMove("rerouted");
    await tab.sees(/Move 25 messages from misrouted to rerouted\? .* 1 message cannot move/);
    assert.equal(to.show().messages, 0);
    await tab.examine("move-counted");
    await tab.answer("Try 10 first");
    await tab.sees("Move in misrouted: finished with 10 messages");

    await tab.fill({ "Id, key": "refund, late" });
    await tab.click("Move the matches");
    await countMove("rerouted");
    await tab.answer("Move 2");
    await tab.sees("Move in misrouted: finished with 2 messages");

    await tab.click("Move to another queue");
    await countMove("rerouted");
    await tab.sees("Move 13 messages");
    await from.publish(1);
    await tab.answer("Move 13");
    await tab.sees("Move in misrouted: finished with 13 messages");
    assert.deepEqual([from.show().messages, to.show().messages], [2, 25]);
    for (const { name } of [from, to]) ctl("queue", "delete", name, "--yes");
  });

  it("warns before a redrive or a move into a queue with a time to live", async () => {
    const [source, brief] = [newQueue("lasting"), newQueue("brief")];
    const [id] = await brief.addDeadLetters(3, "oops");
    ctl("queue", "set", "brief", "message-ttl-ms=3600000", "--yes");
    await tab.visit(`message/${id}/brief`, "oops");
    await tab.click("Redrive 1");
    await tab.sees("A time to live removes");
    await tab.answer("Cancel");
    await tab.sees("Nothing was changed.");
    assert.equal(brief.show().dead_letter, 3);
    await tab.click("Redrive 1");
    await tab.answer("Continue anyway");
    await tab.visit("queue/brief", "Dead 2");
    await tab.click("Redrive 2");
    await tab.sees("Warning: a time to live deletes");
    await tab.examineIfFull("redrive-warning");
    await tab.answer("Redrive 2 anyway");
    await tab.sees("Dead 0");

    await source.publish(1);
    await tab.visit("queue/lasting", "Waiting 1");
    await tab.click("Move to another queue");
    await tab.fill({ Destination: "brief" });
    await tab.click("Count the messages");
    await tab.answer("Move 1 anyway");
    await until(() => brief.show().messages === 4);
    for (const { name } of [source, brief]) ctl("queue", "delete", name, "--yes");
  });

  it("finds a text in any state and on any page, and lists several matches", async () => {
    const queue = newQueue("haystack");
    await queue.addDeadLetters(1, "oops", () => ({ body: "needle 1/ü" }));
    await queue.publish(1, () => ({ body: "needle 2", delay: 3600 }));
    // One request of a search reads at most 2 MiB.
    await queue.publish(60, (n) => ({ body: n < 59 ? "hay ".repeat(12000) : "needle 3" }));
    await tab.visit("queue/haystack", "needle 1");
    for (const text of ["needle 2", "needle 3"]) {
      await tab.fill({ "Id, key": text });
      await tab.link(text).waitFor();
    }
    await tab.search("needle 1/ü");
    await tab.sees("Dead-lettered after 1 delivery: oops");
    await tab.search("needle");
    await tab.sees(/Found \d messages.* haystack Dead needle 1.* haystack Delayed needle 2/);
    await tab.examine("find");
    await tab.search("no such text");
    await tab.sees("Found no message");
    ctl("queue", "delete", "haystack", "--yes");
  });

  it("finds a finished message by its publisher's id, with each queue that it has passed", async () => {
    const channel = await openChannel(await connect(cluster.info.nodes[0].amqp));
    const via = (queue) => ({ deadLetterExchange: "", deadLetterRoutingKey: queue });
    await channel.assertQueue("charges", via("charges-retry"));
    await channel.assertQueue("charges-retry", { messageTtl: 100, ...via("charges") });
    await publish(channel, "", "charges", "x", { messageId: "order-1234" });
    channel.reject(await get(channel, "charges", {}), false);
    channel.ack(await get(channel, "charges", {}));
    await publish(channel, "", "charges", "x", { messageId: "order-1235" });
    channel.ack(await get(channel, "charges", {}));
    await publish(channel, "", "charges", "x", { messageId: "order-7" });
    channel.ack(await get(channel, "charges", {}));
    await publish(channel, "", "charges", "later", { messageId: "order-70" });
    await channel.close();
    await until(() => ctl("msg", "history", "order-1235"));
    await tab.search("order-1234");
    await tab.sees(/Found 5 outcomes.* charges Dead-lettered.* charges-retry Dead-lettered.* charges Acknowledged/);
    await tab.examine("find-finished");
    await tab.search("order-1235");
    await tab.sees(/left the queue: acknowledged.* Publisher's id order-1235 Attempts 1 Consumer \S+/);
    await tab.sees(/History .* Delivered .* later Acknowledged/);
    await tab.examineIfFull("find-one-finished");
    await until(() => ctl("msg", "history", "order-7"));
    await tab.visit("queue/charges", "Recent outcomes");
    await page.getByLabel("Look up an id").pressSequentially("order-7");
    await tab.examineIfFull("look-up");
    await page.getByLabel("Look up an id").press("Enter");
    await tab.sees(/Found 1 outcome, and 1 message.* exactly this id.* Acknowledged.* only contain.* Waiting later/);
    await tab.examineIfFull("find-longer-id");
    await tab.search("order-1236");
    await tab.sees(/Found no message.* The records of finished messages reach back to \d+ \w+ \d{4}/);
    await tab.examineIfFull("find-nothing");
    await closeAll();
    for (const queue of ["charges", "charges-retry"]) ctl("queue", "delete", queue, "--yes");
  });

  it("retries one message or all of them now", async () => {
    const queue = newQueue("refunds", "retry-delay-secs=3600");
    const [id] = await queue.publish(1);
    const consumer = await queue.consumer(1);
    const giveBack = async (how) => consumer.ask({ id: (await consumer.message()).id, ack: 0, ...how });
    await giveBack({ retry: true });
    await tab.visit("queue/refunds", "Retrying 1");
    await tab.click("Promote all");
    await tab.answer("Promote all");
    await giveBack({ snooze: 3600 });
    await tab.visit(`message/${id}/refunds`, /Promoted .* without using an attempt/);
    await tab.click("Retry now");
    assert.equal((await consumer.message()).id, id);
    await tab.visit("queues", "refunds");
    ctl("queue", "delete", "refunds", "--yes");
  });

  it("lists more than the ten most common reasons on request", ONLY_FULL, async () => {
    const queue = newQueue("varied");
    for (const letter of "ghijklmnopq") await queue.addDeadLetters(1, `cause ${letter}`);
    await tab.visit("queue/varied", "1 more have other reasons");
    await tab.click("Show more reasons");
    await tab.sees("Dead letters of varied by reason");
    assert.equal(await tab.button(/^Redrive: cause/).count(), 11);
    await tab.answer("Close");
    ctl("queue", "delete", "varied", "--yes");
  });

  it("retries many dead letters from the overview as a task", ONLY_FULL, async () => {
    const exports = newQueue("exports");
    await exports.addDeadLetters(600, "disk full");
    await exports.addDeadLetters(604, "disk full");
    await tab.visit("", "Dead letters");
    await tab.click("Dead letters");
    await tab.sees("exports: 1,204 dead letters");
    await tab.reachAndEnter(tab.button("Redrive 1,204"));
    await tab.answer("Redrive 1,204");
    await tab.sees("Redrive in exports: finished with 1,204 messages");
    assert.equal(exports.show().dead_letter, 0);
  });

  it("follows a message into a separate dead-letter queue, and retries it", ONLY_FULL, async () => {
    newQueue("failed-jobs");
    const jobs = newQueue("jobs", "dead-letter-queue=failed-jobs");
    await tab.visit("queue/jobs", "a message goes to the queue failed-jobs");
    await tab.click("Send a test message");
    await tab.click("Send");
    await jobs.reject(1, "not a job");
    await tab.sees("Dead-lettered after 1 delivery: not a job");
    await tab.answer("Close");
    await newQueue("other-jobs", "dead-letter-queue=failed-jobs").addDeadLetters(2, "not ours");
    await tab.sees(/Dead 1 .* 1 dead letter .* wait in failed-jobs.* not a job/);
    assert.doesNotMatch(await tab.text(), /Dead [02]|not ours/);
    await tab.examine("dead-letter-queue");
    await tab.click("Redrive 1");
    await tab.answer("Redrive 1");
    await until(() => jobs.show().messages === 1);
    await jobs.reject(1, "still not a job");
    const { id } = await until(() => ctl("msg", "search", "jobs", "--state", "dead").messages[0]);
    await tab.visit(`message/${id}/jobs`, "still not a job");
    await tab.click("Delete 1");
    await tab.answer("Delete 1");
    assert.equal(ctl("queue", "show", "failed-jobs").messages, 2);
    ctl("queue", "delete", "other-jobs", "--yes");
  });

  it("shows saved sessions, delayed messages, all settings and a topic without an archive", ONLY_FULL, async () => {
    const queue = newQueue("reminders", "saved-session-timeout-secs=3600");
    const [delayed] = await queue.publish(2, (n) => ({ body: "wake up", delay: n === 0 ? 36000 : 0 }));
    const consumer = await queue.consumer(1);
    await consumer.message();
    await consumer.drop();
    await tab.visit("queue/reminders", /Disconnected, expires in \d+ min/);
    await tab.click("Delayed 1");
    await tab.click(/^Show all/);
    await tab.click("Change on-reject, now auto");
    await tab.dialog.getByRole("combobox").selectOption("discard");
    await tab.click("Save");
    await tab.sees("pending messages that a consumer rejects will be deleted");
    await tab.answer("Change the setting");
    assert.equal(queue.show().settings["on-reject"], "discard");
    await tab.click("Change delivery-rate, now unlimited");
    await tab.dialog.getByRole("textbox").fill("90/m");
    await tab.answer("Save");
    assert.equal(queue.show().settings["delivery-rate"], "90/m");
    await tab.examine("all-settings");
    await tab.visit(`message/${delayed}`, "The message is delayed for another 10 h.");

    ctl("topic", "create", "ticks", "archive-max-bytes=0");
    ctl("subscription", "create", "ticker", "--topic", "ticks");
    await tab.visit("topic/ticks", "The topic has no archive.");
    assert.equal(await tab.button(/^Replay/).count(), 0);
    await tab.visit("queue/ticker", "ticks All messages");
    assert.equal(await tab.button(/^Replay/).count(), 0);
    await tab.visit("queue/ticker.dlq", "Settings");
    await tab.examine("subscription-dlq");
  });

  it("saves a setting that has no effect, and shows its note until it is closed", async () => {
    const queue = newQueue("noted", "delivery-rate=1/s", "delivery-burst=5");
    await tab.visit("queue/noted", "Settings");
    await tab.click("Change delivery-rate, now 1/s");
    await tab.fill({ Value: "unlimited" });
    await tab.click("Save");
    await tab.sees("Note: delivery-burst has no effect without a rate: set one, such as delivery-rate=10/s.");
    assert.equal(queue.show().settings["delivery-rate"], "unlimited");
    await tab.examineIfFull("setting-note");
    await tab.answer("Close");
    ctl("queue", "delete", "noted", "--yes");
  });

  it("moves no row that has the focus, and keeps half-typed text through updates", ONLY_FULL, async () => {
    const [first, second] = [newQueue("steady-a"), newQueue("steady-b")];
    await first.publish(1);
    await tab.visit("queues", "steady-b");
    await tab.fill({ "Filter by name": "steady" });
    await tab.click("Waiting");
    await page.mouse.move(0, 0);
    await tab.sees(/Out \/s steady-a 1 .* steady-b 0/);
    await tab.link("steady-a").focus();
    await second.publish(2);
    await tab.sees(/steady-a 1 .* steady-b 2/);
    assert.ok(await tab.hasFocus(tab.link("steady-a")));
    await tab.link("steady-a").blur();
    await tab.sees(/steady-b 2 .* steady-a 1/);

    await tab.visit("queue/steady-a", "Settings");
    await tab.click(/^Show all/);
    await tab.click("Change max-deliveries, now auto");
    await tab.fill({ Value: "4" });
    await first.publish(1);
    await page.getByText("Waiting 2", { exact: true }).waitFor();
    await page.keyboard.type("2");
    await tab.examineIfFull("setting");
    await tab.answer("Save");
    assert.equal(first.show().settings["max-deliveries"], 42);

    await tab.click("Change ack-timeout-secs, now 0");
    await tab.fill({ Value: "1h" });
    await tab.answer("Save");
    assert.equal(first.show().settings["ack-timeout-secs"], 3600);

    await tab.click("Change retention-secs, now 0");
    await tab.fill({ Value: "1h" });
    await tab.dialog.getByRole("button", { name: "Save", exact: true }).click();
    await tab.dialog.getByText("may delete pending messages").waitFor();
    assert.equal(first.show().settings["retention-secs"], 0);
    await tab.answer("Change the setting");
    assert.equal(first.show().settings["retention-secs"], 3600);
  });

  it("counts a replay before it starts, shows its task, and stops it", async () => {
    const news = new Queue(cluster, "topic", "news");
    await news.publish(900, (n) => ({ body: `story ${n}`, kind: n % 3 ? "article" : "photo" }));
    const app = new Queue(cluster, "subscription", "app", "--topic", "news");
    await tab.visit("topics", "news 1 900");
    await tab.examine("topics");
    await tab.link("news").click();
    await tab.click("New subscription");
    await tab.fill({ Name: "cms", "Kind filter": "article" });
    await tab.click("Create");
    await tab.answer("Close");

    await tab.click("Replay to cms");
    await tab.fill({ "Maximum per second": "1" });
    await tab.examineIfFull("replay");
    await tab.click("Count the messages");
    await tab.sees("600 messages, which will take at least 10 min");
    await tab.examineIfFull("replay-counted");
    assert.equal(ctl("queue", "show", "cms").messages, 0);
    await tab.answer("Replay 600");
    await tab.sees(/Replay in cms: [1-9]/);
    await tab.examine("topic");
    assert.equal(app.show().messages, 0);

    await tab.click("Pause app");
    await tab.answer("Pause");
    assert.equal(app.show().state, "paused");
    await tab.click("Send a test message");
    await tab.answer("Send");
    await tab.click("Resume app");
    await until(() => app.show().messages === 1);

    await tab.visit("tasks", "Replay in cms");
    await tab.examine("tasks");
    await tab.click("Stop: Replay in cms");
    await tab.sees("Replay in cms: stopped after");
    assert.equal(ctl("replay", "list").tasks[0].state, "cancelled");
  });

  it("binds a queue to two topics, shows a filter policy, and unbinds one topic", async () => {
    const search = newQueue("search");
    for (const topic of ["books", "films"]) ctl("topic", "create", topic);
    ctl("subscription", "bind", "search", "--topic", "books");
    await tab.visit("queue/search", "books All messages");
    await tab.click("Bind to a topic");
    await tab.fill({ Topic: "films", "SNS filter policy": '{"year":[1999]}' });
    await tab.examineIfFull("bind");
    await tab.answer("Bind");
    await tab.sees('films Filter policy on the attributes: {"year":[1999]}');
    await tab.examineIfFull("queue-with-topics");
    await tab.click("Unbind search from books");
    await tab.answer("Unbind");
    await until(() => search.show().topic === "films");
  });

  it("creates, edits, runs, pauses, resumes and deletes a schedule", async () => {
    const queue = newQueue("reports");
    const show = () => ctl("schedule", "show", "yearly");
    await tab.visit("queue/reports", "New schedule");
    await tab.click("New schedule");
    await tab.fill({ Name: "yearly", Cron: "61 2 1 1 *", "Time zone": "Asia/Tokyo", "Message key": "eu" });
    await page.getByLabel(/^Skip an/).check();
    await tab.click("Create");
    await tab.dialog.getByRole("alert").getByText("61").waitFor();
    await tab.examineIfFull("new-schedule");
    await tab.fill({ Cron: "0 2 1 1 *", Body: '{"report":"sales"}' });
    await tab.answer("Create");
    await tab.sees(/(31 Dec \d{4}, 22:30:00 in .*){5} Asia\/Tokyo Overlap Skipped .* Key eu Body {"report":"sales"}/);
    await tab.click("Run now");
    await tab.answer("Run now");
    assert.equal(queue.show().messages, 1);
    await tab.examine("schedule");

    await tab.click("Edit");
    ctl("schedule", "set", "yearly", "--body", "concurrent");
    await tab.dialog.getByRole("combobox").selectOption("at an interval");
    await tab.fill({ Interval: "1h30m", "Message key": "", Attributes: "task=report" });
    await page.getByLabel(/^Skip an/).uncheck();
    await tab.examineIfFull("edit-schedule");
    await tab.answer("Save");
    const { every_secs, key, overlap, body } = show();
    assert.deepEqual([every_secs, key, overlap, body], [5400, undefined, "allow", "concurrent"]);
    await tab.sees("Attributes task=report");

    await tab.click("Pause");
    await tab.answer("Pause");
    await tab.visit("queue/reports", /yearly Every 90m .* Paused/);
    await tab.examineIfFull("queue-with-schedule");
    await tab.link("yearly").click();
    await tab.click("Resume");
    await tab.sees("The next message is due in");
    await tab.click("Delete");
    await tab.answer("Delete");
    await tab.sees("There are no schedules");
    const verbs = ["deleted", "resumed", "paused", "changed", "ran", "created"];
    await tab.visit(
      "audit",
      new RegExp(verbs.map((verb) => `local ${verb} the schedule yearly of reports`).join(".*")),
    );
    ctl("queue", "delete", "reports", "--yes");
  });

  it("leads from a problem to a topic's schedule, and takes it over from a revoked key", ONLY_FULL, async () => {
    ctl("topic", "create", "clock");
    newQueue("clock");
    for (const name of ["tick", "W".repeat(120), ..."abcdefghi"])
      ctl("schedule", "create", name, "--queue", "clock", "--cron", "0 2 * * *", "--body", "x");
    await tab.switchKey(newKey("timer", "clock:publish,inspect"));
    await tab.visit("queue/clock", "All schedules");
    await tab.link("All schedules").click();
    await tab.link("i").click();
    await tab.sees("Next occurrences");
    assert.equal(await page.locator("main button").count(), 0, "Only its owner or a manager can change a schedule.");
    await tab.visit("schedules", "tick clock");
    await tab.click("New schedule");
    await tab.dialog.getByRole("combobox").selectOption("at an interval");
    await tab.fill({ Name: "tick", "Queue or topic": "topics/clock", Interval: "1s", Kind: "beat" });
    await tab.examine("new-schedule-anywhere");
    await tab.answer("Create");
    await tab.sees(/Run now Edit Pause Delete .* Owner timer .* Kind beat/);
    await tab.switchKey(cluster.info.access_key);
    ctl("key", "delete", "timer", "--yes");

    await tab.visit("topic/clock", "tick The schedule's access key was deleted");
    await tab.examine("topic-with-schedule");
    await tab.visit("schedules", "topics/clock Every 1s");
    await tab.examine("schedules");
    await tab.fill({ "Queue name": "topics/cl" });
    await tab.sees(/Next tick The schedule's(?!.*UTC)/);
    await tab.visit("", "Schedule failing");
    await tab.click("Schedule failing");
    await tab.examine("schedule-problem");
    await tab.link("Show the schedules").click();
    await tab.link("tick").click();
    await tab.sees("The schedule cannot publish.");
    await tab.examine("schedule-failing");
    await tab.click("Resume");
    await tab.sees(/The next message is due .* Owner local/);
    for (const kind of ["topic", "queue"]) ctl(kind, "delete", "clock", "--yes");
  });

  it("publishes, replaces, finds, reschedules and cancels a job by its id", async () => {
    const queue = newQueue("trials");
    const job = "end/<b>ü 42";
    const show = () => ctl("job", "show", "trials", job);
    const day = new Date(Date.now() + 2 * 86400000).toISOString().slice(0, 10);
    await queue.publish(1, () => ({ body: "first", jobid: job, delay: 3600 }));
    await tab.visit("queue/trials", `Job ${job} first`);
    await tab.examineIfFull("queue-with-job");
    await tab.click("Send a test message");
    await tab.fill({ Body: "second", "Job id": job, "Delivery time": `${day}T10:00` });
    await tab.click("Send");
    await tab.sees("Nothing was sent, because a pending job already has this id.");
    await tab.examineIfFull("job-kept");
    await page.getByLabel(/^Replace/).check();
    await tab.click("Send");
    await tab.sees("Accepted in place of the pending job. The message is delayed");
    assert.equal(show().ready_ms, Date.parse(`${day}T04:30Z`));
    await tab.answer("Close");

    await tab.click("Find a job");
    await tab.fill({ "Job id": "other" });
    await tab.click("Find");
    await tab.sees("no pending job 'other'");
    await tab.fill({ "Job id": job });
    await tab.answer("Find");
    await tab.sees(new RegExp(`second .* Job id ${job}`));
    await tab.examineIfFull("job");
    await tab.click("Reschedule");
    await tab.fill({ "Delivery time": `${day}T12:00` });
    await tab.examineIfFull("job-reschedule");
    await tab.answer("Reschedule");
    assert.equal(show().ready_ms, Date.parse(`${day}T06:30Z`));

    await tab.click("Cancel the job");
    const [third] = await queue.publish(1, () => ({ body: "third", jobid: job, replace: true }));
    await tab.click("Delete the job");
    await tab.sees("another message now has this job id");
    await tab.visit(`message/${third}/trials`, "third");
    await tab.click("Cancel the job");
    await tab.answer("Delete the job");
    assert.equal(queue.show().messages, 0);
    await tab.click("Find a job");
    await tab.fill({ "Job id": job });
    await tab.answer("Find");
    await tab.sees(new RegExp(`left the queue: cancelled.* Job id ${job}`));
    ctl("queue", "delete", "trials", "--yes");
  });

  it("keeps the result of an action visible when a problem is announced", async () => {
    const text = await tab.page.evaluate(async () => {
      const load = (name) => import(new URL(name, document.querySelector("script[type=module]").src));
      const [{ showToast }, { announceProblems }] = await Promise.all(["screen.js", "problems.js"].map(load));
      showToast("Done.");
      announceProblems({ problems: [{ kind: "nearly-full", severity: "critical", queue: "new", text: "Full." }] });
      return document.getElementById("toast").textContent;
    });
    // An earlier test's deletion may still offer its Undo.
    assert.match(text, /^Done\. new: Full\.( Earlier: Deleted .*Undo)?$/);
  });

  it("counts the lag in a purge, and reports the lag that a paused subscription keeps", async () => {
    const topic = new Queue(cluster, "topic", "scores");
    const board = new Queue(cluster, "subscription", "board", "--topic", "scores", "max-messages=1");
    await topic.publish(3);
    await tab.visit("queue/board", "Waiting 1");
    await tab.click("Purge");
    await tab.answer("Delete 3");
    await tab.sees("Deleted 3 from ");
    assert.deepEqual([board.show().messages, board.show().lag], [0, 0]);
    await topic.publish(3);
    ctl("subscription", "pause", "board");
    await tab.click("Purge");
    await tab.answer("Delete 1");
    await tab.sees(/Deleted 1 from \S+\. A lag of 2 remains\./);
    await tab.visit("topic/scores", "Delete this topic");
    await tab.click("Delete this topic");
    await tab.sees("Its subscribed queues remain, but lose their lag.");
    await tab.answer(/^Delete it with/);
    ctl("queue", "delete", "board", "--yes");
  });

  it("warns of delayed messages before it deletes their queue or exchange", async (t) => {
    t.after(closeAll);
    const channel = await openChannel(await connect(served.amqp));
    await channel.assertExchange("later", "x-delayed-message", { arguments: { "x-delayed-type": "fanout" } });
    await channel.assertQueue("reminders");
    await channel.bindQueue("reminders", "later", "");
    for (const body of "ab") await publish(channel, "later", "", body, { headers: { "x-delay": 3600000 } });
    for (const [path, kind] of Object.entries({ "queue/reminders": "queue", "topic/later": "exchange" })) {
      await tab.visit(path, `Delete this ${kind}`);
      await tab.click(`Delete this ${kind}`);
      await tab.sees("Up to 2 delayed messages will reach no queue");
      await tab.answer(/^Delete it with/);
    }
    ctl("queue", "delete", "_amqp.delayed.later", "--yes");
  });

  it("shows exchanges, bindings and channels under their original names, as text", async (t) => {
    t.after(closeAll);
    const [exchange, queue] = ["Shop:<b>Paid</b>", "<img src=x>@host"];
    const channel = await openChannel(await connect(served.amqp, { vhost: "shop" }));
    await channel.assertExchange(exchange, "topic", { autoDelete: true });
    await channel.assertQueue(queue, { exclusive: true, deadLetterExchange: "retry" });
    await channel.bindQueue(queue, exchange, "<i>.#");
    await consume(channel, queue, { consumerTag: "worker" });
    await publish(channel, exchange, "other", "a");
    await tab.visit("topics", "Exchange: topic");
    await tab.link(exchange).click();
    for (const text of ["1 message was unroutable", "'<i>.#'", "Virtual host shop"]) await tab.sees(text);
    await tab.examineIfFull("exchange");
    await tab.link(queue).click();
    for (const text of ["channel 1, tag worker", "x-dead-letter-exchange", exchange]) await tab.sees(text);
    await tab.examineIfFull("declared-queue");
    await tab.visit("nodes", "vhost shop, 1 channel");
  });

  it("leads from deleted messages to their policy and its queues, also after a setting has replaced it", async (t) => {
    t.after(closeAll);
    const channel = await openChannel(await connect(served.amqp, { vhost: "typo" }));
    for (const queue of ["invoices", "intake"]) await channel.assertQueue(queue);
    ctl("policy", "set", "short/lived", "^in", '{"message-ttl":5}', "--vhost", "typo");
    ctl("policy", "set", "intake", "^intake", '{"max-length":9}', "--vhost", "typo", "--priority", "1");
    await publish(channel, "", "invoices", "a");
    await tab.visit("queue/typo~invoices", "message-ttl-ms (now 5). The rule came from the policy 'short/lived'");
    await tab.examineIfFull("dropped");
    await tab.click("Show the policy");
    for (const text of ["invoices queue Applies", "intake queue Has intake instead"]) await tab.sees(text);
    await tab.examineIfFull("policy");
    await tab.link("All policies").click();
    await tab.sees("^intake");
    await tab.examineIfFull("policies");
    await tab.link("intake").click();
    await tab.sees("intake queue Applies");
    await tab.sees(`policy set intake '^intake' '{"max-length":9}' --apply-to all --priority 1 --vhost typo`);
    ctl("queue", "set", "typo~invoices", "message-ttl-ms=unlimited");
    await tab.visit("queue/typo~invoices", "(now unlimited). The rule came from the policy 'short/lived'");
    await tab.button("Change message-ttl-ms, now unlimited").waitFor();
    await tab.examineIfFull("dropped-replaced");
    for (const name of ["short/lived", "intake"]) ctl("policy", "delete", name, "--vhost", "typo", "--yes");
    for (const queue of ["invoices", "intake"]) await channel.deleteQueue(queue);
  });

  it("filters queues and exchanges by virtual host, and creates a queue there", async (t) => {
    t.after(closeAll);
    for (const vhost of ["/", "east", "west.eu"]) {
      const channel = await openChannel(await connect(served.amqp, { vhost }));
      await channel.assertQueue("packets");
      await channel.assertExchange("routes", "direct");
    }
    const menu = page.getByRole("combobox", { name: "Virtual host" });
    await tab.visit("queues", "packets Virtual host west.eu");
    await tab.examineIfFull("hosts");
    await menu.selectOption("east");
    await until(async () => (await tab.link("packets").count()) === 1, WAIT_MS);
    await tab.click("New queue");
    await tab.fill({ Name: "letters" });
    await tab.examineIfFull("new-queue-in-host");
    await tab.dialog.getByRole("button", { name: "Create" }).click();
    await tab.sees("Open the queue");
    assert.equal(ctl("queue", "show", "letters", "--vhost", "east").vhost, "east");
    await tab.answer("Close");
    await tab.visit("topics", "Virtual host east");
    assert.equal(await tab.link("routes").count(), 1);
    await tab.examineIfFull("one-host");
    await menu.selectOption("");
    await tab.visit("queue/east~packets", "Virtual host east");
    assert.doesNotMatch(await page.locator("main .title").innerText(), /~/);
  });

  it("creates an exchange and bindings in a virtual host, and folds temporary queues", async (t) => {
    t.after(closeAll);
    const channel = await openChannel(await connect(served.amqp, { vhost: "mall" }));
    await channel.assertQueue("paid");
    await channel.assertQueue("pidbox", { exclusive: true });
    await tab.visit("topics", "New exchange");
    await tab.click("New exchange");
    await tab.fill({ Name: "Sales:EU", "Virtual host": "mall" });
    await tab.examineIfFull("new-exchange");
    await tab.answer("Create");
    await tab.sees("This exchange has no bindings.");
    await channel.assertExchange("Sales:EU", "direct");
    await tab.click("New binding");
    await tab.fill({ Destination: "paid", "Routing key": "card" });
    await tab.examineIfFull("new-binding");
    await tab.answer("Bind");
    await tab.link("paid").click();
    await tab.click("Bind to an exchange");
    await tab.fill({ Exchange: "Sales:EU", "Routing key": "cash" });
    await tab.answer("Bind");
    await tab.sees(/Bindings Exchange .*Sales:EU .*Routing keys: 'ca\w+', 'ca\w+'/);
    assert.doesNotMatch(await page.locator("main .title").innerText(), /Subscription/);
    await publish(channel, "Sales:EU", "cash", "a");
    assert.ok(await channel.get("paid", { noAck: true }));

    await tab.visit("queues", "Show 1 temporary queue");
    assert.equal(await tab.link("pidbox").count(), 0);
    await tab.click("Show 1 temporary queue");
    await tab.sees("pidbox Temporary");
    await tab.visit("topics", "Sales:EU");
    await tab.link("Sales:EU").click();
    await tab.click("Delete this exchange");
    await tab.answer("Delete it with its bindings");
    assert.deepEqual(ctl("exchange", "list", "--prefix", "mall.").exchanges, []);
    await channel.deleteQueue("paid");
  });

  it("shows the history of a queue and of all queues, with the range in the address", async () => {
    const queue = newQueue("nightly");
    await queue.addDeadLetters(2, "no such order");
    await queue.publish(5);
    await until(() => ctl("stats", "history", "nightly").totals.failed === 2);
    await tab.visit("queue/nightly", "Depth Pending");
    await tab.click("Week");
    await tab.sees("In the last 7 days, 7 messages were published, 0 finished, and 2 deliveries failed.");
    await tab.sees(/The backlog peaked at [57] \(\d+ \w+ \d\d:[03]0–\d\d:[03]0\)/);
    assert.match(page.url(), /#\/queue\/nightly\/week$/);
    await page.reload();
    await tab.sees(/Backlog Highest [57] Consumers .* per 30 minutes .* Failed in total 2 Dead letters Highest 2/);
    await tab.examine("history");
    await tab.visit("overview/month", /In the last 30 days, .* The sum of all \d+ queues/);
    ctl("queue", "delete", "nightly", "--yes");
  });

  it("draws a gap in the history as a gap, and names the steps in local time", async (t) => {
    const values = [null, 9, 9, null, null, 9, 9];
    await page.route("**/v1/stats/history", async (route) => {
      const reply = await (await route.fetch()).json();
      for (const name in reply.steps) reply.steps[name] = values;
      await route.fulfill({ json: { ...reply, from_ms: Date.UTC(2026, 10, 30, 20) } });
    });
    t.after(() => page.unrouteAll({ behavior: "ignoreErrors" }));
    await tab.visit("overview/hour", /Nothing was recorded/);
    const chart = page.getByRole("group", { name: "Chart: Backlog" });
    for (let presses = 0; presses < 2; presses++) await chart.press("ArrowLeft");
    await tab.sees("Backlog 1 Dec 01:50–01:55 Highest –");
    const drawn = await chart.locator("canvas").evaluate((canvas) => {
      const { data, options } = Chart.getChart(canvas);
      return [data.datasets[0].data.map(({ y }) => y), options.plugins.gaps.periods.map(([from, to]) => to - from)];
    });
    assert.deepEqual(drawn, [values, [10 * 60000]]);
    await chart.blur();
  });

  it("agrees in the list and on the page on the dead letters in a dead-letter queue", async () => {
    const names = ["checkout", "refunds", "sqs-failed"];
    newQueue("sqs-failed");
    await newQueue("checkout", "dead-letter-queue=sqs-failed").addDeadLetters(3, "declined");
    await newQueue("refunds", "dead-letter-queue=sqs-failed").addDeadLetters(1, "declined");
    for (const list of ["queues", "queues/all"]) await tab.visit(list, / checkout (0 )+3 /);
    await until(() => ctl("stats", "history", "checkout").totals.failed === 3);
    await tab.visit("queue/checkout/day", /Dead 3 .* Backlog of the dead-letter queue sqs-failed Highest 4/);
    assert.match(printed("queue", "show", "checkout", "--socket", served.socket), /in the queue sqs-failed: 3;/);
    for (const name of names) ctl("queue", "delete", name, "--yes");
  });

  it("breaks a name only between its words, and omits the max-priority of a quorum queue", async (t) => {
    t.after(closeAll);
    const name = "notifications.transactional_emails-international";
    const channel = await openChannel(await connect(served.amqp));
    await channel.assertQueue(name, { arguments: { "x-queue-type": "quorum" } });
    await tab.visit("queues", name);
    await page.setViewportSize(PHONE);
    const brokenWords = await tab.link(name).evaluate((link) => {
      const texts = document.createTreeWalker(link, NodeFilter.SHOW_TEXT);
      const broken = [];
      while (texts.nextNode()) {
        for (const { 0: word, index } of texts.currentNode.data.matchAll(/[a-z]+/g)) {
          const range = new Range();
          range.setStart(texts.currentNode, index);
          range.setEnd(texts.currentNode, index + word.length);
          if (range.getClientRects().length > 1) broken.push(word);
        }
      }
      return broken;
    });
    await page.setViewportSize(DESKTOP);
    assert.deepEqual(brokenWords, []);
    await tab.visit(`queue/${name}`, "Settings");
    assert.doesNotMatch(await tab.text(), /max-priority/);
    await channel.deleteQueue(name);
  });

  it("shows the tags of a queue as text", async () => {
    newQueue("tagged");
    ctl("queue", "tag", "tagged", "team=<b>billing</b>", `${"long".repeat(32)}=${"value".repeat(50)}`);
    await tab.visit("queue/tagged", "<b>billing</b>");
    await tab.examineIfFull("tags");
    ctl("queue", "delete", "tagged", "--yes");
  });

  it("creates, rotates and revokes a key, and shows the actor in the audit log", async () => {
    const rules = () => ctl("key", "list").keys.find((key) => key.id === "shop")?.allow;
    await tab.visit("access", "You are signed in with this key");
    await tab.click("New key");
    await tab.fill({ "Key id": "shop", "Queues and topics": "orders* emails", Expires: "90d" });
    await page.getByLabel(/^publish/).check();
    await tab.examineIfFull("new-key");
    await tab.click("Create");
    await tab.sees(/Secret \w{32}/);
    await tab.answer("Close");
    assert.equal(rules(), "orders*:publish emails:publish");
    await tab.sees(/shop Expires .* Never used Created/);
    await tab.click("Expiry of shop");
    await tab.fill({ Expires: "now" });
    await tab.answer("Save");
    await tab.sees(/shop .*Expired /);
    await tab.click("New secret for shop");
    await tab.click("Rotate the secret");
    await tab.answer("Close");
    await tab.sees("The old secret is valid until");
    await tab.click("Quotas of shop");
    await tab.fill({ "max-links": "25" });
    await tab.examineIfFull("quotas");
    await tab.answer("Save");
    await tab.sees("max-links=25");
    await tab.examine("access");
    await tab.click("Revoke shop");
    await tab.answer("Revoke the key");
    assert.equal(rules(), undefined);

    await tab.visit("audit", /local revoked the key shop .* local created the key shop/);
    await tab.examine("audit");
  });

  it("shows counters but no messages to a key with the monitor permission", async () => {
    const admin = await newQueue("watched").client("admin");
    const { id } = await admin.ask({ cmd: "addmsg", body: "private", publisherkey: "private", durability: 1 });
    await admin.ask({ cmd: "movetodlq", id });
    ctl("topic", "create", "watched-topic");
    const watcher = await Tab.open(browser, served.admin);
    await watcher.signIn(newKey("watcher", "*:monitor"));
    const denied = [];
    watcher.page.on("response", (response) => response.status() === 403 && denied.push(response.url()));
    await watcher.visit("", "watched");
    await watcher.visit("topic/watched-topic", "Subscriptions");
    await watcher.visit("audit", "created the queue watched");
    await watcher.visit("queue/watched", /Dead 1 .* You need the inspect or manage permission to view messages/);
    assert.doesNotMatch(await watcher.page.content(), /private|Purge/);
    assert.deepEqual([denied, watcher.errors], [[], []]);
    await watcher.page.close();
    ctl("queue", "delete", "watched", "--yes");
    ctl("topic", "delete", "watched-topic", "--yes");
  });

  it("adds new events to the audit log, and searches far back in it", ONLY_FULL, async () => {
    newQueue("ancient");
    await tab.visit("audit", "created the queue ancient");
    const admin = await newQueue("restless").client("admin");
    for (let n = 1; n <= 250; n++) await admin.ask({ cmd: "setcfg", "max-subscriber-capacity": n });
    await tab.sees("max-subscriber-capacity 250");
    await tab.visit("audit", /capacity 250 .* Show older events/);
    await tab.fill({ "User, queue": "ancient" });
    await tab.sees("created the queue ancient");
  });

  it("shows hostile names, reasons and bodies as text, within the layout", async () => {
    const markup = `<img src=x onerror="alert(1)"></td><script>alert(2)</script>`;
    const long = "W".repeat(120);
    const queue = newQueue(long);
    const [id] = await queue.addDeadLetters(1, `${markup}\u202e${long}`, () => ({
      body: markup + long.repeat(20),
      publisherkey: long,
      attributes: { [markup + long]: markup + long },
    }));
    const [binary] = await queue.publish(1, () => ({ body: "/wD+", type: 2, publisherkey: long }));
    const [exact] = await queue.publish(1, () => ({ body: '{"n": 12345678901234567891, "a": [], "s": "\\",{"}' }));

    for (const path of ["", `message/${id}`, `queue/${long}`]) {
      await tab.visit(path, "Dead");
      if (path === "") await tab.click("Dead letters");
      await tab.sees("<img src=x onerror=");
      assert.equal(await page.locator("main img, main script").count(), 0);
      await tab.examineIfFull(`hostile-${path.split("/")[0] || "overview"}`);
    }
    await tab.click("Dead 1");
    await tab.sees(/Deliveries \S+ <img/);
    await tab.examine("hostile-dead");
    await tab.click("Redrive 1");
    await tab.sees(/Redrive 1 dead letter of .*<U\+202E>/);
    await tab.examineIfFull("hostile-retry");
    await tab.visit(`message/${binary}`, "3 bytes, in base64 /wD+");
    await tab.visit(`message/${exact}`, "12345678901234567891");
    const formatted = '{\n  "n": 12345678901234567891,\n  "a": [],\n  "s": "\\",{"\n}';
    assert.equal(await page.getByRole("region", { name: "Body" }).textContent(), formatted);
    await tab.visit("queue/%E0%A4%A", "Not found");
    ctl("queue", "delete", long, "--yes");
  });

  it("shows only the actions that a key permits, and signs out when the key is revoked", async () => {
    const verbs =
      /^(Send a test|Pause|Move|Purge|Redrive 1|Delete 1|Delete this|Change max-deliveries|Change max-messages(?=,))/;
    const offers = {
      inspect: [],
      "inspect,publish": ["Send a test"],
      manage: ["Pause", "Move", "Purge", "Redrive 1", "Delete 1", "Change max-deliveries"],
      admin: ["Change max-deliveries", "Change max-messages", "Delete this"],
    };
    const nameFor = (permissions) => `team-${permissions.replace(",", "-")}`;
    const key = newKey(
      "team",
      Object.keys(offers)
        .map((permissions) => `${nameFor(permissions)}:${permissions}`)
        .join(" "),
    );
    newQueue("foreign");
    for (const permissions in offers) await newQueue(nameFor(permissions)).addDeadLetters(1, "oops");

    await tab.switchKey(key);
    for (const permissions in offers) {
      await tab.visit(`queue/${nameFor(permissions)}`, "Dead 1");
      await tab.click(/^Show all/);
      const labels = await tab
        .button(verbs)
        .evaluateAll((all) => all.map((button) => button.ariaLabel ?? button.textContent));
      assert.deepEqual(
        labels.map((label) => label.match(verbs)[0]),
        offers[permissions],
      );
    }
    await tab.sees("You need the inspect or manage permission to view messages.");
    await tab.visit("", "4 problems need attention");
    await tab.click("Dead letters");
    assert.equal(await tab.button("Redrive 1").count(), 1);
    assert.doesNotMatch(await tab.front.innerText(), /foreign|Access|Nodes/);
    await tab.visit("access", "Permission denied");
    await tab.visit("nodes", "Permission denied");
    await tab.visit("queue/foreign", "Permission denied");
    await tab.examineIfFull("refused");

    ctl("key", "delete", "team", "--yes");
    await tab.sees("or was revoked");
    await tab.signIn(cluster.info.access_key);
  });

  it("warns that an action may have succeeded if its reply is lost, and does not repeat it", ONLY_FULL, async () => {
    const queue = newQueue("doubtful");
    await tab.visit("queue/doubtful", "Settings");
    await page.route("**/admin/request", async (route) => {
      await route.fetch();
      await route.abort();
    });
    await tab.click("Send a test message");
    await tab.click("Send");
    await tab.sees("The action may still have succeeded");
    await page.unrouteAll();
    assert.equal(queue.show().messages, 1);
  });

  for (const [what, fault, repair] of [
    ["is unresponsive", "pause", "resume"],
    ["is killed", "kill", "start"],
  ]) {
    it(`shows that its node ${what}, and reconnects automatically`, fault === "kill" ? ONLY_FULL : {}, async () => {
      await tab.visit("queues", "New queue");
      await cluster.command(fault, String(served.id));
      try {
        await tab.sees(/Connection lost\. The data is from \d\d:\d\d:\d\d/);
        assert.ok(await tab.button("New queue").isDisabled());
        await tab.examine(`lost-${fault}`);
        await tab.visit("nodes", /state of the nodes is unknown.* was leader/);
        assert.doesNotMatch(await tab.front.innerText(), /In sync|tolerates/);
        await tab.visit("queues", "Connection lost");
      } finally {
        await cluster.command(repair, String(served.id));
      }
      await tab.isLive();
      newQueue(`after-${fault}`);
      await tab.sees(`after-${fault}`);
    });
  }

  it("names the cluster and the hosts, and lists the connections of all nodes in pages", async () => {
    const { id: username, secret: password } = newKey("fleet", "fleet:publish");
    const queue = newQueue("fleet");
    const clients = await Promise.all(
      Array.from({ length: 51 }, (_, n) => queue.client("publisher", { username, password }, n % 3)),
    );
    const rows = page.getByRole("table", { name: "Connections" }).getByRole("rowheader");
    await tab.link("Nodes").click();
    for (const { id, address } of ctl("cluster", "members").members) await tab.sees(`Node ${id} ${address}`);
    await tab.sees("follower In sync");
    await page.getByRole("banner").getByText(NAME).waitFor();
    assert.equal((await page.title()).replace(/^\(\d+\) /, ""), `${NAME} · Nodes · Holdfast`);

    await tab.fill({ "Address, key": "fleet" });
    await tab.sees(/Connected for( \S+:\d+ WebSocket fleet fleet [123] (< )?\d+ s){50} Previous/);
    await tab.click("Next page");
    await tab.sees(/fleet fleet 3 .* Page 2/);
    assert.equal(await rows.count(), 1);
    for (const client of clients.splice(6)) client.drop();
    await tab.link("Node 2").click();
    await tab.sees(/Connections of node 2 .* fleet fleet 2 /);
    assert.doesNotMatch(await tab.front.innerText(), /fleet\s+[13]\s/);
    await tab.link("All nodes").click();
    await tab.sees(`Admin API local – ${served.id}`);
    await tab.examine("nodes");
    for (const client of clients) client.drop();
  });

  it("continues after the leader is killed, and reports when there is no leader", async () => {
    if ((await cluster.waitLeader()) === served.id) ctl("cluster", "step-down");
    const leader = await cluster.waitLeader(served.id);
    const third = cluster.info.nodes.find(({ id }) => id !== leader && id !== served.id).id;
    for (let n = 1; n <= 11; n++) ctl("queue", "pause", newQueue(`paused-${n}`).name);
    await tab.visit("", `Node ${leader} leader`);
    await cluster.command("kill", String(leader));
    await tab.sees(new RegExp(`Node ${leader} unreachable.* If one more node fails`));
    await tab.sees(new RegExp(`need attention Node ${leader}: .* Paused 11 queues: `));
    await tab.sees(`became the leader because the connection to node ${leader} was lost`);
    const fifthQueue = await page.getByRole("table", { name: "Queues" }).getByRole("row").nth(5).boundingBox();
    assert.ok(fifthQueue.y + fifthQueue.height < page.viewportSize().height, "The queues are on the first screen.");
    await tab.examine("node-down");
    const notice = new RegExp(`Node ${leader} \\(127.0.0.1:\\d+\\) is unreachable`);
    for (const path of ["queues", "queue/paused-1", "topics", "schedules", "tasks", "access", "audit"])
      await tab.visit(path, notice);
    await tab.link("Show the nodes").click();
    await tab.sees(new RegExp(`The connections of node ${leader} are unknown.* Admin API local`));
    await tab.examineIfFull("nodes-down");
    await tab.visit("", notice);

    await cluster.command("kill", String(third));
    await tab.sees(/This node cannot reach a leader.* Cluster: /);
    await tab.visit("nodes", /are unreachable.* needs 2 of its 3 nodes.* Connections/);
    await tab.examineIfFull("nodes-no-leader");
    await tab.visit("", "Cluster: ");
    await tab.examineIfFull("no-leader");
    await tab.visit("tasks", "Waiting for the cluster.");
    await cluster.command("start", String(third));
    await tab.isLive();
    await tab.sees("The latest tasks are listed.");
    await cluster.command("start", String(leader));
    await tab.link("Show the nodes").waitFor({ state: "detached" });
  });

  it("shows the number of unlisted queues, and finds them with the filter", ONLY_FULL, async () => {
    for (let n = 10; n <= 60; n++) newQueue(`zone-${n}`);
    await tab.visit("queues", /Not listed: \d+ more queue/);
    await tab.fill({ "Filter by name": "zone-60" });
    await tab.sees(/Out \/s zone-60 0(?!.*Not listed)/);
    await tab.visit("queues/all", "Page 1");
    await tab.fill({ "Name begins with": "zone-" });
    await tab.sees(/On disk zone-10 .* zone-59 [^z]*Page 1/);
    await tab.click("Next page");
    await tab.sees(/On disk zone-60 .*Page 2/);
    await tab.examine("queues-by-name");
    await tab.click("Previous page");
    await tab.sees("On disk zone-10");
    ctl("topic", "create", "zones");
    ctl("subscription", "bind", "zone-10", "--topic", "zones");
    await tab.visit("subscriptions/zones", "Dead zone-10");
    await tab.examine("subscriptions");
  });

  it("does not draw each overview of a backlog", async () => {
    const draws = await page.evaluate(async () => {
      const { connection, isLive } = await import("./connection.js");
      const { showScreen } = await import("./screen.js");
      while (!isLive()) await new Promise(requestAnimationFrame);
      let draws = 0;
      showScreen({ title: "Test", view: () => (++draws > 1 ? "Updated" : "") });
      for (let n = 0; n < 10; n++) connection.onchange("live");
      return draws;
    });
    assert.equal(draws, 1);
    await tab.sees("Updated");
  });
});
