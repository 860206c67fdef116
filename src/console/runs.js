// Runs: the retries, moves and replays that the cluster works on by itself.
import { call, may } from "./api.js";
import { h } from "./dom.js";
import { MINUTE, ago, count, now, number, period, sentence } from "./format.js";
import { button, head, mark, queueLink } from "./parts.js";
import { action, say } from "./screen.js";

const RECENT = 2 * MINUTE;
const MOST_LISTED = 200;

/** Dry runs are not among them: they only count. */
export const RUN_KINDS = { redrive: "Retry", move: "Move", replay: "Replay" };

const isReal = (run) => run.kind in RUN_KINDS;
const isRunning = (run) => run.state === "running";
export const isRecent = (run) => isReal(run) && (isRunning(run) || now() - run.ended_ms < RECENT);
export const isRetrying = (runs, queue) =>
  runs.some((run) => run.queue === queue && ["redrive", "move"].includes(run.kind) && isRunning(run));

function progress({ state, moved, total }) {
  // The total includes what a filter leaves out.
  if (state === "running") return h("b", `${number(moved)} of at most ${number(total)}`);
  const outcome = { finished: "finished with", cancelled: "stopped after", failed: "failed after" }[state];
  return `${outcome} ${count(moved, "message")}`;
}

function runItem(run) {
  const label = `${RUN_KINDS[run.kind]} in ${run.queue}`;
  const stop = action(async () => {
    const { moved } = await call("run/cancel", { id: run.run });
    say(`Stopped after ${count(moved, "message")}.`);
  });
  const notes = [
    `started ${ago(run.started_ms)}`,
    run.from_ms && `messages of ${period(run.from_ms, run.to_ms)}`,
    run.to && `to the queue ${run.to}`,
    run.rate && `at most ${number(run.rate)} a second`,
    run.waits_for && `it waits for ${run.waits_for}`,
    run.failure,
  ];
  return h(
    "li.run",
    { "data-key": run.run },
    h(
      "p",
      run.failure && [mark("wrong"), " "],
      `${RUN_KINDS[run.kind]} in `,
      queueLink(run.queue),
      ": ",
      progress(run),
      h("small", notes.filter(Boolean).map(sentence).join(" ")),
    ),
    isRunning(run) && may(run.queue, "manage") && button("Stop", stop, { "aria-label": `Stop: ${label}` }),
    isRunning(run) && h("progress", { max: Math.max(1, run.total), value: run.moved, "aria-label": label }),
  );
}

export const runList = (runs) => h("ul", { "data-steady": true }, runs.map(runItem));

export function runsScreen() {
  function view(answer) {
    const runs = answer.runs.filter(isReal).sort((a, b) => isRunning(b) - isRunning(a) || b.started_ms - a.started_ms);
    return h(
      "div.column",
      head(h("h1", "Runs")),
      h(
        "p.intro",
        "Replays and large retries go on in the cluster, also when this page is closed. These are the latest.",
      ),
      runs.length > 0 ? runList(runs.slice(0, MOST_LISTED)) : h("p.empty", "There has been no run yet."),
    );
  }
  return { title: "Runs", load: () => call("run/list"), view };
}
