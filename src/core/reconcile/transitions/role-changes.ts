/** State transitions for switchovers and failovers. `role-change-machine.ts` defines their order. */
import { markImportAfterFailover } from '../../model/import-task';
import { type LeaseContract } from '../../model/protocol';
import { coversOnlyThisTerm } from '../../availability/replication/sync';
import {
  type AbortedSwitchover,
  type ClusterState,
  type PrimaryOverride,
  type PromotionRequest,
  type RoleChange,
  type SyncReplicationState,
} from '../../model/state';
import { summarizeDataLossForTerms } from '../../availability/failover/data-loss';
import { advanceRoleChange } from './role-change-machine';
import { cancelOperations } from './cancellation';
import { getCommitHolders } from '../../model/sync-sets';

type Details = Omit<RoleChange, 'phase'>;

/** Describes a role change with a new ID. The caller must increment `changes` when recording it. */
export const createRoleChange = (
  { term, changes }: ClusterState,
  begun: Omit<Details, 'id' | 'shutdownLsn' | 'stopEvidence' | 'knownLsn'> & Partial<Details>,
): Details => ({
  id: `${term}.${changes + 1}`,
  shutdownLsn: null,
  stopEvidence: null,
  knownLsn: null,
  ...begun,
});

export function beginSwitchover(
  state: ClusterState,
  request: {
    readonly to: string;
    readonly generation: number;
    readonly at: string;
  } & Pick<RoleChange, 'reason' | 'cause' | 'isRoutine'>,
): ClusterState {
  if (state.primary === null) {
    throw new Error('could not start a switchover: the cluster has no primary');
  }
  const { at: startedAt, ...rest } = request;
  const change = createRoleChange(state, {
    kind: 'switchover',
    from: state.primary,
    startedAt,
    ...rest,
  });
  return {
    ...state,
    changes: state.changes + 1,
    change: advanceRoleChange(state.change, 'beginSwitchover', change),
  };
}

export function beginOldPrimaryShutdown(
  state: ClusterState,
  change: RoleChange,
  stoppedAt: string,
): ClusterState {
  return {
    ...state,
    change: advanceRoleChange(state.change, 'stopPrimary', { ...change, stoppedAt }),
  };
}

/**
 * Lists the terms ended by the current promotion and by any unfinished promotions that preceded it.
 */
const endedTerms = ({ change, term }: ClusterState): readonly number[] => [
  ...(change?.earlierTerms ?? []),
  term - 1,
];

/**
 * Starts a failover election. Once this state is stored, the old primary's lease is no longer
 * renewed.
 */
export function beginFailover(
  state: ClusterState,
  request: {
    readonly generation: number;
    readonly at: string;
  } & Pick<RoleChange, 'reason' | 'cause' | 'stopEvidence' | 'knownLsn'>,
): ClusterState {
  if (state.primary === null) {
    throw new Error('could not start a failover: the cluster has no recorded primary');
  }
  const { at: startedAt, ...rest } = request;
  const isInterrupting = state.change?.phase === 'promoting';
  const change = createRoleChange(state, {
    ...(isInterrupting ? { earlierTerms: endedTerms(state) } : {}),
    kind: 'failover',
    from: state.primary,
    to: null,
    startedAt,
    ...rest,
  });
  const next = cancelOperations(state, ['restore'], 'the primary failed');
  return {
    ...next,
    changes: state.changes + 1,
    change: advanceRoleChange(state.change, 'beginFailover', change),
  };
}

/**
 * Asks the standbys for their LSNs again once the old primary can no longer write, so that the
 * reported LSNs are final.
 */
export function restartFailoverElection(
  state: ClusterState,
  change: RoleChange,
  stopEvidence: string,
): ClusterState {
  const id = `${state.term}.${state.changes + 1}`;
  return {
    ...state,
    changes: state.changes + 1,
    change: advanceRoleChange(state.change, 'repeatRollCall', { ...change, id, stopEvidence }),
  };
}

/**
 * Aborts the failover because the old primary returned before it was replaced. A pending promotion
 * request is refused as well, since it would trigger another failover.
 */
export function abortFailover(
  state: ClusterState,
  change: RoleChange,
  why: { readonly because: string; readonly at: string },
): ClusterState {
  const { request } = state;
  const next = { ...state, change: advanceRoleChange(state.change, 'abort') };
  if (request === null) return next;
  const abortedSwitchover = { generation: change.generation, to: request.to, attempts: 1, ...why };
  return { ...next, request: null, abortedSwitchover };
}

/**
 * Records the new primary and starts a new term. Every role change uses this function, and the
 * caller must ensure that the old primary can no longer write. The lease contract and the
 * synchronous set are recorded in the same write, so that the new primary knows both from the start
 * of its term.
 */
