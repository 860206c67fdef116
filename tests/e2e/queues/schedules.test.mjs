// Tests the schedule commands. The broker's unit tests and the simulator cover outages and exact times.
import assert from "node:assert/strict";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { allRows, runOne } from "../lib/control.mjs";
import { succeeds } from "../lib/fixture.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster;
const clients = [];
before(async () => (cluster = await Cluster.up()));
after(async () => {
  await Promise.all(clients.map((client) => client.drop()));
  cluster.down();
});

const ctl = (words, ...more) => cluster.ctl(1, ...words.split(" "), ...more);
const text = (words) => printed("--socket", cluster.info.nodes[0].socket, ...words.split(" "));
const show = (name) => ctl(`schedule show ${name}`);
const problemOf = (queue) => ctl("problems").problems.find((p) => p.kind === "schedule-failing" && p.queue === queue);

/** Creates an access key, and returns a function that sends its commands for the schedule "own" of the queue "app". */
async function application(id, allow, ...quotas) {
  const { secret } = ctl(`key create ${id} --allow ${allow}`, ...quotas);
  const client = await until(async () => {
    clients.push(await Client.open(`${cluster.info.nodes[0].url}$control`, cluster.ca));
    return succeeds(await clients.at(-1).ask({ username: id, password: secret })) && clients.at(-1);
  });
  return (verb, fields) => client.ask({ cmd: `schedule ${verb}`, name: "own", queue: "app", ...fields });
}

