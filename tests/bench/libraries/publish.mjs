// The JavaScript publisher of libraries.mjs, which describes the arguments and the output.
import { randomBytes } from "node:crypto";
import { jetstream } from "@nats-io/jetstream";
import { connect as connectNats } from "@nats-io/transport-node";
import { connect } from "holdfast";

const [system, url, name, ...numbers] = process.argv.slice(2);
const [inFlight, size, ...phases] = numbers.map(Number);
const body = randomBytes(size);

// Both libraries return a promise for each publish, and the application limits how many are pending.
let client, publish;
if (system === "holdfast") {
  client = await connect({ urls: url, maxPending: inFlight });
  const queue = client.queue(name);
  publish = () => queue.publish(body);
} else {
  // By default, this client captures a stack trace for each request.
  client = await connectNats({ servers: url, noAsyncTraces: true, tls: { caFile: process.env.HOLDFAST_CA } });
  const stream = jetstream(client, { timeout: 60000 });
  publish = () => stream.publish(name, body);
}

for (const duration of phases) {
  const [began, cpuBefore] = [performance.now(), process.cpuUsage()];
  let confirmed = 0;
  let isOver = false;
  setTimeout(() => (isOver = true), duration * 1000);
  async function keepPublishing() {
    for (; !isOver; confirmed++) await publish();
  }
  await Promise.all(Array.from({ length: inFlight }, keepPublishing));
  const { user, system } = process.cpuUsage(cpuBefore);
  console.log(JSON.stringify({ confirmed, seconds: (performance.now() - began) / 1000, cpu: (user + system) / 1e6 }));
}
await client.close();
