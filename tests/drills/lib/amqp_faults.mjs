// The reconnection loop and the leader kills that the drills amqp and transactions share.
import { Connection } from "../../e2e/lib/amqp.mjs";
import { sleep, until } from "../../e2e/lib/harness.mjs";

/** Calls use() with a connection to each node in rotation while hasWork() is true. `first` is the index of the first
 * node. Appends every error other than the end of a connection to `errors`. */
export async function stayConnected(cluster, errors, first, hasWork, use) {
  const { nodes, access_key: key } = cluster.info;
  for (let i = first; hasWork(); i++) {
    const node = nodes[i % nodes.length];
    let connection;
    try {
      connection = await (i % 2
        ? Connection.open(node.amqps, { key, tls: { ca: cluster.ca } })
        : Connection.open(node.amqp));
      await use(connection);
    } catch (error) {
      if (!/^(ended|amqp:connection:forced)/.test(error.message)) errors.push(error.message);
    }
    connection?.end();
    await sleep(20);
  }
}

/** Kills the leader and starts it again. `round` selects one of three ways to kill it. A leader is faster than these
 * clients, so it rarely has uncommitted entries unless its followers are paused. progress() must wait until the clients
 * have done more work. */
export async function killLeader(cluster, round, progress) {
  const each = (verb, ids) => Promise.all(ids.map((id) => cluster.command(verb, id)));
  const leader = await until(() => cluster.command("leader"));
  const followers = cluster.info.nodes.map((n) => String(n.id)).filter((id) => id !== leader);
  if (round % 3 === 0) {
    await cluster.command("kill", leader);
  } else if (round % 3 === 1) {
    // The leader's last entries survive in the sockets of its followers.
    await each("pause", followers);
    await cluster.command("kill", leader);
    await each("resume", followers);
  } else {
    // The leader's last entries are lost.
    await each("pause", followers);
    await each("kill", [leader, ...followers]);
    await each("start", followers);
    await progress();
  }
  await cluster.command("start", leader);
}
