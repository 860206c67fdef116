// Tries each publish and retry setting through each protocol, and compares the effect with the protocols that
// "queue explain" lists. Also tests the other rules of publish admission. Clients connect to a follower.
import assert from "node:assert/strict";
import { readFileSync } from "node:fs";
import { after, afterEach, before, test } from "node:test";
import rhea from "rhea";
import * as amqp091 from "../amqp091/support.mjs";
import { Connection } from "../lib/amqp.mjs";
import { Api } from "../lib/api.mjs";
import * as batch from "../lib/batch.mjs";
import { Client, Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, smqRequest, sqsRequest } from "../lib/sqs_smq.mjs";

const HOUR_MS = 3600000;
let cluster, leader, node, key, api, amqp, connection091;
let queues = 0;
const clients = [];

before(
  async () => {
    cluster = await Cluster.up();
    leader = await cluster.waitLeader();
    node = cluster.info.nodes.find(({ id }) => id !== leader);
    key = cluster.ctl(leader, "key", "create", "all", "--allow", "*:publish,consume,inspect,manage,admin");
    api = new Api(cluster, node.id, key);
    await until(async () => (await api.status("key/self")) === 200);
    amqp = await Connection.open(node.amqp, { key });
    connection091 = await amqp091.connect(node.amqp, { key });
  },
  { timeout: 120000 },
);
afterEach(() => Promise.all(clients.splice(0).map((client) => client.drop())));
after(async () => {
  await amqp091.closeAll();
  amqp?.end();
  return cluster?.down();
});

async function create(settings = {}, noun = "queue", more = {}) {
  const name = `q${++queues}`;
  await api.ok(`${noun}/declare`, { name, settings, ...more });
  return name;
}

async function logIn(queue, role, fields) {
  const client = await until(() => Client.open(node.url + queue, cluster.ca));
  clients.push(client);
  client.loginReply = await client.ask({
    username: key.id,
    password: key.secret,
    role,
    queuetype: "distribute",
    ...fields,
  });
  return client;
}

const show = (name) => api.ok("queue/show", { name });
const first = async (queue, state) => (await api.ok("msg/search", { queue, state })).messages[0];
const errorOf = (promise) =>
  promise.then(
    () => undefined,
    (error) => error.message,
  );
const sqs = (action, parameters) => HttpConnection.once(node.sqs, sqsRequest(key, action, parameters));
const smq = (method, queue, query, body) =>
  HttpConnection.once(node.sqs, smqRequest(key, method, `/queues/${queue}/messages${query}`, body));
const httpError = ({ status, text }) => (status < 300 ? undefined : text);
const amqpMessage = ({ body, delay, ttl }) => ({
  body,
  message_id: ++queues,
  ttl: ttl && 1000 * ttl,
  message_annotations: delay && { "x-opt-delivery-delay": 1000 * delay },
});

/** The ways to publish, as [protocol, name, send]. send(queue, { body, delay, ttl }) returns the error text, if any. */
const PUBLISHERS = [
  ["websocket", "request", async (q, m) => (await (await logIn(q, "publisher")).ask(m)).reason],
  ["websocket", "login", async (q, m) => (await logIn(q, "publisher", m)).loginReply.reason],
  ["websocket", "addmsg", async (q, m) => (await (await logIn(q, "admin")).ask({ cmd: "addmsg", ...m })).reason],
  [
    "websocket-extended",
    "request",
    async (q, m) => (await (await logIn(q, "publisher", { extended: true })).ask(m)).reason,
  ],
  [
    "websocket-extended",
    "batch",
    async (q, m) => (await batch.publish(await logIn(q, "publisher", { extended: true, batch: true }), [m]))[0].reason,
  ],
  [
    "websocket-extended",
    "ack",
    async (q, m) => {
      const consumer = await logIn(await withMessage(await create()), "subscriber", { extended: true, capacity: 1 });
      return (await consumer.ask({ acks: [(await consumer.message()).id], publish: [{ to: q, ...m }] })).reason;
    },
  ],
  [
    "sqs",
    "request",
    async (q, m) => httpError(await sqs("SendMessage", { QueueUrl: q, MessageBody: m.body, DelaySeconds: m.delay })),
  ],
  [
    "smq",
    "request",
    async (q, m) =>
      httpError(
        await smq(
          "POST",
          q,
          "",
          `<Message><MessageBody>${m.body}</MessageBody>${m.delay ? `<DelaySeconds>${m.delay}</DelaySeconds>` : ""}</Message>`,
        ),
      ),
  ],
  ["amqp", "link", async (q, m) => errorOf((await amqp.senderTo(q)).send(amqpMessage(m)))],
  ["amqp", "relay", async (q, m) => errorOf((await amqp.relay()).send({ to: q, ...amqpMessage(m) }))],
  [
    "amqp",
    "transaction",
    async (q, m) => {
      const transaction = await (await amqp.coordinator()).declare();
      transaction.send(await amqp.relay(), { to: q, ...amqpMessage(m) });
      return errorOf(transaction.commit());
    },
  ],
  ["amqp-restricted", "link", async (q, m) => errorOf((await amqp.sender(q)).send(amqpMessage(m)))],
  [
    "amqp091",
    "publish",
    async (q, m) => errorOf(amqp091.publish(await amqp091.openChannel(connection091), "", q, m.body)),
  ],
];

