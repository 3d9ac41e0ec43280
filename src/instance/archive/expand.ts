/** Decompresses an archived file and verifies its hash and size. */
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { nameHash, type StoredFile } from '../../core/archive/stored-files';
import { messageOf, OperatingError } from '../../core/errors';
import { copyDigestingOutput, type Digest } from './copy';
import { availableCompressions, expanding, isRefusal } from './filters';
import { errnoOf, isReading } from './volume-troubles';

export interface Expansion {
  /** The file in its stored form, in the local archive or downloaded from a peer. */
  readonly path: string;
  readonly stored: StoredFile;
  /** The output path. The file appears atomically once it is complete. */
  readonly destination: string;
  readonly segmentBytes: number;
}

/** Returns null on success, or a description of the corruption. */
export async function expand(expansion: Expansion): Promise<string | null> {
  const { path, stored, destination } = expansion;
  await demandCompression(expansion);
  const temporary = `${destination}.new`;
  const from = await open(path, 'r');
  try {
    const because = await fill(temporary, from, expansion);
    if (because === null) await rename(temporary, destination);
    return because;
  } catch (error) {
    if (isRefusal(error))
      return `${stored.compression} could not decompress the file: ${messageOf(error)}`;
    throw errnoOf(error) === null || isReading(error) ? error : notExpanded(expansion, error);
  } finally {
    await from.close();
    await rm(temporary, { force: true });
  }
}

async function fill(
  temporary: string,
  from: FileHandle,
  { stored, segmentBytes }: Expansion,
): Promise<string | null> {
  const to = await open(temporary, 'w+', 0o600);
  try {
    const filter = expanding(stored.compression);
    return flawOf(await copyDigestingOutput({ from, to, filter }), stored, segmentBytes);
  } finally {
    await to.close();
  }
}

function flawOf(
  { sha256, bytes }: Digest,
  { file, hash }: StoredFile,
  segmentBytes: number,
): string | null {
  if (nameHash(sha256) !== hash) {
    return `checksum mismatch: the SHA-256 prefix is ${nameHash(sha256)}, expected ${hash}`;
  }
  const isWhole = file.kind !== 'segment' || bytes === segmentBytes;
  return isWhole ? null : `invalid WAL segment size: ${bytes} bytes, expected ${segmentBytes}`;
}

/** Without this check, a missing decompressor would make an intact file appear corrupt. */
export async function demandCompression({
  stored,
  path,
}: Pick<Expansion, 'stored' | 'path'>): Promise<void> {
  if ((await availableCompressions()).includes(stored.compression)) return;
  throw new OperatingError(
    'refused',
    'CompressionUnavailable',
    `could not decompress ${path}: ${stored.compression} is not installed. Use an image that includes this program.`,
  );
}

function notExpanded({ path, destination }: Expansion, error: unknown): OperatingError {
  const words = `could not extract ${path} to ${destination}: ${messageOf(error)}. Check the free disk space at the destination and the kernel log.`;
  return new OperatingError('transient', 'WalFileNotWritten', words, error);
}
