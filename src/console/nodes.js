// The status of the nodes: a list for the overview, a notice for every page, and the screen with their connections.
// The overview has nodes only if the access key may see all queues.
import { connection, isContradicted, isOutdated } from "./connection.js";
import { h } from "./dom.js";
import { DAY, MINUTE, SECOND, count, duration, number, rate, route, size } from "./format.js";
import { pager } from "./pager.js";
import { amount, head, mark, queueLink, section, table } from "./parts.js";
import { advice, listedProblems } from "./problems.js";

const PROTOCOLS = {
  websocket: "WebSocket",
  amqp: "AMQP",
  amqp091: "AMQP 0-9-1",
  sqs: "SQS, SNS or SMQ",
  admin: "Admin API",
};
const LIST = new Intl.ListFormat("en-GB");

const isStandby = (node) => node.standby_lag_ms != null;
// The problem standby-behind covers a standby.
const isDown = (node) => node.role === "unreachable" && !isStandby(node);
const withoutPort = ({ address }) => address.replace(/:\d+$/, "");

/** Returns a node's host. It includes the port if another node has the same host. */
function hostOf(node) {
  const isShared = connection.overview.nodes.some(
    (other) => other !== node && withoutPort(other) === withoutPort(node),
  );
  return isShared ? node.address : withoutPort(node);
}

function role(node) {
  // Without a leader, the server does not know the roles of the other nodes.
  const state = node.role === "unknown" ? "connected" : node.role;
  const name = isStandby(node) && state !== "standby" ? `standby, ${state}` : state;
  return h("span", { class: isDown(node) && "critical" }, isOutdated() ? `was ${name}` : name);
}

const nodeMark = (node) => mark(isDown(node) ? "critical" : node.severity);
const nodeLink = ({ id }) => h("a", { href: route("nodes", id) }, h("b", `Node ${id}`));

function standbyCopy({ standby_lag_ms: lag, complete_as_of_ms: asOf, complete }) {
  if (!asOf) return h("span.warn", "No complete copy");
  const behind = `${lag < 10 * SECOND ? `${(lag / SECOND).toFixed(1)} s` : duration(lag)} behind`;
  return h("span", { class: lag >= MINUTE && "warn" }, `${complete ? "Complete" : "Catching up"}, ${behind}`);
}

/** Describes how current the node's copy of the data is. Returns null if that is unknown. */
function replication(node) {
  const { lag_ms: lag } = node;
  if (isStandby(node) && !isOutdated()) return standbyCopy(node);
  if (lag == null || isOutdated()) return null;
  return lag >= 2 * SECOND ? h("span.warn", `${duration(lag)} behind the leader`) : "In sync";
}

const diskUsed = (node) => `${number(100 * (1 - node.disk_free_bytes / node.disk_bytes))} % full`;
const diskFree = ({ disk_free_bytes: free, disk_full_in_ms: fullIn }) =>
  `${size(free)} free${fullIn < 30 * DAY ? `, full in about ${duration(fullIn)}` : ""}`;

function redundancy({ nodes, leader }) {
  if (isOutdated()) return "The current state of the nodes is unknown.";
  const voters = nodes.filter((node) => node.voter);
  const quorum = Math.floor(voters.length / 2) + 1;
  const spare = voters.filter((node) => !isDown(node)).length - quorum;
  const noun = voters.length < nodes.length ? "voter" : "node";
  if (!leader) return `The cluster needs ${quorum} of its ${count(voters.length, noun)} to elect a leader.`;
  if (spare > 0) return `The cluster tolerates the failure of ${count(spare, noun)}.`;
  return `If ${voters.some(isDown) ? "one more" : "a"} ${noun} fails, the cluster becomes unavailable.`;
}

/** Returns a paragraph that names the unreachable nodes, or null if there are none. */
export function failedNodes() {
  const down = connection.overview?.nodes?.filter(isDown) ?? [];
  if (down.length === 0 || isContradicted()) return null;
  const names = LIST.format(down.map((node) => `${node.id} (${hostOf(node)})`));
  return h(
    "p",
    mark("critical"),
    h("b", down.length === 1 ? ` Node ${names} is unreachable. ` : ` Nodes ${names} are unreachable. `),
    h("span.mid", redundancy(connection.overview), " "),
    h("a", { href: route("nodes") }, "Show the nodes"),
  );
}

