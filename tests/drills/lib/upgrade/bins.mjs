// Fills bins of the trash with the old build, and restores them with the new one.
import assert from "node:assert/strict";
import { until } from "../../../e2e/lib/harness.mjs";

const COUNT = 20; // These messages exceed the drill's resident-bytes, so each bin has files.
const BODY_BYTES = 10000;
const ROUNDS = ["before", "after"];
const REMOVALS = { purged: ["msg", "purge"], deleted: ["queue", "delete"] };

export class Bins {
  #ids = new Map(); // The ids of each queue's messages, in publish order.

  /** `ctl(node, ...words)` runs the node's holdfastctl with --json. */
  constructor(ctl) {
    this.ok = async (node, ...words) => {
      const { code, out, text } = await ctl(node, ...words);
      assert.equal(code, 0, text);
      return JSON.parse(out);
    };
  }

  async #idsOf(node, queue) {
    const { messages } = await this.ok(node, "msg", "list", "--queue", queue, "--count", String(COUNT));
    return messages.map(({ id }) => id);
  }

  /** Purges one queue and deletes another for each round. */
  async fill(node) {
    for (const round of ROUNDS)
      for (const [cause, words] of Object.entries(REMOVALS)) {
        const queue = `${cause}-${round}`;
        await this.ok(node, "queue", "create", queue);
        for (let i = 0; i < COUNT; i++) await this.ok(node, "pub", queue, String(i).padEnd(BODY_BYTES));
        await until(async () => (await this.ok(node, "queue", "show", queue)).paged_messages > 0);
        this.#ids.set(queue, await this.#idsOf(node, queue));
        await this.ok(node, ...words, queue, "--yes");
      }
  }

  /** Restores the bins of the round that is "before" or "after" the raise of the format version. */
  async restore(node, round) {
    await this.ok(node, "queue", "create", `deleted-${round}`);
    for (const cause of Object.keys(REMOVALS)) {
      const queue = `${cause}-${round}`;
      assert.equal((await this.ok(node, "trash", "restore", queue, "--all")).moved, COUNT);
      assert.deepEqual(await this.#idsOf(node, queue), this.#ids.get(queue));
    }
  }
}
