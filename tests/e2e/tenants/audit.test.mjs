// Tests the audit log, notifications and topic metrics through holdfastctl and clients. See holdfast-audit(7).
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { writeFileSync } from "node:fs";
import { connect } from "node:net";
import { userInfo } from "node:os";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { Connection } from "../lib/amqp.mjs";
import { onTerminal } from "../lib/ctl.mjs";
import { Client, Cluster, printed, program, until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

let cluster, leader, follower, key;
const ctl = (...args) => cluster.ctl(follower.id, ...args);
const lines = (...args) =>
  printed(...args, "--socket", follower.socket)
    .split("\n")
    .slice(0, -1);
const events = (...args) => lines(...args, "--json").map((line) => JSON.parse(line));
const actions = (...args) => events(...args).map((event) => event.action);

async function httpOk(request) {
  const { status, text } = await HttpConnection.once(follower.sqs, request);
  assert.ok(status >= 200 && status < 300, text);
  return text;
}
const sqs = async (action, queue, more) =>
  JSON.parse((await httpOk(sqsRequest(key, action, { QueueUrl: `${follower.sqs}/0/${queue}`, ...more }))) || "{}");

before(
  async () => {
    cluster = await Cluster.up();
    const id = await cluster.waitLeader();
    [leader, follower] = [cluster.info.nodes.find((n) => n.id === id), cluster.info.nodes.find((n) => n.id !== id)];
    key = ctl("key", "create", "app", "--allow", "*:admin,manage,publish,consume");
    ctl("topic", "create", "news");
    ctl("subscription", "create", "cms", "--topic", "news", "max-deliveries=1");
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

test("A1 the audit log names the actor for every protocol", async () => {
  const start = String(events("audit").at(-1).number);
  const socket = connect(follower.socket);
  socket.write(
    `${JSON.stringify({ argv: ["queue", "set", "demo", "notification-interval-secs=1"], user: "somebody-else" })}\n`,
  );
  await once(socket, "data");
  socket.destroy();
  await (await cluster.admin()).ask({ cmd: "setcfg", "saved-session-timeout-secs": 120 });
  await httpOk(sqsRequest(key, "CreateQueue", { QueueName: "pulled" }));
  await httpOk(smqRequest(key, "DELETE", "/queues/pulled"));
  for (const [name, options] of [
    ["signed", { key }],
    ["open", {}],
  ]) {
    const connection = await Connection.open(leader.amqp, options);
    await connection.sender(name);
    await connection.close();
  }
  const control = await Client.open(`${follower.url}$control`, cluster.ca);
  await control.ask({ username: key.id, password: key.secret });
  await control.ask({ cmd: "topic declare", name: "far" });
  await control.drop();
  assert.deepEqual(
    events("audit", "--after", start).map((e) => [e.action, e.name, e.by, e.who, e.via]),
    [
      ["settings.set", "demo", "user", `${userInfo().username}@node${follower.id}`, "control"],
      ["settings.set", "demo", "login", "demo-admin", "wss"],
      ["queue.create", "pulled", "key", "app", "sqs"],
      ["queue.delete", "pulled", "key", "app", "smq"],
      ["queue.create", "signed", "key", "app", "amqp"],
      ["queue.create", "open", "anonymous", undefined, "amqp"],
      ["topic.create", "topics/far", "key", "app", "wss"],
    ],
  );
});

test("A1 the audit log records the lifecycle of a key and a subscription, without secrets", () => {
  const secrets = [
    ctl("key", "create", "brief", "--allow", "a:consume").secret,
    ctl("key", "rotate", "brief", "--yes").secret,
  ];
  ctl("key", "delete", "brief", "--yes");
  ctl("subscription", "create", "brief", "--topic", "news", "--kinds", "a,b");
  secrets.push(ctl("login", "rotate", "subscriber", "--queue", "brief", "--yes").password);
  ctl("subscription", "set", "brief", "--prefix", "sport/");
  for (const verb of ["pause", "resume"]) ctl("subscription", verb, "brief");
  ctl("subscription", "delete", "brief", "--yes");
  assert.deepEqual(actions("audit", "brief"), [
    "key.create",
    "key.rotate",
    "key.delete",
    "subscription.create",
    "login.rotate",
    "subscription.filter",
    "subscription.pause",
    "subscription.resume",
    "subscription.delete",
  ]);
  for (const line of lines("audit", "news"))
    assert.match(line, /^\d+ [\d-]+T[\d:]+Z [a-z.]+ name=[\w/]+ (topic=news )?by=user /);
  const all = lines("audit", "--json", "--from", "1h ago").join();
  assert.match(all, /"kinds":"a,b","prefix":"sport\/"/);
  for (const secret of secrets) assert.ok(secret && !all.includes(secret));
  assert.deepEqual(events("audit", "--to", "1h ago"), []);
  const [first, second, third] = events("audit"); // Leader changes leave gaps in the numbers.
  assert.deepEqual(events("audit", "--after", String(first.number), "--count", "2"), [second, third]);
});

test("an event has the previous values, and each kind of change has an event", async () => {
  ctl("key", "create", "billing", "--allow", "a:consume", "max-links=5");
  ctl("queue", "create", "changed", "max-deliveries=7");
  ctl("schedule", "create", "tick", "--queue", "changed", "--every", "1h", "--body", "x");
  printed("pub", "changed", "x", "--job-id", "j", "--delay", "3600", "--socket", follower.socket);
  await cluster.subscriber(1);
  const start = String(events("audit").at(-1).number);
  ctl("key", "set", "billing", "max-links=6", "--expires", "now");
  ctl("key", "set", "billing", "--allow", "b:consume");
  ctl("queue", "set", "changed", "max-deliveries=12");
  ctl("schedule", "set", "tick", "--queue", "changed", "--every", "2h");
  const { ready_ms } = ctl("job", "show", "changed", "j");
  ctl("job", "reschedule", "changed", "j", "--delay", "7200");
  ctl("consumer", "end", "demo", String(ctl("consumer", "list", "demo").sessions[0].session), "--yes");
  ctl("backup", "expect", "1d");
  printed("backup", join(cluster.dir, "audited.backup"), "--socket", follower.socket);
  assert.deepEqual(
    events("audit", "--after", start)
      .filter(({ action }) => !action.endsWith(".download"))
      .map(({ action, by, details }) => [action, by, details.previous]),
    [
      ["key.set", "user", { "max-links": 5, expires_ms: 0 }],
      ["key.set", "user", { allow: "a:consume" }],
      ["settings.set", "user", { "max-deliveries": 7 }],
      ["schedule.set", "user", { every_secs: 3600 }],
      ["msg.reschedule", "user", { ready_ms }],
      ["consumer.end", "user", undefined],
      ["backup.expect", "user", undefined],
      ["backup.record", "user", undefined],
    ],
  );
  assert.match(lines("audit", "changed").join(), / max-deliveries=12 previous\.max-deliveries=7,/);
});

test("a rotation warns before it ends the grace period of an earlier one", async () => {
  const rotate = ["key", "rotate", "turning", "--keep", "60", "--socket", follower.socket];
  ctl("key", "create", "turning", "--allow", "a:consume");
  const first = await onTerminal(rotate, 200, [["[y/N]", "y\n"]]);
  assert.doesNotMatch(first.out, /Warning|has ended now/);
  const promised = ctl("key", "show", "turning").old_secret_until_ms;
  const second = await onTerminal(rotate, 200, [["[y/N]", "n\n"]]);
  assert.match(second.out, /Warning: the secret from before the last rotation is valid until 2.*ends it at once/);
  assert.equal(ctl("key", "show", "turning").old_secret_until_ms, promised);
  assert.match(printed(...rotate, "--yes"), /has ended now, instead of at 2/);
});

test("A1 a queue's administrator sees only that queue's events, and invalid queries are rejected", async () => {
  const admin = await cluster.admin();
  assert.deepEqual([...new Set((await admin.ask({ cmd: "audit" })).events.map((e) => e.name))], ["demo"]);
  for (const bad of [
    { after: -1 },
    { count: 1001 },
    { name: "" },
    { name: "x".repeat(264) },
    { to_ms: "now" },
    { from_ms: 2000, to_ms: 1000 },
    { subscribe: 1 },
    { subscribe: true, name: "demo" },
  ])
    assert.equal((await admin.ask({ cmd: "notifications", ...bad })).code, 650, JSON.stringify(bad));
  assert.throws(() => lines("audit", "--from", "noon"), /take a time like/);
  assert.throws(() => lines("audit", "--after", "x"), /takes an event number/);
});

test("D5 metrics show a subscription's dead letters and lag, and its topic's archive", async () => {
  const publish = () => sqs("SendMessage", "news", { MessageBody: "poison", MessageGroupId: "story" });
  await publish();
  await sqs("ReceiveMessage", "cms", { VisibilityTimeout: 0, WaitTimeSeconds: 20 });
  await until(() => actions("notifications", "cms").includes("dlq.grown"));
  ctl("replay", "start", "--subscription", "cms", "--from", "1h ago");
  ctl("subscription", "pause", "cms");
  await publish();
  const metrics = await scrape(leader);
  const ofTopic = (name) => value(metrics, `holdfast_topic_${name}`, { topic: "news" });
  const ofCms = (name, all = metrics) =>
    value(all, `holdfast_subscription_${name}`, { subscription: "cms", topic: "news" });
  assert.deepEqual(
    ["dead_letters", "lag_messages", "paused", "missed_messages", "replayed_total"].map((name) => ofCms(name)),
    [1, 1, 1, 0, 1],
  );
  assert.deepEqual(["published_total", "subscriptions"].map(ofTopic), [2, 1]);
  assert.ok(
    ofTopic("archive_bytes") > 0 && Math.abs(ofTopic("archive_oldest_timestamp_seconds") - Date.now() / 1000) < 3600,
  );
  assert.equal(value(metrics, "holdfast_notifications_total", { action: "dlq.grown" }), 1);
  assert.equal(ofCms("dead_letters", await scrape(follower)), undefined);
});

test("N1 a notification is pushed only to administrators that have subscribed", async () => {
  const { secret } = ctl("key", "create", "gone", "--allow", "demo:inspect");
  const [listener, other, revoked] = [
    await cluster.admin(),
    await cluster.admin(),
    await cluster.admin({ username: "gone", password: secret }),
  ];
  assert.equal((await revoked.ask({ cmd: "notifications", subscribe: true })).more, false);
  ctl("key", "delete", "gone", "--yes");
  assert.deepEqual((await listener.ask({ cmd: "notifications", subscribe: true })).events, []);
  await other.ask({ cmd: "movetodlq", id: (await other.ask({ cmd: "addmsg", body: "poison", durability: 1 })).id });
  const [notification] = (await listener.take((frame) => frame.cmd === "notifications", "a notification")).events;
  assert.deepEqual([notification.action, notification.details], ["dlq.grown", { count: 1, total: 1 }]);
  await other.ask({ cmd: "getcfg" });
  await revoked.closed;
  assert.deepEqual([other.frames, revoked.frames], [[], []]);
});

test("N1 notifications --follow neither loses nor repeats events during a failover", async (t) => {
  const keyFile = join(cluster.dir, "follower.key");
  writeFileSync(keyFile, JSON.stringify(ctl("key", "create", "follower", "--allow", "demo:inspect")), { mode: 0o600 });
  const urls = cluster.info.nodes.map((n) => n.admin).join();
  const asTenant = ["--url", urls, "--ca", cluster.info.ca, "--key-file", keyFile];
  const start = String(events("notifications").at(-1).number);
  const followed = await Promise.all(
    [["--socket", leader.socket], ["--socket", follower.socket], asTenant].map(async (transport) => {
      const child = spawn(program("ctl", "holdfastctl"), ["notifications", "--follow", "--json", ...transport]);
      const seen = [];
      t.after(() => child.kill());
      createInterface(child.stdout).on("line", (line) => seen.push(JSON.parse(line)));
      assert.match((await once(createInterface(child.stderr), "line"))[0], /waiting for notifications/);
      return seen;
    }),
  );
  const redrive = () => until(() => ctl("dlq", "redrive", "--queue", "demo", "--all"));
  await redrive();
  await until(() => followed.every((seen) => seen.length > 0));
  await redrive();
  cluster.run("kill", String(leader.id));
  await redrive();
  cluster.run("start", String(leader.id));
  const all = events("notifications", "--after", start);
  assert.ok(all.length >= 3);
  const { previous, reason } = all.find(({ action }) => action === "cluster.leader").details;
  assert.deepEqual([previous, reason], [leader.id, "connection_lost"]);
  // A key for one queue sees no events about the cluster.
  const expected = [all, all, all.filter(({ action }) => action !== "cluster.leader")];
  await until(() => followed.every((seen, i) => seen.length >= expected[i].length));
  assert.deepEqual(followed, expected);
});

test("the audit log names who has asked the leader to step down", async () => {
  const old = await cluster.waitLeader();
  await until(() => cluster.ctl(old, "cluster", "step-down"));
  const event = await until(() => events("audit").findLast(({ action }) => action === "cluster.step_down"));
  assert.deepEqual([event.by, event.details], ["user", { node: old }]);
});
