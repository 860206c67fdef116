// Tests that a delayed exchange keeps a message until it is due, and routes it only then.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Cluster, program, until } from "../lib/harness.mjs";
import { closeAll, connect, consume, failure, get, openChannel, publish } from "./support.mjs";

const HOUR = { headers: { "x-delay": 3600000 } };
let cluster, leader, ch;
const ctl = (line, ...more) => cluster.ctl(leader, ...line.split(" "), ...more);
const holding = (exchange) => `_amqp.delayed.${exchange}`;
const show = (queue) => ctl(`queue show ${queue}`);
const exists = (name) => ctl("queue list --show-temporary").queues.some(({ queue }) => queue === name);
const problemOf = (name) => ctl("problems").problems.find(({ queue }) => queue === name);
const dial = (key = cluster.info.access_key, vhost = "/") =>
  connect(cluster.info.nodes[leader - 1].amqp_login, { key, vhost });
const open = async (key, vhost) => openChannel(await dial(key, vhost));
const declare = (name, type = "fanout", options = {}, on = ch) =>
  on.assertExchange(name, "x-delayed-message", { ...options, arguments: { "x-delayed-type": type } });

/** Ends the delays of an exchange's messages, so that no test depends on the speed of the machine. */
async function makeDue(exchange) {
  ctl(`msg promote --all --yes --queue ${holding(exchange)}`);
  await until(() => show(holding(exchange)).delayed === 0);
}

async function bind(queue, exchange, key = "", options = {}) {
  await ch.assertQueue(queue, options);
  await ch.bindQueue(queue, exchange, key);
}

const definitions = () => join(cluster.dir, "definitions.json");
const save = () => writeFileSync(definitions(), JSON.stringify(ctl("definitions export")));
const remove = async (path) => (await new Api(cluster, leader).fetch("DELETE", `/api/${path}`)).status;
const delayedFor = async (name) => (await new Api(cluster, leader).ok("queue/inspect", { name })).exchange_delayed;

/** Checks that --prune, with the file that save() has written, keeps an object for two delayed messages. */
function refuses(subject) {
  for (const verb of ["diff", "apply"])
    assert.throws(
      () => ctl(`definitions ${verb} --prune`, definitions()),
      new RegExp(`${subject}.* 2 messages in a delayed exchange or delay queue may need it`),
    );
}

before(async () => {
  cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
  leader = await cluster.waitLeader();
  ch = await open();
});

after(async () => {
  await closeAll();
  await cluster?.down();
});

test("x-opt-delivery-time delays a message on every route, and an invalid one closes the channel", async () => {
  const at = (time, more) => ({ headers: { "x-opt-delivery-time": time, ...more } });
  const inAnHour = Date.now() + 3600000;
  await declare("timed");
  await bind("timed", "timed", "", { arguments: { "x-queue-type": "quorum" } });
  await ch.bindQueue("timed", "amq.fanout", "");
  await publish(ch, "", "timed", "late", at(inAnHour));
  await publish(ch, "", "timed", "late", at({ "!": "timestamp", value: Math.round(inAnHour / 1000) }));
  await publish(ch, "amq.fanout", "", "late", at(inAnHour));
  await publish(ch, "timed", "", "late", at(inAnHour, { "x-delay": 1 }));
  await publish(ch, "timed", "", "held", at(Date.now() + 1, HOUR.headers));
  const due = Date.now() + 300;
  for (const time of [due, -1, 5]) await publish(ch, "", "timed", String(time), at(time));
  const messages = await (await consume(ch, "timed", { noAck: true })).take(3);
  assert.ok(Date.now() >= due - 5);
  assert.deepEqual(
    messages.map(({ content }) => Number(content)).sort((a, b) => a - b),
    [-1, 5, due],
  );
  assert.deepEqual([show("timed").delayed, show(holding("timed")).delayed], [4, 1]);
  for (const time of ["soon", 1.5, Date.now() + 101 * 365 * 86400000]) {
    const channel = await open();
    await assert.rejects(publish(channel, "", "timed", "", at(time)));
    assert.match((await failure(channel)).message, /406.*'x-opt-delivery-time' must be an integer/);
  }
  await ch.deleteQueue("timed");
});

