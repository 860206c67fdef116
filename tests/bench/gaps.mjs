// Measures the pause in confirmations when the leader is killed and when it transfers its leadership.
//
//   node tests/bench/gaps.mjs [ROUNDS] [--queues N]      (The default is 50 of each. Needs tests/e2e/node_modules.)
//
// Three nodes run on this machine. Four publishers connect to random nodes, and each sends one publish at a time with a
// few milliseconds in between. Each round kills the leader with SIGKILL or makes it step down, waits until publishing
// resumes, and lets the old leader catch up. A gap is the longest time between two confirmations of any client in that
// round. Prints p50, p99 and the maximum. It fails only if a confirmed message is lost. HOLDFAST_BIN selects another
// build directory. --queues adds N idle queues.
import { execFile } from "node:child_process";
import { connect } from "node:net";
import { createInterface } from "node:readline";
import { parseArgs } from "node:util";
import { Cluster, program, sleep, until } from "../e2e/lib/harness.mjs";
import { Load } from "../drills/lib/support/load.mjs";

const { values, positionals } = parseArgs({ options: { queues: { type: "string" } }, allowPositionals: true });
const rounds = Number(positionals[0] ?? 50);
const ctl = program("ctl", "holdfastctl");
const cluster = await Cluster.up({ nodes: 3, set: { "election-timeout-ms": 1000, "network-threads": 0 } }); // The defaults.
const { nodes } = cluster.info;

function ask(node, ...args) {
  return new Promise((done) =>
    execFile(ctl, ["--json", "--socket", node.socket, ...args], { timeout: 10000 }, (error, text) =>
      done(error ? undefined : JSON.parse(text)),
    ),
  );
}

/** Waits until all nodes are connected to each other, follow one leader and have nearly caught up. Returns the leader. */
async function settled() {
  return until(async () => {
    const all = await Promise.all(nodes.map((node) => ask(node, "cluster", "status")));
    const leader = all.find((status) => status?.role === "leader" && status.serving);
    const isStable =
      leader?.peers.every((peer) => peer.lag < 1000) &&
      all.every((status) => status?.leader === leader.node && status.recovering === false) &&
      all.every((status) => status.peers.every((peer) => peer.connected));
    return isStable && nodes.find(({ id }) => id === leader.node);
  }, 30000);
}

/** Creates the queues over several connections to the leader's control socket. */
async function createQueues(count) {
  const leader = await settled();
  const create = async () => {
    const socket = connect(leader.socket);
    const lines = createInterface({ input: socket })[Symbol.asyncIterator]();
    while (count > 0) {
      socket.write(`${JSON.stringify({ argv: ["queue", "create", `idle${count--}`] })}\n`);
      const { exit, text } = JSON.parse((await lines.next()).value);
      if (exit !== 0) throw new Error(text);
    }
    socket.destroy();
  };
  await Promise.all(Array.from({ length: 12 }, create));
}

async function goesOn(load, count) {
  const before = load.confirmed.size;
  await until(() => load.confirmed.size >= before + count, 30000, 5);
}

const faults = {
  "leader killed": async (leader) => {
    await cluster.command("kill", String(leader.id));
    return () => cluster.command("start", String(leader.id));
  },
  "leader steps down": async (leader) => {
    await ask(leader, "cluster", "step-down");
    return () => {};
  },
};

await createQueues(Number(values.queues ?? 0)).catch((error) => {
  cluster.down();
  throw error;
});
const load = new Load({
  seed: 1,
  nodes: () => nodes,
  logins: cluster.info.logins,
  ca: cluster.ca,
  publishers: 4,
  subscribers: 2,
  pauseMs: 4,
});
console.log(
  `${"".padEnd(20)}${["rounds", "p50 ms", "p99 ms", "longest ms"].map((text) => text.padStart(12)).join("")}`,
);
try {
  for (const [name, inject] of Object.entries(faults)) {
    const gaps = [];
    for (let i = 0; i < rounds; i++) {
      const leader = await settled();
      await goesOn(load, 50);
      load.mark();
      const repair = await inject(leader);
      await goesOn(load, 50);
      await until(
        async () =>
          (await Promise.all(nodes.map((node) => ask(node, "cluster", "status")))).some(
            (status) => status?.role === "leader" && status.node !== leader.id,
          ),
        30000,
      );
      gaps.push(load.gap());
      await repair();
    }
    gaps.sort((a, b) => a - b);
    const at = (share) => gaps[Math.min(gaps.length - 1, Math.floor(gaps.length * share))];
    console.log(
      `${name.padEnd(20)}${[gaps.length, at(0.5), at(0.99), gaps.at(-1)].map((value) => String(value).padStart(12)).join("")}`,
    );
  }
  const missing = await load.finish();
  console.log(`${load.confirmed.size} confirmed, ${missing.length} missing`);
  process.exitCode = missing.length ? 1 : 0;
} finally {
  load.isLoading = load.isDraining = false;
  await sleep(100);
  cluster.down();
}
process.exit();
