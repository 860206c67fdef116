// Tests the requests of `holdfastctl forward`, its options and its files.
import assert from "node:assert/strict";
import { createHmac, randomBytes } from "node:crypto";
import { writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, test } from "node:test";
import { closeAll, connect, openChannel, publish } from "../amqp091/support.mjs";
import { EXIT, ctl, home } from "../lib/ctl.mjs";
import { cluster } from "../lib/ctl_cluster.mjs";
import { Endpoint, forward, remote } from "../lib/forward.mjs";
import { createCertificate, until } from "../lib/harness.mjs";

const SECRETS = [randomBytes(24), randomBytes(32)];
const [FIRST, SECOND] = SECRETS.map((secret) => `whsec_${secret.toString("base64")}`);
const admin = (...args) => cluster.ctl(1, ...args);
const pub = (queue, ...args) => ctl(["pub", queue, ...args, ...remote(cluster)]).stdout.trim();
const save = (name, text) => (writeFileSync(join(home, name), text), name);
const start = (t, queue, endpoint, ...args) => forward(t, [queue, "--to", endpoint.url, ...args, ...remote(cluster)]);

after(closeAll);

test("a key that may only consume forwards the unchanged body, with two signatures and further headers", async (t) => {
  admin("queue", "create", "signed");
  const key = admin("key", "create", "forward", "--allow", "signed:consume");
  const id = pub("signed", '{"name": "Zoë"}');
  const endpoint = await Endpoint.start(t, () => 204);
  const files = [
    ...["--secret-file", save("hook.key", `\ufeff${FIRST} \r\n\r\n# the old one\r\n\t${SECOND}`)],
    ...["--header-file", save("headers", "\ufeffAuthorization:  Bearer abc \r\nX-Site : a:b\r\n")],
  ];
  const forwarder = forward(t, ["signed", "--to", endpoint.url, ...files, ...remote(cluster).slice(0, 4)], {
    HOLDFAST_ACCESS_KEY: `${key.id}:${key.secret}`,
  });
  const [{ headers, text }] = await endpoint.received(1);
  const signed = `${id}.${headers["webhook-timestamp"]}.${text}`;
  const signatures = SECRETS.map((secret) => `v1,${createHmac("sha256", secret).update(signed).digest("base64")}`);
  assert.equal(text, '{"name": "Zoë"}');
  assert.ok(Math.abs(headers["webhook-timestamp"] - Date.now() / 1000) < 120);
  assert.partialDeepStrictEqual(headers, {
    "webhook-id": id,
    "webhook-signature": signatures.join(" "),
    "content-type": "application/json",
    "holdfast-queue": "signed",
    "holdfast-attempt": "1",
    authorization: "Bearer abc",
    "x-site": "a:b",
  });
  await until(() => admin("queue", "show", "signed").messages === 0);
  assert.deepEqual([await forwarder.kill("SIGTERM"), forwarder.log], [EXIT.done, ""]);
});

test("a publisher's type, routing key and trace context become headers only if they are printable", async (t) => {
  const channel = await openChannel(await connect(cluster.info.nodes[0].amqp_login, { key: cluster.info.access_key }));
  await channel.assertQueue("typed");
  await channel.bindQueue("typed", "amq.fanout", "");
  const trace = { traceparent: `00-${"a".repeat(32)}-${"b".repeat(16)}-01`, tracestate: "a=b" };
  const split = "x\r\nInjected: 1";
  const rows = [
    ["<a/>", "user.created", { contentType: "application/xml", headers: trace }, "application/xml"],
    ["plain", split, { contentType: `text/${split}`, headers: { traceparent: split, tracestate: "é" } }, "text/plain"],
    ["[1]", "", { headers: { tracestate: "a".repeat(2000) } }, "application/json"],
    ["", "", {}, "text/plain"],
    [Buffer.concat([Buffer.of(0xff, 0), randomBytes(2 << 20)]), "", {}, "application/octet-stream"],
  ];
  for (const [body, key, options] of rows) await publish(channel, "amq.fanout", key, body, options);
  const endpoint = await Endpoint.start(t, () => 200);
  start(t, "typed", endpoint, "--concurrency", "1");
  const requests = await endpoint.received(rows.length);
  for (const [i, { headers, body }] of requests.entries()) {
    assert.ok(body.equals(Buffer.from(rows[i][0])));
    assert.equal(headers["content-type"], rows[i][3]);
    const optional = Object.entries(headers).filter(([name]) => /subject|trace|injected|signature|expect/.test(name));
    assert.deepEqual(Object.fromEntries(optional), i === 0 ? { "holdfast-subject": "user.created", ...trace } : {});
  }
});

