// Tests the admin commands on messages that are paged out. The commands go to a follower, which forwards them.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { numbered, Topics } from "../lib/subscriptions.mjs";

const COUNT = 90;
const t = new Topics();

/** Waits until most of the queue's messages are on disk. */
const pagedOut = (name) => until(async () => (await t.show(name)).paged_messages > COUNT / 2);
const listed = async (line) => (await t.json(line)).messages.map((m) => m.id);

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
    await t.cluster.waitLeader();
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test("the msg commands find, list, search and purge paged-out messages", async () => {
  await t.json("queue create deep");
  const ids = await t.publish("deep", numbered(COUNT));
  await pagedOut("deep");
  assert.deepEqual(await listed("msg list --queue deep --count 100"), ids);
  assert.deepEqual(await listed(`msg list --queue deep --before ${ids[50]} --count 3`), ids.slice(47, 50));
  assert.deepEqual(
    (await t.ask(`msg search --queue deep --match ${ids[77]}`)).messages.map((m) => m.id),
    [ids[77]],
  );
  assert.equal((await t.json(`msg history ${ids[40]} --queue deep`)).state, "waiting");
  const found = await t.ask(`msg inspect ${ids[41]}`);
  assert.deepEqual([found.queue, found.body], ["deep", "41"]);

  await t.json(`msg delete ${ids[42]} --queue deep --yes`);
  assert.equal((await t.json(`msg history ${ids[42]} --queue deep`)).outcome, "deleted");
  assert.equal((await t.json("msg history deep k0")).outcomes[0].id, ids[42]);
  await t.json(`dlq move ${ids[43]} --queue deep`);
  const purged = async (...more) => (await t.json("msg purge --queue deep --yes", ...more)).purged;
  assert.deepEqual(
    [await purged("--dry-run"), await purged("--filter", "key=k2"), await purged()],
    [COUNT - 2, COUNT / 3, (2 * COUNT) / 3 - 2],
  );
  assert.equal((await t.json("msg history deep k2")).outcomes.length, COUNT / 3);
  assert.deepEqual(await listed("dlq list --queue deep"), [ids[43]]);
});

test("lists, searches and filters know the attributes of paged-out messages", async () => {
  for (const name of ["tasks", "aside"]) await t.json(`queue create ${name}`);
  const publish = (task, count) => t.ctl(`pub tasks x --count ${count} --attribute task=${task}`);
  await publish("shop.pay_all", COUNT - 20);
  await publish("shop.pay", 20);
  await pagedOut("tasks");
  const { messages } = await t.json("msg list --queue tasks");
  assert.deepEqual([messages[0].name, messages.at(-1).name], ["shop.pay_all", "shop.pay"]);
  const found = await t.ask("msg search --queue tasks --count 100 --match pay_all");
  assert.deepEqual([found.messages.length, found.messages[0].name], [COUNT - 20, "shop.pay_all"]);

  const exact = "--filter attribute=task=shop.pay";
  assert.equal((await t.json(`msg move --queue tasks --to aside --count 7 ${exact}`)).moved, 7);
  assert.deepEqual(
    await listed("msg list --queue aside"),
    messages.slice(-20, -13).map((m) => m.id),
  );
  for (const { id } of [messages[0], messages.at(-1)]) await t.json(`dlq move ${id} --queue tasks`);
  assert.match((await t.ctl("dlq list --queue tasks")).out, /\n {2}shop\.pay_all\n/);
  assert.deepEqual(await listed(`dlq list --queue tasks ${exact}`), [messages.at(-1).id]);
  assert.equal((await t.json("dlq redrive --queue tasks --all --filter match=pay_all")).redriven, 1);
  assert.equal((await t.json(`msg purge --queue tasks --yes ${exact}`)).purged, 12);
  await t.refused(2, /use NAME=VALUE/, "msg purge --queue tasks --yes --filter attribute=task");
  await t.refused(7, /key-mode=auto/, "queue set tasks key-mode=fair");
});

