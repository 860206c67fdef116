// Tests how `holdfastctl forward` settles a job for each result of its request. The tests mostly wait, so they overlap.
import assert from "node:assert/strict";
import { describe, it } from "node:test";
import { EXIT, ctl } from "../lib/ctl.mjs";
import { cluster } from "../lib/ctl_cluster.mjs";
import { Endpoint, forward, remote } from "../lib/forward.mjs";
import { until } from "../lib/harness.mjs";

const POLL_MS = 500;
const FINISH_MS = 120000; // A job can wait for several pauses of up to 10 seconds.
const admin = (...args) => cluster.ctl(1, ...args);
const show = (queue) => admin("queue", "show", queue);
const attempts = (requests) => requests.map(({ headers }) => Number(headers["holdfast-attempt"]));
const deadLetters = (queue) => JSON.stringify(admin("dlq", "list", queue));
const start = (t, queue, endpoint, ...args) => forward(t, [queue, "--to", endpoint.url, ...args, ...remote(cluster)]);

function pub(queue, jobs, ...args) {
  assert.equal(ctl(["pub", queue, "-", ...args, ...remote(cluster)], { input: jobs.join("\n") }).status, EXIT.done);
}

function fill(queue, jobs, ...settings) {
  admin("queue", "create", queue, ...settings);
  pub(queue, jobs);
}

/** Waits until the queue has only dead letters, and returns their number. */
async function finished(queue) {
  const isFinished = (q) => q.messages === q.dead_letter && q;
  return (await until(() => isFinished(show(queue)), FINISH_MS, POLL_MS)).dead_letter;
}

/** Asserts that at least `secs` have passed between two requests. */
function assertGap(earlier, later, secs) {
  assert.ok(later.ms - earlier.ms > 1000 * secs - 100, `${later.ms - earlier.ms} ms`);
}

