#!/usr/bin/env node
// A stateful fuzzer that sends random admin commands and protocol requests to a real cluster. README.md explains it.
import { join } from "node:path";
import { root } from "../lib/harness.mjs";
import { get } from "../lib/monitoring.mjs";
import { Admin } from "./admin.mjs";
import { amqpActions } from "./amqp.mjs";
import { HANG_MS, Nodes } from "./nodes.mjs";
import { Pools } from "./pools.mjs";
import { Random } from "./random.mjs";
import { Runner, main } from "./runner.mjs";
import { sqsAndSmqActions } from "./sqs.mjs";
import { webSocketActions } from "./websocket.mjs";

// Each round gives the actions new weights, and ends with a check of the cluster and a disruption.
const ROUND_STEPS = 200;

class Fuzzer extends Runner {
  static suite = "stateful";
  static steps = 2000;
  static pendingMax = 24;
  pools = new Pools();
  webSockets = [];
  amqpLinks = [];

  /** Usually returns the access key with all permissions, and otherwise one that random commands change and delete. */
  accessKey(random) {
    const key = random.pick(Object.values(this.pools.credentials.keys));
    return key && random.chance(0.15) ? key : this.nodes.rootKey;
  }

  async #actions() {
    const { nodes, pools } = this;
    const monitor = (random) => {
      const url = nodes.pick(random).metrics + random.pick(["/metrics", "/readyz", "/healthz"]);
      this.log(`GET ${url}`);
      return get(url, { timeout: HANG_MS }).then(
        ({ status }) => status === 200,
        () => false,
      );
    };
    return this.select([
      ...(await this.admin.actions()),
      ...webSocketActions(this),
      ...sqsAndSmqActions(this),
      ...amqpActions(this),
      { name: "restore", isDisruption: true, run: (random) => nodes.restore(random, pools) },
      ...this.disruptions(),
      { name: "metrics", weight: 1, run: monitor },
      { name: "backup", weight: 0.3, run: (random) => nodes.backup(random, pools) },
    ]);
  }

  /** Runs the seed on a new cluster. Throws if a check fails. */
  async run(deadline) {
    const nodes = (this.nodes = await Nodes.start(new Random(this.seed), this.options.nodes, (text) => this.log(text)));
    this.admin = new Admin(this);
    this.pools.collect("demo", [nodes.cluster.info.logins, nodes.cluster.info.access_key]);
    await this.supervise(
      nodes
        .createRootKey()
        .then(() => this.admin.createBaseObjects())
        .then(() => this.admin.learnSettings()),
    );
    const actions = await this.#actions();
    const disruptions = actions.filter((action) => action.isDisruption);
    for (let round = 0; ; round++) {
      await this.round(
        actions.filter((action) => !action.isDisruption),
        Math.min(this.step + ROUND_STEPS, this.options.steps),
        deadline,
      );
      await this.supervise(nodes.startStopped().then(() => nodes.waitForArchives()));
      if (this.step >= this.options.steps || Date.now() >= deadline) break;
      if (disruptions.length > 0)
        await this.supervise(
          this.perform(disruptions[round % disruptions.length], new Random(this.seed, "disruption", round)),
        );
      await this.supervise(this.admin.createBaseObjects());
    }
    // A clean exit runs the leak checker. The restart then shows that every node can load what the run has written.
    await this.supervise(
      nodes
        .stop(nodes.all, "stop")
        .then(() => nodes.startStopped())
        .then(() => nodes.stop(nodes.all, "kill")),
    );
  }

  close() {
    this.admin?.close();
    super.close();
  }
}

process.env.HOLDFAST_BIN ??= join(root, "build-asan");
process.env.ASAN_OPTIONS ??= "handle_abort=1:hard_rss_limit_mb=2048";
process.env.UBSAN_OPTIONS ??= "print_stacktrace=1";
await main(Fuzzer);
