import assert from "node:assert/strict";
import { test } from "node:test";
import { AmqpFixture } from "../amqp.mjs";

const fixture = new AmqpFixture("qpid-jms");

test("every case in Features.java passes", () => {
  fixture.prepare();
  const output = fixture.run(fixture.java("Features", fixture.nodes[0].amqps, fixture.nodes[1].amqps));
  assert.ok(output.length > 0 && output.every((line) => line.startsWith("ok ")), output.join("\n"));
});
