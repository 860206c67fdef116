// Tests which removals enter the trash, and the commands that list, restore and erase its messages. Every queue that
// gets more than a few messages is paged out.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../amqp091/support.mjs";
import { EXIT, hasProgram, onTerminal } from "../lib/ctl.mjs";
import { Cluster, until } from "../lib/harness.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

const t = new Topics();
const PERSISTENT = { persistent: true };

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 4096 } });
    t.node = (await t.cluster.waitLeader()) % 3; // A follower.
  },
  { timeout: 120000 },
);
after(async () => {
  await closeAll();
  await t.cluster?.down();
});

const open = async (options) =>
  openChannel(await connect(t.cluster.info.nodes[t.node].amqp_login, { key: t.cluster.info.access_key, ...options }));
const binsOf = async (name) => (await t.json(`trash list ${name}`)).bins;
const causesOf = async (name) => (await binsOf(name)).map(({ cause, messages }) => `${messages} ${cause}`);
const idsOf = async (name) => (await t.json(`msg list ${name} --count 100`)).messages.map(({ id }) => id);
const isPaged = (name) => until(async () => (await t.show(name)).paged_messages > 0);
const bodies = (...texts) => texts.map((body) => ({ body }));

async function fill(line, messages) {
  await t.json(`queue create ${line}`);
  return t.publish(line.split(" ")[0], messages);
}

test("a purged backlog returns in order after a failover, behind the waiting messages", async () => {
  const ids = await fill("purged", numbered(90));
  await isPaged("purged");
  const { bins } = await t.json("msg purge purged --yes");
  assert.deepEqual([await causesOf("purged"), await idsOf(bins[0])], [["90 purged"], ids]);
  const later = await t.publish("purged", bodies("later"));
  await t.failOver();
  assert.equal((await t.json("trash restore purged --all --dry-run")).moved, 90);
  assert.equal((await t.json("trash restore purged --all")).moved, 90);
  assert.deepEqual(
    (await t.consume("purged", 91)).map(({ id }) => id),
    [...later, ...ids],
  );
  assert.deepEqual(await binsOf("purged"), []);
  await t.refused(EXIT.notFound, /no messages of purged/, "trash restore purged --all");
});

test("a deleted queue returns with its in-flight, delayed and dead messages, but without durability 0", async () => {
  const [held, dead, ...rest] = await fill("deleted", [
    ...numbered(60),
    { body: "delayed", delay: 900 },
    { body: "volatile", durability: 0 },
  ]);
  await t.json(`dlq move deleted ${dead}`);
  const consumer = await t.client("deleted", "subscriber", { capacity: 1 });
  assert.equal((await consumer.message()).id, held);
  await isPaged("deleted");
  assert.match((await t.json("queue delete deleted --dry-run")).trash_note, /for 7 days, except .* durability 0/);
  assert.equal((await t.json("queue delete deleted --yes")).bins.length, 1);
  await t.json("trash restore deleted --all");
  assert.deepEqual((await idsOf("deleted")).sort(), [held, ...rest.slice(0, -1)].sort());
  const { delayed, dead_letter } = await t.show("deleted");
  assert.deepEqual([delayed, dead_letter], [1, 1]);
});

