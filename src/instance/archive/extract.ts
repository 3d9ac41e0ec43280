/** Decompresses an archived file and verifies its hash and size. */
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { KeyedQueue } from '../../adapters/keyed-queue';
import { truncateFileHash, type StoredWalFile } from '../../core/backups/archive/stored-files';
import { errorMessage, OperatingError } from '../../core/base/errors';
import { copyAndHashOutput } from './copy';
import {
  DECOMPRESS_COMMANDS,
  listAvailableCompressionMethods,
  isCompressionProcessError,
} from './filters';
import { getErrno, isReadError } from './volume-errors';

export interface WalExtractionOptions {
  /** The file in its stored form, in the local archive or downloaded from a peer. */
  readonly path: string;
  readonly stored: StoredWalFile;
  /** The output path. The file appears atomically once it is complete. */
  readonly destination: string;
  readonly segmentBytes: number;
}

/**
 * Extractions to the same destination share a temporary file. If they overlapped, one could hash the
 * other's incomplete output and report an intact file as corrupt.
 */
const destinations = new KeyedQueue();

/**
 * Extracts and verifies a WAL file. Returns null on success, or a description of the corruption.
 */
export async function extractWalFile(options: WalExtractionOptions): Promise<string | null> {
  return await destinations.run(options.destination, async () => await extract(options));
}

async function extract(options: WalExtractionOptions): Promise<string | null> {
  const { path, stored, destination } = options;
  await assertDecompressorInstalled(options);
  const temporary = `${destination}.new`;
  const from = await open(path, 'r');
  try {
    const corruption = await decompressTo(temporary, from, options);
    if (corruption === null) await rename(temporary, destination);
    return corruption;
  } catch (error) {
    if (isCompressionProcessError(error)) {
      return `${stored.compression} could not decompress the file: ${errorMessage(error)}`;
    }
    if (getErrno(error) === null || isReadError(error)) throw error;
    const message = `could not extract ${path} to ${destination}: ${errorMessage(error)}. Check the free disk space at the destination and the kernel log.`;
    throw new OperatingError('transient', 'WalFileNotWritten', message, error);
  } finally {
    await from.close();
    await rm(temporary, { force: true });
  }
}

async function decompressTo(
  temporary: string,
  from: FileHandle,
  { stored, segmentBytes }: WalExtractionOptions,
): Promise<string | null> {
  const to = await open(temporary, 'w+', 0o600);
  try {
    const filter = DECOMPRESS_COMMANDS[stored.compression];
    const { sha256, bytes } = await copyAndHashOutput({ from, to, filter });
    if (truncateFileHash(sha256) !== stored.hash) {
      return `checksum mismatch: the SHA-256 prefix is ${truncateFileHash(sha256)}, expected ${stored.hash}`;
    }
    const isWhole = stored.file.kind !== 'segment' || bytes === segmentBytes;
    return isWhole ? null : `invalid WAL segment size: ${bytes} bytes, expected ${segmentBytes}`;
  } finally {
    await to.close();
  }
}

/**
 * Throws if the required decompressor is not installed. Without this check, an intact file would
 * appear corrupt.
 */
export async function assertDecompressorInstalled({
  stored,
  path,
}: Pick<WalExtractionOptions, 'stored' | 'path'>): Promise<void> {
  if ((await listAvailableCompressionMethods()).includes(stored.compression)) return;
  throw new OperatingError(
    'refused',
    'CompressionUnavailable',
    `could not decompress ${path}: ${stored.compression} is not installed. Use an image that includes this program.`,
  );
}
