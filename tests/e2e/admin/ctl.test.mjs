// Tests holdfastctl as users and scripts run it: JSON output, exit codes, contexts, credentials, confirmation prompts
// and tables. ctl_usage.test.mjs has the tests that need no server.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import {
  chmodSync,
  copyFileSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  statSync,
  writeFileSync,
} from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { test } from "node:test";
import {
  EXIT,
  ctl,
  document,
  environment,
  hasProgram,
  home,
  name,
  onTerminal,
  program,
  table,
  testDocumentsWithJq,
} from "../lib/ctl.mjs";
import { cluster, https, logins, node, socket, wss } from "../lib/ctl_cluster.mjs";
import { program as programOf, root, sleep, until } from "../lib/harness.mjs";

const canScript = hasProgram("script", "--version");

async function ctlAsync(args) {
  const child = spawn(program, args, { env: environment(), stdio: ["ignore", "pipe", "pipe"] });
  let stdout = "";
  let stderr = "";
  child.stdout.on("data", (d) => {
    stdout += d;
  });
  child.stderr.on("data", (d) => {
    stderr += d;
  });
  return new Promise((done) => child.on("close", (status) => done({ status, stdout, stderr })));
}

/** Runs `sub` until it times out waiting for a message. Retries if the timeout expires before the login completes. */
async function subUntilTimeout(...args) {
  const r = await until(() => {
    const run = ctl(["sub", ...args, "--timeout", "1", ...wss()]);
    assert.match(run.stderr + run.stdout, /timed out waiting for a message/);
    return run;
  });
  assert.equal(r.status, EXIT.timeout);
  return r;
}

