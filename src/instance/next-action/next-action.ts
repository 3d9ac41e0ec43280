/**
 * Chooses an instance's next action from its assignment and local state. The decision is pure and
 * level-triggered: the same facts always give the same action, so lost, duplicated or late
 * assignments are harmless.
 *
 * Invariants: PostgreSQL never starts on an empty or foreign volume. A former primary starts only
 * after it is assigned a role. A data directory with `standby.signal` becomes primary only by
 * promotion, which starts a new timeline.
 */
import { type ServerProblem, type AssignedTask, type VolumeTag } from '../../core/model/protocol';
import { type Upstream } from '../../core/postgres/replication-types';
import { hasNoDataDirectory } from '../../core/swarm/servers/lost-volume';
import { type InPlaceRestoreRequest } from '../../core/model/types/restore';
import { type InstanceAction } from './action';
import { planPrimaryActions } from './primary-actions';
import { planStandbyActions, planRequestedReclone } from './standby-actions';
import { isPostgresRunning, type LocalServerState } from './facts';
import { planReconfiguration } from './maintenance-actions';
import { planUpgradeActions } from './upgrade-actions';

export interface ActionDecision {
  readonly action: InstanceAction | null;
  /** Why the task is blocked, or null if it is not. */
  readonly problem: ServerProblem | null;
}

/**
 * Returns the next action. The action kinds in `heldBack` failed recently and are skipped, so that
 * they do not block other actions.
 */
export function chooseNextAction(
  facts: LocalServerState,
  heldBack: readonly InstanceAction['kind'][],
): ActionDecision {
  const problem = findBlockingProblem(facts);
  if (problem !== null) return { action: null, problem };
  const actions = [...planActions(facts), ...planUpgradeActions(facts)];
  const action = actions.find(({ kind }) => !heldBack.includes(kind)) ?? null;
  const isIdle = action === null && facts.task?.kind === 'standby';
  return { action, problem: facts.queryProblem ?? (isIdle ? facts.streamProblem : null) };
}

/** Tasks that accept an empty volume, because they populate it or do not use it. */
const EMPTY_VOLUME_TASKS: readonly AssignedTask['kind'][] = [
  'initialise',
  'clone',
  'take-over',
  'idle',
];

function findBlockingProblem({ task, volume, markers }: LocalServerState): ServerProblem | null {
  if (task === null || task.kind === 'wait' || task.kind === 'stop') return null;
  if (task.kind === 'restored' && hasNoDataDirectory(volume)) return null;
  if (volume.kind === 'foreign' || volume.kind === 'unusable') {
    const message = `the data volume cannot be used: ${volume.detail}`;
    return { reason: volume.kind === 'foreign' ? 'VolumeForeign' : 'VolumeUnusable', message };
  }
  if (EMPTY_VOLUME_TASKS.includes(task.kind)) return null;
  if (volume.kind === 'tagged') {
    if (task.kind === 'standby') return foreignUpstream(volume.tag, task.upstream);
    return markers.isRewindInterrupted && task.kind !== 'restored' ? HALF_REWOUND : null;
  }
  const message = `could not start PostgreSQL as a ${task.kind} server: the data volume is empty`;
  return { reason: 'VolumeEmpty', message };
}

const HALF_REWOUND: ServerProblem = {
  reason: 'RewindCutShort',
  message:
    'could not start PostgreSQL: an interrupted rewind left the data directory unusable. ' +
    'The server will be recloned if it is assigned the standby role',
};

function foreignUpstream(
  { systemIdentifier }: VolumeTag,
  upstream: Upstream,
): ServerProblem | null {
  if (systemIdentifier === upstream.systemIdentifier) return null;
  const message =
    `could not replicate from ${upstream.server}: the local system identifier is ${systemIdentifier}, ` +
    `but the upstream's is ${upstream.systemIdentifier}`;
  return { reason: 'UpstreamForeign', message };
}

/** Returns the pending actions in order of priority. */
function planActions(facts: LocalServerState): readonly InstanceAction[] {
  const { task, volume } = facts;
  if (facts.isUnreadable) return [...planReplacement(facts), { kind: 'inspect' }];
  if (task === null) return planWithoutAssignment(facts);
  if (hasUnwantedRestore(facts)) return planRestoreRollback(facts);
  switch (task.kind) {
    case 'wait':
      return planWaitActions(facts);
    case 'initialise':
      return volume.kind === 'empty' ? [task] : [];
    case 'clone':
      return volume.kind === 'empty'
        ? [{ kind: 'clone', volumeId: task.volumeId, from: task.from }]
        : [];
    case 'primary':
      return planPrimaryActions(facts, task);
    case 'standby':
      return planStandbyActions(facts, task);
    case 'restored':
      return planRestoreActions(facts, task.order);
    case 'idle':
      return planIdleActions(facts, task.holder, task.isOutdated === true);
    case 'take-over': {
      const { from, volumeId } = task;
      if (volume.kind === 'empty') return [{ kind: 'take-over', from, volumeId }];
      const isDone = volume.kind === 'tagged' && volume.tag.volumeId === volumeId;
      return isDone ? [] : planIdleActions(facts, from, true);
    }
    case 'stop':
      return planStopActions(facts, task);
  }
}

