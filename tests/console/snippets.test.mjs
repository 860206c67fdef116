// Follows the console's connection instructions for each client and each kind of target: it runs the setup and the
// program as the page shows them, in the directories of install-snippets.mjs.
import assert from "node:assert/strict";
import { execFileSync, spawn } from "node:child_process";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, describe, it } from "node:test";
import { CLIENT_NAMES } from "../../src/console/snippets.js";
import { Cluster, program, until } from "../e2e/lib/harness.mjs";
import { Tab, WAIT_MS, launch } from "./browser.mjs";
import { directoryOf } from "./install-snippets.mjs";

let cluster, browser, tab;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(1, ...words);
/** @type {(name: string) => string} */
const publish = (name) => ctl("pub", name, '{"hello": "world"}').id;

/**
 * A target has the path of its page. prepare() runs before each program, and isDone() then checks the program's effect.
 *
 * @typedef {{ path: string, prepare?: () => unknown, isDone: (output: string) => boolean }} Target
 */

/** @type {(name: string, prepare?: () => unknown) => Target} */
const consumed = (name, prepare) => ({
  path: `queue/${name}`,
  prepare,
  isDone: (output) => /^\{.*hello.*world.*\}$/m.test(output) && ctl("queue", "show", name).messages === 0,
});

/** @type {(name: string) => Target} */
function queue(name) {
  ctl("queue", "create", name);
  return consumed(name);
}

/** @type {(name: string) => string} Returns the name of a subscription to the new topic. */
function subscribedTopic(name) {
  ctl("topic", "create", name);
  return ctl("subscription", "create", `${name}-copy`, "--topic", name).queue;
}

/** @type {(path: string, copy: string) => Target} */
const published = (path, copy) => ({
  path,
  prepare: () => ctl("msg", "purge", copy, "--yes"),
  isDone: () => ctl("queue", "show", copy).messages === 1,
});

/** @type {Record<string, (host: string) => Target>} */
const TARGETS = {
  "a queue": (host) => queue(`${host}orders`),
  "a FIFO queue": (host) => queue(`${host}orders.fifo`),
  "a subscription": (host) => consumed(subscribedTopic(`${host}news`), () => publish(`${host}news`)),
  "the dead-letter queue of a subscription"(host) {
    const copy = subscribedTopic(`${host}faults`);
    return consumed(`${copy}.dlq`, () => ctl("dlq", "move", copy, publish(`${host}faults`)));
  },
  "a topic with the name of a queue"(host) {
    ctl("queue", "create", `${host}events`);
    return published(`topic/${host}events`, subscribedTopic(`${host}events`));
  },
  "a FIFO topic": (host) => published(`topic/${host}events.fifo`, subscribedTopic(`${host}events.fifo`)),
  "an exchange"(host) {
    const vhost = host.slice(0, -1) || "/";
    const { topic } = ctl("exchange", "create", "Shop:Order Paid", "--type", "fanout", "--vhost", vhost);
    ctl("queue", "create", `${host}paid`);
    ctl("binding", "create", "Shop:Order Paid", "paid", "--vhost", vhost);
    return published(`topic/${topic}`, `${host}paid`);
  },
};

/**
 * Runs the instructions of the open dialog for one client.
 *
 * @param {string} client
 * @param {Target} target
 */
async function follow(client, { path, prepare, isDone }) {
  const cwd = directoryOf(client);
  await tab.click(client);
  const [install, setup, code] = await Promise.all(
    ["Installation", "Setup", "Program"].map((name) => tab.dialog.getByRole("region", { name }).textContent()),
  );
  assert.equal(install, readFileSync(join(cwd, "commands"), "utf8"));
  const [, file, run] = /Save this program as (\S+), and run (\S+ \S+)\./.exec(await tab.text());
  writeFileSync(join(cwd, file), code);

  const env = { ...process.env, PATH: readFileSync(join(cwd, "path"), "utf8"), PYTHONUNBUFFERED: "1" };
  const [keyCommand, ...exports] = setup.split("\n");
  const created = execFileSync("bash", ["-c", `holdfastctl() { "$CTL" --socket "$SOCKET" "$@"; }\n${keyCommand}`], {
    env: { ...env, CTL: program("ctl", "holdfastctl"), SOCKET: cluster.info.nodes[0].socket },
    encoding: "utf8",
    stdio: "pipe",
  });
  const [, secret] = /HOLDFAST_ACCESS_KEY=\S+:(\w+)/.exec(created);
  const variables = exports
    .join("\n")
    .replace(/(?<=[:=])SECRET/, secret)
    .replace("ca.pem", cluster.info.ca);

  prepare?.();
  const child = spawn("bash", ["-ec", `${variables}\nexec ${run}`], { cwd, env });
  let output = "";
  for (const stream of [child.stdout, child.stderr]) stream.on("data", (data) => (output += data));
  const closed = new Promise((done) => child.once("close", done));
  try {
    // A consumer runs until it is stopped, and a topic's publisher ends by itself.
    await until(() => child.exitCode !== null || (path.startsWith("queue/") && isDone(output)), WAIT_MS, 200);
    assert.ok(!child.exitCode && isDone(output), output);
  } finally {
    child.kill("SIGKILL");
    await closed;
  }
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1 });
  browser = await launch();
  tab = await Tab.open(browser, cluster.info.nodes[0].admin);
  await tab.signIn(cluster.info.access_key);
});

after(async () => {
  await browser?.close();
  cluster?.down();
});

for (const host of ["", "shop.eu~"]) {
  describe(`the connection code in ${host ? "another" : "the default"} virtual host`, () => {
    for (const [kind, create] of Object.entries(TARGETS)) {
      it(`runs for ${kind}`, async (t) => {
        const target = create(host);
        await tab.visit(target.path, "Connect");
        await tab.click("Connect");
        for (const client of CLIENT_NAMES) await t.test(client, () => follow(client, target));
        assert.deepEqual(tab.errors.splice(0), []);
      });
    }
  });
}

it("the connection code runs if the console is open at an IP address", async (t) => {
  const target = queue("shop.eu~by-address");
  tab = await Tab.open(browser, cluster.info.nodes[0].admin.replace("localhost", "127.0.0.1"));
  await tab.signIn(cluster.info.access_key);
  await tab.visit(target.path, "Connect");
  await tab.click("Connect");
  await tab.sees("127.0.0.1");
  for (const client of CLIENT_NAMES) await t.test(client, () => follow(client, target));
});
