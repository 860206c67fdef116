// The archive drill (tests/drills/archive).
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, statfsSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, test } from "node:test";
import { promisify } from "node:util";
import { Cluster, root, until } from "../../e2e/lib/harness.mjs";
import { Topics } from "../../e2e/lib/subscriptions.mjs";

const run = promisify(execFile);
const body = "x".repeat(50000);

for (const nodes of [[1], [1, 2, 3]])
  describe(`${nodes.length} nodes`, () => {
    const t = new Topics();
    const cluster = (t.cluster = new Cluster());
    const power = (verb, ...args) => run(join(root, "tests/drills/lib/support/power.sh"), [verb, cluster.dir, ...args]);
    const publish = async (hundreds) => {
      while (hundreds-- > 0) await t.publish("news", Array(100).fill({ body }));
    };
    const same = (some = nodes) =>
      until(async () => {
        const hashes = new Set();
        for (const id of some) {
          t.node = id - 1;
          hashes.add((await t.json("archive verify")).topics[0].sha256);
        }
        return hashes.size === 1;
      });

    before(async () => {
      cluster.dir = mkdtempSync("/tmp/holdfast-archive.");
      await power("make", nodes.length);
      const settings = [
        `boot-id-file=${cluster.dir}/node{id}/boot-id`,
        "snapshot-min-bytes=4000000",
        "election-timeout-ms=4000",
      ];
      cluster.info = JSON.parse(
        await cluster.command(
          "up",
          "--json",
          "--nodes",
          nodes.length,
          "--base-port",
          process.env.DRILL_PORT ?? 23560,
          ...settings.flatMap((s) => ["--set", s]),
        ),
      );
      cluster.ca = readFileSync(cluster.info.ca);
      await until(() => t.json("topic create news"));
    });
    after(async () => {
      await cluster.command("down").finally(() => power("remove", nodes.length));
      rmSync(cluster.dir, { recursive: true });
    });

    test("the archive keeps durability-2 messages when all nodes lose power", async () => {
      for (let cut = 0; cut < Number(process.env.DRILL_CUTS); cut++) {
        const confirmed = [];
        const client = await t.client("news", "publisher");
        const load = (async () => {
          for (;;)
            confirmed.push((await client.ask({ body, publisherkey: `cut${cut}`, durability: 2 })).id ?? assert.fail());
        })().catch(() => client.drop());
        await until(() => confirmed.length > 150);
        await power("cut", ...nodes);
        await load;
        await power("start", ...nodes);
        await until(async () => {
          const { messages } = await t.json(`archive find news --count 5000 --key cut${cut}`);
          return confirmed.every((id, i) => messages[i].id === id);
        });
        await same();
      }
    });

    if (nodes.length > 1)
      test("a node drops its archive copies when its disk fills, and fetches them when space returns", async () => {
        const data = join(cluster.dir, "node2", "data");
        const { bfree, bsize } = statfsSync(data);
        await run("fallocate", ["-l", bfree * bsize - 40e6, join(data, "ballast")]);
        await publish(2);
        await until(async () => (await t.json("archive status")).nodes[1].missing > 0);
        rmSync(join(data, "ballast"));
        await same();
      });

    test("full disks trim the oldest segments and reject no publish", async () => {
      await publish(120);
      await same(nodes.filter((id) => id !== 2)); // Node 2 uses XFS and has less space than the others.
      const {
        topics: [news],
        nodes: reports,
        lost,
      } = await t.json("archive status");
      assert.ok(news.bytes > 50e6 && news.bytes < 400e6, `${news.bytes} bytes are kept`);
      assert.ok(
        reports.every((r) => r.file_bytes > 0.7 * news.bytes),
        JSON.stringify(reports),
      );
      assert.deepEqual(lost, []);
    });

    test("a flood that a paused subscription retains is rejected, and another topic loses nothing", async () => {
      t.node = 0;
      const quiet = await t.pair("quiet");
      await t.json("subscription create stalled --topic news");
      for (const name of ["quiet", "stalled"]) await t.json(`subscription pause ${name}`);
      await t.publish(quiet, Array(50).fill({ body: "before" }));
      const flooder = await t.client("news", "publisher");
      let replies = [];
      for (let i = 0; i < 120 && replies.every((reply) => reply.id); i++) {
        replies = await Promise.all(Array.from({ length: 100 }, () => flooder.ask({ body, durability: 1 })));
      }
      assert.equal(replies.find((reply) => !reply.id)?.code, 502);
      await t.publish(quiet, Array(50).fill({ body: "after" }));
      await t.json("subscription resume quiet");
      await until(async () => (await t.json("subscription show quiet")).messages === 100);
      assert.deepEqual((await t.json("archive status")).lost, []);
    });
  });