async function withMessage(queue) {
  assert.equal((await sqs("SendMessage", { QueueUrl: queue, MessageBody: "x" })).status, 200);
  return queue;
}

const failByWebSocket = (extended) => async (q, rejects) => {
  const consumer = await logIn(q, "subscriber", { extended, capacity: 1 });
  assert.equal(
    (await consumer.ask({ id: (await consumer.message()).id, ack: 0, ...(!rejects && { retry: true }) })).reason,
    undefined,
  );
  await consumer.ask({ logout: true });
};
const failByAmqp = (prefix) => async (q, rejects) => {
  const receiver = await amqp.receiver(q, { source: prefix + q });
  await receiver.settle(
    await receiver.receive(),
    ...(rejects ? ["rejected"] : ["modified", { delivery_failed: true }]),
  );
};
async function failByAmqp091(q, rejects) {
  const channel = await amqp091.openChannel(connection091);
  channel.reject(await amqp091.get(channel, q, { noAck: false }), !rejects);
  await channel.close();
}

/** The ways to fail one delivery. fail(queue, rejects) rejects the message if the protocol can, or else returns it. */
const CONSUMERS = [
  ["websocket", "nack", failByWebSocket(false)],
  ["websocket-extended", "nack", failByWebSocket(true)],
  ["sqs", "lease", (q) => sqs("ReceiveMessage", { QueueUrl: q }).then(() => leaseEnd(q))],
  ["smq", "lease", (q) => smq("GET", q, "").then(() => leaseEnd(q))],
  ["amqp", "outcome", failByAmqp("")],
  ["amqp-restricted", "outcome", failByAmqp("queues/")],
  ["amqp091", "reject", failByAmqp091],
];
const leaseEnd = (q) => until(async () => !(await first(q, "in_flight")));

const publishing = (bodies, hasEffect) => [
  PUBLISHERS,
  async (q, send) => {
    for (const body of bodies) await send(q, { body });
    return hasEffect(await show(q), q);
  },
];
const failing = (hasEffect, rejects) => [
  CONSUMERS,
  async (q, fail) => {
    await fail(await withMessage(q), rejects);
    return hasEffect(await show(q), q);
  },
];
const dueInMs = async (q) => ((await first(q, "retrying")) ?? (await first(q, "delayed")))?.ready_ms - Date.now();

const LONG_BACK_OFF = { "retry-delay-max-secs": 168 * 3600, "retry-delay-secs": 100 * 3600 };
/** Only a maximum above the delay allows jitter. One jitter can be too small to see, so there is a second attempt. */
async function hasJitter(q, fail) {
  const [, isLater] = failing(async (_, name) => (await dueInMs(name)) > 100 * HOUR_MS);
  return (await isLater(q, fail)) || isLater(await create({ ...LONG_BACK_OFF, "lease-secs": 0 }), fail);
}

/** Each row tests its first setting. The other settings make the effect visible. A third element lists the
 * protocols to which the tested value is limited. */
const ROWS = [
  [{ "delay-secs": 600 }, publishing(["a"], (s) => s.delayed === 1)],
  [{ "max-message-bytes": 100 }, publishing(["a", "b".repeat(101)], (s) => s.messages === 1)],
  [{ "max-messages": 1 }, publishing(["a", "b"], (s) => s.messages === 1)],
  [{ "default-durability": 2 }, publishing(["a"], async (_, q) => (await first(q)).durability === 2)],
  [{ "content-dedup": "yes" }, publishing(["a", "a", "b"], (s) => s.messages === 2)],
  [{ "max-deliveries": 1 }, failing((s) => s.dead_letter === 1)],
  [{ "on-exhausted": "discard", "max-deliveries": 1 }, failing((s) => s.messages === 0)],
  [{ "dead-letter-queue": "demo", "max-deliveries": 1 }, failing((s) => s.messages === 0)],
  [{ "exhaust-on": "delivery", "max-deliveries": 1 }, failing((s) => s.dead_letter === 0), ["sqs", "smq"]],
  [{ "on-reject": "discard" }, failing((s) => s.messages === 0, true)],
  [{ "retry-delay-secs": 3600 }, failing(async (_, q) => (await dueInMs(q)) > HOUR_MS / 2)],
  [LONG_BACK_OFF, [CONSUMERS, hasJitter]],
];

