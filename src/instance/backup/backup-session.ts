/**
 * The session that keeps PostgreSQL in backup mode (manual: "Making a Base Backup Using the
 * Low-Level API"). If it disconnects, PostgreSQL aborts the backup, so no cleanup is needed.
 */
import { LocalConnection } from '../../adapters/postgres/local-connection';
import {
  BACKUP_GOES_ON,
  BEGIN_BACKUP,
  CHECKPOINT,
  END_BACKUP,
  HOLD_WAL,
  TIMELINE,
} from '../../adapters/postgres/sql';
import { parseBackupLabel, type LabelStart } from '../../core/backup/snapshot';
import { OperatingError } from '../../core/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { type Machine } from '../../core/postgres/settings';

/** A checkpoint can take a long time after heavy writes. */
const BEGIN_TIMEOUT_MS = 60 * 60_000;
const TIMEOUT_MS = 60_000;

export interface EndedBackup {
  /** Content of `backup_label`, which must be written to the copy verbatim. */
  readonly label: string;
  /** The server's tablespace locations. */
  readonly tablespaceMap: string;
  readonly start: LabelStart;
  readonly stopLsn: Lsn;
  /** The server's timeline immediately after the backup ended. */
  readonly timeline: number;
}

export class BackupSession {
  readonly #connection: LocalConnection;
  readonly #attempted: string;
  #isStandby = false;

  constructor({ socketDirectory, port }: Machine, attempted: string) {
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
    await this.#connection.query(CHECKPOINT, { timeoutMs: BEGIN_TIMEOUT_MS });
    await this.#one(HOLD_WAL);
    this.#isStandby = await this.#look();
    await this.#one(BEGIN_BACKUP, [label], BEGIN_TIMEOUT_MS);
  }

  /** Throws if the backup has become invalid, so that copying stops early. */
  async demandGoingOn(): Promise<void> {
    const isStandby = await this.#look();
    if (isStandby === this.#isStandby) return;
    throw new Error('the standby was promoted during online backup');
  }

  /** Leaves backup mode. Throws PostgreSQL's error if the backup is invalid. */
  async end(): Promise<EndedBackup> {
    await this.demandGoingOn();
    const ended = await this.#one<Record<'lsn' | 'label' | 'tablespaces', string>>(END_BACKUP);
    const { timeline } = await this.#one<{ readonly timeline: number }>(TIMELINE);
    const start = parseBackupLabel(ended.label);
    if (start === null) throw new Error(`the backup label contains no start LSN: ${ended.label}`);
    const { label, lsn: stopLsn, tablespaces: tablespaceMap } = ended;
    return { label, tablespaceMap, start, stopLsn, timeline };
  }

  close(): void {
    this.#connection.close();
  }

  /**
   * Returns whether the server is a standby. Throws if the session was lost: the connection reopens
   * automatically, but no longer holds the slot.
   */
  async #look(): Promise<boolean> {
    const looking = this.#one<Record<'isHeld' | 'isStandby', boolean>>(BACKUP_GOES_ON);
    const { isHeld, isStandby } = await looking.catch((error: unknown) => {
      throw this.#lost(error);
    });
    if (isHeld) return isStandby;
    throw this.#lost();
  }

  #lost(cause?: unknown): OperatingError {
    const message =
      `${this.#attempted}: the connection to PostgreSQL was lost. Either the server stopped or crashed, or the WAL ` +
      'written during the backup exceeded max_slot_wal_keep_size. The incomplete backup was discarded. Retry the backup';
    return new OperatingError('transient', 'ConnectionLost', message, cause);
  }

  async #one<Row extends object>(
    text: string,
    values: readonly unknown[] = [],
    timeoutMs = TIMEOUT_MS,
  ): Promise<Row> {
    const [row] = await this.#connection.query<Row>(text, { values, timeoutMs });
    if (row === undefined) throw new Error(`query returned no rows: ${text}`);
    return row;
  }
}
