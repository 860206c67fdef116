// The list of tasks. A task is a redrive, move, promotion, restore or replay that the cluster runs in the background.
import { runCommand, may } from "./api.js";
import { h } from "./dom.js";
import { MINUTE, ago, count, now, number, period, sentence, splitName } from "./format.js";
import { pager } from "./pager.js";
import { button, head, mark, queueLink } from "./parts.js";
import { action, showToast } from "./screen.js";

const RECENT = 2 * MINUTE;
export const MAX_LISTED = 200;

/** The labels of the task kinds that are listed. Dry runs are omitted because they only count messages. */
export const TASK_KINDS = {
  redrive: "Redrive",
  move: "Move",
  replay: "Replay",
  import: "Import",
  promote: "Promotion",
  restore: "Restore",
};

const isReal = (task) => task.kind in TASK_KINDS;
const isRunning = (task) => task.state === "running";
export const isRecent = (task) => isReal(task) && (isRunning(task) || now() - task.ended_ms < RECENT);
export const isRedriving = (tasks, queue) =>
  tasks.some((task) => task.queue === queue && ["redrive", "move"].includes(task.kind) && isRunning(task));

function progress({ state, moved, total }) {
  // The total is an upper bound because it includes messages that a filter excludes.
  if (state === "running") return h("b", `${number(moved)} of at most ${number(total)}`);
  const outcome = { finished: "finished with", cancelled: "stopped after", failed: "failed after" }[state];
  return `${outcome} ${count(moved, "message")}`;
}

function taskItem(task) {
  const label = `${TASK_KINDS[task.kind]} in ${task.queue}`;
  const stop = action(async () => {
    const { moved } = await runCommand("task/cancel", { id: task.task });
    showToast(`Stopped after ${count(moved, "message")}.`);
  });
  const notes = [
    `started ${ago(task.started_ms)}`,
    task.from_ms && `time range: ${period(task.from_ms, task.to_ms)}`,
    task.source && `from the trash of ${splitName(task.source)[1]}`,
    task.to && `destination queue: ${task.to}`,
    task.rate && `at most ${number(task.rate)} messages per second`,
    task.waits_for && `waiting for ${task.waits_for}`,
    task.failure,
  ];
  return h(
    "li.task",
    { "data-key": task.task },
    h(
      "p",
      task.failure && [mark("critical"), " "],
      `${TASK_KINDS[task.kind]} in `,
      queueLink(task.queue),
      ": ",
      progress(task),
      h("small", notes.filter(Boolean).map(sentence).join(" ")),
    ),
    isRunning(task) && may(task.queue, "manage") && button("Stop", stop, { "aria-label": `Stop: ${label}` }),
    isRunning(task) && h("progress", { max: Math.max(1, task.total), value: task.moved, "aria-label": label }),
  );
}

export const taskList = (tasks) => h("ul", { "data-steady": true }, tasks.map(taskItem));

export function tasksScreen() {
  const list = pager("task/list", "tasks", { count: MAX_LISTED, isOfQueues: true });
  function view(page) {
    const tasks = page.rows.filter(isReal).sort((a, b) => isRunning(b) - isRunning(a) || b.started_ms - a.started_ms);
    return h(
      "div.column",
      head(h("h1", "Tasks"), list.filter("Queue name begins with")),
      h(
        "p.intro",
        "Replays, restores and large retries run in the cluster and continue if you close this page. The latest tasks are listed.",
      ),
      tasks.length > 0 ? taskList(tasks) : h("p.empty", list.empty("There are no tasks yet.")),
      list.buttons(page),
    );
  }
  return { title: "Tasks", load: list.load, view };
}
