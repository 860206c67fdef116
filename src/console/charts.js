// The drawings. A history is { in, out, dead }: a value for each minute, oldest first, null where none was measured.
import { h } from "./dom.js";
import { number, rate } from "./format.js";
import { draw } from "./screen.js";

const GROWTH_SHOWN = 1.06; // in over out; less than this is noise
const SMALLEST_SCALE = 1; // messages a second: a single test message must not fill the chart
const FEWEST_MINUTES = 10;

export const axis = (...labels) =>
  h(
    "div.axis",
    { "aria-hidden": "true" },
    labels.map((label) => h("span", label)),
  );

/** A drawing that is stretched to fit. What it shows is also said in words, so screen readers skip it. */
export function drawing(kind, width, height, ...shapes) {
  return h(
    "svg",
    { class: kind, viewBox: `0 0 ${width} ${height}`, preserveAspectRatio: "none", "aria-hidden": "true" },
    shapes,
  );
}

export function bar(share, severity = "") {
  return drawing(
    `bar ${severity}`,
    1,
    1,
    h("rect.rest", { width: 1, height: 1 }),
    h("rect", { width: Math.min(1, share || 0), height: 1 }),
  );
}

const peak = (history) => Math.max(...history.in, ...history.out, SMALLEST_SCALE);

/**
 * In and out as two lines. Where more comes in than goes out the gap is filled, so a queue that grows shows a wedge.
 * Dead letters are ticks in the foot below.
 */
function flow(history, { width, height, foot }) {
  const minutes = [...history.in.keys()].filter((minute) => history.in[minute] !== null);
  if (minutes.length === 0) return [];
  const top = peak(history);
  const mostDead = Math.max(...history.dead);
  const step = width / history.in.length;
  const x = (minute) => ((minute + 0.5) * step).toFixed(1);
  function points(values) {
    const y = (minute) => (height * (1 - values[minute] / top)).toFixed(1);
    // The first and the last minute are drawn out to their edges, so that a single one is a line too.
    const middles = minutes.map((minute) => `${x(minute)} ${y(minute)}`);
    return [`${minutes[0] * step} ${y(minutes[0])}`, ...middles, `${width} ${y(minutes.at(-1))}`];
  }
  const line = (values) => `M${points(values).join("L")}`;
  const upper = history.out.map((out, minute) => (history.in[minute] > out * GROWTH_SHOWN ? history.in[minute] : out));
  const tick = (minute) =>
    `M${x(minute)} ${height + foot}v${-foot * Math.max(0.15, (0.8 * history.dead[minute]) / mostDead)}`;
  return [
    h("path.unmeasured", { d: `M0 ${height}H${minutes[0] * step}` }),
    h("path.gap", { d: `${line(upper)}L${points(history.out).reverse().join("L")}Z` }),
    h("path.out", { d: line(history.out) }),
    h("path.in", { d: line(history.in) }),
    h("path.dead", {
      d: minutes
        .filter((minute) => history.dead[minute] > 0)
        .map(tick)
        .join(""),
    }),
  ];
}

export const sparkline = (history) =>
  history && drawing("spark", 120, 26, flow(history, { width: 120, height: 19, foot: 7 }));

/** A young history gets the whole width instead of a corner. */
function measuredPart(history) {
  const length = Math.max(FEWEST_MINUTES, history.in.filter((value) => value !== null).length);
  return { in: history.in.slice(-length), out: history.out.slice(-length), dead: history.dead.slice(-length) };
}

/** Returns the view of a history. The pointer or the arrow keys choose the minute whose numbers it shows. */
export function rateChart() {
  const box = { width: 600, height: 120, foot: 30 };
  let chosen = null;

  function choose(minute) {
    chosen = minute;
    draw();
  }

  function slider(last, valueText) {
    return h("input", {
      type: "range",
      min: 0,
      max: last,
      value: last,
      "aria-label": "Minute in the chart",
      "aria-valuetext": valueText,
      oninput: (event) => choose(Number(event.target.value)),
      onpointermove: (event) => choose(Math.floor((event.offsetX / event.target.clientWidth) * (last + 1))),
      onpointerleave: () => choose(null),
      onblur: () => {
        chosen = null;
      },
    });
  }

  return (whole) => {
    const history = measuredPart(whole);
    const last = history.in.length - 1;
    const minute = Math.max(0, Math.min(chosen ?? last, last));
    const x = ((minute + 0.5) / (last + 1)) * box.width;
    const when = minute === last ? "This minute" : `${last - minute} min ago`;
    const value = (series, format) => (history[series][minute] === null ? "–" : format(history[series][minute]));
    const [came, went, died] = [value("in", rate), value("out", rate), value("dead", number)];
    return h(
      "figure.chart",
      h(
        "figcaption",
        h("span.when", when),
        h("span.key.in", "In ", h("b", came), " /s"),
        h("span.key.out", "Out ", h("b", went), " /s"),
        h("span.key.dead", "Dead ", h("b", died)),
      ),
      h(
        "div.plot",
        drawing(
          "rates",
          box.width,
          box.height + box.foot,
          [0, box.height / 2, box.height].map((y) => h("line.grid", { x1: 0, x2: box.width, y1: y, y2: y })),
          flow(history, box),
          chosen !== null && h("line.here", { x1: x, x2: x, y1: 0, y2: box.height + box.foot }),
        ),
        h("span.top", { "aria-hidden": "true" }, `${rate(peak(history))} /s`),
        slider(last, `${when}: ${came} in and ${went} out a second, ${died} dead`),
      ),
      axis(`${last + 1} min ago`, history.in[0] === null && "Dotted: not measured", "now"),
    );
  };
}
