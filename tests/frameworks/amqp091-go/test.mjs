import { test } from "node:test";
import { assertContains, StackFixture } from "../stacks.mjs";

const fixture = new StackFixture("amqp091-go");

test("amqp091-go works while each node is down", async (t) => {
  assertContains("tests/frameworks/amqp091-go/main.go", "amqp091-go", "go");
  const command = ["./program", fixture.localize([1, 2, 3].map((number) => `node${number}.example.net:5671`).join())];
  await fixture.checkFailover(fixture.start(t, command), "shop~orders", (job) => fixture.call([...command, job]));
});
