/**
 * Uses uPlot to chart each standby's replication lag. Sampling starts when the page is opened.
 * @typedef {import('../core/reporting/overview').ClusterDetail} ClusterDetail
 * @typedef {{ readonly atMs: number, readonly lags: Readonly<Record<string, number | null>> }} Sample
 */
import { h } from './dom.mjs';
import { formatTime, formatBytes } from './format.mjs';

const TIME_RANGE_MAX_MS = 5 * 60_000;
/** The time axis starts with this range and grows as samples arrive. */
const TIME_RANGE_MIN_MS = 60_000;
const CHART_HEIGHT_PX = 210;
/** A minimum axis range keeps negligible lag at the bottom of the chart. */
const LAG_AXIS_MIN_BYTES = 64 * 1024;
/** Dash patterns make the series distinguishable without relying on colour. */
const DASH_PATTERNS = [[], [6, 4], [2, 3], [10, 3, 2, 3]];

/** Collects and plots the lag samples of the selected cluster. */
export class LagChart {
  /** @type {Sample[]} */
  #samples = [];
  /** @type {readonly string[]} */
  #names = [];
  /** @type {any} */
  #plot = null;
  #element = h('div', { class: 'chart', 'data-own': true });
  /** @type {number | null} */
  #hoveredIndex = null;
  #theme = matchMedia('(prefers-color-scheme: dark)');
  #redraw = () => this.#rebuild();
  #observer = new ResizeObserver(() => this.#resize());

