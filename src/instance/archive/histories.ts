/**
 * Tracks the timeline histories of this server and its peers, and uses them to decide which
 * segments PostgreSQL may replay.
 */
import { randomUUID } from 'node:crypto';
import { readdir, readFile, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import { type Log } from '../../adapters/log';
import { writeFileDurably } from '../../adapters/postgres/durable-files';
import {
  parseWalSegmentName,
  formatWalFileName,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { isSegmentInTimelineHistory } from '../../core/backups/archive/lineage-segments';
import { errorMessage } from '../../core/base/errors';
import { timelineHistoryDirectory } from '../../core/databases/settings';
import {
  findTimelineHistory,
  newestTimelineHistory,
  parseTimelineHistory,
  timelineHistoryFileName,
  type TimelineHistory,
  type TimelineHistoryFiles,
} from '../../core/postgres/timelines';
import { type TimelineHistoryEntry } from '../../core/postgres/replication-types';
import { type ArchiveStore } from './archive-store';
import { type PeerArchives } from './peer-archives';

export interface TimelineHistoryCacheOptions {
  /**
   * Path of the WAL socket. PostgreSQL's requests for history files are served from a directory
   * next to the socket.
   */
  readonly socket: string;
  readonly spoolDirectory: string;
  readonly peers: Pick<PeerArchives, 'walInventories'>;
  readonly log: Log;
}

/** Identifies the store, and thus the database system, that a history file belongs to. */
type StoreIdentity = Pick<ArchiveStore, 'directory'>;

export class TimelineHistoryCache {
  readonly #options: TimelineHistoryCacheOptions;
  #own: TimelineHistoryFiles = {};
  /** The value of `ArchiveStore.revision` at the last scan for history files. */
  #scannedRevision: string | null = null;
  #upstream: TimelineHistory | null = null;
  /**
   * Whether PostgreSQL can read the history file of each known timeline. A hidden file is kept on
   * disk under a different name, because the files' total size grows quadratically.
   */
  readonly #isPublished = new Map<number, boolean>();
  /** The history entries, which are shared because each history repeats those of its ancestors. */
  readonly #entries = new Map<string, TimelineHistoryEntry>();
  readonly #retired = new WeakSet<StoreIdentity>();
  #scanning: Promise<void> | null = null;
  #limit: number | null = null;
  #isUnlimited = false;
  readonly #serialize = pLimit(1);
  #joined: { readonly parts: readonly TimelineHistoryFiles[]; readonly all: TimelineHistoryFiles } =
    {
      parts: [],
      all: {},
    };

  constructor(options: TimelineHistoryCacheOptions) {
    this.#options = options;
  }

  /** Until then, the archive seems to have only the first timeline. */
  get wasRead(): boolean {
    return this.#scannedRevision !== null;
  }

  get own(): TimelineHistoryFiles {
    return this.#own;
  }

  /** Local and peer histories, merged. Returns the same object until one of them changes. */
  get all(): TimelineHistoryFiles {
    const parts = [
      ...this.#options.peers.walInventories.map(({ histories }) => histories),
      this.#own,
    ];
    const before = this.#joined.parts;
    const isKnown =
      parts.length === before.length && parts.every((part, index) => part === before[index]);
    if (!isKnown) {
      this.#joined = { parts, all: Object.assign({}, ...parts) as TimelineHistoryFiles };
    }
    return this.#joined.all;
  }

  /**
   * Clears the cached histories, and ignores further files from `previous`, which background work may
   * still be reading. Must be called when the database system changes.
   */
  forget(previous: StoreIdentity | undefined): void {
    if (previous !== undefined) this.#retired.add(previous);
    this.#own = {};
    this.#upstream = null;
    this.#isPublished.clear();
    this.#entries.clear();
    this.#scannedRevision = null;
  }

  /** Like `forget`, and also removes the files that PostgreSQL reads. */
  async discard(previous: StoreIdentity | undefined): Promise<void> {
    this.forget(previous);
    const directory = timelineHistoryDirectory(this.#options.socket);
    await this.#serialize(async () => {
      // A file that was being written has been cached meanwhile.
      this.forget(previous);
      for (const name of await readdir(directory)) await rm(join(directory, name), { force: true });
    });
  }

  /** Records the upstream's history, which may not have reached any archive yet. */
  follow(upstream: TimelineHistory | null): void {
    this.#upstream = upstream;
  }

  /**
   * Hides the timelines above `limit`. PostgreSQL follows the highest timeline that has a history
   * file, even if the primary is on a different one.
   */
  limitTimeline(limit: number | null): void {
    if (limit === this.#limit) return;
    this.#limit = limit;
    this.publish().catch((error: unknown) => {
      this.#options.log.warn('Could not update the timeline history files for PostgreSQL', {
        error: errorMessage(error),
      });
    });
  }

  /**
   * Removes the timeline limit while `promote` runs, so that PostgreSQL picks an unused timeline
   * ID.
   */
  async withoutTimelineLimit(promote: () => Promise<void>): Promise<void> {
    this.#isUnlimited = true;
    try {
      await this.publish();
      await promote();
    } finally {
      this.#isUnlimited = false;
    }
  }

  /**
   * Updates the history files that are visible to PostgreSQL according to the current timeline
   * limit.
   */
  async publish(): Promise<void> {
    await this.#serialize(async () => {
      for (const [timeline, wasVisible] of this.#isPublished) {
        const isVisible = this.#isVisible(timeline);
        if (isVisible === wasVisible) continue;
        await rename(this.#pathOf(timeline, wasVisible), this.#pathOf(timeline, isVisible));
        this.#isPublished.set(timeline, isVisible);
      }
    });
  }

  /** Whether a file may be served to the local PostgreSQL server. */
  mayReplay(file: WalFile, segmentBytes: number): boolean {
    const segment = parseWalSegmentName(formatWalFileName(file), segmentBytes);
    const upstream = this.#upstream;
    const isEarlier = segment !== null && upstream !== null && file.timeline < upstream.timeline;
    if (isEarlier && !isSegmentInTimelineHistory(segment, upstream, segmentBytes)) return false;
    if (this.#limit === null) return this.isInHistory(file, segmentBytes);
    if (file.timeline > this.#limit) return false;
    const lineage = findTimelineHistory(this.#limit, this.all);
    return segment === null || lineage === null
      ? this.isInHistory(file, segmentBytes)
      : isSegmentInTimelineHistory(segment, lineage, segmentBytes);
  }

  isInHistory(file: WalFile, segmentBytes: number): boolean {
    const segment = parseWalSegmentName(formatWalFileName(file), segmentBytes);
    if (segment === null) return true;
    return isSegmentInTimelineHistory(segment, newestTimelineHistory(this.all), segmentBytes);
  }

  /** Loads any archived timeline history files that are not cached yet. */
  async read(store: ArchiveStore): Promise<void> {
    // Share a running scan, because several workers start at the same time.
    while (this.#scanning !== null) await this.#scanning;
    if (this.#scannedRevision === store.revision) return;
    this.#scanning = this.#scan(store).finally(() => {
      this.#scanning = null;
    });
    await this.#scanning;
  }

  /** Loads the newest file first, because it determines which segments may be replayed. */
  async #scan(store: ArchiveStore): Promise<void> {
    const { revision } = store;
    for (const { file } of store.historyFiles().toReversed()) {
      if (file.timeline in this.#own) continue;
      const name = `${formatWalFileName(file)}.${randomUUID()}.read`;
      const path = join(this.#options.spoolDirectory, name);
      try {
        if (await store.get(file, path)) await this.load(store, file, path);
      } finally {
        await rm(path, { force: true });
      }
    }
    if (!this.#retired.has(store)) this.#scannedRevision = revision;
  }

  /**
   * Loads a history file, logging any error instead of throwing it. The file is already archived,
   * so the next scan retries a failed load.
   */
  async tryLoad(store: StoreIdentity, file: WalFile, path: string): Promise<void> {
    await this.load(store, file, path).catch((error: unknown) => {
      const fields = { file: formatWalFileName(file), error: errorMessage(error) };
      this.#options.log.warn('Could not load a timeline history file; will retry', fields);
    });
  }

  /**
   * Loads a history file and ignores other files. Updates are serialized, because scans can run
   * concurrently.
   */
  async load(store: StoreIdentity, file: WalFile, path: string): Promise<void> {
    if (file.kind !== 'history') return;
    const text = await readFile(path, 'utf8');
    await this.#serialize(async () => {
      if (!this.#retired.has(store)) await this.#add(file, text);
    });
  }

  #isVisible(timeline: number): boolean {
    return this.#isUnlimited || timeline <= (this.#limit ?? Infinity);
  }

  #pathOf(timeline: number, isVisible: boolean): string {
    const name = `${timelineHistoryFileName(timeline)}${isVisible ? '' : '.hidden'}`;
    return join(timelineHistoryDirectory(this.#options.socket), name);
  }

  #share(entry: TimelineHistoryEntry): TimelineHistoryEntry {
    const key = `${entry.timeline} ${entry.endLsn} ${entry.abandoned?.untilMs ?? entry.hasGap ?? ''}`;
    const known = this.#entries.get(key) ?? entry;
    this.#entries.set(key, known);
    return known;
  }

  /**
   * Writes the history file for PostgreSQL first, and only then caches the history. Scans skip
   * cached histories, so in the reverse order a failed write would never be retried.
   */
  async #add(file: WalFile & { readonly kind: 'history' }, text: string): Promise<void> {
    const history = parseTimelineHistory(text).map((entry) => this.#share(entry));
    const isVisible = this.#isVisible(file.timeline);
    await writeFileDurably(this.#pathOf(file.timeline, isVisible), text);
    await rm(this.#pathOf(file.timeline, !isVisible), { force: true });
    this.#isPublished.set(file.timeline, isVisible);
    this.#own = { ...this.#own, [file.timeline]: history };
  }
}
