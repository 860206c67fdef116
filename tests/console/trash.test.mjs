// Tests that the console brings back purged and deleted messages, with the Undo button and on the Trash page.
import assert from "node:assert/strict";
import { after, afterEach, before, it } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../e2e/amqp091/support.mjs";
import { Cluster, until } from "../e2e/lib/harness.mjs";
import { Tab, launch } from "./browser.mjs";
import { Queue } from "./clients.mjs";

const PERSISTENT = { persistent: true };
let cluster, browser, tab, channel;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(1, ...words);
/** @type {() => any} */
const definitions = () => ctl("definitions", "export");

/**
 * Deletes the queue on the screen. A message arrives during the first question, so the console asks again.
 *
 * @param {() => Promise<unknown>} send
 */
async function deleteDuringTraffic(send) {
  await tab.click("Delete this queue");
  await tab.sees("The messages can be restored for 7 days.");
  assert.doesNotMatch(await tab.text(), /cannot be undone/);
  await send();
  await tab.click(/^Delete it with/);
  await tab.sees("or more");
  await send();
  await tab.answer(/^Delete it with .* or more/);
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  browser = await launch();
  tab = await Tab.open(browser, cluster.info.nodes[0].admin);
  await tab.signIn(cluster.info.access_key);
  channel = await openChannel(await connect(cluster.info.nodes[0].amqp, { vhost: "shop" }));
});

afterEach(() => assert.deepEqual(tab.errors.splice(0), []));

after(async () => {
  await closeAll();
  await browser?.close();
  cluster?.down();
});

it("undoes the deletion of a busy queue, with its name, arguments, bindings and messages in flight", async () => {
  const name = "<b>paid</b> orders";
  const declare = () => channel.assertQueue(name, { maxPriority: 3, messageTtl: 3600000 });
  await declare();
  await channel.assertExchange("sales", "topic");
  await channel.bindQueue(name, "sales", "paid.*");
  const sent = [];
  const send = () => publish(channel, "sales", "paid.eu", `${sent.push(`${sent.length + 1}`)}`, PERSISTENT);
  await send();
  await get(channel, name, { noAck: false });
  const defined = definitions();
  await tab.visit(`queue/${Object.keys(defined.queues).find((stored) => stored.startsWith("shop~"))}`, name);
  await deleteDuringTraffic(send);
  await tab.examine("undo");
  await tab.click("Undo");
  await tab.sees("The messages may expire");
  await tab.answer("Continue anyway");
  await tab.sees("Restored 3 messages.");
  assert.deepEqual(definitions(), defined);
  await send();
  assert.equal((await declare()).messageCount, 4);
  for (const body of sent) assert.equal(`${(await get(channel, name)).content}`, body);
});

it("gives a queue that a client has declared again its bindings, and points to what was sent meanwhile", async () => {
  await channel.assertQueue("busy");
  await channel.bindQueue("busy", "sales", "open.*");
  await publish(channel, "sales", "open.eu", "before", PERSISTENT);
  await tab.visit("queue/shop~busy", "Waiting 1");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 1/);
  await tab.sees("Deleted");
  // A lost leader clears the toast, and the next leader gets a toast of its own.
  await tab.page.evaluate(async () => {
    const { showToast } = await import(new URL("screen.js", document.querySelector("script[type=module]").src));
    showToast("");
    showToast("Node 1 is now the leader.");
  });
  await tab.sees(/Node 1 is now the leader\. ?Deleted \S*busy\. ?Undo/);
  await publish(channel, "", "busy", "meanwhile", PERSISTENT);
  await channel.assertQueue("busy");
  await tab.click("Undo");
  await tab.sees(/Restored 1 message\..* unroutable messages/);
  assert.equal(await tab.button("Undo").count(), 0);
  await publish(channel, "sales", "open.eu", "after", PERSISTENT);
  assert.equal((await channel.checkQueue("busy")).messageCount, 2);
  ctl("trash", "delete", "--all", "--yes");
});

