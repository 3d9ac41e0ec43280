/**
 * The location of one database system in the off-site store. Its index is updated on every listing,
 * write and deletion.
 */
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { text } from 'node:stream/consumers';
import { type Remote } from '../../adapters/remote/remote';
import { type CataloguedBackup } from '../../core/backup/backup';
import { parseBackup } from '../../core/backup/backup-json';
import { hasWrongSize } from '../../core/remote/damage';
import { ABOUT, BACKUPS, entryOf, WAL } from '../../core/remote/items';
import { type Part } from '../../core/remote/parts';
import { type DrillSuspects } from '../../core/remote/report';
import {
  isComplete,
  markDamaged,
  partOf,
  partsOf,
  StoreIndex,
  type KeyState,
  type Run,
} from '../../core/remote/store-index';
import { type WorkerRun } from '../workers/worker';
import { DamageCheck } from './damage-check';
import { hasCode, isUnreadable } from './failures';
import { probeKeys } from './key-probe';
import { forEachPaced, type TransferRun } from './pacing';
import { requireChecksum } from './wal-checksum';

export interface LocationOptions {
  readonly remote: Remote;
  /** The object name prefix, `<cluster>/<system identifier>`. */
  readonly base: string;
  readonly segmentBytes: number;
  readonly spoolDirectory: string;
  /** Awaited before each write. */
  readonly throttle: (work: WorkerRun) => Promise<void>;
}

export interface Listing {
  /** When the listing started, on the monotonic clock. */
  readonly startedAtMs: number;
  readonly durationMs: number;
  readonly objects: number;
  /** The ID of the last off-site restore drill whose damage report has been verified. */
  readonly checkedDrill: string | undefined;
}

export class Location {
  readonly remote: Remote;
  readonly base: string;
  readonly segmentBytes: number;
  readonly #spoolDirectory: string;
  readonly #throttle: LocationOptions['throttle'];
  readonly #descriptions = new Map<string, CataloguedBackup>();
  #index: StoreIndex;
  #listing: Listing | null = null;
  /**
   * Changes made while a listing is in progress. They are reapplied afterwards, because the listing
   * may have missed them.
   */
  #journal: ((index: StoreIndex) => void)[] | null = null;

  constructor({ remote, base, segmentBytes, spoolDirectory, throttle }: LocationOptions) {
    this.remote = remote;
    this.base = base;
    this.segmentBytes = segmentBytes;
    this.#spoolDirectory = spoolDirectory;
    this.#throttle = throttle;
    this.#index = new StoreIndex(segmentBytes);
  }

  /** The current index. Each listing replaces it with a new object. */
  get index(): StoreIndex {
    return this.#index;
  }

  get listing(): Listing | null {
    return this.#listing;
  }

