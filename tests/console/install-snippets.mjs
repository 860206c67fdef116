// Runs the installation commands of the console's connection code, each in a new directory below build/snippets. It is
// separate from snippets.test.mjs, which has no route to the package registries.
import { execFileSync } from "node:child_process";
import { mkdirSync, rmSync } from "node:fs";
import { join } from "node:path";
import { CLIENT_NAMES, installCommands } from "../../src/console/snippets.js";
import { root } from "../e2e/lib/harness.mjs";

/**
 * Returns the directory of a client. Its file `commands` has the commands, and `path` has the PATH that they have left.
 *
 * @param {string} client
 * @returns {string}
 */
export const directoryOf = (client) => join(root, "build/snippets", client.replace(/\W/g, "").toLowerCase());

if (import.meta.main) {
  for (const client of CLIENT_NAMES) {
    const cwd = directoryOf(client);
    rmSync(cwd, { recursive: true, force: true });
    mkdirSync(cwd, { recursive: true });
    const commands = installCommands(client);
    const script = `${commands.replace("/path/to/holdfast", '"$1"')}\nprintf %s "$PATH" >path; printf %s "$2" >commands`;
    execFileSync("bash", ["-ec", script, "bash", root, commands], { cwd, stdio: ["ignore", "ignore", "inherit"] });
  }
  console.log(`${CLIENT_NAMES.length} passed, 0 failed`);
}
