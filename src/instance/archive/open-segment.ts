/**
 * Copies the open segment into the archive as it grows, so that the archive lags by about a second
 * instead of a whole segment:
 *
 *     <system identifier>/open/<segment>
 *
 * The file holds the part of the segment written so far. Replay ends at the first incomplete
 * record, so a truncated copy is valid up to that point. The copy is deleted after the complete
 * segment has been archived.
 */
import {
  mkdir,
  open,
  readdir,
  readFile,
  rename,
  rm,
  stat,
  type FileHandle,
} from 'node:fs/promises';
import { join } from 'node:path';
import { crc32 } from 'node:zlib';
import { fallbackIfNotFound } from '../../adapters/files/missing';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { isOpenSegmentObsolete, type WalEndPosition } from '../../core/archive/archive-lag';
import {
  formatSegmentName,
  parseWalFileName,
  formatWalFileName,
  segmentNumberBeforeLsn,
  segmentStartLsn,
  type WalFile,
} from '../../core/archive/wal-files';
import { lagBytes } from '../../core/postgres/lsn';
import { type ArchiveStore } from './archive-store';
import { errorMessage, OperatingError } from '../../core/errors';
import { listWalFilesReadyToArchive } from './ready-files';
import { explainVolumeError } from './volume-errors';

export interface OpenSegmentCopierOptions {
  readonly store: Pick<ArchiveStore, 'directory' | 'has'>;
  /** The path of the `pg_wal` directory. */
  readonly walDirectory: string;
  readonly segmentBytes: number;
}

/** The partial copy of the open segment. */
interface Copy {
  readonly name: string;
  readonly timeline: number;
  readonly bytes: number;
  /** The CRC-32 and modification time after the last write, used to detect damage. */
  readonly checksum: number;
  readonly mtimeMs: number;
  /** The range of the last write, until it has been compared with `pg_wal` a second time. */
  readonly unconfirmed?: { readonly from: number; readonly checksumBefore: number } | null;
}

type Fingerprint = Pick<Copy, 'checksum' | 'mtimeMs' | 'unconfirmed'>;

const VERIFY_EVERY_MS = 60_000;
const OPEN = 'open';
const NEW = '.new';
const CHUNK_BYTES = 1024 * 1024;

export const getOpenSegmentDirectory = (archive: string): string => join(archive, OPEN);

export class OpenSegmentCopier {
  readonly #options: OpenSegmentCopierOptions;
  #copy: Copy | null = null;
  /** The last successful copy. Unlike `#copy`, it survives a reset or a failed write. */
  #lastCopy: (Copy & { readonly end: WalEndPosition }) | null = null;
  #end: WalEndPosition | null = null;
  #verifiedAtMs = performance.now();

  constructor(options: OpenSegmentCopierOptions) {
    this.#options = options;
  }

  /** The position up to which the open segment is archived, or null if none of it is. */
  get end(): WalEndPosition | null {
    return this.#end;
  }

