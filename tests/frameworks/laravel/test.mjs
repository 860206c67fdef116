import { mkdirSync } from "node:fs";
import { test } from "node:test";
import { snippet, StackFixture, supervised } from "../stacks.mjs";

const fixture = new StackFixture("laravel");
const send = (job) => fixture.call(["php", "artisan.php", "send", job]);

test("a queue worker retries a job after its back-off, and works while each node is down", async (t) => {
  for (const name of ["config", "bootstrap/cache"]) mkdirSync(`${fixture.directory}/${name}`, { recursive: true });
  const connections = fixture.localize(snippet("Laravel", "php"));
  fixture.write("config/queue.php", `<?php return ['connections' => [${connections}]];`);
  Object.assign(fixture.env, { QUEUE_CONNECTION: "rabbitmq", CACHE_STORE: "array", LOG_CHANNEL: "stderr" });
  await send("flaky");
  const worker = fixture.start(t, supervised("php artisan.php queue:work"), {}, "SIGTERM");
  await worker.waitFor("handled flaky in attempt 2");
  await fixture.checkFailover(worker, "shop~default", send);
});
