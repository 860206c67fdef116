// Tests the operator commands that extend the base protocol: bulk redrive and purge, message history, sessions,
// settings and credentials. The commands are sent to each of three nodes in rotation, and over an admin connection.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import net from "node:net";
import { after, before, test } from "node:test";
import { Client, Cluster, program, until } from "../lib/harness.mjs";

let cluster, admin, publisher;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3 });
    await cluster.waitLeader();
    admin = await cluster.admin();
    publisher = await cluster.publisher({ node: 1 });
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

/** Sends a command to a node's control socket and returns { exit, json, text }. */
function askNode(id, ...argv) {
  return new Promise((done, fail) => {
    const socket = net.connect(cluster.info.nodes.find((n) => n.id === id).socket);
    let text = "";
    socket.on("data", (data) => {
      text = (text + data).replaceAll('{"progress":{}}\n', "");
      if (text.endsWith("\n")) socket.end();
    });
    socket.on("end", () => done(JSON.parse(text)));
    socket.on("error", fail);
    socket.write(JSON.stringify({ argv }) + "\n");
  });
}
let rotation = 0;
/** Sends a command to the next node in rotation, which forwards it to the leader. */
const ask = (...argv) => askNode(1 + (rotation++ % 3), ...argv);
const done = async (...argv) => {
  const r = await ask(...argv);
  assert.equal(r.exit, 0, r.text);
  return r.json;
};
/** Redrives all matching dead letters as a task, waits for it and returns the count. */
const redriveAll = async (filter) => {
  const { task: run } = await done("dlq", "redrive", "--all", "--filter", filter);
  await until(async () => (await done("task", "show", run)).state === "finished");
  return (await done("task", "show", run)).redriven;
};
const publish = async (body, more = {}) => (await publisher.ask({ body, durability: 1, ...more })).id;
const addDeadLetters = async (count, more = {}) => {
  const ids = [];
  for (let i = 0; i < count; i++) ids.push(await publish(`dead ${i}`, more));
  for (const id of ids) assert.equal((await admin.ask({ cmd: "movetodlq", id })).status, "Success.");
  return ids;
};
const idsOf = (reply) =>
  reply.csv
    .split("\n")
    .filter(Boolean)
    .map((row) => row.split(",")[0]);
const waiting = async () => idsOf(await admin.ask({ cmd: "getmsgs", after: "", count: 1000 }));
const dead = async () => idsOf(await admin.ask({ cmd: "getdlqmsgs", after: "", count: 1000 }));
const empty = async () => {
  await done("msg", "purge", "--all");
  await done("dlq", "purge");
  assert.deepEqual([await waiting(), await dead()], [[], []]);
};

test("a redrive preserves ids, applies filters and supports --dry-run", async () => {
  await empty();
  const plain = await addDeadLetters(3);
  const keyed = await addDeadLetters(2, { publisherkey: "batch-7" });
  assert.equal((await done("dlq", "redrive", "--all", "--dry-run")).redriven, 5);
  assert.equal((await dead()).length, 5);
  assert.equal(await redriveAll("key=batch-7"), 2);
  assert.deepEqual(await waiting(), keyed);
  assert.equal((await done("dlq", "redrive", "--count", "1")).redriven, 1); // This redrives the oldest dead letter.
  assert.deepEqual(await dead(), plain.slice(1));
  assert.equal((await done("dlq", "redrive", plain[2], "--queue", "demo")).redriven, 1);
  assert.deepEqual(await dead(), [plain[1]]);
  assert.equal(await redriveAll("reason=nack"), 0);
  assert.equal(await redriveAll("older=3600"), 0);
  assert.equal(await redriveAll("reason=moved,key=other"), 0);
  const got = await cluster.subscriber(10, { node: 2 });
  const bodies = [];
  for (let i = 0; i < 4; i++) bodies.push((await got.message()).id);
  assert.deepEqual(bodies, [...keyed, plain[0], plain[2]]); // Messages are delivered in the order of their redrives.
  got.send({ logout: true });
  await got.closed;
});

