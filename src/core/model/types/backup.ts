/**
 * Backups and loads of dumps, as they appear in messages and records.
 *
 * A backup is a directory `backups/<id>` on an archive volume, described by its `backup.json`. That
 * file is written last, so a directory without it is not a backup.
 */
import { type TruncatedNameList } from '../../postgres/types';
import { type Lsn } from '../../postgres/lsn';
import { type Compression } from '../spec/spec';
import {
  type OrderedAttempt,
  type Task,
  type TaskAttempt,
  type TaskProgress,
  type TaskRequest,
  type TaskResult,
} from './task';

/**
 * `base` copies the whole server with pg_basebackup, `dump` exports its databases with pg_dump, and
 * `snapshot` copies the whole server at the file system level.
 */
export type BackupMethod = 'base' | 'dump' | 'snapshot';

/** Instructs an instance manager to take one backup. */
export interface BackupInstruction {
  /**
   * The backup ID, such as `20261121T180000Z`, which is also the directory name. A suffix
   * distinguishes backups started in the same second.
   */
  readonly id: string;
  readonly method: BackupMethod;
  /** The parent of an incremental backup, or null for a full backup. */
  readonly parent: string | null;
  /** `plain` is a copy of the data directory; `tar` is a compressed archive. */
  readonly format: 'plain' | 'tar';
  readonly compression: Compression;
  /** Read rate limit, or null for unlimited. */
  readonly bytesPerSecondMax: number | null;
  /** The reason for the backup, as given by the user or schedule that requested it. */
  readonly because: string;
  /** The cluster definition, to be stored with the backup. */
  readonly spec?: unknown;
  /** How long the server waits before it starts. */
  readonly delayMs?: number;
  /** How long a standby may take to replay the primary's latest commits before it gives up. */
  readonly replayTimeoutMs?: number;
  /** See `Backup`. */
  readonly primaryVersion?: string;
}

/** `given up` means that a standby could not replay the primary's latest commits in time. */
export type BackupState = TaskProgress['state'] | 'given up';

/**
 * The contents of `backup.json`, which holds all the metadata needed to restore the backup
 * independently of pgswarm.
 */
export interface Backup {
  readonly id: string;
  readonly method: BackupMethod;
  readonly parent: string | null;
  readonly format: 'plain' | 'tar';
  readonly compression: Compression;
  readonly cluster: string;
  /** The server on which the backup was taken. */
  readonly server: string;
  readonly systemIdentifier: string;
  /** The full PostgreSQL version, such as `17.6`. */
  readonly postgresVersion: string;
  /** Set if a server that can write the WAL has a release with the defect in incremental-defect.ts. */
  readonly primaryVersion?: string;
  /** The WAL range that the backup requires, or null for a dump. */
  readonly wal: BackupWalRange | null;
  /** When the backup started, in ISO 8601. */
  readonly startedAt: string;
  readonly stoppedAt: string;
  /** The total size of the files in the backup directory. */
  readonly bytes: number;
  /** The size of the files in the manifest of a tar backup. Absent before 0.4.0. */
  readonly unpackedBytes?: number;
  readonly because: string;
  /** The cluster definition as the user wrote it. */
  readonly spec: unknown;
  /**
   * The unlogged relations whose data is missing from a dump. Absent for physical backups and for
   * dumps taken before version 0.3.0.
   */
  readonly omittedUnlogged?: readonly OmittedUnloggedRelations[];
}

/**
 * The unlogged tables and sequences in one database that were omitted from a dump because a standby
 * cannot read them.
 */
export interface OmittedUnloggedRelations extends TruncatedNameList {
  readonly database: string;
}

/** The WAL range needed to make the copied files consistent. */
export interface BackupWalRange {
  readonly timeline: number;
  readonly startLsn: Lsn;
  readonly stopLsn: Lsn;
}

/**
 * The result of the last verification. A physical backup is checked against its manifest, and a
 * dump is restored into a temporary server.
 */
export interface BackupVerification {
  /** When the backup was verified, in ISO 8601. */
  readonly at: string;
  /** The error from pg_verifybackup or pg_restore, or null on success. */
  readonly problem: string | null;
  /** Which checks were skipped during verification, and why. Absent if all checks ran. */
  readonly partly?: string;
  /**
   * Set if this copy of the backup no longer matches its checksums. It can be repaired from a
   * peer's copy.
   */
  readonly isCorrupt?: true;
  /** Set in reports if no copy of this incremental backup is usable. See `markAbandonedChains`. */
  readonly hasAbandonedParent?: true;
}

