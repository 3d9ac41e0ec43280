/** Repairs the local archive by fetching missing files from peers. */
import { open, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { type Log } from '../../adapters/log';
import { createTimeoutSignal } from '../../adapters/timeout';
import {
  intersectSegmentInventories,
  mergeSegmentInventories,
} from '../../core/backups/archive/inventory';
import { type SegmentInventory } from '../../core/model/types/archive';
import {
  findMissingWalFiles,
  iterateMissingWalFiles,
} from '../../core/backups/archive/missing-files';
import {
  formatWalFileName,
  parseWalSegmentName,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { OperatingError } from '../../core/base/errors';
import { type WalRetentionDecision } from '../../core/backups/retention/wal';
import { type ArchiveStore } from './archive-store';
import { type TimelineHistoryCache } from './histories';
import { type DatabaseSystemIdentity, type PeerArchives } from './peer-archives';
import { type PeerFetchResult } from './restorer';
import { computeFileDigest } from './copy';
import { type WalSource } from './segment-checker';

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
    const overdue = mergeSegmentInventories(
      this.#previouslyMissing,
      store.losses.segments('damaged'),
    );
    const due = intersectSegmentInventories(missing, overdue);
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

  /** Tries each peer until one has an intact copy. */
  async #fetchFile(
    file: WalFile,
    target: RepairTarget,
    signal: AbortSignal,
  ): Promise<PeerFetchResult> {
    const { peers, spoolDirectory } = this.#options;
    const { store, database } = target;
    const segment = parseWalSegmentName(formatWalFileName(file), database.segmentBytes);
    const answers = new Set<PeerFetchResult>();
    for (const peer of peers.walInventoriesByPeer.keys()) {
      const paths: string[] = [];
      const download: Download = async (each) => {
        // Two passes can run at the same time, so each download needs its own file.
        const path = join(
          spoolDirectory,
          `${formatWalFileName(each)}.${(this.#downloads += 1)}.repair`,
        );
        paths.push(path);
        const answer = await peers.fetch(each, { database, destination: path }, signal, [peer]);
        answers.add(answer);
        return answer === 'fetched' ? { file: each, path } : null;
      };
      try {
        const source = await download(file);
        if (source === null) continue;
        if (await this.#store(source, store, download)) return 'fetched';
        if (segment !== null && !answers.has('unreachable')) peers.ignoreDamaged(peer, segment);
      } finally {
        for (const path of paths) await rm(path, { force: true });
      }
    }
    return answers.has('unreachable') ? 'unreachable' : 'absent';
  }

  /** Returns false if the file is damaged. */
  async #store(source: WalSource, store: ArchiveStore, download: Download): Promise<boolean> {
    const { histories, log } = this.#options;
    const { file, path } = source;
    let result = await store.put(file, path, { isArchived: true });
    if (result === 'damaged' && (await replaceNeighbours(source, store, download))) {
      result = await store.put(file, path, { isArchived: true });
    }
    if (result === 'stored') {
      log.info('Fetched a missing WAL file from a peer', { file: formatWalFileName(file) });
    }
    await histories.load(store, file, path);
    return result !== 'damaged';
  }
}

type Download = (file: WalFile) => Promise<WalSource | null>;

/**
 * If a record that spans segments is invalid, the damage can be in a segment that is already
 * archived. That is proved if the record is valid with the peer's version of that segment.
 */
async function replaceNeighbours(
  source: WalSource,
  store: ArchiveStore,
  download: Download,
): Promise<boolean> {
  const neighbours: WalSource[] = [];
  for (const file of (await store.checker?.checkFiles([source]))?.suspects ?? []) {
    const neighbour = await download(file);
    if (neighbour !== null) neighbours.push(neighbour);
  }
  if ((await store.checker?.checkFiles([source, ...neighbours])) !== null) return false;
  for (const { file, path } of neighbours) {
    const own = store.locate(file)?.stored;
    const handle = await open(path, 'r');
    const { sha256 } = await computeFileDigest(handle).finally(async () => await handle.close());
    if (own === undefined || sha256.startsWith(own.hash)) continue;
    await store.invalidate(own, 'a record that it shares with an adjacent segment is invalid');
    await store.put(file, path, { isArchived: true });
  }
  return true;
}
