/**
 * Keeps the timeline of a standby that was promoted by hand out of the archive. The operator may never
 * learn of that timeline, and can then give its ID to another one. An archive with files from both cannot
 * be restored, and the wrong history is inherited by the server's next promotion.
 */
import { dirname } from 'node:path';
import { pathExists } from '../../adapters/files/missing';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { removeFileDurably, writeFileDurably } from '../../adapters/postgres/durable-files';
import { hasStandbySignal } from '../postgres/data-directory';
import { findNewestWalTimeline } from './remaining-wal';
import { manualPromotionMarkerPath } from './manual-timeline';

export class ManualPromotionGuard {
  /** An assigned primary owns its timeline, regardless of who promoted it. */
  isAssignedPrimary = false;
  readonly #walDirectory: string;
  readonly #updates = new KeyedQueue();
  /** Whether PostgreSQL was started as a standby, and pgswarm has neither promoted nor stopped it. */
  #isStandbyExpected = false;

  constructor(walDirectory: string) {
    this.#walDirectory = walDirectory;
  }

  /** Call this before pgswarm starts or promotes PostgreSQL, and thus accepts its timeline. */
  async expectRole(role: 'primary' | 'standby'): Promise<void> {
    await this.#serialize(async (marker) => {
      this.#isStandbyExpected = role === 'standby';
      await removeFileDurably(marker);
    });
  }

  /**
   * Records a manual promotion, and returns whether there was one. PostgreSQL creates the first segment of
   * the new timeline, then removes `standby.signal`, and only then marks files for archiving (xlog.c,
   * `StartupXLOG`). Call this only while it runs, because pgswarm also removes that file from stopped servers.
   */
  async detect(): Promise<boolean> {
    return await this.#serialize(async (marker) => {
      if (!this.#isStandbyExpected || (await hasStandbySignal(dirname(this.#walDirectory)))) {
        return false;
      }
      if (this.isAssignedPrimary) {
        this.#isStandbyExpected = false;
        await removeFileDurably(marker);
        return false;
      }
      if (await pathExists(marker)) return true;
      // `standby.signal` is also missing from a data directory that has been emptied.
      const timeline = await findNewestWalTimeline(this.#walDirectory);
      if (timeline > 1) await writeFileDurably(marker, `${timeline}\n`);
      return timeline > 1;
    });
  }

  /** Call this after PostgreSQL has exited, before the data directory is changed. */
  async detectAfterStop(): Promise<void> {
    try {
      await this.detect();
    } finally {
      this.#isStandbyExpected = false;
    }
  }

  async #serialize<T>(update: (marker: string) => Promise<T>): Promise<T> {
    const marker = manualPromotionMarkerPath(this.#walDirectory);
    return await this.#updates.run(marker, async () => await update(marker));
  }
}
