// Tests when the reply to a resume tells a consumer to check for messages that were revoked during its absence.
import assert from "node:assert/strict";
import { test } from "node:test";
import { succeeds } from "../lib/fixture.mjs";
import { Cluster, until } from "../lib/harness.mjs";

test("a resume reports a revoked message, but not one of durability 0 that was lost with its leader", async (t) => {
  const cluster = await Cluster.up({ set: { "drain-secs": 0 } });
  t.after(() => cluster.down());
  const publisher = await cluster.publisher();
  const ids = [];
  for (const durability of [0, 2, 2]) ids.push(succeeds(await publisher.ask({ body: "work", durability })).id);
  await publisher.drop();
  let consumer = await cluster.subscriber(3, { extended: true });
  for (const id of ids) assert.equal((await consumer.message()).id, id);
  const resumeAfter = async (change) => {
    await consumer.drop();
    await change();
    const { sessionid } = consumer.loginReply;
    consumer = await until(() => cluster.subscriber(3, { extended: true, sessionid, replay: true }));
    return consumer.loginReply.resent;
  };
  assert.equal(await resumeAfter(() => cluster.leadBy(3)), undefined);
  assert.equal(await resumeAfter(() => cluster.ctl(1, "msg", "delete", ids[1], "--queue", "demo", "--yes")), 1);
  await consumer.drop();
});