/** Plans the actions that replace a data directory, which need not be readable. */
function planReplacement(facts: LocalServerState): readonly InstanceAction[] {
  const { task } = facts;
  if (hasUnwantedRestore(facts)) return [{ kind: 'leave-restored' }];
  if (task?.kind === 'restored') return [{ kind: 'restore', order: task.order }];
  return task?.kind === 'standby' ? planRequestedReclone(facts, task, task.upstream) : [];
}

function planStopActions(
  facts: LocalServerState,
  {
    isHeld = false,
    measuresWal = false,
  }: { readonly isHeld?: boolean; readonly measuresWal?: boolean },
): readonly InstanceAction[] {
  if (isPostgresRunning(facts.postgres)) return [{ kind: 'stop' }];
  return (isHeld || measuresWal) && isUnmeasured(facts)
    ? [{ kind: 'measure-wal', sharesArchive: isHeld }]
    : [];
}

/**
 * Plans the actions for a waiting server. The end of its WAL must be measured before existing
 * volumes are adopted, so that the operator can choose the volume with the most WAL.
 */
const planWaitActions = (facts: LocalServerState): readonly InstanceAction[] =>
  facts.term === 0 &&
  isUnmeasured(facts) &&
  facts.postgres.state === 'stopped' &&
  facts.postgres.standbySignal
    ? [{ kind: 'measure-wal', sharesArchive: false }]
    : [];

const isUnmeasured = ({ postgres, volume, walEndLsn }: LocalServerState): boolean =>
  volume.kind === 'tagged' && postgres.state === 'stopped' && walEndLsn === null;

/**
 * Plans the actions for an idle server. On shared storage, a server is idle while another server
 * owns the data.
 */
function planIdleActions(
  { postgres, volume }: LocalServerState,
  holder: string,
  isOutdated: boolean,
): readonly InstanceAction[] {
  if (isPostgresRunning(postgres)) return [{ kind: 'stop' }];
  const isDataPresent = volume.kind === 'tagged' && postgres.state === 'stopped';
  return isDataPresent && isOutdated ? [{ kind: 'discard-data', holder }] : [];
}

/**
 * Whether the data directory is a restored copy that must be rolled back before the task can run.
 */
function hasUnwantedRestore({ task, term, markers: { restored } }: LocalServerState): boolean {
  if (restored === null) return false;
  switch (task?.kind) {
    case 'standby':
      return true;
    case 'primary':
      return task.accepted !== restored;
    case 'wait':
      // Term 0 means that the state record was recreated, so the restore request no longer exists.
      return term === 0;
    default:
      return false;
  }
}

function planRestoreRollback({ postgres: { state } }: LocalServerState): readonly InstanceAction[] {
  if (state === 'stopped') return [{ kind: 'leave-restored' }];
  return state === 'stopping' ? [] : [{ kind: 'stop' }];
}

function planRestoreActions(
  facts: LocalServerState,
  { id, ...order }: InPlaceRestoreRequest,
): readonly InstanceAction[] {
  const { postgres, markers, isClientAccessDisabled } = facts;
  const isDataPresent = markers.restored === id && facts.volume.kind === 'tagged';
  const outcome = facts.recovered?.id === id ? facts.recovered.state : null;
  switch (postgres.state) {
    case 'stopped':
      if (isDataPresent && outcome === 'ended') return [];
      return [
        isDataPresent
          ? { kind: 'start-restored', id }
          : { kind: 'restore', order: { id, ...order } },
      ];
    case 'primary':
      if (!isDataPresent || !isClientAccessDisabled) return [{ kind: 'stop' }];
      return outcome === null ? [{ kind: 'start-restored', id }] : planReconfiguration(facts);
    case 'standby':
    case 'starting':
    case 'unknown':
      return isDataPresent && isClientAccessDisabled ? [] : [{ kind: 'stop' }];
    case 'stopping':
      return [];
  }
}

/**
 * Plans the actions to take before the first assignment arrives. A standby may start and serve
 * reads, but a former primary must wait, because starting it could cause split-brain.
 */
function planWithoutAssignment({
  volume,
  markers,
  postgres,
}: LocalServerState): readonly InstanceAction[] {
  const isIntact = !markers.isRewindInterrupted && markers.strayLsn === undefined;
  const isStandby = postgres.state === 'stopped' && postgres.standbySignal && isIntact;
  return volume.kind === 'tagged' && isStandby ? [{ kind: 'start-standby', upstream: null }] : [];
}
