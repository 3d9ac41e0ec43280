/**
 * Serves PostgreSQL's `restore_command` from the local archive, falling back to the peers'
 * archives. While a segment is replayed, the following ones are prefetched into a spool directory.
 * Missing files are reported immediately, because PostgreSQL requests several nonexistent files
 * during a promotion, and each request adds to the write downtime.
 */
import { access } from 'node:fs/promises';
import { dirname, join } from 'node:path';
import {
  segmentFile,
  parseWalSegmentName,
  formatWalFileName,
  type WalFile,
} from '../../core/backups/archive/wal-files';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { createTimeoutSignal } from '../../adapters/timeout';
import { errorMessage } from '../../core/base/errors';
import { type ArchiveStore } from './archive-store';
import { moveFileIfExists, WalSpool } from './spool';
import {
  NOT_FOUND_RESPONSE,
  SUCCESS_RESPONSE,
  createRetryResponse,
  type WalResponse,
  type WalRequest,
} from './wal-socket';

export type PeerFetchResult = 'fetched' | 'absent' | 'unreachable';

export interface WalRestorerOptions {
  readonly store: Pick<ArchiveStore, 'has' | 'get'>;
  /** A scratch directory on the data volume. Its contents are always disposable. */
  readonly spoolDirectory: string;
  readonly segmentBytes: number;
  /** Whether a file belongs to the timeline history that is being replayed. */
  readonly isInHistory: (file: WalFile) => boolean;
  /**
   * If false, a file missing from the local archive is reported absent without asking the peers.
   */
  readonly mayAskPeers: () => boolean;
  /** Downloads a file from a peer to `destination` and verifies its hash. */
  readonly fetchFromPeer: (
    file: WalFile,
    destination: string,
    signal: AbortSignal,
  ) => Promise<PeerFetchResult>;
  /** Post-processes a file at its destination before PostgreSQL receives the response. */
  readonly prepare?: (path: string, name: string) => Promise<void>;
}

/** The number of segments to prefetch, so that replay does not have to wait for each fetch. */
const PREFETCH_SEGMENTS = 4;
const PREFETCH_CONCURRENCY = 2;
const SEGMENT_MAX_MS = 30_000;
/**
 * A shorter timeout for peer requests. It applies to segments that are already in pg_wal, and to
 * non-segment files, which are small and usually do not exist.
 */
const SHORT_TIMEOUT_MS = 300;
/**
 * The idle time after which the spool is emptied. A standby stops requesting files once it starts
 * streaming.
 */
const SPOOL_KEPT_MS = 30_000;
/**
 * How long repeats of the same error are suppressed. A standby retries several times a second and
 * would otherwise flood PostgreSQL's log.
 */
const REPEAT_SUPPRESSION_MS = 60_000;

interface RequestSignals {
  /** Aborted when the requester stops waiting. */
  readonly disconnected: AbortSignal;
  /** Aborted by any call of `abortPeerRequests` after the request has arrived. */
  readonly cancelled: AbortSignal;
}

/** Limits on a peer request. */
interface RequestLimits extends RequestSignals {
  readonly limitMs: number;
}

export class WalRestorer {
  readonly #options: WalRestorerOptions;
  readonly #spool: WalSpool;
  readonly #destinations = new KeyedQueue();
  /** The segments to prefetch. */
  #ahead: readonly WalFile[] = [];
  readonly #running = new Set<Promise<void>>();
  #idle: NodeJS.Timeout | undefined;
  #peerRequestController = new AbortController();
  #peerFiles = 0;
  #isClosed = false;
  /**
   * The last segment that was given the short timeout because it already exists in pg_wal. If
   * PostgreSQL requests it again, the copy in pg_wal was unusable.
   */
  #lastPgWalFallback = '';
  #lastError: { readonly words: string; readonly atMs: number } | null = null;

  constructor(options: WalRestorerOptions) {
    this.#options = options;
    this.#spool = new WalSpool(options.spoolDirectory);
  }

