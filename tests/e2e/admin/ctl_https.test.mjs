// Tests holdfastctl over the admin port: equivalence with the control socket, the sources of the access key, and
// errors.
import assert from "node:assert/strict";
import { execFile } from "node:child_process";
import { createHash } from "node:crypto";
import { once } from "node:events";
import { readdirSync, readFileSync, statSync, writeFileSync } from "node:fs";
import http from "node:http";
import https from "node:https";
import net from "node:net";
import { join } from "node:path";
import { pipeline } from "node:stream";
import { after, before, test } from "node:test";
import { promisify } from "node:util";
import { Cluster, program, until } from "../lib/harness.mjs";

const EXIT = { failed: 1, usage: 2, noLeader: 3, notFound: 4, unreachable: 6, refused: 7, denied: 8, timeout: 9 };
let cluster, follower, key, remote;

const path = (name) => join(cluster.dir, name);
const environment = () => ({ PATH: process.env.PATH, ASAN_OPTIONS: process.env.ASAN_OPTIONS, HOME: cluster.dir });
const at = (url, keyFile = "access-key.json") => `--url ${url} --ca ca.pem --key-file ${keyFile}`;

/** Runs holdfastctl in the cluster's directory, and asserts that its output does not contain the secret. */
async function ctl(line, more = {}) {
  const env = { ...environment(), ...more };
  const result = await new Promise((done) => {
    execFile(
      program("ctl", "holdfastctl"),
      line.split(" "),
      { env, cwd: cluster.dir, timeout: 120000 },
      (error, stdout, stderr) => done({ status: error ? error.code : 0, stdout, stderr }),
    );
  });
  assert.ok(!(result.stdout + result.stderr).includes(key.secret), `${line} shows the secret`);
  return result;
}
async function good(line, env) {
  const { status, stdout, stderr } = await ctl(line, env);
  assert.equal(status, 0, `${line}: ${stderr}`);
  return stdout;
}
const json = async (line, env) => JSON.parse(await good(`${line} --json`, env));
async function bad(line, exit, pattern, env) {
  const { status, stdout } = await ctl(`${line} --json`, env);
  assert.match(JSON.parse(stdout).error, pattern, line);
  assert.equal(status, exit, line);
}

/** Starts a fake HTTPS server with the nodes' certificate, and returns its URL. */
async function fake(t, handler, event = "request") {
  const server = https.createServer({ cert: readFileSync(path("server.pem")), key: readFileSync(path("server.key")) });
  server.on(event, handler);
  await once(server.listen(0, "localhost"), "listening");
  t.after(() => {
    server.close();
    server.closeAllConnections();
  });
  return `https://localhost:${server.address().port}`;
}

before(
  async () => {
    cluster = await Cluster.up();
    const leader = await cluster.waitLeader();
    follower = cluster.info.nodes.find(({ id }) => id !== leader);
    key = cluster.info.access_key;
    remote = at(follower.admin);
  },
  { timeout: 120000 },
);
after(() => cluster?.down());

test("output and exit codes match those of the control socket", async () => {
  const { id } = await json(`pub hello ${remote}`);
  // The first use of the key would otherwise be recorded between two listings.
  await until(async () => (await json(`key show ${cluster.info.access_key.id} ${remote}`)).last_used_ms);
  for (const line of [
    "cluster leader",
    "queue list",
    "queue show absent",
    "queue create demo",
    "key list",
    "topic list",
    "task list",
    "queue show demo",
    "audit",
    `msg get ${id} --json`,
    "msg list --json --queue demo",
    "msg purge --dry-run",
    "consumer list",
    "cluster add x",
    "cluster invite 4 127.0.0.1:1",
  ])
    assert.deepEqual(await ctl(`${line} ${remote}`), await ctl(`${line} --socket ${follower.socket}`), line);
});

test("a follower passes on a command whose secret has special characters", async () => {
  const SECRET = 'a"b\\c ü:';
  writeFileSync(path("odd.json"), JSON.stringify({ keys: { odd: { allow: "*:monitor", "secret-env": "SECRET" } } }));
  await good(`definitions apply odd.json ${remote}`, { SECRET });
  await good(`queue list --url ${follower.admin} --ca ca.pem`, { HOLDFAST_ACCESS_KEY: `odd:${SECRET}` });
});

