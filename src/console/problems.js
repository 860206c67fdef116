// The lists of problems on the overview and on a queue's screen. The server ranks the problems, and the overview groups
// those of the same kind into one line. The list therefore stays short enough to leave the queues on the first screen.
import { may } from "./api.js";
import { ALL_ORIGINS, redriveHandler } from "./dead-letters.js";
import { h } from "./dom.js";
import { capitalize, count, duration, now, number, route, targetParts } from "./format.js";
import { button, localButton, mark, queueLink, withCommands } from "./parts.js";
import { blamedPolicy } from "./policies.js";
import { announce, draw } from "./screen.js";
import { isRedriving } from "./tasks.js";

const MAX_GROUPS = 6;
const MAX_NAMES = 4;

/** The titles of the problem kinds whose names do not explain themselves. */
const TITLES = {
  archive: "Archive incomplete",
  backlog: "Old backlog",
  behind: "Behind the topic",
  certificate: "Certificate expiring",
  growing: "Backlog growing",
  "look-ahead": "Search on disk stopped",
  memory: "Memory low",
  "messages-dropped": "Messages deleted",
  missed: "Messages missed",
};

/** Maps a problem kind to the [field, label] of the count that is shown after the name of an affected queue. */
const FIGURES = {
  backlog: ["waiting", "waiting"],
  "dead-letters": ["dead", "dead"],
  "deliveries-failing": ["retrying", "retrying"],
  "endpoint-down": ["waiting", "waiting"],
  growing: ["waiting", "waiting"],
  "no-consumer": ["waiting", "waiting"],
  paused: ["waiting", "waiting"],
};

const titleOf = ({ kind }) => TITLES[kind] ?? capitalize(kind.replaceAll("-", " "));
const problemKey = ({ kind, queue, node }) => `${kind} ${queue ?? node}`;
const subjectOf = ({ queue, node }) => queue ?? (node ? `Node ${node}` : "Cluster");
const age = ({ since_ms }) => duration(now() - since_ms);
const generalStep = ({ next, queue }) => (queue ? next.replaceAll(` ${queue}`, "") : next);
const isSameAdvice = (a, b) => a.cause === b.cause && generalStep(a) === generalStep(b);

function linkedCause(queue, cause) {
  const policy = queue && blamedPolicy({ queue, cause });
  return policy ? [policy.before, h("a", { href: policy.href }, policy.name), policy.after] : cause;
}

/** Returns a problem's cause and next step. */
export const advice = ({ kind, queue, cause, next }) => [
  linkedCause(queue, cause),
  " ",
  withCommands(next),
  kind === "schedule-failing" && [
    " ",
    h("a", { href: route("schedules", ...targetParts(queue)) }, "Show the schedules"),
  ],
];

/** Returns true for a critical problem of the cluster or a node. Such a problem can affect every queue. */
const isOutage = ({ queue, severity }) => !queue && severity === "critical";

/** @type {(overview: any) => any[]} Returns the most severe problems, and one of each other kind. */
export const listedProblems = ({ problems, further_problems: further = [] }) => [...problems, ...further];

let announced = null;

/** Announces a new severe problem in a toast, which appears on every screen and is read by screen readers. */
export function announceProblems({ problems }) {
  const critical = problems.filter(({ severity }) => severity === "critical");
  const fresh = announced && critical.find((problem) => !announced.includes(problemKey(problem)));
  if (fresh) announce(`${subjectOf(fresh)}: ${fresh.text}`);
  announced = critical.map(problemKey);
}

/** Groups the problems by kind. Each group takes the rank of its most severe problem. */
function groupByKind(problems) {
  const groups = new Map();
  for (const problem of problems) groups.set(problem.kind, [...(groups.get(problem.kind) ?? []), problem]);
  return [...groups.values()];
}

/** Returns the number of problems of a group's kind, including those that the overview does not list. */
const groupSize = (group, { queues_by_problem: counts }) => Math.max(group.length, counts?.[group[0].kind] ?? 0);

function subject(problem) {
  if (problem.bin) return h("a", { href: route("trash", problem.queue) }, problem.queue);
  return problem.queue ? queueLink(problem.queue) : h("b", subjectOf(problem));
}

function outage(group) {
  const [first] = group;
  return h(
    "li",
    { "data-key": first.kind },
    mark("critical"),
    h(
      "div",
      group.map((problem) => h("p.headline", subject(problem), ": ", problem.text)),
      h("p", `For ${age(first)}. `, advice(first)),
    ),
  );
}

function redriveButton({ kind, queue, next }, { queues, tasks }) {
  if (kind !== "dead-letters" || !may(queue, "manage") || isRedriving(tasks, queue)) return null;
  const dead = queues.find((row) => row.queue === queue)?.dead;
  if (dead > 0) return button(`Redrive ${number(dead)}`, redriveHandler(queue));
  // The advice for a queue without dead letters of its own names a redrive if it holds forwarded ones.
  return dead === 0 && next.includes("dlq redrive") && button("Redrive all", redriveHandler(queue, ALL_ORIGINS));
}

