/** Describes a major upgrade for the status, plans and prompts. */
import { type ClusterView } from '../../model/situation';
import { formatDuration } from '../../base/quantities';
import {
  chooseUndoTarget,
  findAcceptanceBlocker,
  findUpgradeBlocker,
  hasPhysicalBackup,
  hasAllOldData,
  mayBeginUnconfirmed,
} from './readiness';
import { type MajorUpgradePhase, type MajorUpgradeTask } from '../../model/types/major-upgrade';
import { hasPersistentDiskFault } from '../../swarm/servers/disk-health';
import { chooseLinkedServers, chooseUpgradeMethod } from './linking';
import {
  listEarlierBackups,
  type EarlierBackupStatus,
} from '../../backups/earlier-systems/earlier-backups';
import { type Reason } from '../../base/reasons';

export interface MajorUpgradeStatus {
  readonly from: number;
  readonly to: number;
  readonly phase: MajorUpgradePhase;
  readonly message: string;
  /** The failures in updating extensions and statistics, in the rehearsal or in the upgrade. */
  readonly warnings: readonly string[];
}

export interface PendingUpgrade {
  readonly reason: 'MajorUpgradeWaiting' | 'MajorUpgradeBlocked' | 'MajorUpgradeUnconfirmed';
  readonly message: string;
}

/** Whether a condition's reason only says that a declared upgrade has not happened yet. */
export const isUpgradePending = (reason: Reason): boolean =>
  reason === 'MajorUpgradeWaiting' || reason === 'MajorUpgradeUnconfirmed';

export const formatSeconds = (ms: number): string =>
  formatDuration(Math.max(1, Math.ceil(ms / 1000)) * 1000);

const commandOf = ({ spec }: ClusterView): string => `pgswarm major-upgrade ${spec.cluster}`;

export function buildMajorUpgradeStatus(view: ClusterView): {
  readonly majorUpgrade?: MajorUpgradeStatus;
  readonly earlierBackups?: readonly EarlierBackupStatus[];
} {
  const earlierBackups = listEarlierBackups(view);
  const backups = earlierBackups.length === 0 ? {} : { earlierBackups };
  const task = view.state.majorUpgrade;
  if (task === null) return backups;
  const { from, to, phase, rehearsal } = task;
  const warnings = task.warnings ?? (rehearsal?.problem === null ? rehearsal.warnings : []);
  return {
    ...backups,
    majorUpgrade: { from, to, phase, message: describeUpgrade(task, view), warnings },
  };
}

export function describePendingUpgrade(task: MajorUpgradeTask, view: ClusterView): PendingUpgrade {
  const { rehearsal, failure } = task;
  const upgrade = `the upgrade to PostgreSQL ${task.to}`;
  const blocker = findUpgradeBlocker(view, task);
  if (blocker?.isPermanent === true) {
    const message = `${upgrade} cannot begin: ${blocker.because}`;
    return { reason: 'MajorUpgradeBlocked', message };
  }
  if (rehearsal === undefined) return describeMissingRehearsal(task, view, blocker?.because);
  if (rehearsal.problem !== null) {
    const message = `the rehearsal of ${upgrade} failed: ${rehearsal.problem}. To repeat it, run: ${commandOf(view)} --rehearse`;
    return { reason: 'MajorUpgradeBlocked', message };
  }
  const earlier = failure === undefined ? '' : ` The last attempt ended because ${failure}.`;
  const hasWindow = view.spec.update.window !== undefined;
  const isScheduled = hasWindow && mayBeginUnconfirmed(task);
  const warned =
    hasWindow && rehearsal.warnings.length > 0
      ? ` It will not begin in the update window, because the rehearsal warned: ${rehearsal.warnings.join('; ')}.`
      : '';
  const when = isScheduled ? 'It will begin in the update window. To begin now' : 'To begin';
  const delay = blocker === null ? '' : ` It must wait, because ${blocker.because}.`;
  const message = `${upgrade} took ${formatSeconds(rehearsal.downtimeMs)} in a rehearsal.${earlier}${warned}${delay} ${when}, run: ${commandOf(view)}`;
  return { reason: 'MajorUpgradeUnconfirmed', message };
}

function describeMissingRehearsal(
  { to, hasRequestedBackup }: MajorUpgradeTask,
  view: ClusterView,
  blocker: string | undefined,
): PendingUpgrade {
  const rehearsal = `the rehearsal of the upgrade to PostgreSQL ${to}`;
  if (view.state.scratchRestore?.request.upgrade != null) {
    return { reason: 'MajorUpgradeWaiting', message: `${rehearsal} is in progress` };
  }
  if (blocker === undefined && hasRequestedBackup === true && !hasPhysicalBackup(view)) {
    const message = `${rehearsal} needs a base backup. To take one, run: pgswarm backup ${view.spec.cluster}`;
    return { reason: 'MajorUpgradeBlocked', message };
  }
  const message = `${rehearsal} has not started${blocker === undefined ? '' : `: ${blocker}`}`;
  return { reason: 'MajorUpgradeWaiting', message };
}

