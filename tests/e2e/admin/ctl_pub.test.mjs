// Tests how `holdfastctl pub` groups the lines of standard input, and what it reports about them after a failure.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { join } from "node:path";
import { test } from "node:test";
import { setTimeout as sleep } from "node:timers/promises";
import { EXIT, ctl, environment, program } from "../lib/ctl.mjs";
import { cluster, node } from "../lib/ctl_cluster.mjs";
import { until } from "../lib/harness.mjs";

const remote = () => [
  ...["--url", new URL(cluster.info.url).origin, "--ca", cluster.info.ca],
  ...["--key-file", join(cluster.dir, "access-key.json")],
];
const numbered = (/** @type {number} */ count) => Array.from({ length: count }, (_, n) => `line ${n + 1}`);
const text = (/** @type {string[]} */ lines) => lines.map((line) => `${line}\n`).join("");
const ranges = (/** @type {string} */ stderr) => [...stderr.matchAll(/^holdfastctl: lines (.*)$/gm)].map((m) => m[1]);

/**
 * @param {string} queue
 * @param {...string} settings
 */
const declare = (queue, ...settings) => cluster.ctl(1, "queue", "declare", queue, ...settings);

/**
 * Consumes the queue and returns its bodies.
 * @param {string} queue
 */
function drain(queue) {
  const { messages } = cluster.ctl(1, "queue", "show", queue);
  const { stdout } = ctl(["sub", "--queue", queue, "--count", String(messages), ...remote()]);
  return stdout.split("\n").slice(0, -1);
}

/**
 * Starts pub with a pipe that stays open, and waits until the first line is confirmed.
 * @param {string} queue
 */
async function startPub(queue) {
  declare(queue);
  const child = spawn(program, ["pub", queue, "-", ...remote()], { env: environment() });
  const pub = { child, stdout: "", stderr: "", ended: once(child, "close") };
  child.stdout.on("data", (data) => (pub.stdout += data));
  child.stderr.on("data", (data) => (pub.stderr += data));
  child.stdin.write("the first line\n");
  await until(() => pub.stdout.endsWith("\n"));
  return pub;
}

test("many lines share commits, and keep their order", () => {
  declare("many");
  const lines = numbered(2500);
  const before = cluster.ctl(1, "cluster", "status").commit_index;
  const { status, stdout } = ctl(["pub", "many", "-", ...remote()], { input: text(lines).trimEnd() });
  assert.equal(status, EXIT.done);
  assert.ok(cluster.ctl(1, "cluster", "status").commit_index - before < lines.length / 4);
  assert.equal(new Set(stdout.trim().split("\n")).size, lines.length);
  assert.deepEqual(drain("many"), lines);
});

for (const [name, transport] of Object.entries({ library: remote, socket: node })) {
  test(`a full queue reports the stored lines: ${name}`, () => {
    const queue = `full-${name}`;
    declare(queue, "max-messages=20");
    const { status, stderr } = ctl(["pub", queue, "-", ...transport()], { input: text(numbered(50)) });
    assert.equal(status, EXIT.refused);
    assert.match(stderr, /line 21 was not confirmed; all earlier lines were confirmed/);
    assert.deepEqual(ranges(stderr), ["1-20: stored", "21-end: not stored"]);
    assert.deepEqual(drain(queue), numbered(20));
  });
}

for (const [name, line] of Object.entries({ large: "x".repeat(5000), nul: "a\0b", latin1: "caf\xe9" })) {
  test(`no line behind an invalid one is sent: ${name}`, () => {
    declare(name, "max-message-bytes=2000");
    const input = Buffer.from(text([...numbered(30), line, ...numbered(5)]), "latin1");
    const { status, stderr } = ctl(["pub", name, "-", ...remote()], { input });
    assert.notEqual(status, EXIT.done);
    assert.deepEqual(ranges(stderr), ["1-30: stored", "31-end: not stored"]);
    assert.deepEqual(drain(name), numbered(30));
  });
}

test("a stored line behind a rejected one is reported", () => {
  declare("holes", "max-length-bytes=2500", "on-overflow=reject-publish");
  const long = "x".repeat(1000);
  const lines = [long, long, long, "short", long];
  const { stderr } = ctl(["pub", "holes", "-", ...remote()], { input: text(lines) });
  assert.deepEqual(ranges(stderr), ["1-2: stored", "3-3: not stored", "4-4: stored", "5-end: not stored"]);
  assert.doesNotMatch(stderr, /was not confirmed/);
  assert.deepEqual(drain("holes"), [long, long, "short"]);
});

test("a signal reports the stored lines, and an incomplete line is not published", async () => {
  const pub = await startPub("signal");
  pub.child.stdin.write("second\nthi");
  await until(() => pub.stdout.split("\n").length === 3);
  pub.child.kill("SIGTERM");
  assert.deepEqual(await pub.ended, [EXIT.failed, null]);
  assert.deepEqual(ranges(pub.stderr), ["1-2: stored", "3-end: not stored"]);
  assert.deepEqual(drain("signal"), ["the first line", "second"]);
});

test("a closed standard output reports the stored lines", async () => {
  const pub = await startPub("unread");
  pub.child.stdout.destroy();
  await once(pub.child.stdout, "close");
  pub.child.stdin.end("second\n");
  assert.deepEqual(await pub.ended, [EXIT.failed, null]);
  assert.deepEqual(ranges(pub.stderr), ["1-2: stored", "3-end: not stored"]);
});

test("lines without a reply may be stored, also if the signal arrives twice as from timeout(1)", async () => {
  const pub = await startPub("unsure");
  await cluster.command("pause", "1");
  try {
    pub.child.stdin.write(text(numbered(3)));
    await until(() => pub.stderr.includes("connection lost"));
    pub.child.kill("SIGINT");
    await sleep(1);
    pub.child.kill("SIGINT");
    await pub.ended;
  } finally {
    await cluster.command("resume", "1");
  }
  assert.deepEqual(ranges(pub.stderr), ["1-1: stored", "2-4: may be stored", "5-end: not stored"]);
});
