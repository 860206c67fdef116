// Tests holdfast-backup, its units and the recipes of docs/operations/backup.md, and how the cluster tracks the last good
// backup. The tests depend on their order.
import assert from "node:assert/strict";
import { spawn, spawnSync } from "node:child_process";
import { existsSync, mkdirSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, program, root, until } from "../lib/harness.mjs";

const PAGE = readFileSync(join(root, "docs/operations/backup.md"), "utf8");
const SCRIPT = join(root, "deploy/backup");
const CTL = program("ctl", "holdfastctl");
const OLD = ["2001", "2002", "2999"].map((year) => `holdfast-${year}0101T000000Z.backup`);
const BODY = "a-confidential-body";

let cluster, env;
const path = (name) => join(cluster.dir, name);
const ctl = (line) => cluster.ctl(1, ...line.split(" "));
const status = () => ctl("status").backup;
const overdue = () => ctl("problems").problems.find((p) => p.kind === "backup-overdue");
const files = () => readdirSync(path("backups")).filter((name) => name !== ".lock");
const metrics = async (id) => (await fetch(`${cluster.info.nodes[id - 1].metrics}/metrics`)).text();

function sh(command) {
  const result = spawnSync("bash", ["-aeo", "pipefail", "-c", command], { cwd: cluster.dir, env, encoding: "utf8" });
  assert.equal(result.status, 0, result.stderr);
  return result.stdout + result.stderr;
}

const printed = (line) => sh(`holdfastctl $BACKUP_OPTIONS ${line}`);

/** Returns the code blocks that follow a heading of the page. */
const blocks = (heading) =>
  [...PAGE.split(`### ${heading}\n`)[1].matchAll(/```\w+\n(?:\$ )?(.*?)```/gs)].map((m) =>
    m[1].replaceAll("/etc/holdfast", cluster.dir),
  );

/** Starts the script with a configuration. The promise of its result also has the process. */
function backup(settings) {
  writeFileSync(path("backup.conf"), settings);
  const child = spawn(SCRIPT, [path("backup.conf")], { env, stdio: ["ignore", "ignore", "pipe"] });
  let errors = "";
  child.stderr.on("data", (data) => (errors += data));
  return Object.assign(new Promise((done) => child.on("close", (code) => done({ code, errors }))), { child });
}

async function succeeds(settings) {
  const { code, errors } = await backup(settings);
  assert.equal(code, 0, errors);
}

/** Returns a setting that passes the node's stream through a filter. */
const spoiled = (filter) => `PATH=${path("bin")}:$PATH FILTER='${filter}'\n`;
/** This receiver commits at the end of its input, in a process group of its own. */
const COMMITTING = `BACKUP_COMMAND='cat | timeout 100 sh -c "cat >$BACKUP_FILE; : >committed"'\n`;

before(async () => {
  cluster = await Cluster.up();
  env = {
    ...process.env,
    PATH: `${dirname(CTL)}:${process.env.PATH}`,
    HOME: cluster.dir,
    BACKUP_OPTIONS: `--socket ${cluster.info.nodes[1].socket}`,
    BACKUP_DIR: path("backups"),
    BACKUP_KEEP: "1",
    BACKUP_MIN_FREE_PERCENT: "0",
  };
  const publisher = await cluster.publisher();
  await publisher.ask({ body: BODY, durability: 2 });
  publisher.drop();
  for (const name of ["backups", "bin"]) mkdirSync(path(name));
  for (const name of OLD) writeFileSync(path(`backups/${name}`), "old");
  writeFileSync(
    path("bin/holdfastctl"),
    `#!/bin/bash\n[[ "$* " == *"backup - "* ]] || exec ${CTL} "$@"\n${CTL} "$@" | sh -c "$FILTER"\n`,
    { mode: 0o755 },
  );
});
after(() => cluster?.down());

test("partial and unverified backups do not count", async () => {
  for (const rest of ["a --queue demo", "b --no-secrets", "- >c"]) printed(`backup ${rest}`);
  assert.deepEqual(status(), { max_age_ms: 0 });
  assert.doesNotMatch(await metrics(1), /^holdfast_backup_age/m);
});

