// The scenario of the lost-site drill. The clients are configured once, and know only the load balancer.
//
// Each message has a unique label. The backup must contain every message that was confirmed before the backup began,
// unless a consumer has received it. It must not contain a message whose acknowledgement was committed by then.
import assert from "node:assert/strict";
import { once } from "node:events";
import { cpSync, readFileSync, symlinkSync, writeFileSync } from "node:fs";
import https from "node:https";
import { createRequire } from "node:module";
import { join } from "node:path";
import { root, sleep, until } from "../../e2e/lib/harness.mjs";
import {
  BALANCER,
  boot,
  ca,
  destroy,
  env,
  files,
  install,
  key,
  must,
  name,
  on,
  run,
  runDrill,
  step,
  whole,
  work,
} from "./support/site.mjs";

const require = createRequire(join(root, "tests/e2e/package.json"));
const sqs = require("@aws-sdk/client-sqs");
const rhea = require("rhea");
cpSync(join(root, "src/client/js"), join(work, "library"), { recursive: true });
symlinkSync(join(root, "tests/e2e/node_modules"), join(work, "node_modules"));
const { connect, Reject } = await import(join(work, "library/index.js"));

const NODES = [1, 2, 3];
const MQ = name(BALANCER);
const FEW = 20; // The number of messages in each special state.
const PADDING = " payload".repeat(125);
const DECRYPT = "age -d -i backup.identity holdfast.backup.age";
const DEFINITIONS = `{
  "keys": { "shop": { "allow": "*:publish,consume,manage", "secret-file": "shop.secret" } },
  "queues": {
    "cms": { "dedicated": true }, // Its subscription is paused, so a part of its backlog is only in the archive.
    "failures": {},
    "invoices": { "settings": { "lease-secs": "10m" } },
    "live": {}, // Its publisher and consumer run throughout the drill.
    "orders": { "tags": { "team": "billing" } },
    "reminders": {},
    "search": {}
  },
  "schedules": { "reminders": { "yearly": { "every": "365d", "body": "report" } } },
  "subscriptions": { "news": { "cms": {}, "search": {} } },
  "topics": { "news": { "settings": { "archive-days": 14 } } }
}
`;

// --- The operator ---

/** Runs a command that must succeed, and prints it with its output. */
async function operate(command) {
  console.log(`$ ${command}`);
  const output = await must(command);
  process.stdout.write(output.replace(/^(?=.)/gm, "    "));
  return output;
}
const ssh = (id, command) => `ssh root@${name(id)} '${command}'`;
const ask = async (command) => JSON.parse(await must(`holdfastctl --json ${command}`));
const show = (queue) => ask(`queue show ${queue}`);
const eventually = (condition) => until(condition, 120000, 200);
const restoreNode = (id, backup) =>
  `${backup} | cat holdfast-cluster/${name(id)}.bundle - | ssh root@${name(id)} holdfastctl setup install -`;

/** Runs commandFor(ID) for each node, and checks that the last command waits until its node is ready. */
async function installAll(commandFor) {
  for (const id of NODES) assert.doesNotMatch(await operate(commandFor(id)), /not ready/);
  assert.equal(JSON.parse(await must(on(NODES.at(-1), "holdfastctl --json cluster status"))).ready, true);
  await whole(...NODES);
}

async function startBalancer() {
  await must(`${on(BALANCER, "cat >/etc/systemd/system/haproxy.service")} </lib/systemd/system/haproxy.service`);
  await operate(
    `${ssh(1, "cat /usr/share/doc/holdfast/examples/haproxy.cfg")} | ${ssh(BALANCER, "cat >/etc/haproxy/haproxy.cfg")}`,
  );
  await operate(`${ssh(BALANCER, "cat >/etc/haproxy/holdfast-ca.pem")} <holdfast-cluster/ca.pem`);
  await operate(ssh(BALANCER, "systemctl restart haproxy"));
}

async function enableBackups(id) {
  const [recipe] = /^BACKUP_COMMAND='age .*/m.exec(readFileSync(join(root, "docs/operations/backup.md"), "utf8"));
  await operate(`age-keygen -y backup.identity | ${ssh(id, "cat >/etc/holdfast/backup.recipients")}`);
  await operate(`${ssh(id, "cat >>/etc/holdfast/backup.conf")} <<'END'\n${recipe}\nEND`);
  await operate(ssh(id, "systemctl enable --now holdfast-backup.timer"));
}

