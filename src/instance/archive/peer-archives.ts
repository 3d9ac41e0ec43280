/** Caches the listings of the peers' archives and fetches files from them. */
import { createWriteStream } from 'node:fs';
import { rm, readFile } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { createTimeoutSignal } from '../../adapters/timeout';
import { areHistoriesEqual } from '../../core/backups/archive/compact-histories';
import { type PeerClient } from '../../adapters/control/peer-client';
import { type Log } from '../../adapters/log';
import {
  containsSegment,
  createSegmentInventory,
  mergeSegmentInventories,
  subtractSegmentInventory,
} from '../../core/backups/archive/inventory';
import { parseStoredWalFileName } from '../../core/backups/archive/stored-files';
import {
  parseWalSegmentName,
  formatWalFileName,
  type WalFile,
  type WalSegment,
} from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type ArchivedWalInventory } from '../../core/model/protocol';
import { extractWalFile } from './extract';
import { type PeerFetchResult } from './restorer';
import { type SegmentInventory } from '../../core/model/types/archive';

/** Identifies the PostgreSQL database system whose WAL is archived. */
export interface DatabaseSystemIdentity {
  readonly systemIdentifier: string;
  readonly segmentBytes: number;
}

/** How long a peer's damaged segment is ignored. The peer may have replaced it after that. */
const IGNORE_DAMAGED_MS = 10 * 60_000;

const OPEN_COPY_TIMEOUT_MS = 5000;

interface DownloadTarget {
  readonly database: DatabaseSystemIdentity;
  readonly destination: string;
}

export class PeerArchives {
  readonly #client: Pick<PeerClient, 'listArchive' | 'openArchived'>;
  readonly #log: Pick<Log, 'warn'>;
  #damaged: readonly { peer: string; segment: WalSegment; untilMs: number }[] = [];
  #names: readonly string[] = [];
  #walInventories = new Map<string, ArchivedWalInventory>();

  constructor(client: Pick<PeerClient, 'listArchive' | 'openArchived'>, log: Pick<Log, 'warn'>) {
    this.#client = client;
    this.#log = log;
  }

  /** Sets the peers and discards the cached listings for servers that are no longer peers. */
  setPeers(names: readonly string[]): void {
    this.#names = names;
    for (const name of this.#walInventories.keys()) {
      if (!names.includes(name)) this.#walInventories.delete(name);
    }
  }

  /** Discards the cached listings, including those that are still being fetched. */
  forget(): void {
    this.#walInventories = new Map();
    this.#damaged = [];
  }

