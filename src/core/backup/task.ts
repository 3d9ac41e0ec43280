/**
 * The lifecycle of a manual or scheduled backup: requested, assigned to a server, finished. A
 * cluster runs one backup at a time, and the task survives a change of operator leader.
 */
import { type BackupMethod, type BackupInstruction, type CataloguedBackup } from './backup';

/** After an outage, a backup's checkpoint would slow down the clients that are reconnecting. */
export const RECONNECTION_MS = 3000;

/** A request for a backup. The server is chosen when the backup starts. */
export interface BackupRequest extends Pick<BackupInstruction, 'delayMs'> {
  readonly method: BackupMethod;
  /** Whether to back up only the changes since the newest backup on the chosen server. */
  readonly incremental: boolean;
  readonly format: BackupInstruction['format'];
  readonly bytesPerSecondMax: number | null;
  /**
   * The server to take the backup on. If null, dumps run on the primary, and other backups run on a
   * standby if possible.
   */
  readonly server: string | null;
  readonly by: string;
  /**
   * The schedule that triggered the backup. Absent for manual backups and in requests created
   * before version 0.3.0.
   */
  readonly schedule?: string;
  /** How many more times to start the backup if it fails. Absent if it is not retried. */
  readonly retries?: number;
  /** Set if the operator requested the backup because none was restorable. A user's request replaces it. */
  readonly isAutomatic?: true;
  /** When the backup was requested, in ISO 8601. */
  readonly at: string;
}

/** A pending or running backup, as stored in the state record. */
export interface BackupTask {
  readonly request: BackupRequest;
  /**
   * The server that takes the backup and the backup's parameters (`order`), or null until the
   * backup starts.
   */
  readonly begun: { readonly server: string; readonly order: BackupInstruction } | null;
}

/** The outcome of the last backup. */
export interface BackupResult extends Pick<BackupRequest, 'isAutomatic'> {
  readonly id: string;
  readonly server: string;
  /** When the backup ended, in ISO 8601. */
  readonly at: string;
  /** The error message, or null if the backup was stored and verified. */
  readonly problem: string | null;
  /** Set if a user cancelled the backup. */
  readonly isCalledOff?: true;
  /** The schedule that triggered the backup, if any. */
  readonly schedule?: string;
  /** The method of a backup that failed. Absent before 0.3.0. */
  readonly method?: BackupRequest['method'];
}

/** A scheduled backup failure that has not yet been cleared by a successful backup. */
export interface ScheduleFailure
  extends Omit<BackupResult, 'method'>, Pick<BackupRequest, 'method' | 'incremental'> {
  readonly schedule: string;
  readonly problem: string;
}

/** The progress of a backup, as reported by the instance manager. */
export interface BackupTaskProgress {
  readonly id: string;
  readonly state: 'running' | 'done' | 'failed';
  /** Progress text for the user, or the error message. */
  readonly words: string;
}

/** The backup details that are included in server reports and in the cluster status. */
export interface BackupSummary extends Pick<
  CataloguedBackup,
  | ('id' | 'method' | 'parent' | 'format' | 'compression' | 'server' | 'wal')
  | ('startedAt' | 'stoppedAt' | 'bytes' | 'because' | 'verification' | 'isUnverified')
  | 'omittedUnlogged'
> {
  /**
   * Explains how the retention policy applies to this backup. Null if the policy has not been
   * evaluated yet.
   */
  readonly retention: string | null;
}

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
