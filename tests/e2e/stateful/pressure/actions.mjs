// The actions of the pressure test. Each one uses a feature as a greedy or careless tenant would, and leaves its messages
// and connections behind for the following actions. README.md explains how to add one.
import { execFile } from "node:child_process";
import { rmSync } from "node:fs";
import { join } from "node:path";
import rhea from "rhea";
import { program, sleep } from "../../lib/harness.mjs";
import { EXIT_NOT_FOUND, holdfastctl, mustSucceed } from "../nodes.mjs";
import { ROUTING_ACTIONS } from "./routing.mjs";
import { MIB } from "./small_nodes.mjs";
import { attempt, isClientError, receive, selector } from "./tenant.mjs";

// The final drain has to wait for delays and short leases.
const WAIT_SECS_MAX = 5;
const LOOP_MS_MAX = 30000;
const IMPORT_MS_MAX = 10000;
const LOOP_ERRORS_MAX = 20;
const LARGE_BYTES = 1000000;
const COMMON = { "max-ws-msg-len": MIB, "saved-session-timeout-secs": 10, "lease-secs": WAIT_SECS_MAX };

/** The settings of the queues that each tenant has from the start. */
export const QUEUES = {
  plain: { ...COMMON, "retry-delay-secs": 2, "retry-delay-max-secs": WAIT_SECS_MAX },
  ordered: { ...COMMON, "key-mode": "ordered" },
  fair: { ...COMMON, "key-mode": "fair", "max-deliveries": 2 },
};

const bytes = Buffer.alloc(LARGE_BYTES, "x");
const text = (size) => bytes.toString("latin1", 0, size);
const data = (size) => rhea.message.data_section(bytes.subarray(0, size));
const arn = (service, name) => `arn:aws:${service}:local:000000000000:${name}`;

/** The argument of an action: its random choices, and helpers. */
export class Step {
  constructor(tenant, random, volumesMiB) {
    Object.assign(this, { tenant, random, nodes: tenant.test.nodes });
    const kind = random.pick(["plain", ...Object.keys(QUEUES)]);
    /** One of the tenant's first queues, which the actions share. */
    this.sharedQueue = this.name(kind);
    /** That queue, or a new one whose messages no other action's consumer takes. */
    this.queue = random.chance(0.5) ? this.sharedQueue : this.name(`${kind}${tenant.test.step}`);
    this.settings = QUEUES[kind];
    /** The number of bytes that the action should make the cluster store or hold. */
    this.volume = random.pick(volumesMiB) * MIB;
    this.size = random.pick([200, 20000, 250000, LARGE_BYTES, LARGE_BYTES]);
    /** The number of messages of `size` bytes. */
    this.count = Math.ceil(this.volume / Math.max(this.size, 50000));
    /** The number of queues, subscriptions or links. */
    this.width = Math.min(300, 40 + (2 * this.volume) / MIB);
  }

  name = (suffix) => `${this.tenant.name}-${suffix}`;

  /**
   * Calls request(i) for each i below count, a few at a time, and returns the results of the successful calls. It stops
   * early if many calls fail or the machine is slow.
   */
  repeat = async (count, request) => {
    const [results, errors, end] = [[], [], Date.now() + LOOP_MS_MAX];
    let next = 0;
    await Promise.all(
      Array.from({ length: this.size < 100000 ? 16 : 4 }, async () => {
        while (next < count && errors.length < LOOP_ERRORS_MAX && Date.now() < end)
          await request(next++).then(
            (result) => results.push(result),
            (error) => errors.push(error),
          );
      }),
    );
    for (const error of errors) if (!isClientError(error)) throw error;
    if (errors.length > 0)
      this.tenant.test.log(
        `${this.tenant.name}: ${results.length} of ${Math.ceil(count)} requests succeeded: ${errors[0].message}`,
      );
    return results;
  };

  /** Publishes the volume over AMQP. fields(i) returns further fields of a message. */
  fill = async (fields = () => {}, count = this.count) => {
    const relay = await (await this.tenant.amqp()).relay();
    return this.repeat(count, (i) =>
      relay.send({ to: this.queue, body: data(this.size), application_properties: { n: i }, ...fields(i) }),
    );
  };

