/** Converts a WAL position in the store into a time, using samples of the primary's position. */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { isInLineage, type TimelineLineage } from '../replication/timelines';
import { type TimedPosition } from './report';

/**
 * How old a WAL position may already be when its report arrives. This covers the polling interval,
 * the query timeout and the delivery time.
 */
export const POSITION_AGE_MS = 5000;
const SAMPLES_MAX = 256;

/**
 * Appends a sample, and thins out older samples if there are too many. The `keep` sample survives
 * thinning because the current status is based on it.
 */
export function addPositionSample(
  samples: readonly TimedPosition[],
  sample: TimedPosition,
  keep: TimedPosition | null,
): readonly TimedPosition[] {
  const last = samples.at(-1);
  const isIdle = last?.timeline === sample.timeline && last.lsn === sample.lsn;
  const all = [...(isIdle ? samples.slice(0, -1) : samples), sample];
  if (all.length <= SAMPLES_MAX) return all;
  return all.filter((each, index) => index % 2 === 0 || index > SAMPLES_MAX / 2 || each === keep);
}

/** Returns the newest sample that belongs to `lineage` and lies at or before `lsn`. */
export const newestRecoverablePosition = (
  samples: readonly TimedPosition[],
  { lineage, lsn }: { readonly lineage: TimelineLineage; readonly lsn: Lsn },
): TimedPosition | null =>
  samples.findLast((each) => compareLsn(each.lsn, lsn) <= 0 && isInLineage(each, lineage)) ?? null;
