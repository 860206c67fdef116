// Tests holdfastctl notify against aiosmtpd, an HTTP receiver and mocks of the chat services.
// tests/unit/ctl/test_notices.c tests its timing.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { after, afterEach, before, describe, test } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../amqp091/support.mjs";
import { environment, EXIT, home, program } from "../lib/ctl.mjs";
import { Cluster, PYTHON, printed, root, until } from "../lib/harness.mjs";
import { CHAT_URLS, startChatServices } from "./chat_services.mjs";

const PASSWORD = "pass #word 'x'";
const HOOK = "/hooks/secret-path";
const WAIT_MS = 120000;
let cluster, key;
const cleanups = [];
const ctl = (...args) => cluster.ctl(cluster.leader(), ...args);
const path = (name) => join(cluster.dir, name);
const createKey = (id, allow) => `${id}:${ctl("key", "create", id, "--allow", allow).secret}`;

afterEach(async () => {
  await closeAll();
  for (const cleanup of cleanups.splice(0).reverse()) await cleanup();
});

function start(command, args, options) {
  const child = spawn(command, args, options);
  const closed = once(child, "close");
  child.log = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (child.log += data));
  child.stop = (signal = "SIGTERM") => (child.kill(signal), closed);
  child.status = closed.then(([status]) => status);
  cleanups.push(() => child.stop("SIGKILL"));
  return child;
}

/** Returns a list of messages. Its take() waits for one that matches, and removes it and all earlier ones. */
function inbox() {
  const all = [];
  const take = (pattern) =>
    until(() => {
      const index = all.findIndex(({ text }) => pattern.test(text));
      assert.ok(index >= 0, `no message matches ${pattern}: ${JSON.stringify(all)}`);
      return { ...all[index], earlier: all.splice(0, index + 1).slice(0, -1) };
    }, WAIT_MS);
  return { all, take };
}

async function mailServer(mode = "starttls") {
  const outage = join(mkdtempSync(join(home, "smtp-")), "outage");
  const script = join(root, "tests/e2e/admin/smtp_server.py");
  const child = start(PYTHON, [script, mode, path("server.pem"), path("server.key"), PASSWORD, outage]);
  const lines = createInterface(child.stdout);
  const [port] = await Promise.race([once(lines, "line"), child.status.then(() => assert.fail(child.log))]);
  const box = inbox();
  lines.on("line", (line) => box.all.push(JSON.parse(line)));
  const env = {
    HOLDFAST_SMTP_URL: `${mode === "tls" ? "smtps" : "smtp"}://localhost:${port}`,
    HOLDFAST_SMTP_USER: "mailer",
    HOLDFAST_SMTP_PASSWORD: PASSWORD,
    HOLDFAST_MAIL_FROM: "holdfast@example.net",
    HOLDFAST_MAIL_TO: "ann@example.net",
    HOLDFAST_NOTIFY_CA: cluster.info.ca,
  };
  return { ...box, env, outage };
}