test("an admin command rejects a wss URL from any source, and does not use the control socket instead", () => {
  const { url, nodes, ca, access_key: key } = cluster.info;
  const env = { HOLDFAST_CA: ca, HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}` };
  const rejects = (source, args, more = {}) => {
    for (const line of ["msg purge demo --yes", "queue list", "dlq redrive demo --all", "stats live", "audit"]) {
      const r = ctl([...line.split(" "), ...args, "--json"], { env: { ...env, ...more } });
      assert.equal(r.status, EXIT.usage, line);
      assert.match(document(r, line).error, new RegExp(`${source}.*HOLDFAST_ADMIN_URL.*--socket`));
    }
  };
  assert.equal(ctl(["pub", "kept", ...wss()]).status, 0);
  assert.equal(ctl(["context", "set", "queue-only", ...wss()]).status, 0);
  rejects("but --url has", ["--url", url], { HOLDFAST_ADMIN_URL: nodes[0].admin });
  rejects("but HOLDFAST_URL has", [], { HOLDFAST_URL: url });
  rejects("but HOLDFAST_ADMIN_URL has", [], { HOLDFAST_ADMIN_URL: url });
  rejects("but the context queue-only has", ["--context", "queue-only"]);
  rejects("does not take --login-file", wss());
  rejects("needs the address", ["--ca", ca]);
  assert.equal(ctl(["context", "use", "queue-only"]).status, 0);
  rejects("but the context queue-only has", []);
  const both = { ...env, HOLDFAST_URL: url, HOLDFAST_ADMIN_URL: nodes[0].admin };
  for (const args of [[], node()])
    assert.equal(document(ctl(["stats", "live", "--json", ...args], { env: both }), "stats live").messages, 1);
  assert.equal(ctl(["context", "delete", "queue-only", "--yes"]).status, 0);
});

test("dlq list shows the reason and time, and accepts the same filters as a purge", async () => {
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  ctl(["dlq", "purge", "--yes", ...node()]);
  const moved = ctl(["pub", "a", "--key", "batch/7", ...wss()]).stdout.trim();
  const nacked = ctl(["pub", "b", ...wss()]).stdout.trim();
  ctl(["dlq", "move", moved, ...https()]);
  const subscriber = await cluster.subscriber(1);
  assert.equal((await subscriber.message()).id, nacked);
  await subscriber.ask({ id: nacked, ack: 0 });
  const list = (...more) =>
    document(ctl(["dlq", "list", "--json", ...https(), ...more]), "dlq list").messages.map((m) => [m.id, m.reason]);
  assert.deepEqual(list(), [
    [moved, "moved"],
    [nacked, "nack"],
  ]);
  assert.deepEqual(list("--filter", "key=batch/7"), [[moved, "moved"]]);
  assert.deepEqual(list("--filter", "reason=nack"), [[nacked, "nack"]]);
  assert.deepEqual(list("--filter", "older=3600"), []);
  assert.deepEqual(list("--filter", "older=1h"), []);
  assert.deepEqual(list("--count", "1", "--after", moved), [[nacked, "nack"]]);
  assert.deepEqual(list("--before", nacked), [[moved, "moved"]]);
  const lines = ctl(["dlq", "list", ...https()])
    .stdout.trimEnd()
    .split("\n");
  assert.match(lines[0], /^id +bytes +type +reason +dead since \(UTC\)$/);
  assert.match(lines[2], / nack +\d\d-\d\d \d\d:\d\d:\d\d$/);
  for (const line of lines) assert.ok(line.length <= 80, line);
  for (const command of [["purge", "--yes"], ["redrive", "--all"], ["list"]])
    for (const [filter, error] of [
      ["older=1.5h", /duration such as 1h/],
      ["older=soon", /number of seconds/],
      ["reson=nack", /reason=nack\|moved\|damaged\|attempts\|expired\|maxlen, older=DURATION/],
      ["reason=nak", /the reason must be nack/],
      ["key=a,key=b", /key= twice/],
      ["reason=moved,reason=bogus", /reason= twice/],
      ["reason=moved,reason=nack", /reason= twice/],
      ["older=1,older=2", /older= twice/],
      ["key=a,", /key=PUBLISHERKEY/],
      ["", /key=PUBLISHERKEY/],
      ["key=", /key=PUBLISHERKEY/],
    ]) {
      const r = ctl(["dlq", ...command, "--json", "--filter", filter, ...node()]);
      assert.equal(r.status, EXIT.usage, filter);
      assert.match(document(r, filter).error, error);
    }
  subscriber.send({ logout: true });
  await subscriber.closed;
  assert.equal(ctl(["dlq", "purge", "--yes", ...node()]).status, 0);
});

test("sub does not acknowledge a message that it cannot write to standard output", () => {
  ctl(["msg", "purge", "--all", "--yes", ...node()]); // Remove the messages of earlier tests.
  assert.equal(ctl(["pub", "kept", ...wss()]).status, 0);
  const full = spawnSync("sh", ["-c", 'exec "$0" "$@" >/dev/full', program, "sub", "--count", "1", ...wss()], {
    encoding: "utf8",
    timeout: 60000,
    env: environment(),
  });
  assert.equal(full.status, EXIT.failed);
  assert.match(full.stderr, /not acknowledged/);
  assert.equal(ctl(["sub", "--count", "1", ...wss()]).stdout, "kept\n");
});

test("streaming commands print one JSON document per line", async () => {
  const lines = (r) =>
    r.stdout
      .trimEnd()
      .split("\n")
      .map((line) => JSON.parse(line));
  const pub = ctl(["pub", "-", "--json", ...wss()], { input: "a\nb\n" });
  assert.equal(pub.status, 0, pub.stderr);
  assert.equal(lines(pub).length, 2);
  for (const line of lines(pub)) assert.equal(line.status, "Success.");
  assert.equal(lines(ctl(["sub", "--count", "2", "--json", ...wss()])).length, 2);
  ctl(["msg", "purge", "--all", "--yes", ...node()]); // Remove the messages of earlier tests.
  ctl(["pub", "-", ...wss()], { input: "1\n2\n3\n4\n5\n6\n7\n8\n" });
  const bodies = (r) =>
    lines(r)
      .map((m) => m.body)
      .join("");
  assert.equal(
    bodies(ctl(["sub", "--count", "3", "--json", ...wss()])),
    "123",
    "sub must not print more than --count messages",
  );
  // The last ack frees capacity for one more message, which is then requeued. The others keep their order.
  assert.match(bodies(ctl(["sub", "--count", "5", "--json", ...wss()])), /^(45678|56784)$/);
  document(await subUntilTimeout("--count", "1", "--json"), "sub");
  assert.equal(ctl(["sub", "--no-ack", "--count", "300", ...wss()]).status, EXIT.usage);
  const top = ctl(["top", "--count", "2", "--json", ...node()]);
  assert.equal(top.status, 0, top.stderr);
  assert.deepEqual(
    lines(top).map((d) => d.status.node),
    [1, 1],
  );
  assert.equal(lines(top)[1].queues.queues[0].queue, "demo");
  assert.match(
    ctl(["top", "--count", "2", ...node()]).stdout,
    /in\/s[^]*demo +\d+ +\d+ +\d+ +- [^]*demo +\d+ +\d+ +\d+ +0 /,
  );
});

/** Starts a fake control socket that replies with this exit code, or never replies if the code is null. */
async function fakeNode(code, text = "said", json = () => ({ error: text, exit: code })) {
  const path = join(home, `fake${code}.sock`);
  const server = net.createServer((c) => {
    c.on("error", () => {});
    c.on("data", (request) => {
      if (code !== null) c.write(`${JSON.stringify({ exit: code, json: json(request), text })}\n`);
    });
  });
  await new Promise((done) => server.listen(path, done));
  return { path, close: () => server.close() };
}

test("a command that cannot write its output fails and says so", () => {
  for (const args of [["top"], ["top", "--json"], ["status"], ["audit"]]) {
    const r = spawnSync("sh", ["-c", 'exec "$0" "$@" >/dev/full', program, ...args, ...node()], {
      encoding: "utf8",
      env: environment(),
      timeout: 20000,
    });
    assert.deepEqual([r.error, r.status], [undefined, EXIT.failed], args.join(" "));
    assert.match(r.stderr, /cannot write to standard output/);
  }
});

test("pub --copy refuses the options of stored messages instead of ignoring them", () => {
  for (const option of ["--delay=1h", "--durability=2", "--priority=1", "--ttl=5", "--key=k", "--dedup-id=d"]) {
    const r = ctl(["pub", "demo", "x", "--copy", option, ...wss()]);
    assert.equal(r.status, EXIT.usage, option);
    assert.ok(r.stderr.includes(`${option.split("=")[0]} cannot be combined with --copy`), r.stderr);
  }
});

test("bench --copy refuses the options of stored messages instead of ignoring them", () => {
  for (const option of ["--durability", "--capacity"]) {
    const r = ctl(["bench", "demo", "--copy", "--count=1", option, "2", ...wss()]);
    assert.equal(r.status, EXIT.usage, option);
    assert.ok(r.stderr.includes(`${option} cannot be combined with --copy`), r.stderr);
  }
});

test("cluster replace recognizes two spellings of one id", () => {
  assert.equal(ctl(["cluster", "replace", "1", "01", "127.0.0.1:9", "--yes", ...node()]).status, EXIT.usage);
});

test("cluster replace changes nothing if the old node is not a member", () => {
  const r = ctl(["cluster", "replace", "11", "9", "127.0.0.1:9", "--yes", ...node()]);
  assert.equal(r.status, EXIT.notFound, r.stderr);
  assert.match(r.stderr, /cannot replace node 11: it is not a member/);
  assert.doesNotMatch(ctl(["cluster", "members", ...node()]).stdout, /127\.0\.0\.1:9\n/);
});

test("task watch continues after a node has stopped during a request", async (t) => {
  const replies = [
    { exit: 0, json: { task: "t", state: "running" }, text: "" },
    { exit: EXIT.noLeader, text: "the node is stopping" },
    { exit: 0, json: { task: "t", state: "finished" }, text: "finished" },
  ];
  const server = net.createServer((c) => c.once("data", () => c.end(`${JSON.stringify(replies.shift())}\n`)));
  const path = join(home, "stopping.sock");
  await new Promise((done) => server.listen(path, done));
  t.after(() => server.close());
  const r = await ctlAsync(["task", "watch", "0190a1b2-c3d4-7e5f-8a6b-7c8d9e0f1a2b", "--socket", path]);
  assert.deepEqual([r.status, r.stdout], [0, "finished\n"], r.stderr);
});

test("top says how many queues it omits", async (t) => {
  const overview = { total: { queues: 2501 }, busiest: [{ queue: "a" }], queues: [{ queue: "b" }, { queue: "a" }] };
  const fake = await fakeNode(0, "", (request) => (request.includes("overview") ? overview : { queues: 2502 }));
  t.after(fake.close);
  const { stdout } = await ctlAsync(["top", "--count", "1", "--socket", fake.path]);
  assert.match(stdout, /^2499 of 2501 queues not shown: see 'holdfastctl problems'.*\nqueue /im);
});

test("a reply of the node and a summary from holdfastd can exceed 16 MiB", async (t) => {
  const text = "x".repeat(17 << 20);
  const fake = await fakeNode(0, "said", () => ({ text }));
  t.after(fake.close);
  assert.deepEqual(await ctlAsync(["backlog", "status", "--socket", fake.path]), {
    status: 0,
    stdout: "said\n",
    stderr: "",
  });
  // holdfastctl prefers a holdfastd in its own directory.
  const dir = mkdtempSync(join(home, "programs"));
  copyFileSync(program, join(dir, "holdfastctl"));
  writeFileSync(join(dir, "holdfastd"), `#!/bin/sh\nyes queue | head -c ${text.length}`, { mode: 0o700 });
  const options = { env: environment(), stdio: ["ignore", "ignore", "pipe"], encoding: "utf8" };
  const r = spawnSync(join(dir, "holdfastctl"), ["backup", join(dir, "backup"), ...node()], options);
  assert.equal(r.status, 0, r.stderr);
});

