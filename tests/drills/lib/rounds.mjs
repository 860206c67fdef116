// The rounds of the crashpoints drill. A round is the workload of the victim node from start to stop. check() verifies
// the node after it was killed anywhere in the round and restarted.
import { spawnSync } from "node:child_process";
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { RESIDENT_BYTES, segmentFiles } from "./backlog.mjs";
import { Over, server, sleep, tracer, until } from "./victim.mjs";

// Three LARGE bodies exceed one segment of 16 MiB. A MEDIUM body then spans the range in which the snapshot can be due,
// which is the last ninth of snapshot-min-bytes. A few large messages need few system calls. Each is deleted
// immediately, so the snapshot has at most the last one.
const LARGE = "x".repeat(5800000);
const MEDIUM = "x".repeat(2600000);
export const SET = {
  "snapshot-min-bytes": 19900000,
  "max-ws-msg-len": 6 << 20,
  "election-timeout-ms": 400,
  "heartbeat-interval-ms": 50,
};
const SMALL = "s".repeat(100);
const SEGMENTS_MAX = 7;
const DAMAGE =
  /event=(disk\.damaged|disk\.refused|disk\.quarantine_failed|raft\.conflict|raft\.refused|node\.fatal)\b.*/g;

/** Records the messages that were confirmed as stored or as deleted. Any other message may or may not exist. */
export class Ledger {
  there = new Set();
  gone = new Set();

  /** Publishes through an admin connection. Returns the id, or null if the publish was not confirmed. */
  async publish(w, child, durability, body = SMALL) {
    const reply = await this.#ask(w, child, { cmd: "addmsg", body, durability });
    if (reply?.status !== "Success.") return null;
    if (durability > 0) this.there.add(reply.id);
    return reply.id;
  }

  async remove(w, child, id) {
    this.there.delete(id);
    const reply = await this.#ask(w, child, { cmd: "delmsg", id });
    if (reply?.status === "Success.") this.gone.add(id);
  }

  async #ask(w, child, request) {
    const admin = await w.link("admin", child);
    const asked = admin.request(request).catch(() => null);
    const reply = await (child ? Promise.race([asked, child.over]) : asked);
    if (child?.isOver) throw new Over();
    return reply;
  }

  /** Connects a subscriber and acknowledges count messages. */
  async acknowledge(w, child, count = 2) {
    const arrived = [];
    w.links.get("subscriber")?.drop("bye"); // Left over from a run that was killed here.
    const link = await w.link(
      "subscriber",
      child,
      { capacity: 20 },
      (frame) => frame.body !== undefined && arrived.push(frame.id),
    );
    for (let i = 0; i < count; i++) {
      await until(() => arrived.length > 0 || link.shut, "a delivery", child);
      if (link.shut) return;
      const id = arrived.shift();
      this.there.delete(id);
      const reply = await link.request({ id, ack: 1 }).catch(() => null);
      if (reply?.status === "Success.") this.gone.add(id);
    }
    await link.request({ logout: true }).catch(() => {});
    link.drop("bye");
  }

  /** Compares the queue with the ledger and then empties both. Returns a list of the differences. */
  async settle(w) {
    const wrong = [];
    const admin = await w.link("admin");
    const rows = (await admin.request({ cmd: "getmsgs", after: "", count: 1600 })).csv.split("\n").filter(Boolean);
    const listed = new Set(rows.map((row) => row.split(",")[0]));
    for (const id of this.there) if (!listed.has(id)) wrong.push(`lost ${id}`);
    for (const id of this.gone) if (listed.has(id)) wrong.push(`back again ${id}`);
    for (const id of listed) {
      const reply = await admin.request({ cmd: "delmsg", id });
      if (reply.status !== "Success.") wrong.push(`cannot delete ${id}: ${reply.code}`);
    }
    this.there.clear();
    this.gone.clear();
    return wrong;
  }
}

/** Appends entries, so that the next snapshot can trim the trailing log. */
export async function fill(w, count, body = SMALL) {
  const admin = await w.link("admin");
  for (let i = 0; i < count; i += 2) {
    const { id } = await admin.request({ cmd: "addmsg", body, durability: 1 });
    if (id) await admin.request({ cmd: "delmsg", id });
  }
}

