/**
 * Tracks the timeline of a running standby when there is no WAL receiver from which to read the
 * timeline.
 */
import { type Log } from '../../adapters/log';
import { type RunningServerReport } from '../../adapters/postgres/observe';
import { errorMessage } from '../../core/base/errors';
import { type Lsn } from '../../core/postgres/lsn';

export class ReplayTimelineTracker {
  readonly #query: () => Promise<number>;
  readonly #log: Pick<Log, 'warn'>;
  /** The last result. The timeline cannot change unless replay advances. */
  #known: { readonly replayedLsn: Lsn; readonly timeline: number } | null = null;
  #lastError: string | null = null;

  constructor(query: () => Promise<number>, log: Pick<Log, 'warn'>) {
    this.#query = query;
    this.#log = log;
  }

  /**
   * Returns the server's timeline. If the query fails, the result is the control file's timeline,
   * which is a lower bound, and the next call retries.
   */
  async resolve(running: RunningServerReport): Promise<number> {
    if (running.state !== 'standby' || running.receiver !== null) return running.timeline;
    try {
      return Math.max(running.timeline, await this.findAt(running.replayedLsn));
    } catch (cause) {
      const error = errorMessage(cause);
      if (error !== this.#lastError) {
        this.#log.warn(
          'Could not query the replay timeline; the reported timeline may be outdated',
          { error },
        );
      }
      this.#lastError = error;
      return running.timeline;
    }
  }

  /** Returns the timeline that is being replayed. */
  async findAt(replayedLsn: Lsn): Promise<number> {
    if (this.#known?.replayedLsn !== replayedLsn) {
      this.#known = { replayedLsn, timeline: await this.#query() };
    }
    this.#lastError = null;
    return this.#known.timeline;
  }
}
