/** Classifies and summarizes the data lost when the primary changes. */
import { type LastRoleChange, type DataLoss, type DataLossStatus } from '../../model/state';

/**
 * Returns the data loss classification of a role change. It has to be inferred for records written
 * before version 0.3.0, which omit it and store an unknown loss as zero bytes.
 */
export const getDataLossStatus = ({ kind, loss }: LastRoleChange): DataLossStatus =>
  loss ?? (kind === 'failover' || kind === 'restore' ? 'unknown' : 'none');

/** Whether the entry describes acknowledged commits that a failover lost or may have lost. */
export const isDataLoss = ({ isDiscarded, isUnacknowledged }: DataLoss): boolean =>
  isDiscarded !== true && isUnacknowledged !== true;

/** Such commits were never part of the cluster's history, so no change of primary lost them. */
export const isFromManualPromotion = ({ measured }: DataLoss): boolean =>
  measured?.isManual === true;

/**
 * Returns the total bytes of WAL known to be lost. Several servers can report the same lost WAL, so
 * the loss is counted only once per term.
 */
export function totalLostBytes(losses: readonly DataLoss[]): number {
  const byTerm = new Map<number, number>();
  for (const { term, measured, estimatedBytes } of losses) {
    byTerm.set(term, Math.max(byTerm.get(term) ?? 0, measured?.bytes ?? estimatedBytes ?? 0));
  }
  return [...byTerm.values()].reduce((sum, bytes) => sum + bytes, 0);
}

/** Summarizes the data lost during the given primary terms. */
export function summarizeDataLossForTerms(
  losses: readonly DataLoss[],
  terms: readonly number[],
): Required<Pick<LastRoleChange, 'loss' | 'lostBytes'>> {
  const entries = losses.filter(
    (loss) => terms.includes(loss.term) && isDataLoss(loss) && !isFromManualPromotion(loss),
  );
  if (entries.length === 0) return { loss: 'none', lostBytes: 0 };
  const isUnknown = entries.some(
    ({ measured }) => measured === null || (measured.isIncomplete === true && measured.bytes === 0),
  );
  return { loss: isUnknown ? 'unknown' : 'measured', lostBytes: totalLostBytes(entries) };
}
