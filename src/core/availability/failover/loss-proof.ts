/**
 * Determines whether a failover provably preserved all acknowledged commits. The old primary's last
 * reported LSN is not sufficient, because it may have committed more transactions after that
 * report.
 */
import { listCommitDefaults } from '../replication/commit-defaults';
import { sharedDataOwner, usesSharedStorage } from '../../swarm/storage/shared-storage';
import { type ClusterView } from '../../model/situation';
import {
  allowsUnflushedCommits,
  listAsyncCommitSessions,
} from '../../model/spec/unprotected-commits';
import { type DataLoss } from '../../model/state';
import { hasReceivedCleanShutdown, type FailoverCandidate } from './candidate-wal';
import { getCommitHolders } from '../../model/sync-sets';

export type LosslessFailoverProof = 'clean-shutdown' | 'shared-storage' | 'synchronous';

/**
 * Returns the reason why promoting this candidate cannot lose commits, or null if data loss
 * cannot be ruled out.
 */
export function proveLosslessPromotion(
  view: ClusterView,
  candidate: FailoverCandidate,
): LosslessFailoverProof | null {
  const { request, sync } = view.state;
  if (usesSharedStorage(view)) return isSharedDataFinal(view) ? 'shared-storage' : null;
  // If the user accepts data loss, the failover skips the quorum and timeline checks, so comparing
  // LSNs cannot rule out data loss.
  if (request?.acceptsLoss === true) return null;
  if (hasReceivedCleanShutdown(candidate, view)) return 'clean-shutdown';
  return getCommitHolders(sync) !== null &&
    listAsyncCommitSessions(view.spec, listCommitDefaults(view)).length === 0
    ? 'synchronous'
    : null;
}

/**
 * Whether the old primary can no longer commit to the shared data that is about to be copied. Lease
 * expiry does not guarantee this, because a paused virtual machine does not notice that time has
 * passed.
 */
function isSharedDataFinal(view: ClusterView): boolean {
  const { state, primary, spec } = view;
  // A primary does not accept writes until it has taken ownership of the shared data.
  if (sharedDataOwner(state) !== state.primary) return true;
  const report = primary?.report;
  if (report?.postgres.state !== 'stopped' || state.change === null) return false;
  return (
    report.currentAssignment?.rollCall === state.change.id &&
    !allowsUnflushedCommits(spec, listCommitDefaults(view))
  );
}

/**
 * Finds a failover that was recorded with unknown data loss, but whose old primary has since
 * verified that no commits were lost.
 */
export function findDisprovedDataLoss(view: ClusterView): DataLoss | null {
  const { state, servers, spec } = view;
  const isDisproven = ({ server, term, measured }: DataLoss): boolean => {
    const report = servers.find(({ name }) => name === server)?.report;
    return (
      measured === null &&
      report?.losslessTerm === term &&
      (report.currentAssignment?.term ?? 0) > term
    );
  };
  const loss = state.losses.find((each) => each.isDiscarded !== true && isDisproven(each));
  // If commits can be acknowledged before they are flushed, the old primary's WAL cannot prove that
  // none were lost.
  return loss === undefined || allowsUnflushedCommits(spec, listCommitDefaults(view)) ? null : loss;
}