test("a list or dry run that filters by contents is audited as a read", async () => {
  const lines = ["dlq list", "dlq purge --dry-run", "dlq redrive --all --dry-run", "msg purge --dry-run"];
  for (const [i, line] of lines.entries()) {
    const queue = `secret${i}`;
    const isAudited = async () => (await t.ctl(`audit ${queue}`)).out.includes("msg.read");
    await t.json(`queue create ${queue}`);
    await t.json(`${line} --queue ${queue} --filter key=k`);
    assert.ok(!(await isAudited()), line);
    await t.json(`${line} --queue ${queue} --filter match=password`);
    assert.ok(await isAudited(), line);
  }
});

test("msg get shows the headers inside a Celery body", async () => {
  await t.json("queue create celery");
  const body = btoa(JSON.stringify({ body: "", headers: { task: "shop.pay" }, properties: { task: "hidden" } }));
  await t.ctl("pub celery", body);
  const [id] = await listed("msg list --queue celery");
  assert.match((await t.ctl(`msg get ${id} --queue celery`)).out, /^properties +\{"task":"shop.pay"\}$/m);
});

test("archive find shows the name of a task", async () => {
  await t.json("topic create jobs");
  await t.ctl("pub jobs x --attribute task=shop.pay");
  await until(async () => (await t.json("archive find jobs")).messages[0]?.name === "shop.pay");
});

test("a list with names continues after a page that has read enough", async () => {
  await t.json("queue create large");
  await t.ctl(`pub large ${"x".repeat(60000)} --count 25 --attribute type=big`);
  const { messages } = await t.json("msg list --queue large");
  assert.deepEqual([messages.length, messages.at(-1).name], [25, "big"]);
  assert.equal((await t.json("msg purge --queue large --yes --filter match=big")).purged, 25);
});

test("the dlq commands find and redrive a subscription's paged-out dead letters", async () => {
  const ids = await t.publish(await t.pair("cms"), numbered(COUNT));
  await t.consume("cms", COUNT, { ack: 0, reason: "page 7 is missing" });
  await pagedOut("cms.dlq");
  // The first command must wait for the disk, and then runs again with the same filter.
  const first = await t.ask("msg search --queue cms --state dead --count 100 --filter", "text=page # is missing");
  assert.equal(first.messages.length, COUNT);
  const groups = await t.json("dlq groups --queue cms");
  assert.deepEqual(
    [groups.scanned, groups.total, groups.top.map((g) => [g.text, g.count])],
    [COUNT, COUNT, [["page # is missing", COUNT]]],
  );
  assert.deepEqual(
    (await t.json("dlq list --queue cms --count 100 --filter", groups.top[0].filter)).messages.map((m) => m.id),
    ids,
  );
  assert.deepEqual(await listed("dlq list --queue cms --count 100"), ids);
  const found = await t.ask(`msg inspect ${ids[41]}`);
  assert.deepEqual([found.queue, found.state], ["cms", "dead"]);
  await t.json(`dlq redrive ${ids[40]} --queue cms`);
  const result = await t.ask("dlq redrive --queue cms --count 5 --filter key=k0");
  assert.deepEqual([result.state, result.moved], ["finished", 5]);
  assert.equal((await t.json("dlq redrive --queue cms --all --dry-run")).redriven, COUNT - 6);
  await t.json("dlq redrive --queue cms --all");
  assert.deepEqual(await listed("msg list --queue cms --count 100"), ids);
});

