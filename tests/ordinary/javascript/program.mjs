// The parts that both JavaScript programs share. ../README.md describes their arguments, input and output.
import { createInterface } from "node:readline";
import { setTimeout as sleep } from "node:timers/promises";

export const { QUEUE } = process.env;
export const PREFETCH = Number(process.env.PREFETCH ?? 1);
export const IS_WORKER = process.argv[2] === "work";

export const report = console.log;
export const jobId = (body) => body.split(" ", 1)[0];
export const inputLines = () => createInterface({ input: process.stdin });

/** Runs a job, and rejects if the signal cancels it. With BLOCKING, the job blocks the event loop like a computation. */
export async function runJob(body, signal) {
  const ms = 1000 * body.split(" ", 2)[1];
  report(`started ${jobId(body)}`);
  if (process.env.BLOCKING) Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, ms);
  else await sleep(ms, null, { signal });
  report(`finished ${jobId(body)}`);
}
