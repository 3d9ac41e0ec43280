/**
 * The segment in which PostgreSQL writes, copied into the archive as it grows, so that the archive is a
 * second behind and not a segment:
 *
 *     <system identifier>/open/<segment>
 *
 * It has the beginning of the segment; what follows is not written yet. Replay ends at the first record that
 * is not whole, so a copy that was cut short anywhere is good up to there. It is deleted when the archive
 * has the whole segment.
 */
import { mkdir, open, readdir, rename, rm, stat, type FileHandle } from 'node:fs/promises';
import { join } from 'node:path';
import { ifMissing } from '../../adapters/files/missing';
import { syncDirectory } from '../../adapters/postgres/durable-files';
import { isNeedless, type WalEnd } from '../../core/archive/behind';
import {
  nameOfSegment,
  parseWalFile,
  renderWalFile,
  segmentBefore,
  segmentStart,
  type WalFile,
} from '../../core/archive/wal-files';
import { lagBytes } from '../../core/postgres/lsn';
import { type ArchiveStore } from './archive-store';
import { messageOf, OperatingError } from '../../core/errors';
import { readReadyFiles } from './ready-files';
import { explainVolumeTrouble } from './volume-troubles';

export interface OpenSegmentOptions {
  readonly store: Pick<ArchiveStore, 'directory' | 'has'>;
  /** `pg_wal` of the data directory. */
  readonly walDirectory: string;
  readonly segmentBytes: number;
}

/** A copy that grows. */
interface Copy {
  readonly name: string;
  readonly timeline: number;
  readonly bytes: number;
}

const OPEN = 'open';
const NEW = '.new';
const CHUNK_BYTES = 1024 * 1024;

export const openFolder = (archive: string): string => join(archive, OPEN);

export class OpenSegment {
  readonly #options: OpenSegmentOptions;
  #copy: Copy | null = null;
  #end: WalEnd | null = null;

  constructor(options: OpenSegmentOptions) {
    this.#options = options;
  }

  /** Up to here the archive has the segment in use; null: it has none of it. */
  get end(): WalEnd | null {
    return this.#end;
  }