  /** Omits a segment from the next listings of a peer that has not noticed the damage. */
  ignoreDamaged(peer: string, segment: WalSegment): void {
    this.#damaged = [
      ...this.#damaged,
      { peer, segment, untilMs: performance.now() + IGNORE_DAMAGED_MS },
    ];
  }

  /**
   * Lists the archives of all peers, keeping the previous listing for any peer that does not
   * respond. Returns errors only for running peers, because the operator already reports peers that
   * have no container.
   */
  async refresh({ systemIdentifier }: DatabaseSystemIdentity): Promise<readonly string[]> {
    const errors: string[] = [];
    const inventories = this.#walInventories;
    this.#damaged = this.#damaged.filter(({ untilMs }) => untilMs > performance.now());
    const refreshOne = async (peer: string): Promise<void> => {
      try {
        const holdings = await this.#client.listArchive(peer);
        if (holdings?.systemIdentifier === systemIdentifier) {
          // Keep unchanged histories, so that results derived from them remain cached.
          const { histories = {} } = inventories.get(peer) ?? {};
          const isSame = areHistoriesEqual(histories, holdings.histories);
          const damaged = this.#damaged.flatMap((each) => (each.peer === peer ? each.segment : []));
          const ranges = subtractSegmentInventory(holdings.ranges, createSegmentInventory(damaged));
          inventories.set(peer, { ...holdings, ranges, ...(isSame ? { histories } : {}) });
        }
      } catch (error) {
        const isDown = error instanceof OperatingError && error.code === 'PeerUnknown';
        if (!isDown) errors.push(errorMessage(error));
      }
    };
    await Promise.all(this.#names.map(refreshOne));
    return errors;
  }

  /** The peers whose archives have not been listed. */
  get unlisted(): readonly string[] {
    return this.#names.filter((name) => !this.#walInventories.has(name));
  }

  get hasPeers(): boolean {
    return this.#names.length > 0;
  }

  /** Returns the segments that are in a peer's archive or in one of `own`. */
  mergeInventories(...own: readonly SegmentInventory[]): SegmentInventory {
    return mergeSegmentInventories(...own, ...this.walInventories.map(({ ranges }) => ranges));
  }

  get walInventories(): readonly ArchivedWalInventory[] {
    return [...this.#walInventories.values()];
  }

  get walInventoriesByPeer(): ReadonlyMap<string, ArchivedWalInventory> {
    return this.#walInventories;
  }

  /**
   * Downloads a file to `destination` and verifies its hash. Peers whose listing lacks the file are
   * skipped, so that `absent` is returned without delay.
   */
  async fetch(
    file: WalFile,
    target: DownloadTarget,
    signal: AbortSignal,
    peers = this.#names,
  ): Promise<PeerFetchResult> {
    let isCertain = true;
    for (const peer of peers) {
      const holdings = this.#walInventories.get(peer);
      if (holdings === undefined) isCertain = false;
      if (holdings === undefined || !peerHasFile(holdings, file, target.database)) continue;
      const answer = await this.#fetchFrom(peer, file, target, signal);
      if (answer === 'fetched') return answer;
      if (answer === 'unreachable') isCertain = false;
    }
    return isCertain ? 'absent' : 'unreachable';
  }

  /** Whether a peer has listed this file. */
  has(file: WalFile, database: DatabaseSystemIdentity): boolean {
    return this.walInventories.some((each) => peerHasFile(each, file, database));
  }

  /** Downloads each running peer's copy of an open segment, which is requested as a partial file. */
  async readOpenCopies(
    { timeline, segment }: Extract<WalFile, { kind: 'segment' }>,
    { database, destination: prefix }: DownloadTarget,
  ): Promise<readonly Buffer[]> {
    const copies = this.#names.map(async (peer) => {
      const destination = `${prefix}.${peer}`;
      const signal = createTimeoutSignal(OPEN_COPY_TIMEOUT_MS);
      const file = { kind: 'partial', timeline, segment } as const;
      const answer = await this.#fetchFrom(peer, file, { database, destination }, signal);
      return answer === 'fetched'
        ? [await readFile(destination).finally(() => rm(destination))]
        : [];
    });
    return (await Promise.all(copies)).flat();
  }

  async #fetchFrom(
    peer: string,
    file: WalFile,
    { database: { systemIdentifier, segmentBytes }, destination }: DownloadTarget,
    signal: AbortSignal,
  ): Promise<PeerFetchResult> {
    const name = formatWalFileName(file);
    const answer = await this.#client.openArchived(peer, { file: name, systemIdentifier }, signal);
    if (typeof answer === 'string') return answer;
    const path = `${destination}.stored`;
    try {
      const stored = parseStoredWalFileName(answer.stored);
      if (stored === null || formatWalFileName(stored.file) !== name) {
        throw new OperatingError(
          'refused',
          'OtherFile',
          `the peer sent the wrong file: ${answer.stored}`,
        );
      }
      await pipeline(answer.stream, createWriteStream(path, { mode: 0o600 }), { signal });
      const corruption = await extractWalFile({ path, stored, destination, segmentBytes });
      if (corruption !== null) throw new OperatingError('transient', 'FileCorrupt', corruption);
      return 'fetched';
    } catch (error) {
      answer.stream.destroy();
      const fields = { peer, file: name, error: errorMessage(error) };
      if (!signal.aborted) {
        this.#log.warn("Could not fetch a WAL file from a peer's archive", fields);
      }
      return 'unreachable';
    } finally {
      await rm(path, { force: true });
    }
  }
}

function peerHasFile(
  { ranges, histories }: ArchivedWalInventory,
  file: WalFile,
  { segmentBytes }: DatabaseSystemIdentity,
): boolean {
  const segment = parseWalSegmentName(formatWalFileName(file), segmentBytes);
  if (segment !== null) return containsSegment(ranges, segment);
  return file.kind === 'history' && file.timeline in histories;
}
