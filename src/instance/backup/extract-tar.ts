/** Extracts the tar archives of a base backup, and reports the progress. */
import { runProgram } from '../../adapters/postgres/programs';
import { createRemainingTimeEstimator } from '../../adapters/remaining-time';

export interface TarExtractorOptions {
  readonly signal: AbortSignal;
  readonly isLowPriority: boolean;
  /** The approximate uncompressed size of all archives. */
  readonly totalBytes: number;
  /** Receives a text such as `40% of 1024 MB, about 2 min left`. */
  readonly onProgress: (text: string) => void;
}

const DECOMPRESSORS: Readonly<Record<string, string>> = {
  '.zst': 'zstd',
  '.lz4': 'lz4',
  '.gz': 'gzip',
};
/** Read and write 64 kB at a time, which is the capacity of a pipe. The default is 10 kB. */
const BLOCKS_PER_RECORD = 128;
const RECORDS_PER_CHECKPOINT = 256;
const CHECKPOINT_BYTES = RECORDS_PER_CHECKPOINT * BLOCKS_PER_RECORD * 512;
const CHECKPOINT_LINE = /^tar: checkpoint$/;
const PROGRESS_INTERVAL_MS = 1000;
const MEGABYTE = 1024 ** 2;

/** Returns a function that extracts one archive. Progress accumulates over all calls. */
export function createTarExtractor({
  signal,
  isLowPriority,
  totalBytes,
  onProgress,
}: TarExtractorOptions): (archive: string, into: string) => Promise<void> {
  const estimate = createRemainingTimeEstimator();
  let bytes = 0;
  let reportedAtMs = -Infinity;
  const onLine = (line: string): void => {
    if (!CHECKPOINT_LINE.test(line)) return;
    bytes += CHECKPOINT_BYTES;
    if (performance.now() - reportedAtMs < PROGRESS_INTERVAL_MS) return;
    reportedAtMs = performance.now();
    const percent = Math.min(99, Math.floor((100 * bytes) / totalBytes));
    onProgress(
      `${percent}% of ${Math.ceil(totalBytes / MEGABYTE)} MB${estimate(bytes, totalBytes)}`,
    );
  };
  const options = { binDirectory: '', signal, isLowPriority, onLine, omitted: CHECKPOINT_LINE };
  return async (archive, into) => {
    await runProgram('tar', buildTarArguments(archive, into), options);
  };
}

function buildTarArguments(archive: string, into: string): readonly string[] {
  const program = DECOMPRESSORS[archive.slice(archive.lastIndexOf('.'))];
  return [
    '--extract',
    `--file=${archive}`,
    `--directory=${into}`,
    '--preserve-permissions',
    '--no-same-owner',
    `--blocking-factor=${BLOCKS_PER_RECORD}`,
    '--read-full-records',
    `--checkpoint=${RECORDS_PER_CHECKPOINT}`,
    '--checkpoint-action=echo=checkpoint',
    ...(program === undefined ? [] : [`--use-compress-program=${program}`]),
  ];
}