for (const [settings, [ways, hasEffect], only] of ROWS) {
  const [setting] = Object.keys(settings);
  test(`${setting}=${settings[setting]} takes effect in the protocols that the settings table lists`, async () => {
    const { protocols } = (await api.ok("queue/explain", { name: "demo" })).settings.find(
      ({ name }) => name === setting,
    );
    const effective = [];
    for (const [protocol, name, use] of ways) {
      if (await hasEffect(await create({ ...settings, "lease-secs": 0 }), use)) effective.push(`${protocol} ${name}`);
    }
    assert.deepEqual(
      effective,
      ways
        .filter(([protocol]) => (only ?? protocols).includes(protocol))
        .map(([protocol, name]) => `${protocol} ${name}`),
    );
  });
}

for (const [rate, burst] of [
  ["delivery-rate", "delivery-burst"],
  ["key-delivery-rate", "key-delivery-burst"],
]) {
  test(`every way to receive takes from the same ${rate}`, async () => {
    const ways = [
      (q) => logIn(q, "subscriber", { capacity: 10 }),
      (q) => logIn(q, "subscriber", { extended: true, capacity: 10 }),
      (q) => sqs("ReceiveMessage", { QueueUrl: q, MaxNumberOfMessages: 10 }),
      (q) => smq("GET", q, "?numOfMessages=10"),
      (q) => amqp.receiver(q, { source: q, credit_window: 10 }),
      (q) => amqp.receiver(q, { snd_settle_mode: 1, credit_window: 10 }),
      async (q) => amqp091.consume(await amqp091.openChannel(connection091), q),
    ];
    for (const receive of ways) {
      const q = await create({ [rate]: "1/h", [burst]: 2 });
      for (let i = 0; i < 4; i++) await sqs("SendMessage", { QueueUrl: q, MessageBody: "x", MessageGroupId: "a" });
      await receive(q);
      await until(async () => (await show(q)).delivered_total >= 2);
      await sqs("ReceiveMessage", { QueueUrl: q });
      const { delivered_total, settings } = await show(q);
      assert.deepEqual([delivered_total, settings[rate]], [2, "1/h"], String(receive));
    }
    assert.throws(() => cluster.ctl(leader, "queue", "set", "demo", `${rate}=10/y`), /'10\/y' is not a rate such as/);
  });
}

test("content-dedup compares decoded bodies across protocols, unless a message has its own id", async () => {
  const q = await create({ "content-dedup": "yes" });
  const body = 'a "quoted"\nbödy';
  for (const [, , send] of PUBLISHERS) assert.equal(await send(q, { body }), undefined);
  await (await amqp.senderTo(q)).send({ body: rhea.message.data_section(Buffer.from(body)) });
  const publisher = await logIn(q, "publisher");
  assert.equal((await publisher.ask({ body: Buffer.from(body).toString("base64"), type: 2 })).id, (await first(q)).id);
  assert.equal((await show(q)).messages, 1);
  await publisher.ask({ body, dedupid: "own" });
  assert.equal((await show(q)).messages, 2);
});

test("a delay that outlasts the message is rejected with both values, except in SQS and SMQ", async () => {
  const q = await create({ "retention-secs": 600 });
  const delaying = PUBLISHERS.filter(([protocol]) => protocol !== "amqp091"); // It can delay only through an exchange.
  for (const [protocol, name, send] of delaying) {
    assert.equal(await send(q, { body: "x", delay: 599, ttl: 600 }), undefined, name);
    const error = await send(q, { body: "x", delay: 700 });
    if (protocol === "sqs" || protocol === "smq") {
      assert.equal(error, undefined);
      continue;
    }
    assert.match(error, /retention-secs.* 700 s.* 600 s/, name);
    assert.match(await send(q, { body: "x", delay: 50, ttl: 50 }), /time to live.* 50 s.* 50 s/, name);
  }
  assert.equal((await show(q)).messages, delaying.length + 2);
});

