/**
 * The session that keeps PostgreSQL in backup mode (PostgreSQL manual: "Making a Base Backup Using
 * the Low-Level API"). If the session disconnects, PostgreSQL aborts the backup, so no cleanup is
 * needed.
 */
import { LocalConnection } from '../../adapters/postgres/local-connection';
import {
  BACKUP_SESSION_STATE_SQL,
  START_BACKUP_SQL,
  CHECKPOINT_SQL,
  STOP_BACKUP_SQL,
  CREATE_BACKUP_SLOT_SQL,
  BACKUP_END_TIMELINE_SQL,
} from '../../adapters/postgres/sql';
import { parseBackupLabel, type BackupStartPosition } from '../../core/backups/snapshot';
import { OperatingError } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { type ServerEnvironment } from '../../core/databases/settings';

/**
 * The timeout for starting a backup. It is long because the checkpoint can be slow after heavy
 * writes.
 */
const BEGIN_TIMEOUT_MS = 60 * 60_000;
const TIMEOUT_MS = 60_000;

export interface BackupStopResult {
  /** The contents of `backup_label`, which must be written to the backup verbatim. */
  readonly label: string;
  /** The contents of `tablespace_map`, which lists the server's tablespace locations. */
  readonly tablespaceMap: string;
  readonly start: BackupStartPosition;
  readonly stopLsn: Lsn;
  /** The server's timeline immediately after the backup ended. */
  readonly timeline: number;
}

export class BackupSession {
  readonly #connection: LocalConnection;
  readonly #attempted: string;
  #isStandby = false;

  constructor({ socketDirectory, port }: ServerEnvironment, attempted: string) {
    this.#connection = new LocalConnection({ socketDirectory, port });
    this.#attempted = attempted;
  }

  /**
   * Enters backup mode, after which files may be copied. The required WAL is retained until
   * `close`.
   */
  async begin(label: string): Promise<void> {
    // A new slot retains WAL from the last checkpoint, which may be more than
    // `max_slot_wal_keep_size` behind. The backup's own checkpoint would then invalidate the slot
    // and terminate this session, so checkpoint first.
    await this.#connection.query(CHECKPOINT_SQL, { timeoutMs: BEGIN_TIMEOUT_MS });
    await this.#queryRow(CREATE_BACKUP_SLOT_SQL);
    this.#isStandby = await this.#checkSession();
    await this.#queryRow(START_BACKUP_SQL, [label], BEGIN_TIMEOUT_MS);
  }

  /** Throws if the backup has become invalid, so that copying stops early. */
  async assertStillValid(): Promise<void> {
    const isStandby = await this.#checkSession();
    if (isStandby === this.#isStandby) return;
    throw new Error('the standby was promoted during online backup');
  }

  /** Leaves backup mode. Throws PostgreSQL's error if the backup is invalid. */
  async end(): Promise<BackupStopResult> {
    await this.assertStillValid();
    const ended =
      await this.#queryRow<Record<'lsn' | 'label' | 'tablespaces', string>>(STOP_BACKUP_SQL);
    const { timeline } = await this.#queryRow<{ readonly timeline: number }>(
      BACKUP_END_TIMELINE_SQL,
    );
    const start = parseBackupLabel(ended.label);
    if (start === null) throw new Error(`the backup label contains no start LSN: ${ended.label}`);
    const { label, lsn: stopLsn, tablespaces: tablespaceMap } = ended;
    return { label, tablespaceMap, start, stopLsn, timeline };
  }

  close(): void {
    this.#connection.close();
  }

  /**
   * Returns whether the server is a standby. Throws if the backup session was lost. The connection
   * reopens automatically in that case, but the new session does not hold the backup's replication
   * slot.
   */
  async #checkSession(): Promise<boolean> {
    const query = this.#queryRow<Record<'isHeld' | 'isStandby', boolean>>(BACKUP_SESSION_STATE_SQL);
    const { isHeld, isStandby } = await query.catch((error: unknown) => {
      throw this.#connectionLostError(error);
    });
    if (isHeld) return isStandby;
    throw this.#connectionLostError();
  }

  #connectionLostError(cause?: unknown): OperatingError {
    const message =
      `${this.#attempted}: the connection to PostgreSQL was lost. Either the server stopped or crashed, or the WAL ` +
      'written during the backup exceeded max_slot_wal_keep_size. The incomplete backup was discarded. Retry the backup';
    return new OperatingError('transient', 'ConnectionLost', message, cause);
  }

  async #queryRow<Row extends object>(
    text: string,
    values: readonly unknown[] = [],
    timeoutMs = TIMEOUT_MS,
  ): Promise<Row> {
    const [row] = await this.#connection.query<Row>(text, { values, timeoutMs });
    if (row === undefined) throw new Error(`query returned no rows: ${text}`);
    return row;
  }
}
