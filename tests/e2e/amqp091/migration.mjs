// The two clusters of the tests of `holdfastctl migrate`. The old one stands for RabbitMQ.
import { after, before } from "node:test";
import { Cluster } from "../lib/harness.mjs";
import { resultOf, startMigration } from "../lib/migration.mjs";
import { closeAll, connect, openChannel } from "./support.mjs";

export let cluster, old;

/** Starts both clusters before the file's tests. `nodes` is the size of the new one. */
export function useClusters(nodes) {
  before(async () => {
    cluster = await Cluster.up({ nodes });
    old = await Cluster.up({ nodes: 1 });
  });
  after(async () => {
    await closeAll();
    cluster?.down();
    old?.down();
  });
}

export const open = async ({ info }, vhost, node = 0) =>
  openChannel(await connect(info.nodes[node].amqp_login, { key: info.access_key, vhost }));

/** Returns the arguments that name a virtual host of a cluster as the other broker, without its password. */
export function brokerOf({ info }, vhost, listener = "amqps") {
  const url = new URL(`/${vhost}`, info.nodes[0][listener]);
  url.username = info.access_key.id;
  return [url.href, "--management", info.nodes[0].admin, "--broker-ca", info.ca];
}

/** A virtual host on both clusters. `from` and `to` are channels of the old and the new one. */
export class Host {
  /** Declares the queues, which map names to options, on both clusters. */
  static async create(name, queues) {
    const host = Object.assign(new Host(), { name, from: await open(old, name), to: await open(cluster, name) });
    for (const [queue, options] of Object.entries(queues))
      for (const channel of [host.from, host.to]) await channel.assertQueue(queue, options);
    return host;
  }

  start(verb, ...more) {
    return startMigration(cluster, [verb, ...brokerOf(old, this.name), "--json", ...more], {
      HOLDFAST_BROKER_PASSWORD: old.info.access_key.secret,
    });
  }

  /** Runs `migrate from`, which must end with this status. */
  move(status = 0, ...more) {
    return resultOf(this.start("from", "--yes", ...more), status);
  }

  /** Runs holdfastctl on the new cluster for this host. */
  ctl(...args) {
    return cluster.ctl(cluster.leader(), ...args, "--vhost", this.name);
  }
}

export const countOf = async (channel, queue) => (await channel.checkQueue(queue)).messageCount;