test("the dlq commands of a subscription skip other messages in its dead-letter queue", async () => {
  const topic = await t.pair("mixed");
  await t.ctl(`pub mixed.dlq other --count ${COUNT}`);
  const foreign = await listed("msg list --queue mixed.dlq --count 100");
  const own = await t.publish(topic, numbered(COUNT));
  await t.consume("mixed", COUNT, { ack: 0 });
  await pagedOut("mixed.dlq");
  assert.deepEqual(await listed("dlq list --queue mixed --count 100"), own);
  for (const id of [foreign[0], foreign[40]]) {
    await t.refused(4, /./, `dlq delete ${id} --queue mixed --yes`);
    assert.equal((await t.ask(`msg inspect ${id}`)).queue, "mixed.dlq");
  }
  assert.equal((await t.json("dlq purge --queue mixed --dry-run")).purged, COUNT);
  assert.equal((await t.json("dlq purge --queue mixed --yes")).purged, COUNT);
  assert.deepEqual(await listed("msg list --queue mixed.dlq --count 100"), foreign);
});

test("the dlq commands of a subscription report the messages that they skip", async () => {
  const topic = await t.pair("noted");
  await t.publish(topic, numbered(2));
  await t.consume("noted", 2, { ack: 0 });
  assert.equal((await t.json("dlq list --queue noted")).note, undefined);
  await t.ctl(`pub noted.dlq other --count ${COUNT}`);
  await pagedOut("noted.dlq");
  assert.match((await t.ctl("dlq redrive --all --queue noted")).out, /2 of 2 /);
  for (const line of ["dlq list", "dlq groups", "msg search --state dead"])
    assert.match((await t.json(`${line} --queue noted`)).note, /'noted\.dlq' may hold messages that did not come from/);
});

const FAILED = { ack: 0, reason: "page 7 is missing" };

/** Creates a topic and ordinary queues with these settings that are bound to it. */
async function bound(topic, names, ...settings) {
  await t.json(`topic create ${topic}`);
  for (const name of names) {
    await t.json(`queue create ${name}`, ...settings);
    await t.json(`subscription bind ${name} --topic ${topic}`);
  }
}

/** Each function gives the queue `name` COUNT paged-out dead letters in one storage form. */
const FORMS = {
  async own(name) {
    await t.json(`queue create ${name}`);
    await t.publish(name, numbered(COUNT));
    await t.consume(name, COUNT, FAILED);
    await pagedOut(name);
  },
  async subscription(name) {
    await t.publish(await t.pair(name), numbered(COUNT));
    await t.consume(name, COUNT, FAILED);
    await pagedOut(`${name}.dlq`);
  },
  // The other queue's copies have the same ids. The dead letters that do not fit stay in their own queue.
  async shared(name) {
    await t.json(`queue create pool max-messages=${2 * COUNT - 30}`);
    await bound("both", ["other", name], "dead-letter-queue=pool");
    await t.publish("both", numbered(COUNT));
    for (const queue of ["other", name]) {
      await t.consume(queue, COUNT, FAILED);
      await pagedOut("pool");
    }
  },
};

for (const [name, fill] of Object.entries(FORMS)) {
  test(`the same dlq commands work for the storage form "${name}"`, async () => {
    await fill(name);
    const dlq = (line, ...more) => t.json(`dlq ${line} --queue ${name}`, ...more);
    const ids = await listed(`dlq list --queue ${name}`);
    assert.equal(ids.length, COUNT);
    assert.deepEqual(await listed(`dlq list --queue ${name} --before ${ids[50]} --count 3`), ids.slice(47, 50));
    const { total, top } = await dlq("groups");
    assert.deepEqual([total, top[0].count], [COUNT, COUNT]);
    assert.match((await t.ctl(`dlq get ${ids[30]} --queue ${name}`)).out, /page 7 is missing/);
    assert.equal((await t.json(`msg history ${ids[30]} --queue ${name}`)).state, "dead");
    await dlq(`delete ${ids[30]} --yes`);
    await t.refused(4, /no such message/, `dlq delete ${ids[30]} --queue ${name} --yes`);
    assert.equal((await dlq(`redrive ${ids[33]}`)).redriven, 1);
    assert.equal((await dlq("purge --yes --filter key=k1")).purged, COUNT / 3);
    assert.equal((await dlq("redrive --count 5")).redriven, 5);
    const left = (2 * COUNT) / 3 - 7;
    assert.deepEqual(
      [(await dlq("redrive --all --dry-run")).redriven, (await dlq("purge --dry-run")).purged],
      [left, left],
    );
    assert.equal((await dlq("redrive --all --filter text=other")).redriven, 0);
    const task = await dlq("redrive --all --rate 300", "--filter", top[0].filter);
    assert.deepEqual([task.moved, task.total, task.merged, task.remaining], [left, left, 0, 0]);
    assert.equal((await dlq("purge --yes")).purged, 0);
    assert.equal((await listed(`msg list --queue ${name}`)).length, left + 6);
  });
}

