import { test } from "node:test";
import { connect, openChannel, publish } from "../../e2e/amqp091/support.mjs";
import { StackFixture } from "../stacks.mjs";

const fixture = new StackFixture("spring-rabbit");

async function send(job) {
  const connection = await connect(fixture.liveNode().amqp, { vhost: "shop" });
  await publish(await openChannel(connection), "", "orders", job, { persistent: true, contentType: "text/plain" });
  await connection.close();
}

test("RabbitListener methods pass a job on while each node is down", async (t) => {
  fixture.paste("Spring Boot with RabbitMQ", "properties", "application.properties");
  const application = fixture.start(t, fixture.java("example.Application"));
  await application.waitFor("Started Application");
  await fixture.checkFailover(application, "shop~invoices", send);
});

test("a reply that comes after RabbitTemplate's timeout is not reported", async (t) => {
  fixture.paste("Spring Boot with RabbitMQ", "properties", "application.properties");
  await fixture.start(t, fixture.java("example.replies.LateReplies")).waitFor("got reply");
  await fixture.checkQuietLateReplies();
});
