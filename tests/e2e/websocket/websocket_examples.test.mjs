// Runs the programs in docs/examples. If the base protocol's specification is available, this file also extracts and runs its
// programs and its quick start.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, existsSync, mkdtempSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import net from "node:net";
import { tmpdir } from "node:os";
import { delimiter, join } from "node:path";
import { after, before, test } from "node:test";
import { Client, Cluster, root, until } from "../lib/harness.mjs";
import { readSpecification, skipWithout } from "../lib/specification.mjs";

const ROLES = { publish: "publisher", consume: "subscriber", stats: "admin" };
const UUID = /[0-9a-f]{8}-[0-9a-f]{4}-7[0-9a-f]{3}-[0-9a-f]{4}-[0-9a-f]{12}/g;
const SPECIFICATION = "manual.txt";

let cluster, admin, python;
let directory; // A copy of the examples, beside a node_modules that contains ws.
before(
  async () => {
    python = findPython();
    directory = mkdtempSync(join(tmpdir(), "holdfast-examples-"));
    cpSync(join(root, "docs/examples"), directory, {
      recursive: true,
      filter: (path) => !path.endsWith("node_modules"),
    });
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

/** Returns HOLDFAST_PYTHON, or the first python3 on PATH that has the package websockets. */
function findPython() {
  const named = process.env.HOLDFAST_PYTHON;
  const all = named ? [named] : process.env.PATH.split(delimiter).map((dir) => join(dir, "python3"));
  const path = all.find(
    (file) => existsSync(file) && spawnSync(file, ["-c", "import websockets"], { stdio: "ignore" }).status === 0,
  );
  assert.ok(path, "No python3 has the package websockets. Run deploy/install-deps test, or set HOLDFAST_PYTHON.");
  return path;
}

const messageCount = async () => Number((await admin.ask({ cmd: "getlivestats" })).csv.split(",")[0]);
const deleteMessage = async (id) => assert.equal((await admin.ask({ cmd: "delmsg", id })).status, "Success.");

/** Starts a program and stops it when the test ends. `out` and `err` collect its output, and `code` is set when it exits. */
function start(t, file, { args = [], url = cluster.info.nodes[0].url, password, trustsServer = true } = {}) {
  const login = cluster.info.logins[ROLES[file.split(".")[0]]];
  const { NODE_OPTIONS, NODE_TEST_CONTEXT, NODE_EXTRA_CA_CERTS, SSL_CERT_FILE, ...env } = process.env;
  Object.assign(env, {
    HOLDFAST_URL: url,
    HOLDFAST_USERNAME: login?.username,
    HOLDFAST_PASSWORD: password ?? login?.password,
  });
  if (trustsServer) Object.assign(env, { NODE_EXTRA_CA_CERTS: cluster.info.ca, SSL_CERT_FILE: cluster.info.ca });
  const child = spawn(file.endsWith(".py") ? python : process.execPath, [join(directory, file), ...args], {
    env,
    stdio: ["ignore", "pipe", "pipe"],
  });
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

async function run(t, file, options) {
  const program = start(t, file, options);
  await until(() => program.code !== undefined, 60000);
  return program;
}

async function outputOf(t, file, options) {
  const { code, out, err } = await run(t, file, options);
  assert.deepEqual([code, err], [0, ""]);
  return out;
}

async function errorOf(t, file, options) {
  const { code, out, err } = await run(t, file, options);
  assert.deepEqual([code, out], [1, ""]);
  return err;
}

async function unusedPort() {
  const server = net.createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const { port } = server.address();
  await once(server.close(), "close");
  return port;
}

for (const extension of ["mjs", "py"]) {
  const bodies = ["one", "zwei ü", 'three "quoted" \\ and\ttab'];

  test(`publish.${extension} publishes its arguments and prints their ids`, async (t) => {
    const ids = (await outputOf(t, `publish.${extension}`, { args: bodies, url: cluster.info.nodes[1].url }))
      .trim()
      .split("\n");
    assert.equal(ids.length, bodies.length);
    for (const [i, id] of ids.entries()) {
      const { msg, durability, delay } = await admin.ask({ cmd: "getmsg", id });
      assert.deepEqual([msg?.body, msg?.type, durability, delay], [bodies[i], 1, 2, 0]);
      await deleteMessage(id);
    }
  });

  test(`consume.${extension} prints and acknowledges old and new messages`, async (t) => {
    const publisher = await cluster.publisher();
    t.after(() => publisher.drop());
    let expected = "";
    const publish = async (body) => {
      expected += `${(await publisher.ask({ body })).id} ${body}\n`;
    };
    await publish("published before the start");
    const program = start(t, `consume.${extension}`, { url: cluster.info.nodes[2].url });
    await until(() => program.out.includes("\n"), 60000);
    for (const body of bodies) await publish(body);
    await until(() => program.out.length >= expected.length);
    assert.equal(program.out, expected);
    await until(async () => (await messageCount()) === 0);
    assert.deepEqual([program.code, program.err], [undefined, ""], "The program must keep running.");
  });

  test(`stats.${extension} prints the counters`, async (t) => {
    const publisher = await cluster.publisher();
    t.after(() => publisher.drop());
    const ids = [];
    for (const delay of [0, 0, 3600]) ids.push((await publisher.ask({ body: "counted", delay })).id);
    assert.match(
      await outputOf(t, `stats.${extension}`),
      /^messages=3\n(\w+=\d+\n){4}unacked=0\ndead_letters=0\ndelayed=1\ndurable=3\n$/,
    );
    for (const id of ids) await deleteMessage(id);
  });

  for (const file of Object.keys(ROLES).map((name) => `${name}.${extension}`)) {
    test(`${file} reports a wrong password`, async (t) => {
      assert.match(
        await errorOf(t, file, { password: "wrong" }),
        /^wss:\S+ The request failed with code 107: Authentication failed\..*\n$/,
      );
    });

    test(`${file} reports a refused connection`, async (t) => {
      assert.match(
        await errorOf(t, file, { url: `wss://localhost:${await unusedPort()}/` }),
        /^wss:\S+ .*(ECONNREFUSED|Connect call failed).*\n$/,
      );
    });
  }

  test(`publish.${extension} rejects a server certificate that it does not trust`, async (t) => {
    assert.match(
      await errorOf(t, `publish.${extension}`, { args: ["secret"], trustsServer: false }),
      /^wss:\S+ .*certificate.*\n$/,
    );
    assert.equal(await messageCount(), 0);
  });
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
