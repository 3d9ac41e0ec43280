/**
 * The result of `pgswarm backups --key-file`: the contents of an off-site store and its latest
 * recoverable point.
 */
import { type WalEndPosition } from '../archive/archive-lag';
import { chooseBackup, type RestoreRequest } from '../archive/choose-backup';
import { type Backup } from '../../model/types/backup';
import { parseBackupWarnings } from '../warnings';
import { findUnreachableWalPosition, furthestRecoverablePoint } from '../restore/later-wal';
import { DRILL_RECOVERY_TARGET } from '../restore/scratch-restore';
import { chooseDatabaseSystemToRestore, planDownload } from './choose';
import {
  toRestorableArchive,
  listStoredBackupIds,
  listSkippedRemoteFiles,
  type SkippedRemoteFile,
  type RemoteDatabaseArchive,
} from './stored-database';

export interface StoreListing {
  readonly cluster: string;
  /**
   * Whether all objects required for a restore to "latest" were successfully downloaded and
   * decrypted.
   */
  readonly isVerified: boolean;
  /**
   * Why a restore to "latest" without an explicit backup would fail, or null if it would succeed.
   */
  readonly problem: string | null;
  /** The system identifier of the database that such a restore would use. */
  readonly current?: string;
  readonly databases: readonly DatabaseSystemListing[];
}

export interface DatabaseSystemListing {
  readonly systemIdentifier: string;
  readonly backups: readonly BackupListEntry[];
  /** The latest recoverable point, and the backup from which recovery would start. */
  readonly reaches: (WalEndPosition & { readonly backup: string }) | null;
  readonly problem: string | null;
  readonly unreadable: readonly SkippedRemoteFile[];
}

type Details = Pick<
  Backup,
  'method' | 'parent' | 'startedAt' | 'stoppedAt' | 'bytes' | 'wal' | 'postgresVersion'
>;

/** A backup in the store. Only the ID and state are set if its `backup.json` is unreadable. */
export interface BackupListEntry extends Partial<Details> {
  readonly id: string;
  readonly state: 'complete' | 'incomplete' | 'unreadable';
  /** How the backup differs from what was requested, such as data omitted from a dump. */
  readonly remarks?: readonly string[];
}

export const RESTORE_TO_LATEST_REQUEST: RestoreRequest = {
  target: DRILL_RECOVERY_TARGET,
  backup: null,
};

export function buildStoreListing(
  cluster: string,
  stored: readonly RemoteDatabaseArchive[],
  isVerified: boolean,
): StoreListing {
  const databases = stored.map(databaseListing);
  const chosen = chooseDatabaseSystemToRestore(RESTORE_TO_LATEST_REQUEST, stored);
  const problem =
    'because' in chosen ? chosen.because : (databases[stored.indexOf(chosen)]?.problem ?? null);
  const current = 'because' in chosen ? {} : { current: chosen.systemIdentifier };
  return { cluster, isVerified, problem, ...current, databases };
}

function databaseListing(database: RemoteDatabaseArchive): DatabaseSystemListing {
  const archive = toRestorableArchive(database);
  const choice = chooseBackup(RESTORE_TO_LATEST_REQUEST, archive);
  const contents = {
    systemIdentifier: database.systemIdentifier,
    backups: listStoredBackupIds(database.items).map((id) => listedBackup(id, database)),
    unreadable: listSkippedRemoteFiles(database),
  };
  if (choice.kind === 'refused') return { ...contents, reaches: null, problem: choice.because };
  const plan = planDownload(RESTORE_TO_LATEST_REQUEST, database);
  return {
    ...contents,
    reaches: {
      ...furthestRecoverablePoint(RESTORE_TO_LATEST_REQUEST, choice, archive),
      backup: choice.backup.id,
    },
    problem:
      'because' in plan
        ? plan.because
        : findUnreachableWalPosition(RESTORE_TO_LATEST_REQUEST, choice, archive),
  };
}

function listedBackup(
  id: string,
  { backups, items, unreadable }: RemoteDatabaseArchive,
): BackupListEntry {
  const backup = backups.find((each) => each.id === id);
  if (backup === undefined) return { id, state: 'unreadable' };
  const { method, parent, startedAt, stoppedAt, bytes, wal, postgresVersion } = backup;
  const upload = items.get(`backups/${id}`)?.completeUpload == null ? 'incomplete' : 'complete';
  const state = unreadable.has(`backups/${id}`) ? 'unreadable' : upload;
  const remarks = parseBackupWarnings(backup.because);
  return {
    id,
    state,
    postgresVersion,
    method,
    parent,
    startedAt,
    stoppedAt,
    bytes,
    wal,
    ...(remarks.length > 0 && { remarks }),
  };
}