  /** What there is of it; null: nothing. */
  get copied(): { readonly name: string; readonly path: string; readonly bytes: number } | null {
    if (this.#copy === null) return null;
    const { name, bytes } = this.#copy;
    return { name, bytes, path: join(openFolder(this.#options.store.directory), name) };
  }

  /** After a start PostgreSQL may write other bytes than before: all of it is copied again. */
  beginAnew(): void {
    this.#copy = null;
  }

  /** Copies what is new up to there. Returns when it is on disk, or waits for whole segments. */
  async follow(end: WalEnd): Promise<void> {
    const { store, segmentBytes } = this.#options;
    const { timeline, lsn } = end;
    const number = segmentBefore(lsn, segmentBytes);
    const name = nameOfSegment({ timeline, number }, segmentBytes);
    const bytes = lagBytes(lsn, segmentStart(number, segmentBytes));
    const file = parseWalFile(name);
    if (file === null || store.has(file)) return;
    const before = this.#copy?.name === name ? this.#copy : null;
    if (before !== null && before.bytes >= bytes) return;
    if (before === null && (await this.#mustWait(name, bytes))) return;
    const copy = { name, timeline, bytes };
    try {
      if (before !== null) await this.#append(name, before.bytes, bytes);
      else {
        await this.#begin(name, bytes);
        await this.#tidy(copy);
      }
    } catch (error) {
      this.#copy = null;
      const attempted = `copying ${name}, which is in use`;
      throw explainVolumeTrouble(error, { attempted, archive: store.directory });
    }
    this.#copy = copy;
    this.#end = end;
  }

  /**
   * Segments before this one are being archived: a copy of a later one would lead nowhere. Or a copy from
   * before a start has more than the server has by now.
   */
  async #mustWait(name: string, bytes: number): Promise<boolean> {
    const { store, walDirectory } = this.#options;
    const ready = await readReadyFiles(walDirectory);
    if (ready.some((file) => file.kind === 'segment' && !store.has(file))) return true;
    const known = await stat(join(openFolder(store.directory), name)).catch(ifMissing(null));
    return known !== null && known.size > bytes;
  }

  async #begin(name: string, bytes: number): Promise<void> {
    const folder = openFolder(this.#options.store.directory);
    // Not recursive: when the archive has disappeared, this is not the place for it.
    await mkdir(folder, { mode: 0o700 }).catch((error: unknown) => {
      if ((error as NodeJS.ErrnoException).code !== 'EEXIST') throw error;
    });
    const temporary = join(folder, `${name}${NEW}`);
    await rm(temporary, { force: true });
    await this.#copyInto(temporary, 'wx', { name, from: 0, to: bytes });
    await rename(temporary, join(folder, name));
    await syncDirectory(folder);
    await syncDirectory(this.#options.store.directory);
  }

  async #append(name: string, from: number, to: number): Promise<void> {
    const path = join(openFolder(this.#options.store.directory), name);
    await this.#copyInto(path, 'r+', { name, from, to });
  }

  async #copyInto(
    path: string,
    flags: 'wx' | 'r+',
    range: { readonly name: string; readonly from: number; readonly to: number },
  ): Promise<void> {
    const source = await openWal(join(this.#options.walDirectory, range.name));
    try {
      const target = await open(path, flags, 0o600);
      try {
        await copyRange(source, target, range);
        await target.sync();
      } finally {
        await target.close();
      }
    } finally {
      await source.close();
    }
  }

  /** What the archive has as a whole, and what another timeline has gone on from. */
  async #tidy({ name: own, timeline }: Copy): Promise<void> {
    const { store } = this.#options;
    const folder = openFolder(store.directory);
    for (const name of await readdir(folder)) {
      const file = parseWalFile(name);
      if (name === own) continue;
      if (file !== null && !isNeedless(file, timeline, (each) => store.has(each))) continue;
      await rm(join(folder, name), { force: true });
    }
  }
}

async function openWal(path: string): Promise<FileHandle> {
  try {
    return await open(path, 'r');
  } catch (error) {
    const message = `archiving ${path}, which is in use: ${messageOf(error)}`;
    throw new OperatingError('transient', 'WalFileUnreadable', message, error);
  }
}

async function copyRange(
  source: FileHandle,
  target: FileHandle,
  { from, to, name }: { readonly from: number; readonly to: number; readonly name: string },
): Promise<void> {
  const chunk = Buffer.allocUnsafe(Math.min(CHUNK_BYTES, to - from));
  for (let at = from; at < to;) {
    const { bytesRead } = await source.read(chunk, 0, Math.min(chunk.length, to - at), at);
    if (bytesRead === 0) throw new Error(`${name} ends at ${at}, before its WAL does`);
    for (let done = 0; done < bytesRead;) {
      done += (await target.write(chunk, done, bytesRead - done, at + done)).bytesWritten;
    }
    at += bytesRead;
  }
}

/** The beginning of a segment that the archive does not have as a whole. */
export interface BegunSegment {
  readonly file: Extract<WalFile, { kind: 'segment' }>;
  readonly path: string;
  readonly bytes: number;
  readonly atMs: number;
}

/** What there is in an archive that may be another server's. */
export async function begunSegments(
  store: Pick<ArchiveStore, 'directory' | 'has'>,
): Promise<readonly BegunSegment[]> {
  const folder = openFolder(store.directory);
  const names = await readdir(folder).catch(ifMissing([]));
  const found: BegunSegment[] = [];
  for (const name of names.toSorted()) {
    const file = parseWalFile(name);
    if (file?.kind !== 'segment' || renderWalFile(file) !== name || store.has(file)) continue;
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

/** As long as a whole one: PostgreSQL takes no other. */
export async function fillUp(
  { path, bytes, file }: BegunSegment,
  destination: string,
  segmentBytes: number,
): Promise<void> {
  const source = await open(path, 'r');
  try {
    const temporary = `${destination}.new`;
    const target = await open(temporary, 'w', 0o600);
    try {
      await copyRange(source, target, { name: renderWalFile(file), from: 0, to: bytes });
      await target.truncate(segmentBytes);
    } finally {
      await target.close();
    }
    await rename(temporary, destination);
  } finally {
    await source.close();
  }
}
