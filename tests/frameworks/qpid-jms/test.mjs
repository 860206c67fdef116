import assert from "node:assert/strict";
import { test } from "node:test";
import { AmqpFixture } from "../amqp.mjs";

const fixture = new AmqpFixture("qpid-jms");

test("every case in Features.java passes", () => {
  fixture.prepare();
  const output = fixture.run(fixture.java("Features", fixture.nodes[0].amqps, fixture.nodes[1].amqps));
  assert.ok(output.length > 0 && output.every((line) => line.startsWith("ok ")), output.join("\n"));
});

test("a failover URL restores the client id, subscribers and a temporary queue after a crash and a shutdown", async (t) => {
  const { cluster, node: follower } = fixture;
  const leaderId = cluster.leader();
  const leader = fixture.nodes.find(({ id }) => id === leaderId);
  const program = fixture.start(t, fixture.java("Failover", `failover:(${leader.amqps},${follower.amqps})`));
  await program.waitFor("round 0 passed");
  await cluster.command("kill", String(leader.id));
  await program.waitFor("round 1 passed");
  await cluster.command("start", String(leader.id));
  await cluster.command("stop", String(follower.id));
  await program.waitFor("round 2 passed");
});
