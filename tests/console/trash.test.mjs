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
  await tab.sees("Restored 3 messages.");
  assert.deepEqual(definitions(), defined);
  await send();
  assert.equal((await declare()).messageCount, 4);
  for (const body of sent) assert.equal(`${(await get(channel, name)).content}`, body);
});

it("returns what was sent meanwhile, and shows what a queue that was declared again does not get", async () => {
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
  await tab.sees(/Node 1 is now the leader\. ?Earlier: Deleted \S*busy\. ?Undo/);
  await publish(channel, "", "busy", "meanwhile", PERSISTENT);
  await channel.assertQueue("busy");
  await tab.click("Undo");
  await tab.sees(/has left out \d parts?/);
  await tab.answer("Close");
  await tab.sees("Restored 2 messages.");
  assert.equal(await tab.button("Undo").count(), 0);
  assert.equal((await channel.checkQueue("busy")).messageCount, 2);
  ctl("trash", "delete", "--all", "--yes");
});

it("offers Undo again if the node does not answer, whether or not the restore has run", async () => {
  await channel.assertQueue("flaky", { maxLength: 50 });
  await channel.bindQueue("flaky", "sales", "flaky.*");
  await publish(channel, "sales", "flaky.eu", "kept", PERSISTENT);
  const defined = definitions();
  await tab.visit("queue/shop~flaky", "Waiting 1");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 1/);
  await tab.sees("Deleted");
  // Timers of up to five minutes now end at once, if they are longer than a request may take.
  await tab.page.evaluate(() => {
    const real = (globalThis.realTimeout = setTimeout);
    globalThis.setTimeout = (work, ms, ...rest) => real(work, ms > 30000 && ms <= 300000 ? 0 : ms, ...rest);
  });
  for (const fail of [(route) => route.abort(), (route) => route.fetch().then(() => route.abort())]) {
    let hasFailed = false;
    await tab.page.route("**/v1/trash/restore", (route) => fail(route).then(() => (hasFailed = true)), { times: 1 });
    await tab.click("Undo");
    await until(() => hasFailed);
    await tab.sees(/The node did not respond\. \S*flaky is not yet restored\. ?Undo/);
  }
  await tab.page.evaluate(() => void (globalThis.setTimeout = globalThis.realTimeout));
  await tab.click("Undo");
  await tab.sees(/Restored (1 message|\S*flaky)\./);
  assert.deepEqual(definitions(), defined);
  assert.equal((await channel.checkQueue("flaky")).messageCount, 1);
});

it("reconnects a dead-letter queue, and asks before an undo whether earlier bins should return too", async () => {
  const queue = new Queue(cluster, "queue", "failed");
  ctl("queue", "create", "work", "dead-letter-queue=failed");
  const defined = definitions();
  await tab.visit("queue/failed", "Waiting");
  await tab.click("Delete this queue");
  await tab.answer(/^Delete it with 0/);
  await tab.click("Undo");
  await tab.sees("Restored failed.");
  assert.deepEqual(definitions(), defined);

  const ids = await queue.publish(3);
  ctl("msg", "purge", "failed", "--yes");
  ids.push(...(await queue.publish(2)));
  for (const [choice, restored] of Object.entries({ "Undo only this": 2, "Restore all, oldest first": 5 })) {
    await tab.visit("queue/failed", "Waiting 2");
    await tab.click("Purge");
    await tab.answer("Delete 2");
    await tab.click("Undo");
    await tab.sees("Also restore 3 earlier messages of failed?");
    await tab.answer(choice);
    await tab.sees(`Restored ${restored} messages.`);
  }
  assert.deepEqual(
    ctl("msg", "list", "failed").messages.map(({ id }) => id),
    ids,
  );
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
  await tab.sees("Create mail again, with 3 messages?");
  await tab.answer("Restore");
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
