// The load of the JavaScript libraries. `run` describes the arguments and the output.
"use strict";
const { writeSync } = require("node:fs");

const [library, mode, queue] = process.argv.slice(2, 5);
const [count, concurrency] = process.argv.slice(5).map(Number);
const BODY = { data: "x".repeat(100) };
const CHUNK = mode === "one" ? 1 : 1000;
let done = 0;
let reportedAt = -Infinity;

/** @param {number} amount */
function tick(amount) {
  done += amount;
  if (performance.now() < reportedAt + 20 && done !== count) return;
  reportedAt = performance.now();
  writeSync(1, `${done}\n`);
}

/**
 * @param {() => Promise<unknown>} one
 * @param {() => Promise<unknown>} many
 */
async function publish(one, many) {
  for (; done < count; tick(CHUNK)) await (mode === "one" ? one() : many());
}

async function runHoldfast() {
  const client = await require("holdfast-mq").connect();
  const jobs = client.queue(queue);
  if (mode === "work") return jobs.consume(async (message) => message.json() && tick(1), { concurrency });
  const many = async () => {
    for (const { error } of await jobs.publishMany(Array(CHUNK).fill({ body: BODY }))) if (error) throw error;
  };
  await publish(() => jobs.publish(BODY), many);
  return client.close();
}

async function runBullmq() {
  const { Queue, Worker } = require("bullmq");
  const connection = { host: "127.0.0.1", port: Number(process.env.BENCH_REDIS_PORT) };
  if (mode === "work") return new Worker(queue, async () => tick(1), { connection, concurrency });
  const jobs = new Queue(queue, { connection, defaultJobOptions: { removeOnComplete: true } });
  await publish(
    () => jobs.add("job", BODY),
    () => jobs.addBulk(Array(CHUNK).fill({ name: "job", data: BODY })),
  );
  return jobs.close();
}

(library === "holdfast" ? runHoldfast : runBullmq)();
