// Crosses every place where a message can be with every operation on a whole queue.
//
// Each cell of STORAGE x OPERATIONS x LAYOUTS has its own queue, with messages in all PLACES. After the operation, each
// body must exist exactly once, unless the operation was meant to delete it and its result has counted it.
import assert from "node:assert/strict";
import { readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, printed, until } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";

const EACH = 3; // The number of messages in each place.
const LONG_SECS = 900;

/** The settings of the two clusters. Each is the target of the other's moves and restores. */
const STORAGE = { resident: {}, paged: { "resident-bytes": 2048 } };

/** The kinds of queues. `dlq` is the suffix of the dead-letter queue, and `lag` is why messages stay in the archive. */
const LAYOUTS = {
  plain: {},
  shared: { dlq: "-dead" },
  dedicated: { dlq: ".dlq", topic: [] },
  full: { dlq: ".dlq", topic: [], lag: "full" },
  bound: { topic: [], lag: "full" },
  paused: { topic: [], lag: "paused" },
  spool: { topic: ["archive-max-bytes=0"], lag: "paused" },
};
const PAGED_LAYOUTS = ["plain", "shared", "dedicated", "bound"]; // The others page out in the same ways.

/** How messages get into each place, in this order. */
const PLACES = {
  async leased(q, publish) {
    await publish();
    await q.receive(q.name, EACH);
  },
  dead: (q, publish) => publish().then(() => q.deliver({ ack: 0 })),
  retrying: (q, publish) => publish().then(() => q.deliver({ ack: 0, retry: LONG_SECS })),
  session: (q, publish) => publish().then(() => q.deliver()),
  delayed: (q, publish) => publish({ delay: LONG_SECS }),
  ready: (q, publish) => publish(),
  async archived(q, publish) {
    if (!q.lag) return;
    await q.on.ask(q.lag === "full" ? `queue set ${q.name} max-messages=1` : `subscription pause ${q.name}`);
    await publish();
    assert.equal((await q.on.ask(`subscription show ${q.name}`)).lag, EACH);
  },
};
const WAITING = ["retrying", "delayed", "ready", "archived"];

const purged = (result) => ({ deleted: result.purged + (result.skipped ?? 0), remaining: result.remaining_archived });

/** Runs a command that deletes `name`. Its reply and the audit log must both have the discarded lag. */
async function remove(q, command, name) {
  const { messages, lag } = await q.on.ask(`${command} ${name}`);
  if (q.lag) assert.deepEqual((await q.on.ctl(`audit ${name}`)).out.match(/\blag=\d+/g), [`lag=${lag}`]);
  return { deleted: messages + lag };
}

/** `once` runs for all queues together, and then `each` for every queue to which the operation `applies`. It returns the
 * counts that the command has reported. `deletes` lists the places whose messages may disappear. `isLeft` selects the
 * messages that must be reported as remaining, which by default are those that are still in these places. */
const OPERATIONS = {
  "queue restore and topic restore": {
    once: (node) => node.json(`backup ${node.path("queues.backup")}`),
    async each(q) {
      const file = q.on.path("queues.backup");
      q.on = q.on.other;
      if (q.topic) await q.on.json(`topic restore ${q.entry} ${file}`);
      if (q.dlq === "-dead") await q.on.json(`queue restore ${q.name}-dead ${file}`);
      await q.on.json(`queue restore ${q.name} ${file}`);
    },
  },
  "queue move and topic move": {
    async each(q) {
      const line = `${q.topic ? "topic" : "queue"} move ${q.entry} --to ${q.on.other.name} --yes --drain 0`;
      const { code, err } = await q.on.ctl(line, "--work-dir", q.on.cluster.dir);
      if (q.lag && code !== 0) return assert.match(err, /behind/);
      assert.equal(code, 0, err);
      q.on = q.on.other;
    },
  },
  "msg move": {
    async each(q) {
      q.target = `${q.name}-to`;
      await q.on.ask(`queue create ${q.target}`);
      return q.on.task(`msg move --queue ${q.name} --to ${q.target}`);
    },
    isLeft: (m, q) => m.queue === q.name || m.queue === `${q.name}.dlq`,
  },
  "dlq redrive": {
    async each(q) {
      await q.on.ask(`queue set ${q.name} max-messages=1000`); // A redrive waits while its target is full.
      assert.equal((await q.on.task(`dlq redrive --queue ${q.name} --all`)).moved, EACH);
    },
    revives: true,
  },
  "msg purge": { each: (q) => q.on.ask(`msg purge --queue ${q.name}`).then(purged), deletes: WAITING },
  "msg purge --all": {
    each: (q) => q.on.ask(`msg purge --queue ${q.name} --all`).then(purged),
    deletes: [...WAITING, "leased", "session"],
  },
  "purge over WebSocket": {
    applies: (layout) => layout.lag,
    async each(q) {
      const admin = await q.on.client(q.name, "admin");
      const sum = { purged: 0 };
      for (let reply = { more: true }; reply.more;) {
        reply = await admin.ask({ cmd: "purge", state: "waiting", count: 1000, after: reply.last });
        assert.equal(reply.code, undefined, reply.reason);
        sum.purged += reply.count;
        sum.remaining_archived = reply.lag;
      }
      await admin.drop();
      return purged(sum);
    },
    deletes: WAITING,
  },
  "dlq purge": { each: (q) => q.on.ask(`dlq purge --queue ${q.name}`).then(purged), deletes: ["dead"] },
  "queue delete": {
    each: (q) => remove(q, "queue delete", q.name),
    deletes: Object.keys(PLACES),
    isLeft: (m, q) => m.queue !== `${q.name}-dead`,
  },
  "deletion of the dead-letter queue": {
    applies: (layout) => layout.dlq === "-dead",
    each: (q) => remove(q, "queue delete", `${q.name}-dead`),
    deletes: ["dead"],
  },
  "topic delete": {
    applies: (layout) => layout.topic,
    each: (q) => remove(q, "topic delete", q.entry),
    deletes: ["archived"],
  },
  "subscription unbind": {
    applies: (layout) => layout.topic,
    each: (q) => remove(q, "subscription unbind", q.name),
    deletes: ["archived"],
  },
  "cluster restore": {
    async once(node) {
      const [file, config] = [node.path("cluster.backup"), node.path("node1/holdfast.conf")];
      await node.json(`backup ${file}`);
      await node.cluster.command("kill", "1");
      rmSync(node.path("node1/data"), { recursive: true });
      writeFileSync(config, readFileSync(config, "utf8").replace(/^cluster-token = .*/m, "$&-restored"));
      printed("restore", file, "--config", config);
      await node.cluster.command("start", "1");
      await until(() => node.json("topic list"));
    },
  },
};

