/**
 * Rules that start switchovers. A switchover is needed when the spec declares a primary other than
 * the current one. It starts once the target is eligible. Until then, the status shows what is
 * blocking it.
 */
import { findDowntimeObstacle, findRetryWait } from '../../availability/failover/switchover-retry';
import { failoverPriority } from '../../availability/failover/priority';
import { describeCommit } from '../git/source';
import { type ServerView, type ClusterView } from '../../model/situation';
import { type PrimaryOverride, type RoleChange } from '../../model/state';
import {
  isInPlaceRestartDue,
  isSwitchoverRequiredForRestart,
  describeSwitchoverForRestart,
} from '../../availability/restarts/order';
import {
  describeSwitchoverLoss,
  findInPlaceReason,
} from '../../availability/restarts/unreplicated';
import { rule, type Rule } from './rule';
import { hasSpaceForSwitchover, isDataVolumeFull } from '../../swarm/servers/volume';
import {
  findSwitchoverBlocker,
  type SwitchoverBlocker,
} from '../../availability/failover/switchover-blocker';
import { listOperations, listOthers } from '../../availability/operations/active';
import { describeOperation, findWait } from '../../availability/operations/conflicts';
import { type RequestKind } from '../../model/types/operations';
import {
  describeBlockedInterimPrimary,
  listInterimPrimaries,
} from '../../availability/membership/interim-primary';
import { findPortHolder, findPortSuccessor } from '../../swarm/servers/placement';
import { mustReleasePort } from '../../swarm/servers/port-release';
import { describeArchiveLoss, findArchiveLoss } from '../../availability/membership/archive-loss';
import { isFailing } from '../../availability/membership/readiness';
import {
  activePrimaryOverride,
  isSwitchoverDeclared,
} from '../../availability/membership/succession';
import { usesSharedStorage } from '../../swarm/storage/shared-storage';
import { findCollationBlocker, hasWantedImage } from '../../swarm/services/collation-change';
import { isContainerBeingReplaced } from '../../swarm/services/drift';
import { isUpdateExpected } from './configuration';
import { byIntegrity, describeCorruption } from '../../databases/activity/corruption';
import { type Reason } from '../../base/reasons';
import { beginSwitchover } from '../transitions/role-changes';

/** A pending switchover, with its reason and any obstacle that blocks it. */
interface Request extends Pick<RoleChange, 'reason' | 'cause' | 'isRoutine'> {
  readonly target: ServerView;
  readonly obstacle: SwitchoverBlocker | null;
}

/**
 * Returns the pending switchover. Returns null if none is needed, or if a role change is in progress.
 */
function findSwitchoverRequest(view: ClusterView): Request | null {
  const { state, servers } = view;
  if (state.primary === null || state.change !== null) return null;
  const desired = manualRequest(view) ?? declared(view);
  const target = servers.find(({ name }) => name === desired?.to && name !== state.primary);
  if (desired === null || target === undefined) return handoverRequest(view);
  const obstacle =
    state.request === null
      ? (findOtherOperation(view, 'switchover') ?? findUnfinishedEdit(view, target))
      : findOtherOperation(view, 'promote');
  const { to: _, ...why } = desired;
  if (obstacle === null) {
    const blocker =
      obstacleOf(view, target) ?? (why.isRoutine ? findLossObstacle(view, target) : null);
    return orEvacuation(view, { target, ...why, obstacle: blocker });
  }
  const handover = handoverRequest(view) ?? portHandoverRequest(view);
  return handover ?? { target, ...why, obstacle };
}

/** A primary that is about to become unavailable cannot wait for a blocked switchover. */
function orEvacuation(view: ClusterView, request: Request): Request {
  if (request.obstacle === null || findHandoverReason(view)?.isUrgent !== true) return request;
  return handoverRequest(view) ?? request;
}

const pending = (because: string): SwitchoverBlocker => ({ reason: 'SwitchoverPending', because });