/** Writes more than a segment and waits for a snapshot, which is due when the log is larger than the last snapshot. */
async function grow(w, child, ledger) {
  const was = (await w.status())?.snapshot_index ?? 0;
  const isThere = async () => (await w.status())?.snapshot_index > was;
  for (let round = 0; round < 5; round++) {
    for (const body of [LARGE, LARGE, LARGE, MEDIUM]) {
      const id = await ledger.publish(w, child, 1, body);
      if (id) await ledger.remove(w, child, id);
    }
    try {
      return await until(isThere, "a snapshot", child, 5000);
    } catch (e) {
      if (e instanceof Over || round === 4) throw e;
    }
  }
}

/** Stops the victim cleanly. The system calls of the shutdown are crash points too. */
async function end(child) {
  child.signal("SIGTERM");
  await until(() => child.isOver, "a clean stop");
  if (child.code !== 0) throw new Over();
}

async function few(w, child, ledger) {
  for (const durability of [1, 2, 0, 2, 1]) await ledger.publish(w, child, durability);
}

async function alone(w, child, ledger) {
  await w.caughtUp(child);
  await few(w, child, ledger);
  const [first] = ledger.there;
  if (first) await ledger.remove(w, child, first);
  await grow(w, child, ledger);
  await ledger.publish(w, child, 2);
  await end(child);
}

async function trio(w, child, ledger) {
  await w.caughtUp(child);
  await few(w, child, ledger);
  await ledger.acknowledge(w, child);
  await w.transferTo(w.victim, child);
  await few(w, child, ledger);
  await w.transferTo(w.others()[0], child);
  await grow(w, child, ledger);
  await ledger.publish(w, child, 2);
  await w.caughtUp(child);
  await end(child);
}

/** Pages messages out, takes a snapshot that depends on their file, and consumes them. */
async function paging(w, child, ledger) {
  const PAGED = 8;
  await w.caughtUp(child);
  for (let i = 0; i < PAGED; i++) await ledger.publish(w, child, 1 + (i % 2), "p".repeat(20000));
  await until(() => segmentFiles(w.data).length > 0, "a segment file", child);
  await grow(w, child, ledger);
  await ledger.acknowledge(w, child, PAGED);
  await until(() => segmentFiles(w.data).length === 0, "the removal of the segment files", child);
  await end(child);
}

/** Waits until the victim has caught up. */
async function catchUp(w, child) {
  await w.caughtUp(child);
}

/** Builds a state in which each new snapshot deletes entries, segments and an older snapshot. */
export async function prepare(w, round, ledger) {
  const child = w.start();
  await w.caughtUp(child);
  for (let i = 0; i < 3; i++) {
    await grow(w, child, ledger);
    await fill(w, 260);
  }
  await grow(w, child, ledger);
  await w.caughtUp(child);
  child.signal(round.stop);
  await child.over;
  ledger.there.clear();
  ledger.gone.clear();
}

/** Writes to the other nodes until the leader has trimmed the entries that the victim needs. */
async function leaveBehind(w) {
  const last = w.examine().last_index;
  await until(
    async () => {
      await fill(w, 64, "x".repeat(80000));
      return (await w.leader())?.first_index > last + 1;
    },
    "a log that was cut",
    null,
    60000,
  );
}

/** Kills the victim in the middle of writing a record. */
async function tear(w, ledger) {
  for (let at = 3; at < 12; at++) {
    const child = w.start(["--calls", "write", "--path", ".seg", "--half", "--at", String(at)]);
    try {
      await w.caughtUp(child);
      for (let i = 0; i < 50; i++) await ledger.publish(w, child, 1 + (i % 2));
    } catch (error) {
      if (!(error instanceof Over)) throw error;
    }
    child.signal("SIGKILL"); // The victim may have made fewer writes than at.
    await child.over;
    if (w.examine().torn_tail) return;
  }
  throw new Error("no torn tail was made");
}

async function damage(w) {
  w.damageLog();
}

const count = (calls, call, path, to = /^/) =>
  calls.filter((c) => c.call === call && path.test(c.path) && to.test(c.to ?? "")).length;
