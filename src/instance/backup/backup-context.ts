/** Input and result types shared by all backup methods. */
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { type Backup, type BackupInstruction } from '../../core/model/types/backup';
import { type BackupFileEntry } from '../../core/backups/file-list';
import { type ServerEnvironment } from '../../core/databases/settings';
import { type BackupCatalogue, type StoredBackup } from './catalogue';

/** The server to back up, and the metadata recorded with the backup. */
export interface BackupSource {
  readonly cluster: string;
  readonly machine: ServerEnvironment;
  /** The directory that contains the PostgreSQL binaries. If empty, they are looked up in PATH. */
  readonly binDirectory: string;
  readonly dataDirectory: string;
  /** A dedicated connection, because pg_database_size can be slow. */
  readonly connection: Pick<LocalConnection, 'query'>;
  /** The cluster's spec document. */
  readonly spec: unknown;
}

export interface TakeBackupOptions {
  readonly order: BackupInstruction;
  readonly source: BackupSource;
  readonly catalogue: BackupCatalogue;
  readonly signal: AbortSignal;
  readonly onProgress: (percent: number) => void;
}

/** The context passed to each backup method. */
export interface BackupContext extends TakeBackupOptions {
  /** The parent of an incremental backup, or null for a full backup. */
  readonly parent: StoredBackup | null;
  /** Prefix for error messages. */
  readonly attempted: string;
}

/** Describes the files that a backup method has written and synced. */
export interface BackupOutput extends Pick<
  Backup,
  'wal' | 'format' | 'compression' | 'omittedUnlogged' | 'unpackedBytes'
> {
  /** Files whose SHA-256 is already known, by path relative to the backup directory. */
  readonly known: ReadonlyMap<string, BackupFileEntry>;
  /** A note about the backup's limitations, shown to users. */
  readonly remark?: string;
  /** The result of the verification, if it ran while the backup was written. */
  readonly problem?: string | null;
}