test("each kind of failure has its exit code", async () => {
  for (const code of [1, 3, 5]) {
    const fake = await fakeNode(code);
    const r = await ctlAsync(["queue", "list", "--json", "--socket", fake.path]);
    assert.equal(r.status, code);
    assert.equal(document(r, "queue list").error, "said");
    fake.close();
  }
  const silent = await fakeNode(null);
  const mute = net.createServer((c) => c.once("data", () => c.destroy())); // This server behaves like a node without a leader.
  await new Promise((done) => mute.listen(0, "127.0.0.1", done));
  const wrong = join(home, "wrong.json");
  const login = { username: cluster.info.logins.admin.username, password: "wrong" };
  writeFileSync(wrong, JSON.stringify({ admin: login, publisher: login, subscriber: login }));
  for (const [code, args] of [
    [EXIT.done, ["queue", "list", ...node()]],
    [EXIT.usage, ["queue", "delete", "demo", ...node()]],
    [EXIT.notFound, ["queue", "show", "nowhere", ...node()]],
    [EXIT.notFound, ["msg", "get", "01a1c09f-62da-7000-a30b-0817c9a42e3f", ...https()]],
    [EXIT.notFound, ["data", "check", home]],
    ...[
      "data init --config",
      "cluster join --config",
      "cluster recover --yes --config",
      "cert show",
      "backup verify",
      "data check",
    ].map((c) => [EXIT.notFound, [...c.split(" "), join(home, "nowhere")]]),
    [EXIT.notFound, ["restore", program, "--config", join(home, "nowhere")]],
    [
      EXIT.notFound,
      ["cert", "node", "9", "--ca-cert", join(home, "nowhere"), "--ca-key", join(home, "nowhere"), "--out", home],
    ],
    [
      EXIT.usage,
      [
        "cert",
        "server",
        "--ca-cert",
        cluster.info.ca,
        "--ca-key",
        cluster.info.ca,
        "--out",
        join(home, "certs"),
        "--dns",
        "no,DNS:*",
      ],
    ],
    [EXIT.notFound, ["pub", "x", ...wss(), "--ca", join(home, "nowhere")]],
    [EXIT.failed, ["pub", "x", ...wss(), "--ca", logins]],
    [EXIT.failed, ["pub", "x", ...wss(), "--login-file", cluster.info.ca]],
    [EXIT.notFound, ["pub", "x", ...wss(), "--login-file", join(home, "nowhere")]],
    [EXIT.notFound, ["pub", "x", "--context", "nowhere"]],
    ...["ws://localhost/", "localhost:443", "wss://localhost:x/", "wss://"].map((url) => [
      EXIT.usage,
      ["pub", "x", ...wss(), "--url", url],
    ]),
    ...[
      ["msg", "get"],
      ["msg", "delete", "--yes"],
      ["dlq", "get"],
      ["dlq", "move"],
      ["dlq", "delete", "--yes"],
      ["dlq", "redrive"],
      ["msg", "list", "--after"],
      ["dlq", "list", "--before"],
    ].map((c) => [EXIT.usage, [...c, "zz", ...https()]]),
    [EXIT.usage, ["dlq", "redrive", "zz", ...node()]],
    [EXIT.notFound, ["msg", "history", "zz", ...node()]],
    [EXIT.usage, ["top", "--count", "0", ...node()]],
    [EXIT.usage, ["dlq", "list", "--count", "0", ...https()]],
    [EXIT.usage, ["queue", "set", "demo", "no-such-setting=1", ...https()]],
    [EXIT.usage, ["queue", "set", "demo", "stats-frequency-secs=300", "no-such-setting=1", ...https()]],
    [EXIT.notFound, ["cluster", "step-down", "--to", "9", ...node()]],
    [EXIT.refused, ["cluster", "format-version", "99", ...node()]],
    [
      EXIT.noLeader,
      ["pub", "x", "--timeout", "1", "--url", `wss://127.0.0.1:${mute.address().port}/`, "--login-file", logins],
    ],
    [EXIT.exists, ["queue", "create", "demo", ...node()]],
    [EXIT.unreachable, ["queue", "list", "--socket", join(home, "none.sock")]],
    [EXIT.unreachable, ["pub", "x", "--url", "wss://127.0.0.1:1/", "--login-file", logins]],
    [EXIT.unreachable, ["pub", "x", "--url", cluster.info.url, "--login-file", logins]], // The server's CA is not trusted.
    [EXIT.usage, ["queue", "set", "demo", "stats-frequency-secs=1", ...https()]],
    [EXIT.denied, ["pub", "x", "--url", cluster.info.url, "--ca", cluster.info.ca, "--login-file", wrong]],
    [EXIT.timeout, ["queue", "list", "--timeout", "1", "--socket", silent.path]],
  ]) {
    const r = await ctlAsync([...args, "--json"]);
    assert.equal(r.status, code, `${args.join(" ")}: ${r.stderr}`);
    document(r, args.join(" "));
  }
  silent.close();
  mute.close();
});

