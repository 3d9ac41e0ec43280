/** Verifies the checksum of an archived file without writing to any volume. */
import { createReadStream } from 'node:fs';
import { stat } from 'node:fs/promises';
import { finished } from 'node:stream/promises';
import { truncateFileHash, type StoredWalFile } from '../../core/backups/archive/stored-files';
import { OperatingError } from '../../core/base/errors';
import { assertDecompressorInstalled } from './extract';
import { DECOMPRESS_COMMANDS, type CompressionCommand } from './filters';
import { computeDigest } from '../../adapters/thread-hash';
import { runProgram } from '../../adapters/postgres/programs';

const READ_OPTIONS = { highWaterMark: 1024 ** 2 };

/** Describes the damage, or returns null if the file is intact. Throws if it cannot be read. */
export async function detectWalFileCorruption(
  path: string,
  stored: StoredWalFile,
): Promise<string | null> {
  const { size } = await stat(path);
  const filter = size === 0 ? null : DECOMPRESS_COMMANDS[stored.compression];
  if (filter !== null) await assertDecompressorInstalled({ path, stored });
  const digest = await (filter === null ? hashFile(path, size) : hashDecompressed(path, filter));
  if (digest === null) return `${stored.compression} could not decompress the file`;
  if (truncateFileHash(digest) === stored.hash) return null;
  return size === 0
    ? 'the file is empty'
    : 'the contents do not match the checksum in the file name';
}

const hashFile = async (path: string, bytes: number): Promise<string> =>
  (await computeDigest('sha256', createReadStream(path, READ_OPTIONS), bytes)).toString('hex');

/** Prints the checksum, and then the exit status of each of the three programs. */
const SCRIPT = 'cat "$0" | "$@" | openssl dgst -sha256 -r; echo "${PIPESTATUS[@]}"';
const SIGPIPE_STATUS = 141;
/** Higher statuses mean that a program could not be started or was killed. */
const MAX_OWN_STATUS = 125;

/** Returns null only if the decompressor rejected the content. */
async function hashDecompressed(path: string, filter: CompressionCommand): Promise<string | null> {
  const output = await runProgram('bash', ['--norc', '-c', SCRIPT, path, ...filter], {
    binDirectory: '',
  });
  const statuses = output.trimEnd().split('\n').at(-1) ?? '';
  if (statuses === '0 0 0') return output.slice(0, output.indexOf(' '));
  const [reader, decompressor = NaN, hasher] = statuses.split(' ').map(Number);
  // Reading the file here throws the error with its code.
  if (reader !== 0 && reader !== SIGPIPE_STATUS) await finished(createReadStream(path).resume());
  else if (hasher === 0 && decompressor <= MAX_OWN_STATUS) return null;
  const message = `could not verify the file: cat, ${filter[0]} and openssl exited with ${statuses}`;
  throw new OperatingError('transient', 'FilterFailed', message);
}
