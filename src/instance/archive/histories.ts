/** Tracks local and peer timeline histories, and decides which segments are on the replay path. */
import { randomUUID } from 'node:crypto';
import { readFile, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { writeDurably } from '../../adapters/postgres/durable-files';
import { parseSegment, renderWalFile, segmentAt, type WalFile } from '../../core/archive/wal-files';
import { belongs } from '../../core/archive/way';
import { messageOf } from '../../core/errors';
import { type Lsn } from '../../core/postgres/lsn';
import { historiesFolder } from '../../core/postgres/settings';
import {
  lineageOf,
  newestLineage,
  parseTimelineHistory,
  type Histories,
} from '../../core/replication/timelines';
import { type ArchiveStore } from './archive-store';
import { type PeerArchives } from './peer-archives';

/** The target timeline of a restore and the end of its WAL, if known. */
export interface ReplayTarget {
  readonly timeline: number;
  readonly endLsn: Lsn | null;
}

export interface KnownHistoriesOptions {
  /** The WAL socket. PostgreSQL's history requests are served from a folder next to it. */
  readonly socket: string;
  readonly spoolDirectory: string;
  readonly peers: Pick<PeerArchives, 'holdings'>;
  readonly log: Log;
}

export class KnownHistories {
  readonly #options: KnownHistoriesOptions;
  #own: Histories = {};
  /** The store revision that was last scanned. */
  #readOf: string | null = null;
  #target: ReplayTarget | null = null;
  #learning: Promise<void> = Promise.resolve();
  #joined: { readonly parts: readonly Histories[]; readonly all: Histories } = {
    parts: [],
    all: {},
  };

  constructor(options: KnownHistoriesOptions) {
    this.#options = options;
  }

  get own(): Histories {
    return this.#own;
  }

  /** Local and peer histories, merged. Returns the same object until one of them changes. */
  get all(): Histories {
    const parts = [...this.#options.peers.holdings.map(({ histories }) => histories), this.#own];
    const before = this.#joined.parts;
    const isKnown =
      parts.length === before.length && parts.every((part, index) => part === before[index]);
    if (!isKnown) this.#joined = { parts, all: Object.assign({}, ...parts) as Histories };
    return this.#joined.all;
  }

  /** Clears the cached histories. Must be called when the database system changes. */
  forget(): void {
    this.#own = {};
    this.#readOf = null;
  }

  /** Sets the target timeline for replay. Null selects the latest timeline. */
  replayTo(target: ReplayTarget | null): void {
    this.#target = target;
  }

  belongs(file: WalFile, segmentBytes: number): boolean {
    const segment = parseSegment(renderWalFile(file), segmentBytes);
    if (segment === null) return true;
    const histories = this.all;
    if (this.#target === null) return belongs(segment, newestLineage(histories), segmentBytes);
    const { timeline, endLsn } = this.#target;
    // The restore plan does not rely on later WAL, so do not wait for an unreachable peer to supply
    // it.
    if (endLsn !== null && segment.number >= segmentAt(endLsn, segmentBytes)) return false;
    const lineage = lineageOf(timeline, histories) ?? newestLineage(histories);
    return belongs(segment, lineage, segmentBytes);
  }

  /** Loads the archived history files that are not yet known. */
  async read(store: ArchiveStore): Promise<void> {
    const { revision } = store;
    if (this.#readOf === revision) return;
    for (const { file } of store.files()) {
      if (file.kind !== 'history' || file.timeline in this.#own) continue;
      // Several workers may read the same file at once.
      const name = `${renderWalFile(file)}.${randomUUID()}.read`;
      const path = join(this.#options.spoolDirectory, name);
      try {
        if (await store.get(file, path)) await this.learn(file, path);
      } finally {
        await rm(path, { force: true });
      }
    }
    this.#readOf = revision;
  }

  /** Only logs a failure, because the file is already archived and the next scan will load it. */
  async learnIfPossible(file: WalFile, path: string): Promise<void> {
    await this.learn(file, path).catch((error: unknown) => {
      const fields = { file: renderWalFile(file), error: messageOf(error) };
      this.#options.log.warn('Could not load a timeline history file; retrying later', fields);
    });
  }

  /**
   * Loads a history file and ignores other files. Serialized, because scans can run concurrently.
   */
  async learn(file: WalFile, path: string): Promise<void> {
    if (file.kind !== 'history') return;
    const text = await readFile(path, 'utf8');
    const learning = this.#learning.then(async () => await this.#add(file, text));
    this.#learning = learning.catch(() => undefined);
    await learning;
  }

  /** Writes PostgreSQL's copy first, because scans skip a history once it is in `#own`. */
  async #add(file: WalFile & { readonly kind: 'history' }, text: string): Promise<void> {
    const history = parseTimelineHistory(text);
    await writeDurably(join(historiesFolder(this.#options.socket), renderWalFile(file)), text);
    this.#own = { ...this.#own, [file.timeline]: history };
  }
}