/** A cluster of one node. */
class Node extends Topics {
  path(name) {
    return join(this.cluster.dir, name);
  }

  /** Starts a task and returns its result. */
  async task(line) {
    let task = await this.ask(line);
    await until(async () => (task = await this.ask(`task show ${task.task}`)).state !== "running", undefined, 5);
    assert.equal(task.state, "finished");
    return task;
  }
}

/** The queue of one cell, with its topic and its dead-letter queue. */
class Queue {
  sent = [];

  constructor(on, name, layout) {
    Object.assign(this, layout, { on, name, entry: layout.topic ? `${name}-topic` : name });
  }

  async create() {
    const { on, name, entry, dlq, topic } = this;
    const settings = [
      `saved-session-timeout-secs=${LONG_SECS}`,
      ...(dlq === "-dead" ? [`dead-letter-queue=${name}-dead`] : []),
    ];
    if (topic) on.made[entry] = await on.ask(`topic create ${entry}`, ...topic);
    if (dlq === "-dead") await on.ask(`queue create ${name}-dead`);
    on.made[name] = await on.ask(
      dlq === ".dlq" ? `subscription create ${name} --topic ${entry}` : `queue create ${name}`,
      ...settings,
    );
    if (topic && dlq !== ".dlq") await on.ask(`subscription bind ${name} --topic ${entry}`);
  }

  async fill() {
    const publisher = await this.on.client(this.entry, "publisher");
    for (const [place, put] of Object.entries(PLACES))
      await put(this, async (fields) => {
        const labels = Array.from({ length: EACH }, (_, i) => `${place} ${i}`);
        for (const label of labels) publisher.send({ body: label.padEnd(1000), durability: 1, ...fields });
        for (const label of labels) assert.equal((await publisher.reply()).status, "Success.", label);
        this.sent.push(...labels);
      });
    await publisher.drop();
  }

  /** Delivers the next messages to the queue's session, which settles them if there is an `answer`. */
  async deliver(answer) {
    this.consumer ??= await this.on.client(this.name, "subscriber", { capacity: EACH });
    for (let i = 0; i < EACH; i++) {
      const { id } = await this.consumer.message();
      if (answer) assert.equal((await this.consumer.ask({ id, ...answer })).status, "Success.");
    }
  }

  /** Waits until the dead, retrying, delayed and ready messages are on disk, except the next two to be delivered. */
  pagedOut() {
    const paged = async (suffix) => (await this.on.ask(`queue show ${this.name}${suffix}`)).paged_messages;
    return until(async () => (await paged("")) + (this.dlq ? await paged(this.dlq) : 0) >= 4 * EACH - 2);
  }

