// Boots hosts with systemd, and runs commands on them and on the operator's machine. site.sh prepares the network, and
// passes a work directory and a cgroup.
import assert from "node:assert/strict";
import { execFileSync, spawn, spawnSync } from "node:child_process";
import { once } from "node:events";
import { copyFileSync, mkdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { dirname, join } from "node:path";
import { createInterface } from "node:readline";
import { program, root, until } from "../../../e2e/lib/harness.mjs";

export const [work, cgroup] = process.argv.slice(2);
export const dir = join(work, "operator/holdfast-cluster");
const sshd = spawnSync("sh", ["-c", "command -v sshd"], { encoding: "utf8" }).stdout.trim();
export const env = {
  PATH: `${work}/bin:${process.env.PATH}`,
  HOME: join(work, "operator"),
  ASAN_OPTIONS: process.env.ASAN_OPTIONS ?? "",
};
export const BALANCER = 9; // The id of the host for a load balancer.
export const name = (id) => (id === BALANCER ? "mq.example.net" : `node${id}.example.net`);
export const hosts = new Map(); // Maps the id of each running host to its unshare process.
let passed = 0;

/** Runs a shell command on the operator's machine. */
export async function run(command, input = "") {
  const child = spawn("sh", ["-c", command], { env, cwd: env.HOME, timeout: 120000 });
  let output = "";
  for (const stream of [child.stdout, child.stderr])
    stream.on("data", (data) => {
      output += data;
    });
  child.stdin.on("error", () => {}).end(input);
  const [status] = await once(child, "close");
  return { status, output };
}
export async function must(command, input) {
  const { status, output } = await run(command, input);
  assert.equal(status, 0, `${command}: ${output}`);
  return output;
}
export const on = (id, command) => `enter ${name(id)} '${command}'`;
export const install = (id, bundle = id, from = "holdfast-cluster") =>
  `ssh root@${name(id)} holdfastctl setup install - <${from}/${name(bundle)}.bundle`;
export const files = (id) =>
  must(on(id, "exec 2>&1; find /etc/holdfast /var/lib/holdfast -ls; cat /etc/holdfast/* | sha256sum"));

export async function step(title, action) {
  const began = Date.now();
  await action();
  passed++;
  console.log(`ok ${title} (${((Date.now() - began) / 1000).toFixed(1)} s)`);
}

/** Checks that a command fails with one line that matches `pattern`, and that observe() returns the same afterwards. */
export async function rejects(command, pattern, observe) {
  const before = await observe();
  const { status, output } = await run(command);
  assert.notEqual(status, 0, output);
  assert.match(output, /^holdfastctl: .*\n$/);
  assert.match(output, pattern);
  assert.equal(await observe(), before);
}

// --- Hosts ---

function put(path, text, mode = 0o644) {
  mkdirSync(dirname(join(work, path)), { recursive: true });
  writeFileSync(join(work, path), text, { mode });
}

/** Writes the files that `make install` provides on a host, and the operator's commands. */
function prepare() {
  process.umask(0o022);
  mkdirSync(env.HOME);
  const copy = (from, to, mode) => put(to, readFileSync(from), mode);
  copy(join(work, "hosts"), "files/etc/hosts");
  if (process.env.DRILL_DEB) {
    copyFileSync(process.env.DRILL_DEB, join(work, "files/holdfast.deb"));
    execFileSync("dpkg-deb", ["--extract", process.env.DRILL_DEB, join(work, "package")]);
    copy(join(work, "package/usr/bin/holdfastctl"), "bin/holdfastctl", 0o755);
    copy(join(work, "package/usr/sbin/holdfastd"), "bin/holdfastd", 0o755);
  } else if (process.env.DRILL_ARCHIVE) {
    mkdirSync(join(work, "files/usr/local"), { recursive: true });
    execFileSync("tar", [
      "-xzf",
      process.env.DRILL_ARCHIVE,
      "-C",
      join(work, "files/usr/local"),
      "--strip-components=1",
    ]);
    for (const name of ["holdfastctl", "holdfastd"])
      copy(join(work, "files/usr/local/bin", name), `bin/${name}`, 0o755);
  } else {
    copy(program("ctl", "holdfastctl"), "bin/holdfastctl", 0o755);
    copy(program("server", "holdfastd"), "bin/holdfastd", 0o755);
    copy(program("ctl", "holdfastctl"), "files/usr/local/bin/holdfastctl", 0o755);
    copy(program("server", "holdfastd"), "files/usr/local/sbin/holdfastd", 0o755);
    copy(join(root, "deploy/systemd/holdfast.service"), "files/etc/systemd/system/holdfast.service");
    copy(join(root, "deploy/systemd/holdfast-users.conf"), "files/usr/local/lib/sysusers.d/holdfast-users.conf");
    copy(join(root, "deploy/systemd/holdfast-data.conf"), "files/usr/local/lib/tmpfiles.d/holdfast-data.conf");
    copy(join(root, "deploy/holdfast.conf"), "files/etc/holdfast/holdfast.conf");
  }
  put(
    "bin/enter",
    `#!/bin/sh\npid=$(cat "${work}/$1.pid")\nshift\n` +
      'exec nsenter --all --target "$pid" env -i PATH=/usr/local/sbin:/usr/local/bin:/usr/sbin:/usr/bin:/sbin:/bin sh -c "$*"\n',
    0o755,
  );
  if (!sshd) {
    console.log("note: there is no sshd, so nsenter stands in for SSH");
    put(
      "bin/ssh",
      '#!/bin/sh\nwhile [ "$1" = -o ]; do shift 2; done\nhost=${1#root@}\nshift\nexec enter "$host" "$@"\n',
      0o755,
    );
    return;
  }
  execFileSync("ssh-keygen", ["-q", "-t", "ed25519", "-N", "", "-f", join(work, "ssh-key")]);
  copy(join(work, "ssh-key"), "files/etc/drill/key", 0o600);
  copy(join(work, "ssh-key.pub"), "files/etc/drill/key.pub");
  put(
    "files/etc/drill/sshd.conf",
    "HostKey /etc/drill/key\nAuthorizedKeysFile /etc/drill/key.pub\nStrictModes no\nKexAlgorithms curve25519-sha256\n",
  );
  put("files/root/.bashrc", "");
  put("known-hosts", `* ${readFileSync(join(work, "ssh-key.pub"))}`);
  const ssh = execFileSync("sh", ["-c", "command -v ssh"], { encoding: "utf8" }).trim();
  put(
    "bin/ssh",
    `#!/bin/sh\nexec ${ssh} -F none -i ${work}/ssh-key -o IdentitiesOnly=yes -o BatchMode=yes -o UserKnownHostsFile=${work}/known-hosts "$@"\n`,
    0o755,
  );
}

export async function boot(id) {
  const group = join(cgroup, `${id}-${Date.now()}`);
  mkdirSync(group);
  const child = spawn(
    "sh",
    [
      "-c",
      `echo 0 >${group}/cgroup.procs && exec unshare --mount --pid --net --ipc --uts --cgroup --kill-child "$@"`,
      "sh",
      "bash",
      join(root, "tests/drills/lib/support/host.sh"),
      join(work, name(id)),
      name(id),
    ],
    { stdio: ["ignore", "ignore", "pipe"] },
  );
  // unshare prints a harmless error when its child is killed with SIGKILL.
  createInterface(child.stderr).on("line", (line) => line.includes("sigprocmask") || console.error(line));
  hosts.set(id, child);
  const pid = await until(() => readFileSync(`/proc/${child.pid}/task/${child.pid}/children`, "utf8").trim());
  put(`${name(id)}.pid`, pid);
  await until(() => readFileSync(`/proc/${pid}/comm`, "utf8") === "systemd\n");
  await must(
    `ip link add host${id} type veth peer name eth0 address 02:00:00:00:01:0${id} netns ${pid} && ip link set host${id} master lan up`,
  );
  await must(on(id, `ip address add 10.98.0.${id}/24 dev eth0 && ip link set eth0 up && ip link set lo up`));
  await until(async () => (await run(on(id, "systemctl is-active multi-user.target"))).status === 0);
  if (process.env.DRILL_DEB && id !== BALANCER)
    await must(on(id, "command -v holdfastd || dpkg --install /holdfast.deb"));
  if (sshd)
    await must(
      on(
        id,
        `echo u sshd | systemd-sysusers - && mkdir -p /run/sshd && usermod -p x root && ${sshd} -f /etc/drill/sshd.conf`,
      ),
    );
}

export async function powerOff(id) {
  await must(`ip link delete host${id}`);
  process.kill(Number(readFileSync(join(work, `${name(id)}.pid`), "utf8")), "SIGKILL");
  await once(hosts.get(id), "exit");
  hosts.delete(id);
}

/** Powers a host off, and deletes its disk. */
export async function destroy(id) {
  await powerOff(id);
  rmSync(join(work, name(id)), { recursive: true });
}

// --- The cluster ---

export const ca = () => readFileSync(join(dir, "ca.pem"));
export const key = () => readFileSync(join(dir, "admin.key"), "utf8").trim();

/** Waits until exactly the given nodes are connected voters, and each of them is ready. */
export async function whole(...ids) {
  for (const id of ids) {
    await until(
      async () => {
        const ask = async (what) =>
          JSON.parse(
            /^\{.*/m.exec(
              (
                await run(
                  `holdfastctl --json --url https://${name(id)}:9523 --ca ${dir}/ca.pem --key-file ${dir}/admin.key cluster ${what}`,
                )
              ).output,
            )[0],
          );
        const voters = (await ask("members")).members
          ?.filter((m) => m.connected && m.role !== "standby")
          .map((m) => m.id);
        const status = await ask("status");
        return String(voters) === String(ids) && status.ready && !status.recovering && !status.rejoining;
      },
      60000,
      300,
    );
  }
}

/** Runs the parts of a scenario in order, prints the totals and exits. */
export async function runDrill(...parts) {
  try {
    prepare();
    for (const part of parts) await part();
    console.log(`${passed} passed, 0 failed`);
    process.exit(0);
  } catch (error) {
    for (const id of hosts.keys())
      console.log(`--- ${name(id)}\n${(await run(on(id, "journalctl --no-pager --output cat --lines 15"))).output}`);
    console.log(error);
    console.log(`${passed} passed, 1 failed`);
    process.exit(1);
  }
}