test("invalid commands fail with their exit code and an error text", async () => {
  const exits = [
    [["dlq", "redrive"], 2],
    [["dlq", "redrive", "--all", "--count", "1"], 2],
    [["dlq", "redrive", "nonsense"], 2],
    [["dlq", "redrive", "01a1c09f-62da-7000-a30b-0817c9a42e3f"], 4],
    [["dlq", "redrive", "--all", "--filter", "color=blue"], 2],
    [["dlq", "redrive", "--all", "--queue", "none"], 4],
    [["msg", "purge", "--filter", "reason=nack"], 2],
    [["msg", "history", "nonsense"], 4],
    [["msg", "history", "01a1c09f-62da-7000-a30b-0817c9a42e3f"], 4],
    [["consumer", "end", "x"], 2],
    [["consumer", "end", "987654321"], 4],
    [["login", "rotate", "king"], 2],
  ];
  for (const [argv, exit] of exits) {
    const r = await ask(...argv);
    assert.equal(r.exit, exit, `${argv.join(" ")}: ${r.text}`);
    assert.equal(r.json.error, r.text);
  }
});

test("a purge removes in-flight messages only with --all", async () => {
  await empty();
  const s = await cluster.subscriber(1);
  const held = await publish("held");
  assert.equal((await s.message()).id, held);
  for (let i = 0; i < 4; i++) await publish("waits", { durability: i % 3 });
  await publish("delayed", { delay: 600 });
  assert.equal((await done("msg", "purge", "--dry-run")).purged, 5);
  assert.equal((await done("msg", "purge", "--count", "2")).purged, 2);
  assert.equal((await done("msg", "purge")).purged, 3);
  assert.deepEqual(await waiting(), [held]);
  assert.equal((await done("msg", "purge", "--all")).purged, 1);
  assert.deepEqual(await s.take((f) => f.deleted !== undefined, "a notice"), { deleted: true, id: held });
  const next = await publish("next");
  assert.equal((await s.message()).id, next); // The purge has freed the subscriber's capacity.
  s.send({ logout: true });
  await s.closed;
});

test("a message's history survives a failover", async () => {
  await empty();
  const id = await publish("x");
  const first = await cluster.subscriber(1);
  assert.equal((await first.message()).id, id);
  first.send({ logout: true });
  await first.closed;
  const second = await cluster.subscriber(1);
  await second.message();
  assert.equal((await second.ask({ id, ack: 0 })).status, "Success.");
  await done("dlq", "redrive", id);
  await second.message();
  const wanted = ["received", "delivered", "returned session-end", "delivered", "dead nack", "redriven", "delivered"];
  const names = (events) => events.map((e) => `${e.event} ${e.reason ?? ""}`.trim());
  const before = await done("msg", "history", id);
  assert.deepEqual(names(before.events), wanted);
  assert.equal(before.state, "in_flight");
  assert.equal(before.deliveries, 1); // A redrive resets the delivery count.
  const times = before.events.map((e) => e.at_ms);
  assert.deepEqual(
    times,
    [...times].sort((a, b) => a - b),
  );
  for (const i of [1, 3]) assert.equal(before.events[i].session, before.events[i + 1].session);
  const reply = await admin.ask({ cmd: "history", id });
  assert.equal(reply.status, "Success.");
  assert.equal(reply.state, "in_flight");
  assert.deepEqual(
    reply.csv
      .split("\n")
      .filter(Boolean)
      .map((row) => row.split(",").slice(1, 3).join(" ").trim()),
    wanted,
  );
  const old = await cluster.waitLeader();
  cluster.run("kill", String(old));
  await cluster.waitLeader(old);
  const other = cluster.info.nodes.find((n) => n.id !== old).id;
  await until(async () => {
    const r = await askNode(other, "msg", "history", id);
    return r.exit === 0 && names(r.json.events).join() === wanted.join();
  });
  cluster.run("start", String(old));
  await cluster.waitLeader();
  const alive = cluster.info.nodes.findIndex((n) => n.id !== old);
  // The clients of the surviving nodes are still connected.
  await Promise.all([second, admin, publisher].map((client) => client.drop()));
  admin = await until(() => cluster.admin({ node: alive }));
  publisher = await until(() => cluster.publisher({ node: alive }));
});

test("a purge or redrive with an unknown field fails and changes nothing", async () => {
  await empty();
  const ids = await addDeadLetters(2);
  const purge = { cmd: "purge", state: "dlq", count: 10 };
  for (const [request, field] of [
    [{ ...purge, dryRun: true }, "dryRun"],
    [{ ...purge, key: "customer-7" }, "key"],
    [{ ...purge, id: ids[0] }, "id"],
    [{ ...purge, filter: { match: "x" } }, "filter"],
    [{ cmd: "redrive", count: 10, "dry-run": true }, "dry-run"],
    [{ cmd: "redrive", id: ids[0], to: "other" }, "to"],
  ]) {
    const { code, reason, context } = await admin.ask({ ...request, context: 1 });
    assert.deepEqual([code, context, /'(.*)' is unknown/.exec(reason)?.[1]], [400, 1, field]);
  }
  assert.equal((await admin.ask({ ...purge, dryrun: true })).count, 2);
  assert.equal((await admin.ask({ cmd: "deldlqmsg", id: ids[0], note: "ignored" })).status, "Success.");
});

