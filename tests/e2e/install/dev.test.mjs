// Tests `holdfastd --dev`, and a node that takes its configuration and its first access key from the environment.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import {
  chmodSync,
  existsSync,
  mkdirSync,
  mkdtempSync,
  readFileSync,
  readdirSync,
  rmSync,
  writeFileSync,
} from "node:fs";
import { get } from "node:http";
import { connect, createServer } from "node:net";
import { networkInterfaces, tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { after, test } from "node:test";
import { fileURLToPath } from "node:url";
import * as amqp091 from "../amqp091/support.mjs";
import { program, until } from "../lib/harness.mjs";
import { HttpConnection, elements, httpRequest, outcome, sqsRequest } from "../lib/sqs_smq.mjs";

const server = program("server", "holdfastd");
const tool = program("ctl", "holdfastctl");
const base = mkdtempSync(join(tmpdir(), "holdfast-e2e-dev-"));
const tmp = join(base, "tmp");
mkdirSync(tmp);
const env = { ...process.env, TMPDIR: tmp };
const DEV = ["--dev", "--base-port", "0"];
const hasIpv6 = Object.values(networkInterfaces()).some((list) => list.some(({ address }) => address === "::1"));
const children = [];
after(() => {
  for (const child of children) child.kill("SIGKILL");
  rmSync(base, { recursive: true, force: true });
});

const run = (file, args, more = {}) =>
  spawnSync(file, args, { env: { ...env, ...more }, encoding: "utf8", timeout: 60000 });

/** Runs holdfastctl with additional environment variables, and returns its output. It must succeed. */
function ctl(variables, ...args) {
  const { status, stdout, stderr } = run(tool, args, variables);
  assert.equal(status, 0, stderr);
  return stdout;
}

/** Starts holdfastd. firstLine() resolves to its first output line, and stop() to its exit status. */
function launch(args, more = {}) {
  const child = spawn(server, args, { env: { ...env, ...more }, stdio: ["ignore", "pipe", "inherit"] });
  const exit = once(child, "exit");
  children.push(child);
  return {
    async firstLine() {
      for await (const line of createInterface({ input: child.stdout })) return line;
      throw new Error("holdfastd printed nothing");
    },
    async stop(signal = "SIGTERM") {
      child.kill(signal);
      return (await exit)[0];
    },
  };
}

async function startDev(...args) {
  const node = launch([...DEV, "--json", ...args]);
  return { ...node, ...JSON.parse(await node.firstLine()) };
}

const accepts = (host, url) =>
  new Promise((resolve) => {
    const socket = connect(new URL(url).port, host, () => {
      socket.destroy();
      resolve(true);
    }).on("error", () => resolve(false));
  });

test("the node serves clients on loopback as soon as it prints, and Ctrl-C removes its data", async () => {
  const node = await startDev("--port", "amqp-guest=0");
  await (await amqp091.connect(node.urls["amqp-guest"])).close();
  await assert.rejects(amqp091.connect(node.urls.amqp), /403/);
  await (await amqp091.connect(node.env.AMQP_URL)).close();
  ctl(node.env, "queue", "declare", "jobs");
  ctl(node.env, "pub", "--queue", "jobs", "hello");
  assert.equal(ctl(node.env, "sub", "--queue", "jobs", "--count", "1"), "hello\n");
  for (const url of Object.values(node.urls)) {
    assert.deepEqual([await accepts("127.0.0.1", url), await accepts("127.0.0.2", url)], [true, false], url);
    if (url !== node.urls.metrics) assert.equal(await accepts("::1", url), hasIpv6, url);
  }
  assert.ok(existsSync(node.dir));
  assert.equal(await node.stop("SIGINT"), 0);
  assert.deepEqual(readdirSync(tmp), []);
});

test("the management API needs no TLS, and accepts guest:guest only while AMQP does", async () => {
  for (const [args, guestStatus] of [
    [["--port", "amqp-guest=0"], 200],
    [[], 401],
  ]) {
    const node = await startDev(...args);
    const status = async (path, login, headers) => {
      const [response] = await once(
        get(node.urls.management + path, { auth: login, headers, agent: false }),
        "response",
      );
      return response.resume().statusCode;
    };
    const login = `${node.key.id}:${node.key.secret}`;
    assert.equal(await status("/api/overview", login), 200);
    assert.equal(await status("/api/overview", "guest:guest"), guestStatus);
    assert.equal(await status("/api/overview", login, { host: "evil.example.net" }), 403);
    assert.equal(await status("/v1/watch", login), 404);
    assert.equal(await node.stop(), 0);
  }
});

test("the root of the management port redirects to the console", async () => {
  const node = await startDev();
  for (const host of ["localhost", "[::1]"]) {
    const [response] = await once(
      get(node.urls.management, { headers: { host: `${host}:1` }, agent: false }),
      "response",
    );
    assert.deepEqual(
      [response.resume().statusCode, response.headers.location],
      [302, `https://${host}:${new URL(node.urls.admin).port}/`],
    );
  }
  await node.stop();
});

// The node listens on all addresses, so the test needs a network of its own.
const ISOLATE = ["--user", "--map-root-user", "--net", "sh", "-ec", 'ip link set lo up; exec "$@"', "sh"];
const needsNamespace = { skip: run("unshare", [...ISOLATE, "true"]).status !== 0 && "no network namespace" };

test("in the image, --dev listens on all addresses and needs a key", needsNamespace, () => {
  const entrypoint = fileURLToPath(new URL("../../../deploy/container/holdfast-entrypoint", import.meta.url));
  const variables = {
    PATH: `${dirname(server)}:${dirname(tool)}:${env.PATH}`,
    HOLDFAST_CONTROL_SOCKET: join(base, "image.sock"),
  };
  const script = `
    import { once } from "node:events";
    import { get } from "node:http";
    import { connect, closeAll } from "${new URL("../amqp091/support.mjs", import.meta.url)}";
    for (const host of process.argv.slice(1))
      for (const login of ["guest:guest", "app:secret"]) {
        const amqp = await connect("amqp://" + login + "@" + host).then(() => "open", ({ message }) => /403/.exec(message)?.[0]);
        const [response] = await once(get("http://" + login + "@" + host + ":15672/api/overview"), "response");
        console.log(amqp + " " + response.resume().statusCode);
      }
    await closeAll();`;
  const hosts = ["127.0.0.2", ...(hasIpv6 ? ["[::1]"] : [])];
  // A second node in the container must leave the control socket alone.
  const client = `holdfastd --dev --base-port 0 -- true
    holdfastctl queue list --socket "$HOLDFAST_CONTROL_SOCKET" >&2
    "$0" --input-type=module -e "$@"`;
  const command = ["--key", "app:secret", "--", "sh", "-ec", client, process.execPath, script, ...hosts];
  for (const start of [["--dev"], ["holdfastd", "--dev"]]) {
    const r = run("unshare", [...ISOLATE, entrypoint, ...start, ...command], variables);
    assert.deepEqual([r.status, r.stdout], [0, "403 401\nopen 200\n".repeat(hosts.length)], r.stderr);
  }
});

test("a start without any configuration mentions --dev", () => {
  assert.match(run(server, ["--config", "env"]).stderr, /HOLDFAST_NODE_ID is missing.*--dev/);
  assert.doesNotMatch(run(server, ["--config", "env"], { HOLDFAST_NODE_ID: "1" }).stderr, /--dev/);
});

test("a secret may contain any printable character", async () => {
  const secret = `p@ss:w/ö€rd  id "'\\%41#?$:`;
  const node = await startDev("--key", `app:${secret}`);
  assert.equal(decodeURIComponent(new URL(node.env.AMQP_URL).password), secret);
  const { connection } = await amqp091.connect(node.urls.amqp, { key: node.key });
  assert.deepEqual([connection.serverProperties.cluster_name, connection.serverProperties.platform], ["dev", "C"]);
  ctl(node.env, "queue", "declare", "jobs");
  ctl(node.env, "pub", "--queue", "jobs", "hello");
  const shell = run("sh", ["-c", `${ctl(node.env, "env")}\nprintf %s "$HOLDFAST_ACCESS_KEY"`]);
  assert.equal(shell.stdout, `app:${secret}`);

  const file = join(base, "keys.json");
  writeFileSync(file, JSON.stringify({ keys: { other: { allow: "*:admin", "secret-env": "SECRET" } } }));
  for (const bare of ["a:b c", secret]) {
    ctl({ ...node.env, SECRET: bare }, "definitions", "apply", file);
    ctl({ ...node.env, HOLDFAST_ACCESS_KEY: `other:${bare}` }, "key", "list");
  }
  ctl({ ...node.env, SECRET: " a " }, "definitions", "apply", file);
  ctl({ ...node.env, HOLDFAST_ACCESS_KEY: "other:a" }, "key", "list");
  await amqp091.closeAll();
  await node.stop();
});

test("--definitions logs a warning for each entry that it skips", () => {
  const file = join(base, "rabbitmq.json");
  const exchanges = [{ name: "lottery", type: "x-random" }];
  writeFileSync(file, JSON.stringify({ exchanges, queues: [{ name: "jobs" }], users: [{ name: "ann" }] }));
  const { status, stderr } = run(server, [...DEV, "--definitions", file, "--", tool, "queue", "show", "jobs"]);
  assert.equal(status, 0, stderr);
  for (const entry of ["exchange 'lottery'", "user 'ann'"])
    assert.match(stderr, new RegExp(`level=warn .*event=definitions.skipped .*${entry}`));
});

for (const [format, content] of Object.entries({
  Holdfast: (limit) => ({
    queues: Object.fromEntries(["full", "empty"].map((name) => [name, { settings: { "message-ttl-ms": limit } }])),
  }),
  RabbitMQ: (limit) => ({
    queues: [{ name: "full" }, { name: "empty" }],
    policies: [{ name: "limit", pattern: "", definition: { "message-ttl": limit } }],
  }),
})) {
  test(`a restart with an old file from ${format} makes no change that may delete messages`, async () => {
    const dir = join(base, `old-${format}`);
    const [old, newer] = [1, 3600000].map((limit) => {
      const file = join(base, `${format}-${limit}.json`);
      writeFileSync(file, JSON.stringify(content(limit)));
      return file;
    });
    const node = await startDev("--dir", dir, "--definitions", old);
    ctl(node.env, "definitions", "apply", newer);
    ctl(node.env, "pub", "--queue", "full", "kept");
    await node.stop();

    const script = `"$0" definitions diff "$1"; "$0" sub --queue full --count 1`;
    const r = run(server, [...DEV, "--dir", dir, "--definitions", old, "--", "sh", "-c", script, tool, old]);
    assert.match(
      r.stderr,
      /level=warn .*event=definitions.skipped .*(queue full:|policy limit of \/: in full,) .*definitions apply/,
    );
    assert.match(r.stdout, /^change (queue full|policy limit of \/)\n.*1 change to apply\nkept\n$/s);
  });
}

test("--listen and --host apply to the listeners and the certificate", async () => {
  const node = await startDev("--listen", "127.0.0.2", "--host", "127.0.0.2", "--key", "test:test");
  assert.deepEqual(node.key, { id: "test", secret: "test" });
  assert.equal(node.urls["amqp-guest"], undefined);
  assert.equal(await accepts("127.0.0.1", node.urls.sqs), false);
  assert.doesNotMatch(readFileSync(`/proc/${node.pid}/cmdline`, "utf8"), /test:test/);
  assert.match(ctl(node.env, "key", "list"), /test/);
  assert.equal(await node.stop("SIGHUP"), 0);
});

test("a chosen directory keeps the messages, the key and the CA, also after a crash", async () => {
  const dir = join(base, `it's a name that is too long for a socket ${"x".repeat(80)}`);
  const first = await startDev("--dir", dir);
  const ca = readFileSync(first.ca, "utf8");
  ctl({}, "queue", "declare", "jobs", "--socket", first.socket);
  ctl(first.env, "pub", "--queue", "jobs", "kept");
  assert.match(run(server, [...DEV, "--dir", dir]).stderr, /another holdfastd uses this directory/);
  await first.stop("SIGKILL");

  const other = run(server, [...DEV, "--dir", dir, "--key", "dev:other"]);
  assert.deepEqual([other.status, other.stdout], [1, ""]);
  assert.match(other.stderr, /has no access key 'dev' with this secret/);

  const same = { HOLDFAST_ACCESS_KEY: "overridden:by-the-node" };
  const again = run(server, [...DEV, "--dir", dir, "--", tool, "sub", "--queue", "jobs", "--count", "1"], same);
  assert.deepEqual([again.status, again.stdout], [0, "kept\n"], again.stderr);
  assert.equal(readFileSync(join(dir, "access-key"), "utf8"), `${first.env.HOLDFAST_ACCESS_KEY}\n`);
  assert.equal(readFileSync(first.ca, "utf8"), ca);
});

test("the key comes from --key, or else from the variable or the file that the environment names", () => {
  const file = join(base, "chosen-key");
  writeFileSync(file, "file:short\n");
  const printKey = ["--", "printenv", "HOLDFAST_ACCESS_KEY"];
  for (const [variables, args, expected] of [
    [{ HOLDFAST_INITIAL_ADMIN_KEY: "variable:short" }, [], "variable:short\n"],
    [{ HOLDFAST_INITIAL_ADMIN_KEY_FILE: file }, [], "file:short\n"],
    [{ HOLDFAST_INITIAL_ADMIN_KEY_FILE: "/nowhere" }, ["--key", "option:short"], "option:short\n"],
  ]) {
    const r = run(server, [...DEV, ...args, ...printKey], variables);
    assert.deepEqual([r.status, r.stdout], [0, expected], r.stderr);
  }
  const missing = run(server, [...DEV, ...printKey], { HOLDFAST_INITIAL_ADMIN_KEY_FILE: join(base, "nowhere") });
  assert.deepEqual([missing.status, missing.stdout], [1, ""]);
  assert.match(missing.stderr, /HOLDFAST_INITIAL_ADMIN_KEY_FILE: .*\/nowhere: No such file/);
  assert.deepEqual(readdirSync(tmp), []);
});

const ask = (node, port, request) =>
  HttpConnection.once(node.urls[port].replace("wss:", "https:"), request, { ca: readFileSync(node.ca) });

test("every --key works at once, and a kept directory gains new keys but changes no secret", async () => {
  const options = (...keys) => ["--dir", join(base, "keys"), ...keys.map((key) => `--key=${key}`)];
  for (const keys of [
    ["test:test", "x:hidden"],
    ["test:test", "xy:hidden", "x:hidden"],
    ["ann.lee@example.com:hidden", "test:test"],
  ]) {
    const node = await startDev(...options(...keys));
    for (const [id, secret] of keys.map((key) => key.split(":")))
      assert.equal(
        outcome(await ask(node, "sqs", sqsRequest({ id, secret }, "CreateQueue", { QueueName: id.split(".")[0] }))),
        "200",
      );
    assert.equal(node.env.HOLDFAST_ACCESS_KEY, keys[0]);
    assert.doesNotMatch(readFileSync(`/proc/${node.pid}/cmdline`, "utf8"), /hidden/);
    assert.equal(await node.stop(), 0);
  }
  const changed = run(server, [...DEV, ...options("test:test", "unwanted:key", "x:other"), "--", "true"]);
  assert.equal(changed.status, 1);
  assert.match(changed.stderr, /has no access key 'x' with this secret/);
  const { keys } = JSON.parse(run(server, [...DEV, ...options(), "--", tool, "key", "list", "--json"]).stdout);
  assert.deepEqual(keys.map((key) => key.id).sort(), ["ann.lee@example.com", "test", "x", "xy"]);
});

const UPGRADE = {
  upgrade: "websocket",
  connection: "upgrade",
  "sec-websocket-version": 13,
  "sec-websocket-key": `${"A".repeat(22)}==`,
};

test("the health checks of ElasticMQ and LocalStack succeed, and nothing else is unauthenticated", async () => {
  const node = await startDev();
  for (const [path, ...texts] of [
    ["/health", '"sqs": "running"', '"initScripts": "initialized"'],
    ["/_localstack/health?reload", '"services": {"sns": "running", "sqs": "running"}', '"sqs": "available"'],
    ["/_localstack/init", '"READY": true'],
    ["/_localstack/init/ready", '"completed": true'],
  ]) {
    const response = await fetch(node.urls.sqs + path);
    const body = await response.text();
    assert.deepEqual(
      [response.status, response.headers.get("content-type"), typeof JSON.parse(body)],
      [200, "application/json", "object"],
    );
    for (const text of texts) assert.ok(body.includes(text), `${path}: ${body}`);
    assert.equal((await fetch(node.urls.sqs + path, { method: "HEAD" })).status, 200);
  }
  for (const target of ["/?Action=ListQueues", "/health?Action=ReceiveMessage"])
    assert.equal((await fetch(node.urls.sqs + target)).status, 403);
  ctl(node.env, "queue", "declare", "health");
  assert.equal((await ask(node, "websocket", httpRequest("GET", "/health", UPGRADE))).status, 101);
  await node.stop();
});

test("the health checks fail while the node is not ready", async () => {
  // The data directory of a member of a cluster without a quorum keeps the node from becoming ready.
  const { dir, ca, urls, stop } = await startDev("--dir", join(base, "not-ready"));
  await stop();
  rmSync(join(dir, "data"), { recursive: true });
  const variables = {
    HOLDFAST_NODE_ID: "1",
    HOLDFAST_CLUSTER_TOKEN: "holdfast-dev",
    HOLDFAST_DATA_DIR: join(dir, "data"),
    HOLDFAST_INITIAL_CLUSTER: "1=127.0.0.1:1,2=127.0.0.1:2,3=127.0.0.1:3",
    HOLDFAST_CLUSTER_LISTEN: "127.0.0.1:1",
    HOLDFAST_WEBSOCKET_LISTEN: "127.0.0.1:4",
    HOLDFAST_TLS_CERT: `${dir}/server.pem`,
    HOLDFAST_TLS_KEY: `${dir}/server.key`,
    HOLDFAST_CLUSTER_CA: ca,
    HOLDFAST_CLUSTER_CERT: `${dir}/cluster.pem`,
    HOLDFAST_CLUSTER_KEY: `${dir}/cluster.key`,
  };
  ctl(variables, "data", "init", "--config", "env");
  const ports = ["admin", "metrics", "sqs"];
  const node = launch([...DEV, "--dir", dir, ...ports.map((port) => `--port=${port}=${new URL(urls[port]).port}`)]);
  for (const port of ports) {
    await until(() => accepts("127.0.0.1", urls[port]));
    // On the SQS ports, every request except /readyz waits for a leader.
    const others =
      port === "sqs" ? [] : ["/health", "/_localstack/health", "/_localstack/init", "/_localstack/init/ready"];
    for (const path of ["/readyz", ...others])
      assert.equal((await ask({ ca, urls }, port, httpRequest("GET", path))).status, 503, `${port} ${path}`);
  }
  assert.equal(await node.stop(), 0);
});

test("literal ARNs and queue URLs in us-east-1 work for a client in any region", async () => {
  const node = await startDev();
  assert.deepEqual([node.env.AWS_REGION, node.env.AWS_DEFAULT_REGION], ["us-east-1", "local"]);
  async function call(...args) {
    const { status, text } = await ask(node, "sqs", sqsRequest(node.key, ...args));
    assert.equal(status, 200, text);
    return text;
  }
  const sqs = async (...args) => JSON.parse(await call(...args));
  const sns = (Action, more, region) =>
    call(null, `${new URLSearchParams({ Action, ...more })}`, { service: "sns", region });
  const [jobs, dead] = ["jobs", "dead"].map((name) => `arn:aws:sqs:us-east-1:000000000000:${name}`);
  const TopicArn = "arn:aws:sns:us-east-1:000000000000:news";
  const redrive = { deadLetterTargetArn: dead, maxReceiveCount: 3 };
  await sqs("CreateQueue", { QueueName: "dead" });
  await sqs("CreateQueue", { QueueName: "jobs", Attributes: { RedrivePolicy: JSON.stringify(redrive) } });
  assert.deepEqual(elements(await sns("CreateTopic", { Name: "news" }), "TopicArn"), [TopicArn]);
  await sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: jobs });
  assert.deepEqual(elements(await sns("ListSubscriptionsByTopic", { TopicArn }), "Endpoint"), [jobs]);
  for (const QueueUrl of [
    "https://sqs.us-east-1.amazonaws.com/000000000000/jobs",
    "http://sqs.us-east-1.localhost.localstack.cloud:4566/000000000000/jobs",
    "http://localhost:4566/queue/us-east-1/000000000000/jobs",
    "http://localhost:9324/queue/jobs",
  ]) {
    const { Attributes } = await sqs("GetQueueAttributes", { QueueUrl, AttributeNames: ["All"] });
    assert.deepEqual([Attributes.QueueArn, JSON.parse(Attributes.RedrivePolicy)], [jobs, redrive]);
    await sns("Publish", { TopicArn, Message: QueueUrl });
    const body = JSON.parse((await sqs("ReceiveMessage", { QueueUrl, WaitTimeSeconds: 20 })).Messages[0].Body);
    assert.deepEqual([body.TopicArn, body.Message], [TopicArn, QueueUrl]);
  }
  for (const region of ["us-east-1", "eu-west-1", "elasticmq"]) {
    await sqs("CreateQueue", { QueueName: region, Attributes: { RedrivePolicy: JSON.stringify(redrive) } }, { region });
    await sns("Subscribe", { TopicArn, Protocol: "sqs", Endpoint: jobs.replace("jobs", region) }, region);
    await sns("Publish", { TopicArn, Message: region }, region);
    const { Messages } = await sqs("ReceiveMessage", { QueueUrl: `http://localhost/0/${region}`, WaitTimeSeconds: 20 });
    assert.equal(JSON.parse(Messages[0].Body).Message, region);
  }
  await sns("Publish", { TopicArn: TopicArn.replace("us-east-1", "local"), Message: "x" });
  await assert.rejects(sns("Publish", { TopicArn: TopicArn.replace("us-", "sa-"), Message: "x" }), /has the region/);
  await node.stop();
});

