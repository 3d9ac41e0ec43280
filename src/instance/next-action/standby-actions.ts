/**
 * Chooses the actions that make a server a streaming standby, with a rewind or reclone if needed.
 */
import { isShutDownAt } from '../../core/availability/failover/pending-promotion';
import { getStreamingSource } from '../../core/databases/settings';
import { type AssignedTask } from '../../core/model/protocol';
import { type Reason } from '../../core/base/reasons';
import { isReplayPaused } from '../../core/availability/replication/paused-replay';
import { type Upstream } from '../../core/postgres/replication-types';
import { isStreaming } from '../postgres/stream-failures';
import {
  chooseRejoinMethod,
  getRejoinState,
  type UpstreamComparison,
} from '../rejoin/rejoin-method';
import { type InstanceAction } from './action';
import { type LocalServerState } from './facts';
import {
  planSlotAdvance,
  planSynchronizedSlotsUpdate,
  planOutdatedSlotRemoval,
  planSwitchoverPreparation,
  planSlotXminRelease,
  planRestart,
  planReconfiguration,
  planSlotAction,
  planSyncStandbyUpdate,
  planUnresponsiveServerActions,
} from './maintenance-actions';

export function planStandbyActions(
  facts: LocalServerState,
  task: Extract<AssignedTask, { kind: 'standby' }>,
): readonly InstanceAction[] {
  const { upstream: assigned } = task;
  const upstream =
    getStreamingSource(assigned).address === facts.unreachableAddress
      ? withoutAddress(assigned)
      : assigned;
  return [
    ...planRequestedReclone(facts, task, upstream),
    ...planForCurrentState(facts, task, upstream),
  ];
}

/**
 * Plans a reclone that the user requested. It can run in any state, even if PostgreSQL cannot
 * start.
 */
export function planRequestedReclone(
  { markers, mustDetach }: LocalServerState,
  { recloneFor: requestId }: Extract<AssignedTask, { kind: 'standby' }>,
  upstream: Upstream,
): readonly InstanceAction[] {
  if (requestId === undefined || requestId === markers.reclonedFor || mustDetach) return [];
  // Postpone the reclone during an in-place restore. The reclone must replace the original data
  // directory, which the restore has moved aside.
  if (markers.restored !== null) return [];
  return [{ kind: 'reclone', upstream, because: 'a user requested a reclone', requestId }];
}

function planForCurrentState(
  facts: LocalServerState,
  task: Extract<AssignedTask, { kind: 'standby' }>,
  upstream: Upstream,
): readonly InstanceAction[] {
  switch (facts.postgres.state) {
    case 'stopped':
      return [
        isAligned(facts, task) ? alignedStart(upstream) : chooseRejoinAction(facts, upstream),
      ];
    case 'primary':
      return [{ kind: 'stop' }];
    case 'standby':
      if (facts.markers.strayLsn !== undefined && !facts.mustDetach) {
        return [chooseRejoinAction(facts, upstream)];
      }
      return [
        // Switchover preparation is time-critical, so it comes first.
        ...planSwitchoverPreparation(facts, task.isRoleChanging),
        ...(facts.mustDetach
          ? planDetach(facts)
          : [...planUpstreamChange(facts, upstream), ...planDivergenceCheck(facts, upstream)]),
        ...(facts.postgres.isWarm === true ? [] : planSqlActions(facts, task)),
        ...planReconfiguration(facts),
        ...planRestart(facts, task.restartFor),
        ...planRestartForLimits(facts),
        ...planRejoinCleanup(facts, upstream),
      ];
    case 'starting':
      return facts.mustDetach
        ? []
        : [...planUpstreamChange(facts, upstream), ...planDivergenceCheck(facts, upstream)];
    case 'unknown':
      return planUnresponsiveServerActions(facts, task);
    case 'stopping':
      return [];
  }
}

/** Actions that need a database connection. */
const planSqlActions = (
  facts: LocalServerState,
  task: Extract<AssignedTask, { kind: 'standby' }>,
): readonly InstanceAction[] => [
  ...planSyncStandbyUpdate(facts, task.sync),
  ...planOutdatedSlotRemoval(facts, task),
  ...planSynchronizedSlotsUpdate(facts, task),
  ...planSlotAction(facts, task.slots),
  ...planSlotAdvance(facts),
  ...planSlotXminRelease(facts),
];

/** The operator plans no restart in this case, because the standby already has the declared values. */
const planRestartForLimits = (facts: LocalServerState): readonly InstanceAction[] =>
  facts.lacksPrimaryLimits === true && isReplayPaused(facts.postgres) && !facts.mustDetach
    ? [{ kind: 'stop' }]
    : [];

const planDetach = ({ isDetached }: LocalServerState): readonly InstanceAction[] =>
  isDetached ? [] : [{ kind: 'leave-upstream' }];

const alignedStart = (upstream: Upstream): InstanceAction => ({
  kind: 'start-standby',
  upstream,
  isAligned: true,
});

