// Compares the cluster with a real RabbitMQ. differential.py describes the method.
import { test } from "node:test";
import { closeAll } from "../../e2e/amqp091/support.mjs";
import { program } from "../../e2e/lib/harness.mjs";
import { RABBITMQ_API_URL, RABBITMQ_URL, startRabbitMQ } from "../rabbitmq.mjs";
import { Fixture } from "../support.mjs";

const fixture = new Fixture("rabbitmq-differential");

test("random methods have the same results as on RabbitMQ, except for accepted differences", async (t) => {
  await startRabbitMQ(t, fixture, { hasApi: true });
  await closeAll(); // The comparison blocks this process, so that it sends no heartbeats.
  const compare = (seeds, ...options) =>
    t.test(`seeds ${seeds}`, (part) => {
      const command = ["venv/bin/python", "differential.py", RABBITMQ_URL, fixture.node.amqp, "--seeds", seeds];
      part.diagnostic(fixture.run([...command, ...options]).join("\n"));
    });
  await compare("1-250", "--with", "quorum");
  await compare("251-500", "--with", "quorum");
  await compare("501-700", "--without", "quorum");
  const holdfastctl = `${program("ctl", "holdfastctl")} --socket ${fixture.node.socket}`;
  await compare("701-800", "--policies", RABBITMQ_API_URL, holdfastctl);
});