test("x-opt-delivery-time delays the copies for the header CC, and must end within their retention", async () => {
  for (const queue of ["addressee", "copied"]) await ch.assertQueue(queue);
  const send = (time) => publish(ch, "", "addressee", "", { CC: ["copied"], headers: { "x-opt-delivery-time": time } });
  const due = Date.now() + 1300;
  await send(due);
  await until(() => get(ch, "copied"));
  assert.ok(Date.now() >= due - 5);
  ctl("queue set copied retention-secs=600");
  await assert.rejects(send(Date.now() + 3600000));
  assert.deepEqual([show("addressee").messages, show("copied").messages], [1, 0]);
});

test("messages arrive in the order of their due times, unchanged but for a negative x-delay", async () => {
  await declare("plain", "direct");
  await bind("plain", "plain", "k");
  const sent = { expiration: "2000", priority: 3, messageId: "id" };
  const consumer = await consume(ch, "plain", { noAck: true });
  const start = Date.now();
  const tx = await openChannel(await dial(), { confirms: false });
  for (const delay of [2500, 0, 300])
    tx.publish("plain", "k", Buffer.from(""), { ...sent, headers: { "x-delay": delay, a: 1 } });
  const messages = await consumer.take(3);
  assert.ok(Date.now() - start >= 2400);
  assert.deepEqual(
    messages.map(({ properties }) => properties.headers),
    [0, -300, -2500].map((delay) => ({ "x-delay": delay, a: 1 })),
  );
  const { fields, properties } = messages[2];
  assert.deepEqual([fields.exchange, fields.routingKey, fields.redelivered], ["plain", "k", false]);
  for (const [name, value] of Object.entries(sent)) assert.equal(properties[name], value);
  assert.equal(ctl("topic show plain").received_total, 3);
  assert.equal(ctl("topic show plain").published, 3);
  assert.equal(show(holding("plain")).policy_note, undefined);
});

test("a message reaches a queue that is bound after the publish, and not one that was unbound", async () => {
  await declare("late");
  await publish(ch, "late", "", "first", { ...HOUR, mandatory: true });
  await bind("unbound", "late");
  await publish(ch, "late", "", "second", HOUR);
  await ch.unbindQueue("unbound", "late", "");
  await bind("late", "late");
  await makeDue("late");
  assert.deepEqual([`${(await get(ch, "late")).content}`, `${(await get(ch, "late")).content}`], ["first", "second"]);
  assert.equal(show("unbound").messages, 0);
});

test("paged-out messages outlast an exclusive queue, an auto-delete exchange and the leader", async () => {
  async function deploy() {
    await declare("deployed", "fanout", { autoDelete: true });
    await bind("worker", "deployed", "", { exclusive: true });
  }
  await deploy();
  for (let i = 0; i < 30; i++) await publish(ch, "deployed", "", String(i).padEnd(500), HOUR);
  await until(() => show(holding("deployed")).paged_messages > 0);
  await closeAll();
  await until(() => !JSON.stringify(ctl("topic list")).includes("deployed"));
  leader = (leader % 3) + 1;
  await cluster.leadBy(leader);
  ch = await until(() => open());
  await deploy();
  await makeDue("deployed");
  const messages = await (await consume(ch, "worker", { noAck: true })).take(30);
  assert.equal(new Set(messages.map(({ content }) => Number(content))).size, 30);
  await ch.deleteExchange("deployed");
  await until(() => !exists(holding("deployed")));
});

test("a due message takes the alternate exchange, or is counted as unroutable and reported", async () => {
  await declare("lost", "direct");
  await declare("spare", "direct", { alternateExchange: "amq.fanout" });
  await bind("spare", "amq.fanout");
  for (const exchange of ["lost", "spare"]) await publish(ch, exchange, "none", "m", { headers: { "x-delay": 1 } });
  await get(ch, "spare");
  await until(() => ctl("topic show lost").unroutable === 1 && show(holding("lost")).messages === 0);
  assert.equal((await ch.checkQueue("spare")).messageCount, 0);
  assert.match((await until(() => problemOf(holding("lost")))).cause, /had no binding for them/);
  assert.equal(problemOf(holding("spare")), undefined);
});