test("--envelope posts what sub --json prints", async (t) => {
  admin("queue", "create", "wrapped");
  pub("wrapped", "hello", "--key", "anna");
  const printed = ctl(["sub", "wrapped", "--json", "--no-ack", "--count", "1", ...remote(cluster)]).stdout;
  const endpoint = await Endpoint.start(t, () => 200);
  start(t, "wrapped", endpoint, "--envelope");
  const [{ headers, text }] = await endpoint.received(1);
  assert.deepEqual({ ...JSON.parse(text), deliveries: 1 }, JSON.parse(printed));
  assert.equal(headers["content-type"], "application/json");
});

test("eight requests run at once by default, and nothing is prefetched", async (t) => {
  admin("queue", "create", "busy");
  pub("busy", "job", "--count", "20");
  const endpoint = await Endpoint.start(t, () => {});
  start(t, "busy", endpoint);
  await endpoint.received(8);
  assert.deepEqual([admin("queue", "show", "busy").unacknowledged, endpoint.requests.length], [8, 8]);
});

test("an untrusted certificate costs no attempt, and --endpoint-ca trusts it", async (t) => {
  admin("queue", "create", "private", "max-deliveries=1");
  pub("private", "job");
  createCertificate(home, "authority");
  const endpoint = await Endpoint.start(t, () => 200, createCertificate(home, "localhost", "authority"));
  const untrusting = start(t, "private", endpoint);
  await untrusting.logged(/is down.*--endpoint-ca/);
  assert.equal(await untrusting.kill("SIGTERM"), EXIT.done);
  start(t, "private", endpoint, "--endpoint-ca", "authority.pem");
  assert.equal((await endpoint.received(1))[0].headers["holdfast-attempt"], "1");
});

test("a shorter ack timeout causes a warning", async (t) => {
  admin("queue", "create", "hasty", "ack-timeout-secs=30");
  const endpoint = await Endpoint.start(t, () => 200);
  await start(t, "hasty", endpoint).logged(/ack-timeout-secs is 30.*--request-timeout 30/);
});

test("an invalid URL, secret or header is status 2 and consumes nothing, and a missing queue is status 4", () => {
  admin("queue", "create", "spared", "max-deliveries=1");
  pub("spared", "job");
  const to = ["--to", "http://127.0.0.1:9/"];
  const secret = (name, text) => [...to, "--secret-file", save(name, text)];
  const header = (name, text) => [...to, "--header-file", save(name, text)];
  for (const [args, cause] of [
    [[], /--to/],
    [["--to", "ftp://127.0.0.1/"], /http:\/\/ or https:\/\//],
    [["--to", "127.0.0.1:9"], /http:\/\/ or https:\/\//],
    [["--to", "http://127.0.0.1:9/a b"], /http:\/\/ or https:\/\//],
    [[...to, "--concurrency", "1025"], /1024/],
    [[...to, "--endpoint-ca", save("empty.pem", "")], /--endpoint-ca/],
    [[...to, "--secret-file", FIRST], /--secret-file: No such file/],
    [secret("empty", "\n"), /empty/],
    [secret("bare", FIRST.slice(6)), /line 1: .*whsec_/],
    [secret("keyless", `${FIRST}\nwhsec_\n`), /line 2: .*base64/],
    [secret("three", `${FIRST}\n${SECOND}\n${FIRST}\n`), /line 3: .*two secrets/],
    [secret("wide", Buffer.from(FIRST, "utf16le")), /UTF-8/],
    [header("colon", `Authorization ${FIRST}`), /line 1: .*Name: value/],
    [header("unset", "Authorization:\n"), /Name: value/],
    [header("control", "A: b\x1bc"), /printable/],
    [header("own", "Webhook-ID: 1"), /sets this header itself/],
  ]) {
    const { status, stderr } = ctl(["forward", "spared", ...args, ...remote(cluster)]);
    assert.equal(status, EXIT.usage, stderr);
    assert.match(stderr, cause);
    assert.ok(!stderr.includes(FIRST.slice(6)), stderr);
  }
  assert.equal(JSON.parse(ctl(["sub", "spared", "--json", "--count", "1", ...remote(cluster)]).stdout).deliveries, 1);
  assert.equal(ctl(["forward", "absent", ...to, ...remote(cluster)]).status, EXIT.notFound);
});
