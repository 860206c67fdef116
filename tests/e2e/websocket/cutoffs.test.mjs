// Tests what a client and the operator learn when a node refuses an upgrade, or stops under a publisher.
import assert from "node:assert/strict";
import { test } from "node:test";
import { Cluster, until } from "../lib/harness.mjs";
import { readLog, scrape, value } from "../lib/monitoring.mjs";
import { Raw, Wire, frame, upgrade } from "../lib/raw.mjs";

// The replies to these publishes exceed the receive window of a client that does not read, and fit in the node's socket.
const UNREAD = 800;
const PUBLISH = frame(JSON.stringify({ body: "x", context: "c".repeat(250) }));

async function start(t, set) {
  const cluster = await Cluster.up({ nodes: 1, set });
  t.after(() => cluster.down());
  return [cluster, cluster.info.nodes[0]];
}

/** Returns a publisher that has stopped reading, after the node has stored `count` of its messages. */
async function startPublisher(t, cluster, count) {
  const publisher = await Raw.open(cluster.info.nodes[0], cluster.ca);
  t.after(() => publisher.destroy());
  assert.equal((await publisher.ask(cluster.login("publisher"))).status, "Success.");
  publisher.socket.pause();
  publisher.write(...Array(count).fill(PUBLISH));
  const admin = await cluster.admin();
  await until(async () => (await admin.ask({ cmd: "getlivestats" })).csv.startsWith(`${count},`));
  await admin.drop();
  return publisher;
}

/** Resolves to the error of one publish, if it has one. */
const write = (publisher) => new Promise((done) => publisher.socket.write(PUBLISH, done));

test("a refusal has the same reason in the response and the log, and is counted", async (t) => {
  const [cluster, node] = await start(t, { "allowed-origins": "https://shop.example" });
  const logged = (detail) => readLog(node).some((line) => line.event === "client.rejected" && line.detail === detail);
  const refusals = [
    [{ line: "GET /ordres HTTP/1.1" }, /'ordres' does not exist/],
    [{ line: "GET /demo/ HTTP/1.1" }, /'\/demo\/' names no queue\. Remove the slash/],
    [{ line: "GET /demo?token=secret HTTP/1.1" }, /^The URL must not have a query/],
    [{ host: "ordres.q.localhost" }, /'ordres\.q\.localhost' selects no existing queue/],
    [{ headers: { Origin: "https://évil.example" } }, /'https:\/\/\?\?vil\.example' is not listed in allowed-origins/],
    [{ line: `GET /${"x".repeat(4000)} HTTP/1.1` }, /'x{128}' does not exist/],
    [{ isPlain: true }, /requires TLS/],
  ];
  for (const [request, reason] of refusals) {
    const wire = await (request.isPlain ? Wire.tcp(node.url) : Wire.tls(node.url, cluster.ca));
    wire.write(upgrade(request));
    await wire.end();
    const [head, body] = String(wire.got).split("\r\n\r\n");
    assert.match(head, /^HTTP\/1\.1 400 /);
    assert.match(body, reason);
    await until(() => logged(body.trimEnd()));
  }
  const hasty = await Raw.open(node, cluster.ca);
  hasty.write(frame(JSON.stringify(cluster.login("publisher"))), PUBLISH);
  await hasty.end();
  await until(() => logged("The client sent a message before the reply to its login."));
  const refused = async () => value(await scrape(node), "holdfast_clients_cut_off_total", { reason: "refused" });
  await until(async () => (await refused()) === refusals.length + 1);
});

test("the first write of an idle publisher fails after its node has stopped", async (t) => {
  const [cluster] = await start(t);
  const publisher = await startPublisher(t, cluster, 1);
  await cluster.command("stop", "1");
  assert.match((await write(publisher))?.code ?? "no error", /EPIPE|ECONNRESET/);
});

test("a stopping node resets a publisher that writes with a closed window, and logs the loss", async (t) => {
  const [cluster, node] = await start(t, { "drain-secs": 600 });
  const publisher = await startPublisher(t, cluster, UNREAD);
  // The node ends its oldest connection at once, and keeps running for the later ones.
  const others = [];
  while (others.length < 6) others.push(await cluster.admin());
  const stopped = cluster.command("stop", "1");
  await until(() => write(publisher));
  await until(() => readLog(node).some(({ event, level }) => event === "client.discarded" && level === "warn"));
  for (const other of others) other.drop();
  await stopped;
});

test("a publisher that reads only after its node has stopped gets every reply", async (t) => {
  const [cluster] = await start(t);
  const publisher = await startPublisher(t, cluster, UNREAD);
  await cluster.command("stop", "1");
  publisher.socket.resume();
  await publisher.end();
  assert.equal(publisher.frames.filter(({ json }) => json?.status === "Success.").length, UNREAD);
});
