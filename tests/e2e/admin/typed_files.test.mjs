// Tests files and secrets as people type them, and as Windows and editors save them. Each gives the result of a clean one,
// or an error that names the cause and shows no secret.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { closeSync, mkdirSync, openSync, readFileSync, statSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Api } from "../lib/api.mjs";
import { ctl, environment, home, program as tool } from "../lib/ctl.mjs";
import { Client, Cluster, program } from "../lib/harness.mjs";

const SECRET = "0123456789-PRIVATE";
const UTF8 = /contains a NUL byte: save the file as UTF-8/;
const windows = (text) => `\ufeff${text.replaceAll("\n", "\r\n")}`;
const utf16 = (text) => Buffer.from(windows(text), "utf16le");
let cluster, node, config;
let files = 0;

function write(content, name = `file-${++files}`) {
  writeFileSync(join(home, name), content, { mode: 0o600 });
  return join(home, name);
}

const local = (args, options) => ctl(["--socket", node.socket, ...args], options);
const remote = (args, options) => ctl(["--url", node.admin, "--ca", cluster.info.ca, ...args], options);
const withKey = () => ({
  env: { HOLDFAST_ACCESS_KEY: `${cluster.info.access_key.id}:${cluster.info.access_key.secret}` },
});
const logsIn = async (id, secret) => (await new Api(cluster, 1, { id, secret }).status("key/self")) === 200;
const configured = (key) => new RegExp(`^${key} = (.*)`, "m").exec(config)[1];
const openssl = (...args) => write(execFileSync("openssl", args));

function succeeds({ status, stdout, stderr }) {
  assert.equal(status, 0, stderr);
  return stdout;
}

function fails({ status, stdout, stderr }, pattern) {
  assert.notEqual(status, 0, stdout);
  assert.match(stderr, pattern);
  assert.doesNotMatch(stdout + stderr, /PRIVATE/);
}

const daemon = (args, env) =>
  spawnSync(program("server", "holdfastd"), args, { env: environment(env), encoding: "utf8", timeout: 60000 });
const check = (env, text = config) => daemon(["--config", write(text), "--check-config"], env);

function applyKey(id, definition, env) {
  const file = write(windows(JSON.stringify({ keys: { [id]: { allow: "demo:publish", ...definition } } }, null, 1)));
  return local(["definitions", "apply", file], { env });
}

before(async () => {
  cluster = await Cluster.up({ nodes: 1, set: { "allowed-origins": "https://a.example, https://b.example/" } });
  [node] = cluster.info.nodes;
  config = readFileSync(join(node.dir, "holdfast.conf"), "utf8");
});
after(() => cluster?.down());

test("a template, quotes or a comment never become a secret", async () => {
  succeeds(applyKey("shop", { "secret-file": write(SECRET) }));
  for (const [secret, cause] of [
    ["${SHOP_PRIVATE_SECRET}", /nothing has expanded/],
    ["prefix-${SHOP_PRIVATE}", /nothing has expanded/],
    ["$SHOP_PRIVATE_SECRET", /nothing has expanded/],
    ["$(SHOP_PRIVATE_SECRET)", /nothing has expanded/],
    ["%SHOP_PRIVATE_SECRET%", /nothing has expanded/],
    ["{{ PRIVATE.secret }}", /nothing has expanded/],
    [`"${SECRET}"`, /in quotes/],
    [`'${SECRET}'`, /in quotes/],
    [`“${SECRET}”`, /in quotes/],
    [`${SECRET} # production`, /comment/],
    [`SHOP_SECRET=${SECRET}`, /NAME=VALUE/],
    [`SECRET=${SECRET}`, /NAME=VALUE/],
    [`shop_token="${SECRET}"`, /NAME=VALUE/],
    [`SHOP_SECRET = ${SECRET}`, /NAME=VALUE/],
  ]) {
    fails(check({ HOLDFAST_INITIAL_ADMIN_KEY: `admin:${secret}` }), cause);
    fails(applyKey("shop", { "secret-env": "SECRET" }, { SECRET: secret }), cause);
    fails(applyKey("shop", { "secret-file": write(`shop:${secret}\n`) }), cause);
  }
  fails(daemon(["--dev", "--base-port", "0", "--key", "dev:${PRIVATE}", "--", "true"]), /nothing has expanded/);
  fails(applyKey("shop", { "secret-file": write(`password: ${SECRET}\n`) }), /NAME=VALUE/);
  assert.ok(await logsIn("shop", SECRET));
  for (const secret of [`${SECRET}Key==`, `aB3=${SECRET}`])
    succeeds(check({ HOLDFAST_INITIAL_ADMIN_KEY: `admin:${secret}` }));
});