export function recordNewPrimary(
  state: ClusterState,
  change: Details,
  next: {
    readonly primary: string;
    readonly contract: LeaseContract | null;
    readonly sync: SyncReplicationState;
    readonly override: PrimaryOverride | null;
  },
): ClusterState {
  const isLossAccepted = state.request?.acceptsLoss === true;
  const isUnguarded =
    change.kind === 'failover' && (getCommitHolders(state.sync) === null || isLossAccepted);
  return {
    ...state,
    ...next,
    term: state.term + 1,
    request: remainingRequest(state.request, next.primary),
    // Cancel any pending restore, because it was requested for the previous primary's data.
    restore: null,
    change: advanceRoleChange(
      state.change,
      change.kind === 'restore' ? 'acceptRestore' : 'promote',
      {
        ...change,
        to: next.primary,
        ...(isUnguarded ? { isUnguarded } : {}),
      },
    ),
  };
}

/**
 * Returns the promotion request that is still pending after `primary` has been chosen, if any. A
 * fulfilled request is cleared immediately, because it would block other candidates if the new
 * primary failed before accepting writes.
 */
const remainingRequest = (
  request: PromotionRequest | null,
  primary: string,
): PromotionRequest | null =>
  request === null || request.to === primary ? null : withoutForceFlags(request);

/**
 * Clears `acceptsLoss` and `primaryIsDead`. They applied only to the server that was primary when
 * the user made the request.
 */
const withoutForceFlags = (request: PromotionRequest): PromotionRequest => ({
  ...request,
  acceptsLoss: false,
  primaryIsDead: false,
});

/**
 * Clears `primaryIsDead` and `acceptsLoss` from the promotion request, because the primary is still
 * running.
 */
export const clearPromotionForceFlags = (state: ClusterState): ClusterState =>
  state.request === null ? state : { ...state, request: withoutForceFlags(state.request) };

/** Completes the role change once the new primary accepts writes. */
export function finishRoleChange(
  state: ClusterState,
  change: RoleChange,
  result: {
    readonly timeline: number;
    readonly writeGapMs: number | null;
    readonly areCommitsWaiting?: true;
    readonly isRoutine?: true;
    readonly at: string;
  },
): ClusterState {
  const { from, kind, shutdownLsn, isUnguarded } = change;
  const { timeline, ...rest } = result;
  const end = kind === 'switchover' && shutdownLsn !== null ? { endsAt: shutdownLsn } : {};
  const to = change.to ?? from;
  const terms = endedTerms(state);
  const loss =
    kind === 'failover'
      ? { terms, reason: change.reason, ...summarizeDataLossForTerms(state.losses, terms) }
      : { lostBytes: 0, ...(kind === 'restore' ? { loss: 'unknown' as const } : {}) };
  return {
    ...recordTimeline(kind === 'failover' ? markImportAfterFailover(state) : state, timeline),
    change: advanceRoleChange(state.change, 'finish'),
    abortedSwitchover: null,
    request: state.request?.to === to ? null : state.request,
    lastChange: {
      kind,
      from,
      to,
      ...rest,
      ...loss,
      ...end,
      ...(isUnguarded ? { isUnguarded } : {}),
    },
  };
}

/**
 * Records the total write downtime once enough synchronous standbys are streaming from the new
 * primary.
 */
export function recordWritesResumed(state: ClusterState, writeGapMs: number | null): ClusterState {
  if (state.lastChange === null) return state;
  const { areCommitsWaiting: _, ...last } = state.lastChange;
  return { ...state, lastChange: { ...last, writeGapMs } };
}

export function recordTimeline(state: ClusterState, timeline: number): ClusterState {
  return { ...state, promotion: coversOnlyThisTerm(state.sync) ? state.promotion : null, timeline };
}

/**
 * Aborts a switchover before the new primary is recorded. The old primary keeps its role. The promotion
 * request ends too, because its command may have stopped waiting. It would otherwise block later edits,
 * and start a failover the next time that the primary is fenced or briefly unreachable.
 */
export function abortSwitchover(
  state: ClusterState,
  change: RoleChange,
  why: Pick<AbortedSwitchover, 'because' | 'at' | 'isDueToFailure'>,
): ClusterState {
  const before =
    state.abortedSwitchover?.generation === change.generation
      ? state.abortedSwitchover.attempts
      : 0;
  const isRequestOver = state.request?.to === change.to;
  return {
    ...state,
    change: advanceRoleChange(state.change, 'abort'),
    request: isRequestOver ? null : state.request,
    abortedSwitchover: {
      generation: change.generation,
      to: change.to ?? change.from,
      attempts: before + 1,
      ...(change.phase === 'stopping' ? { hasCausedDowntime: true as const } : {}),
      ...(change.stoppedAt === undefined ? {} : { stoppedAt: change.stoppedAt }),
      ...why,
    },
  };
}

/** Records the write downtime that an aborted switchover caused. */
export const recordAbortedSwitchoverDowntime = (
  state: ClusterState,
  writeGapMs: number,
): ClusterState =>
  state.abortedSwitchover === null
    ? state
    : { ...state, abortedSwitchover: { ...state.abortedSwitchover, writeGapMs } };
