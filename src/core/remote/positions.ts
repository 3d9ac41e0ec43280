/** Converts a WAL position in the store into a time, using samples of the primary's position. */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { isInLineage, type TimelineLineage } from '../replication/timelines';
import { type TimedPosition } from './report';

/** Allows for the age of a reported position: polling interval, query timeout and delivery. */
export const POSITION_AGE_MS = 5000;
const SAMPLES_MAX = 256;

/** Older samples are thinned out, except `keep`, on which the current status depends. */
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

/** The newest sample that recovery along `lineage` has passed when it reaches `lsn`. */
export const newestRecoverablePosition = (
  samples: readonly TimedPosition[],
  { lineage, lsn }: { readonly lineage: TimelineLineage; readonly lsn: Lsn },
): TimedPosition | null =>
  samples.findLast((each) => compareLsn(each.lsn, lsn) <= 0 && isInLineage(each, lineage)) ?? null;
