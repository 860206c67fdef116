// Runs each case of attacks*.mjs against a new cluster. In every case, all nodes must stay up, no node may grow by more
// than GROWTH_MIB or flood its log, and a legitimate client must be served.
import assert from "node:assert/strict";
import { once } from "node:events";
import { statSync } from "node:fs";
import { createSecureContext } from "node:tls";
import { Worker, isMainThread, parentPort, workerData } from "node:worker_threads";
import { Cluster, sleep } from "../../e2e/lib/harness.mjs";
import { HttpConnection, outcome, sqsRequest } from "../../e2e/lib/sqs_smq.mjs";
import { watchGrowth } from "../../e2e/lib/usage.mjs";
import { attacks as pullAttacks } from "./attacks.mjs";
import { adminAttacks } from "./attacks_admin.mjs";
import { amqpAttacks } from "./attacks_amqp.mjs";
import { Peer } from "./support/frames.mjs";

const attacks = { ...pullAttacks, ...amqpAttacks, ...adminAttacks };

const GROWTH_MIB = 256;
const LOG_KIB = 64;
const WAIT_MS = 5000;
const CASE_MS = 120000;
const ATTACKER = "127.0.0.66";

/** The legitimate client. It runs in its own thread, so that the attacker's work does not delay it. */
async function behave({ urls, key }) {
  const seen = { longestMs: 0, refusals: [] };
  let isOver = false;
  parentPort.once("message", () => {
    isOver = true;
  });
  for (let i = 0; !isOver; i++) {
    const began = Date.now();
    const request = sqsRequest(key, "SendMessage", { QueueUrl: "demo", MessageBody: "well meant" });
    const result = await HttpConnection.once(urls[i % urls.length], request).then(outcome, (error) => error.code);
    if (result !== "200") seen.refusals.push(result);
    seen.longestMs = Math.max(seen.longestMs, Date.now() - began);
    await sleep(20);
  }
  parentPort.postMessage(seen);
}

/** The context of one attack. The attacked queue is "target". */
class Trial {
  connections = [];
  stoppedMs = 0; // How long the attack stopped the followers, which extends the latency limit.

  constructor(cluster, leader) {
    this.cluster = cluster;
    this.trust = createSecureContext({ ca: cluster.ca, ecdhCurve: "X25519" });
    this.key = cluster.info.access_key;
    this.leader = cluster.info.nodes[leader - 1];
    this.followers = cluster.info.nodes.filter((node) => node !== this.leader);
    this.urls = [this.leader.sqs, this.followers[0].sqs];
  }

  sqs(action, parameters) {
    return sqsRequest(this.key, action, { QueueUrl: "target", ...parameters });
  }

  /** Sends a request from a different address than the attacker's, and asserts that it succeeds. */
  async expect(request) {
    const response = await HttpConnection.once(this.leader.sqs, request);
    assert.equal(outcome(response), "200", `a good request got ${outcome(response)}`);
    return response;
  }

  /** Opens attacker connections, alternating between the leader and a follower. With isKnown, each first makes a signed
   * request. */
  async open(count, { isKnown = false, urls = this.urls } = {}) {
    const first = this.connections.length;
    for (let i = first; i < first + count; i++)
      this.connections.push(
        await HttpConnection.open(urls[i % urls.length], { localAddress: ATTACKER, secureContext: this.trust }),
      );
    const opened = this.connections.slice(first);
    if (isKnown) await Promise.all(opened.map((c) => c.ask(this.sqs("GetQueueAttributes"))));
    return opened;
  }

  /** Opens attacker connections to the leader's admin port. */
  openAdmin(count) {
    return this.open(count, { urls: [this.leader.admin] });
  }

  /** Opens attacker connections to the anonymous AMQP listeners, and sends nothing. */
  async openAmqp(count) {
    const opened = [];
    for (let i = 0; i < count; i++)
      opened.push(await Peer.open((i % 2 ? this.followers[0] : this.leader).amqp, ATTACKER));
    this.connections.push(...opened);
    return opened;
  }
}

async function runCase(trial, attack) {
  const { nodes } = trial.cluster.info;
  await trial.expect(trial.sqs("CreateQueue", { QueueName: "target" }));
  await attack.prepare?.(trial);
  const logKiB = () => nodes.reduce((sum, node) => sum + statSync(`${node.dir}/log`).size / 1024, 0);
  const logBefore = logKiB();
  const growths = nodes.map((node) => watchGrowth(node.pid));
  trial.witness = new Worker(new URL(import.meta.url), { workerData: { urls: trial.urls, key: trial.key } });
  await attack.run(trial);
  trial.witness.postMessage("over");
  const [{ longestMs, refusals }] = await once(trial.witness, "message");
  for (const node of nodes) trial.cluster.ctl(node.id, "cluster", "status");
  const grownMiB = Math.round(Math.max(...growths.map((grown) => grown())) / 1024);
  const logged = Math.round(logKiB() - logBefore);
  const figures =
    `growth ${grownMiB} MiB, log ${logged} KiB, longest good request ${longestMs} ms${trial.stoppedMs ? ` (stopped for ${trial.stoppedMs})` : ""}, refused ${refusals.length} ${[...new Set(refusals)]}`.trim();
  assert.ok(
    grownMiB <= (attack.growthMiB ?? GROWTH_MIB) &&
      logged <= LOG_KIB &&
      longestMs <= WAIT_MS + trial.stoppedMs &&
      refusals.length === 0,
    figures,
  );
  return figures;
}

async function main(names) {
  let failed = 0;
  for (const name of names)
    assert.ok(name in attacks, `unknown case ${name}. The cases are ${Object.keys(attacks).join(", ")}`);
  for (const name of names) {
    const cluster = await Cluster.up({ set: attacks[name].settings });
    const trial = new Trial(cluster, await cluster.waitLeader());
    try {
      console.log(
        `ok ${name}: ${await Promise.race([runCase(trial, attacks[name]), sleep(attacks[name].maxMs ?? CASE_MS).then(() => assert.fail("it did not end"))])}`,
      );
    } catch (error) {
      console.log(`FAIL ${name}: ${error.message}`);
      failed++;
    }
    await trial.witness?.terminate();
    for (const c of trial.connections) c.drop();
    cluster.down();
  }
  console.log(`${names.length - failed} passed, ${failed} failed`);
  process.exit(failed > 0 ? 1 : 0);
}

if (isMainThread) await main(process.argv.length > 2 ? process.argv.slice(2) : Object.keys(attacks));
else await behave(workerData);
