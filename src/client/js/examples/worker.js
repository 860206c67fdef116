// A worker that handles the jobs of web.js and outbox.js, with retries and a graceful shutdown.
//
//   node worker.js
import { setTimeout as sleep } from "node:timers/promises";
import { Reject, Snooze, connect } from "holdfast-mq";

/** Simulates a mail service. It throttles busy@... for two seconds, and fails once for flaky@... */
async function sendEmail(to, { deliveries, receivedAt, signal }) {
  await sleep(200, undefined, { signal });
  if (deliveries === 1 && to.startsWith("flaky@")) throw new Error("the mail service closed the connection");
  return Date.now() - receivedAt.getTime() < 2000 && to.startsWith("busy@") ? "rate-limited" : "sent";
}

/** @param {import("holdfast-mq").Message<{ to: string }>} message */
async function handle(message) {
  const { to } = message.json();
  // A retry cannot fix an invalid address, so the job becomes a dead letter at once.
  if (!to.includes("@")) throw new Reject(`invalid address: ${to}`);
  console.log(`sending to ${to}`);
  // If sendEmail() throws, the library logs the error and retries the job with the queue's backoff.
  const result = await sendEmail(to, message);
  // A rate limit is not the job's fault, so a snooze uses no attempt.
  if (result === "rate-limited") throw new Snooze("the mail service is busy", { afterSecs: 2 });
  console.log(`sent to ${to}`);
}

const client = await connect();
const emails = await client.declareQueue(process.env.QUEUE ?? "emails", { maxDeliveries: 5 });

// close() lets the running handlers finish. After the grace period, it cancels them and requeues their jobs.
for (const signal of ["SIGINT", "SIGTERM"]) process.once(signal, () => client.close());

const consumer = await emails.consume(handle, { concurrency: 8, timeoutSecs: 60 });
await consumer.done;
console.log("stopped");