const RULES = {
  rejected: [{}, async (ch, name) => ch.reject(await get(ch, name, {}), false)],
  exhausted: [
    { "x-queue-type": "quorum", "x-delivery-limit": 0 },
    async (ch, name) => ch.reject(await get(ch, name, {}), true),
  ],
  expired: [{ "x-message-ttl": 300 }, () => {}],
  overflowed: [{ "x-max-length": 1 }, (ch, name) => publish(ch, "", name, "newer", PERSISTENT)],
  unroutable: [{ "x-dead-letter-exchange": "nowhere", "x-message-ttl": 300 }, () => {}],
  purged: [{}, (ch, name) => ch.purgeQueue(name)],
  deleted: [{}, (ch, name) => ch.deleteQueue(name)],
  ended: [{ "x-expires": 500 }, () => {}],
};
for (const [cause, [args, act]] of Object.entries(RULES)) {
  test(`a message of AMQP 0-9-1 that is ${cause} can be restored with its properties`, async () => {
    const [ch, name] = [await open(), `rule-${cause}`];
    await ch.assertQueue(name, { arguments: args });
    await publish(ch, "", name, "job", { ...PERSISTENT, headers: { customer: "a" }, correlationId: "c" });
    await act(ch, name);
    await until(async () => (await binsOf(name)).length > 0);
    assert.deepEqual(await causesOf(name), [`1 ${cause}`]);
    await ch.assertQueue(`${name}-again`);
    await t.json(`trash restore ${name} --all --to ${name}-again`);
    const { content, properties } = await get(ch, `${name}-again`);
    assert.deepEqual([`${content}`, properties.headers.customer, properties.correlationId], ["job", "a", "c"]);
  });
}

test("the end of a queue with messages is audited and notified", async () => {
  const has = async (line, text) => (await t.ctl(line)).out.split("\n").some((row) => text.test(row));
  await until(() => has("notifications", /queue\.ended.*rule-ended/));
  assert.ok(await has("audit --count 1000", /queue\.delete.*rule-ended/));
});

test("deliberate and temporary removals are final", async () => {
  const [one] = await fill("final", bodies("one", "secret"));
  await t.json(`msg delete final ${one} --yes`);
  assert.equal((await t.json("msg purge final --filter match=secret --dry-run")).restorable, false);
  await t.json("msg purge final --filter match=secret --yes");

  await fill("by-design expect-drops=yes message-ttl-ms=1", bodies("tick"));
  await until(async () => (await t.show("by-design")).messages === 0);

  const ch = await open();
  for (const [name, options] of Object.entries({ exclusive: { exclusive: true }, brief: { durable: false } })) {
    await ch.assertQueue(name, { autoDelete: true, ...options });
    await publish(ch, "", name, "reply", PERSISTENT);
    await ch.deleteQueue(name);
  }
  for (const name of ["final", "by-design", "exclusive", "brief"]) assert.deepEqual(await binsOf(name), [], name);
});

test("persistent publishes that a direct exchange cannot route are kept, and no others", async () => {
  const ch = await open();
  await ch.assertExchange("jobs", "direct");
  await ch.assertExchange("news", "topic");
  for (const exchange of ["", "jobs", "amq.direct", "news"]) {
    for (const key of ["early", "other"]) await publish(ch, exchange, key, `${exchange}:${key}`, PERSISTENT);
    await publish(ch, exchange, "early", "transient");
    await publish(ch, exchange, "early", "returned", { ...PERSISTENT, mandatory: true });
  }
  assert.deepEqual(await binsOf("news"), []);
  await t.refused(EXIT.usage, /name the target queue with --to/, "trash restore jobs --all");
  await ch.assertQueue("early");
  for (const source of ["amq.default", "jobs", "amq.direct"]) {
    assert.deepEqual(await causesOf(source), ["2 unroutable"]);
    await t.json(`trash restore ${source} --all --to early --filter routing-key=early`);
    assert.equal(`${(await get(ch, "early")).content}`, `${source.replace("amq.default", "")}:early`);
  }
  assert.equal(await ch.get("early"), false);
});

test("a follower replicates the unroutable publishes that it has forwarded", { timeout: 45000 }, async () => {
  const leader = await t.cluster.waitLeader();
  t.node = leader % 3;
  const third = String(((leader + 1) % 3) + 1);
  await t.cluster.command("kill", third);
  const ch = await open();
  // A node that cannot find a body drops the entry, and gets it again only with the next heartbeat.
  for (let i = 0; i < 60; i++) await publish(ch, "", "large", "x".repeat(1000), PERSISTENT);
  await t.cluster.command("start", third);
  assert.equal((await t.json("trash delete amq.default --filter routing-key=large --yes")).deleted, 60);
});

