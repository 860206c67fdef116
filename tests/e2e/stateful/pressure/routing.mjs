// The pressure test's actions for AMQP 0-9-1: routing, expiry, length limits and dead-letter exchanges. Each action has
// its own exchanges and queues, so that checkFlows() in ledger.mjs knows how many messages each queue must have received.
import { attempt } from "./tenant.mjs";

const CHAIN_EXCHANGES = 30;
const EXPIRY_MS = 1500;

/** Declares the exchanges and queues of one action, and publishes to them. */
class Topology {
  #names = 0;

  static async open(step) {
    const prefix = step.name(`routed${step.random.between(0, 1e9)}`);
    return Object.assign(new Topology(), { step, prefix, channel: await step.tenant.amqp091() });
  }

  newName() {
    return `${this.prefix}-${this.#names++}`;
  }

  async exchange(type = "fanout", options = {}) {
    return (await this.channel.assertExchange(this.newName(), type, options)).exchange;
  }

  /** Declares queues that are bound to the exchange, and returns their names. */
  async queues(count, exchange, options) {
    const names = Array.from({ length: count }, () => this.newName());
    for (const name of names) {
      await this.channel.assertQueue(name, options);
      await this.channel.bindQueue(name, exchange, "#");
    }
    return names;
  }

  /** Declares a queue behind an exchange, and the sinks to which it forwards its dead letters. */
  async forwarder(options, sinkCount, sinkOptions) {
    const [exchange, deadLetterExchange] = [await this.exchange(), await this.exchange()];
    const queues = await this.queues(1, exchange, { deadLetterExchange, ...options });
    return { exchange, queues, sinks: await this.queues(sinkCount, deadLetterExchange, sinkOptions) };
  }

  /** Publishes messages that must reach all `queues`. Their copies add up to the volume. */
  publish({ exchange, queues, sinks = [] }, options = () => {}) {
    const { tenant, size, count, repeat } = this.step;
    const flow = { queues, sinks, sent: 0, confirmed: 0 };
    const body = Buffer.alloc(Math.ceil(size / queues.length / Math.max(1, sinks.length)));
    tenant.test.flows.push(flow);
    return repeat(count, async (i) => {
      flow.sent++;
      await this.channel.send(exchange, `${i % 2 ? "odd" : "even"}.${i}`, body, options(i));
      flow.confirmed++;
    });
  }
}

const withTopology = (action) => async (step) => action(await Topology.open(step), step);

export const ROUTING_ACTIONS = {
  // Even keys follow a chain of exchanges that ends in a cycle, and odd keys take the alternate exchange. Two paths then
  // lead to each queue.
  "exchange routes": withTopology(async (topology, { random, width }) => {
    const { channel } = topology;
    const [last, headers] = [await topology.exchange(), await topology.exchange("headers")];
    const exchange = await topology.exchange("topic", { alternateExchange: last });
    let source = exchange;
    for (let left = random.between(1, CHAIN_EXCHANGES); left >= 0; left--) {
      const next = left > 0 ? await topology.exchange("topic") : last;
      await channel.bindExchange(next, source, "#.even.#.*");
      source = next;
    }
    for (const next of [exchange, headers]) await channel.bindExchange(next, last, "");
    const queues = await topology.queues(width / 4, last, { maxPriority: 9 });
    for (const queue of queues) await channel.bindQueue(queue, headers, "", { third: 0 });
    return topology.publish({ exchange, queues }, (i) => ({ priority: i % 10, headers: { third: i % 3 } }));
  }),

  // A backlog expires at once, and later messages expire on arrival.
  "forward expired": withTopology(async (topology, { random }) => {
    const flow = await topology.forwarder({ messageTtl: EXPIRY_MS }, random.pick([1, 1, 8]));
    const due = Date.now() + EXPIRY_MS;
    return topology.publish(flow, () => ({ expiration: Math.max(0, due - Date.now()) }));
  }),

  // If the sink fills up, the dropped messages wait for the final drain.
  "forward overflow": withTopology(async (topology, { random, count, size }) => {
    const limit = (length) => random.pick([{ "x-max-length": length }, { "x-max-length-bytes": length * size }]);
    const sink = { ...limit(random.pick([1 + (count >> 2), count])), "x-overflow": "reject-publish" };
    return topology.publish(await topology.forwarder({ arguments: limit(count >> 2) }, 1, { arguments: sink }));
  }),

  // Without a sink, the dead letters are unroutable and must stay.
  "forward rejected": withTopology(async (topology, { tenant, random }) => {
    const flow = await topology.forwarder({ arguments: { "x-delivery-limit": 1 } }, random.pick([0, 1, 3]));
    const consumer = await tenant.amqp091();
    const reject = async (message) => consumer.reject(message, message.fields.routingKey.startsWith("odd"));
    await consumer.prefetch(8);
    await consumer.consume(flow.queues[0], (message) => message && attempt(reject(message)));
    return topology.publish(flow);
  }),

  // Each queue forwards to all queues that the message has not yet visited, so one publish becomes 15 dead letters.
  "forward cycle": withTopology(async (topology, { size, count, repeat }) => {
    const exchange = await topology.exchange();
    await topology.queues(3, exchange, { messageTtl: 0, deadLetterExchange: exchange });
    await topology.queues(1, exchange); // This queue is the destination of each last dead letter.
    return repeat(count / 15, () => topology.channel.send(exchange, "", Buffer.alloc(size)));
  }),
};
