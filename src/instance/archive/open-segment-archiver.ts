/**
 * Keeps the archive current by copying the open WAL segment, which PostgreSQL is still writing, up
 * to the server's latest LSN.
 */
import { readdir } from 'node:fs/promises';
import { join } from 'node:path';
import {
  archiveLagMs,
  updateUnarchivedWalSamples,
  type WalEndPosition,
  type WalPositionSample,
} from '../../core/backups/archive/archive-lag';
import {
  segmentFile,
  segmentFileEndLsn,
  formatSegmentName,
  parseWalFileName,
  segmentNumberAtLsn,
  segmentNumberBeforeLsn,
} from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import {
  comparePositions,
  hasMoved,
  hasReached,
  latestPosition,
  type Position,
} from '../../core/postgres/position';
import { type ArchiveStore } from './archive-store';
import { type Archiver, type ArchivingFailure } from './archiver';
import { type TimelineHistoryCache } from './histories';
import {
  OpenSegmentCopier,
  type OpenSegmentCopierOptions,
  type OpenSegmentDamage,
} from './open-segment';
import { archiveUnmarkedSegments } from './remaining-wal';

export interface OpenSegmentArchiverOptions extends OpenSegmentCopierOptions {
  readonly store: OpenSegmentCopierOptions['store'] &
    Pick<ArchiveStore, 'checker' | 'open' | 'put'>;
  readonly archiver: Pick<Archiver, 'state' | 'isQuiet' | 'archiveReadyFiles'>;
  readonly histories: Pick<TimelineHistoryCache, 'tryLoad'>;
  /** Makes the primary complete its current segment. Returns null on failure. */
  readonly switchWal?: () => Promise<unknown>;
}

/** A WAL position and a time (ISO 8601) at which the server had reached it. */
export interface TimestampedWalPosition extends WalEndPosition {
  readonly at: string;
}

/** The assumed age of an observed LSN. The LSN is polled only once a second. */
const OBSERVED_AGO_MS = 1500;
/** A standby can report a position shortly before its file has that WAL. */
const DAMAGE_CERTAIN_AFTER_MS = 5000;

export class OpenSegmentArchiver {
  readonly #options: OpenSegmentArchiverOptions;
  readonly #segment: OpenSegmentCopier;
  /** The timeline whose history files are known to be archived. */
  #archivedTimeline = 1;
  /** The last segment whose unmarked predecessors have been archived. */
  #checkedSegment: string | null = null;
  #unarchived: readonly WalPositionSample[] = [];
  #damage: (OpenSegmentDamage & { readonly sinceMs: number }) | null = null;
  #switchedSegment: string | null = null;
  #failure: ArchivingFailure | null = null;
  #observed: TimestampedWalPosition | null = null;
  #copied: TimestampedWalPosition | null = null;
  #archived: TimestampedWalPosition | null = null;

  constructor(options: OpenSegmentArchiverOptions) {
    this.#options = options;
    this.#segment = new OpenSegmentCopier(options);
  }

  /** The archived part of the open segment, or null if there is none. */
  get segment(): OpenSegmentCopier['copied'] {
    return this.#segment.copied;
  }

  /** The position up to which the open segment is archived. */
  get copied(): TimestampedWalPosition | null {
    return this.#segment.end === null ? null : this.#copied;
  }

  /** The last observed position that is in the archive, in either an open or a complete segment. */
  get archived(): TimestampedWalPosition | null {
    return this.#archived !== null && this.#contains(this.#archived) ? this.#archived : null;
  }

  get hasObservedServer(): boolean {
    return this.#observed !== null;
  }

  get failure(): ArchivingFailure | null {
    return this.#failure;
  }

