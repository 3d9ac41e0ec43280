/**
 * Exposes metrics in the Prometheus text format, with one registry per program. State is read at
 * scrape time; only events are recorded between scrapes. The client library's default metrics are
 * not used, because they sample the event loop 100 times per second, which accounts for a third of
 * an idle instance manager's CPU usage.
 */
import type * as Prom from 'prom-client';
import {
  type MetricFamilies,
  type MetricFamily,
  type MetricSample,
} from '../../core/reporting/metrics/family';

/* eslint-disable @typescript-eslint/no-require-imports -- the full library uses 3.5 MB more */
const Registry = require('prom-client/lib/registry') as typeof Prom.Registry;
const Gauge = require('prom-client/lib/gauge') as typeof Prom.Gauge;
const Counter = require('prom-client/lib/counter') as typeof Prom.Counter;
const Histogram = require('prom-client/lib/histogram') as typeof Prom.Histogram;
/* eslint-enable @typescript-eslint/no-require-imports */

/** A group of metrics that are read together at scrape time. */
export interface MetricSource {
  readonly families: MetricFamilies;
  readonly read: () => readonly MetricSample[];
}

/** Counters and histograms that are updated as events occur. */
export interface EventMetrics<Name extends string> {
  count(name: Name, labels?: Readonly<Record<string, string>>, by?: number): void;
  observe(name: Name, seconds: number): void;
}

type Metric = Prom.Gauge | Prom.Counter | Prom.Histogram;

export class MetricsRegistry {
  readonly #registry = new Registry();
  readonly #sources: {
    readonly source: MetricSource;
    readonly metrics: ReadonlyMap<string, Metric>;
  }[] = [];

  /** `labels` are added to every metric. */
  constructor(labels: Readonly<Record<string, string>> = {}) {
    this.#registry.setDefaultLabels(labels);
  }

  get contentType(): string {
    return this.#registry.contentType;
  }

  add(source: MetricSource): void {
    this.#sources.push({ source, metrics: this.#register(source.families) });
  }

  events<Known extends MetricFamilies>(families: Known): EventMetrics<keyof Known & string> {
    const metrics = this.#register(families);
    return {
      count: (name, labels = {}, by = 1) => {
        const metric = metrics.get(name);
        if (metric instanceof Counter) metric.inc(labels, by);
      },
      observe: (name, seconds) => {
        const metric = metrics.get(name);
        if (metric instanceof Histogram) metric.observe(seconds);
      },
    };
  }

  async text(): Promise<string> {
    for (const { source, metrics } of this.#sources) refresh(source, metrics);
    return await this.#registry.metrics();
  }

  #register(families: MetricFamilies): ReadonlyMap<string, Metric> {
    return new Map(
      Object.entries(families).map(([name, family]) => [
        name,
        createMetric(name, family, this.#registry),
      ]),
    );
  }
}

function createMetric(name: string, family: MetricFamily, registry: Prom.Registry): Metric {
  const { kind, help, labels, buckets = [] } = family;
  const options = { name, help, labelNames: [...labels], registers: [registry] };
  if (kind === 'gauge') return new Gauge(options);
  if (kind === 'counter') return new Counter(options);
  return new Histogram({ ...options, buckets: [...buckets] });
}

/** Replaces all samples, dropping series that the source no longer reports. */
function refresh({ families, read }: MetricSource, metrics: ReadonlyMap<string, Metric>): void {
  const samples = read();
  for (const [name, metric] of metrics) {
    metric.reset();
    // Remove the sample of an unlabelled gauge. A reset only sets it to 0, which would look like a
    // real measurement.
    if (metric instanceof Gauge && families[name]?.labels.length === 0) metric.remove();
  }
  for (const { name, labels, value } of samples) {
    const metric = metrics.get(name);
    if (metric instanceof Gauge) metric.set(labels, value);
    else if (metric instanceof Counter) metric.inc(labels, value);
  }
}
