const { connect } = require("holdfast-mq");

test("JSON and binary messages pass through a queue", async () => {
  const client = await connect();
  const queue = client.queue("demo");
  const bodies = [];
  await queue.publish({ name: "Ada" }, { deliverAt: new Date() });
  await queue.publish(Buffer.from([255]));
  await new Promise((resolve) => queue.consume(({ body }) => bodies.push(body) === 2 && resolve()));
  await client.close();
  expect(bodies).toEqual(expect.arrayContaining(['{"name":"Ada"}', Buffer.from([255])]));
}, 120000);
