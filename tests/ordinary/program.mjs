// Starts the programs of the suite, records their output, and kills them at the end.
import { spawn } from "node:child_process";
import { EventEmitter } from "node:events";
import { appendFileSync } from "node:fs";
import { createInterface } from "node:readline";
import { root } from "../e2e/lib/harness.mjs";

export const BUILT = `${root}/build/ordinary`;
export const LOGS = `${BUILT}/logs`;
/** The time limit of every step, beyond the time that its jobs need. Only a fault reaches it, even on a busy machine. */
export const PATIENCE_SECS = 240;

const running = new Set();

/** Appends a line with the time to the log with this name. */
export const log = (name, line) => appendFileSync(`${LOGS}/${name}.log`, `${new Date().toISOString()} ${line}\n`);

/** A process with its children. It emits "line" for each line of its standard output, and "exit" with a description
 * of its status, which is then also in `status`. */
export class Program extends EventEmitter {
  disconnections = 0; // The number of established connections that a client has lost.

  /** Starts the command with additional environment variables. Its output goes to the log `logName`, after `label`. */
  constructor(logName, label, [file, ...args], env = {}) {
    super();
    this.child = spawn(file, args, { cwd: BUILT, env: { ...process.env, ...env }, detached: true });
    running.add(this);
    for (const input of [this.child.stdout, this.child.stderr])
      createInterface({ input }).on("line", (line) => {
        log(logName, `${label}: ${line.slice(0, 500)}`);
        if (input === this.child.stdout) this.emit("line", line);
      });
    this.child.stdin.on("error", () => {}); // The exit of the program is reported instead.
    this.child.on("error", (error) => log(logName, `${label}: ${error}`));
    this.child.on("close", (code, signal) => {
      running.delete(this);
      this.status = signal ?? `code ${code}`;
      this.emit("exit", this.status);
    });
  }

  kill() {
    this.removeAllListeners();
    try {
      if (running.delete(this)) process.kill(-this.child.pid, "SIGKILL");
    } catch {
      // The program has just exited.
    }
  }
}

process.on("exit", () => running.forEach((program) => program.kill()));
