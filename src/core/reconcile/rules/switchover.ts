/**
 * Rules for a switchover, a planned change of primary with minimal write downtime. If it is aborted,
 * the old primary keeps its role and no data is lost. See `transitions/role-change-machine.ts`.
 */
import { hasDelayedReplay } from '../../model/delayed-standby';
import { listSlotsPendingSync } from '../../availability/replication/subscribers';
import { hasReached, type Position, positionAt } from '../../postgres/position';
import { type WalPosition } from '../../postgres/replication-types';
import {
  usesSharedStorage,
  findSharedStorageTakeoverBlocker,
} from '../../swarm/storage/shared-storage';
import {
  hasReportGracePeriodElapsed,
  type ServerView,
  type ClusterView,
} from '../../model/situation';
import { canAcknowledgeCommits } from '../../availability/replication/sync';
import { describeStalledCheckpoint } from '../../postgres/checkpoints';
import {
  findRoleChangeInPhase,
  withNewPrimary,
  findConfirmedShutdownReport,
  type ActiveRoleChange,
} from './promotion';
import {
  findSwitchoverBlocker,
  measureReplayLag,
} from '../../availability/failover/switchover-blocker';
import { rule, type Rule } from './rule';
import { promotableStandbys } from '../../availability/restarts/rollout';
import { describeSwitchoverLoss } from '../../availability/restarts/unreplicated';
import {
  abortSwitchover,
  beginOldPrimaryShutdown,
  recordAbortedSwitchoverDowntime,
} from '../transitions/role-changes';

/** With at most this much replication lag, the target catches up within milliseconds. */
export const MAX_LAG_BEFORE_SHUTDOWN_BYTES = 1024 * 1024;
/**
 * At high WAL rates the lag in bytes is never that small. The primary is then stopped once the
 * target replays WAL within this time, provided that the lag is within `switchover.maxLag`.
 */
const MAX_REPLAY_DELAY_BEFORE_SHUTDOWN_MS = 500;
/**
 * How long the CHECKPOINT may make no progress, and how long the target may then take to catch up.
 * The limit is generous because the primary still accepts writes.
 */
export const CHECKPOINT_TIMEOUT_MS = 5 * 60_000;

/** Returns the old primary's final position if it has shut down cleanly, and null otherwise. */
function endOfWal({ from, change }: ActiveRoleChange): Position | null {
  const control = findConfirmedShutdownReport(from, change)?.control;
  return control?.clusterState === 'shut down' ? positionAt(control, control.endLsn) : null;
}

function hasReplayedTo(server: ServerView | null, end: Position, view: ClusterView): boolean {
  if (usesSharedStorage(view)) {
    return server !== null && findSharedStorageTakeoverBlocker(server, view) === null;
  }
  const standby = server?.asStandby;
  // The target must have replayed the WAL, not just received it, because blocked replay would stall
  // the promotion indefinitely.
  const replayed = standby == null ? null : positionAt(standby, standby.replayedLsn);
  return hasReached(replayed, end, { diverged: false, unknown: false });
}

/**
 * Whether a spec change during the switchover made the target a delayed standby, which must not be
 * promoted.
 */
const hasTargetBecomeDelayed = ({ to }: ActiveRoleChange): boolean =>
  to !== null && hasDelayedReplay(to.spec);

/** Why the switchover must be aborted and the old primary restarted; null if it can continue. */
function stopFailure(found: ActiveRoleChange, view: ClusterView): string | null {
  const { from, to, stalledMs } = found;
  const stopped = findConfirmedShutdownReport(from, found.change);
  const seconds = view.spec.switchover.timeoutMs / 1000;
  if (stopped !== null && endOfWal(found) === null) {
    return `${found.change.from} did not shut down cleanly (${stopped.control?.clusterState ?? 'no data directory'})`;
  }
  if (hasTargetBecomeDelayed(found)) return `${found.change.to} has become a delayed standby`;
  // A shutdown cannot be cancelled, so aborting during its checkpoint would not end the downtime
  // any sooner.
  if (stalledMs <= view.spec.switchover.timeoutMs) return null;
  if (endOfWal(found) === null) return `${found.change.from} did not stop within ${seconds} s`;
  return to?.asStandby == null
    ? `${found.change.to} is no longer running as a standby`
    : `${found.change.to} did not catch up within ${seconds} s`;
}

/**
 * Distinguishes the failure of a server or connection from a slow shutdown or replay, which would
 * abort the next attempt too.
 */
function hasServerOrConnectionFailed(found: ActiveRoleChange): boolean {
  const { from, to } = found;
  const standby = to?.asStandby;
  if (from?.report == null || to?.report == null) return true;
  const end = endOfWal(found);
  // Reports can arrive while the responses are lost. The primary then never receives the order to stop.
  if (end === null) {
    return (
      from.report.currentAssignment?.task !== 'stop' || from.report.postgres.state === 'stopped'
    );
  }
  if (standby?.receivedLsn == null) return true;
  const received = positionAt(standby, standby.receivedLsn);
  return !hasReached(received, end, { diverged: false, unknown: false });
}