function findLossObstacle(view: ClusterView, target: ServerView): SwitchoverBlocker | null {
  const loss = describeSwitchoverLoss(view, target);
  return loss === null ? null : pending(loss + describeChoice(view));
}

const describeChoice = ({ spec, state }: ClusterView): string =>
  `. Set \`primary: ${state.primary ?? ''}\` in the cluster file to keep the current primary, or run \`pgswarm promote ${spec.cluster} ${spec.primary}\` to switch back`;

/** Finds work that must precede a declared switchover, so that no further switchover is needed. */
function findUnfinishedEdit(view: ClusterView, target: ServerView): SwitchoverBlocker | null {
  const cloning = findCloningServer(view);
  if (cloning !== undefined) return pending(`${cloning.name} has not been cloned yet`);
  if (isFailing(target, view)) return null;
  const holder = findPortHolder(target, view);
  const { primary } = view;
  if (holder !== null && (holder !== primary?.service || listInterimPrimaries(view).length > 0)) {
    const interim = describeBlockedInterimPrimary(view, holder, obstacleOf);
    return pending(`${holder.name} has not released port ${target.spec.port} yet${interim}`);
  }
  // Clients cannot reach the target directly until the old primary is gone, so that must be quick.
  const loss =
    holder !== null && primary?.isRemoved === true
      ? findArchiveLoss(primary, view, [target])
      : null;
  // For an archive from before a major upgrade, it stays without its port; see `mustReleasePort`.
  if (loss !== null && ['backup', 'unreported-backups', 'wal'].includes(loss.kind)) {
    return pending(`${primary?.name ?? ''} is still needed: ${describeArchiveLoss(loss, view)}`);
  }
  const leaving = findLeavingPortHolder(view);
  if (leaving !== undefined) return pending(`${leaving.name} has not released its port yet`);
  if (isUpdateExpected(view, target)) return pending(`${target.name} is updated first`);
  const blocker = primary?.isRemoved === true ? findSwitchoverBlocker(view, target) : null;
  return blocker !== null && CATCHING_UP.includes(blocker.reason) ? pending(blocker.because) : null;
}

/** The obstacles that a new standby overcomes without help. */
const CATCHING_UP: readonly Reason[] = [
  'TargetUnknown',
  'TargetNotStandby',
  'TargetNotStreaming',
  'TargetLagging',
];

/**
 * Finds a removed standby that will give up its port without a user's help. It goes first, because
 * the number of standbys that remain decides whether it must restart.
 */
function findLeavingPortHolder(view: ClusterView): ServerView | undefined {
  if (view.servers.some((each) => isFailing(each, view))) return undefined;
  return view.servers.find(
    (each) =>
      each.isRemoved &&
      each.asStandby !== null &&
      findPortSuccessor(each, view) !== undefined &&
      (!mustReleasePort(each, view) || isUpdateExpected(view, each)),
  );
}

/** A switchover would interrupt the clone. */
const findCloningServer = (view: ClusterView): ServerView | undefined =>
  view.servers.find(
    (each) =>
      !usesSharedStorage(view) &&
      !each.isRemoved &&
      view.state.volumes[each.name] === undefined &&
      !isFailing(each, view),
  );

/** Moves the primary out of the way if it publishes the port that the declared primary needs. */
function portHandoverRequest(view: ClusterView): Request | null {
  const declared = view.servers.find(({ name }) => name === view.spec.primary);
  const holder = declared === undefined ? null : findPortHolder(declared, view);
  const isDue = holder !== null && holder === view.primary?.service && isSwitchoverDeclared(view);
  if (!isDue || view.state.request !== null) return null;
  if ((findCloningServer(view) ?? findLeavingPortHolder(view)) !== undefined) return null;
  const target = listInterimPrimaries(view).find(
    (each) =>
      findPortHolder(each, view) === null &&
      !isUpdateExpected(view, each) &&
      obstacleOf(view, each) === null,
  );
  if (target === undefined) return null;
  const reason = `${view.spec.primary} needs the port of ${view.state.primary ?? ''}`;
  return { target, reason, cause: 'restart', obstacle: findOtherOperation(view, 'switchover') };
}

