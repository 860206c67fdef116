// Tests membership commands: invalid requests, invitations, timeouts without a quorum, and recovery after a lost
// majority. The drills test membership changes under load, and the combinations of recovery procedures.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import {
  chmodSync,
  chownSync,
  cpSync,
  existsSync,
  mkdirSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { Client, Cluster, program, sleep, until } from "../lib/harness.mjs";

let cluster;
before(
  async () => {
    cluster = await Cluster.up({ nodes: 3 });
    await cluster.waitLeader();
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

const ctl = program("ctl", "holdfastctl");
const server = program("server", "holdfastd");
const nodeOf = (id) => cluster.info.nodes.find((n) => n.id === id);

/** Runs holdfastctl with --json, and returns its exit code, standard error and parsed output. */
function run(...args) {
  const r = spawnSync(ctl, ["--json", ...args], {
    encoding: "utf8",
    timeout: 60000,
    stdio: ["ignore", "pipe", "pipe"],
  });
  return { code: r.status, err: r.stderr, out: r.stdout.trim() === "" ? {} : JSON.parse(r.stdout) };
}
const at = (id, ...args) => run("--socket", nodeOf(id).socket, ...args);

test("every node shows the members and the format version", () => {
  for (const { id } of cluster.info.nodes) {
    const { code, out } = at(id, "cluster", "members");
    assert.equal(code, 0);
    assert.deepEqual(
      out.members.map((m) => m.id),
      [1, 2, 3],
    );
    assert.equal(out.members.filter((m) => m.role === "leader").length, 1);
    assert.equal(at(id, "cluster", "status").out.member, "voter");
    assert.equal(at(id, "cluster", "format-version").out.format_version, 3);
  }
  assert.equal(at(2, "cluster", "format-version", "3").code, 0, "setting the current version does nothing");
  assert.equal(at(2, "cluster", "format-version", "99").code, 7, "no member supports that version");
});

const REFUSED = [
  [2, "cluster", "add"],
  [2, "cluster", "add", "four", "127.0.0.1:1"],
  [2, "cluster", "add", "0", "127.0.0.1:1"],
  [2, "cluster", "add", "4", "nowhere"],
  [2, "cluster", "add", "4", "127.0.0.1:0"],
  [2, "cluster", "add", "4", "127.0.0.1:99999"],
  [2, "cluster", "add", "4"],
  [4, "cluster", "step-down", "--to", "9"],
  [2, "cluster", "format-version", "0"],
  [2, "cluster", "remove", "x", "--yes"],
  [2, "cluster", "remove", "3"], // There is no --yes and no terminal.
  [2, "cluster", "format-version", "two"],
  [2, "cluster", "invite", "4"],
  [2, "cluster", "replace", "3", "3", "127.0.0.1:1", "--yes"],
  [2, "cluster", "join"],
  [2, "cluster", "recover"],
];
test("an invalid membership command fails with its exit code and changes nothing", () => {
  for (const [code, ...args] of REFUSED) {
    const r = args[1] === "join" || args[1] === "recover" ? run(...args) : at(1, ...args);
    assert.equal(r.code, code, `${args.join(" ")}: ${r.err}`);
    assert.ok(r.out.error, `${args.join(" ")} must have an error in its JSON output`);
  }
  assert.equal(at(1, "cluster", "remove", "7", "--yes").code, 0, "removing a non-member must succeed");
  assert.deepEqual(
    at(1, "cluster", "members").out.members.map((m) => [m.id, m.role !== "standby"]),
    [
      [1, true],
      [2, true],
      [3, true],
    ],
  );
});

test("an invitation has the new node's settings, and join reports each mismatched setting", () => {
  const file = join(cluster.dir, "invite.json");
  assert.equal(at(1, "cluster", "invite", "4", "127.0.0.1:1", "--out", file).code, 0);
  assert.equal(
    at(1, "cluster", "invite", "4", "127.0.0.1:1", "--out", file).code,
    5,
    "an invitation must not be overwritten",
  );
  const invite = JSON.parse(readFileSync(file, "utf8"));
  assert.equal(invite.node, 4);
  assert.match(invite.ca, /BEGIN CERTIFICATE/);
  assert.match(invite.initial_cluster, /^1=.*,2=.*,3=.*,4=127.0.0.1:1$/);
  const conf = join(cluster.dir, "four.conf");
  const lines = readFileSync(join(nodeOf(1).dir, "holdfast.conf"), "utf8").replaceAll("/node1/", "/node4/");
  const tryWith = (text) => {
    writeFileSync(conf, text);
    return run("cluster", "join", "--config", conf, "--invite", file);
  };
  assert.match(tryWith(lines).err, /node-id is 1, but the invitation is for node 4/);
  const four = lines.replace(/^node-id = 1$/m, "node-id = 4");
  assert.match(
    tryWith(four.replace(/^cluster-token = .*$/m, "cluster-token = other")).err,
    /cluster-token does not match .* cluster_token\n$/,
  );
  const three = invite.initial_cluster.split(",")[2]; // This existing member is omitted from the configuration.
  assert.match(tryWith(four.replace(`,${three}`, "")).err, new RegExp(`initial-cluster = ${three}`));
  assert.match(tryWith(four).err, /is not included in the invitation/, "its own entry is not needed");
  assert.match(
    tryWith(four.replace(/^initial-cluster = .*$/m, `initial-cluster = ${invite.initial_cluster}`)).err,
    /cluster.pem.*is not included in the invitation|is not included in the invitation/,
  );
  assert.ok(!existsSync(join(cluster.dir, "node4", "data")), "nothing was made");
});

test("an invitation can be signed only by the cluster's CA", () => {
  const invite = (ca, out) =>
    at(
      1,
      "cluster",
      "invite",
      "4",
      "127.0.0.1:1",
      "--ca-cert",
      join(cluster.dir, `${ca}.pem`),
      "--ca-key",
      join(cluster.dir, `${ca}.key`),
      "--out",
      join(cluster.dir, out),
    );
  const wrong = invite("ca", "wrong.json");
  assert.equal(wrong.code, 1);
  assert.match(wrong.err, /ca\.pem is not among the authorities in the node's cluster-ca/);
  assert.ok(!existsSync(join(cluster.dir, "wrong.json")), "nothing was written");
  assert.equal(invite("cluster-ca", "right.json").code, 0);
  assert.match(JSON.parse(readFileSync(join(cluster.dir, "right.json"), "utf8")).cert, /BEGIN CERTIFICATE/);
});

/** Creates the data directory of node 9, which is to join the cluster `c`. */
function joinNinth(c) {
  const [first] = c.info.nodes;
  const dir = join(c.dir, "node9");
  mkdirSync(dir);
  const text = readFileSync(join(first.dir, "holdfast.conf"), "utf8").replace(/^(sqs|amqp|admin)-.*\n/gm, "");
  // These are the ports of a ninth node.
  const free = [18, 8, 28].map((i) => Number(text.match(/^websocket-listen = .*:([0-9]+)$/m)[1]) + i);
  const invitation = join(c.dir, "nine.json");
  assert.equal(
    run(
      "--socket",
      first.socket,
      "cluster",
      "invite",
      "9",
      `127.0.0.1:${free[0]}`,
      "--ca-cert",
      join(c.dir, "cluster-ca.pem"),
      "--ca-key",
      join(c.dir, "cluster-ca.key"),
      "--out",
      invitation,
    ).code,
    0,
  );
  const peers = JSON.parse(readFileSync(invitation, "utf8")).initial_cluster;
  const set = (key, value) => (t) => t.replace(new RegExp(`^${key} *=.*$`, "m"), `${key} = ${value}`);
  const conf = [
    set("node-id", 9),
    set("initial-cluster", peers),
    set("cluster-listen", `127.0.0.1:${free[0]}`),
    set("websocket-listen", `127.0.0.1:${free[1]}`),
    set("metrics-listen", free[2]),
    set("cluster-cert", join(dir, "c.pem")),
    set("cluster-key", join(dir, "c.key")),
  ].reduce((t, change) => change(t), text.replaceAll("/node1/", "/node9/"));
  writeFileSync(join(dir, "holdfast.conf"), conf);
  assert.equal(run("cluster", "join", "--config", join(dir, "holdfast.conf"), "--invite", invitation).code, 0);
  return { dir, address: `127.0.0.1:${free[0]}`, socket: conf.match(/^control-socket *= *(.*)$/m)[1] };
}

test("a node that has joined but was not added reports that state", async () => {
  const { dir, socket } = joinNinth(cluster);
  const child = runNode(dir);
  try {
    const shown = await until(() => {
      const { code, out } = run("--socket", socket, "cluster", "members");
      return code === 0 && out.members.length === 4 && out;
    });
    assert.deepEqual(
      shown.members.map((m) => m.role),
      ["unknown", "unknown", "unknown", "joining"],
    );
    const plain = spawnSync(ctl, ["--socket", socket, "cluster", "members"], { encoding: "utf8" }).stdout;
    assert.match(plain, /^ *9 +joining /m);
    assert.match(plain, /not a member yet: add it with 'cluster add 9'/);
  } finally {
    child.kill("SIGKILL");
  }
});

/** Starts a node directly, because local-cluster would wait for it to become ready. */
function runNode(dir) {
  const child = spawn(server, ["--config", join(dir, "holdfast.conf")], { stdio: ["ignore", "ignore", "pipe"] });
  child.text = "";
  child.stderr.on("data", (d) => {
    child.text += d;
  });
  return child;
}

/** Starts a cluster of one node and adds node 9. Returns it with a list of processes that end with the test. */
async function grownCluster(t) {
  const c = await Cluster.up({ nodes: 1 });
  const [first] = c.info.nodes;
  const { dir, address } = joinNinth(c);
  const children = [runNode(dir)];
  t.after(() => {
    for (const child of children) child.kill("SIGKILL");
    c.down();
  });
  c.ctl(1, "cluster", "add", "9", address);
  c.ctl(1, "queue", "create", "later");
  return { c, first, children, address, config: join(first.dir, "holdfast.conf"), data: join(first.dir, "data") };
}

test("adding a voter again reports that it is not connected", async (t) => {
  const c = await Cluster.up({ nodes: 3 });
  t.after(() => c.down());
  c.run("kill", "3");
  await c.waitLeader(3);
  const { socket } = c.info.nodes[0];
  const add = (id) => spawnSync(ctl, ["--socket", socket, "cluster", "add", id], { encoding: "utf8" }).stdout;
  await until(() => /^node 3 is a voter, but it is not connected/.test(add("3")));
  for (const id of ["1", "2"]) await until(() => add(id) === `node ${id} is a voter\n`);
});

test("data init and restore refuse to recreate a first node that a later member contacts", async (t) => {
  const { c, config, data } = await grownCluster(t);
  const backup = join(cluster.dir, "foreign.backup");
  assert.equal(at(1, "backup", backup).code, 0);
  c.run("kill", "1");
  // A node that still has its data must not be told that it has lost its disk.
  assert.match(spawnSync(ctl, ["data", "init", "--config", config], { encoding: "utf8" }).stderr, /not empty/);
  for (const command of [
    ["data", "init"],
    ["restore", backup],
  ]) {
    // On a busy machine, node 9 can be too late for one attempt.
    const refused = await until(() => {
      rmSync(data, { recursive: true, force: true });
      const result = spawnSync(ctl, [...command, "--config", config], { encoding: "utf8" });
      return result.status !== 0 && result;
    });
    assert.match(refused.stderr, /^holdfastd: node 9 .*second cluster.*\n$/);
    assert.equal(refused.status, 5);
    assert.equal(run("data", "check", data).code, 4);
  }
});

test("a repair refuses to make a node the only voter again if the later members are destroyed", async (t) => {
  const { c, data, address } = await grownCluster(t);
  c.run("kill", "1");
  for (const name of readdirSync(join(data, "log"))) {
    const file = join(data, "log", name);
    writeFileSync(file, readFileSync(file, "latin1").replaceAll(address, "x".repeat(address.length)), "latin1");
  }
  const repair = spawnSync(ctl, ["data", "repair", data, "--yes"], { encoding: "utf8" });
  assert.match(repair.stderr, /could split the cluster/);
  assert.equal(repair.status, 1);
});

test("cluster recover refuses while another member is running", async (t) => {
  const { c, config, data } = await grownCluster(t);
  c.run("kill", "1");
  cpSync(data, `${data}.saved`, { recursive: true, filter: (path) => !path.endsWith(".sock") });
  // On a busy machine, node 9 can be too late for one attempt.
  const refused = await until(() => {
    rmSync(data, { recursive: true });
    cpSync(`${data}.saved`, data, { recursive: true });
    const result = run("cluster", "recover", "--config", config, "--yes");
    return result.code !== 0 && result;
  });
  assert.match(refused.err, /node 9 is running.*second cluster/);
  assert.equal(refused.code, 5);
  c.run("start", "1");
  await until(() => c.ctl(1, "cluster", "members").members.length === 2);
});

test("a reinitialized first node stops serving when a later member contacts it", async (t) => {
  const { c, first, children, config, data } = await grownCluster(t);
  // As the leader, node 9 will send entries, which must not reach the log of the reinitialized node.
  c.ctl(1, "cluster", "step-down");
  children[0].kill("SIGSTOP");
  c.run("kill", "1");
  rmSync(data, { recursive: true });
  assert.equal(run("data", "init", "--config", config).code, 0);
  children.push(runNode(first.dir));
  const { logins } = await until(() => c.ctl(1, "queue", "create", "alone"));
  const publisher = await Client.open(`${first.url}alone`, c.ca);
  assert.ok(!(await publisher.ask({ ...logins.publisher, role: "publisher", queuetype: "distribute" })).code);
  children[0].kill("SIGCONT");
  await until(() => publisher.closeCode !== undefined);
  await until(() => children[1].text.includes("event=cluster.split peer=9"));
  await until(async () => !(await fetch(new URL("/readyz", first.metrics))).ok);
  assert.match(await (await fetch(new URL("/readyz", first.metrics))).text(), /different history.*TWO HISTORIES/);
  const { member, ready } = c.ctl(1, "cluster", "status");
  assert.deepEqual([member, ready], ["split", false]);
  await until(() => JSON.stringify(run("--socket", first.socket, "status").out).includes('"role":"split"'));
  for (const line of ["queue create lost", "cluster remove 1 --yes", "backup expect 1d", "backup record 1s"])
    assert.throws(() => c.ctl(1, ...line.split(" ")), /different history/);
  assert.match(JSON.stringify(run("--socket", first.socket, "problems").out), /no-leader.*TWO HISTORIES/);
  c.ctl(1, "backup", join(c.dir, "salvaged"));
  children[1].kill("SIGTERM");
  await until(() => children[1].exitCode === 0);
});

test("a reinitialized majority waits for a slow member before it elects a leader", async (t) => {
  const c = await Cluster.up({ nodes: 3 });
  const children = [];
  t.after(() => {
    for (const child of children) child.kill("SIGKILL");
    c.down();
  });
  const [first, ...others] = c.info.nodes;
  c.run("down");
  for (const { dir } of others) {
    const config = join(dir, "holdfast.conf");
    writeFileSync(config, readFileSync(config, "utf8").replace(/^(election-timeout-ms =) .*/m, "$1 30000"));
    rmSync(join(dir, "data"), { recursive: true });
    assert.equal(run("data", "init", "--config", config).code, 0);
    children.push(runNode(dir));
  }
  await until(() => children.every((child) => child.text.includes("event=peer.up")));
  assert.notEqual(run("--socket", others[0].socket, "--timeout", "2", "queue", "create", "forked").code, 0);
  children.push(runNode(first.dir));
  await until(() => children.slice(0, 2).every((child) => child.text.includes("event=node.empty_data_dir")));
});

const ELECTION_MS = 1000;

test("a voter with a wiped disk does not vote until it has caught up, even after data init", async () => {
  const c = await Cluster.up({ nodes: 3, set: { "election-timeout-ms": ELECTION_MS } });
  const children = [];
  try {
    await c.waitLeader();
    const ask = (id, ...args) => run("--socket", c.info.nodes.find((n) => n.id === id).socket, ...args).out;
    const dir = (id) => c.info.nodes.find((n) => n.id === id).dir;
    c.run("kill", "1");
    await c.waitLeader(1);
    const publisher = await until(() => c.client("publisher", { node: 1 }));
    for (let i = 0; i < 5; i++)
      assert.equal((await publisher.ask({ body: `kept ${i}`, durability: 2 })).status, "Success.");
    c.run("kill", "2");
    c.run("kill", "3");
    rmSync(join(dir(2), "data"), { recursive: true });
    assert.equal(run("data", "init", "--config", join(dir(2), "holdfast.conf")).code, 0);
    for (const id of [1, 2]) children.push(runNode(dir(id)));
    // Node 1 lacks the five messages. With the vote of node 2, it would become the leader and lose them.
    await until(() => children[1].text.includes("event=node.empty_data_dir"));
    await until(() => [1, 2].every((id) => ask(id, "cluster", "status").role)); // Wait until both control sockets reply.
    const until_ = performance.now() + 4 * ELECTION_MS;
    while (performance.now() < until_) {
      assert.notEqual(ask(1, "cluster", "status").role, "leader");
      assert.equal(ask(2, "cluster", "status").rejoining, true);
      await sleep(200);
    }
    children.push(runNode(dir(3)));
    const leads = await until(() => [1, 2, 3].find((id) => ask(id, "cluster", "status").serving), 30000);
    assert.equal(leads, 3);
    await until(() => ask(2, "cluster", "status").recovering === false);
    const subscriber = await until(() => c.client("subscriber", { node: 2, capacity: 10 }));
    const got = new Set();
    while (got.size < 5) got.add((await subscriber.message()).body);
    await until(() => {
      const [a, b, d] = [1, 2, 3].map((id) => ask(id, "cluster", "digest"));
      return (
        a.applied_index === b.applied_index &&
        b.applied_index === d.applied_index &&
        a.digest === b.digest &&
        b.digest === d.digest
      );
    });
  } finally {
    for (const child of children) child.kill("SIGKILL");
    c.down();
  }
});

test("a leader or follower can be removed through its own socket, and then reports its removal", async () => {
  const c = await Cluster.up({ nodes: 3 });
  try {
    const leader = await c.waitLeader();
    const other = [1, 2, 3].find((id) => id !== leader);
    for (const id of [leader, other]) {
      const ask = (...args) =>
        run("--socket", c.info.nodes.find((n) => n.id === id).socket, "--timeout", "60", ...args);
      const removed = ask("cluster", "remove", String(id), "--yes");
      assert.equal(removed.code, 0, removed.err);
      assert.equal(removed.out.done, true);
      assert.equal(ask("cluster", "remove", String(id), "--yes").code, 0, "a repeated removal must succeed");
      const refused = ask("queue", "list");
      assert.equal(refused.code, 7);
      assert.match(refused.err, /has been removed from the cluster: run the command on a member/);
      assert.match(ask("cluster", "members").out.note, /no longer a member/);
      const [problem, ...more] = ask("problems").out.problems;
      assert.match(problem.cause, /It was removed from the cluster/);
      assert.deepEqual(more, []);
    }
    const last = [1, 2, 3].find((id) => id !== leader && id !== other);
    assert.deepEqual(
      c.ctl(last, "cluster", "members").members.map((m) => m.id),
      [last],
    );
    const { events } = await new Api(c, last).ok("admin/events", { request: { cmd: "audit" } });
    const removed = events
      .filter((e) => e.action === "cluster.remove" && e.details.role === "none")
      .map((e) => e.details.node);
    assert.deepEqual([...removed, last].sort(), [1, 2, 3]);
  } finally {
    c.down();
  }
});

test(
  "files that root writes belong to the node's user, and recover reports its result",
  { skip: process.getuid() !== 0 },
  async () => {
    const c = await Cluster.up({ nodes: 3 });
    const user = 65534;
    try {
      c.run("down");
      const { dir } = c.info.nodes[0];
      const data = join(dir, "data");
      const all = () => readdirSync(data, { recursive: true }).map((name) => join(data, name));
      for (const parent of [c.dir, dir]) chmodSync(parent, 0o711);
      for (const path of [data, ...all()]) chownSync(path, user, user);
      const recover = () =>
        spawnSync(ctl, ["cluster", "recover", "--config", join(dir, "holdfast.conf"), "--yes"], { encoding: "utf8" });
      assert.match(recover().stdout, /^Recovered: node 1 is the only member\. Start it\.\n/);
      assert.match(recover().stdout, /^Nothing to do: node 1 is already the only voter/);
      assert.deepEqual(
        all().filter((path) => statSync(path).uid !== user),
        [],
      );
      rmSync(data, { recursive: true });
      chownSync(dir, user, user);
      assert.equal(run("data", "init", "--config", join(dir, "holdfast.conf")).code, 0);
      assert.deepEqual(
        [data, ...all()].filter((path) => statSync(path).uid !== user),
        [],
      );
    } finally {
      c.down();
    }
  },
);

test("a change without a quorum times out, and the surviving node can be recovered alone", async () => {
  const publisher = await cluster.client("publisher");
  for (let i = 0; i < 20; i++)
    assert.equal((await publisher.ask({ body: `kept ${i}`, durability: 2 })).status, "Success.");
  const leader = await cluster.waitLeader();
  const [one, two] = [1, 2, 3].filter((id) => id !== leader);
  cluster.run("kill", String(one));
  cluster.run("kill", String(two));
  await until(() => at(leader, "cluster", "status").out.role !== "leader", 30000);
  const from = performance.now();
  const removed = at(leader, "cluster", "remove", String(one), "--yes");
  assert.equal(removed.code, 3, removed.err);
  assert.ok(performance.now() - from < 25000, "it does not hang");
  const conf = join(nodeOf(leader).dir, "holdfast.conf");
  assert.equal(run("cluster", "recover", "--config", conf, "--yes").code, 5, "recover must reject a running node");
  cluster.run("kill", String(leader));
  assert.equal(run("cluster", "recover", "--config", conf).code, 2, "not confirmed");
  const last = run("data", "check", join(nodeOf(leader).dir, "data")).out;
  const recovered = run("cluster", "recover", "--config", conf, "--yes");
  assert.equal(recovered.code, 0, recovered.err);
  assert.match(recovered.err, /lost permanently/);
  assert.deepEqual(
    [recovered.out.last_index, recovered.out.last_term],
    [last.last_index, last.last_term],
    "data check must report the recovered position",
  );
  assert.equal(run("cluster", "recover", "--config", conf, "--yes").code, 0, "again: nothing to do");
  cluster.run("start", String(leader));
  await until(() => at(leader, "cluster", "status").out.serving, 40000);
  assert.deepEqual(
    at(leader, "cluster", "members").out.members.map((m) => m.id),
    [leader],
  );
  const subscriber = await until(() => cluster.client("subscriber", { node: leader - 1, capacity: 50 }));
  const got = new Set();
  while (got.size < 20) got.add((await subscriber.message()).body);
  assert.ok(got.has("kept 0") && got.has("kept 19"));
  // The other nodes' data now belongs to a different cluster, so they are rejected.
  const back = runNode(nodeOf(one).dir);
  await until(() => /event=cluster.split/.test(back.text)).finally(() => back.kill("SIGKILL"));
  assert.deepEqual(
    at(leader, "cluster", "members").out.members.map((m) => m.id),
    [leader],
  );
});
