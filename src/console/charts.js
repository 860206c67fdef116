// Charts. uPlot draws the time charts. The sparklines and bars have no axes, so they are plain SVG.
import { fillElement, h } from "./dom.js";
import { MINUTE, SECOND, clock, duration, fineDuration, number, rate } from "./format.js";
import uPlot from "./uPlot.esm.js";

const HEIGHT = 150;
const MIN_SPAN = 5 * MINUTE;
// The y axis reaches at least this many messages, so that a few messages do not look like a backlog.
const MIN_SPARKLINE_SCALE = 20;
const COMPACT = new Intl.NumberFormat("en", { notation: "compact", maximumSignificantDigits: 3 });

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

/** Returns a small chart of a queue's depth history. Intervals without a measurement are skipped. */
export function sparkline(history) {
  // Omit the time before the first measurement, so that a short history is stretched to the chart's width.
  const firstMeasured = history.depth.findIndex((value) => value !== null);
  const depth = history.depth.slice(Math.min(firstMeasured, history.depth.length - MIN_SPAN / history.step_ms));
  const top = Math.max(...depth, MIN_SPARKLINE_SCALE);
  const steps = [...depth.keys()].filter((step) => depth[step] !== null);
  if (steps.length === 0) return null;
  const line = `M${steps.map((step) => `${step} ${(1 - depth[step] / top).toFixed(3)}`).join("L")}`;
  return drawing(
    "spark",
    depth.length - 1,
    1,
    h("path.unmeasured", { d: `M0 1H${steps[0]}` }),
    h("path.area", { d: `${line}V1H${steps[0]}Z` }),
    h("path.line", { d: line }),
  );
}

// --- Time charts ---

const cssValue = (name) => getComputedStyle(document.documentElement).getPropertyValue(name);

/**
 * A chart with a caption that shows the latest values, or the values at the cursor. The pointer and the arrow keys move
 * the cursor. The element keeps its plot when the page is redrawn, and receives new data through `source`.
 */
class TimeChart extends HTMLElement {
  #chart;
  #plot = null;
  #caption = h("div.caption");
  #resizes = new ResizeObserver(() => this.#plot?.setSize({ width: this.clientWidth, height: HEIGHT }));

