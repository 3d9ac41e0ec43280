/** Judges from the servers' reports how far an upgrade or its undo has come, and whether it has failed. */
import { initialLeaseContract } from '../../availability/failover/contract';
import { findUpgradeBlocker, listCompleteStandbys, needsUpdate } from './readiness';
import { formatSeconds } from './status';
import {
  type MajorUpgradePhase,
  type MajorUpgradeTask,
  type UpgradeAttempt,
} from '../../model/types/major-upgrade';
import {
  syncStateForNewPrimary,
  eligibleSyncStandbys,
} from '../../availability/replication/sync-candidates';
import {
  getServerVolumeTag,
  hasReportGracePeriodElapsed,
  type ClusterView,
  type ServerView,
} from '../../model/situation';
import { hasPersistentDiskFault } from '../../swarm/servers/disk-health';
import { findDataVolumeProblem } from '../../swarm/servers/volume';
import { type Lsn } from '../../postgres/lsn';
import { findUndoCopyFailure, isMakingUndoCopies, listLinkedServers } from './linking';
import { canAcknowledgeCommits } from '../../availability/replication/sync';
import { isInUpdateWindow } from '../../swarm/services/image';
import { type NewTermSettings } from '../../model/major-upgrade-task';

export type StartedTask = MajorUpgradeTask & { readonly attempt: UpgradeAttempt };

/** After this long without a report from the primary, the upgrade gives way to a failover. */
const MAX_SILENCE_MS = 15_000;
/** How long the standbys have to replay the shutdown checkpoint. */
export const STANDBY_TIMEOUT_MS = 30_000;
/** How long an attempt waits for a transient blocker, such as a missed report. */
const MAX_BLOCKED_MS = 3 * 60_000;

export function findInPhase(
  { state }: ClusterView,
  ...phases: MajorUpgradePhase[]
): StartedTask | null {
  const task = state.majorUpgrade;
  if (task?.attempt === undefined || !phases.includes(task.phase)) return null;
  return { ...task, attempt: task.attempt };
}

const silenceMs = ({ lastSeenMs }: ServerView, { nowMs, situation }: ClusterView): number =>
  nowMs - (lastSeenMs ?? situation.observation.leadingSinceMs);

/** Returns why the primary cannot continue, so that the failover rules must be allowed to act. */
export function findPrimaryFault(view: ClusterView): string | null {
  const { primary, state } = view;
  if (primary === null) return null;
  if (silenceMs(primary, view) > MAX_SILENCE_MS) return `${primary.name} stopped responding`;
  if (state.fenced.includes(primary.name)) return `${primary.name} was fenced`;
  if (hasPersistentDiskFault(primary)) return `the data disk of ${primary.name} failed`;
  return findDataVolumeProblem(primary, view);
}

export const isPrimaryWritable = ({ primary, state }: ClusterView): boolean =>
  primary?.asPrimary != null && primary.report?.currentAssignment?.term === state.term;

/** Matches once commits are acknowledged again, or must wait for a standby that needs repair. */
export function findResumed(view: ClusterView, phase: MajorUpgradePhase): StartedTask | null {
  const task = findInPhase(view, phase);
  const { state, situation } = view;
  if (task === null || !isPrimaryWritable(view)) return null;
  if (canAcknowledgeCommits(state, situation.observation.reports)) return task;
  const isLate =
    Date.parse(situation.now) - (state.systemChanges.at(-1)?.atMs ?? 0) > STANDBY_TIMEOUT_MS;
  const isFailing = (each: ServerView): boolean =>
    (each.report?.problem ?? findDataVolumeProblem(each, view)) !== null;
  const present = eligibleSyncStandbys(view, state.primary)
    .filter(
      (each) => !state.fenced.includes(each.name) && silenceMs(each, view) <= STANDBY_TIMEOUT_MS,
    )
    .filter((each) => !isLate || !isFailing(each));
  return present.length < (state.sync.wanted?.number ?? 0) ? task : null;
}

export function measureDowntime(
  stoppedAt: string | undefined,
  { state, situation }: ClusterView,
): { readonly result: Pick<MajorUpgradeTask, 'downtimeMs'>; readonly text: string } {
  if (!canAcknowledgeCommits(state, situation.observation.reports)) {
    return { result: {}, text: 'accepts connections, but commits are waiting for a standby' };
  }
  if (stoppedAt === undefined) return { result: {}, text: 'acknowledges commits' };
  const downtimeMs = Date.parse(situation.now) - Date.parse(stoppedAt);
  return {
    result: { downtimeMs },
    text: `acknowledges commits after ${formatSeconds(downtimeMs)}`,
  };
}

export const msSinceStop = (
  { attempt }: StartedTask,
  { situation: { now } }: ClusterView,
): number => Date.parse(now) - Date.parse(attempt.stoppedAt ?? now);

