// Tests invalid input on the WebSocket protocol. Each field of each request is sent absent, null, mistyped, empty, at
// its limit, above its limit, huge and duplicated. The server must return the specified code, keep or close the
// connection as specified, and leave the queue unchanged after a rejected request.
//
// The tables are in fields/. Each row has the request, the expected code and the expected state of the connection.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import * as admins from "../fields/admin.mjs";
import { UNKNOWN_ID, objectText, raw, integerForms } from "../fields/json.mjs";
import * as logins from "../fields/login.mjs";
import * as publishing from "../fields/publish.mjs";
import { NOT_UTF8, NO_CODE, row, tooBig } from "../fields/rows.mjs";
import { assertNone, assertUnchanged, carry, runFresh, runOpen, runTogether, snapshot } from "../fields/run.mjs";
import * as settings from "../fields/settings.mjs";
import * as subscribing from "../fields/subscriber.mjs";
import { Cluster, until } from "../lib/harness.mjs";

const MESSAGES_MAX = 24;
const MEMORY_MAX = 8 << 20;
let cluster, admin, consumer, base, held;

/** Prepares a queue with two in-flight messages (one of durability 0), a delayed message and a dead letter. */
before(
  async () => {
    cluster = await Cluster.up({
      nodes: 1,
      set: { "saved-session-timeout-secs": 3600, "max-messages": MESSAGES_MAX, "max-messages-memory": MEMORY_MAX },
    });
    base = logins.bases(cluster.info.logins);
    admin = await cluster.admin();
    consumer = await cluster.subscriber(2);
    const publisher = await cluster.publisher();
    const publish = async (fields) => (await publisher.ask(fields)).id;
    held = { dead: await publish({ body: "dead" }) };
    await consumer.message();
    await admin.ask({ cmd: "movetodlq", id: held.dead });
    await consumer.take((f) => f.movedtodlq, "a notice");
    held = {
      ...held,
      durable: await publish({ body: "held" }),
      volatile: await publish({ body: "held", durability: 0 }),
      delayed: await publish({ body: "later", delay: 172800 }),
    };
    assert.deepEqual([(await consumer.message()).id, (await consumer.message()).id], [held.durable, held.volatile]);
    await publisher.drop();
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

/** Defines a test that runs `body` and then asserts that the queue is unchanged. */
function group(name, body) {
  test(name, { timeout: 120000 }, async () => {
    await until(async () => (await admin.ask({ cmd: "getlivestats" })).csv === "4,0,1,0,1,2,1,1,3");
    const earlier = await snapshot(admin);
    await body(earlier);
    await assertUnchanged(admin, earlier);
  });
}

/** Runs `use` with a new connection of the role, and closes it afterwards. */
async function opened(role, more, use) {
  const c = await cluster.client(role, more);
  try {
    return await use(c);
  } finally {
    await c.drop();
  }
}

/** Runs the rows on one connection of the role, and asserts that the queue is unchanged. */
async function open(role, more, rows, each) {
  await opened(role, more, async (c) => {
    const earlier = await snapshot(admin);
    assertNone(await runOpen(c, rows, each), rows.length);
    await assertUnchanged(admin, earlier);
  });
}

async function fresh(rows, options) {
  assertNone(await runFresh(cluster, rows, options), rows.length);
}

/** Compares the stored message with the row and deletes it. Returns a description of the difference, or "". */
async function stored(r, reply) {
  const found = await admin.ask({ cmd: "getmsg", id: reply.id });
  const { body, type, publisherkey } = found.msg ?? {};
  const now = { body, type, publisherkey, delay: found.delay, durability: found.durability };
  const gone = await admin.ask({ cmd: "delmsg", id: reply.id });
  try {
    assert.deepEqual([now, gone], [r.message, { status: "Success." }]);
  } catch {
    return `unexpected stored message: ${JSON.stringify(now).slice(0, 300)}`;
  }
  return "";
}

/** Adds a message, asserts that the live counters equal `csv`, and deletes the message. */
async function waits(csv) {
  const { id } = await admin.ask({ cmd: "addmsg", body: "waits" });
  assert.equal((await admin.ask({ cmd: "getlivestats" })).csv, csv);
  assert.equal((await admin.ask({ cmd: "delmsg", id })).status, "Success.");
}

// --- Login ---

group("login: the fields of every role", () => fresh(logins.common(base)));
group("login: capacity, sessionid and replay", () => fresh(logins.subscribing(base)));
group("login: malformed requests", () =>
  fresh([
    ...logins.malformed(base, objectText(base.publisher)),
    ...NOT_UTF8,
    ...tooBig((size) =>
      objectText([...base.publisher, ["nothing", raw("x".repeat(size - objectText(base.publisher).length - 13))]]),
    ),
  ]),
);
group("login: valid requests", () => fresh(logins.accepted(base)));

group("login: a refused resume leaves the saved session as it was", async () => {
  const subscriber = await cluster.subscriber(1);
  const publisher = await cluster.publisher();
  const { id } = await publisher.ask({ body: "held by a saved session" });
  await publisher.drop();
  assert.equal((await subscriber.message()).id, id);
  const { sessionid } = subscriber.loginReply;
  const rows = logins.resuming(base, sessionid);
  await fresh(rows.slice(0, 1).map((r) => ({ ...r, code: 109, name: "the session is not saved yet" })));
  await subscriber.drop();
  await until(async () => (await admin.ask({ cmd: "getlivestats" })).csv === "5,0,1,1,1,3,1,1,4");
  const earlier = await snapshot(admin);
  await fresh(rows);
  await assertUnchanged(admin, earlier);
  const again = await cluster.client("subscriber", { sessionid, replay: true });
  assert.equal((await again.message()).id, id);
  await fresh(rows.slice(0, 1).map((r) => ({ ...r, code: 109, name: "the session was resumed" })));
  // The session's capacity is also unchanged, so a second message waits.
  await waits("6,0,2,0,1,3,1,1,5");
  assert.equal((await again.ask({ id, ack: 1 })).status, "Success.");
  assert.equal((await again.ask({ logout: true })).status, "Logout Success.");
  assert.equal(await again.closed, 1000);
});

const inLogin = (to, rows) => carry(to, rows, { closes: NO_CODE });
group("login: an invalid embedded publish", () =>
  fresh([...inLogin(base.publisher, publishing.REFUSED), ...inLogin(base.publisher, publishing.MALFORMED)]),
);
group("login: a valid embedded publish", () => fresh(carry(base.publisher, publishing.ACCEPTED), { each: stored }));
group("login: an embedded publish that copy mode rejects", () =>
  fresh(
    inLogin(
      base.copyPublisher,
      publishing.REFUSED_BY_COPY.filter((r) => r.code !== 206),
    ),
  ),
);

// --- Publishers ---

group("publish: refused", () =>
  open("publisher", {}, [...publishing.REFUSED, ...publishing.NO_BODY, ...publishing.MALFORMED]),
);
group("publish: accepted", () => open("publisher", {}, publishing.ACCEPTED, stored));
group("publish: plain text and binary frames are messages", () => open("publisher", {}, publishing.RAW_FRAMES, stored));
const published = (size) => objectText([["body", raw("x".repeat(size - 11))]]);
group("publish: requests that close the connection", () =>
  fresh([...NOT_UTF8, ...tooBig(published)], { login: base.publisher }),
);
group("publish: a message of max-ws-msg-len", () =>
  open(
    "publisher",
    {},
    [
      {
        name: "at the limit",
        text: published(65536),
        code: 0,
        message: { body: "x".repeat(65525), type: 1, delay: 0, durability: 1, publisherkey: undefined },
      },
    ],
    stored,
  ),
);

group("copy: refused", () =>
  open("publisher", { queuetype: "copy" }, [
    ...publishing.REFUSED_BY_COPY,
    ...publishing.MALFORMED.filter((r) => r.code === 100),
  ]),
);
group("copy: accepted and delivered unchanged", () =>
  opened("subscriber", { queuetype: "copy" }, async (copies) => {
    const delivered = async (r, reply) => {
      const { body, type, recdat, ...rest } = await copies.message();
      const isSame =
        body === r.message.body &&
        type === r.message.type &&
        Number.isInteger(recdat) &&
        Object.keys(rest).length === 0;
      return isSame && reply.subscribers === 1 && reply.id === undefined
        ? ""
        : `unexpected delivery: ${JSON.stringify([type, recdat, rest, reply, body]).slice(0, 300)}`;
    };
    await open(
      "publisher",
      { queuetype: "copy" },
      [...publishing.ACCEPTED_ANYWHERE, ...publishing.RAW_FRAMES],
      delivered,
    );
    assert.deepEqual(copies.frames, []);
  }),
);

// --- Subscribers ---

group("subscriber: refused", async (earlier) => {
  const elsewhere = [held.delayed, held.dead, consumer.loginReply.sessionid];
  const rows = subscribing.refused({ held: held.durable, nacked: held.volatile, elsewhere });
  assertNone(await runOpen(consumer, rows), rows.length);
  await assertUnchanged(admin, earlier);
  // The subscriber's capacity is also unchanged, so a third message waits.
  await waits("5,0,1,0,1,2,1,1,4");
});
group("subscriber: a message that is in flight to another subscriber", () =>
  open(
    "subscriber",
    { capacity: 1 },
    [held.durable, held.volatile].flatMap((id) => ["0", "1"].map((ack) => row([["id", raw(id)]], "ack", ack, 301))),
  ),
);
group("subscriber: requests that close the connection", () =>
  fresh([...subscribing.CLOSING, ...NOT_UTF8, ...tooBig((size) => `{"capacity":1,"a":"${"x".repeat(size - 20)}"}`)], {
    login: base.subscriber,
  }),
);
group("subscriber: accepted", () =>
  opened("publisher", {}, (publisher) =>
    opened("subscriber", { capacity: 1 }, async (subscriber) => {
      for (const [value, isAck] of integerForms(0, 1)) {
        const { id } = await publisher.ask({ body: "taken" });
        assert.equal((await subscriber.message()).id, id);
        assertNone(
          await runOpen(subscriber, [
            { ...row([["id", raw(id)]], "ack", value, 0, { context: "1.50" }), keys: ["context", "id", "status"] },
          ]),
          1,
        );
        assert.equal(
          (await admin.ask({ cmd: isAck === 1 ? "getmsg" : "getdlqmsg", id })).code,
          isAck === 1 ? 301 : undefined,
          `ack ${value}`,
        );
        if (isAck === 0) assert.equal((await admin.ask({ cmd: "deldlqmsg", id })).status, "Success.");
      }
      const capacities = integerForms(1, 2, 1024).map(([value]) => ({
        ...row([], "capacity", value, 0),
        keys: ["status"],
      }));
      assertNone(await runOpen(subscriber, capacities), capacities.length);
      subscriber.send({ logout: true, context: "bye" });
      assert.deepEqual(await subscriber.reply(), { context: "bye", status: "Logout Success." });
      assert.equal(await subscriber.closed, 1000);
    }),
  ),
);

group("copy subscriber: refused", () => open("subscriber", { queuetype: "copy" }, subscribing.REFUSED_OF_COPY));
group("copy subscriber: requests that close the connection", () =>
  fresh([...subscribing.CLOSING, ...NOT_UTF8], { login: base.copySubscriber }),
);

// --- Administrators ---

const today = () => {
  const d = new Date();
  return [d.getUTCFullYear(), d.getUTCMonth() + 1, d.getUTCDate()];
};

group("admin: cmd", () => open("admin", {}, [...admins.COMMAND, ...admins.COMMAND_ACCEPTED]));
group("admin: subscribe", () => open("admin", {}, admins.SUBSCRIBE));
group("admin: getstats", () => open("admin", {}, admins.history("getstats", "average", today())));
group("admin: getusage", () => open("admin", {}, admins.history("getusage", "totals", today())));
group("admin: getmsgs", () => open("admin", {}, admins.page("getmsgs", held.durable)));
group("admin: getdlqmsgs", () => open("admin", {}, admins.page("getdlqmsgs", held.dead)));
for (const [cmd, isOfDead] of [
  ["getmsg", false],
  ["delmsg", false],
  ["movetodlq", false],
  ["getdlqmsg", true],
  ["deldlqmsg", true],
]) {
  group(`admin: ${cmd}`, () =>
    open("admin", {}, [
      ...admins.message(
        cmd,
        isOfDead ? held.dead : held.durable,
        isOfDead ? [held.durable, held.delayed] : [held.dead],
      ),
      ...(cmd === "movetodlq" ? [row([["cmd", raw(cmd)]], "id", raw(held.volatile), 413)] : []),
    ]),
  );
}
const added = [["cmd", '"addmsg"']];
group("admin: addmsg, refused", () => open("admin", {}, carry(added, [...publishing.REFUSED, ...publishing.NO_BODY])));
group("admin: addmsg, accepted", () => open("admin", {}, carry(added, publishing.ACCEPTED), stored));
group("admin: requests that close the connection", () =>
  fresh(
    [
      ...admins.CLOSING,
      ...carry(
        added,
        publishing.MALFORMED.filter((r) => r.code === 100),
        { closes: NO_CODE },
      ),
      ...NOT_UTF8,
      ...tooBig((size) => `{"cmd":"getcfg","a":"${"x".repeat(size - 23)}"}`),
    ],
    { login: base.admin },
  ),
);

group("admin: setcfg, refused", () => open("admin", {}, [...settings.REFUSED, ...settings.MIXED]));
group("admin: setcfg, accepted", async ({ settings: { ...all } }) => {
  const original = Object.keys(settings.WRITABLE).map((name) => [name, raw(all[name][1])]);
  const restore = { name: "restore", members: [["cmd", '"setcfg"'], ...original], code: 0 };
  await open(
    "admin",
    {},
    settings.ACCEPTED.flatMap((r) => [{ ...r, keys: undefined }, restore]),
    async (r) => {
      if (r.settings === undefined) return "";
      const now = await admin.ask({ cmd: "getcfg" });
      const wrong = Object.entries(all).filter(([name, [, value]]) => now[name][1] !== (r.settings[name] ?? value));
      return wrong.length === 0 ? "" : `other values: ${JSON.stringify(now)}`;
    },
  );
});

// --- Changed limits ---

/** Changes queue settings while `use` runs, and restores them afterwards. */
async function withSettings(changes, use) {
  const { settings: now } = await snapshot(admin);
  const set = async (values) => assert.deepEqual(await admin.ask({ cmd: "setcfg", ...values }), { status: "Success." });
  await set(changes);
  try {
    await use();
  } finally {
    await set(Object.fromEntries(Object.keys(changes).map((name) => [name, now[name][1]])));
  }
}

const messageOf = (body, type) => ({ body, type, delay: 0, durability: 1, publisherkey: undefined });
for (const size of [1024, 1048576]) {
  group(`limits: max-ws-msg-len of ${size}`, () =>
    withSettings({ "max-ws-msg-len": size }, async () => {
      const binary = Buffer.alloc(size, 0xa5);
      const atLimit = [
        { name: "an object", text: published(size), message: messageOf("x".repeat(size - 11), 1) },
        { name: "plain text", text: "x".repeat(size), message: messageOf("x".repeat(size), 1) },
        { name: "control characters", text: "\u0001".repeat(size), message: messageOf("\u0001".repeat(size), 1) },
        { name: "a binary frame", binary, message: messageOf(binary.toString("base64"), 2) },
      ];
      await open(
        "publisher",
        {},
        atLimit.map((r) => ({ ...r, code: 0 })),
        stored,
      );
      const over = [
        { text: published(size + 1) },
        { text: "x".repeat(size + 1) },
        { text: "\u0001".repeat(size + 1) },
        { binary: Buffer.alloc(size + 1) },
      ];
      await fresh(
        over.map((r, i) => ({ ...r, name: `${atLimit[i].name}, one byte over`, closes: 1009 })),
        { login: base.publisher },
      );
    }),
  );
}
group("limits: max-subscriber-capacity of 5", () =>
  withSettings({ "max-subscriber-capacity": 5 }, async () => {
    await open("subscriber", { capacity: 5 }, [
      ...["6", "6.0", "1024", "1025", "0"].map((value) => row([], "capacity", value, 300)),
      row([], "capacity", "5", 0),
      row([], "capacity", "0.5e1", 0),
    ]);
    await fresh(
      ["6", "6.0", "1024", "1025", "0"].map((value) => ({
        ...row(base.subscriber, "capacity", value, 300),
        closes: NO_CODE,
      })),
    );
  }),
);

/** Asserts that a full queue returns `code` for every form of publish, and that field errors take precedence. */
async function full(code, body) {
  const base210 = [["body", raw(body)]];
  const rows = [
    row(base210, "nothing", "1", code),
    row(base210, "durability", "0", code, { context: "1.50" }),
    row(base210, "delay", "-1", 203),
    row(base210, "body", "5", 200),
    row(base210, "context", "null", 101),
  ];
  const whole = [
    { name: "plain text", text: body, code },
    { name: "a binary frame", binary: Buffer.from(body), code },
  ];
  await open("publisher", {}, [...rows, ...whole]);
  await open("admin", {}, carry(added, rows));
  await fresh(inLogin(base.publisher, rows));
  await open("publisher", { queuetype: "copy" }, [
    { ...row(base210, "nothing", "1", 0), keys: ["status", "subscribers"] },
  ]);
}

/** Adds `count` messages with this body while `use` runs, and deletes them afterwards. */
async function filled(count, body, use) {
  const ids = [];
  for (let i = 0; i < count; i++) ids.push((await admin.ask({ cmd: "addmsg", body, delay: 172800 })).id);
  try {
    await use();
  } finally {
    for (const id of ids) assert.deepEqual(await admin.ask({ cmd: "delmsg", id }), { status: "Success." });
  }
}

group("limits: max-messages is reached", () => filled(MESSAGES_MAX - 4, "x", () => full(210, "one more")));
group("limits: max-messages-memory is reached", () =>
  withSettings({ "max-ws-msg-len": 1048576 }, () => filled(9, "x".repeat(900000), () => full(211, "x".repeat(300000)))),
);

// --- Pipelined requests ---

group("pipelining: valid and invalid requests get their replies in order", async () => {
  const mixed = publishing.REFUSED.flatMap((r, i) =>
    i % 20 === 0
      ? [
          {
            name: "a good one between",
            members: [
              ["body", '"x"'],
              ["delay", "7"],
            ],
            code: 0,
            keys: ["id", "status"],
          },
          r,
        ]
      : [r],
  );
  await opened("publisher", { queuetype: "copy" }, async (c) => {
    const rows = publishing.REFUSED_BY_COPY;
    assertNone(await runTogether(c, rows), rows.length);
  });
  await opened("admin", {}, async (c) => {
    const rows = [
      ...settings.REFUSED,
      ...admins.COMMAND,
      ...admins.COMMAND_ACCEPTED,
      ...admins.page("getmsgs", held.durable),
    ];
    assertNone(await runTogether(c, rows), rows.length);
  });
  await opened("publisher", {}, async (c) => {
    const count = mixed.filter((r) => r.code === 0).length;
    assertNone(await runTogether(c, mixed), mixed.length);
    const { csv } = await admin.ask({ cmd: "getmsgs", after: "", count: 1600 });
    const ids = csv
      .split("\n")
      .filter((line) => line.split(",")[2] === "7")
      .map((line) => line.split(",")[0]);
    for (const id of ids) await admin.ask({ cmd: "delmsg", id });
    assert.equal(ids.length, count);
  });
});
group("pipelining: requests after one that closes the connection are ignored", async () => {
  const behind = async (role, more, bad, good) => {
    const c = await cluster.client(role, more);
    c.send(bad);
    c.send(good);
    assert.equal((await c.reply()).code, 100);
    assert.equal(await c.closed, NO_CODE);
    assert.deepEqual(c.frames, []);
  };
  const earlier = await snapshot(admin);
  for (const bad of ["Hello", '{"cmd":"getcfg","cmd":"getcfg"}']) {
    await behind("admin", {}, bad, { cmd: "setcfg", "no-reply-timeout-secs": 77 });
    await behind("admin", {}, bad, { cmd: "addmsg", body: "x" });
    await behind("admin", {}, bad, { cmd: "delmsg", id: held.durable });
    await behind("subscriber", { capacity: 1 }, bad, { capacity: 5 });
    await behind("subscriber", { queuetype: "copy" }, bad, { capacity: 5 });
  }
  await assertUnchanged(admin, earlier);
});

// --- Roles ---

group("roles: a request of another role is rejected", async () => {
  const requests = {
    publish: [["body", '"x"']],
    ack: [
      ["id", raw(UNKNOWN_ID)],
      ["ack", "1"],
    ],
    logout: [["logout", "true"]],
    command: [
      ["cmd", '"setcfg"'],
      ["max-ws-msg-len", "2000"],
    ],
  };
  const all = (list, code) => list.map((name) => ({ name, members: requests[name], code }));
  await open("publisher", {}, all(["ack", "logout", "command"], 206));
  await open("subscriber", { capacity: 1 }, all(["publish", "command"], 304));
  await open("admin", {}, all(["publish", "ack", "logout"], 400));
  await open("subscriber", { queuetype: "copy" }, all(["publish", "ack", "logout", "command"], 306));
});

test("the original process is still running, stops cleanly and has logged no error", async () => {
  const { pid } = cluster.info.nodes[0];
  assert.equal(JSON.parse(cluster.run("status", "--json")).nodes[0].pid, pid);
  for (const id of [held.durable, held.volatile]) assert.equal((await consumer.ask({ id, ack: 1 })).status, "Success.");
  await cluster.command("stop", "1");
  assert.doesNotMatch(cluster.run("logs", "1"), /runtime error|Sanitizer|[Aa]ssertion|level=error/);
});
