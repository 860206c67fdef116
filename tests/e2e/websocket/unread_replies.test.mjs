// Clients that do not read their replies cannot exhaust the memory of a node, or block other clients.
import assert from "node:assert/strict";
import { after, before, test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { scrape, value } from "../lib/monitoring.mjs";
import { watchGrowth } from "../lib/usage.mjs";

const CONNECTIONS = 200;
const REQUESTS = 20; // per connection; their replies exceed the socket buffers
const ROWS = 1600;
const LIST = { cmd: "getmsgs", after: "", count: ROWS };
const GROWTH_MAX_MIB = 256;
const UNREAD_MAX_MIB = 112; // Eviction begins at 128 MiB.

let cluster;
before(
  async () => {
    // AddressSanitizer would otherwise retain 256 MiB of freed memory.
    process.env.ASAN_OPTIONS = `${process.env.ASAN_OPTIONS ?? ""}:quarantine_size_mb=8`;
    cluster = await Cluster.up();
    const publisher = await cluster.publisher();
    for (let i = 0; i < ROWS; i++) publisher.send({ body: `message ${i}`, durability: 1 });
    for (let i = 0; i < ROWS; i++) assert.equal((await publisher.reply()).status, "Success.");
    await publisher.drop();
  },
  { timeout: 60000 },
);
after(() => cluster?.down());

const rowCount = (reply) => reply.csv.trimEnd().split("\n").length;

for (const role of ["leader", "follower"]) {
  test(`unread message lists at a ${role} stay within the output budget`, async (t) => {
    const leader = await cluster.waitLeader();
    const options = { node: role === "leader" ? leader - 1 : leader % 3, socket: { perMessageDeflate: false } };
    const clients = [];
    t.after(() => clients.forEach((client) => client.drop()));
    clients.push(await cluster.admin(options)); // Later logins find the password in the cache.
    while (clients.length <= CONNECTIONS)
      clients.push(...(await Promise.all(Array.from({ length: 20 }, () => cluster.admin(options)))));
    const [reader, ...stalled] = clients;
    const growths = cluster.pids().map(watchGrowth);
    for (const client of stalled) {
      client.socket.pause();
      for (let i = 0; i < REQUESTS; i++) client.send(LIST);
    }

    for (let i = 0; i < REQUESTS; i++) reader.send(LIST);
    for (let i = 0; i < REQUESTS; i++) assert.equal(rowCount(await reader.reply()), ROWS);
    const grownMiB = growths.map((growth) => Math.round(growth() / 1024));
    t.diagnostic(`the nodes grew by ${grownMiB.join(", ")} MiB`);
    assert.ok(Math.max(...grownMiB) < GROWTH_MAX_MIB, `the nodes grew by ${grownMiB.join(", ")} MiB`);

    // A client that starts to read late still receives every reply.
    stalled[0].socket.resume();
    for (let i = 0; i < REQUESTS; i++) assert.equal(rowCount(await stalled[0].reply()), ROWS);
  });
}

/** Returns a text frame of 126 to 65535 bytes with a mask of zeros. */
function frame(request) {
  const payload = Buffer.from(JSON.stringify(request));
  return Buffer.concat([Buffer.from([0x81, 0xfe, payload.length >> 8, payload.length & 255, 0, 0, 0, 0]), payload]);
}

test("publishers that read no reply are paused before they fill the output budget", async (t) => {
  const options = { node: (await cluster.waitLeader()) - 1, socket: { perMessageDeflate: false } };
  const clients = [];
  t.after(() => clients.forEach((client) => client.drop()));
  while (clients.length < CONNECTIONS) clients.push(await cluster.publisher(options));
  const growth = watchGrowth(cluster.pids()[options.node]);
  // The publishes are rejected, so that stored messages do not count as growth.
  const count = 3000;
  const burst = Buffer.concat(Array(count).fill(frame({ body: "x", delay: -1, context: "c".repeat(250) })));
  const [reader, ...stalled] = clients;
  for (const client of stalled) {
    client.socket.pause();
    client.socket._socket.write(burst);
  }
  let unreadMiB = 0;
  await until(
    async () => {
      const metrics = await scrape(cluster.info.nodes[options.node]);
      unreadMiB = Math.max(unreadMiB, value(metrics, "holdfast_pending_output_bytes") >> 20);
      return unreadMiB >= 8 && value(metrics, "holdfast_pending_request_bytes") === 0;
    },
    120000,
    200,
  );

  // A client of the same tenant can still pipeline if it reads.
  reader.socket._socket.write(burst);
  for (let i = 0; i < count; i++) assert.equal((await reader.reply()).status, "Failure.");
  const grownMiB = Math.round(growth() / 1024);
  const summary = `the node grew by ${grownMiB} MiB, and ${unreadMiB} MiB were unread`;
  t.diagnostic(summary);
  assert.ok(grownMiB < GROWTH_MAX_MIB && unreadMiB < UNREAD_MAX_MIB, summary);
});
