// Charts. Chart.js draws the time charts. The sparklines and bars have no axes, so they are plain SVG.
import { fillElement, h } from "./dom.js";
import { DAY, HOUR, MINUTE, SECOND, clock, dayOfMonth, duration, fineDuration, number, rate } from "./format.js";
// The build adds this file from the system (see configure.ac). It defines the global Chart.
import "./chart.min.js";

// The sizes of a time chart, in pixels.
const HEIGHT = 150;
const MARGIN = { top: 8, right: 16, bottom: 24, left: 50 };
const MIN_TICK_SPACE = { x: 70, y: 30 };

const TIME_INCREMENTS = [
  ...[1, 2, 5, 10, 15, 30].map((minutes) => minutes * MINUTE),
  ...[1, 2, 3, 6, 12].map((hours) => hours * HOUR),
  ...[1, 2, 5, 10].map((days) => days * DAY),
];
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

/** Returns the multiples of the smallest increment that leaves room for each label, from min to max. */
function spacedTicks({ min, max }, increments, maxSteps) {
  const increment = increments.find((size) => (max - min) / size <= maxSteps) ?? increments.at(-1);
  const first = Math.ceil(min / increment) * increment;
  return Array.from({ length: Math.floor((max - first) / increment) + 1 }, (_, n) => ({
    value: first + n * increment,
  }));
}

/** Works like spacedTicks() for round local times, also across a change of daylight saving time. */
function timeTicks({ min, max }, maxSteps) {
  // A short axis keeps one offset, because its local times could otherwise run backwards.
  const offset = (time) => new Date(max - min < 2 * HOUR ? min : time).getTimezoneOffset() * MINUTE;
  return spacedTicks({ min: min - offset(min), max: max - offset(max) }, TIME_INCREMENTS, maxSteps).map(
    ({ value }) => ({ value: value + offset(value + offset(value)) }),
  );
}

const hourAndMinute = (time) => clock(time).slice(0, "00:00".length);
const timeLabel = (time) => (hourAndMinute(time) === "00:00" ? dayOfMonth(time) : hourAndMinute(time));

/** A plugin that shades the gaps of a chart, which are pairs of times. */
const GAP_SHADING = {
  id: "gaps",
  beforeDraw({ ctx, chartArea, scales: { x } }, _, { periods = [] }) {
    ctx.fillStyle = `${cssValue("--faint")}66`;
    for (const [start, end] of periods.map((times) => times.map((time) => x.getPixelForValue(time))))
      ctx.fillRect(start, chartArea.top, Math.max(2, end - start), chartArea.height);
  },
};

/** Returns the options of an axis. Its size is fixed, so that the plots of neighbouring charts are aligned. */
function scaleOptions({ min, max, size, ticks, label, padding, hasGrid }) {
  const font = { size: 11, family: cssValue("font-family") };
  return {
    type: "linear",
    min,
    max,
    border: { display: false }, // Chart.js 3 calls this option drawBorder.
    grid: { display: hasGrid, color: cssValue("--line"), drawTicks: false, drawBorder: false },
    ticks: { color: cssValue("--soft"), font, padding, autoSkip: false, maxRotation: 0, callback: label },
    afterBuildTicks: (scale) => (scale.ticks = ticks(scale)),
    afterFit: (scale) =>
      Object.assign(scale, size, { paddingTop: 0, paddingRight: 0, paddingBottom: 0, paddingLeft: 0 }),
  };
}

function plotOptions({ series, range, minScale, tick, increments, gaps }) {
  const highest = Math.max(minScale, ...series.flatMap(({ values, isHidden }) => (isHidden ? [] : values)));
  const xSteps = ({ chart }) => (chart.width - MARGIN.left - MARGIN.right) / MIN_TICK_SPACE.x;
  const ySteps = (HEIGHT - MARGIN.top - MARGIN.bottom) / MIN_TICK_SPACE.y;
  return {
    animation: false,
    responsive: false,
    maintainAspectRatio: false,
    events: [],
    parsing: false,
    layout: { autoPadding: false, padding: { top: MARGIN.top, right: MARGIN.right } },
    plugins: { legend: false, tooltip: false, gaps: { periods: gaps } },
    scales: {
      x: scaleOptions({
        min: range[0],
        max: range[1],
        size: { height: MARGIN.bottom },
        ticks: (scale) => timeTicks(scale, xSteps(scale)),
        label: (time) => timeLabel(time),
        padding: 5,
        hasGrid: false,
      }),
      y: scaleOptions({
        min: 0,
        max: 1.1 * highest,
        size: { width: MARGIN.left },
        ticks: (scale) => spacedTicks(scale, increments, ySteps),
        label: (value) => tick(value),
        padding: 2,
        hasGrid: true,
      }),
    },
  };
}