const PAGES = {
  sqs: "/health",
  "sqs-tls": "/health",
  admin: "/",
  management: "/readyz",
  metrics: "/status",
  websocket: "/jobs",
};

/** Sends each case's headers to each port. A case also gives the option that the rejection must name, if there is one. */
async function checkRequests(node, cases, pages = PAGES) {
  ctl(node.env, "queue", "declare", "jobs");
  for (const [port, path] of Object.entries(pages))
    for (const [headers, option] of cases) {
      const all = { host: "localhost:4566", ...(port === "websocket" && UPGRADE), ...headers };
      const { status, text } = await ask(node, port, httpRequest("GET", path, all));
      assert.deepEqual(
        [status, /allow it with (\S+)/.exec(text)?.[1]],
        [option ? 403 : port === "websocket" ? 101 : 200, option],
        `${port} ${JSON.stringify(headers)}`,
      );
    }
}

test("every HTTP and WebSocket port rejects a foreign Host and cross-site requests", async () => {
  const node = await startDev();
  assert.deepEqual(
    Object.keys(node.urls).filter((port) => !PAGES[port]),
    ["amqp", "amqp-tls"],
  );
  await checkRequests(node, [
    ...["LocalHost", "jobs.q.localhost:1", "172.17.0.2:1", "[::1]:1", "host.docker.internal"].map((host) => [{ host }]),
    ...["localhost.example.net", "127.0.0.1.example.net", "notlocalhost"].map((host) => [{ host }, "--host"]),
    [{ host: "example.net:4566", origin: "http://example.net:4566", "sec-fetch-site": "same-origin" }, "--host"],
    ...["http://example.net:4566", "https://example.net", "http://localhost:3000", "null"].map((origin) => [
      { origin },
      "--allow-origin",
    ]),
    ...["cross-site", "same-site"].map((site) => [{ "sec-fetch-site": site }, "--allow-origin"]),
    [{ origin: "https://localhost:4566", "sec-fetch-site": "same-origin" }],
    [{ "sec-fetch-site": "none" }],
  ]);
  // WebSocket libraries send these origins.
  const origins = ["http://localhost:4566", "wss://127.0.0.1:4566", "http://localhost/", "localhost"];
  await checkRequests(
    node,
    origins.map((origin) => [{ origin }]),
    { websocket: "/jobs" },
  );
  await checkRequests(node, [[{ origin: "http://localhost" }, "--allow-origin"]], { sqs: "/health" });
  // A browser sends that origin for a page on port 80, and Chrome adds no Sec-Fetch-Site to a WebSocket.
  const page = { origin: "http://localhost", "user-agent": "Mozilla/5.0" };
  await checkRequests(node, [[page, "--allow-origin"]], { websocket: "/jobs" });
  // An image request to http://0.0.0.0 has only the User-Agent of a browser.
  await checkRequests(node, [[{ "user-agent": "Mozilla/5.0" }, "--allow-origin"]], { sqs: "/?Action=ListQueues" });

  const signed = sqsRequest(
    node.key,
    "CreateQueue",
    { QueueName: "forged" },
    { headers: { origin: "https://example.net" } },
  );
  assert.equal((await ask(node, "sqs", signed)).status, 403);
  assert.doesNotMatch(ctl(node.env, "queue", "list"), /forged/);
  await node.stop();
});