test("an administrator redrives and purges in pages", async () => {
  await empty();
  const ids = await addDeadLetters(5);
  let reply = await admin.ask({ cmd: "redrive", count: 2 });
  assert.deepEqual(reply, { status: "Success.", count: 2, more: true, last: ids[1] });
  reply = await admin.ask({ cmd: "redrive", count: 100, after: reply.last, context: 4 });
  assert.deepEqual(reply, { context: 4, status: "Success.", count: 3, more: false, last: ids[4] });
  assert.equal((await admin.ask({ cmd: "redrive", id: ids[0] })).code, 301); // This message is no longer a dead letter.
  assert.equal((await admin.ask({ cmd: "redrive" })).code, 412);
  assert.equal((await admin.ask({ cmd: "purge", count: 1 })).code, 417);
  assert.equal((await admin.ask({ cmd: "redrive", count: 1, reason: "late" })).code, 418);
  assert.equal((await admin.ask({ cmd: "history", id: "x" })).code, 301);
  assert.equal((await admin.ask({ cmd: "purge", state: "waiting", count: 10, dryrun: true })).count, 5);
  assert.equal((await admin.ask({ cmd: "purge", state: "waiting", count: 10 })).count, 5);
  assert.deepEqual(await waiting(), []);
});

test("sessions are listed and ended, and their messages go to others", async () => {
  await empty();
  for (const x of (await done("consumer", "list")).sessions) await done("consumer", "end", String(x.session));
  const s = await cluster.subscriber(3, { node: 1 });
  const id = await publish("x");
  await s.message();
  const { sessions } = await done("consumer", "list", "--queue", "demo");
  assert.equal(sessions.length, 1);
  const { session, since_ms, address, oldest_in_flight_ms, ...rest } = sessions[0];
  assert.deepEqual(rest, { queue: "demo", protocol: "websocket", state: "connected", in_flight: 1, capacity: 3 });
  assert.ok(Math.abs(since_ms - Date.now()) < 60000);
  assert.equal((await done("consumer", "end", String(session))).returned, 1);
  await s.closed;
  const next = await cluster.subscriber(1);
  assert.equal((await next.message()).id, id);
  await next.drop(); // The session is now saved.
  const saved = await until(async () => (await done("consumer", "list")).sessions.find((x) => x.state === "saved"));
  assert.equal(saved.in_flight, 1);
  await done("consumer", "end", String(saved.session));
  assert.deepEqual((await done("consumer", "list")).sessions, []);
  const history = await done("msg", "history", id);
  assert.equal(history.state, "waiting");
  assert.equal(history.events.filter((e) => e.reason === "session-ended-by-operator").length, 2);
});

test("every node forwards administrator requests, including pages and large bodies", async () => {
  await empty();
  const { settings } = await done("queue", "show", "demo");
  const asked = async (id, request, ...more) => {
    const r = await askNode(id, "admin", "request", JSON.stringify(request), ...more);
    assert.equal(r.exit, 0, r.text);
    return r.json;
  };
  await done("queue", "set", "demo", "max-ws-msg-len=1048576");
  const body = "\u0001".repeat(170000); // This is 1 MB as JSON, which exceeds the control socket's line limit.
  assert.equal((await until(async () => admin.ask({ cmd: "addmsg", body }))).status, "Success.");
  for (const id of [1, 2, 3]) {
    const { csv } = await asked(id, { cmd: "getmsgs", after: "", count: 1600 });
    const reply = await asked(id, { cmd: "getmsg", id: csv.split(",")[0] }, "--queue", "demo");
    assert.equal(reply.msg.body, body);
    assert.equal((await asked(id, { cmd: "getlivestats", subscribe: 30, context: "c" })).context, "c");
    assert.equal((await asked(id, { cmd: "setcfg", "max-tasks": 5 })).code, 415);
    assert.equal((await asked(id, { cmd: "nonsense" })).code, 400);
    assert.equal((await askNode(id, "admin", "request", "{}", "--queue", "nowhere")).exit, 4);
    assert.equal((await askNode(id, "admin", "request", "x".repeat(1000000), "--count", "1")).exit, 2);
  }
  await done("queue", "set", "demo", `max-ws-msg-len=${settings["max-ws-msg-len"]}`);
  const long = await ask(
    "admin",
    "request",
    JSON.stringify({ cmd: "addmsg", body: "x".repeat(settings["max-ws-msg-len"]) }),
  );
  assert.match(long.text, /exceeds 65536 bytes .max-ws-msg-len of queue demo/);
  await empty();
});