test("polling commands work: top, a task and a membership change", async () => {
  assert.equal((await good(`top --count 2 ${remote}`)).match(/demo/g).length, 2);
  await good(`dlq move ${(await json(`pub dead ${remote}`)).id} ${remote}`);
  assert.equal((await json(`dlq redrive --all ${remote}`)).moved, 1);
  await good(`cluster add 9 127.0.0.1:9 --no-wait ${remote}`);
  await until(async () => (await json(`cluster members ${remote}`)).members.length === 4);
  await good(`cluster remove 9 --yes ${remote}`);
  assert.equal((await json(`cluster members ${remote}`)).members.length, 3);
});

test("a backup of many chunks is complete", async () => {
  await good(`pub ${"x".repeat(60000)} --count 40 --url ${follower.url} --ca ca.pem --login-file logins.json`);
  await good(`backup whole.backup --with-archive ${remote}`);
  assert.ok(statSync(path("whole.backup")).size > 40 * 60000);
  await good("backup verify whole.backup");
});

test("an interrupted backup leaves no file", async (t) => {
  const url = await fake(t, (_, response) =>
    response.write('{"exit":0,"text":"","stream":100}\npart', () => response.socket.end()),
  );
  await bad(`backup broken.backup ${at(url)}`, EXIT.unreachable, /the backup is incomplete/);
  assert.deepEqual(
    readdirSync(cluster.dir).filter((name) => name.startsWith("broken")),
    [],
  );
});

test("progress lines are separated from the reply, with any chunking", async (t) => {
  const body = '{"progress":{"bytes":1,"total_bytes":2}}\n{"exit":0,"text":"done"}\n';
  for (const send of [
    (response) => response.end(body),
    (response) => [...body].forEach((byte) => response.write(byte)),
  ])
    assert.equal(await good(`archive verify ${at(await fake(t, (_, response) => send(response)))}`), "done\n");
});

test("the key is read from the environment or from the output of key create, and its permissions apply", async () => {
  await good("key list", {
    HOLDFAST_URL: follower.admin,
    HOLDFAST_CA: "ca.pem",
    HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
  });
  writeFileSync(path("looker.key"), await good(`key create looker --allow demo:inspect ${remote}`));
  const looker = at(follower.admin, "looker.key");
  await until(() => good(`queue show demo ${looker}`));
  await bad(`msg purge --queue demo --yes ${looker}`, EXIT.denied, /manage/);
  await bad(`backup denied.backup ${looker}`, EXIT.denied, /backup permission/);
});

