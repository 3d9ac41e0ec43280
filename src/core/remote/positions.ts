/**
 * Maps WAL positions in the off-site store to timestamps, using periodic samples of the primary's
 * LSN.
 */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { isInLineage, type TimelineLineage } from '../replication/timelines';
import { type TimedPosition } from './report';

/**
 * The maximum age of a reported WAL position by the time the operator receives it. The value allows
 * for the polling interval, the query timeout and network latency.
 */
export const POSITION_AGE_MS = 5000;
const SAMPLES_MAX = 256;

/**
 * Appends a sample, and discards some older samples if there are too many. The `keep` sample is
 * never discarded, because the current status is based on it.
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
