/** State transitions for a state record or a primary that was rolled back. */
import { type Rollback } from '../rollback/evidence';
import { lineageOfRecord } from '../rollback/lineage';
import { type ClusterState } from '../state';

/** Running servers remember request IDs that were issued in the lost part of the history. */
const SKIPPED_CHANGE_IDS = 1000;

/** Cancels all requests, because they may already have been carried out or withdrawn. */
export function cancelPendingWork(state: ClusterState): ClusterState {
  const required = Object.entries(state.reclones ?? {}).filter(([, each]) => each.isRequired);
  return {
    ...state,
    changes: state.changes + SKIPPED_CHANGE_IDS,
    change: null,
    request: null,
    refusal: null,
    restart: null,
    restore: null,
    load: null,
    backup: null,
    rehearsal: null,
    reclones: Object.fromEntries(required),
  };
}

export const holdAfterRollback = (state: ClusterState, rollback: Rollback): ClusterState => ({
  ...cancelPendingWork(state),
  rollback,
});

/** Stops the chosen primary again, so that the user can choose a different one. */
export function withdrawResolution(state: ClusterState): ClusterState {
  if (state.rollback?.forkAbove === undefined) return state;
  const { forkAbove: _, ...rollback } = state.rollback;
  return { ...state, rollback };
}

export function finishResolution(
  { rollback: _, ...state }: ClusterState,
  timeline: number,
): ClusterState {
  return { ...state, timeline };
}

/**
 * Repairs a record that missed changes up to `revision` within its term. The lease contract and the
 * synchronous guarantee are withdrawn until the primary confirms them again. The promotion that
 * started the term remains valid.
 */
export function catchUpRecord(state: ClusterState, revision: number): ClusterState {
  const { change, restore, sync } = state;
  return {
    ...cancelPendingWork(state),
    change: change?.phase === 'promoting' ? change : null,
    restore: restore?.decision === 'accepted' ? restore : null,
    contract: null,
    sync: { wanted: sync.wanted, guaranteed: null, barrier: null },
    lineage: { ...state.lineage, terms: lineageOfRecord(state).terms, revision: revision + 1 },
  };
}
