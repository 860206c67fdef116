import assert from "node:assert/strict";
import { test } from "node:test";
import { AmqpFixture } from "../amqp.mjs";

const fixture = new AmqpFixture("quarkus");

test("a processor turns orders into invoices, and a failing order becomes a dead letter", async (t) => {
  fixture.prepare();
  fixture.configure("Quarkus");
  await fixture.send("shop.orders", ["tea", "poison", "milk"]);
  const application = fixture.start(
    t,
    ["java", "-XX:TieredStopAtLevel=1", "-jar", "target/quarkus-app/quarkus-run.jar"],
    { JDK_JAVA_OPTIONS: "", QUARKUS_CONFIG_LOCATIONS: "application.properties" },
  );
  await application.waitFor("handling milk");
  await fixture.waitForQueue("shop.orders", { messages: 1, dead_letter: 1 });
  await application.stop();
  assert.deepEqual(await fixture.takeAll("shop.invoices"), ["invoice for milk", "invoice for tea"]);
  assert.equal(application.count("handling poison"), 5);
});