test("a topic applies content-dedup, and accepts a delay beyond the retention of a subscription", async () => {
  const topic = await create({ "content-dedup": "yes" }, "topic");
  const all = await create({}, "subscription", { topic });
  const short = await create({ "retention-secs": 600 }, "subscription", { topic, kinds: "short" });
  const sender = await amqp.senderTo(`topic://${topic}`);
  const send = (subject, delay) => sender.send({ subject, ...amqpMessage({ body: subject, delay }) });
  for (const [subject, delay] of [
    ["long", 700],
    ["short", 700],
    ["short", 700],
  ])
    await send(subject, delay);
  assert.deepEqual([(await show(all)).messages, (await show(short)).messages], [2, 1]);
});

test("queue:// and topic:// reach a queue and a topic in both directions", async () => {
  for (const source of ["queue://MOL.REQ.a", "topic://MOL.INFO"]) {
    const receiver = await amqp.receiver("", { source });
    await (await amqp.senderTo(source)).send({ body: "link" });
    await (await amqp.relay()).send({ to: source, body: "relay" });
    for (const body of ["link", "relay"]) assert.equal((await receiver.receive()).body, body);
  }
  await show("MOL.REQ.a");
  await api.ok("topic/show", { name: "MOL.INFO" });
});

test("the scheduling fields of other AMQP brokers override delay-secs", async () => {
  for (const fields of [
    (ms) => ({ message_annotations: { "x-opt-scheduled-enqueue-time": new Date(ms) } }),
    (ms) => ({ message_annotations: { _AMQ_SCHED_DELIVERY: ms } }),
    (ms) => ({ application_properties: { other: 1, _AMQ_SCHED_DELIVERY: ms } }),
  ]) {
    const q = await create({ "delay-secs": 600 });
    const sender = await amqp.senderTo(q);
    await sender.send({ body: "later", ...fields(Date.now() + 5 * HOUR_MS) });
    assert.equal(Math.round((await dueInMs(q)) / HOUR_MS), 5);
    await sender.send({ body: "now", ...fields(1) });
    assert.equal((await show(q)).delayed, 1);
  }
});

for (const [protocol, , fail] of CONSUMERS)
  test(`the max-deliveries of a dedicated queue is its number of deliveries in ${protocol}`, async () => {
    const topic = await create({}, "topic");
    const name = await create({ "retry-delay-max-secs": 1, "lease-secs": 1 }, "subscription", { topic });
    assert.equal((await (await logIn(topic, "publisher")).ask({ body: "x" })).reason, undefined);
    assert.equal((await show(name)).settings["max-deliveries"], 5);
    for (let delivery = 1; delivery <= 5; delivery++) {
      await until(() => first(name, "waiting"));
      await fail(name);
      await leaseEnd(name);
    }
    assert.equal((await show(`${name}.dlq`)).messages, 1);
  });

test("no retry setting changes another", async () => {
  const name = await create({});
  const expected = (await show(name)).settings;
  assert.equal(expected["max-deliveries"], "auto");
  const changes = [
    { "max-deliveries": 3 },
    { "exhaust-on": "delivery" },
    { "retry-delay-secs": 7 },
    { "max-deliveries": "auto" },
    { "exhaust-on": "failure" },
  ];
  for (const settings of changes) {
    await api.ok("queue/set", { name, settings });
    assert.deepEqual((await show(name)).settings, Object.assign(expected, settings));
  }
  for (const value of ["0", "unlimited"])
    assert.match(printed("--socket", node.socket, "queue", "set", name, `max-deliveries=${value}`), /ies +unlimited/);
});

test("settings, quotas, options and filters take units, but SQS and SMQ parameters do not", async () => {
  const name = await create({ "retention-secs": "7d", "max-message-bytes": "256KiB" });
  cluster.ctl(leader, "queue", "set", name, "lease-secs=1h30m", "--timeout", "1m");
  const { settings } = await show(name);
  assert.deepEqual(
    [settings["retention-secs"], settings["max-message-bytes"], settings["lease-secs"]],
    [604800, 262144, 5400],
  );
  for (const wrong of [{ "lease-secs": "500ms" }, { "lease-secs": "1KiB" }, { "max-messages": "5m" }])
    assert.equal(await api.status("queue/set", { name, settings: wrong }), 400);
  await api.ok("dlq/redrive", { queue: name, all: true, filter: "older=2h", "dry-run": true });

  await api.ok("key/create", { name, allow: `${name}:publish`, settings: { "max-stored-bytes": "1GiB" } });
  assert.equal((await api.ok("key/show", { name })).quotas["max-stored-bytes"].limit, 2 ** 30);
  await api.ok("key/rotate", { name, keep: "1h" });

  assert.equal((await sqs("SetQueueAttributes", { QueueUrl: name, Attributes: { DelaySeconds: "1m" } })).status, 400);
  assert.equal((await smq("GET", name, "?waitseconds=1s")).status, 400);
});