test("the dlq commands need permission on a shared dead-letter queue, and the base protocol ignores it", async () => {
  const ids = await listed("dlq list --queue other");
  assert.equal(ids.length, COUNT);
  for (const verb of ["list", "groups", "redrive --all", "purge --yes"])
    await t.refused(7, /Specify the source queue/, `dlq ${verb} --queue pool`);
  const [narrow, wide] = [await t.withKey("narrow", "other:manage"), await t.withKey("wide", "*:manage")];
  const redrive = { cmd: "dlq redrive", queue: "other", all: true, rate: 1 };
  const page = { cmd: "getdlqmsgs", after: "", count: 1 };
  const requests = [
    { ...page, details: true },
    { cmd: "getdlqmsg", id: ids[0], details: true },
    { cmd: "deldlqmsg", id: ids[0], details: true },
    { cmd: "purge", state: "dlq", count: 1 },
  ];
  const [live] = await t.publish("other", numbered(1));
  const history = async (c, id) => (await c.ask({ cmd: "history", id, details: true })).state;
  for (const c of [await t.client("other", "admin"), await t.client("other", "admin", narrow.login)]) {
    for (const request of requests) assert.equal((await c.ask(request)).code, 660, request.cmd);
    assert.equal((await c.ask(page)).csv, "");
    assert.deepEqual([await history(c, live), await history(c, ids[0])], ["waiting", undefined]);
  }
  assert.equal((await narrow.ask(redrive)).code, 660);
  const c = await t.client("other", "admin", wide.login);
  assert.equal(await history(c, ids[0]), "dead");
  for (const request of requests) assert.equal((await c.ask(request)).code, undefined, request.cmd);
  assert.equal((await wide.ask(redrive)).code, undefined);
  await t.json("key set wide --allow other:manage");
  assert.equal((await t.json("task list --queue other")).tasks[0].state, "cancelled");
});

test("a redrive fails if all of its dead letters are in flight", async () => {
  await t.json("queue create busy-dead");
  await t.json("queue create busy dead-letter-queue=busy-dead");
  await t.publish("busy", numbered(1));
  await t.consume("busy", 1, FAILED);
  await (await t.client("busy-dead", "subscriber", { capacity: 1 })).message();
  await t.refused(1, /remaining: 1 in flight/, "dlq redrive --queue busy --all");
});

test("msg move keeps the due times of paged-out messages, and reports what remains", async () => {
  for (const name of ["early", "late"]) await t.json(`queue create ${name}`);
  await t.publish("early", numbered(1));
  await t.consume("early", 1, FAILED);
  await t.publish("early", numbered(1));
  await t.consume("early", 1, { ack: 0, retry: 600 });
  await t.publish(
    "early",
    numbered(COUNT).map((m) => ({ ...m, delay: 800 })),
  );
  await pagedOut("early");
  const due = async (name, state) =>
    (await t.ask(`msg search --queue ${name} --state ${state} --count 100`)).messages.map((m) => [m.id, m.ready_ms]);
  const expected = [...(await due("early", "retrying")), ...(await due("early", "delayed"))];
  assert.match((await t.ctl("msg move --queue early --to late")).out, /91 of 91 .*remaining: 1 dead/);
  assert.deepEqual(await due("late", "delayed"), expected);
});

