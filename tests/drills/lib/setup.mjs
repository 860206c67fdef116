// The scenario of the setup drill.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync, rmSync } from "node:fs";
import https from "node:https";
import { createRequire } from "node:module";
import { join } from "node:path";
import tls from "node:tls";
import { root, sleep, until } from "../../e2e/lib/harness.mjs";
import { expiredPem } from "../../e2e/lib/setup.mjs";
import {
  boot,
  ca,
  destroy,
  dir,
  env,
  files,
  hosts,
  install,
  key,
  must,
  name,
  on,
  powerOff,
  rejects,
  run,
  runDrill,
  step,
  whole,
  work,
} from "./support/site.mjs";

const require = createRequire(join(root, "tests/e2e/package.json"));
const sqs = require("@aws-sdk/client-sqs");
const rhea = require("rhea");

// --- Clients ---

const QueueUrl = "https://node1.example.net:9513/000000000000/orders";

/** Returns an SQS client that never retries, so that every failure is visible. */
function sqsClient(id, keepAlive = true) {
  const [accessKeyId, secretAccessKey] = key().split(":");
  return new sqs.SQSClient({
    endpoint: `https://${name(id)}:9513`,
    region: "us-east-1",
    credentials: { accessKeyId, secretAccessKey },
    maxAttempts: 1,
    useQueueUrlAsEndpoint: false,
    requestHandler: { httpsAgent: new https.Agent({ ca: ca(), keepAlive }) },
  });
}
const send = (client, MessageBody) => client.send(new sqs.SendMessageCommand({ QueueUrl, MessageBody }));

/** Fetches the console's page or, with a credential, sends the request of its sign-in form. Returns the HTTP status. */
async function consoleStatus(id, credential) {
  const signIn = {
    path: "/v1/key/self",
    method: "POST",
    headers: { authorization: `Bearer ${credential}`, "content-type": "application/json" },
  };
  const request = https.request({ host: name(id), port: 9523, ca: ca(), agent: false, ...(credential ? signIn : {}) });
  const [response] = await once(request.end(credential ? "{}" : undefined), "response");
  response.resume();
  return response.statusCode;
}

async function serial(id, port) {
  const socket = tls.connect({ host: name(id), port, rejectUnauthorized: false }).on("error", () => {});
  await once(socket, "secureConnect");
  const { serialNumber } = socket.getPeerCertificate();
  socket.destroy();
  return serialNumber;
}

/** Publishes over SQS, AMQP and WebSocket until action() has finished. Returns the number of confirmed messages. */
async function underLoad(action) {
  let isOver = false;
  let count = 0;
  const loop = async (once) => {
    for (; !isOver; count++) await Promise.all([once(), sleep(20)]);
  };
  const [username, password] = key().split(":");
  const amqp = rhea.create_container().connect({
    transport: "tls",
    host: name(2),
    servername: name(2),
    port: 5671,
    ca: ca(),
    username,
    password,
    reconnect: false,
  });
  const sender = amqp.open_sender("orders");
  await once(sender, "sendable");
  const lost = once(amqp, "disconnected").then(() => assert.ok(isOver, "the AMQP connection was closed"));
  const pub = spawn(
    "holdfastctl",
    [
      "pub",
      "-",
      "--reconnect",
      "0",
      "--url",
      `wss://${name(3)}:9443/orders`,
      "--ca",
      `${dir}/ca.pem`,
      "--key-file",
      `${dir}/admin.key`,
    ],
    { env, stdio: ["pipe", "ignore", "inherit"] },
  );
  const exited = once(pub, "exit");
  const clients = [1, 2, 3].flatMap((id) => [sqsClient(id), sqsClient(id, false)]);
  await Promise.all([
    ...clients.map((client) => loop(() => send(client, "load"))),
    loop(() => {
      sender.send({ body: "load" });
      return Promise.race([once(sender, "accepted"), lost]);
    }),
    loop(() => pub.stdin.write("load\n")),
    (async () => {
      await until(() => count > 100);
      await action();
      const before = count;
      await until(() => count > before + 100);
    })().finally(() => {
      isOver = true;
    }),
  ]);
  pub.stdin.end();
  assert.deepEqual(await exited, [0, null]);
  amqp.close();
  return count;
}

async function stored(id) {
  const { Attributes } = await sqsClient(id, false).send(
    new sqs.GetQueueAttributesCommand({ QueueUrl, AttributeNames: ["All"] }),
  );
  return Number(Attributes.ApproximateNumberOfMessages);
}