/** Returns the overview's section about the nodes. */
export function nodeSummary(overview) {
  const item = (node) =>
    h(
      "li",
      { "data-key": node.id },
      h("p.marked", nodeMark(node), h("span", nodeLink(node), " ", role(node)), h("span.soft", replication(node))),
      h("small", hostOf(node)),
      node.disk_bytes > 0 && h("small", `Disk ${diskUsed(node)}, ${diskFree(node)}`),
    );
  return section("Nodes", null, h("ul.nodes", overview.nodes.map(item)), h("p.soft", redundancy(overview)));
}

function nodeTable(nodes) {
  const name = (node) => h("div.marked", nodeMark(node), h("div", nodeLink(node), h("small", hostOf(node))));
  const ifKnown = (field, cell) => (node) => (node[field] == null ? amount(null) : cell(node));
  return table({
    label: "Nodes",
    columns: [
      { title: "Node", kind: "name", cell: name },
      { title: "Role", kind: "word", cell: (node) => [role(node), h("small.narrow", replication(node))] },
      { title: "Replication", kind: "word mid", cell: (node) => replication(node) ?? amount(null) },
      { title: "Disk", kind: "word mid", cell: ifKnown("disk_bytes", (n) => [diskUsed(n), h("small", diskFree(n))]) },
      { title: "Time per fsync", kind: "n wide", cell: ifKnown("sync_us", (n) => `${rate(n.sync_us / 1000)} ms`) },
      { title: "Message memory", kind: "n mid", cell: ifKnown("memory_percent", (n) => `${n.memory_percent} % used`) },
      { title: "Connections", kind: "n", cell: (node) => amount(node.connections) },
    ],
    rows: nodes,
    key: (node) => node.id,
  });
}

const problemItem = (problem) =>
  h(
    "div.marked.lead",
    mark(problem.severity),
    h("p", h("b", problem.node ? `Node ${problem.node}` : "Cluster"), `: ${problem.text}`, h("small", advice(problem))),
  );

const channels = ({ name, vhost, channels: open, blocked }) => [
  vhost && h("small", [name, `vhost ${vhost}`, count(open, "channel")].filter(Boolean).join(", ")),
  blocked && h("small.warn", "Publishing is blocked"),
];

function connectionTable(rows, empty) {
  const protocol = (row) => [PROTOCOLS[row.protocol] ?? row.protocol, !row.tls && [" ", h("span.badge", "no TLS")]];
  const key = (row) => row.access_key ?? (row.queue ? h("span.soft", "Queue password") : amount(null));
  return table({
    label: "Connections",
    columns: [
      { title: "Address", kind: "name", cell: (row) => [row.address, h("small.narrow", protocol(row)), channels(row)] },
      { title: "Protocol", kind: "mid", cell: protocol },
      { title: "Access key", cell: key },
      { title: "Queue", kind: "mid", cell: (row) => (row.queue ? queueLink(row.queue) : amount(null)) },
      { title: "Node", kind: "n", cell: (row) => String(row.node) },
      { title: "Connected for", kind: "n mid", cell: (row) => duration(row.age_ms) },
    ],
    rows,
    key: (row) => `${row.node} ${row.id}`,
    empty,
  });
}

/** Shows all nodes, and the connections of the node `id` or of all nodes. */
export function nodesScreen(id) {
  const only = Number(id) || undefined;
  const pages = pager("client/list", "connections", { node: only });

  function connections(page) {
    if (!page) return h("p.empty", "Waiting for the cluster.");
    const missing = LIST.format(page.reply.unreachable.map((node) => `node ${node}`));
    return [
      missing && h("p.intro", `The connections of ${missing} are unknown.`),
      !(only && missing) &&
        connectionTable(page.rows, pages.empty("No clients are connected.", "No connection matches.")),
      pages.buttons(page),
    ];
  }

  function view(page) {
    const { overview } = connection;
    if (!overview.nodes) return head(h("h1", "Nodes"));
    const problems = isContradicted() ? [] : listedProblems(overview).filter(({ queue }) => !queue);
    return h(
      "div.column",
      head(h("h1", "Nodes")),
      h("p.intro", redundancy(overview)),
      nodeTable(overview.nodes),
      problems.length > 0 && section("Problems", null, problems.map(problemItem)),
      section(
        only ? `Connections of node ${only}` : "Connections",
        [only && h("a", { href: route("nodes") }, "All nodes"), pages.filter("Address, key, queue")],
        connections(page),
      ),
    );
  }

  return { title: "Nodes", load: pages.load, view, needsNoLeader: true };
}