for (const mode of ["none", "ordered"]) {
  test(`msg promote ends the delays of paged-out messages with key-mode=${mode}`, async () => {
    const name = `promote-${mode}`;
    await t.json(`queue create ${name} key-mode=${mode}`);
    // The delays are in the reverse order of the messages.
    const ids = await t.publish(
      name,
      numbered(COUNT).map((m, i) => ({ ...m, delay: 800 - i })),
    );
    await pagedOut(name);
    const promoted = async (words) => (await t.json(`msg promote ${name} ${words}`)).promoted;
    const consumed = async (count) => (await t.consume(name, count)).map((m) => m.id);
    assert.deepEqual([await promoted(ids[0]), await promoted(ids[0])], [1, 0]);
    assert.deepEqual(await consumed(1), [ids[0]]);
    await t.refused(4, /no pending message/, `msg promote ${name} ${ids[0]}`);
    assert.equal(await promoted("--all --filter key=k2"), COUNT / 3);
    assert.deepEqual(
      await consumed(COUNT / 3),
      ids.filter((_, i) => i % 3 === 2),
    );
    const rest = ids.filter((_, i) => i > 0 && i % 3 !== 2);
    assert.equal(await promoted("--all"), rest.length);
    assert.deepEqual((await consumed(rest.length)).sort(), rest);
  });
}

test("msg promote of one id works during a promotion of all, and keeps the order of its key", async () => {
  await t.json("queue create urgent key-mode=ordered");
  const ids = await t.publish(
    "urgent",
    numbered(COUNT).map((m) => ({ ...m, delay: 800 })),
  );
  await pagedOut("urgent");
  const { task } = await t.json("msg promote urgent --all --filter key=k0 --rate 1 --no-wait");
  assert.equal((await t.json(`msg promote urgent ${ids[61]}`)).promoted, 1);
  const { out } = await t.ctl("audit urgent");
  assert.match(out, new RegExp(`msg\\.promote.*${ids[61]}`));
  assert.doesNotMatch(out, /task\.end/);
  await t.json(`task cancel ${task}`);
  await t.json("msg promote urgent --all");
  const ofKey = ids.filter((_, i) => i % 3 === 1);
  assert.deepEqual(
    (await t.consume("urgent", COUNT)).map((m) => m.id).filter((id) => ofKey.includes(id)),
    ofKey,
  );
});

test("msg promote selects the messages of a subscription by state and reason", async () => {
  const topic = await t.pair("hooks");
  for (const nack of [{ retry: 600, reason: "down" }, { retry: 600 }, { snooze: 600 }]) {
    await t.publish(topic, [{ body: "job" }]);
    await t.consume("hooks", 1, { ack: 0, ...nack });
  }
  for (const filter of ["text=down", "state=retrying", "state=delayed"])
    assert.equal((await t.json(`msg promote hooks --all --filter ${filter}`)).promoted, 1, filter);
  await t.refused(2, /state=delayed\|retrying/, "msg promote hooks --all --filter state=dead");
  await t.refused(2, /either ID or --all/, "msg promote --queue hooks");
});

test("moved copies of a topic message arrive or are counted as merged", async () => {
  await bound("twins", ["left", "right"]);
  await t.json("queue create joined");
  await t.publish("twins", numbered(COUNT));
  await t.json("msg move --queue left --to joined");
  await pagedOut("joined");
  const first = await t.json("msg move --queue right --to joined");
  assert.equal(first.moved, COUNT);
  // This move pages both copies in.
  const second = await t.json("msg move --queue joined --to left");
  assert.deepEqual([second.moved, second.remaining], [2 * COUNT - first.merged, 0]);
  await t.consume("left", second.moved - second.merged);
  assert.deepEqual(await listed("msg list --queue left"), []);
  await until(() => new Set([1, 2, 3].map((id) => t.cluster.ctl(id, "cluster", "digest").digest ?? id)).size === 1);
});
