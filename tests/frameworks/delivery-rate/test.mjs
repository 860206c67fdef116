// Two workers run jobs against an API with a rate limit, and the leader is killed halfway. HF_RATE_JOBS changes the
// number of jobs. The measured rate includes the election, so it is checked only for the full number.
import assert from "node:assert/strict";
import { once } from "node:events";
import { createServer } from "node:http";
import { test } from "node:test";
import { root, until } from "../../e2e/lib/harness.mjs";
import { Fixture } from "../support.mjs";

const FULL_JOBS = 500;
const JOBS = Number(process.env.HF_RATE_JOBS ?? FULL_JOBS);
const PER_SECOND = 10;
const fixture = new Fixture("delivery-rate");

/** Starts an API that accepts PER_SECOND calls in any second. A sliding window is stricter than a token bucket. */
async function startApi(t) {
  const api = { times: [], done: new Set(), rejected: 0 };
  const server = createServer((request, response) => {
    const now = performance.now();
    if (now - api.times.at(-PER_SECOND) < 1000) {
      api.rejected++;
      response.statusCode = 429;
    } else {
      api.times.push(now);
      api.done.add(request.url);
    }
    response.end();
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return Object.assign(api, { url: `http://127.0.0.1:${server.address().port}` });
}

const LIBRARY = ["venv/bin/python", "-B", "with_library.py"];
const APPLICATIONS = {
  celery: {
    producer: ["venv/bin/python", "with_celery.py"],
    worker: ["venv/bin/celery", "--app", "with_celery", "worker"],
  },
  library: { producer: LIBRARY, worker: LIBRARY },
};

for (const [queue, { producer, worker }] of Object.entries(APPLICATIONS)) {
  test(`${queue}: ${JOBS} jobs stay within the limit of an API through a killed leader`, async (t) => {
    const { cluster, node } = fixture;
    const { nodes, ca } = cluster.info;
    // Celery knows only one address, so its node must survive.
    const leader = nodes.find(({ id }) => id !== node.id).id;
    await cluster.leadBy(leader);
    const key = fixture.ctl("key", "create", queue, "--allow", `${queue}:publish,consume`);
    const api = await startApi(t);
    const env = {
      API: api.url,
      BROKER: new URL(node.sqs).host,
      HOLDFAST_URL: nodes.map(({ url }) => new URL(url).origin).join(","),
      HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
      HOLDFAST_CA: ca,
      PYTHONPATH: `${root}/src/client/python`,
    };
    fixture.aws("sqs", "create_queue", { QueueName: queue });
    fixture.run([...producer, String(JOBS)], env);
    fixture.ctl("queue", "set", queue, `delivery-rate=${PER_SECOND}/s`);
    const workers = [0, 1].map(() => fixture.start(t, worker, env));

    await until(() => api.done.size >= JOBS / 2, 180000);
    await cluster.command("kill", String(leader));
    await until(() => api.done.size === JOBS, 180000);
    await fixture.waitUntilEmpty(queue);
    await Promise.all(workers.map(({ stop }) => stop()));
    await cluster.command("start", String(leader));

    const replies = api.times.length + api.rejected;
    const rate = (1000 * (JOBS - 1)) / (api.times.at(-1) - api.times[0]);
    t.diagnostic(`${rate.toFixed(2)} jobs per second, ${api.rejected} of ${replies} replies with status 429`);
    assert.equal(fixture.ctl("queue", "show", queue).dead_letter, 0);
    assert.ok(api.rejected <= 0.02 * Math.max(replies, FULL_JOBS), `${api.rejected} replies have status 429`);
    assert.ok(JOBS < FULL_JOBS || rate >= 0.9 * PER_SECOND, `${rate} jobs per second`);
  });
}