test("a queue or exchange for which delayed messages wait is not empty", async () => {
  save();
  await declare("reminders", "direct", { alternateExchange: "reminders-rest" });
  for (const body of "ab") await publish(ch, "reminders", "none", body, HOUR);
  refuses("topics.reminders:");
  assert.throws(() => ctl("queue delete reminders --yes"), /use 'exchange delete'/);
  for (const exchange of ["reminders-next", "reminders-rest"]) await ch.assertExchange(exchange, "fanout");
  await ch.bindExchange("reminders-next", "reminders", "other");
  const sources = ["reminders", "reminders-next", "reminders-rest"];
  for (const exchange of sources) {
    const queue = `via-${exchange}`;
    save();
    await bind(queue, exchange);
    refuses(`queues.${queue}:`);
    assert.equal(await remove(`queues/%2F/${queue}?if-empty=true`), 400);
    assert.match(ctl(`policy set unused ^${queue}$ {"expires":60000} --dry-run`).warning, /will be deleted/);
    assert.equal(await delayedFor(queue), 2);
  }
  save();
  await ch.bindQueue("via-reminders", "reminders", "second");
  refuses("bindings.reminders -> via-reminders");

  await ch.deleteQueue("via-reminders", { ifEmpty: true });
  assert.equal(ctl("queue delete via-reminders-next --yes").exchange_delayed, 2);
  save();
  await bind("pruned", "reminders");
  ctl(`msg purge --yes --queue ${holding("reminders")}`);
  ctl("definitions apply --prune", definitions());
  assert.ok(!exists("pruned"));
});

test("the messages of a delay queue keep its exchange, its binding and its destination", async () => {
  const route = { deadLetterExchange: "due", deadLetterRoutingKey: "job" };
  await ch.assertQueue("wait", { ...route, messageTtl: 3600000 });
  await ch.assertQueue("work", route);
  for (const queue of ["wait", "wait", "work"]) await publish(ch, "", queue, "m");
  await ch.assertExchange("due", "direct");
  assert.equal(await remove("exchanges/%2F/due?if-unused=true"), 400);
  save();
  await ch.assertQueue("target");
  await ch.bindQueue("target", "due", "job");
  refuses("queues.target:");
  assert.equal(await remove("queues/%2F/target?if-empty=true"), 400);
  assert.match(ctl('policy set unused ^target$ {"expires":60000} --dry-run').warning, /will be deleted/);
  await ch.unbindQueue("target", "due", "job");
  save();
  await ch.bindQueue("target", "due", "job");
  refuses("bindings.due -> target");

  save();
  await bind("other-key", "due", "other");
  await ch.bindQueue("target", "due", "stale");
  ctl("definitions apply --prune", definitions());
  assert.ok(!exists("other-key"));
  await ch.purgeQueue("wait");
  assert.equal(await remove("queues/%2F/target?if-empty=true"), 204);
});

test("a delay queue counts whatever its route and the source of its time to live are", async () => {
  const to = (key) => ({ deadLetterExchange: "", deadLetterRoutingKey: key });
  for (const queue of ["end-own", "end-chain", "end-key"]) await ch.assertQueue(queue);
  await ch.assertQueue("own", to("end-own"));
  for (const options of [{ expiration: "3600000" }, {}]) await publish(ch, "", "own", "m", options);
  assert.equal(await delayedFor("end-own"), 1);
  assert.match(ctl('policy set unused ^end-own$ {"expires":60000} --dry-run').warning, /will be deleted/);

  await ch.assertQueue("second", { ...to("end-chain"), messageTtl: 1000 });
  await ch.assertQueue("first", to("second"));
  ctl('policy set first ^first$ {"message-ttl":3600000}');
  await publish(ch, "", "first", "m");
  await until(async () => (await delayedFor("end-chain")) === 1);

  await ch.assertExchange("by-key", "direct");
  await bind("by-key", "by-key", "end-key", { deadLetterExchange: "", messageTtl: 3600000 });
  await publish(ch, "by-key", "end-key", "m");
  assert.deepEqual([await delayedFor("end-key"), await delayedFor("end-own")], [1, 1]);

  await ch.assertQueue("cycle", { ...to("cycle"), messageTtl: 3600000 });
  await publish(ch, "", "cycle", "m");
  assert.equal(await delayedFor("cycle"), undefined);
  ctl("policy delete first --yes");
  for (const queue of ["own", "first", "second", "by-key", "cycle", "end-own", "end-chain", "end-key"])
    await ch.deleteQueue(queue);
});