  /** Fills the queue, and attaches a consumer that settles a bounded number of messages with settle(delivery). */
  consume = async (settle) => {
    await this.fill();
    let left = 2 * this.count;
    return receive(await this.tenant.amqp(), `queues/${this.queue}`, 8, (delivery, receiver) => {
      settle(delivery);
      if (left-- > 0) receiver.add_credit(1);
    });
  };
}

/** An action has succeeded if it returns a true value other than an empty list. */
export const ACTIONS = {
  // --- Publishers ---

  "publish amqp": ({ fill, random }) => fill(() => ({ durable: true, priority: random.between(0, 9) })),

  "publish keys": ({ fill, random }, keys = random.pick([1, 20, 1000])) => fill((i) => ({ group_id: `k${i % keys}` })),

  "publish delayed": ({ fill, random }) =>
    fill((i) => ({
      group_id: `k${i % 50}`,
      message_annotations: { "x-opt-delivery-delay": random.between(1, WAIT_SECS_MAX * 1000) },
    })),

  "publish expiring": ({ fill, random }) => fill(() => ({ ttl: random.between(1000, 20000) })),

  async "publish content-dedup"({ tenant, name, size, count, repeat }) {
    await tenant.admin("queue declare", { name: name("hashed"), settings: { ...COMMON, "content-dedup": "yes" } });
    const relay = await (await tenant.amqp()).relay();
    return repeat(count, (i) => relay.send({ to: name("hashed"), body: data(size - (i % 100)) }));
  },

  // The schedules run until the final drain. Those that allow overlap publish up to 300 KiB per second.
  "publish schedules": ({ tenant, queue, size, width, repeat }) =>
    repeat(width, (i) =>
      tenant.admin("schedule declare", {
        name: `s${i}`,
        queue,
        body: text(Math.min(size, 32768)),
        overlap: i < 10 ? "allow" : "skip",
        ...(i % 10 === 9 ? { cron: "0 0 29 2 */7", "time-zone": "Europe/Berlin" } : { every: "1s" }),
      }),
    ),

  "publish sqs": ({ tenant, queue, size, count, repeat }) =>
    repeat(count, (i) => tenant.sqs("SendMessage", queue, { MessageBody: text(size), MessageGroupId: `k${i}` })),

  "publish smq": ({ tenant, queue, size, count, repeat }) =>
    repeat(count, () =>
      tenant.smq("POST", `/queues/${queue}/messages`, `<Message><MessageBody>${text(size)}</MessageBody></Message>`),
    ),

  async "publish websocket"({ tenant, random, queue, size, count, repeat }) {
    const [client, durability] = [await tenant.webSocket(queue, "publisher"), random.pick([0, 0, 1, 2])];
    return repeat(count, async () => {
      const reply = await client.ask({
        body: text(size),
        durability,
        ...(durability > 0 && { dedupid: String(random.fraction()) }),
      });
      if (reply.code) throw new Error(JSON.stringify(reply));
    });
  },

  async "publish tiny"({ tenant, queue, volume, repeat }) {
    const client = await tenant.webSocket(queue, "publisher");
    return repeat(volume / MIB, async (batch) => {
      for (let i = 0; i < 100; i++) client.send({ body: "x", durability: 1, publisherkey: `k${batch}-${i}` });
      for (let i = 0; i < 100; i++) await client.reply();
    });
  },

  async "publish job-ids"({ tenant, random, queue, size, count, repeat }) {
    const client = await tenant.webSocket(queue, "publisher");
    const anyJob = () => `job-${random.between(0, 20 * count)}`;
    return repeat(count, async (batch) => {
      const deliverat = Date.now() + random.between(0, WAIT_SECS_MAX * 1000);
      for (let i = 0; i < 20; i++)
        client.send({ body: text(i === 0 ? size : 1), jobid: anyJob(), replace: i % 2 === 0, deliverat });
      for (let i = 0; i < 20; i++) await client.reply();
      const change = { queue, job: anyJob(), "request-id": String(batch) };
      await attempt(
        batch % 2 ? tenant.admin("job cancel", change) : tenant.admin("job reschedule", { ...change, delay: 1 }),
      );
    });
  },

  "publish unread-replies": ({ tenant, queue, width, repeat }) =>
    repeat(width / 10, async () => {
      const client = await tenant.webSocket(queue, "publisher");
      client.socket.pause();
      for (let i = 0; i < 300; i++) client.send({ body: "x", context: text(1000) });
    }),

  // --- Consumers ---

  "consumer healthy": ({ consume }) => consume((delivery) => delivery.accept()),

  "consumer failing": ({ consume }) => consume((delivery) => delivery.modified({ delivery_failed: true })),

  "consumer rejecting": ({ consume }) =>
    consume((delivery) => delivery.reject({ condition: "amqp:internal-error", description: text(1000) })),

  // The large burst keeps a bucket for each key for an hour.
  async "consumer rate-limited"({ tenant, nodes, queue, fill, random }, keys = random.pick([1, 20, 1000])) {
    await fill((i) => ({ group_id: `k${i % keys}`.padEnd(128, "x") }));
    const settings = random.pick([
      { "key-delivery-rate": "1/h", "key-delivery-burst": 1000000 },
      { "key-delivery-rate": "200/s", "key-delivery-burst": 1, "delivery-rate": "1000/s" },
    ]);
    await tenant.admin("queue set", { name: queue, settings });
    const unlimited = ["queue", "set", queue, "key-delivery-rate=unlimited", "delivery-rate=unlimited"];
    tenant.leases.push(() => nodes.command(unlimited, EXIT_NOT_FOUND).then(() => true));
    return receive(await tenant.amqp(), queue, 8, (delivery, receiver) => {
      delivery.accept();
      receiver.add_credit(1);
    });
  },

  // Each outcome has its own long error, and the searches read all of them.
  async "consumer outcomes"({ tenant, name, volume, repeat }) {
    const queue = name("outcomes");
    await tenant.admin("queue declare", { name: queue, settings: { ...COMMON, "on-reject": "discard" } });
    await receive(await tenant.amqp(), `queues/${queue}`, 200, (delivery, receiver) => {
      delivery.reject({ condition: "amqp:internal-error", description: `${delivery.id} ${text(300)}` });
      receiver.add_credit(1);
    });
    const relay = await (await tenant.amqp()).relay();
    return repeat(volume / MIB, async (i) => {
      await Promise.all(Array.from({ length: 100 }, () => relay.send({ to: queue, body: data(1) })));
      return tenant.admin("msg outcomes", { queue, count: 1000, outcome: i % 2 ? "lost" : "discarded" });
    });
  },

  async "consumer never-settling"({ tenant, queue, fill }) {
    await fill();
    return receive(await tenant.amqp(), queue, 5000);
  },

  async "consumer stalled"({ tenant, queue, fill, repeat }) {
    await fill();
    return repeat(4, async () => (await tenant.webSocket(queue, "subscriber", { capacity: 50 })).socket.pause());
  },

  async "consumer unresponsive"({ tenant, queue, fill, repeat }) {
    await fill();
    const login = { capacity: 50, extended: true };
    return repeat(4, async () => (await tenant.webSocket(queue, "subscriber", login)).socket.pause());
  },

  async "consumer stalled-presettled"({ tenant, queue, fill }) {
    await fill();
    const connection = await tenant.amqp();
    await connection.receiver(queue, { snd_settle_mode: 1, credit_window: 1000 });
    return connection.socket.pause();
  },

  async "consumer stalled-sqs"({ tenant, queue, width, fill, repeat }) {
    await fill();
    return repeat(width / 4, () =>
      tenant.sqsUnread(
        "ReceiveMessage",
        queue,
        { MaxNumberOfMessages: 10, VisibilityTimeout: 0, WaitTimeSeconds: WAIT_SECS_MAX },
        4,
      ),
    );
  },

  async "consumer smq"({ tenant, queue, count, fill, repeat }) {
    await fill();
    return repeat(count / 8, (i) =>
      tenant.smq("GET", `/queues/${queue}/messages?numOfMessages=16${i % 2 ? "&peekonly=true" : ""}`),
    );
  },

  async "consumer old-handles"({ tenant, queue, count, fill, repeat }) {
    await fill();
    const received = await repeat(
      count,
      async () => (await tenant.sqs("ReceiveMessage", queue, { VisibilityTimeout: 0 })).Messages?.[0]?.ReceiptHandle,
    );
    const handles = received.filter(Boolean);
    return repeat(handles.length, (i) => {
      const change = (VisibilityTimeout) =>
        tenant.sqs("ChangeMessageVisibility", queue, { ReceiptHandle: handles[i], VisibilityTimeout });
      tenant.leases.push(() => change(0));
      return change(3600);
    });
  },

  // The first message of a queue stays in memory, so the consumers accept it and hold the second one.
  async "consumer many-queues"({ tenant, name, volume, width, fill, repeat }) {
    for (const size of [20000, volume / width]) await fill((i) => ({ to: name(`wide${i}`), body: data(size) }), width);
    const connection = await tenant.amqp();
    return repeat(width, (i) =>
      receive(connection, name(`wide${i}`), 2, (delivery, receiver) => receiver.credit > 0 && delivery.accept()),
    );
  },

  async "consumer browsers"({ tenant, queue, count, fill, repeat }) {
    await fill();
    const connection = await tenant.amqp();
    return repeat(12, (i) =>
      receive(
        connection,
        { address: queue, distribution_mode: "copy", filter: selector(`n >= ${(i * count) >> 3}`) },
        1 + (count >> 4),
      ),
    );
  },

  "consumer disconnect": async ({ tenant }) => tenant.disconnect() ?? true,

  // --- Selectors, transactions and topics ---

  async "selector unmatched"({ tenant, queue, fill }) {
    await fill();
    return receive(await tenant.amqp(), { address: queue, filter: selector("n < 0") }, 10);
  },

  async "selector long"({ tenant, queue, width, repeat }) {
    const [connection, links] = [await tenant.amqp(), []];
    // Each shorter selector fits into the memory that the longer ones have left.
    for (const length of [2400, 500, 60]) {
      const filter = selector(`region IN (${Array.from({ length }, (_, i) => `'${i}'`)})`);
      links.push(...(await repeat(width, () => receive(connection, { address: queue, filter }, 0))));
    }
    return links;
  },

  async "selector slow"({ tenant, width, repeat }) {
    const connection = await tenant.amqp();
    const links = await repeat(width, () =>
      receive(connection, { dynamic: true, filter: selector(`p LIKE '%${text(1500)}y'`) }, 1),
    );
    const [relay, transaction] = [await connection.relay(), await (await connection.coordinator()).declare()];
    for (const link of links)
      transaction.send(relay, { to: link.rhea.source.address, body: "x", application_properties: { p: text(5000) } });
    await relay.send({ to: links[0]?.rhea.source.address, body: "the earlier sends have arrived" });
    await transaction.commit();
    return links;
  },

  async "transaction fan-out"({ tenant, name, random, volume, width, repeat }) {
    const [connection, topic] = [
      await tenant.amqp(),
      { address: name(`jms${random.between(0, 1e6)}`), capabilities: ["topic"] },
    ];
    const source = { ...topic, ...(random.chance(0.7) && { durable: 2, expiry_policy: "never" }) };
    await repeat(width, () => receive(connection, source, 1));
    const [sender, transaction] = [await connection.senderTo(topic), await (await connection.coordinator()).declare()];
    for (let i = 0; i < volume / width / 30000; i++) transaction.send(sender, { body: data(30000) });
    await transaction.commit();
    return true;
  },

  "transaction unfinished": ({ tenant, queue, volume, repeat }) =>
    repeat(Math.min(16, volume / MIB / 4), async () => {
      const connection = await tenant.amqp();
      const [sender, transaction] = [
        await connection.senderTo(queue),
        await (await connection.coordinator()).declare(),
      ];
      for (let i = 0; i < 4; i++) transaction.send(sender, { body: data(LARGE_BYTES) });
      await receive(connection, queue, 4, (delivery) => transaction.accept({ delivery }));
    }),

  async "topic catch-up"({ tenant, name, random, volume, width, repeat }) {
    const topic = name(`archived${random.between(0, 1e6)}`);
    const each = (command, fields) =>
      repeat(width / 2, (i) => tenant.admin(command, { name: `${topic}-${i}`, ...fields }));
    await tenant.admin("topic declare", { name: topic });
    await each("subscription declare", { topic });
    await each("subscription pause");
    await repeat(4, () => tenant.sqs("SendMessage", topic, { MessageBody: text(Math.floor(volume / width / 2)) }));
    await each("subscription resume");
    return repeat(4, (i) => tenant.admin("replay start", { subscription: `${topic}-${i}`, from: "1h ago" }));
  },

  async "topic unbound"({ tenant, name, random, volume, width, repeat }) {
    const [topic, { operator }] = [name(`revoked${random.between(0, 1e6)}`), tenant.test];
    await tenant.admin("topic declare", { name: topic, settings: { "archive-max-bytes": 0 } });
    const { secret } = await operator.admin("key create", { name: topic, allow: `${topic}*:admin` });
    const declareAll = (client) =>
      repeat(width / 2, (i) => client.admin("subscription declare", { name: `${topic}-${i}`, topic }));
    await declareAll(new operator.constructor(tenant.test, { id: topic, secret }, random));
    await operator.admin("key delete", { name: topic, unbind: true });
    return repeat(4, () => tenant.sqs("SendMessage", topic, { MessageBody: text(Math.floor(volume / width / 2)) }));
  },

  // The subscriptions share each body, and must still do so after a restart.
  async "topic fan-out"({ tenant, name, random, volume, width, repeat }) {
    const topic = name(`live${random.between(0, 1e6)}`);
    await tenant.admin("topic declare", { name: topic });
    await repeat(width / 4, (i) => tenant.admin("subscription declare", { name: `${topic}-${i}`, topic }));
    return repeat((4 * volume) / width / 250000, () => tenant.sqs("SendMessage", topic, { MessageBody: text(250000) }));
  },

  async "topic sns replay"({ tenant, name, volume, repeat }) {
    const [Name, queues] = [name("rewound.fifo"), 10];
    const TopicArn = arn("sns", Name);
    const attribute = (n, key, value) => ({
      [`Attributes.entry.${n}.key`]: key,
      [`Attributes.entry.${n}.value`]: JSON.stringify(value),
    });
    const policy = attribute(1, "ReplayPolicy", { PointType: "Timestamp", StartingPoint: new Date() });
    await tenant.sns("CreateTopic", {
      Name,
      ...attribute(1, "FifoTopic", true),
      ...attribute(2, "ArchivePolicy", { MessageRetentionPeriod: 1 }),
    });
    let id = 0;
    await repeat(volume / queues / 200000, () =>
      tenant.sns("Publish", { TopicArn, Message: text(200000), MessageGroupId: "g", MessageDeduplicationId: id++ }),
    );
    let count = 0;
    return repeat(queues, async () => {
      const QueueName = name(`rewound${count++}`);
      await tenant.sqs("CreateQueue", undefined, { QueueName });
      return tenant.sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: arn("sqs", QueueName), ...policy });
    });
  },
  async "topic sns"({ tenant, name, volume, repeat }) {
    const [TopicArn, queues] = [arn("sns", name("sns")), 30];
    await tenant.sns("CreateTopic", { Name: name("sns") });
    await repeat(queues, async (i) => {
      await tenant.sqs("CreateQueue", undefined, { QueueName: name(`sns${i}`) });
      await tenant.sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: arn("sqs", name(`sns${i}`)) });
    });
    return repeat(volume / queues / 200000, () => tenant.sns("Publish", { TopicArn, Message: text(200000) }));
  },

  async "consumer snoozing"({ tenant, queue, fill, count }) {
    await fill();
    const client = await tenant.webSocket(queue, "subscriber", { capacity: 8 });
    let snoozed = 0;
    for (let message; snoozed < count && (message = await attempt(client.message(2000))); snoozed++)
      client.send({ id: message.id, ack: 0, snooze: WAIT_SECS_MAX, reason: text(256) });
    return snoozed;
  },

  ...ROUTING_ACTIONS,

  // --- Operators ---

  async "admin redrive"({ tenant, queue, consume }) {
    await consume((delivery) => delivery.reject());
    await sleep(1000);
    return tenant.admin("dlq redrive", { queue, all: true, rate: 100000, yes: true });
  },

  "admin empty-queues": ({ tenant, name, volume, repeat }) =>
    repeat((16 * volume) / MIB, (i) => tenant.sqs("CreateQueue", undefined, { QueueName: name(`empty${i}`) })),

  "admin move": ({ tenant, name, sharedQueue: queue }) =>
    tenant.admin("msg move", { queue, to: name(queue.endsWith("plain") ? "fair" : "plain"), rate: 100000, yes: true }),

  async "admin promote"({ tenant, queue, fill }) {
    await fill((i) => ({
      group_id: `k${i % 50}`,
      message_annotations: { "x-opt-delivery-delay": WAIT_SECS_MAX * 1000 },
    }));
    return tenant.admin("msg promote", { queue, all: true });
  },

  "admin purge": ({ tenant, random, sharedQueue: queue, count }) =>
    tenant.admin(random.pick(["msg purge", "msg purge", "dlq purge"]), {
      queue,
      ...random.pick([{}, { count }, { filter: "key=k0" }]),
    }),

  "admin search": ({ tenant, sharedQueue: queue, repeat }) =>
    repeat(4, () => tenant.admin("msg search", { queue, match: "absent" })),

  "admin history": ({ tenant, repeat }) =>
    repeat(4, (i) => tenant.admin("msg history", { id: i % 2 ? "k0" : "absent" })),

  async backup({ tenant, nodes, name, random, sharedQueue: queue }) {
    const [file, socket] = [
      join(nodes.cluster.dir, `backup-${random.fraction()}`),
      ["--socket", nodes.pick(random).socket],
    ];
    const { exit } = await holdfastctl(
      ...socket,
      "backup",
      file,
      ...random.pick([["--with-archive"], ["--queue", queue]]),
    );
    if (exit === 0) {
      await mustSucceed("backup", "verify", file);
      await attempt(tenant.admin("queue delete", { name: name("restored") }));
      // An import waits for memory and disk space without a limit, so the operator interrupts it.
      const restore = [...socket, "queue", "restore", queue, file, "--as", name("restored")];
      await new Promise((done) =>
        execFile(program("ctl", "holdfastctl"), restore, { timeout: IMPORT_MS_MAX, killSignal: "SIGKILL" }, done),
      );
    }
    rmSync(file, { force: true });
    return exit === 0;
  },

  // --- Shortages. A short run performs these last, so that the other actions are not rejected ---

  // JMS topics have no archive, so the subscribers that never read fall behind into the spools.
  async "topic stalled-subscribers"({ tenant, name, random, volume, width, repeat }) {
    const [prefix, size] = [name(`stalled${random.between(0, 1e6)}`), random.pick([250000, 900000, 900000])];
    const topics = Array.from({ length: random.between(3, 5) }, (_, i) => ({
      address: `${prefix}-${i}`,
      capabilities: ["topic"],
    }));
    const [publisher, senders] = [await tenant.amqp(), []];
    for (const topic of topics) senders.push(await publisher.senderTo(topic));
    const stalled = await repeat(Math.min(200, width) / topics.length, async () => {
      const connection = await tenant.amqp();
      for (const source of topics) await connection.receiver("", { source, credit_window: 1000 });
      connection.socket.pause();
    });
    // The healthy subscriber has another access key.
    const healthy = await tenant.test.operator.amqp();
    let received = 0;
    try {
      for (const topic of topics) {
        await receive(healthy, topic, 4, (delivery, receiver) => {
          delivery.accept();
          receiver.add_credit(1);
          received++;
          healthy.wake();
        });
      }
      const sent = await repeat(volume / size, (i) =>
        senders[i % senders.length].send({ body: data(size), durable: true }),
      );
      await healthy
        .when("last message", () => received >= sent.length)
        .catch((error) => tenant.test.log(`${prefix}: ${error.message}`));
      tenant.test.log(
        `${prefix}: received ${received} of ${sent.length} messages beside ${stalled.length * topics.length} stalled subscribers`,
      );
      return stalled.length > 0 && sent.length > 0 && received >= sent.length;
    } finally {
      if (!healthy.error) healthy.end();
    }
  },

  // Takes all the memory that the tenant can get. One queue alone would reach its own limit first. Each message
  // has its own link, because only a consumer with nothing in flight may take the memory that publishers need.
  async "consumer hoarding"({ tenant, name, fill }) {
    const [connection, sent] = [await tenant.amqp(), []];
    for (let i = 0; i < 200; i++) await receive(connection, name(`hoard${i % 2}`), 1);
    for (const size of [LARGE_BYTES, 20000])
      sent.push(...(await fill((i) => ({ to: name(`hoard${i % 2}`), body: data(size) }), 100)));
    return sent;
  },

  "follower paused": (step) => step.nodes.pauseFollower(step.random, () => ACTIONS["consumer healthy"](step)),

  // The disks stay full until the end of the round.
  async "disk full"(step) {
    const { nodes, random } = step;
    await ACTIONS["consumer failing"](step);
    return nodes.fillDisks(random.chance(0.7) ? nodes.all : [random.pick(nodes.all)], random.pick([0, 20, 100]) * MIB);
  },
};
