// Tests msg find, the field expect, and what protects the dependents of a deletion. The requests go to a
// follower, and every queue with more than a few messages is paged out.
import assert from "node:assert/strict";
import { execFileSync } from "node:child_process";
import { after, before, test } from "node:test";
import { closeAll, connect, get, openChannel, publish } from "../amqp091/support.mjs";
import { Api } from "../lib/api.mjs";
import { hasProgram, onTerminal } from "../lib/ctl.mjs";
import { Cluster, program, until } from "../lib/harness.mjs";

const PERSISTENT = { persistent: true };
let cluster, api, channel;

/** @type {(...words: string[]) => any} */
const ctl = (...words) => cluster.ctl(api.nodeId, ...words);
/** @type {(queue: string, body: string, more?: object) => Promise<any>} */
const add = (queue, body, more) => api.administer(queue, { cmd: "addmsg", body, durability: 1, ...more });
/** @type {(message: any) => string} */
const place = ({ queue, state, trash }) => (trash ? `${trash.source} ${trash.cause}` : `${queue} ${state}`);

/**
 * Returns all pages of a search, and their messages.
 *
 * @type {(client: Api, fields: object) => Promise<{ pages: any[], messages: any[] }>}
 */
async function find(client, fields) {
  const pages = [];
  do pages.push(await client.ok("msg/find", { ...fields, after: pages.at(-1)?.next }));
  while (pages.at(-1).next);
  return { pages, messages: pages.flatMap((page) => page.messages) };
}

before(async () => {
  cluster = await Cluster.up({ set: { "resident-bytes": 4096 } });
  api = new Api(cluster, ((await cluster.waitLeader()) % 3) + 1);
  channel = await openChannel(await connect(cluster.info.nodes[0].amqp));
});

after(async () => {
  await closeAll();
  cluster?.down();
});

test("a search covers every state, forwarded dead letters and the trash, with any page size", async () => {
  for (const name of ["orders", "gone"]) await api.ok("queue/create", { name });
  await channel.assertQueue("failed");
  await channel.assertQueue("placed", { deadLetterExchange: "", deadLetterRoutingKey: "failed" });
  await publish(channel, "", "placed", "needle", { messageId: "o-1" });
  channel.reject(await get(channel, "placed", {}), false);
  await until(() => ctl("queue", "show", "failed").messages === 1);
  await add("failed", "another needle");
  await api.administer("orders", { cmd: "movetodlq", id: (await add("orders", "needle, dead")).id });
  await add("orders", "needle, later", { delay: 3600 });
  await add("orders", "--needle");
  await add("orders", "hay");
  await add("gone", "needle");
  await api.ok("queue/delete", { name: "gone" });
  const all = ["failed waiting", "failed waiting", "orders delayed", "orders waiting", "orders dead", "gone deleted"];
  for (const count of [1, 100]) assert.deepEqual((await find(api, { text: "needle", count })).messages.map(place), all);
  assert.deepEqual(ctl("msg", "find", "needle").messages.map(place), all);

  const places = async (fields) => (await find(api, fields)).messages.map(place);
  assert.deepEqual(await places({ text: "needle", exact: true }), ["gone deleted"]);
  assert.deepEqual(await places({ text: "--needle" }), ["orders waiting"]);
  assert.deepEqual(await places({ text: "needle", queue: "placed" }), ["failed waiting"]);
  const { messages, history } = ctl("msg", "find", "o-1");
  assert.deepEqual([messages[0].exact, history.outcomes[0].queue], [true, "placed"]);

  const first = ctl("msg", "find", "needle", "--count", "2");
  assert.deepEqual(ctl("msg", "find", "needle", "--after", first.next).messages.map(place), all.slice(2));
  assert.equal(await api.status("msg/find", { text: "needle", after: "AAAA" }), 400);
});

