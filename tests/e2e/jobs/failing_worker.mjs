// A worker process whose handler throws for every job whose body begins with "bad". Over WebSocket, it never
// finishes a job whose body is "hang". The only argument is a JSON object:
//
//   { url, ca, login, nack }        consumes over WebSocket, and adds `nack` to the nack of a failed job.
//   { url, key, queue, returns }    consumes over SQS in batches, and stops at the first failed job of a batch. If
//                                   `returns` is set, it makes the rest of the batch visible again. Otherwise it lets the
//                                   leases expire.
//
// The worker prints the body of each job that it has completed, and exits when its standard input closes.
import { readFileSync } from "node:fs";
import { Client } from "../lib/harness.mjs";
import { HttpConnection, sqsRequest } from "../lib/sqs_smq.mjs";

const options = JSON.parse(process.argv[2]);
const DAY_MS = 86400000;

function handle(body) {
  if (body.startsWith("bad")) throw new RangeError(`order ${body.slice(3)} not found`);
  console.log(body);
}

async function consumeWebSocket({ url, ca, login, nack }) {
  const client = await Client.open(url, readFileSync(ca));
  await client.ask({ ...login, role: "subscriber", queuetype: "distribute", capacity: 100 });
  for (;;) {
    const { id, body } = await client.message(DAY_MS);
    if (body === "hang") continue;
    try {
      handle(body);
      await client.ask({ id, ack: 1 });
    } catch (error) {
      await client.ask({ id, ack: 0, reason: String(error), ...nack });
    }
  }
}

async function consumeSqs({ url, key, queue, returns }) {
  const call = async (action, more) =>
    JSON.parse(
      (await HttpConnection.once(url, sqsRequest(key, action, { QueueUrl: `http://localhost/0/${queue}`, ...more })))
        .text,
    );
  for (;;) {
    const { Messages: batch = [] } = await call("ReceiveMessage", {
      MaxNumberOfMessages: 10,
      WaitTimeSeconds: 5,
      VisibilityTimeout: returns ? 60 : 2,
    });
    try {
      for (; batch.length > 0; batch.shift()) {
        handle(batch[0].Body);
        await call("DeleteMessage", { ReceiptHandle: batch[0].ReceiptHandle });
      }
    } catch {
      if (returns)
        for (const { ReceiptHandle } of batch)
          await call("ChangeMessageVisibility", { ReceiptHandle, VisibilityTimeout: 0 });
    }
  }
}

process.stdin.on("end", () => process.exit()).resume();
await (options.login ? consumeWebSocket(options) : consumeSqs(options));
