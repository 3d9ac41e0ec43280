/** Rules for an in-place restore. Its phases are described in `core/model/types/restore.ts`. */
import { initialLeaseContract } from '../../availability/failover/contract';
import { describeLastResort } from '../../availability/failover/forced-promotion';
import { isUnableToStart } from '../../availability/failover/unusable-data';
import { hasNoDataDirectory } from '../../swarm/servers/lost-volume';
import { describeRecoveryTarget } from '../../backups/restore/target';
import {
  type InPlaceRestoreRequest,
  type RestoreFeasibility,
  type RestoreProgress,
  type RestoreTask,
} from '../../model/types/restore';
import { type ServerView, type ClusterView, getServerVolumeTag } from '../../model/situation';
import {
  beginRestore,
  endRestore,
  promoteRestoredServer,
  rejectRestoreRequest,
} from '../transitions/restore';
import { recordVolume } from '../transitions/roles';
import { rule, type Rule } from './rule';
import { hasPersistentDiskFault } from '../../swarm/servers/disk-health';
import { describeUnresponsiveServer } from '../../swarm/servers/unresponsive';
import { syncStateForNewPrimary } from '../../availability/replication/sync-candidates';
import { findOperationBlocker } from '../../availability/operations/active';
import { describeIncompleteImport } from '../../model/import-task';
import { buildInspectCommand } from '../transitions/inherited-passwords';
import { type Reason } from '../../base/reasons';

interface RestoreAttempt {
  readonly task: RestoreTask;
  readonly server: ServerView;
  readonly order: InPlaceRestoreRequest;
}

/**
 * How long to wait for an unreachable server when undoing a restore. After this timeout, the
 * restore is marked as undone so that a standby can take over with the original data.
 */
const MAX_SILENCE_MS = 15_000;

/** Returns the attempt that has been requested (`wanted`), or the one that has begun (`current`). */
function findAttempt(
  { state, servers }: ClusterView,
  slot: 'wanted' | 'current',
): RestoreAttempt | null {
  const { restore: task } = state;
  // A restore applies only to the primary for which it was requested.
  if (task?.server !== state.primary) return null;
  const server = servers.find(({ name }) => name === task.server);
  const order = task[slot];
  return server === undefined || order === null ? null : { task, server, order };
}

function findFeasibility(
  view: ClusterView,
): (RestoreAttempt & { readonly feasibility: RestoreFeasibility }) | null {
  const found = findAttempt(view, 'wanted');
  const feasibility = found?.server.report?.restoreFeasibility;
  return found !== null && feasibility?.id === found.order.id ? { ...found, feasibility } : null;
}

/**
 * Returns the active restore if the user has made the given decision, such as `accept` or `undo`.
 */
function attemptWithDecision(
  view: ClusterView,
  decision: RestoreTask['decision'],
): RestoreAttempt | null {
  const found = findAttempt(view, 'current');
  return found?.task.decision === decision ? found : null;
}

/**
 * Whether the server has finished accepting or undoing the restore and no longer reports a separate
 * restored copy.
 */
const hasAppliedDecision = ({ server: { report } }: RestoreAttempt): boolean =>
  report?.restored === null &&
  report.currentAssignment?.task === (hasNoDataDirectory(report.volume) ? 'wait' : 'primary');

const progressOf = ({ server, order }: RestoreAttempt): RestoreProgress | null =>
  server.report?.restored?.id === order.id ? server.report.restored : null;

