// The queues and the mix of messages that both runs use.
import { PROTOCOLS, TOPIC, openClient } from "./clients.mjs";
import { DEAD } from "./ledger.mjs";
import { change, command, patiently } from "./nodes.mjs";

export const BACKLOG = "backlog";
export const BACKLOG_MESSAGES = 1000;
const BACKLOG_LENGTH = 3000;
const POISON = "poison";
const SUBSCRIPTIONS = ["news-a", "news-b"];
/** The queues that each protocol consumes. SQS cannot reject, so its poison messages reach max-deliveries. */
const CONSUMED = {
  websocket: ["to-websocket", DEAD],
  amqp: ["to-amqp", "news-a", POISON],
  amqp091: ["to-amqp091", "news-b", POISON],
  sqs: ["to-sqs", `${POISON}-sqs`],
  smq: ["to-smq"],
  sns: [],
};
const QUEUES = [...new Set(Object.values(CONSUMED).flat()), BACKLOG];
const DIRECT = QUEUES.filter((queue) => queue.startsWith("to-"));

export async function createQueues(cluster) {
  const poison = QUEUES.filter((queue) => queue.startsWith(POISON));
  for (const text of [
    ...[...DIRECT, ...SUBSCRIPTIONS, DEAD, BACKLOG].map((queue) => `queue declare ${queue} lease-secs=10`),
    ...poison.map((queue) => `queue declare ${queue} dead-letter-queue=${DEAD} max-deliveries=2 lease-secs=1`),
    `topic declare ${TOPIC} archive-max-bytes=${2 << 20}`,
    ...SUBSCRIPTIONS.map((queue) => `subscription bind ${queue} --topic ${TOPIC}`),
  ])
    await change(cluster, text);
}

/** Publishes a client's message with this number. Every protocol sends to the consumers of every protocol. */
export function publishMixed(ledger, client, number, delaySecs) {
  const { protocol } = client;
  const kind = number % 11;
  if (protocol === "sns" || (kind === 0 && ["websocket", "amqp"].includes(protocol)))
    return ledger.publish(client, TOPIC, { queues: SUBSCRIPTIONS });
  if (kind === 1) return ledger.publish(client, number % 2 ? POISON : `${POISON}-sqs`, { isPoison: true });
  const queue = DIRECT[number % DIRECT.length];
  return ledger.publish(client, queue, { delaySecs: kind < 4 && protocol !== "amqp091" ? delaySecs : 0 });
}

/** Returns a promise for each queue, which settles when its consumer ends. */
export const consumeAll = (ledger, client, queues = CONSUMED[client.protocol]) =>
  queues.map((queue) => client.consume(queue, (body) => ledger.receive(client.protocol, queue, body)));

/** Calls use() with a new client of the first node, and closes the client. */
export async function withClient(cluster, ledger, protocol, use) {
  const client = await patiently(() =>
    openClient(protocol, cluster, cluster.info.nodes[0], { clockSecs: ledger.clockSecs }),
  );
  try {
    return await use(client);
  } finally {
    await client.close().catch(() => {});
  }
}

/** Adds `count` messages to the backlog, ten at a time. */
export async function extendBacklog(ledger, client, count) {
  for (let i = 0; i < count; i += 10)
    await Promise.all(Array.from({ length: 10 }, () => ledger.publish(client, BACKLOG, { length: BACKLOG_LENGTH })));
}

/** Consumes the part of the backlog that exceeds BACKLOG_MESSAGES. The client must be one that polls. */
export async function shortenBacklog(cluster, ledger, client) {
  const { messages } = await command(cluster, `queue show ${BACKLOG}`);
  for (let i = BACKLOG_MESSAGES; i < messages; i += 10)
    await client.poll(BACKLOG, (body) => ledger.receive(client.protocol, BACKLOG, body));
}

/** Consumes until the cluster has no message left. */
export function drain(cluster, ledger) {
  async function isEmpty() {
    // The last read of the dead-letter queue finds a message that has moved there in the meantime.
    for (const queue of [...QUEUES, DEAD]) {
      const { messages, dead_letter: dead } = await command(cluster, `queue show ${queue}`);
      if (messages + dead > 0) throw new Error(`${queue} still has ${messages} messages and ${dead} dead letters`);
    }
    return true;
  }
  return withClient(cluster, ledger, "websocket", (client) =>
    Promise.race([...consumeAll(ledger, client, QUEUES), patiently(isEmpty)]),
  );
}

/** Returns the parts of the workload that did not happen. */
export function gaps({ counts }) {
  return [
    ...PROTOCOLS.filter((p) => !counts.confirmedBy[p]).map((p) => `no publish over ${p}`),
    ...PROTOCOLS.filter((p) => CONSUMED[p].length > 0 && !counts.acceptedBy[p]).map((p) => `no delivery over ${p}`),
    ...["delayed", "deadLetters"].filter((name) => !counts[name]).map((name) => `${name} is 0`),
  ];
}
