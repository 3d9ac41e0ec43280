/**
 * Copies the open segment into the archive as it grows, so that the archive lags by about a second
 * instead of a whole segment:
 *
 *     <system identifier>/open/<segment>
 *
 * The file holds the part of the segment written so far. Replay ends at the first incomplete
 * record, so a truncated copy is valid up to that point. The copy is deleted after the complete
 * segment has been archived. It stops growing at a damaged record.
 */
import { open, readdir, readFile, rename, rm, stat, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { isOpenSegmentObsolete, type WalEndPosition } from '../../core/backups/archive/archive-lag';
import {
  type SegmentFile,
  formatSegmentName,
  parseWalFileName,
  formatWalFileName,
  segmentNumberBeforeLsn,
  segmentStartLsn,
} from '../../core/backups/archive/wal-files';
import { advanceLsn, offsetInSegment } from '../../core/postgres/lsn';
import { type ArchiveStore } from './archive-store';
import { OperatingError } from '../../core/base/errors';
import { listWalFilesReadyToArchive } from './ready-files';
import { explainVolumeError } from './volume-errors';
import {
  beginCheckedWal,
  extendCheckedWal,
  readBestVersion,
  readWal,
  type CheckedWal,
} from './open-segment-source';
import { ensureSubdirectory, sizeOf, getOpenSegmentDirectory } from './salvage';

export interface OpenSegmentCopierOptions {
  readonly store: Pick<ArchiveStore, 'directory' | 'has' | 'isInvalid' | 'checker' | 'noteDamage'>;
  /** The path of the `pg_wal` directory. */
  readonly walDirectory: string;
  readonly segmentBytes: number;
}

/** The partial copy of the open segment. */
interface Copy extends CheckedWal {
  readonly name: string;
  readonly timeline: number;
  /** The modification time after the last write, used to detect damage. */
  readonly mtimeMs: number;
  /** The range of the last write, until it has been compared with `pg_wal` a second time. */
  readonly unconfirmed?: { readonly from: number; readonly checksumBefore: number } | null;
}

export interface OpenSegmentDamage {
  readonly file: SegmentFile;
  /** The amount of WAL that the segment should contain. */
  readonly bytes: number;
  readonly because: string;
}

const fileOf = ({ name, timeline }: Pick<Copy, 'name' | 'timeline'>): SegmentFile => ({
  kind: 'segment',
  timeline,
  segment: name,
});

const VERIFY_EVERY_MS = 60_000;
const DAMAGE_RETRY_MS = 2000;
const NEW = '.new';

export class OpenSegmentCopier {
  readonly #options: OpenSegmentCopierOptions;
  #copy: Copy | null = null;
  /** The last successful copy. Unlike `#copy`, it survives a reset or a failed write. */
  #lastCopy: (Copy & { readonly end: WalEndPosition }) | null = null;
  #end: WalEndPosition | null = null;
  #verifiedAtMs = performance.now();
  #retriedAtMs = -Infinity;

  constructor(options: OpenSegmentCopierOptions) {
    this.#options = options;
  }

  /** The position up to which the open segment is archived, or null if none of it is. */
  get end(): WalEndPosition | null {
    return this.#end;
  }

  /** The current partial copy, or null if there is none. */
  get copied(): { readonly name: string; readonly path: string; readonly bytes: number } | null {
    if (this.#copy === null || this.#copy.bytes === 0) return null;
    const { name, bytes } = this.#copy;
    return { name, bytes, path: this.#pathOf(name) };
  }

  #pathOf(name: string): string {
    return join(getOpenSegmentDirectory(this.#options.store.directory), name);
  }

  /**
   * Forces the next copy to start at the beginning of the segment, because PostgreSQL may overwrite
   * parts of the segment after a restart.
   */
  reset(): void {
    this.#copy = null;
  }

  /** Copies and syncs new WAL up to `end`. Does nothing while earlier segments await archiving. */
  async follow(end: WalEndPosition): Promise<OpenSegmentDamage | null> {
    const { store, segmentBytes } = this.#options;
    const { timeline, lsn } = end;
    const number = segmentNumberBeforeLsn(lsn, segmentBytes);
    const name = formatSegmentName({ timeline, number }, segmentBytes);
    const bytes = offsetInSegment(lsn, number, segmentBytes);
    const file = fileOf({ name, timeline });
    if (store.has(file) || store.isInvalid(file)) return null;
    const before = this.#copy?.name === name ? this.#copy : null;
    if (before === null && (await this.#mustWait(name, bytes))) return null;
    try {
      this.#copy = await this.#update(before, file, bytes);
    } catch (error) {
      this.#copy = null;
      const attempted = `could not store open WAL segment ${name}`;
      throw explainVolumeError(error, { attempted, archive: store.directory });
    }
    const { bytes: copied, damage: because } = this.#copy;
    this.#end =
      copied === bytes
        ? end
        : { timeline, lsn: advanceLsn(segmentStartLsn(number, segmentBytes), copied) };
    this.#lastCopy = { ...this.#copy, end: this.#end };
    return because === null ? null : { file, bytes, because };
  }

  async #update(before: Copy | null, file: SegmentFile, bytes: number): Promise<Copy> {
    if (before !== null && (await this.#isIntact(before))) {
      if (before.damage !== null) {
        if (!(await this.#canPassDamage(before, bytes))) return before;
      } else if (await this.#confirm(before)) {
        return before.bytes < bytes
          ? await this.#append(before, bytes)
          : { ...before, unconfirmed: null };
      }
    }
    const copy = await this.#begin(file, bytes);
    await this.#removeSuperseded(copy);
    return copy;
  }

  /** Damage can disappear, because PostgreSQL writes its current page repeatedly. */
  async #canPassDamage(copy: Copy, bytes: number): Promise<boolean> {
    if (performance.now() - this.#retriedAtMs < DAMAGE_RETRY_MS) return false;
    this.#retriedAtMs = performance.now();
    const file = fileOf(copy);
    const { store } = this.#options;
    const checked = await extendCheckedWal(
      store,
      beginCheckedWal(store, file),
      this.#read(file, bytes),
    );
    return checked.bytes > copy.bytes;
  }

  #read(file: SegmentFile, bytes: number): AsyncIterable<Buffer> {
    const { store, walDirectory } = this.#options;
    return readBestVersion(store, { file, path: join(walDirectory, file.segment) }, bytes);
  }

  /**
   * Checks the partial copy without modifying it. If the copy is missing or damaged, its WAL is no
   * longer reported as archived.
   */
  async verify(): Promise<void> {
    const copy = this.#lastCopy;
    if (copy === null) return;
    if (this.#options.store.has(fileOf(copy))) return;
    let isIntact = false;
    try {
      isIntact = (await this.#isIntact(copy)) || (await this.#adoptRewritten(copy));
    } finally {
      if (!isIntact) [this.#copy, this.#end] = [null, null];
    }
  }

  /** A restore adds the last WAL of a stopped server to the copy. A repair would cut it off again. */
  async #adoptRewritten(copy: Copy & { readonly end: WalEndPosition }): Promise<boolean> {
    const path = this.#pathOf(copy.name);
    const found = await stat(path).catch(fallbackIfNotFound(null));
    if (found === null || found.size <= copy.bytes) return false;
    const data = await readFile(path);
    if (crc32(data.subarray(0, copy.bytes)) !== copy.checksum) return false;
    this.#copy = null;
    this.#lastCopy = { ...copy, bytes: data.length, checksum: crc32(data), mtimeMs: found.mtimeMs };
    return true;
  }

  /**
   * Verifies the partial copy when no new WAL is arriving, and rewrites it from `pg_wal` if it is
   * damaged. Throws if `pg_wal` no longer contains the original data.
   */
  async repair(): Promise<void> {
    await this.verify();
    const copy = this.#lastCopy;
    if (copy === null || this.#end !== null) return;
    if (await this.#isIntact(copy, true)) {
      this.#end = copy.end;
      return;
    }
    const { bytes, checksum, end } = copy;
    const { store } = this.#options;
    if (store.has(fileOf(copy)) || store.isInvalid(fileOf(copy))) return;
    this.#lastCopy = { ...(await this.#begin(fileOf(copy), bytes, checksum)), end };
    this.#end = end;
  }

  /**
   * Checks the partial copy for damage. WAL appended to a damaged copy would be reported as
   * archived even though recovery could not replay it.
   */
  async #isIntact({ name, bytes, checksum, mtimeMs }: Copy, isSuspect = false): Promise<boolean> {
    const path = this.#pathOf(name);
    const found = await stat(path).catch(fallbackIfNotFound(null));
    if (found?.size !== bytes || found.mtimeMs !== mtimeMs) return false;
    if (!isSuspect && performance.now() - this.#verifiedAtMs < VERIFY_EVERY_MS) return true;
    this.#verifiedAtMs = performance.now();
    return crc32(await readFile(path)) === checksum;
  }

  /**
   * Whether `pg_wal` still has the bytes that were copied last. A standby can report a position before
   * its file has that WAL, and the copy would then keep a hole at which every restore ends.
   */
  async #confirm({ name, bytes, checksum, unconfirmed }: Copy): Promise<boolean> {
    if (unconfirmed == null) return true;
    let current = unconfirmed.checksumBefore;
    const path = join(this.#options.walDirectory, name);
    for await (const chunk of readWal(path, unconfirmed.from, bytes)) {
      current = crc32(chunk, current);
    }
    return current === checksum;
  }

  /**
   * Whether copying the segment must wait. This is the case if earlier segments are not yet
   * archived, because recovery could not reach this segment. It is also the case if a copy made
   * before a restart extends beyond the server's current WAL position.
   */
  async #mustWait(name: string, bytes: number): Promise<boolean> {
    const { store, walDirectory } = this.#options;
    const ready = await listWalFilesReadyToArchive(walDirectory);
    if (
      ready.some((file) => file.kind === 'segment' && !store.has(file) && !store.isInvalid(file))
    ) {
      return true;
    }
    return (await sizeOf(this.#pathOf(name))) > bytes;
  }

  async #begin(file: SegmentFile, bytes: number, expectedChecksum?: number): Promise<Copy> {
    const { segment: name, timeline } = file;
    const folder = getOpenSegmentDirectory(this.#options.store.directory);
    await ensureSubdirectory(folder);
    const temporary = join(folder, `${name}${NEW}`);
    await rm(temporary, { force: true });
    const empty = { name, timeline, ...beginCheckedWal(this.#options.store, file) };
    const copy = await this.#copyInto(temporary, 'wx', empty, this.#read(file, bytes));
    if (expectedChecksum !== undefined && copy.checksum !== expectedChecksum) {
      const message = `could not repair the archived copy of open WAL segment ${name}: the file in pg_wal has changed. Do not restore from this archive until the server is streaming again`;
      throw new OperatingError('transient', 'WalFileUnreadable', message);
    }
    if (copy.damage !== null) await this.#noteIfShortened(file, copy.bytes);
    await rename(temporary, join(folder, name));
    await syncDirectory(folder);
    await syncDirectory(this.#options.store.directory);
    return copy;
  }

  /** The length of a damaged copy, for example from an earlier release, is proof of later WAL. */
  async #noteIfShortened(file: SegmentFile, bytes: number): Promise<void> {
    const known = await sizeOf(this.#pathOf(file.segment));
    if (known > bytes) await this.#options.store.noteDamage(file, known);
  }

  async #append(copy: Copy, to: number): Promise<Copy> {
    const chunks = readWal(join(this.#options.walDirectory, copy.name), copy.bytes, to);
    return await this.#copyInto(this.#pathOf(copy.name), 'r+', copy, chunks);
  }

  async #copyInto(
    path: string,
    flags: 'wx' | 'r+',
    before: Omit<Copy, 'mtimeMs'>,
    chunks: AsyncIterable<Buffer>,
  ): Promise<Copy> {
    const target = await open(path, flags, 0o600);
    try {
      const progress = await extendCheckedWal(this.#options.store, before, chunks, target);
      await target.sync();
      const unconfirmed = { from: before.bytes, checksumBefore: before.checksum };
      return { ...before, ...progress, unconfirmed, mtimeMs: (await target.stat()).mtimeMs };
    } finally {
      await target.close();
    }
  }

  /** Deletes partial copies that are superseded by a complete segment or by a later timeline. */
  async #removeSuperseded({ name: own, timeline }: Copy): Promise<void> {
    const { store } = this.#options;
    const folder = getOpenSegmentDirectory(store.directory);
    for (const name of await readdir(folder)) {
      const file = parseWalFileName(name);
      if (name === own || (file !== null && store.isInvalid(file))) continue;
      if (file !== null && !isOpenSegmentObsolete(file, timeline, (each) => store.has(each))) {
        continue;
      }
      await rm(join(folder, name), { force: true });
    }
  }
}

/** A partial copy of a segment that has not been archived in full. */
export interface PartialSegment {
  readonly file: SegmentFile;
  readonly path: string;
  readonly bytes: number;
}

/** Lists the partial copies in an archive, which may belong to another server. */
export async function listPartialSegments(
  store: Pick<ArchiveStore, 'directory' | 'has'>,
): Promise<readonly PartialSegment[]> {
  const folder = getOpenSegmentDirectory(store.directory);
  const names = await readdir(folder).catch(fallbackIfNotFound([]));
  const found: PartialSegment[] = [];
  for (const name of names.toSorted()) {
    const file = parseWalFileName(name);
    if (file?.kind !== 'segment' || formatWalFileName(file) !== name || store.has(file)) continue;
    const path = join(folder, name);
    const info = await stat(path).catch(fallbackIfNotFound(null));
    if (info !== null && info.size > 0) found.push({ file, path, bytes: info.size });
  }
  return found;
}

/** Pads a partial copy with zeros, because PostgreSQL accepts only full-size segments. */
export async function padPartialSegment(
  { path, bytes }: PartialSegment,
  destination: string,
  segmentBytes: number,
): Promise<void> {
  const temporary = `${destination}.new`;
  await writeFile(temporary, readWal(path, 0, bytes), { mode: 0o600 });
  await truncate(temporary, segmentBytes);
  await rename(temporary, destination);
}
