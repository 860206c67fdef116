// Tests that the console's searches, saves and questions hold while other people change the cluster. The tests share
// one node and one tab.
import assert from "node:assert/strict";
import { after, afterEach, before, describe, it } from "node:test";
import { closeAll, connect, openChannel } from "../e2e/amqp091/support.mjs";
import { Api } from "../e2e/lib/api.mjs";
import { Cluster } from "../e2e/lib/harness.mjs";
import { Tab, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

let cluster, browser, tab, channel;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(1, ...words);
/** @type {(name: string, ...settings: string[]) => Queue} */
const newQueue = (name, ...settings) => new Queue(cluster, "queue", name, ...settings);

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  browser = await launch();
  tab = await Tab.open(browser, cluster.info.nodes[0].admin);
  await tab.signIn(cluster.info.access_key);
  channel = await openChannel(await connect(cluster.info.nodes[0].amqp));
});

afterEach(async () => {
  await tab.page.unrouteAll();
  assert.deepEqual(tab.errors.splice(0), []);
});

after(async () => {
  await closeAll();
  await browser?.close();
  cluster?.down();
});

describe("a search", () => {
  it("finds a message that the overview has not counted yet, and follows it", async () => {
    const queue = newQueue("jobs");
    const overview = await tab.page.evaluate(async () => {
      const { runCommand } = await import(new URL("api.js", document.querySelector("script[type=module]").src));
      return runCommand("overview/show");
    });
    await tab.page.route("**/v1/overview/show", (route) => route.fulfill({ json: overview }));
    const [id] = await queue.publish(1, () => ({ body: "ship order-4434" }));
    await tab.visit("find/order-4434", "jobs Waiting ship order-4434");
    const consumer = await queue.consumer(1);
    await consumer.message();
    await tab.sees("jobs In flight ship order-4434");
    await consumer.ask({ id, ack: 1 });
    await tab.sees("Found no message");
    await consumer.drop();
  });

  it("says that a message in the trash can be restored", async () => {
    const [id] = await newQueue("purged").publish(1, () => ({ body: "x", jobid: "order-5", durability: 1 }));
    ctl("msg", "purge", "purged", "--yes");
    await tab.search("order-5");
    await tab.sees(/in the trash .* Can be restored .* Exact order-5 purged Purged Until /);
    await tab.examine("find-trash");
    await tab.link(/^Until /).click();
    await tab.button("Restore: purged, Purged").waitFor();
    await tab.visit(`message/${id}/purged`, "It can be restored from the trash.");
  });

  it("covers all of 107 queues, and shows more matches on request", async () => {
    for (let n = 0; n < 107; n++) {
      await channel.assertQueue(`shard-${n}`);
      channel.sendToQueue(`shard-${n}`, Buffer.from(`crate ${n}.`));
    }
    await channel.waitForConfirms();
    await tab.search("crate 99");
    await tab.sees("shard-99 Waiting crate 99.");
    await tab.search("crate");
    await tab.sees("Found 20 messages with this text so far");
    await tab.examineIfFull("find-more");
    await tab.click("Show more matches");
    await tab.sees(/Found 107 messages with this text The search/);
  });

  it("states the time of a long search, and repeats it for the same text", async () => {
    await tab.page.route("**/v1/msg/find", async (route) => {
      const response = await route.fetch();
      await route.fulfill({ response, json: { ...(await response.json()), scanned: 1000000 } });
    });
    await tab.search("latecomer");
    await tab.sees(/Found no message .* The results are from \d\d:/);
    await tab.examineIfFull("find-dated");
    await newQueue("late").publish(1, () => ({ body: "a latecomer" }));
    await tab.search("latecomer");
    await tab.sees("late Waiting a latecomer");
    await tab.visit("", "Overview");
  });
});

