// Tests that `holdfastctl migrate from` loses nothing if a process fails, and that it explains a wrong command.
import assert from "node:assert/strict";
import { once } from "node:events";
import net from "node:net";
import { test } from "node:test";
import { EXIT } from "../lib/ctl.mjs";
import { until } from "../lib/harness.mjs";
import { drain, fill, numbers, resultOf, startMigration } from "../lib/migration.mjs";
import { Host, brokerOf, cluster, countOf, old, open, useClusters } from "./migration.mjs";

const COUNT = 8000;

useClusters(3);

/** Starts to move COUNT messages with --follow, and waits until the first have arrived. */
async function begin(name) {
  const host = await Host.create(name, { jobs: {} });
  await fill(host.from, "jobs", numbers(COUNT));
  const run = host.start("from", "--yes", "--follow");
  await until(() => countOf(host.to, "jobs"), undefined, 1);
  return { host, run };
}

/** Ends a run from begin() when the old cluster has no messages, including unacknowledged ones. */
async function finish(host, run) {
  await until(() => old.ctl(1, "queue", "show", "jobs", "--vhost", host.name).messages === 0, undefined, 200);
  run.child.kill("SIGTERM");
  return resultOf(run);
}

test("a wrong command fails before any message is received, and shows no password", async () => {
  const host = await Host.create("wrong", { jobs: {} });
  await host.from.assertQueue("lonely");
  for (const queue of ["jobs", "lonely"]) await fill(host.from, queue, ["a"]);
  const [url, ...options] = brokerOf(old, "wrong");
  const secret = old.info.access_key.secret;
  const withPassword = (text, password) => text.replace("@", `:${password}@`);
  const own = brokerOf(cluster, "wrong");
  for (const [args, status, text] of [
    [[url, ...options], EXIT.notFound, /the target has no queue 'lonely'/],
    [[url, ...options, "--queue", "none"], EXIT.notFound, /the source has no queue 'none'/],
    [[withPassword(url, "not-the-password"), ...options], EXIT.denied, /refuses the user/],
    [[withPassword(url, "not-the-password/1"), ...options], EXIT.usage, /BROKER must be/],
    [[url, ...options.slice(0, 2), "--broker-ca", cluster.info.ca], EXIT.unreachable, /certificate/],
    [[url, ...options.slice(0, 2)], EXIT.unreachable, /certificate/],
    [[url.replace(/@[^:]*/, "@127.0.0.1"), ...options, "--idle", "1"], EXIT.usage, /only together with --follow/],
    [own, EXIT.usage, /is this cluster/],
    // The management API identifies a cluster whose address differs.
    [
      [
        withPassword(
          own[0].replace(/:\d+/, `:${new URL(url).port}`),
          encodeURIComponent(cluster.info.access_key.secret),
        ),
        ...own.slice(1),
      ],
      EXIT.usage,
      /is this cluster/,
    ],
  ]) {
    const run = await startMigration(cluster, ["from", ...args, "--yes"], { HOLDFAST_BROKER_PASSWORD: secret }).ended;
    assert.equal(run.status, status, run.stderr);
    assert.match(run.stderr, text);
    for (const hidden of [secret, "not-the-password"]) assert.ok(!(run.stdout + run.stderr).includes(hidden));
  }
  for (const more of [[], ["--help"]]) {
    const { stdout, stderr } = await startMigration(cluster, [withPassword(url, "not-the-password"), ...more]).ended;
    assert.doesNotMatch(stdout + stderr, /not-the-password/);
  }
  assert.equal((await host.from.get("jobs")).fields.redelivered, false);
});

test("a signal ends the tool after its batch, so nothing repeats", async () => {
  const { host, run } = await begin("signal");
  run.child.kill("SIGINT");
  await run.ended;
  assert.equal(run.status, JSON.parse(run.stdout).remaining > 0 ? EXIT.refused : EXIT.done, run.stderr);
  assert.equal((await host.move()).row.jobs.redelivered, 0);
  assert.deepEqual(await drain(host.to, "jobs"), numbers(COUNT));
});

test("a kill of the tool repeats at most the unacknowledged messages", async () => {
  const { host, run } = await begin("kill");
  run.child.kill("SIGKILL");
  await run.ended;
  await host.move(0, "--follow", "--idle", "1");
  const arrived = await drain(host.to, "jobs");
  assert.deepEqual([...new Set(arrived)], numbers(COUNT));
  assert.ok(arrived.length <= COUNT + 1000);
});

test("the tool connects again after the source has restarted", async () => {
  const { host, run } = await begin("restart");
  await old.command("kill", "1");
  await old.command("start", "1");
  await old.waitLeader();
  await until(() => run.stderr.includes("connecting again"));
  await finish(host, run);
  assert.deepEqual([...new Set(await drain(host.to, "jobs"))], numbers(COUNT));
});

test("requests share a connection, and the loss of a reply on it repeats nothing", async (t) => {
  const SEVERAL_REQUESTS_BYTES = 2 << 20;
  const { port } = new URL(cluster.info.nodes[0].admin);
  let lostReplies = 0;
  const proxy = net.createServer({ noDelay: true }, (near) => {
    const far = near.pipe(net.connect({ host: "127.0.0.1", port, noDelay: true }));
    near.on("error", () => {}).on("close", () => far.destroy());
    far.on("error", () => {}).on("close", () => near.destroy());
    far.on("data", (data) => {
      if (near.bytesRead < SEVERAL_REQUESTS_BYTES) return near.write(data);
      lostReplies++;
      near.destroy();
    });
  });
  await once(proxy.listen(0, "127.0.0.1"), "listening");
  t.after(() => proxy.close());
  const host = await Host.create("shared", { jobs: {} });
  const bodies = numbers(4000).map((n) => n.padStart(1000));
  await fill(host.from, "jobs", bodies);
  const run = startMigration(cluster, ["from", ...brokerOf(old, host.name), "--json", "--yes"], {
    HOLDFAST_ADMIN_URL: `https://localhost:${proxy.address().port}`,
    HOLDFAST_BROKER_PASSWORD: old.info.access_key.secret,
  });
  assert.equal((await resultOf(run)).moved, bodies.length);
  assert.ok(lostReplies > 0);
  assert.deepEqual(await drain(host.to, "jobs"), bodies);
});

test("a failover of the target repeats nothing", async () => {
  const leader = cluster.leader();
  const pid = cluster.pids()[leader - 1];
  const { host, run } = await begin("failover");
  process.kill(pid, "SIGKILL");
  assert.equal((await finish(host, run)).moved, COUNT);
  assert.deepEqual(await drain(await open(cluster, host.name, leader % 3), "jobs"), numbers(COUNT));
});