test("no client and no other command finds a bin", async () => {
  await fill("hidden", bodies("one"));
  const [bin] = (await t.json("msg purge hidden --yes")).bins;
  for (const line of [`queue show ${bin}`, `msg purge ${bin} --yes`, `queue delete ${bin} --yes`])
    await t.refused(EXIT.notFound, /there is no queue/, line);
  assert.notEqual((await t.ctl(`queue create ${bin}`)).code, 0);
  for (const line of ["queue list --temporary", "definitions export"])
    assert.doesNotMatch((await t.ctl(line)).out, /trash/);
  await assert.rejects((await open()).checkQueue(bin), { code: 404 });
  assert.equal((await t.json(`msg search ${bin}`)).messages.length, 1);
});

test("only a rule for the whole virtual host gives access to bins", async () => {
  await fill("private", bodies("one"));
  const [bin] = (await t.json("queue delete private --yes")).bins;
  await t.json("queue create private");
  const narrow = await t.withKey("narrow", "private:admin,manage,inspect,publish _*:admin,manage,inspect");
  assert.deepEqual((await narrow.ask({ cmd: "trash list" })).result.bins, []);
  for (const line of ["trash restore private --all", `trash delete --bin ${bin} --yes`, `msg list ${bin}`])
    assert.match((await narrow.ctl(line)).err, /permission/, line);
  assert.equal((await narrow.ctl("msg purge private --filter match=one --yes")).code, 0);
  const wide = await t.withKey("wide", "*:manage,publish");
  assert.equal((await wide.ask({ cmd: "trash restore", bin })).result.total, 1);
});

test("a restore takes the oldest bin first, and leaves a job whose id is pending again", async () => {
  const [old] = await fill("twice", [{ body: "old" }, { body: "job", jobid: "report" }]);
  await t.json("msg purge twice --yes");
  const [newer] = await t.publish("twice", bodies("newer"));
  await t.json("queue delete twice --yes");
  const [pending] = await fill("twice", [{ body: "again", jobid: "report" }]);
  const { moved, remaining } = await t.json("trash restore twice --all --yes");
  assert.deepEqual([moved, remaining, await causesOf("twice")], [2, 1, ["1 purged", "0 deleted"]]);
  assert.deepEqual(
    (await t.consume("twice", 3)).map(({ id }) => id),
    [pending, old, newer],
  );
});

test("the advice for dropped messages returns no purged ones, and a restore of both asks", async () => {
  await fill("advised max-length=3 on-overflow=drop-head", bodies("wrong", "wrong"));
  await t.json("msg purge advised --yes");
  const [dropped] = await t.publish("advised", numbered(4));
  await t.consume("advised", 3);
  const isDrop = ({ kind, queue }) => kind === "messages-dropped" && queue === "advised";
  const { next } = await until(async () => JSON.parse((await t.ctl("problems --json")).out).problems.find(isDrop));
  const advice = /'holdfastctl (trash restore [^']*)' restores 1 message/.exec(next) ?? assert.fail(next);
  const all = "trash restore advised --all";
  await t.refused(EXIT.usage, /different causes \(1 overflowed, 2 purged\).*--yes/, all);
  const answer = (keys) =>
    onTerminal([...all.split(" "), "--socket", t.cluster.info.nodes[t.node].socket], 200, [
      ["Restore the messages of all causes?", keys],
    ]);
  assert.match((await answer("n\n")).out, /3 messages of advised[^]*1 overflowed, 2 purged[^]*nothing was done/);
  await t.json(advice[1]);
  assert.deepEqual([await idsOf("advised"), await causesOf("advised")], [[dropped], ["2 purged"]]);

  await t.publish("advised", numbered(3));
  await t.consume("advised", 3);
  assert.equal((await answer("y\n")).status, 0);
  assert.deepEqual([(await idsOf("advised")).length, await causesOf("advised")], [3, []]);
});

