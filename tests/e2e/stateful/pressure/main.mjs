// The pressure test: greedy tenants combine all features on nodes with little memory and small disks. README.md explains it.
import { allRows } from "../../lib/control.mjs";
import { sleep } from "../../lib/harness.mjs";
import { Admin } from "../admin.mjs";
import { Failure } from "../nodes.mjs";
import { Random } from "../random.mjs";
import { Runner, main } from "../runner.mjs";
import { ACTIONS, QUEUES, Step } from "./actions.mjs";
import { Bystander } from "./bystander.mjs";
import { drain } from "./drain.mjs";
import { checkFlows, checkLedgerIsCarried, checkLedgers } from "./ledger.mjs";
import { MIB, SmallNodes } from "./small_nodes.mjs";
import { Tenant, attempt, isClientError } from "./tenant.mjs";

const DISKS_MIB = [1000, 1600, 1600];
const VOLUMES_MIB = [4, 16, 48, 128, 256];
const SHORT_VOLUMES_MIB = [4, 8, 32];
const SHORT_CLEAN_UP_STEPS = 11;
const HOARDING = "consumer hoarding";
const QUOTA_BYTES = 20 * MIB;
// Histories and waiting consumers may take a tenant somewhat above its quota.
const QUOTA_USAGE_MAX = 2 * QUOTA_BYTES;
const TENANTS = { ant: [], bee: [], cat: [], limited: [`max-stored-bytes=${QUOTA_BYTES}`] };

class Pressure extends Runner {
  static suite = "pressure";
  static steps = 48;
  static pendingMax = 3;
  static flags = { short: "perform each action once with a small volume, instead of random steps" };
  tenants = [];
  /** The arguments for checkFlows(). */
  flows = [];
  isDisrupted = false;
  #stops = [];

