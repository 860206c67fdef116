// Follows a Markdown page as its reader would, and compares what the commands print with what the page shows.
//
// - A `python` or `js` block that begins with a file name in a comment is saved under that name.
// - An `sh` block must succeed.
// - In a `console` block, each command after "$ " must succeed and print the lines below it on standard output. The line
//   "..." stands for any lines. Ids, times and other values that differ between runs are not compared.
// - A command can end with "# or: COMMAND", which is its form for JavaScript.
// - If the output ends with "^C", the command has a terminal of its own. The page continues when it has printed its
//   first line, and it is interrupted at the next heading. The outputs of several such commands are compared together
//   and in any order, because either of two workers may get a message.
// - A block that follows the comment <!-- not run --> is skipped.
// - A `text` block that follows another comment is left to the test.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { cpSync, mkdtempSync, readFileSync, readdirSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { PYTHON, program, root, until } from "./harness.mjs";

/** The paths of the tutorial's lessons, in order. */
export const LESSONS = readdirSync(join(root, "docs/tutorial"))
  .filter((name) => /^\d-/.test(name))
  .sort()
  .map((name) => `docs/tutorial/${name}`);

const WAIT_MS = 120000;
const POLL_MS = 300;
const PARTS = /^(?<heading>## .*?$)|^(?:<!-- (?<marker>[^\n]*) -->\n+)?```(?<language>\w+)\n(?<code>.*?)^```$/gms;
const VARYING = [
  /(?<=^[0-9a-f-]{36} +)\d+ |\b\d+ bytes\b|\d+ +\d+(?= +queue +-$)/g, // sizes, also in lists of messages and queues
  /\bconsumer \S+:\d+/g, // process names
  /\b[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}\b/g, // message ids
  /\b(\d{4}-)?\d\d-\d\d[T ][\d:.]+Z?|\b\d\d:\d\d:\d\d\b/g, // times
  /\b[\d.]+ (ms|s)\b/g, // measured durations
  /\b[a-z0-9]{32}\b/g, // secrets
];
// These commands show a state that can lag behind the previous command, and repeating them does no harm.
const REPEATABLE = /^local-cluster |^holdfastctl \w+ (list|show|groups|history|outcomes)\b/;

/** Returns the comparable form of some lines. Any node can be the leader, so a status has no numbers and no order. */
function normalize(lines, command = "") {
  const masked = lines.map((line) => VARYING.reduce((text, pattern) => text.replace(pattern, "#"), line));
  const compact = masked.map((line) => line.trim().replace(/ +/g, " "));
  if (!command.startsWith("local-cluster ")) return compact;
  const anonymous = compact.map((line) => line.replace(/\d+/g, "#"));
  return command.endsWith(" status") ? anonymous.sort() : anonymous;
}

function assertOutput(command, printed, shown) {
  const patternOf = (line) => (line === "..." ? "(.*\n)*" : `${line.replace(/[^\w ]/g, "\\$&")}\n`);
  const pattern = new RegExp(`^${normalize(shown, command).map(patternOf).join("")}$`);
  const text = normalize(printed, command).map((line) => `${line}\n`);
  assert.ok(pattern.test(text.join("")), [`$ ${command}`, ...printed, "but the page shows:", ...shown].join("\n"));
}

/** A new user's home directory with the client libraries, and the variables that the commands so far have set. */
export class Reader {
  /** The output of all commands that have ended. */
  printed = [];
  #terminals = [];
  #node;
  #user = {};

  /**
   * `language` is "python" or "js". The end of the test `t` stops all processes and removes the directory.
   * With `shell`, the reader continues in an existing shell instead, and leaves its directory and its cluster in place.
   * `shell` has the variables `env`, and the `uid` and `gid` of its user.
   */
  constructor(t, language = "python", shell = undefined) {
    this.language = language;
    t.after(() => {
      if (this.#node) this.#terminals.push(this.#node);
      return this.#interruptTerminals();
    });
    if (shell) {
      this.home = shell.env.HOME;
      this.env = { ...shell.env, PYTHONUNBUFFERED: "1" };
      this.#user = { uid: shell.uid, gid: shell.gid };
    } else {
      this.#createHome(t);
    }
  }

  #createHome(t) {
    this.home = mkdtempSync(join(tmpdir(), "holdfast-e2e-home-"));
    cpSync(join(root, "src/client/js"), join(this.home, "node_modules/holdfast-mq"), { recursive: true });
    cpSync(join(root, "src/client/python/holdfast"), join(this.home, "holdfast"), { recursive: true });
    symlinkSync(join(root, "tests/e2e/node_modules/ws"), join(this.home, "node_modules/ws"));
    this.env = {
      ...process.env,
      HOME: this.home,
      PWD: this.home,
      PATH: [
        this.home,
        dirname(PYTHON),
        dirname(program("ctl", "holdfastctl")),
        join(root, "deploy"),
        process.env.PATH,
      ].join(":"),
      PYTHONUNBUFFERED: "1",
      // Either variable would slow down the start of every program.
      PYTHONDONTWRITEBYTECODE: undefined,
      NODE_EXTRA_CA_CERTS: undefined,
    };
    t.after(() => {
      spawnSync(join(root, "deploy/local-cluster"), ["down", "--purge"], { env: this.env });
      rmSync(this.home, { recursive: true, force: true });
    });
  }

  /** Starts `holdfastd --dev` on free ports, and sets the variables that it prints. */
  async startDevNode() {
    this.#node = this.#start(`exec "${program("server", "holdfastd")}" --dev --base-port 0 --json`);
    await this.#awaitFirstLine(this.#node);
    Object.assign(this.env, JSON.parse(this.#node.lines[0]).env);
  }

  /** Runs a shell script that must succeed, keeps its variables and its directory, and returns its lines of output. */
  async run(script) {
    const saved = join(this.home, "variables");
    const job = this.#start(`set -aeo pipefail\n${script}\nenv -0 >"${saved}"`);
    const [status] = await job.closed;
    assert.equal(status, 0, [script, ...job.lines, job.errors].join("\n"));
    const variables = readFileSync(saved, "utf8").matchAll(/([^=]+)=([^\0]*)\0/g);
    for (const [, name, value] of variables) this.env[name] = value;
    this.printed.push(...job.lines);
    return job.lines;
  }

  /**
   * Follows the page, whose path is relative to the repository. `edit` can adapt each command to the test.
   * `onText` gets the comment and the contents of each `text` block that follows a comment.
   */
  async follow(page, edit = (command) => command, onText = () => {}) {
    let commands = 0;
    for (const { groups } of readFileSync(join(root, page), "utf8").matchAll(PARTS)) {
      const { heading, marker, language, code } = groups;
      if (heading) await this.#checkTerminals();
      else if (marker === "not run") continue;
      else if (marker && language === "text") await onText(marker, code);
      else if (language === "sh") await this.run(edit(code));
      else if (language === "console") commands += await this.#followTranscript(code, edit);
      else this.#saveProgram(code);
    }
    await this.#checkTerminals();
    assert.ok(commands > 0, `${page} has no commands`);
  }

  #saveProgram(code) {
    const [, name] = /^(?:#|\/\/) (\w+\.(?:py|mjs))\n/.exec(code) ?? [];
    if (name) writeFileSync(join(this.env.PWD, name), code);
  }

  /** Returns the number of commands. */
  async #followTranscript(transcript, edit) {
    const steps = [...transcript.matchAll(/^\$ ((?:.*\\\n)*.*)\n((?:(?!\$ ).*\n)*)/gm)];
    for (const [, line, output] of steps) {
      const forms = line.split(/ +# or: /);
      const command = edit(this.language === "js" ? forms.at(-1) : forms[0]);
      const shown = output.split("\n").slice(0, -1);
      if (shown.at(-1) === "^C") {
        const terminal = Object.assign(this.#start(`exec ${command}`), { shown: shown.slice(0, -1) });
        this.#terminals.push(terminal);
        await this.#awaitFirstLine(terminal);
        continue;
      }
      const check = async () => (assertOutput(command, await this.run(command), shown), true);
      await (REPEATABLE.test(command) ? until(check, WAIT_MS, POLL_MS) : check());
    }
    return steps.length;
  }

  #start(script) {
    const options = { ...this.#user, cwd: this.env.PWD, env: this.env, stdio: ["ignore", "pipe", "pipe"] };
    const child = spawn("bash", ["-c", script], options);
    const job = { script, child, lines: [], errors: "", closed: once(child, "close") };
    createInterface(child.stdout).on("line", (line) => job.lines.push(line));
    child.stderr.on("data", (text) => (job.errors += text));
    return job;
  }

  async #awaitFirstLine(job) {
    await until(() => job.lines.length > 0 || job.child.exitCode !== null, WAIT_MS, POLL_MS).catch(() => {});
    assert.ok(job.lines.length > 0, `${job.script} has printed nothing: ${job.errors}`);
  }

  /** Waits for as many lines as the page shows, compares them, and presses Ctrl-C in every terminal. */
  async #checkTerminals() {
    const all = (field) => this.#terminals.flatMap((terminal) => terminal[field]);
    const shown = normalize(all("shown"));
    await until(() => all("lines").length >= shown.length, WAIT_MS, POLL_MS).catch(() => {});
    const printed = normalize(all("lines"));
    const message = [...all("script"), ...all("lines"), ...all("errors"), "but the page shows:", ...shown].join("\n");
    if (this.#terminals.length > 1) assert.deepEqual(printed.sort(), shown.sort(), message);
    else assert.deepEqual(printed.slice(0, shown.length), shown, message); // A schedule continues to publish.
    await this.#interruptTerminals();
  }

  async #interruptTerminals() {
    for (const { child, closed } of this.#terminals.splice(0)) {
      child.kill("SIGINT");
      await closed;
    }
  }
}
