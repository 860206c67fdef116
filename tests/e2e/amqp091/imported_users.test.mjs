// Tests how `definitions apply` turns RabbitMQ's users into access keys, and how such keys log in and are revoked.
import assert from "node:assert/strict";
import { createHash, randomBytes } from "node:crypto";
import { readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { after, afterEach, before, test } from "node:test";
import { until } from "../lib/harness.mjs";
import { HttpConnection, outcome, sqsRequest } from "../lib/sqs_smq.mjs";
import { holdfastctl, Topics } from "../lib/subscriptions.mjs";
import { closeAll, connect, failure, get, openChannel, publish } from "./support.mjs";

const PASSWORD = "only.a/test!";
let t, node;

before(
  async () => {
    t = await Topics.up(1);
    node = t.cluster.info.nodes[0];
  },
  { timeout: 120000 },
);
afterEach(closeAll);
after(() => t?.cluster.down());

function user(name, { password = PASSWORD, digest = "sha256", ...more } = {}) {
  const salt = randomBytes(4);
  const hash = Buffer.concat([salt, createHash(digest).update(salt).update(password).digest()]);
  return {
    name,
    password_hash: hash.toString("base64"),
    hashing_algorithm: `rabbit_password_hashing_${digest}`,
    ...more,
  };
}

const permit = (name, configure = ".*", write = configure, read = write, vhost = "shop") => ({
  user: name,
  vhost,
  configure,
  write,
  read,
});
const exportOf = (...users) => ({ users, permissions: users.map(({ name }) => permit(name)) });

function write(name, text) {
  writeFileSync(join(t.cluster.dir, name), text, { mode: 0o600 });
  return join(t.cluster.dir, name);
}

const definitions = (verb, content, options = "") =>
  t.ctl(`definitions ${verb} ${write("file.json", JSON.stringify(content))} ${options}`.trim());

async function apply(content, options) {
  const { code, out, err } = await definitions("apply", content, options);
  assert.equal(code, 0, err);
  return out;
}

const logIn = (id, secret = PASSWORD) => connect(node.amqp_login, { vhost: "shop", key: { id, secret } });
const channelOf = async (id) => openChannel(await logIn(id));
const ids = async () => (await t.json("key list")).keys.map(({ id }) => id);

test("an imported user logs in with its name and password over AMQP, HTTPS and WebSocket", async () => {
  const long = "ü".repeat(100);
  const file = exportOf(user("ann.lee@example.com"), user("bob", { digest: "sha512" }), user("cy", { password: long }));
  const out = await apply(file);
  assert.match(out, /^create key ann\.lee@example\.com$/m);
  assert.ok(!out.includes(file.users[0].password_hash));
  assert.equal((await definitions("diff", file)).code, 0);
  t.cluster.run("down");
  await t.start();
  await logIn("cy", long);
  for (const { name, password_hash: hash } of file.users.slice(0, 2)) {
    await (await channelOf(name)).assertQueue("shared");
    for (const wrong of ["wrong", hash]) await assert.rejects(logIn(name, wrong), /ACCESS.REFUSED/);
    const key = write("key", `${name}:${PASSWORD}\n`);
    const remote = await holdfastctl([
      "key",
      "show",
      name,
      "--url",
      node.admin,
      "--ca",
      t.cluster.info.ca,
      "--key-file",
      key,
    ]);
    assert.match(remote.out, /a password from RabbitMQ/, remote.err);
    const login = { HOLDFAST_ACCESS_KEY: `${name}:${PASSWORD}` };
    const sent = await holdfastctl(
      ["pub", "shop~shared", "x", "--url", t.url("shop~shared"), "--ca", t.cluster.info.ca],
      login,
    );
    assert.equal(sent.code, 0, sent.err);
  }
});

test("a rotation keeps the password for --keep, and a later import does not bring it back", async () => {
  const file = exportOf(user("dee"));
  await apply(file);
  const connection = await logIn("dee");
  const { secret } = await t.json("key rotate dee --keep 600 --yes");
  await (await openChannel(connection)).assertQueue("kept");
  await logIn("dee");
  await t.json("key rotate dee --yes");
  await failure(connection);
  assert.match(await apply(file), /skip user 'dee': a key with this id .* stays as it is/);
  for (const old of [PASSWORD, secret]) await assert.rejects(logIn("dee", old), /ACCESS.REFUSED/);

  await t.json("key delete dee --yes");
  assert.match(await apply(file), /skip user 'dee': its password has been revoked/);
  assert.match(
    await apply(exportOf({ ...file.users[0], name: "dee2" })),
    /skip user 'dee2': its password has been revoked/,
  );
  assert.ok(!(await ids()).some((id) => id.startsWith("dee")));
  await apply(file, "--reinstate dee");
  await logIn("dee");
});

test("a key with a hash signs requests only after a rotation", async () => {
  const id = "eve@example.com";
  await apply(exportOf(user(id)));
  const signed = async (secret) =>
    outcome(await HttpConnection.once(node.sqs, sqsRequest({ id, secret }, "ListQueues", {})));
  for (const secret of [PASSWORD, ""]) assert.equal(await signed(secret), "403 SignatureDoesNotMatch");
  assert.equal(await signed((await t.json(`key rotate ${id} --yes`)).secret), "200");
});

test("a revoked secret is refused under another id", async () => {
  const key = { allow: "jobs:publish", "secret-file": write("secret", randomBytes(16).toString("hex")) };
  await apply({ keys: { first: key } });
  await t.json("key delete first --yes");
  assert.match(
    (await definitions("apply", { keys: { second: key } })).err,
    /keys.second: the file's secret has been revoked/,
  );
  assert.ok(!(await ids()).includes("second"));
});

test("the rules of a key refuse what the user's patterns refuse", async () => {
  await apply({
    queues: ["orders.new", "ordersXnew", "Other:Queue"].map((name) => ({ name, vhost: "shop" })),
    exchanges: [{ name: "events", vhost: "shop", type: "fanout" }],
    bindings: [{ source: "events", destination: "Other:Queue", vhost: "shop" }],
    users: [user("writer"), user("reader")],
    permissions: [
      permit("writer", "", "^(events|amq\\.default)$", ""),
      permit("reader", "^$", "", "^orders.n|^Other:Queue$"),
    ],
  });
  await publish(await channelOf("writer"), "events", "", "one");
  await publish(await channelOf("writer"), "", "orders.new", "two");
  for (const queue of ["Other:Queue", "orders.new"]) await get(await channelOf("reader"), queue);
  await assert.rejects((await channelOf("writer")).get("orders.new"), /403/);
  await assert.rejects((await channelOf("writer")).assertQueue("new"), /max-queues/);
  await assert.rejects((await channelOf("reader")).get("ordersXnew"), /403/);
  await assert.rejects(publish(await channelOf("reader"), "events", "", "three"));
  const elsewhere = await openChannel(await connect(node.amqp_login, { key: { id: "reader", secret: PASSWORD } }));
  await assert.rejects(elsewhere.assertQueue("orders.new"), /403/);
});

test("a user without an equivalent is skipped with the reason, and does not stop the import", async () => {
  const { id: existing } = t.cluster.info.access_key;
  const before = await ids();
  const cases = [
    [user("guest"), /only on loopback/],
    [user("two words"), /the id of an access key must have/],
    [user(".."), /the id of an access key must have/],
    [user("md5", { digest: "md5" }), /no SHA-256 or SHA-512 password hash/],
    [user("certified", { password_hash: "" }), /no SHA-256 or SHA-512 password hash/],
    [user("routed"), /topic permissions/],
    [user("suffix"), /its configure pattern '\.dlq\$' in vhost 'shop'/, ".dlq$"],
    [user("idle"), /neither write nor read/, ""],
    [user("many"), /at most 16 rules/, `^(${[..."abcdefghijklmnopq"].join("|")})$`],
    [user("twice"), /which are one vhost/],
    [user(existing), /stays as it is/],
  ];
  const file = {
    users: cases.map(([entry]) => entry),
    permissions: [
      ...cases.map(([{ name }, , pattern]) => permit(name, pattern)),
      { ...permit("twice"), vhost: "/shop" },
    ],
    topic_permissions: [{ user: "routed", vhost: "shop", exchange: "events", write: "^a", read: "^a" }],
  };
  const { skipped } = JSON.parse(await apply(file, "--json"));
  for (const [{ name }, reason] of cases)
    assert.match(skipped.find((skip) => skip.kind === "user" && skip.name === `'${name}'`).reason, reason);
  assert.deepEqual(await ids(), before);
});

test("a hash survives a backup, a snapshot and a restart, and --no-secrets omits it", async () => {
  const file = exportOf(user("fay@example.com", { digest: "sha512" }), user("gus"));
  await apply(file);
  const { secret } = await t.json("key rotate gus --keep 3600 --yes");
  const [full, bare] = ["full", "bare"].map((name) => join(t.cluster.dir, `${name}.backup`));
  await t.json(`backup ${full}`);
  await t.json(`backup ${bare} --no-secrets`);
  for (const { password_hash: hash } of file.users)
    assert.deepEqual(
      [full, bare].map((path) => readFileSync(path).includes(Buffer.from(hash, "base64"))),
      [true, false],
    );

  t.restore(full);
  await t.start();
  for (const login of [["fay@example.com"], ["gus"], ["gus", secret]]) await until(() => logIn(...login));
  await closeAll();

  t.restore(bare);
  await t.start();
  const rotated = await t.json("key rotate gus --yes");
  await until(() => logIn("gus", rotated.secret));
  for (const old of [PASSWORD, ""]) await assert.rejects(logIn("fay@example.com", old), /ACCESS.REFUSED/);
});

test("an older format version stores neither a hash nor a wider id", async () => {
  await t.startInFirstVersion();
  const file = exportOf(user("late"));
  assert.match(await apply(file), /skip user 'late': .*'holdfastctl cluster format-version 3'/);
  assert.match((await t.ctl("key create a@b --allow jobs:publish")).err, /higher format version/);
  const broker = t.cluster.info.nodes[0].amqp_login.replace("//", "//late:secret@");
  await t.refused(7, /run 'holdfastctl cluster format-version 3'/, `migrate from ${broker} --yes`);
  await t.json("cluster format-version 3");
  await apply(file);
  await logIn("late");
  await t.json("key create a@b --allow jobs:publish");
});
