// The small, well-behaved tenant of the pressure test. It sends one short message at a time and consumes it at once.
import { consume } from "../../amqp091/support.mjs";
import { sleep } from "../../lib/harness.mjs";
import { Failure } from "../nodes.mjs";
import { Tenant, isClientError, selector } from "./tenant.mjs";

// The tenant is starved if it fails for this long and this often in a row. A busy machine makes the attempts slower, but
// does not make more of them fail.
const STARVED_MS = 30000;
const STARVED_ATTEMPTS = 40;
const PAUSE_MS = 250;
const BODY = "x".repeat(1000);
const LONG_SELECTOR = `region IS NULL OR region IN (${Array.from({ length: 60 }, (_, i) => `'${i}'`)})`;

async function amqpTrip(tenant, terminus, filter) {
  const connection = await tenant.amqp();
  const receiver = await connection.receiver("", { source: { ...terminus, filter } });
  await (await connection.senderTo(terminus)).send({ body: BODY, durable: true });
  await receiver.settle(await receiver.receive());
}

/** Each function throws unless it has published and consumed a message. */
const TRIPS = {
  async sqs(tenant, queue) {
    await tenant.sqs("SendMessage", queue, { MessageBody: BODY });
    const { Messages: [message] = [] } = await tenant.sqs("ReceiveMessage", queue, {
      WaitTimeSeconds: 1,
      VisibilityTimeout: 5,
    });
    if (!message) throw new Error("the receive request returned no message");
    await tenant.sqs("DeleteMessage", queue, { ReceiptHandle: message.ReceiptHandle });
  },
  selector: (tenant, address) => amqpTrip(tenant, { address }, selector(LONG_SELECTOR)),
  topic: (tenant, address) => amqpTrip(tenant, { address: `${address}-topic`, capabilities: ["topic"] }),
  async forwarding(tenant, prefix) {
    const [channel, exchange, expiring, sink] = [
      await tenant.amqp091(),
      `${prefix}-exchange`,
      `${prefix}-expiring`,
      `${prefix}-sink`,
    ];
    await channel.assertExchange(exchange, "direct");
    await channel.assertQueue(expiring, { messageTtl: 0, deadLetterExchange: exchange, deadLetterRoutingKey: sink });
    await channel.assertQueue(sink);
    for (const queue of [expiring, sink]) await channel.bindQueue(queue, exchange, queue);
    const consumer = await consume(channel, sink, { noAck: true });
    await channel.send(exchange, expiring, BODY);
    await consumer.take();
  },
};

export class Bystander extends Tenant {
  trips = 0;
  /** The longest time for which the tenant has waited for a trip. */
  waitMsMax = 0;
  #goal = 0; // The number of trips that the test is waiting for.
  #failures = 0;
  #since = Date.now();
  #lastError = "none";

  /** Attempts the next trip, and throws if the tenant is starved. Failures do not count during a fault of the machines. */
  async attemptTrip() {
    const [name, trip] = Object.entries(TRIPS)[this.trips % Object.keys(TRIPS).length];
    const error = await trip(this, `${this.name}-plain`).catch((thrown) => thrown);
    this.disconnect();
    if (error && !isClientError(error)) throw error;
    if (error) this.#lastError = `${name}: ${error.message}`;
    else this.trips++;
    const [waitMs, isExcused] = [
      Date.now() - this.#since,
      this.test.isDisrupted || this.test.nodes.hasForeignFiles || this.test.nodes.paused,
    ];
    if (!isExcused) this.waitMsMax = Math.max(this.waitMsMax, waitMs);
    if (!error || isExcused) [this.#failures, this.#since] = [0, Date.now()];
    else if (this.#failures++ === 0) this.test.log(`${this.name}: ${this.#lastError}`);
    if (this.#failures >= STARVED_ATTEMPTS && waitMs >= STARVED_MS) {
      throw new Failure(
        `The small tenant is starved: ${this.#failures} attempts in ${waitMs} ms have failed. The last error was ${this.#lastError}`,
      );
    }
    if (error || this.trips >= this.#goal) await sleep(PAUSE_MS);
  }

  /** Waits until every kind of trip has succeeded again. */
  async waitForTrips() {
    this.#goal = this.trips + Object.keys(TRIPS).length + 1;
    await this.test.nodes.poll(
      () => `the small tenant, which is starved. The last error was ${this.#lastError}`,
      () => this.trips >= this.#goal,
    );
  }
}