  constructor() {
    this.#observer.observe(this.#element);
    this.#theme.addEventListener('change', this.#redraw);
    document.addEventListener('themechange', this.#redraw);
  }

  /** Removes the event listeners and destroys the plot. */
  close() {
    this.#observer.disconnect();
    this.#theme.removeEventListener('change', this.#redraw);
    document.removeEventListener('themechange', this.#redraw);
    this.#plot?.destroy();
  }

  /**
   * @param {ClusterDetail | null} cluster Null records a gap in the data.
   * @param {number} atMs
   */
  add(cluster, atMs) {
    const standbys = cluster?.servers.filter(({ name }) => name !== cluster.primary) ?? null;
    const lags = Object.fromEntries((standbys ?? []).map(({ name, lagBytes }) => [name, lagBytes]));
    this.#samples.push({ atMs, lags });
    while ((this.#samples[0]?.atMs ?? atMs) < atMs - TIME_RANGE_MAX_MS) this.#samples.shift();
    const names = standbys?.map(({ name }) => name) ?? this.#names;
    const haveStandbysChanged = names.join() !== this.#names.join();
    this.#names = names;
    if (haveStandbysChanged || this.#plot === null) this.#rebuild();
    else this.#plot.setData(this.#data());
  }

  /** Renders the panel. The legend shows the sample under the pointer, or else the latest sample. */
  render() {
    const sample = this.#samples[this.#hoveredIndex ?? this.#samples.length - 1];
    const since = this.#samples[0];
    return h(
      'section',
      { class: 'panel', 'aria-labelledby': 'lag-title' },
      h(
        'h2',
        { id: 'lag-title' },
        'Replication lag',
        h(
          'small',
          {},
          this.#hoveredIndex !== null && sample !== undefined
            ? `at ${formatTime(new Date(sample.atMs).toISOString())}`
            : since === undefined
              ? ''
              : `since ${formatTime(new Date(since.atMs).toISOString())}`,
        ),
      ),
      h(
        'ul',
        { class: 'legend' },
        ...this.#names.map((name, index) =>
          h(
            'li',
            { 'data-key': name },
            h('span', {
              class: `sample series-${index % DASH_PATTERNS.length}`,
              'aria-hidden': 'true',
            }),
            name,
            ' ',
            h('strong', {}, formatLag(sample?.lags[name])),
          ),
        ),
      ),
      this.#names.length === 0
        ? h('p', { class: 'empty', 'data-key': 'empty' }, 'This cluster has no standbys.')
        : h('div', { class: 'chart', 'data-own': true, 'data-key': 'chart' }),
    );
  }

  /**
   * Attaches the chart to its container. Call this after the panel has been rendered.
   * @param {Element | null} container
   */
  mount(container) {
    if (container === null || this.#element.parentElement === container) return;
    container.replaceChildren(this.#element);
    this.#rebuild();
  }

  #data() {
    return [
      this.#samples.map(({ atMs }) => atMs / 1000),
      ...this.#names.map((name) => this.#samples.map(({ lags }) => lags[name] ?? null)),
    ];
  }

  #resize() {
    const width = this.#element.clientWidth;
    if (this.#plot !== null && width > 0 && this.#plot.width !== width) {
      this.#plot.setSize({ width, height: CHART_HEIGHT_PX });
    }
  }

  #rebuild() {
    const uPlot = /** @type {any} */ (globalThis).uPlot;
    this.#plot?.destroy();
    this.#plot = null;
    if (uPlot === undefined || !this.#element.isConnected || this.#names.length === 0) return;
    this.#plot = new uPlot(this.#options(), this.#data(), this.#element);
    this.#resize();
  }

  #options() {
    const { fontFamily } = getComputedStyle(this.#element);
    const colour = (/** @type {string} */ name) => resolveCssColour(this.#element, name);
    const axis = {
      stroke: colour('--quiet'),
      grid: { stroke: colour('--line'), width: 1 },
      ticks: { show: false },
      font: `12px ${fontFamily}`,
    };
    return {
      width: Math.max(200, this.#element.clientWidth),
      height: CHART_HEIGHT_PX,
      padding: [8, 24, 0, 0],
      legend: { show: false },
      cursor: { y: false, points: { size: 7 }, drag: { x: false } },
      scales: SCALES,
      axes: [
        { ...axis, size: 26, space: 90, values: formatTimeLabels },
        { ...axis, size: 62, splits: computeByteTicks, values: formatByteLabels },
      ],
      series: [
        {},
        ...this.#names.map((name, index) => ({
          label: name,
          stroke: colour(`--series-${index % DASH_PATTERNS.length}`),
          width: 1.75,
          dash: DASH_PATTERNS[index % DASH_PATTERNS.length],
          points: { show: false },
          spanGaps: false,
        })),
      ],
      hooks: {
        setCursor: [
          (/** @type {{ cursor: { idx: number | null } }} */ { cursor }) => {
            this.#hoveredIndex = cursor.idx ?? null;
          },
        ],
      },
    };
  }
}

/** @typedef {(plot: unknown, min: number, max: number | null) => [number, number]} Range */

const SCALES = {
  x: {
    /** @type {Range} */
    range: (_, first, last) => [Math.min(first, (last ?? 0) - TIME_RANGE_MIN_MS / 1000), last ?? 0],
  },
  y: {
    /** @type {Range} */
    range: (_, __, max) => [0, Math.max((max ?? 0) * 1.1, LAG_AXIS_MIN_BYTES)],
  },
};

/**
 * @param {unknown} _
 * @param {readonly number[]} seconds
 */
const formatTimeLabels = (_, seconds) =>
  seconds.map((each) => formatTime(new Date(each * 1000).toISOString()));

/**
 * @param {unknown} _
 * @param {readonly number[]} bytes
 */
const formatByteLabels = (_, bytes) => bytes.map(formatBytes);

/** @param {number | null | undefined} bytes */
const formatLag = (bytes) =>
  bytes === null || bytes === undefined ? 'unknown' : formatBytes(bytes);

/**
 * Resolves a CSS variable to a colour, because a canvas supports neither `var()` nor `light-dark()`.
 * @param {HTMLElement} element
 * @param {string} name
 */
function resolveCssColour(element, name) {
  const before = element.style.color;
  element.style.color = `var(${name})`;
  const { color } = getComputedStyle(element);
  element.style.color = before;
  return color;
}

/**
 * Divides the lag axis into at most four intervals whose size is a power of two.
 * @param {unknown} _
 * @param {number} __
 * @param {number} from
 * @param {number} to
 */
function computeByteTicks(_, __, from, to) {
  const step = 2 ** Math.ceil(Math.log2((to - from) / 4));
  return Array.from({ length: Math.floor(to / step) + 1 }, (_each, index) => index * step);
}
