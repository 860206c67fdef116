// Signs in to the console through an unmodified oauth2-proxy, with the commands and files of docs/operations/sign-in.md.
//
//   OAUTH2_PROXY  the path of the proxy (default: `oauth2-proxy` on PATH)
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { randomUUID } from "node:crypto";
import { once } from "node:events";
import { readFileSync, writeFileSync } from "node:fs";
import { request } from "node:https";
import { connect, createServer } from "node:net";
import { join } from "node:path";
import { text } from "node:stream/consumers";
import { after, before, test } from "node:test";
import { OAuth2Server } from "oauth2-mock-server";
import { Cluster, root, until } from "../e2e/lib/harness.mjs";
import { launch, NO_QUORUM, Tab, WAIT_MS } from "./browser.mjs";

const guide = readFileSync(join(root, "docs/operations/sign-in.md"), "utf8");
const block = (language) => guide.split(`\`\`\`${language}\n`)[1].split("```")[0];
const pairs = (lines) => Object.fromEntries([...lines.matchAll(/^(\S+) = (.*)$/gm)].map((match) => match.slice(1)));

const PROXY_ADDRESS = "127.0.0.2"; // The nodes see this address. The browser has 127.0.0.1.
const FORGED = { "X-Forwarded-User": "boss", "X-Forwarded-Groups": "platform", "X-Forwarded-For": "203.0.113.9" };
const provider = new OAuth2Server();
let account; // The claims of the person that the provider signs in.
let backends; // The nodes that the load balancer uses.
let cluster, balancer, proxy, browser, url;

async function listen(server) {
  await once(server.listen(0, "127.0.0.1"), "listening");
  return server.address().port;
}

/** Returns a server that passes each connection to the admin port of the next node. */
function roundRobin() {
  let count = 0;
  return createServer((client) => {
    const { port } = new URL(backends[count++ % backends.length].admin);
    const node = connect({ host: "127.0.0.1", port, localAddress: PROXY_ADDRESS });
    node.on("error", () => client.destroy());
    client.on("error", () => node.destroy());
    client.pipe(node).pipe(client);
  });
}

async function startProxy(secret) {
  const probe = createServer();
  const port = await listen(probe);
  const node = pairs(readFileSync(join(cluster.dir, "node1/holdfast.conf"), "utf8"));
  url = `https://127.0.0.1:${port}`;
  balancer = roundRobin();
  const config = block("toml")
    .replace("https://login.example.net", provider.issuer.url)
    .replace(":443", `127.0.0.1:${port}`)
    .replace("https://console.example.net", url)
    .replace("mq.example.net:9523", `127.0.0.1:${await listen(balancer)}`)
    .replace("console.pem", node["tls-cert"])
    .replace("console.key", node["tls-key"])
    .replace("COOKIE_SECRET", "0123456789abcdef".repeat(2))
    .replace("KEY_SECRET", secret)
    .replace('"5m"', '"5s"');
  const file = join(cluster.dir, "oauth2-proxy.cfg");
  writeFileSync(file, config);
  await once(probe.close(), "close");
  proxy = spawn(process.env.OAUTH2_PROXY ?? "oauth2-proxy", ["--config", file], {
    env: { PATH: process.env.PATH, SSL_CERT_FILE: cluster.info.ca },
    stdio: ["ignore", "ignore", "inherit"],
  });
  await until(() => once(connect(port, "127.0.0.1").end(), "connect"));
}

before(async () => {
  await provider.issuer.keys.generate("RS256");
  provider.service.on("beforeTokenSigning", ({ payload }) => Object.assign(payload, account));
  await provider.start(0, "127.0.0.1");
  cluster = await Cluster.up({ set: pairs(block("ini").replace("192.0.2.10", PROXY_ADDRESS)) });
  backends = cluster.info.nodes;
  const commands = block("sh").trim().replaceAll("'", "").split("\n");
  const [sso] = commands.map((line) => cluster.ctl(1, ...line.split(" ").slice(1)));
  await startProxy(sso.secret);
  browser = await launch();
});

after(async () => {
  await browser?.close();
  proxy?.kill();
  balancer?.close();
  cluster?.down();
  await provider.stop();
});

async function signIn(t, name, groups) {
  account = { sub: name, email: `${name}@example.net`, groups };
  const tab = await Tab.open(browser, url);
  t.after(() => tab.page.context().close());
  await tab.click(/^Sign in with/);
  await tab.page.locator("#main h1").waitFor();
  tab.errors.length = 0; // The proxy serves its sign-in page with status 403.
  return tab;
}

/** Creates a queue with a request from the page, and returns the status. */
function createQueue(tab, name, more) {
  const headers = { "Content-Type": "application/json", Accept: "application/json", ...more };
  const init = { method: "POST", headers, body: JSON.stringify({ name }) };
  return tab.page.evaluate(async (options) => (await fetch("/v1/queue/create", options)).status, init);
}

test("a person signs in, is named in the audit log, switches keys and signs out", async (t) => {
  const tab = await signIn(t, "ann", ["developers", "platform"]);
  await tab.isLive();
  assert.equal(await createQueue(tab, "orders", FORGED), 200);
  await tab.visit("audit", /ann@example.net \(operators\) created the queue orders/);
  await tab.sees("127.0.0.1");
  await tab.examine("proxy-audit");
  await tab.click("Signed in as ann@example.net");
  await tab.examine("proxy-account");
  await Promise.all([tab.page.waitForEvent("load"), tab.click("Switch to readers")]);
  await tab.isLive();
  assert.equal(await tab.link("Access").count(), 0);
  await tab.click(/^Signed in as/);
  await tab.sees("the access key readers");
  assert.deepEqual(tab.errors, []);
  await tab.click("Sign out");
  await tab.sees("Sign in with");
  assert.equal(await createQueue(tab, "late", FORGED), 401);
});

