// Tests the membership commands with a standby, and that a standby serves no clients.
import assert from "node:assert/strict";
import { once } from "node:events";
import { readFileSync, renameSync, rmSync } from "node:fs";
import https from "node:https";
import net from "node:net";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { EXIT } from "../lib/ctl.mjs";
import { Client, sleep, until } from "../lib/harness.mjs";
import { Sites } from "../lib/sites.mjs";
import { holdfastctl } from "../lib/subscriptions.mjs";

const SLOW = { timeout: 120000 };
let s;

/** Runs holdfastctl with the admin ports of these nodes. */
const remote = (ids, line) => remoteAt(ids.map((id) => s.url(id, "admin").origin).join(), line);

function remoteAt(urls, line) {
  const { access_key: key, ca } = s.cluster.info;
  return holdfastctl([...line.split(" "), "--url", urls, "--ca", ca], {
    HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
  });
}

async function publisher(id) {
  const client = await Client.open(s.url(id).href, s.cluster.ca);
  assert.equal((await client.ask(s.cluster.login("publisher"))).status, "Success.");
  return client;
}

async function restartVoters() {
  for (const command of ["stop", "start"])
    await Promise.all(["1", "2", "3"].map((id) => s.cluster.command(command, id)));
  await until(() => s.json(1, "queue list"));
}

/** Performs only the first step of adding a voter. */
const beginAddition = (id, address) =>
  until(async () => (await s.json(1, `cluster add ${id} ${address} --no-wait`)).state === "proposed");

before(async () => {
  s = await Sites.up({ set: { "drain-secs": 0, "auto-init": "yes" } });
  s.link.delayMs = 0;
  await s.add(4, 1, "--standby");
}, SLOW);
after(() => s?.down());

test("local-cluster finds a leader that is slow to reply", async (t) => {
  const id = await s.leader();
  const [path, moved] = [s.socket(id), `${s.socket(id)}2`];
  renameSync(path, moved);
  const relay = net.createServer(async (client) => {
    client.on("error", () => {});
    await sleep(500);
    client.pipe(net.connect(moved).on("error", () => {})).pipe(client);
  });
  t.after(() => relay.close() && renameSync(moved, path));
  await once(relay.listen(path), "listening");
  assert.equal(await s.leader(), id);
});

test("a standby is not ready, refuses clients and is omitted by env and the drill", SLOW, async () => {
  const ready = await fetch(new URL("/readyz", s.url(4, "metrics")));
  assert.deepEqual([ready.status, await ready.text()], [503, "this node is a standby, which serves no clients\n"]);
  await assert.rejects(publisher(4));
  const { out } = await remote([1, 2, 3], "env");
  assert.match(out, new RegExp(`HOLDFAST_URL=.*:${s.url(3).port}`));
  assert.doesNotMatch(out, new RegExp(`:${s.url(4).port}`));
  await s.cluster.command("kill", "4");
  // The drill is refused while a busy machine makes a voter slow.
  const drill = await until(async () => {
    const reply = await s.ctl(1, "cluster drill --yes --json --timeout 30");
    assert.notEqual(reply.code, EXIT.refused, reply.err);
    return reply;
  }, 90000);
  assert.equal(drill.code, EXIT.done, drill.err);
  assert.deepEqual(
    JSON.parse(drill.out).nodes.map(({ id }) => id),
    [1, 2, 3],
  );
  await s.cluster.command("start", "4");
});

test("removing an absent standby ends the wait of a voter without data", SLOW, async () => {
  const id = (await s.leader()) === 3 ? 2 : 3;
  for (const killed of [4, id]) await s.cluster.command("kill", String(killed));
  rmSync(s.path(`node${id}/data`), { recursive: true });
  await s.cluster.command("start", String(id));
  await until(async () => /node 4 has not answered[^]*cluster remove ID/.test((await s.ctl(id, "problems")).out));
  await s.json(1, "cluster remove 4 --yes");
  await until(async () => (await s.json(id, "cluster status")).ready);
  await s.cluster.command("start", "4");
  assert.equal((await s.json(1, `cluster add 4 ${s.address(4)} --standby`)).complete, true);
});

test("a standby keeps its role at a new address, and passes it on", SLOW, async () => {
  const direct = s.address(4).replace("127.0.1.4", "127.0.0.1");
  for (let run = 0; run < 2; run++) {
    const { code, err } = await s.ctl(1, `cluster add 4 ${direct}`);
    assert.match(err, /To give it a vote, run 'holdfastctl cluster add 4'/);
    assert.deepEqual([code, (await s.roles(1))[4]], [0, "standby"]);
    if (run === 0) await restartVoters();
  }
  const api = new Api(s.cluster, 1);
  await until(async () => (await api.ok("cluster/add", { id: 4, address: s.address(4) })).done);
  assert.equal((await s.roles(1))[4], "standby");
  await s.invite(5, 1);
  for (let run = 0; run < 2; run++) {
    await s.json(1, `cluster replace 4 5 ${s.address(5)} --yes`);
    assert.deepEqual(await s.roles(1), { 1: "voter", 2: "voter", 3: "voter", 5: "standby" });
  }
});