/** A paused cluster still shows the switchover that would follow its resumption. */
function findOtherOperation(view: ClusterView, kind: RequestKind): SwitchoverBlocker | null {
  const operations = listOthers(listOperations(view), kind).filter((each) => each.kind !== 'pause');
  const { operation } = findWait({ kind }, operations) ?? {};
  if (operation === undefined) return null;
  const reason = operation.kind === 'update' ? 'RestartUnderWay' : 'SwitchoverPending';
  return { reason, because: describeOperation(operation) };
}

interface DesiredPrimary extends Pick<RoleChange, 'reason' | 'isRoutine'> {
  readonly to: string;
}

function manualRequest({ state }: ClusterView): DesiredPrimary | null {
  const { request } = state;
  return request === null ? null : { to: request.to, reason: `requested by ${request.by}` };
}

/**
 * Requests a switchover to the declared primary if it is not the current primary. While an override
 * from a failover or manual promotion is active, the switchover is requested only once automatic
 * failback is due.
 */
function declared(view: ClusterView): DesiredPrimary | null {
  const { spec, state, generation } = view;
  if (activePrimaryOverride(view) !== null) {
    return isFailbackDue(view) && describeFailbackLoss(view) === null
      ? {
          to: spec.primary,
          reason: 'the declared primary has recovered (failback: auto)',
          isRoutine: true,
        }
      : null;
  }
  if (spec.primary === state.primary) return null;
  const isReturn = state.lastChange?.isRoutine === true && state.lastChange.from === spec.primary;
  const reason = `declared in generation ${generation}${origin(view)}`;
  return { to: spec.primary, reason, ...(isReturn ? { isRoutine: true } : {}) };
}

/**
 * Returns a message suffix that identifies the Git commit from which the spec was applied, if any.
 */
function origin({ situation }: ClusterView): string {
  const { source } = situation.record;
  return source.kind === 'git' ? ` (${describeCommit(source.commit)})` : '';
}

function isFailbackDue({ spec, situation, nowMs }: ClusterView): boolean {
  const sinceMs = situation.observation.streamingSinceMs[spec.primary];
  const { failback, failbackAfterMs } = spec.failover;
  return failback === 'auto' && sinceMs !== undefined && nowMs - sinceMs >= failbackAfterMs;
}

function describeFailbackLoss(view: ClusterView): string | null {
  const target = view.servers.find(({ name }) => name === view.spec.primary);
  return target === undefined ? null : describeSwitchoverLoss(view, target);
}

interface HandoverReason extends Pick<RoleChange, 'reason' | 'cause' | 'isRoutine'> {
  /**
   * Whether the primary is about to become unavailable. If so, an aborted switchover is retried
   * without backoff.
   */
  readonly isUrgent: boolean;
  /**
   * Whether the primary's data volume is full. If so, the switchover target must have enough free
   * disk space.
   */
  readonly isDiskFull: boolean;
}

/**
 * Returns the reason why the primary should step down, such as a drained node, or null if it can
 * remain the primary.
 */
function findHandoverReason(view: ClusterView): HandoverReason | null {
  const { primary, swarm, state, spec } = view;
  if (primary === null) return null;
  const { name, nodeId, report } = primary;
  const isDiskFull = isDataVolumeFull(primary);
  const urgent = (reason: string): HandoverReason => ({ reason, isUrgent: true, isDiskFull });
  const node = swarm?.nodes.find(({ id }) => id === nodeId);
  if (node?.availability === 'drain') return urgent(`the node ${node.hostname} is drained`);
  if (isDiskFull) return urgent(`the data volume for ${name} is full`);
  // In manual mode, no failover follows, and the next container resumes as the primary.
  if (
    report?.isLeaving === true &&
    spec.failover.mode === 'automatic' &&
    !isReplacedInPlace(view)
  ) {
    return urgent(`the container for ${name} is shutting down`);
  }
  if (!isSwitchoverRequiredForRestart(state)) return null;
  return {
    reason: describeSwitchoverForRestart(state),
    cause: 'restart',
    ...(state.restart?.rollout?.isRequested === true ? {} : { isRoutine: true }),
    isUrgent: false,
    isDiskFull,
  };
}