// --- Scenario ---

const certificates = (id) => must(on(id, "cat /etc/holdfast/*.pem | sha256sum"));

async function setUp() {
  const all = [1, 2, 3].map(name).join(" ");
  await step("systemd boots two hosts", () => Promise.all([1, 2].map(boot)));
  await step("setup create rejects a wrong name and then writes the bundles", async () => {
    await rejects(`holdfastctl setup create ${all.replace("node2", "nod2")}`, /cannot resolve the host name nod2/, () =>
      must("ls -A"),
    );
    await must(`holdfastctl setup create ${all} && holdfastctl setup create ${all} --dir other`);
  });
  await must(on(1, "mkdir -p /var/lib/holdfast"));
  await step("an unreachable peer is rejected", () =>
    rejects(install(1), /cannot reach node3.example.net on port 9453/, () => files(1)),
  );
  await boot(3);
  await step("the bundle of another node is rejected", () =>
    rejects(install(1, 2), /for node2.example.net .* not this machine/, () => files(1)),
  );
  await step("setup install starts the first node", async () =>
    assert.match(await must(install(1)), /is running.\nIt waits for node2.example.net, node3/),
  );
  await step("the bundle of another cluster is rejected", async () => {
    await must(on(2, "mkdir -p /var/lib/holdfast"));
    await rejects(install(2, 2, "other"), /node1.example.net answers .* not as node 1 of the bundle's cluster/, () =>
      files(2),
    );
    await rejects(install(1, 1, "other"), /for another cluster/, () => certificates(1));
  });
  await step("the last setup install returns when the cluster is ready", async () => {
    await must(`${install(2)} && ${install(3)} && holdfastctl cluster members`);
    await whole(1, 2, 3);
  });
  await step("a message passes through SQS over TLS", async () => {
    await must("holdfastctl queue create orders");
    await send(sqsClient(1), "hello");
    const client = sqsClient(2);
    const { Messages } = await client.send(new sqs.ReceiveMessageCommand({ QueueUrl, WaitTimeSeconds: 10 }));
    assert.equal(Messages[0].Body, "hello");
    await client.send(new sqs.DeleteMessageCommand({ QueueUrl, ReceiptHandle: Messages[0].ReceiptHandle }));
  });
  await step("the console accepts the admin key and no other", async () => {
    assert.equal(await consoleStatus(3), 200);
    assert.equal(await consoleStatus(3, key()), 200);
    assert.equal(await consoleStatus(3, `${key()}0`), 401);
  });
}

/** Replaces the disk of a host with an empty one, installs its bundle again, and waits for all members. With
 * isInvited, a new bundle is created first, which may have to wait for an election. */
async function reinstall(id, members, isInvited = false) {
  await destroy(id);
  await boot(id);
  if (isInvited) await until(async () => (await run(`holdfastctl setup invite ${name(id)}`)).status === 0, 60000, 500);
  await must(install(id));
  await whole(...members);
}

