/** Reads and checks the WAL that goes into the copy of the open segment. */
import { type FileHandle } from 'node:fs/promises';
import { crc32 } from 'node:zlib';
import { pathExists } from '../../adapters/files/missing';
import { type SegmentScanner } from '../../core/backups/archive/segment-scanner';
import { type WalFile } from '../../core/backups/archive/wal-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { type ArchiveStore } from './archive-store';
import { readFileRange } from './copy';
import { openCopyPath, readWithOpenCopy } from './salvage';
import { type WalSource } from './segment-checker';

type Store = Pick<ArchiveStore, 'directory' | 'checker'>;

/** The beginning of a segment, in which all complete records are valid. */
export interface CheckedWal {
  readonly bytes: number;
  /** The CRC-32 of these bytes, used to detect later changes. */
  readonly checksum: number;
  readonly scanner: SegmentScanner | null;
  /** Why the bytes end before the requested position. */
  readonly damage: string | null;
}

export function beginCheckedWal({ checker }: Store, file: WalFile): CheckedWal {
  return { bytes: 0, checksum: 0, scanner: checker?.createScanner(file) ?? null, damage: null };
}

/** Continues up to the first damaged record, and writes the WAL if there is a target. */
export async function extendCheckedWal(
  { checker }: Store,
  from: CheckedWal,
  chunks: AsyncIterable<Buffer>,
  target?: FileHandle,
): Promise<CheckedWal> {
  const { scanner } = from;
  let { bytes, checksum } = from;
  for await (const chunk of chunks) {
    scanner?.push(chunk);
    const damage = scanner === null ? null : await checker?.checkPrefix(scanner.scan);
    const valid =
      damage == null ? chunk : chunk.subarray(0, Math.max(0, damage.validBytes - bytes));
    for (let done = 0; target !== undefined && done < valid.length;) {
      done += (await target.write(valid, done, valid.length - done, bytes + done)).bytesWritten;
    }
    checksum = crc32(valid, checksum);
    bytes += valid.length;
    if (damage != null) return { bytes, checksum, scanner, damage: damage.because };
  }
  return { bytes, checksum, scanner, damage: null };
}

/** Reads from `pg_wal`, unless that would replace an intact part of the copy with damaged WAL. */
export async function* readBestVersion(
  store: Store,
  source: WalSource,
  bytes: number,
): AsyncGenerator<Buffer> {
  const alone = (): AsyncIterable<Buffer> => readWal(source.path, 0, bytes);
  const together = (): AsyncIterable<Buffer> => readWithOpenCopy(store.directory, source, bytes);
  const measure = async (chunks: AsyncIterable<Buffer>): Promise<number> =>
    (await extendCheckedWal(store, beginCheckedWal(store, source.file), chunks)).bytes;
  const hasCopy = await pathExists(openCopyPath(store.directory, source.file));
  const own = hasCopy ? await measure(alone()) : bytes;
  yield* own < bytes && (await measure(together())) > own ? together() : alone();
}

export async function* readWal(path: string, from: number, to: number): AsyncGenerator<Buffer> {
  try {
    let at = from;
    for await (const chunk of readFileRange(path, from, to)) {
      at += chunk.length;
      yield chunk;
    }
    if (at < to) throw new Error(`unexpected end of file at offset ${at}`);
  } catch (error) {
    const message = `could not read open WAL segment ${path}: ${errorMessage(error)}`;
    throw new OperatingError('transient', 'WalFileUnreadable', message, error);
  }
}