test("a context stores the URLs, CA and key privately, and sends the key to no other address", async () => {
  const env = { XDG_CONFIG_HOME: path("config") };
  await good(`context set live ${at(`https://127.0.0.1:1,${follower.admin}`)}`, env);
  assert.equal(statSync(path("config/holdfast/contexts/live.json")).mode & 0o777, 0o600);
  assert.deepEqual((await json("context list", env)).contexts[0].key, { id: key.id });
  assert.equal((await json("cluster status --context live", env)).node, follower.id);
  await good("context use live", env);
  assert.equal((await json("cluster status", env)).node, follower.id);
  const other = cluster.info.nodes.find((node) => node !== follower);
  assert.equal((await json(`cluster status --socket ${other.socket}`, env)).node, other.id);
  await bad(`cluster status --url ${other.admin} --ca ca.pem`, EXIT.usage, /requires an access key/, env);
  assert.match((await ctl("queue delete demo", env)).stderr, /affects the cluster at https:/);
});

test("a server that is not trusted gets no request", async (t) => {
  let requests = 0;
  const url = await fake(t, (_, response) => response.end(String(++requests)));
  await bad(`queue list --url ${url} --key-file access-key.json`, EXIT.unreachable, /pass --ca FILE/);
  await bad(`queue list ${at(url)} --host other.example`, EXIT.unreachable, /not valid for other\.example/);
  assert.equal(requests, 0);
});

/** Starts a server for the duration of a test, and returns its port. */
async function portOf(t, server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  t.after(() => server.close());
  return server.address().port;
}

/** Connects a socket to the follower's admin port. */
function forward(socket) {
  const node = net.connect(new URL(follower.admin).port, "127.0.0.1");
  pipeline(socket, node, socket, () => {});
}

test("the system's CAs apply only without --ca", async () => {
  const env = { SSL_CERT_FILE: "ca.pem" };
  const line = `queue list --url ${follower.admin} --key-file access-key.json`;
  await good(line, env);
  await bad(`${line} --ca server.pem`, EXIT.unreachable, /did not issue/, env);
  await bad(`${line} --ca logins.json`, EXIT.failed, /cannot load a PEM certificate/, env);
});

test("the CA file can be a pipe, and the time to read it is not part of a WebSocket's timeout", async (t) => {
  const run = (line, delay) =>
    new Promise((done) => {
      const script = `exec "$0" ${line} --ca <(sleep ${delay}; cat ca.pem)`;
      const options = { cwd: cluster.dir, env: environment(), timeout: 120000 };
      execFile("bash", ["-c", script, program("ctl", "holdfastctl")], options, done);
    });
  const silent = net.createServer((socket) => socket.on("error", () => {}).resume());
  const url = `wss://127.0.0.1:${await portOf(t, silent)}/`;
  const error = await run(`bench --url ${url} --login-file logins.json --timeout 1`, 1.5);
  assert.match(error.message, /accepted the connection but sent nothing for 1 s/);
  assert.ifError(await run(`cluster leader --url ${follower.admin} --key-file access-key.json`, 0));
});

test("a redirect is not followed, and a command that was sent is not repeated", async (t) => {
  let requests = 0;
  const broken = await fake(t, (request) => request.socket.destroy(void (requests += request.method === "POST")));
  const url = await fake(t, (_, response) => response.writeHead(307, { location: broken }).end());
  await bad(`queue list ${at(url)}`, EXIT.unreachable, /HTTP status 307/);
  assert.equal(requests, 0);
  await bad(`queue list ${at(`${broken},${broken}`)}`, EXIT.unreachable, /closed the connection/);
  assert.equal(requests, 1);
});

/** Starts a fake node with the given readiness, which replies to commands with 503 and `fields`. */
async function failing(t, readiness, fields) {
  const node = { commands: 0 };
  node.url = await fake(t, ({ url, headers }, response) => {
    if (url === "/readyz") return response.writeHead(headers.authorization ? 200 : readiness).end();
    node.commands++;
    response.writeHead(503).end(JSON.stringify({ error: "stopping", exit: EXIT.noLeader, ...fields }));
  });
  return node;
}

test("a command passes over nodes that are not ready, hang or have not run it", async (t) => {
  const [unready, refusing] = [await failing(t, 503), await failing(t, 200, { unavailable: "cut off" })];
  const hung = await fake(t, () => {});
  await good(`queue create once ${at([unready.url, hung, refusing.url, follower.admin].join())}`);
  assert.equal(unready.commands, 0);
  assert.ok(refusing.commands <= 1);
  await good(`queue delete once --yes ${remote}`);
});

test("a command that may have run goes to no other node", async (t) => {
  const nodes = [await failing(t, 200), await failing(t, 200)];
  await bad(`queue create twice ${at(nodes.map(({ url }) => url).join())}`, EXIT.noLeader, /^stopping$/);
  assert.equal(nodes[0].commands + nodes[1].commands, 1);
});

test("a silent address is passed over, and a lost handshake is retried", async (t) => {
  const silent = net.createServer((socket) => socket.on("error", () => {}).resume());
  const actions = [(socket) => socket.resume().end(), (socket) => socket.resetAndDestroy()];
  const flaky = net.createServer((socket) => socket.once("readable", () => (actions.shift() ?? forward)(socket)));
  await good(
    `queue list ${at(`https://localhost:${await portOf(t, silent)},https://localhost:${await portOf(t, flaky)}`)}`,
  );
});

test("https_proxy applies, except to loopback addresses and the hosts in no_proxy", async (t) => {
  const tunnels = [];
  const proxy = http.createServer().on("connect", (request, socket) => {
    tunnels.push([request.url, request.headers.authorization]);
    socket.write("HTTP/1.1 200 OK\r\n\r\n");
    forward(socket);
  });
  const env = { https_proxy: `http://127.0.0.1:${await portOf(t, proxy)}` };
  await good(`queue list ${at("https://node.invalid:1")} --host localhost`, env);
  await good(`queue list ${remote}`, env);
  await bad(`queue list ${at("https://0.0.0.0:1")}`, EXIT.unreachable, /refused/, { ...env, no_proxy: "0.0.0.0" });
  // Without the hint about the proxy, holdfastctl has resolved the name and tries each of its addresses.
  const named = `queue list ${at("https://0.0.0.0:1")} --host node.example`;
  for (const no_proxy of ["*", "node.example", "other, .EXAMPLE"])
    await bad(named, EXIT.unreachable, /refused(?!.*https_proxy)/, { ...env, no_proxy });
  assert.deepEqual(tunnels, [["node.invalid:1", undefined]]);
  await bad(named, EXIT.unreachable, /not valid for.*https_proxy/, { ...env, no_proxy: "ample,node,,." });
  await bad(
    `queue list ${at("https://node.invalid:1")}`,
    EXIT.unreachable,
    /not valid for node\.invalid.*https_proxy/,
    env,
  );
});

test("the WebSocket client verifies the upgrade response and varies its masks", async (t) => {
  const valid = "upgrade: WebSocket\r\nConnection: keep-alive, Upgrade\r\nSec-WebSocket-Accept:  HASH \r\n";
  const masks = [];
  let fields;
  const url = await fake(
    t,
    ({ headers }, socket) => {
      const hash = createHash("sha1").update(`${headers["sec-websocket-key"]}258EAFA5-E914-47DA-95CA-C5AB0DC85B11`);
      socket.on("error", () => {}).on("end", () => socket.end());
      socket.write(`HTTP/1.1 101 Switching Protocols\r\n${fields.replace("HASH", hash.digest("base64"))}\r\n`);
      socket.once("data", (frame) => {
        masks.push(frame.readUInt32BE((frame[1] & 127) === 126 ? 4 : 2));
        socket.end();
      });
    },
    "upgrade",
  );
  const publish = () =>
    ctl(`pub x --url ${url.replace("https", "wss")}/demo --ca ca.pem --login-file logins.json --reconnect 0`);
  for (const [name, text] of [
    ["Upgrade", valid.replace("WebSocket", "h2c")],
    ["Upgrade", `X-${valid}`],
    ["Connection", valid.replace(", Upgrade", ", Upgraded")],
    ["Sec-WebSocket-Accept", valid.replace("HASH", "s3pPLMBiTxaQ9kYGzzhZRbK+xOo=")],
    ["Sec-WebSocket-Accept", valid.replace("Sec-", "\r\nSec-")],
    ["Sec-WebSocket-Extensions", `${valid}Sec-WebSocket-Extensions: permessage-deflate\r\n`],
    ["Sec-WebSocket-Protocol", `${valid}Sec-WebSocket-Protocol: chat\r\n`],
  ]) {
    fields = text;
    assert.match((await publish()).stderr, new RegExp(`missing or wrong ${name} header`));
  }
  assert.deepEqual(masks, [], "the login was sent");
  fields = valid;
  await Promise.all([publish(), publish(), publish()]);
  assert.ok(new Set(masks).size > 1);
});

test("each usage mistake is reported with its fix", async (t) => {
  const listen = (name) =>
    readFileSync(path("node1/holdfast.conf"), "utf8").match(new RegExp(`^${name}-listen = .*:(\\d+)$`, "m"))[1];
  writeFileSync(path("wrong.key"), `${key.id}:wrong\n`);
  await bad(`queue list ${at(follower.admin, "wrong.key")}`, EXIT.denied, /does not accept the access key/);
  await bad(`queue list ${at(follower.admin, "logins.json")}`, EXIT.failed, /contains no access key/);
  await bad(`queue list ${at(follower.admin, "absent.key")}`, EXIT.notFound, /absent\.key/);
  await bad(`queue list --url ${follower.admin}`, EXIT.usage, /ID:SECRET/, { HOLDFAST_ACCESS_KEY: key.secret });
  await bad(`queue list --url https://${key.id}:${key.secret}@localhost`, EXIT.usage, /must not contain credentials/);
  for (const name of ["websocket", "cluster"])
    await bad(`queue list ${at(`https://localhost:${listen(name)}`)}`, EXIT.unreachable, /admin-listen/);
  await bad(`queue list ${at(follower.url)}`, EXIT.usage, /needs an admin port, but --url has no https URL/);
  await bad(`queue list ${at(`${follower.admin},${follower.url}`)}`, EXIT.usage, /URLs cannot be mixed/);
  await bad(`msg list --url ${follower.admin} --login-file logins.json`, EXIT.usage, /--key-file/);
  // On a loaded machine, the timeout can expire during the TLS handshake.
  const line = `queue list --timeout 1 ${at(await fake(t, () => {}))}`;
  await until(() => bad(line, EXIT.timeout, /timed out waiting for the node/).then(() => true));
});

test("one context serves all commands, also if a node is down", async () => {
  const env = { XDG_CONFIG_HOME: path("one-context") };
  await good(`context set all ${at(`https://localhost:1,${follower.admin}`)}`, env);
  await good("context use all", env);
  await good("queue create orders", env);
  const { id } = await json("pub orders hello", env);
  await good(`dlq move orders ${id}`, env);
  assert.match(await good("dlq list orders", env), new RegExp(id));
  await until(async () => /^orders +0 +0 +1 /m.test(await good("status", env)));
  assert.match(await good("status", env), /^node +role[^]* leader .* 127\.0\.0\.1:\d+\n[^]*problem/);
  assert.equal((await json("dlq redrive orders --all", env)).redriven, 1);
  assert.equal(await good("sub orders --count 1", env), "hello\n");
  await bad("sub --host absent.q.localhost", EXIT.notFound, /holdfastctl sub QUEUE/, env);
  await bad("sub absent", EXIT.notFound, /no queue absent/, env);
  await good("bench orders --count 1 --yes", env);
  await bad("pub orders x --context all --url https://localhost:1", EXIT.unreachable, /localhost:1/, env);
});

test("env prints variables that a shell and holdfastctl accept", async () => {
  const script = `eval "$("$0" env ${remote})" && cd / && "$0" pub demo x >/dev/null && "$0" env --json`;
  const options = { cwd: cluster.dir, env: { ASAN_OPTIONS: process.env.ASAN_OPTIONS } };
  const { stdout } = await promisify(execFile)("/bin/sh", ["-c", script, program("ctl", "holdfastctl")], options);
  const { env } = JSON.parse(stdout);
  // The command was given only the follower, which therefore comes first.
  const nodes = [follower, ...cluster.info.nodes.filter(({ id }) => id !== follower.id)];
  assert.equal(env.HOLDFAST_URL, nodes.map(({ url }) => url.slice(0, -1)).join());
  assert.equal(new URL(env.AWS_ENDPOINT_URL).href, new URL(follower.sqs_tls).href);
  assert.equal(env.AMQP_URL, `amqps://${key.id}:${key.secret}@${new URL(follower.amqps).host}`);
  assert.deepEqual(
    [env.AWS_ACCESS_KEY_ID, env.AWS_SECRET_ACCESS_KEY, env.AWS_CA_BUNDLE],
    [key.id, key.secret, env.HOLDFAST_CA],
  );
});

test("env gives all nodes to the AMQP clients that accept a list", async () => {
  const args = `env --json ${at(cluster.info.nodes.map(({ admin }) => admin).join())}`.split(" ");
  const options = { cwd: cluster.dir, env: environment() };
  const { env } = JSON.parse((await promisify(execFile)(program("ctl", "holdfastctl"), args, options)).stdout);
  const urls = env.CELERY_BROKER_URL.split(";");
  assert.deepEqual([urls[0], urls.join()], [env.AMQP_URL, env.SPRING_RABBITMQ_ADDRESSES]);
  assert.deepEqual(
    urls.map((url) => new URL(url).port).sort(),
    cluster.info.nodes.map(({ amqps }) => new URL(amqps).port).sort(),
  );
});

test("env lists the nodes that a variable with one address omits", async () => {
  const { stdout } = await promisify(execFile)(program("ctl", "holdfastctl"), `env ${remote}`.split(" "), {
    cwd: cluster.dir,
    env: environment(),
  });
  for (const node of cluster.info.nodes.filter(({ id }) => id !== follower.id)) {
    assert.match(stdout, new RegExp(`^# AWS_ENDPOINT_URL .*${node.sqs_tls}`, "m"));
    assert.match(stdout, new RegExp(`^# AMQP_URL .*${node.amqps}`, "m"));
  }
});

test("env gives every client the cluster's one name", async (t) => {
  const named = await Cluster.up({ nodes: 1, set: { "client-host": "mq.example.net" } });
  t.after(() => named.down());
  const [node] = named.info.nodes;
  const args = `env --json ${at(node.admin)}`.split(" ");
  const options = { cwd: named.dir, env: environment() };
  const { env } = JSON.parse((await promisify(execFile)(program("ctl", "holdfastctl"), args, options)).stdout);
  assert.deepEqual(
    [env.HOLDFAST_URL, env.AWS_ENDPOINT_URL, env.AMQP_URL].map((url) => new URL(url).host),
    [node.url, node.sqs_tls, node.amqps].map((url) => `mq.example.net:${new URL(url).port}`),
  );
  assert.equal(env.HOLDFAST_ADMIN_URL, node.admin);
});

test("queue create prints passwords only with --logins", async () => {
  assert.doesNotMatch(await good(`queue create quiet ${remote}`), /password \w{20}/);
  const text = await good(`queue create loud --logins ${remote}`);
  assert.match(text, /^host name +loud\.q\.localhost\npath +\/loud$/m);
  for (const role of ["publisher", "subscriber", "admin"])
    assert.match(text, new RegExp(`^${role} +username loud-${role} +password \\w{20,}$`, "m"));
  for (const name of ["quiet", "loud"]) await good(`queue delete ${name} --yes ${remote}`);
});

test("env omits a dead host that is no member, and keeps another name of a member", async () => {
  const { port } = new URL(follower.admin);
  const [dead, alias, member] = ["127.0.0.9", "localhost", "127.0.0.1"].map((host) => `https://${host}:${port}`);
  const args = `env --json ${at([dead, alias, member].join())}`.split(" ");
  const options = { cwd: cluster.dir, env: environment() };
  await until(async () => {
    const { stdout, stderr } = await promisify(execFile)(program("ctl", "holdfastctl"), args, options);
    assert.equal(JSON.parse(stdout).env.HOLDFAST_ADMIN_URL, `${member},${alias}`);
    assert.doesNotMatch(stdout, /127\.0\.0\.9/);
    return /omitting https:\/\/127\.0\.0\.9/.test(stderr);
  });
});

test("key rotate updates the contexts that have the secret and a URL with which it runs", async () => {
  const env = { XDG_CONFIG_HOME: path("rotation") };
  const saved = (name) => JSON.parse(readFileSync(path(`rotation/holdfast/contexts/${name}.json`))).key.secret;
  writeFileSync(path("own.key"), await good(`key create own --allow *:admin ${remote}`));
  writeFileSync(path("foreign.key"), "own:secret-of-another-cluster");
  for (const name of ["own", "foreign"]) await good(`context set ${name} ${at(follower.admin, `${name}.key`)}`, env);
  await good(`context set copy ${at("https://127.0.0.9:1", "own.key")}`, env);
  const oldSecret = saved("own");
  await until(() => good("key list --context own", env));
  const { stdout, stderr } = await ctl("key rotate own --yes --json --context own", env);
  assert.match(stderr, /the context 'own' now has the new secret\n.*admin\.key/);
  assert.deepEqual([saved("own"), saved("foreign")], [JSON.parse(stdout).secret, "secret-of-another-cluster"]);
  assert.equal(saved("copy"), oldSecret);
  assert.match(stderr, /the context 'copy' keeps the old secret/);
  await until(() => good("key list --context own", env));
  assert.match((await ctl(`key rotate own --yes --socket ${follower.socket}`, env)).stderr, /context set NAME/);
});

test("with a wss context, pub uses the named queue, and never the queue of its address", async () => {
  const env = { XDG_CONFIG_HOME: path("wss-context") };
  const { origin } = new URL(follower.url);
  const count = async (queue) => (await json(`queue show --queue ${queue} ${remote}`)).messages;
  for (const queue of ["named", "kept"]) await good(`queue create ${queue} ${remote}`);
  await good(`pub kept x ${remote}`);
  for (const address of [
    `${origin}/kept`,
    `${origin} --host absent.q.localhost`,
    `${origin} --host kept.q.localhost`,
  ]) {
    await good(`context set wss ${at(address)}`, env);
    await good("context use wss", env);
    const { id } = await json("pub named x", env);
    await bad("pub absent x", EXIT.notFound, /404|queue/, env);
    assert.deepEqual([await count("named"), await count("kept")], [1, 1]);
    await good(`msg delete named ${id} --yes ${remote}`);
  }
  await bad(`queue delete named --queue kept --yes ${remote}`, EXIT.usage, /usage/);
});

test("a piped CA and key serve every connection of a command", async () => {
  const script = `exec "$0" pub demo body --url ${follower.admin} --ca <(cat ca.pem) --key-file <(cat access-key.json)`;
  await promisify(execFile)("bash", ["-c", script, program("ctl", "holdfastctl")], {
    env: environment(),
    cwd: cluster.dir,
  });
});

test("a single message is counted in the singular", async () => {
  await good(`queue create lonely ${remote}`);
  await good(`pub lonely body --socket ${follower.socket}`);
  assert.match(await good(`msg search lonely ${remote}`), / 1 message in /);
  await good(`queue delete lonely --yes ${remote}`);
});

test("pub does not discard piped input in favor of an argument that may be the queue", async () => {
  const piped = (line) =>
    promisify(execFile)("/bin/sh", ["-c", `echo x | "$0" ${line}`, program("ctl", "holdfastctl")], {
      cwd: cluster.dir,
      env: { ASAN_OPTIONS: process.env.ASAN_OPTIONS },
    });
  await assert.rejects(piped(`pub demo ${remote}`), { code: EXIT.usage, stderr: /pub QUEUE -/ });
  await piped(`pub demo - ${remote}`);
  await piped(`pub body ${at(new URL("/demo", follower.url))}`);
});

test("sub --reject dead-letters only the printed messages, with the reason", async () => {
  await good(`queue create failing ${remote}`);
  const { id } = await json(`pub failing first ${remote}`);
  await good(`pub failing second ${remote}`);
  await bad(`sub failing --reject why --no-ack ${remote}`, EXIT.usage, /cannot be combined/);
  assert.equal(await good(`sub failing --count 1 --reject no-customer ${remote}`), "first\n");
  assert.match(await good(`dlq get failing ${id} ${remote}`), /no-customer/);
  await bad(`msg get failing ${id} ${remote}`, EXIT.notFound, new RegExp(`'dlq get failing ${id}'`));
  assert.equal(await good(`sub failing --count 1 ${remote}`), "second\n");
});

test("the error for a guessed setting, unit or argument names the right one", async () => {
  await good(`topic create guessed ${remote}`);
  for (const [line, pattern] of [
    ["queue create a retention=7d", /\(retention-secs\?\)/],
    ["queue create a VisibilityTimeout=5", /\(lease-secs\?\)/],
    ["topic create a retention=7d", /\(archive-days\?\)/],
    ["queue create a nonsense=ttl", /'nonsense': /],
    ["queue create a retention-secs=1w", /units: d, h, m, s\)/],
    ["queue create a max-messages-memory=1G", /GiB.*\) or 'unlimited'/],
    ["subscription list guessed", /use --topic guessed/],
  ])
    await bad(`${line} ${remote}`, EXIT.usage, pattern);
});

test("an absent dead-letter queue is distinguished from a deleted one", async () => {
  for (const name of ["source", "sink"]) await good(`queue create ${name} ${remote}`);
  assert.match(await good(`queue set source dead-letter-queue=sink ${remote}`), /sink, was -$/m);
  await good(`queue delete sink --yes ${remote}`);
  assert.match(await good(`queue show source ${remote}`), /dead-letter-queue +- \(the queue was deleted\)/);
});

test("status and queue list tell a limited key that they omit something", async () => {
  writeFileSync(path("blind.key"), await good(`key create blind --allow demo:publish --json ${remote}`), {
    mode: 0o600,
  });
  const blind = at(follower.admin, "blind.key");
  await until(async () => (await ctl(`key self ${blind}`)).status === 0);
  assert.match(await good(`status ${blind}`), /may not inspect are omitted/);
  assert.match(await good(`queue list ${blind}`), /no queues that this key may inspect/);
  assert.doesNotMatch(await good(`status ${remote}`), /omitted/);
});

test("pub uses the admin port of a node without a WebSocket listener", async (t) => {
  const result = { listeners: [{ key: "sqs-listen", port: 9503 }], id: "stored" };
  const target = at(
    await fake(t, (_, response) => response.end(JSON.stringify({ exit: 0, text: "", json: result }) + "\n")),
  );
  assert.equal(await good(`pub demo x ${target}`), "stored\n");
  await bad(`sub demo ${target}`, EXIT.unreachable, /needs a WebSocket listener/);
  writeFileSync(path("other.key"), `other:${"s".repeat(40)}`, { mode: 0o600 });
  assert.match((await ctl(`env ${target.replace("access-key.json", "other.key")}`)).stderr, /not encrypted/);
});