export const restoreRules: readonly Rule[] = [
  rule<RestoreAttempt & { feasibility: RestoreFeasibility }>({
    id: 'restore-refused',
    about: 'Rejects a restore whose recovery target is unreachable. No data is changed.',
    when: (view) => {
      const found = findFeasibility(view);
      return found?.feasibility.isPossible === false ? found : null;
    },
    because: ({ feasibility }) => feasibility.words,
    update: ({ feasibility, order }, view) => ({
      next: rejectRestoreRequest(view.state, order, feasibility.words, view.situation.now),
      summary: 'reject the restore request without changing any data',
      message: `could not restore to ${describeRecoveryTarget(order.target)}: ${feasibility.words}`,
    }),
  }),
  rule<RestoreAttempt & { feasibility: RestoreFeasibility }>({
    id: 'restore-begin',
    about:
      'Once the recovery target is known to be reachable, stops PostgreSQL on all servers and starts recovery on a copy of the data. This ends a promotion whose target cannot start.',
    when: (view) => {
      const found = findFeasibility(view);
      if (found?.feasibility.isPossible !== true) return null;
      // Ending a promotion keeps its primary and its term, so the former primary still cannot write.
      if (view.state.change?.phase === 'promoting' && !isUnableToStart(found.server)) return null;
      return findOperationBlocker(view, 'restore') === null ? found : null;
    },
    because: ({ feasibility }) => feasibility.words,
    update: ({ feasibility, order, server }, view) => ({
      next: beginRestore(view.state, order, view.situation.now),
      summary: `stop PostgreSQL on all servers and restore ${server.name}`,
      message: `restoring to ${describeRecoveryTarget(order.target)}, requested by ${order.by}: ${feasibility.words}`,
    }),
  }),
  rule<RestoreAttempt>({
    id: 'restore-look',
    about:
      'A server is checking whether the requested recovery target can be reached from its archive.',
    when: (view) =>
      view.state.change?.phase === 'promoting' && findFeasibility(view) !== null
        ? null
        : findAttempt(view, 'wanted'),
    because: ({ server, order }, view) =>
      server.report === null
        ? `${describeUnresponsiveServer(server, view)}. An in-place restore runs on the primary${describeLastResort(view)}`
        : `${server.name} is verifying the backup and WAL needed to restore to ${[describeRecoveryTarget(order.target), server.report.restoreCheckProgress ?? []].flat().join(': ')}`,
  }),
  rule<RestoreAttempt>({
    id: 'restore-accept',
    about:
      'Promotes the restored server after a user accepts the restore. This starts a new term and a new timeline.',
    when: (view) => {
      const found = attemptWithDecision(view, 'accept');
      const progress = found === null ? null : progressOf(found);
      if (progress?.state !== 'reached') return null;
      return describeIncompleteImport(view.state, progress) === null ? found : null;
    },
    because: ({ order }) => `the restore to ${describeRecoveryTarget(order.target)} was accepted`,
    update: ({ order, server }, view) => {
      const contract = initialLeaseContract(view, server.name);
      const sync = syncStateForNewPrimary(view, server.name);
      const tag = getServerVolumeTag(server);
      const isReplaced = tag !== null && tag.volumeId !== view.state.volumes[server.name]?.volumeId;
      const next = promoteRestoredServer(
        isReplaced ? recordVolume(view.state, tag) : view.state,
        { contract, sync },
        view.situation.now,
      );
      return {
        next,
        summary: `promote ${server.name}`,
        message: `the restore to ${describeRecoveryTarget(order.target)} was accepted; promoting ${server.name}`,
      };
    },
  }),
  rule<RestoreAttempt>({
    id: 'restore-finish',
    about:
      'Completes the restore once the primary is running on the restored data. The other servers then rejoin as standbys.',
    when: (view) => {
      const found = attemptWithDecision(view, 'accepted');
      const isPrimary = view.state.change === null && found?.server.asPrimary != null;
      return found !== null && isPrimary && hasAppliedDecision(found) ? found : null;
    },
    because: ({ server }) => `${server.name} is running as primary with the restored data`,
    update: ({ order, server }, view) => ({
      next: endRestore(view.state, 'accepted', describeResult(order), view.situation.now),
      summary: 'start the other servers as standbys',
      message: `${server.name} is running as primary with the restored data; the other servers will rejoin as standbys`,
    }),
  }),
  rule<RestoreAttempt>({
    id: 'restore-undone',
    about: 'Finishes undoing a restore once the original data is back in place.',
    when: (view) => {
      const found = attemptWithDecision(view, 'undo');
      if (found === null) return null;
      const { lastSeenMs, report } = found.server;
      const lastContactMs = lastSeenMs ?? view.situation.observation.leadingSinceMs;
      const isGone = report === null && view.nowMs - lastContactMs > MAX_SILENCE_MS;
      // A server whose disk has failed cannot revert either. The standbys stay stopped, and therefore
      // cannot take over, until the restore has ended.
      const isUnableToRevert = isGone || hasPersistentDiskFault(found.server);
      return hasAppliedDecision(found) || isUnableToRevert ? found : null;
    },
    because: describeUndo,
    update: ({ server }, view) => ({
      next: endRestore(view.state, 'undone', 'the restore was undone', view.situation.now),
      summary: `restart ${server.name} as primary`,
      message: `the restore was undone: ${server.name} will use its original data`,
    }),
  }),
  rule<RestoreAttempt>({
    id: 'restore-wait',
    about:
      'A restore is running, or is waiting for a user to accept it, undo it or choose a different recovery target.',
    when: (view) => findAttempt(view, 'current'),
    because: (found, view) => progressText(found, view),
    condition: (found) => ({ type: 'Ready', reason: reasonOf(found) }),
  }),
];

