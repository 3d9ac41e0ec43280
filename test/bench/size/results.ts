/** The options and results that all cases of `bench:size` share. */
import { summarise } from '../statistics';

export interface SizeOptions {
  readonly data: readonly string[];
  readonly lab: string;
  readonly factors: readonly number[];
  readonly n: number;
  readonly methods: readonly string[];
  readonly crashes: number;
  /** How many seconds the load continues after a crash. By default, until the server has rejoined. */
  readonly rejoinLoad?: number;
  readonly minutes?: number;
}

export interface Row {
  readonly what: string;
  readonly result: string;
  /** Absent for a figure that is only reported. */
  readonly target?: string;
  readonly isMet?: boolean;
}

export type Case = (options: SizeOptions) => AsyncIterable<Row>;

export const median = (values: readonly number[]): number => summarise(values)?.median ?? NaN;

/** Formats the median, range and count, such as `1.2 s (1.1 to 1.5, n=3)`. */
export function spread(values: readonly number[], unit: string, digits = 0): string {
  const summary = summarise(values);
  if (summary === null) return 'not measured';
  const [middle, min, max] = [summary.median, summary.min, summary.max].map((each) =>
    each.toFixed(digits),
  );
  return `${middle} ${unit} (${min} to ${max}, n=${summary.n})`;
}

export const atMost = (
  limit: number,
  value: number,
  unit: string,
): Pick<Row, 'target' | 'isMet'> => ({
  target: `≤ ${limit} ${unit}`,
  isMet: value <= limit,
});

/** Returns the duration of `work` in seconds. */
export async function timed(work: () => Promise<unknown>): Promise<number> {
  const startedMs = performance.now();
  await work();
  return (performance.now() - startedMs) / 1000;
}