  async #createTenant(Kind, name, quotas = []) {
    const tenant = new Kind(
      this,
      await this.nodes.createKey(name, `${name}-*`, ...quotas),
      new Random(this.seed, name),
    );
    for (const [suffix, settings] of Object.entries(QUEUES)) {
      await this.nodes.poll(
        () => `the queue ${name}-${suffix}`,
        () => attempt(tenant.admin("queue declare", { name: `${name}-${suffix}`, settings })),
      );
    }
    return tenant;
  }

  async #setUp() {
    this.nodes = await SmallNodes.start(
      this.options.nodes,
      this.options.short ? DISKS_MIB[0] : new Random(this.seed).pick(DISKS_MIB),
      (text) => this.log(text),
    );
    this.admin = new Admin(this);
    for (const [name, quotas] of Object.entries(TENANTS))
      this.tenants.push(await this.#createTenant(Tenant, name, quotas));
    this.bystander = await this.#createTenant(Bystander, "small");
    this.operator = new Tenant(this, this.nodes.cluster.info.access_key, new Random(this.seed));
  }

  async #act(name, random) {
    const step = new Step(random.pick(this.tenants), random, this.options.short ? SHORT_VOLUMES_MIB : VOLUMES_MIB);
    this.log(`${name}: ${step.queue}, ${step.volume / MIB} MiB, bodies of ${step.size} bytes`);
    if (!(await attempt(step.tenant.admin("queue declare", { name: step.queue, settings: step.settings }))))
      step.queue = step.sharedQueue;
    try {
      const result = await ACTIONS[name](step);
      return Boolean(result) && result.length !== 0;
    } catch (error) {
      if (!isClientError(error)) throw error;
      this.log(`${name} ended: ${error.message}`);
      return false;
    } finally {
      await checkLedgers(this.operator, step.queue);
    }
  }

  /** Calls check() again and again. Returns a function that stops that, and waits for the last call. */
  #inBackground(check) {
    let isStopped = false;
    const done = (async () => {
      while (!isStopped) await check();
    })().catch((error) => this.fail(error));
    this.#stops.push(() => {
      isStopped = true;
      return done;
    });
    return this.#stops.at(-1);
  }

  async #checkBudgets() {
    await this.nodes.sampleBudgets();
    const key = await attempt(this.operator.admin("key show", { name: "limited" }));
    const usage = key?.quotas["max-stored-bytes"].usage;
    if (key && !(usage <= QUOTA_USAGE_MAX))
      throw new Failure(`A tenant with a quota of ${QUOTA_BYTES} bytes has stored ${usage} bytes.`);
    await sleep(1000);
  }

  /** Checks that the small tenant is served while the others hold what they have taken. */
  async #checkBystander() {
    await this.waitForSteps();
    if (!this.nodes.hasForeignFiles) await this.supervise(this.bystander.waitForTrips());
  }

  async #endRound(disruption) {
    const { nodes } = this;
    await this.#checkBystander();
    this.isDisrupted = true;
    await this.supervise(nodes.running().length < nodes.all.length ? nodes.startStopped() : nodes.waitForLeader());
    if (disruption) await this.supervise(this.perform(disruption, new Random(this.seed, "disruption", this.step)));
    nodes.freeDisks();
    this.isDisrupted = false;
    await this.supervise(this.bystander.waitForTrips());
  }

  /** Frees most of what the tenant has taken, so that later actions are not all rejected. */
  async #cleanUp(tenant) {
    this.log(`${tenant.name} disconnects and purges its large queues`);
    tenant.disconnect();
    const queues = await attempt(allRows("queues", (after) => tenant.admin("queue list", { after })));
    for (const { queue, memory_bytes: bytes } of queues ?? []) {
      if (bytes > 3 * MIB) await attempt(tenant.admin("msg purge", { queue, all: true }));
    }
  }

  /** Performs every action once, in the order of their table. */
  async #performEach(actions) {
    for (const action of actions) {
      await this.round([action], this.step + 1, Infinity);
      const mustCleanUp = this.step % SHORT_CLEAN_UP_STEPS === 0;
      // The actions that follow the hoarding are faults, which excuse the small tenant's failures.
      if (mustCleanUp || action.name === HOARDING) await this.#checkBystander();
      if (mustCleanUp) for (const tenant of this.tenants) await this.supervise(this.#cleanUp(tenant));
    }
  }

  async run(deadline) {
    await this.#setUp();
    const { nodes, bystander } = this;
    const all = this.select([
      ...Object.keys(ACTIONS).map((name) => ({
        name,
        weight: 1,
        isLong: true,
        run: (random) => this.#act(name, random),
      })),
      ...this.disruptions(),
    ]);
    const [actions, disruptions] = [
      all.filter((action) => !action.isDisruption),
      all.filter((action) => action.isDisruption),
    ];
    const hoarding = actions.filter(({ name }) => name === HOARDING);
    this.#inBackground(() => this.#checkBudgets());
    const stopBystander = this.#inBackground(() => bystander.attemptTrip());
    await this.supervise(bystander.waitForTrips());
    if (this.options.short) await this.#performEach(actions);
    while (!this.options.short) {
      const random = new Random(this.seed, "plan", this.step);
      // The first steps of a round build up backlogs, and the last ones often meet a shortage of memory.
      for (const [choices, count] of [
        [actions, 8],
        [hoarding, random.pick([0, 1, 2, 4])],
        [actions, 6],
      ]) {
        if (choices.length > 0) await this.round(choices, Math.min(this.step + count, this.options.steps), deadline);
      }
      if (this.step >= this.options.steps || Date.now() >= deadline) break;
      await this.#endRound(random.pick([...disruptions, undefined]));
      for (const tenant of this.tenants.filter(() => random.chance(0.5))) await this.supervise(this.#cleanUp(tenant));
    }
    await this.#endRound(disruptions.find(({ name }) => name === "restart all"));
    await this.supervise(stopBystander());
    this.log("drain all queues");
    await this.supervise(
      drain(nodes, this.operator, this.tenants, this.flows).then((count) => this.log(`drained ${count} messages`)),
    );
    await this.supervise(checkFlows(nodes, this.flows));
    const firstQueues = [...this.tenants, bystander].flatMap(({ name }) =>
      Object.keys(QUEUES).map((suffix) => `${name}-${suffix}`),
    );
    await this.supervise(
      checkLedgers(this.operator, firstQueues[0]).then(() => checkLedgerIsCarried(nodes, firstQueues)),
    );
    await this.supervise(nodes.checkAgreement().then(() => nodes.checkBudgets()));
  }

  close() {
    for (const stop of this.#stops) stop();
    for (const tenant of [...this.tenants, this.operator]) tenant?.disconnect();
    if (this.bystander)
      console.log(
        `The small tenant made ${this.bystander.trips} trips and waited up to ${this.bystander.waitMsMax} ms. Peaks: ${JSON.stringify(this.nodes.peaks)}`,
      );
    this.admin?.close();
    super.close();
  }
}

await main(Pressure);
