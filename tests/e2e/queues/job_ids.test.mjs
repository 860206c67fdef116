// Tests job ids and absolute delivery times over WebSocket, HTTPS and holdfastctl. Requests go to a follower.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { publish } from "../lib/batch.mjs";
import { Client, Cluster, until } from "../lib/harness.mjs";
import { Topics } from "../lib/subscriptions.mjs";

const LATER = Date.now() + 86400123;
const BATCHES = { extended: true, batch: true, producerid: "" };
const t = new Topics();
const jobs = (count) =>
  Array.from({ length: count }, (_, i) => ({ body: `${i}`, jobid: `j${i}`, deliverat: LATER + i }));
let api;

before(
  async () => {
    t.cluster = await Cluster.up({ set: { "resident-bytes": 2048 } });
    t.node = (await t.cluster.waitLeader()) % 3;
    api = new Api(t.cluster, t.node + 1);
  },
  { timeout: 120000 },
);
after(() => t.cluster?.down());

test("holdfastctl keeps, replaces, reschedules and cancels a job until it is in flight", async () => {
  await t.json("queue create tool default-durability=0 content-dedup=yes");
  const first = await t.json(`pub tool one --job-id a --at ${new Date(LATER).toISOString()}`);
  assert.equal(first.job, "created");
  assert.deepEqual(await t.json("pub tool two --job-id a"), { ...first, job: "kept" });
  const shown = { queue: "tool", job: "a", id: first.id, state: "delayed", ready_ms: LATER };
  assert.deepEqual(await t.json("job show tool a"), shown);
  assert.equal((await t.ask(`msg inspect ${first.id}`)).job, "a");
  const remote = await t.remote("tool", "pub tool three --job-id a --replace --at 2099-01-01 --json", "publisher");
  assert.equal(JSON.parse(remote.out).job, "replaced");
  assert.equal((await t.json("job show tool a")).ready_ms, Date.parse("2099-01-01"));
  assert.equal((await t.json("pub tool one --job-id b")).job, "created");
  await t.json("job cancel tool b");
  await t.refused(4, /no pending job 'b'/, "job cancel tool b");
  await t.refused(2, /either --at or --delay/, "job reschedule tool a");
  await t.refused(2, /invalid time 'noon'/, "pub tool x --at noon");
  await t.refused(2, /a date that exists/, "pub tool x --at 2027-02-30T10:00Z");
  await t.refused(2, /'2h'.*use --delay/, "job reschedule tool a --at 2h");
  await t.refused(2, /--replace needs --job-id/, "pub tool x --replace");
  await t.refused(2, /'job show'/, "msg promote tool a");
  await t.json("job reschedule tool a --delay 30d");
  assert.match((await t.ctl("msg list tool")).out, / 30d/);

  const consumer = await t.client("tool", "subscriber", { capacity: 5 });
  await t.json("job reschedule tool a --delay 0");
  const { id, body } = await consumer.message();
  assert.equal(body, "three");
  assert.equal((await t.json("job show tool a")).state, "in_flight");
  assert.deepEqual(await t.json("pub tool four --job-id a"), { ...first, id, job: "in_flight" });
  await t.refused(7, /already in flight/, "job cancel tool a");
  await consumer.ask({ id, ack: 1 });
  assert.equal((await t.json("pub tool five --job-id a")).job, "created");
  await consumer.drop();
});

test("invalid job ids and times are rejected in JSON, in batches and in transactions", async () => {
  await t.json("queue create bad");
  await t.json("topic create news");
  const client = await t.client("bad", "publisher", BATCHES);
  for (const [fields, code] of [
    [{ deliverat: 0 }, 223],
    [{ deliverat: LATER, delay: 1 }, 223],
    [{ deliverat: 1800000000 }, 224],
    [{ deliverat: LATER * 1000 }, 224],
    [{ deliverat: LATER, ttl: 60 }, 222],
    [{ jobid: "" }, 225],
    [{ jobid: "a\n" }, 225],
    [{ jobid: "x".repeat(129) }, 225],
    [{ jobid: "a", durability: 0 }, 225],
    [{ replace: true }, 225],
  ]) {
    const message = { body: "x", ...fields };
    for (const reply of [await client.ask(message), ...(await publish(client, [message]))]) {
      assert.equal(reply.code, code, JSON.stringify(fields));
      if (code === 224) assert.ok(reply.reason.includes(fields.deliverat), reply.reason);
    }
  }
  const { id } = await client.ask({ body: "x" });
  const consumer = await t.client("bad", "subscriber", { capacity: 1, extended: true });
  assert.equal((await consumer.ask({ acks: [id], publish: [{ to: "bad", body: "x", jobid: "a" }] })).code, 225);
  assert.match((await t.ctl("pub --topic news x --job-id a")).err, /for a topic/);
  await Promise.all([client.drop(), consumer.drop()]);
});