async function webhook() {
  const hook = { ...inbox(), status: 200 };
  const server = createServer(async (request, response) => {
    const body = Buffer.concat(await request.toArray());
    const status = body.includes("spam") ? 400 : hook.status;
    if (status === 200 && request.url === HOOK) hook.all.push(JSON.parse(body));
    response.writeHead(status).end(`Reply to\n${request.url} ${"x".repeat(5000)}`);
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  cleanups.push(() => server.close());
  hook.env = { HOLDFAST_WEBHOOK_URL: `http://127.0.0.1:${server.address().port}${HOOK}` };
  return hook;
}

/** Starts the mocks of the chat services. envFor() sends to one URL, and the inbox has the texts that users would see. */
async function chatServices() {
  const box = inbox();
  const { env, close } = await startChatServices(mkdtempSync(join(home, "chat-")), (post) => box.all.push(post));
  cleanups.push(close);
  return { ...box, envFor: (url) => ({ ...env, HOLDFAST_WEBHOOK_URL: url }) };
}

function run(args, env, prefix = []) {
  const access = {
    HOLDFAST_ADMIN_URL: cluster.info.nodes.map(({ admin }) => admin).join(),
    HOLDFAST_CA: cluster.info.ca,
    HOLDFAST_ACCESS_KEY: key,
  };
  const [command, ...words] = [...prefix, program, "notify", ...args];
  return start(command, words, { env: environment({ ...access, ...env }) });
}

/** Starts the command, and waits for its first poll. Its restart() starts it again with the same directory. */
async function watch(env, args = ["--grace", "2"], dir = mkdtempSync(join(home, "notify-"))) {
  const child = run(["--dir", dir, ...args], env);
  await until(() => /watching the cluster|will keep trying/.test(child.log), WAIT_MS);
  return Object.assign(child, { dir, restart: () => watch(env, args, dir) });
}

/** Creates a queue with one dead letter. */
function deadLetter(queue, reason = "no such customer") {
  const node = cluster.info.nodes[cluster.leader() - 1];
  const client = ["--url", node.admin, "--ca", cluster.info.ca, "--key-file", path("access-key.json")];
  ctl("queue", "declare", queue);
  printed("pub", queue, "the-secret-body", ...client);
  printed("sub", queue, "--count", "1", "--reject", reason, ...client);
}

function withCluster(options) {
  before(async () => {
    cluster = await Cluster.up({ ...options, set: { "cluster-name": "shop" } });
    key = createKey("notify", "*:monitor");
  });
  after(() => cluster?.down());
}

describe("one node", () => {
  withCluster({ nodes: 1 });

  test("--test sends a mail with STARTTLS, with TLS, and to a local server without a login", async () => {
    for (const mode of ["starttls", "tls", "plain", "relay", "exchange"]) {
      const mail = await mailServer(mode);
      const login = ["plain", "relay"].includes(mode) && { HOLDFAST_SMTP_USER: "", HOLDFAST_SMTP_PASSWORD: "" };
      const lines = Object.entries({ ...mail.env, ...login }).map(([name, value]) => `${name} = "${value}"\r\n`);
      writeFileSync(path("notify.conf"), readFileSync(join(root, "deploy/notify.conf")) + lines.join(""));
      const child = run(["--test", "--config", path("notify.conf")]);
      assert.equal(await child.status, 0, child.log);
      const { headers, recipients, text } = await mail.take(/Messages reach you/);
      assert.equal(headers.Subject, "[Holdfast shop] Cluster: test message");
      assert.deepEqual([recipients, headers.To], [["ann@example.net"], "ann@example.net"]);
      assert.ok(text.endsWith(`Console: ${cluster.info.nodes[0].admin}/\n`), text);
    }
  });

  test("--test explains a failure, and shows no secret", async () => {
    const [mail, plain, hook] = [await mailServer(), await mailServer("plain"), await webhook()];
    hook.status = 404;
    writeFileSync(path("typo.conf"), `\nHOLDFAST_SMTP_PASWORD=${PASSWORD}\n`);
    writeFileSync(path("twice.conf"), "HOLDFAST_MAIL_TO=a@b\n".repeat(2));
    for (const [env, status, explanation, ...args] of [
      [{ ...mail.env, HOLDFAST_SMTP_USER: "other" }, EXIT.failed, /did not accept the login \(535\)/],
      [{ ...mail.env, HOLDFAST_NOTIFY_CA: "" }, EXIT.failed, /certificate is not valid.*HOLDFAST_NOTIFY_CA/],
      [plain.env, EXIT.failed, /does not offer STARTTLS/],
      [{ ...mail.env, HOLDFAST_SMTP_URL: "smtp://127.0.0.1:1" }, EXIT.failed, /Connection refused/],
      [{ ...mail.env, HOLDFAST_MAIL_TO: "gone@example.net" }, EXIT.failed, /550 No such mailbox/],
      [{ ...mail.env, HOLDFAST_SMTP_URL: `smtp://me:${PASSWORD}@localhost` }, EXIT.usage, /A login belongs in/],
      [{ ...mail.env, HOLDFAST_MAIL_TO: "a@b\r\nBcc:c" }, EXIT.usage, /plain addresses/],
      [
        { ...mail.env, HOLDFAST_MAIL_TO: Array.from({ length: 21 }, (_, i) => `${i}@b`).join() },
        EXIT.usage,
        /too many addresses/,
      ],
      [(await mailServer("cram")).env, EXIT.failed, /offers no login with PLAIN or LOGIN/],
      [hook.env, EXIT.failed, /HTTP status 404.*begins with: Reply to\S+\* x{200,300}$/m],
      [{ HOLDFAST_WEBHOOK_URL: cluster.info.nodes[0].admin + HOOK }, EXIT.failed, /certificate is not valid/],
      [{ ...hook.env, HOLDFAST_ACCESS_KEY: createKey("blind", "*:publish") }, EXIT.denied, /permission monitor/],
      [hook.env, EXIT.usage, /take a list of critical/, "--send", "deadletters"],
      [{}, EXIT.usage, /no destination/],
      [{ ...hook.env, HOLDFAST_ADMIN_URL: "http://localhost:1" }, EXIT.usage, /HOLDFAST_ADMIN_URL/],
      [{}, EXIT.usage, /twice.conf:2: HOLDFAST_MAIL_TO is set twice/, "--config", path("twice.conf")],
      [{}, EXIT.usage, /typo.conf:2: HOLDFAST_SMTP_PASWORD is not/, "--config", path("typo.conf")],
    ]) {
      const child = run(["--test", ...args], env);
      assert.equal(await child.status, status, child.log);
      assert.match(child.log, explanation);
      assert.ok(!child.log.includes(PASSWORD) && !child.log.includes(HOOK), child.log);
    }
    assert.deepEqual([mail.all, plain.all], [[], []]);
    const child = run(["--test"], { ...mail.env, HOLDFAST_MAIL_TO: "gone@example.net,ann@example.net" });
    assert.equal(await child.status, EXIT.failed, child.log);
    assert.deepEqual((await mail.take(/test message/)).recipients, ["ann@example.net"]);
  });

  const ISOLATE = ["--map-root-user", "--uts", "--mount"];
  const skip = spawnSync("unshare", [...ISOLATE, "true"]).status !== 0 && "no namespaces";
  test("EHLO has the full name of the machine, unless the URL has another", { skip }, async () => {
    const mail = await mailServer();
    writeFileSync(path("hosts"), "127.0.0.1 localhost\n127.0.1.1 watch.example.net watch\n127.0.1.2 short\n");
    const script = 'echo "$0" >/proc/sys/kernel/hostname && mount --bind "$1" /etc/hosts && shift && exec "$@"';
    for (const [host, suffix, expected] of [
      ["watch", "", "watch.example.net"],
      ["watch.example.org", "/", "watch.example.org"],
      ["short", "", "short"],
      ["watch", "/other.example.net", "other.example.net"],
    ]) {
      const env = { ...mail.env, HOLDFAST_SMTP_URL: mail.env.HOLDFAST_SMTP_URL + suffix };
      const child = run(["--test"], env, ["unshare", ...ISOLATE, "sh", "-c", script, host, path("hosts")]);
      assert.equal(await child.status, 0, child.log);
      assert.equal((await mail.take(/Messages reach you/)).client, expected);
    }
  });

  test("--test reaches each chat service at the URL that it gives its user", async () => {
    const chat = await chatServices();
    for (const url of CHAT_URLS) {
      const child = run(["--test"], chat.envFor(url));
      assert.equal(await child.status, 0, `${url}: ${child.log}`);
      const texts = chat.all.splice(0).map(({ text }) => text);
      assert.match(texts.join(), /Holdfast shop\nCluster: test message[^]*https:\/\/localhost/, url);
    }
  });

  test("a refused message is replaced, and does not block the later ones", async () => {
    const [mail, hook] = [await mailServer(), await webhook()];
    const child = await watch({ ...mail.env, ...hook.env });
    deadLetter("spam");
    await mail.take(/a message was refused/);
    assert.equal((await hook.take(/a message was refused/)).events[0].action, "notify.refused");
    await until(() => /554 Looks like junk/.test(child.log) && /HTTP status 400/.test(child.log));
    deadLetter("clean");
    for (const { take } of [mail, hook]) assert.deepEqual((await take(/Queue clean/)).earlier, []);
  });

  test("a webhook that refuses every text gets its message when it works again", async () => {
    const hook = await webhook();
    hook.status = 404;
    const child = await watch(hook.env);
    deadLetter("kept");
    await until(() => child.log.split("HTTP status 404").length > 4, WAIT_MS);
    await child.stop();
    hook.status = 200;
    await child.restart();
    assert.deepEqual((await hook.take(/Queue kept/)).earlier, []);
  });

  test("a dead letter and a finished replay reach both destinations", async () => {
    const [mail, hook] = [await mailServer(), await webhook()];
    const { dir } = await watch({ ...mail.env, ...hook.env });
    assert.equal(await run(["--dir", dir], hook.env).status, EXIT.exists);
    deadLetter("orders");
    const { headers, text } = await mail.take(/dead letter/);
    assert.equal(headers.Subject, "[Holdfast shop] Queue orders: 1 new dead letter");
    assert.match(text, /dlq groups --queue orders[^]*Console: https:.*\/#\/queue\/orders\n/);
    const post = await hook.take(/Queue orders: 1 new dead letter/);
    const [{ action, name, details }] = post.events;
    assert.deepEqual([action, name, details], ["dlq.grown", "orders", { count: 1, total: 1 }]);
    ctl("topic", "create", "news");
    ctl("subscription", "create", "cms", "--topic", "news");
    ctl("replay", "start", "cms", "--from", "now", "--no-wait");
    await mail.take(/Queue cms: replay finished/);
    assert.equal((await hook.take(/replay finished/)).events[0].details.state, "finished");
  });

  test("neither a failure reason nor a body is sent, also with a key that may read them", async () => {
    const [mail, hook] = [await mailServer(), await webhook()];
    const args = ["--grace", "2", "--send", "warnings"];
    await watch({ ...mail.env, HOLDFAST_ACCESS_KEY: createKey("reader", "evil:inspect") }, args);
    const keyless = { HOLDFAST_ADMIN_URL: "", HOLDFAST_ACCESS_KEY: "", HOLDFAST_CA: "" };
    await watch({ ...hook.env, ...keyless }, [...args, "--socket", cluster.info.nodes[0].socket]);
    deadLetter("evil", "é\r\n.\r\nBcc: x@y ``` <!here> @all &lt;");
    const { headers, text } = await mail.take(/WARNING Queue evil: dead letters/);
    assert.match(ctl("problems").problems.find(({ queue }) => queue === "evil").text, /é.*Bcc: x@y/);
    assert.equal(headers.Bcc, undefined);
    const post = await hook.take(/Queue evil: dead letters/);
    assert.match(post.text, /^```\n[^`<>@&]*```\nhttps:\S*$/);
    assert.doesNotMatch(text + JSON.stringify(post), /the-secret-body|Bcc|new dead letter/);
  });

  test("a key sees only its own queues", async () => {
    const hook = await webhook();
    await watch({ ...hook.env, HOLDFAST_ACCESS_KEY: createKey("team", "team.*:monitor") });
    deadLetter("foreign");
    deadLetter("team.jobs");
    assert.doesNotMatch(JSON.stringify(await hook.take(/team\.jobs/)), /foreign/);
  });

  test("a deleted key is reported whatever is selected, also if the position cannot be saved", async () => {
    const hook = await webhook();
    const dir = mkdtempSync(join(home, "notify-"));
    mkdirSync(join(dir, "webhook.json.new"));
    const env = { ...hook.env, HOLDFAST_ACCESS_KEY: createKey("doomed", "*:monitor") };
    const child = await watch(env, ["--grace", "1", "--send", "tasks"], dir);
    assert.match(child.log, /cannot save the position/);
    ctl("key", "delete", "doomed", "--yes");
    await hook.take(/CRITICAL Cluster: access denied/);
    await child.stop();
  });

  test("a restart neither loses nor repeats a message, and a corrupt position is reported", async () => {
    const hook = await webhook();
    const first = await watch(hook.env);
    deadLetter("before");
    await hook.take(/Queue before/);
    assert.deepEqual(await first.stop(), [0, null]);
    deadLetter("meanwhile");
    const second = await first.restart();
    assert.doesNotMatch(JSON.stringify(await hook.take(/Queue meanwhile/)), /Queue before/);
    await second.stop();
    writeFileSync(join(first.dir, "webhook.json"), '{"number":');
    await first.restart();
    await hook.take(/position of holdfastctl notify was unreadable/);
  });

  test("mail waits for its server, also across a crash, and the webhook does not wait for it", async () => {
    const [mail, hook] = [await mailServer(), await webhook()];
    writeFileSync(mail.outage, "");
    const first = await watch({ ...mail.env, ...hook.env });
    deadLetter("early");
    await hook.take(/Queue early/);
    await until(() => first.log.split("451 Try again later").length > 3, WAIT_MS);
    await first.stop("SIGKILL");
    const second = await first.restart();
    deadLetter("late");
    assert.doesNotMatch(JSON.stringify(await hook.take(/Queue late/)), /early/);
    await until(() => second.log.includes("451"), WAIT_MS);
    rmSync(mail.outage);
    assert.deepEqual((await mail.take(/Queue early[^]*Queue late/)).earlier, []);
  });

  test("a recipient that is rejected gets its mail later, and the others get theirs once", async () => {
    const mail = await mailServer();
    writeFileSync(`${mail.outage}-bob`, "");
    const first = await watch({ ...mail.env, HOLDFAST_MAIL_TO: "gone@example.net, bob@example.net, ann@example.net" });
    deadLetter("greylisted");
    assert.deepEqual((await mail.take(/Queue greylisted/)).recipients, ["ann@example.net"]);
    await until(() => first.log.split(/to bob@example.net .*452 Mailbox full/).length > 2, WAIT_MS);
    await first.stop();
    await first.restart();
    rmSync(`${mail.outage}-bob`);
    assert.deepEqual((await mail.take(/Queue greylisted/)).recipients, ["bob@example.net"]);
    deadLetter("afterwards");
    await until(() => mail.all.length >= 2, WAIT_MS);
    assert.deepEqual(mail.all.flatMap(({ recipients }) => recipients).sort(), ["ann@example.net", "bob@example.net"]);
    assert.doesNotMatch(JSON.stringify(mail.all), /greylisted/);
  });

  test("a corrected address gets what the wrong one has missed, also behind addresses that break the connection", async () => {
    const mail = await mailServer();
    const first = await watch({ ...mail.env, HOLDFAST_MAIL_TO: "gone@example.net" });
    deadLetter("unheard");
    await until(() => first.log.includes("550 No such mailbox"), WAIT_MS);
    await first.stop();
    const HOLDFAST_MAIL_TO = "broken@a.example,broken@b.example,ann@example.net,ann@example.net";
    await watch({ ...mail.env, HOLDFAST_MAIL_TO }, ["--grace", "2"], first.dir);
    assert.deepEqual((await mail.take(/Queue unheard/)).recipients, ["ann@example.net"]);
    assert.equal(readdirSync(first.dir).filter((name) => name.endsWith(".json")).length, 3);
  });

  test("dead letters behind an exchange get a link and working advice, and intended expiry is not sent", async () => {
    const mail = await mailServer();
    const child = await watch(mail.env);
    assert.match(child.log, /watching the cluster shop for: .*no-consumer/);
    const admin = JSON.parse(readFileSync(path("access-key.json")));
    const ch = await openChannel(await connect(cluster.info.nodes[0].amqp_login, { key: admin }));
    const quiet = { prices: {}, exclusive: { exclusive: true }, auto: { autoDelete: true }, idle: { expires: 600000 } };
    for (const [queue, options] of Object.entries(quiet)) {
      await ch.assertQueue(queue, { messageTtl: 1, ...options });
      if (queue === "prices") ctl("queue", "set", queue, "expect-drops=yes");
      await publish(ch, "", queue, "17.20");
      await until(() => ctl("queue", "show", queue).ledger.expired_undelivered === 1);
    }
    await ch.assertQueue("parked");
    await ch.assertQueue("bills", { deadLetterExchange: "", deadLetterRoutingKey: "parked" });
    await publish(ch, "", "bills", "job");
    ch.reject(await get(ch, "bills", {}), false);
    const { headers, text, earlier } = await mail.take(/Queue bills/);
    assert.deepEqual([headers.Subject, earlier], ["[Holdfast shop] Queue bills: 1 new dead letter", []]);
    assert.match(text, /Console: https:.*\/#\/queue\/bills\n/);
    for (const [, advice] of text.matchAll(/'holdfastctl\s([^']*)'/g)) ctl(...advice.split(/\s/));
    await until(async () => (await ch.checkQueue("bills")).messageCount === 1);
  });

  test("a queue that ends with messages is reported with a link to the trash", async () => {
    const mail = await mailServer();
    await watch(mail.env);
    const admin = JSON.parse(readFileSync(path("access-key.json")));
    const ch = await openChannel(await connect(cluster.info.nodes[0].amqp_login, { key: admin }));
    await ch.assertQueue("brief", { autoDelete: true });
    await publish(ch, "", "brief", "job", { persistent: true });
    await ch.cancel((await ch.consume("brief", () => {})).consumerTag);
    const { text } = await mail.take(/Queue brief: ended with 1 message/);
    assert.match(text, /Console: https:.*\/#\/trash\n/);
  });

  test("a thousand queues that fail behind an exchange give one summary", async () => {
    const [mail, hook] = [await mailServer(), await webhook()];
    const first = await watch({ ...mail.env, ...hook.env }, ["--grace", "2", "--send", "dead-letters"]);
    await first.stop();
    const admin = JSON.parse(readFileSync(path("access-key.json")));
    const connection = await connect(cluster.info.nodes[0].amqp_login, { key: admin });
    await (await openChannel(connection)).assertQueue("failed");
    async function failFifty(_, group) {
      const ch = await openChannel(connection);
      for (let i = 0; i < 50; i++) {
        const queue = `many-${group}-${i}`;
        await ch.assertQueue(queue, { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
        await publish(ch, "", queue, "job");
        ch.reject(await get(ch, queue, {}), false);
      }
    }
    await Promise.all(Array.from({ length: 20 }, failFifty));
    const socket = cluster.info.nodes[0].socket;
    await until(() => printed("notifications", "--socket", socket).split("dlq.grown name=many-").length === 1001);
    await first.restart();
    const { headers, text, earlier } = await mail.take(/999 more of this kind/);
    assert.match(headers.Subject, /Queue many-0-0: 1 new dead letter \(and 999 more\)$/);
    assert.ok(text.length < 2000 && earlier.length === 0, text);
    assert.equal((await hook.take(/999 more of this kind/)).event_count, 1000);
  });

  test("a long message fits the limits of each chat service", async () => {
    const chat = await chatServices();
    const first = await watch(chat.envFor(CHAT_URLS[0]));
    await first.stop();
    const queues = Array.from({ length: 24 }, (_, i) => `long_${i}_`.padEnd(110, "x"));
    for (const queue of queues) deadLetter(queue);
    const socket = cluster.info.nodes[0].socket;
    await until(() => printed("notifications", "--socket", socket).split("dlq.grown name=long_").length === 25);
    const position = readFileSync(join(first.dir, "webhook.json"));
    for (const url of CHAT_URLS) {
      writeFileSync(join(first.dir, "webhook.json"), position);
      const child = await watch(chat.envFor(url), ["--grace", "2", "--send", "dead-letters"], first.dir);
      await until(() => /sent by webhook|cannot send/.test(child.log), WAIT_MS);
      await child.stop();
      const texts = chat.all.splice(0).map(({ text }) => text);
      assert.match(texts.join(), /Queue long_0_x[^]*The console shows the rest/, `${url}: ${child.log}`);
    }
  });

  test("events that were evicted meanwhile are reported as a gap", async () => {
    const hook = await webhook();
    const first = await watch(hook.env);
    await first.stop();
    // Each change has an event of about 4 KiB, and a cluster keeps 4 MiB of them.
    const tags = (i) => Array.from({ length: 30 }, (_, tag) => `${String(tag).padEnd(120, "x")}=${i}`);
    const { socket } = cluster.info.nodes[0];
    for (let i = 0; i < 1200; i++) printed("queue", "tag", "demo", ...tags(i), "--socket", socket);
    await first.restart();
    await hook.take(/The cluster evicted \d+ events before they could be read/);
  });

  test("it continues in a restored cluster that has lost its position", async () => {
    const hook = await webhook();
    ctl("backup", path("backup"), "--yes");
    const first = await watch(hook.env);
    deadLetter("lost");
    await hook.take(/Queue lost/);
    await first.stop();
    await cluster.command("stop", "1");
    const config = path("node1/holdfast.conf");
    writeFileSync(config, readFileSync(config, "utf8").replace(/^cluster-token = .*/m, "$&-restored"));
    rmSync(path("node1/data"), { recursive: true });
    printed("restore", path("backup"), "--config", config);
    await cluster.command("start", "1");
    await cluster.waitLeader();
    for (const queue of ["restored-1", "restored-2", "restored-3"]) deadLetter(queue);
    await first.restart();
    const { text } = await hook.take(/restored or replaced/);
    assert.match(text, /Queue restored-1[^]*Queue restored-2/);
    assert.doesNotMatch(text, /many-|Queue orders/);
  });
});

describe("three nodes", () => {
  withCluster({ nodes: 3 });

  test("a rolling restart gives no message", async () => {
    const hook = await webhook();
    await watch(hook.env, ["--grace", "40"]);
    for (const id of ["2", "1", "3"]) {
      await cluster.command("stop", id);
      const leader = await cluster.waitLeader(Number(id));
      await until(() => cluster.ctl(leader, "problems").problems.some(({ kind }) => kind === "node-down"));
      await cluster.command("start", id);
      await until(() => ctl("problems").problem_count === 0);
    }
    deadLetter("marker");
    const { events, earlier } = await hook.take(/Queue marker/);
    assert.deepEqual([events.length, earlier], [1, []]);
  });

  test("it reports a follower that keeps crashing and a short outage, but no single crash", async () => {
    const hook = await webhook();
    const first = await watch(hook.env, ["--grace", "40"]);
    const follower = (cluster.leader() % 3) + 1;
    const crashing = () => ctl("problems").problems.filter(({ kind }) => kind === "node-crashing");
    for (let crashes = 1; crashes <= 3; crashes++) {
      assert.deepEqual(crashing(), []);
      for (const verb of ["kill", "start"]) await cluster.command(verb, String(follower));
    }
    const { events, earlier } = await hook.take(/node crashing\nThe node has crashed 3 times/);
    assert.deepEqual([events.map(({ node }) => node), earlier], [[follower], []]);
    // No poll sees this outage, as if the command's machine had lost power too.
    await first.stop();
    const countStarts = () =>
      printed("--json", "--socket", cluster.info.nodes[0].socket, "notifications", "--count", "1000").split(
        '"reason":"start"',
      ).length;
    const before = countStarts();
    // If the first leader is replaced before it serves, its successor records only a failover.
    for (let tries = 0; tries < 2 && (await until(countStarts)) === before; tries++) {
      for (const verb of ["stop", "start"]) await Promise.all(["1", "2", "3"].map((id) => cluster.command(verb, id)));
      await cluster.waitLeader();
    }
    await first.restart();
    await hook.take(/Cluster: was down.*, and is back/);
    assert.deepEqual(crashing(), []);
  });

  test("it reports a killed leader, a lost quorum, an unreachable cluster and their end", async () => {
    const mail = await mailServer();
    const first = await watch(mail.env);
    const leader = cluster.leader();
    await cluster.command("kill", String(leader));
    const second = await cluster.waitLeader(leader);
    await until(() => mail.all.some(({ text }) => text.includes(`failover to node ${second}`)), WAIT_MS);
    await mail.take(new RegExp(`CRITICAL Node ${leader}: node down\n.*\n.*\nWhat to do: Start the node`));
    deadLetter("after-failover");
    await mail.take(/Queue after-failover/);
    await first.stop();
    await cluster.command("kill", String(second));
    // With the default grace period, the remaining node has also stopped accepting keys.
    await until(() => cluster.run("logs", String(6 - leader - second)).includes("keys.suspended"), WAIT_MS);
    await first.restart();
    const outage = await mail.take(/CRITICAL Cluster: no leader/);
    assert.doesNotMatch(JSON.stringify(outage), new RegExp(`Node ${leader}: node down|access key`));
    await Promise.all([leader, second].map((id) => cluster.command("start", String(id))));
    const resolved = [/RESOLVED Cluster: /, new RegExp(`RESOLVED Node ${leader}: node down`)];
    await until(() => resolved.every((end) => mail.all.some(({ text }) => end.test(text))), WAIT_MS);
    for (const id of ["1", "2", "3"]) await cluster.command("kill", id);
    await mail.take(/CRITICAL Cluster: (unreachable|no leader)/);
    const other = await mailServer();
    run(["--dir", mkdtempSync(join(home, "notify-")), "--grace", "1"], other.env);
    await other.take(/CRITICAL Cluster: unreachable\n.*cannot read from the cluster.\n.*Connection refused/);
  });
});
