// The overview: what is wrong, since when, and what can be done now.
import { may } from "./api.js";
import { actor, deed } from "./audit.js";
import { axis } from "./charts.js";
import { connection, isLive } from "./connection.js";
import { askRetry } from "./dead-letters.js";
import { h } from "./dom.js";
import { MINUTE, SECOND, ago, count, duration, now, number, rate, route, size } from "./format.js";
import { mainButton, mark, section } from "./parts.js";
import { noQueues, queueTable } from "./queues.js";
import { isRecent, isRetrying, taskList } from "./tasks.js";
import { say } from "./screen.js";

const problemKey = ({ kind, queue, node }) => `${kind} ${queue ?? node}`;
const subjectOf = ({ queue, node }) => queue ?? (node ? `Node ${node}` : "Cluster");

let announced = null;

/** What has just gone wrong is said on every screen, and so to screen readers too. */
export function announceProblems({ problems }) {
  const wrong = problems.filter(({ severity }) => severity === "wrong");
  const fresh = announced && wrong.find((problem) => !announced.includes(problemKey(problem)));
  if (fresh) say(`${subjectOf(fresh)}: ${fresh.text}`);
  announced = wrong.map(problemKey);
}

function problemItem(problem, { problems, queues, tasks }) {
  const { kind, queue } = problem;
  const dead = kind === "dead-letters" && queues.find((row) => row.queue === queue)?.dead;
  const canRetry = dead > 0 && may(queue, "manage") && !isRetrying(tasks, queue);
  const isNewAdvice = problem === problems.find(({ cause, next }) => cause === problem.cause && next === problem.next);
  const subject = queue ? h("a.row", { href: route("queue", queue) }, queue) : h("b", subjectOf(problem));
  return h(
    "li",
    { "data-key": problemKey(problem) },
    mark(problem.severity),
    h(
      "div",
      h("p", subject, ": ", problem.text),
      h("p.soft", `For ${duration(now() - problem.since_ms)}. `, isNewAdvice && `${problem.cause} ${problem.next}`),
    ),
    canRetry && mainButton(`Retry ${number(dead)}`, askRetry(queue)),
  );
}

function verdict(overview) {
  const { problems, problem_count: all, total } = overview;
  if (all > 0) {
    return h(
      "div",
      h("h1", `${count(all, "thing needs", "things need")} attention`),
      h(
        "ul.problems",
        { "data-steady": true },
        problems.map((problem) => problemItem(problem, overview)),
      ),
      all > problems.length && h("p.empty", `These are the worst ${problems.length}.`),
    );
  }
  const traffic = total.out > 0 ? `${rate(total.out)} messages a second go through` : "There is no traffic in";
  const summary = `${traffic} ${count(total.queues, "queue")}, and ${count(total.waiting, "message waits", "messages wait")}.`;
  return h("div", h("h1", isLive() ? "All is well" : "All was well"), total.queues > 0 && h("p.lead", summary));
}

const isReached = (node) => !["unreachable", "unknown"].includes(node.role);

/** The tape is the last minute of the log, filled as far as the node has it. */
function nodeItem(node) {
  const isKnown = isReached(node) && node.lag_ms != null;
  const filled = isKnown ? Math.max(0.02, 1 - node.lag_ms / MINUTE) : 0;
  const tape = (kind, share) => h("line", { class: kind, x1: 0, x2: `${share * 100}%`, y1: 7, y2: 7 });
  const lag = node.lag_ms >= 2 * SECOND ? `${duration(node.lag_ms)} behind` : "in step";
  return h(
    "div.node",
    { "data-key": node.id },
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
      ),
  );
}

function redundancy(nodes) {
  const voters = nodes.filter((node) => node.role !== "learner");
  const spare = voters.filter(isReached).length - (Math.floor(voters.length / 2) + 1);
  if (spare <= 0) return "No node can be spared: if one fails, the cluster stops.";
  return `Any ${spare === 1 ? "one node" : `${spare} nodes`} may fail, and the others go on.`;
}

export function overviewScreen() {
  const queues = queueTable();

  function view() {
    const { overview } = connection;
    const { nodes, recent, leader, total } = overview;
    const tasks = overview.tasks.filter(isRecent);
    const eventItem = (event) => h("li", h("b", actor(event)), ` ${deed(event)}`, h("small", ago(event.at_ms)));
    return h(
      "div.split",
      h(
        "div",
        verdict(overview),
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
          section("Recently", h("a", { href: route("audit") }, "Audit"), h("ul.recent", recent.map(eventItem))),
      ),
    );
  }

  return { title: "Overview", view };
}