test("forged headers fail through the proxy and directly at a node", async (t) => {
  const tab = await signIn(t, "eve", []);
  await tab.sees("No access The user eve@example.net is in no group");
  await tab.examine("proxy-no-access");
  assert.equal(await createQueue(tab, "forged", FORGED), 403);
  await tab.page.setExtraHTTPHeaders(FORGED);
  await tab.page.goto(cluster.info.nodes[0].admin);
  await tab.sees("Enter an access key");
  assert.equal(await createQueue(tab, "forged"), 401);
});

test("headers that no browser sends cannot change a person's name, key or address", async (t) => {
  const tab = await signIn(t, "dan", ["developers", "platform"]);
  const outsider = await signIn(t, "eve", []);
  async function post({ page }, command, fields, more) {
    const cookie = (await page.context().cookies()).map(({ name, value }) => `${name}=${value}`).join("; ");
    const headers = { cookie, "Content-Type": "application/json", ...FORGED, ...more };
    const options = { method: "POST", headers, ca: readFileSync(cluster.info.ca), agent: false };
    const [response] = await once(request(`${url}/v1/${command}`, options).end(JSON.stringify(fields)), "response");
    return { status: response.statusCode, body: await text(response) };
  }
  const attacks = [
    [200, { X_Forwarded_User: "boss", X_Forwarded_Groups: "platform", X_Forwarded_For: "203.0.113.9" }],
    [200, { "X-Forwarded-Groups": ["platform", "platform"], "Holdfast-Key": "operators" }],
    [200, { Authorization: "Bearer sso:guess" }],
    [200, { Connection: "X-Forwarded-For" }],
    [200, { Connection: "upgrade", Upgrade: "websocket" }],
    [403, { Connection: "X-Forwarded-User" }],
    [403, { Connection: "X-Forwarded-User, X-Forwarded-Groups" }],
    [401, { Connection: "Authorization" }],
  ];
  for (const [i, [status, more]] of attacks.entries()) {
    account = { sub: "eve", email: "eve@example.net", groups: [] }; // The proxy may refresh the session.
    assert.equal((await post(outsider, "key/self", {}, more)).status, status === 401 ? 401 : 403, `attack ${i}`);
    account = { sub: "dan", email: "dan@example.net", groups: ["platform"] };
    assert.equal((await post(tab, "queue/create", { name: `attack${i}` }, more)).status, status, `attack ${i}`);
  }
  const { body } = await post(tab, "admin/events", { request: { cmd: "audit", after: 0, count: 1000 } });
  const events = JSON.parse(body).events.filter(({ name }) => name?.startsWith("attack"));
  assert.deepEqual([...new Set(events.map((e) => `${e.person} ${e.address}`))], ["dan@example.net 127.0.0.1"]);
});

test("a person with 200 groups and large cookies signs in", async (t) => {
  const tab = await signIn(t, "fay", [...Array.from({ length: 199 }, () => randomUUID()), "developers"]);
  await tab.isLive();
});

test("a page that shares the proxy's cookie cannot run a command", async (t) => {
  const { page } = await signIn(t, "ann", ["platform"]);
  const body = `<form method=post enctype=text/plain action="${url}/v1/queue/list"><button>Go</button></form>`;
  await page.route("https://127.0.0.1/", (route) => route.fulfill({ contentType: "text/html", body }));
  await page.goto("https://127.0.0.1/");
  await page.getByRole("button").click();
  await page.getByText("cross-site requests are not allowed").waitFor();
});

test("an open page renews its stream unnoticed, and loses access with the group or the session", async (t) => {
  const tabs = [];
  for (const name of ["ann", "bob", "cat"]) {
    tabs.push(await signIn(t, name, ["developers"]));
    await tabs.at(-1).isLive();
  }
  const [renewed, removed, expired] = tabs;
  const withinTwoStreams = { timeout: 150000 };
  await expired.page.context().clearCookies();
  await renewed.page.waitForResponse("**/v1/watch", withinTwoStreams);
  assert.doesNotMatch(await renewed.front.innerText(), /Connection lost|Reconnected/);
  account.groups = ["sales"];
  await removed.page.getByText("is in no group").waitFor(withinTwoStreams);
  await expired.page.getByText("Your session has ended").waitFor(withinTwoStreams);
  await expired.click("Try again");
  await expired.sees("Sign in with");
});

test("without a quorum, a person reads the cause instead of a refusal, and gets in when it returns", async (t) => {
  const open = await signIn(t, "ann", ["platform"]);
  await open.isLive();
  backends = cluster.info.nodes.slice(2);
  for (const id of ["1", "2"]) await cluster.command("kill", id);
  await until(() => cluster.run("logs", "3").includes("keys.suspended"), WAIT_MS, 500);
  const arriving = await signIn(t, "ann", ["platform"]);
  for (const tab of [open, arriving]) {
    await tab.sees(NO_QUORUM);
    assert.doesNotMatch(await tab.text(), /No access/);
  }
  await arriving.examine("proxy-no-quorum");
  await cluster.command("start", "2");
  for (const tab of [open, arriving]) {
    await tab.isLive();
    assert.doesNotMatch(await tab.text(), NO_QUORUM);
  }
});