describe("forward", { concurrency: true }, () => {
  it("acks 2xx, rejects 422, and uses an attempt for any other status, with the same id", async (t) => {
    const statuses = ["200", "299", "422", "301", "307", "400", "401", "404", "500", "502"];
    fill("statuses", statuses, "max-deliveries=2");
    const endpoint = await Endpoint.start(t, ({ text }) => [Number(text), { location: "/elsewhere" }]);
    start(t, "statuses", endpoint);
    assert.equal(await finished("statuses"), 8);
    for (const [i, status] of statuses.entries()) {
      const requests = endpoint.requests.filter(({ text }) => text === status);
      assert.deepEqual(attempts(requests), i < 3 ? [1] : [1, 2], status);
      assert.equal(requests[0].headers["webhook-id"], requests.at(-1).headers["webhook-id"]);
    }
    assert.match(deadLetters("statuses"), /"HTTP 422"/);
    assert.match(JSON.stringify(admin("dlq", "groups", "--queue", "statuses")), /"HTTP 500"/);
  });

  it("keeps the URL and control characters out of a reason, and ends an endless response", async (t) => {
    fill("reasons", ["echo", "200", "500"], "max-deliveries=1");
    const endpoint = await Endpoint.start(t, ({ text }, response) => {
      if (text === "echo") return [404, {}, `\x1b[2J\u009b\r\n  Cannot POST ${endpoint.url}\n`];
      const write = (error) => error || response.write("x".repeat(16384), write);
      response.writeHead(Number(text));
      write();
    });
    const forwarder = start(t, "reasons", endpoint, "--concurrency", "1");
    assert.equal(await finished("reasons"), 2);
    await forwarder.logged(/HTTP 404: \\u001b\[2J\\u009b Cannot POST \*+\n/);
    assert.match(deadLetters("reasons"), /"HTTP 500: x{200}"/);
    assert.doesNotMatch(deadLetters("reasons"), /s3cr3t/);
  });

  it("uses an attempt for a timeout and for a connection that breaks", async (t) => {
    fill("broken", ["break", "hang"], "max-deliveries=1");
    const endpoint = await Endpoint.start(t, ({ text }, response) => void (text === "break" && response.destroy()));
    start(t, "broken", endpoint, "--request-timeout", "5");
    assert.equal(await finished("broken"), 2);
    assert.match(deadLetters("broken"), /HTTP request failed: no response within 5 s/);
  });

  it("uses an attempt for a job that crashes the endpoint on a reused connection", async (t) => {
    fill("poison", ["good", "crash"], "max-deliveries=1");
    const endpoint = await Endpoint.start(t, ({ text }) => (text === "good" ? 200 : endpoint.close()));
    start(t, "poison", endpoint, "--concurrency", "1");
    assert.equal(await finished("poison"), 1);
  });

  for (const [status, attempt, form] of [
    [500, 2, () => "3"],
    [503, 1, () => "3"],
    [429, 1, () => new Date(Date.now() + 6000).toUTCString()],
  ])
    it(`obeys Retry-After at status ${status}`, async (t) => {
      fill(`after-${status}`, ["job"]);
      const endpoint = await Endpoint.start(t, () =>
        endpoint.requests.length === 1 ? [status, { "retry-after": form() }] : 200,
      );
      start(t, `after-${status}`, endpoint);
      const requests = await endpoint.received(2);
      assertGap(...requests, status === 429 ? 1 : 3);
      assert.deepEqual(attempts(requests), [1, attempt]);
    });

  it("holds the whole queue at status 429, for at most an hour", async (t) => {
    fill("limited", ["a", "b"], "max-deliveries=1");
    const date = new Date(Date.now() + 86400000).toUTCString();
    const endpoint = await Endpoint.start(t, () => [429, { "retry-after": date }]);
    start(t, "limited", endpoint, "--concurrency", "1");
    const leftMs = (await until(() => show("limited").held_until_ms, undefined, POLL_MS)) - Date.now();
    assert.ok(leftMs > 3400000 && leftMs < 3610000, `${leftMs} ms`);
    assert.deepEqual([endpoint.requests.length, show("limited").dead_letter], [1, 0]);
  });

  it("doubles the pause at status 503", async (t) => {
    fill("paused", ["a", "b", "c", "d"], "max-deliveries=1");
    const endpoint = await Endpoint.start(t, () => (endpoint.requests.length <= 3 ? 503 : 200));
    start(t, "paused", endpoint, "--concurrency", "1");
    assert.equal(await finished("paused"), 0);
    for (const i of [0, 1, 2]) assertGap(endpoint.requests[i], endpoint.requests[i + 1], 2 ** i);
  });

  it("leaves the jobs to another forwarder while its own endpoint is down", async (t) => {
    fill("shared", Array(30).fill("job"), "max-deliveries=1");
    const [down, up] = [await Endpoint.start(t, () => 503), await Endpoint.start(t, () => 200)];
    await start(t, "shared", down, "--concurrency", "1").logged(/is down.*HTTP 503/);
    start(t, "shared", up);
    assert.deepEqual([await finished("shared"), up.requests.length], [0, 30]);
  });

  it("outlasts a closed port without an attempt, and logs one line each way", async (t) => {
    fill("closed", Array(20).fill("job"), "max-deliveries=1");
    const endpoint = await Endpoint.start(t, () => 200);
    endpoint.close();
    const forwarder = start(t, "closed", endpoint, "--concurrency", "1");
    await forwarder.logged(/is down/);
    await endpoint.listen();
    assert.equal(await finished("closed"), 0);
    await forwarder.kill("SIGTERM");
    assert.deepEqual(forwarder.log.match(/the endpoint .*/g), [
      "the endpoint is down, so jobs wait: HTTP request not sent: Connection refused",
      "the endpoint has recovered",
    ]);
  });

  it("treats status 502 as an outage after ten first deliveries, until a request succeeds", async (t) => {
    fill("gateway", Array(14).fill("job"), "max-deliveries=1");
    const endpoint = await Endpoint.start(t, ({ text }) =>
      endpoint.requests.length <= 12 || text === "bad" ? 502 : 200,
    );
    start(t, "gateway", endpoint, "--concurrency", "1");
    assert.equal(await finished("gateway"), 10);
    pub("gateway", ["bad"]);
    assert.equal(await finished("gateway"), 11);
  });

  it("closes the request of a job that is replaced or cancelled", async (t) => {
    admin("queue", "create", "withdrawn");
    const endpoint = await Endpoint.start(t, () => {});
    start(t, "withdrawn", endpoint, "--concurrency", "1");
    const publish = (body) => ctl(["pub", "withdrawn", body, "--job-id", "j", "--replace", ...remote(cluster)]);
    publish("old");
    await endpoint.received(1);
    publish("new");
    const [old, successor] = await endpoint.received(2);
    assert.equal(successor.text, "new");
    await until(old.isClosed);
    admin("job", "cancel", "j", "--queue", "withdrawn", "--in-flight");
    await until(successor.isClosed);
    assert.equal(await finished("withdrawn"), 0);
  });

  it("lets requests finish after SIGTERM, and requeues the others after 20 seconds without an attempt", async (t) => {
    fill("stopped", ["short", "long"], "max-deliveries=1");
    const signalled = Promise.withResolvers();
    const endpoint = await Endpoint.start(t, ({ text }) => (text === "short" ? signalled.promise : undefined));
    const forwarder = start(t, "stopped", endpoint);
    await endpoint.received(2);
    const startMs = performance.now();
    const status = forwarder.kill("SIGTERM");
    signalled.resolve(200);
    assert.equal(await status, EXIT.done);
    assert.ok(performance.now() - startMs > 19000);
    assert.partialDeepStrictEqual(show("stopped"), { messages: 1, unacknowledged: 0, dead_letter: 0 });
  });
});