test("an attempt with a broken configuration makes the cluster expect backups", async () => {
  assert.notEqual((await backup("BACKUP_COMMAND='age")).code, 0);
  assert.deepEqual(status(), { max_age_ms: 36 * 3600000 });
  assert.equal(overdue(), undefined);
  for (const age of ["0", "367d", "soon"]) printed(`backup expect ${age} || (($? == 2))`);
  assert.equal(status().max_age_ms, 36 * 3600000);
  ctl("backup expect 1s");
});

for (const [name, settings, error] of [
  ["a misspelled setting", () => "BACKUP_COMAND=age", /no setting BACKUP_COMAND/],
  [
    "a wrong value in a file from Windows",
    () => "\ufeffBACKUP_KEEP=1\r\n\r\nBACKUP_WITH_ARCHIVE=maybe\r\n",
    /^[^\n]* is 'maybe', but/,
  ],
  ["a file whose lines end in CR", () => "# Mine\rBACKUP_KEEP=2\r", /CR without an LF/],
  ["a file in UTF-16", () => Buffer.from("\ufeffBACKUP_KEEP=1\r\n", "utf16le"), /save the file as UTF-8/],
  ["a command in double quotes", () => 'BACKUP_COMMAND="cat >$BACKUP_FILE"', /single quotes/],
  ["a node that is down", () => "BACKUP_OPTIONS='--socket /nonexistent'", /nonexistent/],
  ["a missing directory", () => "BACKUP_DIR+=/new", /does not exist/],
  ["a truncated stream", () => spoiled("head -c -1") + COMMITTING, /incomplete/],
  ["a corrupt stream", () => spoiled("sed s/confidential/CONFIDENTIAL/") + COMMITTING, /at offset/],
  ["an error after the last byte", () => spoiled("cat; exit 1") + COMMITTING, /the backup failed/],
  ["a failing receiver", () => `BACKUP_COMMAND='(cat; exit 3) | cat >"$BACKUP_FILE"'`, /status 3/],
  ["a receiver that stops early", () => `BACKUP_COMMAND='head -c 9 >"$BACKUP_FILE"'`, /entire backup/],
  ["a receiver without a destination", () => "BACKUP_COMMAND=cat", /standard output/],
  ["a hung receiver", () => "BACKUP_COMMAND='sleep 999' BACKUP_TIMEOUT_SECS=1", /within 1 s/],
  ["a lack of disk space", () => "BACKUP_MIN_FREE_PERCENT=100", /less than 100%/],
  [
    "a lack of disk space during the transfer",
    () => "BACKUP_MIN_FREE_PERCENT=100 BACKUP_COMMAND='cat >.partial; sleep 999'",
    /less than 100%/,
  ],
])
  test(`${name} stores, rotates and records nothing`, async () => {
    const { code, errors } = await backup(settings());
    assert.notEqual(code, 0);
    assert.match(errors, error);
    assert.ok(!errors.includes(BODY));
    assert.deepEqual(files(), OLD);
    assert.deepEqual(status(), { max_age_ms: 1000 });
  });

test("a hung backup excludes a second one, and SIGTERM does not commit it", async () => {
  const first = backup(spoiled("cat; sleep 999") + COMMITTING);
  try {
    await until(() => statSync(path("backups/.partial")).size > 0);
    assert.match((await backup("")).errors, /another backup is running/);
    assert.ok(existsSync(path("backups/.partial")));
    assert.equal(readFileSync(`/proc/${first.child.pid}/oom_score_adj`, "utf8"), "1000\n");
  } finally {
    first.child.kill();
  }
  assert.equal((await first).code, 1);
  assert.deepEqual(files(), OLD);
});