  /**
   * Records the server's position and returns the age of the oldest unarchived WAL. This method
   * performs no I/O, so it reports the growing lag even while the archive volume hangs.
   */
  measureLagMs(end: WalEndPosition | null): number {
    const nowMs = performance.now();
    if (end !== null) this.#observe(end);
    const archived = this.#observed === null ? null : this.#archivedEnd(this.#observed);
    this.#unarchived = updateUnarchivedWalSamples(this.#unarchived, { end, archived, nowMs });
    return Math.round(archiveLagMs(this.#unarchived, nowMs));
  }

  #contains(position: WalEndPosition): boolean {
    return hasReached(this.#archivedEnd(position), position, { diverged: false, unknown: false });
  }

  #observe(end: WalEndPosition): void {
    if (end.timeline !== this.#observed?.timeline) {
      // A restore or a rewind moves the position backward, and the abandoned WAL is never archived.
      this.#unarchived = this.#unarchived.slice(0, 1).map(({ atMs }) => ({ ...end, atMs }));
    } else if (!hasMoved(this.#observed, end, 'lsn')) return;
    this.#observed = { ...end, at: new Date(Date.now() - OBSERVED_AGO_MS).toISOString() };
  }

  /** Forces a full copy of the open segment. Must be called before PostgreSQL starts. */
  reset(): void {
    this.#segment.reset();
  }

  /**
   * Archives the open segment up to `end`. The copy is skipped while archiving is paused, and
   * during a role change, when it would compete with PostgreSQL for disk I/O.
   */
  async follow(end: WalEndPosition | null): Promise<void> {
    this.measureLagMs(end);
    const { archiver } = this.#options;
    const isPaused = archiver.state.pausedForMs !== null;
    if (archiver.isQuiet) return;
    if (isPaused) await this.#segment.verify();
    else if (end === null) await this.#segment.repair();
    else await this.#copy(end, this.#observed);
  }

  async #copy(end: WalEndPosition, observed: TimestampedWalPosition | null): Promise<void> {
    try {
      await this.#options.store.open();
      await this.#archiveHistories(end.timeline);
      await this.#archiveUnmarked(end);
      await this.#handleDamage(await this.#segment.follow(end));
      const bytes = comparePositions(this.#segment.end, end, { diverged: null, unknown: null });
      if (bytes === 0) this.#copied = observed;
      // Do not wait for PostgreSQL's archiver, which sleeps for up to a minute after a failure.
      else await this.#options.archiver.archiveReadyFiles();
      if (this.#contains(end)) this.#archived = observed;
      this.#failure = null;
    } catch (error) {
      const reason = error instanceof OperatingError ? error.code : 'ArchiveFailed';
      const sinceMs = this.#failure?.sinceMs ?? Date.now();
      this.#failure = { file: end.lsn, reason, message: errorMessage(error), sinceMs };
      throw error;
    }
  }

  /**
   * Throws if the damage lasts. The segment is then completed, because only a complete segment can be
   * replaced from another server, and no later WAL is archived before that.
   */
  async #handleDamage(damage: OpenSegmentDamage | null): Promise<void> {
    if (damage?.file.segment !== this.#damage?.file.segment) {
      this.#damage = damage === null ? null : { ...damage, sinceMs: performance.now() };
    }
    if (this.#damage === null) return;
    const { file, bytes, because, sinceMs } = this.#damage;
    if (performance.now() - sinceMs < DAMAGE_CERTAIN_AFTER_MS) return;
    await this.#options.store.noteDamage(file, bytes);
    if (this.#switchedSegment !== file.segment && (await this.#options.switchWal?.()) != null) {
      this.#switchedSegment = file.segment;
    }
    const message = `could not archive open WAL segment ${file.segment}: ${because}. Check the data volume and the kernel log`;
    throw new OperatingError('transient', 'WalDamaged', message);
  }

  /**
   * Archives the missing history files that a restore needs to reach the current
   * timeline. PostgreSQL archives only the history files that it creates, not those received
   * through a clone, rewind or switchover.
   */
  async #archiveHistories(timeline: number): Promise<void> {
    const { store, histories, walDirectory } = this.#options;
    if (timeline === this.#archivedTimeline) return;
    for (const name of await readdir(walDirectory)) {
      const file = parseWalFileName(name);
      if (file?.kind !== 'history' || file.timeline > timeline || store.has(file)) continue;
      await store.put(file, join(walDirectory, name));
      await histories.tryLoad(store, file, join(walDirectory, name));
    }
    if (store.has({ kind: 'history', timeline })) this.#archivedTimeline = timeline;
  }

  /** Checks once for each segment that the server enters, because only then can one be left unmarked. */
  async #archiveUnmarked({ timeline, lsn }: WalEndPosition): Promise<void> {
    const { segmentBytes } = this.#options;
    const current = { timeline, number: segmentNumberAtLsn(lsn, segmentBytes) };
    const name = formatSegmentName(current, segmentBytes);
    if (name === this.#checkedSegment) return;
    await archiveUnmarkedSegments(current, this.#options);
    this.#checkedSegment = name;
  }

  /**
   * Returns the position up to which the given timeline is archived. Positions on other timelines are
   * ignored, because after a restore they may be ahead of the server.
   */
  #archivedEnd({ timeline, lsn }: WalEndPosition): Position | null {
    const { archiver, store, segmentBytes } = this.#options;
    const { lastArchived, failure } = archiver.state;
    const number = segmentNumberBeforeLsn(lsn, segmentBytes);
    const file = segmentFile({ timeline, number }, segmentBytes);
    if (failure === null && store.has(file)) return { timeline, lsn };
    const open = this.#segment.end;
    const whole = store.isInvalid(file) ? '' : (lastArchived?.file ?? '');
    const wholeLsn =
      parseWalFileName(whole)?.timeline === timeline
        ? segmentFileEndLsn(whole, segmentBytes)
        : null;
    const ends = open?.timeline === timeline ? [open] : [];
    return wholeLsn === null
      ? (ends[0] ?? null)
      : latestPosition({ timeline, lsn: wholeLsn }, ...ends);
  }
}
