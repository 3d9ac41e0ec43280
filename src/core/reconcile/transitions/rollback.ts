/** State transitions that handle a rollback of the state record or of the primary's data volume. */
import { getRecordTermHistory } from '../../availability/outdated-state/lineage';
import { type ClusterState } from '../../model/state';
import { type OperationKind } from '../../model/types/operations';
import { advanceRoleChange } from './role-change-machine';
import { cancelOperations } from './cancellation';

/**
 * How far the request ID counter is advanced after a rollback. This avoids reusing IDs that running
 * servers have already seen.
 */
const SKIPPED_CHANGE_IDS = 1000;

const DISCARDED_BY_ROLLBACK: readonly OperationKind[] = [
  'switchover',
  'update',
  'restart',
  'reclone',
  'backup',
  'drill',
  'load',
  'fileLoad',
  'restore',
];

/**
 * Cancels pending requests after a rollback, because they may already have been completed or
 * withdrawn. Reclone requests are kept for servers whose data the user discarded with `pgswarm
 * resolve`.
 */
export function cancelPendingWork(state: ClusterState): ClusterState {
  return {
    ...cancelOperations(state, DISCARDED_BY_ROLLBACK, 'a rollback was detected'),
    changes: state.changes + SKIPPED_CHANGE_IDS,
    change: advanceRoleChange(state.change, 'cancel'),
    request: null,
    abortedSwitchover: null,
  };
}

/** Whether `cancelPendingWork` was applied between two states. */
export const hasCancelledPendingWork = (before: ClusterState, after: ClusterState): boolean =>
  after.changes - before.changes >= SKIPPED_CHANGE_IDS;

/**
 * Withdraws the user's choice of primary after a rollback. The chosen server is stopped, and the
 * user can then choose a different one.
 */
export function cancelRollbackResolution(state: ClusterState): ClusterState {
  if (state.rollback?.forkAbove === undefined) return state;
  const { forkAbove: _, ...rollback } = state.rollback;
  return { ...state, rollback };
}

/**
 * Repairs a state record that has the current term but is missing the changes up to `revision`. The
 * lease settings (`contract`) and the synchronous replication guarantee are cleared until the
 * primary confirms them again. The promotion that started the term remains valid.
 */
export function fastForwardStateRecord(state: ClusterState, revision: number): ClusterState {
  const { change, restore, sync } = state;
  return {
    ...cancelPendingWork(state),
    change: advanceRoleChange(change, 'repairRecord'),
    restore: restore?.decision === 'accepted' ? restore : null,
    contract: null,
    // Reread the password rotations from the database, because the record may be missing some.
    inheritedPasswords: 'pending',
    sync: { wanted: sync.wanted, guaranteed: null, barrier: null },
    lineage: { ...state.lineage, terms: getRecordTermHistory(state).terms, revision: revision + 1 },
  };
}