test("an unreadable file gives the permission exit code in every command", (t) => {
  const file = join(home, "closed");
  writeFileSync(file, "x", { mode: 0o000 });
  const isRoot = process.getuid() === 0; // Root can read every file, so run the command as an unprivileged user.
  // That user needs copies of the programs, because the checkout may be in a private directory such as /root.
  const bin = mkdtempSync(join(tmpdir(), "holdfast-bin-"));
  t.after(() => rmSync(bin, { recursive: true }));
  chmodSync(bin, 0o755);
  copyFileSync(program, join(bin, "holdfastctl"));
  copyFileSync(programOf("server", "holdfastd"), join(bin, "holdfastd"));
  for (const args of [
    ["cert", "show", file],
    ["data", "init", "--config", file],
    ["backup", "verify", file],
    ["restore", join(bin, "holdfastd"), "--config", file],
    ["pub", "x", "--url", cluster.info.url, "--login-file", file],
  ]) {
    const r = spawnSync(join(bin, "holdfastctl"), args, {
      encoding: "utf8",
      timeout: 60000,
      cwd: "/",
      env: environment({ HOME: "/" }),
      ...(isRoot ? { uid: 65534, gid: 65534 } : {}),
    });
    assert.equal(r.status, EXIT.denied, `${args.join(" ")}: ${r.stderr}`);
  }
});

test("an error names its cause and the fix", () => {
  const error = (...args) => document(ctl([...args, "--json"]), args.join(" ")).error;
  assert.match(error("pub", "x", "--url", cluster.info.url, "--login-file", logins), /pass --ca FILE/);
  const clusterPort = readFileSync(join(cluster.dir, "node1", "holdfast.conf"), "utf8").match(
    /^cluster-listen = (\S+)$/m,
  )[1];
  const there = (url, ca = cluster.info.ca) => error("pub", "x", "--url", url, "--ca", ca, "--login-file", logins);
  assert.match(
    there(cluster.info.url, join(cluster.dir, "cluster-ca.pem")),
    /cluster-ca\.pem did not issue the server's certificate: the issuer is 'Holdfast CA ca'/,
  );
  assert.match(there(`wss://${clusterPort}/`), /the cluster port of a node.*websocket-listen/);
  assert.match(there(`${cluster.info.url}queues/demo`), /demo: the path is not the name of a queue or topic/);
  assert.match(there("wss://127.0.0.1:1/,wss://127.0.0.1:2/"), /^127\.0\.0\.1:1, 127\.0\.0\.1:2: Connection refused$/);
  assert.match(error("pub", "x", "--context", "nowhere"), /there is no context 'nowhere'/);
  assert.match(error("pub", "x", ...wss(), "--login-file", cluster.info.ca), /ca\.pem: the file contains no login/);
  assert.match(
    error("cluster", "format-version", "99", ...node()),
    /every member must be running a release that supports it/,
  );
  assert.match(
    error("queue", "set", "demo", "stats-frequency=300", ...https()),
    /no setting 'stats-frequency' \(stats-frequency-secs\?\)/,
  );
  assert.match(
    error("queue", "list", "--socket", join(home, "none.sock")),
    /check that holdfastd is running.*--socket.*none\.sock: No such file or directory$/,
  );
  const typed = join(home, "typed.json");
  for (const [text, why] of [
    [{ publisher: { username: "a", pasword: "b" } }, /unknown field 'pasword': use username and password/],
    [{ logins: { publihser: {} } }, /'publihser' is not a role/],
    [{ publisher: { username: "a" } }, /the login of the publisher has no password/],
    [{ admin: { username: "a", password: "b" } }, /no login for the role publisher in the file, only for admin/],
  ]) {
    writeFileSync(typed, JSON.stringify(text));
    assert.match(error("pub", "x", ...wss(), "--login-file", typed), why);
  }
  const config = join(home, "bad.conf");
  writeFileSync(config, "node-id = 1\nnode-name = x\n");
  for (const args of [
    ["restore", program],
    ["data", "init"],
    ["cluster", "join"],
  ])
    assert.match(error(...args, "--config", config), /bad\.conf:2: unknown key 'node-name'/);
});

test("all addresses are tried, and the first one that responds is used", async () => {
  const silent = net.createServer((c) => c.on("error", () => {}));
  await new Promise((done) => silent.listen(0, "127.0.0.1", done));
  const urls = [
    "wss://127.0.0.1:1/",
    `wss://127.0.0.1:${silent.address().port}/`,
    "wss://nowhere.invalid/",
    cluster.info.url,
  ];
  const more = ["--ca", cluster.info.ca, "--login-file", logins];
  assert.equal((await ctlAsync(["pub", "x", ...urls.flatMap((url) => ["--url", url]), ...more])).status, 0);
  assert.equal((await ctlAsync(["pub", "x", "--url", urls.join(","), ...more])).status, 0);
  assert.equal((await ctlAsync(["context", "set", "many", "--url", urls.join(","), ...more])).status, 0);
  assert.equal((await ctlAsync(["pub", "x", "--context", "many"])).status, 0);
  assert.equal(ctl(["pub", "x", ...more], { env: { HOLDFAST_URL: urls.slice(1).join(" ") } }).status, 0);
  const none = await ctlAsync(["pub", "x", "--url", urls[1], ...more, "--timeout", "1", "--json"]);
  assert.equal(none.status, EXIT.noLeader);
  assert.match(document(none, "pub").error, /accepted the connection but sent nothing for 1 s/);
  assert.equal(ctl(["context", "delete", "many", "--yes"]).status, 0);
  silent.close();
});

test("an unreachable new node is reported with its address", async () => {
  // On a loaded machine, the timeout can expire before the node replies.
  await until(() => {
    const r = ctl(["cluster", "replace", "1", "9", "127.0.0.1:9", "--yes", "--timeout", "1", "--json", ...node()]);
    assert.equal(r.status, EXIT.timeout);
    assert.match(
      document(r, "cluster replace").error,
      /node 9 has not connected at 127\.0\.0\.1:9 .*cluster-listen.*run this command again/,
    );
    return true;
  });
  assert.match(ctl(["cluster", "members", ...node()]).stdout, / 9 +standby +NO +- +127\.0\.0\.1:9\n/);
  assert.equal(ctl(["cluster", "remove", "9", "--yes", ...node()]).status, 0);
});

