// The last phase of the pressure test, in which healthy consumers must be able to empty every queue.
import { allRows } from "../../lib/control.mjs";
import { sleep } from "../../lib/harness.mjs";
import { EXIT_NOT_FOUND, Failure, HANG_MS } from "../nodes.mjs";
import { attempt, receive } from "./tenant.mjs";

const CREDIT = 20;
const RELEASE_MS_MAX = 10 * HANG_MS;
// Each concurrent admin request needs a TLS connection. Opening hundreds at once blocks this process until they time out.
const REQUESTS_MAX = 8;

const list = (nodes, noun) =>
  allRows(`${noun}s`, (after) => nodes.command([noun, "list", ...(after ? ["--after", after] : [])]));

/** Ends the connections and leases of the greedy tenants. */
async function release(nodes, tenants) {
  for (const tenant of tenants) tenant.disconnect();
  const deadline = Date.now() + RELEASE_MS_MAX;
  for (const endLease of tenants.flatMap((tenant) => tenant.leases.splice(0))) {
    if (Date.now() > deadline) throw new Failure(`The leases have not ended within ${RELEASE_MS_MAX} ms.`);
    let last;
    await nodes.poll(
      () => `the end of a lease. The last error was ${last.message}`,
      () =>
        endLease().catch(
          (error) => (last = error).status < 500 && error.status > 0 && !/Throttled/.test(error.message),
        ),
    );
  }
}

/** Gives up the restores that the backup action has interrupted. Their incomplete queues accept no consumer. */
async function cancelImports(nodes) {
  const tasks = await list(nodes, "task");
  for (const { task, kind, state } of tasks) {
    if (kind === "import" && state === "running") await nodes.command(["task", "cancel", task], EXIT_NOT_FOUND);
  }
}

const sizeOf = ({ messages = 0, dead_letter: dead = 0, lag = 0 }) => messages + dead + lag;

/** Returns the counters of the queues and subscriptions that still have messages. */
async function listBacklogs(nodes) {
  const [subscriptions, queues] = [await list(nodes, "subscription"), await list(nodes, "queue")];
  const byName = new Map();
  for (const { queue, subscription, settings, ...counters } of [...subscriptions, ...queues]) {
    const name = queue ?? subscription;
    byName.set(name, { name, ...byName.get(name), ...counters });
  }
  return [...byName.values()].filter((backlog) => sizeOf(backlog) > 0);
}

/** Consumes all messages and dead letters with the operator's key, and returns their number. Throws if that stalls. */
export async function drain(nodes, operator, tenants, flows) {
  await release(nodes, tenants);
  await cancelImports(nodes);
  for (const { name, queue } of await list(nodes, "schedule"))
    await nodes.command(["schedule", "delete", name, "--queue", queue], EXIT_NOT_FOUND);
  // These queues must forward their dead letters without help.
  const forwarders = new Set(flows.flatMap(({ queues, sinks }) => (sinks.length > 0 ? queues : [])));
  const links = new Map();
  let [connection, count, progressAt, leftMin] = [undefined, 0, Date.now(), Infinity];
  const accept = (delivery, receiver) => {
    delivery.accept();
    receiver.add_credit(1);
    count++;
  };
  const beginToEmpty = async ({ name, state, dead_letter: dead }) => {
    // No other link can attach to the queue of an abandoned durable subscriber.
    if (name.startsWith("_amqp.durable.")) return void (await attempt(operator.admin("msg purge", { queue: name })));
    if (state === "paused") await attempt(operator.admin("subscription resume", { name }));
    if (dead > 0 && !forwarders.has(name))
      await attempt(operator.admin("dlq redrive", { queue: name, all: true, rate: 100000, yes: true }));
    if (connection && (!links.get(name) || links.get(name).error))
      links.set(name, await attempt(receive(connection, `queues/${name}`, CREDIT, accept)));
  };
  for (; ; await sleep(500)) {
    const left = await listBacklogs(nodes);
    if (left.length === 0) return count;
    // A delivery is not progress, because the same message might be delivered forever.
    const total = left.reduce((sum, backlog) => sum + sizeOf(backlog), 0);
    if (total < leftMin) [leftMin, progressAt] = [total, Date.now()];
    if (Date.now() > progressAt + HANG_MS)
      throw new Failure(
        `${left.length} queues cannot be drained, for example:\n${left
          .slice(0, 3)
          .map((queue) => JSON.stringify(queue))
          .join("\n")}`,
      );
    if (!connection || connection.error) connection = await attempt(operator.amqp());
    await Promise.all(
      Array.from({ length: REQUESTS_MAX }, async () => {
        while (left.length > 0) await beginToEmpty(left.pop());
      }),
    );
  }
}