for (const vhost of ["/", "shop"])
  test(`delayed messages keep the alternate exchange that a policy gives them in the host ${vhost}`, async () => {
    const host = encodeURIComponent(vhost);
    const policy = (line) => ctl(`policy ${line} --vhost ${vhost}`);
    const diff = ["--socket", cluster.info.nodes[leader - 1].socket, "definitions", "diff", "--prune", definitions()];
    const pruning = () => spawnSync(program("ctl", "holdfastctl"), diff, { encoding: "utf8" }).stderr;
    if (vhost !== "/") ctl(`vhost set ${vhost}`);
    const on = await open(undefined, vhost);
    await declare("lone", "direct", {}, on);
    save();
    policy('set rest ^lone$ {"alternate-exchange":"rest"}');
    assert.equal(policy("delete rest --dry-run").warning, undefined);
    await publish(on, "lone", "", "m", HOUR);

    assert.match(policy("delete rest --dry-run").warning, /lone, the alternate exchange is removed/);
    assert.match(policy('set rest ^lone$ {"alternate-exchange":"x"} --dry-run').warning, /alternate exchange changes/);
    assert.equal(policy('set rest ^lon {"alternate-exchange":"rest"} --dry-run').warning, undefined);
    assert.match(pruning(), /policies.*rest: .* 1 message in a delayed exchange or delay queue may need it/);
    const file = ctl("definitions export");
    const reroute = (exchange) => {
      file.policies[vhost].rest.definition["alternate-exchange"] = exchange;
      writeFileSync(join(cluster.dir, "rerouted.json"), JSON.stringify(file));
      ctl("definitions apply", join(cluster.dir, "rerouted.json"));
    };
    for (const exchange of ["mistyped", "lone"]) assert.throws(() => reroute(exchange), /cannot store the policy/);
    await on.assertExchange("rest-2", "fanout");
    reroute("rest-2");
    await on.deleteExchange("rest-2");
    policy('set rest ^lone$ {"alternate-exchange":"rest"} --yes');
    policy('set twin ^lone$ {"alternate-exchange":"rest"} --priority 1');
    assert.match(pruning(), /lone.* together with the other changes/);
    assert.throws(() => ctl("definitions apply --prune", definitions()), /cannot delete the policy/);
    assert.equal(policy("list").policies.length, 1);
    assert.equal(await remove(`exchanges/${host}/lone?if-unused=true`), 400);
    assert.equal(await remove(`exchanges/${host}/lone`), 204);
    policy(`delete ${policy("list").policies[0].name} --yes`);
  });

test("--prune keeps the policy that gives a delay queue its route, unless another one replaces it", async () => {
  const route = '^later$ {"dead-letter-exchange":"amq.fanout"}';
  await ch.assertQueue("later", { messageTtl: 3600000 });
  save();
  ctl(`policy set later ${route}`);
  for (const body of "ab") await publish(ch, "", "later", body);
  refuses("policies./.later:");

  const renamed = join(cluster.dir, "renamed.json");
  const file = ctl("definitions export");
  file.policies["/"] = { renamed: file.policies["/"].later };
  writeFileSync(renamed, JSON.stringify(file));
  ctl("definitions apply --prune", renamed);
  refuses("policies./.renamed:");

  file.policies["/"] = { all: { pattern: "^later$", priority: 5, definition: { "max-length": 1000 } } };
  writeFileSync(renamed, JSON.stringify(file));
  for (const line of ["definitions apply", "definitions apply --prune"])
    assert.throws(() => ctl(line, renamed), /cannot store the policy, because later would lose its dead-letter route/);

  const reroute = (exchange, key) => {
    const definition = { "dead-letter-exchange": exchange, "dead-letter-routing-key": key };
    file.policies["/"] = { renamed: { pattern: "^later$", definition } };
    writeFileSync(renamed, JSON.stringify(file));
    ctl("definitions apply", renamed);
  };
  for (const route of [["mistyped"], [""], ["", "later"]])
    assert.throws(() => reroute(...route), /cannot store the policy/);
  await ch.assertExchange("later-2", "fanout");
  reroute("later-2");

  await ch.purgeQueue("later");
  ctl("definitions apply --prune", definitions());
  assert.deepEqual(ctl("policy list").policies, []);
});

