// amqplib with a confirm channel. The program opens a new connection when it has lost the old one.
import { setTimeout as sleep } from "node:timers/promises";
import amqplib from "amqplib";
import { IS_WORKER, PREFETCH, QUEUE, inputLines, jobId, report, runJob } from "./program.mjs";

async function consume(channel) {
  let isOpen = true;
  channel.on("close", () => (isOpen = false));
  await channel.prefetch(PREFETCH);
  await channel.consume(
    QUEUE,
    async (message) => {
      if (!message) throw new Error("the server has cancelled the consumer");
      await runJob(String(message.content));
      const [, followUp] = /^\S+ \S+ then (\d+)/.exec(message.content.toString("utf8", 0, 100)) ?? [];
      if (followUp) {
        channel.sendToQueue(QUEUE, Buffer.from(`${followUp} 0 x`), { persistent: true });
        await channel.waitForConfirms();
      }
      if (isOpen && !process.env.NO_ACKS) channel.ack(message);
    },
    { noAck: Boolean(process.env.NO_ACKS) },
  );
}

const unconfirmed = new Set();
let current; // The open channel.

function send(body) {
  current?.sendToQueue(QUEUE, Buffer.from(body), { persistent: true }, (error) => {
    if (!error && unconfirmed.delete(body)) report(`sent ${jobId(body)}`);
  });
}

/** Uses one connection, and throws the reason for its end. An error of the channel ends the program. */
async function useConnection() {
  const connection = await amqplib.connect(process.env.AMQP_URL);
  const closed = new Promise((done) => connection.on("error", () => {}).on("close", done));
  const channel = await connection.createConfirmChannel();
  await channel.assertQueue(QUEUE, { durable: true });
  if (IS_WORKER) await consume(channel);
  current = channel.on("close", () => (current = undefined));
  unconfirmed.forEach(send);
  report("ready");
  throw await closed;
}

if (!IS_WORKER) inputLines().on("line", (body) => (unconfirmed.add(body), send(body)));
for (;;) {
  await useConnection().catch((error) => report(`disconnected ${error}`));
  await sleep(1000);
}
