// pub and sub of holdfastctl while leaders are killed and stand still: every line is stored and printed.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { readFileSync } from "node:fs";
import https from "node:https";
import { createInterface } from "node:readline";
import { after, before, test } from "node:test";
import { WebSocketServer } from "ws";
import { Cluster, program, until } from "./lib.mjs";

const LINES = 60;
let cluster, there;

before(async () => {
  cluster = await Cluster.up({ set: { "election-timeout-ms": 1000 } });
  there = ["--url", cluster.info.nodes.map((n) => n.url).join(","), "--ca", cluster.info.ca, "--login-file", `${cluster.dir}/logins.json`];
}, { timeout: 120000 });
after(() => cluster?.down());

/** A command that runs: its lines so far, and its end. */
function start(...args) {
  const child = spawn(program("ctl", "holdfastctl"), [...args, ...there], { stdio: ["pipe", "pipe", "pipe"], env: { ...process.env, HOME: cluster.dir } });
  const run = { child, lines: [], errors: "" };
  createInterface({ input: child.stdout }).on("line", (line) => run.lines.push(line));
  child.stderr.on("data", (data) => { run.errors += data; });
  run.ended = new Promise((done) => child.on("close", done));
  return run;
}

for (const [how, back] of [["kill", "start"], ["pause", "resume"]])
  test(`no line is lost and no message printed twice when the leader is gone: ${how}`, { timeout: 120000 }, async () => {
    const sub = start("sub", "--json");
    const got = (name) => sub.lines.map((line) => JSON.parse(line)[name]);
    const pub = start("pub", "-");
    const wanted = Array.from({ length: LINES }, (_, i) => `${how} ${i}`);
    pub.child.stdin.write(wanted.slice(0, LINES / 2).map((line) => `${line}\n`).join(""));
    await until(() => pub.lines.length >= 10);
    const leader = await cluster.waitLeader();
    await cluster.command(how, String(leader));
    pub.child.stdin.end(wanted.slice(LINES / 2).map((line) => `${line}\n`).join(""));
    assert.equal(await pub.ended, 0, pub.errors);
    await until(() => wanted.every((line) => got("body").includes(line)));
    sub.child.kill("SIGINT");
    assert.equal(await sub.ended, 0, sub.errors);
    await cluster.command(back, String(leader));
    assert.equal(new Set(pub.lines).size, LINES, "an id for each line");
    assert.equal(new Set(got("id")).size, sub.lines.length, "each message once");
    assert.equal(sub.lines.length, LINES, "each line is one message");
  });

test("what is given up says why, and which line was not confirmed", { timeout: 60000 }, async () => {
  const pub = start("pub", "-", "--reconnect", "1");
  pub.child.stdin.write("first\n");
  await until(() => pub.lines.length === 1);
  for (const { id } of cluster.info.nodes) await cluster.command("kill", String(id));
  pub.child.stdin.end("second\n");
  assert.equal(await pub.ended, 6, pub.errors); // no connection
  assert.match(pub.errors, /no connection for 1 s \(--reconnect\): [^]*line 2 is not confirmed/);
});

/** A node that lets everybody in, and then does that with all they send; with isAtOnce with the login already. */
async function useless(t, answer, isAtOnce = false) {
  const server = https.createServer({ cert: readFileSync(`${cluster.dir}/server.pem`), key: readFileSync(`${cluster.dir}/server.key`) });
  const wss = new WebSocketServer({ server });
  const sent = []; // when
  wss.on("connection", (c) => {
    let isIn = isAtOnce;
    c.once("message", () => c.send('{"status":"Success."}'));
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
  there = there.with(1, `wss://localhost:${server.address().port}/`);
  return sent;
}

for (const [how, answer] of [["takes it and says nothing", () => {}], ["ends the connection", (c) => c.close()]])
  test(`a message is given up, and not sent without a pause, when a node lets in and then ${how}`, { timeout: 60000 }, async (t) => {
    const sent = await useless(t, answer);
    const pub = await until(async () => { // on a slow machine its seconds may pass before it is let in
      sent.length = 0;
      const run = start("pub", "x", "--timeout", "1", "--reconnect", "2");
      await run.ended;
      assert.ok(sent.length > 1, `it was sent ${sent.length} times: ${run.errors}`);
      return run;
    });
    assert.equal(await pub.ended, 6, pub.errors);
    assert.match(pub.errors, /no connection for 2 s \(--reconnect\): .*\n.*whether the last message was published is not known/);
    assert.ok(sent.length < 10, `it was sent ${sent.length} times`);
  });

test("a subscriber that is let in and put out comes back with pauses", { timeout: 60000 }, async (t) => {
  const sent = await useless(t, (c) => c.close(), true);
  const sub = start("sub");
  await until(() => sent.length > 5);
  sub.child.kill("SIGINT");
  await sub.ended;
  assert.ok(sent[5] - sent[0] >= 390, `six times in ${sent[5] - sent[0]} ms`);
});