test("root leaves no files in another user's directory", async (t) => {
  mkdirSync(path("foreign"));
  if (spawnSync("chown", ["65534", path("foreign")]).status !== 0) return t.skip("needs root");
  assert.match((await backup(`BACKUP_DIR=${path("foreign")}`)).errors, /could not read root's files/);
  assert.deepEqual(readdirSync(path("foreign")), []);
});

test("a job that has never succeeded is a problem until backups are turned off", async () => {
  await until(() => overdue()?.severity === "critical");
  assert.match(overdue().text, /No backup has succeeded/);
  assert.match(printed("status"), /last good backup: none/);
  ctl("backup record 3d");
  ctl("backup record 9d");
  assert.match(overdue().text, /is 3 days old/);
  ctl("backup expect off");
  assert.equal(overdue(), undefined);
  assert.equal(printed("audit").match(/backup\.expect/g).length, 3);
});

test("a key with only the backup permission makes and rotates backups", async () => {
  writeFileSync(path("backup.key"), JSON.stringify(ctl("key create backup --allow *:backup")), { mode: 0o600 });
  writeFileSync(path("backups/.partial.age"), "from a power failure");
  writeFileSync(path("backups/notes"), "");
  const [options] = blocks("Run the timer on another machine");
  await succeeds(`${options.replace(/https\S+/, cluster.info.nodes[2].admin)}BACKUP_KEEP=2`);
  const [made, ...others] = files();
  assert.deepEqual(others, [OLD[2], "notes"]);
  rmSync(path("backups/notes"));
  assert.equal(statSync(path(`backups/${made}`)).mode & 0o777, 0o600);
  assert.match(sh(`holdfastctl backup verify backups/${made}`), /demo +1 messages/);
  assert.match(printed("status"), /last good backup: \d+s ago/);
});

test("the recipe for age leaves only an encrypted file", async () => {
  const [settings, readBack] = blocks("Encrypt with age");
  sh("age-keygen -o backup.identity; age-keygen -y backup.identity >backup.recipients");
  await succeeds(settings);
  assert.match(files().join(), /^holdfast-\w+\.backup\.age$/);
  assert.ok(!readFileSync(path(`backups/${files()[0]}`)).includes(BODY));
  assert.match(sh(readBack.replace("FILE", "backups/*.age")), /demo +1 messages/);
});

// Each call of restic spends half a second on its key.
test("the recipe for restic stores only complete backups", { skip: !process.env.HOLDFAST_LONG }, async () => {
  const [recipe, readBack] = blocks("Copy to another site with restic");
  const settings = recipe.replace(/s3:\S+/, path("repository"));
  const local = files();
  sh(`${settings}echo secret >restic.password; restic init`);
  const truncate = `head -c -1; until ls ${path("repository/locks")} | grep -qv tmp; do sleep 0.1; done`;
  assert.notEqual((await backup(spoiled(truncate) + settings)).code, 0);
  assert.deepEqual(readdirSync(path("repository/snapshots")), []);
  // The lock is stale only after init has reaped the killed process.
  const [, pid] = sh(`${settings}restic --no-lock cat lock $(ls repository/locks)`).match(/"pid": *(\d+)/);
  await until(() => !existsSync(`/proc/${pid}`));
  await succeeds(settings);
  assert.match(sh(settings + readBack), /demo +1 messages/);
  assert.deepEqual(files(), local);
});

test("the last good backup survives a failover and a restart", async () => {
  const leader = await cluster.waitLeader();
  await cluster.command("stop", String(leader));
  await cluster.command("start", String(leader));
  for (const id of [1, 2, 3]) {
    await until(async () => /^holdfast_backup_age_seconds \d{1,3}\b/m.test(await metrics(id)));
    assert.match(await metrics(id), /^holdfast_backup_max_age_seconds 129600$/m);
  }
});

test("a manual backup with options is recorded", () => {
  assert.doesNotMatch(printed("backup d --with-archive --yes"), /not recorded/);
});

test("a receiver may pause for longer than a node waits", { skip: !process.env.HOLDFAST_LONG }, async () => {
  const publisher = await cluster.publisher();
  for (let i = 0; i < 600; i++) await publisher.ask({ body: `${i}`.padEnd(60000, "x"), durability: 1 });
  publisher.drop();
  const [remote] = blocks("Run the timer on another machine");
  writeFileSync(path("remote.conf"), remote.replace(/https\S+/, cluster.info.nodes[2].admin));
  sh(`mkdir remote; BACKUP_COMMAND='sleep 45; cat >"$BACKUP_FILE"'
      BACKUP_DIR=$PWD/remote ${SCRIPT} remote.conf & ${SCRIPT} /dev/null; wait $!`);
  for (const dir of ["backups", "remote"]) assert.match(sh(`holdfastctl backup verify ${dir}/*`), /demo +601 messages/);
});

test("systemd accepts the units", { skip: Boolean(spawnSync("systemd-analyze", ["--version"]).error) }, () => {
  sh(`cp ${root}/deploy/systemd/holdfast-backup.* .; sed -i 's|^ExecStart=.*|ExecStart=${SCRIPT}|' *.service`);
  assert.doesNotMatch(sh("systemd-analyze verify --man=no ./holdfast-backup.*"), /holdfast-backup/);
});
