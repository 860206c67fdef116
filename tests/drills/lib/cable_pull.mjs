#!/usr/bin/env node
// The cable-pull drill. Its script creates the networks and runs this program in the clients' namespace.
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { parseArgs } from "node:util";
import { poll, run } from "./support/cluster.mjs";
import { ResumingClient } from "./support/resuming_client.mjs";

const { values: arg } = parseArgs({
  options: { dir: { type: "string" }, net: { type: "string" }, count: { type: "string" } },
});
const EVERY_MS = 20; // The publish interval.
const TIMEOUT_MS = 30000; // A timeout that is generous even on a busy machine.
const ids = [1, 2, 3];
const urls = ids.map((id) => `wss://10.99.0.${id}:9443/`);
const ca = readFileSync(join(arg.dir, "ca.pem"));
const logins = JSON.parse(readFileSync(join(arg.dir, "logins.json"), "utf8"));
const login = (role, more) => ({ ...logins[role], role, queuetype: "distribute", ...more });
const cable = (id, state) => run("ip", ["-n", `${arg.net}-${id}`, "link", "set", "cable", state]);

const until = (fn, what) => poll(fn, what, TIMEOUT_MS, 20);

async function statusOf(id) {
  const text = await run(join(arg.dir, "bin", "holdfastctl"), [
    "--json",
    "--socket",
    join(arg.dir, `node${id}`, "control.sock"),
    "cluster",
    "status",
  ]).catch(() => "{}");
  return JSON.parse(text);
}

/** Waits until a leader is connected to both other nodes, and returns its id. */
function healed() {
  return until(async () => {
    for (const id of ids) {
      const status = await statusOf(id);
      if (status.serving && status.peers.every((peer) => peer.connected && peer.lag < 100)) return id;
    }
    return 0;
  }, "a leader that is connected to all");
}

/** Publishes one message at a time, and adds each confirmed body to confirmed. */
function publisher(first, confirmed) {
  let next = 0;
  let timer;
  const publish = (send) => {
    timer = setTimeout(() => send({ body: String(next), context: next }), EVERY_MS);
  };
  return new ResumingClient({
    urls,
    first,
    ca,
    login: login("publisher"),
    onOpen: publish, // Retries a publish that had no reply.
    onFrame: (frame, send) => {
      if (frame.status === "Success.") confirmed.add(String(next++));
      clearTimeout(timer);
      publish(send);
    },
  });
}

/** Waits until the leader has noticed the loss of the peer, and returns the time. */
async function known(leader, peer) {
  await until(
    async () => (await statusOf(leader)).peers?.some((p) => p.id === peer && !p.connected),
    "a leader that knows",
  );
  return Date.now();
}

/** Disconnects a node with that role. Returns the longest time without a delivery, in milliseconds. */
async function pull(role) {
  const leader = await healed();
  const others = ids.filter((id) => id !== leader);
  const target = role === "leader" ? leader : others[0];
  const confirmed = new Set();
  const received = new Set();
  let last = 0;
  let longest = 0;
  const subscriber = new ResumingClient({
    urls,
    first: target - 1,
    ca,
    login: login("subscriber", { capacity: 100 }),
    onFrame: (frame, send) => {
      if (frame.body === undefined) return;
      const now = Date.now();
      if (last) longest = Math.max(longest, now - last);
      last = now;
      received.add(frame.body);
      send({ id: frame.id, ack: 1 });
    },
  });
  const source = publisher(others[1] - 1, confirmed);
  try {
    await until(() => received.size > 20, "deliveries");
    await cable(target, "down");
    const at = Date.now();
    const knew = role === "follower" ? await known(leader, target) : 0;
    await until(() => last > at + 1000, "a delivery after the cable was pulled"); // No earlier delivery takes that long to arrive.
    if (knew) lateness = Math.max(lateness, Date.now() - knew);
    await source.stop();
    await until(() => [...confirmed].every((body) => received.has(body)), "all that was confirmed");
    return longest;
  } finally {
    await cable(target, "up");
    await source.stop();
    await subscriber.stop();
  }
}

let failed = 0;
let passed = 0;
let lateness = 0; // The longest time from the leader noticing the loss to a resume.
for (const role of ["follower", "leader"]) {
  const times = [];
  for (let i = 0; i < Number(arg.count); i++) {
    try {
      times.push(await pull(role));
      passed++;
    } catch (error) {
      failed++;
      console.log(`${role}, cable ${i + 1}: ${error.message}`);
    }
  }
  const seconds = times.map((ms) => (ms / 1000).toFixed(1));
  console.log(
    `the client's node is ${role === "leader" ? "the leader" : "a follower"}: at most ${(Math.max(0, ...times) / 1000).toFixed(1)} s without a delivery (${seconds.join(" ")})`,
  );
}
console.log(`resumed at most ${(lateness / 1000).toFixed(1)} s after the leader knew that the follower was gone`);
console.log(`${passed} passed, ${failed} failed`);
process.exit(failed ? 1 : 0);