test("options and configuration keys allow further hosts and origins", async () => {
  const started = launch(
    [
      ...DEV,
      "--json",
      "--listen=127.0.0.1",
      "--host=*.example.org",
      "--host=127.0.0.1",
      "--host=mq.example.net",
      "--allow-origin=http://a.test",
    ],
    { HOLDFAST_ALLOWED_ORIGINS: "http://b.test", HOLDFAST_SQS_CORS_ORIGIN: "http://c.test" },
  );
  const node = JSON.parse(await started.firstLine());
  await checkRequests(node, [
    ...["compose_service:4566", "mq.example.net", "sqs.us-east-1.example.org"].map((host) => [{ host }]),
    [{ host: "badexample.org" }, "--host"],
    [{ host: "holdfast:9443", origin: "https://holdfast:9443" }],
    ...["a", "b", "c"].map((name) => [{ origin: `http://${name}.test`, "sec-fetch-site": "cross-site" }]),
    [{ origin: "http://a.test.example.net" }, "--allow-origin"],
  ]);
  for (const [origin, ...expected] of [
    ["http://a.test", 204, "*"],
    ["http://d.test", 403, null],
  ]) {
    const { status, headers } = await fetch(node.urls.sqs, { method: "OPTIONS", headers: { origin } });
    assert.deepEqual([status, headers.get("access-control-allow-origin")], expected);
  }
  (await HttpConnection.open(node.urls.admin, { ca: readFileSync(node.ca), servername: "mq.example.net" })).drop();
  await started.stop();
});

