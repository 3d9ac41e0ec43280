/**
 * A backup is a directory `backups/<id>` on an archive volume, described by its `backup.json`. That
 * file is written last, so a directory without it is not a backup.
 */
import { type TruncatedNameList } from '../postgres/contents';
import { type Lsn } from '../postgres/lsn';
import { type Compression } from '../spec/spec';

/**
 * `base` copies the whole server with pg_basebackup, `dump` exports its databases with pg_dump, and
 * `snapshot` copies the whole server at the file system level.
 */
export type BackupMethod = 'base' | 'dump' | 'snapshot';

/** Whether the method produces a physical backup, on which WAL can be replayed. */
export const isPhysicalBackup = (method: BackupMethod): boolean => method !== 'dump';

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
  /** See `Backup`. */
  readonly primaryVersion?: string;
}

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
