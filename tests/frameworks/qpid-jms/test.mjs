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
  const { cluster } = fixture;
  const nodes = fixture.nodes.slice(0, 2);
  const program = fixture.start(t, fixture.java("Failover", `failover:(${nodes[0].amqps},${nodes[1].amqps})`));
  await program.waitFor("round 0 passed");
  // A JVM that starts slowly exceeds the login timeout of the first node, and then connects to the second.
  const leader = nodes.find(({ amqps }) => program.count(`round 0 used port ${new URL(amqps).port}`) > 0);
  const follower = nodes.find((node) => node !== leader);
  await cluster.leadBy(leader.id);
  await cluster.command("kill", String(leader.id));
  await program.waitFor("round 1 passed");
  await cluster.command("start", String(leader.id));
  await cluster.command("stop", String(follower.id));
  await program.waitFor("round 2 passed");
});
