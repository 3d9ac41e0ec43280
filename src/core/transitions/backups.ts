/** State transitions for backups, dump loads, schedules, restore drills and previews. */
import { findingAfter } from '../remote/drill-finding';
import { type LoadRequest, type LoadResult, type LoadTask } from '../backup/load';
import { type BackupRequest, type BackupResult, type BackupTask } from '../backup/task';
import { type TrialRequest, type TrialResult, type TrialTask } from '../restore/trial';
import { type ClusterState, type ScheduleState } from '../state';

export function backupRequested(state: ClusterState, request: BackupRequest): ClusterState {
  return { ...state, backup: { request, begun: null } };
}

export function backupBegun(
  state: ClusterState,
  begun: NonNullable<BackupTask['begun']>,
): ClusterState {
  return state.backup === null ? state : { ...state, backup: { ...state.backup, begun } };
}

export const backupEnded = (state: ClusterState, lastBackup: BackupResult): ClusterState => ({
  ...state,
  backup: null,
  lastBackup,
});

export const loadRequested = (state: ClusterState, request: LoadRequest): ClusterState => ({
  ...state,
  load: { request, begun: null },
});

export const loadBegun = (
  state: ClusterState,
  begun: NonNullable<LoadTask['begun']>,
): ClusterState => (state.load === null ? state : { ...state, load: { ...state.load, begun } });

export const loadEnded = (state: ClusterState, lastLoad: LoadResult): ClusterState => ({
  ...state,
  load: null,
  lastLoad,
});

/** Replaces the active backup schedules. */
export const schedulesFollowed = (
  state: ClusterState,
  schedules: ClusterState['schedules'],
): ClusterState => ({ ...state, schedules });

/** Requests the backup of a due schedule and advances that schedule. */
export function scheduledBackupRequested(
  state: ClusterState,
  request: BackupRequest,
  { name, followed }: { readonly name: string; readonly followed: ScheduleState },
): ClusterState {
  const schedules = { ...state.schedules, [name]: followed };
  return { ...backupRequested(state, request), schedules };
}

/** Also used to restart a drill or preview that has already begun. */
export function trialRequested(state: ClusterState, request: TrialRequest): ClusterState {
  return { ...state, rehearsal: { request, begun: null } };
}

/** Replaces the restore drill schedule. Null disables scheduled drills. */
export const drillScheduleFollowed = (
  state: ClusterState,
  drillSchedule: ScheduleState | null,
): ClusterState => ({ ...state, drillSchedule });

export function trialBegun(
  state: ClusterState,
  begun: NonNullable<TrialTask['begun']>,
): ClusterState {
  return state.rehearsal === null ? state : { ...state, rehearsal: { ...state.rehearsal, begun } };
}

export function trialEnded(state: ClusterState, result: TrialResult): ClusterState {
  const isDrill = state.rehearsal?.request.kind === 'drill';
  const last = isDrill ? { lastDrill: result } : { lastPreview: result };
  const offSiteFinding = findingAfter(state.offSiteFinding, result);
  return { ...state, rehearsal: null, ...last, ...(offSiteFinding && { offSiteFinding }) };
}

/** Cancels the drill or preview without recording a result. */
export const trialCancelled = (state: ClusterState): ClusterState => ({
  ...state,
  rehearsal: null,
});
