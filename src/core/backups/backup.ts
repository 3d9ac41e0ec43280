/** Classifies and summarizes backups. */
import {
  type BackupMethod,
  type BackupSummary,
  type CataloguedBackup,
} from '../model/types/backup';
import { type BackupRequest } from '../model/types/backup';
import { type TaskRequest } from '../model/types/task';

/** Whether the method produces a physical backup, on which WAL can be replayed. */
export const isPhysicalBackup = (method: BackupMethod): boolean => method !== 'dump';

export const summarizeBackup = (
  backup: CataloguedBackup,
  retention: string | null = null,
): BackupSummary => ({
  retention,
  id: backup.id,
  method: backup.method,
  parent: backup.parent,
  format: backup.format,
  compression: backup.compression,
  server: backup.server,
  wal: backup.wal,
  startedAt: backup.startedAt,
  stoppedAt: backup.stoppedAt,
  bytes: backup.bytes,
  because: backup.because,
  verification: backup.verification,
  ...(backup.omittedUnlogged && { omittedUnlogged: backup.omittedUnlogged }),
  ...(backup.isUnverified === true ? { isUnverified: true } : {}),
});

const REPORTED_BACKUPS = { recent: 50, earlier: 30, total: 200 };

/**
 * Limits the size of a report. Older incremental backups are omitted first, so that a frequent schedule
 * does not hide the full backups and dumps. `backups` must be sorted oldest first.
 */
export const selectReportedBackups = (
  backups: readonly BackupSummary[],
): readonly BackupSummary[] =>
  backups
    .filter(
      ({ parent }, index) => parent === null || index >= backups.length - REPORTED_BACKUPS.recent,
    )
    .slice(-REPORTED_BACKUPS.total);

/** The same for the backups from before a major upgrade, of which only the dumps can be loaded. */
export const selectReportedEarlierBackups = <Each extends Pick<BackupSummary, 'method'>>(
  backups: readonly Each[],
): readonly Each[] =>
  backups
    .filter(
      ({ method }, index) =>
        method === 'dump' || index >= backups.length - REPORTED_BACKUPS.earlier,
    )
    .slice(-REPORTED_BACKUPS.total);

export const mayOmitBackups = (reported: readonly unknown[]): boolean =>
  reported.length >= REPORTED_BACKUPS.recent;

/** Whether a server may have a dump that is too old for its report. */
export const mayOmitDump = (reported: readonly Pick<BackupSummary, 'id'>[], id: string): boolean =>
  mayOmitBackups(reported) && reported.every((each) => id < each.id);

/** A switchover or a restart can interrupt a backup that the operator needs. */
export const BACKUP_RETRIES = 2;

/** By default, requests a full base backup on any server. */
export const buildBackupRequest = (
  options: TaskRequest & Partial<BackupRequest>,
): BackupRequest => ({
  method: 'base',
  incremental: false,
  format: 'tar',
  bytesPerSecondMax: null,
  server: null,
  schedule: null,
  retries: null,
  interrupted: [],
  isAutomatic: false,
  delayMs: 0,
  ...options,
});
