// The table of a queue's consumers in all protocols. The consumer with the oldest in-flight message comes first.
import { may, runCommand } from "./api.js";
import { h } from "./dom.js";
import { SECOND, ago, count, duration, now, number } from "./format.js";
import { amount, button, confirmAction, section, table } from "./parts.js";

const PROTOCOLS = { websocket: "WebSocket", amqp: "AMQP", amqp091: "AMQP 0-9-1", sqs: "SQS", smq: "SMQ" };

/** SQS and SMQ consumers poll and have no session. */
const genericName = ({ session, protocol }) => (session ? `Consumer ${session}` : `${PROTOCOLS[protocol]} consumer`);

export function confirmEndSession(queue, consumer) {
  const { session, in_flight, client_name } = consumer;
  const staysConnected = ["amqp", "amqp091"].includes(consumer.protocol) && consumer.state !== "saved";
  const title = `End consumer ${session}${client_name ? ` of ${client_name}` : ""}?`;
  async function end(confirmation) {
    await runCommand("consumer/end", { queue, id: session, ...confirmation });
    return `Consumer ${session} has ended.${staysConnected ? " Restart its worker if it does not consume again." : ""}`;
  }
  const forced = {
    title,
    text: `Warning: ${queue} cannot keep all in-flight messages of this consumer, and removes some if you end it. To keep them, first raise max-length, max-length-bytes or message-ttl-ms.`,
    verb: "End it and lose messages",
    work: () => end({ force: true }),
  };
  confirmAction({
    title,
    text: [
      staysConnected
        ? "The consumer is cancelled, but its connection stays open. Many workers then stay idle until you restart them."
        : consumer.state === "saved"
          ? "The consumer can no longer resume its session."
          : "The consumer is disconnected.",
      " Its in-flight messages return to the queue.",
    ],
    verb: `End it and requeue ${number(in_flight)}`,
    work: () =>
      end().catch((error) => {
        if (!error.isRejection || !error.message.includes("--force")) throw error;
        confirmAction(forced);
        return null;
      }),
  });
}

function nameCell(consumer) {
  const { session, client_name, address, state, since_ms, until_ms, last_seen_ms } = consumer;
  const notes = [
    client_name && session && `consumer ${session}`,
    consumer.channel && `channel ${consumer.channel}`,
    consumer.consumer_tag && `tag ${consumer.consumer_tag}`,
    consumer.role,
    state === "connected" && `connected for ${duration(now() - since_ms)}`,
    state === "polling" && `last request ${ago(last_seen_ms)}`,
  ];
  return [
    client_name ?? genericName(consumer),
    h("small", [address, ...notes].filter(Boolean).join(", ")),
    state === "unresponsive" && h("small.warn", "Unresponsive, gets no new messages"),
    state === "saved" && h("small.warn", `Disconnected, expires in ${duration(until_ms - now())}`),
  ];
}

const inFlight = ({ in_flight, capacity }) => number(in_flight) + (capacity == null ? "" : ` of ${number(capacity)}`);
const oldest = ({ oldest_in_flight_ms: age }) => (age == null ? amount(null) : duration(age));

// Ages are compared in steps of ten seconds, so that consumers with short jobs do not change places at every update.
const ageRank = ({ oldest_in_flight_ms: age = 0 }) => Math.floor(age / (10 * SECOND));
const byOldest = (a, b) => ageRank(b) - ageRank(a);

export function consumerTable({ queue, sessions, session_count, leases }) {
  const endButton = (row) =>
    row.session > 0 &&
    button("End", () => confirmEndSession(queue, row), { "aria-label": `End consumer ${row.session}` });
  return section(
    "Consumers",
    null,
    table({
      label: "Consumers",
      columns: [
        { title: "Consumer", kind: "name", cell: nameCell },
        { title: "Client", kind: "mid", cell: (row) => [PROTOCOLS[row.protocol], h("small", row.client_library)] },
        { title: "Access key", kind: "mid", cell: (row) => row.access_key ?? amount(null) },
        { title: "In flight", kind: "n", cell: inFlight },
        { title: "Oldest", kind: "n", cell: oldest },
        may(queue, "manage") && { kind: "do", cell: endButton },
      ],
      rows: [...sessions].sort(byOldest),
      key: ({ session, poller }) => (session ? `consumer ${session}` : `poller ${poller}`),
      empty: "No consumers are connected.",
    }),
    session_count > sessions.length && h("p.empty", `And ${number(session_count - sessions.length)} more.`),
    leases.unattributed > 0 &&
      h(
        "p.empty",
        `${count(leases.unattributed, "message is", "messages are")} in flight to unknown SQS or SMQ consumers.`,
      ),
  );
}
