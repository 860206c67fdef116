// SVG charts. A history is { in, out, dead }. Each series has one value per minute, oldest first, and has null for
// minutes without a measurement.
import { h } from "./dom.js";
import { number, rate } from "./format.js";
import { draw } from "./screen.js";

const MIN_GROWTH_RATIO = 1.06; // the ratio of in to out below which the difference counts as noise
const MIN_SCALE = 1; // in messages per second, so that one test message does not fill the chart
const MIN_MINUTES = 10;

export const axis = (...labels) =>
  h(
    "div.axis",
    { "aria-hidden": "true" },
    labels.map((label) => h("span", label)),
  );

/**
 * Returns an SVG that stretches to fit. It is hidden from screen readers because the page also has its data as text.
 */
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

const peak = (history) => Math.max(...history.in, ...history.out, MIN_SCALE);

/**
 * Draws the in and out rates as two lines. The gap is filled where in exceeds out, so a growing queue shows a wedge.
 * Dead letters are drawn as ticks in a strip below the lines, whose height is foot.
 */
function flow(history, { width, height, foot }) {
  const minutes = [...history.in.keys()].filter((minute) => history.in[minute] !== null);
  if (minutes.length === 0) return [];
  const top = peak(history);
  const maxDead = Math.max(...history.dead);
  const step = width / history.in.length;
  const x = (minute) => ((minute + 0.5) * step).toFixed(1);
  function points(values) {
    const y = (minute) => (height * (1 - values[minute] / top)).toFixed(1);
    // The first and last minutes are extended to their edges, so that a single measurement also forms a line.
    const middles = minutes.map((minute) => `${x(minute)} ${y(minute)}`);
    return [`${minutes[0] * step} ${y(minutes[0])}`, ...middles, `${width} ${y(minutes.at(-1))}`];
  }
  const line = (values) => `M${points(values).join("L")}`;
  const upper = history.out.map((out, minute) =>
    history.in[minute] > out * MIN_GROWTH_RATIO ? history.in[minute] : out,
  );
  const tick = (minute) =>
    `M${x(minute)} ${height + foot}v${-foot * Math.max(0.15, (0.8 * history.dead[minute]) / maxDead)}`;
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

/** Removes the leading minutes without measurements, so that a short history uses the full width. */
function measuredPart(history) {
  const length = Math.max(MIN_MINUTES, history.in.filter((value) => value !== null).length);
  return { in: history.in.slice(-length), out: history.out.slice(-length), dead: history.dead.slice(-length) };
}

/** Returns a function that renders a history. The pointer or the arrow keys select the minute whose values appear. */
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

  return (fullHistory) => {
    const history = measuredPart(fullHistory);
    const last = history.in.length - 1;
    const minute = Math.max(0, Math.min(chosen ?? last, last));
    const x = ((minute + 0.5) / (last + 1)) * box.width;
    const when = minute === last ? "This minute" : `${last - minute} min ago`;
    const value = (series, format) => (history[series][minute] === null ? "–" : format(history[series][minute]));
    const [inRate, outRate, deadCount] = [value("in", rate), value("out", rate), value("dead", number)];
    return h(
      "figure.chart",
      h(
        "figcaption",
        h("span.when", when),
        h("span.key.in", "In ", h("b", inRate), " /s"),
        h("span.key.out", "Out ", h("b", outRate), " /s"),
        h("span.key.dead", "Dead ", h("b", deadCount)),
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
        slider(last, `${when}: ${inRate} in and ${outRate} out per second, ${deadCount} dead-lettered`),
      ),
      axis(`${last + 1} min ago`, history.in[0] === null && "Dotted: not measured", "now"),
    );
  };
}
