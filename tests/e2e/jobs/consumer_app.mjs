// An sqs-consumer application for the job drill. It has the same command line as celery_app.py.
import { createInterface } from "node:readline";
import { SQS } from "@aws-sdk/client-sqs";
import { Consumer } from "sqs-consumer";
import { until } from "../lib/harness.mjs";

const sqs = new SQS({ region: "us-east-1" });
const { QueueUrl } = await until(() => sqs.getQueueUrl({ QueueName: "jobs" }));

async function handleMessage(message) {
  console.log(`done ${message.Body}`);
  return message;
}

if (process.argv[2] === "work") {
  const consumer = Consumer.create({ sqs, queueUrl: QueueUrl, batchSize: 10, handleMessage });
  consumer.on("error", (error) => console.error(error.message));
  consumer.start();
} else {
  for await (const number of createInterface(process.stdin)) {
    await until(() => sqs.sendMessage({ QueueUrl, MessageBody: number }));
    console.log(`sent ${number}`);
  }
}
