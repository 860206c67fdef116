// Tests what holdfastctl does without a server: help, invalid options, connection errors and completions. These tests
// start several processes for each command, which is nearly all of their cost.
import assert from "node:assert/strict";
import { spawnSync } from "node:child_process";
import { writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { test } from "node:test";
import {
  EXIT,
  ctl,
  document,
  hasProgram,
  home,
  name,
  program,
  table,
  testDocumentsWithJq,
  words,
} from "../lib/ctl.mjs";
import { root } from "../lib/harness.mjs";

const logins = join(home, "logins.json");
const login = { username: "user", password: "password" };
writeFileSync(logins, JSON.stringify({ admin: login, publisher: login, subscriber: login }), { mode: 0o600 });
const unreachable = ["--url", "wss://127.0.0.1:1/", "--login-file", logins];

const anyArguments = (c) => {
  const required = c.arguments.replace(/\[[^\]]*\]+/g, "").trim();
  return required === ""
    ? []
    : required
        .split(" ")
        .map(
          (w) =>
            ({ "SETTING=VALUE...": "max-tasks=9", "HOST:PORT": "127.0.0.1:1", ROLE: "admin", DATE: "2026-11-30" })[w] ??
            "9",
        );
};

const helps = {};
const helpOf = (c) => (helps[name(c)] ??= ctl([...words(c), "--help"]));

test("the first help fits in 50 lines, and help --all lists every command", () => {
  const help = ctl(["--help"]).stdout;
  assert.equal(ctl(["-h"]).stdout, help);
  const lines = help.trimEnd().split("\n");
  assert.ok(lines.length <= 50 && lines.every((line) => line.length <= 80), help);
  const listed = (text) => table().filter((c) => new RegExp(`^  ${name(c)}\\b`, "m").test(text));
  assert.equal(listed(help).length, 25); // A renamed command must not vanish from the help.
  assert.deepEqual(listed(ctl(["help", "--all"]).stdout), table());
});

test("every command has help with an example and its own options, as text and as a document", () => {
  const connection = ctl(["help", "connection"]).stdout;
  for (const c of table()) {
    const r = helpOf(c);
    assert.equal(r.status, 0, name(c));
    assert.ok(r.stdout.startsWith(`usage: holdfastctl ${name(c)}`), r.stdout);
    assert.match(r.stdout, new RegExp(`^Examples?:\n  holdfastctl ${name(c)}`, "m"));
    for (const option of c.options) {
      const row = new RegExp(`^  --${option}\\s`, "m");
      assert.equal(row.test(r.stdout), c.machine || !row.test(connection), `${name(c)} --${option}`);
    }
    const d = document(ctl([...words(c), "--help", "--json"]), name(c));
    assert.deepEqual(d.commands[0], c);
    assert.equal(ctl(["help", ...words(c)]).stdout, r.stdout);
  }
});

test("help explains a noun, and a noun without a verb is a usage error", () => {
  for (const noun of new Set(
    table()
      .filter((c) => c.verb)
      .map((c) => c.noun),
  )) {
    const help = ctl(["help", noun]);
    assert.equal(help.status, 0);
    for (const c of table().filter((d) => d.noun === noun && d.verb))
      assert.match(help.stdout, new RegExp(`^  ${name(c)}\\b`, "m"));
    if (!table().some((c) => c.noun === noun && !c.verb)) {
      assert.equal(ctl([noun, "help"]).stdout, help.stdout);
      assert.equal(ctl([noun]).status, EXIT.usage);
    }
  }
});

/** Reads the help of all commands, and maps each option to a valid value, or to null for a flag. */
function optionValues(commands) {
  const values = {};
  for (const c of [...commands, { noun: "connection" }])
    for (const [, option, value] of helpOf(c).stdout.matchAll(/^  --([a-z-]+)(?: (\S+))? *(?: {2}|\n)/gm))
      values[option] = value === undefined ? null : value.includes("|") ? value.split("|")[0] : "1";
  // The help lists the values of these options in their descriptions.
  Object.assign(values, { state: "waiting", "apply-to": "all", "default-queue-type": "classic", range: "day" });
  return values;
}

test("an option that a command does not accept is rejected by name", () => {
  const commands = table();
  const values = optionValues(commands);
  const all = Object.keys(values);
  let round = 0;
  for (const c of commands) {
    const accepted = c.noun === "queue" ? [...c.options, "queue"] : c.options; // It replaces the first argument.
    const refused = all.filter((option) => !accepted.includes(option));
    for (const option of [refused[round % refused.length], refused[(round * 7 + 3) % refused.length]]) {
      const given = values[option] === null ? `--${option}` : `--${option}=${values[option]}`;
      const r = ctl([...words(c), ...anyArguments(c), given, "--json"]);
      assert.equal(r.status, EXIT.usage, `${name(c)} ${given}: ${r.stdout}`);
      assert.equal(document(r, name(c)).error.split(". Instead")[0], `${name(c)} does not take --${option}`);
    }
    round++;
  }
});

