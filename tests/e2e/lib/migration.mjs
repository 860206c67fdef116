// Runs `holdfastctl migrate` between a cluster and another broker, and fills and empties their queues.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { consume } from "../amqp091/support.mjs";
import { environment, program } from "./ctl.mjs";

/** Starts `holdfastctl migrate` with the admin ports of `cluster`. The result has the process in `child`, its output so
 * far in `stdout` and `stderr`, and the promise `ended` of itself with its `status`. */
export function startMigration(cluster, args, env = {}) {
  const { nodes, ca, access_key: key } = cluster.info;
  const child = spawn(program, ["migrate", ...args], {
    stdio: ["ignore", "pipe", "pipe"],
    env: environment({
      HOLDFAST_ADMIN_URL: nodes.map(({ admin }) => admin).join(","),
      HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
      HOLDFAST_CA: ca,
      ...env,
    }),
  });
  const run = { child, stdout: "", stderr: "" };
  for (const name of ["stdout", "stderr"]) child[name].on("data", (text) => (run[name] += text));
  const stop = () => child.kill("SIGKILL");
  process.once("exit", stop);
  run.ended = once(child, "close").then(([status]) => {
    process.off("exit", stop);
    return Object.assign(run, { status });
  });
  return run;
}

/** Waits for the end of a migration with --json, checks its status, and returns its result with the rows by name. */
export async function resultOf(run, status = 0) {
  await run.ended;
  assert.equal(run.status, status, run.stderr + run.stdout);
  const result = JSON.parse(run.stdout);
  return {
    ...result,
    stderr: run.stderr,
    row: Object.fromEntries((result.queues ?? []).map((row) => [row.name, row])),
  };
}

/** Returns the texts of the numbers from 0 to count - 1. */
export const numbers = (count) => Array.from({ length: count }, (_, i) => String(i));

/** Publishes the bodies to a queue, and waits for their confirms. */
export function fill(channel, queue, bodies, options = { persistent: true }) {
  for (const body of bodies) channel.sendToQueue(queue, Buffer.from(body), options);
  return channel.waitForConfirms();
}

/** Removes all messages of a queue, and returns their bodies as texts. */
export async function drain(channel, queue) {
  const { messageCount } = await channel.checkQueue(queue);
  const { consumerTag, take } = await consume(channel, queue, { noAck: true });
  const bodies = [];
  while (bodies.length < messageCount)
    for (const { content } of await take(Math.min(1000, messageCount - bodies.length))) bodies.push(String(content));
  await channel.cancel(consumerTag);
  return bodies;
}