test("the publish permission suffices, and a repeated request has no second effect", async () => {
  await t.json("queue create own");
  const key = await api.ok("key/create", { name: "app", allow: "own:publish tool:consume,inspect" });
  const control = await Client.open(t.url("$control"), t.cluster.ca);
  await control.ask({ username: key.id, password: key.secret });
  const target = { queue: "own", job: "--x" };
  const cancel = { cmd: "job cancel", ...target, "request-id": "r1" };
  for (let i = 0; i < 2; i++) {
    await t.publish("own", [{ body: "x", jobid: target.job }]);
    assert.equal((await control.ask(cancel)).result.result, "cancelled");
  }
  assert.equal((await control.ask({ cmd: "job show", ...target })).result.state, "waiting");
  assert.equal((await control.ask({ cmd: "job cancel", ...target })).code, 661);
  assert.equal((await control.ask({ ...cancel, queue: "tool" })).code, 660);
  const app = new Api(t.cluster, t.node + 1, key);
  assert.equal((await app.ok("job/reschedule", { ...target, at: new Date(LATER).toISOString() })).ready_ms, LATER);
  await app.ok("job/cancel", target);
  assert.equal((await app.ok("job/show", target)).outcome, "cancelled");
  const request = { cmd: "addmsg", extended: true, body: "x", jobid: "https", replace: true, deliverat: LATER };
  assert.equal((await app.ok("admin/request", { queue: "own", request })).job, "created");
  const [id] = await t.publish("own", jobs(1));
  await t.json("job cancel own j0");
  const { events } = await api.ok("admin/events", { request: { cmd: "audit", count: 1000 } });
  const audited = events.filter((e) => e.action === "msg.delete" && e.name === "own").map((e) => e.details.id);
  assert.deepEqual(audited, [id], "only the operator's cancellation is audited");
  await control.drop();
});

test("a key that is over its quota cannot add or replace a job, but can keep and cancel one", async () => {
  await t.json("queue create limited");
  const key = await api.ok("key/create", { name: "small", allow: "limited:publish" });
  const client = await t.client("limited", "publisher", { extended: true, username: key.id, password: key.secret });
  const { id } = await client.ask({ body: "x", jobid: "a" });
  await t.json("key set small max-stored-bytes=1");
  for (const jobid of ["a", "b"]) assert.equal((await client.ask({ body: "y", jobid, replace: true })).code, 674);
  assert.equal((await client.ask({ body: "y", jobid: "a" })).job, "kept");
  const app = new Api(t.cluster, t.node + 1, key);
  const later = { queue: "limited", job: "a", delay: 60, "request-id": "s" };
  await assert.rejects(app.ok("job/reschedule", later), /max-stored-bytes/);
  assert.equal((await app.ok("job/cancel", { queue: "limited", job: "a", "request-id": "r" })).id, id);
  assert.equal((await t.json("key show small")).quotas["max-stored-bytes"].usage, 256);
  await client.drop();
});

