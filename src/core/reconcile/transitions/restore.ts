/** State transitions for an in-place restore. */
import { withdrawRecomputation } from '../../migration/major-upgrade/recomputation';
import { type InPlaceRestoreRequest, type RestoreResult } from '../../model/types/restore';
import { type LeaseContract } from '../../model/protocol';
import {
  MAX_DATA_LOSS_RECORDS,
  type ClusterState,
  type DataLoss,
  type SyncReplicationState,
} from '../../model/state';
import { cancelSuperseded } from './cancellation';
import { createRoleChange, recordNewPrimary } from './role-changes';

/**
 * Requests an in-place restore to a recovery target. Any data restored by an earlier attempt is
 * kept until the new recovery target has been checked.
 */
export function recordRestoreRequest(
  state: ClusterState,
  order: Omit<InPlaceRestoreRequest, 'id'>,
): ClusterState {
  if (state.primary === null) {
    throw new Error('could not request an in-place restore: the cluster has no primary');
  }
  const before = state.restore ?? { server: state.primary, current: null };
  const wanted = { ...order, id: `r${state.changes + 1}` };
  const restore = { ...before, wanted, decision: null };
  return { ...state, changes: state.changes + 1, restore };
}

/**
 * Records whether the user accepted or rejected the restored data, or cancels a restore that has
 * not started.
 */
export function recordRestoreDecision(
  state: ClusterState,
  decision: 'accept' | 'undo',
): ClusterState {
  const { restore } = state;
  // An accepted restore cannot be undone, because the restored copy has replaced the cluster's
  // data.
  if (restore === null || restore.decision === 'accepted') return state;
  const isUntouched = restore.current === null;
  return { ...state, restore: isUntouched ? null : { ...restore, wanted: null, decision } };
}

export function rejectRestoreRequest(
  state: ClusterState,
  order: InPlaceRestoreRequest,
  words: string,
  at: string,
): ClusterState {
  const { restore } = state;
  const lastRestore: RestoreResult = { id: order.id, at, outcome: 'refused', message: words };
  const isUntouched = restore?.current === null;
  return {
    ...state,
    lastRestore,
    restore: restore === null || isUntouched ? null : { ...restore, wanted: null },
  };
}

export function beginRestore(
  state: ClusterState,
  order: InPlaceRestoreRequest,
  at: string,
): ClusterState {
  const { restore } = state;
  if (restore === null) throw new Error('could not start the restore: no restore was requested');
  // If the user retries with a different recovery target, PostgreSQL is already stopped, so keep
  // the original stop time.
  const stoppedAt = restore.current === null ? { stoppedAt: at } : {};
  return {
    ...cancelSuperseded(state, 'restore', 'an in-place restore began'),
    restore: { ...restore, wanted: null, current: order, ...stoppedAt },
  };
}

/**
 * Starts a new term after a restore, even though the primary is unchanged. Only the primary has the
 * restored data, and the standbys are still on the old timeline.
 */
export function promoteRestoredServer(
  state: ClusterState,
  next: { readonly contract: LeaseContract | null; readonly sync: SyncReplicationState },
  at: string,
): ClusterState {
  const { restore } = state;
  if (restore?.current == null || restore.server !== state.primary) {
    throw new Error('could not accept the restore: the primary has no restored data');
  }
  const { server } = restore;
  const change = createRoleChange(state, {
    kind: 'restore',
    from: server,
    to: server,
    generation: 0,
    startedAt: at,
    reason: 'a restore was accepted',
  });
  // The amount of discarded WAL can be measured only when a standby rejoins, and the cluster may
  // have no standbys.
  const discarded: DataLoss = {
    term: state.term,
    server,
    at,
    estimatedBytes: null,
    measured: null,
    isDiscarded: true,
  };
  return {
    ...recordNewPrimary(state, change, {
      primary: server,
      ...next,
      override: state.override,
    }),
    changes: state.changes + 1,
    losses: [...state.losses, discarded].slice(-MAX_DATA_LOSS_RECORDS),
    restoredTerms: [...state.restoredTerms, state.term].slice(-MAX_DATA_LOSS_RECORDS),
    timeline: null,
    restore: { ...restore, decision: 'accepted' },
  };
}

export function endRestore(
  state: ClusterState,
  outcome: 'accepted' | 'undone',
  words: string,
  at: string,
): ClusterState {
  const id = state.restore?.current?.id ?? '';
  const { timeline } = state;
  return {
    ...(outcome === 'accepted' ? withdrawRecomputation(state) : state),
    ...(outcome === 'accepted' && timeline !== null ? { restoredTimeline: timeline } : {}),
    restore: null,
    lastRestore: { id, at, outcome, message: words },
  };
}