/** Every standby is about to be stopped, so none counts toward the new term's settings. */
export function buildNewTermSettings(view: ClusterView, primary: string): NewTermSettings {
  const alone = { ...view, servers: view.servers.map((each) => ({ ...each, asStandby: null })) };
  return {
    contract: initialLeaseContract(alone, primary),
    sync: syncStateForNewPrimary(alone, primary),
  };
}

export interface Conversion {
  readonly systemIdentifier: string;
  readonly holders: readonly string[];
  readonly endLsn: Lsn;
}

/** Returns the new system and the servers that have the old one, once pg_upgrade has succeeded. */
export function findConversion({ attempt }: StartedTask, view: ClusterView): Conversion | null {
  const { primary } = view;
  const { conversion, undoWalBytes } = primary?.report?.majorUpgrade?.kept ?? {};
  const systemIdentifier = primary === null ? null : getServerVolumeTag(primary)?.systemIdentifier;
  if (conversion?.id !== attempt.id || systemIdentifier == null) return null;
  const own = attempt.method === 'copy' || undoWalBytes !== undefined ? [attempt.server] : [];
  const { endLsn } = conversion;
  return { systemIdentifier, endLsn, holders: [...own, ...listCompleteStandbys(view, endLsn)] };
}

/** Returns why the attempt cannot continue, or null if it can. */
export function findAttemptFailure(task: StartedTask, view: ClusterView): string | null {
  const { server } = task.attempt;
  if (view.situation.record.spec.postgres.version !== task.to) return 'the spec was changed';
  if (view.state.primary !== server) return `${server} is no longer the primary`;
  if (!hasReportGracePeriodElapsed(view)) return null;
  const fault = findPrimaryFault(view);
  if (fault !== null) return fault;
  const conversion = findConversion(task, view);
  if (conversion === null) return findReportedFailure(task, view);
  const isTooLate = conversion.holders.length === 0 && msSinceStop(task, view) > STANDBY_TIMEOUT_MS;
  return isTooLate ? 'no standby confirmed that it has all data of the old version' : null;
}

function findReportedFailure(task: StartedTask, view: ClusterView): string | null {
  const { id, server, bootId } = task.attempt;
  const report = view.primary?.report ?? null;
  if (report !== null && report.bootId !== bootId) return `${server} was restarted`;
  const attempt = report?.majorUpgrade?.attempt;
  if (attempt?.id === id && attempt.problem !== null) return attempt.problem;
  if (task.phase !== 'preparing') return null;
  return (
    findUndoCopyFailure(view) ?? findClosedWindow(task, view) ?? findLastingBlocker(task, view)
  );
}

function findClosedWindow(
  { attempt }: StartedTask,
  { spec, situation }: ClusterView,
): string | null {
  const { window } = spec.update;
  const isOpen = window !== undefined && isInUpdateWindow(window, situation.now);
  return attempt.isScheduled === true && !isOpen
    ? 'the update window closed during the preparation'
    : null;
}

function findLastingBlocker(task: StartedTask, view: ClusterView): string | null {
  const blocker = findUpgradeBlocker(view, task);
  if (blocker === null) return null;
  // A rolling update waits for the upgrade, so the upgrade must not wait for it in turn.
  if (view.servers.some((each) => needsUpdate(each, view))) return blocker.because;
  const { startedAt, copiedAt = startedAt } = task.attempt;
  const mayWait =
    Date.parse(view.situation.now) - Date.parse(copiedAt) < MAX_BLOCKED_MS ||
    (isMakingUndoCopies(task) && listLinkedServers(view).every((each) => mayBeCopying(each, view)));
  return mayWait && !blocker.isPermanent ? null : blocker.because;
}

/** A copy can take hours, so only a server that is down ends the wait for it. */
const mayBeCopying = (server: ServerView, view: ClusterView): boolean =>
  server.report === null
    ? silenceMs(server, view) < MAX_BLOCKED_MS
    : (server.asPrimary ?? server.asStandby) !== null ||
      (server.report.problem === null && !view.state.fenced.includes(server.name));

/** Whether the new version can no longer acknowledge commits. */
export function hasNewVersionStopped({ undo }: StartedTask, view: ClusterView): boolean {
  const report = view.primary?.report ?? null;
  if (view.primary === null || report === null) return undo?.primaryIsDead === true;
  // A server whose disk hangs keeps reporting, but PostgreSQL never finishes stopping.
  if (undo?.primaryIsDead === true && hasPersistentDiskFault(view.primary)) return true;
  const isStopped = report.postgres.state === 'stopped' || 'hasExited' in report.postgres;
  return isStopped && report.currentAssignment?.rollCall === undo?.id;
}