  /** Leases `count` messages and returns their labels. */
  async receive(queue, count) {
    const { nodes, access_key } = this.on.cluster.info;
    const fields = {
      QueueUrl: `http://localhost/000000000000/${queue}`,
      MaxNumberOfMessages: 10,
      VisibilityTimeout: LONG_SECS,
      WaitTimeSeconds: 20,
    };
    const labels = [];
    while (labels.length < count) {
      const { text } = await HttpConnection.once(nodes[0].sqs, sqsRequest(access_key, "ReceiveMessage", fields));
      const { Messages } = JSON.parse(text);
      assert.ok(Messages?.length, `${queue} has delivered ${labels.length} of ${count} messages: ${text}`);
      labels.push(...Messages.map((m) => m.Body.trim()));
    }
    return labels;
  }

  /** Lets the subscription catch up, and returns all messages of the cell. Checks that the ready ones can be received. */
  async collect() {
    const { on, name } = this;
    if (this.lag) {
      await on.ask(this.lag === "full" ? `queue set ${name} max-messages=1000` : `subscription resume ${name}`);
      await until(async () => !(await on.ask(`subscription show ${name}`))?.lag, undefined, 5);
    }
    const found = [];
    for (const queue of [name, this.target, this.dlq && name + this.dlq].filter(Boolean)) {
      const messages = [];
      for (const state of ["waiting", "delayed", "retrying", "in_flight"])
        messages.push(...(await this.list(queue, state)));
      const ready = messages.filter((m) => m.state === "waiting").map((m) => m.label);
      assert.deepEqual((await this.receive(queue, ready.length)).sort(), ready.sort());
      found.push(...messages.map((m) => (queue === name + this.dlq ? { ...m, state: "dead" } : m)));
    }
    return this.dlq ? found : [...found, ...(await this.list(name, "dead"))];
  }

  /** Returns no messages if the queue does not exist. */
  async list(queue, state, ...from) {
    const { messages = [], next } =
      (await this.on.ask(`msg search --queue ${queue} --state ${state} --count 100`, ...from)) ?? {};
    const page = messages.map((m) => ({ queue, state: m.state, label: m.body.trim() }));
    return next ? [...page, ...(await this.list(queue, state, "--after", next))] : page;
  }
}

const placeOf = (label) => label.split(" ")[0];

async function check(q, { each, deletes = [], revives, isLeft = (m) => deletes.includes(placeOf(m.label)) }) {
  const { deleted = 0, remaining = 0 } = (await each?.(q)) ?? {};
  const found = await q.collect();
  const labels = found.map((m) => m.label);
  const gone = q.sent.filter((label) => !labels.includes(label));
  assert.deepEqual([...labels, ...gone].sort(), q.sent.sort());
  assert.deepEqual({ lost: gone.filter((label) => !deletes.includes(placeOf(label))) }, { lost: [] });
  assert.deepEqual(
    { deleted, remaining },
    { deleted: gone.length, remaining: found.filter((m) => isLeft(m, q)).length },
  );
  for (const { label, state } of found) {
    assert.equal(state === "dead", placeOf(label) === "dead" && !revives, `${label} is ${state}`);
    if (["delayed", "retrying"].includes(placeOf(label)))
      assert.match(state, /delayed|retrying/, `${label} is ${state}`);
  }
}

const nodes = Object.keys(STORAGE).map((name) => Object.assign(new Node(), { name }));
const rows = Object.entries(OPERATIONS).map(([title, operation], number) => {
  const layouts = Object.entries(LAYOUTS).filter(([, layout]) => !operation.applies || operation.applies(layout));
  const queuesOn = (node) =>
    layouts
      .filter(([kind]) => node.name === "resident" || PAGED_LAYOUTS.includes(kind))
      .map(([kind, layout]) => new Queue(node, `${node.name}-${kind}-${number}`, layout));
  return { title, operation, queues: nodes.flatMap(queuesOn) };
});

before(async () => {
  for (const node of nodes) {
    node.other = nodes.find((other) => other !== node);
    node.cluster = await Cluster.up({ nodes: 1, set: STORAGE[node.name] });
    process.env.XDG_CONFIG_HOME = nodes[0].path("config");
    const {
      ca,
      nodes: [{ admin }],
    } = node.cluster.info;
    await holdfastctl([
      "context",
      "set",
      node.name,
      "--url",
      admin,
      "--ca",
      ca,
      "--key-file",
      node.path("access-key.json"),
    ]);
  }
  // All queues are filled first, because the ready messages stay in memory for 10 seconds after a delivery.
  for (const { queues } of rows) await Promise.all(queues.map((q) => q.create().then(() => q.fill())));
});
after(() => nodes.forEach((node) => node.cluster?.down()));

for (const { title, operation, queues } of rows) {
  test(`${title} accounts for every message`, async () => {
    for (const q of queues) if (q.on.name === "paged") await q.pagedOut();
    for (const node of nodes) await operation.once?.(node);
    const failures = [];
    for (const q of queues) {
      await check(q, operation).catch((error) => failures.push(`${q.name}: ${error.message}`));
      await q.consumer.drop();
    }
    assert.equal(failures.length, 0, failures.join("\n"));
  });
}
