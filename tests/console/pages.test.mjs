// Tests that the console's pages are complete and true, and that their links work. The tests share one node and one tab.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, afterEach, before, describe, it } from "node:test";
import { closeAll, connect, consume, openChannel, publish } from "../e2e/amqp091/support.mjs";
import { Cluster, program, until } from "../e2e/lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../e2e/lib/sqs_smq.mjs";
import { Tab, WAIT_MS, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

const HASH = /[0-9a-f]{32}/;
const PERSISTENT = { persistent: true };
let cluster, node, browser, tab, channel;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(1, ...words);
/** @type {(...words: string[]) => string} */
const printed = (...words) =>
  execFileSync(program("ctl", "holdfastctl"), ["--socket", node.socket, ...words], { encoding: "utf8" });

/** @type {(id: string, allow: string, work: (other: Tab) => Promise<void>) => Promise<void>} */
async function withKey(id, allow, work) {
  const { secret } = ctl("key", "create", id, "--allow", allow);
  const other = await Tab.open(browser, node.admin);
  await other.signIn({ id, secret });
  await work(other);
  assert.deepEqual(other.errors, []);
  await other.page.context().close();
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  [node] = cluster.info.nodes;
  browser = await launch();
  tab = await Tab.open(browser, node.admin);
  await tab.signIn(cluster.info.access_key);
  channel = await openChannel(await connect(node.amqp));
});

afterEach(() => assert.deepEqual(tab.errors.splice(0), []));

after(async () => {
  await closeAll();
  await browser?.close();
  cluster?.down();
});

it("tells an administrator that the trash is empty", () => tab.visit("trash", "The trash is empty."));

it("sends the visitor of a standby to another node", async () => {
  const visitor = await Tab.open(browser, node.admin);
  const unavailable = "node 4 reaches 3 of 3 peers: this node is a standby, which serves no clients";
  await visitor.page.route("**/v1/**", (route) => route.fulfill({ status: 503, json: { error: "", unavailable } }));
  await visitor.submitKey(cluster.info.access_key);
  await visitor.sees("Node 4 is a standby, which accepts no access key. Open the console on another node.");
  await visitor.page.context().close();
});

