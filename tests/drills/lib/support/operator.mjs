// Acts as the operator of a site (site.mjs), who has only holdfastctl, a mailbox and the documentation.
import assert from "node:assert/strict";
import { spawn } from "node:child_process";
import { once } from "node:events";
import { readFileSync } from "node:fs";
import { createServer } from "node:net";
import { join } from "node:path";
import { createInterface } from "node:readline";
import { root, until } from "../../../e2e/lib/harness.mjs";
import { env, must, name, run } from "./site.mjs";

export const TOLD_MS = 90000;
const quote = (text) => `'${text.replaceAll("'", "'\\''")}'`;
const show = (text) => process.env.DRILL_VERBOSE && console.log(text.trimEnd());

/** Returns the shell command that runs `command` on a host, or on the operator's machine if id is 0. */
export const at = (id, command) => (id === 0 ? command : `enter ${name(id)} ${quote(command)}`);

// --- The documentation ---

/** A section of a page in docs/operations. A command that it does not contain cannot be run. */
export class Section {
  constructor(page, heading) {
    const sections = readFileSync(join(root, "docs/operations", page), "utf8").split(/^#{2,3} /m);
    this.text = sections.find((text) => text.startsWith(`${heading}\n`));
    assert.ok(this.text, `${page} has no section "${heading}"`);
    /** The commands of each console block, without their prompts. */
    this.blocks = [...this.text.matchAll(/```console\n(.*?)```/gs)].map(([, block]) =>
      [...block.matchAll(/^ *[#$] (.*)/gm)].map(([, command]) => command),
    );
  }

  /** Runs commands of the section in order, and returns their output. `values` replaces the placeholders. */
  async run(id, commands, values = {}) {
    let output = "";
    for (const written of [commands].flat()) {
      assert.ok(this.text.includes(written), `the page does not say: ${written}`);
      const command = Object.entries(values).reduce((text, [from, to]) => text.replaceAll(from, to), written);
      // The drill has no terminal at which it could confirm.
      const printed = await must(at(id, command.replace(/cluster recover/, "$& --yes")));
      show(`${id === 0 ? "$" : `node${id}#`} ${command}\n${printed}`);
      output += printed;
    }
    return output;
  }
}

export const runbook = (heading) => new Section("troubleshooting.md", heading);

// --- What the operator is told ---

/** Waits until the output of a command matches all patterns, and returns that output. */
export async function told(id, command, ...patterns) {
  const output = await until(
    async () => {
      const { output } = await run(at(id, command));
      for (const pattern of patterns) assert.match(output, pattern);
      return output;
    },
    TOLD_MS,
    500,
  );
  show(`${id === 0 ? "$" : `node${id}#`} ${command}\n${output}`);
  return output;
}

export const problems = (id, ...patterns) => told(id, "holdfastctl problems", ...patterns);
export const logged = (id, pattern) => told(id, `journalctl -u holdfast --output cat | grep -m1 ${pattern}`, /^ts=/);

/** Runs holdfastctl notify with its default selection during action(), which gets a function that waits for a mail. */
export async function withMail(action) {
  let mails = "";
  const server = createServer((socket) => {
    let isBody = false;
    socket.on("error", () => {}).write("220 ready\r\n");
    createInterface(socket)
      .on("error", () => {})
      .on("line", (line) => {
        if (isBody && line !== ".") {
          mails += `${line}\n`;
          return;
        }
        isBody = line === "DATA";
        socket.write(isBody ? "354 continue\r\n" : "250 ok\r\n");
      });
  });
  await once(server.listen(0, "127.0.0.1"), "listening");
  const notify = spawn("holdfastctl", ["notify", "--dir", env.HOME, "--grace", "6"], {
    stdio: "ignore",
    env: {
      ...env,
      HOLDFAST_SMTP_URL: `smtp://127.0.0.1:${server.address().port}`,
      HOLDFAST_MAIL_FROM: "holdfast@example.net",
      HOLDFAST_MAIL_TO: "ops@example.net",
    },
  });
  try {
    await action((pattern) => until(() => assert.match(mails, pattern) ?? true, TOLD_MS, 500));
  } finally {
    notify.kill();
    server.close();
  }
}
