/** State transitions for backups, dump loads, schedules, restore drills and previews. */
import { clearDumpDamage } from '../../backups/off-site/known-damage';
import { recordLoadedColumns } from '../../migration/major-upgrade/recomputation';
import { updateDrillFinding } from '../../backups/off-site/drill-finding';
import { updateScheduleFailures } from '../../backups/health';
import {
  type BackupRequest,
  type BackupResult,
  type BackupTask,
  type DumpLoadRequest,
  type DumpLoadResult,
  type DumpLoadTask,
} from '../../model/types/backup';
import {
  type ScratchRestoreRequest,
  type ScratchRestoreResult,
  type ScratchRestoreTask,
} from '../../model/types/restore';
import { type ClusterState, type ScheduleState } from '../../model/state';

export function recordBackupRequest(state: ClusterState, request: BackupRequest): ClusterState {
  return { ...state, backup: { request, begun: null } };
}

export function recordBackupStart(
  state: ClusterState,
  begun: NonNullable<BackupTask['begun']>,
): ClusterState {
  return state.backup === null ? state : { ...state, backup: { ...state.backup, begun } };
}

export function recordBackupInterruption(state: ClusterState): ClusterState {
  if (state.backup?.begun == null) return state;
  const { request, begun } = state.backup;
  const interrupted = [...(request.interrupted ?? []), begun.order.id];
  return recordBackupRequest(state, { ...request, interrupted });
}

export function recordBackupResult(state: ClusterState, result: BackupResult): ClusterState {
  if (state.backup === null) return { ...state, lastBackup: result };
  const { request } = state.backup;
  const { schedule, method, isAutomatic, retries = 0 } = request;
  const isRetried = retries > 0 && result.problem !== null && result.isCancelled !== true;
  return {
    ...state,
    backup: isRetried ? { request: { ...request, retries: retries - 1 }, begun: null } : null,
    lastBackup: {
      ...result,
      ...(request.interrupted && { requestedAt: request.at }),
      ...(isAutomatic && { isAutomatic }),
      ...(schedule !== undefined && { schedule }),
      ...(result.problem !== null && { method }),
    },
    scheduleFailures: updateScheduleFailures(state.scheduleFailures, request, result),
  };
}

export const recordDumpLoadRequest = (
  state: ClusterState,
  request: DumpLoadRequest,
): ClusterState => ({
  ...state,
  load: { request, begun: null },
});

export const recordDumpLoadStart = (
  state: ClusterState,
  begun: NonNullable<DumpLoadTask['begun']>,
): ClusterState => (state.load === null ? state : { ...state, load: { ...state.load, begun } });

export function recordDumpLoadResult(state: ClusterState, lastLoad: DumpLoadResult): ClusterState {
  const { problem, outdatedColumns } = lastLoad;
  const next = { ...state, load: null, lastLoad };
  if (problem !== null) return next;
  const loaded = clearDumpDamage(next, state.load?.request.backup ?? '');
  return outdatedColumns === undefined ? loaded : recordLoadedColumns(loaded, outdatedColumns);
}

/** Replaces the active backup schedules. */
export const setBackupSchedules = (
  state: ClusterState,
  schedules: ClusterState['schedules'],
): ClusterState => ({ ...state, schedules });

/** Requests a scheduled backup that is due, and advances the schedule to its next run. */
export function recordScheduledBackupRequest(
  state: ClusterState,
  request: BackupRequest,
  { name, followed }: { readonly name: string; readonly followed: ScheduleState },
): ClusterState {
  const schedules = { ...state.schedules, [name]: followed };
  return { ...recordBackupRequest(state, request), schedules };
}

/** Requests a restore drill or preview. Also used to retry one that was aborted. */
export function recordScratchRestoreRequest(
  state: ClusterState,
  request: ScratchRestoreRequest,
): ClusterState {
  return { ...state, scratchRestore: { request, begun: null } };
}

/** Replaces the restore drill schedule. Null disables scheduled drills. */
export const setDrillSchedule = (
  state: ClusterState,
  drillSchedule: ScheduleState | null,
): ClusterState => ({ ...state, drillSchedule });

export function recordScratchRestoreStart(
  state: ClusterState,
  begun: NonNullable<ScratchRestoreTask['begun']>,
): ClusterState {
  return state.scratchRestore === null
    ? state
    : { ...state, scratchRestore: { ...state.scratchRestore, begun } };
}

export function recordScratchRestoreResult(
  state: ClusterState,
  result: ScratchRestoreResult,
): ClusterState {
  const isDrill = state.scratchRestore?.request.kind === 'drill';
  const last = isDrill ? { lastDrill: result } : { lastPreview: result };
  const offSiteFinding = updateDrillFinding(state.offSiteFinding, result);
  const next = withUpgradeRehearsal(state, result);
  return { ...next, scratchRestore: null, ...last, offSiteFinding };
}

function withUpgradeRehearsal(state: ClusterState, result: ScratchRestoreResult): ClusterState {
  const { majorUpgrade: task, scratchRestore: drill } = state;
  if (task === null || drill?.request.upgrade === undefined) return state;
  const problem = result.problem?.message ?? 'the server does not support major upgrades';
  return { ...state, majorUpgrade: { ...task, rehearsal: result.upgrade ?? { problem } } };
}