/** Checks that commandFor(SOURCE) rejects truncated backups, and that observe() returns the same afterwards. */
async function rejectsTruncated(commandFor, observe) {
  const before = await observe();
  for (const source of ["head -c -100000 holdfast.backup.age | age -d -i backup.identity", `${DECRYPT} | head -c -1`]) {
    const { status, output } = await run(commandFor(source));
    assert.notEqual(status, 0, output);
    assert.match(output, /^holdfast.*(truncated|incomplete)/m);
    assert.equal(await observe(), before);
    console.log(`note: ${/^holdfast.*/m.exec(output)}`);
  }
}

async function checkFiles() {
  const state = "/var/lib/holdfast /var/backups/holdfast /run/holdfast";
  for (const id of NODES) {
    assert.equal(await must(on(id, `find ${state} ! -user holdfast`)), "");
    assert.equal(await must(on(id, "runuser -u holdfast -- find /etc/holdfast ! -readable")), "");
    // The overlay's upper directory has every file that the host has stored. The replicated state needs the secret to
    // verify SQS signatures, so only the form of the key's file is forbidden there.
    const written = join(work, name(id), "upper");
    const none = { status: 1, output: "" };
    assert.deepEqual(await run(`grep -rlFf - ${written}`, key()), none);
    assert.deepEqual(await run(`grep -rlFf - --exclude-dir data ${written}`, key().split(":")[1]), none);
    assert.deepEqual(await run(`grep -rlFf - --exclude-dir data ${written}`, PADDING), none);
  }
}

// --- Clients ---

// The labels of the confirmed messages of each queue or topic.
const confirmed = { failures: [], invoices: [], live: [], news: [], orders: [], reminders: [] };
const live = new Set(); // The labels that the consumer of "live" has received.
let required; // The part of `confirmed` that the backup must contain.
let library, sqsClient, amqpOptions, reminderIds, liveLoad, exported;
let nextLabel = 0;

async function configureClients() {
  const secret = readFileSync(join(env.HOME, "shop.secret"), "utf8").trim();
  const logger = { info() {}, warn() {}, error() {} };
  library = await connect({
    urls: `wss://${MQ}:9443`,
    accessKey: `shop:${secret}`,
    ca: ca(),
    logger,
    publishTimeoutSecs: Infinity,
  });
  sqsClient = new sqs.SQSClient({
    endpoint: `https://${MQ}:9513`,
    region: "us-east-1",
    credentials: { accessKeyId: "shop", secretAccessKey: secret },
    maxAttempts: 1,
    requestHandler: { httpsAgent: new https.Agent({ ca: ca() }) },
  });
  amqpOptions = {
    transport: "tls",
    host: MQ,
    servername: MQ,
    port: 5671,
    ca: ca(),
    username: "shop",
    password: secret,
    reconnect: false,
  };
}
const amqp = () =>
  rhea
    .create_container()
    .connect({ ...amqpOptions })
    .on("disconnected", () => {});
const callSqs = (action, queue, input) =>
  sqsClient.send(new sqs[`${action}Command`]({ QueueUrl: `https://${MQ}:9513/000000000000/${queue}`, ...input }));
const destination = (target) => (target === "news" ? library.topic(target) : library.queue(target));

async function publish(target, send = (body) => destination(target).publish(body)) {
  const label = nextLabel++;
  const result = await send(label + PADDING);
  confirmed[target].push(label);
  return result;
}
const publishMany = (count, ...args) => Promise.all(Array.from({ length: count }, () => publish(...args)));

/** Returns the label of a body, or NaN if the body has changed. */
const labelOf = (body) => (body === parseInt(body) + PADDING ? parseInt(body) : NaN);

/** Publishes one message after another until stop() is called. */
function startLoad(target, send) {
  let isRunning = true;
  const done = (async () => {
    while (isRunning) await Promise.all([publish(target, send), sleep(10)]);
  })();
  return {
    stop() {
      isRunning = false;
      return done;
    },
  };
}

/** Waits until each target has confirmed some more messages. */
async function progress(...targets) {
  const before = structuredClone(confirmed);
  await eventually(() => targets.every((target) => confirmed[target].length >= before[target].length + FEW));
}

async function isEmpty(queue) {
  const { messages, lag } = await show(queue);
  return messages === 0 && !lag;
}