test("a shell can read the output", () => {
  const dir = join(base, "it's $HOME");
  const script = `"$@" | { eval "$(sed '/^# Ready[.]$/q')"; echo "$HOLDFAST_CA"; ${tool} queue declare jobs >&2 && echo served; kill "$(cat "$PID")"; }`;
  const withPid = ["sh", "-c", 'echo $$ >"$PID"; exec "$@"', "sh"];
  const { stdout, stderr } = run("sh", ["-c", script, "sh", ...withPid, server, ...DEV, "--dir", dir], {
    PID: join(base, "pid"),
  });
  assert.equal(stdout, `${dir}/ca.pem\nserved\n`, stderr);
});

test("the command does not inherit another endpoint for SQS or SNS", () => {
  const elsewhere = {
    AWS_ENDPOINT_URL_SQS: "https://sqs.example.net",
    AWS_ENDPOINT_URL_SNS: "https://sns.example.net",
  };
  const script = 'echo "$AWS_ENDPOINT_URL $AWS_ENDPOINT_URL_SQS $AWS_ENDPOINT_URL_SNS"';
  assert.match(run(server, [...DEV, "--", "sh", "-c", script], elsewhere).stdout, /^(http:\S+) \1 \1\n$/);
});

test("the exit status is that of the command, which also receives the signals", async () => {
  assert.equal(run(server, [...DEV, "--", "sh", "-c", "exit 42"]).status, 42);
  const missing = run(server, [...DEV, "--", "/nowhere"]);
  assert.equal(missing.status, 127);
  assert.match(missing.stderr, /cannot run \/nowhere/);
  const node = launch([...DEV, "--", "sh", "-c", "echo started; exec sleep 600"]);
  assert.equal(await node.firstLine(), "started");
  assert.equal(await node.stop(), 128 + 15);
  assert.deepEqual(readdirSync(tmp), []);
});