  /** The current partial copy, or null if there is none. */
  get copied(): { readonly name: string; readonly path: string; readonly bytes: number } | null {
    if (this.#copy === null) return null;
    const { name, bytes } = this.#copy;
    return {
      name,
      bytes,
      path: join(getOpenSegmentDirectory(this.#options.store.directory), name),
    };
  }

  /**
   * Forces the next copy to start at the beginning of the segment, because PostgreSQL may overwrite
   * parts of the segment after a restart.
   */
  reset(): void {
    this.#copy = null;
  }

  /** Copies and syncs new WAL up to `end`. Does nothing while earlier segments await archiving. */
  async follow(end: WalEndPosition): Promise<void> {
    const { store, segmentBytes } = this.#options;
    const { timeline, lsn } = end;
    const number = segmentNumberBeforeLsn(lsn, segmentBytes);
    const name = formatSegmentName({ timeline, number }, segmentBytes);
    const bytes = lagBytes(lsn, segmentStartLsn(number, segmentBytes));
    const file = parseWalFileName(name);
    if (file === null || store.has(file)) return;
    const before = this.#copy?.name === name ? this.#copy : null;
    if (before === null && (await this.#mustWait(name, bytes))) return;
    try {
      if (before === null || !(await this.#isIntact(before)) || !(await this.#confirm(before))) {
        const copy = { name, timeline, bytes, ...(await this.#begin(name, bytes)) };
        await this.#removeSuperseded(copy);
        this.#copy = copy;
      } else if (before.bytes < bytes) {
        this.#copy = { name, timeline, bytes, ...(await this.#append(before, bytes)) };
      } else {
        this.#copy = { ...before, unconfirmed: null };
        return;
      }
    } catch (error) {
      this.#copy = null;
      const attempted = `could not store open WAL segment ${name}`;
      throw explainVolumeError(error, { attempted, archive: store.directory });
    }
    this.#end = end;
    this.#lastCopy = { ...this.#copy, end };
  }

  /**
   * Checks the partial copy without modifying it. If the copy is missing or damaged, its WAL is no
   * longer reported as archived.
   */
  async verify(): Promise<void> {
    const copy = this.#lastCopy;
    if (copy === null) return;
    const { name: segment, timeline } = copy;
    if (this.#options.store.has({ kind: 'segment', timeline, segment })) return;
    let isIntact = false;
    try {
      isIntact = await this.#isIntact(copy);
    } finally {
      if (!isIntact) [this.#copy, this.#end] = [null, null];
    }
  }

  /**
   * Verifies the partial copy when no new WAL is arriving, and rewrites it from `pg_wal` if it is
   * damaged. Throws if `pg_wal` no longer contains the original data.
   */
  async repair(): Promise<void> {
    await this.verify();
    const copy = this.#lastCopy;
    if (copy === null || this.#end !== null) return;
    const { name, timeline, bytes, checksum, end } = copy;
    if (this.#options.store.has({ kind: 'segment', timeline, segment: name })) return;
    this.#lastCopy = { ...copy, ...(await this.#begin(name, bytes, checksum)) };
    this.#end = end;
  }

  /**
   * Checks the partial copy for damage. WAL appended to a damaged copy would be reported as
   * archived even though recovery could not replay it.
   */
  async #isIntact({ name, bytes, checksum, mtimeMs }: Copy): Promise<boolean> {
    const path = join(getOpenSegmentDirectory(this.#options.store.directory), name);
    const found = await stat(path).catch(fallbackIfNotFound(null));
    if (found?.size !== bytes || found.mtimeMs !== mtimeMs) return false;
    if (performance.now() - this.#verifiedAtMs < VERIFY_EVERY_MS) return true;
    this.#verifiedAtMs = performance.now();
    return crc32(await readFile(path)) === checksum;
  }

  /**
   * Whether `pg_wal` still has the bytes that were copied last. A standby can report a position before
   * its file has that WAL, and the copy would then keep a hole at which every restore ends.
   */
  async #confirm({ name, bytes, checksum, unconfirmed }: Copy): Promise<boolean> {
    if (unconfirmed == null) return true;
    const source = await openWal(join(this.#options.walDirectory, name));
    try {
      const range = { name, from: unconfirmed.from, to: bytes };
      return (await copyRange(source, null, range, unconfirmed.checksumBefore)) === checksum;
    } finally {
      await source.close();
    }
  }

  /**
   * Whether copying the segment must wait. This is the case if earlier segments are not yet
   * archived, because recovery could not reach this segment. It is also the case if a copy made
   * before a restart extends beyond the server's current WAL position.
   */
  async #mustWait(name: string, bytes: number): Promise<boolean> {
    const { store, walDirectory } = this.#options;
    const ready = await listWalFilesReadyToArchive(walDirectory);
    if (ready.some((file) => file.kind === 'segment' && !store.has(file))) return true;
    const known = await stat(join(getOpenSegmentDirectory(store.directory), name)).catch(
      fallbackIfNotFound(null),
    );
    return known !== null && known.size > bytes;
  }

  async #begin(name: string, bytes: number, expectedChecksum?: number): Promise<Fingerprint> {
    const folder = getOpenSegmentDirectory(this.#options.store.directory);
    // Do not create parent directories, because an archive directory that has disappeared must not
    // be recreated.
    await mkdir(folder, { mode: 0o700 }).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    });
    const temporary = join(folder, `${name}${NEW}`);
    await rm(temporary, { force: true });
    const fingerprint = await this.#copyInto(temporary, 'wx', { name, from: 0, to: bytes });
    if (expectedChecksum !== undefined && fingerprint.checksum !== expectedChecksum) {
      const message = `could not repair the archived copy of open WAL segment ${name}: the file in pg_wal has changed. Do not restore from this archive until the server is streaming again`;
      throw new OperatingError('transient', 'WalFileUnreadable', message);
    }
    await rename(temporary, join(folder, name));
    await syncDirectory(folder);
    await syncDirectory(this.#options.store.directory);
    return fingerprint;
  }

  async #append({ name, bytes: from, checksum }: Copy, to: number): Promise<Fingerprint> {
    const path = join(getOpenSegmentDirectory(this.#options.store.directory), name);
    return await this.#copyInto(path, 'r+', { name, from, to }, checksum);
  }

  async #copyInto(
    path: string,
    flags: 'wx' | 'r+',
    range: { readonly name: string; readonly from: number; readonly to: number },
    checksumBefore = 0,
  ): Promise<Fingerprint> {
    const source = await openWal(join(this.#options.walDirectory, range.name));
    try {
      const target = await open(path, flags, 0o600);
      try {
        const checksum = await copyRange(source, target, range, checksumBefore);
        await target.sync();
        const unconfirmed = { from: range.from, checksumBefore };
        return { checksum, unconfirmed, mtimeMs: (await target.stat()).mtimeMs };
      } finally {
        await target.close();
      }
    } finally {
      await source.close();
    }
  }

  /** Deletes partial copies that are superseded by a complete segment or by a later timeline. */
  async #removeSuperseded({ name: own, timeline }: Copy): Promise<void> {
    const { store } = this.#options;
    const folder = getOpenSegmentDirectory(store.directory);
    for (const name of await readdir(folder)) {
      const file = parseWalFileName(name);
      if (name === own) continue;
      if (file !== null && !isOpenSegmentObsolete(file, timeline, (each) => store.has(each))) {
        continue;
      }
      await rm(join(folder, name), { force: true });
    }
  }
}

async function openWal(path: string): Promise<FileHandle> {
  try {
    return await open(path, 'r');
  } catch (error) {
    const message = `could not archive open WAL segment ${path}: ${errorMessage(error)}`;
    throw new OperatingError('transient', 'WalFileUnreadable', message, error);
  }
}

/**
 * Copies a byte range, or only reads it if there is no target. Returns the CRC-32 of the target file from its start to the end of that
 * range.
 */
async function copyRange(
  source: FileHandle,
  target: FileHandle | null,
  { from, to, name }: { readonly from: number; readonly to: number; readonly name: string },
  checksumBefore = 0,
): Promise<number> {
  let checksum = checksumBefore;
  const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, to - from));
  for (let at = from; at < to;) {
    const { bytesRead } = await source.read(chunk, 0, Math.min(chunk.length, to - at), at);
    if (bytesRead === 0) {
      throw new Error(`could not copy WAL segment ${name}: unexpected end of file at offset ${at}`);
    }
    for (let done = 0; target !== null && done < bytesRead;) {
      done += (await target.write(chunk, done, bytesRead - done, at + done)).bytesWritten;
    }
    checksum = crc32(chunk.subarray(0, bytesRead), checksum);
    at += bytesRead;
  }
  return checksum;
}

/** A partial copy of a segment that has not been archived in full. */
export interface PartialSegment {
  readonly file: Extract<WalFile, { kind: 'segment' }>;
  readonly path: string;
  readonly bytes: number;
  readonly atMs: number;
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
    const handle = await open(path, 'r');
    try {
      const { size: bytes, mtimeMs: atMs } = await handle.stat();
      if (bytes > 0) found.push({ file, path, bytes, atMs });
    } finally {
      await handle.close();
    }
  }
  return found;
}

/** Pads a partial copy with zeros, because PostgreSQL accepts only full-size segments. */
export async function padPartialSegment(
  { path, bytes, file }: PartialSegment,
  destination: string,
  segmentBytes: number,
): Promise<void> {
  const source = await open(path, 'r');
  try {
    const temporary = `${destination}.new`;
    const target = await open(temporary, 'w', 0o600);
    try {
      await copyRange(source, target, { name: formatWalFileName(file), from: 0, to: bytes });
      await target.truncate(segmentBytes);
    } finally {
      await target.close();
    }
    await rename(temporary, destination);
  } finally {
    await source.close();
  }
}
