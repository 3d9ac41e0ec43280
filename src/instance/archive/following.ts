/** Keeps the archive up with its server: looks how far that is, and copies the segment in use up to there. */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import { behindMs, unarchived, type WalEnd, type Written } from '../../core/archive/behind';
import {
  endOfSegment,
  nameOfSegment,
  parseWalFile,
  segmentBefore,
} from '../../core/archive/wal-files';
import { messageOf, OperatingError } from '../../core/errors';
import { furthestLsn, type Lsn } from '../../core/postgres/lsn';
import { type ArchiveStore } from './archive-store';
import { type Archiver, type ArchivingFailure } from './archiver';
import { type KnownHistories } from './histories';
import { OpenSegment, type OpenSegmentOptions } from './open-segment';

export interface FollowingOptions extends OpenSegmentOptions {
  readonly store: Pick<ArchiveStore, 'directory' | 'has' | 'open' | 'put'>;
  readonly archiver: Pick<Archiver, 'state' | 'isQuiet' | 'goAhead'>;
  readonly histories: Pick<KnownHistories, 'learnIfPossible'>;
}

/** A position, and a moment (ISO 8601) at which the server had it. */
export interface Reached extends WalEnd {
  readonly at: string;
}

/** PostgreSQL is asked once a second how far it is. */
const OBSERVED_AGO_MS = 1500;

export class Following {
  readonly #options: FollowingOptions;
  readonly #segment: OpenSegment;
  /** The timeline whose history files are known to be archived. */
  #archivedTimeline = 1;
  #unarchived: readonly Written[] = [];
  #trouble: ArchivingFailure | null = null;
  #seen: Reached | null = null;
  #copied: Reached | null = null;

  constructor(options: FollowingOptions) {
    this.#options = options;
    this.#segment = new OpenSegment(options);
  }

  /** What is stored of the segment in use; null: nothing. */
  get segment(): OpenSegment['copied'] {
    return this.#segment.copied;
  }

  /** Up to here the archive has the segment in use. */
  get copied(): Reached | null {
    return this.#copied;
  }

  get trouble(): ArchivingFailure | null {
    return this.#trouble;
  }

  /**
   * Records the server's position and returns the age of the oldest unarchived WAL. It does no I/O,
   * so the lag keeps growing while the archive volume hangs.
   */
  measureLagMs(end: WalEnd | null): number {
    const nowMs = performance.now();
    if (end !== null) this.#observe(end);
    const archivedLsn = this.#seen === null ? null : this.#archivedLsn(this.#seen);
    this.#unarchived = unarchived(this.#unarchived, { end, archivedLsn, nowMs });
    return Math.round(behindMs(this.#unarchived, nowMs));
  }

  #observe(end: WalEnd): void {
    if (end.timeline !== this.#seen?.timeline) {
      // A restore or a rewind moves the position backward, and the abandoned WAL is never archived.
      this.#unarchived = this.#unarchived.slice(0, 1).map(({ atMs }) => ({ lsn: end.lsn, atMs }));
    } else if (end.lsn === this.#seen.lsn) return;
    this.#seen = { ...end, at: new Date(Date.now() - OBSERVED_AGO_MS).toISOString() };
  }

  /** PostgreSQL is about to be started. */
  beginAnew(): void {
    this.#segment.beginAnew();
  }

  /** While a role changes the disk is PostgreSQL's, and a volume that is being looked after is left alone. */
  async follow(end: WalEnd | null): Promise<void> {
    this.measureLagMs(end);
    const { archiver } = this.#options;
    const isPaused = archiver.state.pausedForMs !== null;
    if (end !== null && !isPaused && !archiver.isQuiet) await this.#copy(end, this.#seen);
  }

  async #copy(end: WalEnd, seen: Reached | null): Promise<void> {
    try {
      await this.#options.store.open();
      await this.#archiveHistories(end.timeline);
      await this.#segment.follow(end);
      if (this.#segment.end?.lsn === end.lsn) this.#copied = seen;
      // After a failure PostgreSQL's archiver waits for up to a minute.
      else await this.#options.archiver.goAhead();
      this.#trouble = null;
    } catch (error) {
      const before = this.#trouble;
      const reason = error instanceof OperatingError ? error.code : 'ArchiveFailed';
      const sinceMs = before?.sinceMs ?? Date.now();
      this.#trouble = { file: end.lsn, reason, message: messageOf(error), sinceMs };
      throw error;
    }
  }

  /**
   * PostgreSQL archives only the history files that it writes itself, not those that arrive with a
   * clone, a rewind or a switchover. Without them, a restore cannot reach the current timeline.
   */
  async #archiveHistories(timeline: number): Promise<void> {
    const { store, histories, walDirectory } = this.#options;
    if (timeline === this.#archivedTimeline) return;
    for (const name of await readdir(walDirectory)) {
      const file = parseWalFile(name);
      if (file?.kind !== 'history' || file.timeline > timeline || store.has(file)) continue;
      await store.put(file, join(walDirectory, name));
      await histories.learnIfPossible(file, join(walDirectory, name));
    }
    if (store.has({ kind: 'history', timeline })) this.#archivedTimeline = timeline;
  }

  /** Positions on other timelines are ignored: after a restore, they may be ahead of the server. */
  #archivedLsn({ timeline, lsn }: WalEnd): Lsn | null {
    const { archiver, store, segmentBytes } = this.#options;
    const { lastArchived, failure } = archiver.state;
    const segment = nameOfSegment(
      { timeline, number: segmentBefore(lsn, segmentBytes) },
      segmentBytes,
    );
    if (failure === null && store.has({ kind: 'segment', timeline, segment })) return lsn;
    const open = this.#segment.end;
    const whole = lastArchived?.file ?? '';
    return furthestLsn([
      open?.timeline === timeline ? open.lsn : null,
      parseWalFile(whole)?.timeline === timeline ? endOfSegment(whole, segmentBytes) : null,
    ]);
  }
}