test("an unknown command, unknown option or extra argument prints one JSON error", () => {
  for (const [args, error] of [
    [[], /a command is required/],
    [["nonsense"], /no command 'nonsense'/],
    [["queue", "nonsense"], /no command 'queue nonsense'/],
    [["queue"], /requires a verb/],
    [["queue", "lst"], /no command 'queue lst' \('queue list'\?\): see/],
    [["publish", "x"], /\('pub'\?\)/],
    [["create", "queue", "x"], /\('queue create'\?\)/],
    [["list_queues"], /\('queue list'\?\)/],
    [["msg", "nack"], /\('sub --reject'\?\)/],
    [["topic", "subscribe"], /\('subscription create'\?\)/],
    [["backup", "list"], /no command 'backup list'/],
    [["backup", "create", "x"], /\('backup FILE'\?\)/],
    [["subscription", "bind", "a", "b"], /bind QUEUE --topic NAME$/],
    [["quue", "list"], /\('queue'\?\)/],
    [["queue", "list", "--sokcet", "x"], /no option --sokcet \(--socket\?\): add --help/],
    [["queue", "list", "more"], /usage: holdfastctl queue list/],
    [["queue", "show"], /usage: holdfastctl queue show NAME/],
    [["--nonsense"], /no option --nonsense/],
    [["queue", "list", "--timeout", "0"], /--timeout takes a duration from 1s to 1d, in whole seconds/],
    [["queue", "create", "a", "--tier", "gold"], /--tier takes standard\|dev/],
    [["help", "nonsense"], /no command 'nonsense'/],
    [["completion", "csh"], /usage: holdfastctl completion/],
    [["queue", "show", "\xff".repeat(3), "--socket"], /--socket needs a value/],
    [["stats", "day", "30.11.2026"], /invalid date/],
  ]) {
    const r = ctl(["--json", ...args]);
    assert.equal(r.status, EXIT.usage, args.join(" "));
    assert.match(document(r, args.join(" ")).error, error);
    assert.match(r.stderr, /^holdfastctl: /);
  }
});

test("only pub, sub, forward and bench connect to a queue", () => {
  assert.deepEqual(
    table()
      .filter((c) => c.wss)
      .map(name),
    ["pub", "sub", "forward", "bench"],
  );
});

test(
  "every command fails with one JSON document if the server is unreachable",
  () => {
    const nowhere = join(home, "nowhere");
    for (const c of table().filter((d) => d.noun !== "help" && d.noun !== "context")) {
      const given = [...words(c), ...anyArguments(c), "--json"];
      if (c.options.includes("yes")) given.push("--yes");
      if (c.options.includes("config")) given.push("--config", nowhere);
      const transports = [];
      if (c.socket) transports.push(["--socket", nowhere]);
      if (c.wss) transports.push([...unreachable, "--timeout", "5"]);
      if (c.machine && !c.socket) transports.push([]);
      for (const transport of transports) {
        // Loading the system's CA certificates would take five times as long as the command.
        const r = ctl([...given, ...transport], { env: { SSL_CERT_FILE: "/dev/null" } });
        if (c.machine) document(r, name(c));
        else {
          // These commands read their file before they connect.
          const expected =
            ["restore", "diff", "apply"].includes(c.verb) && c.noun !== "trash"
              ? [EXIT.notFound]
              : [EXIT.unreachable, EXIT.usage, EXIT.failed];
          assert.ok(expected.includes(r.status), `${name(c)} ${transport}: ${r.status} ${r.stderr}`);
          document(r, name(c));
        }
        if (!c.machine && c.wss && transport[0] === "--url")
          assert.equal(r.status === EXIT.usage || r.status === EXIT.unreachable, true, r.stderr);
      }
    }
  },
  { timeout: 120000 },
);

test("the completion scripts cover every command and option", () => {
  const dir = join(root, "deploy", "completion");
  for (const shell of ["bash", "zsh", "fish"]) {
    const text = ctl(["completion", shell]).stdout;
    for (const c of table())
      for (const word of [...words(c), ...c.options])
        assert.match(text, new RegExp(`\\b${word}\\b`), `${shell}: ${name(c)}`);
  }
  // The installed completion scripts call holdfastctl.
  const env = { ...process.env, PATH: `${dirname(program)}:${process.env.PATH}` };
  const complete = (line) =>
    spawnSync(
      "bash",
      [
        "-c",
        `source "$1"; read -ra COMP_WORDS <<<"$2"; [[ $2 == *" " ]] && COMP_WORDS+=("")
    COMP_CWORD=$((\${#COMP_WORDS[@]} - 1)); _holdfastctl; printf '%s\\n' "\${COMPREPLY[@]}"`,
        "_",
        join(dir, "holdfastctl"),
        line,
      ],
      { encoding: "utf8", env },
    )
      .stdout.trim()
      .split("\n");
  assert.deepEqual(complete("holdfastctl qu"), ["queue"]);
  assert.deepEqual(complete("holdfastctl --socket /x --json queue del"), ["delete"]);
  assert.deepEqual(complete("holdfastctl queue create x --tier "), ["standard", "dev"]);
  assert.deepEqual(
    complete("holdfastctl context set x --"),
    table()
      .find((c) => name(c) === "context set")
      .options.map((o) => `--${o}`),
  );
  if (hasProgram("fish", "--version")) {
    const fish = (line) =>
      spawnSync("fish", ["--no-config", "-c", `source ${join(dir, "holdfastctl.fish")}; complete -C '${line}'`], {
        encoding: "utf8",
        env,
      }).stdout;
    assert.match(fish("holdfastctl --socket /x queue cr"), /^create\t/);
    assert.doesNotMatch(fish("holdfastctl queue list --"), /--tier/);
  }
});

testDocumentsWithJq();