test("queue set changes every setting, and reports the range of an invalid value", async () => {
  const { settings } = await done("queue", "show", "demo");
  const refused = async (pattern, ...words) => {
    const r = await ask("queue", "set", "demo", ...words);
    assert.equal(r.exit, 2, words.join(" "));
    assert.match(r.text, pattern);
  };
  await refused(/max-messages: '0' is not an integer from 1 to 1099511627776 or 'unlimited'/, "max-messages=0");
  await refused(/max-messages: '1e3' is not an integer/, "max-tasks=7", "max-messages=1e3");
  await refused(
    /there is no setting 'max-mesages' \(max-messages\?\): 'queue explain NAME' lists the settings/,
    "max-mesages=5",
  );
  await refused(/max-tasks is given twice/, "max-tasks=5", "max-tasks=6");
  await refused(/'max-tasks' is not of the form SETTING=VALUE/, "max-tasks");
  await refused(/not one of error, warn, info and debug/, "log-level=2");
  assert.equal((await ask("queue", "set", "nowhere", "max-tasks=5")).exit, 4);
  assert.deepEqual((await done("queue", "show", "demo")).settings, settings, "a failed command must change no setting");
  const words = {
    "log-level": "debug",
    "on-exhausted": "discard",
    "on-reject": "discard",
    "on-overflow": "drop-head",
    "content-dedup": "yes",
    "key-mode": "fair",
    "delivery-rate": "10/s",
    "key-delivery-rate": "60/m",
    dispatch: "round-robin",
    "dedup-scope": "key",
    "exhaust-on": "delivery",
    "max-priority": "quorum",
    "expect-drops": "yes",
  };
  const shown = await admin.ask({ cmd: "getcfg" }); // getcfg shows only the base protocol's settings.
  const explained = (await done("queue", "explain", "demo")).settings;
  for (const [name, value] of Object.entries(settings)) {
    if (name === "dead-letter-queue") continue;
    const { text } = explained.find((setting) => setting.name === name);
    const wanted = words[name] ?? (value - 1 || 2);
    const r = await ask("queue", "set", "demo", `${name}=${wanted}`);
    if (r.exit === 2)
      assert.match(r.text, new RegExp(`${name}: .* from ${text} to`)); // The value was already the minimum.
    else
      assert.deepEqual(
        [r.json.settings[name], name in shown ? (await admin.ask({ cmd: "getcfg" }))[name][1] : wanted],
        [wanted, wanted],
      );
    await done("queue", "set", "demo", `${name}=${value}`);
  }
  assert.equal((await done("queue", "show", "demo")).settings["key-mode"], "auto", "a key rate needs a key-mode");
  await done("queue", "set", "demo", "key-mode=none");
  assert.deepEqual((await done("queue", "show", "demo")).settings, settings);
});

test("queue names may be long, and dead-letter-queue refers to another queue by name", async () => {
  const name = `Orders_2026.${"x".repeat(108)}`;
  assert.equal(name.length, 120);
  const made = await done("queue", "create", name, "key-mode=ordered", "max-deliveries=5", "dead-letter-queue=demo");
  assert.equal(made.host, undefined, "this name is not valid in a host name");
  assert.ok(made.logins.subscriber.username.length <= 128);
  const { settings } = await done("queue", "show", name);
  assert.deepEqual(
    [settings["key-mode"], settings["max-deliveries"], settings["dead-letter-queue"]],
    ["ordered", 5, "demo"],
  );
  assert.match((await ask("queue", "set", name, `dead-letter-queue=${name}`)).text, /is the queue itself/);
  assert.equal((await ask("queue", "set", name, "dead-letter-queue=nowhere")).exit, 4);
  assert.equal((await done("queue", "set", name, "dead-letter-queue=")).before["dead-letter-queue"], "demo");
  assert.equal((await ask("queue", "create", `${name}x`)).exit, 2);
  assert.equal((await ask("queue", "create", "a b")).exit, 2);
  await done("queue", "delete", name);
});

