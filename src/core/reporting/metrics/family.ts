/** Metric definitions and samples as plain data. Names follow Prometheus conventions. */

/** The definition shared by all series with the same metric name. */
export interface MetricFamily {
  readonly kind: 'gauge' | 'counter' | 'histogram';
  readonly help: string;
  readonly labels: readonly string[];
  /** The upper bounds of histogram buckets, in seconds. */
  readonly buckets?: readonly number[];
}

export type MetricFamilies = Readonly<Record<string, MetricFamily>>;

/** The current value of one series. */
export interface MetricSample<Name extends string = string> {
  readonly name: Name;
  readonly labels: Readonly<Record<string, string>>;
  readonly value: number;
}

type MetricValue = number | boolean | null | undefined;

export const gauge = (help: string, ...labels: readonly string[]): MetricFamily => ({
  kind: 'gauge',
  help,
  labels,
});

export const counter = (help: string, ...labels: readonly string[]): MetricFamily => ({
  kind: 'counter',
  help,
  labels,
});

export const histogram = (help: string, buckets: readonly number[]): MetricFamily => ({
  kind: 'histogram',
  help,
  labels: [],
  buckets,
});

/**
 * Builds metric samples. Unknown values are omitted, because 0 would be misleading.
 */
export function buildMetricSamples<Name extends string>(
  labels: Readonly<Record<string, string>>,
  values: Readonly<Partial<Record<Name, MetricValue>>>,
): readonly MetricSample<Name>[] {
  return (Object.entries(values) as [Name, MetricValue][]).flatMap(([name, value]) =>
    value == null ? [] : [{ name, labels, value: Number(value) }],
  );
}

/** Encodes an enumeration as one series per value: 1 for the current value and 0 for the others. */
export const buildEnumSamples = <Name extends string>(
  name: Name,
  labels: Readonly<Record<string, string>>,
  choice: { readonly label: string; readonly of: readonly string[]; readonly is: string | null },
): readonly MetricSample<Name>[] =>
  choice.of.map((each) => ({
    name,
    labels: { ...labels, [choice.label]: each },
    value: Number(each === choice.is),
  }));

export const msToSeconds = (ms?: number | null): number | null => (ms == null ? null : ms / 1000);

/** Converts an ISO 8601 time to Unix seconds. */
export const toUnixSeconds = (at?: string | null): number | null =>
  at == null ? null : Date.parse(at) / 1000;