describe("an exchange", () => {
  const keys = Array.from({ length: 24 }, (_, n) => `shop.subscription.created.${n + 10}`);

  before(async () => {
    await channel.assertExchange("shop", "topic");
    await channel.assertExchange("inner", "fanout", { internal: true });
    await channel.bindExchange("inner", "shop", "#.33");
    for (const queue of ["billing", "archive"]) await channel.assertQueue(queue);
    await channel.bindQueue("archive", "inner", "");
    for (const key of keys) await channel.bindQueue("billing", "shop", key);
  });

  it("shows all routing keys, and removes one", async () => {
    const ofPair = ["binding", "list", "--topic", "shop", "--queue", "billing"];
    await tab.visit("topic/shop", "billing");
    await tab.click("Unbind billing");
    await tab.sees(/This deletes 24 bindings\..*created\.33'/);
    await tab.answer("Cancel");
    await tab.visit("queue/billing", "Routing keys");
    await tab.click(/^Show all: routing keys/);
    await tab.sees("24 routing keys from shop to billing");
    await tab.examine("routing-keys");
    await tab.click(`Remove '${keys[22]}'`);
    await tab.answer("Remove 1");
    const { bindings, next } = ctl(...ofPair, "--count", "20");
    const listed = [...bindings, ...ctl(...ofPair, "--after", next).bindings].map((row) => row.routing_key);
    assert.deepEqual(listed, keys.toSpliced(22, 1));
  });

  it("names the queues that a routing key reaches, and those that a test message has reached", async () => {
    await tab.visit("topic/shop", "billing");
    await tab.click("Try a routing key");
    await tab.fill({ "Routing key": keys[23] });
    await tab.click("Find the queues");
    await tab.sees("reaches 2 queues. Nothing was sent. billing archive");
    await tab.examine("route");
    await tab.answer("Cancel");
    assert.equal(
      printed("binding", "match", "shop", "--routing-key", "x.33"),
      "the message would reach 1 queue\narchive\n",
    );
    await tab.click("Send a test message");
    await tab.fill({ "Routing key": keys[23] });
    await tab.click("Send");
    await tab.sees("It went to 2 queues: billing archive");
    await tab.answer("Close");
    assert.equal(ctl("queue", "show", "archive").messages, 1);
  });

  it("does not name a queue that the key may not see", () =>
    withKey("router", "topics/shop:monitor,publish", async (other) => {
      await other.visit("topic/shop", "billing");
      await other.click("Try a routing key");
      await other.fill({ "Routing key": keys[23] });
      await other.click("Find the queues");
      await other.sees("Nothing was sent. billing 1 not listed");
    }));

  it("shows both ends of a binding between exchanges, and no way to publish to an internal one", async () => {
    await tab.visit("topic/shop", "inner Exchange");
    await tab.examine("exchange");
    await tab.visit("topic/inner", /The exchange is internal.* Receives from .*shop Routing keys: '#\.33'/);
    await tab.examine("internal-exchange");
    assert.equal(await tab.button(/^(Connect|Send a test message|New schedule)/).count(), 0);
  });

  it("warns about a schedule whose message reaches no queue", async () => {
    ctl("schedule", "create", "lost", "--topic", "shop", "--every", "1d", "--subject", "typo", "--body", "x");
    assert.match(printed("schedule", "list"), /reaches no queue/);
    await tab.visit("schedules", /lost .*reaches no queue/);
    await tab.visit("schedule/topic/shop/lost", "reaches no queue");
    await tab.click("Run now");
    await tab.answer("Run now");
    await tab.sees("No queue has received the message.");
    await tab.examine("unroutable-schedule");
    assert.equal(ctl("schedule", "set", "lost", "--subject", keys[0]).warning, undefined);
  });
});

it("shows and removes a binding whose arguments JSON cannot preserve", async () => {
  await channel.assertExchange("by-header", "headers");
  await channel.assertQueue("sized");
  for (const size of [5, 6]) await channel.bindQueue("sized", "by-header", "", { size }); // These are 8-bit integers.
  await tab.visit("topic/by-header", "sized");
  await tab.click(/^Edit: routing keys/);
  await tab.click(`Remove '' {"size":5}`);
  await tab.answer("Remove 1");
  await tab.sees(`Routing keys: '' {"size":6} Edit`);
});

it("leads to all sources of a queue or exchange that has more than its page lists", async () => {
  await channel.assertQueue("sink");
  await channel.assertExchange("funnel", "fanout");
  for (let n = 100; n <= 300; n++) {
    await channel.assertExchange(`source-${n}`, "fanout");
    await channel.bindQueue("sink", `source-${n}`, "");
    await channel.bindExchange("funnel", `source-${n}`, "");
  }
  for (const path of ["topic/funnel", "queue/sink"]) {
    await tab.visit(path, "And 1 more.");
    await tab.link("All sources").click();
    await tab.sees(/Sources of .*source-149 .*Page 1/);
  }
  for (const page of [2, 3, 4, 5]) {
    await tab.click("Next page");
    await tab.sees(`Page ${page}`);
  }
  await tab.examine("sources");
  await tab.click("Unbind sink from source-300");
  await tab.answer("Unbind");
  await tab.sees("The list has ended.");
});

it("shows a long filter completely on request", async () => {
  const policy = JSON.stringify({ region: Array.from({ length: 60 }, (_, n) => `region-${n}`) });
  ctl("topic", "create", "regional");
  ctl("subscription", "create", "regions", "--topic", "regional", "--policy", policy);
  await tab.visit("topic/regional", "Filter policy");
  await tab.click(/^Show all: filter/);
  await tab.sees("region-59");
  await tab.answer("Close");
});

it("shows the name that AMQP clients use in schedules, dialogs, titles, the trash and the audit log", async () => {
  const name = "mail:welcome";
  const hasNoHash = async () => assert.doesNotMatch(await tab.text(), HASH);
  await channel.assertQueue(name);
  await publish(channel, "", name, "hello", PERSISTENT);
  const { queue: stored } = ctl("schedule", "create", "greet", "--queue", name, "--every", "1d", "--body", "x");
  assert.match(printed("schedule", "list"), /mail:welcome/);
  await tab.visit("schedules", name);
  await hasNoHash();
  await tab.visit(`queue/${stored}`, "Purge");
  assert.match(await tab.page.title(), /mail:welcome/);
  await tab.click("Purge");
  await tab.sees(`Delete 1 message from ${name}?`);
  await tab.answer("Cancel");
  ctl("queue", "delete", name, "--yes");
  assert.match(printed("trash", "list"), /mail:welcome/);
  await tab.page.reload();
  await tab.visit("audit", `deleted the queue ${name}`);
  await tab.visit("trash", name);
  await tab.fill({ "Source contains": "mail:wel" });
  await hasNoHash();
  await tab.click(`Restore: ${name}, Queue deleted`);
  assert.equal(await tab.dialog.getByLabel("Target queue").inputValue(), name);
  await tab.click("Count the messages");
  await tab.sees(`Create ${name} again`);
  await tab.answer("Restore");
  await tab.sees("Restored 1 message.");
  assert.equal(ctl("queue", "show", stored).messages, 1);
});

it("shows quotas with their units", async () => {
  ctl("key", "create", "limited", "--allow", "limited:publish");
  ctl("key", "set", "limited", "max-stored-bytes=10GiB");
  await tab.visit("audit", "max-stored-bytes from auto to 10 GiB");
  await tab.visit("access", "max-stored-bytes=10GiB");
  await tab.click(/^Quotas .*limited/);
  assert.equal(await tab.dialog.getByLabel(/^max-stored-bytes/).inputValue(), "10 GiB");
  await tab.fill({ "max-stored-bytes": "11 GiB" });
  await tab.answer("Save");
  assert.equal(ctl("key", "show", "limited").quotas["max-stored-bytes"].limit, 11 * 2 ** 30);
});

it("says that a rotation without a grace period has ended the old secret", async () => {
  ctl("key", "create", "rotated", "--allow", "rotated:publish");
  for (const keep of [["--keep", "1h"], []]) ctl("key", "rotate", "rotated", ...keep, "--yes");
  await tab.visit("audit", /the old secret ended at once .* the old secret ends on \d/);
  assert.doesNotMatch(await tab.text(), /to never/);
});

it("says that an AMQP worker stays connected when its consumer ends", async () => {
  await channel.assertQueue("worked");
  await consume(channel, "worked");
  await tab.visit("queue/worked", "AMQP 0-9-1");
  await tab.click(/^End consumer \d+$/);
  await tab.sees("its connection stays open");
  await tab.answer(/^End it/);
  assert.equal((await channel.checkQueue("worked")).consumerCount, 0);
});

it("removes other teams' events from an open audit page, and says that a key has expired", () =>
  withKey("narrowed", "*:monitor", async (other) => {
    for (const name of ["mine", "theirs"]) ctl("queue", "create", name);
    await other.visit("audit", "created the queue theirs");
    ctl("key", "set", "narrowed", "--allow", "mine:monitor");
    await until(async () => !(await other.text()).includes("theirs"), WAIT_MS, 150);
    await other.sees("created the queue mine");
    ctl("key", "set", "narrowed", "--expires", "now");
    await other.sees("The key has expired");
  }));

it("counts the matches in the trash, and tells an earlier purge from a final deletion", async () => {
  const queue = new Queue(cluster, "queue", "mixed");
  await queue.publish(10, () => ({ body: "secret" }));
  await tab.visit("queue/mixed", "Waiting 10");
  await tab.click("Purge");
  await tab.answer("Delete 10");
  await queue.publish(1, () => ({ body: "secret" }));
  await tab.fill({ "Id, key, header or text": "secret" });
  await tab.click("Delete the matches");
  await tab.sees(/Delete 11 messages from mixed\?.* This includes 10 messages in the trash/);
  await tab.answer("Delete 11");
  // The announcement of a problem can come between the two sentences.
  await tab.sees(/Deleted 11 from mixed, including 10 in the trash\..* Earlier: Deleted 10 from mixed\. Undo/);
  await tab.examine("earlier-undo");
});

it("reports the number of messages that a restore has really moved", async () => {
  await new Queue(cluster, "queue", "raced").publish(10);
  const [bin] = ctl("msg", "purge", "raced", "--yes").bins;
  await tab.visit("trash/raced", "Purged");
  await tab.click("Restore: raced, Purged");
  await tab.click("Count the messages");
  await tab.sees("Restore 10 messages");
  ctl("trash", "restore", "--bin", bin, "--count", "8");
  await tab.answer("Restore 10");
  await tab.sees("Restored 2 messages.");
});

it("gives each team the event about its own part of an emptied trash", async () => {
  for (const [name, total] of Object.entries({ red: 6, blue: 5 })) {
    await new Queue(cluster, "queue", name).publish(total);
    ctl("msg", "purge", name, "--yes");
  }
  ctl("trash", "delete", "--all", "--yes");
  await tab.visit("audit", "erased 6 messages from the trash of red");
  await withKey("blue", "blue:monitor", (other) => other.visit("audit", "erased 5 messages from the trash of blue"));
});

it("opens another team's subscription for the owner of its topic", async () => {
  ctl("topic", "create", "news");
  ctl("subscription", "create", "reader", "--topic", "news");
  await withKey("owner", "topics/news:manage,admin,publish", async (other) => {
    await other.link("reader").click();
    await other.sees(/Waiting 0 .*Consumers/);
    await other.examine("foreign-subscription");
    assert.doesNotMatch(await other.text(), /Permission denied|requires the/);
  });
});

it("gives the times in an error of the replay form in local time", async () => {
  await tab.visit("topic/news", "reader");
  await tab.click("Replay to reader");
  await tab.fill({ From: "2001-02-03T04:05" });
  await tab.click("Count the messages");
  await tab.sees("The range begins at 3 Feb 2001, 04:05:00");
  await tab.answer("Cancel");
});

it("explains and releases a message that an SQS consumer holds", async () => {
  const [id] = await new Queue(cluster, "queue", "leased").publish(1);
  const http = await HttpConnection.open(node.sqs);
  const request = { QueueUrl: "http://localhost/000000000000/leased", VisibilityTimeout: 36000 };
  const receive = async () => (await http.ask(sqsRequest(cluster.info.access_key, "ReceiveMessage", request))).text;
  assert.ok((await receive()).includes(id));
  assert.equal(ctl("msg", "promote", "leased", id).promoted, 0);
  await tab.visit("queue/leased", "SQS or SMQ Hidden for another 10 h");
  await tab.examine("leased-row");
  await tab.visit(`message/${id}/leased`, "until its visibility timeout ends");
  await tab.click("Release");
  await tab.answer("Release 1");
  await tab.sees("The message is waiting for a consumer.");
  assert.ok((await receive()).includes(id));
  http.socket.destroy();
});

it("creates a schedule in the chosen virtual host", async () => {
  ctl("queue", "create", "mine", "--vhost", "eu");
  await tab.visit("queues", "All virtual hosts");
  await tab.page.getByLabel("Virtual host").selectOption("eu");
  await tab.visit("schedules", "New schedule");
  await tab.click("New schedule");
  await tab.fill({ Name: "hosted", "Queue or topic": "mine", "Cron expression": "@daily" });
  await tab.answer("Create");
  assert.equal(ctl("schedule", "show", "hosted").queue, "eu~mine");
});

it("counts all queues with a problem, and keeps a line for a rarer kind", async () => {
  for (let n = 0; n < 76; n++) {
    ctl("queue", "create", `wide-${n}`);
    ctl("dlq", "move", `wide-${n}`, ctl("pub", `wide-${n}`, "x").id);
  }
  ctl("pub", "mine", "x");
  ctl("queue", "pause", "mine");
  await tab.visit("", "problems need attention");
  // The earlier tests leave problems of other kinds, which can push these lines behind the button.
  await until(
    async () => {
      if (await tab.button(/^Show \d+ more problem/).isVisible()) await tab.click(/^Show \d+ more problem/);
      return /Dead letters 76 queues: .* and 72 more.* Paused mine: /.test(await tab.text());
    },
    WAIT_MS,
    150,
  );
  await tab.examine("many-problems");
  assert.match(printed("problems"), /^warn +mine/m);
});
