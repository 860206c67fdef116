// The history of one queue or of all queues, from "stats history". The range is the last part of the page's address.
import { ApiError, maySee, runCommand } from "./api.js";
import { gapsOf, historyCharts, minutePeriod, stepPeriod } from "./charts.js";
import { isLive } from "./connection.js";
import { h } from "./dom.js";
import { MINUTE, SECOND, capitalize, clock, count, date, number } from "./format.js";
import { localButton, section } from "./parts.js";
import { draw } from "./screen.js";

const RANGES = { hour: "hour", day: "24 hours", week: "7 days", month: "30 days" };
const RELOAD_INTERVAL = MINUTE; // The server reads files for each request.
const RETRY_INTERVAL = 5 * SECOND;
const LOAD_TIMEOUT = 2 * MINUTE; // A sum reads every queue.
const MAX_OUTAGES = 5;

export const isRange = (text) => Object.hasOwn(RANGES, text);

/** A sum adds the peaks of its queues, which need not coincide, so it gets no sentence about a peak. */
function summary(history, isSum) {
  const { range, totals, steps } = history;
  const highest = Math.max(...steps.backlog);
  return h(
    "p",
    `In the last ${RANGES[range]}, ${count(totals.published, "message was", "messages were")} published, `,
    `${number(totals.finished)} finished, and ${count(totals.failed, "delivery", "deliveries")} failed.`,
    !isSum &&
      highest > 0 &&
      ` The backlog peaked at ${number(highest)} (${stepPeriod(history, steps.backlog.indexOf(highest))}).`,
  );
}

const scope = ({ queue_count: all }) =>
  h("p.soft", all === 1 ? "There is one queue." : `The sum of all ${number(all)} queues.`);

function outageList({ outages = [] }) {
  const periods = outages.slice(-MAX_OUTAGES).map(({ from_ms, to_ms }) => minutePeriod(from_ms, to_ms));
  const earlier = outages.length - periods.length;
  return (
    outages.length > 0 &&
    h(
      "p",
      `The cluster had no leader: ${periods.join(", ")}${earlier > 0 ? `, and ${count(earlier, "time")} before` : ""}.`,
    )
  );
}

function notes(history, isSum) {
  const { steps, from_ms, step_ms, at_ms } = history;
  const first = steps.backlog.findIndex((value) => value !== null);
  return h(
    "small",
    first > 0 && `Recorded since ${date(from_ms + first * step_ms)}. `,
    gapsOf(history).length > 0 && "Nothing was recorded in the grey periods. ",
    isSum && "Each step adds up the highest or lowest values of the queues. ",
    isSum && "Dead letters that went to another queue count as backlog. ",
    `Times are local. Updated at ${clock(at_ms)}.`,
  );
}

/**
 * Returns a function that renders the section. It fetches its own data, so that the rest of the screen never waits for it.
 * Without `queue`, it shows the sum of all queues. `address` is the page's address without a range.
 *
 * The function takes { holder, live }, which are both optional. holder names the queue that receives the dead letters.
 * live() returns the charts of an additional tab, which is the default.
 */
export function historySection({ queue, address, range: chosen }) {
  if (!isRange(chosen)) chosen = null;
  let loaded = {};
  let request = {};

  async function load(range, holder) {
    const own = (request = { range, holder, nextAt: Infinity });
    const historyOf = (name) => runCommand("stats/history", { queue: name, range }, AbortSignal.timeout(LOAD_TIMEOUT));
    const ofHolder = holder && maySee(holder) && historyOf(holder).catch(() => null);
    const result = await Promise.all([historyOf(queue), ofHolder]).then(
      ([history, held]) => ({ range, history, held }),
      (error) => {
        if (!(error instanceof ApiError)) throw error;
        return { ...(loaded.range === range && !error.isRejection && loaded), range, error };
      },
    );
    if (own !== request) return;
    loaded = result;
    own.nextAt = performance.now() + (result.error ? RETRY_INTERVAL : RELOAD_INTERVAL);
    draw();
  }

  function choose(range) {
    chosen = range;
    request = {};
    history.replaceState(null, "", range ? `${address}/${range}` : address);
    draw();
  }

  function stored(range, holder) {
    const isCurrent = request.range === range && request.holder === holder && performance.now() < request.nextAt;
    if (!isCurrent && isLive()) load(range, holder);
    // The previous range remains until the next one arrives, so that the page keeps its height.
    const { history, held, error } = loaded;
    if (!history || (history.range !== range && !isLive()))
      return h("p.soft", error?.message ?? "Waiting for the cluster.");
    return [
      error && h("p.soft", `The history could not be updated. ${error.message}`),
      summary(history, !queue),
      outageList(history),
      !queue && scope(history),
      historyCharts(history, holder, held),
      notes(history, !queue),
    ];
  }

  return ({ holder, live } = {}) => {
    const shown = chosen ?? (live ? null : "day");
    const tab = (range) =>
      localButton(capitalize(range ?? "live"), () => choose(range), {
        class: null,
        "aria-pressed": String(range === shown),
      });
    const tabs = h(
      "div.tabs",
      { role: "group", "aria-label": "Range" },
      live && tab(null),
      Object.keys(RANGES).map(tab),
    );
    return section("History", tabs, shown ? h("div.past", stored(shown, holder)) : live());
  };
}