/** Returns every problem of a group. Advice that differs only in the queue name is not repeated. */
function groupDetails(group, overview) {
  const item = (problem) =>
    h(
      "li",
      { "data-key": problemKey(problem) },
      h(
        "div",
        h("p", subject(problem), ": ", problem.text),
        h(
          "p.soft",
          `For ${age(problem)}. `,
          problem === group.find((other) => isSameAdvice(other, problem)) && advice(problem),
        ),
      ),
      redriveButton(problem, overview),
    );
  const unlisted = groupSize(group, overview) - group.length;
  const rest = h("a", { href: route("queues", "all") }, "All queues by name");
  return h(
    "ul.members",
    group.map(item),
    unlisted > 0 && h("li", h("p.soft", `And ${count(unlisted, "more queue")}. `, rest)),
  );
}

/** Returns the count to show after an affected queue's name, such as "(12 dead)", or null if there is none. */
function figure({ kind, queue }, { queues }) {
  const row = queues.find((candidate) => candidate.queue === queue);
  const [field, label] = FIGURES[kind] ?? [];
  return row?.[field] > 0 ? h("span.soft", ` (${number(row[field])} ${label})`) : null;
}

function groupSummary(group, overview) {
  const [all, named] = [groupSize(group, overview), Math.min(group.length, MAX_NAMES)];
  if (all === 1) return [subject(group[0]), ": ", group[0].text];
  return [
    `${count(all, group[0].queue ? "queue" : "node")}: `,
    group.slice(0, MAX_NAMES).map((problem, index) => [index > 0 && ", ", subject(problem), figure(problem, overview)]),
    all > named && ` and ${number(all - named)} more`,
  ];
}

/** Returns a function that renders the problems of an overview. */
export function problemList() {
  const openKinds = new Set();
  let showsAll = false;

  function toggleAll() {
    showsAll = !showsAll;
    draw();
  }

  function groupItem(group, overview) {
    const [first] = group;
    const isOpen = openKinds.has(first.kind);
    function toggle() {
      if (!openKinds.delete(first.kind)) openKinds.add(first.kind);
      draw();
    }
    return h(
      "li",
      { "data-key": first.kind },
      mark(first.severity),
      localButton(titleOf(first), toggle, { class: "link disclosure", "aria-expanded": String(isOpen) }),
      isOpen ? groupDetails(group, overview) : h("p.summary", groupSummary(group, overview)),
      !isOpen && h("span.soft.mid", age({ since_ms: Math.min(...group.map(({ since_ms }) => since_ms)) })),
    );
  }

  return (overview) => {
    const problems = listedProblems(overview);
    const outages = groupByKind(problems.filter(isOutage));
    const groups = groupByKind(problems.filter((problem) => !isOutage(problem)));
    const hidden = groups.slice(MAX_GROUPS).reduce((sum, group) => sum + groupSize(group, overview), 0);
    return [
      outages.length > 0 && h("ul.outages", outages.map(outage)),
      groups.length > 0 &&
        h(
          "ul.problems",
          { "data-steady": true },
          groups.slice(0, showsAll ? undefined : MAX_GROUPS).map((group) => groupItem(group, overview)),
        ),
      hidden > 0 &&
        localButton(showsAll ? "Show fewer" : `Show ${count(hidden, "more problem")}`, toggleAll, {
          class: "link accent more",
          "aria-expanded": String(showsAll),
        }),
    ];
  };
}

/**
 * Returns a function that renders the problems of one queue. buttonsFor(problem) returns the buttons that carry out its
 * advice. On a phone, the advice opens on request, so that the failed messages stay on the first screen.
 */
export function queueProblemList() {
  const wide = matchMedia("(min-width: 701px)");
  const toggled = new Set();

  function item(problem, buttons) {
    const isOpen = wide.matches !== toggled.has(problem.kind);
    function toggle() {
      if (!toggled.delete(problem.kind)) toggled.add(problem.kind);
      draw();
    }
    return h(
      "li",
      { "data-key": problem.kind },
      mark(problem.severity),
      localButton(titleOf(problem), toggle, { class: "link disclosure", "aria-expanded": String(isOpen) }),
      h("p", { class: isOpen ? "text" : "text summary" }, capitalize(problem.text)),
      h("div.remedies", buttons),
      isOpen && h("small.advice", `For ${age(problem)}. `, advice(problem)),
    );
  }

  return (problems, buttonsFor) =>
    problems.length > 0 &&
    h(
      "ul.problems.of-queue",
      { "data-steady": true },
      problems.map((problem) => item(problem, buttonsFor(problem))),
    );
}
