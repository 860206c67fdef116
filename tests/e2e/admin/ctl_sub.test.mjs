// Tests that `holdfastctl sub` acknowledges only the messages that have left its pipe or socket.
import assert from "node:assert/strict";
import { execFile, spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { describe, test } from "node:test";
import { EXIT, ctl, environment, home, onTerminal, program } from "../lib/ctl.mjs";
import { cluster } from "../lib/ctl_cluster.mjs";
import { until } from "../lib/harness.mjs";

const remote = () => [
  ...["--url", cluster.info.nodes.map(({ url }) => new URL(url).origin).join(), "--ca", cluster.info.ca],
  ...["--key-file", join(cluster.dir, "access-key.json")],
];
const lines = (count, width = 1) => Array.from({ length: count }, (_, n) => `${n}`.padStart(width, "0") + "\n");
const show = (queue) => cluster.ctl(1, "queue", "show", queue);

function fill(queue, messages) {
  cluster.ctl(1, "queue", "declare", queue);
  assert.equal(ctl(["pub", queue, "-", ...remote()], { input: messages.join("") }).status, 0);
}

/** Runs a shell pipeline in which `sub` is the command. The status is that of the last program that failed. */
function shell(line) {
  const script = `set -o pipefail; remote=("$@"); sub() { "$0" sub "$@" "\${remote[@]}"; }; ${line}`;
  return new Promise((done) =>
    execFile("bash", ["-c", script, program, ...remote()], { env: environment(), cwd: home }, (error, out, err) =>
      done({ status: error?.code ?? 0, out, err }),
    ),
  );
}

/** Starts sub with a Unix socket as its output. Nothing reads `reader` until the test resumes it. */
async function subToSocket(queue, ...args) {
  const path = join(home, `${queue}.sock`);
  const server = createServer({ pauseOnConnect: true }).listen(path);
  const writer = connect(path);
  const [[reader]] = await Promise.all([once(server, "connection"), once(writer, "connect")]);
  const child = spawn(program, ["sub", queue, ...args, ...remote()], {
    env: environment(),
    stdio: ["ignore", writer, "pipe"],
  });
  writer.destroy();
  server.close();
  const sub = { child, reader, err: "", ended: once(child, "close") };
  child.stderr.on("data", (data) => (sub.err += data));
  await until(() => child.exitCode !== null || show(queue).unacknowledged > 0);
  return sub;
}

for (const [name, width] of [
  ["short", 1],
  ["long", 10000],
]) {
  test(`a reader that stops after three ${name} messages leaves the others in order`, async () => {
    const messages = lines(20, width);
    fill(name, messages);
    const { status, out, err } = await shell(`sub ${name} | (sleep 0.3; head -n 3)`);
    assert.match(err, /3 messages were acknowledged/);
    assert.deepEqual([status, out], [EXIT.failed, messages.slice(0, 3).join("")]);
    assert.equal((await shell(`sub ${name} --count 17 >rest`)).status, 0);
    assert.equal(readFileSync(join(home, "rest"), "utf8"), messages.slice(3).join(""));
  });
}

test("sub ends when its reader has gone, even if no further message arrives", async () => {
  fill("idle", lines(2));
  assert.match((await shell("sub idle --no-ack | head -n 1")).err, /0 messages were acknowledged/);
  assert.deepEqual(await shell("sub idle --count 1 | head -n 1"), { status: 0, out: "0\n", err: "" });
  assert.match((await shell("sub idle | head -n 1")).err, /1 message was acknowledged/);
  assert.equal(show("idle").messages, 0);
});

test("--reject dead-letters only the messages that were read", async () => {
  fill("rejected", lines(5));
  assert.match((await shell("sub rejected --reject why | head -n 2")).err, /2 messages were rejected/);
  assert.equal(cluster.ctl(1, "dlq", "list", "rejected").messages.length, 2);
});

// --timeout also limits each wait for the node, so it must outlast a short pause. The tests overlap to save time.
describe("the timeout", { concurrency: true }, () => {
  const SECS = 4;

  test("with --count, a reader must start within the timeout", async () => {
    fill("late", lines(3, 70000));
    const waiting = await shell(
      `(sub late --count 1 --timeout ${SECS} --json; touch ended) | until [ -e ended ]; do sleep 0.1; done`,
    );
    assert.match(waiting.err, /nothing has read it.* 0 messages were acknowledged/);
    assert.deepEqual([show("late").messages, show("late").unacknowledged], [3, 0]);
  });

  test("with --count, a reader that has started may be slow", async () => {
    fill("slow", lines(3, 70000));
    const slow = await shell(`sub slow --count 3 --timeout ${SECS} | (read -r; sleep ${2 * SECS}.3; wc -l)`);
    assert.deepEqual([slow, show("slow").messages], [{ status: 0, out: "2\n", err: "" }, 0]);
  });

  test("a program that reads one of three messages and then waits for the exit leaves two", async () => {
    fill("awaited", lines(3));
    const { status, err } = await shell(`exec 3< <(sub awaited --count 3 --timeout ${SECS}); read -r <&3; wait $!`);
    assert.match(err, /nothing has read it.* 1 message was acknowledged/);
    assert.deepEqual([status, show("awaited").messages, show("awaited").unacknowledged], [EXIT.timeout, 2, 0]);
  });

  test("a message in a socket stays in the queue after a close, a signal or the timeout", async () => {
    fill("socket", lines(5));
    for (const [end, status, ...args] of [
      [(sub) => sub.reader.destroy(), EXIT.failed],
      [(sub) => sub.child.kill("SIGTERM"), EXIT.done],
      [() => {}, EXIT.timeout, "--count", "1", "--timeout", `${SECS}`],
    ]) {
      const sub = await subToSocket("socket", ...args);
      end(sub);
      assert.equal((await sub.ended)[0], status, sub.err);
      sub.reader.destroy();
      assert.deepEqual([show("socket").messages, show("socket").unacknowledged], [5, 0]);
    }
  });
});

test("a terminal gets escaped messages, and needs no reader", async () => {
  fill("terminal", ["a\x1bb\n"]);
  const { status, out } = await onTerminal(["sub", "terminal", "--count", "1", ...remote()], 80, []);
  assert.match(out, /^a[ -~]+b\r\n$/);
  assert.deepEqual([status, show("terminal").messages], [0, 0]);
});