test("bad input gives one error that names the fix, and leaves no files", async (t) => {
  const taken = createServer().listen(0, "127.0.0.1");
  t.after(() => taken.close());
  await once(taken, "listening");
  const { port } = taken.address();
  const foreign = join(base, "foreign");
  mkdirSync(foreign, 0o700);
  const shared = join(base, "shared");
  mkdirSync(shared);
  chmodSync(shared, 0o777);
  writeFileSync(join(foreign, "server.key"), "precious");
  for (const [args, status, expected] of [
    [["--port", `sqs=${port}`], 1, new RegExp(`port ${port} on 127.0.0.1 is in use: .*--port sqs=PORT`)],
    [["--dir", foreign], 1, /choose a new or empty --dir/],
    [["--dir", shared, "--", "true"], 1, /other users can write to this directory: .*chmod go-w/],
    [["--key", "test"], 1, /--key: expected ID:SECRET/],
    [["--key", "a:b", "--key", "test"], 1, /--key: expected ID:SECRET/],
    [["--key", "a:b", "--key", "a:c"], 1, /the id 'a' occurs twice/],
    [Array(25).fill("--key=a:b"), 2, /--key can be given at most 24 times/],
    [["--allow-origin", "http://localhost:3000/"], 2, /origin without a path/],
    [["--host", "a b"], 1, /not a host name or address: a b/],
    [["--port", "4566"], 2, /expected NAME=PORT/],
    [["--listen", "0.0.0.0:80"], 2, /without a port/],
    [["--config", "x"], 2, /no option --config/],
    [["--dir"], 2, /--dir needs a value/],
    [["pytest"], 2, /put -- before a command/],
  ]) {
    const r = run(server, [...DEV, ...args]);
    assert.deepEqual([r.status, r.stdout, r.stderr.trim().split("\n").length], [status, "", 1], r.stderr);
    assert.match(r.stderr, expected);
  }
  assert.deepEqual([readdirSync(tmp), readdirSync(foreign)], [[], ["server.key"]]);
});