test("an interrupted addition of a voter resumes after a restart", SLOW, async () => {
  await beginAddition(6, s.address(6));
  await restartVoters();
  await s.invite(6, 1);
  await s.json(1, `cluster add 6 ${s.address(6)} --timeout 120`);
  assert.equal((await s.roles(1))[6], "voter");
});

test("after an interrupted removal, only the advised command returns the vote", SLOW, async () => {
  await until(async () => (await s.json(1, "cluster remove 6 --yes --no-wait")).state === "proposed");
  const { code, err } = await s.ctl(1, `cluster add 6 ${s.address(6)}`);
  assert.notEqual(code, 0);
  assert.match(err, /already a standby at that address\. To give it a vote, run 'holdfastctl cluster add 6'/);
  await s.json(1, "cluster add 6");
  assert.equal((await s.roles(1))[6], "voter");
  await s.json(1, "cluster remove 6 --yes");
  await s.cluster.command("stop", "6");
});

test("a demoted leader closes its clients, and serves again when it has a vote", SLOW, async () => {
  const id = await s.leader();
  const client = await publisher(id);
  await s.json(id, `cluster add ${id} --standby`);
  await client.closed;
  assert.equal((await s.roles(id))[id], "standby");
  await s.json(id, `cluster add ${id}`);
  const again = await until(() => publisher(id));
  assert.equal((await again.ask({ body: "x" })).status, "Success.");
  await again.drop();
});

test("a replacement corrects an address, and finishes through the admin port of the old node", SLOW, async () => {
  await beginAddition(6, s.address(4));
  await s.invite(6, 1);
  const replaced = await remote([1], `cluster replace 1 6 ${s.address(6)} --yes`);
  assert.equal(replaced.out, "node 6 is a voter, and node 1 is no longer a member\n", replaced.err);
  assert.deepEqual(await s.roles(2), { 2: "voter", 3: "voter", 5: "standby", 6: "voter" });
  assert.equal((await remote([1, 2], "queue create after-the-removal")).code, 0);
});

test("the tool repeats a command that has reached a removed node", SLOW, async (t) => {
  await until(async () => (await s.json(1, "cluster status")).member === "removed");
  // This admin port passes its first request to the removed node, and the next one to a member.
  const ids = [1, 2];
  const tls = { cert: readFileSync(s.path("server.pem")), key: readFileSync(s.path("server.key")) };
  const port = https.createServer(tls, (request, response) => {
    const node = net.connect(s.socket(ids.shift()));
    request.pipe(node, { end: false });
    node.once("data", (reply) => response.end(reply, () => node.destroy()));
  });
  t.after(() => port.close());
  await once(port.listen(0, "127.0.0.1"), "listening");
  const { code, err } = await remoteAt(`https://127.0.0.1:${port.address().port}`, "queue create repeated");
  assert.deepEqual([code, ids], [0, []], err);
  await s.json(2, "queue show repeated");
});

test("a removal warns of too few voters, and the last voter keeps its vote", SLOW, async () => {
  assert.match(
    (await s.ctl(2, "cluster remove 6 --yes")).out,
    /only two voters.*'holdfastctl cluster add ID HOST:PORT'/,
  );
  await s.json(2, "cluster add 3 --standby");
  assert.match((await s.ctl(2, "cluster add 2 --standby")).err, /it is the last voter/);
});

test("a standby catches up from a snapshot that has an old address of the only voter", SLOW, async (t) => {
  const one = await Sites.up({ nodes: 1, set: { "snapshot-min-bytes": 1 << 20 } });
  t.after(() => one.down());
  await one.json(1, `cluster add 1 ${one.address(1).replace("127.0.0.1", "127.0.1.1")}`);
  const client = await Client.open(one.url(1).href, one.cluster.ca);
  await client.ask(one.cluster.login("publisher"));
  await until(
    async () => {
      for (let i = 0; i < 20; i++) await client.ask({ body: "x".repeat(60000) });
      return (await one.json(1, "cluster status")).first_index > 1;
    },
    60000,
    0,
  );
  await client.drop();
  await one.json(1, `cluster add 1 ${one.address(1)}`);
  await one.invite(4, 1);
  assert.equal((await one.json(1, `cluster add 4 ${one.address(4)} --standby --timeout 30`)).complete, true);
  assert.match(one.log(4), /cluster\.members.*1=127\.0\.1\.1/);
});