async function maintain() {
  const each = (observe) => Promise.all([1, 2, 3].map(observe));
  const pids = () => each((id) => must(on(id, "systemctl show --property MainPID holdfast")));
  let count;
  await step("repeating the commands and renewing under load causes no client error or restart", async () => {
    const serials = async () =>
      (await each((id) => Promise.all([9443, 9453, 9513, 9523, 5671].map((port) => serial(id, port))))).flat();
    const [oldPids, oldSerials] = [await pids(), await serials()];
    count = await underLoad(async () => {
      await must(`holdfastctl setup create ${[1, 2, 3].map(name).join(" ")}`);
      await each(async (id) => assert.match(await must(install(id)), /was already installed and is running/));
      assert.deepEqual(await serials(), oldSerials);
      assert.match(await must("holdfastctl setup renew"), /Renewed the certificates of 3 nodes/);
    });
    assert.deepEqual(
      (await serials()).filter((s) => oldSerials.includes(s)),
      [],
    );
    assert.deepEqual(await pids(), oldPids);
    assert.equal(await stored(1), count);
    console.log(`note: ${count} messages were confirmed`);
  });
  await step("no CA key is on a host", async () => {
    const lines = ["ca.key", "cluster-ca.key"].map((file) => readFileSync(join(dir, file), "utf8").split("\n")[2]);
    await each(async (id) =>
      assert.equal((await run(on(id, "grep -rFf - /etc/holdfast /var/lib/holdfast"), lines.join("\n"))).status, 1),
    );
  });
  await step("setup renew revives a cluster whose certificates have expired", async () => {
    await each(async (id) => {
      await must(
        on(id, "cat >/etc/holdfast/cluster.pem"),
        expiredPem(dir, "cluster-ca", `node-${id}.holdfast.internal`),
      );
      await must(on(id, "cat >/etc/holdfast/server.pem"), expiredPem(dir, "ca", name(id)));
    });
    await must(on(1, "systemctl kill --signal KILL holdfast"));
    await Promise.all(
      [2, 3].map(async (id) => assert.notEqual((await run(on(id, "systemctl restart holdfast"))).status, 0)),
    );
    await until(async () => Number(await must(on(1, "systemctl show holdfast --value -p NRestarts"))) >= 2, 60000, 500);
    await must("holdfastctl setup renew");
    await whole(1, 2, 3);
    assert.equal(await stored(2), count);
  });
  await step("a first member with a new disk rejoins from its bundle", () => reinstall(2, [1, 2, 3]));
  await step("a node starts again after a reboot", async () => {
    await powerOff(1);
    await boot(1);
    await whole(1, 2, 3);
  });
  await step("setup renew changes nothing while a host is unreachable", async () => {
    await powerOff(3);
    await rejects(
      "holdfastctl setup renew",
      /cannot renew node3.example.net .* Nothing was changed/,
      async () => (await certificates(1)) + (await must("cat holdfast-cluster/* | sha256sum")),
    );
  });
  await step("three commands replace the dead host, and renewal follows the new membership", async () => {
    await boot(4);
    await must(
      `holdfastctl setup invite ${name(4)} && ${install(4)} && holdfastctl cluster replace 3 4 ${name(4)}:9453 --yes`,
    );
    await whole(1, 2, 4);
    assert.match(
      await must("holdfastctl setup renew"),
      /node4.example.net: Node 4 has new certificates and is running.\nRenewed the certificates of 3 nodes/,
    );
  });
  await step("an invited member with a new disk rejoins from a new bundle", async () => {
    await reinstall(4, [1, 2, 4], true);
    assert.equal(await stored(4), count);
  });
}

async function restore() {
  const count = await stored(1);
  const fromBackup = (id) =>
    `cat holdfast-cluster/${name(id)}.bundle backup | ssh root@${name(id)} holdfastctl setup install -`;
  await step("no host has a file with the admin key", async () => {
    for (const id of hosts.keys())
      assert.equal((await run(on(id, "grep -rFf - /etc/holdfast /var/lib/holdfast"), key())).status, 1);
  });
  await step("a lost site returns beside a surviving node, which is replaced last", async () => {
    const credentials = [key(), ca()];
    await must("holdfastctl backup backup");
    await send(sqsClient(1, false), "after the backup");
    for (const id of [2, 4]) await powerOff(id);
    for (const id of [2, 3]) rmSync(join(work, name(id)), { recursive: true });
    await Promise.all([2, 3].map(boot));
    await until(
      async () => (await must(on(1, "journalctl -u holdfast --lines 30"))).includes("keys.suspended"),
      60000,
      500,
    );
    const setupRestore = `holdfastctl setup restore backup ${[1, 2, 3].map(name).join(" ")}`;
    await rejects(setupRestore, /still runs/, () => certificates(1));
    await must(on(1, "systemctl stop holdfast"));
    await must(setupRestore);
    await must(on(1, "systemctl start holdfast"));
    await must(`${fromBackup(3)} && ${fromBackup(2)}`);
    await until(
      async () => (await must(on(2, "journalctl -u holdfast"))).includes("node 1 has not answered"),
      60000,
      500,
    );
    await rejects(fromBackup(1), /may be newer than the backup/, () => certificates(1));
    await must(on(1, "systemctl stop holdfast && mv /etc/holdfast /var/lib/holdfast/data /root"));
    const [, start] = /Start it with: (.*)/.exec(await must(`${fromBackup(1)} --no-start`));
    await must(on(1, `systemd-run --unit as-root ${start}`));
    await whole(1, 2, 3);
    await must(on(1, "systemctl stop as-root"));
    assert.equal(await must(on(1, "find /var/lib/holdfast /run/holdfast ! -user holdfast")), "");
    await must(fromBackup(1));
    await whole(1, 2, 3);
    assert.deepEqual([await stored(1), key(), ca()], [count, ...credentials]);
  });
}

await runDrill(setUp, maintain, restore);
