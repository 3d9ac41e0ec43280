/** Extracts the tar archives of a base backup, and reports the progress. */
import { runProgram } from '../../adapters/postgres/programs';
import { createRemainingTimeEstimator } from '../../adapters/remaining-time';
import { mkdir } from 'node:fs/promises';
import { basename, join } from 'node:path';
import { type Readable } from 'node:stream';
import { parseTarArchiveName } from '../../core/backups/tar-archives';

export interface TarExtractorOptions {
  readonly signal: AbortSignal;
  readonly isLowPriority?: boolean;
  /** The approximate uncompressed size of all archives. */
  readonly totalBytes?: number;
  /** Receives a text such as `40% of 1024 MB, about 2 min left`. */
  readonly onProgress?: (text: string) => void;
}

/** Read and write 64 kB at a time, which is the capacity of a pipe. The default is 10 kB. */
const BLOCKS_PER_RECORD = 128;
const RECORDS_PER_CHECKPOINT = 256;
const CHECKPOINT_BYTES = RECORDS_PER_CHECKPOINT * BLOCKS_PER_RECORD * 512;
const CHECKPOINT_LINE = /^tar: checkpoint$/;
const PROGRESS_INTERVAL_MS = 1000;
const MEGABYTE = 1024 ** 2;

/**
 * Extracts an archive to its place in the data directory `into`, and returns the archive's SHA-256. If
 * `input` is given, it is read instead of the file.
 */
export type TarExtractor = (archive: string, into: string, input?: Readable) => Promise<string>;

/** Progress accumulates over all calls of the returned function. */
export function createTarExtractor({
  signal,
  isLowPriority = false,
  totalBytes = 0,
  onProgress,
}: TarExtractorOptions): TarExtractor {
  const estimate = createRemainingTimeEstimator();
  let bytes = 0;
  let reportedAtMs = -Infinity;
  const onLine = (line: string): void => {
    if (!CHECKPOINT_LINE.test(line)) return;
    bytes += CHECKPOINT_BYTES;
    if (performance.now() - reportedAtMs < PROGRESS_INTERVAL_MS) return;
    reportedAtMs = performance.now();
    const percent = Math.min(99, Math.floor((100 * bytes) / totalBytes));
    onProgress?.(
      `${percent}% of ${Math.ceil(totalBytes / MEGABYTE)} MB${estimate(bytes, totalBytes)}`,
    );
  };
  const options = { binDirectory: '', signal, isLowPriority, onLine, omitted: CHECKPOINT_LINE };
  return async (path, into, input) => {
    const archive = parseTarArchiveName(basename(path));
    if (archive === null) throw new Error(`${path} is not an archive of a base backup`);
    const directory = join(into, archive.directory);
    await mkdir(directory, { recursive: true, mode: 0o700 });
    const extraction = `tee /dev/fd/3 ${input === undefined ? '< "$1"' : ''} | ${archive.decompressor.join(' ')} | ${TAR} --directory="$2" >&2`;
    const script = `set -o pipefail; { ${extraction}; } 3>&1 | openssl dgst -sha256 -r`;
    const output = await runProgram('bash', ['--norc', '-c', script, 'bash', path, directory], {
      ...options,
      ...(input && { input }),
    });
    return output.slice(0, output.indexOf(' '));
  };
}

/** `--ignore-zeros` makes tar read its input to the end, which the checksum must cover. */
const TAR = [
  'tar --extract --file=- --ignore-zeros --preserve-permissions --no-same-owner',
  `--blocking-factor=${BLOCKS_PER_RECORD} --read-full-records`,
  `--checkpoint=${RECORDS_PER_CHECKPOINT} --checkpoint-action=echo=checkpoint`,
].join(' ');