/** A backup in the catalogue of one archive volume. */
export interface CataloguedBackup extends Backup {
  /** The last verification result, or null if the backup has not been verified yet. */
  readonly verification: BackupVerification | null;
  /**
   * Set if the backup was taken on this server but could not be verified, for example for lack of
   * disk space. Such a backup can be restored, but does not count toward the retention limit.
   * Backups copied from other servers never have this flag, because only verified backups are
   * copied.
   */
  readonly isUnverified?: true;
}

/** After an outage, a backup's checkpoint would slow down the clients that are reconnecting. */
export const RECONNECTION_MS = 3000;

/** A request for a backup. The server is chosen when the backup starts. */
export interface BackupRequest extends TaskRequest {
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
  /** The schedule that triggered the backup, or null for any other backup. */
  readonly schedule: string | null;
  /** How many more times to start the backup if it fails, or null if it is never retried. */
  readonly retries: number | null;
  /** The IDs of the attempts that were interrupted. */
  readonly interrupted: readonly string[];
  /** Set once a standby has given up. The primary is then preferred. */
  readonly prefersPrimary?: true;
  /** Whether the operator requested the backup because none was restorable. A user's request replaces it. */
  readonly isAutomatic: boolean;
  /** How long the server waits before it starts. */
  readonly delayMs: number;
}

export interface BackupAttempt extends OrderedAttempt<BackupInstruction> {
  /** Null if a version before 0.5.0 started the backup. */
  readonly isOnStandby: boolean | null;
}

export type BackupTask = Task<BackupRequest, BackupAttempt>;

/** The outcome of the last backup. */
export interface BackupResult extends TaskResult {
  /** When the backup ended, in ISO 8601. */
  readonly at: string;
  /** See `BackupRequest`. */
  readonly isAutomatic?: true;
  /** The time of the request, if the backup was repeated under a new ID. */
  readonly requestedAt?: string;
  /** Set if a user cancelled the backup. */
  readonly isCancelled?: true;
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

export interface DumpLoadRequest extends TaskRequest {
  /** The ID of the dump. */
  readonly backup: string;
  readonly database: string;
  /**
   * Whether to replace an existing database. It stays in service until the dump has been fully
   * loaded.
   */
  readonly replace: boolean;
  /** Whether the primary must refuse a dump that may lack unlogged rows. Ignored before 0.6.0. */
  readonly requiresAllRows: boolean;
}

export interface DumpLoadAttempt extends TaskAttempt {
  /** Changes whenever the instance manager restarts, so that a restart can be detected. */
  readonly bootId: string;
}

export interface DumpLoadTask extends Task<DumpLoadRequest, DumpLoadAttempt> {
  /** The user who cancelled the running load. The primary still reports how the load ended. */
  readonly cancelledBy: string | null;
}

/**
 * A load that a command runs from a file. The entry makes other operations wait. The command can
 * be killed, so it renews the entry by removing `checkedAt`, and the operator drops an entry that
 * is not renewed. The clock of the user's machine plays no part.
 */
export interface FileLoad {
  readonly id: string;
  readonly by: string;
  /** False while the command waits for other operations. */
  readonly hasBegun: boolean;
  /** When the operator first saw the entry after its last renewal (ISO 8601). */
  readonly checkedAt?: string;
}

/** Instructs the primary to load a dump. */
export type DumpLoadInstruction = Pick<DumpLoadRequest, 'backup' | 'database' | 'replace'> & {
  readonly id: string;
  readonly requiresAllRows?: true;
  readonly isCancelled?: true;
  /** A dump from before this time (ISO 8601) can contain values of an earlier major version. */
  readonly outdatedBefore?: string;
};

/** The progress reported by the primary. */
export interface DumpLoadProgress extends TaskProgress {
  /** The columns whose values an earlier major version computed. */
  readonly outdatedColumns?: TruncatedNameList;
}

/** The outcome of the last attempt to load a dump. */
export type DumpLoadResult = TaskResult & Pick<DumpLoadProgress, 'outdatedColumns'>;
