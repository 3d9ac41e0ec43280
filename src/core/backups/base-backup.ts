/** Builds pg_basebackup arguments and parses its progress output (manual: "pg_basebackup"). */
import { isPhysicalBackup } from './backup';
import { type Backup, type BackupInstruction } from '../model/types/backup';

export interface BaseBackupPlan {
  readonly order: BackupInstruction;
  /** The directory to which the backup is written. */
  readonly directory: string;
  readonly connection: string;
  /** The parent's `backup_manifest`, for an incremental backup. */
  readonly parentManifest: string | null;
}

const KILOBYTE = 1024;
const MEGABYTE = 1024 ** 2;
/** The range that `--max-rate` accepts, in kB/s. */
const MIN_RATE_KB_PER_SECOND = 32;
const MAX_RATE_KB_PER_SECOND = 1024 * 1024;

/**
 * Compression options. For zstd, worker threads compress while the server reads, which
 * doubles the throughput.
 */
const COMPRESSION = {
  zstd: 'zstd:level=1,workers=2',
  lz4: 'lz4',
  gzip: 'gzip:level=1',
} as const;

/** The server limits the rate of the data that it sends, which therefore has to be uncompressed. */
const compressionOption = ({ compression, bytesPerSecondMax }: BackupInstruction): string =>
  compression === 'none'
    ? 'none'
    : `${bytesPerSecondMax === null ? 'server' : 'client'}-${COMPRESSION[compression]}`;

/**
 * Builds the pg_basebackup arguments. The backup includes the WAL needed for consistency, so that
 * it can be restored without an archive.
 */
export function buildPgBasebackupArguments(plan: BaseBackupPlan): readonly string[] {
  const { order, directory, connection, parentManifest } = plan;
  const { bytesPerSecondMax: rate, format } = order;
  return [
    `--pgdata=${directory}`,
    `--dbname=${connection}`,
    '--no-password',
    `--label=pgswarm ${order.id}`,
    '--wal-method=stream',
    '--checkpoint=fast',
    // Every stored file gets a SHA-256 checksum. For a plain backup, the manifest supplies it.
    `--manifest-checksums=${format === 'tar' ? 'CRC32C' : 'SHA256'}`,
    '--progress',
    `--format=${format}`,
    ...(format === 'tar' ? [`--compress=${compressionOption(order)}`] : []),
    ...(rate === null ? [] : [`--max-rate=${kilobytes(rate)}`]),
    ...(parentManifest === null ? [] : [`--incremental=${parentManifest}`]),
  ];
}

const PROGRESS = /^\s*\d+\/\d+ kB \((\d+)%\)/;

/**
 * Returns the percentage in a progress line, such as `123456/307200 kB (40%), 0/1 tablespace …`, or
 * null for any other line.
 */
export function parseBaseBackupProgress(line: string): number | null {
  const [, percent] = PROGRESS.exec(line) ?? [];
  return percent === undefined ? null : Math.min(Number(percent), 100);
}

/** Extra disk space to allow for the WAL segments streamed during the backup. */
const WAL_MARGIN_BYTES = 64 * MEGABYTE;
/** A multiplier that accounts for database growth since the last comparable backup. */
const GROWTH_FACTOR = 1.2;
/**
 * The assumed ratios of backup size to database size when there is no comparable backup. The values
 * are deliberately high.
 */
const COMPRESSED_SHARE = 0.5;
const INCREMENT_SHARE = 0.2;

/**
 * Estimates the disk space that a backup needs from the last backup with the same method, format,
 * compression and type (full or incremental). If there is none, the estimate is based on the
 * database size.
 */
export function estimateBackupBytes(
  order: Pick<BackupInstruction, 'method' | 'parent' | 'format' | 'compression'>,
  databaseBytes: number,
  backups: readonly Backup[],
): number {
  const compression = getEffectiveBackupCompression(order);
  const last = backups
    .filter(
      (each) =>
        each.method === order.method &&
        each.format === order.format &&
        each.compression === compression &&
        (each.parent === null) === (order.parent === null),
    )
    .toSorted((a, b) => (a.stoppedAt < b.stoppedAt ? -1 : 1))
    .at(-1);
  const packed = databaseBytes * (compression === 'none' ? 1 : COMPRESSED_SHARE);
  const guess = packed * (order.parent === null ? 1 : INCREMENT_SHARE);
  return Math.ceil((last === undefined ? guess : last.bytes * GROWTH_FACTOR) + WAL_MARGIN_BYTES);
}

/**
 * Returns the compression method that is actually used. A physical backup in plain format is never
 * compressed, even if compression was requested.
 */
export const getEffectiveBackupCompression = ({
  method,
  format,
  compression,
}: Pick<
  BackupInstruction,
  'method' | 'format' | 'compression'
>): BackupInstruction['compression'] =>
  isPhysicalBackup(method) && format === 'plain' ? 'none' : compression;

const kilobytes = (bytes: number): number =>
  Math.min(Math.max(Math.floor(bytes / KILOBYTE), MIN_RATE_KB_PER_SECOND), MAX_RATE_KB_PER_SECOND);
