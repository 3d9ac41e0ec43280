/**
 * Maps WAL positions in the off-site store to timestamps, using periodic samples of the primary's
 * LSN.
 */
import { type Lsn } from '../../postgres/lsn';
import { hasReached, positionAt } from '../../postgres/position';
import { isInTimelineHistory, type TimelineHistory } from '../../postgres/timelines';
import {
  type OffSiteStoreReport,
  type WalPositionAtTimestamp,
} from '../../model/protocol/off-site-report';

/**
 * The maximum age of a reported WAL position by the time the operator receives it. The value allows
 * for the polling interval, the query timeout and network latency.
 */
export const WAL_POSITION_MAX_AGE_MS = 5000;
const MAX_SAMPLES = 256;

export interface ReceivedWalPosition extends WalPositionAtTimestamp {
  /** When the uploader received the sample, on its monotonic clock. */
  readonly receivedAtMs: number;
}

/**
 * Dates a sample by the operator's clock and by the uploader's, and uses the earlier time. A clock
 * that is or was ahead would otherwise claim commits that the store does not have.
 */
export function dateRecoveryPoint(
  sample: ReceivedWalPosition | null,
  now: { readonly wallMs: number; readonly monotonicMs: number },
): Pick<OffSiteStoreReport, 'restorableUntil' | 'restorableAgeMs'> {
  if (sample === null) return { restorableUntil: null };
  const ageMs = Math.round(now.monotonicMs - sample.receivedAtMs) + WAL_POSITION_MAX_AGE_MS;
  const atMs = Math.min(Date.parse(sample.at), now.wallMs - ageMs);
  return { restorableUntil: new Date(atMs).toISOString(), restorableAgeMs: ageMs };
}

/**
 * Appends a sample, and discards some older samples if there are too many. The `keep` sample is
 * never discarded, because the current status is based on it.
 */
export function addWalPositionSample<T extends WalPositionAtTimestamp>(
  samples: readonly T[],
  sample: T,
  keep: T | null,
): readonly T[] {
  const last = samples.at(-1);
  const isIdle = last?.timeline === sample.timeline && last.lsn === sample.lsn;
  const all = [...(isIdle ? samples.slice(0, -1) : samples), sample];
  if (all.length <= MAX_SAMPLES) return all;
  return all.filter((each, index) => index % 2 === 0 || index > MAX_SAMPLES / 2 || each === keep);
}

/**
 * Returns the newest sample that is on the timeline history `lineage` and is at or before `lsn`.
 */
export const newestRecoverablePosition = <T extends WalPositionAtTimestamp>(
  samples: readonly T[],
  { lineage, lsn }: { readonly lineage: TimelineHistory; readonly lsn: Lsn },
): T | null =>
  samples.findLast(
    (each) =>
      hasReached(positionAt(lineage, lsn), each, { diverged: false, unknown: false }) &&
      isInTimelineHistory(each, lineage),
  ) ?? null;