test("a key that already has such a secret keeps working, also in definitions", async () => {
  const { secret } = cluster.ctl(1, "key", "create", "early", "--allow", "demo:publish");
  const api = new Api(cluster, 1);
  const control = async (...argv) =>
    JSON.parse((await api.fetch("POST", "/v1/control", { body: JSON.stringify({ argv }) })).body).json;
  const quoted = `"${secret.slice(2)}"`;
  const exported = Buffer.from((await control("key", "export", "early")).data, "base64");
  exported.write(quoted, exported.indexOf(secret));
  cluster.ctl(1, "key", "delete", "early", "--yes");
  await control("key", "import", exported.toString("base64"));
  succeeds(applyKey("early", { "secret-file": write(quoted) }));
  succeeds(remote(["key", "self"], { env: { HOLDFAST_ACCESS_KEY: `early:${quoted}` } }));
});

test("a cluster token in quotes is refused only for a node without data", () => {
  const env = { HOLDFAST_CLUSTER_TOKEN_FILE: write(`"${SECRET}"\n`) };
  fails(check({ ...env, HOLDFAST_DATA_DIR: join(home, "new") }), /cluster-token: the secret is in quotes/);
  assert.doesNotMatch(check(env).stderr, /quotes/);
});

test("each part of the output of key create gives the same key", async () => {
  const printed = succeeds(local(["key", "create", "app", "--allow", "demo:publish"]));
  const [line, pair, secret] = /HOLDFAST_ACCESS_KEY=(app:(.*))/.exec(printed);
  const forms = [printed, line, pair, `export HOLDFAST_ACCESS_KEY='${pair}'`].map((text) => windows(`${text}\n`));
  for (const text of [...forms, windows(`${secret}\n`)]) {
    assert.equal(succeeds(applyKey("app", { "secret-file": write(text) })), "no changes\n", text);
    assert.equal(succeeds(applyKey("app", { "secret-env": "SECRET" }, { SECRET: text })), "no changes\n", text);
  }
  for (const text of forms) {
    succeeds(remote(["key", "self", "--key-file", write(text)]));
    succeeds(check({ HOLDFAST_INITIAL_ADMIN_KEY_FILE: write(text) }));
  }
  fails(applyKey("other", { "secret-file": write(line) }), /id of another key/);
  for (const text of [`set ${line}`, `- ${line}`, line.replace("=", " = "), line.replace("=", ": ")])
    fails(applyKey("app", { "secret-file": write(text) }), /NAME=VALUE/);
  assert.ok(await logsIn("app", secret));
});

