/** Decides when a cluster that uses backups needs one outside its schedule. */
import { checkBackupListStaleness } from '../conditions/evidence';
import { listUsableBackups } from '../conditions/recovery';
import { isClosedForImport } from '../import/task';
import { isUploadSuspended } from '../remote/uploader';
import { type ClusterView } from '../situation';
import { isPhysicalBackup } from './backup';
import { type BackupRequest } from './types';

/** The reports need a moment to show a new backup. */
const PAUSE_AFTER_SUCCESS_MS = 30_000;
const PAUSE_AFTER_FAILURE_MS = 3_600_000;
/** A switchover or a restart can interrupt the backup. */
const RETRIES = 2;

/** Returns the backup to take if it is known that no backup can restore the cluster's current state. */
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
  return {
    ...source,
    incremental: false,
    format: 'tar',
    bytesPerSecondMax: null,
    by: 'the operator',
    isAutomatic: true,
    retries: RETRIES,
    at: situation.now,
  };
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
  if (model === undefined) return null;
  const { method, server } = model;
  const exists =
    method === 'dump' ? listUsableBackups(view).length > 0 : mayHaveRestorableBackup(view);
  return exists ? null : { method, server };
}

function isPausing({ state: { lastBackup, lastRestore }, situation }: ClusterView): boolean {
  if (lastBackup === null || lastBackup.at < (lastRestore?.at ?? '')) return false;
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