it("offers Undo again if the node does not answer one of its steps", async () => {
  await channel.assertQueue("flaky", { maxLength: 50 });
  await channel.bindQueue("flaky", "sales", "flaky.*");
  await publish(channel, "sales", "flaky.eu", "kept", PERSISTENT);
  const defined = definitions();
  await tab.visit("queue/shop~flaky", "Waiting 1");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 1/);
  // The requests that create the queue, bind it and restore its bin each fail once.
  const failing = [/"definitions"/, /flaky\.\*/, /"bin":/];
  await tab.page.route("**/v1/**", (route) =>
    failing[0]?.test(route.request().postData() ?? "") ? (failing.shift(), route.abort()) : route.continue(),
  );
  for (let left = failing.length - 1; left >= 0; left--) {
    await tab.click("Undo");
    await until(() => failing.length === left);
    await tab.sees(/The node did not respond\. \S*flaky is not yet restored\. ?Undo/);
  }
  await tab.click("Undo");
  await tab.sees("Restored 1 message.");
  await tab.page.unroute("**/v1/**");
  assert.deepEqual(definitions(), defined);
});

it("finishes an Undo whose restore has run without a reply, also after minutes", async () => {
  const queue = new Queue(cluster, "queue", "silent");
  await queue.publish(2);
  await tab.visit("queue/silent", "Waiting 2");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 2/);
  await tab.sees("Deleted silent.");
  await tab.page.route("**/v1/trash/restore", (route) => route.fetch().then(() => route.abort()), { times: 1 });
  // Timers of up to five minutes now end at once, if they are longer than a request may take.
  await tab.page.evaluate(() => {
    const real = (globalThis.realTimeout = setTimeout);
    globalThis.setTimeout = (work, ms, ...rest) => real(work, ms > 30000 && ms <= 300000 ? 0 : ms, ...rest);
  });
  await tab.click("Undo");
  await tab.sees(/silent is not yet restored\. ?Undo/);
  await tab.page.evaluate(() => void (globalThis.setTimeout = globalThis.realTimeout));
  await until(() => ctl("trash", "list", "silent").bins.length === 0);
  // The second attempt finds the bin missing, and then fails at its last request, which lists all bins.
  let hasFailed = false;
  await tab.page.route("**/v1/trash/list", (route) => {
    if (hasFailed || route.request().postData() !== "{}") return route.continue();
    hasFailed = true;
    return route.abort();
  });
  await tab.click("Undo");
  await until(() => hasFailed);
  await tab.sees(/silent is not yet restored\. ?Undo/);
  await tab.page.unroute("**/v1/trash/list");
  await tab.click("Undo");
  await tab.sees("Restored silent. Check its messages");
  assert.equal(queue.show().messages, 2);
});

it("creates the queue and warns if its bin is deleted between two attempts of Undo", async () => {
  const queue = new Queue(cluster, "queue", "emptied");
  await queue.publish(2);
  await tab.visit("queue/emptied", "Waiting 2");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 2/);
  await tab.sees("Deleted emptied.");
  await tab.page.route("**/v1/control", (route) => route.abort(), { times: 1 });
  await tab.click("Undo");
  await tab.sees(/emptied is not yet restored\. ?Undo/);
  ctl("trash", "delete", "emptied", "--all", "--yes");
  await tab.click("Undo");
  await tab.sees("Restored emptied. Check its messages");
  assert.equal(queue.show().messages, 0);
});

it("reconnects a dead-letter queue, and leaves another purge of the same minute in the trash", async () => {
  const queue = new Queue(cluster, "queue", "failed");
  ctl("queue", "create", "work", "dead-letter-queue=failed");
  const defined = definitions();
  await tab.visit("queue/failed", "Waiting");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 0/);
  await tab.click("Undo");
  await tab.sees("Restored failed.");
  assert.deepEqual(definitions(), defined);

  for (const count of [3, 2]) {
    ctl("msg", "purge", "failed", "--yes");
    for (let i = 0; i < count; i++) ctl("pub", "--queue", "failed", "x");
  }
  await tab.visit("queue/failed", "Waiting 2");
  await tab.click("Purge");
  await tab.answer("Delete 2");
  await tab.click("Undo");
  await tab.sees("Undo would also restore the messages of another purge.");
  assert.equal(queue.show().messages, 0);
  ctl("trash", "delete", "--all", "--yes");
});