  /** Empties the spool. Call this before starting PostgreSQL. */
  async open(): Promise<void> {
    await this.#spool.open();
  }

  /**
   * Handles one restore_command request. `disconnected` is aborted when PostgreSQL stops waiting.
   * PostgreSQL uses the same path for every segment, so an abandoned request must end before the
   * next one starts. Otherwise, it could replace the file that the next request delivered.
   */
  async restore(request: WalRequest, disconnected: AbortSignal): Promise<WalResponse> {
    const signals = { disconnected, cancelled: this.#peerRequestController.signal };
    return await this.#destinations.run(
      request.path,
      async () => await this.#answer(request, signals),
    );
  }

  /** Aborts pending peer requests before a promotion or a shutdown. */
  abortPeerRequests(): void {
    this.#peerRequestController.abort();
    this.#peerRequestController = new AbortController();
  }

  /** Stops prefetching and empties the spool. */
  stopPrefetching(): void {
    this.#emptySpool();
    this.abortPeerRequests();
  }

  /** Stops prefetching and waits for pending writes to the spool. */
  async close(): Promise<void> {
    this.#isClosed = true;
    this.stopPrefetching();
    await Promise.all(this.#running);
  }

  async #answer({ verb, file, path }: WalRequest, signals: RequestSignals): Promise<WalResponse> {
    if (!this.#options.isInHistory(file)) return NOT_FOUND_RESPONSE;
    const isSegment = file.kind === 'segment';
    // A `recover` request for a segment always gets the full timeout. That verb is used when
    // PostgreSQL would treat a missing segment as the end of WAL.
    const isInPgWal =
      isSegment &&
      verb === 'restore' &&
      (await this.#canFallBackToPgWal(formatWalFileName(file), path));
    const limitMs = isSegment && !isInPgWal ? SEGMENT_MAX_MS : SHORT_TIMEOUT_MS;
    const answer = await this.#fetchFile(file, path, { limitMs, ...signals });
    if (answer.kind === 'done') {
      this.#prefetchAfter(file);
      await this.#options.prepare?.(path, formatWalFileName(file));
    }
    if (answer.kind !== 'later') this.#lastError = null;
    return answer.kind === 'later' && verb === 'restore'
      ? this.#deduplicateError(answer.because)
      : answer;
  }

  async #fetchFile(file: WalFile, path: string, limits: RequestLimits): Promise<WalResponse> {
    if (await this.#spool.take(formatWalFileName(file), path, limits.disconnected)) {
      return SUCCESS_RESPONSE;
    }
    let localError: string | null = null;
    try {
      if (await this.#options.store.get(file, path)) return SUCCESS_RESPONSE;
    } catch (error) {
      localError = errorMessage(error);
    }
    const answer = await this.#fetchFromPeers(file, path, limits);
    if (answer === 'fetched') return SUCCESS_RESPONSE;
    if (localError !== null) return createRetryResponse(localError);
    return answer === 'absent'
      ? NOT_FOUND_RESPONSE
      : createRetryResponse(
          'the file is not in the local archive, and another server that may have it is unreachable',
        );
  }

  async #fetchFromPeers(
    file: WalFile,
    path: string,
    { limitMs, disconnected, cancelled }: RequestLimits,
  ): Promise<PeerFetchResult> {
    if (!this.#options.mayAskPeers()) return 'absent';
    this.#peerFiles += 1;
    // Use a unique path, so that a download that finishes after its timeout never reaches
    // PostgreSQL.
    const received = this.#spool.pathOf(`${formatWalFileName(file)}.peer${this.#peerFiles}`);
    const signal = createTimeoutSignal(limitMs, disconnected, cancelled);
    const fetching = this.#options.fetchFromPeer(file, received, signal).catch(unreachable);
    const answer = await Promise.race([fetching, aborted(signal)]);
    if (answer !== 'fetched') return answer;
    return (await moveFileIfExists(received, path)) ? 'fetched' : 'unreachable';
  }

  /**
   * Whether PostgreSQL can read the segment from `pg_wal` if it is not restored from an archive.
   * PostgreSQL runs `restore_command` before it checks `pg_wal`, so an unreachable peer could delay
   * startup even if all WAL is available locally. If the local file turns out to be a recycled
   * segment, PostgreSQL repeats the request.
   */
  async #canFallBackToPgWal(name: string, path: string): Promise<boolean> {
    if (name === this.#lastPgWalFallback || !(await hasFile(join(dirname(path), name)))) {
      return false;
    }
    this.#lastPgWalFallback = name;
    return true;
  }

  /** Prefetches the segments after `file` and discards all other spooled files. */
  #prefetchAfter(file: WalFile): void {
    if (this.#isClosed) return;
    this.#ahead = nextSegments(file, this.#options.segmentBytes);
    clearTimeout(this.#idle);
    this.#idle = setTimeout(() => this.#emptySpool(), SPOOL_KEPT_MS).unref();
    this.#keepOnly(this.#ahead);
    this.#prefetch();
  }

  #emptySpool(): void {
    clearTimeout(this.#idle);
    this.#ahead = [];
    this.#keepOnly([]);
  }

  #prefetch(): void {
    while (this.#running.size < PREFETCH_CONCURRENCY) {
      const inSpool = this.#spool.names;
      const next = this.#ahead.find((file) => !inSpool.includes(formatWalFileName(file)));
      if (next === undefined) return;
      const prefetching = this.#prefetchFile(next).finally(() => {
        this.#running.delete(prefetching);
        this.#prefetch();
      });
      this.#running.add(prefetching);
    }
  }

  /**
   * Discards all spooled files except `files`. Errors are ignored, because leftover files are
   * overwritten or are removed when the spool is next opened.
   */
  #keepOnly(files: readonly WalFile[]): void {
    this.#spool.keepOnly(files.map(formatWalFileName)).catch(() => undefined);
  }

  async #prefetchFile(file: WalFile): Promise<void> {
    const wasFetched = await this.#spool.fill(
      formatWalFileName(file),
      async (path) => await this.#find(file, path),
    );
    // Replay cannot continue past a missing segment, so stop prefetching there.
    const at = this.#ahead.indexOf(file);
    if (!wasFetched && at >= 0) this.#ahead = this.#ahead.slice(0, at);
  }

  async #find(file: WalFile, path: string): Promise<boolean> {
    const { isInHistory, store } = this.#options;
    const { signal } = this.#peerRequestController;
    const limits = { limitMs: SEGMENT_MAX_MS, disconnected: signal, cancelled: signal };
    if (!isInHistory(file)) return false;
    if (store.has(file) && (await store.get(file, path))) return true;
    return (await this.#fetchFromPeers(file, path, limits)) === 'fetched';
  }

  #deduplicateError(words: string): WalResponse {
    const nowMs = performance.now();
    const isKnown =
      this.#lastError?.words === words && nowMs - this.#lastError.atMs < REPEAT_SUPPRESSION_MS;
    if (!isKnown) this.#lastError = { words, atMs: nowMs };
    return createRetryResponse(isKnown ? '' : words);
  }
}

function nextSegments(file: WalFile, segmentBytes: number): readonly WalFile[] {
  const segment = parseWalSegmentName(formatWalFileName(file), segmentBytes);
  if (segment === null) return [];
  return Array.from({ length: PREFETCH_SEGMENTS }, (_, index) =>
    segmentFile({ ...segment, number: segment.number + index + 1 }, segmentBytes),
  );
}

const hasFile = async (path: string): Promise<boolean> =>
  await access(path).then(
    () => true,
    () => false,
  );

const unreachable = (): PeerFetchResult => 'unreachable';

async function aborted(signal: AbortSignal): Promise<PeerFetchResult> {
  if (signal.aborted) return 'unreachable';
  return await new Promise((resolve) => {
    signal.addEventListener('abort', () => resolve('unreachable'), { once: true });
  });
}
