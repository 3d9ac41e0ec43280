/** Repairs the local archive by fetching missing files from peers. */
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { createTimeoutSignal } from '../../adapters/timeout';
import { intersectSegmentInventories } from '../../core/archive/inventory';
import { type SegmentInventory } from '../../core/archive/types';
import { findMissingWalFiles, iterateMissingWalFiles } from '../../core/archive/missing-files';
import { formatWalFileName, type WalFile } from '../../core/archive/wal-files';
import { OperatingError } from '../../core/errors';
import { type WalRetentionDecision } from '../../core/retention/wal';
import { type ArchiveStore } from './archive-store';
import { type TimelineHistoryCache } from './histories';
import { type DatabaseSystemIdentity, type PeerArchives } from './peer-archives';
import { type PeerFetchResult } from './restorer';

export interface ArchiveRepairerOptions {
  readonly spoolDirectory: string;
  readonly peers: PeerArchives;
  readonly histories: TimelineHistoryCache;
  readonly log: Log;
}

interface RepairTarget {
  readonly store: ArchiveStore;
  readonly database: DatabaseSystemIdentity;
}

/**
 * The timeout for fetching one file. It is long enough to transfer a WAL segment over a slow link.
 */
const FETCH_MAX_MS = 60_000;
const REPAIR_MAX_MS = 8000;
/**
 * Repair stops when free disk space drops below this amount, so that this server can still archive
 * its own WAL.
 */
const FREE_BYTES_MIN = 256 * 1024 ** 2;

export class ArchiveRepairer {
  readonly #options: ArchiveRepairerOptions;
  /**
   * The segments that were missing in the previous pass. A segment is fetched only if it is missing in
   * two consecutive passes, because this server may be about to archive it.
   */
  #previouslyMissing: SegmentInventory = [];
  /**
   * The oldest segment to retain on each timeline. Older segments are not fetched. No segments are
   * fetched at all until the retention policy has been evaluated.
   */
  #retentionCutoffs: readonly WalRetentionDecision[] | null = null;
  #downloads = 0;
  /** The peers that the previous pass compared with this archive. */
  #comparedPeers: readonly string[] = [];
  #copiedPeers: readonly string[] = [];

  constructor(options: ArchiveRepairerOptions) {
    this.#options = options;
  }

  setRetentionCutoffs(floors: readonly WalRetentionDecision[] | null): void {
    this.#retentionCutoffs = floors;
  }

  /** The peers whose retained WAL was all in this archive at the last pass. */
  get copiedPeers(): readonly string[] {
    return this.#copiedPeers;
  }

  /**
   * Runs one repair pass. The pass is limited to a few seconds, so that peer listings stay current
   * and archiving is not delayed. If a file cannot be fetched, the remaining files are tried before
   * the error is thrown.
   */
  async run(target: RepairTarget, signal: AbortSignal): Promise<void> {
    const { store, database } = target;
    const { peers, histories } = this.#options;
    const { segmentBytes } = database;
    const { timelines, segments } = findMissingWalFiles({
      segmentBytes,
      own: store.inventory,
      histories: histories.all,
      peers: peers.walInventories,
      retentionCutoffs: this.#retentionCutoffs ?? [],
    });
    const missing = this.#retentionCutoffs === null ? [] : segments;
    const due = intersectSegmentInventories(missing, this.#previouslyMissing);
    this.#compareWithPeers(missing, due);
    const untilMs = performance.now() + REPAIR_MAX_MS;
    let first: string | null = null;
    for (const file of iterateMissingWalFiles({ timelines, segments: due }, segmentBytes)) {
      if (signal.aborted || performance.now() > untilMs) break;
      if (store.has(file)) continue;
      if ((await store.space()).freeBytes < FREE_BYTES_MIN) break;
      const answer = await this.#fetchFile(file, target, createTimeoutSignal(FETCH_MAX_MS, signal));
      if (answer === 'unreachable') first ??= formatWalFileName(file);
    }
    this.#previouslyMissing = missing;
    if (first === null) return;
    const message = `could not fetch the missing WAL file ${first} from another server's archive`;
    throw new OperatingError('transient', 'PeerUnreachable', message);
  }

  /** Segments that have only just gone missing do not count, because they arrive by streaming. */
  #compareWithPeers(missing: SegmentInventory, due: SegmentInventory): void {
    const listings =
      this.#retentionCutoffs === null ? [] : [...this.#options.peers.walInventoriesByPeer];
    this.#copiedPeers = listings.flatMap(([peer, { ranges }]) => {
      const lacking = this.#comparedPeers.includes(peer) ? due : missing;
      return intersectSegmentInventories(lacking, ranges).length === 0 ? [peer] : [];
    });
    this.#comparedPeers = listings.map(([peer]) => peer);
  }

  async #fetchFile(
    file: WalFile,
    { store, database }: RepairTarget,
    signal: AbortSignal,
  ): Promise<PeerFetchResult> {
    const { spoolDirectory, peers, histories, log } = this.#options;
    const name = formatWalFileName(file);
    // Two passes can run at the same time, so each download needs its own file.
    const destination = join(spoolDirectory, `${name}.${(this.#downloads += 1)}.repair`);
    try {
      const answer = await peers.fetch(file, { database, destination }, signal);
      if (answer !== 'fetched') return answer;
      if ((await store.put(file, destination)) === 'stored') {
        log.info('Fetched a missing WAL file from a peer', { file: name });
      }
      await histories.load(store, file, destination);
      return answer;
    } finally {
      await rm(destination, { force: true });
    }
  }
}
