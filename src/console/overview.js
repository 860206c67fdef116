// The overview screen, which shows current problems with suggested actions, followed by tasks, queues and nodes.
import { actor, describeAction } from "./audit.js";
import { connection, isContradicted, isLive } from "./connection.js";
import { h } from "./dom.js";
import { ago, count, rate, route } from "./format.js";
import { historySection } from "./history.js";
import { nodeSummary } from "./nodes.js";
import { section } from "./parts.js";
import { problemList } from "./problems.js";
import { noQueues, queueTable } from "./queues.js";
import { isRecent, taskList } from "./tasks.js";

function healthSummary(overview, problems) {
  const { problem_count: all, total } = overview;
  if (isContradicted()) return h("div", h("h1", "The current state of the cluster is unknown"));
  if (all > 0)
    return h("div", h("h1", `${count(all, "problem needs", "problems need")} attention`), problems(overview));
  const traffic = total.out > 0 ? `${rate(total.out)} messages per second pass through` : "There is no traffic in";
  const summary = `${traffic} ${count(total.queues, "queue")}, and ${count(total.waiting, "message is waiting", "messages are waiting")}.`;
  const retrying = total.retrying > 0 && ` ${count(total.retrying, "message is", "messages are")} retrying.`;
  return h(
    "div",
    h("h1", isLive() ? "No problems" : "No problems at the last update"),
    total.queues > 0 && h("p.lead", summary, retrying),
  );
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

export function overviewScreen(range) {
  const queues = queueTable({ isBrief: true });
  const problems = problemList();
  const history = historySection({ address: route("overview"), range });

  function view() {
    const { overview } = connection;
    const { nodes, recent, total, leader_changes: leaderChanges } = overview;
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
        total.queues > 0 && history(),
      ),
      h(
        "div.side",
        nodes && nodeSummary(overview),
        recent?.length > 0 &&
          section("Recent changes", h("a", { href: route("audit") }, "Audit"), h("ul.recent", recent.map(eventItem))),
        leaderChanges?.length > 0 &&
          section("Leader changes", null, h("ul.recent", leaderChanges.map(leaderChangeItem))),
      ),
    );
  }

  return { title: "Overview", view };
}