/** Returns the radius of each point. A measurement without neighbours would be invisible as a line, so it is a dot. */
function pointRadius(values) {
  const radii = values.map((value, at) =>
    value != null && values[at - 1] == null && values[at + 1] == null ? 1.5 : 0,
  );
  // Chart.js is faster if all points have the same options.
  return radii.some(Boolean) ? radii : 0;
}

function plotData({ from, step, series }) {
  const line = ({ color, values, isFilled, endsEarly }, index) => ({
    data: values.map((y, at) => ({ x: from + at * step, y })),
    order: -index, // Later series cover earlier ones.
    borderColor: cssValue(color),
    borderWidth: 1.6,
    borderJoinStyle: "round",
    segment: endsEarly && { borderDash: ({ p1DataIndex }) => (p1DataIndex === values.length - 1 ? [2, 3] : undefined) },
    fill: isFilled ? "origin" : false,
    backgroundColor: `${cssValue(color)}22`,
    clip: { left: 1, right: 2, top: 0, bottom: 2 }, // A line at zero keeps its full width.
    pointRadius: pointRadius(values),
    pointBackgroundColor: cssValue(color),
  });
  return { datasets: series.filter(({ isHidden }) => !isHidden).map(line) };
}

/**
 * A chart with a caption that shows the latest values, or the values at the cursor. The pointer and the arrow keys move
 * the cursor of all charts. The element keeps its plot when the page is redrawn, and receives new data through `source`.
 */
