/** Records the results of backups, loads, drills and previews. */
import { clearDumpDamage } from '../../backups/off-site/known-damage';
import { recordLoadedColumns } from '../../migration/major-upgrade/recomputation';
import { updateDrillFinding } from '../../backups/off-site/drill-finding';
import { updateScheduleFailures } from '../../backups/health';
import { type BackupResult, type DumpLoadResult } from '../../model/types/backup';
import { type ScratchRestoreResult } from '../../model/types/restore';
import { type ClusterState } from '../../model/state';

export function recordBackupResult(state: ClusterState, result: BackupResult): ClusterState {
  if (state.backup === null) return { ...state, lastBackup: result };
  const { request } = state.backup;
  const { schedule, method, isAutomatic, interrupted } = request;
  const retries = request.retries ?? 0;
  const isRetried = retries > 0 && result.problem !== null && result.isCancelled !== true;
  return {
    ...state,
    backup: isRetried ? { request: { ...request, retries: retries - 1 }, begun: null } : null,
    lastBackup: {
      ...result,
      ...(interrupted.length > 0 && { requestedAt: request.at }),
      ...(isAutomatic && { isAutomatic }),
      ...(schedule !== null && { schedule }),
      ...(result.problem !== null && { method }),
    },
    scheduleFailures: updateScheduleFailures(state.scheduleFailures, request, result),
  };
}

export function recordDumpLoadResult(state: ClusterState, lastLoad: DumpLoadResult): ClusterState {
  const { problem, outdatedColumns } = lastLoad;
  const next = { ...state, load: null, lastLoad };
  if (problem !== null) return next;
  const loaded = clearDumpDamage(next, state.load?.request.backup ?? '');
  return outdatedColumns === undefined ? loaded : recordLoadedColumns(loaded, outdatedColumns);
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
  if (task === null || drill?.request.upgrade == null) return state;
  const problem = result.problem?.message ?? 'the server does not support major upgrades';
  return { ...state, majorUpgrade: { ...task, rehearsal: result.upgrade ?? { problem } } };
}
