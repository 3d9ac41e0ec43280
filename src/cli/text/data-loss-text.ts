/** Formats the history of data lost in failovers or discarded by restores. */
import { type WalDivergence } from '../../core/model/protocol';
import { type RestoreTarget } from '../../core/model/types/restore';
import { type DataLoss, type LastRoleChange } from '../../core/model/state';
import { type ClusterStatus } from '../../core/reporting/status';
import { formatAge, formatByteCount } from './quantity-text';
import { getDataLossStatus, isDataLoss } from '../../core/availability/failover/data-loss';
import { describeLostTransactions } from '../../core/reconcile/transitions/losses';

/** Number of entries to show. Older entries are available with `-o json`. */
const MAX_ENTRIES_SHOWN = 3;

/**
 * Formats the most recent data loss events, oldest first. Adds a link to the runbook if any of them
 * needs review.
 */
export function formatDataLossHistory(
  { cluster, losses, givenUp }: Pick<ClusterStatus, 'cluster' | 'losses' | 'givenUp'>,
  now: Date,
): readonly string[] {
  const discarded = givenUp.map((loss): DataLoss => ({ ...loss, isDiscarded: true }));
  const all = [...losses, ...discarded].toSorted(
    (a, b) => Date.parse(a.at) - Date.parse(b.at) || a.term - b.term,
  );
  const earlier = all.length - MAX_ENTRIES_SHOWN;
  const before =
    earlier > 0 ? [`${earlier} more not shown; see pgswarm status ${cluster} -o json`] : [];
  const needsReview = (loss: DataLoss): boolean =>
    loss.isDiscarded !== true && loss.isUnacknowledged !== true;
  // A restore adds an entry for every server, which must not displace an actual loss.
  const shown = all
    .toSorted((a, b) => Number(needsReview(a)) - Number(needsReview(b)))
    .slice(-MAX_ENTRIES_SHOWN);
  const recent = all.filter((loss) => shown.includes(loss));
  const runbook = recent.some(needsReview) ? ['Runbook: docs/runbooks/DataLost.md'] : [];
  return [...recent.map((loss) => formatLoss(loss, now)), ...before, ...runbook];
}

/** A session that lowers `synchronous_commit` sees commits that no standby has acknowledged. */
const mayHaveBeenSeen = (loss: DataLoss): boolean =>
  isDataLoss(loss) || (loss.isDiscarded !== true && (loss.measured?.transactions ?? 0) > 0);

/** Warns if clients may have seen commits at a recovery target that a failover lost afterwards. */
export function describeOmittedLosses(
  losses: readonly DataLoss[],
  { point, timeline }: RestoreTarget,
): readonly string[] {
  const isAffected = ({ at, measured }: DataLoss): boolean => {
    if (measured?.isManual === true) return false;
    if (measured?.transactions === 0 && measured.isIncomplete !== true) return false;
    if (typeof timeline === 'number' && point.kind === 'latest') {
      return timeline === (measured?.timeline ?? timeline);
    }
    if (point.kind !== 'time') return false;
    const first = measured?.isIncomplete === true ? null : (measured?.firstCommitAt ?? null);
    const targetMs = Date.parse(point.time);
    return (
      (first === null || Date.parse(first) <= targetMs) &&
      (targetMs <= Date.parse(at) || timeline === measured?.timeline)
    );
  };
  return losses
    .filter((loss) => mayHaveBeenSeen(loss) && isAffected(loss))
    .map(
      ({ at, server, measured }) =>
        `Warning: the restored data may lack commits that the failover at ${at} lost: ${measured === null ? `amount not yet measured on ${server}` : formatMeasuredLoss(server, measured)}. See docs/runbooks/DataLost.md`,
    );
}

function formatLoss(loss: DataLoss, now: Date): string {
  const { term, server, at, estimatedBytes, measured } = loss;
  const when = `${lossHeading(loss)} in term ${term}, ${formatAge(at, now)} ago`;
  if (measured !== null) return `${when}: ${formatMeasuredLoss(server, measured)}`;
  if (loss.isDiscarded === true) {
    return `${when}: all changes made after the recovery target (amount unknown)`;
  }
  const size = estimatedBytes === null ? '' : `at least ${formatByteCount(estimatedBytes)}, `;
  return `${when}: ${size}exact amount not yet measured on ${server}`;
}

function lossHeading({ measured, isDiscarded, isUnacknowledged }: DataLoss): string {
  if (isDiscarded === true) return 'data discarded by a restore';
  if (isUnacknowledged === true) return 'unacknowledged commits discarded';
  if (measured?.isManual === true) return 'data from a manual promotion lost';
  return measured === null ? 'possible data loss' : 'data lost';
}

/** Summarizes the data lost in a switchover or failover. */
export function summarizeDataLoss(change: LastRoleChange): string {
  const size = formatByteCount(change.lostBytes);
  switch (getDataLossStatus(change)) {
    case 'none':
      return 'no data lost';
    case 'measured':
      return `${size} lost`;
    case 'unknown':
      return change.lostBytes === 0 ? 'data loss unknown' : `data loss unknown (at least ${size})`;
  }
}

function formatMeasuredLoss(server: string, loss: WalDivergence): string {
  const { bytes, fromLsn, toLsn, keptIn } = loss;
  if (loss.isIncomplete === true && bytes === 0) {
    return `amount unknown, because ${server} no longer has its WAL after ${fromLsn}`;
  }
  const saved = loss.isIncomplete === true ? 'the last part of the' : 'the';
  return `${describeLostTransactions(loss)}, ${formatByteCount(bytes)} (${fromLsn}..${toLsn}); ${saved} discarded WAL is saved in ${keptIn} on ${server}`;
}