  /**
   * Updates the chart. source is a function that returns the argument of timeChart(). The data is wrapped in a function
   * because dom.js sets functions as properties, but converts other values to attributes.
   */
  set source(source) {
    if (!source) return;
    this.#chart = source();
    this.#plot?.setData(this.#data());
    if (this.#plot) this.#drawCaption();
  }

  connectedCallback() {
    this.replaceChildren(this.#caption);
    this.#plot = new uPlot(this.#options(), this.#data(), this);
    this.#resizes.observe(this);
    this.onkeydown = (event) => this.#moveCursor(event);
    this.onblur = () => this.#plot?.setCursor({ left: -1, top: -1 });
    this.#drawCaption();
  }

  disconnectedCallback() {
    this.#resizes.disconnect();
    this.#plot.destroy();
    this.#plot = null;
  }

  #data() {
    const { from, step, series } = this.#chart;
    return [
      series[0].values.map((_, index) => from + index * step),
      ...series.map(({ values, isHidden }) => (isHidden ? values.map(() => null) : values)),
    ];
  }

  #options() {
    const { series, minScale, tick, increments } = this.#chart;
    const axisStyle = {
      stroke: () => cssValue("--soft"),
      font: `11px ${cssValue("font-family")}`,
      ticks: { show: false },
      grid: { stroke: () => cssValue("--line"), width: 1 },
    };
    const line = ({ color, isFilled }) => ({
      stroke: () => cssValue(color),
      fill: isFilled ? () => `${cssValue(color)}22` : undefined,
      width: 1.6,
      // A measurement without neighbours would be invisible as a line, so it is drawn as a point.
      points: {
        show: false,
        size: 4,
        fill: () => cssValue(color),
        filter: ({ data }, index) =>
          [...data[index].keys()].filter((at) => data[index][at - 1] == null && data[index][at + 1] == null),
      },
    });
    return {
      width: this.clientWidth,
      height: HEIGHT,
      ms: 1,
      padding: [8, 16, 0, 0],
      legend: { show: false },
      cursor: { y: false, drag: { x: false }, points: { show: false }, sync: { key: "time" } },
      scales: {
        x: { range: () => this.#chart.range },
        y: { range: (_, min, max) => [0, 1.1 * Math.max(max, minScale)] },
      },
      axes: [
        {
          ...axisStyle,
          grid: { show: false },
          size: 24,
          space: 70,
          incrs: [1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE),
          values: (_, times) => times.map((time) => clock(time).slice(0, "00:00".length)),
        },
        { ...axisStyle, size: 50, gap: 2, incrs: increments, values: (_, values) => values.map(tick) },
      ],
      series: [{}, ...series.map(line)],
      hooks: { setCursor: [() => this.#drawCaption()] },
    };
  }

  #moveCursor(event) {
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!direction) return;
    event.preventDefault();
    const [times] = this.#plot.data;
    const index = (this.#plot.cursor.idx ?? times.length - 1) + direction;
    if (times[index] >= this.#chart.range[0])
      this.#plot.setCursor({ left: this.#plot.valToPos(times[index], "x"), top: 0 });
  }

  #drawCaption() {
    const { title, from, step, series, format } = this.#chart;
    const chosen = this.#plot?.cursor.idx;
    const index = chosen ?? series[0].values.findLastIndex((value) => value !== null);
    const key = ({ label, color, values }) =>
      h("span.key", { "data-color": color }, `${label} `, h("b", values[index] == null ? "–" : format(values[index])));
    fillElement(
      this.#caption,
      h("h2", title),
      h(
        "p",
        { "aria-live": this.matches(":focus") && chosen != null && "polite" },
        chosen != null && h("span.soft", clock(from + chosen * step)),
        series.filter(({ isHidden }) => !isHidden).map(key),
      ),
    );
  }
}
customElements.define("time-chart", TimeChart);

/**
 * Returns a time chart. Each series is { label, color, values, isFilled, isHidden }, where color names a CSS variable. The values
 * start at the time `from` and are `step` apart, and null marks a step that was not measured. range is the visible time
 * range. format() and tick() format a value for the caption and for the axis, whose ticks are one of `increments` apart.
 * The axis reaches at least minScale.
 */
const timeChart = (chart) =>
  h("time-chart", { source: () => chart, tabindex: 0, role: "group", "aria-label": `Chart: ${chart.title}` });

const DECIMAL_INCREMENTS = Array.from({ length: 11 }, (_, power) => [1, 2, 5].map((n) => n * 10 ** power)).flat();
const AGE_INCREMENTS_SECS = [
  ...[5, 10, 30],
  ...[1, 2, 5, 10, 30].map((minutes) => minutes * 60),
  ...[1, 2, 6, 12].map((hours) => hours * 3600),
  ...DECIMAL_INCREMENTS.map((days) => days * 86400),
];

function ageTick(secs) {
  const [unitSecs, unit] = [
    [86400, "d"],
    [3600, "h"],
    [60, "min"],
    [1, "s"],
  ].find(([size]) => secs % size === 0);
  return secs === 0 ? "0" : `${secs / unitSecs} ${unit}`;
}

/** Returns the charts of the share of deliveries that failed, and of the time from delivery to acknowledgement. */
function handlerCharts({ failed_percent, handler_ms }, minutes) {
  return [
    timeChart({
      ...minutes,
      title: "Failure rate",
      minScale: 4,
      tick: (share) => `${share}%`,
      format: (share) => `${rate(share)}%`,
      series: [{ label: "Failed deliveries", color: "--critical", values: failed_percent, isFilled: true }],
    }),
    timeChart({
      ...minutes,
      title: "Handler duration",
      minScale: 10,
      tick: fineDuration,
      format: fineDuration,
      series: [{ label: "Mean from delivery to ack", color: "--accent", values: handler_ms, isFilled: true }],
    }),
  ];
}

/** Returns the charts for the reply of "queue inspect". They omit the time before the first measurement. */
export function queueCharts({ depth_history: depths, history: rates, delayed, at_ms, measured_since_ms }) {
  const { from_ms: from, step_ms: step } = depths;
  const to = from + (depths.depth.length - 1) * step;
  const firstMeasured = depths.depth.findIndex((value) => value !== null);
  const measuredFrom = firstMeasured < 0 ? to : from + firstMeasured * step;
  const range = [Math.min(to - MIN_SPAN, measuredFrom), to];
  const counts = { range, increments: DECIMAL_INCREMENTS, tick: COMPACT.format };
  const minutes = { ...counts, from: (Math.floor(at_ms / MINUTE) + 1 - rates.in.length) * MINUTE, step: MINUTE };
  return h(
    "div.charts",
    timeChart({
      ...counts,
      title: "Depth",
      from,
      step,
      minScale: 4,
      format: number,
      series: [
        { label: "Pending", color: "--accent", values: depths.depth, isFilled: true },
        { label: "Dead", color: "--critical", values: depths.dead },
      ],
    }),
    timeChart({
      title: "Oldest age",
      from,
      step,
      range,
      minScale: 20,
      increments: AGE_INCREMENTS_SECS,
      tick: ageTick,
      format: (secs) => duration(secs * SECOND),
      series: [
        { label: "Waiting for", color: "--accent", values: depths.oldest_age_secs, isFilled: true },
        // This series reveals messages that are retried or stuck in flight. It is hidden while the queue has delayed
        // messages, because their age is intended and can be so high that the other series becomes unreadable.
        { label: "Pending for", color: "--ink", values: depths.pending_age_secs, isHidden: delayed > 0 },
      ],
    }),
    h(
      "div",
      timeChart({
        ...minutes,
        title: "Messages per second",
        minScale: 2,
        format: rate,
        series: [
          { label: "In", color: "--ink", values: rates.in },
          { label: "Acknowledged", color: "--accent", values: rates.out, isFilled: true },
        ],
      }),
      measured_since_ms > measuredFrom + MINUTE &&
        h("small", `The current leader has measured the rates since ${clock(measured_since_ms)}.`),
    ),
    handlerCharts(rates, minutes),
  );
}