test("lowering a limit below the current usage removes nothing", async () => {
  await empty();
  const { settings } = await done("queue", "show", "demo");
  const ids = [];
  for (let i = 0; i < 20; i++) ids.push(await publish("x".repeat(60000)));
  const limits = [
    ["max-messages", 20, 210],
    ["max-messages-memory", 1 << 20, 211],
  ];
  for (const [name, value, code] of limits) {
    const r = await done("queue", "set", "demo", `${name}=${value}`);
    assert.match(r.note, new RegExp(`nothing is removed, but publishes are rejected .${code}.`));
    assert.equal((await publisher.ask({ body: "one more", durability: 1 })).code, code);
    assert.equal((await waiting()).length, 20);
    await done("queue", "set", "demo", `${name}=${settings[name]}`);
    assert.ok(await publish("as before"));
    assert.equal((await admin.ask({ cmd: "delmsg", id: (await waiting()).at(-1) })).status, "Success.");
  }
  const tight = await done("queue", "set", "demo", "max-tasks=1");
  assert.match(tight.note, /2 connections: none is closed/);
  assert.ok(await publish("who is there stays"));
  await assert.rejects(cluster.publisher());
  await done("queue", "set", "demo", `max-tasks=${settings["max-tasks"]}`);
  await (await cluster.publisher()).drop();
  await empty();
});

test("queue create applies the given settings", async () => {
  assert.equal((await ask("queue", "create", "small", "max-messages=0")).exit, 2);
  await done("queue", "create", "small", "max-messages=3", "--tier", "dev", "max-tasks=9");
  const small = await done("queue", "show", "small");
  assert.deepEqual([small.tier, small.settings["max-messages"], small.settings["max-tasks"]], ["dev", 3, 9]);
  await done("queue", "delete", "small");
});

test("login rotate invalidates the old password, and closes connections only with --close", async () => {
  const { url } = cluster.info.nodes[0];
  const old = cluster.login("publisher");
  const fresh = await done("login", "rotate", "publisher");
  assert.equal(fresh.username, old.username);
  assert.equal(fresh.closed, 0);
  assert.equal(typeof (await publisher.ask({ body: "still here" })).id, "string");
  const refused = await Client.open(url, cluster.ca);
  assert.equal((await refused.ask(old)).code, 107);
  const taken = await Client.open(url, cluster.ca);
  assert.equal((await taken.ask({ ...old, password: fresh.password })).status, "Success.");
  const { logins } = await done("login", "list");
  assert.deepEqual(
    logins.map((x) => x.role),
    ["publisher", "subscriber", "admin"],
  );
  assert.equal(logins[0].connections, 2);
  assert.ok(!JSON.stringify(logins).includes(fresh.password));
  const last = await done("login", "rotate", "publisher", "--close");
  assert.equal(last.closed, 2);
  await Promise.all([publisher.closed, taken.closed]);
  const status = async (password) => {
    const client = await Client.open(url, cluster.ca);
    const reply = await client.ask({ ...old, password });
    await client.drop();
    return reply.code ?? 0;
  };
  const next = await done("login", "rotate", "publisher", "--keep", "2");
  assert.deepEqual([await status(next.password), await status(fresh.password)], [0, 107]);
  await until(async () => (await status(last.password)) === 107);
  const kept = await done("login", "rotate", "publisher", "--keep", "1000");
  assert.equal(await status(next.password), 0);
  const again = await Client.open(url, cluster.ca);
  assert.equal((await again.ask({ ...old, password: kept.password })).status, "Success.");
  await again.drop();
});

test("holdfastctl distinguishes a cluster without a leader from a broken connection", async () => {
  const left = await cluster.waitLeader();
  for (const { id } of cluster.info.nodes) if (id !== left) cluster.run("kill", String(id));
  const { url } = cluster.info.nodes.find((n) => n.id === left);
  const env = { ...process.env, HOLDFAST_USERNAME: "x", HOLDFAST_PASSWORD: "x" };
  const run = () =>
    new Promise((done) =>
      execFile(
        program("ctl", "holdfastctl"),
        ["bench", "--count", "1", "--url", url, "--ca", cluster.info.ca],
        { env },
        (error, out, err) => done({ code: error?.code ?? 0, err }),
      ),
    );
  const last = await until(async () => {
    const r = await run();
    return ![6, 8, 9].includes(r.code) && r; // Retry while the node is still the leader or has only just stepped down.
  }, 30000);
  assert.equal(last.code, 3, last.err);
  assert.match(last.err, /(knows|has) no leader/); // The text depends on whether the client or the node times out first.
});
