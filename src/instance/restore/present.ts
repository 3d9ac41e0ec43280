/** The newest WAL, which is in a segment that is still in use: what is wanted back is often of the last minutes. */
import { type Log } from '../../adapters/log';
import { type LocalConnection } from '../../adapters/postgres/local-connection';
import { SWITCH_WAL, type SwitchRow } from '../../adapters/postgres/sql';
import { closeSegmentOf } from '../../adapters/postgres/upstream-check';
import { type WalEnd } from '../../core/archive/behind';
import { parseSegment, SEGMENT_BYTES_DEFAULT, segmentEnd } from '../../core/archive/wal-files';
import { messageOf, OperatingError } from '../../core/errors';
import { type PostgresReport, type Upstream } from '../../core/protocol';
import { type Archive } from '../archive/archive';

export interface PresentOptions {
  readonly archive: Pick<Archive, 'untilArchived' | 'database'>;
  readonly postgres: { readonly connection: LocalConnection; readonly report: PostgresReport };
  /** Whom this server follows as a standby; null when unknown. */
  readonly upstream: () => Upstream | null;
  /** Of the replication role. */
  readonly password: () => string;
  readonly log: Log;
}

const QUERY_MAX_MS = 2000;
/** A segment that was just closed is archived by then, or its archive does not work. */
const ARCHIVED_MAX_MS = 20_000;

export class Present {
  readonly #options: PresentOptions;

  constructor(options: PresentOptions) {
    this.#options = options;
  }

  /**
   * Has the primary close its segment, and returns when it is in this server's archive: whatever was
   * committed until the moment that it returns can be restored. Without success it returns null, and
   * the archive leads as far as it does.
   */
  async archive(): Promise<number | null> {
    const { archive, log } = this.#options;
    try {
      const closed = await this.#closeSegment();
      if (closed === null) return null;
      const { file, atMs } = closed;
      if (await archive.untilArchived(file, ARCHIVED_MAX_MS)) return atMs;
      log.warn('The newest WAL is not archived yet', { file });
    } catch (error) {
      log.warn('The segment in use cannot be closed', { error: messageOf(error) });
    }
    return null;
  }

  /** Switches the primary to a new segment, and returns a position after all of its commits so far. */
  async position(): Promise<WalEnd> {
    const segmentBytes = this.#options.archive.database?.segmentBytes ?? SEGMENT_BYTES_DEFAULT;
    try {
      const segment = parseSegment((await this.#closeSegment())?.file ?? '', segmentBytes);
      if (segment === null) throw new Error('this server is not connected to a primary');
      return { timeline: segment.timeline, lsn: segmentEnd(segment.number, segmentBytes) };
    } catch (error) {
      const message = `could not get the WAL position of the primary: ${messageOf(error)}. Repeat the drill when the primary is running`;
      throw new OperatingError('transient', 'PositionUnknown', message, error);
    }
  }

  async #closeSegment(): Promise<SwitchRow | null> {
    const { postgres, upstream, password } = this.#options;
    const query = { timeoutMs: QUERY_MAX_MS };
    const { state } = postgres.report;
    const from = upstream();
    if (state === 'standby' && from !== null) return await closeSegmentOf(from, password());
    if (state !== 'primary') return null;
    const [row] = await postgres.connection.query<SwitchRow>(SWITCH_WAL, query);
    return row ?? null;
  }
}
