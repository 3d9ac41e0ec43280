/**
 * Forces a WAL switch so that the current segment is archived, because recovery targets are often
 * only minutes old.
 */
import { type Log } from '../../adapters/log';
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { SWITCH_WAL_SQL, type WalSwitchRow } from '../../adapters/postgres/sql';
import { switchUpstreamWal } from '../../adapters/postgres/upstream-check';
import { type WalEndPosition } from '../../core/backups/archive/archive-lag';
import {
  parseWalSegmentName,
  DEFAULT_WAL_SEGMENT_BYTES,
  segmentEndLsn,
} from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type PostgresReport } from '../../core/model/protocol';
import { type Upstream } from '../../core/postgres/replication-types';
import { type Archive } from '../archive/archive';

export interface WalSegmentSwitcherOptions {
  readonly archive: Pick<Archive, 'untilArchived' | 'database'>;
  readonly postgres: { readonly connection: LocalConnection; readonly report: PostgresReport };
  /** This standby's upstream, or null if unknown. */
  readonly upstream: () => Upstream | null;
  /** The replication role's password. */
  readonly password: () => string;
  readonly log: Log;
}

const QUERY_MAX_MS = 2000;
/** How long to wait for a completed WAL segment to be archived. */
const ARCHIVE_WAIT_TIMEOUT_MS = 20_000;

export class WalSegmentSwitcher {
  readonly #options: WalSegmentSwitcherOptions;

  constructor(options: WalSegmentSwitcherOptions) {
    this.#options = options;
  }

  /**
   * Switches the primary to a new segment and waits until the old one is in the local archive.
   * Returns the time up to which all commits can be restored. On failure, returns null, and a
   * restore is limited to the WAL already archived.
   */
  async archive(): Promise<number | null> {
    const { archive, log } = this.#options;
    const closed = await this.trySwitch();
    if (closed === null) return null;
    const { file, atMs } = closed;
    if (await archive.untilArchived(file, ARCHIVE_WAIT_TIMEOUT_MS)) return atMs;
    log.warn('Timed out waiting for the latest WAL segment to be archived', { file });
    return null;
  }

  /** Switches the primary to a new segment. Returns null on failure. */
  async trySwitch(): Promise<WalSwitchRow | null> {
    return await this.#closeSegment().catch((error: unknown) => {
      this.#options.log.warn('Could not switch to a new WAL segment', {
        error: errorMessage(error),
      });
      return null;
    });
  }

  /**
   * Forces a WAL switch on the primary, and returns a WAL position that covers all transactions
   * committed so far.
   */
  async position(): Promise<WalEndPosition> {
    const segmentBytes = this.#options.archive.database?.segmentBytes ?? DEFAULT_WAL_SEGMENT_BYTES;
    try {
      const segment = parseWalSegmentName((await this.#closeSegment())?.file ?? '', segmentBytes);
      if (segment === null) throw new Error('this server is not connected to a primary');
      return { timeline: segment.timeline, lsn: segmentEndLsn(segment.number, segmentBytes) };
    } catch (error) {
      const message = `could not get the primary's WAL position: ${errorMessage(error)}. Try again when the primary is running`;
      throw new OperatingError('transient', 'PositionUnknown', message, error);
    }
  }

  async #closeSegment(): Promise<WalSwitchRow | null> {
    const { postgres, upstream, password } = this.#options;
    const query = { timeoutMs: QUERY_MAX_MS };
    const { state } = postgres.report;
    const from = upstream();
    if (state === 'standby' && from !== null) return await switchUpstreamWal(from, password());
    if (state !== 'primary') return null;
    const [row] = await postgres.connection.query<WalSwitchRow>(SWITCH_WAL_SQL, query);
    return row ?? null;
  }
}
