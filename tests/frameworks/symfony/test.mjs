import assert from "node:assert/strict";
import { rmSync } from "node:fs";
import { test } from "node:test";
import { until } from "../../e2e/lib/harness.mjs";
import { StackFixture, supervised } from "../stacks.mjs";

const fixture = new StackFixture("symfony");
const send = (job) => fixture.call(["php", "console.php", "send", job]);

test("Messenger retries a job until it goes to the failure transport, and works while each node is down", async (t) => {
  fixture.paste("Symfony Messenger", "yaml", "messenger.yaml");
  rmSync(`${fixture.directory}/var`, { recursive: true, force: true }); // The cache has the ports of an earlier run.
  await send("poison");
  const worker = fixture.start(t, supervised("php console.php messenger:consume async"), {}, "SIGTERM");
  await until(() => fixture.ctl("queue", "show", "shop~failed").messages === 1, 120000, 500);
  // ctl() blocks, so the worker's last line may not have been read yet.
  await until(() => worker.count("failed poison") >= 4);
  assert.equal(worker.count("failed poison"), 4);
  await fixture.checkFailover(worker, "shop~messages", send);
});