test("bad input is rejected with the value and the rule", () => {
  for (const [error, ...args] of [
    [/61.*0 to 59/, "--cron", "61 * * * *"],
    [/0 0 30 2 \*/, "--cron", "0 0 30 2 *"],
    [/0#2' never occurs in the time zone America/, "--cron", "* 2 * 3 0#2", "--time-zone", "America/New_York"],
    ...["Europe", "Mars/Base", "../../../etc/passwd", ""].map((zone) => [
      new RegExp(`zone '${zone}'.*tzdata-legacy`),
      "--cron",
      "@daily",
      "--time-zone",
      zone,
    ]),
    ...["0s", "500ms", "soon"].map((every) => [new RegExp(`'${every}'.*from 1s`), "--every", every]),
    [/"MON-FRI" if it is from Quartz/, "--cron", "0 0 9 ? * 2-6"],
    [/'task'.*NAME=VALUE/, "--every", "1s", "--attribute", "task"],
    [/needs a name/, "--every", "1s", "--attribute", "=add"],
    [/'manual' itself/, "--every", "1s", "--attribute", "manual=yes"],
    [/limit is 16384/, "--every", "1s", "--attribute", `a=${"x".repeat(16384)}`],
    [/either --every/],
    [/either --every/, "--every", "1s", "--cron", "@daily"],
    [/either --every/, "--every", "1s", "--time-zone", "UTC"],
  ])
    assert.throws(() => ctl("schedule create bad --queue demo --body x", ...args), error);
  assert.throws(() => ctl('schedule create a"b --queue demo --body x --every 1s'), /invalid schedule name/);
  assert.deepEqual(ctl("schedule list").schedules, []);
});

test("a local time that is skipped or repeated occurs once", () => {
  ctl("queue declare reports");
  ctl("schedule create night --queue reports --body x --time-zone Europe/Berlin --cron", "30 2 * * *");
  const upcoming = (from) => show(`night --count 2 --from ${from}`).upcoming;
  assert.deepEqual(upcoming("2021-03-28"), ["2021-03-28T01:00:00.000Z", "2021-03-29T00:30:00.000Z"]);
  assert.deepEqual(upcoming("2021-10-31"), ["2021-10-31T00:30:00.000Z", "2021-11-01T01:30:00.000Z"]);
  assert.deepEqual(upcoming("9999-12-31"), ["9999-12-31T01:30:00.000Z"]);
  assert.match(text("schedule list"), /night +reports +active/);
  assert.match(text("schedule show night --from 2021-03-27"), /03-27 02:30:00 local.*\n.*03-28 03:00:00 local/);
});

test("set, pause and run keep the times, and an SQS consumer gets the attributes", async () => {
  const { next_ms, cron } = ctl("schedule set night --every 1d");
  assert.equal(cron, undefined);
  ctl("msg purge --queue reports --yes");
  assert.equal(ctl("schedule set night --body", '{"a":"é"}').next_ms, next_ms);
  assert.equal(ctl("schedule pause night").state, "paused");
  const { last_id } = ctl("schedule run night");
  assert.equal(ctl("schedule resume night").next_ms, next_ms);
  const request = sqsRequest(cluster.info.access_key, "ReceiveMessage", {
    QueueUrl: "reports",
    MessageAttributeNames: ["All"],
  });
  const [message] = JSON.parse((await HttpConnection.once(cluster.info.nodes[0].sqs, request)).text).Messages;
  assert.deepEqual([message.MessageId, message.Body], [last_id, '{"a":"é"}']);
  assert.deepEqual(Object.keys(message.MessageAttributes), ["manual", "schedule", "scheduled_time"]);
  assert.match(text("schedule run night"), /^published one message to reports\n/);
  assert.throws(() => ctl("schedule set night --queue demo"), /demo has no schedule 'night'.*cannot change its target/);
});

test("a schedule is deleted and restored with its queue, and is paused in a renamed copy", async () => {
  ctl("schedule set night --attribute task=add");
  ctl("schedule create second --queue reports --every 1d --body x");
  assert.throws(() => ctl("schedule create second --queue reports --every 1d --body x"), /already exists/);
  const [original, file] = [show("night"), join(cluster.dir, "backup")];
  ctl("backup", file);
  ctl("queue delete reports --yes");
  assert.throws(() => show("night"), /no schedule/);
  ctl("queue restore reports", file);
  assert.deepEqual(show("night"), original);
  ctl("queue restore reports --as copy", file);
  assert.throws(() => show("night"), /add --queue/);
  const rows = await allRows("schedules", (next) => ctl("schedule list --count 1", ...(next ? ["--after", next] : [])));
  assert.deepEqual(
    rows.map(({ queue, name, state }) => `${queue} ${name} ${state}`),
    ["copy night paused", "copy second paused", "reports night active", "reports second active"],
  );
});

test("an application declares its own schedules within its quota, until its key is revoked", async () => {
  ctl("queue declare app");
  const first = await application("first", "app:publish", "max-stored-bytes=2000");
  const second = await application("second", "app:publish");
  const reader = await application("reader", "app:consume,manage");
  const daily = { every: 86400, body: "x" };
  const { result } = succeeds(await first("declare", daily));
  assert.deepEqual([result.created, result.owner], [true, "first"]);
  assert.deepEqual((await first("declare", daily)).result, { ...result, created: false });
  assert.equal((await first("declare", { ...daily, body: "y" })).result.changed, true);
  assert.equal((await first("declare", { ...daily, name: "large", body: "x".repeat(1000) })).code, 674);
  assert.equal((await first("declare", { ...daily, queue: "demo" })).code, 660);
  for (const other of [second, reader]) assert.equal((await other("declare", daily)).code, 660);
  for (const verb of ["show", "pause", "resume", "delete"]) assert.equal((await second(verb)).code, 660);
  assert.equal(ctl("schedule set own --body x").owner, "first");
  succeeds(await second("declare", { ...daily, name: "other" }));
  for (const queue of ["app", undefined]) {
    const names = async (ask) =>
      succeeds(await ask("list", { name: undefined, queue })).result.schedules.map((row) => row.name);
    assert.deepEqual(await Promise.all([first, second, reader].map(names)), [["own"], ["other"], ["own", "other"]]);
  }

  ctl("key delete first --yes");
  assert.match((await until(() => problemOf("app"))).cause, /access key/);
  const taken = succeeds(await second("declare", daily)).result;
  assert.deepEqual([taken.owner, taken.state, taken.next_ms], ["second", "active", result.next_ms]);
  const third = await application("third", "app:publish");
  assert.equal(succeeds(await third("declare", daily)).result.owner, "third");
  succeeds(await third("delete"));
});

test("pub and schedules set attributes, and each occurrence has its own id", async () => {
  ctl("queue declare tasks max-message-bytes=1024");
  const shown = (id) => runOne(cluster.info.nodes[0].socket, ["msg", "inspect", id]);
  const { id } = ctl("pub --queue tasks x --attribute a=1 --attribute b=c=d --attribute e=");
  assert.deepEqual((await shown(id)).attributes, { a: "1", b: "c=d", e: "" });
  assert.throws(() => ctl("pub --queue tasks x --attribute a"), /NAME=VALUE/);

  const declare = (more) => ctl(`schedule declare job --queue tasks --every 1d --body <{{occurrence_id}}> ${more}`);
  declare("--attribute task=add --attribute id={{occurrence_id}}");
  assert.equal(declare("--attribute id={{occurrence_id}} --attribute task=add").changed, false);
  assert.deepEqual(ctl("schedule set job --attribute task=sum").attributes, { id: "{{occurrence_id}}", task: "sum" });
  const messages = await Promise.all([1, 2].map(() => shown(ctl("schedule run job").last_id)));
  for (const { body, attributes } of messages) {
    assert.match(attributes.id, /^[0-9a-f-]{36}$/);
    assert.deepEqual([body, attributes.task], [`<${attributes.id}>`, "sum"]);
  }
  assert.notEqual(messages[0].body, messages[1].body);
  assert.throws(() => ctl("schedule set job --body", "{{occurrence_id}}".repeat(28)), /max-message-bytes/);
  assert.deepEqual(declare("--attribute a=1").attributes, { a: "1" });
  ctl("schedule delete job");
});

test("a full queue raises a problem, and a topic's schedule skips while a copy is unfinished", async () => {
  ctl("queue declare small max-messages=1");
  ctl("schedule create full --queue small --every 1s --body x");
  ctl("topic declare ticks");
  ctl("subscription declare ticker --topic ticks --kinds tick --form raw");
  ctl("schedule create tick --topic ticks --every 1s --body x --kind tick --overlap skip");
  assert.match((await until(() => problemOf("small"))).text, /'full'/);
  await until(() => show("tick").skipped > 0);
  assert.equal(show("tick").published, 1);
  ctl("queue set small max-messages=1000");
  ctl("msg purge --queue ticker --yes");
  await until(() => show("tick").published === 2 && show("full").published > 1 && !problemOf("small"));
});

test("each occurrence has one message through the loss of the leader", async () => {
  cluster.leadBy(2);
  const subscriber = await cluster.subscriber(100);
  clients.push(subscriber);
  let expected = ctl("schedule create beat --queue demo --every 1s --body x").next_ms;
  for (let i = 0; i < 3; i++) {
    const { scheduled_time, missed_until = scheduled_time } = (await subscriber.message()).attributes;
    assert.equal(Date.parse(scheduled_time), expected);
    while (expected <= Date.parse(missed_until)) expected += 1000;
    if (i === 0) cluster.run("kill", "2");
  }
});