test("a search shows a key only what it may read, also with another key's position", async () => {
  const narrow = await api.withKey("narrow", "orders:inspect failed:monitor gone:manage");
  const { pages, messages } = await find(narrow, { text: "needle", count: 1 });
  assert.deepEqual(messages.map(place), ["orders delayed", "orders waiting", "orders dead"]);
  const sum = (name) => pages.reduce((total, page) => total + page[name], 0);
  assert.deepEqual(["unreadable", "unreadable_bins", "scanned"].map(sum), [1, 0, 4]);
  assert.equal(await narrow.status("msg/find", { text: "needle", queue: "failed" }), 403);

  const blind = await api.withKey("blind", "*:publish");
  const positions = (await find(api, { text: "needle", count: 1 })).pages.map((page) => page.next);
  for (const after of positions)
    assert.deepEqual(await blind.ok("msg/find", { text: "needle", after }), {
      messages: [],
      ...{ scanned: 0, unreadable: 0, unreadable_bins: 0, damaged: 0, lag: 0 },
    });
});

test("the tool prints a command that restores only the message that it has found", async () => {
  await api.ok("queue/create", { name: "purged" });
  for (const body of ["kept", "wanted"]) await add("purged", body);
  await api.ok("msg/purge", { queue: "purged" });
  const words = ["msg", "find", "wanted", "--socket", cluster.info.nodes[0].socket];
  const text = execFileSync(program("ctl", "holdfastctl"), words, { encoding: "utf8" });
  ctl(.../trash of purged \(purged\).* run '(.*)'/.exec(text)[1].split(" "));
  const places = (body) => ctl("msg", "find", body).messages.map(place);
  assert.deepEqual(["wanted", "kept"].flatMap(places), ["purged waiting", "purged purged"]);
});

test("a large queue on disk is searched after the others, and each of its messages once", async () => {
  await channel.assertQueue("a-large");
  for (let n = 0; n <= 20000; n++)
    channel.sendToQueue("a-large", Buffer.from(`${n} ${n % 5000 ? "" : "pin"}`), PERSISTENT);
  await channel.waitForConfirms();
  await add("orders", "pin");
  await until(() => ctl("queue", "show", "a-large").paged_messages > 0);
  const { messages } = await find(api, { text: "pin" });
  assert.deepEqual(
    messages.map(({ body }) => body),
    ["pin", "0 pin", "5000 pin", "10000 pin", "15000 pin", "20000 pin"],
  );
});

test("a search finds a text on disk that is stored in another form", async () => {
  const queue = "forms";
  const celery = JSON.stringify({ body: "W10=", headers: { task: "shop.refund" }, properties: {} });
  const sent = [
    ["x-needle-1", "plain", { headers: { note: "x-needle-1" } }],
    ["7654321", "number", { headers: { order: 7654321 } }],
    ['"span":"deep"', "table", { headers: { trace: { span: "deep" } } }],
    ["shop.refund", Buffer.from(celery).toString("base64"), {}],
    ["01026869", "binary id", { messageId: "\x01\x02hi" }],
  ];
  await channel.assertQueue(queue);
  for (let n = 0; n < 300; n++) channel.sendToQueue(queue, Buffer.from("filler"), PERSISTENT);
  for (const [, body, more] of sent) await publish(channel, "", queue, body, { ...PERSISTENT, ...more });
  await add(queue, 'say "so"\nnow');
  await until(() => ctl("queue", "show", queue).paged_messages > sent.length);
  const { id } = (await find(api, { text: "plain", queue })).messages[0];
  const byId = [id, id.toUpperCase(), id.slice(-17)].map((text) => [text, "plain"]);
  for (const [text, body] of [...sent, ...byId, ['y "so"', 'say "so"\nnow']]) {
    const { pages, messages } = await find(api, { text, queue });
    assert.deepEqual(
      [messages.map((message) => message.body), pages.reduce((sum, page) => sum + page.scanned, 0)],
      [[body], 306],
      text,
    );
  }
});