test("an oversized body is reported as too long", () => {
  for (const [size, options, error] of [
    [70000, ["--copy"], /too long.*max-ws-msg-len/],
    [3000000, [], /3000000 bytes.*1048576/],
  ]) {
    const r = ctl(["pub", "-", "--json", ...options, ...wss()], { input: "x".repeat(size) });
    assert.equal(r.status, EXIT.refused, r.stderr);
    assert.match(document(r, "pub").error, error);
  }
});

test("an attempt with no time left does not hide the errors of earlier attempts", async (t) => {
  let tries = 0;
  const mute = net.createServer((c) =>
    c.once("data", async () => {
      c.destroy();
      if (++tries !== 3) return;
      await sleep(100); // The next attempt is due after 400 ms.
      child.kill("SIGSTOP");
      await sleep(2000);
      child.kill("SIGCONT");
    }),
  );
  await new Promise((done) => mute.listen(0, "127.0.0.1", done));
  t.after(() => mute.close());
  const url = `wss://127.0.0.1:${mute.address().port}/`;
  const child = spawn(program, ["pub", "x", "--timeout", "2", "--url", url, "--login-file", logins], {
    env: environment(),
    stdio: "ignore",
  });
  assert.equal(await new Promise((done) => child.on("close", done)), EXIT.noLeader);
});

const sessions = () => JSON.parse(ctl(["consumer", "list", "--json", ...node()]).stdout).sessions;

test("sub leaves no session behind, however it ends", async () => {
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  ctl(["pub", "-", ...wss()], { input: "1\n2\n3\n" });
  await subUntilTimeout("--count", "9");
  assert.deepEqual(sessions(), []);
  const child = spawn(program, ["sub", "--no-ack", ...wss()], {
    env: environment(),
    stdio: ["ignore", "pipe", "inherit"],
  });
  const ended = new Promise((done) => child.on("close", done));
  ctl(["pub", "held", ...wss()]);
  await until(() => sessions().some((x) => x.state === "connected" && x.in_flight === 1));
  child.kill("SIGINT");
  assert.equal(await ended, 0);
  assert.deepEqual(sessions(), []);
  assert.equal(ctl(["sub", "--count", "1", ...wss()]).stdout, "held\n");
});

test("bench publishes with durability 2 and reports the latency of deliveries", () => {
  const bench = (...more) =>
    document(ctl(["bench", "--yes", "--publishers=1", "--count=5", "--json", ...wss(), ...more]), "bench");
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  assert.equal(bench("--subscribers=0").delivery_us, undefined);
  const { messages } = document(ctl(["msg", "list", "--json", ...node()]), "msg list");
  assert.deepEqual(new Set(messages.map((m) => m.durability)), new Set([2]));
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  const { delivery_us: latency } = bench("--subscribers=1");
  assert.ok(latency.p50 > 0 && latency.p50 <= latency.max, JSON.stringify(latency));
});

test("bench does not consume from a queue in use without --yes", async () => {
  const bench = (...more) =>
    ctl(["bench", "--publishers", "1", "--subscribers", "1", "--count", "5", "--json", ...wss(), ...more]);
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  assert.equal(bench().status, 0);
  ctl(["pub", "precious", ...wss()]);
  const refused = bench();
  assert.equal(refused.status, EXIT.usage);
  assert.match(document(refused, "bench").error, /messages 1, consumers 0.*--yes/);
  assert.equal(bench("--subscribers", "0").status, 0); // Without subscribers, bench consumes nothing.
  assert.equal(ctl(["sub", "--count", "1", ...wss()]).stdout, "precious\n");
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  const one = join(home, "subscriber.json");
  writeFileSync(
    one,
    JSON.stringify({ publisher: cluster.info.logins.publisher, subscriber: cluster.info.logins.subscriber }),
  );
  // Without admin credentials, bench cannot check whether the queue is in use.
  assert.equal(bench("--login-file", one).status, EXIT.usage);
  assert.equal(bench("--login-file", one, "--yes").status, 0);
  const other = await cluster.subscriber(1);
  assert.match(document(bench(), "bench").error, /consumers 1/);
  other.send({ logout: true });
  await other.closed;
});

test("the secret of an access key is shown once, and rules may be given one by one", () => {
  const made = document(
    ctl([
      "key",
      "create",
      "billing",
      "--allow",
      "orders*:publish,consume",
      "--allow",
      "*:inspect",
      "--json",
      ...node(),
    ]),
    "key create",
  );
  assert.deepEqual([made.id, made.allow], ["billing", "orders*:publish,consume *:inspect"]);
  assert.match(made.secret, /^[A-Za-z0-9_-]{32,}$/);
  assert.equal(ctl(["key", "create", "billing", "--allow", "*:admin", ...node()]).status, EXIT.exists);
  const other = document(
    ctl(["key", "rotate", "billing", "--keep", "100", "--yes", "--json", ...node()]),
    "key rotate",
  );
  assert.notEqual(other.secret, made.secret);
  const list = ctl(["key", "list", "--json", ...node()]).stdout + ctl(["key", "list", ...node()]).stdout;
  assert.match(list, /billing/);
  for (const { secret } of [made, other]) assert.ok(!list.includes(secret));
  assert.match(
    ctl(["key", "create", "x", "--allow", "a:fly", ...node()]).stderr,
    /publish, consume, inspect, manage, admin/,
  );
  assert.equal(ctl(["key", "delete", "billing", "--yes", ...node()]).status, 0);
  assert.match(
    ctl(["key", "create", "billing", "--allow", "*:inspect", ...node()]).stdout,
    /secret (\S+)\n.*\nHOLDFAST_ACCESS_KEY=billing:\1\n$/,
  );
  assert.equal(ctl(["key", "delete", "billing", "--yes", ...node()]).status, 0);
  assert.equal(ctl(["key", "rotate", "billing", "--yes", ...node()]).status, EXIT.notFound);
});