test("the search for delayed messages does not keep a policy from checking many retry loops", async () => {
  await ch.assertExchange("loops", "direct");
  for (let i = 0; i < 160; i++) await bind(`loop-${i}`, "loops", `${i}`, { deadLetterExchange: "loops" });
  assert.equal(ctl('policy set loops ^loop- {"max-length":1000} --dry-run').warning, undefined);
});

test("a policy can check many retry loops with delay queues, and finds the one with messages", async () => {
  const on = await open(undefined, "retries");
  const warning = () => ctl('policy set loops ^loop- {"expires":60000} --dry-run --vhost retries').warning;
  await on.assertExchange("loops", "direct");
  for (let i = 0; i < 120; i++) {
    await on.assertQueue(`loop-${i}`, { deadLetterExchange: "loops" });
    await on.bindQueue(`loop-${i}`, "loops", `${i}`);
    await on.assertQueue(`retry-${i}`, {
      deadLetterExchange: "loops",
      deadLetterRoutingKey: `${i}`,
      messageTtl: 3600000,
    });
  }
  assert.equal(warning(), undefined);
  await publish(on, "", "retry-119", "m");
  assert.match(warning(), /^in \S*loop-119, [^;]*$/);

  await on.assertQueue("early", { deadLetterExchange: "", deadLetterRoutingKey: "retry-118", messageTtl: 3600000 });
  await publish(on, "", "early", "m");
  assert.equal(await remove("queues/retries/loop-118?if-empty=true"), 400);
  assert.equal(await remove("queues/retries/loop-117?if-empty=true"), 204);
});

test("a due message waits for a full queue", async () => {
  await declare("full");
  await bind("full", "full", "", { maxLength: 1, overflow: "reject-publish" });
  for (const body of "abc") await publish(ch, "full", "", body, { headers: { "x-delay": 1 } });
  await until(() => show(holding("full")).dead_letter === 2);
  await until(() => problemOf(holding("full"))?.text === "2 delayed messages due, but blocked.");
  const problem = problemOf(holding("full"));
  assert.doesNotMatch(`${problem.cause} ${problem.next}`, /dead letter|expired/);
  assert.match(problem.next, /Do not delete or unbind a full queue/);
  for (const body of "abc") assert.equal(`${(await get(ch, "full")).content}`, body);
});

test("a dead letter is delayed once, and keeps its history", async () => {
  await declare("retry");
  await bind("retried", "retry", "", { deadLetterExchange: "retry" });
  await publish(ch, "", "retried", "m", HOUR);
  ch.reject(await get(ch, "retried", { noAck: false }), false);
  await until(() => show(holding("retry")).delayed === 1);
  await makeDue("retry");
  ch.reject(await get(ch, "retried", { noAck: false }), false);
  const { headers } = (await get(ch, "retried")).properties;
  assert.deepEqual(
    headers["x-death"].map(({ queue, count }) => [queue, count]),
    [["retried", 2]],
  );
});

test("a message stays charged to its publisher, whose key needs no permission on the holding queue", async () => {
  const key = { id: "sender", secret: ctl("key create sender --allow topics/paid:publish").secret };
  const stored = () => ctl("key show sender").quotas["max-stored-bytes"].usage;
  await declare("paid");
  await bind("paid", "paid");
  await publish(await open(key), "paid", "", "x".repeat(1000), HOUR);
  await makeDue("paid");
  await until(() => show("paid").messages === 1);
  assert.ok(stored() > 1000);
});