export const switchoverRules: readonly Rule[] = [
  rule<ActiveRoleChange & { end: WalPosition }>({
    id: 'switchover-promote',
    about:
      "Promotes the target and starts a new term once the old primary has shut down cleanly and the target has replayed all of the old primary's WAL.",
    when: (view) => {
      const found = findRoleChangeInPhase(view, 'stopping');
      const end = found === null ? null : endOfWal(found);
      if (found === null || end === null || hasTargetBecomeDelayed(found)) return null;
      return hasReplayedTo(found.to, end, view) ? { ...found, end } : null;
    },
    because: ({ change, end: { lsn } }) =>
      `${change.from} has stopped at ${lsn} and ${change.to} has replayed all of its WAL`,
    update: ({ change, end: { timeline, lsn } }, view) => ({
      next: withNewPrimary(view, { ...change, shutdownLsn: lsn }, change.to ?? '', {
        timeline,
        lsn,
      }),
      summary: `promote ${change.to}`,
      message: `${change.from} stopped at ${lsn}; promoting ${change.to}, which has replayed all WAL`,
    }),
  }),
  rule<ActiveRoleChange & { why: string }>({
    id: 'switchover-undo',
    about:
      'Aborts the switchover and restarts the old primary if its shutdown was not clean, or if the target did not catch up in time or has become a delayed standby.',
    when: (view) => {
      const found = findRoleChangeInPhase(view, 'stopping');
      const why = found === null ? null : stopFailure(found, view);
      return found !== null && why !== null ? { ...found, why } : null;
    },
    because: ({ change, why }) => `${why}; ${change.from} remains the primary`,
    update: (found, view) => {
      const { change, why } = found;
      const cause = hasServerOrConnectionFailed(found) ? { isDueToFailure: true as const } : {};
      return {
        next: abortSwitchover(view.state, change, {
          because: why,
          at: view.situation.now,
          ...cause,
        }),
        summary: `restart ${change.from} as primary`,
        message: `switchover to ${change.to} aborted: ${why}; ${change.from} remains the primary`,
      };
    },
  }),
  rule<ActiveRoleChange>({
    id: 'switchover-await-stop',
    about: 'The old primary is stopping, or the target is replaying the remaining WAL.',
    when: (view) => findRoleChangeInPhase(view, 'stopping'),
    because: (found) =>
      endOfWal(found) === null
        ? `${found.change.from} is stopping`
        : `${found.to?.name ?? 'the target'} is replaying the remaining WAL from ${found.change.from}`,
    condition: { type: 'Ready', reason: 'Stopping' },
    blocks: true,
  }),
  rule<ActiveRoleChange & { why: string }>({
    id: 'switchover-give-up',
    about:
      'Aborts the switchover if the primary crashes, if the target becomes ineligible or keeps lagging, if the CHECKPOINT stops making progress, or if a routine switchover would lose unlogged rows or a logical slot. The primary has not been told to stop at this point.',
    when: (view) => {
      const found = findRoleChangeInPhase(view, 'checkpointing');
      if (found === null) return null;
      const why = obstacleBeforeStop(found, view);
      return why === null ? null : { ...found, why };
    },
    because: ({ why }) => `${why}; the primary was not stopped`,
    update: ({ change, why }, view) => ({
      next: abortSwitchover(view.state, change, { because: why, at: view.situation.now }),
      summary: `abort the switchover and keep ${change.from} as primary`,
      message: `switchover to ${change.to} aborted: ${why}; the primary was not stopped`,
    }),
  }),
  rule<ActiveRoleChange>({
    id: 'switchover-stop',
    about:
      'Stops the old primary once the CHECKPOINT has completed and the target has nearly caught up.',
    when: (view) => {
      const found = findRoleChangeInPhase(view, 'checkpointing');
      if (found?.from?.report?.checkpointedFor !== found?.change.id) return null;
      return found !== null && (usesSharedStorage(view) || isClose(found, view)) ? found : null;
    },
    because: ({ change }) =>
      `${change.from} has completed its CHECKPOINT and ${change.to} has nearly caught up`,
    update: ({ change, to }, view) => ({
      next: beginOldPrimaryShutdown(view.state, change, view.situation.now),
      summary: `stop PostgreSQL on ${change.from} (write downtime starts here)`,
      message: `stopping ${change.from} so that ${change.to} can take over${formatLossWarning(to, view)}`,
    }),
  }),
  rule<ActiveRoleChange>({
    id: 'switchover-await-checkpoint',
    about:
      'The old primary is running a CHECKPOINT to speed up its shutdown. It continues to accept writes in the meantime.',
    when: (view) => findRoleChangeInPhase(view, 'checkpointing'),
    because: ({ change, from }, view) => {
      if (from?.report?.checkpointedFor === change.id) {
        return `waiting for ${change.to} to catch up with ${change.from}`;
      }
      if (from?.report?.isCheckpointStalled === true) return describeStalledCheckpoint(change.from);
      const slots = listSlotsPendingSync(view);
      return slots.length === 0
        ? `${change.from} is running a CHECKPOINT`
        : `waiting for logical replication slots to be synchronized to ${change.to}: ${slots.join(', ')}`;
    },
    condition: { type: 'PrimaryAsDeclared', reason: 'SwitchoverUnderWay' },
    blocks: true,
  }),
  rule<number>({
    id: 'switchover-writes-resumed',
    about:
      'Records the write downtime of an aborted switchover once the primary acknowledges commits again.',
    when: measureAbortedSwitchoverDowntime,
    because: (_, { state }) => `${state.primary ?? ''} is acknowledging commits again`,
    update: (writeGapMs, { state }) => ({
      next: recordAbortedSwitchoverDowntime(state, writeGapMs),
      summary: `record that writes have resumed on ${state.primary ?? ''}`,
      message: `${state.primary ?? ''} is acknowledging commits again after the aborted switchover, write downtime up to ${writeGapMs} ms`,
    }),
  }),
];

