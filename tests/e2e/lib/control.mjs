// Sends commands to a node's control socket without starting holdfastctl.
import assert from "node:assert/strict";
import net from "node:net";
import { createInterface } from "node:readline";

/** Runs a command, which is an array of words. Asserts that it succeeds, and returns its JSON result. */
export async function runOne(path, argv) {
  const socket = net.connect(path);
  socket.write(`${JSON.stringify({ argv })}\n`);
  let value;
  for await (value of createInterface({ input: socket })) if (!value.startsWith('{"progress":')) break;
  socket.destroy();
  const reply = JSON.parse(value);
  assert.equal(reply.exit, 0, `${argv.join(" ")}: ${value}`);
  return reply.json;
}

/** Runs the commands, each an array of words, with up to `parallel` at a time. Asserts that they succeed. */
export async function runAll(path, commands, parallel = 12) {
  const pending = commands.values();
  async function work() {
    for (const argv of pending) await runOne(path, argv);
  }
  await Promise.all(Array.from({ length: parallel }, work));
}

/** Returns the rows of all pages of a list. fetchPage(after) returns the reply that has the member `array`. */
export async function allRows(array, fetchPage) {
  const rows = [];
  let page;
  do {
    page = await fetchPage(page?.next);
    rows.push(...page[array]);
  } while (page.next);
  return rows;
}