describe("a save that another one overtakes on its way", () => {
  /**
   * Clicks the button, and runs holdfastctl just before the request reaches the node.
   *
   * @type {(button: string, command: string, words: string[], news: string) => Promise<void>}
   */
  async function isOvertaken(button, command, words, news) {
    let isFirst = true;
    await tab.page.route(`**/v1/${command}`, (route) => {
      if (!route.request().postDataJSON()["dry-run"] && isFirst) {
        isFirst = false;
        ctl(...command.split("/"), ...words);
      }
      return route.continue();
    });
    await tab.click(button);
    await tab.sees(news);
    await tab.page.unrouteAll();
  }

  it("is refused for a setting", async () => {
    const queue = newQueue("contested", "max-deliveries=7");
    await tab.visit("queue/contested", "Settings");
    await tab.click("Change max-deliveries, now 7");
    await tab.fill({ Value: "20" });
    await isOvertaken("Save", "queue/set", ["contested", "max-deliveries=10"], "max-deliveries is now '10'");
    assert.equal(queue.show().settings["max-deliveries"], 10);
    await tab.answer("Save");
    await tab.sees("max-deliveries is now 20. It was 10.");
  });

  it("is refused for a quota, an expiry and a rotation", async () => {
    ctl("key", "create", "team", "--allow", "team*:publish");
    await tab.visit("access", "team");
    await tab.click("Quotas of team");
    await tab.fill({ "max-links": "20" });
    await isOvertaken("Save", "key/set", ["team", "max-links=10"], "is now '10'");
    await tab.answer("Cancel");
    await tab.click("Expiry of team");
    await tab.fill({ Expires: "30d" });
    await isOvertaken("Save", "key/set", ["team", "--expires", "2099-01-01"], "is now '2099-01-01");
    await tab.answer("Cancel");
    await tab.click("New secret for team");
    await isOvertaken("Rotate the secret", "key/rotate", ["team", "--keep", "2h", "--yes"], "End the old secret");
    await tab.answer("Cancel");
    const { quotas, expires_ms } = ctl("key", "show", "team");
    assert.deepEqual([quotas["max-links"].limit, expires_ms], [10, Date.UTC(2099, 0)]);
  });

  it("is refused for a schedule and a job", async () => {
    const [id] = await newQueue("timed").publish(1, () => ({ body: "x", jobid: "late", delay: 3600 }));
    const attributes = ["10=é", "9=a/b"].flatMap((pair) => ["--attribute", pair]);
    ctl("schedule", "create", "timer", "--queue", "timed", "--every", "90m", "--body=one\r\ntwo", ...attributes);
    await tab.visit("schedule/queue/timed/timer", "Next occurrences");
    await tab.click("Edit");
    await tab.fill({ Body: "mine", Attributes: "a=b", Interval: "2h" });
    await isOvertaken("Save", "schedule/set", ["timer", "--body=theirs"], `form: "Body" is now 'theirs'. To replace`);
    await tab.answer("Save");
    assert.equal(ctl("schedule", "show", "timer").body, "mine");

    await tab.visit(`message/${id}/timed`, "delayed");
    await tab.click("Reschedule");
    await tab.fill({ "Delivery time": "2061-01-01T05:30" });
    const words = ["timed", "late", "--at", "2060-01-01T00:00Z"];
    await isOvertaken("Reschedule", "job/reschedule", words, "is now '1 Jan 2060");
    await tab.answer("Cancel");
  });
});

describe("a question", () => {
  /** @type {(path: string, button: string | RegExp, text: string | RegExp) => Promise<void>} */
  async function asks(path, button, text) {
    await tab.visit(path, "Live");
    await tab.click(button);
    await tab.sees(text);
    await tab.examineIfFull(`dependents-${path.replace("/", "-")}`);
    await tab.answer("Cancel");
  }

  it("names the dependents of a topic, an exchange and a key", async () => {
    ctl("topic", "create", "news");
    ctl("subscription", "create", "cms", "--topic", "news");
    ctl("schedule", "create", "digest", "--topic", "news", "--every", "1d", "--body=x");
    await asks("topic/news", /^Delete this/, "It passes messages to cms. This also deletes its schedules: digest.");
    await channel.assertExchange("leftovers", "fanout");
    await channel.assertExchange("sales", "direct", { alternateExchange: "leftovers" });
    await asks("topic/leftovers", /^Delete this/, "alternate exchange of sales, whose unmatched messages become");

    const key = ctl("key", "create", "planner", "--allow", "topics/news:publish");
    await new Api(cluster, 1, key).ok("schedule/create", { name: "weekly", topic: "news", every: "7d", body: "x" });
    await asks("access", "Revoke planner", /will stop: the schedule weekly -> topics\/news\./);
  });

  it("is not asked for the last key that can manage keys", async () => {
    await tab.visit("access", "You are signed in with this key");
    await tab.click(`Revoke ${cluster.info.access_key.id}`);
    await tab.sees("is the last key that can manage keys");
  });
});

it("keeps a secret on the screen after Back, and asks before a reload", async () => {
  ctl("key", "create", "fresh", "--allow", "fresh:publish");
  await tab.visit("queues", "New queue");
  await tab.link("Access").click();
  await tab.click("New secret for fresh");
  await tab.click("Rotate the secret");
  await tab.sees(/Secret \w{32}/);
  await tab.page.evaluate(() => history.back());
  await tab.page.waitForFunction(() => document.title.includes("Queues"));
  await tab.sees(/Secret \w{32}/);
  await tab.answer("Close");

  await tab.click("New queue");
  await tab.fill({ Name: "guarded" });
  await tab.click("Create");
  await tab.sees("They are shown only once.");
  const question = tab.page.waitForEvent("dialog").then((asked) => asked.dismiss());
  await tab.page.evaluate(() => void setTimeout(() => location.reload()));
  await question;
  await tab.link("Open the queue").click();
  await tab.sees("No messages are waiting.");
});
