/**
 * State transitions for terms, primary and standby roles, events, volumes and the synchronous
 * standby set.
 *
 * This directory contains all transitions of the state record. Rules decide when a transition
 * happens, and the functions here compute the new record.
 */
import {
  combineContracts,
  getContractHandshake,
  isSameLeaseContract,
} from '../../availability/failover/contract';
import { markImportAfterFailover } from '../../model/import-task';
import { type LeaseContract, type VolumeTag } from '../../model/protocol';
import { coversOnlyThisTerm } from '../../availability/replication/sync';
import {
  MAX_STORED_EVENTS,
  type ClusterEvent,
  type AbortedSwitchover,
  type ClusterState,
  type PrimaryOverride,
  type PromotionRequest,
  type RoleChange,
  type SyncReplicationState,
} from '../../model/state';
import { truncate } from '../../base/truncate';
import { summarizeDataLossForTerms } from '../../availability/failover/data-loss';
import { cancelOperations } from './cancellation';
import { getCommitHolders } from '../../model/sync-sets';

/** Appends an event to the history, dropping the oldest events beyond `MAX_STORED_EVENTS`. */
export function appendClusterEvent(
  state: ClusterState,
  event: Omit<ClusterEvent, 'term'>,
): ClusterState {
  const message = truncate(event.message);
  const events = [...state.events, { ...event, message, term: state.term }].slice(
    -MAX_STORED_EVENTS,
  );
  return { ...state, events };
}

/**
 * Records the epoch of a new operator leader, after which all writes by the previous leader fail.
 * Some older operators ignore `image` and roll out their own image to all servers. If such an
 * operator has been the leader since `image` was recorded, the field is dropped so that the servers
 * keep their current image.
 */
export function recordLeaderTakeover(state: ClusterState, leaderEpoch: number): ClusterState {
  const { image, imageEpoch, ...rest } = state;
  const isKept = image !== undefined && imageEpoch === state.leaderEpoch;
  return { ...rest, leaderEpoch, ...(isKept ? { image, imageEpoch: leaderEpoch } : {}) };
}

export function beginInitialization(state: ClusterState, server: string): ClusterState {
  return { ...state, initialising: server };
}

/** Records a cluster's first primary, either newly initialised or adopted from existing volumes. */
export function recordInitialPrimary(
  state: ClusterState,
  primary: string,
  begun: {
    readonly tags: readonly VolumeTag[];
    readonly timeline: number | null;
    readonly contract: LeaseContract | null;
    readonly kind: 'initialised' | 'adopted';
    readonly at: string;
  },
): ClusterState {
  const { tags, timeline, contract, kind, at } = begun;
  const tag = tags.find(({ server }) => server === primary);
  if (tag === undefined) {
    throw new Error(
      `could not record ${primary} as the initial primary: its data volume has no identity tag`,
    );
  }
  return {
    ...state,
    term: state.term + 1,
    primary,
    systemIdentifier: tag.systemIdentifier,
    initialising: null,
    timeline,
    contract,
    volumes: Object.fromEntries(tags.map(({ server, volumeId }) => [server, { volumeId }])),
    lastChange: { kind, at, from: null, to: primary, writeGapMs: null, lostBytes: 0 },
  };
}

export function recordVolume(state: ClusterState, tag: VolumeTag): ClusterState {
  return {
    ...state,
    volumes: { ...state.volumes, [tag.server]: { volumeId: tag.volumeId } },
  };
}

/** Records that this server's directory on shared storage now holds the current data. */
export function setSharedDataOwner(
  state: ClusterState,
  server: string,
  volumeId: string,
): ClusterState {
  return { ...state, volumes: { [server]: { volumeId } } };
}

/**
 * Removes a server's volume from the state record so that the server can be recloned. Called after
 * the user has confirmed that its data is lost.
 */
export function unregisterVolume(state: ClusterState, server: string): ClusterState {
  const { [server]: _, ...volumes } = state.volumes;
  return { ...state, volumes };
}