test("neither clients, policies nor definitions reach the holding queue", async () => {
  await declare("hidden");
  await publish(ch, "hidden", "", "m", HOUR);
  await assert.rejects((await open()).get(holding("hidden")), { code: 404 });
  await publish(ch, "", holding("hidden"), "forged");
  ctl("policy set all .* --priority=-1", JSON.stringify({ "max-length": 0 }), "--yes");
  const { settings } = show(holding("hidden"));
  ctl("policy delete all --yes");
  assert.notEqual(settings["max-length"], 0);
  await ch.assertQueue("source");
  const api = await new Api(cluster, leader).withKey("mover", "*:publish,manage");
  assert.equal(await api.status("msg/move", { queue: "source", to: holding("hidden") }), 403);
  assert.throws(() => ctl(`queue set ${holding("hidden")} message-ttl-ms=unlimited --yes`), /setting is fixed/);
  assert.throws(() => ctl(`queue pause ${holding("hidden")}`), /pause the queues that are bound/);
  assert.equal(show(holding("hidden")).paused, false);
  assert.doesNotMatch(JSON.stringify(ctl("definitions export")), /_amqp\./);
  assert.equal(show(holding("hidden")).messages, 1);
});

test("the rules of a key for the exchange apply to its holding queue, and those for queues do not", async () => {
  await declare("ruled");
  await ch.assertQueue("ruled");
  const api = new Api(cluster, leader);
  const [owner, other] = [await api.withKey("owner", "topics/ruled:manage"), await api.withKey("other", "_*:manage")];
  assert.equal(await owner.status("msg/promote", { queue: holding("ruled"), all: true }), 200);
  assert.equal(await other.status("msg/promote", { queue: holding("ruled"), all: true }), 403);
  await ch.assertQueue("_last");
  assert.deepEqual(
    (await other.ok("queue/list")).queues.map(({ queue }) => queue),
    ["_last"],
  );
});

test("a deleted holding queue returns empty, and a restore brings its messages back", async () => {
  const [name, file] = ["Long name ".repeat(25), join(cluster.dir, "backup")];
  const before = new Set(ctl("queue list").queues.map(({ queue }) => queue));
  await declare(name);
  const { queue: held } = ctl("queue list").queues.find(({ queue }) => !before.has(queue));
  await bind("restored", name);
  await publish(ch, name, "", "m", HOUR);
  ctl("backup --yes", file);
  ctl(`queue delete ${held} --yes`);
  await until(() => exists(held));
  assert.equal(show(held).messages, 0);
  ctl(`queue restore ${held}`, file);
  ctl(`msg promote --all --yes --queue ${held}`);
  assert.equal(`${(await get(ch, "restored")).content}`, "m");
});

test("an exchange that is restored alone accepts delayed messages", async () => {
  const file = join(cluster.dir, "backup-alone");
  await declare("alone");
  ctl("backup --yes", file);
  await ch.deleteExchange("alone");
  await until(() => !exists(holding("alone")));
  ctl("topic restore alone", file);
  assert.throws(() => ctl(`queue restore ${holding("plain")} --as ${holding("alone")}`, file));
  await bind("alone", "alone");
  await publish(ch, "alone", "", "m", { headers: { "x-delay": 1 } });
  await get(ch, "alone");
});

test("messages that are due without their exchange are reported, also after it has returned", async () => {
  const held = holding("gone");
  await declare("gone");
  for (const body of "ab") await publish(ch, "gone", "", body, HOUR);
  await ch.deleteExchange("gone");
  await makeDue("gone");
  await until(() => /deleted 2 messages/.test(problemOf(held)?.text));
  await closeAll();
  leader = (leader % 3) + 1;
  await cluster.leadBy(leader);
  ch = await until(() => open());
  await declare("gone");
  const { kind, text, cause } = await until(() => problemOf(held));
  assert.equal(kind, "messages-dropped");
  assert.match(`${text} ${cause}`, /deleted 2 messages.* delayed exchange did not exist/);
  await ch.deleteExchange("gone");
  ctl(`queue set ${held} expect-drops=yes --yes`);
  await until(() => !exists(held));
});
