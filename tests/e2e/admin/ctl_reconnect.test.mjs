// Tests that `holdfastctl pub` and `sub` reconnect when the leader is killed or paused, without losing or repeating
// lines.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import https from "node:https";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { WebSocketServer } from "ws";
import { Cluster, program, until } from "../lib/harness.mjs";

const LINES = 60;
let cluster, there;

before(
  async () => {
    cluster = await Cluster.up({ set: { "election-timeout-ms": 1000 } });
    there = [
      "--url",
      cluster.info.nodes.map((n) => n.url).join(","),
      "--ca",
      cluster.info.ca,
      "--login-file",
      `${cluster.dir}/logins.json`,
    ];
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

/** Starts holdfastctl, and returns its process, its output so far and a promise of its exit code. */
function start(...args) {
  const child = spawn(program("ctl", "holdfastctl"), [...args, ...there], {
    stdio: ["pipe", "pipe", "pipe"],
    env: { ...process.env, HOME: cluster.dir },
  });
  const run = { child, lines: [], errors: "" };
  createInterface({ input: child.stdout }).on("line", (line) => run.lines.push(line));
  child.stderr.on("data", (data) => {
    run.errors += data;
  });
  run.ended = new Promise((done) => child.on("close", done));
  return run;
}

test("sub acknowledges exactly what a stalled reader has taken, across a failover", { timeout: 120000 }, async () => {
  const pub = start("pub", "-");
  pub.child.stdin.end("1\n2\n3\n4\n5\n");
  assert.equal(await pub.ended, 0, pub.errors);
  const reader = '{ read -r line; echo "$line"; read -r _ <&3; head -n 2; }';
  const script = `exec 3<&0; "$0" sub "$@" | ${reader}`;
  const shell = spawn("bash", ["-c", script, program("ctl", "holdfastctl"), ...there], {
    env: { ...process.env, HOME: cluster.dir },
  });
  let [out, errors] = ["", ""];
  shell.stdout.on("data", (data) => (out += data));
  shell.stderr.on("data", (data) => (errors += data));
  const ended = new Promise((done) => shell.on("close", done));
  await until(() => out !== "");
  const leader = await cluster.waitLeader();
  await cluster.command("kill", String(leader));
  await cluster.waitLeader(leader);
  shell.stdin.end("\n");
  await ended;
  await cluster.command("start", String(leader));
  assert.match(errors, /: 3 messages were acknowledged/);
  const rest = start("sub", "--count", "2");
  assert.deepEqual([await rest.ended, out, rest.lines], [0, "1\n2\n3\n", ["4", "5"]]);
});

for (const [how, back] of [
  ["kill", "start"],
  ["pause", "resume"],
])
  test(
    `no line is lost and no message printed twice when the leader is gone: ${how}`,
    { timeout: 120000 },
    async () => {
      const sub = start("sub", "--json");
      const got = (name) => sub.lines.map((line) => JSON.parse(line)[name]);
      const pub = start("pub", "-");
      const wanted = Array.from({ length: LINES }, (_, i) => `${how} ${i}`);
      pub.child.stdin.write(
        wanted
          .slice(0, LINES / 2)
          .map((line) => `${line}\n`)
          .join(""),
      );
      await until(() => pub.lines.length >= 10);
      const leader = await cluster.waitLeader();
      await cluster.command(how, String(leader));
      pub.child.stdin.end(
        wanted
          .slice(LINES / 2)
          .map((line) => `${line}\n`)
          .join(""),
      );
      assert.equal(await pub.ended, 0, pub.errors);
      await until(() => wanted.every((line) => got("body").includes(line)));
      sub.child.kill("SIGINT");
      assert.equal(await sub.ended, 0, sub.errors);
      await cluster.command(back, String(leader));
      assert.equal(new Set(pub.lines).size, LINES, "an id for each line");
      assert.equal(new Set(got("id")).size, sub.lines.length, "each message once");
      assert.equal(sub.lines.length, LINES, "each line is one message");
    },
  );

test("pub reports the reason and the unconfirmed line when it stops reconnecting", { timeout: 60000 }, async () => {
  const pub = start("pub", "-", "--reconnect", "1");
  pub.child.stdin.write("first\n");
  await until(() => pub.lines.length === 1);
  for (const { id } of cluster.info.nodes) await cluster.command("kill", String(id));
  pub.child.stdin.end("second\n");
  assert.equal(await pub.ended, 6, pub.errors); // Exit code 6 means that the server is unreachable.
  assert.match(pub.errors, /no connection for 1 s \(--reconnect\): [^]*line 2 was not confirmed/);
});

/** Starts a fake node that accepts every login and calls answer(connection) for each later request. If isAtOnce is true,
 * it also does so for the login. Returns the list of request times. */
async function startFaultyNode(t, answer, isAtOnce = false) {
  const server = https.createServer({
    cert: readFileSync(`${cluster.dir}/server.pem`),
    key: readFileSync(`${cluster.dir}/server.key`),
  });
  const wss = new WebSocketServer({ server });
  const sent = []; // The time of each request.
  wss.on("connection", (c) => {
    let isIn = isAtOnce;
    c.once("message", () => c.send('{"status":"Success.","batch":true}'));
    c.on("message", () => {
      if (isIn && c.readyState === c.OPEN) {
        sent.push(performance.now());
        answer(c);
      }
      isIn = true;
    });
  });
  await new Promise((done) => server.listen(0, "localhost", done));
  t.after(() => {
    wss.clients.forEach((c) => c.terminate());
    server.close();
  });
  there = there.map((argument, i) => (i === 1 ? `wss://localhost:${server.address().port}/` : argument));
  return sent;
}

for (const [how, answer] of [
  ["never replies", () => {}],
  ["ends the connection", (c) => c.close()],
])
  test(`pub backs off and then fails if a node accepts the login and then ${how}`, { timeout: 60000 }, async (t) => {
    const sent = await startFaultyNode(t, answer);
    const pub = await until(async () => {
      // Retry, because on a slow machine the timeout can expire before the login.
      sent.length = 0;
      const run = start("pub", "x", "--timeout", "1", "--reconnect", "2");
      await run.ended;
      assert.ok(sent.length > 1, `it was sent ${sent.length} times: ${run.errors}`);
      return run;
    });
    assert.equal(await pub.ended, 6, pub.errors);
    assert.match(
      pub.errors,
      /no connection for 2 s \(--reconnect\): .*\n.*the last message may or may not have been published/,
    );
    assert.ok(sent.length < 10, `it was sent ${sent.length} times`);
  });

test("sub backs off if it is disconnected after each login", { timeout: 60000 }, async (t) => {
  const sent = await startFaultyNode(t, (c) => c.close(), true);
  const sub = start("sub");
  await until(() => sent.length > 5);
  sub.child.kill("SIGINT");
  await sub.ended;
  assert.ok(sent[5] - sent[0] >= 390, `six times in ${sent[5] - sent[0]} ms`);
});