  /** The backups whose data and description are complete and readable. */
  get backups(): readonly CataloguedBackup[] {
    return this.described.filter(({ id }) => this.#index.readable(BACKUPS + id) !== undefined);
  }

  /** The backups with a readable description, whether or not their data is complete. */
  get described(): readonly CataloguedBackup[] {
    return [...this.#descriptions.values()].filter(
      ({ id }) => this.#index.readable(ABOUT + id) !== undefined,
    );
  }

  async list(work: WorkerRun, drill?: DrillSuspects): Promise<void> {
    const startedAtMs = performance.now();
    const index = new StoreIndex(this.segmentBytes);
    const check = new DamageCheck(drill?.id === this.#listing?.checkedDrill ? undefined : drill);
    let objects = 0;
    this.#journal = [];
    try {
      for await (const parts of this.remote.parts(this.base, '', work.signal)) {
        work.progress();
        objects += parts.length;
        await forEachPaced(parts, work, (part) => {
          const known = this.#index.find(part.item, part.run);
          const key = known?.damagedPart === null ? known.key : null;
          index.add(part, key ?? this.remote.keyOfRun(part.run));
          check.consider(part, known);
        });
      }
      await check.mark(index, async (part, run) => {
        work.progress();
        await this.remote.getPart(this.base, part, work.signal);
        if (run.item.startsWith(WAL) && isComplete(run)) await this.#verifyWal(run, work);
      });
      await probeKeys(index, async (part) => await this.#probe(part, work), work);
      await forEachPaced(index.entries(), work, (entry) => index.summarize(entry));
      for (const id of index.idsIn(ABOUT)) await this.describe(id, work, index);
      for (const change of this.#journal) change(index);
    } finally {
      this.#journal = null;
    }
    for (const id of this.#descriptions.keys()) {
      if (!index.metadata.has(ABOUT + id)) this.#descriptions.delete(id);
    }
    this.#index = index;
    this.#listing = {
      startedAtMs,
      durationMs: performance.now() - startedAtMs,
      objects,
      checkedDrill: drill?.id,
    };
  }

  /** Reads a backup's description from the store, unless it is already known. */
  async describe(id: string, work: WorkerRun, index = this.#index): Promise<void> {
    const run = index.readable(ABOUT + id);
    if (run === undefined || this.#descriptions.has(id)) return;
    try {
      const backup = parseBackup(await text(this.read(run, work)));
      // Retention reports a description that cannot be parsed.
      if (typeof backup !== 'string') this.#descriptions.set(id, { ...backup, verification: null });
      index.summarize(ABOUT + id);
    } catch (error) {
      if (!isUnreadable(error)) throw error;
    }
  }

  /** Yields the consecutive parts of a run. A run that fails to decrypt is marked unreadable. */
  async *read(run: Run, { signal, progress }: WorkerRun): AsyncGenerator<Buffer> {
    // Read the part count once, so that a concurrent deletion causes an error instead of a
    // truncated result.
    const { parts } = run;
    let at = 0;
    try {
      for (; at < parts; at += 1) {
        yield await this.remote.getPart(this.base, partOf(run, at), signal);
        progress();
      }
    } catch (error) {
      if (isUnreadable(error)) {
        this.#change(run.item, (index) => {
          const failed = index.find(run.item, run.id) ?? run;
          if (hasCode(error, 'RemoteDamaged')) markDamaged(failed, at);
          else failed.key = 'unreadable';
        });
      }
      throw error;
    }
  }

  async put(part: Part, bytes: Buffer, work: TransferRun): Promise<void> {
    await this.#throttle(work);
    work.signal.throwIfAborted();
    await this.remote.putPart(this.base, part, bytes, work.signal);
    const stored = { ...part, bytes: bytes.length };
    this.#change(part.item, (index) => index.add(stored, 'current'));
    work.progress();
    work.stored?.();
  }

  /** Deletes from the end, so that an interrupted deletion leaves nothing that looks complete. */
  async remove(run: Run, work: TransferRun): Promise<void> {
    for (const part of partsOf(run).toReversed()) {
      work.signal.throwIfAborted();
      await this.remote.removePart(this.base, part, work.signal);
      this.#change(part.item, (index) => index.remove(part));
      work.progress();
      work.stored?.();
    }
  }

  /** Checks that every known part of a run is listed with a valid size. Records missing parts. */
  async confirm(run: Run, { signal, progress }: WorkerRun): Promise<boolean> {
    let isSuspect = false;
    const missing = new Map(partsOf(run).map((part) => [part.index, part]));
    for await (const parts of this.remote.parts(this.base, `${run.item}/${run.id}/`, signal)) {
      for (const part of parts) {
        missing.delete(part.index);
        isSuspect ||= hasWrongSize(part, run.finalBytes);
      }
      progress();
    }
    for (const part of missing.values()) this.#change(part.item, (index) => index.remove(part));
    return missing.size === 0 && !isSuspect;
  }

  #change(item: string, apply: (index: StoreIndex) => void): void {
    const change = (index: StoreIndex): void => {
      apply(index);
      index.summarize(entryOf(item));
    };
    change(this.#index);
    this.#journal?.push(change);
  }

  async #verifyWal(run: Run, work: WorkerRun): Promise<void> {
    const path = join(this.#spoolDirectory, `${run.id}.verify`);
    await mkdir(this.#spoolDirectory, { recursive: true, mode: 0o700 });
    try {
      await writeFile(path, this.read(run, work), { mode: 0o600 });
      await requireChecksum(run.item, path);
    } finally {
      await rm(path, { force: true });
    }
  }

  async #probe(part: Part, { signal, progress }: WorkerRun): Promise<KeyState> {
    progress();
    try {
      return await this.remote.keyOfPart(this.base, part, signal);
    } catch (error) {
      if (isUnreadable(error)) return 'unreadable';
      throw error;
    }
  }
}