function describeUndo(found: RestoreAttempt): string {
  const { name, report } = found.server;
  if (report === null) {
    return `${name} is not reporting and will revert to its original data when it returns`;
  }
  return hasAppliedDecision(found)
    ? `${name} has reverted to its original data`
    : `${name} has a disk fault and will revert to its original data when the disk recovers`;
}

const describeResult = ({ target }: InPlaceRestoreRequest): string =>
  `restored to ${describeRecoveryTarget(target)}`;

function reasonOf(found: RestoreAttempt): Reason {
  const state = progressOf(found)?.state;
  if (found.task.decision !== null) return 'RestoreEnding';
  if (state === 'reached') return 'RestoreUndecided';
  return state === 'ended' ? 'RestoreTargetMissed' : 'Restoring';
}

function progressText(found: RestoreAttempt, view: ClusterView): string {
  const { server, order, task } = found;
  const { report } = server;
  const point = describeRecoveryTarget(order.target);
  if (report === null) return describeUnresponsiveServer(server, view);
  if (report.problem !== null) return `${server.name}: ${report.problem.message}`;
  if (report.busy !== null) return `${server.name} is ${report.busy}`;
  if (task.decision === 'undo') return `${server.name} is reverting to its original data`;
  if (task.decision === 'accepted') {
    return `${server.name} is being promoted with the restored data`;
  }
  const progress = progressOf(found);
  if (progress === null) return `${server.name} is about to be restored to ${point}`;
  const command = `pgswarm restore ${view.spec.cluster}`;
  const commit = progress.lastCommitAt === null ? '' : `, last commit at ${progress.lastCommitAt}`;
  const where = `at ${progress.lsn ?? 'the start of the backup'}${commit}`;
  if (progress.state === 'replaying') {
    return `${server.name} is replaying WAL up to ${point}: ${where}`;
  }
  const remark = progress.remark === undefined ? '' : `; ${progress.remark}`;
  if (progress.state === 'ended') {
    return `${server.name} could not be restored to ${point}: replay ended ${where}${remark}. Choose a different recovery target, or run: ${command} --undo`;
  }
  const incomplete = describeIncompleteImport(view.state, progress);
  if (incomplete !== null) {
    return `${server.name} has been restored to ${point}, but the restore cannot be accepted: ${incomplete}. Copy the data that you need with \`${buildInspectCommand(view.state)}\` and run \`${command} --undo\`, or choose a later recovery target`;
  }
  return `${server.name} has been restored to ${point}: ${where}${remark}. Inspect the data with \`${buildInspectCommand(view.state)}\`. Then run \`${command} --accept\` or \`${command} --undo\`, or choose a different recovery target`;
}