test("the JSON of queue create and the text of login rotate work as a login file", () => {
  const file = join(home, "made.txt");
  const transport = [
    "--url",
    cluster.info.url,
    "--ca",
    cluster.info.ca,
    "--host",
    "made.q.localhost",
    "--login-file",
    file,
  ];
  writeFileSync(file, ctl(["queue", "create", "made", "--json", ...node()]).stdout, { mode: 0o600 });
  for (const args of [
    ["pub", "x"],
    ["sub", "--count", "1"],
    ["bench", "--count", "1"],
  ])
    assert.equal(ctl([...args, ...transport]).status, 0, args.join(" "));
  writeFileSync(file, ctl(["login", "rotate", "publisher", "--queue", "made", "--yes", ...node()]).stdout);
  assert.equal(ctl(["pub", "x", ...transport]).status, 0);
  assert.match(ctl(["sub", ...transport]).stderr, /no login for the role subscriber in the file/);
  writeFileSync(file, "publisher: x\n");
  assert.match(
    ctl(["pub", "x", ...transport]).stderr,
    /contains no login: use the output of 'queue create --json' or 'login rotate'/,
  );
  assert.equal(ctl(["queue", "delete", "made", "--yes", ...node()]).status, 0);
});

test("the JSON output of login rotate works as a login file, and a context keeps its other logins", () => {
  assert.equal(ctl(["queue", "create", "third", "--tier", "dev", ...node()]).status, 0);
  const rotated = ctl(["login", "rotate", "publisher", "--queue", "demo", "--yes", "--json", ...node()]);
  const file = join(home, "rotated.json");
  writeFileSync(file, rotated.stdout, { mode: 0o600 });
  const there = ["--url", cluster.info.url, "--ca", cluster.info.ca];
  assert.equal(ctl(["pub", "x", ...there, "--login-file", file]).status, 0);
  assert.equal(ctl(["sub", ...there, "--login-file", file]).status, EXIT.usage);
  assert.equal(ctl(["context", "set", "two", ...wss()]).status, 0);
  assert.equal(ctl(["pub", "x", "--context", "two"]).status, EXIT.denied);
  const set = document(ctl(["context", "set", "two", "--login-file", file, "--json"]), "context set");
  assert.deepEqual(set.logins, ["publisher", "subscriber", "admin"]);
  assert.equal(ctl(["pub", "x", "--context", "two"]).status, 0);
  assert.equal(ctl(["sub", "--count", "1", "--context", "two"]).status, 0);
  assert.match(ctl(["context", "delete", "two", "--yes"]).stdout, /^context two is deleted\n$/);
  cluster.info.logins.publisher.password = JSON.parse(rotated.stdout).password;
  writeFileSync(logins, JSON.stringify(cluster.info.logins), { mode: 0o600 });
  assert.equal(ctl(["queue", "delete", "third", "--yes", ...node()]).status, 0);
});

test("data init and cluster join report the created directory as text and as JSON", () => {
  const make = (dir, id) => {
    const conf = readFileSync(join(cluster.dir, "node1", "holdfast.conf"), "utf8")
      .replaceAll(join(cluster.dir, "node1"), join(home, dir))
      .replace(/^node-id = 1$/m, `node-id = ${id}`);
    mkdirSync(join(home, dir));
    writeFileSync(join(home, `${dir}.conf`), conf);
    return ["--config", join(home, `${dir}.conf`)];
  };
  assert.match(ctl(["data", "init", ...make("made1", 1)]).stdout, /^node 1: created \S*made1\S* for a new cluster\n$/);
  const made = document(ctl(["data", "init", ...make("made2", 1), "--json"]), "data init");
  assert.deepEqual([made.node, made.created], [1, "a new cluster"]);
  assert.match(
    ctl(["cluster", "join", ...make("made3", 2)]).stdout,
    /^node 2: created \S*made3\S* for joining an existing cluster\n$/,
  );
});

test("tables have headers and human-readable times", () => {
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  ctl(["pub", "x", "--delay", "5400", ...wss()]);
  const list = ctl(["msg", "list", ...https()])
    .stdout.trimEnd()
    .split("\n");
  assert.match(list[0], /^id +bytes +delay +dur +type +received \(UTC\)$/);
  assert.match(list[1], / 1h(30m|29m) .* \d\d-\d\d \d\d:\d\d:\d\d$/);
  for (const line of list) assert.ok(line.length <= 80, line);
  const [message] = JSON.parse(ctl(["msg", "list", "--json", ...https()]).stdout).messages;
  assert.ok(message.delay > 5000 && message.recdat > 1e9, "raw in the document");
  const got = ctl(["msg", "get", message.id, ...https()]).stdout;
  assert.match(got, /^received +\d{4}-\d\d-\d\d \d\d:\d\d:\d\d UTC$/m);
  assert.match(got, /^frame size +\d+ bytes$/m);
  assert.match(got, /^type +text$/m);
  assert.match(list[1], / text /);
  assert.match(
    ctl(["queue", "list", ...node()]).stdout,
    /^name +messages +in flight +retrying +dead +publishers +consumers /,
  );
  assert.match(ctl(["stats", "day", ...https()]).stdout, /^time \(UTC\) +messages +pubs +consumers +in flight /);
  assert.match(ctl(["stats", "live", ...https()]).stdout, /^consumers +\d+\n[^]*^in flight +\d+$/m);
  assert.match(got, /^delay +1h(30m|29m\d*s?)/m);
  assert.match(ctl(["login", "list", ...node()]).stdout, /^queue +role +username +connections\n/);
  assert.match(ctl(["cluster", "members", ...node()]).stdout, /^node +role +connected +lag +address\n +1 +leader +yes/);
  const dir = join(home, "shown");
  // Days are rounded down, so 7 becomes 6 after one second.
  assert.match(ctl(["cert", "ca", dir, "--days", "7"]).stdout, /CN=Holdfast CA shown\n[^]* [67] days left\n/);
});

