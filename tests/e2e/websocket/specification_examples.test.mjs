// Extracts the programs and the quick start from the base protocol's specification, if it is available, and runs them.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Client, Cluster, root, until } from "../lib/harness.mjs";
import { readSpecification, skipWithout } from "../lib/specification.mjs";

const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}/g;
const SPECIFICATION = "manual.txt";

let cluster, admin;
let directory; // Has the programs, beside a node_modules that contains ws.
before(
  async () => {
    directory = mkdtempSync(join(tmpdir(), "holdfast-examples-"));
    symlinkSync(join(root, "tests/e2e/node_modules"), join(directory, "node_modules"));
    cluster = await Cluster.up({ nodes: 3 });
    admin = await cluster.admin();
  },
  { timeout: 120000 },
);
after(() => {
  admin?.drop();
  cluster?.down();
  if (directory) rmSync(directory, { recursive: true, force: true });
});

const messageCount = async () => Number((await admin.ask({ cmd: "getlivestats" })).csv.split(",")[0]);

/** Starts a program and stops it when the test ends. `out` and `err` collect its output, and `code` is set when it exits. */
function start(t, file) {
  const { NODE_OPTIONS, NODE_TEST_CONTEXT, ...env } = process.env;
  env.NODE_EXTRA_CA_CERTS = cluster.info.ca;
  const child = spawn(process.execPath, [join(directory, file)], { env, stdio: ["ignore", "pipe", "pipe"] });
  const program = { out: "", err: "" };
  child.stdout.setEncoding("utf8").on("data", (text) => {
    program.out += text;
  });
  child.stderr.setEncoding("utf8").on("data", (text) => {
    program.err += text;
  });
  const ended = once(child, "close").then(([code]) => {
    program.code = code;
  });
  t.after(async () => {
    if (program.code !== undefined) return;
    child.kill("SIGKILL");
    await ended;
    await until(async () => (await admin.ask({ cmd: "getlivestats" })).csv.split(",")[2] === "0"); // No subscriber is left.
  });
  return program;
}

async function outputOf(t, file) {
  const program = start(t, file);
  await until(() => program.code !== undefined, 60000);
  assert.deepEqual([program.code, program.err], [0, ""]);
  return program.out;
}

/** Returns the specification with this cluster's address and credentials in place of its placeholders. */
function specificationForCluster() {
  return readSpecification(SPECIFICATION)
    .replace(/wss:\/\/QUEUE-ID[^\s"]+/g, cluster.info.nodes[0].url)
    .replace(/"([A-Z]+)-(NAME|PASSWORD)"/g, (_, role, field) =>
      JSON.stringify(cluster.info.logins[role.toLowerCase()][field === "NAME" ? "username" : "password"]),
    );
}

/** Replaces ids and timestamps, which differ in each run. */
const withoutVariables = (frame) => frame.replace(UUID, "ID").replace(/"recdat":\d+/, '"recdat":TIME');

test("the specification's quick start gets the documented frames", skipWithout(SPECIFICATION), async (t) => {
  const frames = specificationForCluster().match(/^\{.*\}$/gm);
  const [subscriber, publisher] = await Promise.all(
    [0, 1].map(async () => {
      const client = await Client.open(cluster.info.nodes[0].url, cluster.ca);
      const received = [];
      client.socket.on("message", (data) => received.push(String(data)));
      t.after(() => client.drop());
      return { client, received };
    }),
  );
  const send = ({ client }, id = "") => client.send(frames.shift().replace("MESSAGE-ID", id));
  async function expect({ received }) {
    const frame = await until(() => received.shift());
    assert.equal(withoutVariables(frame), withoutVariables(frames.shift()));
    return JSON.parse(frame);
  }
  const exchange = (side, id) => {
    send(side, id);
    return expect(side);
  };

  await exchange(subscriber); // The login.
  await exchange(publisher); // The login.
  const { id } = await exchange(publisher);
  const delivery = await expect(subscriber);
  assert.equal(delivery.id, id);
  assert.ok(Math.abs(delivery.recdat - Date.now() / 1000) < 60, `The delivery has the timestamp ${delivery.recdat}.`);
  assert.equal((await exchange(subscriber, id)).id, id); // The acknowledgement.
  await exchange(subscriber); // The logout.
  assert.equal(await subscriber.client.closed, 1000);
  assert.deepEqual([...subscriber.received, ...publisher.received], []);
  assert.equal(await messageCount(), 0);
});

// The specification's text has lost its indentation, so its Python programs cannot be run.
test("the specification's JavaScript programs run unchanged", skipWithout(SPECIFICATION), async (t) => {
  const programs = specificationForCluster().match(/^import WebSocket[^]*?(?=^Python\b)/gm);
  assert.equal(programs.length, 3);
  const [publisher, subscriber, administrator] = programs.map((source, i) => {
    writeFileSync(join(directory, `specification${i}.mjs`), source);
    return `specification${i}.mjs`;
  });
  const [id] = (await outputOf(t, publisher)).match(UUID);
  const { msg } = await admin.ask({ cmd: "getmsg", id });
  assert.match(await outputOf(t, administrator), /: 1\n$/);
  const program = start(t, subscriber);
  await until(() => program.out.includes(msg.body), 60000);
  await until(async () => (await messageCount()) === 0);
});