export function describeUpgrade(task: MajorUpgradeTask, view: ClusterView): string {
  const { from, to } = task;
  const primary = view.state.primary ?? 'the primary';
  const problem = view.primary?.report?.problem?.message;
  const detail = problem === undefined ? '' : `: ${problem}`;
  const texts: Readonly<Record<MajorUpgradePhase, () => string>> = {
    pending: () => describePendingUpgrade(task, view).message,
    preparing: () => {
      const blocker = findUpgradeBlocker(view, task);
      return blocker === null
        ? `${primary} is checking that it can be upgraded to PostgreSQL ${to}`
        : `the upgrade to PostgreSQL ${to} is waiting, because ${blocker.because}`;
    },
    converting: () => `${primary} is being upgraded to PostgreSQL ${to}; clients are waiting`,
    aborting: () => `${primary} is restarting PostgreSQL ${from} because ${task.failure ?? ''}`,
    starting: () =>
      view.primary?.report == null
        ? `${primary} has been upgraded to PostgreSQL ${to}, but is not responding. Recover it or, if it is permanently down, return to version ${from} with: ${commandOf(view)} --undo --primary-is-dead`
        : `${describeAwaitedStandby(view) ?? `${primary} is starting PostgreSQL ${to}${detail}`}. To return to version ${from}, run: ${commandOf(view)} --undo`,
    upgraded: () => describeUndecided(task, view),
    undoing: () =>
      view.primary?.report == null || hasPersistentDiskFault(view.primary)
        ? `the undo is waiting for ${primary} to stop. If that server is permanently down, run: ${commandOf(view)} --undo --primary-is-dead`
        : `${primary} is stopping, so that the upgrade can be undone`,
    reverting: () =>
      view.primary?.report == null || view.state.fenced.includes(primary)
        ? `${primary} has the old data, but is down or fenced. Recover it and keep its data volume, which may be the only copy. If that server is permanently lost, run: ${commandOf(view)} --undo --primary-is-dead`
        : (describeAwaitedStandby(view) ??
          `${primary} is starting PostgreSQL ${from} with the old data${detail}`),
  };
  return texts[task.phase]();
}

function describeAwaitedStandby({ primary, servers, state }: ClusterView): string | null {
  const standby = servers.find(({ name }) => state.sync.wanted?.names.includes(name));
  if (primary?.asPrimary == null || standby === undefined) return null;
  const { busy, problem, majorUpgrade } = standby.report ?? {};
  const details = [majorUpgrade?.attempt?.problem, problem?.message ?? busy].filter(
    (each) => each != null,
  );
  return `commits are waiting for ${standby.name}${details.length === 0 ? '' : `: ${details.join('; ')}`}`;
}

function describeUndecided({ from, to }: MajorUpgradeTask, view: ClusterView): string {
  const blocker = findAcceptanceBlocker(view);
  const undo =
    chooseUndoTarget(view) === null
      ? `It cannot be undone at present, because no responding server has the data of version ${from}`
      : `To return to version ${from}, run: ${commandOf(view)} --undo`;
  const accept =
    blocker === null
      ? `To delete the old data, run: ${commandOf(view)} --accept`
      : `It cannot be accepted yet, because ${blocker}`;
  return `the upgrade to PostgreSQL ${to} has not been accepted. ${accept}. ${undo}`;
}

/** Describes the write downtime of an upgrade, and any time without a standby that follows it. */
export function describeUpgradeImpact(view: ClusterView): {
  readonly downtime: string;
  readonly warnings: readonly string[];
} {
  const rehearsal = view.state.majorUpgrade?.rehearsal;
  const isCopied = chooseUpgradeMethod(view) === 'copy';
  const downtime =
    rehearsal?.problem === null
      ? `about ${formatSeconds(rehearsal.downtimeMs)} for the major upgrade, as measured in its rehearsal`
      : `the duration of pg_upgrade${isCopied ? ', which copies all data' : ''}; a rehearsal measures it first`;
  if (chooseLinkedServers(view).length > 0) {
    return {
      downtime,
      warnings: ['Each server first copies its data for an undo, while clients are served.'],
    };
  }
  return { downtime, warnings: [] };
}

/** Estimates for an undo: stopping and starting the servers, and the rate of WAL replay. */
const UNDO_RESTART_MS = 4000;
const REPLAY_BYTES_PER_MS = 50_000;

export function describeUndoDowntime(
  { original }: MajorUpgradeTask,
  { servers, spec }: ClusterView,
): string {
  const holders = servers.filter((each) => original !== undefined && hasAllOldData(each, original));
  const { durability, number = 0 } = spec.replication.synchronous ?? {};
  const isWaiting = durability === 'required';
  if (isWaiting && holders.length <= number) {
    return 'Because durability is required, commits will wait until a standby has been cloned.';
  }
  const walBytes = Math.max(
    0,
    ...holders.map(({ report }) => report?.majorUpgrade?.kept?.undoWalBytes ?? 0),
  );
  // A standby begins its replay when the primary is running.
  const replayMs = ((isWaiting ? 2 : 1) * walBytes) / REPLAY_BYTES_PER_MS;
  return `Expected write downtime: about ${formatSeconds(UNDO_RESTART_MS + replayMs)}.`;
}