/**
 * Whether the upstream was promoted at this former primary's final LSN, in which case the WAL
 * cannot have diverged.
 */
const isAligned = (
  { postgres, markers, rejoin }: LocalServerState,
  { endsAt, upstream }: Extract<AssignedTask, { kind: 'standby' }>,
): boolean =>
  isShutDownAt(postgres, endsAt) &&
  !markers.isRewindInterrupted &&
  markers.strayLsn === undefined &&
  getRejoinState(rejoin, upstream).replicationError === null;

/**
 * Chooses how to rejoin the upstream. A standby is started directly, and any divergence is detected
 * afterwards. A former primary is checked for WAL divergence first.
 */
function chooseRejoinAction(
  { postgres, markers, rejoin, mustDetach }: LocalServerState,
  upstream: Upstream,
): InstanceAction {
  const { strayLsn } = markers;
  const { replicationError, failed, ...known } = getRejoinState(rejoin, upstream);
  const standing: UpstreamComparison | null =
    strayLsn === undefined ? known.comparison : { kind: 'stray', fromLsn: strayLsn };
  const isStandby = postgres.state === 'stopped' && postgres.standbySignal;
  if (standing === null && !markers.isRewindInterrupted) {
    if (isStandby && replicationError === null) {
      // A restart must not reattach a standby that has to stay detached.
      return { kind: 'start-standby', upstream: mustDetach ? null : upstream };
    }
    return { kind: 'compare', upstream, replicationError };
  }
  const { name, because } = chooseRejoinMethod({
    upstream: upstream.server,
    isRewindInterrupted: markers.isRewindInterrupted,
    comparison: standing ?? { kind: 'aligned' },
    failed,
  });
  return name === 'start' ? { kind: 'start-standby', upstream } : { kind: name, upstream, because };
}

/** Streaming failures that do not resolve on their own. */
export const PERMANENT_STREAMING_FAILURES: readonly Reason[] = [
  'TimelineDiverged',
  'WalRemoved',
  'RecoveryImpossible',
];

/**
 * Plans a WAL divergence check after a permanent streaming failure. Cascading standbys are skipped,
 * because the operator redirects them to the primary if their upstream cannot serve them.
 */
function planDivergenceCheck(
  { postgres, streamProblem, timelineBeforeGap = 0 }: LocalServerState,
  upstream: Upstream,
): readonly InstanceAction[] {
  if (upstream.through !== undefined) return [];
  // A standby that replicates from the archive would wait at the gap without an error.
  if (postgres.state === 'standby' && postgres.timeline <= timelineBeforeGap) {
    return [{ kind: 'compare', upstream, replicationError: null }];
  }
  if (streamProblem === null || !PERMANENT_STREAMING_FAILURES.includes(streamProblem.reason)) {
    return [];
  }
  return [{ kind: 'compare', upstream, replicationError: streamProblem.message }];
}

/**
 * Plans the cleanup after a rejoin. A standby that replicates from the archive never streams, so
 * its rejoin is complete as soon as it has reached a consistent state.
 */
function planRejoinCleanup(
  { postgres, markers, rejoin, streamProblem }: LocalServerState,
  { slot }: Upstream,
): readonly InstanceAction[] {
  if (postgres.state !== 'standby' || streamProblem !== null) return [];
  return (isStreaming(postgres) || slot === null) && (markers.hasOldCopy || rejoin !== null)
    ? [{ kind: 'settle' }]
    : [];
}

function planUpstreamChange(
  { upstream: known, isUpstreamUnreachable }: LocalServerState,
  upstream: Upstream,
): readonly InstanceAction[] {
  if (known === null || !isSameUpstream(known, upstream)) return [{ kind: 'follow', upstream }];
  const [from, to] = [getStreamingSource(known), getStreamingSource(upstream)];
  if (isUpstreamUnreachable && from.address !== undefined && from.address === to.address) {
    return [
      { kind: 'follow', upstream: withoutAddress(upstream), unreachableAddress: from.address },
    ];
  }
  const isSameAddress = to.address === undefined || to.address === from.address;
  return isSameAddress ? [] : [{ kind: 'follow', upstream }];
}

/**
 * Whether two upstream configurations are equal. The primary's address is also compared, because a
 * cascading standby verifies its WAL against the primary.
 */
function isSameUpstream(known: Upstream, upstream: Upstream): boolean {
  const [from, to] = [getStreamingSource(known), getStreamingSource(upstream)];
  const isSource = from.host === to.host && from.port === to.port && known.slot === upstream.slot;
  const isPrimary =
    known.host === upstream.host &&
    (upstream.through === undefined || (upstream.address ?? known.address) === known.address);
  return isSource && isPrimary;
}

/**
 * Removes the upstream's fixed IP address, so that its host name is resolved for each connection.
 */
function withoutAddress(upstream: Upstream): Upstream {
  if (upstream.through !== undefined) {
    const { address: _, ...source } = upstream.through;
    return { ...upstream, through: source };
  }
  const { address: _, ...primary } = upstream;
  return primary;
}
