/**
 * The evidence that a failover lost no acknowledged commit. The last reported position of the old
 * primary is not evidence, because it may have committed more after that report.
 */
import { compareLsn, type Lsn } from '../postgres/lsn';
import { isShared } from '../shared-storage/shared-storage';
import { type View } from '../situation';
import { hasUnflushedCommits, uncoveredCommits } from '../spec/uncovered-commits';
import { type Loss } from '../state';
import { endOfStopped } from './candidates';

export type LossProof = 'clean-shutdown' | 'shared-storage' | 'synchronous';

/** Why promoting the elected standby at this position loses nothing; null if that is unproven. */
export function proofAtPromotion(view: View, receivedLsn: Lsn): LossProof | null {
  const { request, sync } = view.state;
  if (isShared(view)) {
    // A primary that was only declared dead may still write to its folder after the copy.
    return request?.primaryIsDead === true || hasUnflushedCommits(view.spec)
      ? null
      : 'shared-storage';
  }
  // If the user accepts data loss, the election skips the quorum and timeline checks, so the LSNs
  // prove nothing.
  if (request?.acceptsLoss === true) return null;
  const end = endOfStopped(view);
  if (end !== null && compareLsn(receivedLsn, end) >= 0) return 'clean-shutdown';
  return sync.guaranteed !== null && uncoveredCommits(view.spec).length === 0
    ? 'synchronous'
    : null;
}

/** An unknown loss for which the old primary has since verified that no commit is missing. */
export function disprovenLoss({ state, servers, spec }: View): Loss | null {
  const isDisproven = ({ server, term, measured }: Loss): boolean => {
    const report = servers.find(({ name }) => name === server)?.report;
    return measured === null && report?.losslessTerm === term && (report.obeys?.term ?? 0) > term;
  };
  const loss = state.losses.find(isDisproven);
  // A commit that was acknowledged but never flushed leaves no trace in the old primary's WAL.
  return loss === undefined || hasUnflushedCommits(spec) ? null : loss;
}