test("new queues differ from the defaults exactly as the table in protocols.md states", async () => {
  const page = readFileSync(new URL("../../../docs/reference/protocols.md", import.meta.url), "utf8");
  const [header, , ...rows] = /^\| Setting \| Default [^]*?(?=\n\n)/m
    .exec(page)[0]
    .split("\n")
    .map((line) =>
      line
        .replaceAll("`", "")
        .split(/ *\| */)
        .slice(1, -1),
    );
  const creators = {
    Default: (name) => api.ok("queue/create", { name }),
    SQS: (QueueName) => sqs("CreateQueue", { QueueName }),
    "SQS FIFO": (QueueName) => sqs("CreateQueue", { QueueName, Attributes: { FifoQueue: "true" } }),
    SMQ: (name) => HttpConnection.once(node.sqs, smqRequest(key, "PUT", `/queues/${name}`)),
    AMQP: (name) => amqp.senderTo(name),
    "AMQP queues/NAME": (name) => amqp.senderTo(`queues/${name}`),
    Subscription: async (name) => api.ok("subscription/declare", { name, topic: await create({}, "topic") }),
  };
  async function valuesOf(name) {
    const { settings } = await api.ok("queue/explain", { name });
    return Object.fromEntries(settings.map((setting) => [setting.name, setting.text]));
  }
  assert.deepEqual(header.slice(1), Object.keys(creators));
  const defaults = await valuesOf(await create());
  for (const [title, creator] of Object.entries(creators)) {
    const name = `q${++queues}${title.endsWith("FIFO") ? ".fifo" : ""}`;
    await creator(name);
    const listed = Object.fromEntries(rows.map((row) => [row[0], row[header.indexOf(title)] || row[1]]));
    for (const [setting, value] of Object.entries(await valuesOf(name)))
      if (setting in defaults) assert.equal(value, listed[setting] ?? defaults[setting], `${title}: ${setting}`);
  }
});

test("queue show lists only the changed settings, and queue explain groups all settings", async () => {
  const name = await create({ "retention-secs": 604800, "max-ws-msg-len": 2048 });
  const print = (verb) => printed("--socket", node.socket, "queue", verb, name);
  const [, changed, ...others] = print("show").replace(/ +/g, " ").split("\n\n");
  assert.equal(changed, "Changed settings:\n max-ws-msg-len 2KiB (default 64KiB)\n retention-secs 7d (default 0)");
  assert.deepEqual(others, [`All other settings have their defaults. 'queue explain ${name}' lists them.\n`]);
  assert.match(
    printed("--socket", node.socket, "queue", "show", await create()),
    /\.\n\nAll settings have their defaults/,
  );
  const explained = print("explain");
  assert.match(explained, /^Retention:\n {2}retention-secs=7d$[^]*^Base protocol:$/m);
  for (const setting of ["on-reject", "on-exhausted"])
    assert.match(
      explained.replace(/\s+/g, " "),
      new RegExp(`${setting}=auto [^=]*auto discards it only in a queue that AMQP 0-9-1 has declared`),
    );
  assert.deepEqual(explained.match(/(?<=^ {2})[a-z-]+(?==)/gm).sort(), Object.keys((await show(name)).settings).sort());
});

test("a queue stores auto in place of a limit of the release or the machine, and the protocols report the number", async () => {
  const automatic = { "max-message-bytes": "auto", "max-tasks": "auto", "max-subscriber-capacity": "auto" };
  const name = await create();
  const values = async () => {
    const { settings } = await show(name);
    return Object.keys(automatic).map((setting) => settings[setting]);
  };
  assert.deepEqual(await values(), ["auto", "auto", "auto"]);
  await api.ok("queue/set", {
    name,
    settings: { "max-message-bytes": 9, "max-tasks": 8, "max-subscriber-capacity": 7 },
  });
  assert.deepEqual(await values(), [9, 8, 7]);
  await api.ok("queue/set", { name, settings: automatic });
  assert.deepEqual(await values(), ["auto", "auto", "auto"]);
  const config = await (await logIn(name, "admin", { extended: false })).ask({ cmd: "getcfg" });
  assert.ok(config["max-tasks"][1] >= 1000);
  assert.equal(config["max-subscriber-capacity"][1], 1024);
  const request = sqsRequest(key, "GetQueueAttributes", { QueueUrl: name, AttributeNames: ["MaximumMessageSize"] });
  assert.match((await HttpConnection.once(node.sqs, request)).text, /"1048576"/);
});