/**
 * Returns the downtime of an aborted switchover if it has just ended. The wall clock is used because
 * the operator leader may have changed in the meantime.
 */
function measureAbortedSwitchoverDowntime({
  state,
  primary,
  situation,
}: ClusterView): number | null {
  const { stoppedAt, writeGapMs } = state.abortedSwitchover ?? {};
  if (stoppedAt === undefined || writeGapMs !== undefined || state.change !== null) return null;
  if (primary?.asPrimary == null || primary.report?.currentAssignment?.task !== 'primary') {
    return null;
  }
  if (!canAcknowledgeCommits(state, situation.observation.reports)) return null;
  return Math.max(Date.parse(situation.now) - Date.parse(stoppedAt), 0);
}

/**
 * Returns the reason to abort the switchover before the primary is stopped, or null to continue.
 * Problems cause an abort only after a timeout, because many are transient and the primary still
 * accepts writes during this phase. If it has crashed, waiting would only delay the failover.
 */
function obstacleBeforeStop(found: ActiveRoleChange, view: ClusterView): string | null {
  const { change, from, to, stalledMs } = found;
  const { timeoutMs } = view.spec.switchover;
  if (hasCrashed(from)) return `PostgreSQL on ${change.from} exited unexpectedly`;
  const isCheckpointed = from?.report?.checkpointedFor === change.id;
  // The report of the checkpoint includes the tables and slots that were created just before it.
  const isChecked = change.isRoutine === true && isCheckpointed && to?.asStandby != null;
  const loss = isChecked ? describeSwitchoverLoss(view, to) : null;
  if (loss !== null) return loss;
  if (stalledMs > CHECKPOINT_TIMEOUT_MS) {
    return isCheckpointed
      ? `${change.to} did not catch up with ${change.from} within five minutes`
      : 'the CHECKPOINT made no progress for five minutes';
  }
  if (mayWaitForTarget(found, view) || !hasReportGracePeriodElapsed(view)) return null;
  if (to === null) return 'the switchover target is no longer in the spec';
  const blocker = findSwitchoverBlocker(view, to);
  // The checkpoint itself causes lag, so lag counts only if it persists afterwards.
  const mayCatchUp = !isCheckpointed || stalledMs <= timeoutMs;
  return blocker === null || (blocker.reason === 'TargetLagging' && mayCatchUp)
    ? null
    : blocker.because;
}

function hasCrashed(server: ServerView | null): boolean {
  const postgres = server?.report?.postgres;
  if (postgres?.state === 'unknown') return postgres.hasExited === true;
  return postgres?.state === 'stopped' || postgres?.state === 'starting';
}

const mayWaitForTarget = (found: ActiveRoleChange, view: ClusterView): boolean =>
  found.phaseAgeMs <= view.spec.switchover.timeoutMs && !delaysEvacuation(found, view);

/** A primary that is shutting down cannot wait for a lost target if another standby can take over. */
const delaysEvacuation = ({ from, to }: ActiveRoleChange, view: ClusterView): boolean =>
  from?.report?.isLeaving === true &&
  promotableStandbys(view).some(
    (each) => each !== to && findSwitchoverBlocker(view, each) === null,
  );

function isClose({ from, to }: ActiveRoleChange, { spec }: ClusterView): boolean {
  if (from?.asPrimary == null || to?.asStandby == null) return false;
  if (to.asStandby.heldBy !== undefined) return false;
  const { bytes, delayMs } = measureReplayLag(from.asPrimary, to.name, to.asStandby);
  if (bytes <= MAX_LAG_BEFORE_SHUTDOWN_BYTES) return true;
  const isPrompt = delayMs !== null && delayMs <= MAX_REPLAY_DELAY_BEFORE_SHUTDOWN_MS;
  return isPrompt && bytes <= spec.switchover.lagBytesMax;
}

function formatLossWarning(to: ServerView | null, view: ClusterView): string {
  const loss = to === null ? null : describeSwitchoverLoss(view, to);
  return loss === null ? '' : `, although ${loss}`;
}