const isReplacedInPlace = (view: ClusterView): boolean =>
  isInPlaceRestartDue(view.state) && findInPlaceReason(view) !== null;

/**
 * If the primary needs to give up its role, requests a switchover to the eligible standby with the
 * highest priority.
 */
function handoverRequest(view: ClusterView): Request | null {
  const { primary } = view;
  const handover = findHandoverReason(view);
  if (handover === null) return null;
  const { isUrgent, isDiskFull, ...why } = handover;
  if (!isUrgent && view.servers.some((each) => isContainerBeingReplaced(each, view))) return null;
  const obstacleTo = isUrgent ? findSwitchoverBlocker : findTargetObstacle;
  const rank = ({ name, isRemoved }: ServerView): number => {
    if (name === view.spec.primary && isSwitchoverDeclared(view)) return Number.MAX_SAFE_INTEGER;
    return isRemoved ? 0 : failoverPriority(name, view);
  };
  const target = view.servers
    .filter((server) => server !== primary && failoverPriority(server.name, view) > 0)
    .filter((server) => why.isRoutine !== true || describeSwitchoverLoss(view, server) === null)
    .filter((server) => !isDiskFull || hasSpaceForSwitchover(server))
    .filter((server) => (isUrgent || !server.isRemoved) && obstacleTo(view, server) === null)
    .toSorted((a, b) => byIntegrity(a, b) || rank(b) - rank(a))[0];
  if (target === undefined) return null;
  const obstacle = isUrgent
    ? findOtherOperation(view, 'evacuation')
    : (findOtherOperation(view, 'update') ?? findDowntimeObstacle(view, target));
  return { target, ...why, obstacle };
}

const obstacleOf = (view: ClusterView, target: ServerView): SwitchoverBlocker | null =>
  findDowntimeObstacle(view, target) ?? findTargetObstacle(view, target);

function findTargetObstacle(view: ClusterView, target: ServerView): SwitchoverBlocker | null {
  const { abortedSwitchover: aborted } = view.state;
  const isRetried = aborted?.generation === view.generation && aborted.hasCausedDowntime !== true;
  if (isRetried && aborted.to === target.name) {
    const wait = findRetryWait(aborted, view.situation.now);
    if (wait !== null) return wait;
  }
  // The old container reports normally for a moment, and would stop in the middle of the switchover.
  const replaced = isContainerBeingReplaced(target, view)
    ? pending(`the container for ${target.name} is being replaced`)
    : null;
  return (
    findSwitchoverBlocker(view, target) ??
    replaced ??
    findCorruptionObstacle(view, target) ??
    findSpaceObstacle(view, target) ??
    findCollationObstacle(view, target)
  );
}

function findCollationObstacle(view: ClusterView, target: ServerView): SwitchoverBlocker | null {
  const isExempt = view.state.request?.to === target.name || !hasWantedImage(target, view);
  const because = isExempt ? null : findCollationBlocker(view);
  return because === null ? null : pending(because);
}

/** The new primary would reject writes, and hand its role back at once. */
const findSpaceObstacle = ({ state }: ClusterView, target: ServerView): SwitchoverBlocker | null =>
  isDataVolumeFull(target) && state.request?.to !== target.name
    ? { reason: 'TargetDiskFault', because: `the data volume for ${target.name} is full` }
    : null;

/** `pgswarm promote` asks for confirmation instead. */
function findCorruptionObstacle(
  { state }: ClusterView,
  target: ServerView,
): SwitchoverBlocker | null {
  const problem = describeCorruption(target);
  if (problem === null || state.request?.to === target.name) return null;
  const because = `${problem}. Reclone it, or switch over anyway with: pgswarm promote ${state.cluster} ${target.name}`;
  return { reason: 'TargetCorrupt', because };
}