it("undoes the deletion of a subscription with its dead letters", async () => {
  const topic = new Queue(cluster, "topic", "news");
  const queue = new Queue(cluster, "subscription", "reader", "--topic", "news", "max-deliveries=7");
  await topic.publish(1);
  await queue.reject(1, "Gone");
  await topic.publish(2);
  const defined = definitions();
  await tab.visit("queue/reader", "Waiting 2");
  await tab.click("Delete this subscription");
  await tab.answer("Delete it with 3 messages");
  await tab.click("Undo");
  await tab.sees(/Waiting 2 .* Dead 1 .*Restored 3 messages\./);
  assert.deepEqual(definitions(), defined);
});

it("restores a deleted queue's messages on the Trash page", async () => {
  const queue = new Queue(cluster, "queue", "mail");
  const ids = [];
  const send = async () => ids.push(...(await queue.publish(1, () => ({ body: "<i>letter</i>" }))));
  await send();
  await tab.visit("queue/mail", "Waiting 1");
  await deleteDuringTraffic(send);
  await tab.link("Trash").click();
  await tab.sees(/mail This queue does not exist. Queue deleted .* 3 /);
  await tab.examine("trash");
  await tab.click("Inspect: mail, Queue deleted");
  await tab.link("<i>letter</i>").click();
  await tab.sees("The message is in the trash.");
  assert.equal(await tab.button("Delete 1").count(), 0);
  await tab.link("Trash").click();
  await tab.click("Restore: mail, Queue deleted");
  await tab.click("Count the messages");
  await tab.click("Create the queue");
  await tab.answer("Restore 3");
  await tab.sees("Restore in mail: finished with 3 messages");
  assert.deepEqual(
    ctl("msg", "search", "mail").messages.map(({ id }) => id),
    ids,
  );
});

it("restores an exchange's messages by their routing key", async () => {
  for (const key of ["late,1", "other"]) await publish(channel, "", key, `for ${key}`, PERSISTENT);
  await channel.assertQueue("late");
  await tab.visit("trash", "amq.default");
  await tab.click(/^Inspect: .*Unroutable/);
  await tab.sees(/Routing key .* late,1 for late,1/);
  await tab.examineIfFull("bin");
  await tab.link("Trash").click();
  await tab.click(/^Restore: .*Unroutable/);
  await tab.fill({ "Target queue": "late", "Routing key": "late,1" });
  await tab.click("Count the messages");
  await tab.answer("Restore 1");
  assert.equal(`${(await get(channel, "late")).content}`, "for late,1");
});

it("undoes a purge, and deletes a bin for good", async () => {
  const queue = new Queue(cluster, "queue", "jobs");
  async function purge() {
    await tab.click("Purge");
    await tab.sees("The messages can be restored for 7 days.");
    await tab.answer("Delete 2");
  }
  await queue.publish(2);
  await tab.visit("queue/jobs", "Waiting 2");
  await purge();
  await tab.click("Undo");
  await tab.sees("Restored 2 messages.");
  assert.equal(queue.show().messages, 2);

  await purge();
  await tab.link("2 messages in the trash").click();
  await tab.click("Delete: jobs, Purged");
  await tab.sees("This cannot be undone.");
  await tab.answer("Delete 2");
  await until(() => ctl("trash", "list", "jobs").bins.length === 0);
  await tab.visit("audit", /erased 2 messages from the trash of jobs .* started a restore in jobs/);
});

it("describes a purge by text and a closed connection in the audit log", async () => {
  await new Queue(cluster, "queue", "notes").publish(1, () => ({ body: "draft" }));
  ctl("msg", "purge", "notes", "--filter", "match=draft", "--yes");
  const { amqp } = cluster.info.nodes[0];
  const { id, secret } = cluster.info.access_key;
  const client = await connect(amqp, { vhost: "shop" });
  const name = `127.0.0.1:${client.connection.stream.localPort}`;
  const headers = { authorization: `Basic ${btoa(`${id}:${secret}`)}` };
  const reply = await tab.page.request.delete(new URL(`/api/connections/${name}`, tab.page.url()).href, { headers });
  assert.equal(reply.status(), 204);
  await tab.visit("audit", `closed the connection from ${name} to node 1`);
  await tab.sees("deleted 1 message from notes, selected by a text search");
  assert.doesNotMatch(await tab.text(), /by_text/);
});