test("a login comes from the environment, and never from an argument", () => {
  const { admin, publisher } = cluster.info.logins;
  const env = {
    HOLDFAST_URL: cluster.info.url,
    HOLDFAST_CA: cluster.info.ca,
    HOLDFAST_USERNAME: admin.username,
    HOLDFAST_PASSWORD: admin.password,
  };
  assert.equal(ctl(["pub", "x"], { env }).status, EXIT.denied);
  assert.equal(
    ctl(["pub", "x"], { env: { ...env, HOLDFAST_USERNAME: publisher.username, HOLDFAST_PASSWORD: publisher.password } })
      .status,
    0,
  );
  // A login file overrides the environment. Without either, the command fails because it cannot prompt.
  assert.equal(ctl(["pub", "x", "--login-file", logins], { env }).status, 0);
  const none = ctl(["pub", "x", "--json"], { env: { ...env, HOLDFAST_USERNAME: "" } });
  assert.equal(none.status, EXIT.usage);
  assert.match(document(none, "pub").error, /HOLDFAST_USERNAME/);
  assert.match(ctl(["pub", "x"]).stderr, /the queue's address is required/);
  for (const c of table()) assert.ok(!c.options.some((option) => /pass/.test(option)), name(c));
});

test("contexts store the address and credentials in a file that only the owner can read", () => {
  const file = join(home, ".config", "holdfast", "contexts", "one.json");
  assert.equal(ctl(["context", "set", "one"]).status, EXIT.usage);
  const set = ctl(["context", "set", "one", ...wss(), "--json"]);
  assert.equal(set.status, 0, set.stderr);
  assert.deepEqual(document(set, "context set").logins, ["publisher", "subscriber", "admin"]);
  assert.equal(statSync(file).mode & 0o777, 0o600);
  assert.equal(statSync(join(home, ".config", "holdfast")).mode & 0o777, 0o700);
  for (const args of [["list"], ["show", "one"], ["list", "--json"], ["show", "one", "--json"]])
    for (const { password } of Object.values(cluster.info.logins))
      assert.ok(!ctl(["context", ...args]).stdout.includes(password));
  assert.equal(ctl(["pub", "x"]).status, EXIT.usage); // No context is selected yet.
  assert.equal(ctl(["pub", "x", "--context", "one"]).status, 0);
  assert.equal(ctl(["context", "use", "one"]).status, 0);
  assert.equal(ctl(["pub", "x"]).status, 0);
  assert.equal(ctl(["dlq", "purge", "--yes", ...node()]).status, 0);
  // The context's password is never sent to another address.
  assert.equal(ctl(["pub", "x", "--url", cluster.info.url, "--ca", cluster.info.ca]).status, EXIT.usage);
  assert.equal(
    ctl(["pub", "x"], { env: { HOLDFAST_URL: cluster.info.url, HOLDFAST_CA: cluster.info.ca } }).status,
    EXIT.usage,
  );
  // Changing only the URL preserves the credentials.
  assert.equal(ctl(["context", "set", "one", "--url", "wss://127.0.0.1:1/"]).status, 0);
  assert.equal(ctl(["pub", "x"]).status, EXIT.unreachable);
  assert.equal(ctl(["context", "set", "one", "--url", cluster.info.url]).status, 0);
  assert.equal(ctl(["pub", "x"]).status, 0);
  for (const mode of [0o640, 0o604, 0o620]) {
    chmodSync(file, mode);
    const r = ctl(["pub", "x", "--json"]);
    assert.equal(r.status, EXIT.denied);
    assert.match(document(r, "pub").error, /one\.json: other users may be able to read/);
  }
  chmodSync(file, 0o600);
  for (const text of ['{"url":7}', "{}"]) {
    // These are invalid manual edits.
    writeFileSync(file, text);
    assert.equal(ctl(["pub", "x", "--login-file", logins]).status, EXIT.failed, text);
  }
  assert.equal(ctl(["context", "delete", "one"]).status, EXIT.usage); // There is no terminal for the confirmation.
  assert.equal(ctl(["context", "delete", "one", "--yes"]).status, 0);
  assert.equal(ctl(["context", "show", "one"]).status, EXIT.notFound);
  assert.equal(ctl(["context", "show"]).status, EXIT.notFound);
  for (const bad of ["../one", ".one", "", "a/b", "a".repeat(65)])
    assert.equal(ctl(["context", "show", bad]).status, EXIT.usage, bad);
});

test("pub on a terminal does not publish an argument that may be the queue", { skip: !canScript }, async () => {
  assert.match((await onTerminal(["pub", "demo", ...node()], 200, [])).out, /pub QUEUE BODY/);
});

test("a destructive command asks for confirmation on a terminal", { skip: !canScript }, async () => {
  assert.equal(ctl(["queue", "create", "doomed", ...node()]).status, 0);
  const no = await onTerminal(["queue", "delete", "doomed", ...node()], 100, [["[y/N]", "n\n"]]);
  assert.equal(no.status, EXIT.usage);
  assert.equal(ctl(["queue", "show", "doomed", ...node()]).status, 0);
  const yes = await onTerminal(["queue", "delete", "doomed", ...node()], 100, [
    ["Delete the queue doomed with 0 messages? [y/N]", "y\n"],
  ]);
  assert.equal(yes.status, 0, yes.out);
  assert.equal(ctl(["queue", "show", "doomed", ...node()]).status, EXIT.notFound);
});

test("a change of settings that may delete messages asks only on a terminal", { skip: !canScript }, async () => {
  const run = (line) => {
    const r = ctl([...line.split(" "), ...node()]);
    assert.equal(r.status, 0, r.stderr);
    return r.stdout;
  };
  const ask = (line, steps) => onTerminal([...line.split(" "), ...node()], 200, steps);
  const retention = () => JSON.parse(run("queue show asked --json")).settings["retention-secs"];
  run("topic create asking");
  run("subscription create asked.sub --topic asking");
  run("queue create asked");
  assert.equal((await ask("queue set asked retention-secs=3d", [])).status, 0, "an empty queue loses nothing");
  run("subscription bind asked --topic asking");
  run("schedule declare tick --topic asking --every 1s --body x");
  await until(() => JSON.parse(run("queue show asked --json")).messages > 1);
  run("schedule delete tick --topic asking");

  const file = join(home, "asked.json");
  writeFileSync(file, JSON.stringify({ queues: { asked: { settings: { "retention-secs": "1h" } } } }));
  for (const line of [
    "queue set asked retention-secs=1h",
    "queue set asked message-ttl-ms=5",
    "queue set asked max-length=1 on-overflow=drop-head",
    "queue set asked on-exhausted=discard",
    "queue set asked on-reject=discard",
    "subscription set asked.sub retention-secs=1h",
    "topic set asking archive-max-bytes=0",
    `definitions apply ${file}`,
  ])
    assert.equal((await ask(line, [["[y/N]", "n\n"]])).status, EXIT.usage, line);
  assert.match(run("queue set asked retention-secs=1h --dry-run"), /may delete pending messages/);
  assert.equal(retention(), 3 * 86400);

  for (const change of [
    "retention-secs=4d",
    "max-length=1",
    "max-length=1000 on-overflow=drop-head",
    "retention-secs=2d --yes",
  ])
    assert.equal((await ask(`queue set asked ${change}`, [])).status, 0, change);
  assert.equal((await ask("queue set asked retention-secs=1d", [["[y/N]", "y\n"]])).status, 0);
  assert.equal(retention(), 86400);
  assert.match(run("queue set asked retention-secs=2h"), /warning: the shorter retention-secs/);
  assert.match(run("audit asked --json"), /"retention-secs": ?7200/);
  run(`definitions apply ${file}`);
  assert.equal(retention(), 3600);
  run("queue set asked on-exhausted=discard max-deliveries=unlimited");
  assert.match(run("queue set asked max-deliveries=auto"), /warning: .* reach the delivery limit/);
  for (const line of ["queue delete asked", "subscription delete asked.sub", "topic delete asking"])
    run(`${line} --yes`);
});

test("the purge prompt names the queue and the number of messages", { skip: !canScript }, async () => {
  ctl(["msg", "purge", "--all", "--yes", ...node()]);
  ctl(["dlq", "purge", "--yes", ...node()]);
  const ids = ["a", "b", "c"].map((body) => ctl(["pub", body, ...wss()]).stdout.trim());
  ctl(["dlq", "move", ids[2], ...https()]);
  const no = async (args, question) => {
    const r = await onTerminal(args, 100, [[`${question} [y/N]`, "n\n"]]);
    assert.equal(r.status, EXIT.usage, r.out);
  };
  await no(["msg", "purge", ...node()], "Delete 2 waiting messages from the queue demo?");
  await no(["msg", "purge", "--count", "1", ...node()], "Delete 1 waiting message from the queue demo?");
  await no(["dlq", "purge", ...node()], "Delete 1 dead letter from the queue demo?");
  await no(
    ["dlq", "purge", "--filter", "reason=nack", ...https()],
    `Delete 0 dead letters matching 'reason=nack' from the queue demo?`,
  );
  assert.match(
    ctl(["msg", "purge", "--queue", "demo", "--filter", "key=a", ...node()]).stderr,
    /Delete the waiting messages matching 'key=a' from the queue demo\? Cannot ask/,
  );
  const yes = await onTerminal(["msg", "purge", ...https()], 100, [["Delete 2 waiting messages", "y\n"]]);
  assert.equal(yes.status, 0, yes.out);
  assert.match(yes.out, /purged: 2 messages/);
  const wrong = await onTerminal(["dlq", "purge", "--queue", "nowhere", ...node()], 100, []);
  assert.equal(wrong.status, EXIT.notFound, wrong.out);
  const nowhere = await onTerminal(["dlq", "purge", "--context", "nowhere"], 100, []);
  assert.equal(nowhere.out.match(/there is no context/g)?.length, 1, nowhere.out);
});

test("the password prompt does not echo", { skip: !canScript }, async () => {
  const { username, password } = cluster.info.logins.publisher;
  const r = await onTerminal(["pub", "demo", "x", "--url", cluster.info.url, "--ca", cluster.info.ca], 100, [
    ["Username: ", `${username}\n`],
    ["Password: ", `${password}\n`],
  ]);
  assert.equal(r.status, 0, r.out);
  assert.match(r.out, /[0-9a-f]{8}-[0-9a-f]{4}-/);
  assert.ok(r.out.includes(username) && !r.out.includes(password));
});

test("tables are truncated to the terminal's width, but not when redirected", { skip: !canScript }, async () => {
  const long = "a-queue-whose-name-is-long-enough-to-be-cut-somewhere";
  assert.equal(ctl(["queue", "create", long, ...node()]).status, 0);
  assert.match(ctl(["queue", "list", ...node()]).stdout, new RegExp(`^${long} .* -$`, "m"));
  const r = await onTerminal(["queue", "list", ...node()], 125, []);
  assert.equal(r.status, 0);
  const lines = r.out.trimEnd().split(/\r?\n/);
  for (const line of lines) assert.ok([...line].length <= 125, `'${line}' has ${[...line].length} columns`);
  assert.match(r.out, /a-queue-whose-\S*… /);
  assert.equal(ctl(["queue", "delete", long, "--yes", ...node()]).status, 0);
});

test("top is a live view that quits on q and restores the terminal", { skip: !canScript }, async () => {
  const r = await onTerminal(["top", ...node()], 80, [
    ["demo", ""],
    ["\x1b[J\x1b[H", "q"],
  ]);
  assert.equal(r.status, 0, r.out);
  assert.ok(
    r.out.startsWith("\x1b[?1049h") && r.out.trimEnd().endsWith("\x1b[?1049l"),
    JSON.stringify(r.out.slice(-80)),
  );
  assert.match(r.out, /node 1 \(leader\), leader 1/);
});

test("deploy/rolling reports usage errors and unreachable nodes", () => {
  const rolling = (...args) =>
    spawnSync(join(root, "deploy", "rolling"), args, { encoding: "utf8", timeout: 60000, env: environment() });
  for (const args of [[], ["--nonsense"], ["--via"], ["--wait", "soon", "a"]]) {
    const r = rolling(...args);
    assert.equal(r.status, EXIT.usage, args.join(" "));
    assert.match(r.stderr, /--help/);
  }
  const silent = rolling(
    "--via",
    "sh -c",
    "--ctl",
    `${program} --socket ${join(home, "nobody.sock")}`,
    "--dry-run",
    "a",
  );
  assert.equal(silent.status, 1);
  assert.match(
    silent.stderr,
    /a is not responding: .*nobody\.sock: No such file or directory \(exit 6\)\. No nodes were changed/,
  );
  const good = rolling("--via", "sh -c", "--ctl", `${program} --socket ${socket}`, "--dry-run", "a");
  assert.equal(good.stdout, "order: a\n", good.stderr);
});

test("context set fails without removing a file that blocks its directory", () => {
  const blocked = join(home, "blocked");
  mkdirSync(blocked);
  writeFileSync(join(blocked, "holdfast"), "a file where a directory should be");
  const r = ctl(["context", "set", "x", ...wss(), "--json"], { env: { XDG_CONFIG_HOME: blocked } });
  assert.notEqual(r.status, 0);
  document(r, "context set");
  assert.ok(existsSync(join(blocked, "holdfast")));
});

testDocumentsWithJq();
