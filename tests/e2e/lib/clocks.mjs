// Sets the wall clocks of nodes with libfaketime.
import { execFileSync } from "node:child_process";
import { existsSync, readFileSync, readdirSync, renameSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { program, root } from "./harness.mjs";

const library = readdirSync("/usr/lib")
  .map((dir) => `/usr/lib/${dir}/faketime/libfaketimeMT.so.1`)
  .find(existsSync);
const isSanitized = /__[at]san_init/.test(readFileSync(program("server", "holdfastd"), "latin1"));
/** Why clocks cannot be set, or false. */
export const skip =
  library === undefined
    ? "libfaketime is not installed"
    : isSanitized && "libfaketime does not work with the sanitizers";

const clockFile = (cluster, id) => join(cluster.dir, `clock${id}`);

/** Sets the node's wall clock to the real time plus secs. */
export function setClock(cluster, id, secs) {
  writeFileSync(`${clockFile(cluster, id)}.new`, `+${secs}\n`);
  renameSync(`${clockFile(cluster, id)}.new`, clockFile(cluster, id));
}

/** Starts the node through a wrapper, because Python's sleep in local-cluster fails under libfaketime. */
export function startWithClock(cluster, id, secs) {
  setClock(cluster, id, secs);
  const variables = `LD_PRELOAD='${library}' FAKETIME_TIMESTAMP_FILE='${clockFile(cluster, id)}' FAKETIME_CACHE_DURATION=1 FAKETIME_DONT_FAKE_MONOTONIC=1 NO_FAKE_STAT=1`;
  writeFileSync(
    join(cluster.dir, "holdfastd"),
    `#!/bin/sh\nulimit -d ${cluster.dataKiB}\n${variables} exec '${program("server", "holdfastd")}' "$@"\n`,
    { mode: 0o755 },
  );
  execFileSync(join(root, "deploy/local-cluster"), ["start", String(id), "--dir", cluster.dir], {
    env: { ...process.env, HOLDFAST_BIN: cluster.dir },
    timeout: 60000,
  });
}
