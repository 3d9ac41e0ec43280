/**
 * Maps WAL positions in the off-site store to timestamps, using periodic samples of the primary's
 * LSN.
 */
import { type Lsn } from '../postgres/lsn';
import { hasReached, positionAt } from '../postgres/position';
import { isInTimelineHistory, type TimelineHistory } from '../replication/timelines';
import { type WalPositionAtTimestamp } from './report';

/**
 * The maximum age of a reported WAL position by the time the operator receives it. The value allows
 * for the polling interval, the query timeout and network latency.
 */
export const WAL_POSITION_MAX_AGE_MS = 5000;
const MAX_SAMPLES = 256;

/**
 * Appends a sample, and discards some older samples if there are too many. The `keep` sample is
 * never discarded, because the current status is based on it.
 */
export function addWalPositionSample(
  samples: readonly WalPositionAtTimestamp[],
  sample: WalPositionAtTimestamp,
  keep: WalPositionAtTimestamp | null,
): readonly WalPositionAtTimestamp[] {
  const last = samples.at(-1);
  const isIdle = last?.timeline === sample.timeline && last.lsn === sample.lsn;
  const all = [...(isIdle ? samples.slice(0, -1) : samples), sample];
  if (all.length <= MAX_SAMPLES) return all;
  return all.filter((each, index) => index % 2 === 0 || index > MAX_SAMPLES / 2 || each === keep);
}

/**
 * Returns the newest sample that is on the timeline history `lineage` and is at or before `lsn`.
 */
export const newestRecoverablePosition = (
  samples: readonly WalPositionAtTimestamp[],
  { lineage, lsn }: { readonly lineage: TimelineHistory; readonly lsn: Lsn },
): WalPositionAtTimestamp | null =>
  samples.findLast(
    (each) =>
      hasReached(positionAt(lineage, lsn), each, { diverged: false, unknown: false }) &&
      isInTimelineHistory(each, lineage),
  ) ?? null;