test("no message shows a secret that was given in place of its path", () => {
  const pem = readFileSync(configured("tls-key"), "utf8");
  for (const key of ["TLS_KEY", "CLUSTER_KEY", "TLS_CERT"]) {
    for (const value of [pem, pem.replaceAll("\n", "\\n"), btoa(pem)]) {
      const result = check({ [`HOLDFAST_${key}`]: value });
      fails(result, /^[^\n]*the value is the contents of a file: save it in one, and give its path\n$/);
      assert.ok(!result.stderr.includes(value.slice(40, 60)));
    }
  }
  fails(check({ HOLDFAST_ONE_TIME_ADMIN_KEY_FILE: `admin:${SECRET}` }), /contents of a file/);
  fails(check({ HOLDFAST_CLUSTER_TOKEN_FILE: `/${SECRET}` }), /cluster-token-file: \(not shown/);
  fails(remote(["status", "--key-file", `admin:${SECRET}`]), /--key-file \(not shown/);
  fails(ctl(["pub", "x", "--url", node.url, "--login-file", SECRET]), /--login-file \(not shown/);
  fails(ctl(["cert", "node", "1", "--ca-cert", cluster.info.ca, "--ca-key", pem, "--out", home]), /--ca-key/);
  fails(ctl(["cluster", "join", "--config", write(config), "--invite", SECRET]), /--invite \(not shown/);
  fails(applyKey("shop", { "secret-file": SECRET }), /secret-file \(not shown/);
  fails(applyKey("shop", { "secret-env": SECRET }), /variable \(not shown/);
  fails(remote(["status", "--key-file", join(home, "absent.key")]), /absent\.key: No such file/);
});

test("holdfast.conf may come from Windows, and quotes or a comment are refused with their line", () => {
  assert.match(succeeds(check({}, windows(config))), /: OK, /);
  fails(check({}, utf16(config)), UTF8);
  const others = config.replace(/^(data-dir|cluster-token) = .*\n/gm, "");
  for (const [line, cause] of [
    ["data-dir = /x/data # on the SSD", /:1: a # comment follows/],
    ["data-dir = /x/data# on the SSD", /:1: a # comment follows/],
    ["data-dir =\u00a0/x/data", /:1: .*no-break space/],
    ['data-dir = "/x/data"', /:1: the value is in quotes.*rename that directory/],
    ["data-dir = ~/data", /:1: data-dir: nothing expands/],
    ["data-dir = $HOME/data", /:1: data-dir: nothing expands/],
    ["data-dir = /x/${NODE}/data", /:1: data-dir: nothing expands/],
    [`cluster-token = '${SECRET}'`, /:1: the value is in quotes.*cluster-token-file/],
    [`initial-admin-key = admin:${SECRET} # ours`, /:1: a # comment follows/],
  ])
    fails(check({}, `${line}\n${others}`), cause);
  fails(check({ HOLDFAST_DATA_DIR: '"/x/data"' }), /HOLDFAST_DATA_DIR: the value is in quotes/);
});

test("a long name is not mistaken for the contents of a file", () => {
  succeeds(check({ HOLDFAST_CLUSTER_NAME: `production/${"a".repeat(53)}` }));
});

test("a file whose lines end in CR is refused with that cause", () => {
  const cause = /has a CR without an LF: save the file with LF or CRLF line ends/;
  fails(check({}, `# Node 1\n${config}`.replaceAll("\n", "\r")), cause);
  fails(ctl(["notify", "--test", "--config", write(`# Mail\rHOLDFAST_SMTP_PASSWORD=${SECRET}\r\n`)]), cause);
  // The shell's $(cat FILE) leaves the CR of the last line.
  succeeds(check({ HOLDFAST_INITIAL_ADMIN_KEY_FILE: write(`admin:${SECRET}\r`) }));
});

test("setup takes a certificate and a key from Windows", () => {
  const own = join(home, "own");
  succeeds(ctl(["cert", "ca", own]));
  const signer = ["--ca-cert", join(own, "ca.pem"), "--ca-key", join(own, "ca.key")];
  succeeds(ctl(["cert", "server", "--dns", "a.example", ...signer, "--out", own]));
  for (const name of ["ca.pem", "server.pem", "server.key"])
    write(windows(readFileSync(join(own, name), "utf8")), `own/${name}`);
  succeeds(ctl(["setup", "create", "a.example", "--dir", "from-windows", "--certs", own, "--no-host-check"]));
});

test("allowed-origins takes commas and a final slash, and refuses quotes", async () => {
  fails(check({ HOLDFAST_ALLOWED_ORIGINS: 'https://a.example, "https://b.example"' }), /an origin is in quotes/);
  const open = (Origin) => Client.open(node.url, cluster.ca, { headers: { Origin } });
  for (const origin of ["https://a.example", "https://b.example"]) (await open(origin)).drop();
  await assert.rejects(open("https://c.example"), /400/);
});

test("pub reads lines from Windows, and --binary stays exact", async () => {
  const subscriber = await cluster.subscriber(10);
  const input = windows("one\ntwo\n");
  succeeds(local(["pub", "demo", "-"], { input }));
  assert.deepEqual([(await subscriber.message()).body, (await subscriber.message()).body], ["one", "two"]);
  subscriber.drop();
  fails(local(["pub", "demo", "-"], { input: utf16("one\n") }), UTF8);
  assert.equal(succeeds(local(["pub", "demo", "-"], { input: windows("") })), "");
  const [id] = succeeds(local(["pub", "demo", "-", "--binary"], { input })).split("\n");
  assert.ok(succeeds(local(["msg", "get", id, "--queue", "demo", "--json"])).includes("77u/b25lDQ=="));
});

test("login, invitation, bundle and notify files may come from Windows, but not in UTF-16", () => {
  succeeds(ctl(["setup", "create", "127.0.0.1", "--dir", join(home, "setup"), "--no-host-check"]));
  const bundle = readFileSync(join(home, "setup/127.0.0.1.bundle"), "utf8").replace('"node":1', '"node":2');
  const invitation = `${JSON.stringify({ node: 7, cluster_token: SECRET })}\n`;
  const notify = "HOLDFAST_WEBHOOK_URL=nonsense\n";
  const login = `${JSON.stringify(cluster.info.logins)}\n`;
  const publish = ["pub", "x", "--url", node.url, "--ca", cluster.info.ca, "--login-file"];
  succeeds(ctl([...publish, write(windows(login))]));
  fails(ctl([...publish, write(utf16(login))]), UTF8);
  fails(remote(["status", "--key-file", write(utf16(`shop:${SECRET}\n`))]), UTF8);
  fails(local(["definitions", "diff", write(utf16("{}\n"))]), UTF8);
  // Each file has one mistake, which only a command that has understood the rest can find.
  for (const [args, text, mistake] of [
    [["setup", "install", "--dry-run", "--root", join(home, "root")], bundle, /"node" is missing/],
    [["cluster", "join", "--config", write(config), "--invite"], invitation, /invitation is for node 7/],
    [["notify", "--test", "--config"], notify, /WEBHOOK_URL must be an https/],
  ]) {
    fails(ctl([...args, write(windows(text))]), mistake);
    fails(ctl([...args, write(utf16(text))]), UTF8);
  }
  fails(ctl(["notify", "--test", "--config", write(`HOLDFAST_SMTP_PASSWORD=${SECRET} # mail`)]), /:1: a # comment/);
});

test("a backup that is redirected to a file gets the mode 0600", () => {
  const file = openSync(join(home, "backup"), "w", 0o644);
  succeeds(spawnSync(tool, ["--socket", node.socket, "backup", "-"], { stdio: ["ignore", file, "pipe"] }));
  closeSync(file);
  assert.equal(statSync(join(home, "backup")).mode & 0o777, 0o600);
});

test("errors name a certificate's wrong format and an encrypted key", () => {
  const [cert, key] = [configured("tls-cert"), configured("tls-key")];
  const der = openssl("x509", "-in", cert, "-outform", "DER");
  const archive = openssl("pkcs12", "-export", "-in", cert, "-inkey", key, "-passout", "pass:x");
  const encrypted = openssl("pkey", "-in", key, "-aes256", "-passout", "pass:x");
  for (const use of ["TLS", "CLUSTER"]) {
    fails(check({ [`HOLDFAST_${use}_CERT`]: der }), /is DER, not PEM: .*openssl x509/);
    fails(check({ [`HOLDFAST_${use}_CERT`]: archive }), /is PKCS#12, not PEM/);
    fails(check({ [`HOLDFAST_${use}_KEY`]: encrypted }), /the key is encrypted/);
  }
  fails(check({ HOLDFAST_TLS_KEY: openssl("pkey", "-in", key, "-outform", "DER") }), /is DER, not PEM: .*openssl pkey/);
  fails(ctl(["cert", "show", der]), /is DER, not PEM/);
  fails(ctl(["status", "--url", node.admin, "--ca", der]), /is DER, not PEM/);
  fails(ctl(["cert", "node", "1", "--ca-cert", cluster.info.ca, "--ca-key", encrypted, "--out", home]), /is encrypted/);
  mkdirSync(join(home, "certs"));
  write(readFileSync(der), "certs/ca.pem");
  fails(
    ctl(["setup", "create", "127.0.0.1", "--dir", "other", "--certs", "certs", "--no-host-check"]),
    /is DER, not PEM/,
  );
});

test("errors name a boolean in place of yes, and JSON that is nested too deeply", async () => {
  const deep = JSON.parse("[".repeat(40) + "]".repeat(40));
  const diff = (queue) => local(["definitions", "diff", write(JSON.stringify({ queues: { queue } }))]);
  const settings = { "content-dedup": true };
  fails(diff({ settings }), /content-dedup: .*write "yes" or "no"/);
  fails(diff({ tags: deep }), /nested too deeply: the limit is 32 levels/);
  const error = async (body) => (await new Api(cluster, 1).ask("queue/set", body)).json.error;
  assert.match(await error({ queue: "demo", settings }), /write "yes" or "no"/);
  assert.match(await error({ queue: "demo", settings: deep }), /nested too deeply/);
  const publisher = await cluster.publisher();
  assert.match((await publisher.ask({ body: deep })).reason, /32 levels of nesting/);
  publisher.drop();
});

test("JSON in an argument may begin with a byte order mark", () => {
  const json = (value) => windows(JSON.stringify(value, null, 1));
  succeeds(local(["policy", "set", "marked", "^marked$", json({ "max-length": 5 })]));
  assert.match(succeeds(local(["policy", "list"])), /max-length\W+5/);
  succeeds(local(["topic", "create", "marked"]));
  succeeds(local(["subscription", "create", "red", "--topic", "marked", "--policy", json({ color: ["red"] })]));
  for (const color of ["red", "blue"])
    succeeds(remote(["pub", "--topic", "marked", "x", "--attribute", `color=${color}`], withKey()));
  assert.equal(cluster.ctl(1, "queue", "show", "red").messages, 1);
});

test("pub refuses lines that end in only a CR, unless they are binary", () => {
  succeeds(local(["queue", "create", "lines"]));
  const pub = (input, ...args) => remote(["pub", "lines", "-", ...args], { input, ...withKey() });
  for (const input of ["a\rb\r", "a\r", "first\r\na\rb\n"])
    fails(pub(input), /the line has a CR without an LF.*--binary/);
  succeeds(pub("a\rb\n", "--binary"));
  assert.equal(cluster.ctl(1, "queue", "show", "lines").messages, 2);
});
