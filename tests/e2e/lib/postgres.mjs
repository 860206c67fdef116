// Runs a private PostgreSQL server, which listens only on a socket in its own directory.
import { execFileSync } from "node:child_process";
import { chownSync, globSync, mkdtempSync, rmSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";

const NOBODY = 65534;

/**
 * Starts a server that ends with the test, and returns the variables for its clients.
 * @param {import("node:test").TestContext} t
 * @returns {Record<string, string>}
 */
export function startPostgres(t) {
  const bin = globSync("/usr/lib/postgresql/*/bin/initdb")
    .sort()
    .at(-1)
    ?.replace(/initdb$/, "");
  if (!bin) throw new Error("PostgreSQL is missing: run deploy/install-deps extra");
  const dir = mkdtempSync(join(tmpdir(), "holdfast-e2e-postgres-"));
  // PostgreSQL refuses to run as root.
  const user = process.getuid?.() === 0 ? { uid: NOBODY, gid: NOBODY } : {};
  if (user.uid) chownSync(dir, NOBODY, NOBODY);
  /** @type {(name: string, ...args: string[]) => unknown} */
  const run = (name, ...args) => execFileSync(bin + name, ["-D", "data", ...args], { ...user, cwd: dir });
  run("initdb", "--no-sync", "--no-locale", "--encoding=UTF8", "--auth=trust", "--username=postgres");
  run("pg_ctl", "start", "--log=log", "-o", `-F -h '' -k ${dir}`);
  t.after(() => {
    run("pg_ctl", "stop", "--mode=immediate");
    rmSync(dir, { recursive: true });
  });
  return { PGHOST: dir, PGUSER: "postgres" };
}