test("a dead letter frees its id, and a redrive, move or restore never yields two jobs with one id", async () => {
  await t.json("queue create graves");
  for (const [name, ...settings] of [["inner"], ["outer", "dead-letter-queue=graves"]]) {
    await t.json(`queue create ${name}`, ...settings);
    const dead = await t.publish(name, jobs(2));
    for (const id of dead) await t.json(`dlq move ${name} ${id}`);
    assert.equal((await api.ok("job/show", { queue: name, job: "j0" })).outcome, "dead");
    assert.equal(await api.status("job/show", { queue: "graves", job: "j0" }), 404);
    const [owner] = await t.publish(name, jobs(1));
    const redriven = await t.json(`dlq redrive ${name} --all`);
    assert.deepEqual([redriven.moved, redriven.remaining_dead], [1, 1]);
    assert.match((await t.ctl(`dlq redrive ${name} ${dead[0]}`)).err, /a pending job has its job id/);
    const backup = join(t.cluster.dir, `${name}.backup`);
    await t.json(`backup ${backup}`);
    await t.json(`queue restore ${name} ${backup} --as ${name}2`);
    for (const queue of [name, `${name}2`]) {
      assert.equal((await api.ok("job/show", { queue, job: "j0" })).id, owner);
      assert.equal((await api.ok("job/show", { queue, job: "j1" })).id, dead[1]);
    }
    await t.json(`queue create ${name}3`);
    await t.json(`msg move ${name} --to ${name}3`);
    assert.equal((await api.ok("job/show", { queue: `${name}3`, job: "j0" })).id, owner);
    assert.equal((await api.ok("job/show", { queue: name, job: "j0" })).outcome, "moved");

    await t.publish(name, jobs(1));
    const moved = await t.json(`msg move ${name}2 --to ${name}`);
    assert.deepEqual([moved.moved, moved.remaining_waiting], [1, 1]);
    await t.json(`job cancel ${name} j0`);
    assert.equal((await api.ok("job/show", { queue: `${name}2`, job: "j0" })).id, owner);
  }
});

test("paged-out jobs survive a leader change and a restore, and a retried replace has one effect", async () => {
  await t.json("queue create deep");
  const ids = await t.publish("deep", jobs(60));
  await until(async () => (await t.show("deep")).paged_messages > 40);
  const first = await t.client("deep", "publisher", BATCHES);
  const batch = [
    { body: "kept", jobid: "j30", producerseq: 1 },
    { body: "replaced", jobid: "j31", replace: true, producerseq: 2 },
    { body: "created", jobid: "new", replace: true, producerseq: 3 },
  ];
  const confirms = await publish(first, batch);
  for (const [i, { job }] of confirms.entries()) assert.equal(job, batch[i].body);
  await t.json("job cancel deep j32");
  await t.json("cluster step-down");
  const second = await t.client("deep", "publisher", { ...BATCHES, producerid: first.loginReply.producerid });
  assert.deepEqual(await publish(second, batch), confirms);
  await Promise.all([first.drop(), second.drop()]);

  const backup = join(t.cluster.dir, "deep.backup");
  await t.json(`backup ${backup}`);
  await t.json(`queue restore deep ${backup} --as copy`);
  assert.equal((await t.json("job show copy j40")).id, ids[40]);
  assert.equal((await t.json("job show copy j32")).outcome, "cancelled");
  const [replaced] = (await t.json("msg outcomes deep --outcome replaced")).outcomes;
  assert.deepEqual([replaced.id, replaced.job_id], [ids[31], "j31"]);
  await t.json("job reschedule deep j40 --at now");
  assert.deepEqual(
    (await t.consume("deep", 3)).map((m) => m.body),
    ["replaced", "created", "40"],
  );
});

test("addmsg with extended names an unknown field and stores nothing, and without it ignores the field", async () => {
  await t.json("queue create spelled");
  const admin = await t.client("spelled", "admin");
  const request = { cmd: "addmsg", extended: true, body: "x", context: 1 };
  for (const field of ["key", "dedupId", "delaySecs", "deliverAt", "é".repeat(15)]) {
    const named = new RegExp(`The field '${field}' is unknown`);
    assert.match((await admin.ask({ ...request, [field]: 60 })).reason, named);
    const { status, json } = await api.ask("admin/request", { queue: "spelled", request: { ...request, [field]: 60 } });
    assert.match(JSON.stringify(json), named);
    assert.equal(status, 400);
  }
  assert.equal((await admin.ask({ ...request, ["é".repeat(99)]: 1 })).code, 400);
  for (const extended of ["true", 1, null])
    assert.match((await admin.ask({ ...request, extended })).reason, /^Invalid extended, must be boolean/);
  assert.equal((await t.show("spelled")).messages, 0);
  for (const more of [
    { publisherkey: "k", dedupid: "d", delay: 60 },
    { extended: false, delaySecs: 60 },
    { extended: undefined, key: "k" },
  ])
    assert.equal((await admin.ask({ ...request, ...more })).status, "Success.");
  const { messages, delayed } = await t.show("spelled");
  assert.deepEqual([messages, delayed], [3, 1]);
  await admin.drop();
});
