/** Verifies the checksum of an archived file without writing to any volume. */
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { pipeline } from 'node:stream/promises';
import { spawnChild } from '../../adapters/child-process/spawn';
import { truncateFileHash, type StoredWalFile } from '../../core/archive/stored-files';
import { OperatingError } from '../../core/errors';
import { assertDecompressorInstalled } from './extract';
import { getDecompressCommand, type CompressionCommand } from './filters';

const READ_OPTIONS = { highWaterMark: 1024 ** 2 };

/** Describes the damage, or returns null if the file is intact. Throws if it cannot be read. */
export async function detectWalFileCorruption(
  path: string,
  stored: StoredWalFile,
): Promise<string | null> {
  const { size } = await stat(path);
  const filter = size === 0 ? null : getDecompressCommand(stored.compression);
  const hash = createHash('sha256');
  if (filter === null) {
    for await (const chunk of createReadStream(path, READ_OPTIONS)) hash.update(chunk as Buffer);
  } else {
    await assertDecompressorInstalled({ path, stored });
    const isValid = await decompress(path, filter, (chunk) => void hash.update(chunk));
    if (!isValid) return `${stored.compression} could not decompress the file`;
  }
  if (truncateFileHash(hash.digest('hex')) === stored.hash) return null;
  return size === 0
    ? 'the file is empty'
    : 'the contents do not match the checksum in the file name';
}

/**
 * Decompresses a file and passes the output to `onData`. Returns false only if the decompressor
 * rejected the content.
 */
async function decompress(
  path: string,
  [program, ...options]: CompressionCommand,
  onData: (chunk: Buffer) => void,
): Promise<boolean> {
  const child = spawnChild(program, options, { stdio: ['pipe', 'pipe', 'ignore'] });
  await once(child, 'spawn');
  child.stdout.on('data', onData);
  const feeding = pipeline(createReadStream(path, READ_OPTIONS), child.stdin).catch(
    (error: unknown) => {
      // Ignore a broken pipe. It means that the decompressor exited early, and the exit status
      // gives the cause.
      const { syscall } = error as NodeJS.ErrnoException;
      if (syscall === 'open' || syscall === 'read') throw error;
    },
  );
  await Promise.all([once(child, 'close'), feeding]);
  if (child.signalCode === null) return child.exitCode === 0;
  const message = `${program} was terminated by ${child.signalCode}`;
  throw new OperatingError('transient', 'FilterFailed', message);
}