// Each function passes the bodies to take() until the queue is empty.
const drain = {
  async WebSocket(queue, take) {
    const consumer = await library.queue(queue).consume((message) => take(message.text()), { concurrency: 64 });
    await eventually(() => isEmpty(queue));
    await consumer.stop();
  },
  async AMQP(queue, take) {
    const connection = amqp();
    connection.open_receiver(queue).on("message", ({ message }) => take(String(message.body.content ?? message.body)));
    await eventually(() => isEmpty(queue));
    connection.close();
  },
  async SQS(queue, take) {
    await eventually(async () => {
      for (;;) {
        const { Messages } = await callSqs("ReceiveMessage", queue, { MaxNumberOfMessages: 10 });
        if (!Messages?.length) return isEmpty(queue);
        for (const message of Messages) take(message.Body);
        const Entries = Messages.map(({ ReceiptHandle }, i) => ({ Id: String(i), ReceiptHandle }));
        await callSqs("DeleteMessageBatch", queue, { Entries });
      }
    });
  },
};

/** Checks that a queue has the first confirmed messages of `target`, without gaps or repeats, and all required ones. */
async function receiveAll(protocol, queue, target = queue) {
  const labels = [];
  await drain[protocol](queue, (body) => labels.push(labelOf(body)));
  const sorted = (list) => [...list].sort((a, b) => a - b);
  const summary = `${queue} delivered ${labels.length} messages over ${protocol}, and ${required[target].length} were required`;
  assert.ok(labels.length >= required[target].length, summary);
  assert.deepEqual(sorted(labels), sorted(confirmed[target]).slice(0, labels.length));
  console.log(`note: ${summary}`);
}

// --- Scenario ---

async function setUp() {
  await step("the package is installed on three hosts, behind HAProxy on a fourth", async () => {
    await Promise.all([...NODES, BALANCER].map(boot));
    await operate(ssh(1, "dpkg-query --show holdfast"));
    assert.equal((await run(on(1, "systemctl is-enabled holdfast-backup.timer"))).output, "disabled\n");
    await operate(
      `holdfastctl setup create ${NODES.map(name).join(" ")} --dns ${MQ} ` +
        `--set proxy-protocol-from=10.98.0.${BALANCER} --set resident-bytes=1048576`,
    );
    await installAll(install);
    await startBalancer();
  });
  await step("the definitions are applied", async () => {
    writeFileSync(join(env.HOME, "holdfast.json"), DEFINITIONS);
    await operate("(umask 077 && openssl rand -hex 24 >shop.secret)");
    assert.equal((await run("holdfastctl definitions diff holdfast.json")).status, 1);
    await operate("holdfastctl definitions apply holdfast.json");
    exported = await must("holdfastctl definitions export");
    await configureClients();
  });
}

async function fill() {
  await step("messages are acknowledged, paged out, in flight, delayed, dead and unread in an archive", async () => {
    await publishMany(FEW, "orders");
    await drain.WebSocket("orders", () => {});
    confirmed.orders = []; // These messages must not return.
    await publishMany(10000, "orders");
    await publishMany(200, "invoices");
    amqp().open_receiver({ source: "invoices", autoaccept: false, credit_window: 0 }).add_credit(FEW);
    reminderIds = await publishMany(FEW, "reminders", (body) =>
      library.queue("reminders").publish(body, { delaySecs: 86400 }),
    );
    await publishMany(FEW, "failures");
    const rejecter = await library.queue("failures").consume(() => Promise.reject(new Reject("drill")));
    await eventually(async () => (await show("failures")).dead_letter === FEW);
    await rejecter.stop();
    await publishMany(FEW, "news");
    await eventually(async () => (await show("cms")).messages === FEW);
    await operate("holdfastctl subscription pause cms");
    await publishMany(3000, "news");
    assert.equal((await show("cms")).lag, 3000);
    await eventually(async () => (await show("invoices")).unacknowledged === FEW);
    for (const queue of ["orders", "search"]) await eventually(async () => (await show(queue)).paged_messages > 1000);
  });
}

async function backUp() {
  await step("holdfast-backup.service makes an encrypted backup while clients of three protocols publish", async () => {
    await operate("age-keygen -o backup.identity");
    await enableBackups(2);
    await library.queue("live").consume((message) => live.add(labelOf(message.text())), { concurrency: 8 });
    liveLoad = startLoad("live");
    const sender = amqp().open_sender("invoices");
    await once(sender, "sendable");
    const loads = [
      startLoad("news"),
      startLoad("orders", (MessageBody) => callSqs("SendMessage", "orders", { MessageBody })),
      startLoad("invoices", (body) => sender.send({ body, durable: true }) && once(sender, "accepted")),
    ];
    await progress("invoices", "live", "news", "orders");
    required = structuredClone(confirmed);
    const first = nextLabel;
    await operate(ssh(2, "systemctl start holdfast-backup"));
    console.log(`note: ${nextLabel - first} messages were published during the backup`);
    await progress("invoices", "live", "news", "orders");
    for (const load of loads) await load.stop();
    await operate(`${ssh(2, "cat /var/backups/holdfast/*.backup.age")} >holdfast.backup.age`);
    await operate(`${DECRYPT} | holdfastctl backup verify /dev/stdin`);
    assert.ok((await ask("status")).backup.age_ms >= 0);
  });
  await step("no node has root's files in its state, the admin key's file or a plaintext backup", checkFiles);
}