test("a restore continues after a failover, and does not take what fails again meanwhile", async () => {
  const ids = await fill("slow", numbered(60));
  await t.json("msg purge slow --yes");
  await t.json("queue set slow max-messages=30"); // The restore cannot finish before the second purge.
  const { task } = await t.json("trash restore slow --all --rate 20 --no-wait");
  await until(async () => (await t.show("slow")).messages > 0);
  await t.refused(EXIT.refused, /a restore could bring/, "msg purge slow --filter match=5 --yes");
  const { purged } = await t.json("msg purge slow --yes");
  await t.failOver();
  await t.json("queue set slow max-messages=60");
  assert.equal((await t.json(`task watch ${task}`)).moved, 60);
  assert.deepEqual([await idsOf("slow"), await causesOf("slow")], [ids.slice(purged), [`${purged} purged`]]);
});

test("a subscription's lag is promised only while it is archived, and its list has its dead letters", async () => {
  const [dead] = await t.publish(await t.pair("reader", "max-messages=2"), numbered(6));
  await t.json(`dlq move reader ${dead}`);
  assert.match(
    (await t.json("msg purge reader --dry-run")).trash_note,
    /3 of them return only while a topic's archive has them/,
  );
  await t.json("subscription delete reader --yes");
  assert.deepEqual((await binsOf("reader")).map(({ source }) => source).sort(), ["reader", "reader.dlq"]);
});

test("erasure finds a customer's messages in the queue and in the bins of every queue", async () => {
  const messages = numbered(40).map((m, i) => ({ body: i % 10 === 0 ? "customer-4711" : m.body }));
  for (const name of ["live", "gone"]) {
    await fill(name, messages);
    await isPaged(name);
  }
  await t.json("msg purge live --yes");
  await t.publish("live", messages);
  await t.json("queue delete gone --yes");
  const { purged, in_trash } = await t.json("msg purge live --all --filter match=customer-4711 --yes");
  assert.deepEqual([purged, in_trash], [4, 4]);
  assert.equal((await t.json("trash delete --filter match=customer-4711 --yes")).deleted, 4);
  assert.deepEqual([await causesOf("live"), await causesOf("gone")], [["36 purged"], ["36 deleted"]]);
  assert.equal((await t.json("trash delete gone --all --yes")).deleted, 36);
  assert.deepEqual([await causesOf("live"), await causesOf("gone")], [["36 purged"], []]);
});

test("trash delete asks again if messages arrive", { skip: !hasProgram("script", "--version") }, async () => {
  await fill("asked", bodies("one"));
  const ch = await open(); // The purges of clients share a bin.
  await ch.purgeQueue("asked");
  const meanwhile = async () => {
    await t.publish("asked", bodies("two"));
    await ch.purgeQueue("asked");
    return "y\n";
  };
  await onTerminal(["trash", "delete", "asked", "--all", "--socket", t.cluster.info.nodes[t.node].socket], 200, [
    ["Delete 1 message from the trash for good?", meanwhile],
    ["Delete 2 messages from the trash for good, and all that still arrive?", "n\n"],
  ]);
  assert.deepEqual(await causesOf("asked"), ["2 purged"]);
});

test("the list has pages, and a virtual host has its own bins", async () => {
  await t.json("vhost set shop");
  const ch = await open({ vhost: "shop" });
  await ch.assertQueue("mail to:all");
  await publish(ch, "", "mail to:all", "one", PERSISTENT);
  await ch.deleteQueue("mail to:all");
  assert.equal((await t.json("trash list --vhost shop", "mail to:all")).bins.length, 1);
  await ch.assertQueue("mail to:all");
  assert.equal((await t.json("trash restore --all --vhost shop", "mail to:all")).moved, 1);
  const { bins } = await t.json("trash list");
  const { next } = await t.json("trash list --count 2");
  assert.deepEqual((await t.json(`trash list --after ${next}`)).bins, bins.slice(2));
});
