/**
 * Stores long-term event history on this operator's volume. Each cluster has a JSON Lines file and
 * one rotated file. No decision depends on the journal, so a full, missing or hung volume does not
 * block the operator.
 */
import { appendFile, mkdir, readdir, readFile, rename, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import pLimit from 'p-limit';
import { errorMessage, OperatingError } from '../core/base/errors';
import { historyEntryKey, type HistoryEntry } from '../core/reconcile/history';
import { type Log } from '../adapters/log';
import { awaitWithTimeout } from '../adapters/timeout';
import { decodeHistoryEntry, encodeHistoryEntry } from '../adapters/stored/history-entry';
import { fallbackIfNotFound } from '../adapters/files/missing';

export interface EventJournal {
  /** Appends entries in the background, skipping duplicates. */
  readonly add: (cluster: string, entries: readonly HistoryEntry[]) => void;
  /**
   * Returns the most recent entries, oldest first. Entries older than `since` (ISO 8601) are
   * excluded, unless `since` is empty. Rejects after a timeout if the disk does not respond.
   */
  readonly read: (cluster: string, since: string) => Promise<readonly HistoryEntry[]>;
  /** Removes expired journal files for clusters that are not in `clusters`. */
  readonly removeExpired: (clusters: readonly string[]) => void;
}

/** Files are rotated at this size. One decision takes about 300 bytes. */
const MAX_FILE_BYTES = 4 * 1024 * 1024;
/** Limits the size of a response to the CLI. */
const MAX_ENTRIES_PER_READ = 5_000;

/**
 * The number of recent entries remembered for deduplication, which is needed because each new
 * leader adds all events from the state record again.
 */
const MAX_DEDUPLICATION_KEYS = 1_000;

/**
 * The read timeout. It is shorter than the CLI's request timeout, so that the CLI can fall back to
 * the events in the state record.
 */
const READ_TIMEOUT_MS = 2_000;
/**
 * The maximum number of queued operations, in case the volume hangs. Further entries are dropped,
 * but recent events remain available in the state record.
 */
const MAX_QUEUED_OPERATIONS = 100;

const DAY_MS = 86_400_000;
const TIDY_EVERY_MS = DAY_MS;
/** How long a deleted cluster's history is kept after its last event. */
const RETENTION_MS = 30 * DAY_MS;
const FILE = /^(?<cluster>[^.]+)\.jsonl(\.1)?$/;

export class FileEventJournal implements EventJournal {
  readonly #directory: string;
  readonly #log: Log;
  readonly #queue = pLimit(1);
  #cleanedUpAtMs = 0;
  readonly #keys = new Map<string, Set<string>>();
  /**
   * Clusters whose last append succeeded, meaning that their journal files end with a complete
   * line.
   */
  readonly #written = new Set<string>();
  #lastError: string | null = null;

  constructor(directory: string, log: Log) {
    this.#directory = directory;
    this.#log = log;
  }

  add(cluster: string, entries: readonly HistoryEntry[]): void {
    this.#enqueue(() => this.#append(cluster, entries)).catch((error: unknown) => {
      this.#logError(errorMessage(error));
    });
  }

  async read(cluster: string, since: string): Promise<readonly HistoryEntry[]> {
    let isAwaited = true;
    const timeoutError = (): Error =>
      new Error(`disk read timed out after ${READ_TIMEOUT_MS / 1000} s`);
    try {
      const read = this.#enqueue(async () => (isAwaited ? await this.#entries(cluster) : []));
      const entries = await awaitWithTimeout(READ_TIMEOUT_MS, read, timeoutError);
      return entries.filter(({ at }) => at >= since).slice(-MAX_ENTRIES_PER_READ);
    } catch (error) {
      this.#logError(errorMessage(error));
      const text = `could not read the event history from the operator leader's volume: ${errorMessage(error)}`;
      throw new OperatingError('transient', 'HistoryUnreadable', text, error);
    } finally {
      isAwaited = false;
    }
  }

  removeExpired(clusters: readonly string[]): void {
    const nowMs = Date.now();
    if (nowMs - this.#cleanedUpAtMs < TIDY_EVERY_MS) return;
    this.#cleanedUpAtMs = nowMs;
    this.#enqueue(() => this.#removeOld(new Set(clusters), nowMs - RETENTION_MS)).catch(
      (error: unknown) => this.#logError(errorMessage(error)),
    );
  }

  /**
   * Serializes the file operations of all clusters. A hung disk then blocks only part of the small
   * thread pool that Node.js uses for both file access and DNS lookups.
   */
  async #enqueue<T>(work: () => Promise<T>): Promise<T> {
    const { activeCount, pendingCount } = this.#queue;
    if (activeCount + pendingCount >= MAX_QUEUED_OPERATIONS) {
      throw new Error('the disk is not responding');
    }
    return await this.#queue(work);
  }

  async #append(cluster: string, entries: readonly HistoryEntry[]): Promise<void> {
    const keys = this.#keys.get(cluster) ?? (await this.#open(cluster));
    const newEntries = entries.filter((entry) => !keys.has(historyEntryKey(entry)));
    if (newEntries.length === 0) return;
    await this.#rotate(cluster);
    const lines = newEntries.map(encodeHistoryEntry).join('');
    // Start a new line if a crash or a full volume may have truncated the last one.
    const start = this.#written.has(cluster) ? '' : '\n';
    this.#written.delete(cluster);
    await appendFile(this.#file(cluster), `${start}${lines}`, { mode: 0o600 });
    this.#written.add(cluster);
    for (const entry of newEntries) keys.add(historyEntryKey(entry));
    this.#keys.set(cluster, new Set([...keys].slice(-MAX_DEDUPLICATION_KEYS)));
    this.#lastError = null;
  }

  async #removeOld(clusters: ReadonlySet<string>, beforeMs: number): Promise<void> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    for (const name of await readdir(this.#directory)) {
      const cluster = FILE.exec(name)?.groups?.['cluster'];
      if (cluster === undefined || clusters.has(cluster)) continue;
      const file = join(this.#directory, name);
      if ((await stat(file)).mtimeMs < beforeMs) await rm(file);
    }
  }

  async #open(cluster: string): Promise<Set<string>> {
    await mkdir(this.#directory, { recursive: true, mode: 0o700 });
    return new Set(
      (await this.#entries(cluster)).slice(-MAX_DEDUPLICATION_KEYS).map(historyEntryKey),
    );
  }

  async #entries(cluster: string): Promise<readonly HistoryEntry[]> {
    const files = [`${this.#file(cluster)}.1`, this.#file(cluster)];
    return (await Promise.all(files.map(readEntries))).flat();
  }

  async #rotate(cluster: string): Promise<void> {
    const file = this.#file(cluster);
    const { size } = await stat(file).catch(fallbackIfNotFound({ size: 0 }));
    if (size >= MAX_FILE_BYTES) await rename(file, `${file}.1`);
  }

  #logError(message: string): void {
    if (message !== this.#lastError) {
      const fields = { folder: this.#directory, message };
      this.#log.warn(
        'Could not access the event history volume; recent events are still kept in the state record',
        fields,
      );
    }
    this.#lastError = message;
  }

  #file(cluster: string): string {
    return join(this.#directory, `${cluster}.jsonl`);
  }
}

/** Reads a journal file, skipping truncated lines and lines in a newer format. */
async function readEntries(file: string): Promise<readonly HistoryEntry[]> {
  const text = await readFile(file, 'utf8').catch(fallbackIfNotFound(''));
  return text.split('\n').flatMap((line) => decodeHistoryEntry(line) ?? []);
}