/**
 * Returns a message suffix that explains how the mismatch between the declared and the actual
 * primary will be resolved.
 */
function failbackHint({ declared, to }: PrimaryOverride, view: ClusterView): string {
  const { spec, situation } = view;
  const { failback, failbackAfterMs } = spec.failover;
  if (failback === 'auto') {
    const loss = describeFailbackLoss(view);
    if (loss !== null) return `. Failback is postponed because ${loss}${describeChoice(view)}`;
    return `. Failback will start once ${declared} has been streaming for ${failbackAfterMs / 1000} s`;
  }
  if (failback === 'adopt' && situation.record.source.kind === 'git') {
    return `. The operator commits \`primary: ${to}\` to ${situation.record.source.path} (failback: adopt); if the push is refused, commit that change yourself`;
  }
  const hint = failback === 'adopt' ? ' (failback: adopt requires a cluster managed from Git)' : '';
  return describeChoice(view) + hint;
}

export const switchoverRequestRules: readonly Rule[] = [
  rule<PrimaryOverride>({
    id: 'override-over',
    about:
      'Clears the failover override when the declared primary changes or matches the current primary, or when the current primary is removed, so that `spec.primary` is enforced again.',
    when: (view) =>
      view.state.change === null && activePrimaryOverride(view) === null
        ? view.state.override
        : null,
    because: ({ declared }, { spec, state }) => {
      if (state.primary === spec.primary) {
        return `the current primary ${spec.primary} matches the cluster file`;
      }
      return declared === spec.primary
        ? `the current primary ${state.primary ?? ''} was removed from the cluster file`
        : `the declared primary changed from ${declared} to ${spec.primary}`;
    },
    update: (_, view) => ({
      next: { ...view.state, override: null },
      summary: 'clear the failover override so that spec.primary applies again',
      message: `the failover override was cleared, so spec.primary (${view.spec.primary}) applies again`,
    }),
  }),
  rule<Request>({
    id: 'switchover-begin',
    about: 'Starts a switchover when a different primary is requested and the target is eligible.',
    when: (view) => {
      const request = findSwitchoverRequest(view);
      return request?.obstacle === null ? request : null;
    },
    because: ({ target, reason }, view) =>
      `${target.name} should replace ${view.state.primary ?? 'none'} as primary: ${reason}`,
    update: ({ target, obstacle: _, ...why }, view) => ({
      next: beginSwitchover(view.state, {
        to: target.name,
        generation: view.generation,
        at: view.situation.now,
        ...why,
      }),
      summary: `run CHECKPOINT on ${view.state.primary ?? ''} while it still accepts writes`,
      message: `switchover from ${view.state.primary ?? ''} to ${target.name} started: ${why.reason}`,
    }),
  }),
  rule<Request & { obstacle: SwitchoverBlocker }>({
    id: 'switchover-refused',
    about: 'A switchover has been requested but cannot be performed safely at the moment.',
    when: (view) => {
      const request = findSwitchoverRequest(view);
      return request?.obstacle == null ? null : { ...request, obstacle: request.obstacle };
    },
    because: ({ target, obstacle, reason }, view) =>
      `cannot switch over from ${view.state.primary ?? ''} to ${target.name} (${reason}): ${obstacle.because}`,
    condition: ({ obstacle }) => ({ type: 'PrimaryAsDeclared', reason: obstacle.reason }),
  }),
  rule<PrimaryOverride>({
    id: 'primary-diverged',
    about:
      'After a failover or manual promotion, the current primary differs from the declared primary. The current primary keeps its role until a user requests a switchover or automatic failback occurs.',
    when: activePrimaryOverride,
    because: (override, view) => {
      const { declared, from, to, reason, at } = override;
      const what = `${to} is the primary instead of ${declared} (it replaced ${from} at ${at}: ${reason})`;
      return `${what}${failbackHint(override, view)}`;
    },
    condition: { type: 'PrimaryAsDeclared', reason: 'PrimaryDiverged' },
  }),
];