test("a node without a configuration file creates the first key once", async () => {
  // The development node supplies certificates and a free port. Its data directory is not used.
  const dev = await startDev("--dir", join(base, "certificates"));
  await dev.stop();
  const at = (name) => `127.0.0.1:${new URL(dev.urls[name]).port}`;
  const data = join(base, "data");
  const variables = {
    HOLDFAST_NODE_ID: "1",
    HOLDFAST_CLUSTER_TOKEN: "one",
    HOLDFAST_DATA_DIR: data,
    HOLDFAST_LOG_LEVEL: "error",
    HOLDFAST_INITIAL_CLUSTER: `1=${at("amqp")}`,
    HOLDFAST_CLUSTER_LISTEN: at("amqp"),
    HOLDFAST_WEBSOCKET_LISTEN: at("websocket"),
    HOLDFAST_TLS_CERT: `${dev.dir}/server.pem`,
    HOLDFAST_TLS_KEY: `${dev.dir}/server.key`,
    HOLDFAST_CLUSTER_CA: dev.ca,
    HOLDFAST_CLUSTER_CERT: `${dev.dir}/cluster.pem`,
    HOLDFAST_CLUSTER_KEY: `${dev.dir}/cluster.key`,
    HOLDFAST_INITIAL_ADMIN_KEY_FILE: `${dev.dir}/access-key`,
  };
  const socket = ["--socket", join(data, "control.sock")];
  // A change succeeds only on a serving leader, which has already had the chance to create the key.
  async function keysAfterStart(more = {}) {
    const node = launch(["--config", "env"], { ...variables, ...more });
    await until(() => run(tool, ["queue", "declare", "jobs", ...socket]).status === 0);
    return { node, ids: JSON.parse(ctl({}, "key", "list", "--json", ...socket)).keys.map((key) => key.id) };
  }
  ctl(variables, "data", "init", "--config", "env");
  assert.equal(run(server, ["--config", "env", "--check-config"], variables).status, 0);

  const withoutKey = await keysAfterStart({ HOLDFAST_INITIAL_ADMIN_KEY_FILE: "" });
  assert.deepEqual(withoutKey.ids, []);
  ctl({}, "backup", join(base, "before-the-key"), ...socket);
  await withoutKey.node.stop();

  const first = await keysAfterStart();
  assert.deepEqual(first.ids, ["dev"]);
  ctl({}, "key", "delete", "dev", "--yes", ...socket);
  await first.node.stop();

  const restarted = await keysAfterStart();
  assert.deepEqual(restarted.ids, []);
  ctl({}, "backup", join(base, "after-the-deletion"), ...socket);
  ctl({}, "backup", join(base, "one-queue"), "--queue", "jobs", "--no-secrets", "--yes", ...socket);
  await restarted.node.stop();

  // Only the replicated state decides, because a node that has replaced its disk does not know about a restore.
  variables.HOLDFAST_CLUSTER_TOKEN = "two";
  for (const [backup, ids] of [
    ["after-the-deletion", []],
    ["one-queue", []],
    ["before-the-key", ["dev"]],
  ]) {
    rmSync(data, { recursive: true });
    ctl(variables, "restore", join(base, backup), "--config", "env");
    const restored = await keysAfterStart();
    assert.deepEqual(restored.ids, ids, backup);
    await restored.node.stop();
  }
});