const segments = (calls) =>
  new Set(calls.filter((c) => /^pwrite/.test(c.call) && /^log\/.*\.seg$/.test(c.path)).map((c) => c.path)).size;

/** The steps that a complete round must contain. Each is a predicate over the round's system calls. */
const PARTS = {
  "the lock": (c) => count(c, "flock", /^lock$/) > 0,
  "a new segment": (c) => count(c, "renameat", /^log\/next\.tmp$/) >= 2,
  "a rotation": (c) => segments(c) >= 2 && count(c, "fallocate", /^log\/next\.tmp$/) >= 3,
  "a vote": (c) => count(c, "pwritev", /^meta-1$/) >= 2 && count(c, "pwritev", /^meta-2$/) >= 2,
  "two votes": (c) => count(c, "pwritev", /^meta-1$/) >= 3,
  "a snapshot": (c) => count(c, "renameat", /^snapshots\/local\.tmp$/) > 0,
  "a segment removed": (c) => count(c, "unlinkat", /^log\/.*\.seg$/) > 0,
  "a snapshot removed": (c) => count(c, "unlinkat", /^snapshots\/.*\.snap$/) > 0,
  "a snapshot installed": (c) => count(c, "renameat", /^snapshots\/incoming\.tmp$/) > 0,
  "a tail cut": (c) => count(c, "ftruncate", /^log\/.*\.seg$/) > 0,
  "a clean stop": (c) => count(c, "renameat", /^boot\.tmp$/) >= 2,
  "a page-out": (c) => c.some(({ call, path }) => /^pwrite/.test(call) && /^backlog\//.test(path)),
  "a backlog file removed": (c) => c.some(({ call, path }) => /^unlink/.test(call) && /^backlog\//.test(path)),
  "a log quarantined": (c) =>
    count(c, "renameat", /^log$/, /^quarantine\/log$/) === 1 && count(c, "renameat", /^quarantine$/) === 1,
};

const ONE = [
  "the lock",
  "a new segment",
  "a rotation",
  "a vote",
  "a snapshot",
  "a segment removed",
  "a snapshot removed",
  "a clean stop",
];

export const ROUNDS = {
  alone: { nodes: 1, round: alone, parts: ONE, stop: "SIGTERM" },
  paging: {
    nodes: 1,
    round: paging,
    parts: ["a page-out", "a snapshot", "a backlog file removed"],
    stop: "SIGTERM",
    set: { "resident-bytes": RESIDENT_BYTES },
  },
  trio: { nodes: 3, round: trio, parts: [...ONE, "two votes"], stop: "SIGKILL" },
  install: { nodes: 3, round: catchUp, before: leaveBehind, parts: ["a snapshot installed"], stop: "SIGKILL", fill: 0 },
  torn: { nodes: 3, round: catchUp, before: tear, parts: ["a tail cut"], stop: "SIGTERM" },
  // The victim fetches the entire log in each run, so entries added by one run add system calls to the next.
  quarantine: {
    nodes: 3,
    round: catchUp,
    before: damage,
    parts: ["a log quarantined", "a snapshot installed"],
    stop: "SIGTERM",
    isQuarantined: true,
    fill: 2,
  },
};

export function missingParts(round, calls) {
  return round.parts.filter((name) => !PARTS[name](calls));
}

/** Checks the dead victim's data. It must be intact except for a torn tail, and contain every acknowledged entry. */
function examine(w, acknowledged) {
  const seen = w.examine();
  if (!seen?.starts) return { wrong: [`the data is damaged: ${JSON.stringify(seen)}`], seen };
  const last = Math.max(seen.last_index, seen.snapshot_index);
  return {
    seen,
    last,
    wrong: last < acknowledged ? [`entries up to ${acknowledged} were acknowledged, ${last} is the last`] : [],
  };
}

async function sameDigests(w) {
  const ids = w.cluster.nodes.map((n) => n.id);
  let all = [];
  await until(async () => {
    all = await Promise.all(ids.map((id) => w.ask(id, "cluster", "digest")));
    return all.every((d) => d && d.applied_index === all[0].applied_index);
  }, "the nodes are at one entry");
  return all.every((d) => d.digest === all[0].digest)
    ? []
    : [`the digests at ${all[0].applied_index} differ: ${all.map((d) => d.digest)}`];
}

/** Checks that there is a quarantine directory only if one is expected. Deletes it, so that the node can create
 * another. */
function checkQuarantines(w, isExpected) {
  const names = w.quarantines();
  const wrong =
    names.length === (isExpected ? 1 : 0) && !names.includes("quarantine")
      ? []
      : [`quarantine directories: ${names.join(" ") || "none"}`];
  for (const name of names) rmSync(join(w.data, name), { recursive: true });
  return wrong;
}

/** Restarts the victim with its current data, checks it and stops it. Returns a list of failures. */
export async function check(w, round, ledger, acknowledged) {
  const { seen, last, wrong } =
    round.isQuarantined || round.nodes === 1 ? { seen: null, wrong: [] } : examine(w, acknowledged);
  const child = w.start();
  try {
    const s = await w.caughtUp(child);
    const errors = [...w.logText().matchAll(DAMAGE)]
      .map((m) => m[0])
      .filter((line) => !round.isQuarantined || !line.startsWith("event=disk.damaged"));
    wrong.push(...errors);
    if (seen?.torn_tail && !w.logText().includes("event=raft.tail_truncated"))
      wrong.push("the tail was truncated without a log event");
    if (seen && s.last_index < last) wrong.push(`the log ended at ${last}, now at ${s.last_index}`);
    wrong.push(...(await ledger.settle(w)));
    await fill(w, round.fill ?? 40);
    // Each start creates a segment, and a round without a snapshot deletes none.
    if (w.segments() > SEGMENTS_MAX) await grow(w, null, ledger);
    await w.caughtUp(child);
    wrong.push(...(await sameDigests(w)));
    wrong.push(...checkQuarantines(w, round.isQuarantined));
  } catch (error) {
    wrong.push(
      child.isOver
        ? `it does not start again: ${child.code}\n${w.logText().slice(-2000)}`
        : `${error.message}\n${w.logText().slice(-2000)}`,
    );
  }
  child.signal(round.stop);
  await until(() => child.isOver, "the victim ends");
  return wrong;
}

/** Performs one run: the preparation, the round with its kill, and the check. */
export async function live(w, round, ledger, crash) {
  const words = crash ?? ["--calls", "write,change"];
  await round.before?.(w, ledger);
  const child = w.start(words);
  let survived = false;
  let error = null;
  try {
    await round.round(w, child, ledger);
    survived = true;
  } catch (e) {
    if (!(e instanceof Over)) error = e;
  }
  if (error) await Promise.race([child.over, sleep(3000)]);
  const acknowledged = (await w.leader())?.peers.find((p) => p.id === w.victim)?.match_index ?? 0;
  const wrong = error && !child.isOver ? [`the round failed: ${error.stack}`] : [];
  if (!child.isOver) child.signal("SIGKILL");
  await child.over;
  const calls = w.calls();
  wrong.push(...(await check(w, round, ledger, acknowledged)));
  return { survived, calls, wrong };
}

/** Kills the creation of a data directory. A second attempt must then succeed or find a valid directory. */
export function initOnce(w, crash) {
  const dir = mkdtempSync(join(w.dir, "init-"));
  const data = join(dir, "data");
  const config = join(dir, "holdfast.conf");
  // Without a certificate, no attempt spends 1.5 s listening for an existing cluster.
  const text = readFileSync(w.config, "utf8").replace(/^cluster-cert = .*$/m, `cluster-cert = ${dir}/missing.pem`);
  writeFileSync(config, text.replace(/^data-dir = .*$/m, `data-dir = ${data}`));
  const init = [server, "--config", config, "--init"];
  const first = spawnSync(tracer, ["--dir", data, "--out", w.trace, ...crash, ...init], { encoding: "utf8" });
  const calls = w.calls(data);
  const again = spawnSync(init[0], init.slice(1), { encoding: "utf8" });
  const seen = w.examine(data, config);
  const isGood = seen?.starts && seen.ok && (again.status === 0 || /not empty/.test(again.stderr));
  const wrong = isGood ? [] : [`made again: ${again.status} ${again.stderr.trim()} ${JSON.stringify(seen)}`];
  rmSync(dir, { recursive: true });
  return { survived: first.status === 0, calls, wrong };
}
