// The overview screen, which shows current problems with suggested actions, followed by tasks, queues and nodes.
import { actor, describeAction } from "./audit.js";
import { axis } from "./charts.js";
import { connection, isLive } from "./connection.js";
import { h } from "./dom.js";
import { DAY, MINUTE, SECOND, ago, count, duration, number, rate, route, size } from "./format.js";
import { mark, section } from "./parts.js";
import { problemList } from "./problems.js";
import { noQueues, queueTable } from "./queues.js";
import { isRecent, taskList } from "./tasks.js";

function healthSummary(overview, problems) {
  const { problem_count: all, total } = overview;
  if (all > 0)
    return h("div", h("h1", `${count(all, "problem needs", "problems need")} attention`), problems(overview));
  const traffic = total.out > 0 ? `${rate(total.out)} messages per second pass through` : "There is no traffic in";
  const summary = `${traffic} ${count(total.queues, "queue")}, and ${count(total.waiting, "message is waiting", "messages are waiting")}.`;
  return h(
    "div",
    h("h1", isLive() ? "No problems" : "No problems at the last update"),
    total.queues > 0 && h("p.lead", summary),
  );
}

const isReachable = (node) => !["unreachable", "unknown"].includes(node.role);

/** Returns a node's status. The bar represents the last minute of the log and is filled as far as the node has it. */
function nodeItem(node) {
  const isKnown = isReachable(node) && node.lag_ms != null;
  const filled = isKnown ? Math.max(0.02, 1 - node.lag_ms / MINUTE) : 0;
  const tape = (kind, share) => h("line", { class: kind, x1: 0, x2: `${share * 100}%`, y1: 7, y2: 7 });
  const lag = node.lag_ms >= 2 * SECOND ? `${duration(node.lag_ms)} behind` : "up to date";
  return h(
    "div.node",
    { "data-key": node.id, class: !isReachable(node) && node.severity && "down" },
    h(
      "p",
      node.severity && mark(node.severity),
      h("b", `Node ${node.id}`),
      ` ${node.role} `,
      isKnown && h("span.soft", lag),
    ),
    h("svg.tape", { "aria-hidden": "true" }, tape("rest", 1), tape("has", filled)),
    node.disk_bytes > 0 &&
      h(
        "p.soft",
        `Disk ${number(100 * (1 - node.disk_free_bytes / node.disk_bytes))} % full, ${size(node.disk_free_bytes)} free`,
        node.disk_full_in_ms < 30 * DAY && `, full in about ${duration(node.disk_full_in_ms)}`,
      ),
  );
}

function redundancy(nodes) {
  const voters = nodes.filter((node) => node.role !== "learner");
  const spare = voters.filter(isReachable).length - (Math.floor(voters.length / 2) + 1);
  if (spare <= 0) return "If one more node fails, the cluster becomes unavailable.";
  return `The cluster tolerates the failure of ${count(spare, "node")}.`;
}

/** What happened to the previous leader, by the reason in the event cluster.leader. */
const LEADER_REASONS = {
  start: () => "after a restart",
  silent: (old) => `because ${old} stopped responding`,
  connection_lost: (old) => `because the connection to ${old} was lost`,
  quorum_lost: () => "after it had lost its quorum",
  operator: () => "at an operator's request",
  shutdown: (old) => `because ${old} shut down`,
  removal: (old) => `because ${old} was being removed`,
  disk_slow: (old) => `because the disk of ${old} was slow`,
  disk_full: (old) => `because the disk of ${old} was full`,
  segments_missing: (old) => `because ${old} lacked backlog files`,
  stalled: (old) => `because ${old} could not commit`,
};

function leaderChangeItem({ at_ms: at, details: { node, previous, reason } }) {
  const why = LEADER_REASONS[reason]?.(`node ${previous}`) ?? `(${reason})`;
  return h("li", h("b", `Node ${node}`), ` became the leader ${why}`, h("small", ago(at)));
}

export function overviewScreen() {
  const queues = queueTable({ isBrief: true });
  const problems = problemList();

  function view() {
    const { overview } = connection;
    const { nodes, recent, leader, total, leader_changes: leaderChanges } = overview;
    const tasks = overview.tasks.filter(isRecent);
    const eventItem = (event) =>
      h("li", h("b", actor(event)), ` ${describeAction(event)}`, h("small", ago(event.at_ms)));
    return h(
      "div.split.overview",
      h(
        "div",
        healthSummary(overview, problems),
        tasks.length > 0 && section("Tasks", h("a", { href: route("tasks") }, "All tasks"), taskList(tasks)),
        total.queues === 0 ? noQueues() : section("Queues", h("span.soft", queues.order()), queues.view(overview)),
      ),
      h(
        "div.side",
        nodes &&
          section(
            "Nodes",
            null,
            h("div.nodes", nodes.map(nodeItem)),
            axis("log, 60 s ago", "now"),
            leader > 0 && h("p.soft", redundancy(nodes)),
          ),
        recent?.length > 0 &&
          section("Recent changes", h("a", { href: route("audit") }, "Audit"), h("ul.recent", recent.map(eventItem))),
        leaderChanges?.length > 0 &&
          section("Leader changes", null, h("ul.recent", leaderChanges.map(leaderChangeItem))),
      ),
    );
  }

  return { title: "Overview", view };
}