async function restore() {
  const setupRestore = (backup) => `${backup} | holdfastctl setup restore -`;
  const credentials = [key(), ca()];
  await step("all three hosts are destroyed, and new ones have only the package", async () => {
    await Promise.all(NODES.map(destroy));
    await Promise.all(NODES.map(boot));
    for (const id of NODES)
      assert.equal(await must(on(id, "find /var/lib/holdfast /var/backups/holdfast -type f")), "");
    confirmed.live = [...required.live]; // The later messages may be lost.
  });
  await step("setup restore rejects a truncated backup", () =>
    rejectsTruncated(setupRestore, () => must("sha256sum holdfast-cluster/*")),
  );
  await step("four commands restore the cluster, and a node rejects a truncated backup", async () => {
    await operate(setupRestore(DECRYPT));
    await rejectsTruncated(
      (backup) => restoreNode(1, backup),
      () => files(1),
    );
    await installAll((id) => restoreNode(id, DECRYPT));
    assert.deepEqual([key(), ca()], credentials);
  });
  await step("the definitions are unchanged", async () => {
    await eventually(() => callSqs("GetQueueAttributes", "orders")); // HAProxy must first repeat its health checks.
    await operate(
      `holdfastctl --url https://${MQ}:9523 --ca holdfast-cluster/ca.pem --key-file holdfast-cluster/admin.key definitions diff holdfast.json`,
    );
    assert.equal(await must("holdfastctl definitions export"), exported);
  });
}

async function receive() {
  await step("a publisher and a consumer that ran throughout continue by themselves", async () => {
    await progress("live");
    await liveLoad.stop();
    await eventually(() => isEmpty("live"));
    assert.deepEqual(
      confirmed.live.filter((label) => !live.has(label)),
      [],
    );
  });
  await step("the paged-out and in-flight messages arrive", async () => {
    assert.ok((await show("orders")).paged_messages > 1000);
    await receiveAll("AMQP", "orders");
    await receiveAll("SQS", "invoices");
  });
  await step("the backlogs of both subscriptions arrive", async () => {
    await receiveAll("WebSocket", "search", "news");
    assert.equal((await show("cms")).messages, FEW);
    await operate("holdfastctl subscription resume cms");
    await receiveAll("WebSocket", "cms", "news");
  });
  await step("the delayed and dead messages keep their state, and arrive on request", async () => {
    assert.equal((await show("reminders")).delayed, FEW);
    for (const id of reminderIds) await library.promote("reminders", id);
    await receiveAll("SQS", "reminders");
    assert.equal((await show("failures")).dead_letter, FEW);
    await operate("holdfastctl dlq redrive failures --all");
    await receiveAll("WebSocket", "failures");
  });
}

async function resumeOperation() {
  await step("the timer makes the next backup", async () => {
    const began = Date.now();
    const dropIn = "/etc/systemd/system/holdfast-backup.timer.d";
    await must(
      on(3, `mkdir ${dropIn} && cat >${dropIn}/soon.conf && systemctl daemon-reload`),
      "[Timer]\nOnActiveSec=2\nRandomizedDelaySec=0\nAccuracySec=1ms\n",
    );
    await enableBackups(3);
    await eventually(async () => (await ask("status")).backup.age_ms < Date.now() - began);
    await must(
      `${on(3, "cat /var/backups/holdfast/*.age")} | age -d -i backup.identity | holdfastctl backup verify /dev/stdin`,
    );
  });
  await step("a package upgrade restarts the node and leaves the timer running", async () => {
    const pid = () => must(on(3, "systemctl show --property MainPID holdfast"));
    const before = await pid();
    await must(on(3, "dpkg --install /holdfast.deb && systemctl is-active holdfast-backup.timer"));
    await whole(...NODES);
    assert.notEqual(await pid(), before);
  });
  await step("no restored node has root's files in its state, the admin key's file or a plaintext backup", checkFiles);
}

await runDrill(setUp, fill, backUp, restore, receive, resumeOperation);
