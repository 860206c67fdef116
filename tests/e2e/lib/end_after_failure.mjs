// A reporter for node:test that ends a file which makes no progress for a minute after one of its tests has failed.
// A failed test skips its remaining steps, so it can leave a socket open, or a node stopped for which the next test waits.
import { writeSync } from "node:fs";
import { inspect } from "node:util";

const PATIENCE_MS = 60000;

/** @param {AsyncIterable<import("node:test/reporters").TestEvent>} events */
export default async function endAfterFailure(events) {
  /** @type {string[]} */
  const failures = [];
  /** @type {NodeJS.Timeout | undefined} */
  let timer;
  function end() {
    // The other reporters print the errors only when all tests have ended.
    writeSync(1, `failing tests:\n${failures.join("\n")}\nThe file made no progress after that, and was ended.\n`);
    process.exit(1);
  }
  for await (const { type, data } of events) {
    if (type === "test:fail" && !data.todo) {
      failures.push(`${data.name}: ${inspect(data.details.error.cause ?? data.details.error)}`);
      timer ??= setTimeout(end, PATIENCE_MS).unref();
    }
    if (type === "test:complete") timer?.refresh();
  }
}
