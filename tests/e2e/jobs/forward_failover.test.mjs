// Tests that `holdfastctl forward` delivers every job while its endpoint, the leader and the forwarder itself fail.
import assert from "node:assert/strict";
import { join } from "node:path";
import { test } from "node:test";
import { EXIT, ctl } from "../lib/ctl.mjs";
import { Endpoint, forward, remote } from "../lib/forward.mjs";
import { Cluster, sleep, until } from "../lib/harness.mjs";

const ROUND_JOBS = 400;

test("no job is lost or dead-lettered", async (t) => {
  const cluster = await Cluster.up();
  t.after(() => cluster.down());
  const leader = await cluster.waitLeader();
  const admin = (...args) => cluster.ctl((leader % 3) + 1, ...args);
  admin("queue", "create", "jobs", "saved-session-timeout-secs=10");
  const endpoint = await Endpoint.start(t, () => sleep(10).then(() => 200));
  const start = () => forward(t, ["jobs", "--to", endpoint.url, ...remote(cluster)]);
  const published = [];
  let forwarder = start();

  /** Publishes further jobs, and returns when some of them are being delivered. */
  async function load() {
    const seen = endpoint.requests.length;
    const jobs = Array.from({ length: ROUND_JOBS }, (_, i) => `job ${published.length + i}`);
    published.push(...jobs);
    assert.equal(ctl(["pub", "jobs", "-", ...remote(cluster)], { input: jobs.join("\n") }).status, EXIT.done);
    await endpoint.received(seen + 40);
  }

  await load();
  endpoint.close();
  await forwarder.logged(/is down/);
  await endpoint.listen();
  await load();
  await cluster.command("kill", String(leader));
  await cluster.waitLeader(leader);
  await load();
  assert.equal(await forwarder.kill("SIGKILL"), null, forwarder.log);
  forwarder = start();

  const isFinished = ({ messages, dead_letter }) => messages === dead_letter;
  await until(() => isFinished(admin("queue", "show", "jobs")), 120000, 500);
  assert.equal(admin("queue", "show", "jobs").dead_letter, 0);
  assert.deepEqual(new Set(endpoint.requests.map(({ text }) => text)), new Set(published));
  assert.equal(new Set(endpoint.requests.map(({ headers }) => headers["webhook-id"])).size, published.length);
  assert.equal(await forwarder.kill("SIGTERM"), EXIT.done);
});

test("a forwarder that starts before its cluster waits for it, unless the certificate is not trusted", async (t) => {
  const cluster = await Cluster.up({ nodes: 1 });
  t.after(() => cluster.down());
  cluster.ctl(1, "queue", "create", "jobs");
  assert.equal(ctl(["pub", "jobs", "job", ...remote(cluster)]).status, EXIT.done);
  const endpoint = await Endpoint.start(t, () => 200);
  const args = ["jobs", "--to", endpoint.url, ...remote(cluster)];
  const untrusting = args.with(args.indexOf("--ca") + 1, join(cluster.dir, "cluster-ca.pem"));
  assert.equal(ctl(["forward", ...untrusting]).status, EXIT.unreachable);

  await cluster.command("kill", "1");
  const [early, stopped] = [forward(t, args), forward(t, args)];
  for (const forwarder of [early, stopped]) await forwarder.logged(/\n/);
  assert.match(early.log, /waiting for the cluster: .*Connection refused/);
  assert.equal(await stopped.kill("SIGTERM"), EXIT.done);
  await cluster.command("start", "1");
  await endpoint.received(1);
  assert.equal(await early.kill("SIGTERM"), EXIT.done);
  assert.match(early.log, /^.*waiting for the cluster.*\n.*: connected\n/);
});