/** Creates a role change with a new ID. The caller must increment `changes` when recording it. */
export const createRoleChange = (
  { term, changes }: ClusterState,
  begun: Omit<RoleChange, 'id' | 'shutdownLsn' | 'harmless' | 'knownLsn'> & Partial<RoleChange>,
): RoleChange => ({
  id: `${term}.${changes + 1}`,
  shutdownLsn: null,
  harmless: null,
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
    phase: 'checkpointing',
    startedAt,
    ...rest,
  });
  return { ...state, changes: state.changes + 1, change };
}

export function beginOldPrimaryShutdown(
  state: ClusterState,
  change: RoleChange,
  stoppedAt: string,
): ClusterState {
  return { ...state, change: { ...change, phase: 'stopping', stoppedAt } };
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
  } & Pick<RoleChange, 'reason' | 'cause' | 'harmless' | 'knownLsn'>,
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
    phase: 'electing',
    startedAt,
    ...rest,
  });
  const next = cancelOperations(state, ['restore'], 'the primary failed');
  return { ...next, changes: state.changes + 1, change };
}

/**
 * Asks the standbys for their LSNs again once the old primary can no longer write, so that the
 * reported LSNs are final.
 */
export function restartFailoverElection(
  state: ClusterState,
  change: RoleChange,
  harmless: string,
): ClusterState {
  const id = `${state.term}.${state.changes + 1}`;
  return { ...state, changes: state.changes + 1, change: { ...change, id, harmless } };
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
  if (request === null) return { ...state, change: null };
  const refusal = { generation: change.generation, to: request.to, attempts: 1, ...why };
  return { ...state, change: null, request: null, refusal };
}

/**
 * Records the new primary and starts a new term. Every role change uses this function, and the
 * caller must ensure that the old primary can no longer write. The lease contract and the
 * synchronous set are recorded in the same write, so that the new primary knows both from the start
 * of its term.
 */
export function recordNewPrimary(
  state: ClusterState,
  change: RoleChange,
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
    change: {
      ...change,
      to: next.primary,
      phase: 'promoting',
      ...(isUnguarded ? { isUnguarded } : {}),
    },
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
    change: null,
    refusal: null,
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

/** Records a contract, and offers `desired` to the primary if it is a different one. */
export function recordLeaseContract(
  state: ClusterState,
  contract: LeaseContract | null,
  desired = contract,
): ClusterState {
  const before = getContractHandshake(state);
  const offer = isSameLeaseContract(contract, desired) ? null : desired;
  const isSame = isSameLeaseContract(
    combineContracts(state.contract, before.offer),
    combineContracts(contract, offer),
  );
  const revision = before.revision + (isSame ? 0 : 1);
  return { ...state, contract, contractHandshake: { term: state.term, revision, offer } };
}

/**
 * Clears the primary override, so that `spec.primary` is enforced again. Called when `spec.primary`
 * changes or matches the current primary.
 */
export function clearPrimaryOverride(state: ClusterState): ClusterState {
  return { ...state, override: null };
}

export function recordTimeline(state: ClusterState, timeline: number): ClusterState {
  const { promotion: _, ...rest } = state;
  return { ...(coversOnlyThisTerm(state.sync) ? state : rest), timeline };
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
  const before = state.refusal?.generation === change.generation ? state.refusal.attempts : 0;
  const isRequestOver = state.request?.to === change.to;
  return {
    ...state,
    change: null,
    request: isRequestOver ? null : state.request,
    refusal: {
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
  state.refusal === null ? state : { ...state, refusal: { ...state.refusal, writeGapMs } };

/**
 * Records one step in changing the synchronous standbys. `availability/replication/sync.ts` defines the order of
 * the steps.
 */
export function setSyncState(state: ClusterState, sync: SyncReplicationState): ClusterState {
  return { ...state, sync };
}
