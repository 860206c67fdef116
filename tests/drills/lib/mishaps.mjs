// The cases of the mishaps drill.
import assert from "node:assert/strict";
import { mkdirSync, readFileSync, rmSync, symlinkSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { sleep, until } from "../../e2e/lib/harness.mjs";
import { Section, TOLD_MS, at, logged, problems, runbook, told, withMail } from "./support/operator.mjs";
import { boot, destroy, env, hosts, must, name, powerOff, run, runDrill, step, work } from "./support/site.mjs";

const ALL = [1, 2, 3];
const DATA = "/var/lib/holdfast/data";
const HISTORIES = "The nodes have different histories";
const LOSS = "Confirmed messages may be lost";
const LOST_MAJORITY = "A majority of the nodes is lost";
const ip = (id) => `10.98.0.${id}`;
const on = (id, command, input) => must(at(id, command), input);
const each = (ids, command) => Promise.all(ids.map((id) => on(id, command)));
const status = async (id) => JSON.parse(await on(id, "holdfastctl --json cluster status"));
const stop = (...ids) => each(ids, "systemctl stop holdfast");
const start = (...ids) => each(ids, "systemctl start --no-block holdfast");
const HOSTS = readFileSync(join(work, "hosts"), "utf8");

// --- The cluster and its messages ---

let confirmed; // The bodies that the queue must still have.

async function publish(prefix, count, options = "") {
  const bodies = Array.from({ length: count }, (_, i) => `${prefix}-${i}`);
  await must(`holdfastctl pub orders - ${options}`, `${bodies.join("\n")}\n`);
  return bodies;
}

const publishMore = async (prefix) => confirmed.push(...(await publish(prefix, 100)));

/** Replaces all hosts with a new cluster that has confirmed messages. prepare() runs on each host before its installation. */
async function install({ host = name, options = "", prepare = "true" } = {}) {
  await Promise.all([...hosts.keys()].map(destroy));
  rmSync(env.HOME, { recursive: true });
  mkdirSync(env.HOME);
  writeFileSync(join(work, "hosts"), HOSTS);
  await Promise.all(ALL.map(boot));
  await each(ALL, `mkdir -p /var/lib/holdfast && ${prepare}`);
  await must(`holdfastctl setup create ${ALL.map(host).join(" ")} --set drain-secs=0 ${options}`);
  for (const id of ALL)
    await must(`ssh root@${name(id)} holdfastctl setup install - <holdfast-cluster/${host(id)}.bundle`);
  await must("holdfastctl queue create orders");
  confirmed = [];
  await publishMore("first");
  await healthy();
}

/** Waits until three ready nodes are voters, and have no problem. Waiting messages are not one in this drill. */
async function healthy() {
  await until(
    async () => {
      for (const id of ALL) assert.ok((await status(id)).ready, `node ${id} is not ready`);
      const { members } = JSON.parse(await must("holdfastctl --json cluster members"));
      assert.equal(members.filter((m) => m.connected && m.role !== "standby").length, 3);
      const reply = JSON.parse(await must("holdfastctl --json problems"));
      assert.deepEqual(
        reply.problems.filter(({ queue }) => queue === undefined),
        [],
      );
      return true;
    },
    TOLD_MS,
    500,
  );
}

async function consume(count, prefix = "") {
  const output = await must(`${prefix} holdfastctl sub orders --count ${count} --timeout 60s 2>/dev/null`);
  return output.trim().split("\n").sort();
}

/** Checks that the cluster is healthy again, accepts messages, and has exactly the confirmed ones. */
async function verify() {
  await healthy();
  await publishMore("last");
  assert.deepEqual(await consume(confirmed.length), confirmed.sort());
  await told(0, "holdfastctl --json queue show orders", /"messages":0\b/);
}

/** Silently drops the packets between a node and the other nodes. Returns a function that ends that. */
async function isolate(id) {
  const others = ALL.filter((other) => other !== id);
  const neighbours = (verb, more) =>
    Promise.all(
      others.flatMap((other) => [
        on(id, `ip neighbour ${verb} ${ip(other)} dev eth0 ${more}`),
        run(at(other, `ip neighbour ${verb} ${ip(id)} dev eth0 ${more}`)),
      ]),
    );
  await neighbours("replace", "lladdr 02:00:00:00:00:00");
  return () => neighbours("delete", "");
}

/** Runs a command on the operator's machine while a node changes no file. */
async function frozen(id, command) {
  await on(id, "systemctl kill --signal STOP holdfast");
  await must(command);
  await on(id, "systemctl kill --signal CONT holdfast");
}

async function readdress(changes) {
  for (const [id, to] of changes) await on(id, `ip address flush dev eth0 && ip address add ${ip(to)}/24 dev eth0`);
  await each([0, ...ALL], "ip neighbour flush all");
}

/** Makes a node the leader, and returns its term. */
const leadBy = (id) =>
  until(
    async () => {
      const { role, serving, term } = await status(id);
      if (role !== "leader") await on(id, `holdfastctl cluster step-down --to ${id}`);
      return role === "leader" && serving && term;
    },
    TOLD_MS,
    500,
  );

/** Ends the problem possible-loss of a node as the runbook says. */
async function dismissLoss(id, ...patterns) {
  const output = await problems(
    0,
    new RegExp(`critical +node ${id}.*\\n +(Confirmed messages may be missing|Messages of durability 2 are safe)`),
    ...patterns,
  );
  const section = runbook(LOSS);
  await section.run(id, section.blocks[0], { PATH: /\/var\S+\/(quarantine|loss)-[\w-]+/.exec(output)[0] });
}

/** Empties a node after a recovery, and makes it a member again. */
async function addAgain(id) {
  await runbook(HISTORIES).run(id, ["systemctl stop holdfast", `mv ${DATA} ${DATA}.old`, "systemctl start holdfast"]);
  await must(`holdfastctl cluster add ${id} ${name(id)}:9453`);
}

// --- Faults of the network and of one machine ---

/** Checks that holdfastctl skips node 1, which is first in its context, once that node rejects access keys. */
async function toolWorks() {
  await logged(1, "event=keys.suspended");
  assert.match((await run("holdfastctl problems")).output, /critical +node 1|has two voters/);
  assert.match(await must("holdfastctl status"), /^ +[23] +leader /m);
  await publishMore("meanwhile");
}

async function cutOff() {
  await install();
  const heal = await isolate(1);
  await problems(0, /critical +node 1/, /cannot connect to node1.example.net:9453, because it does not answer/);
  await toolWorks();
  await heal();
}

async function removed() {
  await install();
  await must("holdfastctl cluster remove 1 --yes");
  const output = await problems(1, /It was removed from the cluster/, /Stop this node.*\/etc\/holdfast.*setup invite/);
  assert.doesNotMatch(output, /recover|unreachable/i);
  await problems(0, /two voters/);
  await toolWorks();
  await stop(1);
  await on(1, `mv /etc/holdfast ${DATA} /root`);
  const section = new Section("upgrade.md", "Add a node");
  await section.run(0, section.blocks[0], { node4: "node1" });
}

async function dnsDown() {
  await install();
  await each(ALL, "echo 127.0.0.1 localhost >/etc/hosts && : >/etc/resolv.conf");
  await publishMore("on the old links");
  await stop(...ALL);
  await start(...ALL);
  await told(0, "holdfastctl status", ...ALL.map((id) => new RegExp(`${name(id)}.*leader`)));
  await problems(1, /has no leader/, /node2.example.net:9453, because the name does not resolve/, /repair DNS/);
  await Promise.all(ALL.map((id) => on(id, "cat >/etc/hosts", HOSTS)));
}

async function swappedAddresses() {
  await install();
  await readdress([
    [2, 3],
    [3, 2],
  ]);
  await problems(
    1,
    /node2.example.net:9453, because another node or cluster answers/,
    /Give the node its address back/,
  );
  await readdress([
    [2, 2],
    [3, 3],
  ]);
}

async function refusedCertificate() {
  await install();
  await on(2, "echo garbage >/etc/holdfast/cluster.pem && systemctl reload holdfast");
  await problems(0, /node 2.*\n +The node has refused to reload cluster-cert/, /certificate.refused/);
  await logged(2, "event=certificate.refused");
  await runbook("A certificate expires").run(0, "holdfastctl setup renew");
}

async function noInodes() {
  await install({ prepare: "mount -t tmpfs -o size=900m,nr_inodes=500 tmpfs /var/lib/holdfast" });
  await on(2, "mkdir /var/lib/holdfast/other && cd /var/lib/holdfast/other && seq 500 | xargs touch 2>/dev/null; true");
  // More than two log segments make the node use its reserve.
  await must("holdfastctl queue create large");
  await must("holdfastctl pub large -", `${"x".repeat(1000000)}\n`.repeat(40));
  const output = await problems(0, /critical +node 2.*\n +The file system has run out of inodes, with \d+ MiB free/);
  assert.doesNotMatch(output, /The disk is full/);
  await publishMore("meanwhile");
  assert.match(await runbook("A disk is full").run(2, "du --inodes -x /var/lib/holdfast"), /^4\d\d\s+\S+other$/m);
  await on(2, "rm -r /var/lib/holdfast/other");
}

async function lateAddress() {
  await install();
  await on(2, "sed -i 's/^cluster-listen *=.*/cluster-listen = 10.98.0.2:9453/' /etc/holdfast/holdfast.conf");
  await stop(2);
  await on(2, "ip address flush dev eth0");
  await start(2);
  await until(
    async () => Number(await on(2, "systemctl show --value --property NRestarts holdfast")) > 12,
    TOLD_MS,
    500,
  );
  await problems(0, /node2.example.net:9453, because it does not answer/);
  await logged(2, "10.98.0.2:9453");
  await publishMore("meanwhile");
  await readdress([[2, 2]]);
}

async function unreadLogs() {
  const unit = "/etc/systemd/system/holdfast.service.d";
  await install();
  for (const id of ALL) {
    await on(id, "mkfifo /run/log-pipe && systemd-run --unit pipe sh -c 'exec sleep infinity <>/run/log-pipe'");
    await on(id, `mkdir ${unit} && cat >${unit}/pipe.conf`, "[Service]\nStandardError=file:/run/log-pipe\n");
    await on(id, "systemctl daemon-reload && systemctl restart holdfast");
    await healthy();
  }
  for (const id of ALL)
    await told(id, "dd if=/dev/zero of=/run/log-pipe oflag=nonblock bs=1 count=1M", /Resource temporarily unavailable/);
  const terms = {};
  for (const id of [1, 2, 3, 1]) {
    terms[id] = await leadBy(id);
    await publishMore(`term ${terms[id]}`);
  }
  await healthy();
  await each(ALL, "systemd-run --unit reader sh -c 'exec cat /run/log-pipe >/run/log-text'");
  for (const id of ALL)
    await told(id, `grep -ao 'event=leader.elected term=${terms[id]} ' /run/log-text`, /^event=leader/);
}

// --- Losses ---

const takeSnapshot = (...ids) => Promise.all(ids.map((id) => frozen(id, at(id, `cd /root && cp -a ${DATA} snapshot`))));
const rollBack = (...ids) => each(ids, `rm -r ${DATA} && cd /root && mv snapshot ${DATA}`);

async function oneSnapshot() {
  await install();
  await takeSnapshot(2);
  await publishMore("newer");
  await stop(2);
  await rollBack(2);
  const section = runbook("A machine was rolled back to a snapshot");
  await section.run(2, section.blocks[0]);
}

/** The operator notices the rollback of a majority before those nodes have started. */
async function twoSnapshotsNoticed() {
  await install();
  await takeSnapshot(1, 2);
  await leadBy(3);
  await publishMore("newer");
  await stop(...ALL);
  await rollBack(1, 2);
  const section = runbook(LOST_MAJORITY);
  await section.run(3, section.blocks[0]);
  for (const id of [1, 2]) await addAgain(id);
  await dismissLoss(3, /'cluster recover'/);
}

/** Rolls nodes 1 and 2 back while node 3 is away. away() returns the function that brings it back. */
async function twoSnapshots(away) {
  await install();
  await takeSnapshot(1, 2);
  await publish("newer", 500);
  await until(async () => (await status(3)).applied_index >= (await status(1)).applied_index);
  const bringBack = await away();
  const { term } = await status(1);
  await stop(1, 2);
  await rollBack(1, 2);
  await start(1, 2);
  await withMail(async (mailed) => {
    // With an older term, the two nodes would follow node 3, and nothing would be lost.
    for (let id = 1; (await until(() => status(1))).term <= term + 1; id = 3 - id) await leadBy(id);
    await publishMore("after the rollback");
    await bringBack();
    await mailed(/CRITICAL Node 3: possible loss/);
  });
  await logged(3, "event=data.possible_loss");
  await leadBy(3);
  await leadBy(1);
  await problems(0, /The old files are in \/var\/lib\/holdfast\/data\/quarantine-/);
  await runbook(LOSS).run(3, "holdfastctl data check PATH", { PATH: `${DATA}/quarantine-*` });
  await dismissLoss(3, /rolled back to a snapshot/);
  await on(3, "grep -rq newer-499 /var/lib/holdfast/quarantine-*");
}

async function gracePeriod() {
  const newBoot = "cat /proc/sys/kernel/random/uuid >/etc/boot-id";
  await install({ prepare: newBoot, options: "--set boot-id-file=/etc/boot-id" });
  await leadBy(1);
  await stop(3);
  // The copy stands for the part of node 2's log that an fsync has covered when its machine crashes.
  await takeSnapshot(2);
  await publish("unsynced", 100, "--durability 1");
  await each([1, 2], "systemctl kill --signal STOP holdfast");
  await powerOff(1);
  await on(2, "systemctl stop --no-block holdfast && systemctl kill --signal KILL holdfast; systemctl stop holdfast");
  await rollBack(2);
  await on(2, newBoot);
  await start(2, 3);
  await withMail((mailed) => mailed(/CRITICAL Node 2: possible loss/));
  await logged(2, "event=data.possible_loss");
  await publishMore("after the vote");
  await boot(1);
  await dismissLoss(2, /recovery-grace-secs/, /durability 1/);
}

async function powerCut() {
  const newBoot = "cat /proc/sys/kernel/random/uuid >/etc/boot-id";
  await install({ prepare: newBoot, options: "--set boot-id-file=/etc/boot-id" });
  await each(ALL, newBoot);
  await Promise.all(ALL.map(powerOff));
  await Promise.all(ALL.map(boot));
  await healthy();
  for (const id of ALL) assert.doesNotMatch(await on(id, `ls ${DATA}`), /loss|quarantine/);
}

// --- Procedures ---

async function renumbered() {
  const moved = (id) => ip(10 + id);
  await install({ host: ip });
  await readdress(ALL.map((id) => [id, 10 + id]));
  for (const id of ALL) symlinkSync(`${name(id)}.pid`, join(work, `${moved(id)}.pid`));
  await problems(1, /has no leader/, /10.98.0.2:9453, because it does not answer/);
  const section = runbook("The nodes have new addresses");
  const [inspect, recover, empty, add, renew] = section.blocks;
  const ends = [];
  for (const id of ALL) {
    await section.run(id, inspect);
    ends.push({ id, ...JSON.parse(await on(id, `holdfastctl --json data check ${DATA}`)) });
    await on(id, "sed -i -E 's/10\\.98\\.0\\.([123])\\b/10.98.0.1\\1/g' /etc/holdfast/holdfast.conf");
  }
  const [chosen, ...others] = ends
    .sort((a, b) => b.last_term - a.last_term || b.last_index - a.last_index)
    .map((e) => e.id);
  await section.run(chosen, recover, { ID: chosen, HOST: moved(chosen) });
  await Promise.all(others.map((id) => section.run(id, empty)));
  for (const id of others) await section.run(chosen, add, { ID: id, HOST: moved(id) });
  await section.run(0, renew, { "HOST...": ALL.map(moved).join(" ") });
  await dismissLoss(chosen, /'cluster recover'/);
}

async function lostSetupDirectory() {
  await install();
  await must(
    "cp holdfast-cluster/ca.pem client-ca.pem && cp holdfast-cluster/admin.key client.key && rm -r holdfast-cluster .config",
  );
  const section = runbook("The setup directory is lost");
  const [create, secrets, append, trust, renew] = section.blocks;
  await section.run(0, create, { "HOST...": `${ALL.map(name).join(" ")} --set drain-secs=0` });
  await section.run(0, [...secrets, ...append], { HOST: name(1), "OLD-CA.pem": "client-ca.pem" });
  for (const id of ALL) await section.run(0, trust, { HOST: name(id) });
  await section.run(0, renew);
  await must(
    `holdfastctl pub old-key --url wss://${name(3)}:9443/orders --ca holdfast-cluster/ca.pem --key-file client.key`,
  );
  confirmed.push("old-key");
  await on(2, "systemctl restart holdfast"); // New links must work with the new certificates.
}

// --- Copies of a cluster ---

/** Restarts all nodes without their volumes. */
async function loseVolumes(change = "true") {
  const fstab = "echo /srv/volume /var/lib/holdfast none bind,noauto >/etc/fstab";
  await install({ prepare: `mkdir /srv/volume && ${fstab} && mount /var/lib/holdfast` });
  await each(ALL, change);
  await Promise.all(ALL.map(powerOff));
  await Promise.all(ALL.map(boot));
}

const mountVolume = (id) =>
  runbook(HISTORIES).run(id, ["systemctl stop holdfast", "mount /var/lib/holdfast", "systemctl start holdfast"]);

async function missingVolumes() {
  await loseVolumes();
  await problems(1, /No member has data/, /Mount the data volume/);
  await mountVolume(1);
  await problems(1, /has no leader.*\n.*them started without data.*\n +Check that the data volumes are mounted/);
  for (const id of [2, 3]) await mountVolume(id);
}

/** The nodes of Compose and Helm have no one-time key, so they create an empty cluster. */
async function emptyCluster() {
  await loseVolumes("sed -i /^one-time-admin-key-file/d /etc/holdfast/holdfast.conf");
  await told(2, "holdfastctl status", /leader/, /no problems/);
  // Raft would prefer the empty cluster's log for its higher term.
  for (const id of [1, 2, 3, 1, 2, 3]) await leadBy(id);
  await mountVolume(1);
  for (const id of [1, 2]) {
    await problems(id, /critical.*\n +The nodes have the data of different clusters/, /mount the right volume/);
    await told(id, "holdfastctl status", /data of different clusters/);
    await logged(id, "event=cluster.other_history");
  }
  for (const id of [2, 3]) await mountVolume(id);
}

async function rehearsal() {
  await install({ options: "--dns mq.example.net" });
  await boot(4);
  await must("holdfastctl backup holdfast.backup");
  const section = new Section("backup.md", "Rehearse a restore");
  const commands = section.blocks[0];
  const output = await section.run(0, commands, { "test1.example.net": name(4) });
  const enter = `${commands.at(-1)} &&`;
  assert.doesNotMatch(output + (await must(`${enter} env && holdfastctl status`)), /mq\.example|node[123]\.example/);
  assert.deepEqual(await consume(confirmed.length, enter), confirmed.sort());
}

async function lostNodesReturn() {
  await install();
  await leadBy(1);
  await Promise.all([2, 3].map(powerOff));
  await stop(1);
  const section = runbook(LOST_MAJORITY);
  await section.run(1, section.blocks[0]);
  await withMail(async (mailed) => {
    await mailed(/CRITICAL Node 1: possible loss/);
    await Promise.all([2, 3].map(boot));
    await mailed(/CRITICAL Cluster: other history/);
  });
  for (const id of ALL) await problems(id, /One side has run 'cluster recover'/);
  for (const id of ALL) {
    const url = `--url wss://${name(id)}:9443/orders --ca holdfast-cluster/ca.pem --key-file holdfast-cluster/admin.key`;
    const { status, output } = await run(`timeout 10 holdfastctl pub to-${id} --reconnect 0 ${url}`);
    assert.equal(status === 0, id === 1, output);
  }
  confirmed.push("to-1");
  await publishMore("meanwhile");
  for (const id of [2, 3]) await addAgain(id);
  await dismissLoss(1, /'cluster recover'/);
}

async function clones() {
  await install();
  for (const id of ALL)
    await frozen(id, `mkdir ${work}/${name(id + 4)} && cp -a ${work}/${name(id)}/upper ${work}/${name(id + 4)}`);
  await healthy();
  const { term } = await status(1);
  await Promise.all([5, 6, 7].map(boot));
  await problems(0, /A copy of the node connects from 10.98.0.[567]/, /Stop the copy/);
  for (let i = 0; i < 10; i++) await Promise.all([publishMore(`meanwhile ${i}`), sleep(1000)]);
  assert.equal((await status(1)).term, term, "the clones have caused an election");
  await stop(5, 6, 7);
}

const CASES = {
  "cut-off": cutOff,
  removed,
  "dns-down": dnsDown,
  "swapped-addresses": swappedAddresses,
  "refused-certificate": refusedCertificate,
  "no-inodes": noInodes,
  "late-address": lateAddress,
  "unread-logs": unreadLogs,
  "one-snapshot": oneSnapshot,
  "two-snapshots-noticed": twoSnapshotsNoticed,
  "two-snapshots": () => twoSnapshots(() => isolate(3)),
  "two-snapshots-third-stopped": () => twoSnapshots(() => stop(3).then(() => () => start(3))),
  "grace-period": gracePeriod,
  "power-cut": powerCut,
  renumbered,
  "lost-setup-directory": lostSetupDirectory,
  "missing-volumes": missingVolumes,
  "empty-cluster": emptyCluster,
  rehearsal,
  "lost-nodes-return": lostNodesReturn,
  clones,
};

const chosen = process.argv.length > 4 ? process.argv.slice(4) : Object.keys(CASES);
if (!chosen.every((title) => Object.hasOwn(CASES, title))) {
  console.error(`the cases are: ${Object.keys(CASES).join(" ")}`);
  process.exit(2);
}
await runDrill(...chosen.map((title) => () => step(title, () => CASES[title]().then(verify))));
