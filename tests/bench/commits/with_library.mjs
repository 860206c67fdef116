// Prints the milliseconds of one operation for the JavaScript library. `run` starts it.
import { randomUUID } from "node:crypto";
import { EventEmitter, on } from "node:events";
import { connect } from "holdfast";

const ROUNDS = 11;

async function measure(name, operation) {
  const times = [];
  for (let i = 0; i < ROUNDS; i++) {
    const began = performance.now();
    await operation(String(i));
    times.push(performance.now() - began);
  }
  console.log(`JavaScript: ${name}\t${times.sort((a, b) => a - b)[ROUNDS >> 1]}`);
}

const client = await connect();
const queue = await client.declareQueue(`q${randomUUID()}`);
await measure("declare a queue that exists", () => client.declareQueue(queue.name));
await measure("publish", (jobId) => queue.publish("x", { jobId }));
await measure("look up a job", (job) => queue.getJob(job));
await measure("reschedule a job", (job) => queue.rescheduleJob(job, { delay: 60 }));
await measure("cancel a job", (job) => queue.cancelJob(job));
await queue.publishMany(Array(ROUNDS).fill({ body: "x" }));
const handler = new EventEmitter();
const handled = on(handler, "message");
await queue.consume(() => void handler.emit("message"));
await measure("consume and ack", () => handled.next());
await client.close();
