/** Classifies and summarizes backups. */
import { type BackupMethod, type BackupSummary, type CataloguedBackup } from './types';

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
