/** Decides when a cluster that uses backups needs one outside its schedule. */
import { checkBackupListStaleness } from '../model/evidence';
import { isClosedForImport } from '../model/import-task';
import { isUploadSuspended } from './off-site/uploader';
import { type ClusterView } from '../model/situation';
import { BACKUP_RETRIES, buildBackupRequest, isPhysicalBackup } from './backup';
import { parseBackupIdTime } from './names';
import { type BackupRequest } from '../model/types/backup';
import { listUsableBackups } from './usable';

/** The reports need a moment to show a new backup. */
const PAUSE_AFTER_SUCCESS_MS = 30_000;
const PAUSE_AFTER_FAILURE_MS = 3_600_000;

/** Returns the backup to take if no backup can restore the cluster's current state, or one is outdated. */
export function findAutomaticBackup(view: ClusterView): BackupRequest | null {
  const { spec, situation } = view;
  const schedules = spec.backup.schedules.filter(({ suspend }) => !suspend);
  const isUploaded = spec.archive.remote !== undefined && !isUploadSuspended(spec);
  const model =
    schedules.find(({ method }) => isPhysicalBackup(method)) ??
    (isUploaded || endsWithAbandonedChain(view)
      ? ({ method: 'base', server: null } as const)
      : schedules[0]);
  if (!isSettled(view) || isPausing(view)) return null;
  const source = chooseMissingBackup(view, model);
  if (source === null) return null;
  const origin = { by: 'the operator', at: situation.now, isAutomatic: true };
  return buildBackupRequest({ ...source, ...origin, retries: BACKUP_RETRIES });
}

type BackupSource = Pick<BackupRequest, 'method' | 'server'>;

function chooseMissingBackup(
  view: ClusterView,
  model: BackupSource | undefined,
): BackupSource | null {
  // A standby's backup would start at its last restartpoint, which can precede the damage.
  if (view.primary?.report?.archive?.damagedSegment !== undefined) {
    return { method: 'base', server: view.primary.name };
  }
  if (isAutomaticBackupOutdated(view)) return { method: 'base', server: null };
  if (model === undefined) return null;
  const { method, server } = model;
  const exists =
    method === 'dump' ? listUsableBackups(view).length > 0 : mayHaveRestorableBackup(view);
  return exists ? null : { method, server };
}

/**
 * Without a schedule, an automatic backup would retain all later WAL forever. It is renewed until a
 * user takes over. Its ID, unlike its dates, comes from the leader's clock.
 */
export function isAutomaticBackupOutdated(view: ClusterView): boolean {
  const { schedules, retention } = view.spec.backup;
  if (view.state.lastBackup?.isAutomatic !== true || retention.maxAgeMs === null) return false;
  if (schedules.some(({ method }) => isPhysicalBackup(method))) return false;
  const limitMs = Date.parse(view.situation.now) - retention.maxAgeMs;
  const backups = view.servers
    .flatMap(({ lastReport }) => lastReport?.backups ?? [])
    .filter(({ method }) => isPhysicalBackup(method));
  return backups.length > 0 && backups.every(({ id }) => parseBackupIdTime(id) < limitMs);
}

/** The result of a backup does not matter once a restore or a major upgrade has replaced the data. */
function isPausing({ state, situation }: ClusterView): boolean {
  const { lastBackup, lastRestore, systemChanges } = state;
  if (lastBackup === null || lastBackup.at < (lastRestore?.at ?? '')) return false;
  if (Date.parse(lastBackup.at) < (systemChanges.at(-1)?.atMs ?? 0)) return false;
  const pauseMs = lastBackup.problem === null ? PAUSE_AFTER_SUCCESS_MS : PAUSE_AFTER_FAILURE_MS;
  return Date.parse(situation.now) - Date.parse(lastBackup.at) < pauseMs;
}

function isSettled({ state, primary, servers }: ClusterView): boolean {
  if (state.backup !== null || state.restore !== null || isClosedForImport(state)) return false;
  const report = primary?.report;
  return (
    report?.postgres.state === 'primary' &&
    report.archive?.window?.timeline === report.postgres.timeline &&
    checkBackupListStaleness(report) === null &&
    servers.every((each) => each.report?.busy == null)
  );
}

/** After a restore to an earlier time, all backups can belong to an abandoned timeline. */
function mayHaveRestorableBackup(view: ClusterView): boolean {
  const timeline = view.primary?.asPrimary?.timeline;
  const physical = listUsableBackups(view).filter(({ method }) => isPhysicalBackup(method));
  const windows = view.servers
    .flatMap(({ report }) => report?.archive?.window ?? [])
    .filter((each) => each.timeline === timeline);
  const areAbandoned =
    windows.some(({ isDisturbed }) => isDisturbed) &&
    windows.every(({ points }) => points === null) &&
    physical.every(({ wal, parent }) => wal?.timeline !== timeline || parent !== null);
  return physical.length > 0 && !areAbandoned && !endsWithAbandonedChain(view);
}

/** An older backup may be restorable, but only with all WAL since before the unusable chain. */
const endsWithAbandonedChain = ({ servers }: ClusterView): boolean =>
  servers
    .flatMap(({ report }) => report?.backups ?? [])
    .filter(({ method }) => isPhysicalBackup(method))
    .toSorted((a, b) => a.id.localeCompare(b.id, 'en'))
    .at(-1)?.verification?.hasAbandonedParent === true;