class TimeChart extends HTMLElement {
  /** The position of the cursor, from 0 at the left edge of a plot to 1 at its right edge, or null. */
  static #position = null;
  #chart;
  #plot = null;
  #caption = h("div.caption");
  #cursor = h("div.cursor", { hidden: true });
  #resizes = new ResizeObserver(() => {
    this.#plot.resize(this.clientWidth, HEIGHT);
    this.#drawCursor();
  });

  static #setCursor(position) {
    TimeChart.#position = position;
    for (const chart of document.querySelectorAll("time-chart")) chart.#drawCursor();
  }

  /**
   * Updates the chart. source is a function that returns the argument of timeChart(). The data is wrapped in a function
   * because dom.js sets functions as properties, but converts other values to attributes.
   */
  set source(source) {
    if (!source) return;
    this.#chart = source();
    if (!this.#plot) return;
    this.#plot.data = plotData(this.#chart);
    this.#plot.options = plotOptions(this.#chart);
    this.#plot.update();
    this.#drawCursor();
  }

  connectedCallback() {
    const canvas = h("canvas", { width: this.clientWidth, height: HEIGHT, "aria-hidden": "true" });
    this.replaceChildren(this.#caption, h("div.plot", canvas, this.#cursor));
    const [data, options] = [plotData(this.#chart), plotOptions(this.#chart)];
    this.#plot = new Chart(canvas, { type: "line", data, options, plugins: [GAP_SHADING] });
    this.#resizes.observe(this);
    canvas.onmousemove = (event) => this.#followPointer(event);
    this.onkeydown = (event) => this.#moveCursor(event);
    this.onblur = canvas.onmouseleave = () => TimeChart.#setCursor(null);
    this.#drawCursor();
  }

  disconnectedCallback() {
    this.#resizes.disconnect();
    this.#plot.destroy();
    this.#plot = null;
    TimeChart.#position = null;
  }

  /** Returns the index of the values that are nearest to the cursor, or null if there is no cursor. */
  #chosenIndex() {
    if (TimeChart.#position === null) return null;
    const { from, step, range, series } = this.#chart;
    const time = range[0] + TimeChart.#position * (range[1] - range[0]);
    return Math.max(0, Math.min(Math.round((time - from) / step), series[0].values.length - 1));
  }

  #followPointer({ offsetX: x, offsetY: y }) {
    const { left, right, top, bottom } = this.#plot.chartArea;
    const isInside = x >= left && x <= right && y >= top && y <= bottom;
    TimeChart.#setCursor(isInside ? (x - left) / (right - left) : null);
  }

  #moveCursor(event) {
    const direction = { ArrowLeft: -1, ArrowRight: 1 }[event.key];
    if (!direction) return;
    event.preventDefault();
    const { from, step, range, series } = this.#chart;
    const last = series[0].values.length - 1;
    const index = (this.#chosenIndex() ?? last) + direction;
    const position = (from + index * step - range[0]) / (range[1] - range[0]);
    if (index >= 0 && index <= last && position >= 0) TimeChart.#setCursor(Math.min(position, 1));
  }

  #drawCursor() {
    const { left, top, width, height } = this.#plot.chartArea;
    const x = Math.round(left + TimeChart.#position * width);
    this.#cursor.hidden = TimeChart.#position === null;
    Object.assign(this.#cursor.style, { left: `${x}px`, top: `${top}px`, height: `${height}px` });
    this.#drawCaption();
  }

  #drawCaption() {
    const { title, from, step, series, format, when = (at) => clock(from + at * step) } = this.#chart;
    const chosen = this.#chosenIndex();
    const index = chosen ?? series[0].values.findLastIndex((value) => value !== null);
    const key = ({ label, color, values, overall }) => {
      const [name, value] = (chosen === null && overall) || [label, values[index]];
      return h("span.key", { "data-color": color }, `${name} `, h("b", value == null ? "–" : format(value)));
    };
    fillElement(
      this.#caption,
      h("h2", title),
      h(
        "p",
        { "aria-live": this.matches(":focus") && chosen != null && "polite" },
        chosen != null && h("span.soft", when(chosen)),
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
 * The axis reaches at least minScale. Returns false if the chart would show no value above zero, unless showsZero is set.
 *
 * The rest is optional. when(index) names the time of a value, and `gaps` are the periods to shade. A series' `overall` is
 * the [label, value] that the caption shows without a cursor. endsEarly marks its last value as incomplete.
 */
const timeChart = (chart) =>
  (chart.showsZero || chart.series.some(({ values, isHidden }) => !isHidden && values.some(Boolean))) &&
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

/** Returns the charts for the reply of "queue inspect". They omit the time before the first measurement. The history has only
 * the dead letters that the queue holds itself, so it is shown only if `keepsDead` is true. */
export function queueCharts(queue, keepsDead) {
  const { depth_history: depths, history: rates, delayed, at_ms, measured_since_ms } = queue;
  // A step has the peak of its interval, but the latest values must agree with the figures on the screen.
  const endingWith = (values, latest) => [...values.slice(0, -1), latest];
  const { from_ms: from, step_ms: step } = depths;
  const to = from + (depths.depth.length - 1) * step;
  const firstMeasured = depths.depth.findIndex((value) => value !== null);
  const measuredFrom = firstMeasured < 0 ? to : from + firstMeasured * step;
  const range = [Math.min(to - MIN_SPAN, measuredFrom), to];
  const pending = queue.waiting + queue.in_flight + queue.retrying + queue.delayed;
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
        { label: "Pending", color: "--accent", values: endingWith(depths.depth, pending), isFilled: true },
        { label: "Dead", color: "--critical", values: endingWith(depths.dead, queue.dead), isHidden: !keepsDead },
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
        { label: "Pending for", color: "--amber", values: depths.pending_age_secs, isHidden: delayed > 0 },
      ],
    }),
    [...rates.in, ...rates.out].some(Boolean) &&
      h(
        "div",
        timeChart({
          ...minutes,
          title: "Messages per second",
          minScale: 2,
          format: rate,
          series: [
            { label: "In", color: "--amber", values: rates.in },
            { label: "Acknowledged", color: "--accent", values: rates.out, isFilled: true },
          ],
        }),
        measured_since_ms > measuredFrom + MINUTE &&
          h("small", `The current leader has measured the rates since ${clock(measured_since_ms)}.`),
      ),
    handlerCharts(rates, minutes),
  );
}

const OFFSET = new Intl.DateTimeFormat("en-GB", { timeZoneName: "shortOffset" });

/**
 * Returns a period such as "5 Jan 02:00–02:05". Near a change of daylight saving time, a local time can occur twice or
 * run backwards, so it then has its offset from UTC.
 */
export function minutePeriod(from, to) {
  const isAmbiguous = new Date(from - HOUR).getTimezoneOffset() !== new Date(to + HOUR).getTimezoneOffset();
  const zone = (time) => OFFSET.formatToParts(time).find(({ type }) => type === "timeZoneName").value;
  const label = (time) => (isAmbiguous ? `${hourAndMinute(time)} ${zone(time)}` : hourAndMinute(time));
  const endDay = dayOfMonth(to - MINUTE) === dayOfMonth(from) || to - from < MINUTE ? "" : `${dayOfMonth(to)} `;
  return `${dayOfMonth(from)} ${label(from)}–${endDay}${label(to)}`;
}

/** Returns the period of one step in a reply of "stats history". */
export const stepPeriod = ({ from_ms, step_ms }, index) =>
  minutePeriod(from_ms + index * step_ms, from_ms + (index + 1) * step_ms);

/** Returns the outages, and the other periods without values that follow the first value. */
export function gapsOf({ from_ms, step_ms, outages = [], steps: { backlog } }) {
  const gaps = [];
  for (let index = 1; index < backlog.length; index++) {
    if (backlog[index] !== null) continue;
    const start = from_ms + index * step_ms;
    if (backlog[index - 1] !== null) gaps.push([start, start + step_ms]);
    else if (gaps.length > 0) gaps.at(-1)[1] += step_ms;
  }
  const known = outages.map((outage) => [Math.max(outage.from_ms, from_ms), outage.to_ms]);
  return [...known, ...gaps.filter(([start, end]) => !known.some(([from, to]) => from <= start && end <= to))];
}

/**
 * Returns the charts for a reply of "stats history", or false if all values are zero. If the queue's dead letters go to
 * the queue `holder`, then `held` may be the history of that queue.
 */
export function historyCharts(history, holder, held) {
  const { from_ms, step_ms, steps, totals } = history;
  const common = {
    from: from_ms + step_ms / 2,
    step: step_ms,
    range: [from_ms, from_ms + steps.backlog.length * step_ms],
    when: (index) => stepPeriod(history, index),
    gaps: gapsOf(history),
    minScale: 4,
    increments: DECIMAL_INCREMENTS,
    tick: COMPACT.format,
    format: number,
  };
  const chart = (title, ...series) => timeChart({ ...common, title, series, showsZero: true });
  const unlessZero = (title, ...series) => timeChart({ ...common, title, series });
  const level = (label, color, values, extreme = Math.max) => {
    const overall = [label, extreme(...values.filter((value) => value !== null))];
    return { label, color, values, overall, isFilled: true };
  };
  const sum = (name, label, color) => {
    const overall = [`${label} in total`, totals[name]];
    return { label, color, values: steps[name], overall, isFilled: name !== "published", endsEarly: true };
  };
  const per = step_ms < HOUR ? `${step_ms / MINUTE} minutes` : `${step_ms / HOUR} hours`;
  return (
    Object.values(steps).some((values) => values.some(Boolean)) &&
    h(
      "div.charts",
      chart("Backlog", level("Highest", "--accent", steps.backlog)),
      chart("Consumers", level("Fewest", "--accent", steps.consumers, Math.min)),
      chart(`Messages per ${per}`, sum("published", "Published", "--amber"), sum("finished", "Finished", "--accent")),
      unlessZero(`Failed deliveries per ${per}`, sum("failed", "Failed", "--critical")),
      unlessZero("Dead letters", level("Highest", "--critical", steps.dead)),
      // The holder of a delay queue is a work queue. A step can also end between the two requests.
      totals.failed > 0 &&
        held?.from_ms === from_ms &&
        unlessZero(`Backlog of the dead-letter queue ${holder}`, level("Highest", "--critical", held.steps.backlog)),
    )
  );
}
