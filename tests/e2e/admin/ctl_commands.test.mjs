// Runs every command of holdfastctl once, and compares the control socket with the admin port.
import assert from "node:assert/strict";
import { execFileSync, spawnSync } from "node:child_process";
import { constants, openSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { test } from "node:test";
import {
  EXIT,
  ctl,
  document,
  environment,
  home,
  name,
  program,
  table,
  testDocumentsWithJq,
  words,
} from "../lib/ctl.mjs";
import { cluster, https, node, wss } from "../lib/ctl_cluster.mjs";

/** Returns invocations, each with the command's name, its arguments, and its exit code if that is not 0. */
function calls() {
  const id = ctl(["pub", "one", ...wss()]).stdout.trim();
  const dead = ctl(["pub", "two", ...wss()]).stdout.trim();
  const demo = ["--queue", "demo"];
  return [
    ["cluster status"],
    ["cluster leader"],
    ["cluster digest"],
    ["cluster drill", ["--watch", "--seconds", "1"]],
    ["cluster members"],
    ["cluster format-version"],
    ["queue create", ["second", "--tier", "dev"]],
    ["definitions export"],
    ["definitions diff", ["/dev/null"], EXIT.usage],
    ["definitions apply", ["/dev/null"], EXIT.usage],
    ["queue list"],
    ["queue show", ["demo"]],
    ["queue set", ["demo", "max-messages=100000"]],
    ["msg list", ["--count", "10", ...demo]],
    ["msg get", [id, ...demo]],
    ["pub", ["three", ...demo]],
    ["dlq move", [dead, ...demo]],
    ["dlq list", demo],
    ["dlq get", [dead, ...demo]],
    ["dlq delete", [dead, "--yes", ...demo]],
    ["msg delete", [id, "--yes", ...demo]],
    ["stats live", demo],
    ["stats day", ["--average", ...demo]],
    ["usage day", ["--totals", ...demo]],
    ["context set", ["json", ...wss()]],
    ["context list"],
    ["context use", ["json"]],
    ["context show"],
    ["context delete", ["json", "--yes"]],
    ["bench", ["--yes", "--count", "20", "--publishers", "1", "--subscribers", "1", "--seconds", "5"]],
    ["help"],
    ["data check", [join(cluster.dir, "node1", "data")], EXIT.exists],
    ["data backup", [join(cluster.dir, "node1", "data"), join(home, "from-disk")], EXIT.exists],
    ["data repair", [join(cluster.dir, "node1", "data"), "--yes"], EXIT.exists],
    [
      "data skip-record",
      ["--config", join(cluster.dir, "node1", "holdfast.conf"), "--index", "1", "--yes"],
      EXIT.exists,
    ],
    ["data init", ["--config", join(cluster.dir, "node1", "holdfast.conf")], EXIT.exists],
    ["msg history", [id, "--queue", "demo"]],
    ["msg outcomes", ["--queue", "demo"]],
    ["msg purge", ["--queue", "demo", "--dry-run"]],
    ["dlq redrive", ["--all", "--queue", "demo", "--dry-run"]],
    ["dlq purge", ["--queue", "demo", "--yes"]],
    ["trash list"],
    ["trash restore", ["second", "--all"], EXIT.notFound],
    ["trash delete", ["--all", "--yes"]],
    ["consumer end", ["77", "--queue", "demo", "--yes"], EXIT.notFound],
    ["msg move", ["--queue", "second"]],
    ["msg promote", ["--queue", "second", "--all"]],
    ["pub", ["four", "--job-id", "j", ...demo]],
    ["job show", ["j", ...demo]],
    ["job reschedule", ["j", "--delay", "1h", ...demo]],
    ["job cancel", ["j", ...demo]],
    ...["create", "declare"].map((verb) => [`schedule ${verb}`, ["s", "--queue=second", "--every=1d", "--body=x"]]),
    ["schedule list"],
    ...["show", "set", "pause", "resume", "run", "delete"].map((verb) => [`schedule ${verb}`, ["s"]]),
    ["task list"],
    ...["show", "watch", "cancel"].map((verb) => [`task ${verb}`, [id], EXIT.notFound]),
    ["dlq groups", demo],
    ["msg find", ["text"]],
    ["msg search", ["--state", "retrying", ...demo]],
    ["queue pause", ["second"]],
    ["queue resume", ["second"]],
    ["queue tag", ["second", "team=a"]],
    ["queue untag", ["second", "team"]],
    ["login list", ["--queue", "demo"]],
    ["login rotate", ["subscriber", "--queue", "second", "--yes"]],
    ["queue delete", ["second", "--yes"]],
    ["topic create", ["t"]],
    ["topic list"],
    ["topic show", ["t"]],
    ["topic set", ["t", "archive-days=1"]],
    ["subscription create", ["s", "--topic", "t"]],
    ["topic tag", ["t", "team=a"]],
    ["topic untag", ["t", "team"]],
    ["queue declare", ["demo"]],
    ["queue explain", ["demo"]],
    ["topic declare", ["t"]],
    ["subscription declare", ["s", "--topic", "t"]],
    ["subscription list"],
    ["subscription set", ["s", "--kinds", "a"]],
    ...["show", "pause", "resume"].map((verb) => [`subscription ${verb}`, ["s"]]),
    ["replay start", ["--subscription", "s", "--from", "1h ago"]],
    ["archive status"],
    ["archive verify"],
    ["archive find", ["t"]],
    ["archive drop", ["0000000099-00000000000000000000.seg", "--yes"], EXIT.notFound],
    ["backlog status"],
    ["backlog drop", ["0000000099-00000000000000000000.seg", "--yes"], EXIT.notFound],
    ["subscription bind", ["demo", "--topic", "t"]],
    ["subscription unbind", ["demo", "--yes"]],
    ["subscription delete", ["s", "--yes"]],
    ["topic delete", ["t", "--yes"]],
    ["exchange create", ["x"]],
    ["exchange list"],
    ["exchange show", ["x"]],
    ["binding create", ["x", "demo"]],
    ["binding list"],
    ["binding match", ["x"]],
    ["binding delete", ["x", "demo", "--yes"]],
    ["exchange delete", ["x", "--yes"]],
    ["policy set", ["p", "^none$", '{"max-length":5}', "--yes"]],
    ["policy list"],
    ["policy show", ["p"]],
    ["policy delete", ["p", "--yes"]],
    ["vhost set", ["shop"]],
    ["vhost list"],
    ["vhost delete", ["shop"]],
    ["key create", ["json", "--allow", "*:inspect"]],
    ["key set", ["json", "max-links=5"]],
    ["key show", ["json"]],
    ["key list"],
    ["key self", [], EXIT.usage],
    ["problems"],
    ["notify", ["--test"], EXIT.usage],
    ["status"],
    ["env", [], EXIT.usage],
    ["key rotate", ["json", "--yes"]],
    ["key delete", ["json", "--yes"]],
    ["backup", [join(home, "backup"), "--yes"]],
    ["backup expect", ["off"]],
    ["backup record", ["1h"]],
    ["backup verify", [join(home, "backup")]],
    ["restore", [join(home, "backup"), "--config", join(home, "none")], EXIT.notFound],
    ["queue restore", ["demo", join(home, "backup")], EXIT.exists],
    ["topic restore", ["t", join(home, "backup")], EXIT.notFound],
    ["cert ca", [join(home, "ca")]],
    ["cert show", [cluster.info.ca]],
    ["setup create", ["a", "b"], EXIT.usage],
    ["setup install", [join(home, "none")], EXIT.notFound],
    ["setup restore", [join(home, "none")], EXIT.notFound],
    ["setup invite", ["a"], EXIT.notFound],
    ["setup renew", [], EXIT.notFound],
    ["cluster step-time", ["--yes"]],
    ["cluster step-down", [], EXIT.refused],
    ["cluster remove", ["9", "--yes"], undefined],
    ["cluster add", ["1"], undefined],
    ["cluster recover", ["--config", join(home, "none"), "--yes"], EXIT.notFound],
    ["cluster join", ["--config", join(home, "none")], EXIT.notFound],
    ["top", ["--count", "1"]],
    ["pub", ["four"]],
    ["sub", ["--count", "1"]],
    ["forward", ["--to", "ftp://127.0.0.1"], EXIT.usage],
    ...["definitions", "from", "to"].map((verb) => [`migrate ${verb}`, ["ftp://127.0.0.1"], EXIT.usage]),
  ];
}
/** These commands are tested in other files. This file checks only that they fail with one JSON document. */
const elsewhere = [
  "audit",
  "notifications",
  "cluster replace",
  "cluster invite",
  "cert node",
  "cert server",
  "queue move",
  "topic move",
  "queue restore",
  "topic restore",
];

/** Returns the first example in the help of a command that calls() omits. Add the command there if that example fails. */
function exampleOf(c) {
  const [, line] = new RegExp(`^Examples?:\n  holdfastctl ${name(c)}(.*)`, "m").exec(
    ctl([...words(c), "--help"]).stdout,
  );
  const args = [...line.matchAll(/'([^']*)'|\S+/g)].map(([word, quoted]) => quoted ?? word);
  return [name(c), c.options.includes("yes") ? [...args, "--yes"] : args];
}

test("every command prints one document with --json", () => {
  const commands = table();
  const listed = calls();
  const others = commands.filter((c) => !listed.some(([which]) => which === name(c)) && !elsewhere.includes(name(c)));
  listed.push(["queue create", ["orders"]], ...others.map(exampleOf), ["queue delete", ["orders", "--yes"]]);
  for (const [which, args = [], ...status] of listed) {
    const c = commands.find((d) => name(d) === which);
    assert.ok(c, `${which}: no such command`);
    const transport = c.noun === "context" ? [] : c.socket ? node() : c.wss ? wss() : [];
    const r = ctl([...words(c), ...args, ...transport, "--json"]);
    if (status.length === 0 || status[0] !== undefined)
      assert.equal(r.status, status[0] ?? 0, `${which} ${args}: ${r.stdout} ${r.stderr}`);
    document(r, which);
  }
});

test("commands behave the same over the control socket and over the admin port", () => {
  const publish = (body) => ctl(["pub", body, ...wss()]).stdout.trim();
  const transports = [node(), https()].map((transport) => [...transport, "--queue", "demo"]);
  const json = (...args) => document(ctl([...args, "--json"]), args.join(" "));
  ctl(["msg", "purge", "--yes", ...transports[0]]);
  for (const transport of transports) {
    const ids = [publish("a"), publish("b"), publish("c")];
    for (const id of ids) assert.equal(ctl(["dlq", "move", id, ...transport]).status, 0);
    assert.equal(json("dlq", "redrive", "--all", "--dry-run", ...transport).redriven, 3);
    assert.equal(json("dlq", "redrive", ids[0], ...transport).redriven, 1);
    assert.equal(json("dlq", "redrive", "--count", "1", ...transport).redriven, 1);
    assert.equal(ctl(["dlq", "redrive", ids[0], ...transport]).status, EXIT.notFound);
    assert.equal(json("dlq", "redrive", "--all", "--filter", "reason=nack", ...transport).redriven, 0);
    assert.equal(ctl(["dlq", "redrive", ids[2], "--all", ...transport]).status, EXIT.usage);
    assert.equal(ctl(["dlq", "redrive", ...transport]).status, EXIT.usage);
    const history = json("msg", "history", ids[0], ...transport);
    assert.deepEqual(
      history.events.map((e) => [e.event, e.reason]),
      [
        ["received", undefined],
        ["dead", "moved"],
        ["redriven", undefined],
      ],
    );
    assert.equal(history.queue, "demo");
    assert.equal(json("msg", "history", "01a1c09f-62da-7000-a30b-0817c9a42e3f", ...transport).exit, EXIT.notFound);
    assert.match(
      ctl(["msg", "history", ids[0], ...transport]).stdout,
      /waiting, deliveries 0\n\S+Z +received\n\S+Z +dead \(moved\)\n\S+Z +redriven/,
    );
    assert.equal(json("dlq", "purge", "--filter", "reason=nack", "--yes", ...transport).purged, 0);
    assert.equal(ctl(["dlq", "purge", "--filter", "nonsense=1", "--yes", ...transport]).status, EXIT.usage);
    assert.equal(json("dlq", "purge", "--filter", "reason=moved", "--yes", ...transport).purged, 1);
    assert.equal(json("msg", "purge", "--dry-run", ...transport).purged, 2);
    assert.equal(ctl(["msg", "purge", ...transport]).status, EXIT.usage); // There is no terminal for the confirmation.
    assert.equal(json("msg", "purge", "--yes", ...transport).purged, 2);
  }
  const added = transports.map(
    (transport) => json("pub", `"quoted" \\ and ü`, "--key", "k", "--delay", "60", ...transport).id,
  );
  const dead = publish("dead");
  assert.equal(ctl(["dlq", "move", dead, ...transports[0]]).status, 0);
  const asked = [
    ["msg", "list"],
    ["msg", "get", added[0]],
    ["dlq", "list"],
    ["dlq", "get", dead],
    ["stats", "day"],
    ["usage", "day", "--totals"],
    ["msg", "get", dead],
    ["dlq", "get", "nonsense"],
    ["stats", "day", "1999-01-01"],
  ];
  for (const args of asked) {
    const [here, there] = transports.map((transport) => ctl([...args, ...transport]));
    assert.deepEqual(
      [here.status, here.stdout, here.stderr],
      [there.status, there.stdout, there.stderr],
      args.join(" "),
    );
  }
  assert.match(ctl(["dlq", "get", dead, ...transports[0]]).stdout, /^reason +moved\ndead since +20.* UTC\n\ndead\n$/m);
  for (const [noun, id, other] of [
    ["msg", dead, "dlq"],
    ["dlq", added[0], "msg"],
  ]) {
    const { status, stderr } = ctl([noun, "get", id, ...transports[0]]);
    assert.equal(status, EXIT.notFound);
    assert.match(stderr, new RegExp(`dead letter: use '${other} get demo ${id}'`));
  }
  assert.deepEqual(
    json("msg", "list", ...transports[0]).messages.map((m) => m.id),
    added,
  );
  assert.equal(json("stats", "live", ...transports[0]).messages, 3);
  assert.equal(ctl(["msg", "delete", added[0], "--yes", ...transports[0]]).status, 0);
  assert.equal(ctl(["dlq", "delete", dead, "--yes", ...transports[0]]).status, 0);
  assert.equal(ctl(["msg", "purge", "--yes", ...transports[0]]).status, 0);
  assert.match(ctl(["msg", "list", ...node(), ...https()]).stderr, /--socket cannot be combined with --url/);
  assert.equal(ctl(["msg", "purge", "--queue", "absent", "--yes", ...https()]).status, EXIT.notFound);
});

test("pub reports a read error, and does not publish the incomplete line", () => {
  execFileSync("mkfifo", [join(home, "input")]);
  const input = openSync(join(home, "input"), constants.O_RDWR | constants.O_NONBLOCK);
  writeFileSync(input, "complete\nincompl");
  // Node.js would make the descriptor blocking if it were the child's standard input.
  const options = { env: environment(), stdio: ["ignore", "pipe", "pipe", input], encoding: "utf8" };
  const r = spawnSync("sh", ["-c", 'exec "$0" pub demo - "$@" <&3', program, ...node()], options);
  assert.deepEqual([r.status, r.stdout.trim().split("\n").length], [1, 1]);
  assert.match(r.stderr, /standard input: [^]*line 2 was not confirmed/);
});

testDocumentsWithJq();