test("of simultaneous changes that expect the same value, exactly one succeeds", async () => {
  await api.ok("queue/create", { name: "contested", settings: { "max-deliveries": 7, "lease-secs": "1h" } });
  await api.ok("key/create", { name: "team", allow: "team:publish" });
  await api.ok("schedule/create", { name: "tick", queue: "contested", every: "1d", body: "PRIVATE" });
  await add("contested", "x", { jobid: "j" });
  const changes = [
    [
      "queue/set",
      (n) => ({ name: "contested", settings: { "max-deliveries": n } }),
      { "max-deliveries": 7, "lease-secs": 3600 },
    ],
    ["key/set", (n) => ({ name: "team", settings: { "max-links": n } }), { "max-links": "auto" }],
    ["key/set", (n) => ({ name: "team", expires: `${n}d` }), { expires: "never" }],
    ["key/rotate", (n) => ({ name: "team", keep: n * 60 }), { "old-secret-until": "never" }],
    ["schedule/set", (n) => ({ name: "tick", every: `${n}h` }), { every: "24h", cron: "" }],
    ["job/reschedule", (n) => ({ queue: "contested", job: "j", delay: n * 60 }), { at: "now" }],
  ];
  for (const [command, fields, expect] of changes) {
    const replies = await Promise.all([1, 2, 3].map((id) => api.at(id).ask(command, { ...fields(10 * id), expect })));
    const refused = replies.filter(({ status }) => status !== 200);
    assert.deepEqual(
      refused.map(({ json }) => Object.keys(json.current ?? json)),
      Array(2).fill(Object.keys(expect).slice(0, 1)),
      command,
    );
    await api.ok(command, { ...fields(40), expect: refused[0].json.current });
  }
  assert.equal(await api.status("key/set", { name: "team", expires: "1d", expect: { secret: "" } }), 400);
  const blind = await api.withKey("scheduler", "contested:admin,publish");
  assert.equal(await blind.status("schedule/set", { name: "tick", every: "1h", expect: { body: "" } }), 400);
});

test("the tool's question names the dependents of a topic", { skip: !hasProgram("script", "--version") }, async () => {
  await api.ok("topic/create", { name: "news" });
  assert.deepEqual(ctl("msg", "find", "x", "--queue", "topics/news").messages, []);
  await api.ok("schedule/create", { name: "digest", topic: "news", every: "1d", body: "x" });
  const words = ["topic", "delete", "news", "--socket", cluster.info.nodes[0].socket];
  await onTerminal(words, 200, [["This also deletes its schedules: digest. Delete the topic news", "n\n"]]);
  assert.equal(ctl("schedule", "show", "digest").name, "digest");
});

test("the dry run of a deletion names no dependent that the key may not see", async () => {
  await channel.assertExchange("spare", "fanout");
  for (const name of ["spare-user", "hidden"])
    await channel.assertExchange(name, "direct", { alternateExchange: "spare" });
  const owner = await api.withKey("owner", "spare*:admin");
  const { sources_note } = await owner.ok("exchange/delete", { name: "spare", "dry-run": true });
  assert.match(sources_note, /^It is the alternate exchange of spare-user and others,/);
});

test("the dry run of a key's deletion fails for a mistyped name", async () => {
  for (const unbind of [false, true])
    assert.equal(await api.status("key/delete", { name: "mistyped", unbind, "dry-run": true }), 404);
});

test("only the control socket can remove the last key that can manage keys", async () => {
  const name = api.key.id;
  await api.ok("key/create", { name: "expired", allow: "*:admin", expires: "now" });
  const lockouts = [
    ["key/delete", {}],
    ["key/set", { allow: "*:manage" }],
    ["key/rotate", { expires: "now" }],
  ];
  for (const [command, fields] of lockouts)
    assert.match((await api.ask(command, { name, ...fields })).json.error, /last key that can manage keys/, command);
  const heir = await api.withKey("heir", "*:admin");
  await closeAll();
  const statuses = await Promise.all([api.status("key/delete", { name }), heir.status("key/delete", { name: "heir" })]);
  const managers = () => ctl("key", "list").keys.filter(({ id }) => [name, "heir"].includes(id));
  assert.equal(managers().length, 1, `${statuses}`);
  ctl("key", "delete", managers()[0].id, "--yes");
  assert.deepEqual(managers(), []);
});
