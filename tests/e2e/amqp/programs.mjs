// Runs the programs that `compile` has made of the language in AMQP_LANGUAGE, at a follower.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { Cluster, root } from "../lib.mjs";

const language = process.env.AMQP_LANGUAGE;
const java = (name) => ["java", "-cp", ".:target/dependency/*", name];
const { basic, example, features } = {
  python: { basic: ["/usr/bin/python3", "basic.py"], example: ["/usr/bin/python3", "example.py"] },
  javascript: { basic: ["node", "basic.cjs"], example: ["node", "example.mjs"] },
  go: { basic: ["./basic"], example: ["./example"], features: ["./features"] },
  java: { basic: java("Main"), example: java("Example"), features: java("Features") },
  rust: { basic: ["target/debug/basic"], example: ["target/debug/example"] },
  csharp: { basic: ["dotnet", "basic/clients.dll"], example: ["dotnet", "example/clients.dll"] },
}[language];

let cluster, env;
const run = ([command, ...args]) => execFileSync(command, args, { cwd: `${root}/build/amqp/${language}`, env, encoding: "utf8", stdio: "pipe", timeout: 200000 });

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
  env = { ...process.env, KUBEMQ_AMQP_URL: follower.amqp, URL: follower.amqps, KEY: key.id, SECRET: key.secret, SSL_CERT_FILE: ca,
    URLS: [nodes[leader - 1], ...followers].map((n) => n.amqps).join(), LEADER_PID: nodes[leader - 1].pid };
  if (language !== "java") return;
  run(["keytool", "-importcert", "-noprompt", "-file", ca, "-keystore", `${cluster.dir}/trust.p12`, "-storepass", "public"]);
  env.JAVA_TOOL_OPTIONS = `-Djavax.net.ssl.trustStore=${cluster.dir}/trust.p12 -Djavax.net.ssl.trustStorePassword=public`;
});
after(() => cluster?.down());

test("the program that was written for another broker", () => {
  assert.equal(run(basic), "consumed and accepted 10 messages\n");
  assertEmpty("amqp10.examples.basic");
});

test("the example of holdfast-amqp(7)", () => {
  assert.equal(run(example), "one tea\n");
  assertEmpty("orders");
});

if (features) test("more of what the client can do", () => run(features));
