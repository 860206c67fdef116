// Runs the programs that `compile` built for the language in AMQP_LANGUAGE. They connect to a follower.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import rhea from "rhea-promise";
import { Cluster, PROTON_PYTHON, root, until } from "../lib/harness.mjs";
import { skipWithout } from "../lib/specification.mjs";

const language = process.env.AMQP_LANGUAGE;
const command = {
  python: (name) => [PROTON_PYTHON, `${name}.py`],
  javascript: (name) => ["node", name === "specification" ? `${name}.cjs` : `${name}.mjs`],
  go: (name) => [`./${name}`],
  java: (name) => [
    "java",
    "-cp",
    name === "specification" ? ".:javax/*" : ".:jakarta/*",
    { relay: "Relay", example: "Example", features: "Features", specification: "Main" }[name],
  ],
  rust: (name) => [`target/debug/${name}`],
  csharp: (name) => ["dotnet", `${name}/clients.dll`],
}[language];

let cluster, env, anonymousUrl;
const run = ([file, ...args]) =>
  execFileSync(file, args, {
    cwd: `${root}/build/amqp/${language}`,
    env,
    encoding: "utf8",
    stdio: "pipe",
    timeout: 200000,
  });

function assertEmpty(queue) {
  const { messages, dead_letter } = cluster.ctl(1, "queue", "show", queue);
  assert.deepEqual([messages, dead_letter], [0, 0]);
}

before(async () => {
  cluster = await Cluster.up();
  const { nodes, access_key: key, ca } = cluster.info;
  const leader = await cluster.waitLeader();
  const followers = nodes.filter((n) => n.id !== leader);
  const [follower] = followers;
  anonymousUrl = follower.amqp;
  env = {
    ...process.env,
    KUBEMQ_AMQP_URL: follower.amqp,
    URL: follower.amqps,
    KEY: key.id,
    SECRET: key.secret,
    SSL_CERT_FILE: ca,
    URLS: [nodes[leader - 1], ...followers].map((n) => n.amqps).join(),
    LEADER_PID: nodes[leader - 1].pid,
  };
  if (language !== "java") return;
  run([
    "keytool",
    "-importcert",
    "-noprompt",
    "-file",
    ca,
    "-keystore",
    `${cluster.dir}/trust.p12`,
    "-storepass",
    "public",
  ]);
  env.JAVA_TOOL_OPTIONS = `-Djavax.net.ssl.trustStore=${cluster.dir}/trust.p12 -Djavax.net.ssl.trustStorePassword=public`;
});
after(() => cluster?.down());

test("the relay exchanges text and binary messages with another client library", async (t) => {
  const jobs = Array.from({ length: 24 }, (_, i) =>
    i % 3 === 0 ? Buffer.from([i, 0, 0xff, 0x80]) : `café order ${i}`,
  );
  const { hostname: host, port } = new URL(anonymousUrl);
  const client = await new rhea.Connection({ host, port: Number(port), reconnect: false }).open();
  t.after(() => client.close());
  const inbox = await client.createAwaitableSender({ target: "queues/relay.in" });
  for (const job of [...jobs, "stop"])
    await inbox.send({ body: Buffer.isBuffer(job) ? rhea.message.data_section(job) : job });

  run([...command("relay"), anonymousUrl, "queues/relay.in", "queues/relay.out"]);
  assertEmpty("relay.in");

  const results = [];
  const onMessage = ({ message: { body } }) => results.push(body.content ?? body);
  const outbox = await client.createReceiver({
    source: "queues/relay.out",
    onMessage,
    onError: (context) => results.push(context.receiver.error),
  });
  await until(() => results.length >= jobs.length);
  await outbox.close();
  assert.deepEqual(
    results,
    jobs.map((job) => (Buffer.isBuffer(job) ? Buffer.from(job).reverse() : job.toUpperCase())),
  );
  assertEmpty("relay.out");
});

test("the specification's program runs unchanged", skipWithout("amqp-queues.txt"), () => {
  assert.match(run(command("specification")), /\b10 messages\n$/);
  assertEmpty("amqp10.examples.basic");
});

test("the example in holdfast-amqp(7) works", () => {
  assert.equal(run(command("example")), "one tea\n");
  assertEmpty("orders");
});

if (["go", "java"].includes(language))
  test("the client library's advanced features work", () => run(command("features")));
