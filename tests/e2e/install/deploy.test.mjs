// Tests the scripts in deploy/: the version string, the sources of the Raft library, the dependencies on other
// systems, the checks of a rolling upgrade, and the warnings of local-cluster.
import assert from "node:assert/strict";
import { execFile, spawnSync } from "node:child_process";
import { copyFileSync, mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { createServer } from "node:http";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { after, before, test } from "node:test";
import { Cluster, program, root } from "../lib/harness.mjs";

let cluster;
let workDir;
before(
  async () => {
    workDir = mkdtempSync(join(tmpdir(), "holdfast-deploy-"));
    cluster = await Cluster.up({ nodes: 3 });
  },
  { timeout: 120000 },
);
after(() => {
  cluster?.down();
  rmSync(workDir, { recursive: true, force: true });
});

const run = (command, args, options) => spawnSync(command, args, { encoding: "utf8", timeout: 120000, ...options });

test("the version names the commit and marks local changes, also in a source archive without git", () => {
  const tree = join(workDir, "tree");
  mkdirSync(join(tree, "deploy/packaging"), { recursive: true });
  for (const file of ["deploy/packaging/project.conf", "deploy/packaging/version", ".gitattributes"])
    copyFileSync(join(root, file), join(tree, file));
  writeFileSync(join(tree, "deploy/packaging/commit"), "$Format:%ct %h$\n"); // This is the file's content in git.
  const version = (at = tree) => run(join(at, "deploy/packaging/version"), []).stdout.trim();
  const git = (...args) => {
    const r = run("git", ["-C", tree, "-c", "user.name=a", "-c", "user.email=a@example.net", ...args], {
      env: { ...process.env, GIT_COMMITTER_DATE: "1797497303 +0100" },
    });
    assert.equal(r.status, 0, r.stderr);
    return r.stdout.trim();
  };
  const release = version();
  assert.match(release, /^\d+\.\d+\.\d+$/, "no repository, no commit");
  git("init", "-q");
  assert.equal(version(), release, "no commit yet");
  git("add", "-A");
  git("commit", "-qm", "one");
  const committed = `${release}+20261217084823.${git("rev-parse", "--short", "HEAD")}`;
  assert.equal(version(), committed);
  writeFileSync(join(tree, "new"), "not a part of it\n");
  assert.equal(version(), committed);
  const archive = join(workDir, "archive");
  mkdirSync(archive);
  git("archive", "-o", join(workDir, "a.tar"), "HEAD");
  assert.equal(run("tar", ["-xf", join(workDir, "a.tar"), "-C", archive]).status, 0);
  assert.equal(version(archive), committed, "of an archive without git");
  writeFileSync(join(tree, "deploy/packaging/commit"), "changed\n");
  assert.equal(version(), `${committed}+`);
});

/** Creates a directory of shell scripts from {name: body}, and returns a PATH in which they replace the real programs. */
function pathWith(scripts) {
  const directory = mkdtempSync(join(workDir, "bin-"));
  for (const [name, body] of Object.entries(scripts))
    writeFileSync(join(directory, name), `#!/bin/sh\n${body}\n`, { mode: 0o755 });
  return `${directory}:${process.env.PATH}`;
}

test("build-raft falls back to the upstream URL, and accepts only a pinned checksum", async (t) => {
  const script = join(root, "deploy/build-raft");
  const cached = run(script, ["--download-only"]);
  assert.equal(cached.status, 0, cached.stderr);
  const tarball = readFileSync(cached.stdout.trim());
  const server = createServer((request, response) => {
    if (request.url === "/moved") response.writeHead(302, { location: "/good" }).end();
    else if (request.url === "/good") response.end(tarball);
    else if (request.url === "/short") response.end(tarball.subarray(0, -1));
    else response.writeHead(404).end();
  });
  await new Promise((done) => server.listen(0, "127.0.0.1", done));
  t.after(() => server.close());
  const cache = join(workDir, "cache");
  const env = { PATH: pathWith({ "apt-get": "exit 100" }), XDG_CACHE_HOME: cache };
  const download = (path, ...args) =>
    new Promise((done) =>
      execFile(
        script,
        ["--download-only", ...args],
        { env: { ...env, HOLDFAST_RAFT_URL: `http://127.0.0.1:${server.address().port}${path}` } },
        (error, stdout, stderr) => done({ status: error?.code ?? 0, stdout, stderr }),
      ),
    );

  for (const [args, message] of [
    [["/missing"], /cannot download .*HOLDFAST_RAFT_TARBALL/],
    [["/short"], /does not have the pinned SHA-256/],
    [["/good", "--tarball", script], /build-raft does not have the pinned SHA-256/],
    [["/good", "--tarball", join(workDir, "absent")], /cannot read the file/],
  ]) {
    const failure = await download(...args);
    assert.equal(failure.status, 1);
    assert.match(failure.stderr, message);
    assert.deepEqual(readdirSync(join(cache, "holdfast")), []);
  }
  assert.equal((await download("/missing", "--tarball", cached.stdout.trim())).stdout, cached.stdout);
  const fetched = await download("/moved");
  assert.equal(fetched.status, 0, fetched.stderr);
  assert.ok(readFileSync(fetched.stdout.trim()).equals(tarball));
  assert.equal((await download("/missing")).stdout, fetched.stdout, "the second run uses the cache");
});

test("install-deps names the missing packages of each distribution", () => {
  const missing = (release, scripts, purpose = "build") => {
    writeFileSync(join(workDir, "os-release"), release);
    return run(join(root, "deploy/install-deps"), ["--check", purpose], {
      env: { PATH: pathWith(scripts), HOLDFAST_OS_RELEASE: join(workDir, "os-release") },
    });
  };
  const withoutYajl = { "pkg-config": 'test "$2" != yajl' };
  assert.match(missing('ID="rocky"\nID_LIKE="rhel centos fedora"\n', withoutYajl).stderr, /dnf install yajl-devel\n$/);
  assert.match(
    missing('ID="opensuse-leap"\nID_LIKE="suse opensuse"\n', withoutYajl).stderr,
    /zypper install libyajl-devel\n$/,
  );
  assert.match(missing("ID=gentoo\n", withoutYajl).stderr, /development files: yajl\n$/);
  assert.equal(missing("ID=arch\n", withoutYajl).status, 1);
  assert.equal(missing("ID=arch\n", { "pkg-config": "true" }).status, 0);
  for (const version of ["12.4+deb12u11", "12ubuntu4.7", "13.8", "13ubuntu10"]) {
    const { stderr } = missing("ID=debian\n", { "dpkg-query": `test "$3" = base-files && echo ${version}` });
    assert.match(stderr, version.startsWith("13") ? / tzdata tzdata-legacy\n/ : / tzdata\n/);
  }
  for (const file of ["deploy/debian/control", "deploy/container/Containerfile"])
    assert.match(readFileSync(join(root, file), "utf8"), /tzdata-legacy \| base-files \(<< 13\)/, file);
  const nothingInstalled = { "dpkg-query": "false" };
  assert.match(missing("ID=debian\n", nothingInstalled, "extra").stderr, /missing: binutils .* chromium/);
  assert.match(missing("ID=debian\n", nothingInstalled, "test").stderr, /missing: binutils .* check /);
  assert.doesNotMatch(missing("ID=debian\n", nothingInstalled, "test").stderr, /chromium|haproxy|valgrind|clang-rt/);
  assert.doesNotMatch(missing("ID=debian\n", nothingInstalled, "extra").stderr, /clang-tidy|llvm/);
  assert.match(missing("ID=debian\n", nothingInstalled, "analysis").stderr, /chromium .* clang-tidy-22 llvm-22/);
  assert.match(
    missing("ID=ubuntu\nID_LIKE=debian\n", nothingInstalled, "extra").stderr,
    /missing: binutils (?!.*(chromium|clang))/,
  );
});

test("the README's commands stop at an old toolchain, and name the version and where to get it", () => {
  const stop = (command, scripts) => {
    const result = run(join(root, command), [], { env: { PATH: pathWith(scripts), HOME: workDir } });
    assert.equal(result.status, 1);
    return result.stderr;
  };
  for (const command of ["deploy/quickstart", "tests/run"]) {
    assert.match(stop(command, { gcc: "echo 12" }), /GCC 16 or later, but gcc is version 12\. .*deploy\/toolchain/);
    assert.match(stop(command, { gcc: "exit 127" }), /GCC 16 or later, but gcc does not run/);
    assert.match(stop(command, { python3: "echo Python 3.9.2" }), /Python 3\.15 .* version 3\.9\.2\. .*python\.org/);
  }
  assert.match(stop("tests/run", { node: "echo v20.19.0" }), /Node\.js 26 .* version 20\.19\.0\. .*nodejs\.org/);
  const env = {
    PATH: pathWith({
      gcc: "echo 17",
      python3: "echo Python 3.15.0",
      go: "echo go version go1.100",
      java: "echo openjdk 25 2025-09-16",
    }),
  };
  const accepted = run(join(root, "deploy/check-toolchain"), ["gcc", "python", "go", "java"], { env });
  assert.equal(accepted.status, 0, accepted.stderr);
});

test("a failed installation of the toolchains does not put the current directory on PATH", () => {
  const env = { PATH: pathWith({ micromamba: "exit 1" }), HOME: workDir };
  const result = run("bash", ["-c", 'PATH=$(deploy/toolchain):$PATH; echo "$? $PATH"'], { cwd: root, env });
  assert.match(result.stderr, /micromamba could not install/);
  assert.match(result.stdout, /^1 \//);
});

test("the server needs only the part of libevent that the image contains", (t) => {
  const { stdout } = run("readelf", ["--dynamic", program("server", "holdfastd")]);
  if (/lib[at]san/.test(stdout)) return t.skip("the server has a sanitizer");
  assert.match(stdout, /\[libevent_core-/);
  assert.doesNotMatch(stdout, /\[libevent-/);
});

test("both programs and the nodes report the same version", async () => {
  const [, version] = run(program("server", "holdfastd"), ["--version"]).stdout.match(/^holdfastd (\S+)\n$/);
  assert.equal(run(program("ctl", "holdfastctl"), ["--version"]).stdout, `holdfastctl ${version}\n`);
  const page = await (await fetch(`${cluster.info.nodes[0].metrics}/status`)).json();
  const status = cluster.ctl(1, "cluster", "status");
  assert.deepEqual([page.version, status.version, page.started_ms], [version, version, status.started_ms]);
  assert.ok(Math.abs(Date.now() - status.started_ms) < 600000, `started at ${status.started_ms}`);
});

test("rolling succeeds only if every node was restarted with the installed version", () => {
  const again = `${root}/deploy/local-cluster stop $N --dir ${cluster.dir} && ${root}/deploy/local-cluster start $N --dir ${cluster.dir}`;
  const rolling = (action) =>
    run(join(root, "deploy/rolling"), [
      "--via",
      "env N={} sh -c",
      "--do",
      action,
      "--ctl",
      `${program("ctl", "holdfastctl")} --socket ${cluster.dir}/node$N/control.sock`,
      "1",
      "2",
      "3",
    ]);
  const started = () => [1, 2, 3].map((id) => cluster.ctl(id, "cluster", "status").started_ms);
  const before = started();
  const nothing = rolling("true");
  assert.equal(nothing.status, 1, nothing.stdout);
  assert.match(
    nothing.stderr,
    /^rolling: \d was not restarted by 'true': the old process of version \S+ is still running .*without --do/,
  );
  assert.deepEqual(started(), before);
  const other = rolling(`: ./holdfast_99.0_amd64.deb; ${again}`);
  assert.equal(other.status, 1, other.stdout);
  assert.match(other.stderr, /^rolling: \d was restarted, but runs version \S+, not 99\.0, which was installed/);
  const good = rolling(again);
  assert.equal(good.status, 0, good.stderr);
  assert.match(good.stdout, /\ndone: 3 nodes, version \S+, unchanged\n$/);
  started().forEach((ms, i) => assert.ok(ms > before[i]));
  const { version } = cluster.ctl(1, "cluster", "status");
  const twice = rolling(`false ./holdfast_${version}_amd64.deb`);
  assert.equal(twice.status, 0, twice.stderr);
  assert.match(twice.stdout, /1: already runs version \S+\n/);
});

/** Runs a dry run of deploy/rolling against nodes that all claim to be the leader. A node's name is its id and a suffix. */
const rollingLeaders = (...nodes) =>
  run(join(root, "deploy/rolling"), [
    "--dry-run",
    "--via",
    "env N={} sh -c",
    "--ctl",
    `printf '{"node":%.1s,"role":"leader","leader":1,"ready":true}' $N; :`,
    ...nodes,
  ]);

test("rolling skips no node if the leader changes during its checks", () => {
  assert.equal(rollingLeaders("1", "2", "3").stdout, "order: 1 2 3\n");
});

test("rolling rejects two names of one node, and a name that could add arguments or commands", () => {
  assert.match(rollingLeaders("1", "2", "1.example.net").stderr, /1 and 1.example.net are both node 1/);
  for (const name of ["1 -oProxyCommand=id", "1;id", "1$(id)", "1\n", ""]) {
    const result = rollingLeaders(name);
    assert.equal(result.status, 2, name);
    assert.match(result.stderr, /is not a valid node/);
  }
});

const localCluster = (...args) => run(join(root, "deploy/local-cluster"), [...args, "--dir", cluster.dir]);

test("the pid file contains only the process id", () => {
  const { pid } = JSON.parse(localCluster("up", "--json").stdout).nodes[0];
  assert.equal(readFileSync(join(cluster.dir, "node1/pid"), "utf8"), `${pid}\n`);
});

test("up reports the --set values that are not in effect yet, and how to apply them", () => {
  const set = ["up", "--set", "max-messages=7", "--set", "lease-secs=2m", "--set", "drain-secs=0"];
  const first = localCluster(...set);
  assert.equal(first.status, 0, first.stderr);
  assert.match(
    first.stderr,
    /node 1, 2, 3 did not read the new configuration.*local-cluster stop ID --dir \S+, then start ID\n/,
  );
  const [, command] = first.stderr.match(/queue demo keeps max-messages=\d+ lease-secs=30, .*To change it: (.*)\n/);
  assert.equal(run("sh", ["-c", command]).status, 0, command);
  for (const id of ["1", "2", "3"])
    for (const verb of ["stop", "start"]) assert.equal(localCluster(verb, id).status, 0);
  assert.deepEqual([localCluster(...set).stderr, localCluster("up").stderr], ["", ""]);
  assert.match(
    localCluster("up", "--set", "cluster-token=other").stderr,
    /cluster-token cannot be changed in a cluster that has data/,
  );
});

test("starting a removed node reports that it was removed", async () => {
  const leader = await cluster.waitLeader();
  const id = String((leader % 3) + 1);
  cluster.ctl(leader, "cluster", "remove", id, "--yes");
  assert.equal(localCluster("stop", id).status, 0);
  const r = localCluster("start", id);
  assert.equal(r.status, 1);
  assert.match(r.stderr, new RegExp(`^local-cluster: node ${id} was removed from the cluster .*ADDING A NODE`));
  const up = localCluster("up");
  assert.equal(up.status, 0, up.stderr);
  assert.match(up.stderr, new RegExp(`node ${id} was removed from the cluster`));
});
